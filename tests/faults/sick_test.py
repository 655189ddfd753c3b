"""A sick node steps aside and says why, and no client waits for it without end.

With --soak, more cases run, and every channel is cut in every direction.
"""

import binascii
import concurrent.futures
import errno
import os
import shutil
import time

import pytest

from admin import admin, url
from cluster import Cluster
from data_files import blob_files, examine_files, files, flip, is_refused
from links import APPEND, BULK, CONTROL, FORWARD
from observing import wait_for_finding
from options import OPTIONS
from preload import in_front, preloaded, rule, start_preloaded
from quoin import Server, same, wait_for
from resp import Error

CHANNEL_NAMES = {CONTROL: "control", APPEND: "append", FORWARD: "forward", BULK: "bulk"}
PATIENCE = 30  # seconds; the waits that these tests are about had no end, or took a minute


def ask(cluster, number, *words):
    with cluster.client(number, timeout=PATIENCE) as client:
        return client(*words)


def fields(cluster, number, section, name):
    """The values of a line of INFO such as "shard0_peer2:state=…"; none if there is no line."""
    line = (cluster.info(number, section) or {}).get(name, "")
    return dict(part.split("=", 1) for part in line.split(",") if part)


def wait_for_log(cluster, number, text):
    wait_for(lambda: text in cluster[number].log(), PATIENCE, f"{text!r} on node {number}")


def wait_until_sick(cluster, number, name):
    wait_for(lambda: (cluster.info(number, "raft") or {}).get("sick") == name, PATIENCE,
             f"sick:{name} on node {number}")


def wait_for_write(cluster, number):
    wait_for(lambda: ask(cluster, number, "SET", "served", 1) == b"OK", PATIENCE, "a write")


def is_error(reply, code, *parts):
    assert isinstance(reply, Error) and reply.startswith(code), reply
    assert all(part.encode() in reply for part in parts), reply


def set_full(cluster, number, is_full):
    same(ask(cluster, number, "CONFIG", "SET", "disk-reserve", "1000000gb" if is_full else "1mb"),
         b"OK")
    wait_until_sick(cluster, number, "disk-reserve" if is_full else "none")


# --- Full disks ---------------------------------------------------------------------------------

def test_a_node_with_a_full_disk_gives_its_shards_away_and_gets_them_back_when_it_has_space():
    with Cluster(3, has_links=True, shards=4) as cluster:
        sick = cluster.leader()
        others = cluster.followers(sick)
        set_full(cluster, sick, True)
        wait_for(lambda: sorted(cluster.leaders(4) or []) == sorted(others * 2), PATIENCE,
                 "the healthy nodes to share the shards")
        for number in range(20):
            same(ask(cluster, sick, "SET", f"k{number}", number), b"OK")
        wait_for_log(cluster, sick, "because this node is sick: its disk has less")
        leader = cluster.leader()
        is_error(ask(cluster, leader, "RAFT", "TRANSFER", 0, sick), b"ERR",
                 f"node {sick} is sick: its disk")
        same(fields(cluster, leader, "raft", f"shard0_peer{sick}")["sick"], "disk-reserve")
        set_full(cluster, sick, False)
        wait_for(lambda: sick in (cluster.leaders(4) or []), PATIENCE, "a shard to come back")


@pytest.mark.parametrize("shards", [1, 4])
def test_writes_on_a_full_disk_wait_a_while_for_a_voter_that_can_take_the_shard(shards):
    """The leader remembers the killed node as healthy."""
    def make_successor_full():
        set_full(cluster, leader, False)
        set_full(cluster, successor, True)
        wait_for(lambda: all(
            fields(cluster, leader, "raft", f"shard{shard}_peer{successor}").get("sick", "none")
            != "none" for shard in range(shards)), PATIENCE, "the reports")

    def write(number, commands):
        with cluster.client(number, timeout=PATIENCE) as client:
            return client.pipeline(*commands)[-1]

    def do_waiting_writes_succeed():
        """On a slow machine, the wait may end before the successor is ready."""
        make_successor_full()
        set_full(cluster, leader, True)
        replies = [pool.submit(write, number, commands)
                   for number in (leader, successor) for commands in writes]
        time.sleep(0.2)
        waited = not any(reply.done() for reply in replies)
        set_full(cluster, successor, False)
        errors = [reply.result() for reply in replies if isinstance(reply.result(), Error)]
        assert all(b"MISCONF" in error for error in errors), errors
        successes.append(len(replies) - len(errors))
        return waited and not errors
    writes = [[("INCR", "a")], [("MULTI",), ("INCR", "b"), ("INCR", "a"), ("EXEC",)],
              [("EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", 2, "c",
                "a")]]
    successes = []
    with Cluster(3, has_links=True, shards=shards) as cluster, \
            concurrent.futures.ThreadPoolExecutor(2 * len(writes)) as pool:
        leader = cluster.leader()
        successor, killed = cluster.followers(leader)
        cluster.kill(killed)
        make_successor_full()
        time.sleep(2)  # Until then, the leader would try to transfer its shard to the killed node.
        begin = time.monotonic()
        set_full(cluster, leader, True)
        is_error(ask(cluster, leader, "INCR", "a"), b"MISCONF")
        assert time.monotonic() - begin > 1.5
        wait_for(do_waiting_writes_succeed, 60, "writes that wait for the successor")
        same(int(ask(cluster, leader, "GET", "a")), sum(successes))


def test_if_all_nodes_are_sick_one_of_them_keeps_leading_and_errors_name_it():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        wait_for_write(cluster, leader)
        for number in cluster.followers(leader):
            set_full(cluster, number, True)
            wait_for(lambda: fields(cluster, leader, "raft", f"shard0_peer{number}")["sick"]
                     != "none", PATIENCE, "the report")
        is_error(ask(cluster, leader, "FAILOVER"), b"ERR", "is sick")
        same(ask(cluster, leader, "SET", "k", "v"), b"OK")
        set_full(cluster, leader, True)
        for number in list(cluster.servers) * 10:
            is_error(ask(cluster, number, "SET", "k", "w"), b"MISCONF", f"node {leader}")
        assert all("transferring" not in server.log() for server in cluster.servers.values())
        cluster.kill(leader)
        same(ask(cluster, cluster.leader(), "GET", "k"), b"v")


def test_a_node_that_cannot_write_its_log_reports_it_and_without_a_majority_writes_are_refused():
    with preloaded("broken_disk.so", "BROKEN_DISK", forward_timeout=1000) as (cluster, rules):
        first = cluster.leader()
        rule(rules[first], "write /wal/ 28")
        wait_for_write(cluster, first)
        leader = cluster.leader(other_than=first)
        wait_for(lambda: fields(cluster, leader, "raft", f"shard0_peer{first}")["sick"]
                 == "disk-full", PATIENCE, "the report")
        is_error(ask(cluster, leader, "RAFT", "TRANSFER", first), b"ERR", "its disk is full")
        second, = set(cluster.followers(leader)) - {first}
        rule(rules[second], "write /wal/ 28")
        wait_for(lambda: ask(cluster, first, "SET", "k", "v").startswith(b"MISCONF"), PATIENCE,
                 "a refusal")
        is_error(ask(cluster, leader, "SET", "k", "v"), b"MISCONF", f"Node {first}",
                 f"Node {second}")
        os.remove(rules[second])
        wait_for_write(cluster, first)


# --- Lost entries -------------------------------------------------------------------------------

def restore_old_copy_of_follower(needs_snapshot):
    with Cluster(3, has_links=True, **({"log_tail": 0} if needs_snapshot else {})) as cluster:
        leader = cluster.leader()
        victim, other = cluster.followers(leader)
        data, copy = cluster[victim].data, os.path.join(cluster.directory, "copy")
        wait_for_write(cluster, leader)
        cluster.kill(victim)
        shutil.copytree(data, copy)
        cluster.restart(victim)
        with cluster.client(leader, timeout=PATIENCE) as client:
            for _ in range(50):
                client("INCR", "n")
            same(client("WAIT", 2, 0), 2)
            if needs_snapshot:
                last = int(cluster.shard(leader)["last"])
                same(client("RAFT", "SNAPSHOT"), b"OK")
                wait_for(lambda: int(cluster.shard(leader)["base"]) >= last, PATIENCE, "compaction")
            cluster.kill(victim)
            shutil.rmtree(data)
            os.rename(copy, data)
            cluster.restart(victim)
            cluster.wait_until_caught_up(victim, PATIENCE)
            for number in (leader, victim):
                wait_for_log(cluster, number, "has lost log entries that it had acknowledged")
            same(cluster.info(victim, "raft")["snapshots_received"], "1" if needs_snapshot else "0")
            cluster.kill(other)
            same(client("INCR", "n"), 51)


def test_a_follower_with_an_old_copy_of_its_directory_receives_the_entries_again():
    restore_old_copy_of_follower(needs_snapshot=False)


def test_a_follower_with_an_old_copy_of_its_directory_receives_a_snapshot_if_the_log_is_gone():
    restore_old_copy_of_follower(needs_snapshot=True)


# --- Writes that wait for a majority ------------------------------------------------------------

def test_writes_that_no_majority_stores_get_an_error_on_every_node_and_reads_continue():
    with preloaded("broken_disk.so", "BROKEN_DISK") as (cluster, rules):
        leader = cluster.leader()
        follower, other = cluster.followers(leader)
        for number in cluster.servers:
            wait_for_write(cluster, number)
        for number in cluster.servers:
            same(ask(cluster, number, "CONFIG", "SET", "forward-timeout", 1500), b"OK")
        for number in (follower, other):
            rule(rules[number], "sync /wal/ 0")
        with cluster.client(leader, timeout=PATIENCE) as near, \
                cluster.client(follower, timeout=PATIENCE) as far:
            for client, key in ((near, "a"), (far, "b")):
                client.send_raw(f"INCR {key}\r\nGET {key}\r\n".encode())
            for client in (near, far):
                is_error(client.read(), b"INDETERMINATE", f"node {leader}")
                is_error(client.read(), b"CLUSTERDOWN")
            for client in (near, far):
                for words in (("SET", "c", 1), ("FLUSHALL",), ("ONCE", "t", "SET", "c", 1),
                              ("EVAL", "return redis.call('set', 'c', 1)", 1, "c")):
                    is_error(client(*words), b"CLUSTERDOWN", f"node {leader}")
                is_error(client.pipeline(("MULTI",), ("SET", "c", 1), ("EXEC",))[2], b"CLUSTERDOWN")
                same(client("GET", "served"), b"1")
                # So many reads take several turns, and all of them wait for the same entry.
                for reply in client.pipeline(*[("GET", "a")] * 3000):
                    if client is near or reply is not None:  # A follower has the committed state.
                        is_error(reply, b"CLUSTERDOWN", f"node {leader}")
            wait_for(lambda: f"Node {other} is sick: its disk is stalled".encode()
                     in near("SET", "c", 1), PATIENCE, "the error to name the cause")
            same(cluster.shard(leader)["writes"], "stalled")
            assert int(fields(cluster, leader, "replication", "slave0")["lag"]) >= 1
            for code, number in (("writes-stalled", leader), ("node-sick", other),
                                 ("follower-behind", other)):
                wait_for_finding(cluster[follower], code, number)
            for number in (follower, other):
                os.remove(rules[number])
            wait_for_write(cluster, follower)
            same(far("MGET", "a", "b", "c"), [b"1", b"1", None])


@pytest.mark.soak
def test_a_large_entry_on_a_slow_link_may_take_longer_than_the_timeout():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        wait_for_write(cluster, leader)
        same(ask(cluster, leader, "CONFIG", "SET", "forward-timeout", 1000), b"OK")
        for number in cluster.followers(leader):
            cluster.links.slow(leader, number, 0, bytes_per_s=4 << 20)
        same(ask(cluster, leader, "SET", "large", os.urandom(10 << 20)), b"OK")


def test_a_write_may_wait_for_longer_than_the_timeout_behind_a_large_entry_of_another_shard():
    def key_in(shard):
        return next(key for key in (b"%d" % number for number in range(100))
                    if binascii.crc_hqx(key, 0) % 16384 // 4096 == shard)

    def spread_leaders():
        leaders = cluster.leaders(4)
        return leaders if len(set(leaders or [])) == 3 else None

    with Cluster(3, has_links=True, shards=4) as cluster:
        leaders = wait_for(spread_leaders, PATIENCE, "each node to lead")
        leader = max(leaders, key=leaders.count)
        large, small = [key_in(shard) for shard in range(4) if leaders[shard] == leader]
        with cluster.client(leader, timeout=PATIENCE) as one, \
                cluster.client(leader, timeout=PATIENCE) as other:
            same(one.pipeline(("SET", large, 0), ("SET", small, 0)), [b"OK", b"OK"])
            same(one("CONFIG", "SET", "forward-timeout", 1500), b"OK")
            for number in cluster.followers(leader):
                cluster.links.slow(leader, number, 0, bytes_per_s=2 << 20)
            one.send("SET", large, os.urandom(7 << 20))
            while not one.has_input(0.01):
                same(other("SET", small, 1), b"OK")
            same(one.read(), b"OK")


def test_a_leader_whose_flushes_fail_is_replaced():
    with preloaded("broken_disk.so", "BROKEN_DISK", flush_age_ms=10) as (cluster, rules):
        sick = cluster.leader()
        rule(rules[sick], "sync /shard-0000/ 5")
        wait_for_write(cluster, sick)
        cluster.leader(other_than=sick)
        wait_until_sick(cluster, sick, "failing-flushes")
        wait_for_write(cluster, sick)


@pytest.mark.soak
def test_writes_behind_flushes_that_do_not_end_get_an_error():
    with preloaded("broken_disk.so", "BROKEN_DISK", flush_bytes="1mb", maxmemory="16mb",
                   forward_timeout=1000) as (cluster, rules):
        follower = cluster.followers(cluster.leader())[0]
        for path in rules.values():
            rule(path, "sync /shard-0000/ 0")
        replies = (ask(cluster, follower, "SET", number, b"x" * 100000) for number in range(1000))
        is_error(next(reply for reply in replies if reply != b"OK"), b"CLUSTERDOWN", "flushes")
        for path in rules.values():
            os.remove(path)
        wait_for_write(cluster, follower)


def test_the_loss_and_the_return_of_the_majority_are_logged_once():
    with Cluster(3, has_links=True, forward_timeout=1000) as cluster:
        leader = cluster.leader()
        wait_for_write(cluster, leader)
        before = len(cluster[leader].log())
        cluster.links.isolate(leader)
        is_error(ask(cluster, leader, "SET", "k", "v"), (b"INDETERMINATE", b"CLUSTERDOWN"))
        is_error(ask(cluster, leader, "GET", "k"), b"CLUSTERDOWN")
        wait_for_log(cluster, leader, "the majority is lost")
        same(cluster.info(leader, "raft")["has_majority"], "0")
        assert cluster[leader].log()[before:].count("requesting pre-votes") <= 1
        cluster.links.heal()
        wait_for_log(cluster, leader, "the majority is back")
        log = cluster[leader].log()[before:]
        same((log.count("majority is lost"), log.count("majority is back")), (1, 1))


# --- Dead connections ---------------------------------------------------------------------------

def test_each_dead_connection_is_logged_and_replaced():
    with Cluster(3, has_links=True) as cluster:
        wait_for(lambda: all(fields(cluster, 1, "raft", f"link{peer}")["linked"] == "4"
                             for peer in (2, 3)), PATIENCE, "all links")
        cuts = [(1, 2, CONTROL), (2, 1, APPEND), (1, 3, FORWARD), (3, 1, BULK)]
        for cut in cuts:
            cluster.links.cut_connection(*cut)
        for sender, receiver, channel in cuts:
            wait_for_log(cluster, receiver, f"{CHANNEL_NAMES[channel]} connection lost")
        wait_for(lambda: all(fields(cluster, 1, "raft", f"link{peer}")["linked"] == "4"
                             for peer in (2, 3)), PATIENCE, "new links")
        for number in cluster.servers:
            wait_for_write(cluster, number)


def test_the_connections_of_a_leader_with_slow_commands_do_not_count_as_silent():
    """Between its commands, the leader sends entries, but nothing on the forward connection."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        follower = cluster.followers(leader)[0]
        wait_for_write(cluster, follower)
        same(ask(cluster, follower, "CONFIG", "SET", "forward-timeout", 1000), b"OK")
        with cluster.client(leader, timeout=PATIENCE) as near, \
                cluster.client(follower, timeout=PATIENCE) as far:
            far.send("BLPOP", "jobs", 0)
            wait_for(lambda: cluster.info(leader)["blocked_requests"] == "1", PATIENCE, "BLPOP")
            for seconds in [0.3] * 6 + [1.5]:
                assert near("INCR", "n") > 0
                same(near("DEBUG", "SLEEP", seconds), b"OK")
            same(near("RPUSH", "jobs", "job"), 1)
            same(far.read(), [b"jobs", b"job"])


def test_if_a_channel_stays_dead_a_third_node_leads():
    cases = [(channel, is_from_leader) for channel in CHANNEL_NAMES for is_from_leader in (0, 1)]
    for channel, is_from_leader in cases if OPTIONS.soak else [(FORWARD, 0)]:
        with Cluster(3, has_links=True, forward_timeout=PATIENCE * 1000) as cluster:
            leader = cluster.leader()
            follower, third = cluster.followers(leader)
            wait_for_write(cluster, follower)
            way = (leader, follower) if is_from_leader else (follower, leader)
            cluster.links.cut_channel(*way, channel)
            same(ask(cluster, follower, "INCR", "n"), 1)
            wait_for(lambda: cluster.claimed_leader() == third, PATIENCE, "the third node to lead")
            wait_for_log(cluster, leader, f"the {CHANNEL_NAMES[channel]} connection is dead")
            same(cluster.info(leader, "raft")["sick"], "dead-connection")
            same(ask(cluster, follower, "INCR", "n"), 2)
            if OPTIONS.soak:
                cluster.links.heal()
                wait_until_sick(cluster, leader, "none")


def test_if_no_third_node_can_lead_clients_get_an_error_and_the_role_changes():
    with Cluster(2, has_links=True) as cluster:
        leader = cluster.leader()
        follower, = cluster.followers(leader)
        wait_for_write(cluster, follower)
        same(ask(cluster, follower, "CONFIG", "SET", "forward-timeout", 500), b"OK")
        cluster.links.cut_channel(leader, follower, FORWARD)
        is_error(ask(cluster, follower, "GET", "served"), b"CLUSTERDOWN")
        wait_for(lambda: ask(cluster, follower, "ROLE")[0] == b"slave", PATIENCE, "the role")
        same(cluster.info(follower, "replication")["master_link_status"], "down")
        same(ask(cluster, leader, "SET", "k", "v"), b"OK")


@pytest.mark.soak
def test_a_leader_whose_entries_reach_nobody_steps_down():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        wait_for_write(cluster, leader)
        for number in cluster.followers(leader):
            cluster.links.cut_channel(leader, number, APPEND)
        reply = ask(cluster, leader, "INCR", "n")
        assert reply == 1 or reply.startswith(b"INDETERMINATE"), reply
        wait_for_write(cluster, cluster.leader(other_than=leader))
        wait_for_log(cluster, leader, "stepping down because this node is sick")


# --- Damaged files of a single node -------------------------------------------------------------

KEYS = 2000


def value_of(number, version, size=100):
    return (b"%d.%d:" % (number, version)).ljust(size, b"%d" % (number % 10))


def save(server, client):
    same(client("RAFT", "SNAPSHOT"), b"OK")
    wait_for(lambda: server.info("persistence")["unflushed_bytes"] == "0", PATIENCE, "a flush")


def write_all(server, prefix, version, size=100):
    with server.client(timeout=PATIENCE) as client:
        replies = client.pipeline(*[("SET", f"{prefix}{number}", value_of(number, version, size))
                                    for number in range(KEYS)])
        save(server, client)
    assert replies.count(b"OK") > KEYS * 0.99, set(replies)  # A damaged block may have any key.
    return [value_of(number, version, size) if reply == b"OK" else reply
            for number, reply in enumerate(replies)]


def read_all(server, prefix):
    with server.client(timeout=PATIENCE) as client:
        return client.pipeline(*[("GET", f"{prefix}{number}") for number in range(KEYS)])


def test_with_one_wrong_bit_flushes_continue_and_no_key_is_lost_or_old():
    with Server() as server:
        for version in (1, 2):  # Each start writes a table.
            write_all(server, "old", version)
            server.restart()
        server.stop()
        table = files(server, ".ldb")[-1]
        flip(table, os.path.getsize(table) // 8)
        server.start()
        rounds = 0
        while not any("/overlay/" in path for path in files(server, "CURRENT")):
            rounds += 1
            assert rounds < 30, "LevelDB has not tried to merge the table"
            new = write_all(server, f"new{rounds}:", 1)
            server.restart()
        errors = [isinstance(reply, Error) for reply in read_all(server, "old")]
        deleted, changed = [number for number in range(KEYS) if not errors[number]][:2]
        with server.client() as client:
            same(client("DEL", f"old{deleted}"), 1)
            same(client("SET", f"old{changed}", "changed"), b"OK")
        wait_for(lambda: int(server.info()["filter_keys"]) > KEYS, PATIENCE, "a key filter")
        loads = int(server.info()["cold_loads"])
        later = write_all(server, "later", 1)
        assert int(server.info()["cold_loads"]) - loads < KEYS / 4, "most writes read the disk"
        same(server.info("persistence")["flush_errors"], "0")
        server.restart(hard=True)
        wait_for(lambda: int(server.info()["filter_keys"]) > KEYS, PATIENCE, "a key filter")
        assert 0 < sum(errors) < KEYS / 10, sum(errors)
        for number, reply in enumerate(read_all(server, "old")):
            if errors[number]:
                is_error(reply, b"IOERR")
            else:
                same(reply, {deleted: None, changed: b"changed"}.get(number, value_of(number, 2)))
        same((read_all(server, "later"), read_all(server, f"new{rounds}:")), (later, new))
        with server.client(timeout=PATIENCE) as client:
            is_error(client("KEYS", "*"), b"IOERR")
        assert "Restore a backup" in server.log(), server.log()
        assert server.log().count("could not be read") < 30, "one line for each read"
        same(server.info("raft")["sick"], "damaged-rows")


@pytest.mark.parametrize("eighths", [1, 4, 7])
def test_no_copy_of_all_rows_passes_over_a_damaged_block(eighths, tmp_path):
    """Each copy has several parts, and LevelDB itself skips the block."""
    with Cluster(1, count=2, log_tail=0) as cluster:
        server = cluster[1]
        keys = [f"key{number}" for number in range(10 * KEYS)]
        cluster.client(1).pipeline(*[("SET", key, os.urandom(200)) for key in keys])
        server.restart()  # The start writes a table.
        server.stop()
        table = max(files(server, ".ldb"), key=os.path.getsize)
        flip(table, os.path.getsize(table) * eighths // 8)
        client = server.start().client(timeout=PATIENCE)
        is_error(client("SAVE"), b"ERR")
        assert admin("backup", "-u", url(server), tmp_path / "backup").returncode != 0
        is_error(client("KEYS", "*"), b"IOERR")
        cluster.make(2, [1, 2]).start(wait=False)
        same(cluster.on_leader("RAFT", "ADD", 2, cluster.listed([2]).partition("=")[2]), b"OK")
        wait_for(lambda: "could not send the snapshot" in server.log(), PATIENCE)
        assert "installed a snapshot" not in cluster[2].log() + server.log()
        replies = client.pipeline(*[("GET", key) for key in keys])
        assert None not in replies and any(isinstance(reply, Error) for reply in replies)


@pytest.mark.parametrize("copy", ["save", "backup"])
def test_a_copy_that_is_the_first_to_meet_damage_waits_for_the_rows_of_other_nodes(copy, tmp_path):
    with Cluster(3, warm_keys="no") as cluster:
        leader = cluster.leader()
        number = cluster.followers(leader)[0]
        victim = cluster[number]
        write_all(cluster[leader], "k", 1, 1000)
        cluster.wait_until_equal()
        cluster.restart(number, hard=False)
        victim.stop()
        path = max(blob_files(victim), key=os.path.getsize)  # A follower reads no large values.
        flip(path, os.path.getsize(path) // 3)
        victim.start()
        cluster.wait_until_caught_up(number)
        assert "rows are damaged" not in victim.log()
        if copy == "save":
            same(ask(cluster, number, "SAVE"), b"OK")
        else:
            done = admin("backup", "-u", url(victim), tmp_path / "backup", code=0)
            assert "continuing with a new cut" in done.stderr, done
        assert "discarded the damaged rows" in victim.log(), victim.log()


def damage_first_block(server, has_transaction):
    """The largest table of shard 0 begins with the elements of a set or with a D row."""
    with server.client() as client:
        for key in "ab":
            for _ in range(10):
                same(client("SADD", key, *[os.urandom(50) for _ in range(100)]), 100)
        for key in ("{a}small", "{b}small"):
            same(client("SET", key, "v"), b"OK")
        if has_transaction:
            same(client("MSET", "{b}small", "v", "{a}small", "v"), b"OK")
    server.restart()  # The start writes a table.
    server.stop()
    flip(max((path for path in files(server, ".ldb") if "shard-0000" in path),
             key=os.path.getsize), 100)


def test_damage_after_the_decisions_prevents_neither_a_start_nor_a_recovery():
    with Server(shards=2) as server:
        damage_first_block(server, has_transaction=False)

        def serves_other_keys():
            with server.start().client() as client:
                same([client("GET", key) for key in ("{a}small", "{b}small")], [b"v", b"v"])
                is_error(client("SMEMBERS", "b"), b"IOERR")
            server.stop()
        serves_other_keys()
        done = admin("recover", "--dir", server.data, "--force")
        if "later writes go to" in done.stderr:  # LevelDB has tried to merge the table.
            done = admin("recover", "--dir", server.data, "--force")
        assert done.returncode == 0, done
        serves_other_keys()


def test_a_single_node_does_not_start_if_a_damaged_block_may_have_a_decision():
    with Server(shards=2) as server:
        damage_first_block(server, has_transaction=True)
        is_refused(server, "Corruption")


def test_a_table_that_is_cut_short_is_damage_and_the_log_names_it():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        victim = cluster[cluster.followers(leader)[0]]
        write_all(cluster[leader], "k", 1)
        cluster.wait_until_equal()
        for _ in range(2):  # The second start writes a table.
            cluster.restart(cluster.followers(leader)[0], hard=False)
        victim.stop()
        table = max(files(victim, ".ldb"), key=os.path.getsize)
        os.truncate(table, os.path.getsize(table) // 2)
        victim.start()
        wait_for(lambda: victim.info("raft")["snapshots_received"] == "1", PATIENCE, "new rows")
        assert os.path.basename(table) in victim.log(), victim.log()


def test_a_single_node_does_not_start_with_a_table_that_is_cut_short():
    with Server() as server:
        write_all(server, "k", 1)
        server.restart()  # The start writes a table.
        server.stop()
        table = max(files(server, ".ldb"), key=os.path.getsize)
        os.truncate(table, os.path.getsize(table) // 2)
        is_refused(server, os.path.basename(table))


def test_an_unreadable_table_fails_only_its_keys_and_only_while_it_is_unreadable():
    with Server(warm_keys="no", block_cache_size="64kb") as server:
        write_all(server, "a", 1)
        server.restart()  # Each start writes a table.
        values = write_all(server, "b", 1)
        server.stop()
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        with server.client() as client:
            same(client("GET", "b0"), values[0])  # LevelDB now has the filters of the table.
        table = os.path.basename(max(files(server, ".ldb")))
        rule(path, f"read {table} {errno.EIO}")
        replies = read_all(server, "b")
        assert sum(reply.startswith(b"IOERR") for reply in replies) > KEYS / 2
        assert all(reply == value or reply.startswith(b"IOERR")
                   for reply, value in zip(replies, values))
        assert f"{table}: Input/output error" in server.log(), server.log()
        wait_for(lambda: server.info("raft")["sick"] == "damaged-rows", PATIENCE, "the finding")
        same(server.info()["store_reopens"], "0")
        assert sum(isinstance(reply, Error) for reply in read_all(server, "a")) < KEYS / 20
        rule(path, "")
        same(read_all(server, "b"), values)


def test_a_member_with_an_unreadable_table_receives_a_snapshot():
    with preloaded("broken_disk.so", "BROKEN_DISK", warm_keys="no",
                   block_cache_size="64kb") as (cluster, rules):
        number = cluster.followers(cluster.leader())[0]
        victim = cluster[number]
        write_all(cluster[cluster.leader()], "k", 1)
        cluster.wait_until_equal()
        with victim.client(timeout=PATIENCE) as client:
            save(victim, client)
        victim.stop()
        with in_front("broken_disk.so", "BROKEN_DISK", rules[number]):
            victim.start()  # The start writes a table.
        table = max(files(victim, ".ldb"), key=os.path.getsize)
        rule(rules[number], f"read {'/'.join(table.split('/')[-2:])} {errno.EIO}")
        same(ask(cluster, number, "SAVE"), b"OK")
        assert "Input/output error" in victim.log(), victim.log()
        wait_for_log(cluster, number, "discarded the damaged rows")
        cluster.wait_until_equal()


def test_a_blob_file_that_is_cut_short_is_damage_and_the_log_names_it():
    with Server() as server:
        write_all(server, "k", 1, size=600)
        server.restart()
        sizes = examine_files(os.path.getsize, f"{server.data}/shard-*/gen-*/values-*")
        path = max(sizes, key=sizes.get)
        os.truncate(path, sizes[path] // 2)
        replies = read_all(server, "k")
        assert any(isinstance(reply, Error) for reply in replies)
        assert all(reply == value_of(number, 1, 600) or reply.startswith(b"IOERR")
                   for number, reply in enumerate(replies))
        assert os.path.basename(path) in server.log(), server.log()
        server.stop()
        is_refused(server, os.path.basename(path))
