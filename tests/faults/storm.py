#!/usr/bin/env python3
"""Clients of all three nodes at work while leaders are killed, frozen, cut off and transferred.

Forwarding (plain mode) promises to a client of a surviving node: no error, one reply and one effect
for each request. Each client here has keys of its own, so it knows every reply in advance. A client
whose own node dies connects to another one and begins with new keys. At the end all keys are read:
every acknowledged step has taken effect once, and no step that a dead node did not answer has taken
effect twice.

One fault follows the other as soon as all nodes work again, about every second. A failover is a
shard that loses its leader: with several shards, one fault causes several failovers. QUOIN_SOAK
makes ten thousand of them. The figures are printed.

The environment can set STORM_FAILOVERS, STORM_SHARDS and STORM_SEED.

soak-timeout: 43200
"""

import os
import random
import statistics
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from cluster import BROKEN, Cluster  # noqa: E402
from quoin import main, same, test, wait_for  # noqa: E402
from resp import Client  # noqa: E402

SOAK = bool(os.environ.get("QUOIN_SOAK"))
FAILOVERS = int(os.environ.get("STORM_FAILOVERS", 10_000 if SOAK else 16))
SHARDS = int(os.environ.get("STORM_SHARDS", 12 if SOAK else 1))
SEED = int(os.environ.get("STORM_SEED", time.time_ns()))
PATIENCE = 40           # seconds for one reply; it only ends a test that has failed
RATE_SECONDS = 0.01     # mean pause between two steps of a client
FROZEN_SECONDS = 1.0    # longer than an election, shorter than forward-timeout


# --- Steps ----------------------------------------------------------------------------------------
#
# A step is a function (client, key, n) for the step with the number n of this key. It raises if a
# reply is wrong. Its partner reads how many steps have taken effect.

def increment(client, key, n):
    same(client("INCR", key), n + 1)


def increment_in_a_pipeline(client, key, n):
    same(client.pipeline(*[("INCR", key)] * 5, ("GET", key)),
         [*range(5 * n + 1, 5 * n + 6), b"%d" % (5 * n + 5)])


def number(client, key):
    return int(client("GET", key) or 0)


def number_by_five(client, key):
    return number(client, key) / 5


def append(client, key, n):
    same(client("APPEND", key, "x"), n + 1)


def length(client, key):
    return client("STRLEN", key)


def push(client, key, n):
    same(client("RPUSH", key, n), n + 1)


def elements(client, key):
    found = client("LRANGE", key, 0, -1)
    same(found, [b"%d" % i for i in range(len(found))])
    return len(found)


def set_if_missing(client, key, n):
    """The value tells the step, and the counter proves that no DEL was repeated."""
    same(client("SETNX", key, n), 1)
    same(client("GETDEL", key), b"%d" % n)
    same(client("INCR", key + ":count"), n + 1)


def counted(client, key):
    return number(client, key + ":count")


def set_with_nx_and_get(client, key, n):
    same(client.pipeline(("SET", key, n, "NX", "GET"), ("SET", key, "x", "NX", "GET"),
                         ("GETDEL", key), ("GETDEL", key), ("INCR", key + ":count")),
         [None, b"%d" % n, b"%d" % n, None, n + 1])


def add_to_a_score(client, key, n):
    same(client("ZADD", key, "INCR", 1, "member"), b"%d" % (n + 1))


def score(client, key):
    return int(client("ZSCORE", key, "member") or 0)


def add_to_a_stream(client, key, n):
    assert b"-" in client("XADD", key, "*", "n", n)


def entries(client, key):
    found = [int(fields[1]) for _, fields in client("XRANGE", key, "-", "+")]
    same(found, list(range(len(found))))
    return len(found)


def pop_what_another_pushes(client, key, n):
    """The client is blocked when the element arrives."""
    client.send("BLPOP", key, 0)
    with Client(client.socket.getpeername()[1], timeout=PATIENCE) as pusher:
        same(pusher("RPUSH", key, n), 1)
    same(client.read(), [key.encode(), b"%d" % n])
    same(client("INCR", key + ":count"), n + 1)


def change_two_keys(client, key, n):
    same(client.pipeline(("MULTI",), ("INCR", key), ("RPUSH", key + ":list", n), ("EXEC",)),
         [b"OK", b"QUEUED", b"QUEUED", [n + 1, n + 1]])


def two_keys(client, key):
    same(number(client, key), elements(client, key + ":list"))
    return number(client, key)


def change_two_keys_in_a_script(client, key, n):
    same(client("EVAL", "redis.call('RPUSH', KEYS[2], ARGV[1]) return redis.call('INCR', KEYS[1])",
                2, key, key + ":list", n), n + 1)


STEPS = {
    increment: number,
    increment_in_a_pipeline: number_by_five,
    append: length,
    push: elements,
    set_if_missing: counted,
    set_with_nx_and_get: counted,
    add_to_a_score: score,
    add_to_a_stream: entries,
    pop_what_another_pushes: counted,
    change_two_keys: two_keys,
    change_two_keys_in_a_script: two_keys,
}


# --- Clients --------------------------------------------------------------------------------------

class Worker(threading.Thread):
    """Repeats a step at one node, as long as this node lives."""

    def __init__(self, storm, home, step):
        super().__init__(daemon=True)
        self.storm, self.home, self.step = storm, home, step
        self.name = f"{step.__name__}:{home}"
        self.random = random.Random(f"{SEED} {self.name}")
        self.lives = []  # [key, acknowledged steps]: one of each connection
        self.raised = None
        self.steps = 0
        self.longest = 0  # seconds that a step took since the last fault
        self.start()

    def run(self):
        try:
            while not self.storm.stops:
                self.live()
        except Exception as error:  # reported by the storm, because a thread cannot fail a test
            self.raised = error

    def live(self):
        """One connection, until it is lost."""
        deaths = self.storm.deaths[self.home]
        life = [f"{{{self.name}:{len(self.lives)}}}", 0]  # in braces: all its keys are in one shard
        try:
            with Client(self.storm.cluster.nodes[self.home].port, timeout=PATIENCE) as client:
                self.lives.append(life)
                while not self.storm.stops:
                    self.take_step(client, life)
        except BROKEN as error:
            # The node may have been killed after the connection was made, and before the storm has
            # counted it.
            wait_for(lambda: self.storm.deaths[self.home] != deaths or self.storm.stops, 5,
                     f"the death of node {self.home}, whose client got {error!r},")
            self.home = self.storm.emptiest_node(self.home)

    def take_step(self, client, life):
        begin = time.monotonic()
        self.step(client, *life)
        self.longest = max(self.longest, time.monotonic() - begin)
        life[1] += 1
        self.steps += 1
        time.sleep(self.random.uniform(0, 2 * RATE_SECONDS))  # the rate of the load

    def check(self, client):
        """Only the last step of a lost connection may or may not have taken effect."""
        for key, count in self.lives:
            found = STEPS[self.step](client, key)
            assert count <= found <= count + 1, f"{key}: {count} steps acknowledged, found {found}"


class Storm:
    """Workers at all nodes, and the faults."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.random = random.Random(SEED)
        self.deaths = {1: 0, 2: 0, 3: 0}
        self.stops = False
        self.gaps = []  # (seconds of the longest step, name of the fault)
        self.failovers = 0
        self.workers = [Worker(self, home, step) for home in (1, 2, 3) for step in STEPS]
        self.wait_for_steps()

    def raise_if_failed(self):
        for worker in self.workers:
            if worker.raised:
                raise AssertionError(f"{worker.name} at node {worker.home} (seed {SEED}): "
                                     f"{worker.raised!r}") from worker.raised

    def wait_for_steps(self):
        """Until each client has completed a step that it has begun now."""
        counts = [worker.steps for worker in self.workers]

        def has_moved():
            self.raise_if_failed()
            return all(worker.steps > count + 1 for worker, count in zip(self.workers, counts))
        wait_for(has_moved, PATIENCE, "a step of each client")

    def emptiest_node(self, except_for):
        homes = [worker.home for worker in self.workers]
        return min({1, 2, 3} - {except_for}, key=homes.count)

    # --- Faults: each ends when all nodes work again ---

    def kill(self, leader):
        self.deaths[leader] += 1
        self.cluster.kill9(leader)
        self.leaders()
        self.cluster.restart(leader)

    def freeze(self, leader):
        self.cluster.pause(leader)
        time.sleep(FROZEN_SECONDS)  # the duration of the fault
        self.cluster.resume(leader)

    def cut_off(self, leader):
        self.cluster.links.isolate(leader)
        time.sleep(FROZEN_SECONDS)  # the duration of the fault
        self.cluster.links.heal()

    def transfer(self, leader):
        with self.cluster.client(leader) as client:
            client("RAFT", "TRANSFER", leader % 3 + 1)

    def leaders(self):
        """The leader of each shard."""
        return wait_for(lambda: self.cluster.leaders(SHARDS), 30, "leaders of all shards")

    def cause(self, fault):
        """Returns when all clients have continued."""
        for worker in self.workers:
            worker.longest = 0
        leaders = self.leaders()
        leader = max(set(leaders), key=leaders.count)
        homes = {worker: worker.home for worker in self.workers}
        fault(leader)
        self.wait_for_steps()
        self.failovers += leaders.count(leader)
        survivors = [worker.longest for worker in self.workers if homes[worker] != leader]
        self.gaps.append((max(survivors), fault.__name__))

    def restart_all(self):
        for node in (1, 2, 3):
            self.deaths[node] += 1
            self.cluster.restart(node, hard=False)
            self.wait_for_steps()

    def finish(self):
        self.stops = True
        for worker in self.workers:
            worker.join(PATIENCE)
        self.raise_if_failed()
        with self.cluster.client(self.cluster.wait_for_leader(), timeout=PATIENCE) as client:
            for worker in self.workers:
                worker.check(client)

    def report(self):
        steps = sum(worker.steps for worker in self.workers)
        print(f"# seed {SEED}: {len(self.gaps)} faults, {self.failovers} failovers, "
              f"{steps} steps, {sum(self.deaths.values())} deaths")
        for name in sorted({name for _, name in self.gaps}):
            gaps = sorted(gap for gap, fault in self.gaps if fault == name)
            print(f"# {name}: {len(gaps)} times; the longest step at a surviving node took "
                  f"{statistics.median(gaps):.2f} s (median), {gaps[-1]:.2f} s (worst)")


def weather(faults, **directives):
    """faults(storm) while clients work."""
    with Cluster(3, **directives) as cluster:
        storm = Storm(cluster)
        try:
            faults(storm)
            storm.finish()
        finally:
            storm.stops = True
            storm.report()


@test(only="quoin")
def clients_of_surviving_nodes_see_no_error_and_each_write_counts_once():
    def draw(storm):
        kinds = [storm.kill, storm.freeze, storm.cut_off, storm.transfer]
        while storm.failovers < FAILOVERS:
            count = len(storm.gaps)
            storm.cause(kinds[count] if count < 4 else storm.random.choice(kinds))
    weather(draw, shards=SHARDS)


@test(only="quoin")
def a_rolling_restart_only_closes_connections():
    weather(Storm.restart_all)


if __name__ == "__main__":
    main()
