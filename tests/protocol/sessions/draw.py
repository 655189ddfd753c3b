"""The random requests of connections_differential_test.py.

Some words stand for what each server calls otherwise: <2> is the id of connection 2, and <address2>
its address.
"""

import differential
from differential import SCRIPT
from resp import to_bytes

CONNECTIONS = 4
SHORT_LIFE = ["PX", 1]         # The key has expired before the next step.
DISCONNECT = ["(disconnect)"]  # instead of a request: the client closes the connection

KEYS = [b"a", b"b", b"user:1", b"user:2", b""]
INVALIDATIONS = "__redis__:invalidate"
CHANNELS = ["a", "b", "news", "", INVALIDATIONS, "__keyspace@0__:a", "__keyevent@0__:set",
            "__keyevent@0__:del"]
PATTERNS = ["*", "a", "[ab]", "n*", "__key*", "__keyevent@0__:*", "__keyspace@?__:user:*"]
CLASSES = "KEg$lshzxetdmnA"
KINDS = ["normal", "pubsub", "replica", "master", "nosuch"]
FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]
LIBRARY = """#!lua name={name}
redis.register_function('{name}', function(keys, args) return redis.pcall(unpack(args)) end)
redis.register_function{{function_name='{name}_flags', flags={{{flags}}},
    callback=function(keys, args) return redis.pcall(unpack(args)) end}}
"""


def request_of(words):
    """The request that a script of this file executes, or the request itself."""
    upper = [str(word).upper() for word in words[:3]]
    is_script = upper[0] in ("EVAL", "EVAL_RO") and words[1:2] == [SCRIPT]
    if (is_script or upper[0] in ("FCALL", "FCALL_RO")) and upper[2:] == ["0"] and words[3:]:
        return request_of(words[3:])
    return words


def has_short_life(words):
    """Further options may follow, because requests are changed at random."""
    return tuple(SHORT_LIFE) in zip(words[2:], words[3:])


class Draw(differential.Draw):
    """One case's steps, from its seed alone."""

    def __init__(self, seed, protocol=None):
        super().__init__(seed, protocol=protocol)
        self.forced_protocol = protocol
        self.entry = 0
        # Few kinds of requests in one case, so that they meet.
        self.topics = self.random.sample(TOPICS, self.random.randint(1, 4))

    def key(self):
        return self.one(KEYS)

    def connection(self):
        return self.random.randrange(CONNECTIONS)

    def id(self):
        return f"<{self.connection()}>" if self.chance(0.95) else self.one([0, 99999999, "x", -1])

    def new_entry(self):
        """An id that is greater than those before, so that it is accepted."""
        self.entry += 1
        return f"{1000 + self.entry}-1"

    def case(self):
        """[(connection, words), …]"""
        protocols = [self.forced_protocol or self.one([2, 3]) for _ in range(CONNECTIONS)]
        steps = [(who, ["HELLO", protocol]) for who, protocol in enumerate(protocols)]
        for _ in range(self.random.randint(8, 40)):
            if self.chance(0.06):
                steps += self.transaction()
            else:
                steps.append((self.connection(), self.request()))
        return steps

    def request(self):
        if self.chance(0.3):
            return self.command()  # of any type, from differential.py
        words = self.one(self.one(self.topics))(self)
        if self.chance(0.04) and not any(str(word).startswith("<") for word in words):
            return self.spoil(words)
        return self.in_script(words) if self.chance(0.08) else words

    def command(self):
        """Of any type, but without timeouts: whether they end before the next step is uncertain."""
        while True:
            words = super().command()
            if to_bytes(request_of(words)[0]).upper() not in differential.NEVER_IN_SCRIPTS:
                return words

    def in_script(self, words):
        if to_bytes(words[0]).upper() in differential.NEVER_IN_SCRIPTS:
            return words
        if self.chance(0.5):
            return [self.one(["EVAL", "EVAL", "EVAL_RO"]), SCRIPT, 0, *words]
        name = self.one(["one", "one_flags", "two"])
        return [self.one(["FCALL", "FCALL", "FCALL_RO"]), name, 0, *words]

    def transaction(self):
        who = self.connection()
        steps = [(who, ["WATCH", *self.keys()])] if self.chance(0.6) else []
        if self.chance(0.6):
            steps.append((self.connection(), self.request()))
        steps.append((who, ["MULTI"]))
        for _ in range(self.random.randint(0, 4)):
            steps.append((who if self.chance(0.8) else self.connection(), self.request()))
        return steps + [(who, ["EXEC"])]


def some_of(d, choices, most=3):
    return [d.one(choices) for _ in range(d.random.randint(1, most))]


def subscribe(d):
    kind = d.one(["", "", "P", "P", "S"])
    return [f"{kind}SUBSCRIBE", *some_of(d, PATTERNS if kind == "P" else CHANNELS)]


def unsubscribe(d):
    kind = d.one(["", "P", "S"])
    names = PATTERNS if kind == "P" else CHANNELS
    return [f"{kind}UNSUBSCRIBE"] + (some_of(d, names) if d.chance(0.6) else [])


def tracking(d):
    if d.chance(0.2):
        return ["CLIENT", "TRACKING", "OFF"]
    options = [["OPTIN"], ["OPTOUT"], ["NOLOOP"], ["REDIRECT", d.id()]]
    if d.chance(0.5):
        options = [["BCAST"], ["BCAST"], ["NOLOOP"], ["REDIRECT", d.id()],
                   ["BCAST", "PREFIX", d.one(["user:", "a", "", "us", "b"])]]
    return ["CLIENT", "TRACKING", "ON"] + d.some(options)


def load_library(d):
    flags = ", ".join(f"'{flag}'" for flag in d.random.sample(FLAGS, d.random.randint(0, 2)))
    text = LIBRARY.format(name=d.one(["one", "two"]), flags=flags)
    return ["FUNCTION", "LOAD", *d.one([["REPLACE"], ["REPLACE"], []]), text]


def kill(d):
    """The connections that the test itself uses belong to another user."""
    address = f"<address{d.connection()}>"
    filters = d.some([["ID", d.id()], ["TYPE", d.one(KINDS)], ["ADDR", address],
                      ["SKIPME", d.one(["yes", "no", "x"])], ["USER", d.one(["default", "bob"])]])
    if d.chance(0.2):
        return ["CLIENT", "KILL", address]
    return ["CLIENT", "KILL", "USER", "default", *filters]


def listed(d):
    return ["CLIENT", "LIST"] + d.one([[], ["TYPE", d.one(KINDS)], ["ID", d.id(), d.id()]])


SUBSCRIBING = [
    subscribe, subscribe, subscribe, unsubscribe,
    lambda d: ["PUBLISH", d.one(CHANNELS), d.one(["hello", "", "a\r\nb"])],
    lambda d: ["PUBLISH", d.one(CHANNELS), d.one(["hello", "", "a\r\nb"])],
    lambda d: ["SPUBLISH", d.one(CHANNELS), "sharded"],
    lambda d: ["PUBSUB", d.one(["CHANNELS", "SHARDCHANNELS"])] + d.some([["*"], ["n*"]], 1),
    lambda d: ["PUBSUB", d.one(["NUMSUB", "SHARDNUMSUB"])] + d.some([["a", "b"], ["news"]], 1),
    lambda d: ["PUBSUB", "NUMPAT"],
    lambda d: ["PING"] + d.some([["x"]], 1),
]
EVENTS = [
    lambda d: ["CONFIG", "SET", "notify-keyspace-events",
               "".join(some_of(d, CLASSES, 9)) + d.one(["", "K", "KA", "EA"])],
    lambda d: ["CONFIG", "GET", "notify-keyspace-events"],
    lambda d: ["PSUBSCRIBE", d.one(PATTERNS[4:])],
    lambda d: ["SUBSCRIBE", *some_of(d, CHANNELS[5:])],
    lambda d: d.command(), lambda d: d.command(), lambda d: d.command(), lambda d: d.command(),
]
CACHING = [
    tracking, tracking, tracking,
    lambda d: ["CLIENT", "CACHING", d.one(["YES", "NO"])],
    lambda d: ["CLIENT", d.one(["GETREDIR", "TRACKINGINFO"])],
    lambda d: ["SUBSCRIBE", INVALIDATIONS],
    lambda d: ["GET", d.key()], lambda d: ["MGET", *d.keys()], lambda d: ["SET", d.key(), "v"],
    lambda d: ["MSET", d.key(), "1", d.key(), "2"], lambda d: ["DEL", *d.keys()],
    lambda d: d.command(), lambda d: d.command(),
]
EXPIRING = [
    lambda d: ["SET", d.key(), "v", *SHORT_LIFE], lambda d: ["SET", d.key(), "v", *SHORT_LIFE],
    lambda d: ["GET", d.key()], lambda d: ["WATCH", *d.keys()], lambda d: ["EXEC"],
    lambda d: d.command(), lambda d: d.command(),
]
TRANSACTIONS = [
    lambda d: ["WATCH", *d.keys()], lambda d: ["UNWATCH"], lambda d: ["MULTI"],
    lambda d: ["EXEC"], lambda d: ["EXEC"], lambda d: ["DISCARD"],
    lambda d: ["SET", d.key(), "v"], lambda d: ["DEL", *d.keys()], lambda d: d.command(),
]
CONNECTION = [
    lambda d: ["CLIENT", "REPLY", d.one(["ON", "ON", "OFF", "SKIP"])],
    lambda d: ["CLIENT", d.one(["NO-EVICT", "NO-TOUCH"]), d.one(["ON", "OFF"])],
    lambda d: ["CLIENT", "SETINFO", d.one(["LIB-NAME", "LIB-VER"]), d.one(["me", "", "a b"])],
    lambda d: ["CLIENT", "SETNAME", d.one(["me", "you", ""])],
    lambda d: ["CLIENT", d.one(["GETNAME", "ID", "INFO"])],
    listed, listed, kill,
    lambda d: ["RESET"], lambda d: ["QUIT"], lambda d: DISCONNECT,
    lambda d: ["HELLO", d.one([2, 3, 3])] + d.some([["SETNAME", "greeter"]], 1),
    lambda d: ["SELECT", d.one([0, 1])],
]
MONITORING = [lambda d: ["MONITOR"], lambda d: ["RESET"], lambda d: ["PING"],
              lambda d: d.command(), lambda d: d.command(), lambda d: d.command()]
WAITING = [
    lambda d: [d.one(["BLPOP", "BRPOP", "BZPOPMIN"]), *d.keys(), 0],
    lambda d: ["BLMOVE", d.key(), d.key(), "LEFT", "RIGHT", 0],
    lambda d: ["XREAD", "BLOCK", 0, "STREAMS", d.key(), "$"],
    lambda d: ["RPUSH", d.key(), "x"], lambda d: ["ZADD", d.key(), 1, "m"],
    lambda d: ["XADD", d.key(), d.new_entry(), "f", "v"], lambda d: ["DEL", *d.keys()],
    lambda d: ["CLIENT", "UNBLOCK", d.id()] + d.some([["ERROR"], ["TIMEOUT"]], 1),
]
FUNCTIONS = [
    load_library, load_library,
    lambda d: ["FUNCTION", "DELETE", d.one(["one", "two"])],
    lambda d: ["FUNCTION", "LIST"],
    lambda d: d.in_script(d.one(d.one(TOPICS))(d)), lambda d: d.in_script(d.command()),
    lambda d: d.in_script(["PUBLISH", d.one(CHANNELS), "hello"]),
]
TOPICS = [SUBSCRIBING, SUBSCRIBING, EVENTS, EVENTS, CACHING, CACHING, TRANSACTIONS, CONNECTION,
          MONITORING, WAITING, FUNCTIONS, EXPIRING]
