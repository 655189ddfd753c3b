"""No request costs more than linear in what it names or works on.

Each case of cost_cases.py runs with n and with 4n items, on values that are in memory and on
values that have left it. What counts are the steps of the loop's thread (work.py). A cost that
grows more than GROWTH_MAX times fails: a linear one grows 4 times, one with the square 16 times.
Commands whose documentation in Redis says so may cost more; cost_cases.py lists them (DOCUMENTED).
"""

import functools
import re
import threading

import pytest

import cost_cases
import work
from options import OPTIONS
from quoin import parse_info, wait_for
from resp import RECEIVE_SIZE

pytestmark = [pytest.mark.full, pytest.mark.modes(follower="soak", shards="soak")]

SCALE = 5 if OPTIONS.soak else 1
ITEMS, COLD_ITEMS, CLIENTS = 2000 * SCALE, 1000 * SCALE, 250 * SCALE  # n
PARTS = 8            # of the cases; all of them together exceed the timeout of one long test
GROWTH_MAX = 8
SCRIPTS = 10000      # there is a limit for stored scripts
CHEAP_STEPS = 400    # for each item: not looked at any further
MEMORY_MAX = 10000   # bytes for each item, at the peak
TRIES = 3            # background work of the server may add steps: the best of them counts
END = b"$3\r\nend\r\n"


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(counting=True, client_query_buffer_limit="1gb", forward_timeout=120000,
                **OPTIONS.parallel_pipelines)


@functools.cache
def bulk(word):
    return f"${len(str(word))}\r\n{word}\r\n"  # words are ASCII


def encode(requests):
    """As resp.encode, for many words at once. A request is a list, or a line in the inline form."""
    return "".join(request if isinstance(request, str)
                   else f"*{len(request)}\r\n" + "".join(map(bulk, request))
                   for request in requests).encode()


class Meter:
    """Runs requests on a server and measures what they cost."""

    def __init__(self, server):
        self.server = server
        self.client = server.client(timeout=120)
        # With several shards, any node may coordinate a request, or execute a part of it.
        others = [node for node in server.nodes if node is not server and OPTIONS.several_shards]
        self.measured = [self.client, *(node.client(timeout=120) for node in others)]
        self.encoded = {}

    def run(self, data, may_fail=False):
        """Sends requests; all their replies have come when that of the ECHO has."""
        data += encode([["ECHO", "end"]])
        sender = threading.Thread(target=self.client.socket.sendall, args=(data,))
        sender.start()
        replies = bytearray()
        while not replies.endswith(END):
            replies += self.client.socket.recv(RECEIVE_SIZE)
        sender.join()
        is_error = replies.startswith(b"-") or b"\r\n-ERR" in replies
        assert may_fail or not is_error, f"a request of the case fails: {bytes(replies[:300])}"

    def cost(self, data):
        """Steps of the loop's thread, the end of the turn included."""
        before = self.settled_steps()
        self.run(data)
        return self.settled_steps() - before

    def settled_steps(self):
        """Followers apply a change after its reply, which may cost more than its execution."""
        if self.server.companions:
            self.server.settle(self.client)
            for client in self.measured:
                self.server.companions.wait_until_applied(client)
        return sum(map(work.steps, self.measured))

    def prepare(self, before, n, is_cold):
        self.run(encode([["FLUSHALL"]]))
        if (before, n) not in self.encoded:
            self.encoded[before, n] = encode(before(n))
        self.run(self.encoded[before, n])
        if is_cold:
            self.run(encode([["DEBUG", "RELOAD"], ["CONFIG", "SET", "maxmemory", 1]]))
            wait_for(self.has_paged_out, 60, "an empty memory")
            self.run(encode([["CONFIG", "SET", "maxmemory", 0]]))

    def has_paged_out(self):
        """A queue is in no database, but is always a paged value."""
        info = self.client("INFO")
        return not re.search(rb"in_memory=[1-9]", info) and parse_info(info)["paged_values"] == "0"

    def flushes(self):
        return int(parse_info(self.client("INFO"))["flushes"])

    def peak_bytes(self):
        with open(f"/proc/{self.server.pid}/status") as file:
            return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmHWM"))

    def forget_peak(self):
        with open(f"/proc/{self.server.pid}/clear_refs", "w") as file:
            file.write("5")


def grows(measure, n):
    """None, or how much more 4n items cost than n; measure(n) gives the cost of n."""
    small = large = float("inf")
    for _ in range(TRIES):
        large = min(large, measure(4 * n))
        if large <= CHEAP_STEPS * 4 * n:
            return None
        small = min(small, measure(n))
        if large <= GROWTH_MAX * small:
            return None
    return f"{n} items cost {small} steps, {4 * n} cost {large}"


def judge(measure, n):
    """None, or how the cost grows: twice, since a value may change its encoding in between."""
    return grows(measure, n) and grows(measure, 4 * n)


def divisor_of(name):
    """Of n. With several shards each item takes longer, but the limit for memory stays."""
    if not OPTIONS.several_shards:
        return 1
    return 80 if name in cost_cases.SERIAL else 4


def check(meter, cases, items, is_cold, verdict=judge):
    """Ends with the first case that fails: to be sure of each takes long."""
    for name, before, requests in cases:
        def measure(n, may_repeat=True):
            meter.prepare(before, n, is_cold)
            data = encode(requests(n))
            flushes = meter.flushes()
            meter.forget_peak()
            resting = meter.peak_bytes()
            cost = meter.cost(data)
            grown = meter.peak_bytes() - resting
            if OPTIONS.is_sanitized or grown < MEMORY_MAX * n * divisor_of(name) + 4 * len(data):
                return cost
            # A flush needs memory for the rows of all earlier cases. Only then is a case repeated.
            excess = f"{name}: {n} take {grown >> 20} MiB"
            assert may_repeat, excess
            wait_for(lambda: meter.flushes() > flushes, 3, f"a flush that explains why {excess}")
            print(f"during a flush, {excess}")
            return measure(n, may_repeat=False)

        failure = verdict(measure, items // divisor_of(name))
        assert not failure, f"{name}: {failure}"


@pytest.mark.parametrize("part", range(PARTS))
def test_what_is_in_memory_costs_no_more_than_linear(server, part):
    check(Meter(server), cost_cases.ALL[part::PARTS], ITEMS, False)


@pytest.mark.single_node("Each node reports its own work")
@pytest.mark.soak
@pytest.mark.parametrize("part", range(PARTS))
def test_what_has_left_memory_costs_no_more_than_linear(server, part):
    cases = [case for case in cost_cases.ALL[part::PARTS] if case[1] != cost_cases.nothing]
    check(Meter(server), cases, COLD_ITEMS, True)


@pytest.mark.single_node("Each node reports its own work")
@pytest.mark.soak
def test_large_tables_cost_no_more_than_linear(server):
    """What a table with too few places costs shows only when a great many keys are in it."""
    meter = Meter(server)
    for name, items, is_cold in (("watch", 25 * ITEMS, False),
                                 ("mget: each key twice", 5 * COLD_ITEMS, True),
                                 ("script|load", SCRIPTS, False),
                                 ("script|flush", SCRIPTS, False)):
        cases = [case for case in cost_cases.ALL if case[0] == name]
        check(meter, cases, items, is_cold, grows)


def test_many_clients_cost_no_more_than_linear(server):
    meter = Meter(server)
    for name, first, requests in cost_cases.CROWDS:
        def measure(n):
            meter.run(encode([["FLUSHALL"], "XGROUP CREATE x g 0 MKSTREAM\r\n"]))
            clients = [server.client() for _ in range(n)]
            for number, client in enumerate(clients):
                client.send(*first.replace("{}", str(number)).split())
            if first.startswith("WATCH"):
                assert all(client.read() == b"OK" for client in clients)
            else:
                wait_for(lambda: int(server.info("clients")["blocked_clients"]) == n, 60)
            cost = meter.cost(encode(requests(n)))
            for client in clients:
                assert first.startswith("WATCH") or client.read()
                client.close()
            return cost

        failure = judge(measure, CLIENTS)
        assert not failure, f"{name}: {failure}"


# SCRIPT FLUSH waits until thousands of earlier scripts are stored.
