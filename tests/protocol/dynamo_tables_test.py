"""The tables of DynamoDB: their definitions, settings, tags and times to live."""

import time
from unittest.mock import ANY
import uuid

import pytest

from dynamo import (NOT_FOUND, DynamoServer, Table, attribute_definitions, index_definition, item,
                    key_schema, table_definition)
from dynamo_cases import OK, check, check_requests, client_of_shared
from quoin import free_port, same, wait_for

pytestmark = pytest.mark.quoin_only


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


@pytest.fixture
def dynamo(server):
    with client_of_shared(server) as client:
        yield client


ARN = "arn:aws:dynamodb:us-east-1:000000000000:table/"
UNITS = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 7}
PROVISIONED = {"BillingMode": "PROVISIONED", "ProvisionedThroughput": UNITS}


def units(read, write):
    return {"NumberOfDecreasesToday": 0, "ReadCapacityUnits": read, "WriteCapacityUnits": write}


def test_a_table_is_described_as_it_was_created(dynamo):
    wanted = table_definition("orders", "p:S", "s:N", local=("p:S", "l:B", ["x", "y"]),
                              by_g=("g:S", "KEYS_ONLY"))
    created = dynamo("CreateTable", **wanted)["TableDescription"]
    same((created["TableStatus"], created["GlobalSecondaryIndexes"][0]["IndexStatus"]),
         ("CREATING", "CREATING"))
    found = dynamo("DescribeTable", TableName=ARN + "orders")["Table"]
    assert abs(found["CreationDateTime"] - time.time()) < 60
    capacity = {"ProvisionedThroughput": units(0, 0), "WarmThroughput": {
        "ReadUnitsPerSecond": 12000, "WriteUnitsPerSecond": 4000, "Status": "ACTIVE"}}
    empty = {"IndexSizeBytes": 0, "ItemCount": 0}
    same(found, {
        "TableName": "orders", "TableArn": ARN + "orders", "TableStatus": "ACTIVE",
        "TableId": str(uuid.UUID(created["TableId"])), "KeySchema": wanted["KeySchema"],
        "AttributeDefinitions": attribute_definitions("g:S", "l:B", "p:S", "s:N"),
        "CreationDateTime": created["CreationDateTime"], "TableSizeBytes": 0, "ItemCount": 0,
        "DeletionProtectionEnabled": False, **capacity, "BillingModeSummary": {
            "BillingMode": "PAY_PER_REQUEST",
            "LastUpdateToPayPerRequestDateTime": created["CreationDateTime"]},
        "LocalSecondaryIndexes": [{**wanted["LocalSecondaryIndexes"][0], **empty,
                                   "IndexArn": ARN + "orders/index/local"}],
        "GlobalSecondaryIndexes": [{**wanted["GlobalSecondaryIndexes"][0], **empty, **capacity,
                                    "IndexArn": ARN + "orders/index/by_g",
                                    "IndexStatus": "ACTIVE"}]})
    same(dynamo.error("CreateTable", **wanted).code, "ResourceInUseException")


def test_a_definition_is_checked_and_a_bad_one_creates_nothing(dynamo):
    def create(members):
        members = {**table_definition("new", "p:S", "s:N"), **members}
        dynamo("CreateTable", **members)
        dynamo("DeleteTable", TableName=members["TableName"])

    def indexes(**definitions):
        return table_definition("new", "p:S", "s:N", **definitions)

    def many(prefix, count, *words):
        return {f"{prefix}{number}": words for number in range(count)}

    def projected(**projection):
        return {"GlobalSecondaryIndexes": [{**index_definition("by_s", "s:N"),
                                            "Projection": projection}]}
    names = [f"a{number}" for number in range(21)]
    check(create, [
        ({"TableName": "ab"}, "at 'tableName' failed to satisfy constraint: Member must have "
                              "length greater than or equal to 3"),
        ({"TableName": "a.-"}, OK), ({"TableName": "a" * 255}, OK),
        ({"TableName": "a" * 256}, "less than or equal to 255"),
        ({"TableName": "a b"}, "regular expression pattern: [a-zA-Z0-9_.-]+"),
        ({"KeySchema": None, "AttributeDefinitions": None}, "2 validation errors detected"),
        ({"KeySchema": []}, "greater than or equal to 1"),
        ({"KeySchema": key_schema("p", "s") * 2}, "less than or equal to 2"),
        ({"KeySchema": key_schema("p", "s")[::-1]}, "first KeySchemaElement is not a HASH"),
        ({"KeySchema": key_schema("p") + key_schema("s")}, "is not a RANGE"),
        ({"KeySchema": key_schema("p", "p")}, "have the same name"),
        ({"KeySchema": key_schema("p", "x")}, "not defined in AttributeDefinitions"),
        ({"KeySchema": key_schema("p")}, "does not exactly match number of attributes"),
        ({"AttributeDefinitions": attribute_definitions("p:S", "s:BOOL")}, "set: [B, N, S]"),
        ({"AttributeDefinitions": attribute_definitions("p:S", "s:N", "s:B")}, "the same name"),
        ({"BillingMode": "FREE"}, "enum value set: [PROVISIONED, PAY_PER_REQUEST]"),
        ({"BillingMode": None}, "must both be specified when BillingMode is PROVISIONED"),
        ({"ProvisionedThroughput": UNITS}, "Neither ReadCapacityUnits nor WriteCapacityUnits"),
        (PROVISIONED, OK),
        ({**PROVISIONED, "ProvisionedThroughput": {**UNITS, "ReadCapacityUnits": 0}},
         "at 'provisionedThroughput.readCapacityUnits'"),
        ({**indexes(by_g=("g:S",)), **PROVISIONED}, "must be specified for index: by_g"),
        ({"LocalSecondaryIndexes": []}, "List of LocalSecondaryIndexes is empty"),
        (indexes(local=("p:S",)), "does not have a range key for index: local"),
        (indexes(local=("s:N", "p:S")), "same leading hash key"),
        (table_definition("new", "p:S", local=("p:S", "l:S")), "Table KeySchema does not have"),
        ({"GlobalSecondaryIndexes": [index_definition("by_s", "s:N")] * 2}, "Duplicate index"),
        (indexes(**many("local", 5, "p:S", "l:S"), **many("global", 20, "g:S")), OK),
        (indexes(**many("local", 6, "p:S", "l:S")), "limit of 5"),
        (indexes(**many("global", 21, "g:S")), "limit of 20"),
        (projected(), "Unknown ProjectionType: null"),
        (projected(ProjectionType="INCLUDE"), "NonKeyAttributes is not specified"),
        (projected(ProjectionType="ALL", NonKeyAttributes=["a"]), "NonKeyAttributes is specified"),
        (indexes(by_g=("g:S", names)), "less than or equal to 20"),
        (indexes(**many("global", 5, "g:S", names[1:])), OK),
        (indexes(**many("global", 5, "g:S", names[1:]), more=("g:S", ["a"])), "limit of 100"),
        ({"SSESpecification": {"Enabled": False}}, OK)])
    same(dynamo("ListTables"), {"TableNames": []})


def test_what_is_left_out_is_refused_by_name(dynamo):
    table = dynamo.create("kept", "p:S")
    several = {**index_definition("by_both", "p:S"), "KeySchema": key_schema("p") + key_schema("s")}
    check_requests(dynamo, "CreateTable", [
        ({"ResourcePolicy": "{}"}, "does not support ResourcePolicy"),
        ({"SSESpecification": {"Enabled": True}}, "does not support SSESpecification"),
        ({"SSESpecification": {"KMSMasterKeyId": "k"}}, "does not support KMSMasterKeyId"),
        ({"GlobalSecondaryIndexes": [several]}, "does not support multi-attribute keys")],
        **table_definition("new", "p:S", "s:N"))
    check_requests(table, "UpdateTable", [({"ReplicaUpdates": [{}]}, "not support ReplicaUpdates")])
    check(table, [(action, ("UnknownOperationException", f"does not support {action}."))
                  for action in ("ExecuteStatement", "CreateBackup", "CreateGlobalTable",
                                 "ImportTable", "PutResourcePolicy",
                                 "ExportTableToPointInTime", "EnableKinesisStreamingDestination")] +
          [("getitem", ("UnknownOperationException", "'getitem' is not known"))])


def test_an_arn_may_have_any_region_but_no_other_account(dynamo):
    table = dynamo.create("own", "p:S")
    table("UpdateTable", StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"})
    stream = table.describe()["LatestStreamArn"]
    for account, expected in (("123456789012", ("AccessDeniedException", "123456789012")),
                              ("", ("AccessDeniedException", "")), ("000000000000", OK)):
        arn, stream_arn = (text.replace("us-east-1:000000000000", f"eu-west-1:{account}")
                           for text in (ARN + "own", stream))
        key = {"TableName": arn, "Key": item(p="a")}
        for action, members in (
                ("GetItem", key), ("TransactWriteItems", {"TransactItems": [{"Delete": key}]}),
                ("BatchGetItem", {"RequestItems": {arn: {"Keys": [key["Key"]]}}}),
                ("ListTagsOfResource", {"ResourceArn": arn}),
                ("DescribeStream", {"StreamArn": stream_arn}), ("DeleteTable", {"TableName": arn})):
            check_requests(dynamo, action, [(members, expected)])


def test_tables_are_listed_in_pages(dynamo):
    for name in ("ccc", "aaa", "Zzz", "bbb"):
        dynamo.create(name, "p:S")
    check(lambda members: dynamo("ListTables", **members), [
        ({}, {"TableNames": ["Zzz", "aaa", "bbb", "ccc"]}),
        ({"Limit": 2}, {"TableNames": ["Zzz", "aaa"], "LastEvaluatedTableName": "aaa"}),
        ({"Limit": 2, "ExclusiveStartTableName": "aaa"}, {"TableNames": ["bbb", "ccc"]}),
        ({"Limit": 100, "ExclusiveStartTableName": "bzz"}, {"TableNames": ["ccc"]}),
        ({"Limit": 0}, "greater than or equal to 1"), ({"Limit": 101}, "or equal to 100")])


@pytest.mark.full
@pytest.mark.modes(follower=None, shards=None)
def test_the_number_of_tables_is_limited(dynamo):
    for number in range(2500):
        dynamo.create(f"table{number}", "p:S")
    same(dynamo.error("CreateTable", **table_definition("more", "p:S")).code,
         "LimitExceededException")


def test_a_deleted_table_is_missing_at_once_and_leaves_nothing_to_its_successor(dynamo):
    table = dynamo.create("twice", "p:N", by_g=("g:N",))
    table.fill({"p": number, "g": 1} for number in range(300))
    dynamo("TagResource", ResourceArn=ARN + "twice", Tags=[{"Key": "k", "Value": "v"}])
    table("UpdateTable", DeletionProtectionEnabled=True)
    assert "protected against deletion" in table.error("DeleteTable").message
    table("UpdateTable", DeletionProtectionEnabled=False)
    same(table("DeleteTable")["TableDescription"]["TableStatus"], "DELETING")
    named = (NOT_FOUND, "Requested resource not found: Table: twice not found")
    check(lambda action: table(action, Key=item(p=1), Item=item(p=1), TableClass="STANDARD"), [
        *((action, named) for action in ("DescribeTable", "DeleteTable", "UpdateTable")),
        *((action, (NOT_FOUND, "Requested resource not found"))
          for action in ("GetItem", "PutItem", "UpdateItem", "DeleteItem", "Scan")),
        ("DescribeContinuousBackups", ("TableNotFoundException", "twice"))])
    table = dynamo.create("twice", "p:S", by_g=("g:N",))
    table.put(p="new", g=1)
    same([table.scan(), table.scan(IndexName="by_g")], [[{"p": "new", "g": 1}]] * 2)
    same(dynamo("ListTagsOfResource", ResourceArn=ARN + "twice"), {"Tags": []})


def test_update_table_changes_settings_and_indexes(dynamo):
    dynamo("CreateTable", **{**table_definition("set", "p:S"), **PROVISIONED})
    table, more = Table(dynamo, "set"), {"ReadCapacityUnits": 6, "WriteCapacityUnits": 8}

    def change(*updates, **members):
        return {"GlobalSecondaryIndexUpdates": list(updates),
                "AttributeDefinitions": attribute_definitions("g:S"), **members}
    create = {"Create": {**index_definition("by_g", "g:S"), "ProvisionedThroughput": UNITS}}
    delete = {"Delete": {"IndexName": "by_g"}}
    check_requests(table, "UpdateTable", [
        ({}, "At least one of ProvisionedThroughput"),
        ({"ProvisionedThroughput": UNITS}, "will not change"),
        ({"ProvisionedThroughput": more, "TableClass": "STANDARD_INFREQUENT_ACCESS"}, OK),
        (change({}), "must not be null"), (change(delete), (NOT_FOUND, "by_g")),
        (change(create, AttributeDefinitions=None), "AttributeDefinitions is not specified"),
        (change(create, AttributeDefinitions=attribute_definitions("g:S", "p:N")), "redefined"),
        (change(create, delete), "Only one global secondary index update per index"),
        (change(create, {"Delete": {"IndexName": "other"}}),
         ("LimitExceededException", "Only 1 online index")),
        (change(create, ProvisionedThroughput=UNITS), "by the same request"),
        (change(create, ProvisionedThroughput=more), OK), (change(create), "already exists"),
        (change(delete, ProvisionedThroughput=UNITS), "by the same request"),
        (change({"Update": {"IndexName": "by_g", "ProvisionedThroughput": more}},
                **PROVISIONED), OK)])
    found = table.describe()
    same([one["ProvisionedThroughput"] for one in (found, *found["GlobalSecondaryIndexes"])],
         [{**units(5, 7), "NumberOfDecreasesToday": ANY, "LastIncreaseDateTime": ANY,
           "LastDecreaseDateTime": ANY}, {**units(6, 8), "LastIncreaseDateTime": ANY}])
    same(found["WarmThroughput"],
         {"ReadUnitsPerSecond": 6, "WriteUnitsPerSecond": 8, "Status": "ACTIVE"})
    same(found["TableClassSummary"], {"TableClass": "STANDARD_INFREQUENT_ACCESS"})
    table("UpdateTable", BillingMode="PAY_PER_REQUEST",
          OnDemandThroughput={"MaxReadRequestUnits": 9})
    found = table("UpdateTable", **change(delete))["TableDescription"]
    index, = found["GlobalSecondaryIndexes"]
    same((found["TableStatus"], found["OnDemandThroughput"], index["IndexStatus"],
          index["ProvisionedThroughput"]),
         ("UPDATING", {"MaxReadRequestUnits": 9}, "DELETING",
          {**units(0, 0), "LastIncreaseDateTime": ANY}))
    found = table.describe()
    same((found["AttributeDefinitions"], found.get("GlobalSecondaryIndexes")),
         (attribute_definitions("p:S"), None))


def test_tags_are_added_replaced_removed_and_limited(dynamo):
    def tags(**pairs):
        return {"Tags": [{"Key": key, "Value": value} for key, value in pairs.items()]}
    dynamo("CreateTable", **table_definition("tagged", "p:S"), **tags(a="1", b="2"))
    own = {"ResourceArn": ARN + "tagged"}
    dynamo("TagResource", **own, **tags(b="", c="3"))
    dynamo("UntagResource", **own, TagKeys=["a", "missing"])
    same(dynamo("ListTagsOfResource", **own), tags(b="", c="3"))
    check_requests(dynamo, "TagResource", [
        ({"ResourceArn": "tagged"}, "Invalid TableArn"),
        ({"ResourceArn": ARN + "other"}, (NOT_FOUND, "other")),
        ({"ResourceArn": ARN + "tagged/index/any"}, "Invalid TableArn"),
        (tags(**{"a*": ""}), "may only have"), (tags(a="\0"), "may only have"),
        (tags(c="Zo\u00eb \u6771\u0663 9+-=._:/@"), OK), (tags(a="5\u20ac"), "may only have"),
        (tags(**{"aws:a": ""}), "cannot be prefixed"), (tags(**{"k" * 129: ""}), "equal to 128"),
        (tags(k="v" * 257), "equal to 256"), (tags(**{"k" * 128: "v" * 256}), OK),
        (tags(**{f"t{number}": "" for number in range(47)}), OK),
        (tags(b="again"), OK), (tags(more=""), "limit of 50")], **own, **tags(k="v"))
    same(len(dynamo("ListTagsOfResource", **own)["Tags"]), 50)
    for action in ("TagResource", "UntagResource", "ListTagsOfResource"):
        check_requests(dynamo, action, [({}, "does not support tags of streams")], TagKeys=["k"],
                       ResourceArn=ARN + "tagged/stream/2026-01-01T00:00:00.000", **tags(k="v"))
    dynamo.create("heavy", "p:S")
    check_requests(dynamo, "TagResource", [
        (tags(**{f"{number:02}": "v" * 254 for number in range(40)}), OK),
        (tags(k=""), "10241 bytes")], ResourceArn=ARN + "heavy")


def test_only_items_with_a_recent_time_in_seconds_expire(dynamo):
    table, now = dynamo.create("sessions", "p:N", by_g=("g:N",)), int(time.time())
    kept = [{"p": -number, "g": 1, "end": end} for number, end in enumerate(
        (now + 1000, now * 1000, now - 6 * 365 * 86400, str(now - 1), {now - 1}, -1, 0), 1)]
    table.fill([*kept, *({"p": number, "g": 1, "end": now - 1} for number in range(300))])

    def switch(is_enabled, name="end"):
        return {"TimeToLiveSpecification": {"Enabled": is_enabled, "AttributeName": name}}

    def described():
        return table("DescribeTimeToLive")["TimeToLiveDescription"]
    same(described(), {"TimeToLiveStatus": "DISABLED"})
    check(lambda members: table("UpdateTimeToLive", **members), [
        (switch(False), "already disabled"), (switch(True), switch(True)),
        (switch(True), "already enabled"), (switch(False, "other"), "different AttributeName")])
    same(described(), {"TimeToLiveStatus": "ENABLED", "AttributeName": "end"})
    table.put(p=300, g=1, end=now)
    wait_for(lambda: table("Scan", Select="COUNT")["Count"] <= len(kept), 30, "the expiry")
    same(sorted(table.scan(IndexName="by_g"), key=lambda one: -one["p"]), kept)
    table("UpdateTimeToLive", **switch(False))
    same(described(), {"TimeToLiveStatus": "DISABLED"})


@pytest.mark.modes(follower=None, shards=None)
def test_info_counts_each_change_of_an_item_once():
    with DynamoServer() as server, server.dynamo() as dynamo:
        table = dynamo.create("counted", "p:N")
        table("UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": "end"})
        table.fill([{"p": 1}, {"p": 2}, {"p": 3, "end": int(time.time()) - 1}])
        for _ in range(2):
            table.put(p=1)
            table("DeleteItem", Key=item(p=2))
            table("UpdateItem", Key=item(p=1000), invocation="one",
                  AttributeUpdates={"n": {"Action": "ADD", "Value": {"N": "1"}}})
        wait_for(lambda: table.get(p=3) is None, 30, "the expiry")
        info = server.info()
        same([info[f"dynamo_items_{word}"] for word in ("written", "deleted", "expired")],
             ["4", "1", "1"])


@pytest.mark.full
def test_the_sizes_of_a_table_and_its_indexes_follow_in_the_background():
    """After the large tables of other tests, a shared server would pause its counting for long."""
    def sizes():
        found = table.describe()
        index, = found["GlobalSecondaryIndexes"]
        return (found["ItemCount"], found["TableSizeBytes"], index["ItemCount"],
                index["IndexSizeBytes"])
    with DynamoServer() as server, server.dynamo() as dynamo:
        table = dynamo.create("counted", "p:S", by_g=("g:S", "KEYS_ONLY"))
        table.fill([{"p": "a", "g": "bb", "x": "ccc"}, {"p": "b"}])
        wait_for(lambda: sizes() == (2, 11, 1, 5), 120, "the sizes")


def test_the_descriptions_that_tools_need_are_answered(dynamo):
    table = dynamo.create("any", "p:S")
    disabled = {"ContinuousBackupsDescription": {
        "ContinuousBackupsStatus": "ENABLED",
        "PointInTimeRecoveryDescription": {"PointInTimeRecoveryStatus": "DISABLED"}}}
    same(table("DescribeContinuousBackups"), disabled)
    check(lambda is_enabled: table("UpdateContinuousBackups", PointInTimeRecoverySpecification={
        "PointInTimeRecoveryEnabled": is_enabled}),
        [(False, disabled), (True, "does not support PointInTimeRecoveryEnabled")])
    same(dynamo("DescribeEndpoints"),
         {"Endpoints": [{"Address": dynamo.host, "CachePeriodInMinutes": 1440}]})
    same(dynamo("DescribeLimits")["TableMaxReadCapacityUnits"], 40000)
