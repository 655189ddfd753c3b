"""Tasks of celery_worker_test.py. The environment variable PORT is the port of the server."""

import os
import time

from celery import Celery

URL = f"redis://127.0.0.1:{os.environ['PORT']}"

app = Celery("tasks", broker=f"{URL}/0", backend=f"{URL}/1")
app.conf.update(
    broker_connection_max_retries=None,
    broker_transport_options={"visibility_timeout": 5},
    task_acks_late=True,
    task_publish_retry_policy={"max_retries": 100, "interval_max": 0.1},
    worker_prefetch_multiplier=1)


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True, max_retries=3)
def succeeds_at_the_third_attempt(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


@app.task
def fails():
    raise ValueError("broken")


@app.task
def hold_while_file_exists(path):
    """Occupies a process of the worker, so that the worker requests no other task."""
    while os.path.exists(path):
        time.sleep(0.01)
