"""Programs that the tests of tests/clients start as clients of a server.

    run("php", "php_client.php", server.port)       # returns the output when the program has ended
    with Background("sidekiq", "-r", "./jobs.rb"):  # runs meanwhile
        ...
    run_node("bullmq.mjs", name, server.port)       # for each name of node_tests("bullmq.mjs")
"""

import contextlib
import os
import re
import shutil
import subprocess
import tempfile

from cluster import Cluster
from options import ROOT
from quoin import die_with_parent, wait_for

PROGRAMS = os.path.join(ROOT, "tests/clients/programs")
NODE_PACKAGES = os.path.join(ROOT, "build/clients/installed.json")
RUN_SECONDS = 60
STOP_SECONDS = 10


def find(program):
    """The path of a program."""
    path = shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin")
    assert path, f"{program} is missing: deps/install full installs it"
    return path


class Background:
    """A process that runs in the folder tests/clients/programs while the `with` block is executed.

    If the block fails, a part of the output is shown. SIGTERM stops the program, so that it can
    stop its own children.
    """

    def __init__(self, program, *words, **environment):
        self.output, self.errors = tempfile.TemporaryFile(), tempfile.TemporaryFile()
        self.process = subprocess.Popen(
            [find(program), *map(str, words)], cwd=PROGRAMS, stdin=subprocess.DEVNULL,
            stdout=self.output, stderr=self.errors, preexec_fn=die_with_parent,
            env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1",
                 **{name: str(value) for name, value in environment.items()}})

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.process.terminate()
        try:
            self.process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        if kind is not None:
            lines = (text_of(self.output)[-3000:] + text_of(self.errors)[:3000]).splitlines()
            print(f"{self.process.args[:5]} wrote:", *lines, sep="\n")
        self.output.close()
        self.errors.close()

    def wait(self):
        """Waits until the program ends with exit code 0. Returns its standard output."""
        try:
            code = self.process.wait(RUN_SECONDS)
        except subprocess.TimeoutExpired:
            code = f"none in {RUN_SECONDS} s"
        assert code == 0, f"exit code {code} of {self.process.args[:5]}"
        return text_of(self.output)


def text_of(file):
    """The program shares the position of the file, so a seek would make it overwrite its output."""
    return os.pread(file.fileno(), os.fstat(file.fileno()).st_size, 0).decode(errors="replace")


def run(program, *words, **environment):
    """Runs a program until it ends with exit code 0, and returns its standard output."""
    with Background(program, *words, **environment) as process:
        return process.wait()


@contextlib.contextmanager
def balanced_cluster():
    """Three nodes, each of which leads at least one shard.

    Until then, leaderships move between the nodes. A client that adds up replies of all masters
    (DBSIZE) would not ask a node that became a leader after the client had requested the topology.
    """
    shards = 4
    with Cluster(3, shards=shards, cluster_enabled="yes") as nodes:
        wait_for(lambda: len({nodes.leader(shard) for shard in range(shards)}) == 3, 30,
                 "balanced leaders")
        nodes.wait_for_leaders()
        yield nodes


@contextlib.contextmanager
def holding_file():
    """The path of a file. Jobs that wait for its deletion occupy a worker."""
    with tempfile.TemporaryDirectory(prefix="quoin-test-") as folder:
        path = os.path.join(folder, "hold")
        with open(path, "w"):
            yield path


def check_node_packages():
    assert os.path.exists(NODE_PACKAGES), \
        "the npm packages of deps/package.json are missing: deps/install full installs them"


def start_node(program, name, *words):
    """Starts the test `name` of a Node.js program."""
    check_node_packages()
    return Background("node", program, name, *words)


def run_node(program, name, *words):
    with start_node(program, name, *words) as process:
        process.wait()


def node_tests(program):
    """The names of the tests of a Node.js program that need only the port of an empty server."""
    with open(os.path.join(PROGRAMS, program)) as file:
        names = re.findall(r"^  async (\w+)\(port\) {$", file.read(), re.MULTILINE)
    assert names, f"{program} has no tests"
    return names
