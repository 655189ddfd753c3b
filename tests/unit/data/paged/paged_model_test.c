/* A paged value compared with sorted arrays, while its pages are dropped and its faults fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/codec/rows.h"
#include "paged_sample.h"
#include "soak.h"

enum { CHANGES_MAX = 12, KEY_SIZE_MAX = 40, VALUE_SIZE_MAX = 900, NUMBERS = 1 << 16 };

enum pattern { PATTERN_RANDOM, PATTERN_UP, PATTERN_DOWN, PATTERN_TWO_RUNS, PATTERN_COUNT };

struct world {
    struct paged_box box;
    struct prng prng;
    struct row_map orders[SAMPLE_ORDERS]; /* keys have one more byte, because none may be empty */
    enum pattern pattern;
    uint32_t clock;
    bool is_growing;

    uint64_t scan_cursor;
    struct row_map unvisited; /* rows that have existed since the scan began */
};

static struct paged *paged_of(const struct world *world)
{
    return paged_box_paged(&world->box);
}

static uint64_t below(struct world *world, uint64_t bound)
{
    return prng_below(&world->prng, bound);
}

/* ---- the model ---- */

static struct paged_row model_row(const struct row_map *map, size_t rank)
{
    const struct row_map_item *item = &map->items[rank];
    return (struct paged_row){bytes_of(item->key.data + 1, item->key.size - 1),
                              buf_bytes(&item->value)};
}

static size_t model_rank(const struct row_map *map, struct bytes key, bool *is_found)
{
    struct buf longer = {0};
    buf_append_u8(&longer, 'm');
    buf_append(&longer, key);
    size_t rank = row_map_seek(map, buf_bytes(&longer));
    *is_found = rank < map->count && bytes_equal(model_row(map, rank).key, key);
    buf_free(&longer);
    return rank;
}

static void model_write(struct row_map *map, enum row_op op, struct bytes prefix, struct bytes key,
                        struct bytes value)
{
    struct buf longer = {0}, rows = {0};
    buf_append_u8(&longer, 'm');
    buf_append(&longer, prefix);
    buf_append(&longer, key);
    rows_append(&rows, op, buf_bytes(&longer), op == ROW_DELETE ? bytes_of(NULL, 0) : value);
    row_map_fold(map, buf_bytes(&rows));
    buf_free(&longer);
    buf_free(&rows);
}

static void model_write_element(struct world *world, enum row_op op, struct paged_row row)
{
    struct bytes none = {0};
    uint8_t rest = (uint8_t)(row.value.size % 3);
    if (row.value.size > 0)
        model_write(&world->orders[SAMPLE_BY_VALUE], op, bytes_of(row.value.data, 1), row.key,
                    bytes_of(&rest, 1));
    if (row.value.size % 2 == 0)
        model_write(&world->orders[SAMPLE_EVEN], op, none, row.key, none);
    model_write(&world->orders[PAGED_ELEMENTS], op, none, row.key, row.value);
}

/* Applies the changes of a command. The op is ROW_PUT_NEW if paged_put has returned true. */
static void model_apply(struct world *world, struct bytes changes)
{
    struct row change;
    while (rows_next(&changes, &change) == ROWS_OK) {
        struct paged_row row = {bytes_of(change.key.data + 1, change.key.size - 1), change.value};
        bool is_found;
        size_t rank = model_rank(&world->orders[PAGED_ELEMENTS], row.key, &is_found);
        assert_int_equal(is_found, change.op != ROW_PUT_NEW);
        if (is_found)
            model_write_element(world, ROW_DELETE, model_row(&world->orders[PAGED_ELEMENTS], rank));
        if (change.op != ROW_DELETE)
            model_write_element(world, ROW_PUT, row);
        else
            model_write(&world->unvisited, ROW_DELETE, bytes_of(NULL, 0), row.key, row.value);
    }
}

static void assert_row(struct paged_row row, const struct row_map *map, size_t rank)
{
    assert_true(rank < map->count);
    assert_true(bytes_equal(row.key, model_row(map, rank).key));
    assert_true(bytes_equal(row.value, model_row(map, rank).value));
}

/* ---- changes ---- */

static struct bytes draw_key(struct world *world, uint8_t *key)
{
    uint32_t number = (uint32_t)below(world, 600) * 100;
    uint32_t step = world->clock++;
    if (world->pattern == PATTERN_UP)
        number = NUMBERS + step;
    else if (world->pattern == PATTERN_DOWN)
        number = NUMBERS / 2 - step % (NUMBERS / 2);
    else if (world->pattern == PATTERN_TWO_RUNS)
        number = step % 2 * NUMBERS + step;
    memset(key, 'k', KEY_SIZE_MAX);
    put_be32(key, number);
    static const size_t SIZES[] = {4, 4, 8, 9, 24, 25, KEY_SIZE_MAX};
    return bytes_of(key, below(world, 300) == 0 ? 0 : SIZES[number % 7]);
}

static void record(struct buf *changes, enum row_op op, struct paged_row row)
{
    uint8_t key[1 + KEY_SIZE_MAX] = {'m'};
    if (row.key.size > 0)
        memcpy(key + 1, row.key.data, row.key.size);
    rows_append(changes, op, bytes_of(key, 1 + row.key.size), row.value);
}

/* The bytes of the row may point into a page, so they are recorded first. */
static void put(struct world *world, struct edit *edit, struct paged_row row, struct buf *changes)
{
    size_t op_at = changes->size;
    record(changes, ROW_PUT, row);
    if (paged_put(paged_of(world), edit, row))
        changes->data[op_at] = ROW_PUT_NEW;
}

static void change_one_row(struct world *world, struct edit *edit, struct buf *changes)
{
    struct paged *paged = paged_of(world);
    uint8_t key[KEY_SIZE_MAX], value[VALUE_SIZE_MAX];
    memset(value, (int)below(world, 5), sizeof(value));
    struct paged_row old,
        row = {draw_key(world, key), bytes_of(value, below(world, below(world, 40) ? 12 : 900))};
    uint64_t count = paged_count(paged, PAGED_ELEMENTS);
    uint64_t rank = world->pattern == PATTERN_UP     ? 0
                    : world->pattern == PATTERN_DOWN ? count - 1
                                                     : below(world, count + 1);
    uint64_t choice = below(world, 10);
    if (choice < (world->is_growing ? 7 : 1) || !paged_at(paged, PAGED_ELEMENTS, rank, &old)) {
        put(world, edit, row, changes);
    } else if (choice == 7) {
        bool is_overwritten = below(world, 2) == 0;
        row = (struct paged_row){is_overwritten ? old.key : row.key,
                                 is_overwritten ? row.value : old.value};
        put(world, edit, row, changes);
    } else {
        record(changes, ROW_DELETE, (struct paged_row){.key = old.key});
        assert_true(paged_delete(paged, edit, old.key) || paged_has_failed(paged));
    }
}

static void run_changes(struct world *world)
{
    struct buf changes = {0};
    struct edit edit = paged_box_begin(&world->box);
    for (uint64_t left = 1 + below(world, CHANGES_MAX); left > 0; left--) {
        change_one_row(world, &edit, &changes);
        if (below(world, 2) == 0)
            paged_save_changes(paged_of(world), world->box.log_index + 1, &world->box.out);
    }
    if (paged_box_end(&world->box, &edit))
        model_apply(world, buf_bytes(&changes));
    buf_free(&changes);
}

/* ---- reads ---- */

static void walk(struct world *world, struct paged_cursor cursor, const struct row_map *map,
                 size_t rank)
{
    cursor.is_transient = below(world, 2) == 0;
    bool is_forward = below(world, 2) == 0;
    for (uint64_t left = below(world, 60); left > 0; left--) {
        struct paged_row row;
        is_forward ^= below(world, 20) == 0;
        if (is_forward ? paged_next(&cursor, &row) : paged_prev(&cursor, &row))
            assert_row(row, map, is_forward ? rank++ : --rank);
        else
            assert_true(rank == (is_forward ? map->count : 0) || paged_has_failed(cursor.paged));
    }
}

static void run_reads(struct world *world)
{
    struct edit edit = paged_box_begin(&world->box);
    struct paged *paged = paged_of(world);
    int order = (int)below(world, SAMPLE_ORDERS);
    const struct row_map *map = &world->orders[order];
    assert_int_equal(paged_count(paged, order), map->count);
    size_t rank = below(world, map->count + 1);
    uint8_t drawn[KEY_SIZE_MAX];
    struct bytes key =
        rank < map->count && below(world, 2) ? model_row(map, rank).key : draw_key(world, drawn);
    bool is_found;
    size_t key_rank = model_rank(map, key, &is_found);
    if (below(world, 2) == 0) {
        paged_expect_key(paged, order, key);
        paged_expect_rank(paged, order, rank);
        paged_await_expected(paged);
    }
    struct paged_row kept, got = {.key = key};
    bool has_row = paged_at(paged, order, rank, &kept);
    assert_true(has_row == (rank < map->count) || paged_has_failed(paged));
    walk(world, paged_seek(paged, order, key), map, key_rank);
    walk(world, paged_seek_rank(paged, order, rank), map, rank);
    if (has_row)
        assert_row(kept, map, rank); /* Transient cursors have not unpinned its page. */
    assert_true(paged_rank(paged, order, key) == key_rank || paged_has_failed(paged));
    if (paged_get(paged, order, key, &got.value))
        assert_row(got, map, key_rank);
    else
        assert_true(!is_found || paged_has_failed(paged));
    (void)paged_box_end(&world->box, &edit);
}

static void note_visit(void *context, struct paged_row row)
{
    struct world *world = context;
    bool is_found;
    const struct row_map *elements = &world->orders[PAGED_ELEMENTS];
    assert_row(row, elements, model_rank(elements, row.key, &is_found));
    model_write(&world->unvisited, ROW_DELETE, bytes_of(NULL, 0), row.key, row.value);
}

static void run_scan_step(struct world *world)
{
    if (world->scan_cursor == 0)
        row_map_copy(&world->unvisited, &world->orders[PAGED_ELEMENTS]);
    struct edit edit = paged_box_begin(&world->box);
    uint64_t cursor =
        paged_scan(paged_of(world), world->scan_cursor, 1 + below(world, 40), note_visit, world);
    if (!paged_box_end(&world->box, &edit))
        return;
    world->scan_cursor = cursor;
    if (cursor == 0)
        assert_int_equal(world->unvisited.count, 0);
    else
        assert_true(paged_is_scan_cursor(cursor) && cursor < UINT64_C(100000000000000));
}

static void compare_everything(struct world *world)
{
    world->box.failing_fault = 0;
    struct edit edit = paged_box_begin(&world->box);
    for (int order = 0; order < SAMPLE_ORDERS; order++) {
        struct paged_cursor cursor = paged_seek_rank(paged_of(world), order, 0);
        struct paged_row row;
        size_t rank = 0, size = 0;
        for (; paged_next(&cursor, &row); size += row.key.size + row.value.size)
            assert_row(row, &world->orders[order], rank++);
        assert_int_equal(rank, world->orders[order].count);
        assert_int_equal(size, paged_size(paged_of(world), order));
    }
    assert_true(paged_box_end(&world->box, &edit));
}

/* ---- the test ---- */

static struct page_limits draw_limits(struct world *world)
{
    static const uint32_t ROWS[] = {4, 4, 5, 8, 16, PAGE_ROWS_MAX};
    static const uint32_t SIZES[] = {1, 200, 800, PAGE_SIZE_DEFAULT};
    return (struct page_limits){ROWS[below(world, 6)], SIZES[below(world, 4)]};
}

static void run_step(struct world *world)
{
    struct paged_box *box = &world->box;
    box->failing_fault = below(world, 12) == 0 ? box->fault_count + 1 + below(world, 6) : 0;
    uint64_t choice = below(world, 400);
    if (choice < 200) {
        run_changes(world);
    } else if (choice < 290) {
        run_reads(world);
    } else if (choice < 380) {
        run_scan_step(world);
    } else if (choice < 388) {
        world->pattern = (enum pattern)below(world, PATTERN_COUNT);
    } else if (choice < 392) {
        paged_box_reload(box);
    } else if (choice < 396) {
        paged_box_drop_all(box);
    } else if (choice < 398) {
        compare_everything(world);
    } else if (choice < 399) {
        pager_set_limits(&box->pager, draw_limits(world));
    } else {
        assert_true(sample_box_rebuild(box, 1 + below(world, 30)));
        world->scan_cursor = 0; /* The box uses the index id again, which a server never does. */
        compare_everything(world);
    }
}

static void run_world(uint64_t seed)
{
    struct world world = {.prng = prng_init(seed), .is_growing = true};
    sample_box_init(&world.box, seed, draw_limits(&world));
    run_changes(&world);
    for (int round = 0; round < 2; round++) {
        world.is_growing = true;
        for (uint64_t most = 50 + below(&world, 500); world.orders[PAGED_ELEMENTS].count < most;)
            run_step(&world);
        compare_everything(&world);
        world.is_growing = false;
        while (world.orders[PAGED_ELEMENTS].count > 0)
            run_step(&world);
        paged_box_apply(&world.box);
        assert_int_equal(world.box.rows.count, 0);
        assert_int_equal(paged_page_count(paged_of(&world)), 0);
    }
    assert_int_equal(world.box.damage_count, 0);
    assert_true(world.box.fault_count > 0);
    for (int order = 0; order < SAMPLE_ORDERS; order++)
        row_map_free(&world.orders[order]);
    row_map_free(&world.unvisited);
    paged_box_fini(&world.box);
}

static void a_paged_value_equals_its_model_and_leaves_no_rows_behind(void **state)
{
    (void)state;
    uint64_t seeds = is_soak() ? 1000 : 10;
    for (uint64_t seed = soak_first_seed(); seed < soak_first_seed() + seeds; seed++)
        run_world(soak_log_seed(seed));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_paged_value_equals_its_model_and_leaves_no_rows_behind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
