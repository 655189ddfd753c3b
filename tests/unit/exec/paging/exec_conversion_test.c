/* Writes to a value while it gets its page index (exec/paging/README.md). Pages have four elements,
 * so these writes split and merge many pages. */
#include "exec_rival.h"

#include "base/util/prng.h"
#include "data/keyspace/cache_pages.h"
#include "data/registry/types.h"
#include "exec/load/load.h"
#include "soak.h"

#define TOO_LARGE        "EVAL redis.pcall('set','large',('x'):rep(1100000)) 0"
#define UNDECLARED_WRITE "EVAL redis.call('hincrby','v','counter',1) 0"

enum { ELEMENTS = 1200, TURNS_MAX = 5000, NOT_PAGED = 1 << 30 };

/* The value has the key v. %i counts, %n is a random number of an element, %s is a small number,
 * and %v a value. No reply depends on the time, or on the order of a hash or set. */
struct workload {
    const char *first, *fill;
    const char *writes[12];
};

static const struct workload WORKLOADS[] = {
    {"HSET v first 1",
     "HSET v %i %v",
     {"HSET v %n %v %n %v", "HSET v %n-%s %v", "HDEL v %n %n %n %n", "HINCRBY v n%s 1",
      "HPEXPIREAT v 1800000000%s000 FIELDS 3 %s %n %n", "HPERSIST v FIELDS 1 %s"}},
    {"RPUSH v first",
     "RPUSH v %v",
     {"RPUSH v %v %v %v", "LPUSH v %v %v", "LPOP v 3", "RPOP v 2", "LSET v %n %v", "LTRIM v %s -%s",
      "LINSERT v BEFORE %v %v", "LREM v 0 %v", "LMOVE v v LEFT RIGHT",
      "LPUSH v %v %v %v %v %v %v %v %v %v %v %v %v"}},
    {"SADD v first", "SADD v %i", {"SADD v %n %n-%s %v", "SREM v %n %n %n %n", "SMOVE v v %n"}},
    {"ZADD v 0 first",
     "ZADD v %n %i",
     {"ZADD v %n %n %s %v", "ZINCRBY v %n %s", "ZREM v %n %n %n", "ZPOPMIN v %s", "ZPOPMAX v",
      "ZREMRANGEBYRANK v 10%s 10%s", "ZADD v %n %n-%s %n %n-%s %n %n-%s %n %n-%s %n %n-%s",
      "ZADD v 1 %n-a 1 %n-b 1 %n-c 1 %n-d 1 %n-e"}},
    {"XGROUP CREATE v g 0 MKSTREAM",
     "XADD v 1-* f %v",
     {"XADD v 1-* f %v", "XDEL v 1-%n 1-%s", "XTRIM v MINID 1-%s",
      "XREADGROUP GROUP g c%s COUNT 2%s STREAMS v >", "XACK v g 1-%s 1-%n 1-%n",
      "XCLAIM v g c%s 0 1-%s 1-%n JUSTID", "XGROUP DELCONSUMER v g c%s", "XGROUP CREATE v g%s 0",
      "XREADGROUP GROUP g%s c COUNT 5 STREAMS v >", "XGROUP DESTROY v g%s"}},
};
static const struct workload *const HASH = &WORKLOADS[0];

static const char *expand(struct buf *line, const char *pattern, int counter, struct prng *prng)
{
    buf_clear(line);
    for (const char *at = pattern; *at != 0; at++) {
        int number = (int)prng_below(prng, ELEMENTS);
        if (*at != '%')
            buf_append_u8(line, (uint8_t)*at);
        else if (*++at == 'v')
            buf_printf(line, "v%0*d", 1 + (int)prng_below(prng, 8) * 9, number % 100);
        else
            buf_printf(line, "%d", *at == 'i' ? counter : *at == 'n' ? number : 1 + number % 9);
    }
    buf_append_u8(line, 0);
    return (const char *)line->data;
}

static const char *draw_write(struct buf *line, const struct workload *workload, struct prng *prng)
{
    const char *pattern = NULL;
    while (pattern == NULL)
        pattern = workload->writes[prng_below(prng, COUNT_OF(workload->writes))];
    return expand(line, pattern, 0, prng);
}

static struct object_cache *cache_of(struct fixture *f)
{
    return f->box.exec->shards[0].cache;
}

static uint64_t count_builds(struct fixture *f)
{
    return counters_get(f->box.exec).index_builds;
}

static void set_paged_size(struct fixture *f, uint64_t size_min)
{
    f->box.limits.paged_size_min = size_min;
    exec_set_limits(f->box.exec, f->box.limits);
    box_turn(&f->box);
}

/* Returns a fixture whose value is in memory, and has no index. */
static struct fixture *new_fixture(const struct workload *workload)
{
    struct fixture *f = fixture_new(1);
    struct prng prng = prng_init(1);
    struct buf line = {0};
    f->box.limits.entry_size_max = 1 << 20;
    f->box.limits.page_rows_max = PAGE_ROWS_MIN;
    set_paged_size(f, NOT_PAGED);
    call(f, &f->a, workload->first);
    for (int i = 0; i < ELEMENTS; i++)
        call(f, &f->a, expand(&line, workload->fill, i, &prng));
    buf_free(&line);
    return f;
}

/* Returns a fixture whose hash is being converted, and whose reads do not complete. */
static struct fixture *new_fixture_with_conversion(void)
{
    struct fixture *f = new_fixture(HASH);
    f->box.holds_readers = true;
    set_paged_size(f, 1000);
    call(f, &f->a, "HSET v first 2");
    box_turns(&f->box, 10);
    assert_int_equal(cache_of(f)->unfinished.count, 1);
    return f;
}

static void wait_for_builds(struct fixture *f, uint64_t count)
{
    f->box.holds_readers = f->box.holds_wal = false;
    for (int turns = 0; count_builds(f) < count; turns++) {
        assert_true(turns < TURNS_MAX);
        box_turn(&f->box);
    }
    box_turns(&f->box, 5);
}

/* ---- the content of an index ---- */

static void read_rows(struct fixture *f, struct store_read *read)
{
    read->bytes_max = SIZE_MAX;
    assert_true(shard_read_begin(shard_of(f, 0), read));
    read->job.run(&read->job);
    assert_int_equal(shard_read_end(shard_of(f, 0), read), STORE_OK);
    assert_true(read->complete);
}

static void load_pages(void *context, struct paged *paged, struct page_read **reads, size_t count)
{
    struct fixture *f = context;
    for (size_t i = 0; i < count; i++) {
        /* The range must not have more rows than the page. */
        struct store_read read = {.from = reads[i]->from, .to = reads[i]->to, .rows_max = SIZE_MAX};
        read_rows(f, &read);
        assert_true(cache_install_page(cache_of(f), cache_keyspace(cache_of(f), 0), paged, reads[i],
                                       buf_bytes(&read.rows)));
        store_read_fini(&read);
        mem_free(reads[i]);
    }
}

static void fail_for_damage(void *context)
{
    (void)context;
    fail_msg("the index contradicts itself");
}

static void count_row(void *count, struct paged_row row)
{
    (void)row;
    ++*(uint64_t *)count;
}

/* Loads all pages of the value, and returns the rows of all orders. */
static struct buf list_orders(struct fixture *f)
{
    struct object_cache *cache = cache_of(f);
    struct bytes key = BYTES_LITERAL("v");
    const struct object *object =
        table_find(&cache_keyspace(cache, 0)->table, cache_order_of_key(cache, key), key);
    const struct paged_type *type = type_of(object->type)->paged;
    struct paged *paged = cache_paged_of(object);
    struct buf rows = {0};
    struct paged_row row;
    uint64_t scanned = 0;
    cache_begin_page_use(cache, (struct page_user){load_pages, fail_for_damage, f});
    for (int order = 0; order < type->order_count; order++) {
        for (struct paged_cursor at = paged_seek_rank(paged, order, 0); paged_next(&at, &row);)
            rows_append(&rows, ROW_PUT, row.key, row.value);
    }
    if (type->is_scanned) {
        assert_int_equal(paged_scan(paged, 0, UINT64_MAX, count_row, &scanned), 0);
        assert_int_equal(scanned, paged_count(paged, PAGED_ELEMENTS));
    }
    cache_end_page_use(cache);
    paged_check(paged);
    return rows;
}

/* Removes the index, and lets the server build another one without concurrent writes. */
static void assert_index_equals_a_new_one(struct fixture *f)
{
    struct buf first = list_orders(f);
    uint64_t builds = count_builds(f);
    for (int i = 0; i < 2; i++) {
        set_paged_size(f, i == 0 ? NOT_PAGED : 1000);
        call(f, &f->a, i == 0 ? "PEXPIREAT v 1900000000000" : "PERSIST v");
        for (int turns = 0;
             turns < TURNS_MAX && cache_paged_totals(cache_of(f)).values != (size_t)i; turns++)
            box_turn(&f->box);
    }
    wait_for_builds(f, builds + 1);
    struct buf second = list_orders(f);
    assert_true(bytes_equal(buf_bytes(&first), buf_bytes(&second)));
    buf_free(&first);
    buf_free(&second);
}

static void assert_no_rows_after_deletion(struct fixture *f)
{
    call(f, &f->a, "FLUSHALL");
    f->box.wants_flush = true;
    box_turns(&f->box, 300);
    struct store_read read = {
        .from = BYTES_LITERAL("E"), .to = BYTES_LITERAL("H"), .rows_max = SIZE_MAX};
    read_rows(f, &read);
    assert_int_equal(read.row_count + cache_of(f)->unfinished.count, 0);
    store_read_fini(&read);
}

/* ---- random writes ---- */

/* Executes the request in the current turn. Returns true if it has not waited for further turns. */
static bool execute(struct fixture *f, const char *text)
{
    int turns = 0;
    box_send(&f->box, &f->a, text);
    for (; !f->a.is_done; turns++) {
        assert_true(turns < TURNS_MAX);
        box_end(&f->box);
        f->box.holds_wal = f->box.holds_readers = false;
        box_begin(&f->box);
    }
    return turns == 0;
}

/* Returns how many writes have passed the conversion without waiting. */
static int compare_with_model(const struct workload *workload, uint64_t seed)
{
    static const uint64_t WRITES_MAX[] = {3, 12, 40}; /* in one turn */
    struct fixture *f = new_fixture(workload), *model = new_fixture(workload);
    struct prng prng = prng_init(seed);
    struct buf line = {0};
    int passed = 0;
    set_paged_size(f, 1000);
    for (int turns = 0; count_builds(f) == 0; turns++) {
        assert_true(turns < TURNS_MAX);
        f->box.holds_wal = prng_below(&prng, 3) == 0;
        f->box.holds_readers = prng_below(&prng, 3) == 0;
        f->box.wants_flush = prng_below(&prng, 8) == 0;
        box_begin(&f->box);
        for (uint64_t i = prng_below(&prng, WRITES_MAX[seed % COUNT_OF(WRITES_MAX)]); i > 0; i--) {
            const char *text = draw_write(&line, workload, &prng);
            passed += execute(f, text) && cache_of(f)->unfinished.count > 0;
            assert_string_equal(box_reply(&f->a), call(model, &model->a, text));
        }
        box_end(&f->box);
    }
    wait_for_builds(f, 1);
    assert_index_equals_a_new_one(f);
    assert_string_equal(call(f, &f->a, "DEBUG DIGEST"), call(model, &model->a, "DEBUG DIGEST"));
    assert_no_rows_after_deletion(f);
    buf_free(&line);
    fixture_free(f);
    fixture_free(model);
    return passed;
}

static void random_writes_pass_the_conversion_of_each_type_and_are_in_its_index(void **state)
{
    (void)state;
    uint64_t seeds = is_soak() ? 100 : 3;
    for (size_t i = 0; i < COUNT_OF(WORKLOADS); i++) {
        uint64_t passed = 0;
        for (uint64_t seed = soak_first_seed(); seed < soak_first_seed() + seeds; seed++)
            passed += (uint64_t)compare_with_model(&WORKLOADS[i], soak_log_seed(seed));
        assert_true(passed > 20 * seeds);
    }
}

/* ---- back-pressure ---- */

/* Returns a command that sets a random field of the hash to a value of this size. */
static const char *write_of_size(struct buf *line, struct prng *prng, int size)
{
    buf_clear(line);
    buf_printf(line, "HSET v %d %0*d", (int)prng_below(prng, ELEMENTS), size, 0);
    buf_append_u8(line, 0);
    return (const char *)line->data;
}

/* Client a writes until it must wait. Returns the number of writes that have passed. */
static int write_until_stopped(struct fixture *f, int size)
{
    struct buf line = {0};
    struct prng prng = prng_init(1);
    int passed = -1;
    do {
        assert_true(++passed < TURNS_MAX);
        send(f, &f->a, write_of_size(&line, &prng, size));
    } while (f->a.is_done);
    buf_free(&line);
    return passed;
}

static void only_writes_beyond_the_credit_and_its_reserve_wait_for_a_paused_conversion(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    int passed = write_until_stopped(f, 100 << 10);
    assert_in_range(passed, 11, 12); /* 1 MiB, and perhaps the first use of the reserve */
    for (box_turns(&f->box, 40); f->a.is_done; box_turns(&f->box, 40)) {
        passed += 1 + write_until_stopped(f, 100 << 10);
        assert_true(passed < TURNS_MAX);
    }
    assert_int_equal(passed, 52); /* the last one exceeds 5 MiB */
    assert_string_equal(call(f, &f->b, "HGET v first"), "$1\r\n2\r\n");
    assert_string_equal(call(f, &f->b, "HSET other f 1"), ":1\r\n");
    assert_string_equal(call(f, &f->b, "EXPIRE v 1000"), ":1\r\n");
    assert_false(f->a.is_done);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    wait_for_builds(f, 1);
    assert_string_equal(call(f, &f->b, "PERSIST v"), ":1\r\n");
    assert_index_equals_a_new_one(f);
    fixture_free(f);
}

static void a_value_that_is_written_stays_in_memory_until_it_has_its_index(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    call(f, &f->a, "HSET v first 3");
    f->box.limits.memory_max = 1;
    set_paged_size(f, 1000);
    for (int step = 0; step <= 600; step++) { /* beyond the time for which any value stays */
        f->box.now.boot_us += CONVERSION_WAIT_US / 600;
        f->box.now.wall_us += CONVERSION_WAIT_US / 600;
        box_turn(&f->box);
    }
    assert_int_equal(cache_count_keys(cache_of(f)).in_memory, 1);
    wait_for_builds(f, 1);
    assert_int_equal(cache_count_keys(cache_of(f)).in_memory, 0);
    fixture_free(f);
}

static void
a_conversion_ends_although_writers_are_faster_and_each_writer_gets_its_turn(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    struct prng prng = prng_init(2);
    struct buf line = {0};
    int others = 0;
    (void)write_until_stopped(f, 1000);
    f->box.holds_readers = false;
    for (int turns = 0; count_builds(f) == 0; turns++) {
        assert_true(turns < TURNS_MAX);
        box_begin(&f->box);
        for (int i = 0; i < 1000 && f->a.is_done; i++)
            box_send(&f->box, &f->a, write_of_size(&line, &prng, 1000));
        others += f->b.is_done;
        if (f->b.is_done)
            box_send(&f->box, &f->b, "HINCRBY v counter 1");
        box_end(&f->box);
    }
    assert_true(others > 10);
    box_wait(&f->box, &f->a);
    box_wait(&f->box, &f->b);
    wait_for_builds(f, 1);
    assert_index_equals_a_new_one(f);
    buf_free(&line);
    fixture_free(f);
}

static void after_one_large_write_the_conversion_starts_again_and_writes_pass(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    f->box.limits.entry_size_max = 64 << 20;
    exec_set_limits(f->box.exec, f->box.limits);
    struct prng prng = prng_init(1);
    struct buf line = {0};
    const struct id_list *indexes = &cache_of(f)->unfinished;
    uint64_t first_id = indexes->ids[0];
    call(f, &f->a, write_of_size(&line, &prng, 8 << 20));
    buf_free(&line);
    f->box.holds_readers = false;
    while (indexes->count == 0 || indexes->ids[indexes->count - 1] == first_id) {
        assert_int_equal(count_builds(f), 0);
        box_turn(&f->box);
    }
    f->box.holds_readers = true;
    assert_string_equal(call(f, &f->a, "HSET v first 3"), ":0\r\n");
    assert_int_equal(count_builds(f), 0);
    wait_for_builds(f, 1);
    assert_index_equals_a_new_one(f);
    assert_no_rows_after_deletion(f);
    fixture_free(f);
}

static void after_too_large_a_write_the_conversion_starts_again_and_all_writes_wait(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    f->box.limits.entry_size_max = 64 << 20;
    exec_set_limits(f->box.exec, f->box.limits);
    struct prng prng = prng_init(1);
    struct buf line = {0};
    call(f, &f->a, write_of_size(&line, &prng, 18 << 20));
    buf_free(&line);
    box_turns(&f->box, 10);
    send(f, &f->a, "HSET v first 3");
    f->box.holds_readers = false;
    assert_false(f->a.is_done);
    box_wait(&f->box, &f->a);
    assert_int_equal(count_builds(f), 1);
    wait_for_builds(f, 1);
    assert_index_equals_a_new_one(f);
    assert_no_rows_after_deletion(f);
    fixture_free(f);
}

/* ---- other events during a conversion ---- */

static void a_script_that_does_not_declare_the_key_passes_the_conversion(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    call(f, &f->a, UNDECLARED_WRITE);
    wait_for_builds(f, 1);
    assert_string_equal(call(f, &f->a, "HGET v counter"), "$1\r\n1\r\n");
    assert_index_equals_a_new_one(f);
    fixture_free(f);
}

static void a_conversion_ends_although_such_scripts_continue(void **state)
{
    (void)state;
    struct fixture *f = new_fixture_with_conversion();
    f->box.holds_readers = false;
    int count = 0;
    for (; count_builds(f) == 0; count++) {
        assert_true(count < TURNS_MAX);
        box_begin(&f->box);
        (void)execute(f, UNDECLARED_WRITE);
        box_end(&f->box);
    }
    assert_int_equal(strtol(call(f, &f->a, "HINCRBY v counter 0") + 1, NULL, 10), count);
    wait_for_builds(f, 1);
    assert_index_equals_a_new_one(f);
    fixture_free(f);
}

enum event { LOST_LEADERSHIP, CRASH, UNDO, RENAME, DELETION, EVENT_COUNT };

static void cause_event(struct fixture *f, enum event event)
{
    if (event == LOST_LEADERSHIP) {
        lose(f, 0);
        win(f);
    } else if (event == CRASH) {
        box_close(&f->box);
        kv_memory_crash(f->box.kv);
        box_open(&f->box);
        box_serve(&f->box);
    } else if (event == UNDO) {
        const char *reply = box_transact(&f->box, &f->a, "HDEL v 2 3\nHSET v new 1\n" TOO_LARGE);
        assert_memory_equal(reply, "-EXECABORT", 10);
    } else if (event == RENAME) {
        call(f, &f->a, "RENAME v w");
        call(f, &f->a, "RENAME w v");
    } else {
        call(f, &f->a, "DEL v");
    }
}

/* Each event happens after each number of turns, until it is later than the conversion. */
static void no_event_during_a_conversion_loses_a_write_or_leaves_rows(void **state)
{
    (void)state;
    bool was_converted = false;
    for (int run = 0; !was_converted; run++) {
        enum event event = (enum event)(run % EVENT_COUNT);
        struct fixture *f = new_fixture_with_conversion();
        call(f, &f->a, "HDEL v 1 10 100 1000 101 102 103 999");
        call(f, &f->a, "HPEXPIREAT v 1800000000000 FIELDS 2 2 500");
        f->box.holds_readers = false;
        box_turns(&f->box, run / EVENT_COUNT);
        was_converted = count_builds(f) > 0 && event == DELETION;
        cause_event(f, event);
        if (event != DELETION) {
            assert_string_equal(call(f, &f->a, "HDEL v 1 2 3 new"), ":2\r\n");
            wait_for_builds(f, cache_paged_totals(cache_of(f)).values > 0 ? 0 : 1);
            assert_string_equal(call(f, &f->a, "HLEN v"), ":1191\r\n");
            struct buf rows = list_orders(f);
            buf_free(&rows);
        }
        assert_no_rows_after_deletion(f);
        fixture_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_writes_pass_the_conversion_of_each_type_and_are_in_its_index),
        cmocka_unit_test(
            only_writes_beyond_the_credit_and_its_reserve_wait_for_a_paused_conversion),
        cmocka_unit_test(a_value_that_is_written_stays_in_memory_until_it_has_its_index),
        cmocka_unit_test(
            a_conversion_ends_although_writers_are_faster_and_each_writer_gets_its_turn),
        cmocka_unit_test(after_one_large_write_the_conversion_starts_again_and_writes_pass),
        cmocka_unit_test(after_too_large_a_write_the_conversion_starts_again_and_all_writes_wait),
        cmocka_unit_test(a_script_that_does_not_declare_the_key_passes_the_conversion),
        cmocka_unit_test(a_conversion_ends_although_such_scripts_continue),
        cmocka_unit_test(no_event_during_a_conversion_loses_a_write_or_leaves_rows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
