#!/usr/bin/env python3
"""This release beside the real program of the previous one: `make upgrade-test`, `make soak`."""

import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

import previous  # noqa: E402
import releases  # noqa: E402
from nodes import Nodes, shard_line  # noqa: E402
from observing import wait_for_finding  # noqa: E402
from quoin import Server, StartFailed, flush, main, program, same, test, wait_for  # noqa: E402
from resp import Error  # noqa: E402
from rolling import Load, wait_for_upgrade, wait_until_caught_up  # noqa: E402
from sentinels import SentinelNodes  # noqa: E402


def version_of(path):
    text = subprocess.run([path, "--version"], check=True, capture_output=True, text=True).stdout
    return releases.version_of(text.split("v=")[1].split()[0])


try:
    OLD, NEW = previous.build(), program("quoin")
except previous.NoHistory as missing:
    sys.exit(f"1..1\nnot ok 1 - upgrade_has_the_previous_release\n# {missing}")
OLD_VERSION, NEW_VERSION = version_of(OLD), version_of(NEW)
# The previous release may have the same formats, if only the last number differs.
test_of_formats = test if OLD_VERSION != NEW_VERSION else lambda function: None


def form(*programs, count=None, **directives):
    nodes = Nodes(len(programs), count, start=False, **{"cluster-enabled": "no"}, **directives)
    for number, path in enumerate(programs, 1):
        use(nodes[number], path)
    nodes.start(*nodes.formed)
    nodes.wait_for_leaders()
    return nodes


def use(server, path):
    server.program = path
    return server


def fill(server):
    with server.client() as client:
        for state in releases.known_to(OLD_VERSION + ".0", releases.FLUSHED + releases.LOGGED):
            client.pipeline(*state.writes)


def check(*servers):
    for server in servers:
        with server.client() as client:
            releases.check(client, OLD_VERSION + ".0")


def expect_refusal(server):
    """The old program does not start with the directory, and changes nothing."""
    before = releases.read_files(server.data)
    try:
        use(server, OLD).start()
        raise AssertionError("the old program has started")
    except StartFailed as failure:
        assert "quoin.id" in failure.output and "newer" in failure.output, failure.output
    after = releases.read_files(server.data)
    same([path for path in before.keys() | after.keys()
          if path != "LOCK" and before.get(path) != after.get(path)], [])


def upgrade_go_back_and_upgrade(order, **directives):
    first, second, last = order
    with form(OLD, OLD, OLD, **directives) as nodes:
        fill(nodes[1])
        with Load(nodes, workers=6, rounds=100) as load:
            for number, path in ((first, NEW), (second, NEW), (first, OLD), (second, OLD),
                                 (second, NEW), (first, NEW)):
                load.restart(number, path)
                check(nodes[number])
            if OLD_VERSION != NEW_VERSION:
                wait_for_upgrade([nodes[first], nodes[second]], OLD_VERSION, "old-node", last)
                wait_for_finding(nodes[first], "mixed-versions", last)
            load.restart(last, NEW)
            wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
            load.restart(first)
        check(*nodes.servers.values())
        for number in order:
            same(nodes.raft(number)["links_frames_refused"], "0")


@test
def a_cluster_is_upgraded_under_load_and_goes_back_halfway():
    upgrade_go_back_and_upgrade((1, 2, 3))


@test
def the_same_works_with_several_shards():
    upgrade_go_back_and_upgrade((3, 2, 1), shards=4, flush_bytes="64kb", log_tail="16kb")


@test
def each_release_installs_the_snapshots_of_the_other():
    for sender, receiver in ((OLD, NEW), (NEW, OLD)):
        with form(sender, sender, receiver, log_tail=0) as nodes:
            same(nodes[3].stop(), 0)
            fill(nodes[1])
            missed = int(shard_line(nodes.raft(nodes.leader()))["applied"])

            def has_compacted(number):
                with nodes[number].client() as client:
                    client("SET", "a", 1)
                    flush(client)
                return int(shard_line(nodes.raft(number))["base"]) > missed

            wait_for(lambda: has_compacted(1) and has_compacted(2), 120, "compacted logs")
            nodes[3].start()
            wait_for(lambda: nodes[3].info()["snapshots_received"] != "0", 120, "a snapshot")
            wait_until_caught_up(nodes, 3)
            wait_for(lambda: nodes.leader() == 3 or not nodes.on_leader("RAFT", "TRANSFER", 3),
                     120, "node 3 as the leader")
            check(nodes[3])


@test_of_formats
def a_held_cluster_goes_back_after_all_nodes_were_upgraded():
    with form(OLD, OLD, OLD) as nodes:
        fill(nodes[1])
        with Load(nodes) as load:
            load.restart(2, NEW)
            with nodes[2].client() as client:  # The leader has the old program.
                same(client("CONFIG", "SET", "cluster-version-max", OLD_VERSION), b"OK")
            for path in (NEW, OLD, NEW):
                for number in nodes.formed:
                    load.restart(number, path)
                if path == NEW:
                    wait_for_upgrade(nodes.servers.values(), OLD_VERSION, "held")
            same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
            wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
            load.wait_for_progress()
        check(*nodes.servers.values())


@test
def sentinel_names_a_master_beside_a_node_with_the_old_program():
    with SentinelNodes(3, start=False) as nodes:
        del use(nodes[2], OLD).directives["sentinel-port"]
        nodes.start(*nodes.formed)
        master = nodes.master([1, 3])
        same(len(nodes.flags(1, "SENTINELS")), 1)
        same(nodes[master].stop(), 0)
        nodes.master([4 - master])
        same(nodes.raft(2)["links_frames_refused"], "0")


@test_of_formats
def queues_and_pages_are_used_only_after_the_last_node_is_upgraded():
    elements = [b"%0100d" % number for number in range(20_000)]
    create = ("SQS", "CreateQueue", "jobs")
    with form(NEW, OLD, NEW, maxmemory="1mb") as nodes:
        wait_for(lambda: nodes.leader() == 1 or not nodes.on_leader("RAFT", "TRANSFER", 1),
                 120, "node 1 as the leader")
        with nodes[3].client(timeout=120) as client:
            for at in range(0, len(elements), 2000):
                client("RPUSH", "large", *elements[at:at + 2000])
            same(client("LINDEX", "large", 12_345), elements[12_345])
            for request in (create, ("ACCESSKEY", "CREATE", "default")):
                assert b"cluster_version" in client(*request), request
        same([nodes[number].info()["page_index_builds"] for number in (1, 3)], ["0", "0"])
        nodes[2].restart()  # The old program can read all that was written.
        wait_until_caught_up(nodes, 2)
        use(nodes[2], NEW).restart()
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
        wait_for(lambda: nodes[nodes.leader()].info()["page_index_builds"] != "0", 120,
                 "the conversion")
        with nodes[2].client(timeout=120) as client:
            same(client("LINDEX", "large", 12_345), elements[12_345])
            assert not isinstance(client(*create), Error)


@test_of_formats
def the_old_program_is_refused_after_the_upgrade():
    with form(NEW, OLD, NEW) as nodes:
        wait_for_upgrade([nodes[1], nodes[3]], OLD_VERSION, "old-node", 2)
        same(nodes.members(1)[2]["version"], OLD_VERSION.encode())
        fill(nodes[2])
        use(nodes[2], NEW).restart()
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
        nodes[2].kill()
        expect_refusal(nodes[2])
        use(nodes.make(2, nodes.formed), OLD).start(wait=False)  # with an empty directory
        for server in (nodes[1], nodes[2]):
            wait_for(lambda: "different versions" in server.log(), 60, "a refusal")
        nodes[2].kill()
        use(nodes[2], NEW).start()
        nodes.wait_for_role(2, b"voter", 60)
        wait_until_caught_up(nodes, 2)
        wait_for_upgrade([nodes[2]], NEW_VERSION, "complete")
        check(nodes[2])


@test_of_formats
def no_stored_user_names_a_command_that_the_old_program_lacks():
    with use(Server(start=False), OLD).start() as old, old.client() as old_client, \
            Server(cluster_version_max=OLD_VERSION) as new, new.client() as client:
        known = set(old_client("COMMAND", "LIST"))
        for name in client("COMMAND", "LIST"):
            reply = client("ACL", "SETUSER", "u", "reset", "+@all", b"-" + name)
            assert reply == b"OK" if name in known else b"cluster_version" in reply, (name, reply)


@test_of_formats
def a_single_node_goes_back_only_if_it_was_held():
    with use(Server(start=False), OLD).start() as server:
        fill(server)
        server.directives["cluster-version-max"] = OLD_VERSION
        wait_for_upgrade([use(server, NEW).restart()], OLD_VERSION, "held")
        del server.directives["cluster-version-max"]
        check(use(server, OLD).restart(hard=True))
        wait_for_upgrade([use(server, NEW).restart()], NEW_VERSION, "complete")
        server.kill()
        expect_refusal(server)
        check(use(server, NEW).start())


main()
