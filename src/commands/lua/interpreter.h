/* The Lua interpreters of an engine, with the limits of their memory and of their work between two
 * ticks.
 *
 * An interpreter executes one run at a time. If a run is suspended, the next run takes another
 * interpreter of the same pool. So a run can be suspended at any place, even inside an allocation,
 * and the memory of an interpreter is the memory of one run. The scripts of EVAL share one pool.
 * Each function library has its own pool, because a library keeps values between calls. */
#pragma once

#include <lua.h>

#include "base/util/list.h"
#include "commands/lua/engine.h"
#include "commands/lua/json.h"
#include "commands/lua/table_growth.h"

/* All interpreters of an engine. */
struct interpreters {
    struct list all;
    size_t memory, idle_memory;
    size_t busy_count;
};

struct interpreter {
    lua_State *lua;
    struct interpreters *set;
    struct list set_link, pool_link; /* An interpreter without a pool is closed after its run. */
    bool is_busy;
    bool is_collected; /* The interpreter has no garbage. */

    size_t memory;
    size_t memory_before; /* when the limit began to apply */
    /* Lua throws an error when the limit is exceeded. So the limit may apply only while Lua errors
     * are caught. */
    bool is_limited;
    uint64_t large_blocks; /* number of large allocations since the start */
    /* The table into which Lua is inserting a key, if it is large; otherwise NULL. */
    const struct lua_table *growing_table;

    struct script_run *run; /* NULL: the host gets no ticks, and the run cannot be suspended. */
    size_t work;            /* since the last tick; see script_count_work */
    size_t operand_size;    /* the most bytes that one instruction may have to read */
    size_t step_work;       /* the work that one instruction counts as */

    bool has_moved_strings; /* see lua_wrappers.c */
    lua_State *thread;      /* the Lua thread for runs, or NULL */
    int thread_ref;
    int loading_globals_ref; /* the global variables that a library has while it is loaded */
    /* A table of compiled scripts by their id, or of the functions of the library by their name.
     * LUA_NOREF: there is no table yet. */
    int functions_ref;
    uint32_t compiled_count;
    struct json_settings json; /* of the table `cjson`; each run begins with the defaults */
};

/* Returns the first idle interpreter of the pool, or a new interpreter. If `pool` is NULL, the
 * interpreter is used only once. */
struct interpreter *interpreter_acquire(struct interpreters *set, struct list *pool);

/* Makes the interpreter idle. Closes it, or other idle interpreters, if they keep too much memory
 * (SCRIPT_KEPT_MAX, SCRIPT_IDLE_MEMORY_MAX, and idle_max unless it is 0). */
void interpreter_release(struct interpreter *interpreter, size_t idle_max);

/* Empties a pool. Its idle interpreters are closed at once, the others when they are released. */
void interpreter_clear_pool(struct list *pool);

/* Closes all interpreters, even those of suspended runs. */
void interpreter_close_all(struct interpreters *set);

/* From now on, the interpreter may allocate SCRIPT_MEMORY_MAX more bytes. If `run` is not NULL, its
 * host gets ticks, so the caller must have copied everything that other requests can free. */
void interpreter_begin_limits(struct interpreter *interpreter, struct script_run *run);

/* Like lua_checkstack for a coroutine that is not running, but throws errors in `lua`. An error in
 * such a coroutine would end the process. */
void interpreter_grow_stack(lua_State *lua, lua_State *coroutine, int slots);

/* The allocator of all interpreters. Its context is the struct interpreter. */
void *interpreter_allocate(void *context, void *pointer, size_t old_size, size_t size);

/* Returns NULL if the state does not belong to an engine. */
static inline struct interpreter *interpreter_of(lua_State *lua)
{
    void *context;
    return lua_getallocf(lua, &context) == interpreter_allocate ? context : NULL;
}
