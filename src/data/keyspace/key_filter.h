/* The key filter of one keyspace answers whether a key "certainly does not exist" or "may exist" in
 * the applied rows. It does not read the rows.
 *
 * The answers come from the filter `complete`, which contains exactly the hashes of the keyspace's
 * K rows: each applied entry adds the keys that it creates (ROW_PUT_NEW) and removes those that it
 * deletes. Entries that are not applied change nothing here, so nothing has to be undone when
 * leadership is lost.
 *
 * After a restart and after an install the K rows exist, but the filter does not. A scan then reads
 * the rows in key order, slice by slice, into the filter `building`, while entries are applied:
 *
 *      K rows:            | in the filter | slice that is being read | not read yet |
 *                                         ^ position
 *      an applied change: | made at once  | recorded, and made when  | dropped      |
 *                                         | the slice has been added |
 *
 * A slice shows the rows as of the beginning of its read, and its end is known only afterwards. So
 * every change at or after the position is recorded during a read. Afterwards the changes within
 * the slice are made and the others are dropped, because later slices will include them.
 *
 * The same scan replaces a filter that has become far too large after many deletions, or that still
 * has the keys which a split has given away. The old filter answers until then.
 *
 * Any key may be in a damaged block. So the scan leaves a *gap* where it cannot read the rows, and
 * every key in a gap may exist. */
#pragma once

#include "base/codec/rows.h"
#include "base/util/buf.h"
#include "data/keyspace/filter.h"

/* Maximum bytes of recorded changes. If there are more, the slice is read again. */
enum { KEY_FILTER_NOTES_SIZE_MAX = 8 << 20 };

enum { KEY_FILTER_GAPS_MAX = 16 }; /* Further damage makes the last gap larger. */

struct key_filter_gap {
    uint64_t from, to; /* the orders from `from` to `to` - 1 */
};

struct key_filter {
    struct filter *complete; /* NULL: every key may exist */
    struct filter *building; /* NULL: no scan is in progress */
    struct buf position;     /* a row key; `building` has the hashes of all K rows before it */
    struct buf notes;        /* changes that were recorded during a read, as rows without values */
    struct buf gaps;         /* struct key_filter_gap */
    bool is_reading;         /* the caller is reading the K rows of a slice */
    bool has_foreign_keys;   /* `complete` also has hashes of keys of another shard */
    /* No scan can complete: too many hashes collide, or the rows needed for a size are damaged. */
    bool is_given_up;
};

void key_filter_init(struct key_filter *keys); /* creates the filter of a keyspace without K rows */
void key_filter_fini(struct key_filter *keys);

/* Drops the filter, because the keyspace has K rows that the filter lacks. A scan is needed
 * afterwards. REQUIRES: no scan is in progress. */
void key_filter_reset(struct key_filter *keys);

/* Takes the complete filter of a keyspace that had further keys, if there is one. REQUIRES: `keys`
 * was just reset. */
void key_filter_inherit(struct key_filter *keys, struct key_filter *from);

uint64_t key_filter_memory(const struct key_filter *keys); /* bytes */

/* False if the key certainly does not exist. order: slot << 48 | hash48, as in cache.h. */
bool key_filter_may_have(const struct key_filter *keys, uint64_t order);
void key_filter_prefetch(const struct key_filter *keys, uint64_t order); /* see filter_prefetch */

/* Updates the filter for an applied row that creates or deletes a key (ROW_PUT_NEW, ROW_DELETE). */
void key_filter_apply_row(struct key_filter *keys, const struct row *row, uint64_t order);

/* ---- the scan; one slice at a time ---- */

bool key_filter_needs_scan(const struct key_filter *keys);

/* Begins a slice, and appends the row key at which it begins to `from`. The caller then reads the
 * rows as of the current applied index. key_count: approximate number of keys in the keyspace. */
void key_filter_begin_scan_slice(struct key_filter *keys, uint32_t ksid, uint64_t key_count,
                                 struct buf *from);

/* Ends a slice. `rows` are the K rows that the caller has read, and `next` is the key of the row
 * after them. `next` is empty at the end of the keyspace. Returns a filter that was replaced, which
 * the caller frees, or NULL. */
struct filter *key_filter_end_scan_slice(struct key_filter *keys, struct bytes rows,
                                         struct bytes next);

/* Cancels a slice that could not be read. The next slice begins at the same key. */
void key_filter_cancel_scan_slice(struct key_filter *keys);
/* Ends a slice that is damaged. Records the gap, which begins at the slice. The scan continues at
 * `next`, the row key at the end of the gap; empty: the gap ends with the keyspace. Returns like
 * key_filter_end_scan_slice. */
struct filter *key_filter_skip_scan_slice(struct key_filter *keys, struct key_filter_gap gap,
                                          struct bytes next);
