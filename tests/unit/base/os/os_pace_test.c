#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/os/pace.h"

static void work_that_was_not_preempted_needs_no_rest(void **state)
{
    (void)state;
    assert_int_equal(pace_rest_us((struct pace){100, 7}, (struct pace){5100, 7}), 0);
}

static void preempted_work_takes_a_twelfth_of_the_time(void **state)
{
    (void)state;
    assert_int_equal(5000 + pace_rest_us((struct pace){100, 7}, (struct pace){5100, 8}), 12 * 5000);
}

static void the_rest_after_long_work_is_limited(void **state)
{
    (void)state;
    assert_int_equal(pace_rest_us((struct pace){0, 0}, (struct pace){60000000, 9}),
                     PACE_REST_MAX_US);
}

static void the_processor_time_of_a_thread_grows_with_its_work(void **state)
{
    (void)state;
    struct pace begin = pace_now(), end = begin;
    for (int i = 0; i < 1000000 && end.cpu_us == begin.cpu_us; i++)
        end = pace_now();
    assert_true(end.cpu_us > begin.cpu_us && end.preemptions >= begin.preemptions);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(work_that_was_not_preempted_needs_no_rest),
        cmocka_unit_test(preempted_work_takes_a_twelfth_of_the_time),
        cmocka_unit_test(the_rest_after_long_work_is_limited),
        cmocka_unit_test(the_processor_time_of_a_thread_grows_with_its_work),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
