/* Builds trees from sorted rows, bottom up. Only the descriptor of the last page of each level is
 * in memory. When a page is full, it is *closed*: its descriptor becomes a row of its parent. */
#include "data/paged/builder.h"

#include "base/util/mem.h"
#include "data/paged/derived.h"
#include "data/paged/index_rows.h"

struct open_tree {
    int height;
    struct descriptor pages[PAGE_LEVELS_MAX]; /* by level; width 0 if no page is open */
};

struct paged_builder {
    struct paged *paged;
    struct page_limits limits;
    int order; /* of the current pass */
    struct buf from, to, last_key;
    struct open_tree tree, directory;
    struct paged_derived derived;
    uint64_t derived_counts[PAGED_ORDERS_MAX]; /* rows that the first pass has written */
};

static void begin_pass(struct paged_builder *builder, int order)
{
    builder->order = order;
    buf_clear(&builder->from);
    buf_clear(&builder->to);
    index_append_row_key(builder->paged, order, bytes_of(NULL, 0), &builder->from);
    index_append_order_end(builder->paged, order, &builder->to);
}

struct paged_builder *paged_builder_new(const struct paged_type *type, uint64_t object_id,
                                        uint64_t index_id, struct page_limits limits)
{
    ASSERT(object_id != 0 && index_id != 0 && object_id != index_id);
    ASSERT(limits.rows_max >= PAGE_ROWS_MIN && limits.rows_max <= PAGE_ROWS_MAX);
    struct paged_builder *builder = mem_zero(sizeof(*builder));
    builder->paged = paged_new(type);
    builder->paged->object_id = object_id;
    builder->paged->index_id = index_id;
    builder->limits = limits;
    derived_init(&builder->derived, type);
    begin_pass(builder, PAGED_ELEMENTS);
    return builder;
}

void paged_builder_free(struct paged_builder *builder)
{
    if (builder == NULL)
        return;
    for (int level = 0; builder->paged != NULL && level < PAGE_LEVELS_MAX; level++) {
        descriptor_set_first_key(builder->paged, &builder->tree.pages[level], bytes_of(NULL, 0));
        descriptor_set_first_key(builder->paged, &builder->directory.pages[level],
                                 bytes_of(NULL, 0));
    }
    paged_free(builder->paged);
    derived_fini(&builder->derived);
    buf_free(&builder->from);
    buf_free(&builder->to);
    buf_free(&builder->last_key);
    mem_free(builder);
}

bool paged_builder_range(const struct paged_builder *builder, struct bytes *from, struct bytes *to)
{
    *from = buf_bytes(&builder->from);
    *to = buf_bytes(&builder->to);
    return builder->order < builder->paged->type->order_count;
}

/* ---- one tree ---- */

static void open_page(struct paged *paged, struct descriptor *page, struct bytes first_key)
{
    page->id = paged->next_page_id++;
    descriptor_set_first_key(paged, page, first_key);
}

static void close_page(struct paged_builder *builder, struct open_tree *tree, int level,
                       struct buf *out)
{
    ASSERT(level + 1 < PAGE_LEVELS_MAX);
    struct descriptor *page = &tree->pages[level], *parent = page + 1;
    if (parent->width == builder->limits.rows_max)
        close_page(builder, tree, level + 1, out);
    if (parent->width == 0)
        open_page(builder->paged, parent, descriptor_first_key(page));
    if (tree->height == level)
        tree->height++;
    page->slot = parent->width++;
    parent->count += page->count;
    parent->size += page->size;
    index_write_descriptor(builder->paged, parent->id, page, &(struct page_log){.rows = out});
    descriptor_set_first_key(builder->paged, page, bytes_of(NULL, 0));
    *page = (struct descriptor){0};
}

/* Returns true if the row begins a leaf. */
static bool add_to_tree(struct paged_builder *builder, struct open_tree *tree, struct paged_row row,
                        struct buf *out)
{
    struct descriptor *leaf = &tree->pages[0];
    if (leaf->width == builder->limits.rows_max ||
        (leaf->width > 0 && leaf->size + paged_row_size(row) > builder->limits.size_max))
        close_page(builder, tree, 0, out);
    if (leaf->width == 0)
        open_page(builder->paged, leaf, row.key);
    leaf->count = ++leaf->width;
    leaf->size += paged_row_size(row);
    return leaf->width == 1;
}

static void close_tree(struct paged_builder *builder, struct open_tree *tree, int order,
                       struct buf *out)
{
    for (int level = 0; level < tree->height; level++)
        close_page(builder, tree, level, out);
    builder->paged->trees[order] =
        (struct page_tree){.root = tree->pages[tree->height], .height = tree->height};
    *tree = (struct open_tree){0};
}

/* ---- passes ---- */

static void add_to_directory(struct paged_builder *builder, struct buf *out)
{
    const struct descriptor *leaf = &builder->tree.pages[0];
    uint8_t id[sizeof(uint64_t)];
    put_be64(id, leaf->id);
    struct paged_row row = {bytes_of(id, sizeof(id)), descriptor_first_key(leaf)};
    index_write_row(builder->paged, ROW_PUT, directory_order(builder->paged), row, out);
    (void)add_to_tree(builder, &builder->directory, row, out);
}

static bool write_derived_rows(struct paged_builder *builder, struct paged_row element,
                               struct buf *out)
{
    const struct paged_type *type = builder->paged->type;
    if (type->order_count > 1 && !derived_compute(&builder->derived, type, element))
        return false;
    for (int order = 1; order < type->order_count; order++) {
        struct paged_row row;
        if (!derived_row(&builder->derived, order, &row))
            continue;
        index_write_row(builder->paged, ROW_PUT, order, row, out);
        builder->derived_counts[order]++;
    }
    return true;
}

bool paged_builder_add(struct paged_builder *builder, struct bytes rows, struct buf *out)
{
    const struct paged_type *type = builder->paged->type;
    ASSERT(builder->order < type->order_count);
    while (rows.size > 0) {
        struct paged_row row;
        bool is_first = builder->tree.pages[0].width == 0;
        if (!index_read_row(builder->paged, builder->order, &rows, &row) ||
            (!is_first && bytes_compare(buf_bytes(&builder->last_key), row.key) >= 0))
            return false;
        buf_clear(&builder->last_key);
        buf_append(&builder->last_key, row.key);
        bool begins_leaf = add_to_tree(builder, &builder->tree, row, out);
        if (builder->order != PAGED_ELEMENTS)
            continue;
        if (begins_leaf && type->is_scanned)
            add_to_directory(builder, out);
        if (!write_derived_rows(builder, row, out))
            return false;
    }
    return true;
}

bool paged_builder_end_pass(struct paged_builder *builder, struct buf *out)
{
    struct paged *paged = builder->paged;
    int order = builder->order;
    ASSERT(order < paged->type->order_count);
    close_tree(builder, &builder->tree, order, out);
    if (order == PAGED_ELEMENTS && paged->type->is_scanned)
        close_tree(builder, &builder->directory, directory_order(paged), out);
    begin_pass(builder, order + 1);
    /* Rows are missing if two element rows have derived the same key. */
    return order == PAGED_ELEMENTS ||
           paged->trees[order].root.count == builder->derived_counts[order];
}

struct paged *paged_builder_finish(struct paged_builder *builder)
{
    struct paged *paged = builder->paged;
    ASSERT(builder->order == paged->type->order_count);
    builder->paged = NULL;
    paged_builder_free(builder);
    return paged;
}
