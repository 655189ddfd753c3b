/* Finds the pending entries of a consumer group that have been idle for longest (XREADGROUP CLAIM).
 * A group gets its heap when a client uses CLAIM for the first time. From then on, each delivery
 * adds an item. A paged stream has a derived order instead. */
#include "base/util/mem.h"
#include "data/containers/idle_heap.h"
#include "data/stream/stream_internal.h"
#include "data/stream/stream_paged.h"

enum { OUTDATED_MAX = 64 };

static void push(struct stream *stream, struct idle_heap *heap,
                 const struct stream_pending *pending)
{
    stream->groups_memory -= mem_size(heap->items);
    idle_heap_push(heap, (struct idle_item){pending->delivered_ms, pending->id});
    stream->groups_memory += mem_size(heap->items);
}

static void build_heap(struct stream *stream, const struct stream_group *group)
{
    struct id_cursor cursor = id_map_first(&group->pending);
    idle_heap_clear(group->idle);
    for (const struct stream_pending *pending;
         (pending = id_map_at(&group->pending, cursor)) != NULL;
         id_map_next(&group->pending, &cursor))
        push(stream, group->idle, pending);
}

void stream_idle_add(struct stream *stream, const struct stream_group *group,
                     const struct stream_pending *pending)
{
    if (group->idle == NULL)
        return;
    if (group->idle->count >= 2 * group->pending.count + OUTDATED_MAX)
        build_heap(stream, group); /* includes this entry */
    else
        push(stream, group->idle, pending);
}

size_t stream_idle_memory(const struct stream_group *group)
{
    return group->idle == NULL ? 0 : mem_size(group->idle) + mem_size(group->idle->items);
}

void stream_idle_free(struct stream_group *group)
{
    if (group->idle == NULL)
        return;
    idle_heap_free(group->idle);
    mem_free(group->idle);
    group->idle = NULL;
}

/* An entry that was deleted from the stream cannot be claimed. Its item is dropped, because ids are
 * not used again. */
static bool find_valid(const struct value *value, const struct stream_group *group,
                       const struct idle_item *item, struct stream_pending *pending)
{
    return stream_pending_find(group, item->id, pending) &&
           pending->delivered_ms == item->delivered_ms && stream_has_entry(value, item->id);
}

bool stream_find_longest_idle(struct edit *edit, struct stream_group *group,
                              struct stream_pending *pending)
{
    struct stream *stream = as_stream(edit->value);
    if (group->paged != NULL)
        return stream_paged_find_longest_idle(edit->value, group, pending);
    if (group->idle == NULL) {
        group->idle = mem_zero(sizeof(*group->idle));
        stream->groups_memory += mem_size(group->idle);
        build_heap(stream, group);
    }
    while (group->idle->count > 0) {
        if (find_valid(edit->value, group, &group->idle->items[0], pending))
            return true;
        idle_heap_pop(group->idle);
    }
    return false;
}

void stream_skip_longest_idle(struct stream_group *group, const struct stream_pending *pending)
{
    if (group->paged != NULL)
        stream_paged_skip_idle(group, pending);
    else
        idle_heap_pop(group->idle);
}
