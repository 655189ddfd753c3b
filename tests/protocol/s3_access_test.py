"""Who may use buckets, how requests are signed and framed, their retries, and the command S3."""

import base64
import contextlib
import hashlib
import hmac
import http.client
import re
import socket
import time
import urllib.parse

import pytest

from aws import Request, Response, port_of, sign
from encryption import KEY, key_command
from quoin import E, Server, StartFailed, ask, free_port, refuse_writes, same, wait_for
from s3 import MIB, PIECE, Bucket, S3Server, client_of, texts
from s3_cases import (BAD_REQUEST, DENIED, FAILED, NO_BUCKET, NO_KEY, check, check_headers,
                      check_requests, checksum, client_of_shared, deletion, outcome)

pytestmark = pytest.mark.quoin_only

MISMATCH, INCOMPLETE = "403 SignatureDoesNotMatch", "400 IncompleteBody"


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port(), s3_domains="s3.test")


@pytest.fixture
def s3(server, r):
    """It signs as a user who may do everything with buckets."""
    with client_of_shared(server) as client:
        client.key = new_user(r, "owner", "+@s3", "~bucket:*")
        yield client


def new_user(r, name, *rules):
    """Returns the access key of the user."""
    r("ACL", "DELUSER", name)
    ask(r, ["ACL", "SETUSER", name, "on", *rules], "OK")
    return tuple(part.decode() for part in r("ACCESSKEY", "CREATE", name))


def plain(s3, method, target, body=b"", headers=()):
    return Request(method, target, {"Host": s3.host, **dict(headers)}, body)


@contextlib.contextmanager
def sent_head(server, request):
    """Yields a socket on which the request lacks its body."""
    with socket.create_connection(("127.0.0.1", port_of(server)), timeout=60) as connection:
        lines = "".join(f"{name}: {value}\r\n" for name, value in request.headers.items())
        connection.sendall(f"{request.method} {request.target} HTTP/1.1\r\n{lines}\r\n".encode())
        yield connection


def response_of(connection):
    with http.client.HTTPResponse(connection) as response:
        response.begin()
        return Response(response.status, response.headers, response.read())


# ---- signatures ----

def test_a_signature_covers_the_path_the_query_and_the_headers_of_amazon(s3):
    s3.create("bucket").put("a=b c")
    path = "/bucket/a%3Db%20c"
    good = s3.request("GET", "bucket/a=b c")

    def signed(seconds=0):
        return sign(plain(s3, "GET", path), s3.key, time.time() + seconds, "s3")

    def changed(name, value):
        return good._replace(headers={**good.headers, name: value})
    check(s3.exchange, [
        (good, 200), (good._replace(target="/bucket/a=b%20c"), 200), (signed(-800), 200),
        (sign(plain(s3, "GET", "/bucket/a=b%20c"), s3.key, service="s3"), 200),
        (good._replace(target="/bucket/other"), MISMATCH),
        (good._replace(method="DELETE"), MISMATCH),
        (good._replace(target=f"{path}?tagging"), MISMATCH), (changed("x-amz-meta-a", "b"), DENIED),
        (changed("x-amz-content-sha256", "UNSIGNED-PAYLOAD"), MISMATCH),
        (changed("Authorization", good.headers["Authorization"].replace("aws4_", "aws5_")),
         "400 AuthorizationHeaderMalformed"),
        (signed(-1000), "403 RequestTimeTooSkewed"), (signed(1000), "403 RequestTimeTooSkewed"),
        (sign(plain(s3, "PUT", path, b"x"), s3.key, service="s3"), BAD_REQUEST),
        (s3.request("PUT", "bucket/k", b"a")._replace(body=b"b"), "400 XAmzContentSHA256Mismatch")])


def test_a_url_of_version_4_permits_one_request_until_it_expires(s3):
    bucket = s3.create("bucket")

    def presigned(method, expires=60, age=0, query=""):
        request = plain(s3, method, f"/bucket/k{query}")
        return sign(request, s3.key, time.time() - age, "s3", expires)
    put, get = presigned("PUT", query="?x-amz-meta-a=b"), presigned("GET")
    invalid = "400 AuthorizationQueryParametersError"
    check(s3.exchange, [
        (put._replace(body=b"any"), 200), (get, 200), (get._replace(method="DELETE"), MISMATCH),
        (put._replace(headers={**put.headers, "x-amz-copy-source": "bucket/secret"}), DENIED),
        (presigned("GET", 604800, 604700), 200), (presigned("GET", 604801), invalid),
        (presigned("GET", 60, 62), DENIED), (presigned("GET", 60, -1000), DENIED),
        (get._replace(target=get.target.replace("Expires=60", "Expires=61")), MISMATCH),
        (get._replace(target=get.target.replace("X-Amz-Expires=60&", "")), invalid)])
    check_headers(response := bucket("GET", "k"), {"x-amz-meta-a": "b"})
    same(response.body, b"any")


def test_a_url_of_version_2_permits_one_request_until_it_expires(s3):
    s3.create("bucket")

    def presigned(method, resource="/bucket/k", seconds=60, kind=""):
        end = int(time.time()) + seconds
        digest = hmac.digest(s3.key[1].encode(), f"{method}\n\n{kind}\n{end}\n{resource}".encode(),
                             "sha1")
        query = urllib.parse.urlencode({"AWSAccessKeyId": s3.key[0], "Expires": end,
                                        "Signature": base64.b64encode(digest)})
        return plain(s3, method, resource + ("&" if "?" in resource else "?") + query,
                     headers={"Content-Type": kind} if kind else {})

    def without_slash(request):
        return request._replace(target=request.target.replace("/?", "?"))
    put, get = presigned("PUT", kind="a/b"), presigned("GET")
    expired = presigned("GET", seconds=-2).target
    check(s3.exchange, [
        (put._replace(body=b"any"), 200), (put._replace(headers=get.headers), MISMATCH), (get, 200),
        (put._replace(headers={**put.headers, "x-amz-copy-source": "bucket/secret"}), MISMATCH),
        (presigned("GET", "/bucket/k?tagging"), 200), (presigned("GET", seconds=-2), DENIED),
        (get._replace(target=get.target + "&tagging"), MISMATCH),
        (get._replace(target=expired + "&Expires=9999999999"), DENIED),
        (get._replace(target=get.target + "&Expires=9999999999"), MISMATCH),
        (without_slash(presigned("GET", "/bucket/")), 200),
        (without_slash(presigned("GET", "/bucket/k/")), MISMATCH),
        (get._replace(target=get.target.removeprefix("/bucket"),
                      headers={"Host": "bucket.s3.test"}), 200)])


def test_a_parameter_has_one_value_and_binds_the_body_like_its_header(s3):
    s3.create("bucket")

    def put(query, body=b"any", headers=()):
        request = sign(plain(s3, "PUT", f"/bucket/k?{query}"), s3.key, time.time(), "s3", 60)
        return request._replace(body=body, headers={**request.headers, **dict(headers)})
    sha256 = "X-Amz-Content-Sha256=" + hashlib.sha256(b"any").hexdigest()
    md5 = urllib.parse.urlencode({"content-md5": base64.b64encode(hashlib.md5(b"any").digest())})
    invalid = "400 InvalidArgument"
    check(s3.exchange, [
        (put(sha256), 200), (put(md5), 200), (put(md5, b"other"), "400 BadDigest"),
        (put(sha256, b"other", {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}), invalid),
        (put("x-amz-meta-a=1&x-amz-meta-a=2"), invalid), (put("x-amz-meta-a%3A=1"), invalid),
        (put("x-amz-meta-a=1%0Ax-amz-tagging%3At"), invalid),
        (put("&".join(f"x-{number}=" for number in range(256))), invalid)])


def test_xml_that_would_stall_the_server_is_refused(s3):
    s3.create("bucket")

    def delete(attributes, elements=""):
        body = f"<Delete {attributes}><Object><Key>k</Key></Object>{elements}</Delete>"
        return s3("POST", "bucket", body.encode(), query={"delete": ""})
    check(delete, [('xmlns="a"', 200), (f'a="{">" * 17000}"', "400 MalformedXML"),
                   (" ".join(f'a{number}=""' for number in range(50)), "400 MalformedXML")])


def test_a_name_below_s3_domains_addresses_a_bucket(r, s3):
    s3("PUT", headers={"Host": "a.b.s3.test"})
    s3("PUT", "x/y", b"1", {"Host": "a.b.s3.test:80"})
    same(texts(s3("GET", headers={"Host": "a.b.s3.test"}), "Key"), ["x/y"])
    for host in ("s3.test", "a.b.other.test", "a.b-s3.test"):
        same(s3("GET", "a.b/x/y", headers={"Host": host}).body, b"1")
    ask(r, ["CONFIG", "SET", "s3-domains", "s3.test other.test"], "OK")
    same(s3("GET", "x/y", headers={"Host": "a.b.other.test"}).body, b"1")


# ---- bodies ----

SIGNED = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
FORMS = (SIGNED, f"{SIGNED}-TRAILER", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")


def chunked(s3, form, chunks, size_error=0, summed=None):
    """A PUT of bucket/k. summed: the bytes of the checksum in its trailer."""
    data, has_trailer = b"".join(chunks), form != SIGNED
    request = s3.request("PUT", "bucket/k", headers={
        "x-amz-content-sha256": form, "Content-Encoding": "aws-chunked, gzip",
        "x-amz-decoded-content-length": str(len(data) + size_error),
        **({"x-amz-trailer": "x-amz-checksum-crc32"} if has_trailer else {})})
    scope, previous = re.search(r"/(.*?),.*Signature=(.*)",
                                request.headers["Authorization"]).groups()
    key = f"AWS4{s3.key[1]}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")

    def signature(kind, *contents):
        nonlocal previous
        lines = [f"AWS4-HMAC-SHA256-{kind}", request.headers["X-Amz-Date"], scope, previous,
                 *(hashlib.sha256(content).hexdigest() for content in contents)]
        previous = hmac.digest(key, "\n".join(lines).encode(), "sha256").hex()
        return previous
    body, is_signed = b"", form.startswith(SIGNED)
    for chunk in (*chunks, b""):
        extension = f";chunk-signature={signature('PAYLOAD', b'', chunk)}" if is_signed else ""
        body += f"{len(chunk):x}{extension}\r\n".encode() + (chunk and chunk + b"\r\n")
    if has_trailer:
        trailer = f"x-amz-checksum-crc32:{checksum('CRC32', summed or data)}".encode()
        body += trailer + b"\r\n"
        if is_signed:
            digits = signature("TRAILER", trailer + b"\n")
            body += f"x-amz-trailer-signature:{digits}\r\n".encode()
    return request._replace(body=body + b"\r\n")


def with_wrong_signature(request, number):
    at = [found.end() for found in re.finditer(rb"signature[=:]", request.body)][number]
    return request._replace(body=request.body[:at] + b"0" * 64 + request.body[at + 64:])


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("size", [3, MIB])
def test_the_framing_aws_chunked_is_verified_and_removed(s3, form, size):
    bucket, chunks = s3.create("bucket"), [b"a" * size, b"b" * 9]
    good = chunked(s3, form, chunks)
    cases = [(chunked(s3, form, chunks, size_error), INCOMPLETE) for size_error in (1, -1)]
    cases.append((good._replace(body=good.body[:good.body.index(b"bbbbbbbbb")]), INCOMPLETE))
    if form != SIGNED:
        cases += [(chunked(s3, form, chunks, summed=b"other"), "400 BadDigest"),
                  (good._replace(body=good.body.partition(b"x-amz-checksum")[0]),
                   "400 MalformedTrailerError")]
    cases += [(with_wrong_signature(good, number), MISMATCH)
              for number in range(1, good.body.count(b"signature"))]
    check(s3.exchange, cases)
    same(bucket.keys(), [])
    for request in (good, good._replace(body=iter([good.body[:2], good.body[2:]]))):
        same(outcome(s3.exchange(request)), 200)
        check_headers(response := bucket("GET", "k"), {"Content-Encoding": "gzip"})
        same(response.body, b"".join(chunks))
        bucket("DELETE", "k")


def test_a_short_body_stores_nothing(server, s3):
    bucket = s3.create("bucket")
    request = s3.request("PUT", "bucket/k", headers={"x-amz-content-sha256": "UNSIGNED-PAYLOAD",
                                                     "Content-Length": str(2 * MIB)})
    with sent_head(server, request) as connection:
        connection.sendall(bytes(2 * MIB - 1))
        connection.shutdown(socket.SHUT_WR)
        same(outcome(response_of(connection)), INCOMPLETE)
    with sent_head(server, s3.request("PUT", "bucket/k")) as connection:
        same(outcome(response_of(connection)), "411 MissingContentLength")
    same(bucket.keys(), [])


def test_only_an_acceptable_request_gets_100_continue(server, r, s3):
    s3.create("bucket")
    own, reader = s3.key, new_user(r, "reader", "+@s3", "%R~bucket:*")

    def ask_to_continue(case):
        key, path, size = case
        request = plain(s3, "PUT", path, headers={
            "Expect": "100-continue", "Content-Length": str(size),
            "x-amz-content-sha256": "UNSIGNED-PAYLOAD"})
        with sent_head(server, sign(request, key, service="s3")) as connection:
            is_accepted = connection.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 100"
            return 100 if is_accepted else response_of(connection)
    wrong = own[0], "wrong"
    check(ask_to_continue, [
        ((own, "/bucket/k", 5), 100), ((wrong, "/bucket/k", 5), MISMATCH),
        ((wrong, "/bucket/k", MIB), MISMATCH), ((reader, "/bucket/k", MIB), DENIED),
        ((own, "/other/k", MIB), NO_BUCKET), ((own, "/bucket/k", 5 << 30), 100),
        ((own, "/bucket/k", (5 << 30) + 1), "400 EntityTooLarge")])


# ---- users ----

def test_the_key_patterns_of_the_user_apply_to_buckets_and_objects(server, r, s3):
    for name in ("own", "shared", "other"):
        s3.create(name)
    for path in ("shared/read/k", "shared/write/k", "other/k"):
        s3("PUT", path, b"x")
    key = new_user(r, "limited", "+@s3", "-s3|deletebucket", "~bucket:own", "~bucket:own/*",
                   "%R~bucket:shared/read/*", "%W~bucket:shared/write/*")

    def copy(source, target):
        return f"PUT {target}", {"x-amz-copy-source": source}
    with client_of(server, key=key) as user:
        check_requests(user, [
            ("HEAD own", 200), ("GET own", 200), ("PUT own/k", 200), ("DELETE own", DENIED),
            ("PUT new", DENIED), ("HEAD shared", 403), ("GET shared", DENIED),
            ("GET shared?prefix=read", DENIED), ("GET shared?prefix=read/", 200),
            ("GET shared?prefix=write/", DENIED), ("GET shared/read/k", 200),
            ("GET shared/read/none", NO_KEY), ("PUT shared/read/k", DENIED),
            ("DELETE shared/read/k", DENIED), ("POST shared/read/k?uploads", DENIED),
            ("DELETE shared/read/k?tagging", DENIED), ("GET shared/write/k", DENIED),
            ("PUT shared/write/k", 200), (("PUT shared/write/k", {"If-Match": "*"}), DENIED),
            (("PUT shared/write/x", {"If-None-Match": "*"}), 200), ("GET other/k", DENIED),
            ("GET missing/k", DENIED), (copy("shared/read/k", "shared/write/k"), 200),
            (copy("other/k", "own/k"), DENIED), (copy("own/k", "other/k"), DENIED)])
        same(texts(user("GET"), "Name"), ["own"])
        same(texts(user("POST", "shared", deletion(["read/k", "write/k"]), query={"delete": ""}),
                   "Code"), ["AccessDenied"])
    same(Bucket(s3, "shared").keys(), ["read/k", "write/x"])
    key = new_user(r, "odd", "+@s3", "~bucket:other/*[^k]", "~bucket:own/", "~bucket:own/??")
    with client_of(server, key=key) as user:
        check_requests(user, [("GET other?prefix=a", DENIED), ("GET own", DENIED)])
    with client_of(server, key=new_user(r, "reader", "+@read", "~*")) as user:
        check_requests(user, [("GET other/k", 200), ("PUT other/k", DENIED)])


def test_a_password_ends_anonymous_access_and_the_default_user_can_permit_public_reading():
    with S3Server(requirepass="pw") as server, server.client() as r, server.s3() as s3:
        ask(r, "AUTH pw", "OK")
        key = new_user(r, "admin", "+@all", "~*", ">pw")
        ask(r, "AUTH admin pw", "OK")

        def list_buckets(used_key):
            s3.key = used_key
            return s3("GET")
        check(list_buckets, [(None, DENIED), (("any", "key"), "403 InvalidAccessKeyId"),
                             ((key[0], "wrong"), MISMATCH), (key, 200)])
        with server.s3(key=("any", "key")) as stranger:
            assert stranger.error("GET").message.startswith("The access key does not exist")
        s3.create("site").put("public/k", bytes(MIB + 1))
        s3("PUT", "site/private")
        s3.key = None
        check_requests(s3, [(("GET ", {"Authorization": f"AWS {key[0]}:AAAA"}), BAD_REQUEST)])
        ask(r, "ACL SETUSER default reset on nopass +s3|getobject +s3|headobject +s3|readpiece "
               "%R~bucket:site/public/*", "OK")
        same(s3("GET", "site/public/k").body, bytes(MIB + 1))
        check_requests(s3, [("HEAD site/public/k", 200), ("GET site/private", DENIED),
                            ("GET site?prefix=public/", DENIED), ("PUT site/public/k", DENIED),
                            ("DELETE site/public/k", DENIED), ("GET ", DENIED)])
        check_requests(s3, [(("PUT site/public/k?acl", {"x-amz-acl": "private"}), DENIED),
                            *((f"GET site/public/k?{name}", DENIED)
                              for name in ("tagging", "acl", "retention", "legal-hold"))])
        as_html = "GET site/public/k?response-content-type=text%2Fhtml"
        for s3.key, expected in (None, BAD_REQUEST), (("any", "key"), DENIED), (key, 200):
            check_requests(s3, [(as_html, expected)])


def test_a_user_may_upload_and_download_without_deleting(server, r, s3):
    s3.create("bucket")
    key = new_user(r, "writer", "+@s3", "-s3|deleteobject", "-s3|deleteobjects", "~bucket:bucket/*")
    with client_of(server, key=key) as user:
        user("PUT", "bucket/k", bytes(MIB + 1))
        check_requests(user, [("GET bucket/k", 200), ("DELETE bucket/k", DENIED)])


@pytest.mark.parametrize("rules, sees_tags", [
    (["-s3|gettags"], False), (["-s3|gettags", "(+s3|gettags ~bucket:bucket/other)"], False),
    (["-s3|gettags", "(+s3|gettags %R~bucket:bucket/k)"], True)])
def test_only_a_user_who_may_get_the_tags_sees_or_copies_them(server, r, s3, rules, sees_tags):
    bucket, tags = s3.create("bucket"), {"x-amz-tagging": "a=secret"}
    bucket.put("k", b"body", tags)
    bucket.put("plain")
    upload = bytes.fromhex(bucket.begin_upload("k", tags).id)
    key = new_user(r, "reader", ">pw", "+@s3", "+@transaction", "~bucket:bucket/*", *rules)
    with server.client() as reader:
        ask(reader, "AUTH reader pw", "OK")
        reads = [("S3", action, "bucket/k") for action in ("GETOBJECT", "HEADOBJECT")]
        others = [("S3", "HEADOBJECT", f"bucket/{at}") for at in range(4)]  # in other shards
        replies = (reader.pipeline(*reads)
                   + reader.pipeline(["MULTI"], *reads, *others, ["EXEC"])[-1][:2])
        same([(b"secret" in record, record.endswith(b"body")) for record, _ in replies],
             [(sees_tags, True), (sees_tags, False)] * 2)
        record = reader("S3", "GETUPLOAD", "bucket/k", upload)
        assert record[0] == 1 and b"secret" not in record
    with client_of(server, key=key) as user:
        same(user("GET", "bucket/k").headers["x-amz-tagging-count"], "1" if sees_tags else None)
        source = {"x-amz-copy-source": "bucket/k"}
        check_requests(user, [
            (("PUT bucket/other", source), 200 if sees_tags else DENIED),
            (("PUT bucket/other", {**source, "x-amz-tagging-directive": "REPLACE"}), 200),
            (("PUT bucket/other", {"x-amz-copy-source": "bucket/plain"}), 200)])


def test_a_page_of_another_site_cannot_use_a_server_without_a_password(server, s3):
    s3.create("bucket").put("k")
    page, rebound = {"Origin": "https://evil.test"}, {"Host": "evil.test"}
    cases = [(("POST bucket?delete", page, deletion(["x"])), 200), (("GET bucket/k", rebound), 200),
             (("PUT bucket/x", {**page, **rebound}), 200)]
    with client_of(server) as browser:
        check_requests(browser, [(request, DENIED) for request, _ in cases])
        check_headers(browser("GET", "bucket/k", headers=page),
                      {"Access-Control-Allow-Origin": None})
        check_requests(browser, [(("GET k", {"Host": "bucket.s3.test"}), 200)])
    check_requests(s3, cases)


# ---- retries ----

@pytest.mark.parametrize("size", [1, MIB + 1])
def test_a_retry_gets_the_first_answer_and_changes_nothing(server, s3, size):
    bucket, new = s3.create("bucket"), {"If-None-Match": "*"}
    written = server.total("s3_objects_written")

    def lock(invocation):
        return bucket.put("lock", bytes(size), new, invocation=f"{invocation}{size}")
    check(lock, [("winner", 200), ("loser", FAILED), ("winner", 200)])
    bucket("DELETE", "lock", invocation=f"delete{size}")
    check(lock, [("winner", 200), ("loser", FAILED)])
    same(bucket.keys(), [])
    check(lock, [("next", 200)])
    bucket("DELETE", "lock", invocation=f"delete{size}")
    same((bucket.keys(), server.total("s3_objects_written") - written), (["lock"], 2))
    check_requests(bucket, [(("PUT x", new), 200), (("PUT x", new), FAILED)])
    for path in "lock", "x", "":
        bucket("DELETE", path)
    check(lock, [("winner", 200 if size == 1 else NO_BUCKET), ("new", NO_BUCKET)])


@pytest.mark.parametrize("kind", ["object", "lock", "pinned", "part"])
def test_the_retry_of_a_copy_gets_the_first_answer_whatever_happened_to_its_source(s3, kind):
    bucket = s3.create("bucket")
    first = bucket.put("source", b"1", {"x-amz-checksum-crc32": checksum("CRC32", b"1")})
    upload = bucket.begin_upload("k") if kind == "part" else None
    condition = {"lock": {"If-None-Match": "*"},
                 "pinned": {"x-amz-copy-source-if-match": first.headers["ETag"]}}.get(kind, {})

    def copy(source="source", invocation=kind):
        headers = {"x-amz-copy-source": f"bucket/{source}", **condition}
        return (upload.put(1, b"", headers, invocation=invocation) if upload
                else bucket.put("k", b"", headers, invocation=invocation))
    answer = copy().body
    for body in b"2", bytes(PIECE + 1):
        bucket.put("source", body, {"x-amz-meta-a": "b"})
        same(copy().body, answer)
    bucket("DELETE", "source")
    same(copy().body, answer)
    check(lambda case: copy(*case), [(("source", "new"), NO_KEY), (("other", kind), NO_KEY)])
    if upload:
        upload.complete()
    same(bucket.get("k"), b"1")


def test_a_retry_begins_and_completes_no_second_upload(s3):
    bucket = s3.create("bucket")
    upload, again = (bucket.begin_upload("k", {"amz-sdk-invocation-id": "b"}) for _ in range(2))
    same(upload.id, again.id)
    upload.put(1, b"parts", invocation="p")
    first = upload.complete(headers={"If-None-Match": "*"}, invocation="c").body
    bucket.put("k", b"later")
    same(upload.complete(headers={"If-None-Match": "*"}, invocation="c").body, first)
    late = {"query": {"uploadId": upload.id, "partNumber": 1}, "invocation": "p"}
    same(bucket.error("PUT", "k", b"parts", **late).code, "NoSuchUpload")
    same(bucket.get("k"), b"later")


# ---- the server ----

def test_clients_of_redis_list_and_delete_also_in_transactions_and_scripts(server, r, s3):
    ask(r, ["S3", "CreateBucket", "bucket", "", ""], "OK")
    bucket, deleted = Bucket(s3, "bucket"), server.total("s3_objects_deleted")
    for key in "abc":
        bucket.put(key)
    ask(r, "S3 HeadObject bucket/none", E("S3 NoSuchKey"))
    ask(r, "S3 DeleteObject bucket/a other", "PreconditionFailed")
    same(r.pipeline(["MULTI"], ["SET", "k", "v"], ["S3", "DeleteObject", "bucket/a", ""],
                    ["EXEC"])[-1], [b"OK", b"OK"])
    ask(r, ["EVAL", "redis.call('SET', KEYS[1], 'w') return redis.call(unpack(ARGV))", 1, "k",
            "S3", "DeleteObject", "bucket/b", ""], "OK")
    ask(r, "KEYS *", [b"k"])
    ask(r, "FLUSHALL", "OK")
    same([entry[0] for entry in r("S3", "ListObjects", "bucket", "", "", "", 9)[1]], [b"c"])
    same(server.total("s3_objects_deleted") - deleted, 2)
    assert "cmdstat_s3|deleteobject" in server.info("commandstats")


@pytest.mark.single_node("The memory-only mode")
def test_a_server_that_keeps_its_data_only_in_memory_refuses_buckets():
    with pytest.raises(StartFailed, match="buckets promise durability"):
        S3Server(memory_only="yes")
    with Server(memory_only="yes") as server, server.client() as r:
        assert b"promises durability" in r("S3", "ListBuckets")


@pytest.mark.full
@pytest.mark.modes(shards="soak", follower="soak")
def test_a_full_disk_refuses_new_objects_and_gets_the_room_of_deleted_ones_at_once():
    with S3Server(encryption_key_command=key_command(KEY)) as server, server.s3() as s3:
        bucket, encrypted = s3.create("bucket"), {"x-amz-server-side-encryption": "AES256"}
        check_headers(bucket.put("small", bytes(PIECE), encrypted), encrypted)
        same(texts(bucket("GET", query={"encryption": ""}), "SSEAlgorithm"), ["AES256"])
        bucket.put("large", bytes(PIECE + 1))
        bucket.put("kept")
        check_requests(bucket, [("DELETE small", 204), ("DELETE large", 204)])
        same(server.total("s3_pieces_freed"), 0)
        refuse_writes(server.nodes)  # This may move the leadership.
        wait_for(lambda: sum(int(node.info()["s3_pieces_freed"]) for node in server.nodes) == 3,
                 what="the sweep")
        first, again = (bucket("POST", "", deletion(map(str, range(1000))), query={"delete": ""},
                               invocation="many") for _ in range(2))
        same((again.body, len(texts(first, "Key"))), (first.body, 1000))
        check_requests(bucket, [("PUT k", "503 ServiceUnavailable"), ("GET kept", 200),
                                ("GET ", 200), ("DELETE kept", 204), ("DELETE ", 204)])
