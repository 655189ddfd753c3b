/* Tests the archive and CHANGES in a node with two shards, without threads and sockets. The test
 * decides when time passes and when the thread of the archive runs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "ops/archive/internal.h"
#include "ops/archive/stream.h"
#include "base/util/mem.h"
#include "exec/state/change_stream.h"
#include "kv_memory.h"
#include "node/internal.h"
#include "server/resp/connection.h"
#include "sim_disk.h"

enum { SECOND_US = 1000 * 1000 };

struct fixture {
    struct config config;
    struct log log;
    struct disk *disk;
    struct kv_env *kv;
    struct turn_time now;
    struct node *node;
    struct session *client;
    struct buf taken;
    bool holds_archive; /* the thread of the archive does not run */
    bool fails_archive; /* its syncs fail */
    bool fills_disk;    /* its next job finds the disk full */
};

static struct turn_time read_clocks(void *context)
{
    return ((struct fixture *)context)->now;
}

static void step(struct fixture *f, uint64_t duration_us)
{
    struct workers *workers = &f->node->workers;
    f->now.boot_us += duration_us;
    f->now.wall_us += duration_us;
    assert_int_equal(node_turn(f->node, (struct net_events){0}), NODE_RUNNING);
    while (worker_run_oldest_job(workers->wal) || worker_run_oldest_job(workers->store) ||
           worker_run_oldest_job(workers->readers) || worker_run_oldest_job(workers->freer) ||
           worker_run_oldest_job(workers->history))
        continue;
    sim_disk_fail(f->disk, f->fails_archive ? SIM_FAULT_SYNC_IO : SIM_FAULT_NONE, true);
    if (f->fills_disk)
        sim_disk_fail(f->disk, SIM_FAULT_WRITE_FULL, false);
    if (!f->holds_archive && worker_run_oldest_job(workers->archive))
        f->fills_disk = false;
    sim_disk_fail(f->disk, SIM_FAULT_NONE, false);
}

static void pass(struct fixture *f, uint64_t duration_us)
{
    for (int i = 0; i < 50; i++)
        step(f, duration_us / 50);
}

static const char *ask(struct fixture *f, const char *format, ...) PRINTF_LIKE(2, 3);
static const char *ask(struct fixture *f, const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    assert_true(server_client_add_input(f->client, bytes_of_string(text)));
    assert_true(server_client_add_input(f->client, BYTES_LITERAL("\r\n")));
    buf_clear(&f->taken);
    for (int i = 0; i < 2000 && f->taken.size == 0; i++) {
        step(f, 1000);
        (void)server_client_read_output(f->client, &f->taken);
    }
    buf_append_u8(&f->taken, 0);
    return (const char *)f->taken.data;
}

static void start(struct fixture *f)
{
    struct buf error = {0};
    struct node_options options = {.config = &f->config,
                                   .log = &f->log,
                                   .disk = f->disk,
                                   .kv = f->kv,
                                   .stop_fd = -1,
                                   .seed = 1,
                                   .read_clocks = read_clocks,
                                   .clock_context = f};
    assert_true(node_open(&f->node, &options, &error));
    buf_free(&error);
    f->client = server_client_new(node_server(f->node));
    assert_string_equal(ask(f, "exists {a}x"), ":0\r\n");
}

static void stop(struct fixture *f)
{
    server_client_free(f->client);
    node_close(f->node);
}

static int open_fixture(void **state)
{
    struct fixture *f = *state = mem_zero(sizeof(*f));
    struct config_messages messages = {0};
    struct bytes text = BYTES_LITERAL("dir /data\nshards 2\nflush-age-ms 20\narchive-keep 800\n");
    f->now = (struct turn_time){.boot_us = SECOND_US, .wall_us = 1700000000000000};
    config_init(&f->config);
    assert_int_equal(config_load_text(&f->config, "test", text, &messages), CONFIG_OK);
    assert_true(log_init(&f->log, LOG_LEVEL_NOTHING, NULL));
    f->disk = sim_disk_new();
    f->kv = kv_memory_new();
    start(f);
    return 0;
}

static int close_fixture(void **state)
{
    struct fixture *f = *state;
    stop(f);
    kv_memory_free(f->kv);
    sim_disk_free(f->disk);
    log_fini(&f->log);
    config_fini(&f->config);
    buf_free(&f->taken);
    mem_free(f);
    return 0;
}

/* ---- a writer and a consumer ---- */

static unsigned long long position_of(const char *reply)
{
    if (strncmp(reply, "*2\r\n$33\r\n", 9) != 0)
        fail_msg("CHANGES has replied %s", reply);
    return strtoull(reply + 9, NULL, 10);
}

/* Sets keys to the values #first, #first + 1 and so on. The keys alternate between the shards. */
static void write_values(struct fixture *f, int first, int count)
{
    for (int number = first; number < first + count; number++)
        assert_string_equal(ask(f, "set {%c}k #%d", "ab"[number % 2], number), "+OK\r\n");
}

/* Reads from a position to the end, which must yield exactly these values. */
static unsigned long long expect_values(struct fixture *f, unsigned long long position, int first,
                                        int count)
{
    int next = first;
    for (const char *at = ""; at != NULL;) {
        const char *reply = ask(f, "changes %llu count 7", position);
        position = position_of(reply);
        at = strchr(reply, '#');
        for (const char *value = at; value != NULL; value = strchr(value + 1, '#'))
            assert_int_equal(strtol(value + 1, NULL, 10), next++);
    }
    assert_int_equal(next, first + count);
    return position;
}

static void expect_error(struct fixture *f, unsigned long long position, const char *code)
{
    const char *reply = ask(f, "changes %llu", position);
    if (strncmp(reply, code, strlen(code)) != 0)
        fail_msg("CHANGES has replied %s", reply);
}

static bool is_compacted(const struct fixture *f)
{
    return shard_log_start(node_shard(f->node, 1)) == shard_applied_index(node_shard(f->node, 1));
}

static size_t count_files(const struct fixture *f)
{
    struct buf names = {0};
    size_t count = 0;
    (void)f->disk->ops->list_dir(f->disk, "/data/archive", &names);
    for (size_t i = 0; i < names.size; i++)
        count += names.data[i] == 0;
    buf_free(&names);
    return count;
}

/* ---- tests ---- */

static void without_a_reader_nothing_is_written(void **state)
{
    struct fixture *f = *state;
    write_values(f, 0, 20);
    pass(f, SECOND_US);
    assert_true(is_compacted(f));
    assert_false(sim_disk_exists(f->disk, "/data/archive"));
    assert_non_null(strstr(ask(f, "info persistence"), "archive_state:off"));
}

static void every_position_continues_exactly_from_files_and_memory_and_after_restarts(void **state)
{
    struct fixture *f = *state;
    unsigned long long positions[8];
    for (int i = 0; i < 8; i++) {
        positions[i] = position_of(ask(f, "changes now"));
        write_values(f, i * 15, 15);
        if (i % 2 == 0)
            pass(f, 110 * SECOND_US); /* The next entries begin new files. */
        if (i % 3 == 0) {
            stop(f);
            start(f);
        }
    }
    for (int i = 0; i < 8; i++)
        (void)expect_values(f, positions[i], i * 15, 120 - i * 15);
    assert_true(count_files(f) >= 8);
}

static void an_idle_shard_delays_no_change_and_idle_shards_come_to_rest(void **state)
{
    struct fixture *f = *state;
    unsigned long long position = position_of(ask(f, "changes now"));
    write_values(f, 0, 1);
    position = expect_values(f, position, 0, 1);
    uint64_t before =
        shard_last_index(node_shard(f->node, 0)) + shard_last_index(node_shard(f->node, 1));
    (void)position_of(ask(f, "changes %llu block 1500", position));
    assert_int_equal(shard_last_index(node_shard(f->node, 0)) +
                         shard_last_index(node_shard(f->node, 1)),
                     before);
}

static void the_archive_ends_after_the_last_use_and_later_writes_are_not_skipped(void **state)
{
    struct fixture *f = *state;
    unsigned long long position = position_of(ask(f, "changes now"));
    write_values(f, 0, 4);
    pass(f, 790 * SECOND_US);
    position = expect_values(f, position, 0, 4);
    pass(f, 799 * SECOND_US);
    assert_true(count_files(f) > 0);
    pass(f, 70 * SECOND_US);
    assert_int_equal(count_files(f), 0);
    f->config.flush_age_ms = 100000; /* The next entries stay in memory. */
    position = shard_watermark_us(node_shard(f->node, 0));
    write_values(f, 5, 1);
    unsigned long long later = position_of(ask(f, "changes now"));
    write_values(f, 6, 2);
    expect_error(f, position, "-LOST ");
    (void)expect_values(f, later, 6, 2);
}

static void old_files_are_deleted_while_a_reader_continues(void **state)
{
    struct fixture *f = *state;
    unsigned long long first = position_of(ask(f, "changes now")), position = first;
    for (int i = 0; i < 12; i++) {
        write_values(f, i * 4, 4);
        pass(f, 300 * SECOND_US);
        position = expect_values(f, position, i * 4, 4);
    }
    assert_in_range(count_files(f), 2, 12);
    expect_error(f, first, "-GAP ");
}

static void a_start_with_a_clock_that_is_ahead_deletes_no_file(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 4; i++) {
        (void)position_of(ask(f, "changes now"));
        write_values(f, i * 2, 2);
        pass(f, 150 * SECOND_US);
    }
    uint64_t first_index = f->node->archive->shards[1].files.at[0].id.first_index;
    stop(f);
    f->now.wall_us += 600 * (uint64_t)SECOND_US;
    start(f);
    pass(f, SECOND_US);
    assert_int_equal(f->node->archive->shards[1].files.at[0].id.first_index, first_index);
}

/* Writes 8 values into several files, and restarts with a clock that is ahead. Returns the position
 * before the values. */
static unsigned long long write_and_leap(struct fixture *f, uint64_t idle_s, uint64_t leap_s)
{
    unsigned long long position = position_of(ask(f, "changes now"));
    for (int i = 0; i < 4; i++) {
        write_values(f, i * 2, 2);
        pass(f, idle_s * SECOND_US / 4);
    }
    stop(f);
    f->config.clock_jump_max_s = 0;
    f->now.wall_us += leap_s * SECOND_US;
    start(f);
    return position;
}

static void the_stream_and_its_files_survive_a_leap_and_restarts(void **state)
{
    struct fixture *f = *state;
    unsigned long long position = write_and_leap(f, 600, 5000);
    for (int count = 8; count < 14; count += 2) {
        write_values(f, count, 2);
        stop(f);
        start(f);
        pass(f, 100 * SECOND_US);
        (void)expect_values(f, position, 0, count + 2);
    }
    pass(f, 110 * SECOND_US);
    expect_error(f, position, "-GAP ");
}

static void a_short_leap_over_the_end_of_a_reader_deletes_nothing(void **state)
{
    struct fixture *f = *state;
    unsigned long long position = write_and_leap(f, 800, 200);
    write_values(f, 8, 2);
    pass(f, 100 * SECOND_US);
    (void)expect_values(f, position, 0, 10);
}

static void a_restart_neither_ends_nor_extends_the_grace_period(void **state)
{
    struct fixture *f = *state;
    (void)write_and_leap(f, 600, 5000);
    size_t count = count_files(f);
    write_values(f, 8, 2);
    pass(f, 200 * SECOND_US);
    stop(f);
    start(f);
    pass(f, 190 * SECOND_US);
    assert_true(count_files(f) >= count);
    pass(f, 20 * SECOND_US);
    assert_int_equal(count_files(f), 0);
    f->config.flush_age_ms = 100000;
    write_values(f, 0, 1);
    struct shard *shard = node_shard(f->node, 1);
    assert_false(archive_entry_has_stream(shard_applied_entry(shard, shard_applied_index(shard))));
}

static void a_lower_archive_keep_applies_without_a_further_use(void **state)
{
    struct fixture *f = *state;
    (void)position_of(ask(f, "changes now"));
    assert_string_equal(ask(f, "config set archive-keep 1"), "+OK\r\n");
    pass(f, 3 * SECOND_US);
    f->config.flush_age_ms = 100000;
    write_values(f, 0, 1);
    struct shard *shard = node_shard(f->node, 1);
    assert_false(archive_entry_has_stream(shard_applied_entry(shard, shard_applied_index(shard))));
    assert_int_equal(count_files(f), 0);
}

static void the_log_waits_for_a_slow_archive(void **state)
{
    struct fixture *f = *state;
    unsigned long long position = position_of(ask(f, "changes now"));
    for (int i = 0; i < 6; i++) {
        f->holds_archive = i % 2 == 0;
        f->fails_archive = i % 2 == 1;
        write_values(f, i * 10, 10);
        pass(f, 4 * SECOND_US);
        assert_false(is_compacted(f));
        f->holds_archive = f->fails_archive = false;
        pass(f, SECOND_US);
        assert_true(is_compacted(f));
    }
    (void)expect_values(f, position, 0, 60);
}

static void check_that_trouble_leaves_a_gap(struct fixture *f, bool *trouble)
{
    unsigned long long position = position_of(ask(f, "changes now"));
    pass(f, SECOND_US);
    *trouble = true;
    for (int i = 0; i < 2; i++) {
        write_values(f, i * 10, 10);
        pass(f, 6 * SECOND_US);
    }
    assert_true(is_compacted(f));
    assert_non_null(strstr(ask(f, "info persistence"), "archive_state:failing"));
    *trouble = false;
    pass(f, SECOND_US);
    unsigned long long later = position_of(ask(f, "changes now"));
    pass(f, SECOND_US);
    write_values(f, 20, 10);
    pass(f, SECOND_US);
    (void)expect_values(f, later, 20, 10);
    for (int i = 0; i < 20 && ask(f, "changes %llu", position)[0] == '*'; i++) {
        position = position_of((const char *)f->taken.data);
    }
    assert_true(position < later);
    expect_error(f, position, "-GAP ");
    assert_non_null(strstr(ask(f, "info persistence"), "archive_state:on"));
}

static void a_stalled_disk_leaves_a_gap_and_does_not_stop_the_log(void **state)
{
    check_that_trouble_leaves_a_gap(*state, &((struct fixture *)*state)->holds_archive);
}

static void a_failing_disk_leaves_a_gap_and_does_not_stop_the_log(void **state)
{
    check_that_trouble_leaves_a_gap(*state, &((struct fixture *)*state)->fails_archive);
}

static void a_write_that_finds_the_disk_full_drops_the_oldest_file_and_is_repeated(void **state)
{
    struct fixture *f = *state;
    unsigned long long first = position_of(ask(f, "changes now"));
    write_values(f, 0, 20);
    pass(f, 110 * SECOND_US);
    unsigned long long later = position_of(ask(f, "changes now"));
    pass(f, SECOND_US);
    f->fills_disk = true;
    write_values(f, 20, 4);
    pass(f, SECOND_US);
    assert_true(is_compacted(f));
    assert_non_null(strstr(ask(f, "info persistence"), "archive_files_dropped:1\r"));
    expect_error(f, first, "-GAP ");
    (void)expect_values(f, later, 20, 4);
}

static void a_wrong_bit_is_a_gap(void **state)
{
    struct fixture *f = *state;
    struct buf path = {0};
    unsigned long long position = position_of(ask(f, "changes now"));
    write_values(f, 0, 10);
    pass(f, SECOND_US);
    archive_append_path(&path, "/data/archive", &f->node->archive->shards[1].files.at[0].id);
    assert_true(sim_disk_flip_bits(f->disk, (const char *)path.data, ARCHIVE_HEADER_SIZE + 9, 1));
    expect_error(f, position, "-GAP ");
    assert_non_null(strstr(ask(f, "info persistence"), "archive_errors:1\r"));
    buf_free(&path);
}

static void a_file_of_another_format_is_a_gap_but_no_damage(void **state)
{
    enum { FORMAT_AT = 8 };
    struct fixture *f = *state;
    struct buf path = {0};
    char log_path[] = "/tmp/quoin-archive-test-XXXXXX", logged[LOG_LINE_MAX + 1] = "";
    unsigned long long position = position_of(ask(f, "changes now"));
    write_values(f, 0, 10);
    pass(f, SECOND_US);
    archive_append_path(&path, "/data/archive", &f->node->archive->shards[1].files.at[0].id);
    assert_true(sim_disk_flip_bits(f->disk, (const char *)path.data, FORMAT_AT, 1 ^ 2));
    int fd = mkstemp(log_path);
    log_fini(&f->log);
    assert_true(log_init(&f->log, LOG_LEVEL_WARNING, log_path));
    assert_int_equal(unlink(log_path), 0);
    expect_error(f, position, "-GAP ");
    assert_true(read(fd, logged, LOG_LINE_MAX) > 0);
    assert_non_null(strstr(logged, (const char *)path.data));
    assert_non_null(strstr(logged, ".arc: format 2 is newer than format 1"));
    assert_null(strstr(logged, "damaged"));
    (void)close(fd);
    buf_free(&path);
}

/* The test switches the stream on without a catalog entry, as if this node lagged in shard 0. */
static void entries_with_changes_are_archived_before_their_reader_is_in_the_catalog(void **state)
{
    struct fixture *f = *state;
    uint64_t until_us = f->now.wall_us + 100 * (uint64_t)SECOND_US;
    change_stream_set(f->node->exec, (struct change_stream_setting){1, until_us});
    pass(f, SECOND_US / 100);
    unsigned long long position = watermarks_highest_us(f->node->watermarks);
    write_values(f, 0, 10);
    pass(f, SECOND_US / 2);
    assert_false(archive_has_reader(f->node->archive, ARCHIVE_FOR_STREAM));
    assert_true(shard_log_start_time_us(node_shard(f->node, 1)) > position);
    (void)expect_values(f, position, 0, 10);
}

static void files_of_another_cluster_are_deleted_and_others_are_kept(void **state)
{
    struct fixture *f = *state;
    static const char foreign[] =
        "/data/archive/0000-0000000000000001-0000000000000000-0000000000000001.arc";
    stop(f);
    assert_int_equal(disk_make_dir(f->disk, "/data/archive"), DISK_OK);
    assert_int_equal(disk_replace_file(f->disk, "/data/archive", foreign, BYTES_LITERAL("x")),
                     DISK_OK);
    assert_int_equal(
        disk_replace_file(f->disk, "/data/archive", "/data/archive/note", BYTES_LITERAL("x")),
        DISK_OK);
    start(f);
    pass(f, SECOND_US);
    assert_false(sim_disk_exists(f->disk, foreign));
    assert_int_equal(count_files(f), 1);
}

static void a_reader_may_be_freed_while_its_file_is_read(void **state)
{
    struct fixture *f = *state;
    struct archive_step first;
    unsigned long long position = position_of(ask(f, "changes now"));
    write_values(f, 0, 10);
    pass(f, SECOND_US);
    for (int i = 0; i < 40; i++) {
        struct archive_stream *stream =
            archive_stream_new(f->node->archive, position - (unsigned)i % 36);
        assert_int_equal(archive_stream_next(stream, &first), ARCHIVE_LOADING);
        archive_stream_park(stream);
    }
    assert_int_equal(f->node->archive->parked_count, 32);
    (void)expect_values(f, position, 0, 10);
    pass(f, 11 * SECOND_US);
    assert_true(list_is_empty(&f->node->archive->parked));
    assert_true(list_is_empty(&f->node->archive->orphans));
}

static void parked_streams_keep_a_bounded_size_of_large_entries(void **state)
{
    struct fixture *f = *state;
    unsigned long long position = position_of(ask(f, "changes now"));
    write_values(f, 0, 1);
    assert_string_equal(ask(f, "eval \"redis.call('set', KEYS[1], string.rep('x', 5e6))\" 1 {b}k"),
                        "$-1\r\n");
    pass(f, SECOND_US);
    for (int i = 0; i < 6; i++)
        assert_non_null(strstr(ask(f, "changes %llu count 1", position), "#0"));
    assert_int_equal(f->node->archive->parked_count, 3); /* Each has loaded 10 MB. */
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_fixture, close_fixture)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(without_a_reader_nothing_is_written),
        TEST(every_position_continues_exactly_from_files_and_memory_and_after_restarts),
        TEST(an_idle_shard_delays_no_change_and_idle_shards_come_to_rest),
        TEST(the_archive_ends_after_the_last_use_and_later_writes_are_not_skipped),
        TEST(old_files_are_deleted_while_a_reader_continues),
        TEST(a_start_with_a_clock_that_is_ahead_deletes_no_file),
        TEST(the_stream_and_its_files_survive_a_leap_and_restarts),
        TEST(a_short_leap_over_the_end_of_a_reader_deletes_nothing),
        TEST(a_restart_neither_ends_nor_extends_the_grace_period),
        TEST(a_lower_archive_keep_applies_without_a_further_use),
        TEST(the_log_waits_for_a_slow_archive),
        TEST(a_stalled_disk_leaves_a_gap_and_does_not_stop_the_log),
        TEST(a_failing_disk_leaves_a_gap_and_does_not_stop_the_log),
        TEST(a_write_that_finds_the_disk_full_drops_the_oldest_file_and_is_repeated),
        TEST(a_wrong_bit_is_a_gap),
        TEST(a_file_of_another_format_is_a_gap_but_no_damage),
        TEST(entries_with_changes_are_archived_before_their_reader_is_in_the_catalog),
        TEST(files_of_another_cluster_are_deleted_and_others_are_kept),
        TEST(a_reader_may_be_freed_while_its_file_is_read),
        TEST(parked_streams_keep_a_bounded_size_of_large_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
