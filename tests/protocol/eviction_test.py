"""maxmemory-policy: which keys are evicted, and which commands get the error OOM."""

import contextlib
import time

import pytest

from cluster import Cluster, info_of
from options import OPTIONS
from quoin import E, Server, ask, asks, same, wait_for

OOM = E("OOM command not allowed when used memory > 'maxmemory'.")
NOTE = (" Please note that when switching between policies at runtime LRU and LFU data will take "
        "some time to adjust.")
NO_LFU = E("ERR An LFU maxmemory policy is not selected, access frequency not tracked." + NOTE)
LFU = E("ERR An LFU maxmemory policy is selected, idle time not tracked." + NOTE)
VALUE = "v" * 1000
IDLE_UNIT = 1 if OPTIONS.target == "redis" else 2 ** 16 / 10 ** 6  # seconds of the clock of uses


@pytest.fixture(scope="module")
def shared_directives(mode):
    """Otherwise each full minute of the clock lowers the frequencies."""
    return dict(lfu_decay_time=0)


def fill(r, count, prefix="k", *options):
    """Sets keys; returns the number of errors."""
    replies = []
    for begin in range(0, count, 100):
        replies += r.pipeline(*[("SET", f"{prefix}{i}", VALUE, *options)
                                for i in range(begin, min(begin + 100, count))])
    return sum(reply != b"OK" for reply in replies)


def figure(server, name):
    return int(server.info("everything")[name])


def wait_until_sizes_agree(server):
    """A leader counts the writes of the other leaders when it has applied them."""
    if OPTIONS.several_shards:
        with server.client() as client:
            client("DBSIZE")  # It waits for the prepared parts of all shards.
        wait_for(lambda: len({figure(node, "data_size") for node in server.nodes}) == 1,
                 what="the same size on all nodes")


@pytest.mark.full
def test_each_policy_keeps_the_data_at_the_limit():
    policies = ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu",
                "volatile-random", "volatile-ttl"]
    for policy in [policies[0], policies[-1]] if OPTIONS.several_shards else policies:
        with Server(maxmemory="6mb", maxmemory_policy=policy,
                    **OPTIONS.parallel_pipelines) as server, \
                server.client() as r:
            same(fill(r, 8000, "k", "EX", "1000"), 0)
            keys = r("DBSIZE")
            # Quoin uses more than 85 % of the memory for the values themselves.
            least = 2000 if OPTIONS.target == "redis" else 5400
            assert least < keys < (6 << 20) / len(VALUE), (policy, keys)
            assert server.total("evicted_keys") >= 8000 - keys
            same(server.info("memory")["maxmemory_policy"], policy)


def mixed_values(key, number):
    """Returns commands that write a key with a value of some form and size."""
    form = number % 4
    if form == 0:
        return [("SET", key, "v" * 5000, "EX", "1000")]
    if form == 1:
        return [("SET", key, "v" * 1000)]
    if form == 2:
        return [("SET", key, number)]
    return [("HSET", key, "field", VALUE), ("EXPIRE", key, "1000")]


@pytest.mark.full
def test_the_size_is_right_after_cold_keys_were_evicted():
    # The second prefix puts all keys into one cluster slot.
    for policy, prefix in [("allkeys-lru", "k"), ("allkeys-lhd", "{k}")]:
        with Server(maxmemory="2mb", maxdata="6mb", maxmemory_policy=policy,
                    **OPTIONS.parallel_pipelines) as server, server.client() as r:
            for begin in range(0, 12000, 100):
                r.pipeline(*[one for number in range(begin, begin + 100)
                             for one in mixed_values(f"{prefix}{number}", number)])
            assert server.total("evicted_keys") > 2000
            # The writes of the last log entry may exceed the limit until the next eviction.
            assert figure(server.leader, "data_size") < (7 << 20) + 6000
            wait_for(lambda: figure(server.leader, "data_size") <= 6 << 20, what="the limit")
            assert figure(server.leader, "data_size") > 4 << 20
            same(r("CONFIG", "SET", "maxmemory-policy", "noeviction"), b"OK")
            for begin in range(0, 12000, 1000):
                r("DEL", *[f"{prefix}{number}" for number in range(begin, begin + 1000)])
            wait_until_sizes_agree(server)
            same((figure(server.leader, "data_size"), r("DBSIZE")), (0, 0))


@contextlib.contextmanager
def full(server, r):
    """Inside the block, the limit is reached and no key may be evicted."""
    asks(r, ("CONFIG SET maxmemory-policy volatile-lru", "OK"), ("SET k v", "OK"),
         ("SET n 5", "OK"), ("DEL list", 0), ("RPUSH list a b c", 3))
    wait_until_sizes_agree(server)
    ask(r, "CONFIG SET maxmemory 1", "OK")
    try:
        yield
    finally:
        asks(r, ("CONFIG SET maxmemory 0", "OK"), ("CONFIG SET maxmemory-policy noeviction", "OK"))


@contextlib.contextmanager
def policy_of(r, policy):
    ask(r, f"CONFIG SET maxmemory-policy {policy}", "OK")
    try:
        yield
    finally:
        ask(r, "CONFIG SET maxmemory-policy noeviction", "OK")


def test_commands_that_need_memory_are_refused(server, r):
    with full(server, r):
        asks(r, ("SET x y", OOM), ("INCR n", OOM), ("APPEND k v", OOM), ("LPUSH list a", OOM),
             ("SETBIT b 1 1", OOM), ("COPY k j", OOM), ("HSET h f v", OOM), ("BITOP NOT d k", OOM),
             ("GET k", b"v"), ("PERSIST k", 0), ("LPOP list", b"a"), ("RENAME list l", "OK"),
             ("DEL l", 1), ("GETDEL n", b"5"), ("EXISTS x b d h", 0))
    ask(r, "SET x y", "OK")


@pytest.mark.quoin_only
def test_a_shard_without_keys_refuses_writes_if_no_other_shard_can_evict():
    with Server(shards=2) as server, server.client() as r:
        ask(r, "SET {a}k v", "OK")
        wait_for(lambda: all(figure(node, "data_size") > 0 for node in server.nodes))
        asks(r, ("CONFIG SET maxdata 1", "OK"), ("SET {b}k v", OOM),
             ("CONFIG SET maxmemory-policy volatile-lru", "OK"), ("SET {b}k v", OOM),
             ("CONFIG SET maxmemory-policy allkeys-lru", "OK"), ("SET {b}k v", "OK"))


TAGS = ("{b}", "{c}", "{a}")  # of the shards 0, 1 and 2 of three


@contextlib.contextmanager
def three_leaders():
    """Yields the cluster, a client of node 1, a tag of the shard that it leads, and a tag of
    another shard. That is not shard 0, which has the users."""
    with Cluster(3, shards=3, maxmemory_policy="volatile-lru", maxdata="200kb",
                 appendfsync="no") as nodes:
        with nodes.stable_leaders(), nodes[1].client() as r:
            own = next(shard for shard in range(3) if nodes.leader(shard) == 1)
            yield nodes, r, TAGS[own], TAGS[2 if own == 1 else 1]


@pytest.mark.quoin_only
def test_a_shard_without_victims_gets_room_from_the_shards_of_other_nodes():
    with three_leaders() as (_, r, own, other):
        same(fill(r, 150, other, "EX", "1000"), 0)
        same(fill(r, 100, own), 0)
        for number in range(10):
            asks(r, ("MULTI", "OK"), (("SET", f"{own}in{number}", VALUE), "QUEUED"),
                 ("EXEC", ["OK"]))
        assert 0 < len(r("KEYS", f"{other}*")) < 150
        # Without a reserve, each of the next writes would wait for a heartbeat of both leaders.
        wait_for(lambda: int(info_of(r, "everything")["data_size"]) <= 200 * 1024 * 63 // 64,
                 30, "room for the next writes")
        assert fill(r, 300, f"{own}more") > 0
        asks(r, (f"KEYS {other}*", []), (f"SET {own}last v", OOM))


@pytest.mark.quoin_only
@pytest.mark.full
def test_writes_do_not_wait_for_ever_for_a_shard_that_evicts_nothing():
    with three_leaders() as (nodes, r, own, other):
        same(fill(r, 150, other, "EX", "1000"), 0)
        nodes.wait_until_equal()
        frozen = nodes.leader(TAGS.index(other))
        nodes.pause(frozen)
        assert fill(r, 300, own) > 0
        ask(r, f"SET {own}last v", OOM)
        nodes.resume(frozen)


def hits_in_a_hot_shard(r, hot, unused):
    """The 150 keys of the hot shard fit into the limit, but only in place of the unused ones."""
    same(fill(r, 150, unused, "EX", "1000"), 0)
    wait_for(lambda: r("OBJECT", "IDLETIME", f"{unused}149") >= 1, what="idle keys")
    for number in range(150):
        ask(r, ("SET", f"{hot}{number}", VALUE, "EX", "1000"), "OK")
    return len(r("KEYS", f"{hot}*"))


@pytest.mark.quoin_only
@pytest.mark.full
def test_a_hot_shard_gets_fewer_hits_if_other_nodes_lead_the_unused_keys():
    with Cluster(1, shards=3, maxdata="200kb", maxmemory_policy="volatile-lru",
                 appendfsync="no") as single, single[1].client() as r:
        with_one_leader = hits_in_a_hot_shard(r, *TAGS[:2])
    with three_leaders() as (_, r, own, other):
        with_three = hits_in_a_hot_shard(r, own, other)
        print(f"of 150 keys, one leader has kept {with_one_leader}, and three {with_three}")
        assert 0 < with_three < with_one_leader


@pytest.mark.quoin_only
def test_a_node_that_leads_a_full_shard_refuses_to_queue_writes_for_all_shards():
    def refuses_to_queue(write, error):
        asks(r, ("MULTI", "OK"), (write % own, error), (write % other, error),
             (f"GET {other}x", "QUEUED"),
             ("EXEC", E("EXECABORT Transaction discarded because of previous errors.")))
    with three_leaders() as (_, r, own, other):
        assert fill(r, 300, own) > 0
        refuses_to_queue("SET %sx y", OOM)
        ask(r, "CONFIG SET min-replicas-to-write 3", "OK")
        refuses_to_queue("DEL %sx", E("NOREPLICAS …"))


@pytest.mark.single_node("Only the leader refuses")
def test_a_write_is_refused_when_it_is_queued(server, r):
    discarded = E("EXECABORT Transaction discarded because of previous errors.")
    with full(server, r):
        asks(r, ("MULTI", "OK"), ("SET x y", OOM), ("EXEC", discarded),
             ("MULTI", "OK"), ("GET k", "QUEUED"), ("EXEC", [b"v"]))


def test_a_transaction_gets_the_error_as_well(server, r):
    asks(r, ("MULTI", "OK"), ("SET x y", "QUEUED"), ("GET k", "QUEUED"))
    with server.client() as other, full(server, other):
        ask(r, "EXEC", E("EXECABORT Transaction discarded because of: " + OOM))
    ask(r, "EXISTS x", 0)


def test_the_flags_of_a_script_decide_whether_it_may_write_at_the_limit(server, r):
    write = "return redis.call('SET', KEYS[1], 'v')"
    with full(server, r):
        same(r("EVAL", "return redis.call('GET', KEYS[1])", 1, "k"), b"v")
        same(r("EVAL", write, 1, "x").split(b" script:")[0], OOM.encode())
        same(r("EVAL", "redis.call('DEL', KEYS[1]) " + write, 1, "k"), b"OK")
        same(r("EVAL", "#!lua flags=allow-oom\n" + write, 1, "x"), b"OK")
        same(r("EVAL", "#!lua flags=no-writes\nreturn 1", 1, "x"), 1)
        same(r("EVAL", "#!lua\n" + write, 1, "y"), OOM.encode())


def test_frequency_and_idle_time_depend_on_the_policy(r):
    begin = time.monotonic()
    asks(r, ("SET k v", "OK"), ("OBJECT FREQ k", NO_LFU), ("OBJECT FREQ none", None),
         ("OBJECT IDLETIME none", None))
    assert 0 <= r("OBJECT", "IDLETIME", "k") <= time.monotonic() - begin + IDLE_UNIT
    for policy in ["allkeys-lfu", "volatile-lfu"]:
        with policy_of(r, policy):
            asks(r, ("DEL k", 1), ("SET k v", "OK"), ("OBJECT FREQ k", 5),
                 ("OBJECT IDLETIME k", LFU), ("GET k", b"v"), ("OBJECT FREQ k", 6),
                 ("OBJECT FREQ k", 6), ("OBJECT FREQ none", None), ("OBJECT IDLETIME none", None),
                 ("MULTI", "OK"), ("OBJECT FREQ k", "QUEUED"), ("OBJECT IDLETIME k", "QUEUED"),
                 ("EXEC", [6, LFU]))


def test_restore_sets_the_frequency_or_the_idle_time(r):
    ask(r, "SET k v", "OK")
    dump = r("DUMP", "k")
    begin = time.monotonic()
    same(r("RESTORE", "idle", 0, dump, "IDLETIME", 500), b"OK")
    assert 500 <= r("OBJECT", "IDLETIME", "idle") <= 501 + time.monotonic() - begin
    with policy_of(r, "allkeys-lfu"):
        same(r("RESTORE", "often", 0, dump, "FREQ", 200), b"OK")
        same(r("RESTORE", "new", 0, dump), b"OK")
        asks(r, ("OBJECT FREQ often", 200), ("OBJECT FREQ new", 5))


def test_an_eviction_is_an_event():
    with Server(maxmemory="4mb", maxmemory_policy="allkeys-lru", notify_keyspace_events="Ee",
                **OPTIONS.parallel_pipelines) as server, server.client() as r, \
                server.client() as listener:
        same(listener("SUBSCRIBE", "__keyevent@0__:evicted")[0], b"subscribe")
        fill(r, 6000)
        message = listener.read()
        same(message[:2], [b"message", b"__keyevent@0__:evicted"])
        ask(r, f"EXISTS {message[2].decode()}", 0)


@pytest.mark.quoin_only
def test_a_value_of_which_only_the_head_is_in_memory_frees_its_whole_size():
    with Server(warm_keys="no") as server:
        with server.client() as r:
            r.pipeline(*(("HSET", key, "field", VALUE * 10) for key in range(400)))
        server.restart()
        with server.client() as r:
            r.pipeline(*(("TTL", key) for key in range(400)))
            half = int(server.info()["data_size"]) // 2
            ask(r, f"CONFIG SET maxdata {half} maxmemory-policy allkeys-lru", "OK")
            wait_for(lambda: int(server.info()["data_size"]) <= half, what="the evictions")
            assert r("DBSIZE") >= 150
