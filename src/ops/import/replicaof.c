/* REPLICAOF only changes the target. It replies when all shards have the epoch of the target, so
 * the next write of the client is refused or accepted accordingly. */
#include "ops/import/replicaof.h"

#include "base/net/address.h"
#include "base/net/dial.h"
#include "exec/catalog/changes.h"
#include "exec/catalog/owner.h"
#include "exec/catalog/upstream_entries.h"
#include "exec/exec.h"
#include "exec/state/leader.h"
#include "ops/cluster/role.h"
#include "server/request/catalog_wait.h"
#include "server/request/finish.h"
#include "server/session/session.h"

/* ---- waiting ---- */

static bool have_shards_changed(const struct exec *exec)
{
    struct upstream_target target;
    struct upstream_position position;
    following_get_target(exec, &target);
    for (uint32_t shard = 0; shard < exec_shard_count(exec); shard++) {
        following_get_position(exec, shard, &position);
        if (position.epoch < target.epoch)
            return false;
    }
    return true;
}

static bool is_over(struct session *session, void *state)
{
    const struct catalog_write *write = state;
    return write->state == CATALOG_WRITE_FAILED ||
           (write->state == CATALOG_WRITE_APPLIED && have_shards_changed(session->sessions->exec));
}

static bool release_write(struct session *session, void *state)
{
    (void)session;
    catalog_write_release(state);
    return true;
}

static void reply_result(struct session *session, void *state)
{
    const struct exec *exec = session->sessions->exec;
    struct catalog_write *write = state;
    struct upstream_target target;
    struct reply reply = session_begin_reply(session);
    following_get_target(exec, &target);
    if (write->state == CATALOG_WRITE_QUEUED)
        catalog_writer_cancel(catalog_owner_writer(exec_catalog_owner(exec)), write,
                              "CLUSTERDOWN Shard 0 has no leader; nothing was changed");
    if (write->state == CATALOG_WRITE_FAILED)
        reply_error(&reply, "%s", (const char *)write->error.data);
    else if (!is_over(session, state))
        reply_error(&reply, "INDETERMINATE Not all shards have confirmed REPLICAOF in time");
    else if (target.kind == UPSTREAM_NONE && following_is_loading(exec))
        reply_error(&reply, "%s", following_loading_error(exec));
    else
        reply_ok(&reply);
    catalog_write_release(write);
    session_finish_delayed_reply(session);
}

static void change_target(struct call *c, const struct upstream_target *target)
{
    static const struct wait_kind kind = {
        .name = "replicaof", .is_over = is_over, .resume = reply_result, .cancel = release_write};
    const struct cluster_state *cluster = call_context(c);
    if (!catalog_wait_may_change_cluster(c, "REPLICAOF"))
        return;
    struct buf argument = {0};
    struct catalog_author author = catalog_wait_get_author(c, c->command->name);
    catalog_change_append_upstream(&argument, target, false);
    struct catalog_write *write = catalog_writer_submit(
        catalog_owner_writer(exec_catalog_owner(cluster->exec)), CATALOG_CHANGE_UPSTREAM,
        BYTES_LITERAL(""), buf_bytes(&argument), &author);
    buf_free(&argument);
    /* One timeout is for the catalog entry, and one for the shards. */
    uint64_t timeout_us = 2 * (uint64_t)cluster->config->forward_timeout_ms * 1000;
    if (write == NULL)
        call_error(c, "ERR too many changes of the cluster are waiting");
    else
        session_wait(c->session, &kind, write, cluster->now->boot_us + timeout_us);
}

/* ---- the command ---- */

/* Without a target, NO ONE is accepted on a master, because tools send it to servers whose role
 * they do not know. The leader of shard 0 decides, because this node may lack the newest target. */
static void end_following(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct upstream_target target;
    following_get_target(cluster->exec, &target);
    bool has_target = target.kind == UPSTREAM_SERVER || following_is_loading(cluster->exec) ||
                      !have_shards_changed(cluster->exec);
    if (!has_target && cluster->config->cluster_enabled)
        call_error(c, "ERR REPLICAOF not allowed in cluster mode.");
    else if (!has_target && role_is_replica(cluster))
        call_error(c, "ERR this node follows the leader of its cluster: send FAILOVER or RAFT "
                      "TRANSFER to the leader");
    else if (!has_target && (c->in_transaction || leader_is_single_node(cluster->exec)))
        reply_ok(&c->reply);
    else
        change_target(c, &(struct upstream_target){.kind = UPSTREAM_NONE});
}

static bool is_loopback(const char *host)
{
    struct sockaddr_storage address;
    return strcmp(host, "localhost") == 0 ||
           (dial_parse_address(host, 0, &address) && net_address_is_loopback(&address));
}

bool replicaof_names_member(const struct cluster_state *cluster, const char *host, uint16_t port)
{
    const struct config *config = cluster->config;
    struct members members = cluster_current_members(cluster);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct member *member = &members.at[i];
        if (member->port == port &&
            (strcmp(member->host, host) == 0 || (is_loopback(member->host) && is_loopback(host))))
            return true;
    }
    return is_loopback(host) && (port == config->port || port == config->tls_port);
}

static bool is_valid_host(struct bytes host)
{
    for (size_t i = 0; i < host.size; i++) {
        if (host.data[i] <= ' ')
            return false;
    }
    return host.size > 0 && host.size <= UPSTREAM_HOST_MAX;
}

static void begin_following(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct upstream_target target = {.kind = UPSTREAM_SERVER, .text = c->argv[1]};
    char host[UPSTREAM_HOST_MAX + 1] = {0};
    int64_t port;
    if (!call_parse_int_range(c, 2, 1, UINT16_MAX, &port, "ERR Invalid master port"))
        return;
    target.port = (uint16_t)port;
    if (is_valid_host(target.text))
        memcpy(host, target.text.data, target.text.size);
    if (host[0] == 0)
        call_error(c, "ERR Invalid master host");
    else if (replicaof_names_member(cluster, host, target.port))
        call_error(c, "ERR " REPLICAOF_NAMES_MEMBER);
    else
        change_target(c, &target);
}

static void replicaof(struct call *c)
{
    if (call_is_word(c, 1, "no") && call_is_word(c, 2, "one"))
        end_following(c);
    else
        begin_following(c);
}

const struct command replicaof_commands[] = {
    {
        .name = "replicaof",
        .summary = "Makes the cluster follow a Redis server, or ends this.",
        .complexity = "O(1)",
        .since = "5.0.0",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_STALE | CMD_NO_ASYNC_LOADING,
        .runs = RUN_LOCAL,
        .function = replicaof,
        .syntax = "<host port:integer | NO ONE>",
    },
    {
        .name = "slaveof",
        .summary = "Makes the cluster follow a Redis server, or ends this.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_STALE | CMD_NO_ASYNC_LOADING,
        .runs = RUN_LOCAL,
        .function = replicaof,
        .syntax = "<host port:integer | NO ONE>",
        .deprecated_since = "5.0.0",
        .replaced_by = "`REPLICAOF`",
    },
    {0},
};
