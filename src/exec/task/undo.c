#include "exec/task/undo.h"

#include "base/resp/resp_reader.h"
#include "commands/core/call_run.h"
#include "data/keyspace/watch.h"
#include "exec/load/load.h"
#include "exec/state/events.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/task/run.h"
#include "exec/task/suspend.h"

void undo_set_savepoint(struct run *run)
{
    struct exec_shard *es = run->shard;
    ASSERT(es->hot->is_open && !run->is_replica);
    if (es->hot->is_only_copy)
        return;
    /* An entry with changed records or databases cannot be divided later. */
    if (hot_may_set_savepoint(es->hot) && !request_changes_records(run->request)) {
        hot_set_savepoint(es->hot);
    } else {
        open_entry_close(es);
        open_entry_begin(es);
    }
    watch_hold_notifications(es->watches);
    run->undo.has_savepoint = true;
}

void undo_fail_task(struct run *run, struct bytes error)
{
    ASSERT(error.size > 0);
    bool can_undo = run->undo.has_savepoint || run->call.changes == 0 || task_txn(run) != NULL;
    if (can_undo && !run->is_aborted && !task_has_failed(run))
        buf_append(&run->undo.error, error);
}

void undo_start_task_again(struct run *run)
{
    ASSERT(run->undo.may_start_again && !run->is_replica);
    if (run->is_aborted || task_has_failed(run))
        return;
    undo_fail_task(run, BYTES_LITERAL("ERR the request starts again"));
    ASSERT(task_has_failed(run));
    run->undo.starts_again = true;
    run->request->wait.needs_coordinator = true;
}

void undo_clear_error(struct run *run)
{
    ASSERT(task_txn(run) != NULL);
    buf_clear(&run->undo.error);
}

void undo_discard_messages(struct run *run)
{
    events_drop_held(run->request);
    run->has_published = false;
}

void undo_prefix_error(struct run *run, struct bytes prefix)
{
    ASSERT(task_has_failed(run));
    struct buf error = {0};
    buf_append(&error, prefix);
    buf_append(&error, buf_bytes(&run->undo.error));
    buf_free(&run->undo.error);
    run->undo.error = error;
}

void undo_fail_task_with_reply(struct run *run, size_t reply_begin)
{
    const struct buf *out = run->call.reply.out;
    ASSERT(reply_begin <= out->size);
    /* A reply is incomplete if it has exceeded the output limit of its client. */
    struct bytes error = resp_error_text(buf_bytes_from(out, reply_begin));
    undo_fail_task(run, error.size > 0 ? error : BYTES_LITERAL("ERR the request was ended"));
}

/* Returns false if the run was aborted. */
static bool wait_for_earlier_changes(struct run *run)
{
    const struct shard *shard = run->shard->shard;
    task_separate_earlier_changes(run);
    while (shard_applied_index(shard) < shard_last_index(shard)) {
        if (task_wait_for_log(run) == RUN_ABORTED)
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
        loader_abandon(es, NULL);
        hot_undo_open_entry(es->hot);
        /* WAIT and MONITOR may already wait for the log index of the entry. */
        open_entry_propose_empty(es);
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

void undo_or_keep_changes(struct run *run, size_t reply_begin)
{
    struct exec_shard *es = run->shard;
    if (run->is_aborted)
        return;
    if (task_has_failed(run)) {
        ASSERT(!run->has_decision);
        if (run->undo.has_savepoint)
            undo_changes(run);
        undo_discard_messages(run);
        replace_reply_by_error(run, reply_begin);
    } else if (run->undo.has_savepoint) {
        watch_send_held_notifications(es->watches);
    }
    run->undo.has_savepoint = false;
}
