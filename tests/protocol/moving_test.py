"""Random commands through a replication link and through files, from and to the newest Redis and
Valkey. The commands are those of differential.py, and the options that only one of the two has.

A follower is frozen during every second batch, until the short TTLs of the batch have passed.
Redis and Valkey do not pass on every detail of their data. So where Quoin follows or reads, each
key must be as at the master, or as at a peer in the same role.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import time

import pytest

import differential
import following
import replica
from families._draw import member
from families.streams import entry_id, key as stream_key
from options import OPTIONS
from quoin import Server, builds_cluster, same, shorten, wait_for
from random_writes import (FIELD_EXPIRY_MAKERS, OTHER_MAKERS, contents, fields, references_of,
                           requests_of)
from references import FAMILIES, newest

pytestmark = [pytest.mark.quoin_only, pytest.mark.full]

ROUNDS = 3 if OPTIONS.soak else 1
SHORT_MS = 150
PAGED = {"paged_value_min": 1, "page_max_elements": 4, "maxmemory": "1kb"}


def hash_key(d):
    return d.one(["h1", "h2"]) if d.chance(0.9) else d.key()


def life(d):
    return d.one([["PX", SHORT_MS], ["EX", 100000], ["PXAT", 1], []])


def in_any_order(d, options, listed):
    return d.one([options + listed, listed + options])


def ids(d):
    return ["IDS", 2, entry_id(d), f"{d.random.randint(1, 60)}-{d.random.randint(0, 3)}"]


# A server that lacks one of these commands or options refuses it.
NEWER_MAKERS = [
    lambda d: ["PEXPIRE", d.one([d.key(), hash_key(d), stream_key(d)]), SHORT_MS],
    lambda d: ["PERSIST", d.one([d.key(), hash_key(d), stream_key(d)])],
    lambda d: ["SET", d.key(), d.integer(), *d.one([[], ["IFEQ", 1], ["IFNE", 1]]), *life(d)],
    lambda d: ["MSETEX", 2, d.key(), 1, d.key(), 2, *d.some([["NX"], ["XX"]], 1), *life(d)],
    lambda d: d.one([["DELEX", d.key(), "IFNE", 1], ["DELIFEQ", d.key(), 1]]),
    lambda d: ["INCREX", d.key(), *d.one([["BYINT", 2], ["BYFLOAT", 0.5], []]), *life(d)],
    lambda d: ["BITOP", d.one(["DIFF", "DIFF1", "ANDOR", "ONE"]), d.key(), d.key(), d.key()],
    lambda d: ["HSET", hash_key(d), "a", 1, "b", 2, member(d), 3],
    lambda d: [d.one(["HINCRBY", "HINCRBYFLOAT", "HSETNX"]), hash_key(d), d.one("abc"), 1],
    lambda d: ["HPEXPIRE", hash_key(d), d.one([SHORT_MS, SHORT_MS, 10 ** 8]),
               *in_any_order(d, d.some([["NX"], ["XX"], ["GT"], ["LT"]], 2),
                             ["FIELDS", 2, d.one("abc"), member(d)])],
    lambda d: ["HPERSIST", hash_key(d), "FIELDS", 1, d.one("abc")],
    lambda d: ["HGETEX", hash_key(d), *in_any_order(d, life(d) or ["PERSIST"], fields(d))],
    lambda d: ["HSETEX", hash_key(d),
               *in_any_order(d, (life(d) or ["KEEPTTL"]) + d.some([["FNX"], ["FXX"], ["XX"]], 1),
                             ["FIELDS", 1, d.one("abc"), 5])],
    lambda d: [d.one(["RENAME", "COPY"]), hash_key(d), hash_key(d)],
]

STREAM_MAKERS = [
    lambda d: ["XADD", stream_key(d), *d.one([["IDMP", "p", d.one("mn")], ["IDMPAUTO", "p"]]),
               "*", "f", d.one("ab")],
    lambda d: ["XTRIM", stream_key(d), "MAXLEN", d.one("=~"), d.one([0, 2]), references_of(d)],
    lambda d: ["XACKDEL", stream_key(d), "g", references_of(d), *ids(d)],
    lambda d: ["XIDMPRECORD", stream_key(d), "p", d.one("mn"), entry_id(d)],
    lambda d: ["XCFGSET", stream_key(d), "IDMP-MAXSIZE", d.one([1, 50])],
]


# Valkey has no released entries, so Quoin passes them on in another form.
RELEASES = [lambda d: ["XNACK", stream_key(d), "g", d.one(["SILENT", "FAIL", "FATAL"]), *ids(d)]]

# Each batch ends with TTLs that are removed or extended before they pass.
RESCUES = [words.split() for words in f"""\
MULTI|DEL saved1 saved2 saved3|HSET saved1 a 1 b 2 c 3|SET saved2 1|RPUSH saved3 1
HPEXPIRE saved1 {SHORT_MS} FIELDS 3 a b c|PEXPIRE saved2 {SHORT_MS}|PEXPIRE saved3 {SHORT_MS}|EXEC
HPERSIST saved1 FIELDS 1 a|HEXPIRE saved1 9999 FIELDS 2 b c|APPEND saved2 2|PERSIST saved2
RPUSH saved3 2|EXPIRE saved3 9999""".replace("\n", "|").split("|")]


def batches(label, stream_makers):
    for number, family in enumerate(differential.FAMILIES * ROUNDS):
        draw = differential.Draw(f"{OPTIONS.seed}:{label}:{number}", [family.name], protocol=2)
        draw.makers = draw.makers * 2 + OTHER_MAKERS + FIELD_EXPIRY_MAKERS + NEWER_MAKERS + \
            stream_makers * (family.name == "streams")
        yield [words for words in requests_of(draw, 400)
               if words[0] not in ("DEBUG", "FLUSHALL", "FLUSHDB") or draw.chance(0.2)] + RESCUES


def write(master, requests, frozen):
    for server in frozen:
        os.kill(server.pid, signal.SIGSTOP)
    try:
        with master.client(timeout=60) as client:
            client.pipeline(*requests)
        end = time.time() + 2 * SHORT_MS / 1000
        wait_for(lambda: time.time() > end)
    finally:
        for server in frozen:
            os.kill(server.pid, signal.SIGCONT)


def read(server):
    with server.client() as client:
        return contents(client, True)


def pending_entries(data):
    return {(key, number, entry[0]): entry for key, value in data.items() if value[0] == b"stream"
            for number, (pending, _) in enumerate(value[3][1]) for entry in pending}


def correct_times_of_delivery(found, wanted, clock_readings_ms):
    """A peer limits the TIME of XCLAIM to its cached clock, which may be older than the commands
    that it reads. That clock has at least the time at which the peer last answered the test."""
    models = pending_entries(wanted)
    for name, entry in pending_entries(found).items():
        time_ms = models.get(name, entry)[2]
        earliest = max((ms for ms in clock_readings_ms if ms <= time_ms), default=time_ms)
        if earliest <= entry[2] < time_ms:
            entry[2] = time_ms


def check_equal(what, copy, *models, clock_readings_ms=()):
    """A follower shows an expired field until its master has deleted it, so this may take time."""
    def differences():
        *wanted, found = map(read, (*models, copy))
        correct_times_of_delivery(found, wanted[0], clock_readings_ms)
        return [f"{key}\n  found {shorten(found.get(key))}\n  not {shorten(wanted[0].get(key))}"
                for key in set(found).union(*wanted)
                if all(found.get(key) != one.get(key) for one in wanted)]
    with contextlib.suppress(AssertionError):
        return wait_for(lambda: not differences(), 10)
    pytest.fail("\n".join([what, *differences()[:3]]), pytrace=False)


def started_with(server, source, name):
    """Starts the server with a copy of a file or folder of another one."""
    pathlib.Path(server.data).mkdir(exist_ok=True)
    path = pathlib.Path(source.data, name)
    (shutil.copytree if path.is_dir() else shutil.copy)(path, pathlib.Path(server.data, name))
    return server.start()


def peer_of(family):
    builds_cluster()  # The tests use the files and signals of single nodes.
    peer = newest(family)
    if peer is None or not peer.has_field_expiry:
        pytest.skip(f"{family}-server of conda-forge is not installed")
    return peer


def check_import(peer, master, name, directives):
    appendonly = "no" if name == "dump.rdb" else "yes"
    with Server(start=False, **directives) as server, \
            peer.server(start=False, appendonly=appendonly) as other:
        check_equal(name, started_with(server, master, name), master,
                    started_with(other, master, name))


@pytest.mark.parametrize("family, shards, is_paged", [("redis", 4, True), ("valkey", 1, False)] +
                         [("redis", 1, False), ("valkey", 1, True)] * OPTIONS.soak)
def test_quoin_accepts_what_a_peer_sends_and_writes(family, shards, is_paged):
    peer = peer_of(family)
    directives = {"shards": shards, "appendfsync": "no", **(PAGED if is_paged else {})}
    with following.master_of(peer, appendonly="yes", appendfsync="no",
                             aof_use_rdb_preamble="no") as master, master.client() as m, \
            peer.server() as other, Server(**directives) as server:
        for follower in (other, server):
            following.follow(follower, master)
        for number, requests in enumerate(batches(f"from {family}", STREAM_MAKERS + RELEASES)):
            # DEBUG RELOAD drops the expired keys of a peer, which does not tell its replicas.
            requests = [words for words in requests if words[0] != "DEBUG"]
            write(master, requests, (other, server) * (number % 2))
            for follower in (other, server):
                following.catch_up(follower, master)
            check_equal(f"batch {number}", server, master, other)
        same((following.full_syncs(master), server.info()["page_faults"] != "0"), (2, is_paged))
        check_import(peer, master, "appendonlydir", directives)
        same(m.pipeline(("SAVE",), ("BGREWRITEAOF",))[0], b"OK")
        wait_for(lambda: master.info("persistence")["aof_rewrite_in_progress"] == "0", 30)
        for name in ("appendonlydir", "dump.rdb"):
            check_import(peer, master, name, directives)


@pytest.mark.parametrize("shards", [4] + [1] * OPTIONS.soak)
def test_the_peers_accept_what_quoin_sends_and_writes(shards):
    peers = [peer_of(family) for family in FAMILIES]
    with Server(shards=shards, appendfsync="no") as server, server.client() as r, \
            peers[0].server() as redis, peers[1].server() as valkey:
        readings = [int(time.time() * 1000)]
        for follower in (redis, valkey):
            following.follow(follower, server)
        for number, requests in enumerate(batches("to peers", STREAM_MAKERS)):
            write(server, requests, (redis, valkey) * (number % 2))
            readings.append(int(time.time() * 1000))
            for peer, follower in zip(peers, (redis, valkey)):
                with follower.client() as client:
                    replica.catch_up(r, client)
                check_equal(f"{peer}, batch {number}", follower, server, clock_readings_ms=readings)
                assert "CRITICAL" not in follower.log(), follower.log()[-2000:]
            peer = peers[number % 2]
            same(r.pipeline(("CONFIG", "SET", "rdb-format", peer.family), ("SAVE",)), [b"OK"] * 2)
            with peer.server(start=False) as reader:
                check_equal(f"{peer}, file {number}", started_with(reader, server, "dump.rdb"),
                            server)
        same(server.info("stats")["sync_full_rdb"], "2")


@pytest.mark.parametrize("family", FAMILIES)
def test_a_peer_receives_databases_with_numbers_of_each_length(family):
    numbers = [9, 10, 100, 1000, 16383]
    with Server(databases=16384) as server, server.client() as r, \
            peer_of(family).server(databases=16384) as follower, follower.client() as client:
        following.follow(follower, server)
        replica.catch_up(r, client)
        r.pipeline(*[words for n in numbers for words in (("SELECT", n), ("SET", "k", n))],
                   ("SELECT", 0))
        replica.catch_up(r, client)
        same([client.pipeline(("SELECT", n), ("GET", "k"))[1] for n in numbers],
             [b"%d" % n for n in numbers])
