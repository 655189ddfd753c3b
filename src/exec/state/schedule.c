#include "exec/state/schedule.h"

#include "exec/state/state.h"

void request_queues_init(struct request_queues *queues)
{
    list_init(&queues->ready);
    list_init(&queues->next_turn);
    list_init(&queues->finished);
}

void schedule_ready(struct exec *exec, struct request *request)
{
    /* A finished request is STAGE_NEW and on the list `finished`. It must not run again. */
    ASSERT(request->wait.stage != STAGE_NEW || list_is_empty(&request->wait.link));
    ASSERT(request->wait.loads_left == 0);
    request->wait.stage = STAGE_READY;
    list_remove(&request->wait.link);
    list_push_back(&exec->queues.ready, &request->wait.link);
}

enum exec_result schedule_in_shard_queue(struct exec_shard *es, struct request *request)
{
    ASSERT(request->wait.task == NULL && list_is_empty(&request->wait.link));
    ASSERT(request->wait.loads_left == 0); /* Otherwise two events could wake the request. */
    exec_activate(es);
    request->wait.stage = STAGE_QUEUED;
    list_push_back(&es->queue, &request->wait.link);
    return EXEC_WAITING;
}

void schedule_wake_shard_queue(struct exec_shard *es)
{
    while (!list_is_empty(&es->queue)) {
        struct request *request = CONTAINER_OF(es->queue.next, struct request, wait.link);
        ASSERT(request->wait.stage == (request->wait.task == NULL ? STAGE_QUEUED : STAGE_RUNNING));
        schedule_ready(es->exec, request);
    }
}

void schedule_finished(struct exec *exec, struct request *request)
{
    /* exec->gates is overwritten when the next request completes, so the request needs a copy. */
    ASSERT(request->result.gate_count <= 1);
    ASSERT(request->wait.stage == STAGE_NEW && request->wait.task == NULL);
    ASSERT(!request->wait.block.is_waiting);
    if (request->result.gate_count == 1)
        request_set_gate(request, request->result.gates[0]);
    list_remove(&request->wait.link);
    list_push_back(&exec->queues.finished, &request->wait.link);
}

enum exec_result schedule_hold(struct exec *exec, struct request *request, struct list *held)
{
    schedule_finished(exec, request);
    list_remove(&request->wait.link);
    list_push_back(held, &request->wait.link);
    request->wait.is_held = true;
    exec->queues.held_count++;
    return EXEC_WAITING;
}

void schedule_release(struct exec *exec, struct request *request)
{
    ASSERT(request->wait.is_held);
    request->wait.is_held = false;
    exec->queues.held_count--;
    schedule_finished(exec, request);
}

void schedule_release_all(struct exec *exec, struct list *held)
{
    while (!list_is_empty(held))
        schedule_release(exec, CONTAINER_OF(held->next, struct request, wait.link));
}

enum exec_result schedule_after_loads(struct request *request)
{
    ASSERT(request->wait.loads_left > 0);
    ASSERT(request->wait.task == NULL); /* A task waits in task_wait_for_loads. */
    request->wait.stage = STAGE_LOADING;
    request->wait.load_rounds++;
    return EXEC_WAITING;
}

enum exec_result schedule_after_pages(struct request *request, uint64_t random)
{
    request->wait.kept_random = random;
    return schedule_after_loads(request);
}

void schedule_next_slice(struct exec *exec, struct request *request)
{
    request->wait.stage = STAGE_LOADING;
    if (request->wait.loads_left == 0) {
        schedule_next_turn(exec, request);
        schedule_turn_now(exec);
    }
}

enum exec_result schedule_wait_in_task(struct request *request)
{
    request->wait.stage = STAGE_RUNNING;
    return EXEC_WAITING;
}

void schedule_next_turn(struct exec *exec, struct request *request)
{
    ASSERT(list_is_empty(&request->wait.link));
    list_push_back(&exec->queues.next_turn, &request->wait.link);
}

void schedule_before_queue(struct exec_shard *es, struct request *request)
{
    ASSERT(list_is_empty(&request->wait.link));
    exec_activate(es);
    list_push_front(&es->queue, &request->wait.link);
}

void schedule_begin_turn(struct exec *exec)
{
    exec->queues.wake_now = false;
    while (!list_is_empty(&exec->queues.next_turn)) {
        struct request *request =
            CONTAINER_OF(exec->queues.next_turn.next, struct request, wait.link);
        ASSERT(request->wait.task != NULL || request->wait.batch_preload != NULL);
        schedule_ready(exec, request);
    }
}

void schedule_turn_now(struct exec *exec)
{
    exec->queues.wake_now = true;
}
