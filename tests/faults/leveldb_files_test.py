"""What a power cut can leave of LevelDB's files does not keep a single node from starting. Damage
that looks similar is still refused (fsm/leveldb/leveldb_log.h and leveldb_manifest.h)."""

import glob
import os
import shutil
import struct

import pytest

from data_files import is_refused
from quoin import Server, ask, same, wait_for

pytestmark = pytest.mark.first

PAGE = 4096
BLOCK = 32768  # of a log


def record(data):
    """A valid record of LevelDB's log with a whole batch."""
    crc = 0xffffffff
    for byte in b"\x01" + data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    crc ^= 0xffffffff
    return struct.pack("<IHB", ((crc >> 15 | crc << 17) + 0xa282ead8) & 0xffffffff, len(data), 1) \
        + data


def files(server, pattern):
    return sorted(glob.glob(f"{server.data}/shard-0000/gen-*/{pattern}"))


def test_a_torn_batch_is_cut_although_a_value_in_it_looks_like_a_later_batch(tmp_path):
    values = [word for number in range(100) for word in (f"k{number}", record(b"x" * 20) * 8)]
    with Server(flush_age_ms=3_600_000) as server:
        with server.client() as client:
            ask(client, ("MSET", *values), "OK")
        server.kill()
        shutil.copytree(f"{server.data}/wal", tmp_path / "wal")  # It has no flushed index yet.
        server.directives["flush-age-ms"] = 1
        server.start()
        wait_for(lambda: any(os.path.getsize(log) > 4 * PAGE for log in files(server, "*.log")),
                 what="a flush")
        server.kill()
        (log,) = files(server, "*.log")
        with open(log, "r+b") as file:
            file.seek(PAGE)
            file.write(bytes(PAGE))
        shutil.rmtree(f"{server.data}/wal")
        shutil.copytree(tmp_path / "wal", f"{server.data}/wal")
        server.start()
        with server.client() as client:
            same(client("MGET", *values[::2]), values[1::2])


@pytest.mark.parametrize("has_old_log", [True, False])
def test_a_table_without_a_name_is_given_up_only_if_its_log_still_exists(has_old_log):
    with Server(flush_age_ms=1) as server:
        (log,) = files(server, "*.log")
        os.link(log, kept := f"{server.directory}/kept.log")
        values = [word for number in range(4000) for word in (f"k{number}", b"v" * 400)]
        with server.client() as client:
            ask(client, ("MSET", *values), "OK")
        wait_for(lambda: not os.path.exists(log), what="a table in place of the log")
        server.kill()
        os.unlink(files(server, "*.ldb")[-1])
        if not has_old_log:
            is_refused(server, "missing files")
            return
        os.link(kept, log)
        server.start()
        with server.client() as client:
            same(client("MGET", *values[::2]), values[1::2])
        assert "cut an unfinished change" in server.log()


def offset_of_last_record(content):
    """Also of the last part of a batch: each block begins with a record."""
    at = last = (len(content) - 1) // BLOCK * BLOCK
    while at < len(content):
        last, at = at, at + 7 + struct.unpack_from("<H", content, at + 4)[0]
    return last


def damage_last_record(path, how):
    with open(path, "r+b") as file:
        content = file.read()
        at = offset_of_last_record(content)
        if how in ("missing", "empty"):
            file.truncate(at if how == "missing" else 0)
            return
        (size,) = struct.unpack_from("<H", content, at + 4)
        file.seek(at + 4)
        file.write(bytes(3) if how == "zeros" else struct.pack("<H", size + 1))


def write_and_kill(server, has_later_write, has_table):
    """Returns the MANIFEST and the first log. Without `has_table`, the files look as if the kill
    had come before the table for this log was written."""
    (log,) = files(server, "*.log")
    (manifest,) = files(server, "MANIFEST-*")
    first_size = os.path.getsize(manifest)
    os.link(log, kept := f"{server.directory}/kept.log")
    with server.client() as client:
        ask(client, ("MSET", *(word for n in range(4000) for word in (n, b"v" * 400))), "OK")
        wait_for(lambda: not os.path.exists(log), what="a table in place of the log")
        if has_later_write:
            ask(client, "SET later 1", "OK")
    wait_for(lambda: server.info()["unflushed_bytes"] == "0", what="the flush")
    server.kill()
    if not has_table:
        os.truncate(manifest, first_size)
        os.link(kept, log)
    return manifest, log


def test_two_logs_with_rows_are_both_replayed():
    with Server(flush_age_ms=1, log_tail=0) as server:
        write_and_kill(server, has_later_write=True, has_table=False)
        server.start()
        with server.client() as client:
            same(client("MGET", *range(4000), "later"), [b"v" * 400] * 4000 + [b"1"])


@pytest.mark.parametrize("name, how, has_later_write", [
    *(("MANIFEST", how, True) for how in ("size", "zeros", "missing")), ("MANIFEST", "size", False),
    *(("log", how, True) for how in ("size", "zeros", "missing", "empty"))])
def test_damage_that_leveldb_ignores_is_refused_and_deletes_no_table(name, how, has_later_write):
    """After a later write, the applied index is right although rows are missing."""
    with Server(flush_age_ms=1, log_tail=0) as server:
        manifest, log = write_and_kill(server, has_later_write, has_table=name == "MANIFEST")
        damage_last_record(log if name == "log" else manifest, how)
        tables = files(server, "*.ldb")
        is_refused(server, os.path.basename(log), "is damaged")
        same(files(server, "*.ldb"), tables)


def test_a_manifest_whose_first_block_is_zeros_is_refused_and_deletes_no_table():
    """LevelDB skips such a block, if the next one begins with a change of its own."""
    with Server(flush_age_ms=1, log_tail=0) as server:
        write_and_kill(server, has_later_write=True, has_table=True)
        server.start()  # The new MANIFEST lists the old table, and then adds one for the log.
        server.kill()
        (manifest,) = files(server, "MANIFEST-*")
        with open(manifest, "r+b") as file:
            content = file.read()
            file.seek(0)
            file.write(bytes(BLOCK) + content[offset_of_last_record(content):])
        tables = files(server, "*.ldb")
        is_refused(server, os.path.basename(manifest), "is damaged")
        same(files(server, "*.ldb"), tables)
