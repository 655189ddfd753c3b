"""SAVE writes a real RDB file with the state of one time, whatever fails meanwhile."""

import contextlib
import errno
import os
import re
import shutil
import subprocess

import pytest

from all_types import fill, same_data
from cluster import BROKEN, Cluster
from options import OPTIONS
from preload import preloaded, rule, start_preloaded
from quoin import E, Server, ask, asks, flush, same, wait_for
from references import debian_redis, references
from storm import Worker, Workload
from workloads import Follower, Unknown

TAGS = "bcda"  # one for each of four shards


def path_of(server, name="dump.rdb"):
    return os.path.join(server.data, name)


def read(server, name="dump.rdb"):
    with open(path_of(server, name), "rb") as file:
        return file.read()


@contextlib.contextmanager
def loaded_by(reference, server):
    """A client of a real server that has loaded the file."""
    subprocess.run([reference.tool("check-rdb"), path_of(server)], check=True, capture_output=True)
    other = reference.server(start=False)
    os.makedirs(other.data, exist_ok=True)
    shutil.copy(path_of(server), other.data)
    with other:
        other.start()
        with other.client() as client:
            wait_for(lambda: client("PING") == b"PONG")
            yield client


@contextlib.contextmanager
def with_broken_disk(**directives):
    """A server, and a function that sets the errno of the syncs of its save; 0: they hang."""
    with Server(start=False, **directives) as server:
        path = start_preloaded(server, "broken_disk.so", "BROKEN_DISK")
        yield server, lambda error: rule(path, "" if error is None else f"sync temp-quoin {error}")


def write_megabytes(client, count, version=b"old"):
    for part in range(count):
        client.pipeline(*[("SET", f"k:{part}:{i}", version + os.urandom(10000))
                          for i in range(100)])


def begin_hanging_save(server, client, break_disk):
    break_disk(0)
    ask(client, "BGSAVE", "Background saving started")
    temporary = path_of(server, "temp-quoin.rdb")
    wait_for(lambda: os.path.exists(temporary) and os.path.getsize(temporary) > 0)


def is_listening(server):
    try:
        with server.client(timeout=1) as client:
            return client("PING") == b"PONG"
    except BROKEN:
        return False


def wait_for_save(server):
    wait_for(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0", 30)
    return server.info("persistence")["rdb_last_bgsave_status"]


def test_redis_and_valkey_load_the_file_of_several_shards():
    with Server(shards=3) as server, server.client() as client:
        fill(client)
        ask(client, "SAVE", "OK")
        for reference in references():
            if reference.has_functions:
                with loaded_by(reference, server) as other:
                    assert same_data(client, other) > 10
        server.restart()
        with server.client() as again:
            asks(again, ("CONFIG SET rdbcompression no", "OK"), ("SAVE", "OK"))
            with loaded_by(debian_redis(), server) as other:
                same_data(again, other)
        same([name for name in os.listdir(server.data) if "rdb" in name], ["dump.rdb"])


def test_a_save_rests_after_each_job_only_while_the_loop_is_busy_and_processors_are_scarce():
    def save():
        open(f"{path}.rests", "w").close()
        ask(client, "SAVE", "OK")
        with open(f"{path}.rests") as file:
            return [int(line) for line in file]

    with Server(start=False) as server:
        path = start_preloaded(server, "scarce_processors.so", "SCARCE_PROCESSORS")
        with server.client() as client:
            write_megabytes(client, 4)
            for is_busy, is_preempted in ((0, 1), (1, 0)):
                rule(path, "1 1")
                rests_us = wait_for(lambda: len(found := save()) >= 3 and found, 60, "rests")
                assert all(0 < rest_us <= 100_000 for rest_us in rests_us), rests_us
                rule(path, f"{is_busy} {is_preempted}")
                wait_for(lambda: not (save() or save() or save()), 60, "saves without a rest")


def test_changes_during_a_save_are_served_and_are_not_in_its_file():
    """The data is larger than maxmemory, and is flushed and swept while the save hangs."""
    with with_broken_disk(maxmemory="8mb", shards=2) as (server, break_disk), \
            server.client() as client:
        write_megabytes(client, 20)
        client("SADD", "set", *range(5000))
        begin_hanging_save(server, client, break_disk)
        ask(client, "BGSAVE", E("ERR Background save already in progress"))
        write_megabytes(client, 3, b"new")
        ask(client, "FLUSHALL", "OK")
        flush(client)
        wait_for(lambda: int(server.info("persistence")["swept_rows"]) >= 7000, 30)
        break_disk(None)
        same(wait_for_save(server), "ok")
        assert int(server.info("persistence")["rdb_changes_since_last_save"]) >= 300
        with loaded_by(debian_redis(), server) as other:
            asks(other, ("DBSIZE", 2001), ("SCARD set", 5000))
            same(set(other.pipeline(*[("GETRANGE", key, 0, 2) for key in other("KEYS", "k:*")])),
                 {b"old"})


def test_a_kill_or_a_stop_during_a_save_leaves_the_old_file():
    for is_killed in (True, False):
        with with_broken_disk() as (server, break_disk):
            with server.client() as client:
                asks(client, ("SET a 1", "OK"), ("SAVE", "OK"))
                old = read(server)
                write_megabytes(client, 8)
                begin_hanging_save(server, client, break_disk)
                if is_killed:
                    server.kill()
                else:
                    client.send("SHUTDOWN")
                    wait_for(lambda: "Shutting down" in server.log() and not is_listening(server))
                    break_disk(None)
                    same(server.wait_until_ended(), 0)
            same(os.path.exists(path_of(server, "temp-quoin.rdb")), is_killed)
            server.start()
            same(read(server), old)
            assert not os.path.exists(path_of(server, "temp-quoin.rdb"))


def test_a_full_disk_fails_the_save_and_keeps_the_server_running():
    with with_broken_disk() as (server, break_disk), server.client() as client:
        asks(client, ("SET a 1", "OK"), ("SAVE", "OK"), ("SET a 2", "OK"))
        old, last = read(server), client("LASTSAVE")
        break_disk(errno.ENOSPC)
        assert re.fullmatch(rb"ERR cannot save: .*temp-quoin.rdb: no space.*", client("SAVE"))
        asks(client, ("SHUTDOWN SAVE", E("ERR Errors trying to SHUTDOWN. Check logs.")),
             ("SET a 3", "OK"), ("LASTSAVE", last))
        same((wait_for_save(server), read(server)), ("err", old))
        assert not os.path.exists(path_of(server, "temp-quoin.rdb"))
        client.send("SHUTDOWN", "SAVE", "FORCE")
        same(server.wait_until_ended(), 0)


def test_a_save_leaves_the_disk_reserve_to_the_writes():
    def try_with_reserve(sixteenths):
        """Returns None if other programs have changed the free space meanwhile."""
        free = shutil.disk_usage(server.data).free
        ask(client, ("CONFIG", "SET", "disk-reserve", int(free * sixteenths / 16)), "OK")
        replies = client("SAVE"), client("SET", "a", 1)
        return replies if abs(shutil.disk_usage(server.data).free - free) < free / 64 else None

    with Server() as server, server.client() as client:
        for sixteenths in (15, 13.5):  # With the second reserve, the archive would delete files.
            saved, written = wait_for(lambda: try_with_reserve(sixteenths), 60, "a quiet disk")
            assert b"the disk is too full" in saved, saved
        same(written, b"OK")


def test_only_shutdown_save_saves_at_a_stop():
    with Server(save="3600 1") as server:
        with server.client() as client:
            ask(client, "SET greeting hello", "OK")
        server.restart()
        assert not os.path.exists(path_of(server))
        with server.client() as client:
            client.send("SHUTDOWN", "SAVE")
            same(server.wait_until_ended(), 0)
        assert b"greeting" in read(server)


def test_the_directive_save_writes_a_file_after_enough_changes():
    with Server(dbfilename="other.rdb") as server, server.client() as client:
        asks(client, (("CONFIG", "SET", "save", "3600 1 1 2"), "OK"), ("SET first 1", "OK"))
        wait_for(lambda: int(server.info("server")["uptime_in_seconds"]) >= 2)
        same(server.info("persistence")["rdb_saves"], "0")
        ask(client, "SET second 1", "OK")
        wait_for(lambda: server.info("persistence")["rdb_saves"] == "1")
        assert b"second" in read(server, "other.rdb")


def test_save_is_counted_with_the_duration_of_its_work():
    with Server(slowlog_log_slower_than=1000) as server, server.client() as client:
        asks(client, ("DEBUG POPULATE 20000", "OK"), ("SLOWLOG RESET", "OK"), ("SAVE", "OK"))
        assert [b"SAVE"] in [entry[3] for entry in client("SLOWLOG", "GET")]


def test_the_file_of_another_server_is_kept():
    with debian_redis().server() as redis, redis.client() as theirs, Server() as server:
        asks(theirs, ("SET theirs 1", "OK"), ("SAVE", "OK"))
        shutil.copy(path_of(redis), server.data)
        with server.client() as client:
            asks(client, ("SAVE", "OK"), ("SAVE", "OK"))
        same(read(server, "dump.rdb.kept-1"), read(redis))
        assert not os.path.exists(path_of(server, "dump.rdb.kept-2"))


def test_a_user_with_few_rights_cannot_save():
    with Server() as server, server.client() as client:
        asks(client, ("ACL SETUSER app on >secret ~* +@all -@admin", "OK"),
             ("AUTH app secret", "OK"), ("SAVE", E("NOPERM…")), ("BGSAVE", E("NOPERM…")))


class Chain(Worker):
    """Writes 1, 2, 3 and so on, each number to the next shard, and each after the reply to the
    previous one. So at any one time the keys have four consecutive numbers."""

    def __init__(self, cluster, origin):
        super().__init__(origin)
        self.origin = origin
        self.client = Follower(cluster)
        self.client.ports = [cluster.port(origin)]
        self.client.go_elsewhere(self.client.ports[0])

    def step(self):
        number = self.steps + 1
        with contextlib.suppress(Unknown):
            key = f"{{{TAGS[number % 4]}}}"
            return self.client("SET", f"{key}{self.origin}", f"<{self.origin}:{number}>") == b"OK"
        return False

    def check_file(self, content, answered_before):
        found = sorted(map(int, re.findall(rb"<%d:(\d+)>" % self.origin, content)))
        same(found, list(range(found[0], found[0] + 4)))
        assert found[-1] >= answered_before, (found, answered_before)


def save_and_check(cluster, number, chains):
    for chain in chains:
        chain.wait_for_steps(8)
    with cluster.client(number, timeout=30) as client:
        before = [chain.steps for chain in chains]
        ask(client, "SAVE", "OK")
    for chain, answered in zip(chains, before):
        chain.check_file(read(cluster[number]), answered)


def test_the_file_of_any_node_is_the_state_at_one_time():
    """Nodes 1 and 2 lead two shards each, and their clocks differ by a second."""
    with preloaded("skewed_clock.so", "SKEWED_CLOCK", shards=4, clock_skew_max=5000,
                   flush_age_ms=50) as (cluster, rules):
        rule(rules[1], "1")
        for shard in range(4):
            cluster.transfer(1 + shard % 2, shard)
        chains = [Chain(cluster, 2), Chain(cluster, 3)]
        with Workload(*chains):
            for number in (3, 3, 2, 1) * (50 if OPTIONS.soak else 3):
                save_and_check(cluster, number, chains)
            cluster.kill(1)
            for number in (3, 2):
                save_and_check(cluster, number, chains)
        ask(chains[0].client, "SET {b}last idle-shards-follow", "OK")
        with cluster.client(3) as client:
            ask(client, "SAVE", "OK")
        assert b"idle-shards-follow" in read(cluster[3])


@pytest.mark.soak  # The cut waits for ten seconds.
def test_a_node_without_a_majority_does_not_save_old_data():
    with Cluster(3) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=30) as client:
            for number in cluster.followers(leader):
                cluster.kill(number)
            ask(client, "SAVE", E("ERR cannot save: shard 0: no leader has confirmed…"))
