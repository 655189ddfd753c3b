/* Tests for the limits of hot memory, and for rows that no leader writes. Such rows come from a
 * damaged disk or from a faulty node, and must change nothing (L11). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/hot.h"
#include "data/keyspace/records.h"
#include "data/keyspace/waiters.h"
#include "data/keyspace/watch.h"
#include "data/set/set.h"

#define KEY BYTES_LITERAL("key")

static int setup(void **state)
{
    struct hot *hot = hot_new(3);
    hot_set_term(hot, 1);
    *state = hot;
    return 0;
}

static int teardown(void **state)
{
    hot_free(*state);
    return 0;
}

static uint64_t order_of(const struct hot *hot, struct bytes key)
{
    return hot_order_of_key(hot, key);
}

/* Appends a K row of the keyspace. */
static void append_key_row(const struct hot *hot, struct buf *rows, enum row_op op, uint32_t ksid,
                           struct bytes key)
{
    static const uint8_t VALUE[] = {TYPE_STRING, 0, 'v'};
    struct buf row_key = {0};
    uint64_t order = order_of(hot, key);
    row_key_append_key(&row_key, ksid, (uint16_t)(order >> 48), order & ROW_KEY_HASH_MAX, key);
    rows_append(rows, op, buf_bytes(&row_key),
                op == ROW_DELETE ? (struct bytes){0} : bytes_of(VALUE, sizeof(VALUE)));
    buf_free(&row_key);
}

/* ---- invalid rows, which no leader writes ---- */

static void a_map_or_counts_of_a_wrong_size_change_nothing(void **state)
{
    struct hot *hot = *state;
    uint32_t id = hot->databases[0]->id;
    hot_restore_keyspace_ids(hot, BYTES_LITERAL("abc"));
    hot_restore_key_counts(hot, id, BYTES_LITERAL("abc"));
    assert_int_equal(hot->databases[0]->id, id);
    assert_int_equal(hot->databases[0]->keys, 0);
    uint8_t counts[24] = {5};
    hot_restore_key_counts(hot, 999,
                           bytes_of(counts, sizeof(counts))); /* no database has this id */
    for (int i = 0; i < DATABASE_COUNT; i++)
        assert_int_equal(hot->databases[i]->keys, 0);
}

static void no_database_gets_the_keyspace_of_the_tokens(void **state)
{
    struct hot *hot = *state;
    uint8_t map[4 + 4 * DATABASE_COUNT] = {100};
    for (int i = 1; i < DATABASE_COUNT; i++)
        map[4 + 4 * i] = (uint8_t)(20 + i);
    hot_restore_keyspace_ids(hot, bytes_of(map, sizeof(map)));
    assert_int_equal(hot->databases[0]->id, 1);
    assert_int_equal(hot->databases[1]->id, 2);
    map[4] = 20;
    hot_restore_keyspace_ids(hot, bytes_of(map, sizeof(map)));
    assert_int_equal(hot->databases[0]->id, 20);
    assert_int_equal(hot->databases[KEYSPACE_TOKENS]->id, KEYSPACE_TOKENS_ID);
}

static void restore_counts(struct hot *hot, int64_t keys, int64_t expiring)
{
    uint8_t counts[24] = {0};
    put_le64(counts, (uint64_t)keys);
    put_le64(counts + 8, (uint64_t)expiring);
    hot_restore_key_counts(hot, hot->databases[0]->id, bytes_of(counts, sizeof(counts)));
}

/* The database may have keys, although their number is unknown. */
static void impossible_counts_are_refused_and_hide_no_keys(void **state)
{
    static const int64_t COUNTS[][2] = {{-1, 0}, {-1, -1}, {1, -1}, {1, 2}, {INT64_MAX, 0}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(COUNTS); i++) {
        struct hot *hot = hot_new(3);
        const struct keyspace *keyspace = hot->databases[0];
        struct object *object;
        restore_counts(hot, COUNTS[i][0], COUNTS[i][1]);
        assert_int_equal(keyspace->keys, 0);
        assert_int_equal(keyspace->expiring, 0);
        assert_int_equal(
            hot_find(hot, hot->databases[0], order_of(hot, KEY), KEY, HOT_HEAD, &object), HOT_COLD);
        hot_free(hot);
    }
}

/* Loads a key from its K row, and gives it an expiry. */
static struct object *load_expiring_key(struct hot *hot, struct bytes key)
{
    static const uint8_t VALUE[] = {TYPE_STRING, 0, 'v'};
    struct keyspace *keyspace = hot->databases[0];
    struct object *object = hot_begin_load(hot, keyspace, order_of(hot, key), key, NULL);
    object = hot_end_load(hot, keyspace, object, true, bytes_of(VALUE, sizeof(VALUE)),
                          (struct hot_body){0});
    assert_non_null(object);
    return hot_set_expire(hot, keyspace, object, 1000);
}

static void counts_that_are_too_low_never_become_negative(void **state)
{
    struct hot *hot = *state;
    const struct keyspace *keyspace = hot->databases[0];
    struct buf rows = {0};
    restore_counts(hot, 1, 0); /* There are two keys. */
    hot_open_entry(hot, 1);
    struct object *one = load_expiring_key(hot, BYTES_LITERAL("one"));
    struct object *two = load_expiring_key(hot, BYTES_LITERAL("two"));
    assert_int_equal(keyspace->keys, 1);
    assert_int_equal(keyspace->expiring, 1);
    hot_delete_key(hot, hot->databases[0], one);
    hot_delete_key(hot, hot->databases[0], two);
    assert_int_equal(keyspace->keys, 0);
    assert_int_equal(keyspace->expiring, 0);
    hot_close_entry(hot, &rows);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&rows));
    assert_int_equal(keyspace->keys_applied, 0);
    buf_free(&rows);
}

static void rows_of_unknown_keyspaces_and_names_are_ignored(void **state)
{
    struct hot *hot = *state;
    struct buf rows = {0};
    uint8_t name[2 + ROW_KEY_META_MAX] = {ROW_KIND_META}; /* one byte too long */
    rows_append(&rows, ROW_PUT, bytes_of(name, sizeof(name)), BYTES_LITERAL("v"));
    append_key_row(hot, &rows, ROW_PUT_NEW, 999, KEY);
    hot_mirror_entry(hot, 1, buf_bytes(&rows), NULL, false);
    struct object *object;
    for (int i = 0; i < DATABASE_COUNT; i++)
        assert_int_equal(
            hot_find(hot, hot->databases[i], order_of(hot, KEY), KEY, HOT_HEAD, &object),
            HOT_MISSING);
    buf_free(&rows);
}

static void a_damaged_row_is_not_loaded(void **state)
{
    struct hot *hot = *state;
    struct keyspace *keyspace = hot->databases[0];
    static const uint8_t UNKNOWN_TYPE[] = {99, 0, 1}, NO_SET[] = {TYPE_SET, 0, 99, 99};
    const struct bytes damaged[] = {bytes_of(UNKNOWN_TYPE, sizeof(UNKNOWN_TYPE)),
                                    bytes_of(NO_SET, sizeof(NO_SET)), bytes_of(NULL, 0)};
    for (size_t i = 0; i < COUNT_OF(damaged); i++) {
        struct object *object = hot_begin_load(hot, keyspace, order_of(hot, KEY), KEY, NULL);
        assert_null(hot_end_load(hot, keyspace, object, true, damaged[i], (struct hot_body){0}));
        hot_cancel_load(hot, keyspace, object);
        assert_int_equal(keyspace->table.count, 0);
        assert_int_equal(head_row_earliest_expiry_ms(damaged[i]), 0);
    }
}

/* The pointer to a value in a value file contains the size of the value. */
static void a_victim_with_a_damaged_size_is_not_loaded(void **state)
{
    struct hot *hot = *state;
    struct keyspace *keyspace = hot->databases[0];
    static const uint8_t HEAD[] = {TYPE_STRING, 0, 'v', 'v', 'v', 'v', 'v', 'v', 'v', 'v'};
    const uint64_t sizes[] = {0, sizeof(HEAD) - 1, UINT32_MAX};
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        assert_null(hot_load_victim(hot, keyspace, order_of(hot, KEY), KEY,
                                    bytes_of(HEAD, sizeof(HEAD)), sizes[i]));
        assert_int_equal(keyspace->table.count, 0);
    }
}

/* The record of a lost entry is dropped with the entry. Later its row arrives damaged, or as the
 * deletion of a record that does not exist. */
static void records_that_were_never_applied_or_are_damaged_do_not_exist(void **state)
{
    struct hot *hot = *state;
    struct buf rows = {0};
    struct bytes data;
    struct row row;
    hot_open_entry(hot, 1);
    records_put(hot->records, 1, RECORD_USER, KEY, BYTES_LITERAL("data"));
    hot_close_entry(hot, &rows);
    assert_true(records_find(hot->records, RECORD_USER, KEY, &data));
    hot_drop_unapplied_changes(hot);
    assert_false(records_find(hot->records, RECORD_USER, KEY, &data));
    struct bytes rest = buf_bytes(&rows);
    assert_int_equal(rows_next(&rest, &row), ROWS_OK);
    for (size_t size = 0; size < 4; size++) {
        struct row cut = {.op = ROW_PUT, .key = row.key, .value = bytes_of(row.value.data, size)};
        assert_true(records_apply_row(hot->records, 1, &cut));
    }
    struct row deleted = {.op = ROW_DELETE, .key = row.key};
    assert_true(records_apply_row(hot->records, 1, &deleted));
    assert_false(records_find(hot->records, RECORD_USER, KEY, &data));
    assert_null(records_take_next_change(hot->records));
    buf_free(&rows);
}

/* ---- applying entries of another leader ---- */

static void entries_of_other_leaders_notify_watches(void **state)
{
    struct hot *hot = *state;
    struct list changed, deleted, other;
    bool is_changed = false, is_deleted = false, is_other = false;
    struct buf rows = {0};
    uint32_t ksid = hot->databases[0]->id;
    list_init(&changed);
    list_init(&deleted);
    list_init(&other);
    watch_add(hot->signals.watches, &changed, &is_changed, 0, KEY, false);
    watch_add(hot->signals.watches, &deleted, &is_deleted, 0, BYTES_LITERAL("gone"), false);
    watch_add(hot->signals.watches, &other, &is_other, 0, BYTES_LITERAL("other"), false);
    append_key_row(hot, &rows, ROW_PUT_NEW, ksid, KEY);
    append_key_row(hot, &rows, ROW_DELETE, ksid, BYTES_LITERAL("gone"));
    hot_mirror_entry(hot, 1, buf_bytes(&rows), NULL, false);
    assert_true(is_changed && is_deleted);
    assert_false(is_other);
    watch_remove_all(&changed);
    watch_remove_all(&deleted);
    watch_remove_all(&other);
    buf_free(&rows);
}

static void the_removal_of_an_expired_key_notifies_only_watches_from_before(void **state)
{
    struct hot *hot = *state;
    struct list before, after;
    bool is_before = false, is_after = false;
    list_init(&before);
    list_init(&after);
    hot_open_entry(hot, 1);
    struct object *object =
        hot_set_string(hot, hot->databases[0], order_of(hot, KEY), KEY, NULL, KEY, 1);
    watch_add(hot->signals.watches, &before, &is_before, 0, KEY, false);
    watch_add(hot->signals.watches, &after, &is_after, 0, KEY, true);
    hot_delete_expired_key(hot, hot->databases[0], object);
    assert_true(is_before);
    assert_false(is_after);
    watch_remove_all(&before);
    watch_remove_all(&after);
}

static void assert_sizes(const struct hot *hot, uint64_t memory, uint64_t data_size)
{
    assert_int_equal(hot_memory(hot), memory);
    assert_int_equal(hot_data_size(hot), data_size);
    hot_check_invariants(hot);
}

/* Each step uses a database for the first time (hot.used_keyspaces). */
static void the_sizes_include_a_database_from_its_first_use(void **state)
{
    struct hot *hot = *state;
    struct buf rows = {0};
    uint8_t counts[24] = {[16] = 200};
    hot_restore_key_counts(hot, hot->databases[1]->id, bytes_of(counts, sizeof(counts)));
    assert_sizes(hot, 0, 200);
    hot_open_entry(hot, 1);
    (void)hot_set_string(hot, hot->databases[2], order_of(hot, KEY), KEY, NULL, KEY, 0);
    hot_close_entry(hot, &rows);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&rows));
    uint64_t memory = hot_memory(hot), data_size = hot_data_size(hot);
    assert_true(memory > 0 && data_size > 200);
    hot_open_entry(hot, 2);
    hot_swap_databases(hot, 1, 3);
    hot_swap_databases(hot, 4, 2);
    (void)hot_flush_database(hot, 5);
    assert_sizes(hot, memory, data_size);
    buf_clear(&rows);
    hot_close_entry(hot, &rows);

    struct hot *follower = hot_new(3);
    hot_restore_key_counts(follower, follower->databases[1]->id, bytes_of(counts, sizeof(counts)));
    hot_mirror_entry(follower, 2, buf_bytes(&rows), NULL, true);
    assert_int_equal(follower->databases[3]->size, 200);
    assert_sizes(follower, 0, 200);
    hot_free(follower);
    buf_free(&rows);
}

static void the_ring_shrinks_after_a_large_transaction(void **state)
{
    struct hot *hot = *state;
    enum { KEYS = 40000 };
    struct buf rows = {0};
    uint64_t mask = hot->ring_mask;
    hot_open_entry(hot, 1);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        (void)hot_set_string(hot, hot->databases[0], order_of(hot, key), key, NULL, KEY, 0);
    }
    hot_close_entry(hot, &rows);
    assert_true(hot->ring_mask >= KEYS);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&rows));
    while (hot_has_applied_changes(hot))
        hot_release_applied_changes(hot);
    assert_int_equal(hot->ring_mask, mask);
    assert_int_equal(hot->databases[0]->keys, KEYS);
    hot_check_invariants(hot);
    buf_free(&rows);
}

/* Sets or deletes many keys in one entry, and applies it. */
static void change_many_keys(struct hot *hot, uint32_t keys, bool deletes)
{
    struct buf rows = {0};
    hot_open_entry(hot, hot->released + 1);
    for (uint32_t i = 0; i < keys; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        struct object *object;
        uint64_t order = order_of(hot, key);
        (void)hot_find(hot, hot->databases[0], order, key, HOT_HEAD, &object);
        if (deletes)
            hot_delete_key(hot, hot->databases[0], object);
        else
            (void)hot_set_string(hot, hot->databases[0], order, key, object, KEY, 0);
    }
    hot_close_entry(hot, &rows);
    hot_handle_own_applied_entry(hot, hot->released + 1, buf_bytes(&rows));
    buf_free(&rows);
}

static void the_changes_of_a_large_entry_leave_the_ring_in_slices(void **state)
{
    struct hot *hot = *state;
    enum { KEYS = 12000 };
    const uint32_t first = 0, last = KEYS - 1;
    struct bytes key = bytes_of(&last, sizeof(last));
    struct object *object;
    change_many_keys(hot, KEYS, false);
    change_many_keys(hot, KEYS, true);
    assert_true(hot_has_applied_changes(hot));
    assert_int_equal(hot_last_change_index(hot), 0); /* No reply waits for the applied entry. */
    assert_int_equal(hot_find(hot, hot->databases[0], order_of(hot, key), key, HOT_HEAD, &object),
                     HOT_MISSING);
    /* A key that exists again stays when its old tombstone is released. */
    hot_open_entry(hot, 3);
    (void)hot_set_string(hot, hot->databases[0], order_of(hot, key), key, object, KEY, 0);
    int slices = 0;
    for (; hot_has_applied_changes(hot); slices++)
        hot_release_applied_changes(hot);
    assert_in_range(slices, 2, 5);
    hot_check_invariants(hot);
    assert_int_equal(hot->databases[0]->table.count, 1);
    key = bytes_of(&first, sizeof(first));
    assert_int_equal(hot_find(hot, hot->databases[0], order_of(hot, key), key, HOT_HEAD, &object),
                     HOT_MISSING);
    assert_null(object);
}

static void very_many_changes_are_dropped_with_all_other_objects(void **state)
{
    struct hot *hot = *state;
    enum { KEYS = 60000 };
    struct object *object;
    change_many_keys(hot, 10, false);
    hot_open_entry(hot, 2);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        (void)hot_find(hot, hot->databases[0], order_of(hot, key), key, HOT_HEAD, &object);
        (void)hot_set_string(hot, hot->databases[0], order_of(hot, key), key, object, KEY, 0);
    }
    hot_drop_unapplied_changes(hot);
    assert_int_equal(hot->databases[0]->table.count, 0);
    assert_int_equal(hot->databases[0]->keys, 10);
    hot_check_invariants(hot);
    const uint32_t numbers[] = {9, 10};
    const enum hot_found expected[] = {HOT_COLD, HOT_MISSING};
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        struct bytes key = bytes_of(&numbers[i], sizeof(numbers[i]));
        assert_int_equal(
            hot_find(hot, hot->databases[0], order_of(hot, key), key, HOT_HEAD, &object),
            expected[i]);
    }
}

static void half_of_the_object_ids_ask_for_another_term(void **state)
{
    struct hot *hot = *state;
    hot->last_object_id += (UINT64_C(1) << 39) - 2;
    assert_false(hot_needs_new_term(hot));
    hot->last_object_id++;
    assert_true(hot_needs_new_term(hot));
    hot_set_term(hot, 2);
    assert_false(hot_needs_new_term(hot));
}

/* ---- memory ---- */

static void the_pins_of_an_object_are_limited(void **state)
{
    struct hot *hot = *state;
    struct keyspace *keyspace = hot->databases[0];
    uint64_t order = order_of(hot, KEY);
    hot_open_entry(hot, 1);
    struct object *object = hot_set_string(hot, keyspace, order, KEY, NULL, KEY, 0);
    for (int i = 0; i < OBJECT_PINS_MAX; i++)
        assert_true(hot_pin_object(object));
    assert_false(hot_pin_object(object));
    hot_unpin_object(keyspace, order, KEY);
    assert_true(hot_pin_object(object));
    for (int i = 0; i < 20; i++) /* Unpinning an object more often than it was pinned is legal. */
        hot_unpin_object(keyspace, order, KEY);
    hot_unpin_object(keyspace, order_of(hot, BYTES_LITERAL("other")), BYTES_LITERAL("other"));
    assert_int_equal(object->pins, 0);
}

static void large_values_are_left_to_a_helper_thread(void **state)
{
    struct hot *hot = *state;
    struct keyspace *keyspace = hot->databases[0];
    uint64_t order = order_of(hot, KEY);
    uint8_t *bytes = mem_zero(HOT_GARBAGE_SIZE);
    hot_open_entry(hot, 1);
    struct object *object =
        hot_set_string(hot, keyspace, order, KEY, NULL, bytes_of(bytes, HOT_GARBAGE_SIZE), 0);
    uint64_t large = keyspace->memory;
    object = hot_set_string(hot, keyspace, order, KEY, object, KEY, 0);
    assert_int_equal(hot->garbage.raws.size, sizeof(struct string_raw *));
    assert_true(keyspace->memory < large / 100); /* The freed object does not count any more. */
    hot_delete_key(hot, keyspace, object);

    struct edit edit;
    struct bytes set = BYTES_LITERAL("set");
    hot_edit_begin(hot, keyspace, order_of(hot, set), set, NULL, TYPE_SET, &edit);
    for (uint32_t i = 0; i < 5000; i++)
        assert_true(set_add(&edit, bytes_of(&i, sizeof(i))));
    object = hot_edit_end(hot, keyspace, order_of(hot, set), set, NULL, &edit, true);
    assert_int_equal(hot->garbage.values.size, 0);
    hot_delete_key(hot, keyspace, object);
    assert_int_equal(hot->garbage.values.size, sizeof(struct value *));
    garbage_free(&hot->garbage);
    hot_check_invariants(hot);
    mem_free(bytes);
}

static void a_replaced_filter_is_left_to_a_helper_thread(void **state)
{
    struct hot *hot = *state;
    struct key_filter *filter = &hot->databases[0]->filter;
    enum { KEYS = 100000 };
    static const uint8_t ROW_KEY[] = {ROW_KIND_KEY};
    struct row row = {.op = ROW_PUT_NEW, .key = bytes_of(ROW_KEY, sizeof(ROW_KEY))};
    struct buf from = {0};
    for (uint64_t i = 0; i < KEYS; i++)
        key_filter_apply_row(filter, &row, i * 0x9e3779b97f4a7c15);
    assert_false(key_filter_needs_scan(filter));
    row.op = ROW_DELETE;
    for (uint64_t i = 0; i < KEYS; i++)
        key_filter_apply_row(filter, &row, i * 0x9e3779b97f4a7c15);
    /* The filter is now far too large, so it must be built again. */
    assert_true(key_filter_needs_scan(filter));
    uint64_t large = key_filter_memory(filter);
    key_filter_begin_scan_slice(filter, hot->databases[0]->id, 0, &from);
    hot_end_filter_scan_slice(hot, hot->databases[0], bytes_of(NULL, 0), bytes_of(NULL, 0));
    assert_true(key_filter_memory(filter) < large / 10);
    assert_non_null(hot->garbage.keyspaces);
    assert_int_equal(key_filter_memory(&hot->garbage.keyspaces->filter), large);
    buf_free(&from);
}

static void null_is_legal_to_free(void **state)
{
    (void)state;
    hot_free(NULL);
    records_free(NULL);
    waiters_free(NULL);
    watch_table_free(NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_map_or_counts_of_a_wrong_size_change_nothing),
        TEST(no_database_gets_the_keyspace_of_the_tokens),
        cmocka_unit_test(impossible_counts_are_refused_and_hide_no_keys),
        TEST(counts_that_are_too_low_never_become_negative),
        TEST(rows_of_unknown_keyspaces_and_names_are_ignored),
        TEST(a_damaged_row_is_not_loaded),
        TEST(a_victim_with_a_damaged_size_is_not_loaded),
        TEST(records_that_were_never_applied_or_are_damaged_do_not_exist),
        TEST(entries_of_other_leaders_notify_watches),
        TEST(the_removal_of_an_expired_key_notifies_only_watches_from_before),
        TEST(the_sizes_include_a_database_from_its_first_use),
        TEST(the_ring_shrinks_after_a_large_transaction),
        TEST(the_changes_of_a_large_entry_leave_the_ring_in_slices),
        TEST(very_many_changes_are_dropped_with_all_other_objects),
        TEST(half_of_the_object_ids_ask_for_another_term),
        TEST(the_pins_of_an_object_are_limited),
        TEST(large_values_are_left_to_a_helper_thread),
        TEST(a_replaced_filter_is_left_to_a_helper_thread),
        cmocka_unit_test(null_is_legal_to_free),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
