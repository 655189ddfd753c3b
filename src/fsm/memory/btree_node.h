/* A node of btree.h: sorted cells in one allocation, whose size follows its content.
 *
 *   node := head | slot 0 .. slot n-1 | free | cell n-1 .. cell 0
 *   cell := (suffix_size << 1 | is_external):le24 rest value
 *
 * The head has the prefix that all keys share. What follows it in a key is the suffix. The slot has
 * the first eight bytes of the suffix as a number, the hint, and the cell has the rest. Eight bytes
 * reach the hash of a K row even without a prefix, so a search seldom reads more than one cell. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/util/buf.h"

enum {
    BTREE_PREFIX_MAX = 16,
    BTREE_HINT_SIZE = 8,
    BTREE_CELL_HEAD_SIZE = 3,
    BTREE_CACHE_LINE_SIZE = 64,
};

struct __attribute__((packed, aligned(4))) btree_slot {
    uint64_t hint; /* big-endian; a short suffix is filled with zeros */
    uint32_t end;  /* the size of this cell and of all cells with lower numbers */
};

struct btree_node {
    uint64_t birth; /* the version of the tree that has created the node */
    uint32_t capacity;
    uint16_t count;
    uint8_t level; /* 0: a leaf */
    uint8_t prefix_size;
    uint8_t prefix[BTREE_PREFIX_MAX]; /* filled with zeros */
    struct btree_slot slots[];
};

struct btree_cell {
    struct bytes key; /* only the rest if the cell is in a node */
    struct bytes value;
    bool is_external; /* The value refers to another allocation. Only btree.c interprets it. */
};

/* Returns the end of a cell, which is also the end of its value. */
static inline const uint8_t *btree_node_cell_end(const struct btree_node *node, size_t at)
{
    return (const uint8_t *)node + node->capacity - (at == 0 ? 0 : node->slots[at - 1].end);
}

static inline size_t btree_node_suffix_size(const struct btree_node *node, size_t at)
{
    const uint8_t *cell = (const uint8_t *)node + node->capacity - node->slots[at].end;
    return ((size_t)cell[0] | (size_t)cell[1] << 8 | (size_t)cell[2] << 16) >> 1;
}

static inline size_t btree_rest_size(size_t suffix_size)
{
    return suffix_size > BTREE_HINT_SIZE ? suffix_size - BTREE_HINT_SIZE : 0;
}

static inline struct btree_cell btree_node_cell(const struct btree_node *node, size_t at)
{
    const uint8_t *cell = (const uint8_t *)node + node->capacity - node->slots[at].end;
    const uint8_t *rest = cell + BTREE_CELL_HEAD_SIZE;
    const uint8_t *value = rest + btree_rest_size(btree_node_suffix_size(node, at));
    return (struct btree_cell){
        .key = bytes_of(rest, (size_t)(value - rest)),
        .value = bytes_of(value, (size_t)(btree_node_cell_end(node, at) - value)),
        .is_external = (cell[0] & 1) != 0,
    };
}

/* Returns the bytes of the node that are in use. */
static inline size_t btree_node_size(const struct btree_node *node)
{
    return sizeof(*node) + node->count * sizeof(struct btree_slot) +
           (node->count == 0 ? 0 : node->slots[node->count - 1].end);
}

/* The caller frees each node by mem_free. */
struct btree_node *btree_node_new(uint8_t level, uint64_t birth);
struct btree_node *btree_node_copy(const struct btree_node *node, uint64_t birth);

/* Returns the number of the first cell whose key is not below `key`; node->count: there is none. */
size_t btree_node_search(const struct btree_node *node, struct bytes key, bool *is_equal);
/* Lets the processor fetch the cell that a search for the key will probably read. */
void btree_node_prefetch_cell(const struct btree_node *node, struct bytes key);
void btree_node_append_key(const struct btree_node *node, size_t at, struct buf *out);

/* The following functions return the new address of the node. The cell has a complete key, and
 * does not point into the node. REQUIRES: the keys stay sorted. */
struct btree_node *btree_node_insert(struct btree_node *node, size_t at, struct btree_cell cell);
/* REQUIRES: the cell has the key of the replaced one. */
struct btree_node *btree_node_replace(struct btree_node *node, size_t at, struct btree_cell cell);
struct btree_node *btree_node_remove(struct btree_node *node, size_t at);
/* Moves about the upper half of the bytes to a new node. REQUIRES: there are at least 4 cells. */
struct btree_node *btree_node_split(struct btree_node *node, struct btree_node **right);
/* Appends the cells of `right`, and frees this node. */
struct btree_node *btree_node_join(struct btree_node *node, struct btree_node *right);
