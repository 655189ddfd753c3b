/* DEBUG: what its subcommands show, and RELOAD, which drops everything from memory. */
#include "exec_rival.h"

#include "exec/load/load.h"
#include "router/forward/report.h"

static void object_shows_encoding_and_size(void **state)
{
    (void)state;
    static const struct {
        const char *write, *shown;
    } CASES[] = {
        {"SET k 17", "encoding:int serializedlength:2 "},
        {"SET k short", "encoding:embstr serializedlength:5 "},
        {"SET k 012345678901234567890123456789012345678901234",
         "encoding:raw serializedlength:45 "},
        {"RPUSH k a b", "encoding:listpack "},
        {"SADD k 1 2", "encoding:intset "},
    };
    struct fixture *f = fixture_new(2);
    for (size_t i = 0; i < sizeof(CASES) / sizeof(CASES[0]); i++) {
        call(f, &f->a, "DEL k");
        call(f, &f->a, CASES[i].write);
        assert_non_null(strstr(call(f, &f->a, "DEBUG OBJECT k"), CASES[i].shown));
    }
    assert_string_equal(call(f, &f->a, "DEBUG OBJECT missing"), "-ERR no such key\r\n");
    fixture_free(f);
}

static void object_loads_a_cold_key_or_reports_that_it_cannot_be_read(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    box_restart(&f->box);
    box_turns(&f->box, 10);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_READ_IO, false);
    assert_memory_equal(call(f, &f->a, "DEBUG OBJECT k"), "-IOERR", 6);
    box_turns(&f->box, 2000); /* LevelDB is opened again */
    assert_non_null(strstr(call(f, &f->a, "DEBUG OBJECT k"), "encoding:embstr"));
    fixture_free(f);
}

/* L1: the size shows a change that is not committed. */
static void object_waits_for_the_change_that_it_shows(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    write_ahead(f, &f->a, "SET k v");
    send(f, &f->b, "DEBUG OBJECT k");
    assert_true(f->b.is_done);
    assert_int_equal(f->b.request.result.gate_count, 1);
    assert_int_equal(f->b.gates[0].index, f->a.gates[0].index);
    f->box.puppets[0].stores_none = false;
    box_wait(&f->box, &f->b);
    fixture_free(f);
}

/* L1: the reply that the key does not exist shows a deletion that is not committed. */
static void object_waits_for_the_deletion_of_a_missing_key(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    write_ahead(f, &f->a, "DEL k");
    send(f, &f->b, "DEBUG OBJECT k");
    assert_true(f->b.is_done);
    assert_int_equal(f->b.request.result.gate_count, 1);
    assert_int_equal(f->b.gates[0].index, f->a.gates[0].index);
    f->box.puppets[0].stores_none = false;
    box_wait(&f->box, &f->b);
    fixture_free(f);
}

/* A forwarded DEBUG holds only the first shard. Both keys of the second shard are loaded in the
 * same turn, so SUNION lends this shard before DEBUG OBJECT continues. */
static void forwarded_object_continues_while_the_shard_of_its_key_is_lent(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    struct report_writer report = {0};
    struct exec_origin origin = {.node = 2, .number = 1, .only_shard = 0, .report = &report};
    call(f, &f->a, "SET {a}k v");
    call(f, &f->a, "SADD {a}set a b c");
    box_restart(&f->box);
    box_turns(&f->box, 10);
    f->box.limits.long_work_min = 1;
    exec_set_limits(f->box.exec, f->box.limits);
    f->a.origin = &origin;
    box_begin(&f->box);
    box_send(&f->box, &f->b, "SUNION {a}set {a}set");
    box_send(&f->box, &f->a, "DEBUG OBJECT {a}k");
    box_end(&f->box);
    assert_false(f->a.is_done || f->b.is_done);
    box_wait(&f->box, &f->a);
    box_wait(&f->box, &f->b);
    assert_non_null(strstr((const char *)f->a.out.data, "encoding:embstr"));
    assert_memory_equal(f->b.out.data, "*3\r\n", 4);
    report_writer_free(&report);
    fixture_free(f);
}

static void reload_brings_every_key_back_from_leveldb(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    call(f, &f->a, "SET {a}1 one");
    call(f, &f->a, "RPUSH {b}1 x y");
    box_set_big(&f->box, &f->a, "{b}big", 10000);
    f->a.database = 3;
    call(f, &f->a, "SET {a}1 three");
    uint64_t loads = counters_get(f->box.exec).loads;
    assert_string_equal(call(f, &f->a, "DEBUG RELOAD"), "+OK\r\n");
    assert_int_equal(counters_get(f->box.exec).loads - loads, 4);
    assert_false(exec_wants_flush(f->box.exec));
    assert_string_equal(call(f, &f->a, "GET {a}1"), "$5\r\nthree\r\n");
    f->a.database = 0;
    assert_string_equal(call(f, &f->a, "GET {a}1"), "$3\r\none\r\n");
    assert_string_equal(call(f, &f->a, "LRANGE {b}1 0 -1"), "*2\r\n$1\r\nx\r\n$1\r\ny\r\n");
    assert_string_equal(call(f, &f->a, "STRLEN {b}big"), ":10000\r\n");
    assert_int_equal(counters_get(f->box.exec).loads - loads, 4);
    fixture_free(f);
}

/* 1024 keys are loaded at a time. */
static void reload_brings_back_a_full_slice_and_no_more(void **state)
{
    (void)state;
    enum { SLICE = 1024 };
    struct fixture *f = fixture_new(1);
    char line[32];
    box_begin(&f->box);
    for (int i = 0; i < SLICE; i++) {
        (void)snprintf(line, sizeof(line), "SET k%d v", i);
        box_send(&f->box, &f->a, line);
    }
    box_end(&f->box);
    uint64_t loads = counters_get(f->box.exec).loads;
    assert_string_equal(call(f, &f->a, "DEBUG RELOAD"), "+OK\r\n");
    assert_int_equal(counters_get(f->box.exec).loads - loads, SLICE);
    assert_int_equal(counters_of_database(f->box.exec, 0).in_memory, SLICE);
    fixture_free(f);
}

static void reload_accepts_the_options_of_redis_and_no_others(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    assert_string_equal(call(f, &f->a, "DEBUG RELOAD MERGE NOFLUSH NOSAVE"), "+OK\r\n");
    assert_string_equal(
        call(f, &f->a, "DEBUG RELOAD NOSAVE FAST"),
        "-ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.\r\n");
    assert_string_equal(box_transact(&f->box, &f->a, "SET k v\nDEBUG RELOAD"),
                        "*2\r\n+OK\r\n-ERR DEBUG RELOAD is not possible inside a transaction\r\n");
    fixture_free(f);
}

static void reload_reports_keys_that_cannot_be_read(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_READ_DAMAGED, true);
    assert_memory_equal(call(f, &f->a, "DEBUG RELOAD"), "-IOERR", 6);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_NONE, false);
    fixture_free(f);
}

static void reload_leaves_out_a_shard_that_another_node_leads(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2);
    call(f, &f->a, "SET {a}1 v"); /* in shard 1 */
    call(f, &f->a, "SET {b}1 v"); /* in shard 0 */
    lose(f, 1);
    leader_set_address(f->box.exec, 1, "host:7003");
    uint64_t loads = counters_get(f->box.exec).loads;
    assert_string_equal(call(f, &f->a, "DEBUG RELOAD"), "+OK\r\n");
    assert_int_equal(counters_get(f->box.exec).loads - loads, 1);
    fixture_free(f);
}

static void reload_ends_when_leadership_is_lost(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    write_ahead(f, &f->b, "SET k v");
    send(f, &f->a, "DEBUG RELOAD");
    box_turns(&f->box, 5);
    assert_false(f->a.is_done); /* the change is not committed */
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    box_turns(&f->box, 3);
    assert_non_null(strstr(box_reply(&f->a), "MOVED"));
    assert_false(exec_wants_flush(f->box.exec));
    fixture_free(f);
}

/* The task is aborted while it loads the keys of database 0, and must not continue with database
 * 1. */
static void reload_of_two_databases_ends_when_leadership_is_lost(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    f->b.database = 1;
    call(f, &f->a, "SET k v");
    call(f, &f->b, "SET k v");
    send(f, &f->a, "DEBUG RELOAD");
    for (int i = 0; i < 100 && !loader_has_loads(&f->box.exec->shards[0]); i++)
        box_turn(&f->box);
    assert_true(loader_has_loads(&f->box.exec->shards[0]));
    f->box.holds_readers = true;
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_non_null(strstr(box_reply(&f->a), "MOVED"));
    fixture_free(f);
}

/* The task is aborted while it loads the first key, and must not look up the second one. */
static void digest_of_two_cold_keys_ends_when_leadership_is_lost(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    call(f, &f->a, "SET l v");
    box_restart(&f->box);
    box_turns(&f->box, 10);
    f->box.holds_readers = true;
    send(f, &f->a, "DEBUG DIGEST-VALUE k l");
    assert_true(loader_has_loads(&f->box.exec->shards[0]));
    leader_set_address(f->box.exec, 0, "host:7003");
    lose(f, 0);
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_non_null(strstr(box_reply(&f->a), "MOVED"));
    fixture_free(f);
}

/* One key of each type, and of each way to store it. */
static const char *const TYPES[] = {
    "SET number 17",      "SET text short", "RPUSH list a b c",    "SADD numbers 1 2 3",
    "SADD set a b c",     "HSET hash f v",  "ZADD zset 1 a 2.5 b", "XADD stream 1-1 f v g w",
    "HSET dying f v g w", "SET other x",
};

static void add_types(struct fixture *f)
{
    for (size_t i = 0; i < COUNT_OF(TYPES); i++)
        call(f, &f->a, TYPES[i]);
    call(f, &f->a, "HPEXPIREAT dying 1900000000000 FIELDS 1 f");
}

static void a_digest_depends_on_the_content_and_not_on_its_place(void **state)
{
    (void)state;
    static const char DIGESTS[] =
        "DEBUG DIGEST-VALUE number text list numbers set hash zset stream dying missing";
    struct fixture *f = fixture_new(2);
    add_types(f);
    char *values = mem_copy_string(call(f, &f->b, DIGESTS));
    char *all = mem_copy_string(call(f, &f->b, "DEBUG DIGEST"));
    assert_memory_equal(values, "*10\r\n+", 6);
    assert_non_null(strstr(values, "+0000000000000000000000000000000000000000\r\n")); /* missing */
    box_restart(&f->box);
    assert_string_equal(call(f, &f->b, DIGESTS), values);
    assert_string_equal(call(f, &f->b, "DEBUG DIGEST"), all);
    call(f, &f->a, "SET other y");
    assert_string_not_equal(call(f, &f->b, "DEBUG DIGEST"), all);
    mem_free(values);
    mem_free(all);
    fixture_free(f);
}

static void populate_creates_the_missing_keys(void **state)
{
    (void)state;
    static const struct {
        const char *line, *reply;
    } CASES[] = {
        {"DEBUG POPULATE 3", "+OK\r\n"},
        {"GET key:2", "$7\r\nvalue:2\r\n"},
        {"SET key:1 old", "+OK\r\n"},
        {"DEBUG POPULATE 5 key 12", "+OK\r\n"},
        {"GET key:1", "$3\r\nold\r\n"},
        {"STRLEN key:4", ":12\r\n"},
        {"DBSIZE", ":5\r\n"},
        {"DEBUG POPULATE -1", "-ERR value is out of range, must be positive\r\n"},
        {"DEBUG POPULATE 1 key x", "-ERR value is out of range, must be positive\r\n"},
    };
    struct fixture *f = fixture_new(1);
    for (size_t i = 0; i < COUNT_OF(CASES); i++)
        assert_string_equal(call(f, &f->a, CASES[i].line), CASES[i].reply);
    assert_non_null(strstr(box_transact(&f->box, &f->a, "DEBUG POPULATE 1"), "-ERR DEBUG POPULATE "
                                                                             "is not possible"));
    fixture_free(f);
}

static void protocol_replies_with_each_type(void **state)
{
    (void)state;
    static const struct {
        const char *type, *reply;
    } CASES[] = {
        {"string", "$11\r\nHello World\r\n"},
        {"integer", ":12345\r\n"},
        {"double", "$5\r\n3.141\r\n"},
        {"null", "$-1\r\n"},
        {"array", "*3\r\n:0\r\n:1\r\n:2\r\n"},
        {"set", "*3\r\n:0\r\n:1\r\n:2\r\n"},
        {"map", "*6\r\n:0\r\n:0\r\n:1\r\n:1\r\n:2\r\n:0\r\n"},
        {"attrib", "$39\r\nSome real reply following the attribute\r\n"},
        {"push", "-ERR RESP2 is not supported by this command\r\n"},
        {"verbatim", "$25\r\nThis is a verbatim\nstring\r\n"},
        {"true", ":1\r\n"},
        {"false", ":0\r\n"},
        {"bignum", "$37\r\n1234567999999999999999999999999999999\r\n"},
    };
    struct fixture *f = fixture_new(1);
    for (size_t i = 0; i < COUNT_OF(CASES); i++) {
        char line[64];
        (void)snprintf(line, sizeof(line), "DEBUG PROTOCOL %s", CASES[i].type);
        assert_string_equal(call(f, &f->a, line), CASES[i].reply);
    }
    assert_non_null(strstr(call(f, &f->a, "DEBUG PROTOCOL nosuch"), "-ERR Wrong protocol type"));
    assert_string_equal(call(f, &f->a, "DEBUG ERROR OOPS"), "-OOPS\r\n");
    assert_string_equal(call(f, &f->a, "DEBUG LOG text"), "+OK\r\n");
    fixture_free(f);
}

static void sleep_takes_seconds_and_other_subcommands_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *line, *reply;
    } CASES[] = {
        {"DEBUG SLEEP 0.001", "+OK\r\n"},
        {"DEBUG SLEEP x", "-ERR value is not a valid float\r\n"},
        {"DEBUG SLEEP -1", "-ERR value is not a valid float\r\n"},
        {"DEBUG SLEEP 86401", "-ERR value is not a valid float\r\n"},
        {"DEBUG SLEEP", "-ERR unknown subcommand or wrong number of arguments for 'SLEEP'. Try "
                        "DEBUG HELP.\r\n"},
        {"DEBUG CRASH", "-ERR unknown subcommand or wrong number of arguments for 'CRASH'. Try "
                        "DEBUG HELP.\r\n"},
    };
    struct fixture *f = fixture_new(1);
    for (size_t i = 0; i < sizeof(CASES) / sizeof(CASES[0]); i++)
        assert_string_equal(call(f, &f->a, CASES[i].line), CASES[i].reply);
    assert_non_null(strstr(call(f, &f->a, "DEBUG HELP"), "RELOAD"));
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(object_shows_encoding_and_size),
        cmocka_unit_test(object_loads_a_cold_key_or_reports_that_it_cannot_be_read),
        cmocka_unit_test(object_waits_for_the_change_that_it_shows),
        cmocka_unit_test(object_waits_for_the_deletion_of_a_missing_key),
        cmocka_unit_test(forwarded_object_continues_while_the_shard_of_its_key_is_lent),
        cmocka_unit_test(reload_brings_every_key_back_from_leveldb),
        cmocka_unit_test(reload_brings_back_a_full_slice_and_no_more),
        cmocka_unit_test(reload_accepts_the_options_of_redis_and_no_others),
        cmocka_unit_test(reload_reports_keys_that_cannot_be_read),
        cmocka_unit_test(reload_leaves_out_a_shard_that_another_node_leads),
        cmocka_unit_test(reload_ends_when_leadership_is_lost),
        cmocka_unit_test(reload_of_two_databases_ends_when_leadership_is_lost),
        cmocka_unit_test(digest_of_two_cold_keys_ends_when_leadership_is_lost),
        cmocka_unit_test(a_digest_depends_on_the_content_and_not_on_its_place),
        cmocka_unit_test(populate_creates_the_missing_keys),
        cmocka_unit_test(protocol_replies_with_each_type),
        cmocka_unit_test(sleep_takes_seconds_and_other_subcommands_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
