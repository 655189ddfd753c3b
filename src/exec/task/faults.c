#include "exec/task/faults.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "data/keyspace/cache_pages.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/state/state.h"
#include "exec/task/suspend.h"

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

/* A task that uses all shards has no shard of its own. */
static struct exec_shard *shard_of_pages(const struct call *c)
{
    struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    return exec_shard_of_slot(exec, c->pages.cache->first_slot);
}

void faults_report_damaged_pages(struct call *c)
{
    struct exec_shard *es = shard_of_pages(c);
    struct task *task = task_of(c);
    es->exec->counters.load_errors++;
    loader_log_damaged_pages(es);
    if (task != NULL && task->is_replica && !task->is_aborted)
        task_redirect(task);
}

/* A replica drops the pages of a value with each change, so its reads give up earlier. */
static bool has_restarts_left(const struct request *request)
{
    return request->wait.load_rounds <=
           (request->wait.reads_replica ? LOAD_ROUNDS_MAX : (uint32_t)RESTARTS_MAX);
}

bool faults_may_restart_task(const struct task *task)
{
    const uint32_t never = RUN_ALL_SHARDS | RUN_EXTERNAL;
    return task->shard != NULL && task->request->step == NULL && !task->call.in_transaction &&
           task->lend == NULL && (task->request->command->runs & never) == 0 &&
           !task_has_changes(task);
}

/* Returns whether the command has exceeded its memory. A command that deletes many elements frees
 * their pages, but its rows grow. The changed pages of a transaction or script stay in memory after
 * their command, so it must not add more than one command may pin. */
static bool uses_too_much_memory(const struct exec_shard *es, const struct call *c)
{
    uint64_t memory_max = es->exec->limits.memory_max;
    uint64_t pinned_max = memory_max / PINNED_SHARE;
    pinned_max = pinned_max > PINNED_SIZE_MIN ? pinned_max : PINNED_SIZE_MIN;
    const struct edit *edit = es->cache->pages->edit;
    const struct pager *pager = &es->cache->pages->pager;
    return pager->pinned_size + pager->deleted_count * DELETION_SIZE > pinned_max ||
           (edit != NULL && edit->rows != NULL &&
            edit->rows->size - edit->rows_before > pinned_max) ||
           c->reply.out->size > c->pages.reply_begin + paging_large_value_max(es->exec) ||
           (c->pages.memory_before != 0 && c->changes > 0 &&
            cache_paged_totals(es->cache).memory > c->pages.memory_before + pinned_max &&
            counters_object_memory(es->exec) > memory_max);
}

/* While a task keeps objects, nothing else frees memory of its shard. */
static void make_room_for_pages(struct exec_shard *es)
{
    uint64_t memory = counters_object_memory(es->exec), memory_max = es->exec->limits.memory_max;
    if (memory > memory_max)
        (void)cache_drop_pages(es->cache, memory - memory_max);
}

/* Pinned pages displace other objects. Only the rest counts for the budget of the request. */
static uint64_t pinned_size_beyond_maxmemory(const struct exec_shard *es)
{
    uint64_t pinned = es->cache->pages->pager.pinned_size, max = es->exec->limits.memory_max;
    return pinned > max ? pinned - max : 0;
}

/* Returns CALL_PAGES_LOADED if the task must wait for the pages. */
static enum call_page_result choose_reaction(struct exec_shard *es, struct call *c)
{
    const struct task *task = task_of(c);
    if (c->is_aborted || (task != NULL && task->is_aborted))
        return CALL_PAGES_UNREADABLE;
    if (task == NULL) {
        /* A command that writes has a task. */
        ASSERT(es->cache->pages->edit == NULL && c->changes == 0);
        return has_restarts_left(es->exec->loader->request) ? CALL_STARTS_AGAIN
                                                            : CALL_PAGES_NEED_FIBER;
    }
    ASSERT(es->holder == task || NODE_MUTANT(holder_is_ignored));
    if (faults_may_restart_task(task) && has_restarts_left(task->request))
        return CALL_STARTS_AGAIN;
    make_room_for_pages(es);
    /* An import cannot continue after a failed command. */
    if (call_is_from_upstream(c))
        return CALL_PAGES_LOADED;
    c->budget.kept = pinned_size_beyond_maxmemory(es);
    return uses_too_much_memory(es, c) ? CALL_PAGES_TOO_MANY : CALL_PAGES_LOADED;
}

static enum call_page_result wait_for_pages(struct task *task, const struct exec_shard *es)
{
    enum task_wake wake = task_wait_for_loads(task, TASK_KEEPS_OBJECTS);
    if (wake == TASK_FAILED && task->is_replica)
        task_redirect(task); /* The leader may be able to read the pages. */
    bool continues =
        wake == TASK_WOKEN && (!task->exec->loader->is_memory_full ||
                               task_reserve_memory(task, es->cache->pages->pager.pinned_size));
    return continues ? CALL_PAGES_LOADED : CALL_PAGES_UNREADABLE;
}

enum call_page_result faults_load_pages(struct call *c, struct paged *paged,
                                        struct page_read **reads, size_t count)
{
    struct exec_shard *es = shard_of_pages(c);
    struct task *task = task_of(c);
    enum call_page_result reaction = choose_reaction(es, c);
    if (reaction != CALL_PAGES_LOADED && reaction != CALL_STARTS_AGAIN) {
        for (size_t i = 0; i < count; i++)
            mem_free(reads[i]);
        return reaction;
    }
    es->exec->counters.page_faults++;
    struct keyspace *keyspace = cache_find_keyspace_of_paged(es->cache, paged);
    for (size_t i = 0; i < count; i++)
        loader_join(loader_load_page(es, keyspace, paged, reads[i]),
                    task != NULL ? task->request : es->exec->loader->request);
    return reaction == CALL_STARTS_AGAIN ? reaction : wait_for_pages(task, es);
}
