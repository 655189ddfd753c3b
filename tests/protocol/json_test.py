"""The commands of JSON documents: their replies, their errors, and their limits."""

import json
import random

import pytest

import rdb
from json_model import NO_KEY, Document, Draw, comparable, draw_command, serialized, text
from options import OPTIONS
from peak_memory import PeakMemory
from quoin import E, Server, ask, asks, builds_cluster, same, wait_for
from resp import ConnectionClosed, Double, Error

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(memory_only="full")]

WRONG_TYPE = E("Existing key has wrong Redis type")
TOO_DEEP = E("ERR recursion limit exceeded: a document may have at most 128 levels")
TOO_MANY_STEPS = E("ERR the path needs too many steps for this document")
TOO_COMPLEX = E("ERR the path or its pattern is too complex for this document")
SAMPLE = '{"a":1,"b":[1,2.5,{"a":"x"}],"c":true,"d":null}'


def put(client, document, key="k"):
    ask(client, ("JSON.SET", key, "$", document), "OK")


def get(client, path, key="k"):
    return json.loads(client("JSON.GET", key, path))


def nested(depth, inner=""):
    return "[" * depth + inner + "]" * depth


@pytest.mark.parametrize("size", [30, 3000])
def test_random_commands_reply_and_change_what_the_model_does(r3, size):
    draw = Draw(random.Random(f"{OPTIONS.seed}:{size}"))
    for _ in range((300 if OPTIONS.soak else 30) if size < 100 else (100 if OPTIONS.soak else 6)):
        model = Document({"a": draw.value(size), "b": draw.value(size // 3), "c": draw.value(9)})
        put(r3, draw.argument(model.holder[0]))
        for _ in range(40):
            words, expected = draw_command(draw, "k", model)
            reply, document = r3.pipeline(words, ("JSON.GET", "k"))
            if expected in (b"ERR numeric overflow", b"ERR result is not a number"):
                assert reply in (b"ERR numeric overflow", b"ERR result is not a number"), words
            else:
                same((words, comparable(reply)), (words, comparable(expected)))
            same((words, document.decode()), (words, text(model.holder[0])))


def test_a_document_is_stored_in_its_canonical_form(r):
    for given, stored in {
        ' { "a" : [ 1 , 2 ] ,\n"b":{ } }\t': '{"a":[1,2],"b":{}}',
        '{"b":1,"a":2,"\\u0062":{"x":1,"x":[]},"c":3}': '{"b":{"x":[]},"a":2,"c":3}',
        "{%s}" % ",".join(f'"{at % 40}":{at}' for at in range(80)):
            "{%s}" % ",".join(f'"{at}":{at + 40}' for at in range(40)),
        r'"\u00e9\/\ud83d\ude00\u0000\u000A\u007f\""': '"é/😀\\u0000\\n\x7f\\""',
        "[1.0,1.50,1e2,1E+2,-0,-0.0,0.00001,0.000001,1e15,1e16,12e30,1e-999,0.30000000000000004]":
            "[1.0,1.5,100.0,100.0,-0.0,-0.0,0.00001,1e-6,1000000000000000.0,1e16,1.2e31,0.0,"
            "0.30000000000000004]",
        f"[{-2**63},{2**64 - 1},{2**64},{-2**63 - 1},0.{'1' * 9000}]":
            f"[{-2**63},{2**64 - 1},1.8446744073709552e19,-9.223372036854776e18,"
            "0.1111111111111111]",
    }.items():
        put(r, given)
        ask(r, "JSON.GET k", stored.encode())
    asks(r, ("TYPE k", "ReJSON-RL"), ("OBJECT ENCODING k", b"raw"))


def test_random_doubles_keep_their_value(r):
    draw = random.Random(OPTIONS.seed)
    numbers = [round(draw.uniform(-1, 1) * 10.0**draw.randrange(-8, 19), draw.randrange(18))
               for _ in range(3000)]
    put(r, "[%s]" % ",".join(draw.choice(["%r", "%.30f", "%.17e"]) % number for number in numbers))
    same(r("JSON.GET", "k").decode().split(","), text(numbers).split(","))


def test_invalid_json_gets_its_reason_and_its_place(r):
    put(r, "7")
    for given, error in {
        "": "EOF while parsing a value at line 1 column 0",
        "a50": "expected value at line 1 column 1",
        "nope": "expected ident at line 1 column 2",
        "{a:1}": "key must be a string at line 1 column 2",
        '{"a" 1}': "expected `:` at line 1 column 6",
        "[1\n 2]": "expected `,` or `]` at line 2 column 2",
        "[1,]": "trailing comma at line 1 column 4",
        "[": "EOF while parsing a list at line 1 column 1",
        "1 x": "trailing characters at line 1 column 3",
        "01": "invalid number at line 1 column 2",
        "1e999": "number out of range at line 1 column 5",
        '"a': "EOF while parsing a string at line 1 column 2",
        r'"\x"': "invalid escape at line 1 column 3",
        '"\0"': "control character…",
        r'"\ud800"': "lone leading surrogate in hex escape…",
        b'"\xff"': "invalid unicode code point…",
        b'{"\xed\xa0\x80":1}': "invalid unicode code point…",
        nested(129): "recursion limit exceeded at line 1 column 129",
    }.items():
        ask(r, ("JSON.SET", "k", "$", given), E(error))
    ask(r, "JSON.GET k", b"7")


def test_paths_have_the_forms_of_redis(r):
    put(r, '{"a":{"b-c":[5,6]},"$x":1,"é:/@ x":2,"it\'s":3,"l":[{"n":"Ab1"},{"n":"b","p":"^b"}]}')
    for path, found in {
        "a.b-c[1]": 6, ".a['b-c'][-2]": 5, '["a"].b-c.[0]': 5, "$x": 1, "$.é:/@ x": [2],
        r"$['it\'s']": [3], "$.a.b-c[ 1 , 0:1 ]": [6, 5], "$.a.b-c[::-1]": [6, 5],
        f"$.a.b-c[{10**30}]": [], r'$.l[?(@.n =~ "(?i)^a\w\d")].n': ["Ab1"],
        "$.l[?(@.n =~ @.p)].n": ["b"], "$.l[?(@.n =~ '(')]": [], "$.l[?(!@.p)].n": ["Ab1"],
        "$.l[?search(@.n,'b')&&length(@.n)==1].n": ["b"], "$.l[?@.n=='b'||@.n<'B'].n": ["Ab1", "b"],
    }.items():
        same((path, get(r, path)), (path, found))
    for path in ("", "$.", "$...a", "$.a~", "$[", "$[a]", "$['a]", "$[-]", "$[?1]", "$[?@.a+1>2]",
                 "$.a.length()", "$[?count(1)>0]", "$[?match(@,'a')==1]", b"$.\xff", "$\0",
                 "$[?" + "(" * 32 + "@" + ")" * 32 + "]", "$" + ".a" * 32768):
        ask(r, ("JSON.GET", "k", path), E("ERR JSON Path error: …"))
    same(get(r, "$" + ".a" * 32767), [])


def test_json_get_has_several_paths_and_formats(r):
    put(r, SAMPLE)
    asks(r, ("JSON.GET k a .c a", b'{"a":1,".c":true}'),
         ('JSON.GET k $..a ["x"]', b'{"$..a":[1,"x"],"[\\"x\\"]":[]}'),
         ("JSON.GET k a x", E("ERR Path does not exist")),
         ("JSON.GET k NOESCAPE SPACE _ $.b[2]", b'[{"a":_"x"}]'),
         ("JSON.GET k FORMAT EXPAND", E("ERR the option FORMAT is not supported")),
         ("JSON.GET k INDENT", E("ERR wrong number of arguments for 'json.get' command")))
    value = {"a": [], "b": [1, {"c": {}, '":,[': "]"}]}
    put(r, text(value))
    ask(r, ("JSON.GET", "k", "INDENT", "  ", "NEWLINE", "\n", "SPACE", " "),
        json.dumps(value, indent=2).encode())


def test_the_two_protocols_differ_in_numbers_and_types(r, r3):
    put(r, SAMPLE)
    asks(r, ("JSON.NUMINCRBY k $..a 1", b"[2,null]"), ("JSON.NUMMULTBY k .b[1] 2", b"5.0"),
         ("JSON.NUMPOWBY k $.a 10", b"[1024]"),
         ("JSON.NUMPOWBY k $.a 7", E("ERR numeric overflow")),
         ("JSON.NUMINCRBY k .c 1",
          E("ERR Path does not exist or does not contains a number")),
         ("JSON.NUMPOWBY k $.b[0] -1", b"[1.0]"), ("JSON.SET k $.b[0] 1", "OK"),
         ("JSON.NUMINCRBY k $.a x", E("ERR expected value at line 1 column 1")),
         ("JSON.NUMINCRBY k $.a true", E("bad input number")),
         ("JSON.TYPE k", b"object"), ("JSON.TYPE k $.b[:2]", [b"integer", b"number"]),
         ("JSON.TYPE none", None), ("JSON.RESP k .b[1]", b"5"))
    asks(r3, ("JSON.NUMINCRBY k $..a 1", [1025, None]),
         ("JSON.NUMINCRBY k b[1] 0.5", [Double(b"5.5")]),
         ("JSON.TYPE k", [b"object"]), ("JSON.TYPE k $.c", [[b"boolean"]]),
         ("JSON.TYPE none", [None]),
         ("JSON.GET k .c", b"true"))


@pytest.mark.modes(memory_only=None)
def test_a_repeated_write_replies_in_the_protocol_of_its_client(r, r3):
    put(r, "[1,true]")
    for _ in range(2):
        ask(r, "ONCE token JSON.NUMINCRBY k $[*] 2", b"[3,null]")
        ask(r3, "ONCE token JSON.NUMINCRBY k $[*] 2", [3, None])


def test_missing_keys_and_other_types(r):
    no_key, no_path = E(NO_KEY), E("ERR Path does not exist…")
    ask(r, "RPUSH list a", 1)
    for command, arguments, modern, legacy in [
            ("GET", "", None, None), ("RESP", "", None, None), ("TYPE", "", None, None),
            ("DEL", "", 0, 0), ("FORGET", "", 0, 0), ("DEBUG MEMORY", "", [], 0),
            ("STRLEN", "", no_key, None), ("ARRLEN", "", no_key, None),
            ("OBJKEYS", "", no_key, None),
            ("OBJLEN", "", no_path, None), ("ARRINDEX", "1", no_path, no_path),
            ("SET", "1 XX", None, None), ("CLEAR", "", no_key, no_key),
            ("TOGGLE", "", no_key, no_key),
            ("ARRPOP", "", no_key, no_key), ("ARRTRIM", "0 1", no_key, no_key),
            ("ARRAPPEND", "1", no_key, no_key), ("ARRINSERT", "0 1", no_key, no_key),
            ("NUMINCRBY", "1", no_key, no_key), ("STRAPPEND", '"a"', no_key, no_key)]:
        asks(r, (f"JSON.{command} none $ {arguments}", modern),
             (f"JSON.{command} none . {arguments}", legacy),
             (f"JSON.{command} list $ {arguments}", WRONG_TYPE))
    asks(r, ("JSON.SET none $.a 1", E("ERR new objects must be created at the root")),
         ("JSON.MERGE none $.a 1", E("ERR new objects must be created at the root")),
         ("JSON.MERGE k $ [1]", "OK"), ("JSON.MGET k none list $[0]", [b"[1]", None, None]),
         ("JSON.MGET k k .a", [None, None]), ("LLEN k", E("WRONGTYPE …")), ("DBSIZE", 2))


def test_optional_and_wrong_arguments(r):
    put(r, '"a"')
    asks(r, ('JSON.STRAPPEND k "é"', 3), ("JSON.STRLEN k", 3),
         ("JSON.STRAPPEND k $ 1",
          E("WRONGTYPE wrong type of path value - expected string")),
         ("JSON.SET k $ 1 NX", None), ("JSON.SET k $ 1 NX XX", E("ERR syntax error")),
         ("JSON.SET k $ [0.1,2,3] XX FPHA FP16", "OK"), ("JSON.ARRPOP k", b"3"),
         ("JSON.ARRINDEX k . 0.1", 0), ("JSON.ARRPOP k . x", E("Couldn't parse as integer")),
         (f"JSON.ARRTRIM k $ {-2**63} {2**63 - 1}", [2]),
         (f"JSON.ARRINDEX k . 2 {-2**63} {-2**63}", -1),
         ("JSON.ARRLEN k . .", E("ERR wrong number of arguments for 'json.arrlen' command")),
         ("JSON.MSET k $ 1 k", E("ERR wrong number of arguments for 'json.mset' command")),
         ("JSON.CLEAR k", 1), ("JSON.ARRPOP k", None), ("JSON.DEL k", 1), ("EXISTS k", 0))
    assert r("JSON.DEBUG", "HELP")[1].startswith(b"MEMORY")


def test_json_del_of_the_last_child_deletes_the_key(r):
    for document, path, count in [('{"a":{"a":1}}', "$..a", 1), (text([0] * 9000), "$[*]", 9000)]:
        put(r, document)
        asks(r, (f"JSON.DEL k {path}", count), ("EXISTS k", 0))
    put(r, '{"a":1}')
    asks(r, ('JSON.MERGE k $ {"a":null}', "OK"), ("JSON.DEL k $.*", 0), ("JSON.GET k", b"{}"))


def test_a_change_fails_as_a_whole(r):
    document = f'{{"a":[1,2],"b":[],"n":1,"m":{2**63 - 1},"x":1e308,"deep":{nested(127)}}}'
    put(r, document)
    asks(r, ("JSON.ARRINSERT k $.* 1 0", E("ERR index out of bounds")),
         ("JSON.NUMINCRBY k $.* 1", E("ERR numeric overflow")),
         ("JSON.NUMMULTBY k $.* 10.0", E("ERR result is not a number")),
         ("JSON.ARRAPPEND k $..* []", TOO_DEEP), (f"JSON.SET k $.n {nested(128)}", TOO_DEEP),
         (f"JSON.SET k $.new {nested(128)}", TOO_DEEP),
         (f"JSON.MERGE k $.* {nested(128)}", TOO_DEEP),
         ("JSON.GET k", document.encode()), (f"JSON.SET k $.new {nested(127)}", "OK"))


def test_json_mset_is_atomic_and_each_triple_sees_the_earlier_ones(r):
    keys = [f"key{at}" for at in range(8)]
    good = [word for key in keys
            for word in (key, "$", "{}", key, "$.a", "[1]", key, "$.a[0]", key[3:])]
    asks(r, ("SET string x", "OK"), (["JSON.MSET", *good], "OK"))
    values = r("JSON.MGET", *keys, ".")
    same(values, [b'{"a":[%d]}' % at for at in range(8)])
    good = [word for key in keys for word in (key, "$.a", "7")]
    for bad, error in [("string $ 1", WRONG_TYPE),
                       ("key1 $.a[0] 1", E("ERR array index out of range")),
                       ("new $.a 1", E("ERR new objects…")), ("new $ [", E("EOF while…"))]:
        request = ["JSON.MSET", *good, *bad.split()]
        ask(r, request, error)
        replies = r.pipeline(("MULTI",), request, ("APPEND", "string", "x"), ("EXEC",))[-1]
        assert isinstance(replies[0], Error) and isinstance(replies[1], int), replies
        ask(r, ["JSON.MGET", *keys, "."], values)
    same(r.pipeline(("MULTI",), ["JSON.MSET", *good], ["JSON.MGET", *keys, "a"], ("EXEC",))[-1],
         [b"OK", [b"7"] * 8])
    asks(r, (["JSON.MSET", "key3", "$.no.parent", 1, *good[:-1], 8], None),
         ("JSON.GET key7 a", b"8"))


@pytest.mark.parametrize("events", ["", "Kd"])
def test_json_mset_replies_the_error_of_its_first_bad_triple(events):
    with Server(notify_keyspace_events=events) as server, server.client() as r:
        good = "JSON.MSET a $ [] b $ {} a $ {} b $.x [] a $.x []"
        for bad in ("a $.x[0] 1 b $ [", "b $.x[0] 1 a $ ["):
            ask(r, f"{good} {bad}", E("ERR array index out of range"))
        asks(r, ("EXISTS a b", 0), (good, "OK"), ("JSON.MGET a b x", [b"[]", b"[]"]))


def test_documents_are_values_like_others(r):
    large = text({f"name{at}": [at] * 9 for at in range(900)}).encode()
    for document in (SAMPLE.encode(), large):
        put(r, document)
        asks(r, ("PEXPIREAT k 4102444800000", 1), (("JSON.SET", "k", "$", document), "OK"),
             ("COPY k copy REPLACE", 1), ("RENAME copy other", "OK"), ("JSON.SET k $.new 1", "OK"),
             ("JSON.GET other", document), ("PEXPIRETIME k", 4102444800000))
        asks(r, (("RESTORE", "copy", 4102444800000, r("DUMP", "other"), "ABSTTL"), "OK"),
             ("JSON.GET copy", document),
             (("EVAL", "return redis.call('JSON.NUMINCRBY', KEYS[1], 'new', 2)", 1, "k"), b"3"))
        same(r("DEBUG", "DIGEST-VALUE", "copy"), r("DEBUG", "DIGEST-VALUE", "other"))
    assert len(large) < r("JSON.DEBUG", "MEMORY", "k") < r("MEMORY", "USAGE",
                                                           "k") < 1.3 * len(large)
    put(r, text({f"field{at}": "x" * 37 for at in range(20)}))
    assert r("MEMORY", "USAGE", "k") < 1.3 * len(r("JSON.GET", "k"))


def test_each_change_is_an_event():
    changes = ["SET k $ [1,true,\"s\"]", "NUMINCRBY k $[0] 1", "NUMMULTBY k $[0] 2",
               "TOGGLE k $[1]",
               "STRAPPEND k $[2] \"t\"", "ARRAPPEND k $ 1", "ARRINSERT k $ 0 1", "ARRPOP k",
               "ARRTRIM k $ 1 2", "MERGE k $[0] 5", "MSET k $[0] 6", "DEL k $[0]", "CLEAR k",
               "DEL k"]
    with Server(notify_keyspace_events="Kd") as server, server.client() as r, \
            server.client() as listener:
        listener("SUBSCRIBE", "__keyspace@0__:k")
        for change in changes:
            assert not isinstance(r(*f"JSON.{change}".split()), Error), change
            r("JSON.TOGGLE", "k", "$.none")
            same(listener.read()[2], b"json." + change.split()[0].lower().encode())


def test_a_path_that_writes_needs_the_right_to_read():
    with Server() as server, server.client() as r:
        put(r, SAMPLE)
        asks(r, ("ACL SETUSER app on >secret %W~* ~public +@json", "OK"), ("AUTH app secret", "OK"),
             ("JSON.DEL k $[?@==1]", E("NOPERM …")), ("JSON.MGET public k $", E("NOPERM …")),
             ("JSON.SET public $ 1", "OK"), ("GET public", E("NOPERM …")))


def test_paths_and_patterns_that_explode_are_refused(r):
    document = '{"s":"%s","deep":%s}' % ("a" * 3000, nested(120, "1"))
    put(r, document)
    for path, error in [("$" + "..*" * 9 + ".none", TOO_MANY_STEPS),
                        ("$.deep" + "[0,0,0,0]" * 50 + ".none", TOO_MANY_STEPS),
                        ("$[?@ =~ '^(a|aa)+[b-c]']", TOO_MANY_STEPS),
                        ("$[?@ =~ '%s']" % ("(" * 40 + ")" * 40), TOO_COMPLEX),
                        ("$..[?$..none]", TOO_COMPLEX)]:
        ask(r, ("JSON.DEL", "k", path), error)
    ask(r, ("JSON.GET", "k", "INDENT", " " * 100000),
        E("ERR the reply exceeds maximum allowed size…"))
    ask(r, "JSON.GET k", document.encode())


def test_no_pattern_has_work_that_is_not_counted(r):
    def search(pattern):
        return "JSON.GET", "k", f"$[?search(@,{json.dumps(pattern)})]"

    put(r, text([("a" * 65000 + "-") * 16]))
    asks(r, *[(search(pattern), b"[]") for pattern in (r"^(*sr:.*)", r"^\X+", r"(a)\1")],
         (search(r"\w{65535}(?#{)"), TOO_MANY_STEPS),
         (search("(?i)" + "[Ā-\U0010FFFF]" * 400), TOO_MANY_STEPS))
    put(r, text(["a"] * 1000))
    ask(r, ("JSON.GET", "k", "$[?@=~'(?i)[Ā-\U0010FFFF]'||@=~'(?i)[ā-\U0010FFFF]']"), b"[]")


def test_many_names_or_paths_are_not_too_many_steps(r):
    document = text({f"name{at}": at for at in range(100000)})
    put(r, document)
    ask(r, ("JSON.MERGE", "k", "$", text({f"name{at}": None for at in range(99999, 0, -1)})), "OK")
    same(json.loads(r("JSON.GET", "k", "name0", *[f"$.x{at % 9000}" for at in range(18000)])),
         {"name0": [0], **{f"$.x{at}": [] for at in range(9000)}})


def test_a_long_write_runs_although_its_client_gets_no_reply():
    with Server(client_output_buffer_limit="normal 1mb 0 0") as server, server.client() as r, \
            server.client() as writer:
        ask(r, ("SET", "{t}large", "x" * 3000000), "OK")
        with pytest.raises((ConnectionClosed, OSError)):
            writer.pipeline(("MULTI",), ("GET", "{t}large"),
                            ("JSON.SET", "{t}k", "$", text([1] * 120000)),
                            ("SET", "{t}last", 1), ("EXEC",))
        wait_for(lambda: r("EXISTS", "{t}last"))
        ask(r, "JSON.ARRLEN {t}k", 120000)


@pytest.mark.full
@pytest.mark.modes(follower="soak", shards="soak", memory_only=None)
def test_a_document_has_at_most_64_mb():
    too_large = E("ERR a document may have at most 64 MB")
    size = (64 << 20) - 5
    with Server(maxmemory="2gb") as server, server.client() as r:
        put(r, '["%s"]' % ("x" * size))
        asks(r, ('JSON.STRAPPEND k $[0] "y"', [size + 1]), ('JSON.STRAPPEND k $[0] "y"', too_large),
             (("JSON.SET", "k", "$", '["%s"]' % ("x" * (size + 2))), too_large))
        put(r, '{"a":"%s"}' % ("x" * (33 << 20)))
        position = r("CHANGES", "NOW")[0]
        ask(r, ("JSON.MERGE", "k", "$", '{"a":null,"b":"%s"}' % ("y" * (33 << 20))), "OK")
        same([words[:3] for _, _, words in r("CHANGES", position, "BLOCK", 20000)[1]],
             [[b"JSON.SET", b"k", b"$"]])
        put(r, text([0] * 100000))
        ask(r, ("JSON.SET", "k", "$[*]", '"%s"' % ("x" * 1000)), too_large)


def test_the_matches_of_a_path_count_for_the_budget():
    with Server(maxmemory="16mb") as server, server.client() as r:
        put(r, text([0] * 500000))
        asks(r, ("JSON.NUMINCRBY k $[*] 1", E("OOM …")), ("JSON.GET k $[-1]", b"[0]"),
             (("JSON.SET", "k", "$[:5000]", text("x" * 9000)), E("OOM …")))


def test_drafts_names_and_escapes_count_for_the_budget():
    builds_cluster()
    grow = ["k", "$", text([0] * 1000), "k", "$[*]", text("x" * 2000)]
    cbor = b"\x7a" + (12 << 20).to_bytes(4, "big") + b"\1" * (12 << 20)
    with Server(shards=1, maxmemory="32mb") as server, server.client() as r, \
            PeakMemory(server) as peak:
        for request in (["JSON.MSET", *grow * 200],
                        ("JSON.SET", "k", "$", "{%s}" % ('"":0,' * 3500000)),
                        ("RESTORE", "k", 0, rdb.payload(7, serialized(cbor, 4, rdb.lzf), 10))):
            ask(r, request, E("OOM …"))
    assert peak.size < 200 << 20 or OPTIONS.is_sanitized
