/* The first pass of the builder (data/paged/builder.h) writes the derived orders unsorted, and its
 * further passes read them. So the rows of the first pass also enter a sorter of this value. */
#include "ops/bulkload/page_index.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "data/paged/builder.h"
#include "data/registry/types.h"

struct page_index {
    struct bulk_loader *loader;
    struct paged_builder *builder;
    struct sorter *derived;
    struct buf key, input, output; /* `output` has the rows that the builder has appended. */
};

struct page_index *page_index_new(struct bulk_loader *loader, uint8_t type)
{
    struct page_index *index = mem_zero(sizeof(*index));
    index->loader = loader;
    index->builder =
        paged_builder_new(type_of(type)->paged, loader->current.object_id,
                          ++loader->object_counts[loader->current.shard], PAGE_LIMITS_DEFAULT);
    index->derived = bulk_loader_new_small_sorter(loader);
    return index;
}

void page_index_free(struct page_index *index)
{
    if (index == NULL)
        return;
    paged_builder_free(index->builder);
    sorter_free(index->derived);
    buf_free(&index->key);
    buf_free(&index->input);
    buf_free(&index->output);
    mem_free(index);
}

/* After an error of the sorter, the builder misses rows. */
static bool fail(const struct page_index *index)
{
    const char *error = sorter_error(index->derived);
    struct bulk_loader *loader = index->loader;
    return error != NULL ? bulk_loader_fail(loader, "%s", error)
                         : bulk_loader_fail_damaged(loader, buf_bytes(&loader->current_name));
}

static bool pass_to_builder(struct page_index *index, struct bytes key, struct bytes value)
{
    buf_clear(&index->input);
    rows_append(&index->input, ROW_PUT, key, value);
    return paged_builder_add(index->builder, buf_bytes(&index->input), &index->output) ||
           fail(index);
}

static bool store_output(struct page_index *index)
{
    struct bulk_loader *loader = index->loader;
    struct bytes rest = buf_bytes(&index->output);
    for (struct row row; rows_next(&rest, &row) == ROWS_OK;) {
        buf_append(bulk_loader_begin_row(loader, loader->current.shard), row.key);
        if (!bulk_loader_put_row(loader, ROW_PUT, row.value))
            return false;
    }
    buf_clear(&index->output);
    return true;
}

bool page_index_add(struct page_index *index, struct bytes element, struct bytes value)
{
    buf_clear(&index->key);
    row_key_append_element(&index->key, index->loader->current.object_id, element);
    if (!pass_to_builder(index, buf_bytes(&index->key), value))
        return false;
    struct bytes rest = buf_bytes(&index->output);
    for (struct row row; rows_next(&rest, &row) == ROWS_OK;) {
        if (!sorter_add(index->derived, ROW_PUT, row.key, row.value))
            return fail(index);
    }
    return store_output(index);
}

static bool end_pass(struct page_index *index)
{
    return paged_builder_end_pass(index->builder, &index->output) ? store_output(index)
                                                                  : fail(index);
}

static bool index_derived_orders(struct page_index *index, struct sorter_cursor *cursor)
{
    struct row row;
    bool has_row = sorter_next(cursor, &row);
    for (struct bytes from, to; paged_builder_range(index->builder, &from, &to);) {
        for (; has_row && bytes_compare(row.key, to) < 0; has_row = sorter_next(cursor, &row)) {
            if (bytes_compare(row.key, from) >= 0 &&
                !(pass_to_builder(index, row.key, row.value) && store_output(index)))
                return false;
        }
        if (!end_pass(index))
            return false;
    }
    return true;
}

struct paged *page_index_finish(struct page_index *index)
{
    if (!end_pass(index) || !(sorter_finish(index->derived, SORTER_SEQUENTIAL) || fail(index)))
        return NULL;
    struct sorter_cursor *cursor = sorter_cursor_new(index->derived);
    bool is_complete = index_derived_orders(index, cursor);
    sorter_cursor_free(cursor);
    if (!is_complete)
        return NULL;
    struct paged *paged = paged_builder_finish(index->builder);
    index->builder = NULL;
    return paged;
}
