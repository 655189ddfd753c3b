/* Tests for the write-ahead log when a system call fails, the disk is full, or the worker's job
 * queue is full. */
#include "wal_box.h"

enum { SEGMENT_SIZE = 16384, ENTRY_SIZE = 600, LAST = 90, COMPACTED = 60 };

/* Several segments, spare files, a prepared segment, and unused space after the last batch. */
static void make_log(struct box *box)
{
    box_init(box, 2, SEGMENT_SIZE);
    box_open(box);
    box_append_each(box, 0, 1, LAST, ENTRY_SIZE);
    box_compact(box, 0, COMPACTED);
}

static void an_opening_that_the_disk_fails_loses_nothing(void **state)
{
    (void)state;
    static const enum sim_fault FAULTS[] = {SIM_FAULT_OPEN_IO, SIM_FAULT_SIZE_IO, SIM_FAULT_READ_IO,
                                            SIM_FAULT_SYNC_IO, SIM_FAULT_STEP_IO};
    for (size_t i = 0; i < COUNT_OF(FAULTS); i++) {
        int failed = 0;
        for (uint64_t calls = 0; calls < 80; calls++) {
            struct box box;
            make_log(&box);
            if (calls >= 40) /* spare files of another size are deleted */
                box.options.segment_size = 2 * SEGMENT_SIZE;
            sim_disk_fail_later(box.disk, FAULTS[i], calls % 40);
            enum wal_err err = box_try_open(&box);
            sim_disk_fail(box.disk, SIM_FAULT_NONE, false);
            if (err != WAL_OK) {
                assert_int_equal(err, WAL_DISK);
                assert_non_null(strstr(box_error(&box), "/wal"));
                assert_null(box.wal);
                box_open(&box);
                failed++;
            }
            box_assert_entries(&box, 0, COMPACTED + 1, LAST, 1, ENTRY_SIZE);
            box_fini(&box);
        }
        assert_true(failed >= 2); /* each kind of call happens several times */
    }
}

static void a_log_without_any_space_is_not_opened_and_nothing_is_lost(void **state)
{
    (void)state;
    struct box box;
    make_log(&box);
    sim_disk_fail(box.disk, SIM_FAULT_WRITE_FULL, true); /* not even a small segment fits */
    assert_int_equal(box_try_open(&box), WAL_DISK);
    assert_string_equal(box_error(&box), "/wal: the disk has no space for a log segment");
    sim_disk_fail(box.disk, SIM_FAULT_NONE, false);
    box_open(&box);
    box_assert_entries(&box, 0, COMPACTED + 1, LAST, 1, ENTRY_SIZE);
    box_fini(&box);
}

/* Each opening starts a segment. The first one contains an entry, so all of them are kept. */
static void a_segment_without_a_valid_batch_is_damage_if_another_follows(void **state)
{
    (void)state;
    struct box box;
    char path[64];
    box_init(&box, 1, SEGMENT_SIZE);
    box_open(&box);
    box_append_each(&box, 0, 1, 1, ENTRY_SIZE);
    box_open(&box);
    box_open(&box);
    assert_true(sim_disk_flip_bits(box.disk, box_segment_path(path, sizeof(path), 2), 0, 1));
    assert_int_equal(box_try_open(&box), WAL_DAMAGED);
    assert_non_null(
        strstr(box_error(&box), "0000000000000002.wal: offset 0: the segment is damaged"));
    assert_non_null(strstr(box_error(&box), "segment 0000000000000003 follows it"));
    box_fini(&box);
}

static void do_nothing(struct job *job)
{
    (void)job;
}

static void maintenance_waits_when_the_worker_has_no_room(void **state)
{
    (void)state;
    struct box box;
    struct worker *full = worker_new_manual(1);
    struct job other = {.run = do_nothing};
    box_init(&box, 1, SEGMENT_SIZE);
    box_open(&box);
    box_append_each(&box, 0, 1, COMPACTED, ENTRY_SIZE);
    struct wal_position position = {COMPACTED, 1};
    wal_put_flushed_index(box.wal, 0, position, bytes_of(NULL, 0));
    wal_put_base(box.wal, 0, position);
    assert_true(wal_submit(box.wal, box.worker)); /* The first segments are not needed any more. */
    assert_true(box_run(&box));
    char path[64];
    (void)box_segment_path(path, sizeof(path), 1);
    assert_true(worker_submit(full, &other));
    assert_false(wal_submit(box.wal, full));
    assert_false(wal_is_busy(box.wal));
    assert_true(sim_disk_exists(box.disk, path));
    box_settle(&box);
    assert_false(sim_disk_exists(box.disk, path));
    assert_true(worker_run_oldest_job(full));
    assert_ptr_equal(worker_pop_completed_job(full), &other);
    worker_free(full);
    box_fini(&box);
}

static void the_room_of_a_log_shrinks_by_what_is_written(void **state)
{
    (void)state;
    struct box box;
    box_init(&box, 1, SEGMENT_SIZE);
    box_open(&box);
    uint64_t room = wal_room_bytes(box.wal);
    uint64_t written = wal_counters(box.wal).bytes;
    assert_in_range(room, SEGMENT_SIZE / 2, SEGMENT_SIZE);
    box_append_each(&box, 0, 1, 3, ENTRY_SIZE);
    assert_int_equal(room - wal_room_bytes(box.wal), wal_counters(box.wal).bytes - written);
    box_fini(&box);
}

/* The log has two batches and reuses their memory. */
static void a_large_batch_frees_its_memory_when_it_is_cleared(void **state)
{
    (void)state;
    struct wal_batch batch;
    struct buf members = {0};
    memset(buf_extend(&members, WAL_MEMBERS_SIZE_MAX), 1, WAL_MEMBERS_SIZE_MAX);
    const struct wal_record flushed = {
        .kind = WAL_RECORD_FLUSHED, .index = 1, .term = 1, .payload = buf_bytes(&members)};
    wal_batch_init(&batch);
    for (int i = 0; i < 10; i++)
        wal_batch_add_record(&batch, &flushed);
    size_t kept = batch.bytes.capacity;
    wal_batch_clear(&batch);
    assert_int_equal(batch.bytes.capacity, kept);
    for (int i = 0; i < 100; i++)
        wal_batch_add_record(&batch, &flushed);
    assert_true(batch.bytes.capacity > 6 << 20);
    wal_batch_clear(&batch);
    assert_true(batch.bytes.capacity < 4096);
    assert_true(wal_batch_is_empty(&batch));
    wal_batch_fini(&batch);
    buf_free(&members);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_opening_that_the_disk_fails_loses_nothing),
        cmocka_unit_test(a_log_without_any_space_is_not_opened_and_nothing_is_lost),
        cmocka_unit_test(a_segment_without_a_valid_batch_is_damage_if_another_follows),
        cmocka_unit_test(maintenance_waits_when_the_worker_has_no_room),
        cmocka_unit_test(the_room_of_a_log_shrinks_by_what_is_written),
        cmocka_unit_test(a_large_batch_frees_its_memory_when_it_is_cleared),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
