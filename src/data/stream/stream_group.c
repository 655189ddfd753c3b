/* Consumer groups of streams and their consumers. Both are in arrays sorted by name. */
#include "base/util/mem.h"
#include "data/stream/stream_changes.h"
#include "data/stream/stream_internal.h"
#include "data/stream/stream_keys.h"
#include "data/stream/stream_paged.h"

static void consumer_free(struct stream_consumer *consumer)
{
    id_map_fini(&consumer->pending);
    buf_free(&consumer->name);
    mem_free(consumer);
}

static void group_free(struct stream_group *group)
{
    for (uint32_t i = 0; i < group->consumer_count; i++)
        consumer_free(group->consumers[i]);
    mem_free(group->consumers);
    id_map_fini(&group->pending);
    stream_idle_free(group);
    buf_free(&group->name);
    mem_free(group);
}

void stream_groups_free(struct stream *stream)
{
    for (uint32_t i = 0; i < stream->group_count; i++)
        group_free(stream->groups[i]);
    mem_free(stream->groups);
}

/* ---- finding groups and consumers ---- */

/* Returns the index of the group with this name. If there is none, sets *exists to false and
 * returns the index at which a group with this name must be inserted. */
static uint32_t group_index(const struct stream *stream, struct bytes name, bool *exists)
{
    uint32_t from = 0, to = stream->group_count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        if (bytes_compare(buf_bytes(&stream->groups[middle]->name), name) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    *exists =
        from < stream->group_count && bytes_equal(buf_bytes(&stream->groups[from]->name), name);
    return from;
}

static uint32_t consumer_index(const struct stream_group *group, struct bytes name, bool *exists)
{
    uint32_t from = 0, to = group->consumer_count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        if (bytes_compare(buf_bytes(&group->consumers[middle]->name), name) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    *exists =
        from < group->consumer_count && bytes_equal(buf_bytes(&group->consumers[from]->name), name);
    return from;
}

struct stream_group *stream_group_at(const struct value *value, uint32_t index)
{
    ASSERT(index < as_stream(value)->group_count);
    return as_stream(value)->groups[index];
}

struct stream_group *stream_group_find(const struct value *value, struct bytes name)
{
    const struct stream *stream = as_stream(value);
    bool exists;
    (void)stream_load_groups(value);
    uint32_t at = group_index(stream, name, &exists);
    return exists ? stream->groups[at] : NULL;
}

struct stream_group *stream_group_by_number(const struct stream *stream, uint32_t number)
{
    for (uint32_t i = 0; i < stream->group_count; i++) {
        if (stream->groups[i]->number == number)
            return stream->groups[i];
    }
    return NULL;
}

struct stream_consumer *stream_consumer_find(const struct stream_group *group, struct bytes name)
{
    bool exists;
    uint32_t at = consumer_index(group, name, &exists);
    return exists ? group->consumers[at] : NULL;
}

struct stream_consumer *stream_consumer_by_number(const struct stream_group *group, uint32_t number)
{
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        if (group->consumers[i]->number == number)
            return group->consumers[i];
    }
    return NULL;
}

static size_t group_memory(const struct stream_group *group)
{
    return mem_size(group) + mem_size(group->name.data) + mem_size(group->consumers) +
           stream_idle_memory(group);
}

static size_t consumer_memory(const struct stream_consumer *consumer)
{
    return mem_size(consumer) + mem_size(consumer->name.data);
}

static void remove_consumer(struct edit *edit, struct stream_group *group,
                            struct stream_consumer *consumer);

/* ---- groups ---- */

struct stream_group *stream_group_insert(struct stream *stream, uint32_t number, struct bytes name)
{
    bool exists;
    uint32_t at = group_index(stream, name, &exists);
    ASSERT(!exists);
    if (stream->group_count == stream->group_capacity) {
        size_t before = mem_size(stream->groups);
        stream->group_capacity = stream->group_capacity == 0 ? 2 : 2 * stream->group_capacity;
        stream->groups =
            mem_realloc(stream->groups, stream->group_capacity * sizeof(struct stream_group *));
        stream->groups_memory += mem_size(stream->groups) - before;
    }
    struct stream_group *group = mem_zero(sizeof(*group));
    group->number = number;
    group->entries_read = STREAM_READ_UNKNOWN;
    group->paged = stream->paging == NULL ? NULL : stream->paging->paged;
    group->idle_from.delivered_ms = INT64_MIN;
    buf_append(&group->name, name);
    id_map_init(&group->pending, sizeof(struct stream_pending));
    memmove(stream->groups + at + 1, stream->groups + at,
            (stream->group_count - at) * sizeof(struct stream_group *));
    stream->groups[at] = group;
    stream->group_count++;
    stream->groups_memory += group_memory(group);
    return group;
}

struct stream_group *stream_group_add(struct edit *edit, struct bytes name, struct stream_id last,
                                      int64_t entries_read)
{
    struct stream *stream = as_stream(edit->value);
    (void)stream_load_groups(edit->value);
    struct stream_group *group = stream_group_insert(stream, stream->first_unused++, name);
    stream->counts.groups++;
    group->last_id = last;
    group->entries_read = entries_read;
    stream_put_group(edit, group);
    if (edit->changes != NULL)
        stream_describe_group(edit, "CREATE", group);
    return group;
}

void stream_group_remove(struct edit *edit, struct stream_group *group)
{
    struct stream *stream = as_stream(edit->value);
    if (edit->changes != NULL)
        stream_describe_membership(edit, "DESTROY", group, NULL);
    while (group->consumer_count > 0)
        remove_consumer(edit, group, group->consumers[group->consumer_count - 1]);
    stream_pending_remove_all(edit, group, NULL);
    stream_delete_group(edit, group);
    bool exists;
    uint32_t at = group_index(stream, buf_bytes(&group->name), &exists);
    stream->group_count--;
    stream->counts.groups--;
    memmove(stream->groups + at, stream->groups + at + 1,
            (stream->group_count - at) * sizeof(struct stream_group *));
    stream->groups_memory -= group_memory(group);
    stream->maps_memory -= group->pending.memory;
    group_free(group);
}

void stream_group_set_position(struct stream_group *group, struct stream_id last_id,
                               int64_t entries_read)
{
    group->last_id = last_id;
    group->entries_read = entries_read;
}

void stream_group_write_row(struct edit *edit, struct stream_group *group)
{
    stream_put_group(edit, group);
    if (edit->changes != NULL)
        stream_describe_group(edit, "SETID", group);
}

/* ---- consumers ---- */

struct stream_consumer *stream_consumer_insert(struct stream *stream, struct stream_group *group,
                                               uint32_t number, struct bytes name)
{
    bool exists;
    uint32_t at = consumer_index(group, name, &exists);
    ASSERT(!exists);
    if (group->consumer_count == group->consumer_capacity) {
        stream->groups_memory -= group_memory(group);
        group->consumer_capacity = group->consumer_capacity == 0 ? 2 : 2 * group->consumer_capacity;
        group->consumers = mem_realloc(group->consumers,
                                       group->consumer_capacity * sizeof(struct stream_consumer *));
        stream->groups_memory += group_memory(group);
    }
    struct stream_consumer *consumer = mem_zero(sizeof(*consumer));
    consumer->number = number;
    consumer->active_ms = -1;
    buf_append(&consumer->name, name);
    id_map_init(&consumer->pending, sizeof(struct stream_id));
    memmove(group->consumers + at + 1, group->consumers + at,
            (group->consumer_count - at) * sizeof(struct stream_consumer *));
    group->consumers[at] = consumer;
    group->consumer_count++;
    stream->groups_memory += consumer_memory(consumer);
    return consumer;
}

struct stream_consumer *stream_consumer_add(struct edit *edit, struct stream_group *group,
                                            struct bytes name, int64_t now_ms)
{
    struct stream *stream = as_stream(edit->value);
    struct stream_consumer *consumer =
        stream_consumer_insert(stream, group, stream->first_unused++, name);
    consumer->seen_ms = now_ms;
    stream->counts.consumers++;
    stream_put_consumer(edit, group, consumer);
    if (edit->changes != NULL)
        stream_describe_membership(edit, "CREATECONSUMER", group, consumer);
    return consumer;
}

void stream_consumer_remove(struct edit *edit, struct stream_group *group,
                            struct stream_consumer *consumer)
{
    if (edit->changes != NULL)
        stream_describe_membership(edit, "DELCONSUMER", group, consumer);
    remove_consumer(edit, group, consumer);
}

static void remove_consumer(struct edit *edit, struct stream_group *group,
                            struct stream_consumer *consumer)
{
    struct stream *stream = as_stream(edit->value);
    stream_pending_remove_all(edit, group, consumer);
    stream_delete_consumer(edit, group, consumer);
    bool exists;
    uint32_t at = consumer_index(group, buf_bytes(&consumer->name), &exists);
    group->consumer_count--;
    stream->counts.consumers--;
    memmove(group->consumers + at, group->consumers + at + 1,
            (group->consumer_count - at) * sizeof(struct stream_consumer *));
    stream->groups_memory -= consumer_memory(consumer);
    stream->maps_memory -= consumer->pending.memory;
    consumer_free(consumer);
}

void stream_consumer_set_seen(struct stream_consumer *consumer, int64_t seen_ms)
{
    consumer->seen_ms = seen_ms;
}

void stream_consumer_set_active(struct stream_consumer *consumer, int64_t active_ms)
{
    consumer->active_ms = active_ms;
}

void stream_consumer_write_row(struct edit *edit, struct stream_group *group,
                               struct stream_consumer *consumer)
{
    stream_put_consumer(edit, group, consumer);
}

uint32_t stream_count_consumers(const struct stream *stream)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < stream->group_count; i++)
        count += stream->groups[i]->consumer_count;
    return count;
}

/* ---- loading ---- */

bool stream_load_group_row(struct stream *stream, struct bytes element, struct bytes row_value)
{
    if (element.size != STREAM_GROUP_KEY || row_value.size < STREAM_GROUP_HEAD)
        return false;
    struct bytes name =
        bytes_of(row_value.data + STREAM_GROUP_HEAD, row_value.size - STREAM_GROUP_HEAD);
    if (stream_group_find(&stream->value, name) != NULL ||
        get_be32(element.data + 1) >= stream->first_unused)
        return false;
    struct stream_group *group = stream_group_insert(stream, get_be32(element.data + 1), name);
    group->last_id = stream_value_id(row_value.data);
    group->entries_read = (int64_t)get_le64(row_value.data + 16);
    return true;
}

bool stream_load_consumer_row(struct stream *stream, struct bytes element, struct bytes row_value)
{
    if (element.size != STREAM_CONSUMER_KEY || row_value.size < STREAM_CONSUMER_HEAD)
        return false;
    struct stream_group *group = stream_group_by_number(stream, get_be32(element.data + 1));
    struct bytes name =
        bytes_of(row_value.data + STREAM_CONSUMER_HEAD, row_value.size - STREAM_CONSUMER_HEAD);
    if (group == NULL || stream_consumer_find(group, name) != NULL ||
        get_be32(element.data + 5) == 0 || get_be32(element.data + 5) >= stream->first_unused)
        return false;
    struct stream_consumer *consumer =
        stream_consumer_insert(stream, group, get_be32(element.data + 5), name);
    consumer->seen_ms = (int64_t)get_le64(row_value.data);
    consumer->active_ms = (int64_t)get_le64(row_value.data + 8);
    return true;
}

static void move_groups(struct stream *from, struct stream *to)
{
    ASSERT(to->group_count == 0);
    mem_free(to->groups);
    to->groups = from->groups;
    to->group_count = from->group_count;
    to->group_capacity = from->group_capacity;
    to->groups_memory = from->groups_memory;
    for (uint32_t i = 0; i < to->group_count; i++)
        to->groups[i]->paged = to->paging->paged;
}

/* The rows are loaded into another stream, so this one does not change if a fault fails. */
bool stream_load_groups(const struct value *value)
{
    struct stream *stream = as_stream(value);
    struct stream_paging *paging = stream->paging;
    if (paging == NULL || paging->has_groups)
        return true;
    struct stream loaded = {.value.type = TYPE_STREAM, .first_unused = stream->first_unused};
    /* The groups follow the entries. A search by key could also load the page before them. */
    struct paged_cursor cursor = paged_seek_rank(paging->paged, PAGED_ELEMENTS, value->count);
    struct paged_row row;
    bool is_valid = true;
    while (is_valid && paged_next(&cursor, &row) && row.key.data[0] <= STREAM_ROW_CONSUMER)
        is_valid = row.key.data[0] == STREAM_ROW_GROUP
                       ? stream_load_group_row(&loaded, row.key, row.value)
                       : stream_load_consumer_row(&loaded, row.key, row.value);
    is_valid = is_valid && loaded.group_count == stream->counts.groups &&
               stream_count_consumers(&loaded) == stream->counts.consumers;
    paging->has_groups = stream_check_loaded(paging, is_valid);
    if (paging->has_groups)
        move_groups(&loaded, stream);
    else
        stream_groups_free(&loaded);
    return paging->has_groups;
}
