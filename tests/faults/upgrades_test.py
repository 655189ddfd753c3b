"""The directories of all releases open, and the version of a cluster rises only when it may.
tests/upgrade/rolling_upgrade_test.py does the same beside the program of the previous release.
"""

import os
import subprocess

import pytest

import releases
from admin import ADMIN
from cluster import SECRET, Cluster
from following import rdb_file, string_item
from observing import wait_for_finding
from quoin import E, Server, ask, asks, flush, same, wait_for
from rolling import Load, wait_for_upgrade

OLDEST, NEWEST = (releases.version_of(releases.names()[at]) for at in (0, -1))


def check(server, release):
    with server.client() as client:
        releases.check(client, release)


def admin(*words):
    done = subprocess.run([ADMIN, *map(str, words)], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done


def identity(server):
    with open(os.path.join(server.data, "quoin.id")) as file:
        return file.read()


def cluster_of(release):
    nodes = Cluster(3, 4, start=False, shards=releases.SHARDS)
    for number in nodes.formed:
        releases.unpack(release, "cluster", nodes[number].data, f"{number}/")
    return nodes


def test_the_directory_of_each_release_opens():
    for release in releases.names():
        with Server(start=False) as server:
            releases.unpack(release, "single", server.data)
            assert any("/values-" in path for path in releases.read_files(server.data))
            admin("inspect", server.data)
            check(server.start(), release)
            wait_for_upgrade([server], NEWEST, "complete")
            with server.client() as client:
                flush(client)
            check(server.restart(hard=True), release)


def test_the_backup_of_each_release_is_restored():
    for release in releases.names():
        with Server(start=False) as server:
            releases.unpack(release, "backup", f"{server.directory}/backup")
            admin("restore", f"{server.directory}/backup", "--dir", server.data)
            check(server.start(), release)
            wait_for_upgrade([server], NEWEST, "complete")


def test_the_cluster_of_each_release_opens():
    for release in releases.names():
        with cluster_of(release) as nodes:
            nodes.start(*nodes.formed)
            nodes.wait_for_leaders()
            wait_for_upgrade(nodes.servers.values(), NEWEST, "complete")
            check(nodes[2], release)


def test_a_held_directory_keeps_its_identity():
    with Server(start=False, cluster_version_max=OLDEST) as server:
        releases.unpack(releases.names()[0], "single", server.data)
        before = identity(server)
        check(server.start(), releases.names()[0])
        wait_for_upgrade([server], OLDEST, "held", 1)
        wait_for_finding(server, "version-held", None)
        same(identity(server), before)
        with server.client() as client:
            same(client("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
        wait_for_upgrade([server], NEWEST, "complete", 0)
        assert f"the cluster has version {NEWEST}" in server.log()
        wait_for_upgrade([server.restart(hard=True)], NEWEST, "complete")  # It never falls.


def test_no_stored_user_names_a_new_command_until_the_version_rises():
    refusal = E("ERR The rules of user 'u' name the command …")
    with Server(start=False, cluster_version_max=OLDEST) as server:
        path = server.directives["aclfile"] = os.path.join(server.directory, "users.acl")
        with open(path, "w") as file:
            file.write("user kept on\n")
        with server.start().client() as client:
            for rules in ("+@all -observe -flushall", "+OBSERVE|health", "+get (~* +hotkeys|get)"):
                ask(client, f"ACL SETUSER u {rules}", refusal)
            with open(path, "w") as file:
                file.write("user first on\nuser u +hotkeys\n")
            asks(client, ("ACL LOAD", refusal), ("ACL USERS", [b"default", b"kept"]),
                 ("ACL SETUSER u ~observe +@admin +select|observe", "OK"),
                 ("CONFIG SET cluster-version-max newest", "OK"))
            wait_for_upgrade([server], NEWEST, "complete")
            asks(client, ("ACL SETUSER u +observe|health", "OK"), ("ACL LOAD", "OK"))


@pytest.mark.first
def test_the_version_waits_for_each_member_and_reaches_new_ones():
    with cluster_of(releases.names()[0]) as nodes:
        nodes.start(1, 2)
        same(nodes.on_leader("SET", "a", 1), b"OK")
        wait_for_upgrade([nodes[1], nodes[2]], OLDEST, "no-link", 3)
        same([member["version"].decode() for member in nodes.members(1).values()],
             [NEWEST, NEWEST, "unknown"])
        nodes[3].directives["cluster-version-max"] = OLDEST
        nodes.start(3)
        wait_for_upgrade(nodes.servers.values(), OLDEST, "held", 3)
        same({nodes.raft(number)["cluster_version_required"] for number in nodes.formed}, {OLDEST})
        same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
        wait_for_upgrade(nodes.servers.values(), NEWEST, "complete")
        nodes.directives["cluster-version-max"] = OLDEST
        nodes.add(4, nodes.formed)
        wait_for_upgrade([nodes[4]], NEWEST, "complete")
        nodes.wait_until_stored()
        nodes[4].kill()
        admin("recover", "--dir", nodes[4].data, "--force")
        assert "\nused " in identity(nodes[4])


def test_flushes_of_several_shards_work_while_the_version_rises():
    """From 0.4 on, a node sends FLUSHALL as one transaction, which the other nodes must accept."""
    def flush_through_each_node():
        for client in clients:
            replies = client.pipeline(("GET", "a"), ("FLUSHALL",), ("SET", "a", 1))
            same(replies, [b"1", b"OK", b"OK"])
        return all(nodes.raft(number)["cluster_version"] == NEWEST for number in nodes.formed)
    with Cluster(3, shards=4, cluster_version_max="0.3") as nodes:
        nodes.wait_for_leaders()
        clients = [nodes[number].client(timeout=60) for number in nodes.formed]
        asks(clients[0], ("SET a 1", "OK"), ("CONFIG SET cluster-version-max newest", "OK"))
        wait_for(flush_through_each_node, 120, "the new version")
        for client in clients:
            client.close()


def test_only_a_transaction_without_keys_can_lose_its_token_when_the_version_rises():
    """Its token was in the shard of the watched key, and is in shard 0 afterwards."""
    def run(client, token, *command):
        return client.pipeline(["WATCH", "a"], ["MULTI"], ["TIME"], command,
                               ["ONCE", token, "EXEC"])[-1]
    commands = {"keyless": ("PUBLISH", "c", "m"), "with-key": ("INCR", "{a}n")}
    with Server(shards=2, cluster_version_max="0.3") as server, server.client() as client:
        def run_all():
            return [run(client, token, *command) for token, command in commands.items()]
        first = run_all()
        same(run_all(), first)
        ask(client, "CONFIG SET cluster-version-max newest", "OK")
        wait_for_upgrade([server], NEWEST, "complete")
        second = run_all()
        same([new == old for new, old in zip(second, first)], [False, True])
        same(run_all(), second)


def rise_and_keep_last_identity(nodes):
    """Returns the file that node 1 would have if it had crashed just before the version rose."""
    obstacle = os.path.join(nodes[3].data, "quoin.id.tmp")
    os.mkdir(obstacle)

    def is_required():
        if nodes.leader() == 3:  # The leader of shard 0 must store the version first.
            nodes.on_leader("RAFT", "TRANSFER", 0, 1)
        return nodes.raft(1)["cluster_version_required"] == NEWEST
    same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
    wait_for(is_required, 120, "the required version")
    last = identity(nodes[1])
    os.rmdir(obstacle)
    wait_for_upgrade(nodes.servers.values(), NEWEST, "complete")
    assert identity(nodes[1]) != last
    return last


def test_a_node_that_has_missed_the_rise_gets_the_version_before_any_answer():
    with Cluster(3, shards=4, cluster_version_max="0.3", forward_timeout=60000) as nodes:
        last = rise_and_keep_last_identity(nodes)
        for value in (b"1", b"2", b"3"):
            same(nodes[1].stop(), 0)
            with open(os.path.join(nodes[1].data, "quoin.id"), "w") as file:
                file.write(last)
            with nodes[1].start().client(timeout=120) as client:
                same(client("SET", "a", 0), b"OK")  # The reply needs another node.
                same(client("MSET", "a", value, "b", value), b"OK")
                same(client("MGET", "a", "b"), [value, value])


def test_a_node_starts_with_the_version_of_its_import():
    """A new node draws the newest version, but the import writes a directory with the oldest."""
    with Cluster(1, start=False) as nodes:
        os.makedirs(nodes[1].data, exist_ok=True)
        with open(os.path.join(nodes[1].data, "dump.rdb"), "wb") as file:
            file.write(rdb_file(string_item(b"a", b"imported")))
        nodes.start(1)
        wait_for_upgrade([nodes[1]], NEWEST, "complete")
        same(nodes.on_leader("GET", "a"), b"imported")
        assert f"the cluster has version {NEWEST}" in nodes[1].log()


def test_a_node_starts_with_the_version_of_its_invitation():
    """A node that waits for a cluster draws the oldest version."""
    for limit, version, reply in (("newest", NEWEST, "OK"), ("0.3", "0.3", E("CROSSSLOT …"))):
        with Cluster(1, 2, shards=2, cluster_version_max=limit, forward_timeout=60000) as nodes:
            nodes.add(2, [1])
            with nodes[2].client(timeout=120) as client:
                ask(client, "MSET a 1 b 1", reply)
            same(nodes.raft(2)["cluster_version"], version)
            assert "the cluster has version" not in nodes[2].log()


def test_an_old_backup_tool_is_refused_when_transactions_over_shards_are_possible():
    """quoin-admin before 0.4 sends BACKUP BEGIN without the option TRANSACTIONS."""
    refusal = E("ERR a cluster with several shards needs quoin-admin 0.4 or later")
    old_requests = (("BACKUP", "BEGIN"), ("BACKUP", "BEGIN", "NOROWS"))
    for shards in (1, 2):
        with Server(shards=shards, cluster_version_max="0.3") as server, server.client() as client:
            for request in old_requests:
                same(client(*request)[0], b"cluster")
            ask(client, "CONFIG SET cluster-version-max newest", "OK")
            wait_for_upgrade([server], NEWEST, "complete")
            for request in old_requests:
                same(client(*request, "TRANSACTIONS")[0], b"cluster")
                if shards == 1:
                    same(client(*request)[0], b"cluster")
                else:  # The tool gets no rows of the earlier cut either.
                    asks(client, (request, refusal), ("BACKUP BASE", E("TRYAGAIN …")))


def test_the_version_waits_for_a_disk_that_cannot_store_it():
    with cluster_of(releases.names()[0]) as nodes:
        for number in nodes.formed:
            nodes[number].directives["cluster-version-max"] = OLDEST
        nodes.start(*nodes.formed)
        wait_for_upgrade(nodes.servers.values(), OLDEST, "held")
        obstacle = os.path.join(nodes[3].data, "quoin.id.tmp")
        os.mkdir(obstacle)
        same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
        wait_for(lambda: "cannot store the version" in nodes[3].log(), 60, "a failed write")
        same(nodes.on_leader("SET", "a", 1), b"OK")
        same({nodes.raft(number)["cluster_version"] for number in nodes.formed}, {OLDEST})
        os.rmdir(obstacle)
        wait_for_upgrade(nodes.servers.values(), NEWEST, "complete")


def test_a_new_cluster_begins_with_the_newest_version_that_is_allowed():
    for limit, version, state in (("newest", NEWEST, "complete"), (OLDEST, OLDEST, "held")):
        with Cluster(2, cluster_version_max=limit, cluster_enabled="yes") as nodes:
            wait_for_upgrade(nodes.servers.values(), version, state)
            assert "the cluster has version" not in nodes[1].log() + nodes[2].log()


def test_the_secret_is_replaced_under_load():
    """Any error fails the test, so requests must outlast the elections of a slow machine."""
    with Cluster(3, forward_timeout=60000) as nodes:
        with Load(nodes, rounds=3) as load:
            for secret, other in ((SECRET, "new"), ("new", SECRET), ("new", "")):
                for number in nodes.formed:
                    load.restart(number, cluster_secret=secret, cluster_secret_other=other)
        nodes[1].directives["cluster-secret"] = SECRET
        nodes[1].kill()
        nodes[1].start(wait=False)
        wait_for(lambda: "different cluster-secret" in nodes[1].log(), 60, "a refusal")
