/* FCALL and the libraries that it uses. FUNCTION LOAD itself is in server/; two commands of this
 * test change the catalog entries instead. */
#include "exec/commands/check_library.h"
#include "exec/commands/eval.h"
#include "exec_rival.h"

#include "base/codec/fields.h"
#include "data/keyspace/catalog.h"
#include "exec/task/task.h"

/* LIBRARY name code: adds or replaces a library. The code contains no blanks. */
static void put_library(struct call *c)
{
    struct buf code = {0}, data = {0}, error = {0};
    buf_printf(&code, "#!lua name=%.*s\n", (int)c->argv[1].size, (const char *)c->argv[1].data);
    buf_append(&code, c->argv[2]);
    if (!library_check_code(task_of(c)->exec, buf_bytes(&code), &data, &error))
        call_error(c, "ERR %.*s", (int)error.size, (const char *)error.data);
    else if (call_put_library(c, c->argv[1], buf_bytes(&data), buf_bytes(&code)))
        reply_ok(&c->reply);
    buf_free(&code);
    buf_free(&data);
    buf_free(&error);
}

/* DAMAGED name: adds a library whose code cannot be compiled, with the function `bad`. */
static void put_damaged_library(struct call *c)
{
    struct buf data = {0};
    put_u32(&data, 1);
    put_u32(&data, 3);
    buf_append_string(&data, "bad");
    put_u32(&data, 0);
    put_u8(&data, 0);
    put_u32(&data, 0);
    struct bytes code = BYTES_LITERAL("#!lua name=x\nreturn (");
    buf_append(&data, code);
    if (call_put_library(c, c->argv[1], buf_bytes(&data), code))
        reply_ok(&c->reply);
    buf_free(&data);
}

static void delete_library(struct call *c)
{
    call_delete_catalog_entry(c, CATALOG_LIBRARY, c->argv[1]);
    reply_ok(&c->reply);
}

#define CHANGE .flags = CMD_WRITE, .runs = RUN_CHANGES_CATALOG | RUN_SUSPENDS
static const struct command record_commands[] = {
    {.name = "library", .arity = 3, CHANGE, .function = put_library},
    {.name = "damaged", .arity = 2, CHANGE, .function = put_damaged_library},
    {.name = "nolibrary", .arity = 2, CHANGE, .function = delete_library},
    {0},
};

#define REGISTER  "LIBRARY l redis.register_function"
#define NOT_FOUND "-ERR Function not found\r\n"

static struct fixture *new_fixture(uint32_t shards)
{
    struct fixture *f = fixture_new(shards);
    command_table_add(f->box.table, record_commands, NULL);
    return f;
}

static void functions_follow_the_catalog(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(1);
    assert_string_equal(call(f, &f->a, "FCALL f 0"), NOT_FOUND);
    assert_string_equal(call(f, &f->a, REGISTER "('f',function(k,a)return{k[1],a[1]}end)"),
                        "+OK\r\n");
    assert_string_equal(call(f, &f->a, "FCALL F 1 key arg"), "*2\r\n$3\r\nkey\r\n$3\r\narg\r\n");
    assert_string_equal(call(f, &f->a, REGISTER "('g',function()return(7)end)"), "+OK\r\n");
    assert_string_equal(call(f, &f->a, "FCALL f 0"), NOT_FOUND);
    assert_string_equal(call(f, &f->a, "FCALL g 0"), ":7\r\n");
    struct bytes library;
    assert_true(library_find_by_function(f->box.exec, BYTES_LITERAL("g"), &library));
    assert_true(bytes_equal(library, BYTES_LITERAL("l")));
    assert_string_equal(call(f, &f->a, "NOLIBRARY l"), "+OK\r\n");
    assert_string_equal(call(f, &f->a, "FCALL g 0"), NOT_FOUND);
    assert_false(library_find_by_function(f->box.exec, BYTES_LITERAL("g"), &library));
    fixture_free(f);
}

static void arguments_and_flags_are_checked(void **state)
{
    (void)state;
    static const struct {
        const char *line, *reply;
    } CASES[] = {
        {"FCALL w x", "-ERR Bad number of keys provided\r\n"},
        {"FCALL w 1", "-ERR Number of keys can't be greater than number of args\r\n"},
        {"FCALL w -1", "-ERR Number of keys can't be negative\r\n"},
        {"FCALL w 1 k", "+OK\r\n"},
        {"FCALL_RO w 1 k", "-ERR Can not execute a script with write flag using *_ro command.\r\n"},
        {"FCALL_RO r 1 k", "$1\r\nv\r\n"},
        {"FCALL r 1 k", "$1\r\nv\r\n"},
    };
    struct fixture *f = new_fixture(1);
    assert_string_equal(
        call(f, &f->a,
             REGISTER "('w',function(k)return(redis.call('set',k[1],'v'))end)redis.register_"
                      "function{function_name='r',flags={'no-writes'},callback=function(k)return("
                      "redis.call('get',k[1]))end}"),
        "+OK\r\n");
    for (size_t i = 0; i < COUNT_OF(CASES); i++)
        assert_string_equal(call(f, &f->a, CASES[i].line), CASES[i].reply);
    fixture_free(f);
}

static void a_library_that_cannot_be_compiled_is_an_error_of_its_functions(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(1);
    assert_string_equal(call(f, &f->a, "DAMAGED x"), "+OK\r\n");
    assert_non_null(strstr(call(f, &f->a, "FCALL bad 0"), "-ERR Error compiling function"));
    assert_non_null(strstr(call(f, &f->a, "LIBRARY y return(1)"), "No functions registered"));
    fixture_free(f);
}

/* L1: the entry with the new library may be lost, while that of another shard is committed. */
static void only_a_call_in_shard_0_uses_a_library_that_is_not_applied(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(2); /* {b} is in shard 0, {a} in shard 1 */
    assert_string_equal(call(f, &f->a, REGISTER "('f',function()return(6)end)"), "+OK\r\n");
    box_begin(&f->box);
    box_send(&f->box, &f->a, REGISTER "('f',function()return(7)end)");
    box_send(&f->box, &f->b, "FCALL f 1 {b}k");
    box_send(&f->box, &f->c, "FCALL f 1 {a}k");
    assert_true(f->b.is_done && f->b.request.result.gate_count == 1);
    assert_int_equal(f->b.request.result.gates[0].shard, 0);
    assert_true(f->c.is_done && f->c.request.result.gate_count == 0);
    box_end(&f->box);
    box_wait(&f->box, &f->b);
    box_wait(&f->box, &f->c);
    assert_string_equal(box_reply(&f->b), ":7\r\n");
    assert_string_equal(box_reply(&f->c), ":6\r\n");
    assert_string_equal(call(f, &f->c, "FCALL f 1 {a}k"), ":7\r\n");
    fixture_free(f);
}

static uint64_t measure_slices_us(void)
{
    static uint64_t now_us;
    return now_us += 10000;
}

static void a_running_function_is_reported_and_killed_as_such(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(1);
    struct exec_running_function running;
    assert_string_equal(
        call(f, &f->a, REGISTER "('f',function()while(true)do(pcall)(error)end;end)"), "+OK\r\n");
    assert_false(eval_get_running_function(f->box.exec, &running));
    f->box.exec->measure_us = measure_slices_us;
    send(f, &f->a, "FCALL f 1 k");
    box_turns(&f->box, 3);
    assert_true(eval_get_running_function(f->box.exec, &running));
    assert_true(running.argc == 4 && running.busy_us > 0);
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_OTHER);
    assert_int_equal(eval_kill(f->box.exec, true), EXEC_KILL_DONE);
    box_wait(&f->box, &f->a);
    assert_non_null(strstr(box_reply(&f->a), "Script killed by user"));
    fixture_free(f);
}

static void libraries_are_there_after_a_restart(void **state)
{
    (void)state;
    struct fixture *f = new_fixture(1);
    assert_string_equal(call(f, &f->a, REGISTER "('f',function()return(7)end)"), "+OK\r\n");
    box_restart(&f->box);
    box_serve(&f->box);
    assert_string_equal(call(f, &f->a, "FCALL f 0"), ":7\r\n");
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(functions_follow_the_catalog),
        cmocka_unit_test(arguments_and_flags_are_checked),
        cmocka_unit_test(a_library_that_cannot_be_compiled_is_an_error_of_its_functions),
        cmocka_unit_test(only_a_call_in_shard_0_uses_a_library_that_is_not_applied),
        cmocka_unit_test(a_running_function_is_reported_and_killed_as_such),
        cmocka_unit_test(libraries_are_there_after_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
