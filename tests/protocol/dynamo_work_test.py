"""The limits of the work of one request on tables, and of the JSON of its response. The server
counts its steps (work.py), which also shows a loop that the expressions do not count."""

import contextlib
import json
import select
from decimal import Decimal

import pytest

import work
from dynamo import client_of, expressions, item, plain
from dynamo_cases import OK, check_requests, client_of_shared
from quoin import free_port, same

pytestmark = [pytest.mark.quoin_only, pytest.mark.full,
              pytest.mark.modes(follower="soak", shards="soak")]

TOO_MUCH = "need more than 20000000 steps"
SLICE_STEPS, PAGE_STEPS, REQUEST_STEPS = 40_000_000, 200_000_000, 800_000_000  # in one turn
NULLS = [None] * 200000
LONG_NUMBERS = [Decimal("1e125")] * 30000  # 90 KB, and 4 MB of JSON


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port(), counting=True)


@pytest.fixture
def dynamo(server):
    with client_of_shared(server) as client:
        yield client


@pytest.fixture
def bounded(server):
    """bounded(steps, function) returns the result of the function, and checks its longest turn."""
    with server.client(timeout=120) as client:
        def run(steps, function, *arguments, **members):
            client("CONFIG", "RESETSTAT")
            result = function(*arguments, **members)
            assert work.longest_turn(client) <= steps
            return result
        yield run


def any_of(term, count=140):
    return " OR ".join([term] * count)


def fill_by_copies(table, count, **attributes):
    """Encodes the large attributes only once."""
    body = json.dumps({"TableName": table.name, "Item": item(p="KEY", **attributes)})
    for number in range(count):
        table.dynamo("PutItem", body=body.replace('{"S": "KEY"}', f'{{"N": "{number}"}}').encode())


def steps_of(kind, numbers, **members):
    return [{kind: {"TableName": "one", "Key": item(p=number), **members}} for number in numbers]


FILTERS = {
    "list": (8, dict(FilterExpression=any_of("contains(:a, a)"), a=[None] * 10000)),
    "equal": (25, dict(FilterExpression=any_of(":a = :b"), a="a" * 400000, b="a" * 399999 + "b")),
    "order": (25, dict(FilterExpression=any_of(":a > :b"), a="a" * 400000, b="a" * 399999 + "b")),
    "in": (50, dict(FilterExpression=f":a IN ({','.join([':b'] * 100)})", a="a" * 400000,
                    b="a" * 399999 + "b")),
    "prefix": (25, dict(FilterExpression=any_of("begins_with(:a, :b)"), a="a" * 400000,
                        b="a" * 399999 + "b")),
    "substring": (8, dict(FilterExpression=any_of("contains(:a, :b)"), a="a" * 40000,
                          b="a" * 100 + "b" + "a" * 100)),
    "size": (8, dict(FilterExpression=any_of("size(:a) = a", 100), a="a" * 60000)),
    "old": (500, dict(ConditionalOperator="OR", ScanFilter={
        f"b{number}": {"ComparisonOperator": "NOT_NULL"} for number in range(4000)}))}


@pytest.mark.parametrize("name", FILTERS)
def test_a_costly_filter_ends_its_page_early(dynamo, bounded, name):
    count, members = FILTERS[name]
    count *= 2
    table = dynamo.create("one", "p:N")
    table.fill({"p": number, "a": "x"} for number in range(count))
    pages = bounded(PAGE_STEPS, list, table.pages("Scan", **members))
    assert len(pages) > 1 and all(page["ScannedCount"] > 0 for page in pages)
    same(sum(page["ScannedCount"] for page in pages), count)


@pytest.mark.parametrize("index", [{}, {"IndexName": "local"}, {"IndexName": "by_g"}])
@pytest.mark.parametrize("is_forward", [True, False])
def test_a_short_page_is_like_one_with_a_limit(dynamo, index, is_forward):
    table = dynamo.create("one", "p:N", "s:N", local=("p:N", "l:N", "KEYS_ONLY"),
                          by_g=("p:N", "l:N", ["a"]))
    table.fill({"p": 1, "s": s, "l": s, "a": "xy"[s % 2] * 3000} for s in range(10))
    members = dict(KeyConditionExpression="p = :p", p=1, a=[None] * 10000, x="x",
                   FilterExpression=any_of("contains(:a, a)") + " OR begins_with(a, :x)",
                   ScanIndexForward=is_forward, ReturnConsumedCapacity="INDEXES", **index)
    pages = list(table.pages("Query", **members))
    same([plain(one)["s"] for page in pages for one in page["Items"]],
         sorted(range(0, 10, 2), reverse=not is_forward))
    assert len(pages) > 1
    same(pages[0], table("Query", Limit=pages[0]["ScannedCount"], **expressions(**members)))


def test_a_request_with_too_much_work_is_refused_and_changes_nothing(dynamo, bounded):
    table = dynamo.create("one", "p:N")
    sets = {f"s{number}": {"z"} for number in range(250)}
    table.fill({"p": number, "a": "x", **sets} for number in range(100))
    before = table.scan()
    costly = dict(a=NULLS), "NOT (" + any_of("contains(:a, a)") + ")"
    names = {"#a": "n" * 65000 + "a", "#b": "n" * 65000 + "b"}
    for action, members in [
            ("Scan", expressions(FilterExpression=costly[1], **costly[0])),
            ("DeleteItem", expressions(Key=item(p=1), ConditionExpression=costly[1], **costly[0])),
            ("UpdateItem", expressions(Key=item(p=1), s={str(number) for number in range(100000)},
                                       UpdateExpression="DELETE " + ",".join(
                                           f"{name} :s" for name in sets))),
            ("TransactWriteItems", {"TransactItems": steps_of("Delete", range(100), **expressions(
                ConditionExpression=costly[1], a=[None] * 2000))}),
            ("TransactWriteItems", {"TransactItems": steps_of(
                "Delete", range(20), ExpressionAttributeNames=names,
                ConditionExpression=any_of("#a<>#b", 140))})]:
        bounded(REQUEST_STEPS, check_requests, dynamo, action, [(members, TOO_MUCH)],
                TableName="one")
    same(table.scan(), before)


def test_the_old_parameters_have_a_limit_of_names(dynamo):
    table = dynamo.create("one", "p:N")
    check_requests(table, "GetItem", [
        ({"AttributesToGet": [str(number) for number in range(count)]}, result)
        for count, result in ((32768, OK), (32769, "Too many attributes"))], Key=item(p=1))


def test_conditions_on_long_lists_count_for_the_whole_transaction(dynamo, bounded):
    fill_by_copies(dynamo.create("one", "p:N"), 36, a=NULLS)
    checks = steps_of("ConditionCheck", range(36),
                      ConditionExpression="attribute_exists(a[199999])")
    bounded(REQUEST_STEPS, check_requests, dynamo, "TransactWriteItems", [
        ({"TransactItems": checks[:10]}, OK), ({"TransactItems": checks}, TOO_MUCH)])


def test_a_request_on_many_large_items_lets_the_loop_take_turns(dynamo, bounded):
    table = dynamo.create("one", "p:N", by_g=("g:N",))
    fill_by_copies(table, 20, g=1, a=NULLS)
    reading = dict(ProjectionExpression="p")
    for action, members in [
            ("BatchGetItem", {"RequestItems": {"one": {"Keys": [item(p=p) for p in range(20)],
                                                       **reading}}}),
            ("TransactGetItems", {"TransactItems": steps_of("Get", range(10), **reading)}),
            ("TransactWriteItems", {"TransactItems": steps_of(
                "ConditionCheck", range(20), ConditionExpression="attribute_exists(p)")}),
            ("TransactWriteItems", {"TransactItems": steps_of("Update", range(10), **expressions(
                UpdateExpression="SET g = :g", g=2))}),
            ("TransactWriteItems", {"TransactItems": steps_of("Delete", range(20))})]:
        bounded(SLICE_STEPS, dynamo, action, ReturnConsumedCapacity="INDEXES", **members)
    same(table.scan(), [])


def test_many_requests_on_one_large_item_share_the_work_of_a_turn(server, dynamo, bounded):
    def read_together():
        for client in clients:
            client.send(request)
        return [client.receive().status for client in clients]
    fill_by_copies(dynamo.create("one", "p:N"), 1, a=NULLS)
    request = dynamo.request("GetItem", TableName="one", Key=item(p=0), ProjectionExpression="p")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client_of(server)) for _ in range(30)]
        same(bounded(SLICE_STEPS, read_together), [200] * 30)


def test_other_requests_do_not_wait_for_the_queue_of_large_reads(server, r, dynamo):
    fill_by_copies(dynamo.create("one", "p:N"), 4, a=NULLS)
    request = dynamo.request("BatchGetItem", RequestItems={"one": {
        "Keys": [item(p=p) for p in range(4)], "ProjectionExpression": "p"}})
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client_of(server)) for _ in range(12)]
        for client in clients:
            client.send(request)
        sockets = [client.connection.sock for client in clients]
        select.select(sockets, [], [])
        same(r("EXISTS", "missing"), 0)
        assert len(select.select(sockets, [], [], 0)[0]) < len(clients) / 2
        same([client.receive().status for client in clients], [200] * 12)


def test_responses_are_limited_by_the_size_of_their_json(dynamo, bounded):
    table = dynamo.create("one", "p:N")
    fill_by_copies(table, 30, a=LONG_NUMBERS)
    keys = [item(p=number) for number in range(30)]
    batch = bounded(REQUEST_STEPS, dynamo, "BatchGetItem", RequestItems={"one": {"Keys": keys}},
                    ReturnConsumedCapacity="TOTAL")
    same(([one["p"] for one in batch["Responses"]["one"]], batch["UnprocessedKeys"]),
         ([key["p"] for key in keys[:6]], {"one": {"Keys": keys[6:]}}))
    same(batch["ConsumedCapacity"][0]["CapacityUnits"], 6 * 11)
    same(bounded(REQUEST_STEPS, table, "Scan")["Count"], 4)
    bounded(REQUEST_STEPS, check_requests, dynamo, "TransactGetItems", [
        ({"TransactItems": steps_of("Get", range(8))}, OK),
        ({"TransactItems": steps_of("Get", range(30))}, "33554432 bytes of JSON")])
    checks = steps_of("ConditionCheck", range(30), ConditionExpression="attribute_not_exists(p)",
                      ReturnValuesOnConditionCheckFailure="ALL_OLD")
    bounded(REQUEST_STEPS, check_requests, dynamo, "TransactWriteItems", [
        ({"TransactItems": checks[:2]}, ("TransactionCanceledException", "ConditionalCheckFailed")),
        ({"TransactItems": checks}, "8388608 bytes of JSON")])
