/* Tests which thread writes to the log. A single node that need not wait for a sync writes during
 * its turn, so its replies do not depend on the log thread. Whole nodes run on a simulated disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "steps/box.h"

enum {
    SETTLE_TICKS = 1000,
    HELD_TICKS = 50,
    NEVER_MS = 1000000000,
};

static void settle(struct box *box)
{
    for (int i = 0; i < SETTLE_TICKS && !(box_serves(box) && writer_is_idle(&box->writer)); i++)
        box_tick(box);
    assert_true(box_serves(box) && writer_is_idle(&box->writer));
}

/* Returns in how many turns a write was answered at once while the log thread was stopped. */
static int count_answered_turns(enum config_appendfsync appendfsync)
{
    struct box *box = mem_zero(sizeof(*box));
    box_init(box, 1);
    struct machine *machine = &box->machines[0];
    machine->config.appendfsync = (int)appendfsync;
    /* No flush may happen, because its flushed index would have to be synced. */
    machine->config.flush_age_ms = NEVER_MS;
    settle(box);
    struct session *client = server_client_new(machine->node->server);
    struct buf replies = {0};
    int answered = 0;
    machine->holds_wal = true;
    for (int i = 0; i < HELD_TICKS; i++) {
        assert_true(server_client_add_input(client, BYTES_LITERAL("INCR number\r\n")));
        box_tick(box);
        answered += server_client_read_output(client, &replies) > 0;
    }
    machine->holds_wal = false;
    settle(box);
    assert_string_equal(box->broken, "");
    buf_free(&replies);
    server_client_free(client);
    box_fini(box);
    mem_free(box);
    return answered;
}

static void without_syncs_a_node_alone_answers_a_write_in_the_turn_that_receives_it(void **state)
{
    (void)state;
    assert_int_equal(count_answered_turns(CONFIG_FSYNC_NO), HELD_TICKS);
}

static void what_must_be_synced_is_not_answered_without_the_logs_thread(void **state)
{
    (void)state;
    assert_int_equal(count_answered_turns(CONFIG_FSYNC_ALWAYS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_syncs_a_node_alone_answers_a_write_in_the_turn_that_receives_it),
        cmocka_unit_test(what_must_be_synced_is_not_answered_without_the_logs_thread),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
