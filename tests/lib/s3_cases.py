"""Lists of cases for the tests of S3, and independent checksums. A failure shows all cases that
differ."""

import base64
import contextlib
import hashlib
import zlib
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from aws import Response
from s3 import S3Error, client_of, texts

DENIED, NOT_IMPLEMENTED, FAILED = "403 AccessDenied", "501 NotImplemented", "412 PreconditionFailed"
BAD_ARGUMENT, BAD_REQUEST, BAD_XML = "400 InvalidArgument", "400 InvalidRequest", "400 MalformedXML"
NO_KEY, NO_BUCKET, NO_UPLOAD = "404 NoSuchKey", "404 NoSuchBucket", "404 NoSuchUpload"


@contextlib.contextmanager
def client_of_shared(server):
    """Yields a client, and deletes all buckets afterwards."""
    with client_of(server) as s3:
        yield s3
        for name in texts(s3("GET"), "Name"):
            while keys := texts(s3("GET", name), "Key"):
                s3("POST", name, deletion(keys), query={"delete": ""})
            s3("DELETE", name)


def outcome(response):
    """The status, or for an error with a body "status code"."""
    if response.status < 400 or not response.body:
        return response.status
    return f"{response.status} {S3Error(response).code}"


def check(function, cases):
    """cases: (argument, result). A Response or an S3Error counts as its outcome."""
    wrong = []
    for argument, expected in cases:
        try:
            found = function(argument)
        except S3Error as error:
            found = error.response
        if (outcome(found) if isinstance(found, Response) else found) != expected:
            wrong.append(f"{argument!r:.300}\n  found {found!r:.500}\n  expected {expected!r:.300}")
    assert not wrong, "\n".join(wrong)


def check_requests(client, cases):
    """The arguments are "METHOD path?query", or a tuple of this text, the headers and the body."""
    def send(case):
        line, headers, body = (*case, b"")[:3] if isinstance(case, tuple) else (case, {}, b"")
        method, _, target = line.partition(" ")
        path, _, query = target.partition("?")
        return client(method, path, body, headers,
                      [one.partition("=")[::2] for one in query.split("&") if one])
    check(send, cases)


def check_headers(response, expected):
    """None: the header is missing."""
    found = {name: response.headers[name] for name in expected}
    assert found == expected, f"found {found}, expected {expected}"


def xml(root, content):
    """content: a text, or a dict of elements. A list repeats its element."""
    def element(name, value):
        if isinstance(value, list):
            return "".join(element(name, one) for one in value)
        inner = ("".join(element(*pair) for pair in value.items()) if isinstance(value, dict) else
                 escape(str(value)))
        return f"<{name}>{inner}</{name}>"
    return element(root, content).encode()


def tree(response):
    """The content of the root, in the form that xml() takes."""
    def content(element):
        children = {}
        for child in element:
            children.setdefault(child.tag.rpartition("}")[2], []).append(content(child))
        return {name: many if len(many) > 1 else many[0]
                for name, many in children.items()} or element.text or ""
    return content(ElementTree.fromstring(response.body))


def tagging(tags):
    return xml("Tagging", {"TagSet": {"Tag": [{"Key": key, "Value": text} for key, text in tags]}})


def deletion(keys, **more):
    return xml("Delete", {"Object": [{"Key": key} for key in keys], **more})


def etag(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


def reflected_crc(polynomial, size):
    """By the definition, bit by bit. It is too slow for megabytes."""
    def compute(data):
        value = ones = (1 << 8 * size) - 1
        for byte in data:
            value ^= byte
            for _ in range(8):
                value = value >> 1 ^ polynomial * (value & 1)
        return (value ^ ones).to_bytes(size, "big")
    return compute


DIGESTS = {"CRC32": lambda data: zlib.crc32(data).to_bytes(4, "big"),
           "CRC32C": reflected_crc(0x82F63B78, 4),
           "CRC64NVME": reflected_crc(0x9A6C9329AC4BC9B5, 8),
           "SHA1": lambda data: hashlib.sha1(data).digest(),
           "SHA256": lambda data: hashlib.sha256(data).digest()}


def checksum(algorithm, data):
    return base64.b64encode(DIGESTS[algorithm](data)).decode()


def checksum_header(algorithm, data):
    return {f"x-amz-checksum-{algorithm.lower()}": checksum(algorithm, data)}
