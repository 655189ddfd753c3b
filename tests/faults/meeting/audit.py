"""Clients that know which replies are possible, whatever the sessions do at the same time.

An auditor writes values that never repeat to keys of its own, in many ways, and reads them in many
ways. The sessions can delete these keys (FLUSHALL, eviction), but cannot give them a value. So a
read returns nil, the last acknowledged value, or the value of a write whose outcome is unknown."""

import collections
import itertools

from resp import NULL_ARRAY, Error

from . import settings
from .sessions import Visitor

DATABASE = 13
# A request that gets one of these errors has changed nothing.
REFUSALS = (b"CROSSSLOT", b"NOPERM", b"EXECABORT", b"CLUSTERDOWN", b"TRYAGAIN", b"MOVED", b"BUSY ",
            b"NOREPLICAS")
SET_ALL = "for i = 2, #ARGV do redis.call('set', ARGV[i], ARGV[1]) end return {ok = 'OK'}"
GET = "return redis.call('get', KEYS[1])"


class Register:
    """What a read of one key may return."""

    def __init__(self):
        self.current = set()  # the last acknowledged value; more than one if a replica may lag
        self.unknown = set()  # values that may be written at any later time
        self.history = collections.deque(maxlen=6)


class Auditor(Visitor):
    def __init__(self, stage, draw, is_over, name):
        super().__init__(stage, draw, is_over)
        self.name = name
        self.numbers = itertools.count()
        self.registers = {f"{tag}{name}": Register() for tag in draw.tags}
        self.tokens = []  # (request with ONCE, its first reply)
        self.node = None

    def choose_node(self):
        self.node = super().choose_node()
        return self.node

    def connect(self):
        """A replica may be behind the writes of earlier connections, but not behind a reply that
        this connection has received."""
        super().connect()
        if self.wire.ask("SELECT", DATABASE) != b"OK":
            raise ConnectionAbortedError
        if self.draw.chance(0.5) and all(self.read(key) for key in self.registers):
            self.wire.ask("READONLY")

    def step(self):
        d = self.draw
        key = d.one(list(self.registers))
        d.one([self.write, self.write, self.read, self.read, self.read, self.write_if_unchanged,
               self.write_without_permission, self.write_once, self.repeat_once])(key)
        return d.chance(0.99)

    def new_value(self):
        return b"%d:" % next(self.numbers) + b"v" * self.draw.one([0, 0, 700, 9000])

    def new_token(self):
        return f"{self.name}:{next(self.numbers)}"

    # --- Registers ---

    def read(self, key):
        """Returns whether the read has succeeded."""
        requests = self.draw.one([[["GET", key]], [["MGET", key]], [["EVAL_RO", GET, 1, key]],
                                  [["MULTI"], ["GET", key], ["EXEC"]]])
        reply = self.wire.exchange(requests)[-1]
        reply = reply[0] if isinstance(reply, list) else reply
        if not isinstance(reply, Error):
            self.check(key, reply)
        return not isinstance(reply, Error)

    def check(self, key, value):
        register = self.registers[key]
        assert value is None or value in register.current | register.unknown, \
            f"{key} is {value[:10]} after these writes: {list(register.history)}"

    def write(self, key):
        d = self.draw
        keys, value = [key, d.one(list(self.registers))][:d.one([1, 2])], self.new_value()
        requests = d.one([
            [["MSET", *[word for one in keys for word in (one, value)]]],
            [["MULTI"], *[["SET", one, value] for one in keys], ["EXEC"]],
            [["EVAL", SET_ALL, 1, key, value, *keys]],
            [["EVAL", SET_ALL, 0, value, *keys]]])
        if d.chance(0.3):
            requests[-1] = ["ONCE", self.new_token(), *requests[-1]]
        self.attempt(self.wire, requests, keys, value)

    def attempt(self, wire, requests, keys, value):
        """Sends a write, and returns whether it was acknowledged."""
        for key in keys:
            self.registers[key].unknown.add(value)
        replies = wire.exchange(requests)
        reply = replies[-1]
        is_done = reply == b"OK" or (isinstance(reply, list) and set(reply) == {b"OK"})
        is_refused = reply is None or reply is NULL_ARRAY or \
            (isinstance(reply, Error) and reply.startswith(REFUSALS))
        if len(replies) > 1 and isinstance(replies[0], Error):
            is_refused = False  # Without MULTI, the commands were executed one by one.
        for register in (self.registers[key] for key in keys):
            register.history.append((value[:10], requests[-1][0], reply))
            if is_done or is_refused:
                register.unknown.discard(value)
            if is_done:
                register.current = {value} if wire is self.wire else {value, *register.current}
        return is_done

    def write_if_unchanged(self, key):
        """Another connection writes before or after WATCH. EXEC succeeds only if the value that was
        read after WATCH is still the newest."""
        theirs, ours = self.new_value(), self.new_value()
        is_before = self.draw.chance(0.5)
        with self.stage.visit(self.node, DATABASE) as other:
            is_written = is_before and self.attempt(other, [["SET", key, theirs]], [key], theirs)
            watched, seen = self.wire.exchange([["WATCH", key], ["GET", key]])
            if not is_before:
                is_written = self.attempt(other, [["SET", key, theirs]], [key], theirs)
        is_done = self.attempt(self.wire, [["MULTI"], ["SET", key, ours], ["EXEC"]], [key], ours)
        if is_done and is_written and watched == b"OK" and not isinstance(seen, Error):
            assert is_before and seen in {None, theirs, *self.registers[key].unknown}, \
                f"EXEC has overwritten {theirs[:10]} in {key}, and GET had returned {seen!r:.12}"
        if self.wire.ask("UNWATCH") != b"OK":
            raise ConnectionAbortedError

    def write_without_permission(self, key):
        """The permission is revoked at some point before the last request of a write. In a cluster,
        ACL SETUSER does not wait long for a frozen node, so only single nodes are tried."""
        if len(self.stage.servers) > 1:
            return
        value, change = self.new_value(), ["ACL", "SETUSER", self.name]
        requests = self.draw.one([[["MULTI"], ["SET", key, value], ["EXEC"]], [["SET", key, value]],
                                  [["EVAL", SET_ALL, 1, key, value, key]]])
        cut = self.draw.random.randrange(len(requests))
        if self.wire.ask(*change, "on", ">" + settings.PASSWORD, "~*", "+@all") != b"OK":
            return
        with self.stage.visit(self.node, DATABASE) as other:
            replies = other.exchange([["AUTH", self.name, settings.PASSWORD]])
            replies += other.exchange([one for one in requests[:cut] if one[0] == "MULTI"])
            if any(isinstance(reply, Error) for reply in replies):
                return
            other.exchange(requests[1:cut])
            if self.wire.ask(*change, self.draw.one(["-set", "resetkeys"])) != b"OK":
                return
            self.registers[key].unknown.add(value)
            reply = other.exchange(requests[cut:])[-1]
        # ACL LOAD of a session may have given the permission back.
        if b"no permissions" in self.wire.ask("ACL", "DRYRUN", self.name, "SET", key, "v").lower():
            self.registers[key].unknown.discard(value)
        self.registers[key].history.append((value[:10], "without permission", reply))
        self.read(key)

    # --- ONCE ---

    def write_once(self, key):
        """The reply of XADD is different for each execution."""
        request = ["ONCE", self.new_token(), "XADD", key + ":stream", "MAXLEN", 1, "*", "f", "v"]
        reply = self.wire.ask(*request)
        if not isinstance(reply, Error):
            self.tokens.append((request, reply))

    def repeat_once(self, _key):
        if self.tokens:
            request, first = self.draw.one(self.tokens)
            reply = self.wire.ask(*request)
            assert isinstance(reply, Error) or reply == first, \
                f"{request[1]} was executed twice: the replies were {first} and {reply}"
