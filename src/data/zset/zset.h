/* Sorted sets: members with scores, in the order of (score, member).
 *
 * In memory, a small sorted set is a sorted pack of member, score pairs. A sorted set above the
 * limits zset-max-listpack-* is a table of elements, whose values are the scores, with an index by
 * rank (data/containers/ranked.h). A sorted set may also be paged (zset_paged.h). If a paged one
 * fails, it seems to have no members, but keeps its count.
 *
 * Rows (fsm/store/FORMAT.md): E 0x00 member -> score:le64       the bits of the double
 *     inline := count:le16 pack                     score := integer | 0xff double:le64 */
#pragma once

#include "data/paged/paged.h"

enum { ZSET_SCRATCH = 24 };

/* One member of a sorted set. `member` points into the sorted set or to `scratch`. It is valid
 * until the sorted set changes. */
struct zset_item {
    struct bytes member;
    double score;
    char scratch[ZSET_SCRATCH];
};

/* Reads the score of a member. Returns false if it is not a member. */
bool zset_score(const struct value *value, struct bytes member, double *score);

/* Adds a member or changes its score. Returns true if the member is new. The score must not be
 * NaN. */
bool zset_put(struct edit *edit, struct bytes member, double score);
bool zset_remove(struct edit *edit, struct bytes member); /* false if it was not a member */

/* Like zset_put, without the search for the member, and O(1) if it becomes the last one of a pack.
 * REQUIRES: the member is new, and the edit has no rows and no changes. */
void zset_add_new(struct edit *edit, struct bytes member, double score);

/* Makes room in an empty sorted set for about `count` members, which the caller will add. */
void zset_reserve(struct edit *edit, uint64_t count);

/* Removes `count` members, beginning with the one at rank `from`. All of them must exist. */
void zset_remove_ranks(struct edit *edit, uint64_t from, uint64_t count);

/* Returns the rank of a member: the number of members before it. The member must exist. */
uint64_t zset_rank(const struct value *value, struct bytes member);

/* A boundary between two neighbouring members, such as a limit of ZRANGEBYSCORE. It is directly
 * before the first member that is not below (score, member), unless is_after is true. */
struct zset_bound {
    double score;
    enum {
        ZSET_BEFORE_ALL,
        ZSET_AT_MEMBER,
        ZSET_AFTER_ALL
    } which;             /* where the boundary is among members with this score */
    struct bytes member; /* for ZSET_AT_MEMBER */
    bool is_after;       /* the boundary is directly after (score, member) */
};

/* Returns the number of members before the bound. */
uint64_t zset_count_before(const struct value *value, const struct zset_bound *bound);

/* An iterator in the order of ranks, forwards or backwards. It is valid until the next change of
 * the sorted set. */
struct zset_walk {
    const struct value *value;
    const void *leaf; /* a leaf of the index; NULL for a pack */
    uint64_t at;      /* index in the leaf, position in the pack, or rank in a paged sorted set */
    uint64_t left;    /* number of members left to return */
    bool is_reverse;
    struct paged_cursor rows; /* only for a paged sorted set */
};

/* Begins an iteration over `count` members, from rank `from` on. All of them must exist. If
 * is_reverse is true, ranks are counted from the highest score, and the iteration moves to lower
 * scores. */
struct zset_walk zset_walk_begin(const struct value *value, uint64_t from, uint64_t count,
                                 bool is_reverse);
/* Reads the next member. Returns false at the end of the iteration. */
bool zset_next(struct zset_walk *walk, struct zset_item *item);

/* Begins an iteration over all members, for a caller that keeps no member after the next step. The
 * iterator can visit a paged sorted set that does not fit into memory. */
struct zset_walk zset_search_begin(const struct value *value);

/* Reads a uniformly random member. The sorted set must not be empty. Returns false only if it is
 * paged and has failed. */
bool zset_sample(const struct value *value, uint64_t random, struct zset_item *item);

/* Performs one step of ZSCAN: calls `visit` for at least `count` members and returns the next
 * cursor, or 0 at the end. A small sorted set is visited completely and in order in one step. */
uint64_t zset_scan(const struct value *value, uint64_t cursor, uint64_t count,
                   void (*visit)(void *context, const struct zset_item *item), void *context);

/* Returns true if the sorted set is a pack, which has the encoding listpack in Redis. */
bool zset_is_packed(const struct value *value);

/* These functions note the pages that zset_put, zset_count_before and zset_remove_ranks will need,
 * for paged_await_expected. zset_expect_removal reads the members. REQUIRES: the value is paged. */
void zset_expect_put(const struct value *value, struct bytes member, double score);
void zset_expect_bound(const struct value *value, const struct zset_bound *bound);
void zset_expect_removal(const struct value *value, uint64_t from, uint64_t count);
