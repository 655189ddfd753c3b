/* Lists of waiting requests. Each request is on at most one of these lists, by wait.link. */
#pragma once

#include "exec/state/request.h"

struct exec_shard;

struct request_queues {
    struct list ready;     /* requests that run or continue in this turn */
    struct list next_turn; /* suspended tasks and batch preloads that continue in the next turn */
    struct list finished;  /* complete requests that dispatch_next_finished has not returned */
    uint64_t held_count;   /* see schedule_hold */
    bool wake_now;         /* The next turn starts at once (schedule_turn_now). */
};

void request_queues_init(struct request_queues *queues);

/* Puts the request on the list from which dispatch_next_finished continues requests in this
 * turn. */
void schedule_ready(struct exec *exec, struct request *request);

/* Puts the request into the queue of the shard. When the queue is woken, the request is admitted
 * again. */
enum exec_result schedule_in_shard_queue(struct exec_shard *es, struct request *request);
void schedule_wake_shard_queue(struct exec_shard *es);

/* Stores a completed request until dispatch_next_finished returns it. Needed when the request
 * completes outside of dispatch_request and dispatch_next_finished. */
void schedule_finished(struct exec *exec, struct request *request);

/* Keeps a complete request on the list `held`, so that neither its reply nor the next request of
 * its client follows yet. The other two functions end this, like schedule_finished. */
enum exec_result schedule_hold(struct exec *exec, struct request *request, struct list *held);
void schedule_release(struct exec *exec, struct request *request);
void schedule_release_all(struct exec *exec, struct list *held);

/* Makes a request without a task wait for the loads that it has joined (exec/load/load.h). */
enum exec_result schedule_after_loads(struct request *request);

/* The same after call_starts_again. The command starts again with the same call.random. */
enum exec_result schedule_after_pages(struct request *request, uint64_t random);

/* Makes the request wait after a slice of its batch preload: for the loads that it has joined, or
 * without them for the next turn. */
void schedule_next_slice(struct exec *exec, struct request *request);

/* Records that the task of the request is suspended. */
enum exec_result schedule_wait_in_task(struct request *request);

/* Makes the suspended task or the batch preload of the request continue in the next turn. */
void schedule_next_turn(struct exec *exec, struct request *request);

/* Makes the suspended task continue when the queue of the shard is woken, before its requests. */
void schedule_before_queue(struct exec_shard *es, struct request *request);

/* Makes the requests of schedule_next_turn ready. To be called when a turn begins. */
void schedule_begin_turn(struct exec *exec);

/* Makes the next turn start at once, because some work was interrupted to let requests run. */
void schedule_turn_now(struct exec *exec);
