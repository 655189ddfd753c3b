#!/usr/bin/env python3
"""A node forwards writes, loses their answers, and then receives a snapshot instead of their log
entries. Its clients get their replies nevertheless, from the receipts of the shard. QUOIN_SOAK runs
more rounds.
"""

import os
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from cluster import Cluster  # noqa: E402
from links import FORWARD  # noqa: E402
from quoin import main, same, test, wait_for  # noqa: E402
from resp import Error  # noqa: E402

ROUNDS = 10 if os.environ.get("QUOIN_SOAK") else 1
CLIENTS, PIPELINE = 6, 5
PATIENCE_SECONDS = 300
DIRECTIVES = dict(log_tail="64kb", forward_timeout=PATIENCE_SECONDS * 1000)
HOME, OTHERS = 3, (1, 2)


class Counter(threading.Thread):
    """Increments a key of its own through the home, and keeps all replies."""

    def __init__(self, cluster, number):
        super().__init__(daemon=True)
        self.client = cluster.client(HOME, timeout=PATIENCE_SECONDS)
        self.key, self.replies, self.is_over = f"counter:{number}", [], False
        self.start()

    def run(self):
        while not self.is_over:
            self.replies += self.client.pipeline(*[("INCR", self.key)] * PIPELINE)


def wait_for_replies(counters):
    goals = [len(counter.replies) + 2 * PIPELINE for counter in counters]
    wait_for(lambda: all(len(counter.replies) >= goal for counter, goal in zip(counters, goals)),
             60, "replies for all clients")


def facts(cluster, number):
    return wait_for(lambda: cluster.shard(number), 60, f"an answer of node {number}")


def snapshots_received(cluster):
    return int(wait_for(lambda: cluster.info(HOME, "raft"), 60, "INFO")["snapshots_received"])


def cut_off_home(cluster, counters):
    """From now on the home receives nothing, while its requests still arrive."""
    while True:
        if cluster.wait_for_leader() == HOME:
            cluster.transfer(OTHERS[0])
        wait_for_replies(counters)
        for other in OTHERS:
            cluster.links.cut_one_way(other, HOME)
        if facts(cluster, HOME)["role"] != "leader":
            return
        cluster.links.heal()


def compact_logs(cluster):
    """Writes until the logs of the other nodes begin behind the end of the home's log."""
    last = int(facts(cluster, HOME)["last"])

    def is_compacted():
        with cluster.client(cluster.wait_for_leader(), timeout=60) as client:
            client.pipeline(*[("SET", f"filler:{i}", b"x" * 20000) for i in range(10)])
        for other in OTHERS:
            with cluster.client(other, timeout=60) as client:
                client("RAFT", "SNAPSHOT")
        return all(int(facts(cluster, other)["base"]) > last + 1 for other in OTHERS)
    wait_for(is_compacted, 60, "compacted logs")


def restart_others(cluster):
    """The receipts then come from LevelDB."""
    for other in OTHERS:
        cluster.kill9(other)
    cluster.start()


def run_storm(end_round):
    with Cluster(3, **DIRECTIVES) as cluster:
        counters = [Counter(cluster, number) for number in range(CLIENTS)]
        for _ in range(ROUNDS):
            cut_off_home(cluster, counters)
            before = snapshots_received(cluster)
            compact_logs(cluster)
            cluster.links.reset(HOME)
            end_round(cluster, lambda: snapshots_received(cluster) > before)
            wait_for_replies(counters)
        for counter in counters:
            counter.is_over = True
        for counter in counters:
            counter.join()
        replies = [reply for counter in counters for reply in counter.replies]
        errors = [reply for reply in replies if isinstance(reply, Error)]
        unknown = sum("INDETERMINATE" in repr(error) for error in errors)
        print(f"# {len(replies)} writes, {ROUNDS} snapshots, {unknown} times INDETERMINATE")
        same(errors[:1], [])
        for counter in counters:
            same(counter.replies, list(range(1, len(counter.replies) + 1)))
            same(int(counter.client("GET", counter.key)), len(counter.replies))


@test
def a_home_that_needs_a_snapshot_gets_its_replies_from_restarted_members(_):
    def end_round(cluster, has_snapshot):
        restart_others(cluster)
        cluster.links.heal()
        wait_for(has_snapshot, 60, "a snapshot")
    run_storm(end_round)


@test
def a_home_that_becomes_the_leader_finds_its_receipts_in_the_snapshot(_):
    def end_round(cluster, has_snapshot):
        for other in OTHERS:
            cluster.links.cut_channel(other, HOME, FORWARD)
            cluster.links.change(other, HOME, is_cut=False)
        wait_for(has_snapshot, 60, "a snapshot")
        cluster.transfer(HOME)
        cluster.links.heal()
    run_storm(end_round)


main()
