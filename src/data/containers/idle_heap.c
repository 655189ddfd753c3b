/* A binary heap in an array. See idle_heap.h. */
#include "data/containers/idle_heap.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { CAPACITY_START = 16 };

void idle_heap_free(struct idle_heap *heap)
{
    mem_free(heap->items);
    *heap = (struct idle_heap){0};
}

static int compare_items(const struct idle_item *a, const struct idle_item *b)
{
    if (a->delivered_ms != b->delivered_ms)
        return a->delivered_ms < b->delivered_ms ? -1 : 1;
    return stream_id_compare(a->id, b->id);
}

void idle_heap_clear(struct idle_heap *heap)
{
    heap->count = 0;
}

void idle_heap_push(struct idle_heap *heap, struct idle_item item)
{
    if (heap->count == heap->capacity) {
        heap->capacity = heap->capacity == 0 ? CAPACITY_START : heap->capacity * 2;
        heap->items = mem_realloc(heap->items, heap->capacity * sizeof(*heap->items));
    }
    size_t at = heap->count++;
    for (; at > 0 && compare_items(&item, &heap->items[(at - 1) / 2]) < 0; at = (at - 1) / 2)
        heap->items[at] = heap->items[(at - 1) / 2];
    heap->items[at] = item;
}

static void remove_first(struct idle_heap *heap)
{
    struct idle_item item = heap->items[--heap->count];
    size_t at = 0;
    for (size_t child; (child = 2 * at + 1) < heap->count; at = child) {
        if (child + 1 < heap->count &&
            compare_items(&heap->items[child + 1], &heap->items[child]) < 0)
            child++;
        if (compare_items(&heap->items[child], &item) >= 0)
            break;
        heap->items[at] = heap->items[child];
    }
    heap->items[at] = item;
}

void idle_heap_pop(struct idle_heap *heap)
{
    ASSERT(heap->count > 0);
    struct idle_item first = heap->items[0];
    while (heap->count > 0 && compare_items(&heap->items[0], &first) == 0)
        remove_first(heap);
}
