"""Nodes join by the address of any member, and leave when they exceed the node-max-file."""

import itertools
import os
import shutil
import signal
import time

import pytest

from admin import ADMIN
from certificates import Certificates, name_of_server
from cluster import Cluster
from machine import run
from quoin import StartFailed, free_ports, same, wait_for
from resp import Client

SECONDS = 60


def seeds(cluster, *numbers):
    return ",".join(f"{cluster.address(number)}@{cluster.peer_port(number)}" for number in numbers)


def join(cluster, number, *through, **directives):
    cluster.make(number, [], join=seeds(cluster, *through), **directives).start(wait=False)


def wait_for_voters(cluster, *numbers):
    wait_for(lambda: {number: member["role"] for number, member in cluster.members().items()}
             == dict.fromkeys(numbers, b"voter"), SECONDS, f"the voters {numbers}")


def wait_for_line(server, text):
    wait_for(lambda: text in server.log(), SECONDS, text)


@pytest.mark.parametrize("memory_only", ["no", "yes"])
def test_nodes_join_through_a_single_node_and_a_follower_and_return_without_their_disks(
        memory_only):
    with Cluster(1, count=4, memory_only=memory_only) as cluster:
        cluster.on_leader("SET", "k", "v")
        join(cluster, 3, 4, 2)  # The first address is dead, and the second one joins later.
        join(cluster, 2, 1)
        wait_for_voters(cluster, 1, 2, 3)
        cluster.wait_until_equal()
        cluster.kill(1)
        join(cluster, 1, 5 - cluster.leader(other_than=1))
        cluster.wait_for_answers(1)
        wait_for_voters(cluster, 1, 2, 3)
        cluster.transfer(1)
        same(cluster.on_leader("GET", "k"), b"v")


def test_a_removed_node_joins_again_only_with_its_next_start():
    with Cluster(1, count=2) as cluster:
        join(cluster, 2, 1)
        wait_for_voters(cluster, 1, 2)
        cluster.wait_until_equal()
        cluster.transfer(1)
        same(cluster.on_leader("RAFT", "REMOVE", 2), b"OK")
        wait_for_voters(cluster, 1)
        time.sleep(2)  # The node dials each second.
        same(list(cluster.members()), [1])
        cluster.restart(2)
        wait_for_voters(cluster, 1, 2)


@pytest.mark.full
@pytest.mark.parametrize("memory_only", ["no", "yes"])
def test_a_majority_with_the_leader_leaves_before_it_stops_and_returns_later(memory_only, tmp_path):
    limit = tmp_path / "limit"
    with Cluster(2, count=5, shards=3, node_max_file=limit, memory_only=memory_only) as cluster:
        for number in (3, 4, 5):
            join(cluster, number, 1)
        wait_for_voters(cluster, 1, 2, 3, 4, 5)
        cluster.wait_until_equal()
        same(cluster.on_leader("MSET", *"a1b2c3d4"), b"OK")
        cluster.transfer(5)
        cluster.kill(3)
        limit.write_text("2\n")
        for number in (4, 5):
            os.kill(cluster[number].pid, signal.SIGTERM)
        same([cluster[number].wait_until_ended(SECONDS) for number in (4, 5)], [0, 0])
        wait_for_voters(cluster, 1, 2)
        same(cluster.on_leader("MSET", *"a5b6c7"), b"OK")
        limit.write_text("4\n")
        for number in (3, 4, 5):
            cluster[number].start(wait=False)
        wait_for_voters(cluster, 1, 2, 3, 4)
        # Only with a file of its own does node 5 continue to apply, whoever leads.
        cluster.kill(5)
        (tmp_path / "higher").write_text("5\n")
        join(cluster, 5, 1, node_max_file=tmp_path / "higher")
        wait_for(lambda: "numbers up to 4" in cluster[cluster.leader()].log(), SECONDS, "a refusal")
        wait_for_voters(cluster, 1, 2, 3, 4)
        same(cluster.on_leader("MGET", *"abcd"), [b"5", b"6", b"7", b"4"])


def test_a_node_that_has_left_and_ended_does_not_vote_again_when_the_limit_rises(tmp_path):
    limit = tmp_path / "limit"
    with Cluster(3, node_max_file=limit) as cluster:
        limit.write_text("1\n")
        cluster.stop(3, 2)
        limit.write_text("3\n")
        wait_for_voters(cluster, 1)
        same(cluster.on_leader("SET", "k", "v"), b"OK")


def test_a_file_with_zero_or_without_a_whole_number_removes_nobody(tmp_path):
    limit = tmp_path / "limit"
    limit.write_text("0\n")
    with Cluster(2, node_max_file=limit) as cluster:
        limit.write_text("1")
        wait_for_line(cluster[cluster.leader()], "expected one line with a number")
        wait_for_voters(cluster, 1, 2)


def test_a_founder_without_its_disk_founds_nothing_while_a_seed_has_a_cluster():
    with Cluster(2) as cluster:
        cluster.kill(1)
        founder = cluster.make(1, [1], join=seeds(cluster, 1, 2))
        founder.start(wait=False)
        wait_for_line(founder, "node 2, which belongs to a cluster")
        assert "this is the node itself" in founder.log()
        assert "founded cluster" not in founder.log()


def test_nodes_that_have_met_a_cluster_found_another_one_after_a_common_restart():
    with Cluster(3) as cluster:
        for number in (1, 2):
            cluster.kill(number)
        for number in (1, 2):
            cluster.make(number, [1, 2], join=seeds(cluster, 3)).start(wait=False)
            wait_for_line(cluster[number], "node 3, which belongs to a cluster")
        assert "stop all waiting nodes" in cluster[1].log()
        assert "founded cluster" not in cluster[1].log()
        for number in (3, 1, 2):
            cluster.kill(number)
        cluster[1].directives["join"] = seeds(cluster, 2)
        cluster.start(1, 2)
        wait_for_voters(cluster, 1, 2)


def empty_node(cluster, number, founders, **directives):
    cluster.kill(number)
    cluster.make(number, founders, join=seeds(cluster, 1, 2, 3, 4), **directives).start(wait=False)


@pytest.mark.parametrize("last", ["emptied", "deleted"])
def test_nodes_that_are_emptied_in_turn_found_a_cluster_only_after_the_last_one(last, tmp_path):
    limit = tmp_path / "limit"
    limit.write_text("4\n")
    directives = {"node_max_file": limit} if last == "deleted" else {}
    with Cluster(4) as cluster:
        same(cluster.on_leader("SET", "k", "old"), b"OK")
        for number in (1, 2, 3):
            cluster.kill(number)
        for number in (1, 2, 3):
            empty_node(cluster, number, [1, 2, 3], **directives)
            wait_for_line(cluster[number], "Node 4 at")
        cluster.kill(4)
        limit.write_text("3\n")  # One number limits the members, and gives up no data.
        notes = cluster[1].log().count("A new one needs")
        wait_for(lambda: cluster[1].log().count("A new one needs") > notes + 1, SECONDS)
        assert all("no longer waits" not in cluster[number].log() for number in (1, 2, 3))
        if last == "deleted":
            limit.write_text("3 3\n")
        else:
            empty_node(cluster, 4, [1, 2, 3])
        wait_for_voters(cluster, *range(1, 4 if last == "deleted" else 5))
        same(cluster.on_leader("GET", "k"), None)


def test_empty_nodes_join_the_cluster_that_a_former_member_has_recovered():
    with Cluster(4) as cluster:
        same(cluster.on_leader("SET", "k", "old"), b"OK")
        cluster.wait_until_equal()
        for number in (1, 2, 3):
            cluster.kill(number)
        for number in (1, 2, 3):
            empty_node(cluster, number, [1, 2, 3])
            wait_for_line(cluster[number], "Node 4 at")
        cluster.kill(4)
        run(ADMIN, "recover", "--dir", cluster[4].data, "--force")
        cluster.start(4)
        wait_for_voters(cluster, 1, 2, 3, 4)
        same(cluster.on_leader("GET", "k"), b"old")
        assert all("no longer waits" not in cluster[number].log() for number in (1, 2, 3))


def test_empty_nodes_join_a_restored_cluster_whose_log_is_behind_the_one_that_they_have_met(
        tmp_path):
    with Cluster(3, count=4) as cluster:
        same(cluster.on_leader("SET", "k", "old"), b"OK")
        run(ADMIN, "backup", "-u", f"redis://{cluster.address(1)}", tmp_path / "backup")
        for number in (2, 3, 1, 2, 3, 1):
            cluster.transfer(number)
        for number in (2, 3):
            cluster.kill(number)
        for number in (2, 3):
            empty_node(cluster, number, [1, 2, 3])
            wait_for_line(cluster[number], "node 1, which belongs to a cluster")
        cluster.kill(1)
        shutil.rmtree(cluster[1].data)
        run(ADMIN, "restore", tmp_path / "backup", "--dir", cluster[1].data)
        cluster.start(1)
        wait_for_voters(cluster, 1, 2, 3)
        same(cluster.on_leader("GET", "k"), b"old")


def test_a_node_that_has_met_a_cluster_prevents_the_founding_of_another_one():
    with Cluster(1, count=3) as cluster:
        waiting = cluster.make(3, [2, 3], join=seeds(cluster, 1), shards=2)  # It cannot join.
        waiting.start(wait=False)
        wait_for_line(waiting, "Node 1 at")
        cluster.kill(1)
        for founders, directives in (([2, 3], {}), ([2], {"join": seeds(cluster, 3)})):
            founder = cluster.make(2, founders, shards=2, **directives)
            founder.start(wait=False)
            wait_for_line(founder, "has met an older cluster")
            assert "founded cluster" not in founder.log()
            cluster.kill(2)


@pytest.mark.parametrize("number, directives, text", [
    (2, {"cluster_secret": "typo"}, "different cluster-secret"),
    (2, {"memory_only": "yes"}, "memory-only must be the same"),
    (1, {}, "another node has the same number"),
], ids=["secret", "mode", "number"])
def test_no_cluster_is_founded_beside_a_seed_that_refuses(number, directives, text):
    with Cluster(1) as old, Cluster(1, count=2, start=False) as new:
        founder = new.make(number, [number], join=seeds(old, 1), **directives)
        founder.start(wait=False)
        wait_for_line(founder, text)
        assert "founded cluster" not in founder.log()


def test_a_founder_dials_its_seeds_again_after_a_pause(tmp_path):
    limit = tmp_path / "limit"
    with Cluster(1, count=2, start=False) as cluster:
        founder = cluster.make(2, [2], join=seeds(cluster, 1), node_max_file=limit)
        founder.start(wait=False)
        wait_for_line(founder, "of the directive join")  # The seed is down.
        cluster.pause(2)
        cluster.start(1)
        cluster.pause(1)
        limit.write_text("1\n")
        time.sleep(1.5)  # The founder dials each second.
        notes = founder.log().count("A new one needs")
        cluster.resume(2)
        wait_for(lambda: founder.log().count("A new one needs") > notes, SECONDS)
        assert "founded cluster" not in founder.log()


def test_a_cluster_is_founded_although_handshakes_take_long_and_begin_at_different_times():
    with Cluster(3, start=False, has_links=True) as cluster:
        for way in itertools.permutations((1, 2, 3), 2):
            cluster.links.slow(*way, 0.55)
        for number in (2, 1):
            cluster[number].start(wait=False)
        wait_for_line(cluster[1], "link established")
        cluster[3].start(wait=False)
        wait_for_line(cluster[1], "founded cluster")


def test_a_waiting_node_does_not_wait_for_a_member_that_was_removed(tmp_path):
    limit = tmp_path / "limit"
    limit.write_text("2\n")
    with Cluster(2, count=3, node_max_file=limit) as cluster:
        cluster.transfer(1)
        join(cluster, 3, 1)
        wait_for_line(cluster[3], "Node 2 at")
        limit.write_text("1\n")
        wait_for_voters(cluster, 1)
        cluster.kill(2)
        time.sleep(2)  # The node dials each second.
        cluster.kill(1)
        cluster.make(1, [1], join=seeds(cluster, 3)).start(wait=False)
        wait_for_line(cluster[1], "founded cluster")


def test_an_old_answer_of_an_empty_seed_permits_no_founding(tmp_path):
    limit = tmp_path / "limit"
    limit.write_text("3\n")
    with Cluster(1, count=3, start=False) as cluster:
        join(cluster, 2, 1)
        founder = cluster.make(1, [1], join=seeds(cluster, 2), node_max_file=limit)
        founder.start(wait=False)
        wait_for_line(founder, "node 2, which belongs to no cluster")
        cluster.kill(2)  # It may return with another volume.
        notes = founder.log().count("A new one needs")
        wait_for(lambda: founder.log().count("A new one needs") > notes, SECONDS)
        limit.write_text("2\n")
        wait_for_line(founder, "Node 2 may have the data")
        assert "founded cluster" not in founder.log()


def test_no_cluster_is_founded_until_each_node_that_may_have_data_has_answered(tmp_path):
    limit = tmp_path / "limit"
    with Cluster(1, count=2, start=False) as cluster:
        founder = cluster.make(1, [1], join=seeds(cluster, 2), node_max_file=limit)
        founder.start(wait=False)
        wait_for_line(founder, "has the number of nodes")
        limit.write_text("1 2\n")
        wait_for_line(founder, "Node 2 may have the data")
        limit.write_text("2\n")
        join(cluster, 2, 1)
        wait_for_voters(cluster, 1, 2)


def test_a_cluster_is_founded_when_the_silent_node_can_no_longer_have_data(tmp_path):
    limit = tmp_path / "limit"
    limit.write_text("1 2\n")
    with Cluster(1, count=2, start=False) as cluster:
        founder = cluster.make(1, [1], join=seeds(cluster, 2), node_max_file=limit)
        founder.start(wait=False)
        wait_for_line(founder, "Node 2 may have the data")
        limit.write_text("1\n")
        wait_for_line(founder, "founded cluster")


@pytest.mark.parametrize("text", ["1 x\n", "1 0\n", "1 1 2\n", "1 1 1 1\n", "1 1 \n"])
def test_no_cluster_is_founded_with_an_invalid_further_number(tmp_path, text):
    limit = tmp_path / "limit"
    limit.write_text(text)
    with Cluster(1, count=2, start=False) as cluster:
        founder = cluster.make(1, [1], join=seeds(cluster, 2), node_max_file=limit)
        founder.start(wait=False)
        wait_for_line(founder, "None is founded until")


def test_a_node_without_its_log_invites_nobody_and_the_logs_name_the_remedy():
    with Cluster(2) as cluster:
        for number in (1, 2):
            cluster.kill(number)
        shutil.rmtree(os.path.join(cluster[2].data, "wal"))
        cluster[2].may_quarantine = True
        cluster.start(2)
        cluster.make(1, [1, 2]).start(wait=False)
        wait_for(lambda: "Formation:" in cluster[1].log() or
                 "Node 2 belongs to one, but has no log" in cluster[1].log(), SECONDS)
        assert "Formation:" not in cluster[1].log()
        wait_for_line(cluster[2], "has received no log")
        cluster.kill(2)
        cluster.make(2, [1, 2]).start(wait=False)
        wait_for_voters(cluster, 1, 2)


def test_a_waiting_node_loads_a_renewed_certificate_for_all_its_ports():
    def tls(name):
        return {"tls_cluster": "yes", "tls_ca_cert_file": files["ca.crt"],
                "tls_cert_file": files[f"{name}.crt"], "tls_key_file": files[f"{name}.key"]}

    with Certificates() as files, Cluster(1, count=2, start=False) as cluster:
        files.make("first")
        files.make("second", days=(-2, -1))
        cluster.make(1, [], **tls("first")).start()
        port, = free_ports(1)
        join(cluster, 2, 1, http_port=port, http_tls="yes", **tls("second"))
        wait_for_line(cluster[1], "certificate has expired")
        files.make("second")
        wait_for(lambda: "joined the existing cluster" in cluster[2].log(), 20, "the renewal")
        wait_for_line(cluster[2], "Ready to accept")
        with Client(port, tls=files.context("first")) as client:
            same(name_of_server(client), "second")


def test_a_node_that_was_first_started_without_join_is_refused_unless_it_has_members():
    with Cluster(1, count=2, start=False) as cluster:
        first = cluster.make(1, [])
        first.start().stop()
        first.directives["join"] = seeds(cluster, 2)
        with pytest.raises(StartFailed, match="empty directory"):
            first.start()
        del first.directives["join"]
        cluster.start(1)
        join(cluster, 2, 1)
        wait_for_voters(cluster, 1, 2)
        first.directives["join"] = seeds(cluster, 2)
        cluster.restart(1, hard=False)
        same(cluster.on_leader("SET", "k", "v"), b"OK")


def test_a_node_with_another_secret_or_other_shards_does_not_join_and_logs_why():
    with Cluster(1, count=3) as cluster:
        join(cluster, 2, 1, cluster_secret="another")
        join(cluster, 3, 1, shards=2)
        wait_for_line(cluster[2], "different cluster-secret")
        wait_for_line(cluster[3], "the cluster has 1")
        same({number: member["role"] for number, member in cluster.members().items()},
             {1: b"voter", 3: b"joining"})


@pytest.mark.parametrize("directives, text", [
    ({"node": 0}, "join: needs the directive node"),
    ({"cluster_secret": ""}, "join: needs a cluster-secret"),
    ({"join": "1=127.0.0.1:1"}, "expected up to 64 of host:port"),
    ({"join": "192.0.2.1:1"}, "set bind or cluster-announce-ip"),
], ids=["number", "secret", "syntax", "address"])
def test_a_start_that_could_never_join_is_refused(directives, text):
    with Cluster(1, start=False) as cluster, pytest.raises(StartFailed, match=text):
        cluster.make(1, [], **{"join": "127.0.0.1:1"} | directives).start()
