/* Drives the move tasks of SQS (commands/sqs/tasks.h). While a task is running, the leader of the
 * first shard begins a round ten times per second: it lists the running tasks, and executes one
 * step of each (queue_job.h). The driver knows nothing else about the tasks: if a step is refused
 * or lost, the next one does its work. */
#pragma once

#include "exec/state/request.h"

struct move_driver *move_driver_new(void);
void move_driver_free(struct move_driver *driver); /* after the runs of exec */

/* Returns the next step, which the caller passes to exec_run, or NULL if none is due. */
struct request *move_driver_begin_step(struct move_driver *driver, struct exec *exec);
