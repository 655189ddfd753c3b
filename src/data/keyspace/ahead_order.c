#include "data/keyspace/ahead_order.h"

#include "base/util/endian.h"
#include "base/util/mem.h"

enum {
    KEY_SIZE = 20, /* be32 keyspace id, be64 order number, be64 position in the ahead ring */
    /* The tree is cleared when it has more keys than 2 * (changes in the ring) + SPARE_KEYS. */
    SPARE_KEYS = 1024,
};

/* A block of memory for keys of the tree. The tree itself stores only pointers to its keys. */
struct block {
    struct block *next;
    uint8_t keys[];
};

struct ahead_order {
    struct tree *tree;
    struct block *blocks;
    uint64_t seen; /* All positions of the ring before this one are in the tree. */
};

/* Empties the tree. The next walk sorts the whole ring again. */
static void clear_tree(struct ahead_order *order)
{
    tree_clear(order->tree);
    ASSERT(tree_count_max(order->tree) == 0); /* Otherwise the tree would point to freed blocks. */
    while (order->blocks != NULL) {
        struct block *block = order->blocks;
        order->blocks = block->next;
        mem_free(block);
    }
    order->seen = 0;
}

void ahead_order_free(struct ahead_order *order)
{
    if (order == NULL)
        return;
    clear_tree(order);
    tree_free(order->tree);
    mem_free(order);
}

/* Writes the key under which the tree stores a changed object. Several changes can have the same
 * order number, which is computed from a hash of the client's key. The position in the ahead ring
 * makes the tree key unique. */
static void write_tree_key(uint8_t *key, uint32_t ksid, uint64_t order, uint64_t position)
{
    put_be32(key, ksid);
    put_be64(key + 4, order);
    put_be64(key + 12, position);
}

/* Adds the changes made since the last walk. Keys whose changes were applied in the meantime stay
 * in the tree, and walks skip them. When they are the majority, the tree is built again. */
static void add_new_changes(struct ahead_order *order, const struct hot *hot)
{
    ASSERT(hot->head <= hot->tail && order->seen <= hot->tail);
    if (tree_count_max(order->tree) > 2 * (hot->tail - hot->head) + SPARE_KEYS)
        clear_tree(order);
    uint64_t from = order->seen > hot->head ? order->seen : hot->head;
    if (from >= hot->tail)
        return;
    struct block *block = mem_alloc(sizeof(*block) + (hot->tail - from) * KEY_SIZE);
    block->next = order->blocks;
    order->blocks = block;
    uint8_t *key = block->keys;
    for (uint64_t at = from; at < hot->tail; at++) {
        const struct hot_slot *slot = &hot->ring[at & hot->ring_mask];
        if (slot->object == NULL)
            continue;
        write_tree_key(key, slot->keyspace->id, slot->object->order, at);
        tree_put(order->tree, (struct tree_item){.key = bytes_of(key, KEY_SIZE)});
        key += KEY_SIZE;
    }
    ASSERT(key <= block->keys + (hot->tail - from) * KEY_SIZE);
    order->seen = hot->tail;
}

struct ahead_walk ahead_order_begin_walk(struct hot *hot, uint32_t ksid, uint64_t from)
{
    if (hot->ahead_order == NULL) {
        hot->ahead_order = mem_zero(sizeof(*hot->ahead_order));
        hot->ahead_order->tree = tree_new();
    }
    struct ahead_order *order = hot->ahead_order;
    uint8_t key[KEY_SIZE];
    add_new_changes(order, hot);
    ASSERT(order->seen == hot->tail || hot->head == hot->tail);
    write_tree_key(key, ksid, from, 0);
    return (struct ahead_walk){hot, ksid, tree_seek(order->tree, bytes_of(key, sizeof(key)))};
}

/* Returns the object of the next changed key, or NULL. Skips positions of the ring that are empty,
 * because their change was applied or replaced by a newer one. */
const struct object *ahead_walk_next(struct ahead_walk *walk)
{
    const struct hot *hot = walk->hot;
    struct tree_item item;
    while (tree_next(&walk->cursor, &item) && get_be32(item.key.data) == walk->ksid) {
        uint64_t position = get_be64(item.key.data + 12);
        ASSERT(position < hot->tail);
        const struct hot_slot *slot = &hot->ring[position & hot->ring_mask];
        if (position >= hot->head && slot->object != NULL)
            return slot->object;
    }
    return NULL;
}
