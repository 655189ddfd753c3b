"""Queues in INFO and /metrics, and SQS DescribeQueues."""

import pytest

from exposition import scrape
from managing_queues import create, make_dead_letters, receive, send, sqs, start_task, wait_for_task
from options import OPTIONS
from quoin import Server, builds_cluster, free_port, parse_info, same, wait_for
from web import WebCluster, get

pytestmark = pytest.mark.quoin_only

PATIENCE = 60


def web_server():
    return Server(http_port=free_port())


def depths(client):
    """name -> (visible, in flight, delayed), as INFO has them."""
    return {name.removeprefix("queue_"): tuple(int(pair.split("=")[1])
                                               for pair in text.split(",")[:3])
            for name, text in parse_info(client("INFO", "queues")).items() if name != "txt"}


def described(client, *words):
    return [queue["QueueName"] for queue in sqs(client, "DescribeQueues", *words)["Queues"]]


def test_the_metrics_have_the_depth_and_the_age_of_each_queue_until_it_is_deleted():
    builds_cluster()
    with web_server() as server, server.client(protocol=3) as r:
        create(r, "jobs", VisibilityTimeout=3600)
        create(r, "empty")
        send(r, "jobs", "abcde")
        sqs(r, "SendMessage", "jobs", "MessageBody", "f", "DelaySeconds", 900)
        sqs(r, "ReceiveMessage", "jobs", "MaxNumberOfMessages", 2)
        wait_for(lambda: depths(r) == {"empty": (0, 0, 0), "jobs": (3, 2, 1)}, PATIENCE)
        same([(one["Visible"], one["InFlight"], one["Delayed"])
              for one in sqs(r, "DescribeQueues")["Queues"]], [(0, 0, 0), (3, 2, 1)])
        age = "quoin_queue_oldest_age_seconds"
        wait_for(lambda: 0 < scrape(server)[age, ("queue", "jobs")] < 3600, PATIENCE)
        series = scrape(server)
        same([series[f"quoin_queue_{name}", ("queue", "jobs")]
              for name in ("visible", "in_flight", "delayed")], [3, 2, 1])
        same(series[age, ("queue", "empty")], 0)
        sqs(r, "DeleteQueue", "jobs")
        wait_for(lambda: list(depths(r)) == ["empty"], PATIENCE)


def test_requests_errors_and_messages_are_counted_but_retries_are_not():
    builds_cluster()
    with web_server() as server, server.client(protocol=3) as r:
        def counts():
            stats = server.info("stats")
            return [int(stats[f"sqs_messages_{name}"])
                    for name in ("sent", "received", "deleted", "moved")]
        create(r, "jobs", VisibilityTimeout=3600)
        for _ in range(2):
            r("ONCE", "token", "SQS", "SendMessage", "jobs", "MessageBody", "a")
            message, = sqs(r, "ReceiveMessage", "jobs", "InvocationId", "call")["Messages"]
        for _ in range(2):
            sqs(r, "DeleteMessage", "jobs", "ReceiptHandle", message["ReceiptHandle"])
        same(counts(), [1, 1, 1, 0])
        r("SQS", "DeleteMessage", "none", "ReceiptHandle", "x")
        series = scrape(server)
        same([series[f"quoin_command_{name}_total", ("command", "sqs|deletemessage")]
              for name in ("calls", "failed_calls")], [3, 1])
        same(r("CONFIG", "RESETSTAT"), b"OK")
        make_dead_letters(r, "source", "dead", "ab")
        same(counts(), [2, 2, 0, 2])
        start_task(r, "dead")
        wait_for_task(r, "dead")
        same(len(receive(r, "source")), 2)
        same(counts(), [2, 4, 0, 4])


def test_a_user_sees_only_the_queues_that_its_patterns_permit():
    builds_cluster()
    with web_server() as server, server.client(protocol=3) as r, server.client(protocol=3) as shop:
        for name in ("a", "orders-1", "orders-2", "z"):
            create(r, name)
        same(r("ACL", "SETUSER", "shop", "on", ">secret", "+info", "+@sqs", "%R~orders-*"), b"OK")
        same(shop("AUTH", "shop", "secret"), b"OK")
        wait_for(lambda: len(depths(r)) == 4, PATIENCE)
        same((list(depths(shop)), described(shop)), (["orders-1", "orders-2"],) * 2)
        lines = get(server.directives["http-port"], "/metrics",
                    auth=("shop", "secret")).body.splitlines()
        same([line.split(b'"')[1] for line in lines if line.startswith(b"quoin_queue_visible")],
             [b"orders-1", b"orders-2"])
        same(described(r, "After", "a", "MaxResults", 2), ["orders-1", "orders-2"])
        for words in (("MaxResults", 101), ("MaxResults", 0), ("After", "x" * 81)):
            assert r("SQS", "DescribeQueues", *words).startswith(b"SQS InvalidParameterValue")


def test_the_metrics_have_the_first_thousand_queues():
    builds_cluster()
    count = 1001 if OPTIONS.soak else 21  # Ten queues take 100 ms.
    with web_server() as server, server.client(protocol=3) as r:
        names = [f"q{number:04}" for number in range(count)]
        r.pipeline(*[("SQS", "CreateQueue", name) for name in names])
        wait_for(lambda: list(depths(r)) == names[:1000], PATIENCE)
        same(described(r), names[:100])


def test_only_the_leader_shows_queues_and_a_node_without_one_still_answers():
    builds_cluster()
    with WebCluster(3, cluster_enabled="yes") as nodes:
        def showing():
            return [number for number in nodes.running()
                    if ("quoin_queue_visible", ("queue", "jobs")) in scrape(nodes[number])]
        wait_for(lambda: b"jobs" in nodes.on_leader("SQS", "CreateQueue", "jobs"), PATIENCE)
        for _ in range(2):
            wait_for(lambda: showing() == [nodes.leader()], PATIENCE)
            nodes[nodes.leader()].kill()
        wait_for(lambda: showing() == [], PATIENCE)
