#include "exec/task/suspend.h"

#include "base/os/fiber.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "data/keyspace/cache_held.h"
#include "data/keyspace/cache_pages.h"
#include "exec/load/batch_preload.h"
#include "exec/load/load.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/faults.h"
#include "exec/task/task.h"

bool task_has_changes(const struct task *task)
{
    const struct object_cache *cache = task->shard->cache;
    /* The ring of unapplied changes does not show every change by a new position. If an earlier
     * request has changed a key in the same entry, a second change of the key uses the same
     * position. An edit that a page fault suspends enters the ring only at its end. */
    return task->call.changes > 0 || cache->tail != task->changes_from || cache->map_changed ||
           cache_is_editing(cache);
}

/* Divides the open entry of a task that has changed data, if the entry still has its savepoint. The
 * changes of a step are not in the entry. */
static void divide_entry(struct task *task)
{
    const struct object_cache *cache = task->shard->cache;
    if (cache_diverts_changes(cache))
        open_entry_close(task->shard);
    if (!cache_has_savepoint(cache))
        return;
    open_entry_propose_earlier_changes(task->shard);
    if (cache_has_changes(cache))
        task->call.shard.gate = cache->open_index;
}

void task_separate_earlier_changes(struct task *task)
{
    ASSERT(task->is_exclusive && task->shard != NULL);
    if (task->is_aborted || task->is_replica)
        return;
    if (task_has_changes(task)) {
        divide_entry(task);
        return;
    }
    open_entry_close(task->shard);
    open_entry_begin(task->shard);
    task->changes_from = task->shard->cache->tail;
}

enum task_wake task_suspend(struct task *task, enum task_keeps keeps)
{
    struct exec *exec = task->exec;
    struct exec_shard *held = task->is_exclusive ? task->shard : NULL;
    ASSERT(exec->env.context == task && !task->has_ended);
    ASSERT(held == NULL || held->holder == task || NODE_MUTANT(holder_is_ignored));
    /* If the task has changed nothing yet, the open entry contains only changes of earlier
     * requests. It is closed, so that their replies need not wait for this task. Otherwise the
     * changes of the task remain in the open entry, because they must all be in one entry. */
    bool is_unchanged = held != NULL && !task->is_aborted && !task_has_changes(task);
    if (is_unchanged)
        open_entry_close(held);
    else if (held != NULL && !task->is_aborted)
        divide_entry(task);
    /* The objects that the command has found may be freed when the entry is applied. */
    call_clear_lookups(&task->call);
    task->keeps_objects = keeps == TASK_KEEPS_OBJECTS;
    exec->counters.suspensions++;
    exec->env.context = NULL;
    fiber_yield(task->fiber);
    exec->env.context = task;
    task->keeps_objects = false;
    ASSERT(held == NULL || held->holder == task || NODE_MUTANT(holder_is_ignored));
    loader_leave(task->request);
    if (task->is_aborted)
        return TASK_ABORTED;
    if (held != NULL)
        open_entry_begin(held);
    else if (task->shard != NULL)
        exec_activate(task->shard);
    if (is_unchanged)
        task->changes_from = held->cache->tail;
    return TASK_WOKEN;
}

enum task_wake task_wait_for_next_turn(struct task *task, enum task_keeps keeps)
{
    ASSERT(task->exec->env.context == task);
    schedule_next_turn(task->exec, task->request);
    return task_suspend(task, keeps);
}

static enum task_wake wait_without_suspicion(struct task *task, enum task_keeps keeps)
{
    task->suspicion.awaits_log = true;
    enum task_wake wake = task_wait_for_next_turn(task, keeps);
    task->suspicion.awaits_log = false;
    return wake;
}

enum task_wake task_wait_for_log(struct task *task)
{
    return wait_without_suspicion(task, TASK_KEEPS_NOTHING);
}

bool task_wait_if_large(struct task *task, enum task_keeps keeps)
{
    bool has_waited = false;
    for (; large_requests_delay_task(task); has_waited = true)
        (void)wait_without_suspicion(task, keeps);
    return has_waited;
}

/* A request that starts again waits in admission, where it holds neither objects nor its shard.
 * Returns whether the task was suspended. */
static bool wait_for_memory(struct task *task, uint64_t size)
{
    bool has_waited = task->request->wait.large.ticket != 0;
    task->memory.command = size > task->memory.command ? size : task->memory.command;
    if (!has_waited && !task->is_replica && large_requests_delay_task(task) &&
        faults_may_restart_task(task)) {
        task->memory.command = 0;
        call_fail_pages(&task->call, CALL_STARTS_AGAIN);
    }
    return task_wait_if_large(task, TASK_KEEPS_OBJECTS);
}

bool task_reserve_memory(struct task *task, uint64_t size)
{
    (void)wait_for_memory(task, size);
    return !task->call.is_aborted;
}

enum task_wake task_wait_for_other_shards(struct task *task)
{
    ASSERT(task_txn(task) != NULL);
    task->awaits_shards = true;
    enum task_wake wake = task_suspend(task, TASK_KEEPS_NOTHING);
    task->awaits_shards = false;
    return wake;
}

/* A task that only tried in each turn might never find the shard without a holder. */
enum task_wake task_wait_for_own_shard(struct task *task, bool awaits_holder)
{
    if (awaits_holder)
        schedule_before_queue(task->shard, task->request);
    else
        schedule_next_turn(task->exec, task->request);
    return task_wait_for_other_shards(task);
}

enum task_wake task_wait_for_loads(struct task *task, enum task_keeps keeps)
{
    ASSERT(task->exec->env.context == task);
    ASSERT(task->request->wait.task == task);
    if (task->request->wait.loads_left == 0) /* Loads from before the task stay in the list. */
        return TASK_WOKEN;
    enum task_wake wake = task_suspend(task, keeps);
    return request_take_load_failure(task->request) && wake == TASK_WOKEN ? TASK_FAILED : wake;
}

enum task_wake task_load_key_and_wait(struct task *task, struct exec_shard *es,
                                      struct keyspace *keyspace, uint64_t order, struct bytes key,
                                      struct object *object, bool needs_value)
{
    ASSERT(task->exec->env.context == task);
    ASSERT(es != NULL && keyspace != NULL && !task->is_aborted);
    uint64_t errors = task->exec->counters.load_errors;
    struct load *load = loader_load_key(es, keyspace, order, key, object, needs_value);
    if (load == NULL) /* The key was in the row buffer. */
        return task->exec->counters.load_errors == errors ? TASK_WOKEN : TASK_FAILED;
    loader_join(load, task->request);
    if (task->request->wait.batch_preload != NULL && task->is_exclusive && es == task->shard)
        batch_preload_read_ahead(task->request);
    return task_wait_for_loads(task, TASK_KEEPS_OBJECTS);
}

enum task_wake task_wait_until_committed(struct task *task)
{
    ASSERT(task->exec->env.context == task);
    struct exec_shard *es = task->shard;
    ASSERT(es != NULL && task->is_exclusive && task->call.changes == 0);
    call_clear_lookups(&task->call);
    open_entry_close(es);
    task->changes_from = es->cache->tail;
    /* The wait for an entry that is not proposed would not end. */
    ASSERT(task->call.shard.gate <= shard_last_index(es->shard));
    while (shard_applied_index(es->shard) < task->call.shard.gate && !es->stall.is_commit) {
        if (task_wait_for_log(task) == TASK_ABORTED)
            return TASK_ABORTED;
    }
    open_entry_begin(es);
    return TASK_WOKEN;
}

/* Returns whether all entries of the task's shards are applied, have left the ring of unapplied
 * changes, and all their rows are flushed to LevelDB. */
static bool is_everything_flushed(const struct task *task)
{
    ASSERT(task->is_exclusive); /* Otherwise other requests could add changes all the time. */
    for (uint32_t id = 0; id < task->exec->shard_count; id++) {
        struct exec_shard *es = &task->exec->shards[id];
        if (es->holder != task)
            continue;
        if ((exec_leads(es) && shard_applied_index(es->shard) != shard_last_index(es->shard)) ||
            es->cache->head != es->cache->tail || !shard_is_flushed(es->shard))
            return false;
    }
    return true;
}

enum task_wake task_wait_until_flushed(struct task *task)
{
    enum task_wake wake = TASK_WOKEN;
    task->exec->tasks->wants_flush = true;
    while (wake == TASK_WOKEN && !is_everything_flushed(task))
        wake = task_wait_for_log(task);
    task->exec->tasks->wants_flush = false;
    return wake;
}

/* Nothing is paged out of the shard during a command, and changed keys stay until the task ends. A
 * request that has loaded little is not the cause of an excess. The commands of an upstream are
 * exempt, as for pages (faults.c). Steps load in many shards at once, faster than these page out
 * other keys, so their sum counts only if it exceeds the memory by itself. */
static bool has_loaded_too_much(const struct task *task)
{
    const struct exec *exec = task->exec;
    uint64_t loaded = task->call.budget.loaded, excess_max = loader_excess_max(exec);
    return exec->loader->is_memory_exceeded && !call_is_from_upstream(&task->call) &&
           (loaded > excess_max ||
            loaded + task->memory.loaded_elsewhere > exec->limits.memory_max + excess_max);
}

bool task_load_cold_key(struct call *c, uint64_t order, struct bytes key, bool needs_value)
{
    struct task *task = task_of(c);
    /* The keys of a command without a fiber were loaded before it ran. If a key is cold now, its
     * rows could not be read. */
    if (task == NULL || task->shard == NULL) {
        struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
        log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_WARNING,
                          "%s: the command failed because a key could not be read",
                          c->command->name);
        return false;
    }
    ASSERT(c == &task->call && !task->is_aborted);
    struct object *object = table_find(&c->shard.keyspace->table, order, key);
    if (loader_request_index(task->shard, c->shard.keyspace, object) &&
        faults_may_restart_task(task)) {
        loader_join(loader_await_conversion(task->shard), task->request);
        call_fail_pages(c, CALL_STARTS_AGAIN);
        return false;
    }
    if (has_loaded_too_much(task)) {
        call_exceed_budget(c);
        return false;
    }
    /* The command may copy the value. After a wait, the caller looks for its key again. */
    if (object != NULL && object->state == OBJECT_HEAD &&
        (wait_for_memory(task, 2 * cache_recorded_size(object)) || c->is_aborted))
        return !c->is_aborted;
    uint64_t before = cache_memory(c->shard.cache);
    enum task_wake wake = task_load_key_and_wait(task, task->shard, c->shard.keyspace, order, key,
                                                 object, needs_value);
    uint64_t after = wake == TASK_WOKEN && task->is_exclusive ? cache_memory(c->shard.cache) : 0;
    c->budget.loaded += after > before ? after - before : 0;
    if (wake == TASK_FAILED && task->is_replica)
        task_redirect(task); /* The leader may be able to read the key. */
    return wake == TASK_WOKEN &&
           (!task->exec->loader->is_memory_exceeded || task_reserve_memory(task, c->budget.loaded));
}

void task_abort(struct task *task, struct exec_shard *lost)
{
    ASSERT(!task->is_aborted && lost != NULL);
    ASSERT(shard_set_has(&task->shards, lost->id));
    task->is_aborted = true;
    call_abort(&task->call);
    task->lost = lost;
}

void task_redirect(struct task *task)
{
    ASSERT(task->is_replica);
    task->is_redirected = true;
    task_abort(task, task->shard != NULL ? task->shard : &task->exec->shards[0]);
}

void task_note_cancelled(struct task *task)
{
    task->is_cancelled = true;
    task_forbid_restart(task);
}

void task_forbid_restart(struct task *task)
{
    task->is_redirected = true;
}
