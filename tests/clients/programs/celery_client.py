"""The client side of celery_worker_test.py: `celery_client.py FUNCTION ARGUMENT...` with the
environment variable PORT. The function starts tasks, and checks their results.
"""

import sys
import time

from celery import chain, chord, group

from celery_tasks import (add, app, fails, hold_while_file_exists, succeeds_at_the_third_attempt,
                          total)

SECONDS = 30


def same(found, expected):
    assert found == expected, f"found {found}, expected {expected}"


def results(*started):
    return [result.get(timeout=SECONDS) for result in started]


def check_results():
    numbers = range(100)
    same(results(*[add.delay(number, 1) for number in numbers]), list(range(1, 101)))
    same(results(chord((add.s(number, number) for number in numbers), total.s()).delay(),
                 chain(add.s(1, 2), add.s(3), add.s(4)).delay(),
                 group(add.s(number, 0) for number in range(5)).delay()),
         [9900, 10, [0, 1, 2, 3, 4]])


def check_failures_and_delays():
    begin = time.monotonic()
    late = add.apply_async((1, 1), countdown=0.5)
    same(results(succeeds_at_the_third_attempt.delay(), late), [2, 2])
    same(time.monotonic() - begin >= 0.5, True)
    failure = fails.delay()
    same((repr(failure.get(timeout=SECONDS, propagate=False)), failure.state),
         ("ValueError('broken')", "FAILURE"))
    same([list(answer.values()) for answer in app.control.ping(timeout=1)], [[{"ok": "pong"}]])


def hold(path, processes):
    """Occupies the processes of the worker until the file is deleted."""
    for _ in range(int(processes)):
        hold_while_file_exists.delay(path)


def check_many(count):
    """The server may be killed meanwhile. Celery enqueues a task again if there was no reply."""
    numbers = range(int(count))
    same(results(*[add.delay(number, 0) for number in numbers]), list(numbers))


globals()[sys.argv[1]](*sys.argv[2:])
