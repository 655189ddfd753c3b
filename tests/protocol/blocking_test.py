"""Clients that wait for a key: what ends their waiting, what does not, and who comes first."""

import pytest

from quoin import E, ask, asks, parse_info, same, wait_for
from resp import NULL_ARRAY

pytestmark = pytest.mark.modes(shards="first")

WRONG_TYPE = E("WRONGTYPE Operation against a key holding the wrong kind of value")
NO_GROUP = E("NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option")


def park(server, other, *requests):
    """A client for each request, parked one after the other."""
    clients = []
    before = int(parse_info(other("INFO", "clients"))["blocked_clients"])
    for number, request in enumerate(requests, before + 1):
        clients.append(server.client())
        clients[-1].send(*request.split())
        wait_until_blocked(server, other, number)
    return clients


def wait_until_blocked(server, other, count):
    """A follower counts its client at once, while the leaders may still examine the keys."""
    def is_blocked():
        own, nodes = parse_info(other("INFO", "clients")), server.companions
        if not nodes:
            return int(own["blocked_clients"]) == count
        infos = [own, *(parse_info(nodes.call(node, "INFO", "clients")) for node in nodes.servers)]
        return int(own["blocked_clients"]) == count == sum(int(info["blocked_requests"])
                                                           for info in infos)
    wait_for(is_blocked, 10, "the blocked clients")


def still_waits(client, other):
    other("EXISTS", "k")  # who was woken has run before it
    assert not client.has_input()


def test_a_key_of_another_type_does_not_end_the_waiting(server, r):
    for request, push, reply in (
            ("BLPOP k 0", "RPUSH k v", [b"k", b"v"]),
            ("BLMPOP 0 1 k LEFT", "RPUSH k v", [b"k", [b"v"]]),
            ("BRPOPLPUSH k to 0", "RPUSH k v", b"v"),
            ("BLMOVE k to LEFT LEFT 0", "RPUSH k v", b"v"),
            ("BZPOPMIN k 0", "ZADD k 1 v", [b"k", b"v", b"1"]),
            ("BZMPOP 0 1 k MAX", "ZADD k 1 v", [b"k", [[b"v", b"1"]]]),
            ("XREAD BLOCK 0 STREAMS k $", "XADD k 1-1 f v", [[b"k", [[b"1-1", [b"f", b"v"]]]]])):
        client, = park(server, r, request)
        for other in ("SET k 1", "HSET k f 1", "SADD k 1"):
            r(*other.split())
            still_waits(client, r)
            ask(r, "DEL k", 1)
        asks(r, ("MULTI", "OK"), (push, "QUEUED"), ("DEL k", "QUEUED"), ("SET k 1", "QUEUED"))
        r("EXEC")
        still_waits(client, r)
        ask(r, "DEL k", 1)
        r(*push.split())
        same(client.read(), reply)
        client.close()
        r("FLUSHALL")


def test_a_blocked_client_keeps_its_place_while_the_key_has_another_type(server, r):
    first, second = park(server, r, "BLPOP k 0", "BLPOP k 0")
    asks(r, ("SET k 1", "OK"), ("DEL k", 1), ("ZADD k 1 m", 1), ("DEL k", 1), ("RPUSH k a", 1))
    same(first.read(), [b"k", b"a"])
    still_waits(second, r)
    ask(r, "RPUSH k b", 1)
    same(second.read(), [b"k", b"b"])


def test_a_command_that_is_woken_runs_again_as_a_whole(server, r):
    """A push to another key finds the first one of a wrong type, and keeps its element."""
    for request, push, size in (
            ("BLPOP k other 0", "RPUSH other v", "LLEN"),
            ("BLMPOP 0 2 k other LEFT", "RPUSH other v", "LLEN"),
            ("BZPOPMAX k other 0", "ZADD other 1 v", "ZCARD"),
            ("BZMPOP 0 2 k other MAX", "ZADD other 1 v", "ZCARD"),
            ("XREAD BLOCK 0 STREAMS k other $ $", "XADD other 1-1 f v", "XLEN")):
        client, = park(server, r, request)
        r("SET", "k", 1)
        still_waits(client, r)
        r(*push.split())
        same(client.read(), WRONG_TYPE.encode())
        ask(r, f"{size} other", 1)
        client.close()
        r("FLUSHALL")


def test_readers_of_streams_are_woken_by_streams(server, r):
    ask(r, "XGROUP CREATE s g $ MKSTREAM", "OK")
    client, = park(server, r, "XREAD BLOCK 0 STREAMS s k t 0 0 0")
    ask(r, "RPUSH k v", 1)
    still_waits(client, r)
    ask(r, "XGROUP CREATE t g $ MKSTREAM", "OK")
    same(client.read(), WRONG_TYPE.encode())


def test_a_timeout_ends_within_64_bits(server, r):
    """In milliseconds, from now on."""
    most = 2**63 - 1
    out = E("ERR timeout is out of range")
    asks(r, ("RPUSH l v v v v", 4), ("ZADD z 1 a 2 b 3 c", 3), ("XADD s 1-1 f v", b"1-1"),
         ("XGROUP CREATE s g 0", "OK"))
    for request in ("XREAD BLOCK {} STREAMS s 0", "XREAD BLOCK {} STREAMS s $",
                    "XREADGROUP GROUP g c BLOCK {} STREAMS s >", "WAIT 1 {}", "CLIENT PAUSE {}"):
        asks(r, (request.format(most), out), (request.format(most - 10**12), out),
             (request.format(-1), E("ERR timeout is negative")),
             (request.format(most + 1), E("ERR timeout is not an integer or out of range")))
    for request in ("BLPOP l {}", "BRPOP l {}", "BLMOVE l l LEFT LEFT {}", "BRPOPLPUSH l l {}",
                    "BLMPOP {} 1 l LEFT", "BZPOPMIN z {}", "BZPOPMAX z {}", "BZMPOP {} 1 z MIN"):
        asks(r, (request.format(most), out), (request.format(most // 1000), out),
             (request.format("-0.002"), E("ERR timeout is negative")))
        for good in (most // 1000 - 10**10, "-0.0001"):
            assert isinstance(r(*request.format(good).split()), (list, bytes))
        r("RPUSH", "l", "v", "v")
        r("ZADD", "z", 1, "a", 2, "b", 3, "c")
    waiting, = park(server, r, f"XREAD BLOCK {most - 10**13} STREAMS s $")
    ask(r, "XADD s 2-1 f v", b"2-1")
    same(waiting.read(), [[b"s", [[b"2-1", [b"f", b"v"]]]]])


def test_the_type_is_wrong_when_it_was_before_the_waiting(r):
    asks(r, ("SET k 1", "OK"), ("BLPOP none k 0", WRONG_TYPE), ("BZPOPMIN k 0", WRONG_TYPE),
         ("XREAD BLOCK 0 STREAMS k $", WRONG_TYPE), ("BLMOVE k to LEFT LEFT 0", WRONG_TYPE))


def test_a_target_of_another_type_is_an_error_when_an_element_arrives(server, r):
    client, = park(server, r, "BLMOVE k to LEFT LEFT 0")
    asks(r, ("SET to 1", "OK"), ("RPUSH k v", 1))
    same(client.read(), WRONG_TYPE.encode())
    ask(r, "LRANGE k 0 -1", [b"v"])


@pytest.mark.quoin_only
def test_a_blocked_reader_gets_an_error_when_its_group_is_deleted(server, r):
    for end, text in (("DEL s", NO_GROUP), ("XGROUP DESTROY s g", NO_GROUP),
                      ("RENAME s t", NO_GROUP), ("PEXPIREAT s 1", NO_GROUP),
                      ("FLUSHDB", NO_GROUP), ("SWAPDB 0 1", NO_GROUP), ("SET s 1", WRONG_TYPE)):
        ask(r, "XGROUP CREATE s g $ MKSTREAM", "OK")
        client, = park(server, r, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
        r(*end.split())
        same(client.read(), text.encode())
        r("FLUSHALL")


@pytest.mark.single_node("Commands for the connection in a transaction")
def test_an_ended_wait_takes_no_later_element(server, r):
    client, = park(server, r, "BLPOP k 0")
    number = dict(word.split("=", 1) for word in next(
        line for line in r("CLIENT", "LIST").decode().splitlines() if "cmd=blpop" in line
    ).split(" "))["id"]
    asks(r, ("MULTI", "OK"), (f"CLIENT UNBLOCK {number}", "QUEUED"), ("RPUSH k v", "QUEUED"),
         ("EXEC", [1, 1]))
    same(client.read(), NULL_ARRAY)
    ask(r, "LRANGE k 0 -1", [b"v"])


@pytest.mark.quoin_only
def test_a_client_that_needs_more_elements_does_not_block_later_clients(server, r):
    """In the order of arrival, each client gets what it needs as soon as there is enough."""
    clients = park(server, r, "BLMOVEM k to LEFT RIGHT 0 EXACTLY 3 BULK",
                   "BLMOVEM k to LEFT RIGHT 0 EXACTLY 2 BULK", "BLPOP k 0", "BLPOP k 0")
    three, two, first, second = clients
    ask(r, "RPUSH k a", 1)
    same(first.read(), [b"k", b"a"])
    wait_until_blocked(server, r, 3)
    asks(r, ("RPUSH k b c d", 3), ("LRANGE to 0 -1", [b"b", b"c", b"d"]))
    same(three.read(), [b"b", b"c", b"d"])
    wait_until_blocked(server, r, 2)
    asks(r, ("RPUSH k e f g", 3), ("EXISTS k", 0))
    same(two.read(), [b"e", b"f"])
    same(second.read(), [b"k", b"g"])


@pytest.mark.quoin_only
def test_a_request_with_a_count_takes_the_available_elements(server, r):
    client, = park(server, r, "BLMOVEM k to LEFT RIGHT 0 COUNT 3 BULK")
    ask(r, "RPUSH k a b", 2)
    same(client.read(), [b"a", b"b"])


@pytest.mark.parametrize("waits, replies", [
    (["BLMOVE {k}a {k}b LEFT RIGHT 0", "BLMOVE {k}b {k}a LEFT RIGHT 0",
      "BLMPOP 0 1 {k}a LEFT COUNT 2"], [b"1", b"1", [b"{k}a", [b"2"]]]),
    (["BLPOP {k}c {k}b 0"] * 2 + ["BLMOVE {k}a {k}b LEFT RIGHT 0", "BLMOVE {k}a {k}c LEFT RIGHT 0"],
     [[b"{k}c", b"2"], [b"{k}b", b"1"], b"1", b"2"]),
    (["BLMOVE {k}a {k}b LEFT RIGHT 0"] * 2 + ["BLMPOP 0 1 {k}b LEFT COUNT 2"],
     [b"1", b"2", [b"{k}b", [b"1", b"2"]]])])
def test_all_clients_of_a_key_are_served_before_those_that_they_wake(server, r, waits, replies):
    clients = park(server, r, *waits)
    ask(r, "RPUSH {k}a 1 2", 2)
    same([client.read() for client in clients], replies)
