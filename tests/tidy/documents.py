#!/usr/bin/env python3
"""Checks that the documents are short, and that their links and the names in them exist.

`make tidy` runs these checks. Run this file to check only the documents and their promises.
"""

import fnmatch
import os
import re
import sys

sys.dont_write_bytecode = True

from promises import promises_name_their_tests  # noqa: E402 (no byte code is written)
from tree import Tree  # noqa: E402

# The first pattern that matches a path gives its size in KiB. Formats and figures have no limit.
SIZES_MAX = (("src/ARCHITECTURE.md", 16), ("src/DECISIONS.md", 16), ("README.md", 9),
             ("conf/guide/*.md", 10), ("src/*README.md", 9), ("tests/README.md", 9))
LINK = re.compile(r"\]\((?!https?:)([^)#]*)#?([^)]*)\)")
QUOTED = re.compile(r"`([^`\n]+)`")
SOURCE_FILE = re.compile(r"(?<![\w/.*-])\w[\w/-]*\.(?:c|h|py|md|mjs|mk|tla)\b")
FOLDER = re.compile(r"(?:[a-z_]+/)+")
IDENTIFIER = re.compile(r"(?:struct |enum )?([A-Za-z][A-Za-z0-9]*(?:_[A-Za-z0-9]+)+)")


def documents(tree):
    return [path for path in tree.paths if path.endswith(".md")]


def matches(pattern, text):
    """(line, match) of each match."""
    return [(text.count("\n", 0, match.start()) + 1, match) for match in pattern.finditer(text)]


def size_max(path):
    return next((size for pattern, size in SIZES_MAX if fnmatch.fnmatch(path, pattern)), None)


def documents_are_short(tree):
    return [(path, 1, f"{size} bytes are more than {size_max(path)} KiB: shorten it")
            for path in documents(tree)
            if size_max(path) and (size := len(tree.read(path).encode())) > size_max(path) * 1024]


def anchors(text):
    return [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"^#+ (.*)$", text, re.M)]


def links_have_a_target(tree):
    complaints = []
    for path in documents(tree):
        for line, link in matches(LINK, QUOTED.sub("", tree.read(path))):
            target = os.path.normpath(os.path.join(os.path.dirname(path), link[1])) \
                if link[1] else path
            if not os.path.exists(tree.full(target)):
                complaints.append((path, line, f"the link to {target} has no target"))
            elif link[2] and link[2] not in anchors(tree.read(target)):
                complaints.append((path, line, f"{target} has no heading #{link[2]}"))
    return complaints


def names_in_documents_exist(tree):
    """A file or folder may be named by the end of its path. In the documents that explain the code,
    quoted folders and names with an underscore are checked, too."""
    paths = "".join(f"/{path}\n" for path in tree.paths)
    code = "".join(tree.read(path) for path in tree.text_paths() if not path.endswith(".md"))
    words = set(re.findall(r"\w+", code + paths))
    complaints = []
    for path in documents(tree):
        text = tree.read(path)
        missing = [(line, name[0]) for line, name in matches(SOURCE_FILE, text)
                   if f"/{name[0]}\n" not in paths and not name[0].startswith("example.")]
        if size_max(path) and path.startswith(("src/", "tests/")):
            for line, quoted in matches(QUOTED, text):
                name = IDENTIFIER.fullmatch(quoted[1])
                if (name and name[1] not in words) or \
                        (FOLDER.fullmatch(quoted[1]) and f"/{quoted[1]}" not in paths):
                    missing.append((line, quoted[1]))
        complaints += [(path, line, f"{name} does not exist") for line, name in missing]
    return complaints


def main():
    tree = Tree(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
    checks = (documents_are_short, links_have_a_target, names_in_documents_exist,
              promises_name_their_tests)
    complaints = [complaint for check in checks for complaint in check(tree)]
    for path, line, text in complaints:
        print(f"{path}:{line}: {text}")
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(main())
