/* CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT: the keys of a slot in every state that a key can
 * have. */
#include "exec/commands/slot_stats.h"
#include "exec/commands/slots.h"
#include "exec_rival.h"

#include "base/codec/slot.h"

/* The container CLUSTER of server/, as far as exec implements it. */
static void cluster_command(struct call *c)
{
    if (call_is_word(c, 1, "slot-stats")) {
        slot_stats_reply(c);
        return;
    }
    struct exec_redirect redirect =
        call_is_word(c, 1, "countkeysinslot") ? slots_count_keys(c) : slots_get_keys(c);
    if (redirect.reason != EXEC_REDIRECT_NONE)
        redirect_write_error(&redirect, NULL, &c->reply);
}

static const struct command CLUSTER[] = {
    {.name = "cluster",
     .arity = -3,
     .runs = RUN_ALL_SHARDS | RUN_SUSPENDS | RUN_IN_CLUSTER,
     .function = cluster_command},
    {0},
};

static struct fixture *slots_new(uint32_t shards)
{
    struct fixture *f = fixture_new(shards);
    command_table_add(f->box.table, CLUSTER, NULL);
    return f;
}

static const char *count(struct fixture *f, const char *key)
{
    char line[64];
    (void)snprintf(line, sizeof(line), "CLUSTER COUNTKEYSINSLOT %d",
                   slot_of_key(NULL, bytes_of_string(key)));
    return call(f, &f->a, line);
}

static const char *get(struct fixture *f, const char *key, int max)
{
    char line[64];
    (void)snprintf(line, sizeof(line), "CLUSTER GETKEYSINSLOT %d %d",
                   slot_of_key(NULL, bytes_of_string(key)), max);
    return call(f, &f->a, line);
}

static void keys_count_in_memory_and_on_disk_until_they_expire(void **state)
{
    (void)state;
    struct fixture *f = slots_new(2);
    call(f, &f->b, "DEBUG SET-ACTIVE-EXPIRE 0");
    call(f, &f->b, "MSET {t}cold 1 {t}gone 1 other 1");
    call(f, &f->b, "SET {t}dying 1 PX 100000");
    box_restart(&f->box);
    call(f, &f->b, "DEBUG SET-ACTIVE-EXPIRE 0");
    call(f, &f->b, "SET {t}hot 1");
    call(f, &f->b, "DEL {t}gone");
    assert_string_equal(count(f, "{t}"), ":3\r\n");
    f->box.now.wall_us += 200000000;
    assert_string_equal(count(f, "{t}"), ":2\r\n");
    assert_string_equal(count(f, "other"), ":1\r\n");
    assert_string_equal(count(f, "nothing"), ":0\r\n");
    f->a.database = 1;
    assert_string_equal(count(f, "{t}"), ":0\r\n");
    fixture_free(f);
}

static void no_more_keys_are_listed_than_were_requested(void **state)
{
    (void)state;
    struct fixture *f = slots_new(1);
    call(f, &f->b, "MSET {t}a 1 {t}b 1 {t}c 1 other 1");
    assert_string_equal(get(f, "{t}", 0), "*0\r\n");
    assert_memory_equal(get(f, "{t}", 2), "*2\r\n$4\r\n{t}", 11);
    assert_memory_equal(get(f, "{t}", 100), "*3\r\n$4\r\n{t}", 11);
    assert_string_equal(get(f, "other", 100), "*1\r\n$5\r\nother\r\n");
    assert_string_equal(get(f, "nothing", 100), "*0\r\n");
    fixture_free(f);
}

/* One read of LevelDB returns 4096 keys at most. */
static void a_slot_with_more_keys_than_one_read_is_counted_completely(void **state)
{
    (void)state;
    enum { CALLS = 50, KEYS = 100 };
    struct fixture *f = slots_new(1);
    struct buf line = {0};
    for (int i = 0; i < CALLS; i++) {
        buf_clear(&line);
        buf_append_string(&line, "MSET");
        for (int k = 0; k < KEYS; k++)
            buf_printf(&line, " {t}%d v", i * KEYS + k);
        buf_append_u8(&line, 0);
        call(f, &f->b, (const char *)line.data);
    }
    buf_free(&line);
    assert_string_equal(count(f, "{t}"), ":5000\r\n");
    assert_memory_equal(call(f, &f->a, "KEYS *"), "*5000\r\n", 7);
    box_restart(&f->box);
    assert_string_equal(count(f, "{t}"), ":5000\r\n");
    assert_memory_equal(get(f, "{t}", 4500), "*4500\r\n", 7);
    fixture_free(f);
}

static void wrong_slots_and_counts_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *line, *reply;
    } CASES[] = {
        {"CLUSTER COUNTKEYSINSLOT x", "-ERR value is not an integer or out of range\r\n"},
        {"CLUSTER COUNTKEYSINSLOT -1", "-ERR Invalid slot\r\n"},
        {"CLUSTER COUNTKEYSINSLOT 16383", ":0\r\n"},
        {"CLUSTER COUNTKEYSINSLOT 16384", "-ERR Invalid slot\r\n"},
        {"CLUSTER GETKEYSINSLOT x 1", "-ERR value is not an integer or out of range\r\n"},
        {"CLUSTER GETKEYSINSLOT 1 x", "-ERR value is not an integer or out of range\r\n"},
        {"CLUSTER GETKEYSINSLOT -1 1", "-ERR Invalid slot or number of keys\r\n"},
        {"CLUSTER GETKEYSINSLOT 16383 1", "*0\r\n"},
        {"CLUSTER GETKEYSINSLOT 16384 1", "-ERR Invalid slot or number of keys\r\n"},
        {"CLUSTER GETKEYSINSLOT 1 -1", "-ERR Invalid slot or number of keys\r\n"},
    };
    struct fixture *f = slots_new(1);
    for (size_t i = 0; i < sizeof(CASES) / sizeof(CASES[0]); i++)
        assert_string_equal(call(f, &f->a, CASES[i].line), CASES[i].reply);
    fixture_free(f);
}

static void a_slot_of_another_leader_is_redirected(void **state)
{
    (void)state;
    struct fixture *f = slots_new(2); /* {b} is in shard 0, {a} in shard 1 */
    call(f, &f->b, "SET {b}1 v");
    call(f, &f->b, "SET {a}1 v");
    lose(f, 1);
    leader_set_address(f->box.exec, 1, "host:7003");
    assert_string_equal(count(f, "{b}"), ":1\r\n");
    assert_string_equal(count(f, "{a}"), "-MOVED 15495 host:7003\r\n");
    assert_string_equal(get(f, "{a}", 1), "-MOVED 15495 host:7003\r\n");
    fixture_free(f);
}

static void keys_that_cannot_be_read_are_an_error(void **state)
{
    (void)state;
    struct fixture *f = slots_new(1);
    call(f, &f->b, "SET {t}1 v");
    box_restart(&f->box);
    box_turns(&f->box, 10);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_READ_DAMAGED, true);
    assert_memory_equal(count(f, "{t}"), "-IOERR", 6);
    assert_memory_equal(get(f, "{t}", 1), "-IOERR", 6);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_NONE, false);
    fixture_free(f);
}

static void
a_slot_that_is_lost_while_a_transaction_reads_it_gets_an_error_in_its_place(void **state)
{
    (void)state;
    struct fixture *f = slots_new(2);
    char lines[128];
    box_enable_cluster_mode(&f->box);
    (void)snprintf(lines, sizeof(lines), "SET {b}one 1\nCLUSTER COUNTKEYSINSLOT %d",
                   slot_of_key(NULL, bytes_of_string("{a}")));
    f->box.holds_readers = true;
    box_begin(&f->box);
    box_exec(&f->box, &f->a, lines);
    box_end(&f->box);
    box_turn(&f->box);
    assert_false(f->a.is_done);
    leader_set_address(f->box.exec, 1, "host:7003");
    lose(f, 1);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    assert_string_equal(box_reply(&f->a), "*2\r\n+OK\r\n-MOVED 15495 host:7003\r\n");
    fixture_free(f);
}

static void slot_stats_counts_the_keys_of_each_slot(void **state)
{
    (void)state;
#define SLOT(slot, keys) "*2\r\n:" #slot "\r\n*2\r\n$9\r\nkey-count\r\n:" #keys "\r\n"
    static const struct {
        const char *arguments, *reply;
    } CASES[] = {
        /* "a" is in slot 15495, "b" in 3300, and "k" in 7629. */
        {"SLOTSRANGE 3300 3301", "*2\r\n" SLOT(3300, 1) SLOT(3301, 0)},
        {"SLOTSRANGE 15495 15495", "*1\r\n" SLOT(15495, 2)},
        {"ORDERBY KEY-COUNT LIMIT 3", "*3\r\n" SLOT(15495, 2) SLOT(3300, 1) SLOT(7629, 1)},
        {"ORDERBY KEY-COUNT ASC LIMIT 2", "*2\r\n" SLOT(0, 0) SLOT(1, 0)},
        {"SLOTSRANGE 5 4", "-ERR Start slot number 5 is greater than end slot number 4\r\n"},
        {"SLOTSRANGE 0 16384", "-ERR Invalid or out of range slot\r\n"},
        {"ORDERBY CPU-USEC", "-ERR Unrecognized sort metric for ORDERBY.\r\n"},
        {"ORDERBY KEY-COUNT LIMIT 1 LIMIT 2",
         "-ERR Multiple filters of the same type are disallowed.\r\n"},
        {"ORDERBY KEY-COUNT UP", "-ERR syntax error\r\n"},
        {"ORDERBY KEY-COUNT LIMIT 0",
         "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).\r\n"},
        {"NOSUCH 1", "-ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try "
                     "CLUSTER HELP.\r\n"},
    };
    struct fixture *f = slots_new(2);
    call(f, &f->b, "SET a 1");
    call(f, &f->b, "SET {a}2 1");
    call(f, &f->b, "SET b 1");
    box_restart(&f->box);
    call(f, &f->b, "SET k 1");
    for (size_t i = 0; i < COUNT_OF(CASES); i++) {
        char line[96];
        (void)snprintf(line, sizeof(line), "CLUSTER SLOT-STATS %s", CASES[i].arguments);
        assert_string_equal(call(f, &f->a, line), CASES[i].reply);
    }
    fixture_free(f);
}

/* Scans with CLUSTERSCAN until the cursor is 0 again. Returns the number of keys. */
static int count_scanned_keys(struct fixture *f, const char *options)
{
    char cursor[64] = "0";
    int keys = 0;
    do {
        char line[128];
        (void)snprintf(line, sizeof(line), "CLUSTERSCAN %s %s", cursor, options);
        const char *reply = call(f, &f->a, line);
        assert_memory_equal(reply, "*2\r\n$", 5);
        reply = strstr(reply + 5, "\r\n") + 2;
        size_t size = strcspn(reply, "\r");
        assert_true(size < sizeof(cursor));
        memcpy(cursor, reply, size);
        cursor[size] = 0;
        keys += (int)strtol(reply + size + 3, NULL, 10);
    } while (strcmp(cursor, "0") != 0);
    return keys;
}

static void clusterscan_returns_the_keys_of_all_shards(void **state)
{
    (void)state;
    static const struct {
        const char *line, *reply;
    } ERRORS[] = {
        {"CLUSTERSCAN x", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0 SLOT 1 SLOT 2", "-ERR SLOT option can only be specified once\r\n"},
        {"CLUSTERSCAN 0 SLOT 16384", "-ERR Invalid or out of range slot\r\n"},
        {"CLUSTERSCAN 0-{a}-0 SLOT 1", "-ERR Cursor slot mismatch with SLOT argument\r\n"},
    };
    struct fixture *f = slots_new(4);
    for (int i = 0; i < 100; i++) {
        char line[32];
        (void)snprintf(line, sizeof(line), "SET k%d v", i);
        call(f, &f->b, line);
    }
    call(f, &f->b, "SET {a}1 v");
    call(f, &f->b, "SET {a}2 v");
    assert_int_equal(count_scanned_keys(f, ""), 102);
    assert_int_equal(count_scanned_keys(f, "COUNT 1000 MATCH k1*"), 11);
    assert_int_equal(count_scanned_keys(f, "SLOT 15495 COUNT 1"), 2);
    for (size_t i = 0; i < COUNT_OF(ERRORS); i++)
        assert_string_equal(call(f, &f->a, ERRORS[i].line), ERRORS[i].reply);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_count_in_memory_and_on_disk_until_they_expire),
        cmocka_unit_test(no_more_keys_are_listed_than_were_requested),
        cmocka_unit_test(a_slot_with_more_keys_than_one_read_is_counted_completely),
        cmocka_unit_test(wrong_slots_and_counts_are_refused),
        cmocka_unit_test(a_slot_of_another_leader_is_redirected),
        cmocka_unit_test(keys_that_cannot_be_read_are_an_error),
        cmocka_unit_test(slot_stats_counts_the_keys_of_each_slot),
        cmocka_unit_test(clusterscan_returns_the_keys_of_all_shards),
        cmocka_unit_test(
            a_slot_that_is_lost_while_a_transaction_reads_it_gets_an_error_in_its_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
