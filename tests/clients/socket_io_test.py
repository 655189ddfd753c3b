"""Servers of socket.io exchange their messages through the server; see programs/socket_io.mjs.
"""

import pytest

from programs import balanced_cluster, node_tests, run_node

pytestmark = pytest.mark.modes(shards="soak")


@pytest.mark.parametrize("name", node_tests("socket_io.mjs"))
def test_the_program_passes(server, r, name):
    run_node("socket_io.mjs", name, server.port)


@pytest.mark.quoin_only
def test_messages_are_exchanged_through_a_cluster():
    with balanced_cluster() as nodes:
        ports = [nodes.port(number) for number in nodes.running()]
        for name in ("sharded_adapter_in_a_cluster", "adapter_with_ioredis_in_a_cluster"):
            run_node("socket_io.mjs", name, *ports)
