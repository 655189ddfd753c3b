#include "exec/task/offload.h"

#include "base/os/crash.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"

struct offload {
    struct job job;
    struct list link; /* list exec->tasks->offloads */
    struct offload_work *work;
    struct exec_shard *es;
    struct task *task; /* NULL: the task was aborted, and the result will be discarded */
    /* For the report of a crash on the helper thread; NULL like `task`. */
    _Atomic(const struct request *) request;
    uint64_t took_us;
    bool is_done; /* The helper thread has finished. */
};

static void run_offload_job(struct job *job)
{
    struct offload *offload = CONTAINER_OF(job, struct offload, job);
    const void *outer = crash_swap_subject(atomic_load(&offload->request));
    uint64_t begin_us = exec_measure_us(offload->es->exec);
    offload->work->run(offload->work);
    offload->took_us = exec_measure_us(offload->es->exec) - begin_us;
    (void)crash_swap_subject(outer);
}

static void end_offload_job(struct job *job);

static struct offload *offload_new(struct task *task, struct offload_work *work)
{
    ASSERT(task->shard != NULL && task->is_exclusive && work->run != NULL && work->free != NULL);
    struct offload *offload = mem_zero(sizeof(*offload));
    offload->job = (struct job){.run = run_offload_job, .done = end_offload_job};
    offload->work = work;
    offload->es = task->shard;
    offload->task = task;
    atomic_init(&offload->request, task->request);
    list_init(&offload->link);
    return offload;
}

static void offload_free(struct offload *offload)
{
    list_remove(&offload->link);
    mem_free(offload);
}

static void offload_discard(struct offload *offload)
{
    offload->work->free(offload->work);
    offload_free(offload);
}

/* Submits the job to the worker. While the worker's job queue is full, waits for the next turn and
 * tries again. */
static enum task_wake submit_offload(struct task *task, struct worker *worker,
                                     struct offload *offload)
{
    ASSERT(task->exec->env.context == task);
    ASSERT(!task->is_aborted);
    while (!worker_submit(worker, &offload->job)) {
        if (task_wait_for_next_turn(task, TASK_KEEPS_OBJECTS) == TASK_ABORTED)
            return TASK_ABORTED;
    }
    list_push_back(&task->exec->tasks->offloads, &offload->link);
    return TASK_WOKEN;
}

/* Removes the keys of an aborted command from the object cache, because the helper thread may still
 * read their values and no later command may change these. Keys with changes that are not applied
 * yet are removed by cache_drop_unapplied_changes. */
static void remove_keys_from_memory(const struct call *c)
{
    ASSERT(c->is_aborted);
    struct command_key_list list;
    command_key_list_init(&list, c->command, c->argv, c->argc);
    for (int i = 0; i < list.count; i++) {
        struct bytes key = c->argv[list.keys[i].position];
        uint16_t slot = keyspace_slot_of_key(c->shard.cache, c->shard.keyspace, key);
        task_of(c)->exec->counters.paged_out += cache_drop_key(
            c->shard.cache, c->shard.keyspace, cache_key_order(c->shard.cache, slot, key), key);
    }
    command_key_list_fini(&list);
}

/* Discards the offload of an aborted task. If the helper thread is still working,
 * end_offload_job frees the work later. */
static void abandon_offload(struct offload *offload, const struct call *c)
{
    ASSERT(c->is_aborted);
    if (list_is_empty(&offload->link) || offload->is_done) {
        offload_discard(offload); /* The helper thread does not use the work. */
        return;
    }
    offload->task = NULL;
    atomic_store(&offload->request, NULL);
    atomic_store(&offload->work->is_given_up, true);
    remove_keys_from_memory(c);
}

bool offload_run(struct task *task, struct worker *worker, struct offload_work *work)
{
    ASSERT(task->exec->env.context == task);
    struct offload *offload = offload_new(task, work);
    ASSERT(task->shard->holder == task || NODE_MUTANT(holder_is_ignored));
    enum task_wake wake = submit_offload(task, worker, offload);
    while (wake == TASK_WOKEN && !offload->is_done)
        wake = task_suspend(task, TASK_KEEPS_OBJECTS);
    if (wake == TASK_ABORTED) {
        abandon_offload(offload, &task->call);
        return false;
    }
    ASSERT(offload->is_done);
    task->request->result.busy_us += offload->took_us;
    offload_free(offload);
    return true;
}

/* Wakes the task whose offload has finished, or frees the work of an aborted task. */
static void end_offload_job(struct job *job)
{
    struct offload *offload = CONTAINER_OF(job, struct offload, job);
    ASSERT(!offload->is_done);
    ASSERT(offload->task == NULL || offload->task->request->wait.task == offload->task);
    offload->is_done = true;
    if (offload->task == NULL)
        offload_discard(offload);
    else
        schedule_ready(offload->es->exec, offload->task->request);
}

/* Only signals the helper threads. The suspended tasks continue and end when the threads have
 * returned. */
void offload_cancel_all(struct exec *exec)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->tasks->offloads) {
        struct offload *offload = CONTAINER_OF(at, struct offload, link);
        atomic_store(&offload->work->is_given_up, true);
    }
}

void offload_free_all(struct exec *exec)
{
    ASSERT(list_is_empty(&exec->tasks->all));
    while (!list_is_empty(&exec->tasks->offloads))
        offload_discard(CONTAINER_OF(exec->tasks->offloads.next, struct offload, link));
}

size_t offload_count(const struct exec_shard *es)
{
    const struct list *offloads = &es->exec->tasks->offloads;
    size_t count = 0;
    for (const struct list *at = offloads->next; at != offloads; at = at->next) {
        const struct offload *offload = CONTAINER_OF(at, struct offload, link);
        count += offload->es == es && !offload->is_done;
    }
    return count;
}
