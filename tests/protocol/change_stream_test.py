"""The command CHANGES. faults/change_stream_test.py has consumers that meet failures."""

import pytest

from quoin import E, Server, ask, asks, same, wait_for
from references import debian_redis


@pytest.fixture(scope="module")
def shared_directives(mode):
    """After a flush, a reply may end early, where a file must be read."""
    return dict(flush_age_ms=600000)


def now(client):
    position, changes = client("CHANGES", "NOW")
    same(changes, [])
    return position


def time_of(position):
    return int(position.split(b"-")[0])


def commands(changes):
    return [(database, b" ".join(words).decode()) for _, database, words in changes]


def read(client, position, *options):
    """Returns the changes up to the present."""
    found = []
    while True:
        position, changes = client("CHANGES", position, *options)
        if not changes:
            return found
        found += changes


@pytest.mark.modes(remote=None)  # A reply may end where one leader is slower than the others.
def test_changes_after_a_position_are_returned_once_in_both_protocols(r, r3):
    ask(r, "SET before 1", "OK")
    start = now(r)
    asks(r, ("SET a 1", "OK"), ("SELECT 3", "OK"), ("RPUSH l x y", 2), ("DEL missing", 0))
    position, changes = r("CHANGES", start)
    same(commands(changes), [(0, "SET a 1"), (3, "RPUSH l x y")])
    assert time_of(start) < changes[0][0] < changes[1][0] <= time_of(position)
    same(r("CHANGES", position)[1], [])
    same(read(r3, start), changes)
    same(read(r, changes[0][0]), changes[1:])


def test_count_never_divides_a_transaction(r):
    start = now(r)
    r.pipeline(("MULTI",), *[("SADD", "{t}%d" % number, "m") for number in range(5)], ("EXEC",))
    ask(r, "SET {t}later 1", "OK")
    position, changes = r("CHANGES", start, "COUNT", 2)
    same([time for time, _, _ in changes], [time_of(position)] * 5)
    same(commands(r("CHANGES", position, "COUNT", 2)[1]), [(0, "SET {t}later 1")])


def test_a_reply_ends_after_about_a_mebibyte(r):
    start = now(r)
    for number in range(8):
        ask(r, ("SET", f"k{number}", "v" * 400_000), "OK")
    same(len(r("CHANGES", start)[1]), 3)
    same(len(read(r, start)), 8)


def test_block_waits_for_a_change_a_timeout_or_client_unblock(r, server):
    def block(position):
        consumer.send("CHANGES", position, "BLOCK", 0)
        wait_for(lambda: server.info("clients")["blocked_clients"] == "1", what="the block")

    with server.client() as consumer:
        number = consumer("CLIENT", "ID")
        start = now(consumer)
        same(consumer("CHANGES", start, "BLOCK", 20)[1], [])
        block(start)
        ask(r, "SET a 1", "OK")
        position, changes = consumer.read()
        same(commands(changes), [(0, "SET a 1")])
        block(position)
        ask(r, ("CLIENT", "UNBLOCK", number), 1)
        same(consumer.read()[1], [])
        block(position)
    wait_for(lambda: server.info("clients")["blocked_clients"] == "0", what="the disconnect")


def test_slots_divide_the_changes_of_several_shards():
    with Server(shards=4) as server, server.client() as r:
        start = now(r)
        keys = [f"k{number}" for number in range(40)]
        for key in keys:
            ask(r, ("SET", key, 1), "OK")
        ask(r, "FLUSHALL", "OK")
        everything = read(r, start)
        same([words[1].decode() for _, _, words in everything[:40]], keys)
        same([words for _, _, words in everything[40:]], [[b"FLUSHALL"]])
        low, high = read(r, start, "SLOTS", 0, 8191), read(r, start, "SLOTS", 8192, 16383)
        assert len(low) > 2 and len(high) > 2
        same(sorted(low[:-1] + high[:-1]), sorted(everything[:40]))
        same([(part[-1][0], part[-1][2][0]) for part in (low, high)],
             [(everything[40][0], b"EVAL")] * 2)


def test_the_flush_of_a_slow_consumer_keeps_the_keys_of_a_fast_one(r):
    start = now(r)
    asks(r, ("MSET {a}old 1", "OK"), ("MSET {b}old 1", "OK"), ("FLUSHALL", "OK"),
         ("SET a 1", "OK"), ("SET b 1", "OK"))  # The slots are 15495 and 3300.
    with debian_redis().server() as redis, redis.client() as target:
        for slots in ((0, 4000), (4001, 16383)):
            target.pipeline(*[words for _, _, words in read(r, start, "SLOTS", *slots)])
        same(sorted(target("KEYS", "*")), [b"a", b"b"])


def test_a_user_needs_the_command_and_all_keys_also_while_it_waits(r, server):
    refused = E("NOPERM CHANGES needs the permission to read all keys")
    start = now(r)
    ask(r, ("ACL", "SETUSER", "reader", "on", "nopass", "~a*", "+changes", "(%R~* +get)"), "OK")
    with server.client() as reader:
        asks(reader, ("AUTH reader x", "OK"), (("CHANGES", start), refused))
        ask(r, "ACL SETUSER reader resetkeys %R~*", "OK")
        reader.send("CHANGES", start, "BLOCK", 0)
        wait_for(lambda: server.info("clients")["blocked_clients"] == "1", what="the block")
        asks(r, ("ACL SETUSER reader resetkeys ~a*", "OK"), ("SET secret 1", "OK"))
        same(reader.read(), refused.encode())
        ask(r, "ACL SETUSER reader allkeys -changes +@read", "OK")
        ask(reader, ("CHANGES", start), E("NOPERM …"))
    ask(r, "ACL DELUSER reader", 1)


def test_wrong_requests_are_refused(r):
    asks(r, ("CHANGES x", E("ERR the position must be NOW or a result of CHANGES")),
         ("CHANGES -1", E("ERR the position must …")),
         ("CHANGES 1-12", E("ERR the position must …")),
         ("CHANGES 1-000000000000000g", E("ERR the position must …")),
         ("CHANGES 1-0000000000000000", E("ERR the position must …")),
         ("CHANGES -0000000000000001", E("ERR the position must …")),
         ("CHANGES 9223372036854775808", E("ERR the position must …")),
         ("CHANGES 9223372036854775807", E("ERR the position is in the future")),
         ("CHANGES NOW COUNT 0", E("ERR COUNT must be a positive integer")),
         ("CHANGES NOW BLOCK -1", E("ERR timeout is negative")),
         ("CHANGES NOW SLOTS 5 4", E("ERR SLOTS needs …")),
         ("CHANGES NOW SLOTS 0 16384", E("ERR SLOTS needs …")),
         ("CHANGES NOW SLOTS 5", E("ERR syntax error")),
         ("CHANGES NOW COUNT", E("ERR syntax error")),
         ("MULTI", "OK"), ("CHANGES NOW", E("ERR Command not allowed inside a transaction")),
         ("DISCARD", "OK"))


def test_writes_from_before_the_stream_are_an_error_and_archive_keep_0_refuses():
    with Server() as server, server.client() as r:
        ask(r, "SET early 1", "OK")
        same(server.info("persistence")["archive_state"], "off")
        now(r)
        same(server.info("persistence")["archive_state"], "on")
        asks(r, ("CHANGES 0", E("LOST The stream was off …")), ("CONFIG SET archive-keep 0", "OK"),
             ("CHANGES NOW", E("ERR this command needs the archive, and archive-keep is 0")))
        same(server.info("persistence")["archive_state"], "off")


@pytest.mark.single_node("The memory-only mode")
def test_memory_only_refuses():
    with Server(memory_only="yes") as server, server.client() as r:
        ask(r, "CHANGES NOW", E("ERR this command needs the log on disk, and memory-only is yes"))
