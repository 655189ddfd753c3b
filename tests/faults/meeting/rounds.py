"""One round: the servers and clients of one seed, from the start to the clean stop."""

import collections
import glob
import os
import random
import shutil
import threading
import time
import traceback

from options import BUILD
from storm import any_node, nemesis

from . import settings, tables, values
from .audit import Auditor
from .draw import Draw, new_memories
from .sessions import Session
from .stage import Stage

SESSIONS = 12
RESTING_SESSIONS = 40
AUDITORS = 2
STEPS_MIN = 300  # of all sessions together: a round on a slow machine lasts longer


class Round:
    workers = ()  # nemesis() has no steps to measure

    def __init__(self, seed, seconds, given):
        """given: directives that are not drawn, and perhaps the number of "nodes"."""
        self.seed = seed
        self.seconds = seconds
        self.tables = tables.load()
        self.random = random.Random(seed)
        self.configuration = settings.configuration(self.random, self.tables.directives, given)
        self.stage = Stage(self.configuration)
        self.pause = self.random.choice([0.3, 1, 4])  # mean seconds between two faults
        self.end = None
        self.sessions = []
        self.failures = []
        self.clients_end = threading.Event()
        self.operators_end = threading.Event()

    def run(self):
        """Raises an AssertionError with a report."""
        try:
            self.stage.start()
            self.play()
        except Exception:
            self.failures.append(traceback.format_exc(limit=-2))
        finally:
            self.clients_end.set()
            self.operators_end.set()
            report = self.failures and "\n".join([self.failures[0], self.stage.report()])
            if report:
                self.keep(os.path.join(BUILD, "failures", f"features-meet-{self.seed}"), report)
            self.stage.delete()
        assert not report, f"{self.describe()}\n{report}"

    def play(self):
        stage = self.stage
        operators = [self.begin(stage.look_after, number, self.operators_end.is_set)
                     for number in stage.servers]
        clients = [self.begin(client.run, client=client) for client in self.make_clients()]
        self.end = time.monotonic() + self.seconds
        nemesis(stage.cluster, self, stage.faults(), iter(self.is_over, True), any_node)
        self.clients_end.set()
        self.watch_until_ended(clients)
        stage.check_that_data_agree()
        self.operators_end.set()
        self.watch_until_ended(operators)
        for number in stage.servers:
            stage.stop_cleanly(number)
            stage.check_node(number)

    def is_over(self):
        return time.monotonic() > self.end and \
            sum(session.steps for session in self.sessions) >= STEPS_MIN

    def wait_for_steps(self):
        """As a workload of nemesis(). Clients may be blocked for long, so a drawn time passes."""
        resume = time.monotonic() + self.random.uniform(0.5, 1.5) * self.pause
        self.watch_until(lambda: time.monotonic() > resume or self.is_over())

    def make_clients(self):
        memories, is_over = new_memories(), self.clients_end.is_set
        # If settings and users change all the time, most writes are refused, and few keys grow.
        admin_weight = self.random.choice([0.03, 0.2, 1])
        tags = values.TAGS + (3 * values.PLAIN_PREFIXES if self.stage.has_transactions else [])

        def draw(name):
            return Draw(f"{self.seed} {name}", self.tables, self.stage.ports, memories,
                        admin_weight, tags)
        self.sessions = [Session(self.stage, draw(number), is_over, rests=number >= SESSIONS)
                         for number in range(SESSIONS + RESTING_SESSIONS)]
        names = [f"auditor{number}" for number in range(AUDITORS)]
        return self.sessions + [Auditor(self.stage, draw(name), is_over, name) for name in names]

    def begin(self, function, *arguments, client=None):
        def work():
            try:
                function(*arguments)
            except Exception:
                self.failures.append(traceback.format_exc(limit=-2) +
                                     (client.describe() if client else ""))
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        return thread

    def watch_until(self, condition):
        while not condition() and not self.failures:
            self.stage.check_nodes()
            time.sleep(0.05)
        self.stage.check_nodes()
        assert not self.failures

    def watch_until_ended(self, threads):
        self.watch_until(lambda: not any(thread.is_alive() for thread in threads))

    def keep(self, directory, report):
        """Stores the report, the last requests of all sessions, and the logs."""
        os.makedirs(directory, exist_ok=True)
        with open(os.path.join(directory, "report"), "w") as file:
            print(self.describe(), report, *[session.describe() for session in self.sessions],
                  sep="\n", file=file)
        for number, server in self.stage.servers.items():
            for path in [server.log_path, *glob.glob(os.path.join(server.directory, "core*"))]:
                shutil.copy(path, os.path.join(directory, f"{number}-{os.path.basename(path)}"))

    def total(self, counter):
        """The sum of a counter of all sessions."""
        return sum((getattr(session, counter) for session in self.sessions), collections.Counter())

    def describe(self):
        directives = " ".join(f"{name}={value}" for name, value in self.stage.directives.items())
        return f"seed {self.seed}: nodes={self.configuration.nodes} {directives}"
