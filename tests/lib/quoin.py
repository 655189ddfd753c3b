"""Servers under test and a small test runner; Python's standard library only.

    from quoin import Server, test, main

    @test
    def ping_answers_pong(r):              # r: a client of the shared server, all data flushed
        assert r("PING") == b"PONG"

    @test
    def a_restart_keeps_data(_):           # a server of its own
        with Server(appendfsync="always") as server: ...

    main()

A parameter named r is a RESP2 client, r3 one that said HELLO 3, server the shared Server; others
get None. `--target redis` runs the same tests against the reference (REFERENCE), which is how they
were verified; `--only WORD` those whose name contains it; QUOIN_SERVER names the program.

`--via-follower` makes each single Server a follower in a cluster of three (follower.py). A test
that cannot pass there has the marker @test(single_node="..."), with the bold words of the entry in
conf/guide/differences.md that explains why. Likewise, a test that cannot pass with `--shards N` has
the marker @test(one_shard="..."), with the words of its entry in conf/guide/shards.md.

Tests with the marker @test(waits=True) are idle for most of their time. They run one after the
other in a second process, beside the other tests of the file.
"""

import argparse
import atexit
import binascii
import collections
import contextlib
import ctypes
import functools
import inspect
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback

sys.dont_write_bytecode = True  # before the import below, which would write it

from follower import LEADERS, BuildsCluster, Companions  # noqa: E402
from leaders import balanced, keep_leaders  # noqa: E402
from resp import Client, ConnectionClosed, Error, Simple, typed  # noqa: E402

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
PR_SET_PDEATHSIG = 1
START_SECONDS = 30
STOP_SECONDS = 30
SLOTS = 16384

# What only Quoin knows; left out for others.
QUOIN_ONLY = {"shards", "wal-segment-size", "flush-bytes", "flush-age-ms", "entry-max",
              "disk-reserve", "reader-threads", "block-cache-size", "clock-skew-max",
              "maxdata", "memory-only", "warm-keys", "paged-value-min", "page-max-elements"}

# With --paged. A paged value behaves like a large encoding: it has no insertion order, and keeps
# the score -0. So the small encodings are turned off, also at the reference. A paged stream has
# no nodes, so an approximate trim is only the same if the size of the entries does not matter.
PAGED = {"paged-value-min": 1, "page-max-elements": 4, "hash-max-listpack-entries": 0,
         "set-max-intset-entries": 0, "set-max-listpack-entries": 0, "zset-max-listpack-entries": 0,
         "stream-node-max-bytes": 0}

# What Quoin's answers are compared with. valkey-server answers as Redis 7.2, redis-server of
# Debian 12 as 7.0: without the former some differences must be allowed for.
REFERENCE = os.environ.get("QUOIN_REFERENCE") or \
    ("valkey-server" if shutil.which("valkey-server") else "redis-server")
IS_OLD_REFERENCE = REFERENCE == "redis-server"
# A sanitizer replaces jemalloc. It does not round sizes up, and keeps 256 MiB of freed memory.
IS_SANITIZED = bool(os.environ.get("QUOIN_SANITIZED"))

SERVERS = []     # running ones, to be killed at the end whatever happens
LAST_WORDS = []  # of servers that died while a test ran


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
            note_old_reference()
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
        return self.companions.servers[LEADERS[0]] if self.companions else self

    def leader_of(self, key):
        """The Server that executes the requests for this key."""
        if not self.companions:
            return self
        node = LEADERS[shard_of(key, int(self.directives.get("shards", 1))) % len(LEADERS)]
        return self.companions.servers.get(node, self)

    @property
    def leaders(self):
        """The Servers that lead a shard."""
        if not self.companions:
            return [self]
        return [self.companions.servers.get(node, self)
                for node in LEADERS[:int(self.directives.get("shards", 1))]]

    def total(self, field, section="everything"):
        """A number of INFO that counts the work of a leader, summed over the leaders."""
        return sum(int(leader.info(section)[field]) for leader in self.leaders)

    @property
    def nodes(self):
        """This Server, and with --via-follower the other nodes of its cluster."""
        return [self, *self.companions.servers.values()] if self.companions else [self]

    @property
    def data(self):
        return os.path.join(self.directory, "data")

    @property
    def pid(self):
        return self.process.pid

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None and self.has_died():
            LAST_WORDS.append(self.last_words())
        self.delete()

    def has_died(self):
        """Ended without being told to."""
        return self in SERVERS and (self.process.poll() is not None
                                    or bool(self.companions and self.companions.ended()))

    def last_words(self):
        words = "\n".join(self.log().splitlines()[-25:])
        return f"the server ended with {self.process.returncode}; its last lines:\n{words}\n" + \
            (self.companions.last_words() if self.companions else "")

    # --- Life ---

    def start(self, wait=True):
        """Starts and waits until it answers. StartFailed when the process ends instead."""
        for attempt in range(5):
            fixed = self.port is not None
            port = self.port if fixed else free_port()
            self._launch(port)
            try:
                if wait:
                    self._wait_until_it_answers(port)
                if wait and self.companions:
                    for node in self.nodes[1:]:
                        node._wait_until_it_answers(node.port)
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

    def _wait_until_it_answers(self, port):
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
        self.kill()
        if self.owns_directory:
            shutil.rmtree(self.directory, ignore_errors=True)

    # --- Looking at it ---

    def client(self, **how):
        return Client(self.port, **how)

    def settle(self, client):
        """With --shards, a transaction is finished after its reply. Returns when this node, which
        `client` is connected to, has applied those that were answered."""
        if not SEVERAL_SHARDS:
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
    """Called before a test builds a cluster itself. With --via-follower the test ends here."""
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
        return os.path.join(ROOT, os.environ.get("QUOIN_COUNTING", "build/counting/quoin-server"))
    return os.path.join(ROOT, os.environ.get("QUOIN_SERVER", "src/quoin-server"))


@functools.cache
def note_old_reference():
    """Once; tests/run shows notes whatever the outcome."""
    print("# note: there is no valkey-server here, so redis-server takes its place", flush=True)


def die_with_parent(signum=signal.SIGKILL):
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signum)


PORTS = range(12000, 22000)
PORT_CLAIMS = collections.deque(maxlen=64)  # The socket of an older claim is closed.


def free_port():
    """Below the ephemeral range, so that no outgoing connection takes it meanwhile; also the port
    for links between nodes, which is 10000 higher."""
    while not claim_port(port := random.choice(PORTS)):
        pass
    return port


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


def leave_on_signal(signum, _frame):
    sys.exit(128 + signum)


atexit.register(kill_servers)
for _signum in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
    signal.signal(_signum, leave_on_signal)


# --- Waiting and comparing --------------------------------------------------------------------

def wait_for(condition, seconds=10, what="the condition"):
    """Polls until condition() is true and returns its value; fails after `seconds`."""
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        assert time.monotonic() < deadline, f"{what} did not come in {seconds} s"
        time.sleep(0.005)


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


# --- The test runner --------------------------------------------------------------------------

TESTS = []
SHARED = ("r", "r3", "s", "t", "server")  # parameters that need the shared server


def test(function=None, only=None, single_node=None, one_shard=None, waits=False):
    """Registers a test. only="quoin" or only="redis" restricts it to one target. single_node names
    the documented difference because of which it cannot pass with --via-follower, and one_shard
    does so for --shards. waits: the test is mostly idle, and shares no variable or file with other
    tests."""
    if function is None:
        return lambda wrapped: test(wrapped, only, single_node, one_shard, waits)
    function.single_node = single_node
    function.one_shard = one_shard
    function.waits = waits
    TESTS.append((function, only))
    return function


def read_options():
    parser = argparse.ArgumentParser()
    parser.add_argument("--target", choices=["quoin", "redis"], default="quoin")
    parser.add_argument("--only", default="", help="tests whose name contains this")
    parser.add_argument("--memory-only", action="store_true",
                        help="memory-only yes for all servers; only tests of the shared one run")
    parser.add_argument("--paged", action="store_true",
                        help="all servers page each value that has element rows, in tiny pages")
    parser.add_argument("--shards", type=int, help="for all servers that do not set the directive")
    parser.add_argument("--via-follower", action="store_true",
                        help="each single server is a follower in a cluster of three")
    options, OPTIONS_REST[:] = parser.parse_known_args()
    return options


OPTIONS_REST = []
OPTIONS = read_options()
SEVERAL_SHARDS = (OPTIONS.shards or 1) > 1
# Directives for a server that gets long pipelines of independent commands.
PARALLEL_PIPELINES = {"pipeline_order": "shard"} if SEVERAL_SHARDS else {}


def main(**directives):
    """Runs the registered tests in order and exits; directives are the shared server's."""
    chosen = [function for function, only in TESTS
              if only in (None, OPTIONS.target) and OPTIONS.only in function.__name__
              and (not OPTIONS.memory_only or uses_shared_server(function))]
    if SEVERAL_SHARDS:
        chosen = without_marked_tests(chosen, "one_shard", "with one shard")
    if OPTIONS.via_follower:
        chosen = without_marked_tests(chosen, "single_node", "on a single node")
        count, failed = run_tests(chosen, directives)
        if count == 0:
            print(f"ok 1 - {area()}_has_no_test_to_run_through_a_follower")
        print(f"1..{max(count, 1)}")  # only now is it known
    else:
        print(f"1..{len(chosen)}", flush=True)
        failed = run_in_two_processes(chosen, directives)
    sys.exit(1 if failed else 0)


def run_in_two_processes(functions, directives):
    """Returns whether a test has failed. The output of the tests that wait is printed last."""
    waiting = [function for function in functions if function.waits]
    others = [function for function in functions if not function.waits]
    if not waiting or not others:
        return run_tests(functions, directives)[1]
    with tempfile.TemporaryFile() as output:
        child = os.fork()
        if child == 0:
            run_as_child(waiting, directives, len(others), output)
        _, failed = run_tests(others, directives)
        _, status = os.waitpid(child, 0)
        output.seek(0)
        sys.stdout.buffer.write(output.read())
    return failed or status != 0


def run_as_child(functions, directives, number, output):
    """Ends the process without the exit handlers of the parent, which would delete its files."""
    failed = True
    try:
        SERVERS.clear()
        die_with_parent(signal.SIGTERM)
        for stream in (sys.stdout, sys.stderr):
            os.dup2(output.fileno(), stream.fileno())
        _, failed = run_tests(functions, directives, number)
    except BaseException:
        traceback.print_exc()
    finally:
        try:
            kill_servers()
        finally:
            os._exit(1 if failed else 0)


def run_tests(functions, directives, number=0):
    """Prints a line for each test, from number + 1 on. Returns the last number, and whether a test
    has failed."""
    shared = Shared(directives)
    failed = False
    for function in functions:
        start = time.monotonic()
        try:
            failure = shared.run(function)
        except BuildsCluster:
            LAST_WORDS.clear()
            print(f"# {function.__name__} builds a cluster itself, and is not run twice")
            continue
        number += 1
        name = f"{area()}_{function.__name__}"
        seconds = time.monotonic() - start
        print(f"{'not ok' if failure else 'ok'} {number} - {name}"
              + (f"  [{seconds:.1f} s]" if seconds > 1 else ""))
        if failure:
            failed = True
            print("\n".join("# " + line for line in failure.splitlines()))
        sys.stdout.flush()
    shared.stop()
    return number, failed


def without_marked_tests(functions, marker, where):
    """Notes the reasons; tests/run shows notes whatever the outcome."""
    reasons = collections.Counter(getattr(function, marker) for function in functions)
    for reason, count in reasons.items():
        if reason:
            print(f"# note: {count} only {where}: {reason}")
    return [function for function in functions if not getattr(function, marker)]


def uses_shared_server(function):
    return any(name in SHARED for name in inspect.signature(function).parameters)


def area():
    return os.path.splitext(os.path.basename(sys.argv[0]))[0]


class Shared:
    """The server that most tests of a file share; started anew when a test has broken it."""

    def __init__(self, directives):
        self.directives = directives
        self.server = None

    def run(self, function):
        """None, or what went wrong."""
        clients = []
        try:
            function(*[self.argument(name, clients)
                       for name in inspect.signature(function).parameters])
            self.check_alive()
            return None
        except Exception:
            return traceback.format_exc() + self.last_words()
        finally:
            for client in clients:
                client.close()

    def argument(self, name, clients):
        if name not in SHARED:
            return None
        if self.server is None:
            self.server = Server(**self.directives)
        if name == "server":
            return self.server
        client = self.server.client(protocol=3 if name == "r3" else 2)
        clients.append(client)
        if name in ("s", "t"):  # further connections
            return client
        reply = client("FLUSHALL")
        assert reply == b"OK", reply
        self.server.settle(client)
        return client

    def check_alive(self):
        if self.server and (self.server.process.poll() is not None or self.server.has_died()):
            raise AssertionError(f"the server ended with {self.server.process.returncode}")

    def last_words(self):
        """What servers that died wrote last; a new one is started for the next test."""
        words = "".join(LAST_WORDS)
        LAST_WORDS.clear()
        if self.server and self.server.has_died():
            words += self.server.last_words()
            self.stop()
        return words

    def stop(self):
        if self.server:
            self.server.delete()
        self.server = None
