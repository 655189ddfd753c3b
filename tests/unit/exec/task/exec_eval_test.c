/* EVAL and EVALSHA: arguments, the commands that a script is refused, and scripts that take
 * long. */
#include "exec/commands/eval.h"
#include "exec_rival.h"

#include <unistd.h>

#include "commands/lua/engine.h"

struct reply_case {
    const char *line, *reply;
};

static void check_replies(struct fixture *f, const struct reply_case *cases, size_t count)
{
    for (size_t i = 0; i < count; i++)
        assert_string_equal(call(f, &f->a, cases[i].line), cases[i].reply);
}

#define CHECK_REPLIES(f, cases) check_replies(f, cases, sizeof(cases) / sizeof((cases)[0]))

/* ---- arguments ---- */

static void arguments_are_checked_before_a_script_runs(void **state)
{
    (void)state;
    static const struct reply_case CASES[] = {
        {"EVAL return{7} x", "-ERR value is not an integer or out of range\r\n"},
        {"EVAL return{7} 1", "-ERR Number of keys can't be greater than number of args\r\n"},
        {"EVAL return{7} -1", "-ERR Number of keys can't be negative\r\n"},
        {"EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0",
         "-NOSCRIPT No matching script. Please use EVAL.\r\n"},
        {"EVAL return{7} 0", "*1\r\n:7\r\n"},
        {"EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0", "*1\r\n:7\r\n"},
        {"EVALSHA_RO 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0", "*1\r\n:7\r\n"},
        {"EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 x",
         "-ERR value is not an integer or out of range\r\n"},
        {"EVAL return{KEYS[1],ARGV[1]} 1 k v", "*2\r\n$1\r\nk\r\n$1\r\nv\r\n"},
        {"EVAL_RO #!lua\nreturn{7} 0",
         "-ERR Can not execute a script with write flag using *_ro command.\r\n"},
    };
    struct fixture *f = fixture_new(1);
    assert_null(script_find(eval_script_engine(f->box.exec),
                            BYTES_LITERAL("50c0bf1cbe43e6340eac04cc7de7430ad4234b17")));
    CHECK_REPLIES(f, CASES);
    assert_memory_equal(call(f, &f->a, "EVAL return( 0"), "-ERR Error compiling script", 27);
    fixture_free(f);
}

/* ---- commands ---- */

static void commands_that_a_script_may_not_run_are_errors_inside_the_script(void **state)
{
    (void)state;
    static const struct reply_case CASES[] = {
        {"EVAL return(redis.pcall('nosuch')) 0",
         "-ERR Unknown Redis command called from script\r\n"},
        {"EVAL return(redis.pcall('get')) 0",
         "-ERR Wrong number of args calling Redis command from script\r\n"},
        {"EVAL return(redis.pcall('eval','return{1}','0')) 0",
         "-ERR This Redis command is not allowed from script\r\n"},
        {"EVAL return(redis.pcall('dbsize')) 0",
         "-ERR This command uses all shards, which is not possible in a script\r\n"},
        {"EVAL return(redis.pcall('get',string.rep('x',70000))) 0", "-ERR a key is too long\r\n"},
        {"EVAL_RO return(redis.pcall('set','k','v')) 0",
         "-ERR Write commands are not allowed from read-only scripts.\r\n"},
        {"EVAL_RO return(redis.pcall('pfcount','k')) 0",
         "-ERR Write commands are not allowed from read-only scripts.\r\n"},
        {"EVAL_RO return(redis.pcall('exists','k')) 0", ":0\r\n"},
    };
    struct fixture *f = fixture_new(2);
    box_enable_cluster_mode(&f->box);
    CHECK_REPLIES(f, CASES);
    fixture_free(f);
}

/* What exec reports to server/ about the commands of scripts. */
static struct {
    int run, refused, questions;
} ledger;

/* The user of this test may run everything but GET. */
static const char *deny_get(struct session *client, const struct command *command,
                            const struct command *container, const struct bytes *argv, int argc,
                            bool is_question)
{
    (void)client;
    assert_null(container);
    assert_true(argv != NULL && argc > 0);
    ledger.questions += is_question;
    return strcmp(command->name, "get") == 0 ? "NOPERM no GET" : NULL;
}

static void note_inner(enum exec_moment moment, const struct exec_inner *inner)
{
    if (moment != EXEC_AFTER_COMMAND)
        return;
    if (inner->is_refused)
        ledger.refused += inner->has_failed; /* The others report errors in the reply. */
    else
        ledger.run++;
}

static void the_permissions_of_the_user_hold_inside_a_script(void **state)
{
    (void)state;
    static const struct reply_case CASES[] = {
        {"EVAL return{redis.pcall('get','k'),redis.pcall('set','k','v')} 0",
         "*2\r\n-NOPERM no GET\r\n+OK\r\n"},
        {"EVAL return{redis.acl_check_cmd('get','k')} 0", "*1\r\n$-1\r\n"}, /* false */
        {"EVAL return{redis.acl_check_cmd('set','k','v')} 0", "*1\r\n:1\r\n"},
    };
    struct fixture *f = fixture_new(1);
    assert_string_equal(call(f, &f->a, "EVAL return{redis.acl_check_cmd('get','k')} 0"),
                        "*1\r\n:1\r\n");
    struct exec_permissions permissions = ALL_PERMISSIONS;
    permissions.check_script_command = deny_get;
    exec_connect_sessions(
        f->box.exec, (struct exec_sessions){.permissions = &permissions, .report = note_inner});
    CHECK_REPLIES(f, CASES);
    assert_non_null(strstr(call(f, &f->a, "EVAL return(redis.acl_check_cmd('nosuch')) 0"),
                           "Invalid command passed to redis.acl_check_cmd()"));
    assert_non_null(strstr(call(f, &f->a, "EVAL return(redis.acl_check_cmd('get')) 0"),
                           "Invalid command passed to redis.acl_check_cmd()"));
    assert_int_equal(ledger.run, 1);
    assert_int_equal(ledger.refused, 1);
    assert_int_equal(ledger.questions, 2);
    fixture_free(f);
}

static void redis_log_writes_to_the_log_of_the_server(void **state)
{
    (void)state;
    char path[] = "/tmp/exec-eval-test-XXXXXX", text[256] = "";
    struct fixture *f = fixture_new(1);
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    log_fini(&f->box.log);
    assert_true(log_init(&f->box.log, LOG_LEVEL_NOTICE, path));
    call(f, &f->a,
         "EVAL redis.log(redis.LOG_VERBOSE,'quiet')redis.log(redis.LOG_WARNING,'loud') 0");
    assert_true(read(fd, text, sizeof(text) - 1) > 0);
    assert_non_null(strstr(text, " # loud\n"));
    assert_null(strstr(text, "quiet"));
    (void)close(fd);
    (void)unlink(path);
    fixture_free(f);
}

/* ---- scripts that take long ---- */

/* Between two readings a script uses up its share of a turn. */
static uint64_t measure_slices_us(void)
{
    static uint64_t now_us;
    return now_us += 10000;
}

static void begin_endless(struct fixture *f, const char *script)
{
    f->box.exec->measure_us = measure_slices_us;
    send(f, &f->a, script);
    box_turns(&f->box, 3);
    assert_false(f->a.is_done);
}

static void an_endless_script_can_be_killed_also_after_it_has_written(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_NONE);
    begin_endless(f, "EVAL while(true)do(pcall)(redis.call,'get','k')end 0");
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_DONE);
    box_wait(&f->box, &f->a);
    assert_non_null(strstr(box_reply(&f->a), "Script killed by user with SCRIPT KILL..."));
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_NONE);
    begin_endless(f, "EVAL while(redis.call('incr','n')<100000)do(pcall)(error)end 0");
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_DONE);
    box_wait(&f->box, &f->a);
    assert_string_equal(call(f, &f->a, "GET n"), "$-1\r\n");
    fixture_free(f);
}

static void other_requests_get_busy_once_a_script_has_run_for_the_threshold(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(2); /* {b} is in shard 0, {a} in shard 1 */
    f->box.limits.busy_threshold_us = 200000;
    exec_set_limits(f->box.exec, f->box.limits);
    f->box.exec->measure_us = measure_slices_us;
    send(f, &f->a, "EVAL while(true)do(pcall)(redis.call,'get','{a}k')end 1 {a}k");
    send(f, &f->b, "GET {a}k");
    assert_false(f->b.is_done);
    assert_string_equal(call(f, &f->c, "GET {b}k"), "$-1\r\n"); /* another shard */
    box_wait(&f->box, &f->b);
    assert_memory_equal(box_reply(&f->b), "-BUSY ", 6);
    assert_memory_equal(call(f, &f->b, "DBSIZE"), "-BUSY ", 6);
    assert_int_equal(eval_kill(f->box.exec, false), EXEC_KILL_DONE);
    box_wait(&f->box, &f->a);
    assert_string_equal(call(f, &f->b, "GET {a}k"), "$-1\r\n");
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(arguments_are_checked_before_a_script_runs),
        cmocka_unit_test(commands_that_a_script_may_not_run_are_errors_inside_the_script),
        cmocka_unit_test(the_permissions_of_the_user_hold_inside_a_script),
        cmocka_unit_test(redis_log_writes_to_the_log_of_the_server),
        cmocka_unit_test(an_endless_script_can_be_killed_also_after_it_has_written),
        cmocka_unit_test(other_requests_get_busy_once_a_script_has_run_for_the_threshold),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
