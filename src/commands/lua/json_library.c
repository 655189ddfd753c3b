/* The table `cjson` and its settings. The upvalue of each function points to the settings. */
#include "commands/lua/json.h"

#include <limits.h>
#include <lauxlib.h>
#include <stdbool.h>

enum { PRECISION_MAX = 14 };

struct json_settings json_default_settings(void)
{
    return (struct json_settings){.sparse_ratio = 2,
                                  .sparse_safe = 10,
                                  .encode_depth_max = 1000,
                                  .decode_depth_max = 1000,
                                  .precision = PRECISION_MAX,
                                  .keeps_buffer = JSON_ON,
                                  .decodes_invalid_numbers = JSON_ON};
}

static struct json_settings *settings_of(lua_State *lua)
{
    return lua_touserdata(lua, lua_upvalueindex(1));
}

static int encode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    json_encode(lua, settings_of(lua));
    return 1;
}

static int decode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    json_decode(lua, settings_of(lua));
    return 1;
}

/* ---- settings: each function changes those that are not nil, and returns all its settings ---- */

static struct json_settings *expect_arguments(lua_State *lua, int count)
{
    luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
    lua_settop(lua, count);
    return settings_of(lua);
}

static int update_integer(lua_State *lua, int argument, int *setting, int min, int max)
{
    if (!lua_isnil(lua, argument)) {
        int value = (int)luaL_checkinteger(lua, argument);
        if (value < min || value > max)
            luaL_argerror(lua, 1,
                          lua_pushfstring(lua, "expected integer between %d and %d", min, max));
        *setting = value;
    }
    lua_pushinteger(lua, *setting);
    return 1;
}

static int update_switch(lua_State *lua, int *setting, bool allows_null)
{
    const char *const names[] = {"off", "on", allows_null ? "null" : NULL, NULL};
    if (lua_isboolean(lua, 1))
        *setting = lua_toboolean(lua, 1);
    else if (!lua_isnil(lua, 1))
        *setting = luaL_checkoption(lua, 1, NULL, names);
    if (*setting == JSON_AS_NULL)
        lua_pushliteral(lua, "null");
    else
        lua_pushboolean(lua, *setting);
    return 1;
}

static int encode_sparse_array(lua_State *lua)
{
    struct json_settings *settings = expect_arguments(lua, 3);
    (void)update_switch(lua, &settings->converts_sparse, false);
    (void)update_integer(lua, 2, &settings->sparse_ratio, 0, INT_MAX);
    (void)update_integer(lua, 3, &settings->sparse_safe, 0, INT_MAX);
    return 3;
}

static int encode_max_depth(lua_State *lua)
{
    return update_integer(lua, 1, &expect_arguments(lua, 1)->encode_depth_max, 1, INT_MAX);
}

static int decode_max_depth(lua_State *lua)
{
    return update_integer(lua, 1, &expect_arguments(lua, 1)->decode_depth_max, 1, INT_MAX);
}

static int encode_number_precision(lua_State *lua)
{
    return update_integer(lua, 1, &expect_arguments(lua, 1)->precision, 1, PRECISION_MAX);
}

static int encode_keep_buffer(lua_State *lua)
{
    return update_switch(lua, &expect_arguments(lua, 1)->keeps_buffer, false);
}

static int encode_invalid_numbers(lua_State *lua)
{
    return update_switch(lua, &expect_arguments(lua, 1)->encodes_invalid_numbers, true);
}

static int decode_invalid_numbers(lua_State *lua)
{
    return update_switch(lua, &expect_arguments(lua, 1)->decodes_invalid_numbers, false);
}

/* ---- the table ---- */

static void replace_settings_by_library(lua_State *lua);

/* cjson.new: returns another table `cjson`, which has its own settings. */
static int new_library(lua_State *lua)
{
    struct json_settings *settings = lua_newuserdata(lua, sizeof(*settings));
    *settings = json_default_settings();
    replace_settings_by_library(lua);
    return 1;
}

static void replace_settings_by_library(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        {"encode", encode},
        {"decode", decode},
        {"encode_sparse_array", encode_sparse_array},
        {"encode_max_depth", encode_max_depth},
        {"decode_max_depth", decode_max_depth},
        {"encode_number_precision", encode_number_precision},
        {"encode_keep_buffer", encode_keep_buffer},
        {"encode_invalid_numbers", encode_invalid_numbers},
        {"decode_invalid_numbers", decode_invalid_numbers},
        {"new", new_library},
        {NULL, NULL},
    };
    lua_newtable(lua);
    for (const luaL_Reg *function = functions; function->name != NULL; function++) {
        lua_pushvalue(lua, -2);
        lua_pushcclosure(lua, function->func, 1);
        lua_setfield(lua, -2, function->name);
    }
    lua_pushlightuserdata(lua, NULL);
    lua_setfield(lua, -2, "null");
    lua_pushliteral(lua, "cjson");
    lua_setfield(lua, -2, "_NAME");
    lua_pushliteral(lua, "2.1.0"); /* of the original library with the same functions */
    lua_setfield(lua, -2, "_VERSION");
    lua_remove(lua, -2);
}

void json_push_library(lua_State *lua, struct json_settings *settings)
{
    lua_pushlightuserdata(lua, settings);
    replace_settings_by_library(lua);
}
