/* Tests for the records of how recently and how often keys are used. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "data/keyspace/use.h"

enum { MINUTE = 916, /* in units of the clock, rounded up */ KEYS = 10000 };

static const struct cache_policy lru = {.is_evicting = true, .samples = 5};
static const struct cache_policy lfu = {.order = CACHE_ORDER_FREQUENCY,
                                        .is_evicting = true,
                                        .samples = 5,
                                        .log_factor = 10,
                                        .decay_minutes = 1};
static const struct cache_policy lhd = {
    .order = CACHE_ORDER_DENSITY, .is_evicting = true, .samples = 5, .log_factor = 10};

static uint64_t order_of(int key)
{
    return hash_bytes(bytes_of(&key, sizeof(key)), 1) >> 2;
}

/* Redis documents these numbers in redis.conf: with a factor of 10, the counter is about 10 after
 * 100 uses, 18 after 1000, and 142 after 100,000. */
static void the_counter_grows_with_the_logarithm_of_the_uses(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    uint32_t access = use_with_counter(&lfu, 5, USE_COUNTER_FIRST);
    int at[4] = {0};
    for (int i = 1, n = 0; i <= 100000; i++) {
        access = use_count(&lfu, 5, access, prng_next(&prng));
        if (i == 1 || i == 100 || i == 1000 || i == 100000)
            at[n++] = use_counter(&lfu, 5, access);
    }
    assert_int_equal(at[0], USE_COUNTER_FIRST + 1);
    assert_in_range(at[1], 8, 13);
    assert_in_range(at[2], 16, 23);
    assert_in_range(at[3], 130, 155);
}

static void the_counter_stops_at_its_maximum(void **state)
{
    (void)state;
    struct cache_policy fast = lfu;
    fast.log_factor = 0;
    uint32_t access = use_with_counter(&fast, 5, 254);
    access = use_count(&fast, 5, access, 0);
    assert_int_equal(use_counter(&fast, 5, access), 255);
    access = use_count(&fast, 5, access, 0);
    assert_int_equal(use_counter(&fast, 5, access), 255);
}

static void the_counter_decays_each_minute_down_to_0(void **state)
{
    (void)state;
    uint32_t access = use_with_counter(&lfu, 0, 10);
    assert_int_equal(use_counter(&lfu, MINUTE - 5, access), 10);
    assert_int_equal(use_counter(&lfu, 3 * MINUTE, access), 7);
    assert_int_equal(use_counter(&lfu, 10 * MINUTE, access), 0);
    assert_int_equal(use_counter(&lfu, 500 * MINUTE, access), 0);
    assert_int_equal(use_counter(&lhd, 500 * MINUTE, access), 10); /* decay_minutes is 0 */
}

static void the_idle_time_is_right_when_the_clock_wraps_around(void **state)
{
    (void)state;
    uint32_t access = use_next(&lru, UINT32_MAX - 4, 0, 0);
    assert_int_equal(use_idle(&lru, 5, access), 10);
    access = use_next(&lfu, (1U << 26) - 8, 5, 0);
    assert_int_equal(use_idle(&lfu, (1U << 26) + 8, access), 16);
    assert_int_equal(use_idle(&lhd, 5000, use_with_idle(&lhd, 5000, 77, 400)), 400);
}

static void each_order_has_its_own_first_victim(void **state)
{
    (void)state;
    uint32_t now = 100000, old = 50000;
    assert_true(use_score(&lru, now, old, 0) > use_score(&lru, now, now, 0));
    uint32_t rare = use_with_counter(&lfu, now, 3), frequent = use_with_counter(&lfu, now, 30);
    assert_true(use_score(&lfu, now, rare, 0) > use_score(&lfu, now, frequent, 0));
    uint32_t earlier = use_with_counter(&lfu, now - 400, 3);
    assert_true(use_score(&lfu, now, earlier, 0) > use_score(&lfu, now, rare, 0));
    uint32_t access = use_with_counter(&lhd, old, 10);
    assert_true(use_score(&lhd, now, access, 5000) > use_score(&lhd, now, access, 100));
    assert_true(use_score(&lhd, now, access, 100) >
                use_score(&lhd, now, use_with_counter(&lhd, old, 50), 100));
}

static struct cold_uses *record_keys(const struct cache_policy *policy, int from, int to)
{
    struct cold_uses *uses = mem_zero(sizeof(*uses));
    for (int i = from; i < to; i++)
        cold_uses_record(uses, policy, 10, order_of(i), (uint64_t)(i + 1), 10);
    return uses;
}

static void keys_that_left_memory_earlier_have_lower_ranks(void **state)
{
    (void)state;
    struct cold_uses *uses = record_keys(&lru, 0, KEYS);
    int64_t early = 0, late = 0, unknown = 0;
    for (int i = 0; i < 1000; i++) {
        early += cold_uses_rank(uses, order_of(i));
        late += cold_uses_rank(uses, order_of(KEYS - 1 - i));
        unknown += cold_uses_rank(uses, order_of(KEYS + i)) == -128;
    }
    assert_true(early / 1000 < late / 1000 - 20);
    assert_true(late / 1000 > -5);
    assert_true(unknown > 500); /* the others share the byte of a known key */
    assert_in_range(uses->memory, 2 * KEYS, 5 * KEYS);
    cold_uses_free(uses);
}

/* A byte has only 256 values, so old ranks must not wrap around and look new. */
static void a_key_that_stays_cold_for_ever_never_looks_new(void **state)
{
    (void)state;
    struct cold_uses *uses = record_keys(&lru, 0, 1);
    for (int i = 0; i < 100000; i++) {
        int other = i % 500 + 1;
        if (order_of(other) % COLD_USES_PARTS == order_of(0) % COLD_USES_PARTS)
            continue;
        cold_uses_record(uses, &lru, 10, order_of(other), 500, 10);
        assert_true(cold_uses_rank(uses, order_of(0)) <= 0);
    }
    assert_true(cold_uses_rank(uses, order_of(0)) < -40);
    cold_uses_free(uses);
}

static void a_loaded_key_gets_its_counter_back(void **state)
{
    (void)state;
    struct cold_uses *uses = mem_zero(sizeof(*uses));
    uint32_t access = use_with_counter(&lfu, 0, 40);
    cold_uses_record(uses, &lfu, 0, order_of(1), 1, access);
    assert_int_equal(cold_uses_counter(uses, order_of(1)), 40);
    /* Another key leaves memory ten minutes later. */
    cold_uses_record(uses, &lfu, 10 * MINUTE, order_of(2), 2, access);
    assert_int_equal(cold_uses_counter(uses, order_of(1)), 30);
    assert_int_equal(cold_uses_counter(uses, order_of(3)), USE_COUNTER_FIRST);
    cold_uses_free(uses);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_counter_grows_with_the_logarithm_of_the_uses),
        cmocka_unit_test(the_counter_stops_at_its_maximum),
        cmocka_unit_test(the_counter_decays_each_minute_down_to_0),
        cmocka_unit_test(the_idle_time_is_right_when_the_clock_wraps_around),
        cmocka_unit_test(each_order_has_its_own_first_victim),
        cmocka_unit_test(keys_that_left_memory_earlier_have_lower_ranks),
        cmocka_unit_test(a_key_that_stays_cold_for_ever_never_looks_new),
        cmocka_unit_test(a_loaded_key_gets_its_counter_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
