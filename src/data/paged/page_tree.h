/* Changes one B+tree: inserts and removes rows, and splits and merges pages. Private to this
 * folder. The functions write no rows, and make the path invalid. */
#pragma once

#include "data/paged/descent.h"

/* If `moves` is not NULL, the functions append the changes that the directory needs to it, in the
 * format of base/codec/rows.h: the key is the id of a leaf, and the value is its first key. */

/* Finds the position of a key for page_tree_put or page_tree_remove, also in an empty tree. Returns
 * false if the command has failed. */
MUST_USE bool page_tree_find(struct paged *paged, int order, struct bytes key,
                             struct descent *path);

/* Inserts or replaces the row at the position. Causes no fault. */
void page_tree_put(struct paged *paged, struct descent *path, struct paged_row row,
                   struct buf *moves);

/* Removes the row at the position. A merge may cause a fault, which may fail the command. */
void page_tree_remove(struct paged *paged, struct descent *path, struct buf *moves);
