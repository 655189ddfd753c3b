/* Reads the ROWS entries of all shards in the order of their stamps. Every node returns the same
 * sequence from the same position. An entry is returned only when no shard can get an earlier one;
 * if an idle shard delays an entry with changes, the stream requests a newer watermark.
 *
 * The caller keeps the stream on by archive_use. All functions run on the event loop thread. */
#pragma once

#include "ops/archive/reader.h"

struct archive_item {
    uint32_t shard;
    struct entry *entry; /* of kind ROWS; it may have no changes */
};

/* The entries with one stamp: at most one of each shard, in the order of the shards. */
struct archive_step {
    uint64_t time_us;
    const struct archive_item *items;
    uint32_t count; /* at least 1 */
};

struct archive_stream;

/* The first step is the first one after the position after_us, which may be ahead of this node. */
struct archive_stream *archive_stream_new(struct archive *archive, uint64_t after_us);
void archive_stream_free(struct archive_stream *stream); /* before archive_close; NULL is legal */

/* Sets *step to the next step, and moves past it. The step and its entries are borrowed until the
 * next call, also across turns. No entry is ever skipped: see enum archive_status. O(shards). */
MUST_USE enum archive_status archive_stream_next(struct archive_stream *stream,
                                                 struct archive_step *step);

/* Returns the position after the steps that were returned: the time of the last one, or after_us.
 * A new stream from this position continues this one. */
uint64_t archive_stream_position(const struct archive_stream *stream);

/* After ARCHIVE_LOADING or ARCHIVE_END: returns whether this node has applied further changes, for
 * which the stream waits until a file is read, a watermark has moved, or a shard is readable. */
bool archive_stream_is_delayed(const struct archive_stream *stream);

/* Like archive_stream_free, for a caller that may soon continue at the same position. For some
 * seconds, archive_stream_new then need not search the position in the files.
 */
void archive_stream_park(struct archive_stream *stream);
