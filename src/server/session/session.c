/* Creates, reads, writes and closes clients, and limits the size of their buffers. parse.c
 * parses the requests, and run.c executes them.
 *
 * A client that must be closed is first only marked (session_close_soon), because callers on the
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

static void init_list_links(struct session *session)
{
    list_init(&session->all_link);
    list_init(&session->run_link);
    list_init(&session->write_link);
    list_init(&session->gate_link);
    list_init(&session->age_link);
    list_init(&session->closing_link);
    list_init(&session->soft_link);
    list_init(&session->monitor_link);
    list_init(&session->watches.watches);
}

struct session *session_new(struct server *server)
{
    ASSERT(server->users.standard != NULL);
    struct session *session = mem_zero(sizeof(*session));
    session->server = server;
    session->id = ++server->next_client_id;
    session->conn.source.fd = -1;
    session->protocol = 2;
    login_begin(session);
    session->request.session = session;
    session->output.pool = &server->pool;
    session->home = server->forwarding.home;
    session->output.keeps_requests = session->home != NULL;
    init_list_links(session);
    list_push_back(&server->clients, &session->all_link);
    hash_index_add(&server->clients_by_id, &session->by_id, session->id);
    server->client_count++;
    server->stats.connections++;
    session_make_runnable(session); /* client_execute_requests sets created_us */
    return session;
}

void session_close_soon(struct session *session)
{
    if (session->is_closing_soon)
        return;
    ASSERT(!session->is_closed && list_is_empty(&session->closing_link));
    ASSERT(session->proxy == NULL); /* Only the home of a proxy ends it (proxy.h). */
    session->is_closing_soon = true;
    list_remove(&session->run_link);
    list_remove(&session->write_link);
    list_remove(&session->gate_link);
    list_remove(&session->soft_link);
    list_push_back(&session->server->closing, &session->closing_link);
}

static void remove_from_all_lists(struct session *session)
{
    list_remove(&session->all_link);
    list_remove(&session->run_link);
    list_remove(&session->write_link);
    list_remove(&session->gate_link);
    list_remove(&session->age_link);
    list_remove(&session->closing_link);
    list_remove(&session->soft_link);
}

/* Cancels the request of the client, if there is one. Returns false if exec is executing the
 * request and cannot cancel it. SHUTDOWN, SAVE and WAIT are never in exec. */
static bool cancel_request(struct session *session)
{
    /* The request only waits for other nodes. exec does not use it any more. */
    if (session->confirmation != NULL) {
        ASSERT(session->request_state == REQUEST_WAITING);
        pubsub_free_confirmation(session);
        session->request_state = REQUEST_NONE;
        return true;
    }
    if (session->request_state == REQUEST_WAITING &&
        (session->request.command->runs & RUN_LOCAL) == 0 &&
        !exec_cancel_request(session->server->exec, &session->request))
        return false;
    wait_free(session);
    script_wait_free(session);
    session->request_state = REQUEST_NONE;
    return true;
}

static void close_connection(struct session *session)
{
    ASSERT(session->has_socket);
    session->has_socket = false;
    if (session->link != NULL) {
        io_link_close(session->link);
        session->link = NULL;
        session->conn.source.fd = -1;
        return;
    }
    loop_remove(session->server->loop, &session->conn.source);
    conn_close(&session->conn);
}

void session_disconnect(struct session *session)
{
    struct server *server = session->server;
    if (session->is_closed)
        return;
    session->is_closed = session->is_closing_soon = true;
    remove_from_all_lists(session);
    pubsub_unsubscribe_all(session);
    tracking_stop(session);
    monitor_stop(session);
    hash_index_remove(&server->clients_by_id, &session->by_id);
    ASSERT(server->client_count > 0);
    server->client_count--;
    if (session->has_socket)
        close_connection(session);
    forwarding_forget_client(session);
    if (cancel_request(session))
        session_discard_transaction(session);
    else
        list_push_back(&server->orphans, &session->all_link);
}

void session_free(struct session *session)
{
    session_disconnect(session);
    session->is_owned = false;
    if (session->request_state == REQUEST_WAITING)
        return; /* The client is orphaned: session_handle_completed_orphan frees it later. */
    session_free_disconnected(session);
}

/* Ends subscriptions, CLIENT TRACKING, MONITOR and the transaction of the client. To be called when
 * the client disconnects, and again when its last request is complete: a transaction that was still
 * running may contain SUBSCRIBE or CLIENT TRACKING. */
static void end_session(struct session *session)
{
    pubsub_unsubscribe_all(session);
    tracking_stop(session);
    monitor_stop(session);
    session_discard_transaction(session);
}

void session_handle_completed_orphan(struct session *session)
{
    ASSERT(session->is_closed && session->request_state == REQUEST_WAITING);
    session->request_state = REQUEST_NONE;
    end_session(session);
    list_remove(&session->all_link);
    if (!session->is_owned)
        session_free_disconnected(session);
}

void session_free_disconnected(struct session *session)
{
    ASSERT(session->is_closed);
    ASSERT(session->wait == NULL && session->confirmation == NULL && session->script_wait == NULL);
    end_session(session);
    list_remove(&session->all_link);
    users_set_client_account(session, NULL);
    pubsub_free_subscriber(session);
    output_free(&session->output);
    buf_free(&session->gather.elements);
    buf_free(&session->gather.last);
    buf_free(&session->request.result.unpublished);
    buf_free(&session->request.block_state);
    input_free(&session->input);
    mem_free(session->forward_address);
    mem_free(session->name);
    mem_free(session->lib_name);
    mem_free(session->lib_version);
    mem_free(session);
}

void session_close_after_output(struct session *session)
{
    ASSERT(!session->is_closed);
    if (session->proxy != NULL)
        return; /* The connection belongs to another node. */
    session->is_closing = true;
    list_remove(&session->run_link);
    client_update_socket_events(session);
    session_handle_output_change(session);
}

bool session_may_execute_request(const struct session *session)
{
    return !session->is_closing_soon && !session->is_closing && !session->is_stalled &&
           session->request_state != REQUEST_WAITING;
}

void session_make_runnable(struct session *session)
{
    ASSERT(!session->is_closed);
    if (session->is_closing_soon || session->request_state == REQUEST_WAITING)
        return;
    session->is_held = false;
    list_remove(&session->run_link);
    list_push_back(&session->server->runnable, &session->run_link);
}

static bool is_above_limit(uint64_t size, uint64_t limit)
{
    return limit > 0 && size > limit;
}

const struct config_output_limit *session_output_limit(const struct session *session)
{
    /* The home applies the configured limits. A larger reply than this cannot be sent there. */
    static const struct config_output_limit of_proxy = {.hard = FORWARD_MESSAGE_MAX};
    if (session->proxy != NULL)
        return &of_proxy;
    enum config_client_class class =
        pubsub_is_subscribed(session) ? CONFIG_CLIENT_PUBSUB : CONFIG_CLIENT_NORMAL;
    return &session->server->config->client_output_buffer_limit[class];
}

/* Applies client-output-buffer-limit. A client above the hard limit is closed at once. A client
 * above the soft limit is put on server->over_soft, and sweep.c closes it if it stays there for too
 * long. */
static void check_output_limits(struct session *session)
{
    ASSERT(!session->is_closing_soon);
    struct server *server = session->server;
    const struct config_output_limit *limit = session_output_limit(session);
    size_t unsent = session_unsent_size(session);
    /* The limit for messages of channels also applies to invalidation messages. Replies are not
     * counted. */
    uint64_t messages_max = server->config->client_output_buffer_limit[CONFIG_CLIENT_PUBSUB].hard;
    bool ignores_messages = is_above_limit(session->unread_messages, messages_max);
    if (output_is_truncated(&session->output) || is_above_limit(unsent, limit->hard) ||
        ignores_messages) {
        server->stats.output_limit_closes++;
        session_log_close_reason(session, LOG_LEVEL_WARNING,
                                 "its unsent replies exceed client-output-buffer-limit");
        session_close_soon(session);
        return;
    }
    bool is_over = is_above_limit(unsent, limit->soft);
    if (!is_over)
        list_remove(&session->soft_link);
    if (!is_over || !list_is_empty(&session->soft_link))
        return;
    session->over_soft_us = server->now.boot_us;
    list_push_back(&server->over_soft, &session->soft_link);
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

static bool must_stall(const struct session *session)
{
    return session_unsent_size(session) > SERVER_OUTPUT_STALL_BYTES ||
           session->output.barrier_count >= OUTPUT_BARRIERS_FULL;
}

static bool may_resume(const struct session *session)
{
    return session_unsent_size(session) <= SERVER_OUTPUT_RESUME_BYTES &&
           session->output.barrier_count <= OUTPUT_BARRIERS_FULL / 2;
}

static void update_stalled_state(struct session *session)
{
    if (!session->is_stalled) {
        session->is_stalled = must_stall(session);
    } else if (may_resume(session)) {
        session->is_stalled = false;
        session_make_runnable(session);
    }
}

static bool is_write_blocked(const struct session *session)
{
    return session->link == NULL ? session->is_write_blocked
                                 : io_link_unwritten_size(session->link) >= PASSED_MAX;
}

/* The I/O thread does not report each reply that it has written. It does so only if the client
 * waits for this: to be closed, to execute further requests, or to pass more output on.
 *
 * The thread may write while the loop examines the size of the unwritten output. So this size must
 * not decide whether a report is needed: the client could wait for a report that nobody has
 * requested. */
static void request_written_report(struct session *session, bool is_blocked)
{
    ASSERT(session->link != NULL);
    bool waits = is_blocked || session->is_closing || session->is_stalled ||
                 !list_is_empty(&session->soft_link);
    if (!waits || session->awaits_written || !io_link_has_unreported_output(session->link))
        return;
    session->awaits_written = true;
    io_link_notify_written(session->link);
}

void session_handle_output_change(struct session *session)
{
    struct server *server = session->server;
    if (session->is_closing_soon)
        return;
    if (session->proxy == NULL)
        check_output_limits(session);
    if (session->is_closing_soon)
        return;
    update_stalled_state(session);
    set_list_membership(&session->gate_link, &server->gated, output_is_gated(&session->output));
    bool has_output = (session->has_socket || session->is_abandoned) &&
                      output_sendable_bytes(&session->output).size > 0;
    bool can_write = has_output && !is_write_blocked(session);
    set_list_membership(&session->write_link, &server->writable, can_write);
    if (session->link != NULL)
        request_written_report(session, has_output && !can_write);
    bool awaits_reply = session->request_state == REQUEST_WAITING || session->forwarded > 0;
    /* Muted and lost replies have no bytes, but their requests may have to be executed again. */
    bool is_decided = !output_is_gated(&session->output) || NODE_MUTANT(closing_drops_lost_writes);
    if (session->is_closing && !awaits_reply && session_unsent_size(session) == 0 && is_decided)
        session_close_soon(session);
}

struct session *session_find(const struct server *server, uint64_t id)
{
    struct hash_node *node = hash_index_find(&server->clients_by_id, id);
    struct session *session = node == NULL ? NULL : CONTAINER_OF(node, struct session, by_id);
    bool is_visible = session != NULL && !session->is_closing_soon && session->proxy == NULL;
    return is_visible ? session : NULL;
}

void session_push_message(struct session *session, struct bytes message,
                          const struct exec_gate *gate)
{
    if (session_unsent_size(session) == 0)
        session->unread_messages = 0;
    session->unread_messages += message.size;
    output_push(&session->output, message, gate);
    session_handle_output_change(session);
}

/* Returns whether to read from the socket of the client now. While the client cannot execute
 * requests, its input remains in the kernel, and TCP makes the sender slow down. */
static bool accepts_input(const struct session *session)
{
    return session_may_execute_request(session) && !session->is_input_ended &&
           !session->has_bad_input && session->request_state == REQUEST_NONE &&
           list_is_empty(&session->run_link);
}

static bool is_in_blocking_command(const struct session *session)
{
    if (session->request_state != REQUEST_WAITING)
        return false;
    const struct command *command = session->request.command;
    bool waits_for_copies = /* WAIT or WAITAOF, here or at another node */
        session->wait != NULL || (session->awaited_number != 0 && (command->runs & RUN_LOCAL) != 0);
    return waits_for_copies || (command->flags & CMD_BLOCKING) != 0;
}

bool session_is_blocked(const struct session *session)
{
    if (session->awaited_number != 0)
        return is_in_blocking_command(session);
    return session->is_paused || session->wait != NULL ||
           (session->request_state == REQUEST_WAITING && exec_is_blocked(&session->request));
}

/* Passes the input on to the I/O thread if the client can execute its next request. */
static void update_link(struct session *session)
{
    if (session->is_reading)
        return;
    uint64_t limit = session->server->config->client_query_buffer_limit;
    size_t used = session_query_size(session) - input_size(&session->input);
    if (accepts_input(session)) {
        session->is_reading = true;
        io_link_read(session->link, &session->input, limit > used ? limit - used : 0);
    } else if (is_in_blocking_command(session)) {
        io_link_watch_hangup(session->link);
    }
}

void client_update_socket_events(struct session *session)
{
    if (session->is_abandoned && is_in_blocking_command(session))
        session_close_soon(session);
    if (!session->has_socket || session->is_closing_soon)
        return;
    if (session->link != NULL) {
        update_link(session);
        return;
    }
    uint32_t what = session->is_write_blocked ? conn_write_event(&session->conn) : 0;
    session->is_reading = accepts_input(session);
    if (session->is_reading)
        what |= conn_read_event(&session->conn);
    else if (is_in_blocking_command(session))
        /* Without this event, BLPOP of a disconnected client would wait for ever. */
        what |= NET_HANGUP;
    loop_change_events(session->server->loop, &session->conn.source, what);
}

bool client_close_if_query_too_big(struct session *session)
{
    struct server *server = session->server;
    uint64_t limit = server->config->client_query_buffer_limit;
    if (session_query_size(session) + input_positions_size(&session->input) <= limit)
        return false;
    server->stats.query_limit_closes++;
    session_log_close_reason(session, LOG_LEVEL_WARNING,
                             "its request exceeds client-query-buffer-limit");
    session_close_soon(session);
    return true;
}

/* A last request that waits on this node does not count, so it is cancelled. */
static bool has_unfinished_requests(const struct session *session)
{
    bool waits_here = session->request_state == REQUEST_WAITING && session->awaited_number == 0;
    size_t waiting_size = waits_here ? input_current(&session->input)->size : 0;
    return input_size(&session->input) > waiting_size || session->forwarded > 0 ||
           output_is_gated(&session->output);
}

void client_handle_broken_connection(struct session *session)
{
    if (session->is_closing_soon || session->is_abandoned)
        return;
    if (session->is_stalled || session->is_paused || is_in_blocking_command(session) ||
        !has_unfinished_requests(session)) {
        session_close_soon(session);
        return;
    }
    close_connection(session);
    session->is_abandoned = session->is_input_ended = true;
    session->is_reading = session->is_write_blocked = false;
    session_make_runnable(session);
    session_handle_output_change(session);
}

/* The peer sends nothing more. It may have closed only its sending direction, and still receive
 * replies. */
static void handle_end_of_input(struct session *session)
{
    session->is_input_ended = true;
    if (session_query_size(session) == 0 && session_unsent_size(session) == 0 &&
        !has_unfinished_requests(session)) {
        session_close_soon(session);
        return;
    }
    session_make_runnable(session);
    client_update_socket_events(session);
}

void client_handle_input(struct session *session, size_t size, enum conn_err err)
{
    if (err == CONN_BROKEN)
        client_handle_broken_connection(session);
    else if (err == CONN_ENDED)
        handle_end_of_input(session);
    if (size > 0 && !session->is_closing_soon && !client_close_if_query_too_big(session))
        session_make_runnable(session);
}

void client_read(struct session *session)
{
    ASSERT(session->has_socket && !session->is_closing_soon);
    if (!accepts_input(session)) {
        client_update_socket_events(session);
        return;
    }
    struct server *server = session->server;
    uint32_t awaited = conn_read_event(&session->conn);
    struct input_read read = input_read(&session->input, &session->conn, &server->pool);
    server->stats.reads += read.calls;
    server->stats.bytes_in += read.size;
    if (conn_read_event(&session->conn) != awaited)
        client_update_socket_events(session);
    client_handle_input(session, read.size, read.err);
}

void client_handle_report(struct session *session, uint32_t events)
{
    if (session->is_closing_soon)
        return;
    if ((events & IO_HAS_INPUT) != 0) {
        ASSERT(session->is_reading);
        io_link_take_input(session->link, &session->input);
        session->is_reading = false;
        client_handle_input(session, input_size(&session->input),
                            (events & IO_INPUT_ENDED) != 0 ? CONN_ENDED : CONN_OK);
    }
    if ((events & IO_WRITTEN) != 0) {
        session->awaits_written = false;
        session_handle_output_change(session);
    }
    if ((events & IO_BROKEN) != 0)
        client_handle_broken_connection(session);
}

/* Passes the output that may be sent on to the I/O thread. */
static void pass_output(struct session *session)
{
    struct buf all = {0};
    size_t size = output_sendable_bytes(&session->output).size;
    if (size > BUF_POOL_SIZE && output_take_buffer(&session->output, &all)) {
        io_link_write_buf(session->link, &all);
        session_handle_output_change(session);
        return;
    }
    while (size > 0 && !is_write_blocked(session)) {
        size = size < PASSED_MAX ? size : PASSED_MAX;
        io_link_write(session->link, bytes_of(output_sendable_bytes(&session->output).data, size));
        output_remove_sent(&session->output, size);
        size = output_sendable_bytes(&session->output).size;
    }
    session_handle_output_change(session);
}

static void discard_output(struct session *session)
{
    for (size_t size; (size = output_sendable_bytes(&session->output).size) > 0;)
        output_remove_sent(&session->output, size);
    session_handle_output_change(session);
}

void client_write(struct session *session)
{
    if (session->is_abandoned) {
        discard_output(session);
        return;
    }
    ASSERT(session->has_socket && !session->is_closing_soon);
    if (session->link != NULL) {
        pass_output(session);
        return;
    }
    size_t total = 0;
    while (total < WRITE_MAX) {
        struct bytes bytes = output_sendable_bytes(&session->output);
        if (bytes.size == 0)
            break;
        size_t put;
        enum conn_err err = conn_write(&session->conn, bytes.data, bytes.size, &put);
        session->server->stats.writes += err == CONN_OK;
        if (err == CONN_BROKEN) {
            client_handle_broken_connection(session);
            return;
        }
        if (err == CONN_AGAIN) {
            session->is_write_blocked = true;
            client_update_socket_events(session);
            break;
        }
        output_remove_sent(&session->output, put);
        total += put;
    }
    session->server->stats.bytes_out += total;
    session_handle_output_change(session);
}

void session_discard_transaction(struct session *session)
{
    transaction_free(session->transaction);
    session->transaction = NULL;
    session->watch = 0;
    if (!list_is_empty(&session->watches.watches) || session->watches.is_dirty)
        exec_unwatch_all(session->server->exec, &session->watches);
}

void session_reset(struct session *session)
{
    ASSERT(session->request_state == REQUEST_READY);
    session_discard_transaction(session);
    pubsub_unsubscribe_all(session);
    tracking_stop(session);
    monitor_stop(session);
    session->protocol = 2;
    session->database = 0;
    /* As in Redis, the request after CLIENT REPLY SKIP has no reply, also if it is RESET. */
    if (session->reply_mode != REPLY_SKIP)
        session->reply_mode = REPLY_ON;
    session->is_no_evict = session->is_readonly = session->request.keeps_access = false;
    login_begin(session);
    session_set_text(&session->name, (struct bytes){0});
}

void client_free_idle_buffers(struct session *session)
{
    if (!pubsub_is_subscribed(session))
        pubsub_free_subscriber(session);
    output_free_if_empty(&session->output);
    if (session->request_state == REQUEST_NONE)
        input_shrink(&session->input);
    if (session->link != NULL)
        io_link_shrink(session->link);
}

size_t session_query_size(const struct session *session)
{
    size_t transaction =
        session->transaction == NULL ? 0 : transaction_memory(session->transaction);
    return input_size(&session->input) + transaction;
}

size_t session_memory(const struct session *session)
{
    size_t transaction =
        session->transaction == NULL
            ? 0
            : sizeof(struct transaction) + transaction_memory(session->transaction);
    return sizeof(*session) + session->input.bytes.capacity +
           input_argument_memory(&session->input) + session_output_memory(session) + transaction +
           pubsub_memory(session);
}

void session_set_text(char **field, struct bytes text)
{
    mem_free(*field);
    *field = NULL;
    if (text.size == 0)
        return;
    *field = mem_alloc(text.size + 1);
    memcpy(*field, text.data, text.size);
    (*field)[text.size] = '\0';
}
