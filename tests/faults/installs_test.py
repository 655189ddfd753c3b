"""Members that were away: those whom the others' logs still reach get entries, the others all rows,
and whoever leads meanwhile goes on serving.
"""

import os
import signal
import time

import pytest

from cluster import Cluster
from quoin import same, wait_for
from storm import Worker
from work import TURN_STEPS, longest_turn
from workloads import Follower, Unknown

KEPT_SECONDS = 4    # MEMBER_STILL_US in src/raft/snapshot/log_retention.c, less one second
MB = 1 << 20


def write(client, values):
    """Until it is known to be done: once more does no harm."""
    while True:
        try:
            same(client("MSET", *[word for pair in values.items() for word in pair]), b"OK")
            return
        except Unknown:
            continue


class Load(Worker):
    """Writes values of one size all the time, whoever leads."""

    def __init__(self, cluster, size):
        super().__init__("load")
        self.client, self.size = Follower(cluster, timeout=20, patience=60), size

    @property
    def written(self):
        return 50 * self.steps

    def step(self):
        write(self.client, {f"load:{(self.written + i) % 5000}": b"x" * self.size
                            for i in range(50)})

    def close(self):
        self.client.close()


def fill(cluster, megabytes):
    client = Follower(cluster, timeout=20, patience=60)
    for number in range(megabytes * 10):
        write(client, {f"k{number}:{i}": os.urandom(1000) for i in range(100)})
    client.close()
    with cluster.client(cluster.leader()) as leader:
        same(leader("RAFT", "SNAPSHOT"), b"OK")


def installs(cluster, what):
    """Of all nodes: on a busy machine another may lead in the middle."""
    infos = [cluster.info(number, "raft") for number in cluster.servers if cluster.runs(number)]
    return sum(int(info[f"snapshots_{what}"]) for info in infos if info)


def was_told(cluster, text):
    return any(text in server.log() for server in cluster.servers.values())


def leave_behind(cluster, megabytes):
    """Takes a follower down, writes until the others' logs begin behind it; returns who it is."""
    leader = cluster.leader()
    away = cluster.followers(leader)[0]
    cluster.kill(away)
    fill(cluster, megabytes)
    wait_for(lambda: int(cluster.shard(cluster.leader())["base"]) > 100, 60,
             "a log that begins behind it")
    return away


def keeps_up(cluster, number):
    """It has applied all but the newest entries. False also when either is too busy to answer."""
    own, leader = cluster.shard(number), cluster.shard(cluster.leader())
    return own and leader and int(own["applied"]) + 50 > int(leader["last"])


@pytest.mark.soak
def test_no_turn_is_long_because_of_an_install():
    """Rows leave in chunks, and what was written meanwhile does not follow them all at once."""
    with Cluster(3, has_links=True, counting=True, log_tail="1mb") as cluster:
        away = leave_behind(cluster, 40)
        others = [number for number in cluster.servers if number != away]
        term = cluster.term()
        with Load(cluster, 8000) as load:
            load.wait_for_steps(21)
            for number in others:
                with cluster.client(number) as client:
                    same(client("CONFIG", "RESETSTAT"), b"OK")
            before = load.written
            cluster[away].start(wait=False)
            wait_for(lambda: installs(cluster, "received") > 0, 120, "an install")
            written = load.written - before
            wait_for(lambda: keeps_up(cluster, away), 120, "a member that keeps up under load")
            longest = 0
            for number in others:
                with cluster.client(number, timeout=60) as client:
                    longest = max(longest, longest_turn(client))
        print(f"longest turn {longest} steps, {written * 8000 // MB} MB written meanwhile")
        assert longest <= TURN_STEPS, f"a turn took {longest} steps"
        assert installs(cluster, "received") <= 1 + cluster.term() - term, "rows came again"


def test_a_restart_of_all_nodes_one_after_the_other_copies_no_rows():
    """Who stopped first lacks what the others wrote before they stopped, too."""
    with Cluster(3, has_links=True) as cluster:
        fill(cluster, 10)
        for leader_first in (True, False):
            cluster.wait_until_equal()
            leader = cluster.leader()
            others = cluster.followers(leader)
            order = [leader, *others] if leader_first else [*others, leader]
            for number in order:
                same(cluster[number].stop(), 0)
                time.sleep(0.7)  # for an election, whose entry the stopped one lacks
            cluster.start_all()
            cluster.wait_until_equal()
            same(installs(cluster, "received"), 0)


def test_a_member_that_pauses_under_load_gets_entries_and_no_rows():
    """However little the tail is: what it lacks is on its way already, or soon."""
    with Cluster(3, has_links=True, log_tail="64kb") as cluster:
        leader = cluster.leader()
        paused = cluster.followers(leader)[0]
        with Load(cluster, 8000) as load, cluster.client(leader) as client:
            load.wait_for_steps(21)
            pauses = []
            for _ in range(3):
                cluster[paused].process.send_signal(signal.SIGSTOP)
                begin = time.monotonic()
                try:
                    load.wait_for_steps(3)
                    same(client("RAFT", "SNAPSHOT"), b"OK")  # now the log could be cut
                    time.sleep(0.3)
                finally:
                    cluster[paused].process.send_signal(signal.SIGCONT)
                pauses.append(time.monotonic() - begin)
                wait_for(lambda: keeps_up(cluster, paused), 60, "a member that keeps up again")
        # After 5 s without progress, a leader keeps no log for a member. A busy machine can make a
        # pause that long.
        long_pauses = sum(pause > KEPT_SECONDS for pause in pauses)
        assert installs(cluster, "received") <= long_pauses, f"pauses of {pauses} s"


@pytest.mark.soak
def test_the_log_tail_does_not_count_towards_install_log_max():
    with Cluster(3, has_links=True, log_tail="64mb", install_log_max="16mb") as cluster:
        away = leave_behind(cluster, 90)
        log_size = int(cluster.shard(cluster.leader())["log_bytes"])
        assert log_size > 32 * MB, f"a tail of {log_size} bytes shows nothing"
        cluster.restart(away)
        cluster.wait_until_caught_up(away)
        assert installs(cluster, "received") > 0
        assert not was_told(cluster, "grew over install-log-max")


def test_an_install_is_aborted_at_install_log_max_and_repeated_later():
    with Cluster(3, has_links=True, log_tail="64kb", install_log_max="16mb") as cluster:
        away = leave_behind(cluster, 30)
        for other in cluster.servers:
            if other != away:
                cluster.links.slow(other, away, 0, 1 * MB)
        cluster[away].start(wait=False)
        wait_for(lambda: installs(cluster, "sending") > 0, 60, "an install")
        with Load(cluster, 20000) as load:
            load.wait_for(lambda: was_told(cluster, "grew over install-log-max"),
                          "an install that is given up")
        assert installs(cluster, "aborted") > 0
        cluster.links.heal()
        cluster.wait_until_caught_up(away, 100)
        assert installs(cluster, "received") > 0
