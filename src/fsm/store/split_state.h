/* The rows `M slots` and `M split` (base/codec/split_rows.h) as a store has applied them. They are
 * in memory, because each read of a range depends on them. */
#pragma once

#include "fsm/store/own_slots.h"
#include "fsm/store/store.h"

struct split_state {
    uint32_t shard;
    struct own_slots own;
    struct buf slots;   /* the value of `M slots`; empty: the row does not exist */
    struct buf pending; /* the same for `M split` */
    /* The values of `M slots` that the entries of the active row buffer have replaced, for views at
     * an earlier time: (index:le64 size:le32 value)*, with the index of the replacing entry. */
    struct buf replaced;
};

/* Returns the state of a shard that has neither row. */
struct split_state split_state_of(uint32_t shard, uint32_t shared_ksid);
void split_state_clear(struct split_state *state); /* frees the memory, and forgets both rows */

/* Reads both rows into a state that has neither. Returns STORE_DAMAGED if a row is invalid. After
 * an error, the state is unchanged. Blocks. */
MUST_USE enum store_err split_state_read(struct split_state *state, struct kv *kv, const char *path,
                                         struct buf *error);

static inline bool split_state_has_key(struct bytes key)
{
    return bytes_equal(key, SPLIT_SLOTS_KEY) || bytes_equal(key, SPLIT_PENDING_KEY);
}

/* Returns true for a put that split_state_read would report as damage. Such a row must be ignored
 * (L6). Any thread may call this. */
bool split_state_refuses_row(const struct row *row, uint32_t shard);

/* Applies the changes of both rows. O(rows of the entry). */
void split_state_apply(struct split_state *state, const struct entry *entry);

/* Returns the own slots at this index. REQUIRES: no later entry is frozen or flushed. */
struct own_slots split_state_slots_at(const struct split_state *state, uint64_t index);
