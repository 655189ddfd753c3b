#include "exec/task/offload.h"

#include "base/os/crash.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/run.h"
#include "exec/task/suspend.h"

struct offload {
    struct job job;
    struct list link; /* list exec->runs->offloads */
    struct offload_work *work;
    struct exec_shard *es;
    struct run *run; /* NULL: the run was aborted, and the result will be discarded */
    /* For the report of a crash on the helper thread; NULL like `run`. */
    _Atomic(const struct request *) request;
    bool is_done; /* The helper thread has finished. */
};

static void run_offload_job(struct job *job)
{
    struct offload *offload = CONTAINER_OF(job, struct offload, job);
    const void *outer = crash_swap_subject(atomic_load(&offload->request));
    offload->work->run(offload->work);
    (void)crash_swap_subject(outer);
}

static void end_offload_job(struct job *job);

static struct offload *offload_new(struct run *run, struct offload_work *work)
{
    ASSERT(run->shard != NULL && run->is_exclusive && work->run != NULL && work->free != NULL);
    struct offload *offload = mem_zero(sizeof(*offload));
    offload->job = (struct job){.run = run_offload_job, .done = end_offload_job};
    offload->work = work;
    offload->es = run->shard;
    offload->run = run;
    atomic_init(&offload->request, run->request);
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
static enum run_wake submit_offload(struct run *run, struct worker *worker, struct offload *offload)
{
    ASSERT(run->exec->env.context == run);
    ASSERT(!run->is_aborted);
    while (!worker_submit(worker, &offload->job)) {
        if (task_wait_for_next_turn(run, RUN_KEEPS_OBJECTS) == RUN_ABORTED)
            return RUN_ABORTED;
    }
    list_push_back(&run->exec->runs->offloads, &offload->link);
    return RUN_WOKEN;
}

/* Removes the keys of an aborted command from hot memory, because the helper thread may still read
 * their values and no later command may change these. Keys with changes that are not applied yet
 * are removed by hot_drop_unapplied_changes. */
static void remove_keys_from_memory(const struct call *c)
{
    ASSERT(c->is_aborted);
    struct command_key_list list;
    command_key_list_init(&list, c->command, c->argv, c->argc);
    for (int i = 0; i < list.count; i++) {
        struct bytes key = c->argv[list.keys[i].position];
        uint16_t slot = keyspace_slot_of_key(c->shard.hot, c->shard.keyspace, key);
        run_of(c)->exec->counters.paged_out += hot_drop_key(
            c->shard.hot, c->shard.keyspace, hot_key_order(c->shard.hot, slot, key), key);
    }
    command_key_list_fini(&list);
}

/* Discards the offload of an aborted run. If the helper thread is still working,
 * end_offload_job frees the work later. */
static void abandon_offload(struct offload *offload, const struct call *c)
{
    ASSERT(c->is_aborted);
    if (list_is_empty(&offload->link) || offload->is_done) {
        offload_discard(offload); /* The helper thread does not use the work. */
        return;
    }
    offload->run = NULL;
    atomic_store(&offload->request, NULL);
    atomic_store(&offload->work->is_given_up, true);
    remove_keys_from_memory(c);
}

bool offload_run(struct run *run, struct worker *worker, struct offload_work *work)
{
    ASSERT(run->exec->env.context == run);
    struct offload *offload = offload_new(run, work);
    ASSERT(run->shard->holder == run || NODE_MUTANT(holder_is_ignored));
    enum run_wake wake = submit_offload(run, worker, offload);
    while (wake == RUN_WOKEN && !offload->is_done)
        wake = task_suspend(run, RUN_KEEPS_OBJECTS);
    if (wake == RUN_ABORTED) {
        abandon_offload(offload, &run->call);
        return false;
    }
    ASSERT(offload->is_done);
    offload_free(offload);
    return true;
}

/* Wakes the run whose offload has finished, or frees the work of an aborted run. */
static void end_offload_job(struct job *job)
{
    struct offload *offload = CONTAINER_OF(job, struct offload, job);
    ASSERT(!offload->is_done);
    ASSERT(offload->run == NULL || offload->run->request->wait.run == offload->run);
    offload->is_done = true;
    if (offload->run == NULL)
        offload_discard(offload);
    else
        schedule_ready(offload->es->exec, offload->run->request);
}

/* Only signals the helper threads. The suspended runs continue and end when the threads have
 * returned. */
void offload_cancel_all(struct exec *exec)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->runs->offloads) {
        struct offload *offload = CONTAINER_OF(at, struct offload, link);
        atomic_store(&offload->work->is_given_up, true);
    }
}

void offload_free_all(struct exec *exec)
{
    ASSERT(list_is_empty(&exec->runs->all));
    while (!list_is_empty(&exec->runs->offloads))
        offload_discard(CONTAINER_OF(exec->runs->offloads.next, struct offload, link));
}

size_t offload_count(const struct exec_shard *es)
{
    const struct list *offloads = &es->exec->runs->offloads;
    size_t count = 0;
    for (const struct list *at = offloads->next; at != offloads; at = at->next) {
        const struct offload *offload = CONTAINER_OF(at, struct offload, link);
        count += offload->es == es && !offload->is_done;
    }
    return count;
}
