#include "exec/request/multi.h"

#include "base/resp/resp_reader.h"
#include "commands/core/call_run.h"
#include "exec/request/over_shards.h"
#include "exec/request/watched_keys.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/reports.h"
#include "exec/task/run.h"
#include "exec/task/suspend.h"
#include "exec/task/undo.h"

/* ---- commands inside a run ---- */

/* Reports the command for statistics and SLOWLOG, like a command that a client has sent
 * directly. */
static void report_inner_command(struct run *run, enum inner_report kind,
                                 const struct command *container, size_t reply_begin,
                                 uint64_t busy_us)
{
    ASSERT(reply_begin <= run->call.reply.out->size);
    const struct call *c = &run->call;
    const struct buf *out = c->reply.out;
    bool has_failed = resp_is_error(buf_bytes_from(out, reply_begin));
    struct exec_inner inner = {
        .session = c->session,
        .command = c->command,
        .container = container,
        .argv = c->argv,
        .argc = c->argc,
        .database = c->database,
        .busy_us = busy_us,
        .in_script = c->in_script,
        .has_failed = has_failed,
    };
    if (run->is_exclusive && run->shard != NULL && run->shard->leadership.term != 0) {
        const struct hot *hot = run->shard->hot;
        inner.gate = inner.seen =
            (struct exec_gate){.shard = run->shard->id, .term = run->shard->leadership.term};
        /* An entry without content is never proposed, so nothing may wait for it. */
        inner.gate.index =
            hot->is_open && open_entry_has_content(run->shard, hot) ? hot->open_index : 0;
        inner.seen.index = hot_last_change_index(hot);
    }
    if (has_failed && !c->is_error_counted)
        inner.error = buf_bytes_from(out, reply_begin + 1);
    reports_add(run, kind, &inner);
}

void multi_report_script(struct run *run)
{
    const struct call *c = &run->call;
    if ((c->command->runs & RUN_SCRIPT) == 0)
        return;
    struct exec_inner inner = {.session = c->session,
                               .command = c->command,
                               .argv = c->argv,
                               .argc = c->argc,
                               .database = c->database};
    reports_add(run, INNER_SCRIPT, &inner);
}

bool multi_execute_inner_command(struct run *run)
{
    uint64_t random = prng_next(&run->exec->prng);
    if (task_txn(run) == NULL)
        return call_run_inner(&run->call, random);
    call_begin_inner(&run->call, random);
    over_shards_run_command(run);
    return call_end_inner(&run->call);
}

void multi_run_inner_command(struct run *run, const struct command *container)
{
    struct call *c = &run->call;
    uint64_t before_us = run->request->result.busy_us;
    /* This offset remains valid while the command is suspended; see server/session/output.h. */
    size_t reply_begin = c->reply.out->size;
    ASSERT(!run->is_aborted && !c->is_aborted);
    if (run->is_replica && command_is_service(c->command)) {
        task_redirect(run); /* Services are only read at the leader. */
        return;
    }
    if (c->in_script && run->is_exclusive && run->undo.may_start_again &&
        !over_shards_check_command(run))
        return;
    if ((c->command->runs & RUN_LOCAL) != 0 && run->undo.may_start_again &&
        !local_commands_prepare(run))
        return;
    multi_report_script(run);
    bool may_continue = multi_execute_inner_command(run);
    ASSERT(run_of(c) == run); /* task_suspend restores the current run. */
    if (!may_continue && (request_may_write(run->request) || c->changes > 0))
        undo_fail_task_with_reply(run, reply_begin);
    if (command_publishes(c->command))
        run->has_published = true;
    exec_add_busy_time(run->exec, run->request);
    if (!run->is_aborted) /* Otherwise the command is counted where it runs again. */
        report_inner_command(run, INNER_COMMAND, container, reply_begin,
                             run->request->result.busy_us - before_us);
}

/* ---- EXEC ---- */

static void run_queued_command(struct run *run, const struct queued *queued)
{
    ASSERT(run->call.in_transaction);
    call_set_command(&run->call, queued->command, queued->argv, queued->argc);
    multi_run_inner_command(run, NULL);
}

static void defer_queued_command(struct run *run, struct deferred_commands *deferred,
                                 const struct queued *queued)
{
    local_commands_defer(run, deferred, queued);
    call_set_command(&run->call, queued->command, queued->argv, queued->argc);
    report_inner_command(run, INNER_DEFERRED, NULL, run->call.reply.out->size, 0);
}

static void report_queued_step(struct run *run, size_t reply_begin)
{
    report_inner_command(run, INNER_COMMAND, NULL, reply_begin, 0);
}

/* Runs at least the first of `count` commands, and returns their number. A coordinator sends
 * several ones together, but not beyond the end of a slice. `done` commands have run before. */
static int run_next_commands(struct run *run, struct deferred_commands *deferred, int done,
                             int count)
{
    const struct queued *queue = run->request->queue + done;
    if (local_commands_must_defer(run, queue->command)) {
        defer_queued_command(run, deferred, queue);
        return 1;
    }
    if (task_txn(run) != NULL) {
        int slice = (int)run->exec->env.long_work_min, left = slice - done % slice;
        count = over_shards_run_queued(run, queue, count < left ? count : left, report_queued_step);
        if (count > 0)
            return count;
    }
    run_queued_command(run, queue);
    return 1;
}

/* Lets other shards continue after each slice of a long transaction. Returns false if the run was
 * aborted or has failed. `done` is the number of queued commands that have run. */
static bool may_run_next_command(struct run *run, int done)
{
    int slice = (int)run->exec->env.long_work_min;
    ASSERT(slice > 0 && done >= 0);
    if (run->is_aborted || task_has_failed(run))
        return false;
    if (done == 0 || done % slice != 0)
        return true;
    schedule_turn_now(run->exec);
    return task_wait_for_next_turn(run, RUN_KEEPS_NOTHING) == RUN_WOKEN;
}

/* Returns the position of the first queued command from `from` on that is not known to be
 * permitted: the user may not run it, or it follows a command that may change the user. */
static int find_end_of_permitted_commands(const struct run *run, int from)
{
    const struct request *request = run->request;
    for (int i = from; i < request->queue_count; i++) {
        if (run->exec->sessions.permissions->refuse_queued(request->session, &request->queue[i],
                                                           NULL))
            return i;
        if ((request->queue[i].command->flags & CMD_NO_AUTH) != 0)
            return i + 1;
    }
    return request->queue_count;
}

/* Runs the queued commands that the user may run. Their permissions are checked in advance.
 * Otherwise a change of the user while the run is suspended would cut the transaction in half. */
static void run_queued_commands(struct run *run, struct deferred_commands *deferred)
{
    const struct request *request = run->request;
    int permitted_end = 0;
    for (int i = 0; i < request->queue_count && may_run_next_command(run, i);) {
        if (i >= permitted_end)
            permitted_end = find_end_of_permitted_commands(run, i);
        if (i < permitted_end)
            i += run_next_commands(run, deferred, i, permitted_end - i);
        else
            (void)run->exec->sessions.permissions->refuse_queued(
                request->session, &request->queue[i++], &run->call.reply);
    }
}

void multi_run(struct run *run, struct deferred_commands *deferred)
{
    ASSERT(run->exec->env.context == run);
    struct request *request = run->request;
    struct call *c = &run->call;
    ASSERT(request->queue != NULL && request->queue_count >= 0 && !c->in_transaction);
    if (watched_keys_have_changed(run)) {
        reply_null_array(&c->reply);
        /* The change of the watched key may not be committed yet (L1). A part has waited for it. */
        if (task_txn(run) == NULL)
            call_wait_for_all_changes(c);
        return;
    }
    /* The changes of the transaction itself must not count as changes of watched keys. If it may
     * start again, they are not notified before its end, and the watches are needed again. */
    if (request->watches != NULL && !run->undo.may_start_again)
        watch_set_clear(run->exec, request->watches);
    call_begin_transaction(c);
    /* The time up to now was spent by EXEC itself, not by its first queued command. */
    exec_add_busy_time(run->exec, request);
    reply_array(&c->reply, (size_t)request->queue_count);
    run_queued_commands(run, deferred);
    call_end_transaction(c);
}
