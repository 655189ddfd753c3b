/* A round lists a page of names, and then reads these queues one by one. So no step locks a queue
 * while it waits for another shard. */
#include "exec/request/queue_sampler.h"

#include <stdio.h>

#include "base/util/mem.h"
#include "commands/sqs/overview.h"
#include "exec/request/queue_job.h"
#include "exec/state/leader.h"
#include "exec/state/state.h"
#include "base/metrics/metrics.h"

enum {
    SAMPLED_QUEUES_MAX = 1000, /* limits the number of series */
    BURST_QUEUES = 10,         /* A pause follows after so many queues. */
    BURST_PAUSE_US = 100 * 1000,
    ROUND_PAUSE_US = 1000 * 1000,
};

struct round {
    struct sqs_description *queues; /* sorted by name */
    size_t count;
};

struct queue_sampler {
    struct queue_job job;
    uint64_t due_us; /* of the next step, in microseconds since boot */
    struct round shown, growing;
    struct catalog_page page; /* no names: the job lists those above `last` */
    int next;                 /* the queue in the page that the job reads */
    struct sqs_name last;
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
    queue_job_fini(&sampler->job);
    mem_free(sampler);
}

/* ---- steps ---- */

static void end_round(struct queue_sampler *sampler, uint64_t due_us)
{
    clear_round(&sampler->shown);
    sampler->shown = sampler->growing;
    sampler->growing = (struct round){0};
    sampler->next = sampler->page.count = 0;
    sampler->last = (struct sqs_name){0};
    sampler->due_us = due_us;
}

/* After a failure, no queues are shown instead of outdated ones. */
static void use_names(struct queue_sampler *sampler, const struct bytes *answer, uint64_t now_us)
{
    struct round *round = &sampler->growing;
    if (answer != NULL)
        catalog_decode_page(*answer, &sampler->page);
    else
        clear_round(round);
    if (sampler->page.count == 0)
        end_round(sampler, now_us + ROUND_PAUSE_US);
    else
        round->queues = mem_realloc(round->queues,
                                    (round->count + CATALOG_PAGE_NAMES) * sizeof(round->queues[0]));
}

/* A queue whose shard does not answer is left out. */
static void use_depths(struct queue_sampler *sampler, const struct bytes *answer, uint64_t now_us)
{
    struct round *round = &sampler->growing;
    struct sqs_description queue = {.name = sampler->page.names[sampler->next++]};
    if (answer != NULL && sqs_decode_depths(*answer, &queue))
        round->queues[round->count++] = queue;
    sampler->last = queue.name;
    if (sampler->next % BURST_QUEUES == 0)
        sampler->due_us = now_us + BURST_PAUSE_US;
    if (sampler->next == sampler->page.count)
        sampler->next = sampler->page.count = 0;
    if (round->count == SAMPLED_QUEUES_MAX)
        end_round(sampler, now_us + ROUND_PAUSE_US);
}

struct request *queue_sampler_begin_step(struct queue_sampler *sampler, struct exec *exec)
{
    const struct exec_shard *es = &exec->shards[0];
    const struct bytes none = {0};
    uint64_t now_us = exec->now.boot_us;
    struct bytes answer;
    enum queue_job_result result = queue_job_poll(&sampler->job, exec, true, &answer);
    if (result == QUEUE_JOB_PENDING)
        return NULL;
    if (result != QUEUE_JOB_NONE && sampler->page.count == 0)
        use_names(sampler, result == QUEUE_JOB_ANSWERED ? &answer : NULL, now_us);
    else if (result != QUEUE_JOB_NONE)
        use_depths(sampler, result == QUEUE_JOB_ANSWERED ? &answer : NULL, now_us);
    if (now_us < sampler->due_us || (exec_leads(es) && !exec_may_change_shard(es)))
        return NULL;
    if (!exec_leads(es) ||
        (es->hot->databases[HOT_QUEUES]->keys == 0 && sampler->shown.count == 0)) {
        clear_round(&sampler->growing);
        end_round(sampler, now_us + BURST_PAUSE_US);
        return NULL;
    }
    if (sampler->page.count == 0)
        return queue_job_begin(&sampler->job, exec, &sqs_query_command, &catalog_page_query,
                               CATALOG_QUEUES_KEY, sqs_name_bytes(&sampler->last));
    return queue_job_begin(&sampler->job, exec, &sqs_query_command, &sqs_depths_query,
                           sqs_name_bytes(&sampler->page.names[sampler->next]), none);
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
