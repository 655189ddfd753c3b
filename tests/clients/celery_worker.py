#!/usr/bin/env python3
"""Celery with the server as message broker and as store of the results.

The worker and its clients run under Debian's own Python, for which python3-celery is installed.
"""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

from programs import Background, holding_file  # noqa: E402
from quoin import main, test, wait_for  # noqa: E402

PROCESSES = 2


def python(server, *words):
    return Background("/usr/bin/python3", *words, PORT=server.port)


def worker(server):
    return python(server, "-m", "celery", "-A", "celery_tasks", "worker", "-c", PROCESSES)


def call(server, function, *words):
    with python(server, "celery_client.py", function, *words) as client:
        client.wait()


@test
def tasks_return_results(server, r):
    with worker(server):
        call(server, "check_results")
        call(server, "check_failures_and_delays")


@test
def no_acknowledged_task_is_lost_when_the_server_is_killed(server, r):
    # BRPOP deletes a task before the worker has received it, so a lost reply is a lost task, with
    # any server. Therefore the worker is occupied when the server is killed, and requests no task.
    with holding_file() as path, worker(server):
        call(server, "hold", path, PROCESSES)
        wait_for(lambda: r("HLEN", "unacked") == PROCESSES, 20, "occupied processes")
        with python(server, "celery_client.py", "check_many", 300) as client:
            wait_for(lambda: r("LLEN", "celery") > 100, 20, "waiting tasks")
            server.restart(hard=True)
            os.unlink(path)
            client.wait()


if __name__ == "__main__":
    main()
