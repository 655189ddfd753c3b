/* The side of a paged value (paged.h) that data/keyspace/ and exec/ use: its part of the K row, the
 * rows of its page index, and the loading and dropping of pages. This folder does no input or
 * output. FORMAT.md describes the rows, and builder.h makes the index of an existing value.
 *
 *                   pager.fault, paged_install             paged_put, paged_delete
 *     not loaded ------------------------------> clean ------------------------------> changed
 *         ^                                      |   ^                                    |
 *         +---------- paged_drop_pages ----------+   +-- applied -- paged_write_changes --+
 *
 * paged_memory changes only in paged_install, paged_drop_pages, paged_put and paged_delete. The
 * first two may be called during a fault, and so inside an edit. */
#pragma once

#include "base/codec/fields.h"
#include "data/paged/paged.h"

enum {
    PAGE_ROWS_MIN = 4,
    PAGE_ROWS_MAX = 64,
    PAGE_SIZE_DEFAULT = 16 * 1024,
    PAGE_READS_MAX = 64, /* pages of one fault */
};

/* A page that exceeds a limit is split when it changes. Other limits never make rows invalid. */
struct page_limits {
    uint32_t rows_max; /* of a leaf, and children of an inner page; PAGE_ROWS_MIN..PAGE_ROWS_MAX */
    uint32_t size_max; /* bytes of the keys and values of a leaf with several rows; at least 1 */
};

#define PAGE_LIMITS_DEFAULT ((struct page_limits){PAGE_ROWS_MAX, PAGE_SIZE_DEFAULT})

/* The read that loads a missing page: the first row_count rows of the range [from, to), in the
 * applied state at any time after the fault. Unapplied changes never concern these rows. The read
 * should not step beyond its last row, because many tombstones may follow. The range of a string
 * (chunks.h) may have fewer rows. One allocation, which
 * does not point into the value; mem_free frees it. */
struct page_read {
    struct bytes from, to; /* complete row keys */
    uint32_t row_count;    /* 1 to PAGE_ROWS_MAX */
    /* Not 0. Reads of one pager have the same ticket only if they load the same page in the same
     * state, so one of them suffices. */
    uint64_t ticket;

    /* Only this folder uses the other fields. */
    int order, level;
    struct bytes first_key;
};

/* The state that the paged values of one shard share. Its owner embeds it. paged_free does not use
 * it, so any thread may free a value. Only this folder writes the fields. */
struct pager {
    /* Loads 1 to PAGE_READS_MAX pages of the value, and takes the reads, but not the array. It
     * either passes each result to paged_install, or calls pager_fail. It may suspend the command.
     * Meanwhile pages may be installed and dropped, but the value must not be freed or changed. If
     * a page that the command needs is still missing afterwards, the fault is repeated. */
    void (*fault)(struct pager *pager, struct paged *paged, struct page_read **reads, size_t count);
    /* Reports that rows of the value contradict each other. The command has already failed. */
    void (*report_damage)(struct pager *pager, struct paged *paged);
    struct page_limits limits;

    /* The command in progress. */
    bool is_running;
    bool has_failed;      /* all values of this pager find nothing, and change nothing */
    bool has_changed;     /* it has changed a paged value; after a failure, that value is invalid */
    size_t pinned_size;   /* approximate memory of the pages that it has pinned */
    size_t deleted_count; /* element rows that it has deleted */
    uint64_t command;     /* its number */
    uint64_t clock;

    uint64_t last_ticket;
};

void pager_init(struct pager *pager,
                void (*fault)(struct pager *, struct paged *, struct page_read **, size_t),
                void (*report_damage)(struct pager *, struct paged *));
void pager_set_limits(struct pager *pager, struct page_limits limits);

/* A command *pins* the pages that it uses: they are not dropped until it ends. `clock` is any time
 * that does not decrease, for paged_oldest_use. Both functions clear has_failed, has_changed and
 * the pins, in O(1). Outside of a command, functions that cause no fault may still be called. */
void pager_begin_command(struct pager *pager, uint64_t clock);
void pager_end_command(struct pager *pager);

/* Fails the command in progress. If pager.has_changed, the caller must drop the values that the
 * command has changed, and the rows of their edits. */
void pager_fail(struct pager *pager);

/* Gives the value its pager, which must outlive all uses of the value. May be repeated. A value
 * from paged_new works without a pager until a page is dropped, with the default limits. */
void paged_attach(struct paged *paged, struct pager *pager);

/* ---- the K row ---- */

/* Appends the roots of the orders: about 30 bytes for each, and the first key of an order that has
 * only one page. The caller stores both ids. REQUIRES: paged_write_changes was called after the
 * last change. */
void paged_encode(const struct paged *paged, struct buf *out);

/* Reads what paged_encode has appended, and leaves the following bytes in `fields`. Returns a value
 * without pages and without a pager, or NULL if the bytes are damaged (L11). Any thread. */
struct paged *paged_decode(const struct paged_type *type, uint64_t object_id, uint64_t index_id,
                           struct fields *fields);

uint64_t paged_index_id(const struct paged *paged); /* 0 until a new value has rows */

/* ---- writing rows ---- */

/* paged_put and paged_delete append element rows and derived rows to the edit at once. The rows
 * that describe pages are only written by this function, once for all changes since its last call.
 * Call it for each changed value before its K row is encoded: when the entry closes, and when its
 * rows are saved for a savepoint. The changed pages stay in memory until `log_index` is applied; if
 * the rows may end up in one of two entries, pass the later one. Does nothing if the value is
 * unchanged. Causes no fault. REQUIRES: paged_index_id is not 0. */
void paged_write_changes(struct paged *paged, uint64_t log_index, struct buf *rows);

/* The same for a savepoint inside the entry. `entry_rows` must be the same buffer in all calls with
 * one log index, and must keep its rows. A row that an earlier call has appended is overwritten, so
 * that many commands on one page log one descriptor. Does nothing if the value has no rows yet. */
void paged_save_changes(struct paged *paged, uint64_t log_index, struct buf *entry_rows);

/* paged_write_changes for a value from paged_new that has no rows yet: gives it its ids, and
 * appends ALL its rows, including the element rows. Until then, edit.rows must be NULL, and no page
 * is dropped. */
void paged_write_all(struct paged *paged, uint64_t object_id, uint64_t index_id, uint64_t log_index,
                     struct buf *rows);

/* ---- loading and dropping pages ---- */

enum page_install {
    PAGE_INSTALLED,
    PAGE_NOT_NEEDED, /* the page was loaded meanwhile, or the value or its parent page dropped */
    PAGE_DAMAGED,    /* the rows are not those that the index describes (L11); nothing changes */
};

/* Checks and copies the result of a read: puts in the format of base/codec/rows.h. `paged` may be
 * any value of the pager, for instance the one that the key has now. Does not pin the page. */
MUST_USE enum page_install paged_install(struct paged *paged, const struct page_read *read,
                                         struct bytes rows);

/* Drops the least recently used pages that are not pinned and have no changes after
 * `applied_index`, until `size` bytes are freed. Returns the freed bytes. It gives up after about a
 * hundred pages in a row that must stay; the next call continues behind them. */
size_t paged_drop_pages(struct paged *paged, uint64_t applied_index, size_t size);

/* For changes whose rows reach the log later than paged_write_changes was told: no page that was
 * ever written is dropped before `log_index` is applied. Replaces the index of an earlier call. */
void paged_keep_written_pages(struct paged *paged, uint64_t log_index);

/* Returns pager.clock at the last use of the page that paged_drop_pages examines first, or
 * UINT64_MAX if no page is in memory. O(1). */
uint64_t paged_oldest_use(const struct paged *paged);

size_t paged_page_count(const struct paged *paged); /* pages in memory; O(1) */
