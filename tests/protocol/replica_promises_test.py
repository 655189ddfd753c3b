"""What a READONLY connection may rely on: its own writes, states that never go back, WATCH, and
the age of stale reads. The simulator checks the same with failures (tests/sim/node/reader.h).
"""

import os
import signal
import threading
import time

import pytest

from cluster import Cluster
from quoin import same, shared, wait_for
from resp import NULL_ARRAY, Error, encode

pytestmark = pytest.mark.quoin_only

MODES = ("stale", "linearizable")


@shared
def nodes():
    """Three nodes that forward requests, made by the first test and stopped by the last. Node 1
    leads the shard of the key a, node 3 that of b and c, and node 2 none."""
    three = Cluster(3, shards=2)

    def are_placed():
        three.transfer(1, shard=1)
        three.transfer(3, shard=0)
        three.wait_for_leaders()
        return three.leader(1) == 1  # The balancer may have moved it meanwhile.
    wait_for(are_placed, seconds=60, what="the leaders in their places")
    return three


def lead(shard, number):
    nodes().transfer(number, shard)
    nodes().wait_for_leaders()


def reader(number, mode="stale", staleness=3000):
    client = nodes()[number].client()
    same(client("CONFIG", "SET", "replica-read", mode, "replica-staleness-max", staleness), b"OK")
    same(client("READONLY"), b"OK")
    return client


def writes(value):
    """Ways to set the key a."""
    return [
        [("SET", "a", value)],
        [("MULTI",), ("SET", "a", value), ("EXEC",)],
        [("EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.error_reply('ERR x')",
          1, "a", value)],
        [("ONCE", f"token{value}", "SET", "a", value)],
        [("READWRITE",), ("SET", "a", value), ("READONLY",)],
        [("SET", "a", value), ("RESET",), ("READONLY",)],
    ]


BETWEEN = ([("GET", "b")], [("MULTI",), ("PING",), ("EXEC",)], [("GET", "c"), ("GET", "b")])
READS = ([("GET", "a")], [("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "a")])


def test_a_connection_reads_its_own_write_whatever_it_sends_in_between():
    value = 0
    for number in (2, 3):
        with reader(number) as client:
            for way in range(len(writes(0))):
                for between in BETWEEN:
                    value += 1
                    replies = client.pipeline(*writes(value)[way], *between, *READS[value % 2])
                    same((way, between, replies[-1]), (way, between, b"%d" % value))


def test_a_connection_reads_its_muted_and_its_blocked_writes():
    with reader(2) as client, nodes()[1].client() as other:
        for value in range(10):
            client.send_raw(encode("CLIENT", "REPLY", "SKIP") + encode("SET", "a", value))
            same(client.pipeline(*BETWEEN[value % 3], ("GET", "a"))[-1], b"%d" % value)
            client.send("BLMOVE", "{a}from", "{a}to", "LEFT", "LEFT", 0)
            other("RPUSH", "{a}from", "x")
            same(client.read(), b"x")
            same(client.pipeline(*BETWEEN[value % 3], ("LLEN", "{a}to"))[-1], value + 1)


def test_commands_for_all_shards_show_the_own_writes_of_each_shard():
    with reader(2) as client:
        for _ in range(5):
            same(client.pipeline(("FLUSHALL",), *BETWEEN[1], ("DBSIZE",))[-1], 0)
            same(client.pipeline(("SET", "c", 1), ("GET", "a"), ("KEYS", "*"))[-1], [b"c"])
            same(client.pipeline(("SET", "a", 1), ("GET", "b"), ("MULTI",), ("GET", "b"),
                                 ("DBSIZE",), ("EXEC",))[-1], [None, 2])


def test_a_linearizable_transaction_shows_the_newest_state_of_all_shards():
    with reader(2, "linearizable") as client, nodes()[1].client() as writer:
        writer("FLUSHALL")
        for count in range(1, 20):
            writer("SET", f"{{a}}{count}", 1)
            same(client.pipeline(("MULTI",), ("GET", "b"), ("DBSIZE",), ("EXEC",))[-1],
                 [None, count])


def increment_with_watch(client, read):
    replies = client.pipeline(("WATCH", "a"), *read)
    return client.pipeline(("MULTI",), ("SET", "a", int(replies[-1]) + 1),
                           ("EXEC",))[-1] is not NULL_ARRAY


def test_watch_loses_no_update_after_readonly():
    for mode in MODES:
        with reader(2, mode) as client, nodes()[1].client() as other:
            other("SET", "a", 0)
            client("SET", "b", 0)
            count = 0
            for i in range(60):
                # WATCH arrives after the leader has executed INCR, and before it has committed it.
                other.send("INCR", "a")
                count += 1 + increment_with_watch(client, [*BETWEEN[0] * (i % 3), *READS[i % 2]])
                assert not isinstance(other.read(), Error)
            same(int(other("GET", "a")), count)
            same(increment_with_watch(client, READS[0]), True)


def test_a_follower_that_was_frozen_returns_no_data_that_is_too_old():
    """The heartbeats and the first entries wait in its sockets, in front of the last write."""
    with reader(2, staleness=100) as client, nodes()[1].client() as writer:
        for attempt in range(3):
            writer("SET", "a", "old")
            wait_for(lambda: client("GET", "a") == b"old", what="the write at the follower")
            os.kill(nodes()[2].pid, signal.SIGSTOP)
            try:
                time.sleep(0.12)
                for _ in range(4):
                    writer("SET", "{a}large", "x" * (2 << 20))
                same(writer("SET", "a", attempt), b"OK")
                time.sleep(0.15)
                client.send("GET", "a")
            finally:
                os.kill(nodes()[2].pid, signal.SIGCONT)
            same(client.read(), b"%d" % attempt)


def test_a_connection_reads_its_own_writes_while_its_node_gains_and_loses_the_leadership():
    has_ended = threading.Event()

    def move_the_lead():
        try:
            for number in (2, 1, 2, 1):
                lead(1, number)
        finally:
            has_ended.set()
    with reader(2, staleness=60000) as client:
        threading.Thread(target=move_the_lead, daemon=True).start()
        while not has_ended.is_set():
            replies = client.pipeline(*[("INCR", "{a}n"), ("GET", "b"), ("GET", "{a}n")] * 3)
            same([int(value) for value in replies[2::3]], replies[0::3])


def test_the_nodes_are_stopped():
    nodes().stop()
    nodes.cache_clear()
