"""Express keeps its sessions in the server; see programs/express_sessions.mjs."""

import pytest

from programs import node_tests, run_node

pytestmark = pytest.mark.modes(shards="soak")


@pytest.mark.parametrize("name", node_tests("express_sessions.mjs"))
def test_the_program_passes(server, r, name):
    run_node("express_sessions.mjs", name, server.port)
