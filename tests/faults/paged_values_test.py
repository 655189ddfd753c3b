"""Values that are larger than maxmemory: a command loads only the pages that it uses, also after a
restart, on a replica and at a new leader (src/exec/paging).

With --soak, each value has 20 times the size of a maxmemory of 16 MiB."""

import contextlib
import os

import pytest

from admin import admin, admin_json, url
from cluster import Cluster
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import E, Server, ask, same, wait_for

pytestmark = pytest.mark.gigabytes

MIB = 1 << 20
MEMORY = 16 * MIB if OPTIONS.soak else MIB
COUNT = 3_200_000 if OPTIONS.soak else 16_000
PATIENCE = 1800 if OPTIONS.soak else 120
RESIDENT_MAX = MEMORY * 5 // 4 + 96 * MIB  # conf/guide/memory.md
SMALL = {"maxmemory": MEMORY, "appendfsync": "no"}
# Two orders of five levels each, and the neighbours that a cursor reads ahead.
PAGES_OF_A_COMMAND_MAX = 16
KEYS = ("list", "hash", "set", "zset", "stream")

FILL = """
local key = KEYS[1]
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
    local name = string.format('%08d', i) .. string.rep('x', 92)
    if key == 'list' then redis.call('rpush', key, name)
    elseif key == 'hash' then redis.call('hset', key, i, name)
    elseif key == 'set' then redis.call('sadd', key, name)
    elseif key == 'zset' then redis.call('zadd', key, -i, name)
    else redis.call('xadd', key, (i + 1) .. '-0', 'f', name) end
end"""


def element(number):
    return b"%08d" % number + b"x" * 92


def count(server, field):
    return int(server.info()[field])


def fill(server, keys=KEYS):
    with server.client(timeout=PATIENCE) as client:
        for key in keys:
            for at in range(0, COUNT, 1000):
                same(client("EVAL", FILL, 1, key, at, at + 1000), None)


def reads(number):
    return {
        "list": [(("LINDEX", "list", number), element(number))],
        "hash": [(("HGET", "hash", number), element(number)), (("HLEN", "hash"), COUNT)],
        "set": [(("SISMEMBER", "set", element(number)), 1)],
        "zset": [(("ZRANK", "zset", element(number)), COUNT - 1 - number),
                 (("ZRANGE", "zset", number, number), [element(COUNT - 1 - number)])],
        "stream": [(("XRANGE", "stream", number + 1, "+", "COUNT", 1),
                    [[b"%d-0" % (number + 1), [b"f", element(number)]]])],
    }


def check_reads(server, keys=KEYS, readonly=False):
    """Each read is right, and loads few pages."""
    with server.client(timeout=PATIENCE) as client:
        if readonly:
            ask(client, "READONLY", "OK")
        first = count(server, "page_loads")
        for number in (0, COUNT // 3, COUNT - 1):
            for request, expected in [pair for key in keys for pair in reads(number)[key]]:
                before = count(server, "page_loads")
                same(client(*request), expected)
                assert count(server, "page_loads") - before <= PAGES_OF_A_COMMAND_MAX, request
        assert count(server, "page_loads") > first


def check_memory(server):
    wait_for(lambda: count(server, "page_memory") <= MEMORY, PATIENCE, "dropped pages")
    resident = server.rss_bytes("RssAnon") - count(server, "flushed_rows")
    assert resident < RESIDENT_MAX, f"{resident // MIB} MiB are resident"


@contextlib.contextmanager
def memory_within_bound(server):
    """The guide permits another byte for each row on disk."""
    with PeakMemory(server) as peak:
        yield
    assert peak.size < RESIDENT_MAX + (len(KEYS) + 1) * COUNT, f"{peak.size >> 20} MiB at the peak"


def wait_for_indexes(servers, keys=KEYS):
    """Writes do not wait for a conversion, so it may end after the last of them."""
    wait_for(lambda: sum(count(server, "page_index_builds") for server in servers) >= len(keys),
             PATIENCE, "the indexes")


def wait_for_sweep(server, rows):
    wait_for(lambda: count(server, "swept_rows") >= rows, PATIENCE, "the sweep")


def test_commands_load_few_pages_also_after_a_crash_and_a_restore():
    with Server(flush_age_ms=100, **SMALL) as server:
        fill(server)
        wait_for_indexes([server])
        same(count(server, "page_index_builds"), len(KEYS))
        check_reads(server)
        check_memory(server)
        check_reads(server.restart(hard=True))
        same(count(server, "page_index_builds"), 0)
        dest = os.path.join(server.directory, "backup")
        with memory_within_bound(server), server.client(timeout=PATIENCE) as client:
            admin_json("backup", "-u", url(server), dest, timeout=PATIENCE)
            ask(client, "SAVE", "OK")
        check_memory(server)
        with Server(start=False, **SMALL) as restored:
            admin_json("restore", dest, "--dir", restored.data, timeout=PATIENCE)
            check_reads(restored.start())
            check_memory(restored)
        with memory_within_bound(server), server.client(timeout=PATIENCE) as client:
            assert client("MEMORY", "USAGE", "hash") > 100 * COUNT
            before = count(server, "page_loads")
            same(client("DEL", *KEYS), len(KEYS))
            same(count(server, "page_loads"), before)
            wait_for_sweep(server, (len(KEYS) + 1) * COUNT)  # A sorted set has two rows per member.
        check_memory(server)
        server.stop()
        admin("inspect", server.data, code=0, timeout=PATIENCE)


def test_values_are_converted_for_a_smaller_maxmemory_despite_a_crash():
    with Server(paged_value_min=1 << 40, maxmemory=1 << 30, appendfsync="no") as server:
        fill(server, ["zset"])
        same(count(server, "page_index_builds"), 0)
        server.stop()
        with Server(directory=server.directory, **SMALL) as smaller:
            # No request causes these rows. The crash comes during the conversion, or after it.
            wait_for(lambda: count(smaller, "wal_bytes_written") > MIB // 4, PATIENCE,
                     "a conversion")
            check_reads(smaller.restart(hard=True), ["zset"])
            check_memory(smaller)


def test_values_stay_readable_while_they_are_converted_for_a_lowered_maxmemory():
    with Server(maxmemory=8 << 30, appendfsync="no") as server, server.client() as client:
        fill(server)
        same(client("CONFIG", "SET", "maxmemory", MEMORY), b"OK")
        for request, expected in [pair for key in KEYS for pair in reads(7)[key]]:
            same(client(*request), expected)
        wait_for_indexes([server])
        check_reads(server)
        check_memory(server)


def write_round(client, number):
    """Replaces the element with this number by a new one, in each value."""
    new = COUNT + number
    replies = client.pipeline(
        ("LPOP", "list"), ("RPUSH", "list", element(new)),
        ("HDEL", "hash", number), ("HSET", "hash", new, element(new)),
        ("SREM", "set", element(number)), ("SADD", "set", element(new)),
        ("ZREM", "zset", element(number)), ("ZADD", "zset", -new, element(new)),
        ("XDEL", "stream", f"{number + 1}-0"), ("XADD", "stream", f"{new + 1}-0", "f", "new"))
    same(replies, [element(number), COUNT, 1, 1, 1, 1, 1, 1, 1, b"%d-0" % (new + 1)])


def check_after_rounds(client, rounds):
    expected = [element(number) for number in range(rounds + 1, rounds + 1 + COUNT)]
    for at in range(0, COUNT, 1000):
        part, last = expected[at:at + 1000], at + 999
        same(client("LRANGE", "list", at, last), part)
        same(client("ZREVRANGE", "zset", at, last), part)
        same(client("HMGET", "hash", *(int(name[:8]) for name in part)), part)
        same(client("SMISMEMBER", "set", *part), [1] * 1000)
        entries = client("XRANGE", "stream", rounds + 2 + at, "+", "COUNT", 1000)
        same([entry[0] for entry in entries], [b"%d-0" % (int(name[:8]) + 1) for name in part])


@pytest.mark.parametrize("memory_only", ["no", "yes"])
def test_values_are_written_while_they_are_converted(memory_only):
    with Server(maxmemory=8 << 30, appendfsync="no", flush_bytes=MIB,
                memory_only=memory_only) as server, server.client(timeout=PATIENCE) as client:
        fill(server)
        same(client("CONFIG", "SET", "paged-value-min", MIB // 4), b"OK")
        rounds = 0
        while count(server, "page_index_builds") < len(KEYS):
            for _ in range(10):
                write_round(client, rounds)
                rounds += 1
        write_round(client, rounds)
        check_after_rounds(client, rounds)
        same(count(server, "page_index_builds"), len(KEYS))


def test_writes_through_a_follower_pass_conversions_whose_leaders_change():
    with Cluster(3, shards=2, maxmemory=8 << 30, appendfsync="no",
                 forward_timeout=1000 * PATIENCE) as nodes:
        fill(nodes[1])
        for number in nodes.formed:
            with nodes.client(number) as client:
                same(client("CONFIG", "SET", "paged-value-min", MIB // 4), b"OK")
        with nodes[1].client(timeout=PATIENCE) as client:
            rounds = 0
            while sum(count(nodes[n], "page_index_builds") for n in nodes.formed) < len(KEYS):
                if rounds < 8:
                    nodes.transfer(2 + rounds // 2 % 2, shard=rounds % 2)
                write_round(client, rounds)
                rounds += 1
            write_round(client, rounds)
            check_after_rounds(client, rounds)


@pytest.mark.first
def test_replicas_new_members_and_new_leaders_read_pages():
    keys = ["list", "zset"]
    # Three nodes fill LevelDB on one machine, so a write may wait long for a compaction.
    with Cluster(3, count=4, log_tail="64kb", flush_age_ms=100, forward_timeout=1000 * PATIENCE,
                 **SMALL) as nodes:
        fill(nodes[1], keys)
        wait_for_indexes([nodes[number] for number in nodes.formed], keys)
        nodes.wait_until_stored(PATIENCE)  # Each of these may wait for a snapshot of all data.
        nodes.add(4, nodes.formed, PATIENCE)
        nodes.wait_until_equal(PATIENCE)
        check_reads(nodes[4], keys, readonly=True)
        nodes[nodes.leader()].kill()
        builds = [count(nodes[number], "page_index_builds") for number in nodes.running()]
        loads = sum(count(nodes[number], "page_loads") for number in nodes.running())
        same(nodes.on_leader("LPOP", "list", seconds=PATIENCE), element(0))
        same(nodes.on_leader("ZRANK", "zset", element(0)), COUNT - 1)
        loads = sum(count(nodes[number], "page_loads") for number in nodes.running()) - loads
        assert loads <= 2 * PAGES_OF_A_COMMAND_MAX, loads
        same([count(nodes[number], "page_index_builds") for number in nodes.running()], builds)


def test_a_command_that_needs_too_much_memory_fails_and_changes_nothing():
    with Server(maxmemory=MIB, appendfsync="no") as server, \
            server.client(timeout=PATIENCE) as client:
        for _ in range(80):
            client("RPUSH", "list", os.urandom(MIB))
        too_much = ("OOM the command needs more of a large value at once than maxmemory allows; "
                    "use the value in parts, or a hash tag if the keys of the command are in "
                    "several shards")
        ask(client, "LRANGE list 0 -1", E(too_much))
        replies = client.pipeline(("MULTI",), ("LPOP", "list"), ("LRANGE", "list", 0, -1),
                                  ("EXEC",))
        assert replies[-1].endswith(too_much.encode()), replies[-1][:100]
        ask(client, "LLEN list", 80)
        same(len(client("LRANGE", "list", 0, 9)), 10)
        ask(client, "MOVE list 1", E(too_much))
        for _ in range(30):
            client("RPUSH", "short", *["element"] * 10_000)
        wait_for(lambda: count(server, "page_index_builds") >= 2, PATIENCE, "the conversion")
        ask(client, "LTRIM short -1 -1", E(too_much))
        ask(client, "LTRIM short 100000 -1", "OK")
        ask(client, "LLEN short", 200_000)
