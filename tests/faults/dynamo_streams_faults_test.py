"""A reader of a stream gets each record once and in order, whatever happens to nodes, shards and
clocks. Each record has both images, so a missing or doubled one breaks the chain of its item."""

import contextlib
import http.client
import itertools
import random
import re
import tempfile
import time
import uuid

import pytest

from admin import admin, url
from aws import port_of
from cluster import shard_line
from dynamo import NOT_FOUND, DynamoCluster, DynamoError, DynamoServer, Table, expressions, item
from dynamo_streams import (Reader, Stream, Streams, changes, number_of, replay, specification,
                            table_with_stream)
from options import OPTIONS
from preload import in_front, rule, start_preloaded
from quoin import same, wait_for
from storm import PATIENCE, Worker, Workload, a_leader, freeze, kill_briefly, nemesis, transfer

CLOCK = ("skewed_clock.so", "SKEWED_CLOCK")
MINUTE, HOUR = 60, 3600
ITEMS = 24


# --- A storm --------------------------------------------------------------------------------------

def any_node_of(nodes):
    """Returns a function like a client, which repeats each request at drawn nodes."""
    def call(action, **members):
        invocation = str(uuid.uuid4())

        def attempt():
            try:
                with Streams(port_of(nodes[random.choice(nodes.formed)])) as client:
                    return [client(action, invocation=invocation, **members)]
            except (OSError, http.client.HTTPException):
                return None
            except DynamoError as error:
                if error.status < 500:
                    raise
                return None
        return wait_for(attempt, PATIENCE, action)[0]
    return call


def increment(p):
    return {"TableName": "storm", "Key": item(p=p),
            **expressions(UpdateExpression="ADD n :one", one=1)}


class Writer(Worker):
    """Changes `width` items at once."""

    def __init__(self, name, dynamo, width):
        super().__init__(name)
        self.dynamo, self.width = dynamo, width

    def step(self):
        keys = self.draw.sample(range(ITEMS), self.width)
        if self.width == 1:
            self.dynamo("UpdateItem", **increment(keys[0]))
        else:
            self.dynamo("TransactWriteItems",
                        TransactItems=[{"Update": increment(p)} for p in keys])


class Consumer(Worker):
    """Stays at the end of the stream, where records of open transactions may still appear."""

    def __init__(self, name, stream):
        super().__init__(name)
        self.stream, self.reader, self.records = stream, stream.reader(), []

    def step(self):
        if self.records and self.draw.random() < 0.1:
            self.reader = self.stream.reader("AFTER_SEQUENCE_NUMBER", number_of(self.records[-1]))
        self.records += self.reader.page(Limit=self.draw.choice((3, 1000, 1000)))


@contextlib.contextmanager
def storm_cluster(**directives):
    """Yields the nodes, and the file that rules the clock of each."""
    with DynamoCluster(3, start=False, cluster_enabled="no", **directives) as nodes:
        clocks = {number: f"{nodes.directory}/rule-{number}" for number in nodes.servers}
        for number, server in nodes.servers.items():
            with in_front(*CLOCK, clocks[number]):
                server.start(wait=False)
        nodes.start_all()
        yield nodes, clocks


@pytest.mark.parametrize("shards", [1, 3])
def test_no_record_is_missed_or_doubled_under_failovers_splits_and_wrong_clocks(shards):
    def split(cluster, node, draw):
        if cluster.shard_count < 12:
            shard = next(split_shards) % cluster.shard_count
            with cluster.client(node, timeout=PATIENCE) as client:
                wait_for(lambda: client("RAFT", "SPLIT", shard) == b"OK", PATIENCE, "the order")
            cluster.split_count += 1

    def skew(_cluster, _node, draw):
        for path in clocks.values():
            rule(path, str(draw.randint(-20, 20)))

    def kill(cluster, node, draw):
        with in_front(*CLOCK, clocks[node]):
            kill_briefly(cluster, node, draw)

    split_shards = itertools.count()
    with storm_cluster(shards=shards, clock_skew_max=60000) as (nodes, clocks):
        dynamo = any_node_of(nodes)
        table, stream = table_with_stream(dynamo, "storm", "p:N")
        writers = [Writer(f"writer {i}", dynamo, width) for i, width in enumerate((1, 1, 2, 3))]
        consumers = [Consumer(f"consumer {i}", stream) for i in range(2)]
        workload = Workload(*writers, *consumers)
        workload.steps = 20
        with workload:
            nemesis(nodes, workload, [skew, kill, split, transfer, skew, freeze, split, kill],
                    100 if OPTIONS.soak else 10, a_leader)
        table("UpdateTable", **specification(None))
        records = stream.reader().read()
        same(len(records), sum(writer.steps * writer.width for writer in writers))
        same(replay(records), {one["p"]: one for one in table.scan()})
        for consumer in consumers:
            print(f"{consumer.name}: {len(consumer.records)} of {len(records)} records under way")
            while consumer.reader.iterator:
                consumer.records += consumer.reader.page()
            same([number_of(one) for one in consumer.records], [number_of(one) for one in records])


# --- Time -----------------------------------------------------------------------------------------

@contextlib.contextmanager
def server_with_clock(**directives):
    """Yields the server, a client, and a function that sets how far the clock is ahead."""
    with DynamoServer(start=False, clock_jump_max=0, **directives) as server:
        path = start_preloaded(server, *CLOCK)
        with Streams(port_of(server)) as dynamo:
            def set_clock(seconds):
                goal = int(time.time()) + seconds
                rule(path, str(seconds))
                with server.client() as r:
                    wait_for(lambda: int(r("TIME")[0]) >= goal, what="the new time")
                dynamo.close()
            yield server, dynamo, set_clock


@pytest.mark.parametrize("shards", [1, 3])
def test_iterators_last_15_minutes_and_records_24_hours(shards):
    with server_with_clock(shards=shards) as (_, dynamo, set_clock):
        table, stream = table_with_stream(dynamo, "aging", "p:N")
        table.fill(dict(p=p) for p in range(10))
        first = stream.reader().iterator
        set_clock(14 * MINUTE)
        old = Reader(dynamo, first).page()
        same(len(old), 10)
        set_clock(16 * MINUTE)
        same(dynamo.error("GetRecords", ShardIterator=first).code, "ExpiredIteratorException")
        set_clock(24 * HOUR - MINUTE)
        table.put(p=10)
        slow = stream.reader()
        set_clock(24 * HOUR + 10 * MINUTE)
        same(slow.page(Limit=1), old[:1])
        same(changes(stream.reader().page()), [("INSERT", None, dict(p=10))])
        set_clock(24 * HOUR + 20 * MINUTE)
        same(slow.page(Limit=1), old[1:2])
        set_clock(24 * HOUR + 31 * MINUTE)
        for read in (slow.page, lambda: stream.reader("AT_SEQUENCE_NUMBER", number_of(old[5]))):
            with pytest.raises(DynamoError, match="TrimmedDataAccessException"):
                read()
        table("DeleteTable")
        set_clock(48 * HOUR)
        same(stream.describe()["StreamStatus"], "DISABLED")
        set_clock(50 * HOUR)
        same(dynamo.error("DescribeStream", StreamArn=stream.arn).code, NOT_FOUND)
        same(dynamo("ListStreams"), {"Streams": []})


def test_decreases_of_the_throughput_are_counted_for_one_day():
    def set_units(read, write):
        units = {"ReadCapacityUnits": read, "WriteCapacityUnits": write}
        table("UpdateTable", BillingMode="PROVISIONED", ProvisionedThroughput=units)
        found = table.describe()["ProvisionedThroughput"]
        return found["NumberOfDecreasesToday"], "LastIncreaseDateTime" in found
    with server_with_clock() as (_, dynamo, set_clock):
        next_morning = 25 * HOUR - int(time.time()) % (24 * HOUR)
        set_clock(next_morning)
        table = dynamo.create("billed", "p:N")
        same([set_units(*units) for units in ((9, 9), (8, 9), (9, 8), (9, 9))],
             [(0, False), (1, False), (2, True), (2, True)])
        set_clock(next_morning + 24 * HOUR)
        same([set_units(*units) for units in ((10, 10), (1, 1))], [(0, True), (1, True)])


def test_expired_records_leave_no_rows():
    with server_with_clock(shards=2) as (server, dynamo, set_clock):
        table, _ = table_with_stream(dynamo, "gone", "p:N")
        table.fill(dict(p=p, text="t" * (p % 10) ** 4) for p in range(2000))
        table("DeleteTable")
        with in_front(*CLOCK, f"{server.directory}/rule"):
            server.restart()  # The records are cold now.
        set_clock(26 * HOUR)
        wait_for(lambda: all(shard_line(server.info(), shard)["data_size"] == "0"
                             for shard in range(2)), 60, "the expiry")
        same(server.stop(), 0)
        same(re.findall(r" ([KTX]) (\d+)", admin("inspect", server.data, code=0).stdout),
             [("K", "0"), ("T", "0"), ("X", "0")] * 2)


def test_the_iterator_of_an_idle_stream_is_never_trimmed():
    with server_with_clock(shards=3) as (_, dynamo, set_clock):
        table, stream = table_with_stream(dynamo, "idle", "p:N")
        reader = stream.reader()
        for seconds in range(0, 26 * HOUR, 14 * MINUTE):
            set_clock(seconds)
            same(reader.page(), [])
        table.put(p=1)
        same(len(reader.page()), 1)


# --- Other features -------------------------------------------------------------------------------

def test_a_reader_without_new_records_causes_no_log_entry():
    with DynamoServer(shards=3) as server, Streams(port_of(server)) as dynamo:
        def entries():
            return [shard_line(server.info(), shard)["last"] for shard in range(3)]

        def is_quiet():  # The count of the items may be stored meanwhile.
            before = entries()
            same([reader.page() for _ in range(5)], [[]] * 5)
            return entries() == before
        table, stream = table_with_stream(dynamo, "quiet", "p:N")
        table.put(p=1)
        reader = stream.reader("LATEST")
        wait_for(is_quiet, what="reads without entries")


def test_a_backup_has_the_records():
    with DynamoServer(shards=2) as server, DynamoServer(start=False, shards=2) as copy, \
            Streams(port_of(server)) as dynamo, \
            tempfile.TemporaryDirectory(prefix="quoin-test-") as dest:
        table, stream = table_with_stream(dynamo, "saved", "p:N")
        table.fill(dict(p=p) for p in range(30))
        records = stream.reader().read()
        admin("backup", "-u", url(server), dest, code=0)
        assert ": 30 items\n" in admin("restore", dest, "--dir", copy.data, code=0).stdout
        with Streams(port_of(copy.start())) as restored:
            Table(restored, "saved").put(p=0, n=1)
            found = Stream(restored, stream.arn).reader().read()
        same((found[:-1], changes(found[-1:])), (records, [("MODIFY", dict(p=0), dict(p=0, n=1))]))


def test_boto3_reads_a_stream_with_signatures():
    import boto3
    with DynamoServer(shards=2) as server, server.client() as r, Streams(port_of(server)) as dynamo:
        table, stream = table_with_stream(dynamo, "orders", "p:S")
        table.put(p="a", data=b"\0\1")
        table("DeleteTable")
        same(r("ACL", "SETUSER", "ann", "on", "+@dynamo", "%R~table:orders"), b"OK")
        key_id, secret = (part.decode() for part in r("ACCESSKEY", "CREATE", "ann"))
        client = boto3.client("dynamodbstreams", endpoint_url=f"http://127.0.0.1:{port_of(server)}",
                              region_name="eu-west-1", aws_access_key_id=key_id,
                              aws_secret_access_key=secret)
        listed, = client.list_streams(TableName="orders")["Streams"]
        same(listed["StreamArn"], stream.arn)
        shard, = client.describe_stream(StreamArn=stream.arn)["StreamDescription"]["Shards"]
        iterator = client.get_shard_iterator(StreamArn=stream.arn, ShardId=shard["ShardId"],
                                             ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
        page = client.get_records(ShardIterator=iterator)
        same([one["dynamodb"]["NewImage"] for one in page["Records"]],
             [{"p": {"S": "a"}, "data": {"B": b"\0\1"}}])
        assert "NextShardIterator" not in page
        with pytest.raises(client.exceptions.ResourceNotFoundException):
            client.describe_stream(StreamArn=stream.arn + "0")
