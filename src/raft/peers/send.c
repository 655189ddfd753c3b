/* Sending of Raft messages and heartbeat frames, and writing to the sockets. */
#include "base/util/mem.h"
#include "raft/peers/internal.h"

enum {
    HEARTBEATS_HEAD = 20, /* bytes before the first heartbeat of a frame: two times and a count */
    ANSWERS_HEAD = 28,    /* bytes before the first answer of a frame: three times and a count */
    /* The other node may need this time to read and check a large entry after it has arrived. */
    CHECK_US = 1000000,
};

bool link_has_room(struct link *link, size_t frame_size, size_t queue_max)
{
    size_t queued = link_unsent_bytes(link);
    return queued == 0 || queued + frame_size <= queue_max;
}

/* ---- Raft messages ---- */

/* Adds a heartbeat, or the answer to one, to the next frame. All groups share this frame, which
 * saves a header and a checksum for each. */
static void add_heartbeat(struct buf *batch, uint32_t *count, uint32_t group,
                          const struct raft_message *message)
{
    message_append(batch, group, message);
    ++*count;
}

static void send_message(struct peers *peers, struct peer *peer, struct link *link, uint32_t group,
                         const struct raft_message *message)
{
    size_t queue_max =
        link->channel == PEERS_CONTROL ? PEERS_CONTROL_QUEUE_MAX : PEERS_APPEND_QUEUE_MAX;
    if (!link_has_room(link, FRAME_HEADER_SIZE + MESSAGE_SIZE_MAX, queue_max)) {
        peer->dropped++;
        return;
    }
    message_append(link_begin_frame(link), group, message);
    link_end_frame(link, FRAME_MESSAGE);
    peers->counters.frames_out++;
}

static void write_channel(struct peer *peer, enum peers_channel channel)
{
    struct link *link = peer_active_link(peer, channel);
    if (link != NULL && link_unsent_bytes(link) > 0 && !peer_holds_answers(peer, link))
        link_write(link);
}

/* The next leader is elected within a millisecond. An origin node that enters there cannot wait for
 * the results of this leader any longer, such as that of the RAFT TRANSFER itself. */
static void write_results_before_transfer(struct peers *peers)
{
    for (size_t i = 0; i < peers->peer_count; i++)
        write_channel(peers->peers[i], PEERS_FORWARD);
}

void peers_send_message(struct peers *peers, uint32_t group, const struct raft_message *message)
{
    ASSERT(message->kind != RAFT_APPEND && group < PEERS_GROUPS_MAX);
    struct peer *peer = peers_find(peers, message->to);
    if (peer == NULL)
        return;
    if (message->kind == RAFT_TIMEOUT_NOW)
        write_results_before_transfer(peers);
    struct link *link =
        peer_active_link(peer, message->kind == RAFT_INSTALL ? PEERS_APPEND : PEERS_CONTROL);
    bool is_heartbeat = message->kind == RAFT_HEARTBEAT && peer->heartbeat_count < PEERS_GROUPS_MAX;
    bool is_answer =
        message->kind == RAFT_HEARTBEAT_ANSWER && peer->answer_count < PEERS_GROUPS_MAX;
    if (link == NULL)
        peer->dropped++;
    else if (is_heartbeat)
        add_heartbeat(&peer->heartbeats, &peer->heartbeat_count, group, message);
    else if (is_answer)
        add_heartbeat(&peer->answers, &peer->answer_count, group, message);
    else
        send_message(peers, peer, link, group, message);
}

static size_t entry_part_size(const struct peers *peers)
{
    size_t size = peers->options.entry_part_size;
    return size == 0 || size > PEERS_ENTRY_PART_MAX ? PEERS_ENTRY_PART_MAX : size;
}

/* Returns whether the entry is sent in parts. */
static bool is_large(const struct peers *peers, const struct entry *entry)
{
    size_t parts = PEERS_WHOLE_ENTRY_MAX / PEERS_ENTRY_PART_MAX;
    return entry->kind == ENTRY_ROWS && entry->size > parts * entry_part_size(peers);
}

/* Returns how many entries fit a frame of `aim` bytes. The first one always counts, because
 * otherwise an entry that is larger than `aim` could never be sent. */
static uint32_t count_fitting_entries(const struct peers *peers, struct entry *const *entries,
                                      uint32_t count, size_t aim, size_t *size)
{
    *size = FRAME_HEADER_SIZE + MESSAGE_SIZE_MAX;
    uint32_t fit = 0;
    while (fit < count && fit < MESSAGE_ENTRIES_MAX) {
        size_t more = MESSAGE_ENTRY_SIZE + entries[fit]->size;
        if (fit > 0 && (*size + more > aim || is_large(peers, entries[fit])))
            break;
        *size += more;
        fit++;
    }
    return fit;
}

/* Returns whether more entries may be queued for the peer. Queued entries are copies. If entries
 * were queued without a limit for a slow link or a follower that is far behind, the copies would
 * need much memory, although the log has the entries. */
static bool may_queue_entries(struct peer *peer, struct link *link, size_t size)
{
    if (link_unsent_bytes(link) > PEERS_APPEND_QUEUE_AIM)
        return false;
    return peer->tick_entry_bytes == 0 || peer->tick_entry_bytes + size <= PEERS_APPEND_TICK_MAX;
}

/* Begins to send an entry in parts; peers_flush sends them. */
static void begin_large_entry(struct peers *peers, struct link *link, uint32_t group,
                              const struct raft_message *message, struct entry *entry)
{
    ASSERT(link->parts_out.entry == NULL);
    message_append_large(link_begin_frame(link), group, message, entry);
    link_end_frame(link, FRAME_APPEND_LARGE);
    peers->counters.frames_out++;
    link->parts_out = (struct entry_parts_out){.entry = entry_retain(entry), .group = group};
}

/* Returns whether the message must wait until the link has sent a large entry. Messages of other
 * groups need not wait, unless they have a large entry, too. */
static bool must_wait_for_large_entry(const struct peers *peers, const struct link *link,
                                      uint32_t group, struct entry *const *entries, uint32_t count)
{
    const struct entry_parts_out *parts = &link->parts_out;
    return parts->entry != NULL &&
           (parts->group == group || (count > 0 && is_large(peers, entries[0])));
}

/* Records that the link has queued entries of the group, or the last part of one. */
static struct queued_entries *note_queued_entries(struct link *link, uint32_t group)
{
    ASSERT(link->channel == PEERS_APPEND && group < PEERS_GROUPS_MAX);
    if (link->queued_entries == NULL)
        link->queued_entries = mem_zero(PEERS_GROUPS_MAX * sizeof(*link->queued_entries));
    struct queued_entries *queued = &link->queued_entries[group];
    queued->end = link->sent_bytes + link_unsent_bytes(link);
    return queued;
}

uint32_t peers_send_append(struct peers *peers, uint32_t group, const struct raft_message *message,
                           struct entry *const *entries, uint32_t count)
{
    ASSERT(message->kind == RAFT_APPEND && count <= message->append.count);
    struct peer *peer = peers_find(peers, message->to);
    if (peer == NULL)
        return count;
    struct link *link = peer_active_link(peer, PEERS_APPEND);
    size_t size, share = PEERS_APPEND_TICK_MAX;
    share -= peer->tick_entry_bytes < share ? peer->tick_entry_bytes : share;
    uint32_t fit = count_fitting_entries(peers, entries, count, share, &size);
    bool must_wait = link != NULL && must_wait_for_large_entry(peers, link, group, entries, count);
    if (link == NULL ||
        (count == 0 && (must_wait || !link_has_room(link, size, PEERS_APPEND_QUEUE_MAX)))) {
        peer->dropped++;
        return count;
    }
    if (must_wait) {
        peer->has_refused_during_large = true;
        return 0;
    }
    if (count > 0 && is_large(peers, entries[0])) {
        begin_large_entry(peers, link, group, message, entries[0]);
        return 1;
    }
    if (count > 0 && !may_queue_entries(peer, link, size)) {
        peer->has_refused_entries = true;
        return 0;
    }
    peer->tick_entry_bytes += count > 0 ? size : 0;
    struct buf *out = link_begin_frame(link);
    (void)buf_reserve(out, size); /* avoids repeated copies while the buffer grows */
    message_append_entries(out, group, message, entries, fit);
    link_end_frame(link, FRAME_APPEND);
    if (count > 0)
        (void)note_queued_entries(link, group);
    peers->counters.frames_out++;
    return fit;
}

bool peer_has_append_room(struct peer *peer)
{
    struct link *link = peer_active_link(peer, PEERS_APPEND);
    if (link == NULL)
        return peer->has_refused_entries || peer->has_refused_during_large;
    return (peer->has_refused_entries && link_unsent_bytes(link) <= PEERS_APPEND_QUEUE_AIM) ||
           (peer->has_refused_during_large && link->parts_out.entry == NULL);
}

bool peers_is_sending_entries(const struct peers *peers, uint64_t node, uint32_t group)
{
    struct peer *peer = peers_find(peers, node);
    struct link *link = peer == NULL ? NULL : peer_active_link(peer, PEERS_APPEND);
    if (link == NULL)
        return false;
    if (link->parts_out.entry != NULL && link->parts_out.group == group)
        return true;
    if (link->queued_entries == NULL)
        return false;
    struct queued_entries *queued = &link->queued_entries[group];
    bool is_delivered = link_has_delivered(link, queued->end);
    if (!is_delivered && queued->is_large)
        queued->until_us = peers->now.boot_us + CHECK_US;
    queued->is_large = queued->is_large && !is_delivered;
    return !is_delivered || peers->now.boot_us < queued->until_us;
}

/* ---- parts of large entries ---- */

bool peer_has_part_to_send(struct peer *peer)
{
    struct link *link = peer_active_link(peer, PEERS_APPEND);
    return link != NULL && link->parts_out.entry != NULL &&
           link_unsent_bytes(link) <= PEERS_APPEND_QUEUE_AIM;
}

/* Sends at least one part, even if smaller entries have used the limit of this tick. Otherwise they
 * could delay the large entry for ever. */
static void send_entry_parts(struct peers *peers, struct peer *peer)
{
    while (peer_has_part_to_send(peer)) {
        struct link *link = peer_active_link(peer, PEERS_APPEND);
        struct entry_parts_out *parts = &link->parts_out;
        ASSERT(parts->sent < parts->entry->size);
        size_t size = parts->entry->size - parts->sent, size_max = entry_part_size(peers);
        size = size < size_max ? size : size_max;
        buf_append(link_begin_frame(link), bytes_of(parts->entry->payload + parts->sent, size));
        link_end_frame(link, FRAME_ENTRY_PART);
        peers->counters.frames_out++;
        parts->sent += size;
        peer->tick_entry_bytes += size;
        if (parts->sent == parts->entry->size) {
            struct queued_entries *queued = note_queued_entries(link, parts->group);
            queued->is_large = true;
            queued->until_us = peers->now.boot_us + CHECK_US;
            entry_release(parts->entry);
            *parts = (struct entry_parts_out){0};
        }
        if (peer->tick_entry_bytes >= PEERS_APPEND_TICK_MAX)
            return;
    }
}

/* ---- groups for the keepalive thread ---- */

void peers_set_leadership(struct peers *peers, uint32_t group, raft_term term)
{
    ASSERT(group < PEERS_GROUPS_MAX);
    peers->leadership_changed |= peers->leader_terms[group] != term;
    peers->leader_terms[group] = term;
}

static void update_keepalive_payload(struct peers *peers)
{
    struct buf payload = {0};
    uint32_t count = 0;
    put_u32(&payload, 0);
    for (uint32_t group = 0; group < PEERS_GROUPS_MAX; group++) {
        if (peers->leader_terms[group] == 0)
            continue;
        put_u32(&payload, group);
        put_u64(&payload, peers->leader_terms[group]);
        count++;
    }
    put_le32(payload.data, count);
    keepalive_set_payload(&peers->keepalive, buf_bytes(&payload));
    buf_free(&payload);
    peers->leadership_changed = false;
}

void peers_send_notice(struct peers *peers, uint64_t node, struct peers_notice notice)
{
    uint8_t payload[8 + 8 + 1];
    put_le64(payload, notice.incarnation);
    put_le64(payload + 8, notice.number);
    payload[16] = notice.kind;
    keepalive_send_frame(&peers->keepalive, node, FRAME_NOTICE, bytes_of(payload, sizeof(payload)));
}

void peers_set_tick_function(struct peers *peers, peers_tick_fn *function, void *ctx)
{
    keepalive_set_tick_function(&peers->keepalive, function, ctx);
}

void peers_send_due_keepalives(struct peers *peers, uint64_t boot_us)
{
    keepalive_tick(&peers->keepalive, boot_us);
}

/* ---- heartbeat frames ---- */

static void send_heartbeats(struct peers *peers, struct peer *peer, struct link *link)
{
    if (!peer->heartbeat_due && peer->heartbeat_count == 0)
        return;
    size_t size = FRAME_HEADER_SIZE + HEARTBEATS_HEAD + peer->heartbeats.size;
    if (link_has_room(link, size, PEERS_CONTROL_QUEUE_MAX)) {
        struct buf *out = link_begin_frame(link);
        put_u64(out, peers->now.wall_us);
        put_u64(out, peers->now.boot_us);
        put_u32(out, peer->heartbeat_count);
        buf_append(out, buf_bytes(&peer->heartbeats));
        link_end_frame(link, FRAME_HEARTBEATS);
        peers->counters.frames_out++;
    } else {
        peer->dropped += peer->heartbeat_count;
    }
    buf_clear(&peer->heartbeats);
    peer->heartbeat_count = 0;
    peer->heartbeat_due = false;
}

static void send_answers(struct peers *peers, struct peer *peer, struct link *link)
{
    if (!peer->answer_due && peer->answer_count == 0)
        return;
    size_t size = FRAME_HEADER_SIZE + ANSWERS_HEAD + peer->answers.size;
    if (link_has_room(link, size, PEERS_CONTROL_QUEUE_MAX)) {
        struct buf *out = link_begin_frame(link);
        put_u64(out, peers->now.wall_us);
        put_u64(out, peer->echo_us);
        put_u64(out, peers->now.boot_us - peer->echo_at_us);
        put_u32(out, peer->answer_count);
        buf_append(out, buf_bytes(&peer->answers));
        link_end_frame(link, FRAME_HEARTBEAT_ANSWERS);
        peers->counters.frames_out++;
    } else {
        peer->dropped += peer->answer_count;
    }
    buf_clear(&peer->answers);
    peer->answer_count = 0;
    peer->answer_due = false;
}

void peers_flush(struct peers *peers)
{
    peers->has_new_requests = false;
    if (peers->leadership_changed)
        update_keepalive_payload(peers);
    for (size_t i = 0; i < peers->peer_count; i++) {
        struct peer *peer = peers->peers[i];
        struct link *control = peer_active_link(peer, PEERS_CONTROL);
        if (control != NULL) {
            send_answers(peers, peer, control);
            send_heartbeats(peers, peer, control);
        }
        send_entry_parts(peers, peer);
        for (int channel = 0; channel < PEERS_CHANNELS; channel++)
            write_channel(peer, (enum peers_channel)channel);
    }
}

void peers_flush_new_requests(struct peers *peers)
{
    if (peers->has_new_requests)
        peers_flush(peers);
}
