#include "commands/lua/library.h"

#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "commands/lua/internal.h"

#define CHUNK_NAME "@user_function"

struct script_library {
    struct script_engine *engine;
    struct bytes code;
    struct list pool;
};

/* ---- the stored form ---- */

struct script_library_reader script_read_library(struct bytes data)
{
    struct script_library_reader reader = {.fields = fields_of(data)};
    reader.functions_left = read_u32(&reader.fields);
    return reader;
}

bool script_read_next_function(struct script_library_reader *reader,
                               struct script_function *function)
{
    struct fields *fields = &reader->fields;
    if (reader->functions_left == 0)
        return false;
    reader->functions_left--;
    function->name = read_sized(fields);
    function->flags = read_u32(fields);
    function->has_description = read_u8(fields) != 0;
    function->description = read_sized(fields);
    return !fields->is_short;
}

struct bytes script_read_library_code(struct bytes data)
{
    struct script_library_reader reader = script_read_library(data);
    struct script_function ignored;
    while (script_read_next_function(&reader, &ignored))
        continue;
    return reader.fields.rest;
}

/* ---- the first line ---- */

static bool find_name_option(struct bytes line, struct buf *name, struct buf *error)
{
    bool has_name = false;
    struct buf word = {0};
    struct bytes prefix = BYTES_LITERAL("name=");
    while (error->size == 0 && script_next_word(&line, &word)) {
        bool is_name = word.size >= prefix.size &&
                       bytes_equal_nocase(bytes_of(word.data, prefix.size), prefix);
        if (!is_name)
            buf_printf(error, "Invalid metadata value given: %.*s", (int)word.size,
                       (const char *)word.data);
        else if (has_name)
            buf_append_string(error,
                              "Invalid metadata value, name argument was given multiple times");
        else
            buf_append(name, bytes_of(word.data + prefix.size, word.size - prefix.size));
        has_name = true;
    }
    buf_free(&word);
    if (!has_name)
        buf_append_string(error, "Library name was not given");
    return error->size == 0;
}

static void check_names(struct bytes engine, struct bytes name, struct buf *error)
{
    if (!script_is_valid_name(name))
        buf_append_string(error, SCRIPT_NAME_RULE);
    else if (name.size > SCRIPT_LIBRARY_NAME_MAX)
        buf_printf(error, "Library names can have at most %d bytes", SCRIPT_LIBRARY_NAME_MAX);
    else if (!bytes_is_word(engine, "lua"))
        buf_printf(error, "Engine '%.*s' not found", (int)engine.size, (const char *)engine.data);
}

bool script_parse_library_name(struct bytes code, struct buf *name, struct buf *error)
{
    ASSERT(name->size == 0 && error->size == 0);
    struct bytes line = bytes_of(code.data, script_first_line_size(code));
    if (!bytes_start_with(code, BYTES_LITERAL("#!"))) {
        buf_append_string(error, "Missing library metadata");
        return false;
    }
    if (line.size == code.size || !script_has_valid_quotes(line)) {
        buf_append_string(error, "Invalid library metadata");
        return false;
    }
    struct buf first = {0}; /* "#!" and the name of the engine */
    if (script_next_word(&line, &first) && find_name_option(line, name, error))
        check_names(bytes_of(first.data + 2, first.size - 2), buf_bytes(name), error);
    buf_free(&first);
    return error->size == 0;
}

/* ---- loading ---- */

/* Returns the code without its first line. The newline stays, so that the line numbers in Lua's
 * errors are correct. */
static struct bytes skip_first_line(struct bytes code)
{
    size_t size = script_first_line_size(code);
    return bytes_of(code.data + size, code.size - size);
}

/* Compiles the code and runs it. The interpreter then has the functions of the library. Returns
 * false and writes an error to run->out if that fails. May throw Lua errors. */
static bool load_library(lua_State *lua, struct bytes code, struct library_load *load)
{
    struct script_run *run = script_run_of(lua);
    struct interpreter *interpreter = interpreter_of(lua);
    script_push_library_globals(lua);
    int globals = lua_gettop(lua);
    if (!script_compile(lua, code, CHUNK_NAME)) {
        reply_error(&run->out, "ERR Error compiling function: %s", lua_tostring(lua, -1));
        return false;
    }
    lua_pushvalue(lua, globals);
    (void)lua_setfenv(lua, -2);
    lua_newtable(lua);
    lua_setfield(lua, LUA_REGISTRYINDEX, SCRIPT_REGISTERED);
    run->load = load;
    bool has_run = script_call(lua, 0);
    run->load = NULL;
    if (!has_run)
        reply_error(&run->out, "ERR Error registering functions: %s", lua_tostring(lua, -1));
    else if (load->function_count == 0)
        reply_error(&run->out, "ERR No functions registered");
    if (!has_run || load->function_count == 0)
        return false;
    lua_settop(lua, globals);
    script_complete_library_globals(lua);
    lua_getfield(lua, LUA_REGISTRYINDEX, SCRIPT_REGISTERED);
    interpreter->functions_ref = luaL_ref(lua, LUA_REGISTRYINDEX);
    return true;
}

struct check {
    struct bytes code;
    struct library_load *load;
};

static int execute_check(lua_State *lua)
{
    const struct script_job *job = lua_touserdata(lua, 1);
    const struct check *check = job->subject;
    script_begin_run(lua, job->run);
    (void)load_library(lua, skip_first_line(check->code), check->load);
    return 0;
}

bool script_check_library(struct script_engine *engine, struct bytes code,
                          const struct script_host *host, void *context, struct buf *data,
                          struct buf *error)
{
    struct buf functions = {0}, reply = {0};
    struct library_load load = {.functions = &functions};
    struct check check = {.code = code, .load = &load};
    struct script_run run = {
        .host = host, .context = context, .out = {.out = &reply, .protocol = 2}};
    struct script_job job = {
        .run = &run, .title = BYTES_LITERAL("library"), .main = execute_check, .subject = &check};
    script_execute_job(engine, NULL, &job);
    bool is_valid = reply.size == 0 && !run.is_ended;
    if (run.is_ended) {
        buf_printf(error, "Error registering functions: ERR %s", run.end_error);
    } else if (!is_valid) {
        buf_append(error, bytes_skip(resp_error_text(buf_bytes(&reply)), strlen("ERR ")));
    } else {
        put_u32(data, load.function_count);
        buf_append(data, buf_bytes(&functions));
        buf_append(data, code);
    }
    buf_free(&functions);
    buf_free(&reply);
    return is_valid;
}

/* ---- calling ---- */

struct script_library *script_library_new(struct script_engine *engine, struct bytes code)
{
    struct script_library *library = mem_zero(sizeof(*library));
    library->engine = engine;
    library->code = code;
    list_init(&library->pool);
    return library;
}

void script_library_free(struct script_library *library)
{
    if (library == NULL)
        return;
    interpreter_clear_pool(&library->pool);
    mem_free(library);
}

static int execute_function(lua_State *lua)
{
    enum { JOB = 1, NAME, KEYS, ARGUMENTS, CODE };
    const struct script_job *job = lua_touserdata(lua, JOB);
    const struct script_library *library = job->subject;
    struct interpreter *interpreter = interpreter_of(lua);
    struct library_load load = {0};
    bool is_loaded = interpreter->functions_ref != LUA_NOREF;
    /* The name and the code are copied, because the library may be freed while the run is
     * suspended. */
    script_push_string(lua, job->title);
    script_push_keys_and_arguments(lua, job->run);
    if (!is_loaded)
        script_push_string(lua, skip_first_line(library->code));
    script_begin_run(lua, job->run);
    if (!is_loaded && !load_library(lua, script_string(lua, CODE), &load))
        return 0;
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter->functions_ref);
    lua_pushvalue(lua, NAME);
    lua_rawget(lua, -2);
    lua_pushvalue(lua, KEYS);
    lua_pushvalue(lua, ARGUMENTS);
    script_call_and_reply(lua, 2);
    return 0;
}

void script_run_function(struct script_library *library, struct bytes name, struct script_run *run)
{
    struct script_job job = {
        .run = run, .title = name, .main = execute_function, .subject = library};
    script_execute_job(library->engine, &library->pool, &job);
}
