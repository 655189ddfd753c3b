"""Removes all that a run has left behind, and ends its output with `N passed, N failed`.

Each process of pytest puts a mark into its environment, and kills the processes that have inherited
it. A signal to the process group would not do: utils/local-cluster starts nodes in new sessions.
"""

import contextlib
import functools
import gc
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import uuid

import pytest

from plugins.tiers import without_group

MARK = f"QUOIN_TEST_PROCESS_{uuid.uuid4().hex}"
FOLDERS = {}
MEMORY_BYTES = 4 << 30
# Without this, a server would continue after a data race, and a test would not notice it.
TSAN_OPTIONS = "halt_on_error=1 suppressions='{}/tests/faults/meeting/tsan_suppressions.txt'"


def kill_marked_processes():
    for pid in filter(str.isdigit, os.listdir("/proc")):
        # The process may have ended, or belong to another user.
        with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as file:
            if f"{MARK}=1".encode() in file.read().split(b"\0"):
                os.kill(int(pid), signal.SIGKILL)


def interrupt(_signum, _frame):
    raise KeyboardInterrupt


def place_on_disk():
    """Tests of faults count written bytes and drop the page cache, and /tmp may be in memory."""
    kind = subprocess.run(["stat", "-f", "-c", "%T", "/tmp"], capture_output=True, text=True).stdout
    return os.environ.get("TMPDIR") or ("/var/tmp" if kind.strip() == "tmpfs" else "/tmp")


def place_in_memory():
    """The files and syncs of thousands of short-lived servers would take a third of the time."""
    with contextlib.suppress(OSError):
        found = os.statvfs("/dev/shm")
        if found.f_bavail * found.f_frsize > MEMORY_BYTES and not found.f_flag & os.ST_NOEXEC:
            return "/dev/shm"
    return place_on_disk()


def use_folder(kind):
    """Temporary files are made in this process's folder of the kind "disk" or "memory"."""
    tempfile.tempdir = os.environ["TMPDIR"] = FOLDERS[kind]


def pytest_configure(config):
    for kind, place in (("disk", place_on_disk()), ("memory", place_in_memory())):
        # The folders of a worker or of a pytest in namespaces lie inside those of its parent.
        variable = f"QUOIN_TEST_{kind.upper()}"
        FOLDERS[kind] = os.environ[variable] = tempfile.mkdtemp(
            prefix="quoin-", dir=os.environ.get(variable, place))
        os.chmod(FOLDERS[kind], 0o755)
        config.add_cleanup(functools.partial(shutil.rmtree, FOLDERS[kind], ignore_errors=True))
    use_folder("disk")
    config.option.basetemp = config.option.basetemp or os.path.join(FOLDERS["disk"], "tmp_path")
    os.environ.update({MARK: "1", "LC_ALL": "C.UTF-8"})
    os.environ.setdefault("TSAN_OPTIONS", TSAN_OPTIONS.format(config.rootpath))
    os.environ["MAKEFLAGS"] = ""  # A make that a test starts is no part of the calling make.
    # execnet sometimes runs a worker in another thread, which cannot set handlers. The main process
    # of pytest then still ends the servers of this worker.
    if threading.current_thread() is threading.main_thread():
        for signum in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(signum, interrupt)
        # A shell starts background jobs with SIGINT ignored, which our children would inherit.
        signal.signal(signal.SIGINT, signal.default_int_handler)
    config.add_cleanup(kill_marked_processes)


def pytest_collection_finish():
    """Otherwise the collector of Python would walk all tests again and again."""
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logreport(report):
    if hasattr(report, "node"):  # The report has arrived from a worker of xdist.
        report.nodeid = without_group(report.nodeid)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_sessionfinish(session, exitstatus):
    """A run that has ended early counts as one failure."""
    yield
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if reporter and session.config.getoption("tier") and not session.config.option.collectonly:
        def names(*outcomes):
            return {report.nodeid for outcome in outcomes
                    for report in reporter.stats.get(outcome, [])}
        failed = names("failed", "error")
        reporter.write_line(f"{len(names('passed') - failed)} passed, "
                            f"{len(failed) or int(exitstatus != 0)} failed")
