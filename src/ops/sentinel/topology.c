#include "ops/sentinel/topology.h"

#include <stdio.h>

#include "base/codec/upstream.h"
#include "exec/catalog/upstream_entries.h"
#include "server/push/pubsub.h"

static const struct topology_node *find_node(const struct topology *topology, uint64_t node)
{
    for (uint32_t i = 0; i < topology->count; i++) {
        if (topology->nodes[i].node == node)
            return &topology->nodes[i];
    }
    return NULL;
}

static void list_nodes(struct topology *topology, const struct monitor *monitor)
{
    struct members members = cluster_current_members(monitor->cluster);
    uint32_t voters = 0;
    topology->count = 0;
    for (const struct member *member = members.at; member < members.at + members.count; member++) {
        const struct sentinel_report *report = monitor_find_report(monitor, member->node);
        voters += member->is_voter;
        if (report == NULL)
            continue;
        struct topology_node *node = &topology->nodes[topology->count++];
        *node = (struct topology_node){.node = member->node,
                                       .address = report->address,
                                       .is_up = monitor_is_up(monitor, member->node),
                                       .can_serve = monitor_can_serve(monitor, member->node)};
        cluster_write_member_name(member, node->id);
    }
    topology->quorum = voters / 2 + 1;
}

/* While the cluster follows a Redis server, only this server accepts writes. A node that cannot
 * serve may have missed the end of the import, so it names nobody. */
static bool name_upstream(struct topology *topology, const struct monitor *monitor)
{
    struct upstream_target target;
    following_get_target(monitor->cluster->exec, &target);
    if (target.kind != UPSTREAM_SERVER)
        return false;
    struct topology_node *master = &topology->master;
    *master = (struct topology_node){.address.data_port = target.port,
                                     .can_serve = monitor->own.can_serve};
    (void)snprintf(master->address.host, sizeof(master->address.host), "%.*s",
                   (int)target.text.size, (const char *)target.text.data);
    return true;
}

void topology_update(struct topology *topology, const struct monitor *monitor)
{
    if (topology->own_node == 0) {
        topology->own_node = topology->master.node = monitor->cluster->identity->node_id;
        topology->master.address = monitor->own.address;
    }
    if (topology->epoch_us == 0 || topology->epoch != monitor->own.epoch)
        topology->epoch_us = monitor->cluster->now->boot_us;
    topology->epoch = monitor->own.epoch;
    list_nodes(topology, monitor);
    if (name_upstream(topology, monitor))
        return;
    const struct topology_node *named = find_node(topology, monitor->own.named);
    if (named != NULL && named->can_serve && monitor->has_majority)
        topology->master = *named;
    else
        topology->master.can_serve = false;
}

uint32_t topology_count_replicas(const struct topology *topology)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < topology->count; i++)
        count += topology_is_replica(topology, &topology->nodes[i]);
    return count;
}

uint32_t topology_count_other_sentinels(const struct topology *topology)
{
    return topology->count - (find_node(topology, topology->own_node) != NULL);
}

/* ---- events ---- */

/* The formats are those of https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/,
 * "Pub/Sub messages". */
struct publisher {
    struct pubsub *pubsub;
    const char *name;
    const struct topology *topology;
    struct buf text;
};

static void publish_text(struct publisher *publisher, const char *channel, bool is_logged)
{
    struct bytes text = buf_bytes(&publisher->text);
    if (is_logged)
        log_write(publisher->pubsub->sessions->log, LOG_LEVEL_NOTICE, "Sentinel: %s %.*s", channel,
                  (int)text.size, (const char *)text.data);
    (void)pubsub_publish(publisher->pubsub, TOPIC_CHANNEL, bytes_of_string(channel), text);
    buf_clear(&publisher->text);
}

static void append_address(struct buf *out, const struct topology_node *node)
{
    buf_printf(out, " %s %u", node->address.host, node->address.data_port);
}

static void publish_master(struct publisher *publisher, const char *channel,
                           const struct topology_node *master)
{
    buf_printf(&publisher->text, "master %s", publisher->name);
    append_address(&publisher->text, master);
    publish_text(publisher, channel, true);
}

static void publish_node(struct publisher *publisher, const char *channel,
                         const struct topology_node *node, bool is_sentinel)
{
    const struct sentinel_address *at = &node->address;
    if (is_sentinel)
        buf_printf(&publisher->text, "sentinel %s %s %u", node->id, at->host, at->sentinel_port);
    else
        buf_printf(&publisher->text, "slave %s:%u %s %u", at->host, at->data_port, at->host,
                   at->data_port);
    buf_printf(&publisher->text, " @ %s", publisher->name);
    append_address(&publisher->text, &publisher->topology->master);
    publish_text(publisher, channel, false);
}

static void publish_master_changes(struct publisher *publisher, const struct topology_node *old)
{
    const struct topology_node *master = &publisher->topology->master;
    const struct topology_node *old_now = find_node(publisher->topology, old->node);
    bool has_moved = old->address.data_port != master->address.data_port ||
                     strcmp(old->address.host, master->address.host) != 0;
    if (old->can_serve && (!master->can_serve || (old_now != NULL && !old_now->can_serve)))
        publish_master(publisher, "+sdown", old);
    if (has_moved) {
        buf_append_string(&publisher->text, publisher->name);
        append_address(&publisher->text, old);
        append_address(&publisher->text, master);
        publish_text(publisher, "+switch-master", true);
    } else if (master->can_serve && !old->can_serve) {
        publish_master(publisher, "-sdown", master);
    }
}

static void publish_node_changes(struct publisher *publisher, const struct topology *before,
                                 const struct topology_node *node)
{
    const struct topology *after = publisher->topology;
    const struct topology_node *old = find_node(before, node->node);
    if (old == NULL && node->node != after->own_node)
        publish_node(publisher, "+sentinel", node, true);
    else if (old != NULL && old->is_up != node->is_up)
        publish_node(publisher, node->is_up ? "-sdown" : "+sdown", node, true);
    if (!topology_is_replica(after, node))
        return;
    if (old == NULL || !topology_is_replica(before, old))
        publish_node(publisher, "+slave", node, false);
    else if (old->can_serve != node->can_serve)
        publish_node(publisher, node->can_serve ? "-sdown" : "+sdown", node, false);
}

void topology_publish_changes(const struct topology *before, const struct topology *after,
                              struct pubsub *pubsub)
{
    if (before->own_node == 0)
        return; /* The first topology precedes all clients. */
    struct publisher publisher = {.pubsub = pubsub,
                                  .name = pubsub->sessions->config->sentinel_master_name,
                                  .topology = after};
    publish_master_changes(&publisher, &before->master);
    for (uint32_t i = 0; i < after->count; i++)
        publish_node_changes(&publisher, before, &after->nodes[i]);
    buf_free(&publisher.text);
}
