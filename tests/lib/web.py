"""The HTTP port of a server under test.

    with WebServer(requirepass="secret") as server:
        assert get(server.http_port, "/ready").status == 200
        assert resp(server.http_port, ("SET", "k", "v"), ("GET", "k"),
                    auth=("default", "secret")) == [b"OK", b"v"]

A node of a cluster gets its port with the directive http-port and free_port().
"""

import base64
import collections
import http.client

from cluster import Cluster
from quoin import Server, StartFailed, free_port, wait_for
from resp import Client, Error, encode

RESP_TYPE = "application/x-resp"
SECONDS = 60

Response = collections.namedtuple("Response", "status headers body")


class WebServer(Server):
    """A Server with http-port. It keeps this port when it restarts."""

    def __init__(self, *words, **directives):
        self.http_port = directives.pop("http_port", None) or free_port()
        self.may_change_port = True
        super().__init__(*words, **directives)

    @property
    def url(self):
        scheme = "https" if self.directives.get("http-tls") == "yes" else "http"
        return f"{scheme}://127.0.0.1:{self.http_port}"

    def command(self, port):
        return super().command(port) + ["--http-port", str(self.http_port)]

    def start(self, wait=True):
        may_change_port, self.may_change_port = self.may_change_port, False
        try:
            return super().start(wait)
        except StartFailed as failure:
            if not may_change_port or "http-port: cannot listen" not in failure.output:
                raise
        self.http_port = free_port()  # another test has taken the port meanwhile
        return super().start(wait)


class WebCluster(Cluster):
    """Nodes that each have http-port."""

    def make(self, number, listed, **directives):
        return super().make(number, listed, http_port=free_port(), **directives)

    def http_port(self, number):
        return self[number].directives["http-port"]

    def url(self, number):
        return f"http://127.0.0.1:{self.http_port(number)}"

    def execute(self, *commands):
        """Executes commands with any keys, through /resp. None of them may fail."""
        replies = resp(self.http_port(self.running()[0]), *commands)
        assert not any(isinstance(reply, Error) for reply in replies), replies


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def request(port, method, path, body=None, headers=None, auth=None, host="127.0.0.1", tls=None):
    """One request on a connection of its own. auth: (user, password); tls: an SSLContext."""
    headers = {**(headers or {}), **({"Authorization": basic(*auth)} if auth else {})}
    connection = (http.client.HTTPSConnection(host, port, timeout=SECONDS, context=tls) if tls
                  else http.client.HTTPConnection(host, port, timeout=SECONDS))
    try:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())
    finally:
        connection.close()


def get(port, path, **how):
    return request(port, "GET", path, **how)


def try_get(port, path, **how):
    """Like get, but None while nothing listens on the port."""
    try:
        return get(port, path, **how)
    except ConnectionError:
        return None


def wait_until_ready(port, **how):
    wait_for(lambda: (response := try_get(port, "/ready", **how)) and response.status == 200,
             SECONDS, "a ready node")


def post(port, body, headers=None, **how):
    """Sends bytes to /resp, and returns the Response."""
    headers = {"Content-Type": RESP_TYPE, **(headers or {})}
    return request(port, "POST", "/resp", body, headers, **how)


def resp(port, *commands, **how):
    """Executes commands, each a tuple of words, and returns their replies."""
    response = post(port, b"".join(encode(*command) for command in commands), **how)
    assert response.status == 200, response
    return replies_of(response.body)


class Recording(Client):
    """Reads replies from bytes instead of a socket."""

    def __init__(self, data):
        self.buffer, self.at = bytearray(data), 0

    def _more(self):
        raise AssertionError(f"an incomplete reply: {bytes(self.buffer[-100:])}")


def replies_of(body):
    recording, replies = Recording(body), []
    while recording.at < len(recording.buffer):
        replies.append(recording.read())
    return replies
