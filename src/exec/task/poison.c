#include "exec/task/poison.h"

#include "exec/state/state.h"
#include "exec/task/task.h"

/* A longer time between two turns counts only this much, because the process may have been
 * frozen. */
enum { TURN_COUNTED_MAX_US = 250000 };

void poison_set_notice_sender(struct exec *exec,
                              void (*notify)(void *ctx, const struct exec_origin *origin,
                                             enum forward_notice notice),
                              void *ctx)
{
    exec->tasks->poison.notify = notify;
    exec->tasks->poison.notify_ctx = ctx;
}

static void send_notice(const struct poison_detector *poison, const struct request *request,
                        enum forward_notice notice)
{
    if (request->origin != NULL && poison->notify != NULL)
        poison->notify(poison->notify_ctx, request->origin, notice);
}

static void blame_request(const struct poison_detector *poison, struct request *request)
{
    request->result.is_poison = true;
    send_notice(poison, request, FORWARD_NOTICE_POISON);
}

/* ---- steps ---- */

static inline void publish_step(struct poison_detector *poison, struct request *request)
{
    atomic_store_explicit(&poison->step, 0, memory_order_release);
    poison->running = request;
    if (request == NULL)
        return;
    const struct exec_origin *origin = request->origin;
    atomic_store_explicit(&poison->origin, origin == NULL ? 0 : origin->node, memory_order_release);
    if (origin != NULL) {
        atomic_store_explicit(&poison->incarnation, origin->incarnation, memory_order_release);
        atomic_store_explicit(&poison->number, origin->number, memory_order_release);
    }
    atomic_store_explicit(&poison->command, request->command->name, memory_order_release);
    atomic_store_explicit(&poison->step, ++poison->last_step, memory_order_release);
}

/* Reports to the origin node whether this node is executing its suspect. */
static void report_suspect(const struct poison_detector *poison, struct request *request,
                           bool is_running)
{
    if (request_update_reported_state(request, is_running))
        send_notice(poison, request, is_running ? FORWARD_NOTICE_BEGUN : FORWARD_NOTICE_ENDED);
}

struct request *poison_begin_step(struct poison_detector *poison, struct request *request)
{
    struct request *outer = poison->running;
    if (request->origin != NULL && request->origin->is_suspect)
        report_suspect(poison, request, true);
    publish_step(poison, request);
    return outer;
}

/* Returns whether the task uses a processor between its steps, or will in the next turn. */
static bool is_computing(const struct task *task)
{
    if (task->lend != NULL && exec_is_lent(task->shard))
        return true;
    return task->has_scripts && task->request->wait.loads_left == 0 && !task->awaits_shards &&
           !task->suspicion.awaits_log && !task_awaits_transfer(task);
}

void poison_end_step(struct poison_detector *poison, struct request *outer)
{
    struct request *request = poison->running;
    uint64_t overdue = atomic_load_explicit(&poison->overdue_step, memory_order_relaxed);
    /* A task is named again at its end, because the first notice may have been lost with its
     * link. */
    if (overdue == poison->last_step || (request->result.is_poison && request->wait.task == NULL))
        blame_request(poison, request);
    if (request->origin != NULL && request->origin->is_suspect)
        report_suspect(poison, request,
                       request->wait.task != NULL && is_computing(request->wait.task));
    publish_step(poison, outer);
}

struct exec_step poison_inspect_step(const struct exec *exec)
{
    const struct poison_detector *poison = &exec->tasks->poison;
    struct exec_step step = {.id = atomic_load(&poison->step)};
    step.origin = atomic_load(&poison->origin);
    step.incarnation = atomic_load(&poison->incarnation);
    step.number = atomic_load(&poison->number);
    step.command = atomic_load(&poison->command);
    return atomic_load(&poison->step) == step.id ? step : (struct exec_step){0};
}

void poison_blame_step(struct exec *exec, uint64_t id)
{
    ASSERT(id != 0);
    atomic_store(&exec->tasks->poison.overdue_step, id);
}

/* ---- scripts and lent shards ---- */

static uint64_t time_limit_us(const struct task *task)
{
    const struct exec *exec = task->exec;
    uint64_t threshold_us = exec->limits.busy_threshold_us;
    if (!task->has_scripts || threshold_us == 0 ||
        (exec->tasks->poison.is_stopping && threshold_us > EXEC_POISON_US))
        return EXEC_POISON_US;
    return threshold_us;
}

void poison_count_time(struct exec *exec)
{
    struct poison_detector *poison = &exec->tasks->poison;
    uint64_t passed_us = exec->now.boot_us - poison->counted_us;
    poison->counted_us = exec->now.boot_us;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->tasks->all) {
        struct task *task = CONTAINER_OF(at, struct task, link);
        if (task->request->result.is_poison || !is_computing(task))
            continue;
        task->suspicion.busy_us +=
            passed_us < TURN_COUNTED_MAX_US ? passed_us : TURN_COUNTED_MAX_US;
        if (task->suspicion.busy_us >= time_limit_us(task))
            poison_blame_task(task, task->suspicion.busy_us);
    }
}

void poison_blame_task(struct task *task, uint64_t took_us)
{
    if (task->request->result.is_poison)
        return;
    log_write(task->exec->log, LOG_LEVEL_WARNING,
              "A request (%s) has been running for %llu ms. If this node fails or loses the "
              "leadership, no other node will repeat the request",
              task->request->command->name, (unsigned long long)took_us / 1000);
    blame_request(&task->exec->tasks->poison, task->request);
}

void poison_begin_stopping(struct exec *exec)
{
    exec->tasks->poison.is_stopping = true;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->tasks->all) {
        CONTAINER_OF(at, struct task, link)->suspicion.delays_stop = true;
    }
}

bool poison_delay_stop(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[shard];
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->tasks->all) {
        const struct task *task = CONTAINER_OF(at, struct task, link);
        bool uses_shard = task == es->holder || (task->shard == es && task_txn(task) != NULL);
        if (uses_shard && task->suspicion.delays_stop && !task->request->result.is_poison &&
            is_computing(task))
            return true;
    }
    return false;
}

bool poison_include_lent(const struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (exec_is_lent(&exec->shards[id]) && exec->shards[id].holder->request->result.is_poison)
            return true;
    }
    return false;
}
