/* Searches in a tree, pins, and page faults. See descent.h. */
#include "data/paged/descent.h"

#include <stdlib.h>

#include "base/util/mem.h"
#include "data/paged/index_rows.h"

enum { READ_AHEAD_MAX = 32, READ_AHEAD_SIZE_MAX = 256 * 1024 };

/* In struct read_ahead: the next missing leaf has another parent. */
#define OTHER_PARENT UINT64_MAX

/* ---- faults ---- */

static struct bytes append_copy(uint8_t **at, struct bytes bytes)
{
    struct bytes copy = bytes_of(*at, bytes.size);
    if (bytes.size > 0)
        memcpy(*at, bytes.data, bytes.size);
    *at += bytes.size;
    return copy;
}

static struct page_read *new_read(struct paged *paged, const struct descent *path)
{
    struct descriptor *missing = path->steps[path->level];
    ASSERT(missing->page == NULL && paged->pager != NULL);
    struct buf from = {0}, to = {0};
    struct bytes first_key = descriptor_first_key(missing);
    const struct descriptor *successor = descent_successor(path);
    if (path->level > 0) {
        index_append_children_prefix(paged, missing->id, &from);
        index_append_children_prefix(paged, missing->id + 1, &to);
    } else {
        index_append_row_key(paged, path->order, first_key, &from);
        if (successor != NULL)
            index_append_row_key(paged, path->order, descriptor_first_key(successor), &to);
        else
            index_append_order_end(paged, path->order, &to);
    }
    if (missing->ticket == 0)
        missing->ticket = ++paged->pager->last_ticket;
    struct page_read *read = mem_alloc(sizeof(*read) + from.size + to.size + first_key.size);
    *read = (struct page_read){.row_count = missing->width,
                               .ticket = missing->ticket,
                               .order = path->order,
                               .level = path->level};
    uint8_t *at = (uint8_t *)(read + 1);
    read->from = append_copy(&at, buf_bytes(&from));
    read->to = append_copy(&at, buf_bytes(&to));
    read->first_key = append_copy(&at, first_key);
    buf_free(&from);
    buf_free(&to);
    return read;
}

/* Returns the id plus 1 of the first missing leaf after this position, in the direction `step`. */
static uint64_t next_missing_id(const struct inner *parent, int position, int step)
{
    for (position += step; position >= 0 && position < parent->page.width; position += step) {
        if (parent->children[position].page == NULL)
            return parent->children[position].id + 1;
    }
    return OTHER_PARENT;
}

/* Returns how many leaves to read ahead. The number doubles while the faults are sequential, as
 * those of a cursor, or of consumers that drain a queue. All waiting consumers fault on the same
 * leaf, and then get the same reads. Only a sequence that has begun continues under another parent:
 * otherwise faults at both ends of a list would look like one. */
static int choose_read_ahead(const struct read_ahead *last, const struct descent *path)
{
    uint64_t id = path->steps[0]->id + 1;
    uint32_t position = descent_position(path, 0);
    int count = 2 * abs(last->count) + 2;
    count = count < READ_AHEAD_MAX ? count : READ_AHEAD_MAX;
    if (id == last->last_id)
        return last->count;
    bool is_first = last->count > 0 && position == 0;
    if (id == last->after_id || (last->after_id == OTHER_PARENT && is_first))
        return count;
    bool is_last = last->count < 0 && position + 1 == descent_parent(path, 0)->page.width;
    return id == last->before_id || (last->before_id == OTHER_PARENT && is_last) ? -count : 0;
}

size_t descent_new_reads(struct paged *paged, const struct descent *path,
                         struct page_read *reads[PAGE_READS_MAX])
{
    size_t count = 0;
    reads[count++] = new_read(paged, path);
    if (path->level > 0 || path->height == 0)
        return count;
    struct read_ahead *state = &paged->trees[path->order].read_ahead;
    struct inner *parent = descent_parent(path, 0);
    struct descent neighbour = *path;
    int ahead = choose_read_ahead(state, path), step = ahead < 0 ? -1 : 1;
    int first = (int)descent_position(path, 0), last = first;
    uint64_t size = 0;
    while (last - first != ahead && last + step >= 0 && last + step < parent->page.width) {
        neighbour.steps[0] = &parent->children[last + step];
        size += neighbour.steps[0]->size;
        if (size > READ_AHEAD_SIZE_MAX)
            break;
        if (neighbour.steps[0]->page == NULL)
            reads[count++] = new_read(paged, &neighbour);
        last += step;
    }
    *state = (struct read_ahead){.last_id = path->steps[0]->id + 1,
                                 .before_id = next_missing_id(parent, step < 0 ? last : first, -1),
                                 .after_id = next_missing_id(parent, step > 0 ? last : first, 1),
                                 .count = ahead};
    return count;
}

static bool load_page(struct paged *paged, const struct descent *path)
{
    struct pager *pager = paged->pager;
    ASSERT(pager != NULL);
    uint64_t command = pager->command;
    while (path->steps[path->level]->page == NULL) {
        struct page_read *reads[PAGE_READS_MAX];
        pager->fault(pager, paged, reads, descent_new_reads(paged, path, reads));
        if (pager->has_failed)
            return false;
        ASSERT(pager->command == command); /* Otherwise the path would have lost its pins. */
    }
    return true;
}

/* ---- pins ---- */

void descent_unpin(struct paged *paged, const struct descent *path)
{
    for (int level = path->level; level <= path->height; level++) {
        struct page *page = path->steps[level]->page;
        if (page == NULL || !page_is_pinned(paged, page) || --page->pins > 0)
            continue;
        paged->pager->pinned_size -= page->pinned_size;
        if (level > 0 || page->is_reused)
            continue;
        /* A walk over the whole value must not displace the pages that other commands use. */
        page_make_oldest(paged, page);
    }
}

static inline bool enter_page(struct paged *paged, struct descent *path)
{
    const struct descriptor *descriptor = path->steps[path->level];
    if (descriptor->page == NULL && (path->mode != DESCENT_LOAD || !load_page(paged, path)))
        return false;
    if (path->mode != DESCENT_PEEK && paged->pager != NULL)
        page_pin(paged, descriptor->page, descriptor_page_memory(descriptor, path->level));
    return true;
}

bool descent_enter(struct paged *paged, struct descent *path)
{
    return enter_page(paged, path);
}

/* ---- searches ---- */

/* Like bytes_compare. Compares whole words, without a call of memcmp, because most keys are short
 * or differ early. */
static inline int compare_keys(struct bytes a, struct bytes b)
{
    size_t shared = a.size < b.size ? a.size : b.size;
    if (shared < sizeof(uint64_t))
        return shared > 0 && a.data[0] != b.data[0] ? a.data[0] - b.data[0] : bytes_compare(a, b);
    /* The last word may overlap the one before it. */
    size_t at = 0, last = shared - sizeof(uint64_t);
    while (at < last && get_le64(a.data + at) == get_le64(b.data + at))
        at += sizeof(uint64_t);
    at = at < last ? at : last;
    uint64_t left = get_be64(a.data + at), right = get_be64(b.data + at);
    if (left != right)
        return left < right ? -1 : 1;
    return (a.size > b.size) - (a.size < b.size);
}

static inline bool is_before_child(struct bytes key, const struct inner *inner, uint32_t position)
{
    return compare_keys(key, descriptor_first_key(&inner->children[position])) < 0;
}

/* Returns the position of the last child that does not begin after the key, or else 0. Lists,
 * streams and queues mostly use the ends, so these are tried first. */
static uint32_t search_children(const struct inner *inner, struct bytes key)
{
    uint32_t low = 1, high = inner->page.width - 1U;
    if (high == 0 || !is_before_child(key, inner, high))
        return high;
    if (is_before_child(key, inner, low))
        return 0;
    while (high - low > 1) {
        uint32_t middle = (low + high) / 2;
        if (is_before_child(key, inner, middle))
            high = middle;
        else
            low = middle;
    }
    return low;
}

/* A command searches the same key several times, and a consumer of a stream continues where the
 * last one has ended. So the child of the last search is tried first. */
static inline struct descriptor *child_with_key(struct inner *inner, struct bytes key)
{
    uint32_t at = inner->last_position, width = inner->page.width;
    if (at >= width || (at > 0 && is_before_child(key, inner, at)) ||
        (at + 1 < width && !is_before_child(key, inner, at + 1)))
        inner->last_position = search_children(inner, key);
    return &inner->children[inner->last_position];
}

static void find_in_leaf(struct descent *path, struct bytes key)
{
    const struct leaf *leaf = descent_leaf(path);
    uint32_t low = 0, high = leaf->page.width;
    for (int probe = 0; low < high; probe++) {
        /* The first two probes are the ends of the leaf. */
        uint32_t middle = probe == 0 ? high - 1 : probe == 1 ? low : (low + high) / 2;
        int comparison = compare_keys(leaf_row(leaf, middle).key, key);
        if (comparison == 0) {
            path->at = middle;
            path->is_found = true;
            return;
        }
        if (comparison < 0)
            low = middle + 1;
        else
            high = middle;
    }
    path->at = low;
    path->is_found = false;
}

static inline bool enter_root(struct paged *paged, struct descent *path)
{
    struct page_tree *tree = &paged->trees[path->order];
    ASSERT(tree->root.count > 0 && tree->height >= path->lowest_level);
    path->level = path->height = tree->height;
    path->steps[path->level] = &tree->root;
    return (path->mode == DESCENT_PEEK || !is_failed(paged)) && enter_page(paged, path);
}

bool descent_to_key(struct paged *paged, struct descent *path, struct bytes key)
{
    if (!enter_root(paged, path))
        return false;
    while (path->level > path->lowest_level) {
        path->level--;
        path->steps[path->level] = child_with_key(descent_parent(path, path->level), key);
        if (!enter_page(paged, path))
            return false;
    }
    if (path->level == 0)
        find_in_leaf(path, key);
    return true;
}

/* Counts from the nearer end, and makes *rank relative to the child. */
static struct descriptor *child_with_rank(const struct descriptor *parent, uint64_t *rank)
{
    struct descriptor *child = as_inner(parent->page)->children;
    if (*rank < parent->count / 2) {
        for (; *rank >= child->count; child++)
            *rank -= child->count;
        return child;
    }
    uint64_t from_end = parent->count - *rank;
    for (child += parent->width - 1; from_end > child->count; child--)
        from_end -= child->count;
    *rank = child->count - from_end;
    return child;
}

bool descent_to_rank(struct paged *paged, struct descent *path, uint64_t rank)
{
    ASSERT(rank < paged->trees[path->order].root.count);
    if (!enter_root(paged, path))
        return false;
    while (path->level > path->lowest_level) {
        path->level--;
        path->steps[path->level] = child_with_rank(path->steps[path->level + 1], &rank);
        if (!enter_page(paged, path))
            return false;
    }
    path->at = (uint32_t)rank;
    path->is_found = true;
    return true;
}

uint64_t descent_rank(const struct descent *path)
{
    ASSERT(path->level == 0);
    uint64_t rank = path->at;
    for (int level = 0; level < path->height; level++) {
        const struct descriptor *child = descent_parent(path, level)->children;
        for (; child != path->steps[level]; child++)
            rank += child->count;
    }
    return rank;
}

const struct descriptor *descent_successor(const struct descent *path)
{
    for (int level = path->level; level < path->height; level++) {
        if (descent_position(path, level) + 1 < descent_parent(path, level)->page.width)
            return path->steps[level] + 1;
    }
    return NULL;
}
