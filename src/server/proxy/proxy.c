#include "server/proxy/proxy.h"

#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/catalog/writer.h"
#include "exec/state/effects.h"
#include "exec/state/gate.h"
#include "router/forward/forward_server.h"
#include "router/forward/origin.h"
#include "server/request/lifetime.h"
#include "server/request/requests.h"
#include "server/request/run.h"

enum { BYTES_KEPT_MAX = 16 * 1024 }; /* A larger buffer is freed after its request. */

struct proxy {
    struct proxies *proxies;
    struct list gated_link; /* proxies->gated */
    /* On proxies->unblocking: CLIENT UNBLOCK has named the running request, which may not be
     * blocked yet. */
    struct list unblock_link;
    bool unblocks_with_error;
    struct list blocked_link;    /* proxies->blocked */
    struct exec_gate block_gate; /* the state of the blocked request depends on this entry */
    struct session *session;
    struct forward_server_client *served;
    struct exec_origin origin; /* of the running request */
    uint64_t last_recorded;    /* the number of the last request whose effect is in a log entry */
    struct report_writer report;
    struct config_output_limit limit; /* of the reply: the client's limit, or that of a message */
    struct buf bytes, args;           /* its encoded command, and the arguments in these bytes */
    struct parsed_request parsed;
    struct list results; /* struct gated_result */
    char address[NET_ADDRESS_TEXT_SIZE];
};

/* A result that must not be sent before its gates are open (L1). */
struct gated_result {
    struct list link;
    uint64_t number;
    struct forward_server_result result;
    struct buf reply, commands, positions; /* the memory of result.reply and result.report */
    /* The request may have caused messages or events, which must reach the other nodes before the
     * next request of the client causes any (server/request/order.h). They are sent up to
     * message_epoch; 0: not all of them are sent yet. */
    bool has_messages;
    uint64_t message_epoch;
    int gate_count;
    struct exec_gate gates[];
};

static void end_request(struct session *session, const struct exec_gate *gates, int gate_count);
static void handle_block(struct session *session, const struct exec_gate *gate);

static const struct config_output_limit *output_limit(const struct session *session)
{
    const struct proxy *proxy = session->owner;
    return &proxy->limit;
}

static void format_address(const struct session *session, bool is_own,
                           char text[static NET_ADDRESS_TEXT_SIZE])
{
    const struct proxy *proxy = session->owner;
    if (!is_own)
        memcpy(text, proxy->address, sizeof(proxy->address));
}

static void describe(const struct session *session, struct connection_figures *figures)
{
    const struct proxy *proxy = session->owner;
    figures->memory = sizeof(*proxy) + proxy->bytes.capacity + proxy->args.capacity;
}

void proxies_init(struct proxies *proxies, struct requests *requests)
{
    static const struct front_end_functions functions = {.end_request = end_request,
                                                         .handle_output = session_drop_output,
                                                         .handle_block = handle_block,
                                                         .output_limit = output_limit,
                                                         .format_address = format_address,
                                                         .describe = describe};
    proxies->requests = requests;
    proxies->sessions = requests->sessions;
    front_end_init(&proxies->front_end, &functions, true);
    list_init(&proxies->gated);
    list_init(&proxies->unblocking);
    list_init(&proxies->blocked);
}

void proxies_set_forward_server(struct proxies *proxies, struct forward_server *forward_server)
{
    ASSERT(proxies->forward_server == NULL);
    proxies->forward_server = forward_server;
}

/* ---- proxies ---- */

static struct proxy *proxy_new(struct proxies *proxies, struct forward_server_client *served)
{
    struct proxy *proxy = mem_zero(sizeof(*proxy));
    struct session *session = session_open(proxies->requests, &proxies->front_end, proxy,
                                           (struct session_peer){.is_on_this_machine = true});
    session_note_first_turn(session);
    list_init(&proxy->gated_link);
    list_init(&proxy->unblock_link);
    list_init(&proxy->blocked_link);
    list_init(&proxy->results);
    proxy->proxies = proxies;
    proxy->session = session;
    proxy->served = served;
    *forward_server_executor_data(served) = proxy;
    return proxy;
}

static void free_result(struct gated_result *gated)
{
    list_remove(&gated->link);
    buf_free(&gated->reply);
    buf_free(&gated->commands);
    buf_free(&gated->positions);
    mem_free(gated);
}

static void note_recorded_request(struct proxy *proxy)
{
    if (proxy->session->request->result.is_recorded && !NODE_MUTANT(dropped_effects_are_forgotten))
        proxy->last_recorded = proxy->origin.number;
}

/* This node may have forwarded the requests to itself. If it is cut off now, no leader can report
 * that they have had no effect. */
static void report_dropped_requests(struct proxy *proxy)
{
    struct origin *origin = proxy->proxies->requests->forwarding.origin;
    struct forward_server_identity identity = forward_server_identity(proxy->served);
    note_recorded_request(proxy);
    if (origin != NULL)
        origin_handle_dropped_requests(origin, identity.origin, identity.epoch, identity.client,
                                       proxy->last_recorded);
}

/* Disconnects the session, and frees the proxy unless its request still runs. */
static void end_proxy(struct proxies *proxies, struct proxy *proxy)
{
    list_remove(&proxy->gated_link);
    list_remove(&proxy->unblock_link);
    list_remove(&proxy->blocked_link);
    while (!list_is_empty(&proxy->results))
        free_result(CONTAINER_OF(proxy->results.next, struct gated_result, link));
    if (!session_disconnect(proxy->session))
        return;
    report_dropped_requests(proxy);
    *forward_server_executor_data(proxy->served) = NULL;
    forward_server_release_client(proxies->forward_server, proxy->served);
    session_close(proxy->session);
    buf_free(&proxy->bytes);
    buf_free(&proxy->args);
    report_writer_free(&proxy->report);
    mem_free(proxy);
}

void proxies_end_dropped(struct proxies *proxies)
{
    struct forward_server *forward_server = proxies->forward_server;
    const struct list *closing = &proxies->front_end.closing;
    struct forward_server_client *served;
    while (forward_server != NULL &&
           (served = forward_server_next_dropped_client(forward_server)) != NULL)
        end_proxy(proxies, *forward_server_executor_data(served));
    while (!list_is_empty(closing))
        end_proxy(proxies, CONTAINER_OF(closing->next, struct session, closing_link)->owner);
}

/* exec executes nothing any more, so no request is running. */
void proxies_free(struct proxies *proxies)
{
    if (proxies->forward_server == NULL)
        return;
    forward_server_drop_all(proxies->forward_server);
    proxies_end_dropped(proxies);
    sessions_abandon_orphans(&proxies->front_end);
    proxies_end_dropped(proxies);
}

/* ---- starting a request ---- */

/* Gives the proxy the session that the client has at its origin node. Returns false if its user
 * does not exist on this node. */
static bool set_session(struct proxy *proxy, const struct forward_received *request)
{
    struct session *session = proxy->session;
    session_set_protocol(session, request->protocol);
    session->database = (int)request->database;
    session_set_origin(session, &proxy->origin, request);
    size_t address_size = request->address.size < sizeof(proxy->address)
                              ? request->address.size
                              : sizeof(proxy->address) - 1;
    memcpy(proxy->address, request->address.data, address_size);
    proxy->address[address_size] = 0;
    if (!bytes_equal(bytes_of_string(session_label(session, LABEL_NAME)), request->name))
        session_set_label(session, LABEL_NAME, request->name);
    struct login login = session->login;
    if (!login.user->exists || !bytes_equal(buf_bytes(&login.user->name), request->user))
        login.user = users_find(&session->sessions->users, request->user);
    if (login.user == NULL)
        return false;
    login.is_authenticated = (request->flags & FORWARD_HAS_NO_LOGIN) == 0;
    session_set_login(session, login);
    return true;
}

static void refuse_request(struct proxies *proxies, const struct forward_server_work *work,
                           const char *error)
{
    struct forward_server_result result = {
        .reply = bytes_of_string(error),
        .report.flags = REPORT_IS_REFUSED,
        .has_failed = true,
        .database = work->request.database,
    };
    forward_server_finish_request(proxies->forward_server, work->client, &result);
    forward_server_answer(proxies->forward_server, work->client, work->number, &result);
}

/* The origin node writes EXEC and ONCE with their declared names (router/forward/request.h),
 * whereas all other commands have the names that the client has used. */
static void apply_renames(struct proxy *proxy, int argc, bool ends_transaction)
{
    const struct command_table *table = proxy->proxies->sessions->table;
    struct bytes *argv = (void *)proxy->args.data;
    if (ends_transaction)
        argv[argc - 1] = command_table_present_name(table, argv[argc - 1]);
    if (argc > 1 && bytes_equal(argv[0], BYTES_LITERAL("ONCE")))
        argv[0] = command_table_present_name(table, argv[0]);
}

/* Reads the next command, and looks it up. Its arguments point into *rest. */
static bool read_command(struct proxy *proxy, struct bytes *rest, bool ends_transaction,
                         struct forward_command *command)
{
    size_t size = rest->size;
    if (!forward_read_command(rest, &proxy->args, command))
        return false;
    apply_renames(proxy, command->argc, ends_transaction);
    parsed_request_init(&proxy->parsed, command->argv, command->argc, size - rest->size);
    if (forward_server_identity(proxy->served).client >= UPSTREAM_CLIENT_FIRST)
        lookup_catalog_write(command->argv[0], &proxy->parsed);
    else
        lookup_command(proxy->session, command->argv, command->argc, &proxy->parsed);
    return true;
}

/* Queues the commands of a transaction, and reads the last command, which is the request itself.
 * Returns false if the bytes are invalid.
 *
 * A WATCH or EXEC without FORWARD_HAS_WATCHES ends the earlier watches. So no result depends on
 * FORWARD_UNWATCH, which only frees their memory. */
static bool read_commands(struct proxy *proxy, const struct forward_received *request,
                          struct forward_command *last)
{
    struct session *session = proxy->session;
    struct bytes rest = request->commands;
    bool keeps_watches = (request->flags & FORWARD_HAS_WATCHES) != 0;
    bool is_transaction = (request->flags & FORWARD_IS_TRANSACTION) != 0;
    if (is_transaction) {
        if (!keeps_watches)
            pipeline_end_transaction(session);
        session_begin_transaction(session);
    }
    for (uint32_t i = 1; i < request->command_count; i++) {
        if (!read_command(proxy, &rest, false, last))
            return false;
        session_queue_command(session, last->argv, last->argc, &proxy->parsed);
    }
    buf_clear(&proxy->bytes);
    buf_append(&proxy->bytes, rest);
    rest = buf_bytes(&proxy->bytes);
    if (!read_command(proxy, &rest, is_transaction, last) || rest.size > 0)
        return false;
    const struct command *command = proxy->parsed.command;
    if (!keeps_watches && command != NULL && command_has_trait(command, TRAIT_WATCHES))
        pipeline_end_transaction(session);
    return true;
}

static void start_request(struct proxies *proxies, const struct forward_server_work *work)
{
    struct proxy *proxy = *forward_server_executor_data(work->client);
    if (proxy == NULL)
        proxy = proxy_new(proxies, work->client);
    if (work->request.database >= (uint32_t)proxies->sessions->config->databases ||
        !set_session(proxy, &work->request)) {
        refuse_request(proxies, work,
                       "-NOPERM The user does not exist on the leader of this shard\r\n");
        return;
    }
    struct forward_server_identity identity = forward_server_identity(work->client);
    list_remove(&proxy->unblock_link); /* It was meant for an earlier request. */
    proxy->origin = (struct exec_origin){
        .node = identity.origin,
        .incarnation = identity.incarnation,
        .number = work->number,
        .only_shard = (work->request.flags & FORWARD_ONE_SHARD) != 0 ? identity.shard : SHARD_ALL,
        .shard = identity.shard,
        .watch_name = work->request.watch,
        .earlier = work->earlier,
        .is_suspect = (work->request.flags & FORWARD_IS_SUSPECT) != 0,
        .must_not_wake = (work->request.report_options.flags & REPORT_FLAG_WAITERS) != 0,
        .report = &proxy->report,
    };
    report_writer_reset(&proxy->report, work->request.report_options);
    uint32_t size_max = work->request.reply_size_max;
    proxy->limit.hard =
        size_max > 0 && size_max < FORWARD_MESSAGE_MAX ? size_max : FORWARD_MESSAGE_MAX;
    struct forward_command command;
    if (read_commands(proxy, &work->request, &command)) {
        session_execute(proxy->session, command.argv, command.argc, &proxy->parsed);
        return;
    }
    pipeline_end_transaction(proxy->session);
    refuse_request(proxies, work, "-ERR Protocol error: the forwarded request is invalid\r\n");
}

/* Unblocks the requests that CLIENT UNBLOCK has named. Those that are not blocked yet, for instance
 * because a script uses their shard or a pause delays them, are unblocked in a later turn: the
 * origin node names a request only once. */
static void unblock_requests(struct proxies *proxies)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &proxies->unblocking) {
        struct proxy *proxy = CONTAINER_OF(at, struct proxy, unblock_link);
        struct session *session = proxy->session;
        const char *error =
            proxy->unblocks_with_error ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : NULL;
        if (session->request_state == REQUEST_NONE || session_unblock(session, error))
            list_remove(at);
    }
}

void proxies_execute_requests(struct proxies *proxies)
{
    struct forward_server_work work;
    sessions_continue_delayed(&proxies->front_end);
    while (proxies->forward_server != NULL &&
           forward_server_next_work(proxies->forward_server, &work)) {
        struct proxy *proxy = *forward_server_executor_data(work.client);
        if (!work.is_unblock && !work.is_unwatch) {
            start_request(proxies, &work);
        } else if (proxy != NULL && work.is_unwatch) {
            pipeline_end_transaction(proxy->session);
        } else if (proxy != NULL) {
            list_remove(&proxy->unblock_link);
            list_push_back(&proxies->unblocking, &proxy->unblock_link);
            proxy->unblocks_with_error = work.with_error;
        }
    }
    unblock_requests(proxies);
}

/* ---- blocked requests ---- */

static void handle_block(struct session *session, const struct exec_gate *gate)
{
    struct proxy *proxy = session->owner;
    /* The state may be deleted already, if the request was woken before the outbox was read. */
    ASSERT(session->request_state == REQUEST_WAITING);
    proxy->block_gate = *gate;
    list_remove(&proxy->blocked_link);
    list_push_back(&proxy->proxies->blocked, &proxy->blocked_link);
}

/* Sends the states of the blocked requests to their origin nodes. A state that depends on changes
 * which are not committed must wait: it would be wrong at a later leader that does not have
 * them. */
static void report_blocked_requests(struct proxies *proxies)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &proxies->blocked) {
        struct proxy *proxy = CONTAINER_OF(at, struct proxy, blocked_link);
        if (proxy->block_gate.index != 0 &&
            !gate_is_open(proxies->sessions->exec, proxy->block_gate))
            continue;
        /* Without a state, the request is complete already. */
        struct bytes state = buf_bytes(&proxy->session->request->block_state);
        if (state.size > 0)
            forward_server_report_block(proxies->forward_server, proxy->served,
                                        proxy->origin.number, state);
        list_remove(at);
    }
}

/* ---- results ---- */

/* A transaction that is executed again may contain SUBSCRIBE or READONLY. These commands
 * belong to the connection of the client, not to the proxy. */
static void undo_connection_commands(struct session *session)
{
    session_stop_pushes(session);
    session_set_option(session, SESSION_READONLY, false);
}

/* Keeps the result until its gates are open, and until all earlier results are sent. */
static void keep_result(struct proxy *proxy, const struct forward_server_result *result,
                        const struct exec_gate *gates, int gate_count)
{
    struct gated_result *gated =
        mem_zero(sizeof(*gated) + (size_t)gate_count * sizeof(gated->gates[0]));
    gated->number = proxy->origin.number;
    gated->result = *result;
    buf_append(&gated->reply, result->reply);
    buf_append(&gated->commands, result->report.commands);
    gated->result.report.commands = buf_bytes(&gated->commands);
    buf_append(&gated->positions, result->report.positions);
    gated->result.report.positions = buf_bytes(&gated->positions);
    gated->has_messages =
        order_take_sent_messages(proxy->session) && !NODE_MUTANT(results_overtake_messages);
    gated->gate_count = gate_count;
    if (gate_count > 0)
        memcpy(gated->gates, gates, (size_t)gate_count * sizeof(gates[0]));
    list_push_back(&proxy->results, &gated->link);
    if (list_is_empty(&proxy->gated_link))
        list_push_back(&proxy->proxies->gated, &proxy->gated_link);
}

static void end_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    struct proxy *proxy = session->owner;
    struct forward_server *forward_server = proxy->proxies->forward_server;
    struct bytes reply = output_get_unfinished_reply(&session->output);
    if (output_is_truncated(&session->output))
        reply = bytes_of_string(FORWARD_SERVER_LARGE_REPLY);
    list_remove(&proxy->blocked_link);
    note_recorded_request(proxy);
    if (report_needs_positions(&proxy->report))
        effects_report_positions(session->sessions->exec, &proxy->origin, gates, gate_count);
    struct forward_server_result result = {
        .reply = reply,
        .report = report_writer_finish(&proxy->report),
        .has_failed = resp_is_error(reply),
        .database = (uint32_t)session->database,
        .is_recorded = session->request->result.is_recorded,
    };
    if (output_is_truncated(&session->output) && proxy->limit.hard < FORWARD_MESSAGE_MAX)
        result.report.flags |= REPORT_IS_TRUNCATED;
    uint32_t shard = forward_server_identity(proxy->served).shard;
    for (int i = 0; i < gate_count; i++) {
        result.shows_other_shards |= gates[i].shard != shard;
        if (result.is_recorded && gates[i].shard == shard) {
            result.term = gates[i].term;
            result.index = gates[i].index;
        }
    }
    forward_server_finish_request(forward_server, proxy->served, &result);
    if (gate_count > 0 || pipeline_of(session)->order.has_sent_messages ||
        !list_is_empty(&proxy->results))
        keep_result(proxy, &result, gates, gate_count);
    else
        forward_server_answer(forward_server, proxy->served, proxy->origin.number, &result);
    undo_connection_commands(session);
    report_writer_reset(&proxy->report, (struct report_options){0});
    if (proxy->bytes.capacity + proxy->args.capacity > BYTES_KEPT_MAX) {
        buf_free(&proxy->bytes);
        buf_free(&proxy->args);
    }
    output_clear_unfinished_reply(&session->output);
}

/* The errors for a transaction that has shown changes of another shard, which were lost. */
static const char *const LOST_READ =
    "-TRYAGAIN Leadership was lost before this read was confirmed\r\n";
static const char *const LOST_REPLY =
    "-INDETERMINATE The transaction was executed, but it has also read a shard whose leadership "
    "was lost\r\n";

/* Sets the epoch of all results whose messages were sent. So the results of a pipeline wait for the
 * other nodes together, and not one after the other. */
static void note_sent_messages(const struct proxies *proxies, struct proxy *proxy)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &proxy->results) {
        struct gated_result *gated = CONTAINER_OF(at, struct gated_result, link);
        if (gated->message_epoch != 0)
            continue;
        for (int i = 0; i < gated->gate_count; i++) {
            if (gate_get_state(proxies->sessions->exec, gated->gates[i]) == EXEC_GATE_CLOSED)
                return;
        }
        gated->message_epoch = proxies->requests->pubsub->fanout.epoch;
    }
}

/* Replaces the result by an error if no majority stores the entry of this gate. The result then
 * names no log position, because the origin node takes such a position for committed. */
static bool replace_stalled_result(const struct proxies *proxies, struct gated_result *gated,
                                   struct exec_gate gate)
{
    struct buf error = {0};
    if (!gate_append_stall_error(proxies->sessions->exec, gate, &error))
        return false;
    buf_free(&gated->reply);
    gated->reply = error;
    gated->result.has_failed = true;
    report_drop_commands(&gated->result.report); /* They show uncommitted changes (L1). */
    gated->result.report.positions = (struct bytes){0};
    gated->result.term = gated->result.index = 0;
    return true;
}

/* Sends the first result of the proxy if its gates are open. Returns false if it must still wait.
 * If the leadership of the proxy's own shard was lost, the proxy ends in the next turn. */
static bool send_first_result(struct proxies *proxies, struct proxy *proxy)
{
    struct gated_result *first = CONTAINER_OF(proxy->results.next, struct gated_result, link);
    const char *error = NULL;
    for (int i = 0; i < first->gate_count; i++) {
        enum exec_gate_state state = gate_get_state(proxies->sessions->exec, first->gates[i]);
        bool is_own = first->gates[i].shard == forward_server_identity(proxy->served).shard;
        if (NODE_MUTANT(forwarded_results_ignore_gates))
            continue;
        if (state == EXEC_GATE_UNKNOWN && replace_stalled_result(proxies, first, first->gates[i])) {
            error = NULL;
            break;
        }
        if (state == EXEC_GATE_CLOSED || (state != EXEC_GATE_OPEN && is_own))
            return false;
        if (state != EXEC_GATE_OPEN)
            error = first->gates[i].is_read ? LOST_READ : LOST_REPLY;
    }
    if (first->has_messages &&
        !fanout_messages_have_arrived(&proxies->requests->pubsub->fanout, first->message_epoch))
        return false;
    first->result.reply = error == NULL ? buf_bytes(&first->reply) : bytes_of_string(error);
    first->result.has_failed |= error != NULL;
    if (error != NULL)
        report_drop_commands(&first->result.report);
    forward_server_answer(proxies->forward_server, proxy->served, first->number, &first->result);
    free_result(first);
    return true;
}

void proxies_send_results(struct proxies *proxies)
{
    struct list *at, *after;
    report_blocked_requests(proxies);
    LIST_FOR_EACH(at, after, &proxies->gated) {
        struct proxy *proxy = CONTAINER_OF(at, struct proxy, gated_link);
        note_sent_messages(proxies, proxy);
        while (!list_is_empty(&proxy->results) && send_first_result(proxies, proxy))
            continue;
        if (list_is_empty(&proxy->results))
            list_remove(&proxy->gated_link);
    }
}
