"""Objects of S3: their bytes, headers, conditions, copies, checksums and parts."""

import base64
import email.utils
import hashlib
import random

import pytest

from quoin import free_port, same
from s3 import MIB, PIECE, Upload, texts
from s3_cases import (BAD_ARGUMENT, BAD_REQUEST, BAD_XML, DIGESTS, FAILED, NO_BUCKET, NO_KEY,
                      NO_UPLOAD, NOT_IMPLEMENTED, check, check_headers, check_requests, checksum,
                      checksum_header, client_of_shared, etag, tree, xml)

pytestmark = pytest.mark.quoin_only

DATA = random.Random(1).randbytes(5 * MIB + 9)
PARTS = DATA[:5 * MIB], DATA[5 * MIB:]
BAD_DIGEST, BAD_RANGE, BAD_PART = "400 BadDigest", "416 InvalidRange", "400 InvalidPart"
WITH_CHECKSUM = {"x-amz-checksum-mode": "ENABLED"}


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


@pytest.fixture
def bucket(server):
    with client_of_shared(server) as client:
        yield client.create("bucket")


def test_an_object_of_any_size_comes_back_with_its_md5(bucket):
    for size in (0, 1, 65536, 65537, PIECE, PIECE + 1, MIB, MIB + 1, 5):
        check_headers(bucket.put("k", DATA[:size]), {"ETag": etag(DATA[:size])})
        same(bucket.get("k"), DATA[:size])
        check_headers(bucket("HEAD", "k"), {
            "ETag": etag(DATA[:size]), "Content-Length": str(size), "Accept-Ranges": "bytes",
            "Content-Type": "binary/octet-stream"})
    check_requests(bucket, [("DELETE k", 204), ("DELETE k", 204), ("HEAD k", 404)])
    missing = bucket.error("GET", "k").response
    same(tree(missing), {"Code": "NoSuchKey", "Message": "The specified key does not exist.",
                         "BucketName": "bucket", "Key": "k", "Resource": "/bucket/k",
                         "RequestId": missing.headers["x-amz-request-id"]})


def test_a_key_is_any_text_of_up_to_1024_bytes(bucket):
    keys = sorted(["a//b", "a/../b", "a/", "/", ".", " ", "a+b", "%41", "?#&", "{a}", "é" * 512])
    for key in keys:
        bucket.put(key, key.encode())
    same(([bucket.get(key).decode() for key in keys], bucket.keys()), (keys, keys))
    check(bucket.put, [("é" * 512 + "a", "400 KeyTooLongError"), ("a\0", "400 InvalidURI")])
    check(lambda path: bucket.s3.exchange(bucket.s3.request("GET")._replace(target=path)),
          [("/bucket/a+b", 200), ("/bucket/%ff", "400 InvalidURI"),
           ("/bucket/%", "400 InvalidURI")])


def test_an_object_keeps_its_headers_until_it_is_replaced(bucket):
    headers = {"Content-Type": "text/plain", "Cache-Control": "no-cache", "Content-Language": "de",
               "Content-Encoding": "gzip", "Content-Disposition": "inline", "X-Amz-Meta-A": "B  c",
               "Expires": "Thu, 01 Jan 2099 00:00:00 GMT", "x-amz-meta-empty": ""}
    bucket.put("k", b"x", headers)
    for method in ("GET", "HEAD"):
        check_headers(response := bucket(method, "k"), headers)
        assert "x-amz-meta-a" in response.headers.keys()
    replacing = {"response-content-type": "a/b", "response-cache-control": "c\r\nd: e"}
    same(bucket.error("GET", "k", query=replacing).code, "InvalidRequest")
    bucket.s3.key = ("any", "key")
    check_headers(bucket("GET", "k", query=replacing),
                  {"Content-Type": "a/b", "Content-Language": "de", "d": None})
    check(lambda size: bucket.put("k", b"", {"x-amz-meta-b": "v" * (size - 1)}),
          [(2048, 200), (2049, "400 MetadataTooLarge")])
    check_headers(bucket("GET", "k"), {"x-amz-meta-a": None, "Cache-Control": None})


@pytest.mark.parametrize("size", [10, 70000, MIB + 9])
def test_a_range_selects_bytes_and_an_invalid_one_is_ignored(bucket, size):
    written = bucket.put("k", DATA[:size]).headers["ETag"]

    def read(text, **headers):
        response = bucket("GET", "k", headers={"Range": text, **headers})
        return response.status, response.headers["Content-Range"], response.body

    def part(first, end):
        return 206, f"bytes {first}-{end - 1}/{size}", DATA[first:end]
    whole = 200, None, DATA[:size]
    check(read, [
        ("bytes=0-0", part(0, 1)), ("bytes=3-", part(3, size)), ("bytes=-4", part(size - 4, size)),
        (f"bytes={size - 10}-{size - 8}", part(size - 10, size - 7)),
        (f"bytes={size - 1}-{10 ** 30}", part(size - 1, size)),
        (f"bytes=-{size + 1}", part(0, size)),
        (f"bytes={size // 3}-{size - 5}", part(size // 3, size - 4)),
        (f"bytes={size}-", BAD_RANGE), ("bytes=-0", BAD_RANGE), ("bytes=2-1", whole),
        ("bytes=0-1,3-4", whole), ("lines=0-1", whole)])
    check(lambda version: read("bytes=0-0", **{"If-Range": version}),
          [(written, part(0, 1)), (etag(b""), whole)])
    check_headers(bucket("HEAD", "k", headers={"Range": "bytes=1-2"}), {"Content-Length": "2"})
    check_headers(bucket.error("GET", "k", headers={"Range": f"bytes={size}-"}).response,
                  {"Content-Range": f"bytes */{size}"})


def test_reads_and_the_sources_of_copies_have_conditions(bucket):
    own, other = bucket.put("k", b"x").headers["ETag"], etag(b"y")
    now = bucket("HEAD", "k").headers["Last-Modified"]
    before = email.utils.formatdate(email.utils.parsedate_to_datetime(now).timestamp() - 1,
                                    usegmt=True)
    cases = [({"match": own}, 200), ({"match": "*"}, 200), ({"match": f"{other}, {own}"}, 200),
             ({"match": own.strip('"')}, 200), ({"match": other}, FAILED),
             ({"none-match": own}, 304), ({"none-match": f"W/{own}"}, 304),
             ({"none-match": other}, 200), ({"modified-since": now}, 304),
             ({"modified-since": before}, 200), ({"modified-since": "no date"}, 200),
             ({"unmodified-since": now}, 200), ({"unmodified-since": before}, FAILED),
             ({"match": own, "unmodified-since": before}, 200),
             ({"none-match": own, "modified-since": before}, 304),
             ({"match": other, "none-match": own}, FAILED)]
    for line, prefix, headers, unchanged in (
            ("GET k", "if-", {}, 304),
            ("GET k?attributes", "if-", {"x-amz-object-attributes": "ETag"}, 304),
            ("PUT copy", "x-amz-copy-source-if-", {"x-amz-copy-source": "bucket/k"}, FAILED)):
        check_requests(bucket, [
            ((line, {**headers, **{prefix + name: value for name, value in case.items()}}),
             unchanged if result == 304 else result) for case, result in cases])
    check_headers(bucket("HEAD", "k", headers={"If-None-Match": own}),
                  {"ETag": own, "Last-Modified": now})


def test_writes_and_deletions_have_conditions(bucket):
    new, large = {"If-None-Match": "*"}, DATA[:MIB + 1]
    check_requests(bucket, [
        (("PUT k", {"If-Match": etag(b"")}), NO_KEY), (("PUT k", new, b"1"), 200),
        (("PUT k", new, b"2"), FAILED), (("PUT k", new, large), FAILED),
        (("PUT k", {"If-Match": etag(b"2")}), FAILED),
        (("PUT k", {**new, "x-amz-copy-source": "bucket/k", "x-amz-metadata-directive": "REPLACE"}),
         FAILED),
        (("PUT k", {"If-None-Match": etag(b"2")}), NOT_IMPLEMENTED),
        (("PUT k", {"If-Match": etag(b"1")}, large), 200),
        (("DELETE k", {"If-Match": etag(b"1")}), FAILED), (("DELETE k", new), NOT_IMPLEMENTED),
        (("DELETE k", {"If-Match": etag(large)}), 204), (("DELETE k", {"If-Match": "*"}), NO_KEY)])


def test_an_error_names_its_condition_its_range_or_the_source_of_its_copy(bucket):
    own = bucket.put("k", b"123").headers["ETag"]
    past, copy = "Sat, 01 Jan 2000 00:00:00 GMT", {"x-amz-copy-source": "bucket/k"}
    now, of_source = bucket("HEAD", "k").headers["Last-Modified"], "x-amz-copy-source-"

    def details(case):
        found = tree(bucket.error(case[0], case[1], headers=case[2]).response)
        return [value for name, value in found.items() if name in (
            "Condition", "RangeRequested", "ActualObjectSize", "BucketName", "Key")]
    check(details, [
        *(((method, key, {**more, name: value}), [name, "bucket", "k"])
          for method, key, more, name, value in (
              ("GET", "k", {}, "If-Match", "a"), ("GET", "k", {}, "If-Unmodified-Since", past),
              ("PUT", "k", {}, "If-Match", "a"), ("DELETE", "k", {}, "If-Match", "a"),
              ("PUT", "k", {"If-Match": own}, "If-None-Match", "*"),
              ("PUT", "x", copy, of_source + "If-None-Match", own),
              ("PUT", "x", copy, of_source + "If-Modified-Since", now))),
        (("GET", "k", {"Range": "bytes=3-"}), ["bytes=3-", "3", "bucket", "k"]),
        (("PUT", "x", {"x-amz-copy-source": "bucket/a/b"}), ["bucket", "a/b"]),
        (("PUT", "x", {"x-amz-copy-source": "none/k"}), ["none", "k"]),
        (("PUT", "x", {**copy, "If-Match": own}), ["bucket", "x"])])


def test_a_copy_has_the_bytes_and_either_the_old_or_the_new_attributes(bucket):
    data = DATA[:2 * MIB + 1]
    bucket.s3.create("other").put("a b?", data, {
        "x-amz-meta-a": "old", "Content-Type": "a/old", "x-amz-tagging": "a=1",
        **checksum_header("CRC32", data)})
    new = {"x-amz-copy-source": "/other/a%20b%3F", "x-amz-meta-b": "new", "x-amz-tagging": "a&b"}
    result = tree(bucket.put("k", b"", new))
    same(result, {"ETag": etag(data), "LastModified": texts(bucket("GET"), "LastModified")[0],
                  "ChecksumCRC32": checksum("CRC32", data), "ChecksumType": "FULL_OBJECT"})
    check_headers(bucket("HEAD", "k"), {"x-amz-meta-a": "old", "x-amz-meta-b": None,
                                        "Content-Type": "a/old", "x-amz-tagging-count": "1"})
    bucket.s3("DELETE", "other/a b?")
    bucket.put("k", b"", {**new, "x-amz-copy-source": "bucket/k?versionId=null",
                          "x-amz-metadata-directive": "REPLACE", "x-amz-checksum-algorithm": "SHA1",
                          "x-amz-tagging-directive": "REPLACE"})
    check_headers(response := bucket("GET", "k", headers=WITH_CHECKSUM), {
        "x-amz-meta-a": None, "x-amz-meta-b": "new", "x-amz-tagging-count": "2",
        **checksum_header("SHA1", data)})
    same(response.body, data)
    check(lambda source: bucket.put("k", b"", {"x-amz-copy-source": source}), [
        ("bucket/k", BAD_REQUEST), ("bucket/none", NO_KEY), ("none/k", NO_BUCKET),
        ("bucket", BAD_ARGUMENT), ("bucket/k?versionId=1", BAD_ARGUMENT)])
    check_requests(bucket, [(("PUT x", {"x-amz-copy-source": "bucket/k",
                                        "x-amz-metadata-directive": "a"}), BAD_ARGUMENT)])


# ---- checksums ----

def attributes(bucket, names, headers=()):
    return tree(bucket("GET", "k", headers={"x-amz-object-attributes": names, **dict(headers)},
                       query={"attributes": ""}))


def test_the_crcs_of_the_tests_have_the_check_values_of_the_catalogue():
    same([DIGESTS[name](b"123456789").hex() for name in ("CRC32", "CRC32C", "CRC64NVME")],
         ["cbf43926", "e3069283", "ae8b14860a799888"])


@pytest.mark.parametrize("algorithm", DIGESTS)
def test_a_checksum_is_verified_stored_and_returned(bucket, algorithm):
    data = DATA[:1001]
    header = checksum_header(algorithm, data)
    check_headers(bucket.put("k", data, header), {**header, "x-amz-checksum-type": "FULL_OBJECT"})
    check_requests(bucket, [(("PUT k", header, data[1:]), BAD_DIGEST),
                            (("PUT k", dict.fromkeys(header, "AA=="), data), BAD_REQUEST)])
    check_headers(bucket("GET", "k", headers=WITH_CHECKSUM), header)
    for headers in ({}, {**WITH_CHECKSUM, "Range": "bytes=0-1"}):
        check_headers(bucket("GET", "k", headers=headers), dict.fromkeys(header))
    same(texts(bucket("GET"), "ChecksumAlgorithm"), [algorithm])
    same(attributes(bucket, "ETag, Checksum,ObjectParts,StorageClass,ObjectSize"), {
        "ETag": etag(data).strip('"'), "StorageClass": "STANDARD", "ObjectSize": "1001",
        "Checksum": {f"Checksum{algorithm}": checksum(algorithm, data),
                     "ChecksumType": "FULL_OBJECT"}})


@pytest.mark.parametrize("size", [5, MIB + 1])
def test_a_wrong_digest_stores_nothing(bucket, size):
    def md5(data):
        return {"Content-MD5": base64.b64encode(hashlib.md5(data).digest()).decode()}
    bucket.put("k", b"old", md5(b"old"))
    check_headers(bucket("GET", "k", headers=WITH_CHECKSUM), {"x-amz-checksum-type": None})
    check(lambda headers: bucket.put("k", DATA[:size], headers),
          [(md5(b""), BAD_DIGEST), (checksum_header("CRC32", b""), BAD_DIGEST),
           ({"x-amz-content-sha256": "0" * 64}, "400 XAmzContentSHA256Mismatch")])
    check(lambda headers: bucket.put("k", b"", headers), [
        ({"Content-MD5": "AA=="}, "400 InvalidDigest"),
        ({"x-amz-content-sha256": "0"}, BAD_ARGUMENT),
        ({"x-amz-sdk-checksum-algorithm": "CRC32"}, BAD_REQUEST),
        ({**checksum_header("CRC32", b""), **checksum_header("SHA1", b"")}, BAD_REQUEST)])
    same(bucket.get("k"), b"old")


# ---- multipart uploads ----

def test_the_chosen_parts_become_the_object(bucket):
    bucket.put("source", DATA)
    upload = bucket.begin_upload("k", {"x-amz-meta-a": "b", "x-amz-tagging": "a=1"})
    for number, body in ((10000, b"old"), (10000, PARTS[1]), (5, b"unused")):
        check_headers(upload.put(number, body), {"ETag": etag(body)})
    upload.put(2, b"", {"x-amz-copy-source": "bucket/source",
                        "x-amz-copy-source-range": f"bytes=1-{5 * MIB}"})
    first = DATA[1:5 * MIB + 1]
    same((upload.etags[2], bucket.keys()), (etag(first), ["source"]))
    joined = etag(hashlib.md5(first).digest() + hashlib.md5(PARTS[1]).digest())[:-1] + '-2"'
    for _ in range(2):
        same(tree(upload.complete([2, 10000])), {
            "Bucket": "bucket", "Key": "k", "ETag": joined,
            "Location": f"http://{bucket.s3.host}/bucket/k"})
    check_headers(response := bucket("GET", "k"),
                  {"ETag": joined, "x-amz-meta-a": "b", "x-amz-tagging-count": "1"})
    same((response.body, texts(bucket("GET"), "ETag")[0]), (first + PARTS[1], joined))
    same(bucket.get("k", {"Range": f"bytes={5 * MIB - 1}-{5 * MIB}"}), first[-1:] + PARTS[1][:1])
    check_headers(response := bucket("GET", "k", query={"partNumber": 2}), {
        "x-amz-mp-parts-count": "2",
        "Content-Range": f"bytes {5 * MIB}-{len(DATA) - 1}/{len(DATA)}"})
    same((response.status, response.body), (206, PARTS[1]))
    same(attributes(bucket, "ObjectParts"), {"ObjectParts": {"PartsCount": "2"}})
    check_requests(bucket, [
        ("GET k?partNumber=3", "416 InvalidPartNumber"), ("GET k?partNumber=0", BAD_ARGUMENT),
        ("HEAD source?partNumber=1", 206), ("HEAD source?partNumber=2", 416),
        (("GET k?partNumber=1", {"Range": "bytes=0-1"}), BAD_REQUEST),
        ("GET k?attributes", BAD_REQUEST), (f"GET k?uploadId={upload.id}", NO_UPLOAD),
        (("GET k?attributes", {"x-amz-object-attributes": "Other"}), BAD_ARGUMENT)])


def test_a_refused_completion_leaves_the_upload_open(bucket):
    bucket.put("k", b"old")
    upload = bucket.begin_upload("k")
    upload.put(1, DATA[:5 * MIB - 1])
    upload.put(2, b"2")
    upload.etags[3] = etag(b"2")
    check(upload.complete, [([1, 2], "400 EntityTooSmall"), ([2, 1], "400 InvalidPartOrder"),
                            ([2, 2], "400 InvalidPartOrder"), ([3], BAD_PART)])
    check(lambda part: upload("POST", xml("CompleteMultipartUpload", {"Part": part})),
          [([], BAD_XML), ({"PartNumber": 2}, BAD_XML),
           ({"PartNumber": 2, "ETag": etag(b"3")}, BAD_PART)])
    check(lambda number: upload.put(number, b""), [(0, BAD_ARGUMENT), (10001, BAD_ARGUMENT)])
    check(lambda text: upload.put(4, b"", {"x-amz-copy-source": "bucket/k",
                                           "x-amz-copy-source-range": text}),
          [("bytes=0-2", 200), ("bytes=0-3", BAD_ARGUMENT), ("bytes=1-", BAD_ARGUMENT)])
    check(lambda headers: upload.complete([2], headers), [
        ({"If-None-Match": "*"}, FAILED), ({"If-Match": etag(b"")}, FAILED),
        ({"x-amz-mp-object-size": "2"}, BAD_REQUEST),
        ({"If-Match": etag(b"old"), "x-amz-mp-object-size": "1"}, 200)])
    same(bucket.get("k"), b"2")


def test_open_uploads_and_their_parts_are_listed_until_they_are_aborted(bucket):
    uploads = [bucket.begin_upload(key) for key in ("a", "a", "b/1", "b/2", "c")]
    ids, upload = [one.id for one in uploads], uploads[0]

    def list_uploads(query):
        page = bucket("GET", query={"uploads": "", **query})
        return texts(page, "UploadId") + texts(page, "Prefix")[1:], *texts(page, "IsTruncated")
    check(list_uploads, [
        ({}, (ids, "false")), ({"max-uploads": 1}, (ids[:1], "true")),
        ({"key-marker": "a"}, (ids[2:], "false")), ({"prefix": "b/"}, (ids[2:4], "false")),
        ({"key-marker": "a", "upload-id-marker": ids[0]}, (ids[1:], "false")),
        ({"delimiter": "/", "max-uploads": 3}, ([*ids[:2], "b/"], "true"))])
    page = tree(bucket("GET", query={"uploads": "", "max-uploads": 3}))
    same((page["NextKeyMarker"], page["NextUploadIdMarker"]), ("b/1", ids[2]))
    for number in (7, 1, 3):
        upload.put(number, b"x" * number)

    def list_parts(query):
        page = upload("GET", query=query)
        return texts(page, "Size"), tree(page)["NextPartNumberMarker"], tree(page)["IsTruncated"]
    check(list_parts, [({}, (["1", "3", "7"], "7", "false")),
                       ({"max-parts": 1}, (["1"], "1", "true")),
                       ({"part-number-marker": 1, "max-parts": 2}, (["3", "7"], "7", "false"))])
    same(upload("DELETE").status, 204)
    for missing in (upload, Upload(bucket, "c", ids[1]), Upload(bucket, "a", "invalid")):
        missing.etags = upload.etags
        check(lambda action: action(), [(action, NO_UPLOAD) for action in (
            lambda: missing("GET"), lambda: missing("DELETE"), lambda: missing.put(1, b""),
            missing.complete)])
    same(list_uploads({}), (ids[1:], "false"))


@pytest.mark.parametrize("algorithm, kind", [("SHA256", "COMPOSITE"), ("CRC32", "COMPOSITE"),
                                             ("CRC32", "FULL_OBJECT")])
def test_the_checksums_of_parts_are_joined(bucket, algorithm, kind):
    upload = bucket.begin_upload("k", {"x-amz-checksum-algorithm": algorithm,
                                       "x-amz-checksum-type": kind})
    [name], element = checksum_header(algorithm, b""), f"Checksum{algorithm}"
    first = checksum_header(algorithm, PARTS[0])
    check_headers(upload.put(1, PARTS[0], first if kind == "COMPOSITE" else {}), first)
    check(lambda used: upload.put(2, PARTS[1], checksum_header(used, PARTS[1]) if used else {}),
          [(None, BAD_REQUEST if kind == "COMPOSITE" else 200), ("SHA1", BAD_REQUEST),
           (algorithm, 200)])
    of_parts = [checksum(algorithm, part) for part in PARTS]
    same(texts(upload("GET"), element), of_parts)
    joined = (checksum(algorithm, DATA) if kind == "FULL_OBJECT" else
              checksum(algorithm, b"".join(map(base64.b64decode, of_parts))) + "-2")
    bare = [{"PartNumber": number, "ETag": upload.etags[number]} for number in (1, 2)]
    listed = [{**part, element: value} for part, value in zip(bare, of_parts)]

    def complete(parts, headers=()):
        return upload("POST", xml("CompleteMultipartUpload", {"Part": parts}), headers)
    check(complete, [({**bare[0], element: of_parts[1]}, BAD_PART)])
    if kind == "COMPOSITE":
        check(complete, [([listed[0], bare[1]], BAD_REQUEST), (listed[1], "400 InvalidPartOrder")])
    parts, other_kind = (listed, "FULL_OBJECT") if kind == "COMPOSITE" else (bare, "COMPOSITE")
    for _ in range(2):  # The finished object answers the second round.
        check(lambda headers: complete(parts, headers), [
            ({name: of_parts[0]}, BAD_DIGEST), ({"x-amz-checksum-type": other_kind}, BAD_DIGEST),
            (checksum_header("SHA1", b""), BAD_REQUEST),
            ({"x-amz-mp-object-size": "1"}, BAD_REQUEST)])
        result = tree(complete(parts, {name: joined, "x-amz-checksum-type": kind,
                                       "x-amz-mp-object-size": str(len(DATA))}))
        same((result[element], result["ChecksumType"]), (joined, kind))
    check(complete, [([listed[0], {**listed[1], **other}], NO_UPLOAD)
                     for other in ({"PartNumber": 3}, {element: of_parts[0]})])
    check_headers(bucket("HEAD", "k", headers=WITH_CHECKSUM),
                  {name: joined, "x-amz-checksum-type": kind})
    if kind == "COMPOSITE":
        same(attributes(bucket, "ObjectParts", {"x-amz-part-number-marker": "1"})["ObjectParts"], {
            "PartsCount": "2", "PartNumberMarker": "1", "NextPartNumberMarker": "2",
            "MaxParts": "1000", "IsTruncated": "false",
            "Part": {"PartNumber": "2", "Size": "9", element: of_parts[1]}})


@pytest.mark.full
@pytest.mark.modes(shards="soak", follower="soak")
@pytest.mark.parametrize("algorithm", ["CRC32C", "CRC64NVME"])
def test_a_joined_crc_equals_that_of_a_copy_in_one_piece(bucket, algorithm):
    upload = bucket.begin_upload("k", {"x-amz-checksum-algorithm": algorithm,
                                       "x-amz-checksum-type": "FULL_OBJECT"})
    for number, part in enumerate(PARTS, 1):
        upload.put(number, part)
    joined, copied = upload.complete(), bucket.put("x", b"", {"x-amz-copy-source": "bucket/k"})
    same(tree(joined)[f"Checksum{algorithm}"], tree(copied)[f"Checksum{algorithm}"])


def test_each_algorithm_has_its_types_of_checksums(bucket):
    def begin(case):
        headers = dict(zip(("x-amz-checksum-algorithm", "x-amz-checksum-type"), case.split()))
        return bucket("POST", "k", b"", headers, {"uploads": ""}).headers["x-amz-checksum-type"]
    check(begin, [("CRC32C", "COMPOSITE"), ("SHA1", "COMPOSITE"), ("CRC64NVME", "FULL_OBJECT"),
                  ("CRC64NVME COMPOSITE", BAD_REQUEST), ("SHA1 FULL_OBJECT", BAD_REQUEST),
                  ("CRC32 OTHER", BAD_REQUEST), ("OTHER", BAD_REQUEST)])
