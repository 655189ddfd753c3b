#!/usr/bin/env python3
"""All features at the same time. A seed determines a configuration, and what many clients send to
all nodes: commands of the server's own table, with extreme values. Meanwhile leaders change, and
nodes are killed, frozen and stopped.

No node may crash or hang. Each request gets one well-formed reply, and no plain client is
redirected. A refused write changes nothing, an acknowledged one is not lost, and ONCE executes
once. At the end all nodes have the same data, and stop cleanly. The parts are in meeting/.

    --seeds LIST          the rounds, like 2,7,10:5 (five from 10 on). A seed repeats the
                          configuration and the draws, but not the order in which the requests of
                          different clients arrive
    --seconds N           of each round
    --minutes N           continues with the following seeds until so much time has passed
    --set NAME=VALUE      a directive for all rounds, or nodes=N
    --auditors N          clients that check values; with 0, only crashes and hangs are found
    --keep DIRECTORY      stores the logs and the last requests of each round that fails
    --verbose             prints the configuration and the errors of each round

With several shards, most keys have no hash tag. This is an hour of transactions over shards:
--minutes 60 --set nodes=3 --set shards=16 --set cluster-enabled=no

MEET_PATIENCE in the environment sets the seconds after which a request counts as hanging.

soak-timeout: 14400
"""

import argparse
import itertools
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
sys.dont_write_bytecode = True

from meeting import reach, tables  # noqa: E402
from meeting.rounds import Round  # noqa: E402
from quoin import OPTIONS_REST, main, test  # noqa: E402

# Together these have one, two and three nodes, one and several shards, and every main feature.
SHORT_SEEDS = "4,6,8,12,17,20"


def read_options():
    is_soak = bool(os.environ.get("QUOIN_SOAK"))
    parser = argparse.ArgumentParser()
    parser.add_argument("--seeds", default=str(int(time.time())) if is_soak else SHORT_SEEDS)
    parser.add_argument("--seconds", type=float, default=15 if is_soak else 4)
    parser.add_argument("--minutes", type=float, default=30 if is_soak else 0)
    parser.add_argument("--set", action="append", default=[])
    parser.add_argument("--auditors", type=int, default=2)
    parser.add_argument("--keep")
    parser.add_argument("--verbose", action="store_true")
    return parser.parse_args(OPTIONS_REST)


OPTIONS = read_options()


@test
def nearly_all_commands_of_the_table_succeed_with_drawn_arguments(_):
    """Otherwise the rounds would only test how arguments are checked. Some commands always fail on
    a single node, such as CLUSTER MEET."""
    commands = tables.load().commands
    left = reach.commands_that_never_succeed()
    comment(f"of {len(commands)} commands, these have never succeeded: {' '.join(left)}")
    assert len(left) < len(commands) / 8


@test
def nothing_crashes_hangs_or_breaks_a_promise(_):
    failed = [seed for seed in seeds() if not passes(Round(seed, OPTIONS))]
    assert not failed, f"these seeds have failed: {failed}"


def seeds():
    end = time.monotonic() + 60 * OPTIONS.minutes
    for part in OPTIONS.seeds.split(","):
        first, _, count = part.partition(":")
        following = int(first) + int(count or 1)
        yield from range(int(first), following)
    yield from itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(following))


def passes(one):
    start = time.monotonic()
    try:
        one.run()
    except AssertionError as error:
        again = f"{sys.argv[0]} --only crashes --seeds {one.seed}:1 --seconds {OPTIONS.seconds:g}"
        again += "".join(f" --set {pair}" for pair in OPTIONS.set)
        comment(f"FAILED after {time.monotonic() - start:.1f} s, {error}\nto repeat: {again}")
        return False
    sent, succeeded = one.total("sent"), one.total("succeeded")
    comment(f"seed {one.seed}: {sent.total()} requests of {len(sent)} commands, "
            f"{succeeded.total()} without an error, {len(one.stage.events)} faults, "
            f"{time.monotonic() - start:.1f} s")
    if OPTIONS.verbose:
        comment(f"{one.describe()}\nerrors: {one.total('errors').most_common(20)}")
    return True


def comment(text):
    print("\n".join("# " + line for line in text.splitlines()), flush=True)


main()
