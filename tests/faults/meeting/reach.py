"""Sends each command of the table to a single node, until it succeeds."""

import contextlib
import threading

from resp import Error

from . import tables
from .draw import FREQUENT, Draw, name_of, new_memories
from .settings import Configuration
from .stage import Stage
from .wire import CLOSED

ATTEMPTS = 30
DIRECTIVES = {"shards": 1, "cluster-enabled": "yes", "appendfsync": "no",
              "proto-max-bulk-len": "1mb"}


def commands_that_never_succeed():
    stage, is_over = Stage(Configuration(1, DIRECTIVES)), threading.Event()
    try:
        stage.start()
        threading.Thread(target=stage.look_after, args=(1, is_over.is_set), daemon=True).start()
        draw = Draw(0, tables.load(), stage.ports, new_memories())
        draw.extreme_share = 0
        left = list(draw.tables.commands)
        for _ in range(ATTEMPTS):
            for name in FREQUENT:  # These create what the others need.
                succeeds(stage, draw, name)
            left = [name for name in left if not succeeds(stage, draw, name)]
        stage.check_node(1)
        return left
    finally:
        is_over.set()
        stage.delete()


def succeeds(stage, draw, name):
    request = draw.request(draw.tables.commands[name])
    assert name_of(request, draw.tables) == name
    with contextlib.suppress(*CLOSED), stage.visit(1) as wire:
        replies = wire.exchange_until_fence([request], may_stay_muted=True)
        if replies:
            draw.remember(request, replies[0])
        return not any(isinstance(reply, Error) for reply in replies)
    return False
