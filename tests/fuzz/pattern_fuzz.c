/* Calls string.find, match, gmatch and gsub with any pattern. The results and errors must be those
 * of the matcher in Lua's own library. Texts are short, because that matcher cannot be stopped.
 *
 * The first byte chooses the replacement, the second the position or count, and the third the size
 * of the text. Each further byte chooses a character of the text or a fragment of the pattern. */
#include "commands/lua/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TEXT_MAX = 12, FRAGMENTS_MAX = 9 };

static const char CHARACTERS[] = "aaaabb1A ()]-%^\xe9"; /* and a zero byte */

static const char *const FRAGMENTS[] = {
    "a",   "a",     "b",     ".",      ".",    "*",    "*",    "+",    "-",    "-",
    "?",   "(",     ")",     "()",     "(a*)", "(.-)", "(.)",  "(a?",  "b*)",  "^",
    "$",   "%",     "%a",    "%A",     "%d",   "%s",   "%S",   "%w",   "%p",   "%l",
    "%u",  "%x",    "%c",    "%z",     "%Z",   "%1",   "%2",   "%0",   "%b()", "%baa",
    "%b",  "%f",    "%f[a]", "%f[%z]", "[",    "]",    "[^",   "[ab]", "[^a]", "[a-b]",
    "[]]", "[%]-]", "[a-]",  "[%a-z]", "%%",   "%(",   "\xe9", "",
};

static const char PROGRAM[] =
    "local ours, text, pattern, choice, number = ...\n"
    "local replacements = {'x', '%0%%', '<%1>', '%2%1', 'x%', '%y', 7, {a = 'A', b = false, 2},\n"
    "    {a = {}}, function(a, b) return b end, function(...) return select('#', ...) end, true}\n"
    "local function show(...)\n"
    "    local shown = {}\n"
    "    for i = 1, select('#', ...) do\n"
    "        local value = select(i, ...)\n"
    "        shown[i] = type(value) .. ' ' .. tostring(value)\n"
    "    end\n"
    "    return table.concat(shown, '|')\n"
    "end\n"
    "local function results(library)\n"
    "    local with, all = replacements[choice % #replacements + 1], {}\n"
    "    for _, n in ipairs({false, number}) do\n"
    "        all[#all + 1] = show(pcall(library.find, text, pattern, n or nil))\n"
    "        all[#all + 1] = show(pcall(library.find, text, pattern, n or nil, true))\n"
    "        all[#all + 1] = show(pcall(library.match, text, pattern, n or nil))\n"
    "        all[#all + 1] = show(pcall(library.gsub, text, pattern, with, n or nil))\n"
    "    end\n"
    "    local next_match = library.gmatch(text, pattern)\n"
    "    for _ = 1, #text + 2 do all[#all + 1] = show(pcall(next_match)) end\n"
    "    return table.concat(all, '\\n')\n"
    "end\n"
    "return results(ours), results(string)\n";

static void push_text_and_pattern(lua_State *lua, struct bytes input, size_t text_size)
{
    struct buf text = {0}, pattern = {0};
    for (size_t i = 0; i < input.size && i < text_size + FRAGMENTS_MAX; i++) {
        const char *fragment = FRAGMENTS[input.data[i] % COUNT_OF(FRAGMENTS)];
        if (i < text_size)
            buf_append_u8(&text, (uint8_t)CHARACTERS[input.data[i] % sizeof(CHARACTERS)]);
        else /* The empty fragment stands for a zero byte. */
            buf_append(&pattern, bytes_of(fragment, fragment[0] == 0 ? 1 : strlen(fragment)));
    }
    script_push_string(lua, text.size == 0 ? BYTES_LITERAL("") : buf_bytes(&text));
    script_push_string(lua, pattern.size == 0 ? BYTES_LITERAL("") : buf_bytes(&pattern));
    buf_free(&text);
    buf_free(&pattern);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const lua_CFunction libraries[] = {luaopen_base, luaopen_string, luaopen_table};
    if (size < 3)
        return 0;
    lua_State *lua = luaL_newstate();
    for (size_t i = 0; i < COUNT_OF(libraries); i++)
        ASSERT(lua_cpcall(lua, libraries[i], NULL) == 0);
    ASSERT(luaL_loadstring(lua, PROGRAM) == 0);
    /* Long patterns seldom match, so each input is also tried with its first fragments only. */
    size_t text_size = data[2] % (TEXT_MAX + 1);
    for (size_t count = 1; count <= FRAGMENTS_MAX; count += 2) {
        size_t used = size - 3 < text_size + count ? size - 3 : text_size + count;
        lua_settop(lua, 1);
        lua_pushvalue(lua, 1);
        lua_newtable(lua);
        script_replace_pattern_functions(lua);
        push_text_and_pattern(lua, bytes_of(data + 3, used), text_size);
        lua_pushinteger(lua, data[0]);
        lua_pushinteger(lua, data[1] % 32 - 16);
        ASSERT(lua_pcall(lua, 5, 2, 0) == 0);
        ASSERT(lua_rawequal(lua, -1, -2));
    }
    lua_close(lua);
    return 0;
}
