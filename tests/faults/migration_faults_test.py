"""quoin-admin migrate while the tool, a node of Quoin or the master of Redis fails."""

import contextlib
import itertools
import os
import re
import select
import socket
import socketserver
import threading

import pytest

from admin import admin, url
from certificates import Certificates
from cluster import Cluster
from following import catch_up, full_syncs, master_of, replication, wait_for_link
from migrating import Counting, accepts_writes, call, migrate, refused, running
from quoin import Server, free_port, same, wait_for
from references import debian_redis
from sentinels import NAME, SentinelCluster

SECONDS = 60
CHANGE = re.compile(rb"\n(REPLICAOF|CONFIG\r\n\$3\r\nSET|PAUSE|KILL)\r")


class Proxy(socketserver.ThreadingTCPServer):
    """Calls on_change after it has passed on a command of CHANGE. While `holds` is true, it passes
    nothing to a replica."""

    daemon_threads = True

    def __init__(self, server):
        super().__init__(("127.0.0.1", 0), None)
        self.server, self.port = server, self.server_address[1]
        self.on_change, self.holds = lambda data: None, False
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, near, _):
        with contextlib.suppress(OSError), \
                socket.create_connection(("127.0.0.1", self.server.port)) as far:
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            is_replica = False
            while True:
                ends = [near] if is_replica and self.holds else [near, far]
                for end in select.select(ends, [], [], 0.02)[0]:
                    if end is far and is_replica and self.holds:
                        continue
                    if not (data := end.recv(1 << 16)):
                        return
                    (far if end is near else near).sendall(data)
                    is_replica |= end is near and b"PSYNC" in data
                    if end is near and CHANGE.search(data):
                        select.select([far], [], [], SECONDS)
                        self.on_change(data)


def is_killed_after(count, step, source, target, *options):
    """Kills the tool before it gets the reply to this change. False: it makes fewer changes."""
    changes, is_started = itertools.count(1), threading.Event()

    def on_change(_):
        if next(changes) == count and is_started.wait():
            tool.kill()
    source.on_change = target.on_change = on_change
    with running(step, source, target, "--quiet", *options) as tool:
        is_started.set()
        assert tool.wait(SECONDS) in (0, -9)
    source.on_change = target.on_change = lambda data: None
    return tool.returncode != 0


def test_the_tool_is_killed_after_each_change_and_is_run_again():
    ports = [free_port()]  # The second writer must not reach Quoin before it follows.
    with master_of(debian_redis(), appendonly="yes") as redis, \
            Server(sentinel_port=free_port()) as quoin, \
            Proxy(redis) as old, Proxy(quoin) as new, \
            Counting(lambda: [redis.port]) as first, \
            Counting(lambda: ports, 10 ** 9) as second:
        assert is_killed_after(1, "follow", old, new)
        ports[0] = quoin.port
        for count in itertools.count(1):
            kills = 0
            for source, target, writer in ((old, new, second), (new, old, first)):
                migrate("follow", source, target, "--force")
                kills += is_killed_after(count, "switch", source, target, "--no-compare")
                migrate("switch", source, target, "--no-compare")
                assert not accepts_writes(source.server)
                writer.wait_for_steps(5)
                first.check_at(target.server)
                second.check_at(target.server)
            if kills == 0:
                break
        assert count > 6


@pytest.mark.parametrize("is_back", (False, True))
def test_a_write_just_before_the_fence_is_awaited_and_the_switch_can_be_aborted(is_back):
    with master_of(debian_redis()) as redis, Server(shards=4) as quoin, \
            Proxy(quoin if is_back else redis) as source, \
            Proxy(redis if is_back else quoin) as target:
        migrate("follow", source, target)
        assert is_killed_after(2, "switch", source, target)
        same(migrate("status", source, target, code=1)["state"], "switching")
        migrate("abort", source, target)
        assert accepts_writes(source.server) and not accepts_writes(target.server)
        has_written = threading.Event()

        def write_as_if_the_pause_had_ended(data):
            if b"min-replicas" in data:
                source.holds = True
                fence = call(source.server, "CONFIG", "GET", "min-replicas-to-write")
                for request in (("CLIENT", "UNPAUSE"), ("CONFIG", "SET", fence[0], 0),
                                ("SET", "last", 1), ("CONFIG", "SET", *fence)):
                    call(source.server, *request)
                source.on_change = lambda data: None
                has_written.set()
        source.on_change = write_as_if_the_pause_had_ended
        with running("switch", source, target):
            assert has_written.wait(SECONDS)
            assert migrate("status", source, target, code=1)["lag_bytes"] > 0
            assert not accepts_writes(target.server)
        source.holds = False
        migrate("switch", source, target)
        same(call(target.server, "GET", "last"), b"1")


def test_abort_neither_overtakes_a_running_switch_nor_its_pending_promotion():
    with master_of(debian_redis()) as redis, Cluster(3) as nodes, nodes.stable_leaders():
        leader = nodes.leader()
        has_fence, may_continue = threading.Event(), threading.Event()

        def wait_at_the_fence(data):
            if b"min-replicas" in data:
                has_fence.set()
                may_continue.wait(SECONDS)
        with Proxy(redis) as source, nodes.client(leader) as late:
            migrate("follow", source, nodes[leader])
            source.on_change = wait_at_the_fence
            with running("switch", source, nodes[leader]):
                assert has_fence.wait(SECONDS)
                refused("abort", source, nodes[leader], "another switch or abort")
            may_continue.set()
            for number in nodes.followers(leader):
                nodes.pause(number)
            late.send("REPLICAOF", "NO", "ONE")
            refused("abort", source, nodes[leader], "--force", "--timeout", 1, code=3)
            nodes.mend()
        assert not accepts_writes(redis)


def test_a_cluster_that_was_left_is_not_healthy_but_its_backup_accepts_writes(tmp_path):
    with master_of(debian_redis()) as redis, Cluster(2) as nodes, Server(start=False) as restored:
        for step in ("follow", "switch"):
            migrate(step, nodes[1], redis)
        assert "writes get NOREPLICAS" in admin("status", "-u", url(nodes[1]), code=1).stdout
        admin("backup", tmp_path, "-u", url(nodes[1]), code=0)
        admin("restore", tmp_path, "--dir", restored.data, code=0)
        assert accepts_writes(restored.start())


@contextlib.contextmanager
def sentinel_of(master):
    with debian_redis().server("--sentinel", start=False) as sentinel:
        sentinel.file = os.path.join(sentinel.directory, "sentinel.conf")
        with open(sentinel.file, "w") as file:
            file.write(f"sentinel monitor main 127.0.0.1 {master.port} 1\n")
        yield sentinel.start()


def is_a_dead_replica(sentinel, server):
    replicas = (dict(zip(flat[::2], flat[1::2]))
                for flat in call(sentinel, "SENTINEL", "REPLICAS", "main"))
    return any(int(one[b"port"]) == server.port and b"s_down" in one[b"flags"] for one in replicas)


def test_quoin_follows_the_master_of_a_sentinel_through_a_failover():
    with master_of(debian_redis(), repl_ping_replica_period=3600) as old, Server() as quoin, \
            master_of(debian_redis(), replicaof=("127.0.0.1", old.port)) as new:
        wait_for_link(new)
        with sentinel_of(old) as sentinel:
            via = ("--sentinel", f"redis://127.0.0.1:{free_port()},{url(sentinel)}")
            wait_for(lambda: call(old, "PUBSUB", "CHANNELS"), SECONDS, "the Sentinel")
            refused("follow", quoin, old, "SENTINEL REMOVE")
            refused("follow", sentinel, quoin, "--sentinel URL")
            refused("follow", "redis://mian", quoin, "SENTINEL MASTERS", *via)
            call(old, "SET", "before", 1)
            with running("follow", "redis://main", quoin, "--watch", *via) as watcher:
                catch_up(quoin, old)
                catch_up(new, old)
                wait_for(lambda: call(sentinel, "SENTINEL", "REPLICAS", "main"), SECONDS, "a list")
                old.kill()
                call(sentinel, "SENTINEL", "SET", "main", "down-after-milliseconds", 1000)
                wait_for(lambda: replication(quoin)["master_port"] == str(new.port), SECONDS,
                         "the new master")
                wait_for(lambda: is_a_dead_replica(sentinel, old), SECONDS, "the failover")
                with Counting(lambda: [new.port, quoin.port]) as counting:
                    counting.wait_for_steps(10)
                    migrate("follow", "redis://main", quoin, *via)
                    migrate("switch", "redis://main", quoin, *via)
                    counting.wait_for_steps(10)
                counting.check_at(quoin)
                same(call(quoin, "GET", "before"), b"1")
                assert watcher.wait(SECONDS) == 0 and "\nswitched: " in watcher.stdout.read()


def test_clients_of_sentinel_move_to_a_cluster_that_loses_a_node_and_back():
    with master_of(debian_redis()) as redis, SentinelCluster(3, shards=4) as nodes:
        call(redis, "ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all")
        call(redis, "ACL", "SETUSER", "default", "-psync")
        old = url(redis, "mover:secret@")
        lost = nodes.leader()
        one, other = nodes.followers(lost)

        def named():
            address = nodes.ask_sentinel(other, "GET-MASTER-ADDR-BY-NAME", NAME)
            return [int(address[1]) if address else nodes.port(lost)]
        migrate("follow", old, nodes[other])
        with Counting(named) as counting:
            counting.wait_for_steps(10)
            nodes.kill(lost)
            nodes.wait_for_leaders()
            migrate("switch", old, nodes[one])
            same(full_syncs(redis), 1)
            counting.wait_for_steps(10)
            migrate("follow", nodes[other], old, "--force")
            migrate("follow", nodes[one], old)
            refused("switch", nodes[one], old, "appendonly yes", code=3)
            migrate("switch", nodes[one], old, "--force")
            counting.wait_for_steps(10)
            same(named(), [redis.port])
        counting.check_at(redis)
        call(redis, "MSET", *range(20))
        migrate("follow", old, nodes[one])
        migrate("compare", old, nodes[one])
        assert call(nodes[one], "SET", "k", 1).startswith(b"READONLY")


def test_servers_that_cannot_be_linked_are_refused():
    with Certificates() as files:
        files.make("server")
        port = free_port()
        with master_of(debian_redis(), tls_port=port, tls_cert_file=files["server.crt"],
                       tls_key_file=files["server.key"], tls_auth_clients="no") as redis, \
                Server(archive_keep=0) as quoin, Cluster(1, cluster_enabled="yes") as cluster:
            secure = f"rediss://127.0.0.1:{port}"
            refused("follow", secure, quoin, "see --cacert")
            refused("follow", secure, quoin, "tls-replication yes", "--insecure")
            refused("follow", quoin, redis, "archive-keep")
            refused("follow", redis, cluster[1], "cluster-enabled")
            assert accepts_writes(redis) and accepts_writes(quoin)
