"""The modes with a follower themselves (lib/follower.py), and what only they can show."""

import signal
import socket
import time

import pytest

from cluster import shard_line
from quoin import E, Server, ask, asks, free_port, same

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(direct=None, follower="first")]


def leaders(server, count):
    return [int(shard_line(server.info("raft"), shard)["leader"]) for shard in range(count)]


def test_other_nodes_lead_also_after_a_restart_and_end_with_the_server():
    with Server(shards=2) as server:
        same(leaders(server, 2), [2, 3])
        before = [node.pid for node in server.nodes]
        server.restart(hard=True)
        same(leaders(server, 2), [2, 3])
        same(shard_line(server.leader.info("raft"))["role"], "leader")
        assert not set(before) & {node.pid for node in server.nodes}
    assert all(node.process.poll() is not None for node in server.nodes)


def test_a_stall_of_a_leader_causes_no_election():
    with Server(shards=2) as server, server.client() as client:
        server.leader.process.send_signal(signal.SIGSTOP)
        time.sleep(1)
        server.leader.process.send_signal(signal.SIGCONT)
        ask(client, "MSET a 1 b 2", "OK")
        same(leaders(server, 2), [2, 3])


def test_the_crash_of_another_node_is_noticed():
    with Server() as server:
        server.leader.process.kill()
        server.leader.process.wait()
        assert server.has_died()


def test_a_start_is_repeated_if_the_port_of_another_node_is_taken():
    with socket.create_server(("127.0.0.1", free_port())) as taken, Server(start=False) as server:
        ports = [taken.getsockname()[1]]
        server.companions.free_port = lambda: ports.pop() if ports else free_port()
        with server.start().client() as client:
            ask(client, "SET k v", "OK")


def test_a_follower_queues_a_write_that_its_leader_will_refuse():
    """With more shards, the node would lead some, and refuse the write as soon as they are full."""
    with Server(shards=1) as server, server.client() as r:
        asks(r, ("SET k v", "OK"), ("CONFIG SET maxdata 1", "OK"), ("MULTI", "OK"),
             ("SET {k}x y", "QUEUED"),
             ("EXEC", E("EXECABORT Transaction discarded because of: OOM…")))


def test_commands_for_the_connection_take_effect_after_their_transaction(r, s):
    ask(r, "ACL SETUSER anna on >pw +get ~*", "OK")
    asks(s, ("MULTI", "OK"), ("AUTH anna pw", "QUEUED"), ("SET a 1", "QUEUED"),
         ("EXEC", ["OK", "OK"]), ("SET a 2", E("NOPERM …")), ("GET a", b"1"))
