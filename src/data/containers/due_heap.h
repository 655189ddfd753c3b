/* A heap of field names, ordered by expiry time. It contains the fields of a large hash that
 * expire. The heap contains copies of the names. If the expiry of a field changes, the caller
 * pushes the field again, and the old item stays in the heap. So the caller must check whether a
 * popped item is still valid. A zero-initialised struct is an empty heap. */
#pragma once

#include "base/util/bytes.h"

struct due_item {
    int64_t due_ms;
    uint8_t *name; /* format: size:le32 name; freed by due_item_free */
};

struct due_heap {
    struct due_item *items;
    size_t count, capacity;
    size_t memory; /* allocated size of all names */
};

void due_heap_free(struct due_heap *heap); /* the heap is empty afterwards */
void due_heap_push(struct due_heap *heap, int64_t due_ms, struct bytes name);
int64_t due_heap_earliest_ms(const struct due_heap *heap); /* 0 if the heap is empty */

/* Removes and returns the item with the earliest expiry. The heap must not be empty. The caller
 * frees the item. */
struct due_item due_heap_pop(struct due_heap *heap);
struct bytes due_item_name(const struct due_item *item);
void due_item_free(struct due_item *item);

size_t due_heap_count(const struct due_heap *heap);
size_t due_heap_memory(const struct due_heap *heap);
