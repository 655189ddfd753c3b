"""Replicas of Redis for tests: a scripted one, and functions for real ones."""

import itertools

from quoin import same, wait_for
from resp import Client, encode

MARKS = itertools.count()


class Replica:
    """Speaks the replication protocol, and keeps the bytes of the stream."""

    def __init__(self, port, *options, **how):
        self.client = Client(port, **how)
        self.id, self.offset, self.stream = None, 0, b""
        if options:
            same(self.client("REPLCONF", *options), b"OK")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.client.close()

    def line(self):
        """The next line that is not empty."""
        while True:
            line = bytearray()
            while not line.endswith(b"\n"):
                line += self.take(1)
            if line.strip():
                return bytes(line.strip())

    def take(self, size):
        client = self.client
        while len(client.buffer) - client.at < size:
            client._more()
        client.at += size
        return bytes(client.buffer[client.at - size:client.at])

    def psync(self, id=b"?", offset=-2):
        """Returns the first word of the reply. `offset` is the number of bytes that it has."""
        self.client.send("PSYNC", id, offset + 1)
        words = self.line().split()
        self.id = words[1] if len(words) > 1 else id
        self.offset = int(words[2]) if words[0] == b"+FULLRESYNC" else offset
        return words[0]

    def file(self):
        head = self.line()
        assert head.startswith(b"$"), head
        if not head.startswith(b"$EOF:"):
            return self.take(int(head[1:]))
        client = self.client
        while not client.buffer.endswith(head[5:]) or len(client.buffer) - client.at < 40:
            client._more()
        return self.take(len(client.buffer) - client.at)[:-40]

    def acknowledge(self):
        self.client.send("REPLCONF", "ACK", self.offset)

    def command(self):
        """The next command of the stream."""
        words = self.client.read()
        self.stream += encode(*words)
        self.offset += len(encode(*words))
        return words

    def commands_until(self, *last):
        """Without pings and without the last one."""
        return [words for words in iter(self.command, list(last)) if words != [b"PING"]]


def download(port, *options):
    """The data of a server as an RDB file."""
    with Replica(port, "capa", "eof", "rdb-only", 1, *options) as replica:
        replica.client.send("SYNC")
        return replica.file()


def follow(redis, port):
    with redis.client() as client:
        reply = client("REPLICAOF", "127.0.0.1", port)
    assert reply in (b"OK", b"OK Already connected to specified master"), reply


def wait_for_link(redis):
    wait_for(lambda: redis.info("replication")["master_link_status"] == "up", 30, "the link")


def catch_up(master, replica):
    """Waits until the server of the client `replica` has all earlier writes of `master`.
    No other client may flush meanwhile."""
    mark = b"%d" % next(MARKS)
    wait_for(lambda: master("SET", "mark", mark) == b"OK", 30, "a write")
    wait_for(lambda: replica("GET", "mark") == mark, 30, "the mark at the replica")
