"""The server as a process: signals, daemonize, pidfile, logfile, syslog and service managers."""

import os
import signal
import socket
import tempfile

import pytest

from quoin import Server, ask, asks, parse_info, same, wait_for
from resp import Client

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(shards="soak")]

SYSTEM_LOG = "/dev/log"


def state_of(pid):
    """The letter of the process state, such as S, T (stopped) or Z; None if there is no process."""
    try:
        with open(f"/proc/{pid}/stat") as file:
            return file.read().rsplit(")", 1)[1].split()[0]
    except FileNotFoundError:
        return None


class Supervised(Server):
    """A server with variables that a service manager sets."""

    def __init__(self, variables, *words, **how):
        self.variables = variables
        super().__init__(*words, **how)

    def command(self, port):
        return ["env"] + self.variables + super().command(port)


def test_int_and_term_stop_the_server_and_other_signals_do_not():
    for stop in (signal.SIGINT, signal.SIGTERM):
        with Server() as server:
            with server.client() as r:
                ask(r, "SET a 1", "OK")
                for other in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGPIPE):
                    os.kill(server.pid, other)
                    ask(r, "GET a", b"1")
            os.kill(server.pid, stop)
            same(server.wait_until_ended(), 0)


def start_daemon(server):
    """Starts the server so that it goes to the background. Returns its process id."""
    pidfile = os.path.join(server.directory, "server.pid")
    server.words = ["--daemonize", "yes", "--pidfile", pidfile,
                    "--logfile", os.path.join(server.directory, "daemon.log")]
    server.start(wait=False)
    same(server.process.wait(10), 0)
    wait_for(lambda: os.path.exists(pidfile) and os.path.getsize(pidfile) > 0)
    with open(pidfile) as file:
        return int(file.read())


def test_a_daemon_has_a_pidfile_and_a_log_until_it_stops():
    with Server(start=False) as server:
        directory, pid = server.directory, start_daemon(server)
        try:
            with server.client() as r:
                wait_for(lambda: parse_info(r("INFO", "persistence"))["loading"] == "0")
                same(parse_info(r("INFO", "server"))["process_id"], str(pid))
                asks(r, ("CONFIG GET daemonize", [b"daemonize", b"yes"]), ("SET a 1", "OK"))
            same(os.getsid(pid), pid)
            same(os.readlink(f"/proc/{pid}/fd/1"), "/dev/null")
        finally:
            os.kill(pid, signal.SIGTERM)
        wait_for(lambda: state_of(pid) in (None, "Z"), 30)
        assert not os.path.exists(os.path.join(directory, "server.pid"))
        with open(os.path.join(directory, "daemon.log")) as file:
            assert "ready to exit" in file.read()


def test_a_moved_log_file_is_created_anew():
    with tempfile.TemporaryDirectory() as directory:
        path = os.path.join(directory, "log")
        with Server("--logfile", path, "--loglevel", "verbose") as server, server.client() as r:
            os.rename(path, path + ".1")
            wait_for(lambda: os.path.exists(path))
            ask(r, "CONFIG SET repl-backlog-ttl 33", "OK")  # logs a line
            wait_for(lambda: "repl-backlog-ttl" in open(path).read())


def test_syslog_receives_the_lines_of_the_log():
    if os.path.exists(SYSTEM_LOG) or not os.access(os.path.dirname(SYSTEM_LOG), os.W_OK):
        pytest.skip(f"needs root, and a machine without {SYSTEM_LOG}")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as system_log:
        system_log.bind(SYSTEM_LOG)
        system_log.settimeout(30)
        try:
            with Server("--syslog-enabled", "yes", "--syslog-ident", "my-store",
                        "--syslog-facility", "local3", start=False) as server:
                server.start(wait=False)  # it blocks when ten lines are unread
                line = system_log.recv(2000).decode()
                # 19 is local3, 5 is notice.
                assert line.startswith(f"<{19 * 8 + 5}>"), line
                assert f"my-store[{server.pid}]: quoin" in line, line
                wait_for(lambda: "is starting" in server.log())
        finally:
            os.unlink(SYSTEM_LOG)


def test_upstart_continues_the_server_when_it_is_ready():
    for word in ("upstart", "auto"):
        with Supervised(["UPSTART_JOB=quoin"], "--supervised", word, "--daemonize", "yes",
                        start=False) as server:
            server.start(wait=False)
            wait_for(lambda: state_of(server.pid) == "T")
            os.kill(server.pid, signal.SIGCONT)
            wait_for(lambda: "Ready to accept connections" in server.log())
            port = int(server.log().split("connections on port ")[1].split(",")[0])
            with Client(port) as r:
                same(parse_info(r("INFO", "server"))["process_supervised"], "upstart")
            same(server.stop(), 0)


def test_a_missing_service_manager_is_logged():
    for word, reason in (("systemd", "NOTIFY_SOCKET"), ("upstart", "UPSTART_JOB")):
        with Supervised(["-u", "NOTIFY_SOCKET", "-u", "UPSTART_JOB"], "--supervised", word) \
                as server:
            wait_for(lambda: f"has not set {reason}" in server.log())
            same(server.info("server")["process_supervised"], "no")
