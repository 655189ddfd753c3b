"""A real Redis follows a cluster under random writes, while leaders and its own master are killed.
With --soak, all reference servers do so, for more rounds."""

import pytest

import following
from all_types import Writing, fill, same_data
from cluster import Cluster
from options import OPTIONS
from quoin import same
from references import debian_redis, references
from replica import catch_up, follow, wait_for_link
from storm import Workload, nemesis, the_leaders_in_turn

ROUNDS = 8 if OPTIONS.soak else 1


def targets():
    return [one for one in references() if one.has_functions] if OPTIONS.soak else [debian_redis()]


def cluster(shards):
    return Cluster(3, **{"shards": shards, "flush-bytes": "256kb"})


def running_ports(nodes):
    return lambda: [nodes.port(number) for number in nodes.servers]


def count_copies(redis):
    return redis.log().count("Full resync from")


def lose_leaders(nodes, writing, redis, waits_for_link=True, then=None):
    """In each round, `redis` follows a node, and another one is killed, which leads a shard."""
    def kill_leader(nodes, leader, _draw):
        follow(redis, nodes.port(leader % 3 + 1))
        if waits_for_link:
            wait_for_link(redis)
        nodes.kill(leader)
        writing.wait_for_more()
        nodes.start(leader)
        if then:
            then(leader)
    nemesis(nodes, Workload(writing), [kill_leader], ROUNDS, the_leaders_in_turn(0, 1, 2))


def test_redis_follows_through_failovers_and_at_other_nodes_with_one_copy():
    def move_to(returned):
        """The master of Redis is killed, and Redis moves to the node that has just started."""
        master = returned % 3 + 1
        nodes.kill(master)
        follow(redis, nodes.port(returned))
        writing.wait_for_more()
        wait_for_link(redis)
        nodes.start(master)

    for target in targets():
        with cluster(3) as nodes, target.server() as redis:
            with nodes[1].client() as r:
                fill(r)
            with Writing(running_ports(nodes), OPTIONS.seed) as writing:
                lose_leaders(nodes, writing, redis, then=move_to)
            with nodes[1].client() as r, redis.client() as client:
                catch_up(r, client)
                assert same_data(r, client) > 10
            same(count_copies(redis), 1)
            assert "CRITICAL" not in redis.log(), redis.log()


@pytest.mark.first
def test_a_round_trip_from_redis_to_quoin_to_redis_ends_with_equal_data():
    """The second Redis follows while the cluster still follows the first one, and afterwards."""
    for target in targets():
        with following.master_of(target) as first, cluster(3) as nodes, target.server() as second:
            with first.client() as client:
                fill(client)
            with following.Traffic(first, OPTIONS.seed) as traffic:
                following.follow(nodes[1], first)
                lose_leaders(nodes, traffic, second)
            following.catch_up(nodes[1], first)  # Each shard imports at its own pace.
            with first.client() as start, second.client() as end:
                catch_up(start, end)
                assert same_data(start, end, following.replicated_contents) > 10

            same(nodes.on_leader("REPLICAOF", "NO", "ONE"), b"OK")
            with Writing(running_ports(nodes), OPTIONS.seed + 1) as writing:
                lose_leaders(nodes, writing, second, waits_for_link=False)
            with nodes[1].client() as r, second.client() as end:
                catch_up(r, end)
                same(end("REPLICAOF", "NO", "ONE"), b"OK")
                assert same_data(r, end) > 10
            same(count_copies(second), 1)
            assert "CRITICAL" not in second.log(), second.log()
