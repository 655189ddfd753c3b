"""Compares the laws and README.md with tests/PROMISES.md, which names their tests."""

import re

TABLE = "tests/PROMISES.md"
# The documents with promises, and how each of their promises begins.
PROMISES = {"README.md": "", "src/ARCHITECTURE.md": r"\* \*\*L\d"}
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
    """Document -> (line, quoted words, names of files and tests) of each row below its heading."""
    found, document, lines = {}, None, text.splitlines()
    for number, line in enumerate(lines, 1):
        if line.startswith("## "):
            document = line[3:]
        elif (match := ROW.match(line)) and lines[number:number + 1] != ["|---|---|"]:
            names = re.findall(r"`([^`]+)`", match.group(2))
            found.setdefault(document, []).append((number, match.group(1), names))
    return found


def missing_tests(tree, names):
    """A name with a slash is a file, and the other names are tests in the last file before."""
    content = ""
    for name in names:
        places = (f"tests/{name}", name.removeprefix("./"))
        path = next((path for path in places if path in tree.paths), None)
        if path:
            content = tree.read(path)
        elif "/" in name or not re.search(rf"\b(def test_|void ){re.escape(name)}\(", content):
            yield name


def new_row(text):
    words = " ".join(text.lstrip("*| ").split(" |")[0].split()[:7])
    return f"| {words} | `protocol/FILE.py` `TEST` |"


def complaints_about(tree, document, table):
    found = paragraphs(tree.read(document)) if document in tree.paths else []
    promises = [(line, text) for line, text in found if re.match(PROMISES.get(document, ""), text)]
    complaints = [(document, line, f"{TABLE} needs a row below \"## {document}\": {new_row(text)}")
                  for line, text in promises
                  if not any(words in text for _, words, _ in table) and not is_caption(text)]
    for line, words, names in table:
        count = sum(words in text for _, text in promises)
        if count != 1:
            complaints.append((TABLE, line, f"{count} paragraphs of {document} have these words"))
        if not names:
            complaints.append((TABLE, line, "the row names no test"))
        complaints += [(TABLE, line, f"{name} does not exist")
                       for name in missing_tests(tree, names)]
    return complaints


def promises_name_their_tests(tree):
    tables = {path: [] for path in PROMISES} | rows(tree.read(TABLE))
    return [complaint for document, table in tables.items()
            for complaint in complaints_about(tree, document, table)]
