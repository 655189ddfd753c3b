"""A node forwards writes, loses their answers, and then receives a snapshot instead of their log
entries. Its clients get their replies nevertheless, from the receipts of the shard. If the node
was the leader, the lineage of the snapshot shows the fate of its writes. --soak runs more rounds.
"""

import pytest

from cluster import Cluster
from links import FORWARD
from options import OPTIONS
from quoin import same, wait_for
from storm import Resident, Workload, in_turn, nemesis

ROUNDS = 10 if OPTIONS.soak else 1
CLIENTS, PIPELINE = 6, 5
PATIENCE_SECONDS = 300
DIRECTIVES = dict(log_tail="64kb", forward_timeout=PATIENCE_SECONDS * 1000)
ORIGIN, OTHERS = 3, (1, 2)


class Counter(Resident):
    """Increments a key of its own through the origin. Each increment must count once."""

    def __init__(self, cluster, number):
        super().__init__(f"counter:{number}", cluster, ORIGIN, PATIENCE_SECONDS)

    def live(self, _life):
        count = self.steps * PIPELINE
        same(self.client.pipeline(*[("INCR", self.name)] * PIPELINE),
             list(range(count + 1, count + PIPELINE + 1)))

    def check(self):
        with self.cluster.client(ORIGIN, timeout=PATIENCE_SECONDS) as client:
            same(int(client("GET", self.name)), self.steps * PIPELINE)


def facts(cluster, number):
    return wait_for(lambda: cluster.shard(number), 60, f"an answer of node {number}")


def snapshots_received(cluster):
    return int(wait_for(lambda: cluster.info(ORIGIN, "raft"), 60, "INFO")["snapshots_received"])


def cut_off_origin(cluster, counters):
    """From now on the origin receives nothing, while its requests still arrive."""
    while True:
        if cluster.leader() == ORIGIN:
            cluster.transfer(OTHERS[0])
        counters.wait_for_steps()
        for other in OTHERS:
            cluster.links.cut_one_way(other, ORIGIN)
        if facts(cluster, ORIGIN)["role"] != "leader":
            return
        cluster.links.heal()


def compact_logs(cluster):
    """Writes until the logs of the other nodes begin behind the end of the origin's log."""
    last = int(facts(cluster, ORIGIN)["last"])

    def is_compacted():
        with cluster.client(cluster.leader(), timeout=60) as client:
            client.pipeline(*[("SET", f"filler:{i}", b"x" * 20000) for i in range(10)])
        for other in OTHERS:
            with cluster.client(other, timeout=60) as client:
                client("RAFT", "SNAPSHOT")
        return all(int(facts(cluster, other)["base"]) > last + 1 for other in OTHERS)
    wait_for(is_compacted, 60, "compacted logs")


def restart_others(cluster):
    """The receipts then come from LevelDB."""
    for other in OTHERS:
        cluster.kill(other)
    cluster.start_all()


def run_storm(end_round, cut_off=cut_off_origin):
    def outrun_origin(cluster, _origin, _draw):
        cut_off(cluster, counters)
        before = snapshots_received(cluster)
        compact_logs(cluster)
        cluster.links.reset(ORIGIN)
        end_round(cluster, lambda: snapshots_received(cluster) > before)
    with Cluster(3, has_links=True, **DIRECTIVES) as cluster, \
            Workload(*(Counter(cluster, number) for number in range(CLIENTS))) as counters:
        nemesis(cluster, counters, [outrun_origin], ROUNDS, in_turn(ORIGIN))


def test_an_origin_that_needs_a_snapshot_gets_its_replies_from_restarted_members():
    def end_round(cluster, has_snapshot):
        restart_others(cluster)
        cluster.links.heal()
        wait_for(has_snapshot, 60, "a snapshot")
    run_storm(end_round)


def test_an_origin_that_becomes_the_leader_finds_its_receipts_in_the_snapshot():
    def end_round(cluster, has_snapshot):
        for other in OTHERS:
            cluster.links.cut_channel(other, ORIGIN, FORWARD)
            cluster.links.change(other, ORIGIN, is_cut=False)
        wait_for(has_snapshot, 60, "a snapshot")
        cluster.transfer(ORIGIN)
        cluster.links.heal()
    run_storm(end_round)


@pytest.mark.parametrize("are_committed", [True, False])
def test_a_deposed_leader_finds_the_fate_of_its_writes_in_the_snapshot(are_committed):
    def depose(cluster, counters):
        cluster.transfer(ORIGIN)
        counters.wait_for_steps()
        for other in OTHERS:
            (cluster.links.cut_one_way if are_committed else cluster.links.cut)(other, ORIGIN)
        wait_for(lambda: facts(cluster, ORIGIN)["role"] != "leader", 60, "its resignation")

    def end_round(cluster, has_snapshot):
        cluster.links.heal()
        wait_for(has_snapshot, 60, "a snapshot")
    run_storm(end_round, depose)
