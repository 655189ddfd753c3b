#include "exec/task/shards.h"

#include "base/util/mutants.h"
#include "exec/state/events.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/run.h"

/* Returns whether KEYS and similar commands include the shard in their result. A node that leads at
 * least one shard includes only the shards that it leads, even for READONLY connections. Clients
 * add up the replies of all masters, and CLUSTER SLOTS lists such a node only as a master.
 *
 * Admission has confirmed reads on all shards that this node led at that time (L9). If this node
 * wins another shard during the run, it may not have applied all committed entries of that shard.
 * The shard is included only after an entry of the new term is committed. That commit also proves
 * that this node led the shard after the request arrived. */
bool task_includes_shard(const struct run *run, const struct exec_shard *es)
{
    ASSERT(!run->covers_replicas || run->is_replica);
    if (run->covers_replicas)
        return !exec_leads(es) && shard_is_readable(es->shard);
    return exec_leads(es) && shard_may_execute(es->shard) &&
           request_includes_shard(run->request, es->id);
}

/* Returns whether the run may read the shard. A request for one shard may read its replica, even if
 * this node leads other shards. */
bool task_may_read_shard(const struct run *run, const struct exec_shard *es)
{
    if (run->is_replica && run->shard == es)
        return !exec_leads(es) && shard_is_readable(es->shard);
    return task_includes_shard(run, es);
}

struct exec_shard *task_next_shard(const struct run *run, uint32_t id)
{
    ASSERT(id <= run->exec->shard_count);
    if (run->shard != NULL)
        return id <= run->shard->id ? run->shard : NULL;
    while (id < run->exec->shard_count && !shard_set_has(&run->shards, id))
        id++;
    return id < run->exec->shard_count ? &run->exec->shards[id] : NULL;
}

void task_lock_shards(struct run *run, bool uses_all_shards)
{
    if (run->shard != NULL)
        shard_set_add(&run->shards, run->shard->id);
    for (uint32_t id = 0; uses_all_shards && id < run->exec->shard_count; id++) {
        if (task_includes_shard(run, &run->exec->shards[id]))
            shard_set_add(&run->shards, id);
    }
    for (struct exec_shard *es = task_next_shard(run, 0); es != NULL;
         es = task_next_shard(run, es->id + 1)) {
        ASSERT(exec_leads(es) != run->is_replica);
        exec_activate(es);
        if (!run->is_exclusive)
            continue;
        ASSERT(es->holder == NULL || NODE_MUTANT(holder_is_ignored));
        es->holder = run;
        events_hold(es, run->shard == es ? run->request : NULL);
    }
}

void task_unlock_shards(struct run *run)
{
    for (struct exec_shard *es = task_next_shard(run, 0); es != NULL;
         es = task_next_shard(run, es->id + 1)) {
        ASSERT(es->holder == run || !run->is_exclusive || NODE_MUTANT(holder_is_ignored));
        if (es->holder != run)
            continue;
        es->holder = NULL;
        events_hold(es, NULL);
    }
}

void task_unlock_shards_and_wake_queues(struct run *run)
{
    ASSERT(run->has_ended);
    task_unlock_shards(run);
    for (struct exec_shard *es = task_next_shard(run, 0); es != NULL;
         es = task_next_shard(run, es->id + 1)) {
        if (es->holder != NULL)
            continue;
        /* If the leadership was lost, hot_drop_unapplied_changes discards the open entry
         * instead. */
        if (exec_leads(es))
            open_entry_close_if_full(es);
        schedule_wake_shard_queue(es);
    }
}
