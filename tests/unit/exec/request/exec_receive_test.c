/* Long polls of SQS, with a clock that advances by 1 ms in each turn. */
#include "exec_rival.h"

static void send_receive(struct fixture *f, struct box_client *client)
{
    send(f, client, "SQS ReceiveMessage q WaitTimeSeconds 20 VisibilityTimeout 1");
    assert_true(block_is_waiting(&client->request));
}

static bool has_timer(const struct box_client *client)
{
    return client->request.wait.block.deadline_us < client->request.wait.block.timeout_us;
}

/* Asserts that the client gets the message after about a second, and does not run before. */
static void expect_message_after_a_second(struct fixture *f, struct box_client *client)
{
    uint64_t deadline_us = block_next_deadline_us(f->box.exec);
    assert_in_range(deadline_us - f->box.now.boot_us, 980000, 1001000);
    while (f->box.now.boot_us < deadline_us) {
        assert_true(!client->is_done && block_next_deadline_us(f->box.exec) == deadline_us);
        box_turn(&f->box);
    }
    assert_non_null(strstr(box_reply(client), "hello"));
}

static void only_the_first_waiting_receive_runs_when_a_delay_or_timeout_ends(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SQS CreateQueue q");
    call(f, &f->a, "SQS SendMessage q MessageBody hello DelaySeconds 1");
    send_receive(f, &f->a);
    send_receive(f, &f->b);
    send_receive(f, &f->c);
    assert_true(has_timer(&f->a) && !has_timer(&f->b) && !has_timer(&f->c));
    expect_message_after_a_second(f, &f->a);
    box_turn(&f->box);
    assert_true(has_timer(&f->b) && !has_timer(&f->c));
    assert_true(dispatch_cancel(f->box.exec, &f->b.request));
    f->b.is_done = true;
    box_turn(&f->box);
    expect_message_after_a_second(f, &f->c);
    fixture_free(f);
}

static void a_receive_on_an_empty_queue_runs_only_at_its_timeout(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SQS CreateQueue q Attributes ReceiveMessageWaitTimeSeconds 1");
    uint64_t last_index = shard_last_index(shard_of(f, 0));
    send(f, &f->a, "SQS ReceiveMessage q");
    assert_int_equal(block_next_deadline_us(f->box.exec), f->box.now.boot_us + 1000000);
    box_turns(&f->box, 1000);
    assert_string_equal(box_reply(&f->a), "*0\r\n");
    assert_int_equal(shard_last_index(shard_of(f, 0)), last_index);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_first_waiting_receive_runs_when_a_delay_or_timeout_ends),
        cmocka_unit_test(a_receive_on_an_empty_queue_runs_only_at_its_timeout),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
