/* Compares the key filter of a keyspace with the set of its keys. Entries are applied in random
 * order while a scan reads the rows in slices. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/prng.h"
#include "data/keyspace/key_filter.h"
#include "base/codec/row_key.h"

enum {
    KSID = 7,
    KEYS = 3000,
    STEPS = 60000,
};

/* Rows are sorted by number. Some keys have the same order number, like keys whose hashes
 * collide. */
static uint64_t order_of(uint32_t number)
{
    return (uint64_t)(number / 500) << 48 | (uint64_t)(number / 2) * 0x9e3779b1;
}

static void append_row_key(struct buf *out, uint32_t number)
{
    char name[16];
    (void)snprintf(name, sizeof(name), "%08u", number);
    uint64_t order = order_of(number);
    row_key_append_key(out, KSID, (uint16_t)(order >> 48), order & ROW_KEY_HASH_MAX,
                       bytes_of_string(name));
}

struct world {
    struct prng prng;
    struct key_filter filter;
    bool exists[KEYS];
    uint64_t count;
    /* The slice that is being read, with the rows that existed when the read started. */
    struct buf rows, next;
};

static void apply(struct world *world, uint32_t number)
{
    struct buf key = {0};
    append_row_key(&key, number);
    world->exists[number] = !world->exists[number];
    world->count += world->exists[number] ? 1 : UINT64_MAX;
    struct row row = {.op = world->exists[number] ? ROW_PUT_NEW : ROW_DELETE,
                      .key = buf_bytes(&key)};
    key_filter_apply_row(&world->filter, &row, order_of(number));
    buf_free(&key);
}

static void begin_slice(struct world *world)
{
    struct buf from = {0}, key = {0};
    size_t rows_max = prng_between(&world->prng, 1, 400);
    key_filter_begin_scan_slice(&world->filter, KSID, prng_below(&world->prng, 2 * KEYS), &from);
    for (uint32_t number = 0; number < KEYS; number++) {
        buf_clear(&key);
        append_row_key(&key, number);
        if (!world->exists[number] || bytes_compare(buf_bytes(&key), buf_bytes(&from)) < 0)
            continue;
        if (rows_max-- == 0) {
            buf_append(&world->next, buf_bytes(&key));
            break;
        }
        rows_append(&world->rows, ROW_PUT, buf_bytes(&key), bytes_of_string("value"));
    }
    buf_free(&from);
    buf_free(&key);
}

static void end_slice(struct world *world)
{
    if (prng_chance(&world->prng, 200000))
        key_filter_cancel_scan_slice(&world->filter);
    else
        filter_free(key_filter_end_scan_slice(&world->filter, buf_bytes(&world->rows),
                                              buf_bytes(&world->next)));
    buf_clear(&world->rows);
    buf_clear(&world->next);
}

static void check(const struct world *world)
{
    if (world->filter.complete == NULL)
        return;
    if (!world->filter.has_foreign_keys)
        assert_int_equal(filter_count(world->filter.complete), world->count);
    for (uint32_t number = 0; number < KEYS; number++)
        assert_true(!world->exists[number] ||
                    key_filter_may_have(&world->filter, order_of(number)));
}

/* The upper keys vanish without a row, and the filter continues to answer. */
static void split(struct world *world)
{
    struct key_filter old = world->filter;
    bool was_complete = old.complete != NULL;
    world->filter = (struct key_filter){0};
    key_filter_inherit(&world->filter, &old);
    key_filter_fini(&old);
    buf_clear(&world->rows);
    buf_clear(&world->next);
    for (uint32_t number = KEYS / 2; number < KEYS; number++) {
        world->count -= world->exists[number];
        world->exists[number] = false;
    }
    assert_int_equal(world->filter.complete != NULL, was_complete);
    assert_true(key_filter_needs_scan(&world->filter));
    check(world);
}

/* The number of keys rises and falls. A scan starts when the filter does not know the rows, as
 * after a restart, or after a split. */
static void run(uint64_t seed)
{
    struct world world = {.prng = prng_init(seed)};
    int scans = 0;
    key_filter_init(&world.filter);
    for (int step = 0; step < STEPS; step++) {
        bool is_growing = step / 10000 % 2 == 0;
        uint32_t number = (uint32_t)prng_below(&world.prng, KEYS);
        if (!world.exists[number] ? is_growing || number < 50 : !is_growing || number < 50)
            apply(&world, number);
        if (world.filter.is_reading && prng_chance(&world.prng, 50000)) {
            end_slice(&world);
            scans += world.filter.building == NULL;
        } else if (!world.filter.is_reading && key_filter_needs_scan(&world.filter)) {
            begin_slice(&world);
        } else if (world.filter.building == NULL && prng_chance(&world.prng, 500)) {
            key_filter_reset(&world.filter);
        }
        if (prng_chance(&world.prng, 200))
            split(&world);
        if (step % 1000 == 0)
            check(&world);
    }
    check(&world);
    assert_true(scans > 5);
    key_filter_fini(&world.filter);
    buf_free(&world.rows);
    buf_free(&world.next);
}

static void a_scan_beside_changes_ends_with_exactly_the_keys_that_exist(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++)
        run(seed);
}

static void add_order(struct key_filter *filter, enum row_op op, uint64_t order)
{
    static const uint8_t KEY[] = {ROW_KIND_KEY}; /* a position before all K rows */
    struct row row = {.op = op, .key = bytes_of(KEY, sizeof(KEY))};
    key_filter_apply_row(filter, &row, order);
}

/* Clients may choose keys whose hashes are equal. The filter then becomes useless, but nothing else
 * is affected. */
static void keys_that_collide_cost_the_filter_and_nothing_else(void **state)
{
    (void)state;
    enum { COLLIDING = 10000, PLACES = 32 }; /* eight in each of four small levels */
    struct key_filter filter;
    key_filter_init(&filter);
    for (int i = 0; i < PLACES; i++)
        add_order(&filter, ROW_PUT_NEW, 5);
    assert_non_null(filter.complete);
    assert_false(key_filter_may_have(&filter, 6));
    add_order(&filter, ROW_DELETE, 5);
    add_order(&filter, ROW_PUT_NEW, 5);
    assert_non_null(filter.complete);
    for (int i = PLACES; i < COLLIDING; i++)
        add_order(&filter, ROW_PUT_NEW, 5);
    assert_null(filter.complete);
    /* The filter has given up, so each look-up must read LevelDB. */
    assert_true(key_filter_may_have(&filter, 6));

    /* The next scan finds the same keys, and the filter gives up for good. */
    struct buf from = {0}, rows = {0};
    key_filter_begin_scan_slice(&filter, KSID, COLLIDING, &from);
    for (uint32_t i = 0; i < COLLIDING; i++) {
        struct buf key = {0};
        row_key_append_key(&key, KSID, 0, 5, bytes_of(&i, sizeof(i)));
        rows_append(&rows, ROW_PUT, buf_bytes(&key), bytes_of(NULL, 0));
        buf_free(&key);
    }
    assert_null(key_filter_end_scan_slice(&filter, buf_bytes(&rows), bytes_of(NULL, 0)));
    assert_false(key_filter_needs_scan(&filter));
    assert_true(key_filter_may_have(&filter, 5));
    assert_int_equal(key_filter_memory(&filter), 0);
    key_filter_fini(&filter);
    buf_free(&from);
    buf_free(&rows);
}

/* There are two more ways to detect that an incomplete filter has no room for colliding keys: a
 * change behind the scan, and a change that was recorded while a slice was being read. */
static void a_scan_ends_when_later_changes_collide(void **state)
{
    (void)state;
    enum { COLLIDING = 100 };
    for (int is_recorded = 0; is_recorded < 2; is_recorded++) {
        struct key_filter filter;
        struct buf from = {0}, key = {0}, next = {0};
        key_filter_init(&filter);
        key_filter_reset(&filter);
        key_filter_begin_scan_slice(&filter, KSID, 0, &from);
        append_row_key(&next, KEYS - 1);
        if (!is_recorded)
            assert_null(key_filter_end_scan_slice(&filter, bytes_of(NULL, 0), buf_bytes(&next)));
        append_row_key(&key, 0);
        for (int i = 0; i < COLLIDING; i++) {
            struct row row = {.op = ROW_PUT_NEW, .key = buf_bytes(&key)};
            key_filter_apply_row(&filter, &row, order_of(0));
        }
        if (is_recorded)
            assert_null(key_filter_end_scan_slice(&filter, bytes_of(NULL, 0), buf_bytes(&next)));
        assert_null(filter.building);
        assert_false(key_filter_needs_scan(&filter));
        assert_true(key_filter_may_have(&filter, order_of(1)));
        key_filter_fini(&filter);
        buf_free(&from);
        buf_free(&key);
        buf_free(&next);
    }
}

/* A slow read must not collect an unlimited number of changes. The slice is then read again. */
static void a_slice_beside_too_many_changes_is_read_again(void **state)
{
    (void)state;
    struct key_filter filter;
    struct buf from = {0}, key = {0};
    key_filter_init(&filter);
    key_filter_reset(&filter);
    key_filter_begin_scan_slice(&filter, KSID, 0, &from);
    append_row_key(&key, 1);
    for (int i = 0; i < 1000000; i++) {
        struct row row = {.op = i % 2 == 0 ? ROW_PUT_NEW : ROW_DELETE, .key = buf_bytes(&key)};
        key_filter_apply_row(&filter, &row, order_of(1));
    }
    assert_true(key_filter_memory(&filter) < 3 * KEY_FILTER_NOTES_SIZE_MAX);
    assert_null(key_filter_end_scan_slice(&filter, bytes_of(NULL, 0), bytes_of(NULL, 0)));
    assert_null(filter.complete);
    assert_true(key_filter_needs_scan(&filter));
    buf_clear(&from);
    key_filter_begin_scan_slice(&filter, KSID, 0, &from);
    assert_null(key_filter_end_scan_slice(&filter, bytes_of(NULL, 0), bytes_of(NULL, 0)));
    assert_non_null(filter.complete);
    assert_false(key_filter_may_have(&filter, order_of(1)));
    key_filter_fini(&filter);
    buf_free(&from);
    buf_free(&key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_scan_beside_changes_ends_with_exactly_the_keys_that_exist),
        cmocka_unit_test(keys_that_collide_cost_the_filter_and_nothing_else),
        cmocka_unit_test(a_scan_ends_when_later_changes_collide),
        cmocka_unit_test(a_slice_beside_too_many_changes_is_read_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
