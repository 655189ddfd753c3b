"""RENAME moves a value of any size to another shard: completely or not at all, within the memory
of the guide, and without leaving rows behind (src/exec/multikey/relocation.h)."""

import contextlib
import os
import random
import tempfile

import pytest

import following
from admin import admin, url
from cluster import Cluster
from data_files import examine_files
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import E, Server, ask, asks, flush, same, shard_of, wait_for
from references import debian_redis
from resp import NULL_ARRAY, Error
from small_disk import SmallDisk

MIB = 1 << 20
PATIENCE = 120
FAR_MS = 4102444800000
SOURCE, TARGET = shard_of("a", 2), shard_of("b", 2)
assert SOURCE != TARGET

# For each type: how to add an element N with the text M, how to count, and how to read N again.
TYPES = {
    "list": ("RPUSH a M", "LLEN b", "LINDEX b N"),
    "hash": ("HSET a N M", "HLEN b", "HGET b N"),
    "set": ("SADD a M", "SCARD b", "SISMEMBER b M"),
    "zset": ("ZADD a N M", "ZCARD b", "ZRANK b M"),
    "stream": ("XADD a * f M", "XLEN b", "XRANGE b - + COUNT 1"),
    "string": ("APPEND a M", "BITCOUNT b", "GETRANGE b N N"),
}


def request(template, number=0, size=0, key=None):
    words = {"N": number, "M": random.Random(number).randbytes(size), "b": key or "b"}
    return [words.get(word, word) for word in template.split()]


def fill(client, kind, count, size):
    for start in range(0, count, 250):
        replies = client.pipeline(*[request(TYPES[kind][0], number, size)
                                    for number in range(start, min(start + 250, count))])
        assert not any(isinstance(reply, Error) for reply in replies), replies[-1]


def sample(client, kind, key, count, size):
    _, counts, reads = TYPES[kind]
    return client.pipeline(request(counts, key=key), *[
        request(reads, number, size, key) for number in range(0, count, count // 20)])


def rows_size(server, shard):
    pattern = os.path.join(server.data, f"shard-*{shard}", "gen-*", "*")
    return sum(examine_files(lambda path: os.stat(path).st_blocks * 512, pattern).values())


@contextlib.contextmanager
def stays_within_the_bound(server):
    """That of conf/guide/memory.md for 8 MB. The allocator of a sanitizer needs much more."""
    with PeakMemory(server) as peak:
        yield
    assert OPTIONS.is_sanitized or peak.size < (8 * 5 // 4 + 96) * MIB


@pytest.mark.parametrize("kind", [
    pytest.param(kind, marks=pytest.mark.full if kind == "hash" else pytest.mark.soak)
    for kind in TYPES])
def test_a_value_beyond_the_budget_and_the_memory_is_renamed(kind):
    count, size = 20000 if OPTIONS.soak else 9000, 16 << 10
    with Server(shards=2, appendfsync="no", maxmemory="8mb") as server, \
            server.client(timeout=PATIENCE) as r:
        fill(r, kind, count, size)
        asks(r, ("SET b old", "OK"), ("RENAMENX a b", 0), (f"PEXPIREAT a {FAR_MS}", 1))
        before = sample(r, kind, "a", count, size)
        with stays_within_the_bound(server):
            ask(r, "RENAME a b", "OK")
        asks(r, ("EXISTS a", 0), ("PEXPIRETIME b", FAR_MS))
        same(sample(r, kind, "b", count, size), before)


def test_a_master_renames_a_value_beyond_the_budget_and_a_copy_is_refused_before_it_is_made():
    count, size = 4000, 16 << 10
    with following.master_of(debian_redis()) as master, master.client(timeout=PATIENCE) as m, \
            Server(shards=2, appendfsync="no", maxmemory="8mb") as server, \
            server.client(timeout=PATIENCE) as r:
        following.follow(server, master)
        fill(m, "list", count, size)
        following.catch_up(server, master)
        with stays_within_the_bound(server):
            m.pipeline(["MULTI"], ["SET", "b", 1], ["RENAME", "a", "b"], ["EXEC"])
            following.catch_up(server, master)
            same(*(sample(client, "list", "b", count, size) for client in (r, m)))
            asks(r, ("REPLICAOF NO ONE", "OK"), ("COPY b a", E("OOM …")), ("EXISTS a", 0))


def test_a_huge_element_and_a_lock_of_whole_shards_have_the_budget():
    with Server(shards=2, appendfsync="no", maxmemory="8mb") as server, \
            server.client(timeout=PATIENCE) as r:
        with stays_within_the_bound(server):
            asks(r, (("HSET", "a", "f", b"x" * 6 * MIB), 1), ("RENAME a b", "OK"))
        ask(r, ("HSET", "b", "f", b"x" * 28 * MIB), 0)  # The bound does not include this request.
        flush(r)
        wait_for(lambda: OPTIONS.is_sanitized or server.rss_bytes("RssAnon") < 12 * MIB, PATIENCE,
                 "the memory of HSET to be returned")
        with stays_within_the_bound(server):
            asks(r, ("RENAME b a", E("OOM …")), ("EXISTS a", 0), ("HSTRLEN b f", 28 * MIB))
        ask(r, "DEL b", 1)
        fill(r, "list", 3000, 16 << 10)
        with stays_within_the_bound(server):
            asks(r, ("MULTI", "OK"), ("DBSIZE", "QUEUED"), ("RENAME a b", "QUEUED"),
                 ("EXEC", E("EXECABORT Transaction discarded because of: OOM …")), ("LLEN a", 3000))


COUNT, SIZE = 3000, 8 << 10


@pytest.mark.first
def test_a_rename_by_rows_meets_rights_watches_tokens_and_caches():
    count = 100
    with Server(shards=2, appendfsync="no") as server, server.client() as r, \
            server.client() as limited, server.client() as cache:
        fill(r, "hash", count, SIZE)
        before = sample(r, "hash", "a", count, SIZE)
        ask(r, "ACL SETUSER limited on nopass ~a ~b +rename +multi +exec +watch +once", "OK")
        asks(limited, ("AUTH limited any", "OK"), ("RENAME a c", E("NOPERM …")))
        cache("HELLO", 3)
        asks(cache, ("CLIENT TRACKING ON", "OK"), ("EXISTS a b", 1))
        asks(r, ("WATCH b", "OK"), ("MULTI", "OK"), ("RENAME b a", "QUEUED"))
        asks(limited, *[("ONCE token RENAME a b", "OK")] * 2)
        same(r("EXEC"), NULL_ARRAY)
        same(sample(r, "hash", "b", count, SIZE), before)
        invalidated = set()
        while len(invalidated) < 2:
            invalidated.update(cache.read()[1])
        same(invalidated, {b"a", b"b"})


def test_a_rename_in_a_full_cache_evicts_other_keys_and_not_a_part_of_the_value():
    count = 500
    with Server(shards=2, appendfsync="no", maxmemory="16mb", maxmemory_policy="volatile-lru") \
            as server, server.client(timeout=PATIENCE) as r:
        fill(r, "hash", count, SIZE)
        before = r("HGETALL", "a")
        for turn in range(4):
            r.pipeline(*[("SET", f"{turn} {n}", b"x" * SIZE, "EX", 1000) for n in range(1000)],
                       ("RENAME", *("ab", "ba")[turn % 2]))
        assert int(server.info("stats")["evicted_keys"]) > 0
        same(sorted(r("HGETALL", "a")), sorted(before))


def test_a_rename_that_fills_the_disk_has_no_effect_and_leaves_no_rows():
    with SmallDisk(128 * MIB) as disk, \
            Server(directory=disk.root, shards=2, appendfsync="no", wal_segment_size="4mb",
                   flush_bytes="1mb", log_tail=0, disk_reserve="24mb") as server, \
            server.client(timeout=PATIENCE) as r:
        fill(r, "hash", COUNT, SIZE)
        before = sample(r, "hash", "a", COUNT, SIZE)
        flush(r)
        disk.take(leave=32 * MIB)
        asks(r, ("RENAME a b", E("MISCONF …")), ("EXISTS b", 0))
        same(sample(r, "hash", "a", COUNT, SIZE), before)
        wait_for(lambda: rows_size(server, TARGET) < MIB, PATIENCE, "the room")
        disk.give_back()
        wait_for(lambda: r("RENAME", "a", "b") == b"OK", PATIENCE, "the rename")
        same(sample(r, "hash", "b", COUNT, SIZE), before)


@pytest.mark.soak
def test_a_million_elements_are_renamed_while_a_backup_is_taken():
    count = 1000000
    with Server(shards=2, appendfsync="no", maxmemory="8mb") as server, \
            server.client(timeout=600) as r, server.client(timeout=600) as renaming, \
            tempfile.TemporaryDirectory() as folder:
        for start in range(0, count, 10000):
            r("SADD", "a", *range(start, start + 10000))
        renaming.send("RENAME", "a", "b")
        wait_for(lambda: rows_size(server, TARGET) > MIB // 4, PATIENCE, "the first rows")
        admin("backup", "-u", url(server), folder + "/backup", code=0, timeout=600)
        same(renaming.read(), b"OK")
        asks(r, ("SCARD b", count), (("SMISMEMBER", "b", 0, count - 1, count), [1, 1, 0]))
        with Server(start=False, shards=2) as restored:
            admin("restore", folder + "/backup", "--dir", restored.data, code=0, timeout=600)
            with restored.start().client(timeout=600) as copy:
                same(sorted([copy("SCARD", "a"), copy("SCARD", "b")]), [0, count])


@contextlib.contextmanager
def running_rename(cluster, node):
    """Yields the client of a RENAME whose target has logged some rows, and will log more."""
    def applied():
        return int(cluster.shard(node, TARGET)["applied"])

    with cluster.client(node, timeout=PATIENCE) as client:
        before = applied()
        client.send("RENAME", "a", "b")
        wait_for(lambda: applied() > before + 4, PATIENCE, "the first rows")
        yield client


@pytest.mark.parametrize("victim", [pytest.param("source", marks=pytest.mark.soak), "target",
                                    pytest.param("all", marks=pytest.mark.soak)])
def test_a_rename_survives_the_death_of_its_leaders_or_has_no_effect(victim):
    with Cluster(3, shards=2, balance_leaders="no", maxmemory="8mb") as cluster:
        cluster.transfer(1, SOURCE)
        cluster.transfer(2, TARGET)
        with cluster.client(3, timeout=PATIENCE) as r:
            fill(r, "hash", COUNT, SIZE)
            before = sample(r, "hash", "a", COUNT, SIZE)
        with running_rename(cluster, 3) as client:
            victims = {"source": [1], "target": [2], "all": [1, 2, 3]}[victim]
            for node in victims:
                cluster.kill(node)
            if victim != "all":
                same(client.read(), b"OK")
        cluster.start(*victims)
        cluster.wait_for_leaders()
        with cluster.client(3, timeout=PATIENCE) as r:
            ask(r, "EXISTS a b", 1)
            key = "b" if r("EXISTS", "b") else "a"
            assert key == "b" or victim == "all"
            same(sample(r, "hash", key, COUNT, SIZE), before)
            ask(r, ["DEL", key], 1)
        for server in cluster.servers.values():  # The rows of the first attempt are swept, too.
            wait_for(lambda: rows_size(server, TARGET) < MIB, PATIENCE, "the room")


@pytest.mark.first
def test_the_change_stream_and_a_backup_have_a_rename_that_travels_as_rows():
    count = 100
    with Server(shards=2, appendfsync="no") as server, server.client() as r, \
            tempfile.TemporaryDirectory() as folder:
        fill(r, "zset", count, SIZE)
        admin("backup", "-u", url(server), folder + "/backup", code=0)
        position = r("CHANGES", "NOW")[0]
        same(r.pipeline(["MULTI"], ["ZADD", "a", -1, "x"], ["RENAME", "a", "b"],
                        ["ZADD", "b", -2, "y"], ["EXEC"])[-1], [1, b"OK", 1])
        changes = r("CHANGES", position, "BLOCK", 10000)[1]
        same([words[:2] for _, _, words in changes if len(words) > 1],
             [[b"ZADD", b"a"], [b"RENAME", b"a"], [b"ZADD", b"b"]])
        admin("backup", "-u", url(server), folder + "/backup", code=0)
        with Server(start=False, shards=3) as restored:
            admin("restore", folder + "/backup", "--dir", restored.data, "--shards", 3, code=0)
            with restored.start().client() as copy:
                ask(copy, "EXISTS a", 0)
                same(*(client("ZRANGE", "b", 0, -1, "WITHSCORES") for client in (copy, r)))
