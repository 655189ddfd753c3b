"""No command ends a node or exceeds its memory, however many keys, elements or arguments it gets.

The requests are made from the argument trees of COMMAND DOCS, so new commands are covered. Each
repeatable argument is repeated COUNT times, each count is COUNT, and each range is complete. The
data are many times larger than maxmemory. A request has one of three shapes:

* many: different words, COUNT keys, and values with COUNT elements
* same: one word and one key again and again, and values with one long element
* long: like many, but each key, name or pattern that is not repeated is long. A node that copies it
  for each key or element needs their product. The change stream is on, and must get no gap, and
  the client tracks its keys.

The usual form sends each request by one drawn way. The long form has a million of everything, and
sends drawn requests for ten minutes.
"""

import random
import resource
import time

import pytest

from changes import read_changes_until_end
from meeting import tables
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import Server, same, wait_for
from resp import Error, encode

pytestmark = pytest.mark.gigabytes

MIB = 1 << 20
COUNT = 1000000 if OPTIONS.soak else 5000   # above the sizes for batch preloads and helper threads
LONG_SIZE = 100000
LONG_NAME = "n" * 60000                     # A key may have 64 KiB.
SLICE = 2500                                # of the elements or keys that one script creates
SCRIPT_WORDS_MAX = 7000                     # Lua's unpack cannot pass many more.
BOUND = 5 * MIB // 4 + 96 * MIB             # conf/guide/memory.md, for maxmemory 1mb
REPLY_MAX = 65 * MIB
WAYS = {1: ["command", "multi", "script", "once"], 4: ["command", "multi", "script"]}

# The type of the keys of a group of commands, and the command that adds an element.
TYPES = {"list": "list", "set": "set", "hash": "hash", "sorted-set": "zset", "geo": "zset",
         "stream": "stream", "hyperloglog": "hll", "generic": "list"}
FILL = """
local kind, first, last, word = ARGV[1], ARGV[2] + 0, ARGV[3] + 0, ARGV[4]
for i = first, last do
    local key, name = string.gsub(ARGV[5], '#', i), word == '' and i or 1
    local value = word == '' and i or word
    if kind == 'list' then redis.call('RPUSH', key, value)
    elseif kind == 'set' then redis.call('SADD', key, value)
    elseif kind == 'hash' then redis.call('HSET', key, name, value)
    elseif kind == 'zset' then redis.call('ZADD', key, name, value)
    elseif kind == 'hll' then redis.call('PFADD', key, value)
    elseif kind == 'string' then redis.call('APPEND', key, value)
    else
        redis.call('XADD', key, name, 'field', value)
        redis.pcall('XGROUP', 'CREATE', key, 1, 0)
    end
end"""
WORDS = {"start": 0, "min": 0, "stop": -1, "end": -1, "max": "+inf", "timeout": 0.001, "db": 1,
         "count": COUNT, "offset": COUNT, "script": "return #KEYS", "host": "127.0.0.1",
         "seconds": 100000, "milliseconds": 100000000, "radius": 30000, "unit": "km",
         "group": 1, "min-idle-time": 0, "encoding": "u8", "longitude": 1, "latitude": 1}
STREAM_WORDS = {"start": "-", "end": "+", "threshold": 0}


def walk(arguments):
    for argument in arguments:
        yield argument
        yield from walk(argument.children)


def is_repeatable(argument):
    return any("multiple" in one.flags for one in walk([argument]))


def has_keys(command):
    return any(one.type == "key" for one in walk(command.arguments))


def is_text(argument):
    """Whether it consists of keys, names and patterns."""
    return all(one.type in ("key", "string", "pattern", "block") for one in walk([argument]))


def long_key(kind):
    return f"{{{kind}}}{LONG_NAME}"


class Request:
    """`words` has the request."""

    def __init__(self, command, shape, count, draw):
        self.command, self.shape, self.count, self.draw = command, shape, count, draw
        self.kind = TYPES.get(command.group, "string")
        self.has_many_keys = self.has_long_key = False
        self.words = command.name.split("|")
        for argument in command.arguments:
            self.add(argument, None)

    def add(self, argument, number):
        """`number` counts the repetitions of an outer argument."""
        if "optional" in argument.flags and not is_repeatable(argument) and \
                argument.name not in ("count", "store", "destination") and \
                not (self.shape == "long" and is_text(argument)):
            return
        if argument.token is not None and "multiple_token" not in argument.flags:
            self.words.append(argument.token)
        repeats = "multiple" in argument.flags and number is None
        for each in range(1, self.count + 1) if repeats else [number]:
            if "multiple_token" in argument.flags:
                self.words.append(argument.token)
            self.add_once(argument, each)

    def add_once(self, argument, number):
        if argument.type == "block":
            for child in argument.children:
                self.add(child, number)
        elif argument.type == "oneof":
            self.add(self.draw.choice(argument.children), number)
        elif argument.type != "pure-token":
            self.words.append(self.word(argument, number))

    def long_word(self, argument, number):
        """Returns None for a word of the shape `many`. The first of many keys is long, too."""
        if argument.type == "key" and number in (None, 1):
            is_first, self.has_long_key = not self.has_long_key, True
            return long_key(self.kind) + ("" if is_first else "2")
        if argument.name.lower() == "id":
            return ">" if self.command.name == "xreadgroup" else number or "*"
        if argument.type == "pattern" and number is None:
            return f"{LONG_NAME}*->{LONG_NAME}"
        if argument.name in ("element", "member") and number is not None:
            return 2 * number  # Half of them are new.
        is_free = argument.name not in WORDS | STREAM_WORDS
        return LONG_NAME if argument.type == "string" and number is None and is_free else None

    def word(self, argument, number):
        if self.shape == "long" and (word := self.long_word(argument, number)):
            return word
        if argument.type == "key" and self.shape == "same":
            return f"{self.kind}:long"
        if argument.type == "key":
            self.has_many_keys |= number is not None
            return f"{self.kind}:large" if number is None else f"{self.kind}:{number}"
        if argument.name.startswith("num"):
            return self.count
        known = WORDS | STREAM_WORDS if self.kind == "stream" else WORDS
        if argument.name in known:
            return known[argument.name]
        if self.shape == "same" and self.command.name.startswith("command|"):
            return "set"
        if argument.name.lower() == "id":
            return 0
        return 1 if number is None or self.shape == "same" else number


class Data:
    """Creates the keys of a request, unless they are unchanged since an earlier one."""

    def __init__(self, client):
        self.client, self.ready, self.counts = client, set(), {}

    def index_memory(self):
        """The guide excludes 2 to 4 bytes for each key on disk, and up to 3 for each key and
        element."""
        return 4 * self.client("DBSIZE") + 3 * sum(self.counts.values())

    def fill(self, kind, pattern, count, word=""):
        self.counts[pattern] = count
        for first in range(1, count + 1, SLICE):
            last = min(first + SLICE - 1, count)
            keys = [pattern.replace("#", str(number)) for number in range(first, last + 1)]
            if first == 1 or "#" in pattern:
                self.client("DEL", *set(keys))
            reply = self.client("EVAL", FILL, len(set(keys)), *set(keys), kind, first, last, word,
                                pattern)
            assert reply is None, reply

    def fill_long_key(self, kind, key, count, word):
        """It is filled under a short name. Half of the entries of a stream are pending."""
        short = key.removesuffix(LONG_NAME)
        self.fill(kind, short, count, word)
        for _ in range(count // 2 // SLICE if kind == "stream" else 0):
            read = self.client("XREADGROUP", "GROUP", 1, 1, "COUNT", SLICE, "STREAMS", short, ">")
            assert len(read[0][1]) == SLICE
        assert self.client("RENAME", short, key) == b"OK"
        self.client("DEL", key + "2")

    def prepare(self, request):
        kind = request.kind
        large = long_key(kind) if request.shape == "long" else f"{kind}:large"
        needs = [(f"{kind}:long", 1, "x" * LONG_SIZE)] if request.shape == "same" else \
            [(large, COUNT, "")] + [(f"{kind}:#", COUNT, "")] * request.has_many_keys
        for need in needs:
            if need[0] not in self.ready:
                (self.fill_long_key if need[0] == long_key(kind) else self.fill)(kind, *need)
                self.ready.add(need[0])
        return {need[0] for need in needs}


def wrap(way, words, number):
    if way == "multi":
        return [("MULTI",), ("GET", "a"), words, ("GET", "b"), ("EXEC",)]
    if way == "script":
        return [("EVAL", "return redis.call(unpack(ARGV))", 0, *words)]
    return [("ONCE", number, *words)] if way == "once" else [words]


def draw_cases(shards, shapes, draw):
    """With several shards, only commands with several keys take another path."""
    cases = []
    for command in tables.load().commands.values():
        keys = [one for one in walk(command.arguments) if one.type == "key"]
        repeats = any(map(is_repeatable, command.arguments))
        if (keys or repeats) and (shards == 1 or len(keys) > 1 or (keys and repeats)):
            cases += [(command, shape) for shape in shapes if repeats or shape != "same"]
    draw.shuffle(cases)
    return cases if OPTIONS.soak else sorted(cases, key=lambda case: "write" in case[0].flags)


def limit_address_space(server, more):
    """Protects the machine. The allocator and the stacks reserve much more than is resident."""
    size = server.rss_bytes("VmSize") + more
    if not OPTIONS.is_sanitized:
        resource.prlimit(server.pid, resource.RLIMIT_AS, (size, size))


def size_of(reply):
    """At most its size in RESP."""
    if isinstance(reply, list):
        return sum(map(size_of, reply))
    return len(reply) + len("$0\r\n\r\n") if type(reply) is bytes else 0


def send(server, requests):
    """Returns the last reply, and the memory that the guide excludes: the copies of the requests,
    and their parsed arguments."""
    data = b"".join(encode(*words) for words in requests)
    with server.client(timeout=600) as client:
        client.send_raw(data)
        reply = [client.read() for _ in requests][-1]
    return reply, 3 * len(data) + 64 * sum(map(len, requests))


def send_observed(server, client, requests):
    """Like send, with the change stream and with tracking. Also excludes the reply, which is
    there twice while its buffer grows."""
    position = client("CHANGES", "NOW")[0]
    reply, excluded = send(server, [("CLIENT", "TRACKING", "ON"), *requests])
    same(read_changes_until_end(client, position), None)
    return reply, excluded + 2 * size_of(reply)


@pytest.mark.parametrize("shards, shapes", [
    (1, "many+same"), (1, "long"), pytest.param(4, "many+same", marks=pytest.mark.soak),
    pytest.param(4, "long", marks=pytest.mark.soak)])
def test_no_command_ends_a_node_or_exceeds_its_memory(shards, shapes):
    draw, end, excesses, errors = random.Random(OPTIONS.seed), time.monotonic() + 600, [], 0
    with Server(maxmemory="1mb", shards=shards, appendfsync="no") as server, \
            server.client(timeout=600) as client:
        limit_address_space(server, 4096 * MIB)
        data, cases = Data(client), draw_cases(shards, shapes.split("+"), draw)
        for number, (command, shape) in enumerate(cases):
            if OPTIONS.soak and time.monotonic() > end:
                break
            way = draw.choice(WAYS[shards] if has_keys(command) else ["command", "multi"])
            count = min(COUNT, SCRIPT_WORDS_MAX // 4) if way == "script" else COUNT
            request = Request(command, shape, count, draw)
            used = data.prepare(request) if has_keys(command) else set()
            index_memory = data.index_memory()
            wait_for(lambda: OPTIONS.is_sanitized or server.rss_bytes("RssAnon") < BOUND, 60,
                     "the return of unused memory")
            requests = wrap(way, request.words, number)
            with PeakMemory(server) as peak:
                reply, excluded = send_observed(server, client, requests) if shape == "long" else \
                    send(server, requests)
            print(command.name, shape, way, peak.size // MIB, "MiB", repr(reply)[:80])
            lacks_memory = isinstance(reply, Error) and (b"OOM" in reply or b"too big" in reply)
            if lacks_memory and (shape == "same" or "readonly" in command.flags):
                excluded += 2 * REPLY_MAX  # The reply may have grown to its limit.
            if peak.size > BOUND + excluded + index_memory:
                excesses.append((command.name, shape, way, peak.size // MIB))
            errors += isinstance(reply, Error) and not lacks_memory
            if "write" in command.flags:
                data.ready -= used
        assert client("PING") == b"PONG"
    assert OPTIONS.is_sanitized or not excesses, excesses
    assert errors < len(cases) / 3, "most requests must be valid"
