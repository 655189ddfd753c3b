/* The Lua library `struct`: converts values to and from the bytes of C structures, as described by
 * a format string. It has the functions of inf.puc-rio.br/~roberto/struct with the limits of Redis.
 * The format consists of:
 *
 *   > <      big endian, little endian (the default)
 *   !n       align the next values to at most n bytes, a power of two; default 8
 *   x        a zero byte
 *   b h l    signed integers of 1, 2 and 8 bytes
 *   B H L    unsigned integers of 1, 2 and 8 bytes; T is the same as L
 *   in In    signed and unsigned integers of n bytes, at most 32; default 4
 *   f d      float and double
 *   s        a string that ends with a zero byte
 *   cn       a string of n bytes; default 1
 *   c0       the whole string; when unpacking, the previous value is its size
 *
 * Spaces in the format are ignored. */
#include "commands/lua/libraries.h"

#include <limits.h>
#include <lauxlib.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

enum {
    INTEGER_SIZE = 4,
    INTEGER_SIZE_MAX = 32,
    ALIGNMENT = 8,
};

/* The state of parsing a format. */
struct format {
    const char *rest;
    size_t align_max;
    bool is_big;
};

static struct format begin_format(lua_State *state)
{
    return (struct format){.rest = luaL_checkstring(state, 1), .align_max = 1};
}

static bool is_digit(char character)
{
    return character >= '0' && character <= '9';
}

/* Parses the number after an option. Returns `otherwise` if there is no number. */
static int parse_number(lua_State *state, struct format *format, int otherwise)
{
    if (!is_digit(*format->rest))
        return otherwise;
    int number = 0;
    for (; is_digit(*format->rest); format->rest++) {
        int digit = *format->rest - '0';
        if (number > (INT_MAX - digit) / 10)
            return luaL_error(state, "integral size overflow");
        number = number * 10 + digit;
    }
    return number;
}

/* Returns the number of bytes that an option takes in the data. Also parses the number after the
 * option. Returns 0 if the size depends on the value, and for characters that are not options. */
static size_t parse_option_size(lua_State *state, struct format *format, char option)
{
    switch (option) {
    case 'b':
    case 'B':
    case 'x':
        return 1;
    case 'h':
    case 'H':
        return 2;
    case 'f':
        return 4;
    case 'l':
    case 'L':
    case 'T':
    case 'd':
        return 8;
    case 'c':
        return (size_t)parse_number(state, format, 1);
    case 'i':
    case 'I': {
        int size = parse_number(state, format, INTEGER_SIZE);
        if (size > INTEGER_SIZE_MAX)
            luaL_error(state, "integral size %d is larger than limit of %d", size,
                       INTEGER_SIZE_MAX);
        return (size_t)size;
    }
    default:
        return 0;
    }
}

/* Returns the number of padding bytes before a value of this size at offset `at`. The formula is
 * only meaningful if the size is a power of two, but Redis also uses it for other sizes. */
static size_t padding_size(const struct format *format, char option, size_t size, size_t at)
{
    size_t align = size < format->align_max ? size : format->align_max;
    if (option == 'c' || align <= 1)
        return 0;
    return (align - (at & (align - 1))) & (align - 1);
}

/* Applies an option that only changes the byte order or the alignment. */
static void apply_modifier(lua_State *state, struct format *format, char option)
{
    switch (option) {
    case ' ':
        return;
    case '>':
        format->is_big = true;
        return;
    case '<':
        format->is_big = false;
        return;
    case '!': {
        int align = parse_number(state, format, ALIGNMENT);
        if (align == 0 || (align & (align - 1)) != 0)
            luaL_error(state, "alignment %d is not a power of 2", align);
        format->align_max = (size_t)align;
        return;
    }
    default:
        luaL_argerror(state, 1, lua_pushfstring(state, "invalid format option '%c'", option));
    }
}

/* Converts a number to a 64-bit integer, with the result that a cast has on x86-64. For numbers out
 * of range, C does not define the result of a cast. */
static uint64_t double_to_integer(double number)
{
    if (!(number >= -0x1p63))
        return (uint64_t)INT64_MIN;
    if (number < 0)
        return (uint64_t)(int64_t)number;
    return number < 0x1p64 ? (uint64_t)number : 0;
}

/* --- Packing --- */

/* Appends an integer of `size` bytes. If size is above 8, the additional bytes are zero even for
 * negative numbers, as in Redis. */
static void add_integer(luaL_Buffer *out, bool is_big, uint64_t bits, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        size_t place = is_big ? size - 1 - i : i;
        luaL_addchar(out, (char)(place < sizeof(bits) ? bits >> 8 * place : 0));
    }
}

static uint64_t floating_to_bits(double number, size_t size)
{
    uint64_t bits;
    memcpy(&bits, &number, sizeof(bits));
    if (size == sizeof(bits))
        return bits;
    uint32_t bits32;
    float single = (float)number;
    memcpy(&bits32, &single, sizeof(bits32));
    return bits32;
}

/* Appends a string and returns the number of appended bytes. */
static size_t add_string(lua_State *state, luaL_Buffer *out, char option, size_t size, int argument)
{
    size_t length;
    const char *text = luaL_checklstring(state, argument, &length);
    if (size == 0)
        size = length;
    luaL_argcheck(state, size <= length, argument + 1, "string too short");
    luaL_addlstring(out, text, size);
    if (option == 's')
        luaL_addchar(out, '\0');
    return size + (option == 's');
}

static void add_zeros(luaL_Buffer *out, size_t count)
{
    for (; count > 0; count--)
        luaL_addchar(out, '\0');
}

static int struct_pack(lua_State *state)
{
    struct format format = begin_format(state);
    int argument = 2;
    size_t packed = 0;
    luaL_Buffer out;
    /* The luaL_Buffer stores parts of the result on the Lua stack. The nil separates these parts
     * from the arguments. */
    lua_pushnil(state);
    luaL_buffinit(state, &out);
    while (*format.rest != '\0') {
        char option = *format.rest++;
        size_t size = parse_option_size(state, &format, option);
        size_t padding = padding_size(&format, option, size, packed);
        add_zeros(&out, padding);
        packed += padding + size;
        if (option == 'x')
            add_zeros(&out, 1);
        else if (option == 's' || option == 'c')
            packed += add_string(state, &out, option, size, argument++) - size;
        else if (option == 'f' || option == 'd')
            add_integer(&out, format.is_big,
                        floating_to_bits(luaL_checknumber(state, argument++), size), size);
        else if (strchr("bBhHlLTiI", option) != NULL)
            add_integer(&out, format.is_big, double_to_integer(luaL_checknumber(state, argument++)),
                        size);
        else
            apply_modifier(state, &format, option);
    }
    luaL_pushresult(&out);
    return 1;
}

/* --- Unpacking --- */

/* Reads an integer of `size` bytes. If size is above 8, only the lower 8 bytes are used. */
static uint64_t read_integer(const uint8_t *data, size_t size, bool is_big)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < size && i < sizeof(bits); i++)
        bits |= (uint64_t)data[is_big ? size - 1 - i : i] << 8 * i;
    return bits;
}

/* Converts the bits of a signed integer to a number. If size is above 8 and not a multiple of 8,
 * the sign comes from a wrong bit: i9 unpacks 200 as -56. Redis has the same error, and scripts
 * must get the same results here. */
static double bits_to_signed(uint64_t bits, size_t size)
{
    uint64_t sign = UINT64_MAX << ((8 * size - 1) & 63);
    return (double)(int64_t)((bits & sign) != 0 ? bits | sign : bits);
}

static double bits_to_floating(uint64_t bits, size_t size)
{
    double number;
    memcpy(&number, &bits, sizeof(number));
    if (size == sizeof(number))
        return number;
    uint32_t bits32 = (uint32_t)bits;
    float single;
    memcpy(&single, &bits32, sizeof(single));
    return single;
}

/* The data to unpack, and the current position in them. */
struct input {
    const uint8_t *data;
    size_t size, at;
    int results; /* number of results, which are on top of the Lua stack */
};

static void require_bytes_left(lua_State *state, const struct input *input, size_t size)
{
    bool has_room = input->at <= input->size && size <= input->size - input->at;
    luaL_argcheck(state, has_room, 2, "data string too short");
}

/* Returns the size of a string that is unpacked with the option c0. The previous result of
 * unpacking is this size, and is removed from the results. */
static size_t pop_string_size(lua_State *state, struct input *input)
{
    if (input->results == 0 || !lua_isnumber(state, -1))
        luaL_error(state, "format 'c0' needs a previous size");
    size_t size = double_to_integer(lua_tonumber(state, -1));
    lua_pop(state, 1);
    input->results--;
    require_bytes_left(state, input, size);
    return size;
}

/* Unpacks a string and pushes it. Returns the number of bytes that were read. */
static size_t push_string(lua_State *state, struct input *input, char option, size_t size)
{
    const uint8_t *begin = input->data + input->at;
    if (option == 'c') {
        size = size == 0 ? pop_string_size(state, input) : size;
        lua_pushlstring(state, (const char *)begin, size);
        return size;
    }
    const uint8_t *end = memchr(begin, '\0', input->size - input->at);
    if (end == NULL)
        luaL_error(state, "unfinished string in data");
    lua_pushlstring(state, (const char *)begin, (size_t)(end - begin));
    return (size_t)(end - begin) + 1;
}

/* Unpacks the data of one option. The caller has checked that at least `size` bytes are left. */
static void unpack_option(lua_State *state, struct format *format, struct input *input, char option,
                          size_t size)
{
    uint64_t bits = read_integer(input->data + input->at, size, format->is_big);
    if (option == 's' || option == 'c')
        size = push_string(state, input, option, size);
    else if (option == 'f' || option == 'd')
        lua_pushnumber(state, bits_to_floating(bits, size));
    else if (strchr("bhli", option) != NULL)
        lua_pushnumber(state, bits_to_signed(bits, size));
    else if (strchr("BHLTI", option) != NULL)
        lua_pushnumber(state, (double)bits);
    else {
        if (option != 'x')
            apply_modifier(state, format, option);
        input->results--;
    }
    input->results++;
    input->at += size;
}

static int struct_unpack(lua_State *state)
{
    struct format format = begin_format(state);
    struct input input = {0};
    input.data = (const uint8_t *)luaL_checklstring(state, 2, &input.size);
    /* A negative position becomes a very large one, and is refused when data are read from
     * there. */
    input.at = (size_t)luaL_optinteger(state, 3, 1) - 1;
    luaL_argcheck(state, input.at != SIZE_MAX, 3, "offset must be 1 or greater");
    while (*format.rest != '\0') {
        char option = *format.rest++;
        size_t size = parse_option_size(state, &format, option);
        require_bytes_left(state, &input, 0);
        input.at += padding_size(&format, option, size, input.at);
        require_bytes_left(state, &input, size);
        luaL_checkstack(state, 2, "too many results");
        unpack_option(state, &format, &input, option, size);
    }
    lua_pushinteger(state, (lua_Integer)(input.at + 1));
    return input.results + 1;
}

/* --- Size --- */

static bool is_alphanumeric(char character)
{
    return is_digit(character) || ((character | 32) >= 'a' && (character | 32) <= 'z');
}

/* struct.size: returns the size of a format. As in Redis, letters and digits that are not options
 * are ignored. */
static int struct_size(lua_State *state)
{
    struct format format = begin_format(state);
    size_t total = 0;
    while (*format.rest != '\0') {
        char option = *format.rest++;
        size_t size = parse_option_size(state, &format, option);
        if (option == 's')
            luaL_argerror(state, 1, "option 's' has no fixed size");
        if (option == 'c' && size == 0)
            luaL_argerror(state, 1, "option 'c0' has no fixed size");
        total += padding_size(&format, option, size, total) + size;
        if (!is_alphanumeric(option))
            apply_modifier(state, &format, option);
    }
    lua_pushinteger(state, (lua_Integer)total);
    return 1;
}

int script_push_struct_library(lua_State *state)
{
    static const luaL_Reg functions[] = {
        {"pack", struct_pack},
        {"unpack", struct_unpack},
        {"size", struct_size},
        {NULL, NULL},
    };
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    return 1;
}
