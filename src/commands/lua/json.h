/* The Lua library `cjson`: converts Lua values to and from JSON. Its functions, results and error
 * texts are those of Lua CJSON 2.1.0, which Redis provides to scripts.
 *
 * All memory comes from the allocator of the Lua state, and all loops count their work (ticks.h).
 * Each level of nesting needs slots of the Lua stack, so there are at most a few thousand levels,
 * whatever the settings say. */
#pragma once

#include <lua.h>

enum { JSON_TEXT_MAX = 64 << 20 }; /* cjson.encode refuses a value with a larger text */

enum json_switch { JSON_OFF, JSON_ON, JSON_AS_NULL };

struct json_settings {
    /* An array is sparse if its largest index exceeds both sparse_safe and sparse_ratio times the
     * number of its items. A sparse array is refused, or written as an object. */
    int converts_sparse, sparse_ratio, sparse_safe;
    int encode_depth_max, decode_depth_max;
    int precision;                                        /* significant digits of numbers */
    int keeps_buffer;                                     /* has no effect */
    int encodes_invalid_numbers, decodes_invalid_numbers; /* NaN, infinity …; enum json_switch */
};

struct json_settings json_default_settings(void);

/* Pushes the table `cjson`. Its functions use *settings, which must exist as long as the state. */
void json_push_library(lua_State *lua, struct json_settings *settings);

/* Both functions convert the only value on the Lua stack, and push the result. They may throw Lua
 * errors. */
void json_encode(lua_State *lua, const struct json_settings *settings);
void json_decode(lua_State *lua, const struct json_settings *settings);
