"""A connection that checks what every client may expect: each reply arrives and is well-formed."""

import collections
import itertools
import os
import re
import select
import time

from options import OPTIONS
from resp import (BigNumber, Client, ConnectionClosed, Double, Error, Map, Push, Set, Simple,
                  Verbatim, encode)

# Seconds without a reply after which a request hangs.
PATIENCE = int(os.environ.get("MEET_PATIENCE", 180 if OPTIONS.is_sanitized else 60))
# Seconds after which a connection that may have stayed muted is reset.
MUTED_SECONDS = 0.5
CLOSED = (ConnectionClosed, ConnectionError)

MESSAGES = {b"message": 3, b"smessage": 3, b"pmessage": 4}
SUBSCRIPTIONS = {prefix + name for prefix in (b"", b"p", b"s")
                 for name in (b"subscribe", b"unsubscribe")}
MONITOR_LINE = re.compile(rb"\d+\.\d{6} \[")
RESP3_TYPES = (Map, Set, Push, Double, BigNumber, Verbatim, bool)
REDIRECTS = (b"MOVED ", b"ASK ", b"REDIRECT ")


class Wire(Client):
    """Sends and receives at the same time, so that a long pipeline cannot block both sides."""

    def __init__(self, port, may_be_redirected):
        super().__init__(port, timeout=PATIENCE)
        self.socket.setblocking(False)
        self.may_be_redirected = may_be_redirected
        self.may_use_resp3 = False
        self.unsent = bytearray()
        self.fences = itertools.count()
        self.waits_since = None  # the time of the last progress, while a reply is missing
        self.unmute = None       # what is sent if the connection seems to be muted
        self.confirmations = 0   # of SUBSCRIBE and its relatives, since the last requests were sent
        self.history = collections.deque(maxlen=5)

    def ask(self, *words):
        return self.exchange([words])[0]

    def exchange(self, requests):
        """Returns one reply for each request. A surplus reply is found at the next fence."""
        self.post(requests)
        replies = [self.next_reply() for _ in requests]
        self.waits_since = None
        return replies

    def exchange_until_fence(self, requests, may_stay_muted=False):
        """Returns all replies to the requests, however many they are. The fence is an unknown
        command: the server repeats its name in every state of the connection."""
        fence = b"fence-%d-" % next(self.fences)
        self.post([*requests, [fence]])
        self.unmute = encode("RESET") + encode(fence) if may_stay_muted else None
        replies = []
        while not (isinstance(reply := self.next_reply(), Error) and fence in reply):
            replies.append(reply)
        self.waits_since = None
        if may_stay_muted and self.unmute is None:
            raise ConnectionClosed  # The fence may arrive a second time.
        self.unmute = None
        return replies

    def post(self, requests):
        for request in requests:
            self.may_use_resp3 |= request[0] in (b"hello", "HELLO") and request[1:2] != (2,)
            self.may_be_redirected |= b"capa" in request[:4]
            self.unsent += encode(*request)
        self.history.append(requests)
        self.confirmations = 0
        self.waits_since = time.monotonic()

    def next_reply(self):
        """Skips what the server sends without a request."""
        while True:
            reply = self.read()
            self.check_form(reply)
            if is_confirmation(reply):
                self.confirmations += 1
            elif not is_pushed(reply):
                self.waits_since = time.monotonic()
                return reply

    def check_form(self, reply):
        assert self.may_use_resp3 or not isinstance(reply, RESP3_TYPES), \
            f"a reply of RESP3 without HELLO 3: {reply!r:.200}"
        if isinstance(reply, (list, tuple)):
            for element in reply:
                if type(element) is not bytes:
                    self.check_form(element)
        elif isinstance(reply, (Simple, Error, Double, BigNumber)):
            assert b"\r" not in reply and b"\n" not in reply, f"a line break in {reply!r:.200}"
            assert self.may_be_redirected or not reply.startswith(REDIRECTS), \
                f"a plain client was redirected: {reply!r}"

    def _more(self):
        while True:
            waited = time.monotonic() - self.waits_since
            assert waited < PATIENCE, f"no reply in {PATIENCE} s"
            if self.unmute and waited > MUTED_SECONDS:
                self.unsent += self.unmute
                self.unmute = None
            poll = select.poll()
            poll.register(self.socket, select.POLLIN | (select.POLLOUT if self.unsent else 0))
            for _, events in poll.poll(100):
                if events != select.POLLOUT:
                    return super()._more()
                del self.unsent[:self.socket.send(self.unsent)]

    def describe(self):
        """The last requests, for a report."""
        return "\n".join("  sent: " + "; ".join(map(describe_request, requests[:50]))
                         for requests in self.history)


def is_confirmation(reply):
    return isinstance(reply, list) and len(reply) == 3 and isinstance(reply[2], int) and \
        isinstance(reply[0], bytes) and reply[0] in SUBSCRIPTIONS


def is_pushed(reply):
    if isinstance(reply, Simple):
        return bool(MONITOR_LINE.match(reply))
    return isinstance(reply, Push) or (type(reply) is list and len(reply) > 2 and
                                       isinstance(reply[0], bytes) and
                                       MESSAGES.get(reply[0]) == len(reply))


def describe_request(request):
    words = [describe_word(word) for word in request[:40]]
    return " ".join(words) + (f" … ({len(request)} words)" if len(request) > 40 else "")


def describe_word(word):
    text = repr(word)[2:-1] if isinstance(word, bytes) else str(word)
    if len(text) > 3000 or (len(text) > 60 and " " not in text):
        return f"{text[:12]}…({len(word)} bytes)"
    return text if text and " " not in text else f'"{text}"'
