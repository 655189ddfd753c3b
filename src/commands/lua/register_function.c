/* redis.register_function, by which the code of a library declares its functions. */
#include "commands/lua/internal.h"
#include "commands/lua/library.h"

enum {
    FUNCTIONS_MAX = 1000,
    DESCRIPTIONS_SIZE_MAX = 1 << 20, /* names and descriptions of all functions */
};

static void append_function(struct buf *out, const struct script_function *function)
{
    put_sized(out, function->name);
    put_u32(out, function->flags);
    put_u8(out, function->has_description);
    put_sized(out, function->description);
}

/* The arguments of a call. The strings are on the Lua stack. */
struct registration {
    struct script_function function;
    int callback; /* position on the Lua stack; 0: missing */
};

static void read_flags(lua_State *lua, int table, struct registration *registration)
{
    if (!lua_istable(lua, table))
        (void)script_throw_error(lua,
                                 "ERR flags argument to redis.register_function must be a table "
                                 "representing function flags");
    for (int i = 1;; i++) {
        lua_rawgeti(lua, table, i);
        if (lua_isnil(lua, -1))
            break;
        uint32_t flag =
            lua_type(lua, -1) == LUA_TSTRING ? script_find_flag(script_string(lua, -1)) : 0;
        if (flag == 0)
            (void)script_throw_error(lua, "ERR unknown flag given");
        registration->function.flags |= flag;
        lua_pop(lua, 1);
    }
    lua_pop(lua, 1);
}

/* Reads an argument of redis.register_function{name = value, …}. The value is on top of the Lua
 * stack, and is not popped. */
static void read_named_argument(lua_State *lua, const char *name, struct registration *registration)
{
    int value = lua_gettop(lua);
    struct script_function *function = &registration->function;
    if (strcmp(name, "function_name") == 0) {
        if (lua_type(lua, value) != LUA_TSTRING)
            (void)script_throw_error(
                lua,
                "ERR function_name argument given to redis.register_function must be a string");
        function->name = script_string(lua, value);
    } else if (strcmp(name, "description") == 0) {
        if (lua_type(lua, value) != LUA_TSTRING)
            (void)script_throw_error(
                lua, "ERR description argument given to redis.register_function must be a string");
        function->has_description = true;
        function->description = script_string(lua, value);
    } else if (strcmp(name, "callback") == 0) {
        if (!lua_isfunction(lua, value))
            (void)script_throw_error(
                lua, "ERR callback argument given to redis.register_function must be a function");
        registration->callback = value;
    } else if (strcmp(name, "flags") == 0) {
        read_flags(lua, value, registration);
    } else {
        (void)script_throw_error(lua, "ERR unknown argument given to redis.register_function");
    }
}

static void read_named_arguments(lua_State *lua, struct registration *registration)
{
    if (!lua_istable(lua, 1))
        (void)script_throw_error(
            lua, "ERR calling redis.register_function with a single argument is only "
                 "applicable to Lua table (representing named arguments).");
    luaL_checkstack(lua, 16, "too many arguments");
    lua_pushnil(lua);
    while (lua_next(lua, 1) != 0) {
        if (lua_type(lua, -2) != LUA_TSTRING)
            (void)script_throw_error(
                lua, "ERR named argument key given to redis.register_function is not a string");
        read_named_argument(lua, lua_tostring(lua, -2), registration);
        /* Keeps the value on the stack, because `registration` may point to its text. */
        lua_pushvalue(lua, -2);
    }
    if (registration->function.name.data == NULL)
        (void)script_throw_error(lua,
                                 "ERR redis.register_function must get a function name argument");
    if (registration->callback == 0)
        (void)script_throw_error(lua, "ERR redis.register_function must get a callback argument");
}

static int register_function(lua_State *lua)
{
    struct library_load *load = script_run_of(lua)->load;
    struct registration registration = {0};
    int count = lua_gettop(lua);
    if (load == NULL)
        return script_throw_error(
            lua, "ERR redis.register_function can only be called on FUNCTION LOAD command");
    if (count < 1 || count > 2)
        return script_throw_error(lua, "ERR wrong number of arguments to redis.register_function");
    if (count == 1) {
        read_named_arguments(lua, &registration);
    } else {
        if (!lua_isstring(lua, 1))
            return script_throw_error(
                lua, "ERR first argument to redis.register_function must be a string");
        if (!lua_isfunction(lua, 2))
            return script_throw_error(
                lua, "ERR second argument to redis.register_function must be a function");
        registration.function.name = script_string(lua, 1);
        registration.callback = 2;
    }
    const struct script_function *function = &registration.function;
    if (!script_is_valid_name(function->name))
        return script_throw_error(lua, "ERR " SCRIPT_NAME_RULE);
    if (load->function_count == FUNCTIONS_MAX)
        return script_throw_error(lua, "ERR a library can have at most 1000 functions");
    load->descriptions_size += function->name.size + function->description.size;
    if (load->descriptions_size > DESCRIPTIONS_SIZE_MAX)
        return script_throw_error(lua, "ERR the descriptions of the functions are too long");
    lua_getfield(lua, LUA_REGISTRYINDEX, SCRIPT_REGISTERED);
    lua_pushlstring(lua, (const char *)function->name.data, function->name.size);
    lua_pushvalue(lua, -1);
    lua_rawget(lua, -3);
    if (!lua_isnil(lua, -1))
        return script_throw_error(lua, "ERR Function already exists in the library");
    lua_pop(lua, 1);
    lua_pushvalue(lua, registration.callback);
    lua_rawset(lua, -3);
    if (load->functions != NULL)
        append_function(load->functions, function);
    load->function_count++;
    return 0;
}

int script_push_register_function(lua_State *lua)
{
    lua_pushcfunction(lua, register_function);
    return 1;
}
