#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/cache.h"

static const uint8_t FLAG_EXPIRE = ROW_VALUE_HAS_EXPIRE, FLAG_OBJECT = ROW_VALUE_HAS_OBJECT;

/* Returns a K row: type, flags, and the fields that the flags announce. */
static struct bytes value_of(uint8_t space[64], uint8_t type, uint8_t flags, uint64_t expire_ms,
                             uint64_t object_id, uint64_t size)
{
    size_t at = 2;
    space[0] = type;
    space[1] = flags;
    if ((flags & FLAG_EXPIRE) != 0) {
        put_le64(space + at, expire_ms);
        at += 8;
    }
    if ((flags & FLAG_OBJECT) != 0) {
        put_le64(space + at, object_id);
        put_le64(space + at + 8, size);
        at += 16;
    }
    return bytes_of(space, at);
}

static bool decodes(uint8_t type, uint8_t flags, uint64_t expire_ms, uint64_t object_id,
                    uint64_t size)
{
    uint8_t space[64];
    struct head head;
    return head_row_decode(value_of(space, type, flags, expire_ms, object_id, size), &head);
}

static void a_value_cut_anywhere_is_refused(void **state)
{
    (void)state;
    uint8_t space[64];
    struct head head;
    struct bytes value = value_of(space, TYPE_STRING, FLAG_EXPIRE | FLAG_OBJECT, 9, 8, 5000);
    assert_true(head_row_decode(value, &head));
    assert_int_equal(head.expire_ms, 9);
    assert_int_equal(head.object_id, 8);
    assert_int_equal(head.size, 5000);
    for (size_t size = 0; size < value.size; size++)
        assert_false(head_row_decode(bytes_of(value.data, size), &head));
    space[value.size] = 0;
    assert_false(head_row_decode(bytes_of(value.data, value.size + 1), &head));
}

static void a_page_index_is_checked_and_can_be_removed(void **state)
{
    (void)state;
    /* A list with object id 8 and one element, the roots "rr", index id 9, and a size of 16. */
    uint8_t row[] = "\2\16"
                    "\10\0\0\0\0\0\0\0"
                    "\1\0\0\0"
                    "rr\2\0\0\0"
                    "\11\0\0\0\0\0\0\0"
                    "\1\0\0\0";
    enum { FLAGS_AT = 1, ROOTS_SIZE_AT = 16, INDEX_ID_AT = 20 };
    const struct bytes value = bytes_of(row, sizeof(row) - 1);
    struct head head, plain;
    struct buf without = {0};
    assert_true(head_row_decode(value, &head));
    assert_true(head.index_id == 9 && row_value_index_id(value) == 9);
    assert_true(bytes_equal(head.roots, BYTES_LITERAL("rr")));
    head_row_append_without_index(&without, value, &head);
    assert_true(head_row_decode(buf_bytes(&without), &plain));
    assert_true(plain.index_id == 0 && row_value_index_id(buf_bytes(&without)) == 0);
    assert_true(plain.object_id == 8 && plain.size == 16 &&
                bytes_equal(plain.inlined, head.inlined));
    buf_free(&without);

    const uint8_t damage[][2] = {{0, TYPE_STRING},
                                 {FLAGS_AT, ROW_VALUE_HAS_INDEX | ROW_VALUE_HAS_SIZE},
                                 {FLAGS_AT, ROW_VALUE_HAS_INDEX | ROW_VALUE_HAS_OBJECT},
                                 {FLAGS_AT, ROW_VALUE_HAS_OBJECT},
                                 {ROOTS_SIZE_AT, 7},
                                 {ROOTS_SIZE_AT, 200},
                                 {INDEX_ID_AT, 0}};
    for (size_t i = 0; i < COUNT_OF(damage); i++) {
        uint8_t old = row[damage[i][0]];
        row[damage[i][0]] = damage[i][1];
        assert_false(head_row_decode(value, &head));
        row[damage[i][0]] = old;
    }
}

static void numbers_that_no_leader_writes_are_refused(void **state)
{
    (void)state;
    assert_false(decodes(TYPE_NONE, 0, 0, 0, 0));
    assert_false(decodes(TYPE_COUNT, 0, 0, 0, 0));
    for (int flags = FLAG_EXPIRE + FLAG_OBJECT + 1; flags < 256; flags++)
        assert_false(decodes(TYPE_STRING, (uint8_t)flags, 1, 1, 5000));
    assert_false(decodes(TYPE_STRING, FLAG_EXPIRE, 0, 0, 0));
    assert_true(decodes(TYPE_STRING, FLAG_EXPIRE, INT64_MAX, 0, 0));
    assert_false(decodes(TYPE_STRING, FLAG_EXPIRE, (uint64_t)INT64_MAX + 1, 0, 0));
    assert_false(decodes(TYPE_STRING, FLAG_OBJECT, 0, 0, 5000));
    assert_false(decodes(TYPE_STRING, FLAG_OBJECT, 0, 1, STRING_EDITED_INLINE_MAX));
    assert_true(decodes(TYPE_STRING, FLAG_OBJECT, 0, 1, STRING_EDITED_INLINE_MAX + 1));
    assert_true(decodes(TYPE_STRING, FLAG_OBJECT, 0, 1, STRING_SIZE_MAX));
    assert_false(decodes(TYPE_STRING, FLAG_OBJECT, 0, 1, STRING_SIZE_MAX + 1));
    assert_false(decodes(TYPE_STRING, FLAG_OBJECT, 0, 1, UINT64_MAX));
}

static void inline_values_end_at_their_maximum(void **state)
{
    (void)state;
    uint8_t *value = mem_zero(2 + STRING_INLINE_MAX + 1);
    struct head head;
    value[0] = TYPE_STRING;
    for (size_t size = STRING_INLINE_MAX - 1; size <= STRING_INLINE_MAX + 1; size++) {
        bool is_head = head_row_decode(bytes_of(value, 2 + size), &head);
        assert_int_equal(is_head, size <= STRING_INLINE_MAX);
        if (is_head)
            assert_int_equal(head.inlined.size, size);
    }
    mem_free(value);
}

/* The K row that a leader writes for SET must decode to the same value. Tests sizes at the limits
 * of each encoding. */
static void what_is_written_is_what_is_read(void **state)
{
    (void)state;
    static const size_t SIZES[] = {0, 1, 1023, 1024, 1025, 2047, 2048, 2049, 4096, 70000};
    uint8_t *bytes = mem_zero(70000);
    for (size_t i = 0; i < 2 * sizeof(SIZES) / sizeof(SIZES[0]); i++) {
        size_t size = SIZES[i / 2];
        int64_t expire_ms = i % 2 == 0 ? 0 : INT64_MAX;
        struct object_cache *cache = cache_new(1);
        cache_set_term(cache, 3);
        struct bytes key = BYTES_LITERAL("the key");
        uint64_t order = cache_order_of_key(cache, key);
        cache_open_entry(cache, 1);
        (void)cache_set_string(cache, cache_keyspace(cache, 0), order, key, NULL,
                               bytes_of(bytes, size), expire_ms);
        struct buf rows = {0};
        cache_close_entry(cache, &rows);
        struct bytes rest = buf_bytes(&rows);
        struct row row;
        struct row_key row_key;
        struct head head;
        while (rows_next(&rest, &row) == ROWS_OK)
            assert_true(row_key_decode(row.key, &row_key));
        assert_int_equal(row_key.kind, ROW_KIND_KEY); /* The K row is the last one. */
        assert_int_equal((uint64_t)row_key.slot << 48 | row_key.hash, order);
        assert_true(bytes_equal(row_key.name, key));
        assert_true(head_row_decode(row.value, &head));
        assert_int_equal(head.size, size);
        assert_int_equal(head.expire_ms, expire_ms);
        assert_int_equal(head.object_id >> 40, size > STRING_INLINE_MAX ? 3 : 0);
        buf_free(&rows);
        cache_free(cache);
    }
    mem_free(bytes);
}

/* Writes the K row of a string with the maximum number of chunks that DEL deletes in the same
 * entry. */
static void write_chunked_head(struct buf *head)
{
    size_t size = (size_t)STRING_SWEEP_CHUNKS * STRING_CHUNK_SIZE;
    uint8_t *bytes = mem_zero(size);
    struct object_cache *cache = cache_new(1);
    cache_set_term(cache, 3);
    struct bytes key = BYTES_LITERAL("the key");
    cache_open_entry(cache, 1);
    (void)cache_set_string(cache, cache_keyspace(cache, 0), cache_order_of_key(cache, key), key,
                           NULL, bytes_of(bytes, size), 0);
    struct buf rows = {0};
    cache_close_entry(cache, &rows);
    struct bytes rest = buf_bytes(&rows);
    struct row row;
    while (rows_next(&rest, &row) == ROWS_OK) {
        buf_clear(head);
        buf_append(head, row.value);
    }
    buf_free(&rows);
    cache_free(cache);
    mem_free(bytes);
}

/* DEL must not exceed the size limit of an entry. For a million strings with 64 chunks each, it
 * would need 64 million deletes. Chunks beyond a limit are therefore deleted by a sweep. */
static void an_entry_that_deletes_very_many_strings_leaves_them_to_sweeps(void **state)
{
    (void)state;
    enum { KEYS = 6000, DELETES_MAX = 1 << 20, KEY_SIZE_MAX = 100 };
    struct object_cache *cache = cache_new(1);
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    struct buf head = {0}, rows = {0};
    uint8_t counts[16] = {KEYS & 0xff, KEYS >> 8};
    write_chunked_head(&head);
    cache_set_term(cache, 4);
    cache_restore_key_counts(cache, keyspace->id, bytes_of(counts, sizeof(counts)));
    cache_open_entry(cache, 1);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        uint64_t order = cache_order_of_key(cache, key);
        struct object *object = cache_begin_load(cache, keyspace, order, key, NULL);
        object =
            cache_end_load(cache, keyspace, object, true, buf_bytes(&head), (struct cache_body){0});
        assert_non_null(object);
        cache_delete_key(cache, keyspace, object);
    }
    cache_close_entry(cache, &rows);
    /* The chunks of the first strings were deleted in the entry. */
    assert_true(rows.size > DELETES_MAX);
    assert_true(rows.size < DELETES_MAX + KEYS * KEY_SIZE_MAX);
    buf_free(&head);
    buf_free(&rows);
    cache_free(cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_value_cut_anywhere_is_refused),
        cmocka_unit_test(a_page_index_is_checked_and_can_be_removed),
        cmocka_unit_test(numbers_that_no_leader_writes_are_refused),
        cmocka_unit_test(inline_values_end_at_their_maximum),
        cmocka_unit_test(what_is_written_is_what_is_read),
        cmocka_unit_test(an_entry_that_deletes_very_many_strings_leaves_them_to_sweeps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
