"""Prometheus scrapes a cluster with the files of conf/prometheus and conf/grafana.

Each node has a small file system of its own, in a mount namespace that ends with this process. So a
disk can become full, and the alerts do not depend on the disk of this machine.
"""

import contextlib
import json
import os
import re
import subprocess
import tempfile
import time
import urllib.parse

import pytest

from admin import admin, url
from cluster import BROKEN, Cluster
from exposition import labels_of, name_of, scrape, scrape_text
from links import APPEND
from options import ROOT
from programs import PROGRAMS, Background, find, run
from quoin import Server, free_port, free_ports, same, shared, wait_for
from web import get

pytestmark = [pytest.mark.quoin_only, pytest.mark.namespaces("mount"),
              pytest.mark.modes(shards="soak")]

SPEED = 60  # a minute of the shipped files is a second here
PATIENCE = 90
SHARDS = 2


def read(*path):
    with open(os.path.join(*path)) as file:
        return file.read()


CONFIGURATION = read(ROOT, "conf/prometheus/prometheus.yml")
RULES = read(ROOT, "conf/prometheus/alerts.yml")
DASHBOARD = json.loads(read(ROOT, "conf/grafana/quoin.json"))


def with_shorter_durations(text):
    """Divides the intervals, the ranges of queries, and the times after `for` by SPEED."""
    def shorten(match):
        return f"{match[1]}{int(match[2]) * {'s': 1000, 'm': 60000}[match[3]] // SPEED}ms"
    return re.sub(r"(interval: |for: |\[)(\d+)([sm])\b", shorten, text)


class Prometheus(Background):
    def __init__(self, folder, targets):
        self.port = free_port()
        configuration = re.sub(r"targets: .*", f"targets: {json.dumps(targets)}", CONFIGURATION)
        for name, text in (("prometheus.yml", configuration), ("alerts.yml", RULES)):
            with open(os.path.join(folder, name), "w") as file:
                file.write(with_shorter_durations(text))
        super().__init__("prometheus", f"--config.file={folder}/prometheus.yml",
                         f"--storage.tsdb.path={folder}/series",
                         f"--web.listen-address=127.0.0.1:{self.port}",
                         "--scrape.discovery-reload-interval=100ms")

    def call(self, path, **arguments):
        """None while Prometheus starts."""
        assert self.process.poll() is None, "Prometheus has ended"
        try:
            response = get(self.port, f"/api/v1/{path}?{urllib.parse.urlencode(arguments)}")
        except ConnectionRefusedError:
            return None
        assert response.status in (200, 503), (arguments, response.body)
        return json.loads(response.body)["data"] if response.status == 200 else None

    def values(self, query):
        result = (self.call("query", query=query) or {}).get("result", [])
        return [float(one["value"][1]) for one in result if one["value"][1] != "NaN"]


class Scene:
    """A cluster, a client that uses it whenever the test waits, and Prometheus."""

    def __init__(self, stack):
        self.folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="quoin-test-"))
        mount(stack, self.folder, "1g")
        self.cluster = stack.enter_context(Cluster(3, has_links=True, start=False, shards=SHARDS,
                                                   flush_bytes="1mb", backup_age_max=0,
                                                   wal_segment_size="1mb", disk_reserve="16mb"))
        self.targets = {}
        for (number, node), port in zip(self.cluster.servers.items(), free_ports(3)):
            node.directives["http-port"] = port
            self.targets[number] = f"127.0.0.1:{port}"
            mount(stack, node.data, "64m")
        self.prometheus = stack.enter_context(Prometheus(self.folder, list(self.targets.values())))
        self.cluster.start_all()

    def send(self, *requests):
        with contextlib.suppress(*BROKEN), self.cluster.client(1, timeout=1) as client:
            client.pipeline(*requests)

    def wait_for(self, find_missing, *requests):
        """Until find_missing returns nothing. The keys a and b are in different shards."""
        deadline = time.monotonic() + PATIENCE
        while missing := find_missing():
            assert time.monotonic() < deadline, missing
            self.send(*requests, ("SET", "a", 1), ("SET", "b", 1))
            time.sleep(0.1)

    def wait_for_alert(self, name, labels="", is_firing=True):
        query = f'ALERTS{{alertname="{name}", alertstate="firing", {labels}}}'
        self.wait_for(lambda: bool(self.prometheus.values(query)) != is_firing
                      and (query, is_firing, self.prometheus.call("alerts")))

    def wait_until_quiet(self):
        """For two minutes of the rules, each scrape has succeeded, and no alert was even pending.
        A stall of the machine only delays this."""
        query = ("(count(min_over_time(up[2s]) == 1 and up offset 2s) == 3) "
                 "unless on () count_over_time(ALERTS[2s])")
        self.wait_for(lambda: not self.prometheus.values(query)
                      and ("no quiet time", self.prometheus.call("alerts")))
        self.wait_for(lambda: [rule for group in self.prometheus.call("rules")["groups"]
                               for rule in group["rules"] if rule["health"] != "ok"])


def mount(stack, path, size):
    os.makedirs(path, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path], check=True)
    stack.callback(subprocess.run, ["umount", "-l", path])


@shared
@contextlib.contextmanager
def shared_scene():
    """Prometheus needs five seconds to find its targets, so the tests share it."""
    with contextlib.ExitStack() as stack:
        yield Scene(stack)


def check_with_promtool(server):
    done = subprocess.run([find("promtool"), "check", "metrics"], input=scrape_text(server),
                          capture_output=True, text=True)
    same((done.returncode, done.stdout + done.stderr), (0, ""))


def test_promtool_accepts_the_metrics_of_leaders_and_followers():
    scene = shared_scene()
    scene.send(("SET", "a", 1), ("GET",))
    for node in scene.cluster.servers.values():
        check_with_promtool(node)


def test_promtool_accepts_the_metrics_of_a_server_whatever_bytes_its_labels_have():
    with Server(http_port=free_port()) as server, server.client() as client:
        client("CONFIG", "RESETSTAT")  # Placing the leaders of a mode may have counted errors.
        client.pipeline(("SET", "a", 1), ("CONFIG", "GET", "port"),
                        *(("EVAL", "return {err=ARGV[1]}", 0, code + b" x")
                          for code in (b"\xff", b"\xfe", b"%FF", b'"\\')))
        check_with_promtool(server)
        same({labels_of(key)["code"] for key in scrape(server) if "code" in labels_of(key)},
             {"%FF", "%FE", "%25FF", r"\"\\"})


def test_each_alert_fires_for_its_series_and_not_for_similar_ones():
    run("promtool", "check", "config", os.path.join(ROOT, "conf/prometheus/prometheus.yml"))
    run("promtool", "test", "rules", "alerts_test.yml")
    same(set(re.findall(r'alertname="(\w+)"', read(PROGRAMS, "alerts_test.yml"))),
         set(re.findall(r"- alert: (\w+)", RULES)))


def test_the_rules_and_the_guide_name_only_metrics_that_exist():
    scene, text = shared_scene(), RULES + read(ROOT, "conf/guide/prometheus.md")
    with Server(http_port=free_port()) as replica, replica.client() as client:
        same(client("REPLICAOF", "127.0.0.1", free_port()), b"OK")
        wait_for(lambda: scrape(replica).get("quoin_slave_priority") == 0, PATIENCE, "a replica")
        wait_for(lambda: "quoin_finding_severity" in map(name_of, scrape(replica)), PATIENCE)
        names = set(map(name_of, scrape(replica)))

    def find_missing():
        names.update(name_of(key) for node in scene.cluster.servers.values()
                     for key in scrape(node))
        return {name for name in re.findall(r"\bquoin_\w+", text)
                if not {name, f"{name}_bucket"} & names}
    scene.wait_for(find_missing, ("SQS", "CreateQueue", "jobs"))


def test_no_alert_fires_on_a_healthy_cluster():
    shared_scene().wait_until_quiet()


def test_each_query_of_the_dashboard_returns_data():
    scene = shared_scene()
    admin("backup", "-u", url(scene.cluster[1]), os.path.join(scene.folder, "backup"), code=0)
    queries = {target["expr"] for panel in DASHBOARD["panels"]
               for target in panel.get("targets", [])}
    queries |= {re.fullmatch(r"label_values\((.*), \w+\)", variable["query"])[1]
                for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"}
    assert len(queries) > 40, queries

    def find_empty():
        for query in list(queries):
            if scene.prometheus.values(query.replace("$job", "quoin").replace("$instance", ".*")
                                       .replace("$__rate_interval", "1m")):
                queries.remove(query)
        return queries
    scene.wait_for(find_empty, ("DEBUG", "RELOAD"), ("GET", "a"), ("GET", "none"), ("GET",),
                   ("SQS", "CreateQueue", "jobs"))


def test_a_follower_that_answers_but_stores_nothing_causes_an_alert():
    scene = shared_scene()
    for other in (1, 2):
        scene.cluster.links.cut_channel(other, 3, APPEND)
        scene.cluster.links.cut_channel(3, other, APPEND)
    scene.wait_for_alert("QuoinFollowerStuck", 'node="3"')
    scene.cluster.links.heal()
    scene.wait_for_alert("QuoinFollowerStuck", is_firing=False)


def test_a_full_disk_causes_an_alert():
    scene = shared_scene()
    path = os.path.join(scene.cluster[2].data, "other")
    with contextlib.suppress(OSError), open(path, "wb", buffering=0) as file:
        while file.write(bytes(1 << 20)):
            pass
    scene.wait_for_alert("QuoinDiskFull", f'instance="{scene.targets[2]}"')
    os.unlink(path)
    scene.wait_for_alert("QuoinDiskFull", is_firing=False)


def test_a_lost_majority_causes_an_alert():
    scene = shared_scene()
    for number in (2, 3):
        scene.cluster.kill(number)
    scene.wait_for_alert("QuoinMajorityLost")
    scene.wait_for_alert("QuoinNodeDown", f'instance="{scene.targets[3]}"')
    scene.cluster.start_all()
    scene.wait_for_alert("QuoinMajorityLost", is_firing=False)
