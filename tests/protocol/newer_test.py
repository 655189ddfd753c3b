"""Commands and options of Redis 7.4 to 8.10, and CLUSTERSCAN of Valkey 9.1.

What redis-server 8.8 knows was compared with it: it passes these tests. The others are as their
pages at redis.io and valkey.io have them.
"""

import random
import time

import pytest

from cluster import Cluster
from quoin import E, Server, ask, asks, same, wait_for
from resp import NULL_ARRAY, Double, Error

SYNTAX = E("ERR syntax error")
NOT_INT = E("ERR value is not an integer or out of range")
WRONG_TYPE = E("WRONGTYPE Operation against a key holding the wrong kind of value")
MAX, MIN = 2**63 - 1, -2**63


def events(server, r, *requests):
    """The keyspace events of the requests, in order."""
    r("CONFIG", "SET", "notify-keyspace-events", "KEA")
    listener = server.client()
    listener("PSUBSCRIBE", "__keyevent@0__:*")
    for request in requests:
        r(*request.split())
    r("PUBLISH", "__keyevent@0__:end", "")
    found = []
    while not found or found[-1] != "end":
        found.append(listener.read()[2].decode().split(":")[1])
    listener.close()
    r("CONFIG", "SET", "notify-keyspace-events", "")
    return found[:-1]


# --- INCREX ---

def test_increx_adds_integers_and_floats(r):
    asks(r, ("INCREX n", [1, 1]), ("INCREX n BYINT 5", [6, 5]), ("INCREX n byint -10", [-4, -10]),
         ("INCREX n BYFLOAT 1.5", [b"-2.5", b"1.5"]), ("INCREX n", NOT_INT),
         ("INCREX n BYFLOAT -0.25", [b"-2.75", b"-0.25"]), ("SET s abc", "OK"),
         ("INCREX s", NOT_INT), ("INCREX s BYFLOAT 1", E("ERR value is not a valid float")),
         ("SET s inf", "OK"),
         ("INCREX s BYFLOAT 1", E("ERR value cannot be Infinity")), ("RPUSH l a", 1),
         ("INCREX l", WRONG_TYPE), ("OBJECT ENCODING n", b"embstr"), ("SET n 7", "OK"),
         ("INCREX n", [8, 1]), ("OBJECT ENCODING n", b"int"))


def test_increx_replies_doubles_in_resp3(r3):
    ask(r3, "INCREX n BYFLOAT 0.1", [Double(b"0.1"), Double(b"0.1")])
    ask(r3, "SET n 1", "OK")
    ask(r3, "INCREX n", [2, 1])


def test_increx_refuses_results_out_of_bounds(r):
    asks(r, ("SET n 9 EX 1000", "OK"), ("INCREX n UBOUND 10", [10, 1]),
         ("INCREX n UBOUND 10 EX 5", [10, 0]), ("TTL n", 1000),
         ("INCREX n BYINT -20 LBOUND -5 PERSIST", [10, 0]), ("TTL n", 1000),
         ("INCREX n BYINT -1 UBOUND 5", [10, 0]), ("INCREX none LBOUND 5", [0, 0]),
         ("EXISTS none", 0), (f"SET n {MAX}", "OK"), ("INCREX n", [MAX, 0]),
         ("SET f 1e4932", "OK"), ("INCREX f BYFLOAT 1 UBOUND 5 SATURATE LBOUND 6",
                                  E("ERR LBOUND can't be greater than UBOUND")))


def test_increx_saturates_at_bounds_and_limits(r):
    asks(r, ("SET n 9", "OK"), ("INCREX n BYINT 5 UBOUND 10 SATURATE", [10, 1]),
         ("INCREX n BYINT 5 UBOUND 3 SATURATE", [3, -7]),
         ("INCREX n BYFLOAT -9 LBOUND 0.5 SATURATE", [b"0.5", b"-2.5"]),
         ("INCREX none BYINT 0 LBOUND 5 SATURATE EX 100", [5, 5]), ("TTL none", 100),
         (f"SET n {MAX - 1}", "OK"), ("INCREX n BYINT 5 SATURATE", [MAX, 1]),
         (f"INCREX n UBOUND {MIN} SATURATE", E("ERR applied increment would overflow")),
         ("INCREX n UBOUND -1 SATURATE", [-1, MIN]), ("SET f -1e4932", "OK"),
         ("INCREX f BYFLOAT 1 LBOUND 1e4932 SATURATE",
          E("ERR applied increment would be Infinity")), ("STRLEN f", 7))


def test_increx_sets_the_expiry(r):
    now = int(time.time())
    invalid = E("ERR invalid expire time in 'increx' command")
    asks(r, ("INCREX n EX 100", [1, 1]), ("TTL n", 100), ("INCREX n", [2, 1]), ("TTL n", 100),
         ("INCREX n EX 500 ENX", [3, 1]), ("TTL n", 100), ("INCREX n PX 500000", [4, 1]),
         ("TTL n", 500), ("INCREX n PERSIST", [5, 1]), ("TTL n", -1),
         ("INCREX n ENX EX 50", [6, 1]), ("TTL n", 50), (f"INCREX n EXAT {now + 900}", [7, 1]),
         ("EXPIRETIME n", now + 900), ("INCREX n PXAT 1", [8, 1]), ("EXISTS n", 0),
         ("INCREX n EX 0", invalid), ("INCREX n PX -1", invalid), ("INCREX n EX x", NOT_INT),
         ("INCREX n ENX", E("ERR ENX flag requires an expiration")))


def test_increx_checks_its_options(r):
    for options in ("BYINT", "FOO", "BYINT 1 BYINT 1", "BYINT 1 BYFLOAT 1", "EX 1 PX 1",
                    "EX 1 EX 1", "PERSIST EX 1", "ENX PERSIST", "LBOUND 1 LBOUND 1", "EX",
                    "SATURATE SATURATE"):
        ask(r, f"INCREX n {options}", SYNTAX)
    for options, text in (("BYINT x FOO", "Increment is not an integer or out of range"),
                          ("BYFLOAT x", "Increment is not a valid float"),
                          ("BYFLOAT -inf", "BYFLOAT increment cannot be Infinity"),
                          ("EX 0 UBOUND x", "UBOUND is not an integer or out of range"),
                          ("LBOUND x BYFLOAT 1", "LBOUND is not a valid float")):
        ask(r, f"INCREX n {options}", E(f"ERR {text}"))


@pytest.mark.quoin_only
def test_increx_accepts_the_conditions_of_valkey(r):
    asks(r, ("INCREX n XX", [0, 0]), ("EXISTS n", 0), ("INCREX n NX EX 100", [1, 1]),
         ("INCREX n NX PERSIST", [1, 0]), ("TTL n", 100), ("INCREX n XX SATURATE", [2, 1]),
         ("INCREX n NX XX", SYNTAX))


def test_increx_reports_events(server, r):
    same(events(server, r, "INCREX n EX 50", "INCREX n EX 50 ENX", "INCREX n PERSIST",
                "INCREX n BYFLOAT 1 PERSIST", "INCREX n UBOUND 1", "INCREX n PXAT 1",
                "INCREX n PXAT 1"),
         ["incrby", "expire", "incrby", "incrby", "persist", "incrbyfloat", "del"])


# --- SUNIONCARD and SDIFFCARD ---

@pytest.mark.quoin_only
def test_sunioncard_counts_the_union(r):
    asks(r, ("SADD a 1 2 3 x", 4), ("SADD b 3 4", 2), ("SUNIONCARD 2 a b", 5),
         ("SUNIONCARD 3 none b b", 2), ("SUNIONCARD 1 none", 0), ("SUNIONCARD 2 a b LIMIT 3", 3),
         ("SUNIONCARD 2 a b limit 0", 5), ("SUNIONCARD 2 a b LIMIT 9", 5),
         ("SUNIONCARD 2 a b APPROX", 5), ("SUNIONCARD 2 a b LIMIT 3 APPROX", 3), ("SET s v", "OK"),
         ("SUNIONCARD 2 a s", WRONG_TYPE), ("SUNIONCARD 2 none s LIMIT 1", WRONG_TYPE))
    r("SADD", "large", *range(20000))
    ask(r, "SUNIONCARD 2 large a", 20001)
    estimate = r("SUNIONCARD", 2, "large", "a", "APPROX")
    assert abs(estimate - 20001) < 20001 * 0.04, estimate
    ask(r, "SUNIONCARD 2 large a APPROX LIMIT 100", 100)


@pytest.mark.quoin_only
def test_sdiffcard_counts_the_difference(r):
    asks(r, ("SADD a 1 2 3 x", 4), ("SADD b 3 4", 2), ("SADD c x", 1), ("SDIFFCARD 2 a b", 3),
         ("SDIFFCARD 3 a b c", 2), ("SDIFFCARD 1 a", 4), ("SDIFFCARD 2 none a", 0),
         ("SDIFFCARD 2 a none LIMIT 2", 2), ("SDIFFCARD 2 a a", 0), ("SET s v", "OK"),
         ("SDIFFCARD 2 none s", WRONG_TYPE), ("SDIFFCARD 1 a APPROX", SYNTAX))


@pytest.mark.quoin_only
def test_counting_commands_check_their_arguments(r):
    for name in ("SINTERCARD", "SUNIONCARD", "SDIFFCARD"):
        asks(r, (f"{name} 0 a", E("ERR numkeys should be greater than 0")),
             (f"{name} x a", E("ERR numkeys should be greater than 0")),
             (f"{name} 2 a", E("ERR Number of keys can't be greater than number of args")),
             (f"{name} 1 a LIMIT", SYNTAX), (f"{name} 1 a FOO", SYNTAX),
             (f"{name} 1 a LIMIT -1", E("ERR LIMIT can't be negative")))
        same(r("COMMAND", "GETKEYS", name, 2, "a", "b", "LIMIT", 1), [b"a", b"b"])


# --- LMOVEM and BLMOVEM ---

@pytest.mark.quoin_only
def test_lmovem_moves_in_every_direction(r):
    """The documentation defines OBO as one LMOVE after the other, and BULK as keeping the order."""
    for start in ("LEFT", "RIGHT"):
        for end in ("LEFT", "RIGHT"):
            for count in (1, 2, 5, 9):
                r("FLUSHALL")
                for name in ("a", "b", "c"):
                    r("RPUSH", name, 1, 2, 3, 4, 5)
                r("RPUSH", "to", "x", "y")
                r("RPUSH", "by", "x", "y")
                moved = min(count, 5)
                for _ in range(moved):
                    r("LMOVE", "a", "by", start, end)
                expected = r("LRANGE", "by", 0, -1)
                expected = expected[:moved] if end == "LEFT" else expected[2:]
                same(r("LMOVEM", "b", "to", start, end, "COUNT", count, "OBO"), expected)
                same(r("LRANGE", "to", 0, -1), r("LRANGE", "by", 0, -1))
                same(r("LRANGE", "a", 0, -1), r("LRANGE", "b", 0, -1))
                same(r("LMOVEM", "c", "to", start, end, "EXACTLY", moved, "BULK"),
                     [b"1", b"2", b"3", b"4", b"5"][:moved] if start == "LEFT" else
                     [b"1", b"2", b"3", b"4", b"5"][5 - moved:])


@pytest.mark.quoin_only
def test_lmovem_moves_one_or_nothing(r):
    asks(r, ("LMOVEM none to LEFT LEFT", []), ("LMOVEM none to LEFT LEFT COUNT 2 OBO", []),
         ("LMOVEM none to LEFT LEFT EXACTLY 2 OBO", NULL_ARRAY), ("RPUSH l a b", 2),
         ("LMOVEM l to LEFT LEFT EXACTLY 3 BULK", NULL_ARRAY), ("EXISTS to", 0),
         ("LMOVEM l to RIGHT LEFT", [b"b"]), ("LMOVEM l to RIGHT LEFT", [b"a"]), ("EXISTS l", 0),
         ("LRANGE to 0 -1", [b"a", b"b"]), ("SET s v", "OK"), ("LMOVEM s to LEFT LEFT", WRONG_TYPE),
         ("LMOVEM to s LEFT LEFT COUNT 2 OBO", WRONG_TYPE), ("LLEN to", 2),
         ("LMOVEM none s LEFT LEFT", []))


@pytest.mark.quoin_only
def test_lmovem_within_a_list_keeps_its_expiry(r):
    asks(r, ("RPUSH l a b c", 3), ("EXPIRE l 100", 1),
         ("LMOVEM l l LEFT LEFT EXACTLY 2 OBO", [b"b", b"a"]),
         ("LRANGE l 0 -1", [b"b", b"a", b"c"]),
         ("LMOVEM l l LEFT LEFT COUNT 9 BULK", [b"b", b"a", b"c"]),
         ("LRANGE l 0 -1", [b"b", b"a", b"c"]),
         ("LMOVEM l l LEFT RIGHT COUNT 2 BULK", [b"b", b"a"]),
         ("LRANGE l 0 -1", [b"c", b"b", b"a"]), ("TTL l", 100))


@pytest.mark.quoin_only
def test_lmovem_checks_its_arguments(r):
    for words in ("LEFT", "LEFT x", "x LEFT", "LEFT LEFT COUNT", "LEFT LEFT COUNT 1",
                  "LEFT LEFT COUNT 1 FOO", "LEFT LEFT FOO 1 OBO", "LEFT LEFT COUNT 1 OBO OBO"):
        ask(r, f"LMOVEM a b {words}", E("ERR wrong number…") if words == "LEFT" else SYNTAX)
    for count in (0, -1, "x"):
        ask(r, f"LMOVEM a b LEFT LEFT COUNT {count} OBO", E("ERR count should be greater than 0"))
    asks(r, ("BLMOVEM a b LEFT LEFT -1", E("ERR timeout is negative")),
         ("BLMOVEM a b LEFT LEFT 0 COUNT 1", SYNTAX))
    same(r("COMMAND", "GETKEYS", "BLMOVEM", "a", "b", "LEFT", "LEFT", "0"), [b"a", b"b"])


@pytest.mark.quoin_only
@pytest.mark.one_shard("A request over several shards may change 128 MiB in each")
def test_lmovem_gets_one_error_in_a_full_transaction():
    with Server(entry_max="1mb") as server, server.client() as r:
        for others in range(120, 140):
            r.pipeline(["FLUSHALL"], ["RPUSH", "a", "1"], ["MULTI"], ["SET", "s", "x" * 1029000],
                       *[["SET", f"k{i}", "x"] for i in range(others)],
                       ["LMOVEM", "a", "b", "LEFT", "LEFT", "COUNT", "1", "BULK"])
            reply = r("EXEC")
            ask(r, "PING", "PONG")
            ask(r, "EXISTS b s", 0 if isinstance(reply, Error) else 2)
        assert reply.startswith(b"EXECABORT") and b"does not fit into one log entry" in reply, reply


@pytest.mark.quoin_only
def test_lmovem_reports_events(server, r):
    same(events(server, r, "RPUSH l 1 2 3 4", "LMOVEM l to LEFT RIGHT COUNT 3 OBO",
                "LMOVEM l to RIGHT LEFT COUNT 3 OBO"),
         ["rpush", "lpop", "rpush", "rpop", "del", "lpush"])


@pytest.mark.quoin_only
def test_blmovem_does_not_wait_in_transactions_and_scripts(r):
    asks(r, ("MULTI", "OK"), ("BLMOVEM l to LEFT LEFT 0", "QUEUED"),
         ("BLMOVEM l to LEFT LEFT 0 EXACTLY 2 OBO", "QUEUED"), ("RPUSH l a b", "QUEUED"),
         ("BLMOVEM l to LEFT LEFT 0 EXACTLY 2 OBO", "QUEUED"),
         ("EXEC", [NULL_ARRAY, NULL_ARRAY, 2, [b"b", b"a"]]))
    same(r("EVAL", "return redis.call('BLMOVEM', 'l', 'to', 'LEFT', 'LEFT', 0)", 0), None)
    ask(r, "BLMOVEM l to LEFT LEFT 0.01", NULL_ARRAY)


@pytest.mark.quoin_only
def test_values_that_have_left_memory_are_found():
    with Server(enable_debug_command="yes") as server:
        r = server.client()
        r("RPUSH", "l", *range(3000))
        r("SADD", "s", *range(3000))
        ask(r, "SET n 5", "OK")
        ask(r, "DEBUG RELOAD", "OK")
        same(r("LMOVEM", "l", "to", "RIGHT", "LEFT", "COUNT", 2000, "BULK"),
             [str(i).encode() for i in range(1000, 3000)])
        asks(r, ("SUNIONCARD 2 s none", 3000), ("SDIFFCARD 2 s none LIMIT 7", 7),
             ("INCREX n UBOUND 6", [6, 1]), ("DEBUG RELOAD", "OK"), ("LLEN l", 1000),
             ("LLEN to", 2000), ("LINDEX to 0", b"1000"), ("GET n", b"6"))


# --- XNACK ---

def pending(r, *words):
    """(id, consumer, whether idle is -1, times delivered) of what is pending for the group g."""
    return [(item[0].decode(), item[1].decode(), item[2] == -1, item[3])
            for item in r("XPENDING", "s", "g", "-", "+", 10, *words)]


def delivered(r, count=4):
    """A stream with five entries, of which the consumer c has got the first ones."""
    for number in range(1, 6):
        r("XADD", "s", f"{number}-0", "f", "v")
    r("XGROUP", "CREATE", "s", "g", 0)
    r("XREADGROUP", "GROUP", "g", "c", "COUNT", count, "STREAMS", "s", ">")


def test_xnack_releases_pending_entries(r):
    delivered(r)
    asks(r, ("XNACK s g FAIL IDS 2 3-0 9-0", 1), ("XNACK s g SILENT IDS 1 1-0", 1),
         ("XNACK s g FATAL IDS 1 2-0", 1), ("XNACK s g FAIL IDS 1 5-0", 0))
    same(pending(r), [("1-0", "", True, 0), ("2-0", "", True, MAX), ("3-0", "", True, 1),
                      ("4-0", "c", False, 1)])
    same(pending(r, "c"), [("4-0", "c", False, 1)])
    asks(r, ("XPENDING s g", [4, b"1-0", b"4-0", [[b"c", b"1"]]]),
         ("XREADGROUP GROUP g c STREAMS s 0", [[b"s", [[b"4-0", [b"f", b"v"]]]]]),
         ("XNACK s g SILENT IDS 1 1-0", 1), ("XNACK s g SILENT IDS 2 3-0 4-0 RETRYCOUNT 7", 2),
         ("XPENDING s g", [4, b"1-0", b"4-0", []]), ("XACK s g 4-0", 1))
    same(pending(r), [("1-0", "", True, 0), ("2-0", "", True, MAX), ("3-0", "", True, 7)])


def test_entries_released_by_xnack_can_be_claimed_at_once(r):
    delivered(r)
    asks(r, ("XNACK s g FAIL IDS 2 1-0 2-0", 2), ("XNACK s g FATAL IDS 1 3-0", 1),
         ("XCLAIM s g d 1000000 1-0 4-0 JUSTID", [b"1-0"]),
         ("XAUTOCLAIM s g d 1000000 0 JUSTID", [b"0-0", [b"2-0", b"3-0"], []]))
    same(pending(r, "d"), [("1-0", "d", False, 1), ("2-0", "d", False, 1),
                           ("3-0", "d", False, MAX)])
    r("XREADGROUP", "GROUP", "g", "d", "STREAMS", "s", 0)
    same(pending(r, "d")[2], ("3-0", "d", False, MAX))


def test_xnack_force_makes_entries_pending(r):
    delivered(r, 1)
    asks(r, ("XNACK s g FAIL IDS 3 4-0 5-0 9-0 FORCE", 2),
         ("XNACK s g FATAL FORCE IDS 1 3-0", 1),
         ("XNACK s g SILENT IDS 1 2-0 FORCE RETRYCOUNT 2", 1))
    same(pending(r), [("1-0", "c", False, 1), ("2-0", "", True, 2), ("3-0", "", True, MAX),
                      ("4-0", "", True, 0), ("5-0", "", True, 0)])
    asks(r, ("XGROUP DESTROY s g", 1), ("XGROUP CREATE s g 0", "OK"), ("XACK s g 5-0", 0))


def test_released_entries_do_not_belong_to_a_consumer_without_a_name(r):
    delivered(r, 2)
    asks(r, (["XGROUP", "CREATECONSUMER", "s", "g", ""], 1), ("XNACK s g FAIL IDS 1 1-0", 1),
         (["XCLAIM", "s", "g", "", "0", "2-0", "JUSTID"], [b"2-0"]))
    same(pending(r, ""), [("2-0", "", False, 1)])
    same(pending(r), [("1-0", "", True, 1), ("2-0", "", False, 1)])
    ask(r, ["XGROUP", "DELCONSUMER", "s", "g", ""], 1)
    same(pending(r), [("1-0", "", True, 1)])


def test_xnack_checks_its_arguments(r):
    delivered(r)
    bad_id = E("ERR Invalid stream ID specified as stream command argument")
    count = E("ERR numids must be a positive integer")
    asks(r, ("XNACK none g x IDS 1 1-0", E("NOGROUP No such key 'none' or consumer group 'g'")),
         ("XNACK s h FAIL IDS 1 1-0", E("NOGROUP No such key 's' or consumer group 'h'")),
         ("XNACK s g x IDS 1 1-0", E("ERR mode must be SILENT, FAIL, or FATAL")),
         ("XNACK s g FAIL IDS 0 1-0", count), ("XNACK s g FAIL IDS x 1-0", count),
         ("XNACK s g FAIL IDS 2 1-0", E("ERR number of IDs doesn't match numids")),
         ("XNACK s g FAIL IDS 1 x", bad_id), ("XNACK s g FAIL IDS 1 1-0 RETRYCOUNT x", NOT_INT),
         ("XNACK s g FAIL IDS 1 1-0 2-0", E("ERR Unrecognized XNACK option '2-0'")),
         ("XNACK s g FAIL IDS 1 1-0 RETRYCOUNT -1",
          E("ERR Invalid RETRYCOUNT value, must be >= 0")),
         ("XNACK s g FAIL FORCE FORCE FORCE", E("ERR syntax error, expected IDS keyword")),
         ("SET k v", "OK"), ("XNACK k g FAIL IDS 1 1-0", WRONG_TYPE))
    same(len(pending(r, "c")), 4)


@pytest.mark.quoin_only
def test_released_entries_survive_reload_restart_and_restore():
    with Server(enable_debug_command="yes") as server:
        r = server.client()
        delivered(r)
        ask(r, "XNACK s g FATAL IDS 2 1-0 3-0", 2)
        found = pending(r)
        ask(r, "DEBUG RELOAD", "OK")
        same(pending(r), found)
        payload = r("DUMP", "s")
        ask(r, ["RESTORE", "s", "0", payload, "REPLACE"], "OK")
        same(pending(r), found)
        same([consumer[1] for consumer in r("XINFO", "CONSUMERS", "s", "g")], [b"c"])
        r("XGROUP", "CREATECONSUMER", "s", "g", "")
        ask(r, ["RESTORE", "s", "0", r("DUMP", "s"), "REPLACE"], "OK")
        same(pending(r, ""), [("1-0", "", False, MAX), ("3-0", "", False, MAX)])
        ask(r, ["RESTORE", "s", "0", payload, "REPLACE"], "OK")
        server.restart()
        same(pending(server.client()), found)


# --- XREADGROUP CLAIM ---

def claimed(reply):
    """(id, whether it was idle, times delivered before) of each entry."""
    return [(item[0].decode(), item[2] > 0, item[3]) for item in reply[0][1]]


def test_xreadgroup_claims_idle_entries_before_new_entries(r):
    delivered(r, 1)
    r("XREADGROUP", "GROUP", "g", "d", "COUNT", 2, "STREAMS", "s", ">")
    for consumer, entry in (("c", "1-0"), ("d", "2-0"), ("d", "3-0")):
        ask(r, f"XCLAIM s g {consumer} 0 {entry} IDLE 500000 JUSTID", [entry.encode()])
    read = ["XREADGROUP", "GROUP", "g", "e"]
    same(claimed(r(*read, "COUNT", 2, "CLAIM", 400000, "STREAMS", "s", ">")),
         [("1-0", True, 1), ("2-0", True, 1)])
    same(claimed(r(*read, "COUNT", 2, "CLAIM", 400000, "STREAMS", "s", ">")),
         [("3-0", True, 1), ("4-0", False, 0)])
    same(claimed(r(*read, "NOACK", "CLAIM", 100000, "STREAMS", "s", ">")), [("5-0", False, 0)])
    same(pending(r), [("1-0", "e", False, 2), ("2-0", "e", False, 2), ("3-0", "e", False, 2),
                      ("4-0", "e", False, 1)])
    asks(r, ("XREADGROUP GROUP g e CLAIM 100000 STREAMS s >", NULL_ARRAY), ("XDEL s 2-0", 1),
         ("XNACK s g FAIL IDS 3 1-0 2-0 3-0", 3))
    same(claimed(r(*read, "CLAIM", 100000, "STREAMS", "s", ">")),
         [("1-0", True, 2), ("3-0", True, 2)])
    ask(r, "XREADGROUP GROUP g e COUNT 1 CLAIM 0 STREAMS s 0", [[b"s", [[b"1-0", [b"f", b"v"]]]]])


def test_xreadgroup_claim_checks_its_arguments(r):
    delivered(r)
    asks(r, ("XREADGROUP GROUP g c CLAIM x STREAMS s >",
             E("ERR min-idle-time is not an integer or out of range")),
         ("XREADGROUP GROUP g c CLAIM -1 STREAMS s >",
          E("ERR min-idle-time must be a positive integer")),
         ("XREAD CLAIM 0 STREAMS s 0",
          E("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")))


def test_a_client_blocked_with_claim_gets_entries_that_become_idle(server, r):
    """Also an entry that another client has got after the waiting began."""
    delivered(r, 5)
    read = ["XREADGROUP", "GROUP", "g", "d", "BLOCK", 20000, "CLAIM"]
    with server.client() as first, server.client() as second, server.client() as patient:
        patient.send(*read, 1000000, "STREAMS", "s", ">")
        first.send(*read, 200, "STREAMS", "s", ">")
        same([item[0] for item in claimed(first.read())], ["1-0", "2-0", "3-0", "4-0", "5-0"])
        ask(r, "XACK s g 1-0 2-0 3-0 4-0 5-0", 5)
        for client in (first, second):
            client.send(*read, 300, "STREAMS", "s", ">")
        wait_for(lambda: b"blocked_clients:3" in r("INFO", "clients"), what="blocked clients")
        # Without the transaction, a blocked client could receive the entry as a new one.
        asks(r, ("MULTI", "OK"), ("XGROUP SETID s g 4-0", "QUEUED"),
             ("XREADGROUP GROUP g x CLAIM 0 STREAMS s >", "QUEUED"))
        same(claimed(r("EXEC")[1]), [("5-0", False, 0)])
        same(sorted(claimed(client.read()) for client in (first, second)),
             [[("5-0", True, 1)], [("5-0", True, 2)]])
        assert not patient.has_input()
        ask(r, "XNACK s g SILENT IDS 1 5-0", 1)
        same([item[0] for item in claimed(patient.read())], ["5-0"])


# --- Options of older commands ---

def test_bitop_compares_the_first_key_with_all_others(r):
    least = {name: E(f"ERR BITOP {name} must be called with at least two source keys.")
             for name in ("DIFF", "DIFF1", "ANDOR")}
    for key, value in (("a", "foobar"), ("b", "abcdefgh"), ("c", "xy")):
        r("SET", key, value)
    for name, result in (("DIFF", b"\x06\x04\x0c\x02\x00\x10\x00\x00"),
                         ("DIFF1", b"\x19\x10\x00\x04\x04\x04gh"),
                         ("andor", b"`kc`ab\x00\x00"), ("ONE", b"\x1f\x14\x0c\x06\x04\x14gh")):
        asks(r, (f"BITOP {name} d a b c", 8), ("GET d", result))
    asks(r, ("BITOP ONE d a", 6), ("GET d", b"foobar"), ("BITOP DIFF d none a", 6),
         ("GET d", b"\x00" * 6), ("BITOP DIFF a a none", 6), ("GET a", b"foobar"),
         ("BITOP ONE d none", 0), ("EXISTS d", 0), ("RPUSH l v", 1),
         ("BITOP ONE d a l", WRONG_TYPE),
         *[(f"BITOP {name} d l", error) for name, error in least.items()])


def test_aggregate_count_adds_up_weights(r):
    asks(r, ("ZADD z 1 a 2 b", 2), ("ZADD y 7 a -inf c", 2), ("SADD s a q", 2),
         ("ZUNION 3 z y s AGGREGATE COUNT WITHSCORES",
          [b"b", b"1", b"c", b"1", b"q", b"1", b"a", b"3"]),
         ("ZUNION 3 z y s WEIGHTS 2 3 4 AGGREGATE count WITHSCORES",
          [b"b", b"2", b"c", b"3", b"q", b"4", b"a", b"9"]),
         ("ZINTER 2 z y WEIGHTS 2 0.5 AGGREGATE COUNT WITHSCORES", [b"a", b"2.5"]),
         ("ZINTERSTORE d 2 z y AGGREGATE COUNT", 1), ("ZSCORE d a", b"2"),
         ("ZUNION 2 z y WEIGHTS inf -inf AGGREGATE COUNT WITHSCORES",
          [b"c", b"-inf", b"a", b"0", b"b", b"inf"]))


def test_xread_finds_the_last_entry(server, r):
    last = [[b"s", [[b"2-0", [b"f", b"v"]]]]]
    asks(r, ("XREAD STREAMS s +", NULL_ARRAY), ("XADD s 1-0 f v", b"1-0"),
         ("XADD s 2-0 f v", b"2-0"), ("XREAD STREAMS s +", last),
         ("XREAD COUNT 9 BLOCK 0 STREAMS none s 0 +", last), ("XDEL s 2-0", 1),
         ("XREAD STREAMS s +", [[b"s", [[b"1-0", [b"f", b"v"]]]]]), ("XDEL s 1-0", 1),
         ("XREAD STREAMS s +", NULL_ARRAY), ("XREAD BLOCK 10 STREAMS s +", NULL_ARRAY),
         ("XGROUP CREATE s g 0", "OK"),
         ("XREADGROUP GROUP g c STREAMS s +", E("ERR The + ID is meaningless…")))
    with server.client() as other:
        other.send("XREAD", "BLOCK", 0, "STREAMS", "s", "+")
        wait_for(lambda: b"blocked_clients:1" in r("INFO", "clients"), what="a blocked client")
        ask(r, "XADD s 3-0 f v", b"3-0")
        same(other.read(), [[b"s", [[b"3-0", [b"f", b"v"]]]]])


# --- CLUSTERSCAN ---

def scan_cluster(client, *words, cursor="0"):
    """All keys from this cursor on. client(…) sends a request to the node that must answer it."""
    found = []
    while True:
        reply = client("CLUSTERSCAN", cursor, *words)
        assert isinstance(reply, list), reply
        cursor = reply[0]
        found += reply[1]
        if cursor == b"0":
            return found


@pytest.mark.quoin_only
def test_clusterscan_finds_the_keys_of_a_single_node():
    for shards in (1, 3):
        with Server(cluster_enabled="yes", shards=shards) as server:
            r = server.client()
            same(scan_cluster(r), [])
            keys = sorted([f"key{i}".encode() for i in range(500)] +
                          [f"{{a}}{i}".encode() for i in range(100)])
            for key in keys:
                r("SET", key, "v")
            r("RPUSH", "list", 1)
            for count in (1, 7, 10000):
                same(sorted(scan_cluster(r, "COUNT", count, "TYPE", "string")), keys)
            same(scan_cluster(r, "TYPE", "list"), [b"list"])
            same(sorted(scan_cluster(r, "SLOT", 15495, "COUNT", 9)),
                 [key for key in keys if key.startswith(b"{a}")])
            same(scan_cluster(r, "SLOT", 15495, "MATCH", "{a}1?", "COUNT", 1000, cursor="0-{a}-0"),
                 [key for key in scan_cluster(r, "SLOT", 15495) if len(key) == 5
                  and key[3:4] == b"1"])


@pytest.mark.quoin_only
def test_clusterscan_checks_its_arguments():
    with Server(cluster_enabled="yes") as server:
        r = server.client()
        cursor, slot = E("ERR Invalid cursor"), E("ERR Invalid or out of range slot")
        for wrong in ("1", "x", "", "00", "-0", "0-{a}-", "0-{a}-x", "0-{a}-0-0",
                      "0-{a}-281474976710656"):
            ask(r, ["CLUSTERSCAN", wrong], cursor)
        asks(r, ("CLUSTERSCAN 0 SLOT -1", slot), ("CLUSTERSCAN 0 SLOT 16384", slot),
             ("CLUSTERSCAN 0 SLOT", SYNTAX), ("CLUSTERSCAN 0 FOO 1", SYNTAX),
             ("CLUSTERSCAN 0 COUNT 0", SYNTAX),
             ("CLUSTERSCAN 0 SLOT 1 SLOT 1", E("ERR SLOT option can only be specified once")),
             ("CLUSTERSCAN 0-{a}-0 SLOT 1", E("ERR Cursor slot mismatch with SLOT argument")),
             ("SET {a} v", "OK"), ("CLUSTERSCAN 0-{a}-0 SLOT 15495", [b"0", [b"{a}"]]),
             # The position has the meaning of another server, so the slot is scanned anew.
             ("CLUSTERSCAN 2e1IlI-{a}-281474976710655 SLOT 15495", [b"0", [b"{a}"]]))
    with Server(cluster_enabled="yes", shards=3) as server:
        r = server.client()
        script = "return redis.call('CLUSTERSCAN', '0-{a}-0')"
        same(r("EVAL", script, 1, "{a}"), [b"0", []])
        assert r("EVAL", script, 1, "b").startswith(b"CROSSSLOT")
    with Server() as server:
        ask(server.client(), "CLUSTERSCAN 0", E("ERR This instance has cluster support disabled"))


@pytest.mark.quoin_only
def test_clusterscan_follows_the_leaders_of_all_shards():
    """Keys that exist all the time are found, although others come and go and leaders change."""
    with Cluster(3, shards=4, cluster_enabled="yes") as nodes:
        clients = {nodes.address(number): nodes[number].client() for number in (1, 2, 3)}

        def send(*words):
            address, deadline = nodes.address(1), time.monotonic() + 20
            while time.monotonic() < deadline:
                reply = clients[address](*words)
                if not isinstance(reply, Error):
                    return reply
                if reply.startswith(b"MOVED"):
                    address = reply.split()[2].decode()
                else:
                    assert reply.startswith((b"TRYAGAIN", b"CLUSTERDOWN")), reply
            raise AssertionError(reply)

        keys = {f"key{i}".encode() for i in range(300)}
        for key in keys:
            send("SET", key, "v")
        cursor, found, changes = b"0", set(), 0
        while not found or cursor != b"0":
            send("SET", f"other{changes}", "v")
            send("DEL", f"other{changes - 5}")
            if changes == 10:
                leader = nodes.leader(2)
                nodes[leader].client()("RAFT", "TRANSFER", 2, leader % 3 + 1)
            changes += 1
            cursor, some = send("CLUSTERSCAN", cursor, "COUNT", 7)
            found.update(some)
        same(keys - found, set())
        nodes.wait_until_equal()
        for number in (1, 2, 3):
            with nodes[number].client() as replica:
                ask(replica, "READONLY", "OK")
                assert keys <= set(scan_cluster(replica)), number


# --- CLUSTER SLOT-STATS ---

@pytest.mark.quoin_only
def test_slot_stats_count_the_keys_of_each_slot():
    with Server(cluster_enabled="yes", shards=3) as server:
        r = server.client()
        for number in range(30):
            r("SET", f"{{a}}{number}", "v")
        for key in ("b", "{b}2", "foo"):
            r("SET", key, "v", "EX", 1000)

        def stats(*words):
            return [(slot, found[1]) for slot, found in r("CLUSTER", "SLOT-STATS", *words)]

        same(stats("SLOTSRANGE", 15494, 15496), [(15494, 0), (15495, 30), (15496, 0)])
        same(stats("ORDERBY", "KEY-COUNT", "LIMIT", 4),
             [(15495, 30), (3300, 2), (12182, 1), (0, 0)])
        same(stats("ORDERBY", "key-count", "ASC", "LIMIT", 2), [(0, 0), (1, 0)])
        everything = stats("SLOTSRANGE", 0, 16383)
        same([slot for slot, _ in everything], list(range(16384)))
        same(sum(count for _, count in everything), 33)
        same(len(stats("ORDERBY", "KEY-COUNT")), 16384)


@pytest.mark.quoin_only
def test_slot_stats_check_their_arguments():
    unknown = E("ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. "
                "Try CLUSTER HELP.")
    slot = E("ERR Invalid or out of range slot")
    limit = E("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).")
    with Server(cluster_enabled="yes") as server:
        for words, error in (
                ("SLOTSRANGE 0", unknown), ("SLOTSRANGE 0 1 2", unknown),
                ("FOO KEY-COUNT", unknown),
                ("SLOTSRANGE x 1", slot), ("SLOTSRANGE 0 16384", slot), ("SLOTSRANGE 0 -1", slot),
                ("SLOTSRANGE 5 1", E("ERR Start slot number 5 is greater than end slot number 1")),
                ("ORDERBY FOO", E("ERR Unrecognized sort metric for ORDERBY.")),
                ("ORDERBY KEY-COUNT FOO", SYNTAX), ("ORDERBY KEY-COUNT LIMIT", SYNTAX),
                ("ORDERBY KEY-COUNT LIMIT 0", limit), ("ORDERBY KEY-COUNT LIMIT 16385", limit),
                ("ORDERBY KEY-COUNT ASC DESC",
                 E("ERR Multiple filters of the same type are disallowed."))):
            ask(server.client(), f"CLUSTER SLOT-STATS {words}", error)


# --- Options of Valkey ---

def test_bitcount_needs_no_end(r):
    asks(r, ("SET k foobar", "OK"), ("BITCOUNT k 1", 22), ("BITCOUNT k -1", 4),
         ("BITCOUNT k 6", 0), ("BITCOUNT k x", NOT_INT), ("BITCOUNT none 1", 0))


def test_zscan_noscores_omits_the_scores(r):
    asks(r, ("ZADD z 1 a 2 b", 2), ("ZSCAN z 0 NOSCORES", [b"0", [b"a", b"b"]]),
         ("ZSCAN z 0 noscores MATCH b", [b"0", [b"b"]]), ("ZSCAN z 0 NOVALUES", SYNTAX),
         ("HSET h f v", 1), ("HSCAN h 0 NOSCORES", SYNTAX))


def test_hsetex_with_nx_and_xx_depends_on_the_key(r):
    asks(r, ("HSETEX h XX FIELDS 1 f v", 0), ("EXISTS h", 0), ("HSETEX h NX FXX FIELDS 1 f v", 0),
         ("HSETEX h NX EX 100 FIELDS 1 f v", 1), ("HSETEX h NX FIELDS 1 g v", 0),
         ("HSETEX h FNX XX FIELDS 1 g v", 1), ("HLEN h", 2),
         ("HSETEX h NX XX FIELDS 1 g v", SYNTAX), ("SET s v", "OK"),
         ("HSETEX s NX FIELDS 1 g v", WRONG_TYPE))


def test_geosearch_finds_the_members_in_a_polygon(r):
    """The distances are those of Valkey 9.1."""
    few = E("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
    asks(r, ("GEOADD g 13.36 38.11 P 15.08 37.5 C 12.75 38.78 west 17.24 38.78 east", 4),
         ("GEOSEARCH g BYPOLYGON 4 13 37 16 37 16 39 13 39 WITHDIST ASC",
          [[b"C", b"76244.8039"], [b"P", b"100459.5413"]]),
         ("GEOSEARCH g BYPOLYGON 3 12 37 18 37 18 42 WITHDIST DESC COUNT 2",
          [[b"P", b"235383.7331"], [b"C", b"153874.3570"]]),
         ("GEOSEARCHSTORE d g BYPOLYGON 4 13 37 16 37 16 39 13 39 STOREDIST", 2),
         ("GEOSEARCH none BYPOLYGON 3 13 37 16 37 16 39", []),
         ("GEOSEARCH g BYPOLYGON 2 13 37 16 37 ASC", few),
         ("GEOSEARCH g BYPOLYGON 4 13 37 16 37 16 39", few),
         ("GEOSEARCH g BYPOLYGON x 13 37 16 37 16 39", E("ERR invalid number of vertices")),
         ("GEOSEARCH g BYPOLYGON 3 13 37 16 37 16 99", E("ERR invalid longitude,latitude pair…")),
         ("GEOSEARCH g FROMMEMBER P BYPOLYGON 3 13 37 16 37 16 39", SYNTAX),
         ("GEOSEARCH g BYPOLYGON 3 13 37 16 37 16 39 FROMLONLAT 1 1", SYNTAX),
         ("GEOSEARCH g BYPOLYGON 3 13 37 16 37 16 39 BYRADIUS 1 km", SYNTAX))


def is_in_triangle(point, corners):
    sides = [(b[0] - a[0]) * (point[1] - a[1]) > (b[1] - a[1]) * (point[0] - a[0])
             for a, b in zip(corners, corners[1:] + corners[:1])]
    return all(sides) or not any(sides)


def test_polygons_of_every_size_miss_no_member(r):
    chosen = random.Random(1)
    for size in (0.01, 1, 30, 400) * 10:
        middle = chosen.uniform(-180, 180), chosen.uniform(-85, 85)
        points = [[chosen.uniform(max(at - size, -limit), min(at + size, limit))
                   for at, limit in zip(middle, (180, 85))] for _ in range(103)]
        r("DEL", "g")
        r("GEOADD", "g", *[word for at in range(100) for word in (*points[at], at)])
        stored = [list(map(float, point)) for point in r("GEOPOS", "g", *range(100))]
        found = r("GEOSEARCH", "g", "BYPOLYGON", 3, *sum(points[100:], []))
        same(sorted(map(int, found)),
             [at for at in range(100) if is_in_triangle(stored[at], points[100:])])


def test_info_counts_expired_fields(r, server):
    leader = server.leader_of("h")
    with leader.client() as admin:
        ask(admin, "CONFIG RESETSTAT", "OK")
        asks(r, ("HSET h a 1 b 2 c 3", 3), ("HPEXPIRE h 1 FIELDS 2 a b", [1, 1]))
        wait_for(lambda: leader.info("stats")["expired_subkeys"] == "2")
        ask(r, "HLEN h", 1)
        ask(admin, "CONFIG RESETSTAT", "OK")
    same(leader.info("stats")["expired_subkeys"], "0")
