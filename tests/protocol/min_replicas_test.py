"""min-replicas-to-write and min-replicas-max-lag: a leader with too few followers refuses writes.
"""

import pytest

from cluster import Cluster
from quoin import E, Server, ask, asks, is_error, same, wait_for

TEXT = "NOREPLICAS Not enough good replicas to write."
REFUSED = E(TEXT)
DISCARDED = E("EXECABORT Transaction discarded because of: " + TEXT)
WRITE = ("EVAL", "return redis.call('SET', KEYS[1], 'new')", 1, "k")


def check_only_writes_are_refused(client):
    asks(client, ("SET k new", REFUSED), ("DEL k", REFUSED), ("FLUSHALL", REFUSED),
         ("BLPOP l 0", REFUSED), (WRITE, E(TEXT + "…")), (("EVAL", "#!lua\nreturn 1", 0), REFUSED),
         (("EVAL", "#!lua flags=no-writes\nreturn 1", 0), 1),
         (("EVAL", "return redis.call('GET', KEYS[1])", 1, "k"), b"old"),
         ("MULTI", "OK"), (WRITE, "QUEUED"))
    is_error(client("EXEC")[0], TEXT + "…")
    asks(client, ("PUBLISH c m", 0), ("ACL SETUSER anna", "OK"), ("GET k", b"old"))


@pytest.mark.single_node("The node is a member of a cluster")
def test_a_single_node_has_no_replicas():
    with Server(shards=2) as server, server.client() as r, server.client() as s:
        assert "min_slaves_good_slaves" not in server.info("replication")
        asks(s, ("SET k old", "OK"), ("MULTI", "OK"), ("SET k new", "QUEUED"))
        ask(r, "CONFIG SET min-slaves-to-write 1", "OK")
        asks(s, ("EXEC", DISCARDED), ("MULTI", "OK"), ("SET k new", REFUSED),
             ("EXEC", E("EXECABORT Transaction discarded because of previous errors.")))
        check_only_writes_are_refused(r)
        same(server.info("replication")["min_slaves_good_slaves"], "0")
        asks(r, ("CONFIG SET min-replicas-max-lag 0", "OK"), ("SET k new", "OK"))


@pytest.mark.quoin_only
@pytest.mark.full
def test_a_follower_counts_as_long_as_it_answers():
    with Cluster(3, min_replicas_to_write=2) as cluster:
        leader = cluster.leader()
        origin, frozen = cluster.followers(leader)
        with cluster.client(origin) as client, cluster.client(leader) as admin:
            wait_for(lambda: client("SET", "k", "old") == b"OK", 30, "two followers")
            same(cluster.info(leader)["min_slaves_good_slaves"], "2")
            ask(admin, "CONFIG SET min-replicas-max-lag 1", "OK")
            cluster.pause(frozen)
            wait_for(lambda: client("SET", "k", "old") == TEXT.encode(), 30, "refused writes")
            wait_for(lambda: cluster.info(leader)["min_slaves_good_slaves"] == "1", 30, "INFO")
            asks(client, ("MULTI", "OK"), ("SET k new", "QUEUED"), ("EXEC", DISCARDED),
                 ("ONCE t SET k new", REFUSED), (("ONCE", "t", *WRITE), E(TEXT + "…")))
            check_only_writes_are_refused(client)
            cluster.resume(frozen)
            wait_for(lambda: client("ONCE", "t", *WRITE) == b"OK", 30, "accepted writes")
