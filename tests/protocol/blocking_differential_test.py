"""Clients that wait for keys, at a reference (differential.py) and at Quoin: all get the same
replies, at the same steps.

In a case up to three clients ask for what may not be there yet (BLPOP and its like) while another
pushes, renames, restores, swaps, deletes and retypes the keys they wait for, alone and in MULTI
blocks, and ends their waiting. Nothing here sleeps: who waits is read from CLIENT LIST, behind a
request that the same shard has answered. A difference is shrunk and printed with the options
that repeat it.

What differs on purpose is listed in KNOWN, with a case that proves it exists. Where redis-server
7.0 is the reference that is also what 7.2 changed.
"""

import random

import pytest

from differential import Pair, state_of
from options import OPTIONS
from quoin import IS_OLD_REFERENCE, Server, wait_for
from resp import ConnectionClosed, Error, typed

ACTOR, WAITERS = 0, (1, 2, 3)
KEYS = ["a", "b", "c"]
SIDES = ["LEFT", "RIGHT"]
WAITS = "waits"  # instead of a reply
# A timeout that ends before the next step begins, and one that does not end at all.
SHORT, SHORT_MS = "0.011", 11

# What 7.0 says when a group that somebody reads is gone, or its key is another type's.
LOSSES = (b"UNBLOCKED the stream key no longer exists",
          b"NOGROUP the consumer group this client was blocked on no longer exists")
NO_GROUP = b"NOGROUP No such key 'a' or consumer group 'g' in XREADGROUP with GROUP option"
WRONG_TYPE = b"WRONGTYPE Operation against a key holding the wrong kind of value"
READ_GROUP = "0 XGROUP CREATE a g $ MKSTREAM; 1 XREADGROUP GROUP g x BLOCK 0 STREAMS a >; "

# What differs on purpose: (steps, what the last one brings the waiting client at the reference, at
# Quoin, why).
KNOWN_70 = [
    (READ_GROUP + "0 DEL a", LOSSES[0], NO_GROUP, "7.2 asks again, and finds no key"),
    (READ_GROUP + "0 XGROUP DESTROY a g", LOSSES[1], NO_GROUP,
     "7.2 asks again, and finds no group"),
    (READ_GROUP + "0 MULTI; 0 DEL a; 0 ZADD a 1 m; 0 EXEC", LOSSES[0], WRONG_TYPE,
     "7.2 asks again, and finds another type"),
    ("1 BLPOP a b 0; 0 MULTI; 0 RPUSH b 1; 0 RPUSH a 1; 0 EXEC", [b"b", b"1"], [b"a", b"1"],
     "7.2 asks again, and takes the first of its keys"),
    ("1 XREAD BLOCK 0 STREAMS a b 0 0; 0 MULTI; 0 XADD b 1-1 f v; 0 XADD a 1-1 f v; 0 EXEC",
     [[b"b", [[b"1-1", [b"f", b"v"]]]]],
     [[b"a", [[b"1-1", [b"f", b"v"]]]], [b"b", [[b"1-1", [b"f", b"v"]]]]],
     "7.2 asks again, and reads all of its keys"),
]

KNOWN = [
    ("0 RPUSH b 1; 1 BRPOPLPUSH c c 0; 0 SET c v; 0 SORT b STORE c", None, b"1",
     "a list is there, however it came"),
]


class Draw:
    """One case's steps, from its seed alone."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.entry = 0
        # Of several keys that are ready at once 7.0 takes another one first (KNOWN_70): there
        # either one is waited for, or they are written one by one.
        self.has_blocks = self.random.random() < 0.5

    def one(self, choices):
        return self.random.choice(choices)

    def key(self):
        return self.one(KEYS)

    def keys(self):
        return [self.key() for _ in range(self.one([1, 1, 2, 3]))]

    def awaited(self):
        keys = self.keys()
        return [keys[0]] * len(keys) if IS_OLD_REFERENCE and self.has_blocks else keys

    def case(self):
        """[(client, words), …]"""
        steps = []
        for _ in range(self.random.randint(6, 16)):
            chance = self.random.random()
            if chance < 0.4:
                steps.append((self.one(WAITERS), self.one(WAITING)(self)))
            elif chance < 0.43:
                steps += [(ACTOR, words) for words in self.store()]
            elif chance < 0.88 or not self.has_blocks:
                steps.append((ACTOR, self.one(ACTING)(self)))
            else:
                block = [self.one(ACTING)(self) for _ in range(self.random.randint(1, 4))]
                if OPTIONS.via_follower and any(words[0] != "CLIENT" for words in block):
                    # A follower unblocks after the commit, when a write may have served the client.
                    block = [words for words in block if words[0] != "CLIENT"]
                steps += [(ACTOR, words) for words in [["MULTI"], *block, ["EXEC"]]]
        return steps

    def store(self):
        """Into a key that is free: over another value the reference wakes nobody (KNOWN)."""
        source, target = self.random.sample(KEYS, 2)
        return [["DEL", target], self.one([["SORT", source, "ALPHA", "STORE", target],
                                           ["ZUNIONSTORE", target, 1, source]])]

    def timeout(self):
        return SHORT if self.random.random() < 0.1 else "0"

    def block(self):
        return ["BLOCK", SHORT_MS if self.random.random() < 0.1 else 0]

    def streams(self, new):
        keys = sorted(set(self.awaited()))
        return ["STREAMS", *keys, *[new] * len(keys)]

    def new_entry(self):
        """An id that is greater than those before, so that it is accepted."""
        self.entry += 1
        return f"{self.entry}-1"


def counted(keys):
    return [len(keys), *keys]


WAITING = [
    lambda d: [d.one(["BLPOP", "BRPOP"]), *d.awaited(), d.timeout()],
    lambda d: [d.one(["BLPOP", "BRPOP"]), *d.awaited(), d.timeout()],
    lambda d: ["BLMOVE", d.key(), d.key(), d.one(SIDES), d.one(SIDES), d.timeout()],
    lambda d: ["BRPOPLPUSH", d.key(), d.key(), d.timeout()],
    lambda d: ["BLMPOP", d.timeout(), *counted(d.awaited()), d.one(SIDES), "COUNT", d.one([1, 2])],
    lambda d: [d.one(["BZPOPMIN", "BZPOPMAX"]), *d.awaited(), d.timeout()],
    lambda d: ["BZMPOP", d.timeout(), *counted(d.awaited()), d.one(["MIN", "MAX"])],
    lambda d: ["XREAD", *d.block(), *d.streams(d.one(["$", "0"]))],
    lambda d: ["XREADGROUP", "GROUP", "g", d.one(["x", "y"]), *d.block(), *d.streams(">")],
]

ACTING = [
    lambda d: [d.one(["LPUSH", "RPUSH"]), d.key(), *"123"[:d.random.randint(1, 3)]],
    lambda d: [d.one(["LPUSH", "RPUSH"]), d.key(), *"123"[:d.random.randint(1, 3)]],
    lambda d: ["ZADD", d.key(), 1, "m", 2, "n"],
    lambda d: ["XADD", d.key(), d.new_entry(), "f", "v"],
    lambda d: ["XADD", d.key(), d.new_entry(), "f", "v"],
    lambda d: ["XGROUP", "CREATE", d.key(), "g", "$", "MKSTREAM"],
    lambda d: ["XGROUP", "CREATE", d.key(), "g", "$", "MKSTREAM"],
    lambda d: ["XGROUP", "DESTROY", d.key(), "g"],
    lambda d: ["SET", d.key(), "v"],
    lambda d: ["DEL", *d.keys()],
    lambda d: ["DEL", *d.keys()],
    lambda d: ["PEXPIREAT", d.key(), 1],
    lambda d: ["RENAME", d.key(), d.key()],
    lambda d: ["COPY", d.key(), d.key(), "REPLACE"],
    lambda d: ["COPY", d.key(), d.key(), "DB", 1],
    lambda d: ["MOVE", d.key(), 1],
    lambda d: ["SWAPDB", 0, 1] if d.has_blocks else ["MOVE", d.key(), 1],
    lambda d: ["FLUSHALL"],
    lambda d: ["LMOVE", d.key(), d.key(), d.one(SIDES), d.one(SIDES)],
    lambda d: ["LPOP", d.key()],
    lambda d: ["RESTORE", d.key(), 0, d.one(["<list>", "<zset>", "<stream>"]), "REPLACE"],
    lambda d: ["CLIENT", "UNBLOCK", f"<{d.one(WAITERS)}>", *d.one([[], ["TIMEOUT"], ["ERROR"]])],
]


class Stage:
    """The clients of one case at one server."""

    def __init__(self, server, payloads):
        self.clients = [server.client() for _ in (ACTOR, *WAITERS)]
        self.control = server.client()
        self.control("FLUSHALL")
        self.ids = [client("CLIENT", "ID") for client in self.clients]
        self.words = {f"<{number}>": number_of for number, number_of in enumerate(self.ids)}
        self.words.update(payloads)
        self.waiting = set()
        self.expected = set()  # the clients that the reference has released in this step

    def close(self):
        for client in (self.control, *self.clients):
            client.close()

    def run(self, steps, reference=None):
        """What each step brings: (its reply, [(client, reply that it waited for)]). `reference` is
        the result of the other server."""
        results = []
        for index, (who, words) in enumerate(steps):
            self.expected = {number for number, _ in reference[index][1]} if reference else set()
            results.append(self.step(who, [self.words.get(word, word) for word in words]))
        return results

    def step(self, who, words):
        if who in self.waiting:
            return "still waits", []
        self.clients[who].send(*words)
        if who != ACTOR and SHORT not in words and SHORT_MS not in words:
            wait_for(lambda: who in self.blocked() or self.clients[who].has_input(0.0002), 10,
                     "a reply, or the beginning of a wait")
            if who in self.blocked():
                self.waiting.add(who)
                return WAITS, self.released()
        return self.clients[who].read(), self.released()

    def blocked(self):
        """Who waits, once the shard has answered what came before. The reply to DBSIZE waits for
        all earlier writes."""
        _, listed = self.control.pipeline(("DBSIZE",), ("CLIENT", "LIST"))
        flags = {}
        for line in listed.decode().splitlines():
            fields = dict(word.split("=", 1) for word in line.split(" "))
            flags[int(fields["id"])] = fields["flags"]
        return {who for who in WAITERS if "b" in flags[self.ids[who]]}

    def released(self):
        """The reply of a request over several shards may wait for a later commit than DBSIZE."""
        for who in self.expected & self.waiting if OPTIONS.several_shards else ():
            self.clients[who].has_input(10)
        done = sorted(self.waiting - self.blocked())
        self.waiting -= set(done)
        return [(who, self.clients[who].read()) for who in done]


class Stages(Pair):
    """differential.Pair, which shrinks, over steps that may wait."""

    def __init__(self, redis, quoin):
        super().__init__(redis, quoin)
        self.payloads = payloads_of(redis)

    def play(self, server, steps, reference=None):
        stage = Stage(server, self.payloads)
        try:
            return stage.run(steps, reference) + state_of(stage.control, (0, 1))
        finally:
            stage.close()

    def difference(self, steps):
        left = self.play(self.redis, steps)
        try:
            right = self.play(self.quoin, steps, left)
        except (ConnectionClosed, ConnectionError):
            return len(steps) - 1, left[len(steps) - 1], self.last_words()
        for index, (one, other) in enumerate(zip(left, right)):
            if not alike(one, other):
                return index, one, other
        return None


def alike(one, other):
    """Whether a step brought the same, or what 7.2 says where 7.0 speaks of a lost group."""
    if typed(one) == typed(other):
        return True
    if not isinstance(one, tuple) or typed(one[0]) != typed(other[0]):
        return False
    return len(one[1]) == len(other[1]) and all(
        left[0] == right[0] and (typed(left[1]) == typed(right[1]) or is_loss(left[1], right[1]))
        for left, right in zip(one[1], other[1]))


def is_loss(left, right):
    return left in LOSSES and isinstance(right, Error) and \
        (right.startswith(b"NOGROUP No such key") or right == WRONG_TYPE)


def payloads_of(redis):
    """Values for RESTORE."""
    with redis.client() as client:
        client("FLUSHALL")
        client("RPUSH", "list", "restored", "too")
        client("ZADD", "zset", 3, "restored")
        client("XADD", "stream", "500-1", "f", "restored")
        return {f"<{key}>": client("DUMP", key) for key in ("list", "zset", "stream")}


@pytest.fixture
def stages():
    with Server(target="redis") as redis, Server(appendfsync="no") as quoin:
        yield Stages(redis, quoin)


@pytest.mark.full
def test_waiting_clients_get_the_same_replies_at_the_same_steps(stages):
    count = 80 if OPTIONS.via_follower else 250
    stages.compare(count * (5 if OPTIONS.soak else 1), lambda seed: Draw(seed).case())


@pytest.mark.quoin_only
def test_each_known_difference_exists(stages):
    for text, *replies, why in KNOWN + (KNOWN_70 if IS_OLD_REFERENCE else []):
        steps = [(int(who), words) for who, *words in map(str.split, text.split(";"))]
        found = [dict(stages.play(server, steps)[len(steps) - 1][1]).get(1)
                 for server in (stages.redis, stages.quoin)]
        assert found == replies, f"{text}: {why}"
