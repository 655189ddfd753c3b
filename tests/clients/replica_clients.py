#!/usr/bin/env python3
"""ioredis with scaleReads and node-redis with useReplicas read from followers, after restarts and
at a new leader.
"""

import os
import select
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from nodes import Nodes  # noqa: E402
from programs import PROGRAMS, check_node_packages  # noqa: E402
from quoin import main, same, test, wait_for  # noqa: E402

STEP_SECONDS = 30


class Clients:
    """The two of them in one process, see programs/replica_clients.mjs."""

    def __init__(self, nodes):
        check_node_packages()
        script = os.path.join(PROGRAMS, "replica_clients.mjs")
        ports = [str(nodes.port(number)) for number in nodes.running()]
        self.process = subprocess.Popen(["node", script, *ports], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def __call__(self, step):
        self.process.stdin.write(f"{step}\n")
        self.process.stdin.flush()
        is_there, _, _ = select.select([self.process.stdout], [], [], STEP_SECONDS)
        assert is_there, f"{step} was not done in {STEP_SECONDS} s"
        same(self.process.stdout.readline().strip(), "ok")


def gets(nodes, number):
    """How many GETs that node has answered since it started."""
    return int(nodes[number].info("commandstats").get("cmdstat_get", "calls=0,").split(",")[0][6:])


@test(only="quoin")
def clients_read_from_replicas_in_every_state_of_a_cluster(_):
    with Nodes(3, cluster_node_timeout=1000) as nodes, Clients(nodes) as clients:
        others = [number for number in (1, 2, 3) if number != nodes.leader()]
        clients("write 1")
        nodes.wait_until_alike()
        for _ in range(5):
            clients("read 1")
        # All ten of ioredis; node-redis takes turns, the master included.
        same(sum(gets(nodes, number) for number in others) >= 10, True)

        for number in others:
            nodes[number].restart(hard=True)
            nodes.wait_until_alike()
            clients("read 1")
        clients("write 2")
        same(nodes.ask_leader("RAFT", "TRANSFER", 0, others[0]), b"OK")
        wait_for(lambda: nodes.leader() == others[0], what="the new leader")
        nodes.wait_until_alike()
        clients("read 1")
        clients("write 3")
        nodes.wait_until_alike()
        clients("read 3")


if __name__ == "__main__":
    main()
