#!/usr/bin/python3
"""redis-py's RedisCluster against three nodes: what it finds, and how it follows leaders.

Debian's redis-py 4.3 has two defects that end a fail-over of any server with one master, of Redis
too. Both are made good here, for what is tested is the server.

Runs under Debian's own Python, for which python3-redis is installed.
"""

import logging
import time

import pytest
from redis.cluster import ClusterNode, NodesManager, RedisCluster

from cluster import Cluster, shard_line
from quoin import same, wait_for
from resp import Client
from storm import Worker, Workload, nemesis

pytestmark = pytest.mark.quoin_only

logging.disable(logging.CRITICAL)  # it logs what it retries with a traceback


class PatientCluster(RedisCluster):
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
    return PatientCluster(startup_nodes=known, decode_responses=True)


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


class Counting(Worker):
    """Counts up a key through one RedisCluster, which must never raise an error."""

    def __init__(self, nodes):
        super().__init__("counting")
        self.db = connect(nodes)

    def step(self):
        self.db.set("count", self.steps + 1)
        same(self.db.get("count"), str(self.steps + 1))


def come_meanwhile(nodes, writer):
    """Clients that begin while nobody leads, until the writer goes on."""
    count = writer.steps
    while writer.raised is None and writer.steps < count + 3:
        with connect(nodes) as db:
            db.get("count")


@pytest.mark.full
def test_redis_py_writes_through_the_death_of_leaders():
    with Cluster(3, cluster_enabled="yes") as nodes:
        def kill_leader(nodes, killed, _draw):
            writer.wait_for_steps(20)
            nodes.kill(killed)
            come_meanwhile(nodes, writer)
            writer.wait_for_steps(20)
            assert nodes.leader() != killed
            nodes.start(killed)
            nodes.wait_until_caught_up(killed)
        writer = Counting(nodes)
        with Workload(writer) as workload:
            nemesis(nodes, workload, [kill_leader], 3)
        with connect(nodes) as db:
            same(db.get("count"), str(writer.steps))
            same({node.port for node in db.get_primaries()}, {nodes.port(nodes.leader())})


@pytest.mark.full
def test_slots_have_a_master_while_nobody_leads():
    """The node that is asked, as long as requests wait there; then whoever led last."""
    with Cluster(3, cluster_enabled="yes") as nodes:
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
