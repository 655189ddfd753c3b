"""Unchanged clients of Amazon S3. The server checks all their signatures."""

import random

import pytest

from aws import APP_KEY, protected
from programs import check_node_packages, run
from quoin import same
from s3 import MIB, S3Server

pytestmark = pytest.mark.modes(shards="soak")

# The large file has two parts in each tool.
FILES = {"empty": b"", "a b/ü+%41=&.txt": b"text", "large": random.Random(1).randbytes(5 * MIB + 1)}


@pytest.fixture
def served(tmp_path):
    """Yields a client, and the environment of the tools. FILES are in tmp_path/up."""
    for name, data in FILES.items():
        (path := tmp_path / "up" / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
    with protected(S3Server, "+@s3") as (server, environment), server.s3(key=APP_KEY) as s3:
        yield s3, {**environment, "HOME": tmp_path, "LC_ALL": "C.UTF-8"}


@pytest.fixture(autouse=True)
def without_own_authorities(monkeypatch):
    """rclone does not start with this variable."""
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes()
            for path in folder.rglob("*") if path.is_file()}


def check_large_file_has_parts(s3):
    assert s3("HEAD", "files/large").headers["ETag"].endswith('-2"')


@pytest.mark.first
def test_boto3_uses_objects_and_recognizes_errors(served):
    run("/usr/bin/python3", "s3_boto3.py", **served[1])


def test_awscli_synchronizes_a_folder_in_both_directions(served, tmp_path):
    s3, environment = served
    (tmp_path / "config").write_text(
        "[default]\ns3 =\n  multipart_threshold = 5MB\n  multipart_chunksize = 5MB\n")

    def aws(*words):
        run("/usr/bin/aws", "--endpoint-url", environment["ENDPOINT"], "s3", *words, **environment,
            AWS_CONFIG_FILE=tmp_path / "config")
    s3.create("files").put("surplus")
    aws("sync", "--delete", tmp_path / "up", "s3://files")
    check_large_file_has_parts(s3)
    aws("sync", "--page-size", 1, "s3://files", tmp_path / "down")
    same(files_in(tmp_path / "down"), FILES)


def test_s3cmd_synchronizes_moves_and_removes(served, tmp_path):
    s3, environment = served

    def s3cmd(*words):
        return run("s3cmd", "--no-ssl", f"--host={s3.host}", f"--host-bucket={s3.host}",
                   "--multipart-chunk-size-mb=5", *words, **environment)
    s3cmd("--signature-v2", "mb", "s3://files")  # The error makes it change to version 4.
    s3cmd("sync", f"{tmp_path}/up/", "s3://files")
    check_large_file_has_parts(s3)
    s3cmd("mv", "s3://files/large", "s3://files/moved")
    assert "FULL_CONTROL" in s3cmd("info", "s3://files/moved")
    s3cmd("sync", "s3://files", f"{tmp_path}/down/")
    same(files_in(tmp_path / "down"),
         {name.replace("large", "moved"): data for name, data in FILES.items()})
    s3cmd("rb", "--recursive", "--force", "s3://files")
    same(s3.error("HEAD", "files").status, 404)


def test_rclone_copies_checks_and_purges(served, tmp_path):
    s3, environment = served

    def rclone(*words):
        run("rclone", "--s3-provider=Other", "--s3-env-auth", "--s3-upload-cutoff=5M",
            f"--s3-endpoint={environment['ENDPOINT']}", "--retries=1", "--low-level-retries=1",
            *words, **environment)
    rclone("sync", tmp_path / "up", ":s3:files")
    check_large_file_has_parts(s3)
    rclone("check", tmp_path / "up", ":s3:files")
    rclone("copy", ":s3:files", ":s3:copies")
    rclone("check", "--download", tmp_path / "up", ":s3:copies")
    s3("PUT", "files/no \x01 of XML")  # makes it repeat the listing with encoding-type
    rclone("purge", ":s3:files")
    same(s3.error("HEAD", "files").status, 404)


def test_restic_checks_and_restores_its_backup(served, tmp_path):
    def restic(*words):
        run("restic", "--no-cache", "--repo", f"s3:{served[1]['ENDPOINT']}/files", *words,
            **served[1], RESTIC_PASSWORD="pw")
    restic("init")
    restic("backup", tmp_path / "up")
    restic("check", "--read-data")
    restic("restore", "latest", "--target", tmp_path / "down")
    same(files_in(tmp_path / "down" / tmp_path.relative_to("/") / "up"), FILES)


def run_node(name, served):
    check_node_packages()
    run("node", "s3.mjs", name, **served[1])


def test_the_sdk_for_javascript_streams_uploads_in_parts_and_presigns(served):
    run_node("objects", served)


def test_a_conditional_write_of_the_sdk_knows_its_result_after_a_lost_response(served):
    run_node("lost_responses", served)
