#include "exec/request/move_driver.h"

#include "base/mem.h"
#include "commands/sqs/tasks.h"
#include "exec/background/own_request.h"
#include "exec/state/leader.h"
#include "exec/state/state.h"

enum { STEP_PERIOD_US = 100 * 1000 };

struct move_driver {
    struct own_request step;
    uint64_t due_us; /* of the next step, in microseconds since boot */
};

struct move_driver *move_driver_new(void)
{
    return mem_zero(sizeof(struct move_driver));
}

void move_driver_free(struct move_driver *driver)
{
    own_request_clear(&driver->step);
    mem_free(driver);
}

static bool may_have_running_tasks(struct hot *hot)
{
    struct object *object;
    return hot->databases[HOT_QUEUES]->keys > 0 &&
           hot_find(hot, hot->databases[HOT_QUEUES],
                    hot_key_order(hot, SLOT_OF_CATALOG, CATALOG_MOVING_KEY), CATALOG_MOVING_KEY,
                    HOT_HEAD, &object) != HOT_MISSING;
}

struct request *move_driver_begin_step(struct move_driver *driver, struct exec *exec)
{
    const struct exec_shard *es = &exec->shards[0];
    bool is_paused = exec->env.keeps_expired; /* CLIENT PAUSE */
    if (driver->step.is_active || exec->now.boot_us < driver->due_us || is_paused ||
        !exec_may_change_shard(es))
        return NULL;
    driver->due_us = exec->now.boot_us + STEP_PERIOD_US;
    if (!may_have_running_tasks(es->hot))
        return NULL;
    return exec_begin_own_request(exec, &driver->step, &move_tasks_step_command, NULL);
}
