/* Connects http-port to the node, and decides what /ready reports. The reasons are those of
 * `quoin-admin status --ready`. Anyone may read them, so they name no address, path or key. */
#include "web/web.h"

#include "node/internal.h"

static bool is_stopping(void *context)
{
    const struct node *node = context;
    return stopping_phase(node->stopping) != STOPPING_NOT_YET;
}

/* A node that is not a voter is not ready. Otherwise a tool that replaces the nodes one by one
 * would continue with the next node, and the cluster would lose its majority. */
static bool is_voter_of_all_shards(const struct node *node)
{
    for (uint32_t id = 0; id < node->shard_count; id++) {
        const struct member *self = members_find(shard_members(node->shards[id]), node_id(node));
        if (self == NULL || !self->is_voter ||
            (self->store_id != 0 && self->store_id != node->directory.identity.store_id))
            return false;
    }
    return !membership_is_leaving(node->membership, node_id(node));
}

static void explain_unreadiness(void *context, struct buf *out)
{
    const struct node *node = context;
    if (is_stopping(context))
        buf_append_string(out, "this node is stopping\n");
    if (!health_has_majority(node->health))
        buf_append_string(out, "this node has no majority; see conf/guide/recovery.md\n");
    if (health_refusal_text(node->health) != NULL)
        buf_append_string(out, "writes are refused, because a disk is full\n");
    if (exec_is_loading(node->exec))
        buf_append_string(out, "clients get LOADING, because an import from Redis is incomplete\n");
    if (!is_voter_of_all_shards(node))
        buf_append_string(out,
                          "this node is not a voter: it is joining or leaving, or was removed\n");
    for (uint32_t id = 0; id < node->shard_count; id++) {
        if (shard_leader(node->shards[id]) == 0)
            buf_printf(out, "shard %u has no leader\n", id);
        else if (health_find_stall(node->health, id).reason != NULL)
            buf_printf(out, "the writes of shard %u are stalled\n", id);
    }
    if (out->size == 0 && !startup_is_ready(node->startup))
        buf_append_string(out, "this node is replaying its log\n");
}

void node_attach_web(struct node *node)
{
    if (node->web == NULL)
        return;
    struct web_node parts = {.server = node->server,
                             .metrics = node->metrics,
                             .explain_unreadiness = explain_unreadiness,
                             .is_stopping = is_stopping,
                             .context = node};
    node->sources.web = (struct net_source){
        .fd = web_attach(node->web, &parts), .kind = NODE_SOURCE_WEB, .what = NET_READABLE};
    bool is_watched = loop_add(node->loop, &node->sources.web);
    ASSERT(is_watched); /* The loop has few descriptors at the start. */
}
