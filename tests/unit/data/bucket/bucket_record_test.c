/* Records, keys and index rows, against the bytes that data/bucket/FORMAT.md describes. */
#include "data/bucket/record.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/codec/slot.h"
#include "base/codec/slot_rules.h"
#include "base/util/crc16.h"
#include "data/bucket/keys.h"
#include "data/registry/services.h"
#include "data/value/keyspaces.h"

#define B          BYTES_LITERAL
#define ID         "iiiiiiiiiiiiiiii"
#define MD5        "mmmmmmmmmmmmmmmm"
#define MD5_DIGITS "6d6d6d6d6d6d6d6d6d6d6d6d6d6d6d6d"
#define LE32(byte) byte "\0\0\0"
#define LE64(byte) byte "\0\0\0\0\0\0\0"
#define BE64(byte) "\0\0\0\0\0\0\0" byte
#define ZEROS_16   LE64("\0") LE64("\0")
#define LOOSE_KEY  "one/k\xffl" ID
#define UPLOAD_KEY "one/k\xffu" ID

/* clang-format off */
#define PART ID "\2\0" LE64("\x09") LE64("\3") MD5 "\1" "sums" LE32("\0") LE64("\0") ZEROS_16
#define OBJECT \
    "\0" LE64("\7") LE64("\4") MD5 ZEROS_16 "\1\0" "sums" LE32("\1") "h" LE32("\1") "t" LE32("\0")
#define WITH_DEADLINE(state) \
    state LE64("\7") LE64("\0") LE64("\5") LE64("\6") MD5 ZEROS_16 "\2\1" "sums" \
    LE32("\0") LE32("\0") LE32("\x53") PART
#define MULTIPART \
    "\0" LE64("\7") LE64("\x12") MD5 ID "\0\0" LE32("\0") LE32("\0") LE32("\xa6") PART PART
/* clang-format on */

static void expect_bytes(struct bytes got, struct bytes wanted)
{
    assert_int_equal(got.size, wanted.size);
    assert_true(bytes_equal(got, wanted));
}

/* Also checks that encoding gives the same bytes. */
static struct s3_record decode(struct bytes data)
{
    struct s3_record record;
    struct buf again = {0};
    assert_true(s3_record_decode(&record, data));
    s3_record_encode(&record, &again);
    expect_bytes(buf_bytes(&again), data);
    buf_free(&again);
    return record;
}

/* ---- records ---- */

static void an_object_has_the_fields_of_the_document(void **state)
{
    (void)state;
    const struct s3_record record = decode(B(OBJECT "body"));
    assert_true(record.state == RECORD_OBJECT && record.time_us == 7 && record.size == 4);
    assert_true(record.checksum.algorithm == CHECKSUM_CRC32 && !record.checksum.is_composite);
    assert_false(record_is_multipart(&record) || record_has_one_piece(&record));
    assert_memory_equal(record.md5, MD5, MD5_SIZE);
    expect_bytes(checksum_bytes(&record.checksum), B("sums"));
    expect_bytes(record.headers, B("h"));
    expect_bytes(record.tags, B("t"));
    expect_bytes(record.body, B("body"));
}

static void an_upload_and_its_part_have_the_fields_of_the_document(void **state)
{
    (void)state;
    const struct s3_record record = decode(B(WITH_DEADLINE("\1")));
    assert_true(record.state == RECORD_UPLOAD && record.deadline_ms == 5 && record.bucket_us == 6);
    assert_true(record.checksum.algorithm == CHECKSUM_CRC32C && record.checksum.is_composite);
    assert_int_equal(part_count(record.parts), 1);
    const struct s3_part part = part_at(record.parts, 0);
    assert_true(part.number == 2 && part.size == 9 && part.time_us == 3);
    assert_memory_equal(part.id, ID, S3_ID_SIZE);
    assert_memory_equal(part.md5, MD5, MD5_SIZE);
    expect_bytes(checksum_bytes(&part.checksum), B("sums"));
    struct buf again = {0};
    part_append(&again, &part);
    expect_bytes(buf_bytes(&again), B(PART));
    buf_free(&again);
}

static bool is_decodable(struct s3_record record)
{
    struct buf data = {0};
    s3_record_encode(&record, &data);
    bool is_valid = s3_record_decode(&record, buf_bytes(&data));
    buf_free(&data);
    return is_valid;
}

static void a_record_that_is_short_or_beyond_a_limit_is_refused(void **state)
{
    (void)state;
    struct s3_record record;
    for (struct bytes data = B(WITH_DEADLINE("\3")); data.size-- > 0;)
        assert_false(s3_record_decode(&record, data));
    assert_false(s3_record_decode(&record, B(WITH_DEADLINE("\4"))));
    assert_true(is_decodable((struct s3_record){.size = S3_OBJECT_SIZE_MAX}));
    assert_false(is_decodable((struct s3_record){.size = S3_OBJECT_SIZE_MAX + 1}));
    assert_false(is_decodable((struct s3_record){.time_us = -1}));
    assert_false(is_decodable((struct s3_record){.state = RECORD_RETIRED, .deadline_ms = -1}));
    assert_false(is_decodable((struct s3_record){.parts = B(PART "x")}));
    struct buf parts = {0};
    for (int i = 0; i < S3_PARTS_MAX; i++)
        buf_append(&parts, B(PART));
    assert_true(is_decodable((struct s3_record){.parts = buf_bytes(&parts)}));
    buf_append(&parts, B(PART));
    assert_false(is_decodable((struct s3_record){.parts = buf_bytes(&parts)}));
    buf_free(&parts);
}

static void a_damaged_part_has_valid_fields(void **state)
{
    (void)state;
    uint8_t ones[S3_PART_ENCODED_SIZE];
    memset(ones, 0xff, sizeof(ones));
    const struct s3_part part = part_at(bytes_of(ones, sizeof(ones)), 0);
    assert_true(part.size == S3_PART_SIZE_MAX && part.time_us == INT64_MAX);
    assert_int_equal(part.checksum.algorithm, CHECKSUM_NONE);
}

static void an_etag_matches_in_a_list_with_or_without_quotes(void **state)
{
    (void)state;
    const struct s3_record single = decode(B(OBJECT)), multipart = decode(B(MULTIPART));
    assert_true(record_matches_etags(&single, B("\"" MD5_DIGITS "\"")));
    assert_true(record_matches_etags(&single, B("\"a\", " MD5_DIGITS " ,b")));
    assert_true(record_matches_etags(&single, B("*")));
    assert_false(record_matches_etags(&single, B("")));
    assert_false(record_matches_etags(&single, B("\"\",\"*\"," MD5_DIGITS "-2")));
    assert_true(record_matches_etags(&multipart, B(MD5_DIGITS "-2")));
    assert_false(record_matches_etags(&multipart, B(MD5_DIGITS)));
}

/* ---- names and keys ---- */

static void names_are_accepted_up_to_their_limits(void **state)
{
    (void)state;
    static const char *const valid[] = {"abc", "a-b.0", "1.2.3", "1.2.3.a", "1.2.3.4.5"};
    static const char *const invalid[] = {"ab",  "Abc", "a_b",  "a/b",  "-ab",    "ab-",
                                          ".ab", "ab.", "a..b", "a-.b", "1.2.3.4"};
    char letters[S3_KEY_MAX + 1];
    memset(letters, 'a', sizeof(letters));
    for (size_t i = 0; i < COUNT_OF(valid); i++)
        assert_true(bucket_name_is_valid(bytes_of_string(valid[i])));
    for (size_t i = 0; i < COUNT_OF(invalid); i++)
        assert_false(bucket_name_is_valid(bytes_of_string(invalid[i])));
    assert_true(bucket_name_is_valid(bytes_of(letters, BUCKET_NAME_MAX)));
    assert_false(bucket_name_is_valid(bytes_of(letters, BUCKET_NAME_MAX + 1)));
    assert_true(s3_key_is_valid(bytes_of(letters, S3_KEY_MAX)) &&
                s3_key_is_valid(B("\n/\xc3\xa4")));
    assert_false(s3_key_is_valid(bytes_of(letters, S3_KEY_MAX + 1)) || s3_key_is_valid(B("")));
    assert_false(s3_key_is_valid(B("a\0")) || s3_key_is_valid(B(LOOSE_KEY)));
}

static uint16_t slot_of(struct bytes key)
{
    return service_slot_of_key(&(struct slot_rules){.spreads_services = true}, KEYSPACE_BUCKETS,
                               key);
}

static void all_keys_of_a_name_have_its_slot_and_only_pieces_are_transient(void **state)
{
    (void)state;
    const struct bytes name = B("one/{k}");
    struct buf piece = {0}, loose = {0}, of_slot = {0};
    s3_append_piece_key(&piece, name, (const uint8_t *)ID, 0x1ff);
    s3_append_key(&loose, name, S3_KEY_LOOSE, (const uint8_t *)ID);
    expect_bytes(buf_bytes(&piece), B("one/{k}\xffp" ID "\0\0\1\xff"));
    expect_bytes(buf_bytes(&loose), B("one/{k}\xffl" ID));
    const struct bytes keys[] = {buf_bytes(&piece), buf_bytes(&loose), name};
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        assert_int_equal(slot_of(keys[i]), crc16(name) % SLOT_COUNT);
        assert_int_equal(service_is_key_transient(KEYSPACE_BUCKETS, keys[i]), i == 0);
    }
    s3_append_key_of_slot(&of_slot, SLOT_COUNT - 1);
    assert_int_equal(slot_of(buf_bytes(&of_slot)), SLOT_COUNT - 1);
    buf_free(&piece);
    buf_free(&loose);
    buf_free(&of_slot);
}

/* ---- index rows ---- */

struct wanted_row {
    enum s3_index index;
    struct bytes term, payload;
};

static void expect_rows(struct bytes key, struct bytes value, const struct wanted_row *wanted,
                        size_t count)
{
    struct index_rows rows = {0}, model = {0};
    service_index_rows(KEYSPACE_BUCKETS)(NULL, key, value, &rows);
    for (size_t i = 0; i < count; i++)
        index_rows_add(&model, wanted[i].index, wanted[i].term, wanted[i].payload);
    expect_bytes(buf_bytes(&rows.puts), buf_bytes(&model.puts));
    index_rows_fini(&rows);
    index_rows_fini(&model);
}

static void an_object_has_one_row_with_all_that_a_listing_shows(void **state)
{
    (void)state;
    struct wanted_row row = {S3_INDEX_OBJECTS, B("one/k\0"),
                             B(LE64("\4") LE64("\7") "\1\0\0\0" MD5)};
    expect_rows(B("one/k"), B(OBJECT "body"), &row, 1);
    row.payload = B(LE64("\x12") LE64("\7") "\0\0\2\0" MD5);
    expect_rows(B("one/k"), B(MULTIPART), &row, 1);
    struct s3_summary summary;
    assert_true(s3_summary_decode(&summary, row.payload));
    assert_true(summary.size == 0x12 && summary.time_us == 7 && summary.part_count == 2);
    assert_memory_equal(summary.md5, MD5, MD5_SIZE);
    row.payload.size--;
    assert_false(s3_summary_decode(&summary, row.payload));
}

static void each_other_record_has_a_row_with_its_deadline(void **state)
{
    (void)state;
    const struct wanted_row rows[] = {
        {S3_INDEX_UPLOADS, B("one/k\0" ID), B(LE64("\6") LE64("\7") "\2\1")},
        {S3_INDEX_DEADLINES, B("\0" BE64("\5") UPLOAD_KEY), B("\1")},
        {S3_INDEX_DEADLINES, B("\1" BE64("\5") UPLOAD_KEY), B("\1")},
        {S3_INDEX_DEADLINES, B("\0" BE64("\5") LOOSE_KEY), B("\1")},
    };
    expect_rows(B(UPLOAD_KEY), B(WITH_DEADLINE("\1")), rows, 2);
    expect_rows(B(UPLOAD_KEY), B(WITH_DEADLINE("\3")), &rows[2], 1);
    expect_rows(B(LOOSE_KEY), B(WITH_DEADLINE("\2")), &rows[3], 1);
    struct s3_summary summary;
    assert_true(s3_summary_decode(&summary, rows[0].payload));
    assert_true(summary.bucket_us == 6 && summary.algorithm == CHECKSUM_CRC32C &&
                summary.is_composite);
}

/* A client chooses the bytes of a piece. */
static void a_piece_has_no_rows_even_if_it_looks_like_a_record(void **state)
{
    (void)state;
    expect_rows(B("one/k\xffp" ID "\0\0\0\0"), B(OBJECT), NULL, 0);
    expect_rows(B("one/k\xffp" ID "\0\0\0\0"), B(WITH_DEADLINE("\3")), NULL, 0);
}

static void a_damaged_or_misplaced_record_has_no_rows(void **state)
{
    (void)state;
    expect_rows(B("one/k"), B("damaged"), NULL, 0);
    expect_rows(B("one/k"), B(WITH_DEADLINE("\1")), NULL, 0);
    expect_rows(B(LOOSE_KEY), B(OBJECT), NULL, 0);
    expect_rows(B("one/k\0"), B(OBJECT), NULL, 0);
    expect_rows(B(""), B(OBJECT), NULL, 0);
}

/* ---- definitions ---- */

static void only_a_complete_definition_of_a_bucket_is_decoded(void **state)
{
    (void)state;
    struct bytes name, data = B(LE64("\7") LE32("\1") "l" LE32("\1") "t" LE32("\1") "c");
    struct bucket bucket;
    struct buf again = {0};
    assert_true(bucket_decode(&bucket, &name, B("bone"), data));
    assert_true(bucket.created_us == 7 && bytes_equal(name, B("one")));
    assert_true(bytes_equal(bucket.location, B("l")) && bytes_equal(bucket.cors, B("c")));
    bucket_encode(&bucket, &again);
    expect_bytes(buf_bytes(&again), data);
    assert_false(bucket_decode(&bucket, &name, DEFINITIONS_VERSION, data));
    assert_false(bucket_decode(&bucket, &name, DEFINITIONS_MAY_DIFFER, data));
    while (data.size-- > 0)
        assert_false(bucket_decode(&bucket, &name, B("bone"), data));
    buf_free(&again);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_object_has_the_fields_of_the_document),
        cmocka_unit_test(an_upload_and_its_part_have_the_fields_of_the_document),
        cmocka_unit_test(a_record_that_is_short_or_beyond_a_limit_is_refused),
        cmocka_unit_test(a_damaged_part_has_valid_fields),
        cmocka_unit_test(an_etag_matches_in_a_list_with_or_without_quotes),
        cmocka_unit_test(names_are_accepted_up_to_their_limits),
        cmocka_unit_test(all_keys_of_a_name_have_its_slot_and_only_pieces_are_transient),
        cmocka_unit_test(an_object_has_one_row_with_all_that_a_listing_shows),
        cmocka_unit_test(each_other_record_has_a_row_with_its_deadline),
        cmocka_unit_test(a_piece_has_no_rows_even_if_it_looks_like_a_record),
        cmocka_unit_test(a_damaged_or_misplaced_record_has_no_rows),
        cmocka_unit_test(only_a_complete_definition_of_a_bucket_is_decoded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
