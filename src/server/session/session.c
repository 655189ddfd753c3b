#include "server/session/session.h"

#include "base/mem.h"
#include "forward/message.h"
#include "server/access/login.h"
#include "server/state.h"

void front_end_init(struct front_end *front_end, const struct front_end_functions *functions,
                    bool has_remote_clients)
{
    front_end->functions = functions;
    front_end->has_remote_clients = has_remote_clients;
    list_init(&front_end->runnable);
    list_init(&front_end->writable);
    list_init(&front_end->closing);
    list_init(&front_end->orphans);
}

/* ---- start and end ---- */

static void init_list_links(struct session *session)
{
    list_init(&session->all_link);
    list_init(&session->run_link);
    list_init(&session->write_link);
    list_init(&session->gate_link);
    list_init(&session->closing_link);
    list_init(&session->monitor_link);
    list_init(&session->wait.link);
    list_init(&session->watches.watches);
}

struct session *session_new(struct server *server, struct front_end *front_end, void *owner,
                            struct session_peer peer)
{
    struct session *session = mem_zero(sizeof(*session));
    session->server = server;
    session->front_end = front_end;
    session->owner = owner;
    session->peer = peer;
    session->id = ++server->next_client_id;
    session->protocol = 2;
    session->request.session = session;
    session->output.pool = &server->pool;
    init_list_links(session);
    if (front_end->has_remote_clients) {
        session->written_shards = UINT64_MAX; /* WAIT waits for the writes of all clients */
        return session;
    }
    list_push_back(&server->clients, &session->all_link);
    hash_index_add(&server->clients_by_id, &session->by_id, session->id);
    server->client_count++;
    server->stats.connections++;
    return session;
}

void session_note_first_turn(struct session *session)
{
    if (session->created_us == 0)
        session->created_us = session->server->now.boot_us;
}

static void remove_from_work_lists(struct session *session)
{
    list_remove(&session->run_link);
    list_remove(&session->write_link);
    list_remove(&session->gate_link);
}

bool session_detach(struct session *session)
{
    struct server *server = session->server;
    list_remove(&session->closing_link);
    if (session->is_closed)
        return session->request_state == REQUEST_NONE;
    session->is_closed = session->is_closing_soon = true;
    remove_from_work_lists(session);
    list_remove(&session->all_link);
    if (!session->front_end->has_remote_clients) {
        hash_index_remove(&server->clients_by_id, &session->by_id);
        server->client_count--;
    }
    if (!session_cancel_wait(session)) {
        list_push_back(&session->front_end->orphans, &session->all_link);
        return false;
    }
    session->request_state = REQUEST_NONE;
    return true;
}

void session_complete_orphan(struct session *session)
{
    ASSERT(session->is_closed && session->wait.kind == NULL);
    session->request_state = REQUEST_NONE;
    list_remove(&session->all_link);
    list_push_back(&session->front_end->closing, &session->closing_link);
}

void session_close_soon(struct session *session)
{
    if (session->is_closing_soon)
        return;
    ASSERT(!session->is_closed && list_is_empty(&session->closing_link));
    ASSERT(!session->front_end->has_remote_clients);
    session->is_closing_soon = true;
    remove_from_work_lists(session);
    list_push_back(&session->front_end->closing, &session->closing_link);
}

void session_free(struct session *session)
{
    ASSERT(session->is_closed && session->request_state == REQUEST_NONE);
    users_set_client_account(session, NULL);
    output_free(&session->output);
    buf_free(&session->gather.elements);
    buf_free(&session->gather.last);
    buf_free(&session->request.result.unpublished);
    buf_free(&session->request.block_state);
    mem_free(session->forward_address);
    mem_free(session->name);
    mem_free(session->lib_name);
    mem_free(session->lib_version);
    mem_free(session);
}

void session_close_after_output(struct session *session)
{
    ASSERT(!session->is_closed);
    if (session->front_end->has_remote_clients)
        return;
    session->is_closing = true;
    if (session->request_state == REQUEST_READY && session->wait.kind != NULL)
        session_end_wait(session); /* The delayed request is never executed. */
    list_remove(&session->run_link);
    session_handle_output_change(session);
}

void session_make_runnable(struct session *session)
{
    ASSERT(!session->is_closed);
    if (session->is_closing_soon || session->request_state == REQUEST_WAITING)
        return;
    if (session->wait.kind != NULL)
        session_end_wait(session);
    list_remove(&session->run_link);
    list_push_back(&session->front_end->runnable, &session->run_link);
}

const struct config_output_limit *session_output_limit(const struct session *session)
{
    /* The home applies the configured limits. A larger reply than this cannot be sent there. */
    static const struct config_output_limit of_remote_client = {.hard = FORWARD_MESSAGE_MAX};
    if (session->front_end->has_remote_clients)
        return &of_remote_client;
    enum config_client_class class =
        pubsub_is_subscribed(session) ? CONFIG_CLIENT_PUBSUB : CONFIG_CLIENT_NORMAL;
    return &session->server->config->client_output_buffer_limit[class];
}

struct session *session_find(const struct server *server, uint64_t id)
{
    struct hash_node *node = hash_index_find(&server->clients_by_id, id);
    struct session *session = node == NULL ? NULL : CONTAINER_OF(node, struct session, by_id);
    return session == NULL || session->is_closing_soon ? NULL : session;
}

struct reply session_begin_reply(struct session *session)
{
    ASSERT(!session->is_closed);
    return output_begin_reply(&session->output, session->protocol,
                              session_output_limit(session)->hard);
}

void session_handle_output_change(struct session *session)
{
    if (session->is_closing_soon)
        return;
    if (!output_is_gated(&session->output))
        list_remove(&session->gate_link);
    else if (list_is_empty(&session->gate_link))
        list_push_back(&session->server->gated, &session->gate_link);
    session->front_end->functions->handle_output(session);
}

size_t session_unsent_size(const struct session *session)
{
    return output_unsent_size(&session->output) +
           session->front_end->functions->unwritten_size(session);
}

struct connection_figures session_describe_connection(const struct session *session)
{
    struct connection_figures figures = {.fd = -1};
    session->front_end->functions->describe(session, &figures);
    return figures;
}

size_t session_output_memory(const struct session *session)
{
    return output_memory(&session->output) + session_describe_connection(session).output_memory;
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

void session_begin_transaction(struct session *session)
{
    transaction_free(session->transaction);
    session->transaction = transaction_new();
}

void session_discard_transaction(struct session *session)
{
    transaction_free(session->transaction);
    session->transaction = NULL;
    session->watch = 0;
    if (!list_is_empty(&session->watches.watches) || session->watches.is_dirty)
        exec_unwatch_all(session->server->exec, &session->watches);
}

size_t session_memory(const struct session *session)
{
    size_t transaction =
        session->transaction == NULL
            ? 0
            : sizeof(struct transaction) + transaction_memory(session->transaction);
    return sizeof(*session) + session_describe_connection(session).memory +
           session_output_memory(session) + transaction + pubsub_memory(session);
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
