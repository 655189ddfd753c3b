"""No reader sees half of a transaction over several shards (L15): backups, RDB files, PSYNC,
CHANGES, keyspace events, replica reads and client caches. The last tests show the exceptions."""

import contextlib
import itertools
import os
import shutil
import subprocess
import tempfile

import pytest

import following
from admin import admin, admin_json, url
from cluster import Cluster
from links import APPEND
from options import OPTIONS
from power_cut import PowerDisk
from quoin import Server, same, wait_for
from references import debian_redis
from replica import Replica, catch_up, download, follow, wait_for_link
from resp import Error, Push, encode
from storm import Worker, Workload

ROUNDS = 20 if OPTIONS.soak else 1
ACCOUNTS = [b"account:%d" % number for number in range(12)]
TOTAL = 100 * len(ACCOUNTS)
TRANSFER = "redis.call('DECRBY', KEYS[1], ARGV[1]) return redis.call('INCRBY', KEYS[2], ARGV[1])"
LOW, HIGH = b"b", b"a"  # the slots 3300 and 15495
RAISE_BOTH = ("MULTI",), ("INCR", LOW), ("INCR", HIGH), ("EXEC",)


class Teller(Worker):
    """Transfers money, and raises LOW and HIGH together."""

    def __init__(self, server, number):
        super().__init__(number)
        self.client = server.client()

    def step(self):
        source, target = self.draw.sample(ACCOUNTS, 2)
        amount = self.draw.randrange(1, 50)
        replies = self.client.pipeline(*self.draw.choice([
            [("MULTI",), ("DECRBY", source, amount), ("INCRBY", target, amount), ("EXEC",)],
            [("EVAL", TRANSFER, 2, source, target, amount)], RAISE_BOTH]))
        return not isinstance(replies[-1], Error)

    def close(self):
        self.client.close()


class Bank(Workload):
    """One Teller at each server."""

    def __init__(self, servers):
        with servers[0].client() as r:
            same(r("MSET", LOW, 0, HIGH, 0, *[word for key in ACCOUNTS for word in (key, 100)]),
                 b"OK")
        super().__init__(*(Teller(server, number) for number, server in enumerate(servers)))

    @property
    def count(self):
        return sum(teller.steps for teller in self.workers)

    def wait_for_more(self, count=10):
        goal = self.count + count
        self.wait_for(lambda: self.count >= goal, "more transfers")


@contextlib.contextmanager
def busy_cluster():
    with Cluster(3, **{"shards": 4}) as nodes:
        with Bank([nodes[number] for number in (1, 2, 3)]) as bank:
            yield nodes, bank


def check_sum(values):
    same((sum(int(values[key]) for key in ACCOUNTS), values[LOW]), (TOTAL, values[HIGH]))


def content(server):
    with server.client() as r:
        keys = r("KEYS", "*")
        same(r("DBSIZE"), len(keys))
        return dict(zip(keys, r.pipeline(*[("GET", key) for key in keys])))


def content_of_file(data):
    with debian_redis().server(start=False) as redis:
        os.makedirs(redis.data, exist_ok=True)
        with open(os.path.join(redis.data, "dump.rdb"), "wb") as file:
            file.write(data)
        return content(redis.start())


def restored(dest, time_us, shards):
    with Server(start=False, shards=shards) as server:
        admin("restore", dest, "--dir", server.data, "--shards", shards, "--time",
              f"{time_us // 10 ** 6}.{time_us % 10 ** 6:06}", code=0)
        return content(server.start())


def read_steps(r, position, count):
    """At least `count` pairs of a time and its commands."""
    steps = []
    while len(steps) < count:
        position, changes = r("CHANGES", position, "BLOCK", 10000)
        steps += [(time_us, [change[2] for change in group])
                  for time_us, group in itertools.groupby(changes, lambda change: change[0])]
    return steps


def apply_sets(values, commands):
    for name, key, value in commands:
        same(name, b"SET")
        values[key] = value
    check_sum(values)


def test_a_restore_has_a_transaction_from_the_microsecond_of_its_changes_on():
    """At the time of a decision, each other part is still prepared."""
    with busy_cluster() as (nodes, bank), tempfile.TemporaryDirectory() as directory:
        dest = os.path.join(directory, "backup")
        with nodes[2].client() as r:
            r("CHANGES", "NOW")
            admin("backup", "-u", url(nodes[1]), dest, code=0)
            position = r("CHANGES", "NOW")[0]
            steps = read_steps(r, position, 40 * ROUNDS)[:40 * ROUNDS]
        admin("backup", "-u", url(nodes[1]), dest, code=0)
        bank.is_stopped = True
        values = restored(dest, int(position.split(b"-")[0]), 4)
        check_sum(values)
        for number, (time_us, commands) in enumerate(steps):
            if number % 10 == 0:
                same(restored(dest, time_us - 1, 1), values)
            apply_sets(values, commands)
            if number % 10 == 0:
                same(restored(dest, time_us, 3), values)


def test_files_have_the_sum_and_a_stream_continues_them():
    with busy_cluster() as (nodes, bank), debian_redis().server() as redis:
        follow(redis, nodes.port(3))
        for number in (1, 2) * ROUNDS:
            bank.wait_for_more()
            with nodes[number].client() as r:
                same(r("SAVE"), b"OK")
            with open(os.path.join(nodes[number].data, "dump.rdb"), "rb") as file:
                check_sum(content_of_file(file.read()))
            check_sum(content_of_file(download(nodes.port(number))))
            check_stream(nodes.port(number))
        wait_for_link(redis)
        keys = [LOW, HIGH, *ACCOUNTS]
        with nodes[3].client() as r, redis.client() as replica:
            for _ in range(5 * ROUNDS):
                bank.wait_for_more()
                check_sum(dict(zip(keys, replica("MGET", *keys))))
            bank.finish()
            catch_up(r, replica)
            same(replica("MGET", *keys), r("MGET", *keys))


def check_stream(port):
    """LOW counts the transactions, so the stream must set it to each following number once."""
    with Replica(port) as replica:
        same(replica.psync(), b"+FULLRESYNC")
        values = content_of_file(replica.file())
        replica.acknowledge()
        for _ in range(30):
            begin, *commands = replica.commands_until(b"EXEC")
            same(begin, [b"MULTI"])
            counts = [int(value) for _, key, value in commands if key == LOW]
            same(counts, [int(values[LOW]) + 1 + i for i in range(len(counts))])
            apply_sets(values, commands)


def test_flushes_and_swaps_are_one_plain_change_and_slots_divide_a_transaction():
    with Server(shards=4) as server, server.client() as r:
        position = r("CHANGES", "NOW")[0]
        for words in (("MSET", HIGH, 1, LOW, 2), ("SWAPDB", 0, 1), ("FLUSHDB",), ("FLUSHALL",)):
            same(r(*words), b"OK")
        steps = [commands for _, commands in read_steps(r, position, 4)]
        same([sorted(steps[0]), *steps[1:]],
             [[[b"SET", HIGH, b"1"], [b"SET", LOW, b"2"]], [[b"SWAPDB", b"0", b"1"]],
              [[b"FLUSHDB"]], [[b"FLUSHALL"]]])
        for slots, change in (((0, 4095), [b"SET", LOW, b"2"]),
                              ((4096, 16383), [b"SET", HIGH, b"1"])):
            same([one[2] for one in r("CHANGES", position, "COUNT", 1, "SLOTS", *slots)[1]],
                 [change])


def test_readers_and_files_have_whole_transactions_of_an_upstream():
    keys = [LOW, HIGH, *ACCOUNTS]
    with following.master_of(debian_redis()) as master, Bank([master]) as bank, \
            Cluster(3, **{"shards": 4}) as nodes, nodes[2].client() as r:
        wait_for(lambda: r("MGET", LOW, HIGH) == [None, None], 30, "the leaders")
        following.follow(nodes[2], master)
        wait_for(lambda: not isinstance(r("MGET", *keys), Error), 30, "the end of the copy")
        counts = set()
        while len(counts) < 20 * ROUNDS:
            values = dict(zip(keys, r("MGET", *keys)))
            check_sum(values)
            counts.add(values[LOW])
        check_sum(content_of_file(download(nodes.port(2))))
        bank.finish()
        following.check_copy(nodes[2], master)
        same(following.full_syncs(master), 1)


class Cache:
    """A client with CLIENT TRACKING. `receiver` is the connection for REDIRECT."""

    def __init__(self, client, *options, receiver=None):
        self.client, self.receiver, self.values = client, receiver or client, {}
        if receiver:
            options += (receiver("CLIENT", "ID"),)
        same(client("CLIENT", "TRACKING", "ON", *options), b"OK")

    def receive(self, client=None):
        while isinstance(reply := (client or self.client).read(), Push):
            for key in reply[1] or list(self.values):
                self.values.pop(key, None)
        return reply

    def call(self, *words):
        self.client.send(*words)
        return self.receive()

    def settle(self):
        """Returns the cache after the messages that the server has sent with the last reply."""
        self.receiver.send("PING")
        self.receive(self.receiver)
        return dict(self.values)

    def read(self, key):
        value = self.values[key] = int(self.call("GET", key))
        return value, self.settle()


def test_replicas_caches_and_events_never_show_one_twin_behind_the_other():
    with busy_cluster() as (nodes, bank), contextlib.ExitStack() as stack:
        def connect(number, **how):
            return stack.enter_context(nodes[number].client(**how))
        readers = [connect(number) for number in (1, 2, 3)]
        caches = [Cache(connect(number, protocol=3)) for number in (1, 2, 3)]
        for r in readers:
            same(r("READONLY"), b"OK")
        goal = bank.count + 200 * ROUNDS
        for key in itertools.takewhile(lambda _: bank.count < goal, itertools.cycle((LOW, HIGH))):
            for r in readers:
                seen = [int(value) for value in r.pipeline(*[("GET", LOW), ("GET", HIGH)] * 3)]
                same(seen, sorted(seen))
            for cache in caches:
                value, cached = cache.read(key)
                assert all(other >= value for other in cached.values()), (value, cached)
        same(readers[0]("CONFIG", "SET", "notify-keyspace-events", "E$"), b"OK")
        bank.wait_for_more()  # An attempt that began earlier may lack events.
        check_events(connect(2))


def check_events(r):
    r("SUBSCRIBE", "__keyevent@0__:incrby")
    keys = (key for key in iter(lambda: r.read()[2], None) if key in (LOW, HIGH))
    same(list(itertools.islice(itertools.dropwhile(HIGH.__eq__, keys), 20)), [LOW, HIGH] * 10)


# --- A node whose logs are at different times ---

@contextlib.contextmanager
def cluster_with_two_leaders(disk=None, **directives):
    """Node 1 leads the shard of LOW, and node 2 that of HIGH. These two nodes use the disk."""
    with Cluster(3, has_links=True, start=False, shards=2, replica_staleness_max=3600000,
                 **directives) as cluster:
        for number in (1, 2) if disk else ():
            os.symlink(tempfile.mkdtemp(dir=disk.root), cluster[number].data)
        cluster.start_all()
        cluster.transfer(1, shard=0)
        cluster.transfer(2, shard=1)
        with cluster.client(1) as r:
            same(r("MSET", LOW, 0, HIGH, 0), b"OK")
            cluster.wait_until_equal()
            yield cluster, r


AT_HOME, ELSEWHERE = b"c", b"d"  # the slots 7365 and 11298
READ_LOW = "return redis.call('GET', 'b')"
STORED = "EVAL", "redis.call('INCR', KEYS[1]) " + READ_LOW, 1


@contextlib.contextmanager
def cluster_with_three_leaders(**directives):
    """Node 1 leads the shards of LOW and HIGH, node 2 that of ELSEWHERE, and node 3 that of
    AT_HOME. Also yields a function that connects to node 3."""
    with Cluster(3, has_links=True, shards=4, replica_staleness_max=3600000,
                 **directives) as cluster, \
            contextlib.ExitStack() as stack:
        for shard, leader in enumerate((1, 3, 2, 1)):
            cluster.transfer(leader, shard=shard)
        r = stack.enter_context(cluster.client(1))
        same(r("MSET", LOW, 0, HIGH, 0), b"OK")
        cluster.wait_until_equal()
        yield cluster, r, lambda: stack.enter_context(cluster.client(3, protocol=3))


def requests_that_show_low():
    """Options of CLIENT TRACKING, requests, and the last reply after LOW was raised to 1."""
    yield (), [("GET", LOW)], b"1"
    yield (), [("SET", LOW, 5, "NX", "GET")], b"1"
    yield (), [("KEYS", "{b}new")], [b"{b}new"]
    yield (), [("MGET", LOW, ELSEWHERE)], [b"1", None]
    for options in (("BCAST",), ("OPTIN",), ("NOLOOP",)):
        yield options, [("GET", LOW)], b"1"
    for first in (ELSEWHERE, AT_HOME):
        counter = b"{%s}counter" % first
        for options in ((), ("BCAST",), ("OPTIN",), ("REDIRECT",)):
            yield options, [("MGET", first, LOW)], [None, b"1"]
        yield (), [("READONLY",), ("MGET", first, LOW)], [None, b"1"]
        yield (), [("WATCH", first), ("MULTI",), ("GET", first), ("GET", LOW), ("EXEC",)], \
            [None, b"1"]
        yield (), [("MULTI",), ("SET", counter, 1), ("GET", LOW), ("EXEC",)], [b"OK", b"1"]
        yield (), [("EVAL", READ_LOW + " -- %r" % first, 1, first)], b"1"
        yield (), [("ONCE", first, *STORED, counter)], b"1"
        yield (), [("XREAD", "BLOCK", 0, "STREAMS", first, "{b}new", 0, 0)], \
            [(b"{b}new", [[b"1-1", [b"f", b"v"]]])]
    # The decision clears the caches of all clients of node 3, so this request is the last one.
    yield (), [("MULTI",), ("DEL", b"{c}counter"), ("INCR", LOW), ("INCR", HIGH), ("EXEC",)], \
        [1, 2, 2]


def cache_with_high(connect, options=()):
    cache = Cache(connect(), *options, receiver=connect() if "REDIRECT" in options else None)
    if "OPTIN" in options:
        same(cache.call("CLIENT", "CACHING", "YES"), b"OK")
    cache.read(HIGH)
    return cache


def keeps_cache_if_the_log_arrives(r, connect):
    cache = cache_with_high(connect)
    for first in (LOW, ELSEWHERE, AT_HOME):
        value = b"%d" % r("INCR", "{b}alone")
        same(cache.call("MGET", first, "{b}alone", ELSEWHERE)[1], value)
    return HIGH in cache.settle()


def check_caches_of_a_lagging_node():
    """Node 3 still forwards and coordinates requests, but gets no entry of the transaction. Returns
    whether most caches had the old value of HIGH until their request."""
    with cluster_with_three_leaders() as (cluster, r, connect):
        assert any(keeps_cache_if_the_log_arrives(r, connect) for _ in range(8))
        cases = [(cache_with_high(connect, case[0]), *case) for case in requests_that_show_low()]
        blocked = cache_with_high(connect)
        blocked.client.send("BLPOP", "{b}list", ELSEWHERE, 0)
        cluster.links.cut_channel(1, 3, APPEND)
        same(r.pipeline(("MULTI",), ("INCR", LOW), ("INCR", HIGH), ("RPUSH", "{b}list", "x"),
                        ("XADD", "{b}new", "1-1", "f", "v"), ("EXEC",))[-1], [1, 1, 1, b"1-1"])
        same(blocked.receive(), [b"{b}list", b"x"])
        stale = ["BLPOP"] if HIGH in blocked.settle() else []
        for first in (ELSEWHERE, AT_HOME):
            same(r("ONCE", first, *STORED, b"{%s}counter" % first), b"1")
        old_count = 0
        for cache, options, requests, reply in cases:
            old_count += HIGH in cache.settle()
            same([cache.call(*words) for words in requests][-1], reply)
            stale += [(options, requests)] if HIGH in cache.settle() else []
        assert not stale, stale
        return old_count > len(cases) / 2


def test_each_reply_that_shows_a_transaction_comes_with_the_invalidation_of_its_other_key():
    """A new leader may clear the caches earlier, so there are several attempts."""
    assert any(check_caches_of_a_lagging_node() for _ in range(8))


def test_a_flush_is_reported_again_to_a_replica_that_a_script_was_reading():
    """The script keeps node 3 from applying the flush in its shard, and may read an old value."""
    def receive_flush():
        same(tracked.read(), [b"invalidate", None])
    with cluster_with_three_leaders(busy_reply_threshold=10) as (_, r, connect):
        tracked, script, other = connect(), connect(), connect()
        for client in (script, other):
            same(client.pipeline(("READONLY",), ("GET", HIGH)), [b"OK", b"0"])
        same(tracked("CLIENT", "TRACKING", "ON"), b"OK")
        script.send("EVAL_RO", "while true do redis.call('GET', KEYS[1]) end", 1, HIGH)
        wait_for(lambda: isinstance(other("GET", HIGH), Error), 30, "the error BUSY")
        same(r("FLUSHALL"), b"OK")
        receive_flush()
        same(other("SCRIPT", "KILL"), b"OK")
        receive_flush()


def test_the_keys_that_a_script_or_xread_over_shards_reads_are_invalidated_with_its_reply():
    streams = b"{b}stream", b"{a}stream"
    script = "EVAL_RO", "return redis.call('MGET', KEYS[1], KEYS[2])", 2, LOW, HIGH
    xread = "STREAMS", *streams, 0, 0
    cases = [((), script, (LOW, HIGH)), ((), ("XREAD", *xread), streams),
             ((), ("XREAD", "BLOCK", 0, *xread), streams), (("BCAST",), ("XREAD", *xread), streams)]
    with cluster_with_two_leaders() as (cluster, r):
        same(r.pipeline(*[("XADD", key, "1-1", "f", "v") for key in streams]), [b"1-1"] * 2)
        for number, (options, words, keys) in itertools.product(cluster.servers, cases):
            with cluster.client(number, protocol=3) as tracked:
                cache = Cache(tracked, *options)
                same(len(cache.call(*words)), 2)
                cache.values = dict.fromkeys(keys)
                same((number, words, cache.settle()), (number, words, {}))


def check_invalidation_precedes_later_reply(server):
    """The later reply may be large, or may wait for a commit for seconds."""
    laters = ("PING",), ("SET", "{a}other", 1), ("MGET", HIGH + b"2", LOW + b"2")
    writes = ("MSET", HIGH, 1, LOW, 1), ("MSET", LOW, 1, HIGH, 1), ("MSET", HIGH, 1, "{a}twin", 1)
    for options, write, later in itertools.product(((), ("BCAST",)), writes, laters):
        with server.client(protocol=3) as tracked:
            cache = Cache(tracked, *options)
            cache.values[HIGH] = cache.call("GET", HIGH)
            tracked.send_raw(encode(*write) + encode(*later))
            same(cache.receive(), b"OK")
            cache.receive()
            assert not cache.values, (options, write, later)


def test_no_later_reply_of_a_pipeline_separates_a_transaction_from_its_invalidations():
    for shards in (1, 4):
        with Server(shards=shards) as server:
            check_invalidation_precedes_later_reply(server)
    with cluster_with_two_leaders() as (cluster, _):
        for server in cluster.servers.values():
            check_invalidation_precedes_later_reply(server)


def test_a_slow_script_that_reaches_another_shard_drops_the_cache():
    """The script is a poison request when it starts again over several shards, so it passes no
    origin node."""
    with cluster_with_three_leaders(busy_reply_threshold=1) as (cluster, r, connect):
        cache = cache_with_high(connect)
        cluster.links.cut_channel(1, 3, APPEND)
        same(r("MSET", LOW, 1, HIGH, 1), b"OK")
        reply = cache.call("EVAL", "for _ = 1, 1e7 do end " + READ_LOW, 1, AT_HOME)
        assert reply == b"1" or reply.startswith(b"ABORTED"), reply  # after an election
        assert reply != b"1" or HIGH not in cache.settle()


def check_overflow_of_delayed_broadcasts(server):
    """The MGET waits for a key of an endless script, while the names of 1.2 MB are broadcast."""
    def count_conflicts():
        return int(r("INFO", "stats").split(b"txn_conflicts:")[1].split()[0])
    with server.client() as r, server.client() as script, server.client(protocol=3) as tracked:
        cache, conflicts = Cache(tracked, "BCAST", "PREFIX", "{d}"), count_conflicts()
        wait_for(lambda: b"txn_locks:0" in r("INFO", "stats"), 30, "the end of earlier locks")
        script.send("EVAL", "redis.call('MSET', KEYS[1], 1, KEYS[2], 1) while true do end", 2,
                    AT_HOME, HIGH)
        wait_for(lambda: b"txn_locks:0" not in r("INFO", "stats"), 30, "the locks of the script")
        tracked.send("MGET", AT_HOME, LOW)
        wait_for(lambda: count_conflicts() > conflicts, 30, "the conflict of the MGET")
        same(r("MSET", *[word for i in range(20) for word in ("{d}%060000d" % i, 1)]), b"OK")
        assert isinstance(tracked.read(), Push)
        same(r("SCRIPT", "KILL"), b"OK")
        same(len(cache.receive()), 2)
        cache.values[b"{d}any"] = None
        same(cache.settle(), {})


def test_broadcasts_overtake_a_reply_after_one_megabyte_and_the_cache_is_dropped():
    patient = {"busy_reply_threshold": 60000, "forward_timeout": 60000}
    with Server(shards=4, **patient) as server:
        check_overflow_of_delayed_broadcasts(server)
    with Cluster(3, has_links=True, shards=4, **patient) as cluster, cluster.stable_leaders():
        check_overflow_of_delayed_broadcasts(cluster[cluster.claimed_leader(shard=1)])


def test_a_follower_shows_no_key_of_a_large_entry_before_it_has_invalidated_all_others():
    """A follower reports 4,000 keys in each turn. The first and the last key are cached."""
    keys = [b"{b}%d" % number for number in range(60000)]
    with cluster_with_two_leaders() as (cluster, r):
        for value, setup in ((b"1", "READONLY"), (b"2", "READWRITE")):
            with cluster.client(3, protocol=3) as tracked:
                cache = Cache(tracked)
                same(cache.call(setup), b"OK")
                cache.values = {key: cache.call("GET", key) for key in (keys[0], keys[-1])}
                r.send("MSET", *[word for key in keys for word in (key, value)])
                while (reply := cache.call("GET", keys[30000])) != value:
                    assert not isinstance(reply, Error), reply
                same(cache.settle(), {})
                same(r.read(), b"OK")


def errors_of_an_isolated_coordinator():
    """Returns None if an election has moved the shard: the writes may then be under way."""
    with cluster_with_three_leaders() as (cluster, _, connect):
        plain, tracked = Cache(connect()), Cache(connect())
        same(plain.call("CLIENT", "TRACKING", "OFF"), b"OK")
        same(plain.call("CONFIG", "SET", "forward-timeout", 1000), b"OK")
        cluster.links.isolate(3)
        if cluster.shard(3, 1)["role"] != "leader":
            return None
        plain.client.send("MSET", "{c}plain", 1, LOW, 1)
        tracked.client.send("MSET", AT_HOME, 1, HIGH, 1)
        errors = [cache.receive().split()[0] for cache in (plain, tracked)]
        with cluster.client(1, timeout=60) as r:
            wait_for(lambda: r("MGET", LOW, HIGH, AT_HOME) == [b"0", b"0", None], 60, "old values")
        return errors


def test_an_isolated_coordinator_replies_clusterdown_also_to_a_client_with_a_cache():
    same(wait_for(errors_of_an_isolated_coordinator, 120, "a leader"), [b"CLUSTERDOWN"] * 2)


def test_no_broadcast_overtakes_the_value_that_a_transaction_has_read():
    """LOW is unlocked when its part has voted, and changes before the decision is committed."""
    with Server(shards=4, appendfsync="no") as server, server.client() as r, \
            server.client(protocol=3) as tracked:
        cache = Cache(tracked, "BCAST")
        for _ in range(10):
            for words in (("MULTI",), ("INCR", HIGH), ("INCR", AT_HOME), ("GET", LOW),
                          ("EVAL", "for _ = 1, 3e6 do end", 0)):
                cache.call(*words)
            tracked.send("EXEC")
            wait_for(lambda: b"txn_locks:0" not in r("INFO") or tracked.has_input(0), 30, "locks")
            newest = r("INCR", LOW)
            cache.values[LOW] = int(cache.receive()[2] or 0)
            same(cache.settle().get(LOW, newest), newest)


def recover(cluster):
    """Returns the report for the directory of node 3, and its keys afterwards."""
    def has_written():
        info = cluster.info(3)
        return info["aof_buffer_length"] == info["aof_pending_bio_fsync"] == "0"
    wait_for(has_written)
    cluster.kill(3)
    with Server(start=False, shards=2) as server:
        shutil.copytree(cluster[3].data, server.data, dirs_exist_ok=True)
        report = admin_json("recover", "--dir", server.data, "--force")
        return report["incomplete_transactions"], content(server.start())


def test_a_node_without_a_part_hides_the_old_value_and_its_recovery_names_the_shard():
    with cluster_with_two_leaders() as (cluster, r):
        with cluster.client(3) as reader, cluster.client(3, protocol=3) as tracked:
            cache = Cache(tracked)
            cache.read(HIGH)
            same(reader.pipeline(("READONLY",), ("GET", HIGH)), [b"OK", b"0"])
            cluster.links.cut_one_way(2, 3)
            same(r.pipeline(*RAISE_BOTH)[-1], [1, 1])
            cluster.transfer(1, shard=0)
            wait_for(lambda: reader("GET", LOW) == b"1")
            cache.call("PING")
            same(cache.values, {})
            reader.send("GET", HIGH)
            assert not reader.has_input(0.3) or reader.read() != b"0"
        gaps, values = recover(cluster)
        if values[HIGH] == b"0":  # Otherwise node 1 has become the leader of this shard.
            same([(gap["first_shard"], gap["missing_in_shard"], gap["is_certain"]) for gap in gaps],
                 [(0, 1, True)])
        same(values[LOW], b"1")


def recover_between_prepare_and_finish(large):
    """The vote is slow, so node 3 can be cut off between the P row and the finish."""
    with cluster_with_two_leaders() as (cluster, r):
        cluster.links.slow(2, 1, 0.05)
        r.send("MSET", LOW, 1, HIGH, large, b"{a}new", 2)
        wait_for(lambda: int(cluster.shard(3, 1)["log_bytes"]) > len(large), 30)
        cluster.links.cut_one_way(2, 3)
        same(r.read(), b"OK")
        cluster.links.slow(2, 1, 0)
        same(r("GET", HIGH), large)
        same(r("SET", LOW, 3), b"OK")
        cluster.transfer(1, shard=0)
        cluster.wait_until_caught_up(3, shard=0)
        return recover(cluster)


def test_a_recovery_commits_a_prepared_part_whose_decision_is_deleted():
    """If a late heartbeat ends the first attempt, node 3 lacks the P row of the second one."""
    large = os.urandom(200000)
    for _ in range(8):
        gaps, values = recover_between_prepare_and_finish(large)
        if not gaps:
            break
        same(values, {LOW: b"3", HIGH: b"0"})
    same((gaps, values), ([], {LOW: b"3", HIGH: large, b"{a}new": b"2"}))


# --- Power failures of a majority without appendfsync always ---

def values_after_power_failure(begin_transaction, first=1):
    """Nodes 1 and 2 lose what they have not synced. Node 3 keeps running, and is in each quorum
    until the values are read. Afterwards all nodes must run without a trace of the transaction."""
    def has_none(*names):
        return all(cluster.info(n).get(f"txn_{name}") == "0" for n in (1, 2, 3) for name in names)

    def read_values():
        values = r("MGET", LOW, HIGH)
        return None if isinstance(values, Error) else values
    with PowerDisk() as disk, \
            cluster_with_two_leaders(disk, appendfsync="no", flush_age_ms=600000) as (cluster, r):
        subprocess.run(["sync", "--file-system", disk.root], check=True)
        begin_transaction(cluster, r)
        disk.cut(cluster[1], cluster[2])
        cluster.restart(first)
        with cluster.client(3, timeout=60) as r:
            values = wait_for(read_values, 60, "a leader for both shards")
            cluster.links.heal()
            cluster.restart(3 - first)
            cluster.wait_until_equal()
            wait_for(lambda: has_none("locks", "parts"), 60, "the end of the locks")
            same(r.pipeline(*RAISE_BOTH)[-1], [int(value) + 1 for value in values])
            # A decision stays until the log of its part has reached the index of the lost P row.
            wait_for(lambda: r("INCR", HIGH) and has_none("decisions"), 60, "its deletion")
        return values


@pytest.mark.parametrize("lost", [0, 1])
def test_a_power_failure_keeps_a_decision_together_with_its_part(lost):
    def commit_without_node_3(cluster, r):
        cluster.links.cut_channel(lost + 1, 3, APPEND)
        same(r.pipeline(*RAISE_BOTH)[-1], [1, 1])
        same(r("GET", HIGH), b"1")  # The part is finished.
        cluster.wait_until_caught_up(3, shard=1 - lost)
    same(values_after_power_failure(commit_without_node_3, first=2 - lost), [b"1", b"1"])


def test_a_power_failure_leaves_no_lock_of_a_prepared_part():
    def prepare(cluster, r):
        cluster.links.slow(2, 1, 0.1)
        r.send("MSET", LOW, 1, HIGH, 1)
        wait_for(lambda: cluster.info(3)["txn_prepared_parts"] != "0" or r.has_input(0), 30)
    values_after_power_failure(prepare)
