/* A heap of pending entries of a consumer group. The first entry is the one with the earliest time
 * of delivery; among several, the one with the lowest id. XREADGROUP CLAIM uses this heap.
 *
 * Nothing is removed from the heap when an entry is acknowledged or delivered again. So the caller
 * must check whether the first item is still valid. A zero-initialised struct is an empty heap. */
#pragma once

#include "data/containers/id_map.h"

struct idle_item {
    int64_t delivered_ms;
    struct stream_id id;
};

struct idle_heap {
    struct idle_item *items; /* items[0] is the first one, if count > 0 */
    size_t count, capacity;
};

void idle_heap_free(struct idle_heap *heap);  /* the heap is empty afterwards */
void idle_heap_clear(struct idle_heap *heap); /* removes all items and keeps the memory */
void idle_heap_push(struct idle_heap *heap, struct idle_item item);

/* Removes the first item and all items that are equal to it. The heap must not be empty. */
void idle_heap_pop(struct idle_heap *heap);
