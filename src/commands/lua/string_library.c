/* string.find, string.match, string.gmatch and string.gsub, with the matcher of pattern.h. */
#include "commands/lua/internal.h"
#include "commands/lua/pattern.h"
#include "commands/lua/ticks.h"

/* A part of the text that the pattern has matched. */
struct match {
    const char *begin, *end;
};

static struct bytes check_string(lua_State *lua, int argument)
{
    size_t size;
    const char *text = luaL_checklstring(lua, argument, &size);
    return bytes_of(text, size);
}

/* Pushes all captures. If there are none, pushes the whole match. Returns the number of values. */
static int push_captures(lua_State *lua, const struct pattern *pattern, struct match match)
{
    int count = pattern_capture_count(pattern) > 0 ? pattern_capture_count(pattern) : 1;
    luaL_checkstack(lua, count, "too many captures");
    for (int i = 0; i < count; i++)
        pattern_push_capture(pattern, i, match.begin, match.end);
    return count;
}

/* Finds the first match that begins between `from` and `last`. If there is none, its end is
 * NULL. */
static struct match search(struct pattern *pattern, const char *items, const char *from,
                           const char *last)
{
    for (; from <= last; from++) {
        const char *end = pattern_match(pattern, items, from);
        if (end != NULL)
            return (struct match){from, end};
    }
    return (struct match){0};
}

/* ---- find and match ---- */

/* Returns the offset at which the search begins. A negative position counts from the end. */
static size_t read_start(lua_State *lua, size_t size)
{
    lua_Integer position = luaL_optinteger(lua, 3, 1);
    if (position < 0)
        position += (lua_Integer)size + 1;
    if (position <= 0)
        return 0;
    return (size_t)position - 1 < size ? (size_t)position - 1 : size;
}

static struct match find_first(lua_State *lua, struct pattern *pattern, struct bytes text,
                               struct bytes source, size_t start)
{
    const char *items = (const char *)source.data, *begin = (const char *)text.data;
    bool is_anchored = items[0] == '^';
    pattern_init(pattern, lua, text, source);
    return search(pattern, items + is_anchored, begin + start,
                  begin + (is_anchored ? start : text.size));
}

static int push_nil(lua_State *lua)
{
    lua_pushnil(lua);
    return 1;
}

static int push_positions(lua_State *lua, struct bytes text, struct match match)
{
    lua_pushinteger(lua, match.begin - (const char *)text.data + 1);
    lua_pushinteger(lua, match.end - (const char *)text.data);
    return 2;
}

static int string_find(lua_State *lua)
{
    struct bytes text = check_string(lua, 1), source = check_string(lua, 2);
    size_t start = read_start(lua, text.size);
    if (lua_toboolean(lua, 4) || strpbrk((const char *)source.data, "^$*+?.([%-") == NULL) {
        const char *found = memmem(text.data + start, text.size - start, source.data, source.size);
        return found == NULL
                   ? push_nil(lua)
                   : push_positions(lua, text, (struct match){found, found + source.size});
    }
    struct pattern pattern;
    struct match match = find_first(lua, &pattern, text, source, start);
    if (match.end == NULL)
        return push_nil(lua);
    int count = push_positions(lua, text, match);
    return count + (pattern_capture_count(&pattern) > 0 ? push_captures(lua, &pattern, match) : 0);
}

static int string_match(lua_State *lua)
{
    struct bytes text = check_string(lua, 1), source = check_string(lua, 2);
    struct pattern pattern;
    struct match match = find_first(lua, &pattern, text, source, read_start(lua, text.size));
    return match.end == NULL ? push_nil(lua) : push_captures(lua, &pattern, match);
}

/* ---- gmatch ---- */

enum { UPVALUE_TEXT = 1, UPVALUE_PATTERN, UPVALUE_OFFSET };

static int push_next_match(lua_State *lua)
{
    struct bytes text = script_string(lua, lua_upvalueindex(UPVALUE_TEXT));
    struct bytes source = script_string(lua, lua_upvalueindex(UPVALUE_PATTERN));
    lua_Integer offset = lua_tointeger(lua, lua_upvalueindex(UPVALUE_OFFSET));
    const char *begin = (const char *)text.data;
    struct pattern pattern;
    pattern_init(&pattern, lua, text, source);
    struct match match =
        search(&pattern, (const char *)source.data, begin + offset, begin + text.size);
    if (match.end == NULL)
        return 0;
    lua_pushinteger(lua, match.end - begin + (match.end == match.begin));
    lua_replace(lua, lua_upvalueindex(UPVALUE_OFFSET));
    return push_captures(lua, &pattern, match);
}

static int string_gmatch(lua_State *lua)
{
    (void)check_string(lua, 1);
    (void)check_string(lua, 2);
    lua_settop(lua, 2);
    lua_pushinteger(lua, 0);
    lua_pushcclosure(lua, push_next_match, UPVALUE_OFFSET);
    return 1;
}

/* ---- gsub ---- */

enum { REPLACEMENT = 3 }; /* the argument */

/* Appends the replacement text, in which %0 is the match, and %1 to %9 are its captures. As in Lua,
 * a '%' at the end appends the zero byte after the text. */
static void add_expanded_text(lua_State *lua, luaL_Buffer *out, const struct pattern *pattern,
                              struct match match)
{
    struct bytes text = script_string(lua, REPLACEMENT);
    for (size_t i = 0; i < text.size; i++) {
        bool is_escape = text.data[i] == '%';
        i += is_escape;
        uint8_t sign = text.data[i];
        if (!is_escape || sign < '0' || sign > '9') {
            luaL_addchar(out, sign);
            continue;
        }
        script_count_work(lua, SCRIPT_ITEM_WORK);
        if (sign == '0')
            lua_pushlstring(lua, match.begin, (size_t)(match.end - match.begin));
        else
            pattern_push_capture(pattern, sign - '1', match.begin, match.end);
        luaL_addvalue(out);
    }
}

static void add_replacement(lua_State *lua, luaL_Buffer *out, const struct pattern *pattern,
                            struct match match)
{
    if (lua_isstring(lua, REPLACEMENT)) {
        add_expanded_text(lua, out, pattern, match);
        return;
    }
    script_count_step(lua); /* A C function executes no instructions. */
    if (lua_istable(lua, REPLACEMENT)) {
        pattern_push_capture(pattern, 0, match.begin, match.end);
        lua_gettable(lua, REPLACEMENT);
    } else {
        lua_pushvalue(lua, REPLACEMENT);
        lua_call(lua, push_captures(lua, pattern, match), 1);
    }
    if (!lua_toboolean(lua, -1)) {
        lua_pop(lua, 1);
        lua_pushlstring(lua, match.begin, (size_t)(match.end - match.begin));
    }
    if (!lua_isstring(lua, -1))
        luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
    luaL_addvalue(out);
}

static int string_gsub(lua_State *lua)
{
    struct bytes text = check_string(lua, 1), source = check_string(lua, 2);
    int count = 0, count_max = luaL_optint(lua, 4, (lua_Integer)text.size + 1);
    bool is_valid = lua_isstring(lua, REPLACEMENT) || lua_istable(lua, REPLACEMENT) ||
                    lua_isfunction(lua, REPLACEMENT);
    luaL_argcheck(lua, is_valid, REPLACEMENT, "string/function/table expected");
    const char *items = (const char *)source.data;
    const char *copied = (const char *)text.data, *from = copied, *end = from + text.size;
    bool is_anchored = items[0] == '^';
    const char *last = is_anchored ? from : end;
    struct pattern pattern;
    luaL_Buffer out;
    pattern_init(&pattern, lua, text, source);
    luaL_buffinit(lua, &out);
    for (; count < count_max; count++) {
        struct match match = search(&pattern, items + is_anchored, from, last);
        if (match.end == NULL)
            break;
        luaL_addlstring(&out, copied, (size_t)(match.begin - copied));
        add_replacement(lua, &out, &pattern, match);
        copied = match.end;
        from = match.end + (match.end == match.begin);
    }
    luaL_addlstring(&out, copied, (size_t)(end - copied));
    luaL_pushresult(&out);
    lua_pushinteger(lua, count);
    return 2;
}

void script_replace_pattern_functions(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        {"find", string_find},    {"match", string_match}, {"gmatch", string_gmatch},
        {"gfind", string_gmatch}, {"gsub", string_gsub},   {NULL, NULL},
    };
    luaL_register(lua, NULL, functions);
}
