#include "exec/state/loan.h"

#include "base/util/mem.h"
#include "data/keyspace/cache_pages.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "raft/group/remote.h"
#include "raft/group/split.h"

struct held_job {
    struct job *job;
    job_fn *done;
};

struct lent_database {
    int number;
    struct exec_database_counts counts;
};

struct loan {
    struct object_cache *cache;
    struct job *job;
    struct request *request;
    struct buf held_jobs; /* struct held_job, in the order of their completion */

    /* The measurements of the moment before the loan. */
    struct shard_memory memory;
    uint64_t data_size, garbage_count, last_change_index;
    struct cache_filters filters;
    struct paged_totals paged;
    struct cache_key_counts keys;
    size_t database_count;
    struct lent_database databases[]; /* as in cache->databases */
};

static struct exec_database_counts count_keyspace(const struct keyspace *keyspace)
{
    return (struct exec_database_counts){
        .keys = keyspace->keys,
        .expiring = keyspace->expiring,
        .in_memory = (int64_t)keyspace->table.count,
        .table_memory = keyspace->table.memory,
    };
}

void loan_begin(struct exec_shard *es, struct job *job, struct request *request)
{
    ASSERT(!exec_is_lent(es) && es->holder == request->wait.task);
    struct loan *loan =
        mem_alloc(sizeof(*loan) + es->cache->databases.count * sizeof(loan->databases[0]));
    *loan = (struct loan){
        .cache = es->cache,
        .job = job,
        .request = request,
        .memory = loan_shard_memory(es),
        .data_size = loan_shard_data_size(es),
        .garbage_count = loan_shard_garbage_count(es),
        .last_change_index = loan_last_change_index(es),
        .filters = loan_shard_filters(es),
        .paged = loan_shard_paged_totals(es),
        .keys = loan_shard_key_counts(es),
    };
    CACHE_FOR_EACH(database, es->cache)
        loan->databases[loan->database_count++] =
            (struct lent_database){database->number, count_keyspace(database->keyspace)};
    signals_hold(&es->cache->signals);
    es->loan = loan;
    es->cache = NULL;
    bool is_submitted = worker_submit(es->exec->readers, job);
    ASSERT(is_submitted);
}

void loan_end(struct exec_shard *es)
{
    struct request *request = es->loan->request;
    struct buf held_jobs = es->loan->held_jobs;
    es->exec->ended_loans++;
    es->cache = es->loan->cache;
    mem_free(es->loan);
    es->loan = NULL;
    signals_release(&es->cache->signals);
    for (size_t at = 0; at < held_jobs.size; at += sizeof(struct held_job)) {
        struct held_job held;
        memcpy(&held, held_jobs.data + at, sizeof(held));
        held.done(held.job);
    }
    buf_free(&held_jobs);
    schedule_turn_now(es->exec); /* Deferred loads may have waited for the shard. */
    /* After a loss, the next leadership_update aborts the task before it can continue. */
    if (exec_has_unprocessed_loss(es))
        schedule_next_turn(es->exec, request);
    else
        schedule_ready(es->exec, request);
}

void loan_take_back(struct exec_shard *es)
{
    if (!exec_is_lent(es))
        return;
    worker_take_job(es->exec->readers, es->loan->job);
    loan_end(es);
}

bool loan_hold_job(struct exec_shard *es, struct job *job, job_fn *done)
{
    if (!exec_is_lent(es))
        return false;
    struct held_job held = {job, done};
    buf_append(&es->loan->held_jobs, bytes_of(&held, sizeof(held)));
    return true;
}

/* ---- measuring a shard ---- */

struct shard_memory loan_shard_memory(const struct exec_shard *es)
{
    if (exec_is_lent(es))
        return es->loan->memory;
    return (struct shard_memory){cache_memory(es->cache), cache_token_memory(es->cache)};
}

static bool has_newer_summary(const struct exec_shard *es)
{
    if (es->remote.index == 0)
        return false;
    return shard_is_remote(es->shard) ||
           (es->remote.index > shard_applied_index(es->shard) &&
            es->remote.term >= shard_applied_position(es->shard).applied_term);
}

static bool counts_keys_of_child(const struct exec_shard *es)
{
    if (es->split_version == 0)
        return false;
    return (has_newer_summary(es) ? es->remote.slots_version : shard_slots_version(es->shard)) <
           es->split_version;
}

uint64_t loan_shard_data_size(const struct exec_shard *es)
{
    if (counts_keys_of_child(es))
        return 0;
    if (has_newer_summary(es))
        return es->remote.data_size;
    return exec_is_lent(es) ? es->loan->data_size : cache_data_size(es->cache);
}

uint64_t loan_shard_garbage_count(const struct exec_shard *es)
{
    return exec_is_lent(es) ? es->loan->garbage_count : garbage_count(&es->cache->garbage);
}

struct cache_filters loan_shard_filters(const struct exec_shard *es)
{
    return exec_is_lent(es) ? es->loan->filters : cache_filter_statistics(es->cache);
}

struct paged_totals loan_shard_paged_totals(const struct exec_shard *es)
{
    return exec_is_lent(es) ? es->loan->paged : cache_paged_totals(es->cache);
}

static struct cache_key_counts count_remote_keys(const struct remote_shard *remote)
{
    struct cache_key_counts counts = {0};
    for (struct remote_database at = remote_shard_find_database(remote, 0);
         at.number < DATABASE_MAX; at = remote_shard_find_database(remote, at.number + 1)) {
        counts.all += at.keys;
        counts.expiring += at.expiring;
    }
    return counts;
}

struct cache_key_counts loan_shard_key_counts(const struct exec_shard *es)
{
    if (counts_keys_of_child(es))
        return (struct cache_key_counts){0};
    if (has_newer_summary(es))
        return count_remote_keys(&es->remote);
    return exec_is_lent(es) ? es->loan->keys : cache_count_keys(es->cache);
}

/* Returns the first database in use from this number on, or else the keyspace of the tokens. */
static struct lent_database find_database_from(const struct exec_shard *es, int number)
{
    ASSERT(number >= 0 && number <= DATABASE_MAX);
    if (shard_is_remote(es->shard)) {
        struct remote_database found = remote_shard_find_database(&es->remote, number);
        return (struct lent_database){
            found.number, {.keys = found.keys, .expiring = found.expiring, .ttl_ms = found.ttl_ms}};
    }
    if (!exec_is_lent(es)) {
        const struct keyspace *keyspace = cache_keyspace_from(es->cache, number);
        return (struct lent_database){keyspace->database, count_keyspace(keyspace)};
    }
    const struct lent_database *database = es->loan->databases;
    while (database->number < number)
        database++;
    return *database;
}

int loan_shard_next_database(const struct exec_shard *es, int from)
{
    return find_database_from(es, from).number;
}

struct exec_database_counts loan_shard_database_counts(const struct exec_shard *es, int database)
{
    const struct lent_database found = find_database_from(es, database);
    return found.number == database ? found.counts : (struct exec_database_counts){0};
}

int loan_shard_next_newest_database(const struct exec_shard *es, int from)
{
    return has_newer_summary(es) ? remote_shard_find_database(&es->remote, from).number
                                 : loan_shard_next_database(es, from);
}

struct exec_database_counts loan_shard_newest_counts(const struct exec_shard *es, int database)
{
    struct exec_database_counts counts = loan_shard_database_counts(es, database);
    if (counts_keys_of_child(es)) {
        counts.keys = counts.expiring = 0;
    } else if (has_newer_summary(es)) {
        struct remote_database found = remote_shard_find_database(&es->remote, database);
        counts.keys = found.number == database ? found.keys : 0;
        counts.expiring = found.number == database ? found.expiring : 0;
    }
    return counts;
}

uint64_t loan_last_change_index(const struct exec_shard *es)
{
    if (exec_is_lent(es))
        return es->loan->last_change_index;
    return open_entry_has_content(es, es->cache) ? es->cache->open_index
                                                 : cache_last_change_index(es->cache);
}

bool loan_newest_executed_index(const struct exec *exec, uint32_t shard, uint64_t since_us,
                                uint64_t *index)
{
    ASSERT(shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[shard];
    *index = 0;
    if (!exec_leads(es))
        return es->leadership.lost_at_us > since_us;
    /* The newest entry may be open. Or a helper thread encodes it, or has encoded it, and its task
     * still has to propose it. It may also contain changes of earlier requests. */
    uint64_t changed = loan_last_change_index(es), last = shard_last_index(es->shard);
    *index = changed > last ? changed : last;
    return true;
}
