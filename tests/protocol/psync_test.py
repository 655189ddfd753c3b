"""SYNC, PSYNC and REPLCONF on one node. faults/redis_follows_test.py has clusters and failovers."""

import contextlib
import hashlib
import os
import random
import re
import shutil

import pytest

from all_types import FAR_MS, Writes, Writing, fill, same_data
from certificates import Certificates
from cluster import fields
from quoin import E, Server, asks, builds_cluster, free_port, same, wait_for
from references import debian_redis, references
from replica import Replica, catch_up, download, follow, wait_for_link
from resp import ConnectionClosed, Error, encode

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(follower="soak", shards="soak")]

MB = 1 << 20
MODERN = ("capa", "eof", "capa", "psync2")


def online(server, *options, **how):
    replica = Replica(server.port, *MODERN, *options, **how)
    same(replica.psync(), b"+FULLRESYNC")
    replica.file()
    replica.acknowledge()
    return replica


def replica_lines(r):
    return [line for line in r("CLIENT", "LIST", "TYPE", "replica").split(b"\n") if line]


@pytest.mark.full
def test_real_servers_follow_random_writes_and_continue_after_a_broken_link():
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Server(shards=2, appendfsync="no"))
        r = stack.enter_context(server.client())
        fill(r)
        followers = [stack.enter_context(reference.server()) for reference in references()
                     if reference.has_functions]
        clients = [stack.enter_context(redis.client()) for redis in followers]
        with Writing(lambda: [server.port]) as writing:
            for redis in followers:
                follow(redis, server.port)
            for redis in followers:
                wait_for_link(redis)
            writing.wait_for_more(1000)
            same(r("CLIENT", "KILL", "TYPE", "replica"), len(followers))
            writing.wait_for_more(1000)
        for redis, client in zip(followers, clients):
            catch_up(r, client)
            same_data(r, client)
            assert "CRITICAL" not in redis.log(), redis.log()
        info = server.info("stats")
        same((int(info["sync_full_rdb"]), int(info["sync_partial_ok"])), (len(followers),) * 2)


def test_a_step_is_atomic_and_ends_in_database_0(server, r):
    with online(server) as replica:
        r("SET", "a", 1)
        r.pipeline(("MULTI",), ("INCR", "a"), ("SELECT", 11), ("SADD", "s", "x"), ("SELECT", 0),
                   ("EXEC",))
        r("DEL", "a")
        same([b" ".join(words) for words in replica.commands_until(b"DEL", b"a")],
             [b"SET a 1", b"MULTI", b"SET a 2", b"SELECT 11", b"SADD s x", b"SELECT 0", b"EXEC"])


def test_messages_follow_the_earlier_writes_once_and_in_order(server, r):
    """The replica creates its own keyspace events, and CHANGES has only changes."""
    with online(server) as replica:
        position, _ = r("CHANGES", "NOW")
        r("CONFIG", "SET", "notify-keyspace-events", "KEA")
        for key in (b"a", b"b", b"c"):
            r.pipeline(("SET", key, 1), ("PUBLISH", key, "plain"), ("SPUBLISH", key, "shard"),
                       ("MULTI",), ("PUBLISH", key, "queued"), ("EXEC",),
                       ("EVAL", "redis.call('PUBLISH', KEYS[1], 'script')", 1, key),
                       ("PUBLISH", key, "last"))
            wanted = [b"SET %s 1" % key, b"PUBLISH %s plain" % key, b"SPUBLISH %s shard" % key,
                      b"PUBLISH %s queued" % key, b"PUBLISH %s script" % key]
            found = [b" ".join(words) for words in replica.commands_until(b"PUBLISH", key, b"last")]
            same([line for line in found if line not in (b"MULTI", b"EXEC")], wanted)
        r("CONFIG", "SET", "notify-keyspace-events", "")
        same({words[0] for _, _, words in r("CHANGES", position)[1]}, {b"SET"})


@pytest.mark.full
def test_messages_cross_the_link_in_both_directions():
    def check(master, replica):
        with master.client() as publisher, replica.client() as listener:
            follow(replica, master.port)
            wait_for_link(replica)
            listener.pipeline(("SUBSCRIBE", "c"), ("SSUBSCRIBE", "c"))
            publisher.pipeline(("PUBLISH", "c", 1), ("SPUBLISH", "c", 2))
            same(sorted([listener.read(), listener.read()]),
                 [[b"message", b"c", b"1"], [b"smessage", b"c", b"2"]])
        same(replica.client()("REPLICAOF", "NO", "ONE"), b"OK")
    builds_cluster()
    with Server(shards=4, appendfsync="no") as server:
        for reference in (reference for reference in references() if reference.has_functions):
            with reference.server(repl_diskless_sync_delay=0) as redis:
                check(server, redis)
                check(redis, server)


def test_the_stream_continues_at_any_byte_also_after_a_restart():
    with Server(shards=2) as server:
        with online(server) as first, server.client() as r:
            r.pipeline(*Writes(5).some(300))
            r("SET", "end", 1)
            first.commands_until(b"SET", b"end", b"1")
        server.restart()
        size = len(first.stream)
        for offset in (0, 1, size - 1, size, *random.Random(1).sample(range(size), 6)):
            with Replica(server.port, *MODERN) as second:
                same(second.psync(first.id, offset), b"+CONTINUE")
                same(second.take(size - offset), first.stream[offset:])
            with Replica(server.port) as third:  # with the new id, and without psync2
                same(third.psync(second.id, offset), b"+CONTINUE")
                same(third.take(size - offset), first.stream[offset:])


def test_an_id_ends_with_the_process_if_a_power_cut_could_have_removed_entries():
    with Server() as server:
        with online(server) as first, server.client() as r:
            r("CONFIG", "SET", "appendfsync", "everysec")
            wait_for(lambda: "with a new replication id" in server.log(), what="the renewal")
        with Replica(server.port, *MODERN) as second:
            same(second.psync(first.id, 0), b"+CONTINUE")
        server.restart()
        with Replica(server.port, *MODERN) as third:
            same(third.psync(second.id, 0), b"+FULLRESYNC")


def test_an_id_from_entries_that_an_older_copy_of_the_directory_lacks_gets_a_new_copy():
    builds_cluster()  # Other members would still have the entries.
    with Server() as server:
        online(server).client.close()  # The change stream is on in the copy, too.
        server.stop()
        shutil.copytree(server.data, server.data + ".old", ignore=shutil.ignore_patterns("ballast"))
        server.start()
        with server.client() as r:
            r("SET", "lost", 1)
            with online(server) as first:
                r("SET", "end", 1)
                first.commands_until(b"SET", b"end", b"1")
        server.stop()
        shutil.rmtree(server.data)
        os.rename(server.data + ".old", server.data)
        server.start()
        for offset in (0, first.offset):  # before and after the first new write
            with Replica(server.port, *MODERN) as second, server.client() as r:
                same(second.psync(first.id, offset), b"+FULLRESYNC")
                r("SET", "new", "x" * first.offset)


def test_an_unknown_id_or_offset_gets_a_new_copy(server, r):
    with online(server) as first, Server() as other, online(other) as foreign:
        before = int(server.info("stats")["sync_partial_err"])
        cases = ((foreign.id, 0), (b"z" * 40, 0), (b"", 0), (first.id, -5), (first.id, MB),
                 (first.id, 2 ** 63 - 2), (first.id[:12] + b"0" * 28, 0))
        for id, offset in cases:
            with Replica(server.port, *MODERN) as replica:
                same(replica.psync(id, offset), b"+FULLRESYNC")
        same(int(server.info("stats")["sync_partial_err"]) - before, len(cases))


def test_an_idle_stream_has_pings_and_an_old_id_is_renewed():
    with Server(repl_ping_replica_period=1, archive_keep=4) as server, online(server) as first:
        with contextlib.suppress(ConnectionError, ConnectionClosed):
            while True:
                same(first.command(), [b"PING"])
                first.acknowledge()
        assert "it continues with a new replication id" in server.log()
        with Replica(server.port, *MODERN) as second:
            same(second.psync(first.id, first.offset), b"+CONTINUE")
            assert second.id != first.id


def test_sync_sends_the_changes_after_a_file_with_a_size(server, r):
    with Replica(server.port) as replica:
        replica.client.send("SYNC")
        assert replica.file().startswith(b"REDIS")
        r("SET", "k", "v")
        same(replica.commands_until(b"SET", b"k", b"v"), [])


def stalled_replicas_cost_bounded_memory(**directives):
    with Server(appendfsync="no", maxmemory="32mb", **directives) as server, server.client() as r, \
            online(server, receive_buffer=4096) as streaming:
        value = random.Random(1).randbytes(MB // 4)
        for _ in range(96):
            r("RPUSH", "list", value)
        with Replica(server.port, *MODERN, receive_buffer=4096) as copying:
            copying.psync()

            def output_sizes():
                return [int(fields(line.decode().replace(" ", ","))["tot-mem"])
                        for line in replica_lines(r)]
            wait_for(lambda: min(output_sizes()) > MB // 4, what="two full outputs")
            assert len(download(server.port)) > 24 * MB  # They delay no other copy.
            assert max(output_sizes()) < 3 * MB, output_sizes()
            assert len(copying.file()) > 24 * MB
        r("DEL", "list")
        same(len(streaming.commands_until(b"DEL", b"list")), 96)


def test_stalled_replicas_cost_bounded_memory_and_lose_nothing():
    stalled_replicas_cost_bounded_memory()


def test_stalled_replicas_continue_with_io_threads():
    stalled_replicas_cost_bounded_memory(io_threads=2)


def test_a_replica_behind_the_archive_gets_a_new_copy():
    small = {"archive_max_size": "1mb", "flush_bytes": "256kb", "log_tail": 0}
    with Server(appendfsync="no", **small) as server, \
            server.client() as r, online(server, receive_buffer=4096) as slow:
        for number in range(100):
            r("SET", "k", random.Random(number).randbytes(MB // 8))
            if number == 64:  # beyond all buffers between the archive and the replica
                position = r("CHANGES", "NOW")[0]
        wait_for(lambda: isinstance(r("CHANGES", position), Error), what="the deletion")
        with contextlib.suppress(ConnectionError, ConnectionClosed):
            for number in range(100):  # Nothing is skipped before the end.
                assert next(words for words in iter(slow.command, None) if words != [b"PING"]) == \
                    [b"SET", b"k", random.Random(number).randbytes(MB // 8)]
        assert "lacks its next changes" in server.log()
        with Replica(server.port, *MODERN) as again:
            same(again.psync(slow.id, slow.offset), b"+FULLRESYNC")


def test_replicas_that_do_not_read_or_acknowledge_are_closed_after_repl_timeout():
    with Server(repl_timeout=1, appendfsync="no") as server, server.client() as r:
        r("SETRANGE", "zeros", 64 * MB, "x")
        with Replica(server.port, *MODERN, receive_buffer=4096) as copying, \
                Replica(server.port, *MODERN) as silent:
            copying.psync()
            r("DEL", "zeros")
            silent.psync()
            silent.file()
            silent.acknowledge()
            wait_for(lambda: server.log().count("anything for repl-timeout") == 2, what="timeouts")
            wait_for(lambda: replica_lines(r) == [], what="closed connections")


def test_a_node_stops_while_it_sends_a_copy():
    with Server(appendfsync="no") as server, server.client() as r:
        r("SETRANGE", "zeros", 256 * MB, "x")
        with Replica(server.port, *MODERN) as stalled, Replica(server.port) as measured:
            stalled.psync()
            measured.client.send("SYNC")
            wait_for(lambda: len(replica_lines(r)) == 2, what="two replicas")
            server.stop()


@pytest.mark.single_node("The node is a member of a cluster")
def test_info_and_role_list_a_replica_but_wait_does_not_count_it():
    with Server() as server, server.client() as r, \
            online(server, "listening-port", 7777, "ip-address", "redis.example") as replica:
        def distance():
            info = server.info("replication")
            return int(info["master_repl_offset"]) - int(fields(info["slave0"])["offset"])
        r("SET", "k", "v")
        replica.commands_until(b"SET", b"k", b"v")
        assert distance() > 0

        def has_caught_up():
            while replica.client.has_input(0):
                replica.command()
            replica.acknowledge()
            return distance() == 0
        wait_for(has_caught_up, what="equal offsets")
        info = server.info("replication")
        assert info["slave0"].startswith("ip=redis.example,port=7777,state=online,")
        same((info["connected_slaves"], r("ROLE")[2][0][:2]), ("1", [b"redis.example", b"7777"]))
        assert b" flags=S " in replica_lines(r)[0]
        same(r("WAIT", 1, 20), 0)


def test_a_replica_uses_tls_and_a_user_and_ends_with_its_permission():
    with Certificates() as files:
        files.make("server")
        tls = {"tls_cert_file": files["server.crt"], "tls_key_file": files["server.key"],
               "tls_ca_cert_file": files["ca.crt"], "tls_auth_clients": "no"}
        port = free_port()
        with Server(tls_port=port, **tls) as server, server.client() as r, \
                server.client() as weak, \
                debian_redis().server(tls_replication="yes", masteruser="copy", masterauth="secret",
                                      **tls) as redis, redis.client() as client:
            r("ACL", "SETUSER", "weak", "on", ">secret", "~*", "+@read")
            asks(weak, ("AUTH weak secret", "OK"), ("SYNC", E("NOPERM…")),
                 ("PSYNC ? -1", E("NOPERM…")), ("REPLCONF capa eof", E("NOPERM…")))
            r("ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+replconf", "+ping")
            fill(r)
            follow(redis, port)
            catch_up(r, client)
            same_data(r, client)
            r("ACL", "SETUSER", "copy", "-psync")
            wait_for(lambda: "has lost the permission" in server.log(), what="the end of the link")


@pytest.mark.full
def test_a_ttl_of_a_field_reaches_new_replicas_and_is_logged_for_old_ones():
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Server())
        r = stack.enter_context(server.client())
        for _ in range(10):  # They use up the limit for the log lines of replicas.
            download(server.port)
        stack.enter_context(online(server))
        r("HSET", "h", "before", 1, "after", 2)
        r("HPEXPIREAT", "h", FAR_MS, "FIELDS", 1, "before")
        wait_for(lambda: "a hash field has got a TTL" in server.log(), what="the warning")
        for reference in (reference for reference in references() if reference.has_field_expiry):
            with reference.server() as redis, redis.client() as client:
                follow(redis, server.port)
                catch_up(r, client)
                r("HEXPIRE", "h", 100000, "FIELDS", 1, "after")
                catch_up(r, client)
                request = ("HPEXPIRETIME", "h", "FIELDS", 2, "before", "after")
                same(client(*request), r(*request))


@pytest.mark.full
def test_a_ttl_of_a_field_does_not_make_an_old_replica_discard_other_changes():
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Server())
        r = stack.enter_context(server.client())
        followers = [(reference.server(), reference.has_field_expiry)
                     for reference in references() if reference.has_functions]
        followers.append((Server(shards=2), True))
        for follower, _ in followers:
            follow(stack.enter_context(follower), server.port)
        for follower, _ in followers:
            wait_for_link(follower)
        r.pipeline(("MULTI",), ("HSET", "h", "a", 1, "b", 2),
                   ("HPEXPIREAT", "h", FAR_MS, "FIELDS", 2, "a", "b"), ("INCR", "n"), ("EXEC",),
                   ("MULTI",), ("HPERSIST", "h", "FIELDS", 1, "b"), ("INCR", "n"), ("EXEC",))
        for follower, has_field_expiry in followers:
            with follower.client() as client:
                catch_up(r, client)
                # Each shard of Quoin imports at its own pace, so the mark may arrive first.
                wait_for(lambda: (client("GET", "n"), client("HLEN", "h")) == (b"2", 2))
                if has_field_expiry:
                    wait_for(lambda: client("HPEXPIRETIME", "h", "FIELDS", 2, "a", "b") ==
                             [FAR_MS, -1])


# Never change a line: raise FEED_VERSION and add one. Otherwise a replica that continues at a node
# of another release begins in the middle of a command.
FEED_DIGESTS = {2: "3664bee5733f47cf", 3: "546ecc4e64d0271e"}


def test_the_bytes_of_the_stream_change_only_with_feed_version():
    with open(os.path.join(os.path.dirname(os.path.abspath(__file__)),
                           "../../src/ops/export/feed.h")) as header:
        version = int(re.search(r"FEED_VERSION = (\d+)", header.read())[1])
    with Server(shards=2, repl_ping_replica_period=1) as server, server.client() as r, \
            online(server) as replica:
        same(replica.command(), [b"PING"])
        r("SET", "{a}", b"\0\r\n" * 100)
        r.pipeline(("MULTI",), ("SELECT", 2), ("HSET", "{a}", "f", 1),
                   ("HPEXPIREAT", "{a}", FAR_MS, "FIELDS", 1, "f"), ("SELECT", 12),
                   ("SET", "{a}", 1), ("SELECT", 0), ("EXEC",))
        r("SET", "{a}", "end")
        commands = replica.commands_until(b"SET", b"{a}", b"end")
    # With cluster-enabled, each shard has an entry of its own for FLUSHALL.
    with Server(shards=2, cluster_enabled="yes") as server, server.client() as r, \
            online(server) as replica:
        r("FLUSHALL")
        r("SET", "{a}", "end")
        # The two shards flush in any order, and in one step or two.
        commands += sorted(words for words in replica.commands_until(b"SET", b"{a}", b"end")
                           if words[0] == b"EVAL")
    digest = hashlib.sha256(b"".join(encode(*words) for words in commands)).hexdigest()[:16]
    same(digest, FEED_DIGESTS.get(version))


def test_the_17th_replica_is_refused():
    with Server() as server, contextlib.ExitStack() as stack:
        replicas = [stack.enter_context(Replica(server.port, *MODERN)) for _ in range(16)]
        for replica in replicas:
            replica.client.send("PSYNC", "?", -1)
        for replica in replicas:  # More than four wait for their turn.
            assert replica.line().startswith(b"+FULLRESYNC") and replica.file()
        same(stack.enter_context(Replica(server.port)).psync(), b"-NOMASTERLINK")


@pytest.mark.parametrize("name,value", [("archive-keep", 0), ("memory-only", "yes")])
def test_without_an_archive_only_a_file_is_sent(name, value):
    with Server(**{name: value}) as server, server.client() as r:
        assert name.encode() in r("PSYNC", "?", -1)
        assert download(server.port).startswith(b"REDIS")


def test_wrong_requests_get_errors(r):
    unknown = E("ERR Unrecognized REPLCONF option…")
    asks(r, ("REPLCONF", "OK"), ("REPLCONF capa", E("ERR syntax error")), ("REPLCONF capa x", "OK"),
         ("REPLCONF x 1", unknown), ("REPLCONF listening-port 65536", unknown),
         ("REPLCONF ip-address a,b", unknown), ("REPLCONF version x", unknown),
         ("PSYNC ? x", E("ERR value is not an integer…")),
         ("PSYNC ? 1 FAILOVER", E("ERR PSYNC FAILOVER is not supported…")))
    r.send("REPLCONF", "ACK", 5)
    same(r("PING"), b"PONG")


def renames(**names):
    return [word for pair in names.items() for word in ("--rename-command", *pair)]


@pytest.mark.parametrize("directives", [{}, {"shards": 2, "cluster_enabled": "yes"}])
def test_a_replica_with_the_same_renamed_commands_has_the_same_data(directives):
    builds_cluster()
    words = renames(FLUSHALL="hidden1", RPUSH="hidden2", MULTI="hidden3", EVAL="hidden4")
    with Server(*words, **directives) as server, server.client() as r, \
            debian_redis().server(*words) as redis, redis.client() as client:
        follow(redis, server.port)
        catch_up(r, client)
        asks(r, ("SET a 1", "OK"), ("hidden1", "OK"), ("hidden2 l x", 1),
             ("MSET {b}1 1 {b}2 2", "OK"))
        catch_up(r, client)
        asks(client, ("EXISTS a", 0), ("EXISTS l {b}1 {b}2", 3))
        wait_for(lambda: "receives RPUSH by its new name" in server.log())
        assert "hidden" not in server.log()


def test_a_removed_command_is_avoided_or_sent_with_one_warning():
    with Server(*renames(RESTORE="", EVAL="")) as server, server.client() as r, \
            online(server) as replica:
        asks(r, ("XADD {x} 1 f v", b"1-0"), ("COPY {x} {x}1", 1), ("COPY {x} {x}2", 1),
             ("HSETEX h EX 999 FIELDS 1 f v", 1), ("SET a end", "OK"))
        names = [words[0] for words in replica.commands_until(b"SET", b"a", b"end")]
        same([names.count(name) for name in (b"RESTORE", b"HPEXPIREAT", b"EVAL")], [2, 1, 0])
        wait_for(lambda: server.log().count("receives RESTORE by this name") == 1)


def test_an_offset_is_valid_only_with_the_same_names_of_commands():
    builds_cluster()
    with Server(*renames(DEL="remove"), appendfsync="always") as server:
        with server.client() as r, online(server) as old:
            r("SET", "a", "end")
            old.commands_until(b"SET", b"a", b"end")
        for name, reply in (("remove", b"+CONTINUE"), ("rm", b"+FULLRESYNC")):
            server.words = renames(DEL=name)
            server.restart()
            with Replica(server.port, *MODERN) as replica:
                same(replica.psync(old.id, old.offset), reply)


def test_a_library_that_needs_valkey_is_named_in_a_warning():
    with Server() as server, server.client() as r, online(server), \
            online(server, "version", "9.0.0"):
        for name in ("redis", "server"):
            r("FUNCTION", "LOAD", f"#!lua name=of_{name}\n-- The server. An observer.x\n"
              f"{name}.register_function('{name}', function() end)")
        wait_for(lambda: "receives of_server as a library" in server.log())
        for family in ("valkey", "redis"):
            asks(r, (f"CONFIG SET rdb-format {family}", "OK"), ("SAVE", "OK"))
            download(server.port)
        wait_for(lambda: server.log().count('"of_server" seems to use') == 2)
        same(server.log().count("seems to use"), 3)
