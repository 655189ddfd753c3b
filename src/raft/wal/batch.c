/* Builds a batch in memory. The header is zero until writer.c fills it in, because the segment, the
 * number and the offset are determined when the batch is written. */
#include "raft/wal/batch.h"

/* Buffers that are larger than this are freed when the batch is cleared. */
enum { KEPT_CAPACITY_MAX = 4 << 20 };

void wal_batch_init(struct wal_batch *batch)
{
    *batch = (struct wal_batch){0};
    memset(buf_extend(&batch->bytes, WAL_HEADER_SIZE), 0, WAL_HEADER_SIZE);
}

static void release_entries(struct wal_batch *batch)
{
    for (size_t i = 0; i < wal_batch_part_count(batch); i++)
        entry_release(wal_batch_part(batch, i)->entry);
}

void wal_batch_fini(struct wal_batch *batch)
{
    release_entries(batch);
    buf_free(&batch->bytes);
    buf_free(&batch->parts);
    buf_free(&batch->effects);
}

/* Removes all records from a batch. The two batches of a log are used again and again, so they keep
 * their buffers. Only buffers that have grown beyond KEPT_CAPACITY_MAX are freed. */
void wal_batch_clear(struct wal_batch *batch)
{
    ASSERT(batch->bytes.size >= WAL_HEADER_SIZE);
    if (batch->bytes.capacity + batch->parts.capacity + batch->effects.capacity >
        KEPT_CAPACITY_MAX) {
        wal_batch_fini(batch);
        wal_batch_init(batch);
        return;
    }
    release_entries(batch);
    struct wal_batch empty = {batch->bytes, batch->parts, batch->effects, 0, 0, false, false};
    buf_clear(&empty.bytes);
    buf_clear(&empty.parts);
    buf_clear(&empty.effects);
    *batch = empty;
    memset(buf_extend(&batch->bytes, WAL_HEADER_SIZE), 0, WAL_HEADER_SIZE);
}

bool wal_batch_is_empty(const struct wal_batch *batch)
{
    return batch->bytes.size == WAL_HEADER_SIZE;
}

/* Records the effect of a record on the live entries. Entries arrive in the order of their indexes,
 * so usually only the last effect has to grow. */
static void add_effect(struct wal_batch *batch, enum wal_record_kind kind, uint32_t group,
                       uint64_t index)
{
    ASSERT(!batch->closed);
    size_t count = wal_batch_effect_count(batch);
    struct wal_effect *last = count == 0 ? NULL : wal_batch_effect(batch, count - 1);
    if (last != NULL && last->kind == kind && last->group == group && last->last + 1 == index) {
        last->last = index;
        return;
    }
    struct wal_effect effect = {kind, group, index, index};
    buf_append(&batch->effects, bytes_of(&effect, sizeof(effect)));
}

/* Adds a log entry, as a COPY record if `copy` is true (FORMAT.md). A large payload stays in the
 * entry: the batch holds a reference, and the writer passes the payload to pwritev as a part of its
 * own. MEMBERS entries are synced in every mode, because a lost change of members could leave two
 * disjoint quorums. */
void wal_batch_add_entry(struct wal_batch *batch, uint32_t group, struct entry *entry, bool copy)
{
    ASSERT(!batch->closed);
    /* The next start refuses a log with other indexes or sizes (format.c). */
    ASSERT(entry->index > 0);
    ASSERT(entry->size <= WAL_ENTRY_SIZE_MAX);
    struct wal_record record = {
        .kind = copy ? WAL_RECORD_COPY : WAL_RECORD_ENTRY,
        .entry_kind = entry->kind,
        .group = group,
        .index = entry->index,
        .term = entry->term,
    };
    wal_append_record(&batch->bytes, &record, entry->size);
    if (entry->size <= WAL_COPY_SIZE_MAX) {
        buf_append(&batch->bytes, bytes_of(entry->payload, entry->size));
    } else {
        struct wal_part part = {batch->bytes.size, entry_retain(entry)};
        buf_append(&batch->parts, bytes_of(&part, sizeof(part)));
        batch->parts_size += entry->size;
    }
    batch->entry_count++;
    /* The no-op of a new leader commits the entries before it, and outranks those that the leader
     * lacks (Raft paper, 5.4.2). If it were lost, an election could undo either. */
    batch->must_sync = batch->must_sync || entry->kind != ENTRY_ROWS;
    add_effect(batch, record.kind, group, entry->index);
}

void wal_batch_add_record(struct wal_batch *batch, const struct wal_record *record)
{
    ASSERT(!batch->closed);
    ASSERT(record->kind != WAL_RECORD_ENTRY && record->kind != WAL_RECORD_COPY);
    ASSERT(record->payload.size <= WAL_MEMBERS_SIZE_MAX);
    wal_append_record(&batch->bytes, record, record->payload.size);
    buf_append(&batch->bytes, record->payload);
    /* Other nodes rely on these records (a vote, for example), so they are synced in every mode. */
    batch->must_sync = true;
    if (record->kind == WAL_RECORD_RESET)
        add_effect(batch, record->kind, record->group, record->index);
}

/* Pads a batch, after which no record can be added. The padding keeps every batch at a multiple of
 * WAL_ALIGN, so that a search for valid batches after a damaged one has few offsets to try. */
void wal_batch_close(struct wal_batch *batch)
{
    uint64_t size = wal_batch_size(batch);
    size_t padding = (size_t)(wal_round_up(size, WAL_ALIGN) - size);
    if (padding > 0)
        memset(buf_extend(&batch->bytes, padding), 0, padding);
    ASSERT(wal_batch_size(batch) % WAL_ALIGN == 0);
    batch->closed = true;
}
