/* Node 1 is the client, and node 2 the server. A request is the size of its answer, as le32. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec/fields.h"
#include "raft/rpc/sessions.h"
#include "rpc_box.h"

static struct pair {
    struct rpc_box client, server;
    struct rpc_sessions *asking, *serving;
    bool is_slow;
    int open_count; /* of the states of the server */
} pair;

static bool serve(void *ctx, void **state, struct bytes request, struct buf *answer)
{
    struct fields fields = fields_of(request);
    pair.open_count += *state == NULL;
    *state = ctx;
    for (uint32_t left = read_u32(&fields); left > 0 && !pair.is_slow; left--)
        put_u8(answer, (uint8_t)(left % 251));
    return !pair.is_slow;
}

static void close_state(void *ctx, void *state)
{
    assert_ptr_equal(ctx, state);
    pair.open_count--;
}

static int open_pair(void **state)
{
    (void)state;
    static const struct rpc_service service = {"Test", serve, close_state};
    pair = (struct pair){0};
    rpc_box_init(&pair.client);
    rpc_box_init(&pair.server);
    rpc_receive_link(pair.client.rpc, 2, true);
    rpc_receive_link(pair.server.rpc, 1, true);
    pair.asking = rpc_sessions_new(pair.client.rpc, RPC_VIEW, &service, &pair);
    pair.serving = rpc_sessions_new(pair.server.rpc, RPC_VIEW, &service, &pair);
    return 0;
}

static int close_pair(void **state)
{
    (void)state;
    rpc_sessions_free(pair.asking);
    rpc_sessions_free(pair.serving);
    rpc_box_fini(&pair.client);
    rpc_box_fini(&pair.server);
    return pair.open_count;
}

static enum rpc_outcome receive(struct bytes request)
{
    return rpc_receive_request(
        pair.server.rpc, &(struct rpc_message){.node = 1, .kind = RPC_VIEW, .payload = request}, 0);
}

/* Returns the number of requests. */
static int exchange(void)
{
    int count = 0;
    do {
        if (pair.client.sent[2].size > 0) {
            assert_int_not_equal(receive(buf_bytes(&pair.client.sent[2])), RPC_MALFORMED);
            buf_clear(&pair.client.sent[2]);
            count++;
        }
        rpc_sessions_serve(pair.serving);
        rpc_receive_answer(pair.client.rpc,
                           &(struct rpc_message){.node = 2,
                                                 .kind = RPC_VIEW,
                                                 .payload = buf_bytes(&pair.server.answer)});
        buf_clear(&pair.server.answer);
    } while (pair.client.sent[2].size > 0);
    return count;
}

static void ask(struct rpc_session *session, uint32_t size)
{
    struct buf request = {0};
    put_u32(&request, size);
    rpc_session_send(session, buf_bytes(&request));
    buf_free(&request);
}

static void an_answer_of_any_size_arrives_in_parts(void **state)
{
    (void)state;
    const struct {
        uint32_t size;
        int parts;
    } cases[] = {{0, 1}, {RPC_SESSION_PART_SIZE, 1}, {2 * RPC_SESSION_PART_SIZE + 1, 3}, {1, 1}};
    struct rpc_session *session = rpc_session_new(pair.asking, 2);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        ask(session, cases[i].size);
        assert_int_equal(exchange(), cases[i].parts);
        struct buf answer = rpc_session_take_answer(session);
        assert_int_equal(answer.size, cases[i].size);
        for (size_t at = 0; at < answer.size; at++)
            assert_int_equal(answer.data[at], (answer.size - at) % 251);
        buf_free(&answer);
    }
    assert_int_equal(pair.open_count, 1);
    rpc_session_free(session);
    exchange();
    assert_int_equal(pair.open_count, 0);
}

static void a_waiting_request_ends_with_its_session_or_its_link(void **state)
{
    (void)state;
    struct rpc_session *freed = rpc_session_new(pair.asking, 2);
    struct rpc_session *cut = rpc_session_new(pair.asking, 2);
    pair.is_slow = true;
    ask(freed, 1);
    exchange();
    ask(cut, 1);
    exchange();
    rpc_session_free(freed);
    exchange();
    assert_int_equal(pair.server.answer_count, 2);
    assert_int_equal(pair.open_count, 1);
    assert_int_equal(rpc_session_state(cut), RPC_SESSION_WAITING);
    rpc_receive_link(pair.client.rpc, 2, false);
    rpc_receive_link(pair.server.rpc, 1, false);
    assert_int_equal(pair.open_count, 0);
    assert_int_equal(rpc_session_state(cut), RPC_SESSION_FAILED);
    rpc_session_free(cut);
}

static void requests_out_of_order_are_malformed(void **state)
{
    (void)state;
    assert_int_equal(receive(BYTES_LITERAL("short")), RPC_MALFORMED);
    assert_int_equal(receive(BYTES_LITERAL("12345678\3")), RPC_MALFORMED);
    assert_int_equal(receive(BYTES_LITERAL("12345678\1")), RPC_ANSWERED);
    assert_true(bytes_equal(buf_bytes(&pair.server.answer), BYTES_LITERAL("12345678\2")));
    assert_int_equal(receive(BYTES_LITERAL("12345678\0")), RPC_DEFERRED);
    assert_int_equal(receive(BYTES_LITERAL("12345678\0")), RPC_MALFORMED);
    rpc_sessions_serve(pair.serving);
    assert_int_equal(receive(BYTES_LITERAL("12345678\1")), RPC_MALFORMED);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_pair, close_pair)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_answer_of_any_size_arrives_in_parts),
        TEST(a_waiting_request_ends_with_its_session_or_its_link),
        TEST(requests_out_of_order_are_malformed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
