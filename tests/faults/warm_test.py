"""A new leader and a restarted node have the keys that clients use in memory (src/exec/warm)."""

import itertools
import os

import pytest

from cluster import Cluster, shard_line
from quoin import Server, ask, same, wait_for

PATIENCE = 120
KEY_OVERHEAD, FILE_OVERHEAD = 12, 17 + 2 * 16  # of the file hot-keys, with two shards
WARM = {"warm_keys": "yes", "appendfsync": "no"}


def count(server, field):
    return int(server.info()[field])


def value_of(number):
    return b"%06d" % number * 80


def write(server, numbers):
    with server.client(timeout=PATIENCE) as client:
        for at in range(0, len(numbers), 500):
            same(set(client.pipeline(*[("SET", f"k{number}", value_of(number))
                                       for number in numbers[at:at + 500]])), {b"OK"})


def read(server, numbers):
    with server.client(timeout=PATIENCE) as client:
        same(client.pipeline(*[("GET", f"k{number}") for number in numbers]),
             [value_of(number) for number in numbers])


def loads_during(server, action):
    before = count(server, "cold_loads")
    action(server)
    return count(server, "cold_loads") - before


def wait_for_passes(nodes, leader, passes, meanwhile=lambda: None):
    """Lets each follower receive further lists. Of three, the first may have begun earlier, and the
    third shows that the keys of the second are loaded. Returns False after an election."""
    followers = [nodes[number] for number in nodes.running() if number != leader]
    goals = [count(follower, "warm_passes") + passes for follower in followers]
    term = shard_line(nodes.raft(leader))["term"]

    def has_same_term():
        return all(shard_line(nodes.raft(number))["term"] == term for number in nodes.running())

    def has_ended():
        meanwhile()
        return not has_same_term() or all(count(follower, "warm_passes") >= goal
                                          for follower, goal in zip(followers, goals))
    wait_for(has_ended, PATIENCE, "lists of the leader")
    return has_same_term() and nodes.leader() == leader


def replace_leader(nodes, use, passes=3):
    """Calls use(leader) until the followers are warm. Kills the leader; returns the next one."""
    while True:
        leader = nodes.leader()
        use(nodes[leader])
        if wait_for_passes(nodes, leader, passes, lambda: use(nodes[leader])):
            nodes[leader].kill()
            nodes.on_leader("DBSIZE", seconds=PATIENCE)
            return nodes[nodes.leader()]


@pytest.mark.first
def test_a_follower_applies_writes_to_its_values():
    changes = [("HSET", "hash", "f7", "new"), ("HDEL", "hash", "f8"), ("SADD", "set", "new"),
               ("ZINCRBY", "zset", 1000, "m3"), ("SETRANGE", "long", 9000, "new"),
               ("INCR", "number"), ("EXPIRE", "hash", 10000), ("DEL", "k1")]
    reads = [("HMGET", "hash", "f7", "f8"), ("SISMEMBER", "set", "new"), ("ZRANGE", "zset", -1, -1),
             ("GETRANGE", "long", 8999, 9003), ("GET", "number"), ("GET", "k1"), ("GET", "k2")]

    def is_read_without_loads(nodes):
        leader = nodes.leader()
        term = shard_line(nodes.raft(leader))["term"]
        follower = nodes[leader % 3 + 1]
        before = count(follower, "cold_loads")
        with nodes[leader].client(timeout=PATIENCE) as client:
            client("FLUSHALL")
            client("HSET", "hash", *[word for i in range(600) for word in (f"f{i}", i)])
            client("SADD", "set", *[f"m{i}" for i in range(600)])
            client("ZADD", "zset", *[word for i in range(600) for word in (i, f"m{i}")])
            client("MSET", "long", "x" * 20000, "number", 41, "k1", "one", "k2", "two")
            for change in changes:
                client(*change)
        nodes.wait_until_equal()
        with follower.client(timeout=PATIENCE) as client:
            ask(client, "READONLY", "OK")
            found = client.pipeline(*reads)
        if any(shard_line(nodes.raft(number))["term"] != term for number in nodes.running()):
            return False
        same(found, [[b"new", None], 1, [b"m3"], b"xnewx", b"42", None, b"two"])
        same(count(follower, "cold_loads"), before)
        assert count(follower, "warm_updates") >= 14
        return True

    with Cluster(3, **WARM) as nodes:
        wait_for(lambda: is_read_without_loads(nodes), PATIENCE, "a round without an election")


def test_a_follower_drops_the_values_of_large_changes_instead_of_updating_them():
    def updates_by(*words):
        before = count(follower, "warm_updates")
        nodes.on_leader(*words)
        nodes.wait_until_equal()
        return count(follower, "warm_updates") - before

    def pairs(size, value):
        return [word for number in range(size) for word in (f"k{number}", value)]
    with Cluster(3, **WARM) as nodes, nodes.stable_leaders():
        follower = nodes[nodes.leader() % 3 + 1]
        same([updates_by("MSET", *pairs(size, value_of(size)[:30])) for size in (3000, 12000)],
             [3000, 0])
        same([updates_by("HSET", "hash", *pairs(size, value))
              for size, value in ((600, "new"), (500, "few"), (600, "many"))], [1, 1, 0])
        with follower.client(timeout=PATIENCE) as client:
            same(client.pipeline(("READONLY",), ("GET", "k0"), ("HGET", "hash", "k0")),
                 [b"OK", value_of(12000)[:30], b"many"])


def test_a_follower_keeps_no_old_pages_of_a_changed_value():
    with Cluster(3, paged_value_min=1, page_max_elements=4, **WARM) as nodes:
        def has_pages(change):
            nodes.on_leader("HSET", "hash", *[word for i in range(300) for word in (i, change)])
            nodes.wait_until_equal()
            follower = nodes[nodes.leader() % 3 + 1]
            with follower.client(timeout=PATIENCE) as client:
                ask(client, "READONLY", "OK")
                same(client("HVALS", "hash"), [b"%d" % change] * 300)
            return count(follower, "page_loads") > 0
        changes = itertools.count()
        for _ in range(3):
            wait_for(lambda: has_pages(next(changes)), PATIENCE, "pages on a follower")


def test_followers_that_start_cold_get_all_keys_and_their_frequencies():
    def use(server):
        with server.client(timeout=PATIENCE) as client:
            client.pipeline(*[("GET", "k0")] * 100)

    def read_all(server):
        read(server, range(5000))
        with server.client() as client:
            ask(client, "LINDEX list 7", b"7")

    with Cluster(3, maxmemory="64mb", maxmemory_policy="allkeys-lfu",
                 lfu_log_factor=0, lfu_decay_time=0, appendfsync="no") as nodes:
        write(nodes[1], range(5000))
        nodes.on_leader("RPUSH", "list", *range(2000))
        for number in set(nodes.formed) - {nodes.leader()}:
            nodes[number].restart()
        terms = set()

        def use_all_once(server):
            term = shard_line(server.info("raft"))["term"]
            if term not in terms:
                read_all(server)
                terms.add(term)
            use(server)
        leader = replace_leader(nodes, use_all_once)
        with leader.client() as client:
            assert client("OBJECT", "FREQ", "k0") > 100 > client("OBJECT", "FREQ", "k1")
        same(loads_during(leader, read_all), 0)


def test_with_more_data_than_memory_a_new_leader_has_the_keys_that_are_read():
    hot = range(200)
    with Cluster(3, maxmemory="2mb", **WARM) as nodes:
        write(nodes[1], range(12000))
        leader = replace_leader(nodes, lambda server: read(server, hot), passes=4)
        loads = loads_during(leader, lambda server: read(server, hot))
        print(f"{loads} of {len(hot)} keys were cold")
        assert loads < len(hot) / 5
        wait_for(lambda: count(leader, "hot_memory") <= 2 << 20, PATIENCE, "the limit of memory")


def test_shards_that_a_node_leads_get_most_of_its_memory():
    """All writes go to one shard. Its follower that leads the other shard keeps its own keys."""
    def leaders(nodes):
        return [(nodes.leader(shard), shard_line(nodes.raft(nodes.leader(shard)), shard)["term"])
                for shard in (0, 1)]

    def keeps_its_keys(nodes):
        before = leaders(nodes)
        if before[0][0] == before[1][0]:
            return False
        own = [f"{{b}}{number}" for number in range(1500)]  # in shard 0; {a} is in shard 1
        server = nodes[before[0][0]]
        with server.client(timeout=PATIENCE) as client:
            client.pipeline(*[("SET", key, value_of(0)) for key in own])
            for begin in range(0, 10000, 100):
                client.pipeline(*[("SET", f"{{a}}{begin + i}", value_of(i)) for i in range(100)])
            loads = loads_during(server, lambda _: client.pipeline(*[("GET", key) for key in own]))
        print(f"{loads} of {len(own)} keys were cold")
        assert loads < len(own) / 2 or leaders(nodes) != before
        return True

    with Cluster(3, shards=2, maxmemory="2mb", **WARM) as nodes:
        wait_for(lambda: keeps_its_keys(nodes), PATIENCE, "two leaders")


def test_without_warm_keys_followers_and_starts_load_nothing():
    with Cluster(3, warm_keys="no") as nodes:
        write(nodes[1], range(100))
        nodes.wait_until_equal()
        for number in nodes.formed:
            same([count(nodes[number], f"warm_{what}") for what in ("updates", "loads", "passes")],
                 [0, 0, 0])
        nodes.stop()
        assert not os.path.exists(os.path.join(nodes[1].data, "hot-keys"))


def wait_until_loaded(server):
    wait_for(lambda: count(server, "warm_loading") == 0, PATIENCE, "the keys of the file")


def test_a_start_loads_the_keys_that_were_in_memory_also_after_a_kill():
    hot = range(0, 3000, 3)
    with Server(shards=2, **WARM) as server:
        write(server, range(3000))
        wait_until_loaded(server)
        server.restart()
        wait_until_loaded(server)
        same(loads_during(server, lambda _: read(server, range(3000))), 0)
        path = os.path.join(server.data, "hot-keys")
        same(server.stop(), 0)
        os.remove(path)
        server.start()
        read(server, hot)
        size = sum(KEY_OVERHEAD + len(f"k{number}") for number in hot)
        wait_for(lambda: os.path.exists(path) and os.path.getsize(path) >= size + FILE_OVERHEAD,
                 PATIENCE, "a file with the read keys")
        server.restart(hard=True)
        wait_until_loaded(server)
        same(count(server, "warm_loads"), len(hot))
        same(loads_during(server, lambda _: read(server, hot)), 0)


def test_loading_ends_at_the_limit_of_memory_and_at_damage():
    with Server(**WARM) as server:
        write(server, range(10000))
        with server.client() as client:
            ask(client, ("SET", "large", "x" * (3 << 20)), "OK")
        wait_until_loaded(server)
        server.directives["maxmemory"] = "2mb"
        server.restart()
        wait_until_loaded(server)
        assert 1 << 20 < count(server, "hot_memory") <= 2 << 20
        same(server.stop(), 0)
        with open(os.path.join(server.data, "hot-keys"), "r+b") as file:
            file.seek(100)
            file.write(b"damage")
        server.start()
        wait_until_loaded(server)
        same(count(server, "warm_loads"), 0)
        read(server, range(0, 10000, 50))
