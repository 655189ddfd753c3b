#include "cache_box.h"

#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "data/keyspace/head_row.h"
#include "data/registry/types.h"

void cache_box_load_begin(struct cache_box_load *load, struct object_cache *cache,
                          struct keyspace *keyspace, uint64_t order, struct bytes key,
                          struct object *object, bool needs_value)
{
    *load = (struct cache_box_load){
        .keyspace = keyspace, .order = order, .key = key, .needs_value = needs_value};
    load->object = cache_begin_load(cache, keyspace, order, key, object);
}

static struct bytes k_row_value(const struct row_map *rows, uint32_t ksid, uint64_t order,
                                struct bytes key, bool *is_there)
{
    struct buf row_key = {0};
    row_key_append_key(&row_key, ksid, (uint16_t)(order >> 48), order & ROW_KEY_HASH_MAX, key);
    const struct buf *value = row_map_find(rows, buf_bytes(&row_key));
    buf_free(&row_key);
    *is_there = value != NULL;
    return value != NULL ? buf_bytes(value) : bytes_of(NULL, 0);
}

void cache_box_load_read(struct cache_box_load *load, const struct row_map *rows)
{
    if (load->has_row || load->object->state == OBJECT_LOADING_BODY)
        return;
    struct bytes value =
        k_row_value(rows, load->keyspace->id, load->order, load->key, &load->is_there);
    buf_append(&load->value, value);
    load->has_row = true;
}

/* Reads the chunks of a string. Returns NULL if they do not agree with the string's K row. */
static struct string_raw *read_string(const struct row_map *rows, uint64_t object_id, uint64_t size)
{
    struct buf prefix = {0};
    row_key_append_element_prefix(&prefix, object_id);
    struct string_raw *raw = string_raw_new(bytes_of(NULL, 0), size);
    raw->size = (uint32_t)size;
    bool is_good = true;
    for (size_t at = row_map_seek(rows, buf_bytes(&prefix)); at < rows->count; at++) {
        struct row_key key;
        struct bytes row_key = buf_bytes(&rows->items[at].key);
        if (!bytes_start_with(row_key, buf_bytes(&prefix)))
            break;
        struct bytes value = buf_bytes(&rows->items[at].value);
        is_good =
            is_good && row_key_decode(row_key, &key) && string_raw_load_chunk(raw, key.name, value);
    }
    buf_free(&prefix);
    if (is_good)
        return raw;
    string_raw_free(raw);
    return NULL;
}

/* Reads the elements of a value; `bytes` is the end of its K row. Returns NULL if the elements do
 * not agree with the K row. */
static struct value *read_value(const struct row_map *rows, uint8_t type, uint64_t object_id,
                                struct bytes bytes, const struct type_env *env)
{
    struct value *value = value_decode(type, object_id, bytes, env);
    ASSERT(value != NULL);
    struct buf prefix = {0};
    row_key_append_element_prefix(&prefix, object_id);
    type_of(type)->begin_load(&value, env);
    bool is_good = true;
    for (size_t at = row_map_seek(rows, buf_bytes(&prefix)); at < rows->count && is_good; at++) {
        struct row_key key;
        struct bytes row_key = buf_bytes(&rows->items[at].key);
        if (!bytes_start_with(row_key, buf_bytes(&prefix)))
            break;
        is_good = row_key_decode(row_key, &key) &&
                  type_of(type)->load_row(&value, key.name, buf_bytes(&rows->items[at].value), env);
    }
    buf_free(&prefix);
    if (is_good && type_of(type)->finish_load(&value, env))
        return value;
    value_free(value);
    return NULL;
}

static struct cache_body read_known_head(const struct row_map *rows, const struct object *object,
                                         const struct type_env *env)
{
    if (object->type == TYPE_STRING) {
        const struct string_raw *head = object_tail_pointer(object);
        return (struct cache_body){.raw = read_string(rows, head->object_id, head->size)};
    }
    const struct value *head = object_tail_pointer(object);
    struct buf bytes = {0};
    value_encode(head, &bytes);
    /* The bytes after the object id. */
    struct bytes rest = bytes_of(bytes.data + 8, bytes.size - 8);
    struct value *value = read_value(rows, head->type, head->object_id, rest, env);
    buf_free(&bytes);
    return (struct cache_body){.value = value};
}

void cache_box_load_end(struct cache_box_load *load, struct object_cache *cache,
                        const struct row_map *rows)
{
    if (load->object->state == OBJECT_LOADING_BODY) {
        struct cache_body whole = read_known_head(rows, load->object, &cache->env);
        ASSERT(whole.raw != NULL || whole.value != NULL);
        cache_end_body_load(cache, load->keyspace, load->object, whole);
        return;
    }
    cache_box_load_read(load, rows);
    struct cache_body body = {0};
    struct head head = {0};
    if (load->is_there) {
        bool is_head = head_row_decode(buf_bytes(&load->value), &head);
        ASSERT(is_head);
    }
    if (load->needs_value && head.object_id != 0) {
        if (head.type == TYPE_STRING)
            body.raw = read_string(rows, head.object_id, head.size);
        else
            body.value = read_value(rows, head.type, head.object_id, head.inlined, &cache->env);
        ASSERT(body.raw != NULL || body.value != NULL);
    }
    struct object *object = cache_end_load(cache, load->keyspace, load->object, load->is_there,
                                           buf_bytes(&load->value), body);
    ASSERT(object != NULL);
    buf_free(&load->value);
}

void cache_box_load_cancel(struct cache_box_load *load, struct object_cache *cache)
{
    cache_cancel_load(cache, load->keyspace, load->object);
    buf_free(&load->value);
}

struct object *cache_box_find(struct object_cache *cache, struct keyspace *keyspace,
                              struct bytes key, enum cache_need need, const struct row_map *rows)
{
    uint64_t order = cache_order_of_key(cache, key);
    struct object *object;
    enum cache_found found = cache_find(cache, keyspace, order, key, need, &object);
    for (int i = 0; i < 2 && found == CACHE_COLD; i++) { /* the first pass may load only the head */
        struct cache_box_load load;
        cache_box_load_begin(&load, cache, keyspace, order, key, object, need == CACHE_VALUE);
        cache_box_load_end(&load, cache, rows);
        found = cache_find(cache, keyspace, order, key, need, &object);
    }
    ASSERT(found != CACHE_COLD);
    return found == CACHE_PRESENT ? object : NULL;
}

struct object_cache *cache_box_restore(const struct row_map *rows, uint64_t seed, uint64_t index)
{
    struct object_cache *cache = cache_new(seed);
    cache->released = index;
    struct buf key = {0};
    row_key_append_meta(&key, BYTES_LITERAL("databases"));
    const struct buf *value = row_map_find(rows, buf_bytes(&key));
    if (value != NULL)
        cache_restore_keyspace_ids(cache, buf_bytes(value));
    const uint8_t kind = ROW_KIND_KEYSPACE;
    for (size_t at = row_map_seek(rows, bytes_of(&kind, 1)); at < rows->count; at++) {
        struct row_key counts;
        if (row_key_decode(buf_bytes(&rows->items[at].key), &counts) && counts.kind == kind)
            cache_restore_key_counts(cache, counts.ksid, buf_bytes(&rows->items[at].value));
    }
    buf_free(&key);
    return cache;
}

static struct keyspace *needs_scan(const struct object_cache *cache)
{
    CACHE_FOR_EACH(database, cache) {
        if (key_filter_needs_scan(&database->keyspace->filter))
            return database->keyspace;
    }
    return NULL;
}

void cache_box_slice_begin(struct cache_box_slice *slice, const struct object_cache *cache,
                           const struct row_map *rows, size_t rows_max)
{
    ASSERT(slice->cache == NULL);
    struct keyspace *keyspace = needs_scan(cache);
    if (keyspace == NULL)
        return;
    *slice = (struct cache_box_slice){.cache = cache, .ksid = keyspace->id};
    struct buf from = {0}, prefix = {0};
    key_filter_begin_scan_slice(&keyspace->filter, keyspace->id, (uint64_t)keyspace->keys_applied,
                                &from);
    row_key_append_key_prefix(&prefix, keyspace->id);
    size_t at = row_map_seek(rows, buf_bytes(&from));
    for (; at < rows->count; at++, rows_max--) {
        struct bytes key = buf_bytes(&rows->items[at].key);
        if (!bytes_start_with(key, buf_bytes(&prefix)))
            break;
        if (rows_max == 0) {
            buf_append(&slice->next, key);
            break;
        }
        rows_append(&slice->rows, ROW_PUT, key, buf_bytes(&rows->items[at].value));
    }
    buf_free(&from);
    buf_free(&prefix);
}

void cache_box_slice_end(struct cache_box_slice *slice, struct object_cache *cache, bool is_read)
{
    struct keyspace *keyspace =
        slice->cache == cache ? cache_find_keyspace(cache, slice->ksid) : NULL;
    if (keyspace != NULL && keyspace->filter.is_reading) {
        if (is_read)
            cache_end_filter_scan_slice(cache, keyspace, buf_bytes(&slice->rows),
                                        buf_bytes(&slice->next));
        else
            key_filter_cancel_scan_slice(&keyspace->filter);
    }
    buf_free(&slice->rows);
    buf_free(&slice->next);
    slice->cache = NULL;
}

/* ---- invariants of rows ---- */

static void check_key_row(const struct row_map *rows, const struct row_key *key, struct bytes value,
                          size_t *expiring)
{
    struct head head;
    bool is_head = head_row_decode(value, &head);
    ASSERT(is_head);
    struct type_env env = type_env_default(0);
    int64_t due_ms = head_row_earliest_expiry_ms(value);
    if (due_ms != 0) {
        struct buf hint = {0};
        row_key_append_expiry(&hint, (uint64_t)due_ms, key->ksid, key->slot, key->name);
        ASSERT(row_map_find(rows, buf_bytes(&hint)) != NULL);
        buf_free(&hint);
        (*expiring)++;
    }
    if (head.object_id == 0)
        return;
    if (head.type == TYPE_STRING) {
        struct string_raw *raw = read_string(rows, head.object_id, head.size);
        ASSERT(raw != NULL);
        string_raw_free(raw);
        return;
    }
    struct value *body = read_value(rows, head.type, head.object_id, head.inlined, &env);
    ASSERT(body != NULL);
    type_of(head.type)->check(body);
    value_free(body);
}

static bool is_named(const struct row_map *rows, uint64_t object_id)
{
    for (size_t at = 0; at < rows->count; at++) {
        struct row_key key;
        bool is_key = row_key_decode(buf_bytes(&rows->items[at].key), &key);
        ASSERT(is_key);
        struct head head;
        if (key.kind == ROW_KIND_SWEEP && key.sweep == ROW_SWEEP_OBJECT && key.object == object_id)
            return true;
        if (key.kind == ROW_KIND_KEY && head_row_decode(buf_bytes(&rows->items[at].value), &head) &&
            head.object_id == object_id)
            return true;
    }
    return false;
}

static bool is_swept(const struct row_map *rows, uint32_t ksid)
{
    struct buf key = {0};
    row_key_append_sweep_keyspace(&key, ksid);
    bool is_there = row_map_find(rows, buf_bytes(&key)) != NULL;
    buf_free(&key);
    return is_there;
}

void cache_box_check_rows(const struct row_map *rows)
{
    size_t expiring = 0, hints = 0;
    uint64_t named = 0;
    for (size_t at = 0; at < rows->count; at++) {
        struct row_key key;
        bool is_key = row_key_decode(buf_bytes(&rows->items[at].key), &key);
        ASSERT(is_key);
        /* All rows of a flushed keyspace are deleted later. If a key was changed in the same entry,
         * its K row is missing. */
        bool is_gone =
            (key.kind == ROW_KIND_KEY || key.kind == ROW_KIND_EXPIRY) && is_swept(rows, key.ksid);
        if (is_gone)
            continue;
        if (key.kind == ROW_KIND_KEY)
            check_key_row(rows, &key, buf_bytes(&rows->items[at].value), &expiring);
        hints += key.kind == ROW_KIND_EXPIRY;
        if (key.kind == ROW_KIND_ELEMENT && key.object != named) {
            ASSERT(is_named(rows, key.object));
            named = key.object;
        }
    }
    ASSERT(expiring == hints);
}
