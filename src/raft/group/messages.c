/* Messages from other members, and the state of the links to them. The Raft core decides which
 * entries of an append message are accepted; this file copies them into the log. */
#include "base/util/assert.h"
#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "raft/group/internal.h"

/* ---- messages ---- */

/* Decodes the MEMBERS entries of an append message. Returns false if one is malformed (L11). */
static bool decode_configurations(const struct shard *shard, const struct raft_message *message,
                                  const struct entry_view *entries, struct raft_membership *changes,
                                  uint32_t *count)
{
    *count = 0;
    for (uint32_t i = 0; i < message->append.count; i++) {
        struct members members;
        if (entries[i].kind != ENTRY_MEMBERS)
            continue;
        if (entries[i].payload.size == 0 || !members_decode(entries[i].payload, &members))
            return false;
        changes[(*count)++] =
            shard_membership_of(shard, &members, message->append.prev_index + 1 + i);
    }
    return true;
}

static struct entry *make_entry(const struct entry_view *view)
{
    if (view->entry != NULL)
        return entry_retain(view->entry);
    uint8_t *payload = NULL;
    if (view->payload.size > 0) {
        payload = mem_alloc(view->payload.size);
        memcpy(payload, view->payload.data, view->payload.size);
    }
    return entry_new((enum entry_kind)view->kind, payload, view->payload.size);
}

static struct entry *store_entry(const struct entry_view *view, uint64_t index)
{
    struct entry *entry = make_entry(view);
    entry->index = index;
    entry->term = view->term;
    return entry;
}

static void store_accepted_entries(struct shard *shard, const struct raft_message *message,
                                   const struct entry_view *entries, struct raft_accepted accepted)
{
    bool is_change = accepted.first <= entry_log_last(&shard->log);
    ASSERT(accepted.first > message->append.prev_index && accepted.first > shard->log.base);
    ASSERT(accepted.last <= message->append.prev_index + message->append.count);
    ASSERT(accepted.first > shard_applied_index(shard)); /* applied entries are never replaced */
    if (is_change) {
        entry_log_remove_from(&shard->log, accepted.first);
        shard_note_truncation(shard, accepted.first);
    }
    for (uint64_t index = accepted.first; index <= accepted.last; index++) {
        const struct entry_view *view = &entries[index - message->append.prev_index - 1];
        entry_log_append(&shard->log, store_entry(view, index));
        is_change |= view->kind == ENTRY_MEMBERS;
    }
    ASSERT(entry_log_last(&shard->log) == raft_last_index(shard->raft));
    if (is_change)
        shard_reload_members(shard);
}

/* True if the message replaces entries in the log that a leader of an earlier term had sent. */
static bool replaces_entries(const struct shard *shard, const struct raft_message *message)
{
    const struct entry_log *log = &shard->log;
    for (uint32_t i = 0; i < message->append.count; i++) {
        uint64_t index = message->append.prev_index + 1 + i;
        if (index > log->base && index <= entry_log_last(log) &&
            entry_log_at(log, index)->term != message->append.terms[i])
            return true;
    }
    return false;
}

static bool is_log_full_above(const struct shard *shard, uint64_t index)
{
    return shard->apply_backlog_max != 0 &&
           shard_log_bytes_above(shard, index) >= 2 * shard->apply_backlog_max;
}

bool shard_log_is_full(const struct shard *shard)
{
    return is_log_full_above(shard, shard_backlog_start(shard));
}

/* True if the log is full of uncommitted entries of earlier leaders. They are committed only
 * together with the no-op of this leader (thesis 3.6.2). */
static bool needs_noop(const struct shard *shard, const struct raft_message *message)
{
    return is_log_full_above(shard, raft_commit_index(shard->raft)) &&
           raft_term_at(shard->raft, raft_last_index(shard->raft)) < message->term;
}

static uint64_t largest_payload_size(const struct entry_view *entries, uint32_t count)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size = entries[i].payload.size > size ? entries[i].payload.size : size;
    return size;
}

/* True if this follower must refuse the entries because its log is full (L12): LevelDB is too slow,
 * or the entries are not committed yet. The leader tries again later. Uncommitted entries free
 * their space only when they are replaced or committed, so what this needs is never refused.
 *
 * On a full disk, waiting entries would need their space before a snapshot could free any. */
static bool must_refuse_entries(const struct shard *shard, const struct raft_message *message,
                                const struct entry_view *entries)
{
    uint32_t count = message->append.count;
    return count > 0 &&
           (shard_log_is_full(shard) || wal_is_full(shard->wal) ||
            shard_must_refuse_large_entry(shard, largest_payload_size(entries, count))) &&
           !replaces_entries(shard, message) && !needs_noop(shard, message);
}

/* True if the message raises the commit index. The shard uses the new commit index even if it
 * refuses the entries of the message. After a restart, the commit index is unknown, and without it
 * a full log could never be applied and freed. */
static bool raises_commit(const struct shard *shard, const struct raft_message *message)
{
    const struct raft_append *append = &message->append;
    raft_index committed =
        append->commit < append->prev_index ? append->commit : append->prev_index;
    return committed > raft_commit_index(shard->raft);
}

/* True if the message follows an uncommitted entry of this log. Its commit may depend on an
 * acknowledgement that was lost, so the shard answers even if it refuses the entries. */
static bool needs_acknowledgement(const struct shard *shard, const struct raft_message *message)
{
    return message->append.prev_index > raft_commit_index(shard->raft) &&
           message->append.prev_index <= raft_last_index(shard->raft);
}

/* Compares the entry before the message, and the entries at whose indexes this log is not empty. */
static bool contradicts_stamps(const struct shard *shard, const struct raft_append *append,
                               const struct entry_view *entries)
{
    uint64_t index = append->prev_index, stamp_us = append->prev_stamp_us;
    if (shard_contradicts_stamp(shard, index, append->prev_term, stamp_us))
        return true;
    for (uint32_t i = 0; i < append->count && ++index <= entry_log_last(&shard->log); i++) {
        if (entries[i].kind == ENTRY_ROWS)
            stamp_us = get_le64(entries[i].payload.data);
        if (shard_contradicts_stamp(shard, index, entries[i].term, stamp_us))
            return true;
    }
    return false;
}

/* Handles an append message. The Raft core receives only the terms and the configurations of the
 * entries. If it accepts the entries, their payloads are copied into the log. */
static void handle_append(struct shard *shard, uint64_t boot_us, struct raft_message *message,
                          const struct entry_view *entries)
{
    ASSERT(!shard->is_frozen); /* The log must not change while a snapshot is published (L5). */
    struct raft_membership *changes = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i < message->append.count; i++)
        count += entries[i].kind == ENTRY_MEMBERS;
    if (count > 0)
        changes = mem_alloc(count * sizeof(*changes));
    bool is_full_now = must_refuse_entries(shard, message, entries);
    if (is_full_now && (raises_commit(shard, message) || needs_acknowledgement(shard, message))) {
        shard->refused_entries++;
        message->append.count = count = 0;
        is_full_now = false;
    }
    if (!is_full_now && decode_configurations(shard, message, entries, changes, &count)) {
        message->append.changes = changes;
        message->append.change_count = count;
        message->append.contradicts_stamps = contradicts_stamps(shard, &message->append, entries);
        struct raft_accepted accepted = raft_step(shard->raft, boot_us, message);
        if (accepted.first <= accepted.last)
            store_accepted_entries(shard, message, entries, accepted);
    } else {
        shard->refused_entries++;
    }
    mem_free(changes);
}

void shard_handle_message(struct shard *shard, uint64_t boot_us, struct raft_message *message,
                          const struct entry_view *entries)
{
    if (shard->is_frozen)
        return; /* the message is dropped, as if the network had lost it */
    ASSERT(message->kind != RAFT_APPEND || message->append.count == 0 || entries != NULL);
    if (message->kind == RAFT_APPEND) {
        handle_append(shard, boot_us, message, entries);
    } else {
        struct raft_accepted none = raft_step(shard->raft, boot_us, message);
        ASSERT(none.last < none.first);
    }
    shard_note_leader_message(shard, message);
    if (!NODE_MUTANT(messages_wake_no_shard))
        shard_note_core_input(shard);
}

/* ---- links ---- */

void shard_note_append_sent(struct shard *shard, const struct raft_message *message, uint32_t sent)
{
    uint32_t count = message->append.count;
    ASSERT(message->kind == RAFT_APPEND && sent <= count);
    if (sent == 0 && count > 0)
        raft_pause_appends(shard->raft, message->to);
    else if (sent < count)
        raft_shorten_append(shard->raft, message->to, message->append.prev_index + sent);
}

void shard_resume_append(struct shard *shard, uint64_t node)
{
    raft_resume_appends(shard->raft, node);
    shard_note_core_input(shard);
}

void shard_note_slow_append(struct shard *shard, uint64_t node)
{
    raft_note_slow_append(shard->raft, node);
}

void shard_handle_link_down(struct shard *shard, uint64_t node)
{
    raft_note_unreachable(shard->raft, node);
    shard_note_core_input(shard);
}

void shard_handle_keepalive(struct shard *shard, uint64_t boot_us, uint64_t leader, uint64_t term)
{
    raft_note_keepalive(shard->raft, boot_us, leader, term);
    shard_note_core_input(shard);
}

void shard_handle_keepalive_answer(struct shard *shard, uint64_t boot_us, uint64_t node,
                                   uint64_t term)
{
    raft_note_keepalive_answer(shard->raft, boot_us, node, term);
    shard_note_core_input(shard);
}
