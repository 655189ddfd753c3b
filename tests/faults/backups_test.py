"""quoin-admin backup, verify and restore. Each kind of backup is restored, and compared with what
the original had. tests/unit/ops/backup/backup_test.c has the files alone, with power cuts."""

import contextlib
import glob
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time

import pytest

from admin import ADMIN, admin, admin_json, covered_until_us, killed_at, url, wait_until_covered
from certificates import Certificates
from cluster import Cluster, fields, shard_line
from data_files import flip, is_refused
from following import FakeMaster, full_sync, string_item, wait_for_link
from options import OPTIONS, built
from preload import rule
from quoin import (E, Server, StartFailed, ask, asks, die_with_parent, free_port, parse_info,
                   program, same, wait_for)
from resp import Error

DATABASES = (0, 3, 15)
LIBRARY = "#!lua name=kept\nredis.register_function('answer', function() return 42 end)"
READERS = {b"string": ("GET",), b"list": ("LRANGE", 0, -1), b"set": ("SMEMBERS",),
           b"hash": ("HGETALL",), b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
           b"stream": ("XRANGE", "-", "+")}


# --- Data ---

def draw_write(draw):
    """One write of any type. A fifth of them makes a value that needs E rows."""
    number, word = draw.randrange(12), draw.randbytes(8).hex()
    words = [f"{word}{i}" for i in range(300 if draw.random() < 0.2 else 2)]
    pairs = [part for i, one in enumerate(words) for part in (i, one)]
    key = draw.choice(["string", "list", "set", "hash", "zset", "stream"]) + str(number)
    return draw.choice([
        ("SET", f"string{number}", "".join(words)), ("APPEND", f"string{number}", word),
        ("RPUSH", f"list{number}", *words), ("LPOP", f"list{number}", 5),
        ("SADD", f"set{number}", *words), ("SPOP", f"set{number}", 3),
        ("HSET", f"hash{number}", *pairs), ("HDEL", f"hash{number}", 1, 2),
        ("HEXPIRE", f"hash{number}", 50000, "FIELDS", 1, 0),
        ("ZADD", f"zset{number}", *pairs), ("ZPOPMIN", f"zset{number}"),
        ("XADD", f"stream{number}", "*", *pairs),
        ("EXPIRE", key, 100000), ("DEL", key)])


def write(server, seed, count=400 if OPTIONS.soak else 30):
    draw = random.Random(seed)
    with server.client() as client:
        for database in DATABASES:
            replies = client.pipeline(("SELECT", database),
                                      *[draw_write(draw) for _ in range(count)])
            same([reply for reply in replies if isinstance(reply, Error)], [])


def read_key(client, key):
    kind, expiry = client.pipeline(("TYPE", key), ("PEXPIRETIME", key))
    command, *arguments = READERS[kind]
    value = client(command, key, *arguments)
    assert not isinstance(value, Error), value
    if kind == b"hash":
        value = dict(zip(value[::2], value[1::2])), client("HPEXPIRETIME", key, "FIELDS", 1, 0)
    return kind, expiry, sorted(value) if kind == b"set" else value


def content(server, **how):
    found = {}
    with server.client(**how) as client:
        for database in DATABASES:
            client("SELECT", database)
            keys = client("KEYS", "*")
            same(client("DBSIZE"), len(keys))
            found |= {(database, key): read_key(client, key) for key in keys}
    return found


def is_same_content(found, expected):
    same(sorted(key for key in found.keys() | expected.keys()
                if found.get(key) != expected.get(key)), [])


# --- The tool ---

@contextlib.contextmanager
def destination():
    with tempfile.TemporaryDirectory(prefix="quoin-test-") as directory:
        yield os.path.join(directory, "backup")


def backup(server, dest, *words):
    return admin_json("backup", "-u", url(server), dest, *words)


@contextlib.contextmanager
def restored(dest, *words, **directives):
    with Server(start=False, **directives) as server:
        report = admin_json("restore", dest, "--dir", server.data, *words)
        server.directives["shards"] = report["shards"]
        yield server.start()


def restores_to(dest, expected, *words):
    with restored(dest, *words) as server:
        is_same_content(content(server), expected)


def seconds(time_us):
    return f"{time_us // 10 ** 6}.{time_us % 10 ** 6:06}"


def files_of(dest):
    return sorted(glob.glob(f"{dest}/chain-*/*"))


def read_file(path):
    with open(path, "rb") as file:
        return file.read()


@contextlib.contextmanager
def following(server, dest):
    process = subprocess.Popen([ADMIN, "backup", "-u", url(server), dest, "--follow", "--interval",
                                "20ms", "--quiet"], stdout=subprocess.DEVNULL,
                               preexec_fn=die_with_parent)
    try:
        wait_until_covered(dest, process)
        yield process
        process.terminate()
        same(process.wait(), 0)
    finally:
        process.kill()
        process.wait()


def refuses_to_start(directory):
    done = subprocess.run([program("quoin"), "--dir", directory, "--bind", "127.0.0.1", "--port",
                           str(free_port())], capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and "restore has failed" in done.stdout + done.stderr, done


def info(server, name):
    return int(server.info("persistence")[name])


def force_snapshot(cluster, number):
    """Changes the data while the node is cut off, until it must receive a snapshot."""
    def snapshots():
        return int(cluster[number].info("raft")["snapshots_received"])

    def is_linked(other):
        return fields(cluster[other].info("raft")[f"link{number}"])["linked"] != "0"

    def is_compacted():
        return all(int(shard_line(cluster[other].info("raft"))["base"]) > last
                   for other in others)

    others, before = cluster.followers(number), snapshots()
    cluster.links.isolate(number)
    # Until the links are closed, the network keeps new entries for the node.
    wait_for(lambda: not any(map(is_linked, others)), 60, "the end of the links")
    with cluster.client(cluster.leader(other_than=number)) as client:
        asks(client, (("DEL", *[f"large{index}" for index in range(2, 20)]), 18), ("SET a 1", "OK"))
        last = int(shard_line(parse_info(client("INFO", "raft")))["commit"])
        wait_for(lambda: client("INCR", "a") and is_compacted(), 60, "the compaction of the logs")
    cluster.links.heal()
    wait_for(lambda: snapshots() > before, 60, "the snapshot")
    cluster.wait_until_caught_up(number)


# --- Kinds of backups ---

@pytest.mark.first
def test_full_and_incremental_backups_restore_each_state():
    with Server(shards=2) as server, destination() as dest:
        states = []
        for seed in range(3):
            write(server, seed)
            before = {path: read_file(path) for path in files_of(dest)}
            report = backup(server, dest)
            same(report["is_full"], seed == 0)
            same({path: read_file(path) for path in before}, before)
            states.append((report["until"], content(server)))
            server.restart(hard=seed == 1)
        same(backup(server, dest)["new_files"], 0)
        wait_for(lambda: info(server, "backup_last_time") == covered_until_us(dest) // 10 ** 6)
        same(len(admin_json("verify", dest)["restorable"]), 1)
        for until, expected in states[:-1]:
            restores_to(dest, expected, "--time", until)
        restores_to(dest, states[-1][1], "--shards", 5)


@pytest.mark.first
def test_a_flushall_is_undone_by_the_time_that_verify_shows_or_by_one_second_before():
    with Server(shards=3) as server, server.client() as client, destination() as dest:
        backup(server, dest)
        write(server, 1)
        early, written = content(server), time.time()
        wait_for(lambda: time.time() > written + 1.01)
        before_last = time.time()  # A busy machine may need more than a second from here.
        asks(client, ("SET last write", "OK"))
        late, flushed = content(server), time.time()
        asks(client, ("FLUSHALL", "OK"), ("SET after flush", "OK"))
        backup(server, dest)
        (before_flush,) = admin_json("verify", dest)["before_flushes"]
        restores_to(dest, late, "--time", before_flush)
        restores_to(dest, early, "--time", f"{min(flushed - 1, before_last):.6f}", "--shards", 1)
        restores_to(dest, content(server))
        for text, code, words in ((flushed + 1000, 1, "does not cover"), (1, 1, "does not cover"),
                                  ("2001-01-01T01:00:00+01:00", 1, "2001-01-01T00:00:00"),
                                  ("2025-02-30T00:00:00Z", 2, "--time"), ("noon", 2, "--time"),
                                  ("2025-01-01T00:00:00", 2, "--time")):
            text = f"{text:.3f}" if isinstance(text, float) else text
            done = admin("restore", dest, "--dir", dest + ".new", "--time", text, code=code)
            assert words in done.stderr and not os.path.exists(dest + ".new"), done


def test_a_backup_during_writes_has_one_moment_of_all_shards():
    """A client increments the counters one after the other, so at each moment they descend by at
    most one. They are in shards with different leaders."""
    keys = [f"counter{number}" for number in range(8)]
    with Cluster(3, shards=4) as nodes, destination() as dest:
        stops = threading.Event()

        def increment():
            with nodes[1].client() as client:
                while not stops.is_set():
                    for key in keys:
                        client("INCR", key)
        writer = threading.Thread(target=increment, daemon=True)
        writer.start()
        with nodes[2].client() as client:
            wait_for(lambda: client("GET", keys[-1]))
            first = backup(nodes[2], dest)["until_us"]
            acknowledged = int(client("GET", keys[-1]))
            last = backup(nodes[3], dest)["until_us"]
        stops.set()
        writer.join()
        for time_us in (first, (first + last) // 2, last):
            with restored(dest, "--time", seconds(time_us)) as server:
                with server.client() as client:
                    counts = [int(client("GET", key)) for key in keys]
            assert counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1, counts
        assert counts[-1] >= acknowledged


def test_follow_survives_the_death_of_the_leader_that_it_reads_and_restores_to_three_nodes():
    with Cluster(3, shards=2) as nodes, destination() as dest:
        leader = nodes.leader()
        other = nodes[leader % 3 + 1]
        write(other, 1)
        with following(nodes[leader], dest) as process:
            write(other, 2)
            assert "held by" in admin("backup", "-u", url(other), dest, code=2).stderr
            nodes[leader].kill()
            write(other, 3)
            wait_until_covered(dest, process)
        expected = content(other)
        same(len(admin_json("verify", dest)["restorable"]), 1)
        wait_for(lambda: info(other, "backup_last_time") > 0)
        nodes.stop()
        with Cluster(3, start=False, shards=3) as new:
            admin("restore", dest, "--dir", new[1].data, "--shards", 3, code=0)
            new.start(1, 2, 3)
            for number in (2, 3):
                new.wait_for_role(number, b"voter")
            wait_for(lambda: all(member["role"] == b"voter" for member in new.members().values()))
            is_same_content(content(new[2]), expected)


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGTERM], ids=lambda stop: stop.name)
def test_a_signal_ends_follow_also_before_the_first_base(stop):
    with socket.create_server(("127.0.0.1", 0)) as silent, destination() as dest:
        address = f"redis://127.0.0.1:{silent.getsockname()[1]}"
        with subprocess.Popen([ADMIN, "backup", "-u", address, dest, "--follow"],
                              preexec_fn=die_with_parent) as process, silent.accept()[0]:
            process.send_signal(stop)
            same(process.wait(), 0)


def test_first_start_restores_only_at_node_1(tmp_path):
    (tmp_path / "replicas").write_text("1 1\n")
    with Server() as server, destination() as dest, Server(start=False) as new:
        ask(server.client(), "SET k v", "OK")
        backup(server, dest)
        for node in (2, 1):
            assert not os.path.exists(os.path.join(new.data, "quoin.id"))
            admin("first-start", dest, "--dir", new.data, "--node", node, "--replicas",
                  tmp_path / "replicas", "--ready", "http://127.0.0.*:1/ready", code=0)
        ask(new.start().client(), "GET k", b"v")


def test_of_the_restores_on_three_machines_only_one_starts():
    with Server() as server, destination() as dest, \
            Cluster(3, start=False) as new:
        backup(server, dest)
        del new[3].directives["node"]  # This node finds its number in the list.
        for number in (2, 3):
            admin("restore", dest, "--dir", new[number].data, "--node", number, code=2)
            admin("restore", dest, "--dir", new[number].data, code=0)
            is_refused(new[number], "has the data of node 1", f"node {number}",
                       "the other nodes need empty directories")
        new[3].directives["cluster"] = new.listed([1, 2])
        is_refused(new[3], "needs the directive node")


def test_users_functions_scripts_settings_and_tokens_are_restored_but_no_pause():
    with Cluster(3, shards=2) as nodes, destination() as dest:
        with nodes[1].client() as client:
            asks(client, ("ACL SETUSER early on >one ~a* +get", "OK"), ("ACL SETUSER gone", "OK"),
                 ("ONCE first INCR a", 1), ("CONFIG SET maxmemory-policy allkeys-lfu", "OK"))
            loaded = client("SCRIPT", "LOAD", "return 'loaded'")
            backup(nodes[2], dest)
            asks(client, ("ACL SETUSER late on >two ~* +@read", "OK"), ("ACL DELUSER gone", 1),
                 (("FUNCTION", "LOAD", LIBRARY), b"kept"), ("ONCE second INCR b", 1),
                 ("XADD s 1-1 f v", b"1-1"), ("XGROUP CREATE s group 0", "OK"))
            client("XREADGROUP", "GROUP", "group", "reader", "STREAMS", "s", ">")
            users, pending = client("ACL", "LIST"), client("XPENDING", "s", "group")
            ask(client, "CLIENT PAUSE 600000 WRITE", "OK")
            same(backup(nodes[3], dest)["is_full"], False)
        with restored(dest, "--shards", 3) as server, server.client() as client:
            same(client("ACL", "LIST"), users)
            same(client("XPENDING", "s", "group"), pending)
            asks(client, ("FCALL answer 0", 42), (("EVALSHA", loaded, 0), b"loaded"),
                 ("CONFIG GET maxmemory-policy", [b"maxmemory-policy", b"allkeys-lfu"]),
                 ("ONCE first INCR a", 1), ("ONCE second INCR b", 1), ("INCR a", 2), ("INCR b", 2))
            same(info(server, "backup_last_time"), 0)
            same(glob.glob(f"{server.data}/archive/*"), [])


def test_a_backup_that_reaches_no_node_names_each_of_them(tmp_path):
    first, *others = ports = [free_port() for _ in range(3)]
    error = admin("backup", tmp_path / "backup", "-p", first, "--nodes",
                  ",".join(f"127.0.0.1:{port}" for port in others), code=2).stderr
    same([port for port in ports if f"127.0.0.1:{port}" not in error], [])


def test_a_restored_cluster_begins_a_new_chain_and_no_other_one_does(tmp_path):
    dest = str(tmp_path / "backup")
    with Server(shards=3) as old, Server() as stranger:
        write(old, 1)
        until = admin_json("backup", dest, "-p", free_port(), "--nodes",
                           f"127.0.0.1:{free_port()},127.0.0.1:{old.port}")["until"]
        with restored(dest, "--shards", 2) as new:
            for is_full in (True, False):
                write(new, 2)
                same(backup(new, dest)["is_full"], is_full)
            for original, words in ((new, ()), (old, ("--time", until))):
                with restored(dest, *words) as copy:
                    same(content(copy), content(original))
            admin("backup", "-u", url(new), dest, "--full", "--keep", "1ms", code=0)
        for other in (old, stranger):
            assert "use another directory" in admin("backup", "-u", url(other), dest, code=1).stderr
        admin("backup", "-u", url(stranger), dest, "--force", code=1)
        same([backup(old, dest, *words)["is_full"] for words in (["--force"], [])], [True, False])


def test_a_backup_of_many_shards_is_not_mixed_up_with_a_data_directory():
    with Server(shards=40) as server, Server(start=False) as other, destination() as dest:
        write(server, 1, 5)
        for place in (dest, other.data):
            backup(server, place)
        with pytest.raises(StartFailed, match="is a backup"):
            other.start()
        for words, remedy in ((("restore", dest, "--dir", other.data), "choose another"),
                              (("restore", dest, "--dir", "s3://b"), "on this machine"),
                              (("backup", server.data, "-p", server.port), "choose another")):
            assert remedy in admin(*words, code=2).stderr
        restores_to(dest, content(server), "--shards", 1)


def test_a_restore_neither_follows_the_old_master_nor_has_half_of_an_import():
    file = b"REDIS0006\xfe\x00\x00\x01a\x011\xff" + bytes(8)
    offer = b"+FULLRESYNC %s 100\r\n$%d\r\n%s" % (b"1" * 40, len(file), file)
    with FakeMaster(offer[:-9]) as master, Server(shards=2) as server, destination() as dest:
        backup(server, dest)
        ask(server.client(), ("REPLICAOF", "127.0.0.1", master.port), "OK")
        wait_for(lambda: info(server, "loading"))
        assert "LOADING" in admin("backup", "-u", url(server), dest, code=2).stderr
        during = seconds(time.time_ns() // 1000)
        master.send(offer[-9:])
        wait_for_link(server)
        wait_for(lambda: not info(server, "loading"))
        same(backup(server, dest)["is_full"], False)
        done = admin("restore", dest, "--dir", dest + ".new", "--time", during, code=1)
        assert "import" in done.stderr, done
        with restored(dest) as copy:
            asks(copy.client(), ("INCR a", 2))
            same(copy.info("replication")["role"], "master")


def test_a_forgotten_directive_replicaof_keeps_restored_data():
    with FakeMaster(full_sync(string_item(b"a", b"1"))) as master, Server(shards=2) as server, \
            destination() as dest:
        ask(server.client(), "SET a 10", "OK")
        backup(server, dest)
        with restored(dest, replicaof=("127.0.0.1", master.port)) as copy:
            ask(copy.client(), "INCR a", 11)
            assert "The directive replicaof is ignored" in copy.log()
            ask(copy.client(), ("REPLICAOF", "127.0.0.1", master.port), "OK")
            wait_for(lambda: copy.client()("GET", "a") == b"1", what="the copy of the master")


def test_values_and_data_larger_than_maxmemory_are_restored():
    draw = random.Random(1)
    values = {"base": draw.randbytes(9 << 20), "log": draw.randbytes(5 << 20)}
    with Server(maxmemory="4mb") as server, server.client() as client, destination() as dest:
        for name, value in values.items():
            for at in range(0, len(value), 2 << 20):
                assert client("HSET", f"{name}{at}", "field", value[at:at + (2 << 20)]) == 1
            ask(client, "CONFIG SET maxmemory 0", "OK")
            asks(client, (("SET", name, value), "OK"), ("CONFIG SET maxmemory 4mb", "OK"))
            same(backup(server, dest)["is_full"], name == "base")
        assert len(files_of(dest)) >= 3
        with restored(dest) as copy, copy.client() as client:
            for name, value in values.items():
                assert client("GET", name) == value
                assert b"".join(client("HGET", f"{name}{at}", "field")
                                for at in range(0, len(value), 2 << 20)) == value


# --- When a new base is taken, and when an old one is deleted ---

def test_a_gap_in_the_archive_leads_to_a_new_base():
    with Server() as server, destination() as dest:
        write(server, 1)
        first, early = backup(server, dest), content(server)
        write(server, 2)
        same(server.stop(), 0)
        shutil.rmtree(f"{server.data}/archive")
        server.start()
        write(server, 3)
        same(backup(server, dest)["is_full"], True)
        same(len(admin_json("verify", dest)["restorable"]), 2)
        admin("restore", dest, "--dir", dest + ".new", "--time", seconds(first["until_us"] + 1),
              code=1)
        restores_to(dest, early, "--time", first["until"])
        restores_to(dest, content(server))


def test_a_server_that_was_set_back_does_not_continue_the_backup():
    with Server() as server, destination() as dest:
        backup(server, dest)
        same(server.stop(), 0)
        shutil.copytree(server.data, server.data + ".old")
        for value, count in (("lost", 3), ("kept", 30)):
            with server.start().client() as client:
                for number in range(count):
                    ask(client, f"SET {value}{number} {value}", "OK")
            same(backup(server, dest)["is_full"], value == "kept")
            expected = content(server)
            same(server.stop(), 0)
            shutil.rmtree(server.data)
            shutil.copytree(server.data + ".old", server.data)
        restores_to(dest, expected)


def compact_logs(nodes):
    nodes.wait_until_equal()
    for number in nodes.running():
        goals = [int(nodes.shard(number, shard)["applied"]) for shard in range(nodes.shard_count)]
        ask(nodes[number].client(), "RAFT SNAPSHOT", "OK")
        wait_for(lambda: all(int(nodes.shard(number, shard)["base"]) >= goal
                             for shard, goal in enumerate(goals)), 30, "the compaction")


def test_a_rolling_restart_with_snapshots_leaves_each_moment_restorable():
    with Cluster(3, shards=2, log_tail=0) as nodes, destination() as dest:
        backup(nodes[1], dest)
        moments = []
        for number in (1, 2, 3):
            other = nodes[number % 3 + 1]
            nodes.stop(number)
            write(other, number, count=5)
            moments.append((seconds(time.time_ns() // 1000), content(other)))
            compact_logs(nodes)
            nodes.start(number)
            nodes.wait_until_equal()
            assert int(nodes.raft(number)["snapshots_received"]) > 0
            write(other, 10 + number, count=5)
            nodes.wait_until_equal()
        same(backup(nodes[1], dest)["is_full"], False)
        same(len(admin_json("verify", dest)["restorable"]), 1)
        for moment, expected in moments:
            restores_to(dest, expected, "--time", moment)
        restores_to(dest, content(nodes[1]))


def test_another_node_is_used_if_one_has_a_gap():
    """With TLS, so that the tool needs the TLS ports of the other members."""
    with Certificates() as files, Cluster(3, start=False) as nodes, \
            destination() as dest:
        files.make("localhost")
        for server in nodes.servers.values():
            server.directives |= {"tls-port": free_port(), "tls-cert-file": files["localhost.crt"],
                                  "tls-key-file": files["localhost.key"], "tls-auth-clients": "no"}
        nodes.start(1, 2, 3)
        number = nodes.leader() % 3 + 1
        words = ("backup", "-u", f"rediss://127.0.0.1:{nodes[number].directives['tls-port']}", dest,
                 "--cacert", files["ca.crt"], "--sni", "localhost")
        admin(*words, code=0)
        write(nodes[number], 1)
        same(nodes[number].stop(), 0)
        shutil.rmtree(f"{nodes[number].data}/archive")
        nodes.start(number)
        same(admin_json(*words)["is_full"], False)
        restores_to(dest, content(nodes[number]))


def test_keep_deletes_only_the_chains_that_its_period_does_not_need():
    with Server() as server, destination() as dest:
        for seed in range(3):
            write(server, seed, 10)
            backup(server, dest, "--full", "--keep", "1d")
        periods = admin_json("verify", dest)["restorable"]
        same([one["until"] for one in periods[:-1]], [one["from"] for one in periods[1:]])
        same(len(periods), 3)
        same(backup(server, dest, "--keep", "1d")["is_full"], False)
        same(backup(server, dest, "--keep", "1ms")["is_full"], True)
        same(sorted(os.listdir(dest)), ["LOCK", "MANIFEST", "chain-00000003", "chain-00000004"])
        restores_to(dest, content(server))
        assert "--keep" in admin("backup", "-u", url(server), dest, "--keep", 7, code=2).stderr


def test_without_an_archive_each_backup_is_full_and_without_a_disk_there_is_none():
    with Server(archive_keep=0) as server, destination() as dest:
        for seed in range(2):
            write(server, seed, 10)
            same(backup(server, dest)["is_full"], True)
        restores_to(dest, content(server))
        done = admin("backup", "-u", url(server), dest, "--follow", code=2)
        assert "archive-keep" in done.stderr, done
    with Server(memory_only="yes") as server, destination() as dest:
        assert "memory-only" in admin("backup", "-u", url(server), dest, code=2).stderr
        admin("verify", dest, code=1)


def test_a_server_that_refuses_writes_gets_its_backup():
    with Server() as server, server.client() as client, destination() as dest:
        write(server, 1, 10)
        ask(client, "CONFIG SET disk-reserve 1000000gb", "OK")
        wait_for(lambda: info(server, "writes_refused"))
        backup(server, dest)
        restores_to(dest, content(server))


# --- Interruptions and damage ---

def test_a_backup_that_is_killed_at_any_step_spoils_no_earlier_one():
    with Server() as server, server.client() as client, destination() as dest:
        for words in ([], [], ["--keep", "1ms"]):  # the first base, the log, a base with pruning
            for step in range(1, 1000, 1 if OPTIONS.soak else 3):
                until_us = covered_until_us(dest)
                client("RPUSH", "steps", step)
                is_killed = killed_at(step, "backup", "-u", url(server), dest, *words)
                admin("verify", dest, code=0 if covered_until_us(dest) else 1)
                assert covered_until_us(dest) >= until_us
                if not is_killed:
                    break
            assert step > 6, step
        same(len(files_of(dest)), admin_json("verify", dest)["files"])
        restores_to(dest, content(server))


@pytest.mark.parametrize("obstacle", [None, "damage", "deletion", "no archive"])
def test_an_interrupted_base_is_resumed_with_the_changes_since_then(obstacle):
    with Server(shards=2) as server, server.client() as client, destination() as dest:
        write(server, 1)
        for index in range(40):
            ask(client, ("SET", f"large{index}", f"{index:04}" * (1 << 18)), "OK")
        for step in range(5, 100, 2):
            assert killed_at(step, "backup", "-u", url(server), dest)
            if len(files_of(dest)) > 1:
                break
        admin("verify", dest, code=1)
        first, before = files_of(dest)[0], read_file(files_of(dest)[0])
        write(server, 2)
        client("DEL", *(f"large{index}" for index in range(0, 40, 3)))
        if obstacle == "damage":
            flip(first, 100)
        elif obstacle == "deletion":
            os.remove(first)
        elif obstacle:
            ask(client, "CONFIG SET archive-keep 0", "OK")
        done = admin("backup", "-u", url(server), dest, code=0)
        same(["resuming" in done.stderr, read_file(first) == before], [not obstacle] * 2)
        restores_to(dest, content(server))
        write(server, 3)
        same(backup(server, dest)["is_full"], obstacle == "no archive")
        restores_to(dest, content(server))


def test_a_restore_that_is_killed_at_any_step_is_never_taken_for_complete():
    with Server() as server, destination() as dest:
        write(server, 1, 10)
        backup(server, dest)
        expected = content(server)
        for step in range(1, 1000, 1 if OPTIONS.soak else 19):
            with Server(start=False) as target:
                if not killed_at(step, "restore", dest, "--dir", target.data):
                    break
                names = set(os.listdir(target.data) if os.path.exists(target.data) else [])
                if "quoin.id" in names and "RESTORING" not in names:
                    is_same_content(content(target.start()), expected)
                    continue
                if names - {"LOCK", "RESTORING.tmp"}:
                    refuses_to_start(target.data)
                is_built = "quoin.id" in names and "BUILDING" not in names
                admin("restore", dest, "--dir", target.data, *["--force"] * is_built, code=0)
                admin("inspect", target.data, code=0)
        assert step > 10, step


def test_a_killed_restore_with_force_loses_no_old_data():
    with Server() as server, destination() as dest:
        backup(server, dest)
        write(server, 1, 10)
        expected = content(server)
        same(server.stop(), 0)
        for step in range(1, 25, 1 if OPTIONS.soak else 8):
            with Server(start=False) as target, Server(start=False) as previous:
                shutil.copytree(server.data, target.data, ignore=shutil.ignore_patterns("ballast"))
                killed_at(step, "restore", dest, "--dir", target.data, "--force")
                if not os.path.exists(f"{target.data}/quoin.id"):
                    refuses_to_start(target.data)
                admin("restore", dest, "--dir", target.data, "--force", code=0)
                old = min(glob.glob(f"{target.data}/replaced-*") or [f"{target.data}/damaged"])
                os.rename(old, previous.data)
                is_same_content(content(previous.start()), expected)


def test_a_server_that_is_killed_during_backups_loses_nothing_of_them():
    draw = random.Random(1)
    with Server() as server, destination() as dest:
        with following(server, dest) as process:
            for seed in range(40 if OPTIONS.soak else 2):
                write(server, seed, draw.randrange(5, 60))
                server.restart(hard=True)
            wait_until_covered(dest, process)
        same(len(admin_json("verify", dest)["restorable"]), 1)
        restores_to(dest, content(server))


def test_a_base_is_completed_if_its_node_receives_a_snapshot_in_the_middle():
    """The tool hangs in the sync of the first file of the base, which has 16 of its 20 MiB."""
    with Cluster(3, has_links=True, flush_age_ms=20, log_tail=0) as cluster, destination() as dest:
        leader = cluster.leader()
        number, path = cluster.followers(leader)[0], dest + ".rule"
        with cluster.client(leader) as client:
            for index in range(20):
                ask(client, ("SET", f"large{index}", "x" * (1 << 20)), "OK")
        rule(path, "sync chain-00000001/ 0")
        with subprocess.Popen([ADMIN, "backup", "-u", url(cluster[number]), dest, "--quiet"],
                              stdout=subprocess.DEVNULL, preexec_fn=die_with_parent,
                              env={**os.environ, "LD_PRELOAD": built("preload/broken_disk.so"),
                                   "BROKEN_DISK": path,
                                   "ASAN_OPTIONS": "verify_asan_link_order=0"}) as process:
            try:
                wait_for(lambda: files_of(dest), 60, "the first file of the base")
                force_snapshot(cluster, number)
            finally:
                os.remove(path)
        same(process.returncode, 0)
        same(len(admin_json("verify", dest)["restorable"]), 1)
        same(len(files_of(dest)), admin_json("verify", dest)["files"])
        restores_to(dest, content(cluster[number]))


def test_verify_and_restore_name_a_wrong_bit_or_a_missing_file():
    draw = random.Random(1)
    with Server() as server, destination() as dest:
        states = []
        for seed in range(3):
            write(server, seed, 10)
            states.append((backup(server, dest)["until"], content(server)))
        paths = [f"{dest}/MANIFEST", *files_of(dest)]
        for path in paths:
            original = read_file(path)
            for offset in (0, draw.randrange(len(original)), len(original) - 1, None):
                os.remove(path) if offset is None else flip(path, offset)
                (problem,) = admin_json("verify", dest, code=1)["problems"]
                assert problem.startswith(path), problem
                assert path in admin("restore", dest, "--dir", dest + ".new", code=1).stderr
                if os.path.exists(dest + ".new"):
                    same(sorted(os.listdir(dest + ".new")), ["LOCK", "RESTORING"])
                if path == paths[0]:
                    admin("backup", "-u", url(server), dest, code=1)
                with open(path, "wb") as file:
                    file.write(original)
        refuses_to_start(dest + ".new")
        os.remove(paths[-1])
        same(admin_json("verify", dest, code=1)["restorable"][0]["until"], states[1][0])
        restores_to(dest, states[1][1], "--time", states[1][0])
        same(backup(server, dest)["is_full"], True)
        restores_to(dest, states[2][1])


def test_restore_replaces_data_only_with_force_and_keeps_them():
    with Server() as server, destination() as dest:
        write(server, 1, 10)
        backup(server, dest)
        expected = content(server)
        write(server, 2, 10)
        newer = content(server)
        restore = ("restore", dest, "--dir", server.data)
        refusal = admin(*restore, "--force", code=2).stderr
        assert "held by" in refusal and "stop that" in refusal, refusal
        same(server.stop(), 0)
        admin(*restore, code=3)
        admin(*restore, "--force", code=0)
        is_same_content(content(server.start()), expected)
        (old,) = glob.glob(f"{server.data}/replaced-*")
        with Server(start=False) as previous:
            os.rename(old, previous.data)
            is_same_content(content(previous.start()), newer)


def test_a_backup_and_a_data_directory_are_not_confused():
    with Server() as server, destination() as dest:
        backup(server, dest)
        for words in (("verify", server.data), ("restore", server.data, "--dir", dest + ".new")):
            done = admin(*words, code=1)
            assert "quoin-admin inspect" in done.stdout + done.stderr, done
        os.symlink(dest, dest + ".link")
        before = sorted(glob.glob(f"{dest}/**", recursive=True))
        for target in ("", "/", "/new", "/new/", "/chain-00000001", "/chain-00000001/new", ".link",
                       ".link/new"):
            done = admin("restore", dest, "--dir", dest + target, "--force", code=2)
            assert "inside the backup" in done.stderr, done
        assert "inside" in admin("restore", ".", "--dir", "new", cwd=dest, code=2).stderr
        same(sorted(glob.glob(f"{dest}/**", recursive=True)), before)
        admin("restore", dest, "--dir", dest + ".new", code=0)


def used_space(process, directory):
    """Includes the open files that have no name."""
    blocks = {}
    named = glob.glob(f"{directory}/**", recursive=True)
    for path in named + glob.glob(f"/proc/{process.pid}/fd/*"):
        with contextlib.suppress(OSError):
            if os.path.realpath(path).startswith(directory):
                status = os.stat(path)
                blocks[status.st_ino] = status.st_blocks
    return sum(blocks.values()) * 512


@pytest.mark.soak
def test_a_restore_needs_the_documented_disk_space():
    """The data must be larger than the memory of a sorter, which is 64 MiB."""
    for count, size in ((20_000, 10_000), (2_000_000, 20)):
        with Server(appendfsync="no") as server, server.client() as client, destination() as dest:
            for first in range(0, count, 1000):
                client("MSET", *[part for number in range(first, first + 1000)
                                 for part in (f"{number:020}", os.urandom(size))])
            backup(server, dest)
            peak, target = 0, os.path.realpath(dest + ".new")
            process = subprocess.Popen([ADMIN, "restore", dest, "--dir", target, "--quiet"],
                                       stdout=subprocess.DEVNULL)
            while process.poll() is None:
                peak = max(peak, used_space(process, target))
                time.sleep(0.005)  # the interval of the samples
            same(process.returncode, 0)
            print(f"values of {size} bytes: {peak / count / (20 + size):.2f} times the data")
            assert peak <= count * (2.2 * (20 + size) + 70), peak


# --- The commands ---

def test_a_backup_needs_its_permissions_and_works_over_tls():
    with Certificates() as files, destination() as dest:
        files.make("localhost")
        port = free_port()
        with Server(tls_port=port, tls_cert_file=files["localhost.crt"], tls_auth_clients="no",
                    tls_key_file=files["localhost.key"]) as server, server.client() as client:
            write(server, 1, 10)
            asks(client, ("ACL SETUSER copier on >pw +backup %R~*", "OK"),
                 ("ACL SETUSER app on >pw ~* +@all -@admin", "OK"),
                 ("ACL SETUSER tenant on >pw ~tenant:* +@all", "OK"))
            for login, code, words in (("app:pw", 2, "NOPERM"), ("tenant:pw", 2, "NOPERM"),
                                       ("copier:wrong", 2, "WRONGPASS"), ("copier:pw", 0, "")):
                done = admin("backup", "-u", f"rediss://{login}@127.0.0.1:{port}", dest, "--cacert",
                             files["ca.crt"], "--sni", "localhost", code=code)
                assert words in done.stderr, done
            restores_to(dest, content(server))


def test_an_incremental_backup_causes_no_flush():
    with Server(flush_age_ms=3600000) as server, server.client() as client, destination() as dest:
        backup(server, dest)
        ask(client, "SET key value", "OK")
        backup(server, dest)
        assert info(server, "unflushed_changes") > 0


def test_the_commands_refuse_a_wrong_order_and_free_the_cut_of_a_lost_client(r, server):
    def in_progress():
        return int(parse_info(r("INFO", "persistence"))["backups_in_progress"])
    asks(r, *[(f"BACKUP {words}", E("TRYAGAIN this connection has no cut…"))
              for words in ("READ", "BASE", "LOG 1", "END STORED")], ("BACKUP END", "OK"))
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(server.client()) for _ in range(4)]
        for client in clients:
            client.send("BACKUP", "BEGIN")
        same([client.read()[0] for client in clients], [b"cluster"] * 4)
        ask(r, "BACKUP BEGIN", E("TRYAGAIN this node serves 4 backups already"))
        asks(clients[0], ("BACKUP READ", E("ERR there is nothing to read…")),
             ("BACKUP LOG 0", E("ERR a log index…")), ("BACKUP LOG 1 1", E("ERR one index…")),
             ("BACKUP BASE 0", E("ERR syntax…")), ("BACKUP BASE 1 K", E("ERR no such shard")),
             ("BACKUP LOG 99999999", "OK"), ("BACKUP READ", None), ("BACKUP BASE", "OK"),
             ("BACKUP LOG 1", E("ERR the base is the last…")), ("BACKUP END x", E("ERR syntax…")))
        clients[0].send("BACKUP", "READ")
        same(clients[1]("BACKUP", "BEGIN", "NOROWS")[0], b"cluster")
        ask(clients[1], "BACKUP BASE", E("ERR the cut was taken with NOROWS"))
        same(in_progress(), 4)
    wait_for(lambda: in_progress() == 0)


def test_high_databases_are_restored_copied_to_a_new_member_and_exported():
    def has_all(server):
        with server.client() as client:
            for number in (0, 16, 256, 700, 16383):
                asks(client, (f"SELECT {number}", "OK"), ("DBSIZE", int(number != 256)),
                     ("GET k", {256: None, 700: b"256"}.get(number, b"%d" % number)))

    with Cluster(3, shards=2, databases=16384, log_tail=0) as cluster, destination() as dest:
        cluster.kill(3)
        cluster.wait_for_leaders()
        with cluster.client(1) as client:
            for number in (0, 16, 256, 16383):
                asks(client, (f"SELECT {number}", "OK"), (f"SET k {number}", "OK"))
            asks(client, ("SWAPDB 256 700", "OK"))
        for number in (1, 2):
            with cluster.client(number) as client:
                asks(client, ("RAFT SNAPSHOT", "OK"))
            cluster.restart(number)
            cluster.wait_for_leaders()
        cluster.start(3)
        cluster.wait_until_equal()
        for shard in (0, 1):
            cluster.transfer(3, shard)
        has_all(cluster[3])
        backup(cluster[3], dest)
        with restored(dest, databases=16384) as server, server.client() as client:
            has_all(server)
            asks(client, ("SAVE", "OK"))
            with Server(start=False, databases=16384) as importer:
                os.makedirs(importer.data, exist_ok=True)
                shutil.copy(os.path.join(server.data, "dump.rdb"), importer.data)
                has_all(importer.start())


@pytest.mark.parametrize("revocation", ["ACL LOAD", "ACL DELUSER anna",
                                        "ACL SETUSER anna resetpass"])
def test_an_old_file_revives_no_user_of_a_restored_cluster(tmp_path, revocation):
    path, dest = tmp_path / "users.acl", str(tmp_path / "backup")
    path.write_text("")
    with Server(aclfile=str(path)) as server, server.client() as client:
        ask(client, "ACL SETUSER anna on >pw", "OK")
        assert client(*revocation.split()) in (1, b"OK")
        backup(server, dest)
    path.write_text("user anna on >pw\n")
    for directives in ({"aclfile": str(path)}, {"user": "anna on >pw"}):
        with restored(dest, **directives) as server, server.client() as client:
            ask(client, "AUTH anna pw", E("WRONGPASS …"))
