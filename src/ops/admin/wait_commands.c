/* WAIT and WAITAOF, which wait until enough nodes and disks have stored the writes of this
 * connection.
 *
 * An acknowledged write is committed, so a majority has it anyway. These commands return the exact
 * number of nodes. WAITAOF can also wait for the sync of the local disk if appendfsync does not.
 *
 * The server does not record the log index of each connection's last write. Instead, it waits for
 * all writes that were executed so far on the shards to which the connection has written. These
 * include the writes of the connection itself. */
#include "ops/admin/wait_commands.h"

#include "base/util/mem.h"
#include "commands/core/call.h"
#include "exec/catalog/following.h"
#include "ops/admin/durability.h"
#include "server/request/finish.h"
#include "server/request/forwarding.h"
#include "server/session/session.h"

struct copies_wait {
    struct copy_waits *owner;
    struct durable_point point;
    bool has_local_count;   /* WAITAOF also replies with the number of local disks. */
    bool is_sync_requested; /* a sync of the log was requested */
    bool has_moved;         /* another node has become the leader */
    int64_t locals;         /* required number of local disks, 0 or 1 */
    int64_t others;         /* required number of other nodes */
    uint64_t deadline_us;   /* in microseconds since boot; UINT64_MAX: none */
};

/* Like replicas of Redis without an AOF, nodes without files never count for WAITAOF. */
static struct durable_state count_copies(struct copies_wait *wait)
{
    const struct cluster_state *cluster = wait->owner->cluster;
    struct durable_state state = durability_check(cluster, &wait->point);
    if (wait->has_local_count && cluster->config->memory_only) {
        state.others = 0;
        state.is_synced = false;
    }
    return state;
}

static void write_reply(struct reply *reply, const struct copies_wait *wait,
                        struct durable_state state)
{
    if (wait->has_local_count) {
        reply_array(reply, 2);
        reply_int(reply, state.is_synced);
    }
    reply_int(reply, state.others);
}

static bool has_enough_copies(const struct copies_wait *wait, struct durable_state state)
{
    return state.is_applied && (int64_t)state.is_synced >= wait->locals &&
           (int64_t)state.others >= wait->others;
}

static bool free_wait(struct session *session, void *state)
{
    struct copies_wait *wait = state;
    (void)session;
    mem_free(wait->point.indexes);
    mem_free(wait);
    return true;
}

static void end_wait(struct session *session, struct copies_wait *wait, const char *error)
{
    struct reply reply = session_begin_reply(session);
    if (error != NULL)
        reply_error(&reply, "%s", error);
    else
        write_reply(&reply, wait, count_copies(wait));
    (void)free_wait(session, wait);
    session_finish_delayed_reply(session);
}

static bool unblock_wait(struct session *session, void *state, const char *error)
{
    session_end_wait(session);
    end_wait(session, state, error);
    return true;
}

/* Returns whether there are enough copies, or another node must reply because it leads a shard of
 * the client. If WAITAOF has to wait for the local disk, also requests a sync of the log. */
static bool is_wait_over(struct session *session, void *context)
{
    struct copies_wait *wait = context;
    const struct cluster_state *cluster = wait->owner->cluster;
    (void)session;
    struct durable_state state = count_copies(wait);
    if (has_enough_copies(wait, state) || wait->deadline_us <= cluster->now->boot_us)
        return true;
    wait->has_moved = state.is_led_elsewhere;
    if (wait->has_moved)
        return true;
    /* The sync is requested only after the writes are applied. Before, they may not be in the log
     * yet, and the sync would miss them. */
    if (state.is_applied && !state.is_synced && wait->locals > 0 && !wait->is_sync_requested) {
        wait->is_sync_requested = true;
        wal_request_sync(cluster->wal);
        wait->owner->has_requested_sync = true;
    }
    return false;
}

/* If another node now leads a shard that the client has written to, and this node forwards
 * requests, the new leader continues the wait. */
static void resume_wait(struct session *session, void *state)
{
    struct copies_wait *wait = state;
    if (!wait->has_moved) {
        end_wait(session, wait, NULL);
    } else if (!session_is_forwarded(session) || !forwarding_has_written_elsewhere(session)) {
        end_wait(session, wait, EXEC_BECAME_REPLICA);
    } else {
        (void)free_wait(session, wait);
        forwarding_send_wait(session);
    }
}

static const struct wait_kind copies_kind = {.name = "replicas",
                                             .is_over = is_wait_over,
                                             .resume = resume_wait,
                                             .cancel = free_wait,
                                             .is_blocked = wait_is_always_blocked,
                                             .unblock = unblock_wait};

/* Parses the timeout and converts it to a deadline. Timeout 0 becomes UINT64_MAX: no deadline. */
static bool parse_timeout(struct call *c, int position, struct copies_wait *wait)
{
    const struct cluster_state *cluster = wait->owner->cluster;
    int64_t timeout_ms;
    if (!call_parse_timeout_ms(c, position, &timeout_ms))
        return false;
    /* The client may have waited at another leader before. */
    uint64_t now_us = cluster->now->boot_us, waited_us = c->session->request->waited_us;
    now_us -= waited_us < now_us ? waited_us : now_us;
    if (timeout_ms == 0 || (uint64_t)timeout_ms >= (UINT64_MAX - now_us) / 1000)
        wait->deadline_us = UINT64_MAX;
    else
        wait->deadline_us = now_us + (uint64_t)timeout_ms * 1000;
    return true;
}

/* Lets the client wait for all writes that were executed until now. The reply is written at the
 * earliest at the end of this turn, when these writes may be applied.
 *
 * Inside a transaction or script, no command may wait. So the reply is written at once, with the
 * present numbers. They do not include the writes of the transaction itself. */
static void begin_wait(struct call *c, struct copies_wait wait)
{
    const struct cluster_state *cluster = wait.owner->cluster;
    if (!c->in_transaction && session_is_forwarded(c->session) &&
        forwarding_has_written_elsewhere(c->session)) {
        forwarding_send_wait(c->session);
        return;
    }
    uint64_t written = c->in_transaction ? UINT64_MAX : c->session->written_shards;
    uint32_t only_shard = request_only_shard(c->session->request);
    if (only_shard == SHARD_ALL)
        durability_capture(cluster, c->session->created_us, written, &wait.point);
    else
        durability_capture_shard(cluster, only_shard, &wait.point);
    if (c->in_transaction) {
        write_reply(&c->reply, &wait, count_copies(&wait));
        mem_free(wait.point.indexes);
        return;
    }
    struct copies_wait *copy = mem_alloc(sizeof(*copy));
    *copy = wait;
    session_wait(c->session, &copies_kind, copy, wait.deadline_us);
}

static void execute_wait(struct call *c)
{
    struct copies_wait wait = {.owner = call_context(c)};
    if (call_parse_int(c, 1, &wait.others) && parse_timeout(c, 2, &wait))
        begin_wait(c, wait);
}

static void execute_waitaof(struct call *c)
{
    struct copies_wait wait = {.owner = call_context(c), .has_local_count = true};
    if (!call_parse_int(c, 1, &wait.locals))
        return;
    if (wait.locals < 0 || wait.locals > 1) {
        call_error(c, "ERR value is out of range, value must between 0 and 1");
        return;
    }
    if (wait.locals > 0 && wait.owner->cluster->config->memory_only) {
        call_error(c,
                   "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");
        return;
    }
    if (!call_parse_int(c, 2, &wait.others))
        return;
    if (wait.others < 0) {
        call_error(c, "ERR value is out of range, must be positive");
        return;
    }
    if (parse_timeout(c, 3, &wait))
        begin_wait(c, wait);
}

static const char *const wait_tips[] = {"request_policy:all_shards", "response_policy:agg_min",
                                        NULL};

const struct command wait_commands[] = {
    {
        .name = "wait",
        .summary = "Waits until other nodes have stored the connection's writes.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_GENERIC,
        .arity = 3,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WAITS_FOR_REPLICAS,
        .function = execute_wait,
        .syntax = "numreplicas:integer timeout:integer",
        .tips = wait_tips,
        .acl_extra = "-@keyspace @connection",
    },
    {
        .name = "waitaof",
        .summary = "Waits until the disk and other nodes have stored the connection's writes.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_GENERIC,
        .arity = 4,
        .flags = CMD_NOSCRIPT,
        .runs = RUN_LOCAL,
        .traits = TRAIT_WAITS_FOR_REPLICAS,
        .function = execute_waitaof,
        .syntax = "numlocal:integer numreplicas:integer timeout:integer",
        .tips = wait_tips,
        .acl_extra = "-@keyspace @connection",
    },
    {0},
};
