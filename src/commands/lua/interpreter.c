/* The memory of an interpreter and its limits. pool.c opens and closes interpreters. */
#include "commands/lua/interpreter.h"

#include "base/util/mem.h"
#include "commands/lua/internal.h"
#include "commands/lua/ticks.h"

enum {
    LARGE_BLOCK_SIZE = 64 << 10, /* a large stack of a Lua thread is larger than this */
    /* A run that was ended may still allocate smaller blocks, for the text of its error. */
    ENDED_BLOCK_MAX = 4096,
};

static size_t measure_run(const struct interpreter *interpreter, size_t more)
{
    size_t memory = interpreter->memory + more;
    return memory > interpreter->memory_before ? memory - interpreter->memory_before : 0;
}

/* When all interpreters together have reached SCRIPT_SHARED_MEMORY, each run can still get an equal
 * share of it. So a run fails only if it needs much memory itself. */
static bool has_room(const struct interpreter *interpreter, size_t more)
{
    const struct interpreters *set = interpreter->set;
    size_t taken = measure_run(interpreter, more);
    const struct script_run *run = interpreter->run;
    if (run != NULL && run->memory_max != 0 && taken > run->memory_max)
        return false;
    return taken <= SCRIPT_MEMORY_MAX && (set->memory + more <= SCRIPT_SHARED_MEMORY ||
                                          taken <= SCRIPT_SHARED_MEMORY / set->busy_count);
}

/* Functions such as string.rep and table.concat execute no instructions, but they allocate. So an
 * allocation counts as work, and a refused allocation ends such a function. */
static bool may_grow(struct interpreter *interpreter, size_t old_size, size_t size)
{
    if (interpreter->run != NULL)
        interpreter->run->memory = measure_run(interpreter, size - old_size);
    bool may_continue = script_count_allocation(interpreter, size);
    const struct lua_table *table = interpreter->growing_table;
    if ((may_continue || size <= ENDED_BLOCK_MAX) && has_room(interpreter, size - old_size) &&
        (table == NULL || table_growth_is_affordable(table, size)))
        return true;
    interpreter->growing_table = NULL; /* The error ends the growth. */
    return false;
}

void *interpreter_allocate(void *context, void *pointer, size_t old_size, size_t size)
{
    struct interpreter *interpreter = context;
    if (size > old_size && interpreter->is_limited && !may_grow(interpreter, old_size, size))
        return NULL; /* Lua then throws the error "not enough memory". */
    interpreter->memory += size - old_size;
    interpreter->set->memory += size - old_size;
    interpreter->large_blocks += size > LARGE_BLOCK_SIZE;
    if (size > 0)
        return pointer == NULL ? mem_alloc(size) : mem_realloc(pointer, size);
    mem_free(pointer);
    return NULL;
}

void interpreter_begin_limits(struct interpreter *interpreter, struct script_run *run)
{
    ASSERT(interpreter->is_busy);
    interpreter->memory_before = interpreter->memory;
    interpreter->is_limited = true;
    interpreter->run = run;
}

void interpreter_grow_stack(lua_State *lua, lua_State *coroutine, int slots)
{
    struct interpreter *interpreter = interpreter_of(lua);
    ASSERT(interpreter->is_limited);
    if (!has_room(interpreter, 0)) {
        lua_pushliteral(lua, "not enough memory");
        (void)lua_error(lua);
    }
    interpreter->is_limited = false;
    (void)lua_checkstack(coroutine, slots);
    interpreter->is_limited = true;
}
