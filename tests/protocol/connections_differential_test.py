"""Several connections at once, at a reference (differential.py) and at Quoin: each connection
receives the same replies, messages and invalidations at the same steps.

A case is a sequence of random requests of four connections: subscriptions and messages, keyspace
events, transactions with WATCH, CLIENT TRACKING, CLIENT REPLY, KILL and LIST, MONITOR, RESET and
HELLO, requests that wait for keys, and all of this in scripts and functions. sessions/draw.py makes
the requests, sessions/talk.py sends them to both servers, and sessions/compare.py compares what
every connection receives.

Each step is complete before the next one begins. A difference is shrunk to the steps that cause it,
and printed with the options that repeat it. Differences on purpose are listed in sessions/known.py,
each with a narrow condition and with a case that proves it exists.
"""

import pytest

from differential import Pair
from options import OPTIONS
from quoin import Server, same
from resp import ConnectionClosed
from sessions.draw import Draw
from sessions.known import demanded
from sessions.talk import PATIENCE, Talk

pytestmark = pytest.mark.modes(follower="soak", shards="soak")

SHRINKING_PATIENCE = 0.3


class Sessions(Pair):
    """differential.Pair, which shrinks, over steps of several connections."""

    def __init__(self, redis, quoin):
        super().__init__(redis, quoin)
        self.patience = PATIENCE

    def difference(self, steps):
        try:
            with Talk(self.redis, self.quoin, self.patience) as talk:
                return talk.first_difference(steps)
        except (ConnectionClosed, ConnectionError):
            return len(steps) - 1, "the connections stay open", self.last_words()

    def shrink(self, steps, seconds=60):
        """While a server is given little time, a late message may look like a difference. The
        caller repeats the shortest sequence with the usual time."""
        self.patience = SHRINKING_PATIENCE
        try:
            return super().shrink(steps, seconds)
        finally:
            self.patience = PATIENCE


def known_difference_exists(sessions, text):
    """Whether the steps still differ where the table of known differences is not consulted."""
    blanks = str.maketrans("~|", " \n")
    steps = [[word.translate(blanks) for word in step.split()] for step in text.split("; ")]
    steps = [(int(who), words) for who, *words in steps]
    with Talk(sessions.redis, sessions.quoin, SHRINKING_PATIENCE, forgives=False) as talk:
        return talk.first_difference(steps) is not None


@pytest.fixture
def sessions():
    with Server(target="redis") as redis, Server(appendfsync="no") as quoin:
        yield Sessions(redis, quoin)


@pytest.mark.full
def test_several_connections_receive_the_same(sessions):
    count = 100 if OPTIONS.via_follower else 300
    sessions.compare(count * (5 if OPTIONS.soak else 1), lambda seed: Draw(seed).case())


@pytest.mark.quoin_only
@pytest.mark.full
def test_each_known_difference_exists(sessions):
    same([f"{steps}: {why}" for steps, why in demanded()
          if not known_difference_exists(sessions, steps)], [])
