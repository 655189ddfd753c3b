/* cjson.encode. A table is an array if all its keys are positive integers, and otherwise an object.
 * An empty table is an object. Metatables are ignored. */
#include <limits.h>
#include <lauxlib.h>
#include <math.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <stdio.h>

#include "base/codec/hex.h"
#include "base/util/assert.h"
#include "commands/lua/json.h"
#include "commands/lua/ticks.h"

enum {
    BUFFER_SLOT = 2,   /* position of the buffer on the Lua stack */
    FIRST_SIZE = 1024, /* of the first buffer, which is on the C stack */
    LEVEL_SLOTS = 3,   /* slots of the Lua stack that a level of nesting needs */
    NUMBER_SIZE_MAX = 32,
};

struct encoder {
    lua_State *lua;
    const struct json_settings *settings;
    char *text;
    size_t size, capacity;
};

/* The buffer is a userdata, so Lua frees it even after an error. */
static void grow_buffer(struct encoder *encoder, size_t more)
{
    if (more > JSON_TEXT_MAX - encoder->size)
        luaL_error(encoder->lua, "Cannot serialise: too large");
    size_t capacity = 2 * (encoder->size + more);
    capacity = capacity < JSON_TEXT_MAX ? capacity : JSON_TEXT_MAX;
    char *text = lua_newuserdata(encoder->lua, capacity);
    memcpy(text, encoder->text, encoder->size);
    lua_replace(encoder->lua, BUFFER_SLOT);
    encoder->text = text;
    encoder->capacity = capacity;
}

/* All output passes through this function. */
static inline void put(struct encoder *encoder, const char *text, size_t size)
{
    if (size > encoder->capacity - encoder->size)
        grow_buffer(encoder, size);
    memcpy(encoder->text + encoder->size, text, size);
    encoder->size += size;
}

static inline void put_text(struct encoder *encoder, const char *text)
{
    put(encoder, text, strlen(text));
}

static void refuse_value(const struct encoder *encoder, int position, const char *reason)
{
    luaL_error(encoder->lua, "Cannot serialise %s: %s", luaL_typename(encoder->lua, position),
               reason);
}

static bool needs_escape(uint8_t byte)
{
    return byte < ' ' || byte == '"' || byte == '\\' || byte == '/' || byte == 0x7f;
}

static void put_escape(struct encoder *encoder, uint8_t byte)
{
    static const char plain[] = "\"\\/\b\f\n\r\t", letters[] = "\"\\/bfnrt";
    const char *found = memchr(plain, byte, sizeof(plain) - 1);
    if (found != NULL)
        put(encoder, (char[]){'\\', letters[found - plain]}, 2);
    else
        put(encoder, (char[]){'\\', 'u', '0', '0', hex_digit(byte >> 4), hex_digit(byte & 15)}, 6);
}

static void put_string(struct encoder *encoder, int position)
{
    size_t size, begin = 0;
    const char *text = lua_tolstring(encoder->lua, position, &size);
    script_count_work(encoder->lua, size);
    put_text(encoder, "\"");
    for (size_t i = 0; i < size; i++) {
        if (!needs_escape((uint8_t)text[i]))
            continue;
        put(encoder, text + begin, i - begin);
        put_escape(encoder, (uint8_t)text[i]);
        begin = i + 1;
    }
    put(encoder, text + begin, size - begin);
    put_text(encoder, "\"");
}

static void put_number(struct encoder *encoder, int position)
{
    double number = lua_tonumber(encoder->lua, position);
    int invalid = encoder->settings->encodes_invalid_numbers;
    if (!isfinite(number) && invalid == JSON_OFF)
        refuse_value(encoder, position, "must not be NaN or Inf");
    if (!isfinite(number) && invalid == JSON_AS_NULL) {
        put_text(encoder, "null");
    } else if (isnan(number)) {
        put_text(encoder, "nan"); /* without a sign */
    } else {
        char text[NUMBER_SIZE_MAX];
        int size = snprintf(text, sizeof(text), "%.*g", encoder->settings->precision, number);
        ASSERT(size > 0 && size < NUMBER_SIZE_MAX);
        put(encoder, text, (size_t)size);
    }
}

/* Returns the largest index of the table on top of the stack, or 0 if the table is an object. */
static int measure_array(const struct encoder *encoder)
{
    lua_State *lua = encoder->lua;
    const struct json_settings *settings = encoder->settings;
    int64_t count = 0;
    int max = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1), count++) {
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || key > INT_MAX || key != (int)key) {
            lua_pop(lua, 2);
            return 0;
        }
        max = key > max ? (int)key : max;
    }
    bool is_sparse = settings->sparse_ratio > 0 && max > count * settings->sparse_ratio &&
                     max > settings->sparse_safe;
    if (is_sparse && !settings->converts_sparse)
        refuse_value(encoder, -1, "excessively sparse array");
    return is_sparse ? 0 : max;
}

static void put_value(struct encoder *encoder, int depth);

static void put_array(struct encoder *encoder, int count, int depth)
{
    for (int i = 0; i < count; i++) {
        put(encoder, i == 0 ? "[" : ",", 1);
        lua_rawgeti(encoder->lua, -1, i + 1);
        put_value(encoder, depth);
        lua_pop(encoder->lua, 1);
    }
    put_text(encoder, "]");
}

static void put_key(struct encoder *encoder, int position)
{
    int type = lua_type(encoder->lua, position);
    if (type == LUA_TSTRING) {
        put_string(encoder, position);
    } else if (type == LUA_TNUMBER) {
        put_text(encoder, "\"");
        put_number(encoder, position);
        put_text(encoder, "\"");
    } else {
        refuse_value(encoder, position, "table key must be a number or string");
    }
}

static void put_object(struct encoder *encoder, int depth)
{
    lua_State *lua = encoder->lua;
    put_text(encoder, "{");
    lua_pushnil(lua);
    for (bool is_first = true; lua_next(lua, -2) != 0; is_first = false) {
        if (!is_first)
            put_text(encoder, ",");
        put_key(encoder, -2);
        put_text(encoder, ":");
        put_value(encoder, depth);
        lua_pop(lua, 1);
    }
    put_text(encoder, "}");
}

static void put_table(struct encoder *encoder, int depth)
{
    if (depth > encoder->settings->encode_depth_max || !lua_checkstack(encoder->lua, LEVEL_SLOTS))
        luaL_error(encoder->lua, "Cannot serialise, excessive nesting (%d)", depth);
    int count = measure_array(encoder);
    if (count > 0)
        put_array(encoder, count, depth);
    else
        put_object(encoder, depth);
}

/* Writes the value on top of the stack. depth is the number of enclosing tables. */
static void put_value(struct encoder *encoder, int depth)
{
    lua_State *lua = encoder->lua;
    int type = lua_type(lua, -1);
    if (type == LUA_TSTRING)
        put_string(encoder, -1);
    else if (type == LUA_TNUMBER)
        put_number(encoder, -1);
    else if (type == LUA_TBOOLEAN)
        put_text(encoder, lua_toboolean(lua, -1) ? "true" : "false");
    else if (type == LUA_TTABLE)
        put_table(encoder, depth + 1);
    else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && lua_touserdata(lua, -1) == NULL))
        put_text(encoder, "null");
    else
        refuse_value(encoder, -1, "type not supported");
}

void json_encode(lua_State *lua, const struct json_settings *settings)
{
    char first[FIRST_SIZE];
    struct encoder encoder = {
        .lua = lua, .settings = settings, .text = first, .capacity = sizeof(first)};
    lua_settop(lua, BUFFER_SLOT);
    lua_pushvalue(lua, 1);
    put_value(&encoder, 0);
    lua_pushlstring(lua, encoder.text, encoder.size);
}
