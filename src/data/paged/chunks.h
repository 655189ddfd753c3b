/* The paged form of a long string. Its rows are chunks of a fixed size, and their keys are their
 * numbers (be32). So it needs no page index, and any string with chunk rows can be paged at once. A
 * page is one chunk. A chunk without a row consists of zeros, and the last chunk may be shorter.
 *
 * Such a struct paged has no orders. Of paged.h, only paged_free, paged_memory and
 * paged_has_failed apply to it. Faults, failures, pins, and the functions of pager.h that write,
 * install and drop pages, are the same as for other values. */
#pragma once

#include "data/paged/pager.h"

enum { CHUNK_SIZE = 4096 };

/* Creates the value for the applied rows of a string of `size` bytes, with no page in memory. */
struct paged *chunks_new(struct pager *pager, uint64_t object_id, uint32_t size);

/* Returns the bytes from `from` up to the end of their chunk, but not beyond `to`, or no bytes if
 * the command has failed. A fault also loads the following chunks before `to`. A transient read
 * does not pin the page, so its bytes are only valid until the next fault.
 * REQUIRES: from < to <= the size. */
struct bytes chunks_read(struct paged *paged, size_t from, size_t to, bool is_transient);

/* Loads and pins the pages that chunks_write needs for `size` bytes at `offset`: at most three.
 * Returns false if the command has failed. */
MUST_USE bool chunks_prepare_write(struct paged *paged, size_t offset, size_t size);

/* Writes bytes, and fills a gap after the old end with zeros. Causes no fault. paged_write_changes
 * writes the rows. REQUIRES: chunks_prepare_write has succeeded in this command. */
void chunks_write(struct paged *paged, size_t offset, struct bytes bytes);

/* Returns whether the chunk has a change that paged_write_changes has not written. */
bool chunks_is_unwritten(const struct paged *paged, uint32_t number);

/* Visits each page in memory that has changed since it was loaded. The applied rows may not show
 * these changes yet. is_unwritten: paged_write_changes has not written the last change. */
void chunks_visit_changed(const struct paged *paged,
                          void (*visit)(void *context, size_t offset, struct bytes bytes,
                                        bool is_unwritten),
                          void *context);
