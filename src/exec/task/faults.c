#include "exec/task/faults.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "data/keyspace/hot_pages.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/state/state.h"
#include "exec/task/suspend.h"
#include "router/slots/router.h"

enum {
    /* A command starts again at most this often. A value with ten million elements has four levels
     * of pages, and many commands use two orders. */
    RESTARTS_MAX = 9,
    /* A command may keep pages of this part of maxmemory, but at least of this size. */
    PINNED_SHARE = 2,
    PINNED_SIZE_MIN = 32 << 20,
    /* What a deleted element needs until it is flushed: in the entry, the row buffer and the batch.
     * Measured with LTRIM of a million elements. */
    DELETION_SIZE = 150,
};

/* A run that uses all shards has no shard of its own. */
static struct exec_shard *shard_of_pages(const struct call *c)
{
    struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    return exec_shard_of_slot(exec, c->pages.hot->first_slot);
}

void faults_report_damaged_pages(struct call *c)
{
    struct exec_shard *es = shard_of_pages(c);
    struct run *run = run_of(c);
    es->exec->counters.load_errors++;
    loader_log_damaged_pages(es);
    if (run != NULL && run->is_replica && !run->is_aborted)
        task_redirect(run);
}

/* A replica drops the pages of a value with each change, so its reads give up earlier. */
static bool has_restarts_left(const struct request *request)
{
    return request->wait.load_rounds <=
           (request->wait.reads_replica ? LOAD_ROUNDS_MAX : (uint32_t)RESTARTS_MAX);
}

bool faults_may_restart_task(const struct run *run)
{
    const uint32_t never = RUN_ALL_SHARDS | RUN_EXTERNAL;
    return run->shard != NULL && run->request->step == NULL && !run->call.in_transaction &&
           run->lend == NULL && (run->request->command->runs & never) == 0 &&
           !task_has_changes(run);
}

/* Returns whether the command has exceeded its memory. A command that deletes many elements frees
 * their pages, but its rows grow. The changed pages of a transaction or script stay in memory after
 * their command, so it must not add more than one command may pin. */
static bool uses_too_much_memory(const struct exec_shard *es, const struct call *c)
{
    uint64_t memory_max = es->exec->limits.memory_max;
    uint64_t pinned_max = memory_max / PINNED_SHARE;
    pinned_max = pinned_max > PINNED_SIZE_MIN ? pinned_max : PINNED_SIZE_MIN;
    const struct edit *edit = es->hot->pages->edit;
    const struct pager *pager = &es->hot->pages->pager;
    return pager->pinned_size + pager->deleted_count * DELETION_SIZE > pinned_max ||
           (edit != NULL && edit->rows != NULL &&
            edit->rows->size - edit->rows_before > pinned_max) ||
           c->reply.out->size > c->pages.reply_begin + paging_large_value_max(es->exec) ||
           (c->pages.memory_before != 0 && c->changes > 0 &&
            hot_paged_totals(es->hot).memory > c->pages.memory_before + pinned_max &&
            counters_object_memory(es->exec) > memory_max);
}

/* While a run keeps objects, nothing else frees memory of its shard. */
static void make_room_for_pages(struct exec_shard *es)
{
    uint64_t memory = counters_object_memory(es->exec), memory_max = es->exec->limits.memory_max;
    if (memory > memory_max)
        (void)hot_drop_pages(es->hot, memory - memory_max);
}

/* Returns CALL_PAGES_LOADED if the run must wait for the pages. */
static enum call_page_result choose_reaction(struct exec_shard *es, const struct call *c)
{
    const struct run *run = run_of(c);
    if (c->is_aborted || (run != NULL && run->is_aborted))
        return CALL_PAGES_UNREADABLE;
    if (run == NULL) {
        /* A command that writes has a run. */
        ASSERT(es->hot->pages->edit == NULL && c->changes == 0);
        return has_restarts_left(es->exec->loader->request) ? CALL_PAGES_AWAITED
                                                            : CALL_PAGES_NEED_FIBER;
    }
    ASSERT(es->holder == run || NODE_MUTANT(holder_is_ignored));
    if (faults_may_restart_task(run) && has_restarts_left(run->request))
        return CALL_PAGES_AWAITED;
    make_room_for_pages(es);
    /* An import cannot continue after a failed command. */
    if (call_is_from_upstream(c))
        return CALL_PAGES_LOADED;
    return uses_too_much_memory(es, c) ? CALL_PAGES_TOO_MANY : CALL_PAGES_LOADED;
}

static enum call_page_result wait_for_pages(struct run *run)
{
    enum run_wake wake = task_wait_for_loads(run, RUN_KEEPS_OBJECTS);
    if (wake == RUN_FAILED && run->is_replica)
        task_redirect(run); /* The leader may be able to read the pages. */
    return wake == RUN_WOKEN ? CALL_PAGES_LOADED : CALL_PAGES_UNREADABLE;
}

enum call_page_result faults_load_pages(struct call *c, struct paged *paged,
                                        struct page_read **reads, size_t count)
{
    struct exec_shard *es = shard_of_pages(c);
    struct run *run = run_of(c);
    enum call_page_result reaction = choose_reaction(es, c);
    if (reaction != CALL_PAGES_LOADED && reaction != CALL_PAGES_AWAITED) {
        for (size_t i = 0; i < count; i++)
            mem_free(reads[i]);
        return reaction;
    }
    es->exec->counters.page_faults++;
    struct keyspace *keyspace = hot_find_keyspace_of_paged(es->hot, paged);
    for (size_t i = 0; i < count; i++)
        loader_join(loader_load_page(es, keyspace, paged, reads[i]),
                    run != NULL ? run->request : es->exec->loader->request);
    return reaction == CALL_PAGES_AWAITED ? reaction : wait_for_pages(run);
}
