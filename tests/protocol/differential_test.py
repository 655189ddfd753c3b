"""Random commands to the reference and to Quoin: the replies must be equal (differential.py).

In the mode `paged`, Quoin has nearly no memory, and loads each collection in pages of four
elements. With --target redis, the reference is compared with itself, which must find nothing.
"""

import random

import pytest

from differential import CASE_COMMANDS, FAMILIES, KNOWN, Draw, Pair
from families import _valkey
from options import OPTIONS
from quoin import IS_OLD_REFERENCE, Server
from resp import typed

pytestmark = pytest.mark.modes(memory_only="full", paged="first")

FIRST_CASES = {"direct": 30, "paged": 5}
MORE_CASES = {"direct": 170, "paged": 15, "memory_only": 60, "follower": 60, "shards": 25,
              "remote": 25}


@pytest.fixture(scope="module")
def shared_directives(mode):
    """With so little memory, pages leave it after each use."""
    return {"appendfsync": "no", **({"maxmemory": "1kb"} if mode == "paged" else {})}


@pytest.fixture
def pair(server):
    with Server(target="redis") as redis:
        yield Pair(redis, server)


def compare(pair, count, label):
    pair.compare(count, lambda seed: Draw(f"{label}{seed}").case(CASE_COMMANDS))
    if OPTIONS.paged:
        assert pair.quoin.info()["page_faults"] != "0", "no page was loaded"


@pytest.mark.modes(follower=None, shards=None, memory_only=None)
def test_random_commands_are_answered_alike(pair, mode):
    compare(pair, FIRST_CASES[mode], "first ")


@pytest.mark.full
@pytest.mark.modes(direct="soak", memory_only="soak", paged="soak")
def test_many_more_random_commands_are_answered_alike(pair, mode):
    compare(pair, MORE_CASES[mode] * (9 if OPTIONS.soak else 1), "")


@pytest.mark.soak
@pytest.mark.modes(follower=None, shards=None, memory_only=None, paged=None)
def test_the_commands_of_one_family_are_answered_alike(pair):
    family = random.choice(FAMILIES).name
    pair.compare(100, lambda seed: Draw(seed, [family]).case(CASE_COMMANDS))


@pytest.mark.quoin_only
@pytest.mark.modes(paged=None)  # Several of them need the small encodings.
def test_each_known_difference_exists(pair):
    def last_reply(server, requests):
        with server.client() as client:
            client("FLUSHALL")
            return [client(*request.split()) for request in requests.split(";")][-1]
    known = KNOWN + [row for family in FAMILIES for row in family.known]
    wrong = []
    for requests, *replies, why in known + ([] if IS_OLD_REFERENCE else _valkey.KNOWN):
        found = [last_reply(server, requests) for server in (pair.redis, pair.quoin)]
        wrong += [f"{requests}: {why}: found {found}"] * (typed(found) != typed(replies))
    assert not wrong, "\n".join(wrong)
