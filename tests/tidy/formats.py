"""Checks the rules of src/UPGRADES.md that show in the sources: no format changes within a version,
and no number changes its meaning. tests/upgrade/record.py writes down the formats of a release."""

import re

# The enums whose numbers are sent to other nodes or written to disk.
ENUMS = ("change_kind", "entry_kind", "forward_flag", "forward_kind", "frame_kind", "hello_verdict",
         "object_type", "raft_message_kind", "record_change", "record_kind", "report_command_flag",
         "report_flag", "row_kind", "rpc_kind", "topic_kind", "txn_command_flag", "txn_flag",
         "txn_kind", "txn_result_flag", "txn_status", "upstream_item_kind", "upstream_kind",
         "upstream_mode", "wal_record_kind")
# The numbers of formats are found by their names, except where they belong to other programs.
FORMAT_NAME = re.compile(r"(\w+_)?(VERSION|FORMAT|PROTOCOL)")
FOREIGN = ("src/data/rdb/", "src/server/", "src/base/http/", "src/base/net/")
RECORDED = re.compile(r"tests/upgrade/(\d+\.\d+\.\d+)/formats\.txt")
RELEASE_HEADER, VERSION_HEADER = "src/base/codec/redis_version.h", "src/base/util/version.h"


def release_of(tree):
    return re.search(r'#define QUOIN_VERSION +"(.*?)"', tree.read(RELEASE_HEADER))[1]


def numbers(release):
    return tuple(map(int, release.split(".")))


def constants(body):
    """(name, value) of an enum. A value is its text, or counts from the last text."""
    last, count = "0", 0
    for name, text in re.findall(r"(\w+)\s*(?:=\s*([^,]+?)\s*)?(?:,|$)", body.strip()):
        if text:
            last, count = text, 0
        yield name, (str(int(last) + count) if last.isdigit() else last + " + 1" * count)
        count += 1


def find(tree):
    """"enum.NAME" or "path:NAME" -> (value, path)"""
    found = {}
    for path in sorted(tree.c_paths("src/")):
        text = re.sub(r"/\*.*?\*/", "", tree.read(path), flags=re.S)
        for enum, body in re.findall(r"\benum (\w*) ?\{(.*?)\}", text, re.S):
            for name, value in constants(body):
                if enum in ENUMS:
                    found[f"{enum}.{name}"] = value, path
                elif not enum and FORMAT_NAME.fullmatch(name) and not path.startswith(FOREIGN):
                    found[f"{path}:{name}"] = value, path
    return found


def read_recorded(tree):
    """release -> name -> value"""
    return {match[1]: dict(line.split(" = ") for line in tree.read(match[0]).splitlines())
            for match in map(RECORDED.fullmatch, tree.paths) if match}


def version_in_header(tree, name):
    found = re.search(rf"{name} = VERSION_(\d+)_(\d+)", tree.read(VERSION_HEADER))
    return int(found[1]), int(found[2])


def releases_are_recorded(tree):
    if RELEASE_HEADER not in tree.paths:
        return []
    release, problems = release_of(tree), []
    if release not in read_recorded(tree):
        problems.append("has no data directories: run tests/upgrade/record.py")
    if f"\n## {release}\n" not in tree.read("conf/CHANGELOG.md"):
        problems.append("has no section in conf/CHANGELOG.md")
    if version_in_header(tree, "VERSION_NEWEST") != numbers(release)[:2]:
        problems.append(f"does not fit VERSION_NEWEST of {VERSION_HEADER}")
    return [(RELEASE_HEADER, 1, f"release {release} {problem}") for problem in problems]


def formats_change_only_with_the_version(tree):
    if VERSION_HEADER not in tree.paths:
        return []
    found, complaints = find(tree), []
    oldest = version_in_header(tree, "VERSION_OLDEST")
    newest = version_in_header(tree, "VERSION_NEWEST")
    for release, recorded in sorted(read_recorded(tree).items()):
        version = numbers(release)[:2]
        for name in sorted(found.keys() | recorded.keys()):
            value, path = found.get(name, ("missing", VERSION_HEADER))
            old = recorded.get(name, "missing")
            is_count = name.endswith("_KINDS")  # It rises with each kind that a version adds.
            is_old_kind = (version >= oldest and name in recorded and ":" not in name
                           and not is_count)
            if (version == newest or is_old_kind) and value != old:
                complaints.append((path, 1, f"{name} is {value}, but {old} in release {release}: "
                                            "see src/UPGRADES.md"))
    return complaints
