#!/usr/bin/env python3
"""What a READONLY connection may rely on: its own writes, states that never go back, WATCH, and
the age of stale reads. The simulator checks the same with failures (tests/sim/node/reader.h).
"""

import os
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from nodes import Nodes  # noqa: E402
from quoin import main, same, test, wait_for  # noqa: E402
from resp import NULL_ARRAY, Error, encode  # noqa: E402

NODES = None
MODES = ("stale", "linearizable")


def nodes():
    """Three nodes that forward requests, made by the first test and stopped by the last. Node 1
    leads the shard of the key a, node 3 that of b and c, and node 2 none."""
    global NODES
    if NODES is None:
        NODES = Nodes(3, shards=2, cluster_enabled="no")

        def are_placed():
            lead(1, 1)
            lead(0, 3)
            return NODES.leader(1) == 1  # The balancer may have moved it meanwhile.
        wait_for(are_placed, seconds=60, what="the leaders in their places")
    return NODES


def lead(shard, number):
    def leads():
        leader = NODES.leader(shard)
        if leader != number:
            with NODES[leader].client() as client:
                client("RAFT", "TRANSFER", shard, number)
        return leader == number
    wait_for(leads, seconds=30, what=f"node {number} to lead shard {shard}")
    NODES.wait_for_leaders()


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


@test(only="quoin")
def a_connection_reads_its_own_write_whatever_it_sends_in_between(_):
    value = 0
    for number in (2, 3):
        with reader(number) as client:
            for way in range(len(writes(0))):
                for between in BETWEEN:
                    value += 1
                    replies = client.pipeline(*writes(value)[way], *between, *READS[value % 2])
                    same((way, between, replies[-1]), (way, between, b"%d" % value))


@test(only="quoin")
def a_connection_reads_its_muted_and_its_blocked_writes(_):
    with reader(2) as client, nodes()[1].client() as other:
        for value in range(10):
            client.send_raw(encode("CLIENT", "REPLY", "SKIP") + encode("SET", "a", value))
            same(client.pipeline(*BETWEEN[value % 3], ("GET", "a"))[-1], b"%d" % value)
            client.send("BLMOVE", "{a}from", "{a}to", "LEFT", "LEFT", 0)
            other("RPUSH", "{a}from", "x")
            same(client.read(), b"x")
            same(client.pipeline(*BETWEEN[value % 3], ("LLEN", "{a}to"))[-1], value + 1)


@test(only="quoin")
def commands_for_all_shards_show_the_own_writes_of_each_shard(_):
    with reader(2) as client:
        for _ in range(5):
            same(client.pipeline(("FLUSHALL",), *BETWEEN[1], ("DBSIZE",))[-1], 0)
            same(client.pipeline(("SET", "c", 1), ("GET", "a"), ("KEYS", "*"))[-1], [b"c"])
            same(client.pipeline(("SET", "a", 1), ("GET", "b"), ("MULTI",), ("GET", "b"),
                                 ("DBSIZE",), ("EXEC",))[-1], [None, 2])


@test(only="quoin")
def a_linearizable_transaction_shows_the_newest_state_of_all_shards(_):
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


@test(only="quoin")
def watch_loses_no_update_after_readonly(_):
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


@test(only="quoin")
def a_follower_that_was_frozen_returns_no_data_that_is_too_old(_):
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


@test(only="quoin")
def a_connection_reads_its_own_writes_while_its_node_gains_and_loses_the_leadership(_):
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


@test(only="quoin")
def the_nodes_are_stopped(_):
    running = nodes()
    try:
        running.stop()
    finally:
        NODES.delete()


if __name__ == "__main__":
    main()
