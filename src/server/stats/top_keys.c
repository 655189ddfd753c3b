/* Each key has an upper bound of its weight: in its entry, or else in the cell of the filter that
 * its hash selects. The entries form a heap by this bound. A key replaces the lightest entry only
 * when its cell has become heavier, so the many rare keys cost an addition and no copy. */
#include "server/stats/top_keys.h"

#include <stdlib.h>

#include "base/codec/slot.h"
#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/hash.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"

enum { FILTER_CELLS = 4096 };

struct top_entry {
    struct hash_node node;
    struct buf name;
    size_t name_size;
    int database;
    uint16_t slot;
    size_t position; /* in the heap */
    uint64_t weight; /* added since the key has this entry */
    uint64_t bound;  /* `weight`, and the most that the key can have received before */
};

struct top_keys {
    const struct slot_rules *slot_rules;
    uint64_t hash_seed;
    struct hash_index index;
    size_t count;
    struct top_entry *heap[TOP_KEYS_MAX]; /* The entry with the lowest bound is the first. */
    struct top_entry entries[TOP_KEYS_MAX];
    uint64_t filter[FILTER_CELLS];
};

struct top_keys *top_keys_new(const struct slot_rules *slot_rules, uint64_t hash_seed)
{
    struct top_keys *top = mem_zero(sizeof(*top));
    top->slot_rules = slot_rules;
    top->hash_seed = hash_seed;
    return top;
}

void top_keys_free(struct top_keys *top)
{
    if (top == NULL)
        return;
    for (size_t i = 0; i < top->count; i++) {
        hash_index_remove(&top->index, &top->entries[i].node);
        buf_free(&top->entries[i].name);
    }
    hash_index_fini(&top->index);
    mem_free(top);
}

static void place(struct top_keys *top, struct top_entry *entry, size_t position)
{
    top->heap[position] = entry;
    entry->position = position;
}

/* Moves an entry whose bound has changed to its position in the heap. */
static void restore_heap(struct top_keys *top, struct top_entry *entry)
{
    size_t at = entry->position;
    for (; at > 0 && top->heap[(at - 1) / 2]->bound > entry->bound; at = (at - 1) / 2)
        place(top, top->heap[(at - 1) / 2], at);
    for (size_t child; (child = 2 * at + 1) < top->count; at = child) {
        child += child + 1 < top->count && top->heap[child + 1]->bound < top->heap[child]->bound;
        if (top->heap[child]->bound >= entry->bound)
            break;
        place(top, top->heap[child], at);
    }
    place(top, entry, at);
}

static struct bytes stored_part(struct bytes name)
{
    return bytes_of(name.data, name.size < TOP_KEYS_NAME_MAX ? name.size : TOP_KEYS_NAME_MAX);
}

/* Long names that begin alike are distinguished only by their size and their hash of 64 bits. */
static struct top_entry *find_entry(const struct top_keys *top, uint64_t hash, int database,
                                    struct bytes name)
{
    struct hash_node *node = hash_index_find(&top->index, hash);
    for (; node != NULL; node = hash_index_find_next(&top->index, node)) {
        struct top_entry *entry = CONTAINER_OF(node, struct top_entry, node);
        if (entry->database == database && entry->name_size == name.size &&
            bytes_equal(buf_bytes(&entry->name), stored_part(name)))
            return entry;
    }
    return NULL;
}

/* Returns an unused entry of the heap. If there is none, removes the key of the lightest one. */
static struct top_entry *take_entry(struct top_keys *top)
{
    if (top->count < TOP_KEYS_MAX) {
        struct top_entry *entry = &top->entries[top->count];
        place(top, entry, top->count++);
        return entry;
    }
    struct top_entry *entry = top->heap[0];
    uint64_t *cell = &top->filter[entry->node.hash % FILTER_CELLS];
    if (*cell < entry->bound)
        *cell = entry->bound;
    hash_index_remove(&top->index, &entry->node);
    return entry;
}

static struct top_entry *add_entry(struct top_keys *top, uint64_t hash, int database,
                                   struct bytes name)
{
    uint64_t bound = top->filter[hash % FILTER_CELLS];
    struct top_entry *entry = take_entry(top);
    buf_clear(&entry->name);
    buf_append(&entry->name, stored_part(name));
    entry->name_size = name.size;
    entry->database = database;
    entry->slot = slot_of_key(top->slot_rules, name);
    entry->weight = 0;
    entry->bound = bound;
    hash_index_add(&top->index, &entry->node, hash);
    return entry;
}

void top_keys_add(struct top_keys *top, int database, struct bytes name, uint64_t weight)
{
    uint64_t hash = hash_bytes(name, top->hash_seed + (uint64_t)database);
    struct top_entry *entry = find_entry(top, hash, database, name);
    uint64_t *cell = &top->filter[hash % FILTER_CELLS];
    if (entry == NULL && top->count == TOP_KEYS_MAX && *cell + weight <= top->heap[0]->bound) {
        *cell += weight;
        return;
    }
    if (entry == NULL)
        entry = add_entry(top, hash, database, name);
    entry->weight += weight;
    entry->bound += weight;
    restore_heap(top, entry);
}

void top_keys_halve(struct top_keys *top)
{
    for (size_t i = 0; i < top->count; i++) {
        top->entries[i].weight /= 2;
        top->entries[i].bound /= 2;
    }
    for (size_t i = 0; i < FILTER_CELLS; i++)
        top->filter[i] /= 2;
}

static int compare_keys(const void *first, const void *second)
{
    const struct top_key *a = first, *b = second;
    if (a->weight != b->weight)
        return a->weight > b->weight ? -1 : 1;
    return a->database != b->database ? a->database - b->database : bytes_compare(a->name, b->name);
}

size_t top_keys_list(const struct top_keys *top, struct top_key out[static TOP_KEYS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < top->count; i++) {
        const struct top_entry *entry = &top->entries[i];
        if (entry->weight > 0)
            out[count++] = (struct top_key){buf_bytes(&entry->name), entry->name_size,
                                            entry->database, entry->slot, entry->weight};
    }
    qsort(out, count, sizeof(*out), compare_keys);
    return count;
}
