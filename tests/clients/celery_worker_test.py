"""Celery with the server as message broker and as store of the results.

The worker and its clients run under Debian's own Python, for which python3-celery is installed.
"""

import os

import pytest

from programs import Background, holding_file
from quoin import wait_for

pytestmark = pytest.mark.modes(shards="soak")

PROCESSES = 2


def python(server, *words):
    return Background("/usr/bin/python3", *words, PORT=server.port)


def worker(server):
    return python(server, "-m", "celery", "-A", "celery_tasks", "worker", "-c", PROCESSES)


def call(server, function, *words):
    with python(server, "celery_client.py", function, *words) as client:
        client.wait()


def test_tasks_return_results(server, r):
    with worker(server):
        call(server, "check_results")
        call(server, "check_failures_and_delays")


def test_no_acknowledged_task_is_lost_when_the_server_is_killed(server, r):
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
