"""Queues are data like any other: they survive restarts, leaders, snapshots, backups and recovery,
and their move tasks continue."""

import os

import pytest

from admin import admin, admin_json, url
from cluster import Cluster, shard_line
from following import FakeMaster, full_sync, string_item, wait_for_link
from managing_queues import (ARN, PATIENCE, attributes_of, create, depth, drain, make_dead_letters,
                             names, receive, refuse, send, sqs, start_task, wait_for_task)
from quoin import E, Server, ask, asks, flush, same, wait_for
from resp import Error

BODIES = [f"{number:03}" + "x" * number for number in range(300)]


def fill(client):
    """Makes queues with all kinds of rows. Returns the handle of a message in flight."""
    make_dead_letters(client, "jobs", "dead", ["failed"])
    create(client, "order.fifo")
    sqs(client, "TagQueue", "jobs", "Tags", "team", "a")
    send(client, "jobs", ["taken"])
    (taken,) = receive(client, "jobs", "VisibilityTimeout", 3600)
    send(client, "jobs", BODIES)
    send(client, "order.fifo", BODIES)
    return taken["ReceiptHandle"]


def content(server):
    with server.client(protocol=3) as client:
        return {name: (attributes_of(client, name), sqs(client, "ListQueueTags", name),
                       sqs(client, "ListDeadLetterSourceQueues", name),
                       sqs(client, "PeekMessages", name, "MaxNumberOfMessages", 100))
                for name in names(client)}


def check_use(server, handle):
    with server.client(protocol=3) as client:
        send(client, "order.fifo", BODIES[:1])  # a duplicate
        same(drain(client, "order.fifo"), BODIES)
        sqs(client, "DeleteMessage", "jobs", "ReceiptHandle", handle)
        same(attributes_of(client, "jobs")["ApproximateNumberOfMessagesNotVisible"], "0")
        start_task(client, "dead")
        wait_for_task(client, "dead")
        same(sorted(drain(client, "jobs")), BODIES + ["failed"])


@pytest.mark.first
def test_queues_survive_restarts_a_reload_and_recovery():
    with Server(shards=2) as server:
        with server.client(protocol=3) as client:
            empty = client("DEBUG", "DIGEST")
            handle = fill(client)
            expected, digest = content(server), client("DEBUG", "DIGEST")
        assert digest != empty
        same(content(server.restart(hard=True)), expected)
        with server.client(protocol=3) as client:
            ask(client, "DEBUG RELOAD", "OK")
            same(client("DEBUG", "DIGEST"), digest)
        server.kill()
        admin("inspect", server.data, code=0)
        admin("recover", "--dir", server.data, "--force", code=0)
        same(content(server.start()), expected)
        check_use(server, handle)


def test_a_backup_restores_queues_to_any_time_and_number_of_shards():
    with Server(shards=2) as server, server.client(protocol=3) as client:
        dest = os.path.join(server.directory, "backup")
        handle = fill(client)
        admin_json("backup", "-u", url(server), dest)
        send(client, "dead", ["later"])
        middle = content(server)
        seconds, micros = map(int, client("TIME"))
        wait_for(lambda: tuple(map(int, client("TIME"))) > (seconds + 1, micros))
        sqs(client, "PurgeQueue", "jobs")
        sqs(client, "DeleteQueue", "order.fifo")
        admin_json("backup", "-u", url(server), dest)
        admin("verify", dest, code=0)
        with Server(start=False, shards=3) as restored:
            admin_json("restore", dest, "--dir", restored.data, "--shards", 3)
            same(content(restored.start()), content(server))
        with Server(start=False) as restored:
            admin_json("restore", dest, "--dir", restored.data, "--shards", 1,
                       "--time", f"{seconds + 1}.{micros:06}")
            same(content(restored.start()), middle)
            with restored.client(protocol=3) as other:
                (later,) = [one for one in receive(other, "dead") if one["Body"] == "later"]
                sqs(other, "DeleteMessage", "dead", "ReceiptHandle", later["ReceiptHandle"])
                sqs(other, "DeleteMessage", "jobs", "ReceiptHandle", handle)
                same(attributes_of(other, "jobs")["ApproximateNumberOfMessagesNotVisible"], "0")
                same(drain(other, "order.fifo"), BODIES)


def test_a_full_synchronization_keeps_the_queues():
    with Server() as server, server.client(protocol=3) as client:
        handle = fill(client)
        expected = content(server)
        with FakeMaster(full_sync(string_item(b"k", b"v"))) as master:
            ask(client, f"REPLICAOF 127.0.0.1 {master.port}", "OK")
            wait_for_link(server)
            asks(client, ("GET k", b"v"), ("SQS PurgeQueue jobs", E("READONLY …")))
            same(content(server), expected)
            ask(client, "REPLICAOF NO ONE", "OK")
        wait_for(lambda: client("SET", "k", "w") == b"OK", PATIENCE)
        check_use(server, handle)


def lead(nodes, number):
    """Makes the node the leader of the first shard."""
    def has_led():
        nodes.on_leader("RAFT", "TRANSFER", 0, number)
        return nodes.leader() == number
    wait_for(has_led, PATIENCE, "a transfer")


def test_each_node_of_a_redis_cluster_serves_queues_and_a_task_outlives_its_leaders():
    with Cluster(3, 4, shards=2, forward_timeout=60000, log_tail=0, cluster_enabled="yes") as nodes:
        with nodes[nodes.leader() % 3 + 1].client(protocol=3, timeout=90) as client:
            handle = fill(client)
            make_dead_letters(client, "source", "slow", [])
            send(client, "slow", range(150))
            ask(client, "READONLY", "OK")
            refuse(client, ("GetQueueUrl", "none"), "QueueDoesNotExist …")
            expected = content(nodes[1])["jobs"]
            for number in nodes.formed:
                with nodes[number].client() as other:
                    flush(other)
                wait_for(lambda: int(shard_line(nodes.raft(number))["base"]) > 0, PATIENCE)
            nodes.add(4, nodes.formed)
            assert int(nodes[4].info()["snapshots_received"]) > 0
            start_task(client, "slow", "DestinationArn", ARN + "source",
                       "MaxNumberOfMessagesPerSecond", 50)
            wait_for(lambda: depth(client, "source") > 0, PATIENCE)
        victim = nodes.leader()
        nodes[victim].kill()
        nodes.start(victim)
        lead(nodes, 4)
        with nodes[victim].client(protocol=3, timeout=90) as client:
            wait_for(lambda: not isinstance(client("SQS", "ListQueues"), Error), PATIENCE)
            same(wait_for_task(client, "slow")["ApproximateNumberOfMessagesMoved"], 150)
            same(sorted(map(int, drain(client, "source"))), list(range(150)))
        same(content(nodes[4])["jobs"], expected)
        check_use(nodes[victim], handle)
