#include "exec/task/undo.h"

#include "commands/core/call_run.h"
#include "exec/load/load.h"
#include "exec/task/run.h"
#include "exec/task/suspend.h"
#include "exec/state/entry.h"
#include "exec/state/events.h"
#include "exec/state/state.h"
#include "data/keyspace/watch.h"

void exec_set_savepoint(struct run *run)
{
    struct exec_shard *es = run->shard;
    ASSERT(es->hot->is_open && !run->is_replica);
    if (es->hot->is_only_copy)
        return;
    /* An entry with changed records or databases cannot be divided later. */
    if (hot_may_set_savepoint(es->hot) && !exec_request_changes_records(run->request)) {
        hot_set_savepoint(es->hot);
    } else {
        exec_close_entry(es);
        exec_open_entry(es);
    }
    watch_hold_notifications(es->watches);
    run->undo.has_savepoint = true;
}

void exec_fail_run(struct run *run, struct bytes error)
{
    ASSERT(error.size > 0);
    bool can_undo =
        run->undo.has_savepoint || run->call.changes == 0 || exec_txn_of_run(run) != NULL;
    if (can_undo && !run->is_aborted && !exec_run_has_failed(run))
        buf_append(&run->undo.error, error);
}

void exec_start_run_again(struct run *run)
{
    ASSERT(run->undo.may_start_again && !run->is_replica);
    if (run->is_aborted || exec_run_has_failed(run))
        return;
    exec_fail_run(run, BYTES_LITERAL("ERR the request starts again"));
    ASSERT(exec_run_has_failed(run));
    run->undo.starts_again = true;
    run->request->wait.needs_coordinator = true;
}

void exec_clear_run_error(struct run *run)
{
    ASSERT(exec_txn_of_run(run) != NULL);
    buf_clear(&run->undo.error);
}

void exec_discard_messages_of_run(struct run *run)
{
    exec_drop_held_events(run->request);
    run->has_published = false;
}

void exec_prefix_run_error(struct run *run, struct bytes prefix)
{
    ASSERT(exec_run_has_failed(run));
    struct buf error = {0};
    buf_append(&error, prefix);
    buf_append(&error, buf_bytes(&run->undo.error));
    buf_free(&run->undo.error);
    run->undo.error = error;
}

void exec_fail_run_with_reply(struct run *run, size_t reply_begin)
{
    const struct buf *out = run->call.reply.out;
    ASSERT(reply_begin <= out->size);
    size_t size = out->size - reply_begin;
    /* A reply is incomplete if it has exceeded the output limit of its client. */
    bool is_error = size > 3 && out->data[reply_begin] == '-';
    exec_fail_run(run, is_error ? bytes_of(out->data + reply_begin + 1, size - 3)
                                : BYTES_LITERAL("ERR the request was ended"));
}

/* Returns false if the run was aborted. */
static bool wait_for_earlier_changes(struct run *run)
{
    const struct shard *shard = run->shard->shard;
    exec_separate_earlier_changes(run);
    while (shard_applied_index(shard) < shard_last_index(shard)) {
        if (exec_wait_for_log(run) == RUN_ABORTED)
            return false;
    }
    return true;
}

static void undo_changes(struct run *run)
{
    struct exec_shard *es = run->shard;
    if (!wait_for_earlier_changes(run))
        return;
    if (hot_has_changes(es->hot)) {
        exec_abandon_loads(es, NULL);
        hot_undo_open_entry(es->hot);
        /* WAIT and MONITOR may already wait for the log index of the entry. */
        exec_propose_empty_entry(es);
    }
    hot_clear_savepoint(es->hot);
    watch_drop_held_notifications(es->watches);
    run->changes_from = es->hot->tail;
}

/* The error shows no data, so it waits for no log entry. */
static void replace_reply_by_error(struct run *run, size_t reply_begin)
{
    struct call *c = &run->call;
    bool is_transaction = run->request->queue != NULL;
    /* Clients repeat a request with this code, also an EXEC. */
    bool is_down = bytes_start_with(buf_bytes(&run->undo.error), BYTES_LITERAL("CLUSTERDOWN "));
    c->reply.out->size = reply_begin;
    reply_error(&c->reply, "%s%.*s", is_transaction && !is_down ? EXEC_DISCARDED : "",
                (int)run->undo.error.size, (const char *)run->undo.error.data);
    call_discard_result(c, run->request->database);
    c->shard.gate = 0;
    memset(run->gates, 0, run->exec->shard_count * sizeof(*run->gates));
    c->is_error_counted = run->has_scripts && !is_transaction && !is_down && !run->undo.is_killed;
}

void exec_keep_or_undo_changes(struct run *run, size_t reply_begin)
{
    struct exec_shard *es = run->shard;
    if (run->is_aborted)
        return;
    if (exec_run_has_failed(run)) {
        ASSERT(!run->has_decision);
        if (run->undo.has_savepoint)
            undo_changes(run);
        exec_discard_messages_of_run(run);
        replace_reply_by_error(run, reply_begin);
    } else if (run->undo.has_savepoint) {
        watch_send_held_notifications(es->watches);
    }
    run->undo.has_savepoint = false;
}
