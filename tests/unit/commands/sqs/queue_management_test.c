/* The rules of SQS that depend on the time of the log or on lost entries: the pauses after a
 * deletion and a purge, the lifetime of tokens, and move tasks. */
#include "exec_rival.h"

#include "commands/sqs/move_tasks.h"

#define REDRIVE "{\"maxReceiveCount\":1,\"deadLetterTargetArn\":\"" SQS_ARN_PREFIX "dead%d\"}"
#define START                                                                                      \
    "SQS StartMessageMoveTask SourceArn " SQS_ARN_PREFIX "dead%d DestinationArn " SQS_ARN_PREFIX   \
    "jobs%d MaxNumberOfMessagesPerSecond %d"

PRINTF_LIKE(2, 3) static const char *ask(struct fixture *f, const char *format, ...)
{
    char line[512];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    return call(f, &f->a, line);
}

static void expect(const char *reply, const char *part)
{
    if (strstr(reply, part) == NULL)
        fail_msg("found %s, expected %s", reply, part);
}

static void expect_success(const char *reply)
{
    if (reply[0] == '-')
        fail_msg("found %s", reply);
}

static void let_time_pass(struct fixture *f, uint64_t ms)
{
    for (; ms > 0; ms -= 20) {
        f->box.now.boot_us += 20000;
        f->box.now.wall_us += 20000;
        box_turn(&f->box);
    }
}

static long depth_of(struct fixture *f, const char *name)
{
    const char *reply =
        ask(f, "SQS GetQueueAttributes %s AttributeNames ApproximateNumberOfMessages", name);
    expect_success(reply);
    return strtol(strchr(strrchr(reply, '$'), '\n'), NULL, 10);
}

static void make_dead_letters(struct fixture *f, int number, int count)
{
    expect_success(ask(f, "SQS CreateQueue dead%d", number));
    expect_success(
        ask(f, "SQS CreateQueue jobs%d Attributes RedrivePolicy " REDRIVE, number, number));
    for (int i = 0; i < count; i++)
        expect_success(ask(f, "SQS SendMessage dead%d MessageBody %d", number, i));
}

static void a_deletion_and_a_purge_cause_a_pause_of_a_minute(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    make_dead_letters(f, 0, 3);
    expect_success(ask(f, "SQS PurgeQueue jobs0"));
    expect_success(ask(f, "SQS DeleteQueue dead0"));
    box_restart(&f->box);
    let_time_pass(f, 50000);
    expect(ask(f, "SQS PurgeQueue jobs0"), "-SQS PurgeQueueInProgress ");
    expect(ask(f, "SQS CreateQueue dead0"), "-SQS QueueDeletedRecently ");
    let_time_pass(f, 10000);
    expect_success(ask(f, "SQS PurgeQueue jobs0"));
    expect_success(ask(f, "SQS CreateQueue dead0"));
    assert_int_equal(depth_of(f, "dead0"), 0);
    expect(ask(f, "SQS ListDeadLetterSourceQueues dead0"), "jobs0");
    fixture_free(f);
}

static void deleted_queues_leave_no_key(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    make_dead_letters(f, 0, 30);
    expect_success(ask(f, START, 0, 0, 1));
    box_restart(&f->box);
    expect_success(ask(f, "SQS DeleteQueue dead0"));
    expect_success(ask(f, "SQS DeleteQueue jobs0"));
    let_time_pass(f, 62000);
    assert_int_equal(cache_keyspace(f->box.exec->shards[0].cache, KEYSPACE_QUEUES)->keys, 0);
    fixture_free(f);
}

static void a_task_keeps_its_rate_and_continues_after_a_restart(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    make_dead_letters(f, 0, 100);
    expect_success(ask(f, START, 0, 0, 10));
    let_time_pass(f, 3000);
    assert_in_range(depth_of(f, "jobs0"), 29, 34);
    exec_keep_expired_keys(f->box.exec, true); /* CLIENT PAUSE */
    let_time_pass(f, 5000);
    exec_keep_expired_keys(f->box.exec, false);
    let_time_pass(f, 200);
    assert_in_range(depth_of(f, "jobs0"), 31, 40);
    box_restart(&f->box);
    let_time_pass(f, 8000);
    assert_int_equal(depth_of(f, "jobs0"), 100);
    assert_int_equal(depth_of(f, "dead0"), 0);
    expect(ask(f, "SQS ListMessageMoveTasks SourceArn " SQS_ARN_PREFIX "dead0"), "COMPLETED");
    fixture_free(f);
}

static void a_lost_step_is_repeated_without_doubling_a_message(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    make_dead_letters(f, 0, 40);
    expect_success(ask(f, START, 0, 0, 50));
    uint64_t committed = shard_last_index(shard_of(f, 0));
    f->box.puppets[0].stores_none = true;
    let_time_pass(f, 160);
    assert_true(shard_last_index(shard_of(f, 0)) > committed);
    rival_replaces(f, 0, committed);
    f->box.puppets[0].stores_none = false;
    box_turn(&f->box);
    win(f);
    let_time_pass(f, 2000);
    assert_int_equal(depth_of(f, "jobs0"), 40);
    assert_int_equal(depth_of(f, "dead0"), 0);
    expect(ask(f, "SQS ListMessageMoveTasks SourceArn " SQS_ARN_PREFIX "dead0"),
           "Moved\r\n:40\r\n");
    fixture_free(f);
}

static void at_most_a_hundred_tasks_run_and_all_of_them_advance(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    exec_keep_expired_keys(f->box.exec, true);
    for (int i = 0; i <= MOVE_TASKS_RUNNING_MAX; i++) {
        make_dead_letters(f, i, 1);
        expect(ask(f, START, i, i, 1),
               i < MOVE_TASKS_RUNNING_MAX ? "TaskHandle" : "-SQS UnsupportedOperation ");
    }
    exec_keep_expired_keys(f->box.exec, false);
    let_time_pass(f, 300);
    for (int i = 0; i < MOVE_TASKS_RUNNING_MAX; i++)
        expect(ask(f, "SQS ListMessageMoveTasks SourceArn " SQS_ARN_PREFIX "dead%d", i),
               "COMPLETED");
    fixture_free(f);
}

static void tokens_of_sqs_have_their_own_lifetime(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    f->box.limits.token_ttl_ms = 1000000;
    f->box.limits.commands.service_token_ttl_ms = 5000;
    f->box.limits.tokens_max = 10;
    exec_set_limits(f->box.exec, f->box.limits);
    make_dead_letters(f, 0, 0);
    for (int i = 0; i < 3; i++) {
        f->a.token = &BYTES_LITERAL("a");
        expect_success(ask(f, "SQS SendMessage jobs0 MessageBody m"));
        f->a.token = &BYTES_LITERAL("b");
        assert_string_equal(ask(f, "INCR n"), ":1\r\n");
        f->a.token = NULL;
        assert_int_equal(depth_of(f, "jobs0"), i < 2 ? 1 : 2);
        let_time_pass(f, 3000);
    }
    fixture_free(f);
}

/* The dead-letter queue is cold, so the receive is suspended before it finds the queue empty. */
static void a_receive_that_is_cancelled_while_it_is_suspended_does_not_wait(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    make_dead_letters(f, 0, 0);
    expect_success(ask(f, "SQS SendMessage jobs0 MessageBody dead"));
    expect(ask(f, "SQS ReceiveMessage jobs0 VisibilityTimeout 0"), "dead");
    box_restart(&f->box);
    box_turns(&f->box, 20);
    send(f, &f->b, "SQS ReceiveMessage jobs0 WaitTimeSeconds 20");
    for (int i = 0; i < 100 && f->b.request.wait.task == NULL; i++)
        box_turn(&f->box);
    assert_false(dispatch_cancel(f->box.exec, &f->b.request));
    box_turns(&f->box, 100);
    assert_int_equal(block_count_waiting(f->box.exec), 0);
    box_wait(&f->box, &f->b);
    expect_success(ask(f, "SQS SendMessage jobs0 MessageBody new"));
    assert_int_equal(depth_of(f, "jobs0"), 1);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deletion_and_a_purge_cause_a_pause_of_a_minute),
        cmocka_unit_test(deleted_queues_leave_no_key),
        cmocka_unit_test(a_task_keeps_its_rate_and_continues_after_a_restart),
        cmocka_unit_test(a_lost_step_is_repeated_without_doubling_a_message),
        cmocka_unit_test(at_most_a_hundred_tasks_run_and_all_of_them_advance),
        cmocka_unit_test(tokens_of_sqs_have_their_own_lifetime),
        cmocka_unit_test(a_receive_that_is_cancelled_while_it_is_suspended_does_not_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
