"""Clusters whose nodes run with a library of tests/preload in front of the C library."""

import contextlib
import os

from cluster import Cluster
from quoin import ROOT

PRELOAD = os.path.join(ROOT, os.environ.get("QUOIN_PRELOAD", "build/preload"))


@contextlib.contextmanager
def preloaded(library, variable, **directives):
    """A cluster whose nodes have the library in front; with a file for each that rules it."""
    with Cluster(3, start=False, **directives) as cluster:
        rules = {number: os.path.join(cluster.directory, f"rule-{number}")
                 for number in cluster.nodes}
        try:
            os.environ["LD_PRELOAD"] = os.path.join(PRELOAD, library)
            for number, server in cluster.nodes.items():
                os.environ[variable] = rules[number]
                server.start(wait=False)
        finally:
            os.environ.pop("LD_PRELOAD", None)
            os.environ.pop(variable, None)
        cluster.wait_for_leader()
        for number in cluster.nodes:
            cluster.wait_until_answers(number)
        yield cluster, rules


def start_preloaded(server, library, variable):
    """Starts a server with the library in front, and returns the path of the file that rules it."""
    path = os.path.join(server.directory, "rule")
    os.environ.update({"LD_PRELOAD": os.path.join(PRELOAD, library), variable: path})
    try:
        server.start()
    finally:
        del os.environ["LD_PRELOAD"], os.environ[variable]
    return path


def rule(path, text):
    with open(path + ".new", "w") as file:
        file.write(text + "\n")
    os.rename(path + ".new", path)
