/* Tests for the rows `M slots` and `M split`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/codec/fields.h"
#include "base/codec/split_rows.h"

static void a_slot_table_has_its_ranges_in_the_order_of_the_shards(void **state)
{
    (void)state;
    struct slot_table table = {3, {{0, 0}, {0x2000, 0x3fff}, {1, 0x1fff}}}, decoded;
    struct buf value = {0};
    slot_table_append(&value, &table);
    assert_true(
        bytes_equal(buf_bytes(&value), BYTES_LITERAL("\0\0\0\0\0\x20\xff\x3f\1\0\xff\x1f")));
    assert_true(slot_table_decode(buf_bytes(&value), &decoded));
    assert_int_equal(decoded.shard_count, 3);
    assert_memory_equal(decoded.ranges, table.ranges, 3 * sizeof(table.ranges[0]));
    for (size_t size = 0; size < value.size; size++)
        assert_false(slot_table_decode(bytes_of(value.data, size), &decoded));
    put_u8(&value, 0);
    assert_false(slot_table_decode(buf_bytes(&value), &decoded));
    buf_free(&value);
}

static void a_slot_table_must_have_each_slot_once(void **state)
{
    (void)state;
    const struct slot_range second_ranges[] = {
        {11, SLOT_COUNT - 1}, {9, SLOT_COUNT - 1}, {9, SLOT_COUNT - 2}, {10, SLOT_COUNT}, {11, 10}};
    for (size_t i = 0; i < COUNT_OF(second_ranges); i++) {
        struct slot_table table = {2, {{0, 9}, second_ranges[i]}};
        struct buf value = {0};
        slot_table_append(&value, &table);
        assert_false(slot_table_decode(buf_bytes(&value), &table));
        buf_free(&value);
    }
}

static void a_slot_table_has_a_limited_number_of_shards(void **state)
{
    (void)state;
    for (int count = SLOT_TABLE_SHARDS_MAX - 1; count <= SLOT_TABLE_SHARDS_MAX + 1; count++) {
        struct slot_table table;
        struct buf value = {0};
        for (uint16_t shard = 0; shard < count; shard++) {
            put_u16(&value, shard);
            put_u16(&value, shard + 1 < count ? shard : SLOT_COUNT - 1);
        }
        assert_int_equal(slot_table_decode(buf_bytes(&value), &table),
                         count <= SLOT_TABLE_SHARDS_MAX);
        buf_free(&value);
    }
}

static bool is_valid(uint64_t index, uint32_t child, enum row_op op, struct bytes key)
{
    struct buf rows = {0}, value = {0};
    struct pending_split decoded;
    rows_append(&rows, op, key, (struct bytes){0});
    pending_split_append(&value, &(struct pending_split){index, child, buf_bytes(&rows), 1});
    assert_false(pending_split_decode(bytes_of(value.data, 11), &decoded));
    assert_false(pending_split_decode(bytes_of(value.data, value.size - 1), &decoded));
    bool result = pending_split_decode(buf_bytes(&value), &decoded);
    assert_true(!result || (decoded.index == index && decoded.child == child &&
                            bytes_equal(decoded.child_rows, buf_bytes(&rows))));
    buf_free(&rows);
    buf_free(&value);
    return result;
}

static void a_pending_split_has_an_index_a_child_and_only_puts_of_n_rows(void **state)
{
    (void)state;
    struct bytes key = BYTES_LITERAL("N\0\0\0\1");
    assert_true(is_valid(7, 1, ROW_PUT, key));
    assert_true(is_valid(7, SLOT_TABLE_SHARDS_MAX - 1, ROW_PUT, key));
    assert_false(is_valid(7, SLOT_TABLE_SHARDS_MAX, ROW_PUT, key));
    assert_false(is_valid(7, 0, ROW_PUT, key));
    assert_false(is_valid(0, 1, ROW_PUT, key));
    assert_false(is_valid(7, 1, ROW_DELETE, key));
    assert_false(is_valid(7, 1, ROW_PUT, SPLIT_SLOTS_KEY));
}

static bool is_split(enum row_op first_op, struct bytes first_key)
{
    struct buf rows = {0};
    rows_append(&rows, first_op, first_key, (struct bytes){0});
    rows_append(&rows, ROW_PUT, SPLIT_PENDING_KEY, (struct bytes){0});
    bool result = rows_are_split(buf_bytes(&rows));
    buf_free(&rows);
    return result;
}

static void a_split_entry_begins_with_its_row_or_with_a_c_row(void **state)
{
    (void)state;
    assert_true(is_split(ROW_PUT, SPLIT_PENDING_KEY));
    assert_false(is_split(ROW_DELETE, SPLIT_PENDING_KEY));
    assert_false(is_split(ROW_PUT, SPLIT_SLOTS_KEY));
    assert_true(is_split(ROW_PUT, BYTES_LITERAL("C")));
    assert_false(rows_are_split((struct bytes){0}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slot_table_has_its_ranges_in_the_order_of_the_shards),
        cmocka_unit_test(a_slot_table_must_have_each_slot_once),
        cmocka_unit_test(a_slot_table_has_a_limited_number_of_shards),
        cmocka_unit_test(a_pending_split_has_an_index_a_child_and_only_puts_of_n_rows),
        cmocka_unit_test(a_split_entry_begins_with_its_row_or_with_a_c_row),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
