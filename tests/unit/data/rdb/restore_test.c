/* Damaged payloads for RESTORE: each is refused, and no memory is allocated because of a size or
 * count that it only claims. dump_test.py compares valid payloads with redis-server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "data/hash/hash.h"
#include "data/rdb/reader.h"
#include "data/registry/types.h"
#include "rdb_body.h"
#include "rdb_samples.h"

static bool is_taken(uint8_t type, struct bytes body)
{
    struct type_env env = type_env_default(1);
    struct value *value = restore_value(type, body, &env);
    bool is_good = value != NULL;
    value_free(value);
    return is_good;
}

/* Returns whether all entries can be read, and their number. */
static bool read_all(enum packed_form form, struct bytes bytes, uint32_t *count)
{
    struct packed packed;
    struct buf text = {0};
    *count = 0;
    if (!packed_open(&packed, form, bytes))
        return false;
    while (packed_next(&packed, &text))
        ++*count;
    buf_free(&text);
    return packed_is_at_end(&packed);
}

static bool is_whole(enum packed_form form, struct bytes bytes)
{
    uint32_t count;
    return read_all(form, bytes, &count);
}

/* ---- ziplists and zipmaps with one wrong byte at a time ---- */

/* The entries "a" and 5. */
#define ZIPLIST                                                                                    \
    "\x10\0\0\0\x0d\0\0\0\x02\0\0\x01"                                                             \
    "a\x03\xf6\xff"

static void a_ziplist_is_refused_when_its_head_or_an_entry_is_wrong(void **state)
{
    (void)state;
    static const struct {
        uint8_t at, byte;
    } WRONG[] = {
        {0, 0x11},                                                  /* total size */
        {4, 0x0a},                                                  /* offset of the last entry */
        {4, 0x0c},  {4, 0x10},  {7, 0x80},  {8, 0x01},              /* number of entries */
        {8, 0x03},  {10, 0x01},                                     /* size of the previous entry */
        {10, 0xfe}, {11, 0x02},                                     /* size of the text */
        {11, 0x3f}, {11, 0x7f}, {11, 0x80}, {11, 0xc1},             /* unknown heads */
        {13, 0x02}, {13, 0xff}, {14, 0xff}, {14, 0xe0}, {15, 0x00}, /* end */
    };
    uint32_t count;
    assert_true(read_all(PACKED_ZIPLIST, BYTES_LITERAL(ZIPLIST), &count));
    assert_int_equal(count, 2);
    for (size_t i = 0; i < COUNT_OF(WRONG); i++) {
        uint8_t bytes[sizeof(ZIPLIST) - 1];
        memcpy(bytes, ZIPLIST, sizeof(bytes));
        bytes[WRONG[i].at] = WRONG[i].byte;
        if (is_whole(PACKED_ZIPLIST, bytes_of(bytes, sizeof(bytes))))
            fail_msg("byte %d as %d is taken", WRONG[i].at, WRONG[i].byte);
    }
}

static void a_ziplist_may_omit_its_count_and_use_wide_sizes(void **state)
{
    (void)state;
    assert_true(is_whole(PACKED_ZIPLIST, BYTES_LITERAL("\x10\0\0\0\x0d\0\0\0\xff\xff\0\x01"
                                                       "a\x03\xf6\xff")));
    assert_true(is_whole(PACKED_ZIPLIST, BYTES_LITERAL("\x14\0\0\0\x0d\0\0\0\x02\0\0\x01"
                                                       "a\xfe\x03\0\0\0\xf6\xff")));
    assert_true(is_whole(PACKED_ZIPLIST, BYTES_LITERAL("\x0b\0\0\0\x0a\0\0\0\0\0\xff")));
}

static void a_zipmap_is_refused_when_its_count_or_a_size_is_wrong(void **state)
{
    (void)state;
    assert_true(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\x01"
                                                      "f\x01\x02"
                                                      "v??\xff")));
    assert_true(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\xfe\x01"
                                                      "f\x01\0v\xff")));
    assert_true(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\xfe\x01\0\0\0f\x01\0v\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x02\x01"
                                                       "f\x01\0v\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\xff\x01"
                                                       "f\x01\0v\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\x01"
                                                       "f\xff\0v\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\x01"
                                                       "f\x01\x01v\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\x01"
                                                       "f\xfe\xff\xff\xff\xff\0v\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\x01"
                                                       "f\xff")));
    assert_false(is_whole(PACKED_ZIPMAP, BYTES_LITERAL("\x01\x01"
                                                       "f\x01\0v")));
}

/* ---- complete values ---- */

static void a_value_is_refused_when_a_byte_is_missing_or_too_many(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(RDB_SAMPLES); i++) {
        const struct rdb_sample *sample = &RDB_SAMPLES[i];
        struct buf longer = {0};
        buf_append(&longer, bytes_of(sample->body, sample->size));
        assert_true(is_taken(sample->type, buf_bytes(&longer)));
        buf_append_u8(&longer, 0);
        assert_false(is_taken(sample->type, buf_bytes(&longer)));
        for (size_t size = 0; size < sample->size; size++) {
            if (is_taken(sample->type, bytes_of(sample->body, size)))
                fail_msg("type %d is taken without all behind %zu bytes", sample->type, size);
        }
        buf_free(&longer);
    }
}

static void a_count_beyond_the_payload_is_refused_before_memory_is_taken(void **state)
{
    (void)state;
    static const uint8_t TYPES[] = {
        RDB_LIST,   RDB_SET,         RDB_ZSET,           RDB_ZSET_2,          RDB_HASH,
        RDB_STREAM, RDB_HASH_VALKEY, RDB_LIST_QUICKLIST, RDB_LIST_QUICKLIST_2};
    for (size_t i = 0; i < COUNT_OF(TYPES); i++) {
        assert_false(is_taken(TYPES[i], BYTES_LITERAL("\x81\x7f\xff\xff\xff\xff\xff\xff\xff\x01"
                                                      "a")));
        assert_false(is_taken(TYPES[i], BYTES_LITERAL("\x80\xff\xff\xff\xff\x01"
                                                      "a\x01"
                                                      "b")));
        assert_false(is_taken(TYPES[i], BYTES_LITERAL("\0")));
    }
    assert_false(
        is_taken(RDB_HASH_DUE, BYTES_LITERAL("\1\0\0\0\0\0\0\0\x80\xff\xff\xff\xff\1\1f\1v")));
    assert_false(is_taken(RDB_LIST, BYTES_LITERAL("\1\x80\x1f\xff\xff\xff"
                                                  "a")));
    assert_false(is_taken(RDB_LIST, BYTES_LITERAL("\1\xc3\x02\x80\x1f\xff\xff\xff\0a")));
}

/* One byte of payload can represent an element, which takes memory even if it is empty. */
static bool is_list_of_empty_taken(uint32_t count)
{
    enum { HEAD_SIZE = 5 };
    uint8_t *body = mem_zero(HEAD_SIZE + (size_t)count);
    body[0] = 0x80; /* a 32-bit size follows */
    put_be32(body + 1, count);
    bool is_good = is_taken(RDB_LIST, bytes_of(body, HEAD_SIZE + (size_t)count));
    mem_free(body);
    return is_good;
}

static void empty_elements_count_towards_the_size_of_a_value(void **state)
{
    (void)state;
    enum { BEYOND = RDB_TEXT_MAX / RDB_PART_SIZE + 2 }; /* the last one that fits, and one more */
    assert_true(is_list_of_empty_taken(1000));
    assert_false(is_list_of_empty_taken(BEYOND));
}

static void a_field_twice_or_without_value_is_refused(void **state)
{
    (void)state;
    assert_true(is_taken(RDB_HASH, BYTES_LITERAL("\2\1f\1v\1g\1v")));
    assert_false(is_taken(RDB_HASH, BYTES_LITERAL("\2\1f\1v\1f\1v")));
    assert_false(is_taken(RDB_HASH_ZIPLIST, BYTES_LITERAL("\x0e\x0e\0\0\0\x0a\0\0\0\x01\0\0\x01"
                                                          "a\xff")));
    assert_false(is_taken(RDB_HASH_ZIPMAP, BYTES_LITERAL("\x0b\x02\x01"
                                                         "f\x01\0v\x01"
                                                         "f\x01\0v\xff")));
}

/* Returns the hash of a listpack with these texts, or NULL if it is refused. */
static struct value *restore_pairs(const char *const *texts, uint32_t count,
                                   const struct type_env *env)
{
    struct buf listpack = {0}, body = {0};
    listpack_begin(&listpack);
    for (uint32_t i = 0; i < count; i++)
        listpack_put(&listpack, bytes_of_string(texts[i]));
    listpack_end(&listpack, 0, count);
    rdb_put_string(&body, buf_bytes(&listpack));
    struct value *value = restore_value(RDB_HASH_LISTPACK, buf_bytes(&body), env);
    buf_free(&listpack);
    buf_free(&body);
    return value;
}

static void a_listpack_becomes_a_table_only_above_the_limits_and_is_checked_in_both(void **state)
{
    (void)state;
    static const char *const PAIRS[] = {"7", "-1000", "f", "4224", "g", "7", "7", "v"};
    enum { COUNT = 3, LONGEST_SIZE = 5 };
    struct type_env env = type_env_default(1);
    for (int64_t entries = COUNT - 1; entries <= COUNT + 1; entries++) {
        for (int64_t size = LONGEST_SIZE - 1; size <= LONGEST_SIZE + 1; size++) {
            env.hash_max_listpack_entries = entries;
            env.hash_max_listpack_value = size;
            struct value *value = restore_pairs(PAIRS, 2 * COUNT, &env);
            assert_non_null(value);
            assert_int_equal(value->count, COUNT);
            assert_int_equal(hash_is_packed(value), entries >= COUNT && size >= LONGEST_SIZE);
            for (size_t i = 0; i < COUNT; i++) {
                struct hash_item item;
                assert_true(hash_get(value, bytes_of_string(PAIRS[2 * i]), &item));
                assert_true(bytes_equal(item.value, bytes_of_string(PAIRS[2 * i + 1])));
            }
            value_free(value);
            assert_null(restore_pairs(PAIRS, 2 * COUNT - 1, &env));
            assert_null(restore_pairs(PAIRS, 2 * COUNT + 2, &env));
        }
    }
}

static void a_field_as_integer_and_as_text_is_the_same_field(void **state)
{
    (void)state;
    assert_true(
        is_taken(RDB_HASH_LISTPACK, BYTES_LITERAL("\x10\x10\0\0\0\4\0\7\1\1\1\x81\x38\2\1\1\xff")));
    assert_false(
        is_taken(RDB_HASH_LISTPACK, BYTES_LITERAL("\x10\x10\0\0\0\4\0\7\1\1\1\x81\x37\2\1\1\xff")));
}

/* Times have 64 bits, and an expiring field has a time above 0. */
static void an_expiry_out_of_range_is_refused(void **state)
{
    (void)state;
    assert_true(is_taken(RDB_HASH_DUE, BYTES_LITERAL("\1\0\0\0\0\0\0\0\1\1\1f\1v")));
    assert_false(is_taken(RDB_HASH_DUE, BYTES_LITERAL("\0\0\0\0\0\0\0\0\1\1\1f\1v")));
    assert_true(
        is_taken(RDB_HASH_DUE, BYTES_LITERAL("\xff\xff\xff\xff\xff\xff\xff\x7f\1\1\1f\1v")));
    assert_false(
        is_taken(RDB_HASH_DUE, BYTES_LITERAL("\xff\xff\xff\xff\xff\xff\xff\x7f\1\2\1f\1v")));
    assert_false(
        is_taken(RDB_HASH_VALKEY, BYTES_LITERAL("\1\1f\1v\xfe\xff\xff\xff\xff\xff\xff\xff")));
    assert_false(is_taken(RDB_HASH_VALKEY, BYTES_LITERAL("\1\1f\1v\0\0\0\0\0\0\0\0")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_ziplist_is_refused_when_its_head_or_an_entry_is_wrong),
        cmocka_unit_test(a_ziplist_may_omit_its_count_and_use_wide_sizes),
        cmocka_unit_test(a_zipmap_is_refused_when_its_count_or_a_size_is_wrong),
        cmocka_unit_test(a_value_is_refused_when_a_byte_is_missing_or_too_many),
        cmocka_unit_test(a_count_beyond_the_payload_is_refused_before_memory_is_taken),
        cmocka_unit_test(empty_elements_count_towards_the_size_of_a_value),
        cmocka_unit_test(a_field_twice_or_without_value_is_refused),
        cmocka_unit_test(a_listpack_becomes_a_table_only_above_the_limits_and_is_checked_in_both),
        cmocka_unit_test(a_field_as_integer_and_as_text_is_the_same_field),
        cmocka_unit_test(an_expiry_out_of_range_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
