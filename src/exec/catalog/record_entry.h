/* The open entry of shard 0, as far as a record write (writer.h) uses it. */
#pragma once

#include "data/keyspace/records.h"

/* Each changed record counts for this size in addition, because it and its row need memory. */
enum { RECORD_OVERHEAD = 512 };

struct record_entry {
    struct records *records;
    uint64_t index, now_us; /* log index and time of the entry */
    size_t size_max;        /* the directive entry-max */
    size_t size;            /* bytes that were added; 0: no record has changed */
};

static inline void record_entry_put(struct record_entry *entry, enum record_kind kind,
                                    struct bytes name, struct bytes data)
{
    records_put(entry->records, entry->index, kind, name, data);
    entry->size += name.size + data.size + RECORD_OVERHEAD;
}

static inline void record_entry_delete(struct record_entry *entry, enum record_kind kind,
                                       struct bytes name)
{
    records_delete(entry->records, entry->index, kind, name);
    entry->size += RECORD_OVERHEAD;
}
