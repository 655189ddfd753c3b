/* What the files of a recovery share. */
#pragma once

#include "base/codec/rows.h"
#include "fsm/store/meta.h"
#include "ops/repair/recover.h"

/* Returns the directory of a shard. The caller frees it with mem_free. */
char *recover_shard_dir(const char *dir, uint32_t shard);

/* Opens the current database of a shard, and reads its position into *meta, which must be zeroed.
 * Sets *is_converted if the rows have the new cluster id. Returns NULL on failure. */
struct kv *recover_open_rows(const struct recover_options *options, const struct recover_plan *plan,
                             const char *data_dir, uint32_t shard, struct meta *meta,
                             bool *is_converted, struct buf *error);

/* Appends the P rows or the D rows of a database with this `op`. Only puts of D rows have
 * values. */
MUST_USE bool recover_list_rows(struct kv *kv, uint8_t kind, enum row_op op, struct buf *rows,
                                struct buf *error);

/* Fails unless the directory belongs to a member of a cluster that is not memory-only. */
MUST_USE bool recover_read_identity(struct disk *disk, const char *dir, struct identity *out,
                                    struct buf *error);

/* Sets plan->sources, and reads the logs of the other directories. */
MUST_USE bool recover_open_sources(const struct recover_options *options, struct recover_plan *plan,
                                   struct buf *error);

/* Sets `source` and `needs_copy` of the shard. Without a usable copy, the source is the first. */
MUST_USE bool recover_choose_source(const struct recover_options *options,
                                    struct recover_plan *plan, uint32_t shard, struct buf *error);

/* Returns the log of the shard in this directory, or NULL unless it has the position. */
const struct wal_group_state *recover_find_log(const struct recover_source *source, uint32_t shard,
                                               struct wal_position position);

/* Returns an entry of the plan. REQUIRES: the log has this index. */
static inline struct entry *recover_entry(const struct recover_plan *plan, uint32_t shard,
                                          uint64_t index)
{
    const struct wal_group_state *group =
        wal_recovery_group(plan->shards[shard].source->log, shard);
    ASSERT(index > group->base.index && index <= group->base.index + group->entry_count);
    return group->entries[index - group->base.index - 1];
}
