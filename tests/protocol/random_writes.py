"""For tests that copy the effects of random commands to another server: further makers for a Draw
of differential.py, and a reader of all data."""

from all_types import FAR_MS, LIBRARY, read_value
from families._draw import member
from families.streams import entry_id, key as stream_key
from resp import to_bytes

SLOW = {b"LCS", b"BLPOP", b"BRPOP", b"BLMOVE", b"BRPOPLPUSH", b"BLMPOP", b"BZPOPMIN", b"BZPOPMAX",
        b"BZMPOP", b"XREAD", b"WAIT"}


def references_of(d):
    return d.one(["KEEPREF", "DELREF", "ACKED"])


def fields(d):
    return ["FIELDS", 2, member(d), member(d)]


# Commands that Redis 7.0 lacks, that have random results, or that seldom find their elements.
OTHER_MAKERS = [
    lambda d: ["RPUSH", "list", *d.random.choices("abc", k=4)],
    lambda d: ["LINSERT", "list", d.one(["BEFORE", "AFTER"]), d.one("abc"), d.one("abc")],
    lambda d: ["LREM", "list", d.one([-2, 1, 0]), d.one("abc")],
    lambda d: ["SPOP", d.key(), d.one([1, 3, 200])],
    lambda d: ["XADD", stream_key(d), references_of(d), "MAXLEN", d.one([2, 9]), "*", "f", 1],
    lambda d: ["XDELEX", stream_key(d), references_of(d), "IDS", 1, entry_id(d)],
    lambda d: ["XREADGROUP", "GROUP", "g", "eve", "CLAIM", 0, "STREAMS", stream_key(d), ">"],
    lambda d: ["LMOVEM", d.key(), d.key(), "LEFT", "RIGHT", "COUNT", d.one([2, 500]), "BULK"],
    lambda d: ["HGETDEL", d.key(), *fields(d)],
    lambda d: ["FUNCTION", "LOAD", "REPLACE", LIBRARY.format(d.one("ab"), d.random.randrange(9))],
    lambda d: d.one([["FUNCTION", "DELETE", "a"], ["FUNCTION", "FLUSH"]]),
]

FIELD_EXPIRY_MAKERS = [
    lambda d: ["HPEXPIREAT", d.key(), d.one([1, FAR_MS, FAR_MS + 1]), *fields(d)],
    lambda d: ["HEXPIRE", d.key(), 100000, *fields(d)],
    lambda d: ["HPERSIST", d.key(), *fields(d)],
    lambda d: ["HSETEX", d.key(), *d.one([["KEEPTTL"], ["PXAT", FAR_MS]]), "FIELDS", 1, "a", 1],
]


def requests_of(draw, count):
    """For one connection, which they leave in its initial state."""
    return [words for _, words in draw.case(count)
            if to_bytes(words[3 if words[0] == "EVAL" else 0]).upper() not in SLOW] + [["RESET"]]


def by_name(flat):
    return dict(zip(flat[::2], flat[1::2]))


def stream_details(client, key):
    """What read_value leaves out: the highest deleted id, consumers and times of delivery."""
    info = by_name(client("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    return info[b"max-deleted-entry-id"], [
        (group[b"pending"], [by_name(consumer)[b"name"] for consumer in group[b"consumers"]])
        for group in map(by_name, info[b"groups"])]


def contents(client, has_field_expiry):
    found = {library[1]: library[-1] for library in client("FUNCTION", "LIST", "WITHCODE")}
    listed = client.pipeline(*[request for database in range(16)
                               for request in (("SELECT", database), ("KEYS", "*"))])
    for database, keys in enumerate(listed[1::2]):
        for key in keys:
            _, kind, expiry = client.pipeline(("SELECT", database), ("TYPE", key),
                                              ("PEXPIRETIME", key))
            value = read_value(client, key, kind)
            details = stream_details(client, key) if kind == b"stream" else None
            if kind == b"hash" and has_field_expiry:
                details = client("HPEXPIRETIME", key, "FIELDS", len(value), *dict(value))
            found[database, key] = (kind, expiry, value, details)
    return found
