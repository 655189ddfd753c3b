#include "raft/group/agenda.h"
#include "raft/snapshot/internal.h"

#include "base/util/mem.h"

struct transfer *transfer_new(const struct transfer_options *options)
{
    ASSERT(options->replicas->shard_count > 0 && options->installed != NULL);
    struct transfer *transfer = mem_zero(sizeof(*transfer));
    transfer->options = *options;
    transfer->receiving = mem_zero(options->replicas->shard_count * sizeof(*transfer->receiving));
    transfer->retention = mem_zero(options->replicas->shard_count * sizeof(*transfer->retention));
    for (uint32_t id = 0; id < options->replicas->shard_count; id++)
        transfer->retention[id].lowest = UINT64_MAX;
    return transfer;
}

void transfer_free(struct transfer *transfer)
{
    if (transfer == NULL)
        return;
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        if (transfer->sending[i].state != SENDING_NONE)
            store_export_fini(&transfer->sending[i].rows);
    }
    for (uint32_t id = 0; id < transfer->options.replicas->shard_count; id++) {
        struct receiving *receiving = &transfer->receiving[id];
        if (receiving->state != RECEIVING_NONE)
            store_import_fini(&receiving->import);
        receiving_free(receiving);
    }
    mem_free(transfer->receiving);
    mem_free(transfer->retention);
    mem_free(transfer);
}

/* Stops a stream. The other node is notified that the stream ended without a result. */
void transfer_stop_stream(struct transfer *transfer, uint64_t node, uint64_t stream, bool is_ours)
{
    if (stream != 0)
        peers_stream_stop(transfer->options.peers, node, stream, is_ours);
}

void transfer_handle_input(struct transfer *transfer, uint64_t now_us,
                           const struct peers_input *input)
{
    ASSERT(input->stream.group < transfer->options.replicas->shard_count);
    transfer->now_us = now_us;
    shard_request_turn(shard_at(transfer, input->stream.group));
    if (input->kind == PEERS_IN_STREAM_OPEN)
        receiving_handle_open(transfer, input);
    else if (input->kind == PEERS_IN_STREAM_STOP && input->stream.is_ours)
        sending_handle_stop(transfer, input->node, input->stream.stream);
    else
        receiving_handle_input(transfer, input);
}

/* Handles the loss of the bulk link to a node. Clears the numbers of its streams, because the next
 * link uses the same numbers again. */
void transfer_handle_link_down(struct transfer *transfer, uint64_t now_us, uint64_t node)
{
    transfer->now_us = now_us;
    for (uint32_t id = 0; id < transfer->options.replicas->shard_count; id++) {
        struct receiving *receiving = &transfer->receiving[id];
        if (receiving->state == RECEIVING_NONE || receiving->node != node)
            continue;
        receiving->is_stopped = !receiving->is_complete;
        receiving->stream = 0;
    }
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        if (transfer->sending[i].node == node)
            sending_handle_link_down(transfer, &transfer->sending[i]);
    }
}

/* All shards share one limit for the log that is kept for lagging members. Shards with a low number
 * get their part of it first. */
void transfer_step(struct transfer *transfer, uint64_t now_us, const struct transfer_limits *limits)
{
    transfer->now_us = now_us;
    transfer->limits = *limits;
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        if (transfer->sending[i].state != SENDING_NONE)
            sending_step(transfer, &transfer->sending[i]);
    }
    uint64_t room = limits->lag_max;
    AGENDA_FOR_EACH(transfer->options.replicas, id) {
        uint64_t kept = retention_choose_entries(transfer, id, room);
        ASSERT(kept <= room);
        room -= kept;
        receiving_step(transfer, id);
        if (kept > 0 || transfer->receiving[id].state != RECEIVING_NONE)
            shard_request_turn(shard_at(transfer, id));
    }
}

bool transfer_needs_flush(const struct transfer *transfer, uint32_t shard)
{
    ASSERT(shard < transfer->options.replicas->shard_count);
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        const struct sending *sending = &transfer->sending[i];
        if (sending->state != SENDING_NONE && sending->shard == shard && sending->needs_flush)
            return true;
    }
    return false;
}

/* Returns the counters for INFO. */
struct transfer_counts transfer_counts(const struct transfer *transfer)
{
    struct transfer_counts counts = {
        .sent = transfer->sent, .received = transfer->received, .aborted = transfer->aborted};
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++)
        counts.sending += transfer->sending[i].state != SENDING_NONE;
    for (uint32_t id = 0; id < transfer->options.replicas->shard_count; id++)
        counts.receiving += transfer->receiving[id].state != RECEIVING_NONE;
    return counts;
}
