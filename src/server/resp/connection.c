/* Reads, writes and closes connections, and limits the size of their buffers. requests.c parses the
 * input and executes it. */
#include "server/resp/connection.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "server/access/unauthenticated.h"
#include "server/request/lifetime.h"
#include "server/request/requests.h"
#include "server/resp/batch.h"

enum {
    WRITE_MAX = 4 * 1024 * 1024, /* maximum bytes that are written to a client per turn */
    /* If an I/O thread has this much unwritten output of a client, no more is passed on. */
    PASSED_MAX = 256 * 1024,
    /* An I/O thread returns an incomplete request whenever it has grown by half, so that the loop
     * can count its memory. Without maxmemory-clients, it must also grow by this size. */
    PASSED_INPUT_STEP = 128 * 1024,
    /* The limits of a client without a login. Its longest useful request is a HELLO with a user
     * and a password of RESP_UNAUTHENTICATED_BULK_MAX each. */
    UNTRUSTED_QUERY_MAX = 2 * RESP_UNAUTHENTICATED_BULK_MAX + 2 * INPUT_UNTRUSTED_READ_MAX,
    UNTRUSTED_STALL_BYTES = 4 * 1024,
};

/* ---- sizes ---- */

/* Returns the size of the input that is not executed yet, with the commands queued by MULTI. */
static size_t query_size(const struct connection *connection)
{
    const struct transaction *transaction = connection->session->transaction;
    return input_size(&connection->input) +
           (transaction == NULL ? 0 : transaction_memory(transaction));
}

static size_t input_memory(const struct input *input)
{
    return input->bytes.capacity + input_argument_memory(input);
}

static bool is_untrusted(const struct connection *connection)
{
    return !connection->input.rules.is_trusted && connection->has_socket;
}

static uint64_t query_limit(const struct connection *connection)
{
    return is_untrusted(connection)
               ? UNTRUSTED_QUERY_MAX
               : connection->session->sessions->config->client_query_buffer_limit;
}

static size_t passed_size(const struct connection *connection)
{
    return connection->link == NULL ? 0 : io_link_unwritten_size(connection->link);
}

static size_t unsent_size(const struct connection *connection)
{
    return output_unsent_size(&connection->session->output) + passed_size(connection);
}

/* ---- output ---- */

static bool is_above_limit(uint64_t size, uint64_t limit)
{
    return limit > 0 && size > limit;
}

/* Applies client-output-buffer-limit. A client above the hard limit is closed at once. A client
 * above the soft limit is put on connections->over_soft, and maintenance.c closes it if it stays
 * there for too long. */
static void check_output_limits(struct connection *connection)
{
    struct session *session = connection->session;
    struct sessions *sessions = session->sessions;
    const struct config_output_limit *limit = session_output_limit(session);
    size_t unsent = unsent_size(connection);
    /* The limit for messages of channels also applies to invalidation messages. Replies are not
     * counted. */
    uint64_t messages_max = sessions->config->client_output_buffer_limit[CONFIG_CLIENT_PUBSUB].hard;
    bool ignores_messages = is_above_limit(session->unread_messages, messages_max);
    if (output_stays_truncated(&session->output) || is_above_limit(unsent, limit->hard) ||
        ignores_messages) {
        stats_count(sessions->stats, STAT_OUTPUT_LIMIT_CLOSES, 1);
        session_log_close_reason(session, LOG_LEVEL_WARNING,
                                 "its unsent replies exceed client-output-buffer-limit");
        session_close_soon(session);
        return;
    }
    bool is_over = is_above_limit(unsent, limit->soft);
    if (!is_over)
        list_remove(&connection->soft_link);
    if (!is_over || !list_is_empty(&connection->soft_link))
        return;
    connection->over_soft_us = sessions->now.boot_us;
    list_push_back(&connection->connections->over_soft, &connection->soft_link);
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

static size_t stall_size(const struct connection *connection)
{
    return is_untrusted(connection) ? UNTRUSTED_STALL_BYTES : OUTPUT_STALL_BYTES;
}

static bool must_stall(const struct connection *connection)
{
    return unsent_size(connection) > stall_size(connection) ||
           connection->session->output.barrier_count >= OUTPUT_BARRIERS_FULL;
}

static bool may_resume(const struct connection *connection)
{
    return unsent_size(connection) <= stall_size(connection) / 2 &&
           connection->session->output.barrier_count <= OUTPUT_BARRIERS_FULL / 2;
}

static void update_kernel_limit(struct connection *connection)
{
    if (connection->has_kernel_limit == is_untrusted(connection) || !connection->has_socket)
        return;
    connection->has_kernel_limit = is_untrusted(connection);
    conn_limit_unsent_size(&connection->conn,
                           connection->has_kernel_limit ? UNTRUSTED_STALL_BYTES : 0);
}

static void update_stalled_state(struct connection *connection)
{
    update_kernel_limit(connection);
    if (!connection->is_stalled) {
        connection->is_stalled = must_stall(connection);
    } else if (may_resume(connection)) {
        connection->is_stalled = false;
        session_make_runnable(connection->session);
    }
}

static bool is_write_blocked(const struct connection *connection)
{
    return connection->link == NULL ? connection->is_write_blocked
                                    : io_link_unwritten_size(connection->link) >= PASSED_MAX;
}

/* The I/O thread does not report each reply that it has written. It does so only if the client
 * waits for this: to be closed, to execute further requests, or to pass more output on. A
 * replica gets more output only when there is room, and maxmemory-clients must not count output
 * that is written.
 *
 * The thread may write while the loop examines the size of the unwritten output. So this size must
 * not decide whether a report is needed: the client could wait for a report that nobody has
 * requested. */
static void request_written_report(struct connection *connection, bool is_blocked)
{
    bool waits = is_blocked || connection->session->is_closing || connection->is_stalled ||
                 !list_is_empty(&connection->soft_link) || connection->counted_memory > 0 ||
                 session_has_option(connection->session, SESSION_REPLICA);
    if (!waits || connection->awaits_written || !io_link_has_unreported_output(connection->link))
        return;
    connection->awaits_written = true;
    io_link_notify_written(connection->link);
}

/* Buffers that are only kept for the next request must not cause an eviction. */
static void free_empty_buffers(struct connection *connection)
{
    struct session *session = connection->session;
    if (session->request_state != REQUEST_NONE)
        return;
    if (output_memory(&session->output) > OUTPUT_STEP)
        output_free_if_empty(&session->output);
    if (connection->input.bytes.size == 0)
        buf_pool_release(&session->sessions->pool, &connection->input.bytes);
}

static void handle_output_change(struct connection *connection)
{
    struct session *session = connection->session;
    if (!session->is_closing_soon)
        check_output_limits(connection);
    if (session->is_closing_soon)
        return;
    if (connection->counted_memory > 0)
        free_empty_buffers(connection);
    connection_count_memory(connection);
    update_stalled_state(connection);
    bool has_output =
        (connection->has_socket || connection->is_abandoned || connection->batch != NULL) &&
        output_sendable_bytes(&session->output).size > 0;
    bool can_write = has_output && !is_write_blocked(connection);
    set_list_membership(&session->write_link, &session->front_end->writable, can_write);
    if (connection->link != NULL)
        request_written_report(connection, has_output && !can_write);
    bool awaits_reply =
        session->request_state == REQUEST_WAITING || pipeline_has_forwarded_requests(session);
    /* Muted and lost replies have no bytes, but their requests may have to be executed again. */
    bool is_decided = !output_is_gated(&session->output) || NODE_MUTANT(closing_drops_lost_writes);
    if (session->is_closing && !awaits_reply && unsent_size(connection) == 0 && is_decided)
        session_close_soon(session);
}

/* ---- input ---- */

/* Returns whether to read from the socket of the client now. While the client cannot execute
 * requests, its input remains in the kernel, and TCP makes the sender slow down. */
static bool accepts_input(const struct connection *connection)
{
    return connection_may_execute(connection) && !connection->is_input_ended &&
           !connection->has_bad_input && connection->session->request_state == REQUEST_NONE &&
           list_is_empty(&connection->session->run_link);
}

/* A blocking command counts from its start, also while it waits for a cold key. */
static bool is_in_blocking_command(const struct connection *connection)
{
    const struct session *session = connection->session;
    return session->request_state == REQUEST_WAITING &&
           ((session->request->command->flags & CMD_BLOCKING) != 0 || session_is_blocked(session));
}

static void pass_input(struct connection *connection)
{
    struct input *input = &connection->input;
    uint64_t limit = query_limit(connection);
    size_t queued = query_size(connection) - input_size(input);
    size_t room = limit > queued ? limit - queued : 0;
    size_t step = (input_size(input) + input_positions_size(input)) / 2 * 3;
    step += connection->counted_memory > 0 ? 0 : PASSED_INPUT_STEP;
    connection->is_reading = true;
    connection->passed_input_memory = input_size(input) > 0 ? input_memory(input) : 0;
    io_link_read(connection->link, input, step < room ? step : room);
}

/* Passes the input on to the I/O thread if the client can execute its next request. */
static void update_link(struct connection *connection)
{
    if (connection->is_reading)
        return;
    if (accepts_input(connection))
        pass_input(connection);
    else if (is_in_blocking_command(connection))
        io_link_watch_hangup(connection->link);
}

void connection_update_events(struct connection *connection)
{
    struct session *session = connection->session;
    if ((connection->is_abandoned || connection->has_hung_up) && is_in_blocking_command(connection))
        session_close_soon(session);
    if (!connection->has_socket || session->is_closing_soon)
        return;
    if (connection->link != NULL) {
        update_link(connection);
        return;
    }
    uint32_t what = connection->is_write_blocked ? conn_write_event(&connection->conn) : 0;
    connection->is_reading = accepts_input(connection);
    if (connection->is_reading)
        what |= conn_read_event(&connection->conn);
    else if (is_in_blocking_command(connection))
        /* Without this event, BLPOP of a disconnected client would wait for ever. */
        what |= NET_HANGUP;
    loop_change_events(connection->connections->loop, &connection->conn.source, what);
}

bool connection_close_if_query_too_big(struct connection *connection)
{
    struct session *session = connection->session;
    struct sessions *sessions = session->sessions;
    if (query_size(connection) + input_positions_size(&connection->input) <=
        query_limit(connection))
        return false;
    stats_count(sessions->stats, STAT_QUERY_LIMIT_CLOSES, 1);
    if (is_untrusted(connection))
        session_log_close_reason(session, LOG_LEVEL_VERBOSE,
                                 "its request is too large for a client without a login");
    else
        session_log_close_reason(session, LOG_LEVEL_WARNING,
                                 "its request exceeds client-query-buffer-limit");
    session_close_soon(session);
    return true;
}

static void close_socket(struct connection *connection)
{
    ASSERT(connection->has_socket);
    connection->has_socket = false;
    if (connection->link != NULL) {
        io_link_close(connection->link);
        connection->link = NULL;
        conn_init_closed(&connection->conn);
        return;
    }
    loop_remove(connection->connections->loop, &connection->conn.source);
    conn_close(&connection->conn);
}

/* A last request that waits on this node does not count, so it is cancelled. */
static bool has_unfinished_requests(const struct connection *connection)
{
    const struct session *session = connection->session;
    bool waits_here = session->request_state == REQUEST_WAITING && !pipeline_awaits_leader(session);
    size_t waiting_size = waits_here ? input_current(&connection->input)->parsed.size : 0;
    return input_size(&connection->input) > waiting_size || pipeline_has_pending_replies(session);
}

static void handle_broken_socket(struct connection *connection)
{
    struct session *session = connection->session;
    if (session->is_closing_soon || connection->is_abandoned)
        return;
    if (connection->is_stalled || session_is_blocked(session) ||
        is_in_blocking_command(connection) || !has_unfinished_requests(connection)) {
        session_close_soon(session);
        return;
    }
    close_socket(connection);
    connection->is_abandoned = connection->is_input_ended = true;
    connection->is_reading = connection->is_write_blocked = false;
    session_make_runnable(session);
    handle_output_change(connection);
}

/* The peer sends nothing more. It may have closed only its sending direction, and still receive
 * replies. */
static void handle_end_of_input(struct connection *connection)
{
    connection->is_input_ended = true;
    if (query_size(connection) == 0 && unsent_size(connection) == 0 &&
        !has_unfinished_requests(connection)) {
        session_close_soon(connection->session);
        return;
    }
    session_make_runnable(connection->session);
    connection_update_events(connection);
}

static void handle_input(struct connection *connection, size_t size, enum conn_err err)
{
    if (err == CONN_BROKEN)
        handle_broken_socket(connection);
    else if (err == CONN_ENDED)
        handle_end_of_input(connection);
    if (size > 0 && !connection->session->is_closing_soon &&
        !connection_close_if_query_too_big(connection))
        session_make_runnable(connection->session);
}

static void read_input(struct connection *connection)
{
    ASSERT(connection->has_socket && !connection->session->is_closing_soon);
    if (!accepts_input(connection)) {
        connection_update_events(connection);
        return;
    }
    struct sessions *sessions = connection->session->sessions;
    uint32_t awaited = conn_read_event(&connection->conn);
    struct input_read read = input_read(&connection->input, &connection->conn, &sessions->pool);
    stats_count(sessions->stats, STAT_READS, read.calls);
    stats_count(sessions->stats, STAT_BYTES_IN, read.size);
    if (conn_read_event(&connection->conn) != awaited)
        connection_update_events(connection);
    handle_input(connection, read.size, read.err);
}

void connection_handle_report(struct connection *connection, uint32_t events)
{
    if (connection->session->is_closing_soon)
        return;
    if ((events & IO_HAS_INPUT) != 0) {
        ASSERT(connection->is_reading);
        io_link_take_input(connection->link, &connection->input);
        connection->passed_input_memory = 0;
        connection->is_reading = false;
        handle_input(connection, input_size(&connection->input),
                     (events & IO_INPUT_ENDED) != 0 ? CONN_ENDED : CONN_OK);
    }
    if ((events & IO_WRITTEN) != 0) {
        connection->awaits_written = false;
        handle_output_change(connection);
    }
    if ((events & IO_BROKEN) != 0)
        handle_broken_socket(connection);
}

/* ---- writing ---- */

/* Passes the output that may be sent on to the I/O thread. */
static void pass_output(struct connection *connection)
{
    struct session *session = connection->session;
    struct buf all = {0};
    size_t size = output_sendable_bytes(&session->output).size;
    if (size > BUF_POOL_SIZE && output_take_buffer(&session->output, &all)) {
        io_link_write_buf(connection->link, &all);
        handle_output_change(connection);
        return;
    }
    while (size > 0 && !is_write_blocked(connection)) {
        size = size < PASSED_MAX ? size : PASSED_MAX;
        io_link_write(connection->link,
                      bytes_of(output_sendable_bytes(&session->output).data, size));
        output_remove_sent(&session->output, size);
        size = output_sendable_bytes(&session->output).size;
    }
    handle_output_change(connection);
}

static void discard_output(struct connection *connection)
{
    for (size_t size; (size = output_sendable_bytes(&connection->session->output).size) > 0;)
        output_remove_sent(&connection->session->output, size);
    handle_output_change(connection);
}

void connection_write(struct connection *connection)
{
    struct session *session = connection->session;
    if (connection->is_abandoned) {
        discard_output(connection);
        return;
    }
    if (connection->batch != NULL) {
        batch_collect_replies(connection->batch);
        handle_output_change(connection);
        return;
    }
    ASSERT(connection->has_socket && !session->is_closing_soon);
    if (connection->link != NULL) {
        pass_output(connection);
        return;
    }
    size_t total = 0;
    while (total < WRITE_MAX) {
        struct bytes bytes = output_sendable_bytes(&session->output);
        if (bytes.size == 0)
            break;
        size_t put;
        enum conn_err err = conn_write(&connection->conn, bytes.data, bytes.size, &put);
        stats_count(session->sessions->stats, STAT_WRITES, err == CONN_OK);
        if (err == CONN_BROKEN) {
            handle_broken_socket(connection);
            return;
        }
        if (err == CONN_AGAIN) {
            connection->is_write_blocked = true;
            connection_update_events(connection);
            break;
        }
        output_remove_sent(&session->output, put);
        total += put;
    }
    stats_count(session->sessions->stats, STAT_BYTES_OUT, total);
    handle_output_change(connection);
}

void connection_free_idle_buffers(struct connection *connection)
{
    struct session *session = connection->session;
    if (!session_is_subscribed(session))
        session_free_subscriber(session);
    output_free_if_empty(&session->output);
    if (session->request_state == REQUEST_NONE)
        input_shrink(&connection->input);
    if (connection->link != NULL)
        io_link_shrink(connection->link);
    connection_count_memory(connection);
}

void connection_stall_if_full(struct connection *connection)
{
    if (must_stall(connection))
        connection->is_stalled = true;
}

void connection_handle_event(struct connection *connection, uint32_t what)
{
    if (connection->session->is_closing_soon)
        return;
    bool can_write = (what & conn_write_event(&connection->conn)) != 0;
    if ((what & conn_read_event(&connection->conn)) != 0)
        read_input(connection);
    else if ((what & (NET_BROKEN | NET_HANGUP)) != 0)
        handle_broken_socket(connection);
    if (can_write) {
        connection->is_write_blocked = false;
        connection_update_events(connection);
        handle_output_change(connection);
    }
}

/* ---- the functions of the front end ---- */

static void end_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    struct connection *connection = connection_of(session);
    (void)gates;
    (void)gate_count;
    if (session->transaction != NULL &&
        query_size(connection) > session->sessions->config->client_query_buffer_limit)
        session_close_soon(session);
    input_finish_request(&connection->input);
}

static void handle_output(struct session *session)
{
    struct connection *connection = connection_of(session);
    if (connection->awaits_answers && !pipeline_has_forwarded_requests(session)) {
        connection->awaits_answers = false;
        session_make_runnable(session);
    }
    if (session->is_closing)
        connection_update_events(connection);
    handle_output_change(connection);
}

static size_t unwritten_size(const struct session *session)
{
    return passed_size(connection_of(session));
}

static bool can_stream(const struct session *session)
{
    return connection_of(session)->batch == NULL;
}

static bool take_arguments(struct session *session, struct buf *out)
{
    return input_take_only_request(&connection_of(session)->input, out);
}

static bool peek_request(const struct session *session, uint32_t distance,
                         struct following_request *out)
{
    const struct input *input = &connection_of(session)->input;
    if (distance >= input->count - input->next)
        return false;
    const struct input_request *request = &input->requests[input->next + distance];
    *out = (struct following_request){input->args + request->first_arg, (int)request->argc,
                                      &request->parsed};
    return request->parsed.is_looked_up;
}

static void format_address(const struct session *session, bool is_own,
                           char text[static NET_ADDRESS_TEXT_SIZE])
{
    const struct connection *connection = connection_of(session);
    const struct conn *conn =
        connection->batch != NULL ? batch_socket(connection->batch) : &connection->conn;
    if (conn->source.fd >= 0 && is_own)
        conn_format_local_address(conn, text);
    else if (conn->source.fd >= 0)
        conn_format_peer_address(conn, text);
}

static void describe(const struct session *session, struct connection_figures *figures)
{
    const struct connection *connection = connection_of(session);
    const struct input *input = &connection->input;
    *figures = (struct connection_figures){
        .fd = connection->conn.source.fd,
        .is_reading = connection->is_reading,
        .is_write_blocked = connection->is_write_blocked,
        .last_active_us = connection->last_active_us,
        .input_size = input_size(input),
        .input_used = input->bytes.size,
        .input_capacity = input->bytes.capacity,
        .argument_size = input->arg_capacity * sizeof(struct bytes),
        .output_memory = connection->link == NULL ? 0 : io_link_output_memory(connection->link),
        .memory = sizeof(*connection) + input_memory(input) + connection->passed_input_memory +
                  forwarding_memory(session),
    };
}

static enum presence find_presence(const struct session *session, uint64_t since_us)
{
    return connection_find_presence(connection_of(session), since_us);
}

static const struct front_end_functions functions = {
    .end_request = end_request,
    .handle_output = handle_output,
    .unwritten_size = unwritten_size,
    .can_stream = can_stream,
    .take_arguments = take_arguments,
    .peek_request = peek_request,
    .format_address = format_address,
    .find_presence = find_presence,
    .describe = describe,
};

/* ---- start and end of a connection ---- */

static bool attach_socket(struct connection *connection, struct conn *conn)
{
    struct connections *connections = connection->connections;
    connection->conn = *conn;
    if (connections->io != NULL)
        connection->link = io_link_new(connections->io, connection, conn);
    connection->has_socket =
        connection->link != NULL || loop_add(connections->loop, &connection->conn.source);
    if (connection->has_socket)
        return true;
    conn_close(&connection->conn);
    session_close_soon(connection->session);
    return false;
}

/* conn NULL: the client has no socket. */
static struct connection *create_connection(struct connections *connections,
                                            const struct conn *conn, struct batch *batch,
                                            const struct side_port *side_port)
{
    struct connection *connection = mem_zero(sizeof(*connection));
    struct session_peer peer = {.is_on_this_machine = conn == NULL || conn->is_loopback,
                                .has_unix_socket = conn != NULL && conn->is_unix,
                                .has_tls = conn != NULL && conn->session != NULL,
                                .side_port = side_port};
    connection->connections = connections;
    conn_init_closed(&connection->conn);
    connection->is_owned = conn == NULL;
    connection->batch = batch;
    list_init(&connection->age_link);
    list_init(&connection->soft_link);
    list_init(&connection->size_link);
    connection->session =
        session_open(connections->requests, &connections->front_end, connection, peer);
    enum forwarding_mode mode = batch != NULL ? FORWARDING_ALWAYS : FORWARDING_UNLESS_CLUSTER;
    forwarding_set_mode(connection->session, side_port != NULL ? FORWARDING_NEVER : mode);
    stats_count(connections->sessions->stats, STAT_CONNECTIONS, batch == NULL);
    session_make_runnable(connection->session);
    return connection;
}

struct connection *connection_new(struct connections *connections, struct conn *conn,
                                  const struct side_port *side_port)
{
    struct connection *connection = create_connection(connections, conn, NULL, side_port);
    if (conn == NULL)
        return connection;
    unauthenticated_add(connection->session);
    return attach_socket(connection, conn) ? connection : NULL;
}

struct connection *connection_new_for_batch(struct connections *connections, struct batch *batch)
{
    return create_connection(connections, batch_socket(batch), batch, NULL);
}

/* The request of an orphan still uses its arguments, so the input is freed only after it. */
static void end_connection(struct connection *connection)
{
    struct batch *batch = connection->batch;
    list_remove(&connection->age_link);
    list_remove(&connection->soft_link);
    if (connection->has_socket)
        close_socket(connection);
    if (batch != NULL)
        batch_decide_result(batch);
    connection->batch = NULL;
    bool is_complete = session_disconnect(connection->session);
    connection_count_memory(connection);
    if (is_complete && !connection->is_owned) {
        session_close(connection->session);
        input_free(&connection->input);
        mem_free(connection);
    }
    if (batch != NULL)
        batch_finish(batch);
}

void connection_release(struct connection *connection)
{
    ASSERT(connection->is_owned);
    connection->is_owned = false;
    end_connection(connection);
}

/* ---- all connections ---- */

void connections_init(struct connections *connections, struct requests *requests, struct loop *loop)
{
    *connections =
        (struct connections){.sessions = requests->sessions, .requests = requests, .loop = loop};
    front_end_init(&connections->front_end, &functions, false);
    list_init(&connections->active);
    list_init(&connections->idle);
    list_init(&connections->over_soft);
    client_eviction_init(&connections->eviction);
}

void connections_fini(struct connections *connections)
{
    const struct list *all = &connections->sessions->all;
    while (!list_is_empty(all)) {
        struct session *session = CONTAINER_OF(all->next, struct session, all_link);
        ASSERT(!connection_of(session)->is_owned); /* server_client_free must be called before */
        end_connection(connection_of(session));
    }
    sessions_abandon_orphans(&connections->front_end);
    connections_close_marked(connections);
    io_threads_free(connections->io);
}

void connections_write(struct connections *connections)
{
    struct list batch; /* A session that becomes writable meanwhile waits for the next turn. */
    list_move_all(&connections->front_end.writable, &batch);
    while (!list_is_empty(&batch)) {
        struct session *session = CONTAINER_OF(batch.next, struct session, write_link);
        list_remove(&session->write_link);
        connection_write(connection_of(session));
    }
}

void connections_close_marked(struct connections *connections)
{
    struct list *closing = &connections->front_end.closing;
    while (!list_is_empty(closing))
        end_connection(connection_of(CONTAINER_OF(closing->next, struct session, closing_link)));
}

void connections_apply_keepalive(struct connections *connections)
{
    const struct sessions *sessions = connections->sessions;
    for (const struct list *at = sessions->all.next; at != &sessions->all; at = at->next) {
        const struct session *session = CONTAINER_OF(at, struct session, all_link);
        struct connection *connection = connection_of(session);
        if (session->front_end == &connections->front_end && connection->has_socket)
            conn_set_keepalive(&connection->conn, (uint32_t)sessions->config->tcp_keepalive);
    }
}

/* The loop is one of the threads, so no other is needed for 1. */
bool connections_start_io_threads(struct connections *connections, const char **error)
{
    int count = (int)connections->sessions->config->io_threads - 1;
    if (count == 0 || connections->io != NULL)
        return true;
    connections->io = io_threads_new(count);
    if (connections->io != NULL &&
        loop_add(connections->loop, io_threads_wake_source(connections->io, SOURCE_IO_THREADS)))
        return true;
    *error = "io-threads: the process has too few file descriptors (ulimit -n)";
    return false;
}

void connections_handle_reports(struct connections *connections)
{
    struct io_report report;
    while (io_threads_next_report(connections->io, &report))
        connection_handle_report(report.connection, report.events);
}
