/* One operation on queues (commands/sqs/remote.h) as a request without a client. The leader of
 * the first shard runs it, as a transaction if its key is in another shard.
 *
 *   IDLE --> RUNNING --> GATED --> IDLE
 *                        the answer is used when the changes that it has seen are committed (L1) */
#pragma once

#include "commands/sqs/step.h"
#include "exec/background/own_request.h"

/* Zeroed at first. */
struct queue_job {
    enum { QUEUE_JOB_IDLE, QUEUE_JOB_RUNNING, QUEUE_JOB_GATED } state;
    struct own_request own;
    struct bytes argv[SQS_OPERATION_ARGC];
    struct sqs_name key, data;
    struct exec_gate gate; /* index 0: none */
};

/* `command` is sqs_query_command or sqs_order_command. Copies the key and the data, which have at
 * most QUEUE_NAME_MAX bytes. Returns the request, which the caller passes to exec_run.
 * REQUIRES: the job is idle. */
struct request *queue_job_begin(struct queue_job *job, struct exec *exec,
                                const struct command *command,
                                const struct sqs_operation *operation, struct bytes key,
                                struct bytes data);

enum queue_job_result { QUEUE_JOB_NONE, QUEUE_JOB_PENDING, QUEUE_JOB_FAILED, QUEUE_JOB_ANSWERED };

/* An answer that no client will see need not wait for its gate. The job is idle afterwards, unless
 * it is pending. The answer is valid until the next begin. */
enum queue_job_result queue_job_poll(struct queue_job *job, const struct exec *exec,
                                     bool awaits_gate, struct bytes *answer);

void queue_job_fini(struct queue_job *job); /* after the runs of exec */
