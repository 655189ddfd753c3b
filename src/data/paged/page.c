/* Single pages and their descriptors. All memory of a value is allocated and counted here. */
#include "data/paged/page.h"

#include "base/codec/rows.h"
#include "base/util/mem.h"

enum {
    LEAF_SPARE_MIN = 64,
    LEAF_SPARE_MAX = 8 * 1024,
    LEAF_WASTE_MAX = 32 * 1024, /* more than deleting ordinary rows leaves behind */
};

static void *allocate(struct paged *paged, size_t size)
{
    void *memory = mem_alloc(size);
    paged->memory += mem_size(memory);
    return memory;
}

static void release(struct paged *paged, void *memory)
{
    paged->memory -= mem_size(memory);
    mem_free(memory);
}

/* ---- descriptors ---- */

void descriptor_set_first_key(struct paged *paged, struct descriptor *descriptor, struct bytes key)
{
    ASSERT(key.size <= PAGED_KEY_MAX);
    if (descriptor->first_key_size > FIRST_KEY_IN_PLACE_MAX)
        release(paged, descriptor->first_key.allocated);
    uint8_t *to = descriptor->first_key.in_place;
    if (key.size > FIRST_KEY_IN_PLACE_MAX)
        to = descriptor->first_key.allocated = allocate(paged, key.size);
    if (key.size > 0)
        memcpy(to, key.data, key.size);
    descriptor->first_key_size = (uint16_t)key.size;
}

void descriptor_refresh(struct paged *paged, struct descriptor *descriptor)
{
    struct page *page = descriptor->page;
    descriptor->width = page->width;
    descriptor->is_changed = descriptor->needs_row = true;
    descriptor_set_first_key(paged, descriptor, page_first_key(page));
    if (page->level == 0) {
        descriptor->count = page->width;
        descriptor->size = as_leaf(page)->size;
        return;
    }
    as_inner(page)->changed_children = CHILDREN_REARRANGED;
    descriptor->count = descriptor->size = 0;
    for (uint32_t i = 0; i < page->width; i++) {
        descriptor->count += as_inner(page)->children[i].count;
        descriptor->size += as_inner(page)->children[i].size;
    }
}

/* ---- pages ---- */

struct page *page_new(struct paged *paged, int order, int level)
{
    struct page *page = allocate(paged, level == 0 ? sizeof(struct leaf) : sizeof(struct inner));
    memset(page, 0, level == 0 ? offsetof(struct leaf, offsets) : offsetof(struct inner, children));
    page->order = (uint8_t)order;
    page->level = (uint8_t)level;
    page->used_at = paged->pager != NULL ? paged->pager->clock : 0;
    list_push_back(&paged->recency, &page->recency);
    paged->page_count++;
    return page;
}

void page_free(struct paged *paged, struct page *page)
{
    if (page->level == 0)
        release(paged, as_leaf(page)->data);
    for (uint32_t i = 0; page->level > 0 && i < page->width; i++) {
        struct descriptor *child = &as_inner(page)->children[i];
        if (child->page != NULL)
            page_free(paged, child->page);
        descriptor_set_first_key(paged, child, bytes_of(NULL, 0));
    }
    list_remove(&page->recency);
    release(paged, page);
    paged->page_count--;
    paged->version++;
}

void page_add_first_pin(struct paged *paged, struct page *page, size_t size)
{
    struct pager *pager = paged->pager;
    page->is_reused |= page->command != 0 && page->command != pager->command;
    page->command = pager->command;
    page->pins = 1;
    page->used_at = pager->clock;
    page->pinned_size = (uint32_t)size;
    pager->pinned_size += page->pinned_size;
    list_remove(&page->recency);
    list_push_back(&paged->recency, &page->recency);
}

void page_make_oldest(struct paged *paged, struct page *page)
{
    list_remove(&page->recency);
    list_push_front(&paged->recency, &page->recency);
}

struct bytes page_first_key(const struct page *page)
{
    ASSERT(page->width > 0);
    if (page->level == 0)
        return leaf_row((const struct leaf *)page, 0).key;
    return descriptor_first_key(&((const struct inner *)page)->children[0]);
}

uint8_t *page_log_row(const struct page_log *log, struct page *page, struct bytes key,
                      size_t value_size)
{
    struct buf *rows = log->rows;
    if (page != NULL && log->is_rewritable && page->saved_in == log->index) {
        ASSERT(page->saved_at < rows->size);
        struct bytes rest = bytes_of(rows->data + page->saved_at, rows->size - page->saved_at);
        struct row saved;
        enum rows_err err = rows_next(&rest, &saved);
        ASSERT(err == ROWS_OK && saved.op == ROW_PUT && bytes_equal(saved.key, key));
        if (saved.value.size == value_size)
            return rows->data + page->saved_at + ROWS_HEADER_SIZE + key.size;
    }
    if (page != NULL) {
        page->saved_in = log->is_rewritable ? log->index : 0;
        page->saved_at = rows->size;
    }
    return rows_append_space(rows, ROW_PUT, key, value_size);
}

/* ---- the rows of a leaf ---- */

static size_t records_size(const struct leaf *leaf)
{
    return leaf->size + (size_t)leaf->page.width * LEAF_RECORD_HEADER_SIZE;
}

/* Copies the rows to new memory, and returns the old memory. */
static uint8_t *move_records(struct paged *paged, struct leaf *leaf, size_t room)
{
    size_t capacity = records_size(leaf) + room;
    ASSERT(capacity > 0 && capacity <= UINT32_MAX);
    uint8_t *old = leaf->data;
    uint8_t *data = allocate(paged, capacity);
    size_t used = 0;
    for (uint32_t i = 0; i < leaf->page.width; i++) {
        size_t size = LEAF_RECORD_HEADER_SIZE + paged_row_size(leaf_row(leaf, i));
        memcpy(data + used, old + leaf->offsets[i], size);
        leaf->offsets[i] = (uint32_t)used;
        used += size;
    }
    size_t usable = mem_size(data);
    leaf->data = data;
    leaf->used = (uint32_t)used;
    leaf->capacity = (uint32_t)(usable <= UINT32_MAX ? usable : capacity);
    return old;
}

void leaf_resize(struct paged *paged, struct leaf *leaf, size_t count, size_t size)
{
    release(paged, move_records(paged, leaf, count * LEAF_RECORD_HEADER_SIZE + size));
}

static void copy_bytes(uint8_t *to, struct bytes bytes)
{
    if (bytes.size > 0)
        memmove(to, bytes.data, bytes.size);
}

void leaf_insert(struct paged *paged, struct leaf *leaf, uint32_t at, struct paged_row row)
{
    ASSERT(at <= leaf->page.width && leaf->page.width < PAGE_WIDTH_MAX);
    size_t size = LEAF_RECORD_HEADER_SIZE + paged_row_size(row);
    uint8_t *old = NULL; /* freed last, because the row may point into it */
    if (size > leaf->capacity - leaf->used) {
        size_t spare = records_size(leaf) / 2 + LEAF_SPARE_MIN;
        old = move_records(paged, leaf, size + (spare < LEAF_SPARE_MAX ? spare : LEAF_SPARE_MAX));
    }
    uint8_t *record = leaf->data + leaf->used;
    put_le16(record, (uint16_t)row.key.size);
    put_le32(record + 2, (uint32_t)row.value.size);
    copy_bytes(record + LEAF_RECORD_HEADER_SIZE, row.key);
    copy_bytes(record + LEAF_RECORD_HEADER_SIZE + row.key.size, row.value);
    memmove(&leaf->offsets[at + 1], &leaf->offsets[at],
            (leaf->page.width - at) * sizeof(leaf->offsets[0]));
    leaf->offsets[at] = leaf->used;
    leaf->used += (uint32_t)size;
    leaf->size += (uint32_t)paged_row_size(row);
    leaf->page.width++;
    if (old != NULL)
        release(paged, old);
}

static void unlink_row(struct leaf *leaf, uint32_t at)
{
    ASSERT(at < leaf->page.width);
    leaf->size -= (uint32_t)paged_row_size(leaf_row(leaf, at));
    leaf->page.width--;
    memmove(&leaf->offsets[at], &leaf->offsets[at + 1],
            (leaf->page.width - at) * sizeof(leaf->offsets[0]));
}

/* Frees the memory of a huge row that has left the leaf. */
static void limit_waste(struct paged *paged, struct leaf *leaf)
{
    size_t size = records_size(leaf);
    if (size > 0 && leaf->capacity - size > LEAF_WASTE_MAX + size / 2)
        leaf_resize(paged, leaf, 0, 0);
}

void leaf_replace(struct paged *paged, struct leaf *leaf, uint32_t at, struct paged_row row)
{
    if (row.value.size == leaf_row(leaf, at).value.size) {
        copy_bytes(leaf->data + leaf->offsets[at] + LEAF_RECORD_HEADER_SIZE + row.key.size,
                   row.value);
        return;
    }
    unlink_row(leaf, at);
    leaf_insert(paged, leaf, at, row);
    limit_waste(paged, leaf);
}

void leaf_remove(struct paged *paged, struct leaf *leaf, uint32_t at)
{
    unlink_row(leaf, at);
    limit_waste(paged, leaf);
}

static void move_rows(struct paged *paged, struct leaf *from, uint32_t at, struct leaf *to)
{
    uint32_t count = from->page.width - at;
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += paged_row_size(leaf_row(from, at + i));
    if (size + (size_t)count * LEAF_RECORD_HEADER_SIZE > to->capacity - to->used)
        leaf_resize(paged, to, count, size);
    for (uint32_t i = 0; i < count; i++)
        leaf_insert(paged, to, to->page.width, leaf_row(from, at + i));
    from->page.width = (uint8_t)at;
    from->size -= (uint32_t)size;
    from->next_in_run = to->next_in_run = 0;
    limit_waste(paged, from);
}

static void move_children(struct inner *from, uint32_t at, struct inner *to)
{
    for (uint32_t i = at; i < from->page.width; i++) {
        struct descriptor *child = &to->children[to->page.width++];
        *child = from->children[i];
        child->slot = SLOT_NONE;
    }
    from->page.width = (uint8_t)at;
}

void page_move_tail(struct paged *paged, struct page *from, uint32_t at, struct page *to)
{
    ASSERT(from->level == to->level && at < from->width);
    ASSERT(to->width + from->width - at <= PAGE_ROWS_MAX);
    if (from->level == 0)
        move_rows(paged, as_leaf(from), at, as_leaf(to));
    else
        move_children(as_inner(from), at, as_inner(to));
}
