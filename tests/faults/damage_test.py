"""Damaged, foreign, missing and locked data: cut where that is safe, refused where it is not.

A refusal exits with an error and names the file (and the offset, inside the log).
"""

import os
import shutil
import struct
import subprocess

import pytest

from data_files import batches, files, flip, is_refused, last_segment, xxh3
from quoin import Server, StartFailed, ask, program, same
from resp import ConnectionClosed, Error

COUNT = 400


def filled(directory=None, **directives):
    """A server that was killed holding keys k0 … k399, several batches after its last flush."""
    server = Server(directory=directory, appendfsync="always", **directives)
    with server.client() as client:
        for number in range(COUNT):
            ask(client, ("SET", f"k{number}", b"%d:" % number + b"x" * 500), "OK")
    server.kill()
    return server


def keys_left(server):
    with server.client() as client:
        present = [client("GET", f"k{number}") is not None for number in range(COUNT)]
    count = sum(present)
    same(present, [True] * count + [False] * (COUNT - count))
    return count


def test_a_torn_last_batch_is_cut_and_logged():
    for cut in (1, 20, 300):
        with filled() as server:
            path = last_segment(server)
            offset, size, _ = batches(path)[-1]
            with open(path, "r+b") as file:
                file.truncate(offset + size - cut)
            server.start()
            assert "incomplete write" in server.log(), server.log()
            assert os.path.basename(path) in server.log(), server.log()
            assert COUNT - 1 <= keys_left(server) <= COUNT
            server.restart(hard=True)
            assert "incomplete write" not in server.log(), "the tail was not really cut"
            with server.client() as client:
                ask(client, "SET k399 again", "OK")


def test_a_torn_last_batch_full_of_garbage_is_cut():
    with filled() as server:
        path = last_segment(server)
        offset, size, _ = batches(path)[-1]
        with open(path, "r+b") as file:
            file.seek(offset + size // 2)
            file.write(os.urandom(size))
        server.start()
        assert COUNT - 1 <= keys_left(server) <= COUNT


def test_garbage_behind_the_last_batch_is_no_batch():
    with filled() as server:
        path = last_segment(server)
        offset, size, _ = batches(path)[-1]
        with open(path, "r+b") as file:
            file.seek(offset + size)
            file.write(b"QWAL" + os.urandom(4000))
        server.start()
        same(keys_left(server), COUNT)


def forged_batch(segment, offset, version):
    """An empty batch with a correct checksum. It claims that a million batches were synced."""
    secret = b"" if version == 1 else struct.pack("<Q", 1)
    head = b"QWAL" + struct.pack("<HHQQQQ", version, 0, segment, 1000001, 1000000, 48 + len(secret))
    plain = head + bytes(8) + secret
    return head + struct.pack("<Q", xxh3(plain, offset)) + secret


def test_a_value_that_looks_like_a_batch_does_not_keep_the_server_from_starting():
    """Old values of clients follow the last batch of a reused segment."""
    for version in (1, 3):
        with filled() as server:
            path = last_segment(server)
            segment = int(os.path.basename(path).split(".")[0], 16)
            offset = sum(batches(path)[-1][:2]) + 8192
            with open(path, "r+b") as file:
                file.seek(offset)
                file.write(forged_batch(segment, offset, version))
            server.start()
            same(keys_left(server), COUNT)


@pytest.mark.first
def test_damage_before_the_tail_is_refused_with_file_and_offset():
    for where in ("header", "payload", "first"):
        with filled() as server:
            path = last_segment(server)
            found = batches(path)
            offset, size, _ = found[0] if where == "first" else found[len(found) // 2]
            flip(path, offset + (8 if where == "header" else size - 20))
            text = is_refused(server, os.path.basename(path))
            assert str(offset) in text, f"offset {offset} is not in:\n{text}"


def test_a_missing_log_segment_is_refused():
    with filled(wal_segment_size="1mb", flush_bytes="1gb") as server:
        server.start()
        with server.client() as client:
            for number in range(400):
                ask(client, ("SET", f"big{number}", b"x" * 10000), "OK")
        server.kill()
        segments = files(server, ".wal")
        assert len(segments) >= 3, segments
        os.remove(segments[len(segments) // 2])
        is_refused(server)


def test_a_missing_log_is_refused():
    with filled() as server:
        for path in files(server, ".wal"):
            os.remove(path)
        is_refused(server)
        is_refused(server)


def test_a_log_that_was_begun_is_missed_whatever_else_is_gone():
    """Nothing was flushed: only quoin.id knows that there was more than a first start."""
    def empty_files(server):
        for path in files(server, ".wal"):
            os.truncate(path, 0)

    def leave_a_new_filesystem(server):
        for path in files(server, ".wal"):
            os.remove(path)
        os.mkdir(os.path.join(server.data, "wal", "lost+found"))

    def leave_the_identity(server):
        for name in os.listdir(server.data):
            if os.path.isdir(os.path.join(server.data, name)):
                shutil.rmtree(os.path.join(server.data, name))

    for lose in (empty_files, leave_a_new_filesystem, leave_the_identity):
        with filled(flush_age_ms=3600000) as server:
            lose(server)
            is_refused(server, "promises lost")
            is_refused(server, "promises lost")


def test_a_missing_current_is_refused():
    with filled() as server:
        current = [path for path in files(server, "CURRENT") if "gen-" not in path]
        assert current, "no CURRENT beside the generations"
        os.remove(current[0])
        is_refused(server, "CURRENT")


def test_a_missing_generation_is_refused():
    with filled() as server:
        generation = [os.path.join(folder, name) for folder, names, _ in os.walk(server.data)
                      for name in names if name.startswith("gen-")]
        shutil.rmtree(generation[0])
        is_refused(server, os.path.basename(generation[0]))


def test_the_store_of_another_server_is_refused():
    with filled() as server, filled() as other:
        current = [path for path in files(server, "CURRENT") if "gen-" not in path][0]
        folder = os.path.dirname(current)
        foreign = os.path.join(other.data, os.path.relpath(folder, server.data))
        shutil.rmtree(folder)
        shutil.copytree(foreign, folder)
        is_refused(server)


def test_the_log_of_another_server_is_refused():
    with filled() as server, filled() as other:
        for path in files(server, ".wal"):
            os.remove(path)
        for path in files(other, ".wal"):
            target = os.path.join(server.data, os.path.relpath(path, other.data))
            shutil.copy(path, target)
        is_refused(server)


def test_a_directory_of_another_format_is_refused():
    with filled() as server:
        path = files(server, "quoin.id")[0]
        with open(path) as file:
            text = file.read()
        assert text.startswith("quoin-id 19\n"), text
        for number, age in ((5, "older"), (20, "newer")):
            with open(path, "w") as file:
                file.write(text.replace("quoin-id 19\n", f"quoin-id {number}\n", 1))
            is_refused(server, f"quoin.id: format {number} is {age} than format 19")


def test_a_damaged_identity_is_refused():
    with filled() as server:
        path = files(server, "quoin.id")[0]
        flip(path, 30)
        is_refused(server, "quoin.id")
        os.remove(path)
        is_refused(server, "quoin.id")


def test_damaged_rows_are_refused_or_never_served():
    with filled(flush_bytes="64kb", flush_age_ms=50) as server:
        tables = files(server, ".ldb")
        if not tables:
            server.start()
            with server.client() as client:
                for number in range(3000):
                    ask(client, ("SET", f"more{number}", os.urandom(3000)), "OK")
            server.stop()
            tables = files(server, ".ldb")
        assert tables, "nothing was flushed to a table"
        size = os.path.getsize(tables[0])
        for offset in range(100, size, max(1, size // 50)):
            flip(tables[0], offset)
        try:
            server.start()
        except StartFailed as failure:
            assert failure.code and failure.code > 0, failure.code
            return
        try:
            with server.client() as client:
                for number in range(COUNT):
                    value = client("GET", f"k{number}")
                    assert value is not None, f"k{number} is silently gone"
                    assert isinstance(value, Error) or value == b"%d:" % number + b"x" * 500, \
                        f"k{number} reads {value[:40]!r}"
        except (OSError, ConnectionClosed):
            pass  # it stopped when it met the damage


def test_a_locked_directory_is_refused_and_its_server_continues():
    with filled() as server:
        server.start()
        second = Server(start=False, directory=server.directory)
        second.log_path = server.directory + "/second.log"
        text = is_refused(second, "LOCK")
        assert str(server.pid) in text, text
        with server.client() as client:
            ask(client, "SET still here", "OK")


def test_a_directory_that_cannot_be_used_is_refused():
    with Server(start=False) as server:
        path = os.path.join(server.directory, "file")
        with open(path, "w") as file:
            file.write("not a directory")
        done = subprocess.run([program("quoin"), "--port", "0", "--dir", path], timeout=30,
                              capture_output=True, text=True)
        assert done.returncode not in (0,) and done.returncode > 0, done.returncode
        assert path in done.stdout + done.stderr, done.stdout + done.stderr
