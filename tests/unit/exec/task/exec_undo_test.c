/* Transactions and scripts that are killed, or that cannot run to their end, have no effect, and
 * the changes of other requests in the same open entry are kept (exec/task/undo.h). */
#include "exec/commands/eval.h"
#include "exec/state/loan.h"
#include "exec_rival.h"

#include "base/util/prng.h"
#include "base/codec/row_key.h"
#include "soak.h"

#define ENDLESS   "EVAL while(true)do(pcall)(error)end 0"
#define SLOW      "EVAL for(i)in(('x'):rep(20000):gmatch('.'))do(pcall)(error)end 0"
#define TOO_LARGE "EVAL redis.pcall('set','large',('x'):rep(1100000)) 0"
#define DISCARDED "-EXECABORT Transaction discarded because of: ERR "

enum { FAR_MS = 1000000 }; /* Keys expire this long after the start of a test, or later. */

/* Between two readings a script uses up its share of a turn. */
static uint64_t measure_slices_us(void)
{
    static uint64_t now_us;
    return now_us += 10000;
}

static struct fixture *new_fixture(void)
{
    struct fixture *f = fixture_new(1);
    f->box.limits.entry_size_max = 1 << 20;
    f->box.limits.token_ttl_ms = FAR_MS;
    f->box.limits.tokens_max = 100;
    exec_set_limits(f->box.exec, f->box.limits);
    f->box.exec->measure_us = measure_slices_us;
    return f;
}

static void kill_script(struct fixture *f)
{
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_DONE);
}

/* ---- random requests ---- */

/* %k and %l are keys, %n is a small number, %v a value of up to 400 bytes, %t a time. Some values
 * soon get element rows, and some strings chunks. */
static const char *const COMMANDS[] = {
    "SET s%k %v",
    "SET s%k %n PXAT %t",
    "INCR s%k",
    "APPEND s%k %v",
    "SETRANGE s%k %n000 %v",
    "DEL s%k",
    "RENAME s%k s%l",
    "PEXPIREAT s%k %t",
    "PERSIST s%k",
    "HSET h%k %n %v",
    "HSET h%k %n %v 1%n %v",
    "HDEL h%k %n",
    "HSETNX h%k %n %v",
    "DEL h%k",
    "HPEXPIREAT h%k %t FIELDS 1 %n",
    "RENAME h%k h%l",
    "PEXPIREAT h%k %t",
    "COPY h%k h%l REPLACE",
    "RPUSH l%k %v %v",
    "LPOP l%k",
    "LMOVE l%k l%l LEFT RIGHT",
    "SADD e%k %v",
    "SUNIONSTORE e%k e%l",
    "ZADD z%k %n %v",
    "ZPOPMIN z%k",
    "XADD x%k 1-* f %v",
    "XTRIM x%k MAXLEN %n",
    "MOVE h%k 1",
    "STRLEN s%k",
    "DBSIZE",
};
static const char *const RARE_COMMANDS[] = {"FLUSHDB", "FLUSHALL", "SWAPDB 0 1"};

static void append_random_command(struct buf *line, struct prng *prng)
{
    const char *at = prng_below(prng, 150) == 0
                         ? RARE_COMMANDS[prng_below(prng, COUNT_OF(RARE_COMMANDS))]
                         : COMMANDS[prng_below(prng, COUNT_OF(COMMANDS))];
    for (; *at != 0; at++) {
        int number = (int)prng_below(prng, 10);
        if (*at != '%')
            buf_append_u8(line, (uint8_t)*at);
        else if (*++at == 'v')
            buf_printf(line, "v%0*d", 1 + (int)prng_below(prng, 400), number);
        else if (*at == 't')
            buf_printf(line, "%lld", 1700000000000LL + FAR_MS + number);
        else
            buf_printf(line, "%d", *at == 'n' ? number : number % 2);
    }
}

enum ending { NO_TRANSACTION, SUCCEEDS, SUCCEEDS_SLOWLY, IS_TOO_LARGE, IS_KILLED, ENDINGS };

static void draw_request(struct buf *text, struct prng *prng, enum ending ending)
{
    static const char *const LAST[ENDINGS] = {"", "", SLOW, TOO_LARGE, ENDLESS};
    buf_clear(text);
    append_random_command(text, prng);
    for (uint64_t i = ending == NO_TRANSACTION ? 0 : prng_below(prng, 12); i > 0; i--) {
        buf_append_u8(text, '\n');
        append_random_command(text, prng);
    }
    if (ending != NO_TRANSACTION)
        buf_printf(text, "\n%s\n", LAST[ending]);
    if (ending == SUCCEEDS_SLOWLY)
        append_random_command(text, prng);
    buf_append_u8(text, 0);
}

/* Executes the request in the current turn. Begins further turns only if the request waits. */
static void execute(struct fixture *f, const char *text, enum ending ending)
{
    if (ending == NO_TRANSACTION)
        box_send(&f->box, &f->a, text);
    else
        box_exec(&f->box, &f->a, text);
    for (int turns = 0; !f->a.is_done; turns++) {
        assert_true(turns < 1000);
        if (ending == IS_KILLED)
            (void)eval_kill(f->box.exec, false);
        box_end(&f->box);
        f->box.holds_wal &= turns < 3;
        box_begin(&f->box);
    }
    cache_check_invariants(f->box.exec->shards[0].cache);
}

static void assert_same_data(struct fixture *f, struct fixture *model)
{
    assert_string_equal(call(f, &f->a, "DEBUG DIGEST"), call(model, &model->a, "DEBUG DIGEST"));
    for (int i = 0; i < 2; i++) {
        struct exec_database_counts found = counters_of_database(f->box.exec, i);
        struct exec_database_counts expected = counters_of_database(model->box.exec, i);
        assert_true(found.keys == expected.keys && found.expiring == expected.expiring);
    }
}

/* Returns the keys of the T rows, without those of flushed databases. */
static struct buf read_expiry_rows(struct fixture *f)
{
    struct store_read read = {.from = BYTES_LITERAL("T"),
                              .to = BYTES_LITERAL("U"),
                              .rows_max = SIZE_MAX,
                              .bytes_max = SIZE_MAX};
    struct buf keys = {0};
    struct row row;
    struct row_key key;
    assert_true(shard_read_begin(shard_of(f, 0), &read));
    read.job.run(&read.job);
    assert_int_equal(shard_read_end(shard_of(f, 0), &read), STORE_OK);
    for (struct bytes rest = buf_bytes(&read.rows); rows_next(&rest, &row) == ROWS_OK;) {
        assert_true(row_key_decode(row.key, &key));
        if (cache_find_keyspace(f->box.exec->shards[0].cache, key.ksid) != NULL)
            buf_append(&keys, row.key);
    }
    store_read_fini(&read);
    return keys;
}

/* Active expiry finds keys only by their T rows. */
static void assert_same_expiry_rows(struct fixture *f, struct fixture *model)
{
    struct buf found = read_expiry_rows(f), expected = read_expiry_rows(model);
    assert_true(bytes_equal(buf_bytes(&found), buf_bytes(&expected)));
    buf_free(&found);
    buf_free(&expected);
}

static void assert_size_is_exact(struct fixture *f)
{
    for (f->a.database = 1; f->a.database >= 0; f->a.database--)
        call(f, &f->a, "DEL s0 s1 h0 h1 l0 l1 e0 e1 z0 z1 x0 x1");
    f->a.database = 0;
    assert_int_equal(counters_data_size(f->box.exec), 0);
}

/* The model receives only the requests that succeed, each in an entry of its own. */
static void compare_with_model(uint64_t seed)
{
    struct fixture *f = new_fixture(), *model = new_fixture();
    struct prng prng = prng_init(seed);
    struct buf request = {0};
    box_begin(&f->box);
    for (int i = 0; i < 250; i++) {
        enum ending ending = (enum ending)prng_below(&prng, prng_below(&prng, 3) ? 2 : ENDINGS);
        draw_request(&request, &prng, ending);
        const char *text = (const char *)request.data;
        execute(f, text, ending);
        const char *expected = DISCARDED;
        if (ending < IS_TOO_LARGE)
            expected = ending == NO_TRANSACTION ? call(model, &model->a, text)
                                                : box_transact(&model->box, &model->a, text);
        if (strncmp(box_reply(&f->a), expected, strlen(expected)) != 0)
            fail_msg("seed %d: %s\n%s\n%s", (int)seed, text, box_reply(&f->a), expected);
        if (prng_below(&prng, 8) != 0)
            continue;
        box_end(&f->box);
        f->box.holds_wal = prng_below(&prng, 2) == 0;
        box_begin(&f->box);
    }
    box_end(&f->box);
    f->box.holds_wal = false;
    assert_same_data(f, model);
    box_restart(&f->box);
    assert_same_data(f, model);
    assert_same_expiry_rows(f, model);
    assert_size_is_exact(f);
    buf_free(&request);
    fixture_free(f);
    fixture_free(model);
}

static void undone_requests_leave_the_same_data_as_if_they_had_never_been_sent(void **state)
{
    (void)state;
    uint64_t seeds = is_soak() ? 300 : 6;
    for (uint64_t seed = soak_first_seed(); seed < soak_first_seed() + seeds; seed++)
        compare_with_model(soak_log_seed(seed));
}

/* ---- log entries ---- */

static void short_scripts_of_one_turn_share_an_entry(void **state)
{
    (void)state;
    struct fixture *f = new_fixture();
    call(f, &f->a, "EVAL return(redis.call('incr','n')) 0");
    box_turns(&f->box, 3);
    uint64_t before = shard_last_index(shard_of(f, 0));
    f->box.exec->measure_us = NULL;
    box_begin(&f->box);
    for (int i = 0; i < 10; i++)
        box_send(&f->box, &f->a, "EVAL return(redis.call('incr','n')) 0");
    box_end(&f->box);
    assert_string_equal(box_reply(&f->a), ":11\r\n");
    assert_int_equal(shard_last_index(shard_of(f, 0)), before + 1);
    fixture_free(f);
}

/* Executes a write of client b, and in the same turn an endless transaction of client a. */
static void begin_endless_behind_write(struct fixture *f)
{
    box_begin(&f->box);
    box_send(&f->box, &f->b, "SET k before");
    box_exec(&f->box, &f->a, "SET k inside\nSET other 1\n" ENDLESS);
    box_end(&f->box);
}

static void an_earlier_write_is_committed_while_a_script_runs(void **state)
{
    (void)state;
    struct fixture *f = new_fixture();
    begin_endless_behind_write(f);
    box_wait(&f->box, &f->b);
    assert_false(f->a.is_done);
    kill_script(f);
    box_wait(&f->box, &f->a);
    assert_string_equal(call(f, &f->b, "MGET k other"), "*2\r\n$6\r\nbefore\r\n$-1\r\n");
    fixture_free(f);
}

static void the_entry_that_wait_has_seen_is_committed_after_a_kill(void **state)
{
    (void)state;
    struct fixture *f = new_fixture();
    uint64_t index;
    begin_endless_behind_write(f);
    assert_true(loan_newest_executed_index(f->box.exec, 0, 0, &index));
    kill_script(f);
    box_wait(&f->box, &f->a);
    box_turns(&f->box, 10);
    assert_true(shard_applied_index(shard_of(f, 0)) >= index);
    fixture_free(f);
}

static void a_killed_script_is_not_redirected_when_the_leadership_is_lost(void **state)
{
    (void)state;
    for (int turns = 0; turns < 3; turns++) {
        struct fixture *f = new_fixture();
        f->box.puppets[0].stores_none = true;
        begin_endless_behind_write(f);
        kill_script(f);
        box_turns(&f->box, turns);
        assert_false(f->a.is_done); /* The earlier write is not applied yet. */
        lose(f, 0);
        box_wait(&f->box, &f->a);
        assert_string_equal(box_reply(&f->a),
                            DISCARDED "Script killed by user with SCRIPT KILL...\r\n");
        assert_true(f->a.request.result.is_undone);
        fixture_free(f);
    }
}

/* ---- other effects ---- */

static int take_events(struct fixture *f)
{
    int count = 0;
    for (struct outbox_item item; outbox_take(exec_outbox(f->box.exec), &item);)
        count += item.kind == OUTBOX_EVENT;
    return count;
}

static void report_events(struct fixture *f)
{
    (void)snprintf(f->box.limits.events, sizeof(f->box.limits.events), "g$lm");
    exec_set_limits(f->box.exec, f->box.limits);
}

static void an_undone_transaction_has_no_events_and_leaves_watches_intact(void **state)
{
    (void)state;
    static const char *const CHANGES[] = {"SET k 2\nGET missing", "DEL k", "FLUSHALL",
                                          "SWAPDB 0 1"};
    for (size_t i = 0; i < COUNT_OF(CHANGES); i++) {
        struct fixture *f = new_fixture();
        char lines[128];
        call(f, &f->a, "SET k 1");
        report_events(f);
        box_watch(&f->box, &f->b, "k");
        (void)snprintf(lines, sizeof(lines), "%s\n" TOO_LARGE, CHANGES[i]);
        assert_memory_equal(box_transact(&f->box, &f->a, lines), DISCARDED, strlen(DISCARDED));
        box_turns(&f->box, 10);
        assert_true(take_events(f) == 0 && !f->b.watches.is_dirty);
        box_transact(&f->box, &f->a, "SET k 3");
        assert_true(take_events(f) == 1 && f->b.watches.is_dirty);
        fixture_free(f);
    }
}

static void a_killed_request_stores_no_token(void **state)
{
    (void)state;
    struct fixture *f = new_fixture();
    const struct bytes token = BYTES_LITERAL("token");
    f->a.token = &token;
    begin_endless_behind_write(f);
    kill_script(f);
    box_wait(&f->box, &f->a);
    assert_string_equal(call(f, &f->a, "INCR n"), ":1\r\n");
    fixture_free(f);
}

static void a_command_that_is_aborted_while_it_loads_its_key_has_no_event(void **state)
{
    (void)state;
    struct fixture *f = new_fixture();
    box_set_big(&f->box, &f->a, "big", 100000);
    box_restart(&f->box);
    report_events(f);
    f->box.holds_readers = true;
    send(f, &f->a, "EVAL return(redis.call('append','big','y')) 0");
    assert_false(f->a.is_done);
    lose(f, 0);
    box_wait(&f->box, &f->a);
    assert_int_equal(f->a.request.result.redirect.reason, EXEC_REDIRECT_LEADER);
    assert_true(take_events(f) == 0 && counters_get(f->box.exec).keyspace_misses == 0);
    fixture_free(f);
}

/* Otherwise the next leader would not repeat the request, although the delay was not its fault. */
static void a_script_whose_undo_waits_for_a_commit_is_no_poison_request(void **state)
{
    (void)state;
    struct fixture *f = new_fixture();
    f->box.limits.busy_threshold_us = 100000;
    exec_set_limits(f->box.exec, f->box.limits);
    write_ahead(f, &f->b, "SET earlier 1");
    send(f, &f->a, TOO_LARGE);
    box_turns(&f->box, 200);
    assert_false(f->a.is_done);
    assert_false(f->a.request.result.is_poison);
    lose(f, 0);
    box_wait(&f->box, &f->a);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(undone_requests_leave_the_same_data_as_if_they_had_never_been_sent),
        cmocka_unit_test(short_scripts_of_one_turn_share_an_entry),
        cmocka_unit_test(an_earlier_write_is_committed_while_a_script_runs),
        cmocka_unit_test(the_entry_that_wait_has_seen_is_committed_after_a_kill),
        cmocka_unit_test(a_killed_script_is_not_redirected_when_the_leadership_is_lost),
        cmocka_unit_test(an_undone_transaction_has_no_events_and_leaves_watches_intact),
        cmocka_unit_test(a_killed_request_stores_no_token),
        cmocka_unit_test(a_command_that_is_aborted_while_it_loads_its_key_has_no_event),
        cmocka_unit_test(a_script_whose_undo_waits_for_a_commit_is_no_poison_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
