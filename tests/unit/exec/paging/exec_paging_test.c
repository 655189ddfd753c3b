/* Commands on paged values, their page faults, and the conversions that build and remove page
 * indexes (exec/paging/README.md). Pages have four elements, so small values have deep trees. */
#include "exec/replica/freshness_rounds.h"
#include "exec_rival.h"

#include "base/util/prng.h"
#include "base/codec/row_key.h"
#include "exec/load/load.h"
#include "exec/state/open_entry.h"
#include "data/keyspace/cache_pages.h"
#include "soak.h"

#define TOO_LARGE "EVAL redis.pcall('set','large',('x'):rep(1100000)) 0"

enum { PAGED_SIZE = 1000, ELEMENTS = 60, SETTLE_TURNS = 60 };

static struct exec_shard *es_of(struct fixture *f)
{
    return &f->box.exec->shards[0];
}

static void set_paged_size(struct fixture *f, uint64_t size_min)
{
    f->box.limits.paged_size_min = size_min;
    exec_set_limits(f->box.exec, f->box.limits);
}

static struct fixture *new_fixture(uint64_t size_min)
{
    struct fixture *f = fixture_new(1);
    f->box.limits.entry_size_max = 1 << 20;
    f->box.limits.token_ttl_ms = 1000000;
    f->box.limits.tokens_max = 100;
    f->box.limits.page_rows_max = PAGE_ROWS_MIN;
    set_paged_size(f, size_min);
    box_turn(&f->box);
    return f;
}

/* Sends `command` with ELEMENTS pairs of a number and a long name: "0 e00…", "1 e01…". */
static void fill(struct fixture *f, const char *command)
{
    struct buf line = {0};
    buf_append_string(&line, command);
    for (int i = 0; i < ELEMENTS; i++)
        buf_printf(&line, " %d e%02d-----------------------------", i, i);
    buf_append_u8(&line, 0);
    assert_int_equal(call(f, &f->a, (const char *)line.data)[0], ':');
    buf_free(&line);
}

static uint64_t count_paged_values(struct fixture *f)
{
    return cache_paged_totals(es_of(f)->cache).values;
}

/* Returns a fixture with the paged hash h, of which no page is in memory. */
static struct fixture *new_fixture_with_hash(void)
{
    struct fixture *f = new_fixture(PAGED_SIZE);
    fill(f, "HSET h");
    box_turns(&f->box, SETTLE_TURNS);
    assert_int_equal(count_paged_values(f), 1);
    assert_int_equal(cache_paged_totals(es_of(f)->cache).memory, 0);
    return f;
}

static size_t count_rows(struct fixture *f, const char *from, const char *to)
{
    struct store_read read = {.from = bytes_of_string(from),
                              .to = bytes_of_string(to),
                              .rows_max = SIZE_MAX,
                              .bytes_max = SIZE_MAX};
    assert_true(shard_read_begin(shard_of(f, 0), &read));
    read.job.run(&read.job);
    assert_int_equal(shard_read_end(shard_of(f, 0), &read), STORE_OK);
    size_t count = read.row_count;
    store_read_fini(&read);
    return count;
}

static size_t count_element_rows_after_sweeps(struct fixture *f)
{
    f->box.wants_flush = true;
    box_turns(&f->box, 200);
    f->box.wants_flush = false;
    assert_int_equal(count_rows(f, "G", "H") + count_rows(f, "Mu", "Mv"), 0);
    return count_rows(f, "E", "F");
}

/* ---- random requests ---- */

/* %k and %l are keys, %n is a number below 100, %v a value. No reply depends on the order of a hash
 * or set. */
static const char *const COMMANDS[] = {
    "HSET h%k %n %v %n %v %n %v",
    "HDEL h%k %n",
    "HINCRBY h%k n%n 1",
    "HMGET h%k %n %n %n",
    "HPEXPIREAT h%k 1800000000000 FIELDS 1 %n",
    "RENAME h%k h%l",
    "COPY h%k h%l REPLACE",
    "PEXPIREAT h%k 18000000000%n",
    "RPUSH l%k %v %v %v %v",
    "LPUSH l%k %v",
    "LPOP l%k",
    "LINDEX l%k %n",
    "LRANGE l%k %n -%n",
    "LMOVE l%k l%l LEFT RIGHT",
    "SADD e%k %n %n %n m%n",
    "SMOVE e%k e%l %n",
    "SINTERCARD 2 e%k e%l",
    "ZADD z%k %n m%n %n m%n %n m%n",
    "ZPOPMIN z%k",
    "ZRANK z%k m%n",
    "ZRANGE z%k 0 %n WITHSCORES",
    "ZUNIONSTORE z%k 1 z%l",
    "XADD x%k 1-* f %v",
    "XTRIM x%k MAXLEN %n",
    "XREVRANGE x%k + - COUNT %n",
    "SET s%k %v",
};
static const char *const RARE_COMMANDS[] = {"FLUSHDB", "SWAPDB 0 1", "DEL h%k l%k e%k z%k x%k",
                                            "MOVE l%k 1"};

static void append_random_command(struct buf *line, struct prng *prng)
{
    const char *at = prng_below(prng, 200) == 0
                         ? RARE_COMMANDS[prng_below(prng, COUNT_OF(RARE_COMMANDS))]
                         : COMMANDS[prng_below(prng, COUNT_OF(COMMANDS))];
    for (; *at != 0; at++) {
        int number = (int)prng_below(prng, 100);
        if (*at != '%')
            buf_append_u8(line, (uint8_t)*at);
        else if (*++at == 'v')
            buf_printf(line, "v%0*d", 1 + (int)prng_below(prng, 40), number);
        else
            buf_printf(line, "%d", *at == 'n' ? number : number % 2);
    }
}

enum request_kind { SINGLE, TRANSACTION, UNDONE_TRANSACTION };

static const char *draw_request(struct buf *text, struct prng *prng, enum request_kind kind)
{
    buf_clear(text);
    append_random_command(text, prng);
    for (uint64_t i = kind == SINGLE ? 0 : prng_below(prng, 8); i > 0; i--) {
        buf_append_u8(text, '\n');
        append_random_command(text, prng);
    }
    if (kind == UNDONE_TRANSACTION)
        buf_append_string(text, "\n" TOO_LARGE);
    buf_append_u8(text, 0);
    return (const char *)text->data;
}

/* Executes the request in the current turn. Begins further turns only if the request waits. */
static void execute(struct fixture *f, const char *text, enum request_kind kind)
{
    if (kind == SINGLE)
        box_send(&f->box, &f->a, text);
    else
        box_exec(&f->box, &f->a, text);
    for (int turns = 0; !f->a.is_done; turns++) {
        assert_true(turns < 5000);
        box_end(&f->box);
        f->box.holds_wal &= turns < 6;
        box_begin(&f->box);
    }
    cache_check_invariants(es_of(f)->cache);
}

static void assert_same_data(struct fixture *f, struct fixture *model)
{
    box_begin(&f->box);
    execute(f, "DEBUG DIGEST", SINGLE);
    box_end(&f->box);
    assert_string_equal(box_reply(&f->a), call(model, &model->a, "DEBUG DIGEST"));
}

/* Changes the conditions between two turns. */
static void draw_conditions(struct fixture *f, struct prng *prng)
{
    static const uint64_t MEMORY[] = {1, 20000, 1 << 30}, PAGED[] = {1, 1, 1, 500, 1 << 20};
    box_end(&f->box);
    f->box.holds_wal = prng_below(prng, 2) == 0;
    f->box.wants_flush = prng_below(prng, 4) == 0;
    if (prng_below(prng, 8) == 0) {
        f->box.limits.memory_max = MEMORY[prng_below(prng, COUNT_OF(MEMORY))];
        f->box.limits.long_work_min = prng_below(prng, 3) == 0 ? 2 : CALL_LONG_WORK;
        set_paged_size(f, PAGED[prng_below(prng, COUNT_OF(PAGED))]);
    }
    box_begin(&f->box);
}

/* The model has no paged values, and receives only the requests that succeed. Returns the number of
 * page faults. */
static uint64_t compare_with_model(uint64_t seed)
{
    struct fixture *f = new_fixture(1), *model = new_fixture(0);
    struct prng prng = prng_init(seed);
    struct buf request = {0};
    box_begin(&f->box);
    for (int i = 0; i < 600; i++) {
        enum request_kind kind = (enum request_kind)prng_below(&prng, i % 8 == 0 ? 3 : 1);
        const char *text = draw_request(&request, &prng, kind), *expected = "-EXECABORT";
        execute(f, text, kind);
        if (kind != UNDONE_TRANSACTION)
            expected = kind == SINGLE ? call(model, &model->a, text)
                                      : box_transact(&model->box, &model->a, text);
        if (strncmp(box_reply(&f->a), expected, strlen(expected)) != 0)
            fail_msg("seed %d: %s\n%s\n%s", (int)seed, text, box_reply(&f->a), expected);
        if (prng_below(&prng, 4) == 0)
            draw_conditions(f, &prng);
    }
    box_end(&f->box);
    f->box.holds_wal = false;
    uint64_t faults = counters_get(f->box.exec).page_faults;
    assert_same_data(f, model);
    box_restart(&f->box);
    assert_same_data(f, model);
    call(f, &f->a, "DEL h0 h1 l0 l1 e0 e1 z0 z1 x0 x1 s0 s1");
    assert_int_equal(cache_keyspace(es_of(f)->cache, 0)->size, 0);
    call(f, &f->a, "FLUSHALL");
    assert_int_equal(count_element_rows_after_sweeps(f), 0);
    buf_free(&request);
    fixture_free(f);
    fixture_free(model);
    return faults;
}

static void paged_values_reply_like_values_in_memory_and_leave_no_rows(void **state)
{
    (void)state;
    uint64_t seeds = is_soak() ? 500 : 6, faults = 0;
    for (uint64_t seed = soak_first_seed(); seed < soak_first_seed() + seeds; seed++)
        faults += compare_with_model(soak_log_seed(seed));
    assert_true(faults > 100 * seeds);
}

/* ---- page faults ---- */

static void a_command_loads_only_the_pages_on_its_path(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    box_restart(&f->box);
    assert_string_equal(call(f, &f->a, "HLEN h"), ":60\r\n");
    assert_int_equal(counters_get(f->box.exec).page_loads, 0);
    assert_memory_equal(call(f, &f->a, "HGET h 7"), "$32\r\ne07", 8);
    assert_in_range(counters_get(f->box.exec).page_loads, 1, 4);
    assert_int_equal(counters_get(f->box.exec).keyspace_hits, 2);
    fixture_free(f);
}

static void other_requests_run_while_a_command_waits_for_its_pages(void **state)
{
    (void)state;
    static const char *const WAITING[] = {"HGET h 7", "HSET h 7 x"};
    for (size_t i = 0; i < COUNT_OF(WAITING); i++) {
        struct fixture *f = new_fixture_with_hash();
        f->box.holds_readers = true;
        send(f, &f->a, WAITING[i]);
        send(f, &f->c, WAITING[i]);
        assert_string_equal(call(f, &f->b, "SET other 1"), "+OK\r\n");
        assert_string_equal(call(f, &f->b, "DEL h"), ":1\r\n");
        assert_false(f->a.is_done);
        f->box.holds_readers = false;
        box_wait(&f->box, &f->a);
        box_wait(&f->box, &f->c);
        assert_string_equal(box_reply(&f->a), i == 0 ? "$-1\r\n" : ":1\r\n");
        fixture_free(f);
    }
}

/* Client b writes, and in the same turn a transaction of client a is suspended by a page fault. */
static void suspend_transaction_behind_write(struct fixture *f)
{
    call(f, &f->a, "HGET h 1");
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_send(&f->box, &f->b, "HSET h 1 earlier");
    box_exec(&f->box, &f->a, "SET k 1\nHSET h 1 later 9 later");
    box_end(&f->box);
    box_wait(&f->box, &f->b);
    assert_non_null(es_of(f)->holder);
}

static void assert_only_the_earlier_write_remains(struct fixture *f)
{
    assert_string_equal(call(f, &f->b, "HGET h 1"), "$7\r\nearlier\r\n");
    assert_memory_equal(call(f, &f->b, "HGET h 9"), "$32\r\ne09", 8);
    assert_string_equal(call(f, &f->b, "EXISTS k"), ":0\r\n");
    cache_check_invariants(es_of(f)->cache);
}

static void a_lost_leadership_during_a_fault_changes_nothing(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    suspend_transaction_behind_write(f);
    lose(f, 0);
    box_wait(&f->box, &f->a);
    assert_int_equal(f->a.request.result.redirect.reason, EXEC_REDIRECT_LEADER);
    f->box.holds_readers = false;
    win(f);
    assert_only_the_earlier_write_remains(f);
    fixture_free(f);
}

/* Deletes the element row of a field through the log, as damage would. */
static void damage_field(struct fixture *f, const char *field)
{
    struct object_cache *cache = es_of(f)->cache;
    struct bytes key = BYTES_LITERAL("h");
    const struct object *object =
        table_find(&cache_keyspace(cache, 0)->table, cache_order_of_key(cache, key), key);
    struct buf row = {0};
    row_key_append_element(&row, ((const struct value *)object_tail_pointer(object))->object_id,
                           bytes_of("\0\0", 2));
    buf_append_string(&row, field);
    box_begin(&f->box);
    open_entry_begin(es_of(f));
    cache_delete_row(cache, buf_bytes(&row));
    box_end(&f->box);
    box_turns(&f->box, 5);
    buf_free(&row);
}

static void a_damaged_page_fails_its_command_which_changes_nothing(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    damage_field(f, "9");
    assert_memory_equal(call(f, &f->a, "HGET h 9"), "-IOERR", 6);
    assert_memory_equal(call(f, &f->a, "HSET h 1 x 9 x"), "-IOERR", 6);
    assert_memory_equal(box_transact(&f->box, &f->a, "HSET h 1 x\nHDEL h 9"), "-EXECABORT", 10);
    assert_memory_equal(call(f, &f->a, "HGET h 1"), "$32\r\ne01", 8);
    assert_string_equal(call(f, &f->a, "HLEN h"), ":60\r\n");
    fixture_free(f);
}

static void a_blocked_request_is_served_from_and_to_paged_values(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(1);
    fill(f, "RPUSH to");
    call(f, &f->a, "XADD x 1-1 f v");
    box_turns(&f->box, SETTLE_TURNS);
    assert_int_equal(count_paged_values(f), 2);
    send(f, &f->b, "BLMOVE from to LEFT LEFT 0");
    send(f, &f->c, "XREAD BLOCK 0 STREAMS x $");
    box_turns(&f->box, SETTLE_TURNS);
    assert_true(block_is_waiting(&f->b.request) && block_is_waiting(&f->c.request));
    call(f, &f->a, "RPUSH from moved");
    call(f, &f->a, "XADD x 2-1 f v");
    box_wait(&f->box, &f->b);
    box_wait(&f->box, &f->c);
    assert_non_null(strstr(box_reply(&f->c), "2-1"));
    assert_null(strstr(box_reply(&f->c), "1-1"));
    assert_string_equal(call(f, &f->a, "LINDEX to 0"), "$5\r\nmoved\r\n");
    fixture_free(f);
}

static void a_command_with_a_token_takes_effect_once_despite_faults(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    const struct bytes token = BYTES_LITERAL("token");
    f->a.token = &token;
    assert_string_equal(call(f, &f->a, "HINCRBY h n 1"), ":1\r\n");
    assert_true(counters_get(f->box.exec).page_faults > 0);
    assert_string_equal(call(f, &f->a, "HINCRBY h n 1"), ":1\r\n");
    assert_string_equal(call(f, &f->b, "HGET h n"), "$1\r\n1\r\n");
    fixture_free(f);
}

static void pages_leave_memory_while_their_value_has_unapplied_changes(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    call(f, &f->a, "HGETALL h");
    uint64_t all = cache_paged_totals(es_of(f)->cache).memory;
    write_ahead(f, &f->a, "HSET h 1 ahead");
    f->box.limits.memory_max = 1;
    exec_set_limits(f->box.exec, f->box.limits);
    box_turns(&f->box, 5);
    assert_in_range(cache_paged_totals(es_of(f)->cache).memory, 1, all / 2);
    send(f, &f->b, "HGET h 1");
    assert_string_equal(box_reply(&f->b), "$5\r\nahead\r\n");
    fixture_free(f);
}

static void expired_fields_of_a_paged_hash_are_deleted_without_a_request(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    call(f, &f->a, "HPEXPIRE h 5000 FIELDS 3 1 30 59");
    box_restart(&f->box);
    for (int i = 0; i < 10000 && counters_get(f->box.exec).expired_subkeys < 3; i++)
        box_turn(&f->box);
    assert_int_equal(counters_get(f->box.exec).expired_subkeys, 3);
    assert_true(counters_get(f->box.exec).page_faults > 0);
    assert_string_equal(call(f, &f->a, "HLEN h"), ":57\r\n");
    fixture_free(f);
}

static void a_replica_reads_pages_and_hides_expired_fields(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    call(f, &f->a, "HPEXPIRE h 500 FIELDS 1 30");
    box_turns(&f->box, 5);
    rival_commits(f, 0);
    box_turns(&f->box, 5);
    (void)cache_page_out_all(es_of(f)->cache);
    f->box.now.wall_us += SECOND_US;
    f->b.is_readonly = true;
    f->box.exec->shards[0].leadership.lost_at_us = 0;
    freshness_end_round(f->box.exec, 0, f->box.now.boot_us, 0, 0);
    assert_string_equal(call(f, &f->b, "HEXISTS h 30"), ":0\r\n");
    assert_string_equal(call(f, &f->b, "HEXISTS h 31"), ":1\r\n");
    assert_string_equal(call(f, &f->b, "HLEN h"), ":59\r\n");
    cache_check_invariants(es_of(f)->cache);
    fixture_free(f);
}

/* ---- conversions ---- */

/* Returns a fixture whose sorted set z is being converted, and whose reads do not complete. */
static struct fixture *new_fixture_with_conversion(void)
{
    struct fixture *f = new_fixture(PAGED_SIZE);
    f->box.holds_readers = true;
    fill(f, "ZADD z");
    box_turns(&f->box, 10);
    assert_int_equal(es_of(f)->cache->unfinished.count, 1);
    return f;
}

static void a_conversion_keeps_the_changes_of_its_key_and_notifies_no_watch(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    assert_string_equal(call(f, &f->a, "ZADD z 100 new"), ":1\r\n");
    assert_string_equal(call(f, &f->b, "EXPIRE z 1000"), ":1\r\n");
    box_watch(&f->box, &f->c, "z");
    f->box.holds_readers = false;
    box_turns(&f->box, SETTLE_TURNS);
    assert_false(f->c.watches.is_dirty);
    assert_int_equal(counters_get(f->box.exec).index_builds, 1);
    assert_string_equal(call(f, &f->b, "ZRANK z new"), ":60\r\n");
    assert_string_equal(call(f, &f->b, "PERSIST z"), ":1\r\n");
    fixture_free(f);
}

static void the_wait_for_a_conversion_has_a_limit(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    f->box.limits.entry_size_max = 8 << 20;
    exec_set_limits(f->box.exec, f->box.limits);
    struct buf large = {0}; /* exceeds the credit of the writers, and its reserve */
    buf_printf(&large, "ZADD z 0 %0*d%c", 6 << 20, 0, 0);
    call(f, &f->a, (const char *)large.data);
    buf_free(&large);
    send(f, &f->a, "ZADD z 100 early");
    for (int half = 0; half < 2; half++) {
        assert_false(f->a.is_done);
        for (int step = 0; step < 300; step++) {
            f->box.now.boot_us += CONVERSION_WAIT_US / 600;
            f->box.now.wall_us += CONVERSION_WAIT_US / 600;
            box_turn(&f->box);
        }
        if (half == 0)
            send(f, &f->b, "ZADD z 100 late");
    }
    assert_true(f->a.is_done);
    assert_string_equal((const char *)f->a.out.data, "-" EXEC_CONVERSION_LATE "\r\n");
    assert_false(f->b.is_done);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->b);
    assert_string_equal(call(f, &f->b, "ZRANGE z 61 -1"), "*1\r\n$4\r\nlate\r\n");
    fixture_free(f);
}

/* The conversion is interrupted after each number of turns. */
static void an_interrupted_conversion_leaves_no_rows(void **state)
{
    (void)state;
    for (int run = 0; run < 4 * 12; run++) {
        struct fixture *f = new_fixture_with_conversion();
        f->box.holds_readers = false;
        box_turns(&f->box, run / 4);
        if (run % 4 == 0) {
            lose(f, 0);
            win(f);
        } else if (run % 4 == 1) {
            box_close(&f->box);
            kv_memory_crash(f->box.kv);
            box_open(&f->box);
            box_serve(&f->box);
        } else if (run % 4 == 2) {
            call(f, &f->a, "EVAL redis.call('zincrby','z',0.5,('e00'..('-'):rep(29))) 0");
        }
        if (run % 4 != 3)
            assert_string_equal(call(f, &f->a, "ZCOUNT z 0 100"), ":60\r\n");
        call(f, &f->a, run / 4 % 2 == 0 ? "DEL z" : "FLUSHDB");
        assert_int_equal(count_element_rows_after_sweeps(f), 0);
        fixture_free(f);
    }
}

static void values_are_converted_in_the_background_when_the_limit_has_fallen(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(0);
    fill(f, "HSET h");
    call(f, &f->a, "HSET h 7 edited"); /* The hash gets element rows. */
    box_restart(&f->box);
    assert_int_equal(count_element_rows_after_sweeps(f), ELEMENTS);
    set_paged_size(f, PAGED_SIZE);
    box_turns(&f->box, 300);
    assert_int_equal(counters_get(f->box.exec).index_builds, 1);
    fixture_free(f);
}

static struct fixture *new_fixture_with_lowered_memory(void)
{
    struct fixture *f = new_fixture(0);
    fill(f, "HSET h");
    call(f, &f->a, "HSET h 7 edited");
    call(f, &f->a, "SET small 1");
    f->box.holds_readers = true;
    f->box.limits.memory_max = 1;
    set_paged_size(f, PAGED_SIZE);
    box_turns(&f->box, SETTLE_TURNS);
    assert_int_equal(cache_count_keys(es_of(f)->cache).in_memory, 1);
    return f;
}

static void a_lowered_memory_does_not_wait_for_conversions_for_ever(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_lowered_memory();
    f->box.now.boot_us += CONVERSION_WAIT_US;
    box_turns(&f->box, 3);
    assert_int_equal(cache_count_keys(es_of(f)->cache).in_memory, 0);
    f->box.holds_readers = false;
    fixture_free(f);
}

static void a_value_stays_in_a_lowered_memory_until_it_has_its_index(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_lowered_memory();
    assert_string_equal(call(f, &f->a, "HGET h 7"), "$6\r\nedited\r\n");
    assert_int_equal(counters_get(f->box.exec).index_builds, 0);
    f->box.holds_readers = false;
    box_turns(&f->box, SETTLE_TURNS);
    assert_int_equal(counters_get(f->box.exec).index_builds, 1);
    assert_int_equal(cache_count_keys(es_of(f)->cache).in_memory, 0);
    fixture_free(f);
}

static void a_large_value_gets_its_index_instead_of_being_loaded(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(0);
    fill(f, "HSET h");
    call(f, &f->a, "HSET h 7 edited"); /* The hash gets element rows. */
    box_turns(&f->box, 5);
    (void)cache_page_out_all(es_of(f)->cache);
    set_paged_size(f, PAGED_SIZE);
    box_turn(&f->box);
    assert_string_equal(call(f, &f->a, "HEXISTS h 7"), ":1\r\n");
    assert_int_equal(counters_get(f->box.exec).index_builds, 1);
    assert_int_equal(counters_get(f->box.exec).loads, 1); /* of the head */
    fixture_free(f);
}

static void a_value_that_fits_again_loses_its_index(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_hash();
    set_paged_size(f, 0);
    box_turn(&f->box);
    call(f, &f->a, "HSET h new 1");
    assert_int_equal(count_element_rows_after_sweeps(f), ELEMENTS + 1);
    assert_int_equal(counters_get(f->box.exec).index_removals, 1);
    assert_string_equal(call(f, &f->a, "HGET h new"), "$1\r\n1\r\n");
    assert_int_equal(count_paged_values(f), 0);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paged_values_reply_like_values_in_memory_and_leave_no_rows),
        cmocka_unit_test(a_command_loads_only_the_pages_on_its_path),
        cmocka_unit_test(other_requests_run_while_a_command_waits_for_its_pages),
        cmocka_unit_test(a_lost_leadership_during_a_fault_changes_nothing),
        cmocka_unit_test(a_damaged_page_fails_its_command_which_changes_nothing),
        cmocka_unit_test(a_blocked_request_is_served_from_and_to_paged_values),
        cmocka_unit_test(a_command_with_a_token_takes_effect_once_despite_faults),
        cmocka_unit_test(pages_leave_memory_while_their_value_has_unapplied_changes),
        cmocka_unit_test(expired_fields_of_a_paged_hash_are_deleted_without_a_request),
        cmocka_unit_test(a_replica_reads_pages_and_hides_expired_fields),
        cmocka_unit_test(a_conversion_keeps_the_changes_of_its_key_and_notifies_no_watch),
        cmocka_unit_test(the_wait_for_a_conversion_has_a_limit),
        cmocka_unit_test(an_interrupted_conversion_leaves_no_rows),
        cmocka_unit_test(values_are_converted_in_the_background_when_the_limit_has_fallen),
        cmocka_unit_test(a_value_stays_in_a_lowered_memory_until_it_has_its_index),
        cmocka_unit_test(a_lowered_memory_does_not_wait_for_conversions_for_ever),
        cmocka_unit_test(a_large_value_gets_its_index_instead_of_being_loaded),
        cmocka_unit_test(a_value_that_fits_again_loses_its_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
