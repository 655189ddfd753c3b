"""Clients of all three nodes at work while leaders are killed, frozen, cut off and transferred.

Forwarding (plain mode) promises to a client of a surviving node: no error, one reply and one effect
for each request. Each client here has keys of its own, so it knows every reply in advance. A client
whose own node dies connects to another one and begins with new keys. At the end all keys are read:
every acknowledged step has taken effect once, and no step that a dead node did not answer has taken
effect twice.

One fault follows the other as soon as all nodes work again, about every second.
"""

import pytest

from cluster import Cluster
from options import OPTIONS
from quoin import same
from resp import Client
from storm import (Resident, Workload, cut_off, freeze, in_turn, kill, nemesis, stop,
                   the_busiest_leader, transfer)

FAULTS, SHARDS = (150, 12) if OPTIONS.soak else (16, 1)
PATIENCE = 40  # seconds for one reply; it only ends a test that has failed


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

class Stepper(Resident):
    """Repeats a step at one node, as long as this node lives."""

    pause = 0.01

    def __init__(self, cluster, origin, step, everybody):
        super().__init__(f"{step.__name__}:{origin}", cluster, origin, PATIENCE)
        self.take_step, self.everybody = step, everybody

    def new_life(self):
        """[key, acknowledged steps]. The braces put all keys of a life into one shard."""
        return [f"{{{self.name}:{len(self.lives)}}}", 0]

    def live(self, life):
        self.take_step(self.client, *life)
        life[1] += 1

    def next_origin(self):
        origins = [stepper.origin for stepper in self.everybody]
        return min(self.cluster.followers(self.origin), key=origins.count)

    def check(self):
        """Only the last step of a lost connection may or may not have taken effect."""
        with self.cluster.client(self.cluster.leader(), timeout=PATIENCE) as client:
            for key, count in self.lives:
                found = STEPS[self.take_step](client, key)
                assert count <= found <= count + 1, f"{key}: {count} acknowledged, found {found}"


def steppers(cluster):
    everybody = []
    everybody += [Stepper(cluster, origin, step, everybody)
                  for origin in cluster.servers for step in STEPS]
    return Workload(*everybody)


@pytest.mark.first
def test_clients_of_surviving_nodes_see_no_error_and_each_write_counts_once():
    with Cluster(3, has_links=True, shards=SHARDS) as cluster, steppers(cluster) as workload:
        nemesis(cluster, workload, [kill, freeze, cut_off, transfer], FAULTS, the_busiest_leader)


def test_a_rolling_restart_only_closes_connections():
    with Cluster(3) as cluster, steppers(cluster) as workload:
        nemesis(cluster, workload, [stop], 3, in_turn(1, 2, 3))
