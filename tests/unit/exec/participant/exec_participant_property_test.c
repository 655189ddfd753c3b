/* Participants run random commands in several steps, between other requests, undone scripts and
 * page-outs. They commit or abort, also after a lost leadership or a restart. A model executes only
 * the committed ones, as plain transactions. Both must have the same replies, values and counts. */
#include "participant_box.h"

#include <xxhash.h>

#include "base/util/prng.h"
#include "base/codec/row_key.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/cache_pages.h"
#include "soak.h"

enum { PARTICIPANTS = 2, FAR_MS = 100000000, ROUNDS = 300, COMMANDS_MAX = 40 };

/* %k and %l are the ends of keys, %n is a small number, %v a value, %t a time. */
static const char *const COMMANDS[] = {
    "SET s%k %v",
    "SET s%k %n PXAT %t",
    "INCR s%k",
    "APPEND s%k %v",
    "SETRANGE s%k %n000 %v",
    "GETRANGE s%k %n000 %n050",
    "DEL s%k",
    "RENAME s%k s%l",
    "PEXPIREAT s%k %t",
    "PERSIST s%k",
    "HSET h%k %n %v 1%n %v 2%n %v",
    "HSET h%k %n%n %v %n%n %v",
    "HDEL h%k %n 1%n",
    "HGET h%k %n",
    "HPEXPIREAT h%k %t FIELDS 1 %n",
    "RENAME h%k h%l",
    "PEXPIREAT h%k %t",
    "COPY h%k h%l REPLACE",
    "MOVE h%k 1",
    "RPUSH l%k %v %v %v",
    "LPOP l%k",
    "LMOVE l%k l%l LEFT RIGHT",
    "LSET l%k %n %v",
    "LINDEX l%k %n",
    "SADD e%k %v %v",
    "SUNIONSTORE e%k e%l",
    "ZADD z%k %n %v %n %v",
    "ZPOPMIN z%k",
    "XADD x%k 1-* f %v",
    "XTRIM x%k MAXLEN %n",
    "DEL h%k l%k z%k",
};
static const char *const WHOLE_COMMANDS[] = {"DBSIZE", "FLUSHDB", "SWAPDB 0 1"};

struct open_participant {
    struct attempt *attempt; /* NULL: there is none */
    uint32_t shard;
    bool is_prepared;
    int count;
    struct buf commands, replies;
};

struct world {
    struct prng prng;
    struct participant_box *p;
    struct fixture *model; /* has one shard */
    struct open_participant participants[PARTICIPANTS];
    uint32_t shard; /* of all keys */
    uint64_t commits;
};

static void configure(struct fixture *f)
{
    f->box.limits.entry_size_max = 1 << 20;
    f->box.limits.page_rows_max = PAGE_ROWS_MIN;
    f->box.limits.paged_size_min = 1500;
    exec_set_limits(f->box.exec, f->box.limits);
}

/* Different owners use different keys. */
static void append_command(struct world *w, int owner, struct buf *line)
{
    for (const char *at = COMMANDS[prng_below(&w->prng, COUNT_OF(COMMANDS))]; *at != 0; at++) {
        int number = (int)prng_below(&w->prng, 10);
        if (*at != '%')
            buf_append_u8(line, (uint8_t)*at);
        else if (*++at == 'v')
            buf_printf(line, "v%0*d", 1 + (int)prng_below(&w->prng, 400), number);
        else if (*at == 't')
            buf_printf(line, "%lld", 1700000000000LL + FAR_MS + number);
        else if (*at == 'n')
            buf_printf(line, "%d", number);
        else
            buf_printf(line, "{%c}%d%d", w->shard == FIRST ? 'b' : 'a', owner, number % 2);
    }
}

static const char *text_of(struct buf *buf)
{
    *buf_reserve(buf, 1) = 0;
    return (const char *)buf->data;
}

static void run_step(struct world *w, struct open_participant *participant, uint16_t flags,
                     struct buf *lines, int count)
{
    send_step(w->p, participant->attempt, w->shard, flags, text_of(lines));
    (void)await_replies(w->p, participant->attempt, w->shard);
    buf_append(&participant->replies, buf_bytes(&participant->attempt->replies));
    buf_append(&participant->commands, buf_bytes(lines));
    participant->count += count;
    buf_free(lines);
}

static void run_random_step(struct world *w, struct open_participant *participant, uint16_t flags)
{
    struct buf lines = {0};
    int count = 1 + (int)prng_below(&w->prng, 3);
    for (int i = 0; i < count; i++) {
        append_command(w, (int)(participant - w->participants), &lines);
        buf_append_u8(&lines, '\n');
    }
    run_step(w, participant, flags | TXN_MAY_WAIT, &lines, count);
}

static void forget_participant(struct open_participant *participant)
{
    buf_free(&participant->commands);
    buf_free(&participant->replies);
    *participant = (struct open_participant){0};
}

static void prepare_participant(struct world *w, struct open_participant *participant)
{
    if (w->shard == OTHER && !participant->is_prepared)
        assert_int_equal(prepare(w->p, participant->attempt), TXN_OK);
    participant->is_prepared = w->shard == OTHER;
}

static void end_part(struct world *w, struct open_participant *participant)
{
    if (prng_below(&w->prng, 4) == 0) {
        abort_attempt(w->p, participant->attempt);
        forget_participant(participant);
        return;
    }
    prepare_participant(w, participant);
    decide(w->p, participant->attempt);
    const char *expected =
        box_transact(&w->model->box, &w->model->a, text_of(&participant->commands));
    const char *elements = strchr(expected, '\n') + 1;
    assert_string_equal(text_of(&participant->replies), elements);
    assert_int_equal(participant->replies.size,
                     w->model->a.out.size - (size_t)(elements - expected));
    assert_memory_equal(participant->replies.data, elements, participant->replies.size);
    w->commits++;
    forget_participant(participant);
}

static void continue_participant(struct world *w, struct open_participant *participant)
{
    uint64_t what = prng_below(&w->prng, 6);
    if (participant->attempt == NULL) {
        participant->attempt = begin_attempt(w->p, (int)(participant - w->participants));
        run_random_step(w, participant, 0);
    } else if (what == 0 || participant->count > COMMANDS_MAX / 2 ||
               (participant->is_prepared && what < 3)) {
        end_part(w, participant);
    } else if (what == 1) {
        prepare_participant(w, participant);
    } else if (!participant->is_prepared) {
        run_random_step(w, participant, 0);
    }
}

static void end_all_participants(struct world *w)
{
    for (int i = 0; i < PARTICIPANTS; i++) {
        if (w->participants[i].attempt != NULL)
            end_part(w, &w->participants[i]);
    }
}

static void run_whole_participant(struct world *w)
{
    struct open_participant *participant = &w->participants[0];
    struct buf line = {0};
    end_all_participants(w);
    participant->attempt = begin_attempt(w->p, 0);
    run_random_step(w, participant, TXN_WHOLE_SHARD);
    buf_printf(&line, "%s\n", WHOLE_COMMANDS[prng_below(&w->prng, COUNT_OF(WHOLE_COMMANDS))]);
    run_step(w, participant, 0, &line, 1);
    run_random_step(w, participant, 0);
    end_part(w, participant);
}

/* The request may have the keys of a participant that has just ended, and waits for its finish
 * then. */
static void run_plain_request(struct world *w)
{
    struct buf line = {0};
    int owner = (int)prng_below(&w->prng, PARTICIPANTS);
    append_command(w, w->participants[owner].attempt == NULL ? owner : PARTICIPANTS, &line);
    assert_string_equal(call(w->p->f, &w->p->f->a, text_of(&line)),
                        call(w->model, &w->model->a, text_of(&line)));
    buf_free(&line);
}

static void run_undone_transaction(struct world *w)
{
    struct buf lines = {0};
    append_command(w, PARTICIPANTS, &lines);
    buf_printf(&lines, "\nEVAL redis.pcall('set',KEYS[1],('x'):rep(1100000)) 1 {%c}large",
               w->shard == FIRST ? 'b' : 'a');
    assert_memory_equal(box_transact(&w->p->f->box, &w->p->f->a, text_of(&lines)), "-EXECABORT",
                        10);
    buf_free(&lines);
}

/* Only prepared participants survive. The first shard keeps its leader, unless the process
 * restarts: then the undecided transactions are aborted. */
static void lose_memory(struct world *w)
{
    bool restarts = w->shard == FIRST || prng_below(&w->prng, 3) == 0;
    if (restarts) {
        participant_box_reopen(w->p);
    } else {
        rival_commits(w->p->f, OTHER);
        box_turn(&w->p->f->box);
    }
    for (int i = 0; i < PARTICIPANTS; i++) {
        if (w->participants[i].attempt == NULL || (w->participants[i].is_prepared && !restarts))
            continue;
        w->participants[i].attempt->is_running = false;
        forget_participant(&w->participants[i]);
    }
    win(w->p->f);
}

static void save_memory(struct world *w)
{
    struct object_cache *cache = cache_of(w->p, w->shard);
    uint64_t cursor = 0;
    exec_activate(&w->p->f->box.exec->shards[w->shard]);
    if (w->p->f->box.exec->shards[w->shard].holder != NULL)
        return;
    (void)cache_drop_pages(cache, UINT32_MAX);
    if (prng_below(&w->prng, 2) == 0)
        (void)cache_page_out_all(cache);
    while (cache_defragment(cache, cache_keyspace(cache, 0), &cursor, 16))
        continue;
}

static void do_something(struct world *w)
{
    uint64_t what = prng_below(&w->prng, 200);
    if (what < 120)
        continue_participant(w, &w->participants[prng_below(&w->prng, PARTICIPANTS)]);
    else if (what < 160)
        run_plain_request(w);
    else if (what < 190)
        save_memory(w);
    else if (what < 194)
        run_undone_transaction(w);
    else if (what < 197)
        run_whole_participant(w);
    else
        lose_memory(w);
    cache_check_invariants(cache_of(w->p, w->shard));
}

static void assert_same_data(struct world *w)
{
    struct fixture *f = w->p->f, *model = w->model;
    assert_string_equal(call(f, &f->a, "DEBUG DIGEST"), call(model, &model->a, "DEBUG DIGEST"));
    for (int i = 0; i < 2; i++) {
        struct exec_database_counts found = counters_of_database(f->box.exec, i);
        struct exec_database_counts expected = counters_of_database(model->box.exec, i);
        assert_true(found.keys == expected.keys && found.expiring == expected.expiring);
    }
}

/* Returns a checksum of the keys and times in the T rows, or of those that the K rows require.
 * Flushed databases are left out. */
static uint64_t sum_expiries(struct fixture *f, uint32_t shard, uint8_t kind)
{
    struct buf rows = read_rows(f, shard, kind);
    struct row row;
    struct row_key key;
    uint64_t sum = 0;
    for (struct bytes rest = buf_bytes(&rows); rows_next(&rest, &row) == ROWS_OK;) {
        assert_true(row_key_decode(row.key, &key));
        uint64_t due_ms = kind == ROW_KIND_EXPIRY
                              ? key.expire_ms
                              : (uint64_t)head_row_earliest_expiry_ms(row.value);
        if (due_ms != 0 && cache_find_keyspace(f->box.exec->shards[shard].cache, key.ksid) != NULL)
            sum += XXH3_64bits_withSeed(key.name.data, key.name.size, due_ms * 1000 + key.ksid);
    }
    buf_free(&rows);
    return sum;
}

/* The T rows of the model may differ. If a field loses its TTL, a hash in memory keeps the earlier
 * time until it is due, and a paged hash corrects the time at once. */
static void assert_expiry_rows_are_exact(struct world *w)
{
    assert_int_equal(sum_expiries(w->p->f, w->shard, ROW_KIND_EXPIRY),
                     sum_expiries(w->p->f, w->shard, ROW_KIND_KEY));
}

/* A wrong delta of the size would remain after all keys are deleted. */
static void assert_size_is_exact(struct world *w)
{
    struct fixture *f = w->p->f;
    struct buf line = {0};
    buf_append_string(&line, "DEL");
    for (const char *type = "shlezx"; *type != 0; type++) {
        for (int key = 0; key < 2 * (PARTICIPANTS + 1); key++)
            buf_printf(&line, " %c{%c}%d%d", *type, w->shard == FIRST ? 'b' : 'a', key / 2,
                       key % 2);
    }
    for (f->a.database = 1; f->a.database >= 0; f->a.database--)
        call(f, &f->a, text_of(&line));
    assert_true(cache_keyspace(cache_of(w->p, w->shard), 0)->size == 0);
    assert_true(cache_keyspace(cache_of(w->p, w->shard), 1)->size == 0);
    buf_free(&line);
}

static void compare_with_model(uint64_t seed)
{
    struct world w = {.prng = prng_init(seed),
                      .p = participant_box_new(),
                      .model = fixture_new(1),
                      .shard = seed % 4 == 0 ? FIRST : OTHER};
    configure(w.p->f);
    for (int i = 0; i < ROUNDS; i++)
        do_something(&w);
    end_all_participants(&w);
    settle(w.p);
    assert_true(w.commits > 5);
    assert_same_data(&w);
    participant_box_reopen(w.p);
    win(w.p->f);
    assert_int_equal(participants_count(participants_of(w.p)).participants, 0);
    assert_same_data(&w);
    assert_expiry_rows_are_exact(&w);
    assert_size_is_exact(&w);
    participant_box_free(w.p);
    fixture_free(w.model);
}

static void participants_leave_the_same_data_as_their_committed_transactions(void **state)
{
    (void)state;
    uint64_t seeds = is_soak() ? 600 : 8;
    for (uint64_t seed = soak_first_seed(); seed < soak_first_seed() + seeds; seed++)
        compare_with_model(soak_log_seed(seed));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(participants_leave_the_same_data_as_their_committed_transactions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
