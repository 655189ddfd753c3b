/* Tests of blob files. The database below them is in memory, and the files are on a simulated
 * disk. A second database in memory, without blob files, has the expected rows. */
#include "fsm/blob/kv_values.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "base/util/prng.h"
#include "kv_memory.h"
#include "sim_disk.h"
#include "fsm/blob/kv_values_state.h"

#define DIR        "data/gen"
#define FIRST_FILE DIR "/values-00000001"

enum { LARGE = 100, FILE_SIZE = 4000, BLOCK_SIZE = 1000, KEYS = 60, VALUE_MAX = 400 };

struct fixture {
    struct disk *disk;
    struct kv_env *below;
    struct kv_env *env;
    struct kv *kv;
    struct kv_env *model_env;
    struct kv *model;
    struct buf error;
    struct prng prng;
};

/* Opens the database and syncs its directory, like a store. */
static enum kv_err open_values(struct fixture *fixture, bool create)
{
    const struct kv_options options = {.create = create};
    buf_clear(&fixture->error);
    enum kv_err err =
        fixture->env->ops->open(fixture->env, DIR, &options, &fixture->kv, &fixture->error);
    if (err == KV_OK)
        assert_int_equal(fixture->disk->ops->sync_dir(fixture->disk, DIR), DISK_OK);
    return err;
}

static void make_dir(struct fixture *fixture)
{
    assert_int_equal(disk_make_dir(fixture->disk, DIR), DISK_OK);
}

static int setup(void **state)
{
    const struct kv_options options = {.create = true};
    const struct kv_values_options own = {
        .value_size_min = LARGE, .file_size = FILE_SIZE, .block_size = BLOCK_SIZE};
    struct fixture *fixture = mem_zero(sizeof(*fixture));
    fixture->prng = prng_init(1);
    fixture->disk = sim_disk_new();
    make_dir(fixture);
    fixture->below = kv_memory_new_on(fixture->disk);
    fixture->env = kv_values_new(fixture->disk, fixture->below, &own);
    fixture->model_env = kv_memory_new();
    assert_int_equal(fixture->model_env->ops->open(fixture->model_env, "model", &options,
                                                   &fixture->model, &fixture->error),
                     KV_OK);
    assert_int_equal(open_values(fixture, true), KV_OK);
    *state = fixture;
    return 0;
}

static void close_values(struct fixture *fixture)
{
    if (fixture->kv != NULL)
        fixture->kv->ops->close(fixture->kv);
    fixture->kv = NULL;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    close_values(fixture);
    fixture->model->ops->close(fixture->model);
    kv_values_free(fixture->env);
    kv_memory_free(fixture->below);
    kv_memory_free(fixture->model_env);
    sim_disk_free(fixture->disk);
    buf_free(&fixture->error);
    mem_free(fixture);
    return 0;
}

/* ---- batches ---- */

static void put(struct kv *kv, struct kv_batch *batch, uint32_t number, uint8_t fill, size_t size)
{
    char key[16];
    uint8_t value[VALUE_MAX];
    int key_size = snprintf(key, sizeof(key), "E%04u", number);
    assert_true(size <= sizeof(value));
    memset(value, fill, size);
    kv->ops->batch_put(batch, bytes_of(key, (size_t)key_size), bytes_of(value, size));
}

static void delete (struct kv *kv, struct kv_batch *batch, uint32_t number)
{
    char key[16];
    int key_size = snprintf(key, sizeof(key), "E%04u", number);
    kv->ops->batch_delete(batch, bytes_of(key, (size_t)key_size));
}

static enum kv_err write_and_free(struct fixture *fixture, struct kv *kv, struct kv_batch *batch)
{
    buf_clear(&fixture->error);
    enum kv_err err = kv->ops->write(kv, batch, &fixture->error);
    kv->ops->batch_free(batch);
    return err;
}

/* Writes keys [from, to) with values of this size. */
static enum kv_err write_keys(struct fixture *fixture, struct kv *kv, uint32_t from, uint32_t to,
                              uint8_t fill, size_t size)
{
    struct kv_batch *batch = kv->ops->batch_new(kv);
    for (uint32_t i = from; i < to; i++)
        put(kv, batch, i, fill, size);
    return write_and_free(fixture, kv, batch);
}

static void write_both(struct fixture *fixture, uint32_t from, uint32_t to, uint8_t fill,
                       size_t size)
{
    assert_int_equal(write_keys(fixture, fixture->kv, from, to, fill, size), KV_OK);
    assert_int_equal(write_keys(fixture, fixture->model, from, to, fill, size), KV_OK);
}

/* ---- comparing ---- */

static bool values_are_equal(struct fixture *fixture, struct kv_snapshot *snapshot,
                             struct kv_snapshot *expected)
{
    struct kv *kv = fixture->kv;
    struct kv *model = fixture->model;
    struct kv_iterator *found = kv->ops->iterator_new(kv, snapshot);
    struct kv_iterator *wanted = model->ops->iterator_new(model, expected);
    struct bytes keys[2], values[2], head;
    kv->ops->seek(found, (struct bytes){0});
    model->ops->seek(wanted, (struct bytes){0});
    bool is_equal = true;
    while (is_equal && model->ops->row(wanted, &keys[1], &values[1])) {
        bool found_false = false;
        struct buf value = {0};
        is_equal =
            kv->ops->head(found, &keys[0], &head) && head.size <= values[1].size &&
            memcmp(head.data, values[1].data, head.size) == 0 &&
            kv->ops->value_size(found) == values[1].size &&
            kv->ops->row(found, &keys[0], &values[0]) && bytes_equal(keys[0], keys[1]) &&
            bytes_equal(values[0], values[1]) &&
            kv->ops->get(kv, snapshot, keys[1], &value, &found_false, &fixture->error) == KV_OK &&
            found_false && bytes_equal(buf_bytes(&value), values[1]);
        buf_free(&value);
        if (!is_equal)
            break;
        kv->ops->next(found);
        model->ops->next(wanted);
    }
    is_equal = is_equal && !kv->ops->row(found, &keys[0], &values[0]) &&
               kv->ops->iterator_err(found, &fixture->error) == KV_OK;
    kv->ops->iterator_free(found);
    model->ops->iterator_free(wanted);
    return is_equal;
}

static void reclaim_all(struct fixture *fixture)
{
    bool more = true;
    for (int i = 0; more && i < 1000; i++)
        assert_int_equal(fixture->kv->ops->reclaim_values(fixture->kv, &more, &fixture->error),
                         KV_OK);
}

static size_t count_files(struct fixture *fixture)
{
    struct buf names = {0};
    size_t count = 0;
    assert_int_equal(fixture->disk->ops->list_dir(fixture->disk, DIR, &names), DISK_OK);
    for (size_t at = 0; at < names.size; at += strlen((const char *)names.data + at) + 1)
        count += strncmp((const char *)names.data + at, "values-", 7) == 0;
    buf_free(&names);
    return count;
}

/* ---- tests ---- */

static void large_values_are_in_files_and_small_ones_are_not(void **state)
{
    struct fixture *fixture = *state;
    write_both(fixture, 0, 10, 'a', LARGE - 1);
    assert_int_equal(count_files(fixture), 0);
    write_both(fixture, 10, 20, 'b', LARGE);
    assert_int_equal(count_files(fixture), 1);
    assert_true(sim_disk_content(fixture->disk, FIRST_FILE).size > 10 * LARGE);
    assert_true(values_are_equal(fixture, NULL, NULL));
    close_values(fixture);
    assert_int_equal(open_values(fixture, false), KV_OK);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

/* Writes the row itself as the value of another key. */
static void a_small_value_with_the_form_of_a_pointer_is_read_back(void **state)
{
    struct fixture *fixture = *state;
    struct buf pointer = {0};
    struct kv *below = NULL;
    bool found;
    write_both(fixture, 0, 1, 'a', LARGE);
    close_values(fixture);
    assert_int_equal(fixture->below->ops->open(fixture->below, DIR, &(struct kv_options){0}, &below,
                                               &fixture->error),
                     KV_OK);
    assert_int_equal(
        below->ops->get(below, NULL, BYTES_LITERAL("E0000"), &pointer, &found, &fixture->error),
        KV_OK);
    below->ops->close(below);
    assert_true(found && pointer.size < LARGE);
    assert_int_equal(open_values(fixture, false), KV_OK);
    struct kv *both[] = {fixture->kv, fixture->model};
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        struct kv_batch *batch = both[i]->ops->batch_new(both[i]);
        both[i]->ops->batch_put(batch, BYTES_LITERAL("E0001"), buf_bytes(&pointer));
        assert_int_equal(write_and_free(fixture, both[i], batch), KV_OK);
    }
    buf_free(&pointer);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

static void files_of_dead_values_are_deleted(void **state)
{
    struct fixture *fixture = *state;
    write_both(fixture, 0, KEYS, 'a', 300);
    for (int i = 0; i < 60; i++) {
        if (i == 30) {
            /* While the disk is large, files with a few living values are not copied. */
            assert_true(sim_disk_exists(fixture->disk, FIRST_FILE));
            sim_disk_set_capacity(fixture->disk, 5 * sim_disk_used(fixture->disk));
        }
        write_both(fixture, 0, KEYS - 5, (uint8_t)('b' + i % 20), 300);
        reclaim_all(fixture);
        assert_true(values_are_equal(fixture, NULL, NULL));
    }
    assert_false(sim_disk_exists(fixture->disk, FIRST_FILE));
    assert_true(count_files(fixture) <= 4);
    close_values(fixture);
    assert_int_equal(open_values(fixture, false), KV_OK);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

/* A tenth of each file lives, so no file is copied while the disk is large. When the disk is nearly
 * full, a few deletes are enough to free the files, although little has changed since the start. */
static void files_of_mostly_dead_values_are_deleted_when_the_disk_fills(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < 100; i++) {
        write_both(fixture, 0, 9, (uint8_t)i, 300);
        write_both(fixture, 100 + i, 101 + i, 'a', 300);
    }
    close_values(fixture);
    assert_int_equal(open_values(fixture, false), KV_OK);
    write_both(fixture, 0, 1, 'b', 1);
    reclaim_all(fixture);
    assert_true(count_files(fixture) > 50);
    sim_disk_set_capacity(fixture->disk, sim_disk_used(fixture->disk) + 10 * FILE_SIZE);
    struct kv *both[] = {fixture->kv, fixture->model};
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        struct kv_batch *batch = both[i]->ops->batch_new(both[i]);
        delete (both[i], batch, 0);
        assert_int_equal(write_and_free(fixture, both[i], batch), KV_OK);
    }
    reclaim_all(fixture);
    assert_true(count_files(fixture) < 30);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

/* Free space for the dead values of one database is not enough for those of ten. */
static void databases_share_the_free_disk_space(void **state)
{
    struct fixture *fixture = *state;
    const struct kv_values_options options = {.value_size_min = LARGE,
                                              .file_size = FILE_SIZE,
                                              .block_size = BLOCK_SIZE,
                                              .database_count = 10};
    for (uint32_t i = 0; i < 100; i++) {
        write_both(fixture, 0, 9, (uint8_t)i, 300);
        write_both(fixture, 100 + i, 101 + i, 'a', 300);
    }
    uint64_t free_bytes = 20 * count_files(fixture) * FILE_SIZE;
    sim_disk_set_capacity(fixture->disk, sim_disk_used(fixture->disk) + free_bytes);
    reclaim_all(fixture);
    assert_true(count_files(fixture) > 50);
    close_values(fixture);
    kv_values_free(fixture->env);
    fixture->env = kv_values_new(fixture->disk, fixture->below, &options);
    assert_int_equal(open_values(fixture, false), KV_OK);
    write_both(fixture, 0, 1, 'b', 1);
    for (int i = 0; i < 100; i++)
        reclaim_all(fixture);
    assert_true(count_files(fixture) < 30);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

static void deleting_all_keys_frees_nearly_all_space(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < KEYS; i += 5)
        write_both(fixture, i, i + 5, 'a', 300);
    assert_true(count_files(fixture) > 3);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct kv_batch *batch = fixture->kv->ops->batch_new(fixture->kv);
        delete (fixture->kv, batch, i);
        assert_int_equal(write_and_free(fixture, fixture->kv, batch), KV_OK);
        reclaim_all(fixture);
    }
    assert_true(count_files(fixture) <= 1);
}

/* The first file has a living value, which cannot be moved. All other files can be deleted. */
static void dead_files_are_deleted_on_a_full_disk(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < KEYS; i += 5)
        write_both(fixture, i, i + 5, 'a', 300);
    struct kv *both[] = {fixture->kv, fixture->model};
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        struct kv_batch *batch = both[i]->ops->batch_new(both[i]);
        for (uint32_t key = 1; key < KEYS; key++)
            delete (both[i], batch, key);
        assert_int_equal(write_and_free(fixture, both[i], batch), KV_OK);
    }
    assert_true(count_files(fixture) > 3);
    sim_disk_fail(fixture->disk, SIM_FAULT_WRITE_FULL, true);
    reclaim_all(fixture);
    sim_disk_fail(fixture->disk, SIM_FAULT_NONE, false);
    assert_int_equal(count_files(fixture), 2);
    assert_true(values_are_equal(fixture, NULL, NULL));
    write_both(fixture, 1, KEYS, 'b', 300);
    reclaim_all(fixture);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

static uint64_t constant_size(struct kv *kv)
{
    (void)kv;
    return FILE_SIZE;
}

static uint64_t growing_size(struct kv *kv)
{
    static uint64_t size;
    (void)kv;
    return ++size;
}

static void copies_leave_scarce_space_to_a_merge_while_it_advances(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < 100; i++) {
        write_both(fixture, 0, 9, (uint8_t)i, 300);
        write_both(fixture, 100 + i, 101 + i, 'a', 300);
    }
    uint64_t used = sim_disk_used(fixture->disk);
    sim_disk_set_capacity(fixture->disk, 2 * used);
    struct kv *inner = CONTAINER_OF(fixture->kv, struct values_kv, kv)->inner;
    const struct kv_ops *own = inner->ops;
    struct kv_ops merging = *own;
    merging.merge_size = constant_size;
    merging.orphans_size = growing_size;
    inner->ops = &merging;
    reclaim_all(fixture);
    uint64_t used_during_merge = sim_disk_used(fixture->disk);
    merging.orphans_size = constant_size;
    reclaim_all(fixture);
    inner->ops = own;
    assert_int_equal(used_during_merge, used);
    assert_true(sim_disk_used(fixture->disk) < used / 2);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

static size_t count_files_after_many_values(struct fixture *fixture, uint32_t files_max,
                                            uint32_t databases)
{
    const struct kv_values_options own = {.value_size_min = LARGE,
                                          .file_size = FILE_SIZE,
                                          .block_size = BLOCK_SIZE,
                                          .files_max = files_max};
    close_values(fixture);
    kv_values_free(fixture->env);
    fixture->env = kv_values_new(fixture->disk, fixture->below, &own);
    assert_int_equal(fixture->env->ops->destroy(fixture->env, DIR, &fixture->error), KV_OK);
    make_dir(fixture);
    assert_int_equal(open_values(fixture, true), KV_OK);
    kv_values_set_database_count(fixture->env, databases);
    for (uint32_t i = 0; i < 2000; i += 5)
        assert_int_equal(write_keys(fixture, fixture->kv, i, i + 5, 'a', 300), KV_OK);
    return count_files(fixture);
}

static void the_number_of_files_has_a_limit(void **state)
{
    assert_true(count_files_after_many_values(*state, 24, 1) <= 12);
    assert_true(count_files_after_many_values(*state, 768, 32) <= 12); /* after splits */
    assert_true(count_files_after_many_values(*state, 0, 1) > 50);
}

/* A restarted process does not know how many values an earlier one has replaced or deleted. */
static void values_that_died_before_a_restart_are_freed(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < KEYS; i += 5)
        write_both(fixture, i, i + 5, 'a', 300);
    struct kv_batch *batch = fixture->kv->ops->batch_new(fixture->kv);
    for (uint32_t i = 0; i < KEYS; i++)
        delete (fixture->kv, batch, i);
    assert_int_equal(write_and_free(fixture, fixture->kv, batch), KV_OK);
    assert_true(count_files(fixture) > 3);
    close_values(fixture);
    assert_int_equal(open_values(fixture, false), KV_OK);
    assert_int_equal(write_keys(fixture, fixture->kv, 0, 1, 'b', 1), KV_OK);
    reclaim_all(fixture);
    assert_true(count_files(fixture) <= 1);
}

static void freeing_a_file_seeks_no_deleted_key(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < KEYS; i += 5)
        write_both(fixture, i, i + 5, 'a', 300);
    struct kv_batch *batch = fixture->kv->ops->batch_new(fixture->kv);
    for (uint32_t i = 0; i < KEYS - 1; i++)
        delete (fixture->kv, batch, i);
    assert_int_equal(write_and_free(fixture, fixture->kv, batch), KV_OK);
    uint64_t before = kv_memory_counts(fixture->below).missed_seeks;
    reclaim_all(fixture);
    assert_true(count_files(fixture) <= 2);
    assert_int_equal(kv_memory_counts(fixture->below).missed_seeks, before);
}

static void a_snapshot_keeps_the_files_that_it_needs(void **state)
{
    struct fixture *fixture = *state;
    struct kv *kv = fixture->kv;
    write_both(fixture, 0, KEYS, 'a', 300);
    struct kv_snapshot *snapshot = kv->ops->snapshot_new(kv);
    struct kv_snapshot *expected = fixture->model->ops->snapshot_new(fixture->model);
    for (int i = 0; i < 10; i++) {
        write_both(fixture, 0, KEYS, (uint8_t)('b' + i), 300);
        reclaim_all(fixture);
    }
    assert_true(sim_disk_exists(fixture->disk, FIRST_FILE));
    assert_true(values_are_equal(fixture, snapshot, expected));
    kv->ops->snapshot_free(kv, snapshot);
    fixture->model->ops->snapshot_free(fixture->model, expected);
    reclaim_all(fixture);
    assert_false(sim_disk_exists(fixture->disk, FIRST_FILE));
}

static void a_damaged_value_is_an_error_of_its_own_key_only(void **state)
{
    struct fixture *fixture = *state;
    struct kv *kv = fixture->kv;
    write_both(fixture, 0, 2, 'a', 300);
    assert_true(sim_disk_flip_bits(fixture->disk, FIRST_FILE, 10, 1));
    struct buf value = {0};
    bool found;
    assert_int_equal(kv->ops->get(kv, NULL, BYTES_LITERAL("E0000"), &value, &found, &value),
                     KV_DAMAGED);
    buf_clear(&value);
    assert_int_equal(kv->ops->get(kv, NULL, BYTES_LITERAL("E0001"), &value, &found, &value), KV_OK);
    assert_int_equal(value.size, 300);
    buf_free(&value);
    struct kv_iterator *iterator = kv->ops->iterator_new(kv, NULL);
    struct bytes key, bytes;
    kv->ops->seek(iterator, (struct bytes){0});
    assert_true(kv->ops->head(iterator, &key, &bytes));
    assert_false(kv->ops->row(iterator, &key, &bytes));
    assert_int_equal(kv->ops->iterator_err(iterator, &fixture->error), KV_DAMAGED);
    kv->ops->iterator_free(iterator);
}

static void neighbouring_values_share_their_reads_but_not_their_damage(void **state)
{
    enum { COUNT = 30, DAMAGED_AT = 2550 };
    struct fixture *fixture = *state;
    struct kv *kv = fixture->kv;
    write_both(fixture, 0, COUNT, 'a', LARGE);
    assert_true(sim_disk_flip_bits(fixture->disk, FIRST_FILE, DAMAGED_AT, 1));
    uint64_t reads_before = sim_disk_counts(fixture->disk).reads;
    struct kv_iterator *iterator = kv->ops->iterator_new(kv, NULL);
    struct bytes key, value;
    size_t count = 0;
    for (kv->ops->seek(iterator, (struct bytes){0}); kv->ops->row(iterator, &key, &value); count++)
        kv->ops->next(iterator);
    assert_in_range(count, COUNT / 2, DAMAGED_AT / LARGE);
    assert_int_equal(kv->ops->iterator_err(iterator, &fixture->error), KV_DAMAGED);
    assert_in_range(sim_disk_counts(fixture->disk).reads - reads_before, 1, COUNT / 4);
    kv->ops->iterator_free(iterator);
    char name[16];
    struct buf alone = {0};
    bool found;
    (void)snprintf(name, sizeof(name), "E%04zu", count);
    assert_int_equal(kv->ops->get(kv, NULL, bytes_of_string(name), &alone, &found, &alone),
                     KV_DAMAGED);
    buf_free(&alone);
}

static void a_missing_or_short_file_is_damage(void **state)
{
    struct fixture *fixture = *state;
    write_both(fixture, 0, 20, 'a', 300);
    close_values(fixture);
    struct disk_file *file;
    assert_int_equal(fixture->disk->ops->open(fixture->disk, FIRST_FILE, false, &file), DISK_OK);
    uint64_t size;
    assert_int_equal(file->ops->size(file, &size), DISK_OK);
    assert_int_equal(file->ops->allocate(file, size - 1), DISK_OK);
    file->ops->close(file);
    assert_int_equal(open_values(fixture, false), KV_DAMAGED);
    assert_int_equal(fixture->disk->ops->remove(fixture->disk, FIRST_FILE), DISK_OK);
    assert_int_equal(open_values(fixture, false), KV_DAMAGED);
}

/* Replaces the V row of the first file, or adds another V row. */
static void put_file_row(struct fixture *fixture, struct bytes key, struct bytes value)
{
    struct kv *below = NULL;
    const struct kv_options options = {0};
    assert_int_equal(
        fixture->below->ops->open(fixture->below, DIR, &options, &below, &fixture->error), KV_OK);
    struct kv_batch *batch = below->ops->batch_new(below);
    below->ops->batch_put(batch, key, value);
    assert_int_equal(write_and_free(fixture, below, batch), KV_OK);
    below->ops->close(below);
}

static void a_malformed_row_of_a_file_is_damage(void **state)
{
    struct fixture *fixture = *state;
    const struct bytes first_file = BYTES_LITERAL("V\0\0\0\1");
    const struct bytes no_file = BYTES_LITERAL("V\0\0\0\0");
    const uint8_t one_byte[16] = {1, 0, 0, 0, 0, 0, 0, 0, 1};
    const uint8_t empty[16] = {0};
    write_both(fixture, 0, 5, 'a', 300);
    close_values(fixture);
    put_file_row(fixture, first_file, bytes_of(one_byte, sizeof(one_byte) - 1));
    assert_int_equal(open_values(fixture, false), KV_DAMAGED);
    put_file_row(fixture, first_file, bytes_of(empty, sizeof(empty)));
    assert_int_equal(open_values(fixture, false), KV_DAMAGED);
    put_file_row(fixture, first_file, bytes_of(one_byte, sizeof(one_byte)));
    assert_int_equal(open_values(fixture, false), KV_OK);
    close_values(fixture);
    put_file_row(fixture, no_file, bytes_of(one_byte, sizeof(one_byte)));
    assert_int_equal(open_values(fixture, false), KV_DAMAGED);
}

static void a_failed_batch_leaves_no_values_and_ends_all_writes(void **state)
{
    struct fixture *fixture = *state;
    write_both(fixture, 0, 5, 'a', 300);
    size_t size = sim_disk_content(fixture->disk, FIRST_FILE).size;
    sim_disk_fail(fixture->disk, SIM_FAULT_WRITE_FULL, true);
    assert_int_equal(write_keys(fixture, fixture->kv, 0, 20, 'b', 300), KV_FULL);
    assert_int_equal(sim_disk_content(fixture->disk, FIRST_FILE).size, size);
    sim_disk_fail(fixture->disk, SIM_FAULT_NONE, false);
    assert_int_equal(write_keys(fixture, fixture->kv, 0, 1, 'c', 10), KV_FULL);
    close_values(fixture);
    assert_int_equal(open_values(fixture, false), KV_OK);
    sim_disk_fail(fixture->disk, SIM_FAULT_SYNC_IO, false);
    assert_int_equal(write_keys(fixture, fixture->kv, 0, 20, 'b', 300), KV_IO);
    close_values(fixture);
    assert_int_equal(open_values(fixture, false), KV_OK);
    assert_true(values_are_equal(fixture, NULL, NULL));
}

/* ---- crashes ---- */

static void crash(struct fixture *fixture, enum sim_crash how)
{
    sim_disk_crash(fixture->disk, &fixture->prng, how);
    if (how == SIM_CRASH_KILL)
        kv_memory_kill(fixture->below);
    else
        kv_memory_crash(fixture->below);
    close_values(fixture);
    if (open_values(fixture, false) != KV_OK)
        fail_msg("%d %.*s", how, (int)fixture->error.size, (const char *)fixture->error.data);
}

/* Draws the same changes for both databases. */
static void draw_batch(struct fixture *fixture, struct kv_batch *batch, struct kv_batch *expected)
{
    uint64_t count = 1 + prng_below(&fixture->prng, 12);
    for (uint64_t i = 0; i < count; i++) {
        uint32_t key = (uint32_t)prng_below(&fixture->prng, KEYS);
        size_t size = prng_below(&fixture->prng, VALUE_MAX);
        uint8_t fill = (uint8_t)prng_next(&fixture->prng);
        if (prng_below(&fixture->prng, 5) == 0) {
            delete (fixture->kv, batch, key);
            delete (fixture->model, expected, key);
        } else {
            put(fixture->kv, batch, key, fill, size);
            put(fixture->model, expected, key, fill, size);
        }
    }
}

/* Cuts the power at any step of the disk. The database then has either nothing of the last batch or
 * all of it. */
static void write_and_crash(struct fixture *fixture)
{
    struct kv_batch *batch = fixture->kv->ops->batch_new(fixture->kv);
    struct kv_batch *expected = fixture->model->ops->batch_new(fixture->model);
    draw_batch(fixture, batch, expected);
    uint64_t steps = prng_below(&fixture->prng, 14);
    sim_disk_cut_power_after(fixture->disk, steps);
    enum kv_err err = write_and_free(fixture, fixture->kv, batch);
    bool more = true;
    for (int i = 0; err == KV_OK && more && i < 20; i++)
        err = fixture->kv->ops->reclaim_values(fixture->kv, &more, &fixture->error);
    crash(fixture, (enum sim_crash)prng_below(&fixture->prng, SIM_CRASH_KILL + 1));
    bool is_old = values_are_equal(fixture, NULL, NULL);
    assert_int_equal(write_and_free(fixture, fixture->model, expected), KV_OK);
    if (!is_old)
        assert_true(values_are_equal(fixture, NULL, NULL));
    else /* the next batches must not depend on the lost one */
        for (uint32_t i = 0; i < KEYS; i += 10)
            write_both(fixture, i, i + 10, (uint8_t)i, 50 + i);
}

static void any_sequence_of_batches_and_crashes_keeps_all_values(void **state)
{
    struct fixture *fixture = *state;
    write_both(fixture, 0, KEYS, 'a', 300);
    for (int i = 0; i < 3000; i++) {
        if (prng_below(&fixture->prng, 10) == 0) {
            write_and_crash(fixture);
            continue;
        }
        struct kv_batch *batch = fixture->kv->ops->batch_new(fixture->kv);
        struct kv_batch *expected = fixture->model->ops->batch_new(fixture->model);
        draw_batch(fixture, batch, expected);
        assert_int_equal(write_and_free(fixture, fixture->kv, batch), KV_OK);
        assert_int_equal(write_and_free(fixture, fixture->model, expected), KV_OK);
        bool more;
        assert_int_equal(fixture->kv->ops->reclaim_values(fixture->kv, &more, &fixture->error),
                         KV_OK);
        assert_true(values_are_equal(fixture, NULL, NULL));
    }
    reclaim_all(fixture);
    assert_true(count_files(fixture) < 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(large_values_are_in_files_and_small_ones_are_not, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_small_value_with_the_form_of_a_pointer_is_read_back,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(files_of_dead_values_are_deleted, setup, teardown),
        cmocka_unit_test_setup_teardown(files_of_mostly_dead_values_are_deleted_when_the_disk_fills,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(databases_share_the_free_disk_space, setup, teardown),
        cmocka_unit_test_setup_teardown(deleting_all_keys_frees_nearly_all_space, setup, teardown),
        cmocka_unit_test_setup_teardown(dead_files_are_deleted_on_a_full_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(copies_leave_scarce_space_to_a_merge_while_it_advances,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(the_number_of_files_has_a_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(freeing_a_file_seeks_no_deleted_key, setup, teardown),
        cmocka_unit_test_setup_teardown(values_that_died_before_a_restart_are_freed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_snapshot_keeps_the_files_that_it_needs, setup, teardown),
        cmocka_unit_test_setup_teardown(a_damaged_value_is_an_error_of_its_own_key_only, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(neighbouring_values_share_their_reads_but_not_their_damage,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_missing_or_short_file_is_damage, setup, teardown),
        cmocka_unit_test_setup_teardown(a_malformed_row_of_a_file_is_damage, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failed_batch_leaves_no_values_and_ends_all_writes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(any_sequence_of_batches_and_crashes_keeps_all_values, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
