/* Tests for raft/rpc/: the table of requests between nodes, and the queue of batches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raft/rpc/batch_queue.h"
#include "rpc_box.h"

struct fixture {
    struct rpc_box wire;
    struct buf events; /* what the handler has received */
    enum rpc_outcome outcome;
};

static enum rpc_outcome echo(void *ctx, const struct rpc_message *request, struct buf *answer)
{
    const struct fixture *f = ctx;
    buf_append(answer, request->payload);
    return f->outcome;
}

static void record_answer(void *ctx, const struct rpc_message *answer)
{
    struct fixture *f = ctx;
    buf_append(&f->events, answer->payload);
}

static void record_link(void *ctx, uint64_t node, bool is_up)
{
    struct fixture *f = ctx;
    buf_printf(&f->events, "%c%d", is_up ? '+' : '-', (int)node);
}

static const struct rpc_handler HANDLER = {"Test", echo, record_answer, record_link};

static int begin(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));
    rpc_box_init(&f->wire);
    *state = f;
    return 0;
}

static int end(void **state)
{
    struct fixture *f = *state;
    rpc_box_fini(&f->wire);
    buf_free(&f->events);
    test_free(f);
    return 0;
}

static void assert_text(const struct buf *buf, const char *text)
{
    assert_true(bytes_equal(buf_bytes(buf), bytes_of_string(text)));
}

static void each_request_is_answered_exactly_once(void **state)
{
    struct fixture *f = *state;
    struct rpc_message request = {.node = 2, .kind = RPC_KILL, .payload = BYTES_LITERAL("a")};
    rpc_register(f->wire.rpc, RPC_KILL, &HANDLER, f);
    for (f->outcome = RPC_ANSWERED; f->outcome <= RPC_DEFERRED; f->outcome++)
        assert_int_equal(rpc_receive_request(f->wire.rpc, &request, 0), f->outcome);
    assert_int_equal(f->wire.answer_count, 2);
    assert_text(&f->wire.answer, "a");
    rpc_answer(f->wire.rpc, &request, BYTES_LITERAL("late"));
    assert_int_equal(f->wire.answer_count, 3);
    assert_text(&f->wire.answer, "late");
}

static void unknown_kinds_get_an_empty_answer_and_reach_no_handler(void **state)
{
    struct fixture *f = *state;
    rpc_register(f->wire.rpc, RPC_KILL, &HANDLER, f);
    for (int kind = 0; kind <= UINT8_MAX; kind++) {
        struct rpc_message message = {.kind = (uint8_t)kind, .payload = BYTES_LITERAL("a")};
        (void)rpc_receive_request(f->wire.rpc, &message, 0);
        assert_int_equal(f->wire.answer_count, kind + 1);
        assert_text(&f->wire.answer, kind == RPC_KILL ? "a" : "");
        rpc_receive_answer(f->wire.rpc, &message);
    }
    assert_text(&f->events, "a");
}

static void handlers_see_earlier_links_and_alternating_changes(void **state)
{
    struct fixture *f = *state;
    struct rpc *rpc = f->wire.rpc;
    rpc_receive_link(rpc, 1, true);
    rpc_register(rpc, RPC_KILL, &HANDLER, f);
    rpc_receive_link(rpc, 2, false);
    rpc_receive_link(rpc, 2, true);
    rpc_receive_link(rpc, 2, true);
    rpc_receive_link(rpc, 1, false);
    assert_text(&f->events, "+1+2-2+2-1");
    assert_int_equal(rpc_node_count(rpc), 1);
    assert_int_equal(rpc_node_at(rpc, 0), 2);
    assert_true(rpc_is_linked(rpc, 2) && !rpc_is_linked(rpc, 1));
}

static void a_node_without_a_table_has_no_links(void **state)
{
    rpc_register(NULL, RPC_KILL, &HANDLER, *state);
    assert_false(rpc_send(NULL, 1, RPC_KILL, BYTES_LITERAL("a")));
    assert_false(rpc_is_linked(NULL, 1));
    assert_int_equal(rpc_node_count(NULL), 0);
}

/* Appends the text and tries to send. Returns whether a batch was sent. */
static bool append_and_send(struct fixture *f, struct batch_queue *queue, const char *text)
{
    buf_clear(&f->wire.sent[1]);
    buf_append_string(batch_queue_open(queue), text);
    return batch_queue_send(queue, f->wire.rpc, 1, RPC_PUBSUB);
}

static void the_open_batch_grows_while_the_window_or_the_link_is_full(void **state)
{
    struct fixture *f = *state;
    struct batch_queue queue;
    batch_queue_init(&queue, (struct batch_window){.count_max = 2, .size_max = 4});
    assert_false(append_and_send(f, &queue, ""));
    assert_true(append_and_send(f, &queue, "a") && append_and_send(f, &queue, "b"));
    assert_false(append_and_send(f, &queue, "c")); /* the limit of batches */
    assert_true(batch_queue_confirm(&queue, 1) && batch_queue_confirm(&queue, 1));
    assert_false(batch_queue_confirm(&queue, 1) || batch_queue_is_idle(&queue));
    f->wire.is_full = true;
    assert_false(append_and_send(f, &queue, "d"));
    f->wire.is_full = false;
    assert_true(append_and_send(f, &queue, "ef"));
    assert_text(&f->wire.sent[1], "cdef");
    assert_false(append_and_send(f, &queue, "g")); /* the limit of bytes */
    assert_true(batch_queue_confirm(&queue, 4) && append_and_send(f, &queue, ""));
    assert_true(batch_queue_confirm(&queue, 1) && batch_queue_is_idle(&queue));
    batch_queue_fini(&queue);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_request_is_answered_exactly_once),
        TEST(unknown_kinds_get_an_empty_answer_and_reach_no_handler),
        TEST(handlers_see_earlier_links_and_alternating_changes),
        TEST(a_node_without_a_table_has_no_links),
        TEST(the_open_batch_grows_while_the_window_or_the_link_is_full),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
