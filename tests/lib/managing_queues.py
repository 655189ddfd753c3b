"""Manages queues with the command SQS, over a client with RESP3.

    create(r3, "jobs", VisibilityTimeout=5)
    sqs(r3, "GetQueueUrl", "jobs")                 # a dict; fails the test after an error
    refuse(r3, ("GetQueueUrl", "none"), "QueueDoesNotExist …")
"""

import json

from observing import plain
from quoin import E, ask, wait_for

ARN = "arn:aws:sqs:us-east-1:000000000000:"
PATIENCE = 60


def sqs(client, *words):
    return plain(client("SQS", *words))


def refuse(client, words, error):
    ask(client, ("SQS", *words), E("SQS " + error))


def pairs(member, values):
    return [word for pair in values.items() for word in (member, *pair)]


def create(client, name, **attributes):
    if name.endswith(".fifo"):
        attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true", **attributes}
    return sqs(client, "CreateQueue", name, *pairs("Attributes", attributes))


def change(client, name, **attributes):
    return sqs(client, "SetQueueAttributes", name, *pairs("Attributes", attributes))


def attributes_of(client, name):
    return sqs(client, "GetQueueAttributes", name, "AttributeNames", "All")["Attributes"]


def depth(client, name):
    return int(attributes_of(client, name)["ApproximateNumberOfMessages"])


def names(client, *words):
    return sqs(client, "ListQueues", *words).get("QueueUrls", [])


def redrive(target, count=1):
    return json.dumps({"deadLetterTargetArn": ARN + target, "maxReceiveCount": count})


def send(client, name, bodies):
    group = ("MessageGroupId", "g") if name.endswith(".fifo") else ()
    plain(client.pipeline(*[("SQS", "SendMessage", name, "MessageBody", body, *group)
                            for body in bodies]))


def receive(client, name, *words):
    reply = sqs(client, "ReceiveMessage", name, "MaxNumberOfMessages", 10, *words)
    return reply.get("Messages", [])


def drain(client, name):
    """Receives and deletes the visible messages, and returns their bodies."""
    bodies = []
    while messages := receive(client, name):
        bodies += [message["Body"] for message in messages]
        plain(client.pipeline(*[("SQS", "DeleteMessage", name, "ReceiptHandle",
                                 message["ReceiptHandle"]) for message in messages]))
    return bodies


def make_dead_letters(client, source, target, bodies):
    """Creates both queues if necessary, and lets messages fail in the source."""
    create(client, target)
    create(client, source, RedrivePolicy=redrive(target))
    send(client, source, bodies)
    while receive(client, source, "VisibilityTimeout", 0) or depth(client, source):
        pass


def start_task(client, source, *words):
    return sqs(client, "StartMessageMoveTask", "SourceArn", ARN + source, *words)["TaskHandle"]


def last_task(client, source):
    return sqs(client, "ListMessageMoveTasks", "SourceArn", ARN + source)["Results"][0]


def wait_for_task(client, source):
    wait_for(lambda: last_task(client, source)["Status"] != "RUNNING", PATIENCE, "a move task")
    return last_task(client, source)
