/* The libraries of scripts, each in its own Lua state. Results and errors are those of redis-server
 * 7.0; protocol/script_libraries_test.py compares many more cases with the original. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <lauxlib.h>
#include <lualib.h>

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "commands/lua/libraries.h"

enum { SMALL_STACK = 128 * 1024 };

/* Formats the results of a call, or the text of its error. */
struct golden {
    const char *call, *result;
};

/* Formats a string: printable characters in quotes, others as hexadecimal digits in <>. */
static void show_string(struct buf *out, struct bytes text)
{
    bool is_printable = true;
    for (size_t i = 0; i < text.size; i++)
        is_printable = is_printable && text.data[i] >= ' ' && text.data[i] <= '~';
    buf_append_u8(out, is_printable ? '\'' : '<');
    for (size_t i = 0; i < text.size; i++)
        buf_printf(out, is_printable ? "%c" : "%02x", text.data[i]);
    buf_append_u8(out, is_printable ? '\'' : '>');
}

/* Only the array part of a table is formatted. */
static void show(struct buf *out, lua_State *state, int index)
{
    size_t size;
    luaL_checkstack(state, 2, "nested too deep to be shown");
    switch (lua_type(state, index)) {
    case LUA_TNUMBER:
        buf_printf(out, "%.17g", lua_tonumber(state, index));
        return;
    case LUA_TBOOLEAN:
        buf_append_string(out, lua_toboolean(state, index) ? "true" : "false");
        return;
    case LUA_TSTRING: {
        const char *text = lua_tolstring(state, index, &size);
        show_string(out, bytes_of(text, size));
        return;
    }
    case LUA_TTABLE:
        buf_append_u8(out, '{');
        for (int i = 1; i <= (int)lua_objlen(state, index); i++, lua_pop(state, 1)) {
            lua_rawgeti(state, index, i);
            buf_append_string(out, i > 1 ? " " : "");
            show(out, state, lua_gettop(state));
        }
        buf_append_u8(out, '}');
        return;
    default:
        buf_append_string(out, lua_typename(state, lua_type(state, index)));
    }
}

/* Runs a call and writes its results to `out`. */
static void run(lua_State *state, const char *call, struct buf *out)
{
    struct buf text = {0};
    buf_clear(out);
    lua_settop(state, 0);
    buf_printf(&text, "return %s", call);
    ASSERT(luaL_loadbuffer(state, (char *)text.data, text.size, "=call") == 0);
    buf_free(&text);
    if (lua_pcall(state, 0, LUA_MULTRET, 0) != 0) {
        buf_append_string(out, lua_tostring(state, -1));
        return;
    }
    for (int i = 1, count = lua_gettop(state); i <= count; i++) {
        buf_append_string(out, i > 1 ? " " : "");
        show(out, state, i);
    }
}

/* Returns the first call whose result differs from the expected one, which is written to
 * `found`. */
static const struct golden *find_wrong(lua_State *state, const struct golden *golden, size_t count,
                                       struct buf *found)
{
    for (size_t i = 0; i < count; i++) {
        run(state, golden[i].call, found);
        if (!bytes_equal(buf_bytes(found), bytes_of_string(golden[i].result)))
            return &golden[i];
    }
    return NULL;
}

static void expect(lua_State *state, const struct golden *golden, size_t count)
{
    struct buf found = {0};
    const struct golden *wrong = find_wrong(state, golden, count, &found);
    if (wrong != NULL)
        fail_msg("%s\n   found    %.*s\n   expected %s", wrong->call, (int)found.size,
                 (char *)found.data, wrong->result);
    buf_free(&found);
}

#define EXPECT(state, ...)                                                                         \
    do {                                                                                           \
        const struct golden golden[] = {__VA_ARGS__};                                              \
        expect(state, golden, COUNT_OF(golden));                                                   \
    } while (0)

static void open_library(lua_State *state, lua_CFunction open, const char *name)
{
    lua_pushcfunction(state, open);
    lua_call(state, 0, 1);
    lua_setglobal(state, name);
}

/* string.rep and select create the long inputs. */
static void open_helpers(lua_State *state)
{
    lua_pushcfunction(state, luaopen_base);
    lua_call(state, 0, 0);
    lua_pushcfunction(state, luaopen_string);
    lua_call(state, 0, 0);
}

static int open_one(void **state, lua_CFunction open, const char *name)
{
    *state = luaL_newstate();
    open_helpers(*state);
    open_library(*state, open, name);
    return 0;
}

static int open_bit(void **state)
{
    return open_one(state, script_push_bit_library, "bit");
}

static int open_struct(void **state)
{
    return open_one(state, script_push_struct_library, "struct");
}

static int open_cmsgpack(void **state)
{
    return open_one(state, script_push_cmsgpack_library, "cmsgpack");
}

static int close_state(void **state)
{
    lua_close(*state);
    return 0;
}

/* --- bit --- */

static void bits_are_signed_and_taken_modulo_2_to_the_32(void **state)
{
    EXPECT(*state,
           {"bit.tobit(2^31), bit.tobit(2^32 + 5), bit.tobit(-2^31)", "-2147483648 5 -2147483648"},
           {"bit.tobit(0.5), bit.tobit(1.5), bit.tobit(2.5), bit.tobit(-1.5)", "0 2 2 -2"},
           {"bit.tobit('0x10'), bit.tobit(1/0)", "16 0"}, {"bit.bnot(0), bit.bnot(5)", "-1 -6"},
           {"bit.band(7, 3, 1), bit.bor(1, 2, 4), bit.bxor(1, 3), bit.band(9)", "1 7 2 9"},
           {"bit.bswap(0x12345678)", "2018915346"});
}

static void shifts_count_the_lower_five_bits(void **state)
{
    EXPECT(*state,
           {"bit.lshift(1, 31), bit.lshift(1, 32), bit.lshift(1, -1)", "-2147483648 1 -2147483648"},
           {"bit.rshift(-1, 1), bit.rshift(-1, 0), bit.arshift(-8, 33)", "2147483647 -1 -4"},
           {"bit.rol(0x12345678, 12), bit.ror(0x12345678, 12)", "1164411171 1736516421"},
           {"bit.rol(1, 0), bit.ror(1, 0), bit.rol(1, 32)", "1 1 1"});
}

static void hexadecimal_digits_are_eight_at_most(void **state)
{
    EXPECT(*state,
           {"bit.tohex(1), bit.tohex(-1, 4), bit.tohex(-1, -4)", "'00000001' 'ffff' 'FFFF'"},
           {"bit.tohex(255, 0), bit.tohex(255, 9)", "'' '000000ff'"},
           {"bit.tohex(-1, -2^31), bit.tohex(-1, 2^31 - 1)", "'FFFFFFFF' 'ffffffff'"});
}

static void arguments_of_bit_must_be_numbers(void **state)
{
    EXPECT(*state,
           {"bit.tobit()", "call:1: bad argument #1 to 'tobit' (number expected, got no value)"},
           {"bit.band(1, 'x', 'y')",
            "call:1: bad argument #3 to 'band' (number expected, got string)"},
           {"bit.lshift(1)", "call:1: bad argument #2 to 'lshift' (number expected, got no value)"},
           {"bit.tohex(1, nil)", "call:1: bad argument #2 to 'tohex' (number expected, got nil)"});
}

/* --- struct --- */

static void numbers_are_packed_by_their_options(void **state)
{
    EXPECT(*state,
           {"struct.pack('bBh>hi<i', -1, 300, 258, 258, 7, 7)", "<ff2c020101020000000707000000>"},
           {"struct.pack('l', -2), struct.pack('T', 5)", "<feffffffffffffff> <0500000000000000>"},
           {"struct.pack('i3>i3I0', -2, 70000, 1)", "<feffff011170>"},
           {"struct.pack('i10', -1), struct.pack('>i10', -1)",
            "<ffffffffffffffff0000> <0000ffffffffffffffff>"},
           {"struct.pack('>fd', 1.5, 1.5)", "<3fc000003ff8000000000000>"},
           {"struct.pack('>L', 2^64 - 2048), struct.pack('>L', 2^64), struct.pack('>l', 0/0)",
            "<fffffffffffff800> <0000000000000000> <8000000000000000>"});
}

static void strings_are_packed_whole_or_in_part(void **state)
{
    EXPECT(*state, {"struct.pack('s', 'ab'), struct.pack('c0', 'ab')", "<616200> 'ab'"},
           {"struct.pack('c', 'ab'), struct.pack('c2x c0', 'abc', 12)", "'a' <6162003132>"},
           {"struct.pack('c3', 'ab')", "call:1: bad argument #3 to 'pack' (string too short)"},
           {"struct.pack('c2147483647', 'ab')",
            "call:1: bad argument #3 to 'pack' (string too short)"},
           {"struct.pack('bs', 1)", "call:1: bad argument #3 to 'pack' (string expected, got nil)"},
           {"#struct.pack(('x'):rep(100000) .. 'i', 1)", "100004"});
}

static void alignment_is_that_of_the_smaller_size(void **state)
{
    EXPECT(*state, {"struct.pack('!bi', 1, 2)", "<0100000002000000>"},
           {"struct.pack('!2bi', 1, 2)", "<010002000000>"},
           {"struct.pack('!8bc8', 1, '12345678')", "<013132333435363738>"},
           {"struct.unpack('!bi', '\\1\\0\\0\\0\\2\\0\\0\\0')", "1 2 9"},
           {"struct.size('!8bd'), struct.size('bd'), struct.size('!1073741824bi32')", "16 9 64"},
           {"struct.size('!3')", "call:1: alignment 3 is not a power of 2"});
}

static void formats_are_read_strictly(void **state)
{
    EXPECT(
        *state,
        {"struct.pack('y', 1)", "call:1: bad argument #1 to 'pack' (invalid format option 'y')"},
        {"struct.pack('i33', 1)", "call:1: integral size 33 is larger than limit of 32"},
        {"struct.pack('i2147483648', 1)", "call:1: integral size overflow"},
        {"struct.size('c4294967297')", "call:1: integral size overflow"},
        {"struct.size('c2147483647c2147483647c3')", "4294967297"},
        {"struct.size('s')", "call:1: bad argument #1 to 'size' (option 's' has no fixed size)"},
        {"struct.size('c0')", "call:1: bad argument #1 to 'size' (option 'c0' has no fixed size)"});
}

static void numbers_are_unpacked_with_their_sign(void **state)
{
    EXPECT(*state, {"struct.unpack('bB', '\\255\\255')", "-1 255 3"},
           {"struct.unpack('h>h', '\\1\\2\\1\\2')", "513 258 5"},
           {"struct.unpack('i3I3i0', ('\\255'):rep(6))", "-1 16777215 0 7"},
           {"struct.unpack('lL', ('\\255'):rep(16))", "-1 1.8446744073709552e+19 17"},
           {"struct.unpack('>fd', '\\63\\192\\0\\0\\63\\248\\0\\0\\0\\0\\0\\0')", "1.5 1.5 13"});
}

static void a_size_may_precede_its_string(void **state)
{
    const char *short_data = "call:1: bad argument #2 to 'unpack' (data string too short)";
    EXPECT(*state, {"struct.unpack('bc0', '\\2abc')", "'ab' 4"},
           {"struct.unpack('sc2c', 'ab\\0cde')", "'ab' 'cd' 'e' 7"},
           {"struct.unpack('bc0', '\\4abc')", short_data},
           {"struct.unpack('bc0', '\\255abc')", short_data},
           {"struct.unpack('dc0', struct.pack('d', 2^63) .. 'abc')", short_data},
           {"struct.unpack('dc0', struct.pack('d', -2^70) .. 'abc')", short_data},
           {"struct.unpack('c0', 'abc', 1)", "call:1: format 'c0' needs a previous size"},
           {"struct.unpack('s', 'abc')", "call:1: unfinished string in data"});
}

static void nothing_outside_of_the_data_is_unpacked(void **state)
{
    const char *short_data = "call:1: bad argument #2 to 'unpack' (data string too short)";
    EXPECT(*state, {"struct.unpack('b', 'abc', 3)", "99 4"},
           {"struct.unpack('b', 'abc', 4)", short_data},
           {"struct.unpack('s', 'abc', 5)", short_data},
           {"struct.unpack('b', 'abc', -1)", short_data},
           {"struct.unpack('!8d', '12345678', -7)", short_data},
           {"struct.unpack('b', 'abc', -2^63)", short_data},
           {"struct.unpack('b', 'abc', 2^63)", short_data},
           {"struct.unpack('c2147483647', 'abc', 3)", short_data},
           {"struct.unpack('bi', 'abcd')", short_data}, {"struct.unpack('', 'abc', 4)", "4"},
           {"struct.unpack('b', 'abc', 0)",
            "call:1: bad argument #3 to 'unpack' (offset must be 1 or greater)"});
}

static void as_many_values_are_unpacked_as_the_stack_holds(void **state)
{
    EXPECT(*state, {"select('#', struct.unpack(('b'):rep(7997), ('x'):rep(9000)))", "7998"},
           {"struct.unpack(('b'):rep(7998), ('x'):rep(9000))",
            "call:1: stack overflow (too many results)"});
}

/* --- cmsgpack --- */

static void integers_take_the_smallest_type(void **state)
{
    EXPECT(*state, {"cmsgpack.pack(0, 127, 128, 255, 256)", "<007fcc80ccffcd0100>"},
           {"cmsgpack.pack(65535, 65536, 2^32 - 1)", "<cdffffce00010000ceffffffff>"},
           {"cmsgpack.pack(2^32, 2^53)", "<cf0000000100000000cf0020000000000000>"},
           {"cmsgpack.pack(-1, -32, -33, -128, -129)", "<ffe0d0dfd080d1ff7f>"},
           {"cmsgpack.pack(-32768, -32769, -2^31)", "<d18000d2ffff7fffd280000000>"},
           {"cmsgpack.pack(-2^31 - 1, -2^63)", "<d3ffffffff7fffffffd38000000000000000>"},
           {"cmsgpack.pack(2^63 - 1024)", "<cf7ffffffffffffc00>"},
           {"cmsgpack.pack(0 * -1)", "<00>"});
}

static void floating_point_numbers_are_exact(void **state)
{
    EXPECT(*state, {"cmsgpack.pack(1.5, 1.1)", "<ca3fc00000cb3ff199999999999a>"},
           {"cmsgpack.pack(2^63, 2^64)", "<ca5f000000ca5f800000>"},
           {"cmsgpack.pack(2^-149, 2^-150)", "<ca00000001cb3690000000000000>"},
           {"cmsgpack.pack(2^128, 1/0, -1/0)", "<cb47f0000000000000ca7f800000caff800000>"},
           {"cmsgpack.pack(0/0)", "<cbfff8000000000000>"});
}

static void strings_are_packed_by_their_length(void **state)
{
    EXPECT(*state, {"cmsgpack.pack('', 'a\\0b')", "<a0a3610062>"},
           {"cmsgpack.pack(('a'):rep(31)):sub(1, 2), cmsgpack.pack(('a'):rep(32)):sub(1, 3)",
            "<bf61> <d92061>"},
           {"cmsgpack.pack(('a'):rep(255)):sub(1, 3), cmsgpack.pack(('a'):rep(256)):sub(1, 4)",
            "<d9ff61> <da010061>"},
           {"cmsgpack.pack(('a'):rep(65535)):sub(1, 4), cmsgpack.pack(('a'):rep(65536)):sub(1, 6)",
            "<daffff61> <db0001000061>"},
           {"#cmsgpack.pack(('a'):rep(5000), ('a'):rep(5000), 'b')", "10008"});
}

static void tables_are_arrays_when_their_keys_are_1_to_n(void **state)
{
    EXPECT(*state,
           {"cmsgpack.pack({}, {1, 2, 3}, {[2] = 2, [1] = 1}, {1, nil})", "<90930102039201029101>"},
           {"cmsgpack.pack({[2] = 1}), cmsgpack.pack({[1.5] = 1}), cmsgpack.pack({[0] = 1})",
            "<810201> <81ca3fc0000001> <810001>"},
           {"cmsgpack.pack({['1'] = 1}), cmsgpack.pack({[2^32 + 1] = 1})",
            "<81a13101> <81cf000000010000000101>"},
           {"cmsgpack.pack({1, a = 2})", "<820101a16102>"},
           {"cmsgpack.pack({cmsgpack.unpack(('\\7'):rep(16))}):sub(1, 4)", "<dc001007>"},
           {"cmsgpack.pack((cmsgpack.unpack('\\221\\0\\1\\0\\0' .. ('\\7'):rep(65536)))):sub(1, 6)",
            "<dd0001000007>"});
}

static void values_without_a_type_are_packed_as_nil(void **state)
{
    EXPECT(*state,
           {"cmsgpack.pack(nil, true, false, cmsgpack.pack, {cmsgpack.pack})", "<c0c3c2c091c0>"});
    lua_State *lua = *state;
    assert_int_equal(luaL_dostring(lua, "ring = {} ring[1] = ring"), 0);
    EXPECT(lua, {"cmsgpack.pack(ring)", "<91919191919191919191919191919191c0>"});
}

/* Entries that were counted must still exist when they are written, although garbage is collected
 * meanwhile. */
static void weak_tables_do_not_shrink_while_they_are_packed(void **state)
{
    lua_State *lua = *state;
    assert_int_equal(luaL_dostring(lua, "function pack_weak() "
                                        "local weak = setmetatable({}, {__mode = 'k'}) "
                                        "collectgarbage('setstepmul', 1000000) "
                                        "collectgarbage('stop') "
                                        "for i = 1, 3000 do weak[{}] = i end "
                                        "collectgarbage('restart') "
                                        "return cmsgpack.pack(weak) end"),
                     0);
    EXPECT(lua, {"select('#', cmsgpack.unpack(pack_weak()))", "1"});
}

static void packed_values_are_unpacked_unchanged(void **state)
{
    EXPECT(
        *state, {"cmsgpack.unpack('\\192\\194\\195\\7\\255')", "nil false true 7 -1"},
        {"cmsgpack.unpack('\\204\\255\\205\\1\\0\\206\\255\\255\\255\\255')", "255 256 4294967295"},
        {"cmsgpack.unpack('\\208\\128\\209\\128\\0\\210\\128\\0\\0\\0')",
         "-128 -32768 -2147483648"},
        {"cmsgpack.unpack('\\207' .. ('\\255'):rep(8))", "-1"},
        {"cmsgpack.unpack('\\202\\63\\192\\0\\0\\203\\63\\248\\0\\0\\0\\0\\0\\0')", "1.5 1.5"},
        {"cmsgpack.unpack('\\161a\\217\\1b\\218\\0\\1c\\219\\0\\0\\0\\1d')", "'a' 'b' 'c' 'd'"},
        {"cmsgpack.unpack('\\146\\1\\145\\2\\220\\0\\1\\3\\221\\0\\0\\0\\0')", "{1 {2}} {3} {}"},
        {"cmsgpack.unpack('\\130\\1\\5\\2\\129\\1\\6')", "{5 {6}}"},
        {"cmsgpack.unpack('\\129\\161a\\7').a, cmsgpack.unpack('\\222\\0\\1\\161a\\7').a", "7 7"});
}

static void damaged_data_are_refused(void **state)
{
    const char *missing = "call:1: Missing bytes in input.";
    const char *bad = "call:1: Bad data format in input.";
    EXPECT(*state, {"cmsgpack.unpack('\\204')", missing}, {"cmsgpack.unpack('\\161')", missing},
           {"cmsgpack.unpack('\\219\\255\\255\\255\\255a')", missing},
           {"cmsgpack.unpack('\\221\\255\\255\\255\\255\\1')", missing},
           {"cmsgpack.unpack('\\223\\255\\255\\255\\255')", missing},
           {"cmsgpack.unpack('\\129\\1')", missing}, {"cmsgpack.unpack('\\1\\193')", bad},
           {"cmsgpack.unpack('\\196\\1a')", bad}, {"cmsgpack.unpack('\\212\\1a')", bad},
           {"cmsgpack.unpack('\\129\\192\\1')", "table index is nil"},
           {"cmsgpack.unpack('\\129\\202\\127\\192\\0\\0\\1')", "table index is NaN"});
}

static void some_values_are_unpacked_from_an_offset(void **state)
{
    EXPECT(
        *state, {"cmsgpack.unpack_one('\\5\\6')", "1 5"},
        {"cmsgpack.unpack_one('\\5\\6', 1)", "-1 6"}, {"cmsgpack.unpack_one('\\5\\6', 2)", "-1"},
        {"cmsgpack.unpack_limit('\\5\\6\\7', 2)", "2 5 6"},
        {"cmsgpack.unpack_limit('\\5\\6\\7', 9, 1)", "-1 6 7"},
        {"cmsgpack.unpack_limit('\\5\\6\\7', 0)", "5 6 7"},
        {"cmsgpack.unpack_limit('\\5\\6\\7', 0, 2)", "2"},
        {"cmsgpack.unpack_one('\\5\\6', 3)", "call:1: Start offset 3 greater than input length 2."},
        {"cmsgpack.unpack_one('\\5\\6', -1)",
         "call:1: Invalid request to unpack with offset of -1 and limit of 2."},
        {"cmsgpack.unpack_limit('\\5\\6', -1)",
         "call:1: Invalid request to unpack with offset of 0 and limit of 2."});
}

static void too_many_values_for_the_stack_are_refused(void **state)
{
    const char *too_many = "call:1: stack overflow (too many return values at once; use unpack_one "
                           "or unpack_limit instead.)";
    EXPECT(*state,
           {"cmsgpack.pack()", "call:1: bad argument #0 to 'pack' (MessagePack pack needs input.)"},
           {"#cmsgpack.pack(cmsgpack.unpack(('\\1'):rep(4000)))", "4000"},
           {"cmsgpack.pack(cmsgpack.unpack(('\\1'):rep(4001)))",
            "call:1: bad argument #0 to 'pack' (Too many arguments for MessagePack pack.)"},
           {"select('#', cmsgpack.unpack(('\\1'):rep(7999)))", "7999"},
           {"cmsgpack.unpack(('\\1'):rep(8000))", too_many},
           {"cmsgpack.unpack_limit(('\\1'):rep(9000), 7999)",
            "call:1: stack overflow (in function mp_unpack_full)"});
}

/* --- All libraries --- */

/* Returns the state if all results are as expected. */
static void *run_deep_calls(void *state)
{
    static const struct golden golden[] = {
        {"type(cmsgpack.unpack(('\\145'):rep(3999) .. '\\1'))", "'table'"},
        {"cmsgpack.unpack(('\\145'):rep(1000000))",
         "call:1: stack overflow (in function mp_decode_to_lua_array)"},
        {"cmsgpack.unpack(('\\129'):rep(7999))", "call:1: Missing bytes in input."},
        {"type(cmsgpack.unpack(('\\129'):rep(7000) .. '\\128' .. ('\\1'):rep(7000)))", "'table'"},
        {"#cmsgpack.pack((cmsgpack.unpack(('\\145'):rep(3999) .. '\\1')))", "17"},
    };
    struct buf found = {0};
    const struct golden *wrong = find_wrong(state, golden, COUNT_OF(golden), &found);
    buf_free(&found);
    return wrong == NULL ? state : NULL;
}

static void data_nested_thousands_deep_need_little_of_the_c_stack(void **state)
{
    pthread_attr_t attributes;
    pthread_t thread;
    void *result;
    assert_int_equal(pthread_attr_init(&attributes), 0);
    assert_int_equal(pthread_attr_setstacksize(&attributes, SMALL_STACK), 0);
    assert_int_equal(pthread_create(&thread, &attributes, run_deep_calls, *state), 0);
    assert_int_equal(pthread_join(thread, &result), 0);
    assert_ptr_equal(result, *state);
    pthread_attr_destroy(&attributes);
}

/* An allocator with at most `left` bytes. */
static void *allocate_of(void *left, void *old, size_t old_size, size_t size)
{
    size_t *bytes = left;
    if (size > *bytes + old_size)
        return NULL;
    *bytes += old_size - size;
    if (size > 0)
        return realloc(old, size);
    free(old);
    return NULL;
}

static int open_both(lua_State *state)
{
    open_helpers(state);
    open_library(state, script_push_struct_library, "struct");
    open_library(state, script_push_cmsgpack_library, "cmsgpack");
    return 0;
}

static int pack_and_unpack(lua_State *state)
{
    int status = lua_cpcall(state, open_both, NULL);
    if (status == 0)
        status =
            luaL_loadstring(state, "local s = struct.pack('sc0', ('x'):rep(9000), ('y'):rep(9000))"
                                   "local a, b = struct.unpack('sc9000', s)"
                                   "cmsgpack.pack({cmsgpack.unpack(cmsgpack.pack({a, b, {a}}))})");
    return status == 0 ? lua_pcall(state, 0, 0, 0) : status;
}

static void running_out_of_memory_anywhere_is_an_error(void **state)
{
    (void)state;
    int errors = 0;
    int status = LUA_ERRMEM;
    for (size_t limit = 4096; status != 0; limit += 1024) {
        size_t left = limit;
        lua_State *lua = lua_newstate(allocate_of, &left);
        if (lua == NULL)
            continue;
        status = pack_and_unpack(lua);
        assert_true(status == 0 || status == LUA_ERRMEM);
        errors += status != 0;
        lua_close(lua);
        assert_int_equal(left, limit);
    }
    assert_true(errors > 50);
}

#define IN(library, name) cmocka_unit_test_setup_teardown(name, open_##library, close_state)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN(bit, bits_are_signed_and_taken_modulo_2_to_the_32),
        IN(bit, shifts_count_the_lower_five_bits),
        IN(bit, hexadecimal_digits_are_eight_at_most),
        IN(bit, arguments_of_bit_must_be_numbers),
        IN(struct, numbers_are_packed_by_their_options),
        IN(struct, strings_are_packed_whole_or_in_part),
        IN(struct, alignment_is_that_of_the_smaller_size),
        IN(struct, formats_are_read_strictly),
        IN(struct, numbers_are_unpacked_with_their_sign),
        IN(struct, a_size_may_precede_its_string),
        IN(struct, nothing_outside_of_the_data_is_unpacked),
        IN(struct, as_many_values_are_unpacked_as_the_stack_holds),
        IN(cmsgpack, integers_take_the_smallest_type),
        IN(cmsgpack, floating_point_numbers_are_exact),
        IN(cmsgpack, strings_are_packed_by_their_length),
        IN(cmsgpack, tables_are_arrays_when_their_keys_are_1_to_n),
        IN(cmsgpack, values_without_a_type_are_packed_as_nil),
        IN(cmsgpack, weak_tables_do_not_shrink_while_they_are_packed),
        IN(cmsgpack, packed_values_are_unpacked_unchanged),
        IN(cmsgpack, damaged_data_are_refused),
        IN(cmsgpack, some_values_are_unpacked_from_an_offset),
        IN(cmsgpack, too_many_values_for_the_stack_are_refused),
        IN(cmsgpack, data_nested_thousands_deep_need_little_of_the_c_stack),
        cmocka_unit_test(running_out_of_memory_anywhere_is_an_error),
    };
    return cmocka_run_group_tests_name("script_libraries", tests, NULL, NULL);
}
