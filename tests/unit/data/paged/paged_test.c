/* What a paged value costs, its format, and its pages in rare situations. paged_model_test.c tests
 * its content. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "paged_sample.h"

enum { VALUE_SIZE = 100 };

static const struct page_limits SMALL = {8, PAGE_SIZE_DEFAULT};

static bool has_no_further_order(struct paged_row element, struct paged_derived *derived)
{
    (void)element;
    (void)derived;
    return true;
}

static const struct paged_type PLAIN_PAGED = {.order_count = 1,
                                              .derive = has_no_further_order,
                                              .adopt = sample_adopt,
                                              .paged_of = sample_paged_of};

static struct value *create_plain(const struct type_env *env)
{
    return sample_adopt(sample_create_head(0), paged_new(&PLAIN_PAGED), env);
}

static const struct type PLAIN_TYPE = {.create = create_plain,
                                       .create_head = sample_create_head,
                                       .free = sample_free,
                                       .paged = &PLAIN_PAGED};

/* A value like a list, whose pages stay in memory until a test drops them. */
static void init_plain(struct paged_box *box, struct page_limits limits)
{
    struct type_env env = type_env_default(1);
    paged_box_init(box, &PLAIN_TYPE, &env, 1);
    pager_set_limits(&box->pager, limits);
    box->drops_per_million = 0;
    paged_box_create(box);
}

static void put_number(struct paged_box *box, struct edit *edit, uint32_t number, size_t size)
{
    uint8_t key[sizeof(number)];
    uint8_t *value = mem_zero(size + 1);
    put_be32(key, number);
    (void)paged_put(paged_box_paged(box), edit,
                    (struct paged_row){bytes_of(key, sizeof(key)), bytes_of(value, size)});
    mem_free(value);
}

/* One command that puts `count` rows. */
static void put_numbers(struct paged_box *box, uint32_t first, int step, uint32_t count)
{
    struct edit edit = paged_box_begin(box);
    for (uint32_t i = 0; i < count; i++)
        put_number(box, &edit, first + i * (uint32_t)step, VALUE_SIZE);
    assert_true(paged_box_end(box, &edit));
}

static void delete_rank(struct paged_box *box, struct edit *edit, uint64_t rank)
{
    struct paged_row row;
    assert_true(paged_at(paged_box_paged(box), PAGED_ELEMENTS, rank, &row));
    assert_true(paged_delete(paged_box_paged(box), edit, row.key));
}

static size_t count_rows(struct bytes rows)
{
    size_t count = 0;
    for (struct row row; rows_next(&rows, &row) == ROWS_OK;)
        count++;
    return count;
}

/* ---- costs ---- */

static void rows_that_are_added_at_either_end_fill_their_pages(void **state)
{
    (void)state;
    for (int step = -1; step <= 1; step += 2) {
        struct paged_box box;
        init_plain(&box, SMALL);
        put_numbers(&box, 1000, step, 8 * 8 * 8);
        assert_int_equal(paged_page_count(paged_box_paged(&box)), 8 * 8 + 8 + 1);
        paged_box_fini(&box);
    }
}

static void rows_that_ascend_in_the_middle_fill_their_leaves(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, PAGE_LIMITS_DEFAULT);
    put_numbers(&box, 1000000, 1, 10);
    put_numbers(&box, 0, 1, 30 * PAGE_ROWS_MAX);
    assert_in_range(paged_page_count(paged_box_paged(&box)), 32, 33);
    assert_true(paged_memory(paged_box_paged(&box)) < 30 * PAGE_ROWS_MAX * VALUE_SIZE * 3 / 2);
    paged_box_fini(&box);
}

static void rows_that_descend_towards_a_full_leaf_get_no_leaf_each(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, PAGE_LIMITS_DEFAULT);
    put_numbers(&box, 0, 1, PAGE_ROWS_MAX);
    put_numbers(&box, 1000000, -1, 10 * PAGE_ROWS_MAX);
    assert_true(paged_page_count(paged_box_paged(&box)) <= 2 * 11 + 1);
    paged_box_fini(&box);
}

static void pages_merge_when_most_rows_are_deleted(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, PAGE_LIMITS_DEFAULT);
    put_numbers(&box, 0, 1, 20 * PAGE_ROWS_MAX);
    for (uint64_t kept = 0; kept < 20; kept++) {
        paged_box_drop_all(&box);
        struct edit edit = paged_box_begin(&box);
        for (int i = 1; i < PAGE_ROWS_MAX; i++)
            delete_rank(&box, &edit, kept + 1);
        assert_true(paged_box_end(&box, &edit));
    }
    paged_box_apply(&box);
    assert_int_equal(box.rows.count, 20); /* one leaf, which needs no descriptor row */
    paged_box_fini(&box);
}

static void an_entry_has_one_descriptor_row_for_each_changed_page(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, SMALL);
    put_numbers(&box, 0, 1, 8 * 8 * 8 + 1);
    struct paged *paged = paged_box_paged(&box);
    struct edit edit = paged_box_begin(&box);
    put_number(&box, &edit, 5, VALUE_SIZE);
    paged_write_changes(paged, box.log_index + 1, &box.out);
    assert_int_equal(count_rows(buf_bytes(&box.out)), 1); /* no count or size has changed */
    for (uint32_t i = 0; i < 5; i++)
        put_number(&box, &edit, 1000 + i, VALUE_SIZE);
    paged_write_changes(paged, box.log_index + 1, &box.out);
    assert_int_equal(count_rows(buf_bytes(&box.out)), 1 + 5 + 3);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void savepoints_in_one_entry_overwrite_their_descriptor_rows(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, SMALL);
    put_numbers(&box, 0, 1, 8 * 8 * 8 + 1);
    struct edit edit = paged_box_begin(&box);
    for (uint32_t i = 0; i < 5; i++) {
        put_number(&box, &edit, 1000 + i, VALUE_SIZE);
        paged_save_changes(paged_box_paged(&box), box.log_index + 1, &box.out);
    }
    assert_int_equal(count_rows(buf_bytes(&box.out)), 5 + 3);
    assert_true(paged_box_end(&box, &edit));
    paged_box_reload(&box);
    edit = paged_box_begin(&box);
    delete_rank(&box, &edit, 8 * 8 * 8 + 5);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void a_huge_row_is_alone_in_its_leaf(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, PAGE_LIMITS_DEFAULT);
    put_numbers(&box, 0, 2, 20);
    struct edit edit = paged_box_begin(&box);
    put_number(&box, &edit, 10, 1000000);
    put_number(&box, &edit, 11, VALUE_SIZE);
    assert_true(paged_box_end(&box, &edit));
    paged_box_drop_all(&box);
    edit = paged_box_begin(&box);
    struct paged_row row;
    for (uint64_t rank = 0; rank < 21; rank++)
        assert_true(rank == 5 || paged_at(paged_box_paged(&box), PAGED_ELEMENTS, rank, &row));
    assert_true(paged_memory(paged_box_paged(&box)) < 20000);
    put_number(&box, &edit, 10, 1);
    assert_true(paged_memory(paged_box_paged(&box)) < 20000);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void expected_pages_are_loaded_with_one_fault_for_each_level(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, SMALL);
    put_numbers(&box, 0, 1, 8 * 8 * 8);
    paged_box_drop_all(&box);
    struct paged *paged = paged_box_paged(&box);
    struct edit edit = paged_box_begin(&box);
    for (uint64_t rank = 0; rank < 8 * 8 * 8; rank += 5)
        paged_expect_rank(paged, PAGED_ELEMENTS, rank);
    assert_int_equal(box.fault_count, 0);
    paged_await_expected(paged);
    assert_int_equal(box.fault_count, 3);
    assert_int_equal(box.read_count, 1 + 8 + 8 * 8);
    assert_int_equal(paged_drop_pages(paged, box.applied_index, SIZE_MAX), 0);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void a_transient_cursor_reads_ahead_and_pins_only_its_path(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, PAGE_LIMITS_DEFAULT);
    put_numbers(&box, 0, 1, 100 * PAGE_ROWS_MAX);
    paged_box_drop_all(&box);
    struct paged *paged = paged_box_paged(&box);
    struct edit edit = paged_box_begin(&box);
    struct paged_cursor cursor = paged_seek_rank(paged, PAGED_ELEMENTS, 0);
    cursor.is_transient = true;
    for (struct paged_row row; paged_next(&cursor, &row);)
        assert_true(box.pager.pinned_size < 20000);
    assert_true(box.fault_count < 20 && box.read_count == 103);
    (void)paged_drop_pages(paged, box.applied_index, SIZE_MAX);
    assert_int_equal(paged_page_count(paged), 3);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void pops_at_either_end_read_ahead_across_commands(void **state)
{
    (void)state;
    for (int at_tail = 0; at_tail <= 1; at_tail++) {
        struct paged_box box;
        init_plain(&box, PAGE_LIMITS_DEFAULT);
        put_numbers(&box, 0, 1, 80 * PAGE_ROWS_MAX);
        paged_box_drop_all(&box);
        for (uint64_t left = 80 * PAGE_ROWS_MAX; left > 0; left -= 16) {
            struct edit edit = paged_box_begin(&box);
            paged_expect_rank(paged_box_paged(&box), PAGED_ELEMENTS, at_tail ? left - 1 : 0);
            paged_await_expected(paged_box_paged(&box));
            assert_true(left < 80 * PAGE_ROWS_MAX || box.read_count == 3); /* only its path */
            for (uint64_t i = 1; i <= 16; i++)
                delete_rank(&box, &edit, at_tail ? left - i : 0);
            assert_true(paged_box_end(&box, &edit));
        }
        assert_true(box.fault_count < 12 && box.read_count == 83);
        paged_box_fini(&box);
    }
}

static void deleted_pages_do_not_count_as_pinned(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, SMALL);
    put_numbers(&box, 0, 1, 200);
    struct edit edit = paged_box_begin(&box);
    for (int i = 0; i < 200; i++)
        delete_rank(&box, &edit, 0);
    assert_int_equal(box.pager.pinned_size, 0);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void the_least_recently_used_page_that_is_applied_is_dropped_first(void **state)
{
    (void)state;
    struct paged_box box;
    struct paged_row row;
    init_plain(&box, SMALL);
    put_numbers(&box, 0, 1, 3 * 8);
    struct paged *paged = paged_box_paged(&box);
    assert_int_equal(paged_drop_pages(paged, box.log_index - 1, SIZE_MAX), 0);
    paged_box_apply(&box);
    for (uint64_t i = 0; i < 3; i++) {
        struct edit edit = paged_box_begin(&box);
        assert_true(paged_at(paged, PAGED_ELEMENTS, (i + 1) % 3 * 8, &row));
        assert_true(paged_box_end(&box, &edit));
    }
    assert_int_equal(paged_oldest_use(paged), box.pager.clock - 2);
    assert_true(paged_drop_pages(paged, box.applied_index, 1) > 0);
    struct edit edit = paged_box_begin(&box);
    assert_true(paged_at(paged, PAGED_ELEMENTS, 0, &row) && paged_at(paged, 0, 16, &row));
    assert_int_equal(box.fault_count, 0);
    assert_true(paged_at(paged, PAGED_ELEMENTS, 8, &row));
    assert_int_equal(box.fault_count, 1);
    assert_true(paged_box_end(&box, &edit));
    paged_box_fini(&box);
}

static void a_walk_does_not_displace_the_pages_that_other_commands_use(void **state)
{
    (void)state;
    struct paged_box box;
    struct paged_row row;
    init_plain(&box, SMALL);
    put_numbers(&box, 0, 1, 6 * 8);
    paged_box_drop_all(&box);
    struct paged *paged = paged_box_paged(&box);
    struct edit edit = paged_box_begin(&box);
    assert_true(paged_at(paged, PAGED_ELEMENTS, 3 * 8, &row) && paged_box_end(&box, &edit));
    edit = paged_box_begin(&box);
    struct paged_cursor cursor = paged_seek_rank(paged, PAGED_ELEMENTS, 0);
    cursor.is_transient = true;
    while (cursor.rank < 6 * 8)
        assert_true(paged_next(&cursor, &row));
    for (int i = 0; i < 4; i++)
        assert_true(paged_drop_pages(paged, box.applied_index, 1) > 0);
    uint64_t fault_count = box.fault_count;
    assert_true(paged_at(paged, PAGED_ELEMENTS, 3 * 8, &row) && paged_box_end(&box, &edit));
    assert_int_equal(box.fault_count, fault_count);
    paged_box_fini(&box);
}

/* ---- reads that complete later ---- */

struct late_box {
    struct paged_box box;
    struct page_read *read;
};

/* Keeps the read, and fails the command, as a pager does that will start it again. */
static void keep_read(struct pager *pager, struct paged *paged, struct page_read **reads,
                      size_t count)
{
    (void)paged;
    assert_int_equal(count, 1);
    ((struct late_box *)pager)->read = reads[0];
    pager_fail(pager);
}

/* Returns the read of the highest missing page above the first row. */
static struct page_read *request_first_page(struct late_box *late)
{
    struct pager before = late->box.pager;
    struct paged_row row;
    late->box.pager.fault = keep_read;
    pager_begin_command(&late->box.pager, 0);
    assert_false(paged_at(paged_box_paged(&late->box), PAGED_ELEMENTS, 0, &row));
    assert_int_equal(paged_count(paged_box_paged(&late->box), PAGED_ELEMENTS), 0);
    pager_end_command(&late->box.pager);
    late->box.pager.fault = before.fault;
    return late->read;
}

static void a_read_is_ignored_if_its_page_was_changed_and_dropped_meanwhile(void **state)
{
    (void)state;
    struct late_box late;
    struct paged_box *box = &late.box;
    struct buf old_rows = {0};
    init_plain(box, SMALL);
    put_numbers(box, 0, 1, 3);
    paged_box_drop_all(box);
    struct page_read *read = request_first_page(&late), *twin = request_first_page(&late);
    assert_int_equal(read->ticket, twin->ticket);
    paged_box_read(&box->rows, read, &old_rows);
    struct paged *paged = paged_box_paged(box);
    assert_int_equal(paged_install(paged, twin, buf_bytes(&old_rows)), PAGE_INSTALLED);
    assert_int_equal(paged_install(paged, read, buf_bytes(&old_rows)), PAGE_NOT_NEEDED);

    struct edit edit = paged_box_begin(box);
    uint8_t key[4] = {0}, value[VALUE_SIZE] = {'x'}; /* The descriptor stays the same. */
    assert_false(paged_put(paged, &edit,
                           (struct paged_row){bytes_of(key, 4), bytes_of(value, sizeof(value))}));
    assert_true(paged_box_end(box, &edit));
    paged_box_drop_all(box);
    assert_int_equal(paged_install(paged, read, buf_bytes(&old_rows)), PAGE_NOT_NEEDED);
    mem_free(request_first_page(&late));
    assert_int_equal(paged_install(paged, read, buf_bytes(&old_rows)), PAGE_NOT_NEEDED);
    paged_box_reload(box);
    mem_free(request_first_page(&late));
    assert_int_equal(paged_install(paged_box_paged(box), read, buf_bytes(&old_rows)),
                     PAGE_NOT_NEEDED);
    mem_free(read);
    mem_free(twin);
    buf_free(&old_rows);
    paged_box_fini(box);
}

static void reads_of_a_queue_do_not_begin_in_its_tombstones(void **state)
{
    (void)state;
    struct late_box late;
    struct paged_box *box = &late.box;
    init_plain(box, SMALL);
    put_numbers(box, 0, 1, 30);
    struct edit edit = paged_box_begin(box);
    for (uint32_t i = 0; i < 1003; i++) {
        put_number(box, &edit, 30 + i, VALUE_SIZE);
        delete_rank(box, &edit, 0);
    }
    assert_true(paged_box_end(box, &edit));
    paged_box_drop_all(box);
    for (int level = 1; level >= 0; level--) {
        struct buf rows = {0};
        struct page_read *read = request_first_page(&late);
        if (level == 0)
            assert_int_equal(get_be32(read->from.data + ROW_KEY_E_SIZE), 1003);
        paged_box_read(&box->rows, read, &rows);
        assert_int_equal(paged_install(paged_box_paged(box), read, buf_bytes(&rows)),
                         PAGE_INSTALLED);
        buf_free(&rows);
        mem_free(read);
    }
    paged_box_fini(box);
}

/* ---- damage and format ---- */

static void each_missing_row_is_reported_as_damage(void **state)
{
    (void)state;
    struct paged_box box;
    struct row_map complete = {0};
    init_plain(&box, (struct page_limits){PAGE_ROWS_MIN, PAGE_SIZE_DEFAULT});
    put_numbers(&box, 0, 1, 30);
    paged_box_apply(&box);
    row_map_copy(&complete, &box.rows);
    for (size_t i = 0; i < complete.count; i++) {
        struct buf deletion = {0};
        rows_append(&deletion, ROW_DELETE, buf_bytes(&complete.items[i].key), bytes_of(NULL, 0));
        row_map_copy(&box.rows, &complete);
        row_map_fold(&box.rows, buf_bytes(&deletion));
        buf_free(&deletion);
        paged_box_reload(&box);
        struct edit edit = paged_box_begin(&box);
        struct paged_cursor cursor = paged_seek_rank(paged_box_paged(&box), PAGED_ELEMENTS, 0);
        for (struct paged_row row; paged_next(&cursor, &row);)
            assert_int_equal(get_be32(row.key.data) + 1, cursor.rank);
        assert_false(paged_box_end(&box, &edit));
        assert_int_equal(box.damage_count, i + 1);
    }
    row_map_free(&complete);
    paged_box_fini(&box);
}

static void assert_bytes(struct bytes actual, struct bytes expected)
{
    assert_int_equal(actual.size, expected.size);
    assert_memory_equal(actual.data, expected.data, expected.size);
}

#define LE64(low) low "\0\0\0\0\0\0\0"
#define BE64(low) "\0\0\0\0\0\0\0" low

static void the_rows_are_those_of_the_example_in_the_format_document(void **state)
{
    (void)state;
    struct paged_box box;
    init_plain(&box, (struct page_limits){PAGE_ROWS_MIN, PAGE_SIZE_DEFAULT});
    struct edit edit = paged_box_begin(&box);
    for (const char *key = "abcde"; *key != '\0'; key++)
        assert_true(paged_put(paged_box_paged(&box), &edit,
                              (struct paged_row){bytes_of(key, 1), BYTES_LITERAL("xy")}));
    assert_true(paged_box_end(&box, &edit));
    paged_box_apply(&box);
    assert_bytes(bytes_of(box.k_row.data + 4, box.k_row.size - 4),
                 BYTES_LITERAL(LE64("\3") "\2" LE64("\2") LE64("\5") LE64("\x0f") "\2"));
    assert_int_equal(box.rows.count, 5 + 2);
    const struct row_map_item *items = &box.rows.items[5];
    assert_bytes(buf_bytes(&items[0].key), BYTES_LITERAL("E" BE64("\x4e") "\0" BE64("\2") "\0"));
    assert_bytes(buf_bytes(&items[0].value),
                 BYTES_LITERAL(LE64("\0") LE64("\4") LE64("\x0c") "\4a"));
    assert_bytes(buf_bytes(&items[1].key), BYTES_LITERAL("E" BE64("\x4e") "\0" BE64("\2") "\1"));
    assert_bytes(buf_bytes(&items[1].value), BYTES_LITERAL(LE64("\1") LE64("\1") LE64("\3") "\1e"));
    paged_box_fini(&box);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_that_are_added_at_either_end_fill_their_pages),
        cmocka_unit_test(rows_that_ascend_in_the_middle_fill_their_leaves),
        cmocka_unit_test(rows_that_descend_towards_a_full_leaf_get_no_leaf_each),
        cmocka_unit_test(pages_merge_when_most_rows_are_deleted),
        cmocka_unit_test(an_entry_has_one_descriptor_row_for_each_changed_page),
        cmocka_unit_test(savepoints_in_one_entry_overwrite_their_descriptor_rows),
        cmocka_unit_test(a_huge_row_is_alone_in_its_leaf),
        cmocka_unit_test(expected_pages_are_loaded_with_one_fault_for_each_level),
        cmocka_unit_test(a_transient_cursor_reads_ahead_and_pins_only_its_path),
        cmocka_unit_test(pops_at_either_end_read_ahead_across_commands),
        cmocka_unit_test(deleted_pages_do_not_count_as_pinned),
        cmocka_unit_test(the_least_recently_used_page_that_is_applied_is_dropped_first),
        cmocka_unit_test(a_walk_does_not_displace_the_pages_that_other_commands_use),
        cmocka_unit_test(a_read_is_ignored_if_its_page_was_changed_and_dropped_meanwhile),
        cmocka_unit_test(reads_of_a_queue_do_not_begin_in_its_tombstones),
        cmocka_unit_test(each_missing_row_is_reported_as_damage),
        cmocka_unit_test(the_rows_are_those_of_the_example_in_the_format_document),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
