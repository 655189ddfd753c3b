"""Draws requests from the argument trees of COMMAND DOCS."""

import collections
import functools
import hashlib
import itertools
import random

from resp import Error, to_bytes

from . import items, objects, queues, settings, values

# Weights of commands that undo the work of the others, take long, or end what a connection can do.
RARE = {"flushall": 0.03, "flushdb": 0.05, "swapdb": 0.2, "function|flush": 0.2, "quit": 0.2,
        "script|flush": 0.2, "client|kill": 0.3, "client|pause": 0.3, "pfselftest": 0.01,
        "debug|sleep": 0.1, "debug|reload": 0.2, "debug|loadaof": 0.05, "debug|digest": 0.2,
        "debug|populate": 0.2, "command|docs": 0.1, "multi": 0.2, "failover": 0.3,
        "cluster": 0.15, "monitor": 0.5}
# Weights of commands that create what others need, or change how others are executed.
FREQUENT = {"set": 5, "rpush": 4, "sadd": 4, "hset": 4, "zadd": 4, "xadd": 6, "xgroup|create": 3,
            "xreadgroup": 3, "geoadd": 3, "dump": 2, "eval": 10, "function|load": 3, "once": 10,
            "config|set": 10, "acl|setuser": 4, "client|tracking": 4, "readonly": 4, "watch": 3,
            "publish": 3, "info": 3, "sqs|createqueue": 3, "sqs|sendmessage": 4,
            "sqs|receivemessage": 4, "dynamo|createtable": 3, "dynamo|putitem": 3,
            "s3|createbucket": 3, "s3|createupload": 2, "s3|writepiece": 3, "s3|putobject": 3,
            "s3|putpart": 2}
LARGE_COUNTS = [200, 600, 5000, 9000]  # from 4000 elements on, commands move to a helper thread
SCRIPT_CALLS = {"eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro"}


def new_memories():
    """Words from replies that later requests can use, by kind."""
    return collections.defaultdict(lambda: collections.deque(maxlen=20))


class Draw:
    """The source of the requests of one client."""

    def __init__(self, seed, tables, ports, memories, admin_weight=1,
                 tags=values.TAGS):
        self.random = random.Random(seed)
        self.tables = tables
        self.ports = ports
        self.memories = memories
        self.admin_weight = admin_weight  # of the commands of operators
        self.command = None  # whose arguments are being drawn
        self.repeats = 1     # of each repeated argument of this command
        self.tags = tags     # the prefixes of keys
        self.tag = tags[0]
        self.change_habits()

    def change_habits(self):
        """Prefers a few groups of commands, and those with one flag, from now on. Rare combinations
        are more likely in this way than if all commands had the same probability."""
        commands = self.commands = list(self.tables.commands.values())
        sizes = collections.Counter(command.group for command in commands)
        groups = {group: self.one([0.1, 1, 1, 10]) / sizes[group] ** 0.5 for group in sorted(sizes)}
        flag = self.one(sorted({flag for command in commands for flag in command.flags}))
        weights = [groups[one.group] * weight(one.name) * (10 if flag in one.flags else 1) *
                   (self.admin_weight if "admin" in one.flags else 1) for one in commands]
        self.weights = list(itertools.accumulate(weights))
        self.extreme_share = self.one([0.02, 0.1, 0.3])

    def one(self, choices):
        return self.random.choice(choices)

    def chance(self, probability):
        return self.random.random() < probability

    def is_extreme(self):
        return self.chance(self.extreme_share)

    def any_command(self, accepts=None):
        while True:
            command, = self.random.choices(self.commands, cum_weights=self.weights)
            if accepts is None or accepts(command):
                return command

    def request(self, command=None):
        """The words of a request, as bytes. A few requests lack their last word, or have their
        options several times and in another order."""
        command = command or self.any_command()
        self.command, self.repeats = command, self.one([1, 1, 1, 2, 2, 3, 6])
        maker = script_call if command.name in SCRIPT_CALLS else MAKERS.get(command.name)
        maker = queues.arguments if command.name.startswith("sqs|") else maker
        maker = items.arguments if command.name.startswith("dynamo|") else maker
        maker = objects.arguments if command.name.startswith("s3|") else maker
        arguments = maker(self) if maker else self.words(command.arguments)
        if arguments and self.chance(0.01):
            arguments.pop()
        elif not maker and self.chance(0.06):
            options = [one for one in command.arguments if "optional" in one.flags]
            arguments += self.words(self.random.choices(options, k=5) if options else [])
        return [to_bytes(word) for word in (*command.name.split("|"), *arguments)]

    def words(self, arguments):
        return [word for argument in arguments
                if "optional" not in argument.flags or self.chance(0.35)
                for word in self.words_of_argument(argument)]

    def words_of_argument(self, argument):
        token = [] if argument.token is None else [argument.token]
        found = list(token)
        for index in range(self.repeats if "multiple" in argument.flags else 1):
            found += token if index > 0 and "multiple_token" in argument.flags else []
            found += self.words_after_token(argument)
        return found

    def words_after_token(self, argument):
        if argument.type == "pure-token":
            return []
        if argument.type == "block":
            return self.words(argument.children)
        if argument.type == "oneof":
            return self.words_of_argument(self.one(argument.children))
        if argument.name in ("numkeys", "numfields", "numids") and self.chance(0.98):
            return [self.repeats]
        return [values.value(self, argument)]

    def large_value(self):
        """Requests that make a key large. Then it has element rows, pushes other keys out of
        memory, and makes commands long."""
        kind = self.one(list(ELEMENTS))
        key = f"{self.tag}{kind}:large"
        name, elements = ELEMENTS[kind][0], large_elements(kind, self.one(LARGE_COUNTS))
        if kind == "stream":
            return [[b"eval", FILL_STREAM, b"1", key.encode(), first] for first in elements[::200]]
        return [[name, key.encode(), *elements]]

    def many_keys(self):
        """Requests that write enough data for eviction and flushes, partly with an expiry."""
        value, expiry = b"v" * self.one([10, 700, 20_000]), self.one([[], [b"EX", b"100000000"]])
        return [[b"set", f"{self.tag}string:{self.random.randrange(1000)}".encode(), value, *expiry]
                for _ in range(40)]

    def remember(self, request, reply):
        if isinstance(reply, Error) or reply == b"QUEUED":
            return
        name = name_of(request, self.tables)
        if name in ("dump", "function|dump") and isinstance(reply, bytes):
            self.memories[name].append(reply)
        elif name in ("eval", "script|load"):
            text = request[1 if name == "eval" else 2]
            self.memories["sha1"].append(hashlib.sha1(text).hexdigest())
        elif name.startswith("sqs|"):
            queues.remember(self.memories, request, reply)
        elif name.startswith("dynamo|"):
            items.remember(self.memories, reply)
        elif name.startswith("s3|"):
            objects.remember(self.memories, request, reply)
        elif name.endswith("scan"):
            self.memories["cursor"].append(reply[0])


@functools.cache
def weight(name):
    weights = {**RARE, **FREQUENT}
    return weights.get(name, weights.get(name.split("|")[0], 1))


def name_of(request, tables):
    """The name of the command in the table."""
    name = request[0].decode().lower()
    if name in tables.commands or len(request) == 1:
        return name
    return f"{name}|{request[1].decode(errors='replace').lower()}"


# --- Commands whose arguments depend on each other ------------------------------------------------

def script_call(d):
    """Most scripts declare keys with the hash tag of their commands. The others use keys of any
    shard without declaring them."""
    first = values.value(d, d.command.arguments[0])
    keys = [values.key(d) for _ in range(d.one([0, 1, 1, 1, 2]))]
    tag, calls = d.tag, []
    for _ in range(d.random.randint(1, 4)):
        d.tag = tag if d.chance(0.85) else d.one(d.tags)
        words = d.request(d.any_command(lambda one: "noscript" not in one.flags or d.chance(0.02)))
        calls += [len(words), *words]
    d.tag = tag
    return [first, len(keys), *keys, *calls]


def once(d):
    token = d.random.randrange(1 << 60) if d.chance(0.7) else values.word(d)
    return [token, *d.request(d.any_command(
        lambda one: one.group in (*values.KINDS, "generic", "scripting", "sqs", "dynamo", "s3") or
        d.chance(0.05)))]


def config_set(d):
    return [word for _ in range(d.one([1, 1, 1, 3]))
            for word in settings.assignment(d.random, d.tables.directives)]


def migrate(d):
    """The argument tree does not say that KEYS needs an empty key."""
    words = d.words(d.command.arguments)
    if b"KEYS" in words:
        words[2] = ""
    return words


MAKERS = {
    "once": once,
    "config|set": config_set,
    "migrate": migrate,
    "command|getkeys": Draw.request,
    "command|getkeysandflags": Draw.request,
    "acl|dryrun": lambda d: [d.one(values.USERS), *d.request()],
}

# --- Large values ---------------------------------------------------------------------------------

# For each kind of key, the command that adds elements, and the words of the element with a number.
ELEMENTS = {
    "list": (b"rpush", lambda number: [number]),
    "set": (b"sadd", lambda number: [f"m:{number}"]),
    "hash": (b"hset", lambda number: [f"m:{number}", number]),
    "sorted-set": (b"zadd", lambda number: [number, f"m:{number}"]),
    "geo": (b"geoadd", lambda number: [number % 90 / 6, number // 90 / 3, f"m:{number}"]),
    "hyperloglog": (b"pfadd", lambda number: [number]),
    "string": (b"append", lambda number: []),
    "stream": (b"xadd", lambda number: [number]),
}
# Only 200 entries at once, because each XADD may have to wait for a helper thread.
FILL_STREAM = b"""for i = ARGV[1], ARGV[1] + 199 do
                      redis.pcall('xadd', KEYS[1], i .. '-1', 'f', i)
                  end
                  return redis.pcall('xgroup', 'create', KEYS[1], 'g', 0)"""


@functools.cache
def large_elements(kind, count):
    if kind == "string":
        return [b"0123456789" * 20 * count]
    return [to_bytes(word) for number in range(count) for word in ELEMENTS[kind][1](number)]
