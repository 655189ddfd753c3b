/* Inserts and removes rows, and splits and merges pages.
 *
 * Rows move between leaves in only two ways, on which paged_scan relies: a split moves rows to a
 * new leaf, which has the highest id, and a merge moves rows to the leaf with the higher id. Pages
 * never lend rows to their neighbours. So a page may have any width, but no page is empty, and the
 * trees are valid at each fault. */
#include "data/paged/page_tree.h"

#include "base/codec/rows.h"

/* One insertion splits its leaf at most so often, and each split adds at most one level. */
enum { SPLITS_MAX = 8 };

/* Where the next rows are expected. Splits then leave full pages behind. */
enum growth { GROWTH_ANYWHERE, GROWTH_UPWARDS, GROWTH_DOWNWARDS };

bool page_tree_find(struct paged *paged, int order, struct bytes key, struct descent *path)
{
    const struct page_tree *tree = &paged->trees[order];
    descent_init(path, order, DESCENT_LOAD);
    if (tree->root.count == 0)
        return !is_failed(paged);
    if (tree->height + SPLITS_MAX < PAGE_LEVELS_MAX)
        return descent_to_key(paged, path, key);
    paged_report_damage(paged); /* No disk is large enough for such a tree. */
    return false;
}

/* ---- descriptors along a path ---- */

static void note_leaf(struct buf *moves, enum row_op op, const struct descriptor *leaf)
{
    if (moves == NULL)
        return;
    uint8_t id[sizeof(uint64_t)];
    put_be64(id, leaf->id);
    rows_append(moves, op, bytes_of(id, sizeof(id)),
                op == ROW_PUT ? descriptor_first_key(leaf) : bytes_of(NULL, 0));
}

/* Records a change of the leaf in all descriptors of the path. The differences wrap around. */
static void count_change(struct paged *paged, const struct descent *path, uint64_t count,
                         uint64_t size)
{
    path->steps[0]->width = path->steps[0]->page->width;
    for (int level = 0; level <= path->height; level++) {
        struct descriptor *descriptor = path->steps[level];
        descriptor->count += count;
        descriptor->size += size;
        descriptor->is_changed = true;
        descriptor->needs_row |= count != 0 || size != 0;
        if (level < path->height)
            descent_parent(path, level)->changed_children |= UINT64_C(1)
                                                             << descent_position(path, level);
    }
    paged->version++;
    if (paged->pager != NULL)
        paged->pager->has_changed = true;
}

/* The page at this level has a new first key, and so have the pages that begin with this page. */
static void update_first_keys(struct paged *paged, const struct descent *path, int level)
{
    struct bytes key = page_first_key(path->steps[level]->page);
    descriptor_set_first_key(paged, path->steps[level], key);
    for (; level < path->height && descent_position(path, level) == 0; level++)
        descriptor_set_first_key(paged, path->steps[level + 1], key);
}

static struct descriptor new_page(struct paged *paged, int order, int level)
{
    return (struct descriptor){
        .page = page_new(paged, order, level), .id = paged->next_page_id++, .slot = SLOT_NONE};
}

/* ---- inserting ---- */

static void add_root(struct paged *paged, int order, struct descriptor right)
{
    struct page_tree *tree = &paged->trees[order];
    ASSERT(tree->height + 1 < PAGE_LEVELS_MAX);
    struct descriptor left = tree->root;
    left.slot = SLOT_NONE;
    tree->root = new_page(paged, order, ++tree->height);
    struct inner *inner = as_inner(tree->root.page);
    inner->children[0] = left;
    inner->children[1] = right;
    inner->page.width = 2;
    descriptor_refresh(paged, &tree->root);
}

/* Moves the tail of `left`, from `cut` on, to the empty page `right`. */
static void divide(struct paged *paged, struct descriptor *left, uint32_t cut,
                   struct descriptor *right)
{
    ASSERT(cut > 0);
    page_move_tail(paged, left->page, cut, right->page);
    descriptor_refresh(paged, left);
    descriptor_refresh(paged, right);
}

/* Adds a leaf after the leaf of the path, and splits the inner pages that become too wide. */
static void add_leaf(struct paged *paged, const struct descent *path, struct descriptor added,
                     enum growth growth)
{
    for (int level = 0; level < path->height; level++) {
        struct inner *parent = descent_parent(path, level);
        uint32_t at = descent_position(path, level) + 1;
        uint32_t width = ++parent->page.width;
        memmove(&parent->children[at + 1], &parent->children[at], (width - 1 - at) * sizeof(added));
        parent->children[at] = added;
        parent->changed_children = CHILDREN_REARRANGED;
        path->steps[level + 1]->width = (uint8_t)width;
        path->steps[level + 1]->needs_row = true;
        if (width <= limits_of(paged).rows_max)
            return;
        bool is_at_end =
            growth == GROWTH_UPWARDS ? at == width - 1 : growth == GROWTH_DOWNWARDS && at == 1;
        added = new_page(paged, path->order, level + 1);
        divide(paged, path->steps[level + 1], is_at_end ? at : width / 2, &added);
    }
    add_root(paged, path->order, added);
}

static bool must_split(const struct paged *paged, const struct descriptor *leaf)
{
    struct page_limits limits = limits_of(paged);
    return leaf->width > limits.rows_max || (leaf->width > 1 && leaf->size > limits.size_max);
}

/* Returns the number of rows that stay in the leaf when it is split after a put at `at`. */
static uint32_t choose_cut(const struct paged *paged, const struct leaf *leaf, uint32_t at,
                           enum growth growth)
{
    uint32_t width = leaf->page.width;
    if (paged_row_size(leaf_row(leaf, at)) > limits_of(paged).size_max)
        return at > 0 ? at : 1;
    if (growth != GROWTH_ANYWHERE)
        return at + 1 < width ? at + 1 : at;
    return width / 2;
}

static void split_leaf(struct paged *paged, const struct descent *path, enum growth growth,
                       struct buf *moves)
{
    struct leaf *left = descent_leaf(path);
    struct descriptor right = new_page(paged, path->order, 0);
    uint32_t cut = choose_cut(paged, left, path->at, growth);
    bool is_appended = growth == GROWTH_UPWARDS && cut == path->at;
    if (is_appended && left->size <= 2 * (size_t)limits_of(paged).size_max)
        leaf_resize(paged, as_leaf(right.page), left->page.width, left->size); /* it will fill */
    divide(paged, path->steps[0], cut, &right);
    if (is_appended)
        as_leaf(right.page)->next_in_run = 1;
    else if (growth == GROWTH_UPWARDS)
        left->next_in_run = (uint8_t)cut;
    else if (growth == GROWTH_ANYWHERE && left->page.width > 1)
        leaf_resize(paged, left, 0, 0);
    note_leaf(moves, ROW_PUT, &right);
    add_leaf(paged, path, right, growth);
}

/* Splits the leaf until the part with the new row is within the limits. The other parts are no
 * larger than the leaf was before. */
static void split(struct paged *paged, struct descent *path, enum growth growth, struct buf *moves)
{
    uint64_t rank = descent_rank(path);
    path->mode = DESCENT_PEEK;
    for (int count = 0; count < SPLITS_MAX && must_split(paged, path->steps[0]); count++) {
        split_leaf(paged, path, growth, moves);
        growth = GROWTH_ANYWHERE;
        bool is_in_memory = descent_to_rank(paged, path, rank);
        ASSERT(is_in_memory);
    }
}

/* An insertion at the end of a leaf proves nothing alone: keys that descend towards a full leaf
 * would each get a leaf of their own. */
static enum growth guess_growth(const struct descent *path)
{
    const struct leaf *leaf = descent_leaf(path);
    if (path->at == 0)
        return GROWTH_DOWNWARDS; /* Only the first leaf receives keys below its first key. */
    if (path->at == leaf->next_in_run ||
        (path->at == leaf->page.width && descent_successor(path) == NULL))
        return GROWTH_UPWARDS;
    return GROWTH_ANYWHERE;
}

void page_tree_put(struct paged *paged, struct descent *path, struct paged_row row,
                   struct buf *moves)
{
    struct page_tree *tree = &paged->trees[path->order];
    if (tree->root.count == 0) {
        tree->root = new_page(paged, path->order, 0);
        path->steps[0] = &tree->root;
        path->level = path->height = tree->height = 0;
    }
    struct leaf *leaf = descent_leaf(path);
    uint64_t size_before = leaf->size;
    enum growth growth = GROWTH_ANYWHERE;
    if (path->is_found) {
        leaf_replace(paged, leaf, path->at, row);
    } else {
        growth = guess_growth(path);
        leaf_insert(paged, leaf, path->at, row);
        leaf->next_in_run = (uint8_t)(path->at + 1);
    }
    count_change(paged, path, !path->is_found, leaf->size - size_before);
    if (!path->is_found && path->at == 0) {
        update_first_keys(paged, path, 0);
        note_leaf(moves, ROW_PUT, path->steps[0]);
    }
    if (must_split(paged, path->steps[0]))
        split(paged, path, growth, moves);
}

/* ---- removing ---- */

static void delete_empty_page(struct paged *paged, struct descriptor *descriptor)
{
    struct page *page = descriptor->page;
    ASSERT(page->width == 0);
    if (page->level > 0 && as_inner(page)->stored_slots != 0) {
        struct retired_page retired = {descriptor->id, as_inner(page)->stored_slots};
        buf_append(&paged->retired, bytes_of(&retired, sizeof(retired)));
    }
    if (page_is_pinned(paged, page))
        paged->pager->pinned_size -= page->pinned_size;
    page_free(paged, page);
    descriptor_set_first_key(paged, descriptor, bytes_of(NULL, 0));
    *descriptor = (struct descriptor){0};
}

/* Deletes an empty child of the page at level + 1 of the path. */
static void remove_child(struct paged *paged, const struct descent *path, int level, uint32_t at)
{
    struct inner *parent = descent_parent(path, level);
    delete_empty_page(paged, &parent->children[at]);
    path->steps[level + 1]->width = --parent->page.width;
    parent->changed_children = CHILDREN_REARRANGED;
    memmove(&parent->children[at], &parent->children[at + 1],
            (parent->page.width - at) * sizeof(parent->children[0]));
    if (at == 0 && parent->page.width > 0)
        update_first_keys(paged, path, level + 1);
}

/* True if the rows or children fill at most so many quarters of a page. */
static bool fits_in_quarters(const struct paged *paged, int level, uint64_t width, uint64_t size,
                             uint64_t quarters)
{
    struct page_limits limits = limits_of(paged);
    return 4 * width <= quarters * limits.rows_max &&
           (level > 0 || 4 * size <= quarters * limits.size_max);
}

/* Returns the neighbour with which a small page should merge, or NULL. The result has room left, so
 * that it is not split again at once. A page that a queue drains has a full neighbour. */
static struct descriptor *find_partner(const struct paged *paged, const struct descent *path,
                                       int level)
{
    struct descriptor *small = path->steps[level];
    if (!fits_in_quarters(paged, level, small->width, small->size, 1))
        return NULL;
    uint32_t at = descent_position(path, level);
    struct descriptor *neighbours[] = {at > 0 ? small - 1 : NULL,
                                       at + 1 < descent_parent(path, level)->page.width ? small + 1
                                                                                        : NULL};
    struct descriptor *partner = NULL;
    for (size_t i = 0; i < 2; i++) {
        struct descriptor *other = neighbours[i];
        if (other != NULL && (partner == NULL || partner->page == NULL) &&
            fits_in_quarters(paged, level, (uint64_t)small->width + other->width,
                             small->size + other->size, 3))
            partner = other;
    }
    return partner;
}

/* Returns true if the page at this level has merged with a neighbour. */
static bool merge(struct paged *paged, struct descent *path, int level, struct buf *moves)
{
    struct descriptor *small = path->steps[level];
    struct descriptor *partner = find_partner(paged, path, level);
    if (partner == NULL)
        return false;
    path->steps[level] = partner;
    path->level = level;
    if (!descent_enter(paged, path))
        return false;
    struct descriptor *left = small < partner ? small : partner;
    struct descriptor *right = left + 1;
    page_move_tail(paged, right->page, 0, left->page);
    descriptor_refresh(paged, left);
    if (level == 0) {
        note_leaf(moves, ROW_DELETE, left->id < right->id ? left : right);
        if (left->id < right->id) {
            left->id = right->id;
            note_leaf(moves, ROW_PUT, left);
        }
    }
    remove_child(paged, path, level, (uint32_t)(right - descent_parent(path, level)->children));
    return true;
}

/* Replaces a root that has one child by this child. */
static void shorten(struct paged *paged, struct page_tree *tree)
{
    while (tree->height > 0 && tree->root.page != NULL && tree->root.width == 1) {
        struct descriptor child = as_inner(tree->root.page)->children[0];
        tree->root.page->width = 0;
        delete_empty_page(paged, &tree->root);
        tree->root = child;
        tree->height--;
    }
}

void page_tree_remove(struct paged *paged, struct descent *path, struct buf *moves)
{
    ASSERT(path->is_found && path->mode == DESCENT_LOAD);
    struct page_tree *tree = &paged->trees[path->order];
    struct leaf *leaf = descent_leaf(path);
    uint64_t size_before = leaf->size;
    leaf_remove(paged, leaf, path->at);
    leaf->next_in_run = (uint8_t)(leaf->next_in_run - (path->at < leaf->next_in_run));
    count_change(paged, path, UINT64_MAX, leaf->size - size_before);
    if (leaf->page.width == 0) {
        note_leaf(moves, ROW_DELETE, path->steps[0]);
    } else if (path->at == 0) {
        update_first_keys(paged, path, 0);
        note_leaf(moves, ROW_PUT, path->steps[0]);
    }
    int level = 0;
    for (; level < path->height && path->steps[level]->width == 0; level++)
        remove_child(paged, path, level, descent_position(path, level));
    if (tree->root.width == 0) {
        delete_empty_page(paged, &tree->root);
        tree->height = 0;
        return;
    }
    while (level < path->height && merge(paged, path, level, moves))
        level++;
    shorten(paged, tree);
}
