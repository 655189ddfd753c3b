"""Sends, receives and deletes single messages with the command SQS, over a client with RESP3.

    jobs = Queue(r3, VisibilityTimeout=5)          # a new queue with a name of its own
    jobs.send("hello", DelaySeconds=1)
    jobs.delete(jobs.receive()[0])

Keywords are members. A list stands for a list of strings, and a dict for message attributes.
"""

import itertools
import os

from managing_queues import PATIENCE, attributes_of, create, refuse, sqs
from quoin import parse_info, wait_for

NUMBERS = itertools.count()
LONG = 3000  # seconds that no test outlasts


def words(**members):
    found = []
    for name, value in members.items():
        if isinstance(value, dict):
            found += [word for key, (kind, text) in value.items()
                      for word in (name, key, kind,
                                   *(("", text) if kind.startswith("Binary") else (text, "")))]
        else:
            found += [word for element in (value if isinstance(value, list) else [value])
                      for word in (name, element)]
    return found


def entries(*members):
    """The entries of a batch. Their ids are their indices, unless they have one."""
    return [word for index, entry in enumerate(members)
            for word in ("Entries", *words(**{"Id": index, **entry}))]


def bodies(messages):
    return [message["Body"] for message in messages]


def wait_until_blocked(client, count):
    wait_for(lambda: parse_info(client("INFO", "clients"))["blocked_clients"] == str(count),
             PATIENCE, f"{count} waiting receives")


class Queue:
    def __init__(self, client, fifo=False, **attributes):
        self.client = client
        self.name = f"q{os.getpid()}-{next(NUMBERS)}" + (".fifo" if fifo else "")
        create(client, self.name, **{"VisibilityTimeout": LONG, **attributes})

    def request(self, action, *more, **members):
        return ("SQS", action, self.name, *words(**members), *more)

    def __call__(self, action, *more, **members):
        return sqs(self.client, *self.request(action, *more, **members)[1:])

    def refuses(self, error, action, *more, **members):
        refuse(self.client, self.request(action, *more, **members)[1:], error)

    def send(self, body, group=None, **members):
        if group is not None:
            members["MessageGroupId"] = group
        return self("SendMessage", MessageBody=body, **members)

    def receive(self, count=10, **members):
        return self("ReceiveMessage", MaxNumberOfMessages=count, **members).get("Messages", [])

    def delete(self, message):
        return self("DeleteMessage", ReceiptHandle=message["ReceiptHandle"])

    def hide(self, message, seconds):
        return self("ChangeMessageVisibility", ReceiptHandle=message["ReceiptHandle"],
                    VisibilityTimeout=seconds)

    def depth(self):
        """The numbers of visible messages, of those in flight, and of delayed ones."""
        found = attributes_of(self.client, self.name)
        return tuple(int(found["ApproximateNumberOfMessages" + kind])
                     for kind in ("", "NotVisible", "Delayed"))
