/* Ranges of sorted sets: parsing them and converting them to ranks. */
#pragma once

#include "commands/core/call.h"
#include "data/zset/zset.h"

enum zset_range_kind { ZSET_BY_RANK, ZSET_BY_SCORE, ZSET_BY_LEX };

struct zset_range {
    enum zset_range_kind kind;
    int64_t start, stop; /* for ZSET_BY_RANK; negative ranks count from the end */
    double min, max;
    bool min_excluded, max_excluded;
    struct bytes lex_min, lex_max; /* without the first byte, "[" or "(" */
    /* -1 for "-" and 1 for "+". If 0, lex_min or lex_max is the end of the range. */
    int lex_min_end, lex_max_end;
};

/* Parses the two ends of a range. If one is invalid, replies an error and returns false. */
bool zset_range_parse(struct call *c, enum zset_range_kind kind, int min_at, int max_at,
                      struct zset_range *range);

/* Finds the members in the range. *from becomes the rank of the first one; returns their number. If
 * is_reverse is true, ranks count from the highest score, as in zset_walk_begin. */
uint64_t zset_range_find_ranks(const struct value *zset, const struct zset_range *range,
                               bool is_reverse, uint64_t *from);

/* Applies the option LIMIT to `count` members from rank *from on. Updates *from and returns the
 * remaining number of members. */
uint64_t zset_range_apply_limit(uint64_t count, int64_t offset, int64_t limit, uint64_t *from);

/* These functions load pages in advance, like collection_load_names. zset_load_removal is for
 * zset_remove_and_end_edit. zset_load_puts is for giving these scores to the members that are the
 * arguments first, first + step, … up to the last one; the key is argument 1. */
void zset_load_removal(struct call *c, struct bytes key, uint64_t from, uint64_t count);
void zset_load_puts(struct call *c, int first, int step, const double *scores);

/* Removes `count` members from rank `from` on, and ends the edit. `count` may be 0. */
void zset_remove_and_end_edit(struct call *c, struct bytes key, struct edit *edit, uint64_t from,
                              uint64_t count);

/* Replies one member, optionally with its score. In RESP3, a member and its score are an array of
 * two. */
void zset_reply_item(struct call *c, const struct zset_item *item, bool with_scores);
void zset_reply_begin(struct call *c, uint64_t count, bool with_scores);
