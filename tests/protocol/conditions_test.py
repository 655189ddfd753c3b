"""Commands of Redis 8.4 and Valkey 9: SET with comparisons, DELEX, DELIFEQ, DIGEST, MSETEX.

Debian's redis-server 7.0 does not know them: expectations are those of their pages at redis.io and
valkey.io, and of the reports named here.
"""

import time

import pytest

from quoin import E, Server, ask, asks, same

pytestmark = pytest.mark.quoin_only

SYNTAX = E("ERR syntax error")
NO_DIGEST = E("ERR must be exactly 16 hexadecimal characters")
NOT_INT = E("ERR value is not an integer or out of range")
# github.com/redis/redis/issues/14496: a value whose digest begins with zeros.
ZEROS = ("v8lf0c11xh8ymlqztfd3eeq16kfn4sspw7fqmnuuq3k3t75em5wdizgcdw7uc26nnf961u2jkfzkjytls2kwlj"
         "7626sd", b"00006c38adf31777")


def test_digest_is_xxh3_in_16_hexadecimal_digits(r):
    for value, digest in (("Hello world", b"b6acb9d84a38ff74"), ("test", b"9ec9f7918d7dfc40"),
                          ("hello", b"9555e8555c62dcfd"), ZEROS):
        r("SET", "k", value)
        ask(r, "DIGEST k", digest)
    r("SET", "n", 12)
    r("SETRANGE", "text", 0, "12")
    same(r("DIGEST", "n"), r("DIGEST", "text"))
    asks(r, ("DIGEST none", None), ("DIGEST", E("ERR wrong number…")),
         ("DIGEST a b", E("ERR wrong number…")))


def test_set_ifeq_replaces_an_equal_value(r):
    asks(r, ("SET k a", "OK"), ("SET k b IFEQ x", None), ("GET k", b"a"), ("SET k b IFEQ a", "OK"),
         ("GET k", b"b"), ("SET k c ifeq b", "OK"), ("SET none x IFEQ y", None), ("EXISTS none", 0),
         ("SET n 12", "OK"), ("SET n 13 IFEQ 12", "OK"), ("SET n 14 IFEQ 013", None))
    ask(r, ["SET", "none", "x", "IFEQ", ""], None)


def test_set_ifne_sets_a_different_or_missing_value(r):
    asks(r, ("SET k a IFNE x", "OK"), ("SET k b IFNE a", None), ("SET k b IFNE x", "OK"),
         ("GET k", b"b"))
    ask(r, ["SET", "none", "x", "IFNE", ""], "OK")


def test_set_compares_digests_without_case(r):
    asks(r, ("SET k hello", "OK"), ("SET k a IFDEQ 0000000000000000", None),
         ("SET k hello IFDNE 9555e8555c62dcfd", None), ("SET k hello IFDNE 9555E8555C62DCFD", None),
         ("SET k test IFDEQ 9555E8555c62dcfd", "OK"), ("SET k a IFDNE 0000000000000000", "OK"),
         ("SET none a IFDEQ 0000000000000000", None), ("EXISTS none", 0),
         ("SET none a IFDNE 0000000000000000", "OK"))
    for digest in ("", "9555e8555c62dcf", "9555e8555c62dcfd0", "x"):
        ask(r, ["SET", "k", "b", "IFDEQ", digest], NO_DIGEST)
        ask(r, ["SET", "k", "b", "IFDNE", digest], NO_DIGEST)
    ask(r, "GET k", b"a")


def test_set_with_get_returns_the_old_value_whether_set_or_not(r):
    asks(r, ("SET k a", "OK"), ("SET k b IFEQ x GET", b"a"), ("GET k", b"a"),
         ("SET k b GET IFEQ a", b"a"), ("GET k", b"b"), ("SET none x IFEQ y GET", None),
         ("EXISTS none", 0), ("SET none x IFNE y GET", None), ("GET none", b"x"))


def test_comparisons_combine_with_expiries_but_not_with_other_conditions(r):
    asks(r, ("SET k a", "OK"), ("SET k b IFEQ a EX 1000", "OK"), ("TTL k", 1000),
         ("SET k c EX 50 IFEQ x", None), ("TTL k", 1000), ("SET k c KEEPTTL IFEQ b", "OK"),
         ("TTL k", 1000), ("SET k d IFEQ c", "OK"), ("TTL k", -1))
    for options in ("IFEQ", "IFEQ a NX", "XX IFEQ a", "IFEQ a IFNE b", "IFEQ a IFEQ a", "IFDEQ",
                    "IFEQ a FOO"):
        ask(r, f"SET k x {options}", SYNTAX)
    asks(r, ("SET k x IFEQ d EX 0", E("ERR invalid expire time in 'set' command")),
         ("GET k", b"d"))


def test_set_with_a_comparison_reads_its_key(r):
    for options in (["IFEQ", "a"], ["EX", "1", "IFDNE", "a"]):
        same(r("COMMAND", "GETKEYSANDFLAGS", "SET", "k", "v", *options),
             [[b"k", [b"RW", b"access", b"update"]]])


def test_delex_deletes_if_the_condition_holds(r):
    asks(r, ("DELEX none", 0), ("SET k a", "OK"), ("DELEX k", 1), ("EXISTS k", 0),
         ("SET k a", "OK"), ("DELEX k IFEQ b", 0), ("DELEX k IFNE a", 0), ("DELEX k ifeq a", 1),
         ("EXISTS k", 0), ("SET k a", "OK"),
         ("DELEX k IFNE b", 1), ("EXISTS k", 0),
         ("DELEX k IFEQ a", 0),
         ("DELEX k IFNE a", 0), ("DELEX k IFDNE 0000000000000000", 0))
    r("SET", "k", ZEROS[0])
    asks(r, ("DELEX k IFDEQ 0000000000000000", 0), ("DELEX k IFDNE 00006C38adf31777", 0),
         ("DELEX k IFDEQ 6c38adf31777", NO_DIGEST), ("DELEX k IFDEQ 00006c38ADF31777", 1),
         ("EXISTS k", 0))


def test_delex_checks_its_arguments_first(r):
    wrong = E("ERR wrong number of arguments for 'delex' command")
    asks(r, ("DELEX", wrong), ("DELEX k IFEQ", wrong), ("DELEX k IFEQ a b", wrong),
         ("DELEX k FOO a", E("ERR Invalid condition…")))
    same(r("COMMAND", "GETKEYSANDFLAGS", "DELEX", "k"), [[b"k", [b"RM", b"delete"]]])
    same(r("COMMAND", "GETKEYSANDFLAGS", "DELEX", "k", "IFEQ", "v"),
         [[b"k", [b"RW", b"access", b"delete"]]])


def test_delifeq_deletes_an_equal_value(r):
    asks(r, ("SET k abc123", "OK"), ("DELIFEQ k xyz", 0), ("DELIFEQ k abc123", 1),
         ("DELIFEQ k abc123", 0), ("SET n 10", "OK"), ("DELIFEQ n 010", 0), ("DELIFEQ n 10", 1),
         ("DELIFEQ k", E("ERR wrong number…")), ("DELIFEQ k a b", E("ERR wrong number…")))


def test_msetex_sets_all_with_one_expiry(r):
    now = int(time.time())
    asks(r, ("MSETEX 2 a 1 b 2 EX 1000", 1), ("MGET a b", [b"1", b"2"]), ("TTL a", 1000),
         ("TTL b", 1000), ("MSETEX 1 a 3", 1), ("TTL a", -1), ("GET a", b"3"),
         ("MSETEX 2 a 4 b 5 KEEPTTL", 1), ("TTL a", -1), ("TTL b", 1000),
         (f"MSETEX 2 a 4 b 5 EXAT {now + 500}", 1), ("EXPIRETIME b", now + 500),
         ("MSETEX 1 a 4 px 900000", 1), ("TTL a", 900), (f"MSETEX 1 a 4 PXAT {now + 5}000", 1),
         ("EXPIRETIME a", now + 5), ("MSETEX 2 a 1 b 1 EXAT 1", 1), ("EXISTS a b", 0))


def test_msetex_sets_all_or_nothing(r):
    asks(r, ("MSETEX 2 a 1 b 2 XX", 0), ("EXISTS a b", 0), ("MSETEX 2 a 1 b 2 NX EX 100", 1),
         ("MSETEX 2 b 3 c 4 NX", 0), ("MGET a b c", [b"1", b"2", None]),
         ("MSETEX 2 b 3 c 4 XX", 0), ("MSETEX 2 a 5 b 6 EX 50 xx", 1), ("MGET a b", [b"5", b"6"]),
         ("TTL a", 50), ("MSETEX 2 d 1 d 2 NX", 1), ("GET d", b"2"))


def test_msetex_refuses_invalid_arguments(r):
    for count in ("0", "-1", "x", "", "2147483648", "1.5"):
        ask(r, ["MSETEX", count, "a", "1"], E("ERR invalid numkeys value"))
    asks(r, ("MSETEX 2 a 1", E("ERR wrong number of key-value pairs")),
         ("MSETEX 2 a 1 b", E("ERR wrong number of key-value pairs")),
         ("MSETEX 1 a", E("ERR wrong number of arguments for 'msetex' command")))
    for options in ("NX XX", "EX", "EX 1 PX 1", "KEEPTTL EX 1", "GET", "FOO", "b 2", "IFEQ x"):
        ask(r, f"MSETEX 1 a 1 {options}", SYNTAX)
    asks(r, ("MSETEX 1 a 1 EX 0", E("ERR invalid expire time in 'msetex' command")),
         ("MSETEX 1 a 1 EX x", NOT_INT), ("EXISTS a", 0))


def test_msetex_reports_its_key_positions(r):
    same(r("COMMAND", "GETKEYS", "MSETEX", "3", "a", "b", "c", "d", "e", "f", "NX"),
         [b"a", b"c", b"e"])
    same(r("COMMAND", "GETKEYSANDFLAGS", "MSETEX", "2", "a", "1", "b", "2", "KEEPTTL"),
         [[b"a", [b"OW", b"update"]], [b"b", [b"OW", b"update"]]])


def test_conditions_hold_after_a_restart_with_cold_keys():
    with Server() as server:
        long = "x" * 50000
        with server.client() as r:
            asks(r, (["SET", "k", long], "OK"), ("MSETEX 2 a 1 b 2", 1))
            digest = r("DIGEST", "k")
        server.restart()
        with server.client() as r:
            asks(r, ("MSETEX 2 a 3 c 4 NX", 0), ("MSETEX 2 a 3 b 4 XX", 1),
                 (["SET", "k", "y", "IFDNE", digest], None), (["DELEX", "k", "IFEQ", long], 1),
                 ("DELIFEQ a 3", 1), ("DELEX b", 1), ("DBSIZE", 0))
