"""WAIT and WAITAOF: what is held by how many disks and nodes."""

import time

import pytest

from cluster import Cluster
from quoin import E, Server, ask, asks, parse_info, same, wait_for

NOT_INT = E("ERR value is not an integer or out of range")
NOT_A_TIMEOUT = E("ERR timeout is not an integer or out of range")
NEGATIVE = E("ERR timeout is negative")
HOUR = 3600 * 1000


def replicas_of(server):
    return 2 if server.companions else 0


def syncs(client):
    return int(parse_info(client("INFO", "persistence"))["wal_syncs"])


@pytest.mark.single_node("The node is a member of a cluster")
def test_wait_counts_no_replicas_on_a_single_node(r):
    asks(r, ("SET k v", "OK"), ("WAIT 0 100", 0), ("WAIT -1 0", 0), ("WAIT 0 0", 0))
    begin = time.monotonic()
    ask(r, "WAIT 1 200", 0)
    assert 0.15 < time.monotonic() - begin < 5


def test_wait_refuses_bad_arguments(r):
    asks(r, ("WAIT x y", NOT_INT), ("WAIT 1 x", NOT_A_TIMEOUT), ("WAIT 0 -1", NEGATIVE),
         ("WAIT 1 9223372036854775807", E("ERR timeout is out of range")),
         ("WAITAOF 0 1 9223372036854775807", E("ERR timeout is out of range")),
         ("WAIT 1", E("ERR wrong number of arguments for 'wait' command")))


@pytest.mark.quoin_only
def test_waitaof_refuses_bad_arguments(r):
    range_error = E("ERR value is out of range, value must between 0 and 1")
    asks(r, ("WAITAOF x 0 0", NOT_INT), ("WAITAOF 2 0 0", range_error),
         ("WAITAOF -1 0 0", range_error), ("WAITAOF 0 x 0", NOT_INT),
         ("WAITAOF 0 -1 0", E("ERR value is out of range, must be positive")),
         ("WAITAOF 0 0 x", NOT_A_TIMEOUT), ("WAITAOF 0 0 -1", NEGATIVE),
         ("WAITAOF 0 0", E("ERR wrong number of arguments for 'waitaof' command")))


@pytest.mark.quoin_only
@pytest.mark.single_node("The node is a member of a cluster")
def test_an_acknowledged_write_is_on_the_disk_already_with_appendfsync_always():
    with Server(appendfsync="always") as server, server.client() as client:
        asks(client, ("SET k v", "OK"), ("WAITAOF 0 0 0", [1, 0]), ("WAITAOF 1 0 0", [1, 0]))


@pytest.mark.quoin_only
@pytest.mark.single_node("The node is a member of a cluster")
def test_waitaof_syncs_writes_that_appendfsync_leaves_unsynced():
    with Server(appendfsync="no") as server, server.client() as client:
        ask(client, "WAITAOF 1 0 5000", [1, 0])
        for number in range(3):
            asks(client, (f"SET k {number}", "OK"), ("WAITAOF 0 0 0", [0, 0]))
            before = syncs(client)
            ask(client, "WAITAOF 1 0 5000", [1, 0])
            assert syncs(client) > before
            ask(client, "WAITAOF 0 0 0", [1, 0])


@pytest.mark.quoin_only
@pytest.mark.single_node("The node is a member of a cluster")
def test_waitaof_covers_the_earlier_writes_of_its_pipeline():
    for count in (1, 4):
        with Server(appendfsync="no", shards=count) as server, server.client() as client:
            requests = [("SET", f"k{number}", number) for number in range(200)]
            replies = client.pipeline(*requests, ("WAITAOF", 1, 0, 0), ("GET", "k7"),
                                      ("WAITAOF", 0, 0, 0))
            same(replies[:200], [b"OK"] * 200)
            same(replies[200:], [[1, 0], b"7", [1, 0]])
            server.kill()
            server.start()
            with server.client() as after:
                same(after.pipeline(*[("GET", f"k{number}") for number in range(200)]),
                     [b"%d" % number for number in range(200)])


@pytest.mark.quoin_only
def test_waitaof_gives_up_in_time(server, r):
    asks(r, ("SET k v", "OK"), (("WAITAOF", 1, replicas_of(server), 0), [1, replicas_of(server)]))
    begin = time.monotonic()
    ask(r, "WAITAOF 1 3 200", [1, replicas_of(server)])
    assert 0.15 < time.monotonic() - begin < 5
    asks(r, ("WAIT 3 1", replicas_of(server)), ("PING", "PONG"))


@pytest.mark.quoin_only
@pytest.mark.single_node("The node is a member of a cluster")
def test_inside_a_transaction_nothing_waits_and_nothing_of_it_is_held():
    with Server(appendfsync="no") as server, server.client() as client:
        ask(client, "WAITAOF 1 0 0", [1, 0])
        asks(client, ("MULTI", "OK"), ("WAITAOF 1 5 0", "QUEUED"), ("WAIT 5 0", "QUEUED"),
             ("SET k v", "QUEUED"), ("WAITAOF 1 5 0", "QUEUED"), ("WAIT 5 0", "QUEUED"))
        ask(client, "EXEC", [[1, 0], 0, "OK", [0, 0], 0])


def test_a_waiting_client_counts_as_blocked_and_can_be_unblocked(server):
    with server.client() as waits, server.client() as other:
        for words, reply in ((("TIMEOUT",), replicas_of(server)), ((), replicas_of(server)),
                             (("ERROR",), b"UNBLOCKED client unblocked via CLIENT UNBLOCK")):
            number = waits("CLIENT", "ID")
            waits.send("WAIT", 3, HOUR)
            wait_for(lambda: parse_info(other("INFO", "clients"))["blocked_clients"] == "1", 5,
                     "a blocked client")
            assert not waits.has_input()
            ask(other, ("CLIENT", "UNBLOCK", number) + words, 1)
            same(waits.read(), reply)
            ask(other, ("CLIENT", "UNBLOCK", number), 0)
        same(parse_info(other("INFO", "clients"))["blocked_clients"], "0")


def test_a_client_that_disconnects_while_it_waits_is_removed(server):
    with server.client() as other:
        waits = server.client()
        waits.send("WAIT", 3, HOUR)
        wait_for(lambda: parse_info(other("INFO", "clients"))["blocked_clients"] == "1", 5,
                 "a blocked client")
        waits.close()
        wait_for(lambda: parse_info(other("INFO", "clients"))["blocked_clients"] == "0", 5,
                 "its end")
        ask(other, "PING", "PONG")


@pytest.mark.quoin_only
def test_other_voters_are_counted_when_their_logs_hold_it():
    with Cluster(3, shards=2, cluster_enabled="yes") as cluster:
        leader = cluster.leader()
        others = [number for number in cluster.servers if number != leader]
        with cluster[leader].client() as client:
            moved = client("SET", "k", "v")
            if moved == b"OK":
                assert client("WAIT", 1, 5000) >= 1
            asks(client, ("WAIT 2 5000", 2), ("WAITAOF 1 2 5000", [1, 2]))
            cluster.pause(others[0])
            asks(client, ("SET k w", moved), ("WAIT 1 5000", 1), ("WAITAOF 1 1 5000", [1, 1]),
                 ("WAIT 2 300", 1), ("WAITAOF 1 2 300", [1, 1]))
            client.send("WAIT", 2, HOUR)
            cluster.resume(others[0])
            same(client.read(), 2)


@pytest.mark.quoin_only
def test_shards_that_a_connection_did_not_write_to_do_not_matter():
    """Of a shard that is led elsewhere now, this node cannot tell who holds what."""
    with Cluster(3, shards=2, cluster_enabled="yes") as cluster:
        leader = cluster.leader()
        cluster.transfer(leader, shard=1)
        with cluster[leader].client() as client:
            same(client("SET", "k", "v"), b"OK")  # of shard 0
            cluster.transfer(cluster.followers(leader)[0], shard=1)
            same(client("WAIT", 2, 5000), 2)
