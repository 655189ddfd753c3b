/* Compares a replica with its leader. The leader executes random commands, and the replica receives
 * the entries in random order while keys are loaded and paged out. When the replica has applied the
 * same entries, it must return the same replies. The same is true after it has become the
 * leader. */
#include "exec_pair.h"

#include "random_commands.h"

enum { SEEDS = 6, STEPS = 1500, CHECK_EVERY = 25 };

/* Commands that read complete values. Their replies do not depend on the encoding of the value in
 * memory. */
static const char *const READS[] = {
    "HMGET",  "TYPE",   "PEXPIRETIME", "EXISTS", "GET",          "GETBIT",  "LRANGE",
    "ZRANGE", "XRANGE", "HLEN",        "SCARD",  "HPEXPIRETIME", "SORT_RO",
};

struct world {
    struct pair *pair;
    struct prng prng;
    struct random_command command;
    struct buf expected;
};

static int arguments_of(const char *name, struct bytes key, struct bytes *argv)
{
    static const char *const MORE[][8] = {
        {"GETBIT", "40000"},
        {"LRANGE", "0", "-1"},
        {"ZRANGE", "0", "-1", "WITHSCORES"},
        {"XRANGE", "-", "+"},
        {"HMGET", "name:1", "name:2", "name:3", "4", "8", "12"},
        {"HPEXPIRETIME", "FIELDS", "3", "name:1", "name:2", "4"},
        {"SORT_RO", "ALPHA"},
    };
    int argc = 0;
    argv[argc++] = bytes_of_string(name);
    argv[argc++] = key;
    for (size_t i = 0; i < COUNT_OF(MORE); i++) {
        for (int j = 1; strcmp(MORE[i][0], name) == 0 && j < 8 && MORE[i][j] != NULL; j++)
            argv[argc++] = bytes_of_string(MORE[i][j]);
    }
    return argc;
}

static void run(struct exec_box *box, struct box_client *client, const struct bytes *argv, int argc)
{
    const struct command *container;
    client->request = (struct request){
        .command = command_table_resolve(box->table, argv, argc, &container),
        .argv = argv,
        .argc = argc,
    };
    assert_non_null(client->request.command);
    client->is_readonly = true;
    box_begin(box);
    box_run(box, client);
    box_end(box);
}

/* Loads all keys first. A read that has to load its key runs later, when more elements may have
 * expired. */
static void load_all(struct exec_box *box, struct box_client *client)
{
    for (int key = 0; key < RANDOM_KEYS; key++) {
        struct bytes argv[12];
        run(box, client, argv, arguments_of("HMGET", random_key(key), argv));
        box_wait(box, client);
    }
}

static void expect_the_same(struct world *world, struct exec_box *box)
{
    struct pair *p = world->pair;
    struct bytes argv[12];
    load_all(&p->leader, &p->writer);
    load_all(box, &p->reader);
    for (int key = 0; key < RANDOM_KEYS; key++) {
        for (size_t i = 0; i < COUNT_OF(READS); i++) {
            int argc = arguments_of(READS[i], random_key(key), argv);
            if (p->leader.now.wall_us < box->now.wall_us)
                /* Both nodes execute the command at the same time. */
                p->leader.now.wall_us = box->now.wall_us;
            box->now.wall_us = p->leader.now.wall_us;
            run(&p->leader, &p->writer, argv, argc);
            box_wait(&p->leader, &p->writer);
            run(box, &p->reader, argv, argc);
            box_wait(box, &p->reader);
            if (!bytes_equal(buf_bytes(&p->writer.out), buf_bytes(&p->reader.out)))
                fail_msg("%s %.*s: leader %.*s replica %.*s", READS[i], (int)argv[1].size,
                         (const char *)argv[1].data, (int)p->writer.out.size,
                         (const char *)p->writer.out.data, (int)p->reader.out.size,
                         (const char *)p->reader.out.data);
        }
    }
}

static void write(struct world *world)
{
    struct pair *p = world->pair;
    struct random_command *drawn = &world->command;
    random_command_draw(drawn, &world->prng, (int64_t)(p->leader.now.wall_us / 1000));
    run(&p->leader, &p->writer, drawn->argv, drawn->argc);
    box_wait(&p->leader, &p->writer);
}

/* Starts a read without waiting for it, so that its key may change during the read. */
static void read_something(struct world *world)
{
    struct pair *p = world->pair;
    static struct bytes argv[12]; /* static, because the request borrows the memory */
    if (!p->other.is_done)
        return;
    const char *name = READS[prng_below(&world->prng, COUNT_OF(READS))];
    struct bytes key = random_key((int)prng_below(&world->prng, RANDOM_KEYS));
    run(&p->replica, &p->other, argv, arguments_of(name, key, argv));
}

static void step(struct world *world)
{
    struct pair *p = world->pair;
    uint64_t draw = prng_below(&world->prng, 100);
    if (draw < 70)
        write(world);
    else if (draw < 80)
        read_something(world);
    else if (draw < 85)
        pair_page_out(p);
    else if (draw < 90)
        p->replica.holds_readers = !p->replica.holds_readers;
    else if (draw < 92)
        p->replica.wants_flush = !p->replica.wants_flush;
    else
        pair_replicate(p);
    if (prng_chance(&world->prng, 300000))
        box_turn(&p->replica);
}

static void run_seed(uint64_t seed)
{
    struct world world = {.pair = pair_new(), .prng = prng_init(seed)};
    struct pair *p = world.pair;
    for (int i = 1; i <= STEPS; i++) {
        step(&world);
        if (i % CHECK_EVERY != 0)
            continue;
        p->replica.holds_readers = false;
        pair_replicate(p);
        box_turns(&p->replica, 3);
        expect_the_same(&world, &p->replica);
    }
    pair_promote(p);
    expect_the_same(&world, &p->replica);
    box_wait(&p->replica, &p->other);
    random_command_free(&world.command);
    pair_free(p);
}

static void a_replica_answers_as_its_leader_does(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run_seed(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_replica_answers_as_its_leader_does)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
