"""PHP keeps its sessions in the server, with locks; and its client library phpredis."""

import concurrent.futures
import http.cookiejar
import urllib.error
import urllib.request

from programs import Background, balanced_cluster, run
from quoin import free_port, same, wait_for


class Website:
    """A web server of PHP, which processes one request at a time."""

    def __init__(self, server):
        self.url = f"http://127.0.0.1:{free_port()}/"
        settings = {"session.save_handler": "redis",
                    "session.save_path": f'"tcp://127.0.0.1:{server.port}?prefix=web:"',
                    "session.gc_maxlifetime": 1000,
                    "redis.session.locking_enabled": 1,
                    "redis.session.lock_retries": -1,
                    "redis.session.lock_wait_time": 2000}
        options = [word for name, value in settings.items() for word in ("-d", f"{name}={value}")]
        self.process = Background("php", *options, "-S", self.url[7:-1], "php_sessions.php")

    def __enter__(self):
        self.process.__enter__()
        wait_for(self.answers, what="the web server")
        return self

    def __exit__(self, *how):
        self.process.__exit__(*how)

    def answers(self):
        try:
            return Browser()(self)
        except urllib.error.URLError:
            return None


class Browser:
    """Requests the page with the cookie of its session, and returns the text of the page."""

    def __init__(self):
        cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
        self.opener = urllib.request.build_opener(cookies)

    def __call__(self, website, query=""):
        with self.opener.open(website.url + query, timeout=30) as answer:
            return answer.read().decode()


def test_sessions_are_locked_and_shared_by_web_servers(server, r):
    with Website(server) as first, Website(server) as second:
        r("FLUSHALL")
        ann, bob = Browser(), Browser()
        same([ann(first), ann(second), bob(second), ann(first)], ["1", "2", "1", "3"])
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            pages = list(pool.map(lambda number: ann([first, second][number % 2]), range(40)))
        same(sorted(map(int, pages)), list(range(4, 44)))
        server.restart(hard=True)
        same([ann(second), bob(first)], ["44", "2"])
        with server.client() as client:
            keys = client("KEYS", "web:*")
            same((len(keys), client("TTL", keys[0]) > 900), (2, True))
            ann(first, "?leave")
            same((len(client("KEYS", "*")), ann(second)), (1, "1"))


def test_phpredis_works_with_a_server_and_with_a_cluster(server, r):
    with balanced_cluster() as nodes:
        run("php", "php_client.php", server.port, *map(nodes.port, nodes.running()))
