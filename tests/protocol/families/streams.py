"""Streams with explicit ids, because ids from the clock differ. The lag of groups and the number of
entries read are not compared: valkey-server 8.0 and Redis 7.2.4 also count deleted entries.
tests/protocol/streams_test.py compares them with a model."""

from families import both_lists, pairs, same
from families._draw import count, member
from resp import Error

IDS = ["1-1", "1-2", "2-0", "2-5", "3", "3-1", "4-0", "5-5", "7-0", "10-1", "0-1", "20-0",
       "100-100"]
BAD_IDS = ["x", "", "1-", "-1", "1-x", "1-2-3", "18446744073709551616-0", "$", ">", "0-0", "0",
           "18446744073709551615-18446744073709551615"]
GROUPS = ["g", "h", "no such group"]
CONSUMERS = ["alice", "bob", ""]


def key(d):
    return d.one([b"s", b"t", b"s", b"t", b"u"]) if d.chance(0.95) else d.key()


def entry_id(d):
    return d.one(BAD_IDS) if d.chance(0.05) else d.one(IDS)


def new_id(d):
    if d.chance(0.1):
        return d.one(BAD_IDS + IDS + ["5-*", "1-*"])
    return f"{d.random.randint(1, 60)}-{d.random.randint(0, 3)}"


def bound(d):
    return d.one(["-", "+", "-", "+", "(1-1", "(3", "(x", "0"]) if d.chance(0.5) else entry_id(d)


def fields(d):
    if d.chance(0.7):
        return ["name", member(d), "age", d.random.randint(0, 99)]
    return [word for _ in range(d.random.randint(1, 4)) for word in (member(d), member(d))]


def trim(d):
    return d.one([["MAXLEN", d.one([0, 1, 3, 10, -1, "x"])], ["MAXLEN", "=", d.one([2, 5])],
                  ["MAXLEN", "~", d.one([1, 5, 100])], ["MINID", entry_id(d)],
                  ["MINID", "~", entry_id(d)], ["MAXLEN", "~", 1, "LIMIT", d.one([0, 10, -1, "x"])],
                  ["MAXLEN", 1, "LIMIT", 1], ["LIMIT", 1], ["MAXLEN"]])


def read(client, name):
    info = client("XINFO", "STREAM", name)
    info = dict(zip(info[::2], info[1::2]))
    groups = []
    for group in client("XINFO", "GROUPS", name):
        group = dict(zip(group[::2], group[1::2]))
        for miscounted in (b"consumers", b"entries-read", b"lag"):  # consumers: by 7.0
            group.pop(miscounted)
        pending = client("XPENDING", name, group[b"name"])
        listed = client("XPENDING", name, group[b"name"], "-", "+", 1000)
        groups.append([sorted(group.items()), pending,
                       [[item[0], item[1], item[3]] for item in listed]])
    return [client("XRANGE", name, "-", "+"), client("XREVRANGE", name, "+", "-"),
            [info[part] for part in (b"length", b"last-generated-id", b"max-deleted-entry-id",
                                     b"entries-added", b"recorded-first-entry-id", b"groups",
                                     b"first-entry", b"last-entry")], groups]


def pending(_words, left, right):
    """Idle times depend on the time of the request."""
    if both_lists(left, right) and left and isinstance(left[0], list):
        left = [[item[0], item[1], item[3]] for item in left]
        right = [[item[0], item[1], item[3]] for item in right]
    return same(left, right)


def info(words, left, right):
    """Ignores details of the representation in memory and idle times."""
    if not both_lists(left, right):
        return same(left, right)
    if str(words[1]).lower() == "stream":
        return same(*(described([reply]) for reply in (left, right)))
    return same(*(described(reply) for reply in (left, right)))


def described(items):
    """Returns streams, groups or consumers without the fields that may differ."""
    skipped = (b"radix-tree-keys", b"radix-tree-nodes", b"entries-read", b"lag", b"idle")
    return [[(name, value < 0 if name == b"inactive" else value)
             for name, value in pairs(item) if name not in skipped] for item in items]


def info_70(words, left, right):
    """Before 7.2, consumers were created later and had no field `inactive`."""
    kind = str(words[1]).lower() if len(words) > 1 else ""
    if kind in ("consumers", "groups") and both_lists(left, right):
        return not left or not right or left[0].__class__ is right[0].__class__
    return info(words, left, right)


MAKERS = [
    lambda d: ["XADD", key(d)] + d.some([["NOMKSTREAM"], trim(d)], 2) + [new_id(d)] + fields(d),
    lambda d: ["XADD", key(d), new_id(d)] + fields(d),
    lambda d: ["XADD", key(d), new_id(d)] + fields(d),
    lambda d: ["XADD", key(d), new_id(d)] + fields(d),
    lambda d: ["XLEN", key(d)],
    lambda d: [d.one(["XRANGE", "XREVRANGE"]), key(d), bound(d), bound(d)] +
    d.some([["COUNT", count(d)], ["FOO"]], 1),
    lambda d: ["XRANGE", key(d), "-", "+"],
    lambda d: ["XDEL", key(d)] + [entry_id(d) for _ in range(d.random.randint(1, 3))],
    lambda d: ["XDEL", key(d), f"{d.random.randint(1, 60)}-{d.random.randint(0, 3)}"],
    lambda d: ["XTRIM", key(d)] + trim(d),
    lambda d: ["XREAD"] + d.some([["COUNT", count(d)]], 1) + ["STREAMS", key(d), entry_id(d)],
    lambda d: ["XREAD", "STREAMS", key(d), key(d), entry_id(d)] + ([entry_id(d)] if d.chance(0.9)
                                                                   else []),
    lambda d: ["XREAD", "BLOCK", d.one([10, 10, -1, "x"]), "STREAMS", key(d), d.one(["$", "0"])],
    lambda d: ["XGROUP", "CREATE", key(d), d.one(GROUPS[:2]), d.one(["0", "$", "2-0", "x"])] +
    d.some([["MKSTREAM"], ["ENTRIESREAD", d.one([0, 3, -1, -2, "x"])], ["FOO"]], 2),
    lambda d: ["XGROUP", "CREATE", key(d), d.one(GROUPS[:2]), "0", "MKSTREAM"],
    lambda d: ["XGROUP", "SETID", key(d), d.one(GROUPS), d.one(["0", "$", "2-0", "-", "+"])] +
    d.some([["ENTRIESREAD", d.one([0, 3, -1])]], 1),
    lambda d: ["XGROUP", d.one(["CREATECONSUMER", "DELCONSUMER"]), key(d), d.one(GROUPS),
               d.one(CONSUMERS)],
    lambda d: ["XGROUP", "DESTROY", key(d), d.one(GROUPS)] if d.chance(0.3) else ["XLEN", key(d)],
    lambda d: ["XREADGROUP", "GROUP", d.one(GROUPS[:2]), d.one(CONSUMERS)] +
    d.some([["COUNT", count(d)], ["NOACK"]], 1) + ["STREAMS", key(d), d.one([">", ">", "0", "3-1",
                                                                            "x", "$"])],
    lambda d: ["XREADGROUP", "GROUP", d.one(GROUPS[:2]), d.one(CONSUMERS), "COUNT", 2, "STREAMS",
               key(d), ">"],
    lambda d: ["XACK", key(d), d.one(GROUPS)] +
    [f"{d.random.randint(1, 60)}-{d.random.randint(0, 3)}" for _ in range(3)],
    lambda d: ["XACK", key(d), d.one(GROUPS), entry_id(d)],
    lambda d: ["XPENDING", key(d), d.one(GROUPS)],
    lambda d: ["XPENDING", key(d), d.one(GROUPS)] + d.some([["IDLE", d.one([0, "x"])]], 1) +
    [bound(d), bound(d), count(d)] + d.some([[d.one(CONSUMERS)]], 1),
    lambda d: ["XCLAIM", key(d), d.one(GROUPS), d.one(CONSUMERS), d.one([0, 0, 100000, "x"])] +
    [f"{d.random.randint(1, 60)}-{d.random.randint(0, 3)}" for _ in range(4)] +
    d.some([["JUSTID"], ["FORCE"], ["RETRYCOUNT", d.one([5, "x"])], ["IDLE", 1000], ["FOO"],
            ["LASTID", "3-1"]], 2),
    lambda d: ["XAUTOCLAIM", key(d), d.one(GROUPS), d.one(CONSUMERS), d.one([0, 0, 100000, "x"]),
               bound(d)] + d.some([["COUNT", d.one([1, 2, 100, 0, "x"])], ["JUSTID"]], 2),
    lambda d: ["XINFO", "STREAM", key(d)],
    lambda d: ["XINFO", "GROUPS", key(d)],
    lambda d: ["XINFO", "CONSUMERS", key(d), d.one(GROUPS)],
    lambda d: ["XREADGROUP", "GROUP", d.one(GROUPS[:2]), d.one(CONSUMERS), "BLOCK", 1] +
    d.some([["NOACK"]], 1) + ["STREAMS", key(d), key(d), ">", ">"],
    lambda d: ["XSETID", key(d), entry_id(d)] +
    d.some([["ENTRIESADDED", d.one([0, 5, 100, -1])], ["MAXDELETEDID", entry_id(d)]], 2)
    if d.chance(0.2) else ["XLEN", key(d)],
    lambda d: ["COPY", key(d), key(d), "REPLACE"],
]


def reads(_words, left, right):
    """The error text for unbalanced lists has changed in 7.2."""
    both = isinstance(left, Error) and isinstance(right, Error)
    return (both and left.startswith(b"ERR Unbalanced") and right.startswith(b"ERR Unbalanced")) \
        or same(left, right)


def group(words, left, right):
    """Since 7.2, a read creates the consumer even if there are no entries."""
    if len(words) > 1 and str(words[1]).lower() == "createconsumer" and isinstance(left, int):
        return isinstance(right, int)
    return same(left, right)


READERS = {"stream": read}

ALIKE = {"xpending": pending, "xinfo": info}
ALIKE_70 = {"xinfo": info_70, "xread": reads, "xreadgroup": reads, "xgroup": group}
