"""The work of a server's event loop in steps, which do not depend on the speed of the machine.

    with Server(counting=True) as server, server.client() as client:
        client("CONFIG", "RESETSTAT")
        ...
        assert longest_turn(client) <= TURN_STEPS

A step is one basic block of the sources, or 32 bytes that a library function or the kernel copies.
Only the server that `make build/counting/quoin-server` builds counts them (tests/counting/steps.c).
"""

from quoin import parse_info, same, wait_for

STEPS_PER_US = 250  # in the fields of INFO that otherwise have durations
# Work for each element of a value takes more steps than this if the value has 200,000 elements.
TURN_STEPS = 1_000_000


def longest_turn(client):
    """The most steps of one turn since CONFIG RESETSTAT."""
    return int(parse_info(client("INFO", "stats"))["eventloop_cpu_max"]) * STEPS_PER_US


def settle(client):
    """Returns when all changes are flushed. The flush begins at once, not after flush-age-ms."""
    def is_flushed():
        return parse_info(client("INFO", "persistence"))["unflushed_bytes"] == "0"
    if not is_flushed():
        _, age_ms = client("CONFIG", "GET", "flush-age-ms")
        same(client("CONFIG", "SET", "flush-age-ms", 1), b"OK")
        wait_for(is_flushed, 120, "the flush")
        same(client("CONFIG", "SET", "flush-age-ms", age_ms), b"OK")


def steps(client):
    """The steps of all complete turns since CONFIG RESETSTAT."""
    return int(parse_info(client("INFO", "stats"))["eventloop_duration_sum"]) * STEPS_PER_US
