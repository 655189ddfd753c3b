"""Queues while their server's clock jumps ahead, and while leaders change."""

import contextlib
import random

from cluster import Cluster
from managing_queues import PATIENCE, change, redrive
from observing import plain
from options import OPTIONS
from preload import rule, start_preloaded
from queue_messages import Queue, bodies, entries, wait_until_blocked
from quoin import Server, same, wait_for
from resp import Error

# The clock jumps by multiples of JUMP, and each duration ends 100 s before such a multiple. So no
# result depends on the real time, as long as a test takes less than 300 s.
JUMP = 400
STEPS = 30000 if OPTIONS.soak else 1000


class Machine:
    """A server with a clock that the test moves, and a client."""

    def __init__(self, server):
        self.server, self.now = server, 0
        self.start()

    def start(self):
        self.rule = start_preloaded(self.server, "skewed_clock.so", "SKEWED_CLOCK")
        self.client = self.server.client(protocol=3)

    def log_time(self):
        return self.client.pipeline(("SET", "clock", 1, "EX", 10**6), ("EXPIRETIME", "clock"))[1]

    def jump(self, seconds):
        goal = self.log_time() + seconds - 1
        self.now += seconds
        rule(self.rule, str(self.now))
        wait_for(lambda: self.log_time() >= goal, PATIENCE, "the jump of the clock")

    def crash(self, *queues):
        self.client.close()
        self.server.kill()
        self.start()
        for queue in queues:
            queue.client = self.client


@contextlib.contextmanager
def new_machine(**directives):
    with Server(start=False, clock_jump_max=0, **directives) as server:
        machine = Machine(server)
        yield machine
        machine.client.close()


def test_a_message_is_hidden_for_at_most_twelve_hours_after_its_receipt():
    with new_machine() as machine:
        queue = Queue(machine.client)
        queue.send("x")
        [message] = queue.receive()
        machine.jump(JUMP)
        queue.refuses("InvalidParameterValue Value 42801 for parameter VisibilityTimeout is "
                      "invalid. Reason: Total VisibilityTimeout for the message is beyond …",
                      "ChangeMessageVisibility", ReceiptHandle=message["ReceiptHandle"],
                      VisibilityTimeout=42801)
        queue.hide(message, 42300)
        machine.jump(42000)
        same(queue.receive(), [])
        machine.jump(JUMP)
        same(bodies(queue.receive()), ["x"])


def test_a_repeated_receive_restarts_the_timeout_for_five_minutes():
    with new_machine() as machine:
        queue = Queue(machine.client, True)
        queue.send("x", "g")
        first = queue.receive(ReceiveRequestAttemptId="a", VisibilityTimeout=300)
        same(queue.receive(ReceiveRequestAttemptId="a", VisibilityTimeout=700), first)
        machine.jump(JUMP)
        same((queue.receive(ReceiveRequestAttemptId="a"), queue.depth()), ([], (0, 1, 0)))


def test_expired_messages_are_never_delivered_and_leave_the_disk_without_a_request():
    with new_machine() as machine:
        def data_size():
            return int(machine.server.leader.info()["data_size"])
        queues = [Queue(machine.client, fifo) for fifo in (False, True, True)]
        empty = data_size()
        for queue in queues:
            for batch in range(60):
                queue("SendMessageBatch", *entries(*[
                    {"MessageBody": f"{batch} {i} {'x' * 1000}",
                     "MessageGroupId": [] if queue is queues[0] else i} for i in range(10)]))
        full = data_size()
        change(machine.client, queues[2].name, MessageRetentionPeriod=300)
        machine.jump(JUMP)
        for queue in queues[:2]:
            queue.send("new", "1")
            change(machine.client, queue.name, MessageRetentionPeriod=300)
            same(queue.depth(), (1, 0, 0))
            same(bodies(queue.receive(WaitTimeSeconds=20)), ["new"])
        wait_for(lambda: data_size() - empty < (full - empty) / 10, PATIENCE, "the removal")


def test_a_long_poll_continues_at_a_new_leader():
    with Cluster(3) as cluster:
        old = cluster.leader()
        origin, new = cluster.followers(old)
        with cluster.client(origin, protocol=3) as client, \
                cluster.client(origin, protocol=3) as poller:
            queue = Queue(client)
            poller.send(*queue.request("ReceiveMessage", WaitTimeSeconds=20, InvocationId="call"))
            wait_until_blocked(client, 1)
            cluster.transfer(new)
            queue.send("x")
            messages = plain(poller.read())["Messages"]
            same(bodies(messages), ["x"])
            cluster.kill(new)
            cluster.leader(other_than=new)
            same(queue.receive(InvocationId="call"), messages)


# --- The comparison with a model ------------------------------------------------------------------

class Message:
    def __init__(self, identity, body, group, now, visible):
        self.id, self.body, self.group = identity, body, group
        self.sent, self.visible = now, visible
        self.receipts = self.earlier = 0


class Model:
    """What one queue may do. The server chooses among the available messages."""

    RETENTION = 20 * JUMP - 100

    def __init__(self, machine, fifo, dead=None):
        self.machine, self.fifo, self.dead = machine, fifo, dead
        policy = {"RedrivePolicy": redrive(dead.queue.name, 2)} if dead else {}
        self.queue = Queue(machine.client, fifo, MessageRetentionPeriod=self.RETENTION, **policy)
        self.stored, self.originals, self.handles = [], {}, []

    @property
    def messages(self):
        self.stored[:] = [m for m in self.stored if m.sent + self.RETENTION > self.machine.now]
        return self.stored

    def is_hidden(self, message):
        return message.visible > self.machine.now

    def available(self):
        found, blocked = [], set()
        for message in self.messages:
            if not self.is_hidden(message) and message.group not in blocked:
                found.append(message)
            elif self.fifo:
                blocked.add(message.group)
        return found

    def send(self, rng):
        now, body = self.machine.now, str(rng.randrange(60))
        group = rng.choice(["a", "b", "c", "d" if self.fifo else None])
        delay = 0 if self.fifo else rng.choice([0, 0, 300, 700])
        identity = self.queue.send(body, group, DelaySeconds=delay)["MessageId"]
        if self.fifo and self.originals.get(body, (None,))[0] == now:
            same(identity, self.originals[body][1])
        else:
            self.originals[body] = (now, identity)
            self.stored.append(Message(identity, body, group, now, now + delay))

    def follow_moves(self, available):
        """Moves the messages that the server has moved, which must be dead letters."""
        remaining = {m["MessageId"] for m in self.peek()}
        for message in [m for m in self.messages if m.id not in remaining]:
            assert self.dead and message.receipts >= 2 and message in available
            self.stored.remove(message)
            available.remove(message)
            moved = Message(message.id, message.body, message.group,
                            self.machine.now if self.fifo else message.sent, self.machine.now)
            moved.earlier = message.receipts
            self.dead.stored.append(moved)

    def peek(self):
        found = []
        while more := self.queue("PeekMessages", Offset=len(found), MaxNumberOfMessages=100):
            found += more["Messages"]
        return found

    def receive(self, rng):
        count, timeout = rng.choice([1, 2, 10]), rng.choice([0, 300, 700])
        available = self.available()
        found = self.queue.receive(count, VisibilityTimeout=timeout, AttributeNames=["All"])
        if self.dead:
            self.follow_moves(available)
        same(len(found), min(count, len(available)))
        group = None
        for reply in found:
            [message] = [m for m in available if m.id == reply["MessageId"]]
            if self.fifo:
                rest = [m for m in available if m.group == group]
                assert message is (rest or [m for m in available if m.group == message.group])[0]
            available.remove(message)
            group, message.visible = message.group, self.machine.now + timeout
            message.receipts += 1
            assert not self.dead or message.receipts <= 2
            same((reply["Body"], reply["Attributes"]["ApproximateReceiveCount"]),
                 (message.body, str(message.earlier + message.receipts)))
            self.handles.append((reply["ReceiptHandle"], message, message.receipts))

    def use_handle(self, rng):
        if not self.handles:
            return
        handle, message, receipt = rng.choice(self.handles[-16:])
        exists, is_newest = message in self.messages, receipt == message.receipts
        is_usable = exists and (not self.fifo or (is_newest and self.is_hidden(message)))
        if rng.random() < 0.7:
            reply = self.queue.client(*self.queue.request("DeleteMessage", ReceiptHandle=handle))
            same(isinstance(reply, Error), exists and not is_usable)
            if is_usable:
                self.stored.remove(message)
            return
        timeout = rng.choice([0, 300, 700])
        reply = self.queue.client(*self.queue.request(
            "ChangeMessageVisibility", ReceiptHandle=handle, VisibilityTimeout=timeout))
        same(isinstance(reply, Error), not (is_usable and is_newest))
        if is_usable and is_newest:
            message.visible = self.machine.now + timeout

    def compare_depth(self, _):
        hidden = [m for m in self.messages if self.is_hidden(m)]
        in_flight = sum(m.receipts > 0 for m in hidden)
        same(self.queue.depth(),
             (len(self.messages) - len(hidden), in_flight, len(hidden) - in_flight))


def test_random_actions_agree_with_a_model():
    for fifo in (False, True):
        rng = random.Random(int(fifo))
        with new_machine(page_max_elements=4) as machine:
            dead = Model(machine, fifo)
            source = Model(machine, fifo, dead)
            for step in range(STEPS):
                if rng.random() < 0.04 or step % 200 == 199:
                    machine.jump(JUMP)
                if step % 500 == 250:
                    machine.crash(source.queue, dead.queue)
                model = rng.choice([source, source, source, dead])
                rng.choices([source.send, model.receive, model.use_handle, model.compare_depth],
                            [3, 2, 4, 1])[0](rng)
            for model in (source, dead):
                same(sorted(m["MessageId"] for m in model.peek()),
                     sorted(m.id for m in model.messages))
