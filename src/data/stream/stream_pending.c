/* The pending entries of consumer groups. A pending entry is in the map of its group and in the map
 * of its consumer, if it has one. stream_pending_insert and remove_from_maps keep both maps
 * consistent. stream_paged_pending.c has the same for a paged stream. */
#include "data/stream/stream_changes.h"
#include "data/stream/stream_internal.h"
#include "data/stream/stream_paged.h"

/* ---- reading ---- */

static const struct id_map *map_of(const struct stream_group *group,
                                   const struct stream_consumer *consumer)
{
    return consumer == NULL ? &group->pending : &consumer->pending;
}

bool stream_pending_find(const struct stream_group *group, struct stream_id id,
                         struct stream_pending *pending)
{
    if (group->paged != NULL)
        return stream_paged_find_pending(group, id, pending);
    const struct stream_pending *record = id_map_find(&group->pending, id);
    if (record != NULL)
        *pending = *record;
    return record != NULL;
}

uint64_t stream_pending_count(const struct stream_group *group,
                              const struct stream_consumer *consumer)
{
    if (group->paged == NULL)
        return map_of(group, consumer)->count;
    return consumer == NULL ? stream_paged_count_of_group(group)
                            : stream_paged_count_of_consumer(group, consumer->number);
}

uint64_t stream_count_released(const struct stream_group *group)
{
    if (group->paged != NULL)
        return stream_paged_count_of_consumer(group, 0);
    uint64_t count = group->pending.count;
    for (uint32_t i = 0; i < group->consumer_count; i++)
        count -= group->consumers[i]->pending.count;
    ASSERT(count <= group->pending.count);
    return count;
}

uint64_t stream_count_pending(const struct stream *stream)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < stream->group_count; i++)
        count += stream_pending_count(stream->groups[i], NULL);
    return count;
}

bool stream_pending_bounds(const struct stream_group *group, struct stream_id *first,
                           struct stream_id *last)
{
    if (group->paged != NULL)
        return stream_paged_pending_bounds(group, first, last);
    const struct id_map *map = &group->pending;
    if (map->count == 0)
        return false;
    memcpy(first, id_map_at(map, id_map_first(map)), sizeof(*first));
    memcpy(last, id_map_at(map, id_map_last(map)), sizeof(*last));
    return true;
}

struct stream_pending_walk stream_pending_walk_begin(const struct stream_group *group,
                                                     const struct stream_consumer *consumer,
                                                     struct stream_id from)
{
    struct stream_pending_walk walk = {.group = group, .consumer = consumer};
    if (group->paged != NULL)
        stream_paged_seek_pending(&walk, from);
    else
        walk.record = id_map_seek_at_or_after(map_of(group, consumer), from);
    return walk;
}

bool stream_pending_next(struct stream_pending_walk *walk, struct stream_pending *pending)
{
    if (walk->group->paged != NULL)
        return stream_paged_next_pending(walk, pending);
    const struct id_map *map = map_of(walk->group, walk->consumer);
    const void *record = id_map_at(map, walk->record);
    if (record == NULL)
        return false;
    id_map_next(map, &walk->record);
    if (walk->consumer != NULL)
        record = id_map_find(&walk->group->pending, *(const struct stream_id *)record);
    *pending = *(const struct stream_pending *)record;
    return true;
}

bool stream_entry_is_acked(const struct value *value, struct stream_id id)
{
    const struct stream *stream = as_stream(value);
    struct stream_pending pending;
    (void)stream_load_groups(value);
    for (uint32_t i = 0; i < stream->group_count; i++) {
        const struct stream_group *group = stream->groups[i];
        if (stream_id_compare(group->last_id, id) < 0 || stream_pending_find(group, id, &pending))
            return false;
    }
    return true;
}

/* ---- changing ---- */

/* Does nothing if the number is 0, because released entries are in no map of a consumer. */
static void remove_from_consumer(struct stream *stream, const struct stream_group *group,
                                 uint32_t number, struct stream_id id)
{
    if (number == 0)
        return;
    struct stream_consumer *consumer = stream_consumer_by_number(group, number);
    stream->maps_memory -= consumer->pending.memory;
    bool existed = id_map_remove(&consumer->pending, id);
    ASSERT(existed);
    stream->maps_memory += consumer->pending.memory;
}

static void add_to_consumer(struct stream *stream, struct stream_consumer *consumer,
                            struct stream_id id)
{
    bool is_new;
    stream->maps_memory -= consumer->pending.memory;
    (void)id_map_put(&consumer->pending, id, &is_new);
    ASSERT(is_new);
    stream->maps_memory += consumer->pending.memory;
}

static uint64_t limit_times(uint64_t times)
{
    return times < STREAM_TIMES_MAX ? times : STREAM_TIMES_MAX;
}

bool stream_pending_insert(struct stream *stream, struct stream_group *group,
                           struct stream_consumer *consumer, struct stream_id id,
                           int64_t delivered_ms, uint64_t times)
{
    ASSERT(consumer == NULL || consumer->number != 0);
    uint32_t number = consumer == NULL ? 0 : consumer->number;
    bool is_new;
    stream->maps_memory -= group->pending.memory;
    struct stream_pending *pending = id_map_put(&group->pending, id, &is_new);
    stream->maps_memory += group->pending.memory;
    if (!is_new && pending->consumer != number)
        remove_from_consumer(stream, group, pending->consumer, id);
    if (consumer != NULL && (is_new || pending->consumer != number))
        add_to_consumer(stream, consumer, id);
    pending->consumer = number;
    pending->delivered_ms = delivered_ms;
    pending->times = limit_times(times);
    stream_idle_add(stream, group, pending);
    return is_new;
}

void stream_pending_put(struct edit *edit, struct stream_group *group,
                        struct stream_consumer *consumer, struct stream_id id, int64_t delivered_ms,
                        uint64_t times)
{
    struct stream *stream = as_stream(edit->value);
    const struct stream_pending pending = {.id = id,
                                           .consumer = consumer == NULL ? 0 : consumer->number,
                                           .delivered_ms = delivered_ms,
                                           .times = limit_times(times)};
    if (group->paged != NULL) {
        stream->counts.pending += stream_paged_put_pending(edit, group, &pending);
    } else {
        stream->counts.pending +=
            stream_pending_insert(stream, group, consumer, id, delivered_ms, times);
        stream_put_pending(edit, group, &pending);
    }
    if (edit->changes != NULL)
        stream_describe_pending(edit, group, consumer, &pending);
}

static bool remove_from_maps(struct edit *edit, struct stream_group *group, struct stream_id id)
{
    struct stream *stream = as_stream(edit->value);
    const struct stream_pending *pending = id_map_find(&group->pending, id);
    if (pending == NULL)
        return false;
    remove_from_consumer(stream, group, pending->consumer, id);
    stream->maps_memory -= group->pending.memory;
    (void)id_map_remove(&group->pending, id);
    stream->maps_memory += group->pending.memory;
    stream_delete_pending(edit, group, id);
    return true;
}

static bool remove_pending(struct edit *edit, struct stream_group *group, struct stream_id id)
{
    bool existed = group->paged != NULL ? stream_paged_remove_pending(edit, group, id)
                                        : remove_from_maps(edit, group, id);
    as_stream(edit->value)->counts.pending -= existed;
    return existed;
}

bool stream_pending_remove(struct edit *edit, struct stream_group *group, struct stream_id id)
{
    bool existed = remove_pending(edit, group, id);
    if (existed && edit->changes != NULL)
        stream_describe_acknowledgement(edit, group, id);
    return existed;
}

/* Finds the entry that stream_pending_remove_all removes next. In a map, this is the last one,
 * because no records move then. */
static bool find_next_to_remove(const struct stream_group *group,
                                const struct stream_consumer *consumer, struct stream_id *id)
{
    if (group->paged == NULL) {
        const struct id_map *map = map_of(group, consumer);
        if (map->count > 0)
            memcpy(id, id_map_at(map, id_map_last(map)), sizeof(*id));
        return map->count > 0;
    }
    struct stream_pending_walk walk =
        stream_pending_walk_begin(group, consumer, (struct stream_id){0});
    struct stream_pending pending = {0};
    bool exists = stream_pending_next(&walk, &pending);
    *id = pending.id;
    return exists;
}

void stream_pending_remove_all(struct edit *edit, struct stream_group *group,
                               const struct stream_consumer *consumer)
{
    struct stream_id id;
    while (find_next_to_remove(group, consumer, &id) && remove_pending(edit, group, id))
        continue;
}

uint32_t stream_remove_references(struct edit *edit, struct stream_id id)
{
    const struct stream *stream = as_stream(edit->value);
    uint32_t dropped = 0;
    (void)stream_load_groups(edit->value);
    for (uint32_t i = 0; i < stream->group_count; i++)
        dropped += stream_pending_remove(edit, stream->groups[i], id);
    return dropped;
}
