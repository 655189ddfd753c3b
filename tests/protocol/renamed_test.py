"""The directive rename-command: a command has only its new name, or none."""

import os

import pytest

from cluster import Cluster
from quoin import E, Server, StartFailed, ask, asks, parse_info, same

pytestmark = pytest.mark.modes(shards="soak")

LINES = """\
# names that nobody guesses
rename-command CONFIG "my config"
rename-command FLUSHALL ""
rename-command get Fetch
rename-command set get
"""


def start_with(server, text):
    path = os.path.join(server.directory, "test.conf")
    with open(path, "w") as file:
        file.write(text)
    server.file = path
    server.start()
    return path


def test_a_renamed_command_has_only_its_new_name():
    with Server(start=False) as server:
        start_with(server, LINES)
        with server.client() as r:
            asks(r, ("CONFIG GET port", E("ERR unknown command 'CONFIG', with args beginning with: "
                                          "'GET' 'port' ")),
                 (("MY CONFIG", "GET", "port"), [b"port", b"%d" % server.port]),
                 (("my config", "GET"),
                  E("ERR wrong number of arguments for 'config|get' command")),
                 (("my config", "NOSUCH"),
                  E("ERR unknown subcommand 'NOSUCH'. Try MY CONFIG HELP.")),
                 ("FLUSHALL", E("ERR unknown command 'FLUSHALL'…")),
                 ("SET a b", E("ERR unknown command 'SET'…")),
                 ("GET a b", "OK"), ("FETCH a", b"b"))


def test_scripts_and_transactions_use_the_new_names():
    with Server(start=False) as server:
        start_with(server, LINES)
        with server.client() as r:
            asks(r, (("EVAL", "return redis.call('get', KEYS[1], 'v')", 1, "a"), "OK"),
                 (("EVAL", "return redis.call('fetch', KEYS[1])", 1, "a"), b"v"),
                 (("EVAL", "return redis.call('set', KEYS[1], 'w')", 1, "a"),
                  E("ERR Unknown …")),
                 ("MULTI", "OK"), ("fetch a", "QUEUED"), ("EXEC", [b"v"]),
                 ("MULTI", "OK"), ("set a x", E("ERR unknown command 'set'…")),
                 ("EXEC", E("EXECABORT Transaction discarded because of previous errors.")))


def test_acl_rules_and_statistics_keep_the_original_names():
    with Server(start=False) as server:
        start_with(server, LINES + "user alice on nopass ~* -@all +get +flushall +config|get\n")
        with server.client() as r, server.client() as alice:
            ask(r, "FETCH a", None)
            assert "cmdstat_get" in parse_info(r("INFO", "commandstats"))
            asks(r, ("ACL SETUSER bob +fetch",
                     E("ERR Error in ACL SETUSER modifier '+fetch': Unknown command or category "
                       "name in ACL")),
                 ("ACL DRYRUN alice fetch a", "OK"),
                 ("ACL DRYRUN alice set a b", E("ERR Command 'set' not found")))
            assert b"flushall" in r("ACL", "CAT", "dangerous")
            asks(alice, ("AUTH alice x", "OK"), ("FETCH a", None),
                 ("GET a b", E("NOPERM User alice has no permissions to run the 'set' command")))


def test_command_finds_the_new_name_and_replies_the_original_one():
    with Server(start=False) as server:
        start_with(server, LINES)
        with server.client() as r:
            same(r("COMMAND", "INFO", "fetch")[0][0], b"get")
            asks(r, ("COMMAND INFO flushall", [None]), ("COMMAND GETKEYS fetch k", [b"k"]))
            names = r("COMMAND", "LIST")
            assert b"config" in names and b"flushall" not in names
            same(len(r("COMMAND")), r("COMMAND", "COUNT"))


def test_config_rewrite_keeps_the_lines_and_a_restart_the_names():
    with Server(start=False) as server:
        path = start_with(server, LINES)
        with server.client() as r:
            asks(r, ("GET a 1", "OK"), (("MY CONFIG", "SET", "timeout", 9), "OK"),
                 (("MY CONFIG", "REWRITE"), "OK"))
        with open(path) as file:
            assert file.read().startswith(LINES)
        server.restart(hard=True)
        with server.client() as r:
            asks(r, (("MY CONFIG", "GET", "timeout"), [b"timeout", b"9"]),
                 ("SET a 2", E("ERR unknown command 'SET'…")))


@pytest.mark.quoin_only
def test_the_log_does_not_depend_on_names():
    with Server(start=False) as server:
        path = start_with(server, LINES)
        with server.client() as r:
            ask(r, "GET a 1", "OK")
        server.kill()
        with open(path, "w"):
            pass
        server.start()
        with server.client() as r:
            asks(r, ("GET a", b"1"), ("SET a 2", "OK"))


@pytest.mark.quoin_only
def test_a_follower_forwards_exec_and_once_under_their_new_names():
    with Cluster(3, start=False) as nodes:
        for server in nodes.servers.values():
            server.words = [*server.words, "--rename-command", "exec", "commit",
                            "--rename-command", "once", "single"]
        nodes.start(1, 2, 3)
        nodes.wait_for_leaders()
        follower = nodes[nodes.leader() % 3 + 1]
        with follower.client() as r, follower.client() as monitor:
            ask(monitor, "MONITOR", "OK")
            asks(r, ("SINGLE first INCR n", 1), ("SINGLE first INCR n", 1),
                 ("MULTI", "OK"), ("INCR n", "QUEUED"), ("COMMIT", [2]),
                 ("MULTI", "OK"), ("INCR n", "QUEUED"), ("SINGLE second COMMIT", [3]))
            assert monitor.read().endswith(b'] "INCR" "n"')


@pytest.mark.quoin_only
def test_a_wrong_line_is_refused_with_its_place():
    for line, reason in (("nosuch x", "there is no such command"),
                         ("get SET", "another command has the new name"),
                         ("get", "a command and its new name are expected"),
                         ("get " + "x" * 256, "the new name is longer than 255 bytes")):
        with Server(start=False) as server:
            try:
                start_with(server, f"timeout 0\n\nrename-command {line}\n")
                raise AssertionError(f"started with rename-command {line}")
            except StartFailed as failure:
                assert failure.code > 0
                assert "test.conf:3: rename-command" in failure.output, failure.output
                assert reason in failure.output, failure.output
