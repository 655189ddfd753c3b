/* The B+tree: search, insertion, removal, and building from a sorted array. See ranked.h. */
#include "data/containers/ranked.h"

#include <stdlib.h>

#include "base/util/assert.h"
#include "base/util/mem.h"

enum {
    LEAF_MAX = 62, /* maximum number of entries of a leaf, which has 1 KiB */
    INNER_MAX = 32,
    /* ranked_build puts this many entries into a leaf, so that there is room for insertions. */
    BUILD_LEAF = 54,
    BUILD_INNER = 28,
    RADIX = 256,
    RADIX_COUNT_MIN = 2048, /* for fewer entries, a comparison sort is faster */
};

struct node {
    uint16_t count;
    bool is_leaf;
};

struct ranked_leaf {
    struct node node;
    struct ranked_leaf *prev, *next;
    struct ranked_entry entries[LEAF_MAX];
};

/* An inner node. For each child, `first` is the smallest entry below the child, and `size` is the
 * number of entries below the child. */
struct inner {
    struct node node;
    struct ranked_entry first[INNER_MAX];
    uint32_t size[INNER_MAX];
    struct node *children[INNER_MAX];
};

struct ranked {
    struct node *root;
    uint64_t count;
    size_t memory;
};

static struct ranked_leaf *as_leaf(struct node *node)
{
    ASSERT(node->is_leaf);
    return CONTAINER_OF(node, struct ranked_leaf, node);
}

static struct inner *as_inner(struct node *node)
{
    ASSERT(!node->is_leaf);
    return CONTAINER_OF(node, struct inner, node);
}

static int compare(struct ranked_entry a, struct ranked_entry b)
{
    if (a.score != b.score)
        return a.score < b.score ? -1 : 1;
    return a.element == b.element ? 0
                                  : bytes_compare(element_key(a.element), element_key(b.element));
}

/* Returns true if the entry is before the bound. */
static bool is_before_bound(struct ranked_entry entry, const struct ranked_bound *bound)
{
    if (entry.score != bound->score)
        return entry.score < bound->score;
    if (bound->which != RANKED_AT_MEMBER)
        return bound->which == RANKED_AFTER_ALL;
    int order = bytes_compare(element_key(entry.element), bound->member);
    return bound->is_after ? order <= 0 : order < 0;
}

/* ---- nodes ---- */

static struct ranked_leaf *leaf_new(struct ranked *ranked)
{
    struct ranked_leaf *leaf = mem_alloc(sizeof(*leaf));
    leaf->node = (struct node){.is_leaf = true};
    leaf->prev = leaf->next = NULL;
    ranked->memory += mem_size(leaf);
    return leaf;
}

static struct inner *inner_new(struct ranked *ranked)
{
    struct inner *inner = mem_alloc(sizeof(*inner));
    inner->node = (struct node){.is_leaf = false};
    ranked->memory += mem_size(inner);
    return inner;
}

static void node_free(struct ranked *ranked, struct node *node)
{
    void *memory = node->is_leaf ? (void *)as_leaf(node) : (void *)as_inner(node);
    ranked->memory -= mem_size(memory);
    mem_free(memory);
}

static struct ranked_entry first_entry_of(struct node *node)
{
    ASSERT(node->count > 0);
    return node->is_leaf ? as_leaf(node)->entries[0] : as_inner(node)->first[0];
}

static uint32_t count_entries_below(struct node *node)
{
    if (node->is_leaf)
        return node->count;
    const struct inner *inner = as_inner(node);
    uint32_t size = 0;
    for (uint32_t i = 0; i < node->count; i++)
        size += inner->size[i];
    return size;
}

static void set_child(struct inner *inner, uint32_t at, struct node *child)
{
    inner->children[at] = child;
    inner->first[at] = first_entry_of(child);
    inner->size[at] = count_entries_below(child);
}

/* Moves `count` children from index `from` of source to index `to` of target. Both may be the same
 * node. */
static void move_children(struct inner *target, uint32_t to, const struct inner *source,
                          uint32_t from, uint32_t count)
{
    memmove(target->first + to, source->first + from, count * sizeof(source->first[0]));
    memmove(target->size + to, source->size + from, count * sizeof(source->size[0]));
    memmove(target->children + to, source->children + from, count * sizeof(source->children[0]));
}

struct ranked *ranked_new(void)
{
    struct ranked *ranked = mem_zero(sizeof(*ranked));
    ranked->memory = mem_size(ranked);
    ranked->root = &leaf_new(ranked)->node;
    return ranked;
}

static void free_subtree(struct ranked *ranked, struct node *node)
{
    for (uint32_t i = 0; !node->is_leaf && i < node->count; i++)
        free_subtree(ranked, as_inner(node)->children[i]);
    node_free(ranked, node);
}

void ranked_free(struct ranked *ranked)
{
    if (ranked == NULL)
        return;
    free_subtree(ranked, ranked->root);
    mem_free(ranked);
}

uint64_t ranked_count(const struct ranked *ranked)
{
    return ranked->count;
}

size_t ranked_memory(const struct ranked *ranked)
{
    return ranked->memory;
}

/* ---- insertion ---- */

/* Returns the index of the child to which the entry belongs: the last child whose first entry is
 * not above this entry. */
static uint32_t child_index(const struct inner *inner, struct ranked_entry entry)
{
    uint32_t from = 0, to = inner->node.count;
    while (to - from > 1) {
        uint32_t middle = from + (to - from) / 2;
        if (compare(inner->first[middle], entry) <= 0)
            from = middle;
        else
            to = middle;
    }
    return from;
}

static uint32_t leaf_index(const struct ranked_leaf *leaf, struct ranked_entry entry)
{
    uint32_t from = 0, to = leaf->node.count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        if (compare(leaf->entries[middle], entry) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

static void put_in_leaf(struct ranked_leaf *leaf, uint32_t at, struct ranked_entry entry)
{
    memmove(leaf->entries + at + 1, leaf->entries + at,
            (leaf->node.count - at) * sizeof(leaf->entries[0]));
    leaf->entries[at] = entry;
    leaf->node.count++;
}

/* Splits a leaf: the first `keep` entries stay, and the others move to a new leaf. Returns the new
 * leaf. */
static struct ranked_leaf *split_leaf(struct ranked *ranked, struct ranked_leaf *leaf,
                                      uint32_t keep)
{
    struct ranked_leaf *right = leaf_new(ranked);
    right->node.count = (uint16_t)(leaf->node.count - keep);
    memcpy(right->entries, leaf->entries + keep, right->node.count * sizeof(right->entries[0]));
    leaf->node.count = (uint16_t)keep;
    right->next = leaf->next;
    right->prev = leaf;
    if (right->next != NULL)
        right->next->prev = right;
    leaf->next = right;
    return right;
}

/* Inserts an entry into a leaf. If the leaf is full, splits it and returns the new leaf, which is
 * its right neighbour. Otherwise returns NULL. */
static struct node *add_to_leaf(struct ranked *ranked, struct ranked_leaf *leaf,
                                struct ranked_entry entry)
{
    uint32_t at = leaf_index(leaf, entry);
    if (leaf->node.count < LEAF_MAX) {
        put_in_leaf(leaf, at, entry);
        return NULL;
    }
    /* If the entry is the first or the last one of the index, the full leaf is not divided in half.
     * So leaves stay nearly full if entries are added in ascending or descending order. */
    bool is_last = at == LEAF_MAX && leaf->next == NULL;
    bool is_first = at == 0 && leaf->prev == NULL;
    uint32_t keep = is_last ? LEAF_MAX - 1 : is_first ? 1 : LEAF_MAX / 2;
    struct ranked_leaf *right = split_leaf(ranked, leaf, keep);
    if (at <= keep && !is_last)
        put_in_leaf(leaf, at, entry);
    else
        put_in_leaf(right, at - keep, entry);
    return &right->node;
}

static void put_child(struct inner *inner, uint32_t at, struct node *child)
{
    move_children(inner, at + 1, inner, at, inner->node.count - at);
    set_child(inner, at, child);
    inner->node.count++;
}

/* Inserts a child into an inner node. If the node is full, splits it and returns the new node,
 * which is its right neighbour. Otherwise returns NULL. */
static struct node *add_child(struct ranked *ranked, struct inner *inner, uint32_t at,
                              struct node *child)
{
    if (inner->node.count < INNER_MAX) {
        put_child(inner, at, child);
        return NULL;
    }
    uint32_t keep = at == INNER_MAX ? INNER_MAX - 1 : INNER_MAX / 2;
    struct inner *right = inner_new(ranked);
    right->node.count = (uint16_t)(INNER_MAX - keep);
    move_children(right, 0, inner, keep, right->node.count);
    inner->node.count = (uint16_t)keep;
    if (at <= keep && at < INNER_MAX)
        put_child(inner, at, child);
    else
        put_child(right, at - keep, child);
    return &right->node;
}

/* Inserts an entry below `node`. If this splits `node`, returns the new node, which is its right
 * neighbour. Otherwise returns NULL. */
static struct node *insert_entry(struct ranked *ranked, struct node *node,
                                 struct ranked_entry entry)
{
    if (node->is_leaf)
        return add_to_leaf(ranked, as_leaf(node), entry);
    struct inner *inner = as_inner(node);
    uint32_t at = child_index(inner, entry);
    struct node *right = insert_entry(ranked, inner->children[at], entry);
    if (right == NULL) {
        inner->size[at]++;
        inner->first[at] = first_entry_of(inner->children[at]);
        return NULL;
    }
    set_child(inner, at, inner->children[at]);
    return add_child(ranked, inner, at + 1, right);
}

void ranked_insert(struct ranked *ranked, struct ranked_entry entry)
{
    ASSERT(entry.score == entry.score);
    struct node *right = insert_entry(ranked, ranked->root, entry);
    ranked->count++;
    if (right == NULL)
        return;
    struct inner *root = inner_new(ranked);
    set_child(root, 0, ranked->root);
    set_child(root, 1, right);
    root->node.count = 2;
    ranked->root = &root->node;
}

/* ---- removal ---- */

static void unlink_leaf(struct ranked_leaf *leaf)
{
    if (leaf->prev != NULL)
        leaf->prev->next = leaf->next;
    if (leaf->next != NULL)
        leaf->next->prev = leaf->prev;
}

static void remove_child(struct ranked *ranked, struct inner *inner, uint32_t at)
{
    struct node *child = inner->children[at];
    if (child->is_leaf)
        unlink_leaf(as_leaf(child));
    node_free(ranked, child);
    inner->node.count--;
    move_children(inner, at, inner, at + 1, inner->node.count - at);
}

/* Moves all entries or children of `right` to the end of `left`. */
static void merge_into_left(struct node *left, struct node *right)
{
    if (left->is_leaf) {
        memcpy(as_leaf(left)->entries + left->count, as_leaf(right)->entries,
               right->count * sizeof(struct ranked_entry));
    } else {
        move_children(as_inner(left), left->count, as_inner(right), 0, right->count);
    }
    left->count = (uint16_t)(left->count + right->count);
}

/* Call this after an entry below the child was removed. Removes the child if it is empty. If the
 * child is small, merges it with a neighbour, unless the merged node would have too little room for
 * insertions. */
static void merge_small_child(struct ranked *ranked, struct inner *inner, uint32_t at)
{
    uint32_t most = inner->children[at]->is_leaf ? LEAF_MAX : INNER_MAX;
    if (inner->children[at]->count == 0) {
        remove_child(ranked, inner, at);
        return;
    }
    set_child(inner, at, inner->children[at]);
    if (inner->children[at]->count >= most / 4 || inner->node.count < 2)
        return;
    uint32_t left = at + 1 < inner->node.count ? at : at - 1;
    if (inner->children[left]->count + inner->children[left + 1]->count > most * 3 / 4)
        return;
    merge_into_left(inner->children[left], inner->children[left + 1]);
    set_child(inner, left, inner->children[left]);
    remove_child(ranked, inner, left + 1);
}

static void remove_entry(struct ranked *ranked, struct node *node, struct ranked_entry entry)
{
    if (node->is_leaf) {
        struct ranked_leaf *leaf = as_leaf(node);
        uint32_t at = leaf_index(leaf, entry);
        ASSERT(at < node->count && leaf->entries[at].element == entry.element);
        node->count--;
        memmove(leaf->entries + at, leaf->entries + at + 1,
                (node->count - at) * sizeof(leaf->entries[0]));
        return;
    }
    struct inner *inner = as_inner(node);
    uint32_t at = child_index(inner, entry);
    remove_entry(ranked, inner->children[at], entry);
    merge_small_child(ranked, inner, at);
}

void ranked_remove(struct ranked *ranked, struct ranked_entry entry)
{
    remove_entry(ranked, ranked->root, entry);
    ranked->count--;
    while (!ranked->root->is_leaf && ranked->root->count == 1) {
        struct node *root = ranked->root;
        ranked->root = as_inner(root)->children[0];
        node_free(ranked, root);
    }
    ASSERT(ranked->root->is_leaf || ranked->root->count > 1);
}

/* ---- building ---- */

static int compare_entries(const void *a, const void *b)
{
    return compare(*(const struct ranked_entry *)a, *(const struct ranked_entry *)b);
}

static bool is_sorted(const struct ranked_entry *entries, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        if (compare(entries[i - 1], entries[i]) >= 0)
            return false;
    }
    return true;
}

/* Converts a score to an integer. The integers have the same order as the scores. -0 and 0 become
 * the same integer. */
static uint64_t score_to_sortable_integer(double score)
{
    uint64_t bits;
    score += 0.0;
    memcpy(&bits, &score, sizeof(bits));
    return bits >> 63 != 0 ? ~bits : bits | UINT64_C(1) << 63;
}

/* Copies the entries from `from` to `to`, sorted by the byte of the score that begins at bit
 * `shift`. `sizes` contains how often each value of this byte occurs. Entries with equal bytes keep
 * their order. */
static void sort_by_byte(const struct ranked_entry *from, struct ranked_entry *to, size_t count,
                         const size_t *sizes, int shift)
{
    size_t places[RADIX], place = 0;
    for (size_t i = 0; i < RADIX; i++) {
        places[i] = place;
        place += sizes[i];
    }
    for (size_t i = 0; i < count; i++)
        to[places[score_to_sortable_integer(from[i].score) >> shift & (RADIX - 1)]++] = from[i];
}

static void count_byte_values(const struct ranked_entry *entries, size_t count,
                              size_t sizes[sizeof(double)][RADIX])
{
    for (size_t i = 0; i < count; i++) {
        uint64_t order = score_to_sortable_integer(entries[i].score);
        for (size_t byte = 0; byte < sizeof(double); byte++)
            sizes[byte][order >> (8 * byte) & (RADIX - 1)]++;
    }
}

/* Sorts the entries by score with a radix sort: it sorts once by each byte, beginning with the
 * lowest. Bytes that are equal in all scores are skipped. */
static void sort_by_score(struct ranked_entry *entries, size_t count)
{
    size_t sizes[sizeof(double)][RADIX] = {{0}};
    struct ranked_entry *other = mem_alloc(count * sizeof(*other));
    struct ranked_entry *from = entries, *to = other;
    count_byte_values(entries, count, sizes);
    for (int byte = 0; byte < (int)sizeof(double); byte++) {
        uint64_t first = score_to_sortable_integer(from[0].score) >> (8 * byte) & (RADIX - 1);
        if (sizes[byte][first] == count)
            continue;
        sort_by_byte(from, to, count, sizes[byte], 8 * byte);
        struct ranked_entry *sorted = to;
        to = from;
        from = sorted;
    }
    if (from != entries)
        memcpy(entries, from, count * sizeof(*entries));
    mem_free(other);
}

/* Sorts many entries: first by score, and then entries with equal scores by name. Building an index
 * of a million entries takes 47 ms with this function, instead of 180 ms with a comparison sort. If
 * many scores are equal, it takes 96 ms instead of 242 ms. */
static void sort_many_entries(struct ranked_entry *entries, size_t count)
{
    sort_by_score(entries, count);
    for (size_t begin = 0, end; begin < count; begin = end) {
        end = begin + 1;
        while (end < count && !(entries[begin].score < entries[end].score))
            end++;
        if (end - begin > 1)
            qsort(entries + begin, end - begin, sizeof(entries[0]), compare_entries);
    }
}

static void sort_entries(struct ranked_entry *entries, size_t count)
{
    if (is_sorted(entries, count))
        return;
    if (count >= RADIX_COUNT_MIN)
        sort_many_entries(entries, count);
    else
        qsort(entries, count, sizeof(entries[0]), compare_entries);
}

/* Builds the parents of `count` nodes. Writes them to the same array and returns their number. */
static size_t build_parents(struct ranked *ranked, struct node **nodes, size_t count)
{
    size_t made = 0;
    for (size_t at = 0; at < count; made++) {
        struct inner *inner = inner_new(ranked);
        /* The last two parents share the remaining nodes evenly, so that no parent has a single
         * child. */
        size_t left = count - at;
        size_t take_count = left <= BUILD_INNER      ? left
                            : left < 2 * BUILD_INNER ? left / 2
                                                     : BUILD_INNER;
        for (size_t i = 0; i < take_count; i++)
            set_child(inner, (uint32_t)i, nodes[at + i]);
        inner->node.count = (uint16_t)take_count;
        at += take_count;
        nodes[made] = &inner->node;
    }
    return made;
}

struct ranked *ranked_build(struct ranked_entry *entries, size_t count)
{
    struct ranked *ranked = ranked_new();
    if (count == 0)
        return ranked;
    sort_entries(entries, count);
    node_free(ranked, ranked->root);
    struct node **nodes = mem_alloc((count / BUILD_LEAF + 1) * sizeof(struct node *));
    size_t made = 0;
    for (size_t at = 0; at < count; made++) {
        struct ranked_leaf *leaf = leaf_new(ranked);
        size_t take_count = count - at < BUILD_LEAF ? count - at : BUILD_LEAF;
        memcpy(leaf->entries, entries + at, take_count * sizeof(entries[0]));
        leaf->node.count = (uint16_t)take_count;
        leaf->prev = made == 0 ? NULL : as_leaf(nodes[made - 1]);
        if (leaf->prev != NULL)
            leaf->prev->next = leaf;
        at += take_count;
        nodes[made] = &leaf->node;
    }
    while (made > 1)
        made = build_parents(ranked, nodes, made);
    ranked->root = nodes[0];
    ranked->count = count;
    mem_free(nodes);
    return ranked;
}

/* ---- reading ---- */

uint64_t ranked_count_before(const struct ranked *ranked, const struct ranked_bound *bound)
{
    struct node *node = ranked->root;
    uint64_t position = 0;
    while (!node->is_leaf) {
        const struct inner *inner = as_inner(node);
        uint32_t at = 0;
        while (at + 1 < node->count && is_before_bound(inner->first[at + 1], bound))
            position += inner->size[at++];
        node = inner->children[at];
    }
    const struct ranked_leaf *leaf = as_leaf(node);
    uint32_t from = 0, to = node->count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        if (is_before_bound(leaf->entries[middle], bound))
            from = middle + 1;
        else
            to = middle;
    }
    return position + from;
}

struct ranked_cursor ranked_at(const struct ranked *ranked, uint64_t rank)
{
    ASSERT(rank <= ranked->count);
    if (rank == ranked->count)
        return (struct ranked_cursor){0};
    struct node *node = ranked->root;
    while (!node->is_leaf) {
        const struct inner *inner = as_inner(node);
        uint32_t at = 0;
        while (rank >= inner->size[at])
            rank -= inner->size[at++];
        node = inner->children[at];
    }
    return (struct ranked_cursor){.leaf = as_leaf(node), .at = (uint32_t)rank};
}

struct ranked_entry ranked_get(const struct ranked_cursor *cursor)
{
    ASSERT(cursor->at < cursor->leaf->node.count);
    return cursor->leaf->entries[cursor->at];
}

void ranked_next(struct ranked_cursor *cursor)
{
    if (++cursor->at < cursor->leaf->node.count)
        return;
    cursor->leaf = cursor->leaf->next;
    cursor->at = 0;
}

void ranked_prev(struct ranked_cursor *cursor)
{
    ASSERT(cursor->leaf != NULL);
    if (cursor->at > 0) {
        cursor->at--;
        return;
    }
    cursor->leaf = cursor->leaf->prev;
    cursor->at = cursor->leaf == NULL ? 0 : cursor->leaf->node.count - 1u;
}

/* ---- check ---- */

static size_t check_node(struct node *node, bool is_root, uint32_t *size)
{
    ASSERT(is_root || node->count > 0);
    *size = node->count;
    if (node->is_leaf)
        return mem_size(as_leaf(node));
    const struct inner *inner = as_inner(node);
    size_t memory = mem_size(inner);
    *size = 0;
    for (uint32_t i = 0; i < node->count; i++) {
        uint32_t below;
        memory += check_node(inner->children[i], false, &below);
        ASSERT(below == inner->size[i]);
        ASSERT(first_entry_of(inner->children[i]).element == inner->first[i].element);
        *size += below;
    }
    return memory;
}

void ranked_check(const struct ranked *ranked)
{
    uint32_t size;
    size_t memory = mem_size(ranked) + check_node(ranked->root, true, &size);
    ASSERT(size == ranked->count && memory == ranked->memory);
    struct ranked_cursor cursor = ranked_at(ranked, 0);
    struct ranked_entry last = {0};
    uint64_t count = 0;
    for (; cursor.leaf != NULL; ranked_next(&cursor), count++) {
        struct ranked_entry entry = ranked_get(&cursor);
        ASSERT(count == 0 || compare(last, entry) < 0);
        last = entry;
    }
    ASSERT(count == ranked->count);
}
