"""A Redis-protocol client that shows what came over the wire; Python's standard library only.

Replies keep their kind: Simple, Error, bytes (bulk), int, list, None (a null, RESP2's null bulk
or RESP3's null), NULL_ARRAY, and of RESP3 Map (a list of pairs), Set, Push, Double, bool,
Verbatim, BigNumber. Simple, Error, Verbatim and Double compare like the text they carry;
`typed` tells kinds apart where that matters.
"""

import socket
import time

# recv() allocates this size first. From 128 KiB on, malloc maps and unmaps memory for each call.
TIMEOUT = 60  # seconds. A request may compute for 10, on a third of a processor.
RECEIVE_SIZE = 120 << 10
RUN_MIN = 8  # so many bulk strings in a row are parsed together
BULK, SIMPLE, INTEGER, ERROR, ARRAY, CR, LF = b"$+:-*\r\n"


class Simple(bytes):
    pass


class Error(bytes):
    """An error reply. Returned, not raised: most tests ask for it."""


class Verbatim(bytes):
    pass


class BigNumber(bytes):
    pass


class Double(bytes):
    """The text of a double as sent."""


class Map(list):
    """[(key, value), …] in the order sent."""

    def dict(self):
        return dict(self)


class Set(list):
    pass


class Push(list):
    pass


class NullArray:
    def __repr__(self):
        return "NULL_ARRAY"


NULL_ARRAY = NullArray()


class ConnectionClosed(Exception):
    """The server closed the connection, maybe in the middle of a reply."""


class ProtocolError(Exception):
    """Not RESP."""


def typed(reply):
    """A value that is equal only for replies equal in kind and content."""
    if isinstance(reply, list):
        return (type(reply).__name__,
                [("bytes", item) if type(item) is bytes else typed(item) for item in reply])
    if isinstance(reply, tuple):
        return tuple(typed(item) for item in reply)
    return (type(reply).__name__, reply)


def to_bytes(word):
    if isinstance(word, bytes):
        return word
    return str(word).encode()


def encode(*words):
    """A request as an array of bulk strings."""
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        if not isinstance(word, bytes):  # as to_bytes, without a call for each word
            word = str(word).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(word), word))
    return b"".join(parts)


class Client:
    """One connection. c("SET", key, value) sends and reads; send, read and raw do the halves.

    tls: an ssl.SSLContext, or None for a plain connection. session: an earlier client whose TLS
    session is resumed.
    """

    def __init__(self, port=None, path=None, host="127.0.0.1", protocol=2, timeout=TIMEOUT,
                 receive_buffer=None, tls=None, session=None):
        family = socket.AF_UNIX if path else socket.AF_INET
        self.socket = socket.socket(family, socket.SOCK_STREAM)
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.settimeout(timeout)
        self.buffer = bytearray()
        self.at = 0
        self.begin = time.monotonic()
        try:
            self.socket.connect(path if path else (host, port))
            if not path:
                self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls:
                self.socket = tls.wrap_socket(self.socket, server_hostname="localhost",
                                              session=session and session.socket.session)
            if protocol != 2:
                self("HELLO", protocol)
        except BaseException:
            self.socket.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.socket.close()

    def __call__(self, *words):
        self.send(*words)
        return self.read()

    def send(self, *words):
        self.socket.sendall(encode(*words))

    def send_raw(self, data):
        self.socket.sendall(data)

    def pipeline(self, *requests):
        """All requests in one write, then all replies."""
        self.send_raw(b"".join([encode(*request) for request in requests]))
        return [self.read() for _ in requests]

    def raw(self, *words):
        """The bytes of the reply to a request."""
        self.send(*words)
        return self.read_raw()

    def read_raw(self):
        self._compact()
        self._value()
        return bytes(self.buffer[:self.at])

    def read_until_closed(self):
        """Everything up to the end of the connection."""
        try:
            while True:
                self._more()
        except ConnectionClosed:
            rest = bytes(self.buffer[self.at:])
            self.at = len(self.buffer)
            return rest

    def is_closed(self):
        """True when the server closed and nothing is left to be read; waits for either."""
        try:
            if self.at == len(self.buffer):
                self._more()
            return False
        except ConnectionClosed:
            return True

    def has_input(self, wait=0.05):
        """True when anything arrives within `wait` seconds: for what must NOT be sent."""
        if self.at < len(self.buffer):
            return True
        before = self.socket.gettimeout()
        self.socket.settimeout(wait)
        try:
            self._more()
            return True
        except (socket.timeout, BlockingIOError):
            return False
        finally:
            self.socket.settimeout(before)

    def read(self):
        """One reply, whole."""
        if self.at > 1 << 16:
            self._compact()
        return self._value()

    def _value(self):
        buffer, at = self.buffer, self.at
        end = buffer.find(b"\r\n", at)
        if end < 0:
            end = self._end_of_line()
        self.at = end + 2
        kind, rest = buffer[at], buffer[at + 1:end]
        if kind == BULK:
            return self._bulk(rest)
        if kind == SIMPLE:
            return Simple(rest)
        if kind == INTEGER:
            return int(rest)
        if kind == ERROR:
            return Error(rest)
        if kind == ARRAY:
            return NULL_ARRAY if rest == b"-1" else self._items(int(rest))
        return self._resp3(bytes([kind]), bytes(rest))

    def _resp3(self, kind, rest):
        if kind == b"_":
            return None
        if kind == b"#":
            return {b"t": True, b"f": False}[rest]
        if kind == b",":
            return Double(rest)
        if kind == b"(":
            return BigNumber(rest)
        if kind == b"%":
            flat = self._items(2 * int(rest))
            return Map(zip(flat[::2], flat[1::2]))
        if kind == b"~":
            return Set(self._items(int(rest)))
        if kind == b">":
            return Push(self._items(int(rest)))
        if kind == b"=":
            return Verbatim(self._bulk(rest))
        raise ProtocolError(f"not a reply: {bytes(kind + rest[:60])!r}")

    def _items(self, count):
        items = []
        while count - len(items) >= RUN_MIN and self._take_short_bulks(items, count - len(items)):
            pass
        return items + [self._value() for _ in range(count - len(items))]

    def _take_short_bulks(self, items, most):
        """Appends the complete bulk strings without CRLF at the start of the input, and then one
        reply of any kind. This is several times faster than a call for each element. Returns
        whether it was worth it."""
        lines = bytes(self.buffer[self.at:self.at + 64 * min(most, 1000)]).split(b"\r\n", 2 * most)
        taken = size = 0
        for head, value in zip(lines[:-2:2], lines[1::2]):
            if head != b"$%d" % len(value):
                break
            taken += 1
            size += len(head) + len(value) + 4
        items += lines[1:2 * taken:2]
        self.at += size
        if taken < most:
            items.append(self._value())
        return taken >= RUN_MIN or not lines[0]

    def _bulk(self, size):
        size = int(size)
        if size == -1:
            return None
        buffer, end = self.buffer, self.at + size
        while len(buffer) < end + 2:
            self._more()
        if buffer[end] != CR or buffer[end + 1] != LF:
            raise ProtocolError("a bulk string does not end with CRLF")
        value = bytes(buffer[self.at:end])
        self.at = end + 2
        return value

    def _end_of_line(self):
        """Receives the rest of an incomplete line."""
        while True:
            looked = max(self.at, len(self.buffer) - 1)
            self._more()
            end = self.buffer.find(b"\r\n", looked)
            if end >= 0:
                return end

    def _more(self):
        data = self.socket.recv(RECEIVE_SIZE)
        if not data:
            raise ConnectionClosed
        self.buffer += data

    def _compact(self):
        del self.buffer[:self.at]
        self.at = 0
