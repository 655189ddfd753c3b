"""Commands on paged lists, sets, hashes and sorted sets: how many pages they load, and what must
hold while a value is only partly in memory. The mode `paged` compares their replies."""

import collections
import time

import pytest

from quoin import Server, is_error, same, wait_for
from resp import Error

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(follower="soak")]

COUNT = 12000  # about 250 leaves in each order
PATH = 3       # pages from the root to a leaf
# Each command, and the number of paths to a leaf that it may load. Sets, hashes and sorted sets
# have a directory of their leaves, which a change may need too.
PATHS = {
    "LINDEX list 7000": 1, "LRANGE list 7000 7009": 2, "LSET list 7000 x": 1, "LPUSH list x": 1,
    "RPUSH list x": 1, "LPOP list": 1, "RPOP list 3": 2, "LMOVE list list LEFT RIGHT": 2,
    "LTRIM list 2 -3": 3, "LPOS list m20": 1, "LPOS list none MAXLEN 10": 1, "LREM list 1 m20": 1,
    "LINSERT list BEFORE m21 x": 2, "LLEN list": 0, "SORT list BY nosort LIMIT 7000 5": 2,
    "SISMEMBER set m7000": 1, "SMISMEMBER set m1 m7000": 2, "SADD set new": 3, "SREM set m5000": 2,
    "SPOP set": 2, "SRANDMEMBER set": 1, "SRANDMEMBER set 3": 3, "SRANDMEMBER set -3": 3,
    "SSCAN set 0": 2, "SINTER set {set}small": 2, "SINTERCARD 2 {set}small set": 2,
    "SDIFF {set}small set": 2,
    "SINTERCARD 1 set LIMIT 3": 1, "SMOVE set other m6000": 2, "OBJECT ENCODING set": 0,
    "HGET hash m7000": 1, "HMGET hash m1 m7000": 2, "HSET hash new 1": 3, "HDEL hash m5000": 2,
    "HINCRBY hash m7000 1": 2, "HRANDFIELD hash 3 WITHVALUES": 3, "HSCAN hash 0": 2,
    "HEXPIRE hash 100000 FIELDS 1 m7000": 2, "HTTL hash FIELDS 1 m7000": 1, "MEMORY USAGE hash": 0,
    "ZSCORE zset m7000": 1, "ZRANK zset m7000": 2, "ZRANGE zset 7000 7009": 2,
    "ZRANGE zset 100 +inf BYSCORE LIMIT 7000 5": 4, "ZCOUNT zset 100 11000": 2,
    "ZADD zset 3000 m7000": 4, "ZINCRBY zset 5000 m100": 4, "ZREM zset m5000": 3, "ZPOPMIN zset": 3,
    "ZPOPMAX zset": 3, "ZREMRANGEBYRANK zset 7000 7001": 4, "ZRANDMEMBER zset 3": 3,
    "ZSCAN zset 0": 2, "ZINTER 2 zset {zset}small": 2, "ZLEXCOUNT lex [m2 (m7": 4,
    "GEOPOS geo m7000": 1, "GEOADD geo 1 1 new": 4,
    "GEOSEARCH geo FROMMEMBER m7000 BYRADIUS 20 km": 5,
}


def fill(client, command, key, count, words):
    for begin in range(0, count, 1000):
        numbers = range(begin, min(begin + 1000, count))
        reply = client(command, key, *[word for number in numbers for word in words(number)])
        assert isinstance(reply, int), reply


def wait_until_paged(server, count):
    wait_for(lambda: server.total("page_index_builds") == count, 120, f"{count} paged values")


def test_a_command_loads_only_the_pages_that_it_touches():
    with Server() as server, server.client(timeout=120) as r:
        fill(r, "RPUSH", "list", COUNT, lambda n: [f"m{n}"])
        fill(r, "SADD", "set", COUNT, lambda n: [f"m{n}"])
        fill(r, "HSET", "hash", COUNT, lambda n: [f"m{n}", n])
        fill(r, "ZADD", "zset", COUNT, lambda n: [n, f"m{n}"])
        fill(r, "ZADD", "lex", COUNT, lambda n: [0, f"m{n}"])
        fill(r, "GEOADD", "geo", COUNT, lambda n: [n % 100, n // 100 / 2, f"m{n}"])
        for small in ("{set}small", "{zset}small"):  # Between shards, whole values are copied.
            r("SADD", small, "m1", "m7000")
        # Only now, because the pages would otherwise depend on when the conversion has begun.
        same(r("CONFIG", "SET", "paged-value-min", "50kb"), b"OK")
        wait_until_paged(server, 6)
        loads = {}
        for command in PATHS:
            with server.leader.client(timeout=120) as leader:
                same(leader("DEBUG", "RELOAD"), b"OK")
            before = server.total("page_loads")
            reply = r(*command.split())
            assert not isinstance(reply, Error), f"{command}: {reply}"
            loads[command] = server.total("page_loads") - before
        same({command: count for command, count in loads.items()
              if count > PATHS[command] * PATH or (count == 0) != (PATHS[command] == 0)}, {})


def test_random_members_do_not_prefer_pages_that_are_in_memory():
    with Server(paged_value_min=1, page_max_elements=4) as server, server.client(timeout=120) as r:
        fill(r, "SADD", "set", 400, lambda n: [f"{n:03}"])
        wait_until_paged(server, 1)
        drawn = []
        for _ in range(60):
            with server.leader.client(timeout=120) as leader:
                same(leader("DEBUG", "RELOAD"), b"OK")
            r("SMISMEMBER", "set", *[f"{n:03}" for n in range(100)])
            drawn.append(int(r("SRANDMEMBER", "set")))
        # 15 are expected. More than 38 have a chance below 1 in 10^9.
        assert sum(number < 100 for number in drawn) <= 38, drawn
        same(len(set(r("SRANDMEMBER", "set", 90))), 90)
        popped = r("SPOP", "set", 150)
        same(sorted(popped + r("SMEMBERS", "set")), [b"%03d" % n for n in range(400)])


def test_a_scan_misses_no_member_while_its_value_gets_and_loses_its_index():
    with Server(page_max_elements=4) as server, server.client(timeout=120) as r:
        fill(r, "SADD", "set", 600, lambda n: [f"m{n}"])
        seen, cursor = collections.Counter(), b"0"
        leader = server.leader_of("set")  # The followers may load the value, too.
        for size, paged in ((0, 0), (1, 1), (0, 0), (1, 1)):
            same(r("CONFIG", "SET", "paged-value-min", size), b"OK")
            wait_for(lambda: r("SISMEMBER", "set", "m1")
                     and int(leader.info()["paged_values"]) == paged, 60, "the conversion")
            cursor, members = r("SSCAN", "set", cursor, "COUNT", 100)
            seen.update(members)
            assert cursor != b"0"
        while cursor != b"0":
            r("SADD", "set", f"added{len(seen)}", f"m{len(seen)}x")
            cursor, members = r("SSCAN", "set", cursor, "COUNT", 100)
            seen.update(members)
        same([n for n in range(600) if b"m%d" % n not in seen], [])


def test_commands_that_use_only_the_head_see_no_expired_field():
    with Server(paged_value_min=1, page_max_elements=4) as server, server.client(timeout=120) as r:
        with server.leader.client() as leader:
            same(leader("DEBUG", "SET-ACTIVE-EXPIRE", 0), b"OK")
        looks = [("HLEN h", 10, 90), ("EXISTS h", 100, 0), ("SET h v NX", 100, b"OK")]
        for built, (command, count, reply) in enumerate(looks, 1):
            r("DEL", "h")
            fill(r, "HSET", "h", 100, lambda n: [n, n])
            wait_until_paged(server, built)
            r("HPEXPIRE", "h", 1, "FIELDS", count, *range(count))
            time.sleep(0.01)  # no command may look at the fields before they have expired
            same(r(*command.split()), reply)


def test_requests_wait_until_expired_fields_in_very_many_pages_are_deleted():
    count, padding = 2500, "x" * 15000  # Each page has a field that expires, and one that stays.
    with Server(maxmemory="4mb", appendfsync="no") as server, server.client(timeout=120) as r:
        with server.leader.client() as leader:
            same(leader("DEBUG", "SET-ACTIVE-EXPIRE", 0), b"OK")
        fill(r, "HSET", "h", count, lambda n: [f"{n:04}", "", f"{n:04}-kept", padding])
        wait_until_paged(server, 1)
        # On a slow machine, the last of these commands delete their fields at once.
        at = int(r("TIME")[0]) + 2
        for first in range(0, count, 500):
            r("HEXPIREAT", "h", at, "FIELDS", 500, *(f"{n:04}" for n in range(first, first + 500)))
        wait_for(lambda: int(r("TIME")[0]) > at, 60, "the expiry")
        with server.client(timeout=120) as script, server.client(timeout=120) as transaction:
            script.send("EVAL", "return redis.call('hlen', KEYS[1])", 1, "h")
            transaction.send_raw(b"MULTI\r\nHINCRBY h 0007 1\r\nHDEL h 0007\r\nEXEC\r\n")
            same(r("HEXISTS", "h", "0001"), 0)
            same(script.read(), count)
            same([transaction.read() for _ in range(4)][-1], [1, 1])


def test_work_that_does_not_fit_is_refused_and_searches_need_no_memory():
    count, padding = 5000, "x" * 8000  # 40 MB; a command may use 32 MB
    with Server(maxmemory="4mb") as server, server.client(timeout=120) as r:
        fill(r, "RPUSH", "list", count, lambda n: [f"{n}{padding}"])
        wait_until_paged(server, 1)
        for command in ("LRANGE list 0 -1", "COPY list copy", "DUMP list", "SORT list ALPHA",
                        "LMOVEM list copy LEFT LEFT COUNT 4999 BULK", "RPOP list 4999"):
            is_error(r(*command.split()), "OOM…")
        same(r.pipeline(("LLEN", "list"), ("EXISTS", "copy")), [count, 0])
        same(r("LPOS", "list", f"{count - 1}{padding}"), count - 1)
        same(r("LINSERT", "list", "AFTER", f"{count - 2}{padding}", "new"), count + 1)
        same(r("LREM", "list", 0, "new"), 1)
