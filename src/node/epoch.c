/* Moves a node with a volatile log into the next epoch (raft/EPOCHS.md): if one of its shards has
 * found that the old epoch cannot continue, or if another member has done so. */
#include "base/util/mutants.h"
#include "node/internal.h"
#include "raft/wal/journal.h"

static bool needs_new_epoch(const struct node *node)
{
    uint64_t wait_us = (uint64_t)node->config->memory_loss_timeout_s * 1000 * 1000;
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        if (shard_needs_new_epoch(node_shard(node, id), wait_us))
            return true;
    }
    return false;
}

/* Objects, forwarded requests, transactions and the caches of clients all refer to the old log. A
 * node that has met no leader since its start has none of them. */
static bool has_only_journal(const struct node *node)
{
    REPLICAS_FOR_EACH(&node->replicas, id) {
        const struct shard *shard = node_shard(node, id);
        if (shard_last_leader(shard) != 0 || shard_leader(shard) != 0 ||
            !(shard_has_lost_memory(shard) || shard_last_index(shard) == 0))
            return false;
    }
    return true;
}

static void enter_epoch(struct node *node, uint64_t epoch)
{
    journal_set_epoch(node->directory.journal, epoch);
    peers_set_epoch(node->peers, epoch);
}

void node_adopt_epoch(struct node *node)
{
    uint64_t epoch = peers_newest_epoch(node->peers);
    if (node->directory.journal != NULL && epoch > journal_epoch(node->directory.journal))
        enter_epoch(node, epoch);
}

bool node_continue_epoch(struct node *node)
{
    if (node->directory.journal == NULL || node->peers == NULL ||
        stopping_phase(node->stopping) != STOPPING_NOT_YET)
        return true;
    uint64_t own = journal_epoch(node->directory.journal), epoch = peers_newest_epoch(node->peers);
    if (epoch == own && !needs_new_epoch(node))
        return true;
    node->next_epoch = epoch > own ? epoch : own + 1;
    bool continues = has_only_journal(node) || NODE_MUTANT(cache_survivors_keep_their_data);
    log_write(
        node->log, LOG_LEVEL_WARNING,
        "Epoch %llu: no majority of the nodes has kept its memory, so the cache begins empty%s",
        (unsigned long long)node->next_epoch,
        continues ? "" : ". This node discards its data, and disconnects its clients");
    if (!continues)
        return false;
    enter_epoch(node, node->next_epoch);
    REPLICAS_FOR_EACH(&node->replicas, id) {
        if (shard_has_lost_memory(node_shard(node, id)))
            shard_enter_new_epoch(node_shard(node, id));
    }
    return true;
}

uint64_t node_next_epoch(const struct node *node)
{
    return node->next_epoch;
}
