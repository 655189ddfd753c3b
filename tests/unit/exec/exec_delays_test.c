/* Tests for the delays that exec reports to the latency monitor. */
#include "exec_rival.h"

/* Each query of the clock takes 3 ms, so each measured piece of work takes 3 ms. */
static uint64_t measure_us(void)
{
    static uint64_t now_us;
    return now_us += 3000;
}

static void the_deletion_of_expired_keys_is_a_delay(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v PX 10");
    f->box.exec->measure_us = measure_us;
    assert_int_equal(counters_take_delays(f->box.exec).expiry_us, 0);
    f->box.now.boot_us += 2 * SECOND_US;
    f->box.now.wall_us += 2 * SECOND_US;
    uint64_t delay_us = 0;
    for (int i = 0; i < 3000 && delay_us == 0; i++) {
        box_turn(&f->box);
        delay_us = counters_take_delays(f->box.exec).expiry_us;
    }
    assert_int_equal(delay_us, 3000);
    assert_int_equal(counters_take_delays(f->box.exec).expiry_us, 0);
    fixture_free(f);
}

static void paging_out_is_a_delay_only_above_the_limit(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    f->box.exec->measure_us = measure_us;
    call(f, &f->a, "SET k v");
    assert_int_equal(counters_take_delays(f->box.exec).page_out_us, 0);
    f->box.limits.memory_max = 1;
    exec_set_limits(f->box.exec, f->box.limits);
    box_turns(&f->box, 2); /* The first turn only notices the lower limit. */
    assert_int_equal(counters_take_delays(f->box.exec).page_out_us, 3000);
    fixture_free(f);
}

static void the_wait_for_a_value_on_disk_is_a_delay(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    box_restart(&f->box);
    f->box.exec->measure_us = measure_us;
    f->box.holds_readers = true;
    send(f, &f->a, "GET k");
    box_turn(&f->box);
    assert_int_equal(counters_take_delays(f->box.exec).load_us, 0);
    f->box.holds_readers = false;
    box_wait(&f->box, &f->a);
    assert_true(counters_take_delays(f->box.exec).load_us >= 3000);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_deletion_of_expired_keys_is_a_delay),
        cmocka_unit_test(paging_out_is_a_delay_only_above_the_limit),
        cmocka_unit_test(the_wait_for_a_value_on_disk_is_a_delay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
