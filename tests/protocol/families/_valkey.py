"""Differences between valkey-server 8 and Redis 7.2. Quoin follows Redis 7.2.

differential.py compares Quoin with valkey-server, which otherwise behaves like Redis 7.2. Each
difference is accepted as narrowly as possible, and a row in KNOWN proves that it exists.
"""

from families import Undefined
from resp import Error, to_bytes, typed

NO_INTEGER = Error(b"ERR value is not an integer or out of range")
SYNTAX = Error(b"ERR syntax error")
CURSOR = Error(b"ERR invalid cursor")
IN_BLOCK = Error(b"ERR Command not allowed inside a transaction")
BEYOND = Error(b"ERR value is out of range, value must between -9223372036854775807 and "
               b"9223372036854775807")

# Error texts of valkey-server do not contain the word Redis.
REWORDED = {Error(b"ERR Unknown command called from script"):
            Error(b"ERR Unknown Redis command called from script"),
            Error(b"ERR Wrong number of args calling command from script"):
            Error(b"ERR Wrong number of args calling Redis command from script"),
            Error(b"ERR Please specify at least one argument for this call"):
            Error(b"ERR Please specify at least one argument for this redis lib call")}

KNOWN = [
    ("EVAL return(redis.pcall('NOSUCH')) 0", *list(REWORDED.items())[0],
     "Valkey's texts do not name Redis"),
    ("BITCOUNT k 0 x FOO", SYNTAX, NO_INTEGER, "since Valkey 8 the unit is parsed before the end"),
    ("LREM k -9223372036854775808 a", BEYOND, 0, "since Valkey 8 and Redis 7.4 (redis#12465)"),
    ("SCAN 0 TYPE nosuch", Error(b"ERR unknown type name 'nosuch'"), [b"0", []],
     "since Valkey 8 and Redis 8"),
    ("SCAN -1 COUNT", CURSOR, SYNTAX, "since Valkey 8 cursors have no sign"),
    ("SSCAN nosuch -1", CURSOR, [b"0", []], "as SCAN"),
    ("HSET k f v; EVAL return(redis.pcall('HSCAN','k',string.char(32)..'0','COUNT')) 0", SYNTAX,
     CURSOR, "since Valkey 8 cursors may begin with a space"),
    ("MULTI; MULTI", IN_BLOCK, Error(b"ERR MULTI calls can not be nested"),
     "since Valkey 8, where it also spoils the transaction"),
    ("MULTI; WATCH k", IN_BLOCK, Error(b"ERR WATCH inside MULTI is not allowed"), "as MULTI"),
]


def reworded(reply):
    """Converts error texts of valkey-server to those of Redis."""
    if isinstance(reply, Error):
        return REWORDED.get(reply, reply)
    if isinstance(reply, list):
        return type(reply)([item if type(item) is bytes else reworded(item) for item in reply])
    return reply


def forgives(words, left, right):
    """Returns whether valkey-server may reply `left` if Redis 7.2 and Quoin reply `right`."""
    name = words[0].decode("latin-1") if isinstance(words[0], bytes) else str(words[0])
    rule = RULES.get(name.lower())
    return bool(rule) and rule(words, left, right)


def bitcount(words, _left, right):
    return right == NO_INTEGER and len(words) == 5


def lrem(_words, left, right):
    is_refused = typed(left) == typed(BEYOND)
    if is_refused and isinstance(right, int) and right > 0:
        raise Undefined  # The lists differ from now on.
    return is_refused


def scan(words, left, right):
    """Some cursors are valid in only one of the two, and an unknown type is an error."""
    at = 1 if str(words[0]).upper() == "SCAN" else 2
    if right == CURSOR:
        return to_bytes(words[at]).startswith(b" ")
    if left == CURSOR:
        return to_bytes(words[at])[:1] in (b"", b"\0", b"-")  # Redis ends a cursor at a zero byte.
    return isinstance(left, Error) and left.startswith(b"ERR unknown type name")


def range_with_limit(words, _left, right):
    """Redis 7.2 ignores a negative offset (redis#12450, fixed in redis#14043)."""
    upper = [str(word).upper() for word in words]
    return right == [] and "LIMIT" in upper and upper[upper.index("LIMIT") + 1].startswith("-")


RULES = {"bitcount": bitcount, "lrem": lrem, "scan": scan, "hscan": scan, "sscan": scan,
         "zscan": scan}
RULES.update({name: range_with_limit for name in
              ("zrange", "zrangebyscore", "zrevrangebyscore", "zrangebylex", "zrevrangebylex")})
