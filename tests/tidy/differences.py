"""Compares the markers of tests that cannot pass through a follower with the guide."""

import re

GUIDE = "conf/guide/differences.md"
SECTION = "## Through a follower"
MARKER = re.compile(r"single_node=\"([^\"]*)\"|single_node=")
ENTRY = re.compile(r"^\* \*\*(.+?)\*\*", re.MULTILINE)


def entries(tree):
    """The bold words of each entry of SECTION, without markup -> their line."""
    text = tree.read(GUIDE)
    start = text.index(SECTION)
    end = (text + "\n## ").index("\n## ", start)
    return {match.group(1).replace("`", "").rstrip(":.,"): text.count("\n", 0, match.start()) + 1
            for match in ENTRY.finditer(text, start, end)}


def single_node_tests_name_a_difference(tree):
    known = entries(tree)
    return [(path, tree.read(path).count("\n", 0, match.start()) + 1,
             f"no entry of {GUIDE}, \"{SECTION}\", begins with these words")
            for path in tree.paths if path.startswith(("tests/protocol/", "tests/clients/"))
            for match in MARKER.finditer(tree.read(path)) if match.group(1) not in known]
