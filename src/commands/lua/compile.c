/* Compiles Lua code. The compiler needs quadratic time for some texts, such as "a or a or a …". So
 * it receives the text in pieces, and can be stopped after each piece. */
#include <time.h>

#include "commands/lua/internal.h"
#include "commands/lua/ticks.h"

enum { PIECE_SIZE = 1024 };

struct source {
    struct bytes rest;
    size_t piece_count;
    uint64_t began_us;
    bool is_stopped;
};

/* A busy machine must not make a script invalid, so the processor time is measured. */
static uint64_t read_processor_time_us(void)
{
    struct timespec time;
    int result = clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    ASSERT(result == 0);
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_nsec / 1000;
}

/* Inside of a run, the host decides. Outside, the compiler blocks the node and has a time limit. */
static bool may_read_more(struct interpreter *interpreter, struct source *source)
{
    if (interpreter->run != NULL)
        return script_try_tick(interpreter);
    uint64_t now_us = read_processor_time_us();
    if (source->began_us == 0)
        source->began_us = now_us;
    return now_us - source->began_us < SCRIPT_COMPILE_US_MAX;
}

static const char *read_piece(lua_State *lua, void *context, size_t *size)
{
    struct source *source = context;
    const uint8_t *piece = source->rest.data;
    if (source->rest.size > 0 && source->piece_count++ > 0 && !source->is_stopped)
        source->is_stopped = !may_read_more(interpreter_of(lua), source);
    if (source->rest.size == 0 || source->is_stopped)
        return NULL;
    *size = source->rest.size < PIECE_SIZE ? source->rest.size : PIECE_SIZE;
    source->rest = bytes_of(piece + *size, source->rest.size - *size);
    return (const char *)piece;
}

bool script_compile(lua_State *lua, struct bytes text, const char *name)
{
    /* Lua does not verify binary chunks. */
    if (text.size > 0 && text.data[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "binary chunks are not loaded");
        return false;
    }
    struct source source = {.rest = text};
    /* The parser holds no reference to the name, so the collector could free it
     * (CVE-2025-49844). */
    (void)lua_gc(lua, LUA_GCSTOP, 0);
    int status = lua_load(lua, read_piece, &source, name);
    (void)lua_gc(lua, LUA_GCRESTART, 0);
    script_count_step(lua); /* throws the error of a run that has been ended */
    if (!source.is_stopped)
        return status == 0;
    lua_pop(lua, 1);
    lua_pushliteral(lua, "compiling takes too long");
    return false;
}
