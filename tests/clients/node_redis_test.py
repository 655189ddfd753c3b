"""The client library node-redis; see programs/node_redis.mjs."""

import pytest

from cluster import Cluster
from programs import balanced_cluster, node_tests, run_node

pytestmark = pytest.mark.modes(shards="soak")


@pytest.mark.parametrize("name", node_tests("node_redis.mjs"))
def test_the_program_passes(server, r, name):
    run_node("node_redis.mjs", name, server.port)


@pytest.mark.quoin_only
def test_keys_of_all_slots_in_a_cluster():
    with balanced_cluster() as nodes:
        ports = [nodes.port(number) for number in nodes.running()]
        run_node("node_redis.mjs", "keys_of_all_slots_in_a_cluster", *ports)


@pytest.mark.quoin_only
def test_a_caching_client_of_a_follower_reads_its_own_writes():
    with Cluster(3) as nodes:
        follower = next(number for number in nodes.running() if number != nodes.leader())
        run_node("node_redis.mjs", "a_caching_client_reads_its_own_writes", nodes.port(follower))
