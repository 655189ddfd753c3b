#include "exec/request/move_driver.h"

#include "base/mem.h"
#include "commands/sqs/tasks.h"
#include "exec/state/leader.h"
#include "exec/state/state.h"

enum { STEP_PERIOD_US = 100 * 1000 };

struct move_driver {
    struct request request;
    struct bytes name; /* the only argument */
    struct buf reply;
    bool is_busy;    /* exec has the request */
    uint64_t due_us; /* of the next step, in microseconds since boot */
};

struct move_driver *move_driver_new(void)
{
    struct move_driver *driver = mem_zero(sizeof(*driver));
    driver->name = bytes_of_string(move_tasks_step_command.name);
    return driver;
}

void move_driver_free(struct move_driver *driver)
{
    buf_free(&driver->reply);
    mem_free(driver);
}

static bool may_have_running_tasks(struct hot *hot)
{
    struct object *object;
    return hot->databases[HOT_QUEUES]->keys > 0 &&
           hot_find(hot, hot->databases[HOT_QUEUES],
                    hot_key_order(hot, HOT_QUEUES_SLOT, CATALOG_MOVING_KEY), CATALOG_MOVING_KEY,
                    HOT_HEAD, &object) != HOT_MISSING;
}

struct request *move_driver_begin_step(struct move_driver *driver, const struct exec *exec)
{
    const struct exec_shard *es = &exec->shards[0];
    bool is_paused = exec->env.keeps_expired; /* CLIENT PAUSE */
    if (driver->is_busy || exec->now.boot_us < driver->due_us || is_paused ||
        !exec_may_change_shard(es))
        return NULL;
    driver->due_us = exec->now.boot_us + STEP_PERIOD_US;
    if (!may_have_running_tasks(es->hot))
        return NULL;
    buf_clear(&driver->reply);
    driver->is_busy = true;
    driver->request = (struct request){.command = &move_tasks_step_command,
                                       .argv = &driver->name,
                                       .argc = 1,
                                       .reply = {.out = &driver->reply, .protocol = 3}};
    return &driver->request;
}

bool move_driver_end_step(struct move_driver *driver, const struct request *request)
{
    if (request != &driver->request)
        return false;
    ASSERT(driver->is_busy);
    driver->is_busy = false;
    return true;
}

struct request *move_driver_active_step(struct move_driver *driver)
{
    return driver->is_busy ? &driver->request : NULL;
}

bool move_driver_is_step(const struct request *request)
{
    return request->command == &move_tasks_step_command;
}
