#include "exec/task/culprits.h"

#include "exec/state/state.h"
#include "exec/task/run.h"

/* A longer time between two turns counts only this much, because the process may have been
 * frozen. */
enum { TURN_COUNTED_MAX_US = 250000 };

void culprits_set_notice_sender(struct exec *exec,
                                void (*notify)(void *ctx, const struct exec_origin *origin,
                                               enum forward_notice notice),
                                void *ctx)
{
    exec->runs->culprits.notify = notify;
    exec->runs->culprits.notify_ctx = ctx;
}

static void send_notice(const struct culprits *culprits, const struct request *request,
                        enum forward_notice notice)
{
    if (request->origin != NULL && culprits->notify != NULL)
        culprits->notify(culprits->notify_ctx, request->origin, notice);
}

static void blame_request(const struct culprits *culprits, struct request *request)
{
    request->result.is_culprit = true;
    send_notice(culprits, request, FORWARD_NOTICE_CULPRIT);
}

/* ---- steps ---- */

static inline void publish_step(struct culprits *culprits, struct request *request)
{
    atomic_store_explicit(&culprits->step, 0, memory_order_release);
    culprits->running = request;
    if (request == NULL)
        return;
    const struct exec_origin *origin = request->origin;
    atomic_store_explicit(&culprits->home, origin == NULL ? 0 : origin->home, memory_order_release);
    if (origin != NULL) {
        atomic_store_explicit(&culprits->incarnation, origin->incarnation, memory_order_release);
        atomic_store_explicit(&culprits->number, origin->number, memory_order_release);
    }
    atomic_store_explicit(&culprits->command, request->command->name, memory_order_release);
    atomic_store_explicit(&culprits->step, ++culprits->last_step, memory_order_release);
}

/* Reports to the home whether this node is executing its suspect. */
static void report_suspect(const struct culprits *culprits, struct request *request,
                           bool is_running)
{
    if (request_update_reported_state(request, is_running))
        send_notice(culprits, request, is_running ? FORWARD_NOTICE_BEGUN : FORWARD_NOTICE_ENDED);
}

struct request *culprits_begin_step(struct culprits *culprits, struct request *request)
{
    struct request *outer = culprits->running;
    if (request->origin != NULL && request->origin->is_suspect)
        report_suspect(culprits, request, true);
    publish_step(culprits, request);
    return outer;
}

/* Returns whether the run uses a processor between its steps, or will in the next turn. */
static bool is_computing(const struct run *run)
{
    if (run->lend != NULL && exec_is_lent(run->shard))
        return true;
    return run->has_scripts && run->request->wait.loads_left == 0 && !run->awaits_shards &&
           !run->suspicion.awaits_log;
}

void culprits_end_step(struct culprits *culprits, struct request *outer)
{
    struct request *request = culprits->running;
    uint64_t overdue = atomic_load_explicit(&culprits->overdue_step, memory_order_relaxed);
    /* A run is named again at its end, because the first notice may have been lost with its
     * link. */
    if (overdue == culprits->last_step || (request->result.is_culprit && request->wait.run == NULL))
        blame_request(culprits, request);
    if (request->origin != NULL && request->origin->is_suspect)
        report_suspect(culprits, request,
                       request->wait.run != NULL && is_computing(request->wait.run));
    publish_step(culprits, outer);
}

struct exec_step culprits_inspect_step(const struct exec *exec)
{
    const struct culprits *culprits = &exec->runs->culprits;
    struct exec_step step = {.id = atomic_load(&culprits->step)};
    step.home = atomic_load(&culprits->home);
    step.incarnation = atomic_load(&culprits->incarnation);
    step.number = atomic_load(&culprits->number);
    step.command = atomic_load(&culprits->command);
    return atomic_load(&culprits->step) == step.id ? step : (struct exec_step){0};
}

void culprits_blame_step(struct exec *exec, uint64_t id)
{
    ASSERT(id != 0);
    atomic_store(&exec->runs->culprits.overdue_step, id);
}

/* ---- scripts and lent shards ---- */

static uint64_t time_limit_us(const struct run *run)
{
    const struct exec *exec = run->exec;
    uint64_t threshold_us = exec->limits.busy_threshold_us;
    if (!run->has_scripts || threshold_us == 0 ||
        (exec->runs->culprits.is_stopping && threshold_us > EXEC_CULPRIT_US))
        return EXEC_CULPRIT_US;
    return threshold_us;
}

void culprits_count_time(struct exec *exec)
{
    struct culprits *culprits = &exec->runs->culprits;
    uint64_t passed_us = exec->now.boot_us - culprits->counted_us;
    culprits->counted_us = exec->now.boot_us;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->runs->all) {
        struct run *run = CONTAINER_OF(at, struct run, link);
        if (run->request->result.is_culprit || !is_computing(run))
            continue;
        run->suspicion.busy_us += passed_us < TURN_COUNTED_MAX_US ? passed_us : TURN_COUNTED_MAX_US;
        if (run->suspicion.busy_us >= time_limit_us(run))
            culprits_blame_task(run, run->suspicion.busy_us);
    }
}

void culprits_blame_task(struct run *run, uint64_t took_us)
{
    if (run->request->result.is_culprit)
        return;
    log_write(run->exec->log, LOG_LEVEL_WARNING,
              "A request (%s) has been running for %llu ms. If this node fails or loses the "
              "leadership, no other node will repeat the request",
              run->request->command->name, (unsigned long long)took_us / 1000);
    blame_request(&run->exec->runs->culprits, run->request);
}

void culprits_begin_stopping(struct exec *exec)
{
    exec->runs->culprits.is_stopping = true;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->runs->all) {
        CONTAINER_OF(at, struct run, link)->suspicion.delays_stop = true;
    }
}

bool culprits_delay_stop(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[shard];
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->runs->all) {
        const struct run *run = CONTAINER_OF(at, struct run, link);
        bool uses_shard = run == es->holder || (run->shard == es && task_txn(run) != NULL);
        if (uses_shard && run->suspicion.delays_stop && !run->request->result.is_culprit &&
            is_computing(run))
            return true;
    }
    return false;
}

bool culprits_include_lent(const struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (exec_is_lent(&exec->shards[id]) && exec->shards[id].holder->request->result.is_culprit)
            return true;
    }
    return false;
}
