#include "exec/background/background.h"

#include "base/util/mem.h"
#include "exec/background/big_keys.h"
#include "exec/background/element_expiry.h"
#include "exec/background/evict.h"
#include "exec/background/expiry.h"
#include "exec/background/filter_scan.h"
#include "exec/background/service_job.h"
#include "exec/paging/paging.h"
#include "exec/task/run.h"
#include "exec/state/state.h"

struct background *background_new(uint32_t shard_count)
{
    struct background *background = mem_zero(sizeof(*background));
    background->shards = mem_zero(shard_count * sizeof(*background->shards));
    background->expires_actively = true;
    list_init(&background->own_requests);
    return background;
}

void exec_free_background(struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        exec_free_expiry_scan(&exec->shards[id]);
        exec_free_element_expiry(&exec->shards[id]);
        exec_free_filter_scan(&exec->shards[id]);
        exec_free_eviction(&exec->shards[id]);
    }
    buf_free(&exec->background->kept.key);
    exec_free_big_key_search(exec);
    exec_free_service_jobs(exec);
    mem_free(exec->background->shards);
    mem_free(exec->background);
}

void exec_set_active_expiry(struct exec *exec, bool is_on)
{
    exec->background->expires_actively = is_on;
}

void exec_continue_background_work(struct exec *exec)
{
    EXEC_FOR_EACH_ACTIVE(exec, es)
    {
        if (!exec_is_lent(es))
            exec_start_reading_keys_for_filter(es);
        if (es->holder != NULL || !shard_may_execute(es->shard) || exec->clock_unknown)
            continue;
        exec_start_reading_expired_keys(es);
    }
    exec_evict_in_background(exec);
    exec_continue_big_key_search(exec);
    exec_continue_paging(exec, exec->runs->culprits.is_stopping);
    /* This step is the last one, because its run may hold the shard. */
    EXEC_FOR_EACH_ACTIVE(exec, es)
    exec_continue_element_expiry(es);
}
