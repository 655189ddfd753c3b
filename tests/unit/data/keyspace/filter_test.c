#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "base/util/prng.h"
#include "data/keyspace/filter.h"

enum { HASHES = 60000 };

static uint64_t hash_of(uint32_t number)
{
    struct prng prng = prng_init(number);
    (void)prng_next(&prng);
    return prng_next(&prng) >> 16;
}

static void filter_never_says_absent_of_what_is_there(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    struct filter *filter = filter_new(0);
    uint8_t *times = mem_zero(HASHES);
    uint64_t count = 0;
    for (int step = 0; step < 400000; step++) {
        uint32_t number = (uint32_t)prng_below(&prng, step % 100000 < 60000 ? HASHES : 500);
        bool adds = times[number] == 0 || (times[number] < 3 && prng_chance(&prng, 300000));
        if (adds)
            assert_true(filter_add(filter, hash_of(number)));
        else
            assert_true(filter_remove(filter, hash_of(number)));
        times[number] = (uint8_t)(times[number] + (adds ? 1 : -1));
        count += adds ? 1 : UINT64_MAX;
        if (times[number] > 0)
            assert_true(filter_may_have(filter, hash_of(number)));
        assert_int_equal(filter_count(filter), count);
    }
    for (uint32_t number = 0; number < HASHES; number++)
        assert_true(times[number] == 0 || filter_may_have(filter, hash_of(number)));
    mem_free(times);
    filter_free(filter);
}

/* Both hashes have the same position in the table, and few different fingerprints exist. */
static void filter_keeps_the_other_of_two_that_share_a_place(void **state)
{
    (void)state;
    struct prng prng = prng_init(5);
    struct filter *filter = filter_new(0);
    enum { GROUP = 64 };
    uint8_t there[GROUP] = {0};
    for (int step = 0; step < 100000; step++) {
        uint32_t at = (uint32_t)prng_below(&prng, GROUP);
        uint64_t hash = (uint64_t)(at % 2) << 32 | (uint64_t)at / 2
                                                       << 9; /* sets only bits above a small mask */
        if (there[at] == 0)
            assert_true(filter_add(filter, hash));
        else
            assert_true(filter_remove(filter, hash));
        there[at] ^= 1;
        for (uint32_t i = 0; i < GROUP; i++) {
            uint64_t other = (uint64_t)(i % 2) << 32 | (uint64_t)i / 2 << 9;
            assert_true(there[i] == 0 || filter_may_have(filter, other));
        }
    }
    filter_free(filter);
}

static void false_answers_are_few_and_memory_is_small(void **state)
{
    (void)state;
    struct filter *filter = filter_new(0);
    enum { ADDED = 200000, ASKED = 400000 };
    for (uint32_t i = 0; i < ADDED; i++)
        assert_true(filter_add(filter, hash_of(i)));
    int false_answers = 0;
    for (uint32_t i = ADDED; i < ADDED + ASKED; i++)
        false_answers += filter_may_have(filter, hash_of(i));
    /* Each of the ten levels gives a wrong answer for one hash in 8,000. */
    assert_true(false_answers < ASKED * 10 / 4000);
    assert_true(filter_memory(filter) < (uint64_t)ADDED * 6);
    filter_free(filter);
}

static void what_was_never_added_is_not_removed(void **state)
{
    (void)state;
    struct filter *filter = filter_new(0);
    assert_false(filter_may_have(filter, 0));
    assert_false(filter_remove(filter, 0));
    assert_true(filter_add(filter, 0));
    assert_true(filter_remove(filter, 0));
    assert_false(filter_remove(filter, 0));
    assert_int_equal(filter_count(filter), 0);
    filter_free(filter);
    filter_free(NULL);
}

/* The memory depends only on the current number of hashes, not on earlier ones or on their
 * order. */
static void memory_follows_the_number_of_hashes(void **state)
{
    (void)state;
    enum { FEW = 100, MANY = 100000, TIMES = 300000 };
    struct filter *filter = filter_new(FEW);
    for (uint32_t i = 0; i < TIMES; i++) {
        assert_true(filter_add(filter, hash_of(i)));
        if (i >= FEW)
            assert_true(filter_remove(filter, hash_of(i - FEW)));
    }
    assert_true(filter_memory(filter) <= 3 * FILTER_SMALL_SLOTS);
    assert_false(filter_is_oversized(filter));
    for (uint32_t i = 0; i < MANY; i++)
        assert_true(filter_add(filter, hash_of(i)));
    assert_false(filter_is_oversized(filter));
    assert_true(filter_memory(filter) <= (uint64_t)MANY * FILTER_OVERSIZE * sizeof(uint16_t));
    for (uint32_t i = 0; i < MANY; i++)
        assert_true(filter_remove(filter, hash_of(i)));
    assert_true(filter_is_oversized(filter));
    filter_free(filter);
    for (uint64_t expected = 0; expected < MANY; expected += 1 + expected / 3) {
        filter = filter_new(expected);
        for (uint32_t i = 0; i < expected; i++)
            assert_true(filter_add(filter, hash_of(i)));
        assert_false(filter_is_oversized(filter));
        filter_free(filter);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(filter_never_says_absent_of_what_is_there),
        cmocka_unit_test(filter_keeps_the_other_of_two_that_share_a_place),
        cmocka_unit_test(false_answers_are_few_and_memory_is_small),
        cmocka_unit_test(what_was_never_added_is_not_removed),
        cmocka_unit_test(memory_follows_the_number_of_hashes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
