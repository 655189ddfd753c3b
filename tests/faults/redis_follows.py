#!/usr/bin/env python3
"""A real Redis follows a cluster under random writes, while leaders and its own master are killed.
With QUOIN_SOAK=1, all reference servers do so, for more rounds."""

import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

import following  # noqa: E402
from all_types import Writing, fill, same_data  # noqa: E402
from nodes import Nodes  # noqa: E402
from quoin import main, same, test  # noqa: E402
from references import debian_redis, references  # noqa: E402
from replica import catch_up, follow, wait_for_link  # noqa: E402

IS_SOAK = os.environ.get("QUOIN_SOAK") == "1"
ROUNDS = 8 if IS_SOAK else 1
SEED = random.randrange(1 << 30) if IS_SOAK else 1
TARGETS = [one for one in references() if one.has_functions] if IS_SOAK else [debian_redis()]


def cluster(shards):
    return Nodes(3, **{"shards": shards, "cluster-enabled": "no", "flush-bytes": "256kb"})


def running_ports(nodes):
    return lambda: [nodes.port(number) for number in nodes.servers]


def count_copies(redis):
    return redis.log().count("Full resync from")


def kill_and_restart(nodes, victim, writing):
    nodes[victim].kill()
    writing.wait_for_more()
    nodes.start(victim)


@test
def redis_follows_through_failovers_and_at_other_nodes_with_one_copy(_):
    print(f"# seed {SEED}")
    for target in TARGETS:
        with cluster(3) as nodes, target.server() as redis:
            with nodes[1].client() as r:
                fill(r)
            with Writing(running_ports(nodes), SEED) as writing:
                for number in range(ROUNDS):
                    leader = nodes.leader(number % 3)
                    follow(redis, nodes.port(leader % 3 + 1))
                    wait_for_link(redis)
                    kill_and_restart(nodes, leader, writing)

                    master = leader % 3 + 1  # Redis moves to the node that has just started.
                    nodes[master].kill()
                    follow(redis, nodes.port(leader))
                    writing.wait_for_more()
                    wait_for_link(redis)
                    nodes.start(master)
            with nodes[leader].client() as r, redis.client() as client:
                catch_up(r, client)
                assert same_data(r, client) > 10
            same(count_copies(redis), 1)
            assert "CRITICAL" not in redis.log(), redis.log()


@test
def a_round_trip_from_redis_to_quoin_to_redis_ends_with_equal_data(_):
    """The second Redis follows while the cluster still follows the first one, and afterwards."""
    for target in TARGETS:
        with following.master_of(target) as first, cluster(3) as nodes, target.server() as second:
            with first.client() as client:
                fill(client)
            with following.Traffic(first, SEED) as traffic:
                following.follow(nodes[1], first)
                for number in range(ROUNDS):
                    leader = nodes.leader(number % 3)
                    follow(second, nodes.port(leader % 3 + 1))
                    wait_for_link(second)
                    kill_and_restart(nodes, leader, traffic)
            following.catch_up(nodes[1], first)  # Each shard imports at its own pace.
            with first.client() as start, second.client() as end:
                catch_up(start, end)
                assert same_data(start, end, following.replicated_contents) > 10

            same(nodes.on_leader("REPLICAOF", "NO", "ONE"), b"OK")
            with Writing(running_ports(nodes), SEED + 1) as writing:
                for number in range(ROUNDS):
                    leader = nodes.leader(number % 3)
                    follow(second, nodes.port(leader % 3 + 1))
                    kill_and_restart(nodes, leader, writing)
            with nodes[leader].client() as r, second.client() as end:
                catch_up(r, end)
                same(end("REPLICAOF", "NO", "ONE"), b"OK")
                assert same_data(r, end) > 10
            same(count_copies(second), 1)
            assert "CRITICAL" not in second.log(), second.log()


main()
