/* The Lua libraries bit, struct and cmsgpack, which Redis provides to scripts.
 *
 * Each function pushes the table of its library and returns 1, like the luaopen_ functions of Lua.
 * Results and error texts are the same as in Redis 7.0. For any arguments, the functions of the
 * libraries
 *   - allocate memory only with the state's allocator, and leak none when a Lua error is thrown;
 *   - need at most 128 KiB of C stack, however deeply the data are nested;
 *   - count their work (ticks.h), unless it is linear in the size of one string. */
#pragma once

#include <lua.h>

int script_push_bit_library(lua_State *state);
int script_push_struct_library(lua_State *state);
int script_push_cmsgpack_library(lua_State *state);
