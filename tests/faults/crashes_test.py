"""The report of a crash in the log.
"""

import os
import re
import resource
import signal

import pytest

from data_files import thread_files
from options import OPTIONS
from quoin import Server, same, wait_for

# The fault of DEBUG FAULT, its signal, and a text that its report must contain.
FAULTS = [("segv", signal.SIGSEGV, "the address is 0x"),
          ("stack", signal.SIGSEGV, " overflow_stack (quoin-server+0x"),
          ("bus", signal.SIGBUS, "cannot read the file /memfd:debug-fault"),
          ("fpe", signal.SIGFPE, " debug_fault (quoin-server+0x"),
          ("ill", signal.SIGILL, " debug_fault (quoin-server+0x"),
          ("assert", signal.SIGABRT, "fail_assertion: assertion failed")]


def report_of(server, number):
    """Waits until the server has ended by this signal, and returns the lines of its report."""
    code = server.wait_until_ended(60)
    if not (OPTIONS.is_sanitized and "Sanitizer" in server.log()):
        same(code, -number)
    with open(os.path.join(server.directory, "quoin.log")) as log:
        return "".join(re.findall(r"# Crash: (.*\n)", log.read()))


def logging_server(**directives):
    server = Server(start=False, memory_only="yes", **directives)
    server.directives["logfile"] = os.path.join(server.directory, "quoin.log")
    return server.start()


@pytest.mark.first
def test_each_kind_of_crash_logs_the_version_the_request_and_the_stack_on_any_thread():
    for fault, number, text in FAULTS:
        for words, thread in (([], "quoin-server"), (["HELPER"], "quoin-read")):
            with logging_server() as server, server.client() as client:
                version = server.info("server")["quoin_version"]
                client.send("DEBUG", "FAULT", fault, *words)
                report = report_of(server, number)
                request = " ".join(f'"{word}"' for word in ["DEBUG", "FAULT", fault, *words])
                for part in (f"quoin {version} ends because of {number.name} in thread {thread}\n",
                             f"request: {request}\n", text,
                             " execute_on_fiber (" if fault != "stack" else "#30 "):
                    assert part in report, f"{part!r} is missing in\n{report}"


def test_the_report_shortens_a_transaction_and_hides_its_passwords():
    with logging_server() as server, server.client() as client:
        client.pipeline(("MULTI",), ("SET", "key\n", "v" * 100000), ("DEL", *range(10000)),
                        ("DEBUG", "FAULT", "segv"), ("AUTH", "me", "hidden"),
                        ("HELLO", 2, "AUTH", "me", "hidden"), ("ACL", "SETUSER", "me", ">hidden"),
                        ("CONFIG", "SET", "requirepass", "hidden"))
        client.send("EXEC")
        report = report_of(server, signal.SIGSEGV)
        for part in ('request: "EXEC"\n', 'queued command: "SET" "key\\x0a" "vvv', "(100000 bytes)",
                     "(10001 arguments)", '"requirepass" "(redacted)"',
                     'running command: "DEBUG" "FAULT" "segv"\n'):
            assert part in report, f"{part!r} is missing in\n{report}"
        assert "hidden" not in report and len(report) < 10000, report


def test_the_report_can_leave_out_all_arguments():
    with logging_server(hide_user_data_from_log="yes") as server, server.client() as client:
        client.pipeline(("MULTI",), ("SET", "private", "private"), ("DEBUG", "FAULT", "segv"))
        client.send("EXEC")
        report = report_of(server, signal.SIGSEGV)
        assert '"SET" ... (3 arguments)' in report and "private" not in report, report


def test_a_signal_of_another_process_is_reported_as_such():
    with logging_server(io_threads=2) as server:
        os.kill(server.pid, signal.SIGABRT)
        report = report_of(server, signal.SIGABRT)
        assert f"process {os.getpid()} has sent the signal" in report, report
        assert "was executing no request" in report, report


def test_no_thread_of_the_server_blocks_the_signals_of_crashes():
    with Server(io_threads=2) as server, server.client() as client:
        same(client.pipeline(("SET", "a", 1), ("SAVE",)), [b"OK", b"OK"])

        def blocking_threads():
            found = []
            for text in thread_files(server, "status"):
                status = dict(line.split(":\t", 1) for line in text.splitlines() if ":\t" in line)
                if int(status["SigBlk"], 16) >> (signal.SIGBUS - 1) & 1:
                    found.append(status["Name"].strip())
            return [name for name in found if name.startswith("quoin-")]
        wait_for(lambda: not blocking_threads(), 30, "all threads to accept SIGBUS")


@pytest.fixture(autouse=True)
def no_core_files():
    resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
