"""Servers under test, and functions to wait and to compare.

    def test_ping_answers_pong(r):             # r: a client of the shared server, without keys
        ask(r, "PING", "PONG")

    def test_a_restart_keeps_data():           # a server of its own
        with Server(appendfsync="always") as server: ...

plugins/servers.py has the fixtures, and options.py the modes. The benchmark uses this file, too, so
it needs only Python's standard library. QUOIN_SERVER names another program for the servers.
"""

import atexit
import binascii
import collections
import contextlib
import ctypes
import functools
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import warnings

from follower import BuildsCluster, Companions
from leaders import balanced, keep_leaders
from options import OPTIONS, ROOT, built
from resp import TIMEOUT, Client, ConnectionClosed, Error, Simple, typed

PR_SET_PDEATHSIG = 1
START_SECONDS = 30
STOP_SECONDS = 30
SLOTS = 16384
LOG_LINES = 40  # of each server in the report of a failure

# What only Quoin knows; left out for others.
QUOIN_ONLY = {"shards", "wal-segment-size", "flush-bytes", "flush-age-ms", "entry-max",
              "disk-reserve", "reader-threads", "block-cache-size", "clock-skew-max",
              "maxdata", "memory-only", "warm-keys", "paged-value-min", "page-max-elements"}

# For the mode `paged`. A paged value behaves like a large encoding: it has no insertion order, and
# keeps the score -0. So the small encodings are turned off, also at the reference. A paged stream
# does not remember where its nodes ended before a deletion, so their size must not matter.
PAGED = {"paged-value-min": 1, "page-max-elements": 4, "hash-max-listpack-entries": 0,
         "set-max-intset-entries": 0, "set-max-listpack-entries": 0, "zset-max-listpack-entries": 0,
         "stream-node-max-bytes": 0}

# What Quoin's answers are compared with. valkey-server answers as Redis 7.2, redis-server of
# Debian 12 as 7.0: without the former some differences must be allowed for.
REFERENCE = os.environ.get("QUOIN_REFERENCE") or \
    ("valkey-server" if shutil.which("valkey-server") else "redis-server")
IS_OLD_REFERENCE = REFERENCE == "redis-server"

SERVERS = []     # running ones, to be killed at the end whatever happens
ENDED_LOGS = []  # (title, text) of the servers that the present test has deleted
SHARED = contextlib.ExitStack()  # is closed after the last test of each file


class StartFailed(Exception):
    """The server ended instead of answering: .code and .output say how and why."""

    def __init__(self, code, output):
        super().__init__(f"exit code {code}\n{output}")
        self.code = code
        self.output = output


class Server:
    """A server process in a directory of its own. Directives are keywords (_ for -) or words.

    Deleted with its directory on leaving `with`, unless the directory was given. It dies with
    this process, even when that is killed.
    """

    def __init__(self, *words, directory=None, target=None, start=True, counting=False,
                 **directives):
        self.counting = counting  # see work.py
        self.target = target or OPTIONS.target
        if self.target == "redis" and IS_OLD_REFERENCE:
            warnings.warn("there is no valkey-server here, so redis-server takes its place")
        self.file = None  # the path of a configuration file; set it before start()
        self.program = None  # the path of another build of Quoin; set it before start()
        self.words = list(words)
        self.directives = {key.replace("_", "-"): value for key, value in directives.items()}
        if OPTIONS.memory_only:
            self.directives.setdefault("memory-only", "yes")
        if OPTIONS.shards:
            self.directives.setdefault("shards", OPTIONS.shards)
        if OPTIONS.paged:
            self.directives = PAGED | self.directives
            if program(self.target).endswith("redis-server"):  # 7.0 has no sets as listpacks
                del self.directives["set-max-listpack-entries"]
        if "node" in self.directives or self.directives.get("cluster-enabled") == "yes":
            builds_cluster()
        self.owns_directory = directory is None
        self.directory = directory or tempfile.mkdtemp(prefix="quoin-test-")
        self.process = None
        # A member that finds its log damaged rejoins, which would hide the damage from a test.
        self.may_quarantine = False
        has_companions = OPTIONS.via_follower and not self.is_redis and "--node" not in words
        self.companions = Companions(self, Server, free_port) if has_companions else None
        self.port = self.directives.pop("port", None)
        self.log_path = os.path.join(self.directory, "server.log")
        if start:
            try:
                self.start()
            except BaseException:
                self.delete()
                raise

    @property
    def is_redis(self):
        """Anything that is not Quoin."""
        return self.target != "quoin"

    @property
    def leader(self):
        """The Server that executes the requests for shard 0, and so expires and evicts its keys."""
        return self.companions.servers[2] if self.companions else self

    def leader_of(self, key):
        """The Server that executes the requests for this key."""
        if not self.companions:
            return self
        leaders = self.companions.leaders
        node = leaders[shard_of(key, int(self.directives.get("shards", 1))) % len(leaders)]
        return self.companions.servers.get(node, self)

    @property
    def leaders(self):
        """The Servers that lead a shard."""
        if not self.companions:
            return [self]
        return [self.companions.servers.get(node, self)
                for node in self.companions.leaders[:int(self.directives.get("shards", 1))]]

    def total(self, field, section="everything"):
        """A number of INFO that counts the work of a leader, summed over the leaders."""
        return sum(int(leader.info(section)[field]) for leader in self.leaders)

    @property
    def nodes(self):
        """This Server, and in a mode with a follower the other nodes of its cluster."""
        return [self, *self.companions.servers.values()] if self.companions else [self]

    @property
    def data(self):
        return os.path.join(self.directory, "data")

    @property
    def pid(self):
        return self.process.pid

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.delete()

    def has_died(self):
        """Ended without being told to."""
        return self in SERVERS and (self.process.poll() is not None
                                    or bool(self.companions and self.companions.ended()))

    def last_words(self):
        words = "\n".join(self.log().splitlines()[-25:])
        return f"the server ended with {self.process.returncode}; its last lines:\n{words}\n" + \
            (self.companions.last_words() if self.companions else "")

    def end_of_log(self):
        """A title and the last lines of all starts."""
        code = self.process.poll()
        node = f" {self.directives['node']}" if "node" in self.directives else ""
        state = "still running" if code is None else f"ended with {code}"
        try:
            with open(self.log_path, "rb") as file:
                file.seek(max(0, os.path.getsize(self.log_path) - 400 * LOG_LINES))
                lines = file.read().decode(errors="replace").splitlines()[-LOG_LINES:]
        except OSError as error:  # The test has removed the disk.
            lines = [str(error)]
        return f"log of {self.target}{node} at port {self.port}, {state}", "\n".join(lines)

    # --- Life ---

    def start(self, wait=True):
        """Starts and waits until it answers. StartFailed when the process ends instead."""
        for attempt in range(5):
            fixed = self.port is not None
            port = self.port if fixed else free_port()
            self._launch(port)
            try:
                if wait:
                    self.wait_until_it_answers(port)
                if wait and self.companions:
                    for node in self.nodes[1:]:
                        node.wait_until_it_answers(node.port)
                    self.companions.place_leaders()
                self.port = port
                return self
            except StartFailed as failure:
                self.kill()
                if fixed or attempt == 4 or "ddress already in use" not in failure.output:
                    raise
        return self

    def _launch(self, port):
        os.makedirs(self.data, exist_ok=True)
        # Many tests restart a server to make its keys cold. Others name the directive.
        hot_keys = os.path.join(self.data, "hot-keys")
        if "warm-keys" not in self.directives and os.path.exists(hot_keys):
            os.remove(hot_keys)
        self.log_begin = os.path.getsize(self.log_path) if os.path.exists(self.log_path) else 0
        command = self.command(port) + (self.companions.launch(port) if self.companions else [])
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, cwd=self.directory,
                                            preexec_fn=die_with_parent)
        SERVERS.append(self)

    def command(self, port):
        words = [self.program or program(self.target, self.counting)]
        words += [self.file] if self.file else []
        words += ["--port", str(port), "--dir", self.data, "--enable-debug-command", "yes"]
        directives = dict(self.directives)
        if self.is_redis:
            words += ["--save", "", "--daemonize", "no"]
            directives = {key: value for key, value in directives.items() if key not in QUOIN_ONLY}
        for key, value in directives.items():
            words += ["--" + key] + (list(map(str, value)) if isinstance(value, (list, tuple))
                                     else [str(value)])
        return words + self.words

    def wait_until_it_answers(self, port):
        deadline = time.monotonic() + START_SECONDS
        while True:
            self._raise_if_ended()
            try:
                with Client(port, timeout=5) as client:
                    if self._is_ours(client("INFO", "everything")):
                        assert self.may_quarantine or not os.path.exists(
                            os.path.join(self.data, "damaged")), self.log()
                        return
            except (OSError, ConnectionClosed):
                pass
            if time.monotonic() > deadline:
                self.kill()
                raise StartFailed(None, f"no answer in {START_SECONDS} s\n" + self.log())
            time.sleep(0.005)

    def _is_ours(self, reply):
        """False while it loads, and when another test's server answers at our port."""
        if isinstance(reply, Error):
            return reply.startswith(b"NOAUTH")
        info = parse_info(reply)
        return info.get("process_id") == str(self.process.pid) and info.get("loading", "0") == "0"

    def _raise_if_ended(self):
        if self.process.poll() is not None:
            self._forget()
            raise StartFailed(self.process.returncode, self.log())
        if self.companions and (other := self.companions.ended()):
            self.kill()
            raise StartFailed(other.process.returncode, other.log())

    def wait_until_ended(self, seconds=STOP_SECONDS):
        """The exit code; kills and fails when it does not end."""
        deadline = time.monotonic() + seconds
        while (code := self.process.poll()) is None:  # wait(seconds) would sleep for up to 50 ms
            if time.monotonic() > deadline:
                self.kill()
                raise AssertionError(f"the server did not end in {seconds} s\n{self.log()}")
            time.sleep(0.002)
        if self.companions:
            self.companions.stop()
        self._forget()
        return code

    def stop(self):
        """SIGTERM, and the exit code."""
        self.process.terminate()
        return self.wait_until_ended()

    def kill(self):
        """kill -9, now."""
        if self.process and self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        self._forget()

    def restart(self, hard=False):
        if hard:
            self.kill()
        else:
            code = self.stop()
            assert code == 0, f"exit code {code}\n{self.log()}"
        return self.start()

    def _forget(self):
        if self.companions:
            self.companions.kill()
        if self in SERVERS:
            SERVERS.remove(self)

    def delete(self):
        if self.process:
            ENDED_LOGS.extend(node.end_of_log() for node in self.nodes)
        self.kill()
        if self.owns_directory:
            shutil.rmtree(self.directory, ignore_errors=True)

    # --- Looking at it ---

    def client(self, timeout=None, **how):
        return Client(self.port, timeout=timeout or TIMEOUT * OPTIONS.slowness, **how)

    def settle(self, client):
        """With shards, a transaction is finished after its reply. Returns when this node, which
        `client` is connected to, has applied those that were answered."""
        if not OPTIONS.several_shards:
            return
        client("DBSIZE")  # It waits for the prepared parts of all shards.
        if self.companions:
            self.companions.wait_until_applied(client)

    def log(self):
        """What this start wrote so far."""
        with open(self.log_path, errors="replace") as file:
            file.seek(self.log_begin)
            return file.read()

    def info(self, section="everything"):
        """field -> text."""
        with self.client() as client:
            return parse_info(client("INFO", section))

    def rss_bytes(self, field="VmRSS"):
        """Resident memory; with the field RssAnon without mapped files, as the kernel may drop
        their pages at any time."""
        with open(f"/proc/{self.pid}/status") as file:
            for line in file:
                if line.startswith(field + ":"):
                    return int(line.split()[1]) * 1024
        raise AssertionError(f"no {field}")

    def written_bytes(self):
        """Bytes this process caused to be written to storage, so far."""
        with open(f"/proc/{self.pid}/io") as file:
            for line in file:
                if line.startswith("write_bytes:"):
                    return int(line.split()[1])
        raise AssertionError("no write_bytes")


def builds_cluster():
    """Called before a test builds a cluster itself. In a mode with a follower, it ends here."""
    if OPTIONS.via_follower:
        raise BuildsCluster


def shard_of(key, shard_count):
    key = key.encode() if isinstance(key, str) else key
    tag, brace, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and brace else key, 0) % SLOTS * shard_count // SLOTS


def parse_info(text):
    lines = [line.split(":", 1) for line in text.decode().splitlines() if ":" in line]
    return {name: value for name, value in lines}


def program(target, counting=False):
    """target: quoin, redis (the reference, whatever it is here), or the name of a program."""
    if target != "quoin":
        return REFERENCE if target == "redis" else target
    if counting:
        return built("counting/quoin-server")
    chosen = os.environ.get("QUOIN_SERVER")
    return os.path.join(ROOT, chosen) if chosen else built("quoin-server")


@functools.cache
def reference_version():
    """(8, 0) with the backports of Debian 12, and (8, 1) on Debian 13."""
    text = subprocess.run([REFERENCE, "--version"], capture_output=True, text=True).stdout
    return tuple(map(int, re.search(r"v=(\d+)\.(\d+)", text).groups()))


def die_with_parent(signum=signal.SIGKILL):
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signum)


PORTS = range(12000, 22000)
PORT_CLAIMS = collections.deque(maxlen=64)  # The socket of an older claim is closed.


def free_port():
    """Below the ephemeral range, so that no outgoing connection takes it meanwhile; also the port
    for links between nodes, which is 10000 higher."""
    while not claim_port(port := random.SystemRandom().choice(PORTS)):
        pass
    return port


def free_ports(count):
    ports = set()
    while len(ports) < count:
        ports.add(free_port())
    return list(ports)


def claim_port(port):
    """Returns False if the port is taken. A server may bind its port late, or be stopped for a
    while. So an abstract socket with the number keeps other test programs from choosing it."""
    with socket.socket() as probe, socket.socket(socket.AF_UNIX) as claim:
        try:
            claim.bind(f"\0quoin-test-port-{port}")
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        PORT_CLAIMS.append(claim.dup())
        return True


def kill_servers():
    for server in list(SERVERS):
        server.delete()


atexit.register(kill_servers)


def shared(function):
    """For a function that makes something which the tests of a file share, such as a cluster. It
    is called only once, and returns a context manager, which is left after the last test."""
    @functools.cache
    def once():
        SHARED.callback(once.cache_clear)
        return SHARED.enter_context(function())
    once.is_shared = True
    return once


# --- Waiting and comparing --------------------------------------------------------------------

def wait_for(condition, seconds=10, what="the condition"):
    """Polls until condition() is true and returns its value; fails after `seconds`."""
    seconds *= OPTIONS.slowness
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        assert time.monotonic() < deadline, f"{what} did not come in {seconds} s"
        time.sleep(0.005)


def refuse_writes(servers):
    """Raises disk-reserve beyond any disk. Waits for all nodes, because leaderships move to one
    that has not checked its disk yet."""
    for server in servers:
        with server.client() as client:
            ask(client, "CONFIG SET disk-reserve 1000000gb", "OK")
    wait_for(lambda: all(server.info()["writes_refused"] == "1" for server in servers),
             what="a refusal on each node")


def with_enough_time(attempt, ms):
    """For steps that must be complete before a TTL or another limit of `ms` ends. attempt(ms)
    returns a false value if the machine was too slow, and is then repeated with twice the time.
    Returns the time that was enough."""
    while not attempt(ms):
        assert ms < 10000, f"{attempt.__name__} has failed even with {ms} ms"
        ms *= 2
    return ms


@contextlib.contextmanager
def stable_leaders(servers):
    """Within these steps no stall moves a leader. `servers` has all nodes by their numbers. Ask
    for the leaders only inside, because they may be moved at first. Afterwards, elections are as
    fast as before, at the nodes that still accept CONFIG SET from the default user."""
    def call(node, *words):
        with contextlib.suppress(OSError, ConnectionClosed), servers[node].client() as client:
            return client(*words)
        return b""
    nodes = list(servers)
    before = {node: call(node, "CONFIG", "GET", "election-timeout") for node in nodes}
    try:
        assert keep_leaders(call, nodes, lambda leaders: balanced(nodes, leaders)), before
        yield
    finally:
        for node, setting in before.items():
            call(node, "CONFIG", "SET", *setting)


def flush(client):
    """Returns when the node has written its applied changes to LevelDB."""
    assert client("RAFT", "SNAPSHOT") == b"OK"
    wait_for(lambda: parse_info(client("INFO", "persistence"))["aof_rewrite_in_progress"] == "0",
             60, "a flush")


def same(found, expected):
    """Equal, or an assertion that shows both."""
    assert found == expected, f"found {shorten(found)}, expected {shorten(expected)}"


class E(str):
    """An expected error reply: its whole text, or its beginning when it ends in '…'."""


def ask(client, request, expected):
    """Sends a request (a str is split at blanks) and compares the reply, kind and content.

    Expected: str a simple string, E an error, bytes a bulk string, int, None, NULL_ARRAY, list,
    and the RESP3 kinds of resp.py. A TTL may be less by the rounded age of the connection.
    """
    words = request.split() if isinstance(request, str) else request
    found = client(*words)
    if isinstance(expected, E):
        try:
            is_error(found, expected)
            return found
        except AssertionError as error:
            raise AssertionError(f"{shorten(request)}: {error}") from None
    if words[0] == "TTL" and type(found) is type(expected) is int and 0 < found < expected:
        expected = max(found, expected - round(time.monotonic() - client.begin))
    assert typed(found) == typed(wire(expected)), \
        f"{shorten(request)}: found {shorten(found)}, expected {shorten(expected)}"
    return found


def asks(client, *pairs):
    """ask for each (request, expected)."""
    for request, expected in pairs:
        ask(client, request, expected)


def wire(expected):
    if isinstance(expected, E):
        return Error(expected.encode())
    if isinstance(expected, str):
        return Simple(expected.encode())
    if isinstance(expected, list):
        return type(expected)(map(wire, expected))
    if isinstance(expected, tuple):
        return tuple(map(wire, expected))
    return expected


def is_error(reply, text):
    """An error reply with exactly this text, or beginning with it when it ends in '…'."""
    assert isinstance(reply, Error), f"found {shorten(reply)}, expected the error {text!r}"
    if text.endswith("…"):
        good = reply.startswith(text[:-1].encode())
    else:
        good = reply == text.encode()
    assert good, f"found the error {reply!r}, expected {text!r}"


def shorten(value):
    text = repr(value)
    return text if len(text) < 600 else f"{text[:400]} … {text[-150:]} ({len(text)} characters)"
