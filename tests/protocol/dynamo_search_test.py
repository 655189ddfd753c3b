"""Query and Scan of DynamoDB, in tables and in their indexes."""

import contextlib
import operator
import random
import socket
from decimal import Decimal

import pytest

from dynamo import DynamoServer, client_of, expressions, item, plain, typed
from dynamo_cases import OK, check, check_requests, client_of_shared
from dynamo_streams import table_with_stream
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import free_port, same, wait_for

pytestmark = pytest.mark.quoin_only


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


@pytest.fixture
def dynamo(server):
    with client_of_shared(server) as client:
        yield client


SORTED_KEYS = {
    "S": ["\0", "A", "a", "a\0", "a\0b", "ab", "b", "\uffff", "\U0001f600"],
    "N": [Decimal(text) for text in "-1e100 -10 -9.5 -1e-9 0 1e-130 2 10 10.01".split()],
    "B": [b"\0", b"\0\0", b"\0\x01", b"\0\xff", b"\x7f", b"\x80", b"\xff", b"\xff\0", b"\xff\xff"]}
COMPARISONS = {"=": operator.eq, "<": operator.lt, "<=": operator.le, ">": operator.gt,
               ">=": operator.ge}


def by_key(items):
    return sorted(items, key=lambda one: (one["p"], one.get("s")))


@pytest.mark.parametrize("kind", SORTED_KEYS)
def test_a_query_returns_its_range_in_the_order_of_the_sort_key(dynamo, kind):
    keys = SORTED_KEYS[kind]
    table = dynamo.create("sorted", "p:S", f"s:{kind}", local=("p:S", f"l:{kind}"),
                          by_g=("g:S", f"l:{kind}"))
    table.fill({"p": p, "s": s, "l": other, "g": p} for p in ("a", "ab", "b")
               for s, other in zip(keys, reversed(keys)))
    cases = [((f"#k {word} :a", {"a": key}), [one for one in keys if holds(one, key)])
             for word, holds in COMPARISONS.items() for key in keys[::4]]
    cases.append((("#k BETWEEN :a AND :b", {"a": keys[2], "b": keys[6]}), keys[2:7]))
    cases += [(("begins_with(#k, :a)", {"a": key}), [one for one in keys if one.startswith(key)])
              for key in keys[::2] if kind != "N"]
    for partition, name, index in (("p", "s", None), ("p", "l", "local"), ("g", "l", "by_g")):
        def query(case):
            forward, backward = ([one[name] for one in table.query(
                f"{partition} = :p AND {case[0].replace('#k', name)}", p="a", **case[1],
                IndexName=index, **how)] for how in ({}, {"ScanIndexForward": False, "Limit": 4}))
            same(backward, forward[::-1])
            return forward
        check(query, cases)


def test_the_limit_counts_items_before_the_filter(dynamo):
    table = dynamo.create("paged", "p:S", "s:N")
    table.fill({"p": "a", "s": number, "n": number} for number in range(6))
    for action, members in (("Scan", {}),
                            ("Query", {"KeyConditionExpression": "p = :p", "p": "a"})):
        same(list(table.pages(action, **members, Limit=3, FilterExpression="n > :n", n=3,
                              ProjectionExpression="n")),
             [{"Items": [], "Count": 0, "ScannedCount": 3, "LastEvaluatedKey": item(p="a", s=2)},
              {"Items": [item(n=4), item(n=5)], "Count": 2, "ScannedCount": 3,
               "LastEvaluatedKey": item(p="a", s=5)}, {"Items": [], "Count": 0, "ScannedCount": 0}])
        same(list(table.pages(action, **members, Select="COUNT")),
             [{"Count": 6, "ScannedCount": 6}])

    def compare(word, value):
        return {"ComparisonOperator": word, "AttributeValueList": [typed(value)]}
    same(table("Query", KeyConditions={"p": compare("EQ", "a"), "s": compare("GT", 2)},
               QueryFilter={"n": compare("NE", 4)}, AttributesToGet=["s"])["Items"],
         [item(s=3), item(s=5)])
    same(table("Scan", ScanFilter={"s": compare("LT", 1), "n": compare("GE", 5)},
               ConditionalOperator="OR", Select="COUNT")["Count"], 2)


def test_a_page_ends_with_the_item_that_reaches_one_megabyte(dynamo):
    table = dynamo.create("large", "p:S", "s:S", whole=("g:S",), keys=("g:S", "KEYS_ONLY"))
    table.fill({"p": "a", "s": s, "g": "g", "x": "x" * (256 * 1024 - 7 - (s == "4"))}
               for s in "0123456789")
    check(lambda members: [page["Count"] for page in table.pages("Scan", **members)], [
        ({"ProjectionExpression": "s"}, [4, 5, 1]), ({"Select": "COUNT"}, [4, 5, 1]),
        ({"IndexName": "keys"}, [10]), ({"IndexName": "whole", "Select": "COUNT"}, [4, 5, 1])])


@pytest.mark.parametrize("count, size, counts", [(7, 390 * 1024, [3, 3, 1]), (300, 1, [255, 45])])
def test_the_items_that_a_local_index_fetches_count_for_its_page(dynamo, count, size, counts):
    table = dynamo.create("fetched", "p:N", "s:N", local=("p:N", "s:N", "KEYS_ONLY"))
    table.fill({"p": 1, "s": number, "x": "x" * size} for number in range(count))
    query = expressions(KeyConditionExpression="p = :p", p=1)
    for action, members, step in (("Scan", {}, 1), ("Query", query, 1),
                                  ("Query", {**query, "ScanIndexForward": False}, -1)):
        pages = list(table.pages(action, IndexName="local", Select="ALL_ATTRIBUTES", **members))
        same([page["Count"] for page in pages], counts)
        same([plain(one)["s"] for page in pages for one in page["Items"]],
             list(range(count))[::step])
    same([page["Count"] for page in table.pages("Scan", IndexName="local")], [count])


@pytest.mark.full
def test_a_page_of_small_items_ends_after_ten_thousand(dynamo):
    table = dynamo.create("small", "p:N", "s:N")
    table.fill({"p": 1, "s": number} for number in range(10001))
    same([page["Count"] for page in table.pages("Scan")], [10000, 1])


@pytest.mark.full
def test_a_page_of_an_index_loads_a_limited_size_of_items(dynamo):
    table = dynamo.create("wide", "p:N", "s:N", local=("p:N", "s:N", ["a"]))
    table.fill({"p": 1, "s": number, "x": "x" * 300000} for number in range(14))
    same([page["Count"] for page in table.pages("Scan", IndexName="local")], [9, 5])
    metrics = table("DeleteItem", Key=item(p=1, s=0), ReturnItemCollectionMetrics="SIZE")
    same(metrics["ItemCollectionMetrics"]["SizeEstimateRangeGB"], [0, 10])


@contextlib.contextmanager
def sent_at_once(server, count, action, **members):
    """Yields clients that have each sent the request."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client_of(server)) for _ in range(count)]
        for client in clients:
            client.send(client.request(action, **members))
        yield clients


def test_large_pages_at_once_are_all_answered_although_some_clients_leave(server, dynamo):
    table = dynamo.create("turns", "p:N", by_g=("g:N", "p:N"))
    table.fill({"p": number, "g": 1} for number in range(300))
    query = expressions(KeyConditionExpression="g = :g", IndexName="by_g", g=1)
    for action, members in (("Scan", {}), ("Query", query)):
        expected = table(action, **members)
        same(expected["Count"], 300)
        with sent_at_once(server, 12, action, TableName="turns", **members) as clients:
            for client in clients[::2]:
                client.close()
            for client in clients[1::2]:
                same(client.result_of(client.receive()), expected)


@pytest.mark.full
@pytest.mark.parametrize("shards", [1, 2])
@pytest.mark.modes(follower="soak", shards="soak")
def test_the_memory_of_large_pages_does_not_add_up(shards):
    with DynamoServer(shards=shards) as server, server.dynamo() as dynamo:
        table = dynamo.create("many", "p:N", by_g=("g:N",))
        table.fill({"p": number, "g": 1, "x": "x" * 300} for number in range(4000))
        query = expressions(KeyConditionExpression="g = :g", IndexName="by_g", g=1,
                            ProjectionExpression="p")
        expected = table("Query", **query)
        before = server.rss_bytes("RssAnon")
        with PeakMemory(server) as peak, \
                sent_at_once(server, 150, "Query", TableName="many", **query) as clients:
            for client in clients:
                same(client.result_of(client.receive()), expected)
        assert OPTIONS.is_sanitized or peak.size - before < 48 << 20


@pytest.mark.full
@pytest.mark.parametrize("action", ["BatchGetItem", "TransactGetItems", "GetRecords"])
def test_the_memory_of_other_large_reads_does_not_add_up(action):
    with DynamoServer(shards=4) as server, server.dynamo() as dynamo:
        table, stream = table_with_stream(dynamo, "large", "p:N")
        table.fill({"p": number, "x": "x" * 300000} for number in range(12))
        keys, only_key = [item(p=number) for number in range(12)], {"ProjectionExpression": "p"}
        members = {"BatchGetItem": {"RequestItems": {"large": {"Keys": keys, **only_key}}},
                   "TransactGetItems": {"TransactItems": [
                       {"Get": {"TableName": "large", "Key": key, **only_key}} for key in keys]},
                   "GetRecords": {"ShardIterator": stream.reader().iterator}}[action]
        dynamo(action, **members)
        before = server.rss_bytes("RssAnon")
        with PeakMemory(server) as peak, sent_at_once(server, 50, action, **members) as clients:
            same({client.receive().status for client in clients}, {200})
        assert OPTIONS.is_sanitized or peak.size - before < 120 << 20


def test_a_client_that_ends_its_input_gets_its_page(server, dynamo):
    dynamo.create("quick", "p:N").put(p=1)
    for _ in range(20):
        with sent_at_once(server, 1, "Scan", TableName="quick") as (client,):
            client.connection.sock.shutdown(socket.SHUT_WR)
            same(client.result_of(client.receive())["Count"], 1)


@pytest.mark.full
def test_a_hangup_cancels_a_page_that_waits_long_but_no_other_read():
    with DynamoServer(shards=1, busy_reply_threshold=600000) as server, \
            server.dynamo() as scanner, server.dynamo() as getter, \
            socket.create_connection(("127.0.0.1", server.port)) as script:
        scanner.create("held", "p:N").put(p=1)
        script.sendall(b'EVAL "while true do end" 1 key\r\n')
        wait_for(lambda: b"cmd=eval" in server.client()("CLIENT", "LIST"))
        getter.send(getter.request("GetItem", TableName="held", Key=item(p=1)))
        scanner.send(scanner.request("Scan", TableName="held"))
        for client in (getter, scanner):
            client.connection.sock.shutdown(socket.SHUT_WR)
        same(scanner.receive().status, 503)
        server.client()("SCRIPT", "KILL")
        same(getter.result_of(getter.receive()), {"Item": item(p=1)})


def test_segments_divide_a_table_or_an_index(dynamo):
    table = dynamo.create("divided", "p:N", by_g=("g:N",))
    items = [{"p": number, "g": number % 40} for number in range(100)]
    table.fill(items)
    for index in (None, "by_g"):
        segments = [table.scan(Segment=number, TotalSegments=3, Limit=20, IndexName=index)
                    for number in range(3)]
        assert all(segments)
        same(by_key(sum(segments, [])), items)
    check_requests(table, "Scan", [
        ({"Segment": 0}, "TotalSegments parameter is required"),
        ({"TotalSegments": 1}, "The Segment parameter is required"),
        ({"Segment": 3, "TotalSegments": 3}, "Segment: 3 is not less than TotalSegments: 3"),
        ({"Segment": 999999, "TotalSegments": 1000000}, OK),
        ({"Segment": 0, "TotalSegments": 1000001}, "less than or equal to 1000000"),
        ({"Segment": 0, "TotalSegments": 3, "IndexName": "by_g",
          "ExclusiveStartKey": item(**segments[2][0])}, "does not map to the provided Segment")])


def test_a_bad_query_is_refused(dynamo):
    table = dynamo.create("strict", "p:S", "s:N", by_g=("g:S", "KEYS_ONLY"))

    def where(text="p = :p", **members):
        return expressions(KeyConditionExpression=text, **{"p": "a", **members})
    check_requests(table, "Query", [
        ({}, "Either the KeyConditions or KeyConditionExpression"),
        (where("g = :p"), "missed key schema element: p"), (where("p > :p"), "not supported"),
        (where("p = :p AND g = :p"), "missed key schema element: s"),
        (where("p = :p OR s = :p"), "Invalid operator used in KeyConditionExpression: OR"),
        (where("p = :p AND s > :s AND s < :s", s=1), "one condition per key"),
        (where("p = :p AND begins_with(s, :s)", s=1), "Incorrect operand type"),
        (where(p=1), "does not match schema type"), (where(p=""), "empty string value"),
        (where(FilterExpression="s = :p"), "only contain non-primary key attributes"),
        (where(FilterExpression="g.a = :p"), "are not allowed: IndexKey: g"),
        (where(ProjectionExpression="s[0]"), "are not allowed: Key: s"),
        (where(Limit=0), "greater than or equal to 1"),
        (where(ExclusiveStartKey=item(p="a")), "starting key is invalid"),
        (where(ExclusiveStartKey=item(p="a", s=1, g="g")), "starting key is invalid"),
        (where(ExclusiveStartKey=item(p="b", s=1)), "outside query boundaries"),
        (where("p = :p AND s > :s", s=1, ExclusiveStartKey=item(p="a", s=1)),
         "range key predicate"),
        (where(Select="SPECIFIC_ATTRIBUTES"), "Must specify"),
        (where(Select="COUNT", ProjectionExpression="p"), "Cannot specify"),
        (where(Select="ALL_PROJECTED_ATTRIBUTES"), "using an IndexName"),
        (where(IndexName="other"), "does not have the specified index: other"),
        *((where("g = :p", IndexName="by_g", **members), message) for members, message in (
            ({"ConsistentRead": True}, "Consistent reads are not supported"),
            ({"Select": "ALL_ATTRIBUTES"}, "projection type is not ALL"),
            ({"ProjectionExpression": "x"}, "does not project [x]"),
            ({"ExclusiveStartKey": item(g="a")}, "starting key is invalid")))])


def test_an_index_shows_its_projection_of_the_items_that_have_its_keys(dynamo):
    table = dynamo.create("shown", "p:S", "s:N", local=("p:S", "l:N", "KEYS_ONLY"),
                          some=("g:S", "l:N", ["x"]))
    keys = {"p": "a", "s": 1, "l": 2}
    whole = {**keys, "g": "g", "x": 3, "y": 4}
    table.fill([whole, {"p": "a", "s": 2, "g": "g"}])
    check(lambda members: table.scan(**members), [
        ({"IndexName": "local"}, [keys]), ({"IndexName": "some"}, [{**keys, "g": "g", "x": 3}]),
        ({"IndexName": "local", "Select": "ALL_ATTRIBUTES", "ConsistentRead": True}, [whole]),
        ({"IndexName": "local", "ProjectionExpression": "y"}, [{"y": 4}]),
        ({"IndexName": "local", "FilterExpression": "y = :y", "y": 4}, [keys])])
    same(plain(table("Scan", IndexName="some", Limit=1)["LastEvaluatedKey"]), {**keys, "g": "g"})
    for value, message in ((1, "Type mismatch for Index Key g"), ("", "empty string value"),
                           ("g" * 2049, "Size limit exceeded for Index Key g")):
        check_requests(table, "PutItem", [({"Item": item(p="a", s=1, g=value)}, message)])
        check_requests(table, "UpdateItem", [
            (expressions(UpdateExpression="SET g = :g", g=value), message)], Key=item(p="a", s=1))
    same(table.get(p="a", s=1), whole)


def test_indexes_equal_their_table_after_each_write(dynamo):
    draw, items = random.Random(OPTIONS.seed), {}
    table = dynamo.create("drawn", "p:N", "s:N", local=("p:N", "g:N"), by_g=("g:N", "s:N"))
    for step in range(150):
        key, g = {"p": draw.randrange(8), "s": draw.randrange(3)}, draw.randrange(3)
        name = tuple(key.values())
        action = draw.choice(("PutItem", "PutItem", "UpdateItem", "DeleteItem"))
        table(action, Key=item(**key), Item=item(**key, g=g, step=step),
              UpdateExpression="REMOVE g")
        items[name] = {"PutItem": {**key, "g": g, "step": step}, "DeleteItem": {},
                       "UpdateItem": {**items.get(name, {}), **key}}[action]
        if action == "UpdateItem":
            items[name].pop("g", None)
        indexed = by_key(one for one in items.values() if "g" in one)
        same(by_key(table.query("g = :g", g=g, IndexName="by_g", Limit=3)),
             [one for one in indexed if one["g"] == g])
        same(by_key(table.query("p = :p", p=key["p"], IndexName="local")),
             [one for one in indexed if one["p"] == key["p"]])
    same(by_key(table.scan()), by_key(filter(None, items.values())))


def test_an_index_is_added_to_a_full_table_while_it_is_written(server, dynamo):
    table = dynamo.create("full", "p:N")
    items = {number: {"p": number, "g": number % 7} for number in range(1000)}
    table.fill([*items.values(), {"p": -1, "g": "another type"}, {"p": -2}])
    index, = table.add_index("by_g", "g:N")["TableDescription"]["GlobalSecondaryIndexes"]
    same(index["IndexStatus"], "CREATING")
    for number in range(0, 1000, 20):
        items[number]["g"] = 8
        table.put(**items[number])
        table("DeleteItem", Key=item(p=items.pop(number + 1)["p"]))
    table.wait_for_indexes()
    table("UpdateItem", Key=item(p=-1), **expressions(UpdateExpression="SET a = :v", v=1))
    server.restart(hard=True)
    dynamo.close()
    with client_of(server) as table.dynamo:
        same(by_key(table.scan(IndexName="by_g")), list(items.values()))
        table("UpdateTable", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by_g"}}])
        table.add_index("by_g", "g:S")
        table.wait_for_indexes()
        same(table.scan(IndexName="by_g"), [{"p": -1, "g": "another type", "a": 1}])
