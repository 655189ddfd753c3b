"""A follower answers short reads without READONLY, as its leader would."""

import time

import pytest

from cluster import Cluster
from preload import preloaded, rule
from quoin import ask, same, wait_for
from resp import Error


def follower_reads(cluster, number):
    return int(cluster[number].info()["follower_reads"])


def read_at_follower(cluster, number, client, *request):
    """Returns the replies of a pipeline that the follower has answered itself."""
    def read():
        before = follower_reads(cluster, number)
        replies = client.pipeline(*[request] * 4)
        return follower_reads(cluster, number) == before + 4 and replies
    return wait_for(read, what="reads at the follower")


@pytest.mark.first
@pytest.mark.parametrize("shards", [1, 4])
def test_a_follower_shows_each_acknowledged_write(shards):
    with Cluster(3, shards=shards, balance_leaders="no") as cluster:
        cluster.transfer(1, shards - 1)  # the shard of the key a
        with cluster.client(1) as writer, cluster.client(2) as reader:
            for number in range(200):
                ask(writer, ("MSET", "b", number, "a", number), "OK")
                same(reader.pipeline(*[("GET", "a")] * 4), [b"%d" % number] * 4)
            same(read_at_follower(cluster, 2, reader, "GET", "a"), [b"199"] * 4)
            same(reader.pipeline(*[("GET", "a")] * 20, ("INCR", "a"), *[("GET", "a")] * 20),
                 [b"199"] * 20 + [200] + [b"200"] * 20)


def test_a_follower_without_a_leader_answers_no_read():
    with Cluster(3, forward_timeout=500) as cluster:
        cluster.transfer(1)
        with cluster.client(2) as reader:
            read_at_follower(cluster, 2, reader, "GET", "k")
            cluster.pause(1)
            cluster.pause(3)
            assert all(isinstance(reply, Error) for reply in reader.pipeline(*[("GET", "k")] * 4))


@pytest.mark.parametrize("skew", [3600, -3600])
def test_keys_expire_by_the_clock_of_the_leader(skew):
    with preloaded("skewed_clock.so", "SKEWED_CLOCK", clock_jump_max=0,
                   clock_skew_max=3_600_000) as (cluster, rules):
        cluster.transfer(1)
        rule(rules[2], str(skew))
        with cluster.client(1) as writer, cluster.client(2) as reader:
            writer.pipeline(*map(str.split, ["DEBUG SET-ACTIVE-EXPIRE 0", "SET long v EX 1000",
                                             "SET short v PX 200"]))
            time.sleep(0.3)
            before = writer("PTTL", "long")
            replies = read_at_follower(cluster, 2, reader, "PTTL", "long")
            assert before >= replies[0] >= replies[-1] >= writer("PTTL", "long")
            same(reader.pipeline(*[("GET", "short")] * 4), [None] * 4)
            ask(writer, "DBSIZE", 1)


def test_the_leader_sees_each_read_if_it_evicts_keys():
    with Cluster(3, maxmemory="64mb", maxmemory_policy="allkeys-lru") as cluster:
        cluster.transfer(1)
        with cluster.client(2) as reader:
            same(reader.pipeline(*[("GET", "k")] * 100), [None] * 100)
        same(follower_reads(cluster, 2), 0)
