/* Adds a shard to a running node, after a split. The components keep their state of each shard in
 * arrays that grow in place (base/util/stable_array.h), and read the number of shards from the
 * replicas. So only those are called here whose state does not begin as zero, or that have work
 * which cannot continue across a split. */
#include "exec/exec.h"
#include "node/descriptors.h"
#include "node/internal.h"
#include "router/forward/forward_server.h"
#include "router/forward/origin.h"

void node_add_shard(struct node *node, struct shard *shard)
{
    uint32_t id = shard_id(shard);
    ASSERT(id == node->replicas.shard_count && id < slot_map_table(&node->slot_map)->shard_count);
    replicas_add(&node->replicas, shard);
    active_set_attach(&node->replicas);
    node_set_shard_helper(node, shard);
    health_add_shard(node->health, id);
    snapshots_add_shard(node->snapshots, id);
    if (node->origin != NULL) {
        origin_add_shard(node->origin, id);
        forward_server_add_shard(node->forward_server, id);
    }
    exec_add_shard(node->exec, id);
    server_update_shards(node->server);
    archive_add_shard(node->archive, id);
    cuts_handle_split(node->cuts);
    node_divide_limits(node);
    exec_set_limits(node->exec, limits_for_exec(&node->limits, node->options.long_work_min));
}

void node_divide_limits(struct node *node)
{
    uint32_t count = node->replicas.shard_count;
    limits_update(&node->limits);
    node->replicas.backlog_excess_max = node->limits.backlog_excess_max;
    REPLICAS_FOR_EACH(&node->replicas, id) {
        struct shard *shard = node_shard(node, id);
        shard_set_apply_backlog_max(shard, node->limits.backlog_max);
        shard_set_election_timeout(shard, node->limits.election_timeout_us);
        shard_set_log_tail_max(shard, node->limits.log_tail / count);
    }
    if (node->options.has_sockets && count > node->config->shards)
        node_reserve_files_of_shards(node->config, node->log, count);
}

void node_set_shard_helper(struct node *node, struct shard *shard)
{
    shard_set_helper(shard, node->workers.readers, node->options.long_work_min);
}
