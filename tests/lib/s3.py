"""A client of S3, with Python's standard library only.

    with S3Server() as server, server.s3(key=("id", "secret")) as s3:
        bucket = s3.create("photos")
        bucket.put("a/b", b"bytes", {"If-None-Match": "*"}, invocation="any text")
        assert bucket.get("a/b") == b"bytes" and bucket.keys(prefix="a/") == ["a/b"]
        assert bucket.error("GET", "other").code == "NoSuchKey"
        assert texts(bucket("GET", query={"location": ""}), "LocationConstraint") == [""]

S3Cluster is a cluster whose nodes each have the port: nodes.s3(2) is a client of node 2.
"""

import hashlib
import urllib.parse
from xml.etree import ElementTree

from aws import AwsClient, AwsCluster, AwsServer, Request, encode_query, port_of, sign

MIB, PIECE = 1 << 20, 256 << 10


def elements(response, name):
    """All elements with this name in the XML of a response."""
    return [one for one in ElementTree.fromstring(response.body).iter()
            if one.tag.rpartition("}")[2] == name]


def texts(response, name):
    return [one.text or "" for one in elements(response, name)]


class S3Error(Exception):
    """.code is None if the response has no body."""

    def __init__(self, response):
        self.status, self.response = response.status, response
        is_xml = response.body.startswith(b"<")
        self.code, self.message = ([texts(response, name)[0] for name in ("Code", "Message")]
                                   if is_xml else (None, response.body.decode()))
        super().__init__(f"{self.status} {self.code}: {self.message}")


class S3(AwsClient):
    Error = S3Error

    def request(self, method, path="", body=b"", headers=(), query=(), invocation=None):
        """path: "bucket" or "bucket/key"."""
        headers = {"Host": self.host, "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
                   **({"amz-sdk-invocation-id": invocation} if invocation else {}), **dict(headers)}
        target = "/" + urllib.parse.quote(path) + (f"?{encode_query(dict(query))}" if query else "")
        request = Request(method, target, headers, body)
        return sign(request, self.key, service="s3") if self.key else request

    def __call__(self, *arguments, **options):
        """Returns the Response, or raises S3Error from status 400 on."""
        return self.result_of(self.exchange(self.request(*arguments, **options)))

    def error(self, *arguments, **options):
        response = self.exchange(self.request(*arguments, **options))
        assert response.status >= 400, response
        return S3Error(response)

    @staticmethod
    def result_of(response):
        if response.status >= 400:
            raise S3Error(response)
        return response

    def create(self, name):
        self("PUT", name)
        return Bucket(self, name)


class Bucket:
    """Calls take a key instead of a path."""

    def __init__(self, s3, name):
        self.s3, self.name = s3, name

    def path(self, key):
        return f"{self.name}/{key}" if key else self.name

    def __call__(self, method, key="", *arguments, **options):
        return self.s3(method, self.path(key), *arguments, **options)

    def error(self, method, key="", *arguments, **options):
        return self.s3.error(method, self.path(key), *arguments, **options)

    def put(self, key, body=b"", headers=(), **options):
        return self("PUT", key, body, headers, **options)

    def get(self, key, headers=()):
        return self("GET", key, headers=headers).body

    def pages(self, **query):
        """Yields the responses of ListObjectsV2. A '_' in a name stands for '-'."""
        query = {"list-type": 2, **{name.replace("_", "-"): one for name, one in query.items()}}
        while True:
            yield (page := self("GET", query=query))
            if not (tokens := texts(page, "NextContinuationToken")):
                return
            query["continuation-token"] = tokens[0]

    def keys(self, **query):
        return [key for page in self.pages(**query) for key in texts(page, "Key")]

    def begin_upload(self, key, headers=()):
        response = self("POST", key, headers=headers, query={"uploads": ""})
        return Upload(self, key, texts(response, "UploadId")[0])


class Upload:
    """A multipart upload. .etags has those of its parts, by their numbers."""

    def __init__(self, bucket, key, upload_id):
        self.bucket, self.key, self.id, self.etags = bucket, key, upload_id, {}

    def __call__(self, method, *arguments, query=(), **options):
        return self.bucket(method, self.key, *arguments, **options,
                           query={"uploadId": self.id, **dict(query)})

    def put(self, number, body, headers=(), **options):
        response = self("PUT", body, headers, query={"partNumber": number}, **options)
        self.etags[number] = response.headers["ETag"] or texts(response, "ETag")[0]
        return response

    def complete(self, numbers=None, headers=(), **options):
        parts = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{self.etags[number]}</ETag>"
                        "</Part>" for number in numbers or sorted(self.etags))
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        return self("POST", body, headers, **options)


class S3Server(AwsServer):
    def s3(self, **how):
        return client_of(self, **how)


class S3Cluster(AwsCluster):
    def s3(self, number, **how):
        return client_of(self[number], **how)


def client_of(server, **how):
    """A client of any Server with the directive aws-port."""
    return S3(port_of(server), **how)
