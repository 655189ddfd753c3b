/* The row buffer has the rows of applied entries that are not in LevelDB yet. It is an ordered map
 * whose keys and values point into the log entries, and it holds a reference to each of these
 * entries. A newer row replaces an older one of the same key.
 *
 * The tree that orders the rows is the index. It may be built late, at the first lookup: a database
 * in memory receives most rows before anybody has looked for them.
 *
 * Only the event loop thread uses the reference count. Each read in progress holds a reference, so
 * the rows that it refers to outlive the flush. The event loop fills the buffer; once it is frozen,
 * any thread may read its entries, and the result of row_buffer_index. */
#pragma once

#include "base/codec/entry.h"
#include "base/codec/rows.h"
#include "base/util/list.h"
#include "base/util/tree.h"

struct row_buffer {
    struct list node; /* in the list of retired buffers */
    uint32_t refs;
    uint32_t shard;       /* a row `M slots` without this shard is ignored */
    struct tree *rows;    /* see row_buffer_index */
    size_t indexed_count; /* the first entries, whose rows are in this tree */
    struct entry **entries;
    size_t entry_count;
    size_t entry_capacity;
    uint64_t last_index; /* of the newest entry */
    size_t payload_size; /* payload bytes of the entries */
    /* Number of rows in the entries. Replaced rows are included, because a restart would read them
     * as well. */
    size_t row_count;
    size_t key_row_count; /* how many of these are K rows */
    size_t growth;        /* bytes of the large K rows of new keys */
    bool names_garbage;   /* the buffer has a new G row, which names rows to sweep */
    /* The earliest time of the T rows since store_take_new_expiry_ms; at first 0. A flush passes it
     * on to the next active buffer. */
    uint64_t new_expiry_ms;
};

struct row_buffer *row_buffer_new(uint32_t shard); /* returns an empty buffer with one reference */

/* The rows that row_buffer_collect_rows has found in an entry. */
struct row_counts {
    size_t rows; /* replaced and ignored rows are included */
    size_t key_rows;
    size_t growth;
    size_t ignored;      /* rows that only the store may write, and invalid rows of a split */
    bool has_split_rows; /* The entry changes `M slots` or `M split`. */
    bool names_garbage;
    bool deletes_data;  /* The entry deletes a K row or an E row. */
    uint64_t expiry_ms; /* the earliest time of a new T row; 0: there is none */
};

/* Adds the rows of an entry of kind ROWS and retains the entry. If the buffer then has at most
 * unindexed_max rows, they may be left to row_buffer_index. */
struct row_counts row_buffer_add(struct row_buffer *buffer, struct entry *entry,
                                 size_t unindexed_max);

static inline bool row_buffer_is_indexed(const struct row_buffer *buffer)
{
    return buffer->indexed_count == buffer->entry_count;
}

/* Returns all rows by key; the flag of an item marks a deleted row. Only for the event loop. */
const struct tree *row_buffer_index(struct row_buffer *buffer);

/* Returns whether a row of an entry belongs to the store. Others are only for readers of the log,
 * or are ignored. */
bool row_buffer_takes_row(const struct row *row, uint32_t shard);

/* row_buffer_add consists of these two steps. Any thread may call the first one, which adds the
 * rows of the entry to a tree that no other thread uses; NULL: it only counts them. The second one,
 * on the event loop, replaces the tree of the buffer, and retains the entry. The new tree must also
 * contain all rows of the old one. */
void row_buffer_collect_rows(struct tree *tree, const struct entry *entry, uint32_t shard,
                             struct row_counts *counts);
void row_buffer_replace_rows(struct row_buffer *buffer, struct tree *rows, struct entry *entry,
                             const struct row_counts *counts);

/* Releases up to entry_max entries, and not many more than 4 MiB. Returns true, and frees the
 * buffer, when no entry is left. This spreads the release of a quarter of a million entries over
 * several turns. REQUIRES: no references are left. */
bool row_buffer_free_some(struct row_buffer *buffer, size_t entry_max);

size_t row_buffer_memory(const struct row_buffer *buffer);
