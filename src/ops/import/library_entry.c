#include "ops/import/library_entry.h"

#include "base/os/fiber.h"
#include "commands/lua/library.h"

/* Redis gives a library 500 ms. This is much more, so that no library of Redis fails here. */
enum { TICKS_MAX = 50000 };

struct check {
    struct bytes code;
    struct buf *data, *error;
    uint32_t ticks;
    bool is_valid;
};

static bool count_tick(struct script_run *run)
{
    struct check *check = run->context;
    return script_end_if_error(run, ++check->ticks > TICKS_MAX ? "FUNCTION LOAD timeout" : NULL);
}

static void ignore_log(struct script_run *run, int level, struct bytes text)
{
    (void)run;
    (void)level;
    (void)text;
}

static void run_check(void *argument)
{
    static const struct script_host host = {.tick = count_tick, .log = ignore_log};
    struct check *check = argument;
    struct script_engine *engine = script_engine_new();
    check->is_valid =
        script_check_library(engine, check->code, &host, check, check->data, check->error);
    script_engine_free(engine);
}

bool library_entry_make(struct bytes code, struct buf *name, struct buf *data, struct buf *error)
{
    if (!script_parse_library_name(code, name, error))
        return false;
    /* Lua needs a larger stack than a thread has. */
    struct fiber_pool *pool = fiber_pool_new(SCRIPT_STACK_SIZE);
    struct check check = {.code = code, .data = data, .error = error};
    bool is_suspended = fiber_resume(fiber_new(pool, run_check, &check));
    ASSERT(!is_suspended);
    fiber_pool_free(pool);
    return check.is_valid;
}
