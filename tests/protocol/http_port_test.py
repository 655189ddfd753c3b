"""http-port: probes, /resp, /metrics, the files of the page, and the defences against other sites.

http_server_test.c has the syntax of HTTP and its limits of time, and protected_mode_test.py
has clients of other machines.
"""

import contextlib
import http.client
import os
import pathlib
import signal
import socket
import ssl
import subprocess

import pytest

from admin import ADMIN
from certificates import Certificates
from cluster import Cluster
from observing import wait_for_health
from options import ROOT
from quoin import (E, StartFailed, ask, asks, builds_cluster, free_port, is_error, parse_info, same,
                   wait_for)
from resp import encode
from web import (RESP_TYPE, SECONDS, Response, WebCluster, WebServer, get, post, replies_of,
                 request, resp, try_get, wait_until_ready)

pytestmark = pytest.mark.modes(shards="soak")

HTTP = None  # the port of the shared server
MIB = 1 << 20
STALE_USERS = "cannot confirm that its users are up to date"


@pytest.fixture(scope="module")
def shared_directives(mode):
    global HTTP
    HTTP = free_port()
    return dict(http_port=HTTP)


def expect(response, status, text=""):
    assert response.status == status and text.encode() in response.body, response
    return response


@contextlib.contextmanager
def begun(port, *commands):
    """A request to /resp whose response is not read yet."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=SECONDS)
    with contextlib.closing(connection):
        connection.request("POST", "/resp", b"".join(encode(*words) for words in commands),
                           {"Content-Type": RESP_TYPE})
        yield connection


def finish(connection):
    response = connection.getresponse()
    return Response(response.status, response.headers, response.read())


def info(client, name):
    return int(parse_info(client("INFO"))[name])


def wait_for_blocked(client, count):
    wait_for(lambda: info(client, "blocked_clients") == count, SECONDS, f"{count} blocked clients")


def wait_for_reason(port, reason):
    wait_for(lambda: (response := try_get(port, "/ready")) and response.status == 503
             and reason.encode() in response.body, SECONDS, f"the reason '{reason}'")
    expect(get(port, "/health"), 200, "alive")


@contextlib.contextmanager
def configured(client, name, value):
    before = client("CONFIG", "GET", name)[1]
    ask(client, ("CONFIG", "SET", name, value), "OK")
    try:
        yield
    finally:
        ask(client, ("CONFIG", "SET", name, before), "OK")


# --- /resp --------------------------------------------------------------------------------------

def test_a_pipeline_gets_its_replies_in_resp3_and_a_session_of_its_own(r):
    key = bytes(range(256))
    response = expect(post(HTTP, encode("SELECT", 1) + encode("HSET", key, "f", "v")
                           + b"GET missing\r\nMULTI\r\nINCR n\r\nEXEC\r\nNOSUCH\r\n"), 200)
    same(response.headers["Content-Type"], RESP_TYPE)
    assert response.body.startswith(b"+OK\r\n:1\r\n_\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n-ERR unknown")
    same(resp(HTTP, ("EXISTS", key), ("MULTI",), ("SET", "never", 1)), [0, b"OK", b"QUEUED"])
    asks(r, ("EXISTS never", 0), ("SELECT 1", "OK"), (("HGET", key, "f"), b"v"))
    same(resp(HTTP, *[("INCR", "many")] * 3000), list(range(1, 3001)))
    same(post(HTTP, b"PING").body, b"+PONG\r\n")
    same(expect(post(HTTP, b""), 200).body, b"")
    same(resp(HTTP, ("QUIT",), ("SET", "never", 1)), [b"OK"])


def test_nothing_of_an_invalid_body_is_executed(r):
    first = encode("SET", "k", "v")
    expect(post(HTTP, first + encode("GET", "k")[:-2]), 400, f"byte {len(first)} is incomplete")
    expect(post(HTTP, first + b"*1\r\n:1\r\n"), 400, "Protocol error")
    ask(r, "EXISTS k", 0)


def test_commands_without_an_end_get_an_error(r):
    *errors, pong = resp(HTTP, ("SUBSCRIBE", "c"), ("PSUBSCRIBE", "*"), ("SSUBSCRIBE", "c"),
                         ("MONITOR",), ("SYNC",), ("PSYNC", "?", -1), ("PING",))
    errors += resp(HTTP, ("MULTI",), ("SUBSCRIBE", "c"), ("EXEC",))[2]
    same((len(errors), pong), (7, b"PONG"))
    for error in errors:
        is_error(error, "ERR this command sends messages without an end…")


def test_a_blocked_command_waits_and_ends_with_its_connection(r):
    with begun(HTTP, ("BLPOP", "list", 0), ("PING",)) as connection:
        wait_for_blocked(r, 1)
        address = "addr=%s:%d " % connection.sock.getsockname()
        assert address.encode() in r("CLIENT", "LIST")
        ask(r, "RPUSH list a", 1)
        same(replies_of(finish(connection).body), [[b"list", b"a"], b"PONG"])
    with begun(HTTP, ("BLPOP", "list", 0), ("SET", "never", 1)):
        wait_for_blocked(r, 1)
    wait_for_blocked(r, 0)
    ask(r, "EXISTS never", 0)
    with begun(HTTP, ("BLPOP", "list", 0)) as connection:
        wait_for_blocked(r, 1)
        ask(r, ("CLIENT", "KILL", "%s:%d" % connection.sock.getsockname()), "OK")
        expect(finish(connection), 503, "may have been executed")


def test_a_client_that_ends_its_input_gets_the_replies(r):
    with begun(HTTP, ("SET", "k", "v"), ("GET", "k")) as connection:
        connection.sock.shutdown(socket.SHUT_WR)
        same(replies_of(finish(connection).body), [b"OK", b"v"])


def test_bodies_and_replies_are_accepted_up_to_their_limits(r):
    size = MIB - len(encode("SET", "big", b"x" * 10**6)) + 10**6
    same(resp(HTTP, ("SET", "big", b"x" * size)), [b"OK"])
    expect(post(HTTP, encode("SET", "big", b"x" * (size + 1))), 413, "1048576 bytes")
    ask(r, ("SET", "big", b"x" * (MIB - 12)), "OK")  # a reply of exactly 1 MiB
    same(len(expect(post(HTTP, b"GET big\r\n" * 64), 200).body), 64 * MIB)
    expect(post(HTTP, b"GET big\r\n" * 64 + b"PING"), 507, "64 MiB")
    with configured(r, "client-output-buffer-limit", "normal 1000 0 0"):
        expect(post(HTTP, b"GET big"), 507, "client-output-buffer-limit")
        expect(post(HTTP, b"PING\r\n" * 143), 507)
        expect(post(HTTP, b"PING\r\n" * 142), 200)


def test_blocked_and_idle_clients_cannot_keep_out_the_probes(r):
    with contextlib.ExitStack() as stack:
        blocked = []
        for _ in range(96):
            blocked.append(stack.enter_context(begun(HTTP, ("BLPOP", "list", 0))))
        wait_for_blocked(r, 96)
        expect(post(HTTP, b"PING"), 503, "Too many")
        idle = [stack.enter_context(socket.create_connection(("127.0.0.1", HTTP), SECONDS))
                for _ in range(128 - 96 + 1)]
        same(idle[0].recv(1), b"")
        same(info(r, "http_connections"), 128)
        expect(get(HTTP, "/health"), 200)
        ask(r, ("RPUSH", "list", *range(96)), 96)
        for connection in blocked:
            expect(finish(connection), 200, "list")


def test_maxclients_refuses_no_request_and_a_pause_delays_no_probe():
    builds_cluster()  # Companions would need connections.
    with WebServer() as server, server.client() as r:
        port = server.http_port
        wait_until_ready(port)
        ask(r, "CONFIG SET maxclients 1", "OK")
        expect(get(port, "/metrics"), 200)
        with begun(port, ("BLPOP", "list", 0)):
            wait_for_blocked(r, 1)
            wait_for(lambda: info(r, "connected_clients") == 2, SECONDS, "two clients")
        ask(r, "CLIENT PAUSE 1000000 ALL", "OK")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as scrape:
            scrape.request("GET", "/metrics")
            expect(get(port, "/health"), 200)
            expect(get(port, "/ready"), 200)
            server.process.terminate()
            expect(finish(scrape), 503)
        same(server.wait_until_ended(), 0)


# --- Logins -------------------------------------------------------------------------------------

def test_logins_and_permissions_are_those_of_the_redis_protocol():
    with WebServer(requirepass="pw") as server, server.client() as r:
        port, reader = server.http_port, ("reader", "p:\u00e4")
        asks(r, ("AUTH pw", "OK"), (f"ACL SETUSER reader on >{reader[1]} ~a* +get", "OK"))
        for response in (post(port, b"SET k v"), post(port, b"SET k v", auth=("default", "wrong")),
                         post(port, b"SET k v", {"Authorization": "Bearer pw"})):
            assert "WWW-Authenticate" not in expect(response, 401).headers
        null, key, command = resp(port, ("GET", "a"), ("GET", "b"), ("SET", "a", 1), auth=reader)
        same(null, None)
        is_error(key, "NOPERM No permissions to access a key")
        is_error(command, "NOPERM User reader has no permissions to run the 'set' command")

        for auth in (None, ("default", "wrong")):
            response = expect(get(port, "/metrics", auth=auth), 401)
            assert response.headers["WWW-Authenticate"].startswith("Basic ")
        # A browser would store the password, and send it to /resp, too.
        response = get(port, "/metrics", headers={"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)"})
        assert "WWW-Authenticate" not in expect(response, 401).headers
        expect(get(port, "/metrics", auth=reader), 403, "'info'")
        entries = [dict(zip(entry[::2], entry[1::2])) for entry in r("ACL", "LOG")]
        same(sorted((entry[b"reason"], entry[b"object"], entry[b"count"]) for entry in entries),
             [(b"auth", b"AUTH", 2), (b"command", b"info", 1), (b"command", b"set", 1),
              (b"key", b"b", 1)])
        assert all(b"addr=127.0.0.1:" in entry[b"client-info"] for entry in entries)
        ask(r, "ACL SETUSER reader +info", "OK")
        expect(get(port, "/metrics", auth=reader, headers={"Host": "any.name"}), 200, "quoin_")
        expect(get(port, "/health"), 200)
        wait_until_ready(port)

        asks(r, ("ACL SETUSER reader off", "OK"), ("ACL SETUSER default nopass", "OK"))
        expect(post(port, b"SET k v", auth=reader), 401, "WRONGPASS")  # not as the user default
        ask(r, "EXISTS k", 0)


def test_a_token_stands_for_its_password_until_the_logout():
    def log_in():
        token = expect(request(port, "POST", "/login", auth=ann), 200).body.decode().strip()
        return {"Authorization": f"Bearer {token}"}

    with WebServer() as server, server.client() as r:
        port, ann = server.http_port, ("ann", "word")
        ask(r, "ACL SETUSER ann on >word ~a* +set", "OK")
        one, other = log_in(), log_in()
        for how in ({}, {"auth": ("ann", "wrong")}, {"headers": one}):
            expect(request(port, "POST", "/login", **how), 401)
        same(len(r("ACL", "LOG")), 1)
        for headers in ({"Origin": "http://other.test"}, {"Host": "other.test"}):
            expect(request(port, "POST", "/login", auth=ann, headers=headers), 403)
        expect(post(port, b"SET b 1", one), 200, "NOPERM")
        expect(request(port, "POST", "/logout"), 401, "Bearer")
        expect(request(port, "POST", "/logout", headers=one), 200)
        expect(post(port, b"SET a 1", one), 401, "Log in again")  # not as the user default
        ask(r, "ACL SETUSER default >secret", "OK")
        same(resp(port, ("SET", "a", "x" * (MIB // 2)), headers=other), [b"OK"])
        ask(r, "ACL SETUSER ann resetpass >new", "OK")
        expect(post(port, b"SET a 1", other), 401, "WRONGPASS")


def test_a_removed_auth_refuses_logins_without_showing_the_password():
    with WebServer("--rename-command", "auth", "") as server:
        response = expect(post(server.http_port, b"PING", auth=("default", "secret")), 403, "AUTH")
        assert b"secret" not in response.body


def test_logins_and_scrapes_are_neither_counted_nor_monitored(r, s):
    ask(s, "MONITOR", "OK")
    ask(r, "CONFIG RESETSTAT", "OK")
    response = expect(get(HTTP, "/metrics", auth=("default", "any")), 200, "# TYPE quoin_")
    assert response.headers["Content-Type"].startswith("text/plain; version=0.0.4")
    same(resp(HTTP, ("ECHO", "shown"), auth=("default", "any")), [b"shown"])
    assert s.read().endswith(b'"ECHO" "shown"')
    fields = parse_info(r("INFO", "everything"))
    same((fields["total_connections_received"], fields["http_requests"]), ("0", "2"))
    assert "cmdstat_echo" in fields and not {"cmdstat_auth", "cmdstat_info"} & set(fields)


# --- Other sites --------------------------------------------------------------------------------

def test_another_site_can_neither_send_commands_nor_read_responses(r):
    for kind in ("text/plain", "application/x-www-form-urlencoded", f"text/plain; {RESP_TYPE}"):
        expect(post(HTTP, b"SET k v", {"Content-Type": kind}), 415, RESP_TYPE)
    expect(request(HTTP, "POST", "/resp", b"SET k v"), 415)
    for origin in ("http://evil.example", "null", "", "http://127.0.0.1:1", "http://127.0.0.1",
                   f"http://127.0.0.1:{HTTP}.evil.example"):
        expect(post(HTTP, b"SET k v", {"Origin": origin}), 403, "another site")
    ask(r, "EXISTS k", 0)
    preflight = request(HTTP, "OPTIONS", "/resp", headers={"Origin": "http://evil.example"})
    for response in (expect(preflight, 405), expect(get(HTTP, "/resp?SET+k+v"), 405),
                     expect(post(HTTP, b"PING", {"Origin": f"http://127.0.0.1:{HTTP}"}), 200),
                     get(HTTP, "/"), get(HTTP, "/metrics"), get(HTTP, "/<script>")):
        headers = response.headers
        assert not [name for name in headers if name.lower().startswith(("access-", "set-cookie"))]
        policy = headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy
        assert "unsafe" not in policy
        same((headers["X-Content-Type-Options"], headers["Cross-Origin-Resource-Policy"]),
             ("nosniff", "same-origin"))


def test_only_host_names_of_the_operator_get_commands_and_metrics(r):
    def statuses(host):
        headers = {"Host": host, "Origin": "http://" + host}
        return post(HTTP, b"PING", headers).status, get(HTTP, "/metrics", headers=headers).status

    for host in ("localhost", "LOCALHOST:80", "10.1.2.3:6390", "[::1]", "[::1]:6390"):
        same((host, statuses(host)), (host, (200, 200)))
    for host in ("db.example.org", "localhost.evil.example", "127.0.0.1.evil.example", ""):
        same((host, statuses(host)), (host, (403, 403)))
    expect(post(HTTP, b"PING", {"Host": "db"}, auth=("default", "any")), 403, "http-hosts")
    expect(get(HTTP, "/health", headers={"Host": "db"}), 200)
    with configured(r, "http-hosts", "db *.example.org"):
        same([statuses(host) for host in ("DB:1", "a.example.org", "db2", "a.example.org.evil")],
             [(200, 200), (200, 200), (403, 403), (403, 403)])


# --- Files --------------------------------------------------------------------------------------

def test_the_files_of_the_page_are_compiled_in(server):
    for path in pathlib.Path(ROOT, "src/server/web/page").glob("*.*"):
        same(expect(get(HTTP, "/" + path.name), 200).body, path.read_bytes())
    script = expect(get(HTTP, "/dygraph.min.js?v=1"), 200, "Dygraph")
    assert script.headers["Content-Type"].startswith("text/javascript")
    tag = script.headers["ETag"]
    same(expect(get(HTTP, "/dygraph.min.js", headers={"If-None-Match": tag}), 304).body, b"")
    expect(get(HTTP, "/dygraph.css", headers={"If-None-Match": tag}), 200)
    for path in ("/../conf/quoin.conf", "//etc/passwd", "/dygraph"):
        expect(get(HTTP, path), 404)


# --- The port -----------------------------------------------------------------------------------

def expect_failed_start(server, text):
    try:
        server.start()
    except StartFailed as failure:
        assert failure.code == 1 and text in failure.output, failure.output
    else:
        raise AssertionError(f"the server has started, instead of saying: {text}")


def test_a_busy_port_and_missing_certificates_are_named(server):
    builds_cluster()  # The start fails, so companions have no use.
    with WebServer(start=False, http_port=HTTP) as other:
        other.may_change_port = False
        other.port = free_port()
        expect_failed_start(other, f"http-port: cannot listen on 127.0.0.1 port {HTTP}: Address")
    with WebServer(start=False, http_tls="yes") as other:
        expect_failed_start(other, "tls-cert-file")


def test_the_port_follows_bind(r):
    assert try_get(HTTP, "/health", host="127.0.0.2") is None
    with configured(r, "bind", "127.0.0.1 127.0.0.2"):
        expect(get(HTTP, "/health", host="127.0.0.2"), 200)
    assert try_get(HTTP, "/health", host="127.0.0.2") is None


def test_tls_needs_a_certificate_for_everything_but_the_probes_and_files():
    with Certificates() as files:
        files.make_authority("other")
        for name, authority in (("server", "ca"), ("client", "ca"), ("new", "other")):
            files.make(name, authority)
        with WebServer(http_tls="yes", tls_cert_file=files["server.crt"],
                       tls_key_file=files["server.key"],
                       tls_ca_cert_file=files["ca.crt"]) as server:
            check_certificates(server, files)


def check_certificates(server, files):
    port, known, anonymous = server.http_port, files.context("client"), files.context()
    wait_until_ready(port, tls=anonymous)
    expect(get(port, "/dygraph.min.js", tls=anonymous), 200, "Dygraph")
    expect(post(port, b"PING", tls=anonymous), 403, "tls-auth-clients")
    expect(get(port, "/metrics", tls=anonymous), 403, "tls-auth-clients")
    same(resp(port, ("ECHO", b"x" * 300000), tls=known), [b"x" * 300000])
    expect(post(port, b"PING", {"Origin": f"http://127.0.0.1:{port}"}, tls=known), 403)
    expect(post(port, b"PING", {"Origin": f"https://127.0.0.1:{port}"}, tls=known), 200)
    expect(post(port, b"PING"), 400, "This port uses TLS")
    with contextlib.suppress(ssl.SSLError, ConnectionError):  # another authority has signed it
        raise AssertionError(post(port, b"PING", tls=files.context("new")))
    with server.client() as r:
        ask(r, ("CONFIG", "SET", "tls-cert-file", files["new.crt"]), E("ERR CONFIG SET failed…"))
        expect(post(port, b"PING", tls=known), 200)
        ask(r, ("CONFIG", "SET", "tls-cert-file", files["new.crt"], "tls-key-file",
                files["new.key"], "tls-auth-clients", "no"), "OK")
        expect(post(port, b"PING", tls=files.context(authority="other")), 200)


def test_without_a_plain_port_plain_http_serves_no_commands():
    builds_cluster()  # A member of a cluster needs a port.
    with WebServer("--port", "0", "--unixsocket", "socket", start=False) as server:
        server.start(wait=False)
        wait_until_ready(server.http_port)
        expect(post(server.http_port, b"PING"), 403, "http-tls yes")
        expect(get(server.http_port, "/metrics"), 403, "http-tls yes")
        assert "set http-tls yes" in server.log()


# --- Probes -------------------------------------------------------------------------------------

def test_probes_are_answered_while_the_start_is_blocked():
    builds_cluster()  # The test prepares the directory itself.
    with WebServer(start=False, aclfile="users.acl") as server:
        os.mkdir(server.data)
        pipe = os.path.join(server.data, "users.acl")
        os.mkfifo(pipe)
        server.directives["aclfile"] = pipe
        server.start(wait=False)
        wait_for_reason(server.http_port, "this node is reading its log")
        expect(post(server.http_port, b"PING"), 503, "reading its log")
        expect(get(server.http_port, "/metrics"), 503)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.http_port)) as kept:
            kept.request("GET", "/ready")
            expect(finish(kept), 503)
            open(pipe, "w").close()
            wait_until_ready(server.http_port)
            kept.request("GET", "/ready")
            same(finish(kept).body, b"ready\n")


def test_probes_are_answered_during_an_import():
    builds_cluster()
    with WebServer(start=False) as server:
        os.mkdir(server.data)
        with open(os.path.join(server.data, "dump.rdb"), "wb") as file:
            file.write(b"REDIS0009")
            file.truncate(4096 * MIB)  # A hole; three zeros are a key, so this would take minutes.
        server.start(wait=False)
        wait_for_reason(server.http_port, "this node is importing the files of Redis")
        server.stop()
        assert "the server was stopped" in server.log()


def test_a_stopping_node_is_not_ready():
    with WebServer() as server, server.client() as r, server.client() as script:
        wait_until_ready(server.http_port)
        script.send("EVAL", "while true do end", 1, "k")  # delays the stop
        wait_for(lambda: b"cmd=eval" in r("CLIENT", "LIST"), SECONDS, "the script")
        server.process.terminate()
        wait_for_reason(server.http_port, "this node is stopping")
        expect(post(server.http_port, b"PING"), 503, "This node is stopping")


def test_a_stopping_node_ends_blocked_requests():
    with WebServer() as server, server.client() as r:
        with begun(server.http_port, ("BLPOP", "list", 0)) as connection:
            wait_for_blocked(r, 1)
            server.process.terminate()
            expect(finish(connection), 503, "this node stops")
        same(server.wait_until_ended(), 0)


def is_ready_for_admin(nodes, number):
    return subprocess.run([ADMIN, "status", "--ready", "-u", f"redis://{nodes.address(number)}"],
                          capture_output=True).returncode == 0


@pytest.mark.full
def test_ready_follows_the_cluster_and_every_node_executes_commands():
    builds_cluster()
    with Cluster(3, start=False, forward_timeout=500, cluster_enabled="yes") as nodes:
        ports = {number: free_port() for number in nodes.servers}
        for number, port in ports.items():
            nodes[number].directives["http-port"] = port
            nodes[number].words += ["--user", "prometheus", "on", ">word", "+info"]
        nodes[1].start(wait=False)
        wait_for_reason(ports[1], "this node is waiting for its cluster")
        nodes.start(2, 3)
        for number, port in ports.items():
            wait_until_ready(port)
            wait_for(lambda: resp(port, ("SET", "k", number), ("GET", "k"))
                     == [b"OK", b"%d" % number], SECONDS, "a write")
        wait_for(lambda: is_ready_for_admin(nodes, 1), SECONDS, "the status 'ready'")
        wait_for(lambda: resp(ports[1], ("ACL", "SETUSER", "stored", "on", ">word", "+info"))
                 == [b"OK"], SECONDS, "a stored user")
        for number in (2, 3):
            nodes[number].process.send_signal(signal.SIGSTOP)
        wait_for_reason(ports[1], "node 1 has no majority")
        assert not is_ready_for_admin(nodes, 1)
        expect(get(ports[1], "/metrics"), 200, "quoin_has_majority 0")
        is_error(resp(ports[1], ("GET", "k"))[0], "CLUSTERDOWN…")
        for number in (2, 3):
            nodes[number].process.send_signal(signal.SIGCONT)
        wait_until_ready(ports[1])
        nodes.wait_until_stored()
        for number in ports:
            nodes[number].kill()
        nodes[1].start(wait=False)
        wait_for_reason(ports[1], f"node 1 {STALE_USERS}")
        wait_for_reason(ports[1], "node 1 has no majority")
        expect(get(ports[1], "/metrics", auth=("prometheus", "word")), 200, "quoin_has_majority 0")
        expect(get(ports[1], "/metrics", auth=("stored", "word")), 503, "CLUSTERDOWN")
        wait_for_health(nodes[1], lambda health: any(
            (finding["code"], finding["severity"]) == ("stale-users", "critical")
            for finding in health["findings"]), "stale users for forward-timeout")


@pytest.mark.full
def test_a_follower_with_stale_users_is_not_ready():
    builds_cluster()
    with WebCluster(3, cluster_enabled="yes") as nodes:
        ports = {number: nodes.http_port(number) for number in nodes.servers}
        for port in ports.values():
            wait_until_ready(port)
        follower = nodes.leader() % 3 + 1
        with nodes[follower].client() as script, nodes[follower].client() as r:
            ask(script, "READONLY", "OK")
            script.send("EVAL_RO", "while true do end", 1, "k")  # No entry is applied meanwhile.
            wait_for(lambda: b"cmd=eval_ro" in r("CLIENT", "LIST"), SECONDS, "the script")
            nodes.on_leader("SET", "k", 1)
            wait_for_reason(ports[follower], STALE_USERS)
            assert not is_ready_for_admin(nodes, follower)
            ask(r, "SCRIPT KILL", "OK")
            wait_until_ready(ports[follower])
