/* Only the leader of a shard evicts keys, but after READONLY its replicas answer reads. So a home
 * sends the leader a sample of the keys that it has read from its replica, and the leader counts
 * them as used. The sample has the first reads of each interval, so a key that is read often is
 * likely to be in it. A lost sample is not sent again.
 *
 *   sample := (database:le32 size:le16 key{size})* */
#pragma once

#include "base/assert.h"
#include "base/buf.h"

enum {
    READ_SAMPLE_EVERY_US = 100 * 1000,
    READ_SAMPLE_SIZE_MAX = 16 << 10, /* bytes for one shard and interval: about 700 keys */
    /* A leader keeps at most this many bytes for a shard that is busy, and drops further samples.
     */
    READ_SAMPLES_KEPT_MAX = 256 << 10,
};

/* Adds the key if the sample has room for it. */
void read_sample_add(struct buf *sample, uint32_t database, struct bytes key);

/* Removes the first key from *rest. Returns false at the end, or if the bytes are invalid (L11). */
MUST_USE bool read_sample_next(struct bytes *rest, uint32_t *database, struct bytes *key);

bool read_sample_is_valid(struct bytes sample);
