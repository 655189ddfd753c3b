"""Clients that send anything, and check that each request gets exactly one reply."""

import collections
import time

from resp import Error

from . import settings, values
from .draw import name_of
from .wire import CLOSED, SUBSCRIPTIONS

# Seconds in which a resting client only sends PING. The server regards a connection as idle after
# two seconds.
REST_SECONDS = 2.4
MUTING = "client|reply"
# Commands that change how all later requests are executed, and the share of the connections that
# begin with them.
MODES = {"readonly": 0.25, "client|tracking": 0.4, "client|no-touch": 0.1, "client|capa": 0.08,
         "client|setname": 0.2, "select": 0.2, "debug|long-work": 0.1}
# A connection that gets one of these errors ends soon, because it would get little else.
USELESS = (b"NOAUTH", b"ERR Can't execute")


class Visitor:
    """A client that connects to one node after the other, until the round ends."""

    def __init__(self, stage, draw, is_over):
        self.is_over = is_over
        self.stage = stage
        self.draw = draw
        self.wire = None
        self.steps = 0

    def run(self):
        while not self.is_over():
            try:
                self.connect()
                while not self.is_over() and self.step():
                    self.steps += 1
            except CLOSED:
                time.sleep(0.01)  # Nodes are killed, and many commands and limits close clients.
            if self.wire:  # After a failed check, the connection stays open for the report.
                self.stage.disconnect(self.wire)

    def describe(self):
        wire = self.wire
        return f"client {wire.id} of node {wire.node}:\n{wire.describe()}" if wire else ""

    def choose_node(self):
        return self.draw.one(list(self.stage.servers))

    def connect(self):
        self.wire = self.stage.connect(self.choose_node(), self.draw.one([2, 3]))


class Session(Visitor):
    def __init__(self, stage, draw, is_over, rests):
        super().__init__(stage, draw, is_over)
        self.rests = rests
        self.sent = collections.Counter()       # by the name of the command
        self.succeeded = collections.Counter()
        self.errors = collections.Counter()     # by the beginning of their text
        self.steps_left = 0

    def connect(self):
        super().connect()
        d = self.draw
        d.change_habits()
        d.memories["client"].append(self.wire.id)
        self.steps_left = d.one([5, 20, 60])
        requests = [d.request(d.tables.commands[name]) for name, share in MODES.items()
                    if d.chance(share) and name in d.tables.commands]
        if d.chance(0.1):
            requests.append([b"auth", d.one(values.USERS).encode(), settings.PASSWORD.encode()])
        self.send(requests)

    def step(self):
        """Returns whether the connection continues."""
        d = self.draw
        d.tag = d.one(d.tags) if d.chance(0.3) else d.tag
        self.steps_left -= 1
        if self.steps_left == 0:
            self.leave()
            return False
        kind, = d.random.choices(list(STEPS), STEPS.values())
        (Session.rest if self.rests and d.chance(0.7) else kind)(self)
        return True

    # --- Kinds of steps ---

    def single_request(self):
        request = self.regular_request()
        self.note([request], self.wire.exchange([request]))

    def pipeline(self):
        requests = []
        for _ in range(self.draw.one([1, 2, 5, 10, 40])):
            if self.draw.chance(0.2):
                self.draw.tag = self.draw.one(self.draw.tags)
            requests += self.transaction_requests() if self.draw.chance(0.05) else \
                [self.regular_request()]
        self.send(requests)

    def transaction(self):
        """In two parts, so that anything can happen in between."""
        requests = self.transaction_requests()
        cut = self.draw.random.randrange(len(requests))
        self.wire.exchange(requests[:cut])
        time.sleep(self.draw.one([0, 0, 0.02]))
        self.send(requests[cut:])

    def irregular_transaction(self):
        """With SUBSCRIBE or CLIENT REPLY, the number of replies to EXEC is not defined."""
        d = self.draw
        requests = self.transaction_requests()
        requests.insert(-1, d.request(d.one([one for one in d.commands if is_irregular(one)])))
        self.wire.exchange_until_fence([*requests, [b"client", b"reply", b"on"]], True)
        self.steps_left = min(self.steps_left, 5)

    def subscription(self):
        """The answer is one reply (an error, or QUEUED), or a confirmation for each channel."""
        d = self.draw
        request = d.request(d.tables.commands[d.one(sorted(SUBSCRIPTIONS)).decode()])
        replies = self.wire.exchange_until_fence([request])
        found = (len(replies), self.wire.confirmations)
        channels = len(request) - 1 or max(found[1], 1)
        assert found in [(1, 0), (0, channels)], f"{found[1]} confirmations and {replies!r:.300}"
        self.note([request], replies or [b"OK"])

    def muted_requests(self):
        """If CLIENT REPLY is refused or queued, all requests have a reply."""
        d = self.draw
        mode = d.one([b"off", b"skip"])
        muted = [d.request(d.any_command(lambda one: one.group in (*values.KINDS, "scripting")))
                 for _ in range(d.random.randint(1, 4))]
        requests = [[b"client", b"reply", mode], *muted, [b"client", b"reply", b"on"]]
        replies = self.wire.exchange_until_fence(requests, True)
        assert len(replies) in (1 if mode == b"off" else len(muted), len(requests)), \
            f"{len(replies)} replies: {replies!r:.300}"
        self.note(requests[-1:], replies[-1:])

    def large_value(self):
        self.send(self.draw.large_value())

    def many_keys(self):
        self.send(self.draw.many_keys())

    def rest(self):
        """Like a connection of a pool: one request, a time without work, and more requests."""
        self.single_request()
        end = time.monotonic() + REST_SECONDS
        while time.monotonic() < end and not self.is_over():
            self.wire.ask("PING")
            time.sleep(0.4)
        self.pipeline()

    def leave(self):
        """Disconnects while requests are under way, or in the middle of one."""
        self.wire.post([self.draw.request() for _ in range(self.draw.one([0, 1, 5]))] +
                       (self.transaction_requests() if self.draw.chance(0.3) else []))
        self.wire.waits_since = None
        self.wire.socket.send(self.wire.unsent[:self.draw.one([None, None, -3])])
        time.sleep(self.draw.one([0, 0.001, 0.01]))

    # --- Their parts ---

    def regular_request(self):
        return self.draw.request(self.draw.any_command(lambda one: not is_irregular(one)))

    def transaction_requests(self):
        d = self.draw
        watch = [d.request(d.tables.commands["watch"])] if d.chance(0.3) else []
        queued = [self.regular_request() for _ in range(d.one([0, 1, 2, 3, 8]))]
        token = [b"once", b"%d" % d.random.randrange(200)] if d.chance(0.15) else []
        return [*watch, [b"multi"], *queued, [*token, b"exec"] if d.chance(0.95) else [b"discard"]]

    def send(self, requests):
        replies = self.wire.exchange_until_fence(requests)
        assert len(replies) == len(requests), \
            f"{len(replies)} replies to {len(requests)} requests: {replies!r:.600}"
        self.note(requests, replies)

    def note(self, requests, replies):
        for request, reply in zip(requests, replies):
            name = name_of(request, self.draw.tables)
            self.sent[name] += 1
            if isinstance(reply, Error):
                if reply.startswith(USELESS):
                    self.steps_left = min(self.steps_left, 3)
                self.errors[reply[:24].decode(errors="replace")] += 1
            elif reply != b"QUEUED":
                self.succeeded[name] += 1
            self.draw.remember(request, reply)


def is_irregular(command):
    """Whether a request can have another number of replies than one."""
    return command.name == MUTING or command.name.encode() in SUBSCRIPTIONS


STEPS = {Session.single_request: 30, Session.pipeline: 35, Session.transaction: 18,
         Session.irregular_transaction: 1, Session.subscription: 3, Session.muted_requests: 3,
         Session.large_value: 4, Session.many_keys: 2}
