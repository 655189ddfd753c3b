"""Keeps the leaders of a cluster where they are, although a busy machine stalls its processes.

A long election-timeout prevents elections, and transfers because of a slow disk. The nodes transfer
shards to balance them only while one node leads two more than another.

In all functions, call(node, *words) returns the reply of a node, or b"" if it cannot be reached.
"""

import re
import time

from resp import Error

STABLE_TIMEOUT_MS = 10000
PLACE_SECONDS = 60


def keep_leaders(call, nodes, choose):
    """Moves the leaders to the balanced list choose(leaders), and sets the long timeout. Returns
    False if a test has locked INFO or CONFIG away from the default user."""
    if not place_leaders(call, nodes, choose):  # An election is still fast now.
        return False
    replies = [call(node, "CONFIG", "SET", "election-timeout", STABLE_TIMEOUT_MS) for node in nodes]
    return place_leaders(call, nodes, choose) and replies == [b"OK"] * len(nodes)


def place_leaders(call, nodes, choose):
    deadline = time.monotonic() + PLACE_SECONDS
    while not isinstance(info := call(nodes[0], "INFO", "raft"), Error):
        leaders = field_of_shards(info, "leader")  # 0: none
        wanted = choose(leaders)
        if leaders and leaders == wanted and \
                all(has_settled(node, call(node, "INFO", "raft"), wanted) for node in nodes):
            return True
        for shard, (leader, goal) in enumerate(zip(leaders, wanted)):
            if leader not in (0, goal):
                call(leader, "RAFT", "TRANSFER", shard, goal)
        assert time.monotonic() < deadline, f"the leaders are {leaders}, and not firmly {wanted}"
        time.sleep(0.005)
    return False


def has_settled(node, info, leaders):
    """Whether the node knows these leaders, and transfers no shard: this would end its lease."""
    return field_of_shards(info, "leader") == leaders and \
        field_of_shards(info, "lease") == [int(leader == node) for leader in leaders]


def in_turn(nodes, leaders):
    """The shards are given to the nodes one after the other."""
    return [nodes[shard % len(nodes)] for shard in range(len(leaders))]


def balanced(nodes, leaders):
    """The same leaders, if the nodes would not change them."""
    counts = [leaders.count(node) for node in nodes]
    is_balanced = sum(counts) == len(leaders) and max(counts) - min(counts) <= 1
    return leaders if is_balanced else in_turn(nodes, leaders)


def field_of_shards(info, name):
    """This number of each shard, from the text of INFO raft."""
    return list(map(int, re.findall(rf"^shard\d+:.*\b{name}=(\d+)", info.decode(), re.MULTILINE)))
