/* Long work of a rule on a helper thread. It uses only memory of the transaction, so unlike
 * exec/task/offload.h it needs no shard, and the fiber always waits for its end. */
#include "base/os/crash.h"
#include "exec/coordinator/txn.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/suspend.h"

/* On the stack of the fiber, which is not freed before the workers have ended. */
struct txn_job {
    struct job job;
    struct txn *txn;
    void (*run)(void *context);
    void *context;
    uint64_t took_us;
};

static void run_job(struct job *job)
{
    struct txn_job *own = CONTAINER_OF(job, struct txn_job, job);
    const void *outer = crash_swap_subject(own->txn->request);
    uint64_t begin_us = exec_measure_us(txn_exec(own->txn));
    own->run(own->context);
    own->took_us = exec_measure_us(txn_exec(own->txn)) - begin_us;
    (void)crash_swap_subject(outer);
}

static void end_job(struct job *job)
{
    const struct txn *txn = CONTAINER_OF(job, struct txn_job, job)->txn;
    schedule_ready(txn_exec(txn), txn->request);
}

bool txn_offload(struct txn *txn, void (*run)(void *context), void *context)
{
    struct txn_job own = {{.run = run_job, .done = end_job}, txn, run, context, 0};
    while (!worker_submit(txn_exec(txn)->readers, &own.job)) {
        if (task_wait_for_next_turn(txn_task(txn), TASK_KEEPS_NOTHING) == TASK_ABORTED)
            return txn_await_answers(txn);
    }
    enum task_wake wake = task_suspend(txn_task(txn), TASK_KEEPS_NOTHING);
    txn->request->result.busy_us += own.took_us;
    return txn_await_answers(txn) && wake == TASK_WOKEN;
}

bool txn_pause_after_copy(struct txn *txn, size_t *size)
{
    if (*size / TXN_COPIED_BYTES_PER_WORK < txn_exec(txn)->env.long_work_min)
        return true;
    *size = 0;
    schedule_turn_now(txn_exec(txn));
    (void)task_wait_for_next_turn(txn_task(txn), TASK_KEEPS_NOTHING);
    return txn_await_answers(txn);
}
