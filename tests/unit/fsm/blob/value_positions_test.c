/* The cache of positions never returns the position of an old value, and a database that uses it
 * never returns an old value. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "base/util/prng.h"
#include "base/codec/row_key.h"
#include "kv_memory.h"
#include "sim_disk.h"
#include "fsm/blob/kv_values.h"
#include "fsm/blob/value_positions.h"

enum {
    KEYS = 20000,
    SEGMENT_SIZE = 1 << 16,
    STORED_KEYS = 40,
    VALUE_MAX = 200,
    STATES = 4, /* snapshots that are used at the same time */
};

static struct bytes key_of(uint32_t number, char out[16])
{
    int size = snprintf(out, 16, "K%07u", number);
    return bytes_of(out, (size_t)size);
}

/* ---- the cache ---- */

static struct value_position position_of(uint32_t number, uint32_t file)
{
    char name[16];
    struct value_place place = {.file = file, .offset = number, .size = 600, .checksum = ~number};
    return value_position_of(7, key_of(number, name), file == 0 ? NULL : &place);
}

/* Returns how many of the keys are in the cache. */
static uint32_t check_positions(struct value_positions *positions, const uint32_t *files)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        char name[16];
        struct value_place place;
        if (!value_positions_find(positions, 7, key_of(i, name), &place))
            continue;
        found++;
        assert_int_not_equal(files[i], 0);
        assert_int_equal(place.file, files[i]);
        assert_int_equal(place.offset, i);
        assert_int_equal(place.size, 600);
        assert_int_equal(place.checksum, ~i);
    }
    return found;
}

static void change_some_keys(struct value_positions *positions, uint32_t *files, struct prng *prng)
{
    struct value_position changes[500];
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        uint32_t key = (uint32_t)prng_below(prng, KEYS);
        files[key] = (uint32_t)prng_below(prng, 5);
        changes[i] = position_of(key, files[key]);
    }
    value_positions_apply(positions, changes, COUNT_OF(changes));
}

static void the_cache_has_the_last_position_of_each_key_or_none(void **state)
{
    (void)state;
    const uint64_t limits[] = {1 << 20, 4 * SEGMENT_SIZE, SEGMENT_SIZE};
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        struct prng prng = prng_init(i);
        struct value_positions *positions = value_positions_new(limits[i]);
        uint32_t *files = mem_zero(KEYS * sizeof(*files));
        for (int round = 0; round < 300; round++) {
            change_some_keys(positions, files, &prng);
            if (round % 30 == 0)
                (void)check_positions(positions, files);
        }
        uint32_t living = 0;
        for (uint32_t key = 0; key < KEYS; key++)
            living += files[key] != 0;
        uint32_t found = check_positions(positions, files);
        assert_true(value_positions_memory(positions) <= limits[i] + 1024);
        assert_true(found > (i == 0 ? living / 1000 * 999 : limits[i] / 24 / 2));
        value_positions_set_size_max(positions, 0);
        assert_int_equal(check_positions(positions, files), 0);
        value_positions_clear(positions);
        assert_int_equal(value_positions_memory(positions), 0);
        value_positions_free(positions);
        mem_free(files);
    }
}

/* CONFIG SET maxmemory may reduce the size. The server may then only read, so readers also empty
 * the cache. */
static void a_cache_that_is_too_large_is_emptied(void **state)
{
    (void)state;
    struct value_position changes[KEYS];
    struct value_position found = position_of(1, 1);
    const _Atomic uint64_t version = 0;
    const uint64_t smaller = 4 * SEGMENT_SIZE;
    struct value_positions *positions = value_positions_new(1 << 20);
    for (uint32_t i = 0; i < KEYS; i++)
        changes[i] = position_of(i, 1);
    value_positions_apply(positions, changes, KEYS);
    assert_true(value_positions_memory(positions) > smaller);
    value_positions_set_size_max(positions, smaller);
    assert_false(value_positions_is_enabled(positions));
    value_positions_add(positions, &found, 1, &version, 0);
    assert_int_equal(value_positions_memory(positions), 0);
    value_positions_apply(positions, changes, KEYS);
    assert_true(value_positions_is_enabled(positions));
    assert_in_range(value_positions_memory(positions), SEGMENT_SIZE, smaller);
    value_positions_free(positions);
}

static void a_position_that_was_found_before_a_batch_is_not_added(void **state)
{
    (void)state;
    char name[16];
    struct value_place place;
    _Atomic uint64_t version = 2;
    struct value_positions *positions = value_positions_new(1 << 20);
    struct value_position found = position_of(1, 1);
    value_positions_add(positions, &found, 1, &version, 0);
    assert_false(value_positions_find(positions, 7, key_of(1, name), &place));
    value_positions_add(positions, &found, 1, &version, 2);
    assert_true(value_positions_find(positions, 7, key_of(1, name), &place));
    assert_false(value_positions_find(positions, 8, key_of(1, name), &place));
    value_positions_free(positions);
}

/* ---- the database ---- */

struct fixture {
    struct disk *disk;
    struct kv_env *below;
    struct kv_env *env;
    struct kv *kv;
    struct prng prng;
    struct buf error;
    uint8_t newest[STORED_KEYS]; /* the byte that fills the value; 0: no such key */
    struct kv_snapshot *snapshots[STATES];
    uint8_t states[STATES][STORED_KEYS]; /* the values in these snapshots */
    uint64_t read_now;
    uint64_t known_heads;
};

static void open_database(struct fixture *fixture)
{
    const struct kv_options options = {.create = true};
    assert_int_equal(
        fixture->env->ops->open(fixture->env, "gen", &options, &fixture->kv, &fixture->error),
        KV_OK);
}

static void replace_snapshot(struct fixture *fixture, size_t at)
{
    if (fixture->snapshots[at] != NULL)
        fixture->kv->ops->snapshot_free(fixture->kv, fixture->snapshots[at]);
    fixture->snapshots[at] = fixture->kv->ops->snapshot_new(fixture->kv);
    memcpy(fixture->states[at], fixture->newest, STORED_KEYS);
}

static void close_database(struct fixture *fixture)
{
    for (size_t i = 0; i < STATES; i++) {
        if (fixture->snapshots[i] != NULL)
            fixture->kv->ops->snapshot_free(fixture->kv, fixture->snapshots[i]);
        fixture->snapshots[i] = NULL;
    }
    fixture->kv->ops->close(fixture->kv);
}

static bool has_expiry(uint8_t fill)
{
    return fill % 3 == 0;
}

/* A value begins like the K row of a string. Other K rows are never in blob files. */
static void write_some_keys(struct fixture *fixture)
{
    uint8_t value[VALUE_MAX] = {1, 0};
    struct kv_batch *batch = fixture->kv->ops->batch_new(fixture->kv);
    for (int i = 0; i < 4; i++) {
        char name[16];
        uint32_t key = (uint32_t)prng_below(&fixture->prng, STORED_KEYS);
        uint8_t fill = (uint8_t)prng_next(&fixture->prng);
        fixture->newest[key] = fill;
        value[1] = has_expiry(fill) ? ROW_VALUE_HAS_EXPIRE : 0;
        memset(value + 2, fill, sizeof(value) - 2);
        size_t size = fill % 4 == 0 ? 20 : VALUE_MAX;
        if (fill == 0)
            fixture->kv->ops->batch_delete(batch, key_of(key, name));
        else
            fixture->kv->ops->batch_put(batch, key_of(key, name), bytes_of(value, size));
    }
    assert_int_equal(fixture->kv->ops->write(fixture->kv, batch, &fixture->error), KV_OK);
    fixture->kv->ops->batch_free(batch);
}

static void check_value(const struct buf *value, uint8_t fill)
{
    assert_int_equal(value->size, fill % 4 == 0 ? 20 : VALUE_MAX);
    assert_int_equal(value->data[2], fill);
}

static void check_known_head(struct fixture *fixture, uint32_t key)
{
    char name[16];
    struct buf head = {0};
    uint64_t size;
    fixture->kv->ops->prefetch(fixture->kv, key_of(key, name));
    if (!fixture->kv->ops->head_now(fixture->kv, key_of(key, name), &head, &size))
        return;
    assert_true(fixture->newest[key] % 4 != 0 && !has_expiry(fixture->newest[key]));
    assert_true(bytes_equal(buf_bytes(&head), BYTES_LITERAL("\1\0")));
    buf_free(&head);
    assert_int_equal(size, VALUE_MAX);
    fixture->known_heads++;
}

static void read_all_keys(struct fixture *fixture, size_t at)
{
    struct buf value = {0};
    for (uint32_t key = 0; key < STORED_KEYS; key++) {
        char name[16];
        bool is_found;
        buf_clear(&value);
        assert_int_equal(fixture->kv->ops->get(fixture->kv, fixture->snapshots[at],
                                               key_of(key, name), &value, &is_found,
                                               &fixture->error),
                         KV_OK);
        assert_int_equal(is_found, fixture->states[at][key] != 0);
        if (is_found)
            check_value(&value, fixture->states[at][key]);
        buf_clear(&value);
        check_known_head(fixture, key);
        if (fixture->kv->ops->get_now(fixture->kv, key_of(key, name), &value) != KV_NOW_READ)
            continue;
        check_value(&value, fixture->newest[key]);
        fixture->read_now++;
    }
    buf_free(&value);
}

/* Reads the heads of all keys in a snapshot, as the scan for the key filter does. */
static void scan_keys(struct fixture *fixture, size_t at)
{
    struct bytes key, head;
    const struct kv_ops *ops = fixture->kv->ops;
    struct kv_iterator *iterator = ops->iterator_new(fixture->kv, fixture->snapshots[at]);
    for (ops->seek(iterator, BYTES_LITERAL("K")); ops->head(iterator, &key, &head);)
        ops->next(iterator);
    ops->iterator_free(iterator);
}

static void a_database_with_the_cache_returns_no_old_value(void **state)
{
    (void)state;
    const struct kv_values_options options = {.value_size_min = 100,
                                              .file_size = 2000,
                                              .block_size = 500,
                                              .positions_size_max = SEGMENT_SIZE};
    struct fixture fixture = {.prng = prng_init(3), .disk = sim_disk_new()};
    assert_int_equal(disk_make_dir(fixture.disk, "gen"), DISK_OK);
    fixture.below = kv_memory_new_on(fixture.disk);
    fixture.env = kv_values_new(fixture.disk, fixture.below, &options);
    open_database(&fixture);
    for (int i = 0; i < 4000; i++) {
        size_t at = prng_below(&fixture.prng, STATES);
        bool more;
        if (fixture.snapshots[at] == NULL || prng_below(&fixture.prng, 3) == 0)
            replace_snapshot(&fixture, at);
        if (prng_below(&fixture.prng, 4) != 0)
            write_some_keys(&fixture);
        if (prng_below(&fixture.prng, 2) == 0)
            scan_keys(&fixture, at);
        read_all_keys(&fixture, at);
        assert_int_equal(fixture.kv->ops->reclaim_values(fixture.kv, &more, &fixture.error), KV_OK);
        if (prng_below(&fixture.prng, 50) == 0)
            kv_values_set_positions_size_max(fixture.env, i % 2 == 0 ? 0 : SEGMENT_SIZE);
        if (prng_below(&fixture.prng, 100) == 0) {
            close_database(&fixture);
            open_database(&fixture);
        }
    }
    assert_true(fixture.read_now > 10000 && fixture.known_heads > 10000);
    close_database(&fixture);
    kv_values_free(fixture.env);
    kv_memory_free(fixture.below);
    sim_disk_free(fixture.disk);
    buf_free(&fixture.error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cache_has_the_last_position_of_each_key_or_none),
        cmocka_unit_test(a_cache_that_is_too_large_is_emptied),
        cmocka_unit_test(a_position_that_was_found_before_a_batch_is_not_added),
        cmocka_unit_test(a_database_with_the_cache_returns_no_old_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
