/* The messages that a node sends to itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "exec/txn/wire.h"

static bool note_message(void *ctx, uint64_t node, const struct txn_message *message)
{
    assert_true(node == TXN_THIS_NODE);
    buf_printf(ctx, "%zu ", message->payload.size);
    return true;
}

static void send_bytes(struct txn_wire *wire, size_t size)
{
    static const uint8_t payload[5000];
    const struct txn_message message = {.kind = TXN_STEP, .payload = bytes_of(payload, size)};
    assert_true(txn_wire_send(wire, TXN_THIS_NODE, &message));
}

static void a_turn_delivers_its_share_of_bytes_in_order_and_at_least_one_message(void **state)
{
    (void)state;
    uint64_t causal_us = 0;
    struct buf log = {0};
    struct txn_wire *wire = txn_wire_new(&causal_us);
    txn_wire_set_participants(wire, (struct txn_receiver){.on_message = note_message, .ctx = &log});
    const size_t sizes[] = {1000, 1001, 1002, 5000, 1};
    for (size_t i = 0; i < COUNT_OF(sizes); i++)
        send_bytes(wire, sizes[i]);
    for (size_t turn = 0; txn_wire_has_input(wire); turn++) {
        txn_wire_begin_turn(wire, 2500);
        txn_wire_deliver(wire);
        if (turn == 0)
            send_bytes(wire, 2);
        txn_wire_deliver(wire);
        buf_append_string(&log, "| ");
    }
    buf_append_u8(&log, 0);
    assert_string_equal((const char *)log.data, "1000 1001 | 1002 | 5000 | 1 2 | ");
    txn_wire_free(wire);
    buf_free(&log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_turn_delivers_its_share_of_bytes_in_order_and_at_least_one_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
