"""Data, clients and checks for the tests of splits and of RAFT GROW."""

import concurrent.futures
import contextlib
import pathlib
import random
import re
import threading

from quoin import same, wait_for
from resp import Error

SECONDS = 60
KEYS = 600


def fill(client):
    """A third of the strings expire, and the hashes have rows for their fields."""
    client.pipeline(*[("SET", f"string:{at}", "x" * (at * 7 % 2000), *["EX", 9000] * (at % 3 == 0))
                      for at in range(KEYS)])
    for at in range(8):
        client.pipeline(*[("HSET", f"hash:{at}", field, at) for field in range(300)])
    same(client("ONCE", "token", "INCR", "counted"), 1)


def scan_lazily(client):
    cursor = None
    while cursor != b"0":
        cursor, found = client("SCAN", cursor or 0, "COUNT", 100)
        yield from found


def scan(client):
    return list(scan_lazily(client))


def check(client):
    names = sorted([b"string:%d" % at for at in range(KEYS)] +
                   [b"hash:%d" % at for at in range(8)] + [b"counted"])
    same(sorted(client("KEYS", "*")), names)
    same(sorted(scan(client)), names)
    same(client("DBSIZE"), len(names))
    wait_for(lambda: b"keys=%d,expires=%d," % (len(names), KEYS // 3) in client("INFO", "keyspace"))
    same(client("MGET", *[f"string:{at}" for at in range(KEYS)]),
         [b"x" * (at * 7 % 2000) for at in range(KEYS)])
    for at in range(8):
        same(client("HVALS", f"hash:{at}"), [b"%d" % at] * 300)
    same((client("ONCE", "token", "INCR", "counted"), client("GET", "counted")), (1, b"1"))


def read_changes(client, position, last_key):
    """Ends with the change of this key. Later ones, such as expiries, are dropped."""
    found = []
    while True:
        reply = client("CHANGES", position, "BLOCK", 0)
        assert not isinstance(reply, Error), reply
        position, changes = reply
        for change in changes:
            found.append(change)
            if change[2][1:2] == [last_key]:
                return found


class Workload:
    """Each client has counters, accounts and a list of its own, so it knows each reply."""

    def __init__(self, client, name):
        self.client, self.name = client, name
        self.counts = dict.fromkeys((f"{name}:count:{at}" for at in range(40)), 0)
        self.accounts = [f"{name}:account:{at}" for at in range(6)]
        self.rounds = 0
        same(client("MSET", *[word for one in self.accounts for word in (one, 100)]), b"OK")

    def count_in_a_pipeline(self):
        keys, expected = random.choices(list(self.counts), k=30), []
        for key in keys:
            self.counts[key] += 1
            expected += [self.counts[key], b"%d" % self.counts[key]]
        same(self.client.pipeline(*((verb, key) for key in keys for verb in ("INCR", "GET"))),
             expected)

    def move_money(self):
        source, target = random.sample(self.accounts, 2)
        replies = self.client.pipeline(("MULTI",), ("DECR", source), ("INCR", target), ("EXEC",))
        assert [type(reply) for reply in replies[-1]] == [int, int], replies
        balances = self.client("MGET", *self.accounts)
        assert sum(map(int, balances)) == 100 * len(self.accounts), balances

    def change_expiries(self):
        key = f"{self.name}:brief:{random.randrange(50)}"
        request = random.choice([("SET", key, "v"), ("SET", key, "vv", "EX", 9000), ("DEL", key),
                                 ("EVAL", "return redis.call('PERSIST', KEYS[1])", 1, key)])
        reply = self.client(*request)
        assert not isinstance(reply, Error), reply

    def list_keys(self):
        found = self.client("KEYS", f"{self.name}:account:*")
        assert sorted(found) == [account.encode() for account in self.accounts], found

    def run(self, is_over):
        while not is_over.is_set():
            for step in (self.count_in_a_pipeline, self.move_money, self.change_expiries,
                         self.list_keys):
                step()
            self.rounds += 1


@contextlib.contextmanager
def working(clients, name="client"):
    is_over = threading.Event()
    loads = [Workload(client, f"{name}{at}") for at, client in enumerate(clients)]

    def wait_for_progress():
        before = [load.rounds for load in loads]
        wait_for(lambda: any(run.done() for run in runs) or
                 all(load.rounds > old + 1 for load, old in zip(loads, before)), SECONDS)
    with concurrent.futures.ThreadPoolExecutor(len(loads)) as pool:
        runs = [pool.submit(load.run, is_over) for load in loads]
        try:
            yield wait_for_progress
        finally:
            is_over.set()
    for run in runs:
        run.result()


def check_counts(client):
    """The N rows of all shards agree with the keys."""
    keys = client("KEYS", "*")
    expiring = sum(ttl > 0 for ttl in client.pipeline(*[("TTL", key) for key in keys]))
    same(client("DBSIZE"), len(keys))
    wait_for(lambda: f"keys={len(keys)},expires={expiring}," in client("INFO", "keyspace").decode())


def check_invalidations(cache, writer, keys):
    """The cache has read the keys, perhaps before a split. It may be told to drop them all."""
    for key in keys:
        same(writer("INCR", key) > 0, True)
    stale = set(keys)
    while stale:
        kind, names = cache.read()
        same(kind, b"invalidate")
        stale = stale - set(names) if names else set()
    while True:
        cache.send("MGET", *keys)
        while (reply := cache.read())[0] == b"invalidate":
            continue
        if reply == writer("MGET", *keys):
            return
        same(cache.read()[0], b"invalidate")  # Another client has sent FLUSHDB.


def holders(cluster):
    """For each shard, the nodes that its leader reports as voters.

    The leaders are balanced also after the replicas have settled. The nodes are queried one after
    the other, so during a transfer none of them may report itself as the leader."""
    return wait_for(lambda: all(found := query_holders(cluster)) and found, SECONDS,
                    "a leader of each shard")


def query_holders(cluster):
    infos = {number: cluster.info(number, "raft") or {} for number in cluster.running()}
    found = [set() for _ in range(max(int(info.get("shards", 0)) for info in infos.values()))]
    for number, info in infos.items():
        for name, line in info.items():
            if match := re.fullmatch(r"shard(\d+)(?:_peer(\d+))?", name):
                if "role=leader" in line or "role=voter" in line:
                    found[int(match[1])].add(int(match[2] or number))
    return found


def node_without_largest_shard(cluster):
    """Of the shards with keys. The placement differs from run to run."""
    voters = holders(cluster)

    def size(shard):
        return int(cluster.shard(min(voters[shard]), shard)["data_size"])
    largest = max(range(1, len(voters)), key=size)
    return cluster[min(set(cluster.servers) - voters[largest])]


def wait_until_placed(cluster, seconds=SECONDS):
    """Until all running nodes see that nothing is left to do."""
    def is_placed():
        cluster.raise_if_died()
        infos = [cluster.info(number, "raft") or {} for number in cluster.running()]
        if "shards" in infos[0]:
            cluster.split_count += int(infos[0]["shards"]) - cluster.shard_count
        return all(info.get("placement_state") == "settled" for info in infos)
    wait_for(is_placed, seconds, "the placement of all shards")


def grow(cluster):
    same(cluster.on_leader("RAFT", "GROW"), b"OK")
    wait_until_placed(cluster)


def shards_on_disk(server):
    return {int(path.parent.name[6:]) for path in pathlib.Path(server.data).glob("shard-*/gen-*")}
