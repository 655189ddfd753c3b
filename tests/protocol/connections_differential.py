#!/usr/bin/env python3
"""Several connections at once, at a reference (differential.py) and at Quoin: each connection
receives the same replies, messages and invalidations at the same steps.

    connections_differential.py [--cases N] [--seed S] [--case K | --first-case K] [--protocol 2|3]

A case is a sequence of random requests of four connections: subscriptions and messages, keyspace
events, transactions with WATCH, CLIENT TRACKING, CLIENT REPLY, KILL and LIST, MONITOR, RESET and
HELLO, requests that wait for keys, and all of this in scripts and functions. sessions/draw.py makes
the requests, sessions/talk.py sends them to both servers, and sessions/compare.py compares what
every connection receives.

Each step is complete before the next one begins. A difference is shrunk to the steps that cause it,
and a line is printed that replays its case. Differences on purpose are listed in sessions/known.py,
each with a narrow condition and with a case that proves it exists.

soak-timeout: 7200
"""

import argparse
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from differential import Pair, show  # noqa: E402
from quoin import OPTIONS_REST, Server  # noqa: E402
from resp import ConnectionClosed  # noqa: E402
from sessions.draw import Draw  # noqa: E402
from sessions.known import KNOWN  # noqa: E402
from sessions.talk import PATIENCE, Talk  # noqa: E402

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


def run_cases(sessions, options):
    """None, or the description of the first difference."""
    cases = range(options.first_case, options.cases)
    for case in [options.case] if options.case is not None else cases:
        steps = Draw(f"{options.seed}:{case}", options.protocol).case()
        found = sessions.difference(steps)
        if found:
            shortest = sessions.shrink(steps[:found[0] + 1])
            again = sessions.difference(shortest)
            steps, found = (shortest, again) if again else (steps, found)
            protocol = f" --protocol {options.protocol}" if options.protocol else ""
            return show(steps, *found,
                        f"{sys.argv[0]} --seed {options.seed} --case {case}{protocol}")
    return None


def known_difference_exists(sessions, text):
    """Whether the steps still differ where the table of known differences is not consulted."""
    blanks = str.maketrans("~|", " \n")
    steps = [[word.translate(blanks) for word in step.split()] for step in text.split("; ")]
    steps = [(int(who), words) for who, *words in steps]
    with Talk(sessions.redis, sessions.quoin, SHRINKING_PATIENCE, forgives=False) as talk:
        return talk.first_difference(steps) is not None


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--cases", type=int, default=300)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--case", type=int, help="this case only")
    parser.add_argument("--first-case", type=int, default=0, help="continue a run at this case")
    parser.add_argument("--protocol", type=int, choices=[2, 3],
                        help="all connections begin with this RESP; else it is drawn for each")
    parser.add_argument("--with-itself", action="store_true",
                        help="the reference against a second one: must find nothing")
    options = parser.parse_args(OPTIONS_REST)
    print(f"1..{1 + len(KNOWN)}")
    failures = 0
    with Server(target="redis") as redis, \
            Server(target="redis" if options.with_itself else "quoin", appendfsync="no") as quoin:
        sessions = Sessions(redis, quoin)
        begin = time.monotonic()
        difference = run_cases(sessions, options)
        print(f"{'not ok' if difference else 'ok'} 1 - connections_differential_{options.cases}"
              f"_cases_of_seed_{options.seed}_are_answered_alike"
              f"  [{time.monotonic() - begin:.0f} s]")
        if difference:
            print(difference)
            failures += 1
        for number, (steps, why) in enumerate(KNOWN, 2):
            good = known_difference_exists(sessions, steps)
            failures += not good
            print(f"{'ok' if good else 'not ok'} {number} - connections_differential_known: "
                  f"{steps}: {why}")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
