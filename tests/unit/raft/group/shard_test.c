/* Tests for one shard on a simulated disk: when entries count as durable, the order of flush,
 * logged flushed index and compaction, and restarts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/codec/rows.h"
#include "collect.h"
#include "kv_memory.h"
#include "sim_disk.h"
#include "raft/group/internal.h"

struct box {
    struct disk *disk;
    struct kv_env *kv;
    struct wal *wal;
    struct shard *shard;
    struct worker *wal_worker, *store_worker;
    uint64_t boot_us;
    bool holds_wal;
    bool wants_flush;
    /* The newest entry that may have been acknowledged, including earlier starts. */
    uint64_t applied;
};

static struct shard_options options_of(struct box *box, const struct wal_group_state *group,
                                       bool is_fresh)
{
    return (struct shard_options){
        .node_id = SHARD_NODE_ID,
        .seed = 3,
        .wal = box->wal,
        .recovered = group,
        .wal_is_fresh = is_fresh,
        .boot_us = box->boot_us,
        .wall_us = box->boot_us,
        .store = {.dir = "/shard",
                  .disk = box->disk,
                  .env = box->kv,
                  .identity = 9,
                  .create = group->hard.term == 0},
    };
}

static bool try_open(struct box *box, struct buf *error)
{
    struct wal_options options = {.dir = "/wal", .group_count = 1, .segment_size = 8192};
    struct wal_recovery *recovery;
    struct buf note = {0};
    enum wal_err err = wal_open(&box->wal, box->disk, &options, &recovery, &note, error);
    buf_free(&note);
    if (err != WAL_OK)
        return false;
    struct shard_options shard = options_of(box, &recovery->groups[0], recovery->fresh);
    bool is_open = shard_open(&box->shard, &shard, error);
    wal_recovery_free(recovery);
    box->wal_worker = worker_new_manual(8);
    box->store_worker = worker_new_manual(8);
    return is_open;
}

static void open(struct box *box)
{
    struct buf error = {0};
    bool is_open = try_open(box, &error);
    if (!is_open)
        print_error("%.*s\n", (int)error.size, (const char *)error.data);
    assert_true(is_open);
    buf_free(&error);
}

static void take_jobs(struct box *box)
{
    (void)worker_complete_jobs(box->wal_worker);
    (void)worker_complete_jobs(box->store_worker);
}

static void close(struct box *box)
{
    while (worker_run_oldest_job(box->store_worker) || worker_run_oldest_job(box->wal_worker))
        continue;
    take_jobs(box);
    worker_free(box->wal_worker);
    worker_free(box->store_worker);
    shard_close(box->shard);
    wal_free(box->wal);
    box->shard = NULL;
    box->wal = NULL;
}

static void init(struct box *box)
{
    *box = (struct box){.disk = sim_disk_new(), .boot_us = 1000000};
    box->kv = kv_memory_new_on(box->disk);
    open(box);
}

static void fini(struct box *box)
{
    close(box);
    kv_memory_free(box->kv);
    sim_disk_free(box->disk);
}

/* Checks the order of log start, logged flushed index and flushed index (L3), which must always be
 * valid. */
static void check_order(struct box *box)
{
    struct shard_status status = shard_status(box->shard);
    assert_true(status.base <= status.logged_flushed && status.logged_flushed <= status.flushed);
    assert_true(status.flushed <= status.applied && status.applied <= status.commit);
    assert_true(status.commit <= status.last);
}

static void turn(struct box *box)
{
    while (!box->holds_wal && worker_run_oldest_job(box->wal_worker))
        continue;
    while (worker_run_oldest_job(box->store_worker))
        continue;
    take_jobs(box);
    box->boot_us += 10000;
    shard_tick(box->shard, box->boot_us);
    collect(box->shard, box->boot_us);
    shard_acknowledge_durable(box->shard, box->boot_us);
    wal_request_due_sync(box->wal, box->boot_us);
    (void)wal_submit(box->wal, box->wal_worker);
    struct entry *entry;
    while ((entry = shard_next_committed(box->shard)) != NULL) {
        shard_apply(box->shard, entry, box->boot_us / 1000);
        box->applied = entry->index;
    }
    struct fsm_flush_policy policy = {
        .bytes_max = 1 << 30, .age_ms = UINT64_MAX / 2, .is_wanted = box->wants_flush};
    shard_flush(box->shard, &policy, box->boot_us / 1000, box->store_worker);
    check_order(box);
}

static void turns(struct box *box, int count)
{
    for (int i = 0; i < count; i++)
        turn(box);
}

static void serve(struct box *box)
{
    for (int i = 0; i < 300 && !shard_may_execute(box->shard); i++)
        turn(box);
    assert_true(shard_may_execute(box->shard));
}

/* Proposes an entry with one row, whose key is the index of the entry. */
static uint64_t propose_value(struct box *box, size_t size)
{
    struct buf payload = {0};
    uint8_t key[5] = {'N'};
    put_be32(key + 1, (uint32_t)shard_next_index(box->shard));
    put_le64(buf_extend(&payload, ENTRY_STAMP_SIZE),
             shard_advance_log_time_us(box->shard, box->boot_us, box->boot_us));
    uint8_t *value = mem_zero(size);
    value[0] = 7;
    rows_append(&payload, ROW_PUT, bytes_of(key, 5), bytes_of(value, size));
    mem_free(value);
    return shard_propose(box->shard, &payload);
}

static uint64_t propose(struct box *box)
{
    return propose_value(box, 16);
}

static bool has_row(struct box *box, uint64_t index)
{
    uint8_t key[5] = {'N'};
    put_be32(key + 1, (uint32_t)index);
    struct bytes keys[1] = {bytes_of(key, sizeof(key))};
    struct store_read read = {.keys = keys, .key_count = 1};
    struct store *store = box->shard->fsm.store;
    assert_true(store_read_begin(store, &read));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(store, &read), STORE_OK);
    struct bytes rest = buf_bytes(&read.rows);
    struct row row;
    assert_int_equal(rows_next(&rest, &row), ROWS_OK);
    bool is_there = row.op != ROW_DELETE;
    store_read_fini(&read);
    return is_there;
}

/* ---- when entries count as durable ---- */

static void nothing_is_applied_before_the_log_holds_it_synced(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    box.holds_wal = true;
    uint64_t index = propose(&box);
    turns(&box, 20);
    assert_true(box.applied < index);
    assert_false(has_row(&box, index));
    box.holds_wal = false;
    turns(&box, 3);
    assert_int_equal(box.applied, index);
    assert_true(has_row(&box, index));
    fini(&box);
}

static void a_new_leader_serves_only_after_its_own_entry_is_applied(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    box.holds_wal = true;
    turns(&box, 300);
    assert_false(shard_may_execute(box.shard));
    box.holds_wal = false;
    serve(&box);
    assert_int_equal(box.applied, 1);
    fini(&box);
}

/* ---- log time (L10) ---- */

static void time_ahead_of_the_wall_clock_advances_at_nine_tenths_at_any_call_rate(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    uint64_t boot = box.boot_us, wall = 5000000000;
    uint64_t begin = shard_advance_log_time_us(box.shard, boot, wall);
    assert_int_equal(begin, wall);
    wall -= 3600000000; /* The clock is set back by an hour. */
    uint64_t now = begin;
    for (int i = 0; i < 1000; i++) {
        boot += 7; /* A turn takes less than ten microseconds. */
        wall += 7;
        uint64_t next = shard_advance_log_time_us(box.shard, boot, wall);
        assert_true(next >= now);
        now = next;
    }
    assert_in_range(now - begin, 6300 - 9, 6300);
    wall += 3600000000; /* The clock is corrected. Log time advances at once. */
    assert_int_equal(shard_advance_log_time_us(box.shard, boot + 7, wall), wall);
    fini(&box);
}

static void the_times_of_entries_increase_strictly_and_follow_the_causal_time(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    assert_int_equal(shard_take_entry_time_us(box.shard, 1000, 0), 1000);
    assert_int_equal(shard_take_entry_time_us(box.shard, 1000, 0), 1001);
    assert_int_equal(shard_take_entry_time_us(box.shard, 1001, 900), 1002);
    assert_int_equal(shard_take_entry_time_us(box.shard, 1001, 5000000000), 5000000000);
    assert_int_equal(shard_log_time_us(box.shard, box.boot_us), 5000000000);
    assert_true(shard_has_proposed_time(box.shard, 5000000000));
    assert_false(shard_has_proposed_time(box.shard, 5000000001));
    assert_int_equal(shard_watermark_us(box.shard), 0); /* no entry is applied */
    fini(&box);
}

/* ---- flush, flushed index, compaction ---- */

static void the_log_is_compacted_only_up_to_the_logged_flushed_index(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    uint64_t index = 0;
    for (int i = 0; i < 10; i++)
        index = propose(&box);
    turns(&box, 3);
    assert_true(shard_backlog_bytes(box.shard) > 0);
    box.wants_flush = true;
    turn(&box); /* The flush was submitted to the worker. */
    box.holds_wal = true;
    turns(&box, 10); /* The flushed index was written to the log, but not synced. */
    struct shard_status status = shard_status(box.shard);
    assert_int_equal(status.flushed, index);
    assert_true(status.logged_flushed < index && status.base < index);
    box.holds_wal = false;
    turns(&box, 10);
    status = shard_status(box.shard);
    assert_int_equal(status.logged_flushed, index);
    assert_int_equal(status.base, index);
    assert_int_equal(shard_backlog_bytes(box.shard), 0);
    fini(&box);
}

static void a_lower_limit_of_the_backlog_applies_only_to_later_entries(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    shard_set_apply_backlog_max(box.shard, 1 << 20);
    (void)propose(&box);
    turns(&box, 3);
    shard_set_apply_backlog_max(box.shard, 2);
    assert_false(shard_backlog_is_full(box.shard) || shard_log_is_full(box.shard));
    (void)propose(&box);
    turns(&box, 3);
    shard_set_apply_backlog_max(box.shard, 1); /* Only a flush permits another exception. */
    assert_true(shard_backlog_is_full(box.shard));
    fini(&box);
}

/* Freeing hundreds of megabytes at once would stop the event loop. */
static void one_turn_frees_only_some_megabytes_of_the_log(void **state)
{
    (void)state;
    enum { MIB = 1 << 20, COUNT = 30 };
    struct box box;
    init(&box);
    serve(&box);
    for (int i = 0; i < COUNT; i++)
        (void)propose_value(&box, MIB);
    turns(&box, 10);
    box.wants_flush = true;
    size_t most = 0;
    for (int i = 0; i < 60; i++) {
        size_t before = box.shard->log.bytes;
        turn(&box);
        size_t freed = before > box.shard->log.bytes ? before - box.shard->log.bytes : 0;
        most = freed > most ? freed : most;
    }
    assert_int_equal(box.shard->log.bytes, 0);
    assert_in_range(most, MIB, 8 * MIB);
    fini(&box);
}

/* ---- restarts ---- */

static void a_restart_replays_what_was_not_flushed_and_nothing_else(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    uint64_t flushed = propose(&box);
    box.wants_flush = true;
    turns(&box, 10);
    box.wants_flush = false;
    uint64_t last = propose(&box);
    turns(&box, 5);
    close(&box);
    kv_memory_crash(box.kv);
    open(&box);
    struct shard_status status = shard_status(box.shard);
    assert_int_equal(status.start, SHARD_START_REPLAYED);
    assert_int_equal(status.start_replayed, last - flushed);
    assert_int_equal(status.applied, flushed);
    assert_false(has_row(&box, last)); /* An entry in the log is not necessarily committed (L4). */
    serve(&box);
    assert_true(has_row(&box, last));
    fini(&box);
}

/* The power fails at each step of a run with flushes, flushed indexes and compactions. Each entry
 * that may have been acknowledged must exist afterwards, and the restart must detect no
 * contradiction. */
static void power_loss_at_any_step_loses_nothing_that_was_applied(void **state)
{
    (void)state;
    uint64_t steps = 0;
    bool is_cut = true;
    for (; is_cut; steps += 2) {
        struct box box;
        struct prng prng = prng_init(steps);
        init(&box);
        serve(&box);
        sim_disk_cut_power_after(box.disk, steps);
        const char *why;
        for (int i = 0; i < 100 && !wal_failed(box.wal, &why); i++) {
            box.wants_flush = i % 7 == 0;
            (void)propose(&box);
            turn(&box);
        }
        is_cut = wal_failed(box.wal, &why);
        close(&box);
        sim_disk_crash(box.disk, &prng, SIM_CRASH_DRAW);
        kv_memory_crash(box.kv);
        uint64_t applied = box.applied;
        open(&box);
        serve(&box);
        assert_true(box.applied > applied);
        for (uint64_t index = 2; index <= applied; index++)
            assert_true(has_row(&box, index));
        fini(&box);
    }
    assert_true(steps > 150);
}

/* ---- contradictions between log and rows (L4) ---- */

struct refusal {
    bool is_fresh;
    struct wal_position base, flushed;
    size_t entries;
    uint64_t term;    /* term of the entries */
    const char *text; /* the expected error; NULL: the start succeeds */
};

static void refused(struct box *box, const struct refusal *refusal)
{
    struct entry *entries[32];
    for (size_t i = 0; i < refusal->entries; i++) {
        entries[i] = entry_new(ENTRY_NOOP, NULL, 0);
        entries[i]->index = refusal->base.index + i + 1;
        entries[i]->term = refusal->term;
    }
    struct wal_group_state group = {
        .hard = {.term = 9, .vote = 1},
        .base = refusal->base,
        .flushed = refusal->flushed,
        .entries = entries,
        .entry_count = refusal->entries,
    };
    struct shard_options options = options_of(box, &group, refusal->is_fresh);
    struct buf error = {0};
    bool is_open = shard_open(&box->shard, &options, &error);
    buf_append_u8(&error, 0);
    assert_int_equal(is_open, refusal->text == NULL);
    if (refusal->text != NULL)
        assert_non_null(strstr((const char *)error.data, refusal->text));
    shard_close(box->shard);
    box->shard = NULL;
    for (size_t i = 0; i < refusal->entries; i++)
        entry_release(entries[i]);
    buf_free(&error);
}

static void a_restart_refuses_rows_and_log_that_do_not_connect(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    uint64_t index = 0;
    for (int i = 0; i < 5; i++)
        index = propose(&box);
    box.wants_flush = true;
    turns(&box, 10);
    uint64_t term = shard_status(box.shard).term;
    assert_int_equal(shard_status(box.shard).flushed, index);
    close(&box);
    kv_memory_crash(box.kv);
    const struct refusal CASES[] = {
        {true, {0, 0}, {0, 0}, 0, 0, "the write-ahead log is missing"},
        {false, {0, 0}, {0, 0}, index - 1, term, "ends before LevelDB"},
        {false, {0, 0}, {0, 0}, index, term, NULL},
        {false, {0, 0}, {0, 0}, index + 3, term, NULL},
        {false, {index, term}, {index, term}, 0, term, NULL},
        {false, {index, term}, {index, term}, 2, term, NULL},
        {false, {0, 0}, {index + 1, term}, index + 2, term, "behind the snapshot mark"},
        {false, {index + 1, term}, {index + 1, term}, 2, term, "behind the snapshot mark"},
        {false, {0, 0}, {0, 0}, index + 1, term + 1, "disagree about the applied entry"},
        {false, {index, term + 1}, {index, term + 1}, 1, term + 1, "disagree about the applied"},
    };
    for (size_t i = 0; i < sizeof(CASES) / sizeof(CASES[0]); i++)
        refused(&box, &CASES[i]);
    kv_memory_free(box.kv);
    sim_disk_free(box.disk);
}

/* ---- what the node sees of a shard ---- */

static void a_single_member_leads_until_it_resigns(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    uint64_t term = shard_term(box.shard);
    assert_int_equal(shard_lead_term(box.shard), term);
    assert_true(shard_deadline_us(box.shard) <= box.boot_us + 1000000); /* the next heartbeat */
    assert_true(shard_has_lease(box.shard, box.boot_us));
    assert_false(shard_commits_without_this_node(box.shard));
    assert_int_equal(shard_transfer_leadership(box.shard, box.boot_us, 9), RAFT_UNKNOWN);
    assert_false(shard_is_transferring(box.shard));
    /* Keepalives of a node that is no member change nothing. */
    shard_handle_keepalive(box.shard, box.boot_us, 9, term);
    shard_handle_keepalive_answer(box.shard, box.boot_us, 9, term);
    assert_int_equal(shard_lead_term(box.shard), term);
    shard_resign(box.shard);
    for (int i = 0; i < 300 && shard_lead_term(box.shard) <= term; i++)
        turn(&box);
    assert_true(shard_lead_term(box.shard) > term);
    fini(&box);
}

static void a_flush_moves_the_rows_from_the_buffer_to_leveldb(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    for (int i = 0; i < 5; i++)
        (void)propose(&box);
    turns(&box, 3);
    struct shard_buffer buffer = shard_buffer(box.shard);
    assert_int_equal(buffer.rows, 5);
    assert_true(buffer.bytes > 0 && buffer.memory >= buffer.bytes);
    uint64_t flushes = shard_store_counters(box.shard).flushes;
    box.wants_flush = true;
    turns(&box, 20);
    assert_true(shard_store_counters(box.shard).flushes > flushes);
    assert_int_equal(shard_buffer(box.shard).rows, 0);
    fini(&box);
}

static void many_batches_can_wait_for_the_disk(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    box.holds_wal = true;
    uint64_t last = 0;
    for (int i = 0; i < 300; i++) {
        last = propose(&box);
        turn(&box);
    }
    assert_true(box.applied < last - 298);
    box.holds_wal = false;
    turns(&box, 5);
    assert_int_equal(box.applied, last);
    fini(&box);
}

static void each_kind_of_start_has_a_name(void **state)
{
    (void)state;
    static const struct {
        enum shard_start start;
        const char *name;
    } CASES[] = {
        {SHARD_START_FRESH, "fresh"},
        {SHARD_START_SKIPPED, "skipped"},
        {SHARD_START_REPLAYED, "replayed"},
        {SHARD_START_INSTALLED, "installed"},
        {SHARD_START_REINSTALLED, "reinstalled"},
        {SHARD_START_ROWS_LOST, "rows_lost"},
    };
    for (size_t i = 0; i < sizeof(CASES) / sizeof(CASES[0]); i++)
        assert_string_equal(shard_start_text(CASES[i].start), CASES[i].name);
}

/* A leader may have more unflushed rows than a follower. While it prepares a large entry, nothing
 * is flushed. If it then loses the leadership, it must apply this entry before it pauses. */
static void a_prepared_entry_is_applied_before_a_follower_pauses(void **state)
{
    (void)state;
    struct box box;
    init(&box);
    serve(&box);
    (void)propose(&box);
    turns(&box, 3);
    box.shard->apply_backlog_max = 1;
    shard_set_helper(box.shard, box.store_worker, 1);
    struct buf payload = {0};
    put_le64(buf_extend(&payload, ENTRY_STAMP_SIZE),
             shard_advance_log_time_us(box.shard, box.boot_us, box.boot_us));
    for (int i = 0; i < 10; i++)
        rows_append(&payload, ROW_PUT, BYTES_LITERAL("N1234"), BYTES_LITERAL("0123456789abcdef"));
    uint64_t index = shard_propose(box.shard, &payload);
    for (int i = 0; i < 10 && !box.shard->fsm.is_preparing; i++)
        turn(&box);
    assert_true(box.shard->fsm.is_preparing);
    uint64_t term = box.shard->lead_term;
    box.shard->lead_term = 0;
    assert_true(worker_run_oldest_job(box.store_worker));
    take_jobs(&box);
    struct entry *entry = shard_next_committed(box.shard);
    assert_non_null(entry);
    assert_int_equal(entry->index, index);
    shard_apply(box.shard, entry, box.boot_us / 1000);
    box.shard->lead_term = term;
    fini(&box);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_applied_before_the_log_holds_it_synced),
        cmocka_unit_test(a_new_leader_serves_only_after_its_own_entry_is_applied),
        cmocka_unit_test(time_ahead_of_the_wall_clock_advances_at_nine_tenths_at_any_call_rate),
        cmocka_unit_test(the_times_of_entries_increase_strictly_and_follow_the_causal_time),
        cmocka_unit_test(the_log_is_compacted_only_up_to_the_logged_flushed_index),
        cmocka_unit_test(a_lower_limit_of_the_backlog_applies_only_to_later_entries),
        cmocka_unit_test(one_turn_frees_only_some_megabytes_of_the_log),
        cmocka_unit_test(a_restart_replays_what_was_not_flushed_and_nothing_else),
        cmocka_unit_test(power_loss_at_any_step_loses_nothing_that_was_applied),
        cmocka_unit_test(a_restart_refuses_rows_and_log_that_do_not_connect),
        cmocka_unit_test(a_single_member_leads_until_it_resigns),
        cmocka_unit_test(a_flush_moves_the_rows_from_the_buffer_to_leveldb),
        cmocka_unit_test(many_batches_can_wait_for_the_disk),
        cmocka_unit_test(each_kind_of_start_has_a_name),
        cmocka_unit_test(a_prepared_entry_is_applied_before_a_follower_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
