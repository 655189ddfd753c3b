/* What the paged forms of lists, sets, hashes and sorted sets share. Each of these types has one
 * element row for each element. All but lists have the name of the element in the key of its row
 * (value_encode_name, with the prefix 0). */
#pragma once

#include "data/paged/paged.h"

/* Fails the value as damaged if the order does not have `count` rows (L11). O(1). */
void paged_verify_count(struct paged *paged, int order, uint64_t count);

/* Returns a cursor from which paged_step first reads the row with this rank. */
struct paged_cursor paged_begin_walk(struct paged *paged, int order, uint64_t rank, bool is_reverse,
                                     bool is_transient);

static inline bool paged_step(struct paged_cursor *cursor, bool is_reverse, struct paged_row *row)
{
    return is_reverse ? paged_prev(cursor, row) : paged_next(cursor, row);
}

/* Reads the part of the row's value that follows the name. Returns false if there is no element
 * with this name. */
bool paged_get_name(struct paged *paged, struct bytes name, struct bytes *rest);

/* paged_release for an earlier paged_get_name. */
void paged_release_name(struct paged *paged, struct bytes name);

/* Deletes the row of the element with this name. Returns false if there was no such element. */
bool paged_delete_name(struct paged *paged, struct edit *edit, struct bytes name);

/* Notes the page of the element with this name, as paged_expect_key does. If will_change is true,
 * also notes the pages of the rows that are derived from the element now. */
void paged_expect_name(struct paged *paged, struct bytes name, bool will_change);

/* Deletes the element rows with these keys, after loading their pages together. Each key was added
 * to the buffer by paged_collect_key, and must exist. Returns the number of deleted rows. */
void paged_collect_key(struct buf *keys, struct bytes key);
uint64_t paged_delete_collected(struct paged *paged, struct edit *edit, struct bytes keys);
