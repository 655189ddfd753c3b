"""The batches and transactions of DynamoDB, and retries."""

import concurrent.futures

import pytest

from aws import retried
from dynamo import (CONDITION_FAILED, INVALID, NOT_FOUND, DynamoCluster, DynamoError, Table,
                    client_of, expressions, item, plain, table_definition)
from dynamo_cases import OK, check, check_requests, client_of_shared
from quoin import free_port, same

pytestmark = pytest.mark.quoin_only


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


@pytest.fixture
def dynamo(server):
    with client_of_shared(server) as client:
        yield client


@pytest.fixture
def tables(dynamo):
    return dynamo.create("one", "p:N"), dynamo.create("two", "p:N", by_g=("g:S",))


CANCELLED = "TransactionCanceledException"


def puts(numbers, **more):
    return [{"PutRequest": {"Item": item(p=number, **more)}} for number in numbers]


def keys(numbers):
    return {"Keys": [item(p=number) for number in numbers]}


def step(kind, number, table="one", **members):
    """An element of TransactItems."""
    return {kind: {"TableName": table, "Item" if kind == "Put" else "Key": item(p=number),
                   **expressions(**members)}}


def add(number, amount, **members):
    return step("Update", number, UpdateExpression="ADD n :n", n=amount, **members)


def test_batches_write_and_read_several_tables(dynamo, tables):
    tables[0].put(p=0)
    same(dynamo("BatchWriteItem", ReturnConsumedCapacity="TOTAL", RequestItems={
        "one": [*puts([1, 2], a=1), {"DeleteRequest": {"Key": item(p=0)}}], "two": puts([1])}),
        {"UnprocessedItems": {}, "ConsumedCapacity": [{"TableName": "one", "CapacityUnits": 3},
                                                      {"TableName": "two", "CapacityUnits": 1}]})
    same(dynamo("BatchGetItem", RequestItems={
        "one": {**keys(range(4)), **expressions(ProjectionExpression="#a")}, "two": keys([2])}),
        {"Responses": {"one": [item(a=1)] * 2, "two": []}, "UnprocessedKeys": {}})


def test_a_bad_batch_changes_nothing(dynamo, tables):
    check(lambda writes: dynamo("BatchWriteItem", RequestItems=writes), [
        ({}, "greater than or equal to 1"), ({"one": []}, "Map value must satisfy constraint"),
        ({"one": puts(range(26))}, "Member must have length less than or equal to 25"),
        ({"one": puts(range(13)), "two": puts(range(13))}, "Too many items requested"),
        ({"one": puts([1, 2, 1])}, "contains duplicates"), ({"one": [*puts([1]), {}]}, "exactly"),
        ({"one": puts([1, "text"])}, "does not match the schema"),
        ({"one": puts([1]), "two": puts([1], g=1)}, "Index"),
        ({"one": puts([1]), "three": puts([1])}, (NOT_FOUND, ""))])
    same([table.scan() for table in tables], [[], []])
    tables[0].fill({"p": number} for number in range(100))
    check(lambda reads: len(dynamo("BatchGetItem", RequestItems=reads)["Responses"]["one"]), [
        ({"one": keys(range(100))}, 100), ({"one": keys(range(101))}, "or equal to 100"),
        ({"one": keys(range(100)), "two": keys([1])}, "Too many items requested"),
        ({"one": keys([])}, "greater than or equal to 1"), ({"one": keys([1, 1])}, "duplicates"),
        ({"one": keys(["text"])}, "does not match the schema")])


@pytest.mark.full
def test_large_requests_are_served_up_to_their_limits(dynamo, tables):
    large = {"x": "x" * 409000}
    tables[0].fill({"p": number, **large} for number in range(45))
    first = dynamo("BatchGetItem",
                   RequestItems={"one": {**keys(range(45)), "ConsistentRead": True}})
    same((len(first["Responses"]["one"]), first["UnprocessedKeys"]),
         (39, {"one": {**keys(range(39, 45)), "ConsistentRead": True}}))
    tables[1].fill({"p": number, "x": "x" * (300 * 1024 - 4)} for number in range(10, 64))
    same(len(dynamo("BatchGetItem", RequestItems={"two": keys(range(10, 64))})["Responses"]["two"]),
         52)
    for action, kind, members in (("TransactGetItems", "Get", {}),
                                  ("TransactWriteItems", "Put", large)):
        steps = [{kind: {"TableName": "one", "Key": item(p=number),
                         "Item": item(p=number, **members)}} for number in range(11)]
        check_requests(dynamo, action, [({"TransactItems": steps[:10]}, OK),
                                        ({"TransactItems": steps}, "cannot exceed 4MB")])
    many = {"p": 1, "l": [None] * 200000}
    tables[1].put(**many)
    same(tables[1].get(p=1), many)
    check(lambda count: len(tables[1]("GetItem", Key=item(p=2), Unknown=[0] * (count - 5))),
          [(1000000, 0), (1000001, "more than 1000000 values")])
    body = dynamo.request("GetItem", TableName="two", Key=item(p=2)).body
    same(dynamo("GetItem", body=body.ljust(16 << 20)), {})
    same(dynamo.error("GetItem", body=body.ljust((16 << 20) + 1)).status, 413)


def test_a_transaction_changes_all_its_items_or_gives_a_reason_for_each(dynamo, tables):
    tables[0].fill([{"p": 1, "n": 1}, {"p": 2, "n": "text"}, {"p": 3}])
    exists = {"ConditionExpression": "attribute_exists(p)"}
    good = [add(1, 1), step("Put", 1, "two"), step("Delete", 3, **exists)]
    error = dynamo.error("TransactWriteItems", TransactItems=[
        good[0], add(2, 1), step("ConditionCheck", 4, **exists),
        step("Put", 3, ConditionExpression="attribute_not_exists(p)",
             ReturnValuesOnConditionCheckFailure="ALL_OLD")])
    failed = {"Code": "ConditionalCheckFailed", "Message": "The conditional request failed"}
    same(error.members, {
        "__type": f"com.amazonaws.dynamodb.v20120810#{CANCELLED}",
        "Message": "Transaction cancelled, please refer cancellation reasons for specific reasons "
                   "[None, ValidationError, ConditionalCheckFailed, ConditionalCheckFailed]",
        "CancellationReasons": [{"Code": "None"}, {
            "Code": "ValidationError",
            "Message": "An operand in the update expression has an incorrect data type"},
            failed, {**failed, "Item": item(p=3)}]})
    check(lambda more: dynamo("TransactWriteItems", TransactItems=good + more), [
        ([step("Delete", 1)], "multiple operations on one item"), ([{}], "can only contain one"),
        ([step("ConditionCheck", 5)], "conditionExpression"), ([step("Update", 5)], "not be null"),
        ([step("Put", 5, "three")], (NOT_FOUND, "")),
        ([step("Put", "text"), step("Delete", "text")],
         (CANCELLED, "[None, None, None, ValidationError, ValidationError]")),
        ([step("Put", 5, "two", Item=item(p=5, g=1))], (CANCELLED, "None, ValidationError]")),
        ([step("Put", 5, "two", Item=item(p=5, g=""))], "empty string value"),
        ([step("Put", number) for number in range(10, 108)], "less than or equal to 100"),
        ([step("ConditionCheck", 2, **exists), *(step("Put", n) for n in range(10, 106))], {})])
    same(dynamo("TransactGetItems", ReturnConsumedCapacity="TOTAL", TransactItems=[
        step("Get", 1, ProjectionExpression="n"), step("Get", 3), step("Get", 1, "two")]),
        {"Responses": [{"Item": item(n=2)}, {}, {"Item": item(p=1)}], "ConsumedCapacity": [
            {"TableName": "one", "CapacityUnits": 4, "ReadCapacityUnits": 4},
            {"TableName": "two", "CapacityUnits": 2, "ReadCapacityUnits": 2}]})
    same(len(tables[0].scan()), 98)


def test_a_client_request_token_makes_a_transaction_idempotent(dynamo, tables):
    def send(case):
        return dynamo("TransactWriteItems", ClientRequestToken=case[0], TransactItems=case[1:],
                      ReturnConsumedCapacity="TOTAL")["ConsumedCapacity"]

    def billed(kind):
        return [{"TableName": "one", "CapacityUnits": 2, f"{kind}CapacityUnits": 2}]
    guarded = add(1, 10, ConditionExpression="n = :two", two=2)
    check(send, [
        (["a", add(1, 1)], billed("Write")), (["a", add(1, 1)], billed("Read")),
        (["a", add(2, 1)], ("IdempotentParameterMismatchException", "")),
        (["b", guarded], (CANCELLED, "")), (["c" * 36, add(1, 1)], billed("Write")),
        (["b", guarded], billed("Write")), (["b", guarded], billed("Read")),
        (["c" * 37, add(1, 1)], "less than or equal to 36")])
    same(tables[0].scan(), [{"p": 1, "n": 12}])


def test_concurrent_transactions_keep_their_sum_and_never_conflict(server, tables):
    def work(first):
        with client_of(server) as dynamo:
            for number in range(first, first + 20):
                dynamo("TransactWriteItems",
                       TransactItems=[add(number % 5, number), add((number + 2) % 5, -number)])
                found = dynamo("TransactGetItems", TransactItems=[step("Get", n) for n in range(5)])
                same(sum(plain(one["Item"])["n"] for one in found["Responses"] if one), 0)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(work, range(4)))


def test_a_retry_gets_the_first_answer_and_changes_nothing(dynamo):
    table, key = Table(dynamo, "one"), item(p=1)
    absent = {"ConditionExpression": "attribute_not_exists(p)"}
    append = expressions(UpdateExpression="SET l = list_append(l, :l)", l=[1])
    calls = [("CreateTable", table_definition("one", "p:N")),
             ("BatchWriteItem", {"RequestItems": {"one": puts([1, 2])}}),
             ("DeleteItem", {"Key": key, "ReturnValues": "ALL_OLD"}),
             ("PutItem", {"Item": item(p=1, l=[]), **absent}),
             ("PutItem", {"Item": item(p=2, late=True), **absent}),
             ("DeleteItem", {"Key": item(p=2)}),
             ("UpdateItem", {"Key": key, "ReturnValues": "ALL_NEW", **append}),
             ("TransactWriteItems", {"TransactItems": [add(1, 1), add(3, 1)]})]

    def answer(number):
        action, members = calls[number]
        try:
            return dynamo(action, invocation=f"call {number}", **{"TableName": "one", **members})
        except DynamoError as error:
            return error.code
    first = [answer(number) for number in range(len(calls))]
    same([one for one in first if isinstance(one, str)], [CONDITION_FAILED])
    for number in reversed(range(len(calls))):
        same(answer(number), first[number])
    same([table.get(p=number) for number in (1, 2, 3)],
         [{"p": 1, "l": [1], "n": 1}, None, {"p": 3, "n": 1}])
    for invocation in (None, None, "another"):
        table("UpdateItem", Key=key, **append, invocation=invocation)
    same(table.get(p=1)["l"], [1] * 4)

    table("DeleteTable")
    dynamo.create("one", "p:N")
    for number in range(1, len(calls)):
        same(answer(number), first[number])
    same(table.scan(), [])


@pytest.mark.parametrize("new_keys", [(), ("p:N", "s:N"), ("q:N",), ("p:S",)], ids="-".join)
def test_a_retry_gets_the_first_answer_after_its_table_was_deleted(dynamo, new_keys):
    dynamo.create("one", "p:N")
    calls = [call for n in range(0, 24, 3) for call in (
        ("UpdateItem", {**add(n, 1)["Update"], "ReturnValues": "ALL_NEW", "invocation": f"u{n}"}),
        ("BatchWriteItem", {"RequestItems": {"one": [{"PutRequest": {"Item": item(p=n + 1)}}]},
                            "invocation": f"b{n}"}),
        ("TransactWriteItems", {"TransactItems": [add(n + 2, 1)], "invocation": f"t{n}"}),
        ("TransactWriteItems", {"TransactItems": [add(n, 1)],
                                "ClientRequestToken": f"{n} {new_keys}"}))]
    answers = [dynamo(action, **members) for action, members in calls]
    dynamo("DeleteTable", TableName="one")
    if new_keys:
        dynamo.create("one", *new_keys)
    same([dynamo(action, **members) for action, members in calls], answers)
    codes = [dynamo.error(action, **{**members, "invocation": "new", **(
        {"ClientRequestToken": "new"} if "ClientRequestToken" in members else {})}).code
        for action, members in calls[:4]]
    same(codes, [INVALID] * 2 + ["TransactionCanceledException"] * 2 if new_keys
         else [NOT_FOUND] * 4)


def test_the_retry_of_a_write_to_two_tables_finds_its_token_after_one_has_new_keys(dynamo, tables):
    def put(table, n, **attributes):
        return {"TableName": table, "Item": item(p=n, q=n + 100, **attributes)}
    calls = [call for n in range(0, 24, 3) for call in (
        ("BatchWriteItem", {"invocation": f"batch {n}", "RequestItems": {
            name: [{"PutRequest": {"Item": put(name, n)["Item"]}}] for name in ("one", "two")}}),
        ("TransactWriteItems", {"TransactItems": [{"Put": put("one", n + 1)},
                                                  {"Put": put("two", n + 1)}],
                                "invocation": f"transaction {n}"}),
        ("TransactWriteItems", {"TransactItems": [{"Put": put("one", n + 2, v="text")},
                                                  {"Put": put("two", n + 2)}],
                                "ClientRequestToken": f"two tables {n}"}))]
    answers = [dynamo(action, **members) for action, members in calls]
    tables[1].fill({"p": n, "is_newer": True} for n in range(24))
    tables[0]("DeleteTable")
    successor = dynamo.create("one", "q:N", by_v=("v:N",))
    same([dynamo(action, **members) for action, members in calls], answers)
    same(([one.get("is_newer") for one in tables[1].scan()], successor.scan()), ([True] * 24, []))


def test_a_retry_gets_an_answer_of_megabytes(dynamo):
    table = dynamo.create("one", "p:N")
    table.put(p=1, escaped="\1" * 400000)
    first, again = (table("DeleteItem", Key=item(p=1), ReturnValues="ALL_OLD", invocation="large")
                    for _ in range(2))
    assert first == again == {"Attributes": item(p=1, escaped="\1" * 400000)}


@pytest.mark.parametrize("shards", [1, pytest.param(4, marks=pytest.mark.full)])
def test_a_retry_at_another_node_gets_the_first_answer_after_the_leader_has_died(shards):
    with DynamoCluster(3, shards=shards, cluster_enabled="yes") as nodes:
        leader = nodes.leader()
        with nodes.dynamo(leader) as first, nodes.dynamo(leader % 3 + 1) as second:
            retried(second, "CreateTable", **table_definition("one", "p:N", by_n=("n:N",)),
                    invocation="c")
            calls = [("UpdateItem", {**add(n, 1)["Update"], "ReturnValues": "ALL_NEW",
                                     "invocation": f"u{n}"}) for n in range(8)]
            calls.append(("TransactWriteItems", {"TransactItems": [add(n, 1) for n in range(8)],
                                                 "ClientRequestToken": "t"}))
            answers = [retried(first, action, **members) for action, members in calls]
            nodes[leader].kill()
            same([retried(second, action, **members) for action, members in calls], answers)
            same(retried(second, "Query", TableName="one", IndexName="by_n",
                         **expressions(KeyConditionExpression="n = :n", n=2))["Count"], 8)
