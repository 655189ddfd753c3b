#include "ops/import/relay.h"

#include "base/codec/upstream.h"
#include "base/util/mem.h"
#include "exec/catalog/writer.h"
#include "exec/state/gate.h"
#include "ops/import/shard_tag.h"
#include "router/forward/origin.h"
#include "server/request/lifetime.h"
#include "server/request/run.h"

#define UNCONFIRMED BYTES_LITERAL("-CLUSTERDOWN the shard has not confirmed a batch in time\r\n")
#define TOO_LARGE   BYTES_LITERAL("-" UPSTREAM_FAILURE "a command is too large for a message\r\n")

/* The request of one shard. */
struct route {
    struct shard_tag tag;
    struct bytes argv[3];
    /* The other fields are used on a node without links. */
    struct session *session;
    struct parsed_request parsed;
    bool has_ended;
    struct buf reply;
    struct exec_gate gate; /* index 0: none */
};

struct relay {
    struct requests *requests;
    struct mailbox *mailbox;
    struct front_end front_end;
    struct route routes[];
};

/* ---- a node without links ---- */

static void end_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    struct route *route = session->owner;
    route->has_ended = true;
    route->gate = (struct exec_gate){0};
    for (int i = 0; i < gate_count; i++) {
        if (gates[i].shard == route->tag.shard)
            route->gate = gates[i];
    }
    buf_append(&route->reply, output_get_unfinished_reply(&session->output));
    output_clear_unfinished_reply(&session->output);
}

static void drop_output(struct session *session)
{
    for (size_t size; (size = output_sendable_bytes(&session->output).size) > 0;)
        output_remove_sent(&session->output, size);
}

static size_t unwritten_size(const struct session *session)
{
    (void)session;
    return 0;
}

static const struct config_output_limit *output_limit(const struct session *session)
{
    static const struct config_output_limit none = {0};
    (void)session;
    return &none;
}

static void format_address(const struct session *session, bool is_own,
                           char text[static NET_ADDRESS_TEXT_SIZE])
{
    (void)session, (void)is_own, (void)text;
}

static void describe(const struct session *session, struct connection_figures *figures)
{
    (void)session, (void)figures;
}

static void execute_here(struct relay *relay, struct route *route)
{
    if (route->session == NULL) {
        struct session *session = session_open(relay->requests, &relay->front_end, route,
                                               (struct session_peer){.is_on_this_machine = true});
        session_note_first_turn(session);
        session_set_login(session, (struct login){session->login.user, .is_authenticated = true});
        route->session = session;
    }
    parsed_request_init(&route->parsed, route->argv, COUNT_OF(route->argv), route->argv[2].size);
    lookup_catalog_write(route->argv[0], &route->parsed);
    session_execute(route->session, route->argv, COUNT_OF(route->argv), &route->parsed);
}

static void continue_delayed_requests(struct relay *relay)
{
    struct list sessions;
    list_move_all(&relay->front_end.runnable, &sessions);
    while (!list_is_empty(&sessions)) {
        struct session *session = CONTAINER_OF(sessions.next, struct session, run_link);
        list_remove(&session->run_link);
        if (session->request_state == REQUEST_READY)
            session_continue(session);
    }
}

void relay_receive(struct relay *relay)
{
    for (uint32_t shard = 0; shard < relay->mailbox->count; shard++) {
        struct route *route = &relay->routes[shard];
        if (!route->has_ended)
            continue;
        enum exec_gate_state state =
            route->gate.index == 0 ? EXEC_GATE_OPEN
                                   : gate_get_state(relay->requests->sessions->exec, route->gate);
        if (state == EXEC_GATE_CLOSED)
            continue;
        mailbox_answer(relay->mailbox, shard,
                       state == EXEC_GATE_OPEN ? buf_bytes(&route->reply) : UNCONFIRMED);
        route->has_ended = false;
        buf_free(&route->reply);
    }
}

/* ---- a node with links ---- */

static void forward_batch(struct relay *relay, const struct route *route)
{
    struct forward_command command = {route->argv, COUNT_OF(route->argv)};
    struct forward_request request = {
        .protocol = 2, .user = BYTES_LITERAL("default"), .commands = &command, .command_count = 1};
    uint32_t shard = route->tag.shard;
    if (forward_request_fits(&request))
        (void)origin_send(relay->requests->forwarding.origin, shard, UPSTREAM_CLIENT_FIRST + shard,
                          &request);
    else
        mailbox_answer(relay->mailbox, shard, TOO_LARGE);
}

static void handle_answer(void *context, const struct origin_answer *answer)
{
    struct relay *relay = context;
    mailbox_answer(relay->mailbox, (uint32_t)(answer->client - UPSTREAM_CLIENT_FIRST),
                   answer->result == ORIGIN_ANSWERED ? answer->reply : UNCONFIRMED);
}

/* ---- all nodes ---- */

void relay_send(struct relay *relay)
{
    const struct origin *origin = relay->requests->forwarding.origin;
    continue_delayed_requests(relay);
    for (uint32_t shard = 0; shard < relay->mailbox->count; shard++) {
        struct mailbox_slot *slot = &relay->mailbox->slots[shard];
        struct route *route = &relay->routes[shard];
        if (slot->state != SLOT_REQUESTED ||
            (origin != NULL && !origin_accepts(origin, UPSTREAM_CLIENT_FIRST + shard)))
            continue;
        slot->state = SLOT_SENT;
        bool is_joint = slot->versions.size > 0;
        route->argv[0] = bytes_of_string(is_joint ? UPSTREAM_JOINT_REQUEST : UPSTREAM_REQUEST);
        route->argv[1] = is_joint ? buf_bytes(&slot->versions) : bytes_of_string(route->tag.text);
        route->argv[2] = buf_bytes(&slot->batch);
        if (origin != NULL)
            forward_batch(relay, route);
        else
            execute_here(relay, route);
    }
}

struct relay *relay_new(struct requests *requests, struct mailbox *mailbox)
{
    static const struct front_end_functions functions = {.end_request = end_request,
                                                         .handle_output = drop_output,
                                                         .unwritten_size = unwritten_size,
                                                         .output_limit = output_limit,
                                                         .format_address = format_address,
                                                         .describe = describe};
    struct relay *relay = mem_zero(sizeof(*relay) + mailbox->count * sizeof(*relay->routes));
    relay->requests = requests;
    relay->mailbox = mailbox;
    front_end_init(&relay->front_end, &functions, true);
    for (uint32_t shard = 0; shard < mailbox->count; shard++)
        relay->routes[shard].tag = shard_tag_find(mailbox->slot_map, shard);
    forwarding_set_upstream(requests, handle_answer, relay);
    return relay;
}

void relay_free(struct relay *relay)
{
    for (uint32_t shard = 0; relay != NULL && shard < relay->mailbox->count; shard++) {
        struct route *route = &relay->routes[shard];
        if (route->session != NULL && !session_disconnect(route->session))
            sessions_abandon_orphans(&relay->front_end);
        if (route->session != NULL && session_disconnect(route->session))
            session_close(route->session);
        buf_free(&route->reply);
    }
    mem_free(relay);
}
