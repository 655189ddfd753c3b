"""Clusters whose nodes run with a library of tests/preload in front of the C library."""

import contextlib
import os
from unittest import mock

from cluster import Cluster
from options import built


def in_front(library, variable, path):
    """A context for starting servers. AddressSanitizer would refuse to come after the library."""
    options = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    return mock.patch.dict(os.environ, {"LD_PRELOAD": built(f"preload/{library}"), variable: path,
                                        "ASAN_OPTIONS": options})


@contextlib.contextmanager
def preloaded(library, variable, has_links=True, **directives):
    """A cluster whose nodes have the library in front; with a file for each that rules it."""
    with Cluster(3, start=False, has_links=has_links, **directives) as cluster:
        rules = {number: os.path.join(cluster.directory, f"rule-{number}")
                 for number in cluster.servers}
        for number, server in cluster.servers.items():
            with in_front(library, variable, rules[number]):
                server.start(wait=False)
        cluster.start_all()
        yield cluster, rules


def start_preloaded(server, library, variable):
    """Starts a server with the library in front, and returns the path of the file that rules it."""
    path = os.path.join(server.directory, "rule")
    with in_front(library, variable, path):
        server.start()
    return path


def rule(path, text):
    with open(path + ".new", "w") as file:
        file.write(text + "\n")
    os.rename(path + ".new", path)
