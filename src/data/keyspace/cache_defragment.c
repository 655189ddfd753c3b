/* Moves objects and values to other addresses, to free blocks of memory that are mostly empty.
 *
 * The allocator divides its memory into blocks with places of one size. When most objects of a size
 * are deleted, the remaining ones still occupy nearly all blocks, and objects of other sizes cannot
 * use the free places. */
#include "data/keyspace/cache_internal.h"
#include "data/registry/types.h"

enum {
    /* Larger allocations have pages of their own, so there is nothing to gain. */
    MOVED_SIZE_MAX = 14 << 10,
    MOVED_COUNT_MAX = 1024, /* values with more elements stay: copying them takes too long */
};

static void *move_bytes(void *pointer)
{
    size_t size = mem_size(pointer);
    if (size > MOVED_SIZE_MAX || !mem_is_sparse(pointer))
        return pointer;
    void *moved = memcpy(mem_alloc(size), pointer, size);
    mem_free(pointer);
    return moved;
}

static void *move_string(struct string_raw *raw)
{
    string_raw_set_moved_data(raw, move_bytes(raw->data));
    return move_bytes(raw);
}

/* A value consists of many allocations, so it is copied as a whole. A copy has no object id, so a
 * value with element rows stays. */
static struct value *move_value(struct value *value)
{
    if (value->object_id != 0 || value_is_paged(value) || value->count > MOVED_COUNT_MAX ||
        !mem_is_sparse(value))
        return value;
    struct value *copy = type_of(value->type)->copy(value);
    value_free(value);
    return copy;
}

static void defragment_object(struct object_cache *cache, struct keyspace *keyspace,
                              struct object *object)
{
    if (object->state == OBJECT_LOADING || object->state == OBJECT_LOADING_BODY)
        return; /* the load has a pointer to the object */
    uint64_t before = cache_object_memory(object);
    void *tail = NULL;
    if (object->encoding == ENCODING_RAW)
        tail = move_string(object_tail_pointer(object));
    else if (object->encoding == ENCODING_SEPARATE)
        tail = move_bytes(object_tail_pointer(object));
    else if (object->encoding == ENCODING_VALUE)
        tail = move_value(object_tail_pointer(object));
    if (tail != NULL)
        memcpy(object_tail(object), &tail, sizeof(void *));
    keyspace->memory += cache_object_memory(object);
    keyspace->memory -= before;
    if (object_pool_is_sparse(&keyspace->pool, object, object_size(object)))
        (void)cache_move_object(cache, keyspace, object);
}

bool cache_defragment(struct object_cache *cache, struct keyspace *keyspace, uint64_t *cursor,
                      size_t count)
{
    struct buf objects = {0};
    bool has_more = table_read_slice(&keyspace->table, cursor, count, &objects);
    mem_use_thread_cache(false);
    for (size_t at = 0; at < objects.size; at += sizeof(struct object *)) {
        struct object *object;
        memcpy(&object, objects.data + at, sizeof(struct object *));
        defragment_object(cache, keyspace, object);
    }
    mem_use_thread_cache(true);
    buf_free(&objects);
    return has_more;
}
