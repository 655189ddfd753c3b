"""Tables in backups, restores and recoveries."""

import contextlib
import os
import pathlib
import time

import pytest

from admin import admin, admin_json, covered_until_us, url
from dynamo import DynamoCluster, DynamoServer, Table
from growth import grow, holders, node_without_largest_shard
from quoin import same, wait_for
from stored_tables import Orders


def back_up(server):
    dest = os.path.join(server.directory, "backup")
    admin_json("backup", "-u", url(server), dest)
    return dest


def seconds(whole, microseconds):
    return f"{int(whole)}.{int(microseconds):06}"


@contextlib.contextmanager
def restored(dest, shards, *words):
    with DynamoServer(start=False, shards=shards) as server:
        admin_json("restore", dest, "--dir", server.data, "--shards", shards, *words)
        admin("inspect", server.data, code=0)  # It compares the indexes with the keys.
        with server.start().dynamo() as dynamo:
            yield dynamo


@pytest.mark.first
def test_a_restore_has_the_tables_of_its_time_with_their_indexes_in_any_number_of_shards():
    with DynamoServer(shards=2) as server, server.dynamo() as dynamo:
        orders = Orders(dynamo).create().fill(120)
        back_up(server)
        orders.fill(30, version=1).delete(100)
        earlier, earlier_us = dict(orders.items), covered_until_us(back_up(server))
        orders.fill(30, version=2, first=110).add_colours()
        Orders(dynamo, "later").create()
        dest = back_up(server)
        with restored(dest, 5) as other:
            orders.check(other, has_colours=True)
            same(other("ListTables")["TableNames"], ["later", "orders"])
            orders.table = orders.through(other)
            orders.fill(60, version=3).check(other, has_colours=True)
        orders.items = earlier
        with restored(dest, 1, "--time", seconds(*divmod(earlier_us, 10**6))) as other:
            orders.check(other)
            same(other("ListTables")["TableNames"], ["orders"])


def test_a_restore_continues_to_fill_an_index_to_delete_a_table_and_to_expire_items():
    with DynamoServer(shards=3) as server, server.dynamo() as dynamo, server.client() as client:
        orders, gone = Orders(dynamo).create().fill(3000), Orders(dynamo, "gone").create().fill(600)
        brief = dynamo.create("brief", "id:N")
        brief.fill({"id": at, "until": int(time.time()) + (9000 if at % 2 else -5)}
                   for at in range(20))
        back_up(server)
        orders.add_colours()
        gone.table("DeleteTable")
        brief("UpdateTimeToLive",
              TimeToLiveSpecification={"AttributeName": "until", "Enabled": True})
        moment = seconds(*client("TIME"))
        with restored(back_up(server), 2, "--time", moment) as other:
            orders.check(other, has_colours=True)
            wait_for(lambda: sorted(one["id"] for one in Table(other, "brief").scan()) ==
                     list(range(1, 20, 2)), what="the expiry")
            same(Orders(other, "gone").create().table.scan(), [])


def test_a_restore_spreads_the_tables_of_a_cluster_that_had_them_in_its_first_shard():
    with DynamoServer(shards=3, cluster_enabled="yes") as server, server.dynamo() as dynamo:
        orders = Orders(dynamo).create().fill(100)
        with restored(back_up(server), 3, "--key-group", "none") as other:
            orders.check(other)


def test_a_restore_on_several_nodes_gives_each_of_them_the_definitions_and_its_own_rows():
    with DynamoServer(shards=2) as server, DynamoCluster(4, start=False, shards=4) as nodes:
        orders = Orders(server.dynamo()).create().fill(200)
        dest, further = back_up(server), []
        for number in nodes.servers:
            report = admin_json("restore", dest, "--dir", nodes[number].data, "--node", number,
                                "--shards", 4, "--cluster", nodes.listed(nodes.formed), *further)
            further = ["--id", report["id"]]
        nodes.start_all()
        for number in nodes.servers:  # Each replica serves in turn.
            nodes.kill(number)
            orders.check(nodes.dynamo(number % 4 + 1))
            nodes.start(number)


# --- Recoveries ---

def recover_alone(server, *words):
    admin_json("recover", "--dir", server.data, "--force", *words)
    return DynamoServer(start=False, dir=server.data, node=server.directives["node"],
                        shards=server.directives.get("shards", 1))


def test_a_recovered_node_keeps_its_tables_and_can_change_them():
    with DynamoCluster(3, shards=3) as nodes:
        orders = Orders(nodes.dynamo(1)).create().fill(100)
        nodes.wait_until_equal()
        nodes.stop()
        with recover_alone(nodes[2]) as alone, alone.start().dynamo() as dynamo:
            orders.table = orders.through(dynamo)
            orders.add_colours()
            orders.check(dynamo, has_colours=True)


def test_shards_that_a_recovery_leaves_empty_get_the_definitions():
    with DynamoCluster(4) as nodes:
        grow(nodes)
        orders = Orders(nodes.dynamo(1)).create().fill(200)
        survivor = node_without_largest_shard(nodes)  # Many shards have no item.
        nodes.wait_until_stored()
        nodes.stop()
        with recover_alone(survivor, "--accept-missing") as alone, alone.start().dynamo() as dynamo:
            orders.table = orders.through(dynamo)
            orders.add_colours()
            assert 0 < len(orders.table.scan()) < 200
            orders.fill(200, version=1).check(dynamo, has_colours=True)


def test_shards_that_a_recovery_keeps_at_an_earlier_time_get_the_newest_definitions():
    with DynamoCluster(4) as nodes:
        grow(nodes)
        stale, current = next((one, other) for one in nodes.servers for other in nodes.servers
                              if any(one in voters and other not in voters
                                     for voters in holders(nodes)[1:]))
        dynamo = nodes.dynamo(current)
        orders, gone = Orders(dynamo).create().fill(200), Orders(dynamo, "gone").create().fill(200)
        nodes.wait_until_stored()
        nodes.stop(stale)
        orders.add_colours()
        orders.table.wait_for_indexes()
        gone.table("DeleteTable")
        later = Orders(dynamo, "later").create()
        nodes.wait_until_stored()
        nodes.stop()
        joint = pathlib.Path(nodes.directory, "inventories")
        for number in stale, current:
            path = admin_json("recover", "--dir", nodes[number].data, "--inventory")["inventory"]
            with joint.open("ab") as file:
                file.write(pathlib.Path(path).read_bytes())
        for number in stale, current:
            admin_json("recover", "--dir", nodes[number].data, "--with", joint, "--force")
        nodes.start(stale, current)
        dynamo = nodes.dynamo(stale)
        same(Orders(dynamo, "gone").create().table.scan(), [])  # This waits for the comparison.
        orders.check(dynamo, has_colours=True)
        later.table = later.through(dynamo)
        later.fill(100).check(dynamo)
