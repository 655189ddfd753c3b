#!/usr/bin/env python3
"""The client library node-redis; see programs/node_redis.mjs."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from nodes import Nodes  # noqa: E402
from programs import balanced_cluster, node_tests, run_node  # noqa: E402
from quoin import main, test  # noqa: E402

node_tests("node_redis.mjs")


@test(only="quoin")
def keys_of_all_slots_in_a_cluster(_):
    with balanced_cluster() as nodes:
        ports = [nodes.port(number) for number in nodes.running()]
        run_node("node_redis.mjs", "keys_of_all_slots_in_a_cluster", *ports)


@test(only="quoin")
def a_caching_client_of_a_follower_reads_its_own_writes(_):
    with Nodes(3, **{"cluster-enabled": "no"}) as nodes:
        follower = next(number for number in nodes.running() if number != nodes.leader())
        run_node("node_redis.mjs", "a_caching_client_reads_its_own_writes", nodes.port(follower))


if __name__ == "__main__":
    main()
