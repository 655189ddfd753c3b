"""ioredis with scaleReads and node-redis with useReplicas read from followers, after restarts and
at a new leader.
"""

import os
import select
import subprocess

import pytest

from cluster import Cluster
from programs import PROGRAMS, check_node_packages
from quoin import same, wait_for

pytestmark = pytest.mark.quoin_only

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


def test_clients_read_from_replicas_in_every_state_of_a_cluster():
    with Cluster(3, cluster_node_timeout=1000, cluster_enabled="yes") as nodes, \
            Clients(nodes) as clients:
        others = [number for number in (1, 2, 3) if number != nodes.leader()]
        clients("write 1")
        nodes.wait_until_equal()
        for _ in range(5):
            clients("read 1")
        # All ten of ioredis; node-redis takes turns, the master included.
        same(sum(gets(nodes, number) for number in others) >= 10, True)

        for number in others:
            nodes[number].restart(hard=True)
            nodes.wait_until_equal()
            clients("read 1")
        clients("write 2")
        same(nodes.ask_leader("RAFT", "TRANSFER", 0, others[0]), b"OK")
        wait_for(lambda: nodes.leader() == others[0], what="the new leader")
        nodes.wait_until_equal()
        clients("read 1")
        clients("write 3")
        nodes.wait_until_equal()
        clients("read 3")
