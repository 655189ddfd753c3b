"""Growing and shrinking a cluster while it is written to, and who is not let in.
"""

import itertools
import shutil

import pytest

from cluster import SECRET, Cluster, fields, shard_line
from links import APPEND
from quoin import E, Server, StartFailed, ask, free_port, free_ports, same, wait_for
from resp import Client
from workloads import Writer

pytestmark = [pytest.mark.quoin_only, pytest.mark.full]


def digest(nodes, number):
    """Of all keys of a node that leads."""
    with Client(nodes.port(number)) as client:
        return client("DBSIZE"), client("GET", "counter"), client("GET", "big999")


# --- Growing ---

@pytest.mark.first
def test_one_node_grows_to_three_under_writes_with_nothing_copied():
    with Cluster(1, count=3, cluster_enabled="yes") as nodes:
        for i in range(0, 1000, 100):
            with nodes[1].client() as client:
                client("MSET", *[word for k in range(i, i + 100)
                                 for word in (f"big{k}", f"{k}" * 100)])
        nodes.ask_leader("RAFT", "SNAPSHOT")  # the log does not reach back: rows are streamed
        wait_for(lambda: int(shard_line(nodes.raft(1))["base"]) > 0, what="a compacted log")
        with Writer(nodes) as writer:
            wait_for(lambda: writer.acknowledged > 100, what="writes")
            nodes.add(2, [1])
            nodes.add(3, [1, 2])
            before = writer.acknowledged
            wait_for(lambda: writer.acknowledged > before + 100, what="more writes")
        same(writer.errors, [])
        writer.check()
        same(int(nodes.raft(2)["snapshots_received"]) + int(nodes.raft(3)["snapshots_received"]), 2)
        nodes.wait_until_equal()
        seen = {}
        for to in (2, 3, 1):
            if nodes.leader() != to:
                same(nodes.ask_leader("RAFT", "TRANSFER", 0, to), b"OK")
                wait_for(lambda: nodes.leader() == to, what=f"the leadership of node {to}")
            seen[to] = digest(nodes, to)
        same((seen[2], seen[3]), (seen[1], seen[1]))
        same(seen[1][2], b"999" * 100)
        nodes[nodes.leader()].kill()
        same(nodes.on_leader("GET", "big0"), b"0" * 100)


def test_a_node_that_two_members_invite_at_once_refuses_neither():
    """Node 3 is killed before the founder's invitation arrives, and then links to both members."""
    def invitations(server):
        return server.log().count("Formation: invited node 3")

    def is_invited_twice():
        with Cluster(3, has_links=True, start=False, loglevel="verbose",
                     appendfsync="no") as cluster:
            members = [cluster[1], cluster[2]]
            for number in (1, 2):
                cluster.links.slow(number, 3, 0.1)
            for server in cluster.servers.values():
                server.start(wait=False)
            wait_for(lambda: invitations(members[0]) > 0, 60, "the foundation")
            cluster.kill(3)
            cluster.leader()
            before = [invitations(server) for server in members]
            cluster.start_all()
            cluster.wait_until_equal()
            assert not any("refused to join" in server.log() for server in members)
            return all(invitations(server) > old for server, old in zip(members, before))
    wait_for(is_invited_twice, 120, "two invitations")


def test_a_new_node_answers_cluster_slots_before_it_knows_any_member():
    """While it receives its first snapshot, it knows a leader, but its log names no member."""
    value = "v" * 1000
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        with nodes[1].client() as client:
            for i in range(0, 60000, 1000):
                client("MSET", *[word for k in range(i, i + 1000) for word in (f"k{k}", value)])
        nodes.ask_leader("RAFT", "SNAPSHOT")
        wait_for(lambda: int(shard_line(nodes.raft(1))["base"]) > 0, what="a compacted log")
        nodes.make(2, [1, 2]).start(wait=False)
        address = f"{nodes.address(2)}@{nodes.peer_port(2)}"
        same(nodes.ask_leader("RAFT", "ADD", 2, address), b"OK")
        nodes.wait_for_answers(2)
        with Client(nodes.port(2)) as client:
            wait_for(lambda: client("CLUSTER", "SLOTS"), what="a master in CLUSTER SLOTS")
        assert not nodes[2].has_died(), nodes[2].last_words()


def test_members_change_while_transactions_wait_in_the_middle():
    """Their entry is open over many turns and has its index already."""
    with Cluster(1, count=2, flush_age_ms=200, cluster_enabled="yes") as nodes:
        with nodes[1].client() as client:
            for i in range(0, 60000, 1000):
                client("MSET", *[word for k in range(i, i + 1000) for word in (f"k{k}", "v")])
        transaction = (("MULTI",), ("SET", "t", "1"), ("KEYS", "nothing*"), ("SET", "t", "2"),
                       ("EXEC",))
        with Writer(nodes, *transaction) as writer:
            wait_for(lambda: writer.acknowledged > 5, what="transactions")
            nodes.add(2, [1])
            same(nodes.ask_leader("RAFT", "REMOVE", 2), b"OK")
            nodes.wait_for_role(2, None)
        assert not nodes[1].has_died(), nodes[1].last_words()
        writer.check()


def test_subscribers_of_a_removed_node_do_not_count_any_more():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        nodes.add(2, [1])
        with nodes[2].client() as subscriber, nodes[1].client() as client:
            same(subscriber("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
            same(client("PUBLISH", "news", "1"), 1)
            same(nodes.ask_leader("RAFT", "REMOVE", 2), b"OK")
            nodes.wait_for_role(2, None)
            wait_for(lambda: client("PUBLISH", "news", "2") == 0, what="no subscribers")


def test_several_shards_get_the_members_of_the_first_and_lose_them_again():
    with Cluster(1, count=3, shards=4, cluster_enabled="yes") as nodes:
        nodes.add(2, [1])
        nodes.add(3, [1, 2])
        wait_for(lambda: len({nodes.leader(shard) for shard in range(4)}) >= 2, seconds=20,
                 what="leads that spread")
        for shard in range(4):
            leader = nodes.leader(shard)
            for other in {1, 2, 3} - {leader}:
                wait_for(lambda: f"shard{shard}_peer{other}" in nodes.raft(leader) and
                         "role=voter" in nodes.raft(leader)[f"shard{shard}_peer{other}"],
                         seconds=20, what=f"node {other} votes in shard {shard}")

        def remove_follower():  # It may have become the leader meanwhile.
            number = next(n for n in (2, 3) if n != nodes.leader())
            reply = nodes.on_leader("RAFT", "REMOVE", number)
            assert reply == b"OK" or b"leads shard 0" in reply, reply
            return reply == b"OK" and number
        away = wait_for(remove_follower, seconds=20, what="the removal")
        nodes.wait_for_role(away, None, seconds=30)
        for shard in range(4):
            assert nodes.leader(shard) != away, "who is being removed leads nothing any more"
            wait_for(lambda: f"shard{shard}_peer{away}" not in nodes.raft(nodes.leader(shard)),
                     seconds=20, what=f"shard {shard} without node {away}")
        wait_for(lambda: f"link{away}" not in nodes.raft(nodes.leader()), what="no link")
        nodes.add(away, sorted({1, 2, 3} - {away}))
        wait_for(lambda: all("role=voter" in nodes.raft(nodes.leader(shard)).get(
            f"shard{shard}_peer{away}", "role=voter") for shard in range(4)), seconds=20,
            what="votes in all shards again")


def test_a_new_member_is_called_a_voter_when_it_votes_in_every_shard():
    """Who removes another member then must not leave a shard with fewer voters."""
    def write(number):
        with Client(nodes.port(nodes.leader(1))) as client:  # {a} is in a slot of shard 1
            return client("SET", f"{{a}}{number}", b"v" * 1000000) == b"OK"
    with Cluster(3, count=4, shards=2, cluster_enabled="yes") as nodes:
        for number in range(40):
            wait_for(lambda: write(number), what="a write to shard 1")
        nodes.add(4, [1, 2, 3])
        line = nodes.raft(nodes.leader(1)).get("shard1_peer4", "none: it leads")
        assert "role=learner" not in line, line


def test_a_joining_node_is_listed_and_can_be_removed():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "0"), b"OK")  # it leads, and takes changes of members
        address = f"{nodes.address(2)}@{nodes.peer_port(2)}"
        with nodes[1].client() as client:
            ask(client, f"RAFT ADD 2 {address}", "OK")
            found = nodes.members()[2]
            same((found["role"], found["address"], found["linked"], found["leads"]),
                 (b"joining", nodes.address(2).encode(), 0, 0))
            same(nodes.raft(1)["joining"], "1")
            ask(client, "RAFT PROMOTE 2", E("ERR node 2 is not a member"))
            ask(client, f"RAFT ADD 2 {address}", "OK")
            ask(client, "RAFT REMOVE 2", "OK")
            ask(client, "RAFT REMOVE 2", E("ERR node 2 is not a member"))
            same(list(nodes.members()), [1])
            wait_for(lambda: "link2" not in nodes.raft(1), what="no link")
            ask(client, "SET a 1", "OK")


def test_a_node_that_moved_before_it_was_joined_is_found_where_it_is_now():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        same(nodes[1].stop(), 0)
        nodes.ports[:2] = free_ports(2)
        nodes[1].port = nodes.port(1)
        nodes[1].directives["cluster-port"] = nodes.peer_port(1)
        nodes[1].start()
        nodes.add(2, [1])
        with nodes[2].client() as client:
            slot = client("CLUSTER", "KEYSLOT", "a")
            ask(client, "GET a", E(f"MOVED {slot} {nodes.address(1)}"))
            same(client("CLUSTER", "SLOTS")[0][2][1], nodes.port(1))
        found = nodes.members(2)[1]
        same((found["address"].decode(), found["peer-port"]),
             (nodes.address(1), nodes.peer_port(1)))
        nodes[2].restart()
        wait_for(lambda: nodes.members(2)[1]["linked"] == 1, what="links after a restart")


def role_of_node_4(cluster):
    """As the leader reports it; None if the node is no member."""
    line = (cluster.info(cluster.leader(), "raft") or {}).get("shard0_peer4")
    return line and fields(line)["role"]


def add_learner_without_entries(cluster):
    """Starts the voters 1 to 3, and adds node 4, which stays a learner until the links heal."""
    *others, own = cluster[4].directives["cluster"].split(",")
    for number in (1, 2, 3):
        cluster[number].directives["cluster"] = ",".join(others)
        cluster.links.cut_channel(number, 4, APPEND)
    for server in cluster.servers.values():
        server.start(wait=False)

    def is_added():
        with cluster.client(cluster.leader()) as client:
            client("RAFT", "ADD", *own.split("="))
        return role_of_node_4(cluster)

    def voters_have_applied_all():
        facts = [cluster.shard(number) for number in (1, 2, 3)]
        return all(facts) and all(fact["applied"] == fact["last"] == facts[0]["last"]
                                  for fact in facts)
    wait_for(lambda: is_added() and voters_have_applied_all(), 60, "the learner")


def test_a_quorum_elects_a_leader_after_two_leaders_have_failed_during_a_promotion():
    """Only the first leader and node 4 have its promotion. After its restart, that leader needs the
    vote of node 4, and refuses the shorter log of the third voter. If the no-op of the second
    leader had replaced the promotion at node 4, this node would neither vote for it nor campaign.
    An unplanned election only makes the case easier."""
    with Cluster(4, has_links=True, start=False) as cluster:
        def kill_leader():
            leader = cluster.leader()
            cluster.kill(leader)
            cluster.links.reset(leader)
            return leader

        def accepts_write():
            with cluster.client(cluster.leader()) as client:
                return client("SET", "a", 1) == b"OK"

        add_learner_without_entries(cluster)
        term = cluster.term()
        with cluster.links.lock:  # Votes and heartbeats use another channel.
            cluster.links.heal()
            for sender, receiver in itertools.permutations((1, 2, 3), 2):
                cluster.links.cut_channel(sender, receiver, APPEND)
        wait_for(lambda: role_of_node_4(cluster) == "voter" or cluster.term() != term, 60,
                 "the promotion")
        cluster.pause(4)
        first = kill_leader()
        cluster.leader()
        cluster.resume(4)
        wait_for(lambda: (cluster.shard(4) or {}).get("leader") == str(cluster.claimed_leader()),
                 60, "node 4 to follow the second leader")
        kill_leader()
        cluster.links.heal()
        cluster.restart(first)
        wait_for(accepts_write, 60, "a write")
        cluster.wait_until_caught_up(4)


# --- Shrinking ---

def test_a_removed_node_is_ignored_until_it_is_added_again():
    with Cluster(3, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        leader = nodes.leader()
        away = 1 + leader % 3
        others = sorted({1, 2, 3} - {away})
        before = nodes.members()[away]["store-id"]
        same(nodes.ask_leader("RAFT", "REMOVE", away), b"OK")
        nodes.wait_for_role(away, None)
        same(nodes.leader(), leader)
        for number in others:
            wait_for(lambda: f"link{away}" not in nodes.raft(number), what="no link")
            same(list(nodes.members(number)), others)
        term = shard_line(nodes.raft(leader))["term"]

        nodes[away].restart()  # with the data of before: nobody talks to it
        with nodes[away].client() as client:
            ask(client, "GET a", E("CLUSTERDOWN…"))  # after it waited for a leader
        info = nodes.raft(away)
        same([fields(info[f"link{number}"])["linked"] for number in others], ["0", "0"])
        same(nodes.on_leader("INCR", "n"), 1)
        same(shard_line(nodes.raft(leader))["term"], term)

        nodes.make(away, [1, 2, 3]).start(wait=False)  # an empty directory: nobody takes it in
        wait_for(lambda: "Waiting for a cluster" in nodes[away].log(), what="waiting")
        same(nodes.on_leader("INCR", "n"), 2)
        same(list(nodes.members()), others)
        assert nodes[away].process.poll() is None

        nodes.add(away, others)
        same(sorted(nodes.members()), [1, 2, 3])
        assert nodes.members()[away]["store-id"] != before
        nodes[leader].kill()
        same(nodes.on_leader("GET", "n"), b"2")


def test_a_member_whose_directory_was_emptied_is_refused_until_it_is_a_learner():
    with Cluster(3, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        leader = nodes.leader()
        lost = 1 + leader % 3
        before = nodes.members()[lost]["store-id"]
        nodes[lost].kill()
        shutil.rmtree(nodes[lost].data)
        nodes[lost].start(wait=False)
        wait_for(lambda: "store" in nodes.raft(leader).get(f"link{lost}", "") or
                 "store" in nodes[leader].log().split("is the leader in term")[-1],
                 what="a refusal that names the store")
        same(nodes.on_leader("INCR", "n"), 1)

        def is_replaced():
            member = nodes.members()[lost]
            assert member["store-id"] != before or member["linked"] == 0, member
            return member["store-id"] != before
        wait_for(is_replaced, seconds=20, what="the new store id in the member list")
        nodes.wait_for_role(lost, b"voter")
        other, = set(nodes.formed) - {leader, lost}  # It continues after an election.
        log = nodes[leader].log() + nodes[other].log()
        assert log.index(f"demoting node {lost}") < log.index(f"node {lost} joins as a learner")
        nodes[nodes.leader()].kill()
        same(nodes.on_leader("GET", "a"), b"1")


def test_a_dead_node_is_removed_and_the_rest_continues():
    with Cluster(3, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        leader = nodes.leader()
        first, second = sorted({1, 2, 3} - {leader})
        nodes[first].kill()
        same(nodes.ask_leader("RAFT", "REMOVE", first), b"OK")
        nodes.wait_for_role(first, None)
        same(nodes.ask_leader("RAFT", "REMOVE", second), b"OK")
        nodes.wait_for_role(second, None)
        nodes[second].kill()
        same(nodes.on_leader("INCR", "n"), 1)
        nodes[leader].restart()
        same(nodes.on_leader("GET", "a"), b"1")
        same(list(nodes.members()), [leader])


# --- Who is not let in ---

def test_a_wrong_secret_is_refused_and_logged():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        nodes.make(2, [1, 2], cluster_secret="another one").start(wait=False)
        ask_to_add(nodes, 2)
        wait_for(lambda: "secret" in nodes[2].log() or "secret" in nodes[1].log(),
                 what="the word secret in a log")
        same(nodes.members()[2]["role"], b"joining")
        same(nodes.members()[2]["linked"], 0)
        same(nodes.on_leader("INCR", "n"), 1)


def test_a_node_of_another_cluster_is_refused_and_logged():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        nodes.make(2, []).start()  # alone: a cluster of its own
        with nodes[2].client() as client:
            ask(client, "SET mine 1", "OK")
        ask_to_add(nodes, 2)
        wait_for(lambda: "different cluster ids" in nodes[1].log() + nodes[2].log(),
                 what="the refusal in a log")
        same(nodes.members(1)[2]["role"], b"joining")
        with nodes[2].client() as client:
            ask(client, "GET mine", b"1")


def test_a_node_with_another_number_of_shards_is_not_taken_in():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        nodes.make(2, [1, 2], shards=3).start(wait=False)
        ask_to_add(nodes, 2)
        text = "configured with shards 3, the cluster has 1"
        wait_for(lambda: text in nodes[1].log() and text in nodes[2].log(), what="the reason")
        same(nodes.members(1)[2]["role"], b"joining")


def ask_to_add(nodes, number):
    with nodes[1].client() as client:
        ask(client, f"RAFT ADD {number} {nodes.address(number)}@{nodes.peer_port(number)}", "OK")


# --- Starts that are refused ---

def refused(text, **directives):
    try:
        with Server(**directives):
            raise AssertionError(f"it started with {directives}")
    except StartFailed as failure:
        assert failure.code == 1, failure.code
        assert text in failure.output, f"expected {text!r} in\n{failure.output}"


def test_invalid_starts_report_the_reason():
    port = free_port()
    listed = f"1=127.0.0.1:{port},2=127.0.0.1:{free_port()}"
    refused("cluster: needs a cluster-secret, the same on all nodes", port=port, node=1,
            cluster=listed)
    refused("cluster: needs the directive node, the number of this node in the list",
            cluster=listed, cluster_secret=SECRET)
    refused("cluster: does not list node 3, which is this node", port=port, node=3, cluster=listed,
            cluster_secret=SECRET)
    for bad in (",", "1", "1=", "0=a:1", "x=a:1", "1=a", "1=a:0", "1=a:70000", "1=a:1@0", "1=:1",
                "1=a:60000", listed + ",,"):
        refused("expected number=host:port or number=host:port@port", port=port, node=1,
                cluster=bad, cluster_secret=SECRET)
    refused("cluster: '': expected number=host:port", port=port, node=1, cluster=listed + ",",
            cluster_secret=SECRET)
    refused("the list already has a node with this number", port=port, node=1,
            cluster="1=a:1,1=b:1", cluster_secret=SECRET)
    refused("too many nodes, 64 at most", port=port, node=1, cluster_secret=SECRET,
            cluster=",".join(f"{n}=a:{n}" for n in range(1, 66)))


def test_a_directory_belongs_to_the_node_that_created_it():
    with Cluster(1, cluster_enabled="yes") as nodes:
        same(nodes.on_leader("SET", "a", "1"), b"OK")
        same(nodes[1].stop(), 0)
        nodes[1].directives["node"] = 2
        try:
            nodes[1].start()
            raise AssertionError("it started under another number")
        except StartFailed as failure:
            assert "has the data of node 1, but the configuration says node 2" in failure.output, \
                failure
        nodes[1].directives["node"] = 1
        nodes[1].start()
        same(nodes.on_leader("GET", "a"), b"1")
