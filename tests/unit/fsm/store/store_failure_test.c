/* What the store does when its files, the disk or LevelDB fail at moments that the other tests do
 * not reach. No failure may lose a row or pass lost rows off as an empty store. */
#include "install_box.h"

#include "base/util/mem.h"

static int setup(void **state)
{
    struct install_box *box = mem_zero(sizeof(*box));
    box_open(box, false, 21);
    *state = box;
    return 0;
}

static int setup_real(void **state)
{
    struct install_box *box = mem_zero(sizeof(*box));
    box_open(box, true, 22);
    *state = box;
    return 0;
}

static int teardown(void **state)
{
    box_close(*state);
    mem_free(*state);
    return 0;
}

static void fill(struct install_side *side, int entries)
{
    char key[16];
    for (int i = 0; i < entries; i++) {
        (void)snprintf(key, sizeof(key), "K%03d", i);
        side_put(side, key, BYTES_LITERAL("value"));
    }
    assert_int_equal(side_flush(side), STORE_OK);
}

static void work_until_idle(struct install_box *box, struct install_side *side)
{
    while (side_work(box, side))
        continue;
}

static void every_error_has_a_text_of_its_own(void **state)
{
    (void)state;
    for (int err = STORE_OK; err <= STORE_IO; err++) {
        assert_true(strlen(store_err_text((enum store_err)err)) > 5);
        for (int other = STORE_OK; other < err; other++)
            assert_string_not_equal(store_err_text((enum store_err)err),
                                    store_err_text((enum store_err)other));
    }
}

static void null_is_legal_to_free(void **state)
{
    (void)state;
    store_free(NULL);
    kv_leveldb_free(NULL);
}

/* ---- errors while the store is opened ---- */

/* The store is created if it does not exist. An error must not be confused with a missing store. */
static void an_opening_that_the_disk_fails_loses_nothing(void **state)
{
    struct install_box *box = *state;
    static const enum sim_fault FAULTS[] = {SIM_FAULT_OPEN_IO, SIM_FAULT_READ_IO, SIM_FAULT_SYNC_IO,
                                            SIM_FAULT_STEP_IO};
    int failed = 0;
    fill(&box->to, 20);
    for (size_t i = 0; i < COUNT_OF(FAULTS); i++) {
        for (uint64_t calls = 0; calls < 10; calls++) {
            store_free(box->to.store);
            sim_disk_fail_later(box->disk, FAULTS[i], calls);
            enum store_err err = side_open(box, &box->to, false);
            sim_disk_fail(box->disk, SIM_FAULT_NONE, false);
            if (err != STORE_OK) {
                assert_int_equal(err, STORE_IO);
                assert_null(box->to.store);
                assert_true(box->error.size > 0);
                side_must_open(box, &box->to);
                failed++;
            }
            assert_content(&box->to, &box->to.model);
        }
    }
    assert_true(failed >= 4);
}

static void a_creation_that_the_disk_fails_is_begun_again(void **state)
{
    struct install_box *box = *state;
    int failed = 0;
    for (uint64_t calls = 0; calls < 30; calls++) {
        struct install_side side = {.term = 1};
        (void)snprintf(side.dir, sizeof(side.dir), "data/new-%d", (int)calls);
        sim_disk_fail_later(box->disk, SIM_FAULT_STEP_IO, calls);
        enum store_err err = side_open(box, &side, false);
        sim_disk_fail(box->disk, SIM_FAULT_NONE, false);
        if (err != STORE_OK) {
            assert_int_equal(err, STORE_IO);
            side_must_open(box, &side);
            failed++;
        }
        fill(&side, 1);
        store_free(side.store);
        row_map_free(&side.model);
    }
    assert_true(failed >= 10);
}

/* ---- invalid rows, which the store never writes ---- */

static void put_behind_the_stores_back(struct install_box *box, const struct install_side *side,
                                       struct bytes key, struct bytes value)
{
    char path[128];
    (void)snprintf(path, sizeof(path), "%s/gen-00000001", side->dir);
    struct kv *kv = NULL;
    const struct kv_options options = {0};
    assert_int_equal(box->env->ops->open(box->env, path, &options, &kv, &box->error), KV_OK);
    struct kv_batch *batch = kv->ops->batch_new(kv);
    kv->ops->batch_put(batch, key, value);
    assert_int_equal(kv->ops->write(kv, batch, &box->error), KV_OK);
    kv->ops->batch_free(batch);
    kv->ops->close(kv);
}

static void a_row_with_a_key_that_is_too_long_is_damage(void **state)
{
    struct install_box *box = *state;
    struct buf key = {0};
    memset(buf_extend(&key, ROWS_KEY_MAX + 1), 'K', ROWS_KEY_MAX + 1);
    fill(&box->from, 3);
    store_free(box->from.store);
    put_behind_the_stores_back(box, &box->from, buf_bytes(&key), BYTES_LITERAL("1"));
    side_must_open(box, &box->from);
    struct store_read read = {.rows_max = 100, .bytes_max = 1 << 20};
    assert_true(store_read_begin(box->from.store, &read));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(box->from.store, &read), STORE_DAMAGED);
    assert_says(&read.error, "invalid row: key of 71681 bytes");
    store_read_fini(&read);
    assert_true(store_export_begin(box->from.store, &box->export));
    assert_int_equal(read_chunk(&box->export, 1 << 20), STORE_DAMAGED);
    assert_says(&box->export.error, "invalid row: key of 71681 bytes");
    assert_int_equal(box->export.row_count, 0);
    buf_free(&key);
}

/* ---- errors at run time ---- */

/* A flush that fails because LevelDB cannot merge a damaged table: reads continue, and the rows
 * stay buffered. */
static void a_flush_that_meets_damage_is_reported_and_repeated(void **state)
{
    struct install_box *box = *state;
    struct store_flush flush = {0};
    side_put(&box->to, "Ka", BYTES_LITERAL("1"));
    assert_true(store_flush_begin(box->to.store, &flush));
    flush.err = STORE_DAMAGED; /* the job does not run, so nothing is written */
    buf_append_string(&flush.error, "a table is damaged");
    assert_int_equal(store_flush_end(box->to.store, &flush), STORE_DAMAGED);
    assert_string_equal(store_damage_text(box->to.store), "a table is damaged");
    assert_true(side_work(box, &box->to));
    assert_true(store_is_open(box->to.store));
    assert_content(&box->to, &box->to.model);
    assert_int_equal(side_flush(&box->to), STORE_OK);
    store_flush_fini(&flush);
}

static void damaged_rows_are_not_given_up_while_leveldb_is_opened(void **state)
{
    struct install_box *box = *state;
    struct store_read read = {.rows_max = 10, .bytes_max = 100};
    work_until_idle(box, &box->to);
    kv_memory_fail(box->env, KV_MEMORY_FAULT_READ_DAMAGED, false);
    assert_true(store_read_begin(box->to.store, &read));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(box->to.store, &read), STORE_DAMAGED);
    store_read_fini(&read);
    side_put(&box->to, "Ka", BYTES_LITERAL("1"));
    kv_memory_fail(box->env, KV_MEMORY_FAULT_WRITE_IO, false);
    assert_int_equal(side_flush(&box->to), STORE_IO);
    struct job *job = store_maintenance_begin(box->to.store, box->now_ms);
    assert_non_null(job);
    assert_false(store_give_up_rows(box->to.store)); /* The job is still using the handle. */
    job->run(job);
    store_maintenance_end(box->to.store, job);
    assert_true(store_give_up_rows(box->to.store));
    assert_true(store_is_lost(box->to.store));
}

/* LevelDB has confirmed index 1 as durable, but contains less after it was opened again. */
static void an_applied_index_that_went_back_means_lost_rows(void **state)
{
    struct install_box *box = *state;
    uint8_t applied[24] = {0};
    const char *text;
    fill(&box->to, 1);
    side_put(&box->to, "Ka", BYTES_LITERAL("1"));
    kv_memory_fail(box->env, KV_MEMORY_FAULT_WRITE_IO, false);
    assert_int_equal(side_flush(&box->to), STORE_IO);
    kv_memory_fail(box->env, KV_MEMORY_FAULT_OPEN_IO, false);
    assert_true(side_work(box, &box->to)); /* closes the handle */
    assert_int_equal(store_error(box->to.store, &text), STORE_IO);
    put_behind_the_stores_back(box, &box->to, BYTES_LITERAL("Mapplied"),
                               bytes_of(applied, sizeof(applied)));
    box->now_ms += 100000;
    assert_true(side_work(box, &box->to));
    assert_int_equal(store_error(box->to.store, &text), STORE_LOST);
    assert_non_null(strstr(text, "applied index 0 after opening again, but 1 was durable"));
    assert_true(store_is_lost(box->to.store));
}

/* Entries count as memory until they are freed, which happens some time after their flush and only
 * a few at a time. */
static void entries_count_as_memory_until_they_are_freed(void **state)
{
    struct install_box *box = *state;
    struct store_flush flush = {0};
    fill(&box->to, 200);
    size_t before = store_buffer_memory(box->to.store);
    work_until_idle(box, &box->to);
    size_t empty = store_buffer_memory(box->to.store);
    assert_true(empty + 200 * sizeof(struct entry) < before);
    side_put(&box->to, "Ka", BYTES_LITERAL("1"));
    size_t buffered = store_buffer_memory(box->to.store);
    assert_true(store_flush_begin(box->to.store, &flush));
    assert_true(store_buffer_memory(box->to.store) >= buffered);
    flush.job.run(&flush.job);
    assert_int_equal(store_flush_end(box->to.store, &flush), STORE_OK);
    work_until_idle(box, &box->to);
    assert_int_equal(store_buffer_memory(box->to.store), empty);
    store_flush_fini(&flush);
}

/* ---- generations ---- */

static void a_generation_that_is_in_use_elsewhere_is_not_replaced(void **state)
{
    struct install_box *box = *state;
    const struct kv_options options = {.create = true};
    struct kv *kv = NULL;
    assert_int_equal(
        box->env->ops->open(box->env, "data/to/gen-00000002", &options, &kv, &box->error), KV_OK);
    store_import_begin(box->to.store, &box->import);
    assert_int_equal(run_import(box), STORE_LOCKED);
    kv->ops->close(kv);
    assert_int_equal(import_abandon(box), STORE_OK);
    import_begin(box);
    assert_int_equal(import_abandon(box), STORE_OK);
}

static void lose_current(struct install_box *box)
{
    store_free(box->to.store);
    assert_int_equal(box->disk->ops->remove(box->disk, "data/to/CURRENT"), DISK_OK);
    assert_int_equal(side_open(box, &box->to, true), STORE_LOST);
    assert_non_null(box->to.store);
}

static void no_generation_follows_the_last_number(void **state)
{
    struct install_box *box = *state;
    assert_int_equal(box->disk->ops->make_dir(box->disk, "data/to/gen-99999999"), DISK_OK);
    lose_current(box);
    store_import_begin(box->to.store, &box->import);
    assert_int_equal(run_import(box), STORE_IO);
    assert_says(&box->import.error, "data/to: the generation numbers are used up");
    assert_int_equal(import_abandon(box), STORE_OK);
}

/* There is no old generation that could be published again, so CURRENT is deleted. */
static void an_import_into_lost_rows_is_abandoned_after_it_was_published(void **state)
{
    struct install_box *box = *state;
    fill(&box->from, 10);
    lose_current(box);
    import_begin(box);
    transfer(box, 500);
    assert_int_equal(import_finish(box, box->export.meta), STORE_OK);
    assert_true(sim_disk_exists(box->disk, "data/to/CURRENT"));
    sim_disk_fail(box->disk, SIM_FAULT_STEP_IO, true);
    assert_int_equal(import_abandon(box), STORE_IO);
    assert_says(&box->import.error, "data/to/CURRENT: cannot remove the file");
    assert_int_equal(box->import.state, STORE_IMPORT_FAILED);
    sim_disk_fail(box->disk, SIM_FAULT_NONE, false);
    assert_int_equal(import_abandon(box), STORE_OK);
    assert_false(sim_disk_exists(box->disk, "data/to/CURRENT"));
    store_free(box->to.store);
    assert_int_equal(side_open(box, &box->to, false), STORE_LOST); /* The rows are still lost. */
}

static void work_for_seconds(struct install_box *box, struct install_side *side, int seconds)
{
    for (uint64_t end = box->now_ms + (uint64_t)seconds * 1000; box->now_ms < end;
         box->now_ms += 100)
        work_until_idle(box, side);
}

/* A tenth of each blob file lives, so the files are not copied while the disk is large. Then
 * another program fills the disk. */
static void blob_files_are_freed_without_a_flush_when_the_disk_fills(void **state)
{
    struct install_box *box = *state;
    char key[32];
    uint8_t value[100] = {0};
    for (int i = 0; i < 100; i++) {
        (void)snprintf(key, sizeof(key), "Ecold%d", i);
        side_put(&box->to, key, bytes_of(value, sizeof(value)));
        for (int hot = 0; hot < 9; hot++) {
            (void)snprintf(key, sizeof(key), "Ehot%d", hot);
            side_put(&box->to, key, bytes_of(value, sizeof(value)));
        }
        assert_int_equal(side_flush(&box->to), STORE_OK);
        work_for_seconds(box, &box->to, 1);
    }
    uint64_t used = sim_disk_used(box->disk);
    work_for_seconds(box, &box->to, 30);
    assert_int_equal(sim_disk_used(box->disk), used);
    sim_disk_set_capacity(box->disk, used + 20000);
    work_for_seconds(box, &box->to, 30);
    assert_true(sim_disk_used(box->disk) < used / 2);
    assert_content(&box->to, &box->to.model);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_error_has_a_text_of_its_own),
        cmocka_unit_test(null_is_legal_to_free),
        TEST(an_opening_that_the_disk_fails_loses_nothing),
        TEST(a_creation_that_the_disk_fails_is_begun_again),
        cmocka_unit_test_setup_teardown(a_row_with_a_key_that_is_too_long_is_damage, setup_real,
                                        teardown),
        TEST(a_flush_that_meets_damage_is_reported_and_repeated),
        TEST(damaged_rows_are_not_given_up_while_leveldb_is_opened),
        TEST(an_applied_index_that_went_back_means_lost_rows),
        TEST(entries_count_as_memory_until_they_are_freed),
        TEST(a_generation_that_is_in_use_elsewhere_is_not_replaced),
        TEST(no_generation_follows_the_last_number),
        TEST(an_import_into_lost_rows_is_abandoned_after_it_was_published),
        TEST(blob_files_are_freed_without_a_flush_when_the_disk_fills),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
