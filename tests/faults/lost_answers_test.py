"""Requests that a leader has received, but whose answer is lost with the leader or with the link.

The node of the client sends such a request again. A blocked XREAD must then continue where it was
blocked first, and a script that has published a message must not publish it again.
"""

from cluster import Cluster
from quoin import same, wait_for

PATIENCE = 30  # seconds for one reply; it only ends a test that has failed

READS = (
    ["XREAD", "COUNT", 1, "BLOCK", 0, "STREAMS", "stream", "$"],
    ["XREAD", "COUNT", 1, "BLOCK", 0, "STREAMS", "stream", "+"],  # the stream has no entries
    ["ONCE", "token", "XREAD", "COUNT", 1, "BLOCK", 0, "STREAMS", "stream", "$"],
)


def entry(entry_id):
    return [[b"stream", [[entry_id, [b"f", b"v"]]]]]


def add(client, *entry_ids):
    for entry_id in entry_ids:
        same(client("XADD", "stream", entry_id, "f", "v"), entry_id.encode())


def block(cluster, node, leader, client, request):
    """Sends the request through this node, and returns when it is blocked at the leader."""
    client.send(*request)
    wait_for(lambda: cluster.info(leader)["blocked_requests"] == "1", what="the blocked client")
    with cluster.client(node) as other:
        other("GET", "any")  # what the leader has sent before this reply has arrived, too


def empty_stream(cluster, leader):
    with cluster.client(leader) as client:
        add(client, "1-0")
        same(client("XDEL", "stream", "1-0"), 1)


def test_a_blocked_xread_misses_no_entry_while_its_node_is_isolated():
    for request in READS:
        with Cluster(3, has_links=True) as cluster:
            leader = cluster.leader()
            node = cluster.followers(leader)[0]
            empty_stream(cluster, leader)
            with cluster.client(node, timeout=PATIENCE) as reader:
                block(cluster, node, leader, reader, request)
                cluster.links.isolate(node)
                wait_for(lambda: cluster.info(leader)["blocked_requests"] == "0", what="the end")
                with cluster.client(leader) as writer:
                    add(writer, "2-0", "3-0")
                cluster.links.heal()
                same(reader.read(), entry(b"2-0"))


def expect_entry_of_next_leader(cluster, old, reader):
    """The next leader adds two entries. The reader, a client of the old one, gets the first."""
    new = cluster.leader(other_than=old)
    with cluster.client(new, timeout=PATIENCE) as writer:
        add(writer, "2-0", "3-0")
    cluster.links.heal()
    same(reader.read(), entry(b"2-0"))


def test_a_blocked_xread_misses_no_entry_of_the_next_leader():
    for request in READS:
        with Cluster(3, has_links=True) as cluster:
            leader = cluster.leader()
            empty_stream(cluster, leader)
            with cluster.client(leader, timeout=PATIENCE) as reader:
                block(cluster, leader, leader, reader, request)
                cluster.links.isolate(leader)
                expect_entry_of_next_leader(cluster, leader, reader)


def test_an_xread_whose_entry_was_lost_misses_no_entry_of_the_next_leader():
    """The isolated leader has an answer for the client, but the entry in it is not committed."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        empty_stream(cluster, leader)
        with cluster.client(leader, timeout=PATIENCE) as reader:
            block(cluster, leader, leader, reader, READS[0])
            cluster.links.isolate(leader)
            with cluster.client(leader) as writer, cluster.client(leader) as killer:
                number = writer("CLIENT", "ID")
                writer.send("XADD", "stream", "9-0", "f", "v")
                wait_for(lambda: cluster.info(leader)["blocked_requests"] == "0", what="the entry")
                same(killer("CLIENT", "KILL", "ID", number), 1)  # XADD is not sent again
            expect_entry_of_next_leader(cluster, leader, reader)


def test_a_script_that_only_publishes_does_so_once_if_its_answer_is_lost():
    script = "return redis.call('PUBLISH', 'channel', ARGV[1])"
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        node = cluster.followers(leader)[0]
        with cluster.client(leader, timeout=PATIENCE) as subscriber, \
                cluster.client(node, timeout=PATIENCE) as client:
            same(subscriber("SUBSCRIBE", "channel"), [b"subscribe", b"channel", 1])
            same(client("EVAL", script, 0, "first"), 1)
            same(subscriber.read(), [b"message", b"channel", b"first"])
            cluster.links.cut_one_way(leader, node)
            client.send("EVAL", script, 0, "second")
            same(subscriber.read(), [b"message", b"channel", b"second"])
            wait_for(lambda: cluster.info(node)[f"link{leader}"].startswith("linked=0,"),
                     what="the end of the link")
            cluster.links.heal()
            same(client.read(), 1)
            same(client("EVAL", script, 0, "third"), 1)
            same(subscriber.read(), [b"message", b"channel", b"third"])
