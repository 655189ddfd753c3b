/* Tests for the registry of metrics and for the format of INFO. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/metrics/info.h"

struct values {
    uint64_t size;
    int64_t difference;
    uint32_t port;
    int count;
    bool is_on;
    double share;
    const char *state;
};

#define AT(member) METRIC_AT(struct values, member)
static const struct metric rows[] = {
    {"size", METRIC_COUNTER, UNIT_BYTES, AT(size), "A size."},
    {"size_human", METRIC_HUMAN, UNIT_BYTES, AT(size), "The same size."},
    {"difference", METRIC_GAUGE, UNIT_BYTES, AT(difference), "A difference."},
    {"port", METRIC_GAUGE, UNIT_NONE, AT(port), "A port."},
    {"count", METRIC_GAUGE, UNIT_COUNT, AT(count), "A count."},
    {"on", METRIC_GAUGE, UNIT_FLAG, AT(is_on), "A flag."},
    {"share", METRIC_GAUGE, UNIT_PERCENT, AT(share), "A share."},
    {"state", METRIC_TEXT, UNIT_NONE, AT(state), "A state."},
    {"forks", METRIC_FIXED, UNIT_NONE, METRIC_IS("0.00"), "A constant."},
    {0},
};

static const struct metric object_rows[] = {
    {"state", METRIC_TEXT, UNIT_NONE, AT(state), "A state."},
    {"size", METRIC_COUNTER, UNIT_BYTES, AT(size), "A size."},
    {"port", METRIC_GAUGE, UNIT_NONE, AT(port), "A port."},
    {0},
};

static const struct metric latency_rows[] = {
    {"latency", METRIC_GAUGE, UNIT_MICROSECONDS, METRIC_ROUNDED_AT(struct values, share, 3),
     "A duration."},
    {0},
};

static void expect_text(struct buf *text, const char *expected)
{
    buf_append_u8(text, 0);
    assert_string_equal((const char *)text->data, expected);
    buf_free(text);
}

static void expect_info(const struct metrics *metrics, const char *section, const char *expected)
{
    struct buf text = {0};
    struct bytes word = bytes_of_string(section);
    metrics_append_info(metrics, NULL, &word, 1, &text);
    expect_text(&text, expected);
}

static void each_kind_of_value_has_its_format(void **state)
{
    static const struct metric_table table = {.section = SECTION_CPU, .rows = rows};
    struct values values = {1536, -5, 6379, -1, true, 12.5, "ok"};
    metrics_add(*state, &table, &values);
    expect_info(*state, "CPU",
                "# CPU\r\nsize:1536\r\nsize_human:1.50K\r\ndifference:-5\r\nport:6379\r\n"
                "count:-1\r\non:1\r\nshare:12.50%\r\nstate:ok\r\nforks:0.00\r\n");
    values = (struct values){.size = 1023, .share = NAN};
    expect_info(*state, "cpu",
                "# CPU\r\nsize:1023\r\nsize_human:1023B\r\ndifference:0\r\nport:0\r\n"
                "count:0\r\non:0\r\nforks:0.00\r\n");
    expect_info(*state, "stats", "# Stats\r\n");
    expect_info(*state, "nonsense", "");
}

static void collect_objects(void *context, struct metric_output *out)
{
    (void)context;
    metrics_put_object(out, "0", "2", &(struct values){.size = 1, .share = 1, .state = "ok"});
    metrics_put_object(out, "0", "3", &(struct values){.size = 2, .share = 2});
    metrics_put_object(out, metric_number(10).text, "2", &(struct values){.size = 3, .share = 3});
}

static void objects_have_one_line_each_and_can_be_selected(void **state)
{
    static const struct metric_table table = {
        .section = SECTION_RAFT,
        .rows = object_rows,
        .collect = collect_objects,
        .object = "follower",
        .labels = {{.name = "shard", .prefix = "shard"}, {.name = "node", .prefix = "_peer"}}};
    struct buf text = {0};
    metrics_add(*state, &table, NULL);
    expect_info(*state, "raft",
                "# Raft\r\nshard0_peer2:state=ok,size=1,port=0\r\nshard0_peer3:size=2,port=0\r\n"
                "shard10_peer2:size=3,port=0\r\n");
    metrics_append_section(*state, SECTION_RAFT, "shard", "10", &text);
    expect_text(&text, "shard10_peer2:size=3,port=0\r\n");
}

static void a_label_can_name_the_fields_of_a_line(void **state)
{
    static const struct metric_table table = {
        .section = SECTION_LATENCYSTATS,
        .rows = latency_rows,
        .collect = collect_objects,
        .object = "command",
        .labels = {{.name = "command", .prefix = "c"},
                   {.name = "percentile", .prefix = "p", .names_field = true}}};
    metrics_add(*state, &table, NULL);
    expect_info(*state, "latencystats",
                "# Latencystats\r\nc0:p2=1.000,p3=2.000\r\nc10:p2=3.000\r\n");
}

static void reset_values(void *values)
{
    *(struct values *)values = (struct values){0};
}

static void only_tables_with_a_reset_function_are_reset(void **state)
{
    static const struct metric_table kept = {.rows = rows},
                                     reset = {.rows = rows, .reset = reset_values};
    struct values first = {.size = 1}, second = {.size = 2};
    metrics_add(*state, &kept, &first);
    metrics_add(*state, &reset, &second);
    metrics_reset(*state);
    assert_int_equal(first.size, 1);
    assert_int_equal(second.size, 0);
}

static void a_member_with_two_rows_is_added_once(void **state)
{
    const struct metric twice[] = {rows[0], rows[1], {0}};
    struct values sum = {.size = 1};
    (void)state;
    metric_add_values(twice, &sum, &(struct values){.size = 2});
    assert_int_equal(sum.size, 3);
}

static int open_metrics(void **state)
{
    *state = metrics_new();
    return 0;
}

static int close_metrics(void **state)
{
    metrics_free(*state);
    return 0;
}

#define METRICS_TEST(name) cmocka_unit_test_setup_teardown(name, open_metrics, close_metrics)

int main(void)
{
    const struct CMUnitTest tests[] = {
        METRICS_TEST(each_kind_of_value_has_its_format),
        METRICS_TEST(objects_have_one_line_each_and_can_be_selected),
        METRICS_TEST(a_label_can_name_the_fields_of_a_line),
        METRICS_TEST(only_tables_with_a_reset_function_are_reset),
        METRICS_TEST(a_member_with_two_rows_is_added_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
