"""Keys of any type: deleting, renaming, copying, listing and walking them."""

import itertools
import os
import random
import re

import pytest

from data_files import xxh3
from quoin import E, Server, ask, asks, same

pytestmark = pytest.mark.modes(memory_only="full")

NOT_INT = E("ERR value is not an integer or out of range")
NO_KEY = E("ERR no such key")
SYNTAX = E("ERR syntax error")


def fill(r, count, prefix="key:"):
    r.pipeline(*[("SET", f"{prefix}{i}", i) for i in range(count)])


def scan_all(r, *options):
    """Every element SCAN returns, with duplicates, from 0 to 0."""
    cursor, found, rounds = b"0", [], 0
    while True:
        cursor, keys = r("SCAN", cursor, *options)
        found += keys
        rounds += 1
        assert rounds < 100000, "SCAN does not end"
        if cursor == b"0":
            return found


def test_only_a_single_star_matches_the_empty_key(r):
    asks(r, (("SET", "", "v"), "OK"), ("KEYS *", [b""]), ("KEYS **", []),
         ("SCAN 0 MATCH *", [b"0", [b""]]), ("SCAN 0 MATCH **", [b"0", []]))


def test_del_and_unlink_count_the_keys_that_existed(r):
    for name in ("DEL", "UNLINK"):
        asks(r, ("MSET a 1 b 2 c 3", "OK"), (f"{name} a x b a", 2), (f"{name} a", 0),
             ("EXISTS a b c", 1), ("DEL c", 1))


def test_exists_and_touch_count_repetitions(r):
    asks(r, ("MSET a 1 b 2", "OK"), ("EXISTS a a b x a", 4), ("TOUCH a x b b", 3), ("EXISTS x", 0))


def test_type_returns_the_type_of_a_key(r):
    asks(r, ("TYPE k", "none"), ("SET k v", "OK"), ("TYPE k", "string"))


def test_arities_are_checked(r):
    for name, counts in {"del": (0,), "unlink": (0,), "exists": (0,), "touch": (0,), "type": (0, 2),
                         "rename": (0, 1, 3), "renamenx": (0, 1, 3), "copy": (0, 1), "keys": (0, 2),
                         "randomkey": (1,), "scan": (0,), "dbsize": (1,), "persist": (0, 2),
                         "ttl": (0, 2), "pttl": (0, 2), "expiretime": (0, 2), "expire": (0, 1),
                         "pexpire": (0, 1), "expireat": (0, 1), "pexpireat": (0, 1),
                         "object|encoding": (0, 2)}.items():
        for count in counts:
            ask(r, name.split("|") + ["1"] * count,
                E(f"ERR wrong number of arguments for '{name}' command"))


def test_rename_moves_value_and_expiry(r):
    asks(r, ("SET a v EX 100", "OK"), ("SET b w", "OK"), ("RENAME a b", "OK"), ("GET b", b"v"),
         ("TTL b", 100), ("EXISTS a", 0), ("SET a x", "OK"), ("RENAME a b", "OK"), ("TTL b", -1))


def test_rename_of_nothing_fails_and_of_itself_does_nothing(r):
    asks(r, ("RENAME a b", NO_KEY), ("RENAMENX a b", NO_KEY), ("RENAME a a", NO_KEY),
         ("SET a v", "OK"), ("RENAME a a", "OK"), ("RENAMENX a a", 0), ("GET a", b"v"))


def test_renamenx_never_overwrites(r):
    asks(r, ("MSET a 1 b 2", "OK"), ("RENAMENX a b", 0), ("RENAMENX a c", 1),
         ("MGET a b c", [None, b"2", b"1"]))


def test_copy_makes_a_second_value_with_its_expiry(r):
    asks(r, ("COPY a b", 0), ("SET a v EX 100", "OK"), ("COPY a b", 1), ("GET b", b"v"),
         ("TTL b", 100), ("COPY a b", 0), ("SET a w", "OK"), ("COPY a b REPLACE", 1),
         ("GET b", b"w"), ("TTL b", -1), ("APPEND a x", 2), ("GET b", b"w"))


def test_copy_reaches_other_databases(r):
    asks(r, ("SET a v", "OK"), ("COPY a a DB 3", 1), ("COPY a a DB 3", 0),
         ("COPY a a DB 3 REPLACE", 1), ("SELECT 3", "OK"), ("GET a", b"v"), ("SELECT 0", "OK"),
         ("COPY a a", E("ERR source and destination objects are the same")),
         ("COPY a b DB 99", E("ERR DB index is out of range")),
         ("COPY a b DB x", NOT_INT), ("COPY a b FOO", SYNTAX), ("COPY a b DB", SYNTAX))


def test_keys_lists_by_pattern(r):
    ask(r, "MSET hello 1 hallo 2 hxllo 3 hllo 4 heeello 5 h*llo 6", "OK")
    for pattern, expected in {"h?llo": "h*llo hallo hello hxllo", "h*llo":
                              "h*llo hallo heeello hello hllo hxllo", "h[ae]llo": "hallo hello",
                              "h[^e]llo": "h*llo hallo hxllo", "h[a-b]llo": "hallo",
                              "h\\*llo": "h*llo", "": "", "nosuch": "", "*": "h*llo hallo heeello "
                              "hello hllo hxllo", "hello": "hello", "[h]ello": "hello",
                              "*e*": "heeello hello", "H*": ""}.items():
        same(sorted(r("KEYS", pattern)), expected.encode().split())


def test_randomkey_gives_a_key_that_is_there(r):
    ask(r, "RANDOMKEY", None)
    fill(r, 20)
    seen = {r("RANDOMKEY") for _ in range(200)}
    assert seen <= {b"key:%d" % i for i in range(20)} and len(seen) > 5, seen


def test_dbsize_counts_keys(r):
    ask(r, "DBSIZE", 0)
    fill(r, 123)
    asks(r, ("DBSIZE", 123), ("DEL key:1 key:2", 2), ("DBSIZE", 121), ("SET key:3 again", "OK"),
         ("RENAME key:4 key:5", "OK"), ("DBSIZE", 120), ("FLUSHDB", "OK"), ("DBSIZE", 0))


def test_scan_visits_every_key_once_when_nothing_changes(r):
    fill(r, 1500)
    for count in ("1", "7", "100", "5000"):
        found = scan_all(r, "COUNT", count)
        same(sorted(found), sorted(b"key:%d" % i for i in range(1500)))


SCAN_OF_OWN_CHANGES = """
for i = 1, 500 do redis.call('SET', 'new' .. i, i) end
redis.call('DEL', 'old1', 'old2')
local cursor, found, most = '0', {}, 0
repeat
    local reply = redis.call('SCAN', cursor, 'COUNT', 10)
    cursor = reply[1]
    most = math.max(most, #reply[2])
    for _, key in ipairs(reply[2]) do table.insert(found, key) end
until cursor == '0'
return {most, found}
"""


@pytest.mark.quoin_only
def test_scan_gives_keys_that_the_same_script_wrote_in_steps_of_count(r):
    r("MSET", *[word for i in range(100) for word in (f"old{i}", "v")])
    most, found = r("EVAL", SCAN_OF_OWN_CHANGES, 0)
    expected = {b"new%d" % i for i in range(1, 501)} | {b"old%d" % i for i in range(100)}
    same(sorted(found), sorted(expected - {b"old1", b"old2"}))
    assert most <= 20, f"{most} keys in one step"


def test_scan_of_nothing_ends_at_once(r):
    asks(r, ("SCAN 0", [b"0", []]), ("SCAN 0 MATCH x TYPE string COUNT 3", [b"0", []]))


def test_scan_filters_by_pattern_and_type(r):
    fill(r, 300)
    ask(r, "MSET other 1 key:x 2", "OK")
    same(sorted(scan_all(r, "MATCH", "key:1?")), sorted(b"key:1%d" % i for i in range(10)))
    same(scan_all(r, "MATCH", "other"), [b"other"])
    same(len(scan_all(r, "TYPE", "string")), 302)
    same(scan_all(r, "TYPE", "hash"), [])
    same(scan_all(r, "match", "oth*", "count", "10", "type", "STRING"), [b"other"])


def test_scan_finds_lasting_keys_while_others_are_added_and_deleted(r):
    fill(r, 400)
    cursor, found, step = b"0", set(), 0
    while True:
        cursor, keys = r("SCAN", cursor, "COUNT", "10")
        found |= set(keys)
        r("DEL", f"key:{200 + step}", f"key:{201 + step}")
        r("MSET", f"new:{step}", 1, f"new2:{step}", 1)
        step += 2
        if cursor == b"0":
            break
        assert step < 10000
    missing = {b"key:%d" % i for i in range(200)} - found
    assert not missing, f"{len(missing)} keys were missed"


def test_scan_refuses_invalid_arguments(r):
    bad_cursor = E("ERR invalid cursor")
    asks(r, ("SCAN x", bad_cursor), ("SCAN 1x", bad_cursor), ("SCAN -", bad_cursor),
         ("SCAN --1", bad_cursor), (("SCAN", " 1"), bad_cursor),
         ("SCAN 18446744073709551616", bad_cursor), ("SCAN -1 FOO", SYNTAX),
         ("SCAN 0 COUNT 0", SYNTAX), ("SCAN 0 COUNT -1", SYNTAX), ("SCAN 0 COUNT x", NOT_INT),
         ("SCAN 0 COUNT", SYNTAX), ("SCAN 0 MATCH", SYNTAX), ("SCAN 0 FOO", SYNTAX),
         ("SCAN 0 TYPE", SYNTAX))


def test_a_cursor_from_nowhere_does_no_harm(r):
    fill(r, 100)
    for cursor in ("1", "-1", "+1", "", "\0", "5\0x", "007", "12345", "18446744073709551615",
                   "9223372036854775808"):
        next_cursor, keys = r("SCAN", cursor, "COUNT", "1000")
        assert next_cursor.isdigit() and isinstance(keys, list)


def test_object_reports_a_key(r):
    asks(r, ("OBJECT REFCOUNT n", None), ("OBJECT IDLETIME n", None), ("SET k v", "OK"),
         ("OBJECT REFCOUNT k", 1), ("OBJECT ENCODING k", b"embstr"),
         ("OBJECT FREQ k", E("ERR An LFU maxmemory policy is not selected, access frequency not "
                             "tracked. Please note that when switching between policies at "
                             "runtime LRU and LFU data will take some time to adjust.")),
         ("OBJECT NOSUCH k", E("ERR unknown subcommand 'NOSUCH'. Try OBJECT HELP.")),
         ("OBJECT", E("ERR wrong number of arguments for 'object' command")))
    assert r("OBJECT", "IDLETIME", "k") in (0, 1)
    help_text = r("OBJECT", "HELP")
    assert isinstance(help_text, list) and b"ENCODING <key>" in help_text, help_text


def test_keys_of_64_kilobytes_are_keys(r):
    key = os.urandom(65536)
    asks(r, (("SET", key, "v"), "OK"), (("GET", key), b"v"), (("KEYS", "*"), [key]),
         (("RENAME", key, key[1:]), "OK"), (("DEL", key[1:]), 1))


@pytest.mark.quoin_only
def test_sort_alpha_compares_all_bytes(r):
    ordered = [b"B", b"a", b"a\0a", b"a\0b", b"z", "é".encode()]
    r("RPUSH", "l", *ordered[::-1])
    ask(r, "SORT l ALPHA", ordered)


def test_sort_by_equal_texts_keeps_the_order_of_the_source(r):
    asks(r, ("RPUSH l c f a d b e", 6), ("MSET wa 1 wb 1 wc 1", "OK"))
    for options, order in (("ALPHA", b"fdecab"), ("ALPHA DESC", b"cabfde"), ("ASC", b"defabc")):
        ask(r, f"SORT l BY w* {options} STORE out", 6)
        same(b"".join(r("LRANGE", "out", 0, -1)), order)
        same(b"".join(r("SORT", "l", "BY", "w*", *options.split())), order)


def test_sort_by_nothing_keeps_the_order_that_a_value_has(r):
    r("RPUSH", "l", "1", "b", "26")
    r("ZADD", "z", 1, "x", 2, "a")
    asks(r, ("SORT l BY nosort", [b"1", b"b", b"26"]),
         ("SORT l BY nosort DESC", [b"26", b"b", b"1"]),
         ("SORT l BY nosort DESC LIMIT 0 2", [b"26", b"b"]), ("SORT z BY nosort", [b"x", b"a"]),
         ("SORT z BY nosort DESC", [b"a", b"x"]),
         ("SORT l BY nosort BY none*", [b"1", b"b", b"26"]))
    r("SADD", "s", "b", "a", "c", "x" * 100)
    members = [b"a", b"b", b"c", b"x" * 100]
    for words, expected in (([], members), (["desc"], members[::-1])):
        ask(r, ["EVAL", "return redis.call('sort', 's', 'by', 'nosort', unpack(ARGV))", 0, *words],
            expected)


def test_the_limit_of_listpacks_is_that_of_the_whole_list(r):
    """Of -1 to -5 as many bytes as they stand for, however long the elements are."""
    for limit, size in ((-1, 4096), (-2, 8192), (-3, 16384), (-4, 32768), (-5, 65536)):
        ask(r, f"CONFIG SET list-max-listpack-size {limit}", "OK")
        for count in (1, 2, 5):
            part = size // count - 20
            r("DEL", "l")
            r("RPUSH", "l", *["x" * part] * count)
            ask(r, "OBJECT ENCODING l", b"listpack")
            ask(r, "DEBUG RELOAD", "OK")
            ask(r, "OBJECT ENCODING l", b"listpack")
            r("RPUSH", "l", "x" * 200)
            ask(r, "OBJECT ENCODING l", b"quicklist")
    ask(r, "CONFIG SET list-max-listpack-size -2", "OK")


def small_values(client):
    """A hash and a set of each size, beyond what a K row holds as a whole, with their orders."""
    draw, orders = random.Random(5), {}
    for count in (9, 57, 128):
        names = [str(number) if number % 3 else f"name:{number}" for number in range(count)]
        draw.shuffle(names)
        client("HSET", f"h{count}", *[word for name in names for word in (name, "x" * 64)])
        client("SADD", f"s{count}", *[name.rjust(60, "-") for name in names])
        orders[f"h{count}"] = client("HKEYS", f"h{count}")
        orders[f"s{count}"] = client("SMEMBERS", f"s{count}")
        same(orders[f"h{count}"], [name.encode() for name in names])
        same(orders[f"s{count}"], [name.rjust(60, "-").encode() for name in names])
    return orders


def has_order(client, orders, prefix=""):
    for key, order in orders.items():
        same(client("HKEYS" if key[0] == "h" else "SMEMBERS", prefix + key), order)


def test_small_hashes_and_sets_keep_their_order():
    """Nobody promises it, but tests and snapshots of applications depend on it."""
    with Server() as server:
        with server.client() as client:
            orders = small_values(client)
            has_order(client, orders)
            client("DEBUG", "RELOAD")
            for key in orders:  # out of memory: only the heads are known
                client("EXPIRE", key, 1000)
                client("COPY", key, "copy:" + key)
                client("RESTORE", "restored:" + key, 0, client("DUMP", key))
            client("DEBUG", "RELOAD")
            for prefix in ("", "copy:", "restored:"):
                has_order(client, orders, prefix)
            for key in orders:
                words = [orders[key][1], "y"] if key[0] == "h" else [orders[key][1]]
                client("HDEL" if key[0] == "h" else "SREM", key, orders[key][0])
                client("HSET" if key[0] == "h" else "SADD", key, *words)
                client("HSET" if key[0] == "h" else "SADD", key, b"new", *words[1:])
                orders[key] = orders[key][1:] + [b"new"]
        for hard in (False, True):
            if not server.is_redis:
                server.restart(hard=hard)
            with server.client() as client:
                has_order(client, orders)


def test_a_scan_is_complete_if_the_client_keeps_its_cursor_in_a_double(r):
    """Lua and PHP print 14 digits of it."""
    names = [b"n%d" % n for n in range(600)]
    pairs = [word for name in names for word in (name, 1)]
    for request, step in ((["SCAN"], 1), (["SSCAN", "s"], 1), (["HSCAN", "h"], 2),
                          (["ZSCAN", "z"], 2)):
        r("FLUSHALL")
        r(*{"SCAN": ["MSET", *pairs], "SSCAN": ["SADD", "s", *names],
            "HSCAN": ["HSET", "h", *pairs], "ZSCAN": ["ZADD", "z", *pairs[::-1]]}[request[0]])
        cursor, found = None, set()
        while cursor != 0:
            text, elements = r(*request, cursor or 0, "COUNT", 7)
            cursor = int(f"{float(text):.14g}")
            same(cursor, int(text))
            found.update(elements[::step])
        same(found, set(names))


def find_keys_with_one_cursor(server):
    """Returns two keys of one slot whose hashes have the same upper 32 bits."""
    with open(os.path.join(server.data, "quoin.id")) as file:
        seed = int(re.search(r"^seed (\w+)$", file.read(), re.MULTILINE)[1], 16)
    seen = {}
    for key in (b"{a}%d" % number for number in itertools.count()):
        if (other := seen.setdefault(xxh3(key, seed) >> 32, key)) != key:
            return [other, key]


@pytest.mark.quoin_only
@pytest.mark.modes(follower=None, shards=None, memory_only=None)
def test_a_scan_returns_keys_with_the_same_cursor_once(server, r):
    keys = find_keys_with_one_cursor(server) + [b"%d" % number for number in range(20)]
    r("MSET", *sorted(keys * 2))
    for count in range(1, len(keys)):
        cursor, found = None, []
        while cursor != b"0":
            cursor, more = r("SCAN", cursor or 0, "COUNT", count)
            found += more
        same(sorted(found), sorted(keys))
