#include "exec/task/shards.h"

#include "base/util/mutants.h"
#include "exec/state/events.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/task.h"

/* Returns whether KEYS and similar commands include the shard in their result. A node that leads at
 * least one shard includes only the shards that it leads, even for READONLY connections. Clients
 * add up the replies of all masters, and CLUSTER SLOTS lists such a node only as a master.
 *
 * Admission has confirmed reads on all shards that this node led at that time (L9). If this node
 * wins another shard during the task, it may not have applied all committed entries of that shard.
 * The shard is included only after an entry of the new term is committed. That commit also proves
 * that this node led the shard after the request arrived. */
bool task_includes_shard(const struct task *task, const struct exec_shard *es)
{
    ASSERT(!task->covers_replicas || task->is_replica);
    if (es->id >= task->shard_count)
        return false;
    if (task->covers_replicas)
        return !exec_leads(es) && shard_is_readable(es->shard);
    return exec_leads(es) && shard_may_execute(es->shard) &&
           request_includes_shard(task->request, es->id);
}

/* Returns whether the task may read the shard. A request for one shard may read its replica, even
 * if this node leads other shards. */
bool task_may_read_shard(const struct task *task, const struct exec_shard *es)
{
    if (task->is_replica && task->shard == es)
        return !exec_leads(es) && shard_is_readable(es->shard);
    return task_includes_shard(task, es);
}

struct exec_shard *task_next_shard(const struct task *task, uint32_t id)
{
    ASSERT(id <= task->exec->shard_count);
    if (task->shard != NULL)
        return id <= task->shard->id ? task->shard : NULL;
    while (id < task->exec->shard_count && !shard_set_has(&task->shards, id))
        id++;
    return id < task->exec->shard_count ? &task->exec->shards[id] : NULL;
}

void task_lock_shards(struct task *task, bool uses_all_shards)
{
    if (task->shard != NULL)
        shard_set_add(&task->shards, task->shard->id);
    for (uint32_t id = 0; uses_all_shards && id < task->exec->shard_count; id++) {
        if (task_includes_shard(task, &task->exec->shards[id]))
            shard_set_add(&task->shards, id);
    }
    for (struct exec_shard *es = task_next_shard(task, 0); es != NULL;
         es = task_next_shard(task, es->id + 1)) {
        ASSERT(exec_leads(es) != task->is_replica);
        exec_activate(es);
        if (!task->is_exclusive)
            continue;
        ASSERT(es->holder == NULL || NODE_MUTANT(holder_is_ignored));
        es->holder = task;
        events_hold(es, task->shard == es ? task->request : NULL);
    }
}

void task_unlock_shards(struct task *task)
{
    for (struct exec_shard *es = task_next_shard(task, 0); es != NULL;
         es = task_next_shard(task, es->id + 1)) {
        ASSERT(es->holder == task || !task->is_exclusive || NODE_MUTANT(holder_is_ignored));
        if (es->holder != task)
            continue;
        es->holder = NULL;
        events_hold(es, NULL);
    }
}

void task_unlock_shards_and_wake_queues(struct task *task)
{
    ASSERT(task->has_ended);
    task_unlock_shards(task);
    for (struct exec_shard *es = task_next_shard(task, 0); es != NULL;
         es = task_next_shard(task, es->id + 1)) {
        if (es->holder != NULL)
            continue;
        /* If the leadership was lost, cache_drop_unapplied_changes discards the open entry
         * instead. */
        if (exec_leads(es) && !task->keeps_entry_open)
            open_entry_close_if_full(es);
        schedule_wake_shard_queue(es);
    }
}
