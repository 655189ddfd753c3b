/* The replies of SENTINEL and INFO. All values of an instance are strings, as in Redis. Each
 * message from a node counts as the reply to a ping. */
#include <stdio.h>

#include "base/codec/redis_version.h"
#include "ops/cluster/role.h"
#include "ops/sentinel/internal.h"

struct host {
    char text[MEMBERS_HOST_MAX + 1];
};

/* A single node may listen on all addresses, and has then no host of its own. Unless one is
 * announced, the client receives the address to which it has connected. */
static struct host find_host(const struct sentinel *sentinel, const struct session *session,
                             const struct topology_node *node)
{
    const struct config *config = sentinel->cluster.config;
    struct host host;
    memcpy(host.text, node->address.host, sizeof(host.text));
    if (node->node != sentinel->topology.own_node || config->cluster[0] != 0 ||
        cluster_members(&sentinel->cluster)->count > 1 || config->cluster_announce_ip[0] != 0 ||
        config->sentinel_announce_ip[0] != 0)
        return host;
    char local[NET_ADDRESS_TEXT_SIZE];
    session_format_local_address(session, local);
    int brackets = local[0] == '[';
    int size = (int)(strrchr(local, ':') - local) - 2 * brackets;
    (void)snprintf(host.text, sizeof(host.text), "%.*s", size, local + brackets);
    return host;
}

static void reply_number_field(struct reply *reply, const char *name, uint64_t value)
{
    reply_bulk_string(reply, name);
    reply_bulk_int(reply, (int64_t)value);
}

struct instance {
    const char *name, *host, *id, *flags;
    uint16_t port;
    uint64_t silent_ms; /* since the last message of the node */
};

static uint64_t ms_since(const struct sentinel *sentinel, uint64_t time_us)
{
    const struct cluster_state *cluster = &sentinel->cluster;
    time_us = time_us > cluster->start_us ? time_us : cluster->start_us;
    return cluster->now->boot_us > time_us ? (cluster->now->boot_us - time_us) / 1000 : 0;
}

static uint64_t find_silent_ms(const struct sentinel *sentinel, const struct topology_node *node)
{
    uint64_t contact_us;
    (void)cluster_is_linked(&sentinel->cluster, node->node, &contact_us);
    return ms_since(sentinel, contact_us);
}

/* Writes the fields that all kinds of instances have. The caller then writes more_count fields. */
static void begin_instance(struct reply *reply, struct instance instance, size_t more_count)
{
    reply_map(reply, 11 + more_count);
    reply_string_field(reply, "name", instance.name);
    reply_string_field(reply, "ip", instance.host);
    reply_number_field(reply, "port", instance.port);
    reply_string_field(reply, "runid", instance.id);
    reply_string_field(reply, "flags", instance.flags);
    reply_number_field(reply, "link-pending-commands", 0);
    reply_number_field(reply, "link-refcount", 1);
    reply_number_field(reply, "last-ping-sent", 0);
    reply_number_field(reply, "last-ok-ping-reply", instance.silent_ms);
    reply_number_field(reply, "last-ping-reply", instance.silent_ms);
    reply_number_field(reply, "down-after-milliseconds", MONITOR_SILENCE_MAX_US / 1000);
}

/* Writes three fields of a master or replica. */
static void reply_role(const struct sentinel *sentinel, struct reply *reply,
                       struct instance instance, const char *role)
{
    reply_number_field(reply, "info-refresh", instance.silent_ms);
    reply_string_field(reply, "role-reported", role);
    reply_number_field(reply, "role-reported-time",
                       ms_since(sentinel, sentinel->topology.epoch_us));
}

/* ---- the master ---- */

static void describe_master(const struct sentinel *sentinel, const struct session *session,
                            struct reply *reply)
{
    const struct topology *topology = &sentinel->topology;
    const struct topology_node *master = &topology->master;
    struct host host = find_host(sentinel, session, master);
    struct instance instance = {
        .name = sentinel->cluster.config->sentinel_master_name,
        .host = host.text,
        .port = master->address.data_port,
        .id = master->id,
        .flags = master->can_serve ? "master" : "s_down,o_down,master,disconnected",
        .silent_ms = find_silent_ms(sentinel, master),
    };
    begin_instance(reply, instance, 9);
    reply_role(sentinel, reply, instance, "master");
    reply_number_field(reply, "config-epoch", topology->epoch);
    reply_number_field(reply, "num-slaves", topology_count_replicas(topology));
    reply_number_field(reply, "num-other-sentinels", topology_count_other_sentinels(topology));
    reply_number_field(reply, "quorum", topology->quorum);
    reply_number_field(reply, "failover-timeout",
                       (uint64_t)sentinel->cluster.config->forward_timeout_ms);
    reply_number_field(reply, "parallel-syncs", MEMBERS_MAX);
}

/* Without a master, each of the three commands has the reply after which its libraries try the next
 * sentinel. redis-py sends MASTERS, and does not catch an error. */
void sentinel_reply_masters(const struct sentinel *sentinel, const struct session *session,
                            struct reply *reply)
{
    reply_array(reply, 1);
    describe_master(sentinel, session, reply);
}

/* node-redis sends MASTER. After the flag s_down, it would only ask the same sentinel again. */
void sentinel_reply_master(const struct sentinel *sentinel, const struct session *session,
                           struct reply *reply)
{
    if (sentinel->topology.master.can_serve)
        describe_master(sentinel, session, reply);
    else
        reply_error(reply, "MASTERDOWN This node has no contact to a node that can serve");
}

void sentinel_reply_address(const struct sentinel *sentinel, const struct session *session,
                            struct reply *reply)
{
    const struct topology_node *master = &sentinel->topology.master;
    if (!master->can_serve) {
        reply_null_array(reply);
        return;
    }
    struct host host = find_host(sentinel, session, master);
    reply_array(reply, 2);
    reply_bulk_string(reply, host.text);
    reply_bulk_int(reply, master->address.data_port);
}

/* ---- the other nodes ---- */

static void describe_replica(const struct sentinel *sentinel, struct reply *reply,
                             const struct topology_node *node)
{
    const struct topology_node *master = &sentinel->topology.master;
    char name[MEMBERS_HOST_MAX + sizeof(":65535")];
    (void)snprintf(name, sizeof(name), "%s:%u", node->address.host, node->address.data_port);
    struct instance instance = {
        .name = name,
        .host = node->address.host,
        .port = node->address.data_port,
        .id = node->id,
        .flags = node->can_serve ? "slave" : "s_down,slave,disconnected",
        .silent_ms = find_silent_ms(sentinel, node),
    };
    begin_instance(reply, instance, 10);
    reply_role(sentinel, reply, instance, "slave");
    reply_number_field(reply, "master-link-down-time", node->can_serve ? 0 : instance.silent_ms);
    reply_string_field(reply, "master-link-status", node->can_serve ? "ok" : "err");
    reply_string_field(reply, "master-host", master->address.host);
    reply_number_field(reply, "master-port", master->address.data_port);
    reply_number_field(reply, "slave-priority", 100);
    reply_number_field(reply, "slave-repl-offset",
                       role_offset_of_member(&sentinel->cluster, node->node));
    reply_number_field(reply, "replica-announced", 1);
}

void sentinel_reply_replicas(const struct sentinel *sentinel, const struct session *session,
                             struct reply *reply)
{
    (void)session;
    const struct topology *topology = &sentinel->topology;
    reply_array(reply, topology_count_replicas(topology));
    for (uint32_t i = 0; i < topology->count; i++) {
        if (topology_is_replica(topology, &topology->nodes[i]))
            describe_replica(sentinel, reply, &topology->nodes[i]);
    }
}

void sentinel_reply_sentinels(const struct sentinel *sentinel, const struct session *session,
                              struct reply *reply)
{
    (void)session;
    const struct topology *topology = &sentinel->topology;
    reply_array(reply, topology_count_other_sentinels(topology));
    for (uint32_t i = 0; i < topology->count; i++) {
        const struct topology_node *node = &topology->nodes[i];
        struct instance instance = {
            .name = node->id,
            .host = node->address.host,
            .port = node->address.sentinel_port,
            .id = node->id,
            .flags = node->is_up ? "sentinel" : "s_down,sentinel,disconnected",
            .silent_ms = find_silent_ms(sentinel, node),
        };
        if (node->node == topology->own_node)
            continue;
        begin_instance(reply, instance, 3);
        reply_number_field(reply, "last-hello-message", instance.silent_ms);
        reply_string_field(reply, "voted-leader", "?");
        reply_number_field(reply, "voted-leader-epoch", 0);
    }
}

/* ---- this node ---- */

void sentinel_reply_quorum(const struct sentinel *sentinel, const struct session *session,
                           struct reply *reply)
{
    (void)session;
    unsigned usable = 0;
    for (uint32_t i = 0; i < sentinel->topology.count; i++)
        usable += sentinel->topology.nodes[i].is_up;
    if (!sentinel->monitor.has_majority) {
        reply_error(reply, "NOQUORUM %u usable Sentinels. This node has no contact to a majority",
                    usable);
        return;
    }
    char text[80];
    (void)snprintf(text, sizeof(text), "OK %u usable Sentinels. The cluster has a majority",
                   usable);
    reply_simple(reply, text);
}

static void write_own_id(const struct sentinel *sentinel, char out[static CLUSTER_NAME_SIZE + 1])
{
    const struct member *self =
        members_find(cluster_members(&sentinel->cluster), sentinel->topology.own_node);
    cluster_write_member_name(
        self != NULL ? self : membership_own_address(sentinel->cluster.membership), out);
}

void sentinel_reply_id(const struct sentinel *sentinel, const struct session *session,
                       struct reply *reply)
{
    (void)session;
    char id[CLUSTER_NAME_SIZE + 1];
    write_own_id(sentinel, id);
    reply_bulk_string(reply, id);
}

static bool wants_section(const struct session *session, const char *name)
{
    const struct request *request = session->request;
    for (int i = 1; i < request->argc; i++) {
        struct bytes word = request->argv[i];
        if (bytes_is_word(word, name) || bytes_is_word(word, "all") ||
            bytes_is_word(word, "default") || bytes_is_word(word, "everything"))
            return true;
    }
    return request->argc == 1;
}

/* Anyone who can connect may read this, so it has none of the metrics of the node. */
void sentinel_reply_info(const struct sentinel *sentinel, const struct session *session,
                         struct reply *reply)
{
    const struct topology *topology = &sentinel->topology;
    const struct config *config = sentinel->cluster.config;
    struct host host = find_host(sentinel, session, &topology->master);
    struct buf text = {0};
    char id[CLUSTER_NAME_SIZE + 1];
    write_own_id(sentinel, id);
    if (wants_section(session, "server"))
        buf_printf(&text,
                   "# Server\r\nredis_version:" REDIS_VERSION "\r\nredis_mode:sentinel\r\n"
                   "run_id:%s\r\ntcp_port:%u\r\n",
                   id, (unsigned)config->sentinel_port);
    if (wants_section(session, "sentinel"))
        buf_printf(&text,
                   "%s# Sentinel\r\nsentinel_masters:1\r\nsentinel_tilt:0\r\n"
                   "sentinel_tilt_since_seconds:-1\r\nsentinel_total_tilt:0\r\n"
                   "sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\n"
                   "sentinel_simulate_failure_flags:0\r\n"
                   "master0:name=%s,status=%s,address=%s:%u,slaves=%u,sentinels=%u\r\n",
                   text.size > 0 ? "\r\n" : "", config->sentinel_master_name,
                   topology->master.can_serve ? "ok" : "odown", host.text,
                   topology->master.address.data_port, topology_count_replicas(topology),
                   topology_count_other_sentinels(topology) + 1);
    reply_verbatim(reply, "txt", buf_bytes(&text));
    buf_free(&text);
}
