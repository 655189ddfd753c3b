/* The background work of a service. A job is a series of operations (commands/service/operation.h),
 * each of which is a request without a client. The leader of the first shard runs it, as a
 * transaction if its key is in another shard.
 *
 *   IDLE --> RUNNING --> GATED --> IDLE
 *                        the answer is used when the changes that it has seen are committed (L1) */
#pragma once

#include "commands/service/step.h"
#include "exec/background/own_request.h"

struct service_job;

struct service_job_kind {
    const struct service *service;
    /* Is called in each turn while the job is idle and due, and again after an operation that was
     * complete at once. Returns the result of service_job_query or service_job_order, or NULL. */
    struct request *(*begin_step)(struct service_job *job, struct exec *exec);
    /* Is called once for each operation. The answer is valid during the call; NULL: it failed. */
    void (*end_step)(struct service_job *job, const struct exec *exec, const struct bytes *answer);
    /* Frees the struct that contains the job. */
    void (*free)(struct service_job *job);
    bool ignores_gates; /* No client sees an answer, so it may show changes that are not committed.
                         */
};

/* The service embeds this struct in the state of its job. */
struct service_job {
    /* The service may set this: an idle job is not due before this time since boot. Only exec uses
     * the other fields. */
    uint64_t due_us;
    const struct service_job_kind *kind;
    struct service_job *next;
    enum { SERVICE_JOB_IDLE, SERVICE_JOB_RUNNING, SERVICE_JOB_GATED } state;
    struct own_request own;
    struct bytes argv[SERVICE_OPERATION_ARGC];
    struct buf key, data;
    struct exec_gate gate; /* index 0: none */
};

/* Takes the job, which runs until exec_free. */
void service_job_add(struct exec *exec, struct service_job *job,
                     const struct service_job_kind *kind);

/* These functions begin an operation, and return its request. They copy the key and the data.
 * REQUIRES: no operation is pending. */
struct request *service_job_query(struct service_job *job, struct exec *exec,
                                  const struct service_operation *query, struct bytes key,
                                  struct bytes data);
struct request *service_job_order(struct service_job *job, struct exec *exec,
                                  const struct service_operation *order, struct bytes key,
                                  struct bytes data);

/* Returns whether a job may change data now: the first shard accepts changes, and no CLIENT PAUSE
 * is in effect. */
bool service_job_may_write(const struct exec *exec);

/* Returns the definitions that this node has applied in the first shard. They may be outdated, or
 * appear empty for a moment. The view is valid until the caller returns to the loop. */
struct definitions service_applied_definitions(const struct exec *exec,
                                               const struct service *service);

/* ---- for exec ---- */

/* Returns the job that was added first, or NULL. */
struct service_job *service_job_first(const struct exec *exec);

static inline bool service_job_is_due(const struct service_job *job, uint64_t now_us)
{
    return job->state != SERVICE_JOB_IDLE || now_us >= job->due_us;
}

/* Ends the step of the job if it is complete. Returns the request of the next step, or NULL. */
struct request *service_job_continue(struct service_job *job, struct exec *exec);
void service_job_free_all(struct exec *exec); /* after the tasks of exec */
