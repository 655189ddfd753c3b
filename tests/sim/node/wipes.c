/* Lost disks without an operator: a machine starts with a new, empty disk, or with the disk that it
 * had before, and must become a voter again by itself (raft/membership/REJOIN.md). The victims are
 * a fixed minority of the machines, so a majority always keeps its data. */
#include "cluster.h"
#include "node/internal.h"
#include "raft/core/internal.h"
#include "raft/group/internal.h"

enum { MILLION = 1000000 };

static int count_victims(const struct cluster *cluster)
{
    return ((cluster->moves.are_drawn ? MOVES_REPLICAS : cluster->founders) - 1) / 2;
}

void cluster_wipe(struct cluster *cluster)
{
    uint64_t victim = prng_below(&cluster->prng, (uint64_t)count_victims(cluster));
    int at = (int)((cluster->seed + victim) % (uint64_t)cluster->founders);
    struct cluster_node *node = &cluster->nodes[at];
    uint64_t earlier = node->shelved_store_id;
    bool returns = earlier != 0 && prng_chance(&cluster->prng, MILLION / 2);
    cluster_stop(cluster, at);
    world_swap_disks(&node->world);
    node->shelved_store_id = node->store_id;
    node->store_id = returns ? earlier : prng_next(&cluster->prng) | 1;
    if (!returns)
        world_replace_disk(&node->world, node->store_id);
    cluster_forget_disk(cluster, at);
    cluster_trace(cluster, "fault: node %d gets %s disk", at + 1,
                  returns ? "its earlier" : "a new");
}

bool cluster_has_all_voters(const struct cluster *cluster)
{
    for (uint32_t id = 0; id < cluster->shards; id++) {
        for (int at = 0; at < cluster->founders; at++) {
            if (!cluster_is_member(cluster, id, at) ||
                !members_find(&cluster->facts[id].members, (uint64_t)at + 1)->is_voter)
                return false;
        }
    }
    return true;
}

/* After a start, a node without rows of a placed shard keeps its log, but opens the shard only when
 * another node reports it. */
static bool has_empty_log(const struct cluster *cluster, const struct node *node, uint32_t id)
{
    if (id < node->replicas.shard_count)
        return shard_last_index(node_shard(node, id)) == 0;
    return !cluster->moves.are_drawn || id >= wal_group_count(node->wal);
}

/* A leader must not count entries for a disk that has never had any. */
static void check_acknowledged(struct cluster *cluster, int at, uint32_t id)
{
    struct shard *shard = node_shard(cluster->nodes[at].world.node, id);
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(shard, peers);
    for (size_t i = 0; i < count; i++) {
        const struct cluster_node *other = &cluster->nodes[peers[i].id - 1];
        if (peers[i].match > 0 && other->is_running &&
            members_find(shard_members(shard), peers[i].id)->store_id == other->store_id &&
            has_empty_log(cluster, other->world.node, id))
            cluster_violation(cluster, "L4: shard %u: node %d counts entries for the empty node %d",
                              id, at + 1, (int)peers[i].id);
    }
}

/* True if the Raft core has this node in a configuration whose log entry names another disk. The
 * node would campaign with the vote of that disk if its log ended at such an entry. */
static bool takes_other_disk_for_itself(const struct cluster_node *node, struct shard *shard,
                                        const struct raft_membership *configuration)
{
    struct members members;
    if (configuration->index <= raft_base_index(shard->raft) ||
        configuration->index <= shard->log.base ||
        raft_members_find(&configuration->members, shard->node_id) == NULL)
        return false;
    const struct entry *entry = entry_log_at(&shard->log, configuration->index);
    if (entry->kind != ENTRY_MEMBERS)
        return false; /* The configuration is from a snapshot, after which the log was kept. */
    bool is_good = members_decode(bytes_of(entry->payload, entry->size), &members);
    ASSERT(is_good);
    return members_find(&members, shard->node_id)->store_id != node->store_id;
}

void cluster_check_inheritance(struct cluster *cluster, int at, uint32_t id)
{
    const struct cluster_node *node = &cluster->nodes[at];
    struct shard *shard = node_shard(node->world.node, id);
    if (takes_other_disk_for_itself(node, shard, &shard->raft->membership) ||
        takes_other_disk_for_itself(node, shard, &shard->raft->membership_before))
        cluster_violation(cluster, "L4: shard %u: node %d takes its earlier disk for itself", id,
                          at + 1);
    if (shard_lead_term(shard) != 0)
        check_acknowledged(cluster, at, id);
}
