"""Data of all types that Redis 7.0 can hold, and a way to compare the data of two servers.

    fill(client)                                   # small and large values of each type
    client.pipeline(*Writes(seed).some(100))       # random writes; some of them get errors
    with Writing(lambda: [port]) as writing: ...   # the same on a thread, through failovers
    same_data(quoin_client, redis_client)

All keys of one write have the same hash tag, so the writes also work with several shards.
"""

import contextlib
import random

from quoin import shorten
from resp import Client, ConnectionClosed, Error
from storm import Worker

DATABASES = (0, 1, 11)
FAR_MS = 4102444800000
LIBRARY = "#!lua name={0}\nredis.register_function('{0}_f', function() return {1} end)"


def fill(client, has_streams=True, has_functions=True):
    rng = random.Random(1)
    requests = [("SET", "", ""), ("SET", b"\xff\x00\r\n", -12), ("SET", "ttl", "v", "PXAT", FAR_MS),
                ("SET", "text", "to be or not " * 100), ("SET", "noise", rng.randbytes(2000)),
                ("SET", "chunks", rng.randbytes(4096 * 100)), ("SETRANGE", "sparse", 700000, "x"),
                ("SETRANGE", "sparse", 5000, "y"), ("SETBIT", "zeros", 100000, 0),
                ("PFADD", "hll", *range(5000)),
                ("ZADD", "edges", "-inf", "a", "inf", "b", 0.1, "c"),
                ("HSET", "long names", "n" * 2000, 1, "a", "v" * 300000),
                ("SADD", "integers", *range(-5, 300)), ("SADD", "long members", "m" * 2000, "a")]
    for count in (3, 100, 3000):
        names = [f"name:{rng.random()}" for _ in range(count)]
        pairs = [word for name in names for word in (rng.randrange(50) / 4, name)]
        requests += [("RPUSH", f"list{count}", *names), ("SADD", f"set{count}", *names),
                     ("ZADD", f"zset{count}", *pairs), ("HSET", f"hash{count}", *pairs[::-1]),
                     ("PEXPIREAT", f"set{count}", FAR_MS + count)]
    if has_streams:
        requests += [("XADD", "stream", f"{1 + n // 3}-{n}", "n", n, "b", "x" * (n % 70))
                     for n in range(450)]
        requests += [("XADD", "wide", f"{n}-1", "f", rng.randbytes(30000)) for n in range(1, 8)]
        requests += [("XDEL", "stream", "1-0", "2-4"), ("XGROUP", "CREATE", "stream", "g", 0),
                     ("XREADGROUP", "GROUP", "g", "ann", "COUNT", 5, "STREAMS", "stream", ">"),
                     ("XREADGROUP", "GROUP", "g", "bob", "COUNT", 9, "STREAMS", "stream", ">"),
                     ("XGROUP", "CREATE", "empty", "g", "$", "MKSTREAM")]
    if has_functions:
        requests.append(("FUNCTION", "LOAD", "REPLACE", LIBRARY.format("filled", 1)))
    requests += [("SELECT", 11), ("SET", "other", 1), ("SELECT", 0)]
    errors = [reply for reply in client.pipeline(*requests) if isinstance(reply, Error)]
    assert not errors, errors


class Writes:
    def __init__(self, seed):
        self.random = random.Random(seed)

    def some(self, count):
        """At least `count` requests. Database 0 is selected before and after them."""
        requests = []
        while len(requests) < count:
            tag, kind = self.random.choice("abcd"), self.random.random()
            if kind < 0.05:
                requests.append(("SELECT", self.random.choice(DATABASES)))
            elif kind < 0.15:
                requests += [("MULTI",), *(self.one(tag) for _ in range(3)), ("EXEC",)]
            elif kind < 0.2:
                requests.append(("EVAL", "return redis.pcall(unpack(ARGV))", 1, f"{{{tag}}}",
                                 *self.one(tag)))
            elif kind < 0.203:
                name = self.random.choice(("one", "two"))
                requests.append(self.random.choice((
                    ("FUNCTION", "LOAD", "REPLACE", LIBRARY.format(name, len(requests))),
                    ("FUNCTION", "DELETE", name), ("FUNCTION", "DELETE", name), ("FLUSHDB",))))
            else:
                requests.append(self.one(tag))
        return requests + [("SELECT", 0)]

    def one(self, tag):
        pick, number = self.random.choice, self.random.randrange(40)
        kind = pick(("string", "list", "set", "zset", "hash", "stream"))
        key, other = (f"{{{tag}}}{kind}{self.random.randrange(3)}" for _ in range(2))
        name, value = f"m{number}", pick((number, "v", "x" * 100, "long" * 700))
        if self.random.random() < 0.12:
            return pick((("DEL", key), ("RENAME", key, other), ("COPY", key, other, "REPLACE"),
                         ("MOVE", key, pick(DATABASES)), ("PEXPIREAT", key, FAR_MS + number),
                         ("EXPIRE", key, 100000), ("PERSIST", key), ("PEXPIRE", key, number)))
        return pick({
            "string": (("SET", key, value), ("INCRBY", key + "n", number), ("APPEND", key, value),
                       ("SETRANGE", key, number * 300, value), ("SETBIT", key, number * 999, 1),
                       ("INCRBYFLOAT", key + "f", 0.25), ("SETEX", key, 100000, value),
                       ("PFADD", key + "h", number), ("GETDEL", key)),
            "list": (("RPUSH", key, value, name, number), ("LPUSH", key, name, value),
                     ("LPOP", key),
                     ("LMOVE", key, other, "LEFT", "RIGHT"), ("LSET", key, 1, value),
                     ("LINSERT", key, "BEFORE", "v", name), ("LREM", key, -1, "v"),
                     ("LTRIM", key, 1, 30)),
            "set": (("SADD", key, value, name, number), ("SADD", key, name), ("SPOP", key),
                    ("SREM", key, name), ("SMOVE", key, other, name),
                    ("SUNIONSTORE", other, key, other)),
            "zset": (("ZADD", key, number, value, 0.5, name), ("ZINCRBY", key, 0.1, name),
                     ("ZPOPMIN", key), ("ZREMRANGEBYSCORE", key, number, number + 2),
                     ("ZUNIONSTORE", other, 1, key), ("GEOADD", key, number, 10, name)),
            "hash": (("HSET", key, name, value), ("HSET", key, value, name), ("HDEL", key, name),
                     ("HINCRBY", key, "n", number), ("HINCRBYFLOAT", key, "f", 0.5)),
            "stream": (("XADD", key, "*", name, value),
                       ("XADD", key, "MAXLEN", 9, "*", "f", number),
                       ("XGROUP", "CREATE", key, "g", 0, "MKSTREAM"),
                       ("XREADGROUP", "GROUP", "g", f"c{number % 3}", "COUNT", 2,
                        "STREAMS", key, ">"),
                       ("XAUTOCLAIM", key, "g", "c0", 0, 0, "COUNT", 2),
                       ("XGROUP", "DELCONSUMER", key, "g", "c1")),
        }[kind])


class Writing(Worker):
    """Sends random writes while the `with` block runs, each time to one of the ports that the
    function returns. Errors and lost connections are ignored."""

    pause = 0.005  # leaves processor time to the servers

    def __init__(self, ports, seed=1):
        super().__init__("writing")
        self.ports, self.writes, self.count = ports, Writes(seed), 0

    def step(self):
        with contextlib.suppress(OSError, ConnectionClosed), \
                Client(self.writes.random.choice(self.ports())) as client:
            replies = client.pipeline(*self.writes.some(50))
            self.count += sum(not isinstance(reply, Error) for reply in replies)

    def wait_for_more(self, count=300):
        goal = self.count + count
        self.wait_for(lambda: self.count >= goal, f"{count} more writes")


def read_stream(client, key):
    """Without the times of consumers and deliveries."""
    def by_name(flat, *names):
        return [value for name, value in zip(flat[::2], flat[1::2]) if name in names]
    groups = [by_name(group, b"name", b"consumers", b"last-delivered-id")
              for group in client("XINFO", "GROUPS", key)]
    pending = [[(entry[0], entry[1], entry[3])
                for entry in client("XPENDING", key, group[0], "-", "+", 1000000)]
               for group in groups]
    ids = by_name(client("XINFO", "STREAM", key), b"last-generated-id", b"entries-added")
    return client("XRANGE", key, "-", "+"), ids, groups, pending


def read_value(client, key, kind):
    if kind == b"string":
        return client("GET", key)
    if kind == b"list":
        return client("LRANGE", key, 0, -1)
    if kind == b"set":
        return sorted(client("SMEMBERS", key))
    if kind == b"zset":
        flat = client("ZRANGE", key, 0, -1, "WITHSCORES")
        return list(zip(flat[::2], map(float, flat[1::2])))
    if kind == b"hash":
        flat = client("HGETALL", key)
        return sorted(zip(flat[::2], flat[1::2]))
    return read_stream(client, key)


def contents(client):
    """{(database, key): (type, expiry, value)}, and the function libraries. Keys that
    expire within a minute are left out, because two servers are not read at the same time."""
    found = {}
    for database in DATABASES:
        client("SELECT", database)
        for key in client("KEYS", "*"):
            kind, left_ms, expiry = client.pipeline(("TYPE", key), ("PTTL", key),
                                                    ("PEXPIRETIME", key))
            if left_ms == -1 or left_ms > 60000:
                expiry = left_ms != -1 if isinstance(expiry, Error) else expiry  # before Redis 7.0
                found[database, key] = (kind, expiry, read_value(client, key, kind))
    client("SELECT", 0)
    libraries = client("FUNCTION", "LIST", "WITHCODE")
    if not isinstance(libraries, Error):
        found.update({("library", library[1]): library[-1] for library in libraries})
    return found


def same_data(left, right, read=contents):
    """Compares the data of the servers of two clients, and returns the number of keys."""
    ours, theirs = read(left), read(right)
    different = [key for key in ours.keys() | theirs.keys() if ours.get(key) != theirs.get(key)]
    assert not different, f"{len(different)} keys differ:" + "".join(
        f"\n{key}\n  {shorten(ours.get(key))}\n  {shorten(theirs.get(key))}"
        for key in different[:3])
    return len(ours)
