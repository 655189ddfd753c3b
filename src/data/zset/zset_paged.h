/* A sorted set with VALUE_FORM_PAGED. Only zset.c uses this header. The functions are those of
 * zset.h and struct type. Each member has a row in a second order, by score:
 *
 *     score:be64 member                   -> [0x01]      a member of up to 1,024 bytes
 *     score:be64 prefix:1024 element:18   -> [0x01]      a longer one; element: the key of its row
 *
 * The bits of the score are changed so that they sort like the numbers. The scores 0 and -0 are
 * equal, so both have the key of 0, and -0 has the value 0x01.
 *
 * Long members with the same score and prefix are called *ties*. As a group they have their correct
 * place in the order, but among themselves they are sorted by their digests. A command that reaches
 * a tie loads its whole group, and sorts it. */
#pragma once

#include "data/zset/zset.h"

extern const struct paged_type zset_paged_type;

void zset_paged_free(struct value *value);
size_t zset_paged_memory(const struct value *value);
struct value *zset_paged_copy(const struct value *value);
void zset_paged_check(const struct value *value);

bool zset_paged_score(const struct value *value, struct bytes member, double *score);
uint64_t zset_paged_count_before(const struct value *value, const struct zset_bound *bound);
struct paged_cursor zset_paged_begin_walk(const struct value *value, uint64_t rank, bool is_reverse,
                                          bool is_transient);
bool zset_paged_next(struct zset_walk *walk, struct zset_item *item);
bool zset_paged_sample(const struct value *value, uint64_t random, struct zset_item *item);
uint64_t zset_paged_scan(const struct value *value, uint64_t cursor, uint64_t count,
                         void (*visit)(void *context, const struct zset_item *item), void *context);

bool zset_paged_put(struct edit *edit, struct bytes member, double score);
bool zset_paged_remove(struct edit *edit, struct bytes member);
void zset_paged_remove_ranks(struct edit *edit, uint64_t from, uint64_t count);
