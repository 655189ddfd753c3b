/* Runs any Lua script in the sandbox. redis.call returns random replies. The script must end when
 * the server aborts it, and it must not change anything that the next script can see.
 *
 * Each input byte chooses a fragment of Lua code, so most inputs compile. Larger byte values stand
 * for single characters. */
#include "base/util/prng.h"
#include "commands/lua/engine.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum {
    TICKS_MAX = 20,
    CALLS_MAX = 200,
    TEXT_MAX = 4096,
    LATE_MAX = 4, /* calls from the script that are allowed after it was aborted */
    MEMORY_LEFT_MAX = 16 << 20,
};

static const char *const FRAGMENTS[] = {
    "local a, b, c = KEYS, ARGV, {} ",
    "a = ",
    "b = ",
    "c = ",
    "a[b] = ",
    "c[#c + 1] = ",
    "a.x = ",
    "string.x = ",
    "redis.call = ",
    "_G.x = ",
    "KEYS = ",
    "ARGV[1] = ",
    "return ",
    "a ",
    "b ",
    "c ",
    "nil ",
    "1 ",
    "-1 ",
    "0/0 ",
    "1e308 ",
    "'x' ",
    "'%d%s' ",
    "{} ",
    "{a, b} ",
    "{ok = a} ",
    "{err = 'E x'} ",
    "{double = b} ",
    "{map = c} ",
    "{set = {[a] = 1}} ",
    "{big_number = '1'} ",
    "{verbatim_string = {format = a, string = 'x'}} ",
    "redis.call('x', a) ",
    "redis.call(a) ",
    "redis.pcall(b, c) ",
    "redis.setresp(3) ",
    "redis.setresp(a) ",
    "redis.sha1hex(a) ",
    "redis.error_reply(a) ",
    "redis.log(1, a) ",
    "redis.acl_check_cmd(a) ",
    "function(...) ",
    "end ",
    "if a then ",
    "else ",
    "while true do ",
    "for i = 1, 9 do ",
    "for k, v in pairs(a) do ",
    "for k, v in pairs(string) do ",
    "for k, v in pairs(_G) do a = v ",
    "do ",
    "pcall(a, b, c) ",
    "pcall(redis.call, a) ",
    "xpcall(a, b) ",
    "pcall(function() ",
    "end) ",
    "error(a) ",
    "assert(a, b) ",
    "coroutine.wrap(a) ",
    "coroutine.wrap(function() ",
    "end)() ",
    "coroutine.yield(a) ",
    "coroutine.resume(a, b) ",
    "coroutine.create(a) ",
    "coroutine.running() ",
    "setmetatable(a, b) ",
    "setmetatable(a, {__index = b, __newindex = c, __call = b, __eq = c}) ",
    "setmetatable(_G, {}) ",
    "setmetatable(c, {__mode = 'kv', __gc = a, __metatable = b}) ",
    "getmetatable(a) ",
    "getmetatable('') ",
    "getmetatable('').__index ",
    "getmetatable(_G) ",
    "rawset(a, b, c) ",
    "rawset(_G, 'x', a) ",
    "rawset(redis, 'call', a) ",
    "rawget(a, b) ",
    "rawequal(a, b) ",
    "next(a, b) ",
    "next(string) ",
    "unpack(a) ",
    "unpack(a, b, c) ",
    "unpack({}, 1, 9999) ",
    "select('#', a, b) ",
    "loadstring(a) ",
    "loadstring('return a')() ",
    "load(a) ",
    "tostring(a) ",
    "tonumber(a, b) ",
    "table.sort(a, b) ",
    "table.sort(c, function(x, y) ",
    "table.insert(a, b) ",
    "table.insert(string, a) ",
    "table.insert(a, b, c) ",
    "table.remove(a) ",
    "table.remove(redis) ",
    "table.concat(a, b) ",
    "table.foreach(a, b) ",
    "table.foreach(math, function(k, v) a = v ",
    "table.setn(a, 1) ",
    "table.maxn(a) ",
    "string.rep('x', 99) ",
    "string.format('%s %d %q', a, 1, b) ",
    "string.format(a, b) ",
    "string.gsub('abc', '%w', a) ",
    "string.gmatch('a b', '%w') ",
    "string.find('abc', 'b', a) ",
    "string.find(('a'):rep(3000), '.-.-.-.-b') ",
    "string.byte('abc', 1, -1) ",
    "string.char(1, 2) ",
    "string.dump(a) ",
    "string.sub(a, b) ",
    "('x'):rep(a) ",
    "math.random(a) ",
    "math.randomseed(1) ",
    "math.floor(a) ",
    "collectgarbage(a) ",
    "collectgarbage('stop') ",
    "collectgarbage() ",
    "cjson.encode(a) ",
    "cjson.decode('[1,{\"a\":null}]') ",
    "cjson.encode_max_depth(3) ",
    "cjson.encode_keep_buffer(false) ",
    "cjson.encode_sparse_array(true) ",
    "cjson.encode_number_precision(3) ",
    "cjson.encode_invalid_numbers(true) ",
    "cjson.decode_max_depth(3) ",
    "cjson.decode_invalid_numbers(false) ",
    "cjson.null ",
    "cjson.new() ",
    "cmsgpack.pack(a, b) ",
    "cmsgpack.unpack(a) ",
    "struct.pack('>I2', a) ",
    "struct.unpack(a, b) ",
    "bit.tohex(a) ",
    "os.clock() ",
    ".. ",
    "+ ",
    "== ",
    "and ",
    "or ",
    "not ",
    "# ",
    "( ",
    ") ",
    ", ",
    ".x ",
    "[b] ",
    "; ",
    "\n",
};
_Static_assert(COUNT_OF(FRAGMENTS) < 200, "the other bytes stand for themselves");

/* ---- the functions that the script calls ---- */

struct play {
    struct script_run run;
    struct prng prng;
    int calls, ticks, late;
    bool is_ended;
};

static bool goes_on(struct play *play)
{
    play->late += play->is_ended;
    ASSERT(play->late <= LATE_MAX);
    play->is_ended |= play->ticks >= TICKS_MAX || play->calls >= CALLS_MAX;
    play->run.end_error = play->is_ended ? "ended" : NULL;
    return !play->is_ended;
}

static void answer(struct prng *prng, struct reply *reply, int depth)
{
    uint64_t kind = prng_below(prng, depth > 0 ? 13 : 9);
    size_t count = (size_t)prng_below(prng, 3);
    switch (kind) {
    case 0:
        reply_null(reply);
        return;
    case 1:
        reply_ok(reply);
        return;
    case 2:
        reply_error(reply, "ERR no");
        return;
    case 3:
        reply_int(reply, (int64_t)prng_next(prng));
        return;
    case 4:
        reply_double(reply, 1.5);
        return;
    case 5:
        reply_bool(reply, true);
        return;
    case 6:
        reply_verbatim(reply, "txt", BYTES_LITERAL("x"));
        return;
    case 7:
        reply_null_array(reply);
        return;
    case 8:
        reply_bulk(reply, BYTES_LITERAL("word"));
        return;
    case 9:
        reply_map(reply, count);
        count *= 2;
        break;
    case 10:
        reply_set(reply, count);
        break;
    default:
        reply_array(reply, count);
    }
    for (size_t i = 0; i < count; i++)
        answer(prng, reply, depth - 1);
}

static bool on_call(struct script_run *run, const struct bytes *argv, int argc)
{
    struct play *play = run->context;
    struct reply reply = {.out = &run->reply, .protocol = run->protocol};
    size_t size = 0;
    for (int i = 0; i < argc; i++)
        size += argv[i].size;
    play->calls++;
    play->prng.state =
        (play->prng.state ^ size) | 1; /* reads all arguments, so that a sanitizer checks them */
    answer(&play->prng, &reply, 3);
    return goes_on(play);
}

static bool on_tick(struct script_run *run)
{
    struct play *play = run->context;
    play->ticks++;
    return goes_on(play);
}

static void on_log(struct script_run *run, int level, struct bytes text)
{
    (void)run;
    ASSERT(level >= 0 && level <= 3 && text.size <= SCRIPT_MEMORY_MAX);
}

static int on_may_run(struct script_run *run, const struct bytes *argv, int argc)
{
    struct play *play = run->context;
    (void)argv;
    return (int)prng_below(&play->prng, 3) - (argc > 0);
}

static const struct script_host host = {on_call, on_tick, on_log, on_may_run, NULL};

static void run_text(struct script_engine *engine, struct bytes text, struct buf *out)
{
    static const struct bytes words[] = {{(const uint8_t *)"k", 1}, {(const uint8_t *)"2", 1}};
    struct buf error = {0};
    const struct script *script = script_find_or_compile(engine, text, &error);
    struct play play = {.prng = prng_init(text.size)};
    play.run = (struct script_run){.host = &host,
                                   .context = &play,
                                   .keys = words,
                                   .key_count = 1,
                                   .args = words,
                                   .arg_count = 2,
                                   .out = {.out = out, .protocol = (uint8_t)(2 + text.size % 2)}};
    if (script != NULL)
        script_run(script, &play.run);
    buf_free(&error);
}

/* ---- the state that the next script sees ---- */

/* A script that lists all tables a script can reach, with their paths and contents. Functions are
 * listed by their address, and the settings of cjson by the text that it writes. */
static const char FINGERPRINT[] =
    "local seen, lines = {}, {}\n"
    "local function look(way, value)\n"
    "    lines[#lines + 1] = way .. '=' .. (type(value) == 'table' and 'table' or "
    "tostring(value))\n"
    "    if seen[value] or type(value) ~= 'table' then return end\n"
    "    seen[value] = true\n"
    "    for k, v in pairs(value) do\n"
    "        if value ~= _G or (k ~= 'KEYS' and k ~= 'ARGV') then look(way .. '.' .. tostring(k), "
    "v) end\n"
    "    end\n"
    "    look(way .. '!', getmetatable(value))\n"
    "end\n"
    "look('_G', _G) look('text', getmetatable(''))\n"
    "for _, name in ipairs({'string', 'table', 'math', 'coroutine', 'os', 'cjson', 'bit', "
    "'struct',\n"
    "                       'cmsgpack', 'redis', 'pairs', 'next', 'pcall', 'tostring', 'type'}) "
    "do\n"
    "    look(name, _G[name])\n"
    "end\n"
    "look('method', ('x').rep)\n"
    "local sparse, deep = {[1] = 1, [30] = 1}, {{{{{{1}}}}}}\n"
    "for i, call in ipairs({function() return cjson.encode(1 / 3) end,\n"
    "                       function() return cjson.encode(sparse) end,\n"
    "                       function() return cjson.encode(0 / 0) end,\n"
    "                       function() return cjson.encode(deep) end,\n"
    "                       function() return cjson.encode(cjson.decode('[[[[[[1]]]]]]')) end,\n"
    "                       function() return tostring(cjson.decode('[nan]')[1]) end}) do\n"
    "    local is_good, result = pcall(call)\n"
    "    look('cjson ' .. i, tostring(result))\n"
    "end\n"
    "table.sort(lines)\n"
    "return {#KEYS, KEYS[1], #ARGV, ARGV[2], table.concat(lines, '\\n')}\n";

static void take_fingerprint(struct script_engine *engine, struct buf *out)
{
    run_text(engine, bytes_of_string(FINGERPRINT), out);
    ASSERT(out->size > 0 && out->data[0] == '*');
}

static void write_text(struct bytes input, struct buf *text)
{
    for (size_t i = 0; i < input.size && text->size < TEXT_MAX; i++) {
        if (input.data[i] < COUNT_OF(FRAGMENTS))
            buf_append_string(text, FRAGMENTS[input.data[i]]);
        else
            buf_append_u8(text, (uint8_t)(input.data[i] - 100));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct script_engine *engine = script_engine_new();
    struct buf text = {0}, out = {0}, before = {0}, after = {0};
    write_text(bytes_of(data, size), &text);
    take_fingerprint(engine, &before);
    run_text(engine, buf_bytes(&text), &out);
    take_fingerprint(engine, &after);
    ASSERT(bytes_equal(buf_bytes(&before), buf_bytes(&after)));
    script_remove_all(engine);
    ASSERT(script_engine_memory(engine) < MEMORY_LEFT_MAX);
    script_engine_free(engine);
    buf_free(&text);
    buf_free(&out);
    buf_free(&before);
    buf_free(&after);
    return 0;
}
