/* Helper threads for blocking calls. The loop submits a job, one of the threads runs it, and the
 * loop takes the completed job back; an eventfd wakes the loop. Nothing else is shared between the
 * threads.
 *
 * A job belongs to the worker from worker_submit until the loop takes it back. With
 * one thread, jobs run and complete in the order of submission (FIFO).
 *
 * A manual worker (simulator, unit tests) has no threads: worker_run_oldest_job runs the oldest
 * waiting job on the caller's thread, so the caller controls the schedule. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/util/assert.h"

struct job;
typedef void job_fn(struct job *job);

/* The submitter fills in run, done and owner. */
struct job {
    /* Does the work. It runs on a helper thread, and accesses only data that belongs to the job. */
    job_fn *run;
    /* Uses the result on the loop (worker_complete_jobs). It may free the job or submit it
     * again. */
    job_fn *done;
    void *owner;      /* for `done`, if the struct that contains the job does not identify it */
    struct job *next; /* used by the worker to link its queues */
    bool is_short;    /* set by worker_submit_short */
};

struct worker;

/* Starts `threads` threads named `name` (at most 15 characters). At most queue_max jobs can be
 * submitted and not taken back. The eventfd wake_fd becomes readable when jobs are complete; the
 * loop then takes all of them back. -1: no eventfd. */
struct worker *worker_new(const char *name, int threads, size_t queue_max, int wake_fd);
/* Like worker_new, but with a lower priority: when the processors are busy, these threads and the
 * threads that they start get less time. */
struct worker *worker_new_background(const char *name, int threads, size_t queue_max, int wake_fd);
struct worker *worker_new_manual(size_t queue_max);

/* Runs the job on a new thread with a lower priority, and waits for its end. Use this for library
 * calls that start threads, because these threads inherit the priority. */
void worker_call_in_background(const char *name, struct job *job);

/* Waits until all submitted jobs have run, and joins the threads. Completed jobs that were not
 * taken back remain with their owners. NULL is legal. */
void worker_free(struct worker *worker);

/* Returns false and changes nothing if the worker has queue_max jobs. */
MUST_USE bool worker_submit(struct worker *worker, struct job *job);

/* Like worker_submit, for a job that usually takes a few microseconds. Such jobs are collected
 * until worker_start_short_jobs, and a thread runs several of them before it wakes the loop. Waking
 * a thread for each job would take longer than the job. */
MUST_USE bool worker_submit_short(struct worker *worker, struct job *job);
void worker_start_short_jobs(struct worker *worker);

/* Takes back the jobs that are complete now, oldest first, and calls their `done` functions.
 * Returns their number. Jobs that complete meanwhile wait for the next call, and make wake_fd
 * readable. Only the loop may call this. */
size_t worker_complete_jobs(struct worker *worker);

/* Takes back the oldest completed job without calling its `done` function. Returns NULL if there is
 * none. Only the loop may call this. */
struct job *worker_pop_completed_job(struct worker *worker);

/* Blocks until this job is complete, and takes it back without calling `done`. A manual worker
 * runs the job now. REQUIRES: the job was submitted and not taken back. Only the loop may call
 * this. */
void worker_take_job(struct worker *worker, struct job *job);

/* Returns how many jobs were submitted and not taken back. Only the loop may call this. */
size_t worker_job_count(const struct worker *worker);
/* Returns whether worker_submit would return false. Only the loop may call this. */
bool worker_is_full(const struct worker *worker);

/* These functions are only for manual workers. worker_waiting_job_count returns the number of
 * waiting jobs. worker_run_oldest_job runs the oldest job, worker_run_job_at the job at a position
 * (0: the oldest). Both return false if there is no such job. */
size_t worker_waiting_job_count(const struct worker *worker);
bool worker_run_oldest_job(struct worker *worker);
bool worker_run_job_at(struct worker *worker, size_t position);
