"""All features at the same time. A seed determines a configuration, and what many clients send to
all nodes: commands of the server's own table, with extreme values. Meanwhile leaders change, and
nodes are killed, frozen and stopped.

No node may crash or hang. Each request gets one well-formed reply, and no plain client is
redirected. A refused write changes nothing, an acknowledged one is not lost, and ONCE executes
once. At the end all nodes have the same data, and stop cleanly. The parts are in meeting/.

A seed repeats the configuration and the draws, but not the order in which the requests of different
clients arrive. A round that fails leaves its logs and last requests in build/failures/.

With several shards, most keys have no hash tag. So these options test transactions over shards:
--directive nodes=3 --directive shards=16 --directive cluster-enabled=no

MEET_PATIENCE in the environment sets the seconds after which a request counts as hanging.
"""

import pytest

from meeting import reach, tables
from meeting.rounds import Round
from options import OPTIONS

pytestmark = pytest.mark.sanitizers("asan", "tsan")

# Together these have one, two and three nodes, one and several shards, and every main feature.
ROUNDS = [pytest.param(4, marks=pytest.mark.first), 6, 8, 12, 17, 20]


def test_nearly_all_commands_of_the_table_succeed_with_drawn_arguments():
    """Otherwise the rounds would only test how arguments are checked. Some commands always fail on
    a single node, such as CLUSTER MEET."""
    commands = tables.load().commands
    left = reach.commands_that_never_succeed()
    print(f"of {len(commands)} commands, these have never succeeded: {' '.join(left)}")
    assert len(left) < len(commands) / 8


@pytest.mark.parametrize("number", ROUNDS)
def test_nothing_crashes_hangs_or_breaks_a_promise(number):
    directives = {"io-threads": "3"} if OPTIONS.variant == "tsan" else {}
    directives |= dict(pair.split("=", 1) for pair in OPTIONS.directives)
    one = Round(number + 100 * (OPTIONS.seed - 1), 15 if OPTIONS.soak else 4, directives)
    one.run()
    sent, succeeded = one.total("sent"), one.total("succeeded")
    print(f"{one.describe()}\n{sent.total()} requests of {len(sent)} commands, "
          f"{succeeded.total()} without an error; errors: {one.total('errors').most_common(20)}")
