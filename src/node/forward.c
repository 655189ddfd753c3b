/* Connects the home of forwarded requests (forward/home.h) and the leader's side of them
 * (forward/serving.h) with the links to other nodes. */
#include "base/mutants.h"
#include "forward/home.h"
#include "forward/serving.h"
#include "node/internal.h"

/* This node may lead a shard and also be the home of requests for it, so there is a link from this
 * node to itself. */
void node_open_forwarding(struct node *node)
{
    ASSERT(node->exec != NULL && node->server != NULL && node->home == NULL);
    struct peers_status status;
    if (node->peers == NULL)
        return;
    node->transport = transport_new();
    struct home_options options = {
        .transport = node->transport,
        .node = node->identity.node_id,
        .run = node->options.seed | 1, /* 0 is not a valid number of a process */
        .shard_count = node->shard_count,
        .timeout_us = (uint64_t)node->config->forward_timeout_ms * 1000,
    };
    node->home = home_new(&options);
    node->serving = serving_new(node->transport, node->shard_count);
    exec_set_home(node->exec, node->home);
    server_set_serving(node->server, node->serving);
    server_set_home(node->server, node->home);
    node_handle_forward_link(node, node->identity.node_id, true);
    for (size_t i = 0; i < peers_count(node->peers); i++) {
        uint64_t peer = peers_node_at(node->peers, i);
        if (peers_status(node->peers, peer, &status) && status.is_linked[PEERS_FORWARD])
            node_handle_forward_link(node, peer, true);
    }
}

/* To be called after the server and exec were freed, because both use the home. */
void node_close_forwarding(struct node *node)
{
    serving_free(node->serving);
    home_free(node->home);
    transport_free(node->transport);
    node->serving = NULL;
    node->home = NULL;
    node->transport = NULL;
}

void node_handle_forward_link(struct node *node, uint64_t peer, bool is_up)
{
    if (node->home == NULL)
        return;
    transport_close_link(node->transport, peer);
    serving_handle_link_down(node->serving, peer);
    if (is_up && !transport_open_link(node->transport, peer))
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Forwarding: too many links, node %llu cannot be used", (unsigned long long)peer);
    home_handle_link(node->home, peer, transport_has_link(node->transport, peer));
}

/* ---- messages ---- */

/* Handles the messages of a batch. Returns false if the other node has violated the format. */
static bool handle_batch(struct node *node, uint64_t from, struct bytes batch)
{
    struct forward_message message;
    enum transport_result result;
    while ((result = transport_receive(node->transport, from, &batch, &message)) ==
           TRANSPORT_MESSAGE) {
        if (!home_receive(node->home, from, &message) &&
            !serving_receive(node->serving, from, &message))
            return false;
    }
    return result == TRANSPORT_END;
}

void node_handle_forwarded_batch(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_REQUEST && input->request.kind == PEERS_REQUEST_FORWARD);
    if (node->home != NULL && !handle_batch(node, input->node, input->request.payload))
        log_write_limited(node->log, node->now.boot_us, LOG_LEVEL_WARNING,
                          "Forwarding: ignored malformed messages from node %llu",
                          (unsigned long long)input->node);
    (void)peers_send_answer(node->peers, input->node, input->request.id, input->request.kind,
                            bytes_of(NULL, 0));
}

void node_handle_forward_answer(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_ANSWER);
    if (node->home == NULL)
        return;
    transport_confirm_batch(node->transport, input->node, input->request.id.size);
    serving_retry_stalled_clients(node->serving);
}

/* Sends one batch to another node. Returns false if none can be sent now. If the link is lost, so
 * is the batch: the homes on both sides then begin a new epoch. */
static bool send_batch(struct node *node, uint64_t to)
{
    struct buf batch = {0};
    struct peers_request_id id;
    bool has_batch = transport_next_batch(node->transport, to, &batch);
    if (has_batch && to == node->identity.node_id) {
        bool is_valid = handle_batch(node, to, buf_bytes(&batch));
        ASSERT(is_valid);
        transport_confirm_batch(node->transport, to, batch.size);
        serving_retry_stalled_clients(node->serving);
    } else if (has_batch) {
        enum peers_err err =
            peers_send_request(node->peers, to, PEERS_REQUEST_FORWARD, buf_bytes(&batch), &id);
        if (err == PEERS_FULL) /* Published messages use the same link. */
            transport_return_batch(node->transport, to, &batch);
        has_batch = err == PEERS_OK;
        node->has_late_requests = true;
    }
    buf_free(&batch);
    return has_batch;
}

void node_send_forwarded(struct node *node)
{
    if (node->home == NULL)
        return;
    while (send_batch(node, node->identity.node_id))
        continue;
    for (size_t i = 0; i < peers_count(node->peers); i++) {
        while (send_batch(node, peers_node_at(node->peers, i)))
            continue;
    }
}

/* ---- the phases of a turn ---- */

static struct home_trouble find_trouble(const struct node *node, const struct shard *shard)
{
    uint64_t leader = shard_leader(shard);
    bool is_applying = shard_applied_index(shard) < shard_commit_index(shard) &&
                       health_shard_sickness(node->health, shard_id(shard)) == SICKNESS_NONE;
    return (struct home_trouble){
        .is_link_silent = peers_is_silent(node->peers, leader, PEERS_FORWARD),
        .is_log_idle = !is_applying && !peers_is_receiving_large_entry(node->peers, leader) &&
                       transfer_counts(node->transfer).receiving == 0,
    };
}

void node_update_forwarding(struct node *node)
{
    if (node->home == NULL)
        return;
    home_tick(node->home, node->now.boot_us);
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct shard *shard = node->shards[id];
        uint64_t term = shard_may_execute(shard) ? shard_lead_term(shard) : 0;
        serving_set_leadership(node->serving, id, term);
        home_set_leader(node->home, id, shard_leader(shard), shard_term(shard));
        bool has_requests = home_open_count(node->home) > 0;
        home_set_trouble(node->home, id,
                         has_requests ? find_trouble(node, shard) : (struct home_trouble){0});
    }
}

/* A home that enters waits until it has applied the log up to its present end. It learns the commit
 * index from the next heartbeat, which is therefore sent as soon as the end is committed. */
static void announce_awaited_index(struct node *node, uint32_t id)
{
    struct shard_published *published = &node->published[id];
    if (published->awaited_index == 0 ||
        shard_commit_index(node->shards[id]) < published->awaited_index)
        return;
    published->awaited_index = 0;
    exec_announce_commit(node->exec, id);
}

void node_welcome_homes(struct node *node)
{
    uint64_t index;
    for (uint32_t id = 0; node->home != NULL && id < node->shard_count; id++) {
        if (!exec_newest_executed_index(node->exec, id, 0, &index) || index == 0)
            continue;
        if (NODE_MUTANT(homes_learn_the_commit_index))
            index = shard_commit_index(node->shards[id]);
        if (serving_welcome_homes(node->serving, id, index))
            node->published[id].awaited_index = index;
        announce_awaited_index(node, id);
    }
}

bool node_has_forwarded_work(const struct node *node)
{
    return node->home != NULL && (home_has_answers(node->home) || serving_has_tasks(node->serving));
}
