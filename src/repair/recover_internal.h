/* What recover_plan.c and recover.c share. */
#pragma once

#include "repair/recover.h"
#include "store/meta.h"

/* Returns the directory of a shard. The caller frees it with mem_free. */
char *recover_shard_dir(const char *dir, uint32_t shard);

/* Opens the current database of a shard, and reads its position into *meta, which must be zeroed.
 * Sets *is_converted if the rows have the new cluster id. Returns NULL on failure. */
struct kv *recover_open_rows(const struct recover_options *options, const struct recover_plan *plan,
                             uint32_t shard, struct meta *meta, bool *is_converted,
                             struct buf *error);

/* Returns an entry of the plan. REQUIRES: index is above the applied index, and at most the last
 * one. */
static inline struct entry *recover_entry(const struct recover_plan *plan, uint32_t shard,
                                          uint64_t index)
{
    const struct wal_group_state *group = &plan->log->groups[shard];
    ASSERT(index > group->base.index && index <= group->base.index + group->entry_count);
    return group->entries[index - group->base.index - 1];
}
