/* Tests the names and the bytes of the files of the archive (src/ops/archive/FORMAT.md). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "ops/archive/format.h"
#include "base/codec/fields.h"
#include "base/codec/rows.h"
#include "sim_disk.h"

static const struct archive_file_id ID = {
    .cluster_id = 0xc1, .shard = 2, .first_index = 10, .after_us = 0x63};
static const struct archive_range ALL = {.last_index = UINT64_MAX, .size_max = SIZE_MAX};

/* The entry has the stamp 10 × index. value_size 0: it is a NOOP. */
static void append_record(struct buf *file, uint64_t index, size_t value_size)
{
    struct buf payload = {0};
    if (value_size > 0) {
        put_u64(&payload, index * 10);
        memset(rows_append_space(&payload, ROW_PUT, BYTES_LITERAL("Kk"), value_size), 'v',
               value_size);
    }
    struct entry *entry =
        entry_new(value_size > 0 ? ENTRY_ROWS : ENTRY_NOOP, payload.data, payload.size);
    entry->index = index;
    entry->term = 3;
    archive_append_head(file, &ID, entry);
    buf_append(file, bytes_of(entry->payload, entry->size));
    entry_release(entry);
}

struct outcome {
    enum archive_read_result result;
    size_t count;
    uint64_t first_index;
    struct archive_place place;
};

static struct outcome read_from(struct bytes content, struct archive_range range,
                                struct archive_place place)
{
    struct disk *disk = sim_disk_new();
    struct disk_file *file;
    struct buf entries = {0};
    assert_int_equal(disk_replace_file(disk, "/", "/f", content), DISK_OK);
    assert_int_equal(disk->ops->open(disk, "/f", false, &file), DISK_OK);
    struct outcome outcome = {.result = archive_read_file(file, &ID, &range, &place, &entries)};
    outcome.place = place;
    outcome.count = archive_entry_count(&entries);
    outcome.first_index = outcome.count == 0 ? 0 : archive_entry_at(&entries, 0)->index;
    archive_release_entries(&entries, 0);
    buf_free(&entries);
    file->ops->close(file);
    sim_disk_free(disk);
    return outcome;
}

static struct outcome read_all(struct bytes content, struct archive_range range)
{
    return read_from(content, range, (struct archive_place){.index = ID.first_index});
}

/* Makes a file with the entries 10 to 13. ends[i] is the offset after the record i. */
static struct buf make_file(size_t ends[static 4])
{
    static const size_t sizes[] = {5, 0, 1, 30};
    struct buf file = {0};
    archive_append_header(&file, &ID);
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        append_record(&file, 10 + i, sizes[i]);
        ends[i] = file.size;
    }
    return file;
}

static size_t count_records_before(const size_t ends[static 4], size_t offset)
{
    size_t count = 0;
    while (count < 4 && ends[count] <= offset)
        count++;
    return count;
}

static void a_name_is_parsed_only_in_its_exact_form(void **state)
{
    (void)state;
    static const char *const others[] = {
        "",
        "0002-000000000000000a-0000000000000063-00000000000000c1.arc.tmp",
        "0002-000000000000000A-0000000000000063-00000000000000c1.arc",
        "0002-0000000000000000-0000000000000063-00000000000000c1.arc",
        "0002-000000000000000a-0000000000000063-00000000000000c1.log",
    };
    struct buf path = {0};
    struct archive_file_id id;
    archive_append_path(&path, "d", &ID);
    assert_string_equal((const char *)path.data,
                        "d/0002-000000000000000a-0000000000000063-00000000000000c1.arc");
    assert_true(archive_parse_name((const char *)path.data + 2, &id));
    assert_true(id.shard == 2 && id.first_index == 10 && id.after_us == 0x63 &&
                id.cluster_id == 0xc1);
    for (size_t i = 0; i < COUNT_OF(others); i++)
        assert_false(archive_parse_name(others[i], &id));
    buf_free(&path);
}

static void a_file_that_is_cut_anywhere_yields_its_complete_records(void **state)
{
    (void)state;
    size_t ends[4];
    struct buf file = make_file(ends);
    for (size_t size = 0; size <= file.size; size++) {
        struct outcome outcome = read_all(bytes_of(file.data, size), ALL);
        assert_int_equal(outcome.result, ARCHIVE_READ_END);
        assert_int_equal(outcome.count, count_records_before(ends, size));
    }
    buf_free(&file);
}

static void no_record_with_a_wrong_bit_and_none_after_it_is_returned(void **state)
{
    (void)state;
    size_t ends[4];
    struct buf file = make_file(ends);
    for (size_t bit = 0; bit < file.size * 8; bit++) {
        file.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(read_all(buf_bytes(&file), ALL).count,
                         count_records_before(ends, bit / 8));
        file.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    buf_free(&file);
}

static void a_missing_record_is_damage(void **state)
{
    (void)state;
    struct buf file = {0};
    archive_append_header(&file, &ID);
    append_record(&file, 10, 5);
    append_record(&file, 12, 5);
    struct outcome outcome = read_all(buf_bytes(&file), ALL);
    assert_int_equal(outcome.result, ARCHIVE_READ_DAMAGED);
    assert_int_equal(outcome.count, 1);
    buf_free(&file);
}

static void a_range_selects_by_index_and_by_time(void **state)
{
    (void)state;
    size_t ends[4];
    struct buf file = make_file(ends);
    struct archive_range range = {.first_index = 11, .last_index = 12, .size_max = SIZE_MAX};
    struct outcome outcome = read_all(buf_bytes(&file), range);
    assert_true(outcome.result == ARCHIVE_READ_OK && outcome.count == 2);
    assert_true(outcome.first_index == 11 && outcome.place.offset == ends[2]);
    range = ALL;
    range.is_by_time = true;
    for (range.after_us = 100; range.after_us <= 120; range.after_us++)
        assert_int_equal(read_all(buf_bytes(&file), range).first_index,
                         range.after_us < 120 ? 12 : 13);
    buf_free(&file);
}

static void records_around_the_size_of_a_read_are_read_in_parts(void **state)
{
    (void)state;
    enum { COUNT = 40, SIZE = (64 << 10) - 30 };
    struct buf file = {0};
    archive_append_header(&file, &ID);
    for (size_t i = 0; i < COUNT; i++)
        append_record(&file, 10 + i, i % 2 == 0 ? SIZE + i / 2 : 7);
    assert_int_equal(read_all(buf_bytes(&file), ALL).count, COUNT);
    struct archive_place place = {.index = 10};
    for (uint64_t index = 10; index < 10 + COUNT; index++) {
        struct archive_range one = {.last_index = UINT64_MAX, .size_max = 1};
        struct outcome outcome = read_from(buf_bytes(&file), one, place);
        assert_true(outcome.count == 1 && outcome.first_index == index);
        place = outcome.place;
    }
    buf_free(&file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_is_parsed_only_in_its_exact_form),
        cmocka_unit_test(a_file_that_is_cut_anywhere_yields_its_complete_records),
        cmocka_unit_test(no_record_with_a_wrong_bit_and_none_after_it_is_returned),
        cmocka_unit_test(a_missing_record_is_damage),
        cmocka_unit_test(a_range_selects_by_index_and_by_time),
        cmocka_unit_test(records_around_the_size_of_a_read_are_read_in_parts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
