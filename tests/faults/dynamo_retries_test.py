"""The retry of a write finds its token, although its table was deleted or replaced."""

import ctypes
import itertools
import os
import uuid

import pytest

from admin import admin_json, url
from aws import retried
from dynamo import DynamoCluster, DynamoError, DynamoServer, client_of, expressions, item
from quoin import same, shard_of, wait_for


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


def answers_of(dynamo, prefix=""):
    return [retried(dynamo, action, **{**members, "invocation": prefix + members["invocation"]})
            for action, members in writes_to_one("p", "q")]


def replace_one(dynamo):
    """Returns the answers of the first table "one", whose successor has another partition key."""
    table, answers = dynamo.create("one", "p:N", "q:N"), answers_of(dynamo)
    table("DeleteTable")
    dynamo.create("one", "q:N", "p:N")
    return answers


def check_retries(dynamo, answers):
    same((answers_of(dynamo), retried(dynamo, "Scan", TableName="one")["Items"]), (answers, []))


@pytest.mark.parametrize("successors", [1, 2])
def test_a_retry_changes_nothing_in_a_new_table_with_another_partition_key(successors):
    def answers_at(number, prefix=""):
        with nodes.dynamo(number) as own:
            return answers_of(own, prefix)
    with DynamoCluster(3, shards=4) as nodes, nodes.dynamo(1) as dynamo:
        table, answers = dynamo.create("one", "p:N", "q:N"), answers_at(1)
        for _ in range(successors):
            table("DeleteTable")
            dynamo.create("one", "q:N", "p:N")
        same((answers_at(2), table.scan()), (answers, []))
        same((answers_at(2, "new"), answers_at(3, "new")), (answers, answers))
        same(sorted(one.get("n", 0) for one in table.scan()), [0] * 16 + [1] * 16)


def test_a_retry_finds_its_token_after_a_failover_a_split_a_restart_and_a_restore():
    with DynamoCluster(3, shards=2) as nodes, DynamoServer(start=False, shards=5) as restored:
        with nodes.dynamo(1) as dynamo:
            answers = replace_one(dynamo)
        leader = nodes.leader()
        survivor = nodes.followers(leader)[0]
        nodes.kill(leader)
        with nodes.dynamo(survivor) as dynamo, nodes.client(survivor) as r:
            check_retries(dynamo, answers)
            nodes.start(leader)
            wait_for(lambda: r("RAFT", "SPLIT", 0) == b"OK", 60, "the order of the split")
            wait_for(lambda: check_retries(dynamo, answers) or
                     "shard2" in nodes.info(survivor), 60, "the split")
            check_retries(dynamo, answers)
        dest = os.path.join(restored.directory, "backup")
        admin_json("backup", "-u", url(nodes[survivor]), dest)
        nodes.stop(1, 2, 3)
        nodes.start_all()
        admin_json("restore", dest, "--dir", restored.data, "--shards", 5)
        for server in (nodes[leader], restored.start()):
            with client_of(server) as dynamo:
                check_retries(dynamo, answers)


def test_the_search_for_a_token_needs_only_the_right_to_its_table():
    with DynamoServer(shards=4) as server, server.client() as r:
        same(r("ACL", "SETUSER", "ann", "on", "+@dynamo", "~table:one"), b"OK")
        key = tuple(part.decode() for part in r("ACCESSKEY", "CREATE", "ann"))
        with server.dynamo(key=key) as dynamo:
            check_retries(dynamo, replace_one(dynamo))


def searches_its_token(server, table):
    with server.client() as r:
        r("CONFIG", "RESETSTAT")
    table("PutItem", Item=item(p=1, q=1), invocation=str(uuid.uuid4()))
    return not server.info("commandstats")["cmdstat_dynamo|putitem"].startswith("calls=1,")


@pytest.mark.parametrize("key_of_twin", ["p:N", "q:N"])
def test_a_table_whose_name_has_a_similar_hash_hides_no_predecessor(key_of_twin):
    def summary_of(name):  # as in commands/dynamo/predecessors.c
        return xxh3(name.encode(), ctypes.c_size_t(len(name))) % 1024
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    twins = (name for n in itertools.count() if summary_of(name := f"twin{n}") == summary_of("one"))
    with DynamoServer(shards=4) as server, server.dynamo() as dynamo:
        table, answers = dynamo.create("one", "p:N", "q:N"), answers_of(dynamo)
        table("DeleteTable")
        dynamo.create(next(twins), key_of_twin)("DeleteTable")
        dynamo.create("one", "q:N", "p:N")
        check_retries(dynamo, answers)
        assert searches_its_token(server, dynamo.create(next(twins), "q:N")), "no collision"


def test_a_write_that_has_searched_its_token_needs_room_only_in_its_own_shard():
    def accepted_by(name):
        def is_accepted(n):
            request = dynamo.request("PutItem", f"{name}{n}", TableName=name, Item=item(p=n, q=n))
            return dynamo.exchange(request).status == 200
        return [n for n in range(32) if is_accepted(n)]
    with DynamoServer(shards=4) as server, server.dynamo() as dynamo, server.client() as r:
        replace_one(dynamo)
        dynamo.create("plain", "q:N", "p:N")
        tag = next(n for n in itertools.count() if shard_of(str(n), 4) == 0)
        for n in range(100):
            same(r("ONCE", n, "SET", f"{{{tag}}}", n), b"OK")
        same(r("CONFIG", "SET", "once-max", 100), b"OK")
        accepted = accepted_by("plain")
        assert 0 < len(accepted) < 32
        same(accepted_by("one"), accepted)


def test_writes_search_their_tokens_only_while_those_of_a_table_with_another_key_live():
    with DynamoServer(shards=4) as server, server.dynamo() as dynamo:
        dynamo.create("other", "q:N")("DeleteTable")
        dynamo.create("one", "p:N")("DeleteTable")
        table = dynamo.create("one", "p:N", "q:N")
        assert not searches_its_token(server, table)
        table("DeleteTable")
        dynamo.create("one", "q:N")
        assert searches_its_token(server, table)
        with server.client() as r:
            same(r("CONFIG", "SET", "aws-once-ttl", 1), b"OK")
        wait_for(lambda: not searches_its_token(server, table), what="the end of the searches")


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
