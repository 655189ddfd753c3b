"""restic and rclone upload while leaders are killed, and then verify what they have stored."""

import contextlib
import itertools
import pathlib

import pytest

from aws_storm import Balancer
from options import OPTIONS
from programs import Background, run
from quoin import wait_for
from s3 import MIB, S3Cluster
from stored_objects import content, data_size

SIZE = (200 if OPTIONS.soak else 14) * MIB


@contextlib.contextmanager
def cluster_and_files():
    """Yields the nodes, the address of their balancer, and a folder with files."""
    with S3Cluster(3, shards=2, cluster_enabled="no") as nodes, \
            contextlib.closing(Balancer(nodes)) as balancer:
        balancer.share_lost = 0
        folder = pathlib.Path(nodes.directory, "files")
        folder.mkdir()
        for at, size in enumerate([SIZE // 2, SIZE // 4, *[SIZE // 80] * 20]):
            (folder / str(at)).write_bytes(content(at, size))
        nodes.s3(1).create("backups")
        yield nodes, balancer.endpoint, folder


def kill_leaders_during(nodes, program):
    """Kills one whenever a further quarter of the files is stored."""
    def stored():
        return max(data_size(server) for server in nodes.servers.values())
    for kills in itertools.count():
        wait_for(lambda: program.process.poll() is not None or
                 (kills < 3 and stored() > MIB + kills * SIZE // 4), 120, "the upload")
        if program.process.poll() is not None:
            break
        nodes.restart(nodes.leader(kills % 2))
    program.wait()
    assert kills > 0
    print(f"{kills} kills")


@pytest.mark.soak
def test_restic_reads_all_data_after_leaders_were_killed():
    with cluster_and_files() as (nodes, endpoint, folder):
        environment = {"RESTIC_REPOSITORY": f"s3:{endpoint}/backups", "RESTIC_PASSWORD": "word",
                       "AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any",
                       "NO_PROXY": "127.0.0.1", "RESTIC_CACHE_DIR": f"{nodes.directory}/cache"}
        run("restic", "init", **environment)
        with Background("restic", "backup", "--pack-size", 4, "--limit-upload", SIZE >> 12, folder,
                        **environment) as restic:
            kill_leaders_during(nodes, restic)
        assert "no errors were found" in run("restic", "check", "--read-data", **environment)


def test_rclone_finds_no_difference_after_leaders_were_killed():
    with cluster_and_files() as (nodes, endpoint, folder):
        environment = {"RCLONE_CONFIG": f"{nodes.directory}/rclone.conf", "AWS_CA_BUNDLE": "",
                       "RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_ENDPOINT": endpoint,
                       "RCLONE_S3_ACCESS_KEY_ID": "any", "RCLONE_S3_SECRET_ACCESS_KEY": "any",
                       "RCLONE_S3_UPLOAD_CUTOFF": "5M", "NO_PROXY": "127.0.0.1"}
        with Background("rclone", "copy", "--bwlimit", f"{SIZE >> 11}k", folder, ":s3:backups",
                        **environment) as rclone:
            kill_leaders_during(nodes, rclone)
        for words in [], ["--download"]:
            run("rclone", "check", *words, folder, ":s3:backups", **environment)
