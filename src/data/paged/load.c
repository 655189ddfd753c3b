/* Installs pages that were read, and drops pages.
 *
 * A read may complete long after its fault. Meanwhile another read may have loaded the page, which
 * was then changed and dropped again. So the descriptor of a missing page has the ticket of its
 * reads. It loses the ticket when the page is installed, and when the parent page is dropped.
 *
 * Each page is checked against its descriptor and its successor (L11). So the pages in memory
 * always form a valid tree, whatever the disk contains. */
#include "base/util/mutants.h"
#include "data/paged/chunk_pages.h"
#include "data/paged/descent.h"
#include "data/paged/index_rows.h"

enum { DROP_SKIPS_MAX = 128 };

/* ---- installing ---- */

static bool fill_leaf(struct paged *paged, const struct descriptor *descriptor, struct leaf *leaf,
                      struct bytes *rows)
{
    if (descriptor->size > rows->size)
        return false;
    leaf_resize(paged, leaf, descriptor->width, descriptor->size);
    struct paged_row row, previous = {0};
    for (uint32_t i = 0; i < descriptor->width; i++, previous = row) {
        if (!index_read_row(paged, leaf->page.order, rows, &row) ||
            paged_row_size(row) > descriptor->size - leaf->size ||
            (i > 0 && bytes_compare(previous.key, row.key) >= 0))
            return false;
        leaf_insert(paged, leaf, i, row);
    }
    return leaf->size == descriptor->size;
}

/* The rows of descriptors are in the order of their slots. Returns false for a duplicate. */
static bool insert_child(struct paged *paged, struct inner *inner, struct descriptor child,
                         struct bytes first_key)
{
    uint32_t low = 0, high = inner->page.width;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int comparison = bytes_compare(descriptor_first_key(&inner->children[middle]), first_key);
        if (comparison == 0)
            return false;
        if (comparison < 0)
            low = middle + 1;
        else
            high = middle;
    }
    if ((inner->stored_slots >> child.slot & 1) != 0)
        return false;
    inner->stored_slots |= UINT64_C(1) << child.slot;
    memmove(&inner->children[low + 1], &inner->children[low],
            (inner->page.width++ - low) * sizeof(child));
    descriptor_set_first_key(paged, &child, first_key);
    inner->children[low] = child;
    return true;
}

static bool fill_inner(struct paged *paged, const struct descriptor *descriptor,
                       struct inner *inner, struct bytes *rows)
{
    uint64_t count = 0, size = 0;
    for (uint32_t i = 0; i < descriptor->width; i++) {
        struct descriptor child;
        struct bytes first_key;
        if (!index_read_descriptor(paged, descriptor->id, inner->page.level - 1, rows, &child,
                                   &first_key) ||
            !insert_child(paged, inner, child, first_key))
            return false;
        count += child.count;
        size += child.size;
    }
    return count == descriptor->count && size == descriptor->size;
}

static bool is_in_range(const struct descent *path, struct page *page)
{
    bool has_first_key = path->level == 0 || path->level < path->height;
    if (has_first_key &&
        !bytes_equal(page_first_key(page), descriptor_first_key(path->steps[path->level])))
        return false;
    uint32_t last = page->width - 1U;
    struct bytes last_key = page->level == 0
                                ? leaf_row(as_leaf(page), last).key
                                : descriptor_first_key(&as_inner(page)->children[last]);
    const struct descriptor *successor = descent_successor(path);
    return successor == NULL || bytes_compare(last_key, descriptor_first_key(successor)) < 0;
}

/* Finds the missing page that has the ticket of the read. */
static bool find_missing_page(struct paged *paged, const struct page_read *read,
                              struct descent *path)
{
    if (read->order >= paged->tree_count || paged->trees[read->order].root.count == 0)
        return false;
    descent_init(path, read->order, DESCENT_PEEK);
    return !descent_to_key(paged, path, read->first_key) && path->level == read->level &&
           (path->steps[path->level]->ticket == read->ticket ||
            NODE_MUTANT(stale_pages_are_installed));
}

enum page_install paged_install(struct paged *paged, const struct page_read *read,
                                struct bytes rows)
{
    ASSERT(read->ticket != 0);
    if (paged->chunks != NULL)
        return chunks_install(paged, read, rows);
    struct descent path;
    if (!find_missing_page(paged, read, &path))
        return PAGE_NOT_NEEDED;
    struct descriptor *descriptor = path.steps[path.level];
    struct page *page = page_new(paged, read->order, read->level);
    bool is_filled = read->level == 0 ? fill_leaf(paged, descriptor, as_leaf(page), &rows)
                                      : fill_inner(paged, descriptor, as_inner(page), &rows);
    if (!is_filled || rows.size > 0 || !is_in_range(&path, page)) {
        page_free(paged, page);
        return PAGE_DAMAGED;
    }
    if (path.level == path.height)
        descriptor_set_first_key(paged, descriptor, page_first_key(page));
    descriptor->page = page;
    descriptor->ticket = 0;
    return PAGE_INSTALLED;
}

/* ---- dropping ---- */

static bool has_children_in_memory(struct page *page)
{
    for (uint32_t i = 0; page->level > 0 && i < page->width; i++) {
        if (as_inner(page)->children[i].page != NULL)
            return true;
    }
    return false;
}

static bool try_to_drop(struct paged *paged, struct page *page, uint64_t applied_index)
{
    bool is_ahead = page->log_index > applied_index ||
                    (page->log_index != 0 && paged->kept_until > applied_index);
    if (page_is_pinned(paged, page) || (is_ahead && !NODE_MUTANT(changed_pages_are_dropped)) ||
        has_children_in_memory(page))
        return false;
    if (paged->chunks != NULL)
        return chunks_try_to_drop(paged, page);
    struct descent path;
    descent_init(&path, page->order, DESCENT_PEEK);
    path.lowest_level = page->level;
    bool is_found = descent_to_key(paged, &path, page_first_key(page));
    struct descriptor *descriptor = path.steps[path.level];
    ASSERT(is_found && descriptor->page == page);
    if (descriptor->is_changed)
        return false;
    descriptor->page = NULL;
    page_free(paged, page);
    return true;
}

void paged_keep_written_pages(struct paged *paged, uint64_t log_index)
{
    paged->kept_until = log_index;
}

size_t paged_drop_pages(struct paged *paged, uint64_t applied_index, size_t size)
{
    size_t memory_before = paged->memory;
    size_t skips = 0;
    while (memory_before - paged->memory < size && skips < paged->page_count &&
           skips < DROP_SKIPS_MAX) {
        struct page *page = (struct page *)paged->recency.next;
        if (try_to_drop(paged, page, applied_index)) {
            skips = 0;
            continue;
        }
        /* The page is in use, as a parent or by a change. */
        skips++;
        page->used_at = paged->pager != NULL ? paged->pager->clock : 0;
        list_remove(&page->recency);
        list_push_back(&paged->recency, &page->recency);
    }
    return memory_before - paged->memory;
}

uint64_t paged_oldest_use(const struct paged *paged)
{
    return paged->page_count > 0 ? ((const struct page *)paged->recency.next)->used_at : UINT64_MAX;
}
