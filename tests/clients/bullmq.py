#!/usr/bin/env python3
"""BullMQ executes jobs that are stored in the server; the jobs are in programs/bullmq.mjs.
"""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from programs import node_tests, start_node  # noqa: E402
from quoin import Server, main, test, wait_for  # noqa: E402

JOBS = 400


@test
def no_acknowledged_job_is_lost_when_the_server_is_killed(_):
    with Server() as server:
        with start_node("bullmq.mjs", "no_acknowledged_job_is_lost", server.port, JOBS) as jobs:
            def are_done(count):
                with server.client() as client:
                    return client("ZCARD", "bull:crash:completed") >= count
            for count in (JOBS // 4, JOBS // 2):
                wait_for(lambda: are_done(count), 20, f"{count} jobs")
                server.restart(hard=True)
            jobs.wait()


node_tests("bullmq.mjs")

if __name__ == "__main__":
    main()
