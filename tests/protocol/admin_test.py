"""What an operator asks a server: INFO, CONFIG, COMMAND, DEBUG, SLOWLOG, TIME, SHUTDOWN."""

import os
import re
import socket
import tempfile
import time

import pytest

from options import ROOT
from quoin import E, Server, StartFailed, ask, asks, free_port, parse_info, same, wait_for
from resp import Client, Error, Map, encode

pytestmark = pytest.mark.modes(follower="soak", shards="soak")

NOT_INT = E("ERR value is not an integer or out of range")
SYNTAX = E("ERR syntax error")
UNKNOWN = "ERR Unknown option or number of arguments for CONFIG SET - '{}'"
FAILED = "ERR CONFIG SET failed (possibly related to argument '{}') - {}"


# --- INFO ---

def test_info_has_the_fields_that_tools_read(r):
    found = parse_info(r("INFO"))
    for name in ("redis_version", "redis_mode", "os", "arch_bits", "process_id", "run_id",
                 "tcp_port", "uptime_in_seconds", "uptime_in_days", "config_file",
                 "connected_clients", "blocked_clients", "maxclients", "used_memory",
                 "used_memory_human", "used_memory_rss", "used_memory_peak", "maxmemory",
                 "maxmemory_policy", "mem_fragmentation_ratio", "loading", "aof_enabled",
                 "rdb_changes_since_last_save", "total_connections_received",
                 "total_commands_processed", "instantaneous_ops_per_sec", "total_net_input_bytes",
                 "total_net_output_bytes", "rejected_connections", "expired_keys", "evicted_keys",
                 "keyspace_hits", "keyspace_misses", "role", "connected_slaves",
                 "master_replid", "master_repl_offset", "used_cpu_sys", "used_cpu_user",
                 "cluster_enabled", "used_memory_overhead", "used_memory_startup",
                 "used_memory_dataset", "used_memory_dataset_perc", "total_system_memory",
                 "maxmemory_human", "allocator_rss_ratio", "rss_overhead_bytes",
                 "rdb_last_save_time", "rdb_bgsave_in_progress", "rdb_last_bgsave_status",
                 "rdb_last_bgsave_time_sec", "aof_rewrite_scheduled", "aof_last_write_status",
                 "aof_last_rewrite_time_sec", "instantaneous_input_kbps", "pubsubshard_channels",
                 "latest_fork_usec", "total_forks", "second_repl_offset", "repl_backlog_active",
                 "repl_backlog_size", "repl_backlog_first_byte_offset", "repl_backlog_histlen"):
        assert name in found, f"{name} is missing"
    same(found["maxmemory_policy"], "noeviction")  # queues refuse to run with another
    same(int(found["used_memory_overhead"]) + int(found["used_memory_dataset"]),
         int(found["used_memory"]))
    same(len(found["master_replid2"]), 40)
    same((found["redis_mode"], found["role"], found["loading"]), ("standalone", "master", "0"))
    major = int(found["redis_version"].split(".")[0])
    assert major >= 7, found["redis_version"]


# Of the reference, but not of Redis 7.2.
NEWER_FIELDS = set("""allocator_muzzy availability_zone evicted_scripts io_threaded_freed_objects
    io_threaded_poll_processed io_threaded_total_prefetch_batches
    io_threaded_total_prefetch_entries mem_overhead_db_hashtable_rehashing replicas_waiting_psync
    server_mode server_name total_watched_keys valkey_version
    clients_hz io_threaded_accept_processed paused_actions paused_reason
    paused_timeout_milliseconds valkey_release_stage""".split())


@pytest.mark.quoin_only
def test_info_has_all_fields_of_redis(server):
    with Server(target="redis") as reference:
        missing = set(reference.info()) - set(server.info()) - NEWER_FIELDS
    same({name for name in missing if not name.startswith(("cmdstat_", "latency_"))}, set())


def test_info_shows_the_requested_sections(r):
    def sections(*names):
        return re.findall(r"^# (\w+)", r("INFO", *names).decode(), re.MULTILINE)

    same(sections("server"), ["Server"])
    same(sections("CPU"), ["CPU"])
    same(sections("server", "clients"), ["Server", "Clients"])
    same(sections("nosuch"), [])
    r("SET", "k", "v")
    assert "Commandstats" not in sections()
    assert {"Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "CPU",
            "Cluster", "Keyspace"} <= set(sections())
    assert "Commandstats" in sections("all") and "Commandstats" in sections("everything")


def test_info_counts_keys_and_hits(r):
    ask(r, "CONFIG RESETSTAT", "OK")
    asks(r, ("SET a 1", "OK"), ("GET a", b"1"), ("GET a", b"1"), ("GET n", None),
         ("SELECT 3", "OK"), ("SET b 1 EX 100", "OK"))
    found = parse_info(r("INFO", "everything"))
    same((found["keyspace_hits"], found["keyspace_misses"]), ("2", "1"))
    assert found["db0"].startswith("keys=1,expires=0"), found["db0"]
    assert found["db3"].startswith("keys=1,expires=1"), found["db3"]
    assert "db1" not in found


def test_info_counts_commands_and_errors(r):
    ask(r, "CONFIG RESETSTAT", "OK")
    asks(r, ("SET a x", "OK"), ("SET a y", "OK"), ("INCR a", NOT_INT),
         ("GET", E("ERR wrong number of arguments for 'get' command")))
    found = parse_info(r("INFO", "everything"))
    assert found["cmdstat_set"].startswith("calls=2,usec="), found["cmdstat_set"]
    assert re.search(r"calls=1,.*failed_calls=1", found["cmdstat_incr"]), found["cmdstat_incr"]
    assert re.search(r"calls=0,.*rejected_calls=1", found["cmdstat_get"]), found["cmdstat_get"]
    same(found["errorstat_ERR"], "count=2")
    assert found["cmdstat_config|resetstat"].startswith("calls=1"), found


def test_info_reports_latencies_of_commands_in_percentiles(r):
    ask(r, "CONFIG RESETSTAT", "OK")
    for _ in range(50):
        ask(r, "GET a", None)
    found = parse_info(r("INFO", "latencystats"))
    assert re.fullmatch(r"p50=[\d.]+,p99=[\d.]+,p99.9=[\d.]+",
                        found["latency_percentiles_usec_get"]), found
    assert "latency_percentiles_usec_set" not in found
    ask(r, "CONFIG RESETSTAT", "OK")
    assert "latency_percentiles_usec_get" not in parse_info(r("INFO", "latencystats"))


@pytest.mark.quoin_only
def test_info_reports_acknowledged_writes_as_saved(r):
    ask(r, "SET a 1", "OK")
    found = parse_info(r("INFO", "persistence"))
    same((found["aof_enabled"], found["aof_last_write_status"]), ("1", "ok"))
    assert int(found["aof_current_size"]) > 0


@pytest.mark.quoin_only
def test_info_counts_the_changes_that_are_not_flushed():
    with Server(flush_age_ms=600000) as server, server.client() as r:
        ask(r, "SET a 1", "OK")
        found = parse_info(r("INFO", "persistence"))
        assert int(found["unflushed_changes"]) > 0, found
        assert 0 <= int(r("TIME")[0]) - int(found["rdb_last_save_time"]) <= int(
            parse_info(r("INFO", "server"))["uptime_in_seconds"]) + 2
        ask(r, "RAFT SNAPSHOT", "OK")
        wait_for(lambda: parse_info(r("INFO", "persistence"))["unflushed_changes"] == "0")


@pytest.mark.quoin_only
@pytest.mark.modes(remote=None)  # It reports only on the shards of the node.
def test_info_shows_that_a_deleted_value_waits_for_the_sweep():
    with Server(flush_age_ms=600000) as server, server.client() as r:
        def count(field):
            return int(parse_info(r("INFO", "persistence"))[field])

        def is_swept():
            ask(r, "RAFT SNAPSHOT", "OK")
            return count("sweeps_pending") == 0
        ask(r, ("SADD", "set", *(b"member %d" % i for i in range(5000))), 5000)
        wait_for(is_swept, 60, "the first search for deleted values")
        ask(r, "DEL set", 1)
        # A follower may apply the entry after the reply, and a flush may be in progress.
        wait_for(lambda: count("sweeps_pending") == 1 or count("swept_rows") >= 5000)
        wait_for(is_swept, 60, "the sweep")
        assert count("swept_rows") >= 5000


def test_info_counts_connections(server, r):
    before = parse_info(r("INFO", "everything"))
    with server.client() as other:
        other("PING")
        after = parse_info(r("INFO", "everything"))
        same(int(after["connected_clients"]), int(before["connected_clients"]) + 1)
        same(int(after["total_connections_received"]),
             int(before["total_connections_received"]) + 1)
    assert int(after["total_commands_processed"]) > int(before["total_commands_processed"])


# --- CONFIG ---

# Texts of their own syntax are not looked at; Debian's servers have neither defragmentation nor
# RDMA; samples have another limit since Valkey 8 and Redis 7.4 (redis#13000); a negative time to
# live wraps around in Redis.
OTHERWISE = {"cluster-announce-hostname", "latency-tracking-info-percentiles",
             "oom-score-adj-values", "proc-title-template", "activedefrag", "locale-collate",
             "maxmemory-samples", "cluster-announce-client-ipv4", "cluster-announce-client-ipv6",
             "cluster-blacklist-ttl", "rdma-bind"}
# The errors list the choices, of which newer versions have more.
MORE_CHOICES = {"repl-diskless-load", "shutdown-on-sigint", "shutdown-on-sigterm",
                "cluster-slot-stats-enabled"}


@pytest.mark.quoin_only
def test_config_checks_and_stores_directives_without_effect(r):
    with open(os.path.join(ROOT, "src/base/config/table.c")) as table:
        names = re.findall(r'^    IGNORED_\w+\("([^"]+)"', table.read(), re.MULTILINE)
    words = ("maybe", "900", "-5", "1kb", "100000000000000000000", "900 1 300", "", "yes", "no")
    accepted = refused = 0
    wrong = []
    with Server(target="redis") as redis, redis.client() as client:
        for name, word in ((name, word) for name in names for word in words):
            theirs, ours = (c("CONFIG", "SET", name, word) for c in (client, r))
            if name in OTHERWISE or re.search(rb"Unknown option|protected", theirs):
                continue
            if name in MORE_CHOICES and b"must be" in theirs:
                theirs, ours = (Error(text.split(b" - argument")[0]) for text in (theirs, ours))
            if theirs == ours == b"OK" and name != "repl-backlog-size":  # Redis rounds it up
                theirs, ours = (c("CONFIG", "GET", name) for c in (client, r))
                accepted += 1
            if b"must be a memory" in ours and word in ("", "100000000000000000000"):
                continue  # Redis takes the first as 0 and lets the second overflow
            refused += ours != b"OK" and isinstance(ours, Error)
            if theirs != ours:
                wrong.append(f"{name} {word!r}: Redis {theirs}, Quoin {ours}")
    assert not wrong, "\n".join(wrong)
    assert accepted > 100 and refused > 400, (accepted, refused)


def test_config_get_takes_patterns(r):
    same(r("CONFIG", "GET", "maxclients"), [b"maxclients", b"10000"])
    same(r("CONFIG", "GET", "MaxClients")[1], b"10000")
    same(r("CONFIG", "GET", "nosuch"), [])
    found = r("CONFIG", "GET", "max*", "timeout", "maxclients")
    names = found[0::2]
    assert len(names) == len(set(names)) and {b"maxclients", b"maxmemory", b"timeout"} <= set(names)
    assert len(r("CONFIG", "GET", "*")) > 60


def test_config_get_has_the_directives_that_tools_query(r):
    found = dict(zip(*[iter(r("CONFIG", "GET", "*"))] * 2))
    for name, value in {b"save": b"", b"databases": b"16", b"maxmemory-policy": b"noeviction",
                        b"timeout": b"0", b"proto-max-bulk-len": b"536870912",
                        b"tcp-keepalive": b"300"}.items():
        same((name, found.get(name)), (name, value))
    for name in (b"appendonly", b"appendfsync", b"maxmemory", b"port", b"bind", b"dir", b"loglevel",
                 b"slowlog-log-slower-than", b"list-max-listpack-size",
                 b"hash-max-listpack-entries", b"notify-keyspace-events",
                 b"client-output-buffer-limit", b"requirepass"):
        assert name in found, name


def test_config_set_changes_and_shows(r):
    try:
        asks(r, ("CONFIG SET timeout 77", "OK"), ("CONFIG GET timeout", [b"timeout", b"77"]),
             ("CONFIG SET maxmemory 100mb TIMEOUT 78", "OK"),
             ("CONFIG GET maxmemory", [b"maxmemory", b"104857600"]),
             ("CONFIG GET timeout", [b"timeout", b"78"]),
             ("CONFIG SET maxmemory 1k", "OK"), ("CONFIG GET maxmemory", [b"maxmemory", b"1000"]))
    finally:
        ask(r, "CONFIG SET maxmemory 0 timeout 0", "OK")


def test_config_set_refuses_bad_values_and_then_changes_nothing(r):
    asks(r, ("CONFIG SET nosuch 1", E(UNKNOWN.format("nosuch"))),
         ("CONFIG SET timeout 5 nosuch 1", E(UNKNOWN.format("nosuch"))),
         ("CONFIG SET timeout 5 maxmemory x",
          E(FAILED.format("maxmemory", "argument must be a memory value"))),
         ("CONFIG SET timeout -1",
          E(FAILED.format("timeout", "argument must be between 0 and 2147483647 inclusive"))),
         ("CONFIG SET timeout x",
          E(FAILED.format("timeout", "argument couldn't be parsed into an integer"))),
         ("CONFIG SET appendfsync x", E(FAILED.format(
             "appendfsync", "argument(s) must be one of the following: …"))),
         ("CONFIG SET protected-mode x",
          E(FAILED.format("protected-mode", "argument must be 'yes' or 'no'"))),
         ("CONFIG SET databases 3", E(FAILED.format("databases", "can't set immutable config"))),
         ("CONFIG SET timeout 1 timeout 2", E(FAILED.format("timeout", "duplicate parameter"))),
         ("CONFIG SET timeout", E("ERR wrong number of arguments for 'config|set' command")),
         ("CONFIG SET timeout 1 port", E("ERR syntax error")),
         ("CONFIG GET timeout", [b"timeout", b"0"]))


def test_start_only_directives_are_refused(r):
    before = r("CONFIG", "GET", "repl-backlog-ttl")
    for name, value in {"io-threads": 4, "set-proc-title": "no", "appendfilename": "x",
                        "syslog-enabled": "yes", "rdbchecksum": "no", "tcp-backlog": 7}.items():
        ask(r, ("CONFIG", "SET", "repl-backlog-ttl", 34, name, value),
            E(FAILED.format(name, "can't set immutable config")))
    same(r("CONFIG", "GET", "repl-backlog-ttl"), before)


@pytest.mark.quoin_only
def test_a_directive_without_effect_is_logged_once():
    with Server() as server, server.client() as r:
        asks(r, ("CONFIG SET repl-backlog-ttl 33 hz 20", "OK"),
             ("CONFIG SET repl-backlog-ttl 34", "OK"),
             ("CONFIG GET repl-backlog-ttl", [b"repl-backlog-ttl", b"34"]))
        same(server.log().count("repl-backlog-ttl: no effect: Quoin replicates by Raft"), 1)


def answers(port, host="127.0.0.1"):
    try:
        with Client(port, host=host) as client:
            return client("PING") == b"PONG"
    except OSError:
        return False


@pytest.mark.single_node("The node is a member of a cluster")
def test_port_and_bind_change_while_it_runs():
    with Server() as server, server.client() as old, socket.socket() as taken:
        first, second = server.port, free_port()
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        ask(old, ("CONFIG", "SET", "port", second), "OK")
        same((answers(first), answers(second), old("PING")), (False, True, b"PONG"))
        same(parse_info(old("INFO", "server"))["tcp_port"], str(second))
        ask(old, ("CONFIG", "SET", "timeout", 5, "port", taken.getsockname()[1]),
            E(FAILED.format("port", "Unable to listen on this port. Check server logs.")))
        same((answers(second), old("CONFIG", "GET", "port")[1]), (True, b"%d" % second))
        ask(old, "CONFIG GET timeout", [b"timeout", b"0"])
        ask(old, "CONFIG SET bind 127.0.0.2", "OK")
        same((answers(second), answers(second, "127.0.0.2")), (False, True))
        ask(old, "CONFIG SET bind 203.0.113.7",
            E(FAILED.format("bind", "Failed to bind to specified addresses.")))
        assert answers(second, "127.0.0.2")
        asks(old, (("CONFIG", "SET", "port", first, "bind", "127.0.0.1"), "OK"), ("PING", "PONG"))
        assert answers(first)


def test_config_refuses_unknown_words(r):
    asks(r, ("CONFIG", E("ERR wrong number of arguments for 'config' command")),
         ("CONFIG NOSUCH", E("ERR unknown subcommand 'NOSUCH'. Try CONFIG HELP.")),
         ("CONFIG GET", E("ERR wrong number of arguments for 'config|get' command")),
         ("CONFIG REWRITE", E("ERR The server is running without a config file")))
    assert b"RESETSTAT" in r("CONFIG", "HELP")


def test_config_rewrite_stores_the_changed_directives():
    with Server(start=False) as server:
        path = os.path.join(server.directory, "test.conf")
        with open(path, "w") as file:
            file.write("# a comment of mine\ntimeout 5\n\nmaxclients 100\n")
        server.words = []
        server.file = path
        server.start()
        with server.client() as client:
            asks(client, ("CONFIG GET maxclients", [b"maxclients", b"100"]),
                 ("CONFIG SET timeout 9 maxmemory 64mb", "OK"),
                 ("CONFIG SET repl-backlog-ttl 33 slave-priority 7", "OK"),
                 ("CONFIG REWRITE", "OK"))
        with open(path) as file:
            text = file.read()
        assert "# a comment of mine\ntimeout 9\n" in text, text
        server.restart()
        with server.client() as client:
            asks(client, ("CONFIG GET timeout", [b"timeout", b"9"]),
                 ("CONFIG GET maxmemory", [b"maxmemory", b"67108864"]),
                 ("CONFIG GET repl-backlog-ttl", [b"repl-backlog-ttl", b"33"]),
                 ("CONFIG GET replica-priority", [b"replica-priority", b"7"]),
                 ("CONFIG GET maxclients", [b"maxclients", b"100"]))


def test_a_wrong_directive_stops_the_start():
    for name, value in {"maxclients": "x", "nosuch-directive": "1", "appendfsync": "sometimes",
                        "port": "70000", "maxmemory": "lots"}.items():
        try:
            with Server(start=False) as server:
                server.words = ["--" + name, value]
                server.start()
            raise AssertionError(f"started with --{name} {value}")
        except StartFailed as failure:
            assert failure.code not in (0, None) and failure.code > 0, failure.code
            assert name in failure.output, failure.output


# --- COMMAND ---

def test_command_info_describes_a_command(r):
    found = r("COMMAND", "INFO", "get", "nosuch", "SET")
    same(found[1], r("COMMAND", "INFO", "nosuch")[0])
    name, arity, flags, first, last, step, categories = found[0][:7]
    same((name, arity, first, last, step), (b"get", 2, 1, 1, 1))
    same(set(flags), {b"readonly", b"fast"})
    same(set(categories), {b"@read", b"@string", b"@fast"})
    same(set(found[2][2]), {b"write", b"denyoom"})


def test_command_lists_and_counts(r):
    count = r("COMMAND", "COUNT")
    names = r("COMMAND", "LIST")
    same((len([name for name in names if b"|" not in name]), len(r("COMMAND"))), (count, count))
    assert {b"get", b"set", b"multi", b"client", b"command", b"config|get"} <= set(names)
    strings = set(r("COMMAND", "LIST", "FILTERBY", "PATTERN", "*get*"))
    assert {b"get", b"mget", b"getdel"} <= strings and b"set" not in strings
    assert b"get" in r("COMMAND", "LIST", "FILTERBY", "ACLCAT", "read")
    same(r("COMMAND", "LIST", "FILTERBY", "MODULE", "nosuch"), [])


def test_command_finds_keys(r):
    asks(r, ("COMMAND GETKEYS MSET a 1 b 2", [b"a", b"b"]), ("COMMAND GETKEYS GET k", [b"k"]),
         ("COMMAND GETKEYS SET k v EX 10", [b"k"]),
         ("COMMAND GETKEYS DEL a b c", [b"a", b"b", b"c"]),
         ("COMMAND GETKEYS RENAME a b", [b"a", b"b"]),
         ("COMMAND GETKEYS SORT a STORE b GET STORE STORE c", [b"a", b"c"]),
         ("COMMAND GETKEYS PING x", E("ERR The command has no key arguments")),
         ("COMMAND GETKEYS NOSUCH x", E("ERR Invalid command specified")),
         ("COMMAND GETKEYS GET a b", E("ERR Invalid number of arguments specified for command")))
    same(r("COMMAND", "GETKEYSANDFLAGS", "GET", "k"), [[b"k", [b"RO", b"access"]]])


def test_command_docs_describes_commands(r):
    found = r("COMMAND", "DOCS", "get", "set")
    same(found[0::2], [b"get", b"set"])
    get = dict(zip(found[1][0::2], found[1][1::2]))
    same((get[b"since"], get[b"group"], get[b"complexity"]), (b"1.0.0", b"string", b"O(1)"))
    assert get[b"summary"] and get[b"arguments"]
    same(r("COMMAND", "DOCS", "nosuch"), [])


def test_command_in_resp3_uses_sets_and_maps(r3):
    found = r3("COMMAND", "INFO", "get")[0]
    same(type(found[2]).__name__, "Set")
    assert isinstance(r3("COMMAND", "DOCS", "get"), Map)


# --- Others ---

def test_time_is_the_time(r):
    seconds, micros = r("TIME")
    assert abs(int(seconds) - time.time()) < 2 and 0 <= int(micros) < 1000000


def test_debug_sleep_holds_the_server(r):
    begin = time.monotonic()
    ask(r, "DEBUG SLEEP 0.1", "OK")
    assert 0.1 <= time.monotonic() - begin < 3


def test_debug_object_and_reload_work(r):
    asks(r, ("MSET a 1 b 2", "OK"), ("SET c v EX 100", "OK"),
         ("DEBUG OBJECT nosuch", E("ERR no such key")))
    assert b"encoding:int" in r("DEBUG", "OBJECT", "a")
    expiry = r("PEXPIRETIME", "c")
    assert expiry > 0, expiry
    asks(r, ("DEBUG RELOAD", "OK"), ("MGET a b c", [b"1", b"2", b"v"]), ("PEXPIRETIME c", expiry))
    asks(r, ("DEBUG RELOAD NOFLUSH MERGE", "OK"), ("GET a", b"1"),
         ("DEBUG RELOAD FOO", E("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE "
                                "options.")))
    assert isinstance(r("DEBUG", "NOSUCH"), bytes) and r("DEBUG", "NOSUCH").startswith(b"ERR ")


def test_debug_needs_a_permission():
    with Server(start=False) as server:
        server.words = ["--enable-debug-command", "no"]
        server.start()
        with server.client() as client:
            ask(client, "DEBUG SLEEP 0", E("ERR DEBUG command not allowed…"))


def test_slowlog_keeps_slow_commands(r):
    try:
        asks(r, ("CONFIG SET slowlog-log-slower-than 20000", "OK"), ("SLOWLOG RESET", "OK"),
             ("SLOWLOG LEN", 0), ("DEBUG SLEEP 0.05", "OK"), ("PING", "PONG"), ("SLOWLOG LEN", 1))
        entry = r("SLOWLOG", "GET")[0]
        same(len(entry), 6)
        assert entry[2] >= 50000 and entry[3] == [b"DEBUG", b"SLEEP", b"0.05"], entry
        assert abs(entry[1] - time.time()) < 5
        asks(r, ("SLOWLOG RESET", "OK"), ("SLOWLOG GET 10", []), ("SLOWLOG GET -1", []))
        ask(r, "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 5", "OK")
        for number in range(20):
            r("ECHO", number)
        assert r("SLOWLOG", "LEN") <= 5
        ids = [entry[0] for entry in r("SLOWLOG", "GET", "-1")]
        same(ids, sorted(ids, reverse=True))
    finally:
        r("CONFIG", "SET", "slowlog-log-slower-than", "10000", "slowlog-max-len", "128")


@pytest.mark.single_node("The node is a member of a cluster")
def test_role_answers_for_a_server_alone(r):
    role = r("ROLE")
    same((role[0], role[2]), (b"master", []))


def test_acl_whoami_and_acl_cat_reply(r):
    ask(r, "ACL WHOAMI", b"default")
    assert b"read" in r("ACL", "CAT") and b"get" in r("ACL", "CAT", "string")


def test_shutdown_ends_the_process_cleanly():
    for words in (["SHUTDOWN"], ["SHUTDOWN", "NOSAVE"], ["SHUTDOWN", "NOW"],
                  ["SHUTDOWN", "SAVE", "FORCE"]):
        with Server(appendonly="yes") as server:
            with server.client() as client:
                ask(client, "SET k v", "OK")
                client.send(*words)
                same(client.read_until_closed(), b"")
            same(server.wait_until_ended(), 0)
            server.start()
            with server.client() as client:
                ask(client, "GET k", b"v")


def test_shutdown_refuses_unknown_words(r):
    asks(r, ("SHUTDOWN FOO", SYNTAX), ("SHUTDOWN SAVE NOSAVE", SYNTAX),
         ("SHUTDOWN ABORT", E("ERR No shutdown in progress.")), ("PING", "PONG"))


def test_sigterm_ends_the_process_cleanly_and_keeps_acknowledged_writes():
    with Server(appendonly="yes") as server:
        with server.client() as client:
            client.pipeline(*[("SET", f"k{i}", i) for i in range(1000)])
            same(server.stop(), 0)
        server.start()
        with server.client() as client:
            asks(client, ("DBSIZE", 1000), ("GET k999", b"999"))


def test_requests_before_a_shutdown_in_a_pipeline_are_executed():
    with Server(appendonly="yes") as server, server.client() as client:
        client.send_raw(encode("SET", "a", "1") + encode("PING") + encode("SHUTDOWN"))
        assert b"+OK\r\n+PONG\r\n".startswith(client.read_until_closed())
        same(server.wait_until_ended(), 0)
        server.start()
        with server.client() as after:
            ask(after, "GET a", b"1")


class Service(Server):
    """A server that systemd has started, with the socket for its messages."""

    def __init__(self, *words):
        self.folder = tempfile.TemporaryDirectory()
        self.path = os.path.join(self.folder.name, "notify")
        self.manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.manager.bind(self.path)
        self.manager.settimeout(30)
        super().__init__(*words)

    def command(self, port):
        return ["env", f"NOTIFY_SOCKET={self.path}"] + super().command(port)


@pytest.mark.quoin_only
def test_a_supervised_server_notifies_systemd():
    for word in ("systemd", "auto"):
        with Service("--supervised", word) as server:
            same(server.manager.recv(100), b"READY=1")
            with server.client() as client:
                same(parse_info(client("INFO", "server"))["process_supervised"], "systemd")
            server.stop()
            same(server.manager.recv(100), b"STOPPING=1")


@pytest.mark.quoin_only
def test_an_unsupervised_server_does_not_notify_systemd():
    with Service() as server:
        with server.client() as client:
            same(parse_info(client("INFO", "server"))["process_supervised"], "no")
        server.stop()
        server.manager.setblocking(False)
        try:
            raise AssertionError(server.manager.recv(100))
        except BlockingIOError:
            pass


def test_the_port_is_free_again_after_a_stop():
    with Server() as server:
        for _ in range(3):
            server.restart()
        wait_for(lambda: server.client()("PING") == b"PONG", 5)
