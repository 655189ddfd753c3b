/* Creates, reads, writes and closes clients, and limits the size of their buffers. parse.c
 * parses the requests, and run.c executes them.
 *
 * A client that must be closed is first only marked (client_close_soon), because callers on the
 * stack may still use it. server_close_marked_clients frees the client at the end of the phase. */
#include "server/session/session.h"

#include "base/mem.h"
#include "base/mutants.h"
#include "forward/message.h"
#include "server/session/client_texts.h"
#include "server/push/monitor.h"
#include "server/state.h"
#include "server/push/pubsub.h"
#include "server/request/script_wait.h"
#include "server/session/login.h"
#include "server/wait_commands.h"

enum {
    WRITE_MAX = 4 * 1024 * 1024, /* maximum bytes that are written to a client per turn */
    /* If an I/O thread has this much unwritten output of a client, no more is passed on. */
    PASSED_MAX = 256 * 1024,
};

static void init_list_links(struct client *client)
{
    list_init(&client->all_link);
    list_init(&client->run_link);
    list_init(&client->write_link);
    list_init(&client->gate_link);
    list_init(&client->age_link);
    list_init(&client->closing_link);
    list_init(&client->soft_link);
    list_init(&client->monitor_link);
    list_init(&client->watches.watches);
}

struct client *client_new(struct server *server)
{
    ASSERT(server->users.standard != NULL);
    struct client *client = mem_zero(sizeof(*client));
    client->server = server;
    client->id = ++server->next_client_id;
    client->conn.source.fd = -1;
    client->protocol = 2;
    sessions_begin(client);
    client->request.client = client;
    client->output.pool = &server->pool;
    client->home = server->forwarding.home;
    client->output.keeps_requests = client->home != NULL;
    init_list_links(client);
    list_push_back(&server->clients, &client->all_link);
    hash_index_add(&server->clients_by_id, &client->by_id, client->id);
    server->client_count++;
    server->stats.connections++;
    client_make_runnable(client); /* client_execute_requests sets created_us */
    return client;
}

void client_close_soon(struct client *client)
{
    if (client->is_closing_soon)
        return;
    ASSERT(!client->is_closed && list_is_empty(&client->closing_link));
    ASSERT(client->proxy == NULL); /* Only the home of a proxy ends it (proxy.h). */
    client->is_closing_soon = true;
    list_remove(&client->run_link);
    list_remove(&client->write_link);
    list_remove(&client->gate_link);
    list_remove(&client->soft_link);
    list_push_back(&client->server->closing, &client->closing_link);
}

static void remove_from_all_lists(struct client *client)
{
    list_remove(&client->all_link);
    list_remove(&client->run_link);
    list_remove(&client->write_link);
    list_remove(&client->gate_link);
    list_remove(&client->age_link);
    list_remove(&client->closing_link);
    list_remove(&client->soft_link);
}

/* Cancels the request of the client, if there is one. Returns false if exec is executing the
 * request and cannot cancel it. SHUTDOWN, SAVE and WAIT are never in exec. */
static bool cancel_request(struct client *client)
{
    /* The request only waits for other nodes. exec does not use it any more. */
    if (client->confirmation != NULL) {
        ASSERT(client->request_state == REQUEST_WAITING);
        pubsub_free_confirmation(client);
        client->request_state = REQUEST_NONE;
        return true;
    }
    if (client->request_state == REQUEST_WAITING &&
        (client->request.command->runs & RUN_LOCAL) == 0 &&
        !exec_cancel_request(client->server->exec, &client->request))
        return false;
    wait_free(client);
    script_wait_free(client);
    client->request_state = REQUEST_NONE;
    return true;
}

static void close_connection(struct client *client)
{
    ASSERT(client->has_socket);
    client->has_socket = false;
    if (client->link != NULL) {
        io_link_close(client->link);
        client->link = NULL;
        client->conn.source.fd = -1;
        return;
    }
    loop_remove(client->server->loop, &client->conn.source);
    conn_close(&client->conn);
}

void client_disconnect(struct client *client)
{
    struct server *server = client->server;
    if (client->is_closed)
        return;
    client->is_closed = client->is_closing_soon = true;
    remove_from_all_lists(client);
    pubsub_unsubscribe_all(client);
    tracking_stop(client);
    monitor_stop(client);
    hash_index_remove(&server->clients_by_id, &client->by_id);
    ASSERT(server->client_count > 0);
    server->client_count--;
    if (client->has_socket)
        close_connection(client);
    forwarding_forget_client(client);
    if (cancel_request(client))
        client_discard_transaction(client);
    else
        list_push_back(&server->orphans, &client->all_link);
}

void client_free(struct client *client)
{
    client_disconnect(client);
    client->is_owned = false;
    if (client->request_state == REQUEST_WAITING)
        return; /* The client is orphaned: client_handle_completed_orphan frees it later. */
    client_free_disconnected(client);
}

/* Ends subscriptions, CLIENT TRACKING, MONITOR and the transaction of the client. To be called when
 * the client disconnects, and again when its last request is complete: a transaction that was still
 * running may contain SUBSCRIBE or CLIENT TRACKING. */
static void end_session(struct client *client)
{
    pubsub_unsubscribe_all(client);
    tracking_stop(client);
    monitor_stop(client);
    client_discard_transaction(client);
}

void client_handle_completed_orphan(struct client *client)
{
    ASSERT(client->is_closed && client->request_state == REQUEST_WAITING);
    client->request_state = REQUEST_NONE;
    end_session(client);
    list_remove(&client->all_link);
    if (!client->is_owned)
        client_free_disconnected(client);
}

void client_free_disconnected(struct client *client)
{
    ASSERT(client->is_closed);
    ASSERT(client->wait == NULL && client->confirmation == NULL && client->script_wait == NULL);
    end_session(client);
    list_remove(&client->all_link);
    users_set_client_account(client, NULL);
    pubsub_free_subscriber(client);
    output_free(&client->output);
    buf_free(&client->gather.elements);
    buf_free(&client->gather.last);
    buf_free(&client->request.unpublished);
    buf_free(&client->request.block_state);
    input_free(&client->input);
    mem_free(client->forward_address);
    mem_free(client->name);
    mem_free(client->lib_name);
    mem_free(client->lib_version);
    mem_free(client);
}

void client_close_after_output(struct client *client)
{
    ASSERT(!client->is_closed);
    if (client->proxy != NULL)
        return; /* The connection belongs to another node. */
    client->is_closing = true;
    list_remove(&client->run_link);
    client_update_socket_events(client);
    client_handle_output_change(client);
}

bool client_may_execute_request(const struct client *client)
{
    return !client->is_closing_soon && !client->is_closing && !client->is_stalled &&
           client->request_state != REQUEST_WAITING;
}

void client_make_runnable(struct client *client)
{
    ASSERT(!client->is_closed);
    if (client->is_closing_soon || client->request_state == REQUEST_WAITING)
        return;
    client->is_held = false;
    list_remove(&client->run_link);
    list_push_back(&client->server->runnable, &client->run_link);
}

static bool is_above_limit(uint64_t size, uint64_t limit)
{
    return limit > 0 && size > limit;
}

const struct config_output_limit *client_output_limit(const struct client *client)
{
    /* The home applies the configured limits. A larger reply than this cannot be sent there. */
    static const struct config_output_limit of_proxy = {.hard = FORWARD_MESSAGE_MAX};
    if (client->proxy != NULL)
        return &of_proxy;
    enum config_client_class class =
        pubsub_is_subscribed(client) ? CONFIG_CLIENT_PUBSUB : CONFIG_CLIENT_NORMAL;
    return &client->server->config->client_output_buffer_limit[class];
}

/* Applies client-output-buffer-limit. A client above the hard limit is closed at once. A client
 * above the soft limit is put on server->over_soft, and sweep.c closes it if it stays there for too
 * long. */
static void check_output_limits(struct client *client)
{
    ASSERT(!client->is_closing_soon);
    struct server *server = client->server;
    const struct config_output_limit *limit = client_output_limit(client);
    size_t unsent = client_unsent_size(client);
    /* The limit for messages of channels also applies to invalidation messages. Replies are not
     * counted. */
    uint64_t messages_max = server->config->client_output_buffer_limit[CONFIG_CLIENT_PUBSUB].hard;
    bool ignores_messages = is_above_limit(client->unread_messages, messages_max);
    if (output_is_truncated(&client->output) || is_above_limit(unsent, limit->hard) ||
        ignores_messages) {
        server->stats.output_limit_closes++;
        client_log_close_reason(client, LOG_LEVEL_WARNING,
                                "its unsent replies exceed client-output-buffer-limit");
        client_close_soon(client);
        return;
    }
    bool is_over = is_above_limit(unsent, limit->soft);
    if (!is_over)
        list_remove(&client->soft_link);
    if (!is_over || !list_is_empty(&client->soft_link))
        return;
    client->over_soft_us = server->now.boot_us;
    list_push_back(&server->over_soft, &client->soft_link);
}

/* Adds the link to the list if `belongs` is true, otherwise removes it. If the link is already on
 * the list, it keeps its position. */
static void set_list_membership(struct list *link, struct list *list, bool belongs)
{
    if (!belongs)
        list_remove(link);
    else if (list_is_empty(link))
        list_push_back(list, link);
}

static bool must_stall(const struct client *client)
{
    return client_unsent_size(client) > SERVER_OUTPUT_STALL_BYTES ||
           client->output.barrier_count >= OUTPUT_BARRIERS_FULL;
}

static bool may_resume(const struct client *client)
{
    return client_unsent_size(client) <= SERVER_OUTPUT_RESUME_BYTES &&
           client->output.barrier_count <= OUTPUT_BARRIERS_FULL / 2;
}

static void update_stalled_state(struct client *client)
{
    if (!client->is_stalled) {
        client->is_stalled = must_stall(client);
    } else if (may_resume(client)) {
        client->is_stalled = false;
        client_make_runnable(client);
    }
}

static bool is_write_blocked(const struct client *client)
{
    return client->link == NULL ? client->is_write_blocked
                                : io_link_unwritten_size(client->link) >= PASSED_MAX;
}

/* The I/O thread does not report each reply that it has written. It does so only if the client
 * waits for this: to be closed, to execute further requests, or to pass more output on.
 *
 * The thread may write while the loop examines the size of the unwritten output. So this size must
 * not decide whether a report is needed: the client could wait for a report that nobody has
 * requested. */
static void request_written_report(struct client *client, bool is_blocked)
{
    ASSERT(client->link != NULL);
    bool waits = is_blocked || client->is_closing || client->is_stalled ||
                 !list_is_empty(&client->soft_link);
    if (!waits || client->awaits_written || !io_link_has_unreported_output(client->link))
        return;
    client->awaits_written = true;
    io_link_notify_written(client->link);
}

void client_handle_output_change(struct client *client)
{
    struct server *server = client->server;
    if (client->is_closing_soon)
        return;
    if (client->proxy == NULL)
        check_output_limits(client);
    if (client->is_closing_soon)
        return;
    update_stalled_state(client);
    set_list_membership(&client->gate_link, &server->gated, output_is_gated(&client->output));
    bool has_output = (client->has_socket || client->is_abandoned) &&
                      output_sendable_bytes(&client->output).size > 0;
    bool can_write = has_output && !is_write_blocked(client);
    set_list_membership(&client->write_link, &server->writable, can_write);
    if (client->link != NULL)
        request_written_report(client, has_output && !can_write);
    bool awaits_reply = client->request_state == REQUEST_WAITING || client->forwarded > 0;
    /* Muted and lost replies have no bytes, but their requests may have to be executed again. */
    bool is_decided = !output_is_gated(&client->output) || NODE_MUTANT(closing_drops_lost_writes);
    if (client->is_closing && !awaits_reply && client_unsent_size(client) == 0 && is_decided)
        client_close_soon(client);
}

struct client *client_find(const struct server *server, uint64_t id)
{
    struct hash_node *node = hash_index_find(&server->clients_by_id, id);
    struct client *client = node == NULL ? NULL : CONTAINER_OF(node, struct client, by_id);
    bool is_visible = client != NULL && !client->is_closing_soon && client->proxy == NULL;
    return is_visible ? client : NULL;
}

void client_push_message(struct client *client, struct bytes message, const struct exec_gate *gate)
{
    if (client_unsent_size(client) == 0)
        client->unread_messages = 0;
    client->unread_messages += message.size;
    output_push(&client->output, message, gate);
    client_handle_output_change(client);
}

/* Returns whether to read from the socket of the client now. While the client cannot execute
 * requests, its input remains in the kernel, and TCP makes the sender slow down. */
static bool accepts_input(const struct client *client)
{
    return client_may_execute_request(client) && !client->is_input_ended &&
           !client->has_bad_input && client->request_state == REQUEST_NONE &&
           list_is_empty(&client->run_link);
}

static bool is_in_blocking_command(const struct client *client)
{
    if (client->request_state != REQUEST_WAITING)
        return false;
    const struct command *command = client->request.command;
    bool waits_for_copies = /* WAIT or WAITAOF, here or at another node */
        client->wait != NULL || (client->awaited_number != 0 && (command->runs & RUN_LOCAL) != 0);
    return waits_for_copies || (command->flags & CMD_BLOCKING) != 0;
}

bool client_is_blocked(const struct client *client)
{
    if (client->awaited_number != 0)
        return is_in_blocking_command(client);
    return client->is_paused || client->wait != NULL ||
           (client->request_state == REQUEST_WAITING && exec_is_blocked(&client->request));
}

/* Passes the input on to the I/O thread if the client can execute its next request. */
static void update_link(struct client *client)
{
    if (client->is_reading)
        return;
    uint64_t limit = client->server->config->client_query_buffer_limit;
    size_t used = client_query_size(client) - input_size(&client->input);
    if (accepts_input(client)) {
        client->is_reading = true;
        io_link_read(client->link, &client->input, limit > used ? limit - used : 0);
    } else if (is_in_blocking_command(client)) {
        io_link_watch_hangup(client->link);
    }
}

void client_update_socket_events(struct client *client)
{
    if (client->is_abandoned && is_in_blocking_command(client))
        client_close_soon(client);
    if (!client->has_socket || client->is_closing_soon)
        return;
    if (client->link != NULL) {
        update_link(client);
        return;
    }
    uint32_t what = client->is_write_blocked ? conn_write_event(&client->conn) : 0;
    client->is_reading = accepts_input(client);
    if (client->is_reading)
        what |= conn_read_event(&client->conn);
    else if (is_in_blocking_command(client))
        /* Without this event, BLPOP of a disconnected client would wait for ever. */
        what |= NET_HANGUP;
    loop_change_events(client->server->loop, &client->conn.source, what);
}

bool client_close_if_query_too_big(struct client *client)
{
    struct server *server = client->server;
    uint64_t limit = server->config->client_query_buffer_limit;
    if (client_query_size(client) + input_positions_size(&client->input) <= limit)
        return false;
    server->stats.query_limit_closes++;
    client_log_close_reason(client, LOG_LEVEL_WARNING,
                            "its request exceeds client-query-buffer-limit");
    client_close_soon(client);
    return true;
}

/* A last request that waits on this node does not count, so it is cancelled. */
static bool has_unfinished_requests(const struct client *client)
{
    bool waits_here = client->request_state == REQUEST_WAITING && client->awaited_number == 0;
    size_t waiting_size = waits_here ? input_current(&client->input)->size : 0;
    return input_size(&client->input) > waiting_size || client->forwarded > 0 ||
           output_is_gated(&client->output);
}

void client_handle_broken_connection(struct client *client)
{
    if (client->is_closing_soon || client->is_abandoned)
        return;
    if (client->is_stalled || client->is_paused || is_in_blocking_command(client) ||
        !has_unfinished_requests(client)) {
        client_close_soon(client);
        return;
    }
    close_connection(client);
    client->is_abandoned = client->is_input_ended = true;
    client->is_reading = client->is_write_blocked = false;
    client_make_runnable(client);
    client_handle_output_change(client);
}

/* The peer sends nothing more. It may have closed only its sending direction, and still receive
 * replies. */
static void handle_end_of_input(struct client *client)
{
    client->is_input_ended = true;
    if (client_query_size(client) == 0 && client_unsent_size(client) == 0 &&
        !has_unfinished_requests(client)) {
        client_close_soon(client);
        return;
    }
    client_make_runnable(client);
    client_update_socket_events(client);
}

void client_handle_input(struct client *client, size_t size, enum conn_err err)
{
    if (err == CONN_BROKEN)
        client_handle_broken_connection(client);
    else if (err == CONN_ENDED)
        handle_end_of_input(client);
    if (size > 0 && !client->is_closing_soon && !client_close_if_query_too_big(client))
        client_make_runnable(client);
}

void client_read(struct client *client)
{
    ASSERT(client->has_socket && !client->is_closing_soon);
    if (!accepts_input(client)) {
        client_update_socket_events(client);
        return;
    }
    struct server *server = client->server;
    uint32_t awaited = conn_read_event(&client->conn);
    struct input_read read = input_read(&client->input, &client->conn, &server->pool);
    server->stats.reads += read.calls;
    server->stats.bytes_in += read.size;
    if (conn_read_event(&client->conn) != awaited)
        client_update_socket_events(client);
    client_handle_input(client, read.size, read.err);
}

void client_handle_report(struct client *client, uint32_t events)
{
    if (client->is_closing_soon)
        return;
    if ((events & IO_HAS_INPUT) != 0) {
        ASSERT(client->is_reading);
        io_link_take_input(client->link, &client->input);
        client->is_reading = false;
        client_handle_input(client, input_size(&client->input),
                            (events & IO_INPUT_ENDED) != 0 ? CONN_ENDED : CONN_OK);
    }
    if ((events & IO_WRITTEN) != 0) {
        client->awaits_written = false;
        client_handle_output_change(client);
    }
    if ((events & IO_BROKEN) != 0)
        client_handle_broken_connection(client);
}

/* Passes the output that may be sent on to the I/O thread. */
static void pass_output(struct client *client)
{
    struct buf all = {0};
    size_t size = output_sendable_bytes(&client->output).size;
    if (size > BUF_POOL_SIZE && output_take_buffer(&client->output, &all)) {
        io_link_write_buf(client->link, &all);
        client_handle_output_change(client);
        return;
    }
    while (size > 0 && !is_write_blocked(client)) {
        size = size < PASSED_MAX ? size : PASSED_MAX;
        io_link_write(client->link, bytes_of(output_sendable_bytes(&client->output).data, size));
        output_remove_sent(&client->output, size);
        size = output_sendable_bytes(&client->output).size;
    }
    client_handle_output_change(client);
}

static void discard_output(struct client *client)
{
    for (size_t size; (size = output_sendable_bytes(&client->output).size) > 0;)
        output_remove_sent(&client->output, size);
    client_handle_output_change(client);
}

void client_write(struct client *client)
{
    if (client->is_abandoned) {
        discard_output(client);
        return;
    }
    ASSERT(client->has_socket && !client->is_closing_soon);
    if (client->link != NULL) {
        pass_output(client);
        return;
    }
    size_t total = 0;
    while (total < WRITE_MAX) {
        struct bytes bytes = output_sendable_bytes(&client->output);
        if (bytes.size == 0)
            break;
        size_t put;
        enum conn_err err = conn_write(&client->conn, bytes.data, bytes.size, &put);
        client->server->stats.writes += err == CONN_OK;
        if (err == CONN_BROKEN) {
            client_handle_broken_connection(client);
            return;
        }
        if (err == CONN_AGAIN) {
            client->is_write_blocked = true;
            client_update_socket_events(client);
            break;
        }
        output_remove_sent(&client->output, put);
        total += put;
    }
    client->server->stats.bytes_out += total;
    client_handle_output_change(client);
}

void client_discard_transaction(struct client *client)
{
    transaction_free(client->transaction);
    client->transaction = NULL;
    client->watch = 0;
    if (!list_is_empty(&client->watches.watches) || client->watches.is_dirty)
        exec_unwatch_all(client->server->exec, &client->watches);
}

void client_reset_session(struct client *client)
{
    ASSERT(client->request_state == REQUEST_READY);
    client_discard_transaction(client);
    pubsub_unsubscribe_all(client);
    tracking_stop(client);
    monitor_stop(client);
    client->protocol = 2;
    client->database = 0;
    /* As in Redis, the request after CLIENT REPLY SKIP has no reply, also if it is RESET. */
    if (client->reply_mode != REPLY_SKIP)
        client->reply_mode = REPLY_ON;
    client->is_no_evict = client->is_readonly = client->request.keeps_access = false;
    sessions_begin(client);
    client_set_text(&client->name, (struct bytes){0});
}

void client_free_idle_buffers(struct client *client)
{
    if (!pubsub_is_subscribed(client))
        pubsub_free_subscriber(client);
    output_free_if_empty(&client->output);
    if (client->request_state == REQUEST_NONE)
        input_shrink(&client->input);
    if (client->link != NULL)
        io_link_shrink(client->link);
}

size_t client_query_size(const struct client *client)
{
    size_t transaction = client->transaction == NULL ? 0 : transaction_memory(client->transaction);
    return input_size(&client->input) + transaction;
}

size_t client_memory(const struct client *client)
{
    size_t transaction = client->transaction == NULL
                             ? 0
                             : sizeof(struct transaction) + transaction_memory(client->transaction);
    return sizeof(*client) + client->input.bytes.capacity + input_argument_memory(&client->input) +
           client_output_memory(client) + transaction + pubsub_memory(client);
}

void client_set_text(char **field, struct bytes text)
{
    mem_free(*field);
    *field = NULL;
    if (text.size == 0)
        return;
    *field = mem_alloc(text.size + 1);
    memcpy(*field, text.data, text.size);
    (*field)[text.size] = '\0';
}
