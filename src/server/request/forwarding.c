#include "server/request/forwarding.h"

#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/request/gather_plan.h"
#include "exec/request/prefetch.h"
#include "exec/request/route.h"
#include "exec/state/leader.h"
#include "exec/state/settings.h"
#include "router/forward/origin.h"
#include "server/request/command_stats.h"
#include "server/request/finish.h"
#include "server/request/key_stats.h"
#include "server/request/refusal.h"
#include "server/request/requests.h"
#include "server/request/reroute.h"
#include "server/request/results.h"
#include "server/session/pauses.h"

enum {
    /* How many requests of a client may be under way. The number begins low and grows with each
     * small reply, so that a pipeline of requests with large replies cannot fill the memory. */
    WINDOW_START = 64,
    WINDOW_MAX = ORIGIN_CLIENT_REQUESTS_MAX,
};

static const char *const NO_LEADER =
    "-CLUSTERDOWN No leader was elected within forward-timeout; nothing was changed\r\n";

static struct forwarded *forwarded_of(const struct session *session)
{
    return &pipeline_of(session)->forwarded;
}

static bool is_gathering(const struct forwarded *forwarded)
{
    return forwarded->gather.plan.count != 0;
}

void forwarding_update_shards(struct requests *requests)
{
    requests->forwarding.has_many_shards =
        requests->forwarding.origin != NULL && exec_shard_count(requests->sessions->exec) > 1;
}

void forwarding_set_origin(struct requests *requests, struct origin *origin)
{
    ASSERT(requests->forwarding.origin == NULL && requests->sessions->count == 0);
    requests->forwarding.origin = origin;
    forwarding_update_shards(requests);
    if (!requests->sessions->config->cluster_enabled) /* Clients of Redis Cluster are redirected. */
        leader_enable_forwarding(requests->sessions->exec);
}

void forwarding_update_routes(struct requests *requests)
{
    struct sessions *sessions = requests->sessions;
    if (requests->forwarding.origin == NULL)
        return;
    for (struct list *at = sessions->all.next; at != &sessions->all; at = at->next) {
        struct forwarded *forwarded = forwarded_of(CONTAINER_OF(at, struct session, all_link));
        forwarded->has_missed_split = forwarded->awaited_number != 0;
    }
    origin_update_routes(requests->forwarding.origin, reroute_encoded_request, sessions);
}

void forwarding_set_internal_handler(struct requests *requests, forwarding_answer_fn *handle,
                                     void *context)
{
    requests->forwarding.handle_internal_answer = handle;
    requests->forwarding.internal = context;
}

void forwarding_set_mode(struct session *session, enum forwarding_mode mode)
{
    struct forwarded *forwarded = forwarded_of(session);
    ASSERT(forwarded->count == 0 && forwarded->awaited_number == 0);
    forwarded->origin = mode == FORWARDING_NEVER ? NULL : requests_of(session)->forwarding.origin;
    bool is_redirected = session->sessions->config->cluster_enabled && mode != FORWARDING_ALWAYS;
    session_set_forwarded(session, forwarded->origin != NULL && !is_redirected);
}

void forwarding_stop(struct requests *requests)
{
    requests->forwarding.is_stopping = true;
}

size_t forwarding_memory(const struct session *session)
{
    const struct forwarded *forwarded = forwarded_of(session);
    return forwarded->origin == NULL ? 0 : origin_client_size(forwarded->origin, session->id);
}

void forwarding_end_watches(struct session *session)
{
    struct forwarded *forwarded = forwarded_of(session);
    struct origin *origin = requests_of(session)->forwarding.origin;
    if (forwarded->watch != 0)
        origin_unwatch(origin, forwarded->watch_shard, session->id, forwarded->watch);
    forwarded->watch = 0;
    watches_end(&forwarded->watches, session, origin);
}

bool forwarding_unblock_repeated(struct session *session, bool with_error)
{
    return output_awaits_repeated_replies(&session->output) &&
           origin_unblock(forwarded_of(session)->origin, session->id, with_error);
}

/* Clients of Redis Cluster cannot know the slots of the keys of a service. So its commands
 * are forwarded even if other requests are redirected, except in a transaction. */
static bool is_forwarded_for_service(const struct session *session)
{
    return forwarded_of(session)->origin != NULL && session->transaction == NULL &&
           command_is_service(session->request->command);
}

bool forwarding_applies(const struct session *session, const struct exec_redirect *redirect)
{
    if (redirect->reason != EXEC_REDIRECT_LEADER)
        return false;
    if (!session_is_forwarded(session))
        return is_forwarded_for_service(session);
    return !session_has_option(session, SESSION_FOLLOWS_REDIRECTS) || redirect->leader[0] == 0 ||
           redirect->shard == SHARD_ALL;
}

bool forwarding_accepts_local_command(const struct session *session)
{
    return forwarded_of(session)->origin != NULL;
}

/* Returns whether the session is closed, because its client has left during a pause. */
static bool close_if_left(struct session *session)
{
    if (!session->has_left_in_pause)
        return false;
    pause_drop_requests(session);
    session_close_soon(session);
    return true;
}

static void drop_requests_of_left_client(struct session *session)
{
    struct request *request = session->request;
    session->has_left_in_pause = true;
    request->is_dropped = session->request_state == REQUEST_WAITING && request->wait.txn != NULL;
    if (origin_withdraw_requests(requests_of(session)->forwarding.origin, session->id) ||
        request->is_dropped)
        (void)close_if_left(session);
}

bool forwarding_drop_left_clients(struct requests *requests)
{
    const struct sessions *sessions = requests->sessions;
    uint64_t since_us = sessions->now.boot_us - sessions->paused_until_us;
    bool has_doubts = false;
    for (struct list *at = sessions->all.next; at != &sessions->all; at = at->next) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        const struct front_end_functions *functions = session->front_end->functions;
        if (functions->find_presence == NULL ||
            (session->request_state == REQUEST_NONE && !pipeline_has_pending_replies(session)))
            continue;
        enum presence presence = functions->find_presence(session, since_us);
        if (presence == CLIENT_LEFT)
            drop_requests_of_left_client(session);
        has_doubts |= presence == CLIENT_IN_DOUBT;
    }
    return !has_doubts || !pause_is_recent(sessions);
}

/* ---- holding requests ---- */

/* The client waits for such a command also with one shard, because that shard may split. */
static bool uses_all_keys(const struct command *command)
{
    return (command->runs & RUN_ALL_SHARDS) != 0 &&
           (command->flags & (CMD_READONLY | CMD_WRITE)) != 0;
}

bool forwarding_is_independent(const struct session *session, const struct command *command)
{
    const uint32_t special = RUN_LOCAL | RUN_QUEUE | RUN_CHANGES_CATALOG | RUN_EXTERNAL;
    return session->transaction == NULL && (command->runs & special) == 0 &&
           !uses_all_keys(command) && (command->flags & CMD_BLOCKING) == 0 &&
           session->reply_mode == REPLY_ON && !session_has_option(session, SESSION_READONLY) &&
           !results_must_be_awaited(session, command);
}

/* Returns whether the request can be sent after other forwarded requests. */
static bool can_follow(const struct session *session, const struct command *command)
{
    struct forwarded *forwarded = forwarded_of(session);
    struct refusal refusal = {.command = command, .container = session->last_container};
    struct request request = *session->request;
    uint32_t shard;
    request.command = command;
    return command != NULL && forwarding_is_independent(session, command) &&
           !refusal_is_needed(&refusal, session) &&
           route_find_shard(session->sessions->exec, &request, &shard) &&
           forwarded->count < forwarded->window && origin_accepts(forwarded->origin, session->id);
}

/* Returns whether a reply still waits for its log entry. If the entry was lost with the leadership,
 * the request is executed again, and later requests of the client must not overtake it. */
static bool may_have_lost_replies(const struct session *session)
{
    return output_is_gated(&session->output) && !NODE_MUTANT(requests_overtake_lost_writes);
}

bool forwarding_must_hold(const struct session *session, const struct command *command)
{
    struct forwarded *forwarded = forwarded_of(session);
    ASSERT(session_is_forwarded(session));
    if (forwarded->count > 0)
        return !can_follow(session, command);
    if (requests_of(session)->forwarding.is_full || pipeline_of(session)->batch.number != 0)
        return true;
    return may_have_lost_replies(session) &&
           repeatable_has_lost_leadership(&pipeline_of(session)->repeatable, session);
}

static bool have_messages_arrived(struct session *session, void *state)
{
    (void)state;
    return pipeline_of(session)->order.message_epoch != 0 && !order_awaits_messages(session);
}

static const struct wait_kind held = {.name = "earlier-requests", .is_over = have_messages_arrived};

void forwarding_hold(struct session *session)
{
    if (session->output.is_reply_open) {
        output_clear_unfinished_reply(&session->output);
        output_finish_reply(&session->output, NULL, 0);
    }
    session->request->queue = NULL;
    session_delay(session, &held, WAIT_NO_DEADLINE);
}

void forwarding_release(struct session *session)
{
    if (session->wait.kind == &held)
        session_make_runnable(session);
}

/* ---- sending ---- */

static struct bytes reply_of_answer(const struct origin_answer *answer)
{
    switch (answer->result) {
    case ORIGIN_ANSWERED:
        return answer->reply;
    case ORIGIN_NOT_EXECUTED:
        return bytes_of_string(NO_LEADER);
    case ORIGIN_UNKNOWN:
        return BYTES_LITERAL(FORWARDING_UNKNOWN);
    case ORIGIN_NOT_REPEATED:
        return BYTES_LITERAL("-" FORWARDING_ABORTED "\r\n");
    }
    UNREACHABLE();
}

/* Allocates an array with those queued commands of a transaction that the leader executes. */
static struct forward_command *describe_queue(const struct request *request, int *count)
{
    struct forward_command *commands =
        mem_alloc(((size_t)request->queue_count + 1) * sizeof(*commands));
    *count = 0;
    for (int i = 0; i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        if (results_command_runs_at_leader(request, queued))
            commands[(*count)++] = (struct forward_command){queued->argv, queued->argc};
    }
    return commands;
}

/* Adds the properties of the client, and passes the request to the origin node. */
static uint64_t send_for_client(struct session *session, uint32_t shard,
                                struct forward_request *request)
{
    struct forwarded *forwarded = forwarded_of(session);
    if (forwarded->address == NULL) { /* a system call returns the address */
        forwarded->address = mem_alloc(NET_ADDRESS_TEXT_SIZE);
        session_format_peer_address(session, forwarded->address);
    }
    request->address = bytes_of_string(forwarded->address);
    request->name = bytes_of_string(session_label(session, LABEL_NAME));
    return origin_send(forwarded->origin, shard, session->id, request);
}

/* Returns whether the command has an effect that is not in the log, such as MIGRATE or FAILOVER.
 * The origin node cannot find out whether a lost leader has executed it. */
static bool is_sent_only_once(const struct command *command)
{
    return command != NULL &&
           ((command->runs & RUN_EXTERNAL) != 0 ||
            ((command->runs & RUN_LOCAL) != 0 && (command->flags & CMD_ADMIN) != 0));
}

/* WAIT and WAITAOF are the only local commands that are forwarded and wait. */
static bool may_block(const struct command *command)
{
    return command != NULL && ((command->flags & CMD_BLOCKING) != 0 ||
                               command_has_trait(command, TRAIT_WAITS_FOR_REPLICAS));
}

static bool is_script(const struct command *command)
{
    return command != NULL && (command->runs & RUN_SCRIPT) != 0;
}

static bool runs_script(const struct request *request)
{
    bool has_script = is_script(request->command);
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++)
        has_script |= is_script(request->queue[i].command);
    return has_script;
}

static bool is_order_per_shard(const struct session *session)
{
    return session->sessions->config->pipeline_order == CONFIG_PIPELINE_ORDER_SHARD;
}

static bool is_watch(const struct command *command)
{
    return command_has_trait(command, TRAIT_WATCHES);
}

/* Returns whether the request is a WATCH that is sent to the leader of each of its shards. */
static bool is_watch_over_shards(const struct session *session)
{
    return is_watch(session->request->command) && forwarded_of(session)->watches.has_other_nodes;
}

/* A proxy ends its watches at a WATCH or EXEC without FORWARD_HAS_WATCHES. */
static void describe_watches(const struct session *session, uint32_t shard,
                             struct forward_request *out)
{
    const struct forwarded *forwarded = forwarded_of(session);
    out->watch = forwarded->watch;
    if (is_watch_over_shards(session)) {
        out->watch = session->watches.name;
        out->flags |= FORWARD_ONE_SHARD;
    } else if (session->request->queue != NULL && forwarded->watches.has_other_nodes) {
        out->watch = watches_find_epoch(&forwarded->watches, shard);
        if (watches_are_only_at(&forwarded->watches, session, shard))
            out->block_state = bytes_of(NULL, 0);
    }
    if (out->watch != 0)
        out->flags |= FORWARD_HAS_WATCHES;
}

/* Sends the client's request. Returns its number. */
static uint64_t send_request(struct session *session, uint32_t shard)
{
    struct forwarded *forwarded = forwarded_of(session);
    const struct request *request = session->request;
    struct forward_command only = {request->argv, request->argc};
    bool is_transaction = request->queue != NULL;
    int count = 1;
    struct forward_command *commands = is_transaction ? describe_queue(request, &count) : &only;
    bool only_reads = (request->command->runs & RUN_LOCAL) == 0 &&
                      route_request_only_reads(session->sessions->exec, request);
    uint64_t output_max = session_output_limit(session)->hard;
    struct forward_request out = {
        .flags = (uint8_t)((only_reads ? FORWARD_IS_READ : 0) |
                           (is_transaction ? FORWARD_IS_TRANSACTION : 0) |
                           (request->keeps_access ? FORWARD_KEEPS_ACCESS : 0) |
                           (is_gathering(forwarded) ? FORWARD_ONE_SHARD : 0) |
                           (session->login.is_authenticated ? 0 : FORWARD_HAS_NO_LOGIN) |
                           (is_sent_only_once(request->command) ? FORWARD_IS_SENT_ONCE : 0)),
        .is_parallel = is_order_per_shard(session),
        .runs_script = runs_script(request),
        .protocol = session->protocol,
        .database = (uint32_t)session->database,
        .may_block = may_block(request->command),
        .is_unblocked = request->is_unblocked,
        .reply_size_max = output_max > UINT32_MAX ? 0 : (uint32_t)output_max,
        .waited_us = session->sessions->now.boot_us - session->arrived_us,
        .user = buf_bytes(&session->login.user->name),
        .block_state = buf_bytes(&request->block_state),
        .token = request->token == NULL ? (struct bytes){0} : *request->token,
        .commands = commands,
        .command_count = count,
    };
    describe_watches(session, shard, &out);
    results_prepare_request(session, &out);
    uint64_t number = send_for_client(session, shard, &out);
    if (is_transaction)
        mem_free(commands);
    return number;
}

uint64_t forwarding_send_batch(struct session *session, uint32_t shard,
                               const struct forward_command *commands, uint32_t count)
{
    bool has_writes = pipeline_of(session)->batch.has_writes;
    struct forward_request out = {
        .flags = (uint8_t)((has_writes ? 0 : FORWARD_IS_READ) | FORWARD_IS_TRANSACTION |
                           (session->request->keeps_access ? FORWARD_KEEPS_ACCESS : 0) |
                           (session->login.is_authenticated ? 0 : FORWARD_HAS_NO_LOGIN)),
        .protocol = session->protocol,
        .database = (uint32_t)session->database,
        .reply_size_max = has_writes ? 0 : OUTPUT_STALL_BYTES,
        .waited_us = session->sessions->now.boot_us - session->arrived_us,
        .user = buf_bytes(&session->login.user->name),
        .report_options.slow_us = UINT32_MAX,
        .commands = commands,
        .command_count = (int)count,
    };
    if (has_writes) {
        results_prepare_request(session, &out);
        out.report_options.flags |= REPORT_FLAG_WAITERS;
    }
    return send_for_client(session, shard, &out);
}

/* Sends the request, and lets the client continue with the next one. */
static void send_without_waiting(struct session *session, uint32_t shard)
{
    struct forwarded *forwarded = forwarded_of(session);
    if (forwarded->count == 0 && forwarded->window == 0)
        forwarded->window = WINDOW_START;
    (void)send_request(session, shard);
    forwarded->count++;
    session_finish_forwarded_request(session);
}

static bool is_blocked_at_leader(const struct session *session)
{
    return may_block(session->request->command);
}

static bool unblock_at_leader(struct session *session, void *state, const char *error)
{
    (void)state;
    if (!is_blocked_at_leader(session))
        return false;
    origin_unblock(forwarded_of(session)->origin, session->id, error != NULL);
    forwarded_of(session)->gather_unblock = error != NULL ? GATHER_FAILS : GATHER_TIMES_OUT;
    return true;
}

static const struct wait_kind answer_wait = {
    .name = "leader", .is_blocked = is_blocked_at_leader, .unblock = unblock_at_leader};

void forwarding_end_blocked_request(struct session *session)
{
    if ((pipeline_awaits_leader(session) && is_blocked_at_leader(session)) ||
        output_awaits_repeated_replies(&session->output))
        origin_unblock(forwarded_of(session)->origin, session->id, true);
}

/* Sends the request. The client waits for the answer. */
static void send_and_wait(struct session *session, uint32_t shard)
{
    struct forwarded *forwarded = forwarded_of(session);
    ASSERT(forwarded->count == 0 && forwarded->awaited_number == 0);
    session_wait_for(session, &answer_wait);
    forwarded->shard = shard;
    forwarded->awaited_number = send_request(session, shard);
}

/* Returns whether the origin node accepts a request of the client. If not, all clients of this node
 * wait until it does. */
static bool has_room(struct session *session)
{
    if (origin_accepts(forwarded_of(session)->origin, session->id))
        return true;
    requests_of(session)->forwarding.is_full = true;
    return false;
}

bool forwarding_may_send_first(struct session *session)
{
    return !may_have_lost_replies(session) && !order_awaits_messages(session) && has_room(session);
}

/* With `pipeline-order shard`, finds the shard of a request that is followed by one for another
 * shard. Such a request takes the way through the origin node even if this node leads its shard.
 * Otherwise the next request would wait for its commit. */
static bool begins_parallel_requests(const struct session *session, uint32_t *shard)
{
    const struct exec *exec = session->sessions->exec;
    const struct request *request = session->request;
    struct following_request next;
    return is_order_per_shard(session) && !pipeline_has_pending_replies(session) &&
           session_peek_request(session, 1, &next) && next.parsed->hashed.key.data != NULL &&
           request->queue == NULL && forwarding_is_independent(session, request->command) &&
           !session_has_option(session, SESSION_FOLLOWS_REDIRECTS) &&
           !leader_is_single_node(exec) && route_find_shard(exec, request, shard) &&
           prefetch_shard_of_key(exec, &next.parsed->hashed) != *shard;
}

bool forwarding_takes_pipelined_request(struct session *session)
{
    uint32_t shard;
    if (pipeline_batch_takes_request(session))
        return true;
    if (!begins_parallel_requests(session, &shard))
        return false;
    if (forwarding_may_send_first(session))
        send_without_waiting(session, shard);
    else
        forwarding_hold(session);
    return true;
}

void forwarding_send_next(struct session *session)
{
    uint32_t shard;
    bool has_shard = route_find_shard(session->sessions->exec, session->request, &shard);
    ASSERT(has_shard && forwarded_of(session)->count > 0);
    send_without_waiting(session, shard);
}

/* Sends a command for the whole database to the leaders of the shards that it needs, one after the
 * other. Each leader executes it only for that shard. */
static void begin_gathering(struct session *session)
{
    const struct request *request = session->request;
    struct gather_plan plan = gather_plan_make(
        session->sessions->exec, &(struct queued){request->command, request->argv, request->argc});
    forwarded_of(session)->gather = (struct gather){.plan = plan};
    send_and_wait(session, plan.first);
}

static bool has_written(const struct session *session, uint32_t shard)
{
    return (session->written_shards >> (shard % 64) & 1) != 0;
}

/* Adds the reply of a shard, and sends the command to the next one. Returns false if the result is
 * complete. */
static bool continue_gathering(struct session *session, const struct origin_answer *answer)
{
    struct forwarded *forwarded = forwarded_of(session);
    bool is_wait = forwarded->gather.plan.rule == GATHER_MINIMA;
    if (gather_add(&forwarded->gather, forwarded->shard, reply_of_answer(answer)))
        return false;
    uint32_t next = gather_plan_next(forwarded->gather.plan, forwarded->shard);
    while (is_wait && !has_written(session, next))
        next++;
    send_and_wait(session, next);
    if (is_wait && forwarded->gather_unblock != GATHER_WAITS)
        origin_unblock(forwarded->origin, session->id, forwarded->gather_unblock == GATHER_FAILS);
    return true;
}

/* The client watches keys that this node led at that time. Their changes since then are unknown, so
 * EXEC fails. The transaction may have begun before the leadership was lost. Then the watches have
 * ended, but request->watches is still set. */
static bool has_lost_watches(const struct session *session)
{
    return session->request->queue != NULL && session->request->watches != NULL &&
           !NODE_MUTANT(returned_transactions_ignore_watches);
}

static void fail_transaction(struct session *session)
{
    struct reply reply = session_begin_reply(session);
    reply_null_array(&reply);
    pipeline_end_transaction(session);
    session->request->queue = NULL;
    session_finish_delayed_reply(session);
}

/* The client waits for a transaction over several shards, because its next request may use any of
 * them. */
static bool has_one_shard(const struct session *session)
{
    const struct exec *exec = session->sessions->exec;
    uint32_t shard;
    return !exec_has_transactions(exec) || route_find_shard(exec, session->request, &shard);
}

/* A split may have been applied since exec has returned the request. */
static uint32_t find_shard_of_returned(const struct session *session)
{
    const struct exec *exec = session->sessions->exec;
    uint32_t shard = session->request->result.redirect.shard;
    if (exec_shard_count(exec) == session->sessions->config->shards || shard == SHARD_ALL)
        return shard;
    struct route route = route_of_request(exec, session->request);
    return route.kind == ROUTE_ALL ? SHARD_ALL : route.shard > shard ? route.shard : shard;
}

void forwarding_send_returned(struct session *session)
{
    struct request *request = session->request;
    uint32_t shard = find_shard_of_returned(session);
    ASSERT(session->request_state == REQUEST_READY && forwarded_of(session)->count == 0);
    output_clear_unfinished_reply(&session->output);
    if (request->queue != NULL && request->watches != NULL && request->watches->name != 0 &&
        exec_has_transactions(session->sessions->exec))
        watches_attach_list(&forwarded_of(session)->watches, session);
    if (has_lost_watches(session)) {
        fail_transaction(session);
        return;
    }
    if (close_if_left(session) || !forwarding_may_send_first(session)) {
        forwarding_hold(session);
        return;
    }
    if (shard == SHARD_ALL)
        begin_gathering(session);
    else if (request->queue == NULL && session_is_forwarded(session) &&
             forwarding_is_independent(session, request->command) && has_one_shard(session))
        send_without_waiting(session, shard);
    else
        send_and_wait(session, shard);
}

static bool may_send_local_command(struct session *session)
{
    return !output_is_gated(&session->output) && !order_awaits_messages(session) &&
           has_room(session);
}

void forwarding_send_local_command(struct session *session, uint32_t shard)
{
    if (may_send_local_command(session))
        send_and_wait(session, shard);
    else
        forwarding_hold(session);
}

bool forwarding_watch_keys(struct session *session, const struct bytes *keys, int count)
{
    struct forwarded *forwarded = forwarded_of(session);
    uint32_t shard;
    if (forwarded->watch != 0) { /* The client has watched keys before the first split. */
        forwarding_end_watches(session);
        session_spoil_watches(session);
    }
    if (watches_add(&forwarded->watches, session, requests_of(session)->forwarding.watched_keys,
                    keys, count) ||
        !watches_next_shard(&forwarded->watches, &shard))
        return true;
    forwarding_send_local_command(session, shard);
    return false;
}

void forwarding_watch_at_leader(struct session *session, uint32_t shard, const struct bytes *keys,
                                int count)
{
    for (int i = 0; i < count; i++)
        watches_add_remote_key(&forwarded_of(session)->watches, session,
                               requests_of(session)->forwarding.watched_keys, keys[i]);
    forwarding_send_local_command(session, shard);
}

void forwarding_attach_watches(struct session *session)
{
    if (forwarded_of(session)->watches.has_other_nodes)
        watches_attach_list(&forwarded_of(session)->watches, session);
}

bool forwarding_has_written_elsewhere(const struct session *session)
{
    const struct exec *exec = session->sessions->exec;
    for (uint32_t shard = 0; shard < exec_shard_count(exec); shard++) {
        if (has_written(session, shard) && !leader_is_here(exec, shard) &&
            !NODE_MUTANT(waits_ignore_written_shards))
            return true;
    }
    return session->written_shards == 0 && !leader_is_here(exec, 0);
}

/* The plan reaches from the first written shard to the last one. */
void forwarding_send_wait(struct session *session)
{
    struct gather_plan plan = {.rule = GATHER_MINIMA,
                               .shard_count = exec_shard_count(session->sessions->exec)};
    for (uint32_t shard = 0; shard < plan.shard_count; shard++) {
        if (!has_written(session, shard))
            continue;
        plan.first = plan.count == 0 ? shard : plan.first;
        plan.count = shard - plan.first + 1;
    }
    if (!may_send_local_command(session)) {
        forwarding_hold(session);
        return;
    }
    if (plan.shard_count > 1) {
        forwarded_of(session)->gather = (struct gather){.plan = plan};
        forwarded_of(session)->gather_unblock = GATHER_WAITS;
    }
    send_and_wait(session, plan.first);
}

/* ---- executing requests again ---- */

static void set_properties_of_repeat(const struct sessions *sessions, struct kept_request *kept)
{
    struct forward_request *request = &kept->request;
    const struct command *command = NULL, *container;
    if (request->command_count > 0) /* A subcommand may block, such as SQS RECEIVEMESSAGE. */
        command = command_table_resolve(sessions->table, request->commands[0].argv,
                                        request->commands[0].argc, &container);
    if (is_sent_only_once(command))
        request->flags |= FORWARD_IS_SENT_ONCE;
    request->may_block = may_block(command);
    for (int i = 0; i < request->command_count; i++)
        request->runs_script |=
            is_script(command_table_find(sessions->table, request->commands[i].argv[0]));
    request->was_executed = true;
    request->report_options.slow_us = UINT32_MAX; /* The first execution was recorded. */
    request->waited_us = sessions->now.boot_us - kept->arrived_us;
}

void forwarding_repeat_requests(struct session *session)
{
    struct output *output = &session->output;
    while (output->unsent_repeats > 0 && !close_if_left(session) &&
           origin_accepts(forwarded_of(session)->origin, session->id)) {
        struct kept_request kept;
        kept_requests_read_first(&output->kept, &kept);
        set_properties_of_repeat(session->sessions, &kept);
        (void)send_for_client(
            session, reroute_request(session->sessions, kept.shard, &kept.request), &kept.request);
        kept_request_free(&kept);
        output_remove_repeated_request(output);
    }
}

/* ---- answers ---- */

/* Adapts the number of requests that may be under way to the size of the replies. */
static void adapt_window(struct session *session, size_t reply_size)
{
    struct forwarded *forwarded = forwarded_of(session);
    size_t fitting = OUTPUT_STALL_BYTES / (reply_size + 1) + 1;
    if (forwarded->window < WINDOW_MAX)
        forwarded->window++;
    if (forwarded->window > fitting)
        forwarded->window = (uint32_t)fitting;
}

static void append_reply(struct session *session, const struct origin_answer *answer)
{
    struct forwarded *forwarded = forwarded_of(session);
    struct bytes reply = reply_of_answer(answer);
    ASSERT(forwarded->count > 0 && !session->output.is_reply_open);
    results_record_pipelined(session, answer, reply);
    buf_append(output_begin_raw_reply(&session->output), reply);
    output_finish_reply(&session->output, NULL, 0);
    forwarded->count--;
    adapt_window(session, reply.size);
}

/* Returns false if all leaders have received the WATCH, or if it has failed. */
static bool continue_watching(struct session *session, const struct origin_answer *answer)
{
    struct forwarded *forwarded = forwarded_of(session);
    bool has_failed = answer->result != ORIGIN_ANSWERED || answer->has_failed;
    uint32_t shard;
    watches_note_answer(&forwarded->watches, session, forwarded->shard,
                        has_failed ? 0 : answer->watch);
    if (!watches_next_shard(&forwarded->watches, &shard))
        return false;
    send_and_wait(session, shard);
    return true;
}

/* Returns whether this reply of a leader only confirms that a blocked request has ended because
 * this node stops. */
static bool is_withheld(const struct session *session, struct bytes reply)
{
    return requests_of(session)->forwarding.is_stopping && resp_has_error_code(reply, "UNBLOCKED");
}

/* Completes the request for which the client waits. */
static void complete_request(struct session *session, const struct origin_answer *answer)
{
    struct forwarded *forwarded = forwarded_of(session);
    struct request *request = session->request;
    forwarded->shard = answer->shard; /* A split may have moved the request. */
    if (is_watch_over_shards(session) && continue_watching(session, answer))
        return;
    if (!is_gathering(forwarded))
        output_delay_pushes(&session->output); /* Messages about the request follow its reply. */
    if (request->queue == NULL)
        results_record_awaited(session, answer);
    if (is_gathering(forwarded) && is_withheld(session, answer->reply))
        gather_free(&forwarded->gather);
    if (is_gathering(forwarded) && continue_gathering(session, answer))
        return;
    struct reply reply = session_begin_reply(session);
    if (is_gathering(forwarded)) {
        gather_finish(&forwarded->gather, &reply);
        session_finish_delayed_reply(session);
        return;
    }
    bool is_merged =
        request->queue != NULL && results_complete_transaction(session, answer, &reply);
    forwarded->has_withheld_reply = !is_merged && is_withheld(session, answer->reply);
    if (!is_merged && !forwarded->has_withheld_reply)
        buf_append(reply.out, reply_of_answer(answer));
    if (answer->result == ORIGIN_ANSWERED && (request->command->runs & RUN_LOCAL) == 0)
        session->database = (int)answer->database;
    if (request->queue != NULL) {
        key_stats_add_queue_sizes(session);
        if (!answer->has_failed) { /* This leader needs no FORWARD_UNWATCH. */
            forwarded->watch = 0;
            watches_note_exec(&forwarded->watches, forwarded->shard);
        }
        pipeline_end_transaction(session);
        request->queue = NULL;
    } else if (is_watch(request->command) && !answer->has_failed &&
               !pipeline_watches_at_leader(session)) {
        forwarded->watch = answer->watch;
        forwarded->watch_shard = forwarded->shard;
    }
    session_finish_delayed_reply(session);
}

static bool reads_all_shards(const struct request *request)
{
    return request->queue == NULL && (request->command->runs & RUN_ALL_SHARDS) != 0 &&
           (request->command->flags & CMD_WRITE) == 0;
}

/* After a split, a read of the whole database may have left out the child, so it starts again. A
 * WATCH may have reached a shard that no longer sees the changes of its keys, so EXEC must fail. */
static void handle_awaited_answer(struct session *session, struct origin_answer answer)
{
    struct forwarded *forwarded = forwarded_of(session);
    bool has_missed_split = forwarded->has_missed_split;
    ASSERT(session->request_state == REQUEST_WAITING);
    forwarded->awaited_number = 0;
    forwarded->has_missed_split = false;
    session_end_wait(session);
    if (has_missed_split && reads_all_shards(session->request)) {
        gather_free(&forwarded->gather);
        forwarding_hold(session);
        forwarding_release(session);
        return;
    }
    if (has_missed_split)
        answer.watch = UINT64_MAX; /* No epoch has this number. */
    complete_request(session, &answer);
}

static void handle_answer(struct session *session, const struct origin_answer *answer)
{
    if (!NODE_MUTANT(replicas_ignore_leader_replies))
        session->request->leader_reply_us = session->sessions->now.boot_us;
    if (answer->index != 0) {
        session_note_write(session, answer->shard);
        pipeline_of(session)->order.has_forwarded_write = true;
    }
    if (answer->number == pipeline_of(session)->batch.number) {
        pipeline_batch_handle_answer(session, answer);
        return;
    }
    if ((answer->report.flags & REPORT_IS_TRUNCATED) != 0)
        output_mark_truncated(&session->output);
    if (answer->number == forwarded_of(session)->awaited_number) {
        handle_awaited_answer(session, *answer);
        return;
    }
    bool is_repeated = output_awaits_repeated_replies(&session->output);
    if (answer->has_failed)
        order_note_error(session, reply_of_answer(answer),
                         is_repeated && output_mutes_repeated_replies(&session->output));
    if (session->is_closing_soon)
        return;
    if (is_repeated)
        (void)output_add_repeated_reply(&session->output, reply_of_answer(answer));
    else
        append_reply(session, answer);
    session_handle_output_change(session);
    if (!session->is_closing_soon)
        forwarding_release(session);
}

/* To be called when requests have left the origin node, so that it may have room again. */
static void retry_if_full(struct requests *requests)
{
    if (!requests->forwarding.is_full)
        return;
    requests->forwarding.is_full = false;
    waits_end_all(&requests->sessions->waits, &held);
}

void forwarding_handle_answers(struct requests *requests)
{
    struct forwarding *forwarding = &requests->forwarding;
    struct origin_answer answer;
    bool has_answers = false;
    while (forwarding->origin != NULL && origin_next_answer(forwarding->origin, &answer)) {
        struct session *session = session_find(requests->sessions, answer.client);
        has_answers = true;
        if (answer.client >= UPSTREAM_CLIENT_FIRST)
            forwarding->handle_internal_answer(forwarding->internal, &answer);
        else if (session != NULL)
            handle_answer(session, &answer);
    }
    if (has_answers)
        retry_if_full(requests);
}

void forwarding_forget_client(struct session *session)
{
    struct forwarded *forwarded = forwarded_of(session);
    if (forwarded->origin != NULL && session->is_evicted)
        (void)origin_withdraw_requests(forwarded->origin, session->id);
    if (forwarded->origin != NULL && !NODE_MUTANT(closed_connections_stay_blocked))
        origin_forget_client(forwarded->origin, session->id);
    retry_if_full(requests_of(session));
    pipeline_batch_drop(session);
    forwarded->count = 0;
    forwarded->awaited_number = 0;
    gather_free(&forwarded->gather);
    mem_free(forwarded->address);
    forwarded->address = NULL;
}
