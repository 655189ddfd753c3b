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

static struct reply begin_reply(struct client *client)
{
    ASSERT(!client->is_closed);
    return output_begin_reply(&client->output, client->protocol, client_output_limit(client)->hard);
}

static void report_protocol_error(struct client *client)
{
    struct server *server = client->server;
    server->stats.protocol_errors++;
    client_log_close_reason(client, LOG_LEVEL_VERBOSE, client->input.parser.error);
    struct reply reply = begin_reply(client);
    reply_error(&reply, "ERR %s", client->input.parser.error);
    stats_count_error(&server->stats, BYTES_LITERAL("ERR"));
    output_finish_reply(&client->output, NULL, 0);
    client_close_after_output(client);
}

/* Begins the next request. Returns false if there is no complete request. */
static bool begin_request(struct client *client)
{
    if (client->has_bad_input)
        return false;
    enum input_err err = parse_requests_of_client(client);
    client->has_bad_input = err == INPUT_BAD;
    if (err != INPUT_OK)
        return false;
    const struct input_request *next = input_current(&client->input);
    client->request.argv = client->input.args + next->first_arg;
    client->request.argc = (int)next->argc;
    client->request.token = NULL;
    client->request.command = NULL;
    client->request.hashed = next->hashed;
    client->request_state = REQUEST_READY;
    client->arrived_us = client->server->now.boot_us;
    return true;
}

/* Returns whether the client has turned the reply off (CLIENT REPLY). */
static bool is_reply_muted(const struct client *client)
{
    bool is_off = client->reply_mode == REPLY_OFF || client->reply_mode == REPLY_SKIP;
    return is_off && !client->is_reply_push;
}

/* Completes the request. Its reply is sent when the gates are open. */
static void finish_request(struct client *client, const struct exec_gate *gates, int gate_count)
{
    ASSERT(client->request_state != REQUEST_NONE && gate_count >= 0);
    struct bytes reply = output_get_unfinished_reply(&client->output);
    bool has_failed = reply.size > 0 && reply.data[0] == '-';
    if (has_failed && !client->request.is_error_counted)
        stats_count_error(&client->server->stats, bytes_of(reply.data + 1, reply.size - 1));
    if (client->request_stats != NULL && has_failed)
        client->request_stats->failed++;
    bool is_muted = is_reply_muted(client) && client->proxy == NULL;
    if (has_failed &&
        (client->last_command == NULL || (client->last_command->flags & CMD_READONLY) == 0))
        order_note_error(client, reply, is_muted);
    if (gate_count > 0)
        order_note_gates(client, gates, gate_count);
    if (client->request.has_published)
        order_note_messages(client);
    client->request.has_published = false;
    client->is_reply_push = false;
    if (client->reply_mode == REPLY_SKIP)
        client->reply_mode = REPLY_ON;
    if (client->reply_mode == REPLY_SKIP_NEXT)
        client->reply_mode = REPLY_SKIP;
    for (int i = 0; i < gate_count; i++)
        client->written_shards |= (uint64_t)!gates[i].is_read << (gates[i].shard % 64);
    server_note_completed_request(client->server, gate_count > 0);
    if (client->proxy != NULL)
        proxy_finish_request(client, gates, gate_count);
    if (is_muted)
        output_finish_muted_reply(&client->output, gates,
                                  NODE_MUTANT(muted_writes_are_not_kept) ? 0 : gate_count);
    else
        output_finish_reply(&client->output, gates, gate_count);
    if (output_is_truncated(&client->output))
        client_handle_output_change(client); /* closes the client, since the reply is truncated */
    if (client->tracking != NULL)
        tracking_end_request(client);
    if (client->request.block_state.size > 0)
        buf_free(&client->request.block_state);
    client->request_state = REQUEST_NONE;
    client->request_stats = NULL;
    client->is_request_shown = client->request.is_culprit = false;
    input_finish_request(&client->input);
}

static void execute_without_shard(struct client *client, const struct command *command)
{
    ASSERT(client->request_state == REQUEST_READY);
    struct server *server = client->server;
    struct call call = {
        .argv = client->request.argv,
        .argc = client->request.argc,
        .command = command,
        .table = server->table,
        .reply = begin_reply(client),
        .database = client->database,
        .now_ms = (int64_t)(server->now.wall_us / 1000),
        .now_us = (int64_t)server->now.wall_us,
        .client = client,
    };
    command->function(&call);
    client->database = call.database;
}

static void finish_exec_request(struct client *client)
{
    ASSERT(client->request_state == REQUEST_WAITING && !client->is_closed);
    struct request *request = &client->request;
    if (request->redirect.reason != EXEC_REDIRECT_NONE && !request->is_culprit &&
        forwarding_applies(client, &request->redirect)) {
        forwarding_send_returned(client);
        return;
    }
    if (NODE_MUTANT(local_replies_count_as_newest))
        request->leader_reply_us = 0;
    bool changes_records = exec_request_changes_records(request);
    bool is_redirected = request->redirect.reason != EXEC_REDIRECT_NONE;
    if (is_redirected) {
        if (request->is_culprit)
            reply_error(&request->reply, FORWARDING_ABORTED);
        else
            redirect_write_error(&request->redirect, client, &request->reply);
    } else if (client->server->tracking.clients > 0 && request->queue == NULL) {
        tracking_record_command(client, request->command, request->argv, request->argc,
                                request->gate_count == 0 ? NULL : &request->gates[0]);
    }
    int database = client->database;
    client->database = request->database;
    account_record_request(client);
    struct exec_gate gate;
    bool is_kept = client->output.keeps_requests && !request->is_undone &&
                   !(NODE_MUTANT(muted_writes_are_not_kept) && is_reply_muted(client));
    if (is_kept && !is_redirected && !changes_records)
        forwarding_order_behind_writes(client, &gate);
    if (is_kept && request->gate_count > 0)
        forwarding_keep_request(client, database);
    if (request->queue != NULL) {
        client_discard_transaction(client);
        request->queue = NULL;
    }
    if (changes_records && request->gate_count == 1)
        pubsub_wait_for_record_change(client, request->gates[0]);
    else
        finish_request(client, request->gates, request->gate_count);
    request->is_error_counted = false;
    if (request->unpublished.size > 0)
        exec_publish_messages(client->server->exec, request);
}

/* Returns whether a replica may answer the current request of a READONLY client.
 *
 * A replica lacks the writes that the leader has executed but not committed. If such a write
 * precedes WATCH, it does not make EXEC fail either, so the leader must answer until EXEC.
 *
 * If an earlier reply waits for a log entry, the entry may be lost and its request be executed
 * again. A read that exec returns is held until then (forwarding_send_returned). */
static bool may_read_replicas(const struct client *client)
{
    if (client->watch != 0 && !NODE_MUTANT(watching_clients_read_replicas))
        return false;
    if (client->home != NULL && output_is_gated(&client->output))
        return false;
    return client->request.token == NULL && !client->server->stale_users.are_stale;
}

/* Passes the request to exec. EXEC always takes this way, even if no command of the transaction
 * needs a shard. */
static void pass_to_exec(struct client *client, const struct command *command)
{
    ASSERT(client->request_state == REQUEST_READY && (command->runs & RUN_LOCAL) == 0);
    struct request *request = &client->request;
    request->command = command;
    if (client->forwarded > 0) {
        forwarding_send_next(client);
        return;
    }
    if (output_is_gated(&client->output) && order_holds_request(client)) {
        forwarding_hold(client);
        return;
    }
    request->database = client->database;
    request->accepts_stale = client->is_readonly && may_read_replicas(client);
    request->reply = begin_reply(client);
    client->request_state = REQUEST_WAITING;
    if ((command->runs & RUN_SCRIPT) != 0)
        account_show_request(client, command);
    enum exec_result result = exec_run(client->server->exec, request);
    request->busy_us += stopwatch_lap_us(&client->server->stopwatch);
    if (result == EXEC_DONE)
        finish_exec_request(client);
}

static void execute_transaction(struct client *client, const struct command *command)
{
    struct request *request = &client->request;
    ASSERT(transaction_can_run(client) && request->queue == NULL);
    request->queue = transaction_finish_queue(client->transaction);
    request->queue_count = client->transaction->count;
    request->watches = list_is_empty(&client->watches.watches) ? NULL : &client->watches;
    request->command = command;
    if (client->watch != 0)
        forwarding_send_local_command(client, client->watch_shard);
    else
        pass_to_exec(client, command);
}

static void queue_request(struct client *client, const struct command *command)
{
    ASSERT(client->transaction != NULL && (command->runs & RUN_UNQUEUED) == 0);
    const struct request *request = &client->request;
    struct reply reply = begin_reply(client);
    struct exec_redirect redirect = {.reason = EXEC_REDIRECT_NONE};
    if ((command->runs & RUN_LOCAL) == 0)
        redirect = exec_find_redirect(client->server->exec, command, request->argv, request->argc,
                                      client->is_readonly);
    if (redirect.reason != EXEC_REDIRECT_NONE && !forwarding_applies(client, &redirect)) {
        redirect_write_error(&redirect, client, &reply);
        transaction_abort(client->transaction);
    } else {
        transaction_queue_command(client->transaction, command, request->argv, request->argc);
        reply_simple(&reply, "QUEUED");
    }
    /* For a client of another node, that node has applied its own limit. */
    if (client->proxy == NULL &&
        client_query_size(client) > client->server->config->client_query_buffer_limit)
        client_close_soon(client);
    client->request_stats = NULL; /* EXEC counts the command */
    finish_request(client, NULL, 0);
}

static void execute_local_command(struct client *client, const struct command *command)
{
    if (output_is_gated(&client->output) && order_holds_local_command(client, command)) {
        forwarding_hold(client);
        return;
    }
    execute_without_shard(client, command);
    client->request.busy_us = stopwatch_lap_us(&client->server->stopwatch);
    if (client->request_state == REQUEST_READY && !client->is_held) {
        account_record_request(client);
        finish_request(client, NULL, 0);
    }
}

static void execute_command(struct client *client, const struct command *command)
{
    if (server_is_paused(client->server) && pause_delay_if_needed(client, command))
        return;
    if (client->transaction != NULL && (command->runs & RUN_UNQUEUED) == 0) {
        queue_request(client, command);
    } else if ((command->runs & RUN_QUEUE) != 0 && transaction_can_run(client)) {
        execute_transaction(client, command);
    } else if ((command->runs & (RUN_LOCAL | RUN_QUEUE)) != 0) {
        execute_local_command(client, command);
    } else {
        pass_to_exec(client, command);
    }
}

/* Returns whether the request is part of an HTTP request, which must not be executed. A web page
 * can make a visitor's browser send HTTP requests to a server in the visitor's network, and the
 * lines of the body would be executed as commands. Every such request has "POST" or a "Host:"
 * header before the body. */
static bool is_http_request(const struct client *client)
{
    struct bytes name = client->request.argv[0];
    return bytes_is_word(name, "post") || bytes_is_word(name, "host:");
}

/* Returns whether the input begins with a handshake of TLS, although the port of the client is not
 * tls-port. Without this check, the client would wait for ever if the handshake has no line end. */
static bool has_sent_tls(const struct client *client)
{
    size_t at = client->input.head;
    const uint8_t *input = client->input.bytes.data;
    return client->input.bytes.size > at + 1 && input[at] == TLS_HANDSHAKE_RECORD &&
           input[at + 1] == TLS_MAJOR_VERSION;
}

/* Closes a client that uses another protocol. To protect the disk, logs only one such client per
 * interval with a high level. */
static void close_foreign_client(struct client *client, const char *why)
{
    struct server *server = client->server;
    uint64_t now_us = server->now.boot_us;
    ASSERT(server->foreign_logged_us <= now_us);
    client_close_soon(client);
    bool is_due = server->foreign_logged_us == 0 ||
                  now_us - server->foreign_logged_us >= FOREIGN_LOG_EVERY_US;
    if (is_due)
        server->foreign_logged_us = now_us;
    client_log_close_reason(client, is_due ? LOG_LEVEL_WARNING : LOG_LEVEL_VERBOSE, why);
}

static void execute_request(struct client *client)
{
    ASSERT(client->request_state == REQUEST_READY);
    const struct input_request *parsed = input_current(&client->input);
    const struct command *command = parsed->command, *container = parsed->container;
    client->request_stats = parsed->stats;
    client->last_command = command;
    client->last_container = container;
    bool may_be_foreign = command == NULL && client->proxy == NULL;
    if (may_be_foreign && is_http_request(client)) {
        close_foreign_client(client, "it sent an HTTP request. This may be an attack by a web page "
                                     "that uses a visitor's browser to send commands");
        return;
    }
    if (may_be_foreign && has_sent_tls(client)) {
        close_foreign_client(client, TLS_ON_PLAIN_PORT);
        return;
    }
    struct refusal refusal = {.command = command, .container = container};
    if (command != NULL && (command->runs & RUN_WRAPS) != 0 && client->request.token == NULL &&
        (once_ends_transaction(client) || !refusal_is_needed(&refusal, client))) {
        once_unwrap_request(client);
        parse_find_inner_command(client);
        execute_request(client); /* An inner ONCE is refused (once_accepts_command). */
        return;
    }
    if (client->home != NULL && forwarding_must_hold(client, command)) {
        forwarding_hold(client);
        return;
    }
    if (refusal_is_needed(&refusal, client)) {
        if (refusal.reason == REFUSAL_STALE_USERS && stale_users_delay_request(client))
            return;
        if (command != NULL && (command->runs & RUN_QUEUE) != 0)
            account_show_request(client, command); /* EXEC has ended the transaction */
        struct reply reply = begin_reply(client);
        refusal_reply(&refusal, client, &reply);
        if (client->request_stats != NULL)
            client->request_stats->rejected++;
        client->request_stats = NULL;
        finish_request(client, NULL, 0);
        return;
    }
    client->request.command = command;
    execute_command(client, command);
    if (client->request_state == REQUEST_WAITING && (command->flags & CMD_BLOCKING) != 0)
        account_show_request(client, command);
}

void client_complete_request(struct client *client)
{
    ASSERT(client->request_state == REQUEST_WAITING);
    ASSERT(client->wait == NULL && client->confirmation == NULL);
    if (client->is_closed) {
        /* The client may have disconnected because the command was slow. So the command is recorded
         * in the slow log, too. */
        account_record_request(client);
        if (client->request.redirect.reason == EXEC_REDIRECT_NONE)
            exec_publish_messages(client->server->exec, &client->request);
        client_handle_completed_orphan(client);
        return;
    }
    const void *outer = crash_swap_subject(&client->request);
    finish_exec_request(client);
    (void)crash_swap_subject(outer);
    if (!client->is_held)
        client_make_runnable(client);
}

void client_finish_forwarded_request(struct client *client)
{
    (void)begin_reply(client); /* The reply remains empty. */
    account_record_request(client);
    finish_request(client, NULL, 0);
}

void client_complete_confirmed_request(struct client *client)
{
    ASSERT(client->request_state == REQUEST_WAITING && client->confirmation == NULL);
    finish_request(client, &client->confirmed_gate, 1);
    client_make_runnable(client);
    client_handle_output_change(client);
}

struct reply client_begin_delayed_reply(struct client *client)
{
    ASSERT(client->request_state == REQUEST_WAITING);
    return begin_reply(client);
}

void client_finish_delayed_reply(struct client *client)
{
    ASSERT(client->request_state == REQUEST_WAITING);
    account_record_request(client);
    finish_request(client, NULL, 0);
    client_make_runnable(client);
    client_handle_output_change(client);
}

void client_fail_waiting_request(struct client *client, const char *error)
{
    struct reply reply = client_begin_delayed_reply(client);
    reply_error(&reply, "%s", error);
    client_finish_delayed_reply(client);
}

/* Handles the end of the input, and input that is no request. The connection is closed only after
 * all earlier requests are answered. */
static void handle_missing_request(struct client *client)
{
    client->order.has_failed_write = false;
    if (client->forwarded > 0)
        return;
    if (client->proxy != NULL) {
        proxy_handle_missing_request(client);
        return;
    }
    if (client->has_bad_input && !client->is_closing)
        report_protocol_error(client);
    if (has_sent_tls(client))
        close_foreign_client(client, TLS_ON_PLAIN_PORT);
    else if (client->is_input_ended && !client->is_closing)
        client_close_after_output(client);
}

/* Executes the next request. Returns true if no further request can be executed now. */
static bool execute_next_request(struct client *client)
{
    if (!client_may_execute_request(client))
        return true;
    if (client->request_state == REQUEST_NONE && !begin_request(client)) {
        handle_missing_request(client);
        return true;
    }
    output_hold_pushes(&client->output);
    const void *outer = crash_swap_subject(&client->request);
    execute_request(client);
    (void)crash_swap_subject(outer);
    output_release_pushes(&client->output);
    if (client_unsent_size(client) > SERVER_OUTPUT_STALL_BYTES ||
        client->output.barrier_count >= OUTPUT_BARRIERS_FULL)
        client->is_stalled = true;
    return client->request_state == REQUEST_READY; /* held, or delayed by CLIENT PAUSE */
}

void client_execute_requests(struct client *client)
{
    ASSERT(!client->is_closed);
    struct server *server = client->server;
    if (client->created_us == 0)
        client->created_us = server->now.boot_us;
    client->last_active_us = server->now.boot_us;
    list_remove(&client->age_link);
    if (client->proxy == NULL) /* Only the home can tell whether its client is idle. */
        list_push_back(&server->active, &client->age_link);
    int count = 0;
    while (count < SERVER_REQUESTS_PER_TURN && !execute_next_request(client))
        count++;
    if (count == SERVER_REQUESTS_PER_TURN && client_may_execute_request(client))
        client_make_runnable(client);
    client_handle_output_change(client);
    if (!client->is_reading)
        client_update_socket_events(client);
    /* A client with pipelines has a larger buffer, which it keeps until it is idle. */
    if (client->input.bytes.size == 0 && client->input.bytes.capacity == BUF_POOL_SIZE)
        buf_pool_release(&server->pool, &client->input.bytes);
}
