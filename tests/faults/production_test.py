"""Dangers that a running cluster does not show by errors: health must name each of them."""

import os
import shutil

import pytest

from admin import admin, admin_json, url
from certificates import Certificates, name_of_server
from cluster import Cluster
from following import FakeMaster, encoded, follow, full_sync
from observing import PATIENCE, codes, observe, wait_for_finding, wait_for_health
from quoin import Server, ask, free_port, same, wait_for
from resp import Client
from exposition import scrape


def wait_for_end(server, code):
    wait_for_health(server, lambda health: all(node["state"] == "up" for node in health["nodes"])
                    and code not in dict(codes(health)), f"the end of {code}")


def problem(health, code):
    return next(finding["problem"] for finding in health["findings"] if finding["code"] == code)


def test_other_passwords_and_settings_of_a_node_are_found_and_scraped():
    with Cluster(3, start=False) as nodes:
        nodes[1].directives["http-port"] = free_port()
        for number, rules in ((1, ">x >y ~a ~b"), (2, ">y >x ~a ~b"), (3, ">x >y ~b ~a")):
            nodes[number].words += ["--user", "ops", "on", *rules.split()]
        nodes[2].directives["maxmemory"] = "1gb"
        nodes[3].directives["notify-keyspace-events"] = "KEA"
        nodes.start_all()
        health = wait_for_finding(nodes[1], "settings-differ", 3)
        same(problem(health, "settings-differ"),
             "node 3 differs from node 1 in notify-keyspace-events")
        with nodes[2].client() as client:
            ask(client, "CONFIG SET notify-keyspace-events KEA", "OK")
            ask(client, "ACL SETUSER app on >word", "OK")
            wait_for_end(nodes[1], "settings-differ")
            wait_for_end(nodes[1], "users-differ")
            ask(client, "CONFIG SET requirepass forgotten", "OK")
            same(wait_for_finding(nodes[1], "users-differ", 2)["verdict"], "warning")
            series = ("quoin_finding_severity", ("code", "users-differ"), ("node", "2"))
            wait_for(lambda: scrape(nodes[1]).get(series) == 1, PATIENCE, "the metric")
            ask(client, ("CONFIG", "SET", "requirepass", ""), "OK")
        wait_for_end(nodes[1], "users-differ")


def test_the_users_do_not_differ_while_the_cluster_secret_is_replaced():
    old, new = "o" * 40, "n" * 40
    with Cluster(2, start=False) as nodes:
        nodes[1].directives.update({"cluster-secret": old, "cluster-secret-other": new})
        nodes[2].directives.update({"cluster-secret": new, "cluster-secret-other": old})
        nodes.start_all()
        wait_for_end(nodes[1], "users-differ")


def test_a_backup_is_missed_and_becomes_overdue():
    with Server() as server, server.client() as client:
        same(wait_for_finding(server, "no-backup", None)["verdict"], "ok")
        admin_json("backup", "-u", url(server), os.path.join(server.directory, "backup"))
        wait_for_end(server, "no-backup")
        ask(client, "CONFIG SET backup-age-max 1", "OK")
        same(wait_for_finding(server, "backup-overdue", None)["verdict"], "warning")
        ask(client, "CONFIG SET backup-age-max 0", "OK")
        wait_for_end(server, "backup-overdue")


def test_an_import_with_a_working_link_can_be_stuck():
    """The master sends a transaction without an end."""
    def is_stuck():
        master.send(encoded("INCR n"))
        return ("import-stuck", None) in codes(observe(server, "HEALTH"))

    with FakeMaster(full_sync()) as master, Server(shards=2, repl_timeout=5) as server:
        follow(server, master)
        master.send(encoded("MULTI"))
        wait_for(is_stuck, PATIENCE, "the finding")
        master.send(encoded("EXEC"))
        wait_for(lambda: not is_stuck(), PATIENCE, "its end")
        assert f"import from 127.0.0.1:{master.port}: following" in \
            admin("status", "-u", url(server)).stdout


# --- Certificates ---


@pytest.fixture
def files():
    with Certificates() as files:
        for name in ("first", "second"):
            files.make(name)
        install(files, "first")
        yield files


def install(files, name, suffixes=("crt", "key")):
    for suffix in suffixes:
        shutil.copy(files[f"{name}.{suffix}"], files[f"used.{suffix}"])


def with_tls(files):
    return dict(tls_port=free_port(), tls_cert_file=files["used.crt"],
                tls_key_file=files["used.key"], tls_ca_cert_file=files["ca.crt"])


def presented(server, files):
    with Client(server.directives["tls-port"], tls=files.context("first")) as client:
        return name_of_server(client)


@pytest.mark.parametrize("kind, reason", [("half", "tls-key-file"), ("expired", "has expired"),
                                          ("server", "also clientAuth"),
                                          ("foreign", "other nodes would refuse it")])
def test_changed_certificates_are_loaded_unless_they_are_bad(files, kind, reason):
    files.make_authority("other")
    files.make(kind, authority="other" if kind == "foreign" else "ca",
               extension="extendedKeyUsage=serverAuth" if kind == "server" else None,
               days=(-2, -1) if kind == "expired" else (0, 2))
    with Cluster(1, tls_cluster="yes", **with_tls(files)) as nodes:
        install(files, kind, ["crt"] if kind == "half" else ["crt", "key"])
        wait_for_finding(nodes[1], "certificate-refused", 1)
        wait_for(lambda: reason in str(observe(nodes[1], "EVENTS")), PATIENCE, "the reason")
        same(presented(nodes[1], files), "first")
        install(files, "second")
        wait_for_end(nodes[1], "certificate-refused")
        same(presented(nodes[1], files), "second")


def test_a_renewed_certificate_without_the_names_is_refused(files):
    directives = with_tls(files)
    files.make("used", extension="subjectAltName=DNS:db")
    with Server(**directives) as server:
        install(files, "second")
        wait_for(lambda: "no subjectAltName" in server.log(), PATIENCE, "the refusal")
        same(presented(server, files), "used")


def test_a_certificate_is_near_its_end_in_the_last_fifth_of_its_life(files):
    with Server(**with_tls(files)) as server, server.client() as client:
        for days, verdict in (((-3, 1), "ok"), ((-5, 1), "warning"), ((-5, -1), "critical")):
            files.make("used", days=days)
            ask(client, ("CONFIG", "SET", "tls-cert-file", files["used.crt"]), "OK")
            same(observe(server, "HEALTH")["verdict"], verdict)


# --- quoin-admin check ---


def failed_items(*words, code=1):
    return [item["name"] for item in admin_json("check", *words, code=code)["items"]
            if item["result"] == "failed"]


def test_check_names_each_risk_until_it_is_removed_or_skipped(files):
    with Server(appendfsync="no", maxmemory_policy="allkeys-lru",
                enable_debug_command="yes") as server:
        same(failed_items("-p", server.port),
             ["hosts", "durability", "eviction", "backup", "passwords", "client-tls", "node-tls",
              "debug", "audit", "metrics"])
        assert "none of the items" in admin("check", "--skip", "host", code=2).stderr
    with Server(appendfsync="always", enable_debug_command="no", tls_cluster="yes",
                http_port=free_port(), http_tls="yes", tls_auth_clients="no",
                audit_log=files["audit"],
                **with_tls(files)) as server, server.client() as client:
        ask(client, "CONFIG SET requirepass word port 0", "OK")
        way = ("-h", "127.0.0.1", "-p", server.directives["tls-port"], "-a", "word", "--tls",
               "--insecure")
        admin(*way, "backup", os.path.join(server.directory, "backup"), code=0)
        wait_for(lambda: failed_items(*way) == ["hosts"], PATIENCE, "the time of the backup")
        same(failed_items(*way, "--skip", "hosts", code=0), [])
