/* Replica reads: after READONLY, a connection may read shards that another node leads.
 *
 * The reply shows the rows that this node has applied. They are committed (L1), but may be old,
 * because the leader is not queried (L9 applies to leaders only). The object cache works as on the
 * leader, but has no open entry and no unapplied changes. Keys are loaded and paged out, and
 * applying an entry updates or drops the objects of its keys (cache_mirror_entry). Replica reads
 * change nothing. Expired keys are hidden until the leader's delete is applied (L10).
 *
 * A command that runs within one turn reads one state of the shard. A task that can be suspended
 * (EXEC, a script, KEYS) locks its shard, as on the leader. Committed entries are not applied until
 * such a task ends, so its objects remain valid and it reads one state, too.
 *
 * Two rules limit how long readers delay replication. First, all waiting entries are applied before
 * the next such task starts. Second, when DEFERRED_SIZE_MAX bytes of entries are waiting, the task
 * is redirected to the leader. */
#include "exec/request/replica.h"

#include "exec/replica/freshness.h"
#include "exec/request/dispatch.h"
#include "exec/state/state.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"

enum { DEFERRED_SIZE_MAX = 32 << 20 };

bool replica_must_defer_entries(struct exec_shard *es)
{
    if (!tasks_read_replica(es))
        return exec_is_lent(es) || exec_has_unprocessed_loss(es);
    ASSERT(!exec_leads(es));
    ASSERT(exec_is_lent(es) || !es->cache->is_open); /* Replica reads change nothing. */
    uint64_t waiting = shard_log_bytes_above(es->shard, shard_applied_index(es->shard));
    if (waiting < DEFERRED_SIZE_MAX || exec_is_lent(es)) {
        if (waiting > 0)
            freshness_of(es)->has_deferred = true;
        return true;
    }
    task_redirect(es->holder);
    dispatch_end_aborted_task(es);
    return false;
}

void replica_restart_reads(struct exec_shard *es)
{
    ASSERT(es->leadership.term == 0);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &es->exec->tasks->all) {
        struct task *task = CONTAINER_OF(at, struct task, link);
        if (task->is_replica && !task->is_aborted && shard_set_has(&task->shards, es->id))
            task_abort(task, es);
    }
    dispatch_end_aborted_task(es);
    ASSERT(!tasks_read_replica(es));
}
