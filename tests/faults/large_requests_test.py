"""Requests with very many keys neither end nor hang a node."""

import contextlib
import signal

import pytest

from quoin import Server, ask, flush, same

ABSENT = [f"absent{n}" for n in range(7000)]
DELETE_ALL = "return redis.call('DEL', unpack(ARGV))"


@pytest.mark.first
def test_a_long_command_finds_a_cold_key_that_other_clients_are_loading():
    with Server(maxmemory="4mb") as server, contextlib.ExitStack() as stack:
        writer, *readers = [stack.enter_context(server.client()) for _ in range(5)]
        for first in range(0, 2000, 100):
            writer.pipeline(*[("SET", n, "x" * 10000) for n in range(first, first + 100)])
        flush(writer)
        requests = [lambda keys: (["DEL", *keys, *ABSENT], 100),
                    lambda keys: (["EVAL", DELETE_ALL, 0, *keys, *ABSENT], 100),
                    lambda keys: (["MSET", *[word for key in (*keys, *ABSENT)
                                             for word in (key, 1)]], b"OK")]
        for number in range(9):
            keys = range(100 * number, 100 * number + 100)
            request, expected = requests[number // 3](keys)
            server.process.send_signal(signal.SIGSTOP)  # All requests arrive in the same turn.
            for at, key in enumerate(keys):
                readers[at % len(readers)].send("GET", key)
            writer.send(*request)
            server.process.send_signal(signal.SIGCONT)
            same(writer.read(), expected)
            for at in range(len(keys)):
                assert readers[at % len(readers)].read() in (b"x" * 10000, b"1", None)


def test_a_transaction_may_have_more_keys_than_a_node_has_locks():
    with Server(shards=16) as server, server.client() as r:
        ask(r, "MSET 1 v 1199999 v", "OK")
        same(r("EXISTS", *range(1200000)), 2)
