#include "exec/task/run.h"

#include <stdio.h>

#include "base/util/mem.h"
#include "commands/core/call_run.h"
#include "commands/lua/engine.h"
#include "exec/catalog/following.h"
#include "exec/load/bulk_load.h"
#include "exec/load/load.h"
#include "exec/state/call_counts.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/leader.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/fiber.h"
#include "exec/task/lend.h"
#include "exec/task/offload.h"
#include "exec/task/outcome.h"
#include "exec/task/reports.h"
#include "exec/task/shards.h"
#include "exec/task/suspend.h"
#include "exec/task/undo.h"

struct runs *runs_new(void)
{
    struct runs *runs = mem_zero(sizeof(*runs));
    list_init(&runs->all);
    list_init(&runs->offloads);
    runs->fibers = fiber_pool_new(FIBER_STACK_SIZE);
    runs->script_fibers = fiber_pool_new(SCRIPT_STACK_SIZE);
    return runs;
}

void tasks_free(struct exec *exec)
{
    struct runs *runs = exec->runs;
    ASSERT(list_is_empty(&runs->all));
    offload_free_all(exec);
    fiber_pool_free(runs->fibers);
    fiber_pool_free(runs->script_fibers);
    mem_free(runs);
}

/* ---- ending a run ---- */

static void run_free(struct run *run)
{
    ASSERT(run->shard == NULL || run->shard->holder != run);
    ASSERT(!list_is_empty(&run->link));
    ASSERT(run->request->wait.run == run);
    if (run->is_aborted || !run->has_ended)
        events_drop_held(run->request);
    run->request->wait.run = NULL;
    list_remove(&run->link);
    buf_free(&run->undo.error);
    reports_drop_held(run);
    mem_free(run);
}

/* Replaces the reply of an aborted run by a redirect. None of its changes was proposed, so the
 * client can send the request to another node (L8). If the run had effects outside of this cluster,
 * the reply is the error in lost_text. */
static void discard_reply(struct run *run)
{
    struct request *request = run->request;
    ASSERT(run->is_aborted && request->reply.out->size >= request->wait.reply_from);
    ASSERT(run->lost != NULL); /* task_abort has recorded the reason. */
    request->reply.out->size = request->wait.reply_from;
    if (run->call.block.has_new_state)
        buf_free(&request->block_state); /* Another node blocks the request. */
    if (run->lost_text != NULL)
        reply_error(&request->reply, "%s", run->lost_text);
    else
        request_redirect(request, run->shard == NULL
                                      ? leader_get_redirect_to_all(run->lost, request)
                                      : leader_get_redirect(run->lost, -1));
    call_discard_result(&run->call, request->database);
}

/* Starts the request of a replica read again, because a snapshot has replaced the rows, or because
 * this node now leads the shard. The same for undo_start_task_again. This is safe, since the run
 * has changed nothing, or is undone. */
static enum exec_result restart_request(struct run *run)
{
    struct request *request = run->request;
    ASSERT((run->is_replica || run->undo.starts_again) && run->call.changes == 0);
    request->reply.out->size = request->wait.reply_from;
    task_unlock_shards_and_wake_queues(run);
    schedule_ready(run->exec, request);
    run_free(run);
    return EXEC_WAITING;
}

/* Ends a run that has changed nothing, and whose command starts again after its loads. */
static enum exec_result wait_for_pages(struct run *run)
{
    struct request *request = run->request;
    uint64_t random = run->call.random;
    ASSERT(run->call.changes == 0 && !run->is_aborted);
    events_drop_held(request);
    task_unlock_shards_and_wake_queues(run);
    run_free(run);
    return schedule_after_pages(request, random);
}

/* Ends a run whose command waits for a key. Its changes remain, as without a fiber. */
static enum exec_result wait_for_key_change(struct run *run)
{
    (void)outcome_collect(run);
    run->exec->counters.changes += run->call.changes;
    enum exec_result result = block_request(run->shard, run->request, &run->call);
    task_unlock_shards_and_wake_queues(run);
    run_free(run);
    return result;
}

static enum exec_result end_run(struct run *run)
{
    ASSERT(run->has_ended);
    struct exec *exec = run->exec;
    struct request *request = run->request;
    ASSERT(request->wait.run == run);
    if (call_awaits_pages(&run->call))
        return wait_for_pages(run);
    if (run->undo.starts_again && !run->is_aborted)
        return restart_request(run);
    if (run->call.block.is_blocked && !run->is_aborted && !run->is_replica)
        return wait_for_key_change(run);
    if (run->call.block.is_blocked && !run->is_aborted)
        task_redirect(run); /* Only the leader can wake a request that waits for a key. */
    if (run->is_aborted && run->is_replica && !run->is_redirected && !request->result.is_culprit)
        return restart_request(run);
    int gate_count = run->is_aborted ? 0 : outcome_collect(run);
    if (run->is_aborted)
        discard_reply(run);
    request_note_call(request, &run->call);
    request->result.has_published = run->has_published && !run->is_aborted;
    request->result.is_undone = run->is_aborted ? run->undo.is_killed : task_has_failed(run);
    /* The caller keeps each request with a gate, to execute it again if the entry is lost. */
    ASSERT(gate_count == 0 || !request->result.is_undone);
    exec->counters.changes += run->call.changes;
    if (!run->is_aborted && !request->result.is_undone)
        outcome_record_final_effect(run);
    task_unlock_shards_and_wake_queues(run);
    run_free(run);
    return gate_complete_request(exec, request, gate_count);
}

/* Frees all runs without continuing them. Memory that their functions have allocated is leaked,
 * which does not matter when the process ends. */
void tasks_abandon(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        lend_abandon(&exec->shards[id]);
    while (!list_is_empty(&exec->runs->all)) {
        struct run *run = CONTAINER_OF(exec->runs->all.next, struct run, link);
        loader_leave(run->request);
        bulk_load_free(run->request);
        block_leave_keys(exec, run->request); /* The run may belong to a woken request. */
        task_unlock_shards(run);
        list_remove(&run->request->wait.link);
        fiber_abandon(run->fiber);
        run_free(run);
    }
}

/* ---- starting a run ---- */

static void run_fiber(void *argument)
{
    struct run *run = argument;
    ASSERT(run->exec->env.context == run && !run->is_aborted);
    run->execute(run);
    if (run->reports.size > 0 && !run->undo.starts_again && !run->is_aborted)
        reports_send_held(run);
    lend_close_entry(run);
    run->has_ended = true;
}

enum exec_result task_resume(struct run *run)
{
    struct exec *exec = run->exec;
    ASSERT(exec->env.context == NULL && !run->has_ended);
    exec->env.context = run;
    bool is_suspended = fiber_resume(run->fiber);
    exec->env.context = NULL;
    ASSERT(is_suspended != run->has_ended);
    if (is_suspended ? !run->undo.may_start_again : !run->undo.starts_again)
        counters_add_call(exec, run->request, &run->call);
    if (!is_suspended)
        return end_run(run);
    enum exec_result result = schedule_wait_in_task(run->request);
    if (run->wants_helper)
        lend_continue_on_helper(run);
    return result;
}

bool task_find_inner_command(const struct request *request, struct queued *inner)
{
    const struct run *run = request->wait.run;
    if (run == NULL || run->call.argv == request->argv)
        return false;
    *inner = (struct queued){run->call.command, run->call.argv, run->call.argc};
    return true;
}

/* Returns whether the run may fail after a part of its changes. A single command does this only
 * after a page fault, which cannot happen in the memory-only mode. */
static bool may_need_undo(const struct run *run)
{
    const struct request *request = run->request;
    uint32_t runs = request->command->runs;
    if (request->queue != NULL || (runs & RUN_SCRIPT) != 0)
        return true;
    return run->is_exclusive && !run->exec->is_memory_only &&
           (runs & (RUN_ALL_SHARDS | RUN_CHANGES_RECORDS)) == 0;
}

/* Separates the changes of the run from those of earlier requests. A run with one shard notes where
 * its changes begin in the open entry of the shard. */
static void separate_changes_of_run(struct run *run)
{
    ASSERT(!run->has_ended);
    if (run->request->step != NULL) { /* Its part holds the changes. */
        run->changes_from = run->shard->hot->tail;
        return;
    }
    if (run->shard != NULL) {
        bool can_undo = may_need_undo(run);
        /* Without a savepoint the entry cannot be divided if the run is suspended. Earlier writes
         * would then reach the log after later writes to other shards (server/request/order.h). */
        if (!can_undo && run->is_exclusive && run->exec->shard_count > 1)
            open_entry_close(run->shard);
        open_entry_begin(run->shard);
        run->changes_from = run->shard->hot->tail;
        if (can_undo && !run->is_replica)
            undo_set_savepoint(run);
        return;
    }
    /* Earlier requests must not wait for the changes of this run, so their entries are closed. The
     * run opens new entries when it needs them. */
    for (struct exec_shard *es = task_next_shard(run, 0); es != NULL;
         es = task_next_shard(run, es->id + 1))
        open_entry_close(es);
}

/* Scripts and actions of services find further keys while they run. Services that are spread need
 * transactions even with cluster-enabled yes. */
static bool may_need_coordinator(const struct run *run)
{
    const struct exec *exec = run->exec;
    const struct request *request = run->request;
    if (exec->shard_count == 1 || request->step != NULL ||
        (request->command->runs & RUN_INTERNAL) != 0)
        return false;
    if (request_uses_services(request) && slot_spreads_services(exec->slot_map->rules))
        return true;
    return exec_has_transactions(exec) && (run->has_scripts || request_uses_services(request));
}

struct run *task_new(struct exec *exec, struct request *request, struct exec_shard *shard,
                     bool uses_all_shards, void (*execute)(struct run *run))
{
    ASSERT(request->wait.run == NULL);
    struct run *run = mem_zero(sizeof(*run) + exec->shard_count * sizeof(*run->gates));
    run->exec = exec;
    run->request = request;
    run->shard = shard;
    run->execute = execute;
    bool coordinates = request->wait.txn != NULL;
    run->is_exclusive = !coordinates && (request->command->runs & RUN_INTERLEAVED) == 0;
    ASSERT(run->is_exclusive || coordinates || request->queue == NULL); /* EXEC is atomic. */
    run->is_replica = request->wait.reads_replica;
    run->covers_replicas = run->is_replica && leader_of_no_shard(exec);
    /* A request that writes has already passed this check at admission. */
    run->write_check_done = request_has_write_command(request);
    if (run->write_check_done && shard != NULL && leader_lacks_replicas(shard))
        (void)snprintf(run->refusal, sizeof(run->refusal), EXEC_NO_REPLICAS); /* ONCE EVAL */
    task_lock_shards(run, uses_all_shards);
    if (!coordinates)
        separate_changes_of_run(run);
    list_init(&run->link);
    list_push_back(&exec->runs->all, &run->link);
    run->has_scripts = request_runs_scripts(request);
    run->undo.may_start_again = coordinates || may_need_coordinator(run);
    run->fiber = fiber_new(run->has_scripts ? exec->runs->script_fibers : exec->runs->fibers,
                           run_fiber, run);
    request->wait.run = run;
    return run;
}

void task_note_decision(struct run *run)
{
    ASSERT(task_txn(run) != NULL && run->shard->hot->is_open);
    run->has_decision = true;
    run->call.shard.gate = run->shard->hot->open_index;
}

/* ---- scripts ---- */

/* Returns the error for a write of a script, or NULL if the script may write. The result is the
 * same for all writes of a run. Disk space may run out, or become free, while the run is suspended,
 * but a log entry must not contain only half of a script's writes. */
const char *task_script_write_error(struct run *run)
{
    ASSERT(run->has_scripts && !run->is_aborted);
    if (following_is_on(run->shard))
        return command_is_upstream_batch(run->request->command) ? NULL : EXEC_READ_ONLY;
    const char *refusal = run->exec->refusal.error;
    if (!run->write_check_done && refusal == NULL && leader_lacks_replicas(run->shard))
        refusal = EXEC_NO_REPLICAS;
    if (!run->write_check_done && refusal != NULL)
        (void)snprintf(run->refusal, sizeof(run->refusal), "%s", refusal);
    run->write_check_done = true;
    return run->refusal[0] != 0 ? run->refusal : NULL;
}

void task_refuse_waiting_requests(struct run *run, const char *busy_error)
{
    run->busy_error = busy_error;
    schedule_wake_shard_queue(run->shard); /* Admission refuses them now. */
}

void task_note_killed_script(struct run *run, const char *error)
{
    run->undo.is_killed = true;
    run->busy_error = NULL; /* New requests wait for the end of the run. */
    run->lost_text = error;
    task_forbid_restart(run);
}
