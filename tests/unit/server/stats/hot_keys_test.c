#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/util/endian.h"
#include "commands/core/command.h"
#include "server/stats/hot_keys.h"
#include "server/stats/key_sampler.h"

enum { MODEL_KEYS = 20000, SECOND_US = 1000000 };

static void add_number(struct top_keys *top, uint32_t number, uint64_t weight)
{
    uint8_t name[4];
    put_le32(name, number);
    top_keys_add(top, 0, bytes_of(name, sizeof(name)), weight);
}

static void weights_are_exact_while_all_keys_have_entries(void **state)
{
    (void)state;
    struct top_key keys[TOP_KEYS_MAX];
    for (uint32_t count = TOP_KEYS_MAX - 1; count <= TOP_KEYS_MAX + 1; count++) {
        struct top_keys *top = top_keys_new(NULL, count);
        for (uint32_t i = 0; i < 3 * count; i++)
            add_number(top, i % count, i % count + 1);
        size_t listed = top_keys_list(top, keys);
        assert_int_equal(listed, count < TOP_KEYS_MAX ? count : TOP_KEYS_MAX);
        for (size_t i = 0; i < listed && count <= TOP_KEYS_MAX; i++) {
            assert_int_equal(get_le32(keys[i].name.data), count - 1 - i);
            assert_int_equal(keys[i].weight, 3 * (count - i));
        }
        top_keys_free(top);
    }
}

static void compare_with_model(const struct top_keys *top, const uint64_t *model, uint64_t total)
{
    struct top_key keys[TOP_KEYS_MAX];
    uint64_t found[MODEL_KEYS] = {0};
    size_t count = top_keys_list(top, keys);
    for (size_t i = 0; i < count; i++) {
        assert_true(i == 0 || keys[i].weight <= keys[i - 1].weight);
        assert_int_equal(found[get_le32(keys[i].name.data)], 0);
        found[get_le32(keys[i].name.data)] = keys[i].weight;
    }
    for (size_t i = 0; i < MODEL_KEYS; i++)
        assert_in_range(model[i] - found[i], 0, total / TOP_KEYS_MAX);
}

/* The heavy keys change in each round, so they must displace others. */
static void heavy_keys_are_found_and_never_overestimated(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    struct top_keys *top = top_keys_new(NULL, 2);
    uint64_t model[MODEL_KEYS] = {0}, total = 0;
    for (uint32_t round = 0; round < 8; round++) {
        for (int i = 0; i < 40000; i++) {
            uint64_t rank = prng_below(&prng, (uint64_t)1 << prng_below(&prng, 24));
            uint32_t key = (uint32_t)((rank + round * 1000) % MODEL_KEYS);
            uint64_t weight = prng_between(&prng, 1, 100);
            add_number(top, key, weight);
            model[key] += weight;
            total += weight;
        }
        compare_with_model(top, model, total);
    }
    top_keys_free(top);
}

static void long_names_are_cut_but_not_confused(void **state)
{
    (void)state;
    uint8_t name[TOP_KEYS_NAME_MAX + 1] = {0};
    struct top_key keys[TOP_KEYS_MAX];
    struct top_keys *top = top_keys_new(NULL, 3);
    top_keys_add(top, 0, bytes_of(name, TOP_KEYS_NAME_MAX - 1), 5);
    top_keys_add(top, 0, bytes_of(name, TOP_KEYS_NAME_MAX), 4);
    top_keys_add(top, 0, bytes_of(name, sizeof(name)), 3);
    top_keys_add(top, 1, bytes_of(name, sizeof(name)), 2);
    name[TOP_KEYS_NAME_MAX] = 1;
    top_keys_add(top, 0, bytes_of(name, sizeof(name)), 1);
    assert_int_equal(top_keys_list(top, keys), 5);
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(keys[i].name.size, TOP_KEYS_NAME_MAX - (i == 0));
        assert_int_equal(keys[i].name_size > keys[i].name.size, i >= 2);
    }
    top_keys_free(top);
}

static const struct command get_command = {
    .name = "get",
    .arity = 2,
    .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 1, .step = 1}}};

/* Runs turns of 1 ms, in which a client reads "a" three times and "b" once, so many times. Returns
 * the number of samples. */
static uint64_t run_turns(struct hot_keys *hot_keys, struct turn_time *now, int turns, int repeats)
{
    const struct bytes argv[2][2] = {{BYTES_LITERAL("get"), BYTES_LITERAL("a")},
                                     {BYTES_LITERAL("get"), BYTES_LITERAL("b")}};
    uint64_t samples = 0;
    for (int turn = 0; turn < turns; turn++) {
        now->boot_us += 1000;
        now->wall_us += 1000;
        hot_keys_update(hot_keys, *now);
        for (int i = 0; i < 4 * repeats; i++) {
            bool is_sample = hot_keys_need_arguments(hot_keys);
            samples += is_sample;
            hot_keys_record(hot_keys, &(struct command_cost){.command = &get_command,
                                                             .argv = argv[i % 4 == 3],
                                                             .argc = is_sample ? 2 : 0});
        }
    }
    return samples;
}

static void the_sampler_estimates_rates_from_few_samples(void **state)
{
    (void)state;
    struct hot_keys hot_keys;
    struct top_key keys[TOP_KEYS_MAX];
    struct turn_time now = {SECOND_US, SECOND_US};
    hot_keys_init(&hot_keys, NULL, 4);
    const struct key_sampler *sampler = hot_keys_keep_sampling(&hot_keys, now);
    assert_in_range(run_turns(&hot_keys, &now, 11000, 100), 40000, 110000);
    uint64_t window_ms = (now.boot_us - sampler->window_start_us) / 1000;
    assert_int_equal(top_keys_list(sampler->top, keys), 2);
    assert_in_range(keys[0].weight / window_ms, 290, 310);
    assert_in_range(keys[1].weight / window_ms, 95, 105);
    const struct slot_heat *row = key_sampler_row(sampler, 1);
    assert_int_equal(row->time_ms, 10000);
    assert_in_range(row->accesses[keys[1].slot / SAMPLER_RANGE_SLOTS], 475000, 525000);
    /* When the load ends, each command is a sample again. */
    (void)run_turns(&hot_keys, &now, 300, 0);
    assert_int_equal(run_turns(&hot_keys, &now, 10, 1), 40);
    hot_keys_fini(&hot_keys);
}

static void the_sampler_ends_with_its_lease_and_keeps_its_last_rows(void **state)
{
    (void)state;
    struct hot_keys hot_keys;
    struct turn_time now = {SECOND_US, SECOND_US};
    hot_keys_init(&hot_keys, NULL, 5);
    assert_false(hot_keys.is_recording);
    for (int lease = 0; lease < 16; lease++) {
        (void)hot_keys_keep_sampling(&hot_keys, now);
        (void)run_turns(&hot_keys, &now, SAMPLER_LEASE_US / 1000 - 1, 0);
        assert_true(hot_keys.is_recording);
        (void)run_turns(&hot_keys, &now, 1, 0);
        assert_false(hot_keys.is_recording);
    }
    const struct key_sampler *sampler = hot_keys.sampler;
    assert_null(key_sampler_row(sampler, SAMPLER_ROWS_MAX));
    assert_int_equal(key_sampler_row(sampler, SAMPLER_ROWS_MAX - 1)->time_ms, 16 * 60000);
    assert_int_equal(key_sampler_row(sampler, 0)->time_ms, 65000);
    /* After the clock was set back, the rows from the future are deleted. */
    now.wall_us = SECOND_US;
    (void)hot_keys_keep_sampling(&hot_keys, now);
    (void)run_turns(&hot_keys, &now, SAMPLER_INTERVAL_MS, 0);
    assert_int_equal(key_sampler_row(sampler, 0)->time_ms, SAMPLER_INTERVAL_MS);
    assert_null(key_sampler_row(sampler, 1));
    hot_keys_fini(&hot_keys);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(weights_are_exact_while_all_keys_have_entries),
        cmocka_unit_test(heavy_keys_are_found_and_never_overestimated),
        cmocka_unit_test(long_names_are_cut_but_not_confused),
        cmocka_unit_test(the_sampler_estimates_rates_from_few_samples),
        cmocka_unit_test(the_sampler_ends_with_its_lease_and_keeps_its_last_rows),
    };
    return cmocka_run_group_tests_name("hot_keys", tests, NULL, NULL);
}
