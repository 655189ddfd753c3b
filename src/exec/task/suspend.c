#include "exec/task/suspend.h"

#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "data/keyspace/hot_held.h"
#include "data/keyspace/hot_pages.h"
#include "exec/load/load.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/faults.h"
#include "exec/task/fiber.h"
#include "exec/task/run.h"

bool task_has_changes(const struct run *run)
{
    const struct hot *hot = run->shard->hot;
    /* The ahead ring does not show every change by a new position. If an earlier request has
     * changed a key in the same entry, a second change of the key uses the same position. An
     * edit that a page fault suspends enters the ring only at its end. */
    return run->call.changes > 0 || hot->tail != run->changes_from || hot->map_changed ||
           hot_is_editing(hot);
}

/* Divides the open entry of a run that has changed data, if the entry still has its savepoint. The
 * changes of a step are not in the entry. */
static void divide_entry(struct run *run)
{
    const struct hot *hot = run->shard->hot;
    if (hot_diverts_changes(hot))
        open_entry_close(run->shard);
    if (!hot_has_savepoint(hot))
        return;
    open_entry_propose_earlier_changes(run->shard);
    if (hot_has_changes(hot))
        run->call.shard.gate = hot->open_index;
}

void task_separate_earlier_changes(struct run *run)
{
    ASSERT(run->is_exclusive && run->shard != NULL);
    if (run->is_aborted || run->is_replica)
        return;
    if (task_has_changes(run)) {
        divide_entry(run);
        return;
    }
    open_entry_close(run->shard);
    open_entry_begin(run->shard);
    run->changes_from = run->shard->hot->tail;
}

enum run_wake task_suspend(struct run *run, enum run_keeps keeps)
{
    struct exec *exec = run->exec;
    struct exec_shard *held = run->is_exclusive ? run->shard : NULL;
    ASSERT(exec->env.context == run && !run->has_ended);
    ASSERT(held == NULL || held->holder == run || NODE_MUTANT(holder_is_ignored));
    /* If the run has changed nothing yet, the open entry contains only changes of earlier requests.
     * It is closed, so that their replies need not wait for this run. Otherwise the changes of the
     * run remain in the open entry, because they must all be in one entry. */
    bool is_unchanged = held != NULL && !run->is_aborted && !task_has_changes(run);
    if (is_unchanged)
        open_entry_close(held);
    else if (held != NULL && !run->is_aborted)
        divide_entry(run);
    /* The objects that the command has found may be freed when the entry is applied. */
    call_clear_lookups(&run->call);
    run->keeps_objects = keeps == RUN_KEEPS_OBJECTS;
    exec->counters.suspensions++;
    exec->env.context = NULL;
    fiber_yield(run->fiber);
    exec->env.context = run;
    run->keeps_objects = false;
    ASSERT(held == NULL || held->holder == run || NODE_MUTANT(holder_is_ignored));
    loader_leave(run->request);
    if (run->is_aborted)
        return RUN_ABORTED;
    if (held != NULL)
        open_entry_begin(held);
    else if (run->shard != NULL)
        exec_activate(run->shard);
    if (is_unchanged)
        run->changes_from = held->hot->tail;
    return RUN_WOKEN;
}

enum run_wake task_wait_for_next_turn(struct run *run, enum run_keeps keeps)
{
    ASSERT(run->exec->env.context == run);
    schedule_next_turn(run->exec, run->request);
    return task_suspend(run, keeps);
}

enum run_wake task_wait_for_log(struct run *run)
{
    run->suspicion.awaits_log = true;
    enum run_wake wake = task_wait_for_next_turn(run, RUN_KEEPS_NOTHING);
    run->suspicion.awaits_log = false;
    return wake;
}

enum run_wake task_wait_for_other_shards(struct run *run)
{
    ASSERT(task_txn(run) != NULL);
    run->awaits_shards = true;
    enum run_wake wake = task_suspend(run, RUN_KEEPS_NOTHING);
    run->awaits_shards = false;
    return wake;
}

/* A run that only tried in each turn might never find the shard without a holder. */
enum run_wake task_wait_for_own_shard(struct run *run, bool awaits_holder)
{
    if (awaits_holder)
        schedule_before_queue(run->shard, run->request);
    else
        schedule_next_turn(run->exec, run->request);
    return task_wait_for_other_shards(run);
}

enum run_wake task_wait_for_loads(struct run *run, enum run_keeps keeps)
{
    ASSERT(run->exec->env.context == run);
    ASSERT(run->request->wait.run == run);
    if (list_is_empty(&run->request->wait.loads))
        return RUN_WOKEN;
    enum run_wake wake = task_suspend(run, keeps);
    return request_take_load_failure(run->request) && wake == RUN_WOKEN ? RUN_FAILED : wake;
}

enum run_wake task_load_key_and_wait(struct run *run, struct exec_shard *es,
                                     struct keyspace *keyspace, uint64_t order, struct bytes key,
                                     struct object *object, bool needs_value)
{
    ASSERT(run->exec->env.context == run);
    ASSERT(es != NULL && keyspace != NULL && !run->is_aborted);
    uint64_t errors = run->exec->counters.load_errors;
    struct load *load = loader_load_key(es, keyspace, order, key, object, needs_value);
    if (load == NULL) /* The key was in the row buffer. */
        return run->exec->counters.load_errors == errors ? RUN_WOKEN : RUN_FAILED;
    loader_join(load, run->request);
    return task_wait_for_loads(run, RUN_KEEPS_OBJECTS);
}

enum run_wake task_wait_until_committed(struct run *run)
{
    ASSERT(run->exec->env.context == run);
    struct exec_shard *es = run->shard;
    ASSERT(es != NULL && run->is_exclusive && run->call.changes == 0);
    call_clear_lookups(&run->call);
    open_entry_close(es);
    run->changes_from = es->hot->tail;
    /* The wait for an entry that is not proposed would not end. */
    ASSERT(run->call.shard.gate <= shard_last_index(es->shard));
    while (shard_applied_index(es->shard) < run->call.shard.gate && !es->stall.is_commit) {
        if (task_wait_for_log(run) == RUN_ABORTED)
            return RUN_ABORTED;
    }
    open_entry_begin(es);
    return RUN_WOKEN;
}

/* Returns whether all entries of the run's shards are applied, have left the ahead ring, and all
 * their rows are flushed to LevelDB. */
static bool is_everything_flushed(const struct run *run)
{
    ASSERT(run->is_exclusive); /* Otherwise other requests could add changes all the time. */
    for (uint32_t id = 0; id < run->exec->shard_count; id++) {
        struct exec_shard *es = &run->exec->shards[id];
        if (es->holder != run)
            continue;
        if ((exec_leads(es) && shard_applied_index(es->shard) != shard_last_index(es->shard)) ||
            es->hot->head != es->hot->tail || !shard_is_flushed(es->shard))
            return false;
    }
    return true;
}

enum run_wake task_wait_until_flushed(struct run *run)
{
    enum run_wake wake = RUN_WOKEN;
    run->exec->runs->wants_flush = true;
    while (wake == RUN_WOKEN && !is_everything_flushed(run))
        wake = task_wait_for_log(run);
    run->exec->runs->wants_flush = false;
    return wake;
}

bool task_load_cold_key(struct call *c, uint64_t order, struct bytes key, bool needs_value)
{
    struct run *run = run_of(c);
    /* The keys of a command without a fiber were loaded before it ran. If a key is cold now, its
     * rows could not be read. */
    if (run == NULL || run->shard == NULL) {
        struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
        log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_WARNING,
                          "%s: the command failed because a key could not be read",
                          c->command->name);
        return false;
    }
    ASSERT(c == &run->call && !run->is_aborted);
    struct object *object = table_find(&c->shard.keyspace->table, order, key);
    if (loader_request_index(run->shard, c->shard.keyspace, object) &&
        faults_may_restart_task(run)) {
        loader_join(loader_await_conversion(run->shard), run->request);
        call_fail_pages(c, CALL_PAGES_AWAITED);
        return false;
    }
    enum run_wake wake =
        task_load_key_and_wait(run, run->shard, c->shard.keyspace, order, key, object, needs_value);
    if (wake == RUN_FAILED && run->is_replica)
        task_redirect(run); /* The leader may be able to read the key. */
    return wake == RUN_WOKEN;
}

void task_abort(struct run *run, struct exec_shard *lost)
{
    ASSERT(!run->is_aborted && lost != NULL);
    ASSERT(shard_set_has(&run->shards, lost->id));
    run->is_aborted = true;
    call_abort(&run->call);
    run->lost = lost;
}

void task_redirect(struct run *run)
{
    ASSERT(run->is_replica);
    run->is_redirected = true;
    task_abort(run, run->shard != NULL ? run->shard : &run->exec->shards[0]);
}

void task_note_cancelled(struct run *run)
{
    run->is_cancelled = true;
    task_forbid_restart(run);
}

void task_forbid_restart(struct run *run)
{
    run->is_redirected = true;
}
