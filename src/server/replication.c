/* ROLE and INFO replication, which tools such as HAProxy read. The field names contain the word
 * "slave", as in Redis. */
#include "server/replication.h"

#include <stdio.h>

#include "commands/call.h"
#include "server/state.h"

typedef unsigned long long ull;

void server_register_replication_function(struct server *server, replication_fn *fn, void *ctx)
{
    ASSERT(server->replication_fn == NULL);
    server->replication_fn = fn;
    server->replication_ctx = ctx;
}

static void describe_replication(const struct server *server, struct replication *out)
{
    *out = (struct replication){0};
    if (server->replication_fn != NULL)
        server->replication_fn(server->replication_ctx, out);
    else
        (void)snprintf(out->id, sizeof(out->id), "%s", server->run_id);
    ASSERT(out->replica_count <= MEMBERS_MAX);
}

bool replication_is_replica(const struct server *server)
{
    struct replication replication;
    describe_replication(server, &replication);
    return replication.is_replica;
}

/* ---- ROLE ---- */

static void reply_master(struct reply *reply, const struct replication *replication)
{
    ASSERT(!replication->is_replica);
    reply_array(reply, 3);
    reply_bulk_string(reply, "master");
    reply_int(reply, (int64_t)replication->offset);
    reply_array(reply, replication->replica_count);
    for (uint32_t i = 0; i < replication->replica_count; i++) {
        const struct replication_peer *replica = &replication->replicas[i];
        reply_array(reply, 3);
        reply_bulk_string(reply, replica->host);
        reply_bulk_int(reply, replica->port);
        reply_bulk_int(reply, (int64_t)replica->offset);
    }
}

static const char *master_link_state(const struct replication *replication)
{
    if (!replication->master.is_linked)
        return "connect";
    return replication->is_installing ? "sync" : "connected";
}

void replication_reply_role(struct call *c)
{
    struct replication replication;
    describe_replication(c->session->server, &replication);
    if (!replication.is_replica) {
        reply_master(&c->reply, &replication);
        return;
    }
    reply_array(&c->reply, 5);
    reply_bulk_string(&c->reply, "slave");
    reply_bulk_string(&c->reply, replication.master.host);
    reply_int(&c->reply, replication.master.port);
    reply_bulk_string(&c->reply, master_link_state(&replication));
    reply_int(&c->reply, (int64_t)replication.offset);
}

/* ---- INFO replication ---- */

static void append_replica(struct buf *out, const struct replication *replication)
{
    ASSERT(replication->is_replica);
    const struct replication_peer *master = &replication->master;
    buf_printf(out,
               "role:slave\r\nmaster_host:%s\r\nmaster_port:%u\r\nmaster_link_status:%s\r\n"
               "master_last_io_seconds_ago:%lld\r\nmaster_sync_in_progress:%d\r\n"
               "slave_read_repl_offset:%llu\r\nslave_repl_offset:%llu\r\n",
               master->host, master->port, master->is_linked ? "up" : "down",
               master->is_linked ? (long long)master->last_message_s : -1,
               replication->is_installing, (ull)replication->offset, (ull)replication->offset);
    if (!master->is_linked)
        buf_printf(out, "master_link_down_since_seconds:%llu\r\n", (ull)master->last_message_s);
    buf_append_string(out, "slave_priority:100\r\nslave_read_only:1\r\nreplica_announced:1\r\n");
}

/* A node that leads no shard counts the nodes from which it receives messages. */
static void append_good_replicas(struct buf *out, const struct server *server,
                                 const struct replication *replication)
{
    uint64_t lag_max_s = (uint64_t)server->config->min_replicas_max_lag_s;
    if (server->config->min_replicas_to_write == 0 || lag_max_s == 0)
        return;
    int responding = 0, good = exec_count_good_replicas(server->exec);
    for (uint32_t i = 0; i < replication->replica_count; i++)
        responding += replication->replicas[i].last_message_s <= lag_max_s;
    buf_printf(out, "min_slaves_good_slaves:%d\r\n", good >= 0 ? good : responding);
}

void replication_append_info(struct buf *out, void *ctx)
{
    struct replication replication;
    describe_replication(ctx, &replication);
    if (replication.is_replica)
        append_replica(out, &replication);
    else
        buf_append_string(out, "role:master\r\n");
    buf_printf(out, "connected_slaves:%u\r\n", replication.replica_count);
    append_good_replicas(out, ctx, &replication);
    for (uint32_t i = 0; i < replication.replica_count; i++) {
        const struct replication_peer *replica = &replication.replicas[i];
        buf_printf(out, "slave%u:ip=%s,port=%u,state=%s,offset=%llu,lag=%llu\r\n", i, replica->host,
                   replica->port, replica->state == NULL ? "online" : replica->state,
                   (ull)replica->offset,
                   (ull)(replica->lag_s > replica->last_message_s ? replica->lag_s
                                                                  : replica->last_message_s));
    }
    buf_printf(out,
               "master_failover_state:no-failover\r\nmaster_replid:%s\r\nmaster_replid2:%040d\r\n"
               "master_repl_offset:%llu\r\nsecond_repl_offset:-1\r\nrepl_backlog_active:0\r\n"
               "repl_backlog_size:0\r\nrepl_backlog_first_byte_offset:0\r\n"
               "repl_backlog_histlen:0\r\n",
               replication.id, 0, (ull)replication.offset);
}
