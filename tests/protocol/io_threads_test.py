"""io-threads: other threads read, parse and write the connections; every reply is the same.
"""

import random
import socket
import threading
import time

import pytest

from quoin import Server, ask, asks, same, wait_for
from resp import encode

pytestmark = pytest.mark.modes(follower="soak")

LARGE = 300 * 1024


def make_requests(mine, rng, count):
    """Random requests for keys of this client, with the replies that they must get."""
    values = {}
    requests, replies = [], []
    for number in range(count):
        key = f"{mine}:{rng.randrange(20)}"
        kind = rng.randrange(8)
        if kind < 3:
            size = LARGE if rng.randrange(200) == 0 else rng.randrange(100)
            values[key] = (b"%d-" % number).ljust(size, b"x")
            requests.append(("SET", key, values[key]))
            replies.append(b"OK")
        elif kind < 6:
            requests.append(("GET", key))
            replies.append(values.get(key))
        elif kind == 6:
            requests.append(("DEL", key))
            replies.append(int(values.pop(key, None) is not None))
        else:
            requests.append(("ECHO", str(number)))
            replies.append(b"%d" % number)
    return requests, replies


def run_pipelines(server, mine, seed, until, failures):
    """Sends pipelines of random lengths, some of them in pieces, and checks every reply."""
    rng = random.Random(seed)
    checked = 0
    try:
        while time.monotonic() < until:
            with server.client() as client:
                client("DEL", *(f"{mine}:{i}" for i in range(20)))
                requests, replies = make_requests(mine, rng, 400)
                while requests:
                    length = min(len(requests), rng.choice((1, 2, 16, 100)))
                    data = b"".join(encode(*request) for request in requests[:length])
                    cut = rng.randrange(len(data))
                    client.socket.sendall(data[:cut])
                    client.socket.sendall(data[cut:])
                    for expected in replies[:length]:
                        same(client.read(), expected)
                        checked += 1
                    del requests[:length], replies[:length]
        assert checked > 0
    except Exception as failure:  # pylint: disable=broad-except
        failures.append(f"client {mine}: {type(failure).__name__}: {failure}"[:500])


def run_victims(server, until, failures):
    """Clients that are killed, or disconnect, while replies and requests are on their way."""
    rng = random.Random(1)
    try:
        with server.client() as admin:
            while time.monotonic() < until:
                victim = server.client()
                number = victim("CLIENT", "ID")
                victim.socket.sendall(encode("GET", "large") * rng.randrange(1, 30))
                if rng.randrange(2):
                    victim.socket.sendall(b"*2\r\n$4\r\nECHO\r\n$100000\r\nunfinished")
                if rng.randrange(3):
                    same(admin("CLIENT", "KILL", "ID", number), 1)
                victim.close()
    except Exception as failure:  # pylint: disable=broad-except
        failures.append(f"victims: {type(failure).__name__}: {failure}"[:500])


@pytest.mark.full
@pytest.mark.modes(shards="soak")
def test_every_reply_of_a_mixed_load_is_right():
    with Server(io_threads=4) as server:
        with server.client() as r:
            r("SET", "large", b"l" * LARGE)
        until = time.monotonic() + 8
        failures = []
        threads = [threading.Thread(target=run_pipelines, args=(server, i, i, until, failures))
                   for i in range(6)]
        threads.append(threading.Thread(target=run_victims, args=(server, until, failures)))
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert not failures, "\n".join(failures)
        wait_for(lambda: server.info("clients")["connected_clients"] == "1")


def test_a_client_that_does_not_read_is_closed_at_its_limit():
    with Server(io_threads=2, client_output_buffer_limit="normal 8mb 0 0") as server, \
            server.client() as r, server.client() as slow:
        r("SET", "large", b"l" * LARGE)
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
        slow.socket.sendall(encode("GET", "large") * 20)
        time.sleep(0.2)
        same(len(r("CLIENT", "LIST").splitlines()), 2)  # stalled at 1 MiB, not closed
        slow.socket.sendall(encode("SUBSCRIBE", "news"))
        for _ in range(20):
            same(slow.read(), b"l" * LARGE)
        same(slow.read(), [b"subscribe", b"news", 1])
        r("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0")

        def publish():
            r("PUBLISH", "news", b"n" * LARGE)
            return len(r("CLIENT", "LIST").splitlines()) == 1

        wait_for(publish)


def test_the_last_replies_arrive_before_the_connection_ends():
    with Server(io_threads=2) as server, server.client() as r:
        r("SET", "large", b"l" * LARGE)
        with server.client() as client:
            client.socket.sendall(encode("GET", "large") * 5 + encode("QUIT",))
            for _ in range(5):
                same(client.read(), b"l" * LARGE)
            same(client.read(), b"OK")
            same(client.socket.recv(1), b"")
        with server.client() as client:
            client.socket.sendall(encode("GET", "large") * 5)
            client.socket.shutdown(socket.SHUT_WR)
            for _ in range(5):
                same(client.read(), b"l" * LARGE)
            same(client.socket.recv(1), b"")
        with server.client() as client:
            client.socket.sendall(encode("PING",) + b"*1\r\n!oops\r\n")
            same(client.read(), b"PONG")
            same(client.read(), b"ERR Protocol error: expected '$', got '!'")


def test_a_blocked_client_that_disconnects_is_forgotten():
    with Server(io_threads=2) as server, server.client() as r:
        with server.client() as client:
            client.send("BLPOP", "list", 0)
            wait_for(lambda: server.info("clients")["blocked_clients"] == "1")
        wait_for(lambda: server.info("clients")["blocked_clients"] == "0")
        asks(r, ("RPUSH list a", 1), ("LLEN list", 1))


def test_the_directive_and_the_fields_of_info():
    with Server(io_threads=2) as server, server.client() as r:
        ask(r, "CONFIG GET io-threads", [b"io-threads", b"2"])
        same(server.info("server")["io_threads_active"], "1")
        assert int(server.info("stats")["io_threaded_reads_processed"]) > 0
        assert int(server.info("stats")["io_threaded_writes_processed"]) > 0
    with Server() as server:
        same(server.info("server")["io_threads_active"], "0")
        same(server.info("stats")["io_threaded_reads_processed"], "0")
