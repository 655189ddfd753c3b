"""protected-mode: clients of other machines are refused while the user default needs no password.

Runs in a network namespace that ends with this process. Its only interface is loopback, with a
second address that stands for another machine.
"""

import subprocess

import pytest

from programs import find
from quoin import E, Server, ask, asks, builds_cluster, free_port, is_error, same
from resp import Client
from sqs import SqsServer
from web import WebServer, get, post, resp

pytestmark = [pytest.mark.namespaces("net"), pytest.mark.modes(shards="soak")]

REMOTE = "192.0.2.1"
BIND = ["127.0.0.1", REMOTE]


def expect_denied(server):
    with server.client(host=REMOTE) as client:
        is_error(client.read(), "DENIED …")


def expect_accepted(server, login):
    with server.client(host=REMOTE) as client:
        asks(client, ("PING", E("NOAUTH …")), ("AUTH " + login, "OK"), ("PING", "PONG"))


def test_a_server_without_a_default_user_accepts_other_machines():
    with Server("--user", "default", "off", "--user", "admin", "on", ">pw", "+@all",
                bind=BIND) as server:
        expect_accepted(server, "admin pw")


def test_requirepass_does_not_count_when_the_default_user_needs_no_password():
    with Server(bind=BIND, requirepass="pw") as server, server.client() as r:
        expect_accepted(server, "pw")
        asks(r, ("AUTH pw", "OK"), ("ACL SETUSER default nopass", "OK"))
        expect_denied(server)
        ask(r, "CONFIG SET protected-mode no", "OK")
        with server.client(host=REMOTE) as client:
            ask(client, "PING", "PONG")


@pytest.mark.quoin_only
def test_the_sentinel_port_refuses_other_machines_like_the_data_port():
    builds_cluster()  # With companions, the node would have other members.
    port = free_port()
    with Server(bind=BIND, sentinel_port=port) as server, server.client() as r:
        with Client(port, host=REMOTE) as client:
            is_error(client.read(), "DENIED …")
        ask(r, "CONFIG SET requirepass pw", "OK")
        with Client(port, host=REMOTE) as client:
            asks(client, ("PING", "PONG"), ("SENTINEL FAILOVER mymaster", E("NOPERM …")))
        ask(r, "CONFIG SET sentinel-password watch", "OK")
        with Client(port, host=REMOTE) as client:
            asks(client, ("AUTH watch", "OK"), ("SENTINEL FAILOVER mymaster", E("NOGOODSLAVE …")))


@pytest.mark.quoin_only
def test_http_serves_other_machines_only_the_probes_until_there_is_a_password():
    with WebServer(bind=BIND, enable_debug_command="local") as server, server.client() as r:
        port = server.http_port
        for response in (post(port, b"PING", host=REMOTE), get(port, "/metrics", host=REMOTE),
                         post(port, b"PING", host=REMOTE, auth=("default", "any")),
                         post(port, b"PING", {"Host": "localhost"}, host=REMOTE)):
            assert response.status == 403 and b"protected mode" in response.body, response
        same(get(port, "/health", host=REMOTE).status, 200)
        same(resp(port, ("PING",), ("DEBUG", "SLEEP", 0)), [b"PONG", b"OK"])
        ask(r, "CONFIG SET requirepass pw", "OK")
        pong, debug = resp(port, ("PING",), ("DEBUG", "SLEEP", 0), host=REMOTE, auth=("", "pw"))
        same(pong, b"PONG")
        is_error(debug, "ERR DEBUG command not allowed…")


@pytest.mark.quoin_only
def test_sqs_serves_other_machines_only_when_there_is_a_password():
    with SqsServer(bind=BIND) as server, server.client() as r, server.sqs(host=REMOTE) as sqs:
        ask(r, "ACCESSKEY CREATE default id secret", [b"id", b"secret"])
        for sqs.key in (("any", "key"), ("id", "secret")):
            error = sqs.error("ListQueues")
            assert error.code == "AccessDenied" and "protected mode" in error.message, error
        ask(r, "CONFIG SET requirepass pw", "OK")
        same(sqs("ListQueues"), {})


@pytest.mark.quoin_only
def test_the_stored_default_user_counts_after_a_restart():
    with Server(bind=BIND) as server:
        expect_denied(server)
        with server.client() as r:
            ask(r, "ACL SETUSER default >pw", "OK")
        for hard in (True, False):
            expect_accepted(server.restart(hard=hard), "pw")


@pytest.fixture(scope="module", autouse=True)
def remote_address():
    subprocess.run([find("ip"), "link", "set", "lo", "up"], check=True)
    subprocess.run([find("ip"), "address", "add", REMOTE + "/32", "dev", "lo"], check=True)
