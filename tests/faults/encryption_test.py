"""Encryption at rest with real processes. encrypted_disk_test.c and the crash matrix have the
crashes at each step; power_cut_test.py and disk_full_test.py also run with encryption."""

import os
import re
import shutil
import signal
import subprocess

import pytest

from admin import admin, admin_json
from backup_secrets import fingerprint, new_key
from cluster import Cluster
from data_files import blob_files, flip, is_refused
from dynamo import Dynamo
from encryption import (HEADER_SIZE, KEY, SALT, copy_of, data_keys, decrypt, key_command, key_id,
                        read_keyring, wait_until_rewritten)
from observing import codes, observe, wait_for_finding, wait_for_health
from preload import in_front, rule
from quoin import E, Server, ask, asks, free_port, same, wait_for
from replica import download
from resp import Error
from s3 import client_of
from small_disk import SmallDisk
from sqs import Sqs
from web import resp
from work import settle
from writers import Writers

ENCRYPTED = {"encryption_key_command": key_command(KEY)}
BUSY = {"wal_segment_size": "1mb", "flush_bytes": "256kb", "flush_age_ms": 100, "log_tail": 0}
MARK = re.compile(rb"marked-[a-z]+")
OTHER = new_key()


def order(server, *commands):
    with server.client() as client:
        asks(client, *[(command, "OK") for command in commands])


def value_of(number, size):
    return (b"marked-value %d " % number).ljust(size, b"v")


def fill(server, count, size=2000):
    with server.client() as client:
        same(set(client.pipeline(*[("SET", f"k{n}", value_of(n, size)) for n in range(count)])),
             {b"OK"})
        ask(client, "RAFT SNAPSHOT", "OK")


def check(server, count, size=2000):
    with server.client() as client:
        values = client.pipeline(*[("GET", f"k{number}") for number in range(count)])
    same([number for number, value in enumerate(values) if value != value_of(number, size)], [])


def marks_in(*copies):
    return {mark.decode() for files in copies for content in files.values()
            for mark in MARK.findall(content)}


def key_ids(server):
    return {key_id(content) for content in copy_of(server.data).values()} - {None}


def with_limit(server, limit):
    server.command = lambda port, plain=server.command: ["prlimit", limit, *plain(port)]
    return server


# --- What a thief sees ---

def write_marks(cluster, node):
    """Returns the kinds of marks."""
    with cluster.client(node) as client:
        for request in (
                "SET marked-key marked-string", f"SET large {'marked-large.' * 1000}",
                "HSET hash marked-field marked-hash", "RPUSH list marked-list",
                "SADD set marked-set", "ZADD zset 1 marked-zset", "XADD stream * f marked-stream",
                "XGROUP CREATE stream marked-group 0", "BF.ADD marked-filter x",
                ("JSON.SET", "json", "$", '{"a":"marked-json"}'),
                "MSET {a}1 marked-transaction {b}2 x {c}3 y", "ONCE marked-token SET once x",
                ("SCRIPT", "LOAD", "return 'marked-script'"),
                ("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() "
                                     "return 'marked-function' end)"),
                "ACL SETUSER marked-user on >password ~marked-pattern +get", "GET marked-key"):
            reply = client(*(request.split() if isinstance(request, str) else request))
            assert not isinstance(reply, Error), (request, reply)
    same(resp(cluster[node].directives["http-port"], ("SET", "web", "marked-http")), [b"OK"])
    with Sqs(cluster[node].directives["aws-port"]) as sqs:
        sqs("SendMessage", QueueUrl=sqs("CreateQueue", QueueName="marked-queue")["QueueUrl"],
            MessageBody="marked-message")
    with Dynamo(cluster[node].directives["aws-port"]) as dynamo:
        table = dynamo.create("marked-table", "id:S", by_term=("term:S",))
        table.put(id="marked-item", term="marked-term", text="marked-attribute")
    with client_of(cluster[node]) as s3:
        bucket = s3.create("marked-bucket")
        bucket.put("marked-name", b"marked-object", {"x-amz-meta-note": "marked-header"})
        bucket.begin_upload("upload").put(1, b"marked-piece." * 6000)
    return {f"marked-{kind}" for kind in
            "key string large field hash list set zset stream group filter json transaction token "
            "script function user pattern http queue message table item term attribute "
            "bucket name object header piece".split()}


@pytest.mark.parametrize("directives", [ENCRYPTED, {}], ids=["encrypted", "plain"])
def test_no_file_of_a_cluster_has_a_mark_unless_encryption_is_off(directives):
    with Cluster(3, start=False, shards=2, warm_keys="yes", log_tail=0, **directives) as cluster:
        for server in cluster.servers.values():
            server.directives |= {"http-port": free_port(), "aws-port": free_port()}
        cluster.start_all()
        cluster.wait_for_leaders()
        cluster.on_leader("CHANGES", "NOW")
        cluster.stop(3)
        cluster.wait_for_leaders()
        marks = write_marks(cluster, 1)
        copies = [copy_of(cluster[1].directory)]  # The marks are in the log.
        for node in 1, 2:
            order(cluster[node], "RAFT SNAPSHOT")
        cluster.start(3)  # It receives snapshots.
        cluster.wait_until_equal()
        assert b"marked-key" in download(cluster.port(1))
        cluster.on_leader("RAFT", "SPLIT", 0)
        cluster.split_count += 1
        cluster.wait_for_leaders()
        copies += [copy_of(server.directory) for server in cluster.servers.values()]
        cluster.stop(1, 2, 3)
        copies += [copy_of(server.directory) for server in cluster.servers.values()]
    kinds = {re.sub(r"[-\d]", "", os.path.basename(path)) for files in copies for path in files}
    assert {".ldb", ".log", "values", "hotkeys", "MANIFEST"} <= kinds, kinds
    assert any(path.endswith(".arc") for files in copies for path in files)
    if directives:
        same(marks_in(*copies), set())
    else:
        same({mark for mark in marks if mark not in " ".join(marks_in(*copies))}, set())


@pytest.mark.first
def test_only_the_master_key_opens_the_files_as_their_format_says():
    with Server(**ENCRYPTED) as server:
        fill(server, 10)
        server.restart(hard=True)
        check(server, 10)
        same(server.info()["encryption_master_key"], fingerprint(KEY))
        server.stop()
        files = copy_of(server.data)
        same(marks_in(files), set())
        same({path for path, content in files.items() if content and key_id(content) is None},
             {"quoin.id", "quoin.keys/0", "quoin.keys/1"})
        keys = read_keyring(files, KEY)
        plain = {path: decrypt(content, keys) for path, content in files.items() if key_id(content)}
        same(plain["shard-0000/CURRENT"], b"gen-00000001\n")
        same(marks_in(plain), {"marked-value"})


def test_the_users_of_a_memory_only_cluster_are_encrypted():
    with Cluster(3, memory_only="yes", **ENCRYPTED) as cluster:
        cluster.on_leader("ACL", "SETUSER", "marked-user", "on", ">password", "+ping")
        order(cluster[1], "ENCRYPTION ROTATE", "ENCRYPTION REWRITE")
        wait_until_rewritten(cluster[1])
        cluster.stop(1, 2, 3)
        same(marks_in(*[copy_of(server.directory) for server in cluster.servers.values()]), set())
        cluster.start_all()
        wait_for(lambda: b"marked-user" in cluster.on_leader("ACL", "USERS"), what="the user")


def test_copies_of_a_disk_from_different_days_reveal_nothing():
    """The XOR of two ciphertexts under one key would be that of their values."""
    def write(server, letter):
        with server.client() as client:
            for number in range(300):
                ask(client, ("SET", f"k{number}", letter * (100 + 40 * number)), "OK")
                if number % 150 == 20:
                    copies.append(copy_of(server.data))

    copies = []
    with Server(**BUSY, **ENCRYPTED) as server, Server(start=False, **BUSY, **ENCRYPTED) as twin:
        write(server, "a")
        server.kill()
        shutil.copytree(server.data, twin.data)
        write(server.start(), "b")
        write(twin.start(), "c")
    versions = {}
    for content in {content for files in copies for content in files.values() if key_id(content)}:
        versions.setdefault(content[SALT], []).append(content[HEADER_SIZE:])
    pairs = [(one, other) for same_key in versions.values()
             for one, other in zip(same_key, same_key[1:])]
    assert len(pairs) >= 3
    for one, other in pairs:
        size = min(len(one), len(other))
        xor = (int.from_bytes(one[:size]) ^ int.from_bytes(other[:size])).to_bytes(size)
        assert not any(bytes([byte]) * 16 in xor for byte in b"abc\1\2\3")


def test_a_node_with_keys_writes_no_core_dump():
    def ends_with_core(**directives):
        with Server(start=False, **directives) as server:
            with_limit(server, "--core=unlimited").start().process.send_signal(signal.SIGABRT)
            return os.waitid(os.P_PID, server.pid, os.WEXITED | os.WNOWAIT).si_code == os.CLD_DUMPED

    assert not ends_with_core(**ENCRYPTED)
    if not ends_with_core():
        pytest.skip("this machine writes no core dumps at all")


@pytest.mark.first
def test_plain_copies_are_refused_unless_they_are_allowed(tmp_path):
    with Server(**ENCRYPTED) as server, server.client() as client:
        asks(client, ("SAVE", E("ERR cannot save: this node is encrypted…")),
             ("BGSAVE", E("ERR cannot save: this node is encrypted…")),
             ("BACKUP BEGIN", E("ERR this node is encrypted…")),
             (("CONFIG", "SET", "save", "60 1"), E("ERR CONFIG SET failed …")))
        same(server.info()["rdb_last_bgsave_status"], "ok")
        ask(client, "SHUTDOWN SAVE", E("ERR Errors trying to SHUTDOWN…"))
        assert not os.path.exists(f"{server.data}/dump.rdb")
        asks(client, ("CONFIG SET encryption-allow-plain-copies yes", "OK"), ("SAVE", "OK"))
        assert copy_of(server.data)["dump.rdb"].startswith(b"REDIS")
        ask(client, "ENCRYPTION REWRITE", "OK")
        assert "encryption_plain_copy" not in server.info()
        server.stop()
        server.directives["save"] = "60 1"
        is_refused(server, "save: ", "encryption-allow-plain-copies")


# --- Keys that do not fit ---

def is_refused_unchanged(server, *words):
    before = copy_of(server.data)
    is_refused(server, *words)
    after = copy_of(server.data)
    same({path for path in before | after if before.get(path) != after.get(path)} - {"LOCK"},
         set())


def test_keys_that_do_not_fit_stop_a_member_and_change_nothing(tmp_path):
    with Cluster(3, **ENCRYPTED) as cluster:
        cluster.on_leader("SET", "a", "1")
        server, keyring = cluster[1], f"{cluster[1].data}/quoin.keys"
        shutil.copytree(keyring, tmp_path / "older")
        order(server, "ENCRYPTION ROTATE")
        cluster.restart(1)
        cluster.kill(1)
        for command, words in [("", (fingerprint(KEY), "encryption-key-file")),
                               (key_command(OTHER), (fingerprint(KEY), fingerprint(OTHER))),
                               ("exit 3", ("the key command", "status 3")),
                               ("echo 123", ("the key command", "line 1 is not a key"))]:
            server.directives["encryption-key-command"] = command
            is_refused_unchanged(server, *words)
        os.rename(keyring, tmp_path / "own")
        for server.directives["encryption-key-command"] in "", key_command(KEY):
            is_refused_unchanged(server, "quoin.keys is missing or damaged")
        for other in f"{cluster[2].data}/quoin.keys", tmp_path / "older":
            shutil.copytree(other, keyring)
            is_refused_unchanged(server, "quoin.keys lacks its key")
            shutil.rmtree(keyring)
        os.rename(tmp_path / "own", keyring)
        flip(f"{keyring}/0", 50)  # The other copy suffices.
        cluster.start(1)
        cluster.wait_until_equal()


@pytest.mark.first
def test_a_key_file_must_exist_outside_of_the_directory():
    with Server(start=False) as server:
        inside = server.directives["encryption-key-file"] = f"{server.data}/key"
        is_refused(server, inside, "No such file")
        with open(inside, "w") as file:
            file.write(KEY)
        os.symlink(inside, f"{server.directory}/link")
        for server.directives["encryption-key-file"] in inside, f"{server.directory}/link":
            is_refused(server, "is inside of")
        server.directives |= {"encryption-key-file": "/dev/null", "encryption-key-command": "true"}
        is_refused(server, "either a file or a command")


def test_mistakes_with_the_key_file_are_reported_without_its_key(tmp_path):
    path = tmp_path / "key"
    path.write_text(KEY)
    with Server(start=False, encryption_key_file=KEY) as server:
        is_refused(server, "looks like a key")
        server.directives["encryption-key-file"] = path
        for mode, count in (0o640, 0), (0o644, 1):
            path.chmod(mode)
            server.start().stop()
            same(server.log().count("gives access to all users"), count)
        path.write_text(f"{OTHER}\n{KEY}")
        server.start()
        path.write_text(KEY)
        wait_for_finding(server, "key-file-unfit", 1)
        assert KEY not in server.log()


# --- Rotation ---

@pytest.mark.first
def test_a_rotation_under_load_ends_with_only_the_new_keys(tmp_path):
    path = tmp_path / "key"
    path.write_text(KEY)
    with Server(encryption_key_file=path, **BUSY) as server:
        same(server.client()("SET", "incompressible", os.urandom(2000 * 2000)), b"OK")
        fill(server, 2000)
        server.restart()  # A blob file that still grows would get the new key without a rewrite.
        client = server.client()
        writers = Writers(server, range(2), seconds=2)
        path.write_text("nonsense")
        ask(client, "ENCRYPTION ROTATE", E(f"ERR the key file {path}: line 1 is not a key…"))
        path.write_text(OTHER)
        ask(client, "ENCRYPTION ROTATE", E(f"ERR the master key {fingerprint(KEY)} is in use…"))
        wait_for_finding(server, "key-file-unfit", 1)
        path.write_text(f"{OTHER}\n{KEY}\n")
        prints = [fingerprint(OTHER), fingerprint(KEY)]
        same(admin("fingerprint", "--encryption-key-file", path, code=0).stdout.split(), prints)
        same(admin_json("fingerprint", "--encryption-key-file", path), {"fingerprints": prints})
        ask(client, "ENCRYPTION ROTATE", "OK")
        same(server.info()["encryption_master_key"], fingerprint(OTHER))
        wait_for(lambda: int(data_keys(server)[1]["bytes"]) > 2000 * 2000, what="a count")
        ask(client, "ENCRYPTION REWRITE", "OK")
        wait_until_rewritten(server)
        same((set(data_keys(server)), server.info()["encryption_key_file_unfit"]), ({2}, "0"))
        audit = "".join(observe(server, "AUDIT")["lines"])
        same(re.findall(r'"encryption\|(\w+)","result":"(\w+)"', audit),
             2 * [("rotate", "accepted"), ("rotate", "failed")] +
             [("rotate", "accepted"), ("rewrite", "accepted")])
        report = writers.finish()
        same(report.errors, {})
        server.kill()
        same(key_ids(server), {2})
        same(set(read_keyring(copy_of(server.data), OTHER)), {2})
        assert "data key 1 protects no file any more" in server.log()
        path.write_text(OTHER)
        check(server.start(), 2000)
        with server.client() as after:
            same(report.check(after), [])


def test_a_start_with_a_new_first_key_rotates():
    with Server(**ENCRYPTED) as server:
        fill(server, 10)
        for keys in (OTHER, KEY), (OTHER,):
            server.directives["encryption-key-command"] = key_command(*keys)
            server.restart()
            check(server, 10)
            same(server.info()["encryption_key"], "2")


def test_growing_files_get_the_new_key_without_a_rewrite():
    with Server(**ENCRYPTED) as server:
        order(server, "SET a 1", "ENCRYPTION ROTATE", "SET a 2")
        wait_for(lambda: {key_id(content) for path, content in copy_of(server.data).items()
                          if path.endswith(".wal")} == {2}, what="the switch of the log")
        order(server, "SET a 3")
        server.restart(hard=True)
        with server.client() as client:
            ask(client, "GET a", b"3")


def test_a_data_key_is_added_after_thirty_days(tmp_path):
    with Server(**ENCRYPTED) as server:
        for days, key in (29, "1"), (31, "2"):
            server.stop()
            server.directives["clock-jump-max"] = 0
            rule(f"{tmp_path}/skew", str(days * 86400))
            with in_front("skewed_clock.so", "SKEWED_CLOCK", f"{tmp_path}/skew"):
                server.start()
            wait_for(lambda: server.info()["encryption_count_age"] != "-1", what="a count")
            same(server.info()["encryption_key"], key)


def test_the_number_of_keys_has_a_limit_that_a_rewrite_lifts():
    with Server(**ENCRYPTED) as server, server.client() as client:
        for number in range(255):  # Each key gets a blob file, and so is kept.
            ask(client, ("SET", f"k{number}", value_of(number, 2000)), "OK")
            settle(client)
            ask(client, "ENCRYPTION ROTATE", "OK")
        ask(client, "ENCRYPTION ROTATE", E("ERR there are 256 data keys…"))
        ask(client, "ENCRYPTION REWRITE", "OK")
        wait_until_rewritten(server)
        ask(client, "ENCRYPTION ROTATE", "OK")
        check(server.restart(hard=True), 255)


def test_the_command_needs_encryption_and_the_rights_of_an_operator():
    with Server() as server, server.client() as client:
        same(server.info()["encryption_state"], "off")
        asks(client, ("ENCRYPTION ROTATE", E("ERR this node has no encryption…")),
             ("ENCRYPTION REWRITE", E("ERR this node has no encryption…")),
             ("ACL SETUSER app on >p ~* +@all -@admin", "OK"), ("AUTH app p", "OK"),
             ("ENCRYPTION ROTATE", E("NOPERM…")))


def test_a_slow_key_command_delays_only_its_own_client(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "source").write_text(KEY)
    with Server(encryption_key_command=f"cat {tmp_path}/source") as server, \
            server.client() as waiting:
        os.rename(tmp_path / "pipe", tmp_path / "source")
        waiting.send("ENCRYPTION", "ROTATE")
        with open(tmp_path / "source", "w") as pipe:
            with server.client() as killed, server.client() as client:
                number = killed("CLIENT", "ID")
                killed.send("ENCRYPTION", "ROTATE")
                wait_for(lambda: client("CLIENT", "LIST").count(b"encryption|rotate") == 2,
                         what="both requests")
                ask(client, ("CLIENT", "KILL", "ID", number), 1)
            fill(server, 10)
            pipe.write(f"{OTHER}\n{KEY}")
        same(waiting.read(), b"OK")
        same(server.info()["encryption_master_key"], fingerprint(OTHER))


def test_a_key_file_that_is_a_pipe_is_read_only_by_the_start(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with subprocess.Popen(f"echo {KEY} > {tmp_path}/pipe", shell=True), \
            Server(encryption_key_file=tmp_path / "pipe") as server, server.client() as client:
        ask(client, "ENCRYPTION ROTATE", E("ERR the key file is a pipe…"))


def test_repeated_orders_do_not_restart_a_rewrite():
    def is_over():
        order(server, "ENCRYPTION REWRITE")
        return server.info()["encryption_state"] == "on"

    with Server(**ENCRYPTED) as server:
        fill(server, 100, size=200_000)
        order(server, "ENCRYPTION ROTATE")
        while not is_over():
            assert int(server.info()["encryption_rewritten"]) < 200_000_000
        check(server, 100, size=200_000)


def test_the_files_of_a_volume_that_is_not_mounted_keep_their_key(tmp_path):
    with Server(**ENCRYPTED) as server:
        os.symlink(tmp_path / "volume", f"{server.data}/damaged")
        order(server, "ENCRYPTION ROTATE", "ENCRYPTION REWRITE")
        wait_for_finding(server, "rewrite-failing", 1)
        wait_for(lambda: data_keys(server)[1]["files"] == "0", what="the copies")
        assert "damaged: No such file" in server.info()["encryption_error"]
        os.mkdir(tmp_path / "volume")
        wait_until_rewritten(server)


def test_shards_of_a_split_still_share_their_files_after_a_rewrite():
    def shared_count():
        return sum(os.stat(path).st_nlink == 2 for path in blob_files(server))

    with Server(**ENCRYPTED) as server:
        fill(server, 10)
        order(server, "RAFT SPLIT 0 16000")
        wait_for(lambda: shared_count() == 2, what="the clone")
        order(server, "ENCRYPTION ROTATE", "ENCRYPTION REWRITE")
        wait_until_rewritten(server)
        same(shared_count(), 2)
        fill(server, 2000, size=600)
        check(server.restart(hard=True), 2000, size=600)


@pytest.mark.namespaces("mount")
def test_a_rewrite_waits_for_disk_space_and_continues_after_a_restart():
    with SmallDisk() as disk, Server(directory=disk.root, disk_reserve="8mb", **BUSY,
                                     **ENCRYPTED) as server:
        fill(server, 5000)
        disk.take(leave=0)
        order(server, "ENCRYPTION ROTATE", "ENCRYPTION REWRITE")
        wait_for_finding(server, "rewrite-failing", 1)
        assert "too little free disk space" in server.info()["encryption_error"]
        check(server, 5000)
        server.restart(hard=True)
        check(server, 5000)
        same(server.info()["encryption_state"], "rewriting")
        disk.give_back()
        wait_until_rewritten(server)
        wait_for(lambda: "encryption_error" not in server.info(), what="the end of the error")
        check(server.restart(hard=True), 5000)


def test_many_starts_leave_few_blob_files():
    with Server(shards=16, start=False, **ENCRYPTED) as server:
        with_limit(server, "--nofile=1024").start()  # So each shard may have few files.
        for number in range(10):
            with server.client() as client:
                asks(client, (("SET", f"{{a}}{number}", value_of(number, 2000)), "OK"),
                     ("RAFT SNAPSHOT", "OK"))
            wait_for(lambda: len(blob_files(server)) <= 4, what="the merge of the files")
            server.restart()
        with server.client() as client:
            same(client("MGET", *[f"{{a}}{number}" for number in range(10)]),
                 [value_of(number, 2000) for number in range(10)])


# --- Turning it on ---

def test_a_running_cluster_is_encrypted_node_by_node():
    with Cluster(3, shards=2, **BUSY) as cluster:
        fill(cluster[1], 3000)
        with open(f"{cluster[1].data}/wal-g.log", "w") as file:
            file.write("a file of the operator")
        for node in 1, 2, 3:
            origin = cluster[node % 3 + 1]
            writers = Writers(origin, [node], seconds=2, pipeline=1)
            cluster[node].directives["encryption-key-command"] = key_command(new_key())
            cluster.restart(node, hard=node == 2)
            wait_until_rewritten(cluster[node])
            plain = {("not-encrypted", other) for other in range(node + 1, 4)}
            wait_for_health(origin, lambda health: plain == {
                one for one in codes(health) if "encrypt" in one[0]}, "the plain nodes")
            report = writers.finish()
            same(report.errors, {})
            with origin.client() as client:
                same(report.check(client), [])
            cluster.wait_until_equal()
        cluster.stop(1, 2, 3)
        copies = [copy_of(server.data) for server in cluster.servers.values()]
        same(marks_in(*copies), set())
        same(copies[0]["wal-g.log"], b"a file of the operator")
        cluster.start_all()
        check(cluster[1], 3000)


def test_a_value_that_looks_like_a_header_is_not_taken_for_one():
    with Server(**ENCRYPTED) as other:
        header = copy_of(other.data)["shard-0000/CURRENT"]
    with Server() as server:
        with server.client() as client:
            asks(client, (("SET", "a", header), "OK"), ("RAFT SNAPSHOT", "OK"))
        server.stop()
        with open(blob_files(server)[0], "rb") as file:
            assert header[:100] in file.read(200)
        server.directives["encryption-key-command"] = key_command(KEY)
        wait_until_rewritten(server.start())
        with server.restart().client() as client:
            ask(client, "GET a", header)


def test_the_files_of_redis_are_imported_into_an_encrypted_directory():
    with Server() as source, Server(start=False, **ENCRYPTED) as server:
        fill(source, 100)
        os.makedirs(server.data)
        with open(f"{server.data}/dump.rdb", "wb") as file:
            file.write(download(source.port))
        check(server.start(), 100)
        wait_for_finding(server, "plain-copy", 1)
        assert "dump.rdb is not encrypted" in server.log()
        os.remove(f"{server.data}/dump.rdb")
        order(server, "ENCRYPTION REWRITE")
        assert "encryption_plain_copy" not in server.info()
        server.stop()
        same(marks_in(copy_of(server.directory)), set())


# --- Damage ---

def test_a_damaged_header_of_the_log_is_no_torn_tail():
    with Server(**ENCRYPTED) as server:
        order(server, "SET a 1")
        server.kill()
        segment = max(path for path in copy_of(server.data) if path.endswith(".wal"))
        with open(f"{server.data}/{segment}", "r+b") as file:
            file.write(bytes(HEADER_SIZE))
        is_refused(server, segment, "header of the encrypted file is damaged")


@pytest.mark.parametrize("pattern", ["values-", ".ldb", "shard-0000/CURRENT", "MANIFEST", ".wal"])
def test_a_member_with_a_damaged_header_is_repaired_by_the_others(pattern):
    with Cluster(3, **ENCRYPTED) as cluster:
        fill(cluster[3], 100)
        cluster.stop(3)
        flip(f"{cluster[3].data}/{max(p for p in copy_of(cluster[3].data) if pattern in p)}", 40)
        cluster[3].may_quarantine = True
        cluster.start(3)

        def has_all_values():
            with cluster.client(3) as client:
                client("READONLY")
                return client("GET", "k99") == value_of(99, 2000) and \
                    cluster.shard(3)["rows"] not in ("lost", "damaged")
        wait_for(has_all_values, 60, "the repair")
        cluster.wait_for_role(3, b"voter", 60)
        cluster.wait_until_equal()
        cluster.transfer(3)
        check(cluster[3], 100)
