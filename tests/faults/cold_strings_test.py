"""Short strings that are not in memory have their newest values, in each life of a server.

The event loop reads such values itself, from positions that it remembers. Here they are replaced,
deleted and read while servers restart, fail, lead, follow and receive snapshots.
"""

import contextlib
import glob
import os
import random

import pytest

from cluster import info_of
from lives import Alone, Three
from quoin import Server, same, wait_for
from resp import encode

KEYS = 4000
CHANGES = 1500
DIRECTIVES = {"maxmemory": "1mb", "flush-age-ms": 50}


def value_of(key, version):
    """A string that is in its K row, and large enough for a blob file. None: there is no key."""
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


def test_strings_of_a_single_server_are_the_newest():
    with Alone() as world:
        for _ in live_through(world):
            pass


@pytest.mark.soak
def test_strings_of_leaders_and_followers_are_the_newest():
    with Three() as world:
        for strings in live_through(world):
            if world.away is not None or world.late is not None:
                continue
            world.nodes.wait_until_equal()
            for server in world.servers():
                with server.client() as client:
                    same(client("READONLY"), b"OK")
                    strings.check(client)
                    strings.check(client)


def test_strings_that_are_read_once_do_not_replace_those_that_are_read_often():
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
        print(f"{loads} of {len(often)} strings had left the memory")
        assert loads < len(often) / 2


def cold_loads(server):
    return int(server.info("stats")["cold_loads"])


@contextlib.contextmanager
def server_with_positions():
    """Yields a server and its strings, which are flushed, cold, and have known positions."""
    strings = Strings()
    with Server(appendfsync="everysec", **DIRECTIVES) as server, server.client() as client:
        def remembers_read_positions():
            strings.check(client)
            return remembers_positions(client)

        strings.change(client, range(KEYS))
        wait_for(remembers_read_positions, 20, "remembered positions")
        strings.change(client, range(KEYS))
        wait_for(lambda: server.info("persistence")["unflushed_bytes"] == "0", 20, "a flush")
        yield server, client, strings


def test_a_cold_string_is_overwritten_or_deleted_without_a_read():
    """While a flush changes the positions, the server reads all values. So one of five rounds must
    have hardly any."""
    with server_with_positions() as (server, client, strings):
        loads = []
        for first in range(0, 600, 120):
            before = cold_loads(server)
            for key in range(first, first + 60, 3):
                same(client("SET", f"k{key}", "other", "NX"), None)
                same(client("SETNX", f"k{key + 1}", "other"), 0)
                same(client("DEL", f"k{key + 2}"), 1)
                strings.versions[key + 2] = 6
            strings.change(client, range(first + 60, first + 120))
            loads.append(cold_loads(server) - before)
        assert min(loads) < 10, f"of 120 keys in each round, {loads} were read"
        strings.check(client)
        same(client("DBSIZE"), KEYS - 100)


def test_an_overwritten_cold_string_loses_or_keeps_its_expiry():
    with server_with_positions() as (server, client, strings):
        client.pipeline(*[("EXPIRE", f"k{key}", 10000) for key in range(100)])
        wait_for(lambda: server.info("persistence")["unflushed_bytes"] == "0", 20, "a flush")
        for _ in range(3):
            strings.check(client, range(100, KEYS))
        for key in range(100):
            same(client("SET", f"k{key}", "other", *["KEEPTTL"] * (key % 2)), b"OK")
            same(client("TTL", f"k{key}") > 0, key % 2 == 1)
        assert "expires=50," in server.info("keyspace")["db0"]


def test_more_values_are_read_from_the_disk_than_fit_into_its_queue():
    with server_with_positions() as (server, client, strings):
        for path in glob.glob(os.path.join(server.data, "*/*/values-*")):
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        keys = strings.random.sample(range(KEYS), 300)
        same(client("MGET", *[f"k{key}" for key in keys]),
             [value_of(key, strings.versions[key]) for key in keys])
        strings.check(client)


def test_the_cold_keys_of_a_pipeline_are_read_together():
    """BLPOP holds back the GETs behind it, so only the first GET can have started their loads."""
    with Server(appendfsync="everysec") as server:
        with server.client() as client:
            client.pipeline(*[("SET", f"k{key}", key) for key in range(10)])
        server.restart()
        wait_for(lambda: server.info("persistence")["unflushed_bytes"] == "0", 20, "a flush")
        with server.client() as client, server.client() as other:
            same(other("SET", "leader", "is ready"), b"OK")
            before = cold_loads(server)
            gets = [encode("GET", f"k{key}") for key in range(10)]
            client.send_raw(b"".join([gets[0], encode("BLPOP", "list", 0), *gets[1:]]))
            wait_for(lambda: cold_loads(server) >= before + 10, 20, "ten loads")
            same(other("SET", "k9", "new"), b"OK")
            same(other("LPUSH", "list", "a"), 1)
            same([client.read() for _ in range(11)],
                 [b"0", [b"list", b"a"], *[b"%d" % key for key in range(1, 9)], b"new"])
