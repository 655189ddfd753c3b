/* Tests for the text format of Prometheus, and for the histograms that it exports. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/metrics/info.h"
#include "base/metrics/prometheus.h"
#include "server/stats/latency.h"

struct values {
    uint64_t number;
    int64_t difference;
    double real;
    const char *text;
    struct histogram histogram;
};

#define AT(member) METRIC_AT(struct values, member)

/* Returns the exposition of one table. The caller frees it. */
static struct buf write_table(const struct metric_table *table, struct values *values)
{
    struct metrics *metrics = metrics_new();
    struct buf text = {0};
    metrics_add(metrics, table, values);
    prometheus_write(metrics, NULL, &text);
    buf_append_u8(&text, 0);
    metrics_free(metrics);
    return text;
}

static void expect_part(const struct buf *text, const char *part)
{
    if (strstr((const char *)text->data, part) == NULL)
        fail_msg("%s is missing in\n%s", part, (const char *)text->data);
}

static void names_and_values_are_converted_to_base_units(void **state)
{
    static struct {
        struct metric row;
        struct values values;
        const char *line;
    } cases[] = {
        {{"total_a_count", METRIC_COUNTER, UNIT_COUNT, AT(number), "H."},
         {.number = UINT64_MAX},
         "\nquoin_a_total 18446744073709551615\n"},
        {{"total_a", METRIC_GAUGE, UNIT_KEYS, AT(number), "H."},
         {.number = 100},
         "\nquoin_total_a 100\n"},
        {{"a_bytes_b", METRIC_COUNTER, UNIT_BYTES, AT(number), "H."},
         {0},
         "\nquoin_a_b_bytes_total 0\n"},
        {{"u_us_use", METRIC_GAUGE, UNIT_MICROSECONDS, AT(number), "H."},
         {.number = 1500},
         "\nquoin_u_use_seconds 0.0015\n"},
        {{"a_usec", METRIC_GAUGE, UNIT_MICROSECONDS, AT(number), "H."},
         {.number = 20000000},
         "\nquoin_a_seconds 20\n"},
        {{"a_ms", METRIC_GAUGE, UNIT_MILLISECONDS, AT(difference), "H."},
         {.difference = 12001},
         "\nquoin_a_seconds 12.001\n"},
        {{"a_ms", METRIC_GAUGE, UNIT_MILLISECONDS, AT(difference), "H."},
         {.difference = -1},
         "\nquoin_a_seconds -1\n"},
        {{"a", METRIC_GAUGE, UNIT_BYTES, AT(difference), "H."},
         {.difference = INT64_MIN},
         "\nquoin_a_bytes -9223372036854775808\n"},
        {{"a_in_days", METRIC_GAUGE, UNIT_DAYS, AT(number), "H."},
         {.number = 2},
         "\nquoin_a_seconds 172800\n"},
        {{"a_perc", METRIC_GAUGE, UNIT_PERCENT, AT(real), "H."},
         {.real = 12.499},
         "\nquoin_a_ratio 0.125\n"},
        {{"a_kbps", METRIC_GAUGE, UNIT_KIB_PER_SECOND, AT(real), "H."},
         {.real = -1.5},
         "\nquoin_a_bytes_per_second -1536\n"},
        {{"a", METRIC_GAUGE, UNIT_RATIO, AT(real), "H."},
         {.real = INFINITY},
         "\nquoin_a_ratio inf\n"},
        {{"a", METRIC_TEXT, UNIT_NONE, AT(text), "H."},
         {.text = "\"\\\n\xff% "},
         "\nquoin_a_info{a=\"\\\"\\\\%0A%FF%25 \"} 1\n"},
        {{"a", METRIC_FIXED, UNIT_NONE, METRIC_IS("-1"), "H."},
         {0},
         "\nquoin_fixed_field{field=\"a\"} -1\n"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct metric rows[] = {cases[i].row, {0}};
        struct buf text = write_table(&(struct metric_table){.rows = rows}, &cases[i].values);
        expect_part(&text, cases[i].line);
        buf_free(&text);
    }
}

static void collect_objects(void *context, struct metric_output *out)
{
    (void)context;
    metrics_put_object(out, "0", "2", &(struct values){.number = 1, .real = NAN});
    metrics_put_object(out, "0", "3", &(struct values){.number = 2, .real = NAN, .text = "ok"});
}

static void the_lines_of_a_family_are_adjacent_and_absent_values_have_none(void **state)
{
    static const struct metric rows[] = {
        {"size", METRIC_COUNTER, UNIT_BYTES, AT(number), "A size."},
        {"size_human", METRIC_HUMAN, UNIT_BYTES, AT(number), "The same size."},
        {"share", METRIC_GAUGE, UNIT_RATIO, AT(real), "A share."},
        {"api", METRIC_FIXED, UNIT_NONE, METRIC_IS("epoll"), "A constant."},
        {"state", METRIC_TEXT, UNIT_NONE, AT(text), "A state."},
        {0},
    };
    static const struct metric_table table = {.rows = rows,
                                              .collect = collect_objects,
                                              .object = "peer",
                                              .labels = {{.name = "shard"}, {.name = "node"}}};
    (void)state;
    struct buf text = write_table(&table, NULL);
    assert_string_equal((const char *)text.data,
                        "# HELP quoin_peer_size_bytes_total A size.\n"
                        "# TYPE quoin_peer_size_bytes_total counter\n"
                        "quoin_peer_size_bytes_total{shard=\"0\",node=\"2\"} 1\n"
                        "quoin_peer_size_bytes_total{shard=\"0\",node=\"3\"} 2\n"
                        "# HELP quoin_peer_state_info A state.\n"
                        "# TYPE quoin_peer_state_info gauge\n"
                        "quoin_peer_state_info{shard=\"0\",node=\"3\",state=\"ok\"} 1\n");
    buf_free(&text);
}

static void a_histogram_is_cumulative_and_not_part_of_info(void **state)
{
    static const struct metric rows[] = {
        {"wait", METRIC_HISTOGRAM, UNIT_MICROSECONDS, AT(histogram), "A wait."}, {0}};
    static const struct metric_table table = {.section = SECTION_SCRAPED, .rows = rows};
    static const uint64_t durations[] = {0, 3, 4, 7, 8, 16777215, 16777216, 1000000000000};
    struct values values = {0};
    (void)state;
    for (size_t i = 0; i < sizeof(durations) / sizeof(durations[0]); i++)
        histogram_add(&values.histogram, durations[i]);
    struct buf text = write_table(&table, &values);
    expect_part(&text, "# TYPE quoin_wait_seconds histogram\n"
                       "quoin_wait_seconds_bucket{le=\"0.000004\"} 2\n"
                       "quoin_wait_seconds_bucket{le=\"0.000008\"} 4\n"
                       "quoin_wait_seconds_bucket{le=\"0.000016\"} 5\n");
    expect_part(&text, "quoin_wait_seconds_bucket{le=\"8.388608\"} 5\n"
                       "quoin_wait_seconds_bucket{le=\"16.777216\"} 6\n"
                       "quoin_wait_seconds_bucket{le=\"+Inf\"} 8\n"
                       "quoin_wait_seconds_sum 1000033.554453\n"
                       "quoin_wait_seconds_count 8\n");
    struct metrics *metrics = metrics_new();
    metrics_add(metrics, &table, &values);
    buf_clear(&text);
    metrics_append_info(metrics, NULL, &BYTES_LITERAL("everything"), 1, &text);
    assert_null(memmem(text.data, text.size, "wait", 4));
    metrics_free(metrics);
    buf_free(&text);
}

static void the_durations_of_a_command_are_converted_without_an_error(void **state)
{
    struct latency latency = {0};
    struct histogram expected = {0};
    (void)state;
    for (int bits = 0; bits < 40; bits++) {
        for (uint64_t us = ((uint64_t)1 << bits) - 1; us <= ((uint64_t)1 << bits) + 1; us++) {
            latency_add(&latency, us, 2);
            histogram_add(&expected, us);
            histogram_add(&expected, us);
        }
        struct histogram found = latency_to_histogram(&latency);
        assert_memory_equal(&found, &expected, sizeof(found));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_and_values_are_converted_to_base_units),
        cmocka_unit_test(the_lines_of_a_family_are_adjacent_and_absent_values_have_none),
        cmocka_unit_test(a_histogram_is_cumulative_and_not_part_of_info),
        cmocka_unit_test(the_durations_of_a_command_are_converted_without_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
