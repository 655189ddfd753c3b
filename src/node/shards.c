/* Adds a shard to a running node, after a split. The components keep their state of each shard in
 * arrays that grow in place (base/util/stable_array.h), and read the number of shards from the
 * replicas. So only those are called here whose state does not begin as zero, or that have work
 * which cannot continue across a split. */
#include "exec/exec.h"
#include "fsm/blob/kv_values.h"
#include "node/descriptors.h"
#include "node/internal.h"
#include "raft/group/split.h"
#include "router/forward/forward_server.h"
#include "router/forward/origin.h"

static void add_shard(struct node *node, struct shard *shard)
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
    archive_add_shard(node->archive, id);
    cuts_handle_split(node->cuts);
}

static void update_limits(struct node *node)
{
    node_divide_limits(node);
    exec_set_limits(node->exec, limits_for_exec(&node->limits, node->options.long_work_min));
}

static struct slot_table decode_table(const struct shard *shard)
{
    struct slot_table table;
    bool is_valid = slot_table_decode(shard_slot_table(shard), &table);
    ASSERT(is_valid); /* The store has checked the row. */
    return table;
}

static void grow_to_table(struct node *node, const struct slot_table *table)
{
    struct shard *children[SLOT_TABLE_SHARDS_MAX];
    uint32_t first = node->replicas.shard_count;
    for (uint32_t id = first; id < table->shard_count; id++) {
        if ((children[id] = node_open_child(node, id)) != NULL)
            continue;
        /* Without the child, this node would route its keys to the parent (L14). */
        node->failure = "the child of a split cannot be opened; see the lines above";
        while (id-- > first)
            shard_close(children[id]);
        return;
    }
    slot_map_set_table(&node->slot_map, table);
    for (uint32_t id = first; id < table->shard_count; id++)
        add_shard(node, children[id]);
    update_limits(node);
    server_update_shards(node->server);
    log_write(node->log, LOG_LEVEL_NOTICE, "A shard has split; the cluster has %u shards",
              table->shard_count);
    if (wal_group_count(node->wal) == node->replicas.shard_count) {
        wal_recovery_free(node->early_children);
        node->early_children = NULL;
    }
}

/* The leader of a parent must end its term before it routes by the new table (raft/group/split.h).
 * A follower may apply the split entry earlier, and send its table. */
static bool leads_parent_of(const struct node *node, const struct slot_table *table)
{
    REPLICAS_FOR_EACH(&node->replicas, id) {
        if (shard_lead_term(node_shard(node, id)) != 0 &&
            table->ranges[id].last != slot_map_range(&node->slot_map, id).last)
            return true;
    }
    return false;
}

/* Not inlined, because each turn would pay for the large stack frame. */
static __attribute__((noinline)) void grow_to_table_of(struct node *node, const struct shard *shard)
{
    struct slot_table table = decode_table(shard);
    grow_to_table(node, &table);
}

void node_follow_splits(struct node *node)
{
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        if (shard_slots_version(node_shard(node, id)) > node->replicas.shard_count)
            grow_to_table_of(node, node_shard(node, id));
    }
    const struct slot_table *reported = placement_slot_table(node->placement);
    if (reported->shard_count > node->replicas.shard_count && !leads_parent_of(node, reported))
        grow_to_table(node, reported);
    if (placement_remote_count(node->placement) != node->limits.remote_count) {
        node->limits.remote_count = placement_remote_count(node->placement);
        update_limits(node);
    }
}

bool node_restore_slot_table(struct node *node, struct buf *error)
{
    struct replicas *replicas = &node->replicas;
    struct slot_table table = *slot_map_table(&node->slot_map);
    REPLICAS_FOR_EACH(replicas, id) {
        if (shard_slots_version(node_shard(node, id)) > table.shard_count)
            table = decode_table(node_shard(node, id));
    }
    slot_map_set_table(&node->slot_map, &table);
    /* Such a child has no rows, which would name it. It returns when its split is applied again. */
    while (replicas->shard_count > table.shard_count)
        shard_close(replicas_remove_last(replicas));
    while (replicas->shard_count < table.shard_count) {
        struct shard *child = node_open_child(node, replicas->shard_count);
        if (child == NULL) {
            buf_printf(error, "shard %u cannot be opened", replicas->shard_count);
            return false;
        }
        replicas_add(replicas, child);
    }
    return true;
}

void node_divide_limits(struct node *node)
{
    uint32_t count = limits_count_replicas(&node->limits);
    limits_update(&node->limits);
    if (node->directory.values != NULL)
        kv_values_set_database_count(node->directory.values, count);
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
