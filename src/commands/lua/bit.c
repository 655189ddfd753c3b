/* The Lua library `bit`: operations on the bits of numbers, with the rules of LuaBitOp 1.0.2
 * (bitop.luajit.org). Arguments are reduced modulo 2^32, and results are signed 32-bit integers. */
#include "commands/lua/libraries.h"

#include <lauxlib.h>
#include <stdint.h>
#include <string.h>

enum { HEX_DIGITS_MAX = 8 };

/* Converts an argument to an integer modulo 2^32. Numbers with a fraction are rounded; a
 * half is rounded to the even number.
 *
 * The function adds 1.5 * 2^52 to the number. In a double of this size, the lowest bit has the
 * value 1. So the lower 32 bits of the sum are the result. Numbers from 2^51 on lose bits, as in
 * LuaBitOp. */
static uint32_t read_integer_argument(lua_State *state, int argument)
{
    double sum = luaL_checknumber(state, argument) + 0x1.8p52;
    uint64_t image;
    memcpy(&image, &sum, sizeof(image));
    return (uint32_t)image;
}

static int push_bits(lua_State *state, uint32_t bits)
{
    lua_pushnumber(state, (int32_t)bits);
    return 1;
}

static int bit_tobit(lua_State *state)
{
    return push_bits(state, read_integer_argument(state, 1));
}

static int bit_bnot(lua_State *state)
{
    return push_bits(state, ~read_integer_argument(state, 1));
}

static int bit_bswap(lua_State *state)
{
    return push_bits(state, __builtin_bswap32(read_integer_argument(state, 1)));
}

static int bit_band(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    for (int i = lua_gettop(state); i > 1; i--)
        bits &= read_integer_argument(state, i);
    return push_bits(state, bits);
}

static int bit_bor(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    for (int i = lua_gettop(state); i > 1; i--)
        bits |= read_integer_argument(state, i);
    return push_bits(state, bits);
}

static int bit_bxor(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    for (int i = lua_gettop(state); i > 1; i--)
        bits ^= read_integer_argument(state, i);
    return push_bits(state, bits);
}

/* Returns the number of bits by which a value is shifted or rotated. As in LuaBitOp, only the lower
 * five bits of the argument are used. */
static uint32_t read_shift_argument(lua_State *state)
{
    return read_integer_argument(state, 2) & 31;
}

static int bit_lshift(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    return push_bits(state, bits << read_shift_argument(state));
}

static int bit_rshift(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    return push_bits(state, bits >> read_shift_argument(state));
}

static int bit_arshift(lua_State *state)
{
    int32_t number = (int32_t)read_integer_argument(state, 1);
    return push_bits(state, (uint32_t)(number >> read_shift_argument(state)));
}

static uint32_t rotate_left(uint32_t bits, uint32_t distance)
{
    return bits << distance | bits >> ((32 - distance) & 31);
}

static int bit_rol(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    return push_bits(state, rotate_left(bits, read_shift_argument(state)));
}

static int bit_ror(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    return push_bits(state, rotate_left(bits, (32 - read_shift_argument(state)) & 31));
}

/* bit.tohex: converts a number to hexadecimal digits. The second argument is the number of digits;
 * if it is negative, the digits are upper case. Its absolute value is computed as an unsigned
 * number, because -2^31 has no positive counterpart (CVE-2024-31449). */
static int bit_tohex(lua_State *state)
{
    uint32_t bits = read_integer_argument(state, 1);
    uint32_t wanted = lua_isnone(state, 2) ? HEX_DIGITS_MAX : read_integer_argument(state, 2);
    const char *digits = "0123456789abcdef";
    if ((int32_t)wanted < 0) {
        digits = "0123456789ABCDEF";
        wanted = 0 - wanted;
    }
    size_t count = wanted < HEX_DIGITS_MAX ? wanted : HEX_DIGITS_MAX;
    char text[HEX_DIGITS_MAX];
    for (size_t i = count; i > 0; i--, bits >>= 4)
        text[i - 1] = digits[bits & 15];
    lua_pushlstring(state, text, count);
    return 1;
}

int script_push_bit_library(lua_State *state)
{
    static const luaL_Reg functions[] = {
        {"tobit", bit_tobit},   {"tohex", bit_tohex},   {"bnot", bit_bnot},
        {"band", bit_band},     {"bor", bit_bor},       {"bxor", bit_bxor},
        {"lshift", bit_lshift}, {"rshift", bit_rshift}, {"arshift", bit_arshift},
        {"rol", bit_rol},       {"ror", bit_ror},       {"bswap", bit_bswap},
        {NULL, NULL},
    };
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    return 1;
}
