"""The memory-only mode (directive memory-only): what differs from a durable server. That all
commands work in it is tested by running other files with --memory-only (tests.mk)."""

import os

import pytest

from quoin import E, Server, StartFailed, ask, flush, same, wait_for


def fill(client, count, *more):
    client.pipeline(*[("SET", f"key:{i}", i, *more) for i in range(count)])


def scan(client, command, *options):
    """All keys of a complete iteration."""
    cursor, keys = b"0", []
    while True:
        cursor, found = client(command, cursor, "COUNT", 100, *options)
        keys += found
        if cursor == b"0":
            return keys


@pytest.mark.single_node("The memory-only mode")
def test_a_restart_begins_empty_and_nothing_is_on_disk():
    with Server(memory_only="yes") as server:
        with server.client() as client:
            fill(client, 1000)
            ask(client, "SCRIPT LOAD return", b"63143b6f8007b98c53ca2149822777b3566f9241")
            ask(client, "ACL SETUSER alice on", "OK")
            for command in ("SAVE", "BGSAVE"):
                ask(client, command, E("ERR cannot save: a node with memory-only yes has no rows…"))
            ask(client, "DEBUG RELOAD", "OK")
            ask(client, "DBSIZE", 1000)
            ask(client, "GET key:7", b"7")
        same(os.listdir(server.data), [])
        assert "memory-only: no data is written to disk" in server.log().splitlines()[0]
        server.restart()
        with server.client() as client:
            ask(client, "DBSIZE", 0)
            ask(client, "SCRIPT EXISTS 63143b6f8007b98c53ca2149822777b3566f9241", [0])
            same(client("ACL", "USERS"), [b"default"])


@pytest.mark.single_node("The memory-only mode")
def test_info_and_config_report_that_writes_are_not_durable():
    with Server(memory_only="yes") as server, server.client() as client:
        info = server.info("persistence")
        same((info["memory_only"], info["aof_enabled"]), ("1", "0"))
        ask(client, "CONFIG GET appendonly", [b"appendonly", b"no"])
        ask(client, "WAITAOF 1 0 0", E("ERR WAITAOF cannot be used when numlocal is set but "
                                       "appendonly is disabled."))


@pytest.mark.single_node("The memory-only mode")
def test_the_log_may_be_longer_than_its_segments():
    """The log drops its bytes, but still begins new segments."""
    with Server(memory_only="yes", wal_segment_size="1mb") as server, server.client() as client:
        for number in range(60):
            client("SCRIPT", "LOAD", f"return '{number}{'x' * 100000}'")
            flush(client)
        assert int(server.info()["wal_segments_reused"]) > 0
        same(len(client("EVAL", "return '59" + "x" * 100000 + "'", 0)), 100002)


def start_error(**directives):
    try:
        with Server(memory_only="yes", **directives):
            raise AssertionError("the server has started")
    except StartFailed as failure:
        return failure.output


@pytest.mark.single_node("The memory-only mode")
def test_a_member_of_a_cluster_and_a_directory_with_data_are_refused():
    assert "remove the directive cluster-secret or memory-only" in start_error(cluster_secret="x")
    assert "remove the directive cluster or memory-only" in \
        start_error(cluster="1=127.0.0.1:7001,2=127.0.0.1:7002", node=1)
    with Server() as server:
        server.stop()
        server.directives["memory-only"] = "yes"
        try:
            server.start()
            raise AssertionError("the server has started")
        except StartFailed as failure:
            assert "has data of a server without this directive" in failure.output


@pytest.mark.single_node("The memory-only mode")
def test_an_iteration_returns_every_key_once_while_the_database_grows():
    with Server(memory_only="yes", shards=3) as server, server.client() as client:
        fill(client, 3000)
        cursor, keys, more = b"0", [], 0
        while True:
            cursor, found = client("SCAN", cursor, "COUNT", 50)
            keys += [key for key in found if key.startswith(b"key:")]
            if cursor == b"0":
                break
            if more < 20000:
                client.pipeline(*[("SET", f"more:{i}", i) for i in range(more, more + 500)])
                more += 500
        same(sorted(keys), sorted(b"key:%d" % i for i in range(3000)))
        same(len(client("KEYS", "*")), client("DBSIZE"))
        assert client("RANDOMKEY").split(b":")[0] in (b"key", b"more")


@pytest.mark.single_node("The memory-only mode")
def test_a_request_over_shards_is_refused_with_the_reason():
    with Server(memory_only="yes", shards=4) as server, server.client() as client:
        error = ask(client, "MSET a 1 b 1 c 1", E("CROSSSLOT …"))
        assert b"With memory-only" in error, error
        ask(client, "SWAPDB 0 1", E("ERR SWAPDB with several shards needs `memory-only no`"))
        ask(client, "DBSIZE", 0)


@pytest.mark.single_node("The memory-only mode")
def test_the_keys_of_a_slot_are_found():
    with Server(memory_only="yes", shards=2, cluster_enabled="yes") as server, \
            server.client() as client:
        fill(client, 2000)
        client.pipeline(*[("SET", f"{{tag}}{i}", i) for i in range(100)])
        slot = client("CLUSTER", "KEYSLOT", "tag")
        expected = sorted(key for key in client("KEYS", "*")
                          if client("CLUSTER", "KEYSLOT", key) == slot)
        assert len(expected) >= 100
        ask(client, f"CLUSTER COUNTKEYSINSLOT {slot}", len(expected))
        same(sorted(client("CLUSTER", "GETKEYSINSLOT", slot, 10000)), expected)
        same(sorted(scan(client, "CLUSTERSCAN", "SLOT", slot)), expected)
        same(len(scan(client, "CLUSTERSCAN")), 2100)


@pytest.mark.single_node("The memory-only mode")
def test_expired_keys_and_fields_are_deleted_without_a_read():
    with Server(memory_only="yes") as server, server.client() as client:
        fill(client, 20000)
        fill(client, 10000, "PX", 300)
        client("HSET", "hash", "a", 1, "b", 2)
        client("HPEXPIRE", "hash", 300, "FIELDS", 1, "a")
        client("SELECT", 5)
        client("SET", "other", 1, "PX", 300)
        client("SWAPDB", 5, 6)
        client("SELECT", 0)
        wait_for(lambda: client("DBSIZE") == 10001, what="the expiry of 10000 keys")
        wait_for(lambda: client("HLEN", "hash") == 1, what="the expiry of a field")
        wait_for(lambda: "db6" not in server.info("keyspace"), what="the expiry in database 6")
        same(server.info("stats")["expired_keys"], "10001")
