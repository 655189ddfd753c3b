"""Buckets, objects and open uploads outlast restarts, failovers, snapshots, splits, growth,
restores and recoveries. Transfers that have begun continue."""

import contextlib
import os
import pathlib

import pytest

from admin import admin, admin_json, url
from growth import grow, holders
from quoin import ask, flush, same, wait_for
from replica import download
from s3 import MIB, PIECE, S3Cluster, S3Server, texts
from stored_objects import (MINUTE, Files, Receiving, Sending, content, data_size, same_bytes,
                            start_later, wait_for_size, wait_until_empty)

BODY = content("body", 4 * MIB + 100)


def split(client, shard):
    count = int(client("INFO", "raft").partition(b"\nshards:")[2].split()[0])
    wait_for(lambda: client("RAFT", "SPLIT", shard) == b"OK", what="the order of a split")
    wait_for(lambda: b"\nshards:%d\r" % (count + 1) in client("INFO", "raft"), what="the split")


def buckets_of(files):
    return texts(files.bucket.s3("GET"), "Name")


# --- One node ---

@pytest.mark.first
def test_buckets_outlast_flushes_restarts_and_splits():
    with S3Server(shards=2) as server:
        files = Files(server.s3()).create().fill().begin_upload()
        with server.client() as client:
            for command in ("SWAPDB 0 1", "FLUSHDB", "FLUSHALL"):
                ask(client, command, "OK")
        with server.restart(hard=True).client() as client:
            files.check(server.s3())  # The log has them.
            split(client, 1)
            files.fill(version=1, count=5).check(server.s3())
            flush(client)
        server.stop()
        report = admin_json("inspect", server.data)
        assert report["is_consistent"], report["verdict"]
        files.use(server.start().s3()).complete_upload().check(server.s3())  # LevelDB has them.


def test_clients_of_redis_neither_see_nor_evict_objects():
    with S3Server(shards=2) as server, server.client() as client:
        position = client("CHANGES", "NOW")[0]
        files = Files(server.s3(), "unseen").create().fill().begin_upload()
        same(client.pipeline(("DBSIZE",), ("KEYS", "*"), ("SCAN", 0, "COUNT", 10**6),
                             ("RANDOMKEY",)), [0, [], [b"0", []], None])
        ask(client, "SET only key", "OK")
        same([change[2] for change in client("CHANGES", position, "BLOCK", 0)[1]],
             [[b"SET", b"only", b"key"]])
        file = download(server.port)
        assert b"only" in file and b"unseen" not in file
        ask(client, "CONFIG SET maxmemory-policy allkeys-random maxdata 1", "OK")
        client("SET", "further", "key")
        wait_for(lambda: client("EXISTS", "only") == 0, what="the eviction")
        files.check(server.s3())


def test_pieces_that_are_cold_or_paged_can_be_appended_to():
    """The port does so for slow clients. The record of the last command is empty."""
    body, part = BODY[:2 * PIECE + 100], bytes(range(16))
    ends = [1, 5000, 120_001, 200_000, PIECE - 1, PIECE, PIECE + 150_000, 2 * PIECE, 2 * PIECE + 1]
    with S3Server(maxmemory="16mb", paged_value_min="100kb") as server:
        server.s3().create("files")
        for begin, end in zip([0, *ends], ends):
            with server.client() as client:
                ask(client, ["S3", "WRITEPIECE", "files/key", part, begin, body[begin:end]], "OK")
                if end % 2:
                    flush(client)
            if end == 200_000:
                server.restart(hard=True)
        assert server.client()("S3", "PUTOBJECT", "files/key", bytes(63), "", "", part, ends[-1],
                               body[ends[-1]:]) > 0
        same_bytes(server.s3()("GET", "files/key").body, body)
        same_bytes(server.restart().s3()("GET", "files/key").body, body)


def test_transfers_continue_while_their_shard_splits():
    with S3Server(shards=1) as server, server.client() as client:
        files = Files(server.s3()).create()
        files.put("old", BODY)
        with Sending(server.s3(), "files/new", BODY).send(MIB + 1) as upload, \
                Receiving(server.s3(), "files/old") as reader:
            wait_for_size(server, len(BODY) + MIB)
            for shard in 0, 0, 1:
                split(client, shard)
                upload.send(MIB // 2)
                reader.receive(MIB // 2)
            same(upload.finish().status, 200)
            same_bytes(reader.finish(), BODY)
        same_bytes(files.bucket.get("new"), BODY)


# --- Clusters ---

def test_transfers_survive_the_death_of_their_leader_and_the_isolation_of_their_own_node():
    """Node 1 has the clients. A piece is under way at each fault."""
    with S3Cluster(3, shards=1, has_links=True, forward_timeout=60000) as nodes:
        files = Files(nodes.s3(1)).create()
        files.put("old", BODY)
        with Sending(nodes.s3(1), "files/new", BODY, {"If-None-Match": "*"}) as upload, \
                Receiving(nodes.s3(1), "files/old") as reader:
            nodes.transfer(2)
            nodes.pause(2)
            upload.send(MIB + 1)
            nodes.kill(2)
            reader.receive(2 * MIB)
            nodes.start(2)
            nodes.transfer(1)
            nodes.wait_until_equal()
            nodes.links.isolate(1)
            upload.send(MIB)
            nodes.leader(other_than=1)
            nodes.links.heal()
            same(upload.finish().status, 200)
            same_bytes(reader.finish(), BODY)
        same_bytes(files.through(nodes.s3(2)).get("new"), BODY)
        wait_for_size(nodes[3], 2 * len(BODY))


def test_a_follower_gets_the_buckets_by_a_snapshot_and_then_serves_and_sweeps_them():
    with S3Cluster(3, shards=2, log_tail=0) as nodes:
        gone = Files(nodes.s3(1), "gone").create()
        nodes.wait_until_equal()
        nodes.stop(3)
        nodes.wait_for_leaders()
        gone.bucket("DELETE")
        files = Files(nodes.s3(1)).create().fill().begin_upload()
        for number in 1, 2:
            flush(nodes.client(number))
        nodes.start(3)
        for shard in 0, 1:
            nodes.transfer(3, shard)
        nodes.kill(1)
        files.use(nodes.s3(3)).check(nodes.s3(3))
        same(buckets_of(files), ["files"])
        files.delete_all()
        wait_for_size(nodes[3], Files.PIECES_SIZE)  # Former objects keep their pieces.


@pytest.mark.parametrize("is_spread", [False, True])
def test_objects_work_with_cluster_enabled(is_spread):
    """The directive at the first start decides whether services use all shards."""
    with S3Cluster(3, shards=3, key_group="none",
                   cluster_enabled="no" if is_spread else "yes") as nodes:
        if is_spread:
            nodes.stop()
            for server in nodes.servers.values():
                server.directives["cluster-enabled"] = "yes"
            nodes.start_all()
        for shard in range(3):
            nodes.transfer(1 + shard, shard)
        files = Files(nodes.s3(2)).create().fill().begin_upload()
        files.check(nodes.s3(3))
        files.delete_all()
        files.bucket("DELETE")
        wait_for_size(nodes[1], Files.PIECES_SIZE)


@pytest.mark.soak
def test_a_grown_cluster_serves_and_sweeps_objects_also_at_nodes_without_their_shards():
    with S3Cluster(4) as nodes:
        files = Files(nodes.s3(1)).create().fill().begin_upload()
        files.put("old", BODY)
        with Sending(nodes.s3(2), "files/new", BODY, {"x-amz-meta-size": str(len(BODY))}) as \
                upload, Receiving(nodes.s3(3), "files/old") as reader:
            upload.send(MIB + 1)
            grow(nodes)
            same(upload.finish().status, 200)
            same_bytes(reader.finish(), BODY)
        files.objects["new"] = BODY
        wait_for(lambda: all(len(voters) == 3 for voters in holders(nodes)[1:]), what="the moves")
        for number in nodes.servers:
            files.use(nodes.s3(number)).put("old", BODY[number:MIB + 100])
            files.check(nodes.s3(number))
        files.delete_all()
        nodes.stop()
        start_later(16 * MINUTE, *nodes.servers.values())
        nodes.wait_for_leaders()
        for server in nodes.servers.values():
            wait_until_empty(server)


# --- Restores ---

def back_up(server):
    dest = os.path.join(server.directory, "backup")
    admin_json("backup", "-u", url(server), dest)
    return dest


@contextlib.contextmanager
def restored(files, dest, shards, *words):
    """Yields a server that is not started."""
    with S3Server(start=False, shards=shards) as server:
        done = admin("restore", dest, "--dir", server.data, "--shards", shards, *words, code=0)
        assert f": {len(files.objects)} objects\n" in done.stdout, done.stdout
        admin("inspect", server.data, code=0)  # It compares the indexes with the keys.
        yield server


def test_a_restore_into_other_shards_has_whole_objects_and_deletes_the_pieces_of_a_begun_one():
    with S3Server(shards=2) as server:
        files = Files(server.s3()).create().fill()
        back_up(server)  # What follows comes from the archive.
        files.fill(version=1, count=8).begin_upload()
        before = data_size(server)
        with Sending(server.s3(), "files/begun", BODY).send(2 * MIB + 1) as upload:
            wait_for_size(server, before + 2 * MIB)
            dest = back_up(server)
            same(upload.finish().status, 200)
        with restored(files, dest, 5) as other:
            start_later(16 * MINUTE, other)
            files.check(other.s3())
            files.use(other.s3()).complete_upload().check(other.s3())
            files.delete_all()
            wait_for_size(other, Files.PIECES_SIZE + sum(map(len, files.parts)))


def test_a_restore_spreads_the_objects_of_a_cluster_that_had_them_in_its_first_shard():
    with S3Server(shards=3, cluster_enabled="yes") as server:
        files = Files(server.s3()).create().fill().begin_upload()
        with restored(files, back_up(server), 3, "--key-group", "none") as other:
            files.check(other.start().s3())


# --- Recoveries ---

def test_shards_that_a_recovery_leaves_empty_get_the_buckets_and_no_object_is_partial():
    with S3Cluster(4) as nodes:
        grow(nodes)
        files = Files(nodes.s3(1)).create().fill(count=60)
        nodes.wait_until_stored()
        nodes.stop()
        server = nodes[4]
        admin_json("recover", "--dir", server.data, "--force", "--accept-missing")
        with S3Server(dir=server.data, node=4, shards=1) as alone:
            Files(alone.s3(), "other").create()  # This waits for the comparison.
            kept = files.use(alone.s3()).bucket.keys()
            assert 0 < len(kept) < 60
            files.objects = {key: files.objects[key] for key in kept}
            files.check(alone.s3())
            files.fill(version=1, count=60).check(alone.s3())


@pytest.mark.soak
def test_shards_that_a_recovery_keeps_at_an_earlier_time_get_the_newest_buckets():
    with S3Cluster(4) as nodes:
        grow(nodes)
        stale, current = next((one, other) for one in nodes.servers for other in nodes.servers
                              if any(one in voters and other not in voters
                                     for voters in holders(nodes)[1:]))
        s3 = nodes.s3(current)
        files, gone = Files(s3).create().fill(), Files(s3, "gone").create().fill(count=60)
        nodes.wait_until_stored()
        nodes.stop(stale)
        former = dict(gone.objects)
        gone.delete_all()
        gone.bucket("DELETE")
        later = Files(s3, "later").create()
        nodes.wait_until_stored()
        nodes.stop()
        joint = pathlib.Path(nodes.directory, "inventories")
        for number in stale, current:
            path = admin_json("recover", "--dir", nodes[number].data, "--inventory")["inventory"]
            with joint.open("ab") as file:
                file.write(pathlib.Path(path).read_bytes())
        for number in stale, current:
            admin_json("recover", "--dir", nodes[number].data, "--with", joint, "--force")
        nodes.start(stale, current)
        s3 = nodes.s3(stale)
        Files(s3, "other").create()  # This waits for the comparison.
        later.use(s3).fill(count=60).check(s3)
        files.check(s3)
        same(buckets_of(later), ["files", "gone", "later", "other"])
        gone.objects = {key: former[key] for key in gone.use(s3).bucket.keys()}
        assert 0 < len(gone.objects) < len(former)  # The bucket returns with these objects.
        gone.check(s3)
