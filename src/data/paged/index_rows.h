/* The format of the rows of a paged value (FORMAT.md). Private to this folder. */
#pragma once

#include "base/codec/rows.h"
#include "data/paged/page.h"

/* Append complete row keys: of a row of an order, the key after all rows of the order, and the
 * beginning of the keys of the descriptors in an inner page. */
void index_append_row_key(const struct paged *paged, int order, struct bytes key, struct buf *out);
void index_append_order_end(const struct paged *paged, int order, struct buf *out);
void index_append_children_prefix(const struct paged *paged, uint64_t page_id, struct buf *out);

/* Append a put or delete of a row of an order, and the put of a descriptor. */
void index_write_row(const struct paged *paged, enum row_op op, int order, struct paged_row row,
                     struct buf *rows);
void index_write_descriptor(const struct paged *paged, uint64_t parent_id,
                            const struct descriptor *child, const struct page_log *log);

/* Reads the first of `rows` as a row of the order, and checks it. The result points into `rows`. */
MUST_USE bool index_read_row(const struct paged *paged, int order, struct bytes *rows,
                             struct paged_row *row);

/* Reads the first of `rows` as the descriptor of a page of `level` in this parent, and checks it.
 * The first key is not copied to the descriptor. */
MUST_USE bool index_read_descriptor(const struct paged *paged, uint64_t parent_id, int level,
                                    struct bytes *rows, struct descriptor *child,
                                    struct bytes *first_key);
