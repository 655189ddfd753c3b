/* Tests for the history, the events and the queries of ops/observe/, without a node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/codec/fields.h"
#include "base/metrics/metrics.h"
#include "ops/observe/events.h"
#include "ops/observe/history.h"
#include "ops/observe/node_command.h"
#include "server/stats/stats.h"
#include "server/stats/stats_metrics.h"

#define HAS(text, part)     assert_non_null(strstr(text, part))
#define HAS_NOT(text, part) assert_null(strstr(text, part))

/* Replaces the line ends of a reply by blanks. */
static const char *flatten(struct buf *reply)
{
    size_t size = 0;
    for (size_t i = 0; i < reply->size; i++) {
        if (reply->data[i] != '\r')
            reply->data[size++] = reply->data[i] == '\n' ? ' ' : reply->data[i];
    }
    reply->size = size;
    buf_append_u8(reply, 0);
    return (const char *)reply->data;
}

/* ---- the history ---- */

static const struct command get = {.name = "get"}, container = {.name = "observe"},
                            health = {.name = "health"};

struct past {
    struct stats stats;
    struct histogram commits;
    double user_s, system_s;
    uint64_t sent;
    struct metrics *metrics;
    struct history *history;
    struct turn_time now;
    struct buf reply;
};

static const struct metric past_rows[] = {
    {"commit_duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS, METRIC_AT(struct past, commits), ""},
    {"used_cpu_user", METRIC_COUNTER, UNIT_SECONDS, METRIC_AT(struct past, user_s), ""},
    {"used_cpu_sys", METRIC_COUNTER, UNIT_SECONDS, METRIC_AT(struct past, system_s), ""},
    {"total_net_repl_output_bytes", METRIC_COUNTER, UNIT_BYTES, METRIC_AT(struct past, sent), ""},
    {0},
};

static int open_past(void **state)
{
    static const struct metric_table table = {.section = SECTION_STATS, .rows = stats_metric_rows};
    static const struct metric_table commits = {.section = SECTION_SCRAPED, .rows = past_rows};
    struct past *p = *state = test_calloc(1, sizeof(*p));
    stats_init(&p->stats);
    p->metrics = metrics_new();
    metrics_add(p->metrics, &table, &p->stats);
    metrics_add(p->metrics, &commits, p);
    p->history = history_new(p->metrics, &p->stats, &container);
    p->now = (struct turn_time){.boot_us = 1, .wall_us = 100 * 1000 * 1000};
    history_update(p->history, p->now);
    return 0;
}

static int close_past(void **state)
{
    struct past *p = *state;
    history_free(p->history);
    metrics_free(p->metrics);
    stats_fini(&p->stats);
    buf_free(&p->reply);
    test_free(p);
    return 0;
}

static void pass_ms(struct past *p, uint64_t ms)
{
    p->now.boot_us += ms * 1000;
    p->now.wall_us += ms * 1000;
    history_update(p->history, p->now);
}

static void execute(struct past *p, const struct command *command, uint64_t count, uint64_t us)
{
    struct command_stats *entry =
        stats_find_or_add_command(&p->stats, command, command == &health ? &container : NULL);
    stats_count_calls(&p->stats, entry, count, count * us);
    stats_add_latency(entry, us, count);
}

static const char *history_since(struct past *p, uint64_t since_ms)
{
    buf_clear(&p->reply);
    history_reply_fields(p->history, since_ms, &(struct reply){.out = &p->reply, .protocol = 3});
    return flatten(&p->reply);
}

static void a_sample_describes_only_its_own_interval(void **state)
{
    struct past *p = *state;
    execute(p, &get, 98, 3);
    execute(p, &get, 2, 20);
    pass_ms(p, 4999);
    HAS(history_since(p, 0), "times *0 ");
    pass_ms(p, 1);
    execute(p, &get, 10, 7);
    execute(p, &health, 500, 30);
    pass_ms(p, 5000);
    pass_ms(p, 5000);
    const char *reply = history_since(p, 0);
    HAS(reply, "times *3 :105000 :110000 :115000 ");
    HAS(reply, "commands_per_s *3 ,20 ,2 ,0 ");
    HAS(reply, "latency_p50_us *3 ,3 ,7 _ ");
    HAS(reply, "latency_p99_us *3 ,20 ,7 _ ");
    HAS(reply, "hit_ratio *3 _ _ _ ");
    HAS(history_since(p, 110000), "times *1 :115000 ");
    HAS(history_since(p, 115000), "commands_per_s *0 ");
}

static void a_reset_of_the_statistics_gives_no_negative_rate(void **state)
{
    struct past *p = *state;
    execute(p, &get, 100, 3);
    pass_ms(p, 5000);
    stats_reset(&p->stats);
    execute(p, &get, 5, 9);
    pass_ms(p, 5000);
    HAS(history_since(p, 0), "commands_per_s *2 ,20 ,1 ");
    HAS(history_since(p, 0), "latency_p50_us *2 ,3 ,9 ");
}

static void processor_time_is_in_cores_and_a_removed_link_makes_no_peak(void **state)
{
    struct past *p = *state;
    p->user_s = 5;
    p->system_s = 2.5;
    p->sent = 5000;
    pass_ms(p, 5000);
    p->sent = 4000;
    pass_ms(p, 5000);
    HAS(history_since(p, 0), " cpu *2 ,1.5 ,0 ");
    HAS(history_since(p, 0), "peer_output_bytes_per_s *2 ,1000 _ ");
}

static void commit(struct past *p, int count, uint64_t us)
{
    for (int i = 0; i < count; i++)
        histogram_add(&p->commits, us);
}

static void commits_have_an_exact_mean_and_an_estimated_percentile(void **state)
{
    struct past *p = *state;
    commit(p, 98, 1000);
    commit(p, 2, 6000); /* the 99th is the middle of the bucket from 4096 to 8192 */
    pass_ms(p, 5000);
    pass_ms(p, 5000);
    commit(p, 1, 60000000);
    pass_ms(p, 5000);
    p->commits = (struct histogram){0};
    commit(p, 1, 500);
    pass_ms(p, 5000);
    HAS(history_since(p, 0), "commit_mean_us *4 ,1100 _ ,60000000 ,500 ");
    HAS(history_since(p, 0), "commit_p99_us *4 ,6144 _ ,16777216 _ ");
}

static void the_history_has_one_hour(void **state)
{
    struct past *p = *state;
    for (int i = 0; i < HISTORY_SAMPLES; i++)
        pass_ms(p, 5000);
    HAS(history_since(p, 0), "times *720 :105000 ");
    pass_ms(p, 5000);
    HAS(history_since(p, 0), "times *720 :110000 ");
    execute(p, &get, 3595, 1);
    pass_ms(p, 3595 * 1000);
    HAS(history_since(p, 0), "times *2 :3705000 :7300000 ");
    HAS(history_since(p, 0), "commands_per_s *2 ,0 ,1 ");
}

static void the_times_rise_after_the_clock_was_set_back(void **state)
{
    struct past *p = *state;
    for (int i = 0; i < 4; i++)
        pass_ms(p, 5000);
    p->now.wall_us -= 2000;
    pass_ms(p, 1);
    pass_ms(p, 1);
    HAS(history_since(p, 0), "times *4 ");
    p->now.wall_us -= 15 * 1000 * 1000;
    pass_ms(p, 5000);
    HAS(history_since(p, 0), "times *2 :105000 :110000 ");
}

/* ---- the events ---- */

struct journal {
    struct log log;
    struct events *events;
    struct buf reply;
};

static int open_journal(void **state)
{
    struct journal *j = *state = test_calloc(1, sizeof(*j));
    assert_true(log_init(&j->log, LOG_LEVEL_NOTHING, NULL));
    j->events = events_new(&j->log);
    return 0;
}

static int close_journal(void **state)
{
    struct journal *j = *state;
    events_free(j->events);
    log_write(&j->log, LOG_LEVEL_WARNING, "Health: %s", "after the end");
    log_fini(&j->log);
    buf_free(&j->reply);
    test_free(j);
    return 0;
}

static const char *events_since(struct journal *j, uint64_t id)
{
    buf_clear(&j->reply);
    events_reply_fields(j->events, id, &(struct reply){.out = &j->reply, .protocol = 3});
    return flatten(&j->reply);
}

static void only_lines_about_the_cluster_are_events(void **state)
{
    struct journal *j = *state;
    log_write(&j->log, LOG_LEVEL_WARNING, "%s", "Shard 0: forged by a script");
    log_write(&j->log, LOG_LEVEL_WARNING, "Import: skipped %s", "a key");
    log_write(&j->log, LOG_LEVEL_WARNING, "Crash: %s", "a request");
    log_write(&j->log, LOG_LEVEL_VERBOSE, "Shard %u: a detail", 1U);
    HAS(events_since(j, 0), "last :0 $6 events *0 ");
    log_write(&j->log, LOG_LEVEL_VERBOSE, "Shard %u: following node %d", 1U, 2);
    log_write(&j->log, LOG_LEVEL_WARNING, "Save: failed: %0*d", LOG_LINE_MAX, 0);
    HAS(events_since(j, 0), "notice $4 text $25 Shard 1: following node 2 ");
    HAS(events_since(j, 1), "warning $4 text $399 Save: failed: 000");
    HAS_NOT(events_since(j, 1), "Shard");
}

static void a_line_that_repeats_is_limited_like_in_the_log(void **state)
{
    struct journal *j = *state;
    for (int i = 0; i < 100; i++)
        log_write_limited(&j->log, 1, LOG_LEVEL_WARNING, "Archive: failure %d", i);
    HAS(events_since(j, 0), "last :10 ");
    HAS(events_since(j, 9), "Archive: failure 9 ");
}

static void the_oldest_events_are_dropped(void **state)
{
    struct journal *j = *state;
    for (int id = 1; id <= EVENTS_KEPT; id++)
        log_write(&j->log, LOG_LEVEL_NOTICE, "Health: %d", id);
    HAS(events_since(j, 0), "events *512 %4 $2 id :1 ");
    log_write(&j->log, LOG_LEVEL_NOTICE, "Health: newest");
    HAS(events_since(j, 0), "events *512 %4 $2 id :2 ");
    HAS_NOT(events_since(j, 0), "Health: 1 ");
    HAS(events_since(j, 512), "events *1 %4 $2 id :513 ");
    HAS(events_since(j, UINT64_MAX), "events *0 ");
}

/* ---- queries ---- */

/* The function gets no server, so it would crash if it accepted one of these questions. */
static void a_malformed_command_of_another_node_is_refused(void **state)
{
    (void)state;
    static const char valid[] = "\1\3\1\0\0\0\0\1\0\0\0u\4\0\0\0INFO";
    struct buf question = {0}, out = {0};
    for (size_t size = 1; size < sizeof(valid) - 1; size++)
        assert_false(node_command_serve(NULL, bytes_of(valid, size), &out));
    for (size_t at = 1; at <= 2; at++) { /* the protocol, and the flag of the login */
        buf_clear(&question);
        buf_append(&question, BYTES_LITERAL(valid));
        question.data[at] = 4;
        assert_false(node_command_serve(NULL, buf_bytes(&question), &out));
    }
    question.data[2] = 1;
    while (question.size < NODE_COMMAND_SIZE_MAX + sizeof(valid))
        put_u32(&question, 0);
    assert_false(node_command_serve(NULL, buf_bytes(&question), &out));
    assert_int_equal(out.size, 0);
    buf_free(&question);
}

#define PAST_TEST(name)    cmocka_unit_test_setup_teardown(name, open_past, close_past)
#define JOURNAL_TEST(name) cmocka_unit_test_setup_teardown(name, open_journal, close_journal)

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAST_TEST(a_sample_describes_only_its_own_interval),
        PAST_TEST(a_reset_of_the_statistics_gives_no_negative_rate),
        PAST_TEST(processor_time_is_in_cores_and_a_removed_link_makes_no_peak),
        PAST_TEST(commits_have_an_exact_mean_and_an_estimated_percentile),
        PAST_TEST(the_history_has_one_hour),
        PAST_TEST(the_times_rise_after_the_clock_was_set_back),
        JOURNAL_TEST(only_lines_about_the_cluster_are_events),
        JOURNAL_TEST(a_line_that_repeats_is_limited_like_in_the_log),
        JOURNAL_TEST(the_oldest_events_are_dropped),
        cmocka_unit_test(a_malformed_command_of_another_node_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
