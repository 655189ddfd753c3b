/* Changes a small set of keys of all types for a long time. Meanwhile the leader loses its
 * leadership, follows, and restarts. Afterwards all keys are deleted. The server must then have
 * only the rows of an empty server, and no structure in memory may be larger than the keys need.
 *
 * The long form multiplies the number of rounds. */
#include "exec_rival.h"

#include "base/util/prng.h"
#include "data/keyspace/cache_internal.h"
#include "random_commands.h"
#include "fsm/store/store_state.h"
#include "soak.h"

enum {
    ROUNDS = 20,
    COMMANDS = 600,
    DATABASES = 3,
    /* M rows: identity, applied index, databases and members. N rows: one for each database. */
    ROWS_OF_AN_EMPTY_SHARD = 4 + DATABASES,
};

struct churn {
    struct fixture *f;
    struct prng prng;
    struct random_command command;
    struct buf line;
    uint64_t filter_memory; /* memory of the filters without any key */
};

static struct object_cache *cache_of(const struct churn *churn)
{
    return churn->f->box.exec->shards[0].cache;
}

static size_t rows_of(const struct churn *churn)
{
    const struct store *store = shard_of(churn->f, 0)->fsm.store;
    return kv_memory_rows(churn->f->box.kv, (const char *)store->path.data);
}

static void run_words(struct churn *churn, struct bytes *argv, int argc, int database)
{
    struct box_client *client = &churn->f->a;
    struct exec_box *box = &churn->f->box;
    const struct command *container;
    client->database = database;
    box_begin(box);
    client->request = (struct request){.argv = argv, .argc = argc};
    client->request.command = command_table_resolve(box->table, argv, argc, &container);
    assert_non_null(client->request.command);
    box_run(box, client);
    box_end(box);
    box_wait(box, client);
}

static void run_drawn(struct churn *churn)
{
    int64_t now_ms = (int64_t)(churn->f->box.now.wall_us / 1000);
    random_command_draw(&churn->command, &churn->prng, now_ms);
    int database = (int)prng_below(&churn->prng, DATABASES);
    run_words(churn, churn->command.argv, churn->command.argc, database);
}

/* Executes operations that random commands do not contain. */
static void run_special(struct churn *churn)
{
    static const char *const LINES[] = {
        "FLUSHDB",      "FLUSHALL",       "SWAPDB 0 1",        "DEBUG RELOAD",
        "HSET h:0 f v", "SET far v PXAT", "HSETEX h:1 PXAT",   "SET far v",
        "DEL h:0 h:1",  "FLUSHDB",        "HSETEX far.h PXAT", "SET far v PXAT",
    };
    const char *line = LINES[prng_below(&churn->prng, COUNT_OF(LINES))];
    bool is_hash = strncmp(line, "HSETEX", 6) == 0;
    buf_clear(&churn->line);
    buf_append_string(&churn->line, line);
    if (strstr(line, "PXAT") != NULL) /* a time in some hundred years */
        buf_printf(&churn->line, " %llu%s",
                   9000000000000ULL + (unsigned long long)prng_below(&churn->prng, 1000000000),
                   is_hash ? " FIELDS 1 f v" : "");
    buf_append_u8(&churn->line, 0);
    churn->f->a.database = (int)prng_below(&churn->prng, DATABASES);
    (void)call(churn->f, &churn->f->a, (const char *)churn->line.data);
}

static void change_ttl(struct churn *churn)
{
    struct fixture *f = churn->f;
    switch (prng_below(&churn->prng, 4)) {
    case 0:
        lose(f, 0);
        win(f);
        return;
    case 1:
        write_ahead(f, &f->b, "FLUSHALL");
        rival_replaces(f, 0, shard_applied_index(shard_of(f, 0)));
        break;
    case 2:
        /* Loads the key, so that later commands do not have to wait. */
        (void)call(f, &f->b, "GET t:0");
        write_ahead(f, &f->b, "SET t:0 1");
        rival_commits(f, 0);
        break;
    default:
        box_restart(&f->box);
        return;
    }
    f->box.puppets[0].stores_none = false;
    box_turn(&f->box);
    win(f);
}

/* The sweep deletes rows during flushes. */
static void flush_and_sweep(struct fixture *f)
{
    f->box.wants_flush = true;
    box_turns(&f->box, 200);
    f->box.wants_flush = false;
}

/* Deletes each key separately. FLUSHALL would also delete rows that no key refers to, and would
 * hide an error. */
static void delete_keys(struct churn *churn)
{
    struct bytes argv[3 + RANDOM_KEYS] = {bytes_of_string("DEL"), bytes_of_string("far"),
                                          bytes_of_string("far.h")};
    for (int i = 0; i < RANDOM_KEYS; i++)
        argv[3 + i] = random_key(i);
    for (int database = 0; database < DATABASES; database++)
        run_words(churn, argv, COUNT_OF(argv), database);
    flush_and_sweep(churn->f);
    for (int database = 0; database < DATABASES; database++)
        assert_int_equal(cache_keyspace(cache_of(churn), database)->memory, 0);
    assert_int_equal(rows_of(churn), ROWS_OF_AN_EMPTY_SHARD);
}

static void check_empty(struct churn *churn)
{
    struct fixture *f = churn->f;
    (void)call(f, &f->a, "FLUSHALL");
    flush_and_sweep(f);
    struct object_cache *cache = cache_of(churn);
    cache_check_invariants(cache);
    assert_int_equal(cache_memory(cache), 0);
    assert_int_equal(cache_filter_statistics(cache).memory, churn->filter_memory);
    assert_int_equal(cache->flushes.count, 0);
    assert_true(cache->ring_mask < CACHE_RING_KEPT);
    assert_int_equal(rows_of(churn), ROWS_OF_AN_EMPTY_SHARD);
}

static void run_round(struct churn *churn)
{
    for (int i = 0; i < COMMANDS; i++) {
        if (prng_chance(&churn->prng, 50000))
            run_special(churn);
        else
            run_drawn(churn);
        if (prng_chance(&churn->prng, 10000))
            change_ttl(churn);
        if (prng_chance(&churn->prng, 20000))
            churn->f->box.now.wall_us += 1000000;
    }
}

static void an_empty_server_has_no_past(void **state)
{
    (void)state;
    int rounds = is_soak() ? 100 * ROUNDS : ROUNDS;
    struct churn churn = {.f = fixture_new(1), .prng = prng_init(soak_first_seed())};
    for (int database = 0; database < DATABASES; database++)
        (void)cache_use_database(cache_of(&churn), database);
    churn.filter_memory = cache_filter_statistics(cache_of(&churn)).memory;
    for (int round = 0; round < rounds; round++) {
        run_round(&churn);
        if (round % 2 == 1)
            delete_keys(&churn);
        check_empty(&churn);
    }
    random_command_free(&churn.command);
    buf_free(&churn.line);
    fixture_free(churn.f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_empty_server_has_no_past),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
