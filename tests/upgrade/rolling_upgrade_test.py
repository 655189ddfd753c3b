"""A cluster is upgraded to the next release (lib/rolling.py) while clients use it.
tests/faults/upgrades_test.py has the details of the cluster version."""

import pytest

import recorded
from observing import wait_for_finding
from quoin import same
from rolling import NEW, NEW_VERSION, OLD, OLD_VERSION, Load, form, program_of, wait_for_upgrade

pytestmark = pytest.mark.full


def test_a_cluster_is_upgraded_under_load_and_goes_back_halfway():
    """The log is short, so a node may need a snapshot of the other release after its restart. Any
    error fails the test, so requests must outlast the elections of a slow machine."""
    with form(OLD, OLD, OLD, shards=4, flush_bytes="64kb", log_tail="16kb",
              forward_timeout=60000) as nodes:
        recorded.write(nodes[1])
        with Load(nodes) as load:
            for number, release in ((3, NEW), (2, NEW), (3, OLD), (3, NEW)):
                load.restart(number, program_of(release))
                recorded.check(nodes[number])
            wait_for_upgrade([nodes[2], nodes[3]], OLD_VERSION, "old-node", 1)
            wait_for_finding(nodes[3], "mixed-versions", 1)
            load.restart(1, program_of(NEW))
            wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
            load.restart(3)
        recorded.check(*nodes.servers.values())
        for number in nodes.formed:
            same(nodes.raft(number)["links_frames_refused"], "0")
