/* Two FIFO queues under one mutex: waiting jobs and completed jobs. `inside` counts the jobs in
 * both queues and in execution. Only the loop changes it, so the limit is checked without the
 * mutex. */
#include "base/os/worker.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/os/clock.h"
#include "base/os/crash.h"
#include "base/util/mem.h"

enum {
    WORKER_NAME_SIZE_MAX = 15, /* the longest thread name that the kernel stores */
    WORKER_THREADS_MAX = 64,
    BACKGROUND_NICENESS = 10,
    /* So many short jobs start at once, even before worker_start_short_jobs. */
    SHORT_COLLECTED_MAX = 32,
    /* A thread takes at most this many short jobs at once. It returns the rest if they take longer
     * than SHORT_RUN_US, because the data may be on the disk, so that other threads can run
     * them. */
    SHORT_TAKEN_MAX = 16,
    SHORT_RUN_US = 100,
    SHORT_PER_THREAD = 4, /* a thread is woken for this many short jobs */
};

/* A FIFO queue, linked through job.next. */
struct queue {
    struct job *first;
    struct job *last;
    size_t count;
};

struct worker {
    pthread_mutex_t mutex;
    pthread_cond_t work;      /* signalled when a job waits or the worker ends */
    pthread_cond_t completed; /* signalled when a job is complete, for worker_take_job */
    struct queue collected;   /* short jobs that have not started; only the loop accesses this */
    struct queue waiting;
    struct queue done;
    bool ending;
    /* Number of jobs that were submitted and not taken back; only the loop accesses this. */
    size_t inside;
    size_t queue_max;
    int wake_fd;
    bool is_background;
    int thread_count; /* 0: a manual worker without threads */
    pthread_t threads[WORKER_THREADS_MAX];
};

static void queue_push(struct queue *queue, struct job *job)
{
    job->next = NULL;
    if (queue->last == NULL)
        queue->first = job;
    else
        queue->last->next = job;
    queue->last = job;
    queue->count++;
}

static struct job *queue_pop(struct queue *queue)
{
    struct job *job = queue->first;
    if (job == NULL)
        return NULL;
    queue->first = job->next;
    if (queue->first == NULL)
        queue->last = NULL;
    queue->count--;
    job->next = NULL;
    return job;
}

/* Moves all jobs of `more` to the end of the queue. */
static void queue_append(struct queue *queue, struct queue *more)
{
    if (more->first == NULL)
        return;
    if (queue->last == NULL)
        queue->first = more->first;
    else
        queue->last->next = more->first;
    queue->last = more->last;
    queue->count += more->count;
    *more = (struct queue){0};
}

static struct job *queue_remove_at(struct queue *queue, size_t position)
{
    ASSERT(position < queue->count);
    struct queue rest = {0};
    struct job *taken = NULL;
    for (size_t i = 0; queue->first != NULL; i++) {
        struct job *job = queue_pop(queue);
        if (i == position)
            taken = job;
        else
            queue_push(&rest, job);
    }
    *queue = rest;
    return taken;
}

static void lock(struct worker *worker)
{
    int result = pthread_mutex_lock(&worker->mutex);
    ASSERT(result == 0);
}

static void unlock(struct worker *worker)
{
    int result = pthread_mutex_unlock(&worker->mutex);
    ASSERT(result == 0);
}

static void wake_loop(int fd)
{
    if (fd < 0)
        return;
    uint64_t one = 1;
    ssize_t count;
    do
        count = write(fd, &one, sizeof(one));
    while (count < 0 && errno == EINTR);
    /* EAGAIN: the counter is at its maximum, so the loop wakes up anyway. */
    ASSERT(count == (ssize_t)sizeof(one) || errno == EAGAIN);
}

/* Waits for the next job, and takes its share of the short jobs that follow. Returns an empty queue
 * when the worker ends and no job waits. */
static struct queue wait_for_jobs(struct worker *worker)
{
    struct queue taken = {0};
    lock(worker);
    while (worker->waiting.first == NULL && !worker->ending)
        (void)pthread_cond_wait(&worker->work, &worker->mutex);
    size_t share = worker->waiting.count / (size_t)worker->thread_count;
    bool is_short;
    do {
        struct job *job = queue_pop(&worker->waiting);
        is_short = job != NULL && job->is_short;
        if (job != NULL)
            queue_push(&taken, job);
    } while (is_short && taken.count < share && taken.count < SHORT_TAKEN_MAX &&
             worker->waiting.first != NULL && worker->waiting.first->is_short);
    unlock(worker);
    return taken;
}

/* Passes the completed jobs to the loop. Returns the jobs of `rest` to the front of the queue. */
static void complete_jobs(struct worker *worker, struct queue *completed, struct queue *rest)
{
    lock(worker);
    /* Otherwise an earlier job has woken the loop, which has not taken it back yet. */
    bool must_wake = worker->done.first == NULL;
    queue_append(&worker->done, completed);
    if (rest->first != NULL) {
        queue_append(rest, &worker->waiting);
        worker->waiting = *rest;
        *rest = (struct queue){0};
        (void)pthread_cond_signal(&worker->work);
    }
    (void)pthread_cond_signal(&worker->completed);
    unlock(worker);
    if (must_wake)
        wake_loop(worker->wake_fd);
}

static void run_jobs(struct worker *worker, struct queue *taken)
{
    struct queue completed = {0};
    uint64_t begin_us = taken->count > 1 ? clock_boot_us() : 0;
    bool is_slow = false;
    while (taken->first != NULL && !is_slow) {
        struct job *job = queue_pop(taken);
        job->run(job);
        queue_push(&completed, job);
        is_slow = taken->first != NULL && clock_boot_us() - begin_us >= SHORT_RUN_US;
    }
    complete_jobs(worker, &completed, taken);
}

static void *thread_main(void *argument)
{
    struct worker *worker = argument;
    struct queue taken;
    crash_prepare_thread();
    /* On Linux this affects only the calling thread; if it fails, the priority stays normal. */
    if (worker->is_background)
        (void)setpriority(PRIO_PROCESS, 0, BACKGROUND_NICENESS);
    while ((taken = wait_for_jobs(worker)).first != NULL)
        run_jobs(worker, &taken);
    return NULL;
}

static struct worker *allocate_worker(size_t queue_max, int wake_fd)
{
    ASSERT(queue_max > 0);
    struct worker *worker = mem_zero(sizeof(*worker));
    worker->queue_max = queue_max;
    worker->wake_fd = wake_fd;
    int result = pthread_mutex_init(&worker->mutex, NULL);
    ASSERT(result == 0);
    result = pthread_cond_init(&worker->work, NULL);
    ASSERT(result == 0);
    result = pthread_cond_init(&worker->completed, NULL);
    ASSERT(result == 0);
    return worker;
}

/* Starts a worker with its threads. Only the loop handles signals, so all signals are blocked in
 * the new threads. */
static struct worker *start_threads(const char *name, int threads, size_t queue_max, int wake_fd,
                                    bool is_background)
{
    ASSERT(threads > 0 && threads <= WORKER_THREADS_MAX);
    ASSERT(strlen(name) <= WORKER_NAME_SIZE_MAX);
    struct worker *worker = allocate_worker(queue_max, wake_fd);
    worker->is_background = is_background;
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    int result = pthread_sigmask(SIG_SETMASK, &all, &before);
    ASSERT(result == 0);
    worker->thread_count = threads;
    for (int i = 0; i < threads; i++) {
        result = pthread_create(&worker->threads[i], NULL, thread_main, worker);
        ASSERT(result == 0);
        (void)pthread_setname_np(worker->threads[i], name);
    }
    result = pthread_sigmask(SIG_SETMASK, &before, NULL);
    ASSERT(result == 0);
    return worker;
}

struct worker *worker_new(const char *name, int threads, size_t queue_max, int wake_fd)
{
    return start_threads(name, threads, queue_max, wake_fd, false);
}

struct worker *worker_new_background(const char *name, int threads, size_t queue_max, int wake_fd)
{
    return start_threads(name, threads, queue_max, wake_fd, true);
}

void worker_call_in_background(const char *name, struct job *job)
{
    struct worker *worker = worker_new_background(name, 1, 1, -1);
    bool is_in = worker_submit(worker, job);
    ASSERT(is_in);
    worker_free(worker);
}

struct worker *worker_new_manual(size_t queue_max)
{
    return allocate_worker(queue_max, -1);
}

void worker_free(struct worker *worker)
{
    if (worker == NULL)
        return;
    worker_start_short_jobs(worker);
    lock(worker);
    worker->ending = true;
    (void)pthread_cond_broadcast(&worker->work);
    unlock(worker);
    for (int i = 0; i < worker->thread_count; i++) {
        int result = pthread_join(worker->threads[i], NULL);
        ASSERT(result == 0);
    }
    if (worker->thread_count == 0)
        while (worker_run_oldest_job(worker))
            continue;
    (void)pthread_cond_destroy(&worker->work);
    (void)pthread_cond_destroy(&worker->completed);
    (void)pthread_mutex_destroy(&worker->mutex);
    mem_free(worker);
}

bool worker_submit(struct worker *worker, struct job *job)
{
    ASSERT(job->run != NULL);
    if (worker->inside == worker->queue_max)
        return false;
    worker->inside++;
    job->is_short = false;
    lock(worker);
    ASSERT(!worker->ending);
    queue_push(&worker->waiting, job);
    unlock(worker);
    /* Signalled after the unlock: otherwise the woken thread would at once wait for the mutex. */
    (void)pthread_cond_signal(&worker->work);
    return true;
}

bool worker_submit_short(struct worker *worker, struct job *job)
{
    ASSERT(job->run != NULL);
    if (worker->inside == worker->queue_max)
        return false;
    worker->inside++;
    job->is_short = true;
    queue_push(&worker->collected, job);
    if (worker->thread_count == 0 || worker->collected.count >= SHORT_COLLECTED_MAX)
        worker_start_short_jobs(worker);
    return true;
}

void worker_start_short_jobs(struct worker *worker)
{
    size_t count = worker->collected.count;
    if (count == 0)
        return;
    lock(worker);
    ASSERT(!worker->ending);
    queue_append(&worker->waiting, &worker->collected);
    unlock(worker);
    size_t threads = (count + SHORT_PER_THREAD - 1) / SHORT_PER_THREAD;
    for (size_t i = 0; i < threads && i < (size_t)worker->thread_count; i++)
        (void)pthread_cond_signal(&worker->work);
}

struct job *worker_pop_completed_job(struct worker *worker)
{
    if (worker->inside == 0)
        return NULL;
    worker_start_short_jobs(worker);
    lock(worker);
    struct job *job = queue_pop(&worker->done);
    unlock(worker);
    if (job != NULL)
        worker->inside--;
    return job;
}

static size_t count_completed_jobs(struct worker *worker)
{
    if (worker->inside == 0)
        return 0;
    worker_start_short_jobs(worker);
    lock(worker);
    size_t count = worker->done.count;
    unlock(worker);
    return count;
}

/* A `done` function may submit the next slice of a long job, and the woken thread may preempt the
 * loop and complete that slice at once. Without count_max, one call could handle all slices. */
size_t worker_complete_jobs(struct worker *worker)
{
    size_t count = 0, count_max = count_completed_jobs(worker);
    for (struct job *job; count < count_max && (job = worker_pop_completed_job(worker)) != NULL;
         count++)
        job->done(job);
    /* A thread does not wake the loop if it adds a job to a queue that is not empty. */
    if (count > 0 && count_completed_jobs(worker) > 0)
        wake_loop(worker->wake_fd);
    return count;
}

/* Returns the position of the job in the queue, or queue->count if the queue does not contain
 * it. */
static size_t find_in_queue(const struct queue *queue, const struct job *job)
{
    size_t position = 0;
    for (const struct job *at = queue->first; at != NULL && at != job; at = at->next)
        position++;
    return position;
}

void worker_take_job(struct worker *worker, struct job *job)
{
    ASSERT(worker->inside > 0);
    worker_start_short_jobs(worker);
    if (worker->thread_count == 0)
        (void)worker_run_job_at(worker, find_in_queue(&worker->waiting, job));
    lock(worker);
    size_t position;
    while ((position = find_in_queue(&worker->done, job)) == worker->done.count)
        (void)pthread_cond_wait(&worker->completed, &worker->mutex);
    (void)queue_remove_at(&worker->done, position);
    unlock(worker);
    worker->inside--;
}

size_t worker_job_count(const struct worker *worker)
{
    return worker->inside;
}

bool worker_is_full(const struct worker *worker)
{
    return worker->inside == worker->queue_max;
}

size_t worker_waiting_job_count(const struct worker *worker)
{
    ASSERT(worker->thread_count == 0);
    return worker->waiting.count;
}

bool worker_run_oldest_job(struct worker *worker)
{
    return worker_waiting_job_count(worker) > 0 && worker_run_job_at(worker, 0);
}

bool worker_run_job_at(struct worker *worker, size_t position)
{
    if (position >= worker_waiting_job_count(worker))
        return false;
    struct job *job = queue_remove_at(&worker->waiting, position);
    job->run(job);
    struct queue completed = {0}, rest = {0};
    queue_push(&completed, job);
    complete_jobs(worker, &completed, &rest);
    return true;
}
