"""Compares README.md with tests/PROMISES.md, which names the tests of each of its paragraphs."""

import re

README, TABLE = "README.md", "tests/PROMISES.md"
ROW = re.compile(r"^\| (.+?) \| (.+) \|$")


def paragraphs(text):
    """(line, text) of each paragraph, list item and table. Headings and examples are left out."""
    found, is_example, is_open = [], False, False
    for number, line in enumerate(text.splitlines(), 1):
        is_example ^= line.startswith("```")
        if is_example or not line or line.startswith(("```", "#")):
            is_open = False
        elif is_open and not line.startswith("* "):
            found[-1][1] += " " + line.strip()
        else:
            found.append([number, line])
            is_open = True
    return found


def is_caption(text):
    """A short line that only introduces a list or an example."""
    return text.endswith(":") and ". " not in text and len(text) < 80


def rows(text):
    """(line, quoted words, names of files and tests) of each row that is no heading."""
    lines = text.splitlines()
    return [(number, match.group(1), re.findall(r"`([^`]+)`", match.group(2)))
            for number, line in enumerate(lines, 1)
            if (match := ROW.match(line)) and lines[number:number + 1] != ["|---|---|"]]


def missing_tests(tree, names):
    """A name with a slash is a file, and the other names are tests in the last file before."""
    content = ""
    for name in names:
        places = (f"tests/{name}", name.removeprefix("./"))
        path = next((path for path in places if path in tree.paths), None)
        if path:
            content = tree.read(path)
        elif "/" in name or not re.search(rf"\b(def|void) {re.escape(name)}\(", content):
            yield name


def promises_name_their_tests(tree):
    promises, table = paragraphs(tree.read(README)), rows(tree.read(TABLE))
    complaints = [(README, line, f"no row of {TABLE} quotes this paragraph")
                  for line, text in promises
                  if not any(words in text for _, words, _ in table) and not is_caption(text)]
    for line, words, names in table:
        count = sum(words in text for _, text in promises)
        if count != 1:
            complaints.append((TABLE, line, f"{count} paragraphs of {README} have these words"))
        if not names:
            complaints.append((TABLE, line, "the row names no test"))
        complaints += [(TABLE, line, f"{name} does not exist")
                       for name in missing_tests(tree, names)]
    return complaints
