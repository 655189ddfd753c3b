/* Lists.
 *
 * In memory, a list that fits into its K row is one pack. A longer list is a chain of nodes. A node
 * is a pack, limited by list-max-listpack-size, or a single large element. A list may also
 * be paged (list_paged.h). If a paged list fails, its elements are empty and its iterators end
 * early.
 *
 * Rows (fsm/store/FORMAT.md): E order:be64 -> element      order with its sign bit flipped
 *     inline := count:le16 pack
 *
 * Each element has an order number, and the elements are sorted by it. So a push or an insertion
 * normally writes only one row. Pushed elements get order numbers that are LIST_STRIDE apart.
 * Between two of them there is room for about ten insertions before elements must be renumbered.
 * Each end of a list has room for 2^53 pushes: a million per second for 285 years. */
#pragma once

#include "data/paged/paged.h"

enum {
    LIST_SCRATCH = 24,
    LIST_STRIDE = 1024,
    LIST_PLAIN_SIZE = 8192, /* an element of this size or more gets a node of its own */
};

/* One element of a list. `element` points into the list or to `scratch`. It is valid until the list
 * changes. */
struct list_item {
    struct bytes element;
    char scratch[LIST_SCRATCH];
};

/* Reads the element at `index`, which must be below the number of elements. */
void list_get(const struct value *value, uint64_t index, struct list_item *item);

void list_push(struct edit *edit, struct bytes element, bool at_head);
void list_set(struct edit *edit, uint64_t index, struct bytes element);

/* Inserts an element before or after the one at pivot_index. If the edit describes its changes, no
 * earlier element may equal the pivot, because LINSERT finds the pivot by its bytes. */
void list_insert(struct edit *edit, uint64_t pivot_index, bool is_after, struct bytes element);

/* Removes `count` elements, beginning with the one at index `from`. All of them must exist. If the
 * edit describes its changes, they must be at one end of the list. O(count + nodes). */
void list_remove(struct edit *edit, uint64_t from, uint64_t count);

/* Removes up to `most` elements that equal `element`, beginning at the head or at the tail of the
 * list. Returns the number of removed elements. */
uint64_t list_remove_equal(struct edit *edit, struct bytes element, uint64_t most, bool from_tail);

/* An iterator that starts at element `index` and moves forwards or backwards. It is valid until the
 * next change of the list. */
struct list_walk {
    const struct value *value;
    const void *node;
    uint32_t at; /* position in the pack of the node */
    uint64_t left;
    bool is_reverse;
    struct paged_cursor rows; /* only for a paged list */
};

/* list_walk_begin creates an iterator. list_next reads its next element, and returns false at the
 * end of the list. */
struct list_walk list_walk_begin(const struct value *value, uint64_t index, bool is_reverse);
bool list_next(struct list_walk *walk, struct list_item *item);

/* Like list_walk_begin, for a caller that keeps no element after the next step. The iterator can
 * visit a paged list that does not fit into memory. */
struct list_walk list_search_begin(const struct value *value, uint64_t index, bool is_reverse);
