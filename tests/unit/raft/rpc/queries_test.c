#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/assert.h"
#include "raft/rpc/queries.h"
#include "rpc_box.h"

static struct query_kind deferred_kind(query_serve_fn *serve)
{
    return (struct query_kind){
        .kind = RPC_OBSERVE, .name = "Test", .serve = serve, .is_deferred = true};
}

static bool echo_question(void *context, struct bytes question, struct buf *out)
{
    (void)context;
    buf_append(out, question);
    return question.data[0] != '!';
}

static enum rpc_outcome receive(struct rpc_box *box, struct bytes payload)
{
    return rpc_receive_request(
        box->rpc, &(struct rpc_message){.node = 2, .kind = RPC_OBSERVE, .payload = payload}, 0);
}

static void each_received_query_gets_one_answer(void **state)
{
    (void)state;
    struct rpc_box box;
    struct queries queries;
    rpc_box_init(&box);
    queries_init(&queries, box.rpc, deferred_kind(echo_question), NULL);
    assert_int_equal(receive(&box, BYTES_LITERAL("short")), RPC_MALFORMED);
    assert_int_equal(receive(&box, BYTES_LITERAL("12345678!")), RPC_DEFERRED);
    queries_serve(&queries);
    assert_true(bytes_equal(buf_bytes(&box.answer), BYTES_LITERAL("12345678")));
    for (int i = 0; i < QUERIES_RECEIVED_MAX; i++)
        assert_int_equal(receive(&box, BYTES_LITERAL("12345678?")), RPC_DEFERRED);
    assert_int_equal(receive(&box, BYTES_LITERAL("87654321?")), RPC_ANSWERED);
    assert_true(bytes_equal(buf_bytes(&box.answer), BYTES_LITERAL("87654321")));
    queries_serve(&queries);
    assert_true(bytes_equal(buf_bytes(&box.answer), BYTES_LITERAL("12345678?")));
    assert_int_equal(box.answer_count, QUERIES_RECEIVED_MAX + 3);
    assert_int_equal(receive(&box, BYTES_LITERAL("12345678?")), RPC_DEFERRED);
    queries_fini(&queries);
    rpc_box_fini(&box);
}

static bool answer_with_a_mebibyte(void *context, struct bytes question, struct buf *out)
{
    (void)question;
    ++*(int *)context;
    memset(buf_extend(out, 1 << 20), 'x', 1 << 20);
    return true;
}

static void the_results_of_one_turn_have_a_limited_size(void **state)
{
    (void)state;
    enum { FITTING = QUERIES_RESULTS_SIZE_MAX >> 20 };
    struct rpc_box box;
    struct queries queries;
    int served;
    rpc_box_init(&box);
    queries_init(&queries, box.rpc, deferred_kind(answer_with_a_mebibyte), &served);
    for (int count = FITTING + 1; count >= FITTING - 1; count--) {
        served = 0;
        box.answer_count = 0;
        for (int i = 0; i < count; i++)
            assert_int_equal(receive(&box, BYTES_LITERAL("12345678?")), RPC_DEFERRED);
        queries_serve(&queries);
        assert_int_equal(box.answer_count, count);
        assert_int_equal(served, count > FITTING ? FITTING : count);
        assert_int_equal(box.answer.size, count > FITTING ? 8 : 8 + (1 << 20));
    }
    queries_fini(&queries);
    rpc_box_fini(&box);
}

static void no_query_waits_without_a_link_or_for_a_full_one(void **state)
{
    (void)state;
    struct rpc_box box;
    struct queries queries;
    struct bytes answer;
    rpc_box_init(&box);
    queries_init(&queries, box.rpc, deferred_kind(echo_question), NULL);
    rpc_receive_link(box.rpc, 3, true);
    struct query *query = query_new(&queries);
    query_send(query, 1, BYTES_LITERAL("?"));
    box.is_full = true;
    query_send(query, 3, BYTES_LITERAL("?"));
    assert_true(query_is_complete(query));
    assert_int_equal(query_answer(query, 0, &answer), QUERY_NOT_SENT);
    assert_int_equal(query_answer(query, 1, &answer), QUERY_NO_LINK);
    assert_int_equal(query_answer(query, 3, &answer), QUERY_BUSY);
    assert_int_equal(box.sent[1].size, 0);
    query_free(query);
    queries_fini(&queries);
    rpc_box_fini(&box);
}

static void a_question_that_is_not_deferred_is_served_when_it_arrives(void **state)
{
    (void)state;
    struct rpc_box box;
    struct queries queries;
    rpc_box_init(&box);
    queries_init(&queries, box.rpc, (struct query_kind){RPC_OBSERVE, "Test", echo_question, false},
                 NULL);
    assert_int_equal(receive(&box, BYTES_LITERAL("12345678?")), RPC_ANSWERED);
    assert_true(bytes_equal(buf_bytes(&box.answer), BYTES_LITERAL("12345678?")));
    assert_int_equal(receive(&box, BYTES_LITERAL("12345678!")), RPC_MALFORMED);
    queries_fini(&queries);
    rpc_box_fini(&box);
}

/* The node answers the request that it has received with the same bytes. */
static void echo_from_node(struct rpc_box *box, uint64_t node)
{
    rpc_receive_answer(box->rpc, &(struct rpc_message){.node = node,
                                                       .kind = RPC_OBSERVE,
                                                       .payload = buf_bytes(&box->sent[node])});
    buf_clear(&box->sent[node]);
}

static void a_query_is_complete_when_each_node_has_answered_or_lost_its_link(void **state)
{
    (void)state;
    struct rpc_box box;
    struct queries queries;
    struct bytes answer;
    rpc_box_init(&box);
    queries_init(&queries, box.rpc, deferred_kind(echo_question), NULL);
    struct query *query = query_new(&queries), *other = query_new(&queries);
    for (uint64_t node = 2; node <= 3; node++) {
        rpc_receive_link(box.rpc, node, true);
        query_send(query, node, BYTES_LITERAL("?"));
    }
    echo_from_node(&box, 2);
    query_send(other, 2, BYTES_LITERAL("other"));
    assert_false(query_is_complete(query));
    rpc_receive_link(box.rpc, 3, false);
    assert_true(query_is_complete(query));
    assert_int_equal(query_answer(query, 3, &answer), QUERY_NO_LINK);
    assert_int_equal(query_answer(query, 2, &answer), QUERY_ANSWERED);
    assert_true(bytes_equal(answer, BYTES_LITERAL("?")));
    assert_false(query_is_complete(other));
    query_free(other);
    echo_from_node(&box, 2); /* a late answer */
    query_free(query);
    queries_fini(&queries);
    rpc_box_fini(&box);
}

static void only_a_limited_number_of_open_queries_is_sent(void **state)
{
    (void)state;
    struct rpc_box box;
    struct queries queries;
    struct query *open[QUERIES_OPEN_MAX + 1];
    rpc_box_init(&box);
    queries_init(&queries, box.rpc, deferred_kind(echo_question), NULL);
    rpc_receive_link(box.rpc, 2, true);
    for (size_t i = 0; i < COUNT_OF(open); i++) {
        open[i] = query_new(&queries);
        query_send(open[i], 2, BYTES_LITERAL("?"));
        assert_int_equal(box.sent[2].size > 0, i < QUERIES_OPEN_MAX);
        buf_clear(&box.sent[2]);
    }
    for (size_t i = 0; i < COUNT_OF(open); i++)
        query_free(open[i]);
    queries_fini(&queries);
    rpc_box_fini(&box);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_received_query_gets_one_answer),
        cmocka_unit_test(the_results_of_one_turn_have_a_limited_size),
        cmocka_unit_test(no_query_waits_without_a_link_or_for_a_full_one),
        cmocka_unit_test(a_question_that_is_not_deferred_is_served_when_it_arrives),
        cmocka_unit_test(a_query_is_complete_when_each_node_has_answered_or_lost_its_link),
        cmocka_unit_test(only_a_limited_number_of_open_queries_is_sent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
