/* Reads the keys of a database in slices, in the order of their K rows. A slice combines the rows
 * of LevelDB and of the row buffer with the changes in memory that are not applied yet. */
#pragma once

#include "exec/task/walk.h"

struct walked_key {
    uint64_t order;
    struct bytes key; /* points into the slice */
    uint8_t type;
    int64_t expire_ms; /* time of expiry; 0: the key does not expire */
};

static inline bool walked_key_is_alive(const struct walked_key *key, int64_t now_ms)
{
    return key->expire_ms == 0 || key->expire_ms > now_ms;
}

struct key_slice {
    struct walked_key *keys;
    size_t count;
    bool is_complete; /* The slice ends at the last key of the shard. */
    uint64_t next;    /* if not complete: the order number at which the next slice starts */
    struct walk_rows rows;
    struct buf names; /* names of the keys whose changes are not applied yet */
};

/* Reads about keys_max keys of the database, starting at the order number `from`. The keys are
 * sorted by their order number. Suspends the task meanwhile. The reply of the task then waits for
 * all changes that the shard had at that moment. Returns false and an empty slice if the rows could
 * not be read or if the leadership of the shard was lost meanwhile. */
MUST_USE bool key_slice_read(struct task *task, struct exec_shard *es, int database, uint64_t from,
                             size_t keys_max, struct key_slice *slice);
void key_slice_free(struct key_slice *slice);

/* Replies with the reason why key_slice_read has failed for this shard. */
void key_slice_reply_error(struct call *c, const struct exec_shard *es);
