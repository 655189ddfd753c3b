"""Fields that die: HEXPIRE and its kin as Redis 7.4 answers them, HGETEX, HSETEX and HGETDEL as 8.0
does. Debian's redis-server is older, so nothing here was compared with a running one: replies are
those of the documentation, error texts those that it or public tests of others name."""

import time

import pytest

from quoin import E, ask, asks, same, wait_for
from resp import Map

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(memory_only="full")]


NOT_INT = E("ERR value is not an integer or out of range")
NEGATIVE = E("ERR invalid expire time, must be >= 0")
NO_FIELDS = E("ERR Mandatory argument FIELDS is missing or not at the right position")
MISMATCH = E("ERR The `numfields` parameter must match the number of arguments")
NOT_POSITIVE = E("ERR Number of fields must be a positive integer")
TOO_FEW = E("ERR Parameter `numFields` should be greater than 0")
ONE_CONDITION = E("ERR Only one of FXX or FNX arguments can be specified")
ONE_LIFE = E("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
WRONG_TYPE = E("WRONGTYPE Operation against a key holding the wrong kind of value")
EXPIRES = ("HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT")
TELLS = ("HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME")
LATEST_MS = (1 << 46) - 1  # no field lives longer


def later(name, seconds=1000):
    """An argument of the command that means about so many seconds from now."""
    value = seconds + (int(time.time()) if name.endswith("AT") else 0)
    return value * (1000 if name.startswith("HP") else 1)


def arity(name):
    return E(f"ERR wrong number of arguments for '{name.lower()}' command")


def invalid(name):
    return E(f"ERR invalid expire time in '{name.lower()}' command")


def fill(r, big=False):
    """A hash with fields a, b, c; as a table with many more when it is to be big."""
    r("DEL", "h")
    r("HSET", "h", "a", 1, "b", 2, "c", 3)
    if big:
        r("HSET", "h", *[word for number in range(600) for word in (f"more{number}", "x")])


def let_die(r, *fields):
    """These fields die, and nobody looks at the hash meanwhile."""
    r("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    same(r("HPEXPIRE", "h", 10, "FIELDS", len(fields), *fields), [1] * len(fields))
    moment = now_ms(r) + 10
    wait_for(lambda: now_ms(r) > moment, 10, "the moment")


def now_ms(r):
    seconds, us = map(int, r("TIME"))
    return seconds * 1000 + us // 1000


# --- HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT ---


def test_expiring_answers_for_each_field(r, r3):
    for name in EXPIRES:
        when = later(name)
        for client in (r, r3):
            fill(r)
            asks(client, (f"{name} h {when} FIELDS 3 a none b", [1, -2, 1]),
                 (f"{name} none {when} FIELDS 2 a b", [-2, -2]),
                 (f"{name} h {when} fields 1 a", [1]), ("HTTL h FIELDS 1 c", [-1]),
                 ("EXISTS none", 0))
            assert 900 < client("HTTL", "h", "FIELDS", 1, "a")[0] <= 1001


def test_conditions_compare_with_the_time_a_field_has(r):
    for name in EXPIRES:
        soon, late = later(name, 1000), later(name, 5000)
        fill(r)
        asks(r, (f"{name} h {soon} XX FIELDS 2 a none", [0, -2]),
             (f"{name} h {soon} GT FIELDS 1 a", [0]),  # none is for ever
             (f"{name} h {soon} LT FIELDS 1 a", [1]), (f"{name} h {soon} NX FIELDS 2 a b", [0, 1]),
             (f"{name} h {late} LT FIELDS 1 a", [0]), (f"{name} h {late} gt FIELDS 1 a", [1]),
             (f"{name} h {later(name, 3000)} GT FIELDS 1 a", [0]),
             (f"{name} h {soon} xx FIELDS 2 a c", [1, 0]))


def test_options_may_follow_the_fields_as_in_redis_and_be_combined_as_in_valkey(r):
    fill(r)
    asks(r, ("HEXPIRE h 900 FIELDS 1 b NX", [1]), ("HEXPIRE h 900 FIELDS 2 a b NX", [1, 0]),
         ("HEXPIRE h 900 FIELDS 2 a NX", [1, -2]), ("HEXPIRE h 500 XX LT FIELDS 2 a c", [1, 0]),
         ("HEXPIRE h 900 GT FIELDS 1 a LT", MISMATCH), ("HGETEX h FIELDS 1 a PERSIST", [b"1"]),
         ("HSETEX h FIELDS 1 d 1 FXX", 0), ("HSETEX h FIELDS 1 c 4 PXAT 9000000000000 FXX", 1),
         ("HPEXPIRETIME h FIELDS 3 a c d", [-1, 9000000000000, -2]))


def test_a_time_that_is_over_deletes_the_field_and_with_the_last_one_the_key(r):
    for name in EXPIRES:
        for when in (0, 1) if name.endswith("AT") else (0,):
            fill(r)
            asks(r, (f"{name} h {when} FIELDS 3 a none a", [2, -2, -2]), ("HLEN h", 2),
                 (f"{name} h {when} XX FIELDS 1 b", [0]), (f"{name} h {when} NX FIELDS 1 b", [2]),
                 (f"{name} h {when} LT FIELDS 1 c", [2]), ("EXISTS h", 0), ("DBSIZE", 0))


def test_expiring_refuses_bad_arguments(r):
    ask(r, "SET k v", "OK")
    fill(r)
    for name in EXPIRES:
        when = later(name)
        unit = 1 if name.startswith("HP") else 1000
        asks(r, (f"{name} h {when} FIELDS 1", arity(name)), (f"{name} h x FIELDS 1 a", NOT_INT),
             (f"{name} h -1 FIELDS 1 a", NEGATIVE),
             (f"{name} h {LATEST_MS // unit + 1} FIELDS 1 a", invalid(name)),
             (f"{name} h {(1 << 63) - 1} FIELDS 1 a", E("ERR invalid expire time in …")),
             (f"{name} h {when} FIELDS 0 a", TOO_FEW), (f"{name} h {when} FIELDS -1 a", TOO_FEW),
             (f"{name} h {when} FIELDS x a", TOO_FEW), (f"{name} h {when} FIELDS 2 a", MISMATCH),
             (f"{name} h {when} FIELDS 1 a b", MISMATCH), (f"{name} h {when} FOO 1 a", NO_FIELDS),
             (f"{name} h {when} NX XX FIELDS 1 a", NO_FIELDS),
             (f"{name} k {when} FIELDS 1 a", WRONG_TYPE))
    ask(r, "HTTL h FIELDS 3 a b c", [-1, -1, -1])


# --- HTTL HPTTL HEXPIRETIME HPEXPIRETIME HPERSIST ---


def test_the_time_is_told_in_its_unit(r, r3):
    moment = (int(time.time()) + 5000) * 1000
    fill(r)
    ask(r, f"HPEXPIREAT h {moment} FIELDS 1 a", [1])
    for client in (r, r3):
        asks(client, ("HPEXPIRETIME h FIELDS 3 a b none", [moment, -1, -2]),
             ("HEXPIRETIME h FIELDS 3 a b none", [moment // 1000, -1, -2]))
        seconds, = client("HTTL", "h", "FIELDS", 1, "a")
        ms, = client("HPTTL", "h", "FIELDS", 1, "a")
        assert 4900 < seconds <= 5000 and 4900000 < ms <= 5000000, (seconds, ms)
        for name in TELLS:
            asks(client, (f"{name} none FIELDS 2 a b", [-2, -2]), (f"{name} h fields 1 b", [-1]))


def test_persisting_answers_for_each_field(r, r3):
    for client in (r, r3):
        fill(r)
        asks(client, ("HEXPIRE h 1000 FIELDS 1 a", [1]),
             ("HPERSIST h FIELDS 3 a b none", [1, -1, -2]), ("HTTL h FIELDS 1 a", [-1]),
             ("HPERSIST h FIELDS 1 a", [-1]), ("HPERSIST none FIELDS 2 a b", [-2, -2]))


def test_telling_and_persisting_refuse_bad_arguments(r):
    ask(r, "SET k v", "OK")
    fill(r)
    for name in (*TELLS, "HPERSIST", "HGETDEL", "HGETEX"):
        asks(r, (f"{name} h FIELDS 1", arity(name)), (f"{name} h FOO 1 a", NO_FIELDS),
             (f"{name} h FIELDS 0 a", NOT_POSITIVE), (f"{name} h FIELDS -1 a", NOT_POSITIVE),
             (f"{name} h FIELDS x a", NOT_POSITIVE), (f"{name} h FIELDS 2 a", MISMATCH),
             (f"{name} h FIELDS 1 a b", MISMATCH), (f"{name} k FIELDS 1 a", WRONG_TYPE))
    ask(r, "HLEN h", 3)


# --- HGETEX HSETEX HGETDEL ---


def test_hgetex_gives_values_and_changes_their_time(r, r3):
    for client in (r, r3):
        fill(r)
        asks(client, ("HGETEX h FIELDS 2 a none", [b"1", None]), ("HTTL h FIELDS 1 a", [-1]),
             ("HGETEX none FIELDS 2 a b", [None, None]), ("HGETEX none EX 5 FIELDS 1 a", [None]),
             ("EXISTS none", 0))
        for life in ("EX 1000", "px 1000000", f"EXAT {later('HEXPIREAT')}",
                     f"PXAT {later('HPEXPIREAT')}"):
            asks(client, (f"HGETEX h {life} FIELDS 2 a none", [b"1", None]),
                 ("HGETEX h FIELDS 1 a", [b"1"]))
            assert 900 < client("HTTL", "h", "FIELDS", 1, "a")[0] <= 1001
            asks(client, ("HGETEX h PERSIST FIELDS 1 a", [b"1"]), ("HTTL h FIELDS 1 a", [-1]))
        asks(client, ("HGETEX h EX 0 FIELDS 2 a b", [b"1", b"2"]), ("HLEN h", 1),
             ("HGETEX h PXAT 1 FIELDS 1 c", [b"3"]), ("EXISTS h", 0))


def test_hgetex_refuses_bad_times(r):
    fill(r)
    asks(r, ("HGETEX h EX x FIELDS 1 a", NOT_INT), ("HGETEX h EX -1 FIELDS 1 a", NEGATIVE),
         ("HGETEX h PXAT -1 FIELDS 1 a", NEGATIVE),
         (f"HGETEX h PXAT {LATEST_MS + 1} FIELDS 1 a", invalid("HGETEX")),
         (f"HGETEX h EX {LATEST_MS} FIELDS 1 a", invalid("HGETEX")),
         ("HGETEX h EX 5 PERSIST FIELDS 1 a", NO_FIELDS),
         ("HGETEX h KEEPTTL FIELDS 1 a", NO_FIELDS))


def test_hsetex_sets_values_with_their_time(r, r3):
    for client in (r, r3):
        fill(r)
        asks(client, ("HSETEX h EX 1000 FIELDS 2 a x new y", 1), ("HMGET h a new", [b"x", b"y"]))
        assert 900 < min(client("HTTL", "h", "FIELDS", 2, "a", "new")) <= 1001
        asks(client, ("HSETEX h KEEPTTL FIELDS 2 a z b z", 1), ("HTTL h FIELDS 1 b", [-1]))
        assert client("HTTL", "h", "FIELDS", 1, "a")[0] > 900
        asks(client, ("HSETEX h FIELDS 1 a 1", 1), ("HTTL h FIELDS 1 a", [-1]),
             ("HSETEX fresh PX 100000 FIELDS 1 a 1", 1), ("HLEN fresh", 1), ("DEL fresh", 1))


def test_hsetex_sets_all_or_nothing(r):
    fill(r)
    asks(r, ("HSETEX h FNX FIELDS 2 a x new x", 0), ("HSETEX h FXX FIELDS 2 a x new x", 0),
         ("HMGET h a new", [b"1", None]), ("HSETEX none FXX FIELDS 1 a x", 0), ("EXISTS none", 0),
         ("HSETEX h FNX EX 100 FIELDS 1 new x", 1), ("HSETEX h ex 100 fxx FIELDS 2 a x new y", 1),
         ("HMGET h a new", [b"x", b"y"]))


def test_hsetex_for_a_time_that_is_over_leaves_nothing(r):
    """The reply comes though no entry of the log tells of a key that never was."""
    for life in ("PXAT 1", "EXAT 0", "EX 0", "PX 0"):
        asks(r, (f"HSETEX h {life} FIELDS 1 a 1", 1), ("EXISTS h", 0), ("DBSIZE", 0),
             ("MULTI", "OK"), (f"HSETEX h {life} FIELDS 2 a 1 b 1", "QUEUED"), ("EXEC", [1]))
        fill(r)
        asks(r, (f"HSETEX h {life} FIELDS 2 a 1 new 1", 1), ("HKEYS h", [b"b", b"c"]),
             (f"HSETEX h {life} FIELDS 2 b 1 c 1", 1), ("EXISTS h", 0))
    same(r.pipeline(("HSETEX", "h", "PXAT", 1, "FIELDS", 1, "a", 1), ("PING",)), [1, b"PONG"])


def test_hsetex_refuses_bad_arguments(r):
    ask(r, "SET k v", "OK")
    fill(r)
    unknown = E("ERR unknown argument: gt")
    asks(r, ("HSETEX h FIELDS 1 a", arity("HSETEX")), ("HSETEX h FIELDS 2 a 1 b", arity("HSETEX")),
         ("HSETEX h FIELDS 1 a 1 b", arity("HSETEX")), ("HSETEX h gt FIELDS 1 a 1", unknown),
         ("HSETEX h FIELDS 0 a 1", E("ERR invalid number of fields")),
         ("HSETEX h FNX FXX FIELDS 1 a 1", ONE_CONDITION),
         ("HSETEX h FNX FNX FIELDS 1 a 1", ONE_CONDITION),
         ("HSETEX h EX 5 PX 5 FIELDS 1 a 1", ONE_LIFE),
         ("HSETEX h FXX EX 60 KEEPTTL FIELDS 1 a 1", ONE_LIFE),
         ("HSETEX h EX FIELDS 1 a 1", NOT_INT), ("HSETEX h PX -1 FIELDS 1 a 1", NEGATIVE),
         (f"HSETEX h PXAT {LATEST_MS + 1} FIELDS 1 a 1", invalid("HSETEX")),
         ("HSETEX k FIELDS 1 a 1", WRONG_TYPE))
    ask(r, "HGET h a", b"1")


def test_hgetdel_gives_and_deletes(r, r3):
    for client in (r, r3):
        fill(r)
        asks(client, ("HGETDEL h FIELDS 3 a none a", [b"1", None, None]), ("HLEN h", 2),
             ("HGETDEL h FIELDS 3 b c b", [b"2", b"3", None]), ("EXISTS h", 0),
             ("HGETDEL h FIELDS 2 a b", [None, None]))


# --- what other commands see ---


def test_nobody_sees_a_field_that_has_died(r, r3):
    """Each command is the first to look."""
    looks = [
        ("HLEN h", 2), ("HGETALL h", [b"b", b"2", b"c", b"3"]), ("HKEYS h", [b"b", b"c"]),
        ("HVALS h", [b"2", b"3"]), ("HSCAN h 0", [b"0", [b"b", b"2", b"c", b"3"]]),
        ("HMGET h a b", [None, b"2"]), ("HGET h a", None), ("HEXISTS h a", 0), ("HSTRLEN h a", 0),
        ("HRANDFIELD h 9", [b"b", b"c"]), ("HDEL h a b", 1), ("HSETNX h a x", 1),
        ("HTTL h FIELDS 2 a b", [-2, -1]), ("HEXPIRE h 100 FIELDS 1 a", [-2]),
        ("HPERSIST h FIELDS 1 a", [-2]), ("HGETEX h FIELDS 1 a", [None]),
        ("HGETDEL h FIELDS 1 a", [None]), ("HSETEX h FNX FIELDS 1 a x", 1),
        ("HSETEX h FXX FIELDS 1 a x", 0), ("HINCRBY h a 5", 5), ("HSET h a x", 1)]
    for request, reply in looks:
        fill(r)
        let_die(r, "a")
        ask(r, request, reply)
    fill(r)
    let_die(r, "a")
    ask(r3, "HGETALL h", Map([(b"b", b"2"), (b"c", b"3")]))
    ask(r, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")


def test_nobody_sees_a_dead_field_of_a_big_hash(r):
    for request, reply in (("HLEN h", 602), ("HGET h a", None), ("HTTL h FIELDS 1 a", [-2])):
        fill(r, big=True)
        let_die(r, "a")
        ask(r, request, reply)
    for request in ("HGETALL h", "HKEYS h", "HRANDFIELD h 1000"):
        fill(r, big=True)
        let_die(r, "a", "b")
        found = r(*request.split())
        assert b"a" not in found and b"b" not in found and b"c" in found
    ask(r, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")


def test_the_key_dies_with_its_last_field(r):
    for request, reply in (("EXISTS h", 0), ("TYPE h", "none"), ("HLEN h", 0), ("HGETALL h", []),
                           ("RENAME h to", E("ERR no such key")), ("SET h v NX", "OK")):
        fill(r)
        let_die(r, "a", "b", "c")
        ask(r, request, reply)
        r("FLUSHALL")
    ask(r, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")
    fill(r)
    ask(r, "HPEXPIRE h 1 FIELDS 3 a b c", [1, 1, 1])
    wait_for(lambda: r("DBSIZE") == 0, 10, "the end of a key that nobody looks at")


def test_a_new_value_clears_the_time_and_a_changed_one_keeps_it(r):
    for request, keeps in (("HSET h a 5", False), ("HMSET h a 5", False), ("HINCRBY h a 1", True),
                           ("HINCRBYFLOAT h a 0.5", True), ("HSETNX h a 5", True),
                           ("HSET h b 5", True), ("COPY h to", True), ("PERSIST h", True),
                           ("DEBUG RELOAD", True), ("EXPIRE h 5000", True)):
        fill(r)
        ask(r, "HEXPIRE h 1000 FIELDS 1 a", [1])
        r(*request.split())
        found, = r("HTTL", "h", "FIELDS", 1, "a")
        assert (found > 900) if keeps else (found == -1), (request, found)
    assert 900 < r("HTTL", "to", "FIELDS", 1, "a")[0] <= 1000
    asks(r, ("RENAME to other", "OK"), ("HDEL h a", 1), ("HSET h a 1", 1),
         ("HTTL h FIELDS 1 a", [-1]))
    assert r("HTTL", "other", "FIELDS", 1, "a")[0] > 900
