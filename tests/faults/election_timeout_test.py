"""The directive election-timeout: stalls that are shorter move no leader, and nodes may have
different values.
"""

import os
import time

from cluster import Cluster
from preload import preloaded, rule
from quoin import same, wait_for
from resp import Error

STALL_SECONDS = 1.5  # With the default timeout, such a stall moves the leader.


def with_a_patient_first_node():
    cluster = Cluster(3, has_links=True, start=False)
    cluster[1].directives["election-timeout"] = 60000
    return cluster


def wait_until_cut_off(cluster, number):
    wait_for(lambda: "the majority is lost" in cluster[number].log(), 30, "the warning")


def test_frozen_nodes_cause_no_election_until_the_timeout_is_lowered():
    with Cluster(3, has_links=True) as cluster:
        with cluster.stable_leaders():
            leader, term = cluster.leader(), cluster.term()
            for frozen in ([leader], cluster.followers(leader)):
                for number in frozen:
                    cluster.pause(number)
                time.sleep(STALL_SECONDS)
                for number in frozen:
                    cluster.resume(number)
                with cluster.client(leader) as client:
                    same(client("SET", "k", "v"), b"OK")
                same((cluster.leader(), cluster.term()), (leader, term))
        cluster.kill(leader)
        cluster.leader(other_than=leader)


def test_a_disk_that_stalls_for_less_than_the_timeout_moves_no_leader():
    with preloaded("broken_disk.so", "BROKEN_DISK") as (cluster, rules), cluster.stable_leaders():
        leader, term = cluster.leader(), cluster.term()
        rule(rules[leader], "sync /wal/ 0")
        with cluster.client(leader) as client:
            client.send("SET", "k", "v")
            time.sleep(STALL_SECONDS)
            os.remove(rules[leader])
            same(client.read(), b"OK")
        same((cluster.leader(), cluster.term()), (leader, term))


def test_a_follower_uses_the_value_of_its_start():
    with with_a_patient_first_node() as cluster:
        cluster.start_all()
        wait_for(lambda: cluster.shard(1)["leader"] != "0", 30, "the leader")
        cluster.links.isolate(1)
        wait_until_cut_off(cluster, 1)
        assert "requesting pre-votes" not in cluster[1].log()


def test_a_replaced_leader_with_a_longer_timeout_answers_no_stale_read_and_can_stop():
    with with_a_patient_first_node() as cluster:
        cluster.start_all()
        with cluster.client(1) as reader, cluster.client(1) as writer:
            with cluster.stable_leaders():
                cluster.transfer(1)
                same(writer.pipeline(("SET", "k", "old"), ("WAIT", 2, 0)), [b"OK", 2])
                same(writer("CONFIG", "SET", "forward-timeout", 100), b"OK")
                cluster.isolate_with_writes(1, (writer, [("SET", "lost", 1)]))
            with cluster.client(cluster.leader(other_than=1)) as other:
                same(other("SET", "k", "new"), b"OK")
            reader.send("GET", "k")
            facts = cluster.shard(1)
            same((facts["role"], facts["lease"]), ("leader", "0"))
            assert not reader.has_input(0.1) or reader.read() != b"old"
        same(cluster[1].stop(), 0)
        assert "stopping anyway" not in cluster[1].log()


def test_a_leader_that_is_cut_off_warns_caches_and_load_balancers_while_its_requests_wait():
    with Cluster(3, has_links=True) as cluster, cluster.stable_leaders():
        leader = cluster.leader()
        with cluster.client(leader, protocol=3) as cache, cluster.client(leader) as reader:
            for setting in ("election-timeout", 60000), ("read-lease", "no"):
                same(reader("CONFIG", "SET", *setting), b"OK")
            same(cache.pipeline(("CLIENT", "TRACKING", "ON"), ("GET", "k")), [b"OK", None])
            cluster.links.isolate(leader)
            reader.send("GET", "k")
            assert cache.has_input(30), "the cache stays valid"
            same(list(cache.read()), [b"invalidate", None])
            wait_for(lambda: cache("ROLE")[0] == b"slave", 30, "the role of a replica")
            same(cluster.shard(leader)["role"], "leader")
            assert not reader.has_input() or reader.read().startswith(b"CLUSTERDOWN")
            cluster.links.heal()
            wait_for(lambda: cache("ROLE")[0] == b"master", 30, "the role of a master")


def test_a_leader_that_is_cut_off_refuses_requests_after_forward_timeout():
    with Cluster(3, has_links=True, replica_staleness_max=3600000) as cluster, \
            cluster.stable_leaders():
        leader = cluster.leader()
        clients = reader, writer, blocked = [cluster.client(leader, timeout=30) for _ in range(3)]
        blocked.send("BLPOP", "list", 0)
        wait_for(lambda: cluster.info(leader)["blocked_requests"] == "1", 30, "the blocked client")
        for setting in ("election-timeout", 60000), ("read-lease", "no"), ("forward-timeout", 500):
            same(reader("CONFIG", "SET", *setting), b"OK")
        cluster.links.isolate(leader)
        reader.send("GET", "k")
        writer.send("SET", "k", "v")
        for reply in reader.read(), writer.read(), reader("DBSIZE"):
            assert isinstance(reply, Error) and reply.startswith(b"CLUSTERDOWN"), reply
        wait_for(lambda: f"No majority has answered node {leader}" in cluster[leader].log(),
                 30, "the warning")
        same(cluster.shard(leader)["role"], "leader")
        assert not blocked.has_input()
        cluster.links.heal()
        wait_for(lambda: reader("CONFIG", "SET", "forward-timeout", 30000) == b"OK", 30, "a login")
        wait_for(lambda: reader("EXISTS", "k") == 0, 30, "a read")
        same(writer("RPUSH", "list", "element"), 1)
        same(blocked.read(), [b"list", b"element"])
        for client in clients:
            client.close()


def test_a_long_failover_of_the_first_shard_stops_the_other_shards():
    with Cluster(3, has_links=True, shards=2) as cluster, cluster.stable_leaders():
        first, second = cluster.leaders(2)
        for number in cluster.servers:
            with cluster.client(number) as client:
                same(client("CONFIG", "SET", "election-timeout", 60000), b"OK")
        with cluster.client(second) as client:
            same(client("GET", "a"), None)  # The key belongs to shard 1.
            same(client("CONFIG", "SET", "forward-timeout", 100), b"OK")
            cluster.kill(first)
            error = wait_for(lambda: client("GET", "a"), 30, "an error")
            assert b"its users are up to date" in error, error
        cluster.kill(*set(cluster.servers) - {first, second})  # Its CONFIG SET would wait, too.
