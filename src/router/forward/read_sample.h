/* Only the leader of a shard evicts keys, but after READONLY its replicas answer reads. So an
 * origin sends the leader a sample of the keys that it has read from its replica, and the leader
 * counts them as used. The sample has the first reads of each interval, so a key that is read often
 * is likely to be in it. A lost sample is not sent again.
 *
 *   sample := (database:le32 size:le16 key{size})*
 *
 * In the other direction, and in the file that a node keeps for its next start, each key also has
 * its last use (exec/warm/README.md). The bit 0 of `flags` is has_value; other bits are ignored.
 *
 *   uses := (idle:le32 counter:u8 flags:u8 database:le32 size:le16 key{size})* */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    READ_SAMPLE_EVERY_US = 100 * 1000,
    READ_SAMPLE_SIZE_MAX = 16 << 10, /* bytes for one shard and interval: about 700 keys */
    /* A leader keeps at most this many bytes for a shard that is busy, and drops further
     * samples. */
    READ_SAMPLES_KEPT_MAX = 256 << 10,

    KEY_USES_SIZE_MAX = 256 << 10, /* bytes of one list of uses */
    KEY_USE_KEY_MAX = 1024,        /* longer keys are not listed */
    KEY_USE_HEAD_SIZE = 4 + 1 + 1 + 4 + 2,
};

/* Adds the key if the sample has room for it. */
void read_sample_add(struct buf *sample, uint32_t database, struct bytes key);

/* Removes the first key from *rest. Returns false at the end, or if the bytes are invalid (L11). */
MUST_USE bool read_sample_next(struct bytes *rest, uint32_t *database, struct bytes *key);

bool read_sample_is_valid(struct bytes sample);

struct key_use {
    uint32_t database;
    struct bytes key;
    uint32_t idle;   /* time since the last use, in units of 2^16 µs */
    uint8_t counter; /* of the uses, at the last one (data/keyspace/use.h) */
    bool has_value;  /* false: only the head of the value was needed */
};

/* Like read_sample_add and read_sample_next, for a list of uses. */
void key_use_add(struct buf *uses, const struct key_use *use);
MUST_USE bool key_use_next(struct bytes *rest, struct key_use *use);
