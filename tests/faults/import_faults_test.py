"""A node or a cluster follows a real master that gets random writes, while links break and
processes are killed. In the end the data are equal, so no command was applied twice or lost.
--soak multiplies the rounds."""

import os
import random
import re

import pytest

from all_types import FAR_MS, fill
from cluster import BROKEN, Cluster, shard_line
from following import (FakeMaster, Traffic, catch_up, check_copy, encoded, follow, full_sync,
                       full_syncs, master_of, replication, wait_for_link)
from options import OPTIONS
from quoin import E, Server, ask, free_port, same, wait_for
from rdb import string
from references import debian_redis, newest
from storm import Workload, nemesis, the_leaders_in_turn

SOAK = 8 if OPTIONS.soak else 1
SENTINEL_SECONDS = 60  # It reads INFO every 10 s, and pauses for 30 s after it was delayed.
GROWTH_STEP = re.compile("Import: loaded|Shard 0: adding|Shard 0: node . joins|promoting node")


def break_link(master):
    with master.client() as client:
        wait_for(lambda: client("CLIENT", "KILL", "TYPE", "replica") > 0, what="a link to break")


def sentinel_of(master):
    sentinel = debian_redis().server(start=False, port=free_port())
    path = os.path.join(sentinel.directory, "sentinel.conf")
    with open(path, "w") as file:
        file.write(f"bind 127.0.0.1\nport {sentinel.port}\n"
                   f"sentinel monitor main 127.0.0.1 {master.port} 1\n")
    sentinel.command = lambda _: [debian_redis().program, path, "--sentinel"]
    return sentinel.start()


def wait_for_progress(server, traffic):
    """Until the server applies commands again."""
    before = int(wait_for(lambda: replication(server).get("slave_repl_offset")))
    traffic.wait_for_more(100)
    wait_for(lambda: int(replication(server)["slave_repl_offset"]) > before, 30, "a higher offset")


def test_a_node_resumes_after_broken_links_and_kills():
    with master_of(newest("redis")) as master, Server(shards=4, maxmemory="16mb") as server:
        fill(master.client())
        follow(server, master)
        with Traffic(master, OPTIONS.seed) as traffic:
            for turn in range(4 * SOAK):
                wait_for_progress(server, traffic)
                break_link(master)
                wait_for_progress(server, traffic)
                server.restart(hard=turn % 4 != 1)
        check_copy(server, master)
        same(full_syncs(master), 1)


def follow_through_new_leaders(reference, rounds, **directives):
    def kill(nodes, leader, _draw):
        wait_for_progress(nodes[leader % 3 + 1], traffic)
        nodes.kill(leader)
        wait_for_progress(nodes[leader % 3 + 1], traffic)
        nodes.start(leader)

    def freeze(nodes, leader, _draw):
        """The old leader continues with its link and an old position."""
        other = nodes[leader % 3 + 1]
        wait_for_progress(other, traffic)
        nodes.pause(leader)
        wait_for(lambda: not any(f"leader={leader}," in line
                                 for line in other.info("raft").values()))
        wait_for_progress(other, traffic)
        nodes.resume(leader)

    with master_of(reference) as master, Cluster(3, appendfsync="no", **directives) as nodes:
        follow(nodes[nodes.leader() % 3 + 1], master)
        copies = full_syncs(master)  # The first copy begins again if a leadership moves meanwhile.
        with Traffic(master, OPTIONS.seed) as traffic:
            shards = [random.randrange(directives["shards"]) if turn % 2 else 0
                      for turn in range(rounds)]
            nemesis(nodes, Workload(traffic), [kill, kill, freeze], rounds,
                    the_leaders_in_turn(*shards))
        for number in nodes.running():
            catch_up(nodes[number], master)
        node = nodes[nodes.leader()]
        check_copy(node, master)
        same(full_syncs(master), copies)
        with nodes[nodes.leader() % 3 + 1].client() as client:
            ask(client, "REPLICAOF NO ONE", "OK")
        same(node.client()("INCR", "{a}count"), master.client()("INCR", "{a}count"))


def test_a_cluster_with_several_shards_resumes_after_lost_leaders():
    follow_through_new_leaders(newest("valkey") or debian_redis(), 3 * SOAK, shards=4)


def test_a_cluster_for_cluster_clients_resumes_after_lost_leaders():
    follow_through_new_leaders(debian_redis(), SOAK, shards=1, cluster_enabled="yes")


def test_a_transaction_that_is_applied_shard_by_shard_survives_the_loss_of_leaders():
    """The long keys fit into a log entry, but not together with their locks. After the first
    attempt, the master pauses behind each move, when only its destination has applied it."""
    count = 1 if SOAK == 1 else 8
    start = encoded("MULTI", *(f"SET {{a}}{n}{'k' * 60000} 1 PXAT {FAR_MS}" for n in range(7)))
    move = encoded("INCR a", "INCR b", "RPUSH {b}from x", "RPOPLPUSH {b}from {a}to")
    stream = start + move * (count + 1) + encoded("RENAME a {b}a", "EXEC")
    first_end = iter([len(stream)])

    def offer_up_to(end):
        master.offer = lambda offset: b"+CONTINUE\r\n" + stream[offset - 101:next(first_end, end)]
        master.disconnect()

    def term():
        return shard_line(nodes.raft(nodes.leader()))["term"]

    def query(*words):
        with nodes[nodes.leader()].client(timeout=60) as client:
            return client(*words)

    with FakeMaster(full_sync()) as master, \
            Cluster(3, appendfsync="no", shards=2, entry_max="1mb") as nodes:
        wait_for(lambda: query("MGET", "a", "b") == [None, None], 30, "the leaders")
        old_term = term()  # A new leader may wait for the end of the transaction instead.
        follow(nodes[1], master)
        for moves in range(1, count + 1):
            offer_up_to(len(start + move * moves))
            wait_for(lambda: query("LLEN", "{a}to") == moves or term() != old_term, 60, "the move")
            assert moves > 1 or "shard by shard" in nodes[nodes.leader()].log() or \
                term() != old_term
            victim = nodes.leader(0 if moves % 2 == 1 else 1)
            nodes[victim].kill()
            nodes.start(victim)
            old_term = term()
        offer_up_to(len(stream))
        wait_for(lambda: replication(nodes[1]).get("slave_repl_offset") == str(100 + len(stream)),
                 60, "the end of the transaction")
        wait_for(lambda: query("MGET", "a", "{b}a", "b") == [None, *[b"%d" % (count + 1)] * 2])
        wait_for(lambda: [query("LLEN", "{a}to"), query("DBSIZE")] == [count + 1, 10])


def test_sentinel_promotes_a_redis_replica_which_continues_the_history():
    with master_of(debian_redis(), repl_diskless_sync="no") as old, \
            master_of(debian_redis()) as new, Server(shards=3) as server:
        follow(new, old)
        follow(server, old)
        with Traffic(old, OPTIONS.seed) as traffic:
            wait_for_progress(server, traffic)
        with sentinel_of(old) as sentinel, sentinel.client() as s:
            wait_for(lambda: len(s("SENTINEL", "REPLICAS", "main")) == 2, SENTINEL_SECONDS)
            ports = [int(fields[5]) for fields in s("SENTINEL", "REPLICAS", "main")]
            same(sorted(ports), [0, new.port])
            catch_up(new, old)
            old.kill()
            wait_for(lambda: s("SENTINEL", "FAILOVER", "main") == b"OK", SENTINEL_SECONDS)
            # Sentinel kills clients, so INFO may get no reply.
            wait_for(lambda: replication(new).get("role") == "master", SENTINEL_SECONDS)
            same(replication(server)["role"], "slave")
        with Traffic(new, OPTIONS.seed + 1) as traffic:
            follow(server, new)
            wait_for_progress(server, traffic)
        check_copy(server, new)
        same(full_syncs(new), 0)


def test_a_shard_that_is_ahead_of_a_promoted_replica_is_noticed():
    """A failing command stops one shard, while the other one has applied a later command."""
    old, new = b"1" * 40, b"2" * 40
    empty = b"$18\r\nREDIS0006\xff" + bytes(8)
    commands = encoded("SET b 1 NEWOPTION", "INCR a")
    with FakeMaster(b"+FULLRESYNC %s 0\r\n" % old + empty) as master, Server(shards=2) as server, \
            server.client() as r:
        follow(server, master)
        master.offer = b"+CONTINUE %s\r\n" % new
        master.send(commands)
        wait_for_link(server, "down")
        ask(r, ("REPLICAOF", "127.0.0.1", master.port), "OK")
        wait_for(lambda: len(master.psyncs) == 4)
        same(master.psyncs[1:], [[old, b"1"], [old, b"%d" % (len(commands) + 1)], [new, b"1"]])


@pytest.mark.first
def test_a_full_sync_that_is_killed_begins_again():
    with master_of(debian_redis(), rdb_key_save_delay=10000, rdbcompression="no") as master, \
            Server(shards=2) as server, master.client() as m:
        m("DEBUG", "POPULATE", 2000, "key", 1000)
        ask(server.client(), ("REPLICAOF", "127.0.0.1", master.port), "OK")
        wait_for(lambda: server.info()["loading"] == "1")
        server.kill()
        m("CONFIG", "SET", "rdb-key-save-delay", 0)
        m("ACL", "SETUSER", "default", "-psync")
        server.start(wait=False)
        wait_for(lambda: "import_last_error" in replication(server))
        ask(server.client(), "GET key:1", E("LOADING…"))
        m("ACL", "SETUSER", "default", "+psync")
        catch_up(server, master)
        ask(server.client(), "DBSIZE", 2000)


def test_a_node_that_has_received_a_snapshot_leads_and_resumes():
    with master_of(debian_redis()) as master, \
            Cluster(3, appendfsync="no", shards=2, log_tail=0) as nodes:
        follow(nodes[1], master)
        copies, away = full_syncs(master), nodes.leader() % 3 + 1
        others = [number for number in nodes.running() if number != away]

        def has_left_behind(last):
            for number in others:
                nodes[number].client()("RAFT", "SNAPSHOT")
            return all(int(shard_line(nodes.raft(number), shard)["base"]) > last[shard]
                       for number in others for shard in range(2))

        def leads_all_shards():
            for shard in range(2):
                nodes[nodes.leader(shard)].client()("RAFT", "TRANSFER", shard, away)
            return nodes.leader(0) == nodes.leader(1) == away

        with Traffic(master, OPTIONS.seed) as traffic:
            wait_for_progress(nodes[away], traffic)
            nodes[away].kill()
            wait_for_progress(nodes[others[0]], traffic)
            last = [int(shard_line(nodes.raft(nodes.leader(shard)), shard)["last"])
                    for shard in range(2)]
        wait_for(lambda: master.client()("MSET", "{a}x", 1, "{b}x", 1) and has_left_behind(last),
                 60, "logs that begin after that of the stopped node")
        with Traffic(master, OPTIONS.seed + 1) as traffic:
            nodes.start(away)
            wait_for(lambda: int(nodes.raft(away)["snapshots_received"]) >= 2, 60, "two snapshots")
            wait_for_progress(nodes[away], traffic)
            wait_for(lambda: leads_all_shards() and "Import: partial sync" in nodes[away].log(), 60,
                     "the link of the new leader")
            wait_for_progress(nodes[away], traffic)
        check_copy(nodes[away], master)
        same(full_syncs(master), copies)


def importing_cluster(count, shards):
    """Not started yet. Node 1 will import so many keys, and then add the other two."""
    cluster = Cluster(3, has_links=True, start=False, shards=shards, cluster_enabled="no",
                      appendfsync="no")
    keys = b"".join(b"\x00" + string(number) + string("v") for number in range(count))
    os.mkdir(cluster[1].data)
    with open(os.path.join(cluster[1].data, "dump.rdb"), "wb") as file:
        file.write(b"REDIS0006" + keys + b"\xff" + bytes(8))
    return cluster


def reply_of(cluster, number, *request):
    """None while the node does not answer."""
    try:
        with cluster.client(number, timeout=60) as client:
            return client(*request)
    except BROKEN:
        return None


def has_three_voters(cluster, number):
    members = reply_of(cluster, number, "RAFT", "MEMBERS")
    return isinstance(members, list) and sum(b"voter" in member for member in members) == 3


def wait_for_keys(cluster, number, count):
    wait_for(lambda: reply_of(cluster, number, "DBSIZE") == count, 60, "a leader of each shard")


def test_a_founder_that_has_reported_three_voters_may_be_lost_at_once():
    """Its messages are slow, and those that are under way are lost with it."""
    for _ in range(SOAK):
        with importing_cluster(100, shards=1) as cluster:
            for number, server in cluster.servers.items():
                cluster.links.slow(1, number, 0.03)
                server.start(wait=False)
            wait_for(lambda: has_three_voters(cluster, 1), 60, "three voters")
            cluster.links.isolate(1)
            cluster.kill(1)
            wait_for_keys(cluster, 2, 100)


def test_a_kill_while_an_imported_cluster_grows_heals_when_the_node_returns():
    """The node is killed after a drawn number of the nine steps that the leaders log."""
    draw = random.Random(OPTIONS.seed)
    for _ in range(1 if SOAK == 1 else 3 * SOAK):
        with importing_cluster(100, shards=2) as cluster:
            steps, victim, lost = draw.randrange(9), draw.choice((1, 1, 2, 3)), draw.randint(1, 3)
            for server in cluster.servers.values():
                server.start(wait=False)
            wait_for(lambda: steps < sum(len(GROWTH_STEP.findall(server.log()))
                                         for server in cluster.servers.values()), 60, "the step")
            cluster.kill(victim)
            cluster[victim].start(wait=False)
            wait_for(lambda: has_three_voters(cluster, lost), 60, "three voters")
            cluster.kill(lost)
            wait_for_keys(cluster, lost % 3 + 1, 100)
