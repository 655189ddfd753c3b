"""Keyspace events: the channels, the classes, and the same events as the reference server for
random commands.
"""

import time

import pytest

from cluster import Cluster
from differential import Draw
from quoin import IS_OLD_REFERENCE, PAGED, Server, ask, asks, flush, same
from resp import NULL_ARRAY

pytestmark = pytest.mark.modes(memory_only="full")

END = "__end__"


class Listener:
    """Collects events up to a message that it sends itself."""

    def __init__(self, server, pattern="__key*__:*"):
        self.subscriber, self.publisher = server.client(), server.client()
        same(self.subscriber("PSUBSCRIBE", pattern), [b"psubscribe", pattern.encode(), 1])
        same(self.subscriber("SUBSCRIBE", END), [b"subscribe", END.encode(), 2])

    def events(self):
        """(channel, message) of all events so far."""
        self.publisher("PUBLISH", END, "")
        found = []
        while True:
            message = self.subscriber.read()
            if message[0] == b"message":
                return found
            found.append(tuple(part.decode("latin-1") for part in message[2:]))

    def close(self):
        self.subscriber.close()
        self.publisher.close()


@pytest.mark.quoin_only
def test_an_event_without_a_change_is_published_and_delays_nothing():
    with Server(notify_keyspace_events="EAm") as server, server.client() as r, \
            server.client() as listener:
        listener("PSUBSCRIBE", "*")
        same(r("SET", "never", "v", "PXAT", 1), b"OK")
        same(listener.read()[2:], [b"__keyevent@0__:set", b"never"])
        same(r.pipeline(["SET", "never", "v", "PXAT", 1], ["MULTI"], ["GET", "none"],
                        ["PUBLISH", "end", ""], ["EXEC"])[-1], [None, 1])
        while listener.read()[2] != b"end":
            pass


def test_events_have_two_channels(r, server):
    same(r("CONFIG", "SET", "notify-keyspace-events", "KEA"), b"OK")
    listener = Listener(server)
    asks(r, ("SET k v", "OK"), ("SELECT 3", "OK"), ("DEL k", 0), ("LPUSH l a", 1),
         ("SELECT 0", "OK"), ("DEL k", 1))
    same(listener.events(),
         [("__keyspace@0__:k", "set"), ("__keyevent@0__:set", "k"), ("__keyspace@3__:l", "lpush"),
          ("__keyevent@3__:lpush", "l"), ("__keyspace@0__:k", "del"), ("__keyevent@0__:del", "k")])
    same(r("CONFIG", "SET", "notify-keyspace-events", "Kl"), b"OK")
    asks(r, ("SET k v", "OK"), ("RPUSH l a", 1))
    same(listener.events(), [("__keyspace@0__:l", "rpush")])
    same(r("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    asks(r, ("RPUSH l a", 2))
    same(listener.events(), [])
    listener.close()


def test_every_way_to_change_a_key_is_an_event(r, server):
    same(r("CONFIG", "SET", "notify-keyspace-events", "EAmn"), b"OK")
    listener = Listener(server)
    asks(r, ("GET none", None), ("MULTI", "OK"), ("SET a 1", "QUEUED"), ("INCR a", "QUEUED"),
         ("EXEC", ["OK", 2]))
    same(r("EVAL", "return redis.call('APPEND', KEYS[1], 'x')", 1, "a"), 2)
    dump = r("DUMP", "a")
    same(r("RESTORE", "b", 0, dump), b"OK")
    same(r("SET", "c", 1, "PX", 30), b"OK")
    expected = [("keymiss", "none"), ("new", "a"), ("set", "a"), ("incrby", "a"), ("append", "a"),
                ("new", "b"), ("restore", "b"), ("new", "c"), ("set", "c"), ("expire", "c"),
                ("expired", "c")]
    found = []
    while len(found) < len(expected):  # the last one comes by itself
        found += [(channel.split(":")[1], key) for channel, key in listener.events()]
    same(found, expected)
    same(r("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    listener.close()


def test_every_read_of_a_missing_key_is_an_event(r, server):
    same(r("CONFIG", "SET", "notify-keyspace-events", "Em"), b"OK")
    listener = Listener(server)
    requests = ("GET k", "GETDEL k", "GETEX k", "BITFIELD k GET u8 0", "XACK k g 1-1",
                "XCLAIM k g c 0 1-1", "XAUTOCLAIM k g c 0 0", "XAUTOCLAIM k g c x 0", "SET k 1 GET",
                "DEL k", "GETSET k 1")
    for request in requests:
        r(*request.split())
    same(listener.events(), [("__keyevent@0__:keymiss", "k")] * (len(requests) - 1))
    for request in ("ZUNIONSTORE z 1 z", "SINTERSTORE z z", "ZRANGESTORE z z 0 1", "BITOP NOT z z"):
        # In a script, the source and the target are the same string of Lua.
        ask(r, ("EVAL", "return redis.call(unpack(ARGV))", 1, "z", *request.split()), 0)
        same(listener.events(), [("__keyevent@0__:keymiss", "z")])
    asks(r, ("RPUSH list word z", 2), ("SET word text", "OK"))
    assert r("SORT", "list", "BY", "*").startswith(b"ERR One or more scores")
    same(listener.events(), [("__keyevent@0__:keymiss", "z")])
    asks(r, ("OBJECT ENCODING none", None), ("MEMORY USAGE none", None))
    same(listener.events(), [])
    same(r("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    listener.close()


@pytest.mark.quoin_only
@pytest.mark.modes(follower="soak", shards="soak")
def test_a_command_that_starts_again_for_its_pages_sends_each_event_once():
    requests = ["SUNION {k}none {k}set%d", "SUNIONSTORE {k}to {k}none {k}set%d",
                "SINTERSTORE {k}to {k}none {k}set%d", "ZUNIONSTORE {k}to 2 {k}none {k}set%d"]
    with Server(notify_keyspace_events="Exm", enable_debug_command="yes", warm_keys="no",
                **PAGED) as server:
        with server.client() as r:
            for number in range(2 * len(requests)):
                same(r("SADD", "{k}set%d" % number, *range(1000)), 1000)
            flush(r)
        server.restart()
        with server.client() as r:
            listener = Listener(server)
            ask(r, "DEBUG SET-ACTIVE-EXPIRE 0", "OK")
            for number, request in enumerate(2 * requests):
                expected = [("__keyevent@0__:keymiss", "{k}none")]
                if number >= len(requests):
                    ask(r, "SET {k}none 1 PX 1", "OK")
                    time.sleep(0.002)
                    expected.insert(0, ("__keyevent@0__:expired", "{k}none"))
                r(*(request % number).split())
                same((request, listener.events()), (request, expected))
            assert server.total("page_faults") > 0
            listener.close()


@pytest.mark.quoin_only
def test_a_bitfield_whose_writes_all_fail_is_a_change_if_it_extends_the_string(r, s, server):
    same(r("CONFIG", "SET", "notify-keyspace-events", "EA"), b"OK")
    listener = Listener(server)
    for offset, extends in ((0, True), (100, True), (50, False)):
        ask(s, "WATCH k", "OK")
        ask(r, f"BITFIELD k OVERFLOW FAIL SET u1 {offset} 2", [None])
        asks(s, ("MULTI", "OK"), ("EXEC", NULL_ARRAY if extends else []))
        same(listener.events(), [("__keyevent@0__:setbit", "k")] * extends)
    same(r("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    listener.close()


def test_events_of_one_command_are_in_the_order_of_redis(r, server):
    same(r("CONFIG", "SET", "notify-keyspace-events", "EAn"), b"OK")
    asks(r, ("SET a 1", "OK"), ("SET b 1", "OK"), ("RPUSH l 1", 1))
    dump = r("DUMP", "a")
    listener = Listener(server)
    asks(r, ("COPY a b REPLACE", 1), (("RESTORE", "b", 0, dump, "REPLACE"), "OK"),
         ("LMOVE l m LEFT LEFT", b"1"), ("LMOVE m m LEFT RIGHT", b"1"),
         ("XADD s MAXLEN 0 1-1 f v", b"1-1"))
    same([(channel.split(":")[1], key) for channel, key in listener.events()],
         [("new", "b"), ("copy_to", "b"), ("new", "b"), ("restore", "b"), ("new", "m"),
          ("lpush", "m"), ("lpop", "l"), ("del", "l"), ("rpush", "m"), ("lpop", "m"),
          ("new", "s"), ("xadd", "s"), ("xtrim", "s")])
    same(r("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    listener.close()


def test_events_are_published_in_the_order_of_the_commands(r, server):
    same(r("CONFIG", "SET", "notify-keyspace-events", "EAm"), b"OK")
    listener = Listener(server)
    r("SET", "big", "x" * 1500000)
    r.pipeline(["DEL", "k"], ["SET", "k", 1], ["DEL", "k"], ["GET", "k"], ["COPY", "big", "big2"],
               ["SET", "a", 1], ["GET", "none"], ["SET", "b", 1])
    same([(channel.split(":")[1], key) for channel, key in listener.events()],
         [("set", "big"), ("set", "k"), ("del", "k"), ("keymiss", "k"), ("copy_to", "big2"),
          ("set", "a"), ("keymiss", "none"), ("set", "b")])
    same(r("CONFIG", "SET", "notify-keyspace-events", ""), b"OK")
    listener.close()


@pytest.mark.quoin_only
def test_a_key_of_the_wrong_type_hides_the_same_misses_as_in_the_reference():
    """A command with several keys may end at the first wrong type, or look up all keys first."""
    requests = ("LCS % %", "MGET % %", "SINTER % %", "SUNION % %", "SDIFF % %", "SINTERCARD 2 % %",
                "SINTERSTORE to % %", "SUNIONSTORE to % %", "SDIFFSTORE to % %", "SMOVE % % m",
                "ZINTER 2 % %", "ZUNION 2 % %", "ZDIFF 2 % %", "ZINTERCARD 2 % %",
                "ZUNIONSTORE to 2 % %", "ZRANGESTORE % % 0 1", "ZMPOP 2 % % MIN", "BITOP OR to % %",
                "LMPOP 2 % % LEFT", "LMOVE % % LEFT LEFT", "PFCOUNT % %", "PFMERGE to % %",
                "XREAD STREAMS % % 0 0", "COPY % %", "TOUCH % %", "EXISTS % %")
    directives = {"notify-keyspace-events": "Em"}
    with Server(target="redis", **directives) as redis, Server(**directives) as quoin:
        def misses(server):
            listener, found = Listener(server), {}
            with server.client() as client:
                for request in requests:
                    for keys in (("hash", "none"), ("none", "hash")):
                        client.pipeline(("FLUSHALL",), ("HSET", "hash", "f", 1))
                        client(*request.replace("%", "{}").format(*keys).split())
                        found[request, keys] = listener.events()
            listener.close()
            return found
        expected, found = misses(redis), misses(quoin)
        same({case: events for case, events in found.items() if events != expected[case]}, {})


@pytest.mark.quoin_only
@pytest.mark.full
def test_random_commands_cause_the_events_of_the_reference():
    directives = {"notify-keyspace-events": "EA"}
    with Server(target="redis", **directives) as redis, Server(**directives) as quoin:
        listeners = [Listener(redis), Listener(quoin)]
        clients = [redis.client(), quoin.client()]
        for case in range(25):
            for client in clients:
                client("FLUSHALL")
            for step in commands(Draw(f"events:{case}")):
                replies = [client(*step) for client in clients]
                found = [sorted(listener.events()) for listener in listeners]
                if IS_OLD_REFERENCE and step[0] != "XGROUP":  # 7.0 creates consumers later.
                    found = [[event for event in events if "createconsumer" not in event[0]]
                             for events in found]
                if replies[0] == replies[1] and found[0] != found[1]:
                    raise AssertionError(f"case {case}, {step}: the reference has {found[0]}, "
                                         f"Quoin {found[1]}")


def commands(draw):
    """Those of one connection that change its state or wait are left out."""
    skipped = {"MULTI", "EXEC", "DISCARD", "WATCH", "HELLO", "CLIENT", "SELECT", "RESET", "WAIT",
               "QUIT", "SUBSCRIBE", "SWAPDB", "FLUSHALL", "FLUSHDB", "MOVE", "DEBUG"}
    return [[str(word) if not isinstance(word, bytes) else word for word in words]
            for _, words in draw.case(60) if str(words[0]).upper() not in skipped]


@pytest.mark.quoin_only
def test_subscribers_on_every_node_receive_events():
    with Cluster(3, notify_keyspace_events="KA") as nodes:
        listeners = {number: Listener(nodes[number]) for number in nodes.running()}
        nodes.on_leader("SET", "k", "v")
        nodes.on_leader("DEL", "k")
        for listener in listeners.values():
            found = []
            while len(found) < 2:
                found += listener.events()
            same(found, [("__keyspace@0__:k", "set"), ("__keyspace@0__:k", "del")])
            listener.close()


@pytest.mark.quoin_only
def test_each_node_delivers_the_events_of_all_shards_once():
    with Cluster(3, notify_keyspace_events="KA", shards=3, cluster_enabled="yes") as nodes:
        nodes.wait_for_leaders()
        listeners = [Listener(nodes[number]) for number in nodes.running()]
        clients = {str(nodes.port(number)): nodes[number].client() for number in nodes.running()}
        for i in range(30):
            reply = next(iter(clients.values()))("SET", f"k{i}", 1)
            if reply != b"OK":
                same(clients[reply.decode().rsplit(":", 1)[1]]("SET", f"k{i}", 1), b"OK")
        for listener in listeners:
            found = []
            while len(found) < 30:
                found += listener.events()
            same(sorted(found), sorted((f"__keyspace@0__:k{i}", "set") for i in range(30)))


# The events of the key d, as Redis 8.8 sends them. The type of the new value comes first.
REPLACEMENTS = {
    "SET d v": "string overwritten set", "MSET d v e v": "string overwritten set",
    "BITOP OR d string": "string overwritten set",
    "RENAME string d": "string new rename_to overwritten",
    "RENAME set d": "set new rename_to overwritten",
    "COPY set d REPLACE": "set new copy_to overwritten",
    "SUNIONSTORE d set": "set overwritten sunionstore",
    "ZUNIONSTORE d 1 set": "zset overwritten zunionstore",
    "SORT set STORE d": "list overwritten sortstore",
}


@pytest.mark.quoin_only
def test_a_replaced_value_and_its_new_type_are_events(r, server):
    ask(r, "CONFIG SET notify-keyspace-events KAnoc", "OK")
    listener = Listener(server, "__keyspace@0__:d")

    def events_of(request):
        listener.events()
        r(*request.split())
        return [event for _, event in listener.events()]
    for old_type, creation in {"string": "SET d 1", "set": "SADD d 1"}.items():
        for request, text in REPLACEMENTS.items():
            r.pipeline(["FLUSHALL"], creation.split(), ["SET", "string", 1], ["SADD", "set", 1])
            new_type, *expected = text.split()
            if new_type != old_type:
                expected.insert(expected.index("overwritten") + 1, "type_changed")
            same((request, events_of(request)), (request, expected))
    r("DEL", "d")
    same(events_of("HSETEX d EX 100 FIELDS 1 f 1"), ["new", "hset", "hexpire"])
    r("SET", "d", 1)
    same(events_of("INCRBYFLOAT d 1"), ["incrbyfloat"])
    ask(r, ["CONFIG", "SET", "notify-keyspace-events", ""], "OK")
    listener.close()
