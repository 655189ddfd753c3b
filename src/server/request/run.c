/* Executes the requests of one client. A front end has parsed the request, and refusal.c
 * checks whether the client may run it. Then there are three ways:
 *
 *   - Inside MULTI, the request is queued.
 *   - A command that needs no shard is executed by its function in server/commands/ or ops/admin/.
 *   - All other commands are executed by exec.
 *
 * At the end, session_finish_request completes the reply and reports this to the front end. */
#include "server/request/run.h"

#include "base/os/crash.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "data/keyspace/object.h"
#include "exec/request/admit.h"
#include "exec/request/dispatch.h"
#include "exec/state/block.h"
#include "exec/state/leader.h"
#include "exec/state/settings.h"
#include "server/access/audit.h"
#include "server/request/catalog_wait.h"
#include "server/request/command_stats.h"
#include "server/request/finish.h"
#include "server/request/once.h"
#include "server/request/outbox.h"
#include "server/request/pause.h"
#include "server/request/read_run.h"
#include "server/request/redirect.h"
#include "server/request/refusal.h"
#include "server/request/requests.h"

static void execute_without_shard(struct session *session, const struct command *command)
{
    struct sessions *sessions = session->sessions;
    const struct call_setup setup = {
        .argv = session->request->argv,
        .argc = session->request->argc,
        .command = command,
        .table = table_of(session),
        .reply = session_begin_reply(session),
        .database = session->database,
        .now_us = sessions->now.wall_us,
        .session = session,
    };
    request_clear_result(session->request);
    struct call call;
    call_init(&call, &setup);
    call_run_local(&call, exec_reply_size_max(sessions->exec));
    session->database = call.database;
}

/* A broadcast may have overtaken the value that it invalidates. And a poison request over several
 * shards has not passed the origin node, so its reply may show entries that this node has not
 * applied (L15). */
static bool local_reply_may_miss_invalidations(struct session *session)
{
    const struct exec *exec = session->sessions->exec;
    if (session->tracking->is_broadcast && output_take_overflow(&session->output))
        return true;
    return session->request->result.is_poison && exec_has_transactions(exec) &&
           !leader_is_single_node(exec);
}

static void publish_messages(struct session *session)
{
    events_publish_stored(session->sessions->exec, session->request);
    requests_empty_outbox(requests_of(session));
}

static void finish_exec_request(struct session *session)
{
    struct pipeline *pipeline = pipeline_of(session);
    struct request *request = session->request;
    struct tracking *tracking = requests_of(session)->tracking;
    stats_count(session->sessions->stats, STAT_REQUEST_US, request->result.busy_us);
    if (request->result.redirect.reason != EXEC_REDIRECT_NONE && !request->result.is_poison &&
        forwarding_applies(session, &request->result.redirect)) {
        forwarding_send_returned(session);
        return;
    }
    if (NODE_MUTANT(local_replies_count_as_newest))
        request->leader_reply_us = 0;
    bool changes_catalog = request_changes_catalog(request);
    bool is_redirected = request->result.redirect.reason != EXEC_REDIRECT_NONE;
    if (is_redirected) {
        if (request->result.is_poison)
            reply_error(&request->reply, FORWARDING_ABORTED);
        else
            redirect_write_error(&request->result.redirect, session, &request->reply);
    } else if (tracking->clients > 0 && request->queue == NULL) {
        tracking_record_command(tracking, session, request->command, request->argv, request->argc,
                                request->result.gate_count == 0 ? NULL : &request->result.gates[0]);
    }
    if (session->tracking != NULL && local_reply_may_miss_invalidations(session))
        tracking_invalidate_cache(session);
    int database = session->database;
    session->database = request->result.database;
    command_stats_record_request(session);
    bool is_kept = session_is_forwarded(session) && !request->result.is_undone &&
                   !(NODE_MUTANT(muted_writes_are_not_kept) && session_mutes_reply(session));
    if (is_kept && !is_redirected && !changes_catalog)
        repeatable_order_after_writes(session);
    if (is_kept && request->result.gate_count > 0)
        repeatable_keep_request(&pipeline->repeatable, session, database, pipeline->parsed->size);
    if (request->queue != NULL) {
        pipeline_end_transaction(session);
        request->queue = NULL;
    }
    if (changes_catalog && request->result.gate_count == 1 &&
        (request->command->runs & RUN_INTERNAL) == 0)
        catalog_wait_for_entry(session, request->result.gates[0]);
    else
        session_finish_request(session, request->result.gates, request->result.gate_count);
    if (request->result.unpublished.size > 0)
        publish_messages(session);
}

/* Returns whether a replica may answer the current request of a READONLY client.
 *
 * A replica lacks the writes that the leader has executed but not committed. If such a write
 * precedes WATCH, it does not make EXEC fail either, so the leader must answer until EXEC.
 *
 * If an earlier reply waits for a log entry, the entry may be lost and its request be executed
 * again. A read that exec returns is held until then (forwarding_send_returned). */
static bool may_read_replicas(const struct session *session)
{
    if (pipeline_watches_at_leader(session) && !NODE_MUTANT(watching_clients_read_replicas))
        return false;
    if (session_is_forwarded(session) && output_is_gated(&session->output))
        return false;
    return session->request->token == NULL && !requests_of(session)->logins->stale_users.are_stale;
}

static bool cancel_in_exec(struct session *session, void *state)
{
    (void)state;
    return dispatch_cancel(session->sessions->exec, session->request);
}

static bool is_blocked_in_exec(const struct session *session)
{
    return block_is_waiting(session->request);
}

static bool unblock_in_exec(struct session *session, void *state, const char *error)
{
    (void)state;
    return block_end_wait(session->sessions->exec, session->request, error);
}

/* The wait of a request that exec has: for a cold key, for its shard, or as BLPOP does. */
static const struct wait_kind exec_wait = {.name = "shard",
                                           .cancel = cancel_in_exec,
                                           .is_blocked = is_blocked_in_exec,
                                           .unblock = unblock_in_exec};

/* Passes the request to exec. EXEC always takes this way, even if no command of the transaction
 * needs a shard. */
static void pass_to_exec(struct session *session, const struct command *command)
{
    ASSERT((command->runs & RUN_LOCAL) == 0);
    struct request *request = session->request;
    request->command = command;
    /* Only the coordinator learns which shards it changes, so a later WAIT covers all of them. */
    if (requests_of(session)->forwarding.has_many_shards && session->written_shards != UINT64_MAX &&
        route_may_write_several_shards(session->sessions->exec, request))
        session_note_write(session, SHARD_ALL);
    if (pipeline_crosses_shards(session) && forwarding_takes_pipelined_request(session))
        return;
    if (pipeline_has_forwarded_requests(session)) {
        forwarding_send_next(session);
        return;
    }
    if (output_is_gated(&session->output) && order_holds_request(session)) {
        forwarding_hold(session);
        return;
    }
    request->database = session->database;
    request->accepts_stale =
        session_has_option(session, SESSION_READONLY) && may_read_replicas(session);
    request->can_be_forwarded = session_is_forwarded(session);
    if (request->can_be_forwarded && (command->flags & CMD_READONLY) != 0 &&
        may_read_replicas(session))
        read_run_find(session);
    else
        request->read_run.count = 0;
    request->has_cache = session->tracking != NULL;
    request->reply = session_begin_reply(session);
    session_wait_for(session, &exec_wait);
    enum exec_result result = dispatch_request(session->sessions->exec, request);
    requests_empty_outbox(requests_of(session));
    request->result.busy_us += stopwatch_lap_us(&requests_of(session)->stopwatch);
    if (result != EXEC_DONE)
        return;
    session_end_wait(session);
    finish_exec_request(session);
}

static void audit_once(struct session *session, const struct queued *commands, int count)
{
    struct pipeline *pipeline = pipeline_of(session);
    for (int i = 0; i < count && !pipeline->is_audited; i++) {
        if (audit_may_record(commands[i].command))
            audit_record_request(session, &commands[i]);
    }
    pipeline->is_audited = true;
}

static void execute_transaction(struct session *session, const struct command *command)
{
    struct request *request = session->request;
    ASSERT(request->queue == NULL);
    request->queue = transaction_finish_queue(session->transaction);
    request->queue_count = session->transaction->count;
    request->watches = list_is_empty(&session->watches.watches) ? NULL : &session->watches;
    request->command = command;
    audit_once(session, request->queue, request->queue_count);
    forwarding_attach_watches(session);
    if (pipeline_of(session)->forwarded.watch != 0)
        forwarding_send_local_command(session, pipeline_of(session)->forwarded.watch_shard);
    else
        pass_to_exec(session, command);
}

static void queue_request(struct session *session, const struct command *command)
{
    if (command_has_trait(command, TRAIT_USES_APPLIED) && order_delay_until_applied(session))
        return;
    const struct request *request = session->request;
    struct reply reply = session_begin_reply(session);
    struct exec_redirect redirect = {.reason = EXEC_REDIRECT_NONE};
    if ((command->runs & RUN_LOCAL) == 0)
        redirect =
            admit_find_redirect(session->sessions->exec, command, request->argv, request->argc,
                                session_has_option(session, SESSION_READONLY));
    if (redirect.reason != EXEC_REDIRECT_NONE && !forwarding_applies(session, &redirect)) {
        redirect_write_error(&redirect, session, &reply);
        transaction_abort(session->transaction);
    } else {
        transaction_queue_command(session->transaction, command, request->argv, request->argc);
        reply_simple(&reply, "QUEUED");
    }
    pipeline_of(session)->stats = NULL; /* EXEC counts the command */
    session_finish_request(session, NULL, 0);
}

static void execute_local_command(struct session *session, const struct command *command)
{
    if (output_is_gated(&session->output) && order_holds_local_command(session, command)) {
        forwarding_hold(session);
        return;
    }
    if (command_has_trait(command, TRAIT_USES_APPLIED) && order_delay_until_applied(session))
        return;
    execute_without_shard(session, command);
    session->request->result.busy_us += stopwatch_lap_us(&requests_of(session)->stopwatch);
    stats_count(session->sessions->stats, STAT_REQUEST_US, session->request->result.busy_us);
    if (session->wait.kind == NULL) {
        command_stats_record_request(session);
        session_finish_request(session, NULL, 0);
    }
}

static void execute_command(struct session *session, const struct command *command)
{
    const struct pause *pause = &requests_of(session)->pause;
    if (pause_is_active(pause) && session->peer.side_port == NULL &&
        pause_delay_if_needed(pause, session, command))
        return;
    bool is_queued = session->transaction != NULL && (command->runs & RUN_UNQUEUED) == 0;
    if (audit_may_record(command) && !is_queued && (command->runs & RUN_QUEUE) == 0)
        audit_once(session,
                   &(struct queued){command, session->request->argv, session->request->argc}, 1);
    if (is_queued) {
        queue_request(session, command);
    } else if ((command->runs & RUN_QUEUE) != 0 && session_can_run_transaction(session)) {
        execute_transaction(session, command);
    } else if ((command->runs & (RUN_LOCAL | RUN_QUEUE)) != 0) {
        execute_local_command(session, command);
    } else {
        pass_to_exec(session, command);
    }
}

static void execute_request(struct session *session)
{
    ASSERT(session->request_state == REQUEST_READY);
    struct pipeline *pipeline = pipeline_of(session);
    struct parsed_request *parsed = pipeline->parsed;
    const struct command *command = parsed->command, *container = parsed->container;
    pipeline->stats = parsed->stats;
    session_note_command(session, command, container);
    if (pipeline->batch.count > 0 && pipeline->batch.number == 0) {
        session->request->command = command;
        pipeline_batch_take_reply(session);
        return;
    }
    struct refusal refusal = {.command = command, .container = container};
    if (command != NULL && (command->runs & RUN_WRAPS) != 0 && session->request->token == NULL &&
        (once_ends_transaction(session) || !refusal_is_needed(&refusal, session))) {
        once_unwrap_request(session);
        lookup_command(session, session->request->argv, session->request->argc, parsed);
        execute_request(session); /* An inner ONCE is refused (once_accepts_command). */
        return;
    }
    if ((session_is_forwarded(session) && forwarding_must_hold(session, command)) ||
        (pipeline->order.has_published && order_holds_publisher(session, command))) {
        forwarding_hold(session);
        return;
    }
    if (refusal_is_needed(&refusal, session)) {
        if (refusal.reason == REFUSAL_STALE_USERS &&
            stale_users_delay_request(requests_of(session)->logins, session))
            return;
        bool is_exec = command != NULL && (command->runs & RUN_QUEUE) != 0;
        if (is_exec)
            command_stats_show_request(session, command); /* EXEC has ended the transaction */
        struct reply reply = session_begin_reply(session);
        refusal_reply(&refusal, session, &reply);
        if (is_exec)
            pipeline_end_transaction(session);
        command_stats_record_refusal(session);
        session_finish_request(session, NULL, 0);
        return;
    }
    session->request->command = command;
    execute_command(session, command);
    if (session->request_state == REQUEST_WAITING && (command->flags & CMD_BLOCKING) != 0)
        command_stats_show_request(session, command);
}

void session_set_request(struct session *session, const struct bytes *argv, int argc,
                         struct parsed_request *parsed)
{
    ASSERT(parsed->is_looked_up);
    struct request *request = session->request;
    request->argv = argv;
    request->argc = argc;
    request->token = NULL;
    request->command = NULL;
    request->is_unblocked = false;
    request->hashed = parsed->hashed;
    request->read_run.count -= request->read_run.count > 0;
    pipeline_of(session)->parsed = parsed;
    session_begin_request(session);
}

void session_replace_request(struct session *session, const struct bytes *argv, int argc,
                             struct parsed_request *parsed)
{
    ASSERT(session->request_state == REQUEST_READY && parsed->is_looked_up);
    session->request->argv = argv;
    session->request->argc = argc;
    session->request->hashed = parsed->hashed;
    pipeline_of(session)->parsed = parsed;
}

void session_execute(struct session *session, const struct bytes *argv, int argc,
                     struct parsed_request *parsed)
{
    session_set_request(session, argv, argc, parsed);
    session_continue(session);
}

void session_refuse_request(struct session *session, const char *error)
{
    ASSERT(session->request_state == REQUEST_READY);
    struct reply reply = session_begin_reply(session);
    reply_error(&reply, "%s", error);
    session_finish_request(session, NULL, 0);
}

void session_continue(struct session *session)
{
    output_hold_pushes(&session->output);
    const void *outer = crash_swap_subject(session->request);
    execute_request(session);
    (void)crash_swap_subject(outer);
    output_release_pushes(&session->output);
}

void sessions_continue_delayed(struct front_end *front_end)
{
    if (list_is_empty(&front_end->runnable))
        return;
    struct list batch; /* A session that becomes runnable meanwhile waits for the next turn. */
    list_move_all(&front_end->runnable, &batch);
    while (!list_is_empty(&batch)) {
        struct session *session = CONTAINER_OF(batch.next, struct session, run_link);
        list_remove(&session->run_link);
        if (session->request_state == REQUEST_READY)
            session_continue(session);
    }
}

void session_set_no_touch(struct session *session, bool is_on)
{
    session->request->keeps_access = is_on;
}

void session_set_origin(struct session *session, struct exec_origin *origin,
                        const struct forward_received *received)
{
    struct request *request = session->request;
    request->origin = origin;
    request->keeps_access = (received->flags & FORWARD_KEEPS_ACCESS) != 0;
    request->waited_us = received->waited_us;
    buf_clear(&request->block_state);
    buf_append(&request->block_state, received->block_state);
}

void session_queue_command(struct session *session, const struct bytes *argv, int argc,
                           const struct parsed_request *parsed)
{
    if (refusal_permits_queueing(session, argv, argc, parsed))
        transaction_queue_command(session->transaction, parsed->command, argv, argc);
    else
        transaction_abort(session->transaction);
}

void session_complete_request(struct session *session)
{
    ASSERT(session->wait.kind == &exec_wait);
    session_end_wait(session);
    if (session->is_closed) {
        /* The client may have disconnected because the command was slow. So the command is recorded
         * in the slow log, too. */
        command_stats_record_request(session);
        if (session->request->result.redirect.reason == EXEC_REDIRECT_NONE)
            publish_messages(session);
        session_complete_orphan(session);
        return;
    }
    const void *outer = crash_swap_subject(session->request);
    finish_exec_request(session);
    (void)crash_swap_subject(outer);
    if (session->wait.kind == NULL)
        session_make_runnable(session);
}
