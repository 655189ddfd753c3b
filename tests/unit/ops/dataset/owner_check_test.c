/* Owned keys, by the example of the records and pieces of objects, through index_check_shard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "data/bucket/keys.h"
#include "data/registry/services.h"
#include "data/value/keyspaces.h"
#include "ops/dataset/index_check.h"
#include "ops/dataset/owner_check.h"
#include "rows_in_memory.h"

#define B        BYTES_LITERAL
#define ID       "iiiiiiiiiiiiiiii"
#define NO_OWNER "nothing is the owner of the key 0x622f6bff70"
#define LACKS    "missing, shared or resized data of the key 0x622f6b"

/* Each part has the id ID, except that the first byte counts up. */
static struct buf make_record(enum record_state state, const uint64_t *sizes, size_t count)
{
    struct s3_record record = {.state = state};
    struct buf parts = {0}, encoded = {0};
    for (size_t i = 0; i < count; i++) {
        struct s3_part part = {.size = sizes[i]};
        memcpy(part.id, ID, S3_ID_SIZE);
        part.id[0] += (uint8_t)i;
        part_append(&parts, &part);
    }
    record.parts = buf_bytes(&parts);
    s3_record_encode(&record, &encoded);
    buf_free(&parts);
    return encoded;
}

/* Puts the K row of an inline string, and its X rows. */
static void put_key(struct row_source *source, struct bytes key, struct bytes string)
{
    uint32_t ksid = keyspace_initial_id(KEYSPACE_BUCKETS);
    struct buf row_key = {0}, head = {0};
    struct index_rows rows = {0};
    row_key_append_key(&row_key, ksid, 0, 0, key);
    buf_append(&head, bytes_of((const uint8_t[]){TYPE_STRING, 0}, 2));
    buf_append(&head, string);
    index_rows_begin(&rows, ksid, 0);
    service_index_rows(KEYSPACE_BUCKETS)(NULL, key, string, &rows);
    rows_append(&rows.puts, ROW_PUT, buf_bytes(&row_key), buf_bytes(&head));
    rows_in_memory_apply(source, buf_bytes(&rows.puts));
    index_rows_fini(&rows);
    buf_free(&row_key);
    buf_free(&head);
}

static void each_piece_needs_one_record_and_each_record_its_pieces(void **state)
{
    (void)state;
    static const struct {
        bool has_object, has_retired;
        const char *piece, *problem;
    } CASES[] = {
        {true, false, "123", NULL},      {false, true, "123", NULL}, {false, false, NULL, NULL},
        {false, false, "123", NO_OWNER}, {true, false, NULL, LACKS}, {false, true, NULL, LACKS},
        {true, false, "1234", LACKS},    {true, true, "123", LACKS},
    };
    struct buf object = make_record(RECORD_OBJECT, (const uint64_t[]){3}, 1);
    struct buf retired = make_record(RECORD_RETIRED, (const uint64_t[]){3}, 1);
    for (size_t i = 0; i < COUNT_OF(CASES); i++) {
        struct row_source *source = rows_in_memory_new();
        struct buf problem = {0};
        if (CASES[i].has_object)
            put_key(source, B("b/k"), buf_bytes(&object));
        if (CASES[i].has_retired)
            put_key(source, B("b/k\xffl" ID), buf_bytes(&retired));
        if (CASES[i].piece != NULL)
            put_key(source, B("b/k\xffp" ID "\0\0\0\0"), bytes_of_string(CASES[i].piece));
        assert_int_equal(index_check_shard(source, 0, &problem), CASES[i].problem == NULL);
        assert_true(CASES[i].problem == NULL ||
                    bytes_start_with(buf_bytes(&problem), bytes_of_string(CASES[i].problem)));
        buf_free(&problem);
        rows_in_memory_free(source);
    }
    buf_free(&object);
    buf_free(&retired);
}

/* Adds an object with the parts 0, 2 MiB + 1 and 1 MiB, except the piece with this index. */
static void add_large_object(struct owner_check *check, size_t missing)
{
    static const uint8_t ZEROS[S3_PIECE_SIZE];
    static const uint64_t SIZES[] = {0, 2 * S3_PIECE_SIZE + 1, S3_PIECE_SIZE};
    static const struct {
        uint8_t part, number;
        size_t size;
    } PIECES[] = {{1, 0, S3_PIECE_SIZE}, {1, 1, S3_PIECE_SIZE}, {1, 2, 1}, {2, 0, S3_PIECE_SIZE}};
    struct buf record = make_record(RECORD_OBJECT, SIZES, COUNT_OF(SIZES)), key = {0};
    owner_check_add(check, B("b/k"), buf_bytes(&record));
    for (size_t i = 0; i < COUNT_OF(PIECES); i++) {
        uint8_t id[] = ID;
        id[0] += PIECES[i].part;
        buf_clear(&key);
        s3_append_piece_key(&key, B("b/k"), id, PIECES[i].number);
        if (i != missing)
            owner_check_add(check, buf_bytes(&key), bytes_of(ZEROS, PIECES[i].size));
    }
    buf_free(&record);
    buf_free(&key);
}

static void any_missing_piece_of_several_parts_is_a_fault_of_their_record(void **state)
{
    (void)state;
    for (size_t missing = 0; missing <= 4; missing++) {
        struct owner_check *check = owner_check_new(KEYSPACE_BUCKETS);
        add_large_object(check, missing);
        assert_int_equal(owner_check_begin_search(check), missing < 4);
        if (missing < 4) {
            add_large_object(check, missing);
            const struct owner_fault fault = owner_check_find_fault(check);
            assert_true(fault.is_of_owner && bytes_equal(fault.key, B("b/k")));
        }
        owner_check_free(check);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_piece_needs_one_record_and_each_record_its_pieces),
        cmocka_unit_test(any_missing_piece_of_several_parts_is_a_fault_of_their_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
