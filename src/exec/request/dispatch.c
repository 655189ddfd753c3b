#include "exec/request/dispatch.h"

#include "base/os/crash.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "data/keyspace/cache_pages.h"
#include "exec/background/background.h"
#include "exec/background/budget.h"
#include "exec/background/element_expiry.h"
#include "exec/background/expiry.h"
#include "exec/background/own_request.h"
#include "exec/background/replica_reads.h"
#include "exec/background/service_job.h"
#include "exec/load/batch_preload.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/participant/chains.h"
#include "exec/participant/participants.h"
#include "exec/participant/remote_waiters.h"
#include "exec/participant/step.h"
#include "exec/replica/freshness.h"
#include "exec/request/admit.h"
#include "exec/request/multi.h"
#include "exec/request/once.h"
#include "exec/request/over_shards.h"
#include "exec/request/prepare.h"
#include "exec/request/route.h"
#include "exec/state/block.h"
#include "exec/state/call_counts.h"
#include "exec/state/effects.h"
#include "exec/state/gate.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/poison.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"
#include "exec/task/undo.h"
#include "exec/txn/wire.h"
#include "router/forward/report.h"

/* ---- requests on fibers ---- */

static void execute_on_fiber(struct task *task)
{
    struct once_reply once;
    once_begin(&once, task->request, &task->call);
    size_t reply_begin = task->call.reply.out->size;
    multi_report_script(task);
    if (task->request->queue != NULL) {
        struct deferred_commands deferred = {0};
        multi_run(task, &deferred);
        local_commands_end_deferred(task, &deferred);
    } else {
        call_run(&task->call);
    }
    /* A page fault may fail after a part of the changes. */
    if (task->call.fails_task && task->call.changes > 0)
        undo_fail_task_with_reply(task, reply_begin);
    (void)task_wait_if_large(task, TASK_KEEPS_NOTHING);
    undo_or_keep_changes(task, reply_begin);
    once_end(&once, task->shard, task->request, &task->call);
}

/* `shard` has the keys of the request. NULL: the task uses all shards of its route. */
static enum exec_result begin_task(struct exec *exec, struct request *request, enum route_kind kind,
                                   struct exec_shard *shard)
{
    ASSERT(shard == NULL || kind != ROUTE_NONE);
    struct task *task = task_new(exec, request, shard, kind == ROUTE_ALL, execute_on_fiber);
    if (shard != NULL)
        prepare_call_in_shard(shard, &task->call, request);
    else
        prepare_call_without_shard(exec, &task->call, request, exec_read_time_us(&exec->shards[0]));
    return task_resume(task);
}

/* Each task that deletes expired elements wakes the queue of the shard. */
static enum exec_result begin_task_on_shard(struct exec_shard *es, struct request *request)
{
    if (!request->wait.reads_replica && element_expiry_is_awaited(es, request))
        return schedule_in_shard_queue(es, request);
    return begin_task(es->exec, request, ROUTE_ONE, es);
}

/* ---- commands that run without a fiber ---- */

/* If a key has already turned out to be unreadable, admission refuses the request. */
static enum exec_result wait_for_keys(struct exec *exec, struct request *request)
{
    if (request->wait.loads_left > 0)
        return schedule_after_loads(request);
    ASSERT(request->wait.has_load_failed || request->wait.loads_in_task);
    schedule_ready(exec, request);
    return EXEC_WAITING;
}

static enum exec_result wait_for_key_change(struct exec_shard *es, struct request *request,
                                            const struct call *c)
{
    ASSERT(c->block.is_blocked && request->queue == NULL);
    if (!c->is_replica)
        return block_request(es, request, c);
    /* Only the leader can wake a request that waits for a key, so the request is redirected. The
     * leader may have newer entries, which a new state does not consider. */
    if (c->block.has_new_state)
        buf_free(&request->block_state);
    request->wait.needs_leader = true;
    schedule_ready(es->exec, request);
    return EXEC_WAITING;
}

/* Starts a long command again, which then moves to a helper thread (lend.h). Before such a command
 * reads a replica, all waiting entries must be applied, as for each task (replica.c). */
static enum exec_result run_on_fiber(struct exec_shard *es, struct request *request)
{
    ASSERT(es->holder == NULL);
    if (request->wait.reads_replica && freshness_of(es)->has_deferred)
        return schedule_in_shard_queue(es, request);
    return begin_task_on_shard(es, request);
}

static enum exec_result run_without_fiber(struct exec_shard *es, struct request *request)
{
    ASSERT(es->holder == NULL || NODE_MUTANT(holder_is_ignored));
    ASSERT(request->queue == NULL && request->wait.task == NULL);
    struct exec *exec = es->exec;
    struct call c;
    prepare_call_in_shard(es, &c, request);
    loader_begin_command(exec->loader, request);
    if (!c.shard.keyspace->is_complete && !prepare_keys_of_call(es, &c, request))
        return wait_for_keys(exec, request);
    open_entry_begin(es);
    struct once_reply once;
    once_begin(&once, request, &c);
    call_run(&c);
    if (exec->loader->replaced_key.data != NULL)
        loader_drop_replaced_key(es, c.shard.keyspace);
    once_end(&once, es, request, &c);
    if (c.needs_fiber) {
        counters_add_expired(exec, c.counts); /* The next start repeats the hits and misses. */
        request->wait.sent_miss_count = call_count_sent_misses(&c);
        return run_on_fiber(es, request);
    }
    counters_add_call(exec, request, &c);
    if (c.changes > 0 && (request->command->runs & RUN_CHANGES_CATALOG) == 0)
        exec->counters.changes += c.changes;
    if (c.block.is_blocked)
        return wait_for_key_change(es, request, &c);
    if (call_starts_again(&c)) {
        request->wait.sent_miss_count = call_count_sent_misses(&c);
        return schedule_after_pages(request, c.random);
    }
    if (exec->loader->has_read_now)
        loader_drop_key_read_now(es, &c);
    request_note_call(request, &c);
    effects_record(es, request, c.shard.gate, (struct effect_facts){0});
    open_entry_close_if_full(es);
    ASSERT(c.shard.gate == 0 || (exec_leads(es) && c.shard.gate <= es->cache->open_index));
    return gate_complete_at(es, request, c.shard.gate);
}

/* ---- starting and continuing requests ---- */

static enum exec_result run_on_one_shard(struct exec_shard *es, struct request *request)
{
    if (cache_has_frozen_value(es->cache) && paging_would_disturb_conversion(es, request)) {
        loader_join(loader_await_conversion(es), request);
        return schedule_after_loads(request);
    }
    if (request->wait.block.is_waiting)
        block_check_state(es, request);
    if (request->origin != NULL)
        effects_begin_request(es, request);
    background_note_uses(es);
    if (request->wait.reads_replica)
        replica_reads_sample(es, request);
    if ((request->argc > BATCH_PRELOAD_KEYS_MIN || request->queue != NULL) &&
        !prepare_many_keys(es, request))
        return EXEC_WAITING;
    if (!prepare_needs_fiber(request))
        return run_without_fiber(es, request);
    if (!prepare_read_needs_fiber(request) && !prepare_keys_of_request(es, request))
        return schedule_after_loads(request);
    return begin_task_on_shard(es, request);
}

static enum exec_result complete_with_error(struct exec *exec, struct request *request,
                                            const struct admission *refusal)
{
    reply_error(&request->reply, "%s%s", refusal->error_prefix, refusal->error);
    request->result.has_failed = true;
    return gate_complete_request(exec, request, 0);
}

static enum exec_result run_with_keys(struct exec_shard *es, struct request *request,
                                      enum route_kind kind)
{
    return kind == ROUTE_ONE ? run_on_one_shard(es, request) : over_shards_begin(es, request);
}

/* Executes a request of ONCE, unless an earlier request with the same token was executed. A repeat
 * gets the stored reply even if writes are refused: the error would say that it had no effect. */
static enum exec_result run_request_with_token(struct request *request, enum route_kind kind,
                                               const struct admission *admission)
{
    struct exec_shard *es = admission->shard;
    uint64_t index;
    switch (once_check_token(es, request, &index)) {
    case ONCE_NEW:
        return admission->verdict == ADMIT_RUN ? run_with_keys(es, request, kind)
                                               : complete_with_error(es->exec, request, admission);
    case ONCE_REPEATED:
        /* The stored reply may show any shard that the first execution has read. */
        if (request->origin != NULL && (kind == ROUTE_SEVERAL || request_runs_scripts(request)))
            report_omit_positions(request->origin->report);
        return gate_complete_at(es, request, index);
    case ONCE_LOADING:
        return schedule_after_loads(request);
    case ONCE_ACTIVE:
        return schedule_in_shard_queue(es, request);
    }
    UNREACHABLE();
}

static enum exec_result run_admitted_request(struct exec *exec, struct request *request,
                                             enum route_kind kind,
                                             const struct admission *admission)
{
    struct exec_shard *es = admission->shard;
    ASSERT(kind != ROUTE_CROSS_SLOT && (kind != ROUTE_ONE || es != NULL));
    if (kind != ROUTE_ONE && kind != ROUTE_SEVERAL)
        return begin_task(exec, request, kind, es);
    if (request->step != NULL)
        return step_start_task(es, request);
    return request->token != NULL ? run_request_with_token(request, kind, admission)
                                  : run_with_keys(es, request, kind);
}

/* Returns the next blocked request whose key has changed, or NULL. Wakes the remote waiters that
 * are before it. */
static struct request *next_woken_request(struct exec_shard *es)
{
    struct request *request = NULL;
    struct waiter *waiter;
    struct awaited awaited;
    while (request == NULL && (waiter = waiters_take_woken(es->waiters, &awaited)) != NULL) {
        if (waiter->is_remote)
            remote_waiter_wake(waiter, &awaited);
        else
            request = block_take_woken(es, waiter, &awaited);
    }
    return request;
}

/* Runs the requests that waited for a key which has changed. They run before any new request of the
 * shard, so that no new request takes the data first. */
static void run_woken_requests(struct exec_shard *es)
{
    ASSERT(es->exec->env.context == NULL);
    struct exec *exec = es->exec;
    struct request *request;
    if (!block_begin_serving_woken(es))
        return;
    while (es->holder == NULL && (request = next_woken_request(es)) != NULL) {
        enum exec_result result = dispatch_start_or_resume(exec, request);
        exec_add_busy_time(exec, request);
        if (result == EXEC_DONE)
            schedule_finished(exec, request);
    }
    block_end_serving_woken(es);
}

/* A script of one shard is a transaction if it has met a key of another shard or a locked one. */
static struct route choose_route(const struct exec *exec, const struct request *request)
{
    struct route route = route_of_request(exec, request);
    if (exec->shard_count > 1 && route.kind == ROUTE_ONE &&
        (request->wait.needs_coordinator || request->wait.txn != NULL ||
         over_shards_is_expected(exec, request)))
        route.kind = ROUTE_SEVERAL;
    return route;
}

static enum exec_result start_request(struct exec *exec, struct request *request)
{
    ASSERT(exec->env.context == NULL);
    if (request->wait.batch_preload != NULL && batch_preload_may_continue(request) &&
        batch_preload_continue(request))
        return EXEC_WAITING;
    struct route route = choose_route(exec, request);
    if (route.kind == ROUTE_ONE || route.kind == ROUTE_SEVERAL)
        exec_activate(&exec->shards[route.shard]);
    if (route.kind == ROUTE_ONE && waiters_has_woken(exec->shards[route.shard].waiters))
        run_woken_requests(&exec->shards[route.shard]);
    enum exec_result result;
    if (request->step != NULL && !step_take_locks(request, &result))
        return result;
    struct admission admission = admit_request(exec, request, route);
    switch (admission.verdict) {
    case ADMIT_RUN:
        return run_admitted_request(exec, request, route.kind, &admission);
    case ADMIT_QUEUE:
        return schedule_in_shard_queue(admission.shard, request);
    case ADMIT_LOCKS:
        return locking_wait(request->wait.lock_user, request);
    case ADMIT_REFUSE:
        if (request->token != NULL && admission.shard != NULL &&
            !NODE_MUTANT(full_shards_refuse_repeats))
            return run_request_with_token(request, route.kind, &admission);
        return complete_with_error(exec, request, &admission);
    case ADMIT_REDIRECT:
        break;
    }
    return gate_complete_request(exec, request, 0);
}

/* Ends a request that was cancelled during its task, and would now wait for a key or for pages. It
 * would otherwise take an element or a message for a client that no longer exists. */
static enum exec_result end_cancelled_request(struct exec *exec, struct request *request)
{
    bool is_dropped = dispatch_cancel(exec, request);
    ASSERT(is_dropped);
    block_fail_request(request, "UNBLOCKED The client has disconnected");
    return EXEC_DONE;
}

/* While another task has lent the shard, a lost leadership aborts no task yet. A coordinator needs
 * no objects, so it could continue as if this node still led its first shard (L9). */
static bool awaits_abort(const struct task *task)
{
    return task_txn(task) != NULL && !task->is_aborted && task->shard->holder != task &&
           exec_has_unprocessed_loss(task->shard);
}

/* Under many page faults, a task holds the shard at the end of each turn. So the background work
 * that needs the shard is also done between two such runs. */
static enum exec_result resume_task(struct task *task)
{
    struct exec_shard *es = task->shard;
    struct exec *exec = task->exec;
    struct request *request = task->request;
    if (task_awaits_transfer(task) || awaits_abort(task)) {
        schedule_next_turn(exec, request);
        return schedule_wait_in_task(request);
    }
    bool is_cancelled = task->is_cancelled;
    enum exec_result result = task_resume(task);
    if (is_cancelled && result == EXEC_WAITING && request->wait.task == NULL)
        result = end_cancelled_request(exec, request);
    if (es != NULL && es->holder == NULL && exec_leads(es)) {
        participants_use_free_shards(exec->participants);
        budget_page_out_postponed(es);
        paging_continue_conversion(es);
    }
    return result;
}

enum exec_result dispatch_start_or_resume(struct exec *exec, struct request *request)
{
    ASSERT(list_is_empty(&request->wait.link));
    struct task *task = request->wait.task;
    const void *subject = crash_swap_subject(request);
    struct request *outer = poison_begin_step(&exec->tasks->poison, request);
    enum exec_result result = task != NULL ? resume_task(task) : start_request(exec, request);
    poison_end_step(&exec->tasks->poison, outer);
    (void)crash_swap_subject(subject);
    ASSERT((result == EXEC_DONE) == (request->wait.stage == STAGE_NEW));
    if (result == EXEC_DONE)
        block_leave_keys(exec, request);
    if (result == EXEC_DONE && request->wait.lock_user != NULL)
        locking_leave(request);
    if (result == EXEC_DONE && request->wait.large.has_begun)
        large_requests_end(exec, request);
    if (result == EXEC_DONE && request->wait.batch_preload != NULL)
        batch_preload_free(request);
    /* The objects that the request has loaded may now be paged out, unless it waits for more loads.
     * A blocked request may wait for ever. */
    bool needs_no_loads =
        result == EXEC_DONE || request->wait.stage == STAGE_BLOCKED ||
        (request->wait.stage == STAGE_QUEUED && !batch_preload_keeps_objects(request));
    if (request->wait.stage == STAGE_BLOCKED) {
        request->wait.eviction_since_us = request->wait.conversion_since_us = 0;
        request->wait.loads_in_task = false;
    }
    if (needs_no_loads && !list_is_empty(&request->wait.loads))
        loader_leave(request);
    if (request->wait.txn != NULL)
        return over_shards_continue(request, result);
    if (result == EXEC_DONE && exec->shard_count > 1 && request->result.changes > 0)
        return over_shards_await_woken(exec, request);
    return result;
}

/* Executes a new request. For a command such as GET or SET, this function usually calls only
 * route_of_request, admit_request, prepare_call_in_shard, call_run and gate_complete_request. */
enum exec_result dispatch_request(struct exec *exec, struct request *request)
{
    ASSERT(request->argc > 0 && request->reply.out != NULL);
    request_begin(request);
    if (NODE_MUTANT(blocked_reads_begin_again))
        buf_free(&request->block_state);
    return dispatch_start_or_resume(exec, request);
}

/* Returns the next request of exec->queues.finished, or NULL. First runs requests that waited for a
 * key which has changed, because there may be no other request for their shard in this turn. */
static struct request *next_finished_request(struct exec *exec)
{
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (!list_is_empty(&exec->queues.finished))
            break;
        if (waiters_has_woken(es->waiters))
            run_woken_requests(es);
    }
    chains_continue(exec->chains);
    if (list_is_empty(&exec->queues.finished))
        return NULL;
    struct request *request = CONTAINER_OF(exec->queues.finished.next, struct request, wait.link);
    ASSERT(request->wait.task == NULL && request->wait.stage == STAGE_NEW);
    list_remove(&request->wait.link);
    if (request->wait.txn != NULL) /* CLIENT UNBLOCK has ended the request. */
        (void)over_shards_continue(request, EXEC_DONE);
    return request;
}

/* The messages of transactions make requests ready, and these send further messages. So a
 * transaction whose leaders are on this node needs a new turn only to wait for a log entry. */
static bool has_ready_request(struct exec *exec)
{
    if (list_is_empty(&exec->queues.ready) && txn_wire_has_input(exec->txn_wire))
        txn_wire_deliver(exec->txn_wire);
    return !list_is_empty(&exec->queues.ready);
}

/* Returns a finished request. If there is none, continues the requests whose wait has ended, in the
 * order in which they became ready, until one of them finishes. */
static struct request *continue_until_finished(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    struct request *finished = next_finished_request(exec);
    if (finished != NULL)
        return finished;
    while (has_ready_request(exec)) {
        struct request *request = CONTAINER_OF(exec->queues.ready.next, struct request, wait.link);
        ASSERT(request->wait.stage == STAGE_READY);
        list_remove(&request->wait.link);
        enum exec_result result = dispatch_start_or_resume(exec, request);
        exec_add_busy_time(exec, request);
        if (result == EXEC_DONE)
            return request;
    }
    return next_finished_request(exec);
}

/* Returns false if a client waits for the request. */
static bool end_internal_request(struct exec *exec, struct request *request)
{
    if (request->step == NULL)
        return own_request_end(exec, request);
    step_end(request);
    return true;
}

struct request *dispatch_next_finished(struct exec *exec)
{
    struct request *request;
    do
        request = continue_until_finished(exec);
    while (request != NULL && end_internal_request(exec, request));
    return request;
}

/* Returns whether there was a request, and it is already complete. */
static bool run_own_request(struct exec *exec, struct request *own)
{
    return own != NULL && dispatch_request(exec, own) == EXEC_DONE && own_request_end(exec, own);
}

void dispatch_overdue_expiries(struct exec *exec)
{
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        (void)run_own_request(exec, expiry_begin_overdue_key(es));
    }
}

void dispatch_service_jobs(struct exec *exec)
{
    for (struct service_job *job = service_job_first(exec); job != NULL; job = job->next) {
        while (service_job_is_due(job, exec->now.boot_us) &&
               run_own_request(exec, service_job_continue(job, exec)))
            continue;
    }
}

bool dispatch_cancel(struct exec *exec, struct request *request)
{
    ASSERT(request->wait.task == NULL || !request->wait.task->has_ended);
    if (request->wait.is_held) { /* It has had its effect, so the caller needs its result. */
        schedule_release(exec, request);
        return false;
    }
    if (request->wait.txn != NULL)
        over_shards_cancel(request);
    if (request->wait.task != NULL) {
        /* The client has disconnected. If the task is aborted, its request must not start again,
         * because it might never end. */
        task_note_cancelled(request->wait.task);
        return false;
    }
    if (request->wait.large.has_begun)
        large_requests_end(exec, request);
    block_leave_keys(exec, request);
    locking_leave(request);
    loader_leave(request);
    batch_preload_free(request);
    /* Removed last: if a shard was lent, leaving a load completes other loads, which may make the
     * request ready. */
    list_remove(&request->wait.link);
    /* The caller frees the request. */
    ASSERT(!request->wait.block.is_waiting && list_is_empty(&request->wait.loads));
    return true;
}

/* Resumes the task until it uses no objects any more. It may be suspended again, for instance to
 * load another key, so this is a loop. */
void dispatch_end_aborted_task(struct exec_shard *es)
{
    while (tasks_use_objects(es)) {
        struct request *request = es->holder->request;
        ASSERT(es->holder->is_aborted);
        ASSERT(request->wait.task == es->holder);
        list_remove(&request->wait.link);
        if (dispatch_start_or_resume(es->exec, request) == EXEC_DONE)
            schedule_finished(es->exec, request);
    }
}
