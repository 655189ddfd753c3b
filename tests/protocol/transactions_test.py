"""MULTI, EXEC, DISCARD, WATCH, UNWATCH."""

import threading
import time

import pytest

from quoin import E, ask, asks, same, with_enough_time
from resp import NULL_ARRAY

pytestmark = pytest.mark.modes(shards="first", memory_only="full")

NOT_INT = E("ERR value is not an integer or out of range")
ABORTED = E("EXECABORT Transaction discarded because of previous errors.")


def test_queued_commands_run_at_exec_in_order(server, r):
    with server.client() as other:
        asks(r, ("MULTI", "OK"), ("SET a 1", "QUEUED"), ("INCR a", "QUEUED"), ("GET a", "QUEUED"))
        ask(other, "GET a", None)
        ask(r, "EXEC", ["OK", 2, b"2"])
        ask(other, "GET a", b"2")


def test_an_empty_block_answers_with_an_empty_array(r):
    asks(r, ("MULTI", "OK"), ("EXEC", []))


def test_discard_forgets_the_queue(r):
    asks(r, ("MULTI", "OK"), ("SET a 1", "QUEUED"), ("DISCARD", "OK"), ("GET a", None),
         ("EXEC", E("ERR EXEC without MULTI")), ("DISCARD", E("ERR DISCARD without MULTI")))


@pytest.mark.quoin_only  # These are the texts of Redis. Valkey has others.
def test_multi_and_watch_are_refused_inside_multi(r):
    asks(r, ("MULTI", "OK"), ("MULTI", E("ERR MULTI calls can not be nested")),
         ("WATCH a", E("ERR WATCH inside MULTI is not allowed")), ("SET a 1", "QUEUED"),
         ("EXEC", ["OK"]))


def test_hello_inside_multi_applies_to_the_next_commands_for_the_connection(server):
    with server.client() as r:
        *_, replies = r.pipeline(("MULTI",), ("HELLO", 3), ("SET", "a", 1), ("CLIENT", "INFO"),
                                 ("EXEC",))
        assert replies[2].startswith(b"txt:"), replies


def test_hello_inside_multi_applies_to_the_next_commands_for_data_and_counts_once(server):
    with server.client() as r:
        r("CONFIG", "RESETSTAT")
        *_, replies = r.pipeline(("MULTI",), ("SET", "a", 1), ("CLIENT", "INFO"), ("LPOP", "l", 1),
                                 ("HELLO", 3), ("LPOP", "l", 1), ("HELLO", 4), ("LPOP", "l", 1),
                                 ("HELLO", 2, "SETNAME", "a blank"), ("LPOP", "l", 1),
                                 ("HELLO", 2, "SETNAME", "two"), ("LPOP", "l", 1), ("EXEC",))
        same(replies[2::2], [NULL_ARRAY, None, None, None, NULL_ARRAY])
        assert replies[1].startswith(b"id="), replies
        same(r("CLIENT", "GETNAME"), b"two")
        assert b"cmdstat_hello:calls=4," in r("INFO", "commandstats")


@pytest.mark.quoin_only  # Valkey 8 refuses SUNSUBSCRIBE without a subscription.
def test_a_shard_channel_does_not_choose_the_shard_of_a_transaction(r):
    for channel in "abcdefgh":
        *_, replies = r.pipeline(("MULTI",), ("SUNSUBSCRIBE", channel), ("MSET", "k", 1, "l", 2),
                                 ("EXEC",))
        same(replies, [[b"sunsubscribe", channel.encode(), 0], b"OK"])


def test_an_error_while_queueing_discards_the_block(r):
    for wrong in ("NOSUCH", "GET", "SET a", "CONFIG NOSUCH", "OBJECT ENCODING"):
        asks(r, ("MULTI", "OK"), ("SET a 1", "QUEUED"))
        assert r(*wrong.split()).startswith(b"ERR ")
        asks(r, ("SET b 1", "QUEUED"), ("EXEC", ABORTED), ("EXISTS a b", 0),
             ("EXEC", E("ERR EXEC without MULTI")))


def test_an_error_at_exec_keeps_its_position_and_the_rest_runs(r):
    asks(r, ("SET a x", "OK"), ("MULTI", "OK"), ("SET b 1", "QUEUED"), ("INCR a", "QUEUED"),
         ("SET c 1", "QUEUED"))
    found = r("EXEC")
    same(found, [b"OK", b"ERR value is not an integer or out of range", b"OK"])
    ask(r, "MGET a b c", [b"x", b"1", b"1"])


def test_a_block_may_change_the_database(r):
    asks(r, ("MULTI", "OK"), ("SET a 0", "QUEUED"), ("SELECT 5", "QUEUED"), ("SET a 5", "QUEUED"),
         ("EXEC", ["OK", "OK", "OK"]), ("GET a", b"5"), ("SELECT 0", "OK"), ("GET a", b"0"))


def test_a_failed_select_in_a_block_changes_nothing(r):
    asks(r, ("MULTI", "OK"), ("SELECT 99", "QUEUED"), ("SET a 1", "QUEUED"))
    found = r("EXEC")
    same(found, [b"ERR DB index is out of range", b"OK"])
    ask(r, "GET a", b"1")


def test_a_watched_key_that_changed_stops_the_block(server, r):
    with server.client() as other:
        for change in ("SET k new", "DEL k", "APPEND k x", "EXPIRE k 100", "INCRBY n 1",
                       "RENAME k z", "RENAME y k", "SETRANGE k 0 q", "FLUSHDB", "FLUSHALL",
                       "GETDEL k", "COPY y k REPLACE", "UNLINK k", "GETEX k EX 100", "SWAPDB 0 7"):
            asks(r, ("FLUSHALL", "OK"), ("MSET k old n 1 y 1", "OK"), ("WATCH k n", "OK"))
            assert not other(*change.split()) in (0, None), change
            asks(r, ("MULTI", "OK"), ("SET done 1", "QUEUED"), ("EXEC", NULL_ARRAY),
                 ("EXISTS done", 0))


def test_reading_a_watched_key_does_not_abort_the_transaction(server, r):
    with server.client() as other:
        for request in ("GET k", "EXISTS k", "TTL k", "STRLEN k", "TYPE k", "SET k v NX",
                        "SETNX k v", "DEL nosuch", "PERSIST k", "SET other 1", "TOUCH k",
                        "EXPIRE k 1 XX", "MSETNX k 1 j 2", "RENAMENX other k", "GETEX k"):
            asks(r, ("MSET k v other 1", "OK"), ("WATCH k", "OK"))
            other(*request.split())
            asks(r, ("MULTI", "OK"), ("GET k", "QUEUED"), ("EXEC", [b"v"]))


def test_a_watch_on_an_absent_key_sees_it_appear(server, r):
    with server.client() as other:
        asks(r, ("WATCH k", "OK"))
        ask(other, "SET k v", "OK")
        asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", NULL_ARRAY), ("DEL k", 1),
             ("WATCH k", "OK"))
        asks(other, ("SET k v", "OK"), ("DEL k", 1))
        asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", NULL_ARRAY))


def test_a_watch_ends_with_exec_discard_and_unwatch(server, r):
    with server.client() as other:
        for ending in (["MULTI", "EXEC"], ["MULTI", "DISCARD"], ["UNWATCH"]):
            asks(r, ("SET k v", "OK"), ("WATCH k", "OK"))
            for word in ending:
                r(word)
            ask(other, "SET k w", "OK")
            asks(r, ("MULTI", "OK"), ("GET k", "QUEUED"), ("EXEC", [b"w"]))


def test_a_failed_exec_ends_the_watch_too(server, r):
    with server.client() as other:
        ask(r, "WATCH k", "OK")
        ask(other, "SET k 1", "OK")
        asks(r, ("MULTI", "OK"), ("EXEC", NULL_ARRAY), ("MULTI", "OK"), ("GET k", "QUEUED"),
             ("EXEC", [b"1"]))


def test_unwatch_inside_a_block_is_queued_and_too_late(server, r):
    with server.client() as other:
        asks(r, ("SET k v", "OK"), ("WATCH k", "OK"), ("MULTI", "OK"), ("UNWATCH", "QUEUED"))
        ask(other, "SET k w", "OK")
        ask(r, "EXEC", NULL_ARRAY)


def test_ones_own_changes_count_for_ones_watch(r):
    asks(r, ("WATCH k", "OK"), ("SET k v", "OK"), ("MULTI", "OK"), ("PING", "QUEUED"),
         ("EXEC", NULL_ARRAY))


def test_a_watch_is_for_a_key_of_one_database(server, r):
    with server.client() as other:
        asks(other, ("SELECT 1", "OK"))
        asks(r, ("SET k v", "OK"), ("WATCH k", "OK"))
        ask(other, "SET k w", "OK")
        asks(r, ("MULTI", "OK"), ("GET k", "QUEUED"), ("EXEC", [b"v"]), ("SELECT 1", "OK"),
             ("WATCH k", "OK"), ("SELECT 0", "OK"))
        ask(other, "SET k x", "OK")
        asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", NULL_ARRAY))


def watch_until_expired(client, key):
    def is_watched_alive(ms):
        asks(client, ("UNWATCH", "OK"), (f"SET {key} 1 PX {ms}", "OK"), (f"WATCH {key}", "OK"))
        return client("EXISTS", key)
    time.sleep(with_enough_time(is_watched_alive, 20) / 1000 + 0.01)


def test_a_watched_key_that_expires_stops_the_block(r):
    watch_until_expired(r, "k")
    ask(r, "GET k", None)
    asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", NULL_ARRAY))


def test_a_key_already_expired_when_watched_does_not_abort_the_transaction(server, r):
    asks(r, ("DEBUG SET-ACTIVE-EXPIRE 0", "OK"))
    try:
        ask(r, "SET k v PX 1", "OK")
        time.sleep(0.01)
        asks(r, ("WATCH k", "OK"), ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", ["PONG"]))
    finally:
        ask(r, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")


def test_exec_without_watch_changes_nothing_for_others(server, r):
    ask(r, "SET sum 0", "OK")

    def add():
        with server.client() as client:
            for _ in range(100):
                while True:
                    client("WATCH", "sum")
                    value = int(client("GET", "sum"))
                    client("MULTI")
                    client("SET", "sum", value + 1)
                    if client("EXEC") == [b"OK"]:
                        break

    threads = [threading.Thread(target=add) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    ask(r, "GET sum", b"400")


def test_a_lost_connection_executes_nothing_of_its_block(server, r):
    with server.client() as other:
        asks(other, ("MULTI", "OK"), ("SET a 1", "QUEUED"))
    asks(r, ("PING", "PONG"), ("EXISTS a", 0))


def test_a_block_in_one_pipeline_answers_in_order(r):
    same(r.pipeline(("MULTI",), ("SET", "a", 1), ("INCR", "a"), ("EXEC",), ("GET", "a")),
         [b"OK", b"QUEUED", b"QUEUED", [b"OK", 2], b"2"])


def test_a_block_of_ten_thousand_commands_is_one(r):
    found = r.pipeline(("MULTI",), *[("SET", f"k{i}", i) for i in range(10000)], ("EXEC",))
    same(found[-1], [b"OK"] * 10000)
    ask(r, "DBSIZE", 10000)


def test_reset_leaves_a_block(r):
    asks(r, ("MULTI", "OK"), ("SET a 1", "QUEUED"), ("RESET", "RESET"), ("EXISTS a", 0),
         ("EXEC", E("ERR EXEC without MULTI")))


def test_arities_are_checked(r):
    ask(r, "EXEC x", E("EXECABORT Transaction discarded because of: wrong number of arguments for "
                       "'exec' command"))
    for name in ("multi", "discard", "unwatch"):
        ask(r, [name, "x"], E(f"ERR wrong number of arguments for '{name}' command"))
    ask(r, "WATCH", E("ERR wrong number of arguments for 'watch' command"))


def test_a_block_with_origin_commands_runs_them_at_exec(r):
    asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("ECHO hi", "QUEUED"), ("DBSIZE", "QUEUED"),
         ("SET a 1", "QUEUED"), ("DBSIZE", "QUEUED"), ("CLIENT GETNAME", "QUEUED"),
         ("FLUSHDB", "QUEUED"), ("DBSIZE", "QUEUED"),
         ("EXEC", ["PONG", b"hi", 0, "OK", 1, None, "OK", 0]))


def test_keys_that_expire_are_judged_by_one_clock_in_a_block(r):
    asks(r, ("MULTI", "OK"), ("SET a v PX 1", "QUEUED"), ("GET a", "QUEUED"),
         ("DEBUG SLEEP 0.01", "QUEUED"), ("GET a", "QUEUED"))
    found = r("EXEC")
    same(found[1], found[3])


def test_in_resp3_a_stopped_block_is_a_null(server, r, r3):
    ask(r3, "WATCH k", "OK")
    ask(r, "SET k v", "OK")
    ask(r3, "MULTI", "OK")
    same(r3.raw("EXEC"), b"_\r\n")


def expired(client, key):
    asks(client, (f"SET {key} 1 PX 1", "OK"))
    time.sleep(0.01)


def test_a_flush_or_swap_of_a_key_that_had_expired_changes_nothing(server, r):
    ask(r, "DEBUG SET-ACTIVE-EXPIRE 0", "OK")
    try:
        with server.client() as other:
            for request in ("FLUSHDB", "FLUSHALL", "SWAPDB 0 1", "DEL cart"):
                expired(r, "cart")
                ask(r, "WATCH cart", "OK")
                other(*request.split())
                asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", ["PONG"]))
                ask(r, "FLUSHALL", "OK")
            expired(r, "cart")  # the other way round: an expired key comes, and is removed
            asks(r, ("SELECT 1", "OK"), ("WATCH cart", "OK"), ("SWAPDB 0 1", "OK"),
                 ("GET cart", None), ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", ["PONG"]))
    finally:
        ask(r, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")


def test_a_flush_or_swap_of_a_key_that_was_seen_alive_stops_the_block(server, r):
    ask(r, "DEBUG SET-ACTIVE-EXPIRE 0", "OK")
    try:
        with server.client() as other:
            for request in ("FLUSHDB", "FLUSHALL", "SWAPDB 0 1"):
                watch_until_expired(r, "cart")
                other(*request.split())
                asks(r, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", NULL_ARRAY))
                ask(r, "FLUSHALL", "OK")
    finally:
        ask(r, "DEBUG SET-ACTIVE-EXPIRE 1", "OK")


def test_time_does_not_advance_in_a_transaction_or_script(r):
    busy = ("local first = redis.call('TIME') local i = 0 while i < 3e6 do i = i + 1 end "
            "local last = redis.call('TIME') return first[1] == last[1] and first[2] == last[2]")
    ask(r, ("EVAL", busy, "0"), 1)
    asks(r, ("MULTI", "OK"), ("TIME", "QUEUED"), ("DEBUG SLEEP 0.01", "QUEUED"),
         (("EVAL", busy, "0"), "QUEUED"), ("TIME", "QUEUED"))
    first, _, is_still, last = r("EXEC")
    same((first, is_still), (last, 1))
    seconds, micros = map(int, r("TIME"))
    assert abs(seconds + micros / 1e6 - time.time()) < 5
