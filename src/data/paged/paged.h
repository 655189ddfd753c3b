/* A paged value: a value of which only some pages are in memory. This header is for the types;
 * pager.h is for data/keyspace/ and exec/, which load and drop the pages.
 *
 * The value has one or more *orders*. An order is a sorted map from keys to values, with ranks.
 * Order 0 consists of the element rows, exactly as a value that is completely in memory writes
 * them. Each further order is derived from these rows by paged_type.derive, for instance the
 * members of a sorted set by score. A type changes only order 0, and this folder maintains the
 * rest.
 *
 * Each order is a B+tree whose inner nodes count the rows below them. A *page* is a node: a range
 * of neighbouring rows, which one read loads. Functions are O(log n) unless their comment differs.
 *
 * Page faults. A function that needs a page which is not in memory calls the pager, which may
 * suspend the task. The pager may also *fail* the value: because the command will start again after
 * the load, or because the page is unreadable, does not fit into memory, or the leadership is lost.
 * From then until the end of the command, all functions find nothing, return 0 and change nothing.
 * The type must then return any harmless result, without an assertion and without an endless loop.
 * exec/ discards the reply, and undoes the changes of the task by dropping the value (L7). A fault
 * inside an edit, or after a change, never makes the command start again.
 *
 * Bytes that these functions return point into a page. They are valid until the value changes or
 * the command ends, except those of a transient cursor. */
#pragma once

#include "data/value/value.h"

struct paged;

enum {
    PAGED_ELEMENTS = 0,   /* the order of the element rows */
    PAGED_ORDERS_MAX = 8, /* including PAGED_ELEMENTS */
    PAGED_KEY_MAX = 2048, /* bytes of a key in any order */
};

struct paged_row {
    struct bytes key, value;
};

/* Receives the derived rows of one element row. */
struct paged_derived;
/* Adds a row to the order, which is at least 1, and copies it. No other element row may derive the
 * same key in this order. At most one call for each order. */
void paged_derive(struct paged_derived *derived, int order, struct bytes key, struct bytes value);

/* What a type adds to struct type, so that its values can be paged. */
struct paged_type {
    int order_count; /* including PAGED_ELEMENTS */
    bool is_scanned; /* the type uses paged_scan */

    /* Checks an element row, and calls paged_derive for each row that it has in the further orders.
     * Returns false if the row is damaged (L11). Each loaded row passes this function, so the type
     * may trust the form of the rows that it finds. A pure function; any thread may call it. */
    bool (*derive)(struct paged_row element, struct paged_derived *derived);
    /* The same check for a loaded row of a further order. NULL if order_count is 1. */
    bool (*is_valid_derived)(int order, struct paged_row row);

    /* Turns a value with VALUE_FORM_HEAD into one with VALUE_FORM_PAGED, which owns `paged`.
     * Returns its address. Causes no page fault. */
    struct value *(*adopt)(struct value *head, struct paged *paged, const struct type_env *env);
    /* Returns the `paged` of a value with VALUE_FORM_PAGED. */
    struct paged *(*paged_of)(const struct value *value);
};

/* Creates empty orders, for a type whose values are paged from the start. */
struct paged *paged_new(const struct paged_type *type);
void paged_free(struct paged *paged);           /* NULL is legal */
size_t paged_memory(const struct paged *paged); /* allocated bytes; O(1) */
void paged_check(const struct paged *paged);    /* asserts the invariants of the pages in memory */

bool paged_has_failed(const struct paged *paged);
/* Fails the value as damaged. For rows that contradict each other or the K row (L11). */
void paged_report_damage(struct paged *paged);

/* ---- reading ---- */

/* Returns the number of rows of an order. O(1), without a page fault. */
uint64_t paged_count(const struct paged *paged, int order);

/* Returns the bytes of all keys and values of an order, also if the value has failed. O(1). */
uint64_t paged_size(const struct paged *paged, int order);

/* Reads the value of a key. Returns false if there is no such row. */
bool paged_get(struct paged *paged, int order, struct bytes key, struct bytes *value);

/* Ends the use of the page that one earlier paged_get of this key has read. Unless other lookups of
 * the command use the page, it may leave memory, like those behind a transient cursor. */
void paged_release(struct paged *paged, int order, struct bytes key);

/* Returns the number of rows whose keys are below `key` (memcmp, the shorter key first). */
uint64_t paged_rank(struct paged *paged, int order, struct bytes key);

/* Reads the row with this rank. Returns false if the rank is not below the count. */
bool paged_at(struct paged *paged, int order, uint64_t rank, struct paged_row *row);

/* A position between two rows. It owns nothing, and is valid until the value changes. */
struct paged_cursor {
    /* Set this if no caller keeps a row after the next step. The pages behind the cursor may then
     * leave memory during the command, so that it can visit more rows than fit. */
    bool is_transient;

    /* Only this folder uses the other fields. */
    struct paged *paged;
    int order;
    uint64_t rank; /* number of rows before the position */
    struct page *page;
    uint32_t at;
    uint64_t version; /* of the value, when `page` was found */
};

/* These functions return the position before the first row whose key is not below `key`, and the
 * position before the row with `rank`, which is at most the count. */
struct paged_cursor paged_seek(struct paged *paged, int order, struct bytes key);
struct paged_cursor paged_seek_rank(struct paged *paged, int order, uint64_t rank);

/* These functions read the row after or before the position, and move over it. They return false
 * at the end of the order. O(1) on average. */
bool paged_next(struct paged_cursor *cursor, struct paged_row *row);
bool paged_prev(struct paged_cursor *cursor, struct paged_row *row);

/* Performs one step of HSCAN and the like over the element rows: visits whole pages until it has
 * `count` rows, and returns the next cursor, or 0 at the end. A row that exists during the whole
 * scan is visited at least once, also across restarts and leaders. Cursors are below 2^53. A cursor
 * that this value has not returned begins the scan again. REQUIRES: paged_type.is_scanned. */
uint64_t paged_scan(struct paged *paged, uint64_t cursor, uint64_t count,
                    void (*visit)(void *context, struct paged_row row), void *context);

/* True for a cursor of paged_scan. A value that is no longer paged must then begin again. */
bool paged_is_scan_cursor(uint64_t cursor);

/* ---- loading pages in advance ---- */

/* These functions note that the command will need the page with this key or rank, and cause no
 * fault. paged_await_expected then loads all noted pages at the same time, like one fault. They
 * only save time: called before the edit, they let other requests use the shard during the load. */
void paged_expect_key(struct paged *paged, int order, struct bytes key);
void paged_expect_rank(struct paged *paged, int order, uint64_t rank);
/* For a paged_put or paged_delete of this element row; also notes the pages of its derived rows. */
void paged_expect_put(struct paged *paged, struct paged_row element);
void paged_expect_delete(struct paged *paged, struct bytes key);
void paged_await_expected(struct paged *paged);

/* ---- changing ---- */

/* Adds or replaces an element row, writes it to the edit, and updates the further orders. Returns
 * true if the row is new. The row is copied, and may point into a page. The type updates
 * value.count, and describes the change, as for its other forms. */
bool paged_put(struct paged *paged, struct edit *edit, struct paged_row element);

/* Deletes an element row and its derived rows. Returns false if there was no such row. */
bool paged_delete(struct paged *paged, struct edit *edit, struct bytes key);
