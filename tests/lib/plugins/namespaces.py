"""Runs the files with the marker `namespaces` in namespaces of their own.

A process cannot leave a user or PID namespace again. So a second pytest runs the chosen tests of
the file, and each test of the first pytest takes its result from the JUnit report of the second.
Mounts, addresses and, with "pid", processes end with the second pytest, even if it is killed.

For a user other than root, a user namespace gives the rights. A file for which that is not enough
also has the marker `root`.
"""

import collections
import functools
import os
import subprocess
import sys
import tempfile
from xml.etree import ElementTree

import pytest

from options import OPTIONS, ROOT
from plugins.tiers import without_group
from quoin import die_with_parent

INSIDE = "QUOIN_TEST_INSIDE_NAMESPACES"
UNSHARE = {"mount": ["--mount"], "net": ["--net"],
           "pid": ["--pid", "--fork", "--kill-child", "--mount-proc"]}
START_AND_END_SECONDS = 120


class Outside(pytest.Item):
    """Stands for a test that runs in namespaces. It has none of the fixtures."""

    def __init__(self, *, inside, group_seconds, **arguments):
        super().__init__(**arguments)
        self.position, self.group, self.place = inside.position, inside.group, inside.reportinfo()
        self._nodeid = inside.nodeid
        # The first test of a group waits for all of them. Their timeouts inside must come first,
        # because only these show the output and the place of a test that hangs.
        timeout = pytest.mark.timeout(group_seconds + START_AND_END_SECONDS)
        self.own_markers = [timeout.mark, *inside.own_markers]

    def reportinfo(self):
        return self.place

    def runtest(self):
        names = tuple(without_group(item.nodeid) for item in self.session.items
                      if item.group == self.group)
        cases, output = run_inside(self.get_closest_marker("namespaces").args, names)
        if self.name not in cases:
            pytest.fail(f"the test has not run in its namespaces:\n{output}", pytrace=False)
        parts = [part for case in cases[self.name] for part in case]
        if any(part.tag in ("failure", "error") for part in parts):
            pytest.fail(output, pytrace=False)
        for part in parts:
            if part.tag == "skipped":
                pytest.skip(part.get("message"))


@functools.cache
def run_inside(kinds, names):
    """(name of a test -> its elements in the report, the output of pytest)"""
    unshare = ["unshare", *(word for kind in kinds for word in UNSHARE[kind])]
    unshare += [] if os.geteuid() == 0 else ["--map-root-user"]
    trial = subprocess.run([*unshare, "true"], capture_output=True, text=True)
    if trial.returncode != 0:
        pytest.skip(f"needs the right to make namespaces: {trial.stderr.strip()}")
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith("PYTEST_")}
    with tempfile.TemporaryDirectory() as folder:
        report = os.path.join(folder, "report.xml")
        done = subprocess.run(
            [*unshare, sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider",
             f"--junitxml={report}", *OPTIONS.arguments(), *names],
            cwd=ROOT, env={**environment, INSIDE: "1"}, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
            preexec_fn=die_with_parent)
        cases = {}
        for case in ElementTree.parse(report).iter("testcase") if os.path.exists(report) else []:
            cases.setdefault(case.get("name"), []).append(case)
    return cases, done.stdout


def timeout_inside(item):
    marker = item.get_closest_marker("timeout")
    return marker.args[0] if marker else int(item.config.getini("timeout")) * OPTIONS.slowness


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    if INSIDE not in os.environ:
        seconds = collections.Counter()
        for item in items:
            seconds[item.group] += timeout_inside(item)
        items[:] = [Outside.from_parent(item.parent, name=item.name, inside=item,
                                        group_seconds=seconds[item.group])
                    if item.get_closest_marker("namespaces") else item for item in items]
