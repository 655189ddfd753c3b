/* The walk over row sources. The rows are written by hand, as fsm/store/FORMAT.md describes
 * them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/codec/row_key.h"
#include "base/codec/txn_rows.h"
#include "ops/dataset/dataset.h"
#include "rows_in_memory.h"

enum { SHARDS = 3, STRING = 1, SET = 3 };

struct fixture {
    struct row_source *sources[SHARDS];
    struct dataset *walk;
    struct buf key, text;
    bool is_in_participant; /* The rows are collected in `prepared`, instead of being applied. */
    struct buf prepared, deltas;
};

static int begin(void **state)
{
    struct fixture *f = *state = test_calloc(1, sizeof(*f));
    for (int i = 0; i < SHARDS; i++)
        f->sources[i] = rows_in_memory_new();
    return 0;
}

static int end(void **state)
{
    struct fixture *f = *state;
    dataset_free(f->walk);
    for (int i = 0; i < SHARDS; i++)
        rows_in_memory_free(f->sources[i]);
    buf_free(&f->key);
    buf_free(&f->text);
    buf_free(&f->prepared);
    buf_free(&f->deltas);
    test_free(f);
    return 0;
}

/* Changes the row whose key is in f->key. */
static void change(struct fixture *f, int shard, enum row_op op, struct bytes value)
{
    struct buf rows = {0};
    rows_append(f->is_in_participant ? &f->prepared : &rows, op, buf_bytes(&f->key), value);
    rows_in_memory_apply(f->sources[shard], buf_bytes(&rows));
    buf_free(&rows);
    buf_clear(&f->key);
}

static void put(struct fixture *f, int shard, struct bytes value)
{
    change(f, shard, ROW_PUT, value);
}

static void put_string(struct fixture *f, int shard, uint32_t ksid, const char *name,
                       uint64_t expire_ms)
{
    uint8_t value[11] = {STRING, expire_ms == 0 ? 0 : ROW_VALUE_HAS_EXPIRE};
    put_le64(value + 2, expire_ms);
    row_key_append_key(&f->key, ksid, (uint16_t)name[0], 7, bytes_of_string(name));
    put(f, shard, bytes_of(value, expire_ms == 0 ? 3 : 11));
}

static void put_elements(struct fixture *f, int shard, uint64_t object, const char *letters)
{
    for (const char *at = letters; *at != 0; at++) {
        row_key_append_element(&f->key, object, bytes_of(at, 1));
        put(f, shard, BYTES_LITERAL("."));
    }
}

static void put_big_value(struct fixture *f, int shard, const char *name, uint64_t object,
                          const char *letters)
{
    uint8_t value[18] = {SET, ROW_VALUE_HAS_OBJECT | ROW_VALUE_HAS_SIZE};
    put_le64(value + 2, object);
    row_key_append_key(&f->key, 1, (uint16_t)name[0], 7, bytes_of_string(name));
    put(f, shard, bytes_of(value, sizeof(value)));
    put_elements(f, shard, object, letters);
}

static void put_counts(struct fixture *f, int shard, uint32_t ksid, uint8_t keys, uint8_t expiring)
{
    uint8_t value[24] = {[0] = keys, [8] = expiring, [16] = 100};
    row_key_append_keyspace(&f->key, ksid);
    put(f, shard, bytes_of(value, sizeof(value)));
}

/* Gives the database 0 the keyspace 17, which the database 16 had at first. */
static void flush_first_database(struct fixture *f, int shard)
{
    const uint8_t value[] = {18, 0, 0, 0, /* 0: */ 0, 0, 17, 0, 0, 0, /* 16: */ 16, 0, 1, 1, 1, 1};
    row_key_append_meta(&f->key, BYTES_LITERAL("databases"));
    put(f, shard, bytes_of(value, sizeof(value)));
}

static void open_walk(struct fixture *f, int64_t now_ms)
{
    dataset_free(f->walk);
    f->walk = dataset_new(f->sources, SHARDS, now_ms);
}

/* Returns "shard:name" and the elements of each key, and "!" after a failure. */
static const char *describe(struct fixture *f, int database)
{
    struct dataset_key key;
    struct bytes element, value;
    enum row_step step;
    buf_clear(&f->text);
    dataset_begin_database(f->walk, database);
    while ((step = dataset_next_key(f->walk, &key)) == ROW_STEP_ROW) {
        buf_printf(&f->text, " %u:%.*s", key.shard, (int)key.name.size, key.name.data);
        while (dataset_next_element(f->walk, &element, &value) == ROW_STEP_ROW) {
            buf_append(&f->text, value);
            buf_append(&f->text, element);
        }
    }
    buf_append_string(&f->text, step == ROW_STEP_FAILED ? "!" : "");
    buf_append_u8(&f->text, 0);
    return (const char *)f->text.data;
}

static void each_database_has_its_keys_of_all_shards_and_no_garbage(void **state)
{
    struct fixture *f = *state;
    put_string(f, 0, 1, "flushed", 0);
    flush_first_database(f, 0);
    put_string(f, 0, 17, "new", 0);
    put_big_value(f, 2, "a", 0xff, "xy");
    put_elements(f, 2, 0x100, "deleted");
    put_big_value(f, 2, "b", UINT64_MAX, "z");
    put_string(f, 1, 16, "last", 0);
    put_string(f, 1, 0, "token", 5);
    open_walk(f, 0);
    assert_string_equal(describe(f, KEYSPACE_TOKENS), " 1:token");
    assert_string_equal(describe(f, 15), " 1:last");
    assert_string_equal(describe(f, 1), "");
    for (int i = 0; i < 2; i++)
        assert_string_equal(describe(f, 0), " 0:new 2:a.x.y 2:b.z");
    assert_null(dataset_error(f->walk));
}

static void a_key_is_left_out_from_the_millisecond_of_its_expiry_on(void **state)
{
    struct fixture *f = *state;
    put_string(f, 0, 1, "a", 999);
    put_string(f, 0, 1, "b", 1000);
    put_string(f, 0, 1, "c", 1001);
    open_walk(f, 1000);
    assert_string_equal(describe(f, 0), " 0:c");
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), " 0:a 0:b 0:c");
}

static void elements_can_be_skipped_and_read_again(void **state)
{
    struct fixture *f = *state;
    struct dataset_key key;
    struct bytes element, value;
    put_big_value(f, 0, "a", 1, "klm");
    put_big_value(f, 0, "b", 2, "n");
    open_walk(f, 0);
    dataset_begin_database(f->walk, 0);
    assert_int_equal(dataset_next_key(f->walk, &key), ROW_STEP_ROW);
    for (const char *at = "mkl"; *at != 0; at++) {
        dataset_seek_element(f->walk, bytes_of(at, 1));
        assert_int_equal(dataset_next_element(f->walk, &element, &value), ROW_STEP_ROW);
        assert_true(bytes_equal(element, bytes_of(at, 1)));
    }
    assert_true(bytes_equal(key.name, BYTES_LITERAL("a")));
    assert_int_equal(dataset_next_key(f->walk, &key), ROW_STEP_ROW);
    assert_int_equal(dataset_next_element(f->walk, &element, &value), ROW_STEP_ROW);
    assert_true(bytes_equal(element, BYTES_LITERAL("n")));
}

static void counts_are_the_sums_of_the_present_keyspaces(void **state)
{
    struct fixture *f = *state;
    struct dataset_counts counts;
    put_counts(f, 0, 1, 50, 50);
    flush_first_database(f, 0);
    put_counts(f, 0, 17, 2, 1);
    put_counts(f, 2, 1, 3, 3);
    put_counts(f, 2, 2, 1, 2);
    open_walk(f, 0);
    assert_true(dataset_read_counts(f->walk, 0, &counts));
    assert_true(counts.keys == 5 && counts.expiring == 4 && counts.size == 200);
    assert_false(dataset_read_counts(f->walk, 1, &counts));
    assert_string_equal(dataset_error(f->walk), "shard 2: an N row is damaged");
}

static void catalog_entries_are_returned_by_kind_and_a_damaged_one_fails_the_walk(void **state)
{
    struct fixture *f = *state;
    struct catalog *catalog = catalog_new();
    struct buf rows = {0};
    struct dataset_catalog_entry entry;
    catalog_put(catalog, 1, CATALOG_USER, BYTES_LITERAL("ann"), BYTES_LITERAL("on"));
    catalog_put(catalog, 1, CATALOG_LIBRARY, BYTES_LITERAL("lib"), BYTES_LITERAL("code"));
    catalog_append_changes(catalog, &rows);
    rows_in_memory_apply(f->sources[0], buf_bytes(&rows));
    row_key_append_meta(&f->key, BYTES_LITERAL("rz0123456789abcdef"));
    put(f, 0, BYTES_LITERAL("\0\0\0\0"));
    open_walk(f, 0);
    assert_int_equal(dataset_next_catalog_entry(f->walk, &entry), ROW_STEP_ROW);
    assert_true(entry.kind == CATALOG_LIBRARY && bytes_equal(entry.data, BYTES_LITERAL("code")));
    assert_int_equal(dataset_next_catalog_entry(f->walk, &entry), ROW_STEP_ROW);
    assert_true(entry.kind == CATALOG_USER && bytes_equal(entry.name, BYTES_LITERAL("ann")));
    assert_int_equal(dataset_next_catalog_entry(f->walk, &entry), ROW_STEP_FAILED);
    buf_free(&rows);
    catalog_free(catalog);
}

static void a_damaged_key_fails_the_walk_for_good(void **state)
{
    struct fixture *f = *state;
    put_string(f, 0, 1, "a", 0);
    row_key_append_key(&f->key, 1, 1, 1, BYTES_LITERAL("b"));
    put(f, 1, BYTES_LITERAL("\x01\x80"));
    put_string(f, 2, 1, "c", 0);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), " 0:a!");
    assert_string_equal(dataset_error(f->walk), "shard 1: the K row of a key is damaged");
    assert_string_equal(describe(f, 1), "!");
}

static void a_failed_read_never_looks_like_the_end(void **state)
{
    struct fixture *f = *state;
    put_big_value(f, 2, "a", 1, "xy");
    for (size_t steps = 0; steps <= 7; steps++) {
        rows_in_memory_fail_after(f->sources[2], steps);
        open_walk(f, 0);
        const char *text = describe(f, 0);
        assert_int_equal(strchr(text, '!') != NULL, steps < 7);
    }
}

/* ---- transactions over several shards ---- */

static struct txn_id id_of(uint64_t number)
{
    return (struct txn_id){.shard = 1, .term = 3, .number = number};
}

static void close_walk(struct fixture *f)
{
    dataset_free(f->walk);
    f->walk = NULL;
}

/* Puts the collected rows as a P row. */
static void prepare(struct fixture *f, int shard, uint64_t number, bool is_whole)
{
    struct buf rows = {0};
    struct txn_prepared prepared = {
        .is_whole = is_whole, .deltas = buf_bytes(&f->deltas), .rows = buf_bytes(&f->prepared)};
    txn_prepared_append_row(&rows, id_of(number), &prepared);
    rows_in_memory_apply(f->sources[shard], buf_bytes(&rows));
    buf_free(&rows);
    buf_clear(&f->prepared);
    buf_clear(&f->deltas);
    f->is_in_participant = false;
}

static void decide(struct fixture *f, uint64_t number)
{
    close_walk(f);
    txn_row_key_append(&f->key, ROW_KIND_DECISION, id_of(number));
    put(f, 1, BYTES_LITERAL(""));
}

static void a_prepared_participant_counts_exactly_if_its_decision_exists(void **state)
{
    struct fixture *f = *state;
    put_string(f, 0, 1, "b", 0);
    put_string(f, 0, 1, "f", 0);
    put_big_value(f, 2, "s", 1, "kmq");
    f->is_in_participant = true;
    for (const char *const *name = (const char *const[]){"a", "c", "d", "z", NULL}; *name; name++)
        put_string(f, 0, 1, *name, 0);
    row_key_append_key(&f->key, 1, 'b', 7, BYTES_LITERAL("b"));
    change(f, 0, ROW_DELETE, BYTES_LITERAL(""));
    prepare(f, 0, 1, false);
    f->is_in_participant = true;
    put_elements(f, 2, 1, "jmnz");
    row_key_append_element(&f->key, 1, BYTES_LITERAL("q"));
    change(f, 2, ROW_DELETE, BYTES_LITERAL(""));
    put_big_value(f, 2, "t", 2, "x");
    prepare(f, 2, 1, false);
    f->is_in_participant = true;
    put_string(f, 2, 1, "undecided", 0);
    prepare(f, 2, 2, false);
    decide(f, 7);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), " 0:b 0:f 2:s.k.m.q");
    decide(f, 1);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), " 0:a 0:c 0:d 0:f 0:z 2:s.j.k.m.n.z 2:t.x");
}

static void the_counts_have_the_deltas_of_all_committed_participants(void **state)
{
    struct fixture *f = *state;
    struct dataset_counts counts;
    put_counts(f, 0, 1, 10, 5);
    for (uint64_t number = 1; number <= 3; number++) {
        txn_delta_append(&f->deltas, (struct txn_delta){1, -1, -2, 7});
        txn_delta_append(&f->deltas, (struct txn_delta){2, 4, 1, 30});
        prepare(f, 0, number, false);
    }
    decide(f, 1);
    decide(f, 3);
    open_walk(f, 0);
    assert_true(dataset_read_counts(f->walk, 0, &counts));
    assert_true(counts.keys == 8 && counts.expiring == 1 && counts.size == 114);
    assert_true(dataset_read_counts(f->walk, 1, &counts));
    assert_true(counts.keys == 8 && counts.expiring == 2 && counts.size == 60);
}

static void a_participant_of_a_whole_shard_changes_databases_and_the_catalog(void **state)
{
    struct fixture *f = *state;
    struct catalog *catalog = catalog_new();
    struct dataset_catalog_entry entry;
    put_string(f, 0, 1, "flushed", 0);
    f->is_in_participant = true;
    flush_first_database(f, 0);
    put_string(f, 0, 17, "new", 0);
    catalog_put(catalog, 1, CATALOG_LIBRARY, BYTES_LITERAL("lib"), BYTES_LITERAL("code"));
    catalog_append_changes(catalog, &f->prepared);
    catalog_free(catalog);
    prepare(f, 0, 1, true);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), " 0:flushed");
    assert_int_equal(dataset_next_catalog_entry(f->walk, &entry), ROW_STEP_END);
    decide(f, 1);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), " 0:new");
    assert_int_equal(dataset_next_catalog_entry(f->walk, &entry), ROW_STEP_ROW);
    assert_true(bytes_equal(entry.data, BYTES_LITERAL("code")));
}

static void a_damaged_participant_or_an_unreadable_decision_fails_the_walk(void **state)
{
    struct fixture *f = *state;
    txn_row_key_append(&f->key, ROW_KIND_PREPARED, id_of(1));
    put(f, 0, BYTES_LITERAL("short"));
    decide(f, 1);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), "!");
    assert_string_equal(dataset_error(f->walk), "shard 0: the P row of a transaction is damaged");
    close_walk(f);
    prepare(f, 0, 1, false);
    rows_in_memory_fail_after(f->sources[1], 0);
    open_walk(f, 0);
    assert_string_equal(describe(f, 0), "!");
    assert_memory_equal(dataset_error(f->walk), "shard 0: ", 9);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_database_has_its_keys_of_all_shards_and_no_garbage),
        TEST(a_key_is_left_out_from_the_millisecond_of_its_expiry_on),
        TEST(elements_can_be_skipped_and_read_again),
        TEST(counts_are_the_sums_of_the_present_keyspaces),
        TEST(catalog_entries_are_returned_by_kind_and_a_damaged_one_fails_the_walk),
        TEST(a_damaged_key_fails_the_walk_for_good),
        TEST(a_failed_read_never_looks_like_the_end),
        TEST(a_prepared_participant_counts_exactly_if_its_decision_exists),
        TEST(the_counts_have_the_deltas_of_all_committed_participants),
        TEST(a_participant_of_a_whole_shard_changes_databases_and_the_catalog),
        TEST(a_damaged_participant_or_an_unreadable_decision_fails_the_walk),
    };
    return cmocka_run_group_tests_name("dataset", tests, NULL, NULL);
}
