"""A request gets an error instead of more memory than the guide allows, on any node."""

import contextlib
import random
import select
import time

import pytest

import rdb
from cluster import Cluster
from changes import read_changes_until_end
from following import FakeMaster, encoded, follow, full_sync, wait_for_problem
from options import OPTIONS
from peak_memory import PeakMemory
from preload import preloaded, rule
from quoin import E, Server, ask, asks, flush, same, wait_for
from resp import NULL_ARRAY, Error, encode

MIB = 1 << 20
NO_MEMORY = "OOM the request needs more memory than maxmemory allows for one request"
PUSH = """local words = {}
for i = 1, 5000 do words[i] = ARGV[2] end
for i = 1, ARGV[1] / 5000 do redis.call('RPUSH', KEYS[1], unpack(words)) end
return redis.call('LLEN', KEYS[1])"""


def bound(maxmemory_mib):
    return (maxmemory_mib * 5 // 4 + 96) * MIB  # conf/guide/memory.md


def is_refused(reply):
    assert isinstance(reply, Error) and NO_MEMORY.encode() in reply, repr(reply)[:200]


def transact(client, *requests):
    return client.pipeline(("MULTI",), *requests, ("EXEC",))[-1]


@contextlib.contextmanager
def stays_below(size, *servers):
    """The allocator of a sanitizer needs much more."""
    with contextlib.ExitStack() as stack:
        peaks = [stack.enter_context(PeakMemory(server)) for server in servers]
        yield
    print("MiB:", [peak.size // MIB for peak in peaks], "of", size // MIB)
    assert OPTIONS.is_sanitized or max(peak.size for peak in peaks) < size


@pytest.mark.first
def test_a_leader_accepts_only_what_its_followers_can_apply_and_flush():
    with Cluster(3, maxmemory="64mb") as cluster, cluster.stable_leaders():
        leader = cluster.leader()
        with stays_below(bound(64), *cluster.servers.values()), \
                cluster.client(leader, timeout=120) as r:
            is_refused(r("EVAL", PUSH, 1, "list", 900000, "0123456789"))
            ask(r, "EXISTS list", 0)
            same(r("EVAL", PUSH, 1, "list", 450000, "0123456789"), 450000)
            cluster.wait_until_equal()
            for node in cluster.servers:
                with cluster.client(node, timeout=120) as client:
                    flush(client)


def key_of_each_shard(client, count):
    keys = {client("OBSERVE", "KEYSHARD", number): str(number) for number in range(40 * count)}
    same(len(keys), count)
    return list(keys.values())


LARGE_CHANGES = {
    "arguments": lambda key: ("SET", key, b"x" * 20 * MIB),
    "script": lambda key: ("EVAL", PUSH, 1, key, 200000, "0123456789"),
    "script over shards": lambda key: ("EVAL", "redis.call('INCR', KEYS[2]) " + PUSH, 2, key,
                                       f"{key} other", 200000, "0123456789"),
    "result": lambda key: ("BITOP", "NOT", f"{{{key}}}not", key),
    "transaction": lambda key: ("MSET", key, b"x" * 7 * MIB, f"{key} other", b"x" * 7 * MIB)}


@pytest.mark.parametrize("kind", [
    pytest.param(kind, marks=[pytest.mark.soak] * (kind != "arguments"))
    for kind in LARGE_CHANGES])
def test_large_changes_of_many_shards_do_not_add_up(kind):
    """The nodes that are measured only follow, so the guide excludes none of their memory. One of
    them flushes nothing until all changes are committed."""
    shards = 12
    with preloaded("broken_disk.so", "BROKEN_DISK", has_links=False, maxmemory="32mb",
                   shards=shards, balance_leaders="no", appendfsync="no", warm_keys="no",
                   forward_timeout=60000) as (cluster, rules), cluster.stable_leaders():
        for shard in range(shards):
            cluster.transfer(1, shard)
        clients = [cluster.client(1, timeout=280) for _ in range(shards)]
        keys = key_of_each_shard(clients[0], shards)
        for key in keys if kind == "result" else []:
            same(clients[0]("SET", key, b"x" * 20 * MIB), b"OK")
        with stays_below(bound(32) + (shards - 4) * 4 * MIB, cluster[2], cluster[3]):
            rule(rules[3], "sync /shard- 0")
            for client, key in zip(clients, keys):
                client.send_raw(encode(*LARGE_CHANGES[kind](key))[:-1])
            for client in clients:
                client.send_raw(b"\n")
            for client in clients:
                assert not isinstance(reply := client.read(), Error), reply
            rule(rules[3], "")
            cluster.wait_until_equal(120)


def test_a_follower_that_delays_large_changes_leads_only_when_it_has_caught_up():
    shards = 4
    with preloaded("broken_disk.so", "BROKEN_DISK", has_links=False, maxmemory="32mb",
                   shards=shards, balance_leaders="no", forward_timeout=60000) as (cluster, rules):
        with cluster.stable_leaders(), cluster.client(1, timeout=120) as r:
            for shard in range(shards):
                cluster.transfer(1, shard)
            keys = key_of_each_shard(r, shards)
            rule(rules[3], "sync /shard- 0")
            for key in keys:
                same(r(*LARGE_CHANGES["arguments"](key)), b"OK")
            last = r("OBSERVE", "KEYSHARD", keys[-1])
        assert int(cluster.shard(3, last)["applied"]) < int(cluster.shard(1, last)["applied"])
        cluster.kill(1)
        same(wait_for(lambda: cluster.claimed_leader(last), 60, "a new leader"), 2)
        rule(rules[3], "")
        cluster.wait_until_caught_up(3, shard=last)
        cluster.transfer(3, last)
        with cluster.client(3, timeout=120) as r:
            same([r("STRLEN", key) for key in keys], [20 * MIB] * shards)


HOLD = "local text = string.rep('x', 12 * 2^20) for i = 1, 4e6 do end return #text"


def fill_strings(client, keys, size):
    for key in keys:
        client("SET", key, b"\1" * size)


def fill_sets(client, keys, count):
    for key in keys:
        client.pipeline(*[("SADD", key, b"%4000d" % number) for number in range(count)])


def scripts(client, keys):
    return [(("EVAL", HOLD, 1, key), 12 * MIB) for key in keys]


def scripts_with_cold_values(client, keys):
    fill_strings(client, keys, 15 * MIB)
    hold = HOLD.replace("string.rep('x', 12 * 2^20)", "redis.call('GET', KEYS[1])")
    return [(("EVAL", hold, 1, key), 15 * MIB) for key in keys]


def scripts_over_shards(client, keys):
    return [(("EVAL_RO", HOLD, 2, *keys[:2]), 12 * MIB)] * 24


READ_ARGUMENTS = "local n = 0 for _, key in ipairs(ARGV) do n = n + #redis.call('GET', key) end " \
    "return n"


def scripts_with_undeclared_keys(client, keys):
    fill_strings(client, keys, 8 * MIB)
    return [(("EVAL", READ_ARGUMENTS, 1, f"{{{key}}}own", key, keys[at - 1]), 16 * MIB)
            for at, key in enumerate(keys)] * 2


def scripts_with_a_hot_value_elsewhere(client, keys):
    fill_strings(client, keys[:1], 8 * MIB)
    return [(("EVAL_RO", READ_ARGUMENTS, 2, keys[1], keys[0], keys[0]), 8 * MIB)] * 40


def excerpts(client, keys):
    fill_sets(client, keys[:2], 1000)
    return [(("SINTERCARD", 2, *keys[:2]), 1000)] * 40


def copies(client, keys):
    fill_strings(client, keys, 8 * MIB)
    return [(("COPY", key, f"{{{keys[at - 1]}}}copy"), 1) for at, key in enumerate(keys)]


def results(client, keys):
    fill_strings(client, keys, 14 * MIB)
    return [(("BITOP", "NOT", f"{{{key}}}not", key), 14 * MIB) for key in keys]


def cold_keys(client, keys):
    groups = [[f"{{{key}}}{number}" for number in range(200)] for key in keys]
    fill_strings(client, sum(groups, []), 100000)
    return [(("BITOP", "OR", key, *group), 100000) for key, group in zip(keys, groups)]


def cold_values(client, keys):
    names = [f"{{{keys[0]}}}{number}" for number in range(20)]
    fill_strings(client, names, 12 * MIB)
    return [(("SET", name, "new", "IFEQ", "other"), None) for name in names]


def pages(client, keys):
    fill_sets(client, keys, 5000)
    return [(("SORT", key, "BY", "nosort", "GET", "x", "STORE", key), 5000) for key in keys]


@pytest.mark.parametrize("prepare", [
    pytest.param(prepare, marks=[pytest.mark.soak] * (prepare is not scripts))
    for prepare in (scripts, scripts_with_cold_values, scripts_over_shards,
                    scripts_with_undeclared_keys, scripts_with_a_hot_value_elsewhere, excerpts,
                    copies, results, cold_keys, cold_values, pages)])
def test_the_work_of_large_requests_does_not_add_up(prepare):
    shards = 12
    with Server(maxmemory="16mb", shards=shards, appendfsync="no", forward_timeout=60000,
                busy_reply_threshold=0) as server, server.client(timeout=280) as r:
        requests = prepare(r, key_of_each_shard(r, shards))
        flush(r)
        clients = [server.client(timeout=280) for _ in requests]
        with stays_below(bound(16) + (shards - 4) * 4 * MIB, server):
            for client, (request, _) in zip(clients, requests):
                client.send(*request)
            same([client.read() for client in clients], [reply for _, reply in requests])


def test_a_large_script_over_shards_keeps_its_turn_while_it_computes():
    """Each script would slow down the others, so that ever more of them ran together."""
    hold = "local t = {} for i = 1, 220 do t[i] = string.rep(string.char(i), 100000) end "
    with Server(maxmemory="16mb", shards=2, forward_timeout=60000, busy_reply_threshold=0) as \
            server, server.client() as endless, server.client() as r:
        keys = key_of_each_shard(r, 2)
        memory, begin = int(server.info("memory")["used_memory"]), time.monotonic()
        endless.send("EVAL_RO", hold + "while true do end", 2, *keys)
        wait_for(lambda: int(server.info("memory")["used_memory"]) > memory + 22000000, 30,
                 "the memory of the script")
        ask(r, ("EVAL_RO", hold + "for i = 1, 1e6 do end return #t", 2, *keys), 220)
        assert time.monotonic() - begin > 4.9  # The guide says that it waits for 5 seconds.
        ask(r, "SCRIPT KILL", "OK")


@pytest.mark.parametrize("shards", [pytest.param(1, marks=pytest.mark.soak), 12])
def test_the_cold_keys_that_a_transaction_changes_in_all_shards_share_one_budget(shards):
    keys = [f"key:{number}" for number in range(2400)]
    with Server(maxmemory="16mb", shards=shards, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        fill_strings(r, keys, 100000)
        flush(r)
        with stays_below(bound(16) + max(shards - 4, 0) * 4 * MIB, server):
            is_refused(transact(r, *[("APPEND", key, "x") for key in keys]))
            same(transact(r, *[("BITCOUNT", key) for key in keys]), [100000] * len(keys))
            same(transact(r, *[("APPEND", key, "x") for key in keys[:350]]), [100001] * 350)


def test_an_endless_script_delays_the_large_changes_of_other_shards_only_for_a_while():
    with Server(maxmemory="4mb", shards=16) as server, server.client(timeout=120) as r, \
            server.client() as endless:
        first, second = key_of_each_shard(r, 16)[:2]
        endless.send("EVAL", "redis.call('SET', KEYS[1], ARGV[1]) while true do end", 1, first,
                     b"x" * 4 * MIB)
        wait_for(lambda: int(server.info("memory")["used_memory_lua"]) > 4 * MIB, what="the script")
        asks(r, (("SET", second, b"x" * 4 * MIB), "OK"), ("SCRIPT KILL", "OK"))
        assert b"killed" in endless.read()


def check_what_meets_waiting_requests(cluster, connect):
    """Returns False if the machine was so slow that the requests may have stopped waiting."""
    large = b"x" * 5 * MIB
    r, endless, leaving, watching, script, moved, *twice = [connect() for _ in range(8)]
    held, left, watched, scripted, transferred, once = key_of_each_shard(r, 16)[:6]
    for shard in range(16):
        cluster.transfer(1, shard)
    ask(watching, ("WATCH", watched), "OK")
    began = time.monotonic()
    endless.send("EVAL", "redis.call('SET', KEYS[1], ARGV[1]) while true do end", 1, held, large)
    wait_for(lambda: int(cluster.info(1)["used_memory_lua"]) > len(large), what="the script")
    leaving.send("APPEND", left, large)
    watching.send_raw(encode("MULTI") + encode("APPEND", watched, large) + encode("EXEC"))
    script.send("EVAL", "return redis.call('APPEND', KEYS[1], ARGV[1])", 1, scripted, large)
    moved.send("APPEND", transferred, large)
    for client in twice:
        client.send("ONCE", began, "APPEND", once, large)
    early = select.select([client.socket for client in (script, moved, *twice)], [], [], 0.5)[0]
    leaving.socket.close()
    ask(r, ("SET", watched, "other"), "OK")
    cluster.transfer(3, r("OBSERVE", "KEYSHARD", transferred))
    has_waited = time.monotonic() - began < 5
    ask(r, "SCRIPT KILL", "OK")
    assert b"killed" in endless.read()
    replies = [client.read() for client in (script, moved, *twice, watching, watching, watching)]
    if has_waited:
        same((early, replies), ([], [len(large)] * 4 + [b"OK", b"QUEUED", NULL_ARRAY]))
        asks(r, *[(("STRLEN", key), len(large)) for key in (scripted, transferred, once)],
             (("GET", watched), b"other"), (("EXISTS", held), 0))
        assert r("STRLEN", left) in (0, len(large))
    return has_waited


@pytest.mark.parametrize("node", [pytest.param(1, marks=pytest.mark.soak), 2])
def test_waiting_large_requests_meet_tokens_watches_disconnects_and_a_new_leader(node):
    def check():
        with Cluster(3, maxmemory="4mb", shards=16, balance_leaders="no", appendfsync="no",
                     forward_timeout=60000) as cluster, cluster.stable_leaders(), \
                contextlib.ExitStack() as stack:
            return check_what_meets_waiting_requests(
                cluster, lambda: stack.enter_context(cluster.client(node, timeout=120)))
    wait_for(check, 240, "a quick try")


def test_arguments_and_names_that_a_short_request_multiplies_stay_in_the_bound():
    repeats = "local t, text = {}, string.rep('v', 2^20) for i = 1, 200 do t[i] = text end " \
        "return #redis.call('SMISMEMBER', KEYS[1], unpack(t))"
    names = "for i = 1, 3000 do redis.call('EXISTS', string.rep('n', 60000) .. i) end"
    with Server(maxmemory="16mb", shards=4, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        ask(r, ("RPUSH", "list", *range(2000)), 2000)
        with stays_below(bound(16), server):
            same(r("EVAL_RO", repeats, 1, "a"), 200)
            is_refused(r("EVAL_RO", repeats, 2, "a", "b"))
            is_refused(r("EVAL_RO", names, 0))
            is_refused(r("SORT_RO", "list", "BY", "p" * 60000 + "*"))
            same(r("SORT_RO", "list", "BY", "p" * 1000 + "*", "LIMIT", 0, 1), [b"0"])
            is_refused(r("SORT_RO", "list", "GET", "p*->" + "f" * 100000))
            same(r("SORT_RO", "list", "GET", "p*->" + "f" * 8000), [None] * 2000)
            gets = [word for number in range(300) for word in ("GET", f"p{number}:*")]
            is_refused(r("SORT_RO", "list", *gets))
            same(r("SORT_RO", "list", *gets[:2 * 28]), [None] * 2000 * 28)


@pytest.mark.parametrize("shards", [1, 4])
def test_an_argument_that_each_key_needs_stays_in_the_bound(shards):
    streams, name = [f"stream:{number}" for number in range(300)], "n" * 500000

    def read(group, consumer, count):
        return r("XREADGROUP", "GROUP", group, consumer, "STREAMS", *streams[:count], *">" * count)
    with Server(maxmemory="16mb", shards=shards, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        r.pipeline(("SET", "text", name),
                   *[("XGROUP", "CREATE", stream, "g", 0, "MKSTREAM") for stream in streams])
        with stays_below(bound(16), server):
            is_refused(read("g", name, 300))
            assert read(name, "c", 300).startswith((b"NOGROUP ", b"OOM "))
            same(r.pipeline(*[("XINFO", "CONSUMERS", stream, "g") for stream in streams]),
                 [[]] * len(streams))
            reply = r("XREAD", *["COUNT", 1] * 50000, "STREAMS", *streams, *"$" * len(streams))
            assert reply is NULL_ARRAY or (shards > 1 and reply.startswith(b"OOM ")), reply
            is_refused(r("MIGRATE", "127.0.0.1", server.port, "", 0, 1, "KEYS", *["text"] * 600))
            same(read("g", name, 18 if shards == 1 else 12), NULL_ARRAY)


@pytest.mark.parametrize("shards", [1, 4])
def test_names_that_the_change_stream_repeats_stay_in_the_bound(shards):
    key, name, fields = "k" * 60000, "n" * 200000, range(4000)
    with Server(maxmemory="16mb", shards=shards, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        position = r("CHANGES", "NOW")[0]
        r.pipeline(("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM"), ("HSET", key, *range(8000)),
                   *[("XADD", "s", "*", "a", "b")] * 10000)
        read = ("XREADGROUP", "GROUP", "g", name, "STREAMS", "s", ">")
        with stays_below(bound(16), server):
            is_refused(r(*read))
            is_refused(transact(r, ("MSET", "a", 1, "b", 1), read))
            is_refused(r("HEXPIRE", key, 1000, "FIELDS", len(fields), *[2 * at for at in fields]))
            same((r("XPENDING", "s", "g")[0], r("HTTL", key, "FIELDS", 1, 0)), (0, [-1]))
            same(len(r(*read[:4], "COUNT", 10, *read[4:])[0][1]), 10)
            r("XGROUP", "CREATE", "s", "g" * 4000, 0)
            is_refused(r("XREADGROUP", "GROUP", "g" * 4000, "c" * 4000, "STREAMS", "s", ">"))
        same(read_changes_until_end(r, position), None)


@pytest.mark.parametrize("shards", [1, 4])
def test_a_short_command_with_too_many_repeated_names_leaves_no_gap_in_the_change_stream(shards):
    """These commands do too little work for a helper thread, and some have no long argument."""
    key, group, ids = "{h}" + "k" * 60000, "g" * 100000, range(1, 1001)
    with Server(maxmemory="16mb", shards=shards, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        r.pipeline(("XGROUP", "CREATE", "s", group, 0, "MKSTREAM"), ("HSET", "{h}", *range(2000)),
                   *[("XADD", "s", number, "a", "b") for number in ids],
                   ("XREADGROUP", "GROUP", group, "c", "STREAMS", "s", ">"),
                   ("HEXPIRE", "{h}", 1000, "FIELDS", 1000, *range(0, 2000, 2)))
        position = r("CHANGES", "NOW")[0]
        for request in (("XDELEX", "s", "DELREF", "IDS", len(ids), *ids),
                        ("XTRIM", "s", "MAXLEN", 1, "DELREF"),
                        ("XADD", "s", "DELREF", "MAXLEN", 1, "*", "a", "b"),
                        ("COPY", "{h}", key), ("RESTORE", key, 0, r("DUMP", "{h}"))):
            is_refused(r(*request))
        is_refused(r("BITFIELD", key, *["INCRBY", "u8", 0, 1] * 900))
        same((r("XLEN", "s"), r("XPENDING", "s", group)[0], r("EXISTS", key)), (1000, 1000, 0))
        same(read_changes_until_end(r, position), None)


def test_long_names_count_for_the_limit_of_the_keys_that_tracking_remembers():
    script = "for i = 1, 3000 do redis.call('GET', KEYS[1] .. i) end"
    with Server(maxmemory="16mb", tracking_table_max_keys=100000) as server, \
            server.client(timeout=120) as r, server.client() as receiver:
        ask(r, ("CLIENT", "TRACKING", "ON", "REDIRECT", receiver("CLIENT", "ID")), "OK")
        receiver("SUBSCRIBE", "__redis__:invalidate")
        with stays_below(bound(16), server):
            ask(r, ("EVAL_RO", script, 1, "n" * 60000), None)
        same(int(server.info("stats")["tracking_total_keys"]), 100000 // (1 + 60004 // 128))
        assert receiver.read()[2] in (None, NULL_ARRAY)


def test_a_transaction_that_becomes_large_does_not_repeat_its_script_commands():
    with Server(maxmemory="16mb", shards=4, appendfsync="no") as server, server.client() as r:
        ask(r, ("SET", "b", b"x" * 2 * MIB), "OK")
        sha = r("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        same(transact(r, ("EVALSHA", sha, 1, "a"), ("SCRIPT", "FLUSH"),
                      ("EVAL", "return #redis.call('GET', KEYS[2])", 2, "a", "b")),
             [1, b"OK", 2 * MIB])


def test_each_way_into_the_log_has_the_budget():
    count = 450000
    words, part = ["x"] * count, ["x"] * (count // 6)
    with Server(maxmemory="4mb", shards=4, appendfsync="no") as server, \
            server.client(timeout=120) as r, stays_below(bound(4) + 32 * MIB, server):
        ask(r, "RPUSH a old", 1)
        is_refused(r("RPUSH", "a", *words))
        is_refused(r("ONCE", "token", "RPUSH", "a", *words))
        is_refused(transact(r, *[("RPUSH", "a", *part)] * 6))
        is_refused(transact(r, *[("RPUSH", key, *part) for key in "abcdef"]))
        is_refused(r("MSET", *[word for key in range(count * 2 // 3) for word in (key, 1)]))
        is_refused(r("EXISTS", *range(count)))
        is_refused(r("SINTER", *range(count)))
        is_refused(r("SETBIT", "bits", 4000000000, 1))
        is_refused(r("EVAL", "for i = 1, 50 do redis.call('SET', '{a}' .. i, "
                     "string.rep('x', 2^20)) end", 1, "a"))
        asks(r, ("DBSIZE", 1), ("LRANGE a 0 -1", [b"old"]))


def test_a_short_payload_of_restore_cannot_fill_the_memory():
    runs = 140000  # of 264 bytes each
    packed = b"\0x" + b"\xe0\xff\0" * runs
    text = b"\xc3" + rdb.size(len(packed)) + rdb.size(1 + 264 * runs) + packed
    with Server(maxmemory="4mb") as server, server.client(timeout=120) as r, \
            stays_below(bound(4), server):
        is_refused(r("RESTORE", "string", 0, rdb.payload(0, text, 9)))
        is_refused(r("RESTORE", "list", 0, rdb.payload(1, rdb.size(1) + text, 9)))
        ask(r, "DBSIZE", 0)


def test_an_import_stops_without_an_effect_at_a_transaction_above_the_budget():
    with FakeMaster(full_sync()) as master, Server(maxmemory="4mb", shards=2) as server:
        follow(server, master)
        master.send(encoded("MULTI", "SET a 1", f"SETRANGE b {20 * MIB} x", "BITOP NOT {b}1 b",
                            "BITOP NOT {b}2 b", "EXEC"))
        wait_for_problem(server, NO_MEMORY)
        ask(server.client(), "DBSIZE", 0)


def test_the_rows_of_removed_elements_count_for_the_budget():
    with Server(maxmemory="4mb", paged_value_min="1gb", appendfsync="no") as server, \
            server.client(timeout=120) as r:
        for _ in range(2):
            r("EVAL", PUSH, 1, "list", 250000, "x")
        ask(r, "RPUSH list last", 500001)
        for request in ("LTRIM list -1 -1", "LPOP list 500000", "LREM list 0 x",
                        "BLMPOP 0 1 list LEFT COUNT 500000"):
            is_refused(r(*request.split()))
        asks(r, ("LLEN list", 500001), ("LREM list 0 last", 1), ("LTRIM list 1 0", "OK"),
             ("EXISTS list", 0))


@pytest.mark.parametrize("shards", [1, 2])
def test_many_cold_values_in_one_request_stay_in_the_bound(shards):
    keys = [f"{{t}}{number}" for number in range(2000)]
    each = "for _, key in ipairs(KEYS) do redis.call(ARGV[1], key, unpack(ARGV, 2)) end return 1"
    with Server(maxmemory="16mb", shards=shards, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        for first in range(0, len(keys), 100):
            r.pipeline(*[("SETRANGE", key, 99999, "\1") for key in keys[first:first + 100]])
        flush(r)
        other = [("GET", "a"), ("GET", "b")] if shards > 1 else []
        with stays_below(bound(16), server):
            is_refused(r("BITOP", "OR", "{t}result", *keys))
            same(transact(r, *[("BITCOUNT", key) for key in keys], *other)[:2000], [1] * 2000)
            same(r("EVAL", each, len(keys), *keys, "BITCOUNT"), 1)
            is_refused(transact(r, *[("APPEND", key, "x") for key in keys], *other))
            is_refused(r("EVAL", "redis.call('GET', 'a') redis.call('GET', 'b') " + each,
                         len(keys), *keys, "APPEND", "x"))
            asks(r, ("STRLEN {t}0", 100000), (("BITOP", "OR", "{t}result", *keys[:200]), 100000))


@pytest.mark.first
def test_commands_whose_work_is_a_product_of_their_inputs_stay_in_the_bound():
    text = random.Random(1).randbytes(11000)
    with Server(maxmemory="4mb", shards=2) as server, server.client(timeout=120) as r:
        r.pipeline(("SET", "text", text), ("SET", "{l}x", "v" * 100000),
                   ("RPUSH", "{l}", *["x"] * 3000))
        with stays_below(bound(4), server):
            same(transact(r, ("GET", "a"), ("GET", "b"), ("LCS", "text", "text")),
                 [None, None, text])
            is_refused(r("SORT", "{l}", "BY", "{l}*", "ALPHA"))
            is_refused(r("SORT", "{l}", "ALPHA", "GET", "{l}*", "STORE", "{l}result"))
            ask(r, ("EVAL", "return #string.rep('x', 2^27)", 0), E("ERR not enough memory…"))
        with stays_below(bound(4) + 3 * 68 * MIB, server):  # The guide excludes replies.
            is_refused(r("MGET", *["{l}x"] * 3000))
            is_refused(r("MGET", "a", "b", *["{l}x"] * 3000))
            is_refused(transact(r, ("SET", "{l}new", 1), *[("GET", "{l}x")] * 3000))
        ask(r, "DBSIZE", 3)


@pytest.mark.parametrize("shards", [1, pytest.param(2, marks=pytest.mark.soak)])
def test_a_request_may_have_more_cold_keys_than_can_be_loaded_in_advance(shards):
    count = 60000
    keys = [f"key:{number}" for number in range(count)]
    with Server(maxmemory="1mb", shards=shards, appendfsync="no") as server:
        with server.client(timeout=120) as r:
            ask(r, f"DEBUG POPULATE {count}", "OK")
        with server.restart().client(timeout=120) as r, stays_below(bound(1), server):
            same(r("MGET", *keys), [b"value:%d" % number for number in range(count)])
            same(r("DEL", *keys[1:]), count - 1)
            ask(r, "DBSIZE", 1)


def test_the_results_of_all_shards_share_one_limit():
    keys = [f"key:{number}" for number in range(48)]
    with Server(maxmemory="16mb", shards=16, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        r.pipeline(*[("SETRANGE", key, 99999, "\1") for key in keys])
        with stays_below(bound(16) + 80 * MIB, server):  # The guide excludes replies.
            is_refused(r("MGET", *keys * 100))
        value = r("GET", keys[0])
        assert r("MGET", *keys, *[keys[0]] * 200) == [value] * 248, "one shard may have most of it"


def test_the_sources_of_all_shards_share_one_budget():
    keys, sets = [f"key:{number}" for number in range(1500)], list(range(100))
    with Server(maxmemory="16mb", shards=16, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        for first in range(0, len(keys), 100):
            r.pipeline(*[("SETRANGE", key, 99999, "\1") for key in keys[first:first + 100]])
        r.pipeline(("SADD", "driver", "a" * MIB, "b" * 4000),
                   *[("SADD", key, *[letter * 4000 for letter in "bcdefg"]) for key in sets])
        flush(r)
        with stays_below(bound(16), server):
            is_refused(r("BITOP", "OR", "result", *keys))
            is_refused(r("BITOP", "OR", "result", *keys[:600]))
            same(r("BITOP", "OR", "result", *keys[:200]), 100000)
            same(r("SINTER", "driver", *sets), [b"b" * 4000])


GROW = """for i = ARGV[2] + 1, ARGV[3] + 0 do
    local words = {ARGV[1], KEYS[1], i .. string.rep('x', ARGV[4])}
    if ARGV[1] == 'ZADD' then table.insert(words, 3, i) end
    redis.call(unpack(words))
end"""
COPYING = {  # The keys "a", "b" and "c" are in three shards.
    ("APPEND", 100000): ["COPY a b", "COPY a {a}b", "BITOP NOT b a", "BITOP NOT {a}b a",
                         "EVAL redis.call('SET',KEYS[1],redis.call('GET','a')) 1 b"],
    ("RPUSH", 1000): ["COPY a b", "COPY a {a}b", "SORT a ALPHA STORE b", "SORT a BY c* STORE b"],
    ("RPUSH", 10): ["COPY a b", "SORT a ALPHA STORE b", "SORT a BY c* STORE b"],
    ("SADD", 100): ["SUNIONSTORE b a c", "SDIFFSTORE b a c", "SUNIONSTORE {a}b a {a}c"],
    ("ZADD", 100): ["COPY a b", "ZUNIONSTORE b 2 a c", "ZRANGESTORE b a 0 -1"]}


@pytest.mark.parametrize("adds, size", [
    pytest.param(*kind, marks=[pytest.mark.soak] * (kind[0] != "APPEND"))
    for kind in COPYING])
def test_no_size_of_a_value_takes_its_copies_beyond_the_bound(adds, size):
    """Huge values are refused early. The peak is near the sizes at which the refusals begin."""
    count, replies = 0, []
    with Server(maxmemory="1mb", shards=4, appendfsync="no") as server, \
            server.client(timeout=120) as r:
        same(len({r("OBSERVE", "KEYSHARD", key) for key in "abc"}), 3)
        for mib in 2, 5, 8, 11, 14, 18, 22, 29:
            while count * (size + 40) < mib * MIB:
                more = MIB // 4 // (size + 40)
                same(r("EVAL", GROW, 1, "a", adds, count, count + more, size), None)
                count += more
            replies.append([])
            for words in map(str.split, COPYING[adds, size]):
                for requests in [words], [("MULTI",), ("GET", "c"), words, ("EXEC",)]:
                    with stays_below(bound(1) + count * 10, server):  # the indexes of LevelDB
                        replies[-1].append(r.pipeline(*requests)[-1])
                        flush(r)
                    r("DEL", "b", "{a}b")
    assert not any(isinstance(reply, Error) for reply in replies[0]), replies[0]
    assert all(b"OOM" in reply for reply in replies[-1]), replies[-1]


def test_the_least_budget_is_enough_for_the_examples_of_the_guide_and_stays_in_the_bound():
    strings = "local text = string.rep('x', 2^20) " \
        "for i = 1, ARGV[1] do redis.call('SET', i, text) end return 1"
    with Server(maxmemory="1mb", appendfsync="no") as server, server.client(timeout=120) as r:
        with stays_below(bound(1), server):
            for request, reply in [((PUSH, 1, "list", 300000, "0123456789"), 300000),
                                   ((strings, 0, 35), 1)]:
                same(r("EVAL", *request), reply)
                flush(r)
            is_refused(r("EVAL", strings, 0, 42))
            is_refused(r("EVAL", "local kept = string.rep('k', 2^23) " + strings, 0, 35))
        same(r("SET", "long", b"x" * 35 * MIB), b"OK")


def test_the_subscriptions_of_one_request_have_the_budget():
    with Server(maxmemory="1mb") as server, server.client() as client:
        is_refused(client("SUBSCRIBE", *range(500000)))
        asks(client, ("PUBSUB CHANNELS", []), ("SUBSCRIBE 1", [b"subscribe", b"1", 1]))


@pytest.mark.parametrize("shards", [1, 8])
def test_a_script_can_catch_a_reply_that_is_too_large_for_it(shards):
    script = "redis.call('INCR', 'n') return {redis.pcall(unpack(ARGV)), redis.call('GET', 'n')}"
    too_big = E("ERR The command was executed, but its reply is too big for a script")
    with Server(shards=shards, maxmemory="16mb") as server, server.client() as r:
        asks(r, (("SET", "big", "x" * 1000000), "OK"),
             (("EVAL", script, 0, "MGET", *range(30), *["big"] * 40), [too_big, b"1"]),
             (("XADD", "log", "1-1", "f", "x" * 1000000), b"1-1"),
             (("EVAL", script, 0, "XREAD", "STREAMS", *range(30), *["log"] * 40, *[0] * 70),
              [too_big, b"2"]))


@pytest.mark.parametrize("second", [("INCR", "b"), ("EVAL", "return 1", 1, "a")],
                         ids=["shards", "script"])
def test_a_deferred_command_with_too_large_a_reply_fails_alone(second):
    with Server(maxmemory="1mb", shards=2) as server, server.client(timeout=120) as r:
        same(r("CLIENT", "SETNAME", "x" * MIB), b"OK")
        replies = transact(r, ("INCR", "a"), second, *[("CLIENT", "GETNAME")] * 70, ("PING",))
        same((replies[:2], len(replies[2]), replies[-1]), ([1, 1], MIB, b"PONG"))
        is_refused(replies[-2])
        ask(r, "GET a", b"1")


def test_the_large_reply_of_a_forwarded_write_costs_other_followers_no_memory():
    with Cluster(3, maxmemory="16mb") as cluster, cluster.stable_leaders():
        origin, other = cluster.followers(cluster.leader())
        with stays_below(bound(16), cluster[other]), cluster.client(origin, timeout=120) as r:
            same(r("SET", "v", bytes(MIB)), b"OK")
            assert transact(r, ("INCR", "a"), *[("GET", "v")] * 60) == [1] + [bytes(MIB)] * 60
            cluster.wait_until_equal()
            flush(cluster.client(other))


def test_exec_over_shards_checks_the_memory_for_its_watched_keys_first():
    with Server(maxmemory="16mb", shards=4) as server, server.client(timeout=120) as r, \
            stays_below(bound(16), server):
        same(r("WATCH", *range(200000)), b"OK")
        is_refused(transact(r, ("INCR", "a")))
        same(r("WATCH", *range(60000)), b"OK")
        same(transact(r, ("INCR", "a")), [1])


def test_the_replies_of_commands_without_keys_have_the_limit_on_each_node():
    with Cluster(2, maxmemory="1mb") as nodes, \
            nodes[3 - nodes.leader()].client(timeout=120) as r:
        same(r("CLIENT", "SETNAME", "x" * MIB), b"OK")
        replies = transact(r, ("INCR", "a"), *[("CLIENT", "GETNAME")] * 70, ("INCR", "a"),
                           ("CONFIG", "RESETSTAT"))
        same((replies[0], len(replies[1]), replies[-2:]), (1, MIB, [2, b"OK"]))
        is_refused(replies[-3])
        is_refused(r("COMMAND", "DOCS", *["client"] * 20000))
        same(len(r("ECHO", "x" * 70 * MIB)), 70 * MIB)


@pytest.mark.parametrize("memory_only", ["no", "yes"])
def test_too_large_a_reply_of_a_script_is_an_error(memory_only):
    large = "local s, t = ('x'):rep(2^20), {} for i = 1, 70 do t[i] = s end return t"
    request = ("EVAL", "redis.call('INCR', 'n') " + large, 0)
    with Server(maxmemory="4mb", memory_only=memory_only) as server, server.client() as r:
        is_refused(r("EVAL", large, 0))
        replies = [r(*request), r("ONCE", "token", *request), transact(r, request, ("PING",))]
        for reply in replies:
            is_refused(reply)
        ask(r, "EXISTS n", 0)
