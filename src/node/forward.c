/* Opens the components of router/forward/, and reports leaders and problems to them in each
 * turn. */
#include "base/util/mutants.h"
#include "exec/background/replica_reads.h"
#include "exec/exec.h"
#include "exec/state/effects.h"
#include "exec/state/loan.h"
#include "node/internal.h"
#include "raft/group/split.h"
#include "router/forward/forward_server.h"
#include "router/forward/links.h"
#include "router/forward/origin.h"

void node_open_forwarding(struct node *node)
{
    ASSERT(node->exec != NULL && node->origin == NULL);
    if (node->peers == NULL)
        return;
    node->transport = transport_new();
    struct origin_options options = {
        .transport = node->transport,
        .node = node_id(node),
        .incarnation = node->options.seed | 1, /* 0 is not a valid number of a process */
        .shard_count = node->replicas.shard_count,
        .timeout_us = (uint64_t)node->config->forward_timeout_ms * 1000,
    };
    node->origin = origin_new(&options);
    node->forward_server = forward_server_new(node->transport, node->replicas.shard_count);
    exec_set_origin(node->exec, node->origin);
    server_set_forward_server(node->server, node->forward_server);
    server_set_origin(node->server, node->origin);
    struct forward_links_options links = {
        .rpc = peers_rpc(node->peers),
        .transport = node->transport,
        .origin = node->origin,
        .forward_server = node->forward_server,
        .node = node_id(node),
    };
    node->forward_links = forward_links_new(&links);
    /* Also with one shard, because other nodes may apply the first split earlier. */
    exec_connect_transactions(node->exec, links.rpc);
}

/* To be called after the server and exec were freed, because both use the origin node. */
void node_close_forwarding(struct node *node)
{
    forward_links_free(node->forward_links);
    forward_server_free(node->forward_server);
    origin_free(node->origin);
    transport_free(node->transport);
    node->forward_links = NULL;
    node->forward_server = NULL;
    node->origin = NULL;
    node->transport = NULL;
}

/* ---- the phases of a turn ---- */

/* With one shard, the log alone orders all writes. */
static void exchange_causal_time(struct node *node)
{
    if (node->replicas.shard_count > 1)
        exec_advance_causal_time(
            node->exec, transport_exchange_time(node->transport, exec_causal_time_us(node->exec)));
}

void node_send_forwarded(struct node *node)
{
    if (node->forward_links == NULL || node->holds_requests)
        return;
    exchange_causal_time(node);
    forward_links_send(node->forward_links);
    exec_send_transaction_messages(node->exec);
}

static struct origin_trouble find_trouble(const struct node *node, const struct shard *shard)
{
    uint64_t leader = shard_leader(shard);
    bool is_applying = shard_applied_index(shard) < shard_commit_index(shard) &&
                       health_level_of_shard(node->health, shard_id(shard)) == HEALTH_OK;
    return (struct origin_trouble){
        .is_link_silent = peers_is_silent(node->peers, leader, PEERS_FORWARD),
        .is_log_idle = !is_applying && !peers_is_receiving_large_entry(node->peers, leader) &&
                       snapshots_counts(node->snapshots).receiving == 0,
    };
}

void node_update_forwarding(struct node *node)
{
    if (node->origin == NULL)
        return;
    exchange_causal_time(node);
    origin_tick(node->origin, node->now.boot_us);
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        struct shard *shard = node_shard(node, id);
        uint64_t term = shard_may_execute(shard) ? shard_lead_term(shard) : 0;
        forward_server_set_slots_version(node->forward_server, id, shard_slots_version(shard));
        forward_server_set_leadership(node->forward_server, id, term);
        origin_set_leader(node->origin, id, shard_leader(shard), shard_term(shard));
        struct bytes sample = forward_server_get_reads(node->forward_server, id);
        if (sample.size > 0 && replica_reads_use_sample(node->exec, id, sample))
            forward_server_forget_reads(node->forward_server, id);
        bool has_requests = origin_open_count(node->origin) > 0;
        origin_set_trouble(node->origin, id,
                           has_requests ? find_trouble(node, shard) : (struct origin_trouble){0});
    }
}

void node_delete_receipts(struct node *node)
{
    if (node->origin == NULL)
        return;
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        const struct shard *shard = node_shard(node, id);
        struct forward_server_log log = {.receipts = shard_receipts(shard)};
        if (receipts_size(log.receipts) == 0 ||
            !effects_may_delete_receipts(node->exec, id, &log.has_open_entry))
            continue;
        log.applied_index = shard_applied_index(shard);
        log.next_index = shard_next_index(shard);
        log.nodes = placement_is_on(node->placement) ? node_members(node) : shard_members(shard);
        struct buf rows = {0};
        forward_server_delete_receipts(node->forward_server, id, &log, node->now.boot_us, &rows);
        if (rows.size > 0)
            effects_delete_receipts(node->exec, id, buf_bytes(&rows));
        buf_free(&rows);
    }
}

/* An origin node that enters may have results that wait until it has applied the log up to its
 * present end. It learns the commit index from the next heartbeat, which is therefore sent as soon
 * as the end is committed. */
static void announce_awaited_index(struct node *node, uint32_t id)
{
    struct shard_published *published = &node->published[id];
    if (published->awaited_index == 0 ||
        shard_commit_index(node_shard(node, id)) < published->awaited_index)
        return;
    published->awaited_index = 0;
    leader_announce_commit(node->exec, id);
}

void node_welcome_origins(struct node *node)
{
    if (node->origin == NULL)
        return;
    for (uint32_t id; forward_server_take_news(node->forward_server, &id);)
        shard_request_turn(node_shard(node, id));
    uint64_t index;
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        if (!loan_newest_executed_index(node->exec, id, 0, &index) || index == 0)
            continue;
        if (NODE_MUTANT(origins_learn_the_commit_index))
            index = shard_commit_index(node_shard(node, id));
        if (forward_server_welcome_origins(node->forward_server, id, index))
            node->published[id].awaited_index = index;
        forward_server_send_receipts(node->forward_server, id, shard_receipts(node_shard(node, id)),
                                     shard_applied_index(node_shard(node, id)));
        announce_awaited_index(node, id);
    }
}

bool node_has_forwarded_work(const struct node *node)
{
    return node->origin != NULL &&
           (origin_has_answers(node->origin) || forward_server_has_work(node->forward_server));
}
