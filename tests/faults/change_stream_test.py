"""A consumer of CHANGES gets each change once and in order, or a clear error, whatever fails."""

import contextlib
import os
import random
import re
import shutil
import subprocess
import time

import pytest

from admin import admin
from cluster import Cluster, shard_line
from data_files import total_size
from links import BULK
from observing import wait_for_finding
from options import OPTIONS
from power_cut import MIB, PowerDisk
from preload import rule, start_preloaded
from quoin import E, Server, ask, same, wait_for
from references import debian_redis
from resp import Client, ConnectionClosed, Error
from storm import Worker, Workload, nemesis

FAULTS = 60 if OPTIONS.soak else 3
CUTS = 60 if OPTIONS.soak else 2
PADDING = "x" * 50_000


def time_of(position):
    return int(position.split(b"-")[0])


class Consumer:
    """Appends the pushed elements to lists, as the changes describe. Each request goes to a random
    node."""

    def __init__(self, ports, position):
        self.ports, self.position = ports, position
        self.lists, self.pushes, self.gaps = {}, [], 0

    def step(self):
        try:
            with Client(random.choice(self.ports), timeout=1) as client:
                reply = client("CHANGES", self.position, "COUNT", random.choice((1, 30, 1000)),
                               "BLOCK", 20)
        except (OSError, ConnectionClosed):
            return
        if isinstance(reply, Error):
            assert reply.startswith((b"GAP", b"CLUSTERDOWN")), reply
            self.gaps += reply.startswith(b"GAP")
            return
        times = [time_of(self.position), *(time for time, _, _ in reply[1]), time_of(reply[0])]
        assert times == sorted(times) and times[0] not in times[1:-1], times
        self.position = reply[0]
        for _, _, (name, key, *elements) in reply[1]:
            if name == b"RPUSH":
                self.lists.setdefault(key, []).extend(elements)
                self.pushes += elements

    def expect_lists_of(self, client, keys):
        """All pushes were made before this call."""
        wanted = {key: found for key in keys if (found := client("LRANGE", key, 0, -1))}
        count = sum(map(len, wanted.values()))
        deadline = time.monotonic() + 30
        while len(self.pushes) < count and time.monotonic() < deadline:
            self.step()
        same(self.lists, wanted)


class Pusher(Worker):
    """Pushes increasing numbers to lists in all shards, one after the other."""

    KEYS = [b"list%d" % number for number in range(8)]
    pause = 0.001

    def __init__(self, ports, name):
        super().__init__(name)
        self.ports, self.acknowledged, self.sent, self.client = ports, [], 0, None

    def step(self):
        self.sent += 1
        element = b"%s-%d" % (self.name.encode(), self.sent)
        with contextlib.suppress(OSError, ConnectionClosed):
            self.client = self.client or Client(self.draw.choice(self.ports), timeout=5)
            if not isinstance(self.client("RPUSH", self.draw.choice(self.KEYS), element), Error):
                self.acknowledged.append(element)
                return True
        self.close()
        time.sleep(0.01)  # the time between two attempts
        return False

    def close(self):
        if self.client:
            self.client.close()
        self.client = None


def consume_during(consumer, pusher, count):
    goal = len(pusher.acknowledged) + count
    wait_for(lambda: consumer.step() or len(pusher.acknowledged) >= goal, seconds=30, what="writes")


def start_position(server):
    with server.client() as client:
        return client("CHANGES", "NOW")[0]


def persistence(server, field):
    return server.info("persistence")[field]


def shard_of(server, shard):
    return shard_line(server.info("raft"), shard)


def wait_for_compaction(server, shard=0):
    def is_compacted():
        line = shard_of(server, shard)
        return line["base"] == line["applied"]
    wait_for(is_compacted, seconds=20, what="the compaction of the log")


def reply_with_majority(client, *words):
    reply = client(*words)
    return None if isinstance(reply, Error) and reply.startswith(b"CLUSTERDOWN") else reply


def push_large_values(client, numbers):
    for number in numbers:
        client.pipeline(("SET", "padding", f"{number}{PADDING}"), ("RPUSH", "list", number))


def test_a_consumer_at_any_node_gets_each_change_once_while_leaders_are_killed():
    with Cluster(3, has_links=True, shards=3, flush_age_ms=50, log_tail="16kb") as cluster:
        ports = [server.port for server in cluster.servers.values()]
        start = start_position(cluster[1])
        consumer, pushers = Consumer(ports, start), [Pusher(ports, name) for name in "ab"]

        def end_node(cluster, victim, draw):
            consume_during(consumer, pushers[0], 40)
            (cluster.kill if draw.random() < 0.75 else cluster.stop)(victim)
            consume_during(consumer, pushers[0], draw.choice((1, 150)))
            cluster.start(victim)
            for shard in range(3):
                cluster.wait_until_caught_up(victim, shard=shard)
        with Workload(*pushers) as workload:
            nemesis(cluster, workload, [end_node], FAULTS)
        late = Consumer(ports, start)  # It reads only files, and crosses gaps at other nodes.
        with cluster.client(cluster.leader()) as client:
            consumer.expect_lists_of(client, Pusher.KEYS)
            late.expect_lists_of(client, Pusher.KEYS)
        same(late.pushes, consumer.pushes)
        for pusher in pushers:
            assert set(pusher.acknowledged) <= set(consumer.pushes)
        print(f"{len(consumer.pushes)} changes, {consumer.gaps + late.gaps} replies GAP")


def test_a_saved_file_and_the_changes_after_its_position_give_the_data():
    with Server(shards=3) as server, server.client() as client:
        with Pusher([server.port], "p") as pusher:
            pusher.wait_for_steps(21)
            start_position(server)
            ask(client, "SAVE", "OK")
            pusher.wait_for_steps(21)
        path = os.path.join(server.data, "dump.rdb")
        report = subprocess.run([debian_redis().tool("check-rdb"), path], check=True,
                                capture_output=True).stdout
        position = re.search(rb"quoin-position = '(\d+-[0-9a-f]{16})'", report)[1]
        consumer = Consumer([server.port], position)
        with debian_redis().server(start=False) as redis:
            os.makedirs(redis.data, exist_ok=True)
            shutil.copy(path, redis.data)
            redis.start()
            with redis.client() as copy:
                consumer.lists = {key: copy("LRANGE", key, 0, -1) for key in copy("KEYS", "*")}
        consumer.pushes = sum(consumer.lists.values(), [])
        consumer.expect_lists_of(client, Pusher.KEYS)


def test_positions_of_another_cluster_and_from_before_a_recovery_are_refused():
    refused = E("LOST This position is from another cluster, or from before a restore or …")
    with Server() as server, Server(start=False) as survivor:
        start = start_position(server)
        server.stop()
        shutil.copytree(server.data, survivor.data)
        server.start()
        with server.client() as client:
            ask(client, "SET lost 1", "OK")
            position, [_] = client("CHANGES", start, "BLOCK", 0)
        admin("recover", "--dir", survivor.data, "--force", code=0)
        with survivor.start().client() as client:
            ask(client, ("CHANGES", position), refused)
        with server.client() as client:
            ask(client, ("CHANGES", start_position(survivor)), refused)


@pytest.mark.first
def test_a_snapshot_leaves_a_gap_that_another_node_fills():
    with Cluster(3, has_links=True, flush_age_ms=20, log_tail=0) as cluster:
        leader = cluster.leader()
        number = cluster.followers(leader)[0]
        follower = cluster[number]
        start = start_position(follower)
        with cluster.client(leader) as client:
            push_large_values(client, range(3))
            cluster.wait_until_caught_up(number)
            follower.stop()
            for first in range(3, 30, 3):
                push_large_values(client, range(first, first + 3))
        wait_for_compaction(cluster[leader])
        cluster.restart(number)
        cluster.wait_until_caught_up(number)
        consumer = Consumer([follower.port], start)
        wait_for(lambda: consumer.step() or consumer.gaps, what="the gap")
        same(consumer.pushes, [b"0", b"1", b"2"])
        wait_for(lambda: persistence(follower, "archive_gaps") == "1", what="the count of the gap")
        wait_for_finding(cluster[leader], "archive-gap", number)
        consumer.ports = [cluster[leader].port]
        with cluster.client(leader) as client:
            consumer.expect_lists_of(client, [b"list"])
            later = Consumer([follower.port], start_position(follower))
            ask(client, "RPUSH other x", 1)
            later.expect_lists_of(client, [b"other"])


def test_a_node_with_lost_rows_skips_no_change_before_or_after_its_snapshot():
    with Cluster(3, has_links=True, shards=2, flush_age_ms=20) as cluster:
        number, server = 3, cluster[3]
        start, keys = start_position(server), Pusher.KEYS
        with cluster.client(1) as client:
            for key in keys:
                ask(client, ("RPUSH", key, b"early-" + key), 1)
            Consumer([server.port], start).expect_lists_of(client, keys)
        applied = int(shard_of(server, 1)["applied"])
        wait_for(lambda: int(shard_of(server, 1)["mark"]) >= applied, 30, "the flush")
        cluster.kill(number)
        shutil.rmtree(f"{server.data}/shard-0001")
        for other in (1, 2):
            cluster.links.cut_channel(other, number, BULK)
        cluster.restart(number)
        with cluster.client(1) as client:
            for key in keys:
                ask(client, ("RPUSH", key, b"late-" + key), 2)
            same(shard_of(server, 1)["rows"], "lost")
            with server.client() as lost:
                for words in ((), ("BLOCK", 0)):
                    reply = wait_for(lambda: reply_with_majority(lost, "CHANGES", start, *words))
                    assert reply[:31] == b"GAP This node has lost its rows", reply
            cluster.links.heal()
            wait_for(lambda: shard_of(server, 1)["rows"] == "whole", 60, "the snapshot")
            consumer = Consumer([server.port], start)
            wait_for(lambda: consumer.step() or consumer.gaps or len(consumer.pushes) == 16, 30,
                     "all changes, or the gap of the snapshot")
            consumer.ports.append(cluster[1].port)
            consumer.expect_lists_of(client, keys)
            same(consumer.pushes, [when + key for when in (b"early-", b"late-") for key in keys])


def test_power_cuts_take_nothing_from_the_archive():
    with PowerDisk() as disk, Server(directory=disk.root, shards=2, flush_age_ms=20,
                                     wal_segment_size="4mb") as server:
        start = start_position(server)
        for number in range(CUTS):
            with Pusher([server.port], f"p{number}") as pusher:
                pusher.wait_for_steps(random.randrange(80, 200))
                disk.cut(server)
            server.start()
        consumer = Consumer([server.port], start)
        with server.client() as client:
            consumer.expect_lists_of(client, Pusher.KEYS)
        same(consumer.gaps, 0)


def test_the_oldest_files_are_dropped_at_the_largest_size_and_for_a_full_disk():
    with PowerDisk(128 * MIB) as disk, \
            Server(directory=disk.root, flush_age_ms=20, flush_bytes="1mb", wal_segment_size="4mb",
                   disk_reserve="32mb", archive_max_size="10mb") as server, \
            server.client() as client:
        start = start_position(server)
        push_large_values(client, range(120))
        recent = start_position(server)
        push_large_values(client, range(120, 140))
        wait_for_compaction(server)
        wait_for(lambda: int(persistence(server, "archive_size")) <= 10 * MIB, what="the limit")
        ask(client, ("CHANGES", start), E("GAP This node does not have …"))
        oldest = int(persistence(server, "archive_oldest_position"))
        assert time_of(start) < oldest <= time_of(recent)
        assert client("CHANGES", recent, "BLOCK", 0)[1]

        found = os.statvfs(disk.root)
        with open(os.path.join(disk.root, "other"), "wb") as other:
            os.posix_fallocate(other.fileno(), 0, found.f_bavail * found.f_frsize - 34 * MIB)
        wait_for(lambda: int(persistence(server, "archive_size")) < 6 * MIB, what="free space")
        wait_for(lambda: total_size(f"{server.data}/archive/*") < 6 * MIB, what="the deletion")
        ask(client, "LLEN list", 140)
        ask(client, "RPUSH list x", 141)
        assert client("CHANGES", recent, "BLOCK", 0)[1]


def test_errors_of_the_archive_delay_no_write_and_lose_nothing_if_they_end_soon():
    with Server(start=False, flush_age_ms=20) as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        consumer = Consumer([server.port], start_position(server))
        with server.client() as client:
            for number, text in enumerate(("write .arc 5", "sync .arc 5")):
                errors = persistence(server, "archive_errors")
                rule(path, text)
                push_large_values(client, range(number * 5, number * 5 + 5))
                wait_for(lambda: persistence(server, "archive_errors") != errors, what="an error")
                os.remove(path)
                wait_for_compaction(server)
            consumer.expect_lists_of(client, [b"list"])
        assert "Archive: cannot change the files" in server.log()


def test_a_new_leader_turns_off_the_unused_archive_of_all_nodes():
    with Cluster(shards=2, archive_keep=4) as cluster:
        def states():
            return {(cluster.info(number) or {}).get("archive_state") for number in (1, 2, 3)}

        cluster.on_leader("CHANGES", "NOW")
        wait_for(lambda: "on" in states(), what="the archive")
        cluster.restart(cluster.leader())
        wait_for(lambda: states() == {"off"}, 30, "the end of the archive")
