"""A request costs at most one node: no leader repeats the request during which its predecessor has
crashed or hung. All other requests are repeated without an error.
"""

import contextlib
import resource

import pytest

from cluster import BROKEN, Cluster
from quoin import Server, same, wait_for
from resp import Error

ENDLESS = ("EVAL", "redis.call('SET', KEYS[1], 1) redis.log(redis.LOG_WARNING, ARGV[1]) "
                   "while true do end", 1, "lost")


def plain_cluster(count=3, **directives):
    return Cluster(count, forward_timeout=60000, **directives)


def expect_aborted(reply):
    assert isinstance(reply, Error) and reply.startswith(b"ABORTED "), reply
    assert reply.endswith(b"nothing was changed"), reply


def roles(cluster):
    leader = cluster.leader()
    return leader, cluster.followers(leader)[0]


def wait_for_line(cluster, number, text):
    wait_for(lambda: text in cluster[number].log(), 60, f"{text!r} in the log")


def expect_service(cluster, numbers):
    for number in numbers:
        with cluster.client(number, timeout=60) as client:
            same(client.pipeline(("SET", "alive", number), ("EXISTS", "lost")), [b"OK", 0])


def send_among_innocents(cluster, origin, requests):
    """Sends the requests between others of the same client, while another client is blocked.
    Returns the last reply to the requests. All other requests must take effect once."""
    with cluster.client(origin, timeout=60) as client, cluster.client(origin, timeout=60) as waiter:
        client("DEL", "n")
        waiter.send("BLPOP", "list", 0)
        around = [("INCR", "n")] * 20
        replies = client.pipeline(*around, *requests, *around)
        same(replies[:20] + replies[-20:], list(range(1, 41)))
        client("RPUSH", "list", "element")
        same(waiter.read(), [b"list", b"element"])
        return replies[-21]


@pytest.mark.first
def test_a_request_that_crashes_the_leader_is_not_repeated():
    with plain_cluster() as cluster:
        for requests in ([("DEBUG", "FAULT", "segv")],
                         [("MULTI",), ("SET", "lost", 1), ("DEBUG", "FAULT", "stack", "HELPER"),
                          ("EXEC",)]):
            leader, origin = roles(cluster)
            expect_aborted(send_among_innocents(cluster, origin, requests))
            assert cluster[leader].wait_until_ended(60) != 0
            assert f"node {origin} has forwarded the request" in cluster[leader].log()
            expect_service(cluster, cluster.followers(leader))
            cluster.start_all()


def test_a_request_that_hangs_the_leader_is_not_repeated():
    with plain_cluster(busy_max=500, shards=2) as cluster:
        leader, origin = roles(cluster)
        expect_aborted(send_among_innocents(cluster, origin, [("DEBUG", "FAULT", "hang")]))
        expect_service(cluster, cluster.followers(leader))
        assert "(debug) has blocked the event loop" in cluster[leader].log()


def test_slow_requests_that_hang_the_leader_together_do_not_hang_the_next_one():
    with plain_cluster(busy_max=2000) as cluster:
        leader, origin = roles(cluster)
        with cluster.client(origin, timeout=60) as client:
            # Each request is shorter than half of busy-max. The last one lets the leader hang on.
            replies = client.pipeline(*[("DEBUG", "SLEEP", 0.7)] * 2, ("DEBUG", "FAULT", "hang"))
            expect_aborted(replies[1])
            expect_aborted(replies[2])
        expect_service(cluster, cluster.followers(leader))


def test_a_leader_stops_although_a_request_hangs_on_a_helper_thread():
    with plain_cluster() as cluster:
        leader, origin = roles(cluster)
        with cluster.client(origin, timeout=60) as client:
            client.send("DEBUG", "FAULT", "hang", "HELPER")
            wait_for_line(cluster, leader, "(debug) has been running for")
            cluster[leader].process.terminate()
            expect_aborted(client.read())
        same(cluster[leader].wait_until_ended(60), 0)
        expect_service(cluster, cluster.followers(leader))


def test_a_request_that_kills_nodes_without_a_notice_costs_two_of_them():
    with plain_cluster(5) as cluster:
        for _attempt in range(20):
            # The origin node itself may win the election, and is then the second node that is lost.
            with contextlib.suppress(*BROKEN):
                origin = roles(cluster)[1]
                expect_aborted(send_among_innocents(cluster, origin, [("DEBUG", "FAULT", "kill")]))
                break
            cluster[origin].wait_until_ended(60)
            for number in cluster.servers:
                cluster.kill(number)
            cluster.start_all()
        else:
            raise AssertionError("the origin has won each election")
        wait_for(lambda: sum(map(cluster.runs, cluster.servers)) == 3, 60, "three running nodes")
        expect_service(cluster, filter(cluster.runs, cluster.servers))


def test_a_leader_that_recovers_does_not_forward_the_request_that_hung_it():
    with plain_cluster(busy_max=200) as cluster:
        leader = cluster.leader()
        with cluster.client(leader, timeout=60) as client:
            client.pipeline(("MULTI",), ("SET", "lost", 1), ("DEBUG", "SLEEP", 2))
            client.send("EXEC")
            wait_for_line(cluster, leader, "has blocked the event loop")
            cluster.pause(leader)  # The election may take longer than the request.
            cluster.leader(other_than=leader)
            cluster.resume(leader)
            expect_aborted(client.read())
        expect_service(cluster, cluster.servers)


def start_script(cluster, leader, client, mark, *prefix):
    client.send(*prefix, *ENDLESS, mark)
    wait_for_line(cluster, leader, mark)


def test_a_leader_that_stops_does_not_hand_an_endless_script_on():
    with plain_cluster(busy_reply_threshold=500) as cluster:
        for way in ("signal", "command"):
            leader, origin = roles(cluster)
            with cluster.client(origin, timeout=60) as client, cluster.client(leader) as admin:
                start_script(cluster, leader, client, f"script before the {way}", "ONCE", way)
                if way == "signal":
                    cluster[leader].process.terminate()
                else:
                    admin.send("SHUTDOWN", "NOSAVE")
                expect_aborted(client.read())
                same(cluster[leader].wait_until_ended(60), 0)
            expect_service(cluster, cluster.followers(leader))
            cluster.start_all()


def test_a_leader_that_stops_lets_a_short_script_end():
    script = "redis.log(redis.LOG_WARNING, 'short script') for i = 1, 1e7 do end " \
             "return redis.call('INCR', KEYS[1])"
    with plain_cluster() as cluster:
        leader, origin = roles(cluster)
        with cluster.client(origin, timeout=60) as client:
            client.send("EVAL", script, 1, "n")
            wait_for_line(cluster, leader, "short script")
            same(cluster[leader].stop(), 0)
            same(client.read(), 1)


def expect_no_repeat_after_transfer(cluster, node, client, to):
    """`node` executes the endless script of the client when node `to` becomes the leader."""
    def poison_requests():
        return cluster[node].log().count("has been running for")
    before = poison_requests()
    client.send("EXEC")
    wait_for(lambda: poison_requests() > before, 60, "a poison request")
    cluster.transfer(to)
    expect_aborted(client.read())
    expect_service(cluster, cluster.servers)


def test_an_endless_script_ends_with_the_leadership_of_its_node():
    with plain_cluster(busy_reply_threshold=100) as cluster:
        for is_forwarded in (True, False):
            leader, origin = roles(cluster)
            with cluster.client(origin if is_forwarded else leader, timeout=60) as client:
                client.pipeline(("MULTI",), (*ENDLESS, "in a transaction"))
                expect_no_repeat_after_transfer(cluster, leader, client, origin)
        replica = roles(cluster)[1]
        with cluster.client(replica, timeout=60) as client:
            cluster.wait_until_caught_up(replica)
            client.pipeline(("READONLY",), ("MULTI",), ("EVAL_RO", "while true do end", 1, "k"))
            expect_no_repeat_after_transfer(cluster, replica, client, replica)


def test_a_single_node_stops_during_an_endless_script():
    with Server(busy_reply_threshold=100) as server, server.client() as client:
        client.send(*ENDLESS, "endless script")
        wait_for(lambda: "endless script" in server.log(), 60, "the script")
        same(server.stop(), 0)
        assert client.is_closed()
        with server.start().client() as later:
            same(later("EXISTS", "lost"), 0)


def test_a_single_node_stops_during_an_endless_script_that_has_locked_all_shards():
    with Server(shards=4, cluster_enabled="no", busy_reply_threshold=100) as server, \
            server.client() as client:
        client.send("EVAL", "redis.call('DBSIZE') " + ENDLESS[1], *ENDLESS[2:], "endless script")
        wait_for(lambda: "endless script" in server.log(), 60, "the script")
        same(server.stop(), 0)
        assert "without an answer" not in server.log()
        with server.start().client() as later:
            same(later("EXISTS", "lost"), 0)


@pytest.fixture(autouse=True)
def no_core_files():
    resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
