"""Many connections, long pipelines, slow readers: all served, in bounded memory.
"""

import os
import re
import resource
import socket
import threading
import time

import pytest

from options import OPTIONS
from quoin import E, Server, ask, asks, same, wait_for
from resp import ConnectionClosed, encode

pytestmark = pytest.mark.modes(follower="soak", shards="soak")

MIB = 1 << 20
SLACK = 10 if OPTIONS.is_sanitized else 1  # what AddressSanitizer's memory needs
IS_REDIS = OPTIONS.target == "redis"


def send_in_background(client, data):
    def send():
        try:
            client.socket.settimeout(120)
            client.socket.sendall(data)
        except OSError:
            pass

    thread = threading.Thread(target=send, daemon=True)
    thread.start()
    return thread


def test_ten_thousand_connections_are_served():
    count = 9990
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    assert hard > count + 50, f"at most {hard} files may be open here"
    with Server(tcp_backlog=1024) as server:
        before = server.rss_bytes()
        clients = []
        for number in range(count):
            clients.append(server.client())
            if number % 100 == 0:
                ask(clients[-1], "PING", "PONG")
        for number, client in enumerate(clients):
            client.send("SET", f"k{number}", number)
        for client in clients:
            same(client.read(), b"OK")
        for number in (0, 5000, count - 1):
            ask(clients[number], f"GET k{number}", b"%d" % number)
        each = (server.rss_bytes() - before) // count
        print(f"{each} bytes of resident memory per connection")
        assert each < SLACK * (64 << 10 if IS_REDIS else 8 << 10), f"{each} bytes per connection"
        for client in clients:
            client.close()
        with server.client() as client:
            wait_for(lambda: client("CLIENT", "LIST").count(b"\n") == 1, 20, "the end of 9990")


@pytest.mark.full
def test_a_pipeline_of_a_million_commands_is_answered_in_order(server, r):
    count = 100000 if OPTIONS.several_shards else 1000000

    def key(i):  # Each change of the shard costs a round trip.
        return f"{{{i // 500}}}k{i % 100}" if OPTIONS.several_shards else f"k{i % 100}"
    before = server.rss_bytes()
    most = 0
    echo_every = 2000 if server.companions else 2  # at a follower, it waits for the writes before
    data = b"".join(encode("SET", key(i), i) if i % echo_every else encode("ECHO", i)
                    for i in range(count))
    sender = send_in_background(r, data)
    for i in range(count):
        reply = r.read()
        if reply != (b"OK" if i % echo_every else b"%d" % i):
            raise AssertionError(f"reply {i} is {reply!r}")
        if i % 50000 == 0:
            most = max(most, server.rss_bytes() - before)
    sender.join()
    ask(r, ("GET", key(count - 1)), b"%d" % (count - 1))
    assert most < SLACK * 200 * MIB, f"grew by {most // MIB} MiB"


@pytest.mark.quoin_only  # redis-server keeps all replies in memory
def test_a_client_that_does_not_read_costs_little_and_loses_nothing(server, r):
    value = os.urandom(MIB // 8)
    count = 3000  # 375 MiB of replies
    ask(r, ("SET", "k", value), "OK")
    before = server.rss_bytes()
    with server.client(receive_buffer=65536, timeout=60) as slow:
        sender = send_in_background(slow, encode("GET", "k") * count)
        for _ in range(20):
            time.sleep(0.05)
            ask(r, "PING", "PONG")
            grown = server.rss_bytes() - before
            assert grown < SLACK * 40 * MIB, f"grew by {grown // MIB} MiB"
        for number in range(count):
            assert slow.read() == value, f"reply {number} is wrong"
        sender.join()
    assert server.rss_bytes() - before < SLACK * 60 * MIB


def stalled(client):
    """How many connections have a megabyte or more that waits to be sent."""
    sizes = re.findall(r" omem=(\d+) ", client("CLIENT", "LIST").decode())
    return sum(int(size) >= MIB for size in sizes)


@pytest.mark.quoin_only
def test_many_slow_readers_together_stay_bounded(server, r):
    ask(r, ("SET", "k", b"v" * MIB), "OK")
    before = server.rss_bytes()
    slow = [server.client(receive_buffer=4096) for _ in range(20)]
    for client in slow:
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
        client.send_raw(encode("GET", "k") * 100)
    wait_for(lambda: stalled(r) == len(slow), what="output that nobody takes")
    ask(r, "STRLEN k", MIB)
    grown = server.rss_bytes() - before
    for client in slow:
        client.close()
    assert grown < SLACK * 150 * MIB, f"grew by {grown // MIB} MiB for 2000 MiB of replies"


def test_a_reply_beyond_the_hard_output_limit_closes_the_connection():
    with Server() as server, server.client() as r:
        asks(r, (("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0"), "OK"),
             (("SET", "k", b"v" * (32 * MIB)), "OK"))
        with server.client(receive_buffer=4096) as slow:
            slow.send("GET", "k")
            wait_for(lambda: b" cmd=get " not in r("CLIENT", "LIST"), what="the end of it")
            try:
                rest = slow.read_until_closed()
            except OSError:
                rest = b""
            assert len(rest) < 32 * MIB
        asks(r, ("STRLEN k", 32 * MIB), ("PING", "PONG"))


def most_bytes(server):
    with open(f"/proc/{server.pid}/status") as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM"))


def test_a_reply_is_aborted_when_it_exceeds_the_hard_output_limit():
    mget = encode("MGET", *["k"] * 400)
    requests = {"MGET": mget, "EXEC": encode("MULTI") + encode("GET", "k") * 400 + encode("EXEC"),
                "EXEC of MGET": encode("MULTI") + mget + encode("SET", "l", 1) + encode("EXEC")}
    with Server(client_output_buffer_limit="normal 10mb 0 0") as server, server.client() as r:
        ask(r, ("SET", "k", b"v" * MIB), "OK")
        before = most_bytes(server)
        for name, request in requests.items():
            with server.client(timeout=60) as big:
                big.send_raw(request)
                rest = big.read_until_closed()
                assert len(rest) < 10 * MIB, f"{name}: {len(rest)} bytes came"
            grown = most_bytes(server) - before
            assert grown < SLACK * 50 * MIB, f"{name}: grew by {grown // MIB} MiB"
        asks(r, ("GET l", b"1"), ("PING", "PONG"))


@pytest.mark.quoin_only
def test_a_reply_to_a_script_does_not_exceed_its_memory():
    script = "return {redis.pcall('mget', unpack(ARGV)), redis.call('strlen', 'k')}"
    with Server() as server, server.client(timeout=120) as r:
        ask(r, ("SET", "k", b"v" * MIB), "OK")
        ask(r, ("EVAL", script, 0, *["k"] * 2000),
            [E("ERR The command was executed, but its reply is too big for a script"), MIB])
        assert most_bytes(server) < SLACK * 1000 * MIB, most_bytes(server)


ENDLESS_REPLIES = [("SRANDMEMBER", "set", -(1 << 62)), ("ZRANDMEMBER", "zset", -(1 << 62)),
                   ("HRANDFIELD", "hash", -(1 << 61), "WITHVALUES")]


def test_a_request_for_endless_random_members_ends_at_the_output_limit():
    with Server(client_output_buffer_limit="normal 1mb 0 0") as server, server.client() as r:
        asks(r, ("SADD set a", 1), ("ZADD zset 1 a", 1), ("HSET hash a 1", 1))
        for request in ENDLESS_REPLIES:
            with server.client(timeout=60) as greedy:
                greedy.send(*request)
                assert len(greedy.read_until_closed()) <= MIB
            ask(r, "DBSIZE", 3)


@pytest.mark.quoin_only
def test_a_request_for_endless_random_members_is_refused_without_an_output_limit():
    refusal = b"ERR the reply exceeds the maximum allowed size (proto-max-bulk-len)"
    with Server(proto_max_bulk_len="1mb") as server, server.client() as r:
        asks(r, ("SADD set a", 1), ("ZADD zset 1 a", 1), ("HSET hash a 1", 1))
        same(len(r("SRANDMEMBER", "set", -140000)), 140000)
        for request in ENDLESS_REPLIES:
            same(r(*request), refusal)
            same(r("ONCE", request[0], *request), refusal)
            same(r("EVAL", "return redis.pcall(unpack(ARGV))", 0, *request), refusal)
            same(r.pipeline(["MULTI"], ["PING"], request, ["PING"], ["EXEC"])[-1],
                 [b"PONG", refusal, b"PONG"])


def test_a_request_beyond_the_query_limit_closes_the_connection():
    with Server(client_query_buffer_limit="1mb") as server, server.client() as r:
        with server.client() as big:
            try:
                big.send("ECHO", b"x" * (8 * MIB))
                assert big.is_closed()
            except (OSError, ConnectionClosed):
                pass
        asks(r, ("PING", "PONG"), (("ECHO", b"x" * 100000), b"x" * 100000))


def test_places_of_arguments_count_like_their_bytes():
    with Server(client_query_buffer_limit="1mb") as server, server.client() as r:
        with server.client() as many:
            try:
                many.send_raw(b"*2147483647\r\n" + b"$0\r\n\r\n" * 100000)  # 600 kB
                assert many.is_closed()
            except ConnectionError:
                pass
        asks(r, ("PING", "PONG"), (["DEL"] + [b"k"] * 10000, 0))


def test_memory_of_closed_connections_is_freed(server, r):
    def burst():
        clients = [server.client() for _ in range(50)]
        for client in clients:
            client.send_raw(b"*2\r\n$4\r\nECHO\r\n$2000000\r\n" + b"x" * MIB)
        ask(r, "PING", "PONG")
        for client in clients:
            client.close()
        wait_for(lambda: r("CLIENT", "LIST").count(b"\n") == 1, 10, "the end of 50 connections")

    burst()
    before = server.rss_bytes()
    for _ in range(6):
        burst()
    grown = server.rss_bytes() - before
    assert grown < SLACK * 80 * MIB, f"grew by {grown // MIB} MiB"


def test_one_long_pipeline_does_not_starve_others(server, r):
    with server.client(timeout=60) as busy:
        sender = send_in_background(busy, encode("SET", "k", "v") * 300000)
        waits = []
        for _ in range(50):
            begin = time.monotonic()
            ask(r, "PING", "PONG")
            waits.append(time.monotonic() - begin)
        for _ in range(300000):
            busy.read()
        sender.join()
    assert sorted(waits)[25] < 0.25, f"waited {sorted(waits)[25]} s in the middle"


@pytest.mark.quoin_only
def test_keys_longer_than_64_kilobytes_are_refused_without_harm(r):
    limit = 65536
    ask(r, ("SET", b"k" * limit, "v"), "OK")
    reply = r("SET", b"k" * (limit + 1), "v")
    assert reply.startswith(b"ERR ") and b"key" in reply, reply
    ask(r, ("GET", b"k" * limit), b"v")


def test_a_pattern_of_sort_may_name_a_key_that_is_too_long():
    with Server(notify_keyspace_events="KEm") as server, server.client() as r:
        long = b"x" * 70000
        same(r("RPUSH", "list", long), 1)
        same(r("SORT", "list", "BY", "*", "GET", "*->field", "GET", "#"), [None, long])


def test_a_pattern_of_sort_may_name_the_empty_key():
    with Server() as server, server.client() as r:
        asks(r, (("RPUSH", "list", ""), 1), (("SET", "", "v"), "OK"), ("SORT list GET *", [b"v"]),
             (("EVAL", "return redis.call('SORT', KEYS[1], 'GET', '*')", 1, "list"), [b"v"]))
        same(r.pipeline(["MULTI"], "SORT list GET *".split(), ["EXEC"])[-1], [[b"v"]])


def test_a_text_of_17_megabytes_is_accepted_as_field_member_or_value(r):
    big = b"b" * (17 * MIB)
    asks(r, ("HSET hash f v", 1), ("ZADD zset 1 m", 1))
    asks(r, (["HGET", "hash", big], None), (["ZSCORE", "zset", big], None))
    asks(r, (["HSET", "hash", big, "v"], 1), (["ZADD", "zset", 2, big], 1),
         (["XADD", "stream", "1-1", "f", big], b"1-1"))
    asks(r, (["HGET", "hash", big], b"v"), (["ZSCORE", "zset", big], b"2"),
         ("XRANGE stream - +", [[b"1-1", [b"f", big]]]))


def test_a_long_transaction_costs_little_more_than_its_bytes(server, r):
    before = server.rss_bytes()
    with server.client() as endless:
        ask(endless, "MULTI", "OK")
        for _ in range(20):
            for reply in endless.pipeline(*[("SET", "k", "x" * 1000)] * 1000):
                same(reply, b"QUEUED")
        grown = server.rss_bytes() - before
        assert grown < SLACK * 100 * MIB, f"grew by {grown // MIB} MiB for 20 MB of commands"
        ask(endless, "DISCARD", "OK")
    ask(r, "EXISTS k", 0)


@pytest.mark.parametrize("write", ["'APPEND', KEYS[1], 'x'", "'SETBIT', KEYS[1], i, 1",
                                   "'SETRANGE', KEYS[1], 5000, i"])
def test_small_writes_to_a_long_string_count_only_the_chunks_that_they_change(write):
    with Server(entry_max="1mb") as server, server.client() as r:
        script = f"for i = 1, 20000 do redis.call({write}) end"
        spread = "for i = 1, 300 do redis.call('SETRANGE', KEYS[1], (301 - i) * 4096, 'x') end"
        asks(r, (("SET", "long", "x" * 10000), "OK"), (("EVAL", script, 1, "long"), None),
             (("EVAL", spread, 1, "long"), E("ERR the change does not fit into one log entry…")))
