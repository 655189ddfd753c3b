"""The definitions and the items of tables outlast restarts, failovers, snapshots, splits and
growth. table_backups_test.py has restores and recoveries."""

import concurrent.futures
import contextlib
import itertools
import json
import threading
import time

import pytest

from cluster import shard_line
from dynamo import (NOT_FOUND, DynamoCluster, DynamoServer, Table, expressions, item, plain,
                    table_definition)
from growth import grow, holders
from quoin import E, ask, same, wait_for
from replica import download
from resp import Error
from stored_tables import Orders, Patient, order


def action(name, **members):
    """The command of an action. Its route is empty."""
    has_route = name.endswith(("Item", "Items")) or name in ("Query", "Scan")
    return ("DYNAMO", name, *[""] * has_route, json.dumps(members))


def last_indexes(server):
    info = server.info("raft")
    return [int(shard_line(info, shard)["last"]) for shard in range(int(info["shards"]))]


def split(client, shard):
    count = int(client("INFO", "raft").partition(b"\nshards:")[2].split()[0])
    wait_for(lambda: client("RAFT", "SPLIT", shard) == b"OK", what="the order of a split")
    wait_for(lambda: b"\nshards:%d\r" % (count + 1) in client("INFO", "raft"), what="the split")


@contextlib.contextmanager
def repeating(*functions):
    """Calls each function again and again, with the number of the call. Yields a function that
    waits for a further call of each."""
    is_over, counts = threading.Event(), [0] * len(functions)

    def repeat(at):
        while not is_over.is_set():
            functions[at](counts[at])
            counts[at] += 1

    def wait_for_progress():
        before = list(counts)
        wait_for(lambda: any(run.done() for run in runs) or
                 all(now > old + 1 for now, old in zip(counts, before)), 60, "the clients")
        assert not any(run.done() and run.result() for run in runs)
    with concurrent.futures.ThreadPoolExecutor(len(functions)) as pool:
        runs = [pool.submit(repeat, at) for at in range(len(functions))]
        try:
            yield wait_for_progress
        finally:
            is_over.set()
    for run in runs:
        run.result()


# --- One node ---

@pytest.mark.first
@pytest.mark.parametrize("shards", [1, 4])
def test_tables_outlast_flushes_restarts_and_splits(shards):
    with DynamoServer(shards=shards) as server:
        with server.dynamo() as dynamo, server.client() as client:
            orders = Orders(dynamo).create().fill(150)
            for command in ("SWAPDB 0 1", "FLUSHDB", "FLUSHALL", "FUNCTION FLUSH", "SCRIPT FLUSH"):
                ask(client, command, "OK")
            orders.check(dynamo)
        with server.restart(hard=True).dynamo() as dynamo, server.client() as client:
            orders.check(dynamo)  # The log has the definitions.
            split(client, shards - 1)
            orders.table = orders.through(dynamo)
            orders.fill(60, version=1).add_colours()
            orders.check(dynamo, has_colours=True)
            ask(client, "RAFT SNAPSHOT", "OK")
        with server.restart().dynamo() as dynamo:
            orders.check(dynamo, has_colours=True)  # LevelDB has them.


@pytest.mark.first
def test_clients_of_redis_do_not_see_tables():
    with DynamoServer(shards=2) as server, server.dynamo() as dynamo, server.client() as client:
        position = client("CHANGES", "NOW")[0]
        orders = Orders(dynamo, "unseen").create().fill(60)
        same(client.pipeline(("DBSIZE",), ("KEYS", "*"), ("SCAN", 0, "COUNT", 10**6),
                             ("RANDOMKEY",)), [0, [], [b"0", []], None])
        ask(client, "SET only key", "OK")
        same([change[2] for change in client("CHANGES", position, "BLOCK", 0)[1]],
             [[b"SET", b"only", b"key"]])
        file = download(server.port)
        assert b"only" in file and b"unseen" not in file and b"colour" not in file
        ask(client, "CONFIG SET maxmemory-policy allkeys-random maxdata 1", "OK")
        client("SET", "further", "key")
        wait_for(lambda: client("EXISTS", "only") == 0, what="the eviction")
        orders.check(dynamo)


@pytest.mark.parametrize("shards", [1, 4])
def test_a_script_or_transaction_changes_definitions_and_items_together_or_not_at_all(shards):
    def puts(first):
        return [action("PutItem", TableName="orders", Item=item(**order(at)))
                for at in range(first, first + 10)]
    create = action("CreateTable", **table_definition("orders", "customer:S", "number:N",
                                                      by_state=("state:S", "number:N")))
    script = ("for _, words in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(words)) end "
              "while ARGV[2] do redis.call('PING') end")
    with DynamoServer(shards=shards, busy_reply_threshold=10) as server, \
            server.dynamo() as dynamo, server.client() as client, server.client() as other:
        client.send("EVAL", script, 0, json.dumps([create, *puts(0)]), "for ever")
        wait_for(lambda: other("SCRIPT", "KILL") == b"OK")
        assert isinstance(client.read(), Error)
        same(dynamo("ListTables")["TableNames"], [])

        replies = client.pipeline(("SET", "earlier", 1), ("MULTI",), ("INCR", "earlier"), create,
                                  *puts(0), ("EXEC",))
        same([reply for reply in replies[-1] if isinstance(reply, Error)], [])
        ttl = action("UpdateTimeToLive", TableName="orders",
                     TimeToLiveSpecification={"AttributeName": "until", "Enabled": True})
        same(client("EVAL", script, 0, json.dumps([*puts(10), ttl, *puts(20)])), None)
        with server.restart(hard=True).dynamo() as restarted:
            table = Table(restarted, "orders")
            same(sorted(one["number"] for one in table.scan()), list(range(30)))
            same(sorted(one["number"] for one in table.scan(IndexName="by_state")),
                 [at for at in range(30) if at % 7])
            same(table("DescribeTimeToLive")["TimeToLiveDescription"]["AttributeName"], "until")


@pytest.mark.parametrize("shards", [1, 4])
def test_a_script_or_transaction_of_a_limited_user_queries_all_shards(shards):
    query = action("Query", **expressions(TableName="orders", IndexName="by_state", state="new",
                                          KeyConditionExpression="#state = :state"))
    with DynamoServer(shards=shards) as server, server.client() as client:
        orders = Orders(server.dynamo()).create().fill(60)
        ask(client, "ACL SETUSER ann on >word +@all ~own %R~table:orders", "OK")
        ask(client, "AUTH ann word", "OK")
        count, page = client.pipeline(("MULTI",), ("INCR", "own"), query, ("EXEC",))[-1]
        same((count, [plain(one) for one in json.loads(page)["Items"]]),
             (1, orders.having("state", "new")))
        same(client("EVAL", "return redis.call(unpack(ARGV))", 0, *query), page)
        assert b"AccessDenied" in client(*action("DeleteTable", TableName="orders"))


def test_a_page_of_many_shards_is_complete_and_needs_no_entry():
    with DynamoServer(shards=8) as server, server.dynamo() as dynamo:
        table = dynamo.create("many", "id:N", by_kind=("kind:S", "id:N"))
        table.fill({"id": at, "kind": "k"} for at in range(10000))
        wait_for(lambda: table.describe()["ItemCount"] == 10000, 120, "the count of the items")
        before = last_indexes(server)
        page = table("Query", **expressions(IndexName="by_kind", kind="k",
                                            KeyConditionExpression="kind = :kind"))
        same([plain(one)["id"] for one in page["Items"]], list(range(10000)))
        same(table("Scan")["Count"], 10000)
        keys = [item(id=at) for at in range(100)]
        batch = dynamo("BatchGetItem", RequestItems={"many": {"Keys": keys}})
        same(len(batch["Responses"]["many"]), 100)
        same(last_indexes(server), before)


def test_the_number_of_tables_and_the_size_of_their_definitions_have_limits():
    def create(at, **members):
        return action("CreateTable", **table_definition(f"table{at}", "id:S"), **members)
    tags = [{"Key": f"{at:0128}", "Value": "v" * 256} for at in range(25)]
    with DynamoServer(shards=2) as server, server.dynamo() as dynamo, server.client() as client:
        replies = client.pipeline(*[create(at, Tags=tags) for at in range(2000)])
        count = next(at for at, reply in enumerate(replies) if isinstance(reply, Error))
        assert 1600 < count < 1750 and b"LimitExceededException" in replies[count], count
        same(Table(dynamo, f"table{count}").error("DescribeTable").code, NOT_FOUND)
        client.pipeline(*[action("DeleteTable", TableName=f"table{at}") for at in range(100)])
        replies = client.pipeline(*[create(at) for at in range(2000, 4601 - count)])
        same([isinstance(reply, Error) for reply in replies], [False] * (2600 - count) + [True])
        assert b"2500 tables" in replies[-1]


@pytest.mark.soak
def test_items_expire_within_a_minute_if_all_tables_have_a_time_to_live():
    names, lifetime = [f"table{at}" for at in range(2500)], {"Enabled": True, "AttributeName": "t"}
    with DynamoServer() as server, server.dynamo() as dynamo, server.client() as client:
        replies = client.pipeline(*[command for name in names for command in (
            action("CreateTable", **table_definition(name, "p:N")),
            action("UpdateTimeToLive", TableName=name, TimeToLiveSpecification=lifetime))])
        assert not any(isinstance(reply, Error) for reply in replies)
        tables = [Table(dynamo, name) for name in names[::833]]
        for _ in range(2):  # The second items arrive after a round, and wait for the whole pause.
            for table in tables:
                table.put(p=1, t=int(time.time()) - 1)
            wait_for(lambda: not any(table.get(p=1) for table in tables), 60, "the expiry")


def test_the_number_of_streams_has_a_limit():
    switches = [action("UpdateTable", TableName="items", StreamSpecification=specification)
                for specification in ({"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
                                      {"StreamEnabled": False})]
    with DynamoServer(shards=1) as server, server.dynamo() as dynamo, server.client() as client:
        dynamo.create("items", "id:S")
        for _ in range(100):
            same([one for one in client.pipeline(*switches * 100) if isinstance(one, Error)], [])
        assert b"limit of 10000 streams" in client(*switches[0])


# --- Clusters ---

def test_a_follower_gets_the_definitions_by_a_snapshot_and_can_lead():
    with DynamoCluster(3, shards=2, log_tail=0) as nodes:
        gone = Orders(nodes.dynamo(1), "gone").create()
        nodes.wait_until_equal()
        nodes.stop(3)
        nodes.wait_for_leaders()
        gone.table("DeleteTable")
        orders = Orders(nodes.dynamo(1)).create().fill(100)
        for number in 1, 2:
            ask(nodes.client(number), "RAFT SNAPSHOT", "OK")
        nodes.start(3)
        for shard in 0, 1:
            nodes.transfer(3, shard)
        nodes.kill(1)
        orders.table = orders.through(nodes.dynamo(3))
        orders.fill(50, version=1).check(nodes.dynamo(3))
        same(Patient(nodes.dynamo(3))("ListTables")["TableNames"], ["orders"])


@pytest.mark.parametrize("shards", [1, 4])
def test_no_write_misses_an_index_that_is_added_while_leaders_die_and_shards_split(shards):
    """Node 1 has the clients, and always runs."""
    with DynamoCluster(3, shards=shards) as nodes:
        orders = Orders(nodes.dynamo(1)).create().fill(700)
        writer, definer = orders.through(nodes.dynamo(1)), orders.through(nodes.dynamo(1))
        creator = Patient(nodes.dynamo(1))
        invocations = map(str, itertools.count())

        def write(count):
            one = order(count * 13 % 900, version=count)
            writer("PutItem", Item=item(**one), invocation=next(invocations))
            orders.items[one["customer"], one["number"]] = one

        def create_and_use(count):
            table = Table(creator, f"brief{count}")
            creator("CreateTable", **table_definition(table.name, "id:N"),
                    invocation=next(invocations))
            table.fill({"id": at} for at in range(8))
            same(len(table.scan()), 8)
            table("DeleteTable", invocation=next(invocations))

        with repeating(write, create_and_use) as wait_for_progress:
            for turn in range(4):
                victim = 2 + turn % 2
                nodes.transfer(victim, turn % shards)
                wait_for_progress()
                if turn == 1:
                    orders.add_colours()
                if turn == 2:
                    split(nodes.client(1), 0)
                    nodes.split_count += 1
                nodes.restart(victim)
                wait_for_progress()
            definer.wait_for_indexes()
        orders.check(nodes.dynamo(2), has_colours=True)


def test_with_cluster_enabled_an_action_waits_for_an_item_that_a_transaction_has_locked():
    with DynamoServer(shards=4, cluster_enabled="yes") as server, server.dynamo() as dynamo, \
            server.client() as client:
        table = dynamo.create("locked", "p:N")

        def change(number):
            put = action("PutItem", TableName="locked", Item=item(p=1, n=number))
            same(client.pipeline(("MULTI",), ("DBSIZE",), put, ("EXEC",))[-1], [0, b"{}"])
        change(-1)
        with repeating(change) as wait_for_progress:
            for _ in range(300):
                same(len(table.scan()), 1)
            wait_for_progress()


@pytest.mark.parametrize("is_spread", [False, True])
def test_tables_work_with_cluster_enabled(is_spread):
    """The directive at the first start decides whether services use all shards."""
    with DynamoCluster(3, shards=4, key_group="none",
                       cluster_enabled="no" if is_spread else "yes") as nodes:
        for mode, name in ("yes", "first"), ("no", "second"):
            nodes.stop()
            for server in nodes.servers.values():
                server.directives["cluster-enabled"] = mode
            nodes.start_all()
            for shard in range(4):
                nodes.transfer(1 + shard % 3, shard)
            orders = Orders(nodes.dynamo(2), name).create().fill(100)
            orders.add_colours()
            orders.check(nodes.dynamo(3), has_colours=True)


def test_with_cluster_enabled_a_script_that_needs_a_second_shard_fails_and_changes_nothing():
    with DynamoServer(shards=4, key_group="none") as server:
        server.stop()
        server.directives["cluster-enabled"] = "yes"
        server.start()
        with server.dynamo() as dynamo, server.client() as client:
            table = dynamo.create("items", "id:N")
            puts = [{"PutRequest": {"Item": item(id=number)}} for number in range(25)]
            ask(client, ["EVAL", "return redis.call(unpack(ARGV))", 1, "key",
                         *action("BatchWriteItem", RequestItems={"items": puts})], E("CROSSSLOT …"))
            same(table.scan(), [])


def test_a_grown_cluster_serves_tables_also_at_nodes_without_their_shards():
    with DynamoCluster(5) as nodes:
        orders = Orders(nodes.dynamo(1)).create().fill(200)
        grow(nodes)
        wait_for(lambda: all(len(voters) == 3 for voters in holders(nodes)[1:]), what="the moves")
        for number in nodes.servers:
            orders.table = orders.through(nodes.dynamo(number))
            orders.fill(30, version=number, first=40 * number)
            orders.table.put(**order(number))
            orders.check(nodes.dynamo(number))
        orders.add_colours()
        orders.check(nodes.dynamo(4), has_colours=True)
