/* Tests for ops/export/save_file.h: whatever fails, no complete RDB file is lost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "sim_disk.h"
#include "ops/export/save_file.h"

#define DUMP      "/data/dump.rdb"
#define TEMPORARY "/data/temp-quoin.rdb"
#define OWN       BYTES_LITERAL("REDIS0009 id-1 old")
#define FOREIGN   BYTES_LITERAL("REDIS0009 of Redis")
#define NEW       BYTES_LITERAL("REDIS0009 id-1 new data")

static struct disk *disk_with(const char *path, struct bytes content)
{
    struct disk *disk = sim_disk_new();
    assert_int_equal(disk_replace_file(disk, "/data", path, content), DISK_OK);
    return disk;
}

static struct save_file file_on(struct disk *disk)
{
    return (struct save_file){
        .options = {.disk = disk, .dir = "/data", .name = "dump.rdb", .origin = "id-1"}};
}

static bool save(struct save_file *file)
{
    bool is_saved = save_file_begin(file) && save_file_append(file, bytes_of(NEW.data, 9)) &&
                    save_file_append(file, bytes_of(NEW.data + 9, NEW.size - 9)) &&
                    save_file_publish(file);
    if (!is_saved)
        save_file_discard(file);
    assert_int_equal(file->error[0] == 0, is_saved);
    return is_saved;
}

static bool has(struct disk *disk, const char *path, struct bytes content)
{
    return bytes_equal(sim_disk_content(disk, path), content);
}

static void check_files(struct disk *disk, bool is_foreign, bool is_saved)
{
    bool is_kept = has(disk, DUMP ".kept-1", FOREIGN);
    if (is_saved || has(disk, DUMP, NEW))
        assert_true(has(disk, DUMP, NEW) && is_kept == is_foreign);
    else if (is_kept)
        assert_false(sim_disk_exists(disk, DUMP));
    else
        assert_true(has(disk, DUMP, is_foreign ? FOREIGN : OWN));
}

static void a_power_cut_at_any_step_leaves_a_complete_file(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct prng prng = prng_init(seed);
        bool is_saved = false;
        for (uint64_t steps = 0; !is_saved; steps++) {
            struct disk *disk = disk_with(DUMP, seed % 2 == 0 ? FOREIGN : OWN);
            struct save_file file = file_on(disk);
            sim_disk_cut_power_after(disk, steps);
            is_saved = save(&file);
            sim_disk_crash(disk, &prng, SIM_CRASH_DRAW);
            check_files(disk, seed % 2 == 0, is_saved);
            sim_disk_free(disk);
        }
    }
}

static void an_error_at_any_step_leaves_no_temporary_file(void **state)
{
    (void)state;
    bool is_saved = false;
    for (uint64_t calls = 0; !is_saved; calls++) {
        struct disk *disk = disk_with(DUMP, FOREIGN);
        struct save_file file = file_on(disk);
        sim_disk_fail_later(disk, SIM_FAULT_STEP_IO, calls);
        is_saved = save(&file);
        check_files(disk, true, is_saved);
        assert_false(sim_disk_exists(disk, TEMPORARY));
        sim_disk_free(disk);
    }
}

static void a_longer_temporary_file_of_a_killed_process_leaves_no_bytes(void **state)
{
    (void)state;
    struct disk *disk =
        disk_with(TEMPORARY, BYTES_LITERAL("REDIS0009 and many more bytes than NEW"));
    struct save_file file = file_on(disk);
    assert_true(save(&file) && has(disk, DUMP, NEW));
    sim_disk_free(disk);
}

static void a_kept_file_is_never_replaced(void **state)
{
    (void)state;
    struct disk *disk = disk_with(DUMP ".kept-1", OWN);
    struct save_file file = file_on(disk);
    assert_int_equal(disk_replace_file(disk, "/data", DUMP, FOREIGN), DISK_OK);
    assert_true(save(&file) && file.kept == 2);
    assert_true(has(disk, DUMP ".kept-1", OWN) && has(disk, DUMP ".kept-2", FOREIGN));
    sim_disk_free(disk);
}

static void other_files_and_paths_are_refused(void **state)
{
    static const char *const names[] = {"quoin.id", "../dump.rdb", "", "temp-quoin.rdb"};
    (void)state;
    struct disk *disk = disk_with("/data/quoin.id", BYTES_LITERAL("store 1"));
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct save_file file = file_on(disk);
        file.options.name = names[i];
        assert_false(save(&file));
        assert_non_null(strstr(file.error, "dbfilename"));
    }
    assert_true(has(disk, "/data/quoin.id", BYTES_LITERAL("store 1")));
    sim_disk_free(disk);
}

static void a_large_file_is_synced_in_parts_and_leaves_the_reserve_free(void **state)
{
    enum { PART = SAVE_FILE_SYNC_SIZE / 2 };
    (void)state;
    struct disk *disk = disk_with(DUMP, OWN);
    struct save_file file = file_on(disk);
    uint8_t *part = mem_zero(PART);
    sim_disk_set_capacity(disk, 10 * PART);
    file.options.free_min = 5 * PART;
    uint64_t syncs = sim_disk_counts(disk).syncs;
    assert_true(save_file_begin(&file));
    while (save_file_append(&file, bytes_of(part, PART)))
        continue;
    assert_int_equal(file.size, 6 * PART);
    assert_int_equal(sim_disk_counts(disk).syncs - syncs, 3);
    assert_non_null(strstr(file.error, "the disk is too full"));
    save_file_discard(&file);
    assert_int_equal(sim_disk_used(disk), OWN.size);
    mem_free(part);
    sim_disk_free(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_power_cut_at_any_step_leaves_a_complete_file),
        cmocka_unit_test(an_error_at_any_step_leaves_no_temporary_file),
        cmocka_unit_test(a_longer_temporary_file_of_a_killed_process_leaves_no_bytes),
        cmocka_unit_test(a_kept_file_is_never_replaced),
        cmocka_unit_test(other_files_and_paths_are_refused),
        cmocka_unit_test(a_large_file_is_synced_in_parts_and_leaves_the_reserve_free),
    };
    return cmocka_run_group_tests_name("save_file", tests, NULL, NULL);
}
