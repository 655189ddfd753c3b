/* Executes the requests of one client. A front end has parsed the request, and refusal.c
 * checks whether the client may run it. Then there are three ways:
 *
 *   - Inside MULTI, the request is queued.
 *   - A command that needs no shard is executed by its function in server/.
 *   - All other commands are executed by exec.
 *
 * At the end, finish_request completes the reply and reports this to the front end. */
#include "server/request/run.h"

#include "base/mutants.h"
#include "commands/call_run.h"
#include "os/crash.h"
#include "server/request/command_stats.h"
#include "server/request/record_wait.h"
#include "server/access/client_line.h"
#include "server/commands/once_commands.h"
#include "server/request/pause.h"
#include "server/request/redirect.h"
#include "server/request/refusal.h"
#include "server/state.h"
#include "server/commands/transaction_commands.h"
#include "keyspace/object.h"

/* Returns whether the client has turned the reply off (CLIENT REPLY). */
static bool is_reply_muted(const struct session *session)
{
    bool is_off = session->reply_mode == REPLY_OFF || session->reply_mode == REPLY_SKIP;
    return is_off && !session->is_reply_push;
}

/* Completes the request. Its reply is sent when the gates are open. */
static void finish_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    ASSERT(session->request_state == REQUEST_READY && session->wait.kind == NULL);
    struct bytes reply = output_get_unfinished_reply(&session->output);
    bool has_failed = reply.size > 0 && reply.data[0] == '-';
    if (has_failed)
        command_stats_count_failure(session, session->request_stats, reply,
                                    session->request.result.is_error_counted);
    if (has_failed &&
        (session->last_command == NULL || (session->last_command->flags & CMD_READONLY) == 0))
        order_note_error(session, reply, is_reply_muted(session));
    if (gate_count > 0)
        order_note_gates(session, gates, gate_count);
    if (session->request.result.has_published)
        order_note_messages(session);
    session->front_end->functions->end_request(session, gates, gate_count);
    bool is_muted = is_reply_muted(session);
    session->is_reply_push = false;
    if (session->reply_mode == REPLY_SKIP)
        session->reply_mode = REPLY_ON;
    if (session->reply_mode == REPLY_SKIP_NEXT)
        session->reply_mode = REPLY_SKIP;
    for (int i = 0; i < gate_count; i++)
        session->written_shards |= (uint64_t)!gates[i].is_read << (gates[i].shard % 64);
    server_note_completed_request(session->server, gate_count > 0);
    if (is_muted)
        output_finish_muted_reply(&session->output, gates,
                                  NODE_MUTANT(muted_writes_are_not_kept) ? 0 : gate_count);
    else
        output_finish_reply(&session->output, gates, gate_count);
    if (output_is_truncated(&session->output))
        session_handle_output_change(session); /* closes the client, since the reply is truncated */
    if (session->tracking != NULL)
        tracking_end_request(session);
    if (session->request.block_state.size > 0)
        buf_free(&session->request.block_state);
    session->request_state = REQUEST_NONE;
    session->request_stats = NULL;
    session->is_request_shown = false;
    request_clear_result(&session->request);
}

static void execute_without_shard(struct session *session, const struct command *command)
{
    ASSERT(session->request_state == REQUEST_READY);
    struct server *server = session->server;
    const struct call_setup setup = {
        .argv = session->request.argv,
        .argc = session->request.argc,
        .command = command,
        .table = server->table,
        .reply = session_begin_reply(session),
        .database = session->database,
        .now_us = server->now.wall_us,
        .session = session,
    };
    request_clear_result(&session->request);
    struct call call;
    call_init(&call, &setup);
    command->function(&call);
    session->database = call.database;
}

static void finish_exec_request(struct session *session)
{
    struct request *request = &session->request;
    session->server->stats.commands_us += request->result.busy_us;
    if (request->result.redirect.reason != EXEC_REDIRECT_NONE && !request->result.is_culprit &&
        forwarding_applies(session, &request->result.redirect)) {
        forwarding_send_returned(session);
        return;
    }
    if (NODE_MUTANT(local_replies_count_as_newest))
        request->leader_reply_us = 0;
    bool changes_records = exec_request_changes_records(request);
    bool is_redirected = request->result.redirect.reason != EXEC_REDIRECT_NONE;
    if (is_redirected) {
        if (request->result.is_culprit)
            reply_error(&request->reply, FORWARDING_ABORTED);
        else
            redirect_write_error(&request->result.redirect, session, &request->reply);
    } else if (session->server->tracking.clients > 0 && request->queue == NULL) {
        tracking_record_command(session, request->command, request->argv, request->argc,
                                request->result.gate_count == 0 ? NULL : &request->result.gates[0]);
    }
    int database = session->database;
    session->database = request->result.database;
    command_stats_record_request(session);
    bool is_kept = session->output.keeps_requests && !request->result.is_undone &&
                   !(NODE_MUTANT(muted_writes_are_not_kept) && is_reply_muted(session));
    if (is_kept && !is_redirected && !changes_records)
        forwarding_order_behind_writes(session);
    if (is_kept && request->result.gate_count > 0)
        forwarding_keep_request(session, database);
    if (request->queue != NULL) {
        session_discard_transaction(session);
        request->queue = NULL;
    }
    if (changes_records && request->result.gate_count == 1 &&
        (request->command->runs & RUN_INTERNAL) == 0)
        record_wait_for_entry(session, request->result.gates[0]);
    else
        finish_request(session, request->result.gates, request->result.gate_count);
    if (request->result.unpublished.size > 0)
        exec_publish_messages(session->server->exec, request);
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
    if (session->watch != 0 && !NODE_MUTANT(watching_clients_read_replicas))
        return false;
    if (session->home != NULL && output_is_gated(&session->output))
        return false;
    return session->request.token == NULL && !session->server->stale_users.are_stale;
}

static bool cancel_in_exec(struct session *session, void *state)
{
    (void)state;
    return exec_cancel_request(session->server->exec, &session->request);
}

static bool is_blocked_in_exec(const struct session *session)
{
    return exec_is_blocked(&session->request);
}

static bool unblock_in_exec(struct session *session, void *state, const char *error)
{
    (void)state;
    return exec_unblock_request(session->server->exec, &session->request, error);
}

/* The wait of a request that exec has: for a cold key, for its shard, or as BLPOP does. */
static const struct wait_kind exec_wait = {
    .cancel = cancel_in_exec, .is_blocked = is_blocked_in_exec, .unblock = unblock_in_exec};

/* Passes the request to exec. EXEC always takes this way, even if no command of the transaction
 * needs a shard. */
static void pass_to_exec(struct session *session, const struct command *command)
{
    ASSERT(session->request_state == REQUEST_READY && (command->runs & RUN_LOCAL) == 0);
    struct request *request = &session->request;
    request->command = command;
    if (session->forwarded > 0) {
        forwarding_send_next(session);
        return;
    }
    if (output_is_gated(&session->output) && order_holds_request(session)) {
        forwarding_hold(session);
        return;
    }
    request->database = session->database;
    request->accepts_stale = session->is_readonly && may_read_replicas(session);
    request->reply = session_begin_reply(session);
    session_wait_for(session, &exec_wait);
    enum exec_result result = exec_run(session->server->exec, request);
    request_add_busy_time(request, stopwatch_lap_us(&session->server->stopwatch));
    if (result != EXEC_DONE)
        return;
    session_end_wait(session);
    finish_exec_request(session);
}

static void execute_transaction(struct session *session, const struct command *command)
{
    struct request *request = &session->request;
    ASSERT(transaction_can_run(session) && request->queue == NULL);
    request->queue = transaction_finish_queue(session->transaction);
    request->queue_count = session->transaction->count;
    request->watches = list_is_empty(&session->watches.watches) ? NULL : &session->watches;
    request->command = command;
    if (session->watch != 0)
        forwarding_send_local_command(session, session->watch_shard);
    else
        pass_to_exec(session, command);
}

static void queue_request(struct session *session, const struct command *command)
{
    ASSERT(session->transaction != NULL && (command->runs & RUN_UNQUEUED) == 0);
    const struct request *request = &session->request;
    struct reply reply = session_begin_reply(session);
    struct exec_redirect redirect = {.reason = EXEC_REDIRECT_NONE};
    if ((command->runs & RUN_LOCAL) == 0)
        redirect = exec_find_redirect(session->server->exec, command, request->argv, request->argc,
                                      session->is_readonly);
    if (redirect.reason != EXEC_REDIRECT_NONE && !forwarding_applies(session, &redirect)) {
        redirect_write_error(&redirect, session, &reply);
        transaction_abort(session->transaction);
    } else {
        transaction_queue_command(session->transaction, command, request->argv, request->argc);
        reply_simple(&reply, "QUEUED");
    }
    session->request_stats = NULL; /* EXEC counts the command */
    finish_request(session, NULL, 0);
}

static void execute_local_command(struct session *session, const struct command *command)
{
    if (output_is_gated(&session->output) && order_holds_local_command(session, command)) {
        forwarding_hold(session);
        return;
    }
    execute_without_shard(session, command);
    request_add_busy_time(&session->request, stopwatch_lap_us(&session->server->stopwatch));
    session->server->stats.commands_us += session->request.result.busy_us;
    if (session->wait.kind == NULL) {
        command_stats_record_request(session);
        finish_request(session, NULL, 0);
    }
}

static void execute_command(struct session *session, const struct command *command)
{
    if (pause_is_active(&session->server->pause) &&
        pause_delay_if_needed(&session->server->pause, session, command))
        return;
    if (session->transaction != NULL && (command->runs & RUN_UNQUEUED) == 0) {
        queue_request(session, command);
    } else if ((command->runs & RUN_QUEUE) != 0 && transaction_can_run(session)) {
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
    struct parsed_request *parsed = session->parsed;
    const struct command *command = parsed->command, *container = parsed->container;
    session->request_stats = parsed->stats;
    session->last_command = command;
    session->last_container = container;
    struct refusal refusal = {.command = command, .container = container};
    if (command != NULL && (command->runs & RUN_WRAPS) != 0 && session->request.token == NULL &&
        (once_ends_transaction(session) || !refusal_is_needed(&refusal, session))) {
        once_unwrap_request(session);
        lookup_command(session, session->request.argv, session->request.argc, parsed);
        execute_request(session); /* An inner ONCE is refused (once_accepts_command). */
        return;
    }
    if (session->home != NULL && forwarding_must_hold(session, command)) {
        forwarding_hold(session);
        return;
    }
    if (refusal_is_needed(&refusal, session)) {
        if (refusal.reason == REFUSAL_STALE_USERS && stale_users_delay_request(session))
            return;
        if (command != NULL && (command->runs & RUN_QUEUE) != 0)
            command_stats_show_request(session, command); /* EXEC has ended the transaction */
        struct reply reply = session_begin_reply(session);
        refusal_reply(&refusal, session, &reply);
        command_stats_record_refusal(session);
        finish_request(session, NULL, 0);
        return;
    }
    session->request.command = command;
    execute_command(session, command);
    if (session->request_state == REQUEST_WAITING && (command->flags & CMD_BLOCKING) != 0)
        command_stats_show_request(session, command);
}

void session_execute(struct session *session, const struct bytes *argv, int argc,
                     struct parsed_request *parsed)
{
    ASSERT(session->request_state == REQUEST_NONE && parsed->is_looked_up);
    session->request.argv = argv;
    session->request.argc = argc;
    session->request.token = NULL;
    session->request.command = NULL;
    session->request.hashed = parsed->hashed;
    session->parsed = parsed;
    session->request_state = REQUEST_READY;
    session->arrived_us = session->server->now.boot_us;
    session_continue(session);
}

void session_continue(struct session *session)
{
    output_hold_pushes(&session->output);
    const void *outer = crash_swap_subject(&session->request);
    execute_request(session);
    (void)crash_swap_subject(outer);
    output_release_pushes(&session->output);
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
        if (session->request.result.redirect.reason == EXEC_REDIRECT_NONE)
            exec_publish_messages(session->server->exec, &session->request);
        session_complete_orphan(session);
        return;
    }
    const void *outer = crash_swap_subject(&session->request);
    finish_exec_request(session);
    (void)crash_swap_subject(outer);
    if (session->wait.kind == NULL)
        session_make_runnable(session);
}

void session_finish_forwarded_request(struct session *session)
{
    (void)session_begin_reply(session); /* The reply remains empty. */
    finish_request(session, NULL, 0);
}

void session_complete_confirmed_request(struct session *session, struct exec_gate gate)
{
    finish_request(session, &gate, 1);
    session_make_runnable(session);
    session_handle_output_change(session);
}

void session_finish_delayed_reply(struct session *session)
{
    command_stats_record_request(session);
    finish_request(session, NULL, 0);
    session_make_runnable(session);
    session_handle_output_change(session);
}

void session_fail_waiting_request(struct session *session, const char *error)
{
    struct reply reply = session_begin_reply(session);
    reply_error(&reply, "%s", error);
    session_finish_delayed_reply(session);
}
