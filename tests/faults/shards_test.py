"""One, four and sixty-four shards; durability modes; what is fixed when data is first made."""

import time

import pytest

from cluster import Cluster, fields, shard_line
from data_files import is_refused
from quoin import E, Server, ask, asks, same, wait_for
from resp import Error
from writers import Writers

SHARDS = (1, 4, 64)
CROSSSLOT = E("CROSSSLOT Keys in request don't hash to the same slot")


def fill(client, count=2000):
    same(set(client.pipeline(*[("SET", f"k{i}", i) for i in range(count)])), {b"OK"})


def test_keys_of_all_shards_are_one_database():
    for shards in SHARDS:
        with Server(shards=shards, appendfsync="no") as server, server.client() as client:
            fill(client)
            ask(client, "DBSIZE", 2000)
            same(sorted(client("KEYS", "*")), sorted(b"k%d" % i for i in range(2000)))
            cursor, found = b"0", []
            while True:
                cursor, keys = client("SCAN", cursor, "COUNT", 50)
                found += keys
                if cursor == b"0":
                    break
            same((len(found), len(set(found))), (2000, 2000))
            assert client("RANDOMKEY").startswith(b"k")
            values = client.pipeline(*[("GET", f"k{i}") for i in range(2000)])
            same(values, [b"%d" % i for i in range(2000)])
            asks(client, ("SELECT 3", "OK"), ("SET only 3", "OK"), ("DBSIZE", 1),
                 ("FLUSHALL", "OK"), ("DBSIZE", 0), ("SELECT 0", "OK"), ("DBSIZE", 0),
                 ("RANDOMKEY", None))


def test_everything_is_there_after_a_restart_with_any_number_of_shards():
    for shards in SHARDS:
        with Server(shards=shards) as server:
            with server.client() as client:
                fill(client)
                asks(client, ("SELECT 7", "OK"), ("SET seven 7 EX 1000", "OK"))
            for hard in (True, False, True):
                server.restart(hard=hard)
                with server.client() as client:
                    asks(client, ("DBSIZE", 2000), ("GET k1999", b"1999"), ("SELECT 7", "OK"),
                         ("GET seven", b"7"))
                    assert 0 < client("TTL", "seven") <= 1000


def test_commands_on_keys_of_several_slots_are_refused_for_clients_of_redis_cluster():
    with Server(shards=4, cluster_enabled="yes") as server, server.client() as client:
        asks(client, ("MSET a 1 b 2", CROSSSLOT), ("MGET a b", CROSSSLOT),
             ("RENAME a b", CROSSSLOT), ("DEL a b", CROSSSLOT), ("COPY a b", CROSSSLOT),
             ("EXISTS a b c", CROSSSLOT), ("MSETNX a 1 b 2", CROSSSLOT), ("DBSIZE", 0),
             ("MSET {t}a 1 {t}b 2", "OK"), ("MGET {t}a {t}b", [b"1", b"2"]),
             ("RENAME {t}a {t}c", "OK"), ("DEL {t}b {t}c", 2), ("DEL a", 0), ("EXISTS a a", 0))


def test_a_transaction_over_several_slots_is_refused_completely():
    with Server(shards=4, cluster_enabled="yes") as server, server.client() as client:
        ask(client, "MULTI", "OK")
        replies = [client("SET", "a", 1), client("SET", "b", 1), client("EXEC")]
        errors = [reply for reply in replies if isinstance(reply, Error)]
        assert replies[-1] in errors, replies
        assert any(error.startswith(b"CROSSSLOT") for error in errors), replies
        asks(client, ("EXISTS a", 0), ("EXISTS b", 0), ("MULTI", "OK"), ("SET {t}a 1", "QUEUED"),
             ("INCR {t}a", "QUEUED"), ("EXEC", ["OK", 2]))


def test_transactions_that_read_all_shards_do_not_deadlock():
    with Server(shards=4) as server, server.client() as filler:
        fill(filler)
        ask(filler, "DEBUG RELOAD", "OK")
        clients = [server.client(timeout=10) for _ in range(8)]
        for number in range(20):
            for i, client in enumerate(clients):
                client.send("MULTI")
                client.send("SET", "{%d}" % i, number)
                client.send("KEYS", "{*")
                client.send("EXEC")
            for client in clients:
                reply = [client.read() for _ in range(4)][3]
                same(reply[0], b"OK")
        for client in clients:
            client.close()


def test_with_one_shard_commands_may_use_keys_of_any_slots():
    with Server(shards=1) as server, server.client() as client:
        asks(client, ("MSET a 1 b 2", "OK"), ("MGET a b", [b"1", b"2"]), ("MULTI", "OK"),
             ("SET x 1", "QUEUED"), ("SET y 1", "QUEUED"), ("EXEC", ["OK", "OK"]), ("DEL a b x", 3))


def test_swapdb_is_refused_with_several_shards_and_does_nothing():
    with Server(shards=4, cluster_enabled="yes") as server, server.client() as client:
        ask(client, "SET a 1", "OK")
        reply = client("SWAPDB", 0, 1)
        assert isinstance(reply, Error), reply
        ask(client, "GET a", b"1")


def test_the_number_of_shards_is_fixed_at_the_first_start():
    with Server(shards=4) as server:
        server.stop()
        server.directives["shards"] = 8
        is_refused(server, "shards")
        server.directives["shards"] = 4
        server.start()


def test_a_pipeline_over_all_shards_is_answered_in_order():
    with Server(shards=64) as server, server.client() as client:
        requests = [("SET", f"k{i}", i) if i % 3 == 0 else ("ECHO", i) if i % 3 == 1 else
                    ("GET", f"k{i - 2}") for i in range(9000)]
        replies = client.pipeline(*requests)
        for i, reply in enumerate(replies):
            same(reply, b"OK" if i % 3 == 0 else b"%d" % (i if i % 3 == 1 else i - 2))


def test_writes_to_one_of_many_shards_wait_for_no_flush():
    """Only a flush ends their wait, so a flush must be due before they have to wait."""
    with Server(shards=12, flush_bytes="256mb", flush_age_ms=60000, appendfsync="no") as server, \
            server.client(timeout=20) as client:
        for number in range(80):
            same(client("SET", f"{{k}}{number}", "x" * 1_000_000), b"OK")


def increments(server):
    """The writers have at most 100 requests without a reply."""
    return int(fields(server.info("commandstats").get("cmdstat_incr", "calls=0"))["calls"])


@pytest.mark.sanitizers("asan", "tsan")
def test_long_commands_run_on_helper_threads_while_earlier_replies_are_sent():
    """ThreadSanitizer reports it if such a thread uses any state of the client."""
    members = [b"%0100d" % number for number in range(5000)]
    with Server(shards=2, client_output_buffer_limit="normal 1gb 0 0") as server, \
            server.client() as client:
        client.pipeline(("SET", "{a}large", "x" * (8 << 20)), ("SADD", "{a}1", *members),
                        ("SADD", "{a}2", *members), ("SADD", "{b}", *members))
        for other in ("{a}2", "{b}"):  # in the same shard, and in another one
            replies = client.pipeline(*[("GET", "{a}large"), ("SUNION", "{a}1", other)] * 4)
            same([len(reply) for reply in replies], [8 << 20, len(members)] * 4)


def test_only_nodes_with_balance_leaders_give_shards_away():
    def leads(*counts):
        leaders = cluster.leaders(9) or []
        return tuple(map(leaders.count, (1, 2, 3))) == counts

    def gives_away(node):
        return "which leads fewer shards" in cluster[node].log()

    with Cluster(3, shards=9, balance_leaders="no") as cluster:
        for shard in range(9):
            cluster.transfer(1 if shard < 6 else 2, shard)
        same(cluster[2].client()("CONFIG", "SET", "balance-leaders", "yes"), b"OK")
        wait_for(lambda: gives_away(2), what="a transfer by node 2")
        assert not gives_away(1)
        for node in (1, 3):
            same(cluster[node].client()("CONFIG", "SET", "balance-leaders", "yes"), b"OK")
        wait_for(lambda: leads(3, 3, 3), 90, "balanced leaders")


def test_every_durability_mode_survives_a_kill():
    for mode in ("always", "everysec", "no"):
        for shards in (1, 4):
            with Server(appendfsync=mode, shards=shards) as server:
                writers = Writers(server, range(2), keys=5)
                wait_for(lambda: increments(server) > 500, 60, "acknowledged writes")
                server.kill()
                report = writers.finish()
                same(report.errors, {})
                assert report.total > 50, report.total
                server.start()
                with server.client() as client:
                    # A kill loses no write(2); only a machine that stops would.
                    same(report.check(client), [])


def test_the_durability_mode_changes_while_running():
    with Server(appendfsync="always") as server:
        writers = Writers(server, range(2), keys=5)
        with server.client() as client:
            for mode in ("no", "everysec", "always", "no", "always", "everysec", "always"):
                ask(client, f"CONFIG SET appendfsync {mode}", "OK")
                same(client("CONFIG", "GET", "appendfsync"), [b"appendfsync", mode.encode()])
                time.sleep(0.05)
        server.kill()
        report = writers.finish()
        same(report.errors, {})
        server.start()
        with server.client() as client:
            same(report.check(client), [])


def stats(server, *names):
    info = server.info("stats")
    return [int(info[name]) for name in names]


def test_a_turn_visits_only_the_shards_that_have_work():
    requests, reviews_per_second = 1000, 10
    with Server(shards=64) as server, server.client() as client:
        def is_cheap():  # The work of the start may not have ended yet.
            begin = time.monotonic()
            before = stats(server, "shard_visits", "eventloop_cycles")
            for number in range(requests):
                same(client("GET", number), None)
            after = stats(server, "shard_visits", "eventloop_cycles")
            reviews = (time.monotonic() - begin) * reviews_per_second + 2
            return after[0] - before[0] <= 2 * (after[1] - before[1]) + 2 * 64 * reviews
        wait_for(is_cheap, 30, "turns that skip the quiet shards")


def test_quiet_shards_delete_expired_keys_and_flush_their_rows():
    with Server(shards=16, flush_age_ms=200) as server, server.client() as client:
        client.pipeline(*[("SET", f"k{i}", i, "PX", 700 + 5 * i) for i in range(100)])
        wait_for(lambda: stats(server, "expired_keys") == [100], 30, "all keys to expire")

        def is_flushed():
            lines = [shard_line(server.info("raft"), shard) for shard in range(16)]
            return all(line["mark"] == line["last"] for line in lines)
        wait_for(is_flushed, 30, "the marks of all shards")
