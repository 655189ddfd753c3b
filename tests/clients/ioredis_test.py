"""The client library ioredis; see programs/ioredis.mjs."""

import pytest

from cluster import Cluster
from programs import balanced_cluster, node_tests, run_node, start_node
from quoin import wait_for


@pytest.mark.parametrize("name", node_tests("ioredis.mjs"))
def test_the_program_passes(server, r, name):
    run_node("ioredis.mjs", name, server.port)


@pytest.mark.quoin_only
def test_increments_with_tokens_are_counted_once_across_restarts(server, r):
    count = 3000
    with start_node("ioredis.mjs", "increments_with_tokens_are_counted_once", server.port,
                    count) as program:
        for size in range(500, count, 700):
            with server.client() as client:
                wait_for(lambda: int(client("GET", "n") or 0) > size, what="some increments")
            server.restart(hard=True)
        program.wait()


@pytest.mark.quoin_only
def test_a_list_of_addresses_leads_to_a_node_that_works():
    count = 1000
    with Cluster(3) as nodes:
        with start_node("ioredis.mjs", "a_list_of_addresses", count,
                        *(nodes.port(number) for number in (1, 2, 3))) as program:
            for victim, size in zip((1, 2, 3), range(200, count, 250)):
                wait_for(lambda: int(nodes.on_leader("GET", "n") or 0) > size, 30, "increments")
                nodes[victim].kill()
                nodes[victim].start(wait=False)
                nodes.wait_for_answers(victim)
            program.wait()


@pytest.mark.quoin_only
def test_a_cluster_keeps_acknowledged_writes_when_a_node_is_killed():
    with balanced_cluster() as nodes:
        ports = [nodes.port(number) for number in nodes.running()]
        run_node("ioredis.mjs", "keys_of_all_slots_in_a_cluster", *ports)
        size = nodes.on_leader("DBSIZE")
        with start_node("ioredis.mjs", "no_acknowledged_write_is_lost_in_a_cluster",
                        *ports) as program:
            wait_for(lambda: nodes.on_leader("DBSIZE") > size + 50, what="some writes")
            nodes[nodes.leader()].restart(hard=True)
            program.wait()
