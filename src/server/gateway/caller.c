#include "server/gateway/caller.h"

#include "base/net/conn.h"
#include "base/util/mem.h"
#include "server/request/lifetime.h"
#include "server/request/requests.h"
#include "server/request/run.h"

enum caller_state { CALLER_IDLE, CALLER_SUBMITTED, CALLER_EXECUTING };

struct caller {
    const struct caller_functions *functions;
    void *owner;
    const struct conn *socket; /* NULL after caller_close */
    struct session *session;
    enum caller_state state;
    const struct bytes *argv;
    int argc;
    struct parsed_request parsed;
    uint64_t last_active_us; /* in microseconds since boot */
};

static struct caller *caller_of(const struct session *session)
{
    return session->owner;
}

struct caller *caller_open(struct callers *callers, const struct caller_functions *functions,
                           void *owner, const struct conn *socket, bool has_tls)
{
    struct caller *caller = mem_alloc(sizeof(*caller));
    *caller = (struct caller){.functions = functions, .owner = owner, .socket = socket};
    struct session_peer peer = {.is_on_this_machine = socket->is_loopback, .has_tls = has_tls};
    caller->session = session_open(callers->requests, &callers->front_end, caller, peer);
    session_set_protocol(caller->session, 3);
    forwarding_set_mode(caller->session, FORWARDING_ALWAYS);
    stats_count(caller->session->sessions->stats, STAT_CONNECTIONS, 1);
    session_make_runnable(caller->session);
    return caller;
}

void caller_submit(struct caller *caller, const struct bytes *argv, int argc, size_t size)
{
    ASSERT(caller->state == CALLER_IDLE && argc > 0);
    caller->state = CALLER_SUBMITTED;
    caller->argv = argv;
    caller->argc = argc;
    parsed_request_init(&caller->parsed, argv, argc, size);
    if (!caller->session->is_closing_soon)
        session_make_runnable(caller->session);
}

void caller_close(struct caller *caller)
{
    caller->socket = NULL;
    session_close_soon(caller->session);
}

/* ---- executing ---- */

static void attempt_request(struct caller *caller)
{
    struct session *session = caller->session;
    const char *error = caller->functions->log_in(caller->owner, session);
    if (error == NULL) {
        session_continue(session);
        return;
    }
    session_note_command(session, caller->parsed.command, caller->parsed.container);
    bool may_wait = strcmp(error, STALE_USERS_ERROR) == 0 && caller->parsed.command != NULL;
    if (!may_wait || !stale_users_delay_request(requests_of(session)->logins, session))
        session_refuse_request(session, error);
}

static void execute_request(struct caller *caller)
{
    struct session *session = caller->session;
    session_note_first_turn(session);
    caller->last_active_us = session->sessions->now.boot_us;
    if (session_may_execute_request(session) && caller->state == CALLER_SUBMITTED) {
        caller->state = CALLER_EXECUTING;
        lookup_command(session, caller->argv, caller->argc, &caller->parsed);
        session_set_request(session, caller->argv, caller->argc, &caller->parsed);
    }
    if (session_may_execute_request(session) && session->request_state == REQUEST_READY)
        attempt_request(caller);
    session_handle_output_change(session);
}

void callers_execute(struct callers *callers)
{
    struct list batch; /* A session that becomes runnable meanwhile waits for the next turn. */
    list_move_all(&callers->front_end.runnable, &batch);
    while (!list_is_empty(&batch)) {
        struct session *session = CONTAINER_OF(batch.next, struct session, run_link);
        list_remove(&session->run_link);
        execute_request(caller_of(session));
    }
}

/* ---- replies ---- */

static bool awaits_reply(const struct session *session)
{
    return session->request_state == REQUEST_WAITING || pipeline_has_pending_replies(session);
}

static void handle_output(struct session *session)
{
    bool has_reply = caller_of(session)->state == CALLER_EXECUTING &&
                     session->request_state == REQUEST_NONE && !awaits_reply(session) &&
                     output_unsent_size(&session->output) > 0;
    if (output_is_truncated(&session->output)) {
        stats_count(session->sessions->stats, STAT_OUTPUT_LIMIT_CLOSES, 1);
        session_log_close_reason(session, LOG_LEVEL_WARNING,
                                 "its reply exceeds client-output-buffer-limit");
        session_close_soon(session);
    } else if (has_reply) {
        list_remove(&session->write_link);
        list_push_back(&session->front_end->writable, &session->write_link);
    } else if (session->is_closing && !awaits_reply(session)) {
        session_close_soon(session);
    }
}

/* The output is in one piece, unless an error or a repeated request has replaced the reply. */
static void pass_reply(struct caller *caller)
{
    struct output *output = &caller->session->output;
    struct buf joined = {0};
    struct bytes piece = output_sendable_bytes(output);
    while (piece.size < output_unsent_size(output)) {
        ASSERT(piece.size > 0);
        buf_append(&joined, piece);
        output_remove_sent(output, piece.size);
        piece = output_sendable_bytes(output);
    }
    if (joined.size > 0)
        buf_append(&joined, piece);
    caller->state = CALLER_IDLE;
    caller->functions->reply(caller->owner, joined.size > 0 ? buf_bytes(&joined) : piece);
    output_remove_sent(output, piece.size);
    if (output_memory(output) > OUTPUT_STEP)
        output_free_if_empty(output);
    buf_free(&joined);
    session_handle_output_change(caller->session);
}

void callers_reply(struct callers *callers)
{
    struct list *writable = &callers->front_end.writable;
    while (!list_is_empty(writable)) {
        struct session *session = CONTAINER_OF(writable->next, struct session, write_link);
        list_remove(&session->write_link);
        pass_reply(caller_of(session));
    }
}

/* ---- the other functions of the front end ---- */

static void end_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    (void)session; /* The owner keeps the arguments until the reply. */
    (void)gates;
    (void)gate_count;
}

static size_t unwritten_size(const struct session *session)
{
    (void)session;
    return 0;
}

static bool can_stream(const struct session *session)
{
    (void)session;
    return false;
}

static void format_address(const struct session *session, bool is_own,
                           char text[static NET_ADDRESS_TEXT_SIZE])
{
    const struct conn *socket = caller_of(session)->socket;
    if (socket == NULL || socket->source.fd < 0)
        return;
    if (is_own)
        conn_format_local_address(socket, text);
    else
        conn_format_peer_address(socket, text);
}

static void describe(const struct session *session, struct connection_figures *figures)
{
    const struct caller *caller = caller_of(session);
    size_t size = caller->state == CALLER_IDLE ? 0 : caller->parsed.size;
    *figures = (struct connection_figures){
        .fd = caller->socket == NULL ? -1 : caller->socket->source.fd,
        .is_reading = caller->state == CALLER_IDLE,
        .last_active_us = caller->last_active_us,
        .input_size = size,
        .input_used = size,
        .input_capacity = size,
        .memory = sizeof(*caller) + size,
    };
}

/* ---- all callers ---- */

void callers_init(struct callers *callers, struct requests *requests)
{
    static const struct front_end_functions functions = {.end_request = end_request,
                                                         .handle_output = handle_output,
                                                         .unwritten_size = unwritten_size,
                                                         .can_stream = can_stream,
                                                         .format_address = format_address,
                                                         .describe = describe};
    callers->requests = requests;
    front_end_init(&callers->front_end, &functions, false);
}

void callers_fini(struct callers *callers)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &callers->requests->sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (session->front_end == &callers->front_end)
            session_close_soon(session);
    }
    callers_close_marked(callers);
    sessions_abandon_orphans(&callers->front_end);
    callers_close_marked(callers);
}

/* An orphan returns to the list when its request is complete. */
void callers_close_marked(struct callers *callers)
{
    struct list *closing = &callers->front_end.closing;
    while (!list_is_empty(closing)) {
        struct session *session = CONTAINER_OF(closing->next, struct session, closing_link);
        struct caller *caller = caller_of(session);
        if (!session_disconnect(session))
            continue;
        session_close(session);
        caller->functions->closed(caller->owner);
        mem_free(caller);
    }
}

bool callers_have_work(const struct callers *callers)
{
    return !list_is_empty(&callers->front_end.runnable) ||
           !list_is_empty(&callers->front_end.writable);
}
