/* A batch that is not on disk yet. Its records are in one buffer. The payloads of large entries are
 * not copied there: they are written directly from the entries. The loop fills a batch; the WAL
 * thread borrows it while it writes. */
#pragma once

#include "raft/wal/format.h"

/* Payloads up to this size are copied into the buffer. That is cheaper than a separate part of the
 * write, and the entry need not be kept. */
enum { WAL_COPY_SIZE_MAX = 512 };

/* A payload that is written between bytes[at - 1] and bytes[at]. */
struct wal_part {
    size_t at;
    struct entry *entry; /* the batch holds a reference */
};

/* The effect of the batch on the live entries of one group (live.h). Consecutive records of one
 * kind are merged. */
struct wal_effect {
    enum wal_record_kind kind; /* ENTRY, COPY, or RESET */
    uint32_t group;
    uint64_t first;
    uint64_t last;
};

struct wal_batch {
    struct buf bytes;     /* header and records, without the payloads in `parts` */
    struct buf parts;     /* array of struct wal_part */
    struct buf effects;   /* array of struct wal_effect */
    uint64_t parts_size;  /* total payload size of `parts` */
    uint64_t entry_count; /* number of entries, including copies */
    bool must_sync;       /* the batch is synced in every sync mode */
    bool closed;          /* the batch is padded, and no record can be added any more */
};

void wal_batch_init(struct wal_batch *batch);
void wal_batch_fini(struct wal_batch *batch);
/* Removes all records, so that the batch can be used again. Frees only large buffers. */
void wal_batch_clear(struct wal_batch *batch);
bool wal_batch_is_empty(const struct wal_batch *batch);

void wal_batch_add_entry(struct wal_batch *batch, uint32_t group, struct entry *entry, bool copy);
void wal_batch_add_record(struct wal_batch *batch, const struct wal_record *record);

/* Pads the batch to a multiple of WAL_ALIGN. Closing it again has no effect. */
void wal_batch_close(struct wal_batch *batch);

/* Returns the size of the batch on disk. It includes the padding once the batch is closed. */
static inline uint64_t wal_batch_size(const struct wal_batch *batch)
{
    return batch->bytes.size + batch->parts_size;
}

static inline size_t wal_batch_part_count(const struct wal_batch *batch)
{
    return batch->parts.size / sizeof(struct wal_part);
}

static inline const struct wal_part *wal_batch_part(const struct wal_batch *batch, size_t at)
{
    ASSERT(at < wal_batch_part_count(batch));
    return (const struct wal_part *)(const void *)batch->parts.data + at;
}

static inline size_t wal_batch_effect_count(const struct wal_batch *batch)
{
    return batch->effects.size / sizeof(struct wal_effect);
}

static inline struct wal_effect *wal_batch_effect(const struct wal_batch *batch, size_t at)
{
    ASSERT(at < wal_batch_effect_count(batch));
    return (struct wal_effect *)(void *)batch->effects.data + at;
}
