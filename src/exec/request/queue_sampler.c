/*   IDLE --> RUNNING --> GATED --> IDLE
 *         a step reads   its result is used when the changes that it has seen are committed (L1) */
#include "exec/request/queue_sampler.h"

#include <stdio.h>

#include "base/mem.h"
#include "commands/sqs/overview.h"
#include "exec/background/own_request.h"
#include "exec/exec.h"
#include "exec/state/leader.h"
#include "exec/state/state.h"
#include "metrics/metrics.h"

enum {
    SAMPLED_QUEUES_MAX = 1000, /* limits the number of series */
    STEP_QUEUES = 10,          /* A step holds the shard while it loads these queues. */
    STEP_PAUSE_US = 100 * 1000,
    ROUND_PAUSE_US = 1000 * 1000,
};

struct round {
    struct sqs_description *queues; /* sorted by name */
    size_t count;
};

struct queue_sampler {
    enum { SAMPLER_IDLE, SAMPLER_RUNNING, SAMPLER_GATED } state;
    uint64_t due_us; /* of the next step, in microseconds since boot */
    struct round shown, growing;

    /* The current step. It writes its queues behind those of `growing`. */
    struct own_request step;
    size_t step_count;
    struct exec_gate gate; /* index 0: none */
};

struct queue_sampler *queue_sampler_new(void)
{
    return mem_zero(sizeof(struct queue_sampler));
}

static void clear_round(struct round *round)
{
    mem_free(round->queues);
    *round = (struct round){0};
}

void queue_sampler_free(struct queue_sampler *sampler)
{
    clear_round(&sampler->shown);
    clear_round(&sampler->growing);
    own_request_clear(&sampler->step);
    mem_free(sampler);
}

/* ---- steps ---- */

static void read_next_queues(struct call *c)
{
    struct queue_sampler *sampler = CONTAINER_OF(c->argv, struct queue_sampler, step.name);
    struct round *round = &sampler->growing;
    struct sqs_description queue = {0};
    if (round->count > 0)
        queue = round->queues[round->count - 1];
    sampler->step_count = 0;
    while (sampler->step_count < STEP_QUEUES && sqs_describe_next_queue(c, false, &queue))
        round->queues[round->count + sampler->step_count++] = queue;
    if (!c->has_failed)
        reply_ok(&c->reply);
}

static const struct command step_command = {.name = "sqs-sample-step",
                                            .arity = 1,
                                            .flags = CMD_READONLY,
                                            .runs = RUN_SQS | RUN_SUSPENDS | RUN_NO_TOUCH,
                                            .function = read_next_queues};

/* After a failure, no queues are shown instead of outdated ones. */
static void use_result(struct queue_sampler *sampler, bool has_succeeded, uint64_t now_us)
{
    sampler->state = SAMPLER_IDLE;
    sampler->growing.count += sampler->step_count;
    if (!has_succeeded)
        clear_round(&sampler->growing);
    else if (sampler->step_count == STEP_QUEUES && sampler->growing.count < SAMPLED_QUEUES_MAX)
        return;
    clear_round(&sampler->shown);
    sampler->shown = sampler->growing;
    sampler->growing = (struct round){0};
    sampler->due_us = now_us + ROUND_PAUSE_US;
}

static void check_gate(struct queue_sampler *sampler, const struct exec *exec)
{
    enum exec_gate_state gate =
        sampler->gate.index == 0 ? EXEC_GATE_OPEN : exec_gate_state(exec, sampler->gate);
    bool is_answered = bytes_start_with(buf_bytes(&sampler->step.reply), BYTES_LITERAL("+"));
    if (gate != EXEC_GATE_CLOSED)
        use_result(sampler, gate == EXEC_GATE_OPEN && is_answered, exec->now.boot_us);
}

static void end_step(struct exec *exec, struct own_request *step)
{
    struct queue_sampler *sampler = exec->parts.queue_sampler;
    const struct request_result *result = &step->request.result;
    ASSERT(sampler->state == SAMPLER_RUNNING && result->gate_count <= 1);
    sampler->state = SAMPLER_GATED;
    sampler->gate = result->gate_count == 0 ? (struct exec_gate){0} : result->gates[0];
}

struct request *queue_sampler_begin_step(struct queue_sampler *sampler, struct exec *exec)
{
    const struct exec_shard *es = &exec->shards[0];
    if (sampler->state == SAMPLER_GATED)
        check_gate(sampler, exec);
    if (sampler->state != SAMPLER_IDLE || exec->now.boot_us < sampler->due_us)
        return NULL;
    sampler->due_us = exec->now.boot_us + STEP_PAUSE_US;
    if (!exec_leads(es)) {
        clear_round(&sampler->shown);
        clear_round(&sampler->growing);
        return NULL;
    }
    if (!exec_may_change_shard(es) ||
        (es->hot->databases[HOT_QUEUES]->keys == 0 && sampler->shown.count == 0))
        return NULL;
    struct round *round = &sampler->growing;
    round->queues =
        mem_realloc(round->queues, (round->count + STEP_QUEUES) * sizeof(round->queues[0]));
    sampler->state = SAMPLER_RUNNING;
    return exec_begin_own_request(exec, &sampler->step, &step_command, end_step);
}

/* ---- metrics ---- */

#define AT(member) METRIC_AT(struct sqs_description, member)
static const struct metric rows[] = {
    {"visible", METRIC_GAUGE, UNIT_COUNT, AT(visible), "Messages that wait for a receiver."},
    {"in_flight", METRIC_GAUGE, UNIT_COUNT, AT(in_flight),
     "Received messages whose visibility timeout has not ended."},
    {"delayed", METRIC_GAUGE, UNIT_COUNT, AT(delayed), "Messages whose delay has not ended."},
    {"oldest_age_ms", METRIC_GAUGE, UNIT_MILLISECONDS, AT(oldest_age_ms),
     "Time since the oldest message of the queue was sent, or 0 without messages."},
    {0},
};
#undef AT

static void collect(void *context, struct metric_output *out)
{
    const struct exec *exec = context;
    const struct round *shown = &exec->parts.queue_sampler->shown;
    for (size_t i = 0; i < shown->count && exec_leads(&exec->shards[0]); i++) {
        const struct sqs_name *name = &shown->queues[i].name;
        char label[QUEUE_NAME_MAX + 1];
        (void)snprintf(label, sizeof(label), "%.*s", name->size, (const char *)name->data);
        metrics_put_object(out, label, NULL, &shown->queues[i]);
    }
}

void queue_sampler_add_metrics(struct exec *exec, struct metrics *metrics)
{
    static const struct metric_table table = {
        .section = SECTION_QUEUES,
        .rows = rows,
        .collect = collect,
        .object = "queue",
        .labels = {{.name = "queue", .prefix = "queue_", .is_protected = true}}};
    metrics_add(metrics, &table, exec);
}
