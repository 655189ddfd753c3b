"""Deleted data returns its disk space, and a full disk accepts whatever frees space."""

import contextlib
import errno
import glob
import json
import os
import random
import time

import pytest

from cluster import Cluster
from data_files import examine_files
from dynamo import item, table_definition
from managing_queues import create, drain, send
from options import OPTIONS
from preload import rule, start_preloaded
from quoin import E, Server, ask, asks, flush, is_error, same, wait_for
from references import debian_redis
from replica import catch_up, follow
from resp import Error
from small_disk import MIB, SmallDisk
from stored_objects import MINUTE, server_with_clock

pytestmark = pytest.mark.namespaces("mount")

PATIENCE = 60
VALUE = 400
SEGMENT = MIB


def run(client, requests):
    for batch in batches(requests, 500):
        same([reply for reply in client.pipeline(*batch) if isinstance(reply, Error)][:1], [])


def load(client, requests):
    """While the flushes lag, a small disk may refuse writes for a moment. These are repeated."""
    def is_accepted(batch):
        refused = [(request, reply) for request, reply in zip(batch, client.pipeline(*batch))
                   if isinstance(reply, Error)]
        same([reply for _, reply in refused if b"accepted writes need" not in reply][:1], [])
        batch[:] = [request for request, _ in refused]
        return not batch

    for batch in batches(requests, 500):
        wait_for(lambda: is_accepted(batch), PATIENCE, "the end of a refusal")


def batches(numbers, size=100):
    numbers = list(numbers)
    return [numbers[at:at + size] for at in range(0, len(numbers), size)]


def size_of(server, pattern):
    return sum(examine_files(lambda path: os.stat(path).st_blocks * 512,
                             os.path.join(server.data, pattern)).values())


def rows_size(server):
    return size_of(server, "shard-*/gen-*/*")


def wait_until_flushed(server):
    wait_for(lambda: server.info()["unflushed_bytes"] == "0", PATIENCE, "the flush")


# --- An idle node ---------------------------------------------------------------------------------

COUNT = 40000 if OPTIONS.soak else 4000
MOST = [number for number in range(COUNT) if number % 10]


def noise(number, size=VALUE):
    return random.Random(number).randbytes(size)


def adding(*head, words, count=COUNT):
    """Fills a server with requests that have `words(number)` for a hundred numbers each."""
    return lambda client: run(client, [(*head, *(word for n in batch for word in words(n)))
                                       for batch in batches(range(count))])


def each(request, numbers=MOST):
    return lambda client: run(client, map(request, numbers))


def once(*request):
    return lambda client: run(client, [request])


def fill_queue(client):
    create(client, "q")
    send(client, "q", [noise(n, 2000).hex() for n in range(COUNT // 10)])


def fill_table(client):
    client("DYNAMO", "CreateTable", json.dumps(table_definition("big", "p:B", by_g=("g:B",))))
    run(client, [("DYNAMO", "PutItem", "", json.dumps({"TableName": "big", "Item": item(
        p=noise(n, 500), g=noise(n + COUNT, 1000), a=noise(n + 2 * COUNT, 1000))}))
        for n in range(COUNT // 8)])


def fill_bucket(client):
    """The record of the command is empty (src/data/bucket/FORMAT.md). These objects have no
    pieces, which would stay for 15 minutes."""
    run(client, [("S3", "CREATEBUCKET", "big", "", ""),
                 *(("S3", "PUTOBJECT", f"big/{n}", bytes(63), "", "", noise(n, 16), 0,
                    noise(n, 50000)) for n in range(COUNT // 100))])


STRINGS = adding("MSET", words=lambda n: (n, noise(n)))
TEXTS = adding("MSET", words=lambda n: (n, noise(n, 60) * 8), count=4 * COUNT)
BLOBS = adding("MSET", words=lambda n: (n, noise(n, 2000)), count=COUNT // 4)
LONG = adding("MSET", words=lambda n: (n, noise(n, 20000)), count=COUNT // 40)
LIST = adding("RPUSH", "k", words=lambda n: [noise(n)])
HASH = adding("HSET", "k", words=lambda n: (n, noise(n)))
SET = adding("SADD", "k", words=lambda n: [noise(n)])
ZSET = adding("ZADD", "k", words=lambda n: (n, noise(n)))
STREAM = each(lambda n: ("XADD", "k", f"{n + 1}-0", "f", noise(n)), range(COUNT))
DELETE = each(lambda batch: ("DEL", *batch), batches(MOST))


def evict(client):
    run(client, [("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxdata", COUNT * 40)])


def fill_in_a_pattern(client):
    """Each flush writes a large block for the long string, and a small one for the others."""
    for n in range(14):
        run(client, [("MSET", n, noise(n, 1000000),
                      *(word for m in range(20) for word in (f"{n}:{m}", noise(m, 4200))))])
        flush(client)


CASES = {  # name: (fill, delete at least nine tenths, directives)
    "DEL": (STRINGS, DELETE),
    "DEL with shards": (STRINGS, DELETE, {"shards": 16}),
    "DEL of compressible values":
        (TEXTS, each(lambda batch: ("UNLINK", *batch),
                     batches(n for n in range(4 * COUNT) if n % 10))),
    "DEL of values in blob files": (BLOBS, DELETE),
    "DEL of long strings": (LONG, DELETE, {"shards": 4}),
    "DEL of long keys": (adding("MSET", words=lambda n: (noise(n, 40000), 1), count=COUNT // 40),
                         each(lambda n: ("DEL", noise(n, 40000)), range(COUNT // 40))),
    "DEL of each second block": (fill_in_a_pattern, once("DEL", *range(14))),
    "DEL of a list": (LIST, once("DEL", "k")),
    "FLUSHALL with shards": (STRINGS, once("FLUSHALL"), {"shards": 16}),
    "shorter values": (STRINGS, adding("MSET", words=lambda n: (n, "x"))),
    "shorter values after blob files":
        (BLOBS, adding("MSET", words=lambda n: (n, "x"), count=COUNT // 4)),
    "expiry": (STRINGS, each(lambda n: ("PEXPIRE", n, 50))),
    "eviction": (STRINGS, evict),
    "LTRIM": (LIST, once("LTRIM", "k", 0, COUNT // 10)),
    "HDEL": (HASH, each(lambda batch: ("HDEL", "k", *batch), batches(MOST))),
    "HPEXPIRE": (HASH, each(lambda batch: ("HPEXPIRE", "k", 50, "FIELDS", len(batch), *batch),
                            batches(MOST))),
    "SPOP": (SET, once("SPOP", "k", len(MOST))),
    "ZREMRANGEBYSCORE": (ZSET, once("ZREMRANGEBYSCORE", "k", 0, len(MOST))),
    "XTRIM": (STREAM, once("XTRIM", "k", "MAXLEN", COUNT // 10)),
    "DeleteMessage": (fill_queue, lambda client: drain(client, "q")),
    "PurgeQueue": (fill_queue, once("SQS", "PurgeQueue", "q")),
    "DeleteTable": (fill_table, once("DYNAMO", "DeleteTable", '{"TableName": "big"}')),
    "DeleteObject": (fill_bucket,
                     each(lambda n: ("S3", "DELETEOBJECT", f"big/{n}", ""), range(COUNT // 100))),
}


def fill_and_delete(nodes, fill, delete):
    """Returns the size of the rows of each node before the deletes."""
    with nodes[0].client(protocol=3) as client:
        fill(client)
        for node in nodes:
            wait_for(lambda: rows_size(node) > COUNT * 300, PATIENCE, "the rows")
            wait_until_flushed(node)
        sizes = [rows_size(node) for node in nodes]
        delete(client)
    return sizes


def fill_and_delete_pieces(server, set_clock):
    def fill(_):
        for n in range(COUNT // 1000):
            bucket.put(str(n), noise(n, 600000))

    def delete(_):
        for key in bucket.keys():
            bucket("DELETE", key)
        set_clock(16 * MINUTE)
    with server.s3() as s3:
        bucket = s3.create("big")
        return fill_and_delete([server], fill, delete)


@pytest.mark.soak
def test_an_idle_node_returns_the_space_of_each_type_after_each_way_to_delete():
    """All servers wait together. An empty shard has files of about 20 kB."""
    common = {"flush_age_ms": 100, "wal_segment_size": SEGMENT, "appendfsync": "no",
              "disk_reserve": 0}
    watched = []
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(3, shards=2, **common))
        nodes = list(cluster.servers.values())
        watched += zip(["node 1", "node 2", "node 3"], nodes,
                       fill_and_delete(nodes, STRINGS, DELETE))
        wait_until_flushed(cluster[3])
        cluster.kill(3)
        cluster.start(3)
        for name, is_hard in (("a kill", True), ("a stop", False)):
            server = stack.enter_context(Server(**common))
            watched.append((name, server, *fill_and_delete([server], BLOBS, DELETE)))
            server.restart(hard=is_hard)
        server, set_clock = stack.enter_context(server_with_clock(**common))
        watched.append(("pieces of objects", server, *fill_and_delete_pieces(server, set_clock)))
        for name, (fill, delete, *directives) in CASES.items():
            server = stack.enter_context(Server(**common, **dict(*directives)))
            watched.append((name, server, *fill_and_delete([server], fill, delete)))

        def too_large():
            sizes = [(name, before, rows_size(server) - 20000 * server.directives.get("shards", 1),
                      size_of(server, "wal/*")) for name, server, before in watched]
            return [(name, before, rows, log) for name, before, rows, log in sizes
                    if rows > before / 3 or log > 1.5 * SEGMENT]
        with contextlib.suppress(AssertionError):
            wait_for(lambda: not too_large(), PATIENCE)
        same(too_large(), [])
        for name, server, _ in watched:
            if name.startswith("node") or name in ("DEL", "DEL with shards"):
                with server.client() as client:
                    same(client("MGET", *range(0, COUNT, 10)),
                         [noise(n) for n in range(0, COUNT, 10)])


def test_few_large_values_among_many_small_ones_return_their_space():
    """The first delete only shows when the vacuum for the writes has ended."""
    with Server(flush_age_ms=100, appendfsync="no") as server, server.client() as client:
        adding("HSET", "k", words=lambda n: (n, noise(n, 600)), count=4000)(client)
        run(client, [("HSET", "k", name, noise(0, 5 * MIB)) for name in "ab"])
        flush(client)
        for name, size_max in (("a", 9 * MIB), ("b", 4 * MIB)):
            ask(client, f"HDEL k {name}", 1)
            wait_for(lambda: rows_size(server) < size_max, PATIENCE, "the space")


# --- A full disk ----------------------------------------------------------------------------------

DELETES = [
    "DEL s1 s2", "UNLINK s3 s4", "GETDEL s5", "DELEX s6", "DELIFEQ s7 v", "ONCE token DEL s8",
    "LPOP l", "RPOP l", "BLPOP none l 1", "BRPOP none l 1", "LMPOP 2 none l LEFT",
    "BLMPOP 1 2 none l LEFT", "LREM l 1 15", "LTRIM l 1 -1", "HDEL h 1", "HGETDEL h FIELDS 1 2",
    "SREM s 1", "SPOP s", "ZREM z 15", "ZPOPMIN z", "ZPOPMAX z", "BZPOPMIN none z 1",
    "BZPOPMAX none z 1", "ZMPOP 2 none z MIN", "BZMPOP 1 2 none z MIN", "ZREMRANGEBYRANK z 0 0",
    "ZREMRANGEBYSCORE z 10 10", "ZREMRANGEBYLEX z - +", "XACK x g 1-0", "XACKDEL x g IDS 1 2-0",
    "XDEL x 3-0", "XDELEX x IDS 1 4-0", "XTRIM x MAXLEN 5", "XGROUP DELCONSUMER x g c",
    "EXPIRE s21 0", "PEXPIRE s22 -1", "EXPIREAT s23 1", "PEXPIREAT s24 1", "HEXPIRE h 0 FIELDS 1 3",
    "HPEXPIRE h 0 FIELDS 1 4", "HEXPIREAT h 1 FIELDS 1 5", "HPEXPIREAT h 1 FIELDS 1 6",
    "GETEX s25 PXAT 1", "HGETEX h PXAT 1 FIELDS 1 8", "FUNCTION DELETE library", "FUNCTION FLUSH",
    "JSON.ARRPOP j", "JSON.ARRTRIM j $ 0 3000", "JSON.DEL j $[::2]", "JSON.CLEAR j",
    "JSON.FORGET j",
    "SCRIPT FLUSH", "XGROUP DESTROY x g", "FLUSHDB", "FLUSHALL"]
# The other commands that Redis accepts without free memory. They add or move data.
NO_DELETES = """persist hpersist move rename renamenx smove swapdb xreadgroup xclaim xautoclaim
    xnack xcfgset once json.toggle json.numincrby json.nummultby json.numpowby""".split()


def test_each_command_that_may_free_space_is_known():
    with Server() as server, server.client() as client:
        names = {row[0].decode() for row in client("COMMAND")
                 if b"write" in row[2] and b"denyoom" not in row[2]}
    same(names - {request.split()[0].lower() for request in DELETES} - set(NO_DELETES),
         {"migrate"})


def is_refused(client):
    reply = client("SET", "probe", "x")
    return isinstance(reply, Error) and reply.startswith(b"MISCONF ")


def resumes(client):
    wait_for(lambda: client("SET", "probe", "x") == b"OK", PATIENCE, "a write after the deletes")


@pytest.mark.first
@pytest.mark.parametrize("shards", [1, 4])
def test_each_way_to_delete_works_on_a_full_disk(shards):
    with SmallDisk() as disk, Server(directory=disk.root, shards=shards) as server, \
            server.client() as client:
        run(client, [request for n in range(1, 30) for request in (
            ("SET", f"s{n}", "v"), ("RPUSH", "l", n), ("HSET", "h", n, n), ("SADD", "s", n),
            ("ZADD", "z", n, n), ("XADD", "x", f"{n}-0", "f", "v"))])
        run(client, map(str.split, ["XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >",
                                    "DEBUG SET-ACTIVE-EXPIRE 0", "PEXPIRE s20 1",
                                    "HPEXPIRE h 1 FIELDS 1 20"]))
        library = "#!lua name=library\nredis.register_function('f', function() end)"
        ask(client, ("FUNCTION", "LOAD", library), b"library")
        ask(client, ("JSON.SET", "j", "$", str(list(range(5000)))), "OK")
        disk.take(leave=0)
        wait_for(lambda: is_refused(client), PATIENCE, "a refusal")
        ask(client, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")
        wait_for(lambda: server.info()["expired_keys"] == server.info()["expired_subkeys"] == "1",
                 PATIENCE, "the expiry")
        same(client.pipeline(["MULTI"], ["GET", "s9"], ["DEL", "s9"], ["DEL", "s10"], ["EXEC"])[-1],
             [b"v", 1, 1])
        same(client.pipeline(["MULTI"], ["SCRIPT", "FLUSH"], ["EXEC"])[-1], [b"OK"])
        unlock = "return redis.call('GET', KEYS[1]) and redis.call('DEL', unpack(KEYS))"
        move = "redis.call('DEL', KEYS[1]) return redis.pcall('SET', KEYS[2], 'w') and 1"
        asks(client, (("EVAL", unlock, 2, "s11", "s12"), 2),
             (("EVAL", move, 2, "s13", "s13"), E("MISCONF …")),
             (("EVAL", move, 2, "s13", "s14"), E("MISCONF …")), ("MGET s13 s14", [b"v", b"v"]),
             (("DEL", "s15", *range(5000)), 1), ("EXPIRE s16 100", E("MISCONF …")),
             ("HEXPIRE h 100 FIELDS 1 7", E("MISCONF …")),
             ("GETEX s16 EX 100", E("MISCONF …")), ("GETEX s16", b"v"),
             ("HGETEX h EX 100 FIELDS 1 7", E("MISCONF …")), ("TTL s16", -1))
        with Server() as other:
            asks(client, (("MIGRATE", "127.0.0.1", other.port, "s17", 0, 60000), "OK"),
                 ("EXISTS s17", 0))
        for request in DELETES:
            reply = client(*request.split())
            assert reply and not isinstance(reply, Error), (request, reply)


def fill_until_refused(client, size):
    """Returns the keys that exist."""
    keys = []
    while True:
        batch = range(len(keys), len(keys) + 100)
        reply = client("MSET", *(word for n in batch for word in (f"{{{batch[0]}}}{n}",
                                                                  os.urandom(size))))
        if isinstance(reply, Error):
            assert reply.startswith(b"MISCONF "), reply
            return keys
        keys += [f"{{{batch[0]}}}{n}" for n in batch]


def delete_most(client, keys):
    """Each delete must be accepted."""
    for requests in batches([("DEL", *batch) for batch in batches(keys[::4] + keys[1::4] +
                                                                  keys[2::4], 500)], 10):
        run(client, requests)


def disk_for_filling(stack):
    """The automatic reserve of the short form is 34 MB, and its ballast 13 MB."""
    disk = stack.enter_context(SmallDisk(300 * MIB if OPTIONS.soak else 160 * MIB))
    if not OPTIONS.soak:
        disk.take(leave=85 * MIB)
    return disk


@pytest.mark.parametrize("shards, size, restarts", [(1, VALUE, False), (4, VALUE, True),
                                                    (2, 2000, True)])
def test_writes_resume_after_deletes_on_a_disk_that_the_data_has_filled(shards, size, restarts):
    with contextlib.ExitStack() as stack:
        disk = disk_for_filling(stack)
        server = stack.enter_context(Server(directory=disk.root, shards=shards, appendfsync="no"))
        with server.client() as client:
            keys = fill_until_refused(client, size)
        wait_until_flushed(server)
        disk.take(leave=int(server.info()["disk_reserve"]) - MIB)
        if restarts:
            server.restart(hard=True)
        with server.client() as client:
            delete_most(client, keys)
            resumes(client)
            same(client("EXISTS", *keys[3::4]), len(keys[3::4]))


@contextlib.contextmanager
def server_with_small_reserve(**directives):
    """Its full disk can record about 3 MB of deletes."""
    with SmallDisk(128 * MIB) as disk, \
            Server(directory=disk.root, appendfsync="no", disk_reserve="8mb",
                   wal_segment_size=SEGMENT, **directives) as server:
        yield disk, server


def take_reserve(disk, server, client):
    flush(client)
    wait_until_flushed(server)
    leave = int(server.info()["disk_reserve"]) - MIB  # A compaction may still free some space.
    wait_for(lambda: disk.take(leave) or len(glob.glob(f"{server.data}/wal/*.spare")) <= 2,
             PATIENCE, "a log with few spare files")
    wait_for(lambda: disk.take(leave) or is_refused(client), PATIENCE, "a refusal")


def test_no_delete_needs_more_space_than_a_full_disk_has():
    with server_with_small_reserve() as (disk, server), server.client(timeout=120) as client:
        adding("SADD", "k", words=lambda n: [noise(n, 300) * 3], count=18000)(client)
        take_reserve(disk, server, client)
        ask(client, "CONFIG SET disk-reserve 1gb", "OK")  # No compaction ends this refusal.
        wait_for(lambda: is_refused(client), PATIENCE, "a refusal")
        ask(client, "SPOP k 9000", E("MISCONF The disk is too full to record…"))
        ask(client, ("SREM", "k", *(noise(n, 300) * 3 for n in range(9000))),
            E("MISCONF The disk is too full to record…"))
        same(len(client("SPOP", "k", 500)), 500)
        asks(client, ("DEL k", 1), ("CONFIG SET disk-reserve 8mb", "OK"))
        resumes(client)


@pytest.mark.parametrize("shards", [1, 4])
def test_a_request_that_is_larger_than_the_free_space_is_refused_and_others_continue(shards):
    part = noise(0, 100000)
    script = "for n = 1, 250 do redis.call('SET', KEYS[1] .. n, ARGV[1]) end"
    with server_with_small_reserve(shards=shards, flush_age_ms=100) as (disk, server), \
            server.client() as client:
        run(client, [("SET", "source", part * 150)])
        take_reserve(disk, server, client)
        other = os.path.join(disk.root, "other")
        os.truncate(other, os.path.getsize(other) - 13 * MIB)
        resumes(client)
        for requests in ([("SET", "k", part * 250)], [("RPUSH", "k", *[part] * 250)],
                         [("MSET", *(word for n in range(200) for word in (n, part)))],
                         [("COPY", "source", "k")], [("BITOP", "NOT", "k", "source")],
                         [("EVAL", script, 1, "{k}", part)],
                         [["MULTI"], *(("SET", n, part) for n in range(200)), ["EXEC"]]):
            reply = client.pipeline(*requests)[-1]
            assert isinstance(reply, Error) and b"MISCONF " in reply, (requests[0][0], reply)
            resumes(client)
            ask(client, "DBSIZE", 2)
        ask(client, ("SET", "k", part * 15), "OK")


def test_a_request_must_fit_on_the_disks_of_a_majority():
    value = noise(0, 100000) * 300
    with SmallDisk(48 * MIB) as disk, \
            Cluster(3, start=False, appendfsync="no", disk_reserve=0) as cluster:
        cluster.make(3, cluster.formed, directory=disk.root)
        cluster.start_all()
        cluster.transfer(1)
        cluster.stop(2)
        time.sleep(1)  # Node 3 reports its space four times per second.
        with cluster[1].client() as client:
            asks(client, ("SET k v", "OK"),
                 (("SET", "k", value), E("MISCONF The disk is too full to record…")),
                 ("GETDEL k", b"v"))
            replies = client.pipeline(*(("SET", n, value[:6 * MIB]) for n in range(10)))
            same({reply[:7] for reply in replies}, {b"OK", b"MISCONF"})
            wait_for(lambda: client("FLUSHALL") == b"OK", PATIENCE, "the deletes")
            cluster.start(2)
            cluster.wait_until_caught_up(2)
            wait_for(lambda: client("SET", "k", value) == b"OK", PATIENCE, "the large write")


def fill_long_stream(client):
    script = "for n = ARGV[1] + 1, ARGV[1] + 1000 do redis.call('XADD', KEYS[1], n, 'f', " \
             "redis.sha1hex(n)) end"
    run(client, [("EVAL", script, 1, "k", n) for n in range(0, 200000, 1000)])
    run(client, ["XGROUP CREATE k g 199950".split(), "XREADGROUP GROUP g c STREAMS k >".split()])


TRIMS = {  # name: (fill, trim, count, its result)
    "zset": (adding("ZADD", "k", words=lambda n: (n, noise(n)), count=20000),
             "ZREMRANGEBYRANK k 50 -51", "ZCARD", 100),
    "set": (adding("SADD", "k", words=lambda n: [noise(n)], count=14000),
            "SPOP k 13900", "SCARD", 100),
    "list": (adding("RPUSH", "k", words=lambda n: [os.urandom(20)], count=200000),
             "LTRIM k 1000 1099", "LLEN", 100),
    "stream": (fill_long_stream, "XTRIM k MAXLEN 100", "XLEN", 100),
}


@pytest.mark.parametrize("name, is_paged", [
    (name, is_paged) for name in TRIMS for is_paged in (False, True)
    if OPTIONS.soak or is_paged == (name in ("zset", "stream"))])
def test_a_huge_trim_works_on_a_full_disk(name, is_paged):
    fill, trim, count, left = TRIMS[name]
    directives = dict(paged_value_min="64kb", shards=2) if is_paged else {}
    with server_with_small_reserve(**directives) as (disk, server):
        with server.client(timeout=120) as client:
            fill(client)
            asks(client, ("PEXPIREAT k 9000000000000", 1), ("MSET a 1 b 2", "OK"))
            wait_for(lambda: int(server.info()["paged_values"]) == is_paged, PATIENCE, "the pages")
            take_reserve(disk, server, client)
            run(client, [["MULTI"], trim.split(), ["DEL", "a", "b"], ["EXEC"]])
            ask(client, "EXISTS a b", 0)
            digest = client("DEBUG", "DIGEST-VALUE", "k")
            resumes(client)
        server.restart(hard=True)
        with server.client() as client:
            asks(client, (f"{count} k", left), ("PEXPIRETIME k", 9000000000000),
                 ("DEBUG DIGEST-VALUE k", digest))
            if name == "stream":
                same(client("XPENDING", "k", "g")[0], 50)


def test_a_trim_that_logs_the_remaining_elements_is_undone_and_replicated_like_any_other():
    names = [noise(n) for n in range(8000)]
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(SmallDisk(64 * MIB)) for _ in range(3)]
        cluster = stack.enter_context(Cluster(3, start=False, appendfsync="no", disk_reserve=0,
                                              entry_max="16mb"))
        for number, disk in enumerate(disks, 1):
            cluster.make(number, cluster.formed, directory=disk.root)
        cluster.start_all()
        client = stack.enter_context(cluster[1].client())
        adding("HSET", "h", words=lambda n: (names[n], n), count=len(names))(client)
        adding("ZADD", "z", words=lambda n: (n, names[n]), count=len(names))(client)
        adding("SADD", "s", words=lambda n: [names[n]], count=len(names))(client)
        asks(client, ("MULTI", "OK"), ("ZREMRANGEBYRANK z 2 -1", "QUEUED"),
             (("SET", "k", bytes(16 * MIB)), "QUEUED"), ("EXEC", E("EXECABORT …")),
             ("ZCARD z", len(names)))
        cluster.wait_until_equal()
        written = int(cluster[1].info()["wal_bytes_written"])
        asks(client, (("HDEL", "h", *names[2:]), len(names) - 2),
             (("SREM", "s", *names), len(names)))
        cluster.wait_until_equal()
        assert int(cluster[1].info()["wal_bytes_written"]) - written < MIB

        def check(reader):
            asks(reader, ("ZRANGE z 0 -1", names[:2]), ("HLEN h", 2), ("EXISTS s", 0),
                 (("HMGET", "h", *names[:3]), [b"0", b"1", None]))
        with debian_redis().server() as redis, redis.client() as reader:
            follow(redis, cluster.port(1))
            catch_up(client, reader)
            ask(client, "ZREMRANGEBYRANK z 2 -1", len(names) - 2)
            catch_up(client, reader)
            check(reader)
        for number in cluster.running():
            cluster.transfer(number)
            check(client)


LONG_NAMES = {  # name: (fill, delete); the deletes in LevelDB are as large as the data
    "keys": (adding("MSET", words=lambda n: (noise(n, 20000), 1), count=4000), "FLUSHALL"),
    "set": (adding("SADD", "k", words=lambda n: [noise(n, 1000)], count=70000), "DEL k"),
    "zset": (adding("ZADD", "k", words=lambda n: (n, noise(n)), count=100000), "DEL k"),
}


@pytest.mark.parametrize("name", LONG_NAMES if OPTIONS.soak else ["set"])
def test_deletes_get_the_space_of_a_compaction_after_another_program_has_filled_the_disk(name):
    fill, delete = LONG_NAMES[name]
    with SmallDisk(600 * MIB) as disk, \
            Server(directory=disk.root, appendfsync="no", wal_segment_size=SEGMENT, log_tail=0,
                   flush_age_ms=500, disk_reserve="16mb") as server, \
            server.client(timeout=120) as client:
        ballast_size = size_of(server, "ballast")
        fill(client)
        take_reserve(disk, server, client)
        disk.take(leave=0)
        run(client, [delete.split()])
        resumes(client)
        wait_for(lambda: rows_size(server) < 20 * MIB, PATIENCE, "the space")
        wait_for(lambda: abs(size_of(server, "ballast") - ballast_size) < MIB, PATIENCE,
                 "the ballast of an empty node")


@pytest.mark.parametrize("is_expiry", [False, True], ids=["earlier deletes", "expiry"])
def test_a_full_disk_gets_space_without_a_further_request(is_expiry):
    with server_with_small_reserve() as (disk, server), server.client() as client:
        ask(client, "DEBUG SET-ACTIVE-EXPIRE 0", "OK")
        load(client, [("SET", noise(n, 300), noise(n, 1000), "PX", 1000) for n in range(25000)])
        take_reserve(disk, server, client)
        if not is_expiry:
            disk.give_back()
            resumes(client)
            ask(client, "FLUSHALL", "OK")
        wait_for_refusal(server, lambda: disk.take(leave=0))
        ask(client, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")
        wait_for(lambda: rows_size(server) < 12 * MIB, PATIENCE, "the space")
        resumes(client)


def test_the_ballast_is_back_before_writes_are_accepted_again():
    """The disk may be filled again before a slow flush ends. No reserve means no ballast."""
    with SmallDisk(128 * MIB) as disk, Server(directory=disk.root, start=False, disk_reserve=0,
                                              wal_segment_size=SEGMENT, flush_age_ms=1) as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        with server.client() as client:
            rule(path, "sync /gen- 0")
            asks(client, ("SET k v", "OK"), ("CONFIG SET disk-reserve 1gb", "OK"))
            wait_for(lambda: is_refused(client), PATIENCE, "a refusal")
            assert size_of(server, "ballast") < 4 * MIB
            ask(client, "CONFIG SET disk-reserve 8mb", "OK")
            resumes(client)
            size = size_of(server, "ballast")
            rule(path, "")
            assert size > 8 * MIB


def test_the_ballast_grows_with_the_rows_that_wait_for_a_slow_flush():
    """If another program fills the disk now, no delete can free space before they are merged."""
    with SmallDisk(128 * MIB) as disk, Server(directory=disk.root, start=False, disk_reserve="8mb",
                                              wal_segment_size=SEGMENT) as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        with server.client() as client:
            size = size_of(server, "ballast")
            rule(path, "sync /gen- 0")
            ask(client, ("SET", "k", noise(0, 3 * MIB)), "OK")
            wait_for(lambda: size_of(server, "ballast") > size + 3 * MIB, what="a larger ballast")
            rule(path, "")


def test_a_running_compaction_does_not_get_the_ballast_while_nobody_deletes():
    """New writes or another program would take the space that later deletes need."""
    with SmallDisk(128 * MIB) as disk, Server(directory=disk.root, start=False, disk_reserve="8mb",
                                              wal_segment_size=SEGMENT) as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        with server.client() as client:
            for part in range(4):
                adding("MSET", words=lambda n: (f"{part}:{n}", noise(n)), count=7000)(client)
                flush(client)
            ask(client, "SET k v", "OK")
            flush(client)  # It waits until the tables of the large ones are written.
        [generation] = glob.glob(os.path.join(server.data, "shard-*/gen-*"))
        os.mknod(os.path.join(generation, "999999.ldb"))
        rule(path, "sync /gen- 0")
        wait_for_refusal(server, lambda: disk.take(leave=5 * MIB))
        time.sleep(1.5)  # A vacuum follows the refusal, and finds the table.
        log = server.log()
        rule(path, "")
        assert "ballast" not in log


def test_a_program_that_fills_the_disk_has_time_to_fail_before_the_ballast_is_released():
    with server_with_small_reserve() as (disk, server), server.client() as client:
        ask(client, "SET k v", "OK")
        begin = time.monotonic()
        wait_for_refusal(server, lambda: disk.take(leave=0))
        client.send("DEL", "k")
        wait_for(lambda: size_of(server, "ballast") < 8 * MIB, PATIENCE, "the release")
        assert time.monotonic() - begin > 0.9
        same(client.read(), 1)


def test_a_cluster_whose_disks_are_full_to_the_last_byte_frees_space_on_each_node():
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(SmallDisk(96 * MIB)) for _ in range(3)]
        cluster = stack.enter_context(Cluster(3, start=False, shards=2, appendfsync="no",
                                              disk_reserve="8mb", wal_segment_size=SEGMENT,
                                              flush_age_ms=1000))
        for number, disk in enumerate(disks, 1):
            cluster.make(number, cluster.formed, directory=disk.root)
        cluster.start_all()
        with cluster[1].client() as client:
            adding("MSET", words=lambda n: (f"{{{n // 100}}}{n}", noise(n)), count=40000)(client)
        for number, disk in enumerate(disks, 1):
            wait_until_flushed(cluster[number])
            wait_for_refusal(cluster[number], lambda: disk.take(leave=0))
        follower = cluster.followers(cluster.leader())[0]
        cluster.kill(follower)
        cluster.start(follower)
        with cluster[follower].client() as client:
            # After a failed compaction, the released ballast may have ended the refusal.
            wait_for(lambda: client("SET", "probe", "x").startswith((b"MISCONF ", b"OK")), PATIENCE,
                     "the reply of a leader")
            run(client, [("DEL", *(f"{{{n // 100}}}{n}" for n in batch if n % 10))
                         for batch in batches(range(40000))])
            resumes(client)
        for node in cluster.servers.values():
            wait_for(lambda: node.info()["writes_refused"] == "0", PATIENCE, "space on each node")


def make_replaced_table(server, client):
    """Returns the number of a table that a compaction has replaced and deleted."""
    seen = set()

    def find():
        adding("MSET", words=lambda n: (n, noise(n)), count=3000)(client)
        flush(client)
        tables = set(glob.glob(os.path.join(server.data, "shard-*/gen-*/*.ldb")))
        seen.update(tables)
        return seen - tables
    return int(os.path.basename(min(wait_for(find, PATIENCE, "a compaction"))).split(".")[0])


def turn_filler_into_orphan(server, disk, number=999999):
    """Returns its path. It looks like a table of a compaction that has filled the disk."""
    [generation] = glob.glob(os.path.join(server.data, "shard-*/gen-*"))
    orphan = os.path.join(generation, f"{number:06}.ldb")
    os.rename(os.path.join(disk.root, "other"), orphan)
    return orphan


def wait_for_refusal(server, fill):
    """A compaction that was running may still free space, so fill() is repeated."""
    def refuses():
        fill()
        return server.info()["writes_refused"] == "1"
    wait_for(refuses, PATIENCE, "a refusal")


@pytest.mark.parametrize("kind, is_stopped", [("output", False), ("output", True), ("input", False),
                                              ("input", True), ("varying output", False)])
def test_the_tables_of_a_compaction_that_has_filled_the_disk_are_deleted(kind, is_stopped):
    """Without a reserve there is no ballast, as after several such compactions."""
    with SmallDisk() as disk, \
            Server(directory=disk.root, disk_reserve=0, flush_age_ms=100) as server:
        with server.client() as client:
            number = make_replaced_table(server, client) if kind == "input" else 999999
            STRINGS(client)
        wait_until_flushed(server)
        # Without a ballast, deletes are refused while a larger memtable waits for its table.
        wait_for(lambda: size_of(server, "shard-*/gen-*/*.log") < MIB, PATIENCE, "the table")
        if is_stopped:
            server.kill()
        disk.take(leave=0)
        orphan = turn_filler_into_orphan(server, disk, number)

        def fill_again():
            disk.take(leave=0)
            if not os.path.exists(orphan):  # The end of any compaction deletes it.
                turn_filler_into_orphan(server, disk, number)

        def is_deleted():
            if kind == "varying output":
                with contextlib.suppress(FileNotFoundError):
                    os.truncate(orphan, os.path.getsize(orphan) - 1)
            return not os.path.exists(orphan)
        if is_stopped:
            server.start()
        else:
            wait_for_refusal(server, fill_again)
        with server.client() as client:
            ask(client, "DEL 0", 1)
            wait_for(is_deleted, PATIENCE, "the deletion")
            resumes(client)
        server.restart(hard=True)
        with server.client() as client:
            same(client("MGET", *range(1, COUNT)), [noise(number) for number in range(1, COUNT)])


@pytest.mark.parametrize("is_stopped", [False, True], ids=["running", "stopped"])
def test_the_lists_of_hot_keys_give_their_space_to_a_full_disk(is_stopped):
    with server_with_small_reserve() as (disk, server):
        if is_stopped:
            server.kill()
        for name in ("hot-keys", "hot-keys.tmp"):
            with open(os.path.join(server.data, name), "wb") as file:
                file.write(noise(0, 8 * MIB))
        if is_stopped:
            os.remove(os.path.join(server.data, "ballast"))
        disk.take(leave=0)
        if is_stopped:
            server.start()
        wait_for(lambda: size_of(server, "hot-keys*") < MIB, PATIENCE, "the space")


def test_without_a_reserve_deletes_wait_for_the_space_that_another_program_has_taken():
    """A delete needs room in LevelDB before it can return any. Long names use up this room."""
    keys = [noise(number, 1000) for number in range(8000)]
    with SmallDisk() as disk, \
            Server(directory=disk.root, disk_reserve=0, flush_age_ms=100) as server, \
            server.client() as client:
        run(client, [("SET", key, "v") for key in keys])
        wait_until_flushed(server)
        wait_for_refusal(server, lambda: disk.take(leave=0))
        while keys and (reply := client("DEL", keys[-1])) == 1:
            keys.pop()
            disk.take(leave=0)
        is_error(reply, "MISCONF …")
        same((client("DBSIZE"), client("GET", keys[-1])), (len(keys), b"v"))
        disk.give_back()
        wait_for(lambda: client("SET", "k", "v") == b"OK", PATIENCE, "a write")
        same((client("DEL", *keys), client("DBSIZE")), (len(keys), 1))


def test_leveldb_stays_open_on_a_full_disk_while_nobody_deletes():
    """Another program could take the space that LevelDB needs to open again."""
    with SmallDisk() as disk, Server(directory=disk.root, flush_age_ms=100) as server:
        with server.client() as client:
            ask(client, "SET k v", "OK")
        wait_until_flushed(server)
        wait_for_refusal(server, lambda: disk.take(leave=0))
        time.sleep(2)  # A vacuum follows the refusal, and would delete the table.
        turn_filler_into_orphan(server, disk)
        time.sleep(4)  # The store looks for such tables each second, and must find them twice.
        same(server.info()["store_reopens"], "0")


def test_the_ballast_is_not_reserved_again_while_a_quota_is_exhausted():
    """The file system then reports free space."""
    with Server(start=False, flush_age_ms=1) as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        ballast = os.path.join(server.data, "ballast")
        with server.client() as client:
            wait_until_flushed(server)
            rule(path, f"sync /gen- {errno.EDQUOT}")
            client("SET", "k", "v")  # It causes a flush, unless one has failed already.
            wait_for(lambda: "of the ballast" in server.log(), what="the release")
            for _ in range(1000):
                ask(client, "PING", "PONG")
            same(server.log().count("of the ballast"), 1)
            rule(path, "")
            resumes(client)
            wait_for(lambda: os.path.exists(ballast), what="the ballast")


def test_an_error_from_the_time_of_a_full_disk_refuses_no_writes_when_there_is_space_again():
    """LevelDB keeps the error of a compaction, and reports it only at the next write."""
    with Server(start=False, flush_age_ms=1, flush_bytes="1mb") as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        with server.client() as client:
            def has_written_until(field, count):
                STRINGS(client)
                return int(server.info()[field]) >= count
            for count in (1, 2):
                rule(path, f"sync .ldb {-errno.ENOSPC}")
                wait_for(lambda: has_written_until("store_reopens", count), PATIENCE, "the error")
                wait_until_flushed(server)
        assert "No space left" in server.log() and "writes are refused" not in server.log()


@pytest.mark.soak
def test_a_compaction_that_cannot_succeed_is_repeated_ever_more_rarely():
    """Cold reads begin a compaction of 25 MB, and there is only half of this space."""
    numbers = random.sample(range(60000), 60000)
    with SmallDisk() as disk, \
            Server(directory=disk.root, appendfsync="no", maxmemory="4mb", flush_age_ms=100,
                   wal_segment_size=SEGMENT, log_tail=0, disk_reserve="16mb") as server, \
            server.client() as client:
        run(client, [("MSET", *(word for n in batch for word in (n, noise(n))))
                     for batch in batches(numbers)])
        wait_until_flushed(server)
        wait_for_refusal(server, lambda: disk.take(leave=3 * MIB))
        while size_of(server, "ballast") > 10 * MIB:  # The other program takes the merge part.
            disk.take(leave=3 * MIB)
            ask(client, ("DEL", numbers.pop()), 1)
        wait_for_refusal(server, lambda: disk.take(leave=3 * MIB))
        ask(client, ("DEL", numbers.pop()), 1)
        for batch in batches(numbers[:20000]):
            same(client("MGET", *batch), list(map(noise, batch)))
        time.sleep(10)
        before = int(server.info()["store_reopens"])
        time.sleep(20)
        print(before, "reopenings in the first ten seconds")
        assert before > 0, "no compaction has failed"
        assert int(server.info()["store_reopens"]) - before <= 5


def test_a_follower_with_a_full_disk_returns_when_the_others_have_deleted_the_data():
    with SmallDisk(64 * MIB) as disk, \
            Cluster(3, start=False, appendfsync="no", flush_age_ms=100, log_tail=0) as cluster:
        cluster.make(3, cluster.formed, directory=disk.root)
        cluster.start_all()
        disk.take(leave=24 * MIB)
        with cluster[1].client() as client:
            adding("MSET", words=lambda n: (n, noise(n, 4000)), count=10000)(client)
            ask(client, "FLUSHALL", "OK")
        cluster.wait_until_caught_up(3)
        wait_for(lambda: cluster[3].info()["writes_refused"] == "0", PATIENCE, "space")


def test_without_a_reserve_writes_are_refused_instead_of_waiting():
    with SmallDisk() as disk, Server(directory=disk.root, shards=4, disk_reserve=0) as server, \
            server.client() as client:
        disk.take(leave=14 * MIB)
        keys = fill_until_refused(client, VALUE)
        ask(client, ("DEL", keys[0]), 1)
        ask(client, "FLUSHALL", "OK")
        resumes(client)


def test_a_stalled_backup_does_not_keep_the_disk_full():
    with SmallDisk(64 * MIB) as disk, Server(directory=disk.root, appendfsync="no") as server, \
            server.client() as client, server.client() as backup:
        fill_until_refused(client, 2000)
        wait_until_flushed(server)
        disk.take(leave=int(server.info()["disk_reserve"]) - 8 * MIB)
        run(backup, [("BACKUP", "BEGIN"), ("BACKUP", "BASE")])
        ask(client, "FLUSHALL", "OK")
        resumes(client)
        assert b"the copy has stalled" in backup("BACKUP", "READ")
