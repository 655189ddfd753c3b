"""Three nodes of Quoin beside a Redis or Valkey with two replicas."""

import contextlib
import statistics

from .base import (NAMES, PEERS, ROUNDS, against_peers, headings, is_wanted, keep, median, say,
                   say_headings, say_row, server)
from .cluster import VALUE, Puts
from .nodes import Nodes, QuoinNodes

REPLICAS = 2
CLIENTS = [1, 50]
WAITS = [("without WAIT", 0), ("WAIT 1", 1)]


class MasterWithReplicas(Nodes):
    def __init__(self, name, fsync, replicas=REPLICAS, **directives):
        directives.update(repl_diskless_sync_delay=0)
        with contextlib.ExitStack() as stack:
            self.servers = [stack.enter_context(server(name, fsync, **directives))
                            for _ in range(1 + replicas)]
            for replica in self.servers[1:]:
                with replica.client() as client:
                    client("REPLICAOF", "127.0.0.1", self.servers[0].port)
            self.wait_until_ready()
            self.close = stack.pop_all().close

    def processes(self):
        return [one.process for one in self.servers]

    def leader(self):
        return self.servers[0]

    def words(self):
        return ["resp", "--ports", str(self.servers[0].port)]

    def is_ready(self):
        """Returns True if all replicas have received all writes."""
        with self.servers[0].client() as client:
            client("SET", "ready", "yes")
            return client("WAIT", len(self.servers) - 1, 100) == len(self.servers) - 1


def replicated_row(what, targets, clients, wait):
    samples = {name: [] for name in NAMES}
    for _ in range(ROUNDS):
        for name, nodes in targets.items():
            with nodes.awake():
                samples[name].append(Puts(nodes, clients, wait=0 if name == "quoin" else wait))
    keep(what, samples)
    rates = {name: [one.rate for one in samples[name]] for name in NAMES}
    say_row(what, *[f"{statistics.median(rates[name]):,.0f}" for name in NAMES],
            *against_peers(rates),
            *[f"{median(samples[name], 'p50'):.2f} / {median(samples[name], 'p99'):.2f}"
              for name in NAMES])


def replicated_rows(fsync):
    with contextlib.ExitStack() as stack:
        targets = {}
        for name in NAMES:
            nodes = (QuoinNodes(appendfsync=fsync) if name == "quoin"
                     else MasterWithReplicas(name, fsync))
            targets[name] = stack.enter_context(contextlib.closing(nodes))
            Puts(nodes, 50)  # not measured, because the first writes to new files are slower
            nodes.pause()
        for title, wait in WAITS:
            for clients in CLIENTS:
                what = f"three nodes, {fsync}, {title}, {clients} client{'s' * (clients > 1)}"
                if is_wanted(what):
                    replicated_row(what, targets, clients, wait)


def replicas():
    say("\n### Three nodes beside a master with two replicas\n")
    say(f"All processes run on this machine. Each client sets values of {VALUE} bytes, and waits "
        "for each reply. Quoin always replies after a majority has the write, so its clients send "
        "no WAIT. Without WAIT, Redis and Valkey reply before a replica has the write, and can "
        "lose it in a failover. With WAIT 1, their clients send it together with each SET.\n")
    say_headings("what", *headings("{} /s"), *headings("to {} (range)", PEERS),
                 *headings("{} p50 / p99 ms"))
    for fsync in ["everysec", "always"]:
        replicated_rows(fsync)
