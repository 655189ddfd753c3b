"""Strings and bitmaps that are many times larger than maxmemory."""

import random

from cluster import Cluster
from following import FakeMaster, encoded, full_sync, replication, wait_for_link
from quoin import E, Server, ask, asks, parse_info, same, wait_for
from resp import Error

MIB = 1 << 20
CHUNK = 4096
TOO_LARGE = E("OOM the command needs more of a large value…")


def counter(client, name):
    return int(parse_info(client("INFO", "everything"))[name])


class Model:
    """The string `s`. Each method returns a random request and the reply that it must get."""

    def __init__(self, seed, size):
        self.random = random.Random(seed)
        self.bytes = bytearray(self.random.randbytes(size))

    def offset(self):
        """Often near the end of the string, or of a chunk."""
        size = len(self.bytes)
        at = self.random.choice([self.random.randrange(size)] * 3 + [size, size + 3 * CHUNK])
        return self.random.choice([at, max(0, at // CHUNK * CHUNK - self.random.randrange(3))])

    def span(self):
        first = self.random.randrange(len(self.bytes))
        return first, first + self.random.choice([0, 9, 9000, 300000])

    def write(self, at, data):
        self.bytes.extend(bytes(max(0, at + len(data) - len(self.bytes))))
        self.bytes[at:at + len(data)] = data

    def data(self):
        return bytes([self.random.choice([0, 85, 255])]) * self.random.choice([1, 5, 9000])

    def setrange(self):
        at, data = self.offset(), self.data()
        self.write(at, data)
        return ("SETRANGE", "s", at, data), len(self.bytes)

    def append(self):
        data = self.data()
        self.bytes += data
        return ("APPEND", "s", data), len(self.bytes)

    def setbit(self):
        at, bit, value = self.offset(), self.random.randrange(8), self.random.randrange(2)
        old = self.bytes[at] if at < len(self.bytes) else 0
        self.write(at, bytes([old & ~(128 >> bit) | value << 7 - bit]))
        return ("SETBIT", "s", 8 * at + bit, value), old >> 7 - bit & 1

    def bitfield(self):
        request, replies = ["BITFIELD", "s"], []
        for at in [self.offset() for _ in range(self.random.choice([1, 12]))]:
            number = (int.from_bytes(self.bytes[at:at + 4].ljust(4, b"\0"), "big") + 7) % 2**32
            self.write(at, number.to_bytes(4, "big"))
            request += ["INCRBY", "u32", 8 * at, 7]
            replies.append(number)
        return request, replies

    def getrange(self):
        first, last = self.span()
        return ("GETRANGE", "s", first, last), bytes(self.bytes[first:last + 1])

    def bitcount(self):
        first, last = self.span()
        count = int.from_bytes(self.bytes[first:last + 1], "big").bit_count()
        return ("BITCOUNT", "s", first, last), count

    def bitpos(self):
        first, last = self.span()
        part = self.bytes[first:last + 1]
        length = int.from_bytes(part, "big").bit_length()
        return ("BITPOS", "s", 1, first, last), 8 * (first + len(part)) - length if length else -1

    def draw(self):
        return self.random.choice([self.setrange, self.append, self.setbit, self.bitfield,
                                   self.getrange, self.bitcount, self.bitpos])()


def run_round(client, model):
    """The GET loads the string while its pages have changes that are not even in the log."""
    requests, replies = zip(*(model.draw() for _ in range(20)))
    same(client.pipeline(*requests), list(replies))
    request, reply = model.draw()
    same(client("EVAL", "return redis.call(unpack(ARGV))", 0, *request), reply)
    requests, replies = map(list, zip(*(model.draw() for _ in range(5))))
    if model.random.randrange(5) == 0:
        requests.append(("GET", "s"))
        replies.append(bytes(model.bytes))
    same(client.pipeline(("MULTI",), *requests, ("EXEC",))[-1], replies)


def test_random_commands_on_a_paged_string_agree_with_a_model():
    model = Model(1, 5 * MIB + 1)
    with Server(maxmemory="1mb", appendfsync="no") as server:
        with server.client() as client:
            ask(client, ("SET", "s", bytes(model.bytes)), "OK")
        for _ in range(2):
            server.restart()
            with server.client() as client:
                for _ in range(15):
                    run_round(client, model)
                assert counter(client, "page_loads") > 100
        server.restart()
        with server.client() as client:
            same(client("GET", "s"), bytes(model.bytes))


def write_long_bitmap(client, size):
    """Each megabyte begins with 64 KiB of ones."""
    for at in range(0, size, MIB):
        client("SETRANGE", "b", at, b"\xff" * (64 << 10))
    ask(client, ("SETBIT", "b", 8 * size - 1, 1), 0)
    return size // MIB * (64 << 13) + 1


def test_commands_on_a_string_of_twenty_times_the_memory_read_only_their_chunks():
    size = 160 * MIB
    with Server(maxmemory="8mb", appendfsync="no") as server:
        with server.client() as client:
            ones = write_long_bitmap(client, size)
        server.restart()
        with server.client() as client:
            for request, reply in [(("STRLEN", "b"), size),
                                   (("GETBIT", "b", 8 * MIB), 1),
                                   (("SETBIT", "b", 16 * MIB, 0), 1),
                                   (("GETRANGE", "b", 3 * MIB - 1, 3 * MIB), b"\0\xff"),
                                   (("SETRANGE", "b", 4 * MIB - 1, b"\1\xff"), size),
                                   (("BITFIELD", "b", "INCRBY", "u8", 40 * MIB, 0), [255]),
                                   (("BITFIELD_RO", "b", "GET", "u8", 48 * MIB), [255]),
                                   (("BITCOUNT", "b", 7 * MIB, 7 * MIB + 9), 80),
                                   (("BITPOS", "b", 1, 8 * MIB - 9, 8 * MIB), 64 * MIB),
                                   (("APPEND", "b", b"\0"), size + 1)]:
                before = counter(client, "page_loads")
                ask(client, request, reply)
                assert counter(client, "page_loads") - before <= 2, request
            assert counter(client, "page_memory") < 100 << 10
            ask(client, "BITCOUNT b", ones)
            assert server.rss_bytes("RssAnon") < 1.25 * 8 * MIB + 96 * MIB


def test_a_command_that_needs_all_of_a_too_long_string_fails_and_changes_nothing():
    size = 20 * MIB
    with Server(maxmemory="1mb") as server:
        with server.client() as client:
            asks(client, (("SETRANGE", "b", size - 1, "x"), size), ("SET result old", "OK"))
        server.restart()
        with server.client() as client:
            same(len(client("GET", "b")), size)
            ask(client, "APPEND b y", size + 1)
        server.restart()
        with server.client() as client:
            for request in ["GET b", "GETDEL b", "SET b new GET", "BITOP NOT result b", "DUMP b",
                            "COPY b result REPLACE", "INCR b", "PFADD b x"]:
                ask(client, request, TOO_LARGE)
            replies = client.pipeline(("MULTI",), ("SETBIT", "b", 7, 1), ("GET", "b"), ("EXEC",))
            assert isinstance(replies[-1], Error) and b"large value" in replies[-1], replies
            asks(client, ("GETBIT b 7", 0), ("GET result", b"old"), ("GETRANGE b -2 -1", b"xy"),
                 ("LLEN b", E("WRONGTYPE…")), ("SADD b x", E("WRONGTYPE…")),
                 ("OBJECT ENCODING b", b"raw"), ("SETBIT b 7 1", 0), ("RENAME b c", "OK"),
                 ("GETRANGE c 0 0", b"\1"), (("SETRANGE", "c", 2 * size, "z"), 2 * size + 1),
                 ("GETRANGE c 0 -1", TOO_LARGE))
            assert client("MEMORY", "USAGE", "c") > 2 * size
            asks(client, ("DEL c", 1), ("STRLEN c", 0))


def test_a_transaction_of_an_upstream_may_change_more_chunks_than_one_of_a_client():
    count = 9000
    with Server(maxmemory="1mb") as server, server.client() as client, \
            FakeMaster(full_sync()) as master:
        ask(client, f"REPLICAOF 127.0.0.1 {master.port}", "OK")
        wait_for_link(server)
        master.send(encoded(f"SETRANGE b {count * CHUNK} x"))
        wait_for(lambda: client("STRLEN", "b") > 0, 60)
        # The last large value that the master has changed stays in memory for some seconds.
        master.send(encoded(f"SETRANGE other {2 * MIB} x"))
        wait_for(lambda: counter(client, "hot_memory") < 8 * MIB, 60)
        bits = [f"SETBIT b {8 * CHUNK * number} 1" for number in range(count)]
        master.send(encoded("MULTI", *bits, "EXEC"))
        wait_for(lambda: client("GETBIT", "b", 0) == 1 or
                 replication(server).get("import_last_error"), 60)
        assert not replication(server).get("import_last_error"), replication(server)
        ask(client, ("BITCOUNT", "b", 0, -2), count)


def test_a_replica_and_a_new_leader_use_a_long_string_in_pages():
    size = 40 * MIB
    with Cluster(3, maxmemory="2mb", shards=1, cluster_enabled="yes") as nodes:
        for at in (size - 1, 0, MIB):
            same(nodes.on_leader("SETRANGE", "b", at, "x"), size)
        leader = nodes.leader()
        with nodes[leader % 3 + 1].client() as replica:
            ask(replica, "READONLY", "OK")
            for text in (b"y", b"z"):
                same(nodes.on_leader("SETRANGE", "b", MIB + 1, text), size)
                wait_for(lambda t=text: replica("GETRANGE", "b", MIB, MIB + 1) == b"x" + t, 30)
            assert counter(replica, "page_loads") > 0
        nodes[leader].kill()
        same(nodes.on_leader("SETRANGE", "b", MIB - 1, "w", seconds=60), size)
        same(nodes.on_leader("GETRANGE", "b", MIB - 1, MIB + 1), b"wxz")
