#include "exec/run/run.h"

#include <stdio.h>

#include "base/mem.h"
#include "base/mutants.h"
#include "commands/call_run.h"
#include "exec/request/admit.h"
#include "exec/request/once.h"
#include "exec/request/prepare.h"
#include "exec/request/transaction.h"
#include "exec/run/lend.h"
#include "exec/run/suspend.h"
#include "exec/run/undo.h"
#include "exec/state/effects.h"
#include "exec/state/entry.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/leader.h"
#include "exec/state/load.h"
#include "exec/state/queue.h"

/* ---- the shards of a run ---- */

/* Returns the next shard of the run whose id is `id` or larger, or NULL. */
static struct exec_shard *next_shard_of_run(const struct run *run, uint32_t id)
{
    ASSERT(id <= run->exec->shard_count);
    if (run->shard != NULL)
        return id <= run->shard->id ? run->shard : NULL;
    while (id < run->exec->shard_count && !shard_set_has(&run->shards, id))
        id++;
    return id < run->exec->shard_count ? &run->exec->shards[id] : NULL;
}

/* Locks the shards of the run, so that no other request runs on them. No other run has locked them,
 * because admission has checked this in the same turn. */
static void lock_shards(struct run *run, enum route_kind kind)
{
    ASSERT(kind != ROUTE_CROSS_SLOT);
    if (run->shard != NULL)
        shard_set_add(&run->shards, run->shard->id);
    for (uint32_t id = 0; kind == ROUTE_ALL && id < run->exec->shard_count; id++) {
        if (exec_run_includes_shard(run, &run->exec->shards[id]))
            shard_set_add(&run->shards, id);
    }
    for (struct exec_shard *es = next_shard_of_run(run, 0); es != NULL;
         es = next_shard_of_run(run, es->id + 1)) {
        ASSERT(exec_leads(es) != run->is_replica);
        if (!run->is_exclusive)
            continue;
        ASSERT(es->holder == NULL || NODE_MUTANT(holder_is_ignored));
        es->holder = run;
    }
}

static void unlock_shards(struct run *run)
{
    for (struct exec_shard *es = next_shard_of_run(run, 0); es != NULL;
         es = next_shard_of_run(run, es->id + 1)) {
        ASSERT(es->holder == run || !run->is_exclusive || NODE_MUTANT(holder_is_ignored));
        if (es->holder == run)
            es->holder = NULL;
    }
    if (run->exec->spanning == run)
        run->exec->spanning = NULL;
}

/* Unlocks the shards of the run, and admits the requests that have waited for its end. */
static void unlock_shards_and_wake_queues(struct run *run)
{
    ASSERT(run->has_ended);
    struct exec *exec = run->exec;
    bool was_spanning = exec->spanning == run;
    unlock_shards(run);
    for (struct exec_shard *es = next_shard_of_run(run, 0); es != NULL;
         es = next_shard_of_run(run, es->id + 1)) {
        if (es->holder != NULL)
            continue;
        /* If the leadership was lost, hot_drop_unapplied_changes discards the open entry instead.
         */
        if (exec_leads(es))
            exec_close_full_entry(es);
        exec_wake_queued_requests(es);
    }
    /* Other transactions that read several shards wait in the queue of their own shard until this
     * run has ended. */
    for (uint32_t id = 0; was_spanning && id < exec->shard_count; id++)
        exec_wake_queued_requests(&exec->shards[id]);
}

/* ---- ending a run ---- */

static void run_free(struct run *run)
{
    ASSERT(run->shard == NULL || run->shard->holder != run);
    ASSERT(!list_is_empty(&run->link));
    ASSERT(run->exec->spanning != run && run->request->wait.run == run);
    if (run->is_aborted || !run->has_ended)
        buf_free(&run->request->result.unpublished);
    run->request->wait.run = NULL;
    list_remove(&run->link);
    buf_free(&run->undo.error);
    mem_free(run->gates);
    mem_free(run);
}

/* Replaces the reply of an aborted run by a redirect. None of its changes was proposed, so the
 * client can send the request to another node (L8). If the run had effects outside of this cluster,
 * the reply is the error in lost_text. */
static void discard_reply(struct run *run)
{
    struct request *request = run->request;
    ASSERT(run->is_aborted && request->reply.out->size >= run->reply_from);
    ASSERT(run->lost != NULL); /* exec_abort_run has recorded the reason. */
    request->reply.out->size = run->reply_from;
    if (run->call.block.has_new_state)
        buf_free(&request->block_state); /* Another node blocks the request. */
    if (run->lost_text != NULL)
        reply_error(&request->reply, "%s", run->lost_text);
    else
        request->result.redirect = run->shard == NULL ? exec_get_redirect_to_all(run->lost, request)
                                                      : exec_get_leader_redirect(run->lost, -1);
    call_discard_result(&run->call, request->database);
}

/* Starts the request of a replica read again, because a snapshot has replaced the rows, or because
 * this node now leads the shard. This is safe, since the run has changed nothing. */
static enum exec_result restart_request(struct run *run)
{
    struct request *request = run->request;
    ASSERT(run->is_replica && run->call.changes == 0);
    request->reply.out->size = run->reply_from;
    unlock_shards_and_wake_queues(run);
    exec_make_request_ready(run->exec, request);
    run_free(run);
    return EXEC_WAITING;
}

/* Returns the shard whose log gets the effect of a forwarded request, or NULL. The home sends a
 * command for all shards to each of them (request_only_shard(request)). */
static struct exec_shard *shard_of_effect(const struct run *run)
{
    uint32_t only = request_only_shard(run->request);
    return run->shard == NULL && only != SHARD_ALL ? &run->exec->shards[only] : run->shard;
}

static enum exec_result end_run(struct run *run)
{
    ASSERT(run->has_ended);
    struct exec *exec = run->exec;
    struct request *request = run->request;
    ASSERT(request->wait.run == run);
    if (run->call.block.is_blocked && !run->is_aborted)
        exec_redirect_run(run); /* Only the leader can wake a request that waits for a key. */
    if (run->is_aborted && run->is_replica && !run->is_redirected && !request->result.is_culprit)
        return restart_request(run);
    if (!run->is_aborted) {
        exec_add_entry_for_messages(run);
        exec_queue_events_of_run(run);
        request->result.has_published = run->has_published;
    }
    int gate_count = run->is_aborted ? 0 : exec_collect_gates(run);
    if (run->is_aborted)
        discard_reply(run);
    request->result.database = run->call.database;
    request->result.has_failed = run->call.has_failed;
    request->result.is_error_counted = run->call.is_error_counted;
    request->result.is_undone = run->is_aborted ? run->undo.is_killed : exec_run_has_failed(run);
    request->result.changes = run->call.changes;
    exec->counters.changes += run->call.changes;
    struct exec_shard *es = shard_of_effect(run);
    if (!run->is_aborted && !request->result.is_undone && es != NULL)
        exec_record_effect(es, request, run->gates[es->id].index);
    unlock_shards_and_wake_queues(run);
    run_free(run);
    return exec_complete_request(exec, request, gate_count);
}

/* Frees all runs without continuing them. Memory that their functions have allocated is leaked,
 * which does not matter when the process ends. */
void exec_abandon_runs(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        exec_abandon_lend(&exec->shards[id]);
    while (!list_is_empty(&exec->runs)) {
        struct run *run = CONTAINER_OF(exec->runs.next, struct run, link);
        exec_leave_loads(run->request);
        unlock_shards(run);
        list_remove(&run->request->wait.link);
        fiber_abandon(run->fiber);
        run_free(run);
    }
}

/* ---- starting a run ---- */

static void execute_run(void *argument)
{
    struct run *run = argument;
    ASSERT(run->exec->env.context == run && !run->is_aborted);
    struct once_reply once;
    exec_begin_once(&once, run->request, &run->call);
    size_t reply_begin = run->call.reply.out->size;
    exec_report_script(run);
    if (run->request->queue != NULL)
        exec_run_transaction(run);
    else
        call_run(&run->call);
    exec_keep_or_undo_changes(run, reply_begin);
    exec_end_once(&once, run->shard, run->request, &run->call);
    exec_close_entry_of_run(run);
    run->has_ended = true;
}

enum exec_result exec_resume_run(struct run *run)
{
    struct exec *exec = run->exec;
    ASSERT(exec->env.context == NULL && !run->has_ended);
    exec->env.context = run;
    bool is_suspended = fiber_resume(run->fiber);
    exec->env.context = NULL;
    ASSERT(is_suspended != run->has_ended);
    exec_collect_lookups(exec, run->request);
    if (!is_suspended)
        return end_run(run);
    run->request->wait.stage = STAGE_RUNNING;
    if (run->wants_helper)
        exec_lend_shard(run);
    return EXEC_WAITING;
}

bool exec_find_inner_command(const struct request *request, struct queued *inner)
{
    const struct run *run = request->wait.run;
    if (run == NULL || run->call.argv == request->argv)
        return false;
    *inner = (struct queued){run->call.command, run->call.argv, run->call.argc};
    return true;
}

/* Separates the changes of the run from those of earlier requests. A run with one shard notes where
 * its changes begin in the open entry of the shard. */
static void separate_changes_of_run(struct run *run)
{
    ASSERT(!run->has_ended);
    if (run->shard != NULL) {
        const struct request *request = run->request;
        bool can_undo = request->queue != NULL || (request->command->runs & RUN_SCRIPT) != 0;
        /* Without a savepoint the entry cannot be divided if the run is suspended. Earlier writes
         * would then reach the log after later writes to other shards (server/session/order.h). */
        if (!can_undo && run->is_exclusive && run->exec->shard_count > 1)
            exec_close_entry(run->shard);
        exec_open_entry(run->shard);
        run->changes_from = run->shard->hot->tail;
        if (can_undo && !run->is_replica)
            exec_set_savepoint(run);
        return;
    }
    /* Earlier requests must not wait for the changes of this run, so their entries are closed. The
     * run opens new entries when it needs them. */
    for (struct exec_shard *es = next_shard_of_run(run, 0); es != NULL;
         es = next_shard_of_run(run, es->id + 1))
        exec_close_entry(es);
}

enum exec_result exec_begin_run(struct exec *exec, struct request *request, enum route_kind kind,
                                struct exec_shard *shard)
{
    ASSERT(request->wait.run == NULL && (shard == NULL || kind != ROUTE_NONE));
    struct run *run = mem_zero(sizeof(*run));
    run->exec = exec;
    run->request = request;
    run->shard = shard;
    run->is_exclusive = (request->command->runs & RUN_INTERLEAVED) == 0;
    ASSERT(run->is_exclusive || request->queue == NULL); /* A transaction is atomic. */
    run->is_replica = request->wait.reads_replica;
    run->covers_replicas = run->is_replica && exec_leads_no_shard(exec);
    /* A request that writes has already passed this check at admission. */
    run->write_check_done = exec_has_write_command(request);
    if (run->write_check_done && shard != NULL && exec_lacks_replicas(shard))
        (void)snprintf(run->refusal, sizeof(run->refusal), EXEC_NO_REPLICAS); /* ONCE EVAL */
    run->reply_from = request->reply.out->size;
    run->gates = mem_zero(exec->shard_count * sizeof(*run->gates));
    if (shard != NULL)
        exec_prepare_call(shard, &run->call, request);
    else
        exec_prepare_call_without_shard(exec, &run->call, request,
                                        exec_read_time_us(&exec->shards[0]));
    lock_shards(run, kind);
    separate_changes_of_run(run);
    ASSERT(exec->spanning == NULL || !exec_request_spans_shards(exec, request));
    if (exec_request_spans_shards(exec, request))
        exec->spanning = run;
    list_init(&run->link);
    list_push_back(&exec->runs, &run->link);
    run->has_scripts = exec_request_runs_scripts(request);
    run->fiber = fiber_new(run->has_scripts ? exec->script_fibers : exec->fibers, execute_run, run);
    request->wait.run = run;
    return exec_resume_run(run);
}
