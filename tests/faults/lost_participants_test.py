"""Requests over several shards, while a link or the leader of one of their shards is lost."""

import contextlib
import functools
import itertools
import random
import select
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import Cluster
from links import APPEND
from quoin import Server, ask, asks, same, shared, wait_for
from resp import NULL_ARRAY, Error

LEADERS = [1, 2, 3]  # of the shards, which have the keys A, B and C
A, B, C = "b", "c", "a"
PATIENCE = 120


@shared
def shared_cluster():
    return Cluster(3, has_links=True, shards=3, cluster_enabled="no", appendfsync="no",
                   forward_timeout=60000, busy_reply_threshold=100)


@contextlib.contextmanager
def placed_cluster():
    """Yields the cluster and a function that connects to a node. Each node leads one shard, but
    an election may change this at any time."""
    cluster = shared_cluster()
    cluster.mend()

    def is_placed():
        for shard, number in enumerate(LEADERS):
            cluster.transfer(number, shard)
        return cluster.leaders(3) == LEADERS
    wait_for(is_placed, PATIENCE, "a leader on each node")
    with contextlib.ExitStack() as stack:
        def connect(number):
            cluster.wait_for_answers(number)
            return stack.enter_context(cluster.client(number, timeout=PATIENCE))
        for number in cluster.servers:
            ask(connect(number), ["MSET", A, "old", B, "old", C, "old"], "OK")
        yield cluster, connect


def total(cluster, field):
    return sum(int(cluster.info(number)[field]) for number in cluster.servers
               if cluster.runs(number))


def faults(cluster):
    """Node 1 coordinates, node 2 has a participant, and node 3 has the clients."""
    return {"link": lambda: cluster.links.reset(2), "part": lambda: cluster.kill(2),
            "coordinator": lambda: cluster.kill(1)}


def test_a_blocked_client_is_served_once_after_the_loss_of_a_link_or_leader():
    lists = [f"{{{A}}}list", f"{{{B}}}list"]
    for fault in faults(shared_cluster()).values():
        with placed_cluster() as (cluster, connect):
            popper, r = connect(3), connect(3)
            popper.send("BLPOP", *lists, 0)
            wait_for(lambda: total(cluster, "blocked_requests") == 1, PATIENCE, "a blocked client")
            fault()
            ask(r, ["RPUSH", lists[1], "first", "second"], 2)
            same(popper.read(), [lists[1].encode(), b"first"])
            ask(r, ["LPOP", lists[1], 2], [b"second"])
            wait_for(lambda: total(cluster, "txn_parts") + total(cluster, "blocked_requests") == 0,
                     PATIENCE, "the end of all parts")


def test_migrate_deletes_nothing_and_is_not_repeated_after_the_loss_of_a_link_or_leader():
    for fault in faults(shared_cluster()).values():
        with placed_cluster() as (_, connect), socket.create_server(("127.0.0.1", 0)) as target:
            r = connect(3)
            target.settimeout(PATIENCE)
            # After an election, the fault may miss the request. Its timeout must then end first.
            r.send("MIGRATE", *target.getsockname(), "", 0, 250 * PATIENCE, "KEYS", A, B)
            with target.accept()[0], target.accept()[0]:
                fault()
                reply = r.read()
            assert reply.startswith((b"IOERR ", b"INDETERMINATE ")), reply
            asks(r, (["MGET", A, B], [b"old", b"old"]), (["MSET", A, 1, B, 1], "OK"))
            target.setblocking(False)
            with contextlib.suppress(BlockingIOError), target.accept()[0]:
                raise AssertionError("MIGRATE was repeated")


def test_requests_over_the_shards_at_both_ends_of_a_broken_link_are_served():
    """Node 1 leads the users, so no node is sick because of them."""
    with placed_cluster() as (cluster, connect):
        r = connect(1)
        cluster.links.cut(2, 3)
        asks(r, (["MGET", B, C], [b"old", b"old"]), (["MSET", C, "new", B, "new"], "OK"))
        for number in (2, 3):
            ask(connect(number), ["MGET", A, B, C], [b"old", b"new", b"new"])
        cluster.links.heal()
        wait_for(lambda: all(cluster.info(number)["sick"] == "none" for number in cluster.servers),
                 PATIENCE, "healthy nodes")


def test_requests_for_other_shards_are_answered_while_shard_0_has_no_leader():
    def overtakes():  # The election may end first.
        with placed_cluster() as (cluster, connect):
            waiting, r, term = connect(2), connect(2), cluster.shard(2)["term"]
            cluster.pause(1)
            waiting.send("MSET", B, 1, A, 1)
            asks(r, (["INCR", f"{{{B}}}n"], 1), (["MSET", f"{{{B}}}n", 0, C, 2], "OK"))
            was_waiting = not waiting.has_input(0) and cluster.shard(2)["term"] == term
            same(waiting.read(), b"OK")
            return was_waiting
    wait_for(overtakes, PATIENCE, "an answer before the election")


def test_exec_replies_nil_if_a_transaction_on_its_watched_key_was_prepared_and_aborted():
    def is_aborted():  # The transaction commits if node 1 hands over its shard in time.
        with placed_cluster() as (cluster, connect):
            writer, watcher = connect(1), connect(2)
            ask(watcher, ["WATCH", B], "OK")
            wait_for(lambda: total(cluster, "txn_parts") == 0, PATIENCE, "the end of all parts")
            for number in (2, 3):
                cluster.links.cut_channel(1, number, APPEND)
            writer.send("MSET", A, "new", B, "new")
            wait_for(lambda: cluster.info(2)["txn_prepared_parts"] != "0" or writer.has_input(0),
                     PATIENCE, "the prepared participant")
            was_open = not writer.has_input(0)
            cluster.kill(1)
            values = watcher("MGET", A, B)
            same(values[0], values[1])
            if not was_open or values[0] == b"new":
                return False
            same(watcher.pipeline(["MULTI"], ["GET", B], ["EXEC"])[2], NULL_ARRAY)
            return True
    wait_for(is_aborted, PATIENCE, "an aborted transaction")


def test_wait_counts_the_copies_of_all_shards_that_the_client_has_written():
    """Node 1 receives nothing of the last shard, which is never the first one of a request."""
    script = "redis.call('SET', KEYS[1], 1) redis.call('SET', ARGV[1], 1)"
    writes = [[["MSET", B, 1, C, 1]], [["EVAL", script, 1, B, C]], [["SET", A, 1], ["SET", C, 1]]]

    def counts_exactly(requests):  # The cut makes nodes sick, so leaders may change.
        with placed_cluster() as (cluster, connect):
            r, admin, term = connect(2), connect(2), cluster.term(2)
            name = r("CLIENT", "ID")
            cluster.links.cut_channel(3, 1, APPEND)
            r.pipeline(*requests)
            counts = [r("WAIT", 2, 20), r("WAITAOF", 0, 2, 20)[1]]
            r.send("WAIT", 3, 0)
            wait_for(lambda: admin("CLIENT", "UNBLOCK", name) == 1, PATIENCE, "a blocked WAIT")
            counts.append(r.read())
            if cluster.term(2) != term or cluster.claimed_leader(2) != 3:
                return False
            assert all(count in (0, 1) for count in counts), (requests, counts)
            cluster.links.heal()
            same([r("WAIT", 2, 0), r("WAITAOF", 1, 2, 0)], [2, [1, 2]])
            return True
    for requests in writes:
        wait_for(functools.partial(counts_exactly, requests), PATIENCE, "a run without an election")


def test_the_origin_of_an_endless_script_stops_without_waiting_for_it():
    script = "redis.call('MSET', KEYS[1], 1, KEYS[2], 1) redis.log(redis.LOG_WARNING, 'endless') " \
             "while true do redis.call('GET', KEYS[2]) end"
    with placed_cluster() as (cluster, connect):
        connect(3).send("EVAL", script, 2, A, B)
        wait_for(lambda: any("no other node will repeat" in node.log()
                             for node in cluster.servers.values()), PATIENCE, "a slow script")
        same(cluster[3].stop(), 0)
        assert "without an answer" not in cluster[3].log()
        r = connect(1)
        wait_for(lambda: r("SCRIPT", "KILL") and r("MGET", A, B) == [b"old"] * 2, PATIENCE,
                 "the end of the script")


def test_a_single_node_loses_no_participant_so_requests_wait_for_a_slow_one():
    with Server(shards=3, forward_timeout=100, busy_reply_threshold=0) as server, \
            server.client() as r, server.client() as looping, server.client() as waiting:
        looping.send("EVAL", "redis.call('DEL', unpack(KEYS)) while true do end", 2, A, B)
        wait_for(lambda: server.info("stats")["txn_locks"] == "2", what="the locks")
        waiting.send("GET", B)
        assert not select.select([waiting.socket], [], [], 0.4)[0], waiting.read()
        ask(r, "SCRIPT KILL", "OK")
        same(waiting.read(), None)


def test_a_script_that_has_waited_once_for_another_shard_is_not_slow():
    script = "redis.call('MGET', unpack(KEYS)) for i = 1, 100000 do end return 1"
    with Server(shards=3, busy_reply_threshold=1000) as server, server.client() as r, \
            server.client() as migrating, socket.create_server(("127.0.0.1", 0)) as target:
        ask(r, ["SET", B, 1], "OK")
        migrating.send("MIGRATE", *target.getsockname(), B, 0, 1000 * PATIENCE)
        target.settimeout(PATIENCE)
        with target.accept()[0]:
            r.send("EVAL", script, 2, A, B)
            assert not select.select([r.socket], [], [], 1.1)[0], r.read()
            target.close()
        same(r.read(), 1)
        assert "no other node will repeat" not in server.log()


def library(version):
    return """#!lua name=lagging
        redis.register_function{function_name = 'versions', flags = {'no-writes'},
            callback = function(keys) return {%d, tonumber(redis.call('GET', keys[#keys]))} end}
        """ % version


def test_a_function_that_starts_again_ignores_a_library_that_is_not_committed():
    """MIGRATE makes FCALL wait without locks. Meanwhile a transaction takes shard 0."""
    with Server(shards=4, busy_reply_threshold=0) as server, contextlib.ExitStack() as stack, \
            socket.create_server(("127.0.0.1", 0)) as target:
        r, migrating, caller, loader = [stack.enter_context(server.client()) for _ in range(4)]
        asks(r, (["FUNCTION", "LOAD", library(0)], b"lagging"), (["MSET", B, 0, C, 0], "OK"))
        migrating.send("MIGRATE", *target.getsockname(), "", 0, 1000 * PATIENCE, "KEYS", B, C)
        target.settimeout(PATIENCE)
        with target.accept()[0]:
            caller.send("FCALL", "versions", 2, A, B)
            wait_for(lambda: server.info("stats")["txn_conflicts"] != "0", what="the conflict")
            for request in (["MULTI"], ["FUNCTION", "LOAD", "REPLACE", library(1)],
                            ["EVAL", "redis.log(3, 'endless') while true do end", 1, "d"],
                            ["EXEC"]):
                loader.send(*request)
            wait_for(lambda: "endless" in server.log(), what="the script")
            target.close()
        assert isinstance(migrating.read(), Error)
        assert not select.select([caller.socket], [], [], 0.1)[0], caller.read()
        ask(r, "SCRIPT KILL", "OK")
        same(caller.read(), [0, 0])


def test_a_function_runs_once_although_a_replacement_of_its_library_is_aborted_meanwhile():
    """Otherwise it could abort the next attempt of the replacement, too, and so on."""
    code = """#!lua name=slow
        redis.register_function('slow', function(keys)
            redis.call('MGET', unpack(keys))
            redis.log(3, 'it has its locks')
            while redis.call('PUBSUB', 'NUMSUB', 'end')[2] == 0 do end
            return %d
        end)"""
    with Server(shards=3, busy_reply_threshold=0) as server, contextlib.ExitStack() as stack:
        r, caller, loader = [stack.enter_context(server.client()) for _ in range(3)]
        ask(r, ["FUNCTION", "LOAD", code % 0], b"slow")
        caller.send("FCALL", "slow", 2, B, C)
        wait_for(lambda: "it has its locks" in server.log(), what="the function")
        runs = server.log().count("it has its locks")
        for request in (["MULTI"], ["FUNCTION", "LOAD", "REPLACE", code % 1],
                        ["EVAL", "return redis.call('SET', ARGV[1], 1)", 0, B], ["EXEC"]):
            loader.send(*request)
        wait_for(lambda: server.info("stats")["txn_conflicts"] != "0", what="the conflict")
        r("SUBSCRIBE", "end")
        same((caller.read(), server.log().count("it has its locks")), (0, runs))
        same([loader.read() for _ in range(4)][-1], [b"slow", b"OK"])


def test_a_function_ends_although_a_library_changes_during_each_attempt():
    code = """#!lua name=slow
        redis.register_function('slow', function(keys)
            redis.call('MGET', unpack(keys))
            redis.log(3, 'it has its locks')
            for i = 1, 10000000 do end
            return 1
        end)"""
    with Server(shards=3, busy_reply_threshold=0, appendfsync="no") as server, \
            server.client() as r, server.client() as caller:
        ask(r, ["FUNCTION", "LOAD", code], b"slow")
        caller.send("FCALL", "slow", 2, B, C)
        for version in itertools.count():
            ask(r, ["FUNCTION", "LOAD", "REPLACE", library(version)], b"lagging")
            assert server.log().count("it has its locks") <= 3
            if caller.has_input(0):
                break
        same(caller.read(), 1)


@pytest.mark.soak
def test_functions_stay_whole_while_conflicts_abort_their_replacements():
    """The writes make all three kinds of transactions conflict, and start again."""
    versions = itertools.count(1)

    def replace(client):
        version = next(versions)
        same(client.pipeline(["MULTI"], ["FUNCTION", "LOAD", "REPLACE", library(version)],
                             ["MSET", A, 0, B, 0, C, version], ["EXEC"])[-1], [b"lagging", b"OK"])

    def call(client):
        same(*client("FCALL_RO", "versions", 2, A, C))

    def write(client):
        ask(client, ["MSET", B, 1, random.choice((A, f"{{{C}}}other")), 1], "OK")

    def repeat(action, client):
        while not is_over.is_set():
            action(client)

    with placed_cluster() as (_, connect), ThreadPoolExecutor(9) as pool:
        is_over, loader = threading.Event(), connect(1)
        replace(loader)
        running = [pool.submit(repeat, action, connect(at % 3 + 1))
                   for at, action in enumerate([call] * 6 + [write] * 3)]
        try:
            for _ in range(500):
                replace(loader)
        finally:
            is_over.set()
        for one in running:
            one.result()


def commit_while_node_2_lags(key, change, observe):
    """Commits the change together with a 1 in the key. Node 2 gets this entry of shard 0 a moment
    later, and meanwhile observe(client) is called there. Returns its result, from a try in which no
    node was late by a second."""
    def try_in_time():
        with placed_cluster() as (cluster, connect):
            r, writer, observer = connect(1), connect(1), connect(2)
            asks(r, (["FUNCTION", "LOAD", "REPLACE", library(0)], b"lagging"),
                 (["SET", key, 0], "OK"), ("ACL SETUSER lagging on nopass ~* +@all", "OK"))
            ask(observer, "AUTH lagging any", "OK")
            cluster.links.cut_channel(1, 2, APPEND)
            began = time.monotonic()
            for request in (["MULTI"], change, ["SET", key, 1], ["SET", f"{{{A}}}end", began],
                            ["EXEC"]):
                writer.send(*request)
            wait_for(lambda: r("GET", f"{{{A}}}end") == str(began).encode(), PATIENCE, "the commit")
            healing = threading.Timer(0.2, cluster.links.heal)
            healing.start()
            result = observe(observer)
            is_late = time.monotonic() - began >= 1
            healing.join()
            same([writer.read() for _ in range(5)][-1][1:], [b"OK", b"OK"])
            return [] if is_late else [result]
    return wait_for(try_in_time, PATIENCE, "a try without a late node")[0]


@pytest.mark.parametrize("keys", [[B], [B, C], [B, A]], ids=["alone", "elsewhere", "shard_0"])
def test_a_function_never_finds_the_keys_of_the_transaction_that_replaces_it(keys):
    same(commit_while_node_2_lags(keys[-1], ["FUNCTION", "LOAD", "REPLACE", library(1)],
                                  lambda client: client("FCALL", "versions", len(keys), *keys)),
         [1, 1])


def test_a_permission_is_revoked_when_the_keys_of_its_transaction_are_seen():
    value, length = commit_while_node_2_lags(B, ["ACL", "SETUSER", "lagging", "-strlen"],
                                             lambda client: (client("GET", B), client("STRLEN", B)))
    assert value == b"1" and isinstance(length, Error) and length.startswith(b"NOPERM"), length
