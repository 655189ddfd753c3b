/* The script engine with a simulated host: what a script cannot prevent, what it cannot change, and
 * the isolation of scripts that run interleaved. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>
#include <openssl/evp.h>

#include "base/os/fiber.h"
#include "base/util/buf.h"
#include "base/util/mem.h"
#include "commands/lua/engine.h"
#include "commands/lua/library.h"

enum {
    TICKS_MAX = 10000, /* more than a script that should have ended can need */
    TURNS_MAX = 1000,
};

/* A script on a fiber. Its host replies to each call with the last argument of the call. */
struct player {
    struct script_run run; /* first, because the host's functions receive a pointer to it */
    const struct script *script;
    struct script_library *library; /* if not NULL, its function `f` runs instead of the script */
    struct fiber *fiber;
    struct buf out;
    struct bytes keys[4], args[4];
    bool yields;      /* in each call and tick */
    int ends_at_call; /* the host ends the script at this call; 0: never */
    int ends_at_tick; /* the host ends the script at this tick; 0: never */
    /* If not 0, the host ends the script this many ticks after its first call. */
    int ticks_after_call;
    int calls, ticks;
    bool is_long; /* the script may need more than TICKS_MAX ticks */
    bool is_ended;
};

struct fixture {
    struct script_engine *engine;
    struct fiber_pool *pool;
};

static struct player *player_of(struct script_run *run)
{
    return run->context;
}

static bool goes_on(struct player *player, bool ends)
{
    player->is_ended |= ends;
    if (player->is_ended)
        player->run.end_error = "ended by the host";
    return !player->is_ended;
}

static bool on_call(struct script_run *run, const struct bytes *argv, int argc)
{
    struct player *player = player_of(run);
    struct reply reply = {.out = &run->reply, .protocol = run->protocol};
    if (++player->calls == 1 && player->ticks_after_call > 0)
        player->ends_at_tick = player->ticks + player->ticks_after_call;
    if (player->yields)
        fiber_yield(player->fiber);
    if (bytes_is_word(argv[0], "null"))
        reply_null(&reply);
    else if (bytes_is_word(argv[0], "fail"))
        reply_error(&reply, "ERR failed");
    else
        reply_bulk(&reply, argv[argc - 1]);
    return goes_on(player, player->calls == player->ends_at_call);
}

static bool on_tick(struct script_run *run)
{
    struct player *player = player_of(run);
    player->ticks++;
    if (player->yields)
        fiber_yield(player->fiber);
    if (player->is_ended || (player->ticks > TICKS_MAX && !player->is_long))
        fail_msg("the script goes on although it was ended");
    return goes_on(player, player->ticks == player->ends_at_tick);
}

static void on_log(struct script_run *run, int level, struct bytes text)
{
    (void)run;
    (void)level;
    (void)text;
}

static int on_may_run(struct script_run *run, const struct bytes *argv, int argc)
{
    (void)run;
    (void)argv;
    return argc > 1;
}

static const struct script_host host = {on_call, on_tick, on_log, on_may_run, NULL};

static int set_up(void **state)
{
    struct fixture *f = mem_zero(sizeof(*f));
    f->engine = script_engine_new();
    f->pool = fiber_pool_new(SCRIPT_STACK_SIZE);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    script_engine_free(f->engine);
    fiber_pool_free(f->pool);
    mem_free(f);
    return 0;
}

/* Replaces the function of OpenSSL. All texts that begin with "--same" get the same SHA-1. */
int EVP_Digest(const void *data, size_t count, unsigned char *md, unsigned int *size,
               const EVP_MD *type, ENGINE *engine)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    if (bytes_start_with(bytes_of(data, count), BYTES_LITERAL("--same")))
        count = 6;
    int is_ok = EVP_DigestInit_ex(context, type, engine) == 1 &&
                EVP_DigestUpdate(context, data, count) == 1 &&
                EVP_DigestFinal_ex(context, md, size) == 1;
    EVP_MD_CTX_free(context);
    return is_ok;
}

static const struct script *make(struct fixture *f, const char *text)
{
    struct buf error = {0};
    const struct script *script = script_find_or_compile(f->engine, bytes_of_string(text), &error);
    if (script == NULL)
        fail_msg("%.*s", (int)error.size, (const char *)error.data);
    return script;
}

static void player_main(void *argument)
{
    struct player *player = argument;
    if (player->library != NULL)
        script_run_function(player->library, BYTES_LITERAL("f"), &player->run);
    else
        script_run(player->script, &player->run);
}

/* Starts a script with `word` as its only key and its only argument. */
static void player_init(struct player *player, struct fixture *f, const char *text,
                        const char *word)
{
    *player = (struct player){.script = make(f, text)};
    player->keys[0] = player->args[0] = bytes_of_string(word);
    player->run = (struct script_run){.host = &host,
                                      .context = player,
                                      .keys = player->keys,
                                      .key_count = 1,
                                      .args = player->args,
                                      .arg_count = 1,
                                      .out = {.out = &player->out, .protocol = 2}};
    player->fiber = fiber_new(f->pool, player_main, player);
}

static const char *reply_of(struct player *player)
{
    buf_append_u8(&player->out, 0);
    return (const char *)player->out.data;
}

static void player_fini(struct player *player)
{
    buf_free(&player->out);
}

static void expect(struct fixture *f, const char *text, const char *reply)
{
    struct player player;
    player_init(&player, f, text, "word");
    assert_false(fiber_resume(player.fiber));
    assert_string_equal(reply_of(&player), reply);
    player_fini(&player);
}

/* ---- interleaved runs ---- */

#define TELLS "for i = 1, 5 do redis.call(ARGV[1]) for _ = 1, 12000 do end "

static void interleaved_runs_keep_their_own_keys_and_arguments(void **state)
{
    struct fixture *f = *state;
    static const char TEXT[] =
        "local seen = {} " TELLS "seen[#seen + 1] = KEYS[1] .. ARGV[1] end return seen";
    struct player a, b;
    player_init(&a, f, TEXT, "a");
    player_init(&b, f, TEXT, "b");
    a.yields = b.yields = true;
    bool a_goes_on = true, b_goes_on = true;
    for (int i = 0; i < TURNS_MAX && (a_goes_on || b_goes_on); i++) {
        a_goes_on = a_goes_on && fiber_resume(a.fiber);
        b_goes_on = b_goes_on && fiber_resume(b.fiber);
    }
    assert_string_equal(reply_of(&a),
                        "*5\r\n$2\r\naa\r\n$2\r\naa\r\n$2\r\naa\r\n$2\r\naa\r\n$2\r\naa\r\n");
    assert_string_equal(reply_of(&b),
                        "*5\r\n$2\r\nbb\r\n$2\r\nbb\r\n$2\r\nbb\r\n$2\r\nbb\r\n$2\r\nbb\r\n");
    assert_true(a.ticks > 0);
    player_fini(&a);
    player_fini(&b);
}

/* The Lua value of a null reply depends on the protocol. */
static void interleaved_runs_keep_their_own_protocol(void **state)
{
    struct fixture *f = *state;
    struct player a, b;
    player_init(&a, f, "redis.setresp(3) redis.call('x') return tostring(redis.call('null'))", "a");
    player_init(&b, f, "redis.call('x') return tostring(redis.call('null'))", "b");
    a.yields = b.yields = true;
    for (int i = 0; i < 2; i++) {
        assert_true(fiber_resume(a.fiber));
        assert_true(fiber_resume(b.fiber));
    }
    assert_false(fiber_resume(a.fiber));
    assert_false(fiber_resume(b.fiber));
    assert_string_equal(reply_of(&a), "$3\r\nnil\r\n");
    assert_string_equal(reply_of(&b), "$5\r\nfalse\r\n");
    player_fini(&a);
    player_fini(&b);
}

static void changed_settings_of_cjson_belong_to_one_run(void **state)
{
    struct fixture *f = *state;
    struct player a;
    player_init(&a, f,
                "cjson.encode_number_precision(3) redis.call('x') return cjson.encode(1 / 3)", "a");
    a.yields = true;
    assert_true(fiber_resume(a.fiber));
    expect(f, "return cjson.encode(1 / 3)", "$16\r\n0.33333333333333\r\n");
    assert_false(fiber_resume(a.fiber));
    assert_string_equal(reply_of(&a), "$5\r\n0.333\r\n");
    expect(f, "return cjson.encode(1 / 3)", "$16\r\n0.33333333333333\r\n");
    expect(f, "return select(2, pcall(function() cjson.encode() end))",
           "$64\r\nuser_script:1: bad argument #1 to 'encode' (expected 1 argument)\r\n");
    player_fini(&a);
}

/* When a run ends, the globals must be those of the run that continues. */
static void a_suspended_run_continues_after_another_has_finished(void **state)
{
    struct fixture *f = *state;
    struct player a;
    player_init(&a, f, "redis.call('x') math.random() return {KEYS[1], ARGV[1]}", "a");
    a.yields = true;
    assert_true(fiber_resume(a.fiber));
    expect(f, "return KEYS[1]", "$4\r\nword\r\n");
    assert_false(fiber_resume(a.fiber));
    assert_string_equal(reply_of(&a), "*2\r\n$1\r\na\r\n$1\r\na\r\n");
    player_fini(&a);
}

/* ---- ending a script ---- */

static const char *const STUBBORN[] = {
    "while true do pcall(redis.call, 'x') end",
    "while true do pcall(function() while true do redis.pcall('x') end end) end",
    "while true do xpcall(function() redis.call('x') end, function() redis.call('y') end) end",
    "while true do xpcall(function() while true do redis.call('x') end end, redis.pcall) end",
    "while true do coroutine.wrap(function() while true do redis.call('x') end end)() end",
    "while true do pcall(coroutine.wrap(function() while true do redis.call('x') end end)) end",
    "while true do coroutine.resume(coroutine.create(function() redis.call('x') end)) end",
    "local function f() while true do pcall(redis.call, 'x') pcall(coroutine.wrap(f)) end end f()",
    "local t = setmetatable({}, {__index = function() while true do redis.call('x') end end}) "
    "while true do pcall(function() return t.x end) end",
    "local t = setmetatable({}, {__newindex = function() while true do redis.call('x') end end}) "
    "while true do pcall(function() t.x = 1 end) end",
    "local t = {} for i = 1, 99 do t[i] = i % 7 end "
    "while true do pcall(table.sort, t, function(a, b) redis.call('x') return a < b end) end",
    "while true do pcall(string.gsub, 'aaaa', 'a', function() redis.call('x') end) end",
    "while true do pcall(load, function() redis.call('x') return ' ' end) end",
    "while true do redis.call('x') end",
};

static void a_script_ended_during_a_call_cannot_continue(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(STUBBORN); i++) {
        struct player player;
        player_init(&player, f, STUBBORN[i], "word");
        player.ends_at_call = 50;
        assert_false(fiber_resume(player.fiber));
        if (strncmp(reply_of(&player), "-ERR ended by the host", 22) != 0)
            fail_msg("%s: %s", STUBBORN[i], reply_of(&player));
        player_fini(&player);
    }
}

static void a_script_ended_during_a_tick_cannot_continue(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(STUBBORN); i++) {
        struct player player;
        player_init(&player, f, STUBBORN[i], "word");
        player.ends_at_tick = 3;
        assert_false(fiber_resume(player.fiber));
        if (strncmp(reply_of(&player), "-ERR ended by the host", 22) != 0)
            fail_msg("%s: %s", STUBBORN[i], reply_of(&player));
        player_fini(&player);
    }
}

/* Each coroutine does almost nothing, but there are 2^40 of them. */
static void coroutines_do_not_avoid_ticks(void **state)
{
    struct fixture *f = *state;
    static const char *const TEXTS[] = {
        "local function f(n) if n > 0 then coroutine.wrap(f)(n - 1) coroutine.wrap(f)(n - 1) end "
        "end f(40)",
        "local function f(n) if n > 0 then for _ = 1, 2 do "
        "coroutine.resume(coroutine.create(f), n - 1) end end end f(40)",
    };
    for (size_t i = 0; i < COUNT_OF(TEXTS); i++) {
        struct player player;
        player_init(&player, f, TEXTS[i], "word");
        player.ends_at_tick = 2;
        assert_false(fiber_resume(player.fiber));
        assert_memory_equal(reply_of(&player), "-ERR ended by the host", 22);
        player_fini(&player);
    }
}

/* Each script prepares its data, calls the host, and then works for a long time or for ever, but
 * executes almost no instructions that Lua's hook would count. */
#define BEGIN " redis.call('begin') "
#define SLOW  "local s, p = ('a'):rep(3000), '.-.-.-.-b'" BEGIN
#define LONG  "local s = ('x'):rep(1024):rep(8192) "
static const char *const BUSY[] = {
    SLOW "s:find(p)",
    SLOW "s:match(p)",
    SLOW "s:gmatch(p)()",
    SLOW "s:gsub(p, '')",
    SLOW "pcall(string.find, s, 'a*a*a*a*b')",
    SLOW "s:find(('a?'):rep(40) .. 'b')",
    SLOW "xpcall(error, function() s:find(p) end)",
    SLOW "coroutine.resume(coroutine.create(function() s:find(p) end))",
    LONG BEGIN "s:find('%bxy')",
    LONG BEGIN "s:find('(.*)%1y')",
    LONG "local p = '[' .. s .. ']y'" BEGIN "s:find(p)",
    LONG "local r = ('%0'):rep(2 ^ 20)" BEGIN "s:gsub('', r)",
    LONG BEGIN "s:gsub('x', type)",
    BEGIN "local function f() while true do end end xpcall(f, f)",
    BEGIN "local function f() while true do xpcall(f, f) end end f()",
    BEGIN "local function f() while true do end end coroutine.wrap(function() xpcall(f, f) end)()",
    BEGIN "tostring(setmetatable({}, {__tostring = function() while true do end end}))",
    BEGIN "table.insert({}, -2 ^ 31 + 1, 1)",
    "local t = {} for i = 1, 200000 do t[i] = i * 7919 % 200003 end" BEGIN "table.sort(t)",
    "local t = {} for i = 1, 200000 do t[i] = i end" BEGIN "table.sort(t, rawequal)",
    "local t = {} for i = 1, 200000 do t[i] = '' end" BEGIN "table.concat(t)",
    "local t = {} for i = 1, 200000 do t[i] = i end" BEGIN "table.remove(t, 1)",
    "local t = {} for i = 1, 200000 do t[i] = i end" BEGIN "table.maxn(t)",
    "local t = {} for i = 1, 200000 do t[i] = {} end" BEGIN "collectgarbage()",
    BEGIN "string.rep('x', 2 ^ 27)",
    LONG BEGIN "s:upper()",
    LONG BEGIN "string.format('%q', s)",
    LONG "local t = s .. 'y'" BEGIN "for i = 1, 500 do local _ = s < t end",
    LONG "local t = s .. 'y'" BEGIN "for i = 1, 500 do local _ = s .. 'y' end",
    LONG BEGIN "for i = 1, 500 do redis.sha1hex(s) end",
    LONG BEGIN "struct.pack(s)",
    LONG BEGIN "loadstring('--' .. s)",
    "local s = 'local a return ' .. ('a or '):rep(200000) .. 'a'" BEGIN "loadstring(s)",
    BEGIN "load(os.clock)",
    "local t = {} for i = 1, 40 do t = {t, t} end" BEGIN "cjson.encode(t)",
    "cjson.encode_sparse_array(false, 0)" BEGIN "cjson.encode({[2 ^ 31 - 1] = 1})",
    "local s = '{' .. ('\"a\":1,'):rep(2 ^ 18) .. '\"a\":1}'" BEGIN "cjson.decode(s)",
    "local t = {} for i = 1, 16 do t = {t, t, t, t} end" BEGIN "cmsgpack.pack(t)",
    "local s = '\\223\\0\\4\\0\\0' .. ('\\1'):rep(2 ^ 19)" BEGIN "cmsgpack.unpack(s)",
};

static void a_script_can_be_ended_inside_of_every_long_function(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(BUSY); i++) {
        struct player player;
        player_init(&player, f, BUSY[i], "word");
        player.is_long = player.yields = true;
        player.ticks_after_call = 4;
        while (fiber_resume(player.fiber))
            expect(f, "return ('abc'):find('b+')", ":2\r\n");
        if (strncmp(reply_of(&player), "-ERR ended by the host", 22) != 0)
            fail_msg("%s: %s", BUSY[i], reply_of(&player));
        player_fini(&player);
    }
}

/* ---- hash collisions ---- */

/* Returns the number of ticks, which grows with the strings that were compared in vain. */
static int count_ticks(struct fixture *f, const char *text, struct bytes argument,
                       const char *reply)
{
    struct player player;
    player_init(&player, f, text, "word");
    player.args[0] = argument;
    assert_false(fiber_resume(player.fiber));
    assert_string_equal(reply_of(&player), reply);
    player_fini(&player);
    return player.ticks;
}

static void similar_texts_need_the_same_work_wherever_they_differ(void **state)
{
    static const char TEXT[] =
        "local t, n, before = {}, 0, ('x'):rep(ARGV[1]) local behind = ('x'):rep(274 - ARGV[1]) "
        "for i = 100001, 130000 do t[before .. i .. behind] = true end "
        "for _ in pairs(t) do n = n + 1 end return n";
    static const char *const PLACES[] = {"0", "1", "10", "100", "270"};
    int usual = count_ticks(*state, TEXT, BYTES_LITERAL("274"), ":30000\r\n");
    for (size_t i = 0; i < COUNT_OF(PLACES); i++)
        assert_in_range(count_ticks(*state, TEXT, bytes_of_string(PLACES[i]), ":30000\r\n"), 1,
                        2 * usual);
}

/* Continues the hash of short strings with two bytes, of which the second comes first. */
static unsigned hash_two_bytes(unsigned hash, unsigned bytes)
{
    hash ^= (hash << 5) + (hash >> 2) + (bytes >> 8);
    return hash ^ ((hash << 5) + (hash >> 2) + (bytes & 255));
}

/* For each of 14 places, the test finds two pairs of bytes that lead to the same hash. The script
 * creates all 2^14 combinations, twice, and must find each string again. */
static void texts_that_were_chosen_to_collide_need_little_work(void **state)
{
    enum { PLACES = 14, FIRST = 0x8080 };
    uint8_t choices[PLACES][4], harmless[PLACES][4];
    unsigned hash = 2 * PLACES;
    for (int i = PLACES - 1; i >= 0; i--) {
        unsigned other = 0;
        while (other == FIRST || hash_two_bytes(hash, other) != hash_two_bytes(hash, FIRST))
            assert_true(++other < 1 << 16);
        memcpy(choices[i], (uint8_t[]){0x80, 0x80, (uint8_t)other, (uint8_t)(other >> 8)}, 4);
        memcpy(harmless[i], "abcd", 4);
        hash = hash_two_bytes(hash, FIRST);
    }
    static const char TEXT[] =
        "local t, n = {}, 0 local function add(text, at) "
        "  if at > #ARGV[1] then n = n + (t[text] and 0 or 1) t[text] = 1 return end "
        "  add(text .. ARGV[1]:sub(at, at + 1), at + 4) "
        "  add(text .. ARGV[1]:sub(at + 2, at + 3), at + 4) "
        "end add('', 1) collectgarbage() add('', 1) return n";
    int ticks = count_ticks(*state, TEXT, bytes_of(choices, sizeof(choices)), ":16384\r\n");
    int usual = count_ticks(*state, TEXT, bytes_of(harmless, sizeof(harmless)), ":16384\r\n");
    assert_in_range(ticks, 1, 2 * usual);
}

/* ---- limits ---- */

/* Keeps `count` different strings of 1 MB in the table `kept`. */
#define KEEP(count)                                                                                \
    "local block = ('x'):rep(1024):rep(1024) "                                                     \
    "for i = 1, " #count " do kept[#kept + 1] = block .. #kept end "

static void finish(struct player *player, const char *reply)
{
    while (fiber_resume(player->fiber))
        continue;
    assert_non_null(strstr(reply_of(player), reply));
    player_fini(player);
}

static void run_until_first_call(struct player *player, struct fixture *f, const char *text)
{
    player_init(player, f, text, "word");
    player->is_long = player->yields = true;
    while (player->calls == 0)
        assert_true(fiber_resume(player->fiber));
}

/* The script `early` began before the others took their memory. */
static void suspended_scripts_do_not_take_the_memory_of_others(void **state)
{
    struct fixture *f = *state;
    struct player early, greedy[3];
    run_until_first_call(&early, f, "redis.call('x') local kept = {} " KEEP(50) "return #kept");
    for (size_t i = 0; i < COUNT_OF(greedy); i++)
        run_until_first_call(
            &greedy[i], f,
            "local kept = {} pcall(function() " KEEP(
                999) "end) "
                     "kept[1] = nil collectgarbage() redis.call('x') return #kept < 256");
    assert_in_range(script_engine_memory(f->engine), SCRIPT_SHARED_MEMORY,
                    SCRIPT_SHARED_MEMORY + SCRIPT_SHARED_MEMORY / 4);
    expect(f, "local kept = {} " KEEP(50) "return #kept", ":50\r\n");
    finish(&early, ":50\r\n");
    for (size_t i = 0; i < COUNT_OF(greedy); i++)
        finish(&greedy[i], ":1\r\n");
    assert_true(script_engine_memory(f->engine) <= SCRIPT_IDLE_MEMORY_MAX);
}

static void start_function(struct player *player, struct fixture *f, struct script_library *library)
{
    player_init(player, f, "", "word");
    player->library = library;
}

static void expect_function(struct fixture *f, struct script_library *library, const char *reply)
{
    struct player player;
    start_function(&player, f, library);
    finish(&player, reply);
}

#define LIBRARY(body)                                                                              \
    BYTES_LITERAL("#!lua name=l\nlocal kept = {} redis.register_function('f', function() " body    \
                  " return #kept end)")

static void a_library_that_keeps_too_much_is_loaded_again(void **state)
{
    struct fixture *f = *state;
    struct script_library *library = script_library_new(f->engine, LIBRARY(KEEP(25)));
    static const char *const REPLIES[] = {":25\r\n", ":50\r\n", ":75\r\n", ":25\r\n"};
    for (size_t i = 0; i < COUNT_OF(REPLIES); i++)
        expect_function(f, library, REPLIES[i]);
    script_library_free(library);
    assert_true(script_engine_memory(f->engine) < 1 << 20);
}

static void many_large_libraries_do_not_displace_a_small_one(void **state)
{
    struct fixture *f = *state;
    struct script_library *small = script_library_new(f->engine, LIBRARY("kept[#kept + 1] = 1"));
    struct script_library *large[12];
    expect_function(f, small, ":1\r\n");
    for (size_t i = 0; i < COUNT_OF(large); i++) {
        large[i] = script_library_new(f->engine, LIBRARY(KEEP(25)));
        expect_function(f, large[i], ":25\r\n");
        assert_true(script_engine_memory(f->engine) <= SCRIPT_IDLE_MEMORY_MAX);
    }
    expect_function(f, small, ":2\r\n");
    for (size_t i = 0; i < COUNT_OF(large); i++)
        script_library_free(large[i]);
    script_library_free(small);
}

static void a_library_can_be_freed_and_ended_while_it_is_loaded(void **state)
{
    struct fixture *f = *state;
    struct buf code = {0};
    struct player player;
    buf_append_string(&code, "#!lua name=l\n");
    memset(buf_extend(&code, 2000), ' ', 2000);
    buf_append_string(&code, "local _ = ('a'):rep(3000):find('.-.-.-.-b')");
    start_function(&player, f, script_library_new(f->engine, buf_bytes(&code)));
    player.yields = true;
    player.ends_at_tick = 10;
    assert_true(fiber_resume(player.fiber));
    script_library_free(player.library);
    buf_free(&code);
    finish(&player, "ended by the host");
}

/* Lua ends the process if it cannot enlarge the stack of a coroutine that is not running. */
static void resuming_a_coroutine_without_memory_is_an_error(void **state)
{
    struct fixture *f = *state;
    struct player player;
    player_init(&player, f,
                "local kept, threads = {}, {} "
                "for i = 1, 99 do threads[i] = coroutine.create(function() end) end "
                "local function f(...) pcall(function() " KEEP(
                    999) "end) "
                         "  for i = 1, 99 do coroutine.resume(threads[i], ...) end "
                         "end f(unpack({}, 1, 7000))",
                "word");
    player.is_long = true;
    finish(&player, "not enough memory");
}

/* Each handler begins where the last one has failed, thousands of C calls deep. */
static void error_handlers_cannot_overflow_the_c_stack(void **state)
{
    struct fixture *f = *state;
    static const char *const CALLS[] = {
        "cjson.encode(t)",          "cjson.decode(('['):rep(9000))",
        "cmsgpack.unpack('\\145')", "('a'):rep(16000):find(('a?'):rep(16000) .. '%')",
        "('a'):gsub('a', f)",       "table.sort({1, 2}, f)",
        "coroutine.wrap(f)()",
    };
    for (size_t i = 0; i < COUNT_OF(CALLS); i++) {
        struct buf text = {0};
        struct player player;
        buf_printf(&text,
                   "local t = {} t[1] = t cjson.encode_max_depth(1e9) cjson.decode_max_depth(1e9) "
                   "local function f() return %s end return tostring((xpcall(f, f)))%c",
                   CALLS[i], 0);
        player_init(&player, f, (const char *)text.data, "word");
        player.is_long = true;
        finish(&player, "false");
        buf_free(&text);
    }
}

static void a_script_that_compiles_for_minutes_is_refused(void **state)
{
    struct fixture *f = *state;
    struct buf text = {0}, error = {0};
    buf_append_string(&text, "local a return a");
    for (int i = 0; i < 1000000; i++)
        buf_append_string(&text, " or a");
    assert_null(script_find_or_compile(f->engine, buf_bytes(&text), &error));
    buf_append_u8(&error, 0);
    assert_non_null(strstr((const char *)error.data, "compiling takes too long"));
    buf_free(&text);
    buf_free(&error);
}

static void scripts_cannot_define_finalizers(void **state)
{
    struct fixture *f = *state;
    expect(f,
           "do setmetatable({}, {__gc = function() redis.call('x') end}) end "
           "collectgarbage() return rawget(_G, 'newproxy') == nil",
           ":1\r\n");
}

static void a_script_that_needs_too_much_memory_fails(void **state)
{
    struct fixture *f = *state;
    struct player player;
    player_init(&player, f, "local s = 'x' while true do s = s .. s end", "word");
    assert_false(fiber_resume(player.fiber));
    assert_non_null(strstr(reply_of(&player), "not enough memory"));
    assert_true(script_engine_memory(f->engine) < SCRIPT_MEMORY_MAX / 4);
    player_fini(&player);
    expect(f, "return KEYS[1]", "$4\r\nword\r\n");
}

/* Appends a function that calls itself `n` times. Each call needs 100 places on the stack. */
static void append_recursive_function(struct buf *text)
{
    buf_append_string(text, "local function f(n) local a");
    for (int i = 0; i < 100; i++)
        buf_printf(text, ", a%d", i);
    buf_append_string(text, " return n == 0 and 0 or 1 + f(n - 1) end ");
}

static void a_deep_recursion_leaves_no_memory_behind(void **state)
{
    struct fixture *f = *state;
    struct buf text = {0};
    append_recursive_function(&text);
    buf_append_string(&text, "return pcall(f, -1) and 1 or 0"); /* ends when the stack is full */
    buf_append_u8(&text, 0);
    expect(f, (const char *)text.data, ":0\r\n");
    expect(f, "return collectgarbage()", ":0\r\n");
    assert_true(script_engine_memory(f->engine) < 1 << 20);
    buf_free(&text);
}

/* The second script needs less memory than it frees. */
static void a_deep_recursion_after_a_collection_leaves_no_memory_behind(void **state)
{
    struct fixture *f = *state;
    struct buf text = {0};
    expect(f, "local t = {} for i = 1, 100000 do t[i] = {i} end return 1", ":1\r\n");
    assert_true(script_engine_memory(f->engine) > 8 << 20);
    buf_append_string(&text, "collectgarbage() ");
    append_recursive_function(&text);
    buf_append_string(&text, "return f(2000)");
    buf_append_u8(&text, 0);
    expect(f, (const char *)text.data, ":2000\r\n");
    expect(f, "return collectgarbage()", ":0\r\n");
    assert_true(script_engine_memory(f->engine) < 1 << 18);
    buf_free(&text);
}

/* Each level contains the one below twice: an almost infinite reply from a few bytes of memory. */
#define DOUBLED "for _ = 1, 60 do t = {t, t} end return t"

static void a_reply_larger_than_memory_is_an_error(void **state)
{
    struct fixture *f = *state;
    struct player player;
    player_init(&player, f, "local t = ('x'):rep(2 ^ 20) " DOUBLED, "word");
    assert_false(fiber_resume(player.fiber));
    assert_non_null(strstr(reply_of(&player), "reply is too large"));
    player_fini(&player);
}

static void a_script_can_be_ended_while_its_reply_is_written(void **state)
{
    struct fixture *f = *state;
    struct player player;
    player_init(&player, f, "local t = {} " DOUBLED, "word");
    player.ends_at_tick = 5;
    assert_false(fiber_resume(player.fiber));
    assert_memory_equal(reply_of(&player), "-ERR ended by the host", 22);
    player_fini(&player);
}

/* ---- the script cache ---- */

static const struct script *make_numbered(struct fixture *f, int number)
{
    char text[32];
    struct buf error = {0};
    (void)snprintf(text, sizeof(text), "return %d", number);
    return script_find_or_compile(f->engine, bytes_of_string(text), &error);
}

static bool is_cached(struct fixture *f, int number)
{
    char text[32];
    struct buf sha = {0};
    (void)snprintf(text, sizeof(text), "return %d", number);
    script_append_sha(&sha, bytes_of_string(text));
    bool is_known = script_find(f->engine, buf_bytes(&sha)) != NULL;
    buf_free(&sha);
    return is_known;
}

/* With much computing time, one can create two texts with the same SHA-1. */
static void scripts_with_the_same_sha_are_removed_completely(void **state)
{
    struct fixture *f = *state;
    static const char *const TEXTS[] = {"--same\nreturn 1", "--same\nreturn 22"};
    for (int i = 0; i < 4; i++)
        (void)make(f, TEXTS[i % 2]);
    script_remove_all(f->engine);
    expect(f, TEXTS[1], ":22\r\n");
}

static void the_least_recently_used_script_is_evicted(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < SCRIPT_CACHED_MAX - 1; i++)
        (void)make_numbered(f, i);
    assert_int_equal(script_engine_script_count(f->engine), SCRIPT_CACHED_MAX - 1);
    (void)make_numbered(f, SCRIPT_CACHED_MAX - 1);
    assert_int_equal(script_engine_script_count(f->engine), SCRIPT_CACHED_MAX);
    assert_true(is_cached(f, 0)); /* this also makes it the last used one */
    (void)make_numbered(f, SCRIPT_CACHED_MAX);
    assert_int_equal(script_engine_script_count(f->engine), SCRIPT_CACHED_MAX);
    assert_true(is_cached(f, 0));
    assert_false(is_cached(f, 1));
    assert_true(is_cached(f, 2));
}

/* Compiles a comment of this size, which differs in its first byte. */
static const struct script *make_long(struct fixture *f, char first, size_t size)
{
    struct buf text = {0}, error = {0};
    memset(buf_extend(&text, size), first, size);
    memcpy(text.data, "--", 2);
    const struct script *script = script_find_or_compile(f->engine, buf_bytes(&text), &error);
    assert_true(bytes_equal(script_text(script), buf_bytes(&text)));
    buf_free(&text);
    return script;
}

static void the_texts_in_the_cache_have_a_maximum_size(void **state)
{
    struct fixture *f = *state;
    (void)make_long(f, 'a', SCRIPT_CACHED_SIZE_MAX / 2);
    (void)make_long(f, 'b', SCRIPT_CACHED_SIZE_MAX / 2);
    assert_int_equal(script_engine_script_count(f->engine), 2);
    (void)make_numbered(f, 1);
    assert_int_equal(script_engine_script_count(f->engine), 2);
    (void)make_long(f, 'c', SCRIPT_CACHED_SIZE_MAX + 1);
    assert_int_equal(script_engine_script_count(f->engine), 1);
}

static void the_cache_can_be_flushed_while_a_script_is_suspended(void **state)
{
    struct fixture *f = *state;
    struct player player;
    player_init(&player, f,
                "local function f(x) return x .. KEYS[1] end redis.call('x') "
                "return {f('a'), loadstring('return ARGV[1]')()}",
                "word");
    player.yields = true;
    assert_true(fiber_resume(player.fiber));
    script_remove_all(f->engine);
    assert_int_equal(script_engine_script_count(f->engine), 0);
    expect(f, "return 1", ":1\r\n");
    assert_false(fiber_resume(player.fiber));
    assert_string_equal(reply_of(&player), "*2\r\n$5\r\naword\r\n$4\r\nword\r\n");
    player_fini(&player);
}

#define ENGINE_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ENGINE_TEST(interleaved_runs_keep_their_own_keys_and_arguments),
        ENGINE_TEST(interleaved_runs_keep_their_own_protocol),
        ENGINE_TEST(changed_settings_of_cjson_belong_to_one_run),
        ENGINE_TEST(a_suspended_run_continues_after_another_has_finished),
        ENGINE_TEST(a_script_ended_during_a_call_cannot_continue),
        ENGINE_TEST(a_script_ended_during_a_tick_cannot_continue),
        ENGINE_TEST(coroutines_do_not_avoid_ticks),
        ENGINE_TEST(a_script_can_be_ended_inside_of_every_long_function),
        ENGINE_TEST(similar_texts_need_the_same_work_wherever_they_differ),
        ENGINE_TEST(texts_that_were_chosen_to_collide_need_little_work),
        ENGINE_TEST(suspended_scripts_do_not_take_the_memory_of_others),
        ENGINE_TEST(a_library_that_keeps_too_much_is_loaded_again),
        ENGINE_TEST(many_large_libraries_do_not_displace_a_small_one),
        ENGINE_TEST(a_library_can_be_freed_and_ended_while_it_is_loaded),
        ENGINE_TEST(resuming_a_coroutine_without_memory_is_an_error),
        ENGINE_TEST(error_handlers_cannot_overflow_the_c_stack),
        ENGINE_TEST(a_script_that_compiles_for_minutes_is_refused),
        ENGINE_TEST(scripts_cannot_define_finalizers),
        ENGINE_TEST(a_script_that_needs_too_much_memory_fails),
        ENGINE_TEST(a_deep_recursion_leaves_no_memory_behind),
        ENGINE_TEST(a_deep_recursion_after_a_collection_leaves_no_memory_behind),
        ENGINE_TEST(a_reply_larger_than_memory_is_an_error),
        ENGINE_TEST(a_script_can_be_ended_while_its_reply_is_written),
        ENGINE_TEST(scripts_with_the_same_sha_are_removed_completely),
        ENGINE_TEST(the_least_recently_used_script_is_evicted),
        ENGINE_TEST(the_texts_in_the_cache_have_a_maximum_size),
        ENGINE_TEST(the_cache_can_be_flushed_while_a_script_is_suspended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
