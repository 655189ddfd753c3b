"""Channels, patterns and shard channels: SUBSCRIBE, PUBLISH, PUBSUB, alone and on three nodes.
"""

import pytest

from cluster import Cluster
from quoin import E, Server, ask, asks, parse_info, same, wait_for
from resp import ConnectionClosed, Push, typed

pytestmark = pytest.mark.modes(shards="first")

SUBSCRIBED = ("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
              "RESET are allowed in this context")


def subscribe(client, *words):
    """Sends (P|S)(UN)SUBSCRIBE and returns what it confirms for each name."""
    client.send(*words)
    return [client.read() for _ in words[1:]]


def test_messages_reach_channels_and_patterns(r, s):
    same(subscribe(s, "SUBSCRIBE", "a", "b", "a"),
         [[b"subscribe", b"a", 1], [b"subscribe", b"b", 2], [b"subscribe", b"a", 2]])
    same(subscribe(s, "PSUBSCRIBE", "[ab]*"), [[b"psubscribe", b"[ab]*", 3]])
    asks(r, ("PUBLISH a hello", 2), ("PUBLISH ab x", 1), ("PUBLISH c y", 0))
    same([s.read() for _ in range(3)],
         [[b"message", b"a", b"hello"], [b"pmessage", b"[ab]*", b"a", b"hello"],
          [b"pmessage", b"[ab]*", b"ab", b"x"]])
    same(subscribe(s, "UNSUBSCRIBE", "a", "none"),
         [[b"unsubscribe", b"a", 2], [b"unsubscribe", b"none", 2]])
    ask(r, "PUBLISH a bye", 1)
    same(s.read(), [b"pmessage", b"[ab]*", b"a", b"bye"])
    s.send("UNSUBSCRIBE")
    same(s.read(), [b"unsubscribe", b"b", 1])
    s.send("PUNSUBSCRIBE")
    same(s.read(), [b"punsubscribe", b"[ab]*", 0])
    ask(s, "GET k", None)


@pytest.mark.quoin_only  # as Redis 7.2; newer Valkey servers return an error
def test_unsubscribing_without_subscriptions_returns_nil_and_zero(s):
    same((s("UNSUBSCRIBE"), s("PUNSUBSCRIBE"), s("SUNSUBSCRIBE")),
         ([b"unsubscribe", None, 0], [b"punsubscribe", None, 0], [b"sunsubscribe", None, 0]))


def test_shard_channels_are_a_world_of_their_own(r, s):
    same(subscribe(s, "SSUBSCRIBE", "a", "b"), [[b"ssubscribe", b"a", 1], [b"ssubscribe", b"b", 2]])
    same(subscribe(s, "SUBSCRIBE", "a"), [[b"subscribe", b"a", 1]])
    asks(r, ("SPUBLISH a one", 1), ("PUBLISH a two", 1), ("PUBSUB SHARDCHANNELS x*", []),
         ("PUBSUB SHARDNUMSUB a b c", [b"a", 1, b"b", 1, b"c", 0]), ("PUBSUB CHANNELS", [b"a"]))
    same(sorted(r("PUBSUB", "SHARDCHANNELS")), [b"a", b"b"])
    same((s.read(), s.read()), ([b"smessage", b"a", b"one"], [b"message", b"a", b"two"]))
    same(subscribe(s, "SUNSUBSCRIBE", "a"), [[b"sunsubscribe", b"a", 1]])


def test_with_resp2_a_subscriber_may_only_do_so_much(r, s):
    ask(s, "PING", "PONG")
    subscribe(s, "SUBSCRIBE", "a")
    for words, name in (("GET k", "get"), ("CLIENT ID", "client|id"), ("HELLO 3", "hello"),
                        ("MULTI", "multi")):
        ask(s, words, E(SUBSCRIBED.format(name)))
    asks(s, ("PING", [b"pong", b""]), ("PING x", [b"pong", b"x"]), ("RESET", "RESET"),
         ("GET k", None), ("PING", "PONG"))
    ask(r, "PUBLISH a x", 0)
    subscribe(s, "SSUBSCRIBE", "a")
    ask(s, "GET k", E(SUBSCRIBED.format("get")))
    ask(s, "QUIT", "OK")


def test_no_pattern_matches_the_empty_channel(r, s):
    subscribe(s, "PSUBSCRIBE", "*")
    same((r("PUBLISH", "", "x"), r("PUBLISH", "a", "x")), (0, 1))
    same(s.read(), [b"pmessage", b"*", b"a", b"x"])
    subscribe(s, "SUBSCRIBE", "")
    same((r("PUBLISH", "", "x"), r("PUBSUB", "CHANNELS"), r("PUBSUB", "CHANNELS", "*")),
         (1, [b""], []))


def test_transactions_cannot_subscribe_to_shard_channels(r):
    asks(r, ("MULTI", "OK"), ("SSUBSCRIBE a", "QUEUED"),
         ("EXEC", [E("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")]))


def test_with_resp3_a_subscriber_gets_ordinary_replies(r3):
    r3.send("SUBSCRIBE", "a")
    r3.read()
    ask(r3, "PUBSUB NUMSUB a b", [b"a", 1, b"b", 0])
    same(r3("EVAL", "return redis.call('PING', 'x')", 0), b"x")


def test_with_resp3_a_message_to_the_publisher_follows_the_reply(r3):
    r3.send("SUBSCRIBE", "a")
    r3.read()
    ask(r3, "PUBLISH a x", 1)
    same(r3.read(), [b"message", b"a", b"x"])


def test_with_resp3_messages_are_pushes_between_replies(r, s):
    s("HELLO", 3)
    s.send("SUBSCRIBE", "a")
    same(typed(s.read()), typed(Push([b"subscribe", b"a", 1])))
    asks(s, ("SET k v", "OK"), ("GET k", b"v"), ("PING", "PONG"), ("PUBLISH b x", 0))
    ask(r, "PUBLISH a hello", 1)
    same(typed(s.read()), typed(Push([b"message", b"a", b"hello"])))
    same(subscribe(s, "PSUBSCRIBE", "*"), [[b"psubscribe", b"*", 2]])
    ask(r, "PUBLISH a hello", 2)
    same(s.read(), [b"message", b"a", b"hello"])
    same(typed(s.read()), typed(Push([b"pmessage", b"*", b"a", b"hello"])))


def test_pushes_reach_a_client_that_waits_or_queues(r, s):
    s("HELLO", 3)
    subscribe(s, "SUBSCRIBE", "a")
    s.send("BLPOP", "list", 0)
    wait_for(lambda: parse_info(r("INFO", "clients"))["blocked_clients"] == "1", what="the wait")
    ask(r, "PUBLISH a now", 1)
    same(s.read(), [b"message", b"a", b"now"])
    ask(r, "RPUSH list x", 1)
    same(s.read(), [b"list", b"x"])
    asks(s, ("MULTI", "OK"), ("GET k", "QUEUED"))
    ask(r, "PUBLISH a then", 1)
    same(s.read(), [b"message", b"a", b"then"])
    ask(s, "EXEC", [None])


def test_client_reply_off_does_not_silence_messages(r, s):
    s("HELLO", 3)
    s.send("CLIENT", "REPLY", "OFF")
    same(subscribe(s, "SUBSCRIBE", "a"), [[b"subscribe", b"a", 1]])
    ask(r, "PUBLISH a x", 1)
    same(s.read(), [b"message", b"a", b"x"])
    s.send("PING")
    same(subscribe(s, "UNSUBSCRIBE", "a"), [[b"unsubscribe", b"a", 0]])
    ask(s, "CLIENT REPLY ON", "OK")


def test_transactions_and_scripts_publish(r, s):
    subscribe(s, "SUBSCRIBE", "a")
    asks(r, ("MULTI", "OK"), ("SET k v", "QUEUED"), ("PUBLISH a one", "QUEUED"),
         ("PUBLISH a two", "QUEUED"), ("PUBLISH b x", "QUEUED"), ("EXEC", ["OK", 1, 1, 0]))
    same((s.read(), s.read()), ([b"message", b"a", b"one"], [b"message", b"a", b"two"]))
    same(r("EVAL", "redis.call('SET', KEYS[1], 1) return redis.call('PUBLISH', 'a', 'three')", 1,
           "k"), 1)
    same(s.read(), [b"message", b"a", b"three"])
    reply = r("EVAL", "return redis.pcall('SUBSCRIBE', 'a')", 0)
    assert reply.startswith(b"ERR This Redis command is not allowed from script"), reply
    asks(s, ("UNSUBSCRIBE a", [b"unsubscribe", b"a", 0]), ("MULTI", "OK"),
         ("SUBSCRIBE a", "QUEUED"), ("EXEC", [[b"subscribe", b"a", 1]]))
    ask(r, "PUBLISH a four", 1)
    same(s.read(), [b"message", b"a", b"four"])


@pytest.mark.quoin_only
@pytest.mark.single_node("Commands for the connection in a transaction")
def test_a_message_of_a_transaction_reaches_those_who_are_subscribed_at_its_commit(r3, s):
    subscribe(s, "SUBSCRIBE", "c")
    subscribe(r3, "SUBSCRIBE", "c")
    replies = r3.pipeline(["MULTI"], ["MSET", "a", 1, "b", 1], ["PUBLISH", "c", "x"],
                          ["UNSUBSCRIBE"], ["EXEC"])
    same(replies[-1], [b"OK", 2, [b"unsubscribe", b"c", 0]])
    same(s.read(), [b"message", b"c", b"x"])
    ask(r3, "PING", "PONG")


def test_numbers_of_subscribers_are_an_array_in_resp3_too(r3, s):
    subscribe(s, "SUBSCRIBE", "news")
    asks(r3, ("PUBSUB NUMSUB news none", [b"news", 1, b"none", 0]),
         ("PUBSUB SHARDNUMSUB news", [b"news", 0]))


def test_pubsub_reports_channels_and_subscribers(r, s, t):
    subscribe(s, "SUBSCRIBE", "news", "sport")
    subscribe(t, "SUBSCRIBE", "news")
    subscribe(s, "PSUBSCRIBE", "n*", "m*")
    subscribe(t, "PSUBSCRIBE", "n*")
    same(sorted(r("PUBSUB", "CHANNELS")), [b"news", b"sport"])
    asks(r, ("PUBSUB CHANNELS n*", [b"news"]), ("PUBSUB NUMPAT", 2), ("PUBSUB NUMSUB", []),
         ("PUBSUB NUMSUB news sport none", [b"news", 2, b"sport", 1, b"none", 0]),
         ("PUBSUB NOSUCH", E("ERR unknown subcommand 'NOSUCH'. Try PUBSUB HELP.")))
    clients = r("CLIENT", "LIST", "TYPE", "pubsub").decode().splitlines()
    same(sorted(line[line.index(" sub="):line.index(" multi=")] for line in clients),
         [" sub=1 psub=1 ssub=0", " sub=2 psub=2 ssub=0"])
    same([" flags=P " in line for line in clients], [True, True])
    found = parse_info(r("INFO"))
    same([found[name] for name in ("pubsub_clients", "pubsub_channels", "pubsub_patterns")],
         ["2", "2", "2"])
    ask(r, "CLIENT KILL TYPE pubsub", 2)
    wait_for(lambda: r("PUBSUB", "NUMSUB", "news") == [b"news", 0], what="the end of both")
    ask(r, "PUBSUB NUMPAT", 0)


@pytest.mark.quoin_only
def test_a_subscriber_that_does_not_read_is_closed_at_its_own_limit():
    limits = {"client-output-buffer-limit": "pubsub 1mb 0 0"}
    with Server(**limits) as server, server.client(receive_buffer=4096) as s, server.client() as r:
        subscribe(s, "SUBSCRIBE", "a")
        sent = 0
        while r("PUBLISH", "a", "x" * 100000) == 1:
            sent += 1
            assert sent < 1000, "never closed"
        assert sent >= 10, sent
        same(int(server.info("stats")["client_output_buffer_limit_disconnections"]), 1)
        try:
            while True:
                s.read()
        except (ConnectionClosed, OSError):
            pass


# --- Three nodes ---

@pytest.mark.quoin_only
def test_a_message_reaches_the_subscribers_of_all_nodes():
    with Cluster(3) as nodes:
        clients = {number: nodes[number].client() for number in nodes.running()}
        subscribers = {number: nodes[number].client() for number in nodes.running()}
        for number, client in subscribers.items():
            same(subscribe(client, "SUBSCRIBE", "all"), [[b"subscribe", b"all", 1]])
            # Each node knows of the subscription as soon as it is confirmed.
            same([other("PUBLISH", "all", number) for other in clients.values()], [number] * 3)
        with nodes[1].client() as p, nodes[2].client() as shard:
            same(subscribe(p, "PSUBSCRIBE", "al?"), [[b"psubscribe", b"al?", 1]])
            same(subscribe(shard, "SSUBSCRIBE", "all"), [[b"ssubscribe", b"all", 1]])
            same([(c("PUBLISH", "all", "x"), c("SPUBLISH", "all", "y")) for c in clients.values()],
                 [(4, 1)] * 3)
            same([(p.read(), shard.read()) for _ in clients],
                 [([b"pmessage", b"al?", b"all", b"x"], [b"smessage", b"all", b"y"])] * 3)
            same([c("PUBSUB", "NUMSUB", "all") for c in clients.values()], [[b"all", 3]] * 3)
        # Node 3 subscribed last: three messages of its own time, and the three above.
        same([subscribers[3].read()[2] for _ in range(6)], [b"3"] * 3 + [b"x"] * 3)
        order_is_kept(clients, nodes)
        who_is_lost_does_not_count(clients, subscribers, nodes)


def order_is_kept(clients, nodes):
    with nodes[3].client() as subscriber:
        subscribe(subscriber, "PSUBSCRIBE", "order:*")
        clients[1].pipeline(*[["PUBLISH", f"order:{i % 3}", i] for i in range(2000)])
        same([subscriber.read()[3] for _ in range(2000)], [b"%d" % i for i in range(2000)])


def who_is_lost_does_not_count(clients, subscribers, nodes):
    subscribers[3].close()
    wait_for(lambda: clients[1]("PUBSUB", "NUMSUB", "all") == [b"all", 2], what="the end of one")
    nodes[2].kill()
    wait_for(lambda: clients[1]("PUBLISH", "all", "z") == 1, what="the end of a node")
    nodes.start(2)
    with nodes[2].client() as again:
        wait_for(lambda: nodes.on_leader("PING") == b"PONG", what="the node")
        subscribe(again, "SUBSCRIBE", "back")
        wait_for(lambda: clients[1]("PUBLISH", "back", "z") == 1, what="the returned node")
