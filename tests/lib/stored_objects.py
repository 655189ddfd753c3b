"""A bucket with each kind of object and a model of it, for tests of what outlasts what, and
transfers that a test can hold at any byte.

    files = Files(s3).create().fill()
    with Sending(server.s3(), "files/new", body).send(MIB) as upload:
        ...
        same(upload.finish().status, 200)
    files.check(other_s3)
"""

import contextlib
import hashlib
import http.client
import random
import socket
import time
import uuid

from preload import in_front, rule, start_preloaded
from quoin import same, wait_for
from s3 import MIB, S3, Bucket, S3Server, texts

MINUTE, DAY = 60, 24 * 3600
CLOCK = ("skewed_clock.so", "SKEWED_CLOCK")
LOST = (OSError, http.client.HTTPException)


def content(name, size):
    """Bytes that cannot be compressed, and differ for each name and position."""
    return random.Random(str(name)).randbytes(size)


def etag_of(body):
    return f'"{hashlib.md5(body).hexdigest()}"'


def same_bytes(found, expected):
    same((len(found), etag_of(found)) if found != expected else None, None)


class Patient(S3):
    """Repeats a request like an SDK: with the same invocation id, after status 503 and after the
    loss of its connection."""

    def request(self, *arguments, invocation=None, **options):
        return super().request(*arguments, invocation=invocation or str(uuid.uuid4()), **options)

    def exchange(self, request):
        def attempt():
            with contextlib.suppress(*LOST):
                response = S3.exchange(self, request)
                return response.status != 503 and response
        return wait_for(attempt, 120, f"{request.method} {request.target}")


class Files:
    """Its objects are in their records, in one piece, in several pieces, and in parts. It also has
    an open upload."""

    SIZES = [0, 10, 3000, 64 << 10, (64 << 10) + 1, MIB + 5000]
    PIECES_SIZE = sum(SIZES[-2:])

    def __init__(self, s3, name="files"):
        self.name, self.objects, self.upload = name, {}, None
        self.use(s3)

    def use(self, s3):
        self.bucket = self.through(s3)
        return self

    def through(self, s3):
        return Bucket(Patient(s3.connection.port), self.name)

    def create(self):
        self.bucket("PUT")
        return self

    def put(self, key, body):
        self.bucket.put(key, body, {"x-amz-meta-size": str(len(body))})
        self.objects[key] = body

    def delete(self, key):
        self.bucket("DELETE", key)
        del self.objects[key]

    def delete_all(self):
        for key in list(self.objects):
            self.delete(key)
        if self.upload:
            self.bucket("DELETE", "parts", query={"uploadId": self.upload.id})
        self.upload = None

    def fill(self, version=0, count=24):
        for at in range(count):
            size = self.SIZES[at] if at < len(self.SIZES) else at
            self.put(f"folder{at % 3}/{at}", content((self.name, at, version), size))
        return self

    def begin_upload(self, sizes=(70_000,)):
        self.parts = [content(("part", at), size) for at, size in enumerate(sizes)]
        self.upload = self.bucket.begin_upload("parts", {"x-amz-meta-size": str(sum(sizes))})
        for number, part in enumerate(self.parts, 1):
            self.upload.put(number, part)
        return self

    def complete_upload(self):
        self.upload.bucket = self.bucket
        self.upload.complete()
        self.objects["parts"], self.upload = b"".join(self.parts), None
        return self

    def check(self, s3):
        bucket = self.through(s3)
        with bucket.s3:
            same([pair for page in bucket.pages(max_keys=10)
                  for pair in zip(texts(page, "Key"), map(int, texts(page, "Size")))],
                 sorted((key, len(body)) for key, body in self.objects.items()))
            for key, body in self.objects.items():
                response = bucket("GET", key)
                same_bytes(response.body, body)
                same(response.headers["x-amz-meta-size"], str(len(body)))
            same(texts(bucket("GET", query={"uploads": ""}), "UploadId"),
                 [self.upload.id] if self.upload else [])


# --- Transfers that wait for the test ---

class Sending:
    """A PUT whose head is sent. It takes the client."""

    def __init__(self, s3, path, body, headers=(), **options):
        self.s3, self.body, self.sent = s3, memoryview(body), 0
        headers = {"Content-Length": str(len(body)), "x-amz-content-sha256": "UNSIGNED-PAYLOAD",
                   **dict(headers)}
        s3.send(s3.request("PUT", path, b"", headers, **options))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.s3.close()

    def send(self, size):
        part = self.body[self.sent:self.sent + size]
        self.s3.connection.sock.sendall(part)
        self.sent += len(part)
        return self

    def finish(self):
        return self.send(len(self.body)).s3.receive()


class Receiving:
    """A GET whose head is received. It takes the client, whose socket holds only few bytes."""

    def __init__(self, s3, path):
        self.s3, self.body = s3, bytearray()
        s3.connection.connect()
        s3.connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
        s3.send(s3.request("GET", path))
        self.response = s3.connection.getresponse()
        same(self.response.status, 200)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.response.close()
        self.s3.close()

    def receive(self, size):
        self.body += self.response.read(size)
        return self

    def finish(self):
        """Returns all bytes, also if the server has ended the connection early."""
        with contextlib.suppress(*LOST):
            while part := self.response.read(MIB):
                self.body += part
        return self.body


# --- Room and time ---

def data_size(server):
    return int(server.info("everything")["data_size"])


def wait_for_size(server, pieces_size, what="the size of the data"):
    """Until the server has pieces of this size, and records of a few kilobytes."""
    with contextlib.suppress(AssertionError):
        wait_for(lambda: 0 <= data_size(server) - pieces_size < 60_000, 30)
        return
    raise AssertionError(f"{what}: {data_size(server)} bytes instead of {pieces_size}")


def wait_until_empty(server):
    wait_for(lambda: data_size(server) == 0, 60, "the deletion of all pieces and records")


@contextlib.contextmanager
def server_with_clock(**directives):
    """Yields the server, and a function that sets by how many seconds its clock is ahead."""
    with S3Server(start=False, clock_jump_max=0, **directives) as server:
        path = start_preloaded(server, *CLOCK)

        def set_clock(seconds):
            goal = int(time.time()) + seconds
            rule(path, str(seconds))
            with server.client() as client:
                wait_for(lambda: int(client("TIME")[0]) >= goal, what="the new time")
        yield server, set_clock


def start_later(seconds, *servers):
    """Starts stopped servers together, with clocks that are ahead."""
    for server in servers:
        server.directives["clock-jump-max"] = 0
        rule(path := f"{server.directory}/rule", str(seconds))
        with in_front(*CLOCK, path):
            server.start(wait=False)
    for server in servers:
        server.wait_until_it_answers(server.port)
