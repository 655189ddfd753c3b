"""Requests that a leader has executed, but whose log entries are lost with its leadership.

The leader is isolated, and a client that is connected to it changes a key. The other nodes elect a
leader, whose log does not contain this change. When the network works again, the old leader sends
the request to the new one.
"""

import contextlib
import time

from cluster import Cluster
from quoin import Server, same, wait_for
from resp import NULL_ARRAY, encode

PATIENCE = 20  # seconds for one reply; it only ends a test that has failed


def lose_leadership(cluster, leader):
    """Isolates the leader until another node leads."""
    cluster.leader(other_than=leader)
    cluster.links.heal()


def test_input_after_a_protocol_error_is_not_read_while_earlier_replies_are_missing():
    """After CONFIG SET, the refused request could be parsed. The script blocks shard 1, because
    CONFIG SET needs shard 0."""
    with Cluster(3, has_links=True, shards=2, io_threads=2, proto_max_bulk_len="1mb",
                 busy_reply_threshold=0) as cluster:
        follower = cluster.followers(cluster.leader(shard=1))[0]
        client, admin = (cluster.client(follower, timeout=PATIENCE) for _ in range(2))
        large = encode("SET", "large", "x" * ((1 << 20) + 1))
        client.send_raw(encode("EVAL", "while true do end", 1, "a") + large[:100])
        wait_for(lambda: b"cmd=eval" in admin("CLIENT", "LIST"), what="the script")
        same(admin("CONFIG", "SET", "proto-max-bulk-len", "2mb"), b"OK")
        client.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            client.send_raw(large[100:])
        wait_for(lambda: admin("SCRIPT", "KILL") == b"OK", PATIENCE, "the end of the script")
        same(admin("EXISTS", "large"), 0)


def test_a_blocking_request_whose_element_was_lost_can_be_unblocked():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=PATIENCE) as blocked, \
                cluster.client(leader) as pusher, cluster.client(leader) as admin:
            numbers = blocked("CLIENT", "ID"), pusher("CLIENT", "ID")
            blocked.send("BLPOP", "list", 0)
            wait_for(lambda: cluster.info(leader)["blocked_requests"] == "1", what="the client")
            cluster.links.isolate(leader)
            pusher.send("RPUSH", "list", "lost")
            wait_for(lambda: cluster.info(leader)["blocked_requests"] == "0", what="the element")
            same(admin("CLIENT", "KILL", "ID", numbers[1]), 1)  # RPUSH is not sent again
            lose_leadership(cluster, leader)
            wait_for(lambda: admin("CLIENT", "UNBLOCK", numbers[0]) == 1, PATIENCE, "the repeat")
            same(blocked.read(), NULL_ARRAY)


def test_a_blocked_request_keeps_its_deadline_if_its_element_was_lost():
    timeout = 5
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=PATIENCE) as blocked:
            blocked.send("BLPOP", "list", timeout)
            wait_for(lambda: cluster.info(leader)["blocked_requests"] == "1", what="the client")
            time.sleep(timeout - 1)  # most of the timeout
            cluster.links.isolate(leader)
            with cluster.client(leader) as pusher, cluster.client(leader) as killer:
                number = pusher("CLIENT", "ID")
                pusher.send("RPUSH", "list", "lost")
                wait_for(lambda: cluster.info(leader)["blocked_requests"] == "0",
                         what="the element")
                same(killer("CLIENT", "KILL", "ID", number), 1)  # RPUSH is not sent again
            lose_leadership(cluster, leader)
            begin = time.monotonic()
            same(blocked.read(), NULL_ARRAY)
            seconds = time.monotonic() - begin
            assert seconds < timeout - 2, f"the client has waited for another {seconds:.1f} s"


def test_a_read_behind_a_lost_write_is_executed_again():
    """Otherwise two clients that each set a key and then read the key of the other might both find
    nothing."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=PATIENCE) as client:
            same(client("SET", "{t}theirs", "old"), b"OK")
            cluster.links.isolate(leader)
            client.send("SET", "{t}mine", 1)
            client.send("GET", "{t}theirs")
            new = cluster.leader(other_than=leader)
            with cluster.client(new, timeout=PATIENCE) as other:
                same(other("SET", "{t}theirs", "new"), b"OK")
                same(other("GET", "{t}mine"), None)
            cluster.links.heal()
            same([client.read(), client.read()], [b"OK", b"new"])


def test_a_lost_reply_does_not_wait_for_a_blocked_request_behind_it():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=PATIENCE) as client:
            same(client("RPUSH", "list", "first"), 1)
            cluster.links.isolate(leader)
            client.socket.sendall(encode("INCR", "number") + encode("BLPOP", "list", 0))
            new = cluster.leader(other_than=leader)
            with cluster.client(new, timeout=PATIENCE) as other:
                same(other("LPOP", "list"), b"first")
                cluster.links.heal()
                same(client.read(), 1)
                same(other("RPUSH", "list", "second"), 1)
                same(client.read(), [b"list", b"second"])


def test_a_migration_is_not_repeated_if_its_deletes_were_lost():
    with Cluster(3, has_links=True) as cluster, Server() as target, target.client() as at_target:
        leader = cluster.leader()
        with cluster.client(leader, timeout=PATIENCE) as client:
            same(client("SET", "key", "old"), b"OK")
            cluster.links.isolate(leader)
            client.send("MIGRATE", "127.0.0.1", target.port, "key", 0, 5000, "REPLACE")
            wait_for(lambda: at_target("GET", "key") == b"old", what="the key")
            same(at_target("SET", "key", "new"), b"OK")
            lose_leadership(cluster, leader)
            reply = client.read()
            assert reply.startswith(b"INDETERMINATE "), reply
            same(client("GET", "key"), b"old")
            same(at_target("GET", "key"), b"new")
