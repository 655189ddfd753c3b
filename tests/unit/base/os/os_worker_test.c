#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/os/clock.h"
#include "base/os/worker.h"

struct note_job {
    struct job job;
    int number;
    int ran;
    char thread_name[16];
};

static void note_run(struct job *job)
{
    struct note_job *note = CONTAINER_OF(job, struct note_job, job);
    note->ran++;
    (void)pthread_getname_np(pthread_self(), note->thread_name, sizeof(note->thread_name));
}

static struct note_job note_job(int number)
{
    return (struct note_job){.job = {.run = note_run}, .number = number};
}

static void wait_for(int fd)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    assert_int_equal(poll(&poll_fd, 1, 10000), 1);
    uint64_t count = 0;
    assert_int_equal(read(fd, &count, sizeof(count)), sizeof(count));
    assert_true(count > 0);
}

static void record_completion(struct job *job)
{
    int *order = job->owner;
    *order = *order * 10 + CONTAINER_OF(job, struct note_job, job)->number;
}

static void complete_jobs_calls_done_for_each_job_that_has_run(void **state)
{
    (void)state;
    struct worker *worker = worker_new_manual(3);
    struct note_job jobs[3];
    int order = 0;
    for (int i = 0; i < 3; i++) {
        jobs[i] = note_job(i + 1);
        jobs[i].job.done = record_completion;
        jobs[i].job.owner = &order;
        assert_true(worker_submit(worker, &jobs[i].job));
    }
    assert_int_equal(worker_complete_jobs(worker), 0);
    assert_true(worker_run_job_at(worker, 2) && worker_run_oldest_job(worker));
    assert_int_equal(worker_complete_jobs(worker), 2);
    assert_int_equal(order, 31);
    assert_int_equal(worker_job_count(worker), 1);
    worker_free(worker);
    assert_int_equal(order, 31);
}

/* Submits the job again, as the next slice of a long job. Returns when the thread has completed it,
 * as if the kernel had preempted the loop. */
static void submit_next_slice(struct job *job)
{
    struct worker *worker = job->owner;
    if (CONTAINER_OF(job, struct note_job, job)->ran == 3)
        return;
    struct note_job later = note_job(0);
    assert_true(worker_submit(worker, job) && worker_submit(worker, &later.job));
    worker_take_job(worker, &later.job);
}

/* The thread does not wake the loop for a slice, because the other job is in the queue then. */
static void a_job_that_completes_during_complete_jobs_wakes_the_loop_for_the_next_call(void **state)
{
    (void)state;
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct worker *worker = worker_new("slices", 1, 3, fd);
    struct note_job jobs[3] = {note_job(0), note_job(1), note_job(2)};
    for (int i = 0; i < 3; i++) {
        jobs[i].job.done = submit_next_slice;
        jobs[i].job.owner = worker;
        assert_true(worker_submit(worker, &jobs[i].job));
    }
    worker_take_job(worker, &jobs[2].job);
    for (int slice = 1; slice <= 3; slice++) {
        wait_for(fd);
        assert_int_equal(worker_complete_jobs(worker), 2);
    }
    assert_int_equal(worker_job_count(worker), 0);
    worker_free(worker);
    (void)close(fd);
}

static void one_thread_runs_jobs_in_order_and_wakes_the_loop(void **state)
{
    (void)state;
    enum { JOBS = 100 };
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct worker *worker = worker_new("order", 1, JOBS, fd);
    struct note_job jobs[JOBS];
    for (int i = 0; i < JOBS; i++) {
        jobs[i] = note_job(i);
        assert_true(worker_submit(worker, &jobs[i].job));
    }
    int taken = 0;
    while (taken < JOBS) {
        wait_for(fd);
        struct job *job;
        while ((job = worker_pop_completed_job(worker)) != NULL)
            assert_int_equal(CONTAINER_OF(job, struct note_job, job)->number, taken++);
    }
    assert_string_equal(jobs[0].thread_name, "order");
    assert_int_equal(worker_job_count(worker), 0);
    assert_null(worker_pop_completed_job(worker));
    worker_free(worker);
    (void)close(fd);
}

static void several_threads_run_each_job_once(void **state)
{
    (void)state;
    enum { JOBS = 500 };
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct worker *worker = worker_new("several", 3, JOBS, fd);
    struct note_job jobs[JOBS];
    for (int i = 0; i < JOBS; i++) {
        jobs[i] = note_job(i);
        assert_true(worker_submit(worker, &jobs[i].job));
    }
    for (int taken = 0; taken < JOBS;) {
        wait_for(fd);
        while (worker_pop_completed_job(worker) != NULL)
            taken++;
    }
    for (int i = 0; i < JOBS; i++)
        assert_int_equal(jobs[i].ran, 1);
    worker_free(worker);
    (void)close(fd);
}

static void note_run_slowly(struct job *job)
{
    (void)usleep(300); /* longer than a thread keeps further short jobs */
    note_run(job);
}

/* Every eighth job is slow, so its thread returns the rest of the jobs that it has taken. */
static void short_jobs_run_once_each_even_after_slow_jobs(void **state)
{
    (void)state;
    enum { JOBS = 500 };
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct worker *worker = worker_new("short", 3, JOBS, fd);
    struct note_job jobs[JOBS];
    for (int i = 0; i < JOBS; i++) {
        jobs[i] = note_job(i);
        if (i % 8 == 0)
            jobs[i].job.run = note_run_slowly;
        assert_true(i % 50 == 0 ? worker_submit(worker, &jobs[i].job)
                                : worker_submit_short(worker, &jobs[i].job));
    }
    worker_start_short_jobs(worker);
    for (int taken = 0; taken < JOBS;) {
        wait_for(fd);
        while (worker_pop_completed_job(worker) != NULL)
            taken++;
    }
    for (int i = 0; i < JOBS; i++)
        assert_int_equal(jobs[i].ran, 1);
    worker_free(worker);
    (void)close(fd);
}

static void the_queue_refuses_one_more_than_its_limit_until_a_job_is_taken(void **state)
{
    (void)state;
    struct worker *worker = worker_new_manual(2);
    struct note_job jobs[3] = {note_job(0), note_job(1), note_job(2)};
    assert_true(worker_submit(worker, &jobs[0].job));
    assert_true(worker_submit(worker, &jobs[1].job));
    assert_false(worker_submit(worker, &jobs[2].job));
    assert_int_equal(worker_job_count(worker), 2);
    assert_true(worker_run_oldest_job(worker));
    /* The finished job needs its place until worker_pop_completed_job. */
    assert_false(worker_submit(worker, &jobs[2].job));
    assert_ptr_equal(worker_pop_completed_job(worker), &jobs[0].job);
    assert_true(worker_submit(worker, &jobs[2].job));
    assert_int_equal(worker_waiting_job_count(worker), 2);
    worker_free(worker);
    assert_int_equal(jobs[2].ran, 1); /* worker_free waits for submitted jobs. */
}

static void a_manual_worker_runs_only_the_job_that_the_caller_chooses(void **state)
{
    (void)state;
    struct worker *worker = worker_new_manual(4);
    struct note_job jobs[3] = {note_job(0), note_job(1), note_job(2)};
    assert_false(worker_run_oldest_job(worker));
    for (int i = 0; i < 3; i++)
        assert_true(worker_submit(worker, &jobs[i].job));
    assert_null(worker_pop_completed_job(worker));
    assert_false(worker_run_job_at(worker, 3));
    assert_true(worker_run_job_at(worker, 1));
    assert_int_equal(jobs[0].ran, 0);
    assert_ptr_equal(worker_pop_completed_job(worker), &jobs[1].job);
    assert_true(worker_run_job_at(worker, 1));
    assert_ptr_equal(worker_pop_completed_job(worker), &jobs[2].job);
    assert_true(worker_run_oldest_job(worker));
    assert_ptr_equal(worker_pop_completed_job(worker), &jobs[0].job);
    assert_false(worker_run_oldest_job(worker));
    worker_free(worker);
}

static void freeing_waits_for_all_jobs(void **state)
{
    (void)state;
    enum { JOBS = 50 };
    struct worker *worker = worker_new("free", 2, JOBS, -1);
    struct note_job jobs[JOBS];
    for (int i = 0; i < JOBS; i++) {
        jobs[i] = note_job(i);
        assert_true(worker_submit(worker, &jobs[i].job));
    }
    worker_free(worker);
    for (int i = 0; i < JOBS; i++)
        assert_int_equal(jobs[i].ran, 1);
    worker_free(NULL);
}

static void a_job_can_be_taken_back_before_older_ones(void **state)
{
    (void)state;
    struct worker *const workers[] = {worker_new("take", 1, 3, -1), worker_new_manual(3)};
    for (size_t i = 0; i < COUNT_OF(workers); i++) {
        struct note_job jobs[] = {note_job(0), note_job(1), note_job(2)};
        for (size_t at = 0; at < COUNT_OF(jobs); at++)
            assert_true(worker_submit(workers[i], &jobs[at].job));
        assert_true(worker_is_full(workers[i]));
        worker_take_job(workers[i], &jobs[1].job);
        assert_int_equal(jobs[1].ran, 1);
        assert_int_equal(worker_job_count(workers[i]), 2);
        assert_false(worker_is_full(workers[i]));
        worker_take_job(workers[i], &jobs[0].job);
        worker_take_job(workers[i], &jobs[2].job);
        assert_null(worker_pop_completed_job(workers[i]));
        worker_free(workers[i]);
    }
}

static void a_short_job_can_be_taken_back_before_it_was_started(void **state)
{
    (void)state;
    struct worker *const workers[] = {worker_new("take", 1, 2, -1), worker_new_manual(2)};
    for (size_t i = 0; i < COUNT_OF(workers); i++) {
        struct note_job jobs[] = {note_job(0), note_job(1)};
        for (size_t at = 0; at < COUNT_OF(jobs); at++)
            assert_true(worker_submit_short(workers[i], &jobs[at].job));
        worker_take_job(workers[i], &jobs[1].job);
        assert_int_equal(jobs[1].ran, 1);
        worker_free(workers[i]);
        assert_int_equal(jobs[0].ran, 1);
    }
}

static void the_clocks_are_plausible_and_the_boot_clock_is_monotonic(void **state)
{
    (void)state;
    assert_true(clock_wall_us() > 1700000000000000ULL);
    uint64_t before = clock_boot_us();
    for (int i = 0; i < 1000; i++) {
        uint64_t now = clock_boot_us();
        assert_true(now >= before);
        before = now;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(complete_jobs_calls_done_for_each_job_that_has_run),
        cmocka_unit_test(
            a_job_that_completes_during_complete_jobs_wakes_the_loop_for_the_next_call),
        cmocka_unit_test(one_thread_runs_jobs_in_order_and_wakes_the_loop),
        cmocka_unit_test(several_threads_run_each_job_once),
        cmocka_unit_test(short_jobs_run_once_each_even_after_slow_jobs),
        cmocka_unit_test(the_queue_refuses_one_more_than_its_limit_until_a_job_is_taken),
        cmocka_unit_test(a_manual_worker_runs_only_the_job_that_the_caller_chooses),
        cmocka_unit_test(freeing_waits_for_all_jobs),
        cmocka_unit_test(a_job_can_be_taken_back_before_older_ones),
        cmocka_unit_test(a_short_job_can_be_taken_back_before_it_was_started),
        cmocka_unit_test(the_clocks_are_plausible_and_the_boot_clock_is_monotonic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
