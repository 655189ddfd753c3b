/* Tests for the limits of the object cache, and for rows that no leader writes. Such rows come from
 * a damaged disk or from a faulty node, and must change nothing (L11). */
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
#include "data/keyspace/cache.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/waiters.h"
#include "data/keyspace/watch.h"
#include "data/set/set.h"

#define KEY BYTES_LITERAL("key")

static int setup(void **state)
{
    struct object_cache *cache = cache_new(3);
    cache_set_term(cache, 1);
    *state = cache;
    return 0;
}

static int teardown(void **state)
{
    cache_free(*state);
    return 0;
}

static uint64_t order_of(const struct object_cache *cache, struct bytes key)
{
    return cache_order_of_key(cache, key);
}

/* Appends a K row of the keyspace. */
static void append_key_row(const struct object_cache *cache, struct buf *rows, enum row_op op,
                           uint32_t ksid, struct bytes key)
{
    static const uint8_t VALUE[] = {TYPE_STRING, 0, 'v'};
    struct buf row_key = {0};
    uint64_t order = order_of(cache, key);
    row_key_append_key(&row_key, ksid, (uint16_t)(order >> 48), order & ROW_KEY_HASH_MAX, key);
    rows_append(rows, op, buf_bytes(&row_key),
                op == ROW_DELETE ? (struct bytes){0} : bytes_of(VALUE, sizeof(VALUE)));
    buf_free(&row_key);
}

/* ---- invalid rows, which no leader writes ---- */

static void a_map_or_counts_of_a_wrong_size_change_nothing(void **state)
{
    struct object_cache *cache = *state;
    uint32_t id = cache_keyspace(cache, 0)->id;
    cache_restore_keyspace_ids(cache, BYTES_LITERAL("abc"));
    cache_restore_key_counts(cache, id, BYTES_LITERAL("abc"));
    assert_int_equal(cache_keyspace(cache, 0)->id, id);
    assert_int_equal(cache_keyspace(cache, 0)->keys, 0);
    uint8_t counts[24] = {5};
    /* No database has this id. */
    cache_restore_key_counts(cache, 99999, bytes_of(counts, sizeof(counts)));
    for (int i = 0; i < DATABASE_MAX; i++)
        assert_int_equal(cache_keyspace(cache, i)->keys, 0);
}

static void no_database_gets_the_keyspace_of_the_tokens(void **state)
{
    struct object_cache *cache = *state;
    uint8_t map[] = {100, 0, 0, 0, /* 0: */ 0, 0, 0, 0, 0, 0, /* 1: */ 1, 0, 21, 0, 0, 0};
    cache_restore_keyspace_ids(cache, bytes_of(map, sizeof(map)));
    assert_int_equal(cache_keyspace(cache, 0)->id, 1);
    assert_int_equal(cache_keyspace(cache, 1)->id, 2);
    map[6] = 20;
    cache_restore_keyspace_ids(cache, bytes_of(map, sizeof(map)));
    assert_int_equal(cache_keyspace(cache, 0)->id, 20);
    assert_int_equal(cache_keyspace(cache, KEYSPACE_TOKENS)->id, KEYSPACE_TOKENS_ID);
}

static void restore_counts(struct object_cache *cache, int64_t keys, int64_t expiring)
{
    uint8_t counts[24] = {0};
    put_le64(counts, (uint64_t)keys);
    put_le64(counts + 8, (uint64_t)expiring);
    cache_restore_key_counts(cache, cache_keyspace(cache, 0)->id, bytes_of(counts, sizeof(counts)));
}

/* The database may have keys, although their number is unknown. */
static void impossible_counts_are_refused_and_hide_no_keys(void **state)
{
    static const int64_t COUNTS[][2] = {{-1, 0}, {-1, -1}, {1, -1}, {1, 2}, {INT64_MAX, 0}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(COUNTS); i++) {
        struct object_cache *cache = cache_new(3);
        const struct keyspace *keyspace = cache_keyspace(cache, 0);
        struct object *object;
        restore_counts(cache, COUNTS[i][0], COUNTS[i][1]);
        assert_int_equal(keyspace->keys, 0);
        assert_int_equal(keyspace->expiring, 0);
        assert_int_equal(cache_find(cache, cache_keyspace(cache, 0), order_of(cache, KEY), KEY,
                                    CACHE_HEAD, &object),
                         CACHE_COLD);
        cache_free(cache);
    }
}

/* Loads a key from its K row, and gives it an expiry. */
static struct object *load_expiring_key(struct object_cache *cache, struct bytes key)
{
    static const uint8_t VALUE[] = {TYPE_STRING, 0, 'v'};
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    struct object *object = cache_begin_load(cache, keyspace, order_of(cache, key), key, NULL);
    object = cache_end_load(cache, keyspace, object, true, bytes_of(VALUE, sizeof(VALUE)),
                            (struct cache_body){0});
    assert_non_null(object);
    return cache_set_expire(cache, keyspace, object, 1000);
}

static void counts_that_are_too_low_never_become_negative(void **state)
{
    struct object_cache *cache = *state;
    const struct keyspace *keyspace = cache_keyspace(cache, 0);
    struct buf rows = {0};
    restore_counts(cache, 1, 0); /* There are two keys. */
    cache_open_entry(cache, 1);
    struct object *one = load_expiring_key(cache, BYTES_LITERAL("one"));
    struct object *two = load_expiring_key(cache, BYTES_LITERAL("two"));
    assert_int_equal(keyspace->keys, 1);
    assert_int_equal(keyspace->expiring, 1);
    cache_delete_key(cache, cache_keyspace(cache, 0), one);
    cache_delete_key(cache, cache_keyspace(cache, 0), two);
    assert_int_equal(keyspace->keys, 0);
    assert_int_equal(keyspace->expiring, 0);
    cache_close_entry(cache, &rows);
    cache_handle_own_applied_entry(cache, 1, buf_bytes(&rows));
    assert_int_equal(keyspace->keys_applied, 0);
    buf_free(&rows);
}

static void rows_of_unknown_keyspaces_and_names_are_ignored(void **state)
{
    struct object_cache *cache = *state;
    struct buf rows = {0};
    uint8_t name[2 + ROW_KEY_META_MAX] = {ROW_KIND_META}; /* one byte too long */
    rows_append(&rows, ROW_PUT, bytes_of(name, sizeof(name)), BYTES_LITERAL("v"));
    append_key_row(cache, &rows, ROW_PUT_NEW, 99999, KEY);
    cache_mirror_entry(cache, 1, buf_bytes(&rows), NULL, false);
    struct object *object;
    for (int i = 0; i < DATABASE_MAX; i++)
        assert_int_equal(cache_find(cache, cache_keyspace(cache, i), order_of(cache, KEY), KEY,
                                    CACHE_HEAD, &object),
                         CACHE_MISSING);
    buf_free(&rows);
}

static void a_damaged_row_is_not_loaded(void **state)
{
    struct object_cache *cache = *state;
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    static const uint8_t UNKNOWN_TYPE[] = {99, 0, 1}, NO_SET[] = {TYPE_SET, 0, 99, 99};
    const struct bytes damaged[] = {bytes_of(UNKNOWN_TYPE, sizeof(UNKNOWN_TYPE)),
                                    bytes_of(NO_SET, sizeof(NO_SET)), bytes_of(NULL, 0)};
    for (size_t i = 0; i < COUNT_OF(damaged); i++) {
        struct object *object = cache_begin_load(cache, keyspace, order_of(cache, KEY), KEY, NULL);
        assert_null(
            cache_end_load(cache, keyspace, object, true, damaged[i], (struct cache_body){0}));
        cache_cancel_load(cache, keyspace, object);
        assert_int_equal(keyspace->table.count, 0);
        assert_int_equal(head_row_earliest_expiry_ms(damaged[i]), 0);
    }
}

/* The pointer to a value in a blob file contains the size of the value. */
static void a_victim_with_a_damaged_size_is_not_loaded(void **state)
{
    struct object_cache *cache = *state;
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    static const uint8_t HEAD[] = {TYPE_STRING, 0, 'v', 'v', 'v', 'v', 'v', 'v', 'v', 'v'};
    const uint64_t sizes[] = {0, sizeof(HEAD) - 1, UINT32_MAX};
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        assert_null(cache_load_victim(cache, keyspace, order_of(cache, KEY), KEY,
                                      bytes_of(HEAD, sizeof(HEAD)), sizes[i]));
        assert_int_equal(keyspace->table.count, 0);
    }
}

/* A catalog entry is dropped with its lost log entry. Later its row arrives damaged, or as
 * the deletion of a catalog entry that does not exist. */
static void catalog_entries_that_were_never_applied_or_are_damaged_do_not_exist(void **state)
{
    struct object_cache *cache = *state;
    struct buf rows = {0};
    struct bytes data;
    struct row row;
    cache_open_entry(cache, 1);
    catalog_put(cache->catalog, 1, CATALOG_USER, KEY, BYTES_LITERAL("data"));
    cache_close_entry(cache, &rows);
    assert_true(catalog_find(cache->catalog, CATALOG_USER, KEY, &data));
    cache_drop_unapplied_changes(cache);
    assert_false(catalog_find(cache->catalog, CATALOG_USER, KEY, &data));
    struct bytes rest = buf_bytes(&rows);
    assert_int_equal(rows_next(&rest, &row), ROWS_OK);
    for (size_t size = 0; size < 4; size++) {
        struct row cut = {.op = ROW_PUT, .key = row.key, .value = bytes_of(row.value.data, size)};
        assert_true(catalog_apply_row(cache->catalog, 1, &cut));
    }
    struct row deleted = {.op = ROW_DELETE, .key = row.key};
    assert_true(catalog_apply_row(cache->catalog, 1, &deleted));
    assert_false(catalog_find(cache->catalog, CATALOG_USER, KEY, &data));
    assert_null(catalog_take_next_change(cache->catalog));
    buf_free(&rows);
}

/* ---- applying entries of another leader ---- */

static void entries_of_other_leaders_notify_watches(void **state)
{
    struct object_cache *cache = *state;
    struct list changed, deleted, other;
    bool is_changed = false, is_deleted = false, is_other = false;
    struct buf rows = {0};
    uint32_t ksid = cache_keyspace(cache, 0)->id;
    list_init(&changed);
    list_init(&deleted);
    list_init(&other);
    watch_add(cache->signals.watches, &changed, &is_changed, 0, KEY, false);
    watch_add(cache->signals.watches, &deleted, &is_deleted, 0, BYTES_LITERAL("gone"), false);
    watch_add(cache->signals.watches, &other, &is_other, 0, BYTES_LITERAL("other"), false);
    append_key_row(cache, &rows, ROW_PUT_NEW, ksid, KEY);
    append_key_row(cache, &rows, ROW_DELETE, ksid, BYTES_LITERAL("gone"));
    cache_mirror_entry(cache, 1, buf_bytes(&rows), NULL, false);
    assert_true(is_changed && is_deleted);
    assert_false(is_other);
    watch_remove_all(&changed);
    watch_remove_all(&deleted);
    watch_remove_all(&other);
    buf_free(&rows);
}

static void the_removal_of_an_expired_key_notifies_only_watches_from_before(void **state)
{
    struct object_cache *cache = *state;
    struct list before, after;
    bool is_before = false, is_after = false;
    list_init(&before);
    list_init(&after);
    cache_open_entry(cache, 1);
    struct object *object =
        cache_set_string(cache, cache_keyspace(cache, 0), order_of(cache, KEY), KEY, NULL, KEY, 1);
    watch_add(cache->signals.watches, &before, &is_before, 0, KEY, false);
    watch_add(cache->signals.watches, &after, &is_after, 0, KEY, true);
    cache_delete_expired_key(cache, cache_keyspace(cache, 0), object);
    assert_true(is_before);
    assert_false(is_after);
    watch_remove_all(&before);
    watch_remove_all(&after);
}

static void assert_sizes(const struct object_cache *cache, uint64_t memory, uint64_t data_size)
{
    assert_int_equal(cache_memory(cache), memory);
    assert_int_equal(cache_data_size(cache), data_size);
    cache_check_invariants(cache);
}

/* Each step uses a database for the first time (cache.used_keyspaces). */
static void the_sizes_include_a_database_from_its_first_use(void **state)
{
    struct object_cache *cache = *state;
    struct buf rows = {0};
    uint8_t counts[24] = {[16] = 200};
    cache_restore_key_counts(cache, cache_keyspace(cache, 1)->id, bytes_of(counts, sizeof(counts)));
    assert_sizes(cache, 0, 200);
    cache_open_entry(cache, 1);
    (void)cache_set_string(cache, cache_keyspace(cache, 2), order_of(cache, KEY), KEY, NULL, KEY,
                           0);
    cache_close_entry(cache, &rows);
    cache_handle_own_applied_entry(cache, 1, buf_bytes(&rows));
    uint64_t memory = cache_memory(cache), data_size = cache_data_size(cache);
    assert_true(memory > 0 && data_size > 200);
    cache_open_entry(cache, 2);
    cache_swap_databases(cache, 1, 3);
    cache_swap_databases(cache, 4, 2);
    (void)cache_flush_database(cache, 5);
    assert_sizes(cache, memory, data_size);
    buf_clear(&rows);
    cache_close_entry(cache, &rows);

    struct object_cache *follower = cache_new(3);
    cache_restore_key_counts(follower, cache_keyspace(follower, 1)->id,
                             bytes_of(counts, sizeof(counts)));
    cache_mirror_entry(follower, 2, buf_bytes(&rows), NULL, true);
    assert_int_equal(cache_keyspace(follower, 3)->size, 200);
    assert_sizes(follower, 0, 200);
    cache_free(follower);
    buf_free(&rows);
}

static void the_ring_shrinks_after_a_large_transaction(void **state)
{
    struct object_cache *cache = *state;
    enum { KEYS = 40000 };
    struct buf rows = {0};
    uint64_t mask = cache->ring_mask;
    cache_open_entry(cache, 1);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        (void)cache_set_string(cache, cache_keyspace(cache, 0), order_of(cache, key), key, NULL,
                               KEY, 0);
    }
    cache_close_entry(cache, &rows);
    assert_true(cache->ring_mask >= KEYS);
    cache_handle_own_applied_entry(cache, 1, buf_bytes(&rows));
    while (cache_has_applied_changes(cache))
        cache_release_applied_changes(cache);
    assert_int_equal(cache->ring_mask, mask);
    assert_int_equal(cache_keyspace(cache, 0)->keys, KEYS);
    cache_check_invariants(cache);
    buf_free(&rows);
}

/* Sets or deletes many keys in one entry, and applies it. */
static void change_many_keys(struct object_cache *cache, uint32_t keys, bool deletes)
{
    struct buf rows = {0};
    cache_open_entry(cache, cache->released + 1);
    for (uint32_t i = 0; i < keys; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        struct object *object;
        uint64_t order = order_of(cache, key);
        (void)cache_find(cache, cache_keyspace(cache, 0), order, key, CACHE_HEAD, &object);
        if (deletes)
            cache_delete_key(cache, cache_keyspace(cache, 0), object);
        else
            (void)cache_set_string(cache, cache_keyspace(cache, 0), order, key, object, KEY, 0);
    }
    cache_close_entry(cache, &rows);
    cache_handle_own_applied_entry(cache, cache->released + 1, buf_bytes(&rows));
    buf_free(&rows);
}

static void the_changes_of_a_large_entry_leave_the_ring_in_slices(void **state)
{
    struct object_cache *cache = *state;
    enum { KEYS = 12000 };
    const uint32_t first = 0, last = KEYS - 1;
    struct bytes key = bytes_of(&last, sizeof(last));
    struct object *object;
    change_many_keys(cache, KEYS, false);
    change_many_keys(cache, KEYS, true);
    assert_true(cache_has_applied_changes(cache));
    assert_int_equal(cache_last_change_index(cache), 0); /* No reply waits for the applied entry. */
    assert_int_equal(
        cache_find(cache, cache_keyspace(cache, 0), order_of(cache, key), key, CACHE_HEAD, &object),
        CACHE_MISSING);
    /* A key that exists again stays when its old tombstone is released. */
    cache_open_entry(cache, 3);
    (void)cache_set_string(cache, cache_keyspace(cache, 0), order_of(cache, key), key, object, KEY,
                           0);
    int slices = 0;
    for (; cache_has_applied_changes(cache); slices++)
        cache_release_applied_changes(cache);
    assert_in_range(slices, 2, 5);
    cache_check_invariants(cache);
    assert_int_equal(cache_keyspace(cache, 0)->table.count, 1);
    key = bytes_of(&first, sizeof(first));
    assert_int_equal(
        cache_find(cache, cache_keyspace(cache, 0), order_of(cache, key), key, CACHE_HEAD, &object),
        CACHE_MISSING);
    assert_null(object);
}

static void very_many_changes_are_dropped_with_all_other_objects(void **state)
{
    struct object_cache *cache = *state;
    enum { KEYS = 60000 };
    struct object *object;
    change_many_keys(cache, 10, false);
    cache_open_entry(cache, 2);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct bytes key = bytes_of(&i, sizeof(i));
        (void)cache_find(cache, cache_keyspace(cache, 0), order_of(cache, key), key, CACHE_HEAD,
                         &object);
        (void)cache_set_string(cache, cache_keyspace(cache, 0), order_of(cache, key), key, object,
                               KEY, 0);
    }
    cache_drop_unapplied_changes(cache);
    assert_int_equal(cache_keyspace(cache, 0)->table.count, 0);
    assert_int_equal(cache_keyspace(cache, 0)->keys, 10);
    cache_check_invariants(cache);
    const uint32_t numbers[] = {9, 10};
    const enum cache_found expected[] = {CACHE_COLD, CACHE_MISSING};
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        struct bytes key = bytes_of(&numbers[i], sizeof(numbers[i]));
        assert_int_equal(cache_find(cache, cache_keyspace(cache, 0), order_of(cache, key), key,
                                    CACHE_HEAD, &object),
                         expected[i]);
    }
}

static void half_of_the_object_ids_ask_for_another_term(void **state)
{
    struct object_cache *cache = *state;
    cache->last_object_id += (UINT64_C(1) << 39) - 2;
    assert_false(cache_needs_new_term(cache));
    cache->last_object_id++;
    assert_true(cache_needs_new_term(cache));
    cache_set_term(cache, 2);
    assert_false(cache_needs_new_term(cache));
}

/* ---- memory ---- */

static void the_pins_of_an_object_are_limited(void **state)
{
    struct object_cache *cache = *state;
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    uint64_t order = order_of(cache, KEY);
    cache_open_entry(cache, 1);
    struct object *object = cache_set_string(cache, keyspace, order, KEY, NULL, KEY, 0);
    for (int i = 0; i < OBJECT_PINS_MAX; i++)
        assert_true(cache_pin_object(object));
    assert_false(cache_pin_object(object));
    cache_unpin_object(keyspace, order, KEY);
    assert_true(cache_pin_object(object));
    for (int i = 0; i < 20; i++) /* Unpinning an object more often than it was pinned is legal. */
        cache_unpin_object(keyspace, order, KEY);
    cache_unpin_object(keyspace, order_of(cache, BYTES_LITERAL("other")), BYTES_LITERAL("other"));
    assert_int_equal(object->pins, 0);
}

static void large_values_are_left_to_a_helper_thread(void **state)
{
    struct object_cache *cache = *state;
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    uint64_t order = order_of(cache, KEY);
    uint8_t *bytes = mem_zero(CACHE_GARBAGE_SIZE);
    cache_open_entry(cache, 1);
    struct object *object =
        cache_set_string(cache, keyspace, order, KEY, NULL, bytes_of(bytes, CACHE_GARBAGE_SIZE), 0);
    uint64_t large = keyspace->memory;
    object = cache_set_string(cache, keyspace, order, KEY, object, KEY, 0);
    assert_int_equal(cache->garbage.raws.size, sizeof(struct string_raw *));
    assert_true(keyspace->memory < large / 100); /* The freed object does not count any more. */
    cache_delete_key(cache, keyspace, object);

    struct edit edit;
    struct bytes set = BYTES_LITERAL("set");
    cache_edit_begin(cache, keyspace, order_of(cache, set), set, NULL, TYPE_SET, &edit);
    for (uint32_t i = 0; i < 5000; i++)
        assert_true(set_add(&edit, bytes_of(&i, sizeof(i))));
    object = cache_edit_end(cache, keyspace, order_of(cache, set), set, NULL, &edit, true);
    assert_int_equal(cache->garbage.values.size, 0);
    cache_delete_key(cache, keyspace, object);
    assert_int_equal(cache->garbage.values.size, sizeof(struct value *));
    garbage_free(&cache->garbage);
    cache_check_invariants(cache);
    mem_free(bytes);
}

static void a_replaced_filter_is_left_to_a_helper_thread(void **state)
{
    struct object_cache *cache = *state;
    struct key_filter *filter = &cache_keyspace(cache, 0)->filter;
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
    key_filter_begin_scan_slice(filter, cache_keyspace(cache, 0)->id, 0, &from);
    cache_end_filter_scan_slice(cache, cache_keyspace(cache, 0), bytes_of(NULL, 0),
                                bytes_of(NULL, 0));
    assert_true(key_filter_memory(filter) < large / 10);
    assert_non_null(cache->garbage.keyspaces);
    assert_int_equal(key_filter_memory(&cache->garbage.keyspaces->filter), large);
    buf_free(&from);
}

static void null_is_legal_to_free(void **state)
{
    (void)state;
    cache_free(NULL);
    catalog_free(NULL);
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
        TEST(catalog_entries_that_were_never_applied_or_are_damaged_do_not_exist),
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
