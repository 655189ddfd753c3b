/* The element rows of a sorted set (zset.h), and the descriptions of their changes. Only
 * data/zset/ uses this header. */
#pragma once

#include "data/zset/zset.h"

enum { ZSET_SCORE_SIZE = 8 };

static inline uint64_t zset_score_to_bits(double score)
{
    uint64_t bits;
    memcpy(&bits, &score, sizeof(bits));
    return bits;
}

static inline double zset_score_from_bits(uint64_t bits)
{
    double score;
    memcpy(&score, &bits, sizeof(score));
    return score;
}

/* Replaces the content of the buffers by the row of a member. */
void zset_encode_row(struct bytes member, double score, struct buf *element, struct buf *row_value);

/* Returns false if the row is damaged (L11). *item points into the row. */
MUST_USE bool zset_decode_row(struct bytes element, struct bytes row_value, struct zset_item *item);

/* Implements type.apply_row. */
MUST_USE bool zset_apply_row(struct edit *edit, struct bytes element,
                             const struct bytes *row_value);

/* These functions put or delete the row of a member, if the sorted set has element rows. */
void zset_put_row(struct edit *edit, struct bytes member, double score);
void zset_delete_row(struct edit *edit, struct bytes member);

/* These functions describe a change before it is made, if the edit describes its changes. */
void zset_describe_put(struct edit *edit, struct bytes member, double score);
void zset_describe_removal(struct edit *edit, struct bytes member);
