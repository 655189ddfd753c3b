/* Writes and reads the rows of a paged value, and its part of the K row. See FORMAT.md. */
#include "data/paged/index_rows.h"

#include "base/codec/row_key.h"
#include "data/paged/chunk_pages.h"
#include "data/paged/derived.h"

enum {
    TAG_DESCRIPTORS = 0, /* The other tags are the numbers of the orders. */
    ORDER_PREFIX_MAX = ROW_KEY_E_SIZE + 1,
    CHILDREN_PREFIX_SIZE = ORDER_PREFIX_MAX + sizeof(uint64_t),
    DESCRIPTOR_KEY_SIZE = CHILDREN_PREFIX_SIZE + 1,
    COUNTS_SIZE = 3 * sizeof(uint64_t) + 1,
    LEAF_SIZE_MAX = INT32_MAX,
};

/* A higher count, size or page id is damage. The sum over one page cannot overflow. */
#define NUMBER_MAX (UINT64_C(1) << 56)

/* ---- keys ---- */

/* Returns the size of the prefix. */
static size_t put_order_prefix(const struct paged *paged, int order, uint8_t *out)
{
    ASSERT(paged->index_id != 0);
    out[0] = ROW_KIND_ELEMENT;
    put_be64(out + 1, order == PAGED_ELEMENTS ? paged->object_id : paged->index_id);
    out[ROW_KEY_E_SIZE] = (uint8_t)order;
    return order == PAGED_ELEMENTS ? ROW_KEY_E_SIZE : ORDER_PREFIX_MAX;
}

static void put_children_prefix(const struct paged *paged, uint64_t page_id, uint8_t *out)
{
    out[0] = ROW_KIND_ELEMENT;
    put_be64(out + 1, paged->index_id);
    out[ROW_KEY_E_SIZE] = TAG_DESCRIPTORS;
    put_be64(out + ORDER_PREFIX_MAX, page_id);
}

void index_append_row_key(const struct paged *paged, int order, struct bytes key, struct buf *out)
{
    uint8_t prefix[ORDER_PREFIX_MAX];
    buf_append(out, bytes_of(prefix, put_order_prefix(paged, order, prefix)));
    buf_append(out, key);
}

void index_append_order_end(const struct paged *paged, int order, struct buf *out)
{
    ASSERT(out->size == 0);
    index_append_row_key(paged, order, bytes_of(NULL, 0), out);
    row_key_advance_past_prefix(out);
}

void index_append_children_prefix(const struct paged *paged, uint64_t page_id, struct buf *out)
{
    put_children_prefix(paged, page_id, buf_extend(out, CHILDREN_PREFIX_SIZE));
}

/* ---- rows of the orders ---- */

void index_write_row(const struct paged *paged, enum row_op op, int order, struct paged_row row,
                     struct buf *rows)
{
    ASSERT(row.key.size <= PAGED_KEY_MAX);
    uint8_t key[ORDER_PREFIX_MAX + PAGED_KEY_MAX];
    size_t size = put_order_prefix(paged, order, key);
    if (row.key.size > 0)
        memcpy(key + size, row.key.data, row.key.size);
    rows_append(rows, op, bytes_of(key, size + row.key.size), row.value);
}

/* Reads a put whose key has this prefix, and removes the prefix. */
static bool read_put(struct bytes *rows, struct bytes prefix, struct paged_row *out)
{
    struct row row;
    if (rows_next(rows, &row) != ROWS_OK || row.op == ROW_DELETE ||
        !bytes_start_with(row.key, prefix))
        return false;
    out->key = bytes_of(row.key.data + prefix.size, row.key.size - prefix.size);
    out->value = row.value;
    return true;
}

bool index_read_row(const struct paged *paged, int order, struct bytes *rows, struct paged_row *row)
{
    uint8_t prefix[ORDER_PREFIX_MAX];
    return read_put(rows, bytes_of(prefix, put_order_prefix(paged, order, prefix)), row) &&
           paged_type_accepts(paged->type, order, *row);
}

/* ---- descriptors ---- */

static void put_counts(const struct descriptor *descriptor, uint8_t *out)
{
    ASSERT(descriptor->width > 0 && descriptor->width <= PAGE_ROWS_MAX);
    put_le64(out, descriptor->id);
    put_le64(out + 8, descriptor->count);
    put_le64(out + 16, descriptor->size);
    out[24] = descriptor->width;
}

static bool read_counts(const struct paged *paged, int level, struct fields *fields,
                        struct descriptor *out)
{
    *out = (struct descriptor){.slot = SLOT_NONE};
    out->id = read_u64(fields);
    out->count = read_u64(fields);
    out->size = read_u64(fields);
    out->width = read_u8(fields);
    if (out->id >= paged->next_page_id || out->width == 0 || out->width > PAGE_ROWS_MAX)
        return false;
    if (level == 0)
        return out->count == out->width && out->size <= LEAF_SIZE_MAX;
    return out->count >= out->width && out->count <= NUMBER_MAX && out->size <= NUMBER_MAX;
}

void index_write_descriptor(const struct paged *paged, uint64_t parent_id,
                            const struct descriptor *child, const struct page_log *log)
{
    ASSERT(child->slot < PAGE_ROWS_MAX);
    uint8_t key[DESCRIPTOR_KEY_SIZE];
    put_children_prefix(paged, parent_id, key);
    key[CHILDREN_PREFIX_SIZE] = child->slot;
    struct bytes first_key = descriptor_first_key(child);
    uint8_t *value =
        page_log_row(log, child->page, bytes_of(key, sizeof(key)), COUNTS_SIZE + first_key.size);
    put_counts(child, value);
    memcpy(value + COUNTS_SIZE, first_key.data, first_key.size);
}

static void delete_descriptors(const struct paged *paged, uint64_t parent_id, uint64_t slots,
                               struct buf *rows)
{
    uint8_t key[DESCRIPTOR_KEY_SIZE];
    put_children_prefix(paged, parent_id, key);
    for (; slots != 0; slots &= slots - 1) {
        key[CHILDREN_PREFIX_SIZE] = (uint8_t)__builtin_ctzll(slots);
        rows_append(rows, ROW_DELETE, bytes_of(key, sizeof(key)), bytes_of(NULL, 0));
    }
}

bool index_read_descriptor(const struct paged *paged, uint64_t parent_id, int level,
                           struct bytes *rows, struct descriptor *child, struct bytes *first_key)
{
    uint8_t prefix[CHILDREN_PREFIX_SIZE];
    struct paged_row row;
    put_children_prefix(paged, parent_id, prefix);
    if (!read_put(rows, bytes_of(prefix, sizeof(prefix)), &row) || row.key.size != 1)
        return false;
    struct fields fields = fields_of(row.value);
    if (!read_counts(paged, level, &fields, child))
        return false;
    child->slot = row.key.data[0];
    *first_key = fields.rest;
    return child->slot < PAGE_ROWS_MAX && first_key->size <= PAGED_KEY_MAX;
}

/* ---- writing changes ---- */

/* Gives each new child the lowest free slot, so that the tombstones of a page never exceed its
 * slots. Deletes the remaining rows of former children. */
static void assign_slots(const struct paged *paged, uint64_t id, struct inner *inner,
                         struct buf *rows)
{
    uint64_t slots = 0;
    for (uint32_t i = 0; i < inner->page.width; i++) {
        if (inner->children[i].slot != SLOT_NONE)
            slots |= UINT64_C(1) << inner->children[i].slot;
    }
    for (uint32_t i = 0; i < inner->page.width; i++) {
        struct descriptor *child = &inner->children[i];
        if (child->slot != SLOT_NONE)
            continue;
        ASSERT(slots != UINT64_MAX);
        child->slot = (uint8_t)__builtin_ctzll(~slots);
        child->needs_row = true;
        if (child->page != NULL)
            child->page->saved_in = 0;
        slots |= UINT64_C(1) << child->slot;
    }
    delete_descriptors(paged, id, inner->stored_slots & ~slots, rows);
    inner->stored_slots = slots;
}

static void write_changed_page(const struct paged *paged, struct descriptor *descriptor,
                               const struct page_log *log)
{
    struct page *page = descriptor->page;
    descriptor->is_changed = false;
    if (log->index > page->log_index)
        page->log_index = log->index;
    if (page->level == 0)
        return;
    struct inner *inner = as_inner(page);
    if (inner->changed_children == CHILDREN_REARRANGED)
        assign_slots(paged, descriptor->id, inner, log->rows);
    uint64_t changed = inner->changed_children & UINT64_MAX >> (PAGE_ROWS_MAX - page->width);
    inner->changed_children = 0;
    for (; changed != 0; changed &= changed - 1) {
        struct descriptor *child = &inner->children[__builtin_ctzll(changed)];
        if (child->needs_row)
            index_write_descriptor(paged, descriptor->id, child, log);
        child->needs_row = false;
        if (child->is_changed)
            write_changed_page(paged, child, log);
    }
}

static void write_changes(struct paged *paged, const struct page_log *log)
{
    if (paged->chunks != NULL) {
        chunks_write_changes(paged, log);
        return;
    }
    ASSERT(paged->index_id != 0);
    for (size_t at = 0; at < paged->retired.size; at += sizeof(struct retired_page)) {
        struct retired_page retired;
        memcpy(&retired, paged->retired.data + at, sizeof(retired));
        delete_descriptors(paged, retired.id, retired.stored_slots, log->rows);
    }
    buf_free(&paged->retired);
    for (int order = 0; order < paged->tree_count; order++) {
        if (paged->trees[order].root.is_changed)
            write_changed_page(paged, &paged->trees[order].root, log);
    }
}

void paged_write_changes(struct paged *paged, uint64_t log_index, struct buf *rows)
{
    write_changes(paged, &(struct page_log){rows, log_index, false});
}

void paged_save_changes(struct paged *paged, uint64_t log_index, struct buf *entry_rows)
{
    ASSERT(log_index > 0);
    if (paged->object_id != 0)
        write_changes(paged, &(struct page_log){entry_rows, log_index, true});
}

static void write_leaves(const struct paged *paged, struct page *page, struct buf *rows)
{
    for (uint32_t i = 0; i < page->width; i++) {
        if (page->level == 0)
            index_write_row(paged, ROW_PUT, page->order, leaf_row(as_leaf(page), i), rows);
        else
            write_leaves(paged, as_inner(page)->children[i].page, rows);
    }
}

void paged_write_all(struct paged *paged, uint64_t object_id, uint64_t index_id, uint64_t log_index,
                     struct buf *rows)
{
    ASSERT(paged->index_id == 0 && object_id != 0 && index_id != 0 && object_id != index_id);
    paged->object_id = object_id;
    paged->index_id = index_id;
    for (int order = 0; order < paged->tree_count; order++) {
        if (paged->trees[order].root.count > 0)
            write_leaves(paged, paged->trees[order].root.page, rows);
    }
    paged_write_changes(paged, log_index, rows);
}

/* ---- the K row ---- */

void paged_encode(const struct paged *paged, struct buf *out)
{
    put_u64(out, paged->next_page_id);
    for (int order = 0; order < paged->tree_count; order++) {
        const struct page_tree *tree = &paged->trees[order];
        ASSERT(!tree->root.is_changed);
        put_u8(out, tree->root.count > 0 ? (uint8_t)(tree->height + 1) : 0);
        if (tree->root.count == 0)
            continue;
        put_counts(&tree->root, buf_extend(out, COUNTS_SIZE));
        if (tree->height > 0)
            continue;
        put_u16(out, tree->root.first_key_size);
        buf_append(out, descriptor_first_key(&tree->root));
    }
}

static bool decode_tree(struct paged *paged, struct page_tree *tree, struct fields *fields)
{
    int level_count = read_u8(fields);
    if (level_count == 0)
        return true;
    tree->height = level_count - 1;
    if (level_count > PAGE_LEVELS_MAX || !read_counts(paged, tree->height, fields, &tree->root))
        return false;
    if (tree->height > 0)
        return true;
    size_t size = read_u16(fields);
    if (size > PAGED_KEY_MAX)
        return false;
    descriptor_set_first_key(paged, &tree->root, read_bytes(fields, size));
    return true;
}

struct paged *paged_decode(const struct paged_type *type, uint64_t object_id, uint64_t index_id,
                           struct fields *fields)
{
    struct paged *paged = paged_new(type);
    paged->object_id = object_id;
    paged->index_id = index_id;
    paged->next_page_id = read_u64(fields);
    bool is_valid = object_id != 0 && index_id != 0 && object_id != index_id &&
                    paged->next_page_id <= NUMBER_MAX;
    for (int order = 0; is_valid && order < paged->tree_count; order++)
        is_valid = decode_tree(paged, &paged->trees[order], fields);
    if (is_valid && !fields->is_short)
        return paged;
    paged_free(paged);
    return NULL;
}
