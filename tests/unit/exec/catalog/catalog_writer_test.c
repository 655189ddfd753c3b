/* The states of catalog writes, and the status that the nodes exchange. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "exec/catalog/confirmation.h"
#include "exec/catalog/writer.h"
#include "router/forward/origin.h"
#include "rpc_box.h"

#define NOTHING bytes_of(NULL, 0)

/* ---- the writer ---- */

static struct catalog_write *submit(struct catalog_writer *writer, const char *text)
{
    return catalog_writer_submit(writer, CATALOG_CHANGE_LOAD_SCRIPT, bytes_of_string(text),
                                 bytes_of_string(text), NULL);
}

static void expect_unsent(struct catalog_writer *writer, const char *text)
{
    const struct catalog_write *write = catalog_writer_take_unsent(writer);
    assert_int_equal(write->state, CATALOG_WRITE_SENT);
    assert_true(bytes_equal(buf_bytes(&write->argument), bytes_of_string(text)));
}

static void answer(struct catalog_writer *writer, const char *reply, enum origin_result result,
                   uint64_t index)
{
    struct origin_answer given = {.result = result,
                                  .reply = bytes_of_string(reply),
                                  .has_failed = reply[0] == '-',
                                  .index = index};
    catalog_writer_handle_answer(writer, &given);
}

static void writes_are_sent_in_order_and_end_when_they_are_applied(void **state)
{
    (void)state;
    struct catalog_writer *writer = catalog_writer_new();
    struct catalog_write *a = submit(writer, "a");
    catalog_write_release(submit(writer, "b"));
    expect_unsent(writer, "a");
    expect_unsent(writer, "b");
    assert_false(catalog_writer_has_unsent(writer));
    answer(writer, "+OK\r\n", ORIGIN_ANSWERED, 101);
    answer(writer, "+OK\r\n", ORIGIN_ANSWERED, 102);
    catalog_writer_update(writer, 100);
    assert_int_equal(a->state, CATALOG_WRITE_WRITTEN);
    assert_ptr_equal(catalog_writer_find(writer, BYTES_LITERAL("a"), 0), a);
    assert_null(catalog_writer_find(writer, BYTES_LITERAL("a"), a->number));
    catalog_writer_update(writer, 101);
    assert_int_equal(a->state, CATALOG_WRITE_APPLIED);
    assert_null(catalog_writer_find(writer, BYTES_LITERAL("a"), 0));
    assert_int_equal(catalog_writer_ended_number(writer), 1);
    catalog_writer_update(writer, 102);
    assert_int_equal(catalog_writer_ended_number(writer), 2);
    catalog_write_release(a);
    catalog_writer_free(writer);
}

static void expect_error(struct catalog_write *write, const char *beginning)
{
    assert_int_equal(write->state, CATALOG_WRITE_FAILED);
    assert_memory_equal(write->error.data, beginning, strlen(beginning));
    catalog_write_release(write);
}

/* L8 */
static void a_failed_write_reports_whether_it_may_take_effect(void **state)
{
    (void)state;
    struct catalog_writer *writer = catalog_writer_new();
    struct catalog_write *a = submit(writer, "a"), *b = submit(writer, "b"),
                         *c = submit(writer, "c");
    expect_unsent(writer, "a");
    expect_unsent(writer, "b");
    expect_unsent(writer, "c");
    struct catalog_write *d = submit(writer, "d");
    catalog_writer_cancel(writer, d, "CLUSTERDOWN");
    answer(writer, "-MISCONF full\r\n", ORIGIN_ANSWERED, 0);
    answer(writer, "", ORIGIN_NOT_EXECUTED, 0);
    answer(writer, "", ORIGIN_UNKNOWN, 0);
    assert_string_equal((const char *)a->error.data, "MISCONF full");
    expect_error(a, "MISCONF");
    expect_error(b, "CLUSTERDOWN ");
    expect_error(c, "INDETERMINATE ");
    expect_error(d, "CLUSTERDOWN");
    assert_false(catalog_writer_has_unsent(writer)); /* The cancelled write is never sent. */
    catalog_writer_free(writer);
}

static int count_accepted(struct catalog_writer *writer, enum catalog_change change, size_t size)
{
    struct buf text = {0};
    struct catalog_write *write;
    int count = 0;
    memset(buf_extend(&text, size), 'x', size);
    for (; (write = catalog_writer_submit(writer, change, NOTHING, buf_bytes(&text), NULL)) != NULL;
         count++)
        catalog_write_release(write);
    buf_free(&text);
    return count;
}

static void the_pending_writes_have_limits_which_are_lower_for_eval(void **state)
{
    (void)state;
    struct catalog_writer *large = catalog_writer_new(), *small = catalog_writer_new();
    assert_int_equal(count_accepted(large, CATALOG_CHANGE_EVAL_SCRIPT, 1 << 20), 8);
    assert_int_equal(count_accepted(large, CATALOG_CHANGE_LOAD_SCRIPT, 1 << 20), 64 - 8);
    assert_int_equal(count_accepted(small, CATALOG_CHANGE_EVAL_SCRIPT, 1), CATALOG_EVAL_WRITES_MAX);
    assert_int_equal(count_accepted(small, CATALOG_CHANGE_LOAD_SCRIPT, 1),
                     CATALOG_WRITES_MAX - CATALOG_EVAL_WRITES_MAX);
    catalog_writer_free(large);
    catalog_writer_free(small);
}

/* ---- the confirmation ---- */

enum { NODES = 3 };

struct node {
    struct rpc_box box;
    struct catalog_confirmation *confirmation;
    struct catalog_status status;
};

/* Node 0 is linked to the others. */
static void open_nodes(struct node *nodes)
{
    for (uint64_t id = 0; id < NODES; id++) {
        nodes[id] = (struct node){.confirmation = catalog_confirmation_new()};
        rpc_box_init(&nodes[id].box);
        catalog_confirmation_connect(nodes[id].confirmation, nodes[id].box.rpc);
    }
    for (uint64_t id = 1; id < NODES; id++) {
        rpc_receive_link(nodes[0].box.rpc, id, true);
        rpc_receive_link(nodes[id].box.rpc, 0, true);
    }
}

static void close_nodes(struct node *nodes)
{
    for (int id = 0; id < NODES; id++) {
        rpc_box_fini(&nodes[id].box);
        catalog_confirmation_free(nodes[id].confirmation);
    }
}

static void deliver(struct node *to, uint64_t from, struct bytes status)
{
    struct rpc_message message = {.node = from, .kind = RPC_CATALOG, .payload = status};
    rpc_receive_request(to->box.rpc, &message, 0);
}

/* Returns whether the node has sent anything. */
static bool send_status(struct node *nodes, uint64_t from)
{
    bool has_sent = false;
    catalog_confirmation_send(nodes[from].confirmation, nodes[from].status);
    for (int to = 0; to < NODES; to++) {
        struct buf *sent = &nodes[from].box.sent[to];
        if (sent->size > 0)
            deliver(&nodes[to], from, buf_bytes(sent));
        has_sent |= sent->size > 0;
        buf_clear(sent);
    }
    return has_sent;
}

/* Exchanges messages until no node sends any. */
static void settle(struct node *nodes)
{
    for (bool has_sent = true; has_sent;) {
        has_sent = false;
        for (uint64_t from = 0; from < NODES; from++)
            has_sent |= send_status(nodes, from);
    }
}

static void a_late_node_is_skipped_until_it_has_caught_up(void **state)
{
    (void)state;
    struct node nodes[NODES];
    open_nodes(nodes);
    struct catalog_confirmation *own = nodes[0].confirmation;
    nodes[1].status.applied_index = 5;
    settle(nodes);
    assert_false(catalog_confirmation_is_applied(own, 5, false));
    assert_false(catalog_confirmation_is_applied(own, 5, true));
    catalog_confirmation_mark_late_nodes(own, 5, 0); /* node 2 */
    assert_true(catalog_confirmation_is_applied(own, 5, true));
    assert_false(catalog_confirmation_is_applied(own, 6, true)); /* node 1 is not late */
    assert_false(catalog_confirmation_is_applied(own, 5, false));
    nodes[1].status.applied_index = 6;
    nodes[2].status.applied_index = 5;
    settle(nodes);
    assert_false(catalog_confirmation_is_applied(own, 6, true));
    rpc_receive_link(nodes[0].box.rpc, 2, false);
    assert_true(catalog_confirmation_is_applied(own, 6, false));
    close_nodes(nodes);
}

static void a_round_is_answered_after_the_earlier_writes_but_not_the_later_ones(void **state)
{
    (void)state;
    struct node nodes[NODES];
    uint64_t index;
    open_nodes(nodes);
    struct catalog_confirmation *own = nodes[0].confirmation;
    nodes[1].status = (struct catalog_status){.last_write = 2, .ended_write = 1};
    uint64_t first = catalog_confirmation_begin_round(own);
    settle(nodes);
    assert_false(catalog_confirmation_is_answered(own, first, &index));
    nodes[1].status.last_write = 3;
    uint64_t second = catalog_confirmation_begin_round(own);
    settle(nodes);
    nodes[1].status =
        (struct catalog_status){.applied_index = 7, .last_write = 3, .ended_write = 2};
    settle(nodes);
    assert_true(catalog_confirmation_is_answered(own, first, &index));
    assert_int_equal(index, 7);
    assert_false(catalog_confirmation_is_answered(own, second, &index));
    catalog_confirmation_mark_late_nodes(own, 0, second);
    assert_true(catalog_confirmation_is_answered(own, second, &index));
    close_nodes(nodes);
}

/* L11 */
static void a_status_is_sent_again_after_a_full_link_and_ignored_if_it_is_malformed(void **state)
{
    (void)state;
    struct node nodes[NODES];
    uint8_t ones[25];
    memset(ones, 1, sizeof(ones));
    open_nodes(nodes);
    nodes[1].status.applied_index = nodes[2].status.applied_index = 5;
    nodes[1].box.is_full = true;
    settle(nodes);
    deliver(&nodes[0], 1, bytes_of(ones, 23));
    deliver(&nodes[0], 1, bytes_of(ones, 25));
    assert_false(catalog_confirmation_is_applied(nodes[0].confirmation, 5, false));
    nodes[1].box.is_full = false;
    settle(nodes);
    assert_true(catalog_confirmation_is_applied(nodes[0].confirmation, 5, false));
    close_nodes(nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(writes_are_sent_in_order_and_end_when_they_are_applied),
        cmocka_unit_test(a_failed_write_reports_whether_it_may_take_effect),
        cmocka_unit_test(the_pending_writes_have_limits_which_are_lower_for_eval),
        cmocka_unit_test(a_late_node_is_skipped_until_it_has_caught_up),
        cmocka_unit_test(a_round_is_answered_after_the_earlier_writes_but_not_the_later_ones),
        cmocka_unit_test(a_status_is_sent_again_after_a_full_link_and_ignored_if_it_is_malformed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
