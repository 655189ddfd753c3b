/* SYNC, PSYNC and REPLCONF, as replicas of Redis and Valkey, and redis-cli, send them. */
#include "base/util/number.h"
#include "commands/core/call.h"
#include "ops/export/internal.h"

/* ---- SYNC and PSYNC ---- */

/* Returns NULL if the command has got an error, or if the session is a replica already. */
static struct replica *admit_replica(struct call *c)
{
    struct redis_replicas *all = call_context(c);
    struct replica *replica = redis_replicas_find(all, c->session);
    const char *refusal = archive_refusal(all->options.archive);
    if (!session_can_stream(c->session))
        call_error(c, SESSION_NO_STREAMS);
    else if (replica != NULL && replica->state != REPLICA_HANDSHAKE)
        call_error(c, "ERR this connection is a replica already");
    else if (refusal != NULL && (replica == NULL || !replica->handshake.wants_only_file))
        call_error(c, "%s", refusal);
    else if (redis_replicas_count(all, false) == REDIS_REPLICAS_MAX)
        call_error(c, "NOMASTERLINK This node has %d replicas of Redis, which is the maximum",
                   REDIS_REPLICAS_MAX);
    else
        return replica != NULL ? replica : redis_replicas_add(all, c->session);
    return NULL;
}

static void sync_command(struct call *c)
{
    struct replica *replica = admit_replica(c);
    if (replica == NULL)
        return;
    replica_begin_sync(replica);
    reply_ok(&c->reply); /* muted */
}

static void psync_command(struct call *c)
{
    int64_t offset;
    if (c->argc > 3) {
        call_error(c, "ERR PSYNC FAILOVER is not supported: send REPLICAOF NO ONE to this server");
        return;
    }
    if (!number_parse_i64(c->argv[2], &offset)) {
        call_error(c, "ERR value is not an integer or out of range");
        return;
    }
    struct replica *replica = admit_replica(c);
    if (replica == NULL)
        return;
    replica_begin_psync(replica, c->argv[1], offset);
    reply_ok(&c->reply); /* muted */
}

/* ---- REPLCONF ---- */

static bool parse_up_to(struct bytes text, int64_t max, int64_t *number)
{
    return number_parse_i64(text, number) && *number >= 0 && *number <= max;
}

/* The host appears in INFO, whose lines it must not break. */
static bool set_host(struct handshake *handshake, struct bytes host)
{
    for (size_t i = 0; i < host.size; i++) {
        if (host.data[i] <= ' ' || host.data[i] > '~' || strchr(",=\"\\", host.data[i]) != NULL)
            return false;
    }
    if (host.size == 0 || host.size > REDIS_REPLICA_HOST_MAX)
        return false;
    memcpy(handshake->host, host.data, host.size);
    handshake->host[host.size] = 0;
    return true;
}

/* Only Valkey sends its version, such as 9.0.1. */
static bool set_version(struct handshake *handshake, struct bytes version)
{
    size_t size = 0;
    while (size < version.size && version.data[size] != '.')
        size++;
    return parse_up_to(bytes_of(version.data, size), UINT8_MAX, &handshake->valkey_version);
}

/* Returns false if the option at this index is unknown, or its value is invalid. Unknown
 * capabilities are ignored, as in Redis. */
static bool set_option(struct handshake *handshake, const struct call *c, int at)
{
    struct bytes value = c->argv[at + 1];
    int64_t number;
    if (call_is_word(c, at, "capa")) {
        handshake->accepts_mark |= bytes_is_word(value, "eof");
        handshake->accepts_new_id |= bytes_is_word(value, "psync2");
    } else if (call_is_word(c, at, "listening-port") && parse_up_to(value, UINT16_MAX, &number)) {
        handshake->port = (uint16_t)number;
    } else if (call_is_word(c, at, "rdb-only") && parse_up_to(value, 1, &number)) {
        handshake->wants_only_file = number == 1;
    } else if (call_is_word(c, at, "rdb-filter-only") && bytes_is_word(value, "functions")) {
        handshake->wants_only_functions = handshake->wants_only_file = true;
    } else if (call_is_word(c, at, "ip-address")) {
        return set_host(handshake, value);
    } else {
        return call_is_word(c, at, "version") && set_version(handshake, value);
    }
    return true;
}

static void set_options(struct call *c, struct replica *replica)
{
    struct redis_replicas *all = call_context(c);
    struct handshake handshake = replica == NULL ? (struct handshake){0} : replica->handshake;
    for (int at = 1; at < c->argc; at += 2) {
        if (!set_option(&handshake, c, at)) {
            int size = c->argv[at].size < 128 ? (int)c->argv[at].size : 128;
            call_error(c, "ERR Unrecognized REPLCONF option or value: %.*s", size,
                       (const char *)c->argv[at].data);
            return;
        }
    }
    if (replica == NULL && redis_replicas_count(all, true) == HANDSHAKES_MAX) {
        call_error(c, "ERR too many connections have sent REPLCONF, but no PSYNC");
        return;
    }
    if (replica == NULL)
        replica = redis_replicas_add(all, c->session);
    if (replica->state == REPLICA_HANDSHAKE)
        replica->handshake = handshake;
    reply_ok(&c->reply);
}

/* ACK and GETACK never get a reply. */
static void acknowledge(struct call *c, struct replica *replica)
{
    int64_t offset;
    if (replica != NULL && call_is_word(c, 1, "ack") && parse_up_to(c->argv[2], INT64_MAX, &offset))
        replica_acknowledge(replica, (uint64_t)offset);
    if (c->session->reply_mode == REPLY_ON)
        session_set_reply_mode(c->session, REPLY_SKIP);
    reply_ok(&c->reply);
}

/* REPLCONF SENT id, for quoin-admin migrate: the time and the offset of the newest point that this
 * node has produced for an online replica with this replication id, or null. */
static void reply_sent_point(struct call *c)
{
    const struct redis_replicas *all = call_context(c);
    const struct feed_point *newest = NULL;
    for (const struct list *at = all->list.next; at != &all->list; at = at->next) {
        const struct replica *replica = CONTAINER_OF(at, struct replica, link);
        char id[FEED_ID_SIZE + 1];
        if (replica->state != REPLICA_ONLINE)
            continue;
        feed_format_id(replica->feed.table, replica->history, replica->anchor, id);
        if (bytes_is_word(c->argv[2], id) &&
            (newest == NULL || replica->feed.point.time_us > newest->time_us))
            newest = &replica->feed.point;
    }
    if (newest == NULL) {
        reply_null(&c->reply);
        return;
    }
    reply_array(&c->reply, 2);
    reply_int(&c->reply, (int64_t)newest->time_us);
    reply_int(&c->reply, (int64_t)newest->offset);
}

static void replconf_command(struct call *c)
{
    if (c->in_transaction)
        call_error(c, "ERR REPLCONF is not allowed inside a transaction");
    else if (c->argc % 2 == 0)
        call_error(c, "ERR syntax error");
    else if (c->argc == 1)
        reply_ok(&c->reply);
    else if (call_is_word(c, 1, "ack") || call_is_word(c, 1, "getack"))
        acknowledge(c, redis_replicas_find(call_context(c), c->session));
    else if (c->argc == 3 && call_is_word(c, 1, "sent"))
        reply_sent_point(c);
    else
        set_options(c, redis_replicas_find(call_context(c), c->session));
}

const struct command sync_commands[] = {
    {
        .name = "sync",
        .summary = "Sends all data as an RDB file, and then all changes.",
        .complexity = "O(N) where N is the size of the data",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_NO_MULTI,
        .runs = RUN_LOCAL,
        .function = sync_command,
    },
    {
        .name = "psync",
        .summary = "Sends a replica of Redis the changes that it lacks, or all data.",
        .complexity = "O(N) where N is the size of the changes or of the data",
        .since = "2.8.0",
        .group = GROUP_SERVER,
        .arity = -3,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_NO_MULTI,
        .runs = RUN_LOCAL,
        .function = psync_command,
        .syntax = "replicationid offset",
    },
    {
        .name = "replconf",
        .summary = "Describes a replica of Redis, or reports its offset.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_ALLOW_BUSY,
        .runs = RUN_LOCAL,
        .function = replconf_command,
    },
    {0},
};
