/* Tests for suspended tasks when leadership is lost and another leader replaces their rows. No
 * partial change may be proposed, and no old value may be returned as the current one (L1, L7,
 * L9). */
#include "exec/task/lend.h"
#include "exec_rival.h"

#include "base/codec/row_key.h"

#include "exec/state/open_entry.h"
#include "exec/task/task.h"

/* ---- tasks that are suspended in the middle ---- */

static const char *const MOVED_0 = "-MOVED 0 host:7003\r\n";

/* Starts a transaction that changes `n` and then waits for a cold key. */
static void suspend(struct fixture *f, const char *lines)
{
    f->a.database = 1;
    call(f, &f->a, "SET cold v");
    f->a.database = 0;
    box_restart(&f->box);
    call(f, &f->a, "SET n 1");
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_exec(&f->box, &f->a, lines);
    box_end(&f->box);
    assert_false(f->a.is_done);
    assert_non_null(f->box.exec->shards[0].holder);
}

static void a_suspended_transaction_ends_without_a_change_and_is_sent_away(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    suspend(f, "INCR n\nSELECT 1\nAPPEND cold x\nSELECT 0\nINCR n");
    uint64_t last = shard_last_index(shard_of(f, 0));
    /* The node may report the new leader before the Raft core steps down. */
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    assert_string_equal(box_reply(&f->a), MOVED_0);
    assert_int_equal(f->a.request.result.gate_count, 0);
    assert_true(f->a.request.result.has_failed && f->a.request.result.changes == 0);
    assert_int_equal(f->a.database, 0);
    assert_null(f->box.exec->shards[0].holder);
    assert_int_equal(shard_last_index(shard_of(f, 0)), last);
    f->box.holds_readers = false;
    leader_set_address(f->box.exec, 0, "");
    win(f);
    assert_string_equal(call(f, &f->a, "GET n"), "$1\r\n1\r\n");
    f->a.database = 1;
    assert_string_equal(call(f, &f->a, "GET cold"), "$1\r\nv\r\n");
    fixture_free(f);
}

/* The open entry is larger than EXEC_ENTRY_CLOSE_SIZE, at which an entry is usually closed. */
static void a_suspended_transaction_with_a_full_entry_proposes_none_of_it(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf lines = {0};
    buf_append_string(&lines, "SET big ");
    memset(buf_extend(&lines, EXEC_ENTRY_CLOSE_SIZE + 1), 'x', EXEC_ENTRY_CLOSE_SIZE + 1);
    buf_append_string(&lines, "\nSELECT 1\nGET cold");
    buf_append_u8(&lines, 0);
    suspend(f, (const char *)lines.data);
    assert_true(f->box.exec->shards[0].cache->open_size >= EXEC_ENTRY_CLOSE_SIZE);
    uint64_t last = shard_last_index(shard_of(f, 0));
    lose(f, 0);
    assert_true(f->a.is_done);
    assert_int_equal(shard_last_index(shard_of(f, 0)), last);
    f->box.holds_readers = false;
    win(f);
    f->a.database = 0;
    assert_string_equal(call(f, &f->a, "EXISTS big"), ":0\r\n");
    buf_free(&lines);
    fixture_free(f);
}

/* Unlike a transaction, a script can continue after a command has failed. */
static void a_script_that_waits_for_a_key_changes_nothing_more(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    f->a.database = 1;
    call(f, &f->a, "SET cold v");
    f->a.database = 0;
    box_restart(&f->box);
    call(f, &f->a, "SET n 1");
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_send(&f->box, &f->a,
             "EVAL redis.call('incr','n');redis.call('select',1);pcall(redis.call,'get','cold');"
             "redis.call('select',0);redis.call('incr','n') 0");
    box_end(&f->box);
    assert_false(f->a.is_done);
    uint64_t last = shard_last_index(shard_of(f, 0));
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    assert_string_equal(box_reply(&f->a), MOVED_0);
    assert_int_equal(shard_last_index(shard_of(f, 0)), last);
    f->box.holds_readers = false;
    leader_set_address(f->box.exec, 0, "");
    win(f);
    assert_string_equal(call(f, &f->a, "GET n"), "$1\r\n1\r\n");
    fixture_free(f);
}

/* Each call returns a time that is one slice later, so the script is suspended at each tick. */
static uint64_t measure_slices_us(void)
{
    static uint64_t now_us;
    return now_us += 10000;
}

static void a_script_that_gave_way_changes_nothing_more(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET n 1");
    f->box.exec->measure_us = measure_slices_us;
    box_begin(&f->box);
    box_send(&f->box, &f->a, "EVAL while(true)do(pcall)(redis.call,'incr','n')end 0");
    box_end(&f->box);
    assert_false(f->a.is_done);
    box_turns(&f->box, 3);
    assert_false(f->a.is_done);
    uint64_t last = shard_last_index(shard_of(f, 0));
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    box_wait(&f->box, &f->a);
    assert_string_equal(box_reply(&f->a), MOVED_0);
    assert_int_equal(shard_last_index(shard_of(f, 0)), last);
    leader_set_address(f->box.exec, 0, "");
    win(f);
    assert_string_equal(call(f, &f->a, "GET n"), "$1\r\n1\r\n");
    fixture_free(f);
}

static void a_suspended_transaction_of_another_shard_goes_on(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2); /* {b} is in shard 0, {a} in shard 1 */
    f->a.database = 1;
    call(f, &f->a, "SET {b}cold v");
    f->a.database = 0;
    box_restart(&f->box);
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_exec(&f->box, &f->a, "INCR {b}n\nSELECT 1\nGET {b}cold");
    box_end(&f->box);
    assert_false(f->a.is_done);
    lose(f, 1);
    assert_false(f->a.is_done);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    assert_string_equal(box_reply(&f->a), "*3\r\n:1\r\n+OK\r\n$1\r\nv\r\n");
    fixture_free(f);
}

/* The transaction reads the keys of all shards, and has an open entry in its own. If another shard
 * is lost, this entry must still be proposed completely or not at all. */
static void a_transaction_that_looks_at_a_lost_shard_is_still_one_entry(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    call(f, &f->a, "SET {b}k v");
    call(f, &f->a, "SET {a}k v");
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_exec(&f->box, &f->a, "SET {b}one 1\nKEYS *\nSET {b}two 2");
    box_end(&f->box);
    assert_false(f->a.is_done);
    lose(f, 1);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    assert_int_equal(strncmp(box_reply(&f->a), "*3\r\n", 4), 0);
    assert_string_equal(call(f, &f->b, "EXISTS {b}one {b}two"), ":2\r\n");
    fixture_free(f);
}

/* A new leader may not have applied all committed entries. It serves only after its first own entry
 * is committed. */
static void keys_does_not_read_a_shard_that_is_won_meanwhile(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    call(f, &f->a, "SET {a}k v");
    call(f, &f->a, "SET {b}k v");
    lose(f, 1);
    f->box.holds_readers = true;
    send(f, &f->a, "KEYS *");
    f->box.puppets[1].stores_none = true;
    for (int i = 0; i < 3000 && !exec_leads(&f->box.exec->shards[1]); i++)
        box_turn(&f->box);
    assert_true(exec_leads(&f->box.exec->shards[1]));
    assert_false(shard_may_execute(shard_of(f, 1)));
    f->box.holds_readers = false;
    box_turns(&f->box, 5);
    assert_string_equal(box_reply(&f->a), "*1\r\n$4\r\n{b}k\r\n");
    fixture_free(f);
}

static void a_transaction_that_reads_a_shard_while_it_is_lost_starts_again(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    call(f, &f->a, "SET {a}k v");
    box_turns(&f->box, 5);
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_exec(&f->box, &f->a, "INCR {b}one\nKEYS {a}*\nSET {b}two 2");
    box_end(&f->box);
    while (worker_run_oldest_job(f->box.readers)) /* reads the keys of the first shard */
        continue;
    box_turn(&f->box);
    assert_false(f->a.is_done);
    lose(f, 1);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    assert_string_equal(box_reply(&f->a), "*3\r\n:1\r\n*1\r\n$4\r\n{a}k\r\n+OK\r\n");
    assert_string_equal(call(f, &f->b, "EXISTS {b}one {b}two"), ":2\r\n");
    fixture_free(f);
}

static void a_transaction_does_not_count_a_change_that_is_replaced_later(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    uint64_t applied = shard_applied_index(shard_of(f, 1));
    f->box.puppets[1].stores_none = true;
    send(f, &f->b, "SET {a}k v");
    box_begin(&f->box);
    box_exec(&f->box, &f->a, "SET {b}k v\nDBSIZE");
    box_end(&f->box);
    box_turns(&f->box, 5);
    assert_false(f->a.is_done);
    rival_replaces(f, 1, applied);
    f->box.puppets[1].stores_none = false;
    box_turns(&f->box, 2);
    win(f);
    box_wait(&f->box, &f->a);
    assert_string_equal(box_reply(&f->a), "*2\r\n+OK\r\n:1\r\n");
    fixture_free(f);
}

static void a_transaction_without_a_leader_in_one_shard_holds_no_locks_and_fails(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    f->box.limits.outcome_wait_us = 100000; /* 100 turns; an election takes longer */
    exec_set_limits(f->box.exec, f->box.limits);
    lose(f, 1);
    send(f, &f->a, "MSET {b}k new {a}k new");
    assert_string_equal(call(f, &f->b, "SET {b}k other"), "+OK\r\n");
    assert_false(f->a.is_done);
    box_turns(&f->box, 150);
    assert_true(f->a.is_done);
    assert_string_equal(box_reply(&f->a), "-CLUSTERDOWN Shard 1 has had no leader for "
                                          "forward-timeout; nothing was changed\r\n");
    win(f);
    assert_string_equal(call(f, &f->b, "MGET {b}k {a}k"), "*2\r\n$5\r\nother\r\n$-1\r\n");
    fixture_free(f);
}

static void walks_of_a_lost_shard_are_sent_away(void **state)
{
    (void)state;
    static const char *const LINES[] = {"KEYS *", "SCAN 0", "RANDOMKEY", "DEBUG RELOAD"};
    for (size_t i = 0; i < COUNT_OF(LINES); i++) {
        struct fixture *f = fixture_new(1);
        call(f, &f->a, "SET k v");
        box_restart(&f->box);
        f->box.holds_readers = true;
        send(f, &f->a, LINES[i]);
        box_turns(&f->box, 3);
        assert_false(f->a.is_done);
        leader_set_address(f->box.exec, 0, "host:7003");
        lose(f, 0);
        uint64_t last = shard_last_index(shard_of(f, 0));
        rival_commits(f, 0); /* Entries of other leaders are applied while the task waits. */
        box_turns(&f->box, 2);
        f->box.holds_readers = false;
        box_turns(&f->box, 10);
        assert_string_equal(box_reply(&f->a), MOVED_0);
        assert_int_equal(shard_last_index(shard_of(f, 0)), last + 1);
        assert_true(list_is_empty(&f->box.exec->tasks->all));
        fixture_free(f);
    }
}

static void a_walk_over_several_shards_names_the_one_that_was_lost(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    f->box.holds_readers = true;
    send(f, &f->a, "KEYS *");
    assert_false(f->a.is_done);
    leader_set_address(f->box.exec, 1, "host:7003");
    lose(f, 1);
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_string_equal(box_reply(&f->a), "-MOVED 8192 host:7003\r\n");
    fixture_free(f);
}

static void a_walk_over_several_shards_is_forwarded_to_all_of_them(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    f->box.holds_readers = true;
    send(f, &f->a, "KEYS *");
    assert_false(f->a.is_done);
    /* Like a single node that has become a cluster. Later walks are forwarded from the start. */
    leader_enable_forwarding(f->box.exec);
    send(f, &f->b, "DBSIZE");
    lose(f, 1);
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_true(f->a.is_done && f->b.is_done);
    assert_int_equal(f->b.request.result.redirect.shard, SHARD_ALL);
    assert_int_equal(f->a.request.result.redirect.reason, EXEC_REDIRECT_LEADER);
    assert_int_equal(f->a.request.result.redirect.shard, SHARD_ALL);
    fixture_free(f);
}

static void a_request_that_waits_for_a_key_is_sent_away_and_its_load_forgotten(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    box_restart(&f->box);
    f->box.holds_readers = true;
    send(f, &f->a, "GET k");
    assert_false(f->a.is_done);
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_string_equal(box_reply(&f->a), "-MOVED 7629 host:7003\r\n");
    leader_set_address(f->box.exec, 0, "");
    win(f);
    assert_string_equal(call(f, &f->a, "GET k"), "$1\r\nv\r\n");
    fixture_free(f);
}

/* The open entry of a suspended task already uses the next log index. A change of members must not
 * use the same index. */
static void the_next_index_is_spoken_for_while_an_entry_is_open(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    assert_false(lend_has_open_entry(f->box.exec, 0));
    suspend(f, "INCR n\nSELECT 1\nGET cold");
    assert_true(lend_has_open_entry(f->box.exec, 0));
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    assert_false(lend_has_open_entry(f->box.exec, 0));
    fixture_free(f);
}

/* ---- rows that another node has sent ---- */

/* Returns the M and N rows of LevelDB, as a received snapshot contains them. */
static struct buf meta_rows(struct fixture *f)
{
    struct store *store = shard_of(f, 0)->fsm.store;
    struct buf rows = {0};
    struct store_read read = {.rows_max = SIZE_MAX, .bytes_max = SIZE_MAX};
    assert_true(store_read_begin(store, &read));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(store, &read), STORE_OK);
    struct bytes rest = buf_bytes(&read.rows);
    struct row row;
    while (rows_next(&rest, &row) == ROWS_OK) {
        if (row.key.data[0] == ROW_KIND_META || row.key.data[0] == ROW_KIND_KEYSPACE)
            rows_append(&rows, ROW_PUT, row.key, row.value);
    }
    store_read_fini(&read);
    return rows;
}

static const struct keyspace *keyspace_of(struct fixture *f, int database)
{
    return cache_keyspace(f->box.exec->shards[0].cache, database);
}

static void rows_from_others_replace_what_memory_knew(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "FLUSHDB"); /* The database now has another keyspace id. */
    call(f, &f->a, "SET one 1");
    call(f, &f->a, "SET two 2");
    f->a.database = 3;
    call(f, &f->a, "SET three 3");
    f->a.database = 0;
    f->box.wants_flush = true;
    box_turns(&f->box, 10);
    struct buf rows = meta_rows(f);
    lose(f, 0);
    uint64_t applied = shard_applied_index(shard_of(f, 0));
    /* The snapshot contains the rows of an empty shard. */
    leadership_handle_snapshot(f->box.exec, 0, applied, bytes_of(NULL, 0));
    assert_int_equal(keyspace_of(f, 0)->keys, 0);
    assert_int_equal(keyspace_of(f, 3)->table.count, 0);
    leadership_handle_snapshot(f->box.exec, 0, applied, buf_bytes(&rows));
    assert_int_equal(keyspace_of(f, 0)->keys, 2);
    assert_int_equal(keyspace_of(f, 0)->table.count, 0);
    assert_int_equal(keyspace_of(f, 3)->keys, 1);
    win(f);
    assert_string_equal(call(f, &f->a, "DBSIZE"), ":2\r\n");
    assert_string_equal(call(f, &f->a, "GET two"), "$1\r\n2\r\n");
    assert_string_equal(call(f, &f->a, "SETNX one x"), ":0\r\n");
    assert_string_equal(call(f, &f->a, "SETNX new x"), ":1\r\n");
    assert_string_equal(call(f, &f->a, "DBSIZE"), ":3\r\n");
    buf_free(&rows);
    fixture_free(f);
}

/* The first half of the filter was built from the old rows. Such a filter must not be completed
 * with the new rows, because it would report existing keys as missing. */
static void a_filter_that_was_being_filled_begins_again_after_an_install(void **state)
{
    (void)state;
    enum { KEYS = 6000 }; /* more keys than one slice has */
    struct fixture *f = fixture_new(1);
    char line[64];
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(line, sizeof(line), "SET key:%d v", i);
        box_begin(&f->box);
        box_send(&f->box, &f->a, line);
        box_end(&f->box);
    }
    box_reopen(&f->box);
    f->box.holds_readers = true;
    box_serve(&f->box);
    struct buf rows = meta_rows(f);
    box_turns(&f->box, 2);
    for (size_t jobs = worker_waiting_job_count(f->box.readers); jobs > 0; jobs--)
        (void)worker_run_oldest_job(
            f->box.readers); /* One of these reads is a slice for the filter. */
    box_turns(&f->box, 1);
    struct keyspace *keyspace = cache_keyspace(f->box.exec->shards[0].cache, 0);
    assert_null(keyspace->filter.complete); /* The filter is not complete yet. */
    lose(f, 0);
    f->box.holds_readers = false;
    leadership_handle_snapshot(f->box.exec, 0, shard_applied_index(shard_of(f, 0)),
                               buf_bytes(&rows));
    win(f);
    box_turns(&f->box, 200);
    keyspace = cache_keyspace(f->box.exec->shards[0].cache, 0);
    assert_non_null(keyspace->filter.complete);
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(line, sizeof(line), "EXISTS key:%d", i);
        assert_string_equal(call(f, &f->a, line), ":1\r\n");
    }
    buf_free(&rows);
    fixture_free(f);
}

static void a_task_that_was_cut_ends_in_peace_after_an_install(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    box_restart(&f->box);
    f->box.holds_readers = true;
    send(f, &f->a, "KEYS *");
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    leadership_handle_snapshot(f->box.exec, 0, shard_applied_index(shard_of(f, 0)),
                               bytes_of(NULL, 0));
    box_turns(&f->box, 3); /* A helper thread frees the old objects. */
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_string_equal(box_reply(&f->a), MOVED_0);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_suspended_transaction_ends_without_a_change_and_is_sent_away),
        cmocka_unit_test(a_suspended_transaction_with_a_full_entry_proposes_none_of_it),
        cmocka_unit_test(a_script_that_waits_for_a_key_changes_nothing_more),
        cmocka_unit_test(a_script_that_gave_way_changes_nothing_more),
        cmocka_unit_test(a_suspended_transaction_of_another_shard_goes_on),
        cmocka_unit_test(a_transaction_that_looks_at_a_lost_shard_is_still_one_entry),
        cmocka_unit_test(keys_does_not_read_a_shard_that_is_won_meanwhile),
        cmocka_unit_test(a_transaction_that_reads_a_shard_while_it_is_lost_starts_again),
        cmocka_unit_test(a_transaction_does_not_count_a_change_that_is_replaced_later),
        cmocka_unit_test(a_transaction_without_a_leader_in_one_shard_holds_no_locks_and_fails),
        cmocka_unit_test(walks_of_a_lost_shard_are_sent_away),
        cmocka_unit_test(a_walk_over_several_shards_names_the_one_that_was_lost),
        cmocka_unit_test(a_walk_over_several_shards_is_forwarded_to_all_of_them),
        cmocka_unit_test(a_request_that_waits_for_a_key_is_sent_away_and_its_load_forgotten),
        cmocka_unit_test(the_next_index_is_spoken_for_while_an_entry_is_open),
        cmocka_unit_test(rows_from_others_replace_what_memory_knew),
        cmocka_unit_test(a_filter_that_was_being_filled_begins_again_after_an_install),
        cmocka_unit_test(a_task_that_was_cut_ends_in_peace_after_an_install),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
