"""Restarts the nodes of a cluster one by one, under the load of clients that reconnect.

    with Load(nodes) as load:                  # fails on leaving after any error or lost write
        for number in (1, 2, 3):
            load.restart(number, cluster_secret="new")

In an upgrade, OLD is the program of this tree. NEW is the next release: the same sources, which
also know the next cluster version (tests/tests.mk).
"""

import itertools
import pathlib
import re
import time

from cluster import Cluster, shard_line
from options import ROOT, built
from quoin import program, same, wait_for
from resp import Client, ConnectionClosed, Error
from storm import Worker, Workload

SECONDS_MAX = 120

OLD, NEW = "old", "new"
HEADER = pathlib.Path(ROOT, "src/base/util/version.h").read_text()
MAJOR, MINOR = map(int, re.search(r"VERSION_NEWEST = VERSION_(\d+)_(\d+)", HEADER).groups())
OLD_VERSION, NEW_VERSION = f"{MAJOR}.{MINOR}", f"{MAJOR}.{MINOR + 1}"


def program_of(release):
    return built("next/quoin-server") if release == NEW else program("quoin")


def use(server, release):
    server.program = program_of(release)
    return server


def form(*releases, count=None, **directives):
    """A cluster whose nodes run these releases. A node that is added later runs the new one."""
    nodes = Cluster(len(releases), count, start=False, **directives)
    nodes.program = program_of(NEW)
    for number, release in enumerate(releases, 1):
        use(nodes[number], release)
    nodes.start(*nodes.formed)
    nodes.wait_for_leaders()
    return nodes


class Roamer(Worker):
    """Moves to the next node when its connection ends, and repeats its request there. Every reply
    is known beforehand, so a write that is lost or counts twice shows at once."""

    def __init__(self, nodes, number):
        super().__init__(number)
        origins = itertools.islice(itertools.cycle(nodes.formed), number, None)
        self.ports = map(nodes.port, origins)
        self.key = f"{{worker{number}}}"
        self.client = None

    def ask(self, *words):
        reply = self.send(words)
        assert not isinstance(reply, Error), (words[:3], reply)
        return reply

    def send(self, words):
        begin = time.monotonic()
        while True:
            try:
                if not self.client:
                    self.client = Client(next(self.ports), timeout=SECONDS_MAX)
                return self.client(*words)
            except (ConnectionError, ConnectionClosed):
                self.close()
                assert time.monotonic() - begin < SECONDS_MAX, "no node answers"

    def close(self):
        if self.client:
            self.client.close()
        self.client = None

    def play_round(self, count):
        key, value = self.key, b"%d " % count * (1 + count % 300)
        same(self.ask("ONCE", f"{key}i{count}", "INCR", key), count)
        same(self.ask("ONCE", f"{key}p{count}", "RPUSH", key + "list", count), count)
        same(self.ask("SET", key + "value", value), b"OK")
        same(self.ask("EVAL", "return redis.call('GET', KEYS[1])", 1, key + "value"), value)
        same(self.ask("GET", key), b"%d" % count)

    def check(self):
        same(self.ask("LRANGE", self.key + "list", 0, -1),
             [b"%d" % count for count in range(1, self.steps + 1)])

    def step(self):
        self.play_round(self.steps + 1)
        if self.steps % 20 == 19:
            self.close()  # so that restarted nodes get clients again


class Load(Workload):
    def __init__(self, nodes, workers=3, rounds=25):
        """rounds: what each worker must complete before and after each restart."""
        super().__init__(*(Roamer(nodes, number) for number in range(workers)))
        self.nodes, self.steps = nodes, rounds

    def restart(self, number, program=None, **directives):
        """A directive with the value None is removed."""
        server = self.nodes[number]
        same(server.stop(), 0)
        self.wait_for_steps()
        server.program = program or server.program
        given = {**server.directives, **{k.replace("_", "-"): v for k, v in directives.items()}}
        server.directives = {name: value for name, value in given.items() if value is not None}
        server.start()
        wait_until_caught_up(self.nodes, number)
        self.wait_for_steps()


def wait_until_caught_up(nodes, number):
    """The node has all its links, and has applied what the others had applied before."""
    def applied(node):
        info = nodes.raft(node)
        return [int(shard_line(info, shard)["applied"]) for shard in range(int(info["shards"]))]

    wait_for(lambda: all(member["linked"] for member in nodes.members(number).values()),
             SECONDS_MAX, "links")
    aims = list(map(max, zip(*map(applied, nodes.running()))))
    wait_for(lambda: all(index >= aim for index, aim in zip(applied(number), aims)),
             SECONDS_MAX, f"node {number} to catch up")


def wait_for_upgrade(servers, version, state, node=None):
    def has_it(server):
        info = server.info("raft")
        return (info["cluster_version"], info["upgrade_state"]) == (version, state) and \
            node in (None, int(info["upgrade_waits_for"]))

    for server in servers:
        wait_for(lambda: has_it(server), SECONDS_MAX, f"version {version} and the state {state}")
