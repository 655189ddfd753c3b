"""The test of s3_sdks_test.py for boto3."""

import hashlib
import io
import os
import urllib.request

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError

KEY = "a b/ü+%41=&.txt"
ONE = {"Bucket": "files", "Key": KEY}
PART_SIZE = 5 << 20


def connect(**options):
    return boto3.client("s3", endpoint_url=os.environ["ENDPOINT"], config=Config(**options))


def failure(function, **members):
    try:
        function(**members)
    except ClientError as error:
        return error
    raise AssertionError(f"{members} succeeds")


def use_objects(s3):
    s3.put_object(**ONE, Body=b"text", Metadata={"a": "b"}, ChecksumAlgorithm="SHA256")
    found = s3.get_object(**ONE, ChecksumMode="ENABLED")
    assert (found["Body"].read(), found["Metadata"]) == (b"text", {"a": "b"})
    assert found["ChecksumSHA256"] and found["ETag"] == f'"{hashlib.md5(b"text").hexdigest()}"'
    unchanged = failure(s3.get_object, **ONE, IfModifiedSince=found["LastModified"])
    assert unchanged.response["Error"]["Code"] == "304"
    assert isinstance(failure(s3.get_object, Bucket="files", Key="none"), s3.exceptions.NoSuchKey)


def use_parts(s3):
    data, copy = os.urandom(PART_SIZE + 1), io.BytesIO()
    parts = TransferConfig(multipart_threshold=PART_SIZE, multipart_chunksize=PART_SIZE)
    composite = {"ChecksumAlgorithm": "CRC32"}
    s3.upload_fileobj(io.BytesIO(data), "files", "large", composite, Config=parts)
    s3.copy({"Bucket": "files", "Key": "large"}, "files", "copy", Config=parts)
    s3.download_fileobj("files", "copy", copy, Config=parts)
    assert copy.getvalue() == data


def use_urls(s3):
    def send(method, action, data=None, **more):
        url = s3.generate_presigned_url(action, {**ONE, **more})
        headers = {"Content-Type": more["ContentType"]} if data else {}
        return urllib.request.urlopen(urllib.request.Request(url, data, headers, method=method))
    send("PUT", "put_object", b"by a URL", ContentType="a/b")
    response = send("GET", "get_object", ResponseContentDisposition='inline; filename="a b"')
    assert (response.read(), response.headers["Content-Disposition"]) == \
        (b"by a URL", 'inline; filename="a b"')
    listing = urllib.request.urlopen(s3.generate_presigned_url("list_objects", {"Bucket": "files"}))
    assert b"<Key>large</Key>" in listing.read()


def empty_bucket(s3):
    for action, entries in (("list_objects", "Contents"), ("list_objects_v2", "Contents"),
                            ("list_object_versions", "Versions")):
        pages = s3.get_paginator(action).paginate(Bucket="files", PaginationConfig={"PageSize": 1})
        found = list(pages.search(entries))
        assert [one["Key"] for one in found] == [KEY, "copy", "large"]
    s3.delete_objects(Bucket="files", Delete={
        "Objects": [{"Key": one["Key"], "VersionId": one["VersionId"]} for one in found]})


client = connect()
client.create_bucket(Bucket="files", CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
use_objects(client)
use_parts(client)
for version in ("s3", "s3v4"):
    use_urls(connect(signature_version=version))
empty_bucket(client)
client.delete_bucket(Bucket="files")
assert client.list_buckets()["Buckets"] == []
