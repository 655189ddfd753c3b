/* The phases of a turn in their order, and the functions that report whether the loop may sleep. */
#include "exec/turn.h"

#include "base/codec/split_rows.h"
#include "base/util/mutants.h"
#include "data/keyspace/watch.h"
#include "exec/background/background.h"
#include "exec/background/budget.h"
#include "exec/background/defragment.h"
#include "exec/background/evict.h"
#include "exec/catalog/owner.h"
#include "exec/coordinator/coordinators.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/participant/chains.h"
#include "exec/participant/participants.h"
#include "exec/participant/remote_waiters.h"
#include "exec/replica/freshness.h"
#include "exec/replica/txn_positions.h"
#include "exec/request/admit.h"
#include "exec/request/dispatch.h"
#include "exec/request/replica.h"
#include "exec/split/splitter.h"
#include "exec/state/block.h"
#include "exec/state/counters.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/large_entry.h"
#include "exec/state/leader.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/task.h"
#include "exec/txn/wire.h"
#include "exec/warm/warm.h"
#include "router/forward/origin.h"

/* ---- entries that no request has caused ---- */

bool exec_propose_time(struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    struct exec_shard *es = &exec->shards[shard];
    return !exec_is_lent(es) && leader_may_change_shard(es) && !es->cache->is_open &&
           open_entry_propose_time(es);
}

/* Proposes the entries that store a new setting of the change stream (change_stream.h). To be
 * called in each turn. The catalog entry has a log entry of its own, so no undone task can drop
 * it. */
static void propose_change_stream(struct exec *exec)
{
    if (exec->change_stream.version == 0 || exec->refusal.error != NULL)
        return;
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (!leader_may_change_shard(es) || !change_stream_must_be_stored(es))
            continue;
        open_entry_close(es);
        change_stream_store(es);
        open_entry_begin(es);
        open_entry_close(es);
    }
}

/* ---- first phase of a turn ---- */

void exec_begin_turn(struct exec *exec, struct turn_time now)
{
    ASSERT(exec->env.context == NULL);
    exec_set_time(exec, now);
    activity_count_turn(exec);
    exec->activity.data_size = counters_data_size(exec);
    exec_update_env_for_data_size(exec);
    loader_allow_reads_now(exec);
    remote_waiters_drop_late(exec);
    chains_end_due(exec->chains, now.boot_us);
    block_wake_timed_out(exec);
    locking_wake_late_users(exec);
    schedule_begin_turn(exec);
    large_requests_begin_turn(&exec->tasks->large_requests);
    large_requests_begin_turn(&exec->tasks->large_reads);
    exec->tasks->service_work = 0;
    if (exec->shard_count > 1) {
        txn_wire_begin_turn(exec->txn_wire, exec->env.long_work_min * TXN_COPIED_BYTES_PER_WORK);
        coordinators_begin_turn(exec->coordinators);
    }
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (!list_is_empty(&es->queue) && admit_should_wake_queue(es))
            schedule_wake_shard_queue(es);
    }
    if (loader_free_left(exec))
        schedule_turn_now(exec);
    /* Otherwise the loads of new requests could take all places of completed reads for ever. */
    loader_start_deferred(exec);
}

/* Starts background work. Called after the requests of the turn, since its results are not
 * urgent. */
void exec_start_background_work(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    if (exec->shard_count > 1)
        participants_continue(exec->participants);
    dispatch_overdue_expiries(exec);
    dispatch_service_jobs(exec);
    propose_change_stream(exec);
    logged_messages_propose(exec);
    catalog_owner_send_status(exec->catalog_owner);
    splitter_continue(exec->splitter);
    background_continue(exec);
    warm_continue(exec->warm);
    worker_start_short_jobs(exec->readers);
}

/* ---- applying committed entries ---- */

/* Applies an entry that another leader has proposed. The entry may flush a database for which this
 * node has active loads. These are abandoned. */
static void apply_entry_of_other_leader(struct exec_shard *es, const struct entry *entry,
                                        struct bytes rows)
{
    ASSERT(!es->cache->is_open);
    const struct keyspace *older_garbage = es->cache->garbage.keyspaces;
    struct cache_mirror *mirror = exec_leads(es) && shard_has_executed(es->shard, entry)
                                      ? NULL
                                      : budget_get_mirror(es, entry, rows);
    cache_mirror_entry(es->cache, entry->index, rows, mirror, entry->elements_to == 0);
    if (entry->key_count > 0)
        cache_mirror_key_rows(es->cache, large_entry_key_rows(entry), entry->key_count, mirror);
    for (struct keyspace *at = es->cache->garbage.keyspaces; at != older_garbage; at = at->next) {
        loader_abandon(es, at);
        background_note_dropped_objects(es);
    }
}

/* Applies an own entry that commits a part of the whole shard, whose changes are not in memory.
 * The watches were notified when the participant was prepared. */
static void apply_whole_participant(struct exec_shard *es, const struct entry *entry,
                                    struct bytes rows)
{
    open_entry_close(es);
    watch_hold_notifications(es->watches);
    apply_entry_of_other_leader(es, entry, rows);
    watch_drop_held_notifications(es->watches);
    waiters_wake_database(es->waiters, EVERY_DATABASE);
}

/* The time of an own entry is the start of the turn that has executed its writes. That may be the
 * present turn, so the clock is read again. After the wall clock was set back, entries have later
 * times than the clock (L10), and their duration is unknown. */
static void record_commit_duration(struct exec *exec, const struct entry *entry)
{
    uint64_t measured_us = exec_measure_us(exec), wall_us = exec->now.wall_us;
    if (measured_us > exec->now.boot_us)
        wall_us += measured_us - exec->now.boot_us;
    if (wall_us >= entry_stamp_us(entry))
        histogram_add(&exec->histograms.commits, wall_us - entry_stamp_us(entry));
}

static void apply_own_entry(struct exec_shard *es, const struct entry *entry, struct bytes rows)
{
    const struct exec *exec = es->exec;
    cache_drop_applied_strings(
        es->cache, exec->limits.has_rows_in_memory && exec->loader->is_memory_full &&
                       entry->index % loader_kept_share(exec) != 0 && !tasks_use_objects(es));
    cache_handle_own_applied_entry(es->cache, entry->index, rows);
    cache_drop_applied_strings(es->cache, false);
}

/* No request runs, because the entry is the last one of its term (raft/group/split.h). */
static void forget_keys_after_split(struct exec_shard *es)
{
    es->exec->has_applied_split = true;
    loader_abandon(es, NULL);
    if (!NODE_MUTANT(splits_keep_foreign_objects))
        cache_forget_keys(es->cache);
    background_note_dropped_objects(es);
}

/* Applies a committed entry. If this node executed the entry, its changes are already in memory.
 * The changes of another leader replace the objects in memory. */
static void apply_entry(struct exec_shard *es, const struct entry *entry)
{
    ASSERT(entry->index == es->cache->released + 1);
    ASSERT(entry->index == shard_applied_index(es->shard));
    bool has_rows = entry->kind == ENTRY_ROWS;
    struct buf copy = {0};
    struct bytes rows = large_entry_rows_for_memory(entry, &copy);
    bool is_own = shard_has_executed(es->shard, entry) && !NODE_MUTANT(own_entries_apply_again);
    gate_record_applied_term(es, entry);
    if (has_rows) /* before any message reports the entry (L15) */
        exec_advance_causal_time(es->exec, entry_stamp_us(entry));
    if (has_rows && is_own)
        record_commit_duration(es->exec, entry);
    if (es->locks.is_used && participants_finish_whole_shard(es, entry->index))
        apply_whole_participant(es, entry, rows);
    else if (!has_rows || is_own || NODE_MUTANT(followers_keep_objects))
        apply_own_entry(es, entry, rows);
    else
        apply_entry_of_other_leader(es, entry, rows);
    if (has_rows && !is_own && rows_are_split(rows))
        forget_keys_after_split(es);
    bool has_transactions = (es->exec->shard_count > 1 || es->exec->has_applied_split) &&
                            participants_apply_rows(es->exec->participants, es, rows);
    if (es->exec->origin != NULL)
        origin_apply_entry(es->exec->origin, es->id, entry->index, rows);
    bool is_flush_reported = has_transactions && txn_positions_note(es, entry->index, rows);
    if (es->exec->tracks_changes && has_rows &&
        (is_own || !NODE_MUTANT(followers_invalidate_nothing)))
        events_report_entry(es, entry->index, rows, is_flush_reported);
    if (es->events.queue.size > 0)
        events_publish_applied(es, entry);
    buf_free(&copy);
}

static void apply_entries(struct exec_shard *es)
{
    ASSERT(!tasks_read_replica(es));
    uint64_t now_ms = es->exec->now.boot_us / 1000;
    struct entry *entry;
    bool has_foreign = false;
    cache_release_applied_changes(es->cache);
    bool is_done = large_entry_remove_deleted_keys(es);
    while (is_done && (entry = shard_next_committed(es->shard)) != NULL) {
        is_done = !budget_should_mirror_later(es) && large_entry_add_new_keys(es, entry);
        if (!is_done)
            break;
        paging_record_entry(es, entry);
        evict_record_entry(es, entry->size);
        shard_apply(es->shard, entry, now_ms);
        has_foreign |= !shard_has_executed(es->shard, entry);
        apply_entry(es, entry);
        splitter_note_applied(es->exec->splitter, es);
        is_done = large_entry_remove_deleted_keys(es);
    }
    if (!is_done || cache_has_applied_changes(es->cache))
        schedule_turn_now(es->exec);
    /* Entries of other leaders may contain a later time than the clock of this node. This node may
     * start to serve the shard in this turn, so it needs that time. */
    if (has_foreign && !NODE_MUTANT(time_is_old))
        activity_update_time(es);
}

void exec_apply_entries(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (replica_must_defer_entries(es))
            continue;
        uint64_t before = es->cache->released;
        apply_entries(es);
        ASSERT(es->cache->released == shard_applied_index(es->shard));
        exec_advance_causal_time(exec, shard_watermark_us(es->shard));
        bool has_applied = es->cache->released > before;
        if (has_applied && before < es->effects.announced_index)
            leader_announce_commit(exec, es->id);
        if (has_applied && es->has_waiting_reads) {
            es->has_waiting_reads = false;
            schedule_turn_now(exec);
        }
        /* Replica reads and steps wait until these entries are applied. */
        if (freshness_of(es)->has_deferred ||
            (has_applied && (!exec_leads(es) || es->locks.is_used)))
            schedule_wake_shard_queue(es);
        freshness_of(es)->has_deferred = false;
    }
}

void exec_end_turn(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    budget_reduce(exec);
    defragment_continue(exec);
    admit_end_turn(exec);
}

/* ---- idle shards ---- */

/* Returns whether the next turn must visit the shard, even if nothing activates it. A full shard
 * gets room when other shards shrink. */
static bool has_work(const struct exec_shard *es)
{
    if (es->holder != NULL || exec_is_lent(es) || es->cache->is_open ||
        !list_is_empty(&es->queue) || loader_has_loads(es) || waiters_has_woken(es->waiters))
        return true;
    return es->leadership.term != shard_lead_term(es->shard) || es->large.entry != NULL ||
           cache_has_applied_changes(es->cache) || !garbage_is_empty(&es->cache->garbage) ||
           paging_has_conversion_work(es) || evict_is_shard_full(es) || unfinished_has_work(es);
}

/* schedule_turn_now does not name the shard whose work continues, so it keeps all of them
 * active. */
void exec_deactivate_shards(struct exec *exec)
{
    if (exec->queues.wake_now)
        return;
    ACTIVE_SET_FOR_EACH(exec->replicas, id) {
        struct exec_shard *es = &exec->shards[id];
        if (!active_set_needs_visit(exec->replicas->active_set, id) && !has_work(es))
            activity_end_visit(es, evict_measure_sizes(es));
    }
}

void exec_check_idle(const struct exec *exec, uint32_t shard)
{
    const struct exec_shard *es = &exec->shards[shard];
    ASSERT(!has_work(es));
    struct shard_sizes sizes = evict_measure_sizes(es);
    ASSERT(memcmp(&sizes, &es->activity.sizes, sizeof(sizes)) == 0);
}

/* ---- checks before the loop sleeps ---- */

/* Returns whether requests can continue at once. This includes a request that a change has woken
 * and that has not run yet, if its shard is free. */
bool exec_has_work(const struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    ACTIVE_SET_FOR_EACH(exec->replicas, id) {
        if (exec->shards[id].holder == NULL && waiters_has_woken(exec->shards[id].waiters))
            return true;
    }
    return !list_is_empty(&exec->queues.ready) || !list_is_empty(&exec->queues.finished) ||
           exec->queues.wake_now || catalog_owner_has_work(exec->catalog_owner) ||
           txn_wire_has_input(exec->txn_wire);
}

bool exec_needs_turn_soon(const struct exec *exec)
{
    return !list_is_empty(&exec->queues.next_turn) ||
           coordinators_have_delays(exec->coordinators) || paging_has_delays(exec);
}

bool exec_wants_flush(const struct exec *exec)
{
    return exec->tasks->wants_flush;
}

bool exec_needs_store_worker(const struct exec *exec)
{
    return splitter_needs_store_worker(exec->splitter);
}

void exec_release_held_requests(struct exec *exec)
{
    chains_end_due(exec->chains, UINT64_MAX);
    coordinators_end_chains(exec->coordinators, UINT64_MAX);
}

/* Called before the process ends. If it returns true, all accepted changes are in the row
 * buffer. */
bool exec_is_idle(const struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        const struct exec_shard *es = &exec->shards[id];
        bool is_applied =
            !exec_leads(es) || shard_applied_index(es->shard) == shard_last_index(es->shard);
        if (es->holder != NULL && es->holder->request->result.is_poison)
            continue; /* This request may never end. */
        if (es->holder != NULL || loader_has_loads(es) || es->cache->is_open || !is_applied)
            return false;
    }
    return list_is_empty(&exec->queues.ready) && list_is_empty(&exec->queues.finished) &&
           exec->queues.held_count == 0 && !coordinators_are_voting(exec->coordinators);
}
