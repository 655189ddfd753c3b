"""The servers of a round: how they are started, kept usable, disturbed, and checked at the end."""

import contextlib
import os
import random
import re
import signal
import subprocess
import time

from cluster import Cluster, fields
from quoin import Server, parse_info, wait_for
from resp import Error

from . import items, objects, queues
from .settings import PASSWORD
from .wire import CLOSED, PATIENCE, Wire

# No drawn request names the user "admin", so the test can always connect.
USERS = f"""user admin on >{PASSWORD} ~* &* +@all
user alice on >{PASSWORD} ~{{a}}* ~a:* %R~{{b}}* %R~b:* resetchannels &ch1 +@all -@dangerous
"""
ALARM = re.compile(r"^.*(Sanitizer|runtime error:)", re.MULTILINE)
BLOCKED_SECONDS = 0.1    # until a blocked client is unblocked, and a script is killed
SETTINGS_SECONDS = 0.7   # until the effects of CONFIG SET are taken back
EXPIRY_SECONDS = 1.1     # until all keys with a short life have expired (values.duration)
# With these settings, nothing changes the data or closes a connection.
CALM = {"maxmemory-policy": "noeviction", "maxdata": 0, "maxmemory": 0, "timeout": 0,
        "maxmemory-clients": 0, "balance-leaders": "no"}


class Stage:
    def __init__(self, configuration):
        self.directives = configuration.directives
        self.is_memory_only = self.directives.get("memory-only") == "yes"
        self.has_transactions = int(self.directives["shards"]) > 1 and \
            self.directives["cluster-enabled"] == "no"  # over several shards
        self.wires = set()
        self.settings = {}  # of each node at its start
        self.target = Server(memory_only="yes", start=False)  # of MIGRATE
        self.cluster = Cluster(configuration.nodes, start=False, cluster_secret=PASSWORD,
                               **self.directives)
        self.servers = self.cluster.servers
        for server in self.servers.values():
            for name in ("node", "cluster-port", "cluster-secret") * (configuration.nodes == 1):
                del server.directives[name]
            server.directives["aclfile"] = os.path.join(server.directory, "users.acl")
            with open(server.directives["aclfile"], "w") as file:
                file.write(USERS)

    def start(self):
        self.target.start()
        for server in self.servers.values():
            server.start(wait=False)
        for number in self.servers:
            self.settings[number] = self.ask(number, "CONFIG", "GET", "*").dict()
        wait_for(lambda: all(one["leader"] != "0" for one in self.shards(1)), PATIENCE, "leaders")

    def delete(self):
        self.target.delete()
        self.cluster.delete()

    @property
    def ports(self):
        return [self.target.port] * 3 + [server.port for server in self.servers.values()]

    # --- Connections ---

    def connect(self, number, protocol):
        wire = Wire(self.servers[number].port, self.directives["cluster-enabled"] == "yes")
        wire.node, wire.id = number, 0
        self.wires.add(wire)
        try:
            self.greet(wire, protocol)
        except BaseException:
            self.disconnect(wire)
            raise
        return wire

    def greet(self, wire, protocol):
        reply = wire.ask("HELLO", protocol, "AUTH", "admin", PASSWORD)
        if isinstance(reply, Error):
            raise ConnectionAbortedError(reply)
        wire.id = (dict(zip(reply[::2], reply[1::2])) if protocol == 2 else reply.dict())[b"id"]

    def disconnect(self, wire):
        self.wires.discard(wire)
        wire.close()

    @contextlib.contextmanager
    def visit(self, number, database=0):
        wire = self.connect(number, 3)
        try:
            if database and wire.ask("SELECT", database) != b"OK":
                raise ConnectionAbortedError
            yield wire
        finally:
            self.disconnect(wire)

    def ask(self, number, *words):
        """Repeats a request until it has a reply that is no error."""
        deadline = time.monotonic() + PATIENCE
        while True:
            assert not self.servers[number].has_died(), f"node {number} has ended"
            try:
                with self.visit(number) as wire:
                    reply = wire.ask(*words)
                if not isinstance(reply, Error):
                    return reply
            except CLOSED as error:
                reply = error
            assert time.monotonic() < deadline, f"node {number} answers {words} with {reply!r}"
            time.sleep(0.02)

    def shards(self, number):
        info = parse_info(self.ask(number, "INFO", "raft"))
        return [fields(info[f"shard{shard}"]) for shard in range(int(info["shards"]))]

    # --- What an operator does ---

    def look_after(self, number, is_over):
        """Ends what would rightly wait for ever: blocked requests, endless scripts, and settings
        that refuse everything."""
        while not is_over():
            with contextlib.suppress(*CLOSED), self.visit(number) as wire:
                end = time.monotonic() + SETTINGS_SECONDS
                while time.monotonic() < end and not is_over():
                    self.end_long_waits(wire)
                    time.sleep(BLOCKED_SECONDS / 2)
                self.restore_settings(wire)
            time.sleep(0.01)

    def end_long_waits(self, wire):
        limit = time.monotonic() - BLOCKED_SECONDS
        waiting = [one for one in list(self.wires) if (one.waits_since or limit) < limit]
        if waiting:
            wire.exchange([["SCRIPT", "KILL"], ["FUNCTION", "KILL"],
                           *[["CLIENT", "UNBLOCK", one.id] for one in waiting
                             if one.node == wire.node]])

    def restore_settings(self, wire):
        found, wanted = wire.ask("CONFIG", "GET", "*"), self.settings[wire.node]
        if not isinstance(found, Error):
            wire.exchange([["CONFIG", "SET", name, wanted[name]] for name, value in found
                           if value != wanted[name]])

    # --- Faults ---

    def faults(self):
        """For nemesis(). A fault that is listed more often is drawn more often."""
        faults = [self.freeze] + [self.transfer] * (5 if len(self.servers) > 1 else 0) + \
            ([] if self.is_memory_only else [self.kill, self.kill, self.stop])
        return random.sample(faults, len(faults))

    def transfer(self, _cluster, to, draw):
        for number in self.servers:
            shard = draw.choice([[], [draw.randrange(self.cluster.shard_count)]])
            with contextlib.suppress(*CLOSED), self.visit(number) as wire:
                wire.ask("RAFT", "TRANSFER", *shard, to)

    def freeze(self, cluster, number, draw):
        cluster.pause(number)
        time.sleep(draw.choice([0.05, 0.5, 1.2]))
        cluster.resume(number)

    def kill(self, cluster, number, draw):
        self.check_node(number)
        cluster.kill(number)
        self.start_again(number, draw.choice([0, 0.7]))

    def stop(self, _cluster, number, draw):
        self.stop_cleanly(number)
        self.start_again(number, draw.choice([0, 0.7]))

    def stop_cleanly(self, number):
        server = self.servers[number]
        self.check_node(number)
        server.process.terminate()
        code = server.wait_until_ended(PATIENCE)
        assert code == 0, f"node {number} has stopped with {code}"

    def start_again(self, number, seconds):
        self.check_node(number)
        time.sleep(seconds)
        self.servers[number].start(wait=False)
        self.ask(number, "PING")

    # --- Checks ---

    def check_node(self, number):
        server = self.servers[number]
        assert not server.has_died(), f"node {number} has ended with {server.process.returncode}"
        assert not ALARM.search(server.log()), f"a sanitizer has reported an error of node {number}"

    def check_nodes(self):
        for number in self.servers:
            self.check_node(number)

    def check_that_data_agree(self):
        """Each node leads all shards in turn, and has the same data then. The first digest comes
        from the objects that commands have changed, and the others from rows (L7)."""
        for number, server in self.servers.items():
            server.directives.update(CALM)
            self.settings[number].update({name.encode(): str(value).encode()
                                          for name, value in CALM.items()})
            self.ask(number, "CONFIG", "SET", *[word for pair in CALM.items() for word in pair])
        time.sleep(EXPIRY_SECONDS)
        for number in self.servers:
            wait_for(lambda: not has_unfinished_transactions(self.ask(number, "INFO", "stats")),
                     PATIENCE, f"the end of all transactions on node {number}")
        first, = wait_for(lambda: self.read_as_leader(1), PATIENCE, "the data of node 1")
        if len(self.servers) == 1 and not self.is_memory_only:
            self.stop_cleanly(1)
            self.start_again(1, 0)
        for number in reversed(self.servers):
            data, = wait_for(lambda: self.read_as_leader(number), PATIENCE, f"the data of {number}")
            different = {(key, key in first, key in data)
                         for key, _ in data.items() ^ first.items()}
            assert not different, f"(key, on node 1, on node {number}) differ: {different!r:.1000}"

    def read_as_leader(self, number):
        """[the digest of each key], or None if the node has not led all shards meanwhile."""
        def terms():
            return [shard["role"] == "leader" and shard["term"] for shard in self.shards(number)]
        for other in set(self.servers) - {number}:
            with contextlib.suppress(*CLOSED), self.visit(other) as wire:
                wire.ask("RAFT", "TRANSFER", number)
        before = terms()
        if not all(before):
            return None
        with contextlib.suppress(*CLOSED), self.visit(number) as wire:
            # Such a transaction locks all shards, which is slow under a sanitizer.
            data = read_digests(wire, 50 if self.has_transactions else 1)
            return data is not None and terms() == before and [data]

    def report(self):
        """The state of each node, and the end of its log."""
        parts = []
        for number, server in self.servers.items():
            state = self.examine(number) if server.process and server.process.poll() is None else []
            log = server.log() if server.process else ""
            alarm = ALARM.search(log)
            lines = log[alarm.start():].splitlines()[:90] if alarm else \
                log.splitlines()[-40 if server.has_died() else -8:]
            parts += [f"node {number}:", *[f"  {line[:300]}" for line in state + lines]]
        return "\n".join(parts)

    def examine(self, number):
        """The shards of a node, and its clients that wait. A node that does not answer is aborted,
        so that it logs its call stack."""
        server = self.servers[number]
        server.process.send_signal(signal.SIGCONT)
        limit = time.monotonic() - PATIENCE / 2
        waiting = [wire.id for wire in list(self.wires)
                   if wire.node == number and (wire.waits_since or limit) < limit]
        try:
            with server.client(timeout=PATIENCE / 10) as client:
                _, info = client.pipeline(("AUTH", "admin", PASSWORD), ("INFO", "raft"))
                clients = b"".join(client("CLIENT", *words, id_) or b"" for id_ in waiting[:3]
                                   for words in (("LIST", "ID"), ("EXPLAIN",)))
        except TimeoutError:
            server.process.send_signal(signal.SIGABRT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                server.process.wait(10)
            return ["does not answer"]
        except CLOSED:
            return ["refuses connections"]
        return re.findall(r"^shard\d+:.*", info.decode(), re.MULTILINE)[:4] + \
            clients.decode(errors="replace").splitlines()


def has_unfinished_transactions(info):
    return any(parse_info(info)[f"txn_{name}"] != "0" for name in ("parts", "decisions", "locks"))


def read_digests(wire, at_once):
    """(database, key): digest, or None after an error."""
    states = [service.read_state(wire) for service in (queues, items, objects)]
    if None in states:
        return None
    data = {name: value for state in states for name, value in state.items()}
    for database in range(16):
        selected, keys = wire.exchange([["SELECT", database], ["KEYS", "*"]])
        if isinstance(selected, Error) or isinstance(keys, Error):
            return None
        for at in range(0, len(keys), at_once):
            part = keys[at:at + at_once]
            # HEXISTS deletes expired fields. It also makes the transaction hold the shard of the
            # key, which the digest of a paged value needs.
            reply = wire.exchange([["MULTI"], *(["HEXISTS", key, ""] for key in part),
                                   ["DEBUG", "DIGEST-VALUE", *part], ["EXEC"]])[-1]
            if isinstance(reply, Error) or isinstance(reply[-1], Error):
                return None
            digests = zip(part, reply[-1], strict=True)
            data.update({(database, key): digest for key, digest in digests if digest.strip(b"0")})
    return data
