/* Reads the next rows of an index from the shards that have them, and their items. Query, Scan and
 * the background work all advance in such pages. */
#pragma once

#include "commands/dynamo/request.h"
#include "data/table/terms.h"

enum {
    PAGE_SIZE_MAX = 1 << 20, /* A page ends with the item that reaches this size. */
    PAGE_ROWS_MAX = 10000,
    /* Limits the whole items behind small projections, which a transaction copies several times. An
     * item counts with up to twice its size. */
    PAGE_LOADED_MAX = 4 * PAGE_SIZE_MAX,
};

/* The caller fills in the first group of fields, and sets the others to zero. */
struct page {
    const struct dynamo_table *table;
    const struct table_index *index;
    /* The terms from `from` on and below `to`; `to` empty: all further ones. The page owns both. */
    struct buf from, to;
    bool is_reverse; /* REQUIRES: the range lies within one partition. */
    uint32_t rows_max;
    bool loads_items; /* The caller will load the keys of the rows, as page_load_items does. */
    /* The whole items count for PAGE_SIZE_MAX, as when a local index of Amazon fetches them from
     * its table. So page_load_items may shorten the page. REQUIRES: loads_items. */
    bool counts_items;

    struct table_row *rows;
    size_t count;
    uint64_t size; /* of the projected items */
    /* The range has no further rows, and the page is not full. Otherwise `from` and `to` are now
     * the rest of the range. */
    bool is_last;
    /* Set by page_load_items. An item is empty if it has left its row since the row was read. */
    struct buf *items;

    uint64_t loaded_size;
    struct buf answers; /* an array of struct buf, from which the rows borrow */
};

MUST_USE bool page_read(struct dynamo_request *r, struct page *page);
MUST_USE bool page_load_items(struct dynamo_request *r, struct page *page);
void page_fini(struct page *page);

/* Makes `term` the lowest term that is above all terms which begin with it. REQUIRES: it has a byte
 * below 0xff. */
void page_skip_prefix(struct buf *term);

/* Removes a term and all terms before it, in the direction of the page, from its range. */
void page_continue_after(struct page *page, struct bytes term);
