/* The functions of Lua that may rebuild a table are wrapped like those in lua_wrappers.c. They name
 * the table in interpreter.growing_table. The structs are private structs of Lua 5.1.5. */
#include "commands/lua/table_growth.h"

#include <math.h>

#include "base/util/mem.h"
#include "commands/lua/internal.h"

enum {
    LARGE_TABLE_BITS = 12,  /* A table with fewer nodes is rebuilt quickly, whatever its keys. */
    STEPS_MAX = 1 << 28,    /* along hash chains, for one rebuild */
    STEPS_PER_NODE_MAX = 8, /* in addition; random keys need less than one */
};

struct lua_value {
    lua_Number number;
    int type;
};

struct lua_node {
    struct lua_value value, key;
    struct lua_node *next;
};

struct lua_table {
    void *next;
    uint8_t type, marks, flags;
    uint8_t node_bits; /* The table has 2^node_bits nodes. */
    struct lua_table *metatable;
    struct lua_value *array;
    struct lua_node *nodes, *last_free;
    void *next_gray;
    int array_count; /* Lua enlarges the array before it allocates the new nodes. */
};

void *__real_luaH_set(lua_State *lua, struct lua_table *table, const struct lua_value *key);
void *__real_luaH_setnum(lua_State *lua, struct lua_table *table, int key);
void __real_luaH_resizearray(lua_State *lua, struct lua_table *table, int count);

static bool has_number_for_nodes(const struct lua_table *table, const struct lua_node *node)
{
    if (node->value.type == LUA_TNIL || node->key.type != LUA_TNUMBER)
        return false;
    lua_Number key = node->key.number;
    return key < 1 || key > table->array_count || key != (int)key;
}

static size_t chain_of_number(lua_Number number, size_t node_count)
{
    uint32_t halves[2];
    memcpy(halves, &number, sizeof(halves));
    return (halves[0] + halves[1]) % (uint32_t)(node_count - 1);
}

bool table_growth_is_affordable(const struct lua_table *table, size_t block_size)
{
    /* Another block is the array of the table. */
    size_t node_count = block_size / sizeof(struct lua_node);
    if (block_size % sizeof(struct lua_node) != 0 || node_count < 1 << LARGE_TABLE_BITS)
        return true;
    uint32_t *lengths = mem_zero(node_count * sizeof(*lengths));
    uint64_t steps = 0;
    for (size_t i = 0; i < (size_t)1 << table->node_bits; i++) {
        if (has_number_for_nodes(table, &table->nodes[i]))
            steps += lengths[chain_of_number(table->nodes[i].key.number, node_count)]++;
    }
    mem_free(lengths);
    return steps <= STEPS_MAX + (uint64_t)node_count * STEPS_PER_NODE_MAX;
}

static void set_growing_table(lua_State *lua, const struct lua_table *table)
{
    struct interpreter *interpreter = interpreter_of(lua);
    if (interpreter != NULL)
        interpreter->growing_table = table;
}

/* Lua throws an error for the keys nil and NaN, which would leave growing_table set. */
void *__wrap_luaH_set(lua_State *lua, struct lua_table *table, const struct lua_value *key)
{
    if (table->node_bits < LARGE_TABLE_BITS || key->type == LUA_TNIL ||
        (key->type == LUA_TNUMBER && isnan(key->number)))
        return __real_luaH_set(lua, table, key);
    set_growing_table(lua, table);
    void *value = __real_luaH_set(lua, table, key);
    set_growing_table(lua, NULL);
    return value;
}

void *__wrap_luaH_setnum(lua_State *lua, struct lua_table *table, int key)
{
    if (table->node_bits < LARGE_TABLE_BITS)
        return __real_luaH_setnum(lua, table, key);
    set_growing_table(lua, table);
    void *value = __real_luaH_setnum(lua, table, key);
    set_growing_table(lua, NULL);
    return value;
}

void __wrap_luaH_resizearray(lua_State *lua, struct lua_table *table, int count)
{
    set_growing_table(lua, table);
    __real_luaH_resizearray(lua, table, count);
    set_growing_table(lua, NULL);
}
