"""Compares the markers of tests that cannot pass through a follower, or with several shards, with
the guides."""

import re

# marker -> the guide and its section
MARKERS = {"single_node": ("conf/guide/differences.md", "Through a follower"),
           "one_shard": ("conf/guide/shards.md", "Differences from one shard")}
ENTRY = re.compile(r"^\* \*\*(.+?)\*\*", re.MULTILINE)


def entries(tree, guide, section):
    """The bold words of each entry of a section, without markup."""
    text = tree.read(guide) if guide in tree.paths else ""
    body = text.partition(f"## {section}\n")[2].partition("\n## ")[0]
    return {words.replace("`", "").rstrip(":.,") for words in ENTRY.findall(body)}


def unknown_markers(tree, marker, guide, section):
    known = entries(tree, guide, section)
    return [(path, tree.read(path).count("\n", 0, match.start()) + 1,
             f"no entry of {guide}, \"{section}\", begins with these words")
            for path in tree.paths if path.startswith(("tests/protocol/", "tests/clients/"))
            for match in re.finditer(rf'\b{marker}\((?:"([^"]*)")?', tree.read(path))
            if match.group(1) not in known]


def marked_tests_name_a_difference(tree):
    return [finding for marker, place in MARKERS.items()
            for finding in unknown_markers(tree, marker, *place)]
