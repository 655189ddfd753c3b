#!/usr/bin/python3
"""HAProxy distributes clients over all nodes that work, as conf/guide/clients.md says.

Runs under Debian's own Python, for which python3-redis is installed.
"""

import os
import time

import pytest
import redis

import readme
from cluster import Cluster
from programs import Background
from quoin import free_port, parse_info, same, wait_for

pytestmark = pytest.mark.quoin_only

SETTINGS = r"""
defaults
    mode tcp
    timeout connect 1s
    timeout client 60s
    timeout server 60s
"""
PASSWORD = "secret"


def write_settings(nodes, port):
    path = os.path.join(nodes[1].directory, "haproxy.cfg")
    addresses = {f"node{number}": (f"10.0.0.{number}:6379", nodes.address(number))
                 for number in nodes.running()}
    with open(path, "w") as file:
        file.write(SETTINGS + readme.example("listen redis", password=("PASSWORD", PASSWORD),
                                             bind=("bind :6379", f"bind 127.0.0.1:{port}"),
                                             **addresses))
    return path


def write(db, key):
    """Repeats a write until it is acknowledged."""
    def is_acknowledged():
        try:
            return db.set(key, "v")
        except redis.RedisError:
            time.sleep(0.05)  # the time between two attempts of a client
            return False
    wait_for(is_acknowledged, 20, f"the write of {key}")


def test_clients_use_all_nodes_that_work():
    port = free_port()
    with Cluster(3) as nodes:
        leader = nodes.leader()
        admins = {number: nodes[number].client() for number in nodes.running()}
        for admin in admins.values():
            same(admin("CONFIG", "SET", "requirepass", PASSWORD), b"OK")
            same(admin("AUTH", PASSWORD), b"OK")
        with Background("haproxy", "-db", "-f", write_settings(nodes, port)):
            use_all_nodes(nodes, admins, leader, port)


def use_all_nodes(nodes, admins, leader, port):
    with redis.Redis(port=port, password=PASSWORD) as db:
        write(db, "first")
        clients = [redis.Redis(port=port, password=PASSWORD, single_connection_client=True)
                   for _ in range(6)]
        counts = [parse_info(admin("INFO", "clients"))["connected_clients"]
                  for admin in admins.values()]
        same([int(count) > 1 for count in counts], [True] * 3)
        follower = leader % 3 + 1
        same(admins[leader]("RAFT", "TRANSFER", 0, follower), b"OK")
        same([client.incr("n") for client in clients], [1, 2, 3, 4, 5, 6])
        nodes[follower].kill()
        for client in clients:
            write(client, "after the kill")
        same(db.mget("first", "n", "after the kill"), [b"v", b"6", b"v"])
