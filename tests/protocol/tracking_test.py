"""CLIENT TRACKING: clients that keep what they have read are told when it changes.
"""

import socket
import struct

import pytest

from cluster import Cluster
from differential import KEYS, Draw
from options import OPTIONS
from quoin import E, Server, ask, asks, flush, parse_info, same, wait_for, with_enough_time
from resp import Push, encode, typed

pytestmark = pytest.mark.modes(memory_only="full")

CHANNEL = b"__redis__:invalidate"


def invalidations(client):
    """PING brings whatever was sent before it."""
    client.send("PING")
    found = []
    while (reply := client.read()) != b"PONG":
        same(reply[0], b"invalidate")
        found.append(reply[1])
    return found


def told(client, *expected):
    same(invalidations(client), list(expected))


def told_of_transaction(server, writer, client, *expected):
    """Over several shards, the invalidations have any order and grouping, and may be repeated."""
    def names(messages):
        return {name for message in messages for name in message or [None]}
    if not OPTIONS.several_shards:
        told(client, *expected)
        return
    found = invalidations(client)
    same(names(found), names(expected))
    server.settle(writer)
    assert names(invalidations(client)) <= names(expected)


def told_of_flush(server, writer, client):
    """All shards together send one message."""
    told(client, None)
    server.settle(writer)
    told(client)


def track(client, *options):
    if client("HELLO", 3) is None:
        raise AssertionError("no RESP3")
    same(client("CLIENT", "TRACKING", "ON", *options), b"OK")


def test_a_client_gets_one_invalidation_for_a_key_that_it_has_read(server, r, s):
    track(s)
    asks(s, ("GET k", None), ("GET k", None), ("MGET k l", [None, None]))
    asks(r, ("SET k 1", "OK"), ("SET k 2", "OK"), ("SET other 1", "OK"))
    told(s, [b"k"])
    asks(r, ("SET k 3", "OK"), ("LPUSH l a", 1))
    told(s, [b"l"])
    s.send("GET", "k")
    same(s.read(), b"3")
    ask(r, "DEL k", 1)
    same(typed(s.read()), typed(Push([b"invalidate", [b"k"]])))
    ask(s, "GET k", None)
    ask(r, "FLUSHALL", "OK")
    told_of_flush(server, r, s)
    ask(s, "CLIENT TRACKING OFF", "OK")
    ask(s, "GET k", None)
    ask(r, "SET k 4", "OK")
    told(s)


# Requests after which the key k is as before, although one of them has read another value.
UNDONE_CHANGES = [
    ("DEL k", "SET k 1; GET k; DEL k"),
    ("DEL k", "RPUSH k a; LLEN k; LPOP k"),
    ("DEL k", "MULTI; SET k 1; GET k; DEL k; SET other 1; EXEC"),
    ("DEL k", "SET k 1; GET k; MOVE k 1; SELECT 1; DEL k; SELECT 0"),
    ("SET k 1", "DEL k; GET k; SET k 1"),
    ("SET k 1", "INCR k; GET k; DECR k"),
    ("HSET k f 1", "HSET k g 2; HGETALL k; HDEL k g"),
    ("SADD k " + " ".join(f"m{i}" for i in range(600)), "SADD k a; SCARD k; SREM k a"),
    ("SET k 1", "EXPIRE k 100; TTL k; PERSIST k"),
]


def test_a_change_that_the_same_pipeline_undoes_is_invalidated(server, r):
    """The requests of a pipeline share a log entry, which has only the last state of a key."""
    for options in ([], ["BCAST", "PREFIX", "k"]):
        for before, text in UNDONE_CHANGES:
            r("DEL", "k")
            r(*before.split())
            server.settle(r)
            requests = [request.split() for request in text.split("; ")]
            with server.client() as s:
                track(s, *options)
                s.send_raw(b"".join(encode(*request) for request in requests))
                replies, is_invalidated = 0, False
                while replies < len(requests) or not is_invalidated:
                    reply = s.read()
                    replies += not isinstance(reply, Push)
                    has_read = replies >= (len(requests) if "EXEC" in text else 2)
                    is_invalidated |= has_read and isinstance(reply, Push) and \
                        (reply[1] is None or b"k" in reply[1])


@pytest.mark.quoin_only
def test_a_flush_of_several_shards_sends_one_invalidation():
    with Server(shards=4) as server, server.client() as r, server.client() as s:
        ask(r, "FLUSHALL", "OK")  # Its finishes may be applied only after the next request.
        r("INFO", "keyspace")  # It waits until this node has applied the decision.
        track(s)
        for request in ("FLUSHALL", "FLUSHDB", "SWAPDB 0 1", ("EVAL", "redis.call('FLUSHDB')", 0)):
            ask(s, "MGET a b c", [None] * 3)
            r(*request.split() if isinstance(request, str) else request)
            ask(r, "DBSIZE", 0)  # It waits for the finishes.
            told(s, None)
        ask(s, "GET a", None)
        ask(r, "SET a 1", "OK")
        told(s, [b"a"])


def test_keys_that_expire_are_invalidated(r, server):
    def is_read_alive(ms):
        with server.client() as s:
            track(s)
            ask(r, f"SET k{ms} v PX {ms}", "OK")
            if s("GET", f"k{ms}") != b"v":
                return False
            same(s.read(), [b"invalidate", [b"k%d" % ms]])
            return True
    with_enough_time(is_read_alive, 60)


def test_reads_in_transactions_and_scripts_count(server, r, s):
    track(s)
    asks(s, ("MULTI", "OK"), ("GET a", "QUEUED"), ("EXEC", [None]))
    same(s("EVAL", "return redis.call('GET', KEYS[1])", 1, "b"), None)
    asks(r, ("MULTI", "OK"), ("SET a 1", "QUEUED"), ("SET b 1", "QUEUED"), ("EXEC", ["OK", "OK"]))
    told_of_transaction(server, r, s, [b"a"], [b"b"])


def test_optin_and_optout_choose_the_keys(r, s, t):
    track(s, "OPTIN")
    asks(s, ("GET a", None), ("CLIENT CACHING YES", "OK"), ("GET b", None), ("GET c", None),
         ("CLIENT CACHING YES", "OK"), ("MULTI", "OK"), ("GET d", "QUEUED"), ("GET e", "QUEUED"),
         ("EXEC", [None, None]), ("GET f", None))
    track(t, "OPTOUT")
    asks(t, ("GET a", None), ("CLIENT CACHING NO", "OK"), ("GET b", None), ("GET c", None))
    for key in "abcdef":
        ask(r, f"SET {key} 1", "OK")
    told(s, [b"b"], [b"d"], [b"e"])
    told(t, [b"a"], [b"c"])


def test_noloop_leaves_out_the_changes_of_the_client_itself(r, s):
    track(s, "NOLOOP")
    asks(s, ("GET a", None), ("GET b", None), ("SET a 1", "OK"))
    ask(r, "SET b 1", "OK")
    told(s, [b"b"])
    same(s("CLIENT", "TRACKING", "OFF"), b"OK")
    same(s("CLIENT", "TRACKING", "ON", "NOLOOP", "BCAST"), b"OK")
    asks(s, ("SET a 2", "OK"))
    asks(r, ("SET b 2", "OK"))
    told(s, [b"b"])


def test_a_client_with_noloop_gets_invalidations_for_later_changes_of_its_keys(r, s):
    track(s, "NOLOOP")
    same(s.pipeline(["SET", "k", 1], ["GET", "k"]), [b"OK", b"1"])
    ask(r, "SET k 2", "OK")
    told(s, [b"k"])
    asks(s, ("MULTI", "OK"), ("SET k 3", "QUEUED"), ("GET k", "QUEUED"), ("EXEC", ["OK", b"3"]))
    ask(r, "SET k 4", "OK")
    told(s, [b"k"])


def test_bcast_invalidates_all_keys_with_a_prefix(server, r, s, t):
    track(s, "BCAST", "PREFIX", "user:", "PREFIX", "news:")
    track(t, "BCAST")
    asks(r, ("SET user:1 a", "OK"))
    told(s, [b"user:1"])
    asks(r, ("SET other a", "OK"))
    asks(r, ("SET news:1 a", "OK"))
    told(s, [b"news:1"])
    told(t, [b"user:1"], [b"other"], [b"news:1"])
    ask(r, "FLUSHALL", "OK")
    told_of_flush(server, r, s)


def test_bcast_invalidates_each_key_once(server, r, s):
    track(s, "BCAST")
    asks(r, ("SET b 1", "OK"), ("SET a 1", "OK"))
    told(s, [b"b"], [b"a"])
    asks(r, ("MULTI", "OK"), ("SET b 2", "QUEUED"), ("MOVE a 1", "QUEUED"), ("SET b 3", "QUEUED"),
         ("EXEC", ["OK", 1, "OK"]))
    told_of_transaction(server, r, s, [b"a", b"b"])


def test_noloop_leaves_out_the_changes_of_the_scripts_of_the_client(r, s):
    write = ("EVAL", "return redis.call('SET', 'k', 1)",
             *((1, "k") if OPTIONS.several_shards else (0,)))
    track(s, "NOLOOP")
    asks(s, ("GET k", None), (write, "OK"))
    told(s)
    asks(s, ("GET k", b"1"), ("MULTI", "OK"), (write, "QUEUED"), ("EXEC", ["OK"]))
    told(s)
    ask(s, "GET k", b"1")
    ask(r, write, "OK")
    told(s, [b"k"])


@pytest.mark.quoin_only
def test_a_lowered_limit_of_tracked_keys_applies_without_another_read():
    with Server() as server, server.client() as r, server.client() as s:
        track(s)
        same(len(s("MGET", *(f"k{i}" for i in range(25000)))), 25000)
        ask(r, "CONFIG SET tracking-table-max-keys 10", "OK")
        same(len({s.read()[1][0] for _ in range(24990)}), 24990)
        same(parse_info(r("INFO"))["tracking_total_keys"], "10")


def test_with_bcast_noloop_does_not_apply_to_the_changes_of_scripts(r, s):
    track(s, "BCAST", "NOLOOP")
    same(s("EVAL", "return redis.call('SET', KEYS[1], 1)", 1, "k"), b"OK")
    told(s, [b"k"])
    ask(s, "SET k 2", "OK")
    told(s)


def test_redirect_accepts_only_one_client(r, s):
    receiver = str(s("CLIENT", "ID"))
    ask(r, f"CLIENT TRACKING ON REDIRECT {receiver} REDIRECT {receiver}",
        E("ERR A client can only redirect to a single other client"))


def test_with_resp2_another_connection_receives_the_messages(r, s, t):
    receiver = t("CLIENT", "ID")
    same(t("SUBSCRIBE", CHANNEL), [b"subscribe", CHANNEL, 1])
    same(s("CLIENT", "TRACKING", "ON", "REDIRECT", receiver), b"OK")
    same(s("CLIENT", "GETREDIR"), receiver)
    ask(s, "GET k", None)
    ask(r, "SET k 1", "OK")
    same(t.read(), [b"message", CHANNEL, [b"k"]])
    ask(r, "FLUSHALL", "OK")
    same(t.read(), [b"message", CHANNEL, None])
    t.close()
    wait_for(lambda: r("CLIENT", "LIST", "ID", receiver) == b"", what="the end of the receiver")
    asks(s, ("GET k", None))
    ask(r, "SET k 2", "OK")
    wait_for(lambda: b"broken_redirect" in s("CLIENT", "TRACKINGINFO")[1], what="the loss")


@pytest.mark.quoin_only
def test_a_key_beyond_the_limit_replaces_the_oldest():
    with Server(tracking_table_max_keys=10) as server, server.client() as r, server.client() as s:
        track(s)
        for i in range(10):
            ask(s, f"GET k{i}", None)
        track(r)
        asks(r, ("GET k10", None), ("GET k10", None), ("GET k11", None))
        told(s, [b"k0"], [b"k1"])
        found = parse_info(r("INFO"))
        same([found[name] for name in ("tracking_clients", "tracking_total_keys",
                                       "tracking_total_items", "tracking_total_prefixes")],
             ["2", "10", "10", "0"])
        s.close()
        wait_for(lambda: parse_info(r("INFO"))["tracking_clients"] == "1", what="the end")


# --- Requests that are suspended ---

# KEYS reads so many keys in several parts. Meanwhile the transaction is suspended.
MANY = 60000


def fill(client):
    for start in range(0, MANY, 10000):
        client("MSET", *[word for i in range(start, start + 10000) for word in (f"many:{i}", "")])


def send_suspended(client, *commands):
    """A transaction that is suspended after the commands, which are sent at once."""
    requests = [("MULTI",), *commands, ("KEYS", "nothing*"), ("EXEC",)]
    client.send_raw(b"".join(encode(*request) for request in requests))


def reset_at_close(client):
    """The server learns at once that the connection has ended."""
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


@pytest.mark.quoin_only
def test_no_invalidation_precedes_the_reply_with_the_value(r, s):
    fill(r)
    track(s)
    for number in range(10):
        value = str(number).encode()
        r.send("SET", "k", value)
        send_suspended(s, ("GET", "k"))
        same(r.read(), b"OK")
        cached = None
        for _ in range(4):  # the replies to MULTI, GET, KEYS and EXEC
            while isinstance(reply := s.read(), Push):
                cached = None
            cached = reply
        ask(r, "SET k new", "OK")
        same((cached[1], s.read()), ([], [b"invalidate", [b"k"]]))
        told(s)


@pytest.mark.quoin_only
def test_the_key_limit_invalidates_after_the_reply():
    with Server(tracking_table_max_keys=2) as server, server.client() as s:
        track(s)
        ask(s, "MGET a b c", [None, None, None])
        same(s.read(), [b"invalidate", [b"a"]])


@pytest.mark.quoin_only
def test_modes_that_a_transaction_starts_after_its_client_has_left_are_ended():
    with Server() as server, server.client() as r:
        fill(r)
        for command in 3 * (("SUBSCRIBE", "a"), ("CLIENT", "TRACKING", "ON", "BCAST")):
            requests = [("MULTI",), ("KEYS", "nothing*"), command, ("EXEC",)]
            with server.client() as s:
                s.send_raw(b"".join(encode(*request) for request in requests))
                s.read()
                reset_at_close(s)
        wait_for(lambda: parse_info(r("INFO"))["connected_clients"] == "1", what="the end")
        wait_for(lambda: [parse_info(r("INFO"))[name] for name in
                          ("tracking_clients", "pubsub_channels")] == ["0", "0"], what="no trace")
        server.stop()


# --- A client with a cache ---

READ = """
local kind, value = redis.call('TYPE', KEYS[1]).ok, false
if kind == 'string' then value = redis.call('GET', KEYS[1])
elseif kind == 'list' then value = redis.call('LRANGE', KEYS[1], 0, -1)
elseif kind == 'hash' then value = redis.call('HGETALL', KEYS[1])
elseif kind == 'set' then value = redis.call('SMEMBERS', KEYS[1])
elseif kind == 'zset' then value = redis.call('ZRANGE', KEYS[1], 0, -1, 'WITHSCORES')
elseif kind == 'stream' then value = redis.call('XINFO', 'STREAM', KEYS[1], 'FULL') end
return {kind, value, redis.call('PEXPIRETIME', KEYS[1])}
"""


class Cache:
    """A client that keeps what it has read until it is told of a change."""

    def __init__(self, client):
        self.client, self.values = client, {}
        track(client)

    def ask(self, *words):
        self.client.send(*words)
        return self.read()

    def read(self):
        while isinstance(reply := self.client.read(), Push):
            for name in list(self.values) if reply[1] is None else reply[1]:
                self.values.pop(name, None)
        return reply

    def check(self, keys):
        """What is still cached is what the server has."""
        self.ask("PING")
        cached = dict(self.values)
        for key in keys:
            value = self.ask("EVAL_RO", READ, 1, key)
            if value[0] in (b"set", b"hash"):
                value[1].sort()
            if key in cached and cached[key] != value:
                raise AssertionError(f"{key} is {value}, but {cached[key]} is cached")
            self.values[key] = value
        return len(cached)


@pytest.mark.quoin_only
@pytest.mark.full
def test_a_cache_is_never_behind_random_commands(r, s):
    cache, kept = Cache(s), 0
    of_connections = {"MULTI", "EXEC", "HELLO", "CLIENT", "SELECT", "RESET", "QUIT", "SUBSCRIBE",
                      "WAIT", "MONITOR"}
    for case in range(30):
        for number, (_, words) in enumerate(Draw(f"tracking:{case}").case(60)):
            if str(words[0]).upper() not in of_connections:
                r(*words)
            if number % 5 == 0:
                kept += cache.check(KEYS)
    assert kept > 1000, kept


def test_one_element_of_a_large_collection_is_a_change(r, s):
    cache = Cache(s)
    texts = [f"{i:04}" * 30 for i in range(3000)]
    r("RPUSH", "list", *texts)
    r("SADD", "set", *texts)
    r("HSET", "hash", *[word for text in texts for word in (text, text)])
    r("ZADD", "zset", *[word for i, text in enumerate(texts) for word in (i, text)])
    r("SET", "string", "x" * 500000)
    changes = {b"list": ("LSET", "list", 1500, "x"), b"set": ("SREM", "set", texts[7]),
               b"hash": ("HSET", "hash", texts[7], "x"), b"zset": ("ZADD", "zset", 9, texts[7]),
               b"string": ("SETRANGE", "string", 250000, "abc")}
    for key, change in changes.items():
        cache.check(changes)
        same(cache.check(changes), len(changes))
        r(*change)
        cache.ask("PING")
        same(set(changes) - set(cache.values), {key})


# --- Replies that wait for their commit ---

def send_together(client, *requests):
    client.send_raw(b"".join(encode(*request.split()) for request in requests))


@pytest.mark.quoin_only
def test_no_invalidation_precedes_the_transaction_that_switches_to_resp3():
    with Server() as server, server.client() as s:
        asks(s, ("MULTI", "OK"), ("SET k 1", "QUEUED"), ("HELLO 3", "QUEUED"),
             ("CLIENT TRACKING ON BCAST", "QUEUED"))
        send_together(s, "EXEC", "SET k 2")
        same(s.read()[0], b"OK")
        while (reply := s.read()) != b"OK":
            same(reply[0], b"invalidate")


def test_the_receiver_of_redirected_messages_gets_the_reply_to_its_write_first(server):
    with server.client(protocol=3) as receiver, server.client() as s:
        same(s("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", receiver("CLIENT", "ID")), b"OK")
        for number in range(200):
            same(receiver("SET", "k", number), b"OK")
            same(receiver.read(), [b"invalidate", [b"k"]])


@pytest.mark.quoin_only
def test_no_message_precedes_the_transaction_that_subscribes_to_it():
    with Server() as server, server.client() as s:
        same(s("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", s("CLIENT", "ID")), b"OK")
        asks(s, ("MULTI", "OK"), ("SET k 1", "QUEUED"),
             ("SUBSCRIBE __redis__:invalidate", "QUEUED"))
        send_together(s, "EXEC", "PING")
        same(s.read()[0], b"OK")


@pytest.mark.quoin_only
def test_an_invalidation_that_overtakes_the_old_value_is_repeated_after_it():
    def invalidates_key(replies):
        return [b"invalidate", [b"k"]] in replies or [b"invalidate", None] in replies
    with Server() as server, server.client() as s:
        ask(s, "SET k old", "OK")
        track(s)
        send_together(s, "SET {k}other 1", "GET k", "SET k new", "ECHO later")
        received = list(iter(s.read, b"later"))
        assert invalidates_key(received), received
        s.send("PING")
        received += iter(s.read, b"PONG")
        assert invalidates_key(received[received.index(b"old"):]), received


# --- Keys that one log entry creates and deletes ---

CREATE_READ_DELETE = """
local values = {}
for i, key in ipairs(KEYS) do
    redis.call('SET', key, 'brief')
    values[i] = redis.call('GET', key)
    redis.call('DEL', key)
end
return values
"""


def create_read_delete(send, *keys):
    same(send("EVAL", CREATE_READ_DELETE, len(keys), *keys), [b"brief"] * len(keys))


def read_invalidations_of(client, *keys):
    """Reads messages until all these keys are invalid."""
    names = set()
    while not names >= set(keys) and None not in names:
        names.update(client.read()[1] or [None])


@pytest.mark.quoin_only
def test_keys_that_a_script_creates_and_deletes_are_invalidated(server):
    for keys in ([b"k"], [b"a", b"b", b"c"]):  # The latter may be in several shards.
        with server.client() as s, server.client() as observer:
            track(observer, "BCAST")
            cache = Cache(s)
            create_read_delete(cache.ask, *keys)
            read_invalidations_of(s, *keys)
            read_invalidations_of(observer, *keys)


@pytest.mark.quoin_only
def test_a_key_that_is_evicted_by_the_entry_that_creates_it_is_invalidated():
    """The victims are random, so many of them are keys of the open entry."""
    keys = [b"{k}%d" % number for number in range(300)]
    with Server(maxmemory="64kb", maxmemory_policy="allkeys-random") as server, \
            server.client() as r, server.client() as s:
        cache = Cache(s)
        s.send_raw(b"".join(encode("SET", key, "x" * 1000) + encode("GET", key)
                            for key in keys))
        for key in keys:
            same(cache.read(), b"OK")
            if value := cache.read():
                cache.values[key] = value
        assert r("DBSIZE") < len(keys) / 2
        wait_for(lambda: cache.ask("PING") and set(cache.values) <= set(r("KEYS", "*")),
                 what="the invalidation of each evicted key")


@pytest.mark.quoin_only
def test_a_start_replays_such_entries_without_a_trace_of_their_keys():
    with Server(flush_age_ms=3600000) as server:
        with server.client() as r:
            asks(r, ("SELECT 1", "OK"), ("SET elsewhere 1", "OK"), ("SELECT 0", "OK"),
                 ("SET earlier 1", "OK"))
            flush(r)
            ask(r, "DEL earlier", 1)
            create_read_delete(r, "elsewhere", "earlier", "later", "never")
            ask(r, "SET later 2", "OK")
        for _ in ("from the log", "from LevelDB"):
            with server.restart(hard=True).client() as r, server.client() as s:
                asks(r, ("KEYS *", [b"later"]), ("DBSIZE", 1),
                     ("MGET elsewhere earlier later never", [None, None, b"2", None]),
                     ("SELECT 1", "OK"), ("GET elsewhere", b"1"), ("DBSIZE", 1))
                create_read_delete(Cache(s).ask, "never")
                read_invalidations_of(s, b"never")
                flush(r)


@pytest.mark.quoin_only
def test_such_a_key_is_not_named_to_a_user_who_may_not_read_it():
    with Server() as server, server.client() as r, server.client() as observer, \
            server.client() as reader, server.client() as admin, server.client() as receiver:
        ask(r, "ACL SETUSER u on nopass +@all ~{k}open ~{k}secret", "OK")
        for client in (observer, reader, receiver):
            ask(client, "AUTH u any", "OK")
        receiver("HELLO", 3)
        track(observer, "BCAST")
        track(reader)
        track(admin, "BCAST", "PREFIX", "{k}secret", "REDIRECT", receiver("CLIENT", "ID"))
        ask(reader, "GET {k}secret", None)
        ask(r, "ACL SETUSER u resetkeys ~{k}open", "OK")
        create_read_delete(r, "{k}secret", "{k}open")
        told(observer, [b"{k}open"])
        told(reader, None)
        told(receiver, None)


# --- Three nodes ---

@pytest.mark.quoin_only
def test_filled_caches_get_the_last_changes_of_a_killed_leader_and_those_of_the_next():
    """The followers usually apply the last entry only when the next leader commits it."""
    keys = [b"%d" % number for number in range(20)]
    with Cluster(3, replica_staleness_max=3600000) as nodes:
        same(nodes.on_leader("MSET", *[word for key in keys for word in (key, "old")]), b"OK")
        leader = nodes.leader()
        others = [nodes[number] for number in nodes.running() if number != leader]
        caches = [Cache(node.client()) for node in others]
        observers = [node.client() for node in others]
        for cache, observer in zip(caches, observers):
            cache.check(keys)
            track(observer, "BCAST")
        last = "redis.call('SET', '7', 'new')" + CREATE_READ_DELETE
        same(nodes.on_leader("EVAL", last, 1, "last"), [b"brief"])
        nodes[leader].kill()
        nodes.wait_for_leaders()
        for cache, observer in zip(caches, observers):
            read_invalidations_of(observer, b"7", b"last")
            cache.check(keys)
            create_read_delete(cache.ask, "next")
            read_invalidations_of(cache.client, b"next")


@pytest.mark.quoin_only
def test_caches_on_every_node_are_invalidated_by_changes_and_lost_leaders():
    with Cluster(3) as nodes:
        clients = {number: nodes[number].client() for number in nodes.running()}
        for client in clients.values():
            track(client, "BCAST")
        nodes.on_leader("SET", "k", 1)
        for client in clients.values():
            same(client.read(), [b"invalidate", [b"k"]])
        leader = nodes.leader()
        same(nodes.on_leader("RAFT", "TRANSFER", 0, leader % 3 + 1), b"OK")
        same(clients[leader].read(), [b"invalidate", None])


@pytest.mark.quoin_only
def test_redirected_messages_continue_after_a_lost_leadership():
    with Cluster(3) as nodes:
        leader = nodes.leader()
        with nodes[leader].client() as client, nodes[leader].client() as receiver:
            track(client, "REDIRECT", receiver("CLIENT", "ID"))
            receiver("SUBSCRIBE", "__redis__:invalidate")
            ask(client, "GET k", None)
            same(nodes.on_leader("RAFT", "TRANSFER", 0, leader % 3 + 1), b"OK")
            same(receiver.read(), [b"message", b"__redis__:invalidate", None])
            ask(client, "GET k", None)
            same(nodes.on_leader("SET", "k", 1), b"OK")
            same(receiver.read(), [b"message", b"__redis__:invalidate", [b"k"]])
            ask(client, "PING", "PONG")


def test_the_lowest_of_several_overlapping_prefixes_is_named(server):
    with server.client(protocol=3) as client:
        for prefix in ("ac", "ab", "ad"):
            same(client("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", prefix), b"OK")
        assert b"existing prefix 'ab'" in client("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "a")
