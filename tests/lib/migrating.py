"""For tests of quoin-admin migrate.

    migrate("follow", redis, quoin)                # returns the result as JSON
    refused("follow", quoin, redis, "swapped")     # the error must have these words
    with Counting(lambda: [redis.port, quoin.port]) as counting: ...
    counting.check_at(quoin)                       # no acknowledged write is missing
"""

import contextlib
import subprocess

from admin import ADMIN, admin_json, url
from cluster import BROKEN
from resp import Client, Error
from storm import Worker


def arguments(step, source, target, *options):
    """A side is a URL, or has a port."""
    source, target = (side if isinstance(side, str) else url(side) for side in (source, target))
    return ("migrate", step, "--from", source, "--to", target, *map(str, options))


def migrate(*words, **how):
    return admin_json(*arguments(*words), **how)


def refused(step, source, target, words, *options, code=2):
    error = migrate(step, source, target, *options, code=code)["error"]
    assert words in error, error
    return error


@contextlib.contextmanager
def running(*words):
    with subprocess.Popen([ADMIN, *arguments(*words)], stdout=subprocess.PIPE, text=True) as tool:
        try:
            yield tool
        finally:
            tool.kill()


def call(server, *words):
    with server.client() as client:
        return client(*words)


def accepts_writes(server):
    return not isinstance(call(server, "DEL", "absent"), Error)


class Counting(Worker):
    """Adds new numbers to sets, by commands, transactions and scripts. After an error, it connects
    to any of the ports that the function returns."""

    pause = 0.001
    KEYS = [f"numbers{number}" for number in range(8)]

    def __init__(self, ports, first=0):
        super().__init__("counting")
        self.ports, self.number, self.client, self.acknowledged = ports, first, None, set()

    def step(self):
        self.number += 1
        key = self.draw.choice(self.KEYS)
        add = ("SADD", key, self.number)
        script = ("EVAL", "return redis.call('sadd', KEYS[1], ARGV[1])", 1, key, self.number)
        with contextlib.suppress(*BROKEN):
            self.client = self.client or Client(self.draw.choice(self.ports()))
            requests = self.draw.choice(([add], [script], [("MULTI",), add, ("EXEC",)]))
            if [self.client(*request) for request in requests][-1] in (1, [1]):
                self.acknowledged.add(self.number)
                return True
        self.close()
        return False

    def close(self):
        if self.client:
            self.client.close()
        self.client = None

    def check_at(self, server):
        acknowledged = set(self.acknowledged)
        stored = {int(number) for key in self.KEYS for number in call(server, "SMEMBERS", key)}
        assert acknowledged and not acknowledged - stored
