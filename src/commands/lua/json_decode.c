/* cjson.decode. Every Lua string is followed by a zero byte, and no token contains one. So the
 * decoder stops at the first zero byte, and needs no other check for the end of the text. */
#include <ctype.h>
#include <lauxlib.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <stdlib.h>
#include <strings.h>

#include "base/codec/hex.h"
#include "base/util/utf8.h"
#include "commands/lua/json.h"
#include "commands/lua/ticks.h"

enum {
    SCRATCH_SLOT = 2, /* position of decoder.scratch on the Lua stack */
    LEVEL_SLOTS = 3,  /* slots of the Lua stack that a level of nesting needs */
    HIGH_SURROGATE = 0xd800,
    LOW_SURROGATE = 0xdc00,
    SURROGATE_COUNT = 0x400, /* of each kind */
};

/* The tokens from TOKEN_STRING to TOKEN_NULL push their value. */
enum token {
    TOKEN_OBJECT_BEGIN,
    TOKEN_OBJECT_END,
    TOKEN_ARRAY_BEGIN,
    TOKEN_ARRAY_END,
    TOKEN_COLON,
    TOKEN_COMMA,
    TOKEN_END,
    TOKEN_STRING,
    TOKEN_NUMBER,
    TOKEN_BOOLEAN,
    TOKEN_NULL,
    TOKEN_INVALID,
    TOKEN_INVALID_NUMBER,
    TOKEN_INVALID_ESCAPE,
    TOKEN_INVALID_UNICODE,
    TOKEN_UNFINISHED_STRING,
};

static const char *const token_names[] = {
    "T_OBJ_BEGIN",
    "T_OBJ_END",
    "T_ARR_BEGIN",
    "T_ARR_END",
    "T_COLON",
    "T_COMMA",
    "T_END",
    "T_STRING",
    "T_NUMBER",
    "T_BOOLEAN",
    "T_NULL",
    "invalid token",
    "invalid number",
    "invalid escape code",
    "invalid unicode escape code",
    "unexpected end of string",
};

struct decoder {
    lua_State *lua;
    const struct json_settings *settings;
    const char *text, *at;
    size_t size;
    /* For strings with escapes; NULL until it is needed. It is as large as the text, because no
     * escape is shorter than its meaning. */
    char *scratch;
    enum token token;     /* the last token that was read */
    const char *token_at; /* the beginning of the token, or the place of its fault */
};

/* ---- tokens ---- */

/* Reads an escape of the form \uXXXX. Returns -1 if there is none. */
static int32_t parse_code_unit(const char *at)
{
    int32_t unit = 0;
    if (at[0] != '\\' || at[1] != 'u')
        return -1;
    for (int i = 2; i < 6; i++) {
        int digit = hex_digit_value((uint8_t)at[i]);
        if (digit < 0)
            return -1;
        unit = unit * 16 + digit;
    }
    return unit;
}

static bool is_surrogate(int32_t unit, int32_t kind)
{
    return unit >= kind && unit < kind + SURROGATE_COUNT;
}

/* Reads the escape at decoder->at, and appends its meaning to *out. Returns TOKEN_STRING if the
 * escape is valid. */
static enum token read_escape(struct decoder *decoder, char **out)
{
    static const char letters[] = "\"\\/bfnrt", plain[] = "\"\\/\b\f\n\r\t";
    const char *letter = memchr(letters, decoder->at[1], sizeof(letters) - 1);
    if (letter != NULL) {
        *(*out)++ = plain[letter - letters];
        decoder->at += 2;
        return TOKEN_STRING;
    }
    if (decoder->at[1] != 'u')
        return TOKEN_INVALID_ESCAPE;
    int32_t code = parse_code_unit(decoder->at);
    if (code < 0 || is_surrogate(code, LOW_SURROGATE))
        return TOKEN_INVALID_UNICODE;
    if (is_surrogate(code, HIGH_SURROGATE)) {
        int32_t low = parse_code_unit(decoder->at + 6);
        if (!is_surrogate(low, LOW_SURROGATE))
            return TOKEN_INVALID_UNICODE;
        code = 0x10000 + (code - HIGH_SURROGATE) * SURROGATE_COUNT + (low - LOW_SURROGATE);
        decoder->at += 6;
    }
    decoder->at += 6;
    *out += utf8_encode((uint32_t)code, (uint8_t *)*out);
    return TOKEN_STRING;
}

static enum token read_escaped_string(struct decoder *decoder)
{
    if (decoder->scratch == NULL) {
        decoder->scratch = lua_newuserdata(decoder->lua, decoder->size);
        lua_replace(decoder->lua, SCRATCH_SLOT);
    }
    char *out = decoder->scratch;
    enum token token = TOKEN_STRING;
    while (token == TOKEN_STRING && *decoder->at != '"') {
        if (*decoder->at == 0)
            token = TOKEN_UNFINISHED_STRING;
        else if (*decoder->at == '\\')
            token = read_escape(decoder, &out);
        else
            *out++ = *decoder->at++;
    }
    if (token != TOKEN_STRING) {
        decoder->token_at = decoder->at;
        return token;
    }
    decoder->at++;
    lua_pushlstring(decoder->lua, decoder->scratch, (size_t)(out - decoder->scratch));
    return TOKEN_STRING;
}

static enum token read_string(struct decoder *decoder)
{
    const char *begin = ++decoder->at, *end = begin;
    while (*end != '"' && *end != '\\' && *end != 0)
        end++;
    if (*end != '"')
        return read_escaped_string(decoder);
    lua_pushlstring(decoder->lua, begin, (size_t)(end - begin));
    decoder->at = end + 1;
    return TOKEN_STRING;
}

/* Returns whether a number begins here that strtod accepts but JSON does not: with a plus sign or a
 * leading zero, a hexadecimal number, infinity or NaN. */
static bool is_invalid_number(const char *at)
{
    if (*at == '+')
        return true;
    at += *at == '-';
    if (*at == '0')
        return at[1] == 'x' || at[1] == 'X' || isdigit((uint8_t)at[1]);
    return !isdigit((uint8_t)*at) &&
           (strncasecmp(at, "inf", 3) == 0 || strncasecmp(at, "nan", 3) == 0);
}

static enum token read_number(struct decoder *decoder)
{
    bool begins_validly = *decoder->at == '-' || isdigit((uint8_t)*decoder->at);
    bool is_invalid = is_invalid_number(decoder->at);
    bool is_refused = is_invalid && decoder->settings->decodes_invalid_numbers == JSON_OFF;
    if (!begins_validly && (!is_invalid || is_refused))
        return TOKEN_INVALID;
    char *end;
    double number = strtod(decoder->at, &end);
    if (is_refused || end == decoder->at)
        return TOKEN_INVALID_NUMBER;
    decoder->at = end;
    lua_pushnumber(decoder->lua, number);
    return TOKEN_NUMBER;
}

static bool skip_word(struct decoder *decoder, const char *word)
{
    if (*decoder->at != word[0] || strncmp(decoder->at, word, strlen(word)) != 0)
        return false;
    decoder->at += strlen(word);
    return true;
}

static enum token read_token(struct decoder *decoder)
{
    static const char signs[] = "{}[]:,"; /* in the order of enum token; the zero is TOKEN_END */
    if (*decoder->at == '"')
        return read_string(decoder);
    for (size_t i = 0; i < sizeof(signs); i++) {
        if (*decoder->at != signs[i])
            continue;
        decoder->at += i != TOKEN_END;
        return (enum token)i;
    }
    if (skip_word(decoder, "true") || skip_word(decoder, "false")) {
        lua_pushboolean(decoder->lua, *decoder->token_at == 't');
        return TOKEN_BOOLEAN;
    }
    if (!skip_word(decoder, "null"))
        return read_number(decoder);
    lua_pushlightuserdata(decoder->lua, NULL);
    return TOKEN_NULL;
}

static enum token next_token(struct decoder *decoder)
{
    const char *at = decoder->at;
    while (*at == ' ' || *at == '\t' || *at == '\n' || *at == '\r')
        at++;
    decoder->token_at = decoder->at = at;
    decoder->token = read_token(decoder);
    return decoder->token;
}

/* ---- values ---- */

static void expect(const struct decoder *decoder, bool is_expected, const char *expected)
{
    if (!is_expected)
        luaL_error(decoder->lua, "Expected %s but found %s at character %d", expected,
                   token_names[decoder->token], (int)(decoder->token_at - decoder->text) + 1);
}

static void push_table(struct decoder *decoder, int depth)
{
    if (depth > decoder->settings->decode_depth_max || !lua_checkstack(decoder->lua, LEVEL_SLOTS))
        luaL_error(decoder->lua, "Found too many nested data structures (%d) at character %d",
                   depth, (int)(decoder->at - decoder->text));
    lua_newtable(decoder->lua);
}

static void finish_value(struct decoder *decoder, int depth);

static void read_object(struct decoder *decoder, int depth)
{
    push_table(decoder, depth);
    if (next_token(decoder) == TOKEN_OBJECT_END)
        return;
    for (;;) {
        expect(decoder, decoder->token == TOKEN_STRING, "object key string");
        expect(decoder, next_token(decoder) == TOKEN_COLON, "colon");
        (void)next_token(decoder);
        finish_value(decoder, depth);
        lua_rawset(decoder->lua, -3);
        if (next_token(decoder) == TOKEN_OBJECT_END)
            return;
        expect(decoder, decoder->token == TOKEN_COMMA, "comma or object end");
        (void)next_token(decoder);
    }
}

static void read_array(struct decoder *decoder, int depth)
{
    push_table(decoder, depth);
    if (next_token(decoder) == TOKEN_ARRAY_END)
        return;
    for (int index = 1;; index++) {
        finish_value(decoder, depth);
        lua_rawseti(decoder->lua, -2, index);
        if (next_token(decoder) == TOKEN_ARRAY_END)
            return;
        expect(decoder, decoder->token == TOKEN_COMMA, "comma or array end");
        (void)next_token(decoder);
    }
}

/* Reads the rest of the value that begins with the last token. The value is then on top of the
 * stack. depth is the number of enclosing arrays and objects. */
static void finish_value(struct decoder *decoder, int depth)
{
    script_count_work(decoder->lua, SCRIPT_ITEM_WORK);
    if (decoder->token == TOKEN_OBJECT_BEGIN)
        read_object(decoder, depth + 1);
    else if (decoder->token == TOKEN_ARRAY_BEGIN)
        read_array(decoder, depth + 1);
    else
        expect(decoder, decoder->token >= TOKEN_STRING && decoder->token <= TOKEN_NULL, "value");
}

void json_decode(lua_State *lua, const struct json_settings *settings)
{
    struct decoder decoder = {.lua = lua, .settings = settings};
    decoder.text = decoder.at = luaL_checklstring(lua, 1, &decoder.size);
    if (decoder.size >= 2 && (decoder.text[0] == 0 || decoder.text[1] == 0))
        luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
    lua_settop(lua, SCRATCH_SLOT);
    (void)next_token(&decoder);
    finish_value(&decoder, 0);
    expect(&decoder, next_token(&decoder) == TOKEN_END, "the end");
}
