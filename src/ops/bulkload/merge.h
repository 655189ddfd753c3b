/* Merges consecutive runs of a file. Of the rows with one key, it returns that of the newest
 * run. */
#pragma once

#include "ops/bulkload/run_file.h"

struct merge;

/* Merges `count` runs from the run `first` on, with a read buffer of read_size_max bytes for each.
 * `repeated_key` receives what sorter_repeated_key describes, unless it has a key already. */
struct merge *merge_new(struct run_file *file, size_t first, size_t count, size_t read_size_max,
                        struct buf *repeated_key);
void merge_free(struct merge *merge);

/* Reads the next put or delete, which is valid until the next call. Returns false at the end and
 * after an error of the file. */
MUST_USE bool merge_next(struct merge *merge, struct row *row);

/* Continues at the first row after `offset` whose key is at least `from`. REQUIRES: there is one
 * run, and one of its rows begins at `offset`. */
void merge_seek(struct merge *merge, uint64_t offset, struct bytes from);
