/* Tests for src/base/codec/receipts.c: what a deletion keeps, the limit, and the rows of a
 * flush. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/codec/fields.h"
#include "base/codec/receipts.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"

enum { ORIGIN = 2, OTHER_ORIGIN = 3, PROCESS = 5, SMALL = 10 };

static int begin(void **state)
{
    *state = receipts_new();
    return 0;
}

static int end(void **state)
{
    receipts_free(*state);
    return 0;
}

struct written {
    uint64_t origin, incarnation, number;
    size_t size;
};

/* Applies an entry with one S row. Its index is the number of the request. */
static void apply_row(struct receipts *receipts, struct written row)
{
    struct buf key = {0}, rows = {0};
    row_key_append_request(&key, row.origin, row.incarnation, row.number);
    memset(rows_append_space(&rows, ROW_PUT, buf_bytes(&key), row.size), 0, row.size);
    receipts_apply(receipts, 1, row.number, buf_bytes(&rows));
    buf_free(&key);
    buf_free(&rows);
}

static void add(struct receipts *receipts, uint64_t number, size_t size)
{
    apply_row(receipts, (struct written){ORIGIN, PROCESS, number, size});
}

/* Proposes and applies a deletion. Returns whether there was anything to delete. */
static bool delete_others(struct receipts *receipts, struct open_requests open, uint64_t applied)
{
    struct buf rows = {0};
    receipts_append_deletion(receipts, &open, applied, &rows);
    receipts_apply(receipts, 1, applied + 1, buf_bytes(&rows));
    bool has_row = rows.size > 0;
    buf_free(&rows);
    return has_row;
}

/* Compares the receipts of a process with a text that has "number:size " for each of them. */
static void expect(const struct receipts *receipts, uint64_t incarnation, const char *expected)
{
    struct buf all = {0}, text = {0};
    struct receipt receipt;
    receipts_append_open(
        receipts, &(struct open_requests){.origin = ORIGIN, .incarnation = incarnation}, &all);
    for (struct bytes rest = buf_bytes(&all); receipt_next(&rest, &receipt);) {
        buf_printf(&text, "%u:%zu ", (unsigned)receipt.number, receipt.value.size);
        assert_int_equal((receipt.value.data[0] & RECEIPT_LACKS_REPLY) != 0,
                         receipt.value.size == 1);
    }
    buf_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, expected);
    buf_free(&all);
    buf_free(&text);
}

static void a_deletion_keeps_only_the_receipts_of_open_requests(void **state)
{
    static const uint64_t order[] = {4, 3, 2, 1, 5, 6};
    struct buf numbers = {0};
    for (size_t i = 0; i < COUNT_OF(order); i++)
        add(*state, order[i], SMALL);
    apply_row(*state, (struct written){ORIGIN, PROCESS - 1, 7, SMALL});
    apply_row(*state, (struct written){OTHER_ORIGIN, PROCESS, 1, SMALL});
    put_u64(&numbers, 2);
    put_u64(&numbers, 4);
    struct open_requests open = {ORIGIN, PROCESS, 6, buf_bytes(&numbers)};
    assert_true(delete_others(*state, open, 7));
    expect(*state, PROCESS, "4:10 2:10 6:10 ");
    expect(*state, PROCESS - 1, "");
    assert_int_equal(receipts_next_origin(*state, ORIGIN), OTHER_ORIGIN);
    assert_false(delete_others(*state, open, 8));
    buf_free(&numbers);
}

static void a_removed_node_leaves_a_tombstone_until_it_confirms(void **state)
{
    add(*state, 1, SMALL);
    assert_true(delete_others(*state, (struct open_requests){.origin = ORIGIN}, 1));
    assert_false(delete_others(*state, (struct open_requests){.origin = ORIGIN}, 2));
    assert_false(delete_others(*state, (struct open_requests){ORIGIN, PROCESS, 0, {0}}, 2));
    expect(*state, PROCESS, "0:1 ");
    assert_true(delete_others(*state, (struct open_requests){ORIGIN, PROCESS, 2, {0}}, 2));
    assert_int_equal(receipts_size(*state), 0);
}

static void above_the_limit_only_short_results_are_kept(void **state)
{
    enum { ROOM = 100 };
    size_t large = RECEIPTS_SIZE_MAX - 2 * RECEIPT_HEAD_SIZE - ROOM;
    struct open_requests first_is_closed = {ORIGIN, PROCESS, 2, {0}};
    for (size_t size = ROOM - 1; size <= ROOM + 1; size++) {
        assert_true(receipts_size(*state) == 0 ||
                    delete_others(*state, (struct open_requests){ORIGIN, PROCESS, 9, {0}}, 9));
        add(*state, 1, large);
        add(*state, 2, size);
        add(*state, 3, RECEIPT_SHORT_SIZE);
        add(*state, 4, RECEIPT_SHORT_SIZE + 1);
        assert_true(delete_others(*state, first_is_closed, 4));
        expect(*state, PROCESS,
               size < ROOM    ? "2:99 3:64 4:1 "
               : size == ROOM ? "2:100 3:64 4:1 "
                              : "2:1 3:64 4:1 ");
    }
}

/* Compares the rows of the next flush with a text that has "origin:size " for each of them. */
static void expect_flush(struct receipts *receipts, const char *expected)
{
    struct buf rows = {0}, text = {0};
    struct row row;
    struct row_key key;
    receipts_take_changes(receipts, &rows);
    for (struct bytes rest = buf_bytes(&rows); rows_next(&rest, &row) == ROWS_OK;) {
        assert_true(row_key_decode(row.key, &key));
        assert_int_equal(row.op == ROW_DELETE, row.value.size == 0);
        buf_printf(&text, "%u:%zu ", (unsigned)key.origin, row.value.size);
    }
    buf_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, expected);
    buf_free(&rows);
    buf_free(&text);
}

static void a_flush_writes_only_the_remaining_receipts_of_changed_origins(void **state)
{
    expect_flush(*state, "");
    apply_row(*state, (struct written){OTHER_ORIGIN, PROCESS, 1, SMALL});
    add(*state, 1, SMALL);
    add(*state, 2, SMALL);
    assert_true(delete_others(*state, (struct open_requests){ORIGIN, PROCESS, 2, {0}}, 2));
    expect_flush(*state, "2:46 3:46 0:16 ");
    expect_flush(*state, "");
    assert_true(delete_others(*state, (struct open_requests){ORIGIN, PROCESS, 3, {0}}, 3));
    expect_flush(*state, "2:0 0:8 ");
    assert_true(delete_others(*state, (struct open_requests){OTHER_ORIGIN, PROCESS, 3, {0}}, 4));
    expect_flush(*state, "3:0 0:0 ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_deletion_keeps_only_the_receipts_of_open_requests, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_removed_node_leaves_a_tombstone_until_it_confirms, begin,
                                        end),
        cmocka_unit_test_setup_teardown(above_the_limit_only_short_results_are_kept, begin, end),
        cmocka_unit_test_setup_teardown(
            a_flush_writes_only_the_remaining_receipts_of_changed_origins, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
