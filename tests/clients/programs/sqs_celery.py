"""For sqs_sdks_test.py: sends argv[1] tasks by Celery's transport for SQS, and executes them."""

import os
import sys
import urllib.parse

import boto3
from celery import Celery

ENDPOINT = os.environ["ENDPOINT"]
KEY = ":".join(urllib.parse.quote(os.environ[name], safe="")
               for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))

app = Celery("tasks", broker=ENDPOINT.replace("http://", f"sqs://{KEY}@"))
app.conf.update(broker_transport_options={"is_secure": False, "polling_interval": 0.01,
                                          "wait_time_seconds": 1},
                task_acks_late=True, worker_prefetch_multiplier=100)
sqs = boto3.client("sqs", endpoint_url=ENDPOINT)


@app.task(name="square")
def square(number):
    sqs.send_message(QueueUrl=os.environ["RESULTS"], MessageBody=str(number * number))


for n in range(int(sys.argv[1])):
    square.delay(n)
app.worker_main(["worker", "--pool", "solo"])
