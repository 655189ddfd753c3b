"""Members that are replaced, and nodes that do not know of it because they were away or are new.
"""

import pytest

from cluster import Cluster, shard_line
from quoin import same, wait_for
from resp import Client

pytestmark = [pytest.mark.quoin_only, pytest.mark.full]


def remove(nodes, number):
    """Takes a node out and ends its process."""
    if nodes.leader() == number:
        lead(nodes, next(other for other in nodes.running() if other != number))
    wait_for(lambda: nodes.on_leader("RAFT", "REMOVE", number) == b"OK",
             what=f"the removal of node {number} to begin")
    nodes.wait_for_role(number, None)
    nodes[number].kill()


def add(nodes, number):
    nodes.add(number, sorted(nodes.members()))


def lead(nodes, number):
    """Transfers leadership of shard 0 to a node, and repeats that while the node cannot take it."""
    def asked():
        leader = nodes.leader()
        if leader != number:
            with Client(nodes.port(leader)) as client:
                client("RAFT", "TRANSFER", 0, number)
        return leader == number
    wait_for(asked, seconds=20, what=f"the leadership of node {number}")


def serves(nodes, members):
    """Writes are committed, and every running node comes to know the members."""
    wait_for(lambda: nodes.on_leader("SET", "last", "1", seconds=20) == b"OK", seconds=20,
             what="a write that is committed")
    for number in nodes.running():
        wait_for(lambda: sorted(nodes.members(number)) == members, seconds=20,
                 what=f"node {number} to know the members {members}")


def test_a_new_member_that_replays_an_old_member_list_keeps_the_link_to_its_leader():
    with Cluster(3, count=5, cluster_enabled="yes") as nodes:
        remove(nodes, 3)  # the log begins with a list that lacks who leads later …
        for number in range(4):  # … and goes on with more than one message holds
            same(nodes.on_leader("SET", f"k{number}", b"v" * 1000000), b"OK")
        add(nodes, 4)
        lead(nodes, 4)
        add(nodes, 5)
        same(nodes.raft(5)["snapshots_received"], "0")  # it read the log from its start
        serves(nodes, [1, 2, 4, 5])


def test_a_member_that_was_down_votes_for_a_node_that_was_added_meanwhile():
    with Cluster(3, count=4, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        nodes[1].kill()
        add(nodes, 4)
        remove(nodes, 3)
        lead(nodes, 4)
        nodes[2].kill()  # the only one that node 1 knows
        nodes[1].start()
        serves(nodes, [1, 2, 4])
        same(nodes.on_leader("GET", "a"), b"1")


def test_members_that_replaced_all_others_connect_to_a_member_that_was_down():
    with Cluster(3, count=5, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        nodes[3].kill()
        add(nodes, 4)
        remove(nodes, 1)
        add(nodes, 5)
        remove(nodes, 2)
        nodes[4].kill()
        nodes[3].start()
        serves(nodes, [3, 4, 5])
        same(nodes.on_leader("GET", "a"), b"1")


def test_a_member_that_was_down_accepts_a_reused_number_with_a_new_disk():
    """Node 3 knows the disk of before under the number 1, and node 1 must dial it."""
    with Cluster(3, count=4, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        nodes[3].kill()
        add(nodes, 4)
        remove(nodes, 1)
        add(nodes, 1)
        remove(nodes, 2)
        lead(nodes, 1)
        nodes[4].kill()
        nodes[3].start()
        serves(nodes, [1, 3, 4])
        same(nodes.on_leader("GET", "a"), b"1")
        same(shard_line(nodes.raft(3))["leader"], str(nodes.leader()))


def test_emptied_nodes_form_a_cluster_once_the_last_old_directory_is_gone():
    """Node 3 still belongs to the old cluster, whose members have the same addresses."""
    def refuses(number):
        start = f"Node {number} at 127.0.0.1:{nodes.peer_port(number)}: "
        return any(start in line and "refused by the other node" in line
                   for line in nodes[3].log().splitlines())
    with Cluster(3, cluster_enabled="yes") as nodes:
        for number in (1, 2, 3):
            nodes[number].kill()
        for number in (1, 2):
            nodes.make(number, [1, 2, 3]).start(wait=False)
        nodes[3].start(wait=False)
        wait_for(lambda: refuses(1) and refuses(2), what="nodes 1 and 2 to refuse node 3")
        nodes.make(3, [1, 2, 3]).start(wait=False)
        nodes.wait_for_answers(1, 2, 3)
        serves(nodes, [1, 2, 3])
