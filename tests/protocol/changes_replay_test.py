"""Real Redis and Valkey servers execute what CHANGES delivers, and then have the data of Quoin.

The commands are those of differential.py, and newer ones that are made here.
"""

from contextlib import ExitStack

import pytest

import differential
from all_types import LIBRARY, read_value
from families._draw import member
from families.streams import entry_id, key as stream_key
from options import OPTIONS
from quoin import Server, same, shorten
from references import references
from resp import Error, to_bytes

pytestmark = [pytest.mark.quoin_only, pytest.mark.full, pytest.mark.modes(follower="soak")]

ROUNDS = 40 if OPTIONS.soak else 1
FAR_MS = 4102444800000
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


class Consumer:
    """Executes the changes of a Quoin server on real servers."""

    def __init__(self, server, targets):
        self.source = server.client()
        self.targets = targets  # {reference: client}
        self.position, _ = self.source("CHANGES", "NOW")
        self.names = set()

    def catch_up(self):
        end, _ = self.source("CHANGES", "NOW")
        while self.position < end:
            self.position, changes = self.source("CHANGES", self.position)
            self.names |= {words[0] for _, _, words in changes}
            requests = [request for _, database, words in changes
                        for request in (["SELECT", database], words)]
            for reference, client in self.targets.items():
                for request, reply in zip(requests, client.pipeline(*requests)):
                    assert not isinstance(reply, Error), (reference, shorten(request), reply)

    def check(self, what, has_field_expiry=False):
        self.catch_up()
        wanted = contents(self.source, has_field_expiry)
        for reference, client in self.targets.items():
            found = contents(client, has_field_expiry)
            for key in wanted.keys() | found.keys():
                assert wanted.get(key) == found.get(key), \
                    f"{what}, {key}\nQuoin: {wanted.get(key)}\n{reference}: {found.get(key)}"[:3000]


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


def start_targets(stack, is_wanted=lambda reference: reference.has_functions):
    return {reference: stack.enter_context(reference.server()).client()
            for reference in references() if is_wanted(reference)}


def run_case(server, consumer, seed, families, makers):
    """The last commands of a case often delete its keys, so the data are compared twice."""
    draw = differential.Draw(seed, families, protocol=2)
    draw.makers += makers
    with server.client() as client:
        for _ in range(2):
            requests = [words for _, words in draw.case(400)
                        if to_bytes(words[3 if words[0] == "EVAL" else 0]).upper() not in SLOW]
            client.pipeline(*requests, ["RESET"])
            consumer.check(f"seed {seed}", makers is FIELD_EXPIRY_MAKERS)


def test_each_family_of_commands_gives_the_same_data():
    with ExitStack() as stack:
        server = stack.enter_context(Server())
        consumer = Consumer(server, start_targets(stack))
        names = [family.name for family in differential.FAMILIES] + ["streams"] * 2
        rounds = min(ROUNDS, 10) if OPTIONS.several_shards else ROUNDS
        for seed, name in enumerate(names * rounds):
            server.client()("FLUSHALL")
            run_case(server, consumer, seed, [name], OTHER_MAKERS)
        expected = b"SETRANGE RENAME LPOP LINSERT LREM SREM ZADD HSET XTRIM XCLAIM RESTORE FUNCTION"
        same(set(expected.split()) - consumer.names, set())


def test_fields_get_the_same_expiry():
    with ExitStack() as stack:
        server = stack.enter_context(Server())
        consumer = Consumer(server, start_targets(stack, lambda found: found.has_field_expiry))
        for seed in range(2 * ROUNDS):
            run_case(server, consumer, seed, ["hashes"], FIELD_EXPIRY_MAKERS)


def test_a_flush_of_several_shards_keeps_the_keys_that_were_written_after_it():
    keys = [*map(str, range(300)), "", "{}", "{a}", "{{a}}", "}{", "x{}{a}", b"\xff{\x00\xfe}"]
    with ExitStack() as stack:
        server = stack.enter_context(Server(shards=3))
        consumer = Consumer(server, start_targets(stack))
        client = server.client()
        for flush in ("FLUSHDB", "FLUSHALL"):
            for database in (0, 15):
                client.pipeline(("SELECT", database), *[("RPUSH", key, flush) for key in keys])
            client.pipeline((flush,), *[("RPUSH", key, "later") for key in keys[::20]])
            consumer.check(flush)


def test_a_function_can_move_to_another_library():
    def library(name, function):
        return f"#!lua name={name}\nredis.register_function('{function}', function() end)"

    with ExitStack() as stack:
        server = stack.enter_context(Server())
        consumer = Consumer(server, start_targets(stack))
        client = server.client()
        for policy in ("REPLACE", "FLUSH"):
            dumps = []
            for first, second in ("fg", "gf"):
                client.pipeline(("FUNCTION", "FLUSH"), ("FUNCTION", "LOAD", library("a", first)),
                                ("FUNCTION", "LOAD", library("b", second)))
                dumps.append(client("FUNCTION", "DUMP"))
            same(client("FUNCTION", "RESTORE", dumps[0], policy), b"OK")
            consumer.check(policy)
