/* A page is read in rounds. The rows of a primary or local index lie in the order of the slots, so
 * a round asks one shard. For any other index, it asks all shards, and merges their rows up to the
 * first place at which a shard may have more. The rounds grow, so that a small page reads little.
 */
#include "commands/dynamo/page.h"

#include <stdlib.h>

#include "base/codec/fields.h"
#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "commands/dynamo/operations.h"

enum { FIRST_ROUND_ROWS = 256, ROUND_GROWTH = 4 };

/* A page with so many rows, or with LARGE_READ_SIZE of items, continues as a large read. */
enum { LARGE_ROWS = FIRST_ROUND_ROWS };

/* With counts_items, the rows together and each item are rounded up to FETCH_UNIT. A row has only
 * an upper bound for the size of its item, so more items are loaded than the page may keep. */
enum { FETCH_UNIT = 4096 };

/* The rows of one round, in the order of the page. */
struct round {
    struct buf rows; /* an array of struct table_row */
    /* No row after this term is usable, because a shard may have earlier ones. Empty: all are. */
    struct bytes horizon;
    uint16_t last_slot;
};

void page_skip_prefix(struct buf *term)
{
    while (term->data[term->size - 1] == 0xff)
        term->size--;
    term->data[term->size - 1]++;
}

void page_continue_after(struct page *page, struct bytes term)
{
    struct buf *bound = page->is_reverse ? &page->to : &page->from;
    buf_clear(bound);
    buf_append(bound, term);
    if (!page->is_reverse)
        buf_append_u8(bound, 0);
}

static bool is_in_range(const struct page *page, struct bytes term)
{
    return bytes_compare(term, buf_bytes(&page->from)) >= 0 &&
           (page->to.size == 0 || bytes_compare(term, buf_bytes(&page->to)) < 0);
}

static bool precedes(const struct page *page, struct bytes a, struct bytes b)
{
    return page->is_reverse ? bytes_compare(a, b) > 0 : bytes_compare(a, b) < 0;
}

/* ---- a round ---- */

static bool add_answer(const struct page *page, struct round *round, struct bytes answer)
{
    struct fields fields = fields_of(answer);
    struct table_row row = {0};
    bool is_complete = read_u8(&fields) != 0;
    round->last_slot = read_u16(&fields);
    while (fields.rest.size > 0) {
        struct bytes term = read_sized(&fields);
        if ((row.term.size > 0 && !precedes(page, row.term, term)) || !is_in_range(page, term) ||
            !table_row_decode(&row, term, read_sized(&fields)))
            return false;
        buf_append(&round->rows, bytes_of(&row, sizeof(row)));
    }
    if (!is_complete && (round->horizon.size == 0 || precedes(page, row.term, round->horizon)))
        round->horizon = row.term;
    return !fields.is_short && (is_complete || row.term.size > 0);
}

static int compare_rows(const void *a, const void *b)
{
    return bytes_compare(((const struct table_row *)a)->term, ((const struct table_row *)b)->term);
}

static int compare_rows_in_reverse(const void *a, const void *b)
{
    return compare_rows(b, a);
}

static bool merge_answers(const struct page *page, struct round *round, struct bytes answers)
{
    size_t count = 0;
    for (struct fields fields = fields_of(answers); fields.rest.size > 0; count++) {
        if (!add_answer(page, round, read_sized(&fields)))
            return false;
    }
    if (count > 1 && round->rows.size > 0)
        qsort(round->rows.data, round->rows.size / sizeof(struct table_row),
              sizeof(struct table_row), page->is_reverse ? compare_rows_in_reverse : compare_rows);
    round->last_slot = SLOT_COUNT - 1;
    return true;
}

static uint16_t first_slot(const struct page *page)
{
    return page->from.size < SPREAD_SIZE ? 0 : get_be16(page->from.data);
}

static bool read_round(struct dynamo_request *r, struct page *page, uint32_t rows_max,
                       struct round *round)
{
    const struct index_range range = {page->index->id, buf_bytes(&page->from), buf_bytes(&page->to),
                                      page->is_reverse, rows_max};
    bool is_by_slot = page->index->kind == INDEX_PRIMARY || page->index->kind == INDEX_LOCAL;
    struct buf answer = {0};
    bool is_known = is_by_slot ? dynamo_read_range(r, first_slot(page), &range, &answer)
                               : dynamo_read_range_in_all_shards(r, &range, &answer);
    buf_append(&page->answers, bytes_of(&answer, sizeof(answer)));
    if (!is_known)
        return false;
    bool is_valid = is_by_slot ? add_answer(page, round, buf_bytes(&answer)) &&
                                     round->last_slot >= first_slot(page)
                               : merge_answers(page, round, buf_bytes(&answer));
    return is_valid || request_fail_damaged(r, "An index");
}

/* ---- the page ---- */

static bool is_full(const struct page *page)
{
    if (page->counts_items && page->count >= PAGE_SIZE_MAX / FETCH_UNIT)
        return true;
    return page->count >= page->rows_max || page->size >= PAGE_SIZE_MAX ||
           page->loaded_size >= PAGE_LOADED_MAX;
}

static void take_rows(struct page *page, const struct round *round)
{
    const struct table_row *rows = (const struct table_row *)(const void *)round->rows.data;
    size_t count = round->rows.size / sizeof(*rows);
    if (count > 0)
        page->rows = mem_realloc(page->rows, (page->count + count) * sizeof(*rows));
    for (size_t i = 0; i < count && !is_full(page); i++) {
        if (round->horizon.size > 0 && precedes(page, round->horizon, rows[i].term))
            return;
        page->rows[page->count++] = rows[i];
        page->size += rows[i].size;
        page->loaded_size += page->loads_items ? rows[i].item_size_max : 0;
    }
}

static void advance(struct page *page, const struct round *round)
{
    if (is_full(page) || round->horizon.size > 0) {
        page_continue_after(page, page->rows[page->count - 1].term);
    } else if (page->is_reverse || round->last_slot >= SLOT_COUNT - 1) {
        page->is_last = true;
    } else {
        buf_clear(&page->from);
        term_append_spread(&page->from, round->last_slot + 1u);
        page->is_last = !is_in_range(page, buf_bytes(&page->from));
    }
}

static bool is_large(const struct page *page)
{
    return page->count >= LARGE_ROWS || page->loaded_size >= LARGE_READ_SIZE;
}

bool page_read(struct dynamo_request *r, struct page *page)
{
    ASSERT(page->rows_max > 0 && page->rows_max <= PAGE_ROWS_MAX);
    page->is_last = !is_in_range(page, buf_bytes(&page->from));
    for (uint32_t wanted = FIRST_ROUND_ROWS; !page->is_last && !is_full(page);) {
        struct round round = {0};
        uint32_t left = page->rows_max - (uint32_t)page->count;
        bool was_large = is_large(page);
        bool is_read = read_round(r, page, wanted < left ? wanted : left, &round);
        if (is_read) {
            take_rows(page, &round);
            advance(page, &round);
        }
        buf_free(&round.rows);
        if (!is_read || (!was_large && is_large(page) && !service_begin_large_read(r->c)))
            return false;
        if (round.horizon.size > 0 && wanted < PAGE_ROWS_MAX)
            wanted *= ROUND_GROWTH;
    }
    return true;
}

/* ---- items ---- */

static void drop_moved_items(struct page *page)
{
    struct buf term = {0};
    for (size_t i = 0; i < page->count; i++) {
        buf_clear(&term);
        if (!table_append_term(page->table, page->index, buf_bytes(&page->items[i]), &term) ||
            !bytes_equal(buf_bytes(&term), page->rows[i].term))
            buf_clear(&page->items[i]);
    }
    buf_free(&term);
}

static uint64_t round_up_to_unit(uint64_t size)
{
    return (size + FETCH_UNIT - 1) / FETCH_UNIT * FETCH_UNIT;
}

static void cut_by_item_sizes(struct page *page)
{
    uint64_t fetched_size = 0;
    size_t kept = 0;
    for (page->size = 0; round_up_to_unit(page->size) + fetched_size < PAGE_SIZE_MAX; kept++) {
        if (kept == page->count)
            return;
        page->size += page->rows[kept].size;
        fetched_size += round_up_to_unit(item_size(buf_bytes(&page->items[kept])));
    }
    while (page->count > kept)
        buf_free(&page->items[--page->count]);
    page->is_last = false;
    page_continue_after(page, page->rows[kept - 1].term);
}

bool page_load_items(struct dynamo_request *r, struct page *page)
{
    if (page->count == 0)
        return true;
    struct buf joined = {0};
    struct bytes *keys = mem_alloc(page->count * sizeof(*keys));
    for (size_t i = 0; i < page->count; i++)
        table_append_key(&joined, table_id(page->table), page->rows[i].primary_term);
    struct fields fields = fields_of(buf_bytes(&joined));
    for (size_t i = 0; i < page->count; i++)
        keys[i] = read_bytes(&fields, TABLE_ID_SIZE + page->rows[i].primary_term.size);
    page->items = mem_zero(page->count * sizeof(*page->items));
    bool is_loaded = dynamo_get_items(r, keys, page->count, ANY_ITEM_SIZE, page->items);
    if (is_loaded && page->index->kind != INDEX_PRIMARY)
        drop_moved_items(page);
    if (is_loaded && page->counts_items)
        cut_by_item_sizes(page);
    mem_free(keys);
    buf_free(&joined);
    return is_loaded;
}

void page_fini(struct page *page)
{
    struct buf *answers = (struct buf *)(void *)page->answers.data;
    for (size_t i = 0; i < page->answers.size / sizeof(*answers); i++)
        buf_free(&answers[i]);
    for (size_t i = 0; page->items != NULL && i < page->count; i++)
        buf_free(&page->items[i]);
    mem_free(page->items);
    mem_free(page->rows);
    buf_free(&page->answers);
    buf_free(&page->from);
    buf_free(&page->to);
}
