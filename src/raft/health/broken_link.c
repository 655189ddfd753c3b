/* Finds out whether a silent voter is down, or whether only its link to this node is broken: this
 * node queries the others, who may still have contact to it.
 *
 * A request over several shards needs a link between their leaders. So the nodes at both ends of a
 * broken link are sick (contact.c), and their shards move to a node that reaches both. One shard
 * needs no such link, so its leader stays. */
#include "base/util/endian.h"
#include "raft/health/internal.h"

enum {
    QUERY_US = 250000,
    /* The link must be broken for this long. The others may notice later that a node has died, and
     * a node that returns is dialled with a delay of up to a second. */
    CONFIRM_US = 1500000,
    WITNESS_US = 1000000, /* an older answer says nothing */
};

static enum rpc_outcome answer_query(void *ctx, const struct rpc_message *query, struct buf *answer)
{
    if (query->payload.size != sizeof(uint64_t) || get_le64(query->payload.data) == 0)
        return RPC_MALFORMED;
    if (health_is_in_contact(ctx, get_le64(query->payload.data)))
        buf_append(answer, query->payload);
    return RPC_ANSWERED;
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct health *health = ctx;
    struct broken_link *link = &health->broken_link;
    uint64_t node = answer->payload.size == sizeof(uint64_t) ? get_le64(answer->payload.data) : 0;
    if (node == 0 || health_is_in_contact(health, node))
        return;
    if (link->node == 0)
        *link = (struct broken_link){
            .node = node, .since_us = health->now_us, .queried_us = link->queried_us};
    if (link->node == node)
        link->witnessed_us = health->now_us;
}

void broken_link_register(struct health *health)
{
    static const struct rpc_handler handler = {
        .name = "Health", .on_request = answer_query, .on_answer = receive_answer};
    if (health->subjects.peers != NULL)
        rpc_register(peers_rpc(health->subjects.peers), RPC_CONTACT, &handler, health);
}

static void query_others(const struct health *health, uint64_t silent_node)
{
    struct rpc *rpc = peers_rpc(health->subjects.peers);
    uint8_t query[sizeof(uint64_t)];
    put_le64(query, silent_node);
    for (size_t i = 0; i < rpc_node_count(rpc); i++) {
        if (health_is_in_contact(health, rpc_node_at(rpc, i)))
            (void)rpc_send(rpc, rpc_node_at(rpc, i), RPC_CONTACT, bytes_of(query, sizeof(query)));
    }
}

static void query_about_silent_voters(struct health *health)
{
    const struct members *members = shard_members(replicas_get(health->subjects.replicas, 0));
    health->broken_link.queried_us = health->now_us;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].is_voter && !health_is_in_contact(health, members->at[i].node))
            query_others(health, members->at[i].node);
    }
}

bool broken_link_check(struct health *health)
{
    struct broken_link *link = &health->broken_link;
    if (health->subjects.replicas->shard_count == 1)
        return false;
    if (health->now_us - link->queried_us >= QUERY_US)
        query_about_silent_voters(health);
    if (link->node != 0 && (health_is_in_contact(health, link->node) ||
                            health->now_us - link->witnessed_us > WITNESS_US))
        link->node = 0;
    bool has_failed = link->node != 0 && link->witnessed_us - link->since_us >= CONFIRM_US;
    if (has_failed && !link->is_logged)
        log_write_limited(health->options.log, health->boot_us, LOG_LEVEL_WARNING,
                          "Node %llu: it is silent here, but other nodes reach it. Check the "
                          "network and the firewalls between the nodes",
                          (unsigned long long)link->node);
    link->is_logged = has_failed;
    return has_failed;
}
