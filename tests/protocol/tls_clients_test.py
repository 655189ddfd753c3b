"""Clients with TLS: certificates, their replacement while the server runs, and redirects."""

import contextlib
import os
import shutil
import socket
import ssl
import subprocess
import time

import pytest

from certificates import Certificates, name_of_server
from cluster import Cluster
from quoin import (Server, StartFailed, ask, free_port, free_ports, is_error, parse_info, same,
                   wait_for)
from resp import Client, ConnectionClosed, Push, encode

pytestmark = pytest.mark.modes(shards="soak")

FILES = None  # the Certificates
UPDATE = "ERR CONFIG SET failed (possibly related to argument '{}') - Unable to update TLS " \
         "configuration: "


@pytest.fixture(scope="module", autouse=True)
def certificates():
    global FILES
    with Certificates() as FILES:
        for name in ("server", "other", "client"):
            FILES.make(name)
        FILES.make_authority("foreign")
        FILES.make("stranger", authority="foreign")
        yield


@pytest.fixture(scope="module")
def shared_directives(mode):
    return directives()


def directives(**more):
    return {"tls_port": free_port(), "tls_cert_file": FILES["server.crt"],
            "tls_key_file": FILES["server.key"], "tls_ca_cert_file": FILES["ca.crt"], **more}


def tls(server, name="client", **how):
    """A client of the TLS port, with the certificate `name`."""
    port = server.directives["tls-port"]
    return Client(port, tls=how.pop("context", None) or FILES.context(name), **how)


def is_refused(server, name="client", **how):
    """With TLS 1.3, a client learns only at its first read that the server refused it."""
    try:
        with tls(server, name, **how) as client:
            client("PING")
            return False
    except (ssl.SSLError, ConnectionClosed, ConnectionError):
        return True


def test_all_kinds_of_clients_work_with_tls(server):
    with tls(server) as client, tls(server, protocol=3) as other, server.client() as plain:
        ask(client, "SET a 1", "OK")
        ask(plain, "GET a", b"1")
        same(other("HGETALL", "none"), [])
        ask(other, "SUBSCRIBE news", Push([b"subscribe", b"news", 1]))
        ask(client, "PUBLISH news hello", 1)
        same(other.read(), Push([b"message", b"news", b"hello"]))
        ask(other, "GET a", b"1")
        ask(plain, "MONITOR", "OK")
        client("GET", "a")
        assert plain.read().endswith(b'"GET" "a"')
        line = client("CLIENT", "LIST", "ID", client("CLIENT", "ID")).decode()
        assert f"laddr=127.0.0.1:{server.directives['tls-port']} " in line, line


def test_large_requests_and_replies_are_complete(server):
    value = bytes(range(256)) * 40000  # 10 MB
    with tls(server) as client:
        ask(client, ("SET", "big", value), "OK")
        assert client("GET", "big") == value
        assert client.pipeline(*[("GET", "big")] * 5) == [value] * 5
        numbers = client.pipeline(*[("INCR", "n") for _ in range(30000)])
        same((numbers[0], numbers[-1], len(numbers)), (1, 30000, 30000))


def test_a_blocked_client_gets_its_element_or_is_forgotten(server):
    with tls(server) as client, server.client() as plain:
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: blocked(plain) == 1)
        ask(plain, "RPUSH queue a", 1)
        same(client.read(), [b"queue", b"a"])
        client.send("BLPOP", "queue", 0)
        wait_for(lambda: blocked(plain) == 1)
        client.close()
        wait_for(lambda: blocked(plain) == 0)


def blocked(client):
    return int(parse_info(client("INFO", "clients"))["blocked_clients"])


def test_killed_clients_receive_the_final_message_of_tls(server):
    with server.client() as plain:
        killed = tls(server)
        ask(plain, ("CLIENT", "KILL", "ID", killed("CLIENT", "ID")), 1)
        # Without TLS's final message, Python would raise an error here.
        killed.socket.suppress_ragged_eofs = False
        same(killed.read_until_closed(), b"")
        before = count_clients(plain)
        polite, rude = tls(server), tls(server)
        same(count_clients(plain), before + 2)
        polite.socket.unwrap()
        polite.close()
        cut_off(rude)
        wait_for(lambda: count_clients(plain) == before)


def cut_off(client):
    """Closes the connection without the final message of TLS."""
    socket.socket(fileno=client.socket.detach()).close()


def count_clients(client):
    return int(parse_info(client("INFO", "clients"))["connected_clients"])


def test_a_request_that_was_cut_off_is_not_executed(server):
    with server.client() as plain:
        client = tls(server)
        client("PING")  # reads what TLS 1.3 sends after the handshake
        client.send_raw(encode("SET", "cut", "1") + encode("SET", "cut", "2")[:-3])
        cut_off(client)
        wait_for(lambda: plain("GET", "cut") is not None)
        same(plain("GET", "cut"), b"1")


def test_output_limits_apply(server):
    with server.client() as plain:
        plain("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0")
        with tls(server, receive_buffer=4096) as client:
            client("SUBSCRIBE", "flood")
            wait_for(lambda: plain("PUBLISH", "flood", "x" * 500000) == 0, what="its end")
        plain("CONFIG", "SET", "client-output-buffer-limit", "pubsub 32mb 8mb 60")


def test_clients_without_tls_are_refused_at_the_tls_port(server):
    with Client(server.directives["tls-port"]) as client:
        client.send("PING")
        try:
            assert client.is_closed()
        except ConnectionError:
            pass  # a reset
    wait_for(lambda: "the other end does not use TLS" in server.log())


def test_clients_with_tls_are_refused_at_the_plain_port(server):
    start = time.monotonic()
    try:
        Client(server.port, tls=FILES.context("client"))
        raise AssertionError("TLS at the plain port")
    except (ssl.SSLError, ConnectionError):
        pass
    assert time.monotonic() - start < 5
    wait_for(lambda: "it uses TLS, but this port does not" in server.log())


def test_tls_auth_clients_decides_whether_a_certificate_is_required(server):
    with server.client() as plain:
        for mode, refused in (("yes", [False, True, True]), ("optional", [False, True, False]),
                              ("no", [False, False, False])):
            ask(plain, f"CONFIG SET tls-auth-clients {mode}", "OK")
            same([is_refused(server, name) for name in ("client", "stranger", None)], refused)
        ask(plain, "CONFIG SET tls-auth-clients yes", "OK")


def test_authorities_can_be_in_a_directory(server):
    os.makedirs(FILES["authorities"], exist_ok=True)  # The modes share the files.
    shutil.copy(FILES["ca.crt"], FILES["authorities/ca.crt"])
    FILES.run("rehash", "authorities")
    with server.client() as plain:
        ask(plain, ("CONFIG", "SET", "tls-ca-cert-file", "", "tls-ca-cert-dir",
                    FILES["authorities"]), "OK")
        same([is_refused(server, name) for name in ("client", "stranger")], [False, True])
        ask(plain, ("CONFIG", "SET", "tls-ca-cert-file", FILES["ca.crt"], "tls-ca-cert-dir", ""),
            "OK")


def test_certificates_are_replaced_while_the_server_runs(server):
    with tls(server) as early, server.client() as plain:
        same(name_of_server(early), "server")
        shutil.copy(FILES["server.crt"], FILES["used.crt"])
        shutil.copy(FILES["server.key"], FILES["used.key"])
        use = ("CONFIG", "SET", "tls-cert-file", FILES["used.crt"], "tls-key-file",
               FILES["used.key"])
        ask(plain, use, "OK")
        shutil.copy(FILES["other.crt"], FILES["used.crt"])
        shutil.copy(FILES["other.key"], FILES["used.key"])
        ask(plain, use[:4], "OK")  # the same path again
        with tls(server) as client:
            same(name_of_server(client), "other")
        ask(early, "PING", "PONG")
        ask(plain, ("CONFIG", "SET", "tls-cert-file", FILES["server.crt"], "tls-key-file",
                    FILES["server.key"]), "OK")


def test_invalid_files_are_refused_and_the_old_ones_stay(server):
    with open(FILES["empty.crt"], "w", encoding="ascii"):
        pass
    with server.client() as plain:
        for name, value, why in (
                ("tls-cert-file", FILES["none.crt"], "No such file or directory"),
                ("tls-cert-file", FILES["empty.crt"], "no start line…"),
                ("tls-key-file", FILES["other.key"], "key values mismatch"),
                ("tls-ca-cert-file", FILES["none.crt"], "No such file or directory"),
                ("tls-dh-params-file", FILES["none.pem"], "No such file or directory"),
                ("tls-ciphers", "nosuch", "no cipher match"),
                ("tls-ciphersuites", "nosuch", "no cipher match")):
            reply = plain("CONFIG", "SET", "maxmemory", "77mb", name, value)
            is_error(reply, UPDATE.format(name) + f"{name} '{value}': {why}")
            assert plain("CONFIG", "GET", name)[1] != value.encode()
        ask(plain, "CONFIG GET maxmemory", [b"maxmemory", b"0"])
        is_error(plain("CONFIG", "SET", "tls-ca-cert-file", ""),
                 UPDATE.format("tls-ca-cert-file") + "TLS needs the authority…")
        is_error(plain("CONFIG", "SET", "tls-protocols", "TLSv1.4"),
                 UPDATE.format("tls-protocols") + "tls-protocols 'TLSv1.4': expected one or…")
    with tls(server) as client:
        same(name_of_server(client), "server")


def test_an_encrypted_key_needs_its_password(server):
    FILES.make("locked", password="open")
    with server.client() as plain:
        use = ("CONFIG", "SET", "tls-cert-file", FILES["locked.crt"], "tls-key-file",
               FILES["locked.key"])
        is_error(plain(*use), UPDATE.format("tls-cert-file") + "tls-key-file '…")
        is_error(plain(*use, "tls-key-file-pass", "wrong"),
                 UPDATE.format("tls-cert-file") + "tls-key-file '…")
        ask(plain, (*use, "tls-key-file-pass", "open"), "OK")
        with tls(server) as client:
            same(name_of_server(client), "locked")
        ask(plain, ("CONFIG", "SET", "tls-cert-file", FILES["server.crt"], "tls-key-file",
                    FILES["server.key"], "tls-key-file-pass", ""), "OK")


def test_protocols_and_ciphers_can_be_chosen(server):
    def used(**how):
        context = FILES.context("client")
        for name, value in how.items():
            setattr(context, name, value)
        with tls(server, context=context) as client:
            return client.socket.version(), client.socket.cipher()[0]
    FILES.run("genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:ffdhe2048", "-out",
              "dh.pem")
    with server.client() as plain:
        same(used()[0], "TLSv1.3")
        ask(plain, ("CONFIG", "SET", "tls-dh-params-file", FILES["dh.pem"]), "OK")
        ask(plain, "CONFIG SET tls-protocols TLSv1.2 tls-ciphers ECDHE-ECDSA-AES128-GCM-SHA256",
            "OK")
        same(used(), ("TLSv1.2", "ECDHE-ECDSA-AES128-GCM-SHA256"))
        ask(plain, "CONFIG SET tls-protocols TLSv1.3 tls-ciphersuites TLS_AES_128_GCM_SHA256", "OK")
        same(used(), ("TLSv1.3", "TLS_AES_128_GCM_SHA256"))
        context = FILES.context("client")
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        assert is_refused(server, context=context)
        ask(plain, ("CONFIG", "SET", "tls-protocols", "", "tls-ciphers", "", "tls-ciphersuites",
                    "", "tls-dh-params-file", ""), "OK")


def test_sessions_are_resumed_unless_caching_is_off(server):
    context = FILES.context("client")

    def resumes():
        with tls(server, context=context) as first:
            first("PING")  # TLS 1.3 sends the ticket after the handshake
            with tls(server, context=context, session=first) as second:
                ask(second, "PING", "PONG")
                return second.socket.session_reused
    with server.client() as plain:
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context.maximum_version = version
            assert resumes(), version
            ask(plain, "CONFIG SET tls-session-caching no", "OK")
            assert not resumes(), version
            ask(plain, "CONFIG SET tls-session-caching yes", "OK")


def test_redis_cli_connects(server):
    for program in filter(shutil.which, ("redis-cli", "valkey-cli")):
        done = subprocess.run([program, "-p", str(server.directives["tls-port"]), "--tls", "--cert",
                               FILES["client.crt"], "--key", FILES["client.key"], "--cacert",
                               FILES["ca.crt"], "PING"], capture_output=True, timeout=20)
        same((program, done.stdout, done.stderr), (program, b"PONG\n", b""))


@pytest.mark.single_node("The node is a member of a cluster")
def test_ports_are_opened_and_closed_at_runtime():
    port, tls_port = free_ports(2)
    with Server(port=port) as server, server.client() as plain:
        same(parse_info(plain("INFO", "server")).get("listener2"), None)
        is_error(plain("CONFIG", "SET", "tls-port", tls_port),
                 UPDATE.format("tls-port") + "TLS needs a certificate and its key…")
        values = directives(tls_port=tls_port)
        words = [str(word) for name, value in values.items()
                 for word in (name.replace("_", "-"), value)]
        ask(plain, ("CONFIG", "SET", *words), "OK")
        server.directives["tls-port"] = tls_port
        with tls(server) as client:
            ask(client, "CONFIG SET port 0", "OK")
            info = parse_info(client("INFO", "server"))
            same(info["tcp_port"], str(tls_port))
            same(info["listener2"], f"name=tls,bind=127.0.0.1,bind=-::1,port={tls_port}")
            assert "listener0" not in info
            try:
                Client(port)
                raise AssertionError("the port is still open")
            except ConnectionRefusedError:
                pass
            is_error(client("CONFIG", "SET", "tls-port", taken_port(server)),
                     "ERR CONFIG SET failed (possibly related to argument 'tls-port') - Unable to "
                     "listen on this port. Check server logs.")
            ask(plain, ("CONFIG", "SET", "port", port, "tls-port", 0), "OK")
            ask(client, "PING", "PONG")
        assert is_refused(server)


@pytest.mark.single_node("The node is a member of a cluster")
def test_a_failed_change_of_the_ports_keeps_the_old_ones():
    FILES.make("lost")
    values = directives(tls_cert_file=FILES["lost.crt"], tls_key_file=FILES["lost.key"])
    with Server(**values) as server, server.client() as plain:
        os.remove(FILES["lost.crt"])
        reply = plain("CONFIG", "SET", "tls-port", 0, "port", taken_port(server))
        is_error(reply, "ERR CONFIG SET failed (possibly related to argument 'port') - Unable to "
                        "listen on this port. Check server logs.")
        with tls(server) as client, server.client() as other:
            same(name_of_server(client), "lost")
            ask(other, "PING", "PONG")


def taken_port(server):
    server.taken = socket.create_server(("127.0.0.1", 0))
    return server.taken.getsockname()[1]


def test_the_settings_are_saved_and_used_after_a_restart():
    path = FILES["quoin.conf"]
    with open(path, "w", encoding="ascii") as file:
        file.write("timeout 0\n")
    port = free_port()
    with Server(port=port, start=False) as server:
        server.file = path
        server.start()
        values = directives()
        words = [str(word) for name, value in values.items()
                 for word in (name.replace("_", "-"), value)]
        with server.client() as plain:
            ask(plain, ("CONFIG", "SET", *words, "tls-auth-clients", "optional"), "OK")
            ask(plain, "CONFIG REWRITE", "OK")
        server.restart()
        with Client(values["tls_port"], tls=FILES.context()) as client:
            ask(client, "CONFIG GET tls-auth-clients", [b"tls-auth-clients", b"optional"])


def test_a_start_with_an_invalid_file_names_it():
    try:
        Server(**directives(tls_key_file=FILES["none.key"]))
        raise AssertionError("started")
    except StartFailed as failure:
        assert f"Cannot start: tls-key-file '{FILES['none.key']}': No such" in failure.output


def test_clients_with_tls_are_redirected_to_tls_ports():
    ports = free_ports(3)
    with Cluster(3, start=False, cluster_enabled="yes") as nodes:
        for number in nodes.formed:
            values = directives(tls_port=ports[number - 1])
            nodes.make(number, nodes.formed, **values)
        nodes.start(*nodes.formed)
        nodes.wait_for_leaders()
        leader = nodes.leader()
        follower = next(number for number in nodes.formed if number != leader)
        with tls(nodes[follower]) as client, Client(nodes.port(follower)) as plain:
            def redirect(connection):
                return connection("GET", "a").split()[2].decode()
            same(redirect(plain), nodes.address(leader))
            wait_for(lambda: all(b":%d@" % port in client("CLUSTER", "NODES") for port in ports),
                     what="the reports of both other nodes")
            same(redirect(client), f"127.0.0.1:{ports[leader - 1]}")
            for connection, expected in ((client, set(ports)),
                                         (plain, {nodes.port(number) for number in nodes.formed})):
                (slots,) = connection("CLUSTER", "SLOTS")
                same({node[1] for node in slots[2:]}, expected)
                lines = connection("CLUSTER", "NODES").decode().splitlines()
                same({int(line.split()[1].split(":")[1].split("@")[0]) for line in lines}, expected)
            (shard,) = client("CLUSTER", "SHARDS")
            found = [dict(zip(node[::2], node[1::2])) for node in shard[3]]
            same({node[b"tls-port"] for node in found}, set(ports))
            same({node[b"port"] for node in found},
                 {nodes.port(number) for number in nodes.formed})
            with tls(nodes[leader]) as other:
                ask(other, "CONFIG SET cluster-announce-tls-port 7777", "OK")
                wait_for(lambda: redirect(client) == "127.0.0.1:7777")


def test_a_node_that_has_just_started_sends_no_client_with_tls_to_a_plain_port():
    ports = free_ports(3)
    with Cluster(3, start=False, cluster_enabled="yes") as nodes:
        for number in nodes.formed:
            nodes.make(number, nodes.formed, **directives(tls_port=ports[number - 1]))
        nodes.start(*nodes.formed)
        nodes.wait_for_leaders()
        follower, absent = (number for number in nodes.formed if number != nodes.leader())
        nodes[absent].kill()
        nodes[follower].kill()
        nodes.start(follower)
        with tls(nodes[follower]) as client:
            def listed_ports():
                reply = client("GET", "a")
                if reply and reply.startswith(b"MOVED"):
                    assert int(reply.split(b":")[1]) in ports, reply
                listed = {node[1] for slots in client("CLUSTER", "SLOTS") for node in slots[2:]}
                assert listed <= set(ports), listed
                return listed
            wait_for(lambda: listed_ports() == set(ports) - {ports[absent - 1]})
            nodes.start(absent)
            wait_for(lambda: listed_ports() == set(ports))


def test_a_cluster_can_use_tls_only_and_replace_its_authority():
    with Cluster(3, start=False, cluster_enabled="yes") as nodes:
        for number in nodes.formed:
            nodes.make(number, nodes.formed, tls_cluster="yes",
                       **directives(tls_port=nodes.port(number)))
            nodes[number].words += ["--port", "0"]
            nodes[number].start(wait=False)
        old, new = FILES.context("client"), FILES.context("stranger", "foreign")
        same(ask_cluster(nodes, old, "SET", "a", "1"), b"OK")
        replace_authority(nodes, old)
        wait_for(lambda: is_linked(nodes.port(1), new), what="the links with new certificates")
        same(ask_cluster(nodes, new, "GET", "a"), b"1")


def ask_cluster(nodes, context, *words):
    """Begins at node 2 and follows redirects until a node executes the request."""
    port = nodes.port(2)
    for _ in range(200):
        try:
            with Client(port, tls=context) as client:
                reply = client(*words)
        except (OSError, ConnectionClosed):
            reply = b"CLUSTERDOWN"
        if reply.startswith(b"MOVED"):
            port = int(reply.split(b":")[1])
        elif not reply.startswith(b"CLUSTERDOWN"):
            return reply
        else:
            time.sleep(0.05)
    raise AssertionError(reply)


def replace_authority(nodes, context):
    """Nodes 2 and 3 load the new files while they run. Node 1 restarts with the new files, so its
    links need them on both ends."""
    words = ["tls-cert-file", FILES["stranger.crt"], "tls-key-file", FILES["stranger.key"],
             "tls-ca-cert-file", FILES["foreign.crt"]]
    for number in (2, 3):
        wait_for(lambda: accepts_clients(nodes.port(number), context))
        with Client(nodes.port(number), tls=context) as client:
            ask(client, ("CONFIG", "SET", *words), "OK")
            is_error(client("CONFIG", "SET", "tls-port", 1),
                     "ERR CONFIG SET failed (possibly related to argument 'tls-port') - the port "
                     "of a cluster member is in the…")
    nodes[1].kill()
    nodes[1].directives.update(zip(words[::2], words[1::2]))
    nodes[1].start(wait=False)


def accepts_clients(port, context):
    """A node listens for clients after it has joined the cluster."""
    try:
        Client(port, tls=context).close()
        return True
    except OSError:
        return False


def is_linked(port, context):
    """Whether the node has all links to the nodes 2 and 3."""
    try:
        with Client(port, tls=context) as client:
            info = parse_info(client("INFO", "raft"))
            return all("linked=4" in info[f"link{number}"] for number in (2, 3))
    except (OSError, ConnectionClosed):
        return False


@pytest.mark.quoin_only
def test_silent_handshakes_do_not_keep_clients_out():
    def is_served():
        with contextlib.suppress(OSError, ConnectionClosed), server.client() as client:
            return client("PING") == b"PONG"
    with Server(**directives(maxclients=10)) as server, server.client() as r, \
            contextlib.ExitStack() as stack:
        for _ in range(12):
            stack.enter_context(Client(server.directives["tls-port"]))
        wait_for(lambda: parse_info(r("INFO", "stats"))["rejected_connections"] != "0")
        wait_for(is_served, what="a place for a client")


def test_silent_handshakes_give_way_before_newer_clients_without_a_login():
    with Server(**directives(maxclients=10, requirepass="secret")) as server, \
            contextlib.ExitStack() as stack:
        silent = [stack.enter_context(Client(server.directives["tls-port"])) for _ in range(11)]
        assert silent[0].is_closed()
        pool = [stack.enter_context(server.client()) for _ in range(5)]
        same([client("AUTH", "secret") for client in reversed(pool)], [b"OK"] * 5)


def test_migrate_is_encrypted_with_tls_cluster():
    large = os.urandom(8 << 20)  # more than the buffers of the sockets
    strange = directives(tls_cert_file=FILES["stranger.crt"], tls_key_file=FILES["stranger.key"])
    with Server(**directives(tls_cluster="yes")) as source, source.client() as r, \
            Server(**directives()) as target, Server(**strange) as stranger:
        def migrate(port):
            return r("MIGRATE", "127.0.0.1", port, "", 0, 60000, "KEYS", "{k}small", "{k}large")
        r("MSET", "{k}small", 1, "{k}large", large)
        is_error(migrate(stranger.directives["tls-port"]), "IOERR…")
        ask(r, "DBSIZE", 2)
        same(migrate(target.directives["tls-port"]), b"OK")
        ask(r, "DBSIZE", 0)
        assert target.client()("MGET", "{k}small", "{k}large") == [b"1", large]
