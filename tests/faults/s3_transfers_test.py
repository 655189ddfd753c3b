"""The memory of transfers is bounded, slow clients keep nobody out, and a transfer that the server
ends leaves nothing partial."""

import concurrent.futures
import contextlib
import hashlib
import time

import pytest

from aws import APP_KEY, protected
from certificates import Certificates
from lives import Syncs
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import ask, same, wait_for
from s3 import MIB, PIECE, Bucket, S3Error, S3Server, texts
from stored_objects import (LOST, Files, Receiving, Sending, content, data_size, etag_of,
                            same_bytes, wait_for_size)

pytestmark = pytest.mark.sanitizers("asan")

BODY = content("body", 4 * MIB + 100)
TRANSFERS_MAX = (48 + 16 + 4) * MIB  # transfers.h, and what one event may add


def body_memory(server):
    return int(server.info()["aws_body_memory"])


def wait_until_idle(server):
    wait_for(lambda: body_memory(server) == 0, what="the end of all transfers")


# --- Memory ---

def peak_of_transfers(size):
    """Returns the memory of a server that has received and sent an object of so many MiB."""
    with S3Server(appendfsync="no") as server, server.s3() as s3, PeakMemory(server) as peak:
        s3.create("files")
        sent, received = hashlib.sha1(), hashlib.sha1()
        with Sending(server.s3(), "files/key", b"", {"Content-Length": str(size * MIB)}) as upload:
            for at in range(size):
                sent.update(part := BODY[at:at + MIB])
                upload.s3.connection.sock.sendall(part)
            same(upload.finish().status, 200)
        with Receiving(server.s3(), "files/key") as reader:
            while part := reader.response.read(MIB):
                received.update(part)
        same(received.digest(), sent.digest())
    return peak.size


def test_memory_does_not_depend_on_the_size_of_an_object():
    small, large = map(peak_of_transfers, (100, 1500) if OPTIONS.soak else (40, 160))
    print(f"{small / MIB:.0f} and {large / MIB:.0f} MiB")
    assert OPTIONS.is_sanitized or large < small + 40 * MIB


def test_uploads_wait_for_a_slow_flush_and_other_writes_do_not():
    """Two groups of 16 MiB are accepted at once, and one more every two seconds."""
    def unflushed_mib():
        return int(server.info()["unflushed_bytes"]) // MIB
    with Syncs() as syncs, S3Server(appendfsync="no") as server, server.s3() as s3, \
            server.client() as r, concurrent.futures.ThreadPoolExecutor(1) as pool:
        s3.create("files")
        with syncs.held_up(f"{server.data}/shard-"):
            began = time.monotonic()
            upload = pool.submit(Bucket(s3, "files").put, "key", BODY * 32)
            wait_for(lambda: unflushed_mib() >= 48, what="the third group")
            same(r("SET", "key", BODY), b"OK")
            assert time.monotonic() - began >= 2 and not upload.done()
        upload.result()
        same_bytes(Bucket(s3, "files").get("key"), BODY * 32)


def test_large_objects_need_limits_of_1mb_and_2mb():
    with S3Server(entry_max="1mb", client_output_buffer_limit="normal 2mb 0 0") as server, \
            server.s3() as s3:
        bucket = s3.create("files")
        bucket.put("key", BODY)
        same_bytes(bucket.get("key"), BODY)


@contextlib.contextmanager
def server_and_clients(has_tls, **directives):
    """Yields a server, and a function that makes a client."""
    if not has_tls:
        with S3Server(**directives) as server:
            yield server, server.s3
        return
    with Certificates() as files:
        files.make("server")
        with S3Server(aws_tls="yes", tls_cert_file=files["server.crt"], tls_auth_clients="no",
                      tls_key_file=files["server.key"], **directives) as server:
            context = files.context()
            yield server, lambda: server.s3(tls=context)


def serve_others(server, bucket):
    assert body_memory(server) < TRANSFERS_MAX
    for size in 10, 2 * MIB:
        bucket.put("other", BODY[:size])
        same_bytes(bucket.get("other"), BODY[:size])
    assert body_memory(server) < TRANSFERS_MAX


@pytest.mark.parametrize("has_tls", [False, pytest.param(True, marks=pytest.mark.soak)])
def test_slow_uploads_store_their_bytes_early_and_complete_correctly(has_tls):
    """The server then appends to pieces, which are paged and cold with so little memory."""
    count = 500 if OPTIONS.soak else 110
    bodies = [memoryview(BODY)[at:2 * at + MIB + 50_000] for at in range(count)]
    with server_and_clients(has_tls, maxmemory="16mb", appendfsync="no") as (server, connect), \
            contextlib.ExitStack() as stack:
        bucket = connect().create("files")
        uploads = [stack.enter_context(Sending(connect(), f"files/{at}", body))
                   for at, body in enumerate(bodies)]
        for size in 300_001, 300_002, 1, 300_003:
            for upload in uploads:
                upload.send(size)
            serve_others(server, bucket)
        assert data_size(server) > count * 900_000 - TRANSFERS_MAX + 2 * MIB
        for upload, body in zip(uploads, bodies):
            same(upload.finish().headers["ETag"], etag_of(body))
        for at, body in enumerate(bodies):
            same_bytes(bucket.get(str(at)), body)
        wait_until_idle(server)


@pytest.mark.parametrize("has_tls", [pytest.param(False, marks=pytest.mark.soak), True])
def test_slow_downloads_read_their_bytes_again_also_after_an_overwrite(has_tls):
    count = 500 if OPTIONS.soak else 120
    bodies = {"one": BODY[:PIECE], "more": BODY[5:MIB + 300_000]}
    keys = ["more" if at % 3 else "one" for at in range(count)]
    with server_and_clients(has_tls) as (server, connect), contextlib.ExitStack() as stack:
        bucket = connect().create("files")
        for key, body in bodies.items():
            bucket.put(key, body)
        readers = [stack.enter_context(Receiving(connect(), f"files/{key}")) for key in keys]
        assert body_memory(server) > 40 * MIB
        for key in bodies:
            bucket.put(key, b"newer")
        for size in 1, 200_001:
            for reader in readers:
                reader.receive(size)
            serve_others(server, bucket)
        for reader, key in zip(readers, keys):
            same_bytes(reader.finish(), bodies[key])
        wait_until_idle(server)


@pytest.mark.soak
def test_copies_of_single_pieces_wait_for_memory():
    with S3Server() as server, contextlib.ExitStack() as stack:
        server.s3().create("files").put("key", BODY[:PIECE])
        clients, sizes = [stack.enter_context(server.s3()) for _ in range(600)], []
        for at, s3 in enumerate(clients):
            s3.send(s3.request("PUT", f"files/{at}", headers={"x-amz-copy-source": "files/key"}))
        for s3 in clients:
            sizes.append(body_memory(server))
            same(texts(s3.receive(), "ETag"), [etag_of(BODY[:PIECE])])
        assert max(sizes) < TRANSFERS_MAX, max(sizes) / MIB


@pytest.mark.soak
def test_many_fast_transfers_at_once_stay_within_the_limits():
    """Downloads may park their bytes while those of uploads are still being shed."""
    def work(at):
        with server.s3() as s3:
            bucket, body = Bucket(s3, "files"), BODY[at:at + (MIB if at % 2 else 3 * MIB)]
            bucket.put(str(at), body)
            bucket.put(f"copy{at}", headers={"x-amz-copy-source": f"files/{at}"})
            same_bytes(bucket.get(f"copy{at}"), body)
    with S3Server(shards=3, maxmemory="32mb") as server, \
            concurrent.futures.ThreadPoolExecutor(200) as pool:
        server.s3().create("files")
        runs, sizes = [pool.submit(work, at) for at in range(200)], []
        wait_for(lambda: sizes.append(body_memory(server)) or all(run.done() for run in runs), 240)
        same([run.result() for run in runs], [None] * len(runs))
        assert max(sizes) < TRANSFERS_MAX + 48 * MIB, max(sizes) / MIB


# --- Transfers that the server ends ---

@contextlib.contextmanager
def transfers(server, client, **how):
    """Yields an upload and a download of the key files/key, which wait for their clients."""
    def stored():
        return int(client("INFO", "everything").partition(b"\ndata_size:")[2].split()[0])
    server.s3(**how).create("files").put("key", BODY)
    with Receiving(server.s3(**how), "files/key") as reader, \
            Sending(server.s3(**how), "files/key", BODY[::-1]).send(MIB + 1) as upload:
        wait_for(lambda: stored() > len(BODY) + MIB, what="the first piece")
        yield upload, reader


def check_ended(upload, reader, code):
    """The client may lose the response if the server ends the connection."""
    with contextlib.suppress(*LOST):
        same(S3Error(upload.finish()).code, code)
    assert len(reader.finish()) < len(BODY) and BODY.startswith(reader.body)


@pytest.mark.soak
def test_a_client_must_make_progress_within_30_seconds_and_its_bytes_are_stored_each_minute():
    def has_stored_early():
        time.sleep(1)  # the pace of the slow client
        slow.send(1000)
        return 0 < data_size(server) - len(BODY) - MIB - 20_000 < 100_000
    with S3Server() as server, server.client() as client, \
            transfers(server, client) as (upload, reader), \
            Sending(server.s3(), "files/slow", BODY).send(MIB + 1) as slow:
        wait_for(has_stored_early, 90, "the early piece")
        same(S3Error(upload.s3.receive()).code, "RequestTimeout")
        assert len(reader.finish()) < len(BODY)
        same(slow.finish().headers["ETag"], etag_of(BODY))
        same_bytes(server.s3()("GET", "files/slow").body, BODY)


def test_client_kill_ends_transfers():
    with S3Server() as server, server.client() as client:
        with transfers(server, client) as (upload, reader):
            assert client("CLIENT", "KILL", "TYPE", "normal") >= 2
            check_ended(upload, reader, "ServiceUnavailable")
        same_bytes(server.s3()("GET", "files/key").body, BODY)
        wait_until_idle(server)


def test_a_deleted_access_key_ends_transfers():
    with protected(S3Server, "+@s3") as (server, _), server.client() as client:
        ask(client, "AUTH pw", "OK")
        with transfers(server, client, key=APP_KEY) as (upload, reader):
            ask(client, ["ACCESSKEY", "DELETE", APP_KEY[0]], 1)
            check_ended(upload, reader, "InvalidAccessKeyId")
        client("ACCESSKEY", "CREATE", "app", *APP_KEY)
        same_bytes(server.s3(key=APP_KEY)("GET", "files/key").body, BODY)


def test_sigterm_ends_transfers_that_wait_and_those_that_work():
    def repeat(at):
        with server.s3() as s3, contextlib.suppress(S3Error, *LOST):
            while True:
                s3("PUT", f"files/{at}", *([BODY] if at % 2 else
                                           [b"", {"x-amz-copy-source": "files/key"}]))
                same_bytes(s3("GET", f"files/{at}").body, BODY)
    with S3Server(shards=2) as server, concurrent.futures.ThreadPoolExecutor(6) as pool:
        with server.client() as client, transfers(server, client) as (upload, reader):
            runs = [pool.submit(repeat, at) for at in range(6)]
            wait_for(lambda: data_size(server) > 5 * len(BODY), what="further pieces")
            same(server.stop(), 0)
            check_ended(upload, reader, "ServiceUnavailable")
        same([run.result() for run in runs], [None] * len(runs))
        bucket = Bucket(server.start().s3(), "files")
        for key in bucket.keys():
            same_bytes(bucket.get(key), BODY)


def test_at_maxclients_stalled_transfers_give_way_and_their_pieces_are_deleted():
    with S3Server(maxclients=12) as server, server.client() as client, \
            contextlib.ExitStack() as stack:
        files = Files(server.s3()).create()
        files.put("key", BODY)
        for at in range(12):
            stack.enter_context(Receiving(server.s3(), "files/key"))
            stack.enter_context(Sending(server.s3(), f"files/{at}", BODY)).send(MIB + 1)
        files.fill(count=6).check(server.s3())
        stack.close()
        ask(client, "PING", "PONG")
        wait_for(lambda: b"aws_connections:1\r" in client("INFO", "everything") or
                 b"aws_connections:0\r" in client("INFO", "everything"), what="the end")
        wait_for_size(server, len(BODY) + MIB + 2 * (64 << 10))
