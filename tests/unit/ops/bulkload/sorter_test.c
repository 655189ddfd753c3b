/* The sorter against a sorted map, with so little memory that it needs many runs and passes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "row_map.h"
#include "sim_disk.h"
#include "ops/bulkload/run_file.h"
#include "ops/bulkload/sorter.h"

static struct sorter *open_sorter(struct disk *disk, size_t memory_max)
{
    return sorter_new(&(struct sorter_options){.disk = disk, .dir = "d", .memory_max = memory_max});
}

/* Keys have long common prefixes, zeros at their ends, and repeat. */
static void draw_key(struct prng *prng, struct buf *key)
{
    static const size_t prefixes[] = {0, 6, 7, 14, 40};
    buf_clear(key);
    for (size_t i = prefixes[prng_below(prng, 5)]; i > 0; i--)
        buf_append_u8(key, 'p');
    for (uint64_t i = prng_between(prng, 1, 5); i > 0; i--)
        buf_append_u8(key, (uint8_t)(prng_below(prng, 4) * 85));
}

static void add_rows(struct prng *prng, struct sorter *sorter, struct row_map *model, int count)
{
    struct buf key = {0}, value = {0}, rows = {0};
    for (int i = 0; i < count; i++) {
        enum row_op op = prng_below(prng, 4) == 0 ? ROW_DELETE : ROW_PUT;
        size_t size = prng_below(prng, prng_below(prng, 1000) == 0 ? 600000 : 30);
        draw_key(prng, &key);
        buf_clear(&value);
        if (op == ROW_PUT && size > 0)
            memset(buf_extend(&value, size), i, size);
        assert_true(sorter_add(sorter, op, buf_bytes(&key), buf_bytes(&value)));
        buf_clear(&rows);
        rows_append(&rows, op, buf_bytes(&key), buf_bytes(&value));
        row_map_fold(model, buf_bytes(&rows));
    }
    buf_free(&key);
    buf_free(&value);
    buf_free(&rows);
}

static void expect_rows(struct sorter_cursor *cursor, const struct row_map *model, size_t from,
                        size_t count)
{
    struct row row;
    for (size_t at = from; at < from + count; at++) {
        assert_int_equal(sorter_next(cursor, &row), at < model->count);
        assert_true(at >= model->count ||
                    (bytes_equal(row.key, buf_bytes(&model->items[at].key)) &&
                     bytes_equal(row.value, buf_bytes(&model->items[at].value))));
    }
}

static void compare_with_model(uint64_t seed, size_t memory_max, enum sorter_access access)
{
    struct prng prng = prng_init(seed);
    struct disk *disk = sim_disk_new();
    struct sorter *sorter = open_sorter(disk, memory_max);
    struct row_map model = {0};
    struct buf key = {0};
    add_rows(&prng, sorter, &model, seed == 0 ? 0 : 4000);
    assert_true(sorter_finish(sorter, access));
    assert_false(sim_disk_exists(disk, "d/sort.tmp"));
    struct sorter_cursor *cursor = sorter_cursor_new(sorter);
    expect_rows(cursor, &model, 0, model.count + 2);
    for (int i = 0; access == SORTER_SEEKABLE && i < 200; i++) {
        draw_key(&prng, &key);
        key.size -= i % 2 == 0;
        sorter_seek(cursor, buf_bytes(&key));
        expect_rows(cursor, &model, row_map_seek(&model, buf_bytes(&key)), 5);
    }
    assert_null(sorter_error(sorter));
    assert_int_equal(sorter_repeated_key(sorter).size, 0);
    sorter_cursor_free(cursor);
    sorter_free(sorter);
    row_map_free(&model);
    buf_free(&key);
    sim_disk_free(disk);
}

static void the_result_is_the_sorted_fold_of_the_rows(void **state)
{
    (void)state;
    static const size_t memories[] = {4096, 30000, 500000, 8 << 20};
    for (uint64_t seed = 0; seed < 9; seed++) {
        compare_with_model(seed, memories[seed % 4], SORTER_SEQUENTIAL);
        compare_with_model(seed, memories[seed % 4], SORTER_SEEKABLE);
    }
}

static void a_repeated_new_key_is_reported_within_and_across_runs(void **state)
{
    (void)state;
    for (size_t memory_max = 64; memory_max < 10000; memory_max *= 100) {
        struct disk *disk = sim_disk_new();
        struct sorter *sorter = open_sorter(disk, memory_max);
        struct row row;
        for (const char *key = "abcb"; *key != 0; key++)
            assert_true(sorter_add(sorter, ROW_PUT_NEW, bytes_of(key, 1), BYTES_LITERAL("v")));
        assert_true(sorter_finish(sorter, SORTER_SEQUENTIAL));
        struct sorter_cursor *cursor = sorter_cursor_new(sorter);
        while (sorter_next(cursor, &row))
            continue;
        assert_true(bytes_equal(sorter_repeated_key(sorter), BYTES_LITERAL("b")));
        sorter_cursor_free(cursor);
        sorter_free(sorter);
        sim_disk_free(disk);
    }
}

static void a_full_or_failing_disk_is_an_error(void **state)
{
    (void)state;
    static const enum sim_fault faults[] = {SIM_FAULT_WRITE_FULL, SIM_FAULT_READ_IO};
    for (size_t i = 0; i < 2; i++) {
        struct disk *disk = sim_disk_new();
        struct sorter *sorter = open_sorter(disk, 4096);
        sim_disk_fail_later(disk, faults[i], 3);
        for (int key = 0; key < 1000; key++)
            (void)sorter_add(sorter, ROW_PUT, bytes_of(&key, sizeof(key)), BYTES_LITERAL("v"));
        assert_false(sorter_finish(sorter, SORTER_SEEKABLE));
        assert_non_null(strstr(sorter_error(sorter), i == 0 ? "no space" : "cannot read"));
        sorter_free(sorter);
        sim_disk_free(disk);
    }
}

static void each_wrong_bit_of_a_run_is_found(void **state)
{
    (void)state;
    for (uint64_t bit = 0; bit < 8 * 21; bit++) {
        struct disk *disk = sim_disk_new();
        struct buf error = {0}, large = {0};
        struct run_file file;
        struct row row = {ROW_PUT, BYTES_LITERAL("key"), BYTES_LITERAL("value")};
        run_file_open(&file, disk, "d", &error);
        run_file_append(&file, &row);
        assert_int_equal(file.pending.size, 21);
        file.pending.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        run_file_end_run(&file);
        struct run_reader reader = {&file, run_file_at(&file, 0), .read_size_max = 100};
        assert_false(run_reader_advance(&reader) && run_reader_get(&reader, &large, &row));
        assert_non_null(strstr((const char *)error.data, "damaged"));
        buf_free(&reader.window);
        buf_free(&error);
        run_file_close(&file);
        sim_disk_free(disk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_result_is_the_sorted_fold_of_the_rows),
        cmocka_unit_test(a_repeated_new_key_is_reported_within_and_across_runs),
        cmocka_unit_test(a_full_or_failing_disk_is_an_error),
        cmocka_unit_test(each_wrong_bit_of_a_run_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
