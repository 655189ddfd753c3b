"""What protocol/cost_test.py measures: for every command that takes many arguments, or works on
many elements, requests with n of them.

A case is (name, before, requests): `before` makes the data, `requests` is what is measured, both as
functions of n that return lists of requests. The name begins with the command, as COMMAND spells
it ("xgroup|create"); what follows a colon tells cases of one command apart.
"""

import itertools

DUE_MS = 4102444800000  # in the year 2100
TOKENS = itertools.count()  # FLUSHALL deletes no token of ONCE


def names(prefix, n):
    return [f"{prefix}{i}" for i in range(n)]


def mixed(*columns):
    """One item of each column after the other: k0 v0 k1 v1 …"""
    return [item for row in zip(*columns) for item in row]


def each(n, request):
    """n requests, in which {} is the number of each."""
    return [request.replace("{}", str(i)) + "\r\n" for i in range(n)]


def one(text):
    """The same request whatever n is."""
    return lambda n: [text.format(n=n).split()]


def many(text):
    return lambda n: each(n, text)


# --- Data ---

def strings(n):
    return [["MSET", *mixed(names("k", n), names("v", n))]]


def a_function(_):
    return [["FUNCTION", "LOAD", "REPLACE",
             "#!lua name=one\nredis.register_function('one', function() return 1 end)"]]


def a_filter(n):
    return [["BF.INSERT", "b", "CAPACITY", 2 * n, "ITEMS", *names("m", n)]]


def a_document(n):
    members = ",".join(f'"{name}":[{name[1:]},true,"s"]' for name in names("m", n))
    return [["JSON.SET", "j", "$", '{"array":[%s0],%s}' % ("1," * n, members)]]


def documents(n):
    return [["JSON.MSET", *mixed(names("k", n), ["$"] * n, ["[1]"] * n)]]


def a_list(n):
    return [["RPUSH", "l", *names("e", n)]]


def lists(n):
    return each(n, "RPUSH k{} a")


def a_set(n):
    return [["SADD", "s", *names("m", n)]]


def two_sets(n):
    return a_set(n) + [["SADD", "s2", *names("m", n)]]


def numbers(n):
    return [["SADD", "s", *range(n)]]


def sets(n):
    return each(n, "SADD k{} a b")


def a_zset(n):
    return [["ZADD", "z", *mixed(range(n), names("m", n))]]


def equal_scores(n):
    return [["ZADD", "z", *mixed([0] * n, names("m", n))]]


def two_zsets(n):
    return a_zset(n) + [["ZADD", "z2", *mixed(range(n), names("m", n))]]


def zsets(n):
    return each(n, "ZADD k{} 1 a 2 b")


def a_hash(n):
    return [["HSET", "h", *mixed(names("f", n), names("v", n))]]


def dying_fields(n):
    return a_hash(n) + [["HPEXPIREAT", "h", DUE_MS, "FIELDS", n, *names("f", n)]]


def a_stream(n):
    return each(n, "XADD x 1-{} f v")


def streams(n):
    return each(n, "XADD k{} 1-1 f v")


def a_group(n):
    return a_stream(n) + [["XGROUP", "CREATE", "x", "g", "0"]]


def pending(n):
    return a_group(n) + [["XREADGROUP", "GROUP", "g", "c", "COUNT", n, "STREAMS", "x", ">"]]


def groups(n):
    return each(n, "XGROUP CREATE x g{} 0 MKSTREAM")


def consumers(n):
    group = [["XGROUP", "CREATE", "x", "g", "0", "MKSTREAM"]]
    return group + each(n, "XGROUP CREATECONSUMER x g c{}")


def stream_groups(n):
    return each(n, "XGROUP CREATE k{} g 0 MKSTREAM")


def places(n):
    longitudes = [i % 360 - 180 for i in range(n)]
    latitudes = [i % 170 - 85 for i in range(n)]
    return [["GEOADD", "z", *mixed(longitudes, latitudes, names("m", n))]]


def scripts(n):
    return [["SCRIPT", "LOAD", f"return {i}"] for i in range(n)]


def then_flush_scripts(requests):
    """A script that is stored already costs less, and FLUSHALL deletes none."""
    return lambda n: [*requests(n), ["SCRIPT", "FLUSH"]]


def ids(n):
    return [f"1-{i}" for i in range(n)]


def counted(n):
    return [n, *names("k", n)]


def nothing(_n):
    return []


# --- Cases ---

STRINGS = [
    ("mset", nothing, strings),
    ("mset: again", strings, strings),
    ("mset: one key", nothing, lambda n: [["MSET", *["k", "v"] * n]]),
    ("msetnx", nothing, lambda n: [["MSETNX", *mixed(names("k", n), names("v", n))]]),
    ("msetex", nothing, lambda n: [["MSETEX", n, *mixed(names("k", n), names("v", n)), "EX", 100]]),
    ("mget", strings, lambda n: [["MGET", *names("k", n)]]),
    ("mget: one key", strings, lambda n: [["MGET", *["k1"] * n]]),
    ("mget: each key twice", strings, lambda n: [["MGET", *names("k", n), *names("k", n)]]),
    ("mget: no key", strings, lambda n: [["MGET", *names("no", n)]]),
    ("del", strings, lambda n: [["DEL", *names("k", n)]]),
    ("del: lists", lists, lambda n: [["DEL", *names("k", n)]]),
    ("unlink", strings, lambda n: [["UNLINK", *names("k", n)]]),
    ("exists", strings, lambda n: [["EXISTS", *names("k", n)]]),
    ("touch", strings, lambda n: [["TOUCH", *names("k", n)]]),
    ("append", nothing, many("APPEND k {}")),
    ("setrange", nothing, many("SETRANGE k {} x")),
    ("setrange: backwards", one("SETRANGE k {n} x"), lambda n: each(n, "SETRANGE k {} x")[::-1]),
    ("getrange", one("SETRANGE k {n}000 x"), one("GETRANGE k 0 -1")),
    ("set: one key", nothing, many("SET k {}")),
    ("set", nothing, many("SET k{} v")),
    ("get", strings, many("GET k{}")),
    ("incr", nothing, many("INCR k")),
    ("setbit", nothing, many("SETBIT k {} 1")),
    ("bitcount", one("SETBIT k {n}000 1"), one("BITCOUNT k")),
    ("bitpos", one("SETBIT k {n}000 1"), one("BITPOS k 1")),
    ("bitop", strings, lambda n: [["BITOP", "OR", "to", *names("k", n)]]),
    ("bitfield", nothing,
     lambda n: [["BITFIELD", "k", *mixed(["SET"] * n, ["u8"] * n, names("#", n), [1] * n)]]),
    ("bitfield_ro", one("SETBIT k {n}0 1"),
     lambda n: [["BITFIELD_RO", "k", *mixed(["GET"] * n, ["u8"] * n, names("#", n))]]),
    ("bf.add", a_filter, many("BF.ADD b {}")),
    ("bf.madd", a_filter, lambda n: [["BF.MADD", "b", *names("e", n)]]),
    ("bf.insert", nothing, lambda n: [["BF.INSERT", "b", "CAPACITY", n, "ITEMS", *names("e", n)]]),
    ("bf.exists", a_filter, many("BF.EXISTS b {}")),
    ("bf.mexists", a_filter, lambda n: [["BF.MEXISTS", "b", *names("e", n)]]),
    ("bf.scandump", a_filter, one("BF.SCANDUMP b 1")),
    ("bf.loadchunk", a_filter, lambda n: [["BF.LOADCHUNK", "b", n + 1, "x" * n]]),
    ("json.set", nothing, a_document),
    ("json.set: all matches", a_document, one("JSON.SET j $.*[0] 12")),
    ("json.mset", nothing, documents),
    ("json.mget", documents, lambda n: [["JSON.MGET", *names("k", n), "$[0]"]]),
    ("json.merge", a_document, one('JSON.MERGE j $.* {{"a":1}}')),
    ("json.arrappend", a_document, lambda n: [["JSON.ARRAPPEND", "j", "$.array", *range(n)]]),
    ("json.arrinsert", a_document, one("JSON.ARRINSERT j $.* 1 7")),
    ("json.arrindex", a_document, one("JSON.ARRINDEX j $.array 0")),
    ("json.arrtrim", a_document, one("JSON.ARRTRIM j $.* 1 1")),
    ("json.strappend", a_document, one('JSON.STRAPPEND j $..* "t"')),
    ("json.debug|memory", a_document, one("JSON.DEBUG MEMORY j $..*")),
    *[(f"json.{name}", a_document, one(f"JSON.{name} j $..* 2"))
      for name in ("numincrby", "nummultby", "numpowby")],
    *[(f"json.{name}", a_document, one(f"JSON.{name} j $..*"))
      for name in ("get", "type", "resp", "strlen", "objlen", "objkeys", "arrlen", "arrpop",
                   "toggle", "clear", "del", "forget")],
    ("pfadd", nothing, lambda n: [["PFADD", "p", *names("e", n)]]),
    ("pfadd: one by one", nothing, many("PFADD p {}")),
    ("pfcount", many("PFADD k{} a"), lambda n: [["PFCOUNT", *names("k", n)]]),
    ("pfmerge", many("PFADD k{} a"), lambda n: [["PFMERGE", "to", *names("k", n)]]),
]

KEYS = [
    ("keys", strings, one("KEYS *")),
    ("scan", strings, one("SCAN 0 COUNT {n}")),
    ("dbsize", strings, one("DBSIZE")),
    ("randomkey", strings, many("RANDOMKEY")),
    ("flushdb", strings, one("FLUSHDB")),
    ("flushall", strings, one("FLUSHALL")),
    ("flushdb: again and again", nothing, many("FLUSHDB")),
    ("copy", a_list, one("COPY l to")),
    ("rename", many("SET k{} v"), many("RENAME k{} to")),
    ("rename: a chain", one("SET k0 v"),
     lambda n: [["RENAME", f"k{i}", f"k{i + 1}"] for i in range(n)]),
    ("expire", strings, many("EXPIRE k{} 100")),
    ("persist", lambda n: strings(n) + each(n, "EXPIRE k{} 100"), many("PERSIST k{}")),
    ("dump", a_list, one("DUMP l")),
    ("sort", numbers, one("SORT s")),
    ("sort: gets", numbers, lambda n: [["SORT", "s", "LIMIT", 0, 10, *["GET", "#"] * n]]),
    ("sort: store", numbers, one("SORT s STORE to")),
    ("sort_ro", numbers, one("SORT_RO s")),
]

LISTS = [
    ("rpush", nothing, a_list),
    ("rpush: one by one", nothing, many("RPUSH l {}")),
    ("lpush", nothing, lambda n: [["LPUSH", "l", *names("e", n)]]),
    ("lpush: one by one", nothing, many("LPUSH l {}")),
    ("rpushx", one("RPUSH l a"), lambda n: [["RPUSHX", "l", *names("e", n)]]),
    ("lpushx", one("RPUSH l a"), lambda n: [["LPUSHX", "l", *names("e", n)]]),
    ("lpop", a_list, one("LPOP l {n}")),
    ("lpop: one by one", a_list, many("LPOP l")),
    ("rpop", a_list, one("RPOP l {n}")),
    ("rpop: one by one", a_list, many("RPOP l")),
    ("lrange", a_list, one("LRANGE l 0 -1")),
    ("lrem", lambda n: [["RPUSH", "l", *["a", "b"] * n]], one("LREM l 0 a")),
    ("ltrim", a_list, one("LTRIM l 1 1")),
    ("lpos", a_list, one("LPOS l no")),
    ("lpos: all", lambda n: [["RPUSH", "l", *["a"] * n]], one("LPOS l a COUNT 0")),
    ("lindex", a_list, one("LINDEX l {n}")),
    ("lset", a_list, one("LSET l -1 a")),
    ("lmove", a_list, many("LMOVE l l LEFT RIGHT")),
    ("lmovem", a_list, one("LMOVEM l to LEFT RIGHT COUNT {n} OBO")),
    ("lmovem: half", a_list, lambda n: [["LMOVEM", "l", "l", "LEFT", "RIGHT", "COUNT", n // 2,
                                         "BULK"]]),
    ("rpoplpush", a_list, many("RPOPLPUSH l to")),
    ("lmpop", one("RPUSH k0 a"), lambda n: [["LMPOP", n, *names("k", n)[::-1], "LEFT"]]),
    ("lmpop: many", a_list, one("LMPOP 1 l LEFT COUNT {n}")),
]

SETS = [
    ("sadd", nothing, a_set),
    ("sadd: numbers", nothing, numbers),
    ("sadd: numbers backwards", nothing, lambda n: [["SADD", "s", *range(n, 0, -1)]]),
    ("sadd: one by one", nothing, many("SADD s m{}")),
    ("srem", a_set, lambda n: [["SREM", "s", *names("m", n)]]),
    ("srem: numbers", numbers, lambda n: [["SREM", "s", *range(n)]]),
    ("smembers", a_set, one("SMEMBERS s")),
    ("smismember", a_set, lambda n: [["SMISMEMBER", "s", *names("m", n)]]),
    ("sscan", a_set, one("SSCAN s 0 COUNT {n}")),
    ("spop", a_set, one("SPOP s {n}")),
    ("spop: half", a_set, lambda n: [["SPOP", "s", n // 2]]),
    ("spop: one by one", a_set, many("SPOP s")),
    ("srandmember", a_set, one("SRANDMEMBER s {n}")),
    ("srandmember: half", a_set, lambda n: [["SRANDMEMBER", "s", n // 2]]),
    ("srandmember: repeats", a_set, one("SRANDMEMBER s -{n}")),
    ("smove", a_set, many("SMOVE s to m{}")),
    ("sinter", two_sets, one("SINTER s s2")),
    ("sinter: many sets", sets, lambda n: [["SINTER", *names("k", n)]]),
    ("sintercard", two_sets, one("SINTERCARD 2 s s2")),
    ("sintercard: many sets", sets, lambda n: [["SINTERCARD", *counted(n)]]),
    ("sinterstore", sets, lambda n: [["SINTERSTORE", "to", *names("k", n)]]),
    ("sunion", two_sets, one("SUNION s s2")),
    ("sunion: many sets", sets, lambda n: [["SUNION", *names("k", n)]]),
    ("sunioncard", two_sets, one("SUNIONCARD 2 s s2")),
    ("sunioncard: many sets", sets, lambda n: [["SUNIONCARD", *counted(n)]]),
    ("sunioncard: estimate", two_sets, one("SUNIONCARD 2 s s2 APPROX")),
    ("sunionstore", sets, lambda n: [["SUNIONSTORE", "to", *names("k", n)]]),
    ("sdiff", two_sets, one("SDIFF s s2")),
    ("sdiff: many sets", sets, lambda n: [["SDIFF", *names("k", n)]]),
    ("sdiffcard", two_sets, one("SDIFFCARD 2 s s2")),
    ("sdiffcard: many sets", sets, lambda n: [["SDIFFCARD", *counted(n)]]),
    ("sdiffstore", sets, lambda n: [["SDIFFSTORE", "to", *names("k", n)]]),
]

ZSETS = [
    ("zadd", nothing, a_zset),
    ("zadd: backwards", nothing, lambda n: [["ZADD", "z", *mixed(range(n, 0, -1), names("m", n))]]),
    ("zadd: equal scores", nothing, equal_scores),
    ("zadd: one by one", nothing, many("ZADD z {} {}")),
    ("zadd: again", a_zset, equal_scores),
    ("zincrby", a_zset, many("ZINCRBY z 7 m{}")),
    ("zrem", a_zset, lambda n: [["ZREM", "z", *names("m", n)]]),
    ("zmscore", a_zset, lambda n: [["ZMSCORE", "z", *names("m", n)]]),
    ("zrange", a_zset, one("ZRANGE z 0 -1")),
    ("zrevrange", a_zset, one("ZREVRANGE z 0 -1")),
    ("zrangebyscore", a_zset, one("ZRANGEBYSCORE z -inf +inf")),
    ("zrangebyscore: offset", a_zset, one("ZRANGEBYSCORE z -inf +inf LIMIT {n} 1")),
    ("zrevrangebyscore", a_zset, one("ZREVRANGEBYSCORE z +inf -inf")),
    ("zrangebylex", equal_scores, one("ZRANGEBYLEX z - +")),
    ("zrangebylex: offset", equal_scores, one("ZRANGEBYLEX z - + LIMIT {n} 1")),
    ("zrevrangebylex", equal_scores, one("ZREVRANGEBYLEX z + -")),
    ("zrangestore", a_zset, one("ZRANGESTORE to z 0 -1")),
    ("zcount", a_zset, many("ZCOUNT z {} +inf")),
    ("zlexcount", equal_scores, many("ZLEXCOUNT z [m{} +")),
    ("zrank", a_zset, many("ZRANK z m{}")),
    ("zrevrank", a_zset, many("ZREVRANK z m{}")),
    ("zscan", a_zset, one("ZSCAN z 0 COUNT {n}")),
    ("zpopmin", a_zset, one("ZPOPMIN z {n}")),
    ("zpopmin: one by one", a_zset, many("ZPOPMIN z")),
    ("zpopmax", a_zset, one("ZPOPMAX z {n}")),
    ("zmpop", one("ZADD k0 1 a"), lambda n: [["ZMPOP", n, *names("k", n)[::-1], "MIN"]]),
    ("zmpop: many", a_zset, one("ZMPOP 1 z MIN COUNT {n}")),
    ("zrandmember", a_zset, one("ZRANDMEMBER z {n}")),
    ("zrandmember: half", a_zset, lambda n: [["ZRANDMEMBER", "z", n // 2]]),
    ("zrandmember: repeats", a_zset, one("ZRANDMEMBER z -{n}")),
    ("zremrangebyrank", a_zset, one("ZREMRANGEBYRANK z 0 -1")),
    ("zremrangebyscore", a_zset, one("ZREMRANGEBYSCORE z -inf +inf")),
    ("zremrangebylex", equal_scores, one("ZREMRANGEBYLEX z - +")),
    ("zinter", two_zsets, one("ZINTER 2 z z2")),
    ("zinter: many sets", zsets, lambda n: [["ZINTER", *counted(n)]]),
    ("zintercard", two_zsets, one("ZINTERCARD 2 z z2")),
    ("zintercard: many sets", zsets, lambda n: [["ZINTERCARD", *counted(n)]]),
    ("zinterstore", zsets, lambda n: [["ZINTERSTORE", "to", *counted(n)]]),
    ("zunion", two_zsets, one("ZUNION 2 z z2")),
    ("zunion: many sets", zsets, lambda n: [["ZUNION", *counted(n)]]),
    ("zunionstore", zsets, lambda n: [["ZUNIONSTORE", "to", *counted(n), "WEIGHTS", *[2] * n]]),
    ("zdiff", two_zsets, one("ZDIFF 2 z z2")),
    ("zdiff: many sets", zsets, lambda n: [["ZDIFF", *counted(n)]]),
    ("zdiffstore", zsets, lambda n: [["ZDIFFSTORE", "to", *counted(n)]]),
    ("geoadd", nothing, places),
    ("geohash", places, lambda n: [["GEOHASH", "z", *names("m", n)]]),
    ("geopos", places, lambda n: [["GEOPOS", "z", *names("m", n)]]),
    ("geosearch", places, one("GEOSEARCH z FROMLONLAT 0 0 BYRADIUS 30000 km ASC")),
    ("geosearchstore", places, one("GEOSEARCHSTORE to z FROMLONLAT 0 0 BYRADIUS 30000 km")),
    ("georadius", places, one("GEORADIUS z 0 0 30000 km")),
    ("georadius_ro", places, one("GEORADIUS_RO z 0 0 30000 km")),
    ("georadiusbymember", places, one("GEORADIUSBYMEMBER z m1 30000 km")),
    ("georadiusbymember_ro", places, one("GEORADIUSBYMEMBER_RO z m1 30000 km")),
]

HASHES = [
    ("hset", nothing, a_hash),
    ("hset: one by one", nothing, many("HSET h f{} v")),
    ("hset: one field", nothing, many("HSET h f v{}")),
    ("hmset", nothing, lambda n: [["HMSET", "h", *mixed(names("f", n), names("v", n))]]),
    ("hmget", a_hash, lambda n: [["HMGET", "h", *names("f", n)]]),
    ("hgetall", a_hash, one("HGETALL h")),
    ("hkeys", a_hash, one("HKEYS h")),
    ("hvals", a_hash, one("HVALS h")),
    ("hdel", a_hash, lambda n: [["HDEL", "h", *names("f", n)]]),
    ("hdel: one by one", a_hash, many("HDEL h f{}")),
    ("hscan", a_hash, one("HSCAN h 0 COUNT {n}")),
    ("hrandfield", a_hash, one("HRANDFIELD h {n}")),
    ("hrandfield: half", a_hash, lambda n: [["HRANDFIELD", "h", n // 2]]),
    ("hrandfield: repeats", a_hash, one("HRANDFIELD h -{n}")),
    ("hexpire", a_hash, lambda n: [["HEXPIRE", "h", 1000, "FIELDS", n, *names("f", n)]]),
    ("hexpire: one field", a_hash, many("HEXPIRE h 1{} FIELDS 1 f1")),
    ("hpexpire", a_hash, lambda n: [["HPEXPIRE", "h", 1000000, "FIELDS", n, *names("f", n)]]),
    ("hexpireat", a_hash, lambda n: [["HEXPIREAT", "h", DUE_MS // 1000, "FIELDS", n,
                                      *names("f", n)]]),
    ("hpexpireat", a_hash, lambda n: [["HPEXPIREAT", "h", DUE_MS, "FIELDS", n, *names("f", n)]]),
    ("hpexpireat: past", a_hash, lambda n: [["HPEXPIREAT", "h", 1, "FIELDS", n, *names("f", n)]]),
    ("httl", dying_fields, lambda n: [["HTTL", "h", "FIELDS", n, *names("f", n)]]),
    ("hpttl", dying_fields, lambda n: [["HPTTL", "h", "FIELDS", n, *names("f", n)]]),
    ("hexpiretime", dying_fields, lambda n: [["HEXPIRETIME", "h", "FIELDS", n, *names("f", n)]]),
    ("hpexpiretime", dying_fields, lambda n: [["HPEXPIRETIME", "h", "FIELDS", n, *names("f", n)]]),
    ("hpersist", dying_fields, lambda n: [["HPERSIST", "h", "FIELDS", n, *names("f", n)]]),
    ("hgetdel", dying_fields, lambda n: [["HGETDEL", "h", "FIELDS", n, *names("f", n)]]),
    ("hgetex", dying_fields, lambda n: [["HGETEX", "h", "PERSIST", "FIELDS", n, *names("f", n)]]),
    ("hsetex", dying_fields, lambda n: [["HSETEX", "h", "EX", 100, "FIELDS", n,
                                         *mixed(names("f", n), names("v", n))]]),
]

STREAMS = [
    ("xadd", nothing, a_stream),
    ("xadd: fields", nothing, lambda n: [["XADD", "x", "*", *mixed(names("f", n), names("v", n))]]),
    ("xadd: trims", a_stream, many("XADD x MAXLEN 1000 * f v")),
    ("xdel", a_stream, lambda n: [["XDEL", "x", *ids(n)[1:]]]),
    ("xdel: one by one", a_stream, lambda n: [["XDEL", "x", name] for name in ids(n)[1:]]),
    ("xdelex", pending, lambda n: [["XDELEX", "x", "DELREF", "IDS", n - 1, *ids(n)[1:]]]),
    ("xtrim", a_stream, one("XTRIM x MAXLEN 0")),
    ("xrange", a_stream, one("XRANGE x - +")),
    ("xrevrange", a_stream, one("XREVRANGE x + -")),
    ("xread", streams, lambda n: [["XREAD", "STREAMS", *names("k", n), *[0] * n]]),
    ("xread: one stream", a_stream, one("XREAD STREAMS x 0")),
    ("xreadgroup", a_group, one("XREADGROUP GROUP g c STREAMS x >")),
    ("xreadgroup: one by one", a_group, many("XREADGROUP GROUP g c COUNT 1 STREAMS x >")),
    ("xreadgroup: claims", pending, one("XREADGROUP GROUP g d CLAIM 0 STREAMS x >")),
    ("xreadgroup: claims one by one", pending,
     many("XREADGROUP GROUP g d CLAIM 0 COUNT 1 STREAMS x >")),
    ("xreadgroup: history", pending, one("XREADGROUP GROUP g c STREAMS x 0")),
    ("xreadgroup: many streams", stream_groups,
     lambda n: [["XREADGROUP", "GROUP", "g", "c", "STREAMS", *names("k", n), *[">"] * n]]),
    ("xack", pending, lambda n: [["XACK", "x", "g", *ids(n)[1:]]]),
    ("xackdel", pending, lambda n: [["XACKDEL", "x", "g", "IDS", n - 1, *ids(n)[1:]]]),
    ("xnack", pending, lambda n: [["XNACK", "x", "g", "FAIL", "IDS", n - 1, *ids(n)[1:]]]),
    ("xclaim", pending, lambda n: [["XCLAIM", "x", "g", "d", 0, *ids(n)[1:]]]),
    ("xautoclaim", pending, one("XAUTOCLAIM x g d 0 0 COUNT {n}")),
    ("xpending", pending, one("XPENDING x g")),
    ("xpending: extended", pending, one("XPENDING x g - + {n}")),
    ("xpending: consumers", consumers, one("XPENDING x g")),
    ("xgroup|create", nothing, groups),
    ("xgroup|createconsumer", nothing, consumers),
    ("xgroup|delconsumer", pending, one("XGROUP DELCONSUMER x g c")),
    ("xgroup|delconsumer: one by one", consumers, many("XGROUP DELCONSUMER x g c{}")),
    ("xgroup|destroy", pending, one("XGROUP DESTROY x g")),
    ("xgroup|destroy: one by one", groups, many("XGROUP DESTROY x g{}")),
    ("xinfo|groups", groups, one("XINFO GROUPS x")),
    ("xinfo|consumers", consumers, one("XINFO CONSUMERS x g")),
    ("xinfo|stream", pending, one("XINFO STREAM x FULL COUNT 0")),
]


def waits(first, last):
    """A request that waits for n keys until its time is over, the shortest there is."""
    return lambda n: [[*first.split(), *names("k", n), *last.split()]]


BLOCKING = [
    ("blpop", nothing, waits("BLPOP", "0.001")),
    ("brpop", nothing, waits("BRPOP", "0.001")),
    ("blpop: one key", nothing, lambda n: [["BLPOP", *["k"] * n, "0.001"]]),
    ("blmpop", nothing, lambda n: [["BLMPOP", "0.001", *counted(n), "LEFT"]]),
    ("bzpopmin", nothing, waits("BZPOPMIN", "0.001")),
    ("bzpopmax", nothing, waits("BZPOPMAX", "0.001")),
    ("bzmpop", nothing, lambda n: [["BZMPOP", "0.001", *counted(n), "MIN"]]),
    ("xread: waits", nothing,
     lambda n: [["XREAD", "BLOCK", 1, "STREAMS", *names("k", n), *["$"] * n]]),
    ("xreadgroup: waits", stream_groups,
     lambda n: [["XREADGROUP", "GROUP", "g", "c", "BLOCK", 1,
                 "STREAMS", *names("k", n), *[">"] * n]]),
]

LOOP = "for i = 1, {n} do redis.call('SET', 'k' .. i, i) end"

TRANSACTIONS = [
    ("watch", nothing, lambda n: [["WATCH", *names("k", n)], ["UNWATCH"]]),
    ("watch: again", nothing, lambda n: [["WATCH", *names("k", n)]] * 2 + [["UNWATCH"]]),
    ("watch: changed", strings, lambda n: [["WATCH", *names("k", n)], *strings(n), ["UNWATCH"]]),
    ("unwatch", strings, lambda n: [["WATCH", *names("k", n)], ["FLUSHALL"], ["UNWATCH"]]),
    ("exec", nothing, lambda n: [["MULTI"], *each(n, "SET k{} v"), ["EXEC"]]),
    ("exec: watched keys", strings, lambda n: [["WATCH", *names("k", n)], ["MULTI"], ["EXEC"]]),
    ("exec: one key", nothing, lambda n: [["MULTI"], *each(n, "INCR k"), ["EXEC"]]),
    ("exec: changes and flushes", nothing,
     lambda n: [["MULTI"], *(["SET k v\r\n"] * 19 + [["FLUSHDB"]]) * (n // 20), ["EXEC"]]),
    ("exec: changes and scans", nothing,
     lambda n: [["MULTI"], *mixed(each(n // 4, "SET k{} v"), [["SCAN", 0]] * (n // 4)), ["EXEC"]]),
    ("exec: changes and random keys", strings,
     lambda n: [["MULTI"], *mixed(each(n // 4, "SET k{} v"), [["RANDOMKEY"]] * (n // 4)),
                ["EXEC"]]),
    ("exec: cold keys", strings, lambda n: [["MULTI"], *each(n, "GET k{}"), ["EXEC"]]),
    ("exec: functions", a_function,
     lambda n: [["MULTI"], ["MGET", *names("k", 4)], *each(n, "FCALL one 0"), ["EXEC"]]),
    ("discard", nothing, lambda n: [["MULTI"], *each(n, "SET k{} v"), ["DISCARD"]]),
    ("once", nothing, lambda n: [["ONCE", next(TOKENS), "INCR", "k"] for i in range(n)]),
    ("once: keys", nothing, lambda n: [["ONCE", next(TOKENS), *strings(n)[0]]]),
    ("eval", strings, lambda n: [["EVAL", "return #KEYS", *counted(n)]]),
    ("eval: arguments", nothing, lambda n: [["EVAL", "return #ARGV", 0, *names("a", n)]]),
    ("eval: commands", nothing, lambda n: [["EVAL", LOOP.format(n=n), 0]]),
    ("eval: reads", strings,
     lambda n: [["EVAL", "for i = 1, #KEYS do redis.call('GET', KEYS[i]) end", *counted(n)]]),
    ("eval_ro", strings, lambda n: [["EVAL_RO", "return #KEYS", *counted(n)]]),
    ("eval: scripts", nothing,
     then_flush_scripts(lambda n: [["EVAL", f"return {i}", 0] for i in range(n)])),
    ("script|exists", nothing, lambda n: [["SCRIPT", "EXISTS", *names("s", n)]]),
    # Outside of a transaction, each SCRIPT LOAD waits for a sync of the log. So only few are there.
    ("script|load", nothing, then_flush_scripts(
        lambda n: [["MULTI"], *scripts(n)[n // 100:], ["EXEC"], *scripts(n // 100)])),
    ("script|flush", lambda n: strings(1) + [["MULTI"], *scripts(n), ["EXEC"]],
     one("SCRIPT FLUSH")),
]

SERVER = [
    ("command|getkeys", nothing, lambda n: [["COMMAND", "GETKEYS", "MGET", *names("k", n)]]),
    ("command|getkeysandflags", nothing,
     lambda n: [["COMMAND", "GETKEYSANDFLAGS", "MGET", *names("k", n)]]),
    # Both accept at most 2048 names (conf/guide/limits.md).
    ("command|info", nothing, lambda n: [["COMMAND", "INFO", *["get"] * min(n // 10, 2048)]]),
    ("command|docs", nothing, lambda n: [["COMMAND", "DOCS", *["get"] * min(n // 10, 2048)]]),
    ("config|get", nothing, lambda n: [["CONFIG", "GET", *["maxmemory"] * (n // 10)]]),
    ("info", nothing, lambda n: [["INFO", *["clients"] * n]]),
    ("client|list", nothing, lambda n: [["CLIENT", "LIST", "ID", *range(1, n)]]),
]


def subscriptions(kind, name="c{}"):
    """n names, first subscribed and then left again."""
    return lambda n: [[f"{kind}SUBSCRIBE", *[name.format(i) for i in range(n)]],
                      [f"{kind}UNSUBSCRIBE", *[name.format(i) for i in range(n)]]]


def listening(*requests):
    """With n channels. RESP3 lets a subscriber send other commands."""
    return lambda n: [["HELLO", 3], ["SUBSCRIBE", *names("c", n)], ["SSUBSCRIBE", *names("c", n)],
                      *[request.replace("{n}", str(n)).split() for request in requests],
                      ["UNSUBSCRIBE"], ["SUNSUBSCRIBE"], ["HELLO", 2]]


CHANNELS = [
    ("subscribe", nothing, subscriptions("")),
    ("unsubscribe", nothing, lambda n: [["SUBSCRIBE", *names("c", n)], ["UNSUBSCRIBE"]]),
    ("psubscribe", nothing, subscriptions("P", "{}*")),
    ("punsubscribe", nothing, lambda n: [["PSUBSCRIBE", *names("c", n)], ["PUNSUBSCRIBE"]]),
    ("ssubscribe", nothing, subscriptions("S")),
    ("sunsubscribe", nothing, lambda n: [["SSUBSCRIBE", *names("c", n)], ["SUNSUBSCRIBE"]]),
    ("publish", nothing, many("PUBLISH c{} x")),
    ("spublish", nothing, many("SPUBLISH c{} x")),
    ("pubsub|channels", nothing, listening("PUBSUB CHANNELS")),
    ("pubsub|shardchannels", nothing, listening("PUBSUB SHARDCHANNELS")),
    ("pubsub|numsub", nothing, lambda n: [["PUBSUB", "NUMSUB", *names("c", n)]]),
    ("pubsub|shardnumsub", nothing, lambda n: [["PUBSUB", "SHARDNUMSUB", *names("c", n)]]),
    ("client|tracking", strings,
     lambda n: [["CLIENT", "TRACKING", "ON", "NOLOOP"], ["MGET", *names("k", n)],
                *each(n, "SET k{} v"), ["CLIENT", "TRACKING", "OFF"]]),
    # A user of its own for each n: otherwise the cost would include that of the previous rules.
    ("acl|setuser", nothing,
     lambda n: [["ACL", "SETUSER", f"u-{n}", "reset", *names("~k", n), *names("&c", n)]]),
    ("acl|deluser", nothing, lambda n: [["ACL", "DELUSER", *names("u", n)]]),
]

# One command after the other, each at another place of one value.
STEPS = [
    ("lindex: each", a_list, many("LINDEX l {}")),
    ("lset: each", a_list, many("LSET l {} x")),
    ("lrem: each", a_list, many("LREM l 1 e{}")),
    ("zrange: each", a_zset, many("ZRANGE z {} {}")),
    ("xrange: each", a_stream, many("XRANGE x 1-{} + COUNT 1")),
    ("xpending: each", pending, many("XPENDING x g 1-{} + 1")),
    ("xclaim: each", pending,
     lambda n: [["XCLAIM", "x", "g", "d", 0, name] for name in ids(n)[1:]]),
    ("hrandfield: each", a_hash, many("HRANDFIELD h")),
    ("srandmember: each", a_set, many("SRANDMEMBER s")),
    ("hexpire: each", a_hash, many("HEXPIRE h 1{} FIELDS 1 f{}")),
    ("hget", dying_fields, many("HGET h f{}")),
    ("set: one hash slot", nothing, many("SET {a}{} v")),
    ("getdel", strings, many("GETDEL k{}")),
]


def with_queue(action, *member):
    return lambda n: [["SQS", action, "managed", *member * n]]


QUEUE_SETTINGS = [
    (f"sqs|{action}", one("SQS CreateQueue managed"), with_queue(action, *member))
    for action, *member in (("getqueueattributes", "AttributeNames", "QueueArn"),
                            ("setqueueattributes", "Attributes", "DelaySeconds", 1),
                            ("untagqueue", "TagKeys", "k"))]

ALL = (STRINGS + KEYS + LISTS + SETS + ZSETS + HASHES + STREAMS + BLOCKING + TRANSACTIONS + SERVER
       + CHANNELS + QUEUE_SETTINGS + STEPS)

# With several shards on several nodes, each of the n requests of these cases waits for the commits
# of the one before it. Most of them are transactions over shards.
SERIAL = {"flushdb: again and again", "rename", "rename: a chain", "rpoplpush", "smove",
          "xreadgroup: one by one", "xreadgroup: claims one by one", "client|tracking"}

# --- Many clients: (name, what each of n sends first, requests of another one) ---

CROWDS = [
    ("rpush: awaited", "BLPOP l 0", many("RPUSH l a")),
    ("zadd: awaited", "BZPOPMIN l 0", many("ZADD l 1 a")),
    ("xadd: awaited", "XREADGROUP GROUP g c BLOCK 0 STREAMS x >", many("XADD x * f v")),
    ("xadd: awaited with claims", "XREADGROUP GROUP g c BLOCK 0 CLAIM 1000000 STREAMS x >",
     many("XADD x * f v")),
    ("set: awaited", "BLPOP l 0",
     lambda n: ["SET l 1\r\n", "DEL l\r\n"] * n + each(n, "RPUSH l a")),
    ("rpush: awaited backwards", "BLPOP l{} 0",
     lambda n: [["MULTI"], *each(n, "RPUSH l{} a")[::-1], ["EXEC"]]),
    ("set: watched", "WATCH k", many("SET k {}")),
]

# --- What needs no case ---

# More than linear, as the documentation of Redis says of the command.
DOCUMENTED = {
    "lcs": "O(N*M) for strings of N and M bytes",
    "linsert": "O(N) to find the pivot: n of them in a list of n cost O(n²)",
    "client|kill": "O(N) for N clients: n of them cost O(n²)",
    "swapdb": "O(N) for N clients that watch or wait for keys of the two databases",
}

EXEMPT = {
    "a few arguments, and O(1), O(log n) or the size of one value": """
        asking auth blmove blmovem brpoplpush decr decrby delex delifeq digest echo expireat
        expiretime geodist getbit getex getset hello hexists hincrby hincrbyfloat hlen hsetnx
        hstrlen incrby incrbyfloat increx llen lolwut move multi object|encoding object|freq
        object|idletime object|refcount pexpire pexpireat pexpiretime ping psetex pttl quit
        readonly readwrite renamenx reset restore role scard select setex setnx sismember strlen
        substr time ttl type wait waitaof xcfgset xgroup|setid xlen xsetid zcard zscore
        restore-asking xidmprecord bf.card bf.debug bf.info bf.reserve json.debug|help
        client|getname client|getredir client|id client|info client|no-evict client|no-touch
        client|pause client|caching client|capa client|reply client|setinfo client|trackinginfo
        pubsub|help pubsub|numpat client|setname client|unblock client|unpause memory|usage
        client|explain monitor observe|keyshard""",
    "answered from tables of a fixed size": """
        acl|cat acl|genpass acl|help acl|whoami client|help cluster|help command|count command|help
        function|help command|list config|help config|resetstat config|rewrite config|set
        commandlog|get commandlog|help commandlog|len commandlog|reset latency|doctor latency|graph
        latency|help latency|histogram latency|history latency|latest latency|reset
        memory|help module|help module|list object|help raft|help script|help slowlog|get
        slowlog|help slowlog|len slowlog|reset sqs|help xgroup|help
        xinfo|help accesskey|help backup|help encryption|help observe|help observe|events
        observe|history observe|audit observe|bigkeys observe|conflicts observe|hotkeys
        observe|slots hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop""",
    "at most ten messages; tests/protocol/sqs_costs_test.py counts their work in large queues": """
        sqs|sendmessage sqs|sendmessagebatch sqs|receivemessage sqs|deletemessage
        sqs|deletemessagebatch sqs|changemessagevisibility sqs|changemessagevisibilitybatch
        sqs|peekmessages""",
    "at most 100 queues, each like GetQueueAttributes": "sqs|describequeues",
    "for operators: as many as there are nodes, shards or slots": """
        cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|count-failure-reports
        cluster|countkeysinslot cluster|delslots cluster|delslotsrange cluster|failover
        cluster|flushslots cluster|forget cluster|getkeysinslot cluster|info cluster|keyslot
        cluster|links cluster|meet cluster|myid cluster|myshardid cluster|nodes cluster|replicas
        cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch
        cluster|setslot cluster|shards cluster|slaves
        cluster|slot-stats cluster|slots raft|add raft|grow raft|info
        raft|members raft|promote raft|remove raft|snapshot raft|split raft|transfer shutdown
        bgrewriteaof
        bgsave failover lastsave psync replconf replicaof save slaveof sync
        backup|begin backup|end encryption|rotate encryption|rewrite observe|health observe|node""",
    "a reply of limited size, or one log entry; helper threads read the files": """
        backup|base backup|log backup|read changes""",
    "for operators: as many as there are clients or pages of memory": """
        memory|doctor memory|malloc-stats memory|purge memory|stats""",
    "a limited number of attributes, tags, names or tasks, and O(log n)": """
        sqs|addpermission sqs|cancelmessagemovetask sqs|createqueue sqs|deletequeue
        sqs|getqueueurl sqs|listdeadlettersourcequeues sqs|listmessagemovetasks sqs|listqueues
        sqs|listqueuetags sqs|purgequeue sqs|removepermission sqs|startmessagemovetask
        sqs|tagqueue""",
    "at most 100 items or one page, or the definitions of a limited number of tables": """
        dynamo|batchgetitem dynamo|batchwriteitem dynamo|createtable dynamo|deleteitem
        dynamo|deletetable dynamo|describecontinuousbackups dynamo|describeendpoints
        dynamo|describelimits dynamo|describetable dynamo|describetimetolive dynamo|getitem
        dynamo|help dynamo|listtables dynamo|listtagsofresource dynamo|putitem dynamo|query
        dynamo|scan dynamo|tagresource dynamo|transactgetitems dynamo|transactwriteitems
        dynamo|untagresource dynamo|updatecontinuousbackups dynamo|updateitem dynamo|updatetable
        dynamo|updatetimetolive
        dynamo|describestream dynamo|getrecords dynamo|getsharditerator dynamo|liststreams""",
    "at most one piece, one page or 10,000 parts, or the definitions of 10,000 buckets": """
        s3|abortupload s3|checkwrite s3|completeupload s3|createbucket s3|createupload
        s3|deletebucket s3|deleteobject s3|deleteobjects s3|discard s3|getbucket s3|getobject
        s3|gettags s3|getupload s3|headobject s3|help s3|listbuckets s3|listobjects s3|listuploads
        s3|putobject s3|putpart s3|readpiece s3|setbucket s3|settags s3|writepiece""",
    "as SCAN, but only with cluster-enabled": "clusterscan",
    "for operators: as many as there are users, rules of a user or lines of the log": """
        acl|dryrun acl|getuser acl|list acl|load acl|log acl|save acl|users
        accesskey|create accesskey|delete accesskey|list""",
    "for operators: as many as there are libraries and functions": """
        function|delete function|dump function|flush function|kill function|list function|load
        function|restore function|stats""",
    "for tests": "debug pfdebug pfselftest",
    "runs as EVAL does": "evalsha evalsha_ro fcall fcall_ro script|debug script|kill "
                         "script|show",
    "its time is the other server's": "migrate",
}
