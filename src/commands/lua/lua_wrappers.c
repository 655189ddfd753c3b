/* Replaces some functions of the Lua library. The Makefile links Lua statically with the option
 * --wrap, so all calls of these functions come here, even the calls inside of Lua.
 *
 * lua_rawgeti and lua_next count work. Every loop of Lua's table library calls one of them, so
 * table.sort, table.insert and the others can be suspended and ended. So do luaL_checknumber and
 * luaL_checkinteger, because one call of math.max can convert thousands of long strings.
 *
 * luaS_newlstr finds or creates a string. Lua 5.1 hashes at most 32 bytes of a string, so texts
 * that differ only in a few places, like jobs in JSON, fall into one chain, and creating them takes
 * quadratic time. The replacement hashes all bytes. It needs the beginnings of three private
 * structs of Lua 5.1.5, which is the final release of Lua 5.1. */
#include <limits.h>

#include "base/util/hash.h"
#include "commands/lua/internal.h"
#include "commands/lua/ticks.h"

_Static_assert(LUA_VERSION_NUM == 501, "the structs below are those of Lua 5.1");

enum {
    /* Up to this size, strings have the same hash as in Redis. So `pairs` and cjson.encode return
     * the usual keys of a table in the same order. */
    SHORT_STRING_MAX = 64,
    CHAIN_MAX = 32, /* Chance does not produce longer chains. */
    WHITE_BITS = 3, /* the two marks of the collector; their meaning alternates with each cycle */
};

struct lua_string {
    struct lua_string *next;
    uint8_t type, marks, keyword;
    unsigned hash;
    size_t size;
    char text[];
};

struct lua_global {
    struct lua_string **chains;
    uint32_t string_count;
    int chain_count; /* a power of two */
    lua_Alloc allocate;
    void *allocator_context;
    uint8_t current_white;
};

struct lua_thread {
    void *next;
    uint8_t type, marks, status;
    void *top, *base;
    struct lua_global *global;
};

void *luaM_realloc_(lua_State *lua, void *block, size_t old_size, size_t size);
void luaS_resize(lua_State *lua, int chain_count);
struct lua_string *__real_luaS_newlstr(lua_State *lua, const char *text, size_t size);
void __real_lua_rawgeti(lua_State *lua, int table, int index);
int __real_lua_next(lua_State *lua, int table);
lua_Number __real_luaL_checknumber(lua_State *lua, int argument);
lua_Integer __real_luaL_checkinteger(lua_State *lua, int argument);

void __wrap_lua_rawgeti(lua_State *lua, int table, int index)
{
    script_count_step(lua);
    __real_lua_rawgeti(lua, table, index);
}

int __wrap_lua_next(lua_State *lua, int table)
{
    script_count_step(lua);
    return __real_lua_next(lua, table);
}

static void count_conversion(lua_State *lua, int argument)
{
    if (lua_type(lua, argument) == LUA_TSTRING)
        script_count_work(lua, lua_objlen(lua, argument));
}

lua_Number __wrap_luaL_checknumber(lua_State *lua, int argument)
{
    count_conversion(lua, argument);
    return __real_luaL_checknumber(lua, argument);
}

lua_Integer __wrap_luaL_checkinteger(lua_State *lua, int argument)
{
    count_conversion(lua, argument);
    return __real_luaL_checkinteger(lua, argument);
}

static unsigned hash_string(struct bytes text)
{
    if (text.size > SHORT_STRING_MAX)
        return (unsigned)hash_bytes(text, 0);
    unsigned hash = (unsigned)text.size;
    for (size_t i = text.size; i > 0; i--)
        hash ^= (hash << 5) + (hash >> 2) + text.data[i - 1];
    return hash;
}

static struct lua_string **chain_of(const struct lua_global *global, unsigned hash)
{
    return &global->chains[hash & (unsigned)(global->chain_count - 1)];
}

/* If the string does not exist, returns NULL and adds the length of its chain to *length. */
static struct lua_string *find_string(const struct lua_global *global, struct bytes text,
                                      unsigned hash, size_t *length)
{
    for (struct lua_string *at = *chain_of(global, hash); at != NULL; at = at->next, ++*length) {
        if (at->hash != hash || !bytes_equal(bytes_of(at->text, at->size), text))
            continue;
        /* The collector may have found the string unused, without having freed it yet. */
        if ((at->marks & ~global->current_white & WHITE_BITS) != 0)
            at->marks ^= WHITE_BITS;
        return at;
    }
    return NULL;
}

static struct lua_string *add_string(lua_State *lua, struct lua_global *global, struct bytes text,
                                     unsigned hash)
{
    struct lua_string *string = luaM_realloc_(lua, NULL, 0, sizeof(*string) + text.size + 1);
    struct lua_string **chain = chain_of(global, hash);
    *string = (struct lua_string){.next = *chain,
                                  .type = LUA_TSTRING,
                                  .marks = global->current_white & WHITE_BITS,
                                  .hash = hash,
                                  .size = text.size};
    if (text.size > 0)
        memcpy(string->text, text.data, text.size);
    string->text[text.size] = 0;
    *chain = string;
    if (++global->string_count > (uint32_t)global->chain_count && global->chain_count < INT_MAX / 2)
        luaS_resize(lua, 2 * global->chain_count);
    return string;
}

/* Anybody can compute texts with the same hash. If the chain of a new string is too long, the
 * string is moved: it gets a second hash, whose seed is an address that clients do not know. */
struct lua_string *__wrap_luaS_newlstr(lua_State *lua, const char *data, size_t size)
{
    struct interpreter *interpreter = interpreter_of(lua);
    if (interpreter == NULL)
        return __real_luaS_newlstr(lua, data, size);
    struct lua_global *global = ((struct lua_thread *)(void *)lua)->global;
    ASSERT(global->allocator_context == interpreter);
    struct bytes text = bytes_of(data, size);
    size_t length = 0;
    unsigned hash = hash_string(text);
    struct lua_string *found = find_string(global, text, hash, &length);
    bool is_crowded = length >= CHAIN_MAX;
    if (found == NULL && (is_crowded || interpreter->has_moved_strings)) {
        unsigned second_hash = (unsigned)hash_bytes(text, (uintptr_t)interpreter);
        found = find_string(global, text, second_hash, &length);
        hash = is_crowded ? second_hash : hash;
        interpreter->has_moved_strings = true;
    }
    script_count_string(interpreter, lua, size, length);
    return found != NULL ? found : add_string(lua, global, text, hash);
}
