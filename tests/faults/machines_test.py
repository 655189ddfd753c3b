"""What happens to the machines of a cluster: disks that do not answer, rows and logs that are gone,
clocks that are an hour off, values larger than what goes over a link at once, members that change
while others die.
"""

import contextlib
import os
import shutil
import time

from cluster import Cluster
from preload import preloaded, rule
from quoin import same, wait_for
from workloads import Follower, Registers

HOUR = 3600
TTL_MS = 4000
SKEW_MAX_MS = 500  # clock-skew-max


# --- Disks --------------------------------------------------------------------------------------

def test_a_leader_with_a_stalled_disk_is_replaced():
    with preloaded("broken_disk.so", "BROKEN_DISK") as (cluster, rules):
        with Registers(cluster, clients=4) as work:
            for _round in range(2):
                stuck = cluster.leader()
                rule(rules[stuck], "sync /wal/ 0")
                began = time.monotonic()
                cluster.leader(other_than=stuck)
                assert time.monotonic() - began < 5, "it went on leading"
                work.wait_for_service(time.monotonic())
                os.remove(rules[stuck])
                cluster.wait_until_caught_up(stuck)
        cluster.wait_until_equal()


def test_a_follower_with_a_stalled_disk_does_not_delay_writes():
    with preloaded("broken_disk.so", "BROKEN_DISK") as (cluster, rules):
        leader = cluster.leader()
        stuck = cluster.followers(leader)[0]
        rule(rules[stuck], "sync /wal/ 0")
        took = []
        with cluster.client(leader) as client:
            for number in range(200):
                began = time.monotonic()
                same(client("SET", f"k{number}", number), b"OK")
                took.append(time.monotonic() - began)
        assert sorted(took)[100] < 0.25, f"median {sorted(took)[100]:.3f} s"
        same(cluster.leader(), leader)
        os.remove(rules[stuck])
        cluster.wait_until_caught_up(stuck)
        cluster.wait_until_equal()


def test_a_leader_whose_disk_answers_last_is_replaced_when_others_can_follow():
    """All disks stand at first, so nobody can take over when its own is found to."""
    with preloaded("broken_disk.so", "BROKEN_DISK") as (cluster, rules):
        with Registers(cluster, clients=3) as work:
            stuck = cluster.leader()
            work.wait_for_service(time.monotonic())
            for path in rules.values():
                rule(path, "sync /wal/ 0")
            wait_for(lambda: "the disk stalled" in cluster[stuck].log(),
                     what="the leader to notice")
            for number in cluster.followers(stuck):
                os.remove(rules[number])
            wait_for(lambda: cluster.claimed_leader() not in (None, stuck), 10, "another leader")
            work.wait_for_service(time.monotonic())
            os.remove(rules[stuck])
        cluster.wait_until_equal()


# --- Handing over to who is dead ----------------------------------------------------------------

def test_the_leader_gets_a_new_lease_after_a_failed_transfer():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        term = cluster.term()
        frozen = cluster.followers(leader)[0]
        cluster.pause(frozen)
        with cluster.client(leader) as client:
            # A new leader refuses until its first entry is committed.
            wait_for(lambda: client("RAFT", "TRANSFER", 0, frozen) == b"OK", 10, "the transfer")
        cluster.kill(frozen)

        def has_lease():
            facts = cluster.shard(cluster.leader())
            return facts and facts["lease"] == "1" and int(facts["term"]) > term
        wait_for(has_lease, 10, "a leader with a lease")
        with cluster.client(cluster.leader()) as client:
            same(client("SET", "k", "v"), b"OK")


# --- A leader that is cut off -------------------------------------------------------------------

def test_a_read_of_a_lost_write_is_not_answered():
    """Only the write itself may have taken effect. The read waits for another leader."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=30) as client:
            same(client("SET", "k", "old"), b"OK")
            cluster.links.isolate(leader)
            replies = client.pipeline(("SET", "k", "new"), ("GET", "k"))
            assert replies[0].startswith(b"INDETERMINATE"), replies
            assert replies[1].startswith(b"CLUSTERDOWN"), replies
        cluster.links.heal()
        with cluster.client(cluster.leader(other_than=leader)) as client:
            same(client("GET", "k"), b"old")


# --- Rows and logs that are gone ----------------------------------------------------------------

def data_of(cluster, number):
    return os.path.join(cluster[number].directory, "data")


def filled(cluster):
    with cluster.client(cluster.leader()) as client:
        for batch in range(10):
            same(set(client.pipeline(*[("SET", f"k{batch}:{number}", number)
                                       for number in range(200)])), {b"OK"})
        same(client("DBSIZE"), 2000)


def test_lost_rows_are_restored_from_other_members():
    """The promises are whole, so it goes on under its number; then it must lead by itself."""
    with Cluster(3, has_links=True) as cluster:
        filled(cluster)
        victim = cluster.followers(cluster.leader())[0]
        cluster.kill(victim)
        os.remove(os.path.join(data_of(cluster, victim), "shard-0000", "CURRENT"))
        cluster.restart(victim)
        wait_for(lambda: "reinstalled" in cluster.info(victim, "raft")["cold_start"],
                 what="rows from the others")
        cluster.wait_until_caught_up(victim)
        cluster.wait_until_equal()
        cluster.transfer(victim)
        with cluster.client(victim) as client:
            same(client("DBSIZE"), 2000)
            same(client("GET", "k3:77"), b"77")
        cluster.restart(victim)
        assert "skipped" in cluster.info(victim, "raft")["cold_start"] or \
            "replayed" in cluster.info(victim, "raft")["cold_start"]


def test_a_node_that_lost_its_log_does_not_start_as_the_same_member():
    with Cluster(3, has_links=True) as cluster:
        filled(cluster)
        leader = cluster.leader()
        with cluster.client(leader) as client:
            client("RAFT", "SNAPSHOT")
        victim = cluster.followers(leader)[0]
        with cluster.client(victim) as client:
            client("RAFT", "SNAPSHOT")
            wait_for(lambda: int(cluster.shard(victim)["mark"]) > 0, what="a mark")
        cluster.kill(victim)
        shutil.rmtree(os.path.join(data_of(cluster, victim), "wal"))
        starts_as_new_member(cluster, victim)
        with cluster.client(leader) as client:  # the others go on
            same(client("GET", "k3:77"), b"77")


def starts_as_new_member(cluster, number):
    def store_id(*folders):
        with open(os.path.join(data_of(cluster, number), *folders, "quoin.id")) as file:
            return next(line for line in file if line.startswith("store "))
    before = store_id()
    node = cluster[number]
    node.may_quarantine = True
    node.start(wait=False)
    cluster.wait_for_answers(number)
    assert "promises lost" in node.log(), node.log()
    assert store_id("damaged") == before != store_id()


def lose_log(directory):
    shutil.rmtree(os.path.join(directory, "wal"))


def lose_all_but_identity(directory):
    lose_log(directory)
    shutil.rmtree(os.path.join(directory, "shard-0000"))


def test_one_without_its_log_and_one_behind_elect_nobody():
    for lose in (lose_log, lose_all_but_identity):
        elect_nobody(lose)


def elect_nobody(lose):
    """Both together never saw the last writes; the third, who did, must lead again."""
    with Cluster(3, has_links=True) as cluster:
        filled(cluster)
        leader = cluster.leader()
        forgetful, behind = cluster.followers(leader)
        cluster.kill(behind)
        with cluster.client(leader) as client:
            for number in range(50):
                same(client("SET", f"last:{number}", number), b"OK")
        cluster.kill(forgetful)
        cluster.kill(leader)
        lose(data_of(cluster, forgetful))
        cluster[behind].start(wait=False)
        cluster.wait_for_answers(behind)
        starts_as_new_member(cluster, forgetful)
        begin = time.monotonic()
        while time.monotonic() - begin < 3:  # several election timeouts
            assert cluster.claimed_leader() is None, "somebody leads who lacks acknowledged writes"
            time.sleep(0.1)
        cluster.restart(leader)
        same(cluster.leader(), leader)
        with cluster.client(leader) as client:
            same([client("GET", f"last:{number}") for number in range(50)],
                 [b"%d" % number for number in range(50)])


def test_a_value_larger_than_the_limit_of_a_link_is_replicated():
    """Rows for a member that was away, one of them larger than the window of the stream."""
    with Cluster(3, has_links=True, log_tail="64kb", flush_bytes="64kb",
                 wal_segment_size="1mb") as cluster:
        leader = cluster.leader()
        victim = cluster.followers(leader)[0]
        cluster.kill(victim)
        large = os.urandom(7 << 20)
        with cluster.client(leader, timeout=30) as client:
            same(client("HSET", "h", "large", large, "small", "x"), 2)
            same(client("RPUSH", "l", *[b"e" * 300 for _ in range(2000)]), 2000)
            for number in range(400):
                same(client("SET", "filler", os.urandom(1000) + b"%d" % number), b"OK")
            same(client("RAFT", "SNAPSHOT"), b"OK")
            wait_for(lambda: int(cluster.shard(leader)["base"]) > 100, 60, "a compacted log")
        cluster.restart(victim)
        cluster.wait_until_caught_up(victim)
        assert int(cluster.info(victim, "raft")["snapshots_received"]) >= 1
        cluster.transfer(victim)
        with cluster.client(victim, timeout=30) as client:
            same(client("HGET", "h", "large"), large)
            same(client("LLEN", "l"), 2000)


# --- Clocks -------------------------------------------------------------------------------------

def lifetime_ms(cluster, setter, reader):
    """How long a key of TTL_MS lives that is set while one node leads and asked for at another."""
    key = f"ttl:{time.monotonic_ns()}"
    cluster.transfer(setter)
    with cluster.client(setter) as client:
        began = time.monotonic()
        same(client("SET", key, "v", "PX", TTL_MS), b"OK")
    cluster.transfer(reader)
    with cluster.client(reader) as client:
        wait_for(lambda: client("GET", key) is None, 60, "the end of the key")
        return (time.monotonic() - began) * 1000


def test_clocks_an_hour_off_neither_kill_keys_early_nor_keep_them():
    with preloaded("skewed_clock.so", "SKEWED_CLOCK", clock_jump_max=0) as (cluster, rules):
        wrong, right = cluster.followers(cluster.leader())
        for skew in (HOUR, -HOUR):
            rule(rules[wrong], str(skew))
            for setter, reader in ((wrong, right), (right, wrong), (wrong, wrong)):
                lived = lifetime_ms(cluster, setter, reader)
                print(f"clock {skew:+d} s, set by the {'wrong' if setter == wrong else 'right'} "
                      f"one: lived {lived:.0f} ms of {TTL_MS}")
                assert lived > TTL_MS - SKEW_MAX_MS - 20, f"died early, after {lived:.0f} ms"
                assert lived < 1.2 * TTL_MS, f"lived {lived:.0f} ms"


# --- Members ------------------------------------------------------------------------------------

def test_a_change_of_members_is_flushed_and_marked_at_once():
    """Nothing else makes a flush due here."""
    with Cluster(3, has_links=True, flush_age_ms=80000000) as cluster:
        leader = cluster.leader()
        with cluster.client(leader) as client:
            same(client("SET", "k", "v"), b"OK")
            same(cluster.shard(leader)["mark"], "0")
            gone = cluster.followers(leader)[0]
            wait_for(lambda: client("RAFT", "REMOVE", gone) == b"OK", 10, "the removal")
        wait_for(lambda: int(cluster.shard(leader)["mark"]) > 0, 20, "a mark")


def test_the_weakest_appendfsync_of_the_voters_is_reported():
    with Cluster(3, has_links=True) as cluster:
        def weakest():
            infos = [cluster.info(number, "persistence") for number in cluster.servers]
            return {info and info["weakest_appendfsync"] for info in infos}
        for mode in ("no", "everysec", "always"):
            with cluster.client(cluster.followers(cluster.leader())[0]) as client:
                same(client("CONFIG", "SET", "appendfsync", mode), b"OK")
                wait_for(lambda: weakest() == {mode}, 20, f"{mode} everywhere")
                same(client("CONFIG", "SET", "appendfsync", "always"), b"OK")


def fourth_node(cluster):
    cluster.make(4, [1, 2, 3, 4]).start(wait=False)
    return cluster.listed([4]).removeprefix("4=")


def roles(cluster):
    """node -> voter, learner …, as the leader of the first shard tells; {} while it does not."""
    leader = cluster.leader()
    if leader is None:
        return {}
    with cluster.client(leader) as client:
        members = [dict(zip(member[::2], member[1::2])) for member in client("RAFT", "MEMBERS")]
    return {int(member[b"node"]): member[b"role"] for member in members}


def ask_until(cluster, done, what, *words):
    """Asks the leader, whoever that is by then, until it is so."""
    def ask():
        if done():
            return True
        leader = cluster.leader()
        if leader is not None:
            with contextlib.suppress(OSError), cluster.client(leader) as client:
                client(*words)
        return done()
    wait_for(ask, 60, what)


def test_members_change_while_leaders_die():
    with Cluster(3, count=4, has_links=True) as cluster:
        with Registers(cluster, clients=4) as work:
            address = fourth_node(cluster)
            with cluster.client(cluster.leader()) as client:
                wait_for(lambda: client("RAFT", "ADD", 4, address) == b"OK", 10, "the addition")
            killed = cluster.leader()
            cluster.kill(killed)
            cluster.leader(other_than=killed)
            ask_until(cluster, lambda: roles(cluster).get(4) == b"voter", "the fourth voter",
                      "RAFT", "ADD", 4, address)
            cluster.restart(killed)
            cluster.wait_until_caught_up(killed)  # one at a time may be away
            gone = cluster.followers(cluster.leader())[0]
            ask_until(cluster, lambda: gone not in roles(cluster), "three members again",
                      "RAFT", "REMOVE", gone)
            cluster.servers.pop(gone).kill()
            killed = cluster.leader()
            cluster.kill(killed)
            work.wait_for_service(time.monotonic())
            cluster.restart(killed)
        same(len(roles(cluster)), 3)
        reader = Follower(cluster)
        same(reader("PING"), b"PONG")
        reader.close()
