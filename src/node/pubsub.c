/* Sends published messages to other nodes and receives theirs. server/ collects the messages in
 * batches, and this file sends the batches over the links. */
#include "node/internal.h"

/* Sends one batch to another node. server/ calls this function (server_pubsub_fn). */
static bool send_batch(void *ctx, uint64_t to, struct bytes batch)
{
    struct node *node = ctx;
    struct peers_request_id id;
    ASSERT(batch.size > 0 && to != node->identity.node_id && node->peers != NULL);
    /* The links may have been flushed in this turn already (node_flush_late_messages). */
    node->has_late_requests = true;
    return peers_send_request(node->peers, to, PEERS_REQUEST_PUBSUB, batch, &id) == PEERS_OK;
}

/* Registers send_batch and the existing links at the server. Links that were established before the
 * server existed were not reported to it yet. */
void node_connect_pubsub(struct node *node)
{
    struct peers_status status;
    ASSERT(node->server != NULL);
    if (node->peers == NULL)
        return;
    server_register_pubsub_sender(node->server, send_batch, node);
    for (size_t i = 0; i < peers_count(node->peers); i++) {
        uint64_t peer = peers_node_at(node->peers, i);
        if (peers_status(node->peers, peer, &status) && status.is_linked[PEERS_FORWARD])
            server_pubsub_handle_link(node->server, peer, true);
    }
}

/* Flushes the links again if messages for subscribers on other nodes were queued after the first
 * flush of the turn. Otherwise these messages would wait for the next turn. */
void node_flush_late_messages(struct node *node)
{
    ASSERT(!node->has_late_requests || node->peers != NULL);
    if (node->has_late_requests)
        peers_flush(node->peers);
    node->has_late_requests = false;
}

/* Passes a batch of published messages to the subscribers on this node. Answers every batch, also a
 * malformed one, because its sender waits for the answer. */
void node_handle_published_messages(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_REQUEST && input->request.kind == PEERS_REQUEST_PUBSUB);
    if (!server_pubsub_receive(node->server, input->node, input->request.payload))
        log_write_limited(node->log, node->now.boot_us, LOG_LEVEL_WARNING,
                          "Pub/sub: ignored malformed messages from node %llu",
                          (unsigned long long)input->node);
    (void)peers_send_answer(node->peers, input->node, input->request.id, input->request.kind,
                            bytes_of(NULL, 0));
}
