/* What recover_plan.c and recover.c share. */
#pragma once

#include "base/codec/rows.h"
#include "fsm/store/meta.h"
#include "ops/repair/recover.h"

/* Returns the directory of a shard. The caller frees it with mem_free. */
char *recover_shard_dir(const char *dir, uint32_t shard);

/* Opens the current database of a shard, and reads its position into *meta, which must be zeroed.
 * Sets *is_converted if the rows have the new cluster id. Returns NULL on failure. */
struct kv *recover_open_rows(const struct recover_options *options, const struct recover_plan *plan,
                             uint32_t shard, struct meta *meta, bool *is_converted,
                             struct buf *error);

/* Appends the P rows or the D rows of a database with this `op`. Only puts of D rows have
 * values. */
MUST_USE bool recover_list_rows(struct kv *kv, uint8_t kind, enum row_op op, struct buf *rows,
                                struct buf *error);

/* Returns an entry of the plan. REQUIRES: the log has this index. */
static inline struct entry *recover_entry(const struct recover_plan *plan, uint32_t shard,
                                          uint64_t index)
{
    const struct wal_group_state *group = wal_recovery_group(plan->log, shard);
    ASSERT(index > group->base.index && index <= group->base.index + group->entry_count);
    return group->entries[index - group->base.index - 1];
}
