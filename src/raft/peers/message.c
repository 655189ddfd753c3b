/* Encoding and decoding of Raft messages. The decoder accepts only what the encoder writes, so that
 * a message has exactly one encoding and nothing unknown is ignored silently. */
#include "raft/peers/message.h"

enum {
    /* a granted vote, accepted entries, a transfer of leadership, lost entries, or divergence */
    FLAG_YES = 1 << 0,
    FLAG_ROWS_LOST = 1 << 1,
    FLAG_UNVERIFIED = 1 << 2,
    FLAG_MEMORY_LOST = 1 << 3,
    /* The upper bits of the flags of an answer are the sender's health level. */
    HEALTH_LEVEL_SHIFT = 4,
};

/* Larger indexes are refused, so that adding a count of entries to an index never overflows. */
#define MESSAGE_INDEX_MAX ((uint64_t)1 << 62)

/* ---- encoding ---- */

static uint8_t message_flags(const struct raft_message *message)
{
    const struct raft_append_answer *append = &message->append_answer;
    switch (message->kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
        return (uint8_t)((message->vote.is_transfer ? FLAG_YES : 0) |
                         (message->vote.is_poll ? FLAG_MEMORY_LOST : 0));
    case RAFT_PRE_VOTE_ANSWER:
    case RAFT_VOTE_ANSWER:
        return (uint8_t)((message->vote_answer.is_granted ? FLAG_YES : 0) |
                         (message->vote_answer.memory_lost ? FLAG_MEMORY_LOST : 0));
    case RAFT_APPEND_ANSWER:
        return (uint8_t)((append->is_accepted ? FLAG_YES : 0) |
                         (append->rows_lost ? FLAG_ROWS_LOST : 0) |
                         append->health_level << HEALTH_LEVEL_SHIFT);
    case RAFT_HEARTBEAT_ANSWER:
        return (uint8_t)((message->heartbeat_answer.has_diverged ? FLAG_YES : 0) |
                         (message->heartbeat_answer.rows_lost ? FLAG_ROWS_LOST : 0) |
                         (message->heartbeat_answer.is_unverified ? FLAG_UNVERIFIED : 0) |
                         (message->heartbeat_answer.memory_lost ? FLAG_MEMORY_LOST : 0) |
                         message->heartbeat_answer.health_level << HEALTH_LEVEL_SHIFT);
    case RAFT_HEARTBEAT:
        return message->heartbeat.entries_lost ? FLAG_YES : 0;
    case RAFT_APPEND:
    case RAFT_INSTALL:
    case RAFT_TIMEOUT_NOW:
        return 0;
    }
    UNREACHABLE();
}

static void encode_head(struct buf *out, uint32_t group, const struct raft_message *message)
{
    ASSERT(group < PEERS_GROUPS_MAX);
    put_u32(out, group);
    put_u8(out, (uint8_t)message->kind);
    put_u8(out, message_flags(message));
    put_u64(out, message->term);
}

static void encode_append_answer(struct buf *out, const struct raft_append_answer *answer)
{
    put_u64(out, answer->index);
    put_u64(out, answer->hint_index);
    put_u64(out, answer->hint_term);
    put_u64(out, answer->round);
}

static void encode_append(struct buf *out, const struct raft_append *append, uint32_t count)
{
    put_u64(out, append->prev_index);
    put_u64(out, append->prev_term);
    put_u64(out, append->prev_stamp_us);
    put_u64(out, append->commit);
    put_u32(out, count);
}

void message_append(struct buf *out, uint32_t group, const struct raft_message *message)
{
    encode_head(out, group, message);
    switch (message->kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
        put_u64(out, message->vote.last_index);
        put_u64(out, message->vote.last_term);
        return;
    case RAFT_APPEND:
        encode_append(out, &message->append, 0);
        return;
    case RAFT_APPEND_ANSWER:
        encode_append_answer(out, &message->append_answer);
        return;
    case RAFT_HEARTBEAT:
        put_u64(out, message->heartbeat.round);
        put_u64(out, message->heartbeat.commit);
        put_u64(out, message->heartbeat.excess_commit);
        put_u64(out, message->heartbeat.last_index);
        return;
    case RAFT_HEARTBEAT_ANSWER:
        put_u64(out, message->heartbeat_answer.round);
        put_u64(out, message->heartbeat_answer.received);
        return;
    case RAFT_INSTALL:
        put_u64(out, message->install.index);
        put_u64(out, message->install.index_term);
        return;
    case RAFT_PRE_VOTE_ANSWER:
    case RAFT_VOTE_ANSWER:
        put_u64(out, message->vote_answer.voters_hash);
        return;
    case RAFT_TIMEOUT_NOW:
        return;
    }
    UNREACHABLE();
}

static void encode_entry_head(struct buf *out, const struct entry *entry)
{
    ASSERT(entry->size <= MESSAGE_ENTRY_MAX);
    put_u64(out, entry->term);
    put_u32(out, (uint32_t)entry->size);
    put_u8(out, entry->kind);
}

void message_append_entries(struct buf *out, uint32_t group, const struct raft_message *message,
                            struct entry *const *entries, uint32_t count)
{
    ASSERT(message->kind == RAFT_APPEND && count <= MESSAGE_ENTRIES_MAX);
    encode_head(out, group, message);
    encode_append(out, &message->append, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct entry *entry = entries[i];
        encode_entry_head(out, entry);
        buf_append(out, bytes_of(entry->payload, entry->size));
    }
}

void message_append_large(struct buf *out, uint32_t group, const struct raft_message *message,
                          const struct entry *entry)
{
    ASSERT(message->kind == RAFT_APPEND && entry->kind == ENTRY_ROWS);
    encode_head(out, group, message);
    encode_append(out, &message->append, 1);
    encode_entry_head(out, entry);
}

/* ---- decoding ---- */

void message_scratch_free(struct message_scratch *scratch)
{
    buf_free(&scratch->terms);
    buf_free(&scratch->entries);
}

static bool decode_entry(struct fields *in, struct message_scratch *scratch)
{
    raft_term term = read_u64(in);
    uint32_t size = read_u32(in);
    struct entry_view entry = {.term = term, .kind = read_u8(in)};
    entry.payload = read_bytes(in, size);
    if (in->is_short || !entry_is_valid(entry.kind, entry.payload))
        return false;
    buf_append(&scratch->terms, bytes_of(&term, sizeof(term)));
    buf_append(&scratch->entries, bytes_of(&entry, sizeof(entry)));
    return true;
}

static bool decode_append_head(struct fields *in, struct raft_append *append)
{
    append->prev_index = read_u64(in);
    append->prev_term = read_u64(in);
    append->prev_stamp_us = read_u64(in);
    append->commit = read_u64(in);
    append->count = read_u32(in);
    return append->count <= MESSAGE_ENTRIES_MAX && append->prev_index <= MESSAGE_INDEX_MAX;
}

static bool decode_append(struct fields *in, struct message_scratch *scratch,
                          struct message_in *out)
{
    struct raft_append *append = &out->message.append;
    if (!decode_append_head(in, append))
        return false;
    buf_clear(&scratch->terms);
    buf_clear(&scratch->entries);
    for (uint32_t i = 0; i < append->count; i++) {
        if (!decode_entry(in, scratch))
            return false;
    }
    append->terms = (const raft_term *)(const void *)scratch->terms.data;
    out->entries = (const struct entry_view *)(const void *)scratch->entries.data;
    return true;
}

static void decode_append_answer(struct fields *in, uint8_t flags,
                                 struct raft_append_answer *answer)
{
    answer->is_accepted = (flags & FLAG_YES) != 0;
    answer->rows_lost = (flags & FLAG_ROWS_LOST) != 0;
    answer->index = read_u64(in);
    answer->hint_index = read_u64(in);
    answer->hint_term = read_u64(in);
    answer->round = read_u64(in);
    answer->health_level = flags >> HEALTH_LEVEL_SHIFT;
}

/* Decodes the fields after the head. The caller has checked the kind. */
static bool decode_body(struct fields *in, uint8_t flags, struct message_scratch *scratch,
                        struct message_in *out)
{
    struct raft_message *message = &out->message;
    switch (message->kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
        message->vote.is_transfer = (flags & FLAG_YES) != 0;
        message->vote.is_poll = (flags & FLAG_MEMORY_LOST) != 0;
        message->vote.last_index = read_u64(in);
        message->vote.last_term = read_u64(in);
        return true;
    case RAFT_PRE_VOTE_ANSWER:
    case RAFT_VOTE_ANSWER:
        message->vote_answer.is_granted = (flags & FLAG_YES) != 0;
        message->vote_answer.memory_lost = (flags & FLAG_MEMORY_LOST) != 0;
        message->vote_answer.voters_hash = read_u64(in);
        return true;
    case RAFT_APPEND:
        return decode_append(in, scratch, out);
    case RAFT_APPEND_ANSWER:
        decode_append_answer(in, flags, &message->append_answer);
        return true;
    case RAFT_HEARTBEAT:
        message->heartbeat.entries_lost = (flags & FLAG_YES) != 0;
        message->heartbeat.round = read_u64(in);
        message->heartbeat.commit = read_u64(in);
        message->heartbeat.excess_commit = read_u64(in);
        message->heartbeat.last_index = read_u64(in);
        return true;
    case RAFT_HEARTBEAT_ANSWER:
        message->heartbeat_answer.has_diverged = (flags & FLAG_YES) != 0;
        message->heartbeat_answer.memory_lost = (flags & FLAG_MEMORY_LOST) != 0;
        message->heartbeat_answer.rows_lost = (flags & FLAG_ROWS_LOST) != 0;
        message->heartbeat_answer.is_unverified = (flags & FLAG_UNVERIFIED) != 0;
        message->heartbeat_answer.health_level = flags >> HEALTH_LEVEL_SHIFT;
        message->heartbeat_answer.round = read_u64(in);
        message->heartbeat_answer.received = read_u64(in);
        return true;
    case RAFT_INSTALL:
        message->install.index = read_u64(in);
        message->install.index_term = read_u64(in);
        return true;
    case RAFT_TIMEOUT_NOW:
        return true;
    }
    return false;
}

static bool decode_head(struct fields *in, struct message_in *out, uint8_t *flags)
{
    *out = (struct message_in){.group = read_u32(in)};
    uint8_t kind = read_u8(in);
    *flags = read_u8(in);
    out->message.term = read_u64(in);
    if (in->is_short || kind < RAFT_PRE_VOTE || kind > RAFT_TIMEOUT_NOW)
        return false;
    out->message.kind = (enum raft_message_kind)kind;
    return out->group < PEERS_GROUPS_MAX;
}

/* Refuses flags that have no meaning for the kind of the message, because the encoder never writes
 * them. */
bool message_decode(struct fields *in, struct message_scratch *scratch, struct message_in *out)
{
    uint8_t flags;
    if (!decode_head(in, out, &flags) || !decode_body(in, flags, scratch, out))
        return false;
    return !in->is_short && message_flags(&out->message) == flags;
}

bool message_decode_large(struct fields *in, struct message_in *out, raft_term *term, size_t *size)
{
    uint8_t flags;
    if (!decode_head(in, out, &flags) || out->message.kind != RAFT_APPEND || flags != 0 ||
        !decode_append_head(in, &out->message.append))
        return false;
    *term = read_u64(in);
    *size = read_u32(in);
    bool is_rows = read_u8(in) == ENTRY_ROWS;
    return fields_are_complete(in) && is_rows && out->message.append.count == 1 &&
           *size > ENTRY_STAMP_SIZE && *size <= MESSAGE_ENTRY_MAX;
}
