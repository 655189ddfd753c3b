#include "data/keyspace/cache_unfinished.h"

#include "base/util/endian.h"
#include "data/keyspace/cache_internal.h"

#define KEY_PREFIX BYTES_LITERAL("Mu")

static void append_row(struct object_cache *cache, enum row_op op, uint64_t id)
{
    struct buf key = {0};
    ASSERT(cache->is_open && !cache_has_savepoint(cache) && id != 0);
    buf_append(&key, KEY_PREFIX);
    put_be64(buf_extend(&key, sizeof(id)), id);
    rows_append(&cache->open_rows, op, buf_bytes(&key), bytes_of(NULL, 0));
    cache->open_size += ROWS_HEADER_SIZE + key.size;
    buf_free(&key);
}

uint64_t cache_begin_object(struct object_cache *cache)
{
    uint64_t id = cache_new_object_id(cache);
    append_row(cache, ROW_PUT, id);
    return id;
}

void cache_finish_object(struct object_cache *cache, uint64_t id)
{
    append_row(cache, ROW_DELETE, id);
}

void cache_sweep_object(struct object_cache *cache, uint64_t object_id)
{
    ASSERT(cache->is_open && object_id != 0);
    struct buf key = {0};
    row_key_append_sweep_object(&key, object_id);
    rows_append(&cache->open_rows, ROW_PUT, buf_bytes(&key), bytes_of(NULL, 0));
    buf_free(&key);
}

void cache_discard_object(struct object_cache *cache, uint64_t id)
{
    cache_sweep_object(cache, id);
    append_row(cache, ROW_DELETE, id);
}

bool cache_apply_unfinished_row(struct object_cache *cache, const struct row *row)
{
    uint64_t id = unfinished_id_of_row(row->key);
    if (id != 0 && row->op == ROW_DELETE)
        (void)id_list_remove(&cache->unfinished, id);
    else if (id != 0)
        id_list_add(&cache->unfinished, id);
    return id != 0;
}

uint64_t unfinished_id_of_row(struct bytes row_key)
{
    bool is_match =
        row_key.size == KEY_PREFIX.size + sizeof(uint64_t) && bytes_start_with(row_key, KEY_PREFIX);
    return is_match ? get_be64(row_key.data + KEY_PREFIX.size) : 0;
}

void unfinished_append_key_range(struct buf *from, struct buf *to)
{
    buf_append(from, KEY_PREFIX);
    buf_append(to, KEY_PREFIX);
    row_key_advance_past_prefix(to);
}
