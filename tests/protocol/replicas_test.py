"""Followers as replicas: READONLY connections, ROLE and INFO, and what is said of dead nodes.
"""

import os
import signal
import time

import pytest

from cluster import Cluster, fields, info_of, needs_stable_leaders
from quoin import E, ask, asks, is_error, same, shared, wait_for, with_enough_time
from resp import NULL_ARRAY, Error
from workloads import Writer

pytestmark = pytest.mark.quoin_only

BIG = [word for i in range(3000) for word in (f"field{i}", f"value{i}" * 5)]


@shared
def nodes():
    """Three nodes with one shard, made by the first test and stopped by the last."""
    return Cluster(3, cluster_enabled="yes", cluster_node_timeout=1000)


def followers():
    leader = nodes().leader()
    return [number for number in nodes().running() if number != leader]


def reader(number):
    client = nodes()[number].client()
    same(client("READONLY"), b"OK")
    return client


def moved(slot=None):
    address = nodes().address(nodes().leader())
    return E(f"MOVED {slot} {address}")


# --- Reads ---

@needs_stable_leaders(nodes)
def test_a_readonly_connection_reads_from_a_follower():
    nodes().on_leader("SET", "{a}k", "v", "EX", 1000)
    nodes().on_leader("HSET", "{a}h", *BIG)
    nodes().on_leader("RPUSH", "{a}l", "3", "1", "2")
    nodes().wait_until_equal()
    for number in followers():
        with nodes()[number].client() as plain, reader(number) as client:
            ask(plain, "GET {a}k", moved(15495))
            asks(client, ("GET {a}k", b"v"), ("EXISTS {a}k {a}h {a}none", 2),
                 ("TYPE {a}h", "hash"), ("HGET {a}h field2999", b"value2999" * 5),
                 ("HLEN {a}h", 3000), ("LRANGE {a}l 0 -1", [b"3", b"1", b"2"]),
                 ("SORT_RO {a}l", [b"1", b"2", b"3"]), ("DBSIZE", 3), ("GET {a}none", None),
                 ("SCAN 0 COUNT 100 TYPE list", [b"0", [b"{a}l"]]), ("PFCOUNT {a}none", 0),
                 ("CLUSTER COUNTKEYSINSLOT 15495", 3), ("STRLEN {a}k", 1))
            same(sorted(client("KEYS", "*")), [b"{a}h", b"{a}k", b"{a}l"])
            same(client("RANDOMKEY") in (b"{a}h", b"{a}k", b"{a}l"), True)
            same(990 < client("TTL", "{a}k") <= 1000, True)
            same(client("DEBUG", "RELOAD"), b"OK")
            same(client.pipeline(("GET", "{a}k"), ("HLEN", "{a}h"), ("LLEN", "{a}l")),
                 [b"v", 3000, 3])


@needs_stable_leaders(nodes)
def test_a_replica_cannot_be_populated():
    with reader(followers()[0]) as r:
        wait_for(lambda: isinstance(r("DBSIZE"), int), what="a replica that can be read")
        asks(r, ("DEBUG POPULATE 10",
                 E("ERR DEBUG POPULATE needs a node that leads all shards")), ("PING", "PONG"))


@needs_stable_leaders(nodes)
def test_writes_and_blocking_commands_are_sent_to_the_leader():
    with reader(followers()[0]) as client:
        for words in ("SET {a}k x", "DEL {a}k", "GETEX {a}k", "GETDEL {a}k", "SORT {a}l STORE {a}m",
                      "BLPOP {a}l 1", "BLPOP {a}none 1", "XREAD BLOCK 1000 STREAMS {a}none $",
                      "PFADD {a}none x", "EVAL return(redis.call('GET',KEYS[1])) 1 {a}k"):
            ask(client, words, moved(15495))
        asks(client, ("FLUSHALL", moved(0)), ("XREAD STREAMS {a}none 0", NULL_ARRAY),
             ("READWRITE", "OK"), ("GET {a}k", moved(15495)), ("DBSIZE", moved(0)),
             ("READONLY", "OK"), ("GET {a}k", b"v"))
        same(b" flags=r " in client("CLIENT", "INFO"), True)
        asks(client, ("RESET", "RESET"), ("GET {a}k", moved(15495)))


@needs_stable_leaders(nodes)
def test_transactions_and_scripts_that_read_run_at_a_follower():
    script = "return redis.call('LRANGE',KEYS[1],0,-1)"
    with reader(followers()[0]) as client:
        same(client("EVAL_RO", script, 1, "{a}l"), [b"3", b"1", b"2"])
        same(client("EVAL", f"#!lua flags=no-writes\n{script}", 1, "{a}l"), [b"3", b"1", b"2"])
        is_error(client("EVAL_RO", "return redis.call('DEL',KEYS[1])", 1, "{a}l"),
                 "ERR Write commands are not allowed…")
        asks(client, ("WATCH {a}k", "OK"), ("MULTI", "OK"), ("GET {a}k", "QUEUED"),
             ("LLEN {a}l", "QUEUED"), ("EXEC", [b"v", 3]))
        ask(client, "WATCH {a}k", "OK")
        nodes().on_leader("SET", "{a}k", "w")
        wait_for(lambda: client("GET", "{a}k") == b"w", what="the write at the follower")
        asks(client, ("MULTI", "OK"), ("GET {a}k", "QUEUED"), ("EXEC", NULL_ARRAY))
        asks(client, ("MULTI", "OK"), ("SET {a}k x", moved(15495)))
        is_error(client("EXEC"), "EXECABORT…")


def test_a_transaction_that_needs_no_shard_runs_anywhere():
    for number in followers():
        with nodes()[number].client() as client:
            asks(client, ("MULTI", "OK"), ("EXEC", []), ("MULTI", "OK"), ("PING", "QUEUED"),
                 ("EXEC", ["PONG"]))


@needs_stable_leaders(nodes)
def test_expired_keys_are_hidden_by_followers_and_deleted_by_the_leader():
    with nodes()[nodes().leader()].client() as leader, reader(followers()[0]) as client:
        ask(leader, "DEBUG SET-ACTIVE-EXPIRE 0", "OK")
        before = client("DBSIZE")

        def are_alive_at_the_follower(ms):
            ask(leader, ("SET", "{a}old", "v", "PX", ms), "OK")
            leader("HSET", "{a}fields", "short", "1", "long", "2")
            leader("HPEXPIRE", "{a}fields", ms, "FIELDS", 1, "short")
            nodes().wait_until_equal()
            return client("EXISTS", "{a}old", "{a}fields") == 2
        with_enough_time(are_alive_at_the_follower, 300)
        wait_for(lambda: client("GET", "{a}old") is None, what="the end of the key")
        wait_for(lambda: client("HGETALL", "{a}fields") == [b"long", b"2"], what="of the field")
        asks(client, ("TTL {a}old", -2), ("EXISTS {a}old", 0), ("DBSIZE", before + 2))
        same(b"{a}old" in client("KEYS", "*"), False)
        same(leader("DEL", "{a}old", "{a}fields"), 1)
        ask(leader, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")


def test_a_follower_never_returns_an_older_state_than_before():
    """Under writes, over kill -9 of the follower, and when leadership moves."""
    leader = nodes().leader()
    follower = followers()[0]
    seen = 0

    def look(client, seconds_of_reads):
        nonlocal seen
        for _ in range(seconds_of_reads):
            value = client("GET", "counter")
            if isinstance(value, Error):
                same(value.startswith((b"MOVED", b"CLUSTERDOWN")), True)
                continue
            same(int(value or 0) >= seen, True)
            seen = int(value or 0)
    with Writer(nodes()) as writer:
        wait_for(lambda: writer.acknowledged > 200, what="writes")
        with reader(follower) as client:
            look(client, 300)
        nodes()[follower].kill()
        nodes()[follower].start()
        with reader(follower) as client:
            look(client, 300)
            wait_for(lambda: not isinstance(client("GET", "counter"), Error), what="reads again")
            look(client, 300)
            same(nodes().ask_leader("RAFT", "TRANSFER", 0, follower), b"OK")
            look(client, 300)
            wait_for(lambda: nodes().leader() == follower, what="the new leader")
            look(client, 300)
    writer.check()
    same(seen > 0, True)
    nodes().ask_leader("RAFT", "TRANSFER", 0, leader)


def move_the_lead_to(number):
    same(nodes().ask_leader("RAFT", "TRANSFER", 0, number), b"OK")
    wait_for(lambda: nodes().leader() == number, what="the new leader")
    nodes().wait_for_leaders()


def test_a_watch_at_a_replica_allows_no_write_and_own_writes_outlast_the_leadership():
    old, new = nodes().leader(), followers()[0]
    write = (("MULTI",), ("SET", "{a}watched", "lost"), ("EXEC",))
    with reader(new) as client:
        ask(client, "WATCH {a}watched", "OK")
        is_error(client.pipeline(*write)[-1], "EXECABORT…")
        ask(client, "WATCH {a}watched", "OK")
        move_the_lead_to(new)
        same(client.pipeline(*write)[-1], NULL_ARRAY)
        ask(client, "SET {a}watched own", "OK")
        move_the_lead_to(old)
        wait_for(lambda: not isinstance(client("PFCOUNT", "{a}none"), Error), what="reads again")
        ask(client, "GET {a}watched", b"own")


def create_and_delete(writer, key):
    same(writer.pipeline(("MULTI",), ("SET", key, 1), ("DEL", key), ("EXEC",))[-1], [b"OK", 1])
    nodes().wait_until_equal()


def read_in_transaction(client, key):
    return client.pipeline(("MULTI",), ("GET", key), ("EXEC",))[-1]


@needs_stable_leaders(nodes)
def test_a_watch_at_a_replica_notices_a_key_that_one_entry_creates_and_deletes():
    with reader(followers()[0]) as client, nodes()[nodes().leader()].client() as writer:
        for watched, written in ((0, 1), (15, 0), (15, 15), (0, 0)):
            asks(client, (f"SELECT {watched}", "OK"), ("WATCH {a}brief", "OK"))
            ask(writer, f"SELECT {written}", "OK")
            create_and_delete(writer, "{a}brief")
            same(read_in_transaction(client, "{a}brief"),
                 NULL_ARRAY if watched == written else [None])


@needs_stable_leaders(nodes)
def test_a_watch_of_an_expired_key_at_a_replica_notices_such_a_key_too():
    with reader(followers()[0]) as client, nodes()[nodes().leader()].client() as writer:
        asks(writer, ("DEBUG SET-ACTIVE-EXPIRE 0", "OK"), ("SET {a}brief v PX 1", "OK"))
        nodes().wait_until_equal()
        wait_for(lambda: client("GET", "{a}brief") is None, what="the expiry")
        ask(client, "WATCH {a}brief", "OK")
        asks(writer, ("DEL {a}brief", 0), ("DEBUG SET-ACTIVE-EXPIRE 1", "OK"))
        create_and_delete(writer, "{a}brief")
        same(read_in_transaction(client, "{a}brief"), NULL_ARRAY)


# --- What tools see ---

@needs_stable_leaders(nodes)
def test_one_node_reports_the_role_master():
    leader = nodes().leader()
    nodes().wait_until_equal()
    port = nodes().port(leader)
    for number in nodes().running():
        with nodes()[number].client() as client:
            info, role = info_of(client, "replication"), client("ROLE")
            keys = info_of(client, "keyspace")
        if number == leader:
            same((info["role"], info["connected_slaves"], role[0]), ("master", "2", b"master"))
            same(sorted(int(replica[1]) for replica in role[2]),
                 sorted(nodes().port(other) for other in followers()))
            same(info["slave0"].startswith("ip=127.0.0.1,port="), True)
            same("db0" in keys, True)
        else:
            same((info["role"], info["master_host"], info["master_port"],
                  info["master_link_status"]), ("slave", "127.0.0.1", str(port), "up"))
            same(role[:4], [b"slave", b"127.0.0.1", port, b"connected"])
            same(role[4] > 0, True)
            same(keys, {})


def test_wait_ends_when_the_leadership_moves():
    for words in (("WAIT", 5, 0), ("WAITAOF", 0, 5, 0)):
        leader = nodes().leader()
        with nodes()[leader].client() as client, nodes()[leader].client() as other:
            client("SET", "{a}k", "v")
            client.send(*words)
            wait_for(lambda: info_of(other, "clients")["blocked_clients"] == "1",
                     what="a client that waits")
            same(nodes().ask_leader("RAFT", "TRANSFER", 0, followers()[0]), b"OK")
            is_error(client.read(), "UNBLOCKED…")


def test_a_dead_replica_is_marked_and_left_out():
    dead = followers()[0]
    nodes()[dead].kill()
    with nodes()[nodes().leader()].client() as client:
        def line():
            lines = client("CLUSTER", "NODES").decode().splitlines()
            return next(line.split() for line in lines if nodes().address(dead) in line)
        wait_for(lambda: line()[2] == "slave,fail", what="the mark")
        listed = [node[1] for node in client("CLUSTER", "SLOTS")[0][2:]]
        same(sorted(listed), sorted(nodes().port(number) for number in nodes().running()))
        nodes()[dead].start()
        wait_for(lambda: line()[2] == "slave", what="the end of the mark")
        same(len(client("CLUSTER", "SLOTS")[0]), 5)


# --- replica-read linearizable, and the age of stale reads ---

def reader_of_a_current_replica(number):
    """A node that was killed before needs some time until it has caught up."""
    client = reader(number)
    wait_for(lambda: not isinstance(client("GET", "{a}linear"), Error), what="a readable replica")
    return client


@needs_stable_leaders(nodes)
def test_linearizable_reads_of_followers_show_every_committed_write():
    for number in nodes().running():
        same(nodes()[number].client()("CONFIG", "SET", "replica-read", "linearizable",
                                      "replica-staleness-max", 60000), b"OK")
    with nodes()[nodes().leader()].client() as writer:
        readers = [reader_of_a_current_replica(number) for number in followers()]
        for i in range(200):
            same(writer("SET", "{a}linear", i), b"OK")
            same([client("GET", "{a}linear") for client in readers], [b"%d" % i] * len(readers))
        for client in readers:
            same(client("MULTI"), b"OK")
            same(client("GET", "{a}linear"), b"QUEUED")
            same(client("EXEC"), [b"199"])
            assert client("DBSIZE") > 0
            client.close()
    for number in nodes().running():
        same(nodes()[number].client()("CONFIG", "SET", "replica-read", "stale"), b"OK")


@pytest.mark.full
def test_a_follower_without_a_leader_answers_no_reads_after_a_while():
    """On a busy machine, a part of the limit may have passed before the measurement begins."""
    same(nodes().on_leader("SET", "{a}linear", 199), b"OK")
    nodes().wait_until_equal()
    wait_for(lambda: seconds_of_reads_without_a_leader() > 0.3, 30, "reads for most of the limit")


def seconds_of_reads_without_a_leader():
    number = followers()[0]
    others = [other for other in nodes().running() if other != number]
    with reader_of_a_current_replica(number) as client:
        same(client("CONFIG", "SET", "replica-staleness-max", 500), b"OK")
        client("GET", "{a}linear")
        for other in others:
            os.kill(nodes()[other].pid, signal.SIGSTOP)
        begin = time.monotonic()
        try:
            while client("GET", "{a}linear") == b"199":
                assert time.monotonic() < begin + 5, "the follower still answers"
                time.sleep(0.01)
            seconds = time.monotonic() - begin
        finally:
            for other in others:
                os.kill(nodes()[other].pid, signal.SIGCONT)
        wait_for(lambda: client("GET", "{a}linear") == b"199", what="the follower to catch up")
    return seconds


def test_the_nodes_are_stopped():
    nodes().stop()
    nodes.cache_clear()


# --- Several shards, and clients without the cluster protocol ---

def test_clients_without_slots_can_ask_for_another_redirect():
    with Cluster(3) as plain, plain.stable_leaders():
        leader = plain.leader()
        plain.on_leader("SET", "a", "v")
        plain.wait_until_equal()
        follower = next(number for number in plain.running() if number != leader)
        redirect = E(f"REDIRECT {plain.address(leader)}")
        with plain[follower].client() as client:
            asks(client, ("GET a", b"v"),
                 ("CLIENT CAPA", E("ERR wrong number…")), ("CLIENT CAPA future redirect", "OK"),
                 ("GET a", redirect), ("SET a v", redirect), ("DBSIZE", redirect),
                 ("WATCH a", redirect), ("MULTI", "OK"), ("GET a", redirect),
                 ("EXEC", E("EXECABORT…")), ("READONLY", "OK"), ("GET a", b"v"),
                 ("SET a w", redirect), ("RESET", "RESET"), ("GET a", redirect))


def scan_all(client):
    cursor, found = b"0", []
    while True:
        cursor, keys = client("SCAN", cursor, "COUNT", 7)
        found += keys
        if cursor == b"0":
            return found


def test_nodes_with_shards_of_their_own_count_each_key_once():
    """Each node answers for all shards."""
    with Cluster(3, shards=4) as some:
        def leads(number):
            return sum(some.leader(shard) == number for shard in range(4))
        wait_for(lambda: all(leads(number) for number in (1, 2, 3)), seconds=30,
                 what="leaders on all nodes")
        keys = [f"key{i}" for i in range(60)]
        clients = [some[number].client() for number in (1, 2, 3)]
        for key in keys:
            same([client("SET", key, key) for client in clients], [b"OK"] * 3)
        some.wait_until_equal()
        for words in ("PING", "READONLY"):
            same(all(client(words) in (b"PONG", b"OK") for client in clients), True)
            same([client("DBSIZE") for client in clients], [60] * 3)
            for client in clients:
                same(sorted(client("KEYS", "*")), sorted(key.encode() for key in keys))
                same(sorted(scan_all(client)), sorted(key.encode() for key in keys))
                assert client("RANDOMKEY").decode() in keys
            same([fields(info_of(client, "keyspace")["db0"])["keys"] for client in clients],
                 ["60"] * 3)
        for client in clients:
            same(info_of(client, "replication")["role"], "master")
            same([client("GET", key) for key in keys], [key.encode() for key in keys])
            for key in keys[:20]:
                same(client.pipeline(("WATCH", key), ("WATCH", "{%s}" % key), ("MULTI",),
                                     ("GET", key), ("EXEC",))[4], [key.encode()])
        same(clients[0]("FLUSHALL"), b"OK")
        same([client("DBSIZE") for client in clients], [0] * 3)
        for client in clients:
            client.close()
