/* Tests for the checks with which a start looks for unfinished repairs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "ops/repair/quarantine.h"
#include "ops/repair/recover.h"

static enum disk_err fail_to_list(struct disk *disk, const char *path, struct buf *names)
{
    (void)disk;
    (void)path;
    (void)names;
    return DISK_IO;
}

static void a_directory_that_cannot_be_listed_is_not_taken_for_one_without_repairs(void **state)
{
    (void)state;
    const struct disk_ops ops = {.list_dir = fail_to_list};
    struct disk disk = {.ops = &ops};
    struct identity former;
    struct buf error = {0};
    bool exists;
    assert_false(recover_check_is_finished(&disk, "data", &error));
    assert_true(bytes_start_with(buf_bytes(&error), BYTES_LITERAL("data: ")));
    assert_false(quarantine_check_is_finished(&disk, "data", &error));
    assert_false(quarantine_finish(&disk, "data", &error));
    assert_false(quarantine_find(&disk, "data", &exists, &former, &error));
    assert_false(quarantine_begin(&disk, "data", &error));
    buf_free(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_directory_that_cannot_be_listed_is_not_taken_for_one_without_repairs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
