/* The file with the keys that were in memory, and the lists of uses in its blocks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "exec/warm/uses_file.h"
#include "router/forward/read_sample.h"
#include "sim_disk.h"

#define PATH "/d/" USES_FILE_NAME

static const struct key_use USE = {
    .database = 3, .key = {(const uint8_t *)"key", 3}, .idle = 70000, .counter = 9, .has_value = 1};

static void write_blocks(struct disk *disk, uint32_t count, bool is_completed)
{
    struct uses_file file = {.disk = disk, .dir = "/d"};
    struct uses_block block = {0};
    for (; block.shard < count; block.shard++) {
        assert_int_equal(
            uses_file_write_block(&file, &block, is_completed && block.shard == count - 1),
            DISK_OK);
        key_use_add(&block.uses, &USE);
    }
    buf_free(&block.uses);
}

/* Returns the number of valid blocks, and checks that they are those of write_blocks. */
static uint32_t count_blocks(struct disk *disk)
{
    struct uses_file file = {.disk = disk, .dir = "/d"};
    struct uses_block block = {0};
    struct key_use use;
    uint32_t count = 0;
    for (; uses_file_read_block(&file, &block); count++) {
        uint32_t keys = 0;
        for (struct bytes rest = buf_bytes(&block.uses); key_use_next(&rest, &use); keys++)
            assert_true(use.database == USE.database && bytes_equal(use.key, USE.key) &&
                        use.idle == USE.idle && use.counter == USE.counter && use.has_value);
        assert_int_equal(block.shard, count);
        assert_int_equal(keys, count);
    }
    buf_free(&block.uses);
    return count;
}

static struct disk *new_disk(void)
{
    struct disk *disk = sim_disk_new();
    assert_int_equal(disk_make_dir(disk, "/d"), DISK_OK);
    return disk;
}

static void only_a_complete_file_replaces_the_old_one(void **state)
{
    (void)state;
    struct disk *disk = new_disk();
    assert_int_equal(count_blocks(disk), 0);
    write_blocks(disk, 3, true);
    write_blocks(disk, 5, false);
    assert_int_equal(count_blocks(disk), 3);
    write_blocks(disk, 2, true);
    assert_int_equal(count_blocks(disk), 2);
    sim_disk_free(disk);
}

static void each_changed_or_missing_byte_ends_the_file(void **state)
{
    (void)state;
    struct disk *disk = new_disk();
    struct buf content = {0};
    write_blocks(disk, 3, true);
    assert_int_equal(disk_read_file(disk, PATH, &content), DISK_OK);
    for (size_t at = 0; at < content.size; at++) {
        assert_int_equal(disk_replace_file(disk, "/d", PATH, bytes_of(content.data, at)), DISK_OK);
        assert_true(count_blocks(disk) < 3);
        content.data[at] ^= 0x41;
        assert_int_equal(disk_replace_file(disk, "/d", PATH, buf_bytes(&content)), DISK_OK);
        assert_true(count_blocks(disk) < 3);
        content.data[at] ^= 0x41;
    }
    buf_free(&content);
    sim_disk_free(disk);
}

static void a_list_omits_long_keys_and_has_a_limit(void **state)
{
    (void)state;
    static const uint8_t name[KEY_USE_KEY_MAX + 1];
    struct buf uses = {0};
    struct key_use use;
    key_use_add(&uses, &(struct key_use){.key = bytes_of(name, KEY_USE_KEY_MAX + 1)});
    assert_int_equal(uses.size, 0);
    for (int i = 0; i < KEY_USES_SIZE_MAX / KEY_USE_KEY_MAX; i++)
        key_use_add(&uses, &(struct key_use){.key = bytes_of(name, KEY_USE_KEY_MAX)});
    size_t one = KEY_USE_HEAD_SIZE + KEY_USE_KEY_MAX;
    assert_int_equal(uses.size, KEY_USES_SIZE_MAX / one * one);
    for (size_t size = 0; size <= one; size++) {
        struct bytes rest = bytes_of(uses.data, size);
        assert_int_equal(key_use_next(&rest, &use), size == one);
    }
    buf_free(&uses);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_complete_file_replaces_the_old_one),
        cmocka_unit_test(each_changed_or_missing_byte_ends_the_file),
        cmocka_unit_test(a_list_omits_long_keys_and_has_a_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
