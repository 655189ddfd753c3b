"""RAFT and FAILOVER through a follower, which forwards them to the leader.
"""

import pathlib
import signal

import pytest

from cluster import Cluster, shard_line
from preload import preloaded
from quoin import E, ask, asks, same, wait_for

pytestmark = [pytest.mark.quoin_only, pytest.mark.full]


def followers(nodes):
    leader = nodes.leader()
    nodes.wait_for_leaders()
    return [number for number in nodes.running() if number != leader]


def term(nodes):
    return int(shard_line(nodes.raft(nodes.leader()), 0)["term"])


def add_and_remove_a_node(cluster_enabled):
    with Cluster(3, count=4, cluster_enabled=cluster_enabled) as nodes:
        origin = followers(nodes)[0]
        nodes.make(4, [1, 2, 3, 4]).start(wait=False)
        with nodes[origin].client() as client:
            ask(client, f"RAFT ADD 4 {nodes.address(4)}@{nodes.peer_port(4)}", "OK")
            nodes.wait_for_role(4, b"voter")
        nodes.wait_for_answers(4)
        with nodes[4].client() as client:  # A node can request its own removal.
            ask(client, "RAFT REMOVE 4", "OK")
        nodes.wait_for_role(4, None)


def test_a_follower_adds_and_removes_a_node():
    add_and_remove_a_node("no")


def test_a_follower_adds_and_removes_a_node_although_clients_are_redirected():
    add_and_remove_a_node("yes")


def test_a_transfer_through_a_follower_replies_ok_and_happens_once():
    with Cluster(3) as nodes:
        for _round in range(3):
            for command in ("RAFT TRANSFER 0 {to}", "RAFT TRANSFER {to}",
                            "FAILOVER TO 127.0.0.1 {port}"):
                for origin in (0, 1):  # The origin node is the next leader, or stays a follower.
                    others, before = followers(nodes), term(nodes)
                    to = others[0]
                    with nodes[others[origin]].client() as client:
                        ask(client, command.format(to=to, port=nodes.port(to)), "OK")
                        wait_for(lambda: nodes.leader() == to, what=f"the leadership of node {to}")
                        ask(client, "SET a 1", "OK")
                    same(term(nodes), before + 1)


def test_the_reply_to_a_transfer_arrives_before_the_next_leader_is_elected():
    with preloaded("preempted_sender.so", "PREEMPTED_SENDER", has_links=False) as (nodes, rules):
        for origin in (0, 1, 0, 1):
            others, rule = followers(nodes), pathlib.Path(rules[nodes.leader()])
            with nodes[others[origin]].client() as client:
                ask(client, "SET a 1", "OK")
                rule.touch()
                ask(client, f"RAFT TRANSFER 0 {others[0]}", "OK")
                rule.unlink()
            wait_for(lambda: nodes.leader() == others[0], what="the new leadership")


def test_a_change_is_not_repeated_at_the_next_leader():
    with Cluster(3) as nodes:
        def fail_over_while_the_leader_is_frozen():
            origin, leader = followers(nodes)[0], nodes.leader()
            with nodes[origin].client() as client:
                client("RAFT", "REMOVE", 9)  # The origin node has entered at the leader afterwards.
                nodes[leader].process.send_signal(signal.SIGSTOP)
                try:
                    reply = client("FAILOVER")
                finally:
                    nodes[leader].process.send_signal(signal.SIGCONT)
            return reply.startswith(b"INDETERMINATE")
        # On a slow machine, the next leader may be elected before the command is sent.
        assert any(fail_over_while_the_leader_is_frozen() for _attempt in range(3))


def test_a_forwarded_change_keeps_its_order_and_needs_permission():
    with Cluster(3) as nodes:
        with nodes[followers(nodes)[0]].client() as client:
            replies = client.pipeline(("INCR", "n"), ("RAFT", "REMOVE", 9), ("INCR", "n"))
            same([replies[0], bytes(replies[1]), replies[2]], [1, b"ERR node 9 is not a member", 2])
            asks(client, ("ACL SETUSER reader on nopass +@read", "OK"), ("AUTH reader x", "OK"),
                 ("RAFT REMOVE 9", E("NOPERM…")))
