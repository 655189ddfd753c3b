/* Decodes any text as JSON. The result must be a value or a Lua error. A value can be encoded, and
 * decoding that text gives a value with a text of the same size. Any string is encoded and decoded
 * without a change.
 *
 * Each input is used twice: as it is, and with each byte standing for a fragment of JSON. */
#include <lauxlib.h>

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "commands/lua/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const FRAGMENTS[] = {
    "[",
    "[",
    "]",
    "]",
    "{\"a\":",
    "{",
    "}",
    ",",
    ",",
    ":",
    ",\"b\":",
    "\"",
    "\"",
    "\"x\"",
    "1",
    "0",
    "-",
    "1.5e3",
    "1e999",
    "nan",
    "true",
    "null",
    " ",
    "\\",
    "\\n",
    "\\u",
    "\\u00e9",
    "\\u0000",
    "\\ud83d",
    "\\ude00",
    "\\ud83d\\ude00",
    "[]",
};

/* Calls a function of the library (at stack index 1), and replaces the topmost value by the result.
 * Returns false if the function raises an error. */
static bool call(lua_State *lua, const char *name)
{
    lua_getfield(lua, 1, name);
    lua_insert(lua, -2);
    return lua_pcall(lua, 1, 1, 0) == 0;
}

static void check_text(lua_State *lua, struct bytes text)
{
    lua_settop(lua, 1);
    lua_pushlstring(lua, text.size == 0 ? "" : (const char *)text.data, text.size);
    lua_pushvalue(lua, 2);
    ASSERT(call(lua, "encode") && call(lua, "decode") && lua_rawequal(lua, 2, 3));
    if (!call(lua, "decode"))
        return;
    /* The first round may change numbers, because they are rounded. */
    ASSERT(call(lua, "encode") && call(lua, "decode") && call(lua, "encode"));
    size_t size = lua_objlen(lua, -1);
    ASSERT(call(lua, "decode") && call(lua, "encode") && lua_objlen(lua, -1) == size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_settings settings = json_default_settings();
    settings.encodes_invalid_numbers = JSON_ON;
    struct buf text = {0};
    lua_State *lua = luaL_newstate();
    json_push_library(lua, &settings);
    check_text(lua, bytes_of(data, size));
    for (size_t i = 0; i < size; i++) {
        buf_append_string(&text, FRAGMENTS[data[i] % COUNT_OF(FRAGMENTS)]);
        if (i < 8 || i + 1 == size) /* Short texts are more often valid. */
            check_text(lua, buf_bytes(&text));
    }
    buf_free(&text);
    lua_close(lua);
    return 0;
}
