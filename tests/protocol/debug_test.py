"""DEBUG, as far as the tests of other servers and of client libraries use it."""

import re
import select

import pytest

from options import OPTIONS
from quoin import E, Server, ask, asks, parse_info, same, wait_for
from resp import Client, encode

pytestmark = pytest.mark.modes(follower="soak", shards="soak")

NOTHING = "0" * 40

# The same data of all types, in two orders and by different commands.
DATA = [["SET", "s", "17"], ["RPUSH", "l", "a", "b", "1"], ["SADD", "u", "x", "y", "3"],
        ["ZADD", "z", "1", "a", "2.5", "b"], ["HSET", "h", "f", "1", "g", "2"],
        ["XADD", "st", "5-1", "f", "v"], ["SET", "due", "v", "EX", "1000"]]
SAME_DATA = [["SET", "due", "v", "EX", "999"], ["XADD", "st", "4-1", "f", "v"],
             ["XADD", "st", "5-1", "f", "v"], ["XDEL", "st", "4-1"], ["HSET", "h", "g", "2"],
             ["HSET", "h", "f", "1"], ["ZADD", "z", "2.5", "b"], ["ZADD", "z", "1", "a"],
             ["SADD", "u", "3", "y"], ["SADD", "u", "x"], ["RPUSH", "l", "b", "1"],
             ["LPUSH", "l", "a"], ["SET", "s", "7"], ["INCRBY", "s", "10"]]


def digest(r):
    found = r("DEBUG", "DIGEST").decode()
    assert re.fullmatch("[0-9a-f]{40}", found), found
    return found


def test_equal_data_has_equal_digests(r):
    same(digest(r), NOTHING)
    r.pipeline(*DATA)
    first = digest(r)
    values = r("DEBUG", "DIGEST-VALUE", "s", "l", "u", "z", "h", "st", "due", "nosuch")
    same((values[-1].decode(), len(set(values))), (NOTHING, 8))
    ask(r, "FLUSHALL", "OK")
    r.pipeline(*SAME_DATA)
    same(digest(r), first)
    same(r("DEBUG", "DIGEST-VALUE", "s", "l", "u", "z", "h", "st", "due", "nosuch"), values)
    ask(r, "DEBUG RELOAD", "OK")
    same(digest(r), first)


def test_each_difference_changes_the_digest(r):
    r.pipeline(*DATA)
    seen = {digest(r)}
    for words in ("SET s 18", "LSET l 0 b", "SADD u z", "ZADD z 2 a", "HSET h f 2", "XADD st * f v",
                  "PERSIST due", "RENAME s t", "MOVE t 3"):
        r(*words.split())
        found = digest(r)
        assert found not in seen, words
        seen.add(found)


@pytest.mark.quoin_only
def test_a_digest_includes_keys_that_are_not_in_memory():
    with Server() as server:
        with server.client() as r:
            r.pipeline(*[("SET", f"k{i}", i) for i in range(3000)], *DATA)
            first = digest(r)
        server.restart()
        with server.client() as r:
            same(digest(r), first)


@pytest.mark.quoin_only
def test_digests_do_not_depend_on_the_number_of_shards(r):
    requests = [("DEBUG", "DIGEST"), ("DEBUG", "DIGEST-VALUE", "s", "l", "nosuch", "u", "z")]
    r.pipeline(*DATA)
    expected = r.pipeline(*requests)
    with Server(shards=5) as other, other.client() as client:
        client.pipeline(*DATA)
        same(client.pipeline(*requests), expected)
        same(client.pipeline(("MULTI",), *requests, ("EXEC",))[-1], expected)


def test_populate_creates_strings(r):
    asks(r, ("SET key:1 mine", "OK"), ("DEBUG POPULATE 3", "OK"), ("DBSIZE", 3),
         ("MGET key:0 key:1 key:2", [b"value:0", b"mine", b"value:2"]),
         ("DEBUG POPULATE 2000 pre 10", "OK"), ("DBSIZE", 2003),
         ("GET pre:7", b"value:7\0\0\0"), ("GET pre:1999", b"value:1999"),
         ("DEBUG POPULATE x", E("ERR value is out of range, must be positive")))


@pytest.mark.quoin_only
def test_populate_fills_several_shards():
    with Server(shards=4, entry_max="1mb") as server, server.client() as r:
        asks(r, ("DEBUG POPULATE 1 k 2000000", E("ERR the change does not fit…")),
             ("DEBUG POPULATE 1000", "OK"), ("DBSIZE", 1000), ("GET key:999", b"value:999"))


@pytest.mark.quoin_only
def test_a_transaction_digests_its_own_changes_but_does_not_populate(r):
    ask(r, "SET a 1", "OK")
    first = digest(r)
    asks(r, ("MULTI", "OK"), ("SET a 2", "QUEUED"), ("DEBUG DIGEST", "QUEUED"),
         ("DEBUG POPULATE 10", "QUEUED"))
    ok, inner, refusal = r("EXEC")
    same((ok, inner.decode()), (b"OK", digest(r)))
    assert inner.decode() != first
    same(refusal, b"ERR DEBUG POPULATE is not possible inside a transaction")
    ask(r, "DBSIZE", 1)


@pytest.mark.quoin_only
def test_populated_keys_survive_a_crash():
    with Server() as server:
        with server.client() as r:
            ask(r, "DEBUG POPULATE 100000 k 50", "OK")
        server.restart(hard=True)
        with server.client() as r:
            asks(r, ("DBSIZE", 100000), ("STRLEN k:99999", 50))


@pytest.mark.quoin_only
def test_a_large_populate_does_not_block_the_loop(server, r):
    def answers_pings(is_empty):  # On a busy machine, this client may miss most of the time.
        if is_empty:
            ask(r, "FLUSHALL", "OK")
        with server.client() as other:
            other.send_raw(encode("DEBUG", "POPULATE", "200000", "k", "100"))
            pings = 0
            while not select.select([other.socket], [], [], 0)[0]:
                ask(r, "PING", "PONG")
                pings += 1
            same(other.read(), b"OK")
        return pings > 10
    wait_for(lambda: answers_pings(is_empty=True), 60, "replies while keys are created")
    wait_for(lambda: answers_pings(is_empty=False), 60, "replies while existing keys are skipped")
    ask(r, "DBSIZE", 200000)


@pytest.mark.quoin_only
def test_long_work_decides_which_commands_move_to_a_helper_thread():
    def moves(r):
        before = server.leader_of("set").info("stats")["suspended_runs"]
        same(len(r("SMEMBERS", "set")), 50)
        return server.leader_of("set").info("stats")["suspended_runs"] != before

    with Server() as server, server.client() as r:
        r("SADD", "set", *range(50))
        assert not moves(r)
        asks(r, ("DEBUG LONG-WORK 0", E("ERR value is not an integer or out of range")),
             ("DEBUG LONG-WORK 1", "OK"), ("CONFIG SET maxmemory 1gb", "OK"))
        assert moves(r)


@pytest.mark.quoin_only
def test_an_action_on_a_queue_is_never_long_work():
    """It reads the locks of its further keys, which no helper thread may do."""
    with Server(shards=4) as server, server.client() as r:
        ask(r, "DEBUG LONG-WORK 1", "OK")
        for number in range(16):
            reply = r("SQS", "CreateQueue", f"queue{number}")
            assert f"queue{number}" in repr(reply) and not isinstance(reply, Exception), reply


@pytest.mark.quoin_only
def test_populate_respects_entry_max_and_maxmemory():
    with Server(entry_max="1mb", maxmemory="20mb", flush_bytes="1mb") as server, \
            server.client() as r:
        refusal = E("ERR the change does not fit into one log entry (entry-max)")
        asks(r, ("DEBUG POPULATE 1 k 2000000", refusal), ("DBSIZE", 0),
             ("DEBUG POPULATE 200 k 1000000", "OK"), ("DBSIZE", 200), ("STRLEN k:199", 1000000))
        peak = int(parse_info(r("INFO", "memory"))["used_memory_peak"])
        assert peak < 150 << 20 or OPTIONS.is_sanitized, peak


def test_protocol_replies_each_type(server, r):
    with Client(server.port) as r3:
        r3("HELLO", 3)
        for word in ("string", "integer", "double", "null", "array", "set", "map", "attrib",
                     "verbatim", "true", "false", "bignum"):
            line = f"DEBUG PROTOCOL {word}\r\n".encode()
            r.send_raw(line)
            r3.send_raw(line)
            same((word, *raw_reply(r), *raw_reply(r3)), (word, *PROTOCOL[word]))
        r3.send_raw(b"DEBUG PROTOCOL push\r\n")
        same(raw_reply(r3), (b"$40\r\nSome real reply following the push reply\r\n"
                             b">2\r\n$16\r\nserver-cpu-usage\r\n:42\r\n",))
    asks(r, ("DEBUG PROTOCOL push", E("ERR RESP2 is not supported by this command")),
         ("DEBUG PROTOCOL nosuch", E("ERR Wrong protocol type name. Please use one of the "
                                     "following: string|integer|double|bignum|null|array|set|map|"
                                     "attrib|push|verbatim|true|false")))


def raw_reply(client):
    """The bytes up to the reply of a PING that follows."""
    client.send("PING")
    found = b""
    while not found.endswith(b"+PONG\r\n"):
        found += client.socket.recv(1000)
    return (found[:-len(b"+PONG\r\n")],)


NUMBERS = b":0\r\n:1\r\n:2\r\n"
ATTRIBUTE = b"$39\r\nSome real reply following the attribute\r\n"
PROTOCOL = {  # as RESP2 and as RESP3
    "string": (b"$11\r\nHello World\r\n",) * 2,
    "integer": (b":12345\r\n",) * 2,
    "double": (b"$5\r\n3.141\r\n", b",3.141\r\n"),
    "null": (b"$-1\r\n", b"_\r\n"),
    "array": (b"*3\r\n" + NUMBERS,) * 2,
    "set": (b"*3\r\n" + NUMBERS, b"~3\r\n" + NUMBERS),
    "map": (b"*6\r\n:0\r\n:0\r\n:1\r\n:1\r\n:2\r\n:0\r\n",
            b"%3\r\n:0\r\n#f\r\n:1\r\n#t\r\n:2\r\n#f\r\n"),
    "attrib": (ATTRIBUTE,
               b"|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123\r\n:90\r\n" + ATTRIBUTE),
    "verbatim": (b"$25\r\nThis is a verbatim\nstring\r\n",
                 b"=29\r\ntxt:This is a verbatim\nstring\r\n"),
    "true": (b":1\r\n", b"#t\r\n"),
    "false": (b":0\r\n", b"#f\r\n"),
    "bignum": (b"$37\r\n1234567999999999999999999999999999999\r\n",
               b"(1234567999999999999999999999999999999\r\n"),
}


def test_error_and_log_use_the_text_of_the_client(server, r):
    asks(r, (("DEBUG", "ERROR", "MYCODE my text"), E("MYCODE my text")),
         (("DEBUG", "ERROR", "a\nb"), E("a b")), (("DEBUG", "ERROR", ""), E("")),
         ("DEBUG LOG a-line", "OK"))
    assert "DEBUG LOG: a-line" in server.leader.log()


@pytest.mark.quoin_only
def test_unsupported_debug_subcommands_are_errors(r):
    for words in ("DICT-RESIZING 0", "PAUSE-CRON 1", "CHANGE-REPL-ID", "LISTPACK a", "DIGEST x",
                  "QUICKLIST-PACKED-THRESHOLD 100b", "REPLYBUFFER RESIZING 0"):
        name = words.split()[0]
        ask(r, "DEBUG " + words, E(f"ERR unknown subcommand or wrong number of arguments for "
                                   f"'{name}'. Try DEBUG HELP."))


@pytest.mark.quoin_only
@pytest.mark.single_node("DEBUG")
def test_a_crash_loses_nothing():
    with Server() as server:
        with server.client() as r:
            ask(r, "SET a 1", "OK")
            r.send("DEBUG", "SEGFAULT")
            assert server.process.wait(60) != 0
        server.kill()
        server.start()
        with server.client() as r:
            ask(r, "GET a", b"1")
