#include "raft/group/active_set.h"
#include "raft/snapshot/internal.h"

#include "base/util/mem.h"
#include "base/util/stable_array.h"

struct snapshots *snapshots_new(const struct snapshots_options *options)
{
    ASSERT(options->replicas->shard_count > 0 && options->installed != NULL);
    struct snapshots *snapshots = mem_zero(sizeof(*snapshots));
    snapshots->options = *options;
    snapshots->receiving = stable_array_new(SHARD_SET_MAX, sizeof(*snapshots->receiving));
    snapshots->retention = stable_array_new(SHARD_SET_MAX, sizeof(*snapshots->retention));
    REPLICAS_FOR_EACH(options->replicas, id)
        snapshots_add_shard(snapshots, id);
    return snapshots;
}

void snapshots_add_shard(struct snapshots *snapshots, uint32_t shard)
{
    snapshots->retention[shard].lowest = UINT64_MAX;
}

void snapshots_free(struct snapshots *snapshots)
{
    if (snapshots == NULL)
        return;
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        if (snapshots->sending[i].state != SENDING_NONE)
            store_export_fini(&snapshots->sending[i].rows);
    }
    for (uint32_t id = 0; id < snapshots->options.replicas->shard_count; id++) {
        struct receiving *receiving = &snapshots->receiving[id];
        if (receiving->state != RECEIVING_NONE)
            store_import_fini(&receiving->import);
        receiving_free(receiving);
    }
    stable_array_free(snapshots->receiving);
    stable_array_free(snapshots->retention);
    mem_free(snapshots);
}

/* Stops a stream. The other node is notified that the stream ended without a result. */
void snapshots_stop_stream(struct snapshots *snapshots, uint64_t node, uint64_t stream,
                           bool is_ours)
{
    if (stream != 0)
        peers_stream_stop(snapshots->options.peers, node, stream, is_ours);
}

void snapshots_handle_input(struct snapshots *snapshots, uint64_t now_us,
                            const struct peers_input *input)
{
    ASSERT(input->stream.group < snapshots->options.replicas->shard_count);
    snapshots->now_us = now_us;
    shard_request_turn(shard_at(snapshots, input->stream.group));
    if (input->kind == PEERS_IN_STREAM_OPEN)
        receiving_handle_open(snapshots, input);
    else if (input->kind == PEERS_IN_STREAM_STOP && input->stream.is_ours)
        sending_handle_stop(snapshots, input->node, input->stream.stream);
    else
        receiving_handle_input(snapshots, input);
}

/* Handles the loss of the bulk link to a node. Clears the numbers of its streams, because the next
 * link uses the same numbers again. */
void snapshots_handle_link_down(struct snapshots *snapshots, uint64_t now_us, uint64_t node)
{
    snapshots->now_us = now_us;
    for (uint32_t id = 0; id < snapshots->options.replicas->shard_count; id++) {
        struct receiving *receiving = &snapshots->receiving[id];
        if (receiving->state == RECEIVING_NONE || receiving->node != node)
            continue;
        receiving->is_stopped = !receiving->is_complete;
        receiving->stream = 0;
    }
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        if (snapshots->sending[i].node == node)
            sending_handle_link_down(snapshots, &snapshots->sending[i]);
    }
}

/* All shards share one limit for the log that is kept for lagging members. Shards with a low number
 * get their part of it first. */
void snapshots_step(struct snapshots *snapshots, uint64_t now_us,
                    const struct snapshots_limits *limits)
{
    snapshots->now_us = now_us;
    snapshots->limits = *limits;
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        if (snapshots->sending[i].state != SENDING_NONE)
            sending_step(snapshots, &snapshots->sending[i]);
    }
    uint64_t room = limits->lag_max;
    ACTIVE_SET_FOR_EACH(snapshots->options.replicas, id) {
        uint64_t kept = retention_choose_entries(snapshots, id, room);
        ASSERT(kept <= room);
        room -= kept;
        receiving_step(snapshots, id);
        clone_step(snapshots, id);
        if (kept > 0 || snapshots->receiving[id].state != RECEIVING_NONE)
            shard_request_turn(shard_at(snapshots, id));
    }
}

bool snapshots_need_flush(const struct snapshots *snapshots, uint32_t shard)
{
    ASSERT(shard < snapshots->options.replicas->shard_count);
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        const struct sending *sending = &snapshots->sending[i];
        if (sending->state != SENDING_NONE && sending->shard == shard && sending->needs_flush)
            return true;
    }
    return false;
}

/* Returns the counters for INFO. */
struct snapshots_counts snapshots_counts(const struct snapshots *snapshots)
{
    struct snapshots_counts counts = {
        .sent = snapshots->sent, .received = snapshots->received, .aborted = snapshots->aborted};
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++)
        counts.sending += snapshots->sending[i].state != SENDING_NONE;
    for (uint32_t id = 0; id < snapshots->options.replicas->shard_count; id++)
        counts.receiving += snapshots->receiving[id].state != RECEIVING_NONE;
    return counts;
}
