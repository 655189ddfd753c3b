"""Random calls of the libraries bit, struct, cmsgpack and cjson, by EVAL in redis-server and in
Quoin: the results, or the texts of the errors, must be equal.

Each call is a line of Lua. A difference is printed with its line, which can be run by EVAL.
"""

import random

import pytest

from options import OPTIONS
from quoin import Server, reference_version, shorten

BATCH_CALLS = 1000

# show(...) renders results so that equal ones, and only those, have equal texts.
PRELUDE = r"""
local function hex(text)
  return (text:gsub('.', function(c) return string.format('%02x', c:byte()) end))
end
local function render(value)
  if type(value) == 'number' then return string.format('%.17g', value) end
  if type(value) == 'string' then return '"' .. hex(value) .. '"' end
  if value == cjson.null then return 'null' end
  if type(value) ~= 'table' then return tostring(value) end
  local pairs_of = {}
  for key, item in pairs(value) do pairs_of[#pairs_of + 1] = render(key) .. '=' .. render(item) end
  table.sort(pairs_of)
  return '{' .. table.concat(pairs_of, ',') .. '}'
end
local function show(good, ...)
  if not good then return 'error: ' .. tostring((...)) end
  local shown = {}
  for i = 1, select('#', ...) do shown[i] = render((select(i, ...))) end
  return table.concat(shown, ' ')
end
local function nest(count, value)
  for i = 1, count do value = {value} end
  return value
end
local function json(setting, ...)
  local library = cjson.new()
  library[setting](...)
  return library
end
local out = {}
"""

# Where stacks, sizes and positions end.
LIMITS = """
#cmsgpack.pack(unpack({}, 1, 4000))
cmsgpack.pack(unpack({}, 1, 4001))
cmsgpack.pack()
select('#', cmsgpack.unpack(('\\1'):rep(7999)))
cmsgpack.unpack(('\\1'):rep(8000))
select('#', cmsgpack.unpack(('\\144'):rep(7998)))
cmsgpack.unpack(('\\144'):rep(7999))
cmsgpack.unpack(('\\1'):rep(7999) .. '\\193')
select('#', cmsgpack.unpack_limit(('\\1'):rep(9000), 7998))
cmsgpack.unpack_limit(('\\1'):rep(9000), 7999)
cmsgpack.unpack_limit(('\\1'):rep(9000), 8000)
#cmsgpack.unpack(('\\145'):rep(3999) .. '\\1')
cmsgpack.unpack(('\\145'):rep(4000) .. '\\1')
cmsgpack.unpack(('\\145'):rep(3999) .. '\\144')
cmsgpack.unpack(('\\145'):rep(1000000))
cmsgpack.unpack(('\\129\\1'):rep(3999))
cmsgpack.unpack(('\\129\\1'):rep(4000) .. '\\1')
type(cmsgpack.unpack(('\\129\\1'):rep(3999) .. '\\128'))
cmsgpack.unpack(('\\129'):rep(7999))
cmsgpack.unpack(('\\129'):rep(8000))
cmsgpack.unpack(('\\129'):rep(1000000))
cmsgpack.unpack(('\\129'):rep(7998) .. '\\145')
type(cmsgpack.unpack(('\\129'):rep(7000) .. ('\\128\\1'):rep(7000) .. '\\1'))
cmsgpack.unpack('\\221\\255\\255\\255\\255')
cmsgpack.unpack('\\223\\255\\255\\255\\255\\1')
cmsgpack.unpack('\\219\\255\\255\\255\\255\\1')
cmsgpack.pack(('x'):rep(31)), cmsgpack.pack(('x'):rep(32))
cmsgpack.pack(('x'):rep(255)), cmsgpack.pack(('x'):rep(256))
cmsgpack.pack(('x'):rep(65535)):sub(1, 9), cmsgpack.pack(('x'):rep(65536)):sub(1, 9)
cmsgpack.pack(nest(16, 1)), cmsgpack.pack(nest(17, 1)), cmsgpack.pack(nest(300, 1))
cmsgpack.unpack_one('\\1\\2', 2), cmsgpack.unpack_one('')
cmsgpack.unpack_one('\\1\\2', 3)
cmsgpack.unpack_one('\\1\\2', -1)
cmsgpack.unpack_one('\\1\\2', 2^32)
cmsgpack.unpack_one('\\1\\2', 2^63)
cmsgpack.unpack_limit('\\1\\2', -1)
cmsgpack.unpack_limit('\\1\\2', 2^40, 2^31)
select('#', struct.unpack(('b'):rep(7997), ('x'):rep(9000)))
struct.unpack(('b'):rep(7998), ('x'):rep(9000))
struct.unpack(('b'):rep(7997), ('x'):rep(9000), 1)
struct.unpack(('b'):rep(7998), ('x'):rep(7997))
struct.unpack('b', 'abc', 0)
struct.unpack('b', 'abc', -1)
struct.unpack('', 'abc', -1)
struct.unpack('!8d', '12345678', -7)
struct.unpack('b', 'abc', -2^63)
struct.unpack('b', 'abc', 2^63)
struct.unpack('c2147483647', 'abc', 2)
struct.unpack('dc0', struct.pack('d', -1) .. 'abc')
struct.unpack('dc0', struct.pack('d', 2^63) .. 'abc')
struct.unpack('dc0', struct.pack('d', 2^64 - 2048) .. 'abc')
struct.unpack('dc0', struct.pack('d', 1/0) .. 'abc')
struct.unpack('dc0', struct.pack('d', 0/0) .. 'abc')
struct.pack('c2147483647', 'abc')
struct.pack('c2147483648', 'abc')
struct.pack('i32', 1), struct.pack('>i32', -1)
struct.pack('i33', 1)
struct.pack('i4294967297', 1)
struct.pack('!1073741824i', 1)
struct.pack('!2147483648i', 1)
struct.size('c2147483647c2147483647c2147483647')
#struct.pack(('x'):rep(100000) .. 'i', 1)
#cjson.encode(nest(1000, 1))
cjson.encode(nest(1001, 1))
#cjson.decode(('['):rep(1000) .. (']'):rep(1000))
cjson.decode(('['):rep(1001))
cjson.decode(('{"a":'):rep(1001))
cjson.encode({[10] = 1}), pcall(cjson.encode, {[11] = 1})
cjson.encode({1, 2, 3, 4, 5, [12] = 1}), pcall(cjson.encode, {1, 2, 3, 4, 5, [13] = 1})
cjson.encode(), cjson.encode(1, 2)
cjson.decode(), cjson.decode({})
cjson.decode({})
cjson.decode(12), cjson.encode(nil), cjson._NAME, cjson._VERSION
bit.tohex(-1, -2^31), bit.tohex(-1, 2^31 - 1), bit.tohex(-1, 2^31)
""".strip().splitlines()

EDGES = [0, 1, 2, 31, 32, 127, 128, 255, 256, 32767, 32768, 65535, 65536, 2**31 - 1, 2**31,
         2**32 - 1, 2**32, 2**51, 2**52 + 1, 2**53, 2**63, 2**64]
NUMBERS = ["0/0", "1/0", "-1/0", "1e300", "0.5", "1.5", "2.5", "-0.5", "3.4028234663852886e38",
           "3.5e38", "2^-149", "2^-150", "1.1", "2^63 - 1024", "2^64 - 2048"]
NO_NUMBERS = ["nil", "true", "'x'", "''", "{}", "'12'", "' 0x10 '", "'1e3'"]
JSON_PIECES = [*"{}[]:,\"\\ \t\n-+.eE0019x", "\0", "\x7f", "\xe9", "true", "false", "null", "nul",
               "nan", "Infinity", "inf", '"a"', '"b":', "\\u", "\\u00e9", "\\u20AC", "\\u0000",
               "\\ud83d", "\\ude00", "\\ud83d\\ude00", "\\n", "\\/", "1e400", "0x1F"]
JSON_SETTINGS = {"encode_sparse_array": ["true", "true, 1, 2", "false, 0, 3", "nil, 1, 0"],
                 "encode_max_depth": ["1", "3"], "decode_max_depth": ["1", "2"],
                 "encode_number_precision": ["1", "5", "14"], "encode_keep_buffer": ["false"],
                 "encode_invalid_numbers": ["true", "'null'", "'off'"],
                 "decode_invalid_numbers": ["false", "'on'"]}
STRUCT_OPTIONS = "bBhHlLTfdxsiIc"


class Draw:
    """Lines of Lua, from a seed alone."""

    def __init__(self, seed):
        self.random = random.Random(seed)

    def one(self, choices):
        return self.random.choice(choices)

    def chance(self, of):
        return self.random.random() < of

    def number(self):
        kind = self.random.random()
        if kind < 0.03:
            return self.one(NO_NUMBERS)
        if kind < 0.2:
            return self.one(NUMBERS)
        if kind < 0.6:
            return str(self.one([1, -1]) * self.one(EDGES) + self.random.randint(-2, 2))
        if kind < 0.7:
            return repr(self.random.uniform(-1e10, 1e10))
        return str(self.random.randint(-2**self.random.randint(1, 64), 2**33))

    def data(self, most=12):
        """A string literal of any bytes."""
        return literal(self.random.randbytes(self.random.randint(0, most)))

    # --- bit ---

    def bit(self):
        name = self.one(["tobit", "tohex", "bnot", "band", "bor", "bxor", "lshift", "rshift",
                         "arshift", "rol", "ror", "bswap"])
        count = 2 if self.chance(0.8) else self.random.randint(0, 4)
        return f"bit.{name}({', '.join(self.number() for _ in range(count))})"

    # --- struct ---

    def format(self):
        """A format, and the values it wants."""
        text, values = "", []
        for _ in range(self.random.randint(0, 6)):
            if self.chance(0.3):
                text += self.one([">", "<", " ", "!", "!1", "!2", "!4", "!8", "!16"]
                                 if self.chance(0.95) else ["!3", "!0", "y", "%", "7", "\\0"])
            option = self.one(STRUCT_OPTIONS)
            text += option
            if option in "iIc" and self.chance(0.7):
                text += str(self.one([0, 1, 2, 3, 4, 5, 7, 8, 9, 12, 16, 17, 32]
                                     if self.chance(0.95) else [33, 2147483647, 2147483648]))
            if option in "sc":
                values.append(self.data(20) if self.chance(0.9) else self.number())
            elif option != "x":
                values.append(self.number())
        return f"'{text}'", values

    def struct(self):
        form, values = self.format()
        if self.chance(0.1):
            return f"struct.size({form})"
        if self.chance(0.05) and values:
            values.pop()
        packed = f"struct.pack({', '.join([form] + values)})"
        if self.chance(0.4):
            return packed
        data = packed if self.chance(0.5) else self.data(60)
        if self.chance(0.3):
            form = self.format()[0]
        if self.chance(0.2):
            data = f"({data}):sub({self.random.randint(1, 4)}, {self.random.randint(-4, 20)})"
        position = f", {self.random.randint(-2, 9)}" if self.chance(0.3) else ""
        return f"struct.unpack({form}, {data}{position})"

    # --- cmsgpack ---

    def value(self, depth=0):
        kind = self.random.random()
        if kind < 0.4:
            return self.number()
        if kind < 0.65 or depth > 4:
            return self.data(self.one([4, 40]))
        if kind < 0.7:
            return self.one(["true", "false", "nil", "bit.bor",
                             f"('k'):rep({self.one(EDGES[:13])})",
                             f"nest({self.random.randint(1, 20)}, 7)"])
        items = [self.value(depth + 1) for _ in range(self.random.randint(0, 5))]
        if self.chance(0.5):
            return "{" + ", ".join(items) + "}"
        return "{" + ", ".join(f"[{self.key(depth)}] = {item}" for item in items) + "}"

    def key(self, depth):
        """No key that is nil or NaN."""
        if self.chance(0.5):
            return str(self.random.randint(-1, 5))
        return self.one([self.data(5), "1.5", "true", "2^32 + 1", "1/0", "2^53",
                         str(self.one(EDGES))])

    def packed(self):
        """Bytes as a packer writes them, or nearly."""
        data = bytearray()
        for _ in range(self.random.randint(1, 10)):
            data.append(self.one([self.random.randrange(256), self.random.randrange(0x80, 0xa4),
                                  self.random.randrange(0xc0, 0xe0)]))
            if data[-1] in range(0xc4, 0xe0) and self.chance(0.8):
                size = self.one([1, 2, 4, 8])
                small = self.random.randrange(4).to_bytes(size, "big")
                data += small if self.chance(0.6) else self.random.randbytes(size)
        return literal(bytes(data) + bytes(self.random.randrange(12)))

    def cmsgpack(self):
        values = [self.value() for _ in range(self.one([1, 1, 1, 0, 2, 3]))]
        packed = f"cmsgpack.pack({', '.join(values)})"
        if self.chance(0.4):
            return packed
        data = packed if self.chance(0.3) else self.packed()
        if self.chance(0.2):
            data = f"({data}):sub({self.random.randint(1, 3)}, {self.random.randint(-4, 20)})"
        name = self.one(["unpack", "unpack", "unpack_one", "unpack_limit"])
        options = [str(self.random.randint(-1, 5)) for _ in range(self.random.randint(0, 2))]
        return f"cmsgpack.{name}({', '.join([data] + options)})"

    # --- cjson ---

    def json_value(self, depth=0):
        """Keys are small, because Redis converts large ones to int in an undefined way."""
        if self.chance(0.6) or depth > 3:
            return self.one([self.number(), self.number(), self.data(), self.data(), "cjson.null",
                             "true", "false", "bit.bor" if self.chance(0.2) else "{}"])
        keys = ["", "", f"[{self.random.randint(-1, 14)}] = ", f"[{self.data(3)}] = ",
                self.one(["[1.5] = ", "[true] = ", "a = ", "b = "])]
        keys = keys[:self.random.randint(1, 5)]
        return "{" + ", ".join(self.one(keys) + self.json_value(depth + 1)
                               for _ in range(self.random.randint(0, 5))) + "}"

    def json_text(self, depth=0):
        """A text that is JSON, or nearly."""
        pieces = "".join(self.one(JSON_PIECES) for _ in range(self.random.randint(0, 4)))
        if self.chance(0.6) or depth > 2:
            return self.one([pieces, f'"{pieces}"', f'"{pieces}"', "1.5", "-12e3", "null", "true"])
        items = [self.json_text(depth + 1) for _ in range(self.random.randint(0, 3))]
        if self.chance(0.5):
            return "[" + ", ".join(items) + "]"
        return "{" + ",".join(f'"{self.one("abc")}": {item}' for item in items) + "}"

    def cjson(self):
        setting = self.one(list(JSON_SETTINGS))
        if self.chance(0.1):
            values = [self.one(["nil", "true", "false", "'on'", "'null'", "'x'", "{}", "-1", "0",
                                "1", "14", "15"]) for _ in range(self.one([0, 1, 1, 1, 2, 3, 4]))]
            return f"cjson.new().{setting}({', '.join(values)})"
        library = self.one(["cjson", f"json('{setting}', {self.one(JSON_SETTINGS[setting])})"])
        if self.chance(0.5):
            return f"{library}.encode({self.json_value()})"
        return f"{library}.decode({literal(self.json_text().encode('latin-1'))})"


def literal(data):
    return "'" + "".join(f"\\{byte:03}" for byte in data) + "'"


def script_of(lines):
    calls = [f"out[{i}] = show(pcall(function() return {line} end))"
             for i, line in enumerate(lines, 1)]
    return "\n".join([PRELUDE, *calls, "return table.concat(out, '\\n')"]).encode()


def run(client, script):
    reply = client("EVAL", script, 0)
    assert type(reply) is bytes, reply
    return reply.split(b"\n")


@pytest.fixture
def clients(r):
    """Since 8.1, Valkey hashes the strings of Lua otherwise, so its tables have another order."""
    target = "redis" if reference_version() < (8, 1) else "redis-server"
    with Server(target=target) as redis, redis.client() as theirs:
        yield theirs, r


def compare(clients, lines):
    theirs, ours = (run(client, script_of(lines)) for client in clients)
    assert len(theirs) == len(lines), f"{len(theirs)} results of {len(lines)} calls"
    for line, left, right in zip(lines, theirs, ours):
        if left != right:
            pytest.fail(f"{shorten(line)}\nreference: {shorten(left)}\nquoin:     {shorten(right)}")


def test_the_limits_are_the_same(clients):
    compare(clients, LIMITS)


def test_the_members_of_an_object_have_the_same_order(clients):
    compare(clients, ["cjson.encode({id = 1, name = 2, queue = 3, args = 4, retry = 5, jid = 6, "
                      "[('k'):rep(31)] = 7})"])


@pytest.mark.parametrize("library", ["bit", "struct", "cmsgpack", "cjson"])
@pytest.mark.full
@pytest.mark.modes(follower="soak", shards="soak")
def test_random_calls_are_answered_alike(clients, library):
    for batch in range(100 if OPTIONS.soak else 10):
        draw = Draw(f"{OPTIONS.seed}:{library}:{batch}")
        compare(clients, [getattr(draw, library)() for _ in range(BATCH_CALLS)])
