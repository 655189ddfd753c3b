/* An ordered map from byte keys (memcmp order, a prefix sorts first) to borrowed values: a B+tree.
 * All keys of a node share a prefix, and next to each pointer the node stores the eight key bytes
 * after that prefix. Keys that begin alike, as row keys do (kind, keyspace, object), are therefore
 * compared without reading the keys themselves.
 *
 * The tree borrows keys and values. The memory of every key that was ever put must remain valid
 * until the tree is cleared or freed, even if the item was replaced, because inner nodes may still
 * point to the key. Values are never read.
 *
 * The tree has no lock: only one thread may write, and other threads may read only while no thread
 * writes. tree_put and tree_find are O(log n). New items are not sorted at once: each leaf collects
 * some of them first. The tree needs about 46 bytes for each key. Keys cannot be removed: the row
 * buffer stores a delete as an item with the flag set, and is discarded as a whole. */
#pragma once

#include "base/util/bytes.h"

enum {
    TREE_KEY_MAX = 1 << 24,
    TREE_NODE_SLOTS = 256, /* tree_cursor has an array with one byte for each slot of a leaf */
};

struct tree;

struct tree_item {
    struct bytes key;
    struct bytes value; /* at most UINT32_MAX bytes */
    bool flag;          /* the owner of the tree defines the meaning */
};

struct tree *tree_new(void);
void tree_free(struct tree *tree);  /* NULL is legal */
void tree_clear(struct tree *tree); /* O(nodes / 32): nodes are freed in slabs */

/* Adds or replaces an item. key.size is 1..TREE_KEY_MAX. */
void tree_put(struct tree *tree, struct tree_item item);

/* Does the same as tree_put for each item, in this order. It is faster if the tree is not in the
 * processor's cache, because it waits for the memory of several items at once. */
void tree_put_all(struct tree *tree, const struct tree_item *items, size_t count);

/* Returns true and sets *out (may be NULL) if the key exists. */
bool tree_find(const struct tree *tree, struct bytes key, struct tree_item *out);

/* Returns the number of items, and some that were replaced: they are counted until the tree has
 * sorted their leaf. 0 means that the tree is empty. */
size_t tree_count_max(const struct tree *tree);
size_t tree_memory(const struct tree *tree); /* size of the nodes, without keys and values */

/* A position in the tree. The cursor is valid until the next tree_put or tree_clear. */
struct tree_cursor {
    const struct tree_node *leaf; /* NULL at the end */
    uint16_t position;            /* in `order` */
    uint16_t count;
    uint8_t order[TREE_NODE_SLOTS]; /* the slots of the leaf in key order */
};

struct tree_cursor tree_first(const struct tree *tree);
/* Returns the position of the first item whose key is `from` or higher. */
struct tree_cursor tree_seek(const struct tree *tree, struct bytes from);

/* Sets *out to the item at the cursor and moves the cursor to the next item. Returns false at the
 * end of the tree. */
bool tree_next(struct tree_cursor *cursor, struct tree_item *out);

/* These functions return the items in descending key order. */
struct tree_cursor tree_last(const struct tree *tree);
bool tree_previous(struct tree_cursor *cursor, struct tree_item *out);

/* Asserts the order, the counts, the prefixes and the separators of all nodes. O(n). For tests. */
void tree_check(const struct tree *tree);
