/* Copies the data of a backup to a new data directory, and decides what a restored cluster
 * inherits: keys, tokens of ONCE, users, function libraries, scripts and settings. */
#pragma once

#include "base/codec/row_source.h"
#include "ops/bulkload/bulk_loader.h"
#include "ops/bulkload/layout.h"
#include "raft/group/shard_set.h"

struct backup_restore {
    struct row_source *const *sources; /* one for each shard of the backup */
    uint32_t shard_count;
    uint64_t time_us; /* keys that have expired at this time are left out */
    struct bulk_loader *loader;
    bool changes_slots;       /* The bulk loader has other slot rules than the sources. */
    struct shard_set omitted; /* The keys of these sources are not copied. */
    /* Optional. Called after each key, with the bytes that were copied so far. */
    void (*report_progress)(void *context, uint64_t done_size);
    void *context;
};

/* Returns whether a shard was in the middle of an import from Redis, so that it has only a part of
 * the keys. Such a state must not be restored, because it would look complete. Blocks. */
bool backup_restore_finds_incomplete_import(struct row_source *const *sources,
                                            uint32_t shard_count);

/* Returns the sources of whose keys and tokens the node needs none. Reads only their M rows, and
 * does not use the bulk loader. Blocks. */
struct shard_set backup_restore_find_foreign_shards(const struct backup_restore *restore,
                                                    struct bulk_layout layout);

/* Adds everything to the bulk loader, but does not finish it. Blocks. On false, appends one line to
 * `error`. */
MUST_USE bool backup_restore_copy(const struct backup_restore *restore, struct buf *error);
