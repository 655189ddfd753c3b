/* The vacuum, with real LevelDB. tests/faults/disk_room_test.py has it in whole nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/os/disk.h"
#include "base/util/endian.h"
#include "base/util/prng.h"
#include "fsm/leveldb/kv_leveldb.h"

enum { ROWS = 2000, VALUE_SIZE = 400, PATH_SIZE = 64 };

/* Puts the rows from `first` on, or deletes them. */
static void write_rows(struct kv *kv, uint32_t first, bool deletes)
{
    struct prng prng = prng_init(1);
    struct buf error = {0};
    struct kv_batch *batch = kv->ops->batch_new(kv);
    for (uint32_t i = first; i < ROWS; i++) {
        uint8_t key[5] = {'E'}, value[VALUE_SIZE];
        put_be32(key + 1, i);
        for (size_t at = 0; at < sizeof(value); at++)
            value[at] = (uint8_t)prng_next(&prng);
        if (deletes)
            kv->ops->batch_delete(batch, bytes_of(key, sizeof(key)));
        else
            kv->ops->batch_put(batch, bytes_of(key, sizeof(key)), bytes_of(value, sizeof(value)));
    }
    assert_int_equal(kv->ops->write(kv, batch, &error), KV_OK);
    kv->ops->batch_free(batch);
    kv->ops->write_memtable(kv);
}

static void run_vacuum(struct kv *kv, uint64_t changed_rows)
{
    struct kv_vacuum vacuum = {.changed_rows = changed_rows};
    struct buf error = {0};
    do
        assert_int_equal(kv->ops->vacuum(kv, &vacuum, &error), KV_OK);
    while (kv_vacuum_is_running(&vacuum));
    buf_free(&vacuum.bounds);
    buf_free(&vacuum.last);
}

static uint64_t size_of_tables(const char *dir)
{
    char pattern[PATH_SIZE + 8];
    glob_t found = {0};
    struct stat status;
    uint64_t size = 0;
    (void)snprintf(pattern, sizeof(pattern), "%s/*.ldb", dir);
    (void)glob(pattern, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        size += stat(found.gl_pathv[i], &status) == 0 ? (uint64_t)status.st_size : 0;
    globfree(&found);
    return size;
}

static void check_tables_of_a_reader(uint32_t living_rows)
{
    char dir[PATH_SIZE] = "/tmp/quoin-vacuum-XXXXXX";
    assert_non_null(mkdtemp(dir));
    struct kv_env *env = kv_leveldb_new(disk_real(), 1 << 20);
    const struct kv_options options = {.create = true, .open_files_max = 100};
    struct buf error = {0};
    struct kv *kv;
    assert_int_equal(env->ops->open(env, dir, &options, &kv, &error), KV_OK);
    write_rows(kv, 0, false);
    write_rows(kv, living_rows, true);
    uint64_t before = size_of_tables(dir);

    struct kv_iterator *reader = kv->ops->iterator_new(kv, NULL);
    run_vacuum(kv, ROWS);
    kv->ops->iterator_free(reader);
    assert_true(kv->ops->size(kv) < before / 4 && size_of_tables(dir) >= before);
    run_vacuum(kv, 1);
    assert_true(size_of_tables(dir) < before / 4);

    kv->ops->close(kv);
    assert_int_equal(env->ops->destroy(env, dir, &error), KV_OK);
    kv_leveldb_free(env);
    buf_free(&error);
}

static void tables_that_a_reader_has_kept_are_deleted_by_the_next_vacuum(void **state)
{
    (void)state;
    check_tables_of_a_reader(ROWS / 10);
    check_tables_of_a_reader(0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tables_that_a_reader_has_kept_are_deleted_by_the_next_vacuum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
