/* The parts of a run that scripts and functions have in common: the interpreter and its Lua thread,
 * the keys and arguments, and the text of errors. */
#include "commands/lua/internal.h"
#include "commands/lua/ticks.h"

/* Creates the Lua thread for runs, unless the interpreter has kept it. A new thread costs about a
 * tenth of a short script. */
static lua_State *prepare_thread(struct interpreter *interpreter)
{
    ASSERT(!interpreter->is_limited); /* so Lua throws no error */
    if (interpreter->thread == NULL) {
        interpreter->thread = lua_newthread(interpreter->lua);
        interpreter->thread_ref = luaL_ref(interpreter->lua, LUA_REGISTRYINDEX);
    }
    return interpreter->thread;
}

static void prepare_run(struct script_run *run, struct bytes title)
{
    run->reply_begin = run->out.out->size;
    run->is_error_counted = false;
    run->protocol = 2;
    run->stack_begin = (uintptr_t)__builtin_frame_address(0);
    size_t title_size = title.size < sizeof(run->title) ? title.size : sizeof(run->title) - 1;
    memcpy(run->title, title.data, title_size);
    run->title[title_size] = 0;
    script_seed_random(run, run->seed);
}

static void replace_reply_by_error(struct script_run *run, const char *error)
{
    run->out.out->size = run->reply_begin;
    run->is_error_counted = false;
    reply_error(&run->out, "ERR %s script: %s", run->is_ended ? run->end_error : error, run->title);
}

void script_execute_job(struct script_engine *engine, struct list *pool, struct script_job *job)
{
    struct interpreter *interpreter = interpreter_acquire(&engine->interpreters, pool);
    lua_State *thread = prepare_thread(interpreter);
    uint64_t large_blocks = interpreter->large_blocks;
    prepare_run(job->run, job->title);
    interpreter->json = json_default_settings();
    int status = lua_cpcall(thread, job->main, job);
    interpreter->is_limited = false;
    interpreter->run = NULL;
    if (status != 0)
        replace_reply_by_error(job->run, lua_tostring(thread, -1));
    buf_free(&job->run->reply);
    /* The garbage collector would only halve a large stack in each cycle. Lua does not report the
     * size of a stack, so the thread is dropped if the run has allocated any large block. */
    if (status != 0 || interpreter->large_blocks != large_blocks) {
        luaL_unref(interpreter->lua, LUA_REGISTRYINDEX, interpreter->thread_ref);
        interpreter->thread = NULL;
    }
    interpreter_release(interpreter, job->run->memory_max);
}

static void push_text_array(lua_State *lua, const struct bytes *texts, int count)
{
    lua_createtable(lua, count, 0);
    for (int i = 0; i < count; i++) {
        script_push_string(lua, texts[i]);
        lua_rawseti(lua, -2, i + 1);
    }
}

void script_push_keys_and_arguments(lua_State *lua, const struct script_run *run)
{
    push_text_array(lua, run->keys, run->key_count);
    push_text_array(lua, run->args, run->arg_count);
}

void script_begin_run(lua_State *lua, struct script_run *run)
{
    interpreter_begin_limits(interpreter_of(lua), run);
    script_set_hook(lua);
}

/* Finds the line of the script that threw the error. If a C function threw it, finds the line that
 * called this function. Returns false if there is no such line. */
static bool find_error_place(lua_State *lua, lua_Debug *place)
{
    for (int level = 1; level <= 2 && lua_getstack(lua, level, place); level++) {
        (void)lua_getinfo(lua, "Sl", place);
        if (place->what[0] != 'C')
            return true;
    }
    return false;
}

/* The error handler of lua_pcall: converts an error to its text, followed by the script's SHA-1 and
 * the line that threw the error. */
static int describe_error(lua_State *lua)
{
    lua_settop(lua, 1);
    if (lua_istable(lua, 1)) {
        script_read_counted_field(lua, 1);
        lua_pushliteral(lua, "err");
        lua_rawget(lua, 1);
    } else {
        const char *text = lua_isnil(lua, 1) ? "nil" : lua_tostring(lua, 1);
        lua_pushfstring(lua, "ERR %s", text != NULL ? text : luaL_typename(lua, 1));
    }
    const char *text = lua_tostring(lua, -1);
    if (text == NULL)
        text = "ERR the script threw a table without an error";
    lua_Debug place;
    const struct script_run *run = script_run_of(lua);
    if (run->load != NULL)
        lua_pushstring(lua, text);
    else if (find_error_place(lua, &place))
        lua_pushfstring(lua, "%s script: %s, on %s:%d.", text, run->title, place.source,
                        place.currentline);
    else
        lua_pushfstring(lua, "%s script: %s", text, run->title);
    return 1;
}

bool script_call(lua_State *lua, int argument_count)
{
    const struct script_run *run = script_run_of(lua);
    int handler = lua_gettop(lua) - argument_count;
    lua_pushcfunction(lua, describe_error);
    lua_insert(lua, handler);
    int status = lua_pcall(lua, argument_count, 1, handler);
    lua_remove(lua, handler);
    if (status != 0 && status != LUA_ERRRUN)
        (void)lua_error(lua); /* out of memory, so Lua has not called describe_error */
    /* The run may have been ended inside an allocation, shortly before its last instruction. */
    if (run->is_ended && (status == 0 || strstr(lua_tostring(lua, -1), run->end_error) == NULL))
        (void)script_end_run(lua);
    return status == 0;
}

void script_call_and_reply(lua_State *lua, int argument_count)
{
    struct script_run *run = script_run_of(lua);
    bool has_result = script_call(lua, argument_count);
    interpreter_of(lua)->is_limited = false; /* The reply has its own limit. */
    if (!has_result) {
        reply_error(&run->out, "%s", lua_tostring(lua, -1));
        return;
    }
    script_write_reply(lua, &run->out, run->protocol);
    if (run->is_ended)
        (void)script_end_run(lua);
}
