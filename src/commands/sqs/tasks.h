/* A *move task* moves the messages of a dead-letter queue to other queues. Its whole state is in
 * the catalog, and changes in the same log entry as the queues. So any leader can continue it. */
#pragma once

#include "commands/sqs/catalog.h"

enum {
    MOVE_TASKS_KEPT = 10,         /* of one source */
    MOVE_TASKS_RUNNING_MAX = 100, /* of all sources */
    MOVE_RATE_MAX = 500,          /* MaxNumberOfMessagesPerSecond */
};

/* These numbers are stored. All states from MOVE_TASK_NO_DESTINATION on are failures. */
enum move_task_state {
    MOVE_TASK_RUNNING = 0,
    MOVE_TASK_COMPLETED = 1,
    MOVE_TASK_CANCELLED = 2,
    MOVE_TASK_NO_DESTINATION = 3, /* a queue that should receive a message does not exist */
    MOVE_TASK_NO_ORIGIN = 4,      /* a message comes from no present source of the queue */
    MOVE_TASK_TIMED_OUT = 5,
};

struct move_task {
    uint8_t id[QUEUE_ID_SIZE];
    enum move_task_state state;
    struct sqs_name destination; /* none: each message returns to the queue that it came from */
    uint32_t rate;               /* messages per second; 0: no limit */
    int64_t started_ms;
    int64_t next_us; /* the rate permits the next move at this time of the log */
    uint64_t moved;
    uint64_t to_move; /* the visible messages at the start; the task moves no more than these */
};

/* The tasks of one source, the newest first. Only the first one may be running. */
struct move_tasks {
    int count;
    struct move_task at[MOVE_TASKS_KEPT];
};

static inline bool move_tasks_are_running(const struct move_tasks *tasks)
{
    return tasks->count > 0 && tasks->at[0].state == MOVE_TASK_RUNNING;
}

/* move_tasks_load leaves out damaged tasks (L11). move_tasks_store also updates CATALOG_MOVING. */
void move_tasks_load(struct call *c, struct bytes source, struct move_tasks *tasks);
void move_tasks_store(struct call *c, struct bytes source, const struct move_tasks *tasks);

/* Reads CATALOG_MOVING, and returns the number of names. */
int move_tasks_list_running(struct call *c, struct sqs_name sources[MOVE_TASKS_RUNNING_MAX]);

/* Continues all running tasks by a limited number of messages. This command is in no table, so no
 * client can send it. exec/request/move_driver.h runs it. */
extern const struct command move_tasks_step_command;
