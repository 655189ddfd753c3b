/* Processes gained and lost leaderships, and snapshots that replace the rows of a shard.
 *
 * When the leadership is lost, all changes in memory that are not applied yet are dropped (L9).
 * Tasks that still use objects are aborted first. None of their changes was proposed, so their
 * requests are redirected as if they had never run. */
#include "exec/leadership.h"

#include "base/util/mutants.h"
#include "data/keyspace/watch.h"
#include "exec/background/background.h"
#include "exec/catalog/stored_scripts.h"
#include "exec/coordinator/coordinators.h"
#include "exec/load/load.h"
#include "exec/participant/participants.h"
#include "exec/replica/freshness.h"
#include "exec/request/dispatch.h"
#include "exec/request/replica.h"
#include "exec/state/block.h"
#include "exec/state/effects.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/large_entry.h"
#include "exec/state/leader.h"
#include "exec/state/loan.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/poison.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"
#include "router/forward/origin.h"

/* A coordinator uses only its first shard. The loss of another one ends its present attempt. */
static void abort_tasks(struct exec_shard *es)
{
    ASSERT(es->leadership.term != 0);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &es->exec->tasks->all) {
        struct task *task = CONTAINER_OF(at, struct task, link);
        if (shard_set_has(&task->shards, es->id) && !task->is_aborted && !task->is_replica)
            task_abort(task, es);
    }
}

/* Admits all requests again that wait for the shard or for one of its keys. Most of them are then
 * redirected. */
static void readmit_waiting_requests(struct exec_shard *es)
{
    ASSERT(!tasks_use_objects(es));
    block_wake_all(es);
    locking_wake_users(es);
    schedule_wake_shard_queue(es);
}

static void handle_lost_leadership(struct exec_shard *es)
{
    leader_note_loss(es);
    abort_tasks(es);
    coordinators_end_aborted_attempts(es->exec->coordinators);
    loader_abandon(es, NULL);
    dispatch_end_aborted_task(es);
    ASSERT(!tasks_use_objects(es));
    participants_handle_lost_leadership(es->exec->participants, es);
    if (!NODE_MUTANT(step_down_keeps_unapplied))
        cache_drop_unapplied_changes(es->cache);
    effects_drop(es);
    watch_drop_held_notifications(es->watches);
    ASSERT(!es->cache->is_open || NODE_MUTANT(step_down_keeps_unapplied));
    if (es->id == 0)
        stored_scripts_reload(es->exec->stored_scripts);
    readmit_waiting_requests(es);
}

/* Processes a new term in which this node leads the shard, or in which it does not (term 0). */
static void change_leadership(struct exec_shard *es, uint64_t term)
{
    ASSERT(term != es->leadership.term && !exec_is_lent(es));
    if (es->leadership.term != 0)
        handle_lost_leadership(es);
    else
        replica_restart_reads(es);
    /* While another node led the shard, its changes were not compared with the watched keys. All
     * watched keys therefore count as changed. */
    watch_notify_database(es->watches, EVERY_DATABASE, NULL, NULL);
    leader_set_term(es, term);
    if (term != 0)
        cache_set_term(es->cache, term);
    ASSERT(es->cache->is_replica == (term == 0) || NODE_MUTANT(step_down_keeps_unapplied));
}

/* While a helper thread uses the object cache of a shard, a change of the leadership waits until
 * the thread returns it. Meanwhile exec_leads is false, so this node serves no requests of the
 * shard. It also applies no entries, so a new leadership cannot begin to execute commands. */
void leadership_update(struct exec *exec, struct turn_time now)
{
    ASSERT(exec->env.context == NULL);
    exec_set_time(exec, now);
    poison_count_time(exec); /* before a lost leadership aborts them */
    ACTIVE_SET_FOR_EACH(exec->replicas, id) {
        struct exec_shard *es = &exec->shards[id];
        uint64_t term = shard_lead_term(es->shard);
        if (term == es->leadership.term)
            continue;
        if (!exec_is_lent(es)) {
            change_leadership(es, term);
        } else if (es->leadership.term != 0 && !es->leadership.is_loss_noted) {
            leader_note_loss(es);
        }
    }
}

void leadership_handle_snapshot(struct exec *exec, uint32_t shard, uint64_t index,
                                struct bytes rows)
{
    ASSERT(shard < exec->shard_count);
    struct exec_shard *es = &exec->shards[shard];
    exec_activate(es);
    loan_take_back(es);
    if (es->leadership.term != 0)
        change_leadership(es, 0);
    ASSERT(!es->cache->is_open);
    ASSERT(index >= es->cache->released); /* The applied index never decreases (L3). */
    replica_restart_reads(es);
    loader_abandon(es, NULL);
    large_entry_forget(es);
    if (exec->origin != NULL)
        origin_handle_snapshot(exec->origin, shard, index);
    gate_take_terms_from_lineage(es);
    freshness_note_snapshot(exec);
    cache_replace_by_snapshot(es->cache, index, rows);
    participants_replace_rows(exec->participants, es, rows);
    background_note_dropped_objects(es);
    if (!NODE_MUTANT(snapshots_invalidate_nothing))
        events_report_all_keys(es);
}
