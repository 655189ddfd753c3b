/* Provides the metrics of each queue. Reading the depth of a queue may need loads from disk and a
 * confirmed leadership, for which INFO and /metrics must not wait. So the leader of the first shard
 * reads the depths in the background, and the metrics show its last complete round. Other nodes
 * show no queues. A round consists of steps, which are requests without a client (queue_job.h). */
#pragma once

#include "exec/state/request.h"

struct metrics;

struct queue_sampler *queue_sampler_new(void);
void queue_sampler_free(struct queue_sampler *sampler); /* after the runs of exec */
void queue_sampler_add_metrics(struct exec *exec, struct metrics *metrics);

/* Returns the next step, which the caller passes to exec_run, or NULL if none is due. */
struct request *queue_sampler_begin_step(struct queue_sampler *sampler, struct exec *exec);
