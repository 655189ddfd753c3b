"""Real Redis and Valkey servers execute what CHANGES delivers, and then have the data of Quoin.

The commands are those of differential.py, and the newer ones of random_writes.py.
"""

from contextlib import ExitStack

import pytest

import differential
from options import OPTIONS
from quoin import Server, same, shorten
from random_writes import FIELD_EXPIRY_MAKERS, OTHER_MAKERS, contents, requests_of
from references import references
from resp import Error

pytestmark = [pytest.mark.quoin_only, pytest.mark.full, pytest.mark.modes(follower="soak")]

ROUNDS = 40 if OPTIONS.soak else 1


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


def start_targets(stack, is_wanted=lambda reference: reference.has_functions):
    return {reference: stack.enter_context(reference.server()).client()
            for reference in references() if is_wanted(reference)}


def run_case(server, consumer, seed, families, makers):
    """The last commands of a case often delete its keys, so the data are compared twice."""
    draw = differential.Draw(seed, families, protocol=2)
    draw.makers += makers
    with server.client() as client:
        for _ in range(2):
            client.pipeline(*requests_of(draw, 400))
            consumer.check(f"seed {seed}", makers is FIELD_EXPIRY_MAKERS)


@pytest.mark.modes(shards="soak")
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
