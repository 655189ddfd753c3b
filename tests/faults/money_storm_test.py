"""Money and coins move between 16 shards, while nodes are killed and frozen, and leaders change.

Each request is atomic and takes effect once (L8, L13). Readers and backups always find the sum of
the money, and each coin once (L15). Clients of surviving nodes get no error. At the end each
account has exactly the balance that the acknowledged transfers give it, and no node has a lock, a
participant or a decision.
"""

import pytest

from bank import PATIENCE, SHARDS, Bank
from cluster import Cluster
from options import OPTIONS
from storm import freeze, kill_briefly, nemesis, transfer

FAULTS = 80 if OPTIONS.soak else 4


@pytest.mark.first
def test_each_transfer_counts_once_and_all_readers_find_the_sum():
    with Cluster(3, shards=SHARDS, forward_timeout=PATIENCE * 1000 // 2) as cluster, \
            Bank(cluster) as bank:
        nemesis(cluster, bank, [transfer, kill_briefly, freeze, bank.kill_and_back_up], FAULTS)
