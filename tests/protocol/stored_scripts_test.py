"""Scripts of SCRIPT LOAD and EVAL are stored: EVALSHA finds them on every node, after a change of
leader and after a restart.
"""

import hashlib
import signal
import threading
import time

import pytest

from cluster import Cluster, shard_line
from quoin import E, Server, ask, same, wait_for
from resp import Error

NO_SCRIPT = E("NOSCRIPT No matching script. Please use EVAL.")
LOADED = "return {'loaded', KEYS[1]}"
EVALUATED = "return {'evaluated', KEYS[1]}"


def sha(script):
    return hashlib.sha1(script.encode()).hexdigest()


def both(key=b"k"):
    return [[b"loaded", key], [b"evaluated", key]]


def run_both(client, key="k"):
    """Like a client that cannot fall back to EVAL: in a pipeline, and inside MULTI."""
    calls = [["EVALSHA", sha(script), 1, key] for script in (LOADED, EVALUATED)]
    same(client.pipeline(*calls), both(key.encode()))
    same(client.pipeline(["MULTI"], *calls, ["EXEC"])[-1], both(key.encode()))


def followers(nodes):
    return [number for number in nodes.running() if number != nodes.leader()]


def wait_until_stored(nodes, script):
    for number in nodes.running():
        with nodes[number].client() as client:
            wait_for(lambda: client("SCRIPT", "EXISTS", sha(script)) == [1], what="the script")


# --- One node ------------------------------------------------------------------------------------

@pytest.mark.quoin_only
def test_scripts_survive_restarts_and_crashes():
    with Server() as server:
        for end in (server.restart, lambda: (server.kill(), server.start())):
            with server.client() as r:
                ask(r, ["SCRIPT", "FLUSH"], "OK")
                ask(r, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
                ask(r, ["EVAL", EVALUATED, 1, "k"], both()[1])
                ask(r, ["SCRIPT", "EXISTS", sha(LOADED), sha(EVALUATED)], [1, 1])
                ask(r, "FLUSHALL", "OK")
            end()
            with server.client() as r:
                run_both(r)
        with server.client() as r:
            ask(r, ["SCRIPT", "FLUSH"], "OK")
        server.restart()
        with server.client() as r:
            ask(r, ["EVALSHA", sha(LOADED), 1, "k"], NO_SCRIPT)
            ask(r, ["SCRIPT", "EXISTS", sha(LOADED), sha(EVALUATED)], [0, 0])


def test_transactions_load_and_flush_scripts(r):
    ask(r, "SCRIPT FLUSH", "OK")
    same(r.pipeline(["MULTI"], ["SCRIPT", "LOAD", LOADED], ["EVALSHA", sha(LOADED), 1, "k"],
                    ["EVAL", EVALUATED, 1, "k"], ["EVALSHA", sha(EVALUATED), 1, "k"],
                    ["SCRIPT", "EXISTS", sha(EVALUATED)], ["EXEC"])[-1],
         [sha(LOADED).encode(), both()[0], both()[1], both()[1], [1]])
    run_both(r)
    same(r.pipeline(["MULTI"], ["SCRIPT", "FLUSH"], ["EXEC"], ["SCRIPT", "LOAD", LOADED],
                    ["SCRIPT", "EXISTS", sha(LOADED), sha(EVALUATED)]),
         [b"OK", b"QUEUED", [b"OK"], sha(LOADED).encode(), [1, 0]])


@pytest.mark.quoin_only
def test_function_dump_has_no_scripts(r):
    ask(r, "FUNCTION FLUSH", "OK")
    before = r("FUNCTION", "DUMP")
    ask(r, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
    ask(r, "FUNCTION DUMP", before)
    ask(r, "FUNCTION FLUSH", "OK")
    ask(r, "FUNCTION LIST", [])
    ask(r, ["EVALSHA", sha(LOADED), 1, "k"], both()[0])


@pytest.mark.quoin_only
def test_an_evicted_script_is_stored_again_when_it_is_used(server, r):
    """With several shards, two nodes execute these scripts. EVAL replies before its script is
    stored, so the writes of the two have no order."""
    ask(r, "SCRIPT FLUSH", "OK")
    ask(r, ["EVAL", EVALUATED, 1, "k"], both()[1])
    wait_for(lambda: server.leader.info("memory")["number_of_cached_scripts"] == "1")
    for number in range(500):
        ask(r, ["EVAL", f"return {number}", 0], number)
    exists = ["SCRIPT", "EXISTS", sha(EVALUATED), sha("return 0"), sha("return 499")]
    for node in server.nodes:
        with node.client() as client:
            wait_for(lambda: client(*exists) == [0, 1, 1], what="the deletion")
    ask(r, ["EVALSHA", sha(EVALUATED), 1, "k"], both()[1])
    wait_for(lambda: r(*exists) == [1, 0, 1], what="another deletion")
    same(server.info("memory")["number_of_cached_scripts"], "500")


@pytest.mark.quoin_only
def test_many_clients_load_the_same_scripts(server):
    """Applications start all their processes at once."""
    failures = []

    def start():
        try:
            with server.client() as r:
                for number in range(20):
                    script = f"return {number} + 1"
                    same(r("SCRIPT", "LOAD", script), sha(script).encode())
                    same(r("EVALSHA", sha(script), 0), number + 1)
        except Exception as failure:  # told by the test's own thread
            failures.append(failure)

    threads = [threading.Thread(target=start) for _ in range(10)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    same(failures, [])


# --- Several nodes -------------------------------------------------------------------------------

@pytest.mark.quoin_only
@pytest.mark.full
def test_a_new_leader_has_the_scripts():
    with Cluster(3, cluster_enabled="yes") as nodes:
        old = nodes.leader()
        with nodes[followers(nodes)[0]].client() as client:
            ask(client, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
        for number in nodes.running():  # without a wait
            with nodes[number].client() as client:
                ask(client, ["SCRIPT", "EXISTS", sha(LOADED)], [1])
        with nodes[old].client() as client:
            ask(client, ["EVAL", EVALUATED, 1, "k"], both()[1])
            ask(client, ["SCRIPT", "EXISTS", sha(EVALUATED)], [1])
        nodes[old].kill()
        with nodes[nodes.leader()].client() as client:
            run_both(client)
        nodes.start(old)
        nodes.wait_for_leaders()
        nodes.stop()
        nodes.start(1, 2, 3)
        nodes.wait_for_leaders()
        with nodes[nodes.leader()].client() as client:
            run_both(client)
        for number in followers(nodes):
            with nodes[number].client() as client:
                ask(client, "READONLY", "OK")
                wait_for(lambda: client("EVALSHA_RO", sha(LOADED), 1, "k") == both()[0],
                         what="an answer of the replica")


@pytest.mark.quoin_only
def test_the_leader_of_any_shard_stores_scripts():
    with Cluster(3, shards=3, cluster_enabled="yes") as nodes:
        wait_for(lambda: len({nodes.leader(shard) for shard in range(3)}) > 1, what="two leaders")
        scripts = {}
        for key in (f"k{i}" for i in range(20)):
            for number in nodes.running():
                with nodes[number].client() as client:
                    script = f"return {{{number}, KEYS[1]}}"
                    reply = client("EVAL", script, 1, key)
                    if isinstance(reply, Error):
                        same(reply.startswith(b"MOVED"), True)
                    else:
                        same(reply, [number, key.encode()])
                        scripts[number] = script
        assert len(scripts) > 1, scripts
        for script in scripts.values():
            wait_until_stored(nodes, script)
        with nodes[followers(nodes)[0]].client() as client:
            ask(client, "SCRIPT FLUSH", "OK")
        for number in nodes.running():
            with nodes[number].client() as client:
                ask(client, ["SCRIPT", "EXISTS", *map(sha, scripts.values())], [0] * len(scripts))


@pytest.mark.quoin_only
def test_script_exists_finds_the_script_of_an_eval_at_once_through_any_node():
    with Cluster(3, shards=3) as nodes:
        wait_for(lambda: len({nodes.leader(shard) for shard in range(3)}) > 1, what="two leaders")
        with nodes[1].client() as one, nodes[2].client() as two, nodes[3].client() as three:
            clients = (one, two, three)
            for number in range(90):
                script = f"return {number}"
                ask(clients[number % 3], ["EVAL", script, 1, f"k{number}"], number)
                ask(clients[number // 3 % 3], ["SCRIPT", "EXISTS", sha(script), sha("")], [1, 0])


@pytest.mark.quoin_only
def test_a_forwarded_transaction_runs_the_script_that_it_has_loaded():
    with Cluster(3, shards=3) as nodes:
        for number in range(12):
            script = f"return {number}"
            with nodes[number % 3 + 1].client() as client:
                same(client.pipeline(["MULTI"], ["SCRIPT", "LOAD", script],
                                     ["EVALSHA", sha(script), 1, f"k{number}"], ["EXEC"])[-1],
                     [sha(script).encode(), number])
                ask(client, ["SCRIPT", "EXISTS", sha(script)], [1])


@pytest.mark.quoin_only
def test_scripts_are_stored_for_a_user_with_few_rights():
    """The leader executes the catalog write although the default user may do nothing."""
    with Cluster(3) as nodes, nodes.stable_leaders():
        leader, follower = nodes.leader(), followers(nodes)[0]
        with nodes[follower].client() as client:
            ask(client, "ACL SETUSER app on >p ~* -@all +eval +script|load +script|exists", "OK")
            ask(client, "ACL SETUSER default -@all +info", "OK")
            ask(client, "AUTH app p", "OK")
            ask(client, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
            ask(client, ["EVAL", EVALUATED, 1, "k"], both()[1])
            ask(client, ["SCRIPT", "EXISTS", sha(LOADED), sha(EVALUATED)], [1, 1])
            assert client("SCRIPT", "FLUSH").startswith(b"NOPERM")
            for name in ("flush-scripts", "record-write"):
                assert client(name, "").startswith(b"ERR unknown command")
        assert "cmdstat_record-write" not in nodes[leader].info("commandstats")


@pytest.mark.quoin_only
def test_a_script_is_killed_through_any_node():
    with Cluster(3, busy_reply_threshold=50) as nodes:
        origin, other = followers(nodes)
        with nodes[origin].client() as busy, nodes[other].client() as killer:
            ask(killer, ["FUNCTION", "LOAD", "#!lua name=l\n"
                         "redis.register_function('f', function() while true do end end)"], b"l")
            for request, kill in ((["EVAL", "while true do end", 1, "k"], "SCRIPT KILL"),
                                  (["FCALL", "f", 1, "k"], "FUNCTION KILL")):
                busy.send(*request)
                wait_for(lambda: isinstance(killer("GET", "k"), Error), what="BUSY")
                ask(killer, kill, "OK")
                assert b"Script killed" in busy.read()
                ask(killer, kill, E("NOTBUSY No scripts in execution right now."))


@pytest.mark.quoin_only
def test_a_frozen_node_delays_only_the_first_command_for_scripts():
    with Cluster(3, cluster_enabled="yes") as nodes:
        follower, frozen = followers(nodes)
        with nodes[follower].client() as client:
            nodes[frozen].process.send_signal(signal.SIGSTOP)
            try:
                begin = time.monotonic()
                for number in range(20):
                    script = f"return {number}"
                    ask(client, ["SCRIPT", "EXISTS", sha(script)], [0])
                    ask(client, ["SCRIPT", "LOAD", script], sha(script).encode())
                assert time.monotonic() - begin < 4
            finally:
                nodes[frozen].process.send_signal(signal.SIGCONT)


@pytest.mark.quoin_only
def test_a_new_member_receives_the_scripts_in_a_snapshot():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        with nodes[1].client() as client:
            ask(client, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
            ask(client, ["EVAL", EVALUATED, 1, "k"], both()[1])
            ask(client, "RAFT SNAPSHOT", "OK")
            wait_for(lambda: int(shard_line(nodes.raft(1))["base"]) > 0, what="a compacted log")
        nodes.add(2, [1])
        same(int(nodes.raft(2)["snapshots_received"]), 1)
        with nodes[2].client() as client:
            ask(client, ["SCRIPT", "EXISTS", sha(LOADED), sha(EVALUATED)], [1, 1])
            ask(client, "READONLY", "OK")
            ask(client, ["EVALSHA_RO", sha(EVALUATED), 1, "k"], both()[1])


@pytest.mark.quoin_only
def test_a_transaction_reports_the_scripts_that_are_not_stored(r):
    scripts = [f"return {number} --{'x' * 2**20}" for number in range(64)]
    calls = [["SCRIPT", "LOAD", script] for script in scripts]
    *replies, last = r.pipeline(["MULTI"], *calls, ["EXEC"])[-1]
    same(replies, [sha(script).encode() for script in scripts[:-1]])
    same(last, b"ERR the scripts that wait to be stored are too large")

    def has_flushed():
        """It follows these 63 MiB, which a slow machine does not store within forward-timeout."""
        reply = r("SCRIPT", "FLUSH")
        assert reply == b"OK" or reply.startswith((b"CLUSTERDOWN", b"INDETERMINATE")), reply
        return reply == b"OK"
    wait_for(has_flushed, 120, "the flush")


@pytest.mark.quoin_only
@pytest.mark.full
def test_without_a_majority_eval_still_runs():
    with Cluster(3, cluster_enabled="yes") as nodes:
        leader = nodes.leader()
        survivor, other = nodes.followers(leader)
        with nodes[survivor].client() as client:
            ask(client, "READONLY", "OK")
            ask(client, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
            for number in (other, leader):  # In the other order, the survivor might be elected.
                nodes[number].kill()
            ask(client, ["EVAL_RO", EVALUATED, 1, "k"], both()[1])
            ask(client, ["EVALSHA_RO", sha(EVALUATED), 1, "k"], both()[1])
            ask(client, ["SCRIPT", "LOAD", LOADED], sha(LOADED).encode())
            reply = client("SCRIPT", "LOAD", "return 'new'")
            assert reply.startswith(b"CLUSTERDOWN"), reply
