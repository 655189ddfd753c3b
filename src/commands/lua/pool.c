/* Opens, reuses and closes interpreters (interpreter.h). */
#include "base/util/mem.h"
#include "commands/lua/internal.h"
#include "commands/lua/ticks.h"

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
    if (largest->is_collected)
        close_interpreter(largest);
    else
        collect_garbage(largest);
}

/* The next large run may get another interpreter, so the garbage of both would add up. A collection
 * costs no more than this run did. */
static bool has_garbage_of_large_run(const struct interpreter *interpreter, size_t idle_max)
{
    size_t before = interpreter->memory_before;
    return idle_max != 0 && interpreter->memory > 2 * before + idle_max / 8;
}

void interpreter_release(struct interpreter *interpreter, size_t idle_max)
{
    struct interpreters *set = interpreter->set;
    ASSERT(interpreter->is_busy);
    interpreter->is_busy = interpreter->is_limited = false;
    interpreter->run = NULL;
    set->busy_count--;
    set->idle_memory += interpreter->memory;
    bool has_pool = !list_is_empty(&interpreter->pool_link);
    /* With the factor 2, a library just below the limit does not need a collection in each call. */
    if (has_pool && (has_garbage_of_large_run(interpreter, idle_max) ||
                     interpreter->memory > 2 * SCRIPT_KEPT_MAX))
        collect_garbage(interpreter);
    if (!has_pool || (interpreter->is_collected && interpreter->memory > SCRIPT_KEPT_MAX))
        close_interpreter(interpreter);
    while (set->idle_memory > SCRIPT_IDLE_MEMORY_MAX ||
           (idle_max != 0 && set->idle_memory > idle_max))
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
