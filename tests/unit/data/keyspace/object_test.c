/* Tests for the layouts of an object (data/keyspace/object.h), at the limits of its short
 * fields. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "data/keyspace/cache.h"

static const size_t KEY_SIZES[] = {0,   16,  39, 40, 41, OBJECT_LONG_SIZES - 1, OBJECT_LONG_SIZES,
                                   128, 1000};
static const size_t VALUE_SIZES[] = {0,
                                     1,
                                     23,
                                     24,
                                     25,
                                     OBJECT_SHORT_TAIL_MAX,
                                     OBJECT_SHORT_TAIL_MAX + 1,
                                     400,
                                     500,
                                     1000,
                                     STRING_EMBEDDED_MAX,
                                     STRING_EMBEDDED_MAX + 1};

struct fixture {
    struct object_cache *cache;
    uint8_t text[3000];
};

static int setup(void **state)
{
    struct fixture *f = mem_alloc(sizeof(*f));
    f->cache = cache_new(3);
    cache_set_term(f->cache, 1);
    for (size_t i = 0; i < sizeof(f->text); i++)
        f->text[i] = (uint8_t)('a' + i * 7 % 23);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    cache_free(f->cache);
    mem_free(f);
    return 0;
}

static struct object *set(struct object_cache *cache, struct bytes key, struct bytes value,
                          int64_t expire_ms)
{
    struct object *object;
    uint64_t order = cache_order_of_key(cache, key);
    (void)cache_find(cache, cache_keyspace(cache, 0), order, key, CACHE_VALUE, &object);
    return cache_set_string(cache, cache_keyspace(cache, 0), order, key, object, value, expire_ms);
}

static void expect(const struct object_cache *cache, const struct object *object, struct bytes key,
                   struct bytes value, int64_t expire_ms)
{
    char scratch[STRING_INT_TEXT_MAX];
    assert_true(bytes_equal(object_key(object), key));
    assert_true(bytes_equal(string_value(object, scratch), value));
    assert_int_equal(object_expire_ms(object), expire_ms);
    cache_check_invariants(cache);
}

static void change_layouts(struct fixture *f, struct bytes key, size_t from_size, size_t to_size)
{
    struct object_cache *cache = f->cache;
    struct bytes from = bytes_of(f->text + 1, from_size), to = bytes_of(f->text + 2, to_size);
    struct object *object = set(cache, key, from, 0);
    expect(cache, object, key, from, 0);
    expect(cache, cache_set_expire(cache, cache_keyspace(cache, 0), object, 77), key, from, 77);
    object = set(cache, key, to, 88);
    expect(cache, object, key, to, 88);
    object = cache_write_string(cache, cache_keyspace(cache, 0), object, to_size,
                                bytes_of(to.data + to_size, 1));
    to.size++;
    expect(cache, object, key, to, 88);
    expect(cache, cache_set_expire(cache, cache_keyspace(cache, 0), object, 0), key, to, 0);
}

static void key_value_and_expiry_survive_each_change_of_the_layout(void **state)
{
    struct fixture *f = *state;
    cache_open_entry(f->cache, 1);
    for (size_t key = 0; key < COUNT_OF(KEY_SIZES); key++) {
        for (size_t i = 0; i < COUNT_OF(VALUE_SIZES) * COUNT_OF(VALUE_SIZES); i++)
            change_layouts(f, bytes_of(f->text, KEY_SIZES[key]),
                           VALUE_SIZES[i / COUNT_OF(VALUE_SIZES)],
                           VALUE_SIZES[i % COUNT_OF(VALUE_SIZES)]);
    }
}

static void a_value_just_below_a_size_class_needs_no_larger_one(void **state)
{
    struct fixture *f = *state;
    cache_open_entry(f->cache, 1);
    struct object *object = set(f->cache, bytes_of(f->text, 16), bytes_of(f->text, 1000), 0);
    assert_true(cache_object_memory(object) <= 1024 + 48);
}

static void a_small_object_wastes_less_than_eight_bytes(void **state)
{
    struct fixture *f = *state;
    cache_open_entry(f->cache, 1);
    for (size_t size = 0; 32 + size <= POOLED_SIZE_MAX; size++) {
        f->text[0] = (uint8_t)size;
        struct object *object =
            set(f->cache, bytes_of(f->text, 16), bytes_of(f->text + 1, size), 0);
        assert_in_range(cache_object_memory(object), 32 + size, 32 + size + 7);
    }
}

static struct bytes numbered_key(const uint32_t *number)
{
    return bytes_of(number, sizeof(*number));
}

static struct object *find(struct object_cache *cache, struct bytes key)
{
    return table_find(&cache_keyspace(cache, 0)->table, cache_order_of_key(cache, key), key);
}

/* Each key has a value of another beginning, and all have the same size. */
static void add_applied_keys(struct fixture *f, uint32_t count)
{
    struct buf rows = {0};
    cache_open_entry(f->cache, 1);
    for (uint32_t i = 0; i < count; i++)
        (void)set(f->cache, numbered_key(&i), bytes_of(f->text + i % 23, 34), 0);
    cache_close_entry(f->cache, &rows);
    cache_handle_own_applied_entry(f->cache, 1, bytes_of(NULL, 0));
    while (cache_has_applied_changes(f->cache))
        cache_release_applied_changes(f->cache);
    buf_free(&rows);
}

static void defragmentation_frees_the_blocks_between_small_objects(void **state)
{
    enum { KEYS = 20000, KEPT_SHARE = 10, BLOCK = 4096 };
    struct fixture *f = *state;
    struct object_cache *cache = f->cache;
    struct keyspace *keyspace = cache_keyspace(cache, 0);
    add_applied_keys(f, KEYS);
    assert_true(cache_unused_pool_memory(cache) < keyspace->memory / 50 + BLOCK);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct bytes key = numbered_key(&i);
        if (i % KEPT_SHARE != 0)
            assert_true(cache_drop_key(cache, keyspace, cache_order_of_key(cache, key), key));
    }
    assert_true(cache_unused_pool_memory(cache) > 8 * keyspace->memory);
    for (uint64_t cursor = 0; cache_defragment(cache, keyspace, &cursor, 100);)
        continue;
    assert_true(cache_unused_pool_memory(cache) < keyspace->memory / 7 + BLOCK);
    char scratch[STRING_INT_TEXT_MAX];
    for (uint32_t i = 0; i < KEYS; i += KEPT_SHARE)
        assert_true(bytes_equal(string_value(find(cache, numbered_key(&i)), scratch),
                                bytes_of(f->text + i % 23, 34)));
    cache_check_invariants(cache);
    assert_int_equal(cache_page_out_all(cache), KEYS / KEPT_SHARE);
    assert_int_equal(cache_unused_pool_memory(cache), 0);
}

static void the_last_use_survives_the_ring_also_when_positions_exceed_32_bits(void **state)
{
    struct fixture *f = *state;
    struct object_cache *cache = f->cache;
    struct bytes key = BYTES_LITERAL("key"), value = BYTES_LITERAL("value");
    struct buf rows = {0};
    struct object *object = NULL;
    cache->head = cache->open_from = cache->tail = UINT32_MAX - 1;
    for (uint64_t index = 1; index <= 4; index++) {
        cache_open_entry(cache, index);
        object = set(cache, key, value, 0);
        if (index == 1)
            cache_set_access(cache, object, 12345);
        cache_close_entry(cache, &rows);
        assert_int_equal(cache_object_change_index(cache, cache_keyspace(cache, 0), object), index);
    }
    for (uint64_t index = 1; index <= 4; index++) {
        assert_true(object->is_unapplied);
        cache_handle_own_applied_entry(cache, index, bytes_of(NULL, 0));
        assert_int_equal(cache_access(cache, object), 12345);
    }
    assert_false(object->is_unapplied);
    buf_free(&rows);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(key_value_and_expiry_survive_each_change_of_the_layout),
        TEST(a_value_just_below_a_size_class_needs_no_larger_one),
        TEST(a_small_object_wastes_less_than_eight_bytes),
        TEST(defragmentation_frees_the_blocks_between_small_objects),
        TEST(the_last_use_survives_the_ring_also_when_positions_exceed_32_bits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
