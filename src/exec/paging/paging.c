#include "exec/paging/paging.h"

#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "commands/core/call_run.h"
#include "data/keyspace/cache_pages.h"
#include "exec/catalog/following.h"
#include "exec/load/load.h"
#include "exec/paging/conversion.h"
#include "exec/paging/search.h"
#include "exec/state/settings.h"

enum {
    /* A smaller value is loaded in about a millisecond, and never gets an index by its size. */
    PAGED_SIZE_MIN = 256 << 10,
    /* While all data fit into maxmemory, a value is paged if it exceeds the first of these parts of
     * it. Otherwise a value that clients keep in memory may have the second part. */
    SHARE_IF_DATA_FIT = 2,
    SHARE_IF_DATA_EXCEED = 16,
    /* A value loses its index below this part of the size at which it gets one. */
    KEPT_SHARE = 4,
    LARGE_VALUE_MIN = 32 << 20,   /* part of what the process may need beyond maxmemory */
    LOADED_STRING_MIN = 20 << 20, /* With two copies, such a string fits into the least budget. */
};

struct shard_paging {
    struct conversion conversion;
    struct paging_search search;
};

struct paging {
    bool has_delays; /* at the last paging_continue */
    struct shard_paging *shards;
};

struct paging *paging_new(void)
{
    struct paging *paging = mem_zero(sizeof(*paging));
    paging->shards = stable_array_new(EXEC_SHARDS_MAX, sizeof(*paging->shards));
    return paging;
}

void paging_add_shard(struct exec_shard *es)
{
    struct shard_paging *own = &es->exec->paging->shards[es->id];
    conversion_init(&own->conversion, es);
    paging_search_init(&own->search, es);
}

void paging_free(struct exec *exec)
{
    struct paging *paging = exec->paging;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        conversion_fini(&paging->shards[id].conversion);
        paging_search_fini(&paging->shards[id].search);
    }
    stable_array_free(paging->shards);
    mem_free(paging);
}

static struct shard_paging *paging_of(const struct exec_shard *es)
{
    return &es->exec->paging->shards[es->id];
}

/* ---- the policy ---- */

static uint64_t share_of_memory(const struct exec *exec, uint64_t share)
{
    uint64_t size = exec_object_memory_max(exec) / share;
    return size > PAGED_SIZE_MIN ? size : PAGED_SIZE_MIN;
}

/* Between half of maxmemory and all of it, values keep the form that they have. So data that vary
 * around the limit are not converted back and forth. */
static struct paging_policy choose_sizes(const struct exec *exec)
{
    const struct exec_limits *limits = &exec->limits;
    struct paging_policy policy = {0};
    if (limits->paged_size_min != 0) {
        policy.cache_min = policy.cold_min = limits->paged_size_min;
        policy.kept_min = limits->paged_size_min / KEPT_SHARE;
        return policy;
    }
    if (limits->evicts_from_memory) /* All data are in memory. */
        return (struct paging_policy){
            .cache_min = UINT64_MAX, .cold_min = UINT64_MAX, .kept_min = UINT64_MAX};
    uint64_t data_size = counters_data_size_before_turn(exec);
    uint64_t large = share_of_memory(exec, SHARE_IF_DATA_FIT);
    bool fits = data_size <= exec_object_memory_max(exec);
    policy.cache_min = fits ? large : share_of_memory(exec, SHARE_IF_DATA_EXCEED);
    policy.cold_min = fits ? large : PAGED_SIZE_MIN;
    policy.kept_min =
        (data_size <= exec_object_memory_max(exec) / 2 ? large : PAGED_SIZE_MIN) / KEPT_SHARE;
    return policy;
}

uint64_t paging_large_value_max(const struct exec *exec)
{
    return exec->limits.memory_max > LARGE_VALUE_MIN ? exec->limits.memory_max : LARGE_VALUE_MIN;
}

static struct paging_policy choose_policy(const struct exec *exec, bool is_stopping)
{
    struct paging_policy policy = choose_sizes(exec);
    policy.converts = exec->refusal.error == NULL && !is_stopping;
    policy.string_loaded_max =
        exec->limits.memory_max > LOADED_STRING_MIN ? exec->limits.memory_max : LOADED_STRING_MIN;
    policy.string_min =
        policy.cold_min < policy.string_loaded_max ? policy.cold_min : policy.string_loaded_max;
    policy.limits = PAGE_LIMITS_DEFAULT;
    if (exec->limits.page_rows_max != 0)
        policy.limits.rows_max = exec->limits.page_rows_max;
    return policy;
}

/* ---- each turn ---- */

void paging_continue(struct exec *exec, bool is_stopping)
{
    const struct paging_policy common = choose_policy(exec, is_stopping);
    exec->paging->has_delays = false;
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        if (exec_is_lent(es))
            continue;
        struct paging_policy policy = common;
        policy.converts &=
            exec_leads(es) && es->stall.reason == NULL && !following_is_full_sync(es);
        policy.refused_id = conversion_refused_id(&paging_of(es)->conversion);
        cache_set_paging_policy(es->cache, &policy);
        conversion_continue(&paging_of(es)->conversion);
        exec->paging->has_delays |= conversion_may_use_reserve(&paging_of(es)->conversion);
        loader_limit_conversion_wait(es);
        paging_search_continue(&paging_of(es)->search);
    }
}

bool paging_has_conversion_work(const struct exec_shard *es)
{
    return conversion_has_work(&paging_of(es)->conversion);
}

void paging_continue_conversion(struct exec_shard *es)
{
    conversion_continue(&paging_of(es)->conversion);
}

bool paging_has_delays(const struct exec *exec)
{
    return exec->paging->has_delays;
}

void paging_record_entry(struct exec_shard *es, const struct entry *entry)
{
    conversion_record_entry(&paging_of(es)->conversion, entry);
}

/* ---- requests that wait ---- */

static bool uses_elements_of_key(const struct queued *command, struct bytes key)
{
    if (!call_needs_values(command->command, command->argv, command->argc))
        return false;
    struct command_key_list list;
    bool is_found = false;
    command_key_list_init(&list, command->command, command->argv, command->argc);
    for (int i = 0; i < list.count && !is_found; i++)
        is_found = bytes_equal(command->argv[list.keys[i].position], key);
    command_key_list_fini(&list);
    return is_found;
}

/* Any argument counts, so that the commands of the batch need not be looked up. */
static bool batch_names_key(struct bytes data, struct bytes key)
{
    struct upstream_batch batch;
    struct upstream_item item;
    struct buf args = {0};
    bool is_found = false, is_valid = upstream_batch_parse(data, &batch);
    while (is_valid && !is_found && upstream_item_read(&batch.items, &args, &item)) {
        for (int i = 1; i < item.argc && !is_found; i++)
            is_found = bytes_equal(item.argv[i], key);
    }
    buf_free(&args);
    return is_found;
}

/* Keys of other databases with the same name wait as well, because a transaction or script may
 * select another database. A read changes a value if it finds expired elements. */
bool paging_would_disturb_conversion(const struct exec_shard *es, const struct request *request)
{
    const struct conversion *conversion = &paging_of(es)->conversion;
    if ((!request_may_write(request) && !conversion->has_expiring_elements) ||
        conversion_admits_request(conversion, request))
        return false;
    if (conversion_stops_scripts(conversion) && request_runs_scripts(request))
        return true;
    if (request->queue == NULL && strcmp(request->command->name, UPSTREAM_REQUEST) == 0)
        return batch_names_key(request->argv[2], buf_bytes(&conversion->key.name));
    const struct queued only = {request->command, request->argv, request->argc};
    const struct queued *commands = request->queue == NULL ? &only : request->queue;
    int count = request->queue == NULL ? 1 : request->queue_count;
    for (int i = 0; i < count; i++) {
        if (uses_elements_of_key(&commands[i], buf_bytes(&conversion->key.name)))
            return true;
    }
    return false;
}
