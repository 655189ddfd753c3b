/* The rows with which a shard, the *parent*, gives its upper slots to a new shard, the *child*
 * (fsm/store/FORMAT.md). The *split entry* is the log entry of the parent that puts both rows.
 *
 *   M slots -> (first:le16 last:le16){shards}     the slots of each shard, by its id
 *   M split -> index:le64 term:le64 child:le32 rows     rows: the N rows of the child
 *
 * Splits happen one after the other, and each adds one shard. So the number of shards is also the
 * version of the table. A shard without the row `M slots` has the slots of its first start. */
#pragma once

#include "base/codec/rows.h"
#include "base/codec/slot.h"

#define SPLIT_SLOTS_KEY   BYTES_LITERAL("Mslots")
#define SPLIT_PENDING_KEY BYTES_LITERAL("Msplit")

enum { SLOT_TABLE_SHARDS_MAX = 1024 };

struct slot_range {
    uint16_t first, last;
};

static inline bool slot_range_has(struct slot_range range, uint16_t slot)
{
    return slot >= range.first && slot <= range.last;
}

/* Each slot is in exactly one range. The ranges need not be in the order of the shards. */
struct slot_table {
    uint32_t shard_count;
    struct slot_range ranges[SLOT_TABLE_SHARDS_MAX];
};

void slot_table_append(struct buf *out, const struct slot_table *table);
/* Returns false unless the ranges have each slot once (L11). O(shards + slots). */
MUST_USE bool slot_table_decode(struct bytes value, struct slot_table *out);

/* The value of `M split`. The parent has this row until a majority of the child has its rows. */
struct pending_split {
    uint64_t index; /* of the split entry */
    uint32_t child;
    struct bytes child_rows; /* puts of N rows; borrowed */
    uint64_t term;           /* of the split entry */
};

void pending_split_append(struct buf *out, const struct pending_split *split);
/* Returns false if the value is invalid (L11). */
MUST_USE bool pending_split_decode(struct bytes value, struct pending_split *out);

/* Returns whether these are the rows of a split entry, whose first row is the put of `M split`.
 * Only a C row may precede it. O(1). */
bool rows_are_split(struct bytes rows);
