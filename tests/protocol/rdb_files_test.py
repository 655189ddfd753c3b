"""The RDB files that Quoin writes: real servers check them, load them, and have the same data."""

import contextlib
import os
import pathlib
import subprocess
import tempfile

import pytest

from all_types import FAR_MS, LIBRARY, contents, fill, same_data
from quoin import Server, builds_cluster, same
from references import debian_redis, references
from replica import Replica, download

pytestmark = [pytest.mark.quoin_only, pytest.mark.full]


@contextlib.contextmanager
def loaded(reference, file):
    """A client of a real server that has checked and loaded the file."""
    with tempfile.TemporaryDirectory(prefix="quoin-test-") as folder:
        path = os.path.join(folder, "dump.rdb")
        with open(path, "wb") as out:
            out.write(file)
        check = subprocess.run([reference.tool("check-rdb"), path], capture_output=True, text=True)
        assert check.returncode == 0 and "Checksum OK" in check.stdout, f"{reference}: {check}"
        with reference.server(dir=folder, sanitize_dump_payload="yes") as redis, \
                redis.client() as client:
            yield client


def test_real_servers_load_the_file_and_have_the_same_data():
    with Server(shards=3) as server, server.client() as r:
        fill(r)
        file = download(server.port)
        same(file[:9], b"REDIS0010")
        for reference in references():
            if reference.has_functions:
                with loaded(reference, file) as redis:
                    assert same_data(r, redis) > 25
        r("CONFIG", "SET", "rdbcompression", "no")
        plain = download(server.port)
        assert len(plain) > len(file)
        with loaded(debian_redis(), plain) as redis:
            same_data(r, redis)


def test_a_file_without_streams_and_functions_has_the_version_of_redis_6(server, r):
    fill(r, has_streams=False, has_functions=False)
    file = download(server.port)
    same(file[:9], b"REDIS0009")
    with loaded(min(references(), key=lambda reference: reference.version), file) as redis:
        same({key: found[2] for key, found in contents(redis).items()},
             {key: found[2] for key, found in contents(r).items()})


def test_a_small_hash_keeps_the_order_of_its_fields(server, r):
    r("HSET", "h", *(word for n in range(100, 0, -1) for word in (f"field{n}", "v" * 20)))
    with loaded(debian_redis(), download(server.port)) as redis:
        same(redis("HKEYS", "h"), r("HKEYS", "h"))


def test_fields_with_a_ttl_get_the_format_of_the_target_or_are_named(server, r):
    for count in (2, 100, 1000, 1001):
        r("HSET", f"h{count}", *(word for n in range(count) for word in (n, "value")))
        r("HPEXPIREAT", f"h{count}", FAR_MS + count, "FIELDS", 1, 1)
    r("HPERSIST", "h1001", "FIELDS", 1, 1)
    for reference in references():
        if reference.has_field_expiry:
            is_valkey = reference.family == "valkey"
            file = download(server.port, *(("version", "9.0.0") if is_valkey else ()))
            same(file[:9], b"VALKEY080" if is_valkey else b"REDIS0012")
            with loaded(reference, file) as redis:
                same_data(r, redis)
                for key in r("KEYS", "*"):
                    request = ("HPEXPIRETIME", key, "FIELDS", 2, 0, 1)
                    same(redis(*request), r(*request))
    r("DEL", "h2", "h100")
    with Replica(server.port, "version", "8.0.1", "rdb-only", 1) as replica:
        replica.client.send("SYNC")
        same(replica.line(), b'-ERR No data can be sent: the key "h1000" in database 0 has a field '
                             b"with a TTL, which needs Redis 7.4 or Valkey 9")
    r("HPERSIST", "h1000", "FIELDS", 1, 1)
    same(download(server.port)[:9], b"REDIS0009")


def test_rdb_format_chooses_the_reader_of_saves_and_payloads():
    builds_cluster()  # The file is in the directory of this node.
    request = ("HPEXPIRETIME", "h", "FIELDS", 2, "a", "b")
    with Server() as server, server.client() as r:
        for reference in (reference for reference in references() if reference.has_field_expiry):
            r.pipeline(("HSET", "h", "a", 1, "b", 2), ("HPEXPIREAT", "h", FAR_MS, "FIELDS", 1, "a"))
            same(r.pipeline(("CONFIG", "SET", "rdb-format", reference.family), ("SAVE",)),
                 [b"OK", b"OK"])
            for file in (pathlib.Path(server.data, "dump.rdb").read_bytes(), download(server.port)):
                with loaded(reference, file) as redis:
                    same(redis(*request), [FAR_MS, -1])
            with reference.server() as peer, peer.client() as redis:
                for client in (redis, r):
                    same(client("RESTORE", "h", 0, r("DUMP", "h"), "REPLACE"), b"OK")
                    same(client(*request), [FAR_MS, -1])
                same(r("MIGRATE", "127.0.0.1", peer.port, "h", 0, 30000, "REPLACE"), b"OK")
                same(redis(*request), [FAR_MS, -1])


def test_all_servers_load_a_stream_with_producers_because_it_lacks_their_history():
    builds_cluster()  # The file is in the directory of this node.
    request = ("XADD", "s", "IDMP", "producer", "message", "*", "f", "v")
    with Server() as server, server.client() as r:
        r.pipeline(("XADD", "s", 1, "f", "v"), ("XCFGSET", "s", "IDMP-DURATION", 9000))
        first = r(*request)
        same(r.pipeline(request, ("SAVE",)), [first, b"OK"])
        for file in (pathlib.Path(server.data, "dump.rdb").read_bytes(), download(server.port)):
            for reference in references():
                with loaded(reference, file) as redis:
                    same(redis("XRANGE", "s", "-", "+"), r("XRANGE", "s", "-", "+"))
                    if reference.family == "redis" and reference.version >= (8, 6):
                        assert 9000 not in redis("XINFO", "STREAM", "s")
                        same(redis.pipeline(request, ("XLEN", "s"))[1], 3)


def test_redis_cli_fetches_all_data_or_only_the_functions(server, r):
    r("SET", "k", "v")
    r("FUNCTION", "LOAD", "REPLACE", LIBRARY.format("fetched", 7))
    for reference in (reference for reference in references() if reference.has_functions):
        for option, keys in (("--rdb", [b"k"]), ("--functions-rdb", [])):
            with tempfile.NamedTemporaryFile(prefix="quoin-test-") as file:
                subprocess.run([reference.tool("cli"), "-p", str(server.port), option, file.name],
                               check=True, capture_output=True, timeout=30)
                with loaded(debian_redis(), file.read()) as redis:
                    same((redis("KEYS", "*"), redis("FCALL", "fetched_f", 0)), (keys, 7))
    r("FUNCTION", "FLUSH")


def test_a_client_that_accepts_no_mark_gets_the_size_of_the_same_file(server, r):
    fill(r, has_functions=False)
    with Replica(server.port, "rdb-only", 1) as replica:
        replica.client.send("SYNC")
        file = replica.file()
        assert replica.client.is_closed()
    with loaded(debian_redis(), file) as redis:
        same_data(r, redis)
