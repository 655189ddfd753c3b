"""Jobs of rq_worker_test.py."""

import redis
from rq import get_current_job


def count(name):
    """How often this job was executed; the return value is the result of the job."""
    return get_current_job().connection.hincrby("runs", name, 1)


def fail_twice(name):
    runs = count(name)
    if runs < 3:
        raise redis.RedisError(f"attempt {runs}")
    return runs


def fail():
    raise ValueError("broken")
