#!/usr/bin/env python3
"""Money and coins move between 16 shards, while nodes are killed and frozen, and leaders change.

Each request is atomic and takes effect once (L8, L13). Readers and backups always find the sum of
the money, and each coin once (L15). Clients of surviving nodes get no error. At the end each
account has exactly the balance that the acknowledged transfers give it, and no node has a lock, a
part or a decision.

The environment can set STORM_FAULTS and STORM_SEED. QUOIN_SOAK makes 300 faults.

soak-timeout: 7200
"""

import collections
import itertools
import os
import random
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from admin import admin, url  # noqa: E402
from cluster import BROKEN, Cluster  # noqa: E402
from quoin import Server, main, same, shard_of, test, wait_for  # noqa: E402
from resp import NULL_ARRAY, Client  # noqa: E402

FAULTS = int(os.environ.get("STORM_FAULTS", 300 if os.environ.get("QUOIN_SOAK") else 4))
SEED = int(os.environ.get("STORM_SEED", time.time_ns()))
SHARDS = 16
PATIENCE = 60         # seconds for one reply; it only ends a test that has failed
RATE_SECONDS = 0.02   # mean pause between two steps of a client
FROZEN_SECONDS = 1.0  # longer than an election


def keys_in_different_shards(prefix, count):
    found = {}
    for key in (f"{prefix}:{number}".encode() for number in itertools.count()):
        found.setdefault(shard_of(key, SHARDS), key)
        if len(found) == count:
            return list(found.values())


ACCOUNTS = keys_in_different_shards("account", SHARDS)
BALANCE = 1000
PURSES = keys_in_different_shards("purse", 4)
COINS = [b"%02d" % number for number in range(8)]

TRANSFER = """redis.call('DECRBY', {0}[1], ARGV[#ARGV]) redis.call('INCRBY', {0}[2], ARGV[#ARGV])
              return redis.call('INCR', {0}[3])"""
READ_ALL = """local values = {}
              for i, key in ipairs(ARGV) do values[i] = redis.call('GET', key) end
              return values"""


def execute(client, *commands):
    *queued, reply = client.pipeline(("MULTI",), *commands, ("EXEC",))
    same(queued, [b"OK"] + [b"QUEUED"] * len(commands))
    return reply


# --- Roles: an object of a role belongs to one connection ---

class Role:
    def __init__(self, client, name, draw):
        self.client, self.name, self.draw = client, name, draw

    def settle(self, _client, _balances):
        """Checks its own keys at the end, and adds its transfers to the balances."""


class Teller(Role):
    """Each transfer also raises a counter, which shows how many have taken effect."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.transfers = []  # Only the last one may lack its reply.
        self.acknowledged = 0

    def step(self):
        transfer = (*self.draw.sample(ACCOUNTS, 2), self.draw.randrange(1, 100))
        self.transfers.append(transfer)
        way = self.draw.choice([self.by_multi, self.by_watch, self.by_declared_keys,
                                self.by_undeclared_keys])
        count = way(*transfer)
        if count is NULL_ARRAY:
            self.transfers.pop()
            return
        same((way.__name__, count), (way.__name__, len(self.transfers)))
        self.acknowledged = count

    def by_multi(self, source, target, amount):
        return self.with_counter(("DECRBY", source, amount), ("INCRBY", target, amount))

    def by_watch(self, source, target, amount):
        """The client computes the balances, so a missed change would alter the sum."""
        same(self.client("WATCH", source, target), b"OK")
        has, gets = map(int, self.client("MGET", source, target))
        return self.with_counter(("SET", source, has - amount), ("SET", target, gets + amount))

    def with_counter(self, *commands):
        reply = execute(self.client, *commands, ("INCR", self.name))
        return reply[-1] if isinstance(reply, list) else reply

    def by_declared_keys(self, source, target, amount):
        return self.client("EVAL", TRANSFER.format("KEYS"), 3, source, target, self.name, amount)

    def by_undeclared_keys(self, source, target, amount):
        return self.client("EVAL", TRANSFER.format("ARGV"), 0, source, target, self.name, amount)

    def settle(self, client, balances):
        count = int(client("GET", self.name) or 0)
        assert self.acknowledged <= count <= len(self.transfers), \
            f"{self.name}: {self.acknowledged} transfers acknowledged, found {count}"
        for source, target, amount in self.transfers[:count]:
            balances[source] -= amount
            balances[target] += amount


class Mover(Role):
    """Moves the coins of the purses that all clients share."""

    def step(self):
        move = (*self.draw.sample(PURSES, 2), "LEFT", "RIGHT")
        coin = self.client(*self.draw.choice([("LMOVE", *move), ("BLMOVE", *move, 0.05)]))
        assert coin in (None, NULL_ARRAY, *COINS), coin


class Juggler(Role):
    """Passes numbered coins through three lists of its own, so each reply is known in advance.
    BLMOVE and BRPOP may be blocked when their coin arrives."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.lists = keys_in_different_shards(self.name, 3)
        self.count = 0

    def step(self):
        first, second, third = self.lists
        coins = [b"%d" % (self.count + number) for number in (0, 1)]
        with Client(self.client.socket.getpeername()[1], timeout=PATIENCE) as other:
            self.client.send("BLMOVE", first, second, "LEFT", "LEFT", 0)
            same(other("RPUSH", first, *coins), 2)
            same(self.client.read(), coins[0])
            same(self.client("BRPOP", third, second, 0), [second, coins[0]])
            self.client.send("BRPOP", second, third, 0)
            same(other("LMOVE", first, third, "LEFT", "LEFT"), coins[1])
            same(self.client.read(), [third, coins[1]])
        self.count += 2

    def settle(self, client, _balances):
        left = [int(coin) for key in self.lists for coin in client("LRANGE", key, 0, -1)]
        assert sorted(left) in ([], [self.count + 1], [self.count, self.count + 1]), \
            f"{self.name}: {self.count} coins taken, found {left}"


class Reader(Role):
    def step(self):
        same(self.client(self.draw.choice(["READONLY", "READWRITE"])), b"OK")
        check_sum(self.client(*self.draw.choice([("MGET",), ("EVAL_RO", READ_ALL, 0)]), *ACCOUNTS))
        check_coins(self.client)


def check_sum(balances):
    assert isinstance(balances, list), balances
    same(sum(map(int, balances)), BALANCE * len(ACCOUNTS))


def check_coins(client):
    purses = execute(client, *[("LRANGE", purse, 0, -1) for purse in PURSES])
    assert isinstance(purses, list), purses
    same(sorted(itertools.chain(*purses)), COINS)


# --- The storm ---

class Worker(threading.Thread):
    """Plays a role at one node, and connects again after each death of this node."""

    def __init__(self, storm, home, role, name):
        super().__init__(daemon=True, name=name)
        self.storm, self.home, self.role = storm, home, role
        self.draw = random.Random(f"{SEED} {name}")
        self.lives = []
        self.steps = 0
        self.raised = None
        self.start()

    def run(self):
        try:
            while not self.storm.stops:
                self.live()
        except Exception as error:  # reported by the storm, because a thread cannot fail a test
            self.raised = error

    def live(self):
        deaths = self.storm.deaths[self.home]
        self.storm.runs[self.home].wait()
        try:
            with self.storm.cluster.client(self.home, timeout=PATIENCE) as client:
                self.lives.append(self.role(client, f"{self.name}:{len(self.lives)}", self.draw))
                while not self.storm.stops:
                    self.lives[-1].step()
                    self.steps += 1
                    time.sleep(self.draw.uniform(0, 2 * RATE_SECONDS))  # the rate of the load
        except BROKEN:
            if self.storm.deaths[self.home] == deaths:
                raise


class Storm:
    def __init__(self, cluster):
        self.cluster = cluster
        self.draw = random.Random(SEED)
        self.deaths = collections.Counter()
        self.runs = {node: threading.Event() for node in cluster.nodes}
        for event in self.runs.values():
            event.set()
        self.stops = False
        with cluster.client(1, timeout=PATIENCE) as client:
            same(client("MSET", *[word for key in ACCOUNTS for word in (key, BALANCE)]), b"OK")
            same(client("RPUSH", PURSES[0], *COINS), len(COINS))
        self.workers = [Worker(self, home, role, f"{role.__name__}{number}@{home}")
                        for home in cluster.nodes
                        for number, role in enumerate((Teller, Teller, Mover, Juggler, Reader))]

    def raise_if_failed(self):
        for node in self.cluster.nodes:
            self.cluster.raise_if_died(node)
        for worker in self.workers:
            if worker.raised:
                raise AssertionError(f"{worker.name} (seed {SEED}): {worker.raised!r}") \
                    from worker.raised

    def wait_for_steps(self):
        """Until each client of a running node has completed a step that it has begun now."""
        goals = {worker: worker.steps + 2 for worker in self.workers
                 if self.runs[worker.home].is_set()}

        def has_moved():
            self.raise_if_failed()
            return all(worker.steps >= goal for worker, goal in goals.items())
        wait_for(has_moved, 2 * PATIENCE, f"a step of each client (seed {SEED})")

    # --- Faults: each ends when all nodes run again ---

    def kill(self, node, meanwhile=lambda: None):
        self.runs[node].clear()
        self.deaths[node] += 1
        self.cluster.kill9(node)
        meanwhile()
        self.cluster.restart(node)
        self.runs[node].set()

    def kill_and_back_up(self, node):
        def back_up():
            self.wait_for_steps()
            check_backup(self.cluster.nodes[node % 3 + 1])
        self.kill(node, back_up)

    def freeze(self, node):
        self.cluster.pause(node)
        time.sleep(FROZEN_SECONDS)  # the duration of the fault
        self.cluster.resume(node)

    def transfer(self, node):
        with self.cluster.client(node, timeout=PATIENCE) as client:
            client("RAFT", "TRANSFER", node % 3 + 1)

    def cause_faults(self):
        kinds = [self.transfer, self.kill, self.freeze, self.kill_and_back_up]
        for number in range(FAULTS):
            self.wait_for_steps()
            leaders = wait_for(lambda: self.cluster.leaders(SHARDS), PATIENCE, "all leaders")
            fault = kinds[number] if number < len(kinds) else self.draw.choice(kinds)
            fault(self.draw.choice(leaders))
        self.wait_for_steps()

    def finish(self):
        self.stops = True
        for worker in self.workers:
            worker.join()
        self.raise_if_failed()
        balances = dict.fromkeys(ACCOUNTS, BALANCE)
        with self.cluster.client(1, timeout=PATIENCE) as client:
            for life in itertools.chain(*[worker.lives for worker in self.workers]):
                life.settle(client, balances)
            same([int(one) for one in client("MGET", *ACCOUNTS)], list(balances.values()))
            check_coins(client)
        for node in self.cluster.nodes:
            wait_for(lambda: not any(self.count_leftovers(node)), PATIENCE,
                     f"the end of all transactions on node {node}")
        print(f"# seed {SEED}: {FAULTS} faults, {sum(one.steps for one in self.workers)} steps")

    def count_leftovers(self, node):
        info = self.cluster.info(node, "stats")
        return [int(info[f"txn_{name}"])
                for name in ("parts", "prepared_parts", "decisions", "locks")]


def check_backup(source):
    with tempfile.TemporaryDirectory() as directory, Server(start=False, shards=1) as server:
        backup = os.path.join(directory, "backup")
        admin("backup", "-u", url(source), backup, code=0)
        admin("restore", backup, "--dir", server.data, "--shards", 1, code=0)
        with server.start().client() as client:
            check_sum(client("MGET", *ACCOUNTS))
            check_coins(client)


@test(only="quoin")
def each_transfer_counts_once_and_all_readers_find_the_sum():
    with Cluster(3, shards=SHARDS, forward_timeout=PATIENCE * 1000 // 2) as cluster:
        storm = Storm(cluster)
        try:
            storm.cause_faults()
            storm.finish()
        finally:
            storm.stops = True


main()
