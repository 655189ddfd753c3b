"""OBSERVE on single nodes and on clusters with full, frozen and dead nodes."""

import os
import shutil
import signal
import time

import pytest

from admin import admin, admin_json, url
from cluster import Cluster
from observing import PATIENCE, codes, observe, plain, wait_for_finding, wait_for_health
from quoin import E, Server, ask, asks, flush, parse_info, same, wait_for
from resp import Error

NOT_SHOWING = E("ERR OBSERVE NODE runs only commands that show the state of a node…")


def wait_until_ok(server):
    """Also waits for the followers, which a leader lists only from its election on."""
    return wait_for_health(
        server, lambda health: health["verdict"] == "ok" and
        all(node["state"] == "up" for node in health["nodes"]) and
        all(len(shard["followers"]) == len(health["nodes"]) - 1 for shard in health["shards"]),
        "a healthy cluster")


def at_node(client, number, *words):
    """Repeats the command while a node is too slow to answer, or to confirm its users."""
    def attempt():
        reply = client("OBSERVE", "NODE", number, *words)
        is_slow = isinstance(reply, Error) and reply.startswith((b"UNREACHABLE", b"CLUSTERDOWN"))
        return None if is_slow else [reply]
    return wait_for(attempt, PATIENCE, f"an answer of node {number}")[0]


def event_texts(server):
    return "\n".join(event["text"] for event in observe(server, "EVENTS")["events"])


def test_a_single_node_shows_its_risks_its_backup_and_its_history():
    with Server(appendfsync="everysec", loglevel="nothing") as server, server.client() as r:
        asks(r, ("SET a 1", "OK"), ("GET a", b"1"))
        health = wait_until_ok(server)
        same(codes(health), {("few-voters", None), ("weak-appendfsync", None), ("no-backup", None)})
        same((health["import"], health["snapshots"]), (None, []))
        same(health["backup"], {"time": None, "age_s": None, "in_progress": 0})
        assert None not in health["nodes"][0].values(), health
        status = admin("status", "-u", url(server), code=0).stdout
        assert "\nnote: a voter has appendfsync" in status, status
        ask(r, "CONFIG SET maxdata 1", "OK")
        same(wait_for_finding(server, "data-full", None)["verdict"], "critical")
        ask(r, "CONFIG SET maxdata 0", "OK")

        admin_json("backup", "-u", url(server), os.path.join(server.directory, "backup"))
        backup = wait_for_health(server, lambda health: health["backup"]["time"], "the backup")
        asks(r, ("CONFIG SET disk-reserve 1000000gb", "OK"), ("SAVE", E("ERR cannot save…")),
             ("CONFIG SET disk-reserve 1mb", "OK"))
        wait_for_finding(server, "save-failed", 1)
        assert "Save: failed: " in event_texts(server)
        events = observe(server, "EVENTS")
        assert events["started"] <= events["events"][-1]["time"], events
        newest = observe(server, "EVENTS", "SINCE", events["last"] - 1)["events"][0]
        same(newest, events["events"][-1])

        def has_all_series():
            r.pipeline(("INCR", "n"), ("GET", "n"))
            series = observe(server, "HISTORY")["series"]
            time.sleep(0.05)
            return all(any(value is not None for value in values) for values in series.values())
        wait_for(has_all_series, PATIENCE, "a value in each series")
        server.restart(hard=True)
        wait_for_health(server, lambda health: health["backup"]["time"] == backup["backup"]["time"],
                        "the backup after a restart")
        assert "Save: failed: " not in event_texts(server)


def test_wrong_requests_get_clear_errors():
    with Server(slowlog_log_slower_than=0, slowlog_max_len=2000) as server, server.client() as r:
        asks(r, ("OBSERVE HEALTH ALL", E("ERR syntax error")),
             ("OBSERVE EVENTS SINCE", E("ERR syntax error")),
             ("OBSERVE HISTORY SINCE -1", E("ERR SINCE needs a number…")),
             ("OBSERVE NODE x INFO", E("ERR the node must be a positive number")),
             ("OBSERVE NODE 2 INFO", E("ERR node 2 is not a member of the cluster")),
             ("OBSERVE NODE 1 SLOWLOG LEN 1",
              E("ERR wrong number of arguments for 'slowlog|len' command")),
             ("OBSERVE NODE 1 SLOWLOG GET x", E("ERR count should be…")),
             (("OBSERVE", "NODE", 1, "INFO", "x" * (65536 - 12)), b""),
             (("OBSERVE", "NODE", 1, "INFO", "x" * (65536 - 11)), E("ERR the command for…")),
             (("EVAL", "return redis.call('OBSERVE', 'EVENTS')", 0),
              E("ERR This Redis command is not allowed from script…")),
             ("MULTI", "OK"), ("OBSERVE HEALTH", E("ERR Command not allowed inside a transaction")),
             ("DISCARD", "OK"))
        dangerous = r("ACL", "CAT", "dangerous")
        for name in (b"health", b"events", b"history", b"node"):
            assert b"observe|" + name in dangerous, name
        for inner in ("GET a", "SLOWLOG", "SLOWLOG RESET", "CONFIG GET *", "SHUTDOWN", "NOTHING",
                      "OBSERVE HEALTH", "OBSERVE NODE 1 INFO", "ONCE token INFO"):
            ask(r, "OBSERVE NODE 1 " + inner, NOT_SHOWING)
        r.pipeline(*[("EXISTS", *["k" * 128] * 30)] * 1100)
        ask(r, "OBSERVE NODE 1 SLOWLOG GET -1", E("ERR the reply is larger than 4 MiB…"))
        same(len(r("OBSERVE", "NODE", 1, "SLOWLOG", "GET", 900)), 900)


def check_commands_at_other_node(nodes):
    with nodes[1].client() as r, nodes[1].client(protocol=3) as r3, nodes[2].client() as other:
        ask(other, "CLIENT SETNAME at-two", "OK")
        same(parse_info(at_node(r, 2, "INFO", "raft"))["node"], "2")
        assert b"name=at-two" in at_node(r, 2, "CLIENT", "LIST")
        assert b"name=at-two" not in at_node(r, 1, "CLIENT", "LIST")
        same(at_node(r, 2, "OBSERVE", "EVENTS")[:2], [b"node", 2])
        same(plain(at_node(r3, 2, "OBSERVE", "HISTORY"))["node"], 2)
        for words in ("RAFT INFO", "SLOWLOG GET", "SLOWLOG LEN", "COMMANDLOG GET 1 slow",
                      "COMMANDLOG LEN slow", "LATENCY LATEST", "LATENCY HISTORY command",
                      "LATENCY HISTOGRAM", "MEMORY STATS"):
            assert not isinstance(at_node(r3, 2, *words.split()), Error), words


def check_permissions(nodes):
    """The configuration of node 2 gives `ops` fewer rights, and node 3 has no such user."""
    with nodes[1].client() as r, nodes[1].client() as root:
        ask(r, "AUTH ops word", "OK")
        assert b"node:2" in at_node(r, 2, "INFO", "raft")
        assert b"user=ops" in at_node(r, 1, "CLIENT", "LIST")
        same(at_node(r, 2, "CLIENT", "LIST"),
             b"NOPERM User ops has no permissions to run the 'client|list' command")
        same(at_node(r, 3, "INFO"), b"NOPERM The user does not exist on that node")
        for number in (1, 2):  # Only node 2 would permit this command.
            same(at_node(r, number, "SLOWLOG", "GET"),
                 b"NOPERM User ops has no permissions to run the 'slowlog|get' command")
        assert b"slowlog|get" in root("ACL", "LOG")[0]
        ask(r, "OBSERVE HEALTH", E("NOPERM…"))


@pytest.mark.first
def test_a_command_runs_at_another_node_with_the_rights_of_the_user_on_both():
    with Cluster(3, start=False) as nodes:
        rights = ["--user", "ops", "on", ">word", "+observe|node", "+info"]
        nodes[1].words += [*rights, "+client|list"]
        nodes[2].words += [*rights, "+slowlog|get"]
        nodes.start(1, 2, 3)
        wait_for_health(nodes[1], lambda health: codes(health) == {
            ("users-differ", 2), ("users-differ", 3), ("no-backup", None)}, "a complete cluster")
        check_commands_at_other_node(nodes)
        check_permissions(nodes)


def check_healthy_cluster(nodes):
    health = wait_until_ok(nodes[1])
    version = nodes[1].info("server")["quoin_version"]
    same([(node["node"], node["address"], node["version"]) for node in health["nodes"]],
         [(number, nodes.address(number), version) for number in (1, 2, 3)])
    for shard in health["shards"]:
        same({shard["leader"], *(follower["node"] for follower in shard["followers"])}, {1, 2, 3})
    states = [node["state"] for node in observe(nodes[1], "HEALTH", "LOCAL")["nodes"]]
    assert states[0] == "up" and "up" not in states[1:], states
    assert "Node 2: link established" in event_texts(nodes[1])


def check_full_disk(nodes):
    with nodes[2].client() as r:
        wait_for(lambda: r("CONFIG", "SET", "disk-reserve", "1000000gb") == b"OK", PATIENCE)
        wait_for_finding(nodes[1], "disk-full", 2)
        assert "Disk space: writes are refused" in event_texts(nodes[2])
        wait_for(lambda: r("CONFIG", "SET", "disk-reserve", "1mb") == b"OK", PATIENCE)


def check_frozen_node(nodes):
    os.kill(nodes[3].pid, signal.SIGSTOP)
    with nodes[1].client() as leaving:
        leaving.send("OBSERVE", "HEALTH")
    with nodes[1].client() as r:
        wait_for(lambda: r("OBSERVE", "NODE", 3, "INFO").startswith(b"UNREACHABLE"), PATIENCE)
    health = wait_for_finding(nodes[1], "no-fault-tolerance", None)
    assert codes(health) & {("node-down", 2), ("node-down", 3)}, health
    same((health["nodes"][2]["state"] != "up", health["nodes"][2]["version"]), (True, None))


def check_lost_majority(nodes):
    nodes[2].kill()
    with nodes[1].client() as r:
        wait_for(lambda: r("OBSERVE", "NODE", 2, "SLOWLOG", "GET")[:11] == b"CLUSTERDOWN", PATIENCE,
                 "stale users")
    health = wait_for_finding(nodes[1], "no-majority", 1)
    same((health["verdict"], health["findings"][0]["prevents_ready"]), ("critical", True))
    assert "Cluster: the majority is lost" in event_texts(nodes[1])
    with nodes[1].client() as r:
        assert b"has_majority:0" in r("OBSERVE", "NODE", 1, "INFO")
        ask(r, "OBSERVE NODE 2 INFO", E("UNREACHABLE Node 2 cannot be queried…"))
        same(at_node(r, 1, "SLOWLOG", "GET", 0), [])  # as for any client on this machine


def test_any_node_shows_a_full_disk_a_frozen_node_and_the_loss_of_the_majority():
    with Cluster(3, shards=2, appendfsync="always", **{"forward-timeout": 500}) as nodes:
        check_healthy_cluster(nodes)
        check_full_disk(nodes)
        check_frozen_node(nodes)
        check_lost_majority(nodes)


def test_a_removed_node_and_a_dead_leader_are_shown_as_what_they_are():
    with Cluster(4) as nodes:
        for number in range(200):
            nodes.on_leader("SET", "k", number)
        removed = nodes.followers(nodes.leader())[0]
        same(nodes.on_leader("RAFT", "REMOVE", removed), b"OK")
        wait_for(lambda: nodes.raft(removed)["has_majority"] == "0", PATIENCE, "the last contact")
        same({finding["code"] for finding in observe(nodes[removed], "HEALTH")["findings"]
              if finding["severity"] != "note"}, {"not-member"})
        assert "the majority is lost" not in nodes[removed].log()
        nodes.kill(removed)
        dead = nodes.leader()
        nodes.kill(dead)
        follower, = [follower for follower in
                     observe(nodes[nodes.leader()], "HEALTH")["shards"][0]["followers"]
                     if follower["node"] == dead]
        assert follower["lag"] < 100, follower


def test_health_shows_the_progress_of_a_snapshot():
    size = 16 << 20
    with Cluster(3, **{"log-tail": 0}) as nodes:
        for number in range(16):
            same(nodes.on_leader("SET", number, os.urandom(size // 16)), b"OK")
        nodes.wait_until_equal()
        for number in (1, 2):
            with nodes[number].client() as r:
                flush(r)

        def watch_rejoin():
            """Returns None if the snapshot was complete before it could be seen."""
            nodes[3].kill()
            shutil.rmtree(nodes[3].data)
            nodes[3].start(wait=False)
            wait_for(lambda: "receiving a snapshot" in nodes[3].log(), PATIENCE)
            health = wait_for_health(nodes[1], lambda health: health["verdict"] == "ok" or any(
                snapshot["bytes"] > 0 for snapshot in health["snapshots"]), "a snapshot")
            return health["snapshots"]
        [snapshot] = wait_for(watch_rejoin, 3 * PATIENCE, "a snapshot in progress")
        same((snapshot["shard"], snapshot["to"]), (0, 3))
        assert size <= snapshot["expected_bytes"] < 2 * size, snapshot
        wait_for_health(nodes[1], lambda health: not health["snapshots"], "the end of the snapshot")
