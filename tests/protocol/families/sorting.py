"""SORT with patterns on lists, sets and sorted sets; RESTORE of invalid payloads."""

from families import Undefined, both_lists, same, unordered
from families._draw import member, members, score

WEIGHTS = [b"w:%d" % i for i in range(6)] + [b"w:a", b"w:b"]
HASHES = [b"o:%d" % i for i in range(6)]
ORDERED = ["ordered:list", "ordered:zset"]  # No other command makes sets of these keys.


def options(d):
    """BY and ALPHA are not combined, because elements with equal weights are in any order."""
    chosen = d.some([["ASC"], ["DESC"], ["ALPHA"], ["ALPHA"],
                     ["LIMIT", d.one([0, 1, -1, 5]), d.one([0, 2, 10, -1])],
                     ["BY", d.one(["w:*", "o:*->weight", "nosort", "*", "x*y"])],
                     ["GET", d.one(["#", "w:*", "o:*->name", "nostar"])], ["GET", "#"], ["FOO"]], 4)
    return [word for word in chosen if word != "ALPHA"] if "BY" in chosen else chosen


def key_and_options(d):
    """A part of an unsorted set may have any of its members. So such a request gets a list or a
    sorted set, and so do half of the other unsorted ones, whose order is then compared."""
    chosen = options(d)
    needs_order = "nosort" in chosen and ("LIMIT" in chosen or d.chance(0.5))
    return [d.one(ORDERED) if needs_order else d.key()] + chosen


def unsorted(d):
    part = ["LIMIT", d.one([0, 1, -1, 5]), d.one([0, 2, 10, -1])]
    return ["SORT", d.one(ORDERED), "BY", "nosort"] + d.some([part, ["DESC"], ["BY", "w:*"]])


def fill_ordered(d):
    if d.chance(0.5):
        return ["RPUSH", ORDERED[0]] + members(d, 8)
    return ["ZADD", ORDERED[1]] + [word for one in members(d, 8)
                                   for word in (d.random.randint(0, 3), one)]


def sorted_alike(words, left, right):
    """Unsorted results of sets are in any order. redis-server 7.0 attributes the overflow of an
    earlier command (ZADD k 1e5000 m) to a weight, although all weights are small here."""
    if left == b"ERR One or more scores can't be converted into double" != right:
        raise Undefined
    if is_unsorted(words) and words[1] not in ORDERED:
        return unordered(words, left, right)
    if "ALPHA" in words and both_lists(left, right):
        return same(until_zero_byte(left), until_zero_byte(right))
    return same(left, right)


def is_unsorted(words):
    return any(word == "BY" and "*" not in str(after) for word, after in zip(words, words[1:]))


def until_zero_byte(elements):
    """To the reference, texts are equal if they differ only behind a zero byte (see KNOWN)."""
    return [one.partition(b"\0")[0] if isinstance(one, bytes) else one for one in elements]


def payload(d):
    """Zero bytes have a valid checksum. The reference reads a value and ignores the rest."""
    found = member(d)
    return "x" if isinstance(found, bytes) and found.startswith(bytes(9)) else found


MAKERS = [
    lambda d: ["RPUSH", d.key()] + [d.random.randint(0, 5) for _ in range(d.random.randint(1, 8))],
    lambda d: ["SADD", d.key()] + [d.random.randint(0, 5) for _ in range(4)],
    lambda d: ["ZADD", d.key()] + [word for _ in range(4)
                                   for word in (score(d), d.random.randint(0, 5))],
    lambda d: ["RPUSH", d.key()] + members(d),
    lambda d: ["SET", d.one(WEIGHTS), d.one([1, 2, 3, 10, -5, "1.5", "x", "b"])],
    lambda d: ["HSET", d.one(HASHES), d.one(["weight", "name"]), d.one([1, 2, 3, "x"])],
    lambda d: ["SORT"] + key_and_options(d),
    lambda d: ["SORT"] + key_and_options(d),
    lambda d: ["SORT_RO"] + key_and_options(d),
    fill_ordered, unsorted,
    lambda d: ["SORT", d.key()] + options(d) + ["STORE", d.key()],
    lambda d: ["SORT", d.key(), "BY", "w:*", "GET", "#", "GET", "w:*"],
    lambda d: ["RESTORE", d.key(), d.one([0, 1000000, -1, "x"]), payload(d)] +
    d.some([["REPLACE"], ["ABSTTL"], ["IDLETIME", d.one([1, -1])], ["FREQ", d.one([1, 256])],
            ["FOO"]], 2),
    lambda d: ["LRANGE", d.key(), 0, -1],
]

ALIKE = {"sort": sorted_alike, "sort_ro": sorted_alike}

KNOWN = [
    ("EVAL return(redis.call('RPUSH','k',string.char(0,2),string.char(0,1))) 0; SORT k ALPHA",
     [b"\0\2", b"\0\1"], [b"\0\1", b"\0\2"], "all bytes are compared, also behind a zero byte"),
]
