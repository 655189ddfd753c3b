/* Sending a snapshot. The leader sends the rows of a shard, as of one flushed entry, in chunks. The
 * receiver limits the rate by giving credit. Meanwhile the leader keeps the log above that entry,
 * up to a limit (log_retention.c). */
#include "base/codec/fields.h"
#include "base/util/mutants.h"
#include "raft/group/active_set.h"
#include "raft/group/split.h"
#include "raft/snapshot/internal.h"

enum {
    CHUNK_SIZE = 256 << 10, /* bytes of rows in a chunk; a single row may be larger */
    /* Maximum time from the last chunk to the acknowledgement. The receiver may still have to write
     * 4 MiB. */
    ACK_MAX_US = 20000000,
    /* After the link was closed, the acknowledgement may be lost. So the sender waits at most this
     * long for it. */
    ACK_DOWN_MAX_US = 2000000
};

/* Does nothing if no snapshot can be sent now, because the Raft core repeats its request until a
 * snapshot is acknowledged. */
void snapshots_send(struct snapshots *snapshots, uint32_t shard, uint64_t node)
{
    struct sending *unused = NULL;
    ASSERT(node != 0 && node != shard_own_node_id(shard_at(snapshots, shard)));
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        struct sending *sending = &snapshots->sending[i];
        if (sending->state == SENDING_NONE)
            unused = sending;
        else if (sending->shard == shard)
            return;
    }
    if (unused == NULL || snapshots->options.peers == NULL)
        return;
    *unused = (struct sending){.state = SENDING_WAITING,
                               .shard = shard,
                               .node = node,
                               .begun_us = snapshots->now_us,
                               .term = shard_lead_term(shard_at(snapshots, shard))};
}

/* Ends the transfer. The shard may then compact the log that it kept for the snapshot. */
static void end_sending(struct snapshots *snapshots, struct sending *sending)
{
    ASSERT(sending->state != SENDING_NONE && !sending->is_reading);
    sending->state = SENDING_NONE;
    retention_update_log(snapshots, sending->shard);
    store_export_fini(&sending->rows);
}

/* Writes the replication progress of the receiver to `out`. Returns false if the receiver is no
 * longer a member of the shard. */
static bool find_receiver_progress(const struct snapshots *snapshots, const struct sending *sending,
                                   struct raft_peer_status *out)
{
    struct raft_peer_status members[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(shard_at(snapshots, sending->shard), members);
    for (size_t i = 0; i < count; i++) {
        if (members[i].id != sending->node)
            continue;
        *out = members[i];
        return true;
    }
    return false;
}

/* Returns whether the receiver may have refused the snapshot because it clones its own rows. */
static bool may_be_cloning(const struct snapshots *snapshots, const struct sending *sending)
{
    struct raft_peer_status member;
    return sending->is_cancelled && sending->rows.meta.is_clone &&
           find_receiver_progress(snapshots, sending, &member) && member.match == 0;
}

/* Aborts the transfer. The Raft core requests another snapshot for the member after a delay, which
 * grows with each failure. */
static void abort_sending(struct snapshots *snapshots, struct sending *sending, const char *why)
{
    struct shard *shard = shard_at(snapshots, sending->shard);
    log_write_limited(snapshots->options.log, snapshots->now_us,
                      may_be_cloning(snapshots, sending) ? LOG_LEVEL_NOTICE : LOG_LEVEL_WARNING,
                      "Shard %u: could not send the snapshot to node %llu: %s", sending->shard,
                      (unsigned long long)sending->node, why);
    snapshots->aborted++;
    if (sending->state != SENDING_WAITING) {
        snapshots_stop_stream(snapshots, sending->node, sending->stream, true);
        if (shard_lead_term(shard) == sending->term && !NODE_MUTANT(stopped_installs_run))
            shard_report_snapshot_aborted(shard, snapshots->now_us, sending->node);
    }
    end_sending(snapshots, sending);
}

/* Opens the stream. Its first message has the log position and the members, so that the receiver
 * can refuse the snapshot before any row is sent. */
static enum peers_err open_stream(struct snapshots *snapshots, struct sending *sending)
{
    const struct store_meta *meta = &sending->rows.meta;
    struct buf payload = {0};
    ASSERT(meta->applied_index > 0 && meta->applied_term > 0 && meta->members.size > 0);
    put_u64(&payload, shard_confirmed_read_round(shard_at(snapshots, sending->shard)));
    put_u64(&payload, meta->applied_index);
    put_u64(&payload, meta->applied_term);
    put_u64(&payload, meta->stamp_us);
    struct pending_split split;
    if (!shard_pending_split(shard_at(snapshots, sending->shard), &split) ||
        split.index > meta->applied_index)
        split = (struct pending_split){0};
    put_u64(&payload, split.index);
    put_u64(&payload, split.term);
    put_sized(&payload, meta->lineage);
    struct buf journal = {0};
    shard_append_journal_position(shard_at(snapshots, sending->shard), &journal);
    put_sized(&payload, buf_bytes(&journal));
    buf_free(&journal);
    buf_append(&payload, meta->members);
    enum peers_err err = peers_stream_open(snapshots->options.peers, sending->node, sending->shard,
                                           buf_bytes(&payload), &sending->stream);
    buf_free(&payload);
    return err;
}

/* Returns the lowest log index that a snapshot for this member may have. A member that lost only
 * its rows still has its log, and refuses a snapshot that is older than the entries which it has
 * acknowledged. A diverged member refuses one that ends within its log. */
static uint64_t lowest_accepted_index(const struct snapshots *snapshots,
                                      const struct sending *sending)
{
    struct raft_peer_status member;
    uint64_t applied = shard_applied_index(shard_at(snapshots, sending->shard));
    bool is_member = find_receiver_progress(snapshots, sending, &member);
    if (is_member && member.repair_index != 0)
        return member.repair_index < applied ? member.repair_index : applied;
    if (is_member && member.state != RAFT_SNAPSHOT)
        return member.match < applied ? member.match : applied;
    return 1; /* any index except 0, because a shard that has never flushed has no rows to send */
}

/* Begins to export and send the rows. If this is not possible now, the next turn tries again, as
 * long as this node is the leader. */
static void begin_sending(struct snapshots *snapshots, struct sending *sending)
{
    struct shard *shard = shard_at(snapshots, sending->shard);
    ASSERT(sending->state == SENDING_WAITING && shard_lead_term(shard) == sending->term);
    uint64_t flushed = shard_flushed_index(shard);
    /* If the log after the flushed entry already has half of the permitted size, the transfer would
     * soon be aborted. So a newer flush is needed. */
    sending->needs_flush = flushed < lowest_accepted_index(snapshots, sending) ||
                           shard_log_bytes_above(shard, flushed) > snapshots->limits.behind_max / 2;
    if (sending->needs_flush)
        shard_request_turn(shard);
    if (sending->needs_flush || !shard_export_begin(shard, &sending->rows))
        return;
    uint64_t index = sending->rows.meta.applied_index;
    bool is_useful = index > 0 && index >= shard_log_start(shard);
    if (!is_useful || open_stream(snapshots, sending) != PEERS_OK) {
        end_sending(snapshots, sending); /* the Raft core requests the snapshot again */
        return;
    }
    sending->state = SENDING_ROWS;
    sending->moved_us = snapshots->now_us;
    retention_update_log(snapshots, sending->shard);
    shard_report_snapshot_begun(shard, snapshots->now_us, sending->node, index);
    log_write(snapshots->options.log, LOG_LEVEL_NOTICE,
              "Shard %u: sending a snapshot as of index %llu to node %llu", sending->shard,
              (unsigned long long)index, (unsigned long long)sending->node);
}

/* Lets a reader worker read the next chunk. If its queue is full, the next turn tries again. */
static void read_chunk(struct snapshots *snapshots, struct sending *sending)
{
    ASSERT(sending->state == SENDING_ROWS && !sending->is_reading);
    if (shard_export_read(shard_at(snapshots, sending->shard), &sending->rows, CHUNK_SIZE,
                          snapshots->options.readers))
        sending->is_reading = true;
    else if (sending->rows.err != STORE_OK)
        abort_sending(snapshots, sending, store_err_text(sending->rows.err));
}

/* Ends the stream after the last row. The receiver still has to write and publish the rows. */
static void end_stream(struct snapshots *snapshots, struct sending *sending)
{
    ASSERT(sending->rows.complete && sending->rows.rows.size == 0);
    if (peers_stream_end(snapshots->options.peers, sending->node, sending->stream) != PEERS_OK) {
        abort_sending(snapshots, sending, "the link was closed");
        return;
    }
    sending->state = SENDING_SENT;
    sending->moved_us = snapshots->now_us;
    log_write(snapshots->options.log, LOG_LEVEL_NOTICE,
              "Shard %u: sent a snapshot of %llu rows to node %llu", sending->shard,
              (unsigned long long)sending->rows.rows_sent, (unsigned long long)sending->node);
}

/* Sends as much of the chunk as the receiver has given credit for. A chunk with a large row is sent
 * in several pieces. */
static void send_chunk(struct snapshots *snapshots, struct sending *sending)
{
    ASSERT(sending->state == SENDING_ROWS && sending->stream != 0);
    struct buf *rows = &sending->rows.rows;
    struct peers *peers = snapshots->options.peers;
    while (rows->size > 0) {
        size_t room = peers_stream_room(peers, sending->node, sending->stream);
        if (room == 0)
            return;
        size_t size = rows->size < room ? rows->size : room;
        size = size < PEERS_CHUNK_MAX ? size : PEERS_CHUNK_MAX;
        if (peers_stream_send(peers, sending->node, sending->stream, bytes_of(rows->data, size)) !=
            PEERS_OK) {
            abort_sending(snapshots, sending, "the link was closed");
            return;
        }
        buf_consume(rows, size);
        sending->moved_us = snapshots->now_us;
    }
    if (sending->rows.complete)
        end_stream(snapshots, sending);
    else
        read_chunk(snapshots, sending);
}

/* True if the receiver uses the new rows, or does not need them any more. Its replication state
 * does not show this, because a member that lost its rows accepts entries all the time. */
static bool snapshot_is_acknowledged(const struct snapshots *snapshots,
                                     const struct sending *sending)
{
    struct raft_peer_status member;
    if (!find_receiver_progress(snapshots, sending, &member))
        return true; /* the member was removed in the meantime */
    return NODE_MUTANT(lost_rows_are_acknowledged) ? member.state != RAFT_SNAPSHOT
                                                   : !member.is_installing;
}

/* Ends a successful transfer. The member still needs the entries after the snapshot, which
 * retention_choose_entries keeps. */
static void finish_sending(struct snapshots *snapshots, struct sending *sending)
{
    snapshots->sent++;
    if (sending->state != SENDING_SENT)
        snapshots_stop_stream(snapshots, sending->node, sending->stream, true);
    snapshots->retention[sending->shard].received_by = sending->node;
    end_sending(snapshots, sending);
}

/* Returns why the transfer must be aborted, or NULL if it can continue. */
static const char *find_abort_reason(const struct snapshots *snapshots,
                                     const struct sending *sending, bool is_acked)
{
    uint64_t index = sending->rows.meta.applied_index, now_us = snapshots->now_us;
    if (shard_log_bytes_above(shard_at(snapshots, sending->shard), index) >
        snapshots->limits.behind_max)
        return "the log entries after it grew over install-log-max";
    if (is_acked)
        return NULL;
    if (sending->state == SENDING_ROWS)
        return now_us - sending->moved_us > SNAPSHOT_STILL_US
                   ? "the receiver accepted no data for 30 s"
                   : NULL;
    if (now_us - sending->moved_us > ACK_MAX_US)
        return "the receiver did not acknowledge it within 20 s, but may still be installing it";
    bool is_down = sending->link_down_us != 0;
    return is_down && now_us - sending->link_down_us > ACK_DOWN_MAX_US
               ? "the receiver did not acknowledge it after the link was closed"
               : NULL;
}

/* Takes the next step of a transfer. An acknowledgement may arrive before the last chunk is sent,
 * if the member has caught up through the log in the meantime. */
static void continue_sending(struct snapshots *snapshots, struct sending *sending)
{
    ASSERT(sending->state == SENDING_ROWS || sending->state == SENDING_SENT);
    bool is_acked = snapshot_is_acknowledged(snapshots, sending);
    const char *obstacle = find_abort_reason(snapshots, sending, is_acked);
    bool has_read =
        sending->rows.rows_sent > 0 || sending->rows.rows.size > 0 || sending->rows.complete;
    if (obstacle != NULL)
        abort_sending(snapshots, sending, obstacle);
    else if (is_acked)
        finish_sending(snapshots, sending);
    else if (sending->state == SENDING_SENT)
        return;
    else if (has_read)
        send_chunk(snapshots, sending);
    else
        read_chunk(snapshots, sending);
}

/* Takes the next step of a transfer, once per turn. Does nothing while a worker reads a chunk,
 * because the worker then owns `sending->rows`. */
void sending_step(struct snapshots *snapshots, struct sending *sending)
{
    ASSERT(sending->state != SENDING_NONE);
    if (sending->is_reading && sending->rows.is_reading)
        return;
    bool has_read = sending->is_reading;
    sending->is_reading = false;
    if (has_read && sending->rows.err != STORE_OK)
        abort_sending(snapshots, sending, store_err_text(sending->rows.err));
    else if (shard_lead_term(shard_at(snapshots, sending->shard)) != sending->term)
        abort_sending(snapshots, sending, "this node is no longer the leader");
    else if (sending->is_cancelled)
        abort_sending(snapshots, sending, "the receiver stopped, or the link was closed");
    else if (sending->state == SENDING_WAITING)
        begin_sending(snapshots, sending);
    else
        continue_sending(snapshots, sending);
}

void sending_handle_stop(struct snapshots *snapshots, uint64_t node, uint64_t stream)
{
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        struct sending *sending = &snapshots->sending[i];
        bool has_stream = sending->state == SENDING_ROWS || sending->state == SENDING_SENT;
        if (has_stream && sending->node == node && sending->stream == stream)
            /* sending_step aborts the transfer when no chunk is being read. */
            sending->is_cancelled = true;
    }
}

/* Aborts the transfer, unless all rows were sent. In that case the acknowledgement may still arrive
 * over the next link. */
void sending_handle_link_down(struct snapshots *snapshots, struct sending *sending)
{
    if (sending->state == SENDING_ROWS)
        sending->is_cancelled = true;
    if (sending->state == SENDING_SENT)
        sending->link_down_us = snapshots->now_us;
    sending->stream = 0;
}
