#!/usr/bin/python3
"""redis-py's RedisCluster against three nodes: what it finds, and how it follows leaders.

Debian's redis-py 4.3 has two defects that end a fail-over of any server with one master, of Redis
too. Both are made good here, for what is tested is the server.

Runs under Debian's own Python, for which python3-redis is installed.
"""

import logging
import os
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from redis.cluster import ClusterNode, NodesManager, RedisCluster  # noqa: E402

from nodes import Nodes, shard_line  # noqa: E402
from quoin import main, same, test, wait_for  # noqa: E402
from resp import Client  # noqa: E402

logging.disable(logging.CRITICAL)  # it logs what it retries with a traceback


class Cluster(RedisCluster):
    """Asked for a node that it has no connection to, redis-py copies its options deeply, the client
    itself among them, whose lock cannot be copied (github.com/redis/redis-py/pull/2377)."""

    def __deepcopy__(self, _memo):
        return self


def with_its_new_role(create):
    """A replica that became the master stays a replica for redis-py, which then finds no master
    (github.com/redis/redis-py/issues/2433)."""
    def create_or_update(self, host, port, role, known):
        node = create(self, host, port, role, known)
        node.server_type = role
        return node
    return create_or_update


NodesManager._get_or_create_cluster_node = with_its_new_role(
    NodesManager._get_or_create_cluster_node)


def connect(nodes):
    known = [ClusterNode("127.0.0.1", nodes.port(number)) for number in nodes.formed]
    return Cluster(startup_nodes=known, decode_responses=True)


def masters(nodes, number):
    """Ranges with the port of their master, as a node tells by SLOTS, by SHARDS and by NODES."""
    with Client(nodes.port(number)) as client:
        slots = [(first, last, owner[1]) for first, last, owner, *_ in client("CLUSTER", "SLOTS")]
        shards = []
        for shard in client("CLUSTER", "SHARDS"):
            shard = dict(zip(shard[::2], shard[1::2]))
            members = [dict(zip(node[::2], node[1::2])) for node in shard[b"nodes"]]
            shards += [(*shard[b"slots"], node[b"port"]) for node in members
                       if node[b"role"] == b"master"]
        lines = [line.split() for line in client("CLUSTER", "NODES").decode().splitlines()]
        owners = [(*map(int, line[8].split("-")), int(line[1].split(":")[1].split("@")[0]))
                  for line in lines if "master" in line[2]]
    return [slots, shards, owners]


class Counting(threading.Thread):
    """Counts up a key through one RedisCluster until it is stopped or something is raised."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.db = connect(nodes)
        self.count = 0
        self.raised = None
        self.stops = False
        self.start()

    def run(self):
        try:
            while not self.stops:
                self.db.set("count", self.count + 1)
                self.count += 1
                same(self.db.get("count"), str(self.count))
        except Exception as error:  # told by go_on and finish: a thread cannot fail a test
            self.raised = error

    def go_on(self):
        goal = self.count + 20
        wait_for(lambda: self.raised or self.count >= goal, 30, "writes to go on")
        assert self.raised is None, f"the client raised {self.raised!r}"

    def finish(self):
        self.stops = True
        self.join(30)
        assert self.raised is None, f"the client raised {self.raised!r}"


def come_meanwhile(nodes, writer):
    """Clients that begin while nobody leads, until the writer goes on."""
    count = writer.count
    while writer.raised is None and writer.count < count + 3:
        with connect(nodes) as db:
            db.get("count")


@test(only="quoin")
def redis_py_writes_through_the_death_of_leaders(_):
    with Nodes(3) as nodes:
        writer = Counting(nodes)
        for _round in range(3):
            writer.go_on()
            killed = nodes.leader()
            nodes[killed].kill()
            come_meanwhile(nodes, writer)
            writer.go_on()
            assert nodes.leader() != killed
            nodes.start(killed)
            nodes.wait_until_alike()
        writer.finish()
        with connect(nodes) as db:
            same(db.get("count"), str(writer.count))
            same({node.port for node in db.get_primaries()}, {nodes.port(nodes.leader())})


@test(only="quoin")
def slots_have_a_master_while_nobody_leads(_):
    """The node that is asked, as long as requests wait there; then whoever led last."""
    with Nodes(3) as nodes:
        led = nodes.leader()
        alone = next(number for number in nodes.formed if number != led)
        same(masters(nodes, alone), [[(0, 16383, nodes.port(led))]] * 3)
        for number in nodes.formed:
            if number != alone:
                nodes[number].kill()
        wait_for(lambda: shard_line(nodes.raft(alone))["leader"] == "0", what="no leader")
        began = time.monotonic()
        shown = masters(nodes, alone)
        if time.monotonic() - began < 4:
            same(shown, [[(0, 16383, nodes.port(alone))]] * 3)
        wait_for(lambda: masters(nodes, alone) == [[(0, 16383, nodes.port(led))]] * 3, 20,
                 "the last leader")


main()
