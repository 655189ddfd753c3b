/* The parts of paged_free and of the functions in pager.h for a value with chunks (chunks.h).
 * Private to this folder. */
#pragma once

#include "data/paged/page.h"

void chunks_free(struct paged *paged); /* frees the pages and paged->chunks */
void chunks_write_changes(struct paged *paged, const struct page_log *log);
enum page_install chunks_install(struct paged *paged, const struct page_read *read,
                                 struct bytes rows);

/* Drops a page unless it has unwritten changes. REQUIRES: it is not pinned, and is applied. */
bool chunks_try_to_drop(struct paged *paged, struct page *page);
