"""What the installed Redis and Valkey servers start with, Quoin starts with."""

import os

import pytest

from quoin import E, Server, StartFailed, ask, asks, same
from references import references

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(follower=None, shards=None)]


def start_with(*lines):
    server = Server(start=False)
    server.file = os.path.join(server.directory, "redis.conf")
    with open(server.file, "w") as file:
        file.write("\n".join(lines) + "\n")
    try:
        return server.start()
    except StartFailed:
        server.delete()
        raise


@pytest.mark.full
def test_all_directives_users_and_commands_of_the_peers_are_accepted():
    for reference in references():
        with reference.server() as peer, peer.client() as client:
            words = [word.decode() for word in client("CONFIG", "GET", "*")]
            lines = [f'{name} "{value}"' for name, value in zip(words[::2], words[1::2])]
            lines += [line.decode() for line in client("ACL", "LIST")]
            rules = [b"-" + name for name in client("COMMAND", "LIST")] + \
                [b"+@" + name for name in client("ACL", "CAT")]
        with start_with(*lines, "user u " + b" ".join(rules).decode()) as server, \
                server.client() as r:
            ask(r, ["ACL", "SETUSER", "v", *rules], "OK")
            same(r("ACL", "GETUSER", "u"), r("ACL", "GETUSER", "v"))


def test_lines_of_newer_and_older_versions_are_accepted():
    with start_with("hz 1000", "notify-keyspace-events KEAoc", "bind localhost",
                    'rename-command RESTORE-ASKING ""', 'rename-command VADD ""',
                    "list-max-ziplist-entries 512", "hash-max-listpack-value 1mb",
                    "zset-max-ziplist-value 1kb", "tcp-backlog 0",
                    "lua-replicate-commands yes", "tls-auth-clients-user off",
                    "user u on nopass alldbs +@all -restore-asking -module|load") as server, \
            server.client() as r:
        same(server.info()["hz"], "500")
        assert b"+@all -restore-asking -module|load" in r("ACL", "GETUSER", "u")
        same(server.log().count("no effect"), 3)
        asks(r, ("CONFIG SET import-mode no", "OK"),
             ("CONFIG SET import-mode yes", E("ERR CONFIG SET failed…")))


@pytest.mark.parametrize("line", ["tls-auth-clients-user CN", "user u on db=1", "user u resetdbs",
                                  "notify-keyspace-events KEhSTIV"])
def test_a_line_whose_meaning_is_missing_is_refused_by_name(line):
    with pytest.raises(StartFailed, match="not supported") as failure:
        start_with(line)
    assert line.split()[0] in failure.value.output


def test_a_line_save_without_a_value_changes_nothing():
    with start_with("save", "save 100 1", "save") as server, server.client() as r:
        ask(r, "CONFIG GET save", [b"save", b"100 1"])


def test_only_writes_are_uses_with_the_policy_lrm():
    with Server(maxmemory_policy="allkeys-lrm") as server, server.client() as r:
        ask(r, "SET v 1", "OK")
        ask(r, ["RESTORE", "k", 0, r("DUMP", "v"), "IDLETIME", 1000], "OK")
        ask(r, "GET k", b"1")
        assert r("OBJECT", "IDLETIME", "k") >= 1000
        ask(r, "INCR k", 2)
        assert r("OBJECT", "IDLETIME", "k") < 1000


def test_the_user_with_the_empty_name_is_saved_and_loaded(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("user   aligned on nopass\n")
    with Server(aclfile=path) as server, server.client() as r:
        asks(r, (["ACL", "SETUSER", "", "on", ">word", "+ping"], "OK"), ("ACL SAVE", "OK"),
             ("ACL LOAD", "OK"), ("ACL USERS", [b"", b"aligned", b"default"]),
             (["AUTH", "", "word"], "OK"))
