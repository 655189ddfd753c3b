/* Builds the page index of one value while its E rows pass, and adds the rows of the index to the
 * bulk loader. Only the types that cannot be used without an index need this. The server builds the
 * indexes of other values, according to its memory. Errors are recorded in the bulk loader. */
#pragma once

#include "ops/bulkload/state.h"

struct page_index;
struct paged;

/* Begins the index of the current key, which has E rows and this object type. */
struct page_index *page_index_new(struct bulk_loader *loader, uint8_t type);
void page_index_free(struct page_index *index); /* NULL is legal */

/* The elements must ascend. Uses loader->row_key. */
MUST_USE bool page_index_add(struct page_index *index, struct bytes element, struct bytes value);

/* Returns the value for head_row_append_with_index, which the caller frees; NULL after an error. */
struct paged *page_index_finish(struct page_index *index);
