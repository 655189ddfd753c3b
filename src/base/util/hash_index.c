#include "base/util/hash_index.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

/* ---- buckets: segment 0 contains bucket 0, segment s the buckets 2^(s-1) to 2^s - 1 ---- */

static int segment_of(uint64_t bucket)
{
    return bucket == 0 ? 0 : 64 - __builtin_clzll(bucket);
}

static uint64_t first_bucket_of(int segment)
{
    return segment == 0 ? 0 : 1ULL << (segment - 1);
}

static struct list *bucket_at(const struct hash_index *index, uint64_t bucket)
{
    int segment = segment_of(bucket);
    return &index->segments[segment][bucket - first_bucket_of(segment)];
}

/* Returns the number of the bucket for a hash. It consists of the lowest bits of the hash, with one
 * bit less if the bucket with that number does not exist yet. */
static uint64_t bucket_of(const struct hash_index *index, uint64_t hash)
{
    uint64_t top = first_bucket_of(segment_of(index->bucket_count - 1));
    uint64_t bucket = top == 0 ? 0 : hash & (2 * top - 1);
    return bucket < index->bucket_count ? bucket : bucket - top;
}

static void move_items_to_bucket(const struct hash_index *index, struct list *from, uint64_t to)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, from) {
        if (bucket_of(index, CONTAINER_OF(at, struct hash_node, link)->hash) != to)
            continue;
        list_remove(at);
        list_push_back(bucket_at(index, to), at);
    }
}

/* Adds one bucket. Its items come from exactly one existing bucket, whose number is the same
 * without the highest bit. */
static void add_bucket(struct hash_index *index)
{
    uint64_t bucket = index->bucket_count;
    int segment = segment_of(bucket);
    ASSERT(segment < HASH_INDEX_SEGMENTS);
    if (bucket == first_bucket_of(segment))
        index->segments[segment] =
            mem_alloc((bucket == 0 ? 1 : (size_t)bucket) * sizeof(struct list));
    list_init(bucket_at(index, bucket));
    index->bucket_count++;
    if (bucket > 0)
        move_items_to_bucket(index, bucket_at(index, bucket - first_bucket_of(segment)), bucket);
}

static void remove_bucket(struct hash_index *index)
{
    uint64_t bucket = --index->bucket_count;
    int segment = segment_of(bucket);
    move_items_to_bucket(index, bucket_at(index, bucket), bucket - first_bucket_of(segment));
    if (bucket != first_bucket_of(segment))
        return;
    mem_free(index->segments[segment]);
    index->segments[segment] = NULL;
}

void hash_index_fini(struct hash_index *index)
{
    ASSERT(index->count == 0);
    for (int i = 0; i < HASH_INDEX_SEGMENTS; i++)
        mem_free(index->segments[i]);
    *index = (struct hash_index){0};
}

/* ---- items ---- */

void hash_index_add(struct hash_index *index, struct hash_node *node, uint64_t hash)
{
    if (index->count == index->bucket_count)
        add_bucket(index);
    node->hash = hash;
    list_push_back(bucket_at(index, bucket_of(index, hash)), &node->link);
    index->count++;
}

void hash_index_remove(struct hash_index *index, struct hash_node *node)
{
    ASSERT(index->count > 0);
    list_remove(&node->link);
    index->count--;
    /* With each item, up to two buckets are removed, so an empty table has only one bucket. */
    for (int i = 0; i < 2 && index->count < index->bucket_count / 2; i++)
        remove_bucket(index);
}

/* Returns the first item from `at` on that has this hash, or NULL. */
static struct hash_node *find_from(const struct hash_index *index, struct list *at, uint64_t hash)
{
    const struct list *bucket = bucket_at(index, bucket_of(index, hash));
    for (; at != bucket; at = at->next) {
        struct hash_node *node = CONTAINER_OF(at, struct hash_node, link);
        if (node->hash == hash)
            return node;
    }
    return NULL;
}

struct hash_node *hash_index_find(const struct hash_index *index, uint64_t hash)
{
    if (index->count == 0)
        return NULL;
    return find_from(index, bucket_at(index, bucket_of(index, hash))->next, hash);
}

struct hash_node *hash_index_find_next(const struct hash_index *index, const struct hash_node *node)
{
    return find_from(index, node->link.next, node->hash);
}

struct hash_node *hash_index_next(const struct hash_index *index, const struct hash_node *node)
{
    uint64_t bucket = node == NULL ? 0 : bucket_of(index, node->hash);
    if (node != NULL && node->link.next != bucket_at(index, bucket++))
        return CONTAINER_OF(node->link.next, struct hash_node, link);
    for (; bucket < index->bucket_count; bucket++) {
        struct list *items = bucket_at(index, bucket);
        if (!list_is_empty(items))
            return CONTAINER_OF(items->next, struct hash_node, link);
    }
    return NULL;
}
