#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "ops/archive/remote.h"
#include "raft/rpc/sessions.h"

enum { PAUSE_US = 50 * 1000 }; /* after all nodes were tried */

struct remote_reader {
    struct archive *archive;
    uint32_t shard;
    uint8_t flags;
    uint64_t after, passed;
    struct rpc_session *session; /* NULL: the next node is not chosen yet */
    uint64_t node;
    enum remote_status status; /* of the last answer */
    struct buf entries;
    size_t taken, loaded_size;
    uint32_t shard_count; /* The entries are returned only when this node knows so many shards. */

    /* Since the last entry, or the last pause. */
    uint64_t tried[RPC_NODES_MAX];
    size_t tried_count;
    bool has_gap;    /* A readable replica lacks the next entry. */
    uint64_t due_us; /* the end of the pause, in microseconds since boot */
};

struct remote_reader *remote_reader_new(struct archive *archive, uint32_t shard, uint8_t flags,
                                        uint64_t after, uint64_t passed, bool has_gap)
{
    struct remote_reader *reader = mem_zero(sizeof(*reader));
    *reader = (struct remote_reader){.archive = archive,
                                     .shard = shard,
                                     .flags = flags,
                                     .after = after,
                                     .passed = passed,
                                     .has_gap = has_gap};
    return reader;
}

void remote_reader_free(struct remote_reader *reader)
{
    if (reader == NULL)
        return;
    rpc_session_free(reader->session);
    archive_release_entries(&reader->entries, reader->taken);
    buf_free(&reader->entries);
    mem_free(reader);
}

uint64_t remote_reader_position(const struct remote_reader *reader)
{
    return reader->after;
}

uint64_t remote_reader_passed(const struct remote_reader *reader)
{
    return reader->passed;
}

size_t remote_reader_loaded_size(const struct remote_reader *reader)
{
    return reader->loaded_size;
}

static void end_session(struct remote_reader *reader)
{
    rpc_session_free(reader->session);
    reader->session = NULL;
    reader->status = REMOTE_MORE;
}

void remote_reader_forget_end(struct remote_reader *reader)
{
    if (reader->status != REMOTE_END)
        return;
    end_session(reader);
    reader->tried_count = 0;
}

/* ---- choosing a node ---- */

static uint64_t leader_of(const struct remote_reader *reader)
{
    return shard_leader(reader->archive->shards[reader->shard].shard);
}

static bool may_try(const struct remote_reader *reader, uint64_t node)
{
    for (size_t i = 0; i < reader->tried_count; i++) {
        if (reader->tried[i] == node)
            return false;
    }
    return reader->tried_count < RPC_NODES_MAX && rpc_is_linked(reader->archive->options.rpc, node);
}

/* Returns 0 if all were tried. */
static uint64_t choose_node(const struct remote_reader *reader)
{
    const struct rpc *rpc = reader->archive->options.rpc;
    if (may_try(reader, leader_of(reader)))
        return leader_of(reader);
    for (size_t i = 0; i < rpc_node_count(rpc) && (reader->flags & REMOTE_CHANGED_KEYS) == 0; i++) {
        if (may_try(reader, rpc_node_at(rpc, i)))
            return rpc_node_at(rpc, i);
    }
    return 0;
}

static enum archive_status begin_session(struct remote_reader *reader)
{
    struct archive *archive = reader->archive;
    uint64_t now_us = archive->options.now->boot_us;
    reader->node = now_us < reader->due_us ? 0 : choose_node(reader);
    if (reader->node == 0 && reader->has_gap)
        return ARCHIVE_GAP;
    if (reader->node == 0) {
        if (now_us >= reader->due_us)
            reader->due_us = now_us + PAUSE_US;
        reader->tried_count = 0;
        archive->remote_due_us = reader->due_us;
        return ARCHIVE_END;
    }
    reader->tried[reader->tried_count++] = reader->node;
    reader->session = rpc_session_new(archive->sessions, reader->node);
    struct buf request = {0};
    put_u32(&request, reader->shard);
    put_u8(&request, reader->flags);
    put_u64(&request, reader->after);
    put_u64(&request, reader->passed);
    rpc_session_send(reader->session, buf_bytes(&request));
    buf_free(&request);
    return ARCHIVE_LOADING;
}

/* ---- answers ---- */

static uint64_t position_of(const struct remote_reader *reader, const struct entry *entry)
{
    return (reader->flags & REMOTE_BY_TIME) != 0 ? entry_stamp_us(entry) : entry->index;
}

/* Returns NULL unless the fields have a valid entry that may follow `after` (L11). */
static struct entry *read_entry(const struct remote_reader *reader, struct fields *fields,
                                uint64_t after)
{
    uint64_t index = read_u64(fields), term = read_u64(fields);
    uint8_t kind = read_u8(fields);
    struct bytes payload = read_sized(fields);
    if (fields->is_short || !entry_is_valid(kind, payload))
        return NULL;
    bool follows = (reader->flags & REMOTE_BY_TIME) != 0
                       ? kind == ENTRY_ROWS && get_le64(payload.data) > after
                       : index == after + 1;
    if (!follows)
        return NULL;
    struct buf copy = {0};
    buf_append(&copy, payload);
    struct entry *entry = entry_new((enum entry_kind)kind, copy.data, copy.size);
    entry->index = index;
    entry->term = term;
    return entry;
}

/* A stream must not wait for the announcement of an entry that it has. */
static void note_change(const struct remote_reader *reader, const struct entry *entry)
{
    struct archive_seen *seen = &reader->archive->shards[reader->shard].seen;
    if ((reader->flags & REMOTE_BY_TIME) != 0 && archive_entry_has_changes(entry) &&
        entry_stamp_us(entry) > seen->changed_us)
        seen->changed_us = entry_stamp_us(entry);
}

/* Returns false if the answer is malformed. The entries before the fault are kept. */
static bool read_answer(struct remote_reader *reader, struct bytes answer)
{
    struct fields fields = fields_of(answer);
    uint8_t status = read_u8(&fields);
    reader->shard_count = read_u32(&fields);
    uint64_t passed = read_u64(&fields);
    if (fields.is_short || passed > INT64_MAX || status > REMOTE_ELSEWHERE ||
        reader->shard_count > SHARD_SET_MAX) {
        reader->shard_count = 0;
        return false;
    }
    reader->status = status;
    reader->loaded_size = answer.size;
    for (uint64_t after = reader->after; fields.rest.size > 0;) {
        struct entry *entry = read_entry(reader, &fields, after);
        if (entry == NULL)
            return false;
        archive_push_entry(&reader->entries, entry);
        after = position_of(reader, entry);
        note_change(reader, entry);
    }
    reader->passed = passed > reader->passed ? passed : reader->passed;
    return true;
}

static void take_answer(struct remote_reader *reader)
{
    struct buf answer = rpc_session_take_answer(reader->session);
    uint64_t passed = reader->passed;
    if (!read_answer(reader, buf_bytes(&answer))) {
        rpc_note_malformed(reader->archive->options.rpc, RPC_LOG, reader->node);
        reader->status = REMOTE_ELSEWHERE;
    }
    buf_free(&answer);
    bool has_entries = reader->entries.size > 0;
    if (has_entries || reader->status == REMOTE_END || reader->passed > passed) {
        reader->has_gap = false;
        reader->tried[0] = reader->node;
        reader->tried_count = 1;
    }
    reader->has_gap |= reader->status == REMOTE_GAP;
    /* A follower that is cut off would stay at the end for ever. */
    bool prefers_leader =
        reader->status == REMOTE_END && !has_entries && may_try(reader, leader_of(reader));
    if (reader->status >= REMOTE_GAP || prefers_leader)
        end_session(reader);
}

enum archive_status remote_reader_peek(struct remote_reader *reader, struct entry **entry)
{
    if (reader->entries.size == 0 && reader->session != NULL) {
        if (rpc_session_state(reader->session) == RPC_SESSION_ANSWERED)
            take_answer(reader);
        else if (rpc_session_state(reader->session) == RPC_SESSION_FAILED)
            end_session(reader);
    }
    /* Otherwise a stream could pass the first entries of a child that this node does not know. */
    if (reader->shard_count > reader->archive->options.replicas->shard_count)
        return ARCHIVE_LOADING;
    if (reader->entries.size > 0) {
        *entry = archive_entry_at(&reader->entries, reader->taken);
        return ARCHIVE_OK;
    }
    if (reader->session == NULL)
        return begin_session(reader);
    if (rpc_session_state(reader->session) == RPC_SESSION_IDLE)
        rpc_session_send(reader->session, bytes_of(NULL, 0));
    return reader->status == REMOTE_END ? ARCHIVE_END : ARCHIVE_LOADING;
}

void remote_reader_advance(struct remote_reader *reader)
{
    struct entry *entry = archive_entry_at(&reader->entries, reader->taken++);
    reader->after = position_of(reader, entry);
    entry_release(entry);
    if (reader->taken < archive_entry_count(&reader->entries))
        return;
    buf_clear(&reader->entries);
    reader->taken = reader->loaded_size = 0;
}
