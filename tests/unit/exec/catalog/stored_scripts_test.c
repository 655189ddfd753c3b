/* Scripts that are stored for all nodes: who writes them, and the limits. */
#include "exec/commands/eval.h"
#include "exec_rival.h"

#include "base/codec/fields.h"
#include "exec/catalog/changes.h"

#define TEXT BYTES_LITERAL("return{7}")
#define SHA  BYTES_LITERAL("50c0bf1cbe43e6340eac04cc7de7430ad4234b17") /* of TEXT */

enum { TURNS = 10 };

static struct stored_scripts *scripts_of(struct fixture *f)
{
    return exec_stored_scripts(f->box.exec);
}

static void apply_catalog(struct fixture *f)
{
    exec_apply_catalog(f->box.exec);
}

static struct catalog_write *submit(struct fixture *f, enum catalog_change change,
                                    struct bytes argument)
{
    return catalog_writer_submit(catalog_owner_writer(exec_catalog_owner(f->box.exec)), change,
                                 bytes_of(NULL, 0), argument, NULL);
}

static const struct script *compile(struct fixture *f, struct bytes text)
{
    struct buf error = {0};
    const struct script *script =
        script_find_or_compile(eval_script_engine(f->box.exec), text, &error);
    assert_non_null(script);
    return script;
}

static void run_turns(struct fixture *f)
{
    f->box.sends_catalog_writes = true;
    for (int i = 0; i < TURNS; i++) {
        box_turn(&f->box);
        apply_catalog(f);
    }
}

static void evaluate(struct fixture *f, struct bytes text)
{
    stored_scripts_submit_evaluated(scripts_of(f), compile(f, text));
}

static void load(struct fixture *f, struct bytes text)
{
    catalog_write_release(stored_scripts_submit_loaded(scripts_of(f), compile(f, text), NULL));
    run_turns(f);
}

static void flush(struct fixture *f)
{
    catalog_write_release(stored_scripts_submit_flush(scripts_of(f), NULL));
    run_turns(f);
}

/* Submits a write. error NULL: it must succeed. */
static void expect_result(struct fixture *f, enum catalog_change change, struct bytes argument,
                          const char *error)
{
    struct catalog_write *write = submit(f, change, argument);
    run_turns(f);
    assert_int_equal(write->state, error == NULL ? CATALOG_WRITE_APPLIED : CATALOG_WRITE_FAILED);
    if (error != NULL)
        assert_non_null(strstr((const char *)write->error.data, error));
    catalog_write_release(write);
}

static bool is_stored(struct fixture *f)
{
    return stored_scripts_is_applied(scripts_of(f), SHA);
}

static uint64_t last_index(struct fixture *f)
{
    return shard_last_index(shard_of(f, 0));
}

static void only_the_first_eval_of_a_script_writes(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    apply_catalog(f);
    assert_string_equal(call(f, &f->a, "EVAL return{7} 0"), "*1\r\n:7\r\n");
    run_turns(f);
    assert_true(is_stored(f));
    uint64_t index = last_index(f);
    assert_string_equal(call(f, &f->a, "EVAL return{7} 0"), "*1\r\n:7\r\n");
    assert_string_equal(call(f, &f->a, "EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0"),
                        "*1\r\n:7\r\n");
    run_turns(f);
    assert_int_equal(last_index(f), index);
    load(f, TEXT); /* makes it permanent */
    assert_int_equal(last_index(f), index + 1);
    evaluate(f, TEXT);
    run_turns(f);
    assert_int_equal(last_index(f), index + 1);
    fixture_free(f);
}

static void eval_and_load_may_be_in_the_same_entry(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    uint64_t index = last_index(f);
    evaluate(f, TEXT);
    load(f, TEXT);
    assert_int_equal(last_index(f), index + 1);
    assert_true(stored_scripts_is_loaded(scripts_of(f), SHA));
    fixture_free(f);
}

static void a_restarted_node_compiles_stored_scripts(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    load(f, TEXT);
    box_restart(&f->box);
    assert_null(script_find(eval_script_engine(f->box.exec), SHA));
    assert_string_equal(call(f, &f->a, "EVALSHA 50C0BF1CBE43E6340EAC04CC7DE7430AD4234B17 0"),
                        "*1\r\n:7\r\n");
    fixture_free(f);
}

static void the_oldest_scripts_of_eval_are_deleted(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf text = {0};
    load(f, BYTES_LITERAL("return 'loaded'"));
    evaluate(f, TEXT);
    run_turns(f);
    for (int i = 1; i <= STORED_EVAL_MAX; i++) {
        assert_int_equal(is_stored(f), true);
        assert_int_equal(stored_scripts_count(scripts_of(f)), i + 1);
        buf_clear(&text);
        buf_printf(&text, "return %d", i);
        evaluate(f, buf_bytes(&text));
        box_turns(&f->box, 2);
        apply_catalog(f);
    }
    run_turns(f);
    assert_false(is_stored(f));
    assert_int_equal(stored_scripts_count(scripts_of(f)), STORED_EVAL_MAX + 1);
    buf_free(&text);
    fixture_free(f);
}

static void a_script_of_eval_that_a_flush_has_overtaken_is_not_stored(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf argument = {0};
    put_u64(&argument, 0);
    buf_append(&argument, TEXT);
    flush(f);
    expect_result(f, CATALOG_CHANGE_EVAL_SCRIPT, buf_bytes(&argument), NULL);
    assert_false(is_stored(f));
    buf_free(&argument);
    fixture_free(f);
}

static void a_pending_flush_hides_only_the_earlier_scripts(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    load(f, TEXT);
    catalog_write_release(stored_scripts_submit_flush(scripts_of(f), NULL));
    assert_false(stored_scripts_exists(scripts_of(f), SHA));
    assert_null(stored_scripts_find(scripts_of(f), SHA));
    evaluate(f, TEXT);
    script_remove_all(eval_script_engine(f->box.exec));
    assert_true(stored_scripts_exists(scripts_of(f), SHA));
    assert_non_null(stored_scripts_find(scripts_of(f), SHA));
    run_turns(f);
    assert_true(is_stored(f));
    assert_false(stored_scripts_is_loaded(scripts_of(f), SHA));
    fixture_free(f);
}

/* L11 */
static void malformed_writes_change_nothing(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf settings = {0}, users = {0};
    uint64_t index = last_index(f);
    catalog_change_begin_users(&users, BYTES_LITERAL("loader"));
    catalog_change_append_user(&users, BYTES_LITERAL("anna"), BYTES_LITERAL("on"));
    catalog_change_append_revoked_key(&users, BYTES_LITERAL("KEY"));
    catalog_change_append_setting(&settings, BYTES_LITERAL("a"), BYTES_LITERAL("1"));
    catalog_change_append_setting(&settings, BYTES_LITERAL("b"), BYTES_LITERAL("2"));
    for (size_t size = 0; size < 8; size++) {
        struct bytes part = bytes_of("\1\0\0\0\0\0\0\0", size);
        expect_result(f, CATALOG_CHANGE_EVAL_SCRIPT, part, "malformed");
        expect_result(f, CATALOG_CHANGE_PAUSE, part, "malformed");
        expect_result(f, CATALOG_CHANGE_READER, part, "malformed");
        expect_result(f, CATALOG_CHANGE_SETTINGS, bytes_of(settings.data, settings.size - 1 - size),
                      "malformed");
        expect_result(f, CATALOG_CHANGE_USERS, bytes_of(users.data, size), "malformed");
        expect_result(f, CATALOG_CHANGE_USERS, bytes_of(users.data, users.size - 1 - size),
                      "malformed");
    }
    expect_result(f, CATALOG_CHANGE_PAUSE, bytes_of("\3\0\0\0\0\0\0\0\0", 9), "malformed");
    expect_result(f, CATALOG_CHANGE_PAUSE, bytes_of("\1\0\0\0\0\0\0\0\377", 9), "malformed");
    assert_int_equal(last_index(f), index);
    buf_free(&settings);
    buf_free(&users);
    fixture_free(f);
}

static void a_script_whose_entry_is_lost_with_the_leadership_is_not_stored(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    uint64_t index = last_index(f);
    f->box.puppets[0].stores_none = true;
    load(f, TEXT);
    assert_int_equal(last_index(f), index + 1);
    assert_int_equal(stored_scripts_count(scripts_of(f)), 1); /* as of the newest entry */
    assert_false(is_stored(f));
    rival_replaces(f, 0, index);
    run_turns(f);
    assert_int_equal(stored_scripts_count(scripts_of(f)), 0);
    assert_false(is_stored(f));
    fixture_free(f);
}

/* ---- refusals ---- */

static void expect_failure(struct fixture *f, struct bytes text, const char *expected)
{
    expect_result(f, CATALOG_CHANGE_LOAD_SCRIPT, text, expected);
}

static void on_a_full_disk_only_script_load_fails(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct bytes loaded = BYTES_LITERAL("return 'loaded'");
    apply_catalog(f);
    load(f, loaded);
    exec_refuse_writes(f->box.exec, "MISCONF the disk is full", 0);
    assert_string_equal(call(f, &f->a, "EVAL return{7} 0"), "*1\r\n:7\r\n");
    expect_failure(f, TEXT, "MISCONF the disk is full");
    assert_string_equal(call(f, &f->a, "EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0"),
                        "*1\r\n:7\r\n");
    run_turns(f);
    assert_false(is_stored(f));
    exec_refuse_writes(f->box.exec, NULL, 0);
    assert_string_equal(call(f, &f->a, "EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0"),
                        "*1\r\n:7\r\n");
    run_turns(f);
    assert_true(is_stored(f));
    fixture_free(f);
}

static void the_scripts_of_script_load_have_a_maximum_size(void **state)
{
    (void)state;
    enum { PART = 12 << 20 };
    struct fixture *f = fixture_new(1);
    struct buf text = {0};
    memset(buf_extend(&text, PART), 'x', PART);
    for (int i = 0; i < STORED_LOAD_SIZE_MAX / PART; i++) {
        text.data[0] = (uint8_t)i;
        expect_failure(f, buf_bytes(&text), NULL);
    }
    text.data[0] = 'x';
    expect_failure(f, buf_bytes(&text), "delete them with SCRIPT FLUSH");
    text.size = 1000;
    expect_failure(f, buf_bytes(&text), NULL);
    flush(f);
    expect_failure(f, buf_bytes(&text), NULL);
    buf_free(&text);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_first_eval_of_a_script_writes),
        cmocka_unit_test(eval_and_load_may_be_in_the_same_entry),
        cmocka_unit_test(a_restarted_node_compiles_stored_scripts),
        cmocka_unit_test(the_oldest_scripts_of_eval_are_deleted),
        cmocka_unit_test(a_script_of_eval_that_a_flush_has_overtaken_is_not_stored),
        cmocka_unit_test(a_pending_flush_hides_only_the_earlier_scripts),
        cmocka_unit_test(malformed_writes_change_nothing),
        cmocka_unit_test(a_script_whose_entry_is_lost_with_the_leadership_is_not_stored),
        cmocka_unit_test(on_a_full_disk_only_script_load_fails),
        cmocka_unit_test(the_scripts_of_script_load_have_a_maximum_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
