"""Draws the arguments of S3, and reads the state of buckets."""

import struct

from resp import Error

from . import values

BUCKETS = ["photos", "files"]
KEYS = ["a", "b", "folder/a", "folder/b", "{a}c", "d"]
PIECE = 256 << 10


def text(data):
    return struct.pack("<I", len(data)) + data


def record(parts=b""):
    """See src/data/bucket/FORMAT.md. Each MD5 is zero."""
    return bytes(1 + 8 + 8 + 16 + 16 + 2) + text(b"") + text(b"") + text(parts)


def part(number):
    return bytes(16) + struct.pack("<H", number) + bytes(8 + 8 + 16 + 1 + 32)


def pairs(d):
    return text(b"name") + text(b"value") if d.chance(0.7) else b""


def bucket(d):
    return d.one(BUCKETS)


def name(d):
    return f"{bucket(d)}/{d.one(KEYS)}".encode()


def condition(d):
    return "*" if d.chance(0.2) else ""


def some_bytes(d, offset):
    return b"x" * min(d.one([0, 10, 10, 5000, 70_000, PIECE if d.chance(0.2) else 1]),
                      PIECE - offset % PIECE)


def part_end(d, of_name=None):
    """[name, id, offset, bytes], which often continue a part."""
    begun = [one for one in list(d.memories["part"]) if of_name in (None, one[0])]
    own, part_id, offset = d.one(begun[-3:]) if begun and d.chance(0.6) else \
        (of_name or name(d), d.random.randbytes(16), 0)
    return [own, part_id, offset, some_bytes(d, offset)]


def upload(d):
    return list(d.one(list(d.memories["upload"])[-3:] or [(name(d), bytes(16))]))


def put_object(d):
    own, *end = part_end(d)
    return [own, record(), condition(d), condition(d), *end]


def put_part(d):
    own, upload_id = upload(d)
    return [own, upload_id, d.one([1, 1, 2]), record(), *part_end(d, own)[1:]]


def read_piece(d):
    own, part_id, *_ = d.one(d.memories["part"] or [part_end(d)])
    return [own + b"\xffp" + part_id + bytes(4), d.one([0, 5]), d.one([0, 5, PIECE])]


def listing(d):
    return [bucket(d), d.one(["", "f"]), d.one(["", "/"]), d.one(["", "b"]), d.one([2, 1000])]


ARGUMENTS = {
    "abortupload": upload,
    "checkwrite": lambda d: d.one([upload(d), [name(d), ""]]),
    "completeupload": lambda d: [*upload(d), condition(d), condition(d), -1,
                                 record(b"".join(map(part, d.one([[1], [1], [2], [1, 2]]))))],
    "createbucket": lambda d: [bucket(d) if d.chance(0.8) else "other", "", b""],
    "createupload": lambda d: [name(d), record()],
    "deletebucket": lambda d: ["other" if d.chance(0.7) else bucket(d)],
    "deleteobject": lambda d: [name(d), condition(d)],
    "deleteobjects": lambda d: [bucket(d), *(word for _ in range(d.repeats)
                                             for word in (d.one(KEYS), condition(d)))],
    "discard": lambda d: part_end(d)[:2],
    "getbucket": lambda d: [bucket(d)],
    "getobject": lambda d: [name(d)],
    "gettags": lambda d: [name(d)],
    "getupload": upload,
    "headobject": lambda d: [name(d)],
    "help": lambda d: [],
    "listbuckets": lambda d: [],
    "listobjects": listing,
    "listuploads": lambda d: [*listing(d), ""],
    "putobject": put_object,
    "putpart": put_part,
    "readpiece": read_piece,
    "setbucket": lambda d: [bucket(d), d.one(["TAGS", "CORS"]), pairs(d)],
    "settags": lambda d: [name(d), pairs(d)],
    "writepiece": part_end,
}


def arguments(d):
    words = ARGUMENTS[d.command.name.split("|")[1]](d)
    if words and d.is_extreme():
        words[d.random.randrange(len(words))] = values.word(d)
    return words


def remember(memories, request, reply):
    """Keeps the uploads and the parts that have begun."""
    action = request[1].lower()
    if action == b"createupload" and isinstance(reply, bytes):
        memories["upload"].append((request[2], reply))
    elif action == b"writepiece" and reply == b"OK":
        memories["part"].append((request[2], request[3], int(request[4]) + len(request[5])))


def read_state(wire):
    """The record of each object, with its bytes if they are in one piece. None after an error."""
    buckets = wire.ask("S3", "LISTBUCKETS")
    if isinstance(buckets, Error):
        return {} if b"memory-only is yes" in buckets else None
    state = {}
    for own, created_ms, _ in buckets:
        state["bucket", own] = created_ms
        page = wire.ask("S3", "LISTOBJECTS", own, "", "", "", 1000)
        if isinstance(page, Error):
            return None
        for key, *entry in page[1]:
            found = wire.ask("S3", "GETOBJECT", own + b"/" + key)
            if isinstance(found, Error):
                return None
            state["object", own + b"/" + key] = (*entry, *found)
    return state
