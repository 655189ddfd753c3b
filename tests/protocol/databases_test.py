"""Databases: SELECT, SWAPDB, FLUSHDB, FLUSHALL, MOVE's absence of surprises."""

import pytest

from quoin import E, Server, ask, asks, wait_for
from resp import NULL_ARRAY

pytestmark = pytest.mark.modes(memory_only="full")

NOT_INT = E("ERR value is not an integer or out of range")


def test_each_of_sixteen_databases_has_its_own_keys(r):
    for number in range(16):
        asks(r, (f"SELECT {number}", "OK"), ("DBSIZE", 0), (f"SET k {number}", "OK"))
    for number in range(16):
        asks(r, (f"SELECT {number}", "OK"), ("GET k", b"%d" % number), ("DBSIZE", 1))


def test_select_refuses_an_invalid_database(r):
    asks(r, ("SELECT 16", E("ERR DB index is out of range")),
         ("SELECT -1", E("ERR DB index is out of range")), ("SELECT x", NOT_INT),
         ("SELECT 1.5", NOT_INT), (("SELECT", ""), NOT_INT),
         ("SELECT 99999999999", E("ERR value is out of range, value must between -2147483648 "
                                  "and 2147483647")),
         ("SELECT", E("ERR wrong number of arguments for 'select' command")),
         ("SELECT 1 2", E("ERR wrong number of arguments for 'select' command")), ("SET k 0", "OK"),
         ("SELECT 0", "OK"), ("GET k", b"0"))


def test_a_new_connection_starts_in_database_zero(server, r):
    asks(r, ("SELECT 3", "OK"), ("SET k 3", "OK"))
    with server.client() as other:
        ask(other, "GET k", None)


def test_flushdb_empties_one_database_and_flushall_all(r):
    for number in (0, 1, 2):
        asks(r, (f"SELECT {number}", "OK"), ("SET k v", "OK"))
    asks(r, ("FLUSHDB", "OK"), ("DBSIZE", 0), ("SELECT 1", "OK"), ("DBSIZE", 1), ("FLUSHALL", "OK"),
         ("DBSIZE", 0), ("SELECT 0", "OK"), ("GET k", None))


def test_flush_commands_accept_sync_and_async(r):
    for name in ("FLUSHDB", "FLUSHALL"):
        for option in ("SYNC", "async"):
            asks(r, ("SET k v", "OK"), (f"{name} {option}", "OK"), ("DBSIZE", 0))
        asks(r, (f"{name} FOO", E("ERR syntax error")), (f"{name} SYNC ASYNC",
                                                         E("ERR syntax error")))


def test_keys_written_after_a_flush_are_kept(r):
    r.pipeline(*[("SET", f"k{i}", "old" * 1000) for i in range(2000)])
    ask(r, "FLUSHALL", "OK")
    asks(r, ("SET k5 new", "OK"), ("DBSIZE", 1), ("GET k5", b"new"), ("GET k6", None),
         ("SCAN 0 COUNT 1000", [b"0", [b"k5"]]))


def test_swapdb_exchanges_two_databases_for_everyone(server, r):
    with server.client() as other:
        asks(other, ("SELECT 1", "OK"), ("SET k one", "OK"), ("SET only 1 EX 100", "OK"))
        asks(r, ("SET k zero", "OK"), ("SWAPDB 0 1", "OK"), ("GET k", b"one"), ("DBSIZE", 2),
             ("TTL only", 100))
        asks(other, ("GET k", b"zero"), ("DBSIZE", 1), ("SWAPDB 1 1", "OK"), ("GET k", b"zero"))


def test_swapdb_refuses_an_invalid_database(r):
    asks(r, ("SWAPDB 0 x", E("ERR invalid second DB index")),
         ("SWAPDB x 0", E("ERR invalid first DB index")),
         ("SWAPDB 0 16", E("ERR DB index is out of range")),
         ("SWAPDB -1 0", E("ERR DB index is out of range")),
         ("SWAPDB 1", E("ERR wrong number of arguments for 'swapdb' command")))


def test_databases_flushes_and_swaps_survive_a_restart():
    with Server(appendonly="yes", appendfsync="always") as server:
        with server.client() as client:
            for number in range(16):
                asks(client, (f"SELECT {number}", "OK"), (f"MSET k {number} l 1", "OK"))
            asks(client, ("SWAPDB 3 4", "OK"), ("SELECT 5", "OK"), ("FLUSHDB", "OK"),
                 ("SET new 5", "OK"), ("SELECT 6", "OK"), ("FLUSHDB", "OK"), ("SWAPDB 6 7", "OK"))
        server.restart(hard=True)
        with server.client() as client:
            expected = {3: b"4", 4: b"3", 5: None, 6: b"7", 7: None}
            for number in range(16):
                value = expected.get(number, b"%d" % number)
                asks(client, (f"SELECT {number}", "OK"), ("GET k", value))
            asks(client, ("SELECT 5", "OK"), ("GET new", b"5"), ("DBSIZE", 1), ("SELECT 7", "OK"),
                 ("DBSIZE", 0))


def test_the_number_of_databases_can_be_smaller():
    error = E("ERR DB index is out of range")
    with Server(databases=2) as server, server.client() as r:
        asks(r, ("SELECT 1", "OK"), ("SET a 1", "OK"), ("SELECT 2", error), ("MOVE a 2", error),
             ("COPY a b DB 2", error), ("SWAPDB 0 2", error), ("COPY a b DB 0", 1),
             ("CONFIG GET databases", [b"databases", b"2"]))


@pytest.mark.quoin_only
@pytest.mark.modes(follower=None, shards=None)
def test_a_start_warns_of_keys_beyond_the_number_of_databases():
    with Server(databases=64) as server:
        asks(server.client(), ("SELECT 40", "OK"), ("SET a 1", "OK"))
        server.directives["databases"] = 16
        server.restart()
        wait_for(lambda: "Set databases to at least 41" in server.log(), what="the warning")


HIGH = (15, 16, 255, 256, 257, 16383)


def contents(client, numbers=HIGH):
    replies = client.pipeline(*[words for number in numbers
                                for words in (("SELECT", number), ("GET", "k"), ("DBSIZE",))])
    return {number: replies[3 * at + 1:3 * at + 3] for at, number in enumerate(numbers)}


def test_the_number_of_databases_can_be_larger():
    with Server(databases=16384, notify_keyspace_events="Eg") as server, \
            server.client() as r, server.client() as listener:
        asks(r, ("SELECT 16384", E("ERR DB index is out of range")))
        for number in HIGH:
            asks(r, (f"SELECT {number}", "OK"), ("DBSIZE", 0), (f"MSET k {number} l 1", "OK"))
        assert contents(r) == {number: [b"%d" % number, 2] for number in HIGH}
        assert contents(r, (0, 1, 17)) == dict.fromkeys((0, 1, 17), [None, 0])
        asks(listener, ("SUBSCRIBE __keyevent@300__:move_to",
                        [b"subscribe", b"__keyevent@300__:move_to", 1]))
        asks(r, ("SELECT 257", "OK"), ("MULTI", "OK"), ("MOVE k 300", "QUEUED"),
             ("COPY l m DB 9000", "QUEUED"), ("EXEC", [1, 1]), ("SWAPDB 256 1000", "OK"),
             ("SELECT 255", "OK"), ("FLUSHDB", "OK"))
        assert listener.read() == [b"message", b"__keyevent@300__:move_to", b"k"]
        expected = {16: [b"16", 2], 255: [None, 0], 256: [None, 0], 257: [None, 1],
                    300: [b"257", 1], 1000: [b"256", 2], 9000: [None, 1], 16383: [b"16383", 2]}
        assert contents(r, expected) == expected
        wait_for(lambda: list(server.info("keyspace")) == [
            f"db{number}" for number in (15, 16, 257, 300, 1000, 9000, 16383)])
        asks(r, ("FLUSHALL", "OK"))
        assert contents(r, expected) == dict.fromkeys(expected, [None, 0])


def test_a_watch_and_a_blocked_client_notice_the_first_use_of_a_database():
    with Server(databases=100) as server, server.client() as r, server.client() as watcher, \
            server.client() as waiter:
        asks(watcher, ("SELECT 70", "OK"), ("WATCH list", "OK"))
        asks(waiter, ("SELECT 70", "OK"))
        waiter.send("BLPOP", "list", 0)
        wait_for(lambda: int(server.info("clients")["blocked_clients"]) == 1)
        asks(r, ("RPUSH list a b", 2), ("SWAPDB 0 70", "OK"))
        assert waiter.read() == [b"list", b"a"]
        asks(watcher, ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", NULL_ARRAY))
