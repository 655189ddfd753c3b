/* Lets a new page index catch up with the changes in a row log, in batches. It uses the code with
 * which commands change a paged value, but has a pager of its own, and never holds the shard.
 *
 *     while (the row log has pending changes) {
 *         wait until replay_continue returns REPLAY_BATCH_READY
 *         replay_end_batch(replay, log_index, applied_index, &rows), and log `rows`
 *     }
 *     wait until these rows are applied; paged = replay_finish(replay); */
#pragma once

#include "exec/paging/row_log.h"

struct replay;

enum replay_result {
    REPLAY_WAITING, /* for reads of the row log */
    REPLAY_BATCH_READY,
    REPLAY_DAMAGED, /* The replay can only be freed. */
};

/* Takes the result of paged_builder_finish, whose rows must be applied. Borrows the row log. */
struct replay *replay_new(struct paged *paged, struct row_log *row_log, struct page_limits limits);
void replay_free(struct replay *replay); /* NULL is legal, and so are running reads. */

/* Begins or continues a batch. REQUIRES: the row log has pending changes, and is not reading. */
enum replay_result replay_continue(struct replay *replay);

/* Appends the rows of the index that the batch has changed, for the entry at log_index, and marks
 * the batch as replayed. */
void replay_end_batch(struct replay *replay, uint64_t log_index, uint64_t applied_index,
                      struct buf *rows);

/* Frees the replay, and returns the value without pages, for paged_attach. */
struct paged *replay_finish(struct replay *replay);
