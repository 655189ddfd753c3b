"""The frame of quoin-admin: arguments, exit codes, logins and TLS; and its subcommand status."""

import os
import socket
import threading

import pytest

from admin import admin, admin_json, url
from certificates import Certificates
from cluster import Cluster
from quoin import Server, ask, free_port, same, wait_for


def test_each_subcommand_has_a_help():
    lines = admin("--help", code=0).stdout.split("\n\n")[1].splitlines()
    names = [line.split()[0] for line in lines]
    assert {"status", "inspect"} <= set(names), names
    for name in names:
        text = admin(name, "--help", code=0).stdout
        assert text.startswith(f"usage: quoin-admin {name}") and "--json" in text, text


def test_wrong_arguments_are_named_and_end_with_2():
    assert "usage" in admin(code=2).stderr
    assert "not a subcommand" in admin("stat", code=2).stderr
    for words, text in [(["inspect"], "DIR is missing"),
                        (["inspect", "a", "b"], "unexpected argument 'b'"),
                        (["status", "--what"], "--what is not an option"),
                        (["status", "--quiet=1"], "takes no value"),
                        (["status", "--quiet", "--quiet"], "given twice"),
                        (["status", "--timeout=0"], "--timeout must be"),
                        (["status", "-p", "secret"], "password is -a"),
                        (["status", "--cacert", "x"], "rediss://"),
                        (["status", "-u", "http://secret@x"], "-u must have the form"),
                        (["status", "-u", "redis://secret%2@x"], "-u must have the form"),
                        (["status", "-u", "redis://x:65536"], "-u must have the form"),
                        (["status", "-u", f"redis://127.0.0.1:{free_port()}"], "refused")]:
        error = admin_json(*words, code=2)["error"]
        assert text in error and "secret" not in error, (words, error)
    assert "needs a value" in admin("status", "-u", code=2).stderr


def test_bytes_that_are_no_reply_end_with_2():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        def answer(reply):
            with listener.accept()[0] as connection:
                connection.recv(1000)
                connection.sendall(reply)
        for reply in (b"HTTP/1.1 400\r\n", b"\r\n", b"*1\r\n" * 100, b"$9223372036854775807\r\n",
                      b"*9223372036854775807\r\n:1\r\n", b":x\r\n", b""):
            thread = threading.Thread(target=answer, args=(reply,))
            thread.start()
            admin("status", "-u", f"redis://127.0.0.1:{listener.getsockname()[1]}", code=2)
            thread.join()


@pytest.mark.first
def test_a_user_logs_in_and_needs_permissions():
    with Server() as server:
        with server.client() as client:
            ask(client, "ACL SETUSER ops on >p@ss:% +observe|health", "OK")
            ask(client, "ACL SETUSER app on >word +get", "OK")
            ask(client, "CONFIG SET requirepass main", "OK")
        assert "NOAUTH" in admin("status", "-u", url(server), code=2).stderr
        assert "REDISCLI_AUTH" in admin("status", "-u", url(server), code=2).stderr
        assert "REDISCLI_AUTH" in admin("status", "--help", code=0).stdout
        assert "WRONGPASS" in admin("status", "-u", url(server, "ops:no@"), code=2).stderr
        assert "NOPERM" in admin("status", "-u", url(server, "app:word@"), code=2).stderr
        admin("-p", server.port, "--user", "ops", "status", "--pass", "p@ss:%", code=0)
        for login in ("main@", ":main@", "ops:p%40ss:%25@"):
            admin("status", "-u", url(server, login) + "/0", code=0)
        admin("status", "-u", url(server), code=0, env={**os.environ, "REDISCLI_AUTH": "main"})


def test_tls_verifies_the_authority_and_the_name():
    with Certificates() as files:
        files.make("server")
        files.make("client")
        files.make_authority("other")
        port = free_port()
        with Server(tls_port=port, tls_cert_file=files["server.crt"],
                    tls_key_file=files["server.key"], tls_ca_cert_file=files["ca.crt"]):
            status = ("status", "-u", f"rediss://127.0.0.1:{port}")
            own = ("--cert", files["client.crt"], "--key", files["client.key"])
            trust = ("--cacert", files["ca.crt"])
            admin(*status, *own, *trust, "--sni", "server", code=0)
            admin(*status, *own, "--insecure", code=0)
            admin(*status, *trust, "--sni", "server", code=2)
            wait_for(lambda: "see --cert" in admin(*status, *trust, "--sni", "server").stderr)
            wait_for(lambda: "rediss" in admin("status", "-u", f"redis://127.0.0.1:{port}").stderr)
            assert "mismatch" in admin(*status, *own, *trust, code=2).stderr
            assert "was refused" in admin(*status, *own, "--cacert", files["other.crt"], "--sni",
                                          "server", code=2).stderr


def test_status_shows_the_members_and_ends_with_1_if_one_is_missing():
    with Cluster(3, shards=2, cluster_enabled="yes") as nodes:
        words = ("status", "-u", url(nodes[1]))
        wait_for(lambda: admin(*words).returncode == 0, what="a healthy cluster")
        status = admin_json(*words, code=None)
        same([(member["node"], member["address"], member["role"]) for member in status["members"]],
             [(number, nodes.address(number), "voter") for number in (1, 2, 3)])
        same([shard["shard"] for shard in status["shards"]], [0, 1])
        nodes[3].kill()
        wait_for(lambda: "node 3 is not reachable" in admin_json(*words, code=None)["problems"])
        wait_for(lambda: "link to node 3 has failed: cannot connect" in admin(*words).stdout)
        wait_for(lambda: admin(*words, "--ready").stdout.endswith("\nready\n"))
        nodes[2].kill()
        wait_for(lambda: "no majority" in admin(*words, code=1).stdout)
