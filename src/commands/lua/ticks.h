/* Counts the work of a run, and calls the host function `tick` after each SCRIPT_TICK_WORK. The
 * host then may suspend the run or end it. Work is measured in bytes that are read or written.
 *
 *   work                                          counted by
 *   instructions                                  a hook of Lua
 *   allocations                                   interpreter.c
 *   new strings; table accesses of C functions    lua_wrappers.c
 *   patterns, cjson, cmsgpack, the compiler …     calls of script_count_work
 *
 * One instruction can compare two strings of 100 MB. So an instruction counts as more work if the
 * interpreter has large strings or tables.
 *
 * After the host has ended a run, all further work throws its error, and so does every further
 * instruction. Therefore pcall cannot catch the error for long. */
#pragma once

#include <lua.h>
#include <stdbool.h>
#include <stddef.h>

struct interpreter;

enum {
    SCRIPT_TICK_WORK = 1 << 20,
    SCRIPT_ITEM_WORK = 64, /* for reading or writing one small value */
};

/* Counts work. May suspend the run and throw an error. Does nothing outside of a run. */
void script_count_work(lua_State *lua, size_t work);

/* Like script_count_work, for a step that may read a whole string or table. */
void script_count_step(lua_State *lua);

/* Like script_count_step. The error may have interrupted the return from a coroutine, so this
 * function also updates the hook. */
void script_count_caught_error(lua_State *lua);

/* Calls `tick` now. May suspend the run and throw an error. */
void script_tick(lua_State *lua);

/* Ends the run after a host function has returned false. Throws the error. */
int script_end_run(lua_State *lua);

/* Sets the hook of a Lua thread that is about to execute instructions. */
void script_set_hook(lua_State *thread);

/* These functions may suspend the run, but throw no error. The first two return false if the run
 * has been ended. */
bool script_try_tick(struct interpreter *interpreter);
bool script_count_allocation(struct interpreter *interpreter, size_t size);
void script_count_string(struct interpreter *interpreter, lua_State *lua, size_t size,
                         size_t chain_length);

/* Prepares the counting for a new run. */
void script_reset_work(struct interpreter *interpreter);
