"""Key groups give related keys one slot. They are fixed at the first start, and everything that
places keys agrees on them."""

import binascii
import os

import pytest

from admin import admin, admin_json, url
from cluster import Cluster, shard_line
from following import FakeMaster, full_sync, rdb_file, string_item, wait_for_link
from quoin import Server, StartFailed, ask, same, wait_for
from resp import encode

SHARDS = 4
PATIENCE = 60
DEFAULT = "celery- 16 unacked 0 celery 0 bull: 2 queue 0 rq: 1"
# Each key, and what is hashed with the default groups.
HASHED = {"bull:mail:wait": "bull:mail", "bull:mail:17:lock": "bull:mail", "bull:sms:1": "bull:sms",
          "bull:mail:{tag}": "tag", "rq:job:1": "rq", "rq:queues": "rq", "unacked_index": "unacked",
          "queue:default": "queue", "queues": "queue", "cart:7:items": "cart:7:items",
          "celery\x06\x163": "celery", "celery-task-meta-1": "celery-task-meta-1"}
PLAIN = {key: "tag" if "{" in key else key for key in HASHED}
CARTS = PLAIN | {"cart:7:items": "cart:7"}


def slot(text):
    return binascii.crc_hqx(text.encode(), 0) % 16384


def fill(server):
    with server.client() as client:
        for key in HASHED:
            ask(client, ("SET", key, key), "OK")


def check_places(server, hashed):
    """Each key has its value, and a change of it has the slot and the shard of its hashed part."""
    with server.client(timeout=PATIENCE) as client:
        start = client("CHANGES", "NOW")[0]
        for key, part in hashed.items():
            def applied():
                return int(shard_line(server.info("raft"), shard)["applied"])
            shard = slot(part) * SHARDS // 16384
            ask(client, ("OBSERVE", "KEYSHARD", key), shard)
            before = applied()
            ask(client, ("SET", key, key, "GET"), key.encode())
            wait_for(lambda: applied() > before, PATIENCE)
        for key, part in hashed.items():
            def has_change():
                changes = client("CHANGES", start, "SLOTS", slot(part), slot(part))[1]
                return key.encode() in [words[1] for _, _, words in changes]
            wait_for(has_change, PATIENCE, f"the change of {key}")


def refusal(server, **directives):
    usual = dict(server.directives)
    server.directives.update({key.replace("_", "-"): value for key, value in directives.items()})
    try:
        server.start()
    except StartFailed as failure:
        return failure.output
    finally:
        server.directives = usual
    raise AssertionError(f"started with {directives}")


@pytest.mark.first
def test_a_new_cluster_gets_the_default_groups_and_keeps_them():
    with Server(shards=SHARDS) as server:
        fill(server)
        server.kill()
        same(admin_json("inspect", server.data)["identity"]["key_groups"], DEFAULT)
        assert f"with key-group cart: 2, the cluster has key-group {DEFAULT}." in \
            refusal(server, key_group="cart: 2")
        assert "cluster clients do not know" in refusal(server, cluster_enabled="yes")
        admin("recover", "--dir", server.data, "--force", code=0)
        server.words = ["--key-group", "rq:", "1", "--key-group", "bull: 2 unacked 0 queue 0",
                        "--key-group", "celery 0 celery- 16"]
        check_places(server.start(), HASHED)


def test_one_shard_has_groups_and_spreads_its_queues_too():
    with Server(shards=1) as server, server.client() as client:
        start = client("CHANGES", "NOW")[0]
        ask(client, "SET bull:mail:wait v", "OK")
        group = slot("bull:mail")
        wait_for(lambda: client("CHANGES", start, "SLOTS", group, group)[1], PATIENCE)
        server.kill()
        with open(os.path.join(server.data, "quoin.id")) as file:
            assert f"slots 1 {DEFAULT}\n" in file.read()
        assert "the cluster has key-group" in refusal(server, key_group="none")
        assert "cluster clients do not know" in refusal(server, cluster_enabled="yes")


def test_invalid_groups_are_refused():
    with Server(shards=SHARDS, start=False) as server:
        for groups, reason in (("bull:", "pairs of a prefix"), ("a 17", "from 0 to 16"),
                               ("a 1 a 2", "occurs twice"), ("{a 1", "no braces")):
            assert reason in refusal(server, key_group=groups), groups
        assert "needs cluster-enabled no" in refusal(server, key_group="a 1", cluster_enabled="yes")


def test_a_cluster_that_began_without_groups_gets_none():
    for first, then in (({"cluster_enabled": "yes"}, {}),
                        ({"key_group": "none"}, {"cluster-enabled": "yes"})):
        with Server(shards=SHARDS, **first) as server:
            fill(server)
            server.stop()
            server.directives = {"shards": SHARDS, **then}
            check_places(server.start(), PLAIN)


def test_a_node_adopts_the_groups_of_its_cluster_or_does_not_join():
    with Cluster(2, start=False, shards=SHARDS) as nodes:
        nodes.make(1, [1, 2], key_group="cart: 2").start(wait=False)
        second = nodes.make(2, [1, 2], key_group="none")
        second.start(wait=False)
        wait_for(lambda: "with key-group none, the cluster has key-group cart: 2" in second.log(),
                 PATIENCE)
        second.kill()
        del second.directives["key-group"]
        nodes.start(2)
        nodes.wait_for_answers(1)
        nodes.wait_for_leaders()
        fill(nodes[1])
        check_places(second, CARTS)
        assert "Start: the cluster has key-group cart: 2\n" in second.log()


def test_a_restore_keeps_or_changes_the_groups():
    for shards in (1, 2):
        with Server(shards=shards, key_group="cart: 2") as server:
            fill(server)
            once = ("ONCE", "token", "INCR", "bull:mail:id")
            ask(server.client(), once, 1)
            dest = os.path.join(server.directory, "backup")
            admin_json("backup", "-u", url(server), dest)
            for words, hashed in (((), CARTS), (("--key-group", "default"), HASHED))[:shards]:
                with Server(start=False, shards=SHARDS) as restored:
                    admin_json("restore", dest, "--dir", restored.data, "--shards", SHARDS, *words)
                    check_places(restored.start(), hashed)
                    ask(restored.client(), once, 1)
                    ask(restored.client(), "GET bull:mail:id", b"1")


def test_imports_place_keys_by_their_groups():
    items = [string_item(key.encode(), key.encode()) for key in HASHED]
    with Server(shards=SHARDS, start=False) as server:
        os.makedirs(server.data, exist_ok=True)
        with open(os.path.join(server.data, "dump.rdb"), "wb") as file:
            file.write(rdb_file(*items))
        check_places(server.start(), HASHED)
        with server.client() as client, FakeMaster(full_sync(*items[1:])) as master:
            ask(client, f"REPLICAOF 127.0.0.1 {master.port}", "OK")
            wait_for_link(server)
            master.send(encode("SET", "bull:mail:wait", "bull:mail:wait"))
            wait_for(lambda: client("GET", "bull:mail:wait"), PATIENCE)
            ask(client, "REPLICAOF NO ONE", "OK")
            wait_for(lambda: client("SET", "k", "v") == b"OK", PATIENCE)
        check_places(server, HASHED)
