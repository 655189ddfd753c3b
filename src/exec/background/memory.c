#include "exec/background/memory.h"

#include "base/mem.h"
#include "exec/background/evict.h"
#include "exec/run/lend.h"

enum {
    PAGE_OUT_TRIES_MAX = 4096, /* maximum number of objects examined per turn and shard */
    /* If keys are evicted to save memory, objects are paged out only when the memory exceeds its
     * limit by this part: on a full disk, for instance, no key can be evicted. */
    PAGE_OUT_SLACK_SHARE = 16,
    FULL_SHARE = 32, /* The memory is full if less than this part is free. */
};

struct free_job {
    struct job job;
    struct garbage garbage;
    uint64_t count;
};

/* ---- paging out ---- */

static uint64_t memory_of_shard(const struct exec_shard *es)
{
    return exec_is_lent(es) ? exec_lent_figures(es)->memory : hot_memory(es->hot);
}

uint64_t exec_hot_memory(const struct exec *exec)
{
    return exec_sum_of_shards(exec, memory_of_shard);
}

static uint64_t data_size_of_shard(const struct exec_shard *es)
{
    return exec_is_lent(es) ? exec_lent_figures(es)->data : hot_data_size(es->hot);
}

uint64_t exec_data_size(const struct exec *exec)
{
    return exec_sum_of_shards(exec, data_size_of_shard);
}

bool exec_expects_cold_keys(const struct exec *exec)
{
    return !exec->limits.evicts_from_memory && exec_data_size(exec) > exec->limits.memory_max / 2;
}

void exec_reserve_memory(struct exec *exec, uint64_t size)
{
    exec->reserved_memory = size;
}

static uint64_t object_memory_max(const struct exec *exec)
{
    uint64_t max = exec->limits.memory_max;
    return exec->reserved_memory < max / 2 ? max - exec->reserved_memory : max - max / 2;
}

static void page_out_tokens(struct exec_shard *es)
{
    if (exec_has_objects_in_use(es) || es->hot->is_only_copy ||
        es->hot->databases[HOT_TOKENS]->table.count == 0)
        return;
    uint64_t memory = hot_token_memory(es->hot), memory_max = exec_token_memory_max(es);
    if (memory > memory_max)
        es->exec->counters.paged_out += hot_page_out_tokens(
            es->hot, memory - memory_max, PAGE_OUT_TRIES_MAX, prng_next(&es->exec->prng));
}

/* Reduces the memory of all objects to the limit. Each shard pages out a part in proportion to its
 * memory. */
static void page_out_objects(struct exec *exec)
{
    uint64_t memory_max = object_memory_max(exec);
    uint64_t memory = exec_memory_after_evictions(exec);
    if (exec->limits.evicts_from_memory)
        memory_max += memory_max / PAGE_OUT_SLACK_SHARE;
    exec->is_memory_full = memory > memory_max - memory_max / FULL_SHARE;
    if (memory <= memory_max)
        return;
    uint64_t begin_us = exec->measure_us == NULL ? 0 : exec->measure_us();
    double share = (double)(memory - memory_max) / (double)memory;
    ASSERT(share > 0 && share <= 1);
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct hot *hot = exec->shards[id].hot;
        if (exec_has_objects_in_use(&exec->shards[id]))
            continue;
        ASSERT(!exec_is_lent(&exec->shards[id]));
        uint64_t bytes = (uint64_t)((double)hot_memory(hot) * share) + 1;
        exec->counters.paged_out +=
            hot_page_out_objects(hot, bytes, PAGE_OUT_TRIES_MAX, prng_next(&exec->prng));
    }
    if (exec->measure_us != NULL)
        exec->delays.page_out_us += exec->measure_us() - begin_us;
}

/* ---- freeing garbage ---- */

/* Frees the garbage of a job on the helper thread. Freeing a database or a value with a million
 * elements would block the loop for too long. */
static void free_garbage_of_job(struct job *job)
{
    garbage_free(&CONTAINER_OF(job, struct free_job, job)->garbage);
}

uint64_t exec_garbage_count_of_shard(const struct exec_shard *es)
{
    if (exec_is_lent(es))
        return exec_lent_figures(es)->garbage_count;
    return garbage_count(&es->hot->garbage);
}

uint64_t exec_garbage_count(const struct exec *exec)
{
    return exec_sum_of_shards(exec, exec_garbage_count_of_shard);
}

static void count_freed_garbage(struct job *job)
{
    struct free_job *work = CONTAINER_OF(job, struct free_job, job);
    struct exec *exec = job->owner;
    ASSERT(exec->counters.freeing >= work->count);
    exec->counters.freeing -= work->count;
    exec->counters.freed += work->count;
    mem_free(work);
}

/* Passes the garbage of the shard to the helper thread, which frees it. */
static void start_garbage_job(struct exec_shard *es)
{
    struct exec *exec = es->exec;
    struct hot *hot = es->hot;
    if (exec_is_lent(es))
        return;
    if (garbage_is_empty(&hot->garbage) || worker_is_full(exec->freer))
        return;
    if (es->offload_count > 0)
        return; /* Do not free yet: an offload may still be reading one of these values. */
    struct free_job *work = mem_zero(sizeof(*work));
    work->count = exec_garbage_count_of_shard(es);
    work->job =
        (struct job){.run = free_garbage_of_job, .done = count_freed_garbage, .owner = exec};
    work->garbage = garbage_take(&hot->garbage);
    bool is_submitted = worker_submit(exec->freer, &work->job);
    ASSERT(is_submitted);
    exec->counters.freeing += work->count;
}

void exec_reduce_memory(struct exec *exec)
{
    ASSERT(exec->env.context == NULL);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        page_out_tokens(&exec->shards[id]);
    page_out_objects(exec);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        start_garbage_job(&exec->shards[id]);
}
