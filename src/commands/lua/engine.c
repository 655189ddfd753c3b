/* The cache of scripts, and the execution of the scripts of EVAL. See engine.h. */
#include "commands/lua/engine.h"

#include "base/util/hash.h"
#include "base/util/mem.h"
#include "commands/lua/internal.h"

enum {
    /* An interpreter keeps compiled scripts that have left the cache. It drops all its compiled
     * scripts when it has this many. */
    COMPILED_MAX = 2 * SCRIPT_CACHED_MAX,
};

#define CHUNK_NAME "@user_script"

struct script_engine *script_engine_new(void)
{
    struct script_engine *engine = mem_zero(sizeof(*engine));
    list_init(&engine->scripts);
    list_init(&engine->pool);
    list_init(&engine->interpreters.all);
    return engine;
}

void script_engine_free(struct script_engine *engine)
{
    if (engine == NULL)
        return;
    script_remove_all(engine);
    interpreter_close_all(&engine->interpreters);
    mem_free(engine->buckets);
    mem_free(engine);
}

uint64_t script_engine_memory(const struct script_engine *engine)
{
    return engine->interpreters.memory;
}

uint64_t script_engine_script_count(const struct script_engine *engine)
{
    return engine->count;
}

/* ---- the script cache ---- */

static struct script **find_bucket(const struct script_engine *engine, const char *sha)
{
    uint32_t number = 0;
    for (int i = 0; i < 5; i++)
        number = number * 31 + (uint8_t)sha[i];
    return &engine->buckets[number % SCRIPT_BUCKETS];
}

static void record_script_use(struct script *script)
{
    list_remove(&script->link);
    list_push_back(&script->engine->scripts, &script->link);
}

const struct script *script_find(struct script_engine *engine, struct bytes sha)
{
    char lower[SCRIPT_SHA_SIZE];
    if (engine->buckets == NULL || !script_copy_sha(sha, lower))
        return NULL;
    struct script *script = *find_bucket(engine, lower);
    while (script != NULL && memcmp(script->sha, lower, sizeof(lower)) != 0)
        script = script->next;
    if (script != NULL)
        record_script_use(script);
    return script;
}

/* Returns the place of a text in the table of recent texts, which may have another script. */
static struct script **find_recent(struct script_engine *engine, struct bytes text)
{
    return &engine->recent[hash_bytes(text, 0) % SCRIPT_RECENT_TEXTS];
}

static void remove_script(struct script *script)
{
    ASSERT(script->engine->count > 0);
    struct script_engine *engine = script->engine;
    struct script **at = find_bucket(engine, script->sha);
    while (*at != script)
        at = &(*at)->next;
    *at = script->next;
    engine->count--;
    engine->texts_size -= script->text.size;
    list_remove(&script->link);
    struct script **recent = find_recent(engine, buf_bytes(&script->text));
    if (*recent == script)
        *recent = NULL;
    buf_free(&script->text);
    mem_free(script);
}

static void add_script(struct script *script)
{
    struct script_engine *engine = script->engine;
    struct script **at = find_bucket(engine, script->sha);
    script->next = *at;
    *at = script;
    list_init(&script->link);
    record_script_use(script);
    engine->count++;
    engine->texts_size += script->text.size;
    while (engine->count > 1 &&
           (engine->count > SCRIPT_CACHED_MAX || engine->texts_size > SCRIPT_CACHED_SIZE_MAX))
        remove_script(CONTAINER_OF(engine->scripts.next, struct script, link));
}

void script_remove_all(struct script_engine *engine)
{
    while (!list_is_empty(&engine->scripts))
        remove_script(CONTAINER_OF(engine->scripts.next, struct script, link));
    interpreter_clear_pool(&engine->pool);
}

const char *script_sha(const struct script *script)
{
    return script->sha;
}

struct bytes script_text(const struct script *script)
{
    return buf_bytes(&script->text);
}

bool script_has_shebang(const struct script *script)
{
    return script->has_shebang;
}

uint32_t script_flags(const struct script *script)
{
    return script->flags;
}

/* ---- the first line of a script, such as "#!lua flags=no-writes,allow-stale" ---- */

/* Parses a list such as "no-writes,allow-stale". */
static bool parse_flags(struct script *script, struct bytes list, struct buf *error)
{
    while (list.size > 0) {
        const uint8_t *comma = memchr(list.data, ',', list.size);
        size_t size = comma == NULL ? list.size : (size_t)(comma - list.data);
        struct bytes name = bytes_of(list.data, size);
        uint32_t flag = script_find_flag(name);
        if (flag == 0 && name.size > 0) {
            buf_printf(error, "Unexpected flag in script shebang: %.*s", (int)name.size,
                       (const char *)name.data);
            return false;
        }
        script->flags |= flag;
        size += comma != NULL;
        list = bytes_of(list.data + size, list.size - size);
    }
    return true;
}

static bool parse_option(struct script *script, struct bytes option, struct buf *error)
{
    struct bytes prefix = BYTES_LITERAL("flags=");
    if (bytes_start_with(option, prefix))
        return parse_flags(script, bytes_of(option.data + prefix.size, option.size - prefix.size),
                           error);
    buf_printf(error, "Unknown lua shebang option: %.*s", (int)option.size,
               (const char *)option.data);
    return false;
}

static bool parse_shebang(struct script *script, struct buf *error)
{
    struct bytes text = buf_bytes(&script->text);
    script->has_shebang = bytes_start_with(text, BYTES_LITERAL("#!"));
    if (!script->has_shebang)
        return true;
    struct bytes line = bytes_of(text.data, script_first_line_size(text));
    if (line.size == text.size || !script_has_valid_quotes(line)) {
        buf_append_string(error, line.size == text.size ? "Invalid script shebang"
                                                        : "Invalid engine in script shebang");
        return false;
    }
    struct buf word = {0};
    bool is_valid =
        script_next_word(&line, &word) && bytes_equal(buf_bytes(&word), BYTES_LITERAL("#!lua"));
    if (!is_valid)
        buf_printf(error, "Unexpected engine in script shebang: %.*s", (int)word.size,
                   (const char *)word.data);
    while (is_valid && script_next_word(&line, &word))
        is_valid = parse_option(script, buf_bytes(&word), error);
    buf_free(&word);
    return is_valid;
}

/* ---- compiling ---- */

/* Returns the text without the shebang. The newline stays, so that the line numbers in Lua's errors
 * are correct. */
static struct bytes code_of(const struct script *script)
{
    struct bytes text = buf_bytes(&script->text);
    size_t skipped = script->has_shebang ? script_first_line_size(text) : 0;
    return skipped == 0 ? text : bytes_of(text.data + skipped, text.size - skipped);
}

/* Pushes the compiled script, or nil if this interpreter has not compiled it. */
static void push_compiled_script(lua_State *lua, uint64_t id)
{
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter_of(lua)->functions_ref);
    if (lua_isnil(lua, -1))
        return;
    lua_pushnumber(lua, (lua_Number)id);
    lua_rawget(lua, -2);
    lua_remove(lua, -2);
}

/* Compiles a script, keeps it in the interpreter, and pushes it. May throw Lua errors. */
static void compile_and_keep(lua_State *lua, uint64_t id, struct bytes code)
{
    struct interpreter *interpreter = interpreter_of(lua);
    if (!script_compile(lua, code, CHUNK_NAME))
        (void)lua_error(lua);
    if (interpreter->functions_ref == LUA_NOREF || interpreter->compiled_count == COMPILED_MAX) {
        lua_newtable(lua);
        int old_ref = interpreter->functions_ref;
        interpreter->functions_ref = luaL_ref(lua, LUA_REGISTRYINDEX);
        interpreter->compiled_count = 0;
        luaL_unref(lua, LUA_REGISTRYINDEX, old_ref);
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter->functions_ref);
    lua_pushnumber(lua, (lua_Number)id);
    lua_pushvalue(lua, -3);
    lua_rawset(lua, -3);
    lua_pop(lua, 1);
    interpreter->compiled_count++;
}

static int compile_new_script(lua_State *lua)
{
    const struct script *script = lua_touserdata(lua, 1);
    interpreter_begin_limits(interpreter_of(lua), NULL);
    compile_and_keep(lua, script->id, code_of(script));
    return 0;
}

static bool compile_text(struct script *script, struct buf *error)
{
    struct script_engine *engine = script->engine;
    struct interpreter *interpreter = interpreter_acquire(&engine->interpreters, &engine->pool);
    int status = lua_cpcall(interpreter->lua, compile_new_script, script);
    if (status != 0) {
        buf_printf(error, "Error compiling script (new function): %s",
                   lua_tostring(interpreter->lua, -1));
        lua_pop(interpreter->lua, 1);
    }
    interpreter_release(interpreter, 0);
    return status == 0;
}

const struct script *script_find_or_compile(struct script_engine *engine, struct bytes text,
                                            struct buf *error)
{
    if (engine->buckets == NULL)
        engine->buckets = mem_zero(SCRIPT_BUCKETS * sizeof(struct script *));
    struct script **recent = find_recent(engine, text);
    if (*recent != NULL && bytes_equal(buf_bytes(&(*recent)->text), text)) {
        record_script_use(*recent);
        return *recent;
    }
    struct buf sha = {0};
    script_append_sha(&sha, text);
    struct script *script = (struct script *)script_find(engine, buf_bytes(&sha));
    if (script != NULL) {
        buf_free(&sha);
        /* Another text may have the same SHA-1. remove_script would not find its place. */
        if (bytes_equal(buf_bytes(&script->text), text))
            *recent = script;
        return script;
    }
    script = mem_zero(sizeof(*script));
    script->engine = engine;
    script->id = ++engine->last_id;
    buf_append(&script->text, text);
    memcpy(script->sha, sha.data, SCRIPT_SHA_SIZE);
    buf_free(&sha);
    if (parse_shebang(script, error) && compile_text(script, error)) {
        add_script(script);
        return script;
    }
    buf_free(&script->text);
    mem_free(script);
    return NULL;
}

/* ---- running ---- */

static int execute_script(lua_State *lua)
{
    const struct script_job *job = lua_touserdata(lua, 1);
    const struct script *script = job->subject;
    uint64_t id = script->id;
    script_push_keys_and_arguments(lua, job->run);
    script_set_keys_and_arguments(lua);
    push_compiled_script(lua, id);
    bool is_compiled = !lua_isnil(lua, -1);
    if (!is_compiled) /* The script may leave the cache while the run is suspended. */
        script_push_string(lua, code_of(script));
    script_begin_run(lua, job->run);
    if (!is_compiled)
        compile_and_keep(lua, id, script_string(lua, -1));
    script_call_and_reply(lua, 0);
    return 0;
}

void script_run(const struct script *script, struct script_run *run)
{
    struct script_job job = {.run = run,
                             .title = bytes_of(script->sha, SCRIPT_SHA_SIZE),
                             .main = execute_script,
                             .subject = script};
    script_execute_job(script->engine, &script->engine->pool, &job);
}
