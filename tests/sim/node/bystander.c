#include "bystander.h"

#include "auditor.h"
#include "cluster.h"
#include "node/internal.h"
#include "raft/peers/peers.h"

enum { SHARDS = 3, STALL_US = 6000000, REPLY_US_MAX = 1500000, TRANSFER_CHANCE = 20000 };

bool bystander_init(struct bystander *bystander, struct cluster *cluster)
{
    bystander->is_drawn = cluster->splits.shard_count == SHARDS && cluster->founders >= 3 &&
                          cluster->options.replace == 0 && cluster->options.wipe == 0 &&
                          cluster->nodes[0].world.config.forward_timeout_ms * 1000 > REPLY_US_MAX;
    bystander->shard = (uint32_t)prng_below(&cluster->modes.prng, SHARDS);
    return bystander->is_drawn;
}

void bystander_hang_up(struct bystander *bystander, int node)
{
    if (bystander->talk.origin != node)
        return;
    talk_hang_up(&bystander->talk);
    bystander->sent_us = 0;
}

/* Returns whether all shards serve, and the leader of the stalled one leads no other. */
static bool leaders_are_apart(const struct bystander *bystander, const struct cluster *cluster)
{
    for (uint32_t id = 0; id < SHARDS; id++) {
        int leader = cluster_leader(cluster, id);
        if (leader < 0 || !shard_may_execute(node_shard(cluster->nodes[leader].world.node, id)) ||
            (id != bystander->shard && leader == cluster_leader(cluster, bystander->shard)))
            return false;
    }
    return true;
}

static void write_to_others(struct bystander *bystander, struct cluster *cluster)
{
    buf_append_string(&bystander->talk.unsent, "MSET");
    for (uint32_t distance = 1; distance < SHARDS; distance++) {
        struct counter in_shard;
        counter_init(&in_shard, cluster, (bystander->shard + distance) % SHARDS);
        buf_printf(&bystander->talk.unsent, " {%s}bystander 1", in_shard.key);
    }
    buf_append_string(&bystander->talk.unsent, "\r\n");
    bystander->sent_us = cluster->now_us;
}

/* A transaction for whole shards may lock the others, and then wait for the stalled one. */
static bool is_another_shard_locked(const struct bystander *bystander,
                                    const struct cluster *cluster)
{
    for (uint32_t id = 0; id < SHARDS; id++) {
        if (id != bystander->shard && auditor_finds_whole_participant(cluster, id))
            return true;
    }
    return false;
}

void bystander_step(struct bystander *bystander, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    struct bytes reply;
    if (!bystander->is_drawn || cluster->is_quiet)
        return;
    if (!leaders_are_apart(bystander, cluster)) {
        bystander_hang_up(bystander, bystander->talk.origin);
        if (cluster->now_us > bystander->until_us && prng_chance(prng, TRANSFER_CHANCE))
            cluster_transfer(cluster, bystander->shard);
        return;
    }
    int leader = cluster_leader(cluster, bystander->shard);
    if (cluster->now_us > bystander->until_us + REPLY_US_MAX) {
        bystander->until_us = cluster->now_us + STALL_US;
        wires_stall(&cluster->wires, leader, PEERS_APPEND, STALL_US);
        cluster_trace(cluster, "fault: the entries of node %d are delayed", leader + 1);
    }
    if (bystander->talk.client == NULL && !talk_connect(&bystander->talk, cluster, prng, 0))
        return;
    if (talk_next_reply(&bystander->talk, &reply) && !reply_starts(reply, "-CLUSTERDOWN "))
        bystander->sent_us = 0;
    if (bystander->sent_us == 0)
        write_to_others(bystander, cluster);
    if (is_another_shard_locked(bystander, cluster))
        bystander->sent_us = cluster->now_us;
    if (cluster->now_us > bystander->sent_us + REPLY_US_MAX)
        cluster_violation(cluster, "shard %u has no quorum, and a request for the others waits",
                          bystander->shard);
    talk_send(&bystander->talk);
}
