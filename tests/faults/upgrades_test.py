"""The version of a cluster rises only when it may, and older programs are refused from then on.
tests/lib/rolling.py explains the two programs."""

import os
import subprocess

import pytest

import recorded
from admin import admin, url
from cluster import SECRET, Cluster
from following import rdb_file, string_item
from observing import wait_for_finding
from options import built
from quoin import Server, StartFailed, same, wait_for
from rolling import (MAJOR, MINOR, NEW, NEW_VERSION, OLD, OLD_VERSION, Load, form, program_of, use,
                     wait_for_upgrade, wait_until_caught_up)


def new_admin(*words):
    done = subprocess.run([built("next/quoin-admin"), *map(str, words)], capture_output=True,
                          text=True, timeout=120)
    assert done.returncode == 0, done


def identity(server):
    with open(os.path.join(server.data, "quoin.id")) as file:
        return file.read()


def cluster_before_its_upgrade():
    """The old program has formed it. Its nodes are down, and start with the new program."""
    nodes = form(OLD, OLD, OLD, count=4, shards=2)
    for number in nodes.formed:
        nodes.kill(number)
        use(nodes[number], NEW)
    return nodes


def expect_refusal(server):
    """The old program does not start with the directory, and changes nothing."""
    before = recorded.read_files(server.data)
    with pytest.raises(StartFailed) as failure:
        use(server, OLD).start()
    assert (f"quoin.id: the cluster requires version {NEW_VERSION}, but this program knows only "
            f"{OLD_VERSION}. Use a newer release") in failure.value.output
    after = recorded.read_files(server.data)
    same([path for path in before.keys() | after.keys()
          if path != "LOCK" and before.get(path) != after.get(path)], [])


def test_a_held_directory_keeps_its_identity():
    with Server(cluster_version_max=OLD_VERSION) as server:
        recorded.write(server)
        before = identity(server)
        recorded.check(use(server, NEW).restart())
        wait_for_upgrade([server], OLD_VERSION, "held", 1)
        wait_for_finding(server, "version-held", None)
        same(identity(server), before)
        with server.client() as client:
            same(client("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
        wait_for_upgrade([server], NEW_VERSION, "complete", 0)
        assert f"the cluster has version {NEW_VERSION}" in server.log()
        wait_for_upgrade([server.restart(hard=True)], NEW_VERSION, "complete")  # It never falls.


def test_a_single_node_goes_back_only_if_it_was_held():
    with Server() as server:
        recorded.write(server)
        server.directives["cluster-version-max"] = OLD_VERSION
        wait_for_upgrade([use(server, NEW).restart()], OLD_VERSION, "held")
        del server.directives["cluster-version-max"]
        recorded.check(use(server, OLD).restart(hard=True))
        wait_for_upgrade([use(server, NEW).restart()], NEW_VERSION, "complete")
        server.kill()
        expect_refusal(server)
        recorded.check(use(server, NEW).start())


def test_a_held_cluster_goes_back_after_all_nodes_were_upgraded():
    with form(OLD, OLD, OLD, forward_timeout=60000) as nodes:
        recorded.write(nodes[1])
        with Load(nodes, rounds=3) as load:
            load.restart(2, program_of(NEW))
            with nodes[2].client() as client:  # The leader has the old program.
                same(client("CONFIG", "SET", "cluster-version-max", OLD_VERSION), b"OK")
            for release in (NEW, OLD, NEW):
                for number in nodes.formed:
                    load.restart(number, program_of(release))
                if release == NEW:
                    wait_for_upgrade(nodes.servers.values(), OLD_VERSION, "held")
            same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
            wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
            load.wait_for_steps()
        recorded.check(*nodes.servers.values())


def test_the_old_program_is_refused_after_the_upgrade():
    with form(NEW, OLD, NEW) as nodes:
        wait_for_upgrade([nodes[1], nodes[3]], OLD_VERSION, "old-node", 2)
        same(nodes.members(1)[2]["version"], OLD_VERSION.encode())
        recorded.write(nodes[2])
        use(nodes[2], NEW).restart()
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
        nodes[2].kill()
        expect_refusal(nodes[2])
        use(nodes.make(2, nodes.formed), OLD).start(wait=False)  # with an empty directory
        for number, reason in ((1, f"node 2 knows {OLD_VERSION}, and this node requires"),
                               (2, f"requires {NEW_VERSION}, and this node knows {OLD_VERSION}")):
            wait_for(lambda: reason in nodes[number].log(), 60, "a refusal")
        nodes[2].kill()
        use(nodes[2], NEW).start()
        nodes.wait_for_role(2, b"voter", 60)
        wait_until_caught_up(nodes, 2)
        wait_for_upgrade([nodes[2]], NEW_VERSION, "complete")
        recorded.check(nodes[2])


def test_a_restored_directory_has_the_cluster_version_of_its_backup():
    for limit, version in ((OLD_VERSION, OLD_VERSION), ("newest", NEW_VERSION)):
        with use(Server(start=False, cluster_version_max=limit), NEW).start() as server, \
                use(Server(start=False, cluster_version_max=OLD_VERSION), NEW) as restored:
            dest = os.path.join(server.directory, "backup")
            new_admin("backup", "-u", url(server), dest)
            new_admin("restore", dest, "--dir", restored.data)
            same(restored.start().info("raft")["cluster_version"], version)


def test_the_old_tool_refuses_a_node_and_a_backup_of_the_new_version():
    with use(Server(start=False), NEW).start() as server:
        dest = os.path.join(server.directory, "backup")
        reason = f"the cluster requires version {NEW_VERSION}"
        assert f"{server.port}: {reason}" in admin("backup", "-u", url(server), dest, code=2).stderr
        new_admin("backup", "-u", url(server), dest)
        assert f"MANIFEST: {reason}" in admin("restore", dest, "--dir", f"{dest}-2", code=2).stderr


@pytest.mark.first
def test_the_version_waits_for_each_member_and_reaches_new_ones():
    with cluster_before_its_upgrade() as nodes:
        nodes.start(1, 2)
        same(nodes.on_leader("SET", "a", 1), b"OK")
        wait_for_upgrade([nodes[1], nodes[2]], OLD_VERSION, "no-link", 3)
        same([member["version"].decode() for member in nodes.members(1).values()],
             [NEW_VERSION, NEW_VERSION, "unknown"])
        nodes[3].directives["cluster-version-max"] = OLD_VERSION
        nodes.start(3)
        wait_for_upgrade(nodes.servers.values(), OLD_VERSION, "held", 3)
        same({nodes.raft(number)["cluster_version_required"] for number in nodes.formed},
             {OLD_VERSION})
        same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
        nodes.directives["cluster-version-max"] = OLD_VERSION
        nodes.add(4, nodes.formed)
        wait_for_upgrade([nodes[4]], NEW_VERSION, "complete")
        nodes.wait_until_stored()
        nodes[4].kill()
        new_admin("recover", "--dir", nodes[4].data, "--force")
        assert f"\nused {MAJOR * 256 + MINOR + 1:016x}\n" in identity(nodes[4])


def rise_and_keep_last_identity(nodes):
    """Returns the file that node 1 would have if it had crashed just before the version rose."""
    obstacle = os.path.join(nodes[3].data, "quoin.id.tmp")
    os.mkdir(obstacle)

    def is_required():
        if nodes.leader() == 3:  # The leader of shard 0 must store the version first.
            nodes.on_leader("RAFT", "TRANSFER", 0, 1)
        return nodes.raft(1)["cluster_version_required"] == NEW_VERSION
    same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
    wait_for(is_required, 120, "the required version")
    last = identity(nodes[1])
    os.rmdir(obstacle)
    wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
    assert identity(nodes[1]) != last
    return last


def test_a_node_that_has_missed_the_rise_gets_the_version_before_any_answer():
    with form(NEW, NEW, NEW, shards=4, cluster_version_max=OLD_VERSION,
              forward_timeout=60000) as nodes:
        last = rise_and_keep_last_identity(nodes)
        for _ in range(3):
            same(nodes[1].stop(), 0)
            with open(os.path.join(nodes[1].data, "quoin.id"), "w") as file:
                file.write(last)
            with nodes[1].start().client(timeout=120) as client:
                same(client("SET", "a", 0), b"OK")  # The reply needs another node.
                assert f"cluster_version:{NEW_VERSION}\r".encode() in client("INFO", "raft")


def test_a_node_starts_with_the_version_of_its_import():
    """A new node draws the newest version, but the import writes a directory with the oldest."""
    with Cluster(1, start=False) as nodes:
        os.makedirs(nodes[1].data, exist_ok=True)
        with open(os.path.join(nodes[1].data, "dump.rdb"), "wb") as file:
            file.write(rdb_file(string_item(b"a", b"imported")))
        use(nodes[1], NEW)
        nodes.start(1)
        wait_for_upgrade([nodes[1]], NEW_VERSION, "complete")
        same(nodes.on_leader("GET", "a"), b"imported")
        assert f"the cluster has version {NEW_VERSION}" in nodes[1].log()


def test_a_node_starts_with_the_version_of_its_invitation():
    """A node that waits for a cluster draws the oldest version."""
    for limit, version in (("newest", NEW_VERSION), (OLD_VERSION, OLD_VERSION)):
        with form(NEW, count=2, shards=2, cluster_version_max=limit) as nodes:
            nodes.add(2, [1])
            same(nodes.raft(2)["cluster_version"], version)
            assert "the cluster has version" not in nodes[2].log()


def test_the_version_waits_for_a_disk_that_cannot_store_it():
    with cluster_before_its_upgrade() as nodes:
        for number in nodes.formed:
            nodes[number].directives["cluster-version-max"] = OLD_VERSION
        nodes.start(*nodes.formed)
        wait_for_upgrade(nodes.servers.values(), OLD_VERSION, "held")
        obstacle = os.path.join(nodes[3].data, "quoin.id.tmp")
        os.mkdir(obstacle)
        same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
        wait_for(lambda: "cannot store the version" in nodes[3].log(), 60, "a failed write")
        same(nodes.on_leader("SET", "a", 1), b"OK")
        same({nodes.raft(number)["cluster_version"] for number in nodes.formed}, {OLD_VERSION})
        os.rmdir(obstacle)
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")


def test_a_new_cluster_begins_with_the_newest_version_that_is_allowed():
    for limit, version, state in (("newest", NEW_VERSION, "complete"),
                                  (OLD_VERSION, OLD_VERSION, "held")):
        with form(NEW, NEW, cluster_version_max=limit, cluster_enabled="yes") as nodes:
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
