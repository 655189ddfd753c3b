"""Permissions hold when a command runs, and whatever a connection has ends with its permission: on
a single node, through a follower, and on a node that does not know the present users.
"""

import contextlib
import os
import re
import select
import time

import pytest

from cluster import Cluster
from quoin import E, Server, ask, asks, is_error, parse_info, same, wait_for
from resp import NULL_ARRAY, ConnectionClosed, Error

CHANGED = ("NOPERM ACLs rules changed between the moment the transaction was accumulated and the "
           "EXEC call. This command is no longer allowed for the following reason: no permission "
           "to ")
NO_COMMAND = E(CHANGED + "execute the command or subcommand")
NO_KEY = E("NOPERM No permissions to access a key")
NO_LOGIN = E("NOAUTH Authentication required.")
WRONG = E("WRONGPASS …")
STALE = E("CLUSTERDOWN This node cannot confirm with a leader that its users are up to date")
NO_LEADER = E("CLUSTERDOWN This node finds no leader of shard 0; check that a majority of the "
              "nodes is running and reachable")
ALL = ("+@all", "~*", "&*")


def set_user(admin, name, *rules):
    same(admin("ACL", "SETUSER", name, *rules), b"OK")


def log_in(admin, client, name="anna", rules=ALL):
    """Creates the user anew, and returns the client, which is logged in as this user."""
    set_user(admin, name, "reset", "on", ">pw", *rules)
    same(client("AUTH", name, "pw"), b"OK")
    return client


def queue(client, *requests):
    asks(client, ("MULTI", "OK"), *((request, "QUEUED") for request in requests))


def block(leader, client, request):
    """Sends the request, and returns when it waits at the leader."""
    before = blocked_count(leader)
    client.send(*request.split())
    wait_for(lambda: blocked_count(leader) > before, what=f"{request} to wait")


def blocked_count(node):
    """A follower counts its client as blocked when the leader has reported this."""
    info = parse_info(node("INFO", "clients"))
    return max(int(info["blocked_requests"]), int(info["blocked_clients"]))


def expect_end(client):
    """The server closes the connection, and sends nothing before."""
    try:
        found = client.read()
    except (ConnectionClosed, ConnectionResetError):
        return
    raise AssertionError(f"found {found}, expected the end of the connection")


def pushes(client):
    """What a RESP3 client has received so far."""
    client.send("PING")
    return list(iter(client.read, b"PONG"))


# --- Requests that do not run when they arrive --------------------------------------------------
#
# Each check gets a connection of the user default to the leader, and a function that opens a
# connection to the node under test.

def check_transactions(admin, connect):
    with log_in(admin, connect()) as anna:
        queue(anna, "SET a 1", "GET b", "PUBLISH c m", "CLIENT ID", "INCR a")
        set_user(admin, "anna", "-set", "-client", "resetkeys", "~a", "resetchannels")
        ask(anna, "EXEC", [NO_COMMAND, E(CHANGED + "touch the specified keys"),
                           E(CHANGED + "access one of the channels used as arguments"),
                           NO_COMMAND, 1])
        queue(anna, "INCR a", "INCR a")
        set_user(admin, "anna", "-multi")
        ask(anna, "EXEC", [2, 3])
        set_user(admin, "anna", "+multi")
        queue(anna, "INCR a")
        set_user(admin, "anna", "-exec")
        ask(anna, "EXEC", E("EXECABORT Transaction discarded because of: NOPERM …"))
    asks(admin, ("GET a", b"3"), ("DEL a", 1))


def check_blocked_commands(admin, connect):
    ask(admin, "XGROUP CREATE x g $ MKSTREAM", "OK")
    for request, write, rule in (("BLPOP l 0", "RPUSH l e", "-@all"),
                                 ("BLMOVE l m LEFT LEFT 0", "RPUSH l e", "resetkeys"),
                                 ("BLMPOP 0 1 l LEFT", "RPUSH l e", "-blmpop"),
                                 ("BZPOPMIN z 0", "ZADD z 1 e", "resetkeys"),
                                 ("XREAD BLOCK 0 STREAMS y $", "XADD y * f e", "-xread"),
                                 ("XREADGROUP GROUP g c BLOCK 0 STREAMS x >", "XADD x * f e",
                                  "-@stream")):
        with log_in(admin, connect()) as anna, connect() as second:
            block(admin, anna, request)
            block(admin, second, request)
            set_user(admin, "anna", rule)
            assert not isinstance(admin(*write.split()), Error)
            is_error(anna.read(), "NOPERM …")
            assert "b'e'" in repr(second.read()), request
    for rule in ("-once", "deleted"):
        with log_in(admin, connect()) as anna:
            block(admin, anna, f"ONCE {os.urandom(8).hex()} BLPOP l 0")
            change = ["DELUSER", "anna"] if rule == "deleted" else ["SETUSER", "anna", rule]
            same(admin.pipeline(["ACL", *change], ["RPUSH", "l", "e"], ["LPOP", "l"])[2], b"e")
    ask(admin, "FLUSHALL", "OK")


def check_stored_replies(admin, connect):
    script = ("EVAL", "return redis.call('GET', 'secret')", 0)
    token = os.urandom(8).hex()
    ask(admin, "SET secret s", "OK")
    with log_in(admin, connect()) as anna, \
            log_in(admin, connect(), "bob", ("+@all", "~secret")) as bob:
        asks(bob, (f"ONCE {token}1 GETEX secret", b"s"), (("ONCE", token + "2", *script), b"s"))
        set_user(admin, "bob", ">another")
        ask(bob, ("ONCE", token + "2", *script), b"s")
        queue(bob, "GETEX secret")
        ask(bob, f"ONCE {token}3 EXEC", [b"s"])
        queue(bob, "GETEX secret")
        set_user(admin, "bob", "resetkeys")
        asks(bob,
             (f"ONCE {token}3 EXEC", E("EXECABORT Transaction discarded because of: " + NO_KEY)),
             (f"ONCE {token}1 GETEX secret", NO_KEY),
             (("ONCE", token + "2", *script), E("NOPERM The script of the token …")))
        asks(anna, (("ONCE", token + "2", *script), b"s"), (("ONCE", token + "4", *script), b"s"))
        ask(bob, ("ONCE", token + "4", *script), E("NOPERM The script of the token …"))


def check_subscriptions(admin, connect):
    for command, name in (("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SSUBSCRIBE", "news")):
        publish = ("SPUBLISH" if command == "SSUBSCRIBE" else "PUBLISH", "news", "m")
        for change in (("SETUSER", "anna", "resetchannels"), ("DELUSER", "anna")):
            with log_in(admin, connect(protocol=3)) as client:
                client(command, name)
                log_in(admin, client, "bob")
                assert not isinstance(admin("ACL", *change), Error)
                expect_end(client)
        set_user(admin, "bob", "resetchannels", "&other")
        with log_in(admin, connect(protocol=3)) as client:
            client("SUBSCRIBE", "other")
            client(command, name)
            ask(client, "AUTH bob pw", "OK")
            same([push[:2] for push in pushes(client)],
                 [[command.lower().replace("sub", "unsub").encode(), name.encode()]])
            wait_for(lambda: admin(*publish) == 0, what="the end of the subscription")
            admin("PUBLISH", "other", "m")
            same(client.read(), [b"message", b"other", b"m"])


def check_monitors(admin, connect):
    with log_in(admin, connect()) as anna:
        ask(anna, "MONITOR", "OK")
        set_user(admin, "anna", "-monitor")
        expect_end(anna)
    with connect() as client, connect() as other:
        asks(client, ("MONITOR", "OK"), ("AUTH anna pw", "OK"))
        ask(other, "ECHO secret", b"secret")
        same(pushes(client), [])


def check_tracking(admin, connect):
    def names(client, last):
        found = []
        while last not in found:
            found += client.read()[1] or [None]
        return found

    rules = ("+@all", "~a*", "%W~w*", "(%R~r*)")
    with log_in(admin, connect(protocol=3), "anna", rules) as anna, connect() as sender:
        ask(anna, "CLIENT TRACKING ON BCAST", "OK")
        asks(admin, ("SET secret 1", "OK"), ("MSET a1 1 secret{a1} 1 w{a1} 1 r{a1} 1", "OK"))
        same(names(anna, b"r{a1}"), [b"a1", b"r{a1}"])
        ask(anna, "CLIENT TRACKING OFF", "OK")
        for options in ("BCAST", ""):
            asks(sender, (f"CLIENT TRACKING ON {options} REDIRECT {anna('CLIENT', 'ID')}", "OK"),
                 ("MGET secret a1", [b"1", b"1"]))
            ask(admin, "SET secret 1", "OK")
            same(names(anna, None), [None])
            ask(admin, "SET a1 1", "OK")
            same(names(anna, b"a1"), [b"a1"])
            ask(sender, "CLIENT TRACKING OFF", "OK")
        asks(anna, ("CLIENT TRACKING ON", "OK"), ("GET a1", b"1"))
        set_user(admin, "anna", "resetkeys")
        ask(admin, "SET a1 2", "OK")
        same(names(anna, None), [None])


def check_own_changes(admin, connect):
    with log_in(admin, connect()) as anna:
        replies = anna.pipeline(["ACL", "SETUSER", "anna", "-set"], ["SET", "own", 1],
                                ["ACL", "DELUSER", "anna"])
        same([reply if reply == 1 else reply[:6] for reply in replies], [b"OK", b"NOPERM", 1])
        expect_end(anna)


CHECKS = (check_transactions, check_blocked_commands, check_stored_replies, check_subscriptions,
          check_monitors, check_tracking, check_own_changes)


def test_exec_checks_its_commands_again(r, server):
    same(r("ACL", "LOG", "RESET"), b"OK")
    check_transactions(r, server.client)
    assert [b"multi", b"client|id"] in [entry[5:8:2] for entry in r("ACL", "LOG")]


@pytest.mark.single_node("Commands for the connection in a transaction")
def test_commands_behind_auth_in_a_transaction_need_the_permissions_of_the_new_user(r, s):
    set_user(r, "anna", "reset", "on", ">pw", "+get", "~*")
    queue(s, "SET a 1", "AUTH anna pw", "SET a 2", "GET a")
    ask(s, "EXEC", ["OK", "OK", NO_COMMAND, b"1"])


@pytest.mark.quoin_only
def test_a_refused_blocked_command_leaves_the_element_to_the_next_client(r, server):
    check_blocked_commands(r, server.client)


def test_a_blocked_command_needs_no_permission_for_its_timeout(r, s):
    number = s("CLIENT", "ID")
    block(r, log_in(r, s), "BLPOP l 0")
    set_user(r, "anna", "-@all")
    ask(r, f"CLIENT UNBLOCK {number} TIMEOUT", 1)
    same(s.read(), NULL_ARRAY)


@pytest.mark.quoin_only
def test_stored_replies_need_the_permissions_of_their_commands(r, server):
    check_stored_replies(r, server.client)


@pytest.mark.quoin_only
def test_a_subscription_needs_the_permission_of_its_creator_and_of_the_present_user(r, server):
    check_subscriptions(r, server.client)


@pytest.mark.quoin_only
def test_monitor_ends_with_its_permission(r, server):
    check_monitors(r, server.client)


@pytest.mark.quoin_only
def test_invalidations_name_only_keys_that_the_user_may_read(r, server):
    check_tracking(r, server.client)


def test_a_client_that_changes_its_own_user_gets_the_reply_and_then_has_the_new_rights(r, server):
    check_own_changes(r, server.client)


def test_a_paused_request_is_checked_when_the_pause_ends(r, s):
    log_in(r, s)
    ask(r, "CLIENT PAUSE 100000 WRITE", "OK")
    s.send("SET", "a", 1)
    wait_for(lambda: b"flags=b" in r("CLIENT", "LIST"), what="the paused client")
    set_user(r, "anna", "-set")
    ask(r, "CLIENT UNPAUSE", "OK")
    is_error(s.read(), "NOPERM …")


@pytest.mark.quoin_only
def test_a_request_that_waits_for_its_shard_is_checked_again_but_a_transaction_is_not_cut():
    """The keys are in the second shard, so ACL SETUSER does not wait for the script."""
    with Server(shards=2, busy_reply_threshold=0) as server, server.client() as r, \
            log_in(r, server.client()) as first, log_in(r, server.client()) as second:
        wait = "redis.log(redis.LOG_WARNING, 'has' .. ' begun') " \
               "while redis.acl_check_cmd('SET', KEYS[1], 1) do end"
        queue(first, ("EVAL", wait, 1, "a"), "SET a whole")
        first.send("EXEC")
        wait_for(lambda: any("has begun" in node.log() for node in server.nodes),
                 what="the transaction")
        second.send("SET", "{a}2", 1)
        wait_for(lambda: b"cmd=set" in r("CLIENT", "LIST"), what="the waiting request")
        set_user(r, "anna", "-set")
        same(first.read(), [None, b"OK"])
        is_error(second.read(), "NOPERM User anna has no permissions to run the 'set' command")
        ask(r, "MGET a {a}2", [b"whole", None])


def test_sort_needs_all_keys_in_the_selector_that_permits_it(r, s):
    log_in(r, s, "anna", ("+sort", "~l", "~get", "(+strlen ~*)"))
    asks(r, ("RPUSH l 1", 1), ("SET secret1 s", "OK"))
    asks(s, ("SORT l GET secret*", E("ERR GET option of SORT denied …")),
         ("SORT l BY secret*", E("ERR BY option of SORT denied …")), ("SORT l STORE get ALPHA", 1))


@pytest.mark.quoin_only
def test_once_shows_no_password_in_monitor_and_in_the_logs(r, s):
    asks(r, ("CONFIG SET slowlog-log-slower-than 0", "OK"), ("SLOWLOG RESET", "OK"))
    ask(s, "MONITOR", "OK")
    ask(r, "ONCE t MIGRATE 127.0.0.1 1 missing 0 100 AUTH hidden", "NOKEY")
    for request in ("AUTH hidden", "CONFIG SET requirepass hidden", "ACL SETUSER u >hidden"):
        ask(r, "ONCE t2 " + request, E("ERR ONCE cannot execute …"))
    shown = repr([pushes(s), r("SLOWLOG", "GET", 100), r("ACL", "LOG")])
    ask(r, "CONFIG SET slowlog-log-slower-than 10000", "OK")
    assert shown.count("(redacted)") == 2 and "hidden" not in shown, shown


@pytest.mark.quoin_only
def test_a_connection_does_not_survive_when_its_user_is_deleted_and_created_again(r, s, t):
    log_in(r, s)
    log_in(r, t, "bob")
    queue(r, "ACL DELUSER anna", "ACL SETUSER anna on >new +@all")
    asks(r, ("EXEC", [1, "OK"]), ("ACL SETUSER bob resetpass >new off", "OK"))
    expect_end(s)
    ask(t, "PING", "PONG")  # As in Redis, a login outlives its password, and "off".


@pytest.mark.quoin_only
def test_acl_load_revokes_like_acl_setuser_and_acl_save_keeps_who_may_read_the_file():
    with Server(start=False) as server:
        path = server.directives["aclfile"] = os.path.join(server.directory, "users.acl")
        with open(path, "w", encoding="ascii") as file:
            file.write("user anna on >pw +ping\n")
        os.chmod(path, 0o640)
        os.chown(path, -1, 12345 if os.getuid() == 0 else max([os.getgid(), *os.getgroups()]))
        before = os.stat(path)
        with server.start().client() as r, log_in(r, server.client()) as anna:
            block(r, anna, "BLPOP l 0")
            asks(r, ("ACL LOAD", "OK"), ("RPUSH l e", 1), ("LLEN l", 1), ("ACL SAVE", "OK"))
            is_error(anna.read(), "NOPERM …")
            queue(r, "ACL SETUSER bob on", "ACL LOAD")
            is_error(r("EXEC")[1], "ERR ACL LOAD is not allowed inside MULTI, …")
            asks(r, ("ACL LOAD", "OK"), ("ACL USERS", [b"anna", b"default"]))
        same((os.stat(path).st_mode, os.stat(path).st_gid), (before.st_mode, before.st_gid))


@pytest.mark.quoin_only
def test_acl_load_reads_the_file_of_its_node_and_gives_its_users_to_all_nodes(tmp_path):
    with Cluster(3, start=False) as cluster:
        for number, node in cluster.servers.items():
            (tmp_path / f"{number}.acl").write_text("user old on >pw +@all\n")
            node.directives["aclfile"] = str(tmp_path / f"{number}.acl")
        cluster.start_all()
        follower = cluster.followers(cluster.leader())[0]
        with cluster.client(follower) as r:
            asks(r, ("ACL SETUSER saved on", "OK"), ("ACL SAVE", "OK"), ("ACL SETUSER not", "OK"))
            kept = r("ACCESSKEY", "CREATE", "saved")[0]
            r("ACCESSKEY", "CREATE", "not")
            asks(r, ("ACL LOAD", "OK"), ("ACL USERS", [b"default", b"old", b"saved"]),
                 ("ACCESSKEY LIST", [kept, b"saved"]))
            (tmp_path / f"{follower}.acl").write_text("user new on\n")
            asks(r, ("AUTH old pw", "OK"), ("ACL LOAD", "OK"))
        for number in cluster.formed:
            cluster.restart(number)
            cluster.leader()
            with cluster.client(number) as r:
                asks(r, ("GET a", None), ("ACL USERS", [b"default", b"new"]))


@pytest.mark.quoin_only
def test_all_of_this_holds_through_a_follower():
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        with cluster.client(leader) as admin:
            for check in CHECKS:
                check(admin, lambda **how: cluster.client(cluster.followers(leader)[0], **how))
            check_own_changes(admin, lambda: cluster.client(leader))


@pytest.mark.quoin_only
def test_a_request_that_is_repeated_behind_a_new_leader_has_the_present_rights_of_its_user():
    with Cluster(3, has_links=True, forward_timeout=60000) as cluster:
        old = cluster.leader()
        with cluster.client(old) as admin, log_in(admin, cluster.client(old)) as anna, \
                log_in(admin, cluster.client(old), "bob") as bob:
            set_user(admin, "nobody", "on", ">pw")
            cluster.links.isolate(old)
            anna.send("SET", "a", 1)
            bob.send("SET", "b", 1)
            bob.send("AUTH", "nobody", "pw")
            with cluster.client(cluster.leader(other_than=old)) as new:
                set_user(new, "anna", "-set")
                cluster.links.heal()
                is_error(anna.read(), "NOPERM …")
                same((bob.read(), bob.read()), (b"OK", b"OK"))
                ask(new, "MGET a b", [None, b"1"])


# --- Nodes that do not know the present users ---------------------------------------------------

def connect_at_once(server):
    """Starts the server, and connects as soon as it listens."""
    server.start(wait=False)
    for _ in range(10_000_000):
        try:
            return server.client()
        except ConnectionRefusedError:
            assert not server.has_died(), server.last_words()
    raise AssertionError("the server does not listen")


@pytest.mark.quoin_only
def test_the_first_connection_after_a_start_needs_the_stored_password():
    with Server() as server:
        for number, end in enumerate((server.kill, server.stop, server.kill)):
            with server.client() as r:
                r("AUTH", f"pw{number - 1}")
                set_user(r, "default", "resetpass", f">pw{number}")
                if server.companions:
                    # A follower may reply before its own log has the entry. It would then start
                    # like a node that has missed the change, which answers PING.
                    asks(r, ("SET later 1", "OK"), ("WAIT 2 0", 2))
            end()
            with connect_at_once(server) as first:
                asks(first, ("PING", NO_LOGIN), (f"AUTH pw{number - 1}", WRONG),
                     ("GET k", NO_LOGIN), (f"AUTH pw{number}", "OK"), ("GET k", None))


@pytest.mark.quoin_only
def test_a_node_that_starts_alone_can_be_examined_but_trusts_no_stored_user():
    with Cluster(3, has_links=True, user="operator on >pw +@all ~* &*") as cluster:
        leader = cluster.leader()
        alone = cluster.followers(leader)[0]
        with cluster.client(leader) as admin:
            set_user(admin, "anna", "on", ">pw", *ALL)
            same(cluster[alone].stop(), 0)
            ask(admin, "ACL DELUSER anna", 1)
            set_user(admin, "default", ">new")
            set_user(admin, "operator", "resetpass", ">new")
        cluster.links.isolate(alone)
        cluster[alone].directives["forward-timeout"] = 300
        cluster.restart(alone)
        with cluster.client(alone) as nobody, cluster.client(alone) as operator:
            asks(nobody, ("AUTH anna pw", STALE), ("HELLO 3 AUTH anna pw", STALE), ("PING", "PONG"),
                 ("ACL LIST", STALE), ("SUBSCRIBE c", STALE), ("PUBLISH c m", STALE),
                 ("MONITOR", STALE), ("CLIENT TRACKING ON BCAST", STALE),
                 ("SET k v", E("CLUSTERDOWN …")))
            for requests in (["PUBLISH c m"], ["AUTH anna pw", "SET k v"]):
                queue(nobody, *requests)
                ask(nobody, "EXEC", E("EXECABORT Transaction discarded because of: " + NO_LEADER))
            asks(operator, ("AUTH operator no", WRONG), ("AUTH operator pw", "OK"),
                 ("GET k", NO_LEADER), ("CONFIG SET forward-timeout 60000", "OK"))
            assert b"raft_role" in operator("INFO", "raft")
            assert not isinstance(operator("RAFT", "MEMBERS"), Error)
            assert "its users may be stale" in cluster[alone].log()
            nobody.send("SET", "k", "v")
            cluster.links.heal()
            is_error(nobody.read(), NO_LOGIN)
            expect_end(operator)
            asks(nobody, ("AUTH anna pw", WRONG), ("AUTH new", "OK"), ("GET k", None))


@contextlib.contextmanager
def patient_node_that_starts_alone():
    """A cluster, and the number of its node that is cut off and lets requests wait."""
    with Cluster(3, has_links=True, cluster_enabled="no") as cluster:
        alone = cluster.followers(cluster.leader())[0]
        same(cluster[alone].stop(), 0)
        cluster.links.isolate(alone)
        cluster[alone].directives["forward-timeout"] = 600_000
        cluster.restart(alone)
        yield cluster, alone


def shortest_requests(commands):
    """One for each command and subcommand in a reply of COMMAND."""
    for name, arity, *_, subcommands in commands:
        words = name.split(b"|")
        yield words + [1] * (abs(arity) - len(words))
        yield from shortest_requests(subcommands)


@pytest.mark.quoin_only
def test_no_command_is_refused_for_stale_users_before_it_has_waited():
    with patient_node_that_starts_alone() as (cluster, alone), cluster.client(alone) as other:
        requests = list(shortest_requests(other("COMMAND")))
        assert len(requests) > 300, requests
        requests += [["OBSERVE", "NODE", alone, *request] for request in requests]
        for request in requests:
            with cluster.client(alone) as client:
                ask(client, "PING", "PONG")
                client.send(*request)
                other("PING"), other("PING")  # The turn of the request has ended.
                if select.select([client.socket], [], [], 0)[0]:
                    assert STALE.encode() not in client.socket.recv(1000), request


@pytest.mark.quoin_only
def test_a_report_and_a_login_inside_another_request_wait_for_the_users():
    with patient_node_that_starts_alone() as (cluster, alone), cluster.client(alone) as observer, \
            cluster.client(alone) as writer, cluster.client(alone) as other:
        observer.send("OBSERVE", "NODE", alone, "SLOWLOG", "GET", 0)
        queue(writer, "AUTH default any", "SET k v")
        writer.send("EXEC")
        assert b"users_state:waiting" in other("OBSERVE", "NODE", alone, "INFO", "raft")
        cluster.links.heal()
        same((observer.read(), writer.read()), ([], [b"OK", b"OK"]))


@pytest.mark.quoin_only
def test_a_password_that_may_be_outdated_changes_no_members_and_no_leader():
    with Cluster(3, has_links=True, forward_timeout=2000,
                 user="operator on >pw +@all ~* &*") as cluster:
        leader = cluster.leader()
        away, other = cluster.followers(leader)
        same(cluster[away].stop(), 0)
        with cluster.client(leader) as admin:
            set_user(admin, "operator", "resetpass", ">new")
        cluster.links.isolate(away)
        cluster.restart(away)
        with cluster.client(away) as operator:
            asks(operator, ("AUTH operator pw", "OK"), (f"RAFT REMOVE {other}", STALE),
                 ("RAFT ADD 4 127.0.0.1:1", STALE), (f"RAFT PROMOTE {other}", STALE),
                 (f"RAFT TRANSFER {other}", STALE), (f"RAFT TRANSFER 0 {other}", STALE),
                 ("FAILOVER", STALE))


@pytest.mark.quoin_only
def test_a_password_that_is_only_in_the_log_is_not_replaced_by_the_configuration():
    with Cluster(3, has_links=True, flush_age_ms=3600000) as cluster:
        leader = cluster.leader()
        with cluster.client(leader) as admin:
            set_user(admin, "default", ">pw")
        for number in cluster.servers:
            cluster.kill(number)
        cluster[leader].directives["forward-timeout"] = 300
        with connect_at_once(cluster[leader]) as client:
            asks(client, ("INFO", STALE), ("CONFIG GET port", STALE), ("AUTH default any", STALE))


@pytest.mark.quoin_only
@pytest.mark.full
def test_a_node_that_was_cut_off_for_long_trusts_no_stored_user():
    """The node catches up by a snapshot, in which the user has been deleted and created again."""
    with Cluster(3, has_links=True, log_tail=0) as cluster:
        leader = cluster.leader()
        away = cluster.followers(leader)[0]
        with cluster.client(leader) as admin, log_in(admin, cluster.client(away)) as anna, \
                log_in(admin, cluster.client(away), "bob") as bob:
            ask(bob, "CONFIG SET forward-timeout 300", "OK")
            cluster.links.isolate(away)
            ask(admin, "ACL DELUSER anna", 1)
            set_user(admin, "anna", "on", ">new", *ALL)
            wait_for(lambda: anna("PUBLISH", "c", "m") == STALE.encode(), 60, "stale users")
            asks(anna, ("PING", "PONG"), ("AUTH anna pw", STALE))
            same(admin("RAFT", "SNAPSHOT"), b"OK")
            cluster.links.heal()
            expect_end(anna)
            wait_for(lambda: bob("PUBLISH", "c", "m") == 0, 60, "confirmed users")


@pytest.mark.quoin_only
def test_a_revoked_user_cannot_change_the_cluster_through_a_node_that_is_cut_off():
    """The node still trusts its users, and keeps the writes until it reaches the leader."""
    requests = ["CONFIG SET maxmemory-policy allkeys-lru", "CLIENT PAUSE 600000 WRITE",
                "CLIENT UNPAUSE", "SCRIPT FLUSH", "SCRIPT LOAD return(2)"]
    names = ["|".join(request.lower().split()[:2]) for request in requests]
    with Cluster(3, has_links=True, forward_timeout=60000,
                 replica_staleness_max=60000) as cluster, \
            contextlib.ExitStack() as stack:
        leader = cluster.leader()
        away = cluster.followers(leader)[0]
        admin, observer = (stack.enter_context(cluster.client(node)) for node in (leader, away))
        annas = [stack.enter_context(cluster.client(away)) for _ in requests]
        deleted = log_in(admin, stack.enter_context(cluster.client(away)), "bob")
        narrow = log_in(admin, stack.enter_context(cluster.client(away)), "carl", ["+config|set"])
        log_in(admin, annas[0])
        for anna in annas:
            ask(anna, "AUTH anna pw", "OK")
        sha = admin("SCRIPT", "LOAD", "return 1")
        cluster.links.isolate(away)
        admin.pipeline(("ACL", "SETUSER", "anna", "-config|set", "-client", "-script"),
                       ("ACL", "DELUSER", "bob"))
        deleted.send("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
        for anna, request in zip(annas, requests):
            anna.send(*request.split())
        wait_for(lambda: len(re.findall(rb"cmd=(?!auth).* user=(anna|bob)",
                                        observer("CLIENT", "LIST"))) == len(requests) + 1)
        cluster.links.heal()
        same([anna.read().decode() for anna in annas],
             [f"NOPERM User anna has no permissions to run the '{name}' command" for name in names])
        asks(admin, ("CONFIG GET maxmemory-policy", [b"maxmemory-policy", b"noeviction"]),
             ("SET k v", "OK"), (("SCRIPT", "EXISTS", sha), [1]))
        ask(narrow, "CONFIG SET maxmemory-policy allkeys-lru", "OK")


@pytest.mark.quoin_only
@pytest.mark.full
def test_a_leader_without_a_lease_trusts_its_users():
    """On slow links, each lease has ended before the leader receives the answers for it."""
    with Cluster(3, has_links=True) as cluster:
        leader = cluster.leader()
        for step in range(1, 8):  # A sudden delay would end the leadership.
            for follower in cluster.followers(leader):
                cluster.links.slow(follower, leader, step * 0.05)
            time.sleep(0.15)
        time.sleep(5.5)  # Users that are not confirmed are stale now.
        with cluster.client(leader) as client:
            asks(client, ("ACL WHOAMI", b"default"), ("GET k", None))


@pytest.mark.quoin_only
@pytest.mark.full
@pytest.mark.parametrize("is_cut", [False, True])
def test_a_leader_that_lags_in_the_first_shard_does_not_use_old_permissions(is_cut):
    """The keys are in the second shard. The link to its leader from that of the first one is slow
    or cut. A broken link makes both nodes sick, usually before the users are old."""
    with Cluster(3, has_links=True, shards=2, forward_timeout=60000) as cluster:
        first = cluster.leader()
        cluster.transfer(cluster.followers(first)[0], shard=1)
        first, lagging = cluster.leader(), cluster.leader(shard=1)
        third, = set(cluster.servers) - {first, lagging}
        script = ("EVAL", "return redis.call('GET', '{a}secret')", 1, "a")
        with cluster.client(first) as admin, log_in(admin, cluster.client(third)) as anna, \
                cluster.client(lagging) as local:
            ask(admin, "SET {a}secret s", "OK")
            ask(anna, script, b"s")
            if is_cut:
                cluster.links.cut(first, lagging)
            else:
                cluster.links.slow(first, lagging, 0, bytes_per_s=100_000)
                ask(admin, ["SET", "b", os.urandom(900_000)], "OK")
            set_user(admin, "anna", "resetkeys", "~a")
            wait_for(lambda: anna(*script) != b"s", 30, "the new permissions")
            ask(anna, script, E("ERR ACL failure in script: …"))
            with log_in(admin, cluster.client(third), "bob") as bob:
                ask(bob, "GET {a}secret", b"s")
            ask(local, "GET {a}secret", b"s")
            assert cluster.info(lagging)["sick"] in ["old-users", *["dead-connection"] * is_cut]
            cluster.links.heal()
            wait_for(lambda: cluster.info(lagging)["sick"] == "none", 60, "a healthy node")


@pytest.mark.quoin_only
@pytest.mark.full
def test_a_login_with_an_old_password_ends_when_the_node_has_caught_up():
    with Cluster(3, has_links=True, replica_staleness_max=600000) as cluster:
        leader = cluster.leader()
        away = cluster.followers(leader)[0]
        with cluster.client(leader) as admin, log_in(admin, cluster.client(away)) as earlier, \
                log_in(admin, cluster.client(away), "bob") as bob, \
                log_in(admin, cluster.client(away), "carl") as carl, cluster.client(away) as anna:
            cluster.links.isolate(away)
            set_user(admin, "anna", "resetpass", ">new")
            set_user(admin, "bob", "off")
            time.sleep(1.6)  # The confirmation of the users is overdue.
            for client, name in ((anna, "anna"), (bob, "bob"), (carl, "carl")):
                ask(client, f"AUTH {name} pw", "OK")
            cluster.links.heal()
            expect_end(anna)
            expect_end(bob)
            ask(earlier, "GET k", None)
            ask(carl, "GET k", None)
