/* The rows of a value that clients change while it is converted (README.md).
 *
 * The leaves of a page index are ranges of element rows, so an unfinished index needs these rows as
 * they were when it received them. The row log records the element rows of each applied entry, in a
 * FIFO. Its reads return the applied rows, but hide these *changes* until the index has replayed
 * them. For a key that has changed, a read returns its last replayed change, or else its row in a
 * view from before the first change. A value that nobody changes needs no view. */
#pragma once

#include "data/paged/pager.h"
#include "exec/state/state.h"

struct row_log;

enum row_log_err {
    ROW_LOG_OK = 0,
    ROW_LOG_LOST,    /* The changes have exceeded their limit, or the view is not readable. */
    ROW_LOG_DAMAGED, /* A read has met damaged rows. */
};

/* The row log begins with the rows that are applied now. */
struct row_log *row_log_new(struct exec_shard *es, uint64_t object_id);
void row_log_free(struct row_log *row_log); /* NULL is legal, and so are running reads. */

/* After an error, the row log can only be freed. */
enum row_log_err row_log_error(const struct row_log *row_log);

/* ---- changes ---- */

/* To be called before each entry is applied. size_max limits the sum of all changes, including
 * replayed ones. Sizes of changes are those of cache_size_of_changes. */
void row_log_record(struct row_log *row_log, const struct entry *entry, uint64_t size_max);

/* Returns the size of the *pending* changes, which are not replayed. */
uint64_t row_log_pending_size(const struct row_log *row_log);

/* Returns 1 to count_max of the oldest of these changes (base/codec/rows.h). They are valid as long
 * as the row log. REQUIRES: changes are pending. */
struct bytes row_log_peek(struct row_log *row_log, size_t count_max);

/* Makes the result of row_log_peek visible to reads. REQUIRES: no reads are running. */
void row_log_mark_replayed(struct row_log *row_log, struct bytes changes);

/* ---- reads ---- */

/* A range of rows. Each row_log_start_reads appends the next part to `rows`, and may also append
 * nothing. The caller may take `rows` and clear row_count, unless reads are running. */
struct row_log_read {
    struct buf rows;
    size_t row_count;
    bool is_complete;

    /* Only row_log.c uses the other fields. */
    struct buf from, to, next;
    size_t count_max; /* the rows of a page; SIZE_MAX for other ranges */
    struct store_read part;
    bool is_running;
};

/* These functions add a read, which the row log owns until row_log_clear_reads. At most
 * PAGE_READS_MAX reads exist. The loop processes a part of a range in about a millisecond. */
struct row_log_read *row_log_add_range(struct row_log *row_log, struct bytes from, struct bytes to);
struct row_log_read *row_log_add_page(struct row_log *row_log, const struct page_read *page);
void row_log_clear_reads(struct row_log *row_log); /* REQUIRES: no reads are running. */

/* Continues all incomplete reads, in one job of a reader thread. Does nothing if LevelDB is not
 * open or the readers are busy; the caller tries again in a later turn. */
void row_log_start_reads(struct row_log *row_log);
bool row_log_is_reading(const struct row_log *row_log);
bool row_log_has_incomplete_reads(const struct row_log *row_log);
