#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/buf.h"
#include "server/stats/latency.h"
#include "server/stats/latency_monitor.h"

static void nothing_was_measured_yet(void **state)
{
    (void)state;
    struct latency latency = {0};
    assert_int_equal(latency_percentile(&latency, 0), 0);
    assert_int_equal(latency_percentile(&latency, 100), 0);
}

static void small_durations_are_told_exactly(void **state)
{
    (void)state;
    struct latency latency = {0};
    for (uint64_t us = 1; us <= 20; us++)
        latency_add(&latency, us, 1);
    assert_int_equal(latency_percentile(&latency, 0), 1);
    assert_int_equal(latency_percentile(&latency, 50), 10);
    assert_int_equal(latency_percentile(&latency, 95), 19);
    assert_int_equal(latency_percentile(&latency, 95.1), 20);
    assert_int_equal(latency_percentile(&latency, 100), 20);
}

/* Tests the durations around each power of two. The result is never shorter than the real duration,
 * and at most 1/16 longer. */
static void long_durations_are_told_within_a_sixteenth(void **state)
{
    (void)state;
    for (int bit = 1; bit < 32; bit++) {
        for (uint64_t us = ((uint64_t)1 << bit) - 2; us <= ((uint64_t)1 << bit) + 2; us++) {
            struct latency latency = {0};
            latency_add(&latency, us, 1);
            uint64_t told = latency_percentile(&latency, 99);
            assert_true(told >= us && told - us <= us / 16);
        }
    }
}

static void what_takes_for_ever_is_counted_last(void **state)
{
    (void)state;
    struct latency latency = {0};
    latency_add(&latency, 1, 1);
    latency_add(&latency, UINT64_MAX, 1);
    latency_add(&latency, (uint64_t)1 << 32, 1);
    assert_int_equal(latency_percentile(&latency, 100), UINT32_MAX);
    assert_int_equal(latency_percentile(&latency, 33), 1);
}

static void a_cumulative_distribution_has_the_bounds_of_redis(void **state)
{
    (void)state;
    static const uint64_t durations[] = {0, 1, 3, 4, 33, 34, 1000, 33000, UINT64_MAX};
    static const struct latency_step expected[] = {{1, 2},    {4, 4},     {33, 5}, {66, 6},
                                                   {1056, 7}, {33816, 8}, {0, 9}};
    struct latency latency = {0};
    struct latency_step steps[LATENCY_STEPS_MAX];
    assert_int_equal(latency_compute_distribution(&latency, steps), 0);
    for (size_t i = 0; i < sizeof(durations) / sizeof(durations[0]); i++)
        latency_add(&latency, durations[i], 1);
    assert_int_equal(latency_compute_distribution(&latency, steps), 7);
    for (size_t i = 0; i < 7; i++) {
        assert_int_equal(steps[i].count, expected[i].count);
        assert_true(i == 6 || steps[i].bound_us == expected[i].bound_us);
    }
}

static void add(struct latency_monitor *monitor, uint64_t wall_s, uint64_t ms)
{
    latency_monitor_add(monitor, LATENCY_COMMAND, wall_s, ms);
}

static void a_history_has_the_longest_delay_of_each_second(void **state)
{
    (void)state;
    static struct latency_monitor monitor;
    const struct latency_history *history = &monitor.histories[LATENCY_COMMAND];
    add(&monitor, 100, 5);
    add(&monitor, 100, 9);
    add(&monitor, 100, 7);
    assert_int_equal(history->count, 1);
    assert_int_equal(latency_history_at(history, 0).ms, 9);
    for (uint32_t i = 0; i < 2 * LATENCY_SAMPLES_MAX; i++)
        add(&monitor, 101 + i, i == 0 ? 1000 : 10 + i);
    assert_int_equal(history->count, LATENCY_SAMPLES_MAX);
    assert_int_equal(latency_history_at(history, 0).wall_s, 101 + LATENCY_SAMPLES_MAX);
    assert_int_equal(latency_history_at(history, LATENCY_SAMPLES_MAX - 1).ms,
                     9 + 2 * LATENCY_SAMPLES_MAX);
    assert_int_equal(history->longest_ms, 1000);
    latency_history_reset(&monitor.histories[LATENCY_COMMAND]);
    assert_int_equal(history->count + history->longest_ms, 0);
}

/* The expected bars are those of valkey-server 8.0 for the same delays. */
static void a_graph_shows_the_heights_and_ages_of_delays(void **state)
{
    (void)state;
    static const uint64_t delays_ms[] = {20, 50, 101, 30, 201, 150, 5, 80};
    struct latency_monitor monitor = {0};
    struct buf text = {0};
    for (size_t i = 0; i < 8; i++)
        add(&monitor, 1000 + i, delays_ms[i]);
    latency_append_graph(&monitor, LATENCY_COMMAND, 1061, &text);
    buf_append_u8(&text, '\0');
    const char *bars = strstr((const char *)text.data, "-\n");
    assert_non_null(bars);
    assert_string_equal(bars + 2, "    #   \n"
                                  "    |#  \n"
                                  "  # || o\n"
                                  "_#|o||_|\n"
                                  "\n"
                                  "11555555\n"
                                  "mm987654\n"
                                  "  ssssss\n");
    buf_free(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_was_measured_yet),
        cmocka_unit_test(small_durations_are_told_exactly),
        cmocka_unit_test(long_durations_are_told_within_a_sixteenth),
        cmocka_unit_test(what_takes_for_ever_is_counted_last),
        cmocka_unit_test(a_cumulative_distribution_has_the_bounds_of_redis),
        cmocka_unit_test(a_history_has_the_longest_delay_of_each_second),
        cmocka_unit_test(a_graph_shows_the_heights_and_ages_of_delays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
