"""Producers and consumers of a standard queue, a FIFO queue and a dead-letter queue. At the end
the queues are emptied, and History.check compares all replies."""

import collections
import itertools
import json
import random
import time

from aws import retried
from aws_storm import Caller
from quoin import same, wait_for
from sqs import client_of
from storm import PATIENCE, Workload

RECEIPTS_MAX = 2        # maxReceiveCount
CLOCK_SECONDS = 0.01    # The server rounds times to milliseconds.
STANDARD, FIFO, DEAD = "jobs", "jobs.fifo", "dead"
BACKLOG = "backlog"     # It is consumed only at the end, so that each backup has messages.
PRODUCERS = (STANDARD, STANDARD, FIFO, FIFO)
CONSUMERS = (STANDARD, STANDARD, STANDARD, FIFO, FIFO, FIFO, DEAD)


# --- What the clients have seen -------------------------------------------------------------------

class Delivery:
    """One message in the reply to a receive. The times are from the clock of the nodes."""

    def __init__(self, queue, message, earlier, asked, seconds):
        self.queue, self.body, self.id = queue, message["Body"], message["MessageId"]
        self.handle = message["ReceiptHandle"]
        self.receipts = int(message["Attributes"]["ApproximateReceiveCount"])
        self.earlier = earlier                  # the bodies before it in the same reply
        self.asked, self.replied = asked, time.time()
        self.hidden_until = asked + seconds     # 0 after a release
        self.delete = None                      # (asked, replied) of a delete that has succeeded

    def __repr__(self):
        return repr({name: value for name, value in vars(self).items() if name != "handle"})


def is_poison(body):
    """No consumer of the standard queue deletes such a message."""
    return body.endswith("7")


class History:
    def __init__(self):
        self.sent = {}  # body -> (queue, group, MessageId), in the order of each group
        self.deliveries = []

    def check(self):
        by_body = collections.defaultdict(list)
        for delivery in sorted(self.deliveries, key=lambda one: one.receipts):
            by_body[delivery.body].append(delivery)
        same(by_body.keys() - self.sent.keys(), set())
        for body, (queue, _, sent_id) in self.sent.items():
            deliveries = by_body[body]
            assert deliveries and self.is_deleted(deliveries), f"{body} is lost: {deliveries}"
            assert {one.id for one in deliveries} == {sent_id}, f"{body} is doubled: {deliveries}"
            self.check_queues(queue, deliveries)
            for first, second in itertools.combinations(deliveries, 2):
                self.check_repetition(first, second)
        self.check_groups(by_body)

    @staticmethod
    def is_deleted(deliveries):
        """In a standard queue, a slow delete with an earlier handle may follow the last receive."""
        last = deliveries[-1]
        return last.delete or any(one.delete and one.queue == last.queue != FIFO and
                                  last.asked <= one.delete[1] for one in deliveries)

    @staticmethod
    def check_queues(queue, deliveries):
        """Only the standard queue has a redrive policy."""
        for one in deliveries:
            is_dead = queue == STANDARD and one.receipts > RECEIPTS_MAX
            assert one.queue == (DEAD if is_dead else queue), f"in the wrong queue: {deliveries}"

    @staticmethod
    def check_repetition(first, second):
        """A late delete also succeeds if its message has moved to the dead-letter queue."""
        assert first.receipts < second.receipts, f"one receipt for two receives: {first}, {second}"
        assert second.replied + CLOCK_SECONDS >= first.hidden_until, \
            f"delivered within the visibility timeout: {first}, {second}"
        if first.delete:
            is_late = first.delete[1] + CLOCK_SECONDS >= first.hidden_until
            assert is_late and (first.queue != second.queue or second.asked <= first.delete[1]), \
                f"delivered after its delete: {first}, {second}"

    def check_groups(self, by_body):
        """A message of a FIFO group comes after the delete of its predecessor, or with it."""
        last = {}
        for body, (queue, group, _) in self.sent.items():
            for one in by_body[body] if queue == FIFO and group in last else ():
                deleted = min(other.delete[0] for other in by_body[last[group]] if other.delete)
                assert last[group] in one.earlier or deleted <= one.replied, \
                    f"{one} overtakes {by_body[last[group]]}"
            last[group] = body


# --- Clients --------------------------------------------------------------------------------------

class QueueCaller(Caller):
    def __init__(self, storm, connection, queue):
        super().__init__(f"{queue} {connection.fileno()}", connection)
        self.storm, self.queue = storm, queue

    def call(self, action, **members):
        return super().call(action, QueueUrl=self.storm.urls[self.queue], **members)


class Producer(QueueCaller):
    pause = 0.1

    def step(self):
        entries = [{"Id": str(i), "MessageBody": f"m{next(self.storm.numbers)}"}
                   for i in range(random.randint(1, 10))]
        for entry in entries if self.queue == FIFO else ():
            entry |= {"MessageGroupId": f"{self.ident}-{random.randrange(4)}",
                      "MessageDeduplicationId": entry["MessageBody"]}
        if len(entries) == 1:
            results = [{"Id": entries[0].pop("Id"), **self.call("SendMessage", **entries[0])}]
        else:
            results = self.call("SendMessageBatch", Entries=entries)["Successful"]
        same([int(result["Id"]) for result in results], list(range(len(entries))))
        for entry, result in zip(entries, results):
            self.storm.history.sent[entry["MessageBody"]] = \
                (self.queue, entry.get("MessageGroupId"), result["MessageId"])


class Consumer(QueueCaller):
    def is_idle(self):
        return self.queue == BACKLOG and not self.storm.is_calm

    def step(self):
        """Without faults, the timeout is so long that even a slow machine deletes in time."""
        if self.is_idle():
            time.sleep(0.05)
            return False
        seconds, asked = 20 if self.storm.is_calm else 2, time.time()
        messages = self.call("ReceiveMessage", MaxNumberOfMessages=random.randint(5, 10),
                             VisibilityTimeout=seconds, WaitTimeSeconds=1,
                             AttributeNames=["ApproximateReceiveCount"]).get("Messages", [])
        bodies = [message["Body"] for message in messages]
        deliveries = [Delivery(self.queue, message, bodies[:i], asked, seconds)
                      for i, message in enumerate(messages)]
        self.storm.history.deliveries += deliveries
        fate = 1 if self.storm.is_calm else random.random()
        if fate < 0.05:  # The consumer has died.
            return
        released = [one for one in deliveries
                    if fate < 0.15 or (self.queue == STANDARD and is_poison(one.body))]
        self.release(released)
        self.delete([one for one in deliveries if one not in released])

    def call_batch(self, action, deliveries, **members):
        """Returns the deliveries whose entries have succeeded."""
        entries = [{"Id": str(i), "ReceiptHandle": one.handle, **members}
                   for i, one in enumerate(deliveries)]
        results = self.call(action, Entries=entries).get("Successful", []) if entries else []
        return [deliveries[int(result["Id"])] for result in results]

    def release(self, deliveries):
        for one in deliveries:
            one.hidden_until = 0
        self.call_batch("ChangeMessageVisibilityBatch", deliveries, VisibilityTimeout=0)

    def delete(self, deliveries):
        """Only in a FIFO queue does a handle expire."""
        asked = time.time()
        for one in self.call_batch("DeleteMessageBatch", deliveries):
            one.delete = (asked, time.time())
        for one in deliveries:
            is_late = time.time() + CLOCK_SECONDS >= one.hidden_until
            assert one.delete or (self.queue == FIFO and is_late), f"not deleted: {one}"


Progress = collections.namedtuple("Progress", "sent received deleted")


class Queues(Workload):
    """Between two kills, each client completes a step. A request that is under way at two deaths
    may be taken for their cause, and is then refused."""

    steps = 1

    def __init__(self, nodes, listener, producers=PRODUCERS, consumers=CONSUMERS):
        self.nodes = nodes
        self.history = History()
        self.numbers = itertools.count()
        self.is_calm = False
        self.urls = create_queues(nodes)
        self.producers = [Producer(self, listener.accept()[0], queue) for queue in producers]
        self.consumers = [Consumer(self, listener.accept()[0], queue) for queue in consumers]
        super().__init__(*self.producers, *self.consumers)

    def finish(self):
        self.is_calm = True
        self.stop(*self.producers)
        for url in self.urls_to_empty():
            with client_of(self.nodes[1]) as sqs:
                self.wait_for(lambda: depth(sqs, url) == 0, f"an empty {url}")
        self.stop(*self.consumers)
        same(self.nodes.running(), list(self.nodes.servers))
        self.history.check()

    def urls_to_empty(self):
        """Messages only move towards the dead-letter queue, so it is the last to become empty."""
        return [self.urls[queue] for queue in (BACKLOG, STANDARD, FIFO, DEAD)]

    def progress(self):
        """The ids of the sent messages; the received ones; and those that are certainly deleted,
        because a late delete may succeed without an effect."""
        deliveries = list(self.history.deliveries)
        return Progress({body: sent[2] for body, sent in self.history.sent.copy().items()},
                        {one.body for one in deliveries},
                        {one.body for one in deliveries
                         if one.delete and one.delete[1] + CLOCK_SECONDS < one.hidden_until})

    def check_copy(self, server, before, after):
        with client_of(server) as sqs:
            messages = [one for url in self.urls_to_empty() for one in take_all(sqs, url)]
        found = {one["Body"]: one["MessageId"] for one in messages}
        same(len(found), len(messages))
        same(found.keys() & before.deleted, set())
        kept = {body: before.sent[body] for body in before.sent.keys() - after.received}
        same({body: found.get(body) for body in kept}, kept)


def create_queues(nodes):
    policy = {"deadLetterTargetArn": f"arn:aws:sqs:us-east-1:000000000000:{DEAD}",
              "maxReceiveCount": RECEIPTS_MAX}
    queues = {DEAD: {}, BACKLOG: {}, STANDARD: {"RedrivePolicy": json.dumps(policy)},
              FIFO: {"FifoQueue": "true"}}
    with client_of(nodes[1]) as sqs:
        return {name: retried(sqs, "CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"]
                for name, attributes in queues.items()}


def depth(sqs, url):
    found = retried(sqs, "GetQueueAttributes", QueueUrl=url, AttributeNames=["All"])["Attributes"]
    return sum(int(found[f"ApproximateNumberOfMessages{kind}"]) for kind in ("", "NotVisible"))


def take_all(sqs, url):
    """Receives and deletes all messages of a queue that has no other clients."""
    taken = []

    def is_empty():
        messages = retried(sqs, "ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10,
                           VisibilityTimeout=PATIENCE).get("Messages", [])
        if not messages:
            return depth(sqs, url) == 0
        retried(sqs, "DeleteMessageBatch", QueueUrl=url, Entries=[
            {"Id": str(i), "ReceiptHandle": one["ReceiptHandle"]}
            for i, one in enumerate(messages)])
        taken.extend(messages)
        return False
    wait_for(is_empty, PATIENCE, f"an empty {url}")
    return taken
