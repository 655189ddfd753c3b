"""A node has applied writes that the majority has lost (raft/core/DIVERGENCE.md). It takes the
state of the cluster, or serves nothing and says why."""

import contextlib
import os
import shutil

import pytest

from admin import admin, url
from cluster import Cluster
from power_cut import PowerDisk
from quoin import E, ask, asks, flush, same, shard_of, wait_for
from resp import Error
from web import WebCluster, get

AHEAD, OTHERS = 2, (1, 3)
WARNING = "the history of this node has diverged"
LOST = [f"lost{number}" for number in range(6)]
DIRECTIVES = {"balance_leaders": "no", "flush_age_ms": 3_600_000}


def write(cluster, keys):
    for key in keys:
        same(cluster.on_leader("SET", key, key), b"OK")


def write_and_flush(cluster, keys):
    write(cluster, keys)
    cluster.wait_until_caught_up(AHEAD)
    applied = int(cluster.shard(AHEAD)["applied"])
    with cluster.client(AHEAD) as client:
        same(client("RAFT", "SNAPSHOT"), b"OK")
    wait_for(lambda: int(cluster.shard(AHEAD)["mark"]) >= applied, what="the flush")


def own_keys(cluster, number):
    """What this node has itself, or None if it serves none of its data."""
    keys = ["kept", *LOST, *(f"new{number}" for number in range(9))]
    with cluster.client(number) as client:
        same(client("READONLY"), b"OK")
        values = client("MGET", *keys)
    return None if isinstance(values, Error) else [value.decode() for value in values if value]


def copy_directories(cluster):
    for number in OTHERS:
        shutil.copytree(cluster[number].data, os.path.join(cluster.directory, str(number)))


def restore_directories(cluster):
    for number in OTHERS:
        shutil.rmtree(cluster[number].data)
        shutil.copytree(os.path.join(cluster.directory, str(number)), cluster[number].data)


def check_repair(cluster, new):
    """The node has the data of the others, also as the leader and after a restart."""
    cluster.wait_until_equal(20)
    same(own_keys(cluster, AHEAD), ["kept", *new])
    assert WARNING in cluster[AHEAD].log()
    cluster.restart(AHEAD)
    cluster.transfer(AHEAD)
    same(sorted(cluster.on_leader("KEYS", "*")), [key.encode() for key in ["kept", *new]])


@pytest.mark.parametrize("log_tail, new_count", [
    pytest.param("64mb", 2, marks=pytest.mark.first), (0, 9)])
def test_a_node_that_has_flushed_what_a_power_cut_took_from_the_others(log_tail, new_count):
    with PowerDisk() as disk, \
            Cluster(3, start=False, log_tail=log_tail, **DIRECTIVES) as cluster:
        for number in OTHERS:
            os.mkdir(directory := os.path.join(disk.root, str(number)))
            cluster.make(number, cluster.formed, directory=directory)
        cluster.start_all()
        cluster.transfer(1)
        write(cluster, ["kept"])
        cluster.wait_until_equal()
        cluster.wait_until_stored()
        for number in cluster.servers:
            with cluster.client(number) as client:  # With everysec, a sync might come at any time.
                same(client("CONFIG", "SET", "appendfsync", "no"), b"OK")
        write_and_flush(cluster, LOST)
        for number in (*OTHERS, AHEAD):
            cluster.kill(number)
        disk.cut()
        cluster.start(*OTHERS)
        write(cluster, new := [f"new{number}" for number in range(new_count)])
        cluster.start(AHEAD)
        check_repair(cluster, new)


@contextlib.contextmanager
def majority_with_old_copies(**directives):
    """The copies are from before a restart, so the next leader uses the same term once more."""
    with Cluster(3, **DIRECTIVES, **directives) as cluster:
        write(cluster, ["kept"])
        cluster.wait_until_equal()
        for number in cluster.servers:
            cluster.kill(number)
        copy_directories(cluster)
        cluster.start(*OTHERS)
        cluster.leader()
        cluster.start(AHEAD)
        write_and_flush(cluster, LOST)
        yield cluster


def go_back_without(cluster):
    for number in OTHERS:
        cluster.kill(number)
    restore_directories(cluster)
    cluster.start(*OTHERS)


@pytest.mark.parametrize("log_tail, new_count", [("64mb", 9), (0, 0)])
def test_a_node_whose_entries_have_the_same_indexes_and_terms_as_other_ones(log_tail, new_count):
    with majority_with_old_copies(log_tail=log_tail) as cluster:
        term = cluster.term()
        cluster.kill(AHEAD)
        go_back_without(cluster)
        write(cluster, new := [f"new{number}" for number in range(new_count)])
        cluster.leader()
        if cluster.term() < term:
            pytest.skip("a split vote has given the lost writes a later term")
        cluster.start(AHEAD)
        check_repair(cluster, new)


def changed_keys(cluster, number, position):
    """The keys that CHANGES returns until it has no more, and its last reply."""
    keys = []
    with cluster.client(number) as client:
        while not isinstance(reply := client("CHANGES", position), Error) and reply[1]:
            position, changes = reply
            keys += [command[1].decode() for _, _, command in changes]
    return keys, reply


def test_the_change_stream_of_a_diverged_node_has_no_lost_write():
    with Cluster(3, log_tail=0, **DIRECTIVES) as cluster:
        position, _ = cluster.on_leader("CHANGES", "NOW")
        write(cluster, ["kept"])
        cluster.wait_until_equal()
        cluster.wait_until_stored()
        for number in OTHERS:
            cluster.pause(number)
        copy_directories(cluster)
        cluster.mend()
        write_and_flush(cluster, LOST)
        same(changed_keys(cluster, AHEAD, position)[0], ["kept", *LOST])
        term = cluster.term()
        for number in cluster.servers:
            cluster.kill(number)
        cluster.start(AHEAD)
        same(changed_keys(cluster, AHEAD, position)[0], [])
        cluster.kill(AHEAD)
        restore_directories(cluster)
        cluster.start(*OTHERS)
        while cluster.leader() and cluster.term() <= term:
            cluster.restart(cluster.leader())
        write(cluster, ["new0"])
        cluster.start(AHEAD)
        cluster.wait_until_equal(20)
        assert WARNING in cluster[AHEAD].log()
        keys, reply = changed_keys(cluster, AHEAD, position)
        same(keys, ["kept"])
        assert isinstance(reply, Error) and "GAP" in str(reply), reply


def test_a_running_node_that_cannot_be_repaired_yet_serves_nothing_and_says_why():
    with Cluster(3, forward_timeout=300, **DIRECTIVES) as cluster:
        cluster.transfer(1)
        write(cluster, ["kept"])
        cluster.wait_until_equal()
        cluster.wait_until_stored()
        for number in OTHERS:
            cluster.pause(number)
        copy_directories(cluster)
        cluster.mend()
        write(cluster, LOST)
        cluster.wait_until_caught_up(AHEAD)  # It has applied the writes, and not flushed them.
        term = cluster.term()
        cluster.pause(AHEAD)
        go_back_without(cluster)
        while cluster.leader() and cluster.term() <= term:
            cluster.restart(cluster.leader())
        write(cluster, ["new0"])
        absent = 4 - cluster.leader()
        cluster.kill(absent)
        cluster.resume(AHEAD)
        wait_for(lambda: cluster.raise_if_died() or WARNING in cluster[AHEAD].log(), 30, "the line")
        assert own_keys(cluster, AHEAD) in (None, ["kept", "new0"])
        cluster.start(absent)
        check_repair(cluster, ["new0"])


# --- Transactions ---------------------------------------------------------------------------------

PAIR = [next(key for key in "abcd" if shard_of(key, 2) == shard) for shard in range(2)]


def raise_term(cluster, shard, term):
    while cluster.term(shard) < term:
        cluster.transfer(min(set(cluster.running()) - {cluster.leader(shard)}), shard)
    cluster.wait_until_equal()
    cluster.wait_until_stored()


def wait_for_lost_parts(cluster, expected):
    for number in cluster.running():
        wait_for(lambda: (cluster[number].info()["txn_lost_parts"] != "0") == expected, 30,
                 "the verdict on the transaction")


@pytest.mark.parametrize("kept", [0, 1], ids=["the decision remains", "the finish remains"])
def test_half_a_transaction_is_not_served_until_the_operator_accepts_it(kept):
    """The node that is ahead has the higher term in one shard, and the copies in the other."""
    refusal = E("CLUSTERDOWN A shard has lost its part of a transaction…")
    with WebCluster(3, shards=2, election_timeout=1000, **DIRECTIVES) as cluster:
        same(cluster.on_leader("MSET", PAIR[0], "old", PAIR[1], "old"), b"OK")
        cluster.wait_until_stored()
        for number in OTHERS:
            cluster.pause(number)
        copy_directories(cluster)
        cluster.mend()
        # No term that both histories use may have the same index in both, which is a divergence.
        write(cluster, [f"{{{key}}}other" for key in PAIR] * 30)
        same(cluster.on_leader("MSET", PAIR[0], "new", PAIR[1], "new"), b"OK")
        raise_term(cluster, kept, cluster.term(kept) + 8)
        term = cluster.term(1 - kept)
        cluster.kill(AHEAD)
        go_back_without(cluster)
        cluster.wait_for_leaders()
        raise_term(cluster, 1 - kept, term + 1)
        for number in OTHERS:
            cluster.kill(number)
        cluster.start(AHEAD, 1)
        wait_for_lost_parts(cluster, True)
        cluster.start(3)
        wait_for_lost_parts(cluster, True)
        for number in range(34 if kept else 0):  # The lineage of shard 0 forgets its older terms.
            raise_term(cluster, 0, cluster.term(0) + 1)
            same(cluster.on_leader("CONFIG", "SET", "once-ttl", 1000 + number), b"OK")
        with cluster.client(1) as client:
            flush(client)
        cluster.restart(1)
        wait_for_lost_parts(cluster, True)
        assert f"but shard {1 - kept} has lost the history" in cluster[1].log()
        assert "partial-transactions" in admin("status", "-u", url(cluster[1]), "--json",
                                               code=1).stdout
        for number in cluster.servers:
            with cluster.client(number) as client:
                asks(client, (("MGET", *PAIR), refusal), ("SET k v", refusal))
            same(get(cluster.http_port(number), "/ready").status, 503)
        with cluster.client(3) as client:
            ask(client, "CONFIG SET accept-partial-transactions yes", "OK")
            wait_for_lost_parts(cluster, False)
            asks(client, ("CONFIG SET accept-partial-transactions no", "OK"),
                 (("MGET", PAIR[kept], PAIR[1 - kept]), [b"new", b"old"]))
