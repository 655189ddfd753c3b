"""BullMQ executes jobs that are stored in the server; the jobs are in programs/bullmq.mjs.
"""

import pytest

from programs import node_tests, run_node, start_node
from quoin import Server, wait_for

JOBS = 400


def test_no_acknowledged_job_is_lost_when_the_server_is_killed():
    with Server() as server:
        with start_node("bullmq.mjs", "no_acknowledged_job_is_lost", server.port, JOBS) as jobs:
            def are_done(count):
                with server.client() as client:
                    return client("ZCARD", "bull:crash:completed") >= count
            for count in (JOBS // 4, JOBS // 2):
                wait_for(lambda: are_done(count), 20, f"{count} jobs")
                server.restart(hard=True)
            jobs.wait()


@pytest.mark.parametrize("name", node_tests("bullmq.mjs"))
def test_the_program_passes(server, r, name):
    run_node("bullmq.mjs", name, server.port)
