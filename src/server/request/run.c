/* Executes the requests of one client. parse.c parses each request and looks up its command, and
 * refusal.c checks whether the client may run it. Then there are three ways:
 *
 *   - Inside MULTI, the request is queued.
 *   - A command that needs no shard is executed by its function in server/.
 *   - All other commands are executed by exec.
 *
 * At the end, finish_request completes the reply and removes the request from the input. */
#include "server/request/run.h"

#include "base/mutants.h"
#include "commands/call.h"
#include "os/crash.h"
#include "server/request/command_stats.h"
#include "server/session/client_texts.h"
#include "server/commands/once_commands.h"
#include "server/resp/parse.h"
#include "server/request/pause.h"
#include "server/request/redirect.h"
#include "server/request/refusal.h"
#include "server/state.h"
#include "server/commands/transaction_commands.h"
#include "types/object.h"

enum {
    /* Shortest time between two log lines about clients with another protocol. */
    FOREIGN_LOG_EVERY_US = 60 * 1000 * 1000,
    /* The first two bytes of a client that uses TLS. */
    TLS_HANDSHAKE_RECORD = 0x16,
    TLS_MAJOR_VERSION = 3,
};

#define TLS_ON_PLAIN_PORT "it uses TLS, but this port does not. Clients with TLS need tls-port"

static struct reply begin_reply(struct session *session)
{
    ASSERT(!session->is_closed);
    return output_begin_reply(&session->output, session->protocol,
                              session_output_limit(session)->hard);
}

static void report_protocol_error(struct session *session)
{
    struct server *server = session->server;
    server->stats.protocol_errors++;
    session_log_close_reason(session, LOG_LEVEL_VERBOSE, session->input.parser.error);
    struct reply reply = begin_reply(session);
    reply_error(&reply, "ERR %s", session->input.parser.error);
    stats_count_error(&server->stats, BYTES_LITERAL("ERR"));
    output_finish_reply(&session->output, NULL, 0);
    session_close_after_output(session);
}

/* Begins the next request. Returns false if there is no complete request. */
static bool begin_request(struct session *session)
{
    if (session->has_bad_input)
        return false;
    enum input_err err = parse_requests_of_client(session);
    session->has_bad_input = err == INPUT_BAD;
    if (err != INPUT_OK)
        return false;
    const struct input_request *next = input_current(&session->input);
    session->request.argv = session->input.args + next->first_arg;
    session->request.argc = (int)next->argc;
    session->request.token = NULL;
    session->request.command = NULL;
    session->request.hashed = next->hashed;
    session->request_state = REQUEST_READY;
    session->arrived_us = session->server->now.boot_us;
    return true;
}

/* Returns whether the client has turned the reply off (CLIENT REPLY). */
static bool is_reply_muted(const struct session *session)
{
    bool is_off = session->reply_mode == REPLY_OFF || session->reply_mode == REPLY_SKIP;
    return is_off && !session->is_reply_push;
}

/* Completes the request. Its reply is sent when the gates are open. */
static void finish_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    ASSERT(session->request_state != REQUEST_NONE && gate_count >= 0);
    struct bytes reply = output_get_unfinished_reply(&session->output);
    bool has_failed = reply.size > 0 && reply.data[0] == '-';
    if (has_failed && !session->request.result.is_error_counted)
        stats_count_error(&session->server->stats, bytes_of(reply.data + 1, reply.size - 1));
    if (session->request_stats != NULL && has_failed)
        session->request_stats->failed++;
    bool is_muted = is_reply_muted(session) && session->proxy == NULL;
    if (has_failed &&
        (session->last_command == NULL || (session->last_command->flags & CMD_READONLY) == 0))
        order_note_error(session, reply, is_muted);
    if (gate_count > 0)
        order_note_gates(session, gates, gate_count);
    if (session->request.result.has_published)
        order_note_messages(session);
    session->is_reply_push = false;
    if (session->reply_mode == REPLY_SKIP)
        session->reply_mode = REPLY_ON;
    if (session->reply_mode == REPLY_SKIP_NEXT)
        session->reply_mode = REPLY_SKIP;
    for (int i = 0; i < gate_count; i++)
        session->written_shards |= (uint64_t)!gates[i].is_read << (gates[i].shard % 64);
    server_note_completed_request(session->server, gate_count > 0);
    if (session->proxy != NULL)
        proxy_finish_request(session, gates, gate_count);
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
    input_finish_request(&session->input);
}

static void execute_without_shard(struct session *session, const struct command *command)
{
    ASSERT(session->request_state == REQUEST_READY);
    struct server *server = session->server;
    struct call call = {
        .argv = session->request.argv,
        .argc = session->request.argc,
        .command = command,
        .table = server->table,
        .reply = begin_reply(session),
        .database = session->database,
        .now_ms = (int64_t)(server->now.wall_us / 1000),
        .now_us = (int64_t)server->now.wall_us,
        .session = session,
    };
    request_clear_result(&session->request);
    command->function(&call);
    session->database = call.database;
}

static void finish_exec_request(struct session *session)
{
    ASSERT(session->request_state == REQUEST_WAITING && !session->is_closed);
    struct request *request = &session->request;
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
    account_record_request(session);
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
    if (changes_records && request->result.gate_count == 1)
        pubsub_wait_for_record_change(session, request->result.gates[0]);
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
    request->reply = begin_reply(session);
    session->request_state = REQUEST_WAITING;
    if ((command->runs & RUN_SCRIPT) != 0)
        account_show_request(session, command);
    enum exec_result result = exec_run(session->server->exec, request);
    request_add_busy_time(request, stopwatch_lap_us(&session->server->stopwatch));
    if (result == EXEC_DONE)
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
    struct reply reply = begin_reply(session);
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
    /* For a client of another node, that node has applied its own limit. */
    if (session->proxy == NULL &&
        session_query_size(session) > session->server->config->client_query_buffer_limit)
        session_close_soon(session);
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
    if (session->request_state == REQUEST_READY && !session->is_held) {
        account_record_request(session);
        finish_request(session, NULL, 0);
    }
}

static void execute_command(struct session *session, const struct command *command)
{
    if (server_is_paused(session->server) && pause_delay_if_needed(session, command))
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

/* Returns whether the request is part of an HTTP request, which must not be executed. A web page
 * can make a visitor's browser send HTTP requests to a server in the visitor's network, and the
 * lines of the body would be executed as commands. Every such request has "POST" or a "Host:"
 * header before the body. */
static bool is_http_request(const struct session *session)
{
    struct bytes name = session->request.argv[0];
    return bytes_is_word(name, "post") || bytes_is_word(name, "host:");
}

/* Returns whether the input begins with a handshake of TLS, although the port of the client is not
 * tls-port. Without this check, the client would wait for ever if the handshake has no line end. */
static bool has_sent_tls(const struct session *session)
{
    size_t at = session->input.head;
    const uint8_t *input = session->input.bytes.data;
    return session->input.bytes.size > at + 1 && input[at] == TLS_HANDSHAKE_RECORD &&
           input[at + 1] == TLS_MAJOR_VERSION;
}

/* Closes a client that uses another protocol. To protect the disk, logs only one such client per
 * interval with a high level. */
static void close_foreign_client(struct session *session, const char *why)
{
    struct server *server = session->server;
    uint64_t now_us = server->now.boot_us;
    ASSERT(server->foreign_logged_us <= now_us);
    session_close_soon(session);
    bool is_due = server->foreign_logged_us == 0 ||
                  now_us - server->foreign_logged_us >= FOREIGN_LOG_EVERY_US;
    if (is_due)
        server->foreign_logged_us = now_us;
    session_log_close_reason(session, is_due ? LOG_LEVEL_WARNING : LOG_LEVEL_VERBOSE, why);
}

static void execute_request(struct session *session)
{
    ASSERT(session->request_state == REQUEST_READY);
    const struct input_request *parsed = input_current(&session->input);
    const struct command *command = parsed->command, *container = parsed->container;
    session->request_stats = parsed->stats;
    session->last_command = command;
    session->last_container = container;
    bool may_be_foreign = command == NULL && session->proxy == NULL;
    if (may_be_foreign && is_http_request(session)) {
        close_foreign_client(session,
                             "it sent an HTTP request. This may be an attack by a web page "
                             "that uses a visitor's browser to send commands");
        return;
    }
    if (may_be_foreign && has_sent_tls(session)) {
        close_foreign_client(session, TLS_ON_PLAIN_PORT);
        return;
    }
    struct refusal refusal = {.command = command, .container = container};
    if (command != NULL && (command->runs & RUN_WRAPS) != 0 && session->request.token == NULL &&
        (once_ends_transaction(session) || !refusal_is_needed(&refusal, session))) {
        once_unwrap_request(session);
        parse_find_inner_command(session);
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
            account_show_request(session, command); /* EXEC has ended the transaction */
        struct reply reply = begin_reply(session);
        refusal_reply(&refusal, session, &reply);
        if (session->request_stats != NULL)
            session->request_stats->rejected++;
        session->request_stats = NULL;
        finish_request(session, NULL, 0);
        return;
    }
    session->request.command = command;
    execute_command(session, command);
    if (session->request_state == REQUEST_WAITING && (command->flags & CMD_BLOCKING) != 0)
        account_show_request(session, command);
}

void session_complete_request(struct session *session)
{
    ASSERT(session->request_state == REQUEST_WAITING);
    ASSERT(session->wait == NULL && session->confirmation == NULL);
    if (session->is_closed) {
        /* The client may have disconnected because the command was slow. So the command is recorded
         * in the slow log, too. */
        account_record_request(session);
        if (session->request.result.redirect.reason == EXEC_REDIRECT_NONE)
            exec_publish_messages(session->server->exec, &session->request);
        session_handle_completed_orphan(session);
        return;
    }
    const void *outer = crash_swap_subject(&session->request);
    finish_exec_request(session);
    (void)crash_swap_subject(outer);
    if (!session->is_held)
        session_make_runnable(session);
}

void session_finish_forwarded_request(struct session *session)
{
    (void)begin_reply(session); /* The reply remains empty. */
    account_record_request(session);
    finish_request(session, NULL, 0);
}

void session_complete_confirmed_request(struct session *session)
{
    ASSERT(session->request_state == REQUEST_WAITING && session->confirmation == NULL);
    finish_request(session, &session->confirmed_gate, 1);
    session_make_runnable(session);
    session_handle_output_change(session);
}

struct reply session_begin_delayed_reply(struct session *session)
{
    ASSERT(session->request_state == REQUEST_WAITING);
    return begin_reply(session);
}

void session_finish_delayed_reply(struct session *session)
{
    ASSERT(session->request_state == REQUEST_WAITING);
    account_record_request(session);
    finish_request(session, NULL, 0);
    session_make_runnable(session);
    session_handle_output_change(session);
}

void session_fail_waiting_request(struct session *session, const char *error)
{
    struct reply reply = session_begin_delayed_reply(session);
    reply_error(&reply, "%s", error);
    session_finish_delayed_reply(session);
}

/* Handles the end of the input, and input that is no request. The connection is closed only after
 * all earlier requests are answered. */
static void handle_missing_request(struct session *session)
{
    session->order.has_failed_write = false;
    if (session->forwarded > 0)
        return;
    if (session->proxy != NULL) {
        proxy_handle_missing_request(session);
        return;
    }
    if (session->has_bad_input && !session->is_closing)
        report_protocol_error(session);
    if (has_sent_tls(session))
        close_foreign_client(session, TLS_ON_PLAIN_PORT);
    else if (session->is_input_ended && !session->is_closing)
        session_close_after_output(session);
}

/* Executes the next request. Returns true if no further request can be executed now. */
static bool execute_next_request(struct session *session)
{
    if (!session_may_execute_request(session))
        return true;
    if (session->request_state == REQUEST_NONE && !begin_request(session)) {
        handle_missing_request(session);
        return true;
    }
    output_hold_pushes(&session->output);
    const void *outer = crash_swap_subject(&session->request);
    execute_request(session);
    (void)crash_swap_subject(outer);
    output_release_pushes(&session->output);
    if (session_unsent_size(session) > SERVER_OUTPUT_STALL_BYTES ||
        session->output.barrier_count >= OUTPUT_BARRIERS_FULL)
        session->is_stalled = true;
    return session->request_state == REQUEST_READY; /* held, or delayed by CLIENT PAUSE */
}

void client_execute_requests(struct session *session)
{
    ASSERT(!session->is_closed);
    struct server *server = session->server;
    if (session->created_us == 0)
        session->created_us = server->now.boot_us;
    session->last_active_us = server->now.boot_us;
    list_remove(&session->age_link);
    if (session->proxy == NULL) /* Only the home can tell whether its client is idle. */
        list_push_back(&server->active, &session->age_link);
    int count = 0;
    while (count < SERVER_REQUESTS_PER_TURN && !execute_next_request(session))
        count++;
    if (count == SERVER_REQUESTS_PER_TURN && session_may_execute_request(session))
        session_make_runnable(session);
    session_handle_output_change(session);
    if (!session->is_reading)
        client_update_socket_events(session);
    /* A client with pipelines has a larger buffer, which it keeps until it is idle. */
    if (session->input.bytes.size == 0 && session->input.bytes.capacity == BUF_POOL_SIZE)
        buf_pool_release(&server->pool, &session->input.bytes);
}
