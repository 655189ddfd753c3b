"""Pipelines over several shards of a cluster: batches, and `pipeline-order shard`."""

import contextlib
import threading

import pytest

from cluster import Cluster
from quoin import same, shared, wait_for
from resp import Client, Error, encode

SHARDS = 4
# Of four shards, the hash tags are in the shards 0, 1, 2 and 3.
TAGS = ["{b}", "{c}", "{d}", "{a}"]


@shared
def cluster():
    """Three nodes, made by the first test and stopped by the last."""
    three = Cluster(3, shards=SHARDS, forward_timeout=60000)
    for number in three.running():
        with three.client(number) as client:
            wait_for(lambda: client("MGET", *TAGS) == [None] * SHARDS, 30, "transactions")
    return three


def nodes(order):
    for number in cluster().running():
        same(call(number, "CONFIG", "SET", "pipeline-order", order), b"OK")
    return cluster()


def call(number, *words):
    with Client(cluster().port(number)) as client:
        return client(*words)


def node_with_fewest_shards():
    """It leads at most one of the four shards."""
    leaders = [cluster().leader(shard) for shard in range(SHARDS)]
    return min(cluster().running(), key=leaders.count)


def keys(name, count):
    return [f"{TAGS[i % SHARDS]}{name}{i}" for i in range(count)]


def send(client, *requests):
    client.send_raw(b"".join(encode(*request) for request in requests))


@contextlib.contextmanager
def blocked_shard(origin, shard):
    """A script occupies the shard until the end of the block. Other requests for it wait."""
    for number in cluster().running():
        same(call(number, "CONFIG", "SET", "busy-reply-threshold", 600000), b"OK")
    with Client(cluster().port(origin), timeout=60) as runner:
        runner.send("EVAL_RO", "while true do end", 1, TAGS[shard])

        def is_blocked():
            with Client(cluster().port(origin)) as probe:
                probe.send("GET", TAGS[shard])
                return not probe.has_input(0.3)
        wait_for(is_blocked, 30, "the script")
        try:
            yield
        finally:
            wait_for(lambda: runner.has_input() or call(origin, "SCRIPT", "KILL") is None, 30,
                     "the end of the script")


def total_of(command):
    field = f"cmdstat_{command}"
    lines = [cluster()[number].info("commandstats").get(field) for number in cluster().running()]
    return sum(int(line.split(",")[0].split("=")[1]) for line in lines if line)


def requests_sent(origin):
    return int(cluster()[origin].info()["forwarded_requests"])


def test_consecutive_reads_are_one_request():
    nodes("all")
    names = keys("read", 100)
    same(call(1, "MSET", *[word for name in names for word in (name, name)]), b"OK")

    def is_batched():  # The leaders may still be moving.
        origin = node_with_fewest_shards()
        before, gets = requests_sent(origin), total_of("get")
        with Client(cluster().port(origin)) as client:
            same(client.pipeline(*[("GET", name) for name in names]), [n.encode() for n in names])
        same((total_of("get"), total_of("exec")), (gets + len(names), 0))
        return requests_sent(origin) == before + 1
    wait_for(is_batched, 30, "one forwarded request for all reads")


def test_consecutive_writes_are_one_request():
    nodes("all")
    before, calls = requests_sent(1), total_of("incr")
    with Client(cluster().port(1)) as client:
        same(client.pipeline(*[("INCR", name) for name in keys("write", 100)]), [1] * 100)
        same((requests_sent(1), total_of("incr"), total_of("exec")), (before + 1, calls + 100, 0))
        same(client("WAIT", 2, 0), 2)


def test_a_batch_may_have_many_arguments():
    nodes("all")
    before = requests_sent(1)
    with Client(cluster().port(1)) as client:
        same(client.pipeline(*[("SADD", name, *range(8)) for name in keys("many", 128)]), [8] * 128)
    same(requests_sent(1), before + 1)


@pytest.mark.parametrize("rule", ["+set", "-exec", "-hset"])
def test_batched_writes_reply_like_single_ones(rule):
    nodes("all")
    a, b, c, d = names = keys("writes", 4)
    writes = [("SET", a, "text"), ("HSET", b, "f", 1), ("RPUSH", c, 1), ("INCR", d), ("INCR", a),
              ("SADD", b, 1), ("RPUSH", c, 2), ("SET", d, 1, "EX", 0), ("SET", a, 1, "NX")]
    requests = [*writes, ("SET", a, 2, "GET"), *writes, ("SET",), *writes,
                ("LTRIM", c, 0, 0), *writes, ("MGET", a, d), ("LRANGE", c, 0, -1),
                ("DEL", *names)]
    with Client(cluster().port(1)) as client:
        same(client("ACL", "SETUSER", rule, "on", "nopass", "~*", "+@all", rule), b"OK")
        same(client("AUTH", rule, "x"), b"OK")
        same(client.pipeline(*requests), [client(*request) for request in requests])


@pytest.mark.parametrize("second", [("DEL", TAGS[0] + "jobs"), ("LPUSH", TAGS[0] + "jobs", 2)])
def test_a_blocked_client_is_served_between_two_writes(second):
    nodes("all")
    others = [("SET", name, 1) for name in keys("other", 8)]
    with Client(cluster().port(1)) as client, \
            Client(cluster().port(cluster().leader(0))) as worker:
        worker.send("BLPOP", TAGS[0] + "jobs", 0)
        assert not worker.has_input(0.3)
        client.pipeline(*others, ("LPUSH", TAGS[0] + "jobs", 1), second, *others)
        same(worker.read()[1], b"1")
        client("DEL", TAGS[0] + "jobs")


def aborted_attempts():
    return sum(int(node.info("everything")["txn_aborted"]) for node in cluster().servers.values())


def test_batches_that_contend_for_their_keys_write_once():
    nodes("all")
    names, found = keys("contended", 16), []
    aborted = aborted_attempts()
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(cluster().port(1 + n % 3))) for n in range(48)]
        for _ in range(20):
            for n, client in enumerate(clients):
                client.send_raw(b"".join(encode("INCR", names[(n + at) % 16]) for at in range(16)))
            found += [client.read() for client in clients for _ in names]
    same(sorted(found), sorted(list(range(1, 20 * 48 + 1)) * 16))
    assert aborted_attempts() - aborted < 20 * 48  # The clients soon write one by one.


def test_batched_reads_reply_like_single_ones():
    nodes("all")
    a, b, c, d = keys("like", 4)
    large = keys("large", 8)
    reads = [("GET", a), ("HGETALL", b), ("LRANGE", c, 0, -1), ("GET", b), ("GET", d),
             ("MGET", a, d), ("TTL", c), ("EXISTS", a, b, d), ("HGET", b, "f"), ("STRLEN", a)] * 2
    requests = [("DEL", d), *reads, ("SET", d, 1), *reads, ("GET",), *reads, ("SELECT", 1), *reads,
                ("SELECT", 0), *[("GET", name) for name in large], ("WATCH", a), *reads,
                ("SET", a, "text"), ("MULTI",), *reads, ("EXEC",), ("DEL", d), *reads]
    with Client(cluster().port(1)) as client:
        client.pipeline(("SET", a, "text"), ("HSET", b, "f", 1), ("RPUSH", c, 1, 2),
                        *[("SET", name, "x" * 200_000) for name in large])
        for name, rule in (("no-exec", "-exec"), ("no-ttl", "-ttl"), ("full", "+ttl")):
            same(client("ACL", "SETUSER", name, "on", "nopass", "~*", "+@all", rule), b"OK")
    for user, protocol in (("full", 2), ("full", 3), ("no-exec", 2), ("no-ttl", 2)):
        with Client(cluster().port(node_with_fewest_shards()), protocol=protocol) as client:
            wait_for(lambda: client("AUTH", user, "x") == b"OK", 30, "the user")
            same(client.pipeline(*requests), [client(*request) for request in requests])


def test_consecutive_reads_never_go_back_in_time():
    """The writer increments the last key first. So a later read never has a lower value."""
    nodes("all")
    names, has_ended = keys("time", 8), threading.Event()

    def write():
        with Client(cluster().port(1), timeout=60) as writer:
            while not has_ended.is_set():
                writer.pipeline(*[("INCR", name) for name in reversed(names)])
    thread = threading.Thread(target=write)
    thread.start()
    try:
        with Client(cluster().port(node_with_fewest_shards()), timeout=60) as client:
            def read():
                values = [int(one or 0) for one in client.pipeline(*[("GET", n) for n in names])]
                same(values, sorted(values))
                return values[0]
            while read() < 20:
                assert thread.is_alive()
    finally:
        has_ended.set()
        thread.join()


def test_with_order_by_shard_only_simple_commands_overtake():
    nodes("shard")
    origin = node_with_fewest_shards()
    first, second, third, fourth = keys("over", 4)
    with Client(cluster().port(origin), timeout=60) as client:
        with blocked_shard(origin, 0):
            send(client, ("SET", first, 1), ("SET", second, 2), ("APPEND", first, 1),
                 ("APPEND", second, 2), ("MSET", third, 3, fourth, 4), ("SET", second, 0))
            wait_for(lambda: call(origin, "GET", second) == b"22", 30, "the later writes")
            same(call(origin, "MGET", second, third, fourth), [b"22", None, None])
            assert not client.has_input()
        same([client.read() for _ in range(6)], [b"OK", b"OK", 2, 2, b"OK", b"OK"])
        same(client("MGET", first, second, third), [b"11", b"0", b"3"])


@pytest.mark.parametrize("order", ["all", "shard"])
def test_writes_take_effect_once_while_leaders_fail(order):
    nodes(order)
    origin, names, count = node_with_fewest_shards(), keys(f"once-{order}", SHARDS), 0
    requests = [(command, name) for _ in range(25) for command in ("INCR", "GET") for name in names]
    with Client(cluster().port(origin), timeout=90) as client:
        for victim in [number for number in cluster().running() if number != origin]:
            send(client, *requests * 4)
            replies = [client.read()]
            cluster()[victim].kill()
            replies += [client.read() for _ in range(4 * len(requests) - 1)]
            assert not any(isinstance(reply, Error) for reply in replies), replies
            same([int(reply) for reply in replies],
                 [count + 1 + i // (2 * SHARDS) for i in range(len(replies))])
            count += 100
            cluster().start(victim)
            cluster().wait_for_leaders()
            cluster().wait_until_equal()


def test_the_nodes_stop_without_an_error():
    nodes("all").stop()
