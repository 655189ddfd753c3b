/* The life of a paged value and of its pager, and the check of its invariants. */
#include "base/util/mem.h"
#include "data/paged/chunk_pages.h"
#include "data/paged/page.h"

struct paged *paged_new(const struct paged_type *type)
{
    ASSERT(type->order_count >= 1 && type->order_count <= PAGED_ORDERS_MAX);
    int tree_count = type->order_count + type->is_scanned;
    struct paged *paged = mem_zero(sizeof(*paged) + (size_t)tree_count * sizeof(struct page_tree));
    paged->type = type;
    paged->tree_count = tree_count;
    paged->memory = mem_size(paged);
    list_init(&paged->recency);
    return paged;
}

void paged_free(struct paged *paged)
{
    if (paged == NULL)
        return;
    if (paged->chunks != NULL)
        chunks_free(paged);
    for (int order = 0; order < paged->tree_count; order++) {
        struct descriptor *root = &paged->trees[order].root;
        if (root->page != NULL)
            page_free(paged, root->page);
        descriptor_set_first_key(paged, root, bytes_of(NULL, 0));
    }
    ASSERT(paged->page_count == 0 && paged->memory == mem_size(paged));
    buf_free(&paged->retired);
    buf_free(&paged->expected);
    mem_free(paged);
}

size_t paged_memory(const struct paged *paged)
{
    return paged->memory;
}

size_t paged_page_count(const struct paged *paged)
{
    return paged->page_count;
}

uint64_t paged_index_id(const struct paged *paged)
{
    return paged->index_id;
}

bool paged_has_failed(const struct paged *paged)
{
    return is_failed(paged);
}

/* A value that has failed finds nothing, which looks like damage, but is none. */
void paged_report_damage(struct paged *paged)
{
    if (is_failed(paged))
        return;
    if (paged->pager == NULL) {
        paged->has_failed_alone = true;
        return;
    }
    pager_fail(paged->pager);
    paged->pager->report_damage(paged->pager, paged);
}

/* ---- the pager ---- */

void pager_init(struct pager *pager,
                void (*fault)(struct pager *, struct paged *, struct page_read **, size_t),
                void (*report_damage)(struct pager *, struct paged *))
{
    *pager = (struct pager){.fault = fault,
                            .report_damage = report_damage,
                            .limits = PAGE_LIMITS_DEFAULT,
                            .command = 1};
}

void pager_set_limits(struct pager *pager, struct page_limits limits)
{
    ASSERT(limits.rows_max >= PAGE_ROWS_MIN && limits.rows_max <= PAGE_ROWS_MAX);
    ASSERT(limits.size_max > 0);
    pager->limits = limits;
}

void pager_end_command(struct pager *pager)
{
    pager->command++;
    pager->is_running = pager->has_failed = pager->has_changed = false;
    pager->pinned_size = 0;
    pager->deleted_count = 0;
}

void pager_begin_command(struct pager *pager, uint64_t clock)
{
    pager_end_command(pager);
    pager->is_running = true;
    pager->clock = clock;
}

void pager_fail(struct pager *pager)
{
    pager->has_failed = true;
}

void paged_attach(struct paged *paged, struct pager *pager)
{
    paged->pager = pager;
}

/* ---- invariants ---- */

static void check_leaf(const struct descriptor *descriptor, const struct descriptor *successor)
{
    const struct leaf *leaf = as_leaf(descriptor->page);
    uint64_t size = 0;
    for (uint32_t i = 0; i < leaf->page.width; i++) {
        struct paged_row row = leaf_row(leaf, i);
        ASSERT(leaf->offsets[i] + LEAF_RECORD_HEADER_SIZE + paged_row_size(row) <= leaf->used);
        ASSERT(i == 0 || bytes_compare(leaf_row(leaf, i - 1).key, row.key) < 0);
        ASSERT(successor == NULL || bytes_compare(row.key, descriptor_first_key(successor)) < 0);
        size += paged_row_size(row);
    }
    ASSERT(leaf->used <= leaf->capacity && size == leaf->size && size == descriptor->size);
    ASSERT(descriptor->count == descriptor->width);
}

/* Returns the number of pages in memory. */
static size_t check_page(const struct descriptor *descriptor, int level,
                         const struct descriptor *successor)
{
    struct page *page = descriptor->page;
    ASSERT(descriptor->width > 0 && descriptor->width <= PAGE_ROWS_MAX);
    ASSERT(page == NULL ? !descriptor->is_changed : descriptor->ticket == 0);
    if (page == NULL)
        return 0;
    ASSERT(page->level == level && page->width == descriptor->width);
    ASSERT(bytes_equal(page_first_key(page), descriptor_first_key(descriptor)));
    if (level == 0) {
        check_leaf(descriptor, successor);
        return 1;
    }
    size_t page_count = 1;
    uint64_t count = 0, size = 0;
    for (uint32_t i = 0; i < page->width; i++) {
        const struct descriptor *child = &as_inner(page)->children[i];
        const struct descriptor *next = i + 1 < page->width ? child + 1 : successor;
        ASSERT(next == NULL ||
               bytes_compare(descriptor_first_key(child), descriptor_first_key(next)) < 0);
        ASSERT(descriptor->is_changed ||
               (!child->is_changed && !child->needs_row && child->slot != SLOT_NONE));
        ASSERT((as_inner(page)->changed_children >> i & 1) != 0 ||
               (!child->is_changed && !child->needs_row));
        page_count += check_page(child, level - 1, next);
        count += child->count;
        size += child->size;
    }
    ASSERT(count == descriptor->count && size == descriptor->size);
    return page_count;
}

void paged_check(const struct paged *paged)
{
    size_t page_count = 0;
    for (int order = 0; order < paged->tree_count; order++) {
        const struct page_tree *tree = &paged->trees[order];
        if (tree->root.count > 0)
            page_count += check_page(&tree->root, tree->height, NULL);
    }
    ASSERT(page_count == paged->page_count);
}
