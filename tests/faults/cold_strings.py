#!/usr/bin/env python3
"""Short strings that are not in memory have their newest values, in each life of a server.

The event loop reads such values itself, from positions that it remembers. Here they are replaced,
deleted and read while servers restart, fail, lead, follow and receive snapshots.
"""

import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from lives import Alone, Three  # noqa: E402
from nodes import info_of  # noqa: E402
from quoin import Server, main, same, test, wait_for  # noqa: E402

KEYS = 4000
CHANGES = 1500
DIRECTIVES = {"maxmemory": "1mb", "flush-age-ms": 50}


def value_of(key, version):
    """A string that is in its K row, and large enough for a value file. None: there is no key."""
    if version % 7 == 6:
        return None
    return (b"%d.%d " % (key, version) * 200)[:600 + (key * 7 + version * 13) % 1400]


class Strings:
    def __init__(self):
        self.random = random.Random(1)
        self.versions = [6] * KEYS  # Version 6 does not exist.

    def change(self, client, keys):
        commands = []
        for key in keys:
            self.versions[key] += 1
            value = value_of(key, self.versions[key])
            commands.append(("DEL", f"k{key}") if value is None else ("SET", f"k{key}", value))
        client.pipeline(*commands)

    def change_and_read(self, client):
        """Reads each key before and after its change, so its old position is remembered."""
        for _ in range(CHANGES // 50):
            keys = self.random.sample(range(KEYS), 50)
            self.check(client, keys)
            self.change(client, keys)
            self.check(client, keys + self.random.sample(range(KEYS), 50))

    def check(self, client, keys=range(KEYS)):
        for begin in range(0, len(keys), 500):
            part = keys[begin:begin + 500]
            found = client.pipeline(*[("GET", f"k{key}") for key in part])
            wrong = [key for key, value in zip(part, found)
                     if value != value_of(key, self.versions[key])]
            assert not wrong, f"{len(wrong)} values are wrong, the first is k{wrong[0]}"


def remembers_positions(client):
    return int(info_of(client, "memory")["value_positions_memory"]) > 0


def live_through(world):
    strings = Strings()
    for name in ["restart", *world.LIVES]:
        world.live(name, DIRECTIVES, None)
        with world.client() as client:
            # A node that replaces another one does not have the directives.
            same(client("CONFIG", "SET", "maxmemory", DIRECTIVES["maxmemory"]), b"OK")
            strings.change(client, range(0, KEYS, 3 if name != "restart" else 1))
            strings.change_and_read(client)
            wait_for(lambda: remembers_positions(client), 20, "remembered positions")
            strings.change_and_read(client)
            strings.check(client)
        yield strings


@test
def strings_of_a_single_server_are_the_newest():
    with Alone() as world:
        for _ in live_through(world):
            pass


@test
def strings_of_leaders_and_followers_are_the_newest():
    with Three() as world:
        for strings in live_through(world):
            if world.away is not None or world.late is not None:
                continue
            world.nodes.wait_until_alike()
            for server in world.servers():
                with server.client() as client:
                    same(client("READONLY"), b"OK")
                    strings.check(client)
                    strings.check(client)


@test
def strings_that_are_read_once_do_not_replace_those_that_are_read_often():
    strings = Strings()
    often, once = range(500), range(1000, 4000)
    directives = {"appendfsync": "everysec", "maxmemory": "2mb", "flush-age-ms": 50}

    def remembers_read_positions():
        strings.check(client)
        return remembers_positions(client)

    with Server(**directives) as server, server.client() as client:
        strings.change(client, range(KEYS))
        wait_for(remembers_read_positions, 20, "remembered positions")
        # The server may have flushed strings before it began to remember positions.
        strings.change(client, range(KEYS))
        wait_for(lambda: server.info("persistence")["unflushed_bytes"] == "0", 20, "a flush")
        for _ in range(30):
            strings.check(client, often)
        strings.check(client, once)
        before = int(server.info("stats")["cold_loads"])
        strings.check(client, often)
        loads = int(server.info("stats")["cold_loads"]) - before
        print(f"# {loads} of {len(often)} strings had left the memory")
        assert loads < len(often) / 2


main()
