"""prometheus-redis-exporter finds the same metrics as with Redis, and they are true."""

import re
import urllib.error
import urllib.request

import pytest

from programs import Background
from quoin import REFERENCE, Server, free_port, same, wait_for


class Exporter(Background):
    """Returns the metrics when it is called: name with labels -> value."""

    def __init__(self, server):
        address = f"127.0.0.1:{free_port()}"
        self.url = f"http://{address}/metrics"
        super().__init__("prometheus-redis-exporter", "-redis.addr",
                         f"redis://127.0.0.1:{server.port}", "-web.listen-address", address,
                         "-check-single-keys", "item", "-check-single-streams", "log",
                         "-export-client-list")

    def __call__(self):
        try:
            with urllib.request.urlopen(self.url, timeout=10) as answer:
                text = answer.read().decode()
        except urllib.error.URLError:
            return None
        lines = re.findall(r"^(redis_\S+|redis_[^{]+\{.*\}) (\S+)$", text, re.MULTILINE)
        return {name: float(value) for name, value in lines}


def use(server):
    with server.client() as client:
        for number in range(100):
            client("SET", f"k{number}", number)
            client("GET", f"k{number}")
        client("SET", "item", "7", "EX", 100)
        client("GET", "none")
        client("XADD", "log", "*", "a", 1)
        client("XGROUP", "CREATE", "log", "workers", "0")
        client("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", "log", ">")
        client("EVAL", "return 1", 0)
        client("LPUSH", "item", 1)
        if server.companions:  # INFO keyspace shows the writes of other connections a moment later.
            server.companions.wait_until_applied(client)


def read_metrics(server):
    use(server)
    with Exporter(server) as exporter:
        return wait_for(exporter, what="the metrics")


def kinds(metrics):
    """The names without labels."""
    return {name.split("{")[0] for name in metrics}


def test_metrics_have_the_values_of_the_server(server, r):
    metrics = read_metrics(server)
    info = server.info()
    expected = {
        "redis_up": 1,
        'redis_exporter_last_scrape_error{err=""}': 0,
        'redis_db_keys{db="db0"}': 102,
        'redis_db_keys_expiring{db="db0"}': 1,
        'redis_key_value{db="db0",key="item"}': 7,
        'redis_stream_length{db="db0",stream="log"}': 1,
        'redis_stream_group_messages_pending{db="db0",group="workers",stream="log"}': 1,
        'redis_commands_total{cmd="set"}': 101,
        'redis_commands_failed_calls_total{cmd="lpush"}': 1,
        "redis_keyspace_misses_total": 1,
        "redis_config_maxclients": int(info["maxclients"])}
    same({name: metrics.get(name) for name in expected}, expected)
    same([1e6 < metrics[name] < 1e9 for name in
          ("redis_memory_used_bytes", "redis_memory_used_rss_bytes")], [True, True])
    same(any(f'process_id="{info["process_id"]}"' in name and 'role="master"' in name
             for name in metrics), True)


@pytest.mark.quoin_only
def test_no_metric_of_the_reference_is_missing(server, r):
    with Server(target=REFERENCE) as reference:
        same(kinds(read_metrics(reference)) - kinds(read_metrics(server)), set())
