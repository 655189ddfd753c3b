"""The responses of all services on aws-port take a bounded memory. Clients that do not read lose
their connections, and the others get their answers."""

import concurrent.futures
import contextlib
import socket

import pytest

import dynamo
import s3
import sqs
from aws import AwsCluster, AwsServer
from dynamo import item
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import same, wait_for

pytestmark = pytest.mark.sanitizers("asan")

MIB = 1 << 20
SHORT = 128 * MIB  # From this size of all responses on, memory is short.
LARGE_TEXT = "x" * 400000


def figure(server, name):
    return int(server.info("stats")[name])


def large_table(client, count):
    client.create("large", "p:N").fill({"p": number, "x": LARGE_TEXT} for number in range(count))
    return [item(p=number) for number in range(count)]


# Each of these functions stores data, and returns a request with a large response, and its status.

def batch(client):
    keys = large_table(client, 35)
    return client.request("BatchGetItem", RequestItems={"large": {"Keys": keys}}), 200


def transaction(client):
    gets = [{"Get": {"TableName": "large", "Key": key}} for key in large_table(client, 10)]
    return client.request("TransactGetItems", TransactItems=gets), 200


def page(client):
    large_table(client, 3)
    return client.request("Scan", TableName="large"), 200


def retry_of_a_transaction(client):
    checks = [{"ConditionCheck": {"TableName": "large", "Key": key,
                                  "ConditionExpression": "attribute_not_exists(p)",
                                  "ReturnValuesOnConditionCheckFailure": "ALL_OLD"}}
              for key in large_table(client, 20)]
    return client.request("TransactWriteItems", TransactItems=checks, invocation="i"), 400


def retry_of_a_deletion(client):
    key, = large_table(client, 1)
    return client.request("DeleteItem", TableName="large", Key=key, ReturnValues="ALL_OLD",
                          invocation="i"), 200


def listing(client):
    bucket = client.create("files")
    for number in range(1000):
        bucket.put(f"{number:04}" + '"' * 1020)
    return client.request("GET", "files"), 200


def messages(client):
    url = client("CreateQueue", QueueName="large")["QueueUrl"]
    for _ in range(10):
        client("SendMessage", QueueUrl=url, MessageBody="x" * MIB)
    return client.request("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10,
                          VisibilityTimeout=0), 200


def soak(*values):
    return pytest.param(*values, marks=pytest.mark.soak)


def outline(response):
    return response.status, len(response.body)


@contextlib.contextmanager
def sent_and_not_read(service, server, request, count):
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            client = stack.enter_context(service.client_of(server))
            client.connection.sock = sock = socket.socket()
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)
            sock.connect((client.connection.host, client.connection.port))
            client.send(request)
        yield


@pytest.mark.parametrize("service, prepare, count", [
    (s3, listing, 50), (sqs, messages, 20), (dynamo, batch, 20),
    soak(dynamo, retry_of_a_transaction, 50), soak(dynamo, retry_of_a_deletion, 800)])
def test_clients_that_do_not_read_lose_and_keep_nobody_out(service, prepare, count):
    with AwsServer(appendfsync="no") as server, service.client_of(server) as client, \
            s3.client_of(server) as objects, dynamo.client_of(server) as tables:
        request, status = prepare(client)
        expected = status, len(client.exchange(request).body)
        bucket, table = objects.create("other"), tables.create("other", "p:N")
        with sent_and_not_read(service, server, request, count):
            wait_for(lambda: figure(server, "aws_body_memory") >= SHORT - MIB, what="short memory")
            bucket.put("key", bytes(60000))
            same((bucket.keys(), bucket.get("key")), (["key"], bytes(60000)))
            same(table("PutItem", Item=item(p=1), ReturnValues="ALL_OLD"), {})
            same(table.scan(), [{"p": 1}])
            same(outline(client.exchange(request)), expected)
            assert figure(server, "aws_body_memory") < 2 * SHORT
            wait_for(lambda: figure(server, "aws_dropped_connections") > 0, what="a closed client")
        wait_for(lambda: figure(server, "aws_body_memory") == 0, what="the end of all responses")


@contextlib.contextmanager
def nodes_of(kind):
    """Yields the server for the clients, and the one that leads shard 0."""
    if kind == "single":
        with AwsServer(appendfsync="no") as server:
            yield server, server
        return
    with AwsCluster(3, shards=1 if kind == "follower" else 4, appendfsync="no") as nodes, \
            nodes.stable_leaders():
        nodes.wait_for_leaders()
        leader = nodes.leader()
        yield nodes[leader % 3 + 1], nodes[leader]


FULL = {(retry_of_a_transaction, "single"), (transaction, "follower")}


@pytest.mark.parametrize("service, prepare, kind", [
    (pytest.param if (prepare, kind) in FULL else soak)(s3 if prepare is listing else dynamo,
                                                        prepare, kind)
    for prepare in (batch, transaction, page, retry_of_a_transaction, retry_of_a_deletion, listing)
    for kind in ("single", "follower", "shards")])
def test_the_memory_does_not_depend_on_the_number_of_clients_that_read(service, prepare, kind):
    count = 150 if OPTIONS.soak else 40
    with nodes_of(kind) as (server, leader), service.client_of(server) as client:
        request, status = prepare(client)
        expected = status, len(client.exchange(request).body)

        def ask_once(_):
            with service.client_of(server) as one:
                one.connection.timeout = None  # The last answer waits for all the others.
                return outline(one.exchange(request))

        before = [node.rss_bytes("RssAnon") for node in (server, leader)]
        with PeakMemory(server) as own, PeakMemory(leader) as leading, \
                concurrent.futures.ThreadPoolExecutor(count) as pool:
            same(set(pool.map(ask_once, range(count))), {expected})
        growth = max(own.size - before[0], leading.size - before[1])
        assert OPTIONS.is_sanitized or growth < 2 * SHORT + 32 * MIB
        same(figure(server, "aws_dropped_connections"), 0)
        wait_for(lambda: figure(server, "aws_body_memory") == 0, what="the end of all responses")


def test_the_output_limit_of_the_operator_still_closes_a_client():
    with AwsServer(client_output_buffer_limit="normal 1mb 0 0") as server, \
            dynamo.client_of(server) as client:
        request, _ = transaction(client)
        same(client.exchange(request).status, 503)
        same(figure(server, "client_output_buffer_limit_disconnections"), 1)
