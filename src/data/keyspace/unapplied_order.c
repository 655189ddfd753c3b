#include "data/keyspace/unapplied_order.h"

#include "base/util/endian.h"
#include "base/util/mem.h"

enum {
    /* be32 keyspace id, be64 order number, be64 position in the ring of unapplied changes. */
    KEY_SIZE = 20,
    /* The tree is cleared when it has more keys than 2 * (changes in the ring) + SPARE_KEYS. */
    SPARE_KEYS = 1024,
};

/* A block of memory for keys of the tree. The tree itself stores only pointers to its keys. */
struct block {
    struct block *next;
    uint8_t keys[];
};

struct unapplied_order {
    struct tree *tree;
    struct block *blocks;
    uint64_t seen; /* All positions of the ring before this one are in the tree. */
};

/* Empties the tree. The next walk sorts the whole ring again. */
static void clear_tree(struct unapplied_order *order)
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

void unapplied_order_free(struct unapplied_order *order)
{
    if (order == NULL)
        return;
    clear_tree(order);
    tree_free(order->tree);
    mem_free(order);
}

/* Writes the key under which the tree stores a changed object. Several changes can have the same
 * order number, which is computed from a hash of the client's key. The position in the ring of
 * unapplied changes makes the tree key unique. */
static void write_tree_key(uint8_t *key, uint32_t ksid, uint64_t order, uint64_t position)
{
    put_be32(key, ksid);
    put_be64(key + 4, order);
    put_be64(key + 12, position);
}

/* Adds the changes made since the last walk. Keys whose changes were applied in the meantime stay
 * in the tree, and walks skip them. When they are the majority, the tree is built again. */
static void add_new_changes(struct unapplied_order *order, const struct object_cache *cache)
{
    ASSERT(cache->head <= cache->tail && order->seen <= cache->tail);
    if (tree_count_max(order->tree) > 2 * (cache->tail - cache->head) + SPARE_KEYS)
        clear_tree(order);
    uint64_t from = order->seen > cache->head ? order->seen : cache->head;
    if (from >= cache->tail)
        return;
    struct block *block = mem_alloc(sizeof(*block) + (cache->tail - from) * KEY_SIZE);
    block->next = order->blocks;
    order->blocks = block;
    uint8_t *key = block->keys;
    for (uint64_t at = from; at < cache->tail; at++) {
        const struct cache_slot *slot = &cache->ring[at & cache->ring_mask];
        if (slot->object == NULL)
            continue;
        write_tree_key(key, slot->keyspace->id, slot->object->order, at);
        tree_put(order->tree, (struct tree_item){.key = bytes_of(key, KEY_SIZE)});
        key += KEY_SIZE;
    }
    ASSERT(key <= block->keys + (cache->tail - from) * KEY_SIZE);
    order->seen = cache->tail;
}

struct unapplied_walk unapplied_order_begin_walk(struct object_cache *cache, uint32_t ksid,
                                                 uint64_t from)
{
    if (cache->unapplied_order == NULL) {
        cache->unapplied_order = mem_zero(sizeof(*cache->unapplied_order));
        cache->unapplied_order->tree = tree_new();
    }
    struct unapplied_order *order = cache->unapplied_order;
    uint8_t key[KEY_SIZE];
    add_new_changes(order, cache);
    ASSERT(order->seen == cache->tail || cache->head == cache->tail);
    write_tree_key(key, ksid, from, 0);
    return (struct unapplied_walk){cache, ksid, tree_seek(order->tree, bytes_of(key, sizeof(key)))};
}

/* Returns the object of the next changed key, or NULL. Skips positions of the ring that are empty,
 * because their change was applied or replaced by a newer one. */
const struct object *unapplied_walk_next(struct unapplied_walk *walk)
{
    const struct object_cache *cache = walk->cache;
    struct tree_item item;
    while (tree_next(&walk->cursor, &item) && get_be32(item.key.data) == walk->ksid) {
        uint64_t position = get_be64(item.key.data + 12);
        ASSERT(position < cache->tail);
        const struct cache_slot *slot = &cache->ring[position & cache->ring_mask];
        if (position >= cache->head && slot->object != NULL)
            return slot->object;
    }
    return NULL;
}
