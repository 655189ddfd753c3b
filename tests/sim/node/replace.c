/* Replacing members: an operator adds a node with an empty disk to the cluster, removes another
 * one, and gives the machine of the removed node an empty disk later. The sizes of the
 * configurations, and which nodes may be away without costing a majority, are known from the
 * entries that were applied and from the newest lists in the logs. */
#include "cluster.h"
#include "raft/membership/internal.h"
#include "node/internal.h"
#include "raft/group/internal.h"

enum { MILLION = 1000000, TRAP_US = 6000000 };

/* ---- the members ---- */

static bool has_machine(const struct cluster *cluster, const struct members *members, int at)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].node == (uint64_t)at + 1)
            return members->at[i].store_id == cluster->nodes[at].store_id;
    }
    return false;
}

bool cluster_is_member(const struct cluster *cluster, uint32_t shard, int at)
{
    return has_machine(cluster, &cluster->facts[shard].members, at);
}

static bool is_member_anywhere(const struct cluster *cluster, int at)
{
    for (uint32_t id = 0; id < cluster->shards; id++) {
        if (cluster_is_member(cluster, id, at))
            return true;
    }
    return false;
}

void cluster_note_members(struct cluster *cluster, uint32_t shard, const struct entry *entry)
{
    struct cluster_shard *facts = &cluster->facts[shard];
    if (entry->kind != ENTRY_MEMBERS || entry->index <= facts->members_index)
        return;
    bool is_good = members_decode(bytes_of(entry->payload, entry->size), &facts->members);
    ASSERT(is_good);
    facts->members_index = entry->index;
}

/* ---- majorities ---- */

static bool has_majority(const struct cluster *cluster, const struct members *members)
{
    uint32_t voters = 0, running = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        int at = (int)member->node - 1;
        voters += member->is_voter;
        running +=
            member->is_voter && has_machine(cluster, members, at) && !cluster->nodes[at].stays_down;
    }
    return running > voters / 2;
}

/* Checks the newest committed configuration of each shard, and all configurations that were
 * proposed after it, because any of them may be in effect. */
bool cluster_has_majorities(const struct cluster *cluster)
{
    for (uint32_t id = 0; id < cluster->shards; id++) {
        const struct cluster_shard *facts = &cluster->facts[id];
        if (!has_majority(cluster, &facts->members))
            return false;
        for (int i = 0; i < cluster->node_count; i++) {
            const struct cluster_node *node = &cluster->nodes[i];
            if (node->newest_index[id] > facts->members_index &&
                !has_majority(cluster, &node->newest[id]))
                return false;
        }
    }
    return true;
}

void cluster_note_newest(struct cluster *cluster, int at)
{
    struct cluster_node *node = &cluster->nodes[at];
    for (uint32_t id = 0; id < cluster_shard_count_at(cluster, at); id++) {
        struct shard *shard = node_shard(node->world.node, id);
        uint64_t index = raft_membership(shard->raft)->index;
        if (index == node->newest_index[id])
            continue;
        node->newest_index[id] = index;
        node->newest[id] = *shard_members(shard);
    }
}

/* ---- a returning node meets a replaced disk ---- */

static bool has_empty_log(const struct cluster_node *node)
{
    return node->is_running && raft_last_index(node_shard(node->world.node, 0)->raft) == 0;
}

/* Returns whether the node is stopped and its log has an old member list that contains the
 * newcomer's id with another store id. The votes of these two nodes must be a majority of that
 * list. */
static bool remembers_another(struct cluster *cluster, int at, const struct member *newcomer)
{
    struct cluster_node *node = &cluster->nodes[at];
    const struct member *own = members_find(&node->newest[0], (uint64_t)at + 1);
    const struct member *known = members_find(&node->newest[0], newcomer->node);
    uint32_t voters = 0;
    for (uint32_t i = 0; i < node->newest[0].count; i++)
        voters += node->newest[0].at[i].is_voter;
    return !node->is_running && !node->stays_down && own != NULL && own->is_voter &&
           known != NULL && known->is_voter && voters <= 3 && known->store_id != newcomer->store_id;
}

static void set_trap(struct cluster *cluster)
{
    int leader = cluster_leader(cluster, 0);
    if (leader < 0)
        return;
    const struct members *members = node_members(cluster->nodes[leader].world.node);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        int newcomer = (int)member->node - 1;
        if (member->is_voter || !has_empty_log(&cluster->nodes[newcomer]))
            continue;
        for (int at = 0; at < cluster->node_count; at++) {
            if (!remembers_another(cluster, at, member))
                continue;
            cluster->trap.newcomer = newcomer;
            cluster->trap.returning = at;
            cluster->trap.until_us = cluster->now_us + TRAP_US;
            cluster->trap.is_closed = false;
            cluster->nodes[at].start_at_us = cluster->now_us;
            wires_isolate(&cluster->wires, newcomer, at, TRAP_US);
            cluster_trace(cluster, "fault: nodes %d and %d will be alone", at + 1, newcomer + 1);
            return;
        }
    }
}

void cluster_trap_newcomer(struct cluster *cluster)
{
    struct peers_status status;
    const struct cluster_node *node = &cluster->nodes[cluster->trap.returning];
    if (cluster->now_us >= cluster->trap.until_us) {
        set_trap(cluster);
        return;
    }
    if (cluster->trap.is_closed || !node->is_running ||
        !peers_status(node->world.node->peers, (uint64_t)cluster->trap.newcomer + 1, &status) ||
        status.member.store_id != cluster->nodes[cluster->trap.newcomer].store_id)
        return;
    /* The returning node has received the new store id from other nodes, and can now be isolated
     * from them. */
    cluster->trap.is_closed = true;
    wires_isolate(&cluster->wires, cluster->trap.returning, cluster->trap.newcomer, TRAP_US);
}

/* ---- the operator ---- */

static bool may_be_emptied(const struct cluster *cluster, int at)
{
    const struct cluster_node *node = &cluster->nodes[at];
    bool is_trapped = cluster->now_us < cluster->trap.until_us &&
                      (at == cluster->trap.newcomer || at == cluster->trap.returning);
    for (int i = 0; i < cluster->node_count; i++) {
        const struct cluster_node *other = &cluster->nodes[i];
        for (size_t j = 0; other->is_running && j < other->world.node->membership->joining_count;
             j++) {
            if (other->world.node->membership->joining[j].member.node == (uint64_t)at + 1)
                return false;
        }
    }
    return (node->is_spare || !node->stays_down) && !is_trapped && !is_member_anywhere(cluster, at);
}

/* Draws a machine that has no member of the cluster; -1: none. */
static int draw_spare(struct cluster *cluster)
{
    int first = (int)prng_below(&cluster->prng, (uint64_t)cluster->node_count);
    for (int i = 0; i < cluster->node_count; i++) {
        int at = (first + i) % cluster->node_count;
        if (may_be_emptied(cluster, at))
            return at;
    }
    return -1;
}

void cluster_forget_disk(struct cluster *cluster, int at)
{
    struct cluster_node *node = &cluster->nodes[at];
    if (cluster->watchers.all != NULL)
        cluster->watchers.all[at].seen = 0;
    memset(node->newest, 0, sizeof(node->newest));
    memset(node->newest_index, 0, sizeof(node->newest_index));
}

void cluster_add_member(struct cluster *cluster, struct node *leader)
{
    int at = draw_spare(cluster);
    if (at < 0)
        return;
    struct cluster_node *spare = &cluster->nodes[at];
    cluster_stop(cluster, at);
    spare->store_id = prng_next(&cluster->prng) | 1;
    world_replace_disk(&spare->world, spare->store_id);
    cluster_forget_disk(cluster, at);
    spare->is_spare = spare->stays_down = false;
    struct members listed = spare->world.members;
    struct member member = *members_find(&listed, (uint64_t)at + 1);
    struct buf error = {0};
    member.store_id = 0;
    bool is_taken = membership_add_node(leader->membership, leader->now.boot_us, &member, &error);
    cluster_trace(cluster, "node %d is to join%s%.*s", at + 1, is_taken ? "" : ": ",
                  (int)error.size, (const char *)error.data);
    buf_free(&error);
}

/* Removes a random member. No voter is removed while there is a learner. Otherwise a single voter
 * could remain, whose clock may jump without another clock to compare with. */
static void remove_member(struct cluster *cluster, struct node *leader)
{
    const struct members *members = node_members(leader);
    const struct member *drawn = &members->at[prng_below(&cluster->prng, members->count)];
    uint64_t id = drawn->node;
    struct buf error = {0};
    for (uint32_t i = 0; i < members->count; i++) {
        if (drawn->is_voter && !members->at[i].is_voter)
            return;
    }
    if (id == node_id(leader))
        return;
    bool is_taken = membership_remove_node(leader->membership, leader->now.boot_us, id, &error);
    cluster_trace(cluster, "node %llu is to leave%s%.*s", (unsigned long long)id,
                  is_taken ? "" : ": ", (int)error.size, (const char *)error.data);
    buf_free(&error);
}

/* Adds or removes one member, so that the number of members stays close to the initial number.
 * Waits until earlier changes are complete. */
void cluster_replace_members(struct cluster *cluster)
{
    int at = cluster_leader(cluster, 0);
    if (at < 0 || !shard_may_execute(node_shard(cluster->nodes[at].world.node, 0)))
        return;
    struct node *leader = cluster->nodes[at].world.node;
    int count = (int)node_members(leader)->count;
    if (leader->membership->joining_count > 0 || leader->membership->leaving_count > 0)
        return;
    bool removes_first = count >= 3 && prng_chance(&cluster->prng, MILLION / 4);
    if (count > cluster->founders || (count == cluster->founders && removes_first))
        remove_member(cluster, leader);
    else
        cluster_add_member(cluster, leader);
}
