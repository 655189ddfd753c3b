/* Watches the connections to the other members of shard 0, and the majority of each shard.
 *
 * A member that is down makes this node no worse a leader. But if only some channels to a member
 * are dead (raft/peers/watch.c), that member still follows this node, and its clients or its log
 * are cut off. Neither of the two nodes can know which one is the cause. So both are sick, and a
 * third node leads. */
#include "raft/group/remote.h"
#include "raft/health/internal.h"

enum {
    CHECK_US = 50000,
    CONTACT_US = 1000000,  /* a node that has sent nothing for this long is out of contact */
    MAJORITY_US = 1000000, /* a shorter time without a majority is not logged */
};

/* The voters, including this node. */
struct census {
    uint32_t voters, in_contact, cut_off;
    bool is_voter; /* of this node */
    uint64_t dead_node;
    enum peers_channel dead_channel;
};

bool health_is_in_contact(const struct health *health, uint64_t node)
{
    struct peers_status status;
    return node == health_node_id(health) ||
           (peers_status(health->subjects.peers, node, &status) &&
            status.is_linked[PEERS_CONTROL] && status.contact_us + CONTACT_US > health->boot_us);
}

static void count_member(const struct health *health, const struct member *member,
                         struct census *census)
{
    const struct peers *peers = health->subjects.peers;
    for (int channel = 0; channel < PEERS_CHANNELS; channel++) {
        if (peers_dead_since_us(peers, member->node, (enum peers_channel)channel) == 0)
            continue;
        census->dead_node = member->node;
        census->dead_channel = (enum peers_channel)channel;
    }
    census->is_voter |= member->is_voter && member->node == health_node_id(health);
    if (!member->is_voter)
        return;
    bool has_contact = health_is_in_contact(health, member->node);
    census->voters++;
    census->in_contact += has_contact;
    census->cut_off += has_contact && peers_dead_since_us(peers, member->node, PEERS_APPEND) != 0;
}

static struct census take_census(const struct health *health, uint32_t id)
{
    const struct members *members = shard_members(replicas_get(health->subjects.replicas, id));
    struct census census = {0};
    for (uint32_t i = 0; i < members->count; i++)
        count_member(health, &members->at[i], &census);
    return census;
}

static bool has_majority(const struct census *census)
{
    return census->in_contact > census->voters / 2 || census->voters == 0;
}

static void update_health_level(struct health *health, const struct census *census)
{
    struct contact *contact = &health->contact;
    bool is_new =
        census->dead_node != contact->dead_node || census->dead_channel != contact->dead_channel;
    if (census->dead_node != 0 && is_new)
        log_write_limited(health->options.log, health->boot_us, LOG_LEVEL_WARNING,
                          "Node %llu: the %s connection is dead and cannot be replaced, although "
                          "others work. Check the network and the firewalls between the nodes",
                          (unsigned long long)census->dead_node,
                          peers_channel_name(census->dead_channel));
    contact->dead_node = census->dead_node;
    contact->dead_channel = census->dead_channel;
    bool has_dead_link = broken_link_check(health) || census->dead_node != 0;
    if (census->cut_off > 0 && census->in_contact - census->cut_off <= census->voters / 2)
        contact->level = HEALTH_CUT_OFF;
    else
        contact->level = has_dead_link ? HEALTH_CONNECTION : HEALTH_OK;
}

static void update_majority(struct health *health, const struct census *census)
{
    struct contact *contact = &health->contact;
    if (has_majority(census))
        contact->majority_us = health->now_us;
    bool is_lost = health->now_us - contact->majority_us > MAJORITY_US;
    if (is_lost == contact->has_lost_majority)
        return;
    contact->has_lost_majority = is_lost;
    if (is_lost && !census->is_voter) {
        log_write(health->options.log, LOG_LEVEL_WARNING,
                  "Cluster: this node has no vote, and no contact to a majority. If it was "
                  "removed, stop it. Otherwise check the network");
        return;
    }
    log_write(health->options.log, LOG_LEVEL_WARNING,
              is_lost ? "Cluster: the majority is lost: this node has contact to only %u of %u "
                        "voters, including itself, and can commit no writes. Start the other "
                        "nodes, or check the network. If they have removed this node, stop it. If "
                        "they are lost, see conf/guide/recovery.md"
                      : "Cluster: the majority is back: this node has contact to %u of %u voters, "
                        "including itself",
              census->in_contact, census->voters);
}

/* Returns a shard other than shard 0 that has neither a leader nor a majority, or 0. A placed shard
 * does not count, because this node can still serve the others. */
static uint32_t find_shard_without_majority(const struct health *health, struct census *census)
{
    REPLICAS_FOR_EACH(health->subjects.replicas, id) {
        const struct shard *shard = replicas_get(health->subjects.replicas, id);
        if (id == 0 || shard_leader(shard) != 0 || shard_is_placed(shard))
            continue;
        *census = take_census(health, id);
        if (!has_majority(census))
            return id;
    }
    return 0;
}

/* The other shards copy the voters of shard 0 later. So one of them can lose its majority alone, if
 * nodes are lost during a change of members. */
static void update_other_majorities(struct health *health, const struct census *first)
{
    struct contact *contact = &health->contact;
    struct census census = {0};
    uint32_t id =
        first->is_voter && has_majority(first) ? find_shard_without_majority(health, &census) : 0;
    if (id == 0)
        contact->other_majorities_us = health->now_us;
    bool is_lost = health->now_us - contact->other_majorities_us > MAJORITY_US;
    if (is_lost && !contact->has_lost_other_majority)
        log_write(health->options.log, LOG_LEVEL_WARNING,
                  "Shard %u: no majority: this node has contact to only %u of the %u voters of "
                  "this shard. Start the other nodes, or check the network. If their disks are "
                  "lost, use quoin-admin recover (conf/guide/recovery.md)",
                  id, census.in_contact, census.voters);
    contact->has_lost_other_majority = is_lost;
}

void contact_step(struct health *health)
{
    if (health->subjects.peers == NULL || health->now_us - health->contact.checked_us < CHECK_US)
        return;
    if (health->contact.checked_us == 0)
        health->contact.majority_us = health->contact.other_majorities_us = health->now_us;
    health->contact.checked_us = health->now_us;
    struct census census = take_census(health, 0);
    update_health_level(health, &census);
    update_majority(health, &census);
    update_other_majorities(health, &census);
}

bool health_has_majority(const struct health *health)
{
    return !health->contact.has_lost_majority;
}

bool health_has_majority_in_all_shards(const struct health *health)
{
    return health_has_majority(health) && !health->contact.has_lost_other_majority;
}

uint64_t health_time_without_majority_us(const struct health *health)
{
    return health_has_majority(health) ? 0 : health->now_us - health->contact.majority_us;
}
