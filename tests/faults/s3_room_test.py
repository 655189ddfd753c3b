"""An upload that fails stores nothing, and the room of each piece that no object has comes back by
itself. The field data_size of INFO shows the pieces."""

import base64
import concurrent.futures
import threading
import uuid

import pytest

from quoin import same, wait_for
from s3 import MIB, PIECE, Bucket, S3Cluster, S3Error, S3Server, texts
from small_disk import SmallDisk
from stored_objects import (DAY, MINUTE, Files, Receiving, Sending, content, data_size, same_bytes,
                            server_with_clock, start_later, wait_for_size, wait_until_empty)

BODY = content("body", 3 * MIB + 100)


def freed(server):
    return int(server.info()["s3_pieces_freed"])


def wait_for_sweep(server, bucket):
    """Returns when a round of the sweep has passed, which deletes the piece of this upload."""
    upload, before = bucket.begin_upload("probe"), freed(server)
    upload.put(1, b"x")
    upload("DELETE")
    wait_for(lambda: freed(server) > before, what="the sweep")


@pytest.mark.first
def test_an_upload_that_fails_leaves_the_old_object_and_no_piece():
    with S3Server(shards=2) as server, server.s3() as s3:
        bucket, gone = s3.create("files"), s3.create("gone")
        bucket.put("key", b"old")
        with Sending(server.s3(), "files/key", BODY).send(2 * MIB + 1):
            wait_for_size(server, 2 * MIB)
        for headers, code in (({"Content-MD5": base64.b64encode(bytes(16)).decode()}, "BadDigest"),
                              ({"x-amz-checksum-crc32": "AAAAAQ=="}, "BadDigest"),
                              ({"x-amz-content-sha256": "0" * 64}, "XAmzContentSHA256Mismatch"),
                              ({"If-None-Match": "*"}, "PreconditionFailed"),
                              ({"If-Match": '"other"'}, "PreconditionFailed")):
            same(bucket.error("PUT", "key", BODY[:MIB + 1], headers).code, code)
        upload = bucket.begin_upload("key")
        for _ in range(2):  # The second part replaces the first one.
            upload.put(1, BODY[:MIB + 1])
        wait_for_size(server, MIB)
        with Sending(server.s3(), "files/key", BODY[:2 * MIB],
                     query={"uploadId": upload.id, "partNumber": 2}).send(MIB + 1) as part, \
                Sending(server.s3(), "gone/key", BODY[:2 * MIB]).send(MIB + 1) as other:
            wait_for_size(server, 3 * MIB)
            upload("DELETE")
            gone("DELETE")
            same([S3Error(one.finish()).code for one in (part, other)],
                 ["NoSuchUpload", "NoSuchBucket"])
        same((bucket.keys(), bucket.get("key")), (["key"], b"old"))
        bucket("DELETE", "key")
        bucket("DELETE")  # The sweep also works without a bucket.
        wait_until_empty(server)


def test_the_pieces_of_a_killed_node_are_deleted_at_their_deadline():
    with S3Server() as server:
        server.s3().create("files")
        with Sending(server.s3(), "files/key", BODY).send(2 * MIB + 1):
            wait_for_size(server, 2 * MIB)
            server.s3().create("synced")
            server.kill()
        with server.start().s3() as s3:
            same(s3.error("GET", "files/key").code, "NoSuchKey")
            wait_for_size(server, 2 * MIB)
        server.stop()
        start_later(16 * MINUTE, server)
        wait_until_empty(server)


@pytest.mark.first
def test_a_download_continues_for_15_minutes_after_an_overwrite_or_a_deletion():
    with server_with_clock() as (server, set_clock), server.s3() as s3:
        bucket, body = s3.create("files"), content("long", 5 * MIB)
        for key in "replaced", "deleted":
            bucket.put(key, body)
        with Receiving(server.s3(), "files/replaced") as replaced, \
                Receiving(server.s3(), "files/deleted") as deleted, \
                Receiving(server.s3(), "files/replaced") as late:
            bucket.put("replaced", BODY)
            bucket("DELETE", "deleted")
            set_clock(14 * MINUTE)
            wait_for_sweep(server, bucket)
            same_bytes(replaced.finish(), body)
            same_bytes(deleted.finish(), body)
            set_clock(16 * MINUTE)
            wait_for_size(server, len(BODY))
            assert len(late.finish()) < len(body) and body.startswith(late.body)
        same_bytes(bucket.get("replaced"), BODY)


def test_an_upload_ends_seven_days_after_its_last_part_and_a_body_15_minutes_after_its_last_piece():
    with server_with_clock(shards=3) as (server, set_clock), server.s3() as s3:
        bucket = s3.create("files")
        idle, used = bucket.begin_upload("idle"), bucket.begin_upload("used")
        idle.put(1, BODY)
        with Sending(server.s3(), "files/late", BODY).send(MIB + 1) as late:
            wait_for_size(server, len(BODY) + MIB)
            set_clock(6 * DAY)
            wait_for_size(server, len(BODY))
            same(S3Error(late.send(MIB).s3.receive()).code, "RequestTimeout")
        used.put(1, BODY[:MIB])
        set_clock(7 * DAY + MINUTE)
        same(bucket.error("GET", "idle", query={"uploadId": idle.id}).code, "NoSuchUpload")
        wait_for_size(server, MIB)
        same(texts(bucket("GET", query={"uploads": ""}), "Key"), ["used"])
        used.put(2, BODY)
        used.complete([1])  # The other part is deleted.
        wait_for_size(server, MIB)
        set_clock(30 * DAY)
        wait_for_sweep(server, bucket)
        same((bucket.keys(), bucket.get("used") == BODY[:MIB]), (["used"], True))


@pytest.mark.parametrize("shards", [1, 2])
def test_the_sweep_deletes_many_small_objects_in_few_entries(shards):
    def entries():
        info = server.info("raft")
        return sum(int(info[f"shard{at}"].partition("commit=")[2].partition(",")[0])
                   for at in range(shards))
    with server_with_clock(shards=shards) as (server, set_clock), server.s3() as s3:
        bucket = s3.create("files")
        for at in range(70):
            bucket.put(str(at % 20), BODY[at:at + (MIB + 1 if at == 30 else 70_000)])
        before = entries()
        set_clock(16 * MINUTE)
        wait_for(lambda: freed(server) == 49 + 5, what="the sweep")
        wait_for_size(server, 20 * 70_000)
        assert entries() - before < 25
        same_bytes(bucket.get("9"), BODY[69:69 + 70_000])


def test_a_retry_gets_the_first_answer_and_its_own_pieces_are_deleted():
    with S3Server() as server, server.s3() as s3:
        bucket = s3.create("files")
        part = {"uploadId": bucket.begin_upload("parts").id, "partNumber": 1}
        for _ in range(2):
            bucket.put("key", BODY, {"If-None-Match": "*"}, invocation="put")
            bucket.put("copy", b"", {"x-amz-copy-source": "files/key"}, invocation="copy")
            bucket.put("parts", BODY, query=part, invocation="part")
        wait_for_size(server, 3 * len(BODY))
        for key in "key", "copy":
            same_bytes(bucket.get(key), BODY)


def is_stored(bucket, key, body):
    """A server that refuses a body early may also end its connection."""
    try:
        return bucket.put(key, body)
    except ConnectionError:
        return False
    except S3Error as error:
        assert error.status >= 500, error
        return False


@pytest.mark.parametrize("count, shards", [(1, 1), (3, 3)])
def test_at_maxdata_former_objects_are_deleted_at_once(count, shards):
    with S3Cluster(count, shards=shards, maxdata="8mb") as nodes, nodes.s3(1) as s3:
        bucket = s3.create("files")
        for version in range(4):
            body = content(version, 3 * MIB)
            wait_for(lambda: is_stored(bucket, "key", body), 30, "room for the object")
        assert not is_stored(bucket, "key", content("too large", 12 * MIB))
        same_bytes(bucket.get("key"), body)
        wait_for(lambda: data_size(nodes[1]) < 7 * MIB, what="the deletion of its pieces")


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_clients_that_overwrite_faster_than_the_sweep_deletes_find_room(policy):
    """Each of these objects needs a step of the sweep, and the clients write to all shards."""
    writers, body = 10, BODY[:MIB + 1]
    with S3Server(shards=8, maxdata="64mb", maxmemory_policy=policy) as server, \
            server.s3() as s3, server.client() as r:
        s3.create("files")
        for at in range(100):
            r("SET", at, "cached")

        def overwrite(key):
            with server.s3() as own:
                for _ in range(12):
                    own("PUT", f"files/{key}", body)
        with concurrent.futures.ThreadPoolExecutor(writers) as pool:
            list(pool.map(overwrite, range(writers)))
        same_bytes(s3("GET", "files/0").body, body)
        same(r("DBSIZE"), 100)


@pytest.mark.parametrize("count, shards", [(1, 1), (3, 4)])
def test_near_maxdata_a_writer_frees_the_former_object_before_its_answer(count, shards):
    """The living objects have 90 % of maxdata, and each has five pieces."""
    body, keys = BODY[:MIB + 1], [f"{at:02}" for at in range(58)]
    with S3Cluster(count, shards=shards, maxdata="64mb") as nodes, nodes.s3(1) as s3, \
            nodes[1].client() as r:
        def freed_on_all_nodes():
            return sum(freed(node) for node in nodes.servers.values())
        bucket = s3.create("files")
        for key in keys:
            bucket.put(key, body)
        for node in nodes.servers.values():
            wait_for_size(node, len(keys) * len(body))
        for done, key in enumerate(keys[:20], 1):
            bucket.put(key, body)
            same((freed_on_all_nodes(), r("SET", "key", done)), (5 * done, b"OK"))
        bucket("DELETE", keys[0])
        same(freed_on_all_nodes(), 5 * 21)
        same_bytes(bucket.get(keys[1]), body)


@pytest.mark.parametrize("size", [70_000, 2 * PIECE + 1])
def test_near_maxdata_readers_get_no_error_from_writers_and_transactions(size):
    """A reader waits for its pieces without a lock, and one command reads all of them."""
    body = BODY[:size]
    with S3Server(shards=4, maxdata="16mb") as server, server.s3() as s3, server.client() as r:
        bucket = s3.create("files")
        bucket.put("filler", content("filler", 14 * MIB + PIECE))

        def read():
            with server.s3() as own:
                while not is_over.is_set():
                    try:
                        same_bytes(own("GET", "files/key").body, body)
                    except S3Error as error:
                        same(error.code, "NoSuchKey")
        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            readers = [pool.submit(read) for _ in range(3)]
            try:
                for _ in range(100):
                    bucket.put("key", body)
                    bucket.put("key", body)
                    same(r.pipeline(["MULTI"], ["SET", "a", 1], ["SET", "b", 1],
                                    ["S3", "DELETEOBJECT", "files/key", ""], ["EXEC"])[-1],
                         [b"OK"] * 3)
            finally:
                is_over.set()
        for reader in readers:
            reader.result()


@pytest.mark.parametrize("node_count, is_part, is_replaced", [
    (1, False, True), (1, True, False), (3, True, True), (3, False, False),
    pytest.param(1, True, True, marks=pytest.mark.soak),
    pytest.param(1, False, False, marks=pytest.mark.soak)])
def test_near_maxdata_a_copy_begins_again_if_its_source_changes(node_count, is_part, is_replaced):
    def copy():
        with nodes.s3((nodes.followers(leader) or [leader])[0]) as own:
            target, headers = Bucket(own, "files"), {"x-amz-copy-source": "files/key"}
            if not is_part:
                return target.put("copy", headers=headers, invocation=str(uuid.uuid4()))
            upload = target.begin_upload("copy")
            upload.put(1, b"", headers)
            return upload.complete()

    def reads():
        return [nodes.info(number, "commandstats").get("cmdstat_s3|readpiece")
                for number in nodes.running()]

    def has_begun_again():
        bucket("DELETE", "copy")
        bucket("DELETE", "key")
        wait_for_size(server, len(filler))
        bucket.put("key", old)
        before, copying = reads(), pool.submit(copy)
        wait_for(lambda: reads() != before, what="the copy")
        if new:
            bucket.put("key", new)
        else:
            bucket("DELETE", "key")
        if copying.exception():
            same((copying.exception().code, new), ("NoSuchKey", None))
            return True
        copied = bucket.get("copy")
        assert copied in (old, new)
        return copied == new
    filler, old = content("filler", 113 * MIB), content("old", 6 * MIB)
    new = BODY[:MIB + 1] if is_replaced else None
    with S3Cluster(node_count, shards=2 if node_count == 1 else 1, maxdata="128mb") as nodes, \
            nodes.s3(leader := nodes.leader()) as s3, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        server, bucket = nodes[leader], s3.create("files")
        bucket.put("filler", filler)
        wait_for(has_begun_again, 120, "a copy that its source has overtaken")
        wait_for_size(server, len(filler) + 2 * len(new or b""))


def test_near_maxdata_the_sweep_deletes_the_rest_of_a_large_former_object():
    with S3Server(maxdata="20mb") as server, server.s3() as s3:
        bucket = s3.create("files")
        bucket.put("key", content("large", 18 * MIB))
        bucket.put("key", b"small")
        assert freed(server) >= 16 * MIB // PIECE
        wait_for(lambda: freed(server) == 18 * MIB // PIECE, what="the sweep")
        same((bucket.get("key"), data_size(server) < PIECE), (b"small", True))


def test_living_objects_can_fill_maxdata():
    with S3Server(maxdata="4mb") as server, server.s3() as s3:
        bucket, keys = s3.create("files"), [f"{at:02}" for at in range(60)]
        for key in keys:
            bucket.put(key, BODY[:68_000])
        same((bucket.keys(), data_size(server) > 4 * MIB * 31 // 32), (keys, True))


def test_former_objects_are_deleted_before_keys_are_evicted():
    with S3Server(maxdata="8mb", maxmemory_policy="allkeys-lru") as server, server.s3() as s3, \
            server.client() as r:
        bucket = s3.create("files")
        bucket.put("key", BODY)
        bucket.put("key", BODY)
        same(r("SET", "cached", BODY[:MIB + MIB // 4]), b"OK")
        wait_for(lambda: freed(server) == len(BODY) // PIECE + 1, what="the sweep")
        same(r("EXISTS", "cached"), 1)


@pytest.mark.namespaces("mount")
def test_a_full_disk_stores_nothing_and_deletions_make_room_at_once():
    with SmallDisk() as disk, S3Server(directory=disk.root, shards=2) as server, \
            server.s3() as s3, server.client() as client:
        files = Files(s3).create().fill(count=8).begin_upload()
        bucket, kept = Bucket(s3, "files"), data_size(server)
        for key in "replaced", "replaced", "deleted", "listed":
            files.put(key, BODY)
        with Sending(server.s3(), "files/replaced", BODY[:2 * MIB]).send(MIB + 1) as begun:
            wait_for_size(server, kept + 4 * len(BODY) + MIB)
            disk.take(leave=0)
            wait_for(lambda: server.info()["writes_refused"] == "1", 60, "a refusal")
            assert begun.finish().status >= 500
        for size in 1, MIB, len(BODY):
            assert not is_stored(bucket, "replaced", BODY[:size])
        files.check(s3)
        files.delete("deleted")
        same(texts(files.bucket("POST", "", b"<Delete><Object><Key>listed</Key></Object></Delete>",
                                query={"delete": ""}), "Key"), ["listed"])
        del files.objects["listed"]
        files.upload("DELETE")
        files.upload = None
        wait_for(lambda: data_size(server) < kept + len(BODY), 30, "the deletion of the pieces")
        disk.give_back()
        wait_for(lambda: client("SET", "probe", 1) == b"OK", 60, "the end of the refusal")
        files.fill(version=1, count=8).check(s3)
