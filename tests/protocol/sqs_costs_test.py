"""The work of the actions on messages does not grow with the queue.
With --soak, the large queues have a million messages or 100,000 groups."""

import math
import time

import pytest

from managing_queues import PATIENCE
from observing import plain
from options import OPTIONS
from queue_messages import Queue, entries
from quoin import Server, same, shard_of
from work import settle, steps

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(follower="soak", shards="soak")]

MESSAGES, GROUPS = (1_000_000, 100_000) if OPTIONS.soak else (10_000, 5_000)
FORWARDED_MAX = 200_000  # Three counting servers need too long for a million messages.
ROUNDS, SECONDS, BACKGROUND_SECONDS = 20, 1.5, 30
GROWTH_MAX = 2.5  # of the steps; the trees of a million rows have four levels instead of two


def fill(queue, count, members, receives):
    for first in range(0, count, 1000):
        batches = range(first, min(count, first + 1000), 10)
        plain(queue.client.pipeline(*[
            queue.request("SendMessageBatch", *entries(*[{"MessageBody": n, **members(n)}
                                                         for n in range(at, at + 10)]))
            for at in batches]))
        if receives:
            queue.client.pipeline(*[queue.request("ReceiveMessage", MaxNumberOfMessages=10,
                                                  InvocationId=at) for at in batches])


def measure_round(queue, counter, number, members):
    """The steps of one request of each kind."""
    before = steps(counter)
    queue.send(f"round {number}", **members(f"round-{number}"))
    [message] = queue.receive(1, InvocationId=f"round {number}")
    queue.hide(message, 2000)
    queue.depth()
    queue("PeekMessages", MaxNumberOfMessages=1, Offset=50)
    queue.delete(message)
    return steps(counter) - before


def least_steps(queue, counter, members, expected):
    """Of a round. With several shards, the fill leaves work in the background, which counts, too.
    So the rounds continue for a while, and longer as long as all exceed the `expected` steps."""
    rounds, idle, begin = [], [], time.monotonic()

    def may_have_background_work():
        seconds = SECONDS if min(rounds) - min(idle) <= expected else BACKGROUND_SECONDS
        return OPTIONS.several_shards and time.monotonic() < begin + seconds
    while len(rounds) < ROUNDS or may_have_background_work():
        idle.append(-steps(counter) + steps(counter))
        rounds.append(measure_round(queue, counter, len(rounds), members))
    return min(rounds) - min(idle)


def create_in_first_shard(client, fifo, attributes):
    """The leader of this shard counts the steps."""
    while shard_of((queue := Queue(client, fifo, **attributes)).name, OPTIONS.shards or 1) != 0:
        queue("DeleteQueue")
    return queue


def compare_sizes(server, large, fifo, members, receives, **attributes):
    large = min(large, FORWARDED_MAX) if server.companions else large
    with server.client(protocol=3, timeout=PATIENCE) as client, server.leader.client() as counter:
        found = []
        for count in (100, large):
            queue = create_in_first_shard(client, fifo, attributes)
            fill(queue, count, members, receives)
            same(sum(queue.depth()), count)
            settle(counter)

            def without_delay(name):
                return {**members(name), "DelaySeconds": 0}
            expected = GROWTH_MAX * found[0] if found else math.inf
            found.append(least_steps(queue, counter, without_delay, expected))
            queue("DeleteQueue")
        print(f"{found[0]} steps with 100 messages, {found[1]} with {large}")
        assert found[1] <= GROWTH_MAX * found[0]


@pytest.mark.full
def test_waiting_delayed_or_invisible_messages_make_no_request_slower():
    with Server(counting=True) as server:
        compare_sizes(server, MESSAGES, False, lambda _: {}, False)
        compare_sizes(server, MESSAGES, False, lambda _: {}, False, DelaySeconds=900)
        compare_sizes(server, MESSAGES, False, lambda _: {}, True)


@pytest.mark.full
def test_free_or_blocked_groups_make_no_request_slower():
    def own_group(name):
        return {"MessageGroupId": name}

    def one_group(name):
        return {"MessageGroupId": "one" if isinstance(name, int) else name}
    with Server(counting=True) as server:
        compare_sizes(server, GROUPS, True, own_group, False)
        compare_sizes(server, GROUPS, True, own_group, True)
        compare_sizes(server, GROUPS, True, one_group, True)
        compare_sizes(server, GROUPS, False, own_group, False)
