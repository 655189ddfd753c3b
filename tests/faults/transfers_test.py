"""A transfer of leadership under load needs no election timeout. It would need one if the leader
extended its log after TIMEOUT_NOW, because the other voters then refuse the successor."""

import pytest

from cluster import Cluster
from options import OPTIONS
from quoin import ask, same, wait_for
from storm import Workload
from workloads import Writer

pytestmark = pytest.mark.sanitizers("asan")

# It runs for ARGV[1] seconds, and is suspended after each 5 ms.
SLOW_SCRIPT = """local begin = os.clock()
                 while os.clock() < begin + ARGV[1] do end
                 return redis.call('INCR', KEYS[1])"""
LOADS = {"writes": [],
         "scripts": [("EVAL", SLOW_SCRIPT, 1, "slow", 0.006)],
         "expiries": [("SET", f"short{number}", 1, "PX", number + 1) for number in range(5)],
         "transactions": [("MSET", *"a1b2c3d4")]}


def transfer(cluster):
    """Returns whether the successor has "won" or "lost" the next term, or None after a refusal."""
    leader, line = wait_for(lambda: cluster.claims().get(0), what="a leader")
    successor = leader % 3 + 1
    with cluster.client(leader) as client:
        if client("RAFT", "TRANSFER", 0, successor) != b"OK":
            return None

    def find_next_leader():
        number, later = cluster.claims().get(0, (leader, line))
        return later["term"] != line["term"] and (number, int(later["term"]))
    found = wait_for(find_next_leader, what="the next leader")
    return "won" if found == (successor, int(line["term"]) + 1) else "lost"


@pytest.mark.parametrize("load", LOADS)
def test_the_successor_wins_its_election(load):
    """A stall of the machine may spoil single transfers."""
    count = 500 if OPTIONS.soak else 100
    with Cluster(3, shards=2 if load == "transactions" else 1, balance_leaders="no") as cluster, \
            Workload(*(Writer(cluster, *LOADS[load], counter=name) for name in "xyz")):
        for number in cluster.running():
            with cluster.client(number) as client:
                ask(client, "CONFIG SET election-timeout 2000", "OK")
        lost = 0
        for done in range(1, count + 1):
            lost += wait_for(lambda: transfer(cluster), what="a transfer") == "lost"
            assert lost <= count // 100, f"{lost} of {done} transfers have failed"


def test_the_wait_for_a_failed_transfer_does_not_count_as_the_time_of_a_script():
    """Otherwise the script would exceed the threshold, and not be repeated in the next term."""
    with Cluster(3, busy_reply_threshold=550) as cluster:
        leader = cluster.leader()
        successor = leader % 3 + 1
        with cluster.client(leader) as client, cluster.client(leader) as operator:
            cluster.pause(successor)
            client.send("EVAL", SLOW_SCRIPT, 1, "slow", 0.05)
            ask(operator, "PING", "PONG")
            operator("RAFT", "TRANSFER", 0, successor)
            same(client.read(), 1)
