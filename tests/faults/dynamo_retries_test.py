"""The retry of a write finds its token, although its table was deleted or replaced."""

import itertools

import pytest

from aws import retried
from dynamo import DynamoCluster, DynamoError, DynamoServer, expressions, item
from quoin import same, wait_for


def writes_to_one(*key_names):
    """Calls that fit each table "one" whose key consists of these attributes."""
    def key(n):
        return item(**{name: n * (100 ** at) for at, name in enumerate(key_names)})

    def update(n):
        return {"TableName": "one", "Key": key(n), **expressions(UpdateExpression="ADD n :n", n=1)}
    return [call for n in range(1, 33, 4) for call in (
        ("UpdateItem", {**update(n), "ReturnValues": "ALL_NEW", "invocation": f"u{n}"}),
        ("PutItem", {"TableName": "one", "Item": key(n + 1), "invocation": f"p{n}"}),
        ("BatchWriteItem", {"RequestItems": {"one": [{"PutRequest": {"Item": key(n + 2)}}]},
                            "invocation": f"b{n}"}),
        ("TransactWriteItems", {"TransactItems": [{"Update": update(n + 3)}],
                                "invocation": f"t{n}"}))]


@pytest.mark.parametrize("successors", [1, 2])
def test_a_retry_changes_nothing_in_a_new_table_with_another_partition_key(successors):
    def answers_at(number, prefix=""):
        with nodes.dynamo(number) as own:
            return [retried(own, action,
                            **{**members, "invocation": prefix + members["invocation"]})
                    for action, members in writes_to_one("p", "q")]
    with DynamoCluster(3, shards=4) as nodes, nodes.dynamo(1) as dynamo:
        table, answers = dynamo.create("one", "p:N", "q:N"), answers_at(1)
        for _ in range(successors):
            table("DeleteTable")
            dynamo.create("one", "q:N", "p:N")
        same((answers_at(2), table.scan()), (answers, []))
        same((answers_at(2, "new"), answers_at(3, "new")), (answers, answers))
        same(sorted(one.get("n", 0) for one in table.scan()), [0] * 16 + [1] * 16)


def test_writes_search_their_tokens_only_while_those_of_a_table_with_another_key_live():
    def commands_of_a_write():
        with server.client() as r:
            r("CONFIG", "RESETSTAT")
        table("PutItem", Item=item(p=1, q=1), invocation=str(next(numbers)))
        return server.info("commandstats")["cmdstat_dynamo|putitem"].split(",")[0]
    numbers = itertools.count()
    with DynamoServer(shards=4) as server, server.dynamo() as dynamo:
        dynamo.create("other", "q:N")("DeleteTable")
        dynamo.create("one", "p:N")("DeleteTable")
        table = dynamo.create("one", "p:N", "q:N")
        same(commands_of_a_write(), "calls=1")
        table("DeleteTable")
        dynamo.create("one", "q:N")
        assert commands_of_a_write() != "calls=1"
        with server.client() as r:
            same(r("CONFIG", "SET", "aws-once-ttl", 1), b"OK")
        wait_for(lambda: commands_of_a_write() == "calls=1", what="the end of the searches")


@pytest.mark.parametrize("new_keys", [(), ("q:N", "p:N")], ids="-".join)
@pytest.mark.parametrize("refusal", ["disk-reserve 1000000gb", "maxdata 1",
                                     "min-replicas-to-write 1", "once-max 1"])
def test_a_retry_finds_its_token_after_its_table_was_deleted_while_writes_are_refused(
        refusal, new_keys):
    def is_refused():
        try:
            dynamo("PutItem", TableName="two", Item=item(p=1), invocation=str(next(numbers)))
        except DynamoError as error:
            return error.status == 503
        return False
    numbers = itertools.count()
    with DynamoServer(shards=4) as server, server.dynamo() as dynamo, server.client() as r:
        table, calls = dynamo.create("one", "p:N", "q:N"), writes_to_one("p", "q")
        dynamo.create("two", "p:N").fill({"p": n} for n in range(32))  # for maxdata, in each shard
        answers = [dynamo(action, **members) for action, members in calls]
        table("DeleteTable")
        if new_keys:
            dynamo.create("one", *new_keys)
        same(r("CONFIG", "SET", *refusal.split()), b"OK")
        wait_for(is_refused, what="the refusal")
        same([dynamo(action, **members) for action, members in calls], answers)
        same({dynamo.error(action, **{**members, "invocation": "new"}).status
              for action, members in calls}, {503})
