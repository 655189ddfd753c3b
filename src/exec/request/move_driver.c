#include "exec/request/move_driver.h"

#include "base/util/mem.h"
#include "commands/sqs/tasks.h"
#include "exec/request/queue_job.h"
#include "exec/state/leader.h"
#include "exec/state/state.h"

enum { ROUND_PERIOD_US = 100 * 1000 };

struct move_driver {
    struct queue_job job;
    uint64_t due_us;             /* of the next round, in microseconds since boot */
    struct catalog_page sources; /* of the round; none while they are being listed */
    int next;
};

struct move_driver *move_driver_new(void)
{
    return mem_zero(sizeof(struct move_driver));
}

void move_driver_free(struct move_driver *driver)
{
    queue_job_fini(&driver->job);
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
    struct bytes answer;
    enum queue_job_result result = queue_job_poll(&driver->job, exec, false, &answer);
    if (result == QUEUE_JOB_ANSWERED && driver->sources.count == 0)
        catalog_decode_page(answer, &driver->sources);
    bool has_next = driver->next < driver->sources.count;
    if (result == QUEUE_JOB_PENDING || (!has_next && exec->now.boot_us < driver->due_us) ||
        is_paused || !exec_may_change_shard(es))
        return NULL;
    if (has_next) {
        const uint8_t count = (uint8_t)driver->sources.count;
        return queue_job_begin(&driver->job, exec, &sqs_order_command, &move_tasks_step_order,
                               sqs_name_bytes(&driver->sources.names[driver->next++]),
                               bytes_of(&count, 1));
    }
    driver->due_us = exec->now.boot_us + ROUND_PERIOD_US;
    driver->next = driver->sources.count = 0;
    if (!may_have_running_tasks(es->hot))
        return NULL;
    return queue_job_begin(&driver->job, exec, &sqs_query_command, &catalog_page_query,
                           CATALOG_MOVING_KEY, (struct bytes){0});
}
