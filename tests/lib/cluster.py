"""A cluster under test: its nodes, the faults that they can have, and what they report.

    with Cluster(3, shards=4) as cluster:          # formed, and each shard has a leader
        cluster.on_leader("SET", "a", "1")         # again after a change of the leader
        leader = cluster.leader()
        cluster.kill(leader)
        cluster.leader(other_than=leader)

Nodes are numbered from 1, and cluster[number] is a quoin.Server. With has_links, they reach each
other through the proxies of cluster.links, which a test can cut or slow (links.py). storm.py causes
faults while clients work.
"""

import collections
import functools
import os
import shutil
import signal
import tempfile
import time

from links import APPEND, Links
from quoin import Server, builds_cluster, free_ports, parse_info, stable_leaders, wait_for
from resp import Client, ConnectionClosed, Error, ProtocolError, encode

SECRET = "tests-of-this-file"
LEADER_SECONDS = 30
ANSWER_SECONDS = 20
SEARCH_SECONDS = 1  # for each node, if all are queried: one of them may be blocked on purpose
BROKEN = (OSError, ConnectionClosed, ProtocolError)
AWAY = (b"MOVED", b"CLUSTERDOWN", b"TRYAGAIN")


class Cluster:
    """`formed` of `count` nodes list each other; the others only get ports, for add(). The
    directives are those of Server."""

    split_count = 0  # A test that splits shards raises this.

    def __init__(self, formed=3, count=None, start=True, has_links=False, **directives):
        builds_cluster()
        self.count = count or formed
        self.formed = list(range(1, formed + 1))
        self.directives = {"cluster-secret": SECRET, **with_hyphens(directives)}
        self.directory = tempfile.mkdtemp(prefix="quoin-test-")  # for the files of the test
        self.ports = free_ports(2 * self.count)
        self.servers = {}
        self.program = None                # of the nodes that are made later; see Server
        self.paused = set()
        self.down = set()                  # from kill() or stop() until the node answers again
        self.ends = collections.Counter()  # node -> how often these functions have ended it
        self.links = Links({number: self.peer_port(number)
                            for number in range(1, self.count + 1)}) if has_links else None
        try:
            for number in self.formed:
                self.make(number, self.formed if formed > 1 else [])
            if start:
                self.start(*self.formed)
                self.wait_for_leaders()
        except BaseException:
            self.delete()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.delete()

    def __getitem__(self, number):
        return self.servers[number]

    def delete(self):
        for server in self.servers.values():
            server.delete()
        if self.links:
            self.links.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    # --- Making nodes ---

    def port(self, number):
        return self.ports[2 * number - 2]

    def peer_port(self, number):
        return self.ports[2 * number - 1]

    def address(self, number):
        return f"127.0.0.1:{self.port(number)}"

    def listed(self, numbers):
        """The value of the directive `cluster` for these nodes."""
        def reached_at(number):
            return self.links.ports[number] if self.links else self.peer_port(number)
        return ",".join(f"{number}={self.address(number)}@{reached_at(number)}"
                        for number in numbers)

    def make(self, number, listed, **directives):
        """A node that is not started yet, in an empty directory."""
        if number in self.servers:
            self.servers[number].delete()
        given = {**self.directives, "node": number, "cluster-port": self.peer_port(number)}
        if listed:
            given["cluster"] = self.listed(listed)
        self.servers[number] = Server(port=self.port(number), start=False,
                                      **given | with_hyphens(directives))
        self.servers[number].program = self.program
        return self.servers[number]

    def start(self, *numbers):
        """Starts the nodes together, since they wait for each other. Returns when they answer."""
        for number in numbers:
            self[number].start(wait=False)
        self.wait_for_answers(*numbers)

    def start_all(self, order=None):
        """Starts the nodes that do not run. Returns when all answer, and there is a leader."""
        self.start(*(number for number in order or self.servers if not self.runs(number)))
        self.wait_for_answers(*self.servers)
        self.leader()

    def wait_for_answers(self, *numbers):
        for number in numbers:
            self[number].wait_until_it_answers(self.port(number))
            self.down.discard(number)

    def add(self, number, others, seconds=60, **directives):
        """Starts an empty node that waits, and takes it in as a voter. An election may drop the
        request, so it is repeated in each new term."""
        self.make(number, [*others, number], **directives).start(wait=False)
        address = self.listed([number]).partition("=")[2]
        terms = set()  # in which the request was accepted

        def is_voter():
            term = shard_line(self.raft(self.leader()))["term"]
            if terms and (member := self.members().get(number)):
                return member["role"] == b"voter"
            if term not in terms:
                reply = self.ask_leader("RAFT", "ADD", number, address)
                if reply == b"OK" or reply.startswith(b"INDETERMINATE"):
                    terms.add(term)
                else:  # The leader may not have seen the members of the other shards yet.
                    assert reply.endswith(b"try again") or reply.startswith(AWAY) or terms, reply
            return False
        wait_for(is_voter, seconds, f"node {number} as voter")
        self.wait_for_answers(number)

    # --- Faults ---

    def kill(self, number):
        """kill -9."""
        self.count_end(number)
        self[number].kill()

    def stop(self, *numbers):
        """SIGTERM for these nodes, or for all that run. They must exit without an error."""
        for number in numbers or self.running():
            self.count_end(number)
            code = self[number].stop()
            assert code == 0, f"node {number}: exit code {code}\n{self[number].log()}"

    def count_end(self, number):
        self.paused.discard(number)
        self.down.add(number)
        self.ends[number] += 1

    def restart(self, number, hard=True):
        """Returns when the node answers; it need not know a leader by then."""
        if self.runs(number):
            (self.kill if hard else self.stop)(number)
        self.start(number)

    def pause(self, number):
        """SIGSTOP, and returns when the process has stopped."""
        os.kill(self[number].pid, signal.SIGSTOP)
        wait_for(lambda: self.process_state(number) == "T", what="the stop")
        self.paused.add(number)

    def resume(self, number):
        self.paused.discard(number)
        os.kill(self[number].pid, signal.SIGCONT)

    def isolate_with_writes(self, leader, *clients_and_requests):
        """Isolates the leader after it has executed a write of each list of requests, which no
        other node has received. Heartbeats pass until then, because the leader executes nothing
        without its lease. For one shard, and within stable_leaders."""
        for other in self.followers(leader):
            self.links.cut_channel(leader, other, APPEND)
        for client, requests in clients_and_requests:
            last = self.shard(leader)["last"]
            client.send_raw(b"".join(encode(*request) for request in requests))
            wait_for(lambda: self.shard(leader)["last"] != last, LEADER_SECONDS, "the entry")
        self.links.isolate(leader)

    def mend(self):
        """Afterwards all nodes run, and reach each other."""
        if self.links:
            self.links.heal()
        for number in list(self.paused):
            self.resume(number)
        self.start_all()

    def transfer(self, to, shard=0):
        """Returns when this node leads the shard. The request is repeated, because a transfer may
        be given up, and because the nodes also balance their shards."""
        def leads():
            leader = self.leader(shard)
            if leader != to:
                with self.client(leader) as client:
                    client("RAFT", "TRANSFER", shard, to)
            return self.claimed_leader(shard) == to
        wait_for(leads, 20, f"node {to} to lead shard {shard}")

    # --- The state of the nodes ---

    @property
    def shard_count(self):
        return int(self.directives.get("shards", 1)) + self.split_count

    def runs(self, number):
        process = self[number].process
        return process is not None and process.poll() is None

    def running(self):
        return [number for number in self.servers if self.runs(number)]

    def followers(self, leader):
        return [number for number in self.servers if number != leader]

    def process_state(self, number):
        with open(f"/proc/{self[number].pid}/stat") as file:
            return file.read().rsplit(")", 1)[1].split()[0]

    def raise_if_died(self):
        """Fails if a node has ended by itself, and the test has not waited for this."""
        for number, server in list(self.servers.items()):
            assert not server.has_died(), f"node {number}: {server.last_words()}"

    def client(self, number, **how):
        return Client(self.port(number), **how)

    def raft(self, number):
        """INFO raft of a node that must answer: field -> text."""
        return self[number].info("raft")

    def info(self, number, section="everything", seconds=ANSWER_SECONDS):
        """field -> text, or None if the node does not answer."""
        if not self.runs(number) or number in self.paused:
            return None
        try:
            with self.client(number, timeout=seconds) as client:
                reply = client("INFO", section)
                return None if isinstance(reply, Error) else parse_info(reply)
        except BROKEN:
            return None

    def shard(self, number, shard=0, seconds=ANSWER_SECONDS):
        """The line of a shard in INFO: role, term, applied and so on. None without an answer."""
        info = self.info(number, "raft", seconds)
        if info is None or f"shard{shard}" not in info:
            return None
        return shard_line(info, shard)

    def members(self, number=None):
        """number -> {field: value}, as this node or the leader of shard 0 reports."""
        with self.client(number or self.leader(), protocol=3) as client:
            return {found["node"]: found for found in
                    ({key.decode(): value for key, value in member}
                     for member in client("RAFT", "MEMBERS"))}

    def term(self, shard=0):
        return max(int(facts["term"]) for number in self.servers
                   for facts in [self.shard(number, shard)] if facts)

    # --- Leaders ---

    def leader(self, shard=0, other_than=None):
        """Waits until a node leads the shard and has its lease, and returns its number."""
        def find():
            self.raise_if_died()
            number, line = self.claims().get(shard, (None, {}))
            return line.get("lease") == "1" and number != other_than and number
        return wait_for(find, LEADER_SECONDS, f"a leader of shard {shard}")

    def claimed_leader(self, shard=0):
        """The node that reports that it leads the shard now, or None."""
        return self.claims().get(shard, (None,))[0]

    def leaders(self, shards):
        """claimed_leader() of the first shards, or None while one of them has none."""
        claims = self.claims()
        return [claims[shard][0] for shard in range(shards)] \
            if all(shard in claims for shard in range(shards)) else None

    def claims(self):
        """shard -> (node, its line). A deposed leader may not have noticed, so the highest term
        counts."""
        found = [(int(fields(text)["term"]), int(name[5:]), number, fields(text))
                 for number in list(self.servers)
                 for name, text in (self.info(number, "raft", SEARCH_SECONDS) or {}).items()
                 if name[5:].isdigit() and "role=leader" in text]
        return {shard: (number, line) for _, shard, number, line in sorted(found)}

    def stable_leaders(self):
        return stable_leaders({number: self[number] for number in self.running()})

    def wait_for_leaders(self):
        """Until every running node knows who leads each shard."""
        def all_follow():
            self.raise_if_died()
            claims = self.claims()
            infos = map(self.raft, self.running())
            return len(claims) >= self.shard_count and all(
                line["lease"] == "1" and shard_line(info, shard)["leader"] == str(number)
                for info in infos for shard, (number, line) in claims.items())
        wait_for(all_follow, 2 * LEADER_SECONDS, "leaders that all nodes follow")

    def ask_leader(self, *words):
        with self.client(self.leader()) as client:
            while True:
                reply = client(*words)
                # A new leader refuses RAFT commands until its first entry is committed.
                if not (isinstance(reply, Error) and b"becoming the leader" in reply):
                    return reply
                time.sleep(0.01)

    def on_leader(self, *words, seconds=15):
        """Asks whoever leads shard 0 until the answer is none of a change of leaders."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                reply = self.ask_leader(*words)
                if not (isinstance(reply, Error) and reply.startswith(AWAY)):
                    return reply
            except (OSError, ConnectionClosed):
                pass
            assert time.monotonic() < deadline, f"no leader answered {words}"

    # --- Waiting for replication ---

    def wait_for_role(self, number, role, seconds=20):
        """role None: it is no member, nor on its way in or out."""
        def has_it():
            member = self.members().get(number)
            return (member["role"] if member else None) == role
        wait_for(has_it, seconds=seconds, what=f"node {number} as {role}")

    def wait_until_caught_up(self, number, seconds=60, shard=0):
        """Until the node has applied what was committed at the call."""
        goal = int(wait_for(lambda: self.shard(self.leader(shard), shard), seconds,
                            "an answer of the leader")["commit"])

        def caught_up():
            facts = self.shard(number, shard)
            return facts and int(facts["applied"]) >= goal
        wait_for(caught_up, seconds, f"node {number} at index {goal}")

    def wait_until_equal(self, seconds=60):
        """Until all running nodes have the same entries in each shard, and have applied them."""
        def is_equal(lines):
            return len({(line["applied"], line["term"]) for line in lines}) == 1 and \
                all(line["applied"] == line["last"] for line in lines)

        def are_equal():
            self.raise_if_died()
            infos = [self.info(number, "raft") for number in self.running()]
            return all(infos) and all(is_equal([shard_line(info, shard) for info in infos])
                                      for shard in range(self.shard_count))
        wait_for(are_equal, seconds, "equal nodes")

    def wait_until_stored(self, seconds=30):
        """Until each running member has written all present entries to its log, so that it keeps
        them if it is killed. A node applies entries, and reports new members, before that."""
        def has_stored(shard, goal):
            leader = self.leader(shard)
            info = self[leader].info()
            absent = f"match={0 if info['placement_state'] == 'off' else goal}"
            return info["aof_buffer_length"] == info["aof_pending_bio_fsync"] == "0" and all(
                int(fields(info.get(f"shard{shard}_peer{number}", absent))["match"]) >= goal
                for number in self.running() if number != leader)
        for shard in range(self.shard_count):
            goal = int(shard_line(self.raft(self.leader(shard)), shard)["last"])
            wait_for(lambda: has_stored(shard, goal), seconds, f"index {goal} of shard {shard}")


def needs_stable_leaders(nodes):
    """Puts a whole test into stable_leaders. nodes() returns the Cluster that the tests share."""
    def decorate(function):
        @functools.wraps(function)
        def run(**fixtures):
            with nodes().stable_leaders():
                function(**fixtures)
        return run
    return decorate


def with_hyphens(directives):
    return {name.replace("_", "-"): value for name, value in directives.items()}


def fields(text):
    """"a=1,b=2" -> {a: 1, b: 2}"""
    return dict(part.split("=", 1) for part in text.split(","))


def shard_line(info, shard=0):
    return fields(info[f"shard{shard}"])


def info_of(client, section):
    return parse_info(client("INFO", section))
