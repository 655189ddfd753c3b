/* The participants of transactions, with the test as their coordinator
 * (exec/participant/README.md). */
#include "exec/background/background.h"
#include "exec/replica/freshness_rounds.h"
#include "exec/request/follower_reads.h"
#include "participant_box.h"

#include "base/codec/row_key.h"
#include "data/keyspace/cache_pages.h"

#define OK  "+OK\r\n"
#define OLD "$3\r\nold\r\n"
#define NEW "$3\r\nnew\r\n"

enum { SILENT_TURNS = 600 }; /* A participant queries its first shard several times meanwhile. */

static int setup(void **state)
{
    struct participant_box *p = *state = participant_box_new();
    call(p->f, &p->f->a, "SET {a}k old");
    return 0;
}

static int teardown(void **state)
{
    participant_box_free(*state);
    return 0;
}

static const char *get(struct participant_box *p)
{
    return call(p->f, &p->f->a, "GET {a}k");
}

static struct attempt *change_key(struct participant_box *p)
{
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, OTHER, "SET {a}k new"), OK);
    return attempt;
}

static struct attempt *prepare_change(struct participant_box *p)
{
    struct attempt *attempt = change_key(p);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    return attempt;
}

static void send_and_see_it_wait(struct participant_box *p, struct box_client *client,
                                 const char *line)
{
    send(p->f, client, line);
    box_turns(&p->f->box, 20);
    assert_false(client->is_done);
}

static const char *await_reply(struct participant_box *p, struct box_client *client)
{
    for (int turns = 0; !client->is_done && turns < ANSWER_TURNS_MAX; turns++)
        box_turn(&p->f->box);
    return box_reply(client);
}

static int count_rows(struct participant_box *p, uint32_t shard, uint8_t kind)
{
    struct buf rows = read_rows(p->f, shard, kind);
    struct bytes rest = buf_bytes(&rows);
    int count = 0;
    for (struct row row; rows_next(&rest, &row) == ROWS_OK;)
        count++;
    buf_free(&rows);
    return count;
}

static bool has_rows(struct participant_box *p, uint32_t shard, uint8_t kind)
{
    return count_rows(p, shard, kind) > 0;
}

/* ---- committing and aborting ---- */

static void a_commit_leaves_no_row_of_the_transaction(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = prepare_change(p);
    assert_true(has_rows(p, OTHER, ROW_KIND_PREPARED));
    send_and_see_it_wait(p, &p->f->b, "GET {a}k");
    decide(p, attempt);
    assert_string_equal(await_reply(p, &p->f->b), NEW);
    settle(p);
    assert_false(has_rows(p, OTHER, ROW_KIND_PREPARED) || has_rows(p, OTHER, ROW_KIND_FINISH));
    assert_false(has_rows(p, FIRST, ROW_KIND_DECISION));
}

static void a_step_writes_no_entry_and_changes_no_count(void **state)
{
    struct participant_box *p = *state;
    uint64_t before = shard_last_index(shard_of(p->f, OTHER));
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, OTHER, "SET {a}x 1\nSET {a}y 1\nDEL {a}k"),
                        OK OK ":1\r\n");
    assert_string_equal(call(p->f, &p->f->a, "DBSIZE"), ":1\r\n");
    assert_string_equal(call(p->f, &p->f->a, "KEYS *"), "*1\r\n$4\r\n{a}k\r\n");
    abort_attempt(p, attempt);
    settle(p);
    assert_string_equal(get(p), OLD);
    assert_int_equal(shard_last_index(shard_of(p->f, OTHER)), before);
}

static void the_first_shard_commits_a_key_that_was_created_and_deleted(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, FIRST, "SET {b}k 1\nDEL {b}k"), OK ":1\r\n");
    decide(p, attempt);
    assert_string_equal(call(p->f, &p->f->a, "DBSIZE"), ":1\r\n");
}

/* Returns an attempt that has changed a sorted set, whose conversion now waits for it. */
static struct attempt *change_converted_value(struct participant_box *p)
{
    p->f->box.limits.paged_size_min = 1000;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    p->f->box.holds_readers = true;
    box_turn(&p->f->box);
    struct buf line = {0};
    buf_printf(&line, "ZADD {a}z 1 %01000d 2 old%c", 0, 0);
    call(p->f, &p->f->a, (const char *)line.data);
    buf_free(&line);
    box_turns(&p->f->box, 10);
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, OTHER, "ZADD {a}z 3 new"), ":1\r\n");
    p->f->box.holds_readers = false;
    box_turns(&p->f->box, 20);
    assert_true(cache_has_frozen_value(cache_of(p, OTHER)));
    return attempt;
}

static void a_conversion_waits_for_a_participant_and_gets_its_changes(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_converted_value(p);
    uint64_t index_id = cache_of(p, OTHER)->unfinished.ids[0];
    assert_string_equal(step(p, attempt, OTHER, "ZREM {a}z old"), ":1\r\n");
    assert_int_equal(prepare(p, attempt), TXN_OK);
    box_turns(&p->f->box, 20);
    assert_int_equal(counters_get(p->f->box.exec).index_builds, 0);
    assert_int_equal(cache_of(p, OTHER)->unfinished.ids[0], index_id);
    decide(p, attempt);
    settle(p);
    assert_int_equal(counters_get(p->f->box.exec).index_builds, 1);
    assert_string_equal(call(p->f, &p->f->a, "ZRANGE {a}z 1 -1"), "*1\r\n" NEW);
}

static void a_conversion_does_not_get_the_changes_of_an_aborted_participant(void **state)
{
    struct participant_box *p = *state;
    abort_attempt(p, change_converted_value(p));
    settle(p);
    assert_string_equal(call(p->f, &p->f->a, "ZRANGE {a}z 1 -1"), "*1\r\n" OLD);
    assert_int_equal(counters_get(p->f->box.exec).index_builds, 1);
}

static void a_conversion_does_not_wait_long_for_a_participant(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_converted_value(p);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    box_turns(&p->f->box, 900); /* milliseconds */
    assert_true(cache_has_frozen_value(cache_of(p, OTHER)));
    box_turns(&p->f->box, 200);
    assert_false(cache_has_frozen_value(cache_of(p, OTHER)));
    assert_int_equal(cache_of(p, OTHER)->unfinished.count, 0);
}

static void the_changed_pages_of_a_prepared_participant_stay_in_memory(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    p->f->box.limits.paged_size_min = 1000;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    box_set_big(&p->f->box, &p->f->a, "{a}long", 50000);
    assert_int_equal(cache_page_out_all(cache_of(p, OTHER)), 2);
    (void)step(p, attempt, OTHER, "SETRANGE {a}long 20000 new");
    assert_int_equal(cache_paged_totals(cache_of(p, OTHER)).values, 1);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    (void)cache_drop_pages(cache_of(p, OTHER), UINT32_MAX);
    p->f->box.puppets[OTHER].stores_none = true;
    decide(p, attempt);
    box_turns(&p->f->box, 20);
    (void)cache_drop_pages(cache_of(p, OTHER), UINT32_MAX);
    send(p->f, &p->f->b, "GETRANGE {a}long 20000 20002");
    assert_string_equal(await_reply(p, &p->f->b), NEW);
}

static void counting_keys_waits_for_a_prepared_participant(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    (void)step(p, attempt, OTHER, "SET {a}x 1");
    assert_int_equal(prepare(p, attempt), TXN_OK);
    send_and_see_it_wait(p, &p->f->b, "DBSIZE");
    decide(p, attempt);
    assert_string_equal(await_reply(p, &p->f->b), ":2\r\n");
}

static void the_vote_waits_for_the_commit_of_the_row(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_key(p);
    p->f->box.puppets[OTHER].stores_none = true;
    send_to_participant(p, attempt, OTHER, (struct txn_message){.kind = TXN_PREPARE});
    box_turns(&p->f->box, 20);
    assert_false(attempt->answers[OTHER].has_arrived);
    rival_commits(p->f, OTHER);
    assert_int_equal(await_answer(p, attempt, OTHER), TXN_LOST);
    attempt->is_running = false;
    p->f->box.puppets[OTHER].stores_none = false;
    win(p->f);
    settle(p);
    assert_string_equal(get(p), OLD);
}

static void a_step_waits_until_earlier_changes_of_its_keys_are_applied(void **state)
{
    struct participant_box *p = *state;
    struct attempt *reader = begin_attempt(p, 0), *other = begin_attempt(p, 1);
    p->f->box.puppets[OTHER].stores_none = true;
    send(p->f, &p->f->a, "SET {a}k new");
    send_step(p, reader, OTHER, 0, "GET {a}k");
    assert_string_equal(step(p, other, OTHER, "EXISTS {a}other"), ":0\r\n");
    box_turns(&p->f->box, 20);
    assert_false(reader->answers[OTHER].has_arrived);
    p->f->box.puppets[OTHER].stores_none = false;
    assert_string_equal(await_replies(p, reader, OTHER), NEW);
}

static void a_reader_keeps_its_shared_lock_until_it_votes(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, OTHER, "GET {a}k"), OLD);
    assert_string_equal(get(p), OLD);
    send_and_see_it_wait(p, &p->f->b, "SET {a}k new");
    assert_int_equal(prepare(p, attempt), TXN_OK);
    assert_int_equal(attempt->answers[OTHER].index, 0);
    assert_string_equal(await_reply(p, &p->f->b), OK);
}

static void a_reader_votes_only_when_its_leadership_is_confirmed(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    (void)step(p, attempt, OTHER, "GET {a}k");
    p->f->box.limits.reads_need_quorum = true;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    p->f->box.puppets[OTHER].is_silent = true;
    assert_int_equal(prepare(p, attempt), TXN_LOST);
}

/* ---- conflicts ---- */

static void the_younger_transaction_dies_and_the_older_one_waits(void **state)
{
    struct participant_box *p = *state;
    struct attempt *older = begin_attempt(p, 1), *holder = change_key(p);
    struct attempt *younger = begin_attempt(p, 2);
    send_step(p, younger, OTHER, 0, "GET {a}k");
    assert_int_equal(await_answer(p, younger, OTHER), TXN_CONFLICT);
    send_step(p, older, OTHER, 0, "GET {a}k");
    box_turns(&p->f->box, 20);
    assert_false(older->answers[OTHER].has_arrived);
    abort_attempt(p, holder);
    assert_string_equal(await_replies(p, older, OTHER), OLD);
}

static void a_younger_transaction_dies_at_a_participant_that_holds_the_whole_shard(void **state)
{
    struct participant_box *p = *state;
    struct attempt *whole = begin_attempt(p, 0), *younger = begin_attempt(p, 1);
    send_step(p, whole, OTHER, TXN_WHOLE_SHARD, "FLUSHALL");
    assert_string_equal(await_replies(p, whole, OTHER), OK);
    send_step(p, younger, OTHER, 0, "GET {a}k");
    assert_int_equal(await_answer(p, younger, OTHER), TXN_CONFLICT);
    send_and_see_it_wait(p, &p->f->b, "GET {a}k");
    abort_attempt(p, whole);
    assert_string_equal(await_reply(p, &p->f->b), OLD);
}

static void requests_get_clusterdown_while_the_first_shard_has_no_leader(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = prepare_change(p), *later = begin_attempt(p, 1);
    p->f->box.limits.outcome_wait_us = 10000;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    p->f->box.puppets[FIRST].is_silent = true;
    lose(p->f, FIRST);
    attempt->is_running = false;
    send_step(p, later, OTHER, 0, "GET {a}k");
    assert_int_equal(await_answer(p, later, OTHER), TXN_REFUSED);
    send(p->f, &p->f->b, "GET {a}k");
    assert_string_equal(await_reply(p, &p->f->b), "-" EXEC_LOCKED_TOO_LONG "\r\n");
    assert_string_equal(call(p->f, &p->f->b, "SET {a}other 1"), OK);
    p->f->box.puppets[FIRST].is_silent = false;
    win(p->f);
    settle(p);
    assert_string_equal(get(p), OLD);
}

static void a_request_waits_for_any_number_of_older_transactions_that_succeed(void **state)
{
    struct participant_box *p = *state;
    p->f->box.limits.outcome_wait_us = 300 * 1000;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    for (int i = 0; i < ATTEMPTS_MAX; i++)
        send_step(p, begin_attempt(p, i), OTHER, TXN_MAY_WAIT, "APPEND {a}k x");
    box_turns(&p->f->box, 2);
    send_and_see_it_wait(p, &p->f->b, "STRLEN {a}k");
    for (int i = 0; i < ATTEMPTS_MAX; i++) {
        assert_int_equal(await_answer(p, &p->attempts[i], OTHER), TXN_OK);
        box_turns(&p->f->box, 150); /* of one millisecond */
        assert_int_equal(prepare(p, &p->attempts[i]), TXN_OK);
        decide(p, &p->attempts[i]);
    }
    assert_string_equal(await_reply(p, &p->f->b), ":7\r\n");
}

static void a_cancelled_request_leaves_the_queue_of_the_lock(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_key(p);
    send_and_see_it_wait(p, &p->f->b, "DEL {a}k");
    assert_true(dispatch_cancel(p->f->box.exec, &p->f->b.request));
    abort_attempt(p, attempt);
    settle(p);
    assert_false(p->f->box.exec->shards[OTHER].locks.is_used);
    assert_string_equal(get(p), OLD);
}

static void a_blocked_client_is_served_before_a_request_that_waits_for_the_lock(void **state)
{
    struct participant_box *p = *state;
    send_and_see_it_wait(p, &p->f->b, "BLPOP {a}list 0");
    struct attempt *attempt = begin_attempt(p, 0);
    (void)step(p, attempt, OTHER, "RPUSH {a}list x");
    send_and_see_it_wait(p, &p->f->c, "LPOP {a}list");
    assert_false(p->f->b.is_done);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    decide(p, attempt);
    assert_string_equal(await_reply(p, &p->f->c), "$-1\r\n");
    assert_string_equal(box_reply(&p->f->b), "*2\r\n$7\r\n{a}list\r\n$1\r\nx\r\n");
}

static void a_blocked_client_times_out_while_its_key_is_held(void **state)
{
    struct participant_box *p = *state;
    assert_int_equal(cache_page_out_all(cache_of(p, OTHER)), 1);
    send_and_see_it_wait(p, &p->f->b, "BLPOP {a}list 0.1");
    (void)step(p, begin_attempt(p, 0), OTHER, "RPUSH {a}list x");
    assert_string_equal(await_reply(p, &p->f->b), "*-1\r\n");
}

static void only_a_watch_from_before_the_prepare_is_notified(void **state)
{
    struct participant_box *p = *state;
    box_watch(&p->f->box, &p->f->b, "{a}k");
    abort_attempt(p, change_key(p));
    settle(p);
    struct attempt *attempt = change_key(p);
    assert_false(p->f->b.watches.is_dirty);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    box_watch(&p->f->box, &p->f->c, "{a}k");
    decide(p, attempt);
    settle(p);
    assert_true(p->f->b.watches.is_dirty);
    assert_false(p->f->c.watches.is_dirty);
}

/* ---- expiry and eviction ---- */

static void a_locked_key_does_not_expire_for_its_transaction(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    call(p->f, &p->f->a, "PEXPIRE {a}k 50");
    assert_string_equal(step(p, attempt, OTHER, "GET {a}k"), OLD);
    box_turns(&p->f->box, SILENT_TURNS);
    send_and_see_it_wait(p, &p->f->b, "GET {a}k");
    assert_string_equal(step(p, attempt, OTHER, "GET {a}k"), OLD);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    assert_string_equal(await_reply(p, &p->f->b), "$-1\r\n");
}

static void a_read_hides_an_expired_key_and_locks_expired_fields_to_delete_them(void **state)
{
    struct participant_box *p = *state;
    background_set_active_expiry(p->f->box.exec, false);
    (void)box_transact(&p->f->box, &p->f->a,
                       "PEXPIRE {a}k 5\nHSET {a}h f 1 g 2\nHPEXPIRE {a}h 5 FIELDS 1 f");
    box_turns(&p->f->box, 10);
    struct attempt *older = begin_attempt(p, 0), *younger = begin_attempt(p, 1);
    assert_string_equal(step(p, older, OTHER, "GET {a}k"), "$-1\r\n");
    assert_int_equal(older->answers[OTHER].flags & TXN_HAS_CHANGES, 0);
    assert_string_equal(step(p, older, OTHER, "HKEYS {a}h"), "*1\r\n$1\r\ng\r\n");
    assert_int_equal(older->answers[OTHER].flags & TXN_HAS_CHANGES, TXN_HAS_CHANGES);
    send_step(p, younger, OTHER, 0, "HLEN {a}h");
    assert_int_equal(await_answer(p, younger, OTHER), TXN_CONFLICT);
}

/* Each transaction asks for its lock before the one before it ends. Returns when the key is
 * deleted.
 */
static void overlap_until_deleted(struct participant_box *p, uint16_t flags, const char *line)
{
    struct attempt *last = begin_attempt(p, 0);
    send_step(p, last, OTHER, flags | TXN_MAY_WAIT, line);
    for (int i = 1; cache_keyspace(cache_of(p, OTHER), 0)->keys > 0; i++) {
        assert_true(i < SILENT_TURNS);
        assert_int_equal(await_answer(p, last, OTHER), TXN_OK);
        struct attempt *next = begin_attempt(p, i % 2);
        send_step(p, next, OTHER, flags | TXN_MAY_WAIT, line);
        box_turn(&p->f->box);
        abort_attempt(p, last);
        last = next;
    }
    abort_attempt(p, last);
    settle(p);
}

static void a_key_expires_although_the_whole_shard_is_always_locked(void **state)
{
    struct participant_box *p = *state;
    call(p->f, &p->f->a, "PEXPIRE {a}k 50");
    overlap_until_deleted(p, TXN_WHOLE_SHARD, "DBSIZE");
}

static void a_key_expires_although_it_always_has_a_reader(void **state)
{
    struct participant_box *p = *state;
    call(p->f, &p->f->a, "PEXPIRE {a}k 50");
    overlap_until_deleted(p, 0, "GET {a}k");
}

static void a_key_is_evicted_although_the_whole_shard_is_always_locked(void **state)
{
    struct participant_box *p = *state;
    p->f->box.limits.data_max = 1;
    p->f->box.limits.policy = (struct cache_policy){.is_evicting = true, .samples = 5};
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    overlap_until_deleted(p, TXN_WHOLE_SHARD, "DBSIZE");
}

static void a_locked_key_is_not_evicted(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    call(p->f, &p->f->a, "SET {a}other 1");
    (void)step(p, attempt, OTHER, "GET {a}k");
    p->f->box.limits.data_max = 1;
    p->f->box.limits.policy = (struct cache_policy){.is_evicting = true, .samples = 5};
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    box_turns(&p->f->box, SILENT_TURNS);
    assert_int_equal(cache_keyspace(cache_of(p, OTHER), 0)->keys, 1);
    assert_string_equal(step(p, attempt, OTHER, "GET {a}k"), OLD);
}

/* Of a string in a blob file, the search for victims reads only the size. */
static void a_locked_cold_key_keeps_its_value_when_it_is_chosen_for_eviction(void **state)
{
    struct participant_box *p = *state;
    box_use_blob_files(&p->f->box, 20);
    participant_box_reopen(p);
    box_serve(&p->f->box);
    call(p->f, &p->f->a, "SET {a}k long-enough-for-a-value-file");
    p->f->box.wants_flush = true;
    box_turns(&p->f->box, 20);
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, OTHER, "EXISTS {a}k"), ":1\r\n");
    assert_int_equal(cache_page_out_all(cache_of(p, OTHER)), 1);
    p->f->box.limits.data_max = 1;
    p->f->box.limits.policy = (struct cache_policy){.is_evicting = true, .samples = 5};
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    box_turns(&p->f->box, SILENT_TURNS);
    assert_string_equal(step(p, attempt, OTHER, "GET {a}k"),
                        "$28\r\nlong-enough-for-a-value-file\r\n");
    abort_attempt(p, attempt);
    for (int turns = 0; cache_keyspace(cache_of(p, OTHER), 0)->keys > 0; turns++) {
        assert_true(turns < ANSWER_TURNS_MAX);
        box_turn(&p->f->box);
    }
}

static void a_step_does_not_wait_for_the_eviction_of_its_own_keys(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_key(p);
    p->f->box.limits.data_max = 1;
    p->f->box.limits.policy = (struct cache_policy){.is_evicting = true, .samples = 5};
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    send_step(p, attempt, OTHER, TXN_WRITES | TXN_ADDS_DATA, "APPEND {a}k er");
    assert_string_equal(await_replies(p, attempt, OTHER), ":5\r\n");
}

/* ---- failures ---- */

static void a_participant_ends_with_the_term_of_its_leader(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_key(p);
    lose(p->f, OTHER);
    win(p->f);
    send_step(p, attempt, OTHER, 0, "GET {a}k");
    assert_int_equal(await_answer(p, attempt, OTHER), TXN_LOST);
    assert_int_equal(prepare(p, attempt), TXN_LOST);
    assert_string_equal(get(p), OLD);
}

static void a_silent_participant_ends_only_when_its_attempt_has_ended(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = change_key(p);
    box_turns(&p->f->box, SILENT_TURNS);
    assert_string_equal(step(p, attempt, OTHER, "GET {a}k"), NEW);
    attempt->is_running = false;
    settle(p);
    assert_string_equal(get(p), OLD);
}

static void a_participant_ends_when_its_first_shard_loses_its_leader(void **state)
{
    struct participant_box *p = *state;
    (void)change_key(p);
    p->f->box.puppets[FIRST].is_silent = true;
    lose(p->f, FIRST);
    settle(p);
    assert_string_equal(get(p), OLD);
}

static void a_new_leader_keeps_the_locks_until_the_finish_is_applied(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = prepare_change(p);
    lose(p->f, OTHER);
    win(p->f);
    send_and_see_it_wait(p, &p->f->b, "GET {a}k");
    p->f->box.puppets[OTHER].stores_none = true;
    decide(p, attempt);
    box_turns(&p->f->box, 20);
    assert_false(p->f->b.is_done);
    assert_true(has_rows(p, FIRST, ROW_KIND_DECISION));
    p->f->box.puppets[OTHER].stores_none = false;
    assert_string_equal(await_reply(p, &p->f->b), NEW);
    settle(p);
}

static void a_participant_does_not_wait_for_a_term_that_its_first_shard_has_lost(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    attempt->id.term += 5;
    assert_string_equal(step(p, attempt, OTHER, "SET {a}k new"), OK);
    assert_int_equal(prepare(p, attempt), TXN_OK);
    attempt->is_running = false;
    settle(p);
    assert_string_equal(get(p), OLD);
}

static void dependencies_on_earlier_terms_are_deleted(void **state)
{
    struct participant_box *p = *state;
    for (int term = 0; term < 6; term++) {
        decide(p, prepare_change(p));
        settle(p);
        lose(p->f, OTHER);
        win(p->f);
    }
    assert_int_equal(count_rows(p, FIRST, ROW_KIND_DEPENDENCY), 2);
}

/* The late decision stands for older copies of the first shard, which have the D row. */
static void a_commit_after_a_presumed_abort_is_a_partial_transaction(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = prepare_change(p);
    attempt->is_running = false;
    settle(p);
    lose(p->f, OTHER);
    win(p->f);
    box_turns(&p->f->box, SILENT_TURNS);
    assert_false(exec_has_partial_transactions(p->f->box.exec));
    decide(p, attempt);
    settle(p);
    assert_true(exec_has_partial_transactions(p->f->box.exec));
    participant_box_reopen(p);
    win(p->f);
    assert_true(exec_has_partial_transactions(p->f->box.exec));
    p->f->box.limits.accepts_partial_transactions = true;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    box_turns(&p->f->box, SILENT_TURNS);
    assert_false(exec_has_partial_transactions(p->f->box.exec));
}

static void only_presumed_aborts_are_remembered_and_only_some(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = prepare_change(p);
    abort_attempt(p, attempt);
    settle(p);
    assert_false(has_rows(p, OTHER, ROW_KIND_DEPENDENCY));
    for (int i = 0; i < 70; i++) {
        prepare_change(p)->is_running = false;
        settle(p);
    }
    assert_int_equal(count_rows(p, OTHER, ROW_KIND_DEPENDENCY), 64);
}

static void a_restart_finishes_a_decided_transaction_and_aborts_another(void **state)
{
    struct participant_box *p = *state;
    struct attempt *decided = prepare_change(p), *undecided = begin_attempt(p, 1);
    (void)step(p, undecided, OTHER, "SET {a}x 1");
    assert_int_equal(prepare(p, undecided), TXN_OK);
    lose(p->f, OTHER);
    decide(p, decided);
    participant_box_reopen(p);
    undecided->is_running = false;
    assert_int_equal(participants_count(participants_of(p)).prepared, 2);
    assert_int_equal(participants_count(participants_of(p)).decisions, 1);
    win(p->f);
    assert_string_equal(call(p->f, &p->f->a, "MGET {a}k {a}x"), "*2\r\n" NEW "$-1\r\n");
    settle(p);
}

static void a_replica_does_not_read_a_key_of_a_prepared_participant(void **state)
{
    struct participant_box *p = *state;
    (void)prepare_change(p);
    lose(p->f, OTHER);
    leader_set_address(p->f->box.exec, OTHER, "host:7003");
    rival_commits(p->f, OTHER);
    box_turns(&p->f->box, 3);
    p->f->b.is_readonly = true;
    send(p->f, &p->f->b, "GET {a}other");
    uint64_t round_us = freshness_begin_round(p->f->box.exec, OTHER, PUPPET_RIVAL);
    freshness_end_round(p->f->box.exec, OTHER, round_us, shard_applied_index(shard_of(p->f, OTHER)),
                        0);
    assert_string_equal(await_reply(p, &p->f->b), "$-1\r\n");
    send(p->f, &p->f->b, "GET {a}k");
    assert_int_equal(p->f->b.request.result.redirect.reason, EXEC_REDIRECT_LEADER);
}

static void a_follower_read_goes_to_the_leader_if_a_prepared_participant_has_its_key(void **state)
{
    struct participant_box *p = *state;
    struct exec_shard *es = &p->f->box.exec->shards[OTHER];
    struct attempt *attempt = begin_attempt(p, 0);
    (void)step(p, attempt, OTHER, "SET {a}locked 1");
    assert_int_equal(prepare(p, attempt), TXN_OK);
    lose(p->f, OTHER);
    leader_set_address(es->exec, OTHER, "host:7003");
    rival_commits(p->f, OTHER);
    box_turns(&p->f->box, 3);
    struct bytes argv[] = {BYTES_LITERAL("GET"), BYTES_LITERAL("{a}free")};
    (void)call(p->f, &p->f->b, "GET {b}k");
    struct request read = {.command = p->f->b.request.command,
                           .argv = argv,
                           .argc = 2,
                           .read_run = {2, es->exec->now.boot_us}};
    assert_int_equal(follower_reads_check(es, &read), FRESHNESS_AWAITED);
    argv[1] = BYTES_LITERAL("{a}locked");
    read.wait.replica_since_us = 0;
    assert_int_equal(follower_reads_check(es, &read), FRESHNESS_LATE);
}

/* ---- limits ---- */

static void a_full_disk_refuses_a_step_but_neither_a_delete_nor_a_finish(void **state)
{
    struct participant_box *p = *state;
    struct attempt *prepared = prepare_change(p), *later = begin_attempt(p, 1);
    (void)step(p, prepared, FIRST, "");
    exec_refuse_writes(p->f->box.exec, "MISCONF full", 1 << 20);
    send_step(p, later, OTHER, TXN_WRITES, "SET {a}x 1");
    assert_int_equal(await_answer(p, later, OTHER), TXN_REFUSED);
    assert_string_equal((const char *)later->answers[OTHER].payload.data, "MISCONF full");
    later = begin_attempt(p, 1);
    assert_string_equal(step(p, later, OTHER, "DEL {a}x"), ":0\r\n");
    abort_attempt(p, later);
    exec_refuse_writes(p->f->box.exec, "MISCONF full", 0);
    decide(p, prepared);
    settle(p);
    assert_string_equal(get(p), NEW);
}

static void maxmemory_refuses_a_step_that_adds_data(void **state)
{
    struct participant_box *p = *state;
    p->f->box.limits.data_max = 1;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    for (uint16_t scope = 0; scope <= TXN_WHOLE_SHARD; scope += TXN_WHOLE_SHARD) {
        struct attempt *attempt = begin_attempt(p, 0);
        send_step(p, attempt, OTHER, scope | TXN_WRITES | TXN_ADDS_DATA, "SET {a}x 1");
        assert_int_equal(await_answer(p, attempt, OTHER), TXN_REFUSED);
        assert_memory_equal(attempt->answers[OTHER].payload.data, "OOM", 3);
        settle(p);
    }
}

static void the_steps_of_a_participant_share_entry_max(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    struct buf line = {0};
    p->f->box.limits.entry_size_max = 100000;
    exec_set_limits(p->f->box.exec, p->f->box.limits);
    buf_printf(&line, "APPEND {a}k %060000d%c", 0, 0);
    assert_string_equal(step(p, attempt, OTHER, (const char *)line.data), ":60003\r\n");
    assert_non_null(strstr(step(p, attempt, OTHER, (const char *)line.data), "entry-max"));
    assert_int_equal(prepare(p, attempt), TXN_LOST);
    assert_string_equal(get(p), OLD);
    buf_free(&line);
}

static void at_the_limit_of_locks_only_a_transaction_without_locks_waits(void **state)
{
    struct participant_box *p = *state;
    struct attempt *holder = change_key(p), *dying = begin_attempt(p, 1);
    struct attempt *waiting = begin_attempt(p, 2);
    p->f->box.exec->locking.lock_count += 1000000 - 2;
    assert_string_equal(step(p, dying, OTHER, "EXISTS {a}last"), ":0\r\n");
    dying = begin_attempt(p, 3);
    send_step(p, dying, OTHER, 0, "EXISTS {a}x");
    assert_int_equal(await_answer(p, dying, OTHER), TXN_CONFLICT);
    send_step(p, waiting, OTHER, TXN_MAY_WAIT, "EXISTS {a}x");
    assert_string_equal(step(p, holder, OTHER, "EXISTS {a}y"), ":0\r\n");
    assert_false(waiting->answers[OTHER].has_arrived);
    abort_attempt(p, holder);
    assert_string_equal(await_replies(p, waiting, OTHER), ":0\r\n");
}

static void a_step_with_a_command_that_needs_a_session_is_refused(void **state)
{
    struct participant_box *p = *state;
    static const char *const LINES[] = {"SELECT 1", "NOSUCH {a}k", "GET", "FLUSHALL", "EVAL x 0"};
    for (size_t i = 0; i < COUNT_OF(LINES); i++) {
        struct attempt *attempt = change_key(p);
        send_step(p, attempt, OTHER, 0, LINES[i]);
        assert_int_equal(await_answer(p, attempt, OTHER), TXN_REFUSED);
        settle(p);
    }
    assert_string_equal(get(p), OLD);
}

/* Links the nodes 1 and 2, whose tables are at these positions of `ctx`. */
static bool pass_request(void *ctx, uint64_t node, uint8_t kind, struct bytes payload)
{
    struct rpc **tables = ctx;
    const struct rpc_message request = {.node = 3 - node, .kind = kind, .payload = payload};
    (void)rpc_receive_request(tables[node], &request, 0);
    return true;
}

static void drop_answer(void *ctx, const struct rpc_message *request, struct bytes payload)
{
    (void)ctx, (void)request, (void)payload;
}

static void messages_that_a_participant_finds_malformed_are_counted(void **state)
{
    struct participant_box *p = *state;
    struct rpc *tables[3];
    uint64_t causal_us = 0;
    struct txn_wire *other = txn_wire_new(&causal_us);
    for (uint64_t node = 1; node <= 2; node++) {
        tables[node] =
            rpc_new((struct rpc_wire){pass_request, drop_answer, tables}, p->f->box.exec->log);
        txn_wire_connect(node == 1 ? participants_of(p)->wire : other, tables[node]);
        rpc_receive_link(tables[node], 3 - node, true);
    }
    const struct txn_id id = begin_attempt(p, 0)->id;
    const struct txn_message messages[] = {
        {.kind = TXN_OUTCOME, .id = id, .shard = 2}, /* only this one is valid, after a split */
        {.kind = TXN_OUTCOME, .id = id, .shard = EXEC_SHARDS_MAX},
        {.kind = TXN_OUTCOME, .id = id, .shard = OTHER, .payload = BYTES_LITERAL("x")},
        {.kind = TXN_STEP, .id = id, .shard = OTHER, .payload = BYTES_LITERAL("x")}};
    for (size_t i = 0; i < COUNT_OF(messages); i++) {
        assert_true(txn_wire_send(other, 1, &messages[i]));
        txn_wire_flush(other);
        settle(p);
        assert_int_equal(rpc_count_malformed(tables[1]), i);
    }
    participant_box_reopen(p); /* The wire of the box borrows its table. */
    txn_wire_free(other);
    rpc_free(tables[1]);
    rpc_free(tables[2]);
}

static void a_step_cannot_use_a_key_of_another_shard(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = begin_attempt(p, 0);
    assert_string_equal(step(p, attempt, OTHER, "SET {b}k 1\nSET {a}k new"),
                        "-" CALL_CROSS_SLOT "\r\n");
    assert_int_equal(prepare(p, attempt), TXN_LOST);
}

static void a_participant_unlocks_in_the_turn_in_which_it_receives_its_outcome(void **state)
{
    struct participant_box *p = *state;
    struct attempt *attempt = prepare_change(p);
    decide(p, attempt);
    for (int turns = 0;
         participant_find(participants_of(p), attempt->id, OTHER)->state < PARTICIPANT_DECIDED;
         turns++) {
        assert_true(turns < ANSWER_TURNS_MAX);
        box_turn(&p->f->box);
    }
    assert_int_equal(participants_count(participants_of(p)).locks, 0);
    assert_string_equal(get(p), NEW);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_commit_leaves_no_row_of_the_transaction),
        TEST(a_step_writes_no_entry_and_changes_no_count),
        TEST(the_first_shard_commits_a_key_that_was_created_and_deleted),
        TEST(a_conversion_waits_for_a_participant_and_gets_its_changes),
        TEST(a_conversion_does_not_get_the_changes_of_an_aborted_participant),
        TEST(a_conversion_does_not_wait_long_for_a_participant),
        TEST(the_changed_pages_of_a_prepared_participant_stay_in_memory),
        TEST(counting_keys_waits_for_a_prepared_participant),
        TEST(the_vote_waits_for_the_commit_of_the_row),
        TEST(a_step_waits_until_earlier_changes_of_its_keys_are_applied),
        TEST(a_reader_keeps_its_shared_lock_until_it_votes),
        TEST(a_reader_votes_only_when_its_leadership_is_confirmed),
        TEST(the_younger_transaction_dies_and_the_older_one_waits),
        TEST(a_younger_transaction_dies_at_a_participant_that_holds_the_whole_shard),
        TEST(requests_get_clusterdown_while_the_first_shard_has_no_leader),
        TEST(a_request_waits_for_any_number_of_older_transactions_that_succeed),
        TEST(a_cancelled_request_leaves_the_queue_of_the_lock),
        TEST(a_blocked_client_is_served_before_a_request_that_waits_for_the_lock),
        TEST(a_blocked_client_times_out_while_its_key_is_held),
        TEST(only_a_watch_from_before_the_prepare_is_notified),
        TEST(a_locked_key_does_not_expire_for_its_transaction),
        TEST(a_read_hides_an_expired_key_and_locks_expired_fields_to_delete_them),
        TEST(a_key_expires_although_the_whole_shard_is_always_locked),
        TEST(a_key_expires_although_it_always_has_a_reader),
        TEST(a_key_is_evicted_although_the_whole_shard_is_always_locked),
        TEST(a_locked_key_is_not_evicted),
        TEST(a_locked_cold_key_keeps_its_value_when_it_is_chosen_for_eviction),
        TEST(a_step_does_not_wait_for_the_eviction_of_its_own_keys),
        TEST(a_participant_ends_with_the_term_of_its_leader),
        TEST(a_silent_participant_ends_only_when_its_attempt_has_ended),
        TEST(a_participant_ends_when_its_first_shard_loses_its_leader),
        TEST(a_new_leader_keeps_the_locks_until_the_finish_is_applied),
        TEST(a_participant_does_not_wait_for_a_term_that_its_first_shard_has_lost),
        TEST(dependencies_on_earlier_terms_are_deleted),
        TEST(a_commit_after_a_presumed_abort_is_a_partial_transaction),
        TEST(only_presumed_aborts_are_remembered_and_only_some),
        TEST(a_restart_finishes_a_decided_transaction_and_aborts_another),
        TEST(a_replica_does_not_read_a_key_of_a_prepared_participant),
        TEST(a_follower_read_goes_to_the_leader_if_a_prepared_participant_has_its_key),
        TEST(a_full_disk_refuses_a_step_but_neither_a_delete_nor_a_finish),
        TEST(maxmemory_refuses_a_step_that_adds_data),
        TEST(the_steps_of_a_participant_share_entry_max),
        TEST(at_the_limit_of_locks_only_a_transaction_without_locks_waits),
        TEST(a_step_with_a_command_that_needs_a_session_is_refused),
        TEST(messages_that_a_participant_finds_malformed_are_counted),
        TEST(a_step_cannot_use_a_key_of_another_shard),
        TEST(a_participant_unlocks_in_the_turn_in_which_it_receives_its_outcome),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
