"""A cache that evicts keys: each key that was evicted stays deleted on all nodes, after a restart,
a kill -9, behind another leader, and on a node that received a snapshot.
"""

import random

from lives import Alone, Three, delete_keys
from quoin import parse_info, wait_for
from resp import Error

MEMORY, DATA = 300_000, 1_200_000
RULES = {"maxmemory": str(MEMORY), "maxdata": str(DATA), "maxmemory-policy": "allkeys-lru"}
KEYS = 4000


def content_of(client):
    """{key: value} of all keys. One may be evicted after KEYS has found it."""
    keys = client("KEYS", "*")
    values = client("MGET", *keys) if keys else []
    return {key: value for key, value in zip(keys, values) if value is not None}


def write(world, serial, expected):
    """Writes more than the limit, and stores the last value of each key in `expected`."""
    draw = random.Random(serial)
    for server in world.servers():  # a node that has replaced another one has no such settings
        with server.client() as client:
            client("CONFIG", "SET", *[word for rule in RULES.items() for word in rule])
    with world.client() as client:
        for _ in range(30):
            numbers = [draw.randrange(KEYS) for _ in range(50)]
            for number in numbers:
                expected[b"key:%d" % number] = b"%d." % serial + b"v" * (number % 1500)
            replies = client.pipeline(*[("SET", b"key:%d" % number, expected[b"key:%d" % number])
                                        for number in numbers])
            assert not any(isinstance(reply, Error) for reply in replies), replies
        info = parse_info(client("INFO", "everything"))
        assert int(info["data_size"]) < DATA + 200_000, info["data_size"]


def check_replicas(world, content):
    """Each node has the same keys as the leader."""
    for server in world.servers():
        def agrees(server=server):
            with server.client(timeout=120) as client:
                client("READONLY")
                return content_of(client) == content
        wait_for(agrees, 60, f"the keys of the leader at port {server.port}")


def live(make):
    with make() as world:
        world.live("restart", RULES, None)
        expected = {}
        for serial, name in enumerate(world.LIVES):
            write(world, serial, expected)
            with world.client() as client:
                before = content_of(client)
            assert 100 < len(before) < KEYS, len(before)
            assert all(expected[key] == value for key, value in before.items())
            world.live(name, {}, None)
            world.settle()
            with world.client() as client:
                # More keys may be evicted, but none comes back.
                wait_for(lambda: content_of(client) == content_of(client), 60)
                after = content_of(client)
            assert after.items() <= before.items(), name
            assert len(after) > len(before) // 2, (name, len(before), len(after))
            if make is Three:
                check_replicas(world, after)
        world.each_database(delete_keys)
        world.check_bounds(0)


def test_one_node():
    live(Alone)


def test_three_nodes():
    live(Three)
