"""ACL users: rules, permissions, logins; alone, after restarts, and on three nodes.
"""

import os

import pytest

from cluster import Cluster
from quoin import E, Server, StartFailed, ask, asks, same, wait_for
from resp import ConnectionClosed, Error
from work import steps

PW = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4"  # sha256 of "pw"
WRONG = E("WRONGPASS invalid username-password pair or user is disabled.")
NO_KEY = E("NOPERM No permissions to access a key")
NO_CHANNEL = E("NOPERM No permissions to access a channel")


def no_command(name, user="anna"):
    return E(f"NOPERM User {user} has no permissions to run the '{name}' command")


def anna(r, *rules):
    same(r("ACL", "SETUSER", "anna", "reset", "on", ">pw", *rules), b"OK")


@pytest.mark.parametrize("keys", [[], ["a", "b", "c"]], ids=["alone", "with_keys"])
def test_a_transaction_shows_its_own_changes_of_users_at_their_place(r, keys):
    shows = [["ACL", "USERS"], ["ACL", "LIST"], ["ACL", "GETUSER", "bert"],
             ["ACL", "DRYRUN", "bert", "GET", "k"]]
    requests = [*shows, ["ACL", "SETUSER", "bert", "on", ">pw", "+get"], *shows,
                *(["SET", key, 1] for key in keys), ["ACL", "SETUSER", "bert", "~k", "(+set &c)"],
                *shows, ["ACL", "DELUSER", "bert"], *shows]
    expected = r.pipeline(*requests)
    same(r.pipeline(["MULTI"], *requests, ["EXEC"])[-1], expected)


@pytest.mark.quoin_only
def test_a_transaction_saves_its_new_user_and_lists_its_new_access_key(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Server(aclfile=str(path)) as server, server.client() as r:
        replies = r.pipeline(["MULTI"], ["ACL", "SETUSER", "bert", "on"], ["MSET", "a", 1, "b", 1],
                             ["ACCESSKEY", "CREATE", "bert"], ["ACCESSKEY", "LIST"],
                             ["ACL", "SAVE"], ["EXEC"])[-1]
        same(replies[3:], [r("ACCESSKEY", "LIST"), b"OK"])
        same(replies[3][1:], [b"bert"])
        same(path.read_bytes().splitlines(), r("ACL", "LIST"))


@pytest.mark.quoin_only
@pytest.mark.parametrize("key", ["a", "b"])
def test_a_transaction_that_is_undone_saves_no_user(tmp_path, key):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Server(aclfile=str(path), maxmemory="16mb") as server, server.client() as r:
        reply = r.pipeline(["MULTI"], ["ACL", "SETUSER", "undone", "on"], ["ACL", "SAVE"],
                           ["SETBIT", key, 4000000000, 1], ["EXEC"])[-1]
        assert reply.startswith(b"EXECABORT"), reply
        asks(r, ("SET k v", "OK"), ("ACL SETUSER later", "OK"),
             ("ACL USERS", [b"default", b"later"]))
        assert "undone" not in path.read_text() and "later" not in path.read_text()


def test_rules_are_shown_as_they_hold(r):
    anna(r, "~k*", "%R~r*", "%W~w*", "%RW~b*", "&c*", "+get", "+@string", "-@dangerous",
         "+config|get", "+select|0")
    found = r("ACL", "GETUSER", "anna")
    same(found[:10], [b"flags", [b"on", b"sanitize-payload"], b"passwords", [PW.encode()],
                      b"commands", b"-@all +get +@string -@dangerous +config|get +select|0",
                      b"keys", b"~k* %R~r* %W~w* ~b*", b"channels", b"&c*"])
    same(r("ACL", "SETUSER", "anna", "(+set", "~x)", "-config"), b"OK")
    same(r("ACL", "LIST")[0],
         f"user anna on sanitize-payload #{PW} ~k* %R~r* %W~w* ~b* resetchannels &c* -@all +get "
         "+@string -@dangerous +select|0 -config (~x resetchannels -@all +set)".encode())
    asks(r, ("ACL USERS", [b"anna", b"default"]), ("ACL GETUSER nobody", None),
         ("ACL WHOAMI", b"default"), ("ACL DELUSER anna nobody", 1), ("ACL USERS", [b"default"]))


def test_bad_rules_change_nothing(r):
    anna(r)
    before = r("ACL", "LIST")
    begin = "ERR Error in ACL SETUSER modifier "
    asks(r, ("ACL SETUSER anna +get foo", E(begin + "'foo': Syntax error")),
         ("ACL SETUSER anna +nosuch",
          E(begin + "'+nosuch': Unknown command or category name in ACL")),
         ("ACL SETUSER anna <no", E(begin + "'<no': The password you are trying to remove from "
                                    "the user does not exist")),
         ("ACL SETUSER anna (+get",
          E("ERR Unmatched parenthesis in acl selector starting at '(+get'.")),
         (("ACL", "SETUSER", "a b"), E("ERR Usernames can't contain spaces or null characters")),
         ("ACL DELUSER default", E("ERR The 'default' user cannot be removed")))
    same(r("ACL", "LIST"), before)


def test_the_rules_of_a_user_decide_its_permissions(r, s):
    anna(r, "+@all", "-get", "~a*", "%R~ro*", "resetchannels", "&ch*")
    asks(s, ("AUTH anna no", WRONG),
         ("AUTH anna pw", "OK"), ("ACL WHOAMI", b"anna"), ("SET a 1", "OK"),
         ("GET a", no_command("get")), ("SET b 1", NO_KEY), ("MSET a1 1 b1 1", NO_KEY),
         ("STRLEN ro", 0), ("APPEND ro x", NO_KEY), ("COPY ro a2", 0), ("COPY a ro", NO_KEY),
         ("PUBLISH foo x", NO_CHANNEL), ("PUBLISH chx x", 0), ("PSUBSCRIBE ch?", NO_CHANNEL),
         ("MULTI", "OK"), ("SET b 1", NO_KEY),
         ("EXEC", E("EXECABORT Transaction discarded because of previous errors.")))
    reply = s("EVAL", "return redis.call('get', 'a')", 0)
    assert reply.startswith(b"ERR ACL failure in script: User anna has no permissions"), reply
    same(s("EVAL", "return {redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('set', 'a', 1)}",
           0), [None, 1])
    asks(s, ("SORT x BY w_*", NO_KEY),
         ("SORT a1 GET a*",
          E("ERR GET option of SORT denied due to insufficient ACL permissions.")))
    anna(r, "+get", "(~x +set)")
    asks(s, ("GET x", NO_KEY), ("SET x 1", "OK"), ("PING", no_command("ping")))


def test_denials_are_logged(r, s):
    same(r("ACL", "LOG", "RESET"), b"OK")
    anna(r, "+set", "~a")
    asks(s, ("AUTH anna no", WRONG),
         ("AUTH anna pw", "OK"), ("GET a", no_command("get")), ("GET a", no_command("get")),
         ("SET b 1", NO_KEY))
    log = [dict(zip(entry[::2], entry[1::2])) for entry in r("ACL", "LOG")]
    same([(entry[b"count"], entry[b"reason"], entry[b"context"], entry[b"object"],
           entry[b"username"]) for entry in log],
         [(1, b"key", b"toplevel", b"b", b"anna"), (2, b"command", b"toplevel", b"get", b"anna"),
          (1, b"auth", b"toplevel", b"AUTH", b"anna")])
    same(len(r("ACL", "LOG", 1)), 1)
    asks(r, ("ACL LOG RESET", "OK"), ("ACL LOG", []))


@pytest.mark.quoin_only
def test_a_denied_client_cannot_fill_the_memory(r, s):
    anna(r, "+get", "~a")
    asks(s, ("AUTH anna pw", "OK"), ("GET " + "b" * 10000, NO_KEY))
    entry = r("ACL", "LOG", 1)[0]
    same(len(entry[entry.index(b"object") + 1]), 4096)
    ask(r, "ACL LOG RESET", "OK")


def test_revoked_permissions_close_connections(r, s, t):
    anna(r, "+@all", "~*", "&news")
    same((s("AUTH", "anna", "pw"), t("AUTH", "anna", "pw")), (b"OK", b"OK"))
    same(s("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
    same(r("ACL", "SETUSER", "anna", "resetchannels"), b"OK")
    is_closed(s)
    ask(t, "ACL WHOAMI", b"anna")
    ask(r, "ACL DELUSER anna", 1)
    is_closed(t)


def is_closed(client):
    try:
        assert not client("PING"), "still open"
    except (ConnectionClosed, OSError):
        pass


@pytest.mark.quoin_only
def test_users_survive_everything():
    with Server() as server:
        with server.client() as r:
            anna(r, "+get", "~k")
            same(r("ACL", "SETUSER", "bob"), b"OK")
            asks(r, ("ACL DELUSER bob", 1), ("FLUSHALL", "OK"))
            before = r("ACL", "LIST")
        for hard in (False, True):
            server.restart(hard=hard)
            with server.client() as r:
                same(r("ACL", "LIST"), before)
                asks(r, ("AUTH anna pw", "OK"), ("GET k", None), ("GET x", NO_KEY))


@pytest.mark.quoin_only
def test_users_come_from_the_configuration_and_from_a_file():
    with Server(user="anna on >pw +get ~k", requirepass="secret") as server:
        with server.client() as r:
            asks(r, ("PING", E("NOAUTH Authentication required.")), ("AUTH secret", "OK"),
                 ("PING", "PONG"), ("AUTH anna pw", "OK"), ("GET x", NO_KEY),
                 ("AUTH default secret", "OK"), ("ACL DELUSER anna", 1),
                 ("AUTH anna pw", WRONG), ("ACL SETUSER default >other", "OK"),
                 ("AUTH other", "OK"))
    with Server(start=False) as server:
        path = os.path.join(server.directory, "users.acl")
        with open(path, "w", encoding="ascii") as file:
            file.write("# people\nuser anna on nopass +@all ~*\n\n")
        server.directives["aclfile"] = path
        server.start()
        with server.client() as r:
            asks(r, ("ACL USERS", [b"anna", b"default"]), ("ACL SETUSER bob on", "OK"),
                 ("ACL SAVE", "OK"), ("ACL DELUSER anna bob", 2), ("ACL LOAD", "OK"),
                 ("ACL USERS", [b"anna", b"bob", b"default"]))
            with open(path, "a", encoding="ascii") as file:
                file.write("user carl +nosuch\n")
            reply = r("ACL", "LOAD")
            assert isinstance(reply, Error) and b"users.acl:4: '+nosuch'" in reply, reply
            ask(r, "ACL USERS", [b"anna", b"bob", b"default"])


@pytest.mark.quoin_only
def test_a_file_without_the_default_user_keeps_requirepass(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("user anna on >pw +@all\n")
    with Server(aclfile=str(path), requirepass="secret") as server:
        with server.client() as r:
            asks(r, ("AUTH anna pw", "OK"), ("ACL SETUSER default nopass", "OK"),
                 ("ACL LOAD", "OK"), ("ACL LOAD", "OK"))
        for _ in range(2):
            with server.client() as r:
                asks(r, ("PING", E("NOAUTH …")), ("AUTH secret", "OK"), ("GET k", None))
            server.restart()


@pytest.mark.quoin_only
def test_a_file_without_the_default_user_does_not_restore_its_first_password(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("user default on >first +@all\n")
    with Server(aclfile=str(path), requirepass="secret") as server, server.client() as r:
        asks(r, ("AUTH first", "OK"), ("ACL SETUSER default resetpass >second", "OK"))
        path.write_text("")
        for change in ("ACL LOAD", "ACL SETUSER default on"):
            asks(r, (change, "OK"), ("AUTH first", WRONG), ("AUTH second", WRONG),
                 ("AUTH secret", "OK"))


def expect_users(server, *names):
    with server.client() as r:
        wait_for(lambda: r("ACL", "USERS") == list(names), 10, f"the users {names}")


@pytest.mark.quoin_only
def test_acl_load_removes_the_users_that_only_other_nodes_have_configured(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("user anna on\n")
    with Cluster(3, start=False) as nodes:
        nodes[1].directives["aclfile"] = str(path)
        for number in (2, 3):
            nodes[number].directives["user"] = f"only{number} on >pw +@all"
        nodes.start_all()
        with nodes.client(1) as r, nodes.client(2) as removed:
            with nodes.stable_leaders():
                nodes.transfer(2)
                ask(removed, "AUTH only2 pw", "OK")
                ask(removed, "ACCESSKEY CREATE only2 id secret", [b"id", b"secret"])
            nodes.kill(3)
            asks(r, ("ACL LOAD", "OK"), ("ACCESSKEY LIST", []))
            expect_users(nodes[2], b"anna", b"default")
            with pytest.raises((ConnectionClosed, ConnectionError)):
                removed("PING")
        nodes.start(3)
        expect_users(nodes[3], b"anna", b"default")
        nodes.restart(2)
        expect_users(nodes[2], b"anna", b"default")
        assert "ACL user only2: its configured rules are ignored" in nodes[2].log()
        nodes.transfer(3)
        with nodes.client(3) as r:
            asks(r, ("ACL SETUSER only3 on", "OK"), ("AUTH only3 pw", WRONG))


@pytest.mark.quoin_only
def test_a_file_without_the_default_user_opens_no_other_node(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Cluster(3, aclfile=str(path)) as nodes:
        with nodes.client(1) as r:
            ask(r, "ACL LOAD", "OK")
        path.write_text("user default on >pw ~* +@all\n")
        nodes[2].restart()
        with nodes.client(2) as r:
            wait_for(lambda: r("AUTH", "default", "pw") == r("SET", "a", 1) == b"OK", 30, "a write")
        with nodes.client(2) as stranger:
            ask(stranger, "GET a", E("NOAUTH Authentication required."))


@pytest.mark.quoin_only
def test_a_file_without_the_default_user_adds_no_permissions_on_other_nodes(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Cluster(3, aclfile=str(path)) as nodes:
        nodes.transfer(1)
        path.write_text("user default on >old +@all -get ~*\n")
        nodes[2].directives["requirepass"] = "secret"
        nodes[2].restart()
        path.write_text("user anna on\n")
        with nodes.client(1) as r:
            ask(r, "ACL LOAD", "OK")
        with nodes.client(2) as r:
            wait_for(lambda: r("AUTH", "secret") == b"OK" and
                     r("ACL", "USERS") == [b"anna", b"default"], 30, "the loaded user")
            asks(r, ("AUTH old", WRONG), ("AUTH secret", "OK"),
                 ("GET a", E("NOPERM User default has no permissions to run the 'get' command")))


@pytest.mark.quoin_only
def test_a_loaded_user_stays_deleted_after_a_restart(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Server(aclfile=str(path)) as server:
        path.write_text("user anna on >pw\n")
        with server.client() as r:
            asks(r, ("ACL LOAD", "OK"), ("ACL DELUSER anna", 1))
        server.restart()
        expect_users(server, b"default")


@pytest.mark.quoin_only
def test_acl_load_reaches_a_new_member_in_a_snapshot(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Cluster(2, count=3, aclfile=str(path), log_tail=0) as nodes:
        same(nodes.on_leader("ACL", "LOAD"), b"OK")
        for number in (1, 2):
            with nodes.client(number) as r:
                ask(r, "RAFT SNAPSHOT", "OK")
            wait_for(lambda: int(nodes.shard(number)["base"]) > 0, what="compaction")
        path.write_text("user anna on\n")
        nodes.add(3, [1, 2])
        same(int(nodes.raft(3)["snapshots_received"]), 1)
        expect_users(nodes[3], b"default")
        with nodes.client(3) as r:
            ask(r, "ACL LOAD", "OK")
        for number in (1, 2, 3):
            expect_users(nodes[number], b"anna", b"default")


@pytest.mark.quoin_only
def test_a_restart_adds_new_users_of_the_file_that_was_loaded(tmp_path):
    """So an operator can return after loading a file without an administrator."""
    path = tmp_path / "users.acl"
    path.write_text("")
    with Cluster(3, aclfile=str(path)) as nodes:
        path.write_text("user default on nopass +@all -acl\n")
        with nodes.client(1) as r:
            ask(r, "ACL LOAD", "OK")
        path.write_text("user anna on >pw +@all\n")
        nodes.restart(1)
        nodes.wait_for_leaders()
        with nodes.stable_leaders(), nodes.client(1) as r:
            nodes.transfer(1)
            asks(r, ("AUTH anna pw", "OK"), ("ACL LOAD", "OK"))
        expect_users(nodes[2], b"anna", b"default")


@pytest.mark.quoin_only
def test_no_file_is_written_that_the_next_start_would_refuse(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Server(aclfile=str(path)) as server:
        with server.client() as r:
            ask(r, ["ACL", "SETUSER", "big", *(f"~{number:01000}" for number in range(1100))], "OK")
            asks(r, ("ACL SAVE", "OK"), ("ACL DELUSER big", 1), ("ACL LOAD", "OK"))
        server.restart()
        with server.client() as r:
            ask(r, "ACL USERS", [b"big", b"default"])


@pytest.mark.quoin_only
@pytest.mark.full
@pytest.mark.modes(follower="soak", shards="soak")
def test_acl_load_refuses_more_than_64_mib_of_rules(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("")
    with Server(aclfile=str(path)) as server, server.client() as r:
        path.write_text(f"user big ~{'k' * (2**26 - 11)}\n")
        asks(r, ("ACL LOAD", E("ERR the changes that wait to be stored are too large")),
             ("ACL USERS", [b"default"]))
    path.unlink()


@pytest.mark.quoin_only
@pytest.mark.full
def test_the_work_of_acl_load_is_not_quadratic(tmp_path):
    def count_steps(count):
        path = tmp_path / "users.acl"
        path.write_text("")
        with Server(aclfile=str(path), counting=True) as server, server.client() as r:
            path.write_text("".join(f"user {count - number:05} on\n" for number in range(count)))
            asks(r, ("CONFIG RESETSTAT", "OK"), ("ACL LOAD", "OK"), ("ACL LOAD", "OK"))
            same(len(r("ACL", "USERS")), count + 1)
            return steps(r)
    assert count_steps(8000) < 12 * count_steps(1000)


@pytest.mark.quoin_only
def test_a_password_that_would_be_lost_at_a_restart_is_refused():
    with Server(requirepass="one") as server:
        with server.client() as r:
            asks(r, ("AUTH one", "OK"), ("CONFIG SET requirepass two", "OK"), ("AUTH two", "OK"),
                 ("ACL SETUSER default resetpass >three", "OK"))
            reply = r("CONFIG", "SET", "requirepass", "four")
            assert isinstance(reply, Error) and b"ACL SETUSER default resetpass" in reply, reply
        server.restart()
        with server.client() as r:
            asks(r, ("AUTH one", WRONG), ("AUTH three", "OK"))
        assert "ACL user default: the rules and passwords of ACL SETUSER" in server.log()


def test_config_set_of_another_directive_does_not_restore_requirepass():
    with Server(requirepass="old") as server, server.client() as r:
        asks(r, ("AUTH old", "OK"), ("ACL SETUSER default resetpass >new", "OK"),
             ("CONFIG SET timeout 0", "OK"), ("AUTH old", WRONG), ("AUTH new", "OK"))


@pytest.mark.quoin_only
def test_a_change_holds_on_every_node_when_it_is_answered():
    with Cluster(3) as nodes:
        clients = [nodes[number].client() for number in nodes.running()]
        for turn in range(5):
            same(nodes.on_leader("ACL", "SETUSER", "anna", "on", "nopass", "~*", "+get"), b"OK")
            same([c("AUTH", "anna", "x") for c in clients], [b"OK"] * 3)
            same(nodes.on_leader("ACL", "SETUSER", "anna", "-get"), b"OK")
            same([c("GET", "k") for c in clients], [no_command("get").encode()] * 3)
            same([c("AUTH", "default", "x") for c in clients], [b"OK"] * 3)
        leader = nodes.leader()
        nodes[leader].kill()
        wait_for(lambda: nodes.leader() not in (None, leader), 30, "another leader")
        same(nodes.on_leader("ACL", "SETUSER", "bob", "on"), b"OK")
        nodes.start(leader)
        with nodes[leader].client() as back:
            wait_for(lambda: back("ACL", "USERS") == [b"anna", b"bob", b"default"], 30, "the users")


@pytest.mark.quoin_only
@pytest.mark.full
@pytest.mark.modes(follower="soak", shards="soak")
def test_the_aclfile_has_at_most_64_mib(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text(f"user big ~{'k' * (2**26 - 10)}")
    with Server(aclfile=str(path)) as server, server.client() as r:
        assert b"File too large" in r("ACL", "SAVE")
        same(path.stat().st_size, 2**26)
        path.write_text("#" * (2**26 + 1))
        assert b"File too large" in r("ACL", "LOAD")
        with pytest.raises(StartFailed):
            server.restart()
    path.unlink()


@pytest.mark.quoin_only
def test_the_names_of_deleted_users_are_kept_up_to_a_limit(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("".join(f"user u{number}\n" for number in range(9998)))
    with Server(aclfile=str(path)) as server:
        with server.client() as r:
            for name in ("last", "beyond"):
                asks(r, (f"ACL SETUSER {name}", "OK"), (f"ACL DELUSER {name}", 1))
        path.write_text("user last\nuser beyond\n")
        expect_users(server.restart(), b"beyond", b"default")
