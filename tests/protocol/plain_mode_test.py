"""Plain mode with three nodes: each of them describes itself as the one Redis that clients expect.

forwarding_test.py tests that each node also executes all requests.
"""

import pytest

from cluster import Cluster, fields, info_of, shard_line
from quoin import E, asks, same, wait_for
from resp import Client

pytestmark = pytest.mark.quoin_only

NO_CLUSTER = E("ERR This instance has cluster support disabled")


def lag(info, role):
    """Of the replicas, as INFO and ROLE report it."""
    offset = int(info["master_repl_offset"])
    found = [offset - int(fields(info[f"slave{i}"])["offset"]) for i in (0, 1)]
    return max(found + [role[1] - int(replica[2]) for replica in role[2]])


def test_every_node_is_the_master():
    with Cluster(3, shards=2) as nodes:
        for i in range(10):
            same(nodes.on_leader("SET", f"key{i}", "v", "EX", 1000), b"OK")
        nodes.wait_until_equal()
        for number in nodes.running():
            others = sorted(nodes.port(other) for other in nodes.running() if other != number)
            with nodes[number].client(protocol=3) as client:
                hello = client("HELLO", 3).dict()
                same((hello[b"mode"], hello[b"role"]), (b"standalone", b"master"))
                info, role = info_of(client, "replication"), client("ROLE")
                same((info["role"], info["connected_slaves"], role[0]), ("master", "2", b"master"))
                same(sorted(int(replica[1]) for replica in role[2]), others)
                assert -10 <= lag(info, role) <= 10, (info, role)
                same(info_of(client, "server")["redis_mode"], "standalone")
                same(info_of(client, "cluster")["cluster_enabled"], "0")
                keyspace = fields(info_of(client, "keyspace")["db0"])
                same((keyspace["keys"], keyspace["expires"]), ("10", "10"))
                asks(client, ("DBSIZE", 10), ("REPLICAOF NO ONE", "OK"), ("READONLY", "OK"),
                     *((command, NO_CLUSTER) for command in
                       ("CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER MYID",
                        "CLUSTER SHARDS", "CLUSTER KEYSLOT a", "ASKING")))


def test_operators_still_see_who_leads():
    with Cluster(3) as nodes, nodes.stable_leaders():
        leader = nodes.leader()
        for number in nodes.running():
            same(shard_line(nodes.raft(number))["leader"], str(leader))
            same({other: found["leads"] for other, found in nodes.members(number).items()},
                 {other: int(other == leader) for other in (1, 2, 3)})


@pytest.mark.full
def test_load_balancers_avoid_a_node_that_is_cut_off():
    """An election does not count: requests wait for the new leader."""
    with Cluster(3) as nodes:
        def role(number):
            with Client(nodes.port(number)) as client:
                info = info_of(client, "replication")
                return info["role"], info.get("master_link_status")
        leader = nodes.leader()
        rest = [number for number in (1, 2, 3) if number != leader]
        nodes[leader].kill()
        roles = set()
        wait_for(lambda: roles.update(role(number) for number in rest)
                 or shard_line(nodes.raft(rest[0]))["leader"] in map(str, rest),
                 what="another leader")
        same(roles, {("master", None)})
        nodes[rest[1]].kill()
        wait_for(lambda: role(rest[0]) == ("slave", "down"), 30, "a node without a leader")
        nodes.start(rest[1])
        wait_for(lambda: role(rest[0]) == ("master", None), 30, "the role of a master")
