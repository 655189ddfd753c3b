"""Clusters whose nodes run with a library of tests/preload in front of the C library."""

import contextlib
import os

from cluster import Cluster
from options import built


@contextlib.contextmanager
def preloaded(library, variable, has_links=True, **directives):
    """A cluster whose nodes have the library in front; with a file for each that rules it."""
    path = built(f"preload/{library}")
    with Cluster(3, start=False, has_links=has_links, **directives) as cluster:
        rules = {number: os.path.join(cluster.directory, f"rule-{number}")
                 for number in cluster.servers}
        try:
            os.environ["LD_PRELOAD"] = path
            for number, server in cluster.servers.items():
                os.environ[variable] = rules[number]
                server.start(wait=False)
        finally:
            os.environ.pop("LD_PRELOAD", None)
            os.environ.pop(variable, None)
        cluster.start_all()
        yield cluster, rules


def start_preloaded(server, library, variable):
    """Starts a server with the library in front, and returns the path of the file that rules it."""
    path = os.path.join(server.directory, "rule")
    os.environ.update({"LD_PRELOAD": built(f"preload/{library}"), variable: path})
    try:
        server.start()
    finally:
        del os.environ["LD_PRELOAD"], os.environ[variable]
    return path


def rule(path, text):
    with open(path + ".new", "w") as file:
        file.write(text + "\n")
    os.rename(path + ".new", path)
