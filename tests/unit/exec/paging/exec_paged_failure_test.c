/* Each page fault of a command on a paged collection fails once. The command must then reply an
 * error and change nothing. Under a sanitizer, this also shows that it frees its memory. */
#include "exec_rival.h"

#include "data/paged/pager.h"

enum { ELEMENTS = 40 };

/* Each command works on the data of `fill`. */
static const char *const COMMANDS[] = {
    "LRANGE l 0 -1",
    "LINDEX l 30",
    "LSET l 30 x",
    "LPOS l 30",
    "LINSERT l BEFORE 30 x",
    "LREM l 0 30",
    "LTRIM l 9 -9",
    "LPUSH l a b c d e",
    "RPOP l 30",
    "BLPOP l 0",
    "LMPOP 1 l LEFT COUNT 9",
    "LMOVE l l LEFT RIGHT",
    "LMOVE l k LEFT RIGHT",
    "LMOVEM l k LEFT RIGHT COUNT 9 BULK",
    "LMOVEM l l LEFT RIGHT COUNT 9 OBO",
    "SORT l BY h*->1 GET # ALPHA",
    "SORT z BY nosort LIMIT 9 9 STORE d",
    "COPY l d",
    "COPY s d",
    "COPY h d",
    "COPY z d",
    "DUMP l",
    "DUMP s",
    "DUMP h",
    "DUMP z",
    "SADD s a b c d e",
    "SREM s 1 10 11 12 13 14",
    "SMEMBERS s",
    "SMISMEMBER s 1 30",
    "SMOVE s t 30",
    "SPOP s",
    "SPOP s 30",
    "SPOP s 1000",
    "SRANDMEMBER s",
    "SRANDMEMBER s 9",
    "SRANDMEMBER s 30",
    "SRANDMEMBER s -30",
    "SSCAN s 0 COUNT 30",
    "SINTER s t",
    "SDIFFSTORE d s t",
    "SUNIONSTORE d s t",
    "SINTERCARD 2 s t",
    "SUNIONCARD 2 s t",
    "SDIFFCARD 2 s t",
    "HSET h a 1 b 2 c 3 d 4 e 5",
    "HSETNX h a 1",
    "HDEL h 1 10 11 12 13 14",
    "HGETALL h",
    "HINCRBY h 30 1",
    "HINCRBYFLOAT h 30 1",
    "HRANDFIELD h 9 WITHVALUES",
    "HRANDFIELD h 30",
    "HSCAN h 0 COUNT 30",
    "HEXPIRE h 1000 FIELDS 3 1 20 30",
    "HEXPIRE h 0 FIELDS 2 1 30",
    "HPERSIST h FIELDS 2 2 3",
    "HGETEX h EX 1000 FIELDS 2 1 30",
    "HGETDEL h FIELDS 2 2 30",
    "HSETEX h FXX EX 1000 FIELDS 2 2 x 30 x",
    "ZADD z 1 a 20 b 30 c 5 30",
    "ZINCRBY z 20 1",
    "ZREM z 1 10 11 12 13 14",
    "ZREVRANK z 30 WITHSCORE",
    "ZRANGE z 0 -1 REV",
    "ZRANGE z 5 30 BYSCORE LIMIT 9 9",
    "ZRANGE z [2 (7 BYLEX",
    "ZRANGESTORE d z 9 30",
    "ZPOPMAX z 9",
    "BZPOPMIN z 0",
    "ZREMRANGEBYSCORE z 9 30",
    "ZREMRANGEBYRANK z 0 -1",
    "ZREMRANGEBYLEX z [2 (7",
    "ZRANDMEMBER z 9 WITHSCORES",
    "ZRANDMEMBER z 30",
    "ZSCAN z 0 COUNT 30",
    "ZINTERSTORE d 2 z s",
    "ZUNION 2 z s",
    "ZDIFF 2 s z",
    "ZINTERCARD 2 z s",
    "GEOADD z 1 1 30",
    "GEODIST z 1 30",
    "GEOSEARCHSTORE d z FROMMEMBER 30 BYRADIUS 1 km",
};

/* Global, because the function of a fault has no context. */
struct failing {
    struct call_env original;
    int faults_left; /* the fault that reduces this number to 0 fails */
};

static struct failing failing;

static enum call_page_result load_or_fail(struct call *c, struct paged *paged,
                                          struct page_read **reads, size_t count)
{
    if (--failing.faults_left != 0)
        return failing.original.load_pages(c, paged, reads, count);
    for (size_t i = 0; i < count; i++)
        mem_free(reads[i]);
    return CALL_PAGES_UNREADABLE;
}

/* Sends `command` with the numbers from `first` on, each `times` times. */
static void add_numbers(struct fixture *f, const char *command, int first, int times)
{
    struct buf line = {0};
    buf_append_string(&line, command);
    for (int i = 0; i < ELEMENTS * times; i++)
        buf_printf(&line, " %d", first + i / times);
    buf_append_u8(&line, 0);
    assert_int_equal(call(f, &f->a, (const char *)line.data)[0], ':');
    buf_free(&line);
}

static void fill(struct fixture *f)
{
    uint64_t builds = counters_get(f->box.exec).index_builds;
    call(f, &f->a, "DEL l k s t h z d");
    add_numbers(f, "RPUSH l", 0, 1);
    add_numbers(f, "RPUSH k", 0, 1);
    add_numbers(f, "SADD s", 0, 1);
    add_numbers(f, "SADD t", 35, 1);
    add_numbers(f, "HSET h", 0, 2);
    add_numbers(f, "ZADD z", 0, 2);
    call(f, &f->a, "HEXPIRE h 100000 FIELDS 6 2 3 4 5 6 7");
    for (int turns = 0; counters_get(f->box.exec).index_builds < builds + 6; turns++) {
        assert_true(turns < 5000);
        box_turn(&f->box);
    }
}

static void read_digest(struct fixture *f, char digest[static 64])
{
    failing.faults_left = 0;
    (void)snprintf(digest, 64, "%s", call(f, &f->a, "DEBUG DIGEST"));
    assert_int_equal(digest[0], '+');
    box_turns(&f->box, 3); /* drops the pages */
}

/* Returns the number of faults that the command has. */
static int fail_each_fault(struct fixture *f, const char *command, bool in_transaction)
{
    char before[64], after[64];
    read_digest(f, before);
    for (int fault = 1;; fault++) {
        failing.faults_left = fault;
        const char *reply =
            in_transaction ? box_transact(&f->box, &f->a, command) : call(f, &f->a, command);
        bool has_failed = failing.faults_left <= 0;
        if (has_failed ? strstr(reply, "IOERR") == NULL : reply[0] == '-')
            fail_msg("%s, fault %d: %s", command, fault, reply);
        if (!has_failed)
            return fault - 1;
        read_digest(f, after);
        if (strcmp(before, after) != 0)
            fail_msg("%s has changed the data, although fault %d has failed", command, fault);
    }
}

static void a_command_whose_page_is_unreadable_fails_and_changes_nothing(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    f->box.limits.page_rows_max = PAGE_ROWS_MIN;
    f->box.limits.paged_size_min = 1;
    f->box.limits.memory_max = 1;
    exec_set_limits(f->box.exec, f->box.limits);
    failing.original = f->box.exec->env;
    f->box.exec->env.load_pages = load_or_fail;
    for (size_t i = 0; i < 2 * COUNT_OF(COMMANDS); i++) {
        failing.faults_left = 0;
        fill(f);
        if (fail_each_fault(f, COMMANDS[i / 2], i % 2 == 1) == 0)
            fail_msg("%s has had no page fault", COMMANDS[i / 2]);
    }
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_command_whose_page_is_unreadable_fails_and_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
