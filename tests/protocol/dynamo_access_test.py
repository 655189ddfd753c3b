"""Who may use tables, and the command DYNAMO for clients of Redis. sqs_access_test.py covers the
signatures and access keys of aws-port."""

import json

import pytest

from aws import sign
from dynamo import DynamoError, DynamoServer, Table, client_of, expressions, item, table_definition
from dynamo_cases import OK, check, client_of_shared
from quoin import E, Server, StartFailed, ask, free_port, refuse_writes, same

pytestmark = pytest.mark.quoin_only

DENIED = ("AccessDeniedException", "")


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


@pytest.fixture
def dynamo(server):
    with client_of_shared(server) as client:
        yield client


def new_user(r, name, *rules):
    """Returns the access key of the user."""
    ask(r, ["ACL", "SETUSER", name, "reset", "on", *rules], "OK")
    return tuple(part.decode() for part in r("ACCESSKEY", "CREATE", name))


def test_with_a_password_each_request_needs_a_signature():
    with DynamoServer(requirepass="pw") as server, server.client() as r, server.dynamo() as dynamo:
        ask(r, "AUTH pw", "OK")
        key = new_user(r, "ann", "+@dynamo", "~table:*")

        def list_tables(used_key):
            dynamo.key = used_key
            return dynamo("ListTables")
        check(list_tables, [(None, DENIED), (("any", "key"), ("UnrecognizedClientException", "")),
                            ((key[0], "wrong"), ("InvalidSignatureException", "")),
                            (key, {"TableNames": []})])
        dynamo.key = None
        same(dynamo.error("PutItem", body=b"[" * (1 << 20)).code, DENIED[0])
        signed = sign(dynamo.request("ListTables"), key, service="dynamodb")
        same(DynamoError(dynamo.exchange(signed._replace(body=b"{ }"))).code,
             "InvalidSignatureException")
        ask(r, "ACL SETUSER ann -@dynamo +@sqs", "OK")
        same(DynamoError(dynamo.exchange(signed)).code, DENIED[0])


def test_the_key_patterns_of_the_user_apply_to_tables(server, r, dynamo):
    for name in ("own", "read", "write", "other"):
        dynamo.create(name, "p:N").put(p=1)
    key = new_user(r, "limited", "+@dynamo", "-dynamo|deletetable", "~table:own*", "%R~table:read",
                   "%W~table:write")
    one = {"Key": item(p=1), "Item": item(p=1)}
    exists = {"ConditionExpression": "attribute_exists(p)"}
    with client_of(server, key=key) as user:
        def call(case):
            user(case[0], TableName=case[1], invocation=repr(case), **one, **dict(*case[2:]))

        def transact(steps):
            user("TransactWriteItems", TransactItems=[
                {kind: {"TableName": name, **one, **(exists if kind != "Delete" else {})}}
                for kind, name in steps.items()])
        check(call, [
            (("GetItem", "read"), OK), (("Scan", "read"), OK), (("PutItem", "read"), DENIED),
            (("GetItem", "write"), DENIED), (("Scan", "write"), DENIED), (("PutItem", "write"), OK),
            (("PutItem", "write", exists), DENIED), (("PutItem", "own", exists), OK),
            (("UpdateItem", "write", {"ReturnValues": "ALL_NEW"}), DENIED),
            (("GetItem", "other"), DENIED), (("GetItem", "missing"), DENIED),
            (("DescribeTable", "other"), DENIED), (("DescribeTable", "read"), OK),
            (("UpdateTable", "read", {"TableClass": "STANDARD"}), DENIED),
            (("DeleteTable", "own"), DENIED)])
        check(transact, [({"Delete": "own", "ConditionCheck": "write"}, DENIED),
                         ({"Delete": "write", "ConditionCheck": "read"}, OK)])
        same(user.error("BatchWriteItem", RequestItems={
            name: [{"DeleteRequest": one}] for name in ("own", "other")}).code, DENIED[0])
        same(user.error("CreateTable", **table_definition("new", "p:N")).code, DENIED[0])
        user.create("own2", "p:N")
        same(user("ListTables"), {"TableNames": ["own", "own2", "read", "write"]})
    same([len(Table(dynamo, name).scan()) for name in ("own", "other", "write")], [1, 1, 0])


def test_only_its_user_gets_the_answer_of_a_retry_also_with_new_permissions(server, r, dynamo):
    table = dynamo.create("items", "p:N")
    count = dict(TableName="items", Key=item(p=1), ReturnValues="ALL_NEW",
                 **expressions(UpdateExpression="ADD n :one", one=1))
    once = ["ONCE", "token", *words("UpdateItem", **count)]
    with client_of(server, key=new_user(r, "ann", "+@dynamo", "~table:items", ">pw")) as ann, \
            server.client() as own, server.client() as other:
        new_user(r, "bob", "+@dynamo", "~table:other", ">pw")
        ask(own, "AUTH ann pw", "OK")
        ask(other, "AUTH bob pw", "OK")
        first = ann("UpdateItem", invocation="i", **count), own(*once)
        ask(r, "ACL SETUSER ann ~table:more", "OK")
        same((ann("UpdateItem", invocation="i", **count), own(*once)), first)
        ask(own, ["ONCE", "read", *words("GetItem", Key=item(p=1))], E("NOPERM …"))
        ask(other, once, E("NOPERM The command of the token 'token' was executed by another user"))
    same(table.get(p=1)["n"], 2)


def words(action, **members):
    return ["DYNAMO", action, "", json.dumps({"TableName": "items", **members})]


def test_clients_of_redis_use_tables_also_in_transactions_and_scripts(r, dynamo):
    r("DYNAMO", "CreateTable", json.dumps(table_definition("items", "p:N")))
    table = Table(dynamo, "items")
    ask(r, words("PutItem", Item=item(p=1)), b"{}")
    ask(r, words("GetItem"), E("DYNAMO ValidationException 1 validation error…"))
    same(r(*words("DeleteItem", Key=item(p=2), ConditionExpression="attribute_exists(p)")),
         [b"ConditionalCheckFailedException", b'{"message":"The conditional request failed"}'])
    same(r.pipeline(["MULTI"], ["SET", "k", "v"], words("PutItem", Item=item(p=2)),
                    words("GetItem", Key=item(p=2)), ["EXEC"])[-1],
         [b"OK", b"{}", b'{"Item":{"p":{"N":"2"}}}'])
    ask(r, ["EVAL", "redis.call('SET', KEYS[1], 'w') return redis.call(unpack(ARGV))", 1, "k",
            *words("PutItem", Item=item(p=3))], b"{}")
    ask(r, "KEYS *", [b"k"])
    ask(r, "FLUSHALL", "OK")
    same(sorted(one["p"] for one in table.scan()), [1, 2, 3])


@pytest.mark.single_node("The memory-only mode")
def test_a_server_that_keeps_its_data_only_in_memory_refuses_tables():
    with pytest.raises(StartFailed, match="tables and buckets promise durability"):
        DynamoServer(memory_only="yes")
    with Server(memory_only="yes") as server, server.client() as r:
        assert b"promises durability" in r("DYNAMO", "ListTables", "{}")


def test_a_full_disk_refuses_new_items_but_not_reads_and_deletions():
    with DynamoServer() as server, server.dynamo() as dynamo:
        table = dynamo.create("items", "p:N", by_g=("g:N",))
        table.fill({"p": number, "g": 1} for number in range(3))
        table.put(p=7, large="x" * 5000)
        wide = dynamo.create("wide", "p:N", **{f"by_{n}": ("g:N",) for n in range(20)})
        transaction = dict(TransactItems=[{"Put": {"TableName": "wide", "Item": item(p=1)}}],
                           ClientRequestToken="token", invocation="transaction")
        dynamo("TransactWriteItems", **transaction)
        refuse_writes(server.nodes)
        same(dynamo("TransactWriteItems", **transaction), {})
        for returning in (dict(ReturnValues="ALL_OLD"),
                          dict(ConditionExpression="attribute_not_exists(p)",
                               ReturnValuesOnConditionCheckFailure="ALL_OLD")):
            same(table.error("DeleteItem", Key=item(p=7), **returning, invocation="r").status, 503)
        same(table.get(p=7)["large"], "x" * 5000)
        table("DeleteItem", Key=item(p=7))
        first, again = (wide("DeleteTable", invocation="w") for _ in range(2))
        assert first == again and len(json.dumps(first)) > 5000
        same(table.error("PutItem", Item=item(p=9)).status, 503)
        table("DeleteItem", Key=item(p=0), invocation="d")
        same(len(table.scan(IndexName="by_g")), 2)
        with pytest.raises(DynamoError, match="^503 "):
            table.add_index("by_h", "h:N")
        table("UpdateTable", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by_g"}}],
              DeletionProtectionEnabled=False)
        table("DeleteTable", invocation="t")
        same(dynamo("ListTables"), {"TableNames": []})
