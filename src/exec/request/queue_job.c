#include "exec/request/queue_job.h"

#include "exec/exec.h"

static void end_request(struct exec *exec, struct own_request *own)
{
    (void)exec;
    struct queue_job *job = CONTAINER_OF(own, struct queue_job, own);
    const struct request_result *result = &own->request.result;
    ASSERT(job->state == QUEUE_JOB_RUNNING && result->gate_count <= 1);
    job->state = QUEUE_JOB_GATED;
    job->gate = result->gate_count == 0 ? (struct exec_gate){0} : result->gates[0];
}

struct request *queue_job_begin(struct queue_job *job, struct exec *exec,
                                const struct command *command,
                                const struct sqs_operation *operation, struct bytes key,
                                struct bytes data)
{
    ASSERT(job->state == QUEUE_JOB_IDLE);
    job->state = QUEUE_JOB_RUNNING;
    job->key = sqs_copy_name(key);
    job->data = sqs_copy_name(data);
    job->argv[0] = bytes_of_string(command->name);
    job->argv[1] = bytes_of_string(operation->name);
    job->argv[2] = sqs_name_bytes(&job->key);
    job->argv[3] = sqs_name_bytes(&job->data);
    struct request *request = exec_begin_own_request(exec, &job->own, command, end_request);
    request->argv = job->argv;
    request->argc = SQS_OPERATION_ARGC;
    return request;
}

enum queue_job_result queue_job_poll(struct queue_job *job, const struct exec *exec,
                                     bool awaits_gate, struct bytes *answer)
{
    if (job->state != QUEUE_JOB_GATED)
        return job->state == QUEUE_JOB_IDLE ? QUEUE_JOB_NONE : QUEUE_JOB_PENDING;
    enum exec_gate_state gate =
        !awaits_gate || job->gate.index == 0 ? EXEC_GATE_OPEN : exec_gate_state(exec, job->gate);
    if (gate == EXEC_GATE_CLOSED)
        return QUEUE_JOB_PENDING;
    job->state = QUEUE_JOB_IDLE;
    return gate == EXEC_GATE_OPEN && sqs_unwrap_reply(buf_bytes(&job->own.reply), answer)
               ? QUEUE_JOB_ANSWERED
               : QUEUE_JOB_FAILED;
}

void queue_job_fini(struct queue_job *job)
{
    own_request_clear(&job->own);
}
