/* Rows by name, and other functions that several paged types share. See collections.h. */
#include "data/paged/collections.h"

#include "base/util/endian.h"

void paged_verify_count(struct paged *paged, int order, uint64_t count)
{
    if (paged_count(paged, order) != count)
        paged_report_damage(paged);
}

struct paged_cursor paged_begin_walk(struct paged *paged, int order, uint64_t rank, bool is_reverse,
                                     bool is_transient)
{
    struct paged_cursor cursor = paged_seek_rank(paged, order, rank + is_reverse);
    cursor.is_transient = is_transient;
    return cursor;
}

/* ---- rows by name ---- */

static void encode_key(struct bytes name, struct buf *key)
{
    struct buf ignored = {0};
    value_encode_name(0, name, key, &ignored);
    buf_free(&ignored);
}

bool paged_get_name(struct paged *paged, struct bytes name, struct bytes *rest)
{
    struct buf key = {0}, long_name = {0};
    struct bytes value;
    value_encode_name(0, name, &key, &long_name);
    bool exists = paged_get(paged, PAGED_ELEMENTS, buf_bytes(&key), &value) &&
                  value.size >= long_name.size &&
                  bytes_equal(bytes_of(value.data, long_name.size), buf_bytes(&long_name));
    if (exists)
        *rest = bytes_of(value.data + long_name.size, value.size - long_name.size);
    buf_free(&key);
    buf_free(&long_name);
    return exists;
}

void paged_release_name(struct paged *paged, struct bytes name)
{
    struct buf key = {0};
    encode_key(name, &key);
    paged_release(paged, PAGED_ELEMENTS, buf_bytes(&key));
    buf_free(&key);
}

bool paged_delete_name(struct paged *paged, struct edit *edit, struct bytes name)
{
    struct buf key = {0};
    encode_key(name, &key);
    bool existed = paged_delete(paged, edit, buf_bytes(&key));
    buf_free(&key);
    return existed;
}

void paged_expect_name(struct paged *paged, struct bytes name, bool will_change)
{
    struct buf key = {0};
    encode_key(name, &key);
    if (will_change)
        paged_expect_delete(paged, buf_bytes(&key));
    else
        paged_expect_key(paged, PAGED_ELEMENTS, buf_bytes(&key));
    buf_free(&key);
}

/* ---- deleting many rows ---- */

void paged_collect_key(struct buf *keys, struct bytes key)
{
    ASSERT(key.size <= PAGED_KEY_MAX);
    put_le16(buf_extend(keys, sizeof(uint16_t)), (uint16_t)key.size);
    buf_append(keys, key);
}

static struct bytes take_key(struct bytes *keys)
{
    struct bytes key = bytes_of(keys->data + sizeof(uint16_t), get_le16(keys->data));
    *keys = bytes_of(key.data + key.size, keys->size - sizeof(uint16_t) - key.size);
    return key;
}

uint64_t paged_delete_collected(struct paged *paged, struct edit *edit, struct bytes keys)
{
    uint64_t deleted = 0;
    for (struct bytes rest = keys; rest.size > 0;)
        paged_expect_delete(paged, take_key(&rest));
    paged_await_expected(paged);
    for (struct bytes rest = keys; rest.size > 0; deleted++) {
        if (!paged_delete(paged, edit, take_key(&rest))) {
            paged_report_damage(paged);
            break;
        }
    }
    return deleted;
}
