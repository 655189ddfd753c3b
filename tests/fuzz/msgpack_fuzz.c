/* Unpacks any bytes as MessagePack. The result must be values or a Lua error. The values can be
 * packed again, and after the second time the size must not change. Unpacking the values one by one
 * must give the same number. */
#include <lauxlib.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/util/assert.h"
#include "commands/lua/libraries.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Calls a function of the library (at stack index 1) with the `count` topmost values. Returns false
 * if the function raises an error. */
static bool call(lua_State *state, const char *name, int count)
{
    lua_getfield(state, 1, name);
    lua_insert(state, -1 - count);
    return lua_pcall(state, count, LUA_MULTRET, 0) == 0;
}

/* Packs the values above stack index 1, and replaces them by the result of unpacking. */
static bool renew(lua_State *state, size_t *size)
{
    ASSERT(call(state, "pack", lua_gettop(state) - 1));
    *size = lua_objlen(state, -1);
    return call(state, "unpack", 1);
}

/* The size may change in the first round: values that are nested too deeply become nil and are
 * lost, and an array with gaps becomes a map. */
static void check_packing(lua_State *state)
{
    size_t first, second, third;
    if (!renew(state, &first) || !renew(state, &second))
        return;
    ASSERT(renew(state, &third) && third == second);
}

static void check_one_by_one(lua_State *state, const char *data, size_t size, int count)
{
    int begin = lua_gettop(state);
    for (lua_Integer offset = 0; offset != -1 && count > 0; count--) {
        lua_pushlstring(state, data, size);
        lua_pushinteger(state, offset);
        ASSERT(call(state, "unpack_one", 2) && lua_gettop(state) == begin + 2);
        lua_Integer next = lua_tointeger(state, begin + 1);
        ASSERT(next == -1 ? count == 1 : next > offset && next < (lua_Integer)size);
        offset = next;
        lua_settop(state, begin);
    }
    ASSERT(count == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    lua_State *state = luaL_newstate();
    ASSERT(state != NULL);
    script_push_cmsgpack_library(state);
    lua_pushlstring(state, (const char *)data, size);
    if (call(state, "unpack", 1)) {
        int count = lua_gettop(state) - 1;
        if (count > 0 && count <= 4000)
            check_packing(state);
        lua_settop(state, 1);
        check_one_by_one(state, (const char *)data, size, count);
    }
    lua_close(state);
    return 0;
}
