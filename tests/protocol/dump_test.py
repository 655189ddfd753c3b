"""Values in Redis's serialized form: from redis-server to Quoin, back, and to itself."""

import random
import struct

import pytest

import families
import rdb
from quoin import E, Server, ask, asks, same, wait_for

pytestmark = pytest.mark.modes(follower="soak", shards="soak", memory_only="full")

READERS = families.readers()
WRONG = E("ERR DUMP payload version or checksum are wrong")
BAD = E("ERR Bad data format")


def content(client, key):
    return families.content(READERS, client, key)


def fill(client, draw):
    """Every type, small and large, with texts, numbers and bytes."""
    many = range(draw.choice([3, 150, 700]))
    texts = [b"x" * draw.choice([1, 30, 100, 5000]), b"\x00\xff", b"12345", b"-7", b"",
             b"abc" * 2000]
    client("SET", "string", draw.choice(texts))
    client("SET", "number", draw.randint(-10**18, 10**18))
    client("RPUSH", "list", *[draw.choice(texts + [i, -i, i * 10**9]) for i in many])
    client("SADD", "ints", *[i * draw.choice([1, 70000, 10**12]) for i in many])
    client("SADD", "set", *[f"member:{i}" for i in many], *texts)
    client("ZADD", "zset", *[word for i in many for word in (i / 7 - 10, f"m{i}")], "inf", "top")
    client("HSET", "hash", *[word for i in many for word in (f"f{i}", draw.choice(texts + [i]))])
    for i in many:
        more = ["more", "x"] if i % 5 == 0 else []
        client("XADD", "stream", f"{i // 3 + 1}-{i % 3 + 1}", "name", i, *more)
    client("XDEL", "stream", "1-2")
    client("XGROUP", "CREATE", "stream", "group", "0")
    client("XGROUP", "CREATE", "stream", "idle", "$")
    client("XREADGROUP", "GROUP", "group", "alice", "COUNT", 3, "STREAMS", "stream", ">")
    client("XREADGROUP", "GROUP", "group", "bob", "COUNT", 2, "STREAMS", "stream", ">")
    client("XACK", "stream", "group", "1-1")
    return ["string", "number", "list", "ints", "set", "zset", "hash", "stream"]


def move_all(giver, taker, seed):
    with giver.client() as source, taker.client() as target:
        for number in range(6):
            source("FLUSHALL")
            target("FLUSHALL")
            for key in fill(source, random.Random(f"{seed}:{number}")):
                payload, new = source("DUMP", key), "new " + key
                ask(target, ["RESTORE", new, 0, payload], "OK")
                same(content(target, new), content(source, key))
                ask(target, ["RESTORE", new, 0, payload],
                    E("BUSYKEY Target key name already exists."))
                ask(target, ["RESTORE", new, 100000, payload, "REPLACE"], "OK")
                assert 0 < target("PTTL", new) <= 100000
                same(content(target, new), content(source, key))


@pytest.mark.full
def test_values_move_from_redis_and_back():
    with Server(target="redis") as redis, Server(target="quoin", appendfsync="no") as quoin:
        move_all(redis, quoin, 1)
        move_all(quoin, redis, 2)
        move_all(quoin, quoin, 3)


def test_a_payload_cut_or_changed_anywhere_is_refused():
    with Server(target="quoin", appendfsync="no") as quoin, quoin.client() as client:
        for key in fill(client, random.Random(1)):
            payload = client("DUMP", key)
            step = max(1, len(payload) // 60)
            for at in range(0, len(payload), step):
                ask(client, ["RESTORE", "new", 0, payload[:at]], WRONG)
                changed = payload[:at] + bytes([payload[at] ^ 0x41]) + payload[at + 1:]
                ask(client, ["RESTORE", "new", 0, changed], WRONG)
        ask(client, "EXISTS new", 0)


def test_a_damaged_dump_without_a_checksum_is_refused_or_gives_a_valid_value():
    """A checksum of 0 is none: the value's own form has to be checked."""
    draw = random.Random(7)
    with Server(target="quoin", appendfsync="no") as quoin, quoin.client() as client:
        for key in fill(client, random.Random(2)):
            payload = client("DUMP", key)
            for _ in range(150):
                bad = bytearray(payload[:-8] + bytes(8))
                for _ in range(draw.randint(1, 3)):
                    bad[draw.randrange(len(bad) - 10)] = draw.randrange(256)
                reply = client("RESTORE", "new", 0, bytes(bad), "REPLACE")
                assert reply in (b"OK", b"ERR Bad data format"), reply
        asks(client, ("DEBUG RELOAD", "OK"), ("PING", "PONG"))


# ---- what other releases write ----

NUMBERS = [0, 12, 13, -1, 127, -128, 128, 32767, -32768, 32768, 2**23 - 1, -2**23, 2**23, 2**31 - 1,
           -2**31, 2**31, 2**63 - 1, -2**63]
TEXTS = ["", "a", b"\x00\xff", "007", *(letter * size for letter, size in
         (("b", 63), ("c", 64), ("d", 253), ("e", 254), ("f", 255), ("g", 16383), ("h", 16384)))]
ITEMS = NUMBERS + TEXTS
PAIRS = [(item, ITEMS[-at]) for at, item in enumerate(ITEMS)]
TEXT_PAIRS = [(field, value) for field, value in PAIRS if field in TEXTS]
SCORES = [("low", "-inf"), ("a", -5), ("b", 0), (7, "0.5"), ("c", 13), ("d", "1e+300"),
          ("e" * 300, "inf")]
SCORED = [(member, float(score)) for member, score in SCORES]
MANY = [(f"field:{i}", f"value:{i}") for i in range(300)]


def old_forms():
    """(form, payload, type, value) of everything that releases before 7.0 write."""
    hashes = [
        ("plain", 4, rdb.plain_pairs(PAIRS), 1, PAIRS),
        ("zipmap", 9, rdb.string(rdb.zipmap(TEXT_PAIRS)), 2, TEXT_PAIRS),
        ("zipmap with unused bytes", 9, rdb.string(rdb.zipmap(TEXT_PAIRS, 3)), 2, TEXT_PAIRS),
        ("large zipmap", 9, rdb.string(rdb.zipmap(MANY)), 2, MANY),
        ("ziplist", 13, rdb.string(flat(PAIRS)), 4, PAIRS),
        ("compressed ziplist", 13, rdb.lzf(flat(PAIRS)), 6, PAIRS),
    ]
    lists = [
        ("plain", 1, rdb.plain(*ITEMS), 1, ITEMS),
        ("compressed", 1, rdb.size(2) + rdb.lzf("a" * 999) + rdb.integer(-300), 1,
         ["a" * 999, -300]),
        ("ziplist", 10, rdb.string(rdb.ziplist(*ITEMS)), 6, ITEMS),
        ("ziplist that shrank", 10, rdb.string(rdb.ziplist(*ITEMS, wide=True)), 6, ITEMS),
        ("quicklist", 14, rdb.size(3) + rdb.string(rdb.ziplist(*ITEMS)) + rdb.string(
            rdb.ziplist("x")) + rdb.lzf(rdb.ziplist("y" * 999, 5)), 7, ITEMS + ["x", "y" * 999, 5]),
    ]
    sets = [
        ("plain", 2, rdb.plain(*ITEMS), 1, ITEMS),
        ("intset of 16 bits", 11, rdb.string(rdb.intset(2, -5, 0, 32767)), 6, [-5, 0, 32767]),
        ("intset of 32 bits", 11, rdb.string(rdb.intset(4, -70000, 1)), 6, [-70000, 1]),
        ("intset of 64 bits", 11, rdb.string(rdb.intset(8, -2**63, 2**40)), 6, [-2**63, 2**40]),
    ]
    zsets = [
        ("plain with texts", 3, rdb.plain_pairs(SCORED, rdb.old_score), 1, SCORED),
        ("plain", 5, rdb.plain_pairs(SCORED, lambda score: struct.pack("<d", score)), 8, SCORED),
        ("ziplist", 12, rdb.string(flat(SCORES)), 6, SCORED),
    ]
    strings = [("plain", 0, rdb.string("text"), 1, "text"), ("integer", 0, rdb.integer(-7), 1, -7),
               ("compressed", 0, rdb.lzf("z" * 5000), 1, "z" * 5000)]
    return [(f"{kind}: {form}", rdb.payload(code, body, version), kind, value)
            for kind, forms in (("hash", hashes), ("list", lists), ("set", sets), ("zset", zsets),
                                ("string", strings))
            for form, code, body, version, value in forms]


def flat(pairs):
    return rdb.ziplist(*[item for pair in pairs for item in pair])


def texts(values):
    return [rdb.text(value) for value in values]


def read(client, kind, key):
    """The value in a form to compare with that of old_forms."""
    if kind == "hash":
        found = client("HGETALL", key)
        return sorted(zip(found[::2], found[1::2]))
    if kind == "zset":
        found = client("ZRANGE", key, 0, -1, "WITHSCORES")
        return [(member, float(score)) for member, score in zip(found[::2], found[1::2])]
    if kind == "set":
        return sorted(client("SMEMBERS", key))
    return client("LRANGE", key, 0, -1) if kind == "list" else client("GET", key)


def expected(kind, value):
    if kind == "hash":
        return sorted((rdb.text(field), rdb.text(text)) for field, text in value)
    if kind == "zset":
        return [(rdb.text(member), score) for member, score in value]
    if kind == "string":
        return rdb.text(value)
    return sorted(texts(value)) if kind == "set" else texts(value)


def test_every_form_of_older_releases_is_read_as_redis_reads_it():
    with Server(target="redis") as redis, Server(target="quoin", appendfsync="no") as quoin, \
            redis.client() as model, quoin.client() as client:
        for form, payload, kind, value in old_forms():
            for taker in (model, client):
                reply = taker("RESTORE", form, 0, payload)
                assert reply == b"OK", f"{form}: {reply}"
                same(read(taker, kind, form), expected(kind, value))
            ask(model, ["RESTORE", "back", 0, client("DUMP", form), "REPLACE"], "OK")
            same(read(model, kind, "back"), expected(kind, value))


def stream(version):
    """Three entries, one of them deleted, and a group whose consumer has two of them."""
    ids = [struct.pack(">QQ", 5, seq) for seq in (1, 3)]
    node = rdb.listpack(2, 1, 1, "name", 0,
                        2, 0, 0, "first", 4,
                        3, 0, 1, "gone", 4,
                        0, 0, 2, 1, "other", 70000, 6)
    body = rdb.size(1) + rdb.string(ids[0]) + rdb.string(node) + rdb.size(2)
    body += rdb.size(5) + rdb.size(3)
    if version > 1:
        body += rdb.size(5) + rdb.size(1) + rdb.size(5) + rdb.size(2) + rdb.size(3)
    body += rdb.size(1) + rdb.string("group") + rdb.size(5) + rdb.size(3)
    if version > 1:
        body += rdb.size(3)
    seen = struct.pack("<Q", 1700000000000)
    body += rdb.size(2) + b"".join(each + seen + rdb.size(4) for each in ids)
    body += rdb.size(1) + rdb.string("alice") + seen + (seen if version > 2 else b"")
    return body + rdb.size(2) + b"".join(ids)


def test_streams_of_all_versions_are_read():
    with Server(target="redis") as redis, Server(target="quoin", appendfsync="no") as quoin, \
            redis.client() as model, quoin.client() as client:
        for name, code, version in (("one", 15, 9), ("two", 19, 10)):
            payload = rdb.payload(code, stream(1 if code == 15 else 2), version)
            ask(model, ["RESTORE", name, 0, payload], "OK")
            ask(client, ["RESTORE", name, 0, payload], "OK")
            same(content(client, name), content(model, name))
        ask(client, ["RESTORE", "three", 0, rdb.payload(21, stream(3), 11)], "OK")
        same(content(client, "three"), content(client, "two"))


def test_payloads_of_newer_releases_are_read_up_to_the_newest_known(r):
    for version in (11, 12, 13, 14, 15, 80, 81):
        ask(r, ["RESTORE", "s", 0, rdb.payload(0, rdb.string("v"), version), "REPLACE"], "OK")
    for version in (16, 79, 82, 65535):
        ask(r, ["RESTORE", "s", 0, rdb.payload(0, rdb.string("v"), version), "REPLACE"], WRONG)
    ask(r, "GET s", b"v")


# ---- fields that die ----

LATE = 4000000000000


def expiries(client, key, *fields):
    return client("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)


def test_fields_keep_their_expiry_in_each_form_that_has_it(r):
    earliest = struct.pack("<Q", LATE)
    plain = earliest + rdb.size(3) + b"".join(
        rdb.size(after) + rdb.string(field) + rdb.string("v")
        for after, field in ((0, "stays"), (1, "first"), (70001, "later")))
    packed = earliest + rdb.string(rdb.listpack("first", "v", LATE, "later", "v", LATE + 70000,
                                                "stays", "v", 0))
    valkey = rdb.size(3) + b"".join(
        rdb.string(field) + rdb.string("v") + struct.pack("<q", time)
        for field, time in (("stays", -1), ("first", LATE), ("later", LATE + 70000)))
    for code, body, version in ((24, plain, 12), (25, packed, 12), (22, valkey, 80)):
        ask(r, ["RESTORE", "h", 0, rdb.payload(code, body, version), "REPLACE"], "OK")
        same(expiries(r, "h", "stays", "first", "later"), [-1, LATE, LATE + 70000])
        same(read(r, "hash", "h"), [(b"first", b"v"), (b"later", b"v"), (b"stays", b"v")])
    ask(r, ["RESTORE", "h", 0, rdb.payload(22, valkey, 12), "REPLACE"], BAD)


def test_only_a_hash_with_an_expiry_inside_needs_redis_7_4(r):
    """The versions that DUMP writes: 10 is that of Redis 7.0."""
    plain = rdb.payload(4, rdb.plain_pairs([("f", "1"), ("g", "2")]), 10)
    asks(r, ("HSET h f 1 g 2", 2), ("DUMP h", plain), (f"HPEXPIREAT h {LATE} FIELDS 1 g", [1]))
    fields = [rdb.size(0), rdb.string("f"), rdb.string("1"),
              rdb.size(1), rdb.string("g"), rdb.string("2")]
    ask(r, "DUMP h",
        rdb.payload(24, struct.pack("<Q", LATE) + rdb.size(2) + b"".join(fields), 12))
    asks(r, ("HPERSIST h FIELDS 1 g", [1]), ("DUMP h", plain))
    for i in range(1000):
        r("HSET", "large", i, i)
    r("HPEXPIREAT", "large", LATE, "FIELDS", 1, 7)
    same(r("DUMP", "large")[0], 24)
    r("HDEL", "large", 7)
    same(r("DUMP", "large")[0], 4)


@pytest.mark.full
def test_fields_keep_their_expiry_after_dump_restore_and_copy(r):
    for count in (3, 1000):
        fields = [f"f{i}" for i in range(count)]
        r("HSET", "h", *[word for field in fields for word in (field, "v" * 20)])
        for at, field in enumerate(fields[::3]):
            r("HPEXPIREAT", "h", LATE + at * 977, "FIELDS", 1, field)
        r("HPEXPIRE", "h", 2000, "FIELDS", 1, fields[1])
        before = expiries(r, "h", *fields)
        asks(r, (["RESTORE", "restored", 0, r("DUMP", "h")], "OK"), ("COPY h copied", 1))
        same([expiries(r, key, *fields) for key in ("restored", "copied")], [before] * 2)
        for key in ("restored", "copied"):
            wait_for(lambda: r("HLEN", key) == count - 1, what="the field's death")
            ask(r, ["HGET", key, fields[1]], None)
        r("FLUSHALL")


def test_fields_that_died_on_the_way_are_gone(r):
    body = struct.pack("<Q", 1000) + rdb.size(1) + rdb.size(1) + rdb.string("f") + rdb.string("v")
    ask(r, ["RESTORE", "h", 0, rdb.payload(24, body, 12)], "OK")
    asks(r, ("HGETALL h", []), ("EXISTS h", 0))


def test_redis_7_refuses_fields_that_it_could_not_let_die():
    with Server(target="redis") as redis, Server(target="quoin", appendfsync="no") as quoin, \
            redis.client() as model, quoin.client() as client:
        asks(client, ("HSET h f v", 1), ("HEXPIRE h 1000 FIELDS 1 f", [1]))
        ask(model, ["RESTORE", "h", 0, client("DUMP", "h")], WRONG)


def test_entries_of_every_size_reach_redis():
    """Redis stops at a listpack whose entry says its own size in too few bytes."""
    with Server(target="redis") as redis, Server(target="quoin", appendfsync="no") as quoin, \
            redis.client() as model, quoin.client() as client:
        for size in (*range(120, 130), *range(16374, 16384), *range(2097140, 2097152)):
            client("XADD", "s", "1-1", "f", b"v" * size)
            for giver, taker in ((client, model), (model, client)):
                taker("DEL", "s")
                ask(taker, ["RESTORE", "s", 0, giver("DUMP", "s")], "OK")
            same(model("XREVRANGE", "s", "+", "-"), [[b"1-1", [b"f", b"v" * size]]])
            same(client("XREVRANGE", "s", "+", "-"), [[b"1-1", [b"f", b"v" * size]]])
            client("DEL", "s")
