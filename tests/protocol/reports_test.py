"""What a forwarded request did comes back with its result. So INFO, MONITOR, the logs and CLIENT
TRACKING show through a follower what they show on a single node, and the leader counts nothing.

Most tests run one scenario on a single node and on a follower, and compare what it returns.
"""

import contextlib
import re
import time

import pytest

from cluster import Cluster, info_of, needs_stable_leaders
from links import FORWARD
from quoin import Server, builds_cluster, same, shared, wait_for, with_enough_time
from resp import Client, Push

pytestmark = pytest.mark.quoin_only

PLAIN = {"cluster-enabled": "no", "enable-debug-command": "yes"}


@shared
def nodes():
    return Cluster(3, **PLAIN)


@shared
def single():
    builds_cluster()  # The cluster is compared with it.
    return Server(**PLAIN)


def leader_port():
    return nodes().port(nodes().leader())


def follower_port():
    return nodes().port(next(number for number in nodes().running() if number != nodes().leader()))


def run(port, scenario, settings):
    with Client(port) as client:
        same(client("FLUSHALL"), b"OK")
        before = {name: client("CONFIG", "GET", name)[1] for name in settings}
        for name, value in settings.items():
            same(client("CONFIG", "SET", name, value), b"OK")
        try:
            return scenario(port)
        finally:
            for name, value in before.items():
                same(client("CONFIG", "SET", name, value), b"OK")


def compare(scenario, **settings):
    """Returns the result of scenario(port), which is the same on both kinds of nodes."""
    settings = {name.replace("_", "-"): value for name, value in settings.items()}
    with nodes().stable_leaders():
        forwarded = run(follower_port(), scenario, settings)
        same(forwarded, run(single().port, scenario, settings))
    return forwarded


SCRIPT = """redis.call('SET', KEYS[1], 'v') redis.call('GET', KEYS[1]) redis.call('GET', '{k}none')
redis.pcall('LPUSH', KEYS[1], 1) redis.pcall('NOSUCH') redis.pcall('GET') redis.pcall('MULTI')
return redis.call('OBJECT', 'ENCODING', KEYS[1])"""
REQUESTS = [
    ("SET", "{k}s", "v"), ("GET", "{k}s"), ("GET", "{k}none"), ("INCR", "{k}s"), ("GET",),
    ("MGET", "{k}s", "{k}none"), ("RPUSH", "{k}l", 1, 2), ("BLPOP", "{k}l", 0),
    ("BLPOP", "{k}none", 0.01), ("OBJECT", "ENCODING", "{k}l"), ("DBSIZE",), ("KEYS", "*"),
    ("EVAL", SCRIPT, 1, "{k}e"), ("EVAL", "return redis.call('INCR', KEYS[1])", 1, "{k}s"),
    ("EVAL", "return redis.error_reply('MINE no')", 0), ("EVALSHA", "0" * 40, 0),
    ("MULTI",), ("SET", "{k}t", 1), ("ECHO", "between"), ("INCR", "{k}s"), ("CLIENT", "GETNAME"),
    ("EVAL", SCRIPT, 1, "{k}e"), ("OBJECT", "ENCODING", "{k}t"), ("GET", "{k}t"), ("EXEC",),
    ("WATCH", "{k}t"), ("SET", "{k}t", 2), ("MULTI",), ("GET", "{k}t"), ("EXEC",),
    ("SELECT", 3), ("SET", "{k}s", 3), ("EVAL", SCRIPT, 1, "{k}e"), ("SELECT", 0),
]


def send_requests(client):
    """One by one, as a pipeline, and with tokens, of which the second use is a repeat."""
    for request in REQUESTS:
        client(*request)
    client.pipeline(*REQUESTS)
    client.pipeline(*[("ONCE", f"token{time.time_ns()}", "INCR", "{k}n")] * 2)


def counters(client):
    stats = info_of(client, "stats")
    commands = {name: re.sub(r"usec\w*=[\d.]+,", "", value)
                for name, value in info_of(client, "commandstats").items()}
    names = "keyspace_hits keyspace_misses total_commands_processed total_error_replies".split()
    return (commands, info_of(client, "errorstats"), sorted(info_of(client, "latencystats")),
            {name: stats[name] for name in names})


def test_a_request_is_counted_once_at_its_origin():
    def scenario(port):
        with Client(port) as client, Client(leader_port()) as leader:
            same([leader("CONFIG", "RESETSTAT"), client("CONFIG", "RESETSTAT")], [b"OK"] * 2)
            send_requests(client)
            found = counters(client)
            commands, errors, _, stats = counters(leader)
            same(set(commands) - {"cmdstat_config|resetstat", "cmdstat_info"}, set())
            same((errors, stats["keyspace_hits"], stats["keyspace_misses"]), ({}, "0", "0"))
            return found
    same(compare(scenario)[0]["cmdstat_lpush"], "calls=6,rejected_calls=0,failed_calls=6")


def test_commands_are_counted_beyond_the_size_of_a_report():
    def scenario(port):
        with Client(port) as client, Client(port) as monitor:
            same([monitor("MONITOR"), client("CONFIG", "RESETSTAT")], [b"OK"] * 2)
            client("EVAL", "for i = 1, 9000 do redis.call('SET', KEYS[1], ARGV[1]) end", 1, "k",
                   "x" * 120)
            client("EVAL", "redis.call('SET', KEYS[1], string.rep('x', 2^21))", 1, "k")
            return counters(client)
    same(compare(scenario)[0]["cmdstat_set"], "calls=9001,rejected_calls=0,failed_calls=0")


def read_monitor(monitor, client):
    client("ECHO", "the end")
    lines = []
    while not (line := monitor.read()).endswith(b'"the end"'):
        lines.append(re.sub(rb"^[\d.]+ |127\.0\.0\.1:\d+", b"", line))
    return lines


def test_monitor_shows_the_commands_of_transactions_and_scripts():
    def scenario(port):
        with Client(leader_port()) as leader, Client(leader_port()) as other, \
                Client(port) as client, Client(port) as monitor:
            same([other("MONITOR"), monitor("MONITOR")], [b"OK"] * 2)
            send_requests(client)
            same(read_monitor(other, leader), [])
            return read_monitor(monitor, client)
    assert b'[3 lua] "GET" "{k}none"' in compare(scenario)


def test_commands_of_the_origin_use_the_database_that_their_transaction_has_selected():
    def scenario(port):
        with Client(port) as client, Client(port) as monitor:
            same(monitor("MONITOR"), b"OK")
            replies = client.pipeline(("MULTI",), ("ECHO", "a"), ("SELECT", 3), ("ECHO", "b"),
                                      ("SET", "k", 1), ("SELECT", 99), ("CLIENT", "INFO"),
                                      ("SELECT", 4), ("ECHO", "c"), ("EXEC",))[-1]
            return re.search(rb" db=(\d+)", replies[5])[1], read_monitor(monitor, client)
    database, lines = compare(scenario)
    same((database, lines[3]), (b"3", b'[3 ] "ECHO" "b"'))


def test_the_logs_have_the_arguments_of_forwarded_commands():
    def scenario(port):
        kinds = ("slow", "large-request", "large-reply")
        with Client(port) as client:
            client("CLIENT", "SETNAME", "anna")
            client.pipeline(*[("COMMANDLOG", "RESET", kind) for kind in kinds])
            send_requests(client)
            client.pipeline(("SET", "big", "x" * 2000), ("GET", "big"), ("MULTI",),
                            ("SET", "big", "y" * 2000), ("EXEC",))
            logs = [client("COMMANDLOG", "GET", -1, kind) for kind in kinds[::-1]][::-1]
            return [[(entry[3], entry[5], kind == "slow" or entry[2]) for entry in log]
                    for kind, log in zip(kinds, logs)]
    slow, requests, replies = compare(
        scenario, slowlog_log_slower_than=0, slowlog_max_len=1000,
        commandlog_request_larger_than=1000, commandlog_reply_larger_than=1000)
    same((len(slow) > 100, len(requests), len(replies)), (True, 2, 1))


def test_slow_commands_have_the_duration_of_their_execution():
    def scenario(port):
        with Client(port) as client:
            client.pipeline(("SLOWLOG", "RESET"), ("LATENCY", "RESET"))
            spin = "redis.call('SET', KEYS[1], 1) for i = 1, 2e7 do end"
            client.pipeline(("GET", "k"), ("EVAL", spin, 1, "k"), ("GET", "k"))
            slow = [entry[3][0] for entry in client("SLOWLOG", "GET") if entry[2] >= 20000]
            return b"EVAL" in slow, b"command" in [row[0] for row in client("LATENCY", "LATEST")]
    same(compare(scenario, latency_monitor_threshold=20), (True, True))


def test_blocked_clients_are_counted_at_their_origin():
    requests = [("BLPOP", "a", "b", 0), ("BLMPOP", 100, 1, "c", "LEFT"), ("WAIT", 5, 100000),
                ("XREAD", "BLOCK", 0, "STREAMS", "d", 7), ("BLMOVE", "a", "e", "LEFT", "LEFT", 100)]
    names = "blocked_clients clients_in_timeout_table total_blocking_keys".split()

    def scenario(port):
        with contextlib.ExitStack() as stack, Client(port) as admin:
            for request in requests:
                stack.enter_context(Client(port)).send(*request)
            with Client(leader_port() if port == follower_port() else port) as executor:
                wait_for(lambda: info_of(executor, "clients")["blocked_requests"] == "5")
            same(nodes()[nodes().leader()].info("clients")["blocked_clients"], "0")
            return [info_of(admin, "clients")[name] for name in names]
    same(compare(scenario), ["5", "3", "4"])


def test_a_denial_inside_a_script_is_logged_at_the_origin():
    def scenario(port):
        with Client(port) as admin, Client(port) as client:
            admin.pipeline(("ACL", "SETUSER", "bob", "on", "nopass", "~a*", "+@all"),
                           ("ACL", "LOG", "RESET"))
            client("AUTH", "bob", "")
            reply = client("EVAL", "return redis.call('GET', 'b')", 0)
            return reply, [entry[2:10] for entry in admin("ACL", "LOG")]
    same(len(compare(scenario)[1]), 1)


@needs_stable_leaders(nodes)
def test_the_origin_does_not_log_the_denial_of_a_blocked_request():
    def scenario(port):
        with Client(port) as admin, Client(port) as client, \
                Client(leader_port() if port == follower_port() else port) as executor:
            admin.pipeline(("ACL", "SETUSER", "carl", "on", "nopass", "~*", "+@all"),
                           ("ACL", "LOG", "RESET"))
            same(client("AUTH", "carl", ""), b"OK")
            client.send("BLPOP", "revoked", 0)
            wait_for(lambda: info_of(executor, "clients")["blocked_requests"] == "1")
            admin.pipeline(("ACL", "SETUSER", "carl", "resetkeys"), ("RPUSH", "revoked", 1))
            same(client.read(), b"NOPERM No permissions to access a key")
            return [entry[7] for entry in admin("ACL", "LOG")]
    same(run(follower_port(), scenario, {}), [])
    same(run(single().port, scenario, {}), [b"revoked"])


@needs_stable_leaders(nodes)
@pytest.mark.parametrize("protocol", [2, 3])
def test_info_in_a_forwarded_transaction_counts_the_keys_at_its_place(protocol):
    def scenario(port):
        with Client(port) as client:
            client("HELLO", protocol)
            texts = client.pipeline(("SET", "before", 1), ("MULTI",), ("INFO",), ("EXEC",))[-1]
            texts += client.pipeline(("MULTI",), ("SET", "a", 1), ("INFO", "keyspace"),
                                     ("SET", "b", 1), ("INFO",), ("DEL", "a"), ("EXEC",))[-1][1::2]
            assert b"tcp_port:%d\r\n" % port in texts[2] and b"\r\n\r\n# Raft" in texts[2]
            return [int(re.search(rb"db0:keys=(\d+)", text)[1]) for text in texts]
    same(run(follower_port(), scenario, {}), [1, 2, 3])
    same(run(single().port, scenario, {}), [1, 2, 3])


def test_a_long_user_name_does_not_get_the_rights_of_its_prefix():
    def scenario(port):
        prefix = "u" * 1024
        with Client(port) as client:
            same(client.pipeline(("ACL", "SETUSER", prefix, "on", "~*", "+@all"),
                                 ("ACL", "SETUSER", prefix + "x", "on", "nopass", "~a", "+@all"),
                                 ("AUTH", prefix + "x", "")), [b"OK"] * 3)
            script = "return redis.pcall('SET', ARGV[1], 1)"
            return [client("EVAL", script, 0, key)[:15] for key in "ab"]
    same(compare(scenario), [b"OK", b"ERR ACL failure"])


def test_a_command_for_several_shards_is_counted_once():
    with Cluster(3, shards=4, **PLAIN) as sharded, sharded.stable_leaders():
        sharded.wait_for_leaders()
        number = next(number for number in sharded.running() if number != sharded.leader())
        with tracking(sharded.port(number)) as client:
            client("CONFIG", "RESETSTAT")
            for key in range(20):
                same(exchange(client, ("GET", key), ("SET", key, 1)),
                     [None, b"OK", [b"invalidate", [b"%d" % key]]])
            same([client("DBSIZE"), len(client("KEYS", "*"))], [20, 20])
            same(exchange(client, ("FLUSHALL",))[:2], [b"OK", [b"invalidate", None]])
        with sharded[number].client() as client:  # The first one may get further invalidations.
            commands = counters(client)[0]
            same([commands[f"cmdstat_{name}"].split(",")[0]
                  for name in ("set", "dbsize", "keys", "flushall")],
                 ["calls=20", "calls=1", "calls=1", "calls=1"])


@pytest.mark.full
def test_keys_that_a_replica_reads_are_not_evicted():
    for limits in [{"maxmemory": "6mb"}, {"maxmemory": "4mb", "maxdata": "6mb"}]:
        with Cluster(3, maxmemory_policy="allkeys-lru", **limits, **PLAIN) as cache, \
                cache.stable_leaders():
            leader = cache.leader()
            with cache[leader].client() as writer, cache[leader % 3 + 1].client() as reader:
                keys = [f"read{number}" for number in range(30)]
                writer.pipeline(*[("SET", key, "v" * 1000) for key in keys])
                same(reader("READONLY"), b"OK")
                for batch in range(40):
                    writer.pipeline(*[("SET", f"{batch}:{i}", "v" * 1000) for i in range(300)])
                    reader.pipeline(*[("GET", key) for key in keys])
                    time.sleep(0.05)  # The time of the last use has a precision of 0.1 s.
                assert int(info_of(writer, "stats")["evicted_keys"]) > 5000
                assert writer("EXISTS", *keys) >= 27, (limits, writer("EXISTS", *keys))


# --- Client-side caching ---

def tracking(port, *options):
    client = Client(port, protocol=3)
    same(client("CLIENT", "TRACKING", "ON", *options), b"OK")
    return client


def exchange(client, *requests):
    """Sends each request when the one before is answered. Returns the replies and the pushes."""
    found = []
    for request in (*requests, ("PING",)):
        client.send(*request)
        while isinstance(reply := client.read(), Push):
            found.append(list(reply))
        found.append(reply)
    return found[:-1]


WRITES = [
    [("SET", "k", 1)], [("EVAL", "redis.call('SET', KEYS[1], 2)", 1, "k")],
    [("MULTI",), ("INCR", "k"), ("EXEC",)], [("DEL", "k")], [("SET", "k", 1)], [("FLUSHALL",)],
]


def test_the_invalidation_follows_the_reply_to_an_own_write():
    for options in [(), ("NOLOOP",), ("BCAST",), ("BCAST", "NOLOOP")]:
        def scenario(port):
            with tracking(port, *options) as client:
                return [exchange(client, ("GET", "k"), *write) for write in WRITES * 5]
        message = [] if "NOLOOP" in options else [[b"invalidate", [b"k"]]]
        same(compare(scenario)[0], [None, b"OK", *message])


def test_the_invalidation_precedes_the_reply_to_another_client_of_the_node():
    def scenario(port):
        with Client(port) as writer:
            writer.pipeline(("FLUSHALL",), ("SET", "before", 1))
            with tracking(port, "BCAST") as client:
                return [(writer("SET", key, 1), exchange(client)) for key in range(20)]
    same(compare(scenario)[0], (b"OK", [[b"invalidate", [b"0"]]]))


def test_a_replica_read_is_invalidated_by_a_write_from_before_tracking():
    for number in range(10):
        with Client(follower_port()) as writer:
            writer("SET", "early", number)
            with tracking(follower_port()) as client:
                client("READONLY")
                found = exchange(client, ("GET", "early"), ("SET", "other", 1))
                assert found[0] == b"%d" % number or [b"invalidate", [b"early"]] in found, found


def test_noloop_hides_no_change_of_another_client():
    with tracking(follower_port(), "NOLOOP") as client, Client(leader_port()) as other:
        for number in range(200):
            exchange(client, ("HLEN", "noloop"))
            client.send("HSET", "noloop", "own", number)
            other("HSET", "noloop", "other", number)
            found = []
            while len(found) < 2:
                found.append(client.read())
            assert [b"invalidate", [b"noloop"]] in found, found


def test_noloop_hides_no_expiry_that_an_own_write_has_found():
    script = "redis.call('SCARD', KEYS[1]) redis.call('SET', KEYS[2], 1)"
    for write in [("SUNIONSTORE", "copy", "old"), ("EVAL", script, 2, "old", "copy")]:
        def scenario(port):
            with Client(port) as other, tracking(port, "NOLOOP") as client:
                same(other("DEBUG", "SET-ACTIVE-EXPIRE", 0), b"OK")

                def is_read_alive(ms):
                    other.pipeline(("SADD", "old", 1), ("PEXPIRE", "old", ms))
                    return 1 in exchange(client, ("SCARD", "old"))
                time.sleep(with_enough_time(is_read_alive, 100) / 1000 + 0.01)
                found = exchange(client, write)
                same(other("DEBUG", "SET-ACTIVE-EXPIRE", 1), b"OK")
                return found[1:2]
        same(compare(scenario), [[b"invalidate", [b"old"]]])


def test_keys_that_a_script_reads_are_invalidated():
    def scenario(port):
        read = "redis.call('GET', '{k}a') redis.call('GET', '{k}b') redis.call('SET', '{k}b', 1)"
        with tracking(port) as client, Client(port) as other:
            found = exchange(client, ("EVAL", read, 1, "{k}declared"))
            other.pipeline(("SET", "{k}declared", 1), ("SET", "{k}a", 1))
            return found, client.read()
    same(compare(scenario), ([None, [b"invalidate", [b"{k}b"]]], [b"invalidate", [b"{k}a"]]))


def test_a_change_that_the_read_has_seen_causes_no_invalidation():
    def scenario(port):
        with tracking(port) as client, Client(port) as other:
            other("SET", "k", 1)
            return exchange(client, ("GET", "k"), ("SET", "l", 1))
    same(compare(scenario), [b"1", b"OK"])


@needs_stable_leaders(nodes)
def test_too_many_reads_for_a_report_invalidate_the_whole_cache():
    with tracking(follower_port()) as client:
        script = "for i = 1, 12000 do redis.call('GET', string.rep('k', 100) .. i) end"
        same(exchange(client, ("EVAL", script, 0)), [None, [b"invalidate", None]])


def test_a_message_to_the_own_connection_follows_the_reply():
    def scenario(port):
        publish = "redis.call('PUBLISH', 'news', 'x')"
        with Client(port, protocol=3) as client:
            client("SUBSCRIBE", "news")
            found = []
            for requests in [[("EVAL", publish, 0)],
                             [("EVAL", "redis.call('INCR', 'n') " + publish, 0)],
                             [("MULTI",), ("INCR", "n"), ("PUBLISH", "news", "y"), ("EXEC",)]] * 5:
                found += exchange(client, *requests)
            return found
    same(compare(scenario)[:2], [None, [b"message", b"news", b"x"]])


def test_a_result_from_a_receipt_has_its_report():
    with Cluster(3, has_links=True, cluster_enabled="no") as cluster, cluster.stable_leaders():
        leader = cluster.leader()
        origin = next(number for number in cluster.servers if number != leader)
        with tracking(cluster[origin].port) as client:
            same([client("GET", "k"), client("CONFIG", "RESETSTAT")], [None, b"OK"])
            cluster.links.cut_channel(leader, origin, FORWARD)
            script = "redis.call('GET', 'none') redis.call('SET', 'k', 1)"
            client.send("EVAL", script, 0)
            with cluster.client(leader) as other:
                wait_for(lambda: other("EXISTS", "k") == 1)
            cluster.links.reset(origin, FORWARD)
            cluster.links.heal()
            # A receipt does not say which entries the reply shows, so the whole cache is dropped.
            same([client.read(), *exchange(client)],
                 [None, [b"invalidate", [b"k"]], [b"invalidate", None]])
            commands, _, _, stats = counters(client)
            same([commands[f"cmdstat_{name}"][:8] for name in ("get", "set")], ["calls=1,"] * 2)
            same(stats["keyspace_misses"], "1")


def test_requests_that_are_repeated_at_a_new_leader_are_counted_once():
    with Cluster(3, has_links=True, cluster_enabled="no") as cluster:
        leader = cluster.leader()
        origin = next(number for number in cluster.servers if number != leader)
        script = ("EVAL", "return redis.call('INCR', KEYS[1])", 1, "n")
        with Client(cluster[origin].port) as client, cluster.client(leader) as other:
            same([client("SET", "n", 0), client("CONFIG", "RESETSTAT")], [b"OK"] * 2)
            cluster.links.cut_channel(leader, origin, FORWARD)
            for number in range(40):
                if number == 20:  # The first requests have taken effect, the others have not.
                    wait_for(lambda: other("GET", "n") == b"20")
                    cluster.pause(leader)
                client.send(*(script if number % 2 else ("INCR", "n")))
            cluster.kill(leader)
            same([client.read() for _ in range(40)], list(range(1, 41)))
            commands = counters(client)[0]
            same([commands[f"cmdstat_{name}"][:9] for name in ("incr", "eval")],
                 ["calls=40,", "calls=20,"])


def test_broadcasts_that_overtake_a_reply_are_followed_by_an_invalidation_of_all_keys():
    read = "redis.log(redis.LOG_WARNING, 'has read k') return redis.call('GET', KEYS[1])"
    with Cluster(3, has_links=True, cluster_enabled="no") as cluster, cluster.stable_leaders():
        leader = cluster.leader()
        origin = next(number for number in cluster.servers if number != leader)
        with tracking(cluster[origin].port, "BCAST") as client, \
                Client(cluster[leader].port) as writer:
            same(client("GET", "k"), None)
            cluster.links.cut_channel(leader, origin, FORWARD)
            client.send("EVAL_RO", read, 1, "k")
            wait_for(lambda: "has read k" in cluster[leader].log())
            writer("MSET", "k", 1, *[word for key in range(20) for word in (f"{key:060000}", 1)])
            assert b"k" in client.read()[1]
            cluster.links.heal()
            while isinstance(reply := client.read(), Push):
                pass
            assert reply == b"1" or [b"invalidate", None] in exchange(client)


def test_a_broadcast_that_overtakes_the_reply_of_a_blocked_read_is_repeated():
    with Cluster(3, has_links=True, cluster_enabled="no") as cluster, cluster.stable_leaders():
        leader = cluster.leader()
        origin = cluster.followers(leader)[0]
        message = [b"invalidate", [b"s"]]
        with tracking(cluster[origin].port, "BCAST", "PREFIX", "s") as client, \
                cluster.client(leader) as writer:
            same(exchange(client, ("XREAD", "BLOCK", 1, "STREAMS", "s", 0)), [None])
            client.send("XREAD", "BLOCK", 0, "STREAMS", "s", "same", "other", 0, 0, 0)
            wait_for(lambda: info_of(writer, "clients")["blocked_requests"] == "1")
            cluster.links.cut_channel(leader, origin, FORWARD)
            for entry in ("1-1", "2-1"):
                writer.pipeline(("XADD", "s", entry, "f", 1), ("XADD", "other", entry, "f", 1))
                same(client.read(), message)
            cluster.links.heal()
            reply = client.read()
            assert b"2-1" in repr(reply).encode() or exchange(client) == [message], reply


@pytest.mark.full
def test_a_node_that_is_cut_off_invalidates_all_keys():
    with Cluster(3, has_links=True, cluster_enabled="no") as cluster, cluster.stable_leaders():
        leader = cluster.leader()
        cut, healthy = (number for number in cluster.servers if number != leader)
        with tracking(cluster[healthy].port) as spared, \
                tracking(cluster[leader].port) as writer, \
                tracking(cluster[cut].port) as client:
            same([client("GET", "k"), spared("GET", "other")], [None, None])
            cluster.links.isolate(cut)
            same(writer("SET", "k", 1), b"OK")
            assert client.has_input(wait=6)
            same(client.read(), [b"invalidate", None])
            same([exchange(spared), exchange(writer)], [[], []])
