/* The Lua table `redis`, whose functions execute commands and give scripts access to the server. */
#include <math.h>

#include "base/codec/redis_version.h"
#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "commands/lua/internal.h"
#include "commands/lua/ticks.h"

#define LARGE_ARGUMENTS "ERR The arguments of the command are too big for a script"

/* ---- errors ---- */

static int push_error_table(lua_State *lua, const char *text)
{
    lua_createtable(lua, 0, 1);
    lua_pushstring(lua, text);
    lua_setfield(lua, -2, "err");
    return 1;
}

/* Creates an error table. Throws it if `throws` is true (redis.call), otherwise returns it
 * (redis.pcall). */
static int return_or_throw_error(lua_State *lua, bool throws, const char *text)
{
    (void)push_error_table(lua, text);
    return throws ? lua_error(lua) : 1;
}

int script_throw_error(lua_State *lua, const char *text)
{
    return return_or_throw_error(lua, true, text);
}

/* ---- redis.call, redis.pcall ---- */

/* Replaces the number at stack position `index` by its text. As in Redis 7.2, a whole number
 * becomes an integer. Any other number gets the fewest digits from which the same number can be
 * parsed. */
static void replace_number_by_text(lua_State *lua, int index)
{
    char text[NUMBER_DOUBLE_SIZE_MAX];
    lua_Number number = lua_tonumber(lua, index);
    size_t size = 0;
    if (isnan(number) && signbit(number))
        text[size++] = '-'; /* NaN from 0/0 is negative on x86, and Redis writes its sign */
    size += number_format_double(text + size, number == 0 ? 0 : number); /* -0 becomes 0 */
    lua_pushlstring(lua, text, size);
    lua_replace(lua, index);
}

/* Returns the arguments of redis.call as an array, or NULL if an argument is neither a string nor a
 * number. The array is a userdata, so Lua frees it even after an error. Its elements point to the
 * strings on the Lua stack, which must stay there while the array is used. */
static struct bytes *read_arguments(lua_State *lua, int count)
{
    struct bytes *argv = lua_newuserdata(lua, (size_t)count * sizeof(*argv));
    for (int i = 0; i < count; i++) {
        if (lua_type(lua, i + 1) == LUA_TNUMBER)
            replace_number_by_text(lua, i + 1);
        if (lua_type(lua, i + 1) != LUA_TSTRING)
            return NULL;
        argv[i] = script_string(lua, i + 1);
    }
    return argv;
}

/* Counts the arguments as work, and returns false if they are too large. A script can pass the same
 * long string thousands of times, and a command cannot be interrupted. Throws an error if the run
 * has ended. */
static bool accept_arguments(lua_State *lua, const struct bytes *argv, int count)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += argv[i].size;
    script_count_work(lua, size);
    return size <= SCRIPT_ARGUMENTS_MAX;
}

static int execute_command(lua_State *lua, bool throws)
{
    enum { REPLY_KEPT_MAX = 1 << 20 };
    struct script_run *run = script_run_of(lua);
    int count = lua_gettop(lua);
    if (count == 0)
        return return_or_throw_error(
            lua, throws, "ERR Please specify at least one argument for this redis lib call");
    const struct bytes *argv = read_arguments(lua, count);
    if (argv == NULL)
        return return_or_throw_error(
            lua, throws, "ERR Lua redis lib command arguments must be strings or integers");
    buf_clear(&run->reply);
    if (!accept_arguments(lua, argv, count))
        return return_or_throw_error(lua, throws, LARGE_ARGUMENTS);
    if (!run->host->call(run, argv, count))
        return script_end_run(lua);
    /* Removes the arguments from the Lua stack to make room for the reply. There can be 8,000
     * arguments. The command has been executed, so a full stack must not cause an error now. */
    lua_settop(lua, 0);
    struct bytes rest = buf_bytes(&run->reply);
    bool has_failed = resp_is_error(rest);
    script_push_reply(lua, &rest, run->protocol);
    if (run->reply.capacity > REPLY_KEPT_MAX)
        buf_free(&run->reply);
    if (has_failed) {
        lua_pushboolean(lua, 1);
        lua_setfield(lua, -2, SCRIPT_COUNTED_FIELD);
    }
    return has_failed && throws ? lua_error(lua) : 1;
}

static int redis_call(lua_State *lua)
{
    return execute_command(lua, true);
}

static int redis_pcall(lua_State *lua)
{
    return execute_command(lua, false);
}

/* ---- other functions ---- */

static int redis_log(lua_State *lua)
{
    int count = lua_gettop(lua);
    if (count < 2)
        return script_throw_error(lua, "ERR redis.log() requires two arguments or more.");
    if (!lua_isnumber(lua, 1))
        return script_throw_error(lua, "ERR First argument must be a number (log level).");
    lua_Number level = lua_tonumber(lua, 1);
    if (!(level >= 0 && level <= 3))
        return script_throw_error(lua, "ERR Invalid debug level.");
    luaL_Buffer text;
    luaL_buffinit(lua, &text);
    for (int i = 2; i <= count; i++) {
        size_t size;
        const char *part = lua_tolstring(lua, i, &size);
        if (part == NULL)
            continue;
        if (i > 2)
            luaL_addchar(&text, ' ');
        luaL_addlstring(&text, part, size);
    }
    luaL_pushresult(&text);
    struct script_run *run = script_run_of(lua);
    run->host->log(run, (int)level, script_string(lua, -1));
    return 0;
}

static int redis_sha1hex(lua_State *lua)
{
    if (lua_gettop(lua) != 1)
        return script_throw_error(lua, "ERR wrong number of arguments");
    struct buf hex = {0};
    struct bytes text = script_string(lua, 1);
    script_append_sha(&hex, text);
    char digits[SCRIPT_SHA_SIZE];
    memcpy(digits, hex.data, sizeof(digits));
    buf_free(&hex);
    lua_pushlstring(lua, digits, sizeof(digits));
    return 1;
}

/* Returns a table with one field, {field = text}, for redis.status_reply and redis.error_reply. */
static int push_reply_table(lua_State *lua, const char *field)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING)
        return push_error_table(lua, "ERR wrong number or type of arguments");
    lua_createtable(lua, 0, 1);
    lua_pushvalue(lua, 1);
    lua_setfield(lua, -2, field);
    return 1;
}

static int redis_status_reply(lua_State *lua)
{
    return push_reply_table(lua, "ok");
}

static int redis_error_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING)
        return push_reply_table(lua, "err");
    const char *text = lua_tostring(lua, 1);
    if (text[0] == '-')
        lua_pushstring(lua, text + 1);
    else if (strchr(text, ' ') == NULL)
        lua_pushfstring(lua, "ERR %s", text);
    else
        lua_pushvalue(lua, 1);
    lua_replace(lua, 1);
    return push_reply_table(lua, "err");
}

static int redis_setresp(lua_State *lua)
{
    if (lua_gettop(lua) != 1)
        return script_throw_error(lua, "ERR redis.setresp() requires one argument.");
    lua_Number protocol = lua_tonumber(lua, 1);
    if (protocol != 2 && protocol != 3)
        return script_throw_error(lua, "ERR RESP version must be 2 or 3.");
    script_run_of(lua)->protocol = (uint8_t)protocol;
    return 0;
}

/* redis.replicate_commands and redis.set_repl have no effect, because the log always contains the
 * changes that a script has made, and never the script. */
static int redis_replicate_commands(lua_State *lua)
{
    lua_pushboolean(lua, 1);
    return 1;
}

static int redis_set_repl(lua_State *lua)
{
    if (lua_gettop(lua) != 1)
        return script_throw_error(lua, "ERR redis.set_repl() requires one argument.");
    lua_Number flags = lua_tonumber(lua, 1);
    if (!(flags >= 0 && flags <= 3))
        return script_throw_error(lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, "
                                       "REPL_ALL or REPL_NONE.");
    return 0;
}

static int redis_acl_check_cmd(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    int count = lua_gettop(lua);
    if (count == 0)
        return script_throw_error(
            lua, "ERR Please specify at least one argument for this redis lib call");
    const struct bytes *argv = read_arguments(lua, count);
    if (argv == NULL)
        return script_throw_error(
            lua, "ERR redis.acl_check_cmd() arguments must be strings or integers");
    if (!accept_arguments(lua, argv, count))
        return script_throw_error(lua, LARGE_ARGUMENTS);
    int verdict = run->host->may_run(run, argv, count);
    if (verdict < 0)
        return script_throw_error(lua, "ERR Invalid command passed to redis.acl_check_cmd()");
    lua_pushboolean(lua, verdict);
    return 1;
}

/* redis.breakpoint returns false, which means that there is no debugger. */
static int redis_breakpoint(lua_State *lua)
{
    lua_pushboolean(lua, 0);
    return 1;
}

static int redis_debug(lua_State *lua)
{
    (void)lua;
    return 0;
}

struct constant {
    const char *name;
    int value;
};

static void set_constants(lua_State *lua, const struct constant *constants, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        lua_pushinteger(lua, constants[i].value);
        lua_setfield(lua, -2, constants[i].name);
    }
}

/* Adds those fields of the table `redis` that libraries can use even while they are loaded. */
static void add_common_fields(lua_State *lua)
{
    static const struct constant numbers[] = {
        {"LOG_DEBUG", 0},
        {"LOG_VERBOSE", 1},
        {"LOG_NOTICE", 2},
        {"LOG_WARNING", 3},
        {"REDIS_VERSION_NUM", REDIS_VERSION_NUMBER},
    };
    set_constants(lua, numbers, COUNT_OF(numbers));
    lua_pushcfunction(lua, redis_log);
    lua_setfield(lua, -2, "log");
    lua_pushliteral(lua, REDIS_VERSION);
    lua_setfield(lua, -2, "REDIS_VERSION");
}

int script_push_redis_for_loading(lua_State *lua)
{
    lua_newtable(lua);
    add_common_fields(lua);
    (void)script_push_register_function(lua);
    lua_setfield(lua, -2, "register_function");
    return 1;
}

int script_push_redis_library(lua_State *lua)
{
    static const struct luaL_Reg functions[] = {
        {"call", redis_call},
        {"pcall", redis_pcall},
        {"sha1hex", redis_sha1hex},
        {"status_reply", redis_status_reply},
        {"error_reply", redis_error_reply},
        {"setresp", redis_setresp},
        {"replicate_commands", redis_replicate_commands},
        {"set_repl", redis_set_repl},
        {"acl_check_cmd", redis_acl_check_cmd},
        {"breakpoint", redis_breakpoint},
        {"debug", redis_debug},
        {NULL, NULL},
    };
    static const struct constant numbers[] = {
        {"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3},
    };
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
    set_constants(lua, numbers, COUNT_OF(numbers));
    add_common_fields(lua);
    return 1;
}
