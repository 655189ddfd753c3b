"""Three nodes under faults: killed, frozen, cut off, slowed, restarted in any order.

Each test runs recorded clients (lib/workloads.py) and ends with every key's history checked
for linearizability and every acknowledged write looked for. --soak multiplies the rounds.
"""

import itertools
import os
import random
import re
import statistics
import time

import pytest

from cluster import Cluster
from options import OPTIONS
from quoin import same, wait_for
from resp import Error
from storm import in_turn, leaders_of, nemesis
from workloads import Follower, Registers, Unknown

SOAK = 10 if OPTIONS.soak else 1
FAILOVERS = 30 * SOAK
SERVICE_SECONDS_MAX = 10      # without service after one fault that leaves a majority
ELECTION_SECONDS = 2          # more than any election timeout: who is cut off that long was noticed
ANSWERED_MIN = 300            # operations of a workload, or it has tested nothing
LATENCY_SECONDS_MAX = 0.25    # of a write's median, with a majority of healthy nodes


class Gaps:
    """Times without service as clients see it, told at the end. Where nobody closes connections
    (a freeze, a cut) that is mostly how long clients wait for an answer, not the election."""

    def __init__(self, what):
        self.what = what
        self.seconds = []

    def add(self, seconds):
        self.seconds.append(seconds)

    def tell(self):
        worst, median = max(self.seconds), statistics.median(self.seconds)
        print(f"{self.what}: {len(self.seconds)} times, without service median {median:.2f} s, "
              f"worst {worst:.2f} s")
        assert worst < SERVICE_SECONDS_MAX, f"{worst:.1f} s without service"


class Work(Registers):
    def finish(self):
        """Ends only when the clients have done enough."""
        self.wait_for(lambda: self.history.counts()[0] > ANSWERED_MIN, "that many answers", 60)
        super().finish()
        answered, unknown, failed = self.history.counts()
        print(f"{answered} operations answered, {unknown} of unknown outcome, {failed} refused")
        assert answered > unknown, "most outcomes are unknown"


def pass_time(draw, low, high):
    """How long a fault lasts is drawn: this is part of the fault, and not a wait for anything."""
    time.sleep(draw.uniform(low, high))


# --- Death --------------------------------------------------------------------------------------

def fail_over(cluster, rounds, shards=1):
    gaps, turns = Gaps("kill -9 of a leader"), itertools.cycle(range(shards))

    def kill_leader(cluster, leader, draw):
        killed = time.monotonic()
        cluster.kill(leader)
        gaps.add(work.wait_for_service(killed))
        leaders_of(cluster)
        cluster.restart(leader)
        pass_time(draw, 0, 0.3)
    with Work(cluster, clients=5) as work:
        nemesis(cluster, work, [kill_leader], rounds, lambda *_: cluster.leader(next(turns)))
    gaps.tell()


def test_killed_leaders_cost_no_acknowledged_write():
    """Several clusters, since one history gets harder to judge with each unknown outcome."""
    for _ in range(3):
        with Cluster(3, has_links=True) as cluster:
            fail_over(cluster, FAILOVERS // 3)


def test_killed_leaders_of_four_shards_cost_no_acknowledged_write():
    with Cluster(3, has_links=True, shards=4) as cluster:
        fail_over(cluster, 4 * SOAK, shards=4)


def test_nodes_killed_all_at_once_and_started_in_any_order_keep_everything():
    def kill_all(cluster, _node, draw):
        pass_time(draw, 0.3, 0.8)
        order = draw.sample(list(cluster.servers), 3)
        for number in draw.sample(order, 3):
            cluster.kill(number)
        cluster[order[0]].start(wait=False)
        pass_time(draw, 0, 0.5)
        cluster.start_all(order)
        pass_time(draw, 0.2, 0.4)
    with Cluster(3) as cluster:
        for _ in range(5 * SOAK):
            with Work(cluster, clients=4, patience=1) as work:
                nemesis(cluster, work, [kill_all], 1)
            with_empty_keys(cluster, work)


def with_empty_keys(cluster, work):
    """The next history starts from nothing."""
    client = Follower(cluster)
    for key in work.keys:
        client("DEL", key)
    client.close()


def test_nodes_stopped_one_after_the_other_are_not_missed():
    """As in an upgrade: SIGTERM, a start, the next one."""
    def restart(cluster, number, _draw):
        cluster.restart(number, hard=False)
        cluster.wait_until_caught_up(number)
    with Cluster(3) as cluster, Work(cluster, clients=4) as work:
        nemesis(cluster, work, [restart], 3, in_turn(*random.sample(cluster.formed, 3)))


def test_a_minority_serves_nobody():
    """Two of three are dead: nothing is acknowledged, nothing is read, and nothing is lost."""
    with Cluster(3, has_links=True) as cluster:
        client = Follower(cluster, timeout=1, patience=10)
        same(client("SET", "k", "v"), b"OK")
        client.close()  # it may be connected to a node that is killed now
        leader = cluster.leader()
        for number in cluster.followers(leader):
            cluster.kill(number)
        wait_for(lambda: cluster.claimed_leader() is None, what="the end of its leadership")
        for request in (("SET", "k", "w"), ("GET", "k"), ("SETNX", "k", "w")):
            same((request, refused_or_silent(cluster, leader, *request)), (request, True))
        cluster.start_all()
        client = Follower(cluster, timeout=1, patience=10)
        value = client("GET", "k")
        assert value in (b"v", b"w"), f"found {value}"
        client.close()


def refused_or_silent(cluster, number, *request):
    with cluster.client(number, timeout=1) as client:
        try:
            return isinstance(client(*request), Error)
        except OSError:
            return True


# --- Freezing -------------------------------------------------------------------------------------

def test_frozen_leaders_are_replaced_and_return_as_followers():
    gaps = Gaps("SIGSTOP of the leader")

    def freeze_until_replaced(cluster, leader, draw):
        stopped = time.monotonic()
        cluster.pause(leader)
        cluster.leader(other_than=leader)
        gaps.add(work.wait_for_service(stopped))
        pass_time(draw, 0, 1)
        cluster.resume(leader)
        cluster.wait_for_answers(leader)
    with Cluster(3) as cluster, Work(cluster, clients=5, timeout=1) as work:
        nemesis(cluster, work, [freeze_until_replaced], 4 * SOAK)
    gaps.tell()


def test_leaders_frozen_shortly_answer_nothing_old():
    """For about as long as an election takes: it may be over or not when the leader wakes."""
    def freeze_shortly(cluster, leader, draw):
        cluster.pause(leader)
        pass_time(draw, 0.05, 0.6)
        cluster.resume(leader)
        pass_time(draw, 0, 0.3)
    with Cluster(3) as cluster, Work(cluster, clients=5, timeout=2) as work:
        nemesis(cluster, work, [freeze_shortly], 12 * SOAK)


def test_a_read_in_the_socket_of_a_frozen_leader_gets_no_stale_reply():
    """Its lease ran out while it slept, and the clock is read after the input (L9)."""
    for _ in range(3 * SOAK):
        with Cluster(3, has_links=True) as cluster:
            answer_after_thaw(cluster, is_cut_off=False)


def test_a_thawed_leader_that_is_cut_off_sends_no_stale_reply():
    """Nothing but its own clock can say so: what its peers sent is held back."""
    for _ in range(3 * SOAK):
        with Cluster(3, has_links=True) as cluster:
            answer_after_thaw(cluster, is_cut_off=True)


def answer_after_thaw(cluster, is_cut_off):
    leader = cluster.leader()
    writer = Follower(cluster, timeout=1)
    same(writer("SET", "k", "old"), b"OK")
    same(writer("SET", "gone", "old"), b"OK")
    readers = [cluster.client(leader, timeout=20) for _ in range(3)]
    for reader in readers:
        reader("PING")
    cluster.pause(leader)
    if is_cut_off:
        cluster.links.isolate(leader)
    cluster.leader(other_than=leader)
    writer.go_elsewhere()
    write_elsewhere(writer, leader, "SET", "k", "new")
    write_elsewhere(writer, leader, "DEL", "gone")
    for reader, request in zip(readers, [("GET", "k"), ("SETNX", "gone", "late"),
                                         ("EXISTS", "gone")]):
        reader.send(*request)
    cluster.resume(leader)
    for reader, right in zip(readers, [(b"new",), (1,), (0, 1)]):
        reply = reader.read()
        assert isinstance(reply, Error) or reply in right, f"found {reply}, right is {right}"
        reader.close()
    cluster.links.heal()
    same(writer("GET", "k"), b"new")
    writer.close()


def write_elsewhere(writer, frozen, *words):
    """Followers may send us to the frozen one until they know better: that time nothing arrives,
    so both writes, whose effect is the same twice, are simply asked for again."""
    def answered():
        try:
            return writer(*words) is not None
        except Unknown:
            return False
    wait_for(answered, 30, f"an answer while node {frozen} is frozen")


# --- Cut links ------------------------------------------------------------------------------------

def under_cuts(name, cut, rounds, heals=False):
    """cut(cluster, leader, draw) again and again; service must come back while it lasts."""
    gaps = Gaps(name)

    def cut_and_heal(cluster, leader, draw):
        begin = time.monotonic()
        cut(cluster, leader, draw)
        if heals:
            pass_time(draw, 0, ELECTION_SECONDS)
            cluster.links.heal()
        gaps.add(work.wait_for_service(begin))
        if not heals:
            pass_time(draw, 0, 1)
            cluster.links.heal()
    with Cluster(3, has_links=True) as cluster:
        with Work(cluster, clients=5, timeout=1) as work:
            nemesis(cluster, work, [cut_and_heal], rounds)
        cluster.wait_until_equal()
    gaps.tell()


def test_leaders_cut_off_both_ways_are_replaced():
    under_cuts("leader isolated", lambda cluster, leader, _: cluster.links.isolate(leader),
               4 * SOAK)


def test_leaders_cut_off_for_a_moment_do_no_harm():
    under_cuts("leader isolated shortly",
               lambda cluster, leader, _: cluster.links.isolate(leader), 5 * SOAK, heals=True)


def test_leaders_that_cannot_send_are_replaced():
    def cut(cluster, leader, _draw):
        for other in cluster.followers(leader):
            cluster.links.cut_one_way(leader, other)
    under_cuts("leader not heard", cut, 3 * SOAK)


def test_leaders_that_cannot_receive_are_replaced():
    def cut(cluster, leader, _draw):
        for other in cluster.followers(leader):
            cluster.links.cut_one_way(other, leader)
    under_cuts("leader does not hear", cut, 3 * SOAK)


def test_a_follower_that_cannot_receive_does_not_disturb_the_leader():
    def cut(cluster, leader, draw):
        victim = draw.choice(cluster.followers(leader))
        for other in cluster.followers(victim):
            cluster.links.cut_one_way(other, victim)
    under_cuts("follower does not hear", cut, 3 * SOAK)


@pytest.mark.first
def test_one_link_cut_leaves_a_majority_and_service():
    """The two at its ends both reach the third."""
    def cut(cluster, _leader, draw):
        cluster.links.cut(*draw.sample(list(cluster.servers), 2))
    under_cuts("one link cut", cut, 4 * SOAK)


def test_flapping_links_do_no_harm():
    def cut(cluster, _leader, draw):
        for _ in range(draw.randint(5, 20)):
            one, other = draw.sample(list(cluster.servers), 2)
            draw.choice([cluster.links.cut, cluster.links.cut_one_way])(one, other)
            pass_time(draw, 0.01, 0.2)
            if draw.random() < 0.5:
                cluster.links.heal()
    under_cuts("flapping", cut, 4 * SOAK, heals=True)


def test_slow_links_do_no_harm():
    def cut(cluster, _leader, draw):
        for one in cluster.servers:
            for other in cluster.followers(one):
                cluster.links.slow(one, other, draw.choice([0, 0.005, 0.03]),
                                   draw.choice([None, None, 200_000]))
    under_cuts("slow links", cut, 4 * SOAK)


def test_everything_at_once_does_no_harm():
    def pile_up(cluster, _node, draw):
        for _ in range(15):
            trouble(cluster, draw)
            pass_time(draw, 0, 0.6)
            if draw.random() < 0.5:
                cluster.mend()
        cluster.mend()
    for _ in range(SOAK):
        with Cluster(3, has_links=True) as cluster:
            with Work(cluster, clients=5, timeout=1, patience=5) as work:
                nemesis(cluster, work, [pile_up], 1)
            cluster.wait_until_equal()


def trouble(cluster, draw):
    """One drawn fault on top of those there are."""
    one, other = draw.sample(list(cluster.servers), 2)
    kind = draw.choice(["kill", "pause", "cut", "one way", "isolate", "slow"])
    if kind == "kill" and cluster.runs(one):
        cluster.kill(one)
    elif kind == "pause" and cluster.runs(one) and one not in cluster.paused:
        cluster.pause(one)
    elif kind == "cut":
        cluster.links.cut(one, other)
    elif kind == "one way":
        cluster.links.cut_one_way(one, other)
    elif kind == "isolate":
        cluster.links.isolate(one)
    elif kind == "slow":
        cluster.links.slow(one, other, draw.uniform(0, 0.1))


# --- One who lags -----------------------------------------------------------------------------

def write_seconds(cluster, count=150):
    """Medians of writes one after the other."""
    client = Follower(cluster)
    client.port = cluster[cluster.leader()].port  # not one that is frozen
    client("SET", "warm", "up")
    seconds = []
    for number in range(count):
        begin = time.monotonic()
        same(client("SET", f"timed:{number}", "v"), b"OK")
        seconds.append(time.monotonic() - begin)
    client.close()
    return statistics.median(seconds), max(seconds)


def lagging(what, fault):
    with Cluster(3, has_links=True) as cluster:
        before, _ = write_seconds(cluster)
        leader = cluster.leader()
        fault(cluster, leader, cluster.followers(leader)[0])
        median, worst = write_seconds(cluster)
        print(f"{what}: a write takes {median * 1000:.2f} ms, at worst {worst * 1000:.0f} ms, "
              f"before {before * 1000:.2f} ms")
        assert median < max(LATENCY_SECONDS_MAX, 5 * before), f"{median * 1000:.0f} ms"
        same(cluster.leader(), leader)
        cluster.mend()
        cluster.wait_until_equal()


def test_a_dead_follower_slows_nobody():
    lagging("one dead", lambda cluster, _, follower: cluster.kill(follower))


def test_a_frozen_follower_slows_nobody():
    lagging("one frozen", lambda cluster, _, follower: cluster.pause(follower))


def test_a_follower_behind_slow_links_slows_nobody():
    def slow(cluster, leader, follower):
        cluster.links.slow(leader, follower, 0.15, 100_000)
        cluster.links.slow(follower, leader, 0.15, 100_000)
    lagging("one behind slow links", slow)


def test_a_large_log_entry_is_sent_only_once_over_slow_links():
    """Its last parts need longer than the leader usually waits before it sends an entry again."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=60) as client:
            for bytes_per_s, count in (10_000_000, 200), (2_500_000, 50):
                for follower in cluster.followers(leader):
                    cluster.links.slow(leader, follower, 0, bytes_per_s)
                words = [word for number in range(count)
                         for word in (f"{{t}}{number}", "x" * 100_000)]
                begin = time.monotonic()
                same(client("MSET", *words), b"OK")
                middle = time.monotonic()
                same(client("SET", "{t}next", 1), b"OK")
                seconds = time.monotonic() - middle
                assert seconds < (middle - begin) / 3, f"the next write took {seconds:.2f} s"


@pytest.mark.first
@pytest.mark.parametrize("sizes", [[40], [3, 22]], ids=["alone", "with_unflushed_rows"])
def test_a_leader_that_ends_after_a_write_that_fills_the_logs_is_replaced(sizes):
    """The followers have the last entry, but have not yet heard that it is committed. Their logs
    are full at 24 MiB, and the rows are flushed at 4 MiB."""
    with Cluster(3, maxmemory="16mb", flush_age_ms=3_600_000) as nodes:
        leader = nodes[nodes.leader()]
        with leader.client() as client:
            for size in sizes:
                same(client("SET", size, os.urandom(size << 20)), b"OK")
            leader.kill()
        for size in sizes:
            same(nodes.on_leader("STRLEN", size), size << 20)


def test_followers_apply_entries_after_maxmemory_was_raised():
    """More rows may then wait for a flush, on the followers, too."""
    with Cluster(3, has_links=True, maxmemory="100mb", flush_age_ms=60000) as cluster:
        for number in cluster.servers:
            with cluster.client(number) as client:
                same(client("CONFIG", "SET", "maxmemory", "2gb"), b"OK")
        with cluster.client(cluster.leader(), timeout=20) as client:
            for number in range(30):
                same(client("SET", f"k{number}", "x" * 1_000_000), b"OK")
        cluster.wait_until_equal(20)


def test_a_follower_that_missed_much_catches_up():
    """More than one frame's worth, so that it is sent in pieces, and then equal rows."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        follower = cluster.followers(leader)[0]
        cluster.kill(follower)
        with cluster.client(leader) as client:
            replies = client.pipeline(*[("SET", f"k{number}", "x" * 20000)
                                        for number in range(400)])
        same(set(replies), {b"OK"})
        cluster.restart(follower)
        cluster.wait_until_equal()
        cluster.kill(cluster.followers(leader)[1])
        cluster.kill(leader)
        cluster.start_all([follower, *cluster.followers(follower)])
        client = Follower(cluster)
        same(client("EXISTS", *[f"k{number}" for number in range(400)]), 400)
        client.close()


# --- One who needs all rows anew --------------------------------------------------------------

def outrun(cluster, number):
    """Writes until the leader's log begins behind what the (dead) node can have."""
    leader = cluster.leader(other_than=number)
    last = int(cluster.shard(leader)["last"])
    with cluster.client(leader) as client:
        def is_outrun():
            replies = client.pipeline(*[("SET", f"bulk:{key}", os.urandom(2000))
                                        for key in range(100)])
            same(set(replies), {b"OK"})
            return int(cluster.shard(cluster.leader())["base"]) > last
        wait_for(is_outrun, 60, "a log that begins behind it")


def test_a_node_that_gets_all_rows_anew_has_them_all():
    """Now and then killed in the middle of it; at the end it must lead by itself."""
    def fall_behind(cluster, victim, draw):
        cluster.kill(victim)
        outrun(cluster, victim)
        while draw.random() < 0.7:
            cluster[victim].start(wait=False)
            pass_time(draw, 0, 0.5)
            cluster.kill(victim)
        cluster.restart(victim)
        cluster.wait_until_caught_up(victim)
    with Cluster(3, log_tail="64kb", flush_bytes="64kb", wal_segment_size="1mb") as cluster:
        for _ in range(3 * SOAK):
            victim = random.choice(cluster.followers(cluster.leader()))
            applied = int(cluster.shard(victim)["applied"])
            with Work(cluster, clients=3) as work:
                nemesis(cluster, work, [fall_behind], 1, in_turn(victim))
            cluster.wait_until_equal()
            assert was_given_rows(cluster, victim, applied), "it got the entries instead"
            lead_by_itself(cluster, victim)
            with_empty_keys(cluster, work)


def was_given_rows(cluster, number, applied):
    """As of a later index than it died with. Asked of those who gave them: it may have been killed
    when it had them all and had not told yet."""
    found = []
    for server in cluster.servers.values():
        with open(server.log_path, errors="replace") as file:
            found += re.findall(rf"sending a snapshot as of index (\d+) to node {number}\b",
                                file.read())
    return any(int(index) > applied for index in found)


def lead_by_itself(cluster, number):
    """Leaders are killed until it leads; then it answers as the others did."""
    before = bulk(cluster)
    while cluster.claimed_leader() != number:
        leader = cluster.leader()
        if leader != number:
            cluster.kill(leader)
            cluster.leader(other_than=leader)
            cluster.restart(leader)
    assert bulk(cluster) == before, "other values"


def bulk(cluster):
    client = Follower(cluster)
    try:
        return client("MGET", *[f"bulk:{key}" for key in range(100)])
    finally:
        client.close()


# --- One long command -------------------------------------------------------------------------

def test_a_long_command_on_the_leader_causes_no_election():
    """Keepalives show that the leader lives while its loop does not turn."""
    with Cluster(3, has_links=True) as cluster:
        leader, term = cluster.leader(), cluster.term()
        with cluster.client(leader, timeout=20) as client:
            begin = time.monotonic()
            same(client("DEBUG", "SLEEP", "3"), b"OK")
            assert time.monotonic() - begin >= 3
            reply = client("SET", "k", "v")
        same(reply, b"OK")
        same((cluster.leader(), cluster.term()), (leader, term))


def test_while_a_leader_runs_a_long_command_others_wait_and_lose_nothing():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with Work(cluster, clients=4, timeout=10) as work, \
                cluster.client(leader, timeout=20) as client:
            client("DEBUG", "SLEEP", 2)
            work.wait_for_service(time.monotonic())
            same(cluster.leader(), leader)
