"""Draws scripts and function libraries. A script takes the commands that it calls from its
arguments: the number of words, the words, and so on. So any script can call any command."""

LIBRARIES = ["one", "two"]
FUNCTIONS = [f"{library}_{number}" for library in LIBRARIES for number in range(3)]
FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]

BEGINNING = ("local at, r = 1 local function step(how) local n = tonumber(ARGV[at]) "
             "if n then at = at + n + 1 r = how(unpack(ARGV, at - n, at - 1)) end return n end")
CALLS = ["step(redis.call)", "step(redis.pcall)", "while step(redis.call) do end",
         "while step(redis.pcall) do end"]
OTHER_STATEMENTS = [
    "redis.setresp(3)", "step(redis.acl_check_cmd)", "redis.set_repl(redis.REPL_NONE)",
    "for i = 1, 1e6 do end", "for i = 1, 50 do at = 1 step(redis.pcall) end", "collectgarbage()",
    "r = cjson.decode(cjson.encode(r))", "r = cmsgpack.unpack(cmsgpack.pack(r))",
    "r = struct.pack('>Is', 7, tostring(r))", "r = redis.sha1hex(tostring(r))",
    "r = tostring(r):gsub('%w', '%0%0')", "r = ('x'):rep(1e6)", "r = {r, {r}}",
    "r = {} r[1] = r", "error(r)", "error({err = 'MINE a\\r\\nb'})", "error({})",
    "redis.log(redis.LOG_DEBUG, tostring(r))", "r = math.random(10)",
    "if type(r) == 'table' then table.sort(r, function() step(redis.pcall) return false end) end",
    "local function deep() return 1 + deep() end deep()", "coroutine.yield()",
]
ENDLESS = ["while true do end", "while true do redis.pcall('exists', KEYS[1] or 'k') end"]
WRAPPERS = ["pcall(function() %s end)", "coroutine.wrap(function() %s end)()",
            "coroutine.resume(coroutine.create(function() %s end))",
            "local function f() %s end xpcall(f, f)", "xpcall(error, function() %s end)",
            "string.gsub('ab', '.', function() %s end)",
            "tostring(setmetatable({}, {__tostring = function() %s return '' end}))"]
RESULTS = ["r"] * 8 + ["{r, KEYS, ARGV[2]}", "nil", "true", "2^63", "0/0", "{double = 1/0}",
                       "{map = {a = r}}", "{set = {a = true}}", "{big_number = ARGV[3] or '1'}",
                       "{verbatim_string = {format = 'txt', string = ARGV[3] or ''}}",
                       "redis.status_reply(ARGV[3] or '')", "redis.error_reply(ARGV[3] or '')"]


def script(d):
    line = f"#!lua flags={','.join(flags(d))}\n" if d.chance(0.25) else ""
    return line + body(d)


def library(d):
    name = d.one(LIBRARIES)
    functions = [f"redis.register_function{{function_name = '{function}', "
                 f"flags = {{{', '.join(map(repr, flags(d)))}}}, "
                 f"callback = function(KEYS, ARGV) {body(d)} end}}"
                 for function in FUNCTIONS if function.startswith(name)]
    return "\n".join([f"#!lua name={name}", *functions])


def flags(d):
    return [flag for flag in FLAGS if d.chance(0.25)]


def body(d):
    statements = [wrapped(d, d.one(CALLS if d.chance(0.7) else OTHER_STATEMENTS))
                  for _ in range(d.random.randint(1, 4))]
    if d.chance(0.02):
        at = d.random.randint(0, len(statements))
        statements.insert(at, wrapped(d, d.one(ENDLESS), 0.5))
    return "; ".join([BEGINNING, *statements, f"return {d.one(RESULTS)}"])


def wrapped(d, statement, probability=0.15):
    while d.chance(probability):
        statement = d.one(WRAPPERS) % statement
    return statement
