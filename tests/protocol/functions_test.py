"""FUNCTION and FCALL: libraries of Lua functions, which belong to the whole cluster.
"""

import time

import pytest

from cluster import Cluster, shard_line
from quoin import E, Server, ask, parse_info, same, wait_for
from resp import Error

pytestmark = pytest.mark.modes(memory_only="full")

REGISTER = "redis.register_function"


def library(name, *functions):
    return f"#!lua name={name}\n" + "\n".join(functions)


def function(name, body, **flags):
    if not flags:
        return f"{REGISTER}('{name}', function(keys, args) {body} end)"
    return (f"{REGISTER}{{function_name='{name}', callback=function(keys, args) {body} end, "
            f"flags={{'no-writes'}}, description='{flags['description']}'}}")


COUNTER = library("counter", "local step = 2",
                  function("add", "return redis.call('INCRBY', keys[1], step)"),
                  function("peek", "return redis.call('GET', keys[1])", description="reads"))


def test_functions_run_with_their_keys_and_arguments(r):
    ask(r, "FUNCTION FLUSH", "OK")
    same(r("FUNCTION", "LOAD", COUNTER), b"counter")
    same((r("FCALL", "add", 1, "k"), r("FCALL", "ADD", 1, "k"), r("FCALL_RO", "peek", 1, "k")),
         (2, 4, b"4"))
    ask(r, "FCALL_RO add 1 k",
        E("ERR Can not execute a script with write flag using *_ro command."))
    same(r("FUNCTION", "LOAD", library("x", function("all", "return {#keys, keys[2], args[1]}"))),
         b"x")
    ask(r, "FCALL all 2 a b c", [2, b"b", b"c"])
    ask(r, "FCALL nosuch 0", E("ERR Function not found"))
    ask(r, "FCALL all x", E("ERR Bad number of keys provided"))


def test_libraries_are_listed_replaced_and_deleted(r):
    ask(r, "FUNCTION FLUSH", "OK")
    same(r("FUNCTION", "LOAD", COUNTER), b"counter")
    same(r("FUNCTION", "LOAD", COUNTER), Error(b"ERR Library 'counter' already exists"))
    same(r("FUNCTION", "LOAD", library("other", function("add", "return 1"))),
         Error(b"ERR Function add already exists"))
    listed = r("FUNCTION", "LIST", "LIBRARYNAME", "COUNT*", "WITHCODE")
    same((len(listed), listed[0][1], listed[0][3], listed[0][7]),
         (1, b"counter", b"LUA", COUNTER.encode()))
    same(sorted(map(str, listed[0][5])),
         sorted(map(str, [[b"name", b"add", b"description", None, b"flags", []],
                          [b"name", b"peek", b"description", b"reads", b"flags", [b"no-writes"]]])))
    same(r("FUNCTION", "LOAD", "REPLACE", library("counter", function("sub", "return -1"))),
         b"counter")
    ask(r, "FCALL add 0", E("ERR Function not found"))
    ask(r, "FCALL sub 0", -1)
    same(r("FUNCTION", "STATS"), [b"running_script", None, b"engines",
                                  [b"LUA", [b"libraries_count", 1, b"functions_count", 1]]])
    found = parse_info(r("INFO", "memory"))
    same((found["number_of_libraries"], found["number_of_functions"]), ("1", "1"))
    ask(r, "FUNCTION DELETE counter", "OK")
    ask(r, "FUNCTION DELETE counter", E("ERR Library not found"))
    ask(r, "FCALL sub 0", E("ERR Function not found"))


def test_a_payload_restores_libraries(r):
    ask(r, "FUNCTION FLUSH", "OK")
    same(r("FUNCTION", "LOAD", COUNTER), b"counter")
    payload = r("FUNCTION", "DUMP")
    same(r("FUNCTION", "RESTORE", payload), Error(b"ERR Library counter already exists"))
    ask(r, "FUNCTION FLUSH", "OK")
    same(r("FUNCTION", "RESTORE", payload), b"OK")
    ask(r, "FCALL add 1 k", 2)
    same(r("FUNCTION", "LOAD", library("new", function("new", "return 1"))), b"new")
    same(r("FUNCTION", "RESTORE", payload, "FLUSH"), b"OK")
    ask(r, "FCALL new 0", E("ERR Function not found"))
    same(r("FUNCTION", "RESTORE", payload[:-1] + b"?"),
         Error(b"ERR DUMP payload version or checksum are wrong"))


def test_a_transaction_can_load_and_call(r):
    r.pipeline(["FUNCTION", "FLUSH"], ["FLUSHALL"])
    r.send("MULTI")
    r.send("FUNCTION", "LOAD", COUNTER)
    r.send("FCALL", "add", 1, "k")
    r.send("EXEC")
    same([r.read() for _ in range(4)][-1], [b"counter", 2])
    same(r.pipeline(["FUNCTION", "FLUSH"], ["FCALL", "add", 1, "k"],
                    ["FUNCTION", "LOAD", COUNTER], ["FCALL", "add", 1, "k"]),
         [b"OK", Error(b"ERR Function not found"), b"counter", 4])


@pytest.mark.parametrize("keys", [[], ["a", "b", "c"]], ids=["alone", "with_keys"])
def test_a_transaction_shows_its_own_changes_of_libraries_at_their_place(r, keys):
    shows = [["FUNCTION", "LIST", "WITHCODE"], ["FUNCTION", "DUMP"], ["FUNCTION", "STATS"]]
    requests = [*shows, ["FUNCTION", "LOAD", COUNTER], *shows, *(["SET", key, 1] for key in keys),
                ["FUNCTION", "LOAD", "REPLACE", library("counter", function("one", "return 1"))],
                *shows, ["FUNCTION", "FLUSH"], *shows]
    ask(r, "FUNCTION FLUSH", "OK")
    expected = r.pipeline(*requests)
    same(r.pipeline(["MULTI"], *requests, ["EXEC"])[-1], expected)


def test_the_first_line_has_quotes_and_errors_as_in_redis(r):
    ask(r, "FUNCTION FLUSH", "OK")
    code = "\n" + function("f", "")
    for line in '#!lua name="lib"', "#!LUA name='lib'", r'#!lua "name=l\x69b"':
        ask(r, ["FUNCTION", "LOAD", "REPLACE", line + code], b"lib")
    rule = ("Library names can only contain letters, numbers, or underscores(_) and must be at "
            "least one character long")
    for text, error in (('#!lua name="lib' + code, "Invalid library metadata"),
                        ("#! name=a" + code, "Engine '' not found"),
                        ("#! lua name=a" + code, "Invalid metadata value given: lua"),
                        ("#!" + code, "Library name was not given"), ('#!lua name=""' + code, rule),
                        (library("a", function("a-b", "")),
                         "Error registering functions: ERR " + rule)):
        ask(r, ["FUNCTION", "LOAD", text], E("ERR " + error))
    for words in "FLUSH SYNC x", "RESTORE a b c":
        ask(r, "FUNCTION " + words, E("ERR unknown subcommand or wrong number of arguments for "
                                      f"'{words.split()[0]}'. Try FUNCTION HELP."))


@pytest.mark.quoin_only
def test_a_library_that_does_not_end_is_refused(r):
    for code in ("while true do end", "local _ = ('a'):rep(3000):find('.-.-.-.-b')",
                 "local a return " + "a or " * 1000000 + "a"):
        reply = r("FUNCTION", "LOAD", library("loop", code))
        assert b"FUNCTION LOAD timeout" in reply, reply
    ask(r, "PING", "PONG")


@pytest.mark.quoin_only
def test_a_library_cannot_keep_the_memory_of_other_scripts(r):
    ask(r, "FUNCTION FLUSH", "OK")
    fill = "local s = ('x'):rep(2^10):rep(2^10) while true do kept[#kept + 1] = s .. #kept end"
    ask(r, ["FUNCTION", "LOAD", library("greedy", "local kept = {}", function("fill", fill),
                                        function("count", "return #kept"))], b"greedy")
    assert b"not enough memory" in r("FCALL", "fill", 0)
    ask(r, ["EVAL", "return #('x'):rep(2^10):rep(2^14)", 0], 2**24)
    ask(r, "FCALL count 0", 0)
    ask(r, "FUNCTION FLUSH", "OK")


@pytest.mark.quoin_only
def test_the_resources_of_a_library_are_limited(r):
    ask(r, "FUNCTION FLUSH", "OK")
    many = "for i = 1, %d do redis.register_function('f' .. i, function() end) end"
    for code, error in ((library("a" * 70000, function("f", "")), b"Library names can have"),
                        (library("a", many % 1001), b"at most 1000 functions"),
                        (library("a", "local text = ('x'):rep(2000000)\n" + REGISTER +
                                 "{function_name='f', callback=function() end, description=text}"),
                         b"descriptions of the functions are too long"),
                        (library("a", "for i = 1, 60000 do local s = ('x'):rep(1000000) end"),
                         b"FUNCTION LOAD timeout")):
        reply = r("FUNCTION", "LOAD", code)
        assert error in reply, reply
    same(r("FUNCTION", "LOAD", library("a", many % 1000)), b"a")
    same(r("FUNCTION", "LOAD", library("b", function("F7", "return 1"))),
         Error(b"ERR Function F7 already exists"))
    same(r("FUNCTION", "LOAD", "#!lua name=b\r\n" + function("b", "return 1")), b"b")
    same(len(r.pipeline(["FUNCTION", "FLUSH"], ["FUNCTION", "LOAD", COUNTER],
                        ["FUNCTION", "LIST"])[2]), 1)


@pytest.mark.quoin_only
def test_in_a_cluster_no_cluster_is_refused():
    refused = Error(b"ERR Can not run script on cluster, 'no-cluster' flag is set.")
    code = (f"{REGISTER}{{function_name='f', callback=function() return 1 end, "
            "flags={'no-cluster'}}")
    for is_cluster in "yes", "no":
        with Server(cluster_enabled=is_cluster) as server, server.client() as r:
            same(r("FUNCTION", "LOAD", library("l", code)), b"l")
            same((r("FCALL", "f", 0), r("EVAL", "#!lua flags=no-cluster\nreturn 1", 0)),
                 (refused, refused) if is_cluster == "yes" else (1, 1))


@pytest.mark.quoin_only
@pytest.mark.single_node("Each node reports its own work")
def test_a_running_function_can_be_seen_replaced_and_killed(r, s):
    same(r("FUNCTION", "LOAD", library("loop", function("loop", "while true do end"))), b"loop")
    s.send("FCALL", "loop", 1, "k", "arg")
    wait_for(lambda: r("FUNCTION", "STATS")[1], what="the function")
    running = r("FUNCTION", "STATS")[1]
    same((running[1], running[3]), (b"loop", [b"FCALL", b"loop", b"1", b"k", b"arg"]))
    ask(r, "SCRIPT KILL", E("BUSY Redis is busy running a script. You can only call FUNCTION KILL "
                            "or SHUTDOWN NOSAVE."))
    ask(r, "FUNCTION KILL", "OK")
    assert b"Script killed by user" in s.read()
    ask(r, "FUNCTION KILL", E("NOTBUSY No scripts in execution right now."))


# --- Other lives ---

@pytest.mark.quoin_only
def test_libraries_survive_flushall_restarts_and_crashes():
    with Server() as server:
        with server.client() as r:
            same(r("FUNCTION", "LOAD", COUNTER), b"counter")
            ask(r, "FLUSHALL", "OK")
            ask(r, "FCALL add 1 k", 2)
        server.restart()
        with server.client() as r:
            ask(r, "FCALL add 1 k", 4)
            same(r("FUNCTION", "LOAD", library("b", function("b", "return 'b'"))), b"b")
        server.kill()
        server.start()
        with server.client() as r:
            ask(r, "FCALL add 1 k", 6)
            ask(r, "FCALL b 0", b"b")
            ask(r, "FUNCTION DELETE b", "OK")
        server.restart()
        with server.client() as r:
            ask(r, "FCALL b 0", E("ERR Function not found"))


@pytest.mark.quoin_only
def test_a_transaction_that_changes_no_library_awaits_no_confirmation():
    """No node would send one, so each attempt would wait for the whole timeout of a second."""
    def ends_before_the_timeout():
        begin = time.monotonic()
        replies = r.pipeline(("MULTI",), ("SET", "k", 1), ("FUNCTION", "DELETE", "no"), ("EXEC",))
        return replies[-1] == [b"OK", b"ERR Library not found"] and time.monotonic() - begin < 0.9
    with Cluster(3) as nodes, nodes[1].client() as r:
        wait_for(ends_before_the_timeout, 30)


@pytest.mark.quoin_only
def test_every_node_has_the_libraries():
    with Cluster(3, shards=3, cluster_enabled="yes") as nodes:
        nodes.wait_for_leaders()
        same(nodes.on_leader("FUNCTION", "LOAD", COUNTER), b"counter")
        clients = {str(nodes.port(number)): nodes[number].client() for number in nodes.running()}
        for client in clients.values():
            same(len(client("FUNCTION", "LIST")), 1)
        for i in range(10):  # keys of all shards
            reply = clients[str(nodes.port(1))]("FCALL", "add", 1, f"k{i}")
            while isinstance(reply, Error) and reply.startswith(b"MOVED "):  # Leaders may move.
                reply = clients[reply.decode().rpartition(":")[2]]("FCALL", "add", 1, f"k{i}")
            same(reply, 2)
        leader = nodes.leader()
        nodes[leader].kill()
        same(nodes.on_leader("FUNCTION", "LOAD", "REPLACE",
                             library("counter", function("one", "return 1", description=""))),
             b"counter")
        nodes.start(leader)
        nodes.wait_for_leaders()
        for number in nodes.running():
            with nodes[number].client() as client:
                wait_for(lambda: "one" in str(client("FUNCTION", "LIST")), what="the change")
                same((client("READONLY"), client("FCALL_RO", "one", 0)), (b"OK", 1))


@pytest.mark.quoin_only
def test_a_new_member_receives_large_libraries():
    with Cluster(1, count=2, cluster_enabled="yes") as nodes:
        with nodes[1].client() as client:
            code = library("large", function("one", "return 1", description="reads"),
                           "--" + "x" * 5000000)
            same(client("FUNCTION", "LOAD", code), b"large")
            ask(client, "RAFT SNAPSHOT", "OK")
            wait_for(lambda: int(shard_line(nodes.raft(1))["base"]) > 0, what="a compacted log")
        nodes.add(2, [1])
        same(int(nodes.raft(2)["snapshots_received"]), 1)
        with nodes[2].client() as client:
            same((client("READONLY"), client("FCALL_RO", "one", 0)), (b"OK", 1))
