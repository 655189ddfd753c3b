"""What the tests of the build share."""

import contextlib
import os
import signal
import socket
import subprocess
import time

from options import ROOT


def run(*words, cwd=ROOT, **variables):
    """Runs a command with only these variables, so that settings of a calling make do not apply.
    It gets only the processor time that the other tests leave: mark its test as `idle`."""
    return subprocess.run([str(word) for word in words], cwd=cwd, capture_output=True, text=True,
                          env={"PATH": os.environ["PATH"], **variables},
                          preexec_fn=lambda: os.nice(19))


def make(*words, **variables):
    """The lines that make prints about its work."""
    done = run("make", "-j2", *words, **variables)
    assert done.returncode == 0, done.stderr[-8000:]
    return [line.strip() for line in done.stdout.splitlines() if not line.startswith("make")]


def complaint(done):
    """The only line that a failed command has printed, apart from the last line of make."""
    lines = [line for line in (done.stdout + done.stderr).splitlines() if "make: ***" not in line]
    assert done.returncode != 0 and len(lines) == 1, done
    return lines[0]


@contextlib.contextmanager
def started(words, log, ready, cwd=ROOT, **variables):
    """Yields a process whose output in the file `log` has the text `ready`. Kills its group."""
    with open(log, "w") as output:
        process = subprocess.Popen([str(word) for word in words], cwd=cwd, stdout=output,
                                   stderr=output, stdin=subprocess.DEVNULL, start_new_session=True,
                                   env={"PATH": os.environ["PATH"], **variables})
    try:
        deadline = time.monotonic() + 60
        while ready not in log.read_text():
            assert process.poll() is None and time.monotonic() < deadline, log.read_text()
            time.sleep(0.02)
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
