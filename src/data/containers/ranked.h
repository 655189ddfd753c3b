/* The index of a large sorted set. It contains the elements in the order of (score, key) and finds
 * the rank of an element as well as the element at a rank. The index is a B+tree whose inner nodes
 * count the entries below them, so searches, insertions and removals are O(log n). The index
 * contains pointers to the elements, which it does not own, and the score beside each pointer.
 *
 * Scores must not be NaN. Elements with equal scores are ordered by their keys (memcmp). */
#pragma once

#include "data/containers/elements.h"

struct ranked;

struct ranked_entry {
    double score;
    struct element *element;
};

/* A boundary between two neighbouring entries, such as a limit of ZRANGEBYSCORE. It is directly
 * before the first entry that is not below (score, member), unless is_after is true. */
struct ranked_bound {
    double score;
    enum {
        RANKED_BEFORE_ALL,
        RANKED_AT_MEMBER,
        RANKED_AFTER_ALL
    } which;             /* where the boundary is among entries with this score */
    struct bytes member; /* for RANKED_AT_MEMBER */
    bool is_after;       /* the boundary is directly after (score, member) */
};

struct ranked *ranked_new(void);
void ranked_free(struct ranked *ranked); /* does not free elements; NULL is legal */

/* Builds an index from entries in any order. Sorts the array `entries` in place. O(n log n). */
struct ranked *ranked_build(struct ranked_entry *entries, size_t count);

uint64_t ranked_count(const struct ranked *ranked);
size_t ranked_memory(const struct ranked *ranked); /* O(1) */

void ranked_insert(struct ranked *ranked, struct ranked_entry entry); /* the entry must be new */
void ranked_remove(struct ranked *ranked,
                   struct ranked_entry entry); /* the entry must exist (ASSERT) */

/* Returns the number of entries before the bound. */
uint64_t ranked_count_before(const struct ranked *ranked, const struct ranked_bound *bound);

/* A position in the index. It is valid until the next change of the index. */
struct ranked_cursor {
    const struct ranked_leaf *leaf; /* NULL before the first and after the last entry */
    uint32_t at;
};

struct ranked_cursor ranked_at(const struct ranked *ranked, uint64_t rank); /* rank <= count */
struct ranked_entry ranked_get(const struct ranked_cursor *cursor);
void ranked_next(struct ranked_cursor *cursor);
void ranked_prev(struct ranked_cursor *cursor);

void ranked_check(const struct ranked *ranked); /* asserts every invariant; O(n) */
