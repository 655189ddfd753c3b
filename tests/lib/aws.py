"""What the clients of all services on aws-port share: signatures, the connection, and servers that
have the port. sqs.py, dynamo.py and s3.py begin with examples."""

import collections
import contextlib
import hashlib
import hmac
import http.client
import time
import urllib.parse

from cluster import Cluster
from quoin import Server, StartFailed, ask, free_port, wait_for

ACCOUNT = "000000000000"
JSON_TYPE = "application/x-amz-json-1.0"
SECONDS = 60
APP_KEY = ("app", "a/secret+of=app")

Request = collections.namedtuple("Request", "method target headers body")
Response = collections.namedtuple("Response", "status headers body")


def encode_query(parameters):
    return urllib.parse.urlencode(parameters, quote_via=urllib.parse.quote)


def sign(request, key, at=None, service="sqs", expires=None, unsigned=()):
    """The request with Signature V4. key: (id, secret); at: seconds since 1970. With `expires`, the
    signature is in the query. All headers are signed, except those of `unsigned`."""
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(at))
    scope = f"{stamp[:8]}/us-east-1/{service}/aws4_request"
    headers = {**request.headers, **({} if expires else {"X-Amz-Date": stamp})}
    signed = sorted((name.lower(), " ".join(value.split())) for name, value in headers.items()
                    if name not in unsigned)
    names = ";".join(name for name, _ in signed)
    path, _, query = request.target.partition("?")
    parameters = urllib.parse.parse_qsl(query, keep_blank_values=True)
    if expires:
        parameters += {"X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Date": stamp,
                       "X-Amz-Credential": f"{key[0]}/{scope}", "X-Amz-Expires": str(expires),
                       "X-Amz-SignedHeaders": names}.items()
    payload = hashlib.sha256(request.body).hexdigest()
    if service == "s3":
        payload = "UNSIGNED-PAYLOAD" if expires else headers.get("x-amz-content-sha256", payload)
    canonical = "\n".join([request.method, path if service == "s3" else urllib.parse.quote(path),
                           encode_query(sorted(parameters)),
                           "".join(f"{name}:{value}\n" for name, value in signed), names, payload])
    text = f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    digest = f"AWS4{key[1]}".encode()
    for part in (*scope.split("/"), text):
        digest = hmac.digest(digest, part.encode(), "sha256")
    if expires:
        query = encode_query([*parameters, ("X-Amz-Signature", digest.hex())])
        return request._replace(target=f"{path}?{query}")
    headers["Authorization"] = (f"AWS4-HMAC-SHA256 Credential={key[0]}/{scope}, "
                                f"SignedHeaders={names}, Signature={digest.hex()}")
    return request._replace(headers=headers)


class AwsClient:
    """One connection, which is opened again when needed. key: (id, secret), or None for requests
    without a signature; tls: an SSLContext. A service adds request, result_of and Error."""

    def __init__(self, port, key=None, host="127.0.0.1", tls=None):
        self.key, self.host = key, f"{host}:{port}"
        self.connection = (http.client.HTTPSConnection(host, port, timeout=SECONDS, context=tls)
                           if tls else http.client.HTTPConnection(host, port, timeout=SECONDS))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.connection.close()

    def __call__(self, action, **members):
        """The result, or an Error. The member `invocation` becomes amz-sdk-invocation-id."""
        return self.result_of(self.exchange(self.request(action, **members)))

    def error(self, action, **members):
        """The Error of a request that must fail."""
        response = self.exchange(self.request(action, **members))
        assert response.status != 200, response.body
        return self.Error(response)

    def send(self, request):
        try:
            self.connection.request(request.method, request.target, request.body or None,
                                    request.headers)
        except BaseException:
            self.close()
            raise

    def receive(self):
        try:
            response = self.connection.getresponse()
            return Response(response.status, response.headers, response.read())
        except BaseException:
            self.close()
            raise

    def exchange(self, request):
        self.send(request)
        return self.receive()


class AwsServer(Server):
    """A Server with aws-port. It keeps this port when it restarts."""

    def __init__(self, *words, **directives):
        self.may_change_port = "aws_port" not in directives
        super().__init__(*words, **{"aws_port": free_port(), **directives})

    def start(self, wait=True):
        may_change_port, self.may_change_port = self.may_change_port, False
        try:
            return super().start(wait)
        except StartFailed as failure:
            if not may_change_port or "aws-port: cannot listen" not in failure.output:
                raise
        self.directives["aws-port"] = free_port()  # another program has taken the port meanwhile
        return super().start(wait)


class AwsCluster(Cluster):
    """Nodes that each have aws-port."""

    def make(self, number, listed, **directives):
        return super().make(number, listed, aws_port=free_port(), **directives)


@contextlib.contextmanager
def protected(kind, rule):
    """Yields an AwsServer of this kind that needs APP_KEY, and the environment for SDKs."""
    with kind(requirepass="pw") as server:
        with server.client() as r:
            ask(r, "AUTH pw", "OK")
            ask(r, f"ACL SETUSER app on {rule} ~*", "OK")
            ask(r, ["ACCESSKEY", "CREATE", "app", *APP_KEY], [part.encode() for part in APP_KEY])
        yield server, {"AWS_ACCESS_KEY_ID": APP_KEY[0], "AWS_SECRET_ACCESS_KEY": APP_KEY[1],
                       "AWS_REGION": "eu-west-1", "AWS_DEFAULT_REGION": "eu-west-1",
                       "AWS_PAGER": "",
                       "NO_PROXY": "127.0.0.1", "ENDPOINT": f"http://127.0.0.1:{port_of(server)}"}


def retried(client, action, **members):
    """Repeats the call after status 503, as an SDK does."""
    request = client.request(action, **members)
    return client.result_of(
        wait_for(lambda: (one := client.exchange(request)).status != 503 and one, 60, action))


def port_of(server):
    return int(server.directives["aws-port"])
