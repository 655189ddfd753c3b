#!/usr/bin/python3
"""The promises and warnings of README.md and the guides that no other test covers.

printed_examples_test.py runs the examples as they are printed.

Runs under Debian's own Python, for which python3-redis is installed.
"""

import os
import re
import shlex
import shutil
import socket
import subprocess
import tempfile

import pytest
import redis

import readme
from cluster import Cluster
from options import ROOT
from programs import Background
from quoin import E, Server, ask, asks, free_port, program, same, wait_for


def shell(script, directory=None, given="", **environment):
    return subprocess.run(["sh", "-ec", script], cwd=directory, input=given, text=True, timeout=60,
                          capture_output=True, env={**os.environ, **environment}, check=False)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def log_of_a_start(path):
    """Starts a server with a configuration file, writes a key, and returns the log."""
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        log = os.path.join(directory, "log")
        with Background(program("quoin"), path, "--port", port, "--dir", f"{directory}/data",
                        "--bind", "127.0.0.1", "--daemonize", "no", "--pidfile", "",
                        "--logfile", log), redis.Redis(port=port) as db:
            wait_for(lambda: is_listening(port), 30, "the start")
            assert db.set("k", "v")
            with open(log, encoding="utf-8") as file:
                return file.read()


def test_a_redis_conf_works_and_the_log_warns_of_its_weaker_durability():
    warning = "a power failure can lose acknowledged writes"
    assert warning not in log_of_a_start(os.path.join(ROOT, "conf/quoin.conf"))
    with tempfile.NamedTemporaryFile("w") as file:
        file.write("appendonly no\nappendfsync everysec\nactivedefrag yes\n")
        file.flush()
        log = log_of_a_start(file.name)
    assert warning in log and "activedefrag" in log, log


def test_keys_are_copied_from_redis_and_a_wrong_password_is_an_error():
    with Server(target="redis", requirepass="old") as old, Server(requirepass="new") as new, \
            redis.Redis(port=old.port, password="old") as source, \
            redis.Redis(port=new.port, password="new") as target:
        source.mset({f"key '{number}\"": number for number in range(250)})
        line = readme.example("--scan |", source=("-p 6379", f"-p {old.port}"),
                              target=(" 7000 ", f" {new.port} "))
        with_password = line.replace(" keys", " auth new keys")
        assert shell(line, REDISCLI_AUTH="old").returncode != 0
        assert shell(with_password).returncode != 0
        same(shell(with_password, REDISCLI_AUTH="old").returncode, 0)
        same((target.dbsize(), target.get("key '7\"")), (250, b"7"))


def test_the_certificates_of_the_example_serve_clients_and_nodes():
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        for words in ("-out ca.crt", "-out quoin.csr", "-out quoin.crt"):
            same(shell(readme.example(words), directory).returncode, 0)
        server = readme.example("--tls-port", port=("6379", port), line=("\\\n", ""), end=("&", ""))
        client = readme.example("--key quoin.key ping", command=(" ping", ""))
        words = [f"{directory}/{word}" if word.endswith((".crt", ".key")) else word
                 for word in shlex.split(server)[1:]]
        with Background(program("quoin"), *words, "--dir", f"{directory}/data"):
            wait_for(lambda: is_listening(port), 30, "the start")
            same(shell(f"{client} -p {port}", directory, "SET k v\n").stdout, "OK\n")
        with Cluster(3, tls_cluster="yes", tls_cert_file=f"{directory}/quoin.crt",
                     tls_key_file=f"{directory}/quoin.key",
                     tls_ca_cert_file=f"{directory}/ca.crt", cluster_enabled="yes") as nodes:
            same(nodes.on_leader("SET", "k", "v"), b"OK")


def test_nodes_with_host_names_open_their_client_port_when_all_are_running():
    with Cluster(3, start=False, cluster_enabled="yes") as nodes:
        for number in nodes.formed:
            listed = nodes.listed(nodes.formed).replace("127.0.0.1", "localhost")
            nodes.make(number, nodes.formed, cluster=listed)
        nodes[1].start(wait=False)
        nodes[2].start(wait=False)
        wait_for(lambda: is_listening(nodes.peer_port(1)) and is_listening(nodes.peer_port(2)), 30)
        assert not is_listening(nodes.port(1))
        nodes[3].start(wait=False)
        nodes.wait_for_answers(1, 2, 3)
        same(nodes.on_leader("SET", "k", "v"), b"OK")
        assert "localhost" in str(nodes.ask_leader("RAFT", "MEMBERS"))


@pytest.mark.single_node("The node is a member of a cluster")
def test_a_single_node_is_a_member_with_the_address_that_it_announces():
    with Server(cluster_secret="secret", cluster_announce_ip="127.0.0.2") as server, \
            server.client() as client:
        assert "127.0.0.2" in str(client("RAFT", "MEMBERS"))


def test_a_cluster_is_restored_from_the_directories_of_all_nodes_but_not_of_one():
    with Cluster(3, forward_timeout=500) as nodes:
        same(nodes.on_leader("SET", "k", "saved"), b"OK")
        nodes.stop()
        for number in nodes.formed:
            shutil.copytree(nodes[number].data, nodes[number].data + ".copy")
            shutil.rmtree(nodes[number].data)
            os.rename(nodes[number].data + ".copy", nodes[number].data)
        nodes.start(1)
        with nodes[1].client() as client:
            asks(client, ("PING", "PONG"), ("GET k", E("CLUSTERDOWN…")))
        nodes.start(2, 3)
        same(nodes.on_leader("GET", "k"), b"saved")


def test_the_data_port_is_no_sentinel_and_reports_version_7_2(r, server):
    ask(r, "SENTINEL get-master-addr-by-name mymaster", E("ERR unknown command…"))
    assert server.info("server")["redis_version"].startswith("7.2.")


def test_several_shards_execute_the_default_pipeline_of_redis_py():
    with Server(shards=8) as server, redis.Redis(port=server.port) as db:
        assert db.pipeline().set("a", 1).set("b", 2).mget("a", "b").execute()[2] == [b"1", b"2"]


def test_a_follower_loads_a_value_again_after_each_write():
    with Cluster(3) as nodes, nodes.stable_leaders():
        follower = nodes[nodes.leader() % 3 + 1]
        with follower.client() as client:
            ask(client, "READONLY", "OK")
            for count in (1, 2, 3):
                asks(client, (("RPUSH", "l", *range(5000)), 5000 * count), ("LINDEX l 7", b"7"))
                assert int(follower.info("stats")["cold_loads"]) >= count


def test_info_has_each_field_of_the_table_for_monitoring():
    rows = re.findall(r"^\| (raft|persistence|memory|stats) \| ([^|]*) \|", readme.text(), re.M)
    assert len(rows) > 10, rows
    with Cluster(3, cluster_enabled="yes") as nodes, \
            nodes.stable_leaders(), nodes[nodes.leader()].client() as client:
        for section, fields in rows:
            info = client("INFO", section).decode()
            for field in re.findall(r"`([^`]+)`", fields):
                pattern = re.sub("[NM]", r"\\d+", field).replace(":", ":.*")
                assert re.search(rf"\b{pattern}", info), f"INFO {section} lacks {field}"
