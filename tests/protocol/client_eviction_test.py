"""maxmemory-clients: whatever clients hold counts, and the largest ones are disconnected."""

import contextlib
import os
import signal

import pytest

from options import OPTIONS
from peak_memory import PeakMemory
from quoin import Server, ask, asks, same, wait_for
from resp import ConnectionClosed, encode

pytestmark = pytest.mark.modes(follower="full", shards="soak")

MIB = 1 << 20
NAMES = [b"%03d" % number + b"n" * 50000 for number in range(128)]  # 6.4 MB

# Each way to hold memory in the server: requests, and bytes after which the client reads nothing.
WAYS = {
    "an incomplete request": ([], encode("MGET", *NAMES)[:-1]),
    "a blocked command": ([], encode("BLPOP", *(b"{a}" + name for name in NAMES), 0)),
    "awaited keys": ([], encode("BLPOP", *(f"{{a}}{n}" for n in range(16000)), 0)),
    "an unread reply": ([], encode("MGET", *["value"] * 400)),
    "a transaction": ([["MULTI"], *(("GET", name) for name in NAMES)], b""),
    "watched keys": ([("WATCH", name) for name in NAMES], b""),
    "channels": ([("SUBSCRIBE", name) for name in NAMES], b""),
    "patterns": ([("PSUBSCRIBE", name) for name in NAMES], b""),
    "shard channels": ([("SSUBSCRIBE", name) for name in NAMES], b""),
    "prefixes": ([("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", name) for name in NAMES], b""),
    "a name": ([("CLIENT", "SETNAME", b"".join(NAMES))], b""),
}


def hold(client, way):
    requests, rest = WAYS[way]
    with contextlib.suppress(ConnectionClosed, ConnectionError):
        for request in requests:
            client(*request)
        client.send_raw(rest)


def memory_of(observer, number):
    """Returns 0 for a client that is disconnected. INFO would not tell which one that is."""
    line = observer("CLIENT", "LIST", "ID", number)
    return int(line.partition(b" tot-mem=")[2].split()[0]) if line else 0


def evicted(server):
    return int(server.info("stats")["evicted_clients"])


@pytest.mark.quoin_only
@pytest.mark.parametrize("threads", [1, 2])
@pytest.mark.parametrize("is_lowered_later", [False, True])
def test_each_way_to_hold_memory_counts(threads, is_lowered_later):
    with Server(io_threads=threads, maxmemory_clients="3mb") as server, server.client() as r:
        ask(r, ("SET", "value", NAMES[0]), "OK")
        for count, way in enumerate(WAYS, 1):
            with server.client() as large:
                number = large("CLIENT", "ID")
                if is_lowered_later:
                    ask(r, "CONFIG SET maxmemory-clients 0", "OK")
                hold(large, way)
                if is_lowered_later:
                    wait_for(lambda: memory_of(r, number) > 4 * MIB, 30, f"the memory of {way}")
                    ask(r, "CONFIG SET maxmemory-clients 3mb", "OK")
                wait_for(lambda: evicted(server) == count, 30, f"the eviction for {way}")
                same(memory_of(r, number), 0)


@pytest.mark.parametrize("threads", [1, 2])
def test_memory_that_a_client_has_returned_does_not_count(threads):
    with Server(io_threads=threads, maxmemory_clients="3mb") as server, server.client() as r, \
            contextlib.ExitStack() as stack:
        for name in NAMES:
            r.pipeline(("WATCH", name), ["UNWATCH"], ("SUBSCRIBE", name), ("UNSUBSCRIBE", name),
                       ("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", name),
                       ("CLIENT", "TRACKING", "OFF"))
            with server.client() as short:
                ask(short, ("WATCH", name), "OK")
        for _ in NAMES:
            ask(r, ("WATCH", NAMES[0]), "OK")
        ask(r, ("SET", "value", "v" * 200000), "OK")
        for _ in range(30):
            same(len(stack.enter_context(server.client())("GET", "value")), 200000)
        same(evicted(server), 0)


@pytest.mark.quoin_only
def test_the_largest_client_is_evicted_first_unless_it_is_exempt():
    with Server(maxmemory_clients="10%") as server, server.client() as r, \
            server.client() as small, server.client() as large, server.client() as exempt:
        ask(exempt, "CLIENT NO-EVICT ON", "OK")
        numbers = [client("CLIENT", "ID") for client in (small, large, exempt)]
        for client, count in ((small, 20), (large, 32), (exempt, 80)):
            client.pipeline(*(("WATCH", name) for name in NAMES[:count]))
        sizes = [memory_of(r, number) for number in numbers]
        ask(r, ("CONFIG", "SET", "maxmemory", 10 * (sizes[0] + sizes[1]) // 2), "OK")
        wait_for(lambda: not memory_of(r, numbers[1]), 30, "the eviction")
        for client in (small, exempt):
            ask(client, "UNWATCH", "OK")
        same(evicted(server), 1)


@pytest.mark.quoin_only
def test_empty_buffers_are_freed_instead_of_their_clients():
    with Server(maxmemory_clients="1mb") as server, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(server.client()) for _ in range(60)]
        for client in clients:
            ask(client, ("SET", "value", NAMES[0]), "OK")
            same(client("GET", "value"), NAMES[0])
        same(evicted(server), 0)


def send_from_many(stack, server, data):
    for _ in range(60):
        client = stack.enter_context(server.client())
        client("AUTH", "default", "secret")
        with contextlib.suppress(ConnectionError):
            client.send_raw(data)


def wait_until_half_are_evicted(observer):
    wait_for(lambda: int(observer("INFO", "stats").split(b"evicted_clients:")[1].split()[0]) >= 30,
             30, "the evictions")


@pytest.mark.quoin_only
@pytest.mark.modes(follower=None, shards=None)
@pytest.mark.parametrize("data", [
    encode("GET", NAMES[0])[:-1],
    encode("CLIENT", "SETINFO", "LIB-NAME", NAMES[0]) + encode("RESET")], ids=["input", "reset"])
def test_small_amounts_add_up(data):
    with Server(io_threads=2, maxmemory_clients="1mb") as server, server.client() as r, \
            contextlib.ExitStack() as stack:
        asks(r, ("CLIENT NO-EVICT ON", "OK"), ("CONFIG SET requirepass secret", "OK"))
        send_from_many(stack, server, data)
        wait_until_half_are_evicted(r)


@pytest.mark.quoin_only
@pytest.mark.modes(direct=None, shards="full")
@pytest.mark.parametrize("end", ["UNWATCH", "RESET", "MULTI,DISCARD", "MULTI,GET,EXEC",
                                 "MULTI,GET a,EXEC"])
def test_a_leader_frees_the_watches_that_have_ended(end):
    end = [request.split() for request in end.split(",")]
    with Server() as server, server.client() as r, server.client() as other:
        def growth():
            return server.total("used_memory") - before

        before = server.total("used_memory")
        r.pipeline(*(("WATCH", f"{number:050000}") for number in range(600)))
        wait_for(lambda: growth() > 25 * MIB, 10, "the memory of the watches")
        r.pipeline(*end, ("GET", "a"))  # A leader keeps its last request, and EXEC lists the keys.
        wait_for(lambda: OPTIONS.is_sanitized or growth() < 10 * MIB, 10, "the end of the watches")
        for key in "abcd":  # A later watch does not end with them.
            for is_changed in (False, True):
                r.pipeline(("WATCH", key), *end, ("WATCH", key))
                other("INCR" if is_changed else "GET", key)
                same(r.pipeline(["MULTI"], ("SET", key, 1), ["EXEC"])[-1] != [b"OK"], is_changed)


@pytest.mark.quoin_only
@pytest.mark.modes(direct=None, shards=None)
def test_a_request_that_waits_for_its_leader_counts():
    with Server() as server, server.client() as r, server.client() as writer:
        number = writer("CLIENT", "ID")
        os.kill(server.leader.pid, signal.SIGSTOP)
        try:
            writer.send("SET", "a", "v" * 900000)
            wait_for(lambda: b"cmd=set" in r("CLIENT", "LIST", "ID", number), 30, "the request")
            assert memory_of(r, number) > 900000
        finally:
            os.kill(server.leader.pid, signal.SIGCONT)
        same(writer.read(), b"OK")
        assert memory_of(r, number) < 100000


@pytest.mark.quoin_only
@pytest.mark.modes(direct=None, shards=None)
def test_the_requests_of_an_evicted_client_leave_the_queue_to_the_leader():
    request = encode("SET", "a", "v" * 900000)
    with Server(maxmemory_clients="8mb") as server, server.client() as r, \
            contextlib.ExitStack() as stack:
        before = server.rss_bytes("RssAnon")
        os.kill(server.leader.pid, signal.SIGSTOP)
        stack.callback(os.kill, server.leader.pid, signal.SIGCONT)
        with PeakMemory(server) as peak:
            for _ in range(200):
                with contextlib.suppress(ConnectionError):
                    stack.enter_context(server.client()).send_raw(request)
                for _ in range(20):  # Each turn reads a part of the request.
                    ask(r, "PING", "PONG")
        assert OPTIONS.is_sanitized or peak.size < before + 60 * MIB


def test_the_smallest_limit_can_be_raised_again():
    with Server(maxmemory_clients=1) as server, server.client() as r:
        asks(r, ("SET a 1", "OK"), ("CONFIG SET maxmemory-clients 0", "OK"))


@pytest.mark.quoin_only
def test_subscribers_that_do_not_read_stay_within_the_limit_together():
    """Each of them stays below client-output-buffer-limit. Together they would hold 600 MB."""
    with Server(maxmemory_clients="8mb") as server, server.client() as r, \
            contextlib.ExitStack() as stack:
        for _ in range(30):
            stack.enter_context(server.client())("SUBSCRIBE", "news")
        before = server.rss_bytes("RssAnon")
        with PeakMemory(server) as peak:
            r.pipeline(*[("PUBLISH", "news", NAMES[0])] * 500)
        same(evicted(server), 30)
        assert OPTIONS.is_sanitized or peak.size < before + 100 * MIB


@pytest.mark.quoin_only
@pytest.mark.modes(follower=None, shards=None)
def test_strangers_and_replicas_do_not_count():
    with Server(maxmemory_clients="512kb") as server, server.client() as r, \
            server.client() as replica, contextlib.ExitStack() as stack:
        number = replica("CLIENT", "ID")
        replica.send("SYNC")
        wait_for(lambda: b"state=online" in r("INFO", "replication"), 30, "the replica")
        ask(r, "CONFIG SET requirepass secret", "OK")
        for _ in range(100):
            stack.enter_context(server.client()).send_raw(encode("AUTH", "p" * 16000)[:-1])
        wait_for(lambda: r("SET", "a", NAMES[0]) and memory_of(r, number) > 512 << 10, 60,
                 "unsent changes")
        assert b"evicted_clients:0\r\n" in r("INFO", "stats")
