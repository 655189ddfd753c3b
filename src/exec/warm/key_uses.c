#include "exec/warm/key_uses.h"

#include <stdlib.h>

#include "router/forward/read_sample.h"

enum {
    STEP_OBJECTS = 32,
    SLICE_SIZE = KEY_USES_SIZE_MAX / 2, /* no further step begins at this size */
    ESTIMATE_OBJECTS = 128,
};

/* The size of a value is left out, because it is not known for a cold key. */
uint64_t key_uses_score(const struct object_cache *cache, uint32_t access)
{
    return use_score(&cache->policy, cache->clock, access, 1);
}

static void append_use(const struct object_cache *cache, uint32_t database,
                       const struct object *object, struct key_uses_filter filter, struct buf *uses)
{
    uint32_t idle = use_idle(&cache->policy, cache->clock, cache_access(cache, object));
    if (!object_is_present(object) || idle > filter.idle_max ||
        key_uses_score(cache, cache_access(cache, object)) > filter.score_max)
        return;
    struct key_use use = {
        .database = database,
        .key = object_key(object),
        .idle = idle,
        .counter = use_is_counted(&cache->policy) ? use_counter(&cache->policy, cache->clock - idle,
                                                                cache_access(cache, object))
                                                  : USE_COUNTER_FIRST,
        .has_value = object->state != OBJECT_HEAD,
    };
    key_use_add(uses, &use);
}

uint32_t key_uses_append_slice(const struct object_cache *cache, struct key_uses_cursor *cursor,
                               struct key_uses_filter filter, struct buf *uses)
{
    ASSERT(uses->size == 0 && key_uses_cursor_is_valid(*cursor));
    struct buf objects = {0};
    uint32_t examined = 0;
    while (!key_uses_has_ended(*cursor) && examined < KEY_USES_SLICE_OBJECTS &&
           uses->size < SLICE_SIZE) {
        const struct keyspace *keyspace = cache_keyspace_from(cache, (int)cursor->database);
        if (keyspace->database != (int)cursor->database) {
            *cursor = (struct key_uses_cursor){.database = (uint32_t)keyspace->database};
            continue;
        }
        buf_clear(&objects);
        bool has_more =
            table_read_slice(&keyspace->table, &cursor->position, STEP_OBJECTS, &objects);
        for (size_t at = 0; at < objects.size; at += sizeof(struct object *), examined++) {
            const struct object *object;
            memcpy(&object, objects.data + at, sizeof(struct object *));
            append_use(cache, cursor->database, object, filter, uses);
        }
        if (!has_more)
            *cursor = (struct key_uses_cursor){.database = cursor->database + 1};
    }
    buf_free(&objects);
    return examined;
}

static int compare_scores(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* number: below the number of objects in all databases. */
static const struct table *find_table(const struct object_cache *cache, uint64_t number)
{
    const struct cache_database *database = cache->databases.at;
    for (; number >= database->keyspace->table.count; database++)
        number -= database->keyspace->table.count;
    return &database->keyspace->table;
}

struct key_uses_estimate key_uses_estimate(const struct object_cache *cache, double share,
                                           struct prng *prng)
{
    ASSERT(share >= 0 && share <= 1);
    uint64_t count = (uint64_t)cache_count_keys(cache).in_memory, scores[ESTIMATE_OBJECTS],
             size = 0;
    if (count == 0)
        return (struct key_uses_estimate){0};
    for (int i = 0; i < ESTIMATE_OBJECTS; i++) {
        struct object *object;
        table_random_objects(find_table(cache, prng_below(prng, count)), prng, &object, 1);
        scores[i] = key_uses_score(cache, cache_access(cache, object));
        size += KEY_USE_HEAD_SIZE + object_key_size(object);
    }
    qsort(scores, ESTIMATE_OBJECTS, sizeof(*scores), compare_scores);
    return (struct key_uses_estimate){.score = scores[(int)(share * (ESTIMATE_OBJECTS - 1))],
                                      .use_size = size / ESTIMATE_OBJECTS};
}
