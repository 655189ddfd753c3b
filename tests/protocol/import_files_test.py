"""A server without data of its own imports the RDB file or the AOF of Redis."""

import contextlib
import os
import pathlib
import random
import shutil
import signal
import struct
import subprocess

import pytest

import rdb
from all_types import FAR_MS, LIBRARY, Writes, fill, same_data
from cluster import Cluster
from options import OPTIONS
from quoin import Server, StartFailed, ask, asks, builds_cluster, free_port, same, wait_for
from references import debian_redis, newest, references
from resp import Error


def new_server(files, **directives):
    """Not started yet. files: {name: bytes}."""
    builds_cluster()  # The test prepares the directories itself, so it cannot have companions.
    server = Server(start=False, **directives)
    put_files(server, files)
    return server


def put_files(server, files):
    for name, content in files.items():
        path = pathlib.Path(server.data, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def files_of(server, pattern="dump.rdb"):
    return {str(path.relative_to(server.data)): path.read_bytes()
            for path in pathlib.Path(server.data).glob(pattern)}


@contextlib.contextmanager
def importing(files, **directives):
    with new_server(files, **directives) as server, server.start().client() as client:
        yield server, client


def saved(redis):
    with redis.client() as client:
        ask(client, "SAVE", "OK")
    return files_of(redis)


def expect_refusal(server, text):
    try:
        server.start()
    except StartFailed as failure:
        assert failure.code == 1 and text in failure.output, failure.output
        assert not {"wal", "shard-0000", "BUILDING"} & set(os.listdir(server.data))
    else:
        raise AssertionError(f"the server has started, instead of saying: {text}")


def rdb_file(*items, version=9, checksum=False):
    data = b"REDIS%04d" % version + b"".join(items) + b"\xff"
    return data + (struct.pack("<Q", rdb.crc64(data) if checksum else 0) if version >= 5 else b"")


def key(name, value=rdb.string("v"), kind=0):
    return bytes([kind]) + rdb.string(name) + value


def library(code):
    return b"\xf5" + rdb.string(code)


def send_all(client, requests):
    errors = [reply for reply in client.pipeline(*requests) if isinstance(reply, Error)]
    assert not errors, errors[:3]


@pytest.mark.full
def test_the_files_of_all_real_servers_are_imported_and_stay_unchanged():
    for number, reference in enumerate(references()):
        directives = {"rdbcompression": "no" if number == 1 else "yes",
                      "maxmemory_policy": ("allkeys-lfu", "allkeys-lru")[number % 2]}
        with reference.server(**directives) as redis, redis.client() as theirs:
            fill(theirs, has_functions=reference.has_functions)
            theirs.pipeline(*Writes(number).some(600))
            files = saved(redis)
            with importing(files, shards=1 + number % 2 * 3) as (server, ours):
                if reference.has_functions:
                    assert same_data(ours, theirs) > 50
                    ask(ours, "FCALL filled_f 0", 1)
                else:  # Such a server cannot reply everything that is compared.
                    with new_server(files, target=debian_redis().program) as newer:
                        assert same_data(ours, newer.start().client()) > 50
                assert "Import: loaded" in server.log(), reference
                same(files_of(server), files)


def test_imported_data_can_be_changed_and_survives_a_restart():
    with debian_redis().server() as redis, redis.client() as theirs:
        fill(theirs)
        with importing(saved(redis), shards=2) as (server, ours):
            same(ours("DBSIZE"), theirs("DBSIZE"))
            for client in (ours, theirs):
                pivot = theirs("LINDEX", "list3000", 9)
                send_all(client, [("LINSERT", "list3000", "BEFORE", pivot, 1),
                                  ("SADD", "new", *range(1000)), ("DEL", "hash3000"),
                                  ("DEL", "chunks"), ("APPEND", "sparse", "z"),
                                  ("XADD", "stream", "999-1", "a", 1),
                                  ("PERSIST", "ttl"), ("SELECT", 11), ("FLUSHDB",), ("SELECT", 0)])
            with server.restart(hard=True).client() as again:
                same_data(again, theirs)
                same(again("DBSIZE"), theirs("DBSIZE"))


@pytest.mark.full
def test_large_values_are_joined_from_their_pieces():
    names = [f"{number}:{'x' * (number % 90)}" for number in range(12000)]
    pairs = [word for number, name in enumerate(names) for word in (number, name)]
    for reference in {newest("redis"), newest("valkey")} - {None}:
        with reference.server() as redis, redis.client() as theirs:
            send_all(theirs, [("RPUSH", "list", *names), ("SADD", "set", *names),
                              ("ZADD", "zset", *pairs), ("HSET", "hash", *pairs),
                              ("SET", "text", " ".join(names)), ("PEXPIREAT", "list", FAR_MS),
                              *[("XADD", "s", f"{n + 1}-1", "f", names[n]) for n in range(7000)],
                              ("XGROUP", "CREATE", "s", "g", 0),
                              "XREADGROUP GROUP g c COUNT 300 STREAMS s >".split()])
            if reference.has_field_expiry:
                send_all(theirs, [("HPEXPIREAT", "hash", FAR_MS + 5, "FIELDS", 2, 7, 9000),
                                  ("HSET", "small", "a", 1, "b", 2),
                                  ("HPEXPIREAT", "small", FAR_MS, "FIELDS", 1, "b")])
            with importing(saved(redis)) as (_, ours):
                same_data(ours, theirs)
                if reference.has_field_expiry:
                    ask(ours, "HPEXPIRETIME hash FIELDS 3 7 8 9000", [FAR_MS + 5, -1, FAR_MS + 5])
                    ask(ours, "HPEXPIRETIME small FIELDS 2 a b", [-1, FAR_MS])


@pytest.mark.full
def test_what_newer_servers_add_is_imported_or_named():
    if newest().version < (8, 8):
        pytest.skip("needs Redis 8.8, which deps/install takes from conda-forge")
    with newest().server() as redis, redis.client() as theirs:
        send_all(theirs, [("XADD", "s", "5-1", "f", "v"), ("XCFGSET", "s", "IDMP-DURATION", 9000),
                          ("XGROUP", "CREATE", "s", "g", 0),
                          ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"),
                          ("XNACK", "s", "g", "FAIL", "IDS", 1, "5-1")])
        ids = [theirs("XADD", "s", "IDMP", producer, name, "*", "f", 1)
               for producer, name in ("pa", "qa", "pb")]
        send_all(theirs, [("ARMSET", "array", 0, "short", 5, "x" * 50, 300, 17, 1 << 40, 1.5),
                          ("ARINSERT", "ring", "p", "q"),
                          ("VADD", "vectors", "VALUES", 2, 1, 2, "e")])
        files = saved(redis)
        with new_server(files) as server:
            expect_refusal(server, "import-skip-unsupported")
        with importing(files, import_skip_unsupported="yes") as (server, ours):
            for text in ('"array" in database 0: it has the type array', "3 items were skipped",
                         '"vectors" in database 0: it has the module type vectorset'):
                assert text in server.log(), server.log()
            theirs("DEL", "array", "ring", "vectors")
            same_data(ours, theirs)
            same([ours("XADD", "s", "IDMP", producer, name, "*", "f", 1)
                  for producer, name in ("pa", "qa", "pb")], ids)
            ask(ours, ("RESTORE", "copy", 0, theirs("DUMP", "s")), "OK")
            ask(ours, "XADD copy IDMP q a * f 1", ids[1])


@pytest.mark.full
def test_the_formats_of_old_versions_are_imported():
    """Redis 2.8 and 3.0 write version 6, 3.2 version 7, 4.0 version 8 and 5.0 version 9."""
    packed = rdb.string
    items = [b"\xfe\x00", key("int", rdb.integer(-300)), key("lzf", rdb.lzf("a" * 5000)),
             b"\xfd" + struct.pack("<I", 2000000000) + key("seconds"),
             key("list", rdb.plain("a", "b"), 1), key("set", rdb.plain("a"), 2),
             key("zset", rdb.plain_pairs([("a", 1.5), ("b", float("inf"))], rdb.old_score), 3),
             key("hash", rdb.plain_pairs([("f", "v")]), 4),
             key("zipmap", packed(rdb.zipmap([("f", "v")], unused=2)), 9),
             key("ziplist", packed(rdb.ziplist("a", 5, 70000)), 10),
             key("intset", packed(rdb.intset(2, -1, 9)), 11),
             key("zipzset", packed(rdb.ziplist("a", 1, "b", "2.5")), 12),
             key("ziphash", packed(rdb.ziplist("f", 1)), 13), b"\xfe\x0b", key("other")]
    added = {7: [b"\xfa" + packed("redis-ver") + packed("3.2.0"), b"\xfb\x01\x00",
                 key("quicklist", b"\x02" + packed(rdb.ziplist("a")) + packed(rdb.ziplist(2)), 14)],
             8: [key("doubles", b"\x01" + packed("a") + struct.pack("<d", 0.1), 5)],
             9: [b"\xf8\x05" + key("idle"), b"\xf9\x05" + key("used")]}
    for version in (3, 6, 7, 8, 9):
        items += added.get(version, [])
        files = {"dump.rdb": rdb_file(*items, version=version, checksum=True)}
        with importing(files) as (_, ours), \
                importing(files, target=debian_redis().program) as (_, theirs):
            assert same_data(ours, theirs) >= 13


def test_expired_keys_are_left_out():
    field = struct.pack("<Q", 5) + b"\x02\x01" + rdb.string("f") + b"\x01v\x00\x01g\x01w"
    content = rdb_file(b"\xfc" + struct.pack("<Q", 5) + key("gone"), key("hash", field, 24),
                       key("only", field[:8] + b"\x01\x01\x01f\x01v", 24), version=12)
    with importing({"dump.rdb": content}) as (server, client):
        assert "1 keys had expired" in server.log()
        info = server.info("persistence")
        same((info["rdb_last_load_keys_loaded"], info["rdb_last_load_keys_expired"]), ("2", "1"))
        wait_for(lambda: client("DBSIZE") == 1, what="the expiry of the only field of a hash")
        ask(client, "HGETALL hash", [b"g", b"w"])


def test_what_cannot_be_imported_stops_the_start_unless_it_may_be_skipped():
    cases = [(b"\xfe\x10" + key("k") + b"\xfe\x00", 'the key "k" in database 16'),
             (b"\xfe\x04" + key("k") + b"\xfe\x00", 'the key "k" in database 4: the directive'),
             (library("#!lua name=bad\nerror('no')"), 'the function library "bad"'),
             (library("#!js name=x\n"), "the function library")]
    for item, text in cases:
        with new_server({"dump.rdb": rdb_file(item, key("kept"), version=10)}, databases=4) \
                as server:
            expect_refusal(server, text)
            server.directives["import-skip-unsupported"] = "yes"
            ask(server.start().client(), "KEYS *", [b"kept"])
            assert f"skipped {text}" in server.log()


def test_a_damaged_file_stops_the_start_and_leaves_nothing():
    good = rdb_file(key("a"), key("b", rdb.plain("x", "y"), 2), checksum=True)
    members = [f"member {number}" for number in range(9000)]
    cases = [(good[:-9], "truncated"), (b"", "truncated"), (b"hello, world", "not an RDB file"),
             (good.replace(b"x", b"z"), "the checksum is wrong"),
             (good.replace(b"x", b"y"), 'the key "b" in database 0'),
             *((rdb_file(key("c", rdb.string(rdb.listpack("x", 1, "y", 2, "x", 3)), kind)),
                'the key "c" in database 0') for kind in (16, 17)),
             (rdb_file(key("a"), key("a")), 'the same key twice: "a"'),
             (rdb_file(key("s", rdb.plain(*members, members[0]), 2)), "the same element twice")]
    with new_server({}) as server:
        for content, text in cases:
            put_files(server, {"dump.rdb": content})
            expect_refusal(server, text)
        put_files(server, {"dump.rdb": good})
        ask(server.start().client(), "DBSIZE", 2)


def test_an_import_that_is_killed_or_stopped_begins_again():
    def stop_at_once():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        os.kill(os.getpid(), signal.SIGTERM)

    def is_killed_during_import():
        """The import fails by itself after half a second, and then deletes its files."""
        server.start(wait=False)
        wait_for(lambda: "Import: this node has no data yet" in server.log())
        server.kill()
        return "BUILDING" in os.listdir(server.data)

    endless = library("#!lua name=slow\nwhile true do end")
    with new_server({"dump.rdb": rdb_file(key("first"), endless, version=10)}) as server:
        wait_for(is_killed_during_import, 30, "a kill during the import")
        put_files(server, {"dump.rdb": rdb_file(key("second"))})
        stopped = subprocess.run(server.command(free_port()), preexec_fn=stop_at_once, text=True,
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
        assert "an import or restore was interrupted" in stopped.stdout, stopped.stdout
        assert stopped.returncode == 1 and "the server was stopped" in stopped.stdout
        ask(server.start().client(), "KEYS *", [b"second"])


def test_a_server_with_data_does_not_import():
    files = {"dump.rdb": rdb_file(key("k"), library(LIBRARY.format("f", 1)), version=10)}
    with importing(files) as (server, client):
        ask(client, "FLUSHALL", "OK")
        ask(server.restart().client(), "DBSIZE", 0)
        assert "is not loaded, because this node has been started before" in server.log()
    with importing(files, memory_only="yes") as (server, client):
        ask(client, "DBSIZE", 0)
        assert "With memory-only yes they are not loaded" in server.log()


def test_appendonly_chooses_between_the_files():
    with debian_redis().server(appendonly="yes", appenddirname="a", appendfilename="b c") as redis:
        with redis.client() as client:
            client.pipeline(("SET", "from", "aof"), ("BGREWRITEAOF",))
        wait_for(lambda: "rewrite finished successfully" in redis.log())
        files = {**files_of(redis, "a/*"), "x.rdb": rdb_file(key("from", rdb.string("rdb")))}
    names = {"appenddirname": "a", "appendfilename": "b c", "dbfilename": "x.rdb"}
    for directives, origin in (({}, b"aof"), ({"appendonly": "no"}, b"rdb")):
        with importing(files, **names, **directives) as (server, client):
            ask(client, "GET from", origin)
            assert "which is not loaded because of appendonly" in server.log()
    with importing({"appendonly.aof": rdb_file(key("k"))}, appendonly="no") as (_, client):
        ask(client, "GET k", b"v")


def test_an_empty_name_is_no_file():
    with importing({"dump.rdb": rdb_file(key("k"))}, appendfilename="") as (_, client):
        ask(client, "GET k", b"v")
    with importing({"appendonly.aof": rdb_file(key("k"))}, dbfilename="") as (_, client):
        ask(client, "GET k", b"v")


def test_a_broken_manifest_stops_the_start():
    base = b"file base seq 1 type b\n"
    cases = [(base + b"file ../x seq 1 type i\n", "line 2 does not name a file"),
             (base + base, "line 2 does not name a file"), (b"", "line 1 does not name a file"),
             (base + b"file lost seq 1 type i\n", "appendonlydir/lost: No such file")]
    with new_server({"appendonlydir/base": rdb_file(key("k"))}) as server:
        for manifest, text in cases:
            put_files(server, {"appendonlydir/appendonly.aof.manifest": manifest})
            expect_refusal(server, text)


@pytest.mark.full
def test_memory_does_not_depend_on_the_size_of_the_file():
    noise = random.Random(1).randbytes(1000)
    peaks = []
    for count in (10000, 40000):
        element = rdb.string(noise)
        content = rdb_file(key("list", rdb.size(count) + element * count, 1),
                           key("text", rdb.string(noise * count)),
                           *(key(number, element) for number in range(count)))
        with importing({"dump.rdb": content}, maxmemory="32mb") as (server, client):
            peaks.append(server.rss_bytes("VmHWM"))
            asks(client, ("DBSIZE", count + 2), ("LLEN list", count), ("GET 77", noise),
                 ("STRLEN text", 1000 * count))
    assert peaks[1] - peaks[0] < 25 << 20 or OPTIONS.is_sanitized, peaks


@pytest.mark.full
def test_the_founder_imports_and_a_member_that_rejoins_does_not():
    files = {"dump.rdb": rdb_file(*(key(number) for number in range(100)))}
    with Cluster(3, start=False, shards=2) as nodes:
        put_files(nodes[1], files)
        put_files(nodes[2], {"dump.rdb": rdb_file(key("foreign"))})
        nodes.start(1, 2, 3)
        assert "only if this node founds a new cluster" in nodes[2].log()
        # Only the founder knows the members of all shards from the beginning.
        wait_for(lambda: [one["role"] for one in nodes.members(1).values()] == [b"voter"] * 3, 30)
        nodes.wait_until_stored()
        nodes[1].kill()
        wait_for(lambda: nodes[2].client(timeout=60)("DBSIZE") == 100, 60, "new leaders")
        ask(nodes[2].client(timeout=60), "DEL 7", 1)
        shutil.rmtree(nodes[1].data)
        put_files(nodes[1], files)
        nodes.start(1)
        wait_for(lambda: nodes[1].client()("DBSIZE") == 99, 30)
        assert "Import: loaded" not in nodes[1].log()
