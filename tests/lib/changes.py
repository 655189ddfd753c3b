"""Reads the change stream (conf/guide/changes.md)."""

import time

from quoin import ask
from resp import Error


def read_changes_until_end(client, position):
    """Returns the error that ends the change stream, or None if it reaches the present."""
    end = [b"SET", b"end", b"%d" % time.time_ns()]
    ask(client, end, "OK")
    while not isinstance(reply := client("CHANGES", position, "BLOCK", 0), Error):
        position, changes = reply
        if any(command == end for _, _, command in changes):
            return None
    return reply
