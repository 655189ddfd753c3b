#!/usr/bin/python3
"""RQ executes Python functions that are queued in the server.

Runs under Debian's own Python, for which python3-rq is installed.
"""

from datetime import timedelta

import redis

from programs import run
from quoin import same


def work(server, *words):
    """Executes the jobs of the queues high and low, in this order, until both are empty."""
    run("/usr/bin/python3", "-m", "rq.cli", "worker", "--burst", "--url",
        f"redis://127.0.0.1:{server.port}", *words, "high", "low")


def test_jobs_run_once_and_failed_jobs_are_repeated(server, r):
    from rq import Queue, Retry  # Only `make test-full` installs it, but each tier reads this file.
    connection = redis.Redis(port=server.port)
    high, low = Queue("high", connection=connection), Queue("low", connection=connection)
    last = low.enqueue("rq_tasks.count", "last")
    jobs = [high.enqueue("rq_tasks.count", number) for number in range(20)]
    hard = high.enqueue("rq_tasks.fail_twice", "hard", retry=Retry(max=3))
    broken = high.enqueue("rq_tasks.fail")
    after = low.enqueue("rq_tasks.count", "after", depends_on=[last, hard])
    never = low.enqueue("rq_tasks.count", "never", depends_on=broken)
    late = low.enqueue_in(timedelta(seconds=0), "rq_tasks.count", "late")
    work(server, "--with-scheduler")
    same([job.result for job in [*jobs, last, after, late, hard]], [1] * 23 + [3])
    same((broken.get_status(), "ValueError: broken" in broken.exc_info), ("failed", True))
    same((never.get_status(), high.failed_job_registry.get_job_ids()), ("deferred", [broken.id]))
    same((len(high), len(low), high.finished_job_registry.count), (0, 0, 21))
