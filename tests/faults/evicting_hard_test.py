"""Eviction under difficult conditions: many clients write at once, the limit falls far below the
data, values and transactions are larger than the limit, and databases are flushed meanwhile.
"""

import random
import threading
import time

from quoin import Server, ask, same, wait_for
from resp import Error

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


class Clients:
    """Clients that write as fast as they can until the block ends. Records errors, and the longest
    wait for the replies of a pipeline."""

    def __init__(self, server, count):
        self.server, self.errors, self.longest, self.replies = server, [], 0, 0
        self.is_over = False
        self.threads = [threading.Thread(target=self.write, args=(i,)) for i in range(count)]

    def write(self, seed):
        draw = random.Random(seed)
        with self.server.client(timeout=60) as client:
            client("SELECT", seed % 3)
            while not self.is_over:
                begin = time.monotonic()
                replies = client.pipeline(*[
                    ("SET", f"{seed}:{draw.randrange(10000)}", "v" * draw.randrange(4000), "EX",
                     draw.randrange(1000, 2000)) for _ in range(20)])
                self.longest = max(self.longest, time.monotonic() - begin)
                self.errors += [reply for reply in replies if isinstance(reply, Error)]
                self.replies += len(replies)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        for thread in self.threads:
            thread.join()


def check_limit(server, clients, seconds):
    """The data may exceed the limit only by what the clients write in one turn."""
    end = time.monotonic() + seconds
    highest = 0
    while time.monotonic() < end:
        highest = max(highest, data_size(server))
        time.sleep(0.05)
    same(clients.errors, [])
    assert highest < LIMIT + 4 * MB, f"{highest / MB:.1f} MB"


def test_many_clients_write_at_once():
    for mode in MODES:
        for shards in [1, 4]:
            with Server(shards=shards, **mode) as server, Clients(server, 40) as clients:
                check_limit(server, clients, 3)
                assert int(server.info("stats")["evicted_keys"]) > 0
            print(f"{mode} {shards} shards: {clients.replies} writes, "
                  f"longest wait {clients.longest:.2f} s")
            same(clients.errors, [])
            assert clients.longest < 5


def test_databases_are_flushed_swapped_and_reloaded_meanwhile():
    for mode in MODES:
        with Server(**mode) as server, server.client(timeout=60) as r, \
                Clients(server, 8) as clients:
            for _ in range(4):
                for line in ["SWAPDB 0 1", "FLUSHDB", "DEBUG RELOAD", "SWAPDB 1 2", "FLUSHALL"]:
                    ask(r, line, "OK")
                    check_limit(server, clients, 0.1)
        same(clients.errors, [])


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
            same(r("SET", "huge", "v" * 40 * MB, "EX", 1000), b"OK")
            settles()
            ask(r, "MULTI", "OK")
            for i in range(30):
                same(r("SET", f"k{i}", "v" * MB, "EX", 1000), b"QUEUED")
            same(r("EXEC"), [b"OK"] * 30)
            settles()
            same(r("EVAL", script, 1, "s", "v" * MB), 1)
            settles()
            same(r("EXISTS", "huge"), 0)
