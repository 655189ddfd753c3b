"""Plain mode with three nodes: a client of any node is served as by a single server, and does not
notice who leads.
"""

import itertools
import time

import pytest

from cluster import Cluster, needs_stable_leaders
from options import OPTIONS
from quoin import same, shared, wait_for
from resp import NULL_ARRAY, Client, Error, Push, typed
from storm import Resident, Workload, nemesis

pytestmark = pytest.mark.quoin_only


@shared
def nodes():
    """Three nodes with one shard, made by the first test and stopped by the last."""
    return Cluster(3)


def follower():
    leader = nodes().leader()
    return next(number for number in nodes().running() if number != leader)


# Every kind of request; the replies of a follower must be those of the leader.
REQUESTS = [
    ("SET", "s", "value"), ("GET", "s"), ("APPEND", "s", "more"), ("GETRANGE", "s", 1, 3),
    ("SET", "s", "x", "NX"), ("SET", "s", "y", "GET"), ("INCR", "s"), ("INCR", "n"),
    ("INCRBY", "n", 5), ("RPUSH", "l", 1, 2, 3), ("LRANGE", "l", 0, -1), ("LPOP", "l"),
    ("LMOVE", "l", "l2", "LEFT", "LEFT"), ("HSET", "h", "a", 1, "b", 2), ("HGETALL", "h"),
    ("HINCRBYFLOAT", "h", "a", "1.5"), ("SADD", "set", "a", "b"), ("SMISMEMBER", "set", "a", "c"),
    ("ZADD", "z", 1, "a", 2, "b"), ("ZRANGE", "z", 0, -1, "WITHSCORES"),
    ("ZADD", "z", "INCR", 3, "a"), ("XADD", "x", "1-1", "f", "v"), ("XRANGE", "x", "-", "+"),
    ("XREAD", "STREAMS", "x", 0), ("PFADD", "p", "a"), ("PFCOUNT", "p"), ("SETBIT", "b", 7, 1),
    ("GEOADD", "g", 13.3, 38.1, "Palermo"), ("GEOPOS", "g", "Palermo"), ("TYPE", "z"),
    ("EXISTS", "s", "none"), ("EXPIRE", "s", 100), ("TTL", "s"), ("PERSIST", "s"),
    ("RENAME", "s", "t"), ("RENAME", "none", "t"), ("DEL", "none"), ("GETDEL", "t"), ("GET", "t"),
    ("OBJECT", "ENCODING", "n"), ("SORT", "l"), ("COPY", "n", "n2"), ("DUMP", "none"),
    ("TOUCH", "n"), ("DBSIZE",), ("KEYS", "n*"), ("SCAN", 0, "COUNT", 1000, "MATCH", "n"),
    ("HGET", "l", "x"), ("GET",), ("NOSUCH", "a"), ("PING",), ("ECHO", "x"), ("SELECT", 99),
    ("EVAL", "return {KEYS[1], redis.call('INCR', KEYS[1]), {ok='fine'}}", 1, "n"),
    ("EVAL", "return redis.call('NOSUCH')", 0), ("EVAL", "return redis.error_reply('MY no')", 0),
    ("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "n"), ("EVALSHA", "0" * 40, 0),
    ("MULTI",), ("INCR", "n"), ("PING",), ("HGET", "n", "a"), ("CLIENT", "GETNAME"), ("GET", "n"),
    ("EXEC",), ("MULTI",), ("NOSUCH",), ("EXEC",), ("MULTI",), ("SET", "a", 1), ("DISCARD",),
    ("EXEC",), ("WATCH", "n"), ("MULTI",), ("INCR", "n"), ("EXEC",), ("WATCH", "n"),
    ("INCR", "n"), ("MULTI",), ("INCR", "n"), ("EXEC",), ("WATCH", "n", "z"), ("UNWATCH",),
    ("MULTI",), ("EXEC",), ("BLPOP", "l", 1), ("BLPOP", "none", 0.01),
    ("BLMOVE", "l2", "l", "LEFT", "LEFT", 1), ("XREAD", "BLOCK", 10, "STREAMS", "x", "$"),
    ("WAIT", 2, 10000), ("FLUSHDB",), ("DBSIZE",),
]


def replies_through(number, database, protocol, at_once):
    with Client(nodes().port(number), protocol=protocol) as client:
        same(client("SELECT", database), b"OK")
        same(client("FLUSHDB"), b"OK")
        if at_once:
            return client.pipeline(*REQUESTS)
        return [client(*request) for request in REQUESTS]


@needs_stable_leaders(nodes)
def test_a_follower_replies_like_the_leader():
    leader = nodes().leader()
    for protocol in (2, 3):
        expected = replies_through(leader, 1, protocol, at_once=False)
        for at_once in (False, True):
            found = replies_through(follower(), 2, protocol, at_once)
            for request, one, other in zip(REQUESTS, expected, found):
                assert typed(one) == typed(other), f"{request}: leader {one!r}, follower {other!r}"


@needs_stable_leaders(nodes)
def test_a_readonly_client_gets_its_own_writes_and_can_use_watch():
    with nodes()[follower()].client() as client:
        same(client("READONLY"), b"OK")
        for i in range(100):
            same(client("SET", "own", i), b"OK")
            same(client("GET", "own"), b"%d" % i)
            replies = client.pipeline(("WATCH", "own"), ("MULTI",), ("APPEND", "own", "x"),
                                      ("EXEC",))
            same(replies[3], [len(str(i)) + 1])
            same(client.pipeline(("MULTI",), ("GET", "own"), ("EXEC",))[2], [b"%dx" % i])


def test_a_large_value_passes_through_a_follower():
    value = b"x" * (16 << 20)
    with nodes()[follower()].client(timeout=120) as client, \
            nodes()[follower()].client() as other:
        client.send("SET", "large", value)
        same(other("SET", "small", 1), b"OK")
        same(client.read(), b"OK")
        client.send("GET", "large")
        same(other("GET", "small"), b"1")
        assert client.read() == value
        same(client("DEL", "large"), 1)


def test_large_requests_do_not_overtake_the_small_ones_of_their_clients_on_a_busy_link():
    sizes = [40000] * 20 + [70000]
    clients = [nodes()[follower()].client() for _ in range(12)]
    for size in sizes:
        for number, client in enumerate(clients):
            client.send("APPEND", f"busy:{number}", b"x" * size)
    for number, client in enumerate(clients):
        with client:
            same([client.read() for _ in sizes], list(itertools.accumulate(sizes)))
            same(client("DEL", f"busy:{number}"), 1)


def configure(number, name, value):
    with nodes()[number].client() as client:
        same(client("CONFIG", "SET", name, value), b"OK")


def test_the_origin_refuses_an_argument_above_the_limit_and_forwards_nothing_of_it():
    origin = follower()
    configure(origin, "proto-max-bulk-len", "1mb")
    large = b"*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$%d\r\n" % (2 << 20)
    try:
        for before in ([], [("MULTI",), ("SET", "a", 1)]):
            with nodes()[origin].client(timeout=20) as client:
                client.pipeline(*before)
                client.send_raw(large)
                same(client.read(), b"ERR Protocol error: invalid bulk length")
            with nodes()[origin].client(timeout=20) as client:
                same(client.pipeline(("EXISTS", "a", "large"), ("GET", "a")), [0, None])
    finally:
        configure(origin, "proto-max-bulk-len", "512mb")


@needs_stable_leaders(nodes)
def test_the_query_limit_of_the_leader_does_not_apply_to_clients_of_other_nodes():
    leader = nodes().leader()
    configure(leader, "client-query-buffer-limit", "1mb")
    with nodes()[follower()].client(timeout=20) as client:
        requests = [("SET", f"part{i}", b"x" * 7000) for i in range(200)]
        same(client.pipeline(("MULTI",), *requests, ("EXEC",))[-1], [b"OK"] * 200)
        same(client("DEL", *[f"part{i}" for i in range(200)]), 200)
    configure(leader, "client-query-buffer-limit", "1gb")


def test_a_blocked_client_receives_an_element_that_is_pushed_through_another_node():
    leader = nodes().leader()
    one, two = [number for number in nodes().running() if number != leader]
    with nodes()[one].client() as first, nodes()[two].client() as second, \
            nodes()[leader].client() as pusher:
        first.send("BLPOP", "queue", 0)
        wait_for(lambda: blocked_requests(leader) == 1, what="the first client to block")
        second.send("BLPOP", "queue", 0)
        wait_for(lambda: blocked_requests(leader) == 2, what="the second client to block")
        same(pusher("RPUSH", "queue", "a", "b", "c"), 3)
        same(first.read(), [b"queue", b"a"])
        same(second.read(), [b"queue", b"b"])
        same(first("LRANGE", "queue", 0, -1), [b"c"])
        same(first("DEL", "queue"), 1)


@needs_stable_leaders(nodes)
def test_only_its_own_node_closes_a_client():
    leader = nodes().leader()
    with nodes()[follower()].client() as client, nodes()[leader].client() as admin:
        same(admin("CONFIG", "SET", "client-output-buffer-limit", "normal 1kb 1kb 0"), b"OK")
        same(client("EVAL", "return ('x'):rep(5000)", 0), b"x" * 5000)
        same(admin("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0"), b"OK")
        same(client("BLPOP", "nothing", 0.01), NULL_ARRAY)
        admin("CLIENT", "KILL", "TYPE", "normal")
        same(admin("CONFIG", "SET", "timeout", 1), b"OK")
        wait_for(admin.is_closed, 30, "the timeout of a client that was active later")
        configure(leader, "timeout", 0)
        same(client("GET", "nothing"), None)
    same(nodes().leader(), leader)


def test_a_reply_that_no_message_can_contain_does_not_fill_the_memory_of_the_leader():
    # The leader needs more than 1 GiB of memory for the larger reply.
    count = 100000 if OPTIONS.soak else 2
    value = b"x" * (1 << 20)
    with nodes()[follower()].client(timeout=120) as client:
        same(client("SET", "wide", value), b"OK")
        too_large = b"ERR The command was executed, but its reply is too large for another node"
        assert client("MGET", *["wide"] * count) == (too_large if count > 2 else [value] * 2)
        same(client("DEL", "wide"), 1)


def test_a_client_that_follows_redirects_is_sent_to_the_leader_of_the_first_key():
    with Cluster(3, shards=2) as three:
        def run_at(number):
            with three[number].client() as client:
                same(client("CLIENT", "CAPA", "redirect"), b"OK")
                replies = client.pipeline(("MGET", "a", "b"), ("WATCH", "b", "a"), ("MULTI",),
                                          ("GET", "a"), ("GET", "b"), ("EXEC",))
            same(replies[1:5], [b"OK", b"OK", b"QUEUED", b"QUEUED"])
            return [replies[0], replies[5]]

        def only_the_leader_answers():  # The leaders may still be balanced.
            leader = three.leader(1)  # of the key "a"
            redirect = b"REDIRECT 127.0.0.1:%d" % three.port(leader)
            return all(run_at(number) == [[None, None] if number == leader else redirect] * 2
                       for number in three.servers)
        wait_for(only_the_leader_answers, 30, "a redirect to the leader of the first key")


def blocked_requests(number):
    return int(nodes()[number].info("clients")["blocked_requests"])


def test_a_blocked_client_can_be_unblocked_and_killed():
    number = follower()
    with nodes()[number].client() as client, nodes()[number].client() as admin:
        identity = client("CLIENT", "ID")
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: admin("CLIENT", "UNBLOCK", identity) == 1, what="the client to block")
        same(client.read(), NULL_ARRAY)
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: admin("CLIENT", "UNBLOCK", identity, "ERROR") == 1,
                 what="the client to block")
        same(client.read(), b"UNBLOCKED client unblocked via CLIENT UNBLOCK")
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: blocked_requests(nodes().leader()) == 1, what="the client to block")
        same(admin("CLIENT", "KILL", "ID", identity), 1)
        wait_for(lambda: blocked_requests(nodes().leader()) == 0,
                 what="the leader to forget the client")
        same(admin("RPUSH", "queue", "a"), 1)
        same(admin("LPOP", "queue"), b"a")


def test_a_client_can_be_unblocked_while_its_request_waits_for_a_script():
    leader, number = nodes().leader(), follower()
    with nodes()[leader].client() as busy, nodes()[number].client(timeout=10) as client, \
            nodes()[number].client() as admin, nodes()[leader].client() as killer:
        identity = client("CLIENT", "ID")
        busy.send("EVAL", "while true do end", 1, "queue")
        time.sleep(0.2)
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: admin("CLIENT", "UNBLOCK", identity) == 1, what="the client to wait")
        time.sleep(0.2)
        wait_for(lambda: killer("SCRIPT", "KILL") == b"OK", what="the script")
        assert isinstance(busy.read(), Error)
        same(client.read(), NULL_ARRAY)


def test_a_client_can_be_unblocked_while_a_pause_delays_its_request_at_the_next_leader():
    with Cluster(3) as cluster:
        cluster.transfer(1)
        with cluster[3].client(timeout=10) as client, cluster[3].client() as admin:
            identity = client("CLIENT", "ID")
            client.send("BLPOP", "queue", 0)
            wait_for(lambda: cluster.info(1)["blocked_requests"] == "1", what="the client to block")
            same(admin("CLIENT", "PAUSE", 600_000, "WRITE"), b"OK")
            cluster.transfer(2)
            same(admin("CLIENT", "UNBLOCK", identity), 1)
            same(admin("GET", "key"), None)  # It follows the unblocking to the leader.
            same(admin("CLIENT", "UNPAUSE"), b"OK")
            same(client.read(), NULL_ARRAY)


@pytest.mark.parametrize("words", ["BLPOP queue 0", "XREAD BLOCK 0 STREAMS stream $"])
def test_a_client_stays_unblocked_if_its_node_loses_the_leadership_at_that_moment(words):
    with Cluster(3) as cluster:
        cluster.transfer(1)
        with cluster[1].client(timeout=10) as client, cluster[1].client() as admin:
            identity = client("CLIENT", "ID")
            client.send(*words.split())
            wait_for(lambda: cluster.info(1)["blocked_requests"] == "1", what="the client to block")
            same(admin.pipeline(("RAFT", "TRANSFER", 0, 3), ("CLIENT", "UNBLOCK", identity)),
                 [b"OK", 1])
            same(client.read(), NULL_ARRAY)
            client.send("BLPOP", "queue", 0)  # The next request blocks again.
            wait_for(lambda: cluster.info(3)["blocked_requests"] == "1", what="the client to block")
            same((admin("RPUSH", "queue", "a"), client.read()), (1, [b"queue", b"a"]))


@needs_stable_leaders(nodes)
def test_a_client_that_waits_for_copies_can_be_unblocked():
    number = follower()
    with nodes()[number].client(timeout=10) as client, nodes()[number].client() as admin:
        identity = client("CLIENT", "ID")
        same(client.pipeline(("SET", "copied", 1), ("WAIT", 2, 0)), [b"OK", 2])
        client.send("WAIT", 5, 0)
        time.sleep(0.1)
        wait_for(lambda: admin("CLIENT", "UNBLOCK", identity) == 1, what="the client to wait")
        same(client.read(), 2)


def test_a_blocked_client_that_disconnects_takes_no_element():
    leader = nodes().leader()
    with nodes()[follower()].client() as client:
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: blocked_requests(leader) == 1, what="the client to block")
    wait_for(lambda: blocked_requests(leader) == 0, what="the leader to forget the client")


@needs_stable_leaders(nodes)
def test_keys_read_through_a_follower_are_tracked():
    with Client(nodes().port(follower()), protocol=3) as client, \
            nodes()[nodes().leader()].client() as writer:
        same(client("CLIENT", "TRACKING", "ON"), b"OK")
        for i in range(50):
            writer("SET", "tracked", i)
            replies = [client("GET", "tracked")]
            while isinstance(replies[-1], Push):
                replies.append(client.read())
            writer("SET", "tracked", "new")
            push = client.read()
            same(push, [b"invalidate", [b"tracked"]])
            assert isinstance(push, Push)


def test_users_functions_and_scripts_can_be_changed_through_any_node():
    leader = nodes().leader()
    for number in nodes().running():
        name = f"user{number}"
        with nodes()[number].client() as client, nodes()[leader].client() as other:
            same(client("ACL", "SETUSER", name, "on", ">pw", "+@all", "~*"), b"OK")
            same(other("AUTH", name, "pw"), b"OK")
            same(client("ACL", "DELUSER", name), 1)
            code = (f"#!lua name=l{number}\n"
                    f"redis.register_function('f{number}', function() return 7 end)")
            same(client("FUNCTION", "LOAD", code), f"l{number}".encode())
            same(client("FCALL", f"f{number}", 0), 7)
            same(client("FUNCTION", "DELETE", f"l{number}"), b"OK")
            sha = client("SCRIPT", "LOAD", f"return {number}")
            same(client("EVALSHA", sha, 0), number)


def test_a_user_may_do_the_same_through_any_node():
    with nodes()[follower()].client() as admin, nodes()[follower()].client() as client:
        same(admin("ACL", "SETUSER", "few", "on", ">pw", "+get", "+eval", "+auth", "~a*"), b"OK")
        same(client("AUTH", "few", "pw"), b"OK")
        same(client("GET", "a"), None)
        assert client("SET", "a", 1).startswith(b"NOPERM"), "SET was permitted"
        reply = client("EVAL", "return redis.call('SET', KEYS[1], 1)", 1, "a")
        assert isinstance(reply, Error) and b"ACL failure" in reply, reply
        same(admin("ACL", "DELUSER", "few"), 1)


# --- Leaders that die ---

class Stepper(Resident):
    """Repeats a step with one key. A step raises if a reply is wrong."""

    def __init__(self, origin, step, key):
        super().__init__(key, nodes(), origin, timeout=30)
        self.take_step = step

    def live(self, _life):
        self.take_step(self.client, self.name, self.steps)


def increment_in_a_pipeline(client, key, count):
    replies = client.pipeline(*[("INCR", key)] * 10, ("GET", key), ("PING",))
    same(replies, [count * 10 + i for i in range(1, 11)] + [b"%d" % (count * 10 + 10), b"PONG"])


def increment_in_a_transaction(client, key, count):
    same(client.pipeline(("MULTI",), ("INCR", key), ("RPUSH", key + "l", count), ("EXEC",)),
         [b"OK", b"QUEUED", b"QUEUED", [count + 1, count + 1]])


def increment_in_a_script(client, key, count):
    same(client("EVAL", "redis.call('APPEND', KEYS[2], 'x') return redis.call('INCR', KEYS[1])",
                2, key, key + "s"), count + 1)


def pop_what_was_pushed(client, key, count):
    same(client("RPUSH", key, count), 1)
    same(client("BLPOP", key, 0), [key.encode(), b"%d" % count])


def wait_for_an_element(client, key, count):
    with Client(client.socket.getpeername()[1], timeout=30) as pusher:
        client.send("BLPOP", key, 0)
        same(pusher("RPUSH", key, count), 1)
        same(client.read(), [key.encode(), b"%d" % count])


def write_and_wait(client, key, count):
    same(client("SET", key, count), b"OK")
    assert client("WAIT", 1, 10000) >= 1


def set_if_missing(client, key, _count):
    replies = client.pipeline(("SET", key, 1, "NX"), ("SET", key, 2, "NX"), ("GETDEL", key),
                              ("GETDEL", key))
    same(replies, [b"OK", None, b"1", None])


STEPS = [increment_in_a_pipeline, increment_in_a_transaction, increment_in_a_script,
         pop_what_was_pushed, wait_for_an_element, write_and_wait, set_if_missing]


@pytest.mark.full
def test_clients_of_surviving_nodes_do_not_notice_that_leaders_die():
    for i, end in enumerate([nodes().kill, nodes().stop] * 2):
        killed = nodes().leader()
        with Workload(*(Stepper(number, step, f"{step.__name__}{i}{number}")
                        for number in nodes().followers(killed) for step in STEPS)) as clients:
            clients.wait_for_steps(6)
            end(killed)
            clients.wait_for_steps(6)
        nodes().start(killed)
        nodes().wait_for_leaders()
        nodes().wait_until_equal()


def test_clients_of_the_old_leader_do_not_notice_a_transfer():
    def move_leader(cluster, leader, _draw):
        cluster.transfer(cluster.followers(leader)[0])
    leader = nodes().leader()
    with Workload(*(Stepper(leader, step, f"moved{step.__name__}") for step in STEPS)) as clients:
        nemesis(nodes(), clients, [move_leader], 5)


def test_a_node_that_stops_replies_to_each_request_that_it_has_accepted():
    stopped = follower()
    clients = [Stepper(stopped, increment, f"stopped{i}") for i in range(20)]
    with Workload(*clients) as workload:
        workload.wait_for_steps(21)
        nodes().stop(stopped)
    with nodes()[nodes().leader()].client() as client:
        same([client("GET", one.name) for one in clients], [b"%d" % one.steps for one in clients])


def increment(client, key, count):
    same(client("INCR", key), count + 1)


def test_the_nodes_stop_without_an_error():
    nodes().stop()
    nodes.cache_clear()
