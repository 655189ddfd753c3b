#!/usr/bin/env python3
"""protected-mode: clients of other machines are refused while the user default needs no password.

Runs in a network namespace that ends with this process. Its only interface is loopback, with a
second address that stands for another machine.
"""

import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))

INSIDE = "QUOIN_TEST_INSIDE_NAMESPACE"
if INSIDE not in os.environ:
    os.environ[INSIDE] = "1"
    os.execvp("unshare", ["unshare", "--net", "--map-root-user", sys.executable] + sys.argv)

from quoin import (E, Server, ask, asks, builds_cluster, free_port, is_error,  # noqa: E402
                   main, same, test)
from resp import Client  # noqa: E402
from sqs import SqsServer  # noqa: E402
from web import WebServer, get, post, resp  # noqa: E402

REMOTE = "192.0.2.1"
BIND = ["127.0.0.1", REMOTE]


def expect_denied(server):
    with server.client(host=REMOTE) as client:
        is_error(client.read(), "DENIED …")


def expect_accepted(server, login):
    with server.client(host=REMOTE) as client:
        asks(client, ("PING", E("NOAUTH …")), ("AUTH " + login, "OK"), ("PING", "PONG"))


@test
def a_server_without_a_default_user_accepts_other_machines(_):
    with Server("--user", "default", "off", "--user", "admin", "on", ">pw", "+@all",
                bind=BIND) as server:
        expect_accepted(server, "admin pw")


@test
def requirepass_does_not_count_when_the_default_user_needs_no_password(_):
    with Server(bind=BIND, requirepass="pw") as server, server.client() as r:
        expect_accepted(server, "pw")
        asks(r, ("AUTH pw", "OK"), ("ACL SETUSER default nopass", "OK"))
        expect_denied(server)
        ask(r, "CONFIG SET protected-mode no", "OK")
        with server.client(host=REMOTE) as client:
            ask(client, "PING", "PONG")


@test(only="quoin")
def the_sentinel_port_refuses_other_machines_like_the_data_port(_):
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


@test(only="quoin")
def http_serves_other_machines_only_the_probes_until_there_is_a_password(_):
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


@test(only="quoin")
def sqs_serves_other_machines_only_when_there_is_a_password(_):
    with SqsServer(bind=BIND) as server, server.client() as r, server.sqs(host=REMOTE) as sqs:
        ask(r, "ACCESSKEY CREATE default id secret", [b"id", b"secret"])
        for sqs.key in (("any", "key"), ("id", "secret")):
            error = sqs.error("ListQueues")
            assert error.code == "AccessDenied" and "protected mode" in error.message, error
        ask(r, "CONFIG SET requirepass pw", "OK")
        same(sqs("ListQueues"), {})


@test(only="quoin")
def the_stored_default_user_counts_after_a_restart(_):
    with Server(bind=BIND) as server:
        expect_denied(server)
        with server.client() as r:
            ask(r, "ACL SETUSER default >pw", "OK")
        for hard in (True, False):
            expect_accepted(server.restart(hard=hard), "pw")


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", REMOTE + "/32", "dev", "lo"], check=True)
    main()
