#include "exec/background/background.h"

#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "exec/background/big_keys.h"
#include "exec/background/element_expiry.h"
#include "exec/background/evict.h"
#include "exec/background/expiry.h"
#include "exec/background/filter_scan.h"
#include "exec/background/service_job.h"
#include "exec/paging/paging.h"
#include "exec/state/state.h"
#include "exec/task/task.h"

struct background *background_new(void)
{
    struct background *background = mem_zero(sizeof(*background));
    background->shards = stable_array_new(EXEC_SHARDS_MAX, sizeof(*background->shards));
    background->expires_actively = true;
    list_init(&background->own_requests);
    return background;
}

void background_free(struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        expiry_free(&exec->shards[id]);
        element_expiry_free(&exec->shards[id]);
        filter_scan_free(&exec->shards[id]);
        evict_free(&exec->shards[id]);
    }
    buf_free(&exec->background->kept.key);
    big_keys_free(exec);
    service_job_free_all(exec);
    stable_array_free(exec->background->shards);
    mem_free(exec->background);
}

void background_set_active_expiry(struct exec *exec, bool is_on)
{
    exec->background->expires_actively = is_on;
}

void background_continue(struct exec *exec)
{
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (!exec_is_lent(es))
            filter_scan_start_reading(es);
        if (es->holder != NULL || !shard_may_execute(es->shard) || exec->clock_unknown)
            continue;
        expiry_start_reading(es);
        unfinished_continue(es);
    }
    evict_in_background(exec);
    big_keys_continue(exec);
    paging_continue(exec, exec->tasks->poison.is_stopping);
    /* This step is the last one, because its task may hold the shard. */
    EXEC_FOR_EACH_ACTIVE(exec, es)
        element_expiry_continue(es);
}
