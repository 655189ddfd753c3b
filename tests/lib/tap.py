"""Runs the test programs in C and JavaScript, which print TAP (testanything.org).

A program fails if it prints `not ok`, skips a test, runs none or another number than it has
announced, or exits with an error.
"""

import glob
import os
import re
import subprocess

import pytest

from options import OPTIONS, ROOT
from quoin import die_with_parent

PLAN = re.compile(r"^\s*1\.\.(\d+)\s*(?:#.*)?$", re.MULTILINE)
RESULT = re.compile(r"^\s*(not ok|ok)\b[^#\n]*(#\s*skip)?.*$", re.MULTILINE | re.IGNORECASE)
C_TEST = re.compile(r"^static void (\w+)\(void \*\*\w+\)", re.MULTILINE)
LOWEST_PRIORITY = 19


def run(*words, computes=False):
    """Returns the exit code and the output. A program that computes, and uses no real clock, gets
    only the processor time that the other tests leave: mark its test as `idle`."""
    def prepare():
        die_with_parent()
        os.nice(LOWEST_PRIORITY if computes else 0)
    environment = {**os.environ, "CMOCKA_MESSAGE_OUTPUT": "TAP",
                   **({"QUOIN_SOAK": str(OPTIONS.seed)} if OPTIONS.soak else {})}
    done = subprocess.run(list(map(str, words)), cwd=ROOT, env=environment, preexec_fn=prepare,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace")
    return done.returncode, done.stdout


def faults_in(code, output):
    results = list(RESULT.finditer(output))
    plans = list(map(int, PLAN.findall(output)))
    faults = [result[0].strip() for result in results if result[1] != "ok" or result[2]]
    if plans and sum(plans) != len(results):
        faults.append(f"announced {sum(plans)} tests, and ran {len(results)}")
    if not results:
        faults.append("ran no test")
    if code != 0:
        faults.append(f"exit code {code}" if code > 0 else f"ended by the signal {-code}")
    return faults


def check(*words, computes=False):
    """Fails the test unless the program passes. Returns its output."""
    code, output = run(*words, computes=computes)
    print(output)
    if faults := faults_in(code, output):
        command = [f"QUOIN_SOAK={OPTIONS.seed}"] * OPTIONS.soak + list(map(str, words))
        pytest.fail("\n".join([*faults, f"to repeat: {' '.join(command)}"]), pytrace=False)
    return output


def programs(pattern, **marks):
    """A parameter for each source below tests/ that matches: its name without the ending. `marks`
    has a list of markers for some of the names. -k also finds a program by its cmocka tests."""
    found = []
    for path in sorted(glob.glob(os.path.join(ROOT, "tests", pattern), recursive=True)):
        name = os.path.basename(path).removesuffix(".c")
        with open(path) as file:
            tests = pytest.mark.also_named(*C_TEST.findall(file.read()))
        found.append(pytest.param(name, marks=[tests, *marks.pop(name, [])]))
    assert not marks, f"no sources for {list(marks)}"
    return found
