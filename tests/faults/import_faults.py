#!/usr/bin/env python3
"""A node or a cluster follows a real master that gets random writes, while links break and
processes are killed. In the end the data are equal, so no command was applied twice or lost.
QUOIN_SOAK multiplies the rounds."""

import os
import random
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from all_types import fill  # noqa: E402
from following import (FakeMaster, Traffic, catch_up, check_copy, encoded, follow,  # noqa: E402
                       full_syncs, master_of, replication, wait_for_link)
from nodes import Nodes  # noqa: E402
from quoin import (E, Server, ask, builds_cluster, free_port, main, same, test,  # noqa: E402
                   wait_for)
from references import debian_redis, newest  # noqa: E402

SOAK = 15 if os.environ.get("QUOIN_SOAK") else 1
SEED = random.randrange(1 << 30)
print(f"# seed {SEED}")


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


@test(only="quoin")
def a_node_resumes_after_broken_links_and_kills(_):
    builds_cluster()
    with master_of(newest("redis")) as master, Server(shards=4, maxmemory="16mb") as server:
        fill(master.client())
        follow(server, master)
        with Traffic(master, SEED) as traffic:
            for turn in range(4 * SOAK):
                wait_for_progress(server, traffic)
                break_link(master)
                wait_for_progress(server, traffic)
                server.restart(hard=turn % 4 != 1)
        check_copy(server, master)
        same(full_syncs(master), 1)


def follow_through_new_leaders(reference, rounds, **directives):
    draw = random.Random(SEED)
    with master_of(reference) as master, Nodes(3, appendfsync="no", **directives) as nodes:
        follow(nodes[nodes.leader() % 3 + 1], master)
        with Traffic(master, SEED) as traffic:
            for turn in range(rounds):
                shard = 0 if turn % 2 == 0 else draw.randrange(directives["shards"])
                leader = nodes.leader(shard)
                other = nodes[leader % 3 + 1]
                wait_for_progress(other, traffic)
                if turn % 4 == 2:  # The old leader continues with its link and an old position.
                    os.kill(nodes[leader].pid, signal.SIGSTOP)
                    wait_for(lambda: f"leader={leader}," not in other.info("raft")["shard0"])
                    wait_for_progress(other, traffic)
                    os.kill(nodes[leader].pid, signal.SIGCONT)
                else:
                    nodes[leader].kill()
                    wait_for_progress(other, traffic)
                    nodes.start(leader)
        for number in nodes.running():
            catch_up(nodes[number], master)
        node = nodes[nodes.leader()]
        check_copy(node, master)
        same(full_syncs(master), 1)
        with nodes[nodes.leader() % 3 + 1].client() as client:
            ask(client, "REPLICAOF NO ONE", "OK")
        same(node.client()("INCR", "{a}count"), master.client()("INCR", "{a}count"))


@test(only="quoin")
def a_cluster_with_several_shards_resumes_after_lost_leaders(_):
    follow_through_new_leaders(newest("valkey") or debian_redis(), 3 * SOAK, shards=4,
                               cluster_enabled="no")


@test(only="quoin")
def a_cluster_for_cluster_clients_resumes_after_lost_leaders(_):
    follow_through_new_leaders(debian_redis(), SOAK, shards=1)


@test(only="quoin")
def sentinel_promotes_a_redis_replica_which_continues_the_history(_):
    builds_cluster()
    with master_of(debian_redis(), repl_diskless_sync="no") as old, \
            master_of(debian_redis()) as new, Server(shards=3) as server:
        follow(new, old)
        follow(server, old)
        with Traffic(old, SEED) as traffic:
            wait_for_progress(server, traffic)
        with sentinel_of(old) as sentinel, sentinel.client() as s:
            wait_for(lambda: len(s("SENTINEL", "REPLICAS", "main")) == 2)
            ports = [int(fields[5]) for fields in s("SENTINEL", "REPLICAS", "main")]
            same(sorted(ports), [0, new.port])
            catch_up(new, old)
            old.kill()
            wait_for(lambda: s("SENTINEL", "FAILOVER", "main") == b"OK")
            wait_for(lambda: replication(new).get("role") == "master")  # Sentinel kills clients.
            same(replication(server)["role"], "slave")
        with Traffic(new, SEED + 1) as traffic:
            follow(server, new)
            wait_for_progress(server, traffic)
        check_copy(server, new)
        same(full_syncs(new), 0)


@test(only="quoin")
def a_shard_that_is_ahead_of_a_promoted_replica_is_noticed(_):
    """A failing command stops one shard, while the other one has applied a later command."""
    builds_cluster()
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


@test(only="quoin")
def a_full_sync_that_is_killed_begins_again(_):
    builds_cluster()
    with master_of(debian_redis(), rdb_key_save_delay=200, rdbcompression="no") as master, \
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


main()
