/* The Lua library `cmsgpack`: converts Lua values to and from MessagePack
 * (github.com/msgpack/msgpack/blob/master/spec.md), with the rules of Redis:
 *
 *   integral numbers   the smallest integer type; unsigned if positive
 *   other numbers      float 32 if exact, otherwise float 64
 *   strings            str, whatever their bytes
 *   tables             an array if the keys are 1..n, otherwise a map; {} is an array
 *   other values       nil, also for a table nested in 16 others
 *
 * The types bin, ext and timestamp are refused. Unsigned integers from 2^63 on are read as signed
 * integers. */
#include "commands/lua/libraries.h"

#include <lauxlib.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/util/assert.h"
#include "base/util/bytes.h"
#include "commands/lua/ticks.h"

/* The type bytes of MessagePack. Types that differ only in their width have consecutive numbers,
 * the narrowest first. */
enum msgpack_type {
    MSGPACK_FIXINT_MAX = 0x7f,
    MSGPACK_FIXMAP = 0x80,
    MSGPACK_FIXARRAY = 0x90,
    MSGPACK_FIXSTR = 0xa0,
    MSGPACK_NIL = 0xc0,
    MSGPACK_FALSE = 0xc2,
    MSGPACK_TRUE = 0xc3,
    MSGPACK_FLOAT32 = 0xca,
    MSGPACK_FLOAT64 = 0xcb,
    MSGPACK_UINT8 = 0xcc,
    MSGPACK_UINT64 = 0xcf,
    MSGPACK_INT8 = 0xd0,
    MSGPACK_INT64 = 0xd3,
    MSGPACK_STR8 = 0xd9,
    MSGPACK_STR32 = 0xdb,
    MSGPACK_ARRAY16 = 0xdc,
    MSGPACK_ARRAY32 = 0xdd,
    MSGPACK_MAP16 = 0xde,
    MSGPACK_MAP32 = 0xdf,
    MSGPACK_NEGATIVE_FIXINT = 0xe0,
};

enum {
    FIXSTR_MAX = 31,
    FIX_COUNT_MAX = 15,
    NEGATIVE_FIXINT_MIN = -32,
    FIRST_SIZE = 1024,     /* size of the first buffer; enough for most results */
    NESTING_MAX = 16,      /* maximum nesting of tables when packing */
    SLOTS_OF_NESTING = 64, /* Lua stack slots for NESTING_MAX levels */
    /* Maximum nesting when unpacking. The Lua stack is full before this limit is reached. */
    OPEN_MAX = LUAI_MAXCSTACK,
};

/* --- Packing --- */

/* The output of packing. The first buffer is on the C stack. If it is too small, all values are
 * packed again into a larger userdata, which Lua frees even after an error.
 *
 * No memory is allocated while values are read. An allocation could start the garbage collector,
 * and a weak table could lose entries after they were counted and before they are written. */
struct output {
    lua_State *state;
    uint8_t *data;
    size_t size, capacity;
    size_t wanted; /* if not 0, the buffer is too small, and this is the needed size */
};

static void put_bytes(struct output *out, const void *data, size_t size)
{
    if (out->wanted == 0 && size > out->capacity - out->size)
        out->wanted = 2 * (out->size + size);
    if (out->wanted > 0)
        return;
    memcpy(out->data + out->size, data, size);
    out->size += size;
}

/* Appends a type byte and the low `size` bytes of value, in big endian. */
static void put_type_and_number(struct output *out, unsigned type, size_t size, uint64_t value)
{
    uint8_t bytes[1 + sizeof(value)] = {(uint8_t)type};
    for (size_t i = size; i > 0; i--, value >>= 8)
        bytes[i] = (uint8_t)value;
    put_bytes(out, bytes, 1 + size);
}

/* Returns the code of MessagePack for the smallest size of an integer that the value fits into: 0,
 * 1, 2 or 3 for 1, 2, 4 or 8 bytes. */
static unsigned integer_width_code(uint64_t value)
{
    if (value <= UINT16_MAX)
        return value <= UINT8_MAX ? 0 : 1;
    return value <= UINT32_MAX ? 2 : 3;
}

static void put_integer(struct output *out, int64_t value)
{
    if (value >= NEGATIVE_FIXINT_MIN && value <= MSGPACK_FIXINT_MAX) {
        put_type_and_number(out, (uint8_t)value, 0, 0);
    } else if (value > 0) {
        unsigned width = integer_width_code((uint64_t)value);
        put_type_and_number(out, MSGPACK_UINT8 + width, (size_t)1 << width, (uint64_t)value);
    } else {
        unsigned width = integer_width_code(~(uint64_t)value << 1);
        put_type_and_number(out, MSGPACK_INT8 + width, (size_t)1 << width, (uint64_t)value);
    }
}

static void put_number(struct output *out, double number)
{
    if (number >= -0x1p63 && number < 0x1p63 && (double)(int64_t)number == number) {
        put_integer(out, (int64_t)number);
        return;
    }
    float single = (float)number;
    if ((double)single == number) {
        uint32_t image;
        memcpy(&image, &single, sizeof(image));
        put_type_and_number(out, MSGPACK_FLOAT32, sizeof(image), image);
    } else {
        uint64_t image;
        memcpy(&image, &number, sizeof(image));
        put_type_and_number(out, MSGPACK_FLOAT64, sizeof(image), image);
    }
}

static void put_string(struct output *out, int index)
{
    size_t size;
    const char *text = lua_tolstring(out->state, index, &size);
    unsigned width = integer_width_code(size);
    if (size <= FIXSTR_MAX)
        put_type_and_number(out, MSGPACK_FIXSTR | (unsigned)size, 0, 0);
    else if (size <= UINT32_MAX)
        put_type_and_number(out, MSGPACK_STR8 + width, (size_t)1 << width, size);
    else
        luaL_error(out->state, "a string is longer than MessagePack can say");
    put_bytes(out, text, size);
}

/* Counts the entries of a table. Returns true if its keys are 1..n, so that it is packed as an
 * array. */
static bool is_array(lua_State *state, int index, size_t *count)
{
    bool is_index_only = true;
    double max = 0;
    *count = 0;
    lua_pushnil(state);
    for (; lua_next(state, index) != 0; lua_pop(state, 1)) {
        double key = lua_type(state, -2) == LUA_TNUMBER ? lua_tonumber(state, -2) : 0;
        is_index_only = is_index_only && key >= 1 && key < 0x1p53 && (double)(int64_t)key == key;
        max = key > max ? key : max;
        ++*count;
    }
    return is_index_only && max == (double)*count;
}

/* Appends the type byte and the count of an array or a map. The count always fits into 32 bits,
 * because a Lua table has at most 2^27 entries. */
static void put_table_header(struct output *out, unsigned fix, unsigned type16, size_t count)
{
    if (count <= FIX_COUNT_MAX)
        put_type_and_number(out, fix | (unsigned)count, 0, 0);
    else if (count <= UINT16_MAX)
        put_type_and_number(out, type16, 2, count);
    else
        put_type_and_number(out, type16 + 1, 4, count);
}

static void put_value(struct output *out, int index, unsigned depth);

static void put_table(struct output *out, int index, unsigned depth)
{
    lua_State *state = out->state;
    size_t count;
    if (is_array(state, index, &count)) {
        put_table_header(out, MSGPACK_FIXARRAY, MSGPACK_ARRAY16, count);
        for (size_t i = 1; i <= count && out->wanted == 0; i++, lua_pop(state, 1)) {
            lua_rawgeti(state, index, (int)i);
            put_value(out, lua_gettop(state), depth + 1);
        }
        return;
    }
    put_table_header(out, MSGPACK_FIXMAP, MSGPACK_MAP16, count);
    lua_pushnil(state);
    for (; out->wanted == 0 && lua_next(state, index) != 0; lua_pop(state, 1)) {
        int value = lua_gettop(state);
        put_value(out, value - 1, depth + 1);
        put_value(out, value, depth + 1);
    }
}

/* Packs the value at this stack index, which must be positive. depth is the number of enclosing
 * tables. */
static void put_value(struct output *out, int index, unsigned depth)
{
    int type = lua_type(out->state, index);
    if (type == LUA_TNUMBER)
        put_number(out, lua_tonumber(out->state, index));
    else if (type == LUA_TSTRING)
        put_string(out, index);
    else if (type == LUA_TBOOLEAN)
        put_type_and_number(out, lua_toboolean(out->state, index) ? MSGPACK_TRUE : MSGPACK_FALSE, 0,
                            0);
    else if (type == LUA_TTABLE && depth < NESTING_MAX)
        put_table(out, index, depth);
    else
        put_type_and_number(out, MSGPACK_NIL, 0, 0);
}

static void put_arguments(struct output *out, int count)
{
    for (int i = 1; i <= count && out->wanted == 0; i++)
        put_value(out, i, 0);
}

static int msgpack_pack(lua_State *state)
{
    int count = lua_gettop(state);
    if (count == 0)
        return luaL_argerror(state, 0, "MessagePack pack needs input.");
    /* Redis requires as many free stack slots as there are arguments. Here, the same check gives
     * the same limit of about 4000 arguments. */
    if (!lua_checkstack(state, count))
        return luaL_argerror(state, 0, "Too many arguments for MessagePack pack.");
    luaL_checkstack(state, SLOTS_OF_NESTING, "too many values to pack");
    uint8_t first[FIRST_SIZE];
    struct output out = {.state = state, .data = first, .capacity = sizeof(first)};
    put_arguments(&out, count);
    while (out.wanted > 0) {
        lua_settop(state, count);
        out = (struct output){.state = state, .capacity = out.wanted};
        out.data = lua_newuserdata(state, out.capacity);
        put_arguments(&out, count);
    }
    lua_pushlstring(state, (const char *)out.data, out.size);
    return 1;
}

/* --- Unpacking --- */

enum msgpack_err {
    MSGPACK_OK = 0,
    MSGPACK_MISSING,     /* the input ends within a value */
    MSGPACK_UNSUPPORTED, /* the input contains an unsupported type */
};

enum awaited { AWAITS_ITEM, AWAITS_KEY, AWAITS_VALUE };

/* An array or map that is being unpacked. Its table is on the Lua stack. The slot above the table
 * contains the index of the next item, or the key of the next value. */
struct open_table {
    uint32_t left; /* number of items or pairs that are not unpacked yet */
    enum awaited awaited;
};

static bool read_bytes(struct bytes *input, size_t size, struct bytes *taken)
{
    if (input->size < size)
        return false;
    *taken = bytes_of(input->data, size);
    *input = bytes_of(input->data + size, input->size - size);
    return true;
}

static bool read_number(struct bytes *input, size_t size, uint64_t *number)
{
    struct bytes taken;
    if (!read_bytes(input, size, &taken))
        return false;
    *number = 0;
    for (size_t i = 0; i < size; i++)
        *number = *number << 8 | taken.data[i];
    return true;
}

static enum msgpack_err push_string(lua_State *state, struct bytes *input, size_t size)
{
    struct bytes text;
    if (!read_bytes(input, size, &text))
        return MSGPACK_MISSING;
    lua_pushlstring(state, (const char *)text.data, text.size);
    return MSGPACK_OK;
}

/* Pushes an empty table for an array with `count` items. The count comes from the input and may be
 * wrong, so no memory is reserved for the items. */
static enum msgpack_err push_array(lua_State *state, struct open_table *table, uint32_t count)
{
    luaL_checkstack(state, 2, "in function mp_decode_to_lua_array");
    lua_newtable(state);
    *table = (struct open_table){.left = count, .awaited = AWAITS_ITEM};
    if (count > 0)
        lua_pushnumber(state, 1);
    return MSGPACK_OK;
}

static enum msgpack_err push_map(lua_State *state, struct open_table *table, uint32_t count)
{
    lua_newtable(state);
    *table = (struct open_table){.left = count, .awaited = AWAITS_KEY};
    return MSGPACK_OK;
}

static void push_float(lua_State *state, unsigned type, uint64_t image)
{
    uint32_t image32 = (uint32_t)image;
    float single;
    double number;
    memcpy(&single, &image32, sizeof(single));
    memcpy(&number, &image, sizeof(number));
    lua_pushnumber(state, type == MSGPACK_FLOAT32 ? (double)single : number);
}

/* Returns the size of the number that follows this type byte, or 0 if no number follows. */
static size_t size_of_number(unsigned type)
{
    if (type == MSGPACK_FLOAT32 || type == MSGPACK_FLOAT64)
        return type == MSGPACK_FLOAT32 ? 4 : 8;
    if (type >= MSGPACK_UINT8 && type <= MSGPACK_UINT64)
        return (size_t)1 << (type - MSGPACK_UINT8);
    if (type >= MSGPACK_INT8 && type <= MSGPACK_INT64)
        return (size_t)1 << (type - MSGPACK_INT8);
    if (type >= MSGPACK_STR8 && type <= MSGPACK_STR32)
        return (size_t)1 << (type - MSGPACK_STR8);
    if (type >= MSGPACK_ARRAY16 && type <= MSGPACK_MAP32)
        return type == MSGPACK_ARRAY16 || type == MSGPACK_MAP16 ? 2 : 4;
    return 0;
}

/* Unpacks a value whose type byte is followed by a number. The number is the value itself, or the
 * size of a string, array or map. */
static enum msgpack_err push_sized_value(lua_State *state, struct bytes *input, unsigned type,
                                         struct open_table *table)
{
    size_t size = size_of_number(type);
    uint64_t number;
    if (size == 0)
        return MSGPACK_UNSUPPORTED;
    if (!read_number(input, size, &number))
        return MSGPACK_MISSING;
    if (type >= MSGPACK_MAP16)
        return push_map(state, table, (uint32_t)number);
    if (type >= MSGPACK_ARRAY16)
        return push_array(state, table, (uint32_t)number);
    if (type >= MSGPACK_STR8)
        return push_string(state, input, number);
    if (type <= MSGPACK_FLOAT64) {
        push_float(state, type, number);
        return MSGPACK_OK;
    }
    size_t unused_bits = type >= MSGPACK_INT8 ? 64 - 8 * size : 0;
    lua_pushnumber(state, (double)((int64_t)(number << unused_bits) >> unused_bits));
    return MSGPACK_OK;
}

/* Unpacks the next value and pushes it. For an array or a map, pushes an empty table and sets
 * *table to the number of items or pairs that must follow. */
static enum msgpack_err push_next_value(lua_State *state, struct bytes *input,
                                        struct open_table *table)
{
    struct bytes first;
    if (!read_bytes(input, 1, &first))
        return MSGPACK_MISSING;
    luaL_checkstack(state, 1,
                    "too many return values at once; use unpack_one or unpack_limit instead.");
    unsigned type = first.data[0];
    if (type >= MSGPACK_NEGATIVE_FIXINT || type <= MSGPACK_FIXINT_MAX)
        lua_pushnumber(state, (int8_t)type);
    else if (type < MSGPACK_FIXARRAY)
        return push_map(state, table, type - MSGPACK_FIXMAP);
    else if (type < MSGPACK_FIXSTR)
        return push_array(state, table, type - MSGPACK_FIXARRAY);
    else if (type < MSGPACK_NIL)
        return push_string(state, input, type - MSGPACK_FIXSTR);
    else if (type == MSGPACK_NIL)
        lua_pushnil(state);
    else if (type == MSGPACK_FALSE || type == MSGPACK_TRUE)
        lua_pushboolean(state, type == MSGPACK_TRUE);
    else
        return push_sized_value(state, input, type, table);
    return MSGPACK_OK;
}

/* Adds the value on top of the stack to the table that is being unpacked, as its next item, key or
 * value. Returns true if the table is now complete. */
static bool add_to_table(lua_State *state, struct open_table *table)
{
    if (table->awaited == AWAITS_KEY) {
        table->awaited = AWAITS_VALUE;
        return false;
    }
    lua_Number next = table->awaited == AWAITS_ITEM ? lua_tonumber(state, -2) + 1 : 0;
    lua_rawset(state, -3);
    if (--table->left == 0)
        return true;
    if (table->awaited == AWAITS_ITEM)
        lua_pushnumber(state, next);
    else
        table->awaited = AWAITS_KEY;
    return false;
}

/* Unpacks one value with everything that it contains, and pushes it. The function uses a loop
 * instead of recursion, because the data may have thousands of nested levels. */
static enum msgpack_err push_whole_value(lua_State *state, struct bytes *input)
{
    struct open_table open[OPEN_MAX];
    size_t depth = 0;
    do {
        struct open_table table = {0};
        script_count_work(state, SCRIPT_ITEM_WORK);
        enum msgpack_err err = push_next_value(state, input, &table);
        if (err != MSGPACK_OK)
            return err;
        if (table.left > 0) {
            ASSERT(depth < OPEN_MAX);
            open[depth++] = table;
            continue;
        }
        while (depth > 0 && add_to_table(state, &open[depth - 1]))
            depth--;
    } while (depth > 0);
    return MSGPACK_OK;
}

/* Unpacks the string at the bottom of the stack, from `offset` on, and pushes its values. If both
 * limit and offset are 0, unpacks all values. Otherwise unpacks at most `limit` values, and pushes
 * another result before them: the offset of the next value, or -1 at the end of the string. */
static int unpack_values(lua_State *state, lua_Integer limit, lua_Integer offset)
{
    size_t size;
    const char *data = luaL_checklstring(state, 1, &size);
    /* The error contains the size instead of the limit, as in Redis. */
    if (offset < 0 || limit < 0)
        return luaL_error(state, "Invalid request to unpack with offset of %d and limit of %d.",
                          (int)offset, (int)size);
    if ((size_t)offset > size)
        return luaL_error(state, "Start offset %d greater than input length %d.", (int)offset,
                          (int)size);
    bool is_all = limit == 0 && offset == 0;
    struct bytes rest = bytes_of(data + offset, size - (size_t)offset);
    int count = 0;
    for (; rest.size > 0 && (is_all || count < limit); count++) {
        enum msgpack_err err = push_whole_value(state, &rest);
        if (err != MSGPACK_OK)
            return luaL_error(state, err == MSGPACK_UNSUPPORTED ? "Bad data format in input."
                                                                : "Missing bytes in input.");
    }
    if (is_all)
        return count;
    luaL_checkstack(state, 1, "in function mp_unpack_full");
    lua_pushinteger(state, rest.size == 0 ? -1 : (lua_Integer)(size - rest.size));
    lua_insert(state, 2);
    return count + 1;
}

static int msgpack_unpack(lua_State *state)
{
    return unpack_values(state, 0, 0);
}

static int msgpack_unpack_one(lua_State *state)
{
    lua_Integer offset = luaL_optinteger(state, 2, 0);
    lua_settop(state, 1);
    return unpack_values(state, 1, offset);
}

static int msgpack_unpack_limit(lua_State *state)
{
    lua_Integer limit = luaL_checkinteger(state, 2);
    lua_Integer offset = luaL_optinteger(state, 3, 0);
    lua_settop(state, 1);
    return unpack_values(state, limit, offset);
}

static void set_text_field(lua_State *state, const char *name, const char *text)
{
    lua_pushstring(state, text);
    lua_setfield(state, -2, name);
}

int script_push_cmsgpack_library(lua_State *state)
{
    static const luaL_Reg functions[] = {
        {"pack", msgpack_pack},
        {"unpack", msgpack_unpack},
        {"unpack_one", msgpack_unpack_one},
        {"unpack_limit", msgpack_unpack_limit},
        {NULL, NULL},
    };
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    set_text_field(state, "_NAME", "cmsgpack");
    /* The version of the original library with the same functions. */
    set_text_field(state, "_VERSION", "lua-cmsgpack 0.4.0");
    set_text_field(state, "_COPYRIGHT", "Copyright (c) 2026, the Quoin authors");
    set_text_field(state, "_DESCRIPTION", "MessagePack C implementation for Lua");
    return 1;
}
