#!/usr/bin/env python3
"""Records what a release writes, in tests/upgrade/RELEASE/ (src/UPGRADES.md).

    tests/upgrade/record.py [TOP]     TOP: a release after `make`; default: this one

single.txt and cluster.txt are the directories of killed nodes, with rows in LevelDB and further
entries in the log. backup.txt is a backup. formats.txt has the numbers in the formats.
"""

import os
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), folder)
                for folder in ("../lib", "../tidy")]

import formats  # noqa: E402
import releases  # noqa: E402
from cluster import Cluster  # noqa: E402
from quoin import ROOT, Server, flush  # noqa: E402
from resp import Error  # noqa: E402
from tree import Tree  # noqa: E402

SETTINGS = {"wal-segment-size": "1mb", "flush-age-ms": 3600000, "appendfsync": "always"}
# The logs store the addresses. Tests use other ports, so they never dial each other.
PORTS = list(range(10901, 10907))


def write(server, release, states):
    with server.client() as client:
        for state in releases.known_to(release, states):
            replies = client.pipeline(*state.writes)
            assert not any(isinstance(reply, Error) for reply in replies), (state.read, replies)


def fill(servers, release, wait_until_equal):
    write(servers[0], release, releases.FLUSHED)
    wait_until_equal()
    for server in servers:
        with server.client() as client:
            flush(client)
    if len(servers) == 1:
        servers[0].restart()  # LevelDB moves the rows from its own log to a table.
    write(servers[0], release, releases.LOGGED)
    with servers[0].client() as client:
        releases.check(client, release)
    wait_until_equal()


def record_single(release, top):
    with Server(**SETTINGS) as server, tempfile.TemporaryDirectory() as folder:
        fill([server], release, lambda: None)
        shutil.copytree(server.data, f"{folder}/data")
        subprocess.run([f"{top}/utils/quoin-admin", "backup", f"{folder}/backup",
                        "-u", f"redis://127.0.0.1:{server.port}"], check=True)
        releases.pack(release, "single", {"": f"{folder}/data"})
        releases.pack(release, "backup", {"": f"{folder}/backup"})


def record_cluster(release):
    settings = {**SETTINGS, "shards": releases.SHARDS, "cluster-enabled": "no"}
    with Cluster(3, start=False, **settings) as nodes:
        nodes.ports = PORTS
        servers = [nodes.make(number, nodes.formed) for number in nodes.formed]
        nodes.start(*nodes.formed)
        nodes.wait_for_leaders()
        fill(servers, release, nodes.wait_until_equal)
        for server in servers:
            server.kill()
        releases.pack(release, "cluster", {str(n): nodes[n].data for n in nodes.formed})


def record(top):
    tree = Tree(top)
    release = formats.release_of(tree)
    folder = os.path.join(releases.FOLDER, release)
    if os.path.exists(folder):
        sys.exit(f"{folder} exists. Delete it first, but only if {release} has not been released")
    os.environ["QUOIN_SERVER"] = f"{top}/src/quoin-server"
    os.mkdir(folder)
    try:
        record_single(release, top)
        record_cluster(release)
    except BaseException:
        shutil.rmtree(folder)
        raise
    with open(f"{folder}/formats.txt", "w") as file:
        file.writelines(f"{name} = {value}\n" for name, (value, _) in formats.find(tree).items())


if __name__ == "__main__":
    record(os.path.abspath(sys.argv[1]) if len(sys.argv) > 1 else ROOT)
