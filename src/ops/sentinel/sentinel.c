/* Connects the monitor, the topology and the commands to the turns of the node. */
#include "ops/sentinel/sentinel.h"

#include <stdio.h>

#include "base/util/mem.h"
#include "ops/cluster/role.h"
#include "ops/sentinel/internal.h"
#include "server/request/requests.h"

enum {
    REFRESH_US = 25000,
    HAND_OVER_MAX_US = 1000000,
    /* A node that cannot serve closes its clients after this time. So they stay connected if the
     * node was only frozen, and has not read the heartbeats of the others yet. */
    CLOSE_AFTER_US = 1000000,
};

/* Spaces separate the fields of events. */
static bool check_word(const char *directive, const char *value, size_t size_min, struct buf *error)
{
    size_t size = strlen(value);
    if (size >= size_min && size <= MEMBERS_HOST_MAX &&
        bytes_are_visible_ascii(bytes_of_string(value)))
        return true;
    buf_printf(error, "%s: needs 1 to %d printable characters without spaces", directive,
               MEMBERS_HOST_MAX);
    return false;
}

bool sentinel_check_config(const struct config *config, struct buf *error)
{
    if (config->sentinel_port == 0)
        return true;
    if (config->cluster_enabled) {
        buf_append_string(error, "sentinel-port: needs cluster-enabled no, because clients of "
                                 "Sentinel do not follow redirections");
        return false;
    }
    if (config->port == 0 && config->tls_port == 0) {
        buf_append_string(error, "sentinel-port: needs port or tls-port, which it names");
        return false;
    }
    return check_word("sentinel-master-name", config->sentinel_master_name, 1, error) &&
           check_word("sentinel-announce-ip", config->sentinel_announce_ip, 0, error);
}

struct sentinel *sentinel_new(const struct cluster_state *cluster, struct server *server,
                              struct rpc *rpc, uint64_t seed)
{
    if (cluster->config->sentinel_port == 0)
        return NULL;
    struct sentinel *sentinel = mem_zero(sizeof(*sentinel));
    sentinel->cluster = *cluster;
    sentinel->requests = server_requests(server);
    monitor_init(&sentinel->monitor, &sentinel->cluster, rpc);
    pubsub_init(&sentinel->pubsub, sentinel->requests->sessions, NULL, seed);
    sentinel_create_commands(sentinel);
    sentinel->port = (struct side_port){.mode = "sentinel",
                                        .password = &cluster->config->sentinel_password,
                                        .table = sentinel->table,
                                        .pubsub = &sentinel->pubsub};
    server_set_sentinel_port(server, &sentinel->port);
    return sentinel;
}

void sentinel_free(struct sentinel *sentinel)
{
    if (sentinel == NULL)
        return;
    pubsub_fini(&sentinel->pubsub);
    command_table_free(sentinel->table);
    mem_free(sentinel);
}

const struct member *sentinel_named_master(const struct sentinel *sentinel)
{
    return sentinel == NULL ? NULL : &sentinel->named_master;
}

/* ---- turns ---- */

static struct sentinel_address find_own_address(const struct cluster_state *cluster)
{
    const struct config *config = cluster->config;
    struct member self =
        cluster_with_current_address(cluster, &(struct member){.node = cluster->identity->node_id});
    struct sentinel_address address = {
        .data_port = (uint16_t)config->sentinel_announce_data_port,
        .sentinel_port = (uint16_t)config->sentinel_announce_port,
    };
    if (address.data_port == 0)
        address.data_port = cluster_client_port(cluster, &self, config->sentinel_tls);
    if (address.sentinel_port == 0)
        address.sentinel_port = (uint16_t)config->sentinel_port;
    (void)snprintf(address.host, sizeof(address.host), "%s",
                   config->sentinel_announce_ip[0] != 0 ? config->sentinel_announce_ip : self.host);
    return address;
}

/* An election is no reason against a node, because requests wait for the new leader. A node with
 * stale users refuses logins; the users are also stale until the node has caught up after its
 * start. */
static bool is_willing(const struct sentinel *sentinel)
{
    const struct cluster_state *cluster = &sentinel->cluster;
    return sentinel->stopping_us == 0 && !sentinel->requests->logins->stale_users.are_stale &&
           !role_is_replica(cluster) &&
           !membership_is_leaving(cluster->membership, cluster->identity->node_id);
}

static void update_named_master(struct sentinel *sentinel)
{
    const struct topology_node *master = &sentinel->topology.master;
    struct member *named = &sentinel->named_master;
    *named = (struct member){0};
    if (!master->can_serve || master->node == 0 || master->node == sentinel->topology.own_node)
        return;
    named->node = master->node;
    named->port = master->address.data_port;
    memcpy(named->host, master->address.host, sizeof(named->host));
}

void sentinel_refresh(struct sentinel *sentinel)
{
    struct sentinel_address address = find_own_address(&sentinel->cluster);
    struct topology before = sentinel->topology;
    sentinel->refreshed_us = sentinel->cluster.now->boot_us;
    monitor_update(&sentinel->monitor, &address, is_willing(sentinel));
    topology_update(&sentinel->topology, &sentinel->monitor);
    topology_publish_changes(&before, &sentinel->topology, &sentinel->pubsub);
    update_named_master(sentinel);
}

static bool may_have_used_sentinel(const struct session *session)
{
    return session->peer.side_port == NULL && !session->peer.has_unix_socket &&
           !session_has_option(session, SESSION_REPLICA) &&
           session_describe_connection(session).fd >= 0;
}

/* Most libraries request the master again only when their connection ends. The clients are closed
 * once, so that operators can connect afterwards. */
static void close_clients_if_unable(struct sentinel *sentinel)
{
    struct sessions *sessions = sentinel->requests->sessions;
    uint64_t now_us = sentinel->cluster.now->boot_us;
    if (sentinel->monitor.own.can_serve) {
        sentinel->has_served = true;
        sentinel->unable_us = 0;
        return;
    }
    if (sentinel->unable_us == 0)
        sentinel->unable_us = now_us;
    if (!sentinel->has_served || sentinel->stopping_us != 0 ||
        now_us - sentinel->unable_us < CLOSE_AFTER_US)
        return;
    sentinel->has_served = false;
    log_write(sessions->log, LOG_LEVEL_WARNING,
              "Sentinel: this node cannot serve, so it closes its clients, which then request "
              "another node. See RAFT MEMBERS and INFO raft for the reason");
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (may_have_used_sentinel(session))
            session_close_soon(session);
    }
}

void sentinel_update(struct sentinel *sentinel, bool is_stopping)
{
    if (sentinel == NULL)
        return;
    uint64_t now_us = sentinel->cluster.now->boot_us;
    if (is_stopping && sentinel->stopping_us == 0)
        sentinel->stopping_us = now_us;
    if (!is_stopping && !sentinel->monitor.has_news && now_us - sentinel->refreshed_us < REFRESH_US)
        return;
    sentinel_refresh(sentinel);
    close_clients_if_unable(sentinel);
    pubsub_send_to_nodes(&sentinel->pubsub); /* only frees the topics without subscribers */
}

bool sentinel_has_handed_over(const struct sentinel *sentinel)
{
    if (sentinel == NULL)
        return true;
    if (sentinel->stopping_us == 0)
        return false;
    const struct monitor *monitor = &sentinel->monitor;
    bool awaits_successor =
        monitor->own.named == sentinel->topology.own_node && monitor_find_successor(monitor) != 0;
    return (monitor_is_delivered(monitor) && !awaits_successor) ||
           sentinel->cluster.now->boot_us - sentinel->stopping_us >= HAND_OVER_MAX_US;
}
