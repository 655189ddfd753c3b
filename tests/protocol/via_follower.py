#!/usr/bin/env python3
"""The switch --via-follower itself (lib/follower.py), and differences that only it can show."""

import os
import signal
import socket
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from nodes import shard_line  # noqa: E402
from quoin import OPTIONS, E, Server, ask, asks, free_port, main, same, test  # noqa: E402

OPTIONS.via_follower = True


def leaders(server, count):
    return [int(shard_line(server.info("raft"), shard)["leader"]) for shard in range(count)]


@test(only="quoin")
def other_nodes_lead_also_after_a_restart_and_end_with_the_server():
    with Server(shards=2) as server:
        same(leaders(server, 2), [2, 3])
        before = [node.pid for node in server.nodes]
        server.restart(hard=True)
        same(leaders(server, 2), [2, 3])
        same(shard_line(server.leader.info("raft"))["role"], "leader")
        assert not set(before) & {node.pid for node in server.nodes}
    assert all(node.process.poll() is not None for node in server.nodes)


@test(only="quoin")
def a_stall_of_a_leader_causes_no_election():
    with Server(shards=2) as server, server.client() as client:
        server.leader.process.send_signal(signal.SIGSTOP)
        time.sleep(1)
        server.leader.process.send_signal(signal.SIGCONT)
        ask(client, "MSET a 1 b 2", "OK")
        same(leaders(server, 2), [2, 3])


@test(only="quoin")
def the_crash_of_another_node_is_noticed():
    with Server() as server:
        server.leader.process.kill()
        server.leader.process.wait()
        assert server.has_died()


@test(only="quoin")
def a_start_is_repeated_if_the_port_of_another_node_is_taken():
    with socket.create_server(("127.0.0.1", free_port())) as taken, Server(start=False) as server:
        ports = [taken.getsockname()[1]]
        server.companions.free_port = lambda: ports.pop() if ports else free_port()
        with server.start().client() as client:
            ask(client, "SET k v", "OK")


@test(only="quoin")
def a_follower_queues_a_write_that_its_leader_will_refuse():
    """With more shards, the node would lead some, and refuse the write as soon as they are full."""
    with Server(shards=1) as server, server.client() as r:
        asks(r, ("SET k v", "OK"), ("CONFIG SET maxdata 1", "OK"), ("MULTI", "OK"),
             ("SET {k}x y", "QUEUED"),
             ("EXEC", E("EXECABORT Transaction discarded because of: OOM…")))


@test(only="quoin")
def commands_for_the_connection_take_effect_after_their_transaction(r, s):
    ask(r, "ACL SETUSER anna on >pw +get ~*", "OK")
    asks(s, ("MULTI", "OK"), ("AUTH anna pw", "QUEUED"), ("SET a 1", "QUEUED"),
         ("EXEC", ["OK", "OK"]), ("SET a 2", E("NOPERM …")), ("GET a", b"1"))


main()
