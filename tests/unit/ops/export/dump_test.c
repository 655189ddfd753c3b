/* The RDB file of rows that are written by hand, as fsm/store/FORMAT.md describes them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/util/prng.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "data/rdb/crc64.h"
#include "data/rdb/compress.h"
#include "data/rdb/rdb.h"
#include "data/rdb/value.h"
#include "rows_in_memory.h"
#include "ops/export/dump.h"
#include "data/registry/types.h"
#include "data/stream/stream.h"

enum { STRING = 1, LIST = 2, OBJECT = 5, CHUNK = 4096 };

struct fixture {
    struct row_source *source;
    struct buf key, file, error;
    size_t slice_max;
};

static int begin(void **state)
{
    struct fixture *f = *state = test_calloc(1, sizeof(*f));
    f->source = rows_in_memory_new();
    return 0;
}

static int end(void **state)
{
    struct fixture *f = *state;
    rows_in_memory_free(f->source);
    buf_free(&f->key);
    buf_free(&f->file);
    buf_free(&f->error);
    test_free(f);
    return 0;
}

/* Puts the row whose key is in f->key. */
static void put(struct fixture *f, struct bytes value)
{
    struct buf rows = {0};
    rows_append(&rows, ROW_PUT, buf_bytes(&f->key), value);
    rows_in_memory_apply(f->source, buf_bytes(&rows));
    buf_free(&rows);
    buf_clear(&f->key);
}

/* `size` is the size of a string, or the count of a list. */
static void put_head(struct fixture *f, uint8_t type, uint64_t size)
{
    uint8_t value[18] = {type, ROW_VALUE_HAS_OBJECT | (type == STRING ? 0 : ROW_VALUE_HAS_SIZE),
                         OBJECT};
    put_le64(value + 10, size);
    row_key_append_key(&f->key, 1, 0, 7, BYTES_LITERAL("k"));
    put(f, bytes_of(value, sizeof(value)));
}

/* Puts an element row whose key is a number of `width` bytes, and whose value is `size` times x. */
static void put_element(struct fixture *f, uint64_t number, size_t width, size_t size)
{
    uint8_t element[8], value[CHUNK];
    put_be64(element, number);
    memset(value, 'x', size);
    row_key_append_element(&f->key, OBJECT, bytes_of(element + 8 - width, width));
    put(f, bytes_of(value, size));
}

static enum dump_step write_file(struct fixture *f)
{
    struct dump *dump = dump_new(&f->source, 1, &(struct dump_options){.position_us = 77});
    enum dump_step step = DUMP_MORE;
    buf_clear(&f->file);
    buf_clear(&f->error);
    while (step == DUMP_MORE) {
        size_t before = f->file.size;
        step = dump_next(dump, &f->file);
        f->slice_max = f->file.size - before > f->slice_max ? f->file.size - before : f->slice_max;
    }
    if (step == DUMP_FAILED)
        buf_append_string(&f->error, dump_error(dump));
    dump_free(dump);
    return step;
}

static void a_small_file_has_exactly_these_bytes(void **state)
{
    struct fixture *f = *state;
    put_head(f, LIST, 2);
    put_element(f, 1, 8, 1);
    put_element(f, 2, 8, 2);
    assert_int_equal(write_file(f), DUMP_DONE);
    struct bytes body = BYTES_LITERAL("REDIS0009\372\16quoin-position\00277\372\5ctime\0010"
                                      "\376\0\373\0\0\1\1k\2\1x\2xx\377");
    assert_int_equal(f->file.size, body.size + 8);
    assert_memory_equal(f->file.data, body.data, body.size);
    assert_int_equal(get_le64(f->file.data + body.size), rdb_crc64(body));
    assert_int_equal(rdb_crc64(BYTES_LITERAL("123456789")), 0xe9c6d914c4b8d9ca);
}

static void a_large_list_is_written_in_slices(void **state)
{
    struct fixture *f = *state;
    put_head(f, LIST, 1000);
    for (uint64_t i = 0; i < 1000; i++)
        put_element(f, i, 8, CHUNK);
    assert_int_equal(write_file(f), DUMP_DONE);
    assert_true(f->file.size > 1000 * CHUNK);
    assert_true(f->slice_max < DUMP_SLICE_SIZE + 2 * CHUNK);
}

static void the_gaps_of_a_string_are_zeros_and_written_in_slices(void **state)
{
    enum { SIZE = 1000 * CHUNK + 5 };
    struct fixture *f = *state;
    put_head(f, STRING, SIZE);
    put_element(f, 500, 4, CHUNK);
    assert_int_equal(write_file(f), DUMP_DONE);
    const uint8_t *text = f->file.data + f->file.size - 9 - SIZE;
    for (size_t i = 0; i < SIZE; i++)
        assert_true(text[i] == (i / CHUNK == 500 ? 'x' : 0));
    assert_true(f->slice_max < DUMP_SLICE_SIZE + 2 * CHUNK);
}

/* Adds a group whose `count` pending entries belong to four consumers in turn. A few of them are
 * released, and a fifth consumer has none. */
static void add_group(struct edit *edit, const char *name, uint64_t count)
{
    static const char *const NAMES[] = {"d", "c", "b", "e", "a"};
    struct stream_consumer *consumers[COUNT_OF(NAMES)];
    struct stream_group *group =
        stream_group_add(edit, bytes_of_string(name), (struct stream_id){0}, 0);
    for (size_t i = 0; i < COUNT_OF(NAMES); i++) {
        consumers[i] = stream_consumer_add(edit, group, bytes_of_string(NAMES[i]), 5);
        stream_consumer_set_active(consumers[i], 5); /* The format has only one time. */
    }
    for (uint64_t i = 1; i <= count; i++)
        stream_pending_put(edit, group, i % 1001 == 1 ? NULL : consumers[i % 4],
                           (struct stream_id){i, 0}, (int64_t)i, i % 3);
}

static void put_value(struct fixture *f, struct value *value)
{
    struct buf rows = {0};
    value_set_object_id(value, OBJECT);
    type_of(value->type)->emit(value, &rows);
    rows_in_memory_apply(f->source, buf_bytes(&rows));
    buf_clear(&rows);
    buf_append_u8(&rows, value->type);
    buf_append_u8(&rows, ROW_VALUE_HAS_OBJECT | ROW_VALUE_HAS_SIZE);
    value_encode(value, &rows);
    put_le32(buf_extend(&rows, sizeof(uint32_t)), 1); /* the recorded size */
    row_key_append_key(&f->key, 1, 0, 7, BYTES_LITERAL("k"));
    put(f, buf_bytes(&rows));
    buf_free(&rows);
}

/* The ids of the large group need more than 8 MiB, so its consumers are written in two batches. */
static void the_pending_entries_of_a_stream_are_written_in_slices(void **state)
{
    struct fixture *f = *state;
    struct type_env env = type_env_default(1);
    struct edit edit = edit_begin_detached(TYPE_STREAM, &env);
    add_group(&edit, "small", 9);
    add_group(&edit, "empty", 0);
    add_group(&edit, "large", 540000);
    put_value(f, edit.value);
    assert_int_equal(write_file(f), DUMP_DONE);
    assert_true(f->slice_max < DUMP_SLICE_SIZE + (8 << 20));

    const uint8_t name[] = {RDB_STREAM_2, 1, 'k'};
    const uint8_t *at = memmem(f->file.data, f->file.size, name, sizeof(name));
    assert_non_null(at);
    at += sizeof(name);
    buf_append_u8(&f->key, RDB_STREAM_2);
    buf_append(&f->key, bytes_of(at, f->file.size - 9 - (size_t)(at - f->file.data)));
    rdb_put_footer(&f->key, RDB_VERSION_WRITTEN);
    struct rdb_result result;
    assert_int_equal(rdb_read_payload(buf_bytes(&f->key), &env, &result), RDB_OK);
    assert_int_equal(stream_type.digest(result.value, DIGEST_EVERYTHING),
                     stream_type.digest(edit.value, DIGEST_EVERYTHING));
    rdb_result_free(&result);
    value_free(edit.value);
}

static void rows_that_contradict_their_head_fail_the_dump_and_name_the_key(void **state)
{
    struct fixture *f = *state;
    put_element(f, 1, 8, 1);
    put_element(f, 2, 8, 1);
    for (uint64_t count = 1; count <= 3; count++) {
        put_head(f, LIST, count);
        assert_int_equal(write_file(f), count == 2 ? DUMP_DONE : DUMP_FAILED);
    }
    put_head(f, STRING, CHUNK);
    assert_int_equal(write_file(f), DUMP_FAILED);
    assert_true(bytes_equal(buf_bytes(&f->error),
                            BYTES_LITERAL("the key \"k\" in database 0 has damaged rows")));
}

static void a_failed_read_never_gives_a_file_that_lacks_data(void **state)
{
    struct fixture *f = *state;
    put_head(f, STRING, 2 * CHUNK);
    put_element(f, 1, 4, CHUNK);
    assert_int_equal(write_file(f), DUMP_DONE);
    uint64_t crc = rdb_crc64(bytes_of(f->file.data, f->file.size - 8));
    for (size_t steps = 0; steps < 100; steps++) {
        rows_in_memory_fail_after(f->source, steps);
        if (write_file(f) == DUMP_DONE)
            assert_int_equal(get_le64(f->file.data + f->file.size - 8), crc);
    }
}

static void compressed_texts_are_read_back(void **state)
{
    struct fixture *f = *state;
    struct prng prng = prng_init(1);
    int compressed = 0;
    for (int round = 0; round < 300; round++) {
        uint64_t size = prng_below(&prng, round % 10 == 0 ? 40000 : 600),
                 letters = 1 + (uint64_t)round % 9;
        for (buf_clear(&f->key); f->key.size < size;)
            buf_append_u8(&f->key, (uint8_t)prng_below(&prng, letters == 9 ? 256 : letters));
        buf_clear(&f->file);
        if (!rdb_put_compressed(&f->file, buf_bytes(&f->key))) {
            assert_int_equal(f->file.size, 0);
            continue;
        }
        struct bytes rest = buf_bytes(&f->file);
        assert_true(rdb_read_string(&rest, &f->error) && rest.size == 0);
        assert_true(bytes_equal(buf_bytes(&f->error), buf_bytes(&f->key)));
        compressed++;
    }
    assert_in_range(compressed, 50, 270);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_small_file_has_exactly_these_bytes),
        TEST(a_large_list_is_written_in_slices),
        TEST(the_gaps_of_a_string_are_zeros_and_written_in_slices),
        TEST(the_pending_entries_of_a_stream_are_written_in_slices),
        TEST(rows_that_contradict_their_head_fail_the_dump_and_name_the_key),
        TEST(a_failed_read_never_gives_a_file_that_lacks_data),
        TEST(compressed_texts_are_read_back),
    };
    return cmocka_run_group_tests_name("dump", tests, NULL, NULL);
}
