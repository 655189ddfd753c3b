"""quoin-admin migrate, with real servers. faults/migration_faults_test.py has the failures."""

import contextlib
import os
import re

import pytest

import readme
from admin import url
from all_types import FAR_MS, LIBRARY, Writes, Writing, fill
from following import full_syncs, master_of, wait_for_link
from migrating import Counting, accepts_writes, call, migrate, refused
from quoin import E, Server, ask, asks, free_port, same
from references import FAMILIES, debian_redis, newest
from resp import Error

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(follower=None, shards="soak")]

NO_REPLICAS = "NOREPLICAS Not enough good replicas to write."


@contextlib.contextmanager
def pair(reference=None, **directives):
    with master_of(reference or debian_redis(), **directives) as redis, Server() as quoin:
        yield redis, quoin


class WritesWithoutFlushes(Writes):
    def some(self, count):
        return [request for request in super().some(count) if request != ("FLUSHDB",)]


def move_in_and_out(reference):
    with pair(reference) as (redis, quoin):
        with redis.client() as r:
            fill(r)
        migrate("follow", redis, quoin)
        with Counting(lambda: [redis.port, quoin.port]) as counting:
            for source, target, options in ((redis, quoin, ()), (quoin, redis, ("--force",))):
                same(migrate("follow", source, target, *options)["state"], "following")
                writing = Writing(lambda: [source.port])
                writing.writes = WritesWithoutFlushes(1)
                with writing:
                    writing.wait_for_more(100)
                    assert migrate("compare", source, target)["keys"] > 0
                    same(migrate("switch", source, target)["state"], "switched")
                assert accepts_writes(target) and not accepts_writes(source)
                same(migrate("status", source, target)["state"], "switched")
                counting.wait_for_steps(10)
                counting.check_at(target)


def test_data_and_writing_clients_move_in_and_out():
    move_in_and_out(debian_redis())


@pytest.mark.full
def test_the_newest_redis_and_valkey_move_in_and_out():
    for reference in filter(None, map(newest, FAMILIES)):
        move_in_and_out(reference)


def test_mistakes_before_the_switch_are_refused_and_change_nothing():
    with pair(databases=32) as (redis, quoin), master_of(debian_redis()) as other:
        call(redis, "SET", "k", "redis")
        refused("follow", quoin, redis, "swapped?", "--force")
        refused("follow", redis, other, "must be Quoin")
        refused("follow", quoin, quoin, "both Quoin")
        refused("follow", "localhost", quoin, "--from must have the form")
        refused("follow", redis, f"redis://127.0.0.1:{free_port()}", "--to 127.0.0.1")
        refused("follow", redis, quoin, "rediss://", "--cacert", "ca.crt")
        refused("move", redis, quoin, "STEP must be")
        refused("switch", redis, quoin, "belongs to the step follow", "--watch")
        refused("follow", "redis://main", quoin, "not a Sentinel", "--sentinel", url(redis))
        for step in ("status", "compare", "switch"):
            refused(step, redis, quoin, "Begin with 'migrate follow'", code=1)
        call(other, "REPLICAOF", "127.0.0.1", redis.port)
        refused("follow", other, quoin, f"Give its master 127.0.0.1:{redis.port}", "--force")
        with redis.client() as r:
            asks(r, ("COPY k k DB 20", 1))
            refused("follow", redis, quoin, "databases 21")
            asks(r, ("SELECT 20", "OK"), ("DEL k", 1))
        with quoin.client() as q:
            ask(q, ("FUNCTION", "LOAD", LIBRARY.format("own", 1)), b"own")
            refused("follow", redis, quoin, "1 function libraries", code=3)
            asks(q, ("FUNCTION FLUSH", "OK"), ("SELECT 3", "OK"), ("SET k quoin", "OK"))
            refused("follow", redis, quoin, "--force deletes", code=3)
            refused("follow", quoin, redis, "swapped?", code=3)
            ask(q, "GET k", b"quoin")
        same(call(redis, "GET", "k"), b"redis")
        assert accepts_writes(redis) and accepts_writes(quoin)


def test_mistakes_around_the_switch_are_refused_and_change_nothing():
    with pair() as (redis, quoin), master_of(debian_redis()) as other, Server() as wrong:
        call(redis, "SET", "k", "old")
        call(other, "SET", "k", "other")
        for _ in range(2):
            same(migrate("follow", redis, quoin)["lag_bytes"], 0)
        same(full_syncs(redis), 1)
        for step in ("follow", "switch"):
            refused(step, quoin, redis, "Swap --from and --to", "--force")
        refused("follow", other, quoin, "follows another server", code=3)
        refused("switch", other, quoin, "Correct --from", code=1)
        call(redis, "CONFIG", "SET", "min-replicas-max-lag", 0)
        assert "was undone" in refused("switch", redis, quoin, "min-replicas-max-lag 10")
        assert accepts_writes(redis) and not accepts_writes(quoin)
        call(redis, "CONFIG", "SET", "min-replicas-max-lag", 10, "min-replicas-to-write", 2)
        migrate("switch", redis, quoin)
        call(quoin, "SET", "k", "new")
        refused("follow", redis, quoin, "has newer data", "--force")
        refused("abort", redis, quoin, "may lack newer writes", code=3)
        for step in ("follow", "switch"):
            refused(step, redis, wrong, "Check both addresses")
        same([call(side, "GET", "k") for side in (redis, quoin)], [b"old", b"new"])
        quoin.kill()
        refused("abort", redis, quoin, "give --force", code=3)
        migrate("abort", redis, quoin, "--force")
        same(call(redis, "CONFIG", "GET", "min-replicas-to-write")[1], b"2")


def test_neither_a_second_target_nor_a_former_replica_gets_the_writes():
    with pair() as (redis, quoin), master_of(debian_redis()) as former, Server() as rehearsal:
        call(redis, "SET", "k", "v")
        call(former, "REPLICAOF", "127.0.0.1", redis.port)
        wait_for_link(former)
        for target in (quoin, rehearsal):
            migrate("follow", redis, target)
        call(former, "REPLICAOF", "NO", "ONE")
        refused("follow", former, quoin, "follows another server", code=3)
        call(quoin, "CONFIG", "SET", "min-replicas-to-write", 3)
        refused("switch", redis, quoin, "would refuse writes")
        call(quoin, "CONFIG", "SET", "min-replicas-to-write", 0)
        migrate("switch", redis, quoin)
        refused("switch", redis, rehearsal, "is not its target")
        refused("abort", redis, rehearsal, "has been promoted", code=3)
        same([accepts_writes(side) for side in (redis, rehearsal, quoin)], [False, False, True])


@pytest.mark.full
def test_a_large_busy_key_that_the_target_lacks_prevents_the_switch():
    with pair(replica_read_only="no") as (redis, quoin):
        call(quoin, "SADD", Counting.KEYS[0], bytes(5 << 20))
        migrate("follow", quoin, redis)
        call(redis, "SET", Counting.KEYS[0], 1)
        with Counting(lambda: [quoin.port]):
            refused("switch", quoin, redis, "has another type", code=1)


@pytest.mark.full
def test_a_user_with_the_rights_of_the_guide_moves_in_and_out():
    rights = re.search(r"`(~\* [^`]+)`", readme.text("conf/guide/migration.md"))[1].split()
    with pair() as (redis, quoin), redis.client() as r, quoin.client() as q:
        fill(r)
        for client, password, own in ((r, ">r r", ["-psync"]), (q, ">q", ["+raft", "+changes"])):
            ask(client, ("ACL", "SETUSER", "mover", "on", password, *rights, *own), "OK")
            ask(client, "ACL SETUSER default >unknown", "OK")
        source, target = url(redis, "mover:r%20r@"), url(quoin, "mover:q@")
        refused("follow", redis, target, "QUOIN_FROM_AUTH")
        assert "typo" not in refused("follow", source, url(quoin, "mover:typo@"), "QUOIN_TO_AUTH")
        refused("follow", source, target, "+psync", "--timeout", 2, code=1)
        same(migrate("status", source, target, code=1)["state"], "connecting")
        ask(r, "ACL SETUSER mover +psync", "OK")
        migrate("follow", url(redis, "mover:@"), url(quoin, "mover:@"),
                env=os.environ | {"QUOIN_FROM_AUTH": "r r", "REDISCLI_AUTH": "q"})
        ask(q, "ACL SETUSER mover -replicaof", "OK")
        assert "was undone" in refused("switch", source, target, "lists the rights")
        ask(r, "SET k v", "OK")
        ask(q, "ACL SETUSER mover +replicaof", "OK")
        migrate("switch", source, target)
        assert r.is_closed()
        migrate("follow", target, source, "--force")
        migrate("switch", target, source)
        with redis.client() as again:
            asks(again, ("AUTH unknown", "OK"), ("DEL k", 1),
                 ("CONFIG GET masterauth", [b"masterauth", b""]))


VALUE = "has another value"
DAMAGE = (  # the key, its finding, and the requests that the replica receives
    ("text", "is missing in the target", "DEL text"),
    ("extra", "exists only in the target", "SET extra 1"),
    ("list3", "has another type", "SET list3 1"),
    ("ttl", "has another TTL", f"PEXPIREAT ttl {FAR_MS + 1}"),
    ("set3", "has another TTL", "PERSIST set3"),
    ("sparse", VALUE, "SETRANGE sparse 690000 z"),
    ("hll", VALUE, "PFADD hll " + " ".join("abcdefghijklmn")),
    ("list100", VALUE, "LMOVE list100 list100 LEFT RIGHT"),
    ("list3000", VALUE, "LSET list3000 2999 x"),
    ("set3000", VALUE, "SPOP set3000", "SADD set3000 x"),
    ("zset3000", VALUE, "ZPOPMAX zset3000"),
    ("edges", VALUE, "ZADD edges 0.10000000000000002 c"),
    ("hash3000", VALUE, "HSET hash3000 f other"),
    ("long", VALUE, "XDEL long 300-0"),
    ("wide", VALUE, "XSETID wide 99-0"),
    ("empty", VALUE, "XGROUP SETID empty g 5"),
    ("stream", VALUE, "XCLAIM stream g bob 0 1-1"))


@pytest.mark.full
def test_the_comparison_finds_each_kind_of_difference_while_clients_write():
    with pair(newest(), replica_read_only="no") as (redis, quoin), \
            redis.client() as r, quoin.client() as q:
        fill(q)
        q.pipeline(("HSET", "hash3000", "f", 1), ("HSET", "fields", "f", 1),
                   *(("XADD", "long", number, "f", 1) for number in range(1, 400)))
        migrate("follow", quoin, redis)
        same(migrate("compare", quoin, redis),
             {"state": "equal", "keys": q("DBSIZE") + 1, "busy_keys": 0, "differences": []})
        for request in (request for row in DAMAGE for request in row[2:]):
            assert not isinstance(r(*request.split()), Error), request
        # An older Redis ignores this, which is a difference as well.
        (r if newest().has_field_expiry else q)("HPEXPIREAT", "fields", FAR_MS, "FIELDS", 1, "f")
        r.pipeline(("SELECT", 7), ("SET", b"\xff\n", 1), ("FUNCTION", "FLUSH"))
        with Counting(lambda: [quoin.port]):
            same(sorted(migrate("compare", quoin, redis, code=1)["differences"]), sorted([
                *(f'database 0: "{row[0]}" {row[1]}' for row in (*DAMAGE, ("fields", VALUE))),
                r'database 7: "\xff\x0a" exists only in the target',
                "the function libraries differ"]))


@pytest.mark.full
def test_a_difference_in_a_busy_key_or_too_little_memory_prevents_the_switch():
    with pair(replica_read_only="no") as (redis, quoin), Counting(lambda: [quoin.port]) as counting:
        migrate("follow", quoin, redis)
        call(redis, "SADD", Counting.KEYS[0], -1)
        refused("switch", quoin, redis, Counting.KEYS[0], code=1)
        call(redis, "CONFIG", "SET", "maxmemory", 1)
        refused("switch", quoin, redis, "maxmemory")
        call(redis, "CONFIG", "SET", "maxmemory", 0)
        counting.wait_for_steps(10)
        migrate("switch", quoin, redis, "--no-compare")
        counting.check_at(redis)


@pytest.mark.full
def test_a_redis_without_expiry_times_is_compared_by_the_presence_of_ttls():
    with pair(rename_command=("PEXPIRETIME", ""), replica_read_only="no") as (redis, quoin):
        call(quoin, "SET", "k", "v", "EX", 100000)
        migrate("follow", quoin, redis)
        same(migrate("compare", quoin, redis)["keys"], 1)
        call(redis, "PERSIST", "k")
        refused("switch", quoin, redis, "has another TTL", code=1)


@pytest.mark.full
def test_the_source_and_its_replica_refuse_writes_after_a_restart():
    with pair(start=False) as (redis, quoin), master_of(debian_redis(), start=False) as replica:
        for server in (redis, replica):
            server.file = os.path.join(server.directory, "redis.conf")
            open(server.file, "w").close()
            server.start()
        call(replica, "REPLICAOF", "127.0.0.1", redis.port)
        wait_for_link(replica)
        migrate("follow", redis, quoin)
        with replica.client() as r:
            ask(r, "CONFIG SET requirepass other", "OK")
            refused("switch", redis, quoin, "might accept writes", code=3)
            ask(r, ("CONFIG", "SET", "requirepass", ""), "OK")
        migrate("switch", redis, quoin)
        for server in (redis, replica):
            server.restart(hard=True)
            with server.client() as r:
                asks(r, ("REPLICAOF NO ONE", "OK"), ("SET k v", E(NO_REPLICAS)))
