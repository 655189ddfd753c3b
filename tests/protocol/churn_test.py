"""A small set of keys that is changed for a long time, after restarts, on leaders and followers:
what INFO shows of memory stays within bounds that follow from the number of keys.

--soak multiplies the changes.
"""

import random

import pytest

from cluster import Cluster
from options import OPTIONS
from quoin import Server, same, wait_for

pytestmark = [pytest.mark.quoin_only, pytest.mark.full]

SOAK = 100 if OPTIONS.soak else 1


def create_and_delete(client, times):
    """One key, over and over. One request at a time, or the log would never have the key."""
    for _ in range(times):
        client("SET", "k", 1)
        client("DEL", "k")


def filters_are_exact(server, keys):
    """The filters of all databases were made, and have as many keys as there are."""
    def look():
        info = server.info("memory")
        return info["filters_incomplete"] == "0" and info["filter_keys"] == str(keys)
    wait_for(look, what=f"filters of {keys} keys")


@pytest.mark.modes(remote=None)  # It reports only on the shards of the node.
def test_one_key_is_created_and_deleted_right_after_a_start():
    with Server(appendfsync="no") as server:
        for hard in (False, True):
            with server.client() as client:
                client("SET", "some", "key")
            server.restart(hard)
            with server.client() as client:
                create_and_delete(client, 400 * SOAK)
                same(client("DBSIZE"), 1)
            filters_are_exact(server, 1)


def test_restarted_followers_apply_repeated_creations_and_deletions_of_a_key():
    with Cluster(3, appendfsync="no", cluster_enabled="yes") as nodes:
        nodes.on_leader("SET", "some", "key")
        for number in (1, 2, 3):
            nodes[number].restart()
            nodes.wait_for_leaders()
        with nodes[nodes.leader()].client() as client:
            create_and_delete(client, 400 * SOAK)
        nodes.wait_until_equal()
        same(nodes.running(), [1, 2, 3])
        for number in (1, 2, 3):
            filters_are_exact(nodes[number], 1)


# k: one of five keys of the type; far: a time in a hundred years; near: in a few milliseconds.
CHANGES = """SET t:k 1|SET t:k x PXAT far|SET t:k y PX near|APPEND t:k 0123456789|DEL t:k|INCR n:k
HSET h:k f v g w|HPEXPIRE h:k near FIELDS 1 f|HPEXPIREAT h:k far FIELDS 1 g|HDEL h:k f
PEXPIREAT h:k far
RPUSH l:k a b c|LPOP l:k 2|DEL l:k|SADD s:k a b 1|SPOP s:k|UNLINK s:k|ZADD z:k 1 a 2 b|ZPOPMIN z:k
XADD x:k MAXLEN 10 * f v|DEL x:k|RENAME t:k u:k|COPY h:k h:copy REPLACE|PERSIST h:k|FLUSHDB|FLUSHALL
""".replace("\n", "|").strip("|").split("|")
BATCH = 20
MEMORY_MAX = 100_000  # of the objects of 36 small keys, and of row buffers without rows


def change_all_types(client, draw, times):
    values = {"far": "4900000000000", "near": "3"}
    for _ in range(0, times, BATCH):
        requests = []
        for change in draw.choices(CHANGES, k=BATCH):
            words = change.replace(":k", f":{draw.randrange(5)}").split()
            requests.append([values.get(word, word) for word in words])
        client.pipeline(*requests)


def memory_figures(nodes):
    return [int(nodes[number].info("memory")["filter_memory"]) for number in (1, 2, 3)]


def test_few_keys_of_all_types_take_little_memory_however_long_they_are_changed():
    draw = random.Random(1)
    with Cluster(3, appendfsync="no", cluster_enabled="yes") as nodes:
        filter_memory = memory_figures(nodes)
        for number in (1, 2, 3):
            with nodes[nodes.leader()].client() as client:
                change_all_types(client, draw, 4000 * SOAK)
            nodes[number].restart(hard=True)
            nodes.wait_for_leaders()
        with nodes[nodes.leader()].client() as client:
            change_all_types(client, draw, 4000 * SOAK)
            client("SET", "last", 1)
            for number in (1, 2, 3):  # memory of what is in LevelDB is given back
                with nodes[number].client() as other:
                    other("RAFT", "SNAPSHOT")
            wait_for(lambda: is_settled(nodes, client), what="little memory, and equal filters")
        same(memory_figures(nodes), filter_memory)


def is_settled(nodes, client):
    """Keys may still expire, so all are asked again."""
    keys = str(client("DBSIZE"))
    infos = [nodes[number].info("memory") for number in (1, 2, 3)]
    return all(info["filters_incomplete"] == "0" and info["filter_keys"] == keys and
               int(info["hot_memory"]) <= MEMORY_MAX and
               int(info["row_buffer_memory"]) <= MEMORY_MAX for info in infos)
