"""What INFO and SLOWLOG count: commands of clients, of transactions, of scripts, and those that
waited."""

import itertools
import re

import pytest

from quoin import Server, ask, asks, parse_info, same, wait_for

BUSY = "local i = 0 while i < 1e7 do i = i + 1 end"
LPUSH = "return redis.{}('LPUSH', KEYS[1], 1)"


def command(client, name):
    """(calls, rejected, failed, microseconds) of a command."""
    text = parse_info(client("INFO", "commandstats")).get("cmdstat_" + name)
    if text is None:
        return (0, 0, 0, 0)
    fields = dict(part.split("=") for part in text.split(","))
    names = ("calls", "rejected_calls", "failed_calls", "usec")
    return tuple(int(fields[name]) for name in names)


def counts(client, name):
    return command(client, name)[:3]


def errors(client):
    found = parse_info(client("INFO", "errorstats"))
    return {name[len("errorstat_"):]: int(text.split("=")[1]) for name, text in found.items()}


def logged(client):
    """Arguments of what SLOWLOG has, oldest first, without the commands that ask."""
    entries = [b" ".join(entry[3]).decode() for entry in client("SLOWLOG", "GET", "-1")]
    return [text for text in reversed(entries) if not text.startswith(("SLOWLOG", "INFO"))]


def log_everything(client):
    asks(client, ("CONFIG SET slowlog-log-slower-than 0", "OK"), ("CONFIG RESETSTAT", "OK"),
         ("SLOWLOG RESET", "OK"))


def log_slow_ones(client):
    ask(client, "CONFIG SET slowlog-log-slower-than 10000", "OK")


def test_commands_of_a_transaction_are_counted_one_by_one(r):
    log_everything(r)
    for request in ("MULTI", "SET k 1", "LPUSH k 1", "EXEC"):
        r(*request.split())
    same([counts(r, name) for name in ("set", "lpush", "exec")], [(1, 0, 0), (1, 0, 1), (1, 0, 0)])
    same(errors(r), {"WRONGTYPE": 1})
    same(int(parse_info(r("INFO", "stats"))["total_error_replies"]), 1)
    same(logged(r), ["MULTI", "SET k 1", "LPUSH k 1"])
    log_slow_ones(r)


def test_commands_of_scripts_are_counted_and_their_errors_once(r):
    r("SET", "k", "1")
    log_everything(r)
    for script in (LPUSH.format("call"), LPUSH.format("pcall"), "return {err='MY own'}",
                   "redis.pcall('LPUSH', KEYS[1], 1) return redis.call('GET', KEYS[1])",
                   "redis.pcall('GET') redis.pcall('NOSUCH') return 1",
                   "return {err=redis.pcall('LPUSH', KEYS[1], 1).err}"):
        r("EVAL", script, 1, "k")
    same([counts(r, name) for name in ("lpush", "get", "eval")],
         [(4, 0, 4), (1, 1, 0), (6, 0, 4)])
    same(errors(r), {"WRONGTYPE": 5, "MY": 1, "ERR": 2})
    assert "GET k" in logged(r) and "LPUSH k 1" in logged(r), logged(r)
    log_slow_ones(r)


def test_a_script_in_a_transaction_is_counted_as_anywhere(r):
    r("SET", "k", "1")
    log_everything(r)
    asks(r, ("MULTI", "OK"), (("EVAL", LPUSH.format("call"), "1", "k"), "QUEUED"),
         ("OBJECT ENCODING k", "QUEUED"))
    r("EXEC")
    same([counts(r, name) for name in ("lpush", "eval", "exec", "object|encoding")],
         [(1, 0, 1), (1, 0, 1), (1, 0, 0), (1, 0, 0)])
    same(errors(r), {"WRONGTYPE": 1})
    log_slow_ones(r)


def slow_entries(client):
    """Without INFO, which the test itself sends, and which can be slow on a busy machine."""
    return [entry for entry in client("SLOWLOG", "GET") if entry[3][0] != b"INFO"]


def test_a_long_script_takes_all_the_time_that_it_ran(r):
    """It gives way every few milliseconds, and others run in between."""
    asks(r, ("CONFIG RESETSTAT", "OK"), ("SLOWLOG RESET", "OK"))
    r("EVAL", BUSY, 0)
    for request in (("MULTI",), ("EVAL", BUSY, "0"), ("EXEC",)):
        r(*request)
    assert command(r, "eval")[3] > 60000, command(r, "eval")
    assert command(r, "exec")[3] > 30000, command(r, "exec")
    slow = slow_entries(r)
    same([entry[3][0] for entry in slow], [b"EVAL", b"EVAL"])
    assert min(entry[2] for entry in slow) > 30000, slow


def test_a_blocked_command_is_counted_when_it_is_answered(server, r):
    log_everything(r)
    with server.client() as waiting:
        waiting.send("BLPOP", "q", 0)
        wait_for(lambda: parse_info(r("INFO", "clients"))["blocked_clients"] == "1")
        same((counts(r, "blpop"), "BLPOP q 0" in logged(r)), ((0, 0, 0), False))
        r("RPUSH", "q", "1")
        same(waiting.read(), [b"q", b"1"])
        same((counts(r, "blpop"), "BLPOP q 0" in logged(r)), ((1, 0, 0), True))
        waiting("BLPOP", "q", "0.01")
        same(counts(r, "blpop"), (2, 0, 0))
        waiting.send("WAIT", 3, 0)
        wait_for(lambda: parse_info(r("INFO", "clients"))["blocked_clients"] == "1")
        same(counts(r, "wait"), (0, 0, 0))
    log_slow_ones(r)


@pytest.mark.quoin_only
def test_a_script_whose_client_gave_up_is_in_the_log_all_the_same(server, r):
    asks(r, ("CONFIG RESETSTAT", "OK"), ("SLOWLOG RESET", "OK"))
    with server.client() as hasty:
        hasty.send("EVAL", BUSY, 0)
    wait_for(lambda: counts(r, "eval") == (1, 0, 0), what="the end of the script")
    same([entry[3][0] for entry in slow_entries(r)], [b"EVAL"])


def test_resetstat_begins_all_statistics_anew(server, r):
    asks(r, ("SET k 1", "OK"), ("GET k", b"1"), ("GET none", None), ("SET brief 1 PX 1", "OK"))
    wait_for(lambda: r("EXISTS", "brief") == 0)
    fields = ("expired_keys", "keyspace_hits", "keyspace_misses", "total_error_replies",
              "total_connections_received", "total_net_output_bytes")
    before = parse_info(r("INFO", "stats"))
    before["expired_keys"] = server.total("expired_keys")
    assert min(int(before[field]) for field in fields if "error" not in field) > 0, before
    r("NOSUCH")
    ask(r, "CONFIG RESETSTAT", "OK")
    after = parse_info(r("INFO", "stats"))
    same([int(after[field]) for field in fields[:-1]], [0] * 5)
    assert int(after["total_net_output_bytes"]) < 100, after
    ask(r, "GET k", b"1")
    same(parse_info(r("INFO", "stats"))["keyspace_hits"], "1")


def test_a_key_that_a_command_reads_is_a_hit_or_a_miss(r):
    cases = (("GET s", 1, 0), ("GET no", 0, 1), ("GETDEL no", 0, 1), ("GETEX s", 1, 0),
             ("GETSET s 1", 1, 0), ("SET s 1 GET", 1, 0), ("SET s 1", 0, 0), ("SET s 1 NX", 0, 0),
             ("COPY s t", 1, 0), ("COPY s t", 1, 0), ("COPY no t", 0, 1), ("SORT li", 1, 0),
             ("SORT li STORE out", 1, 0), ("SORT li BY w_* GET w_* GET #", 3, 2),
             ("BITOP AND out s no", 1, 1), ("BITFIELD s GET u8 0 GET u8 8", 1, 0),
             ("BITFIELD s SET u8 0 49", 0, 0), ("BITFIELD_RO s GET u8 0 GET u8 8", 1, 0),
             ("SUNIONSTORE out no se", 1, 1), ("SUNION no se", 1, 1), ("ZUNIONSTORE out 1 z", 1, 0),
             ("ZRANGESTORE out z 0 -1", 1, 0), ("PFMERGE new no", 0, 2), ("PFCOUNT new", 1, 0),
             ("RENAME t u", 0, 0), ("INCR s", 0, 0), ("LPOP li", 0, 0), ("SPOP se", 0, 0),
             ("EXISTS s no", 1, 1), ("TTL s", 1, 0), ("XACK no g 1-1", 0, 1),
             ("XCLAIM no g c 0 1-1", 0, 1), ("MEMORY USAGE s", 0, 0), ("OBJECT ENCODING s", 1, 0))
    asks(r, ("SET s 1", "OK"), ("RPUSH li 1 2", 2), ("SADD se a b", 2), ("ZADD z 1 a", 1),
         ("SET w_1 5", "OK"))
    for request, hits, misses in cases:
        ask(r, "CONFIG RESETSTAT", "OK")
        r(*request.split())
        found = parse_info(r("INFO", "stats"))
        same((request, int(found["keyspace_hits"]), int(found["keyspace_misses"])),
             (request, hits, misses))


def test_migrate_and_xread_count_their_lookups(server, r):
    def take_counts():
        found = parse_info(r("INFO", "stats"))
        ask(r, "CONFIG RESETSTAT", "OK")
        return int(found["keyspace_hits"]), int(found["keyspace_misses"])

    asks(r, ("XADD {x}1 1 f v", b"1-0"), ("XADD {x}2 1 f v", b"1-0"), ("CONFIG RESETSTAT", "OK"))
    r("MIGRATE", "127.0.0.1", 1, "", 0, 100, "KEYS", "{x}1", "{x}no")
    same(take_counts(), (1, 1))
    r("XREAD", "STREAMS", "{x}1", "{x}2", 0, 0)
    same(take_counts(), (4, 0))
    with server.client() as reader:
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "{x}3", 0)
        wait_for(lambda: parse_info(r("INFO", "clients"))["blocked_clients"] == "1")
        r("XADD", "{x}3", 1, "f", "v")
        reader.read()
    same(take_counts()[0], 2)


def test_each_error_in_the_reply_of_a_script_is_counted_once(r):
    ask(r, "CONFIG RESETSTAT", "OK")
    r("EVAL", "return {{err='MY x'}, {{err='YO x'}}, redis.pcall('get')}", 0)
    r("EVAL", "return {err='MY x'}", 0)
    same(parse_info(r("INFO", "errorstats")),
         {"errorstat_MY": "count=2", "errorstat_YO": "count=1", "errorstat_ERR": "count=1"})


def test_errors_in_the_reply_of_a_script_are_failed_calls(r):
    for items, failed, errors in (("{err='MY x'}, {{err='YO x'}}", 1, 2), ("{err=''}", 1, 1),
                                  ("redis.pcall('get'), redis.pcall('get'), {err='MY x'}", 3, 3),
                                  ("redis.pcall('get').err", 0, 1)):
        request = ("EVAL", f"return {{redis.call('MGET', unpack(KEYS)), {items}}}", 2, "a", "b")
        for requests in ([request], [["MULTI"], request, ["EXEC"]]):
            r.pipeline(("CONFIG", "RESETSTAT"), *requests)
            info = parse_info(r("INFO", "everything"))
            assert {"calls=1", "rejected_calls=0", f"failed_calls={failed}"} <= \
                set(info["cmdstat_eval"].split(",")), (requests, info["cmdstat_eval"])
            same(int(info["total_error_replies"]), errors)


def test_info_reports_blocked_clients_and_their_keys(server, r):
    requests = ("BLPOP q q2 0", "BLPOP q 600", "XREAD BLOCK 0 STREAMS s $",
                "XREADGROUP GROUP g c BLOCK 0 STREAMS st >", "WAIT 9 600000",
                "BLMOVE q3 q4 LEFT LEFT 600", "BLPOP q 0")
    ask(r, "XGROUP CREATE st g $ MKSTREAM", "OK")
    clients = [server.client() for _ in requests]
    for client, request in zip(clients, requests):
        client.send(*request.split())
    wait_for(lambda: parse_info(r("INFO", "clients"))["blocked_clients"] == "7")
    found = parse_info(r("INFO", "clients"))
    same([found[name] for name in ("total_blocking_keys", "total_blocking_keys_on_nokey",
                                   "clients_in_timeout_table")], ["5", "1", "3"])
    lines = r("CLIENT", "LIST").decode().splitlines()
    same([line for line in lines if " omem=0 " not in line], [])
    for client in clients:
        client.close()
    wait_for(lambda: parse_info(r("INFO", "clients"))["blocked_clients"] == "0")
    same(parse_info(r("INFO", "clients"))["total_blocking_keys"], "0")


@pytest.mark.quoin_only
@pytest.mark.single_node("Each node reports its own work")
def test_objects_freed_in_the_background_are_counted(r):
    def is_done():
        return parse_info(r("INFO", "memory"))["lazyfree_pending_objects"] == "0"

    wait_for(is_done)  # what other tests left
    asks(r, ("CONFIG RESETSTAT", "OK"), ("MSET a 1 b 2 c 3", "OK"), ("FLUSHALL ASYNC", "OK"))
    wait_for(is_done)
    same(parse_info(r("INFO", "memory"))["lazyfreed_objects"], "3")


@pytest.mark.quoin_only
@pytest.mark.single_node("Each node reports its own work")
def test_the_average_ttl_is_estimated(r):
    asks(r, ("SET a 1 PX 100000", "OK"), ("SET b 1 PX 50000", "OK"), ("SET c 1", "OK"))
    average = int(re.search(rb"avg_ttl=(\d+)", r("INFO", "keyspace")).group(1))
    assert 50000 < average < 100000, average


@pytest.mark.quoin_only
def test_the_average_of_the_longest_times_to_live_does_not_overflow():
    for end_ms in (1 << 62, (1 << 63) - 1):
        with Server(shards=4) as server, server.client() as r:
            r.pipeline(*[("SET", key, "v", "PXAT", end_ms) for key in range(100)])
            server.settle(r)
            average = int(re.search(rb"avg_ttl=(-?\d+)", r("INFO", "keyspace")).group(1))
            assert 0.99 * end_ms < average <= end_ms, average


def test_sockets_and_the_loop_are_counted(server, r):
    ask(r, "CONFIG RESETSTAT", "OK")
    for _ in range(10):
        r("PING")
    ask(r, "DEBUG SLEEP 0.02", "OK")
    found = {name: value for name, value in parse_info(r("INFO", "stats")).items()}
    assert 11 <= int(found["total_reads_processed"]) <= 13, found
    assert 11 <= int(found["total_writes_processed"]) <= 13, found
    found = server.leader.info("stats")
    assert 20000 <= int(found["eventloop_duration_cmd_sum"]) <= int(found["eventloop_duration_sum"])


def test_passwords_are_not_in_the_log(r):
    log_everything(r)
    secrets = ("AUTH hunter2", "AUTH joe hunter2", "HELLO 2 AUTH joe hunter2",
               "HELLO 2 SETNAME auth AUTH joe hunter2", "CONFIG SET masterauth hunter2",
               "CONFIG SET hz 10 MASTERUSER hunter2", "CONFIG SET tls-key-file-pass hunter2",
               "MIGRATE 127.0.0.1 1 k 0 50 AUTH hunter2",
               "MIGRATE 127.0.0.1 1 k 0 50 REPLACE AUTH2 joe hunter2")
    for request in secrets:
        r(*request.split())
    r("MULTI")
    r("CONFIG", "SET", "masterauth", "hunter2")
    r("EXEC")
    text = "\n".join(logged(r))
    assert "hunter2" not in text, text
    assert "AUTH2 (redacted) (redacted)" in text and "HELLO 2 AUTH (redacted)" in text, text
    same(text.count("CONFIG SET masterauth (redacted)"), 2)
    r("CONFIG", "SET", "masterauth", "", "masteruser", "", "tls-key-file-pass", "")
    log_slow_ones(r)


@pytest.mark.quoin_only
def test_the_secrets_of_the_cluster_are_not_in_the_log(r):
    log_everything(r)
    for name in ("cluster-secret", "cluster-secret-other"):
        r("CONFIG", "SET", name, "hunter2")
        assert f"CONFIG SET {name} (redacted)" in logged(r), logged(r)
    log_slow_ones(r)


@pytest.mark.quoin_only
def test_passwords_in_invalid_requests_are_not_in_the_log(r):
    log_everything(r)
    for request in ("HELLO AUTH joe hunter2", "MIGRATE 127.0.0.1 1 0 50 AUTH hunter2",
                    "ACL DRYRUN default AUTH joe hunter2", "OBSERVE NODE 1 AUTH hunter2",
                    "OBSERVE NODE 1 CONFIG SET masterauth hunter2", "ONCE t AUTH hunter2"):
        r(*request.split())
    text = "\n".join(logged(r))
    assert "hunter2" not in text, text
    assert "ACL DRYRUN default AUTH (redacted)" in text, text
    log_slow_ones(r)


@pytest.mark.quoin_only
def test_long_client_names_are_shortened_in_the_log(r):
    log_everything(r)
    ask(r, "CLIENT SETNAME " + "n" * 5000, "OK")
    ask(r, "PING", "PONG")
    assert len(r("SLOWLOG", "GET", "1")[0][5]) < 200
    ask(r, "CLIENT SETNAME x", "OK")
    log_slow_ones(r)


def test_rules_and_names_of_acl_users_are_not_shown(r):
    try:
        asks(r, ("CONFIG SET slowlog-log-slower-than 0", "OK"), ("SLOWLOG RESET", "OK"),
             ("ACL SETUSER bob on >secret", "OK"), ("ACL DELUSER bob", 1))
        shown = [entry[3] for entry in r("SLOWLOG", "GET", "2")]
        same(shown, [[b"ACL", b"DELUSER", b"(redacted)"],
                     [b"ACL", b"SETUSER", b"(redacted)", b"(redacted)", b"(redacted)"]])
    finally:
        ask(r, "CONFIG SET slowlog-log-slower-than 10000", "OK")


@pytest.mark.quoin_only
def test_a_long_command_is_counted_with_its_duration_wherever_it_runs(r):
    """Each request computes for over a millisecond on any machine, mostly on a helper thread."""
    r("RPUSH", "a", *range(60000, 0, -1))
    r("SADD", "b", *[f"m{n}" for n in range(60000)])
    r("MSET", "c", "x" * 3000, "d", "y" * 3000)
    requests = ["SORT a ALPHA LIMIT 0 1", "SORT a ALPHA STORE e", "SUNIONSTORE f b", "LCS c d LEN"]
    for request, is_queued in itertools.product(map(str.split, requests), (False, True)):
        asks(r, ("CONFIG SET slowlog-log-slower-than 1000", "OK"), ("CONFIG RESETSTAT", "OK"),
             ("SLOWLOG RESET", "OK"))
        r.pipeline(*([["MULTI"], ["GET", "g"], request, ["EXEC"]] if is_queued else [request]))
        assert command(r, request[0].lower())[3] >= 1000, (request, is_queued)
        assert " ".join(request) in logged(r), (request, is_queued)
    log_slow_ones(r)
