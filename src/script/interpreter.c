#include "script/interpreter.h"

#include "base/mem.h"
#include "script/internal.h"
#include "script/ticks.h"

enum {
    LARGE_BLOCK_SIZE = 64 << 10, /* a large stack of a Lua thread is larger than this */
    /* A run that was ended may still allocate smaller blocks, for the text of its error. */
    ENDED_BLOCK_MAX = 4096,
};

/* ---- memory ---- */

/* When all interpreters together have reached SCRIPT_SHARED_MEMORY, each run can still get an equal
 * share of it. So a run fails only if it needs much memory itself. */
static bool has_room(const struct interpreter *interpreter, size_t more)
{
    const struct interpreters *set = interpreter->set;
    if (interpreter->memory + more <= interpreter->memory_before)
        return true;
    size_t taken = interpreter->memory + more - interpreter->memory_before;
    return taken <= SCRIPT_MEMORY_MAX && (set->memory + more <= SCRIPT_SHARED_MEMORY ||
                                          taken <= SCRIPT_SHARED_MEMORY / set->busy_count);
}

/* Functions such as string.rep and table.concat execute no instructions, but they allocate. So an
 * allocation counts as work, and a refused allocation ends such a function. */
static bool may_grow(struct interpreter *interpreter, size_t old_size, size_t size)
{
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

/* ---- pools ---- */

static int create_sandbox(lua_State *lua)
{
    script_create_sandbox(lua);
    return 0;
}

static struct interpreter *open_interpreter(struct interpreters *set, struct list *pool)
{
    struct interpreter *interpreter = mem_zero(sizeof(*interpreter));
    interpreter->set = set;
    interpreter->functions_ref = LUA_NOREF;
    list_init(&interpreter->pool_link);
    list_push_back(&set->all, &interpreter->set_link);
    if (pool != NULL)
        list_push_back(pool, &interpreter->pool_link);
    script_reset_work(interpreter);
    interpreter->lua = lua_newstate(interpreter_allocate, interpreter);
    ASSERT(interpreter->lua != NULL);
    int status = lua_cpcall(interpreter->lua, create_sandbox, NULL);
    ASSERT(status == 0);
    set->idle_memory += interpreter->memory;
    return interpreter;
}

static void close_interpreter(struct interpreter *interpreter)
{
    if (!interpreter->is_busy)
        interpreter->set->idle_memory -= interpreter->memory;
    interpreter->is_limited = false;
    interpreter->run = NULL;
    lua_close(interpreter->lua);
    ASSERT(interpreter->memory == 0);
    list_remove(&interpreter->set_link);
    list_remove(&interpreter->pool_link);
    mem_free(interpreter);
}

static struct interpreter *find_idle_interpreter(struct list *pool)
{
    for (struct list *at = pool->next; at != pool; at = at->next) {
        struct interpreter *interpreter = CONTAINER_OF(at, struct interpreter, pool_link);
        if (!interpreter->is_busy)
            return interpreter;
    }
    return NULL;
}

struct interpreter *interpreter_acquire(struct interpreters *set, struct list *pool)
{
    struct interpreter *interpreter = pool == NULL ? NULL : find_idle_interpreter(pool);
    if (interpreter == NULL)
        interpreter = open_interpreter(set, pool);
    interpreter->is_busy = true;
    interpreter->is_collected = false;
    set->busy_count++;
    set->idle_memory -= interpreter->memory;
    script_reset_work(interpreter);
    return interpreter;
}

static void collect_garbage(struct interpreter *interpreter)
{
    ASSERT(!interpreter->is_busy);
    interpreter->set->idle_memory -= interpreter->memory;
    (void)lua_gc(interpreter->lua, LUA_GCCOLLECT, 0);
    interpreter->set->idle_memory += interpreter->memory;
    interpreter->is_collected = true;
}

/* The largest interpreter is chosen, so that libraries that keep little never lose their values. */
static void shrink_largest_idle_interpreter(struct interpreters *set)
{
    struct interpreter *largest = NULL;
    for (struct list *at = set->all.next; at != &set->all; at = at->next) {
        struct interpreter *interpreter = CONTAINER_OF(at, struct interpreter, set_link);
        if (!interpreter->is_busy && (largest == NULL || interpreter->memory > largest->memory))
            largest = interpreter;
    }
    ASSERT(largest != NULL);
    if (largest->is_collected)
        close_interpreter(largest);
    else
        collect_garbage(largest);
}

void interpreter_release(struct interpreter *interpreter)
{
    struct interpreters *set = interpreter->set;
    ASSERT(interpreter->is_busy);
    interpreter->is_busy = interpreter->is_limited = false;
    interpreter->run = NULL;
    set->busy_count--;
    set->idle_memory += interpreter->memory;
    bool has_pool = !list_is_empty(&interpreter->pool_link);
    /* With the factor 2, a library just below the limit does not need a collection in each call. */
    if (has_pool && interpreter->memory > 2 * SCRIPT_KEPT_MAX)
        collect_garbage(interpreter);
    if (!has_pool || (interpreter->is_collected && interpreter->memory > SCRIPT_KEPT_MAX))
        close_interpreter(interpreter);
    while (set->idle_memory > SCRIPT_IDLE_MEMORY_MAX)
        shrink_largest_idle_interpreter(set);
}

void interpreter_clear_pool(struct list *pool)
{
    while (!list_is_empty(pool)) {
        struct interpreter *interpreter = CONTAINER_OF(pool->next, struct interpreter, pool_link);
        list_remove(&interpreter->pool_link);
        if (!interpreter->is_busy)
            close_interpreter(interpreter);
    }
}

void interpreter_close_all(struct interpreters *set)
{
    while (!list_is_empty(&set->all))
        close_interpreter(CONTAINER_OF(set->all.next, struct interpreter, set_link));
}
