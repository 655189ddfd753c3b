"""Eviction under difficult conditions: many clients write at once, the limit falls far below the
data, values and transactions are larger than the limit, and databases are flushed meanwhile.
"""

import time

import pytest

from quoin import Server, ask, same, wait_for
from storm import Worker, Workload

MB = 1 << 20
MODES = [
    {"maxmemory": "16mb", "maxmemory_policy": "allkeys-lru"},
    {"maxmemory": "16mb", "maxmemory_policy": "volatile-ttl"},
    {"maxmemory": "4mb", "maxdata": "16mb", "maxmemory_policy": "allkeys-lfu"},
    {"maxmemory": "4mb", "maxdata": "16mb", "maxmemory_policy": "volatile-lru"},
]
LIMIT = 16 * MB


def data_size(client):
    return int(client.info("everything")["data_size"])


class Writer(Worker):
    """Writes as fast as it can."""

    def __init__(self, number, server):
        super().__init__(number)
        self.client = server.client(timeout=60)
        self.client("SELECT", number % 3)

    def step(self):
        draw = self.draw
        replies = self.client.pipeline(*[
            ("SET", f"{self.name}:{draw.randrange(10000)}", "v" * draw.randrange(4000), "EX",
             draw.randrange(1000, 2000)) for _ in range(20)])
        same(set(replies), {b"OK"})

    def close(self):
        self.client.close()


def writers(server, count):
    return Workload(*(Writer(number, server) for number in range(count)))


def check_limit(server, seconds):
    """The data may exceed the limit only by what the clients write in one turn."""
    end = time.monotonic() + seconds
    highest = 0
    while time.monotonic() < end:
        highest = max(highest, data_size(server))
        time.sleep(0.05)
    assert highest < LIMIT + 4 * MB, f"{highest / MB:.1f} MB"


@pytest.mark.soak
def test_many_clients_write_at_once():
    for mode in MODES:
        for shards in [1, 4]:
            with Server(shards=shards, **mode) as server, writers(server, 40) as workload:
                check_limit(server, 3)
                assert int(server.info("stats")["evicted_keys"]) > 0
            longest = max(writer.longest for writer in workload.workers)
            print(f"{mode} {shards} shards: longest wait {longest:.2f} s")
            assert longest < 5


def test_databases_are_flushed_swapped_and_reloaded_meanwhile():
    for mode in MODES:
        with Server(**mode) as server, server.client(timeout=60) as r, writers(server, 8):
            for _ in range(4):
                for line in ["SWAPDB 0 1", "FLUSHDB", "DEBUG RELOAD", "SWAPDB 1 2", "FLUSHALL"]:
                    ask(r, line, "OK")
                    check_limit(server, 0.1)


@pytest.mark.soak
def test_the_limit_falls_far_below_the_data():
    for mode in MODES:
        rules = dict(mode, maxmemory="400mb", maxdata="0")
        with Server(**rules) as server, server.client(timeout=60) as r:
            for begin in range(0, 150000, 1000):
                r.pipeline(*[("SET", f"k{i}", "v" * 200, "EX", 5000)
                             for i in range(begin, begin + 1000)])
            for rule in ["maxmemory", "maxdata"]:
                ask(r, f"CONFIG SET {rule} {mode.get(rule, '0')}", "OK")
            longest = 0

            def is_done():
                nonlocal longest
                begin = time.monotonic()
                ask(r, "PING", "PONG")
                longest = max(longest, time.monotonic() - begin)
                return data_size(server) <= LIMIT
            wait_for(is_done, 60, "the data below their limit")
            ask(r, "SET new 1", "OK")
            print(f"{mode}: longest wait {longest:.3f} s, {r('DBSIZE')} keys are left")
            assert r("DBSIZE") > 20000


def test_data_larger_than_the_limit_is_written_and_evicted():
    script = "for i = 1, 30 do redis.call('SET', KEYS[1] .. i, ARGV[1], 'EX', 1000) end return 1"
    for mode in MODES:
        with Server(**mode) as server, server.client(timeout=60) as r:
            def settles():
                ask(r, "SET next 1 EX 1000", "OK")
                wait_for(lambda: data_size(server) <= LIMIT, 20, "the data below their limit")
            same(r("SET", "huge", "v" * 35 * MB, "EX", 1000), b"OK")
            settles()
            ask(r, "MULTI", "OK")
            for i in range(30):
                same(r("SET", f"k{i}", "v" * MB, "EX", 1000), b"QUEUED")
            same(r("EXEC"), [b"OK"] * 30)
            settles()
            same(r("EVAL", script, 1, "s", "v" * MB), 1)
            settles()
            same(r("EXISTS", "huge"), 0)
