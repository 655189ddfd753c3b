#!/usr/bin/env python3
"""Servers of socket.io exchange their messages through the server; see programs/socket_io.mjs.
"""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from programs import balanced_cluster, node_tests, run_node  # noqa: E402
from quoin import main, test  # noqa: E402

node_tests("socket_io.mjs")


@test(only="quoin")
def messages_are_exchanged_through_a_cluster(_):
    with balanced_cluster() as nodes:
        ports = [nodes.port(number) for number in nodes.running()]
        for name in ("sharded_adapter_in_a_cluster", "adapter_with_ioredis_in_a_cluster"):
            run_node("socket_io.mjs", name, *ports)


if __name__ == "__main__":
    main()
