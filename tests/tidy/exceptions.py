"""Reads exceptions.txt: the places where a rule is broken on purpose, each with its reason."""


def read_exceptions(text):
    """(check, path, word in the complaint) -> line number."""
    found = {}
    for number, line in enumerate(text.splitlines(), 1):
        line = line.split("#")[0].strip()
        if line:
            check, path, word = line.split()[:3]
            found[(check, path, word)] = number
    return found


def covers(excepted, path):
    """An exception for a folder ends with a slash."""
    return path.startswith(excepted) if excepted.endswith("/") else path == excepted


def split_by_exceptions(check, complaints, exceptions, used):
    left = []
    for path, line, text in complaints:
        key = next((key for key in exceptions
                    if key[0] == check and covers(key[1], path) and key[2] in text), None)
        if key:
            used.add(key)
        else:
            left.append(f"{path}:{line}: {text}")
    return left
