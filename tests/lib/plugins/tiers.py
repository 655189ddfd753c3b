"""Which tests run, in which modes, and in which order.

The tier of a test is its nearest marker `first`, `full` or `soak`, or else that of its folder. Each
mode has a tier, too, and the later of the two counts. The marker `modes` of a file changes the
defaults below, and that of a test changes those of its file.
"""

import collections

import pytest

from options import MODES, OPTIONS

TIERS = ("first", "full", "soak")
FULL_FOLDERS = ("faults", "clients", "models")  # The others are in the first tier.
CLIENT_MODES = {
    "protocol": {"direct": "first", "follower": "full", "shards": "full", "remote": "soak"},
    "clients": {"direct": "first", "follower": "soak", "shards": "full", "remote": "soak"}}
CLIENT_FOLDERS = tuple(CLIENT_MODES)
SHARED_SERVER = "server"
GIGABYTES_SECONDS = 3600
# A program with the lowest priority may have to wait until all other tests of its tier have ended.
IDLE_SECONDS = {"first": 1200, "full": 3600, "soak": 3600}


def folder_of(node):
    return node.path.parent.name


def modes_of(node):
    """mode -> tier."""
    modes = dict(CLIENT_MODES.get(folder_of(node), {"direct": "first"}))
    for marker in reversed(list(node.iter_markers("modes"))):
        modes |= marker.kwargs
    if modes.get("follower") == modes.get("shards") == "full" and \
            not node.get_closest_marker("one_shard"):
        modes["follower"] = "soak"  # The mode `shards` goes through a follower, too.
    if not modes.get("shards"):
        modes["remote"] = None
    return {mode: tier for mode, tier in modes.items() if tier}


def mode_of(item):
    return item.callspec.params.get("mode", "direct") if hasattr(item, "callspec") else "direct"


def tier_of(item):
    own = next((marker.name for marker in item.iter_markers() if marker.name in TIERS),
               "full" if folder_of(item) in FULL_FOLDERS else "first")
    return max(own, modes_of(item)[mode_of(item)], key=TIERS.index)


def can_run(node, fixtures, mode):
    settings = MODES[mode]
    if OPTIONS.target != "quoin":
        return mode == "direct"
    if settings.get("memory_only") and SHARED_SERVER not in fixtures:
        return False  # A test with servers of its own restarts them, or looks at their files.
    return not (settings.get("via_follower") and node.get_closest_marker("single_node") or
                settings.get("shards") and node.get_closest_marker("one_shard"))


def pytest_generate_tests(metafunc):
    node = metafunc.definition
    if folder_of(node) in CLIENT_FOLDERS or node.parent.get_closest_marker("modes"):
        modes = [mode for mode in MODES
                 if mode in modes_of(node) and can_run(node, metafunc.fixturenames, mode)]
        metafunc.parametrize("mode", modes or ["direct"], indirect=True, scope="module")


def is_chosen(item, config):
    if OPTIONS.target != "quoin" and (folder_of(item) not in CLIENT_FOLDERS or
                                      item.get_closest_marker("quoin_only") or
                                      "direct" not in modes_of(item)):
        return False
    return config.getoption("tier") in (None, tier_of(item)) and \
        config.getoption("mode") in (None, mode_of(item))


def shares_with_its_file(item):
    """Whether the test may use a server, a namespace or a cache that its neighbours use, too."""
    return folder_of(item) in (*CLIENT_FOLDERS, "tidy") or SHARED_SERVER in item.fixturenames or \
        item.get_closest_marker("namespaces") or \
        any(getattr(value, "is_shared", False) is True for value in vars(item.module).values())


def group_of(item):
    """One worker of xdist runs all tests of a group, one after the other."""
    return (item.path, mode_of(item), "" if shares_with_its_file(item) else item.name)


def in_order(groups):
    """Tests with a timeout of their own are long, and begin first. The other groups of each folder
    are spread evenly over the run, so that tests which compute run beside tests which wait."""
    counts = collections.Counter(folder_of(items[0]) for items in groups)
    seen = collections.Counter()

    def place(items):
        folder = folder_of(items[0])
        seen[folder] += 1
        is_long = any(item.get_closest_marker("timeout") for item in items)
        return seen[folder] / counts[folder] * (0.5 if is_long else 1)
    return sorted(groups, key=place)


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config, items):
    """xdist reads the groups in its own hook, and pytest sorts by parameters in another one."""
    config.hook.pytest_deselected(items=[item for item in items if not is_chosen(item, config)])
    items[:] = [item for item in items if is_chosen(item, config)]
    numbers = {}
    for position, item in enumerate(items):
        item.position, item.group = position, group_of(item)
        item.add_marker(pytest.mark.xdist_group(str(numbers.setdefault(item.group, len(numbers)))))
        if OPTIONS.soak and item.get_closest_marker("gigabytes"):
            item.add_marker(pytest.mark.timeout(GIGABYTES_SECONDS))
        elif item.get_closest_marker("idle"):
            item.add_marker(pytest.mark.timeout(IDLE_SECONDS[tier_of(item)]))
        for marker in item.iter_markers("also_named"):
            item.extra_keyword_matches.update(marker.args)
    yield
    groups = collections.defaultdict(list)
    for item in sorted(items, key=lambda item: item.position):
        groups[item.group].append(item)
    items[:] = [item for group in in_order(list(groups.values())) for item in group]


def without_group(nodeid):
    """xdist appends the group to the name of a test. With it, pytest would not find the test."""
    name, _, group = nodeid.rpartition("@")
    return name if name and group.isdigit() else nodeid
