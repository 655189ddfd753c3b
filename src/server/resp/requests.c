#include "server/resp/requests.h"

#include "exec/request/prefetch.h"
#include "exec/state/leader.h"
#include "server/request/requests.h"
#include "server/request/run.h"
#include "server/resp/connection.h"

enum {
    /* So many requests are parsed before the first of them is executed. With more, the processor's
     * cache would lose keys before their requests are executed. */
    REQUESTS_AHEAD = 32,
    /* Shortest time between two log lines about clients with another protocol. */
    FOREIGN_LOG_EVERY_US = 60 * 1000 * 1000,
    /* The first two bytes of a client that uses TLS. */
    TLS_HANDSHAKE_RECORD = 0x16,
    TLS_MAJOR_VERSION = 3,
};

#define TLS_ON_PLAIN_PORT "it uses TLS, but this port does not. Clients with TLS need tls-port"

/* ---- parsing ahead ---- */

static enum input_err parse_input(struct connection *connection)
{
    const struct session *session = connection->session;
    /* A side port needs no large requests, and often has no password. */
    struct input_rules rules = {
        .limits = RESP_LIMITS_DEFAULT,
        .is_trusted = session->peer.side_port == NULL &&
                      (session->login.is_authenticated || !login_is_required(session))};
    rules.has_batches = pipeline_crosses_shards(session);
    rules.limits.bulk_max = session->sessions->config->proto_max_bulk_len;
    return input_parse(&connection->input, &rules);
}

/* Looks up the parsed requests, and returns their number. */
static uint32_t look_up_requests(struct connection *connection)
{
    struct input *input = &connection->input;
    for (uint32_t i = input->next; i < input->count; i++) {
        struct input_request *request = &input->requests[i];
        if (!request->parsed.is_looked_up)
            lookup_request(connection->session, input->args + request->first_arg,
                           (int)request->argc, &request->parsed);
        if (connection->is_unrecorded)
            request->parsed.stats = NULL;
    }
    return input->count - input->next;
}

/* The objects that are being fetched, and whose values are fetched next. */
struct fetched {
    const struct object *objects[2 * REQUESTS_AHEAD];
    size_t count;
};

static void fetch_places(const struct connection *connection)
{
    const struct input *input = &connection->input;
    const struct session *session = connection->session;
    if (exec_shard_count(session->sessions->exec) == 1)
        return;
    for (uint32_t i = input->next; i < input->count; i++) {
        const struct parsed_request *parsed = &input->requests[i].parsed;
        if (parsed->is_looked_up && parsed->hashed.key.data != NULL)
            prefetch_place(session->sessions->exec, session->database, &parsed->hashed);
    }
}

static void fetch_objects(const struct connection *connection, struct fetched *fetched)
{
    const struct input *input = &connection->input;
    /* A request that has begun may no longer have its key in the input. */
    bool has_begun = connection->session->request_state != REQUEST_NONE;
    const struct object *previous = NULL;
    for (uint32_t i = input->next + has_begun; i < input->count; i++) {
        const struct object *object =
            lookup_fetch_object(connection->session, &input->requests[i].parsed);
        if (object != NULL && object != previous && fetched->count < 2 * REQUESTS_AHEAD)
            fetched->objects[fetched->count++] = previous = object;
    }
}

static void fetch_objects_and_values(const struct connection *connection)
{
    struct fetched fetched;
    fetched.count = 0;
    fetch_places(connection);
    fetch_objects(connection, &fetched);
    prefetch_values(fetched.objects, fetched.count);
}

/* The current request waits for a cold key. Without this, each cold key of a pipeline would be read
 * only after the previous one. */
static void load_following_keys(const struct connection *connection)
{
    const struct input *input = &connection->input;
    for (uint32_t i = input->next + 1; i < input->count && i < input->next + INPUT_AHEAD_MAX; i++) {
        const struct input_request *request = &input->requests[i];
        lookup_load_ahead(connection->session, input->args + request->first_arg, (int)request->argc,
                          &request->parsed);
    }
}

/* Parses and looks up the requests of the first sessions of the list, which is not empty. Returns
 * the number of these sessions. Errors are reported when the requests are executed. */
static size_t parse_ahead(struct list *sessions)
{
    size_t session_count = 0;
    uint32_t request_count = 0;
    struct list *end = sessions->next;
    for (; end != sessions && request_count < REQUESTS_AHEAD; end = end->next) {
        struct session *session = CONTAINER_OF(end, struct session, run_link);
        struct connection *connection = connection_of(session);
        session_count++;
        if (session->request_state == REQUEST_NONE && parse_input(connection) == INPUT_OK)
            request_count += look_up_requests(connection);
    }
    struct fetched fetched;
    fetched.count = 0;
    for (struct list *at = sessions->next; at != end && request_count > 1; at = at->next)
        fetch_places(connection_of(CONTAINER_OF(at, struct session, run_link)));
    for (struct list *at = sessions->next; at != end && request_count > 1; at = at->next)
        fetch_objects(connection_of(CONTAINER_OF(at, struct session, run_link)), &fetched);
    if (fetched.count > 1)
        prefetch_values(fetched.objects, fetched.count);
    return session_count;
}

/* Returns whether the input has a complete request, which is then looked up. */
static bool parse_next_request(struct connection *connection)
{
    if (connection->has_bad_input)
        return false;
    enum input_err err = parse_input(connection);
    connection->has_bad_input = err == INPUT_BAD;
    if (err == INPUT_OK && !input_current(&connection->input)->parsed.is_looked_up &&
        look_up_requests(connection) > 1)
        fetch_objects_and_values(connection);
    return err == INPUT_OK;
}

/* ---- input that is no request ---- */

static void report_protocol_error(struct connection *connection)
{
    struct session *session = connection->session;
    struct sessions *sessions = session->sessions;
    stats_count(sessions->stats, STAT_PROTOCOL_ERRORS, 1);
    session_log_close_reason(session, LOG_LEVEL_VERBOSE, connection->input.parser.error);
    struct reply reply = session_begin_reply(session);
    reply_error(&reply, "ERR %s", connection->input.parser.error);
    stats_count_error(sessions->stats, BYTES_LITERAL("ERR"));
    output_finish_reply(&session->output, NULL, 0);
    session_close_after_output(session);
}

/* Returns whether the request is part of an HTTP request, which must not be executed. A web page
 * can make a visitor's browser send HTTP requests to a server in the visitor's network, and the
 * lines of the body would be executed as commands. Every such request has "POST" or a "Host:"
 * header before the body. */
static bool is_http_request(struct bytes name)
{
    return bytes_is_word(name, "post") || bytes_is_word(name, "host:");
}

/* Returns whether the input begins with a handshake of TLS, although the port of the client is not
 * tls-port. Without this check, the client would wait for ever if the handshake has no line end. */
static bool has_sent_tls(const struct connection *connection)
{
    size_t at = connection->input.head;
    const uint8_t *input = connection->input.bytes.data;
    return connection->input.bytes.size > at + 1 && input[at] == TLS_HANDSHAKE_RECORD &&
           input[at + 1] == TLS_MAJOR_VERSION;
}

/* Closes a client that uses another protocol. To protect the disk, logs only one such client per
 * interval with a high level. */
static void close_foreign_client(struct connection *connection, const char *why)
{
    struct session *session = connection->session;
    uint64_t now_us = session->sessions->now.boot_us;
    uint64_t *logged_us = &connection->connections->foreign_logged_us;
    session_close_soon(session);
    bool is_due = *logged_us == 0 || now_us - *logged_us >= FOREIGN_LOG_EVERY_US;
    if (is_due)
        *logged_us = now_us;
    session_log_close_reason(session, is_due ? LOG_LEVEL_WARNING : LOG_LEVEL_VERBOSE, why);
}

/* Closes the connection if the unknown command with this name belongs to another protocol. */
static bool close_if_foreign(struct connection *connection, struct bytes name)
{
    if (is_http_request(name))
        close_foreign_client(connection, "it sent an HTTP request. This may be an attack by a web "
                                         "page that uses a visitor's browser to send commands");
    else if (has_sent_tls(connection))
        close_foreign_client(connection, TLS_ON_PLAIN_PORT);
    return connection->session->is_closing_soon;
}

/* Handles the end of the input, and input that is no request. The connection is closed only after
 * all earlier requests are answered. */
static void handle_missing_request(struct connection *connection)
{
    struct session *session = connection->session;
    order_end_pipeline(session);
    if (pipeline_has_forwarded_requests(session)) {
        connection->awaits_answers = connection->is_input_ended || connection->has_bad_input;
        return;
    }
    if (connection->has_bad_input && !session->is_closing)
        report_protocol_error(connection);
    if (has_sent_tls(connection))
        close_foreign_client(connection, TLS_ON_PLAIN_PORT);
    else if (connection->is_input_ended && !session->is_closing)
        session_close_after_output(session);
}

/* ---- executing ---- */

static bool begin_request(struct connection *connection)
{
    if (!parse_next_request(connection)) {
        handle_missing_request(connection);
        return false;
    }
    struct input_request *next = input_current(&connection->input);
    const struct bytes *argv = connection->input.args + next->first_arg;
    if (next->parsed.command == NULL && close_if_foreign(connection, argv[0]))
        return false;
    session_execute(connection->session, argv, (int)next->argc, &next->parsed);
    if (lookup_awaits_load(connection->session))
        load_following_keys(connection);
    return true;
}

/* Executes the next request. Returns false if no further request can be executed now. */
static bool execute_next_request(struct connection *connection)
{
    struct session *session = connection->session;
    if (!connection_may_execute(connection))
        return false;
    if (session->request_state == REQUEST_READY)
        session_continue(session);
    else if (!begin_request(connection))
        return false;
    connection_stall_if_full(connection);
    return session->request_state != REQUEST_READY; /* READY: the request is delayed */
}

static void execute_requests(struct connection *connection)
{
    struct session *session = connection->session;
    struct buf *bytes = &connection->input.bytes;
    session_note_first_turn(session);
    connection->last_active_us = session->sessions->now.boot_us;
    list_remove(&connection->age_link);
    list_push_back(&connection->connections->active, &connection->age_link);
    if (connection->known_pause_us != session->sessions->paused_until_us ||
        connection->doubt_began_us != 0)
        connection_check_old_input(connection);
    int count = 0;
    bool must_yield = false;
    while (!must_yield && execute_next_request(connection))
        must_yield = ++count == CONNECTION_REQUESTS_PER_TURN ||
                     client_eviction_is_due(&connection->connections->eviction);
    if (count > 0)
        connection->doubt_began_us = 0;
    if (must_yield && connection_may_execute(connection))
        session_make_runnable(session);
    session_handle_output_change(session);
    if (!connection->is_reading)
        connection_update_events(connection);
    /* A client with pipelines has a larger buffer, which it keeps until it is idle. */
    if (bytes->size == 0 && bytes->capacity == BUF_POOL_SIZE)
        buf_pool_release(&session->sessions->pool, bytes);
}

void connections_execute(struct connections *connections)
{
    struct list batch; /* A session that becomes runnable meanwhile waits for the next turn. */
    list_move_all(&connections->front_end.runnable, &batch);
    while (!list_is_empty(&batch)) {
        /* Requests may remove other sessions from the list. This only changes which requests are
         * parsed ahead. */
        for (size_t left = parse_ahead(&batch); left > 0 && !list_is_empty(&batch); left--) {
            struct session *session = CONTAINER_OF(batch.next, struct session, run_link);
            list_remove(&session->run_link);
            execute_requests(connection_of(session));
            if (client_eviction_is_due(&connections->eviction))
                client_eviction_run(connections);
        }
    }
}
