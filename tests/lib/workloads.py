"""Workloads that many tests of a cluster share (storm.py), and a client that follows the leader.

    with Registers(cluster, clients=8) as work:    # its history must be linearizable
        cluster.kill(cluster.leader())
        work.wait_for_service(time.monotonic())

    with Writer(cluster):                          # no increment may be lost or doubled
        cluster.add(4, [1, 2, 3])
"""

import random
import time

from cluster import BROKEN, LEADER_SECONDS
from linear import History, check
from resp import NULL_ARRAY, Client, Error
from storm import Worker, Workload

# A request with one of these errors has had no effect, and never will.
REFUSALS = (b"MOVED", b"CLUSTERDOWN", b"TRYAGAIN", b"LOADING", b"MISCONF", b"OOM", b"EXECABORT",
            b"READONLY", b"MASTERDOWN", b"BUSY")
UNKNOWN_OUTCOME = (b"INDETERMINATE",)


class Failed(Exception):
    """It did not happen and will not: refused, or never sent, for as long as there was patience."""


class Unknown(Exception):
    """It may have happened, or still do so."""


class Follower:
    """A client of the whole cluster. It goes where MOVED says and asks again after a refusal or
    when nobody could be reached; a request whose answer did not come is never repeated."""

    def __init__(self, cluster, timeout=5, patience=20):
        self.ports = [server.port for server in cluster.servers.values()]
        self.port = random.choice(self.ports)
        self.timeout = timeout      # for one answer
        self.patience = patience    # for all attempts
        self.client = None
        self.stopping = False

    def close(self):
        if self.client:
            self.client.close()
        self.client = None

    def go_elsewhere(self, port=None):
        self.close()
        self.port = port or self.ports[(self.ports.index(self.port) + 1) % len(self.ports)]

    def __call__(self, *words):
        return self.attempt(lambda: self.once(*words))

    def attempt(self, action):
        """action() until it is not Failed, or patience is at its end."""
        deadline = time.monotonic() + self.patience
        while True:
            try:
                return action()
            except Failed:
                if self.stopping or time.monotonic() > deadline:
                    raise
                time.sleep(0.003)  # the pace of asking; nothing tells when a leader is there

    def once(self, *words):
        """The reply, which may be an error of the command itself."""
        if self.client is None:
            try:
                self.client = Client(self.port, timeout=self.timeout)
            except OSError:
                self.go_elsewhere()
                raise Failed("cannot connect") from None
        try:
            reply = self.client(*words)
        except BROKEN as error:
            self.go_elsewhere()
            raise Unknown(f"{type(error).__name__} {error}") from None
        if isinstance(reply, Error):
            self.raise_if_not_done(reply)
        return reply

    def raise_if_not_done(self, reply):
        if reply.startswith(UNKNOWN_OUTCOME):
            self.go_elsewhere()
            raise Unknown(reply.decode())
        if reply.startswith(REFUSALS):
            self.go_elsewhere(moved_port(reply))
            raise Failed(reply.decode())


def moved_port(reply):
    return int(reply.rsplit(b":", 1)[1]) if reply.startswith(b"MOVED") else None


# --- Registers --------------------------------------------------------------------------------

TEXT_OPS = ["GET"] * 5 + ["SET"] * 3 + ["SETNX", "APPEND", "APPEND", "GETSET", "DEL", "CAS", "CAS"]
NUMBER_OPS = ["GET"] * 4 + ["INCR"] * 6 + ["DEL"]


class RegisterClient(Worker):
    """Records each of its operations in the history."""

    def __init__(self, work, number, pause, follower):
        super().__init__(number)
        self.work, self.number, self.pause, self.follower = work, number, pause, follower
        self.kept = []  # keys of its own whose write was acknowledged

    def close(self):
        self.follower.close()

    def step(self):
        value = b"%d.%d" % (self.number, self.steps)
        value += b"v" * self.draw.choice([0, 0, 20, 200])
        if self.draw.random() < 0.1:
            key = f"own:{self.number}:{self.steps}"
            if self.record("SET", key, value) is not None:
                self.kept.append(key)
            return
        key = self.draw.choice(self.work.keys)
        name = self.draw.choice(NUMBER_OPS if key.startswith("n") else TEXT_OPS)
        if name == "CAS":
            self.compare_and_set(key, value)
        else:
            self.record(name, key, *([value] if name in ("SET", "SETNX", "APPEND", "GETSET")
                                     else []))

    def record(self, name, key, *args):
        """The reply, or None without one (and for nil)."""
        op = self.work.history.invoke(self.number, name, key, *args)
        try:
            reply = self.follower(name, key, *args)
            op.returned(reply)
            return reply
        except Failed:
            op.failed()
        except Unknown:
            op.unknown()
        return None

    def compare_and_set(self, key, value):
        """WATCH, GET, MULTI, SET, EXEC on one connection. Before EXEC nothing can happen."""
        history, ask = self.work.history, self.follower.once
        read = history.invoke(self.number, "GET", key)
        try:
            ask("WATCH", key)
            before = ask("GET", key)
        except (Failed, Unknown):
            read.failed()
            return
        read.returned(before)
        op = None
        try:
            ask("MULTI")
            ask("SET", key, value)
            op = history.invoke(self.number, "CAS", key, before, value)
            reply = ask("EXEC")
            op.returned(None if reply is NULL_ARRAY else reply)
        except (Failed, Unknown) as error:
            if op and isinstance(error, Failed):
                op.failed()


class Registers(Workload):
    """Reads and writes of a few keys. `timeout` is for one reply, `patience` for all attempts."""

    def __init__(self, cluster, clients=6, keys=6, pause=0.004, timeout=3, patience=20):
        self.cluster = cluster
        self.keys = [f"{'n' if number % 3 == 0 else 't'}{number}" for number in range(keys)]
        self.history = History()
        super().__init__(*(RegisterClient(self, number, pause, Follower(cluster, timeout, patience))
                           for number in range(clients)))

    def writes_answered(self, since):
        """Times at which writes asked for after `since` were acknowledged."""
        with self.history.lock:
            ops = list(self.history.ops)
        return [op.end for op in reversed(ops)
                if op.invoke > since and op.end is not None and op.name in ("SET", "INCR")]

    def wait_for_service(self, since, timeout=LEADER_SECONDS):
        """Seconds from `since` until a write asked for later was acknowledged."""
        self.wait_for(lambda: self.writes_answered(since), "service", timeout)
        return min(self.writes_answered(since)) - since

    def stop(self, *workers):
        for worker in workers:
            worker.follower.stopping = True
        super().stop(*workers)

    def check(self):
        """Reads every key once more, and judges the history."""
        reader = Follower(self.cluster, timeout=10, patience=60)
        for key in self.keys:
            op = self.history.invoke("at the end", "GET", key)
            op.returned(reader("GET", key))
        self.check_kept(reader)
        reader.close()
        check(self.history)

    def check_kept(self, reader):
        lost = [key for worker in self.workers for key in worker.kept
                if reader("EXISTS", key) != 1]
        assert not lost, f"{len(lost)} acknowledged writes are lost: {lost[:5]}"


# --- A counter --------------------------------------------------------------------------------

class Writer(Worker):
    """Increments a counter at the leader of shard 0, after other requests in the same pipeline.

    An increment is sent once, so in the end the counter lies between acknowledged and sent.
    """

    def __init__(self, cluster, *requests, counter="counter"):
        super().__init__(counter)
        self.cluster, self.requests, self.counter = cluster, requests, counter
        self.client = None
        self.sent = 0
        self.errors = []

    @property
    def acknowledged(self):
        return self.steps

    def step(self):
        try:
            self.client = self.client or self.cluster.client(self.cluster.leader())
            self.sent += 1
            reply = self.client.pipeline(*self.requests, ("INCR", self.counter))[-1]
            if not isinstance(reply, Error):
                return True
            self.errors.append(reply)
        except (*BROKEN, AssertionError):  # AssertionError: there is no leader for a long time
            pass
        self.close()
        return False

    def close(self):
        if self.client:
            self.client.close()
        self.client = None

    def check(self):
        found = int(self.cluster.on_leader("GET", self.counter))
        assert self.acknowledged <= found <= self.sent, (self.acknowledged, found, self.sent)
        assert self.acknowledged > 0, self.errors
