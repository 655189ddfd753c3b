"""Big values: how long the loop stands still while they are loaded, deleted, dumped, paged out.

The figures are the steps of the longest turn (work.py), so the speed of the machine does not
matter. What this finds is work that came back onto the loop.
"""

import functools
import os
import sys
import time

import pytest

from cluster import Cluster
from options import OPTIONS
from quoin import Server, ask, parse_info, same, wait_for
from resp import encode
from work import TURN_STEPS, longest_turn, settle

COUNT = int(os.environ.get("QUOIN_BIG", 1000000 if OPTIONS.soak else 300000))
SOME = 200000  # where the time of the suite does not allow for more
BATCH = 1000
ANY_KEY = "any key"
TYPES = ("list", "hash", "set", "zset", "stream")

ADD = {
    "list": lambda key, i: ("RPUSH", key, b"element %d" % i),
    "hash": lambda key, i: ("HSET", key, b"field %d" % i, b"value %d" % i),
    "set": lambda key, i: ("SADD", key, b"member %d" % i),
    "zset": lambda key, i: ("ZADD", key, b"%d" % (i * 7919 % COUNT), b"member %d" % i),
    "stream": lambda key, i: ("XADD", key, b"%d-1" % (i + 1), b"field", b"value %d" % i),
}
TOUCH = {
    "list": lambda key: (("LINDEX", key, COUNT // 2), b"element %d" % (COUNT // 2)),
    "hash": lambda key: (("HGET", key, "field 77"), b"value 77"),
    "set": lambda key: (("SISMEMBER", key, "member 77"), 1),
    "zset": lambda key: (("ZRANK", key, "member 1"), 7919 % COUNT),
    "stream": lambda key: (("XRANGE", key, "77-1", "77-1"), [[b"77-1", [b"field", b"value 76"]]]),
}
LENGTH = {"list": "LLEN", "hash": "HLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN"}


@functools.cache
def batch(kind, begin, end):
    """The number of requests for these elements, and their bytes with the key ANY_KEY. There is one
    request for all elements if the type has such a command."""
    parts = [ADD[kind](ANY_KEY, i) for i in range(begin, end)]
    requests = parts if kind == "stream" else \
        [parts[0][:2] + tuple(word for part in parts for word in part[2:])]
    return len(requests), b"".join(encode(*words) for words in requests)


def fill(client, kind, key, count=COUNT):
    old, new = (f"${len(name)}\r\n{name}\r\n".encode() for name in (ANY_KEY, key))
    for begin in range(0, count, BATCH):
        requests, data = batch(kind, begin, min(begin + BATCH, count))
        client.send_raw(data.replace(old, new))
        for _ in range(requests):
            client.read()
    same(client(LENGTH[kind], key), count)


class Stall:
    """with Stall(client, "what"): measures, prints and checks the longest turn inside."""

    def __init__(self, client, what):
        self.client, self.what = client, what

    def __enter__(self):
        ask(self.client, "CONFIG RESETSTAT", "OK")
        self.begin = time.monotonic()
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            return
        seconds = time.monotonic() - self.begin
        longest = longest_turn(self.client)
        print(f"{self.what:<28} longest turn {longest:9} steps, took {seconds:6.3f} s")
        sys.stdout.flush()
        assert longest <= TURN_STEPS, f"{self.what}: a turn took {longest} steps"


def swept(client):
    return int(parse_info(client("INFO", "persistence"))["swept_rows"])


def new_server(**directives):
    return Server(counting=True, appendfsync="everysec", flush_age_ms=500, **directives)


@pytest.mark.soak
def test_a_big_value_is_loaded_dumped_and_deleted_without_stopping_the_loop():
    for kind in TYPES:
        with new_server() as server:
            with server.client(timeout=120) as client:
                fill(client, kind, kind)
                settle(client)
            server.restart()
            with server.client(timeout=120) as client:
                live_and_die(client, kind)


def live_and_die(client, kind):
    """Uses a cold value, copies it and deletes all copies."""
    words, reply = TOUCH[kind](kind)
    with Stall(client, f"load {kind}"):
        ask(client, words, reply)
    with Stall(client, f"RENAME {kind}"):
        ask(client, ("RENAME", kind, "k"), "OK")
    with Stall(client, f"DUMP {kind}"):
        payload = client("DUMP", "k")
    with Stall(client, f"RESTORE {kind}"):
        ask(client, ("RESTORE", "restored", 0, payload), "OK")
    del payload
    with Stall(client, f"COPY {kind}"):
        ask(client, "COPY k copy", 1)
    for key in ("k", "restored", "copy"):
        same(client(LENGTH[kind], key), COUNT)
    settle(client)
    for death in ("DEL k", "UNLINK restored", "PEXPIRE copy 1"):
        left = client("DBSIZE") - 1
        with Stall(client, f"{death.split()[0]} {kind}"):
            ask(client, death, 1)
            wait_for(lambda: client("DBSIZE") == left, 10, "its death")


def test_a_range_that_is_all_of_a_big_value_costs_no_more_than_its_key():
    ranges = [("list", "LTRIM k 1 0", "OK"), ("zset", "ZREMRANGEBYRANK k 0 -1", SOME)]
    with new_server() as server, server.client(timeout=120) as client:
        for kind, request, reply in ranges:
            fill(client, kind, "k", SOME)
            settle(client)
            with Stall(client, request):
                ask(client, request, reply)
            same(client("EXISTS", "k"), 0)


def test_zeros_before_a_far_write_cost_neither_log_nor_memory_nor_time():
    far = 400 << 20
    with new_server() as server:
        with server.client(timeout=120) as client:
            logged = int(parse_info(client("INFO", "persistence"))["wal_bytes_written"])
            resident = server.rss_bytes()
            with Stall(client, "SETRANGE far out"):
                ask(client, ("SETRANGE", "s", far, "x"), far + 1)
            with Stall(client, "SETBIT far out"):
                ask(client, ("SETBIT", "b", far * 8 + 7, 1), 0)
            settle(client)
            logged = int(parse_info(client("INFO", "persistence"))["wal_bytes_written"]) - logged
            assert logged < 1 << 20, f"{logged} bytes were logged"
            resident = server.rss_bytes() - resident
            assert resident < 64 << 20, f"grew by {resident} bytes"
        server.restart()
        with server.client(timeout=120) as client:
            same(client("STRLEN", "s"), far + 1)
            same(client("GETRANGE", "s", far - 2, -1), b"\0\0x")
            same(client("GETRANGE", "s", 0, 3), b"\0" * 4)
            same(client("GETBIT", "b", far * 8 + 7), 1)
            same(client("GETBIT", "b", far * 8 + 6), 0)


@pytest.mark.soak
def test_a_flushed_database_is_swept_without_stopping_the_loop():
    with new_server() as server, server.client(timeout=120) as client:
        for kind in TYPES:
            fill(client, kind, kind, SOME)
        settle(client)
        with Stall(client, "FLUSHALL"):
            ask(client, "FLUSHALL", "OK")
        with Stall(client, "sweeping"):
            settle(client)
            wait_for(lambda: swept(client) >= SOME * 4, 60, "the end of the rows")


@pytest.mark.soak
def test_commands_that_read_a_whole_value_do_not_stop_the_loop():
    reads = {"list": ("LRANGE", "k", 0, -1), "hash": ("HGETALL", "k"), "set": ("SMEMBERS", "k"),
             "zset": ("ZRANGE", "k", 0, -1), "stream": ("XRANGE", "k", "-", "+")}
    with new_server() as server, server.client(timeout=120) as client:
        for kind in TYPES:
            fill(client, kind, "k", SOME)
            settle(client)
            with Stall(client, reads[kind][0]):
                client(*reads[kind])
            if kind in ("list", "set", "zset"):
                with Stall(client, f"SORT {kind}"):
                    client("SORT", "k", "ALPHA", "LIMIT", 0, 10)
            ask(client, "DEL k", 1)


@pytest.mark.full
def test_big_values_leave_memory_without_stopping_the_loop():
    with new_server(maxmemory="4gb") as server, server.client(timeout=120) as client:
        for kind in TYPES:
            fill(client, kind, kind, SOME)
        settle(client)
        with Stall(client, "paging out"):
            ask(client, "CONFIG SET maxmemory 1mb", "OK")
            wait_for(lambda: int(parse_info(client("INFO", "memory"))["hot_memory"]) < 2 << 20, 90,
                     "the end of paging")


@pytest.mark.soak
def test_a_follower_applies_big_values_without_stopping_its_loop():
    with Cluster(3, counting=True, appendfsync="everysec") as cluster:
        leader = cluster.leader()
        follower = next(number for number in cluster.servers if number != leader)
        with cluster[leader].client(timeout=120) as client, \
                cluster[follower].client(timeout=120) as there:
            for kind in TYPES:
                with Stall(there, f"follower of {kind}"):
                    fill(client, kind, "k", SOME)
                    assert client("WAIT", 2, 60000) == 2
                with Stall(there, f"follower of DEL {kind}"):
                    ask(client, "DEL k", 1)
                    assert client("WAIT", 2, 60000) == 2
