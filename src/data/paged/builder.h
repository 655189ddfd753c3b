/* Makes the page index of a value that has only element rows, from slices of rows, with a few
 * kilobytes of memory. All slices must show one state of the value. Any thread may use a builder.
 *
 * There is one *pass* for each order. The first pass reads the element rows, and also writes the
 * rows of the derived orders, unsorted. Each further pass reads the rows of one derived order,
 * which the store has sorted. So all rows of the first pass must be applied before the second
 * begins.
 *
 *     while (paged_builder_range(builder, &from, &to)) {
 *         for each slice of [from, to): paged_builder_add(builder, slice, &out), and log `out`
 *         paged_builder_end_pass(builder, &out), log `out`, and wait until it is applied
 *     }
 *     paged = paged_builder_finish(builder); */
#pragma once

#include "data/paged/pager.h"

struct paged_builder;

/* No rows may exist under index_id. All rows that the builder appends are E rows with this id. */
struct paged_builder *paged_builder_new(const struct paged_type *type, uint64_t object_id,
                                        uint64_t index_id, struct page_limits limits);
void paged_builder_free(struct paged_builder *builder); /* NULL is legal */

/* Returns the row keys [from, to) of the current pass, which are valid until it ends. Returns false
 * after the last pass. The ranges of the derived orders ascend. */
bool paged_builder_range(const struct paged_builder *builder, struct bytes *from, struct bytes *to);

/* Adds the next rows of the pass, which are puts in key order (base/codec/rows.h), and appends rows
 * of the index to `out`. Both functions return false if rows are damaged (L11); the builder can
 * then only be freed. */
MUST_USE bool paged_builder_add(struct paged_builder *builder, struct bytes rows, struct buf *out);
MUST_USE bool paged_builder_end_pass(struct paged_builder *builder, struct buf *out);

/* Frees the builder after its last pass, and returns the value as paged_decode does. */
struct paged *paged_builder_finish(struct paged_builder *builder);

/* Changes such an index for puts and deletes of element rows that are already in the log, and
 * appends the changed rows of its further orders to `out`. Like paged_put, this is a part of a
 * command, whose pager must read the element rows without these changes. Damaged rows fail it. */
void paged_catch_up(struct paged *paged, struct bytes changes, struct buf *out);
