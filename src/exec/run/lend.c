#include "exec/run/lend.h"

#include "base/mem.h"
#include "base/mutants.h"
#include "commands/call_run.h"
#include "exec/background/evict.h"
#include "exec/background/memory.h"
#include "exec/run/suspend.h"
#include "exec/state/effects.h"
#include "exec/state/entry.h"
#include "exec/state/events.h"
#include "exec/state/queue.h"
#include "os/crash.h"

/* A keyspace event that the command has reported on the helper thread. In lend->events, the key
 * follows the struct. */
struct held_event {
    const char *event;
    size_t key_size;
    int database;
    char event_class;
};

/* One command, or one encoded entry, that moves to a helper thread. It returns to the event loop to
 * load a cold key, and then moves to the thread again. */
struct lend {
    struct job job;
    struct run *run;
    struct exec_shard *es;
    struct hot *hot;     /* the hot memory of the shard */
    struct call_env env; /* used instead of exec->env, which belongs to the event loop */
    struct call_env *loop_env;
    struct buf reply; /* the reply of the command; the client's buffer belongs to the loop */
    struct reply_bound bound;
    struct reply loop_reply;
    struct buf events;
    bool has_events; /* keyspace events are enabled */
    struct lent_figures figures;
};

const struct lent_figures *exec_lent_figures(const struct exec_shard *es)
{
    ASSERT(exec_is_lent(es));
    return &es->lent->figures;
}

uint64_t exec_last_change_index(const struct exec_shard *es)
{
    if (exec_is_lent(es))
        return es->lent->figures.last_change_index;
    return exec_entry_has_content(es, es->hot) ? es->hot->open_index
                                               : hot_last_change_index(es->hot);
}

/* ---- on the event loop: lending a shard and taking it back ---- */

/* Resumes the fiber of the run on the helper thread, until the fiber needs the event loop. */
static void run_lend_job(struct job *job)
{
    struct lend *lend = CONTAINER_OF(job, struct lend, job);
    const void *outer = crash_swap_subject(lend->run->request);
    bool is_suspended = fiber_resume(lend->run->fiber);
    (void)crash_swap_subject(outer);
    ASSERT(is_suspended); /* The fiber ends on the event loop, to which its pool belongs. */
}

static void end_lend_job(struct job *job);

static struct lend *lend_new(struct run *run)
{
    ASSERT(run->lend == NULL && run->shard != NULL && run->is_exclusive);
    struct lend *lend = mem_zero(sizeof(*lend));
    lend->job = (struct job){.run = run_lend_job, .done = end_lend_job};
    lend->run = run;
    lend->es = run->shard;
    lend->hot = run->shard->hot;
    run->lend = lend;
    return lend;
}

static void lend_free(struct lend *lend)
{
    ASSERT(!exec_is_lent(lend->es) && lend->reply.size == 0);
    lend->run->lend = NULL;
    buf_free(&lend->events);
    mem_free(lend);
}

static void note_figures(struct lend *lend)
{
    const struct exec_shard *es = lend->es;
    struct lent_figures *figures = &lend->figures;
    ASSERT(!exec_is_lent(es));
    figures->memory = hot_memory(es->hot);
    figures->memory_after_evictions = exec_memory_of_shard_after_evictions(es);
    figures->data = hot_data_size(es->hot);
    figures->last_change_index = exec_last_change_index(es);
    figures->garbage_count = exec_garbage_count_of_shard(es);
    figures->filters = hot_filter_statistics(es->hot);
    for (int i = 0; i < HOT_DATABASES; i++)
        figures->databases[i] = exec_database_counts_of_shard(es, i);
}

void exec_lend_shard(struct run *run)
{
    struct exec_shard *es = run->shard;
    struct lend *lend = run->lend;
    ASSERT(run->wants_helper && es->holder == run && !exec_is_lent(es));
    run->wants_helper = false;
    note_figures(lend);
    signals_hold(&es->hot->signals);
    es->lent = lend;
    es->hot = NULL;
    run->keeps_objects = true;
    run->exec->counters.suspensions++;
    bool is_submitted = worker_submit(run->exec->readers, &lend->job);
    ASSERT(is_submitted); /* move_to_helper has waited for room in the job queue. */
}

/* Handles the jobs that have waited for the shard. */
static void handle_held_jobs(struct exec_shard *es)
{
    ASSERT(!exec_is_lent(es));
    struct job *job = es->held_jobs;
    es->held_jobs = NULL;
    while (job != NULL) {
        struct job *next = job->next;
        job->next = NULL;
        job->done(job);
        job = next;
    }
}

static void end_lend(struct lend *lend)
{
    struct exec_shard *es = lend->es;
    ASSERT(es->lent == lend && es->holder == lend->run);
    es->lent = NULL;
    es->hot = lend->hot;
    lend->run->keeps_objects = true; /* until the fiber runs again */
    signals_release(&es->hot->signals);
    handle_held_jobs(es);
    es->exec->wake_now = true; /* Deferred loads may have waited for the shard. */
    if (!exec_has_unprocessed_loss(es)) {
        exec_make_request_ready(es->exec, lend->run->request);
        return;
    }
    /* The next exec_update_leadership aborts the run before it can continue. */
    list_push_back(&es->exec->next_turn, &lend->run->request->wait.link);
}

void exec_take_shard_back(struct exec_shard *es)
{
    if (!exec_is_lent(es))
        return;
    struct lend *lend = es->lent;
    worker_take_job(es->exec->readers, &lend->job);
    end_lend(lend);
}

void exec_abandon_lend(struct exec_shard *es)
{
    struct lend *lend = es->lent;
    if (lend == NULL)
        return;
    es->lent = NULL;
    es->hot = lend->hot;
    signals_release(&es->hot->signals);
    buf_free(&lend->reply);
    lend_free(lend);
}

static void end_lend_job(struct job *job)
{
    end_lend(CONTAINER_OF(job, struct lend, job));
}

bool exec_hold_job_if_lent(struct exec_shard *es, struct job *job, job_fn *done)
{
    if (!exec_is_lent(es))
        return false;
    struct job **last = &es->held_jobs;
    while (*last != NULL)
        last = &(*last)->next;
    *last = job;
    job->done = done;
    return true;
}

/* ---- on the fiber: moving to the helper thread and back ---- */

/* Suspends the fiber; exec_resume_run then calls exec_lend_shard. Returns true on the helper
 * thread, or false on the event loop if the job queue is full. In both cases, the objects that the
 * command has found are valid: no entry of the shard is applied in between. */
static bool move_to_helper(struct run *run)
{
    ASSERT(run->exec->env.context == run && !exec_is_lent(run->shard));
    if (worker_is_full(run->exec->readers))
        return false;
    exec_separate_earlier_changes(run);
    run->wants_helper = true;
    fiber_yield(run->fiber);
    return true;
}

/* Returns on the event loop. */
static void return_to_loop(struct run *run)
{
    fiber_yield(run->fiber);
    ASSERT(run->exec->env.context == run && !exec_is_lent(run->shard));
    run->keeps_objects = false;
}

/* ---- long commands ---- */

/* Loads a cold key for a command on the helper thread. Only the event loop can do this. */
static bool load_cold_key_from_helper(struct call *c, uint64_t order, struct bytes key,
                                      bool needs_value)
{
    struct run *run = run_of(c);
    struct lend *lend = run->lend;
    return_to_loop(run);
    call_set_env(c, lend->loop_env);
    /* If the key cannot be loaded, the command changes nothing more and ends soon. */
    if (run->is_aborted || !exec_load_cold_key(c, order, key, needs_value))
        return false;
    if (move_to_helper(run))
        call_set_env(c, &lend->env);
    return true;
}

static void hold_event(struct call *c, char event_class, const char *event, struct bytes key)
{
    struct lend *lend = run_of(c)->lend;
    struct held_event held = {
        .event = event, .key_size = key.size, .database = c->database, .event_class = event_class};
    if (!lend->has_events)
        return;
    buf_append(&lend->events, bytes_of(&held, sizeof(held)));
    buf_append(&lend->events, key);
}

static void record_held_events(struct lend *lend)
{
    size_t at = 0;
    while (at < lend->events.size) {
        struct held_event held;
        memcpy(&held, lend->events.data + at, sizeof(held));
        at += sizeof(held);
        exec_record_event(lend->es, held.database, held.event_class, held.event,
                          bytes_of(lend->events.data + at, held.key_size));
        at += held.key_size;
    }
    ASSERT(at == lend->events.size);
}

/* Gives the command its own environment and reply buffer, because the event loop uses the usual
 * ones for other clients. */
static void prepare_lent_call(struct lend *lend, struct call *c)
{
    ASSERT(lend->run == run_of(c));
    lend->has_events = lend->run->exec->limits.events[0] != 0;
    lend->loop_env = c->env;
    lend->env = *c->env;
    lend->env.load_cold_key = load_cold_key_from_helper;
    lend->env.notify = hold_event;
    lend->env.keyspace_hits = lend->env.keyspace_misses = 0;
    lend->env.expired_keys = lend->env.expired_subkeys = 0;
    lend->loop_reply = c->reply;
    if (c->reply.bound != NULL)
        lend->bound = (struct reply_bound){.size_max = c->reply.bound->size_max};
}

static void use_lent_call(struct lend *lend, struct call *c)
{
    call_set_env(c, &lend->env);
    struct reply reply = c->reply;
    reply.out = &lend->reply;
    reply.bound = lend->loop_reply.bound == NULL ? NULL : &lend->bound;
    (void)call_swap_reply(c, reply);
}

/* A command without a fiber cannot be suspended. It returns at once and is started again on a fiber
 * (run_without_fiber). Two kinds of commands stay on the event loop: those that may wait for a key,
 * because a run cannot do this, and commands inside a run that uses all shards. */
enum call_thread exec_move_command_to_helper(struct call *c)
{
    struct run *run = run_of(c);
    if (run == NULL)
        return (c->command->flags & CMD_BLOCKING) == 0 ? CALL_NEEDS_FIBER : CALL_SAME_THREAD;
    if (run->shard == NULL || !run->is_exclusive || run->lend != NULL)
        return CALL_SAME_THREAD;
    ASSERT(c == &run->call);
    struct lend *lend = lend_new(run);
    prepare_lent_call(lend, c);
    if (!move_to_helper(run)) {
        lend_free(lend);
        return CALL_SAME_THREAD;
    }
    use_lent_call(lend, c);
    return CALL_HELPER_THREAD;
}

void exec_return_command_to_loop(struct call *c)
{
    struct run *run = run_of(c);
    struct lend *lend = run->lend;
    if (c->env == &lend->env)
        return_to_loop(run);
    call_set_env(c, lend->loop_env);
    c->env->keyspace_hits += lend->env.keyspace_hits;
    c->env->keyspace_misses += lend->env.keyspace_misses;
    c->env->expired_keys += lend->env.expired_keys;
    c->env->expired_subkeys += lend->env.expired_subkeys;
    (void)call_swap_reply(c, lend->loop_reply);
    if (lend->bound.is_exceeded)
        c->reply.bound->is_exceeded = true;
    reply_move_from(&c->reply, &lend->reply);
    if (!run->is_aborted)
        record_held_events(lend);
    lend_free(lend);
}

/* ---- large entries ---- */

/* Encoding so many bytes of rows takes about a microsecond, which is one unit of call_expect_work.
 */
enum { ENTRY_BYTES_PER_WORK = 512 };

void exec_close_entry_of_run(struct run *run)
{
    struct exec_shard *es = run->shard;
    /* An open entry of a run that does not hold its shard belongs to other requests. */
    bool has_entry = es != NULL && run->is_exclusive && !run->is_replica && !run->is_aborted;
    if (!has_entry)
        return;
    bool is_large = es->hot->is_open && exec_run_has_changes(run) &&
                    es->hot->open_size / ENTRY_BYTES_PER_WORK >= run->exec->env.long_work_min;
    /* The writes of earlier requests must be proposed in this turn (server/session/order.h). */
    if (is_large && !NODE_MUTANT(runs_delay_earlier_writes))
        exec_separate_earlier_changes(run);
    hot_clear_savepoint(es->hot);
    if (!is_large)
        return;
    exec_record_effect_of_run(run);
    struct lend *lend = lend_new(run);
    struct buf payload = {0};
    bool has_moved = move_to_helper(run);
    exec_encode_entry(es, lend->hot, &payload);
    if (has_moved)
        return_to_loop(run);
    lend_free(lend);
    if (!run->is_aborted) {
        exec_propose_entry(es, &payload);
        return;
    }
    buf_free(&payload); /* hot_drop_unapplied_changes drops the changes. */
    run->request->result.is_recorded = false;
}
