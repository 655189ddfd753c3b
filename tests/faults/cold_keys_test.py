"""Data beyond memory: written, paged out, read back whole, deleted and expired while cold.
"""

import glob
import hashlib
import os
import time

import pytest

from options import OPTIONS
from quoin import Server, ask, asks, same, wait_for
from resp import Error

MIB = 1 << 20
DATA = 512 * MIB if OPTIONS.soak else 128 * MIB
MEMORY = 64 if OPTIONS.soak else 16
VALUE_SIZE = 4000
BATCH = 500


def value_of(number):
    """Different for every key and not to be compressed away."""
    digest = hashlib.sha512(b"%d" % number).digest()
    return (digest * (VALUE_SIZE // len(digest) + 1))[:VALUE_SIZE - number % 100]


def fill(client, count, *options, first=0):
    for begin in range(first, count, BATCH):
        numbers = range(begin, min(begin + BATCH, count))
        replies = client.pipeline(*[("SET", f"k{number}", value_of(number), *options)
                                    for number in numbers])
        same(set(replies), {b"OK"})


def read_back(client, count, step=1):
    for begin in range(0, count, BATCH * step):
        numbers = range(begin, min(begin + BATCH * step, count), step)
        values = client.pipeline(*[("GET", f"k{number}") for number in numbers])
        wrong = [number for number, value in zip(numbers, values) if value != value_of(number)]
        assert not wrong, f"{len(wrong)} values are wrong, the first is k{wrong[0]}"


def ceiling():
    """Bytes in use for MEMORY MiB of objects, which may exceed that for a moment.

    Beside them up to 64 MiB wait to be flushed: in the log's memory, in the batch that LevelDB is
    given, and in its memtable while it takes that batch. What was freed stays with the allocator
    for some seconds and is resident, but how much that is depends on how fast the disk is.
    """
    return (MEMORY * 2 + 64 * 3 + 30) * MIB  # 30: all that is there without data, and caches


def used_memory(server):
    return int(server.info("memory")["used_memory"])


def test_data_of_eight_times_the_memory_is_written_and_read_back():
    count = DATA // VALUE_SIZE
    with Server(maxmemory=f"{MEMORY}mb", appendfsync="everysec") as server:
        with server.client(timeout=60) as client:
            used = []
            for begin in range(0, count, 4 * BATCH):
                fill(client, min(begin + 4 * BATCH, count), first=begin)
                used.append(used_memory(server))
            ask(client, "DBSIZE", count)
            read_back(client, count)
            print(f"{max(used) // MIB} MiB at most while writing {DATA // MIB} MiB, "
                  f"{used_memory(server) // MIB} after reading them")
            assert max(*used, used_memory(server)) < ceiling()
        begin = time.monotonic()
        server.restart(hard=True)
        with server.client(timeout=60) as client:
            same(client("GET", "k77"), value_of(77))
            seconds = time.monotonic() - begin
            rss = server.rss_bytes()
            print(f"the first answer {seconds:.2f} s after the start, resident {rss // MIB} MiB")
            assert int(server.info("stats")["cold_loads"]) <= 1
            assert rss < (MEMORY + 100) * MIB, "a restart loads what nobody asked for"
            ask(client, "DBSIZE", count)
            read_back(client, count, step=7)
            asks(client, ("DEL k1 k2 nosuch", 2), ("EXISTS k1 k3", 1), ("APPEND k4 x",
                 len(value_of(4)) + 1), ("STRLEN k5", len(value_of(5))), ("DBSIZE", count - 2))


def test_missing_keys_are_reported_as_missing_among_cold_keys():
    with Server(maxmemory="2mb", appendfsync="everysec") as server:
        with server.client() as client:
            fill(client, 3000)
        server.restart()
        with server.client() as client:
            replies = client.pipeline(*[("GET", f"no{number}") for number in range(3000)])
            same(set(replies), {None})
            asks(client, ("SETNX k5 x", 0), ("SETNX no5 x", 1), ("MSETNX no6 1 k6 2", 0),
                 ("EXISTS no6", 0))


def test_a_part_of_a_huge_string_changes_without_writing_it_all():
    size = 100 * MIB
    with Server(maxmemory="256mb") as server, server.client(timeout=60) as client:
        ask(client, ("SETRANGE", "big", size - 1, b"z"), size)
        ask(client, ("SETRANGE", "big", 0, b"a" * MIB), size)
        time.sleep(0.5)
        before = server.written_bytes()
        for number in range(100):
            ask(client, ("SETRANGE", "big", number * 1000003 % size, b"%03d" % number), size)
        for number in range(100):
            ask(client, ("APPEND", "big", "tail"), size + 4 * (number + 1))
        written = server.written_bytes() - before
        print(f"200 small changes of a string of 100 MiB wrote {written // 1024} KiB")
        assert written < 40 * MIB, f"{written // MIB} MiB were written"
        same(client("GETRANGE", "big", 99 * 1000003 % size, 99 * 1000003 % size + 2), b"099")
        server.restart(hard=True)
        with server.client(timeout=60) as after:
            same(after("STRLEN", "big"), size + 400)
            same(after("GETRANGE", "big", -8, -1), b"tailtail")
            same(after("GETRANGE", "big", 0, 2), b"000")
            same(after("GETRANGE", "big", 77 * 1000003 % size, 77 * 1000003 % size + 2), b"077")


def test_cold_keys_expire_on_time():
    with Server(maxmemory="2mb", appendfsync="everysec") as server:
        with server.client() as client:
            fill(client, 2000, "PX", "2500")
            ask(client, "SET stays v", "OK")
        server.restart(hard=True)
        with server.client() as client:
            wait_for(lambda: client("DBSIZE") == 1, 20, "the death of 2000 cold keys")
            asks(client, ("GET k1", None), ("KEYS *", [b"stays"]))


def test_flushing_a_database_of_cold_keys_is_quick_and_frees_the_disk():
    with Server(maxmemory="2mb", appendfsync="everysec", flush_bytes="1mb") as server:
        with server.client() as client:
            fill(client, 10000)
        server.restart()
        with server.client() as client:
            logged = int(server.info("persistence")["wal_bytes_written"])
            ask(client, "FLUSHALL", "OK")
            logged = int(server.info("persistence")["wal_bytes_written"]) - logged
            assert logged < 10000, f"{logged} bytes were logged, which is one for each key"
            same(server.info("stats")["cold_loads"], "0")
            asks(client, ("DBSIZE", 0), ("GET k5", None), ("SET k5 new", "OK"), ("GET k5", b"new"),
                 ("RANDOMKEY", b"k5"))
        server.restart(hard=True)
        with server.client() as client:
            asks(client, ("DBSIZE", 1), ("GET k5", b"new"), ("GET k6", None))


@pytest.mark.first
def test_cold_keys_are_walked_counted_and_renamed():
    with Server(maxmemory="2mb", appendfsync="everysec") as server:
        with server.client() as client:
            fill(client, 5000)
        server.restart()
        with server.client() as client:
            ask(client, "DBSIZE", 5000)
            cursor, found = b"0", []
            while True:
                cursor, keys = client("SCAN", cursor, "COUNT", 100)
                found += keys
                if cursor == b"0":
                    break
            same((len(found), len(set(found))), (5000, 5000))
            same(len(client("KEYS", "k1*")), 1111)
            asks(client, ("RENAME k7 r7", "OK"), ("EXISTS k7", 0), ("COPY k8 c8", 1))
            same((client("GET", "r7"), client("GET", "c8")), (value_of(7), value_of(8)))


def test_many_readers_of_cold_keys_all_get_their_own():
    with Server(maxmemory="2mb", appendfsync="everysec", reader_threads=4) as server:
        with server.client() as client:
            fill(client, 4000)
        server.restart()
        clients = [server.client() for _ in range(30)]
        for turn in range(20):
            for number, client in enumerate(clients):
                client.send("GET", f"k{(number * 131 + turn * 977) % 4000}")
            for number, client in enumerate(clients):
                same(client.read(), value_of((number * 131 + turn * 977) % 4000))
        for client in clients:
            client.close()


PARTS = [b"%040d" % number for number in range(100)]
WHOLE_VALUES = {  # name: (the write of about 4 KB, the change of a part)
    "string": (("SET", "k", b"".join(PARTS)), "APPEND k x"),
    "hash": (("HSET", "k", *PARTS), "HINCRBY k n 1"),
    "set": (("SADD", "k", *PARTS), "SPOP k"),
    "zset": (("ZADD", "k", *(word for part in PARTS for word in (1, part))), "ZINCRBY k 1 n"),
}


@pytest.mark.parametrize("name", WHOLE_VALUES)
def test_a_value_that_was_written_whole_is_not_logged_whole_again_and_again(name):
    write, change = WHOLE_VALUES[name]
    with Server() as server:
        for requests in ([f"EXPIRE k {1000 + n}" for n in range(12)], [change] * 12):
            with server.client() as client:
                client.pipeline(("DEL", "k"), write)
            server.restart()
            with server.client() as client:
                logged = []
                for request in requests:
                    assert not isinstance(client(*request.split()), Error)
                    logged.append(int(server.info("persistence")["wal_bytes_written"]))
                if request != "APPEND k x":  # It logs the chunk with the end of the string.
                    assert logged[-1] - logged[1] < 10 * 1000, logged
                digest = client("DEBUG", "DIGEST-VALUE", "k")
            server.restart(hard=True)
            with server.client() as client:
                ask(client, "DEBUG DIGEST-VALUE k", digest)


def test_scans_and_evictions_know_a_whole_value_by_its_head():
    """Such values are in blob files, unless one of their elements expires."""
    with Server(warm_keys="no") as server:
        with server.client() as client:
            for name, ((command, _, *words), _) in WHOLE_VALUES.items():
                client.pipeline((command, name, *words), ("EXPIRE", name, 1000))
            client("HSETEX", "fields", "EX", 1000, "FIELDS", 50, *PARTS)
        server.restart()
        [blobs] = glob.glob(f"{server.data}/shard-*/gen-*/values-*")
        assert os.path.getsize(blobs) > len(WHOLE_VALUES) * 4000
        with server.client() as client:
            for name in WHOLE_VALUES:
                found = client("SCAN", 0, "COUNT", 100, "TYPE", name)[1]
                same(set(found) - {b"fields"}, {name.encode()})
            ask(client, "CONFIG SET maxdata 1 maxmemory-policy volatile-lru", "OK")
            wait_for(lambda: client("KEYS", "*") == [b"fields"], what="the evictions")
            same(client("HLEN", "fields"), 50)


def test_new_keys_are_flushed_long_before_flush_bytes_but_replaced_ones_are_not():
    for keys, is_flushed in ((10, False), (10_000, True)):
        with Server(maxmemory="16gb", flush_bytes="256mb", flush_age_ms=600_000) as server, \
                server.client() as client:
            for first in range(0, 10_000, 10):
                client.pipeline(*(("SET", (first + n) % keys, b"x" * 5000) for n in range(10)))
            blobs = f"{server.data}/shard-*/gen-*/values-*"
            wait_for(lambda: bool(glob.glob(blobs)) == is_flushed, what="the expected files")
