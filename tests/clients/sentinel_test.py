#!/usr/bin/python3
"""The Sentinel modes of redis-py, ioredis, node-redis and Sidekiq continue when their master ends.

Each client increments a counter of its own. The test prints how long each one has paused. With
--soak it makes more rounds. A pause includes the delays of the library, and depends on the load of
the machine, so only its end is checked.

Runs under Debian's own Python, for which python3-redis is installed.
"""

import collections
import contextlib
import statistics
import threading
import time

import pytest
import redis
from redis.sentinel import Sentinel

from options import OPTIONS
from programs import Background, run_node, start_node
from quoin import same, wait_for
from resp import ConnectionClosed, Error
from sentinels import NAME, SentinelCluster

pytestmark = pytest.mark.quoin_only

ROUNDS = 7 if OPTIONS.soak else 1
COUNTERS = ["redis-py", "ioredis", "ioredis, failoverDetector", "node-redis", "node-redis, RESP3",
            "Sidekiq, producer", "Sidekiq, worker"]
# The requests that were under way prove nothing. A worker has one in each of its two threads.
STEPS = 3


@contextlib.contextmanager
def counting_with_redis_py(sentinel):
    stop = threading.Event()

    def count():
        master = sentinel.master_for(NAME)
        while not stop.wait(0.02):
            with contextlib.suppress(redis.RedisError):
                master.incr("redis-py")
    threading.Thread(target=count, daemon=True).start()
    try:
        yield
    finally:
        stop.set()


def read_counters(node):
    def read():
        with contextlib.suppress(OSError, ConnectionClosed), node.client() as client:
            reply = client("MGET", *COUNTERS)
            return not isinstance(reply, Error) and [int(value or 0) for value in reply]
    return dict(zip(COUNTERS, wait_for(read, 60, "the counters")))


def wait_for_progress(node, start):
    """Returns counter -> seconds from `start` until the counter had grown."""
    before, seconds = read_counters(node), {}
    while missing := set(COUNTERS) - set(seconds):
        assert time.monotonic() < start + 60, f"no progress of {missing}"
        time.sleep(0.02)
        now = read_counters(node)
        seconds.update({name: time.monotonic() - start for name in missing
                        if now[name] >= before[name] + STEPS})
    return seconds


def end_master(nodes, how):
    old = nodes.master()
    other = nodes[old % 3 + 1]
    wait_for_progress(other, time.monotonic())
    start = time.monotonic()
    getattr(nodes[old], how)()
    seconds = wait_for_progress(other, start)
    nodes.start(old)
    return seconds


def report(pauses):
    for (how, name), seconds in sorted(pauses.items()):
        median = statistics.median(seconds)
        print(f"{how}, {name}: continues after {median:.2f} s, at most {max(seconds):.2f} s")


def test_the_libraries_continue_when_the_master_is_killed_or_stopped():
    with SentinelCluster(3) as nodes:
        nodes.master()
        same(nodes.on_leader("SET", "key", "value"), b"OK")
        ports = list(nodes.sentinel_ports.values())
        sentinel = Sentinel([("127.0.0.1", port) for port in ports], min_other_sentinels=2)
        wait_for(lambda: len(sentinel.discover_slaves(NAME)) == 2, 30, "two replicas")
        same(sentinel.slave_for(NAME).get("key"), b"value")
        # Without -W0, the libraries of Sidekiq write a warning for each request.
        ruby = {"SENTINEL_PORTS": " ".join(map(str, ports)), "RUBYOPT": "-W0"}
        pauses = collections.defaultdict(list)
        with Background("sidekiq", "-r", "./sidekiq_sentinel.rb", "-c", 2, "-t", 1, **ruby), \
                Background("ruby", "sidekiq_sentinel.rb", **ruby), \
                start_node("sentinel.mjs", "count_with_ioredis", *ports), \
                start_node("sentinel.mjs", "count_with_node_redis", *ports), \
                counting_with_redis_py(sentinel):
            run_node("sentinel.mjs", "read_from_replicas", *ports)
            for how in ["kill", "stop"] * ROUNDS:
                for name, seconds in end_master(nodes, how).items():
                    pauses[how, name].append(seconds)
        report(pauses)
