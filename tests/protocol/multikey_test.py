"""Commands whose keys are in several shards (src/exec/multikey): they act as with one shard.

`differential.py --shards 16` compares their replies with those of Redis. This file compares what
the reference cannot show: newer commands, events and hits. It also tests their waits and limits.
"""

import os
import random
import re
import threading

import pytest

from all_types import read_value
from cluster import Cluster
from options import OPTIONS
from quoin import E, Server, ask, asks, parse_info, same, shard_of, wait_for
from resp import NULL_ARRAY, Error, Set, typed

pytestmark = pytest.mark.quoin_only

SHARDS = 16
ROUNDS = 2000 if OPTIONS.soak else 40
KEYS = ["a", "b", "c", "d"]
FAR_MS = 4102444800000


# --- Beside one shard -------------------------------------------------------------------------

FILLERS = {
    "string": "SET {key} {n}", "list": "RPUSH {key} 1 {n} 3", "short": "RPUSH {key} {n}",
    "set": "SADD {key} 1 {n}", "zset": "ZADD {key} 1 1 {n} 2 3 {n}", "hash": "HSET {key} f {n}",
    "hll": "PFADD {key} 1 {n}", "geo": "GEOADD {key} 1 1 1 1.0{n} 1 2", "none": "DEL {key}",
    "stream": "XADD {key} {n}-1 f v; XGROUP CREATE {key} g 0",
}

# (the types that the keys mostly have, commands). K is a key, and N a small number.
COMMANDS = [
    ("string", ["MGET K K K K", "MSET K N K N K N", "MSET K N K N K", "MSETNX K N K N",
                "MSETEX 2 K N K N KEEPTTL", "MSETEX 2 K N K N NX PXAT 1", "LCS K K IDX",
                f"MSETEX 2 K N K N XX PXAT {FAR_MS}", "MSETEX 2 K N K N EX x", "BITOP XOR K K K",
                "BITOP NOT K K", "BITOP NOT K K K", "DEL K K K", "UNLINK K K", "EXISTS K K K",
                "TOUCH K K"]),
    ("string list set zset hash stream",
     ["RENAME K K", "RENAMENX K K", "COPY K K", "COPY K K REPLACE", "COPY K K DB 1 REPLACE",
      "COPY K K DB 99", "MIGRATE h 1 K 0 1 KEYS K K"]),
    ("list short", ["LMOVE K K LEFT RIGHT", "LMOVE K K RIGHT LEFT", "LMOVE K K UP LEFT",
                    "RPOPLPUSH K K", "LMOVEM K K LEFT LEFT COUNT N OBO", "LMOVEM K K LEFT RIGHT",
                    "LMOVEM K K RIGHT LEFT EXACTLY N BULK", "LMOVEM K K RIGHT RIGHT COUNT N OBO",
                    "BLMOVEM K K LEFT RIGHT 0.001 EXACTLY N BULK", "BRPOPLPUSH K K 0.001",
                    "BLMOVE K K LEFT LEFT 0.001", "BLPOP K K K 0.001", "BRPOP K K x",
                    "LMPOP 3 K K K RIGHT COUNT N", "BLMPOP 0.001 2 K K LEFT", "LMPOP 2 K K UP",
                    "LMPOP 2 K LEFT"]),
    ("list set zset string hash",
     ["SORT K DESC STORE K", "SORT K BY w* GET # GET h*->f LIMIT 1 2", "SORT_RO K BY h*->f ALPHA",
      "SORT K BY nosort GET w* STORE K", "SORT K GET w* STORE w1", "SORT K BY w* LIMIT x 1"]),
    ("set", ["SMOVE K K 1", "SMOVE K K N", "SINTER K K", "SUNION K K K", "SDIFF K K",
             "SINTERSTORE K K K", "SUNIONSTORE K K K", "SDIFFSTORE K K K", "SINTERCARD 2 K K",
             "SUNIONCARD 2 K K APPROX", "SDIFFCARD 2 K K LIMIT x"]),
    ("zset set", ["ZUNION 2 K K WITHSCORES", "ZINTER 2 K K WEIGHTS 1 x", "ZDIFF 2 K K",
                  "ZUNIONSTORE K 2 K K WEIGHTS N 2", "ZINTERSTORE K 2 K K", "ZDIFFSTORE K 2 K K",
                  "ZINTERCARD 2 K K", "ZRANGESTORE K K 0 N", "ZRANGESTORE K K 5 N BYSCORE",
                  "ZMPOP 2 K K MAX COUNT N", "BZMPOP 0.001 2 K K MIN", "BZPOPMIN K K 0.001",
                  "BZPOPMAX K K K 0.001"]),
    ("geo", ["GEOSEARCHSTORE K K FROMMEMBER 1 BYRADIUS N km STOREDIST", "GEOSEARCHSTORE K K ASC "
             "ASC ASC ASC ASC", "GEORADIUS K 1 1 N km STORE K", "GEORADIUS K 9 9 1 km STORE K",
             "GEORADIUSBYMEMBER K N 9 km STOREDIST K STORE K"]),
    ("hll", ["PFCOUNT K K", "PFMERGE K K K"]),
    ("stream", ["XREAD COUNT N STREAMS K K 0 N", "XREAD BLOCK 1 STREAMS K K $ +",
                "XREAD STREAMS K K 0 x", "XREADGROUP GROUP g c STREAMS K K > >",
                "XREADGROUP GROUP g c BLOCK 1 STREAMS K K > >",
                "XREADGROUP GROUP g d STREAMS K K > 0", "XREADGROUP GROUP h c STREAMS K K > >"]),
]


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(shards=SHARDS, appendfsync="no")


def draw_round(chance):
    """Returns the requests that fill the keys, and some commands for them."""
    types, templates = chance.choice(COMMANDS)
    fill = ["FLUSHALL", "MSET w1 9 w2 4 w3 6", "HSET h2 f 7", "HSET h3 g 1"]
    for key in KEYS:
        kind = chance.choice(types.split() if chance.random() < 0.7 else [*FILLERS, *["none"] * 9])
        fill += FILLERS[kind].format(key=key, n=chance.randint(1, 4)).split("; ")
        fill += [f"PEXPIREAT {key} {FAR_MS + chance.randrange(9)}"] * (chance.random() < 0.4)
    commands = [[chance.choice(KEYS) if word == "K" else chance.randint(1, 4) if word == "N"
                 else word for word in template.split()]
                for template in chance.sample(templates, min(6, len(templates)))]
    return [request.split() for request in fill], commands


def draw_keys(chance, template, keys):
    return " ".join(chance.choice(keys) if word == "K" else word for word in template.split())


class Observed:
    """Executes commands, and returns all that clients can see of them."""

    def __init__(self, server):
        self.client = server.client()
        self.stats = server.client()
        self.listener = server.client()
        self.listener("PSUBSCRIBE", "__keyevent@*")

    def events(self):
        """The events of different shards may arrive in any order, but not after their reply."""
        self.client("PUBLISH", "__keyevent@end", "")
        return list(iter(lambda: self.listener.read()[2:], [b"__keyevent@end", b""]))

    def hits(self):
        info = parse_info(self.stats("INFO", "stats"))
        return [int(info["keyspace_hits"]), int(info["keyspace_misses"])]

    def run(self, requests, counts):
        self.events()
        before = self.hits()
        replies = [self.client(*request) for request in requests]
        replies = [Set(sorted(reply)) if isinstance(reply, Set) else reply for reply in replies]
        hits = [after - earlier for after, earlier in zip(self.hits(), before)]
        events = self.events()
        return typed(replies), (events, hits) if counts else None

    def data(self):
        found = {}
        for database in (1, 0):
            for key in self.stats.pipeline(["SELECT", database], ["KEYS", "*"])[1]:
                kind, expiry = self.stats.pipeline(["TYPE", key], ["PEXPIRETIME", key])
                found[database, key] = kind, expiry, read_value(self.stats, key, kind)
        return found


def wrap(chance, command):
    form = chance.choice(["plain", "plain", "multi", "script", "once"])
    if form == "multi":
        return [["MULTI"], command, ["EXEC"]]
    if form == "script":
        return [["EVAL", "return redis.pcall(unpack(ARGV))", 0, *command]]
    return [["ONCE", chance.getrandbits(64), *command] if form == "once" else command]


def has_comparable_counts(command, requests):
    """Several streams are counted and reported one after the other. In a script, one shard does not
    count the hit of a source that is also the destination."""
    keys = [word for word in command if word in KEYS]
    return not command[0].startswith("XREAD") and (requests[0][0] != "EVAL" or
                                                   len(set(keys)) == len(keys))


def test_replies_data_events_and_hits_are_those_of_one_shard():
    settings = {"notify_keyspace_events": "EAmn", "appendfsync": "no"}
    with Server(shards=1, **settings) as one, Server(shards=SHARDS, **settings) as many:
        pair = [Observed(one), Observed(many)]
        assert len({shard_of(key, SHARDS) for key in KEYS}) == len(KEYS)
        for number in range(ROUNDS):
            chance = random.Random(number)
            fill, commands = draw_round(chance)
            protocol = chance.choice([2, 3])
            for observed in pair:
                observed.client.pipeline(["HELLO", protocol], *fill)
            for command in commands:
                requests = wrap(chance, command)
                counts = has_comparable_counts(command, requests)
                expected, found = (observed.run(requests, counts) for observed in pair)
                assert found == expected, f"{fill}\n{requests}\n{found}\n{expected}"
            expected, found = (observed.data() for observed in pair)
            assert found == expected, f"{fill}\n{commands}\n{found}\n{expected}"


def test_pfcount_caches_its_result_in_a_transaction_over_shards(r):
    r.pipeline(["PFADD", "a", 1, 2], ["PFADD", "b", 1, 2], ["PFADD", "c", 1, 2], ["PFCOUNT", "c"])
    same(r.pipeline(["MULTI"], ["GET", "d"], ["PFCOUNT", "a"], ["EXEC"])[3], [None, 2])
    ask(r, ["EVAL", "redis.call('GET', 'd') return redis.call('PFCOUNT', 'b')", 2, "d", "b"], 2)
    same(r("MGET", "a", "b"), [r("GET", "c")] * 2)


# --- Time -------------------------------------------------------------------------------------

def now_ms(client):
    seconds, micros = map(int, client("TIME"))
    return seconds * 1000 + micros // 1000


def test_a_script_sees_keys_with_the_same_expiry_together_or_not_at_all(r):
    script = """local first = redis.call(ARGV[1], 'b', unpack(ARGV, 2))
                for i = 1, 2e7 do end
                return {first, redis.call(ARGV[1], 'a', unpack(ARGV, 2))}"""
    for keys, fill, expire, test in (
            (["c", "d"], "SET {} 1", "PEXPIREAT {} {}", "EXISTS"),
            (["b", "c"], "SET {} 1", "PEXPIREAT {} {}", "DEL"),
            (["b", "a"], "SET {} 1", "PEXPIREAT {} {}", "PTTL"),
            (["b", "c"], "HSET {} f 1 g 1", "HPEXPIREAT {} {} FIELDS 1 f", "HEXISTS f")):
        due_ms = now_ms(r) + 60
        r.pipeline(["DEL", "a", "b"], *[line.format(key, due_ms).split() for line in (fill, expire)
                                        for key in "ab"])
        first, second = r("EVAL", script, len(keys), *keys, *test.split())
        same(first, second)


def test_all_shards_compute_an_expiry_from_the_same_time(r):
    script = """redis.call('SET', 'a', 1, 'EX', 100) redis.call('GET', 'c') for i = 1, 2e6 do end
                redis.call('SET', 'b', 1, 'EX', 100)
                return {redis.call('PTTL', 'a'), redis.call('PTTL', 'b')}"""
    ask(r, ["EVAL", script, 0], [100000, 100000])
    same(r("PEXPIRETIME", "a"), r("PEXPIRETIME", "b"))


def test_a_ttl_begins_when_its_request_has_got_its_locks():
    with Server(shards=SHARDS, busy_reply_threshold=60000, forward_timeout=60000) as server, \
            server.client() as r, server.client() as holder, server.client() as waiter:
        holder.send("EVAL", "redis.call('MSET', 'a', 1, 'b', 1) while true do end", 2, "a", "b")
        wait_for(lambda: server.total("txn_locks") == 2)
        waiter.send("MSETEX", 2, "a", 2, "b", 2, "EX", 100)
        assert not waiter.has_input(0.2)
        unlocked_ms = now_ms(r)
        wait_for(lambda: r("SCRIPT", "KILL") == b"OK")
        same(waiter.read(), 1)
        assert r("PEXPIRETIME", "b") >= unlocked_ms + 100000 - 100


# --- Large values -----------------------------------------------------------------------------

def test_long_work_and_long_values_give_the_same_results(r):
    members = [f"member-{number}" for number in range(20000)]
    r.pipeline(["SADD", "a", *members], ["SADD", "b", *members[15000:], "x"],
               ["RPUSH", "list", *members], ["SET", "s", "ab" * 1500], ["SET", "t", "ba" * 1500])
    asks(r, ("SUNIONSTORE c a b", 20001), ("SINTERCARD 2 a b", 5000), ("RENAME c d", "OK"),
         ("SCARD d", 20001), ("LCS s t LEN", 2999), ("SORT list ALPHA STORE c", 20000),
         ("LINDEX c 1", b"member-1"))
    same(r("LMOVEM", "list", "e", "LEFT", "RIGHT", "COUNT", 9000, "BULK"), r("LRANGE", "e", 0, -1))
    ask(r, "LLEN list", 11000)


@pytest.mark.full
@pytest.mark.modes(follower="soak", shards="soak")
def test_a_set_that_is_too_large_for_one_command_is_probed_but_not_copied():
    too_much = E("OOM the command needs more of a large value at once than maxmemory allows; …")
    with Server(shards=SHARDS, appendfsync="no", maxmemory="1mb") as server, \
            server.client(timeout=120) as r:
        for _ in range(35):
            r.pipeline(*[["SADD", "a", os.urandom(1 << 14)] for _ in range(64)])
        wait_for(lambda: isinstance(r("DUMP", "a"), Error), 60, "a paged value")
        asks(r, ("SADD b x", 1), ("SINTERCARD 2 b a", 0), ("SDIFFSTORE d b a", 1),
             ("SUNION a b", too_much))


# For each type: what adds an element, and other changes. K is a key, N a number, and M a text.
EDITS = {
    "list": ["RPUSH K M", "LPOP K 3", "LSET K 1 M", "LRANGE K 2 4"],
    "hash": ["HSET K N M", "HDEL K N N", f"HPEXPIREAT K {FAR_MS} FIELDS 1 N", "HGET K N"],
    "set": ["SADD K N M", "SREM K N N", "SISMEMBER K N"],
    "zset": ["ZADD K N M", "ZPOPMIN K 2", "ZRANGE K 2 4"],
    "stream": ["XADD K N-* f M", "XTRIM K MAXLEN 0", "XGROUP CREATE K N 0", "XRANGE K - + COUNT 2"],
    "string": ["APPEND K M", "SETBIT K 900000 1", "SETRANGE K N M", "GETRANGE K 4090 4100"],
}
AROUND_RENAMES = [*["RENAME K K"] * 5, "RENAMENX K K", "DEL K",
                  f"PEXPIREAT K {FAR_MS}", "PERSIST K"]


def draw_edit(chance, template):
    draw = {"K": lambda: chance.choice(KEYS), "N": lambda: chance.randrange(1, 60),
            "M": lambda: f"{chance.randrange(1000):0{chance.choice([3, 700, 1500])}}"}
    return [re.sub(r"^[KNM]\b", lambda match: str(draw[match[0]]()), word)
            for word in template.split()]


@pytest.mark.modes(follower=None, shards="full")
@pytest.mark.parametrize("paging", [{}, dict(paged_value_min=1, page_max_elements=4)],
                         ids=["whole", "paged"])
def test_values_that_are_renamed_as_rows_are_those_of_one_shard(paging):
    """Also if the same transaction changes them before and after."""
    settings = {"notify_keyspace_events": "EAmnoc", "appendfsync": "no", **paging}
    with Server(shards=1, **settings) as one, Server(shards=SHARDS, **settings) as many:
        pair = [Observed(one), Observed(many)]
        for number in range(200 if OPTIONS.soak else 12):
            chance, edits = random.Random(number), list(EDITS.values())[number % len(EDITS)]
            fill = [draw_edit(chance, edits[0].replace("N-*", f"1-{at}")) for at in range(1, 120)]
            for observed in pair:
                observed.client.pipeline(["FLUSHALL"], *fill)
            for _ in range(6):
                commands = [draw_edit(chance, chance.choice(edits + AROUND_RENAMES))
                            for _ in range(chance.choice([1, 3, 9]))]
                commands += [["DBSIZE"]] * (chance.random() < 0.1)  # It locks whole shards.
                requests = [["DEBUG", "RELOAD"]] * (chance.random() < 0.3)
                requests += [["MULTI"], *commands, ["EXEC"]]
                expected, found = (observed.run(requests, True) for observed in pair)
                assert found == expected, (number, commands)
            for _ in range(2):
                assert pair[0].data() == pair[1].data(), number
                ask(pair[1].client, "DEBUG RELOAD", "OK")


def test_commands_with_small_and_large_sources_have_the_results_of_one_shard():
    """The sums of these scores depend on the order in which the sources are visited."""
    templates = ["SINTER K K K", "SDIFF K K K", "SINTERCARD 2 K K", "SDIFFCARD 3 K K K",
                 "SINTERSTORE K K K", "SDIFFSTORE K K K", "ZINTER 4 K K K K WITHSCORES",
                 "ZINTER 2 K K AGGREGATE MIN WITHSCORES", "ZDIFF 2 K K WITHSCORES",
                 "ZINTERCARD 3 K K K", "ZINTERSTORE K 3 K K K WEIGHTS 0.1 3 1e16",
                 "ZDIFFSTORE K 2 K K", "RENAME K K", "RENAMENX K K", "COPY K K REPLACE"]
    with_limit = ["SINTERCARD 2 K K LIMIT {}", "SDIFFCARD 3 K K K LIMIT {}",
                  "SUNIONCARD 2 K K LIMIT {}", "ZINTERCARD 3 K K K LIMIT {}",
                  "SORT K BY none LIMIT 2 {} GET # GET w* STORE K",
                  "SORT K GET w* BY none DESC GET asc LIMIT {} 3 GET # STORE K"]
    settings = {"notify_keyspace_events": "EAmnoc", "appendfsync": "no"}
    with Server(shards=1, **settings) as one, Server(shards=SHARDS, **settings) as many:
        pair = [Observed(one), Observed(many)]
        for number in range(ROUNDS // 2):
            chance, fill = random.Random(number), [["FLUSHALL"]]
            kinds = chance.choice([["SADD"], ["ZADD"], ["SADD", "ZADD", "ZADD", "RPUSH"]])
            for key in KEYS:
                count = chance.choice([0, 3, 3, 40, 70, 70, 71, 200])
                members = [0, 1, *(f"{n:0400}" for n in chance.sample(range(200), count))]
                if (kind := chance.choice(kinds)) == "ZADD":
                    members = [word for member in members for word in
                               (chance.choice([0.1, 0.2, 0.3, 1e16, -1e16]), member)]
                fill += [[kind, key, *members]] * (count > 0)
            for observed in pair:
                observed.client.pipeline(["HELLO", 3], *fill)
            limited = [text.format(chance.choice([0, 1, 3, 8, 20, 100])) for text in with_limit]
            for template in limited[:4] + chance.sample(templates + limited[4:] * 2, 10):
                command = draw_keys(chance, template, KEYS).split()
                expected, found = (observed.run([command], True) for observed in pair)
                assert found == expected, (number, command)
            assert pair[0].data() == pair[1].data(), number


@pytest.mark.modes(follower=None, shards=None)
def test_a_small_and_a_huge_source_cost_about_the_small_one():
    commands = ["SINTER a b", "SINTERCARD 2 b a", "SDIFF a b", "SDIFFCARD 2 a b",
                "SINTERSTORE e b a", "SDIFFSTORE e a b", "SINTER b missing", "ZINTER 2 c a",
                "ZINTERCARD 3 b c a", "ZDIFF 2 a c", "ZINTERSTORE e 2 a c", "ZDIFFSTORE e 2 a c",
                "RENAMENX b a", "COPY c a", "SINTERCARD 2 b d LIMIT 2", "ZINTERCARD 2 c b LIMIT 2",
                "SDIFFCARD 2 b a LIMIT 2", "SUNIONCARD 2 a b LIMIT 5",
                "SORT c BY none LIMIT 3 5 GET w*", "SORT l BY none DESC LIMIT 3 5 GET w*"]

    def count_loads(server, client, command):
        client("DEBUG", "RELOAD")
        before = server.total("page_loads")
        assert not isinstance(client(*command.split()), Error)
        return server.total("page_loads") - before

    def measure(shards):
        with Server(shards=shards, appendfsync="no", paged_value_min=20000, page_max_elements=8) \
                as server, server.client() as r:
            members = [f"m{number:010}" for number in range(4000)]
            r.pipeline(["SADD", "a", members[7], "x"], ["SADD", "b", *members],
                       ["SADD", "d", *members], ["RPUSH", "l", *members],
                       ["ZADD", "c", *(word for member in members for word in (1, member))])
            wait_for(lambda: server.total("page_index_builds") == 4, 60, "page indexes")
            return [count_loads(server, r, command) for command in commands]
    for command, one, many in zip(commands, measure(1), measure(SHARDS)):
        assert many <= 2 * one + 10, command  # Each large value has 500 pages.


def test_only_a_command_that_copies_more_than_128_mib_is_refused():
    too_large = E("ERR the request is too large for a transaction over several shards: a command "
                  "would copy more than 128 MiB; …")
    with Server(shards=SHARDS, appendfsync="no") as server, server.client() as r:
        asks(r, (["SETRANGE", "a", 128 << 20, "x"], (128 << 20) + 1), ("COPY a b", too_large),
             ("MULTI", "OK"), ("SET c 1", "QUEUED"), ("BITOP OR b a", "QUEUED"))
        assert isinstance(r("EXEC"), Error)
        asks(r, ("EXISTS a b c", 1), ("RENAME a b", "OK"), (["GETRANGE", "b", -2, -1], b"\0x"),
             ("SET a small", "OK"), ("RENAME a b", "OK"), ("GET b", b"small"))


@pytest.mark.full
def test_a_change_above_the_limit_of_a_transaction_gets_an_error_that_names_this_limit():
    too_large = ("EXECABORT Transaction discarded because of: ERR the request is too large for a "
                 "transaction over several shards: its changes in one shard exceed 128 MiB…")
    with Server(shards=SHARDS, appendfsync="no") as server, server.client() as r:
        asks(r, ("MULTI", "OK"), ("SET a 1", "QUEUED"),
             (["SET", "b", b"x" * (128 << 20)], "QUEUED"), ("EXEC", E(too_large)),
             ("EXISTS a b", 0))


def test_moves_and_ranges_do_not_load_paged_values():
    with Server(shards=2, appendfsync="no", paged_value_min=1, page_max_elements=4) as server:
        with server.client() as r:
            for key in ("{a}", "{b}"):
                r.pipeline(["RPUSH", key + "l", *range(4000)], ["SADD", key + "s", *range(4000)],
                           ["ZADD", key + "z", *(number // 2 for number in range(8000))])
            assert shard_of("a", 2) != shard_of("b", 2)
            wait_for(lambda: server.total("page_index_builds") >= 6, 30, "page indexes")
            for leader in server.leaders:
                with leader.client() as client:
                    client("DEBUG", "RELOAD")
            before = server.total("page_faults")
            asks(r, ("LMOVE {a}l {b}l LEFT RIGHT", b"0"), ("SMOVE {a}s {b}s 7", 1),
                 ("ZRANGESTORE {b}z {a}z 10 12", 3), ("BLPOP {b}x {a}l 0", [b"{a}l", b"1"]),
                 ("LMOVE {a}l {b}l RIGHT LEFT", b"3999"), ("SCARD {a}s", 3999), ("LLEN {b}l", 4002))
            assert server.total("page_faults") - before < 100  # Each value has 1,000 pages.


def test_migrate_sends_the_keys_of_all_shards(r):
    with Server(shards=1, appendfsync="no") as target, target.client() as there:
        migrate = ["MIGRATE", "127.0.0.1", target.port, "", 0, 30000]
        asks(r, ([*migrate, "KEYS", *KEYS], "NOKEY"), ("MSET a 1 b 2 c 3", "OK"),
             ([*migrate, "COPY", "KEYS", "b", "d"], "OK"), ("EXISTS a b c", 3),
             ([*migrate, "KEYS", *KEYS], E("ERR Target instance replied with error: BUSYKEY…")),
             ("MGET a b c", [None, b"2", None]), ([*migrate, "REPLACE", "KEYS", *KEYS], "OK"),
             ("DBSIZE", 0))
        ask(there, "MGET a b c", [b"1", b"2", b"3"])


def test_sort_with_patterns_needs_the_right_to_read_all_keys(server, r):
    asks(r, ("RPUSH a 1", 1), ("SET w1 secret", "OK"), ("SORT a GET w*", [b"secret"]),
         ("ACL SETUSER sorter on nopass +@all ~a", "OK"))
    with server.client() as client:
        asks(client, ("AUTH sorter x", "OK"), ("SORT a", [b"1"]))
        assert isinstance(client("SORT", "a", "GET", "w*"), Error)
    ask(r, "ACL DELUSER sorter", 1)


# --- Blocking ---------------------------------------------------------------------------------

def count_blocked(server):
    """An origin counts its client in blocked_clients before the leader has blocked the request."""
    return server.total("blocked_requests", "clients")


def park(server, *requests):
    """Returns a client for each request. They are blocked one after the other."""
    clients = []
    for number, request in enumerate(requests, count_blocked(server) + 1):
        clients.append(server.client())
        clients[-1].send(*request.split())
        wait_for(lambda count=number: count_blocked(server) == count, 30, "a blocked client")
    return clients


def finish(server, *clients):
    for client in clients:
        client.close()
    wait_for(lambda: count_blocked(server) == 0, 30, "the end of all waits")


def test_each_blocking_command_is_served_before_the_next_request(server, r):
    entries = [[b"c", [[b"1-1", [b"f", b"v"]]]]]
    for request, push, reply, check, left in (
            ("BRPOP a b c 0", "RPUSH c v", [b"c", b"v"], "EXISTS c", 0),
            ("BLMPOP 0 2 c a LEFT", "RPUSH c v", [b"c", [b"v"]], "EXISTS c", 0),
            ("BLMOVE c a LEFT LEFT 0", "RPUSH c v", b"v", "EXISTS c", 0),
            ("BZPOPMIN a c 0", "ZADD c 1 v", [b"c", b"v", b"1"], "EXISTS c", 0),
            ("XREAD BLOCK 0 STREAMS a c $ $", "XADD c 1-1 f v", entries, "DEL c", 1)):
        client, = park(server, request)
        asks(r, ("SET c 1", "OK"), ("DEL c", 1))  # Another type does not end the wait.
        same(r.pipeline(push.split(), check.split())[1], left)
        same(client.read(), reply)
        finish(server, client)
        r("FLUSHALL")


def test_clients_are_served_in_their_order_whatever_their_shards(server, r):
    clients = park(server, "BLPOP a c 0", "BLPOP c 0", "BLMOVE c d LEFT LEFT 0", "BLPOP c b 0")
    wait_for(lambda: server.info("clients")["blocked_clients"] == "4", 30, "blocked_clients")
    asks(r, ("MULTI", "OK"), ("RPUSH a x", "QUEUED"), ("DEL a", "QUEUED"), ("EXEC", [1, 1]))
    ask(r, "RPUSH c 1 2 3 4 5", 5)
    ask(r, "BLPOP c b 0", [b"c", b"5"])
    same([client.read() for client in clients], [[b"c", b"1"], [b"c", b"2"], b"3", [b"c", b"4"]])
    finish(server, *clients)


def test_a_chain_of_blocked_clients_ends_before_the_next_command(server, r):
    def move(source, target):
        return f"BLMOVE {source} {target} LEFT RIGHT 0"
    pushes = (["RPUSH a x"], ["MULTI", "SET d 1", "RPUSH a x", "DEL d", "EXEC"],
              ["RPUSH d x", "RENAME d a"],
              ["MULTI", "DBSIZE", "SET b 1", "DEL b", "RPUSH a x", "EXEC"])
    for waits, end in (([move("a", "b"), move("b", "a")], "a"), ([move("a", "b")], "b"),
                       ([move("a", "{a}2"), move("{a}2", "b"), move("b", "c")], "c"),
                       ([move("a", "b"), move("b", "{b}2")], "{b}2")):
        for push in pushes:
            clients = park(server, *waits)
            replies = r.pipeline(*map(str.split, push), ["LRANGE", end, 0, -1], ["KEYS", "*"])
            assert replies[-2:] == [[b"x"], [end.encode()]], (waits, push)
            same([client.read() for client in clients], [b"x"] * len(waits))
            finish(server, *clients)
            r("FLUSHALL")


def test_pipelines_that_wake_clients_have_the_results_of_one_shard():
    """Each push has one element. Several ones would begin chains that run at the same time."""
    keys = ["a", "{a}2", "b", "c"]
    waits = ["BLMOVE K K LEFT RIGHT 0"] * 3 + ["BLPOP K K 0", "BLMPOP 0 2 K K RIGHT"]
    actions = [["RPUSH K x"], ["LPUSH K y"], ["LMOVE K K LEFT LEFT"], ["LPOP K"],
               ["MULTI", "INCR d", "RPUSH K z", "EXEC"]]

    def play(server, blocked, pipeline):
        clients = park(server, *blocked)
        with server.client() as r:
            replies = r.pipeline(*map(str.split, pipeline))
            r.pipeline(*[["RPUSH", key, "end"] for key in keys for _ in clients])  # serves the rest
            replies += [client.read() for client in clients]
            finish(server, *clients)
            r("FLUSHALL")
        return replies
    with Server(shards=1, appendfsync="no") as one, Server(shards=SHARDS, appendfsync="no") as many:
        for number in range(ROUNDS // 2):
            chance = random.Random(number)
            blocked = [draw_keys(chance, chance.choice(waits), keys) for _ in range(4)]
            pipeline = [draw_keys(chance, template, keys) for _ in range(4) for template in
                        (*chance.choice(actions), "LRANGE K 0 -1", "LRANGE K 0 -1")]
            expected, found = (play(server, blocked, pipeline) for server in (one, many))
            assert found == expected, (blocked, pipeline)


def test_each_push_of_a_pipeline_serves_its_own_clients(server, r):
    clients = park(server, "BLPOP a b 0", "BLPOP c b 0", "BLMOVE b d LEFT LEFT 0")
    same(r.pipeline(["RPUSH", "b", 1, 2, 3], ["LLEN", "d"], ["RPUSH", "a", 4]), [3, 1, 1])
    same([client.read() for client in clients], [[b"b", b"1"], [b"b", b"2"], b"3"])
    finish(server, *clients)


def test_a_client_that_needs_more_elements_lets_the_next_one_pass(server, r):
    many, one = park(server, "BLMOVEM a b LEFT RIGHT 0 EXACTLY 2 BULK", "BLPOP c a 0")
    ask(r, "RPUSH a 1", 1)
    same(one.read(), [b"a", b"1"])
    ask(r, "RPUSH a 2 3", 2)
    same(many.read(), [b"2", b"3"])
    finish(server, many, one)


def test_a_wait_ends_by_timeout_unblock_and_disconnect_and_takes_nothing_later(server, r):
    asks(r, ("BLPOP a b 0.01", NULL_ARRAY), ("XREAD BLOCK 10 STREAMS a b $ $", NULL_ARRAY))
    for option in ("TIMEOUT", "ERROR"):
        with server.client() as client:
            number = client("CLIENT", "ID")
            client.send("BLPOP", "a", "b", 0)
            wait_for(lambda number=number, option=option: count_blocked(server) == 1 and
                     r("CLIENT", "UNBLOCK", number, option) == 1, 30, "CLIENT UNBLOCK")
            reply = client.read()
            assert reply is NULL_ARRAY if option == "TIMEOUT" else reply.startswith(b"UNBLOCKED")
    finish(server, *park(server, "BLPOP a b 0"))
    last, = park(server, "BLPOP c b 0")
    ask(r, "RPUSH b 1 2", 2)
    same(last.read(), [b"b", b"1"])
    ask(r, "LLEN b", 1)
    finish(server, last)


def test_readers_of_groups_get_new_entries_claims_and_errors(server, r):
    for key in "ab":
        ask(r, f"XGROUP CREATE {key} g $ MKSTREAM", "OK")
    first, second = park(server, *(f"XREADGROUP GROUP g {name} BLOCK 0 STREAMS a b > >"
                                   for name in ("first", "second")))
    same(len(r("XINFO", "CONSUMERS", "b", "g")), 2)
    r("XADD", "b", "1-1", "f", "v")
    same(first.read(), [[b"b", [[b"1-1", [b"f", b"v"]]]]])
    claimed = r(*"XREADGROUP GROUP g third BLOCK 0 CLAIM 200 STREAMS a b > >".split())
    same([claimed[0][0], claimed[0][1][0][0]], [b"b", b"1-1"])
    ask(r, "DEL b", 1)
    assert second.read().startswith(b"NOGROUP")
    finish(server, first, second)


def test_workers_on_several_queues_get_each_job_once(server, r):
    jobs, done = 300, []

    def work():
        with server.client(timeout=120) as client:
            while (job := client("BRPOP", *KEYS, "end", 0))[0] != b"end":
                done.append(int(job[1]))
    workers = [threading.Thread(target=work) for _ in range(6)]
    for worker in workers:
        worker.start()
    chance = random.Random(1)
    for job in range(jobs):
        r("LPUSH", chance.choice(KEYS), job)
    r("LPUSH", "end", *range(len(workers)))
    for worker in workers:
        worker.join()
    same(sorted(done), list(range(jobs)))
    finish(server)


def test_workers_with_the_same_queues_wait_for_each_other_without_conflicts(server, r):
    def conflicts():
        return sum(int(node.info("stats")["txn_conflicts"]) for node in server.nodes)
    workers, pops, before = [server.client(timeout=120) for _ in range(6)], 10, conflicts()
    for key in (KEYS[0], KEYS[-1]):
        r("LPUSH", key, *range(len(workers) * pops // 2))
    for worker in workers * pops:
        worker.send("BRPOP", *KEYS, 0)
    same(len({tuple(worker.read()) for worker in workers * pops}), len(workers) * pops)
    same(conflicts(), before)
    for worker in workers:
        worker.close()


def test_a_wait_survives_a_change_of_each_leader():
    with Cluster(3, shards=2, cluster_enabled="no", appendfsync="no") as cluster:
        with cluster.client(1) as r, cluster.client(2) as popper, cluster.client(3) as reader:
            assert shard_of("a", 2) != shard_of("b", 2)
            r("XADD", "{b}s", "1-1", "f", "old")
            popper.send("BLPOP", "a", "b", 0)
            reader.send("XREAD", "BLOCK", 0, "STREAMS", "{a}s", "{b}s", "$", "$")
            wait_for(lambda: sum(int(cluster.info(number, "clients")["blocked_requests"])
                                 for number in cluster.servers) == 2, 30, "blocked clients")
            for shard in (0, 1):
                cluster.transfer(cluster.leader(shard=shard) % 3 + 1, shard)
            r.pipeline(["RPUSH", "b", "v"], ["XADD", "{b}s", "2-1", "f", "new"])
            same(popper.read(), [b"b", b"v"])
            same(reader.read(), [[b"{b}s", [[b"2-1", [b"f", b"new"]]]]])
