"""Data of every type, and a directory and a backup with these data as an earlier build has written
them (tests/upgrade/record.py).

    recorded.unpack("single", server.data)
    recorded.check(server.start())
"""

import base64
import collections
import hashlib
import json
import lzma
import os
import struct
import zlib

from dynamo import expressions, item, table_definition
from options import ROOT
from quoin import same
from resp import Error

FOLDER = os.path.join(ROOT, "tests/upgrade")
BACKUP_KEY = ("--backup-key-command", f"echo {'5a' * 32}")
YEAR_2100_MS = 4102444800000
SCRIPT = "return redis.call('GET', KEYS[1])"
LIBRARY = "#!lua name=lib\nredis.register_function('twice', function(_, a) return 2 * a[1] end)"
NAMES = [b"element-%03d" % number for number in range(130)]  # too many for one row
LONG = b"".join(b"%05d" % number for number in range(1800))  # chunks in a blob file

# The commands that make a state, a command that reads it, its reply, and a function that selects
# the part of the reply that does not depend on the time.
State = collections.namedtuple("State", "writes read reply select", defaults=[lambda reply: reply])


def pairs(names, value):
    return [word for number, name in enumerate(names) for word in (name, value(number))]


def queue_states(tag):
    """Messages expire after at most 14 days, so only the queues and their directory are checked."""
    dead, fifo = f"{tag}-dead.fifo", f"{tag}.fifo"
    policy = '{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:%s","maxReceiveCount":3}'
    is_fifo = ("Attributes", "FifoQueue", "true")
    return [
        State([("SQS", "CreateQueue", dead, *is_fifo),
               ("SQS", "CreateQueue", fifo, *is_fifo, "Attributes", "RedrivePolicy", policy % dead),
               ("SQS", "SendMessage", fifo, "MessageBody", "m", "MessageGroupId", "g",
                "MessageDeduplicationId", "d")],
              ("SQS", "GetQueueAttributes", fifo, "AttributeNames", "RedrivePolicy"),
              [b"Attributes", [b"RedrivePolicy", (policy % dead).encode()]]),
        State([("SQS", "TagQueue", fifo, "Tags", "k", "v")], ("SQS", "ListQueueTags", fifo),
              [b"Tags", [b"k", b"v"]]),
        State([], ("SQS", "ListDeadLetterSourceQueues", dead), [b"queueUrls", [fifo.encode()]]),
    ]


def table_states(tag):
    """The queries need the definition, the index rows and the items."""
    def dynamo(action, *route, **members):
        return ("DYNAMO", action, *route, json.dumps({"TableName": tag, **members}))

    def query(condition, **members):
        return dynamo("Query", "", ProjectionExpression="n", **members,
                      **expressions(KeyConditionExpression=condition, v="v"))
    items = [item(p="v", n=-1.5, g="v", long=LONG), item(p="v", n=2, g="w")]
    reply = '{"Items":[%s],"Count":%d,"ScannedCount":%d}'
    first, second = ('{"n":{"N":"%s"}}' % number for number in (-1.5, 2))
    return [
        State([dynamo("CreateTable", **table_definition(tag, "p:S", "n:N", by_g=("g:S",))),
               *(dynamo("PutItem", "", Item=one) for one in items)],
              query("p = :v"), (reply % (f"{first},{second}", 2, 2)).encode()),
        State([], query("g = :v", IndexName="by_g"), (reply % (first, 1, 1)).encode()),
    ]


def bucket_states(tag):
    """An object in its record, and one with a piece. Uploads expire, so none is recorded."""
    def text(*parts):
        return b"".join(struct.pack("<I", len(part)) + part for part in parts)

    def put(name, content, offset):
        record = struct.pack(">17x16s16xBxI", hashlib.md5(content).digest(), 1, zlib.crc32(content))
        record += text(text(b"content-type", b"a/b"), tags, b"")
        return ("S3", "PUTOBJECT", f"{tag}/{name}", record, "", "", part, offset, content[offset:])

    def entry(name, content):
        etag = f'"{hashlib.md5(content).hexdigest()}"'
        return [name, b"CRC32", 0, len(content), etag.encode()]
    part, tags, small = b"0123456789abcdef", text(b"k", b"v"), b"small"
    return [
        State([("S3", "CREATEBUCKET", tag, "place", tags)], ("S3", "GETBUCKET", tag),
              [b"place", tags, b""], lambda reply: reply[1:]),
        State([put("small", small, 0)], ("S3", "GETOBJECT", f"{tag}/small"),
              struct.pack("<Q", len(small)) + put("small", small, 0)[3][17:] + small,
              lambda reply: reply[0][9:]),
        State([("S3", "WRITEPIECE", f"{tag}/long", part, 0, LONG[:100]), put("long", LONG, 100)],
              ("S3", "GETOBJECT", f"{tag}/long"), LONG, lambda reply: reply[1]),
        State([], ("S3", "LISTOBJECTS", tag, "", "", "", 9),
              [entry(b"long", LONG), entry(b"small", small)],
              lambda reply: [[one[0], *one[2:]] for one in reply[1]]),
    ]


def states(tag):
    """The same states exist twice: as rows in LevelDB, and only in the log."""
    def key(name):
        return f"{tag}:{name}"

    def state(name, writes, read, reply):
        return State([(words[0], key(name), *words[1:]) for words in writes],
                     (read[0], key(name), *read[1:]), reply)

    scored = [word for number, name in enumerate(NAMES) for word in (number, name)]
    numbered = pairs(NAMES, lambda number: b"%d" % number)
    script = f"{SCRIPT} -- {tag}"
    return [
        state("string", [("SET", b"\0\xff\r\n")], ("GET",), b"\0\xff\r\n"),
        state("counter", [("INCRBY", 41), ("INCR",)], ("GET",), b"42"),
        state("expiring", [("SET", "v", "PXAT", YEAR_2100_MS)], ("PEXPIRETIME",), YEAR_2100_MS),
        state("deleted", [("SADD", *NAMES), ("DEL",)], ("EXISTS",), 0),
        state("medium", [("SET", LONG[:1000])], ("GET",), LONG[:1000]),
        state("long", [("SET", LONG)], ("GET",), LONG),
        state("bitmap", [("SETBIT", 200000, 1)], ("BITPOS", 1), 200000),
        state("hll", [("PFADD", "a", "b", "c")], ("PFCOUNT",), 3),
        state("geo", [("GEOADD", 13.361389, 38.115556, "p")], ("GEOHASH", "p"), [b"sqc8b49rny0"]),
        state("list", [("RPUSH", "a", 1)], ("LRANGE", 0, -1), [b"a", b"1"]),
        state("big-list", [("RPUSH", *NAMES), ("LPOP",)], ("LRANGE", 0, -1), NAMES[1:]),
        state("set", [("SADD", "b", "a")], ("SMEMBERS",), [b"b", b"a"]),
        state("big-set", [("SADD", *NAMES)], ("SMISMEMBER", *NAMES, "x"), [1] * len(NAMES) + [0]),
        state("zset", [("ZADD", 1.5, "a")], ("ZRANGE", 0, -1, "WITHSCORES"), [b"a", b"1.5"]),
        state("big-zset", [("ZADD", *scored)], ("ZRANGE", 0, -1, "WITHSCORES"), numbered),
        state("hash", [("HSET", "f", "v")], ("HGETALL",), [b"f", b"v"]),
        state("big-hash", [("HSET", *numbered)], ("HMGET", *NAMES), numbered[1::2]),
        state("expiring-field",
              [("HSET", "f", "v"), ("HPEXPIREAT", YEAR_2100_MS, "FIELDS", 1, "f")],
              ("HPEXPIRETIME", "FIELDS", 1, "f"), [YEAR_2100_MS]),
        state("stream", [("XADD", f"{n}-1", "f", NAMES[n]) for n in range(1, 50)],
              ("XRANGE", "-", "+"), [[b"%d-1" % n, [b"f", NAMES[n]]] for n in range(1, 50)]),
        State([("XGROUP", "CREATE", key("stream"), "g", 0),
               ("XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", key("stream"), ">")],
              ("XPENDING", key("stream"), "g"), [2, b"1-1", b"2-1", [[b"c", b"2"]]]),
        state("json", [("JSON.SET", "$", '{"a": 1.0}')], ("JSON.GET",), b'{"a":1.0}'),
        state("big-json", [("JSON.SET", "$", b'["%s"]' % LONG), ("JSON.ARRAPPEND", "$", 1)],
              ("JSON.GET",), b'["%s",1]' % LONG),
        state("bloom", [("BF.ADD", "a")], ("BF.MEXISTS", "a", "b"), [1, 0]),
        state("big-bloom", [("BF.RESERVE", 0.01, 9000), ("BF.MADD", *NAMES[:20])],
              ("BF.MEXISTS", *NAMES[:21]), [1] * 20 + [0]),
        State([("SELECT", 5), ("SET", key("in-5"), "v"), ("SELECT", 0)],
              ("EVAL", "redis.call('SELECT', 5) " + SCRIPT, 1, key("in-5")), b"v"),
        State([("SCRIPT", "LOAD", script)],
              ("EVALSHA", hashlib.sha1(script.encode()).hexdigest(), 1, key("counter")), b"42"),
        State([("FUNCTION", "LOAD", LIBRARY.replace("lib", tag).replace("twice", tag))],
              ("FCALL", tag, 0, 21), 42),
        State([("ACL", "SETUSER", tag, "on", ">secret", "~a*", "+get")],
              ("ACL", "DRYRUN", tag, "GET", "a"), b"OK"),
        *queue_states(tag),
        *table_states(tag),
        *bucket_states(tag),
    ]


FLUSHED, LOGGED = states("flushed"), states("logged")


def write(server, chosen=FLUSHED + LOGGED):
    with server.client() as client:
        for state in chosen:
            replies = client.pipeline(*state.writes)
            assert not any(isinstance(reply, Error) for reply in replies), (state.read, replies)


def check(*servers):
    for server in servers:
        with server.client() as client:
            for state in FLUSHED + LOGGED:
                reply = state.select(client(*state.read))
                same((state.read[:2], reply), (state.read[:2], state.reply))


# --- A directory as a text file ---

def read_files(directory):
    """Relative path -> content."""
    found = {}
    for folder, _, files in os.walk(directory):
        for name in files:
            with open(os.path.join(folder, name), "rb") as file:
                found[os.path.relpath(file.name, directory)] = file.read()
    return found


def path_of(name):
    return os.path.join(FOLDER, name + ".txt")


def pack(name, directory):
    """A line "SIZE PATH" for each file, an empty line, and all contents in xz and base64."""
    files = {path: content for path, content in sorted(read_files(directory).items())
             if os.path.basename(path) not in ("LOCK", "ballast", "clock")}
    with open(path_of(name), "w") as file:
        file.writelines(f"{len(content)} {path}\n" for path, content in files.items())
        file.write("\n" + base64.encodebytes(lzma.compress(b"".join(files.values()))).decode())


def unpack(name, directory):
    with open(path_of(name)) as file:
        listing, _, text = file.read().partition("\n\n")
    contents, at = lzma.decompress(base64.b64decode(text)), 0
    for size, path in (line.split() for line in listing.splitlines()):
        content, at = contents[at:at + int(size)], at + int(size)
        target = os.path.join(directory, path)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        with open(target, "wb") as file:
            file.write(content)
