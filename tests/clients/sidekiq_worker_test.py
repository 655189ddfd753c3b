"""Sidekiq executes jobs that are stored in the server.
"""

import os

import pytest

from programs import Background, holding_file
from quoin import Server, same, wait_for

pytestmark = pytest.mark.modes(shards="soak")

THREADS = 2


def start(server, *words):
    # Without -W0, the libraries of Sidekiq write a warning for each request.
    return Background(*words, REDIS_URL=f"redis://127.0.0.1:{server.port}/0", RUBYOPT="-W0")


def worker(server):
    return start(server, "sidekiq", "-r", "./sidekiq_jobs.rb", "-c", THREADS, "-t", 1)


def producer(server, *words):
    return start(server, "ruby", "sidekiq_jobs.rb", *words)


def enqueue(server, job, *names):
    """Enqueues a job for each name, and returns the names that were acknowledged."""
    with producer(server, job, *names) as process:
        return process.wait().split()


def runs(r):
    """name -> how often its job was executed"""
    reply = r("HGETALL", "runs")
    return {name.decode(): int(count) for name, count in zip(reply[::2], reply[1::2])}


def has_failed(r, attempt):
    """Returns whether the job "hard" has failed in this attempt. `retry` makes jobs due until no
    failed job is left, so the next attempt may follow at once."""
    count = runs(r).get("hard", 0)
    return count > attempt or (count == attempt and r("ZCARD", "retry") == 1)


def test_jobs_run_once_and_failed_jobs_are_repeated(server, r):
    names = [f"job-{number}" for number in range(300)]
    expected = {**dict.fromkeys(names, 1), "late": 1, "hard": 3}
    with worker(server):
        enqueue(server, "later", "late")
        same(enqueue(server, "SucceedsAtTheThirdAttempt", "hard"), ["hard"])
        same(enqueue(server, "NeverSucceeds", "x"), ["x"])
        same(enqueue(server, "Count", *names), names)
        for attempt in (1, 2):
            wait_for(lambda: has_failed(r, attempt), 20, f"attempt {attempt}")
            enqueue(server, "retry")
        wait_for(lambda: runs(r) == expected, 20, "all jobs")
        wait_for(lambda: r("GET", "stat:processed") == b"305", what="the statistics")
    same((r("GET", "stat:failed"), r("ZCARD", "retry"), r("LLEN", "queue:default")), (b"3", 0, 0))


def test_no_acknowledged_job_is_lost_when_the_server_is_killed():
    # BRPOP deletes a job before the worker has received it, so a lost reply is a lost job, with any
    # server. Therefore the worker is occupied when the server is killed, and requests no job.
    names = [f"job-{number}" for number in range(600)]
    with Server() as server, holding_file() as path, worker(server), server.client() as r:
        enqueue(server, "HoldWhileFileExists", *[path] * THREADS)
        wait_for(lambda: r("GET", "holding") == b"%d" % THREADS, 20, "occupied threads")
        with producer(server, "Count", *names) as process:
            wait_for(lambda: r("LLEN", "queue:default") > 200, 20, "waiting jobs")
            server.restart(hard=True)
            os.unlink(path)
            acknowledged = set(process.wait().split())
        with server.client() as r2:
            wait_for(lambda: r2("LLEN", "queue:default") == 0, 20, "an empty queue")
            wait_for(lambda: acknowledged <= set(runs(r2)), 20, "all acknowledged jobs")
            same(set(runs(r2).values()), {1})
