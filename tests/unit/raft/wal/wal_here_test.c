/* Tests for batches that the caller writes itself, without the worker. */
#include "wal_box.h"

#include "base/util/mem.h"
#include "raft/wal/writer.h"

#define SEGMENT ((uint64_t)16384)

static int setup(void **state)
{
    struct box *box = mem_alloc(sizeof(*box));
    box_init(box, 1, SEGMENT);
    box_open(box);
    *state = box;
    return 0;
}

static int teardown(void **state)
{
    box_fini(*state);
    mem_free(*state);
    return 0;
}

static void a_small_batch_without_a_sync_is_written_by_the_caller_and_promised(void **state)
{
    struct box *box = *state;
    struct prng prng = prng_init(1);
    wal_set_sync_mode(box->wal, WAL_SYNC_EVERYSEC);
    wal_request_due_sync(box->wal, 5000000);
    assert_false(wal_write_inline(box->wal, false)); /* There is nothing to write. */
    struct sim_disk_counts before = sim_disk_counts(box->disk);
    for (uint64_t i = 1; i <= 3; i++) {
        box_append(box, 0, i, 1, 60);
        assert_true(wal_write_inline(box->wal, false));
        assert_false(wal_is_busy(box->wal));
        assert_true(wal_promised_batch(box->wal) == i && wal_synced_batch(box->wal) == 0);
    }
    struct sim_disk_counts after = sim_disk_counts(box->disk);
    assert_true(after.writes - before.writes == 3 && after.syncs == before.syncs);
    wal_request_sync(box->wal);
    box_settle(box);
    assert_int_equal(wal_synced_batch(box->wal), 3);
    sim_disk_crash(box->disk, &prng, SIM_CRASH_LOSE);
    box_open(box);
    box_assert_entries(box, 0, 1, 3, 1, 60);
}

/* In each of these cases the worker must write the batch, and no record is lost. */
static void assert_left_to_the_worker(struct box *box)
{
    uint64_t written = wal_written_batch(box->wal);
    struct sim_disk_counts before = sim_disk_counts(box->disk);
    assert_false(wal_write_inline(box->wal, false));
    struct sim_disk_counts after = sim_disk_counts(box->disk);
    assert_true(after.writes == before.writes && after.syncs == before.syncs);
    assert_int_equal(wal_written_batch(box->wal), written);
    box_settle(box);
    assert_int_equal(wal_written_batch(box->wal), written + 1);
}

static void what_needs_a_sync_or_a_new_segment_is_not_written_by_the_caller(void **state)
{
    struct box *box = *state;
    box_append(box, 0, 1, 1, 60); /* in the mode ALWAYS */
    assert_left_to_the_worker(box);
    wal_set_sync_mode(box->wal, WAL_SYNC_EVERYSEC);
    wal_request_due_sync(box->wal, 5000000);
    box_settle(box);
    box_append(box, 0, 2, 1, 60);
    wal_put_hard_state(box->wal, 0, (struct wal_hard_state){1, 1});
    assert_left_to_the_worker(box);
    box_append(box, 0, 3, 1, 60);
    wal_request_sync(box->wal);
    assert_left_to_the_worker(box);
    box_append(box, 0, 4, 1, SEGMENT);
    assert_left_to_the_worker(box);
    struct prng prng = prng_init(1);
    wal_request_sync(box->wal);
    box_settle(box);
    sim_disk_crash(box->disk, &prng, SIM_CRASH_LOSE);
    box_open(box);
    assert_int_equal(box_group(box, 0)->entry_count, 4);
}

static void a_batch_of_more_than_the_limit_is_not_written_by_the_caller(void **state)
{
    struct box *box = *state;
    wal_set_sync_mode(box->wal, WAL_SYNC_NO);
    /* The batch does not fit into the segment. */
    box_append(box, 0, 1, 1, 8 * (size_t)WAL_WRITE_INLINE_MAX);
    box_settle(box);
    box_append(box, 0, 2, 1, WAL_WRITE_INLINE_MAX);
    assert_true(wal_collected_bytes(box->wal) > WAL_WRITE_INLINE_MAX);
    assert_left_to_the_worker(box);
}

/* Otherwise the next sync would have to write everything, and new batches would wait for it. */
static void the_worker_lets_the_kernel_write_the_log_before_a_sync(void **state)
{
    (void)state;
    struct box box;
    box_init(&box, 1, 4 * WAL_WRITE_BACK_SIZE);
    box_open(&box);
    wal_set_sync_mode(box.wal, WAL_SYNC_NO);
    box_settle(&box);
    struct sim_disk_counts before = sim_disk_counts(box.disk);
    uint64_t count = 0;
    do
        box_append(&box, 0, ++count, 1, WAL_WRITE_INLINE_MAX / 2);
    while (wal_write_inline(box.wal, false));
    assert_in_range(count * WAL_WRITE_INLINE_MAX / 2, WAL_WRITE_BACK_SIZE, 2 * WAL_WRITE_BACK_SIZE);
    assert_true(sim_disk_counts(box.disk).write_backs == before.write_backs);
    box_settle(&box);
    struct sim_disk_counts after = sim_disk_counts(box.disk);
    assert_true(after.write_backs == before.write_backs + 1 && after.syncs == before.syncs);
    box_append(&box, 0, ++count, 1, 60);
    assert_true(wal_write_inline(box.wal, false));
    box_fini(&box);
}

/* Writes batches without a sync until an early sync is submitted. Returns the last index. */
static uint64_t write_until_early_sync(struct box *box, struct worker *syncer, uint64_t index)
{
    uint64_t before = wal_written_bytes(box->wal);
    do {
        assert_true(wal_written_bytes(box->wal) - before < WAL_EARLY_SYNC_SIZE);
        box_append(box, 0, ++index, 1, WAL_WRITE_INLINE_MAX / 2);
        box_settle(box);
    } while (!wal_submit_early_sync(box->wal, syncer));
    assert_true(wal_written_bytes(box->wal) - before >= WAL_EARLY_SYNC_SIZE);
    return index;
}

static void open_large_log(struct box *box, enum wal_sync mode)
{
    box_init(box, 1, 8 * (uint64_t)WAL_EARLY_SYNC_SIZE);
    box_open(box);
    box_append_each(box, 0, 1, 1, 60);
    wal_set_sync_mode(box->wal, mode);
    box_settle(box);
}

static void run_early_sync(struct worker *syncer)
{
    assert_true(worker_run_oldest_job(syncer));
    assert_int_equal(worker_complete_jobs(syncer), 1);
}

static void batches_are_written_during_an_early_sync_which_counts_for_none(void **state)
{
    (void)state;
    struct box box;
    struct worker *syncer = worker_new_manual(8);
    open_large_log(&box, WAL_SYNC_NO);
    uint64_t syncs = sim_disk_counts(box.disk).syncs, synced = wal_synced_batch(box.wal);
    uint64_t index = write_until_early_sync(&box, syncer, 1);
    run_early_sync(syncer);
    index = write_until_early_sync(&box, syncer, index);
    box_append(&box, 0, ++index, 1, WAL_EARLY_SYNC_SIZE);
    assert_true(wal_submit(box.wal, box.worker) && box_run(&box));
    assert_int_equal(wal_promised_batch(box.wal), index);
    assert_false(wal_submit_early_sync(box.wal, syncer));
    assert_true(wal_is_syncing_early(box.wal));
    run_early_sync(syncer);
    assert_false(wal_is_syncing_early(box.wal));
    assert_int_equal(sim_disk_counts(box.disk).syncs, syncs + 2);
    assert_int_equal(wal_synced_batch(box.wal), synced);
    worker_free(syncer);
    box_fini(&box);
}

static void a_log_that_syncs_each_batch_needs_no_early_sync(void **state)
{
    (void)state;
    struct box box;
    open_large_log(&box, WAL_SYNC_ALWAYS);
    box_append_each(&box, 0, 2, 3, WAL_EARLY_SYNC_SIZE);
    assert_false(wal_submit_early_sync(box.wal, box.worker));
    box_fini(&box);
}

/* The kernel may have reported the lost pages only to this sync. */
static void a_failed_early_sync_ends_the_log_and_the_batch_in_flight_is_not_promised(void **state)
{
    (void)state;
    struct box box;
    const char *text;
    struct worker *syncer = worker_new_manual(8);
    open_large_log(&box, WAL_SYNC_NO);
    uint64_t index = write_until_early_sync(&box, syncer, 1);
    box_append(&box, 0, index + 1, 1, 60);
    assert_true(wal_submit(box.wal, box.worker));
    sim_disk_fail(box.disk, SIM_FAULT_SYNC_IO, false);
    run_early_sync(syncer);
    assert_true(box_run(&box));
    assert_true(wal_failed(box.wal, &text));
    assert_non_null(strstr(text, "fdatasync"));
    assert_int_equal(wal_promised_batch(box.wal), index);
    box_append(&box, 0, index + 2, 1, 60);
    assert_false(wal_submit(box.wal, box.worker) || wal_write_inline(box.wal, false));
    worker_free(syncer);
    box_fini(&box);
}

static void while_the_worker_is_at_work_the_caller_writes_nothing(void **state)
{
    struct box *box = *state;
    wal_set_sync_mode(box->wal, WAL_SYNC_NO);
    box_append(box, 0, 1, 1, 60);
    assert_true(wal_submit(box->wal, box->worker));
    box_append(box, 0, 2, 1, 60);
    assert_false(wal_write_inline(box->wal, false));
    assert_true(box_run(box));
    assert_true(wal_write_inline(box->wal, false));
    assert_int_equal(wal_promised_batch(box->wal), 2);
}

/* In the mode ALWAYS, the caller syncs each batch, and a crash then loses nothing. */
static void a_caller_that_may_sync_writes_durable_batches(void **state)
{
    struct box *box = *state;
    struct prng prng = prng_init(1);
    for (uint64_t i = 1; i <= 3; i++) {
        struct sim_disk_counts before = sim_disk_counts(box->disk);
        box_append(box, 0, i, 1, 60);
        assert_true(wal_write_inline(box->wal, true));
        struct sim_disk_counts after = sim_disk_counts(box->disk);
        assert_true(after.writes == before.writes + 1 && after.syncs == before.syncs + 1);
        assert_true(wal_promised_batch(box->wal) == i && wal_synced_batch(box->wal) == i);
    }
    sim_disk_crash(box->disk, &prng, SIM_CRASH_LOSE);
    box_open(box);
    box_assert_entries(box, 0, 1, 3, 1, 60);
}

static void a_caller_that_may_sync_syncs_only_when_due(void **state)
{
    struct box *box = *state;
    wal_set_sync_mode(box->wal, WAL_SYNC_EVERYSEC);
    wal_request_due_sync(box->wal, 5000000);
    box_append(box, 0, 1, 1, 60);
    assert_true(wal_write_inline(box->wal, true)); /* the first sync after opening is due */
    uint64_t synced = wal_synced_batch(box->wal);
    box_append(box, 0, 2, 1, 60);
    assert_true(wal_write_inline(box->wal, true));
    assert_true(wal_promised_batch(box->wal) == 2 && wal_synced_batch(box->wal) == synced);
    wal_request_sync(box->wal);
    box_append(box, 0, 3, 1, 60);
    assert_true(wal_write_inline(box->wal, true));
    assert_int_equal(wal_synced_batch(box->wal), 3);
}

static void a_sync_that_fails_in_the_caller_is_the_end_of_the_log(void **state)
{
    struct box *box = *state;
    const char *text = NULL;
    sim_disk_fail(box->disk, SIM_FAULT_SYNC_IO, false);
    box_append(box, 0, 1, 1, 60);
    assert_false(wal_write_inline(box->wal, true));
    assert_true(wal_failed(box->wal, &text));
    assert_int_equal(wal_promised_batch(box->wal), 0);
    assert_false(wal_write_inline(box->wal, true));
}

static void a_full_disk_keeps_what_the_caller_could_not_write(void **state)
{
    struct box *box = *state;
    wal_set_sync_mode(box->wal, WAL_SYNC_NO);
    sim_disk_fail(box->disk, SIM_FAULT_WRITE_FULL, false);
    box_append(box, 0, 1, 1, 60);
    assert_false(wal_write_inline(box->wal, false));
    assert_true(wal_is_full(box->wal) && wal_promised_batch(box->wal) == 0);
    box_append(box, 0, 2, 1, 60);
    /* The first batch still waits for the worker and must be written first. */
    assert_false(wal_write_inline(box->wal, false));
    assert_false(wal_submit(box->wal, box->worker));
    wal_retry_batch(box->wal);
    box_settle(box);
    assert_int_equal(wal_promised_batch(box->wal), 2);
    box_open(box);
    assert_int_equal(box_group(box, 0)->entry_count, 2);
}

static void a_write_that_fails_in_the_caller_is_the_end_of_the_log(void **state)
{
    struct box *box = *state;
    const char *text = NULL;
    wal_set_sync_mode(box->wal, WAL_SYNC_NO);
    sim_disk_fail(box->disk, SIM_FAULT_WRITE_IO, false);
    box_append(box, 0, 1, 1, 60);
    assert_false(wal_write_inline(box->wal, false));
    assert_true(wal_failed(box->wal, &text));
    assert_int_equal(wal_promised_batch(box->wal), 0);
    assert_false(wal_write_inline(box->wal, false));
    assert_false(wal_submit(box->wal, box->worker));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_small_batch_without_a_sync_is_written_by_the_caller_and_promised),
        TEST(what_needs_a_sync_or_a_new_segment_is_not_written_by_the_caller),
        TEST(a_batch_of_more_than_the_limit_is_not_written_by_the_caller),
        TEST(the_worker_lets_the_kernel_write_the_log_before_a_sync),
        cmocka_unit_test(batches_are_written_during_an_early_sync_which_counts_for_none),
        cmocka_unit_test(a_log_that_syncs_each_batch_needs_no_early_sync),
        cmocka_unit_test(a_failed_early_sync_ends_the_log_and_the_batch_in_flight_is_not_promised),
        TEST(while_the_worker_is_at_work_the_caller_writes_nothing),
        TEST(a_caller_that_may_sync_writes_durable_batches),
        TEST(a_caller_that_may_sync_syncs_only_when_due),
        TEST(a_sync_that_fails_in_the_caller_is_the_end_of_the_log),
        TEST(a_full_disk_keeps_what_the_caller_could_not_write),
        TEST(a_write_that_fails_in_the_caller_is_the_end_of_the_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
