/* Live entries: for each group and segment, the range of indexes (span) that a restart still needs.
 * A segment can be deleted when no group has a span in it or in an older segment. Segments are
 * deleted from the oldest on, because a record that truncates or resets must not disappear before
 * the entries that it made invalid.
 *
 * A span may be larger than necessary, but it always includes all live entries of the segment. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct wal_span {
    uint64_t segment;
    uint64_t first; /* first <= last */
    uint64_t last;
};

/* The spans of one group, ordered by segment. All zero is valid and empty. */
struct wal_spans {
    struct wal_span *items;
    size_t count;
    size_t capacity;
};

void wal_spans_free(struct wal_spans *spans);

/* Records that the newest segment contains the new entries first .. last. They replace all entries
 * at and above `first`. */
void wal_spans_add(struct wal_spans *spans, uint64_t segment, uint64_t first, uint64_t last);

/* Records that the newest segment contains copies of the entries first .. last, so older segments
 * need not keep them. */
void wal_spans_add_copies(struct wal_spans *spans, uint64_t segment, uint64_t first, uint64_t last);

/* Records that the entries up to `base` are not needed any more. */
void wal_spans_compact(struct wal_spans *spans, uint64_t base);
void wal_spans_clear(struct wal_spans *spans);

/* Returns the oldest segment with a live entry of this group; UINT64_MAX if there is none. */
static inline uint64_t wal_spans_oldest_segment(const struct wal_spans *spans)
{
    return spans->count == 0 ? UINT64_MAX : spans->items[0].segment;
}
