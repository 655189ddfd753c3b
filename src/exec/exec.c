/* Creates an exec and changes its settings. The phases of a turn are in turn.c. */
#include "base/mem.h"
#include "exec/background/background.h"
#include "exec/state/events.h"
#include "exec/background/evict.h"
#include "exec/records/functions.h"
#include "exec/state/large_entry.h"
#include "exec/run/lend.h"
#include "exec/state/load.h"
#include "exec/run/offload.h"
#include "exec/records/stored_scripts.h"
#include "exec/run/suspend.h"
#include "keyspace/records.h"
#include "keyspace/slot.h"
#include "placement/router.h"
#include "script/engine.h"
#include "codec/row_key.h"

static void record_keyspace_event(struct call *c, char event_class, const char *event,
                                  struct bytes key)
{
    ASSERT(event_class != 0);
    struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    if (exec->limits.events[0] == 0)
        return;
    uint32_t shard = router_shard_of_slot(exec->shard_count, slot_of_key(key));
    exec_record_event(&exec->shards[shard], c->database, event_class, event, key);
}

/* ---- reading databases, key counts and records from LevelDB ---- */

/* Reads rows on the loop thread, which is blocked meanwhile. Only allowed while the process
 * starts. */
static bool read_rows_blocking(struct shard *shard, struct store_read *read, struct buf *error)
{
    if (!shard_read_begin(shard, read))
        return false;
    ASSERT(read->job.run != NULL);
    read->job.run(&read->job);
    if (shard_read_end(shard, read) == STORE_OK)
        return true;
    buf_append(error, buf_bytes(&read->error));
    return false;
}

static bool read_keys_blocking(struct shard *shard, const struct bytes *keys, size_t count,
                               struct store_read *read, struct buf *error)
{
    ASSERT(count > 0 && count <= HOT_KEYSPACES);
    *read = (struct store_read){.keys = keys, .key_count = count};
    return read_rows_blocking(shard, read, error);
}

static void restore_database_map(struct hot *hot, const struct store_read *read)
{
    ASSERT(hot->is_replica && read->key_count == 1);
    struct bytes rest = buf_bytes(&read->rows);
    struct row row;
    if (rows_next(&rest, &row) == ROWS_OK && row.op != ROW_DELETE)
        hot_restore_keyspace_ids(hot, row.value);
}

static void restore_key_counts(struct hot *hot, const struct store_read *read)
{
    ASSERT(hot->is_replica && read->key_count == HOT_KEYSPACES);
    struct bytes rest = buf_bytes(&read->rows);
    struct row row;
    for (int i = 0; i < HOT_KEYSPACES && rows_next(&rest, &row) == ROWS_OK; i++) {
        if (row.op != ROW_DELETE)
            hot_restore_key_counts(hot, hot->databases[i]->id, row.value);
    }
}

/* Reads all records of the cluster with one read. All of them must fit into memory anyway. */
static bool restore_records(struct exec_shard *es, struct buf *error)
{
    ASSERT(es->hot->released == shard_applied_index(es->shard));
    struct buf from = {0}, to = {0};
    struct store_read read = {.rows_max = SIZE_MAX, .bytes_max = SIZE_MAX};
    struct row row;
    records_append_key_range(&from, &to);
    read.from = buf_bytes(&from);
    read.to = buf_bytes(&to);
    bool is_ok = read_rows_blocking(es->shard, &read, error);
    struct bytes rest = buf_bytes(&read.rows);
    while (is_ok && rows_next(&rest, &row) == ROWS_OK)
        (void)records_apply_row(es->hot->records, es->hot->released, &row);
    store_read_fini(&read);
    buf_free(&from);
    buf_free(&to);
    return is_ok;
}

/* Reads the state of the databases from LevelDB. The M row maps databases to keyspace ids. The key
 * of each N row, which has the counts of a keyspace, contains such an id. */
static bool restore_metadata(struct exec_shard *es, struct buf *error)
{
    ASSERT(es->exec->now.boot_us == 0); /* Before the first turn, the loop may be blocked. */
    struct buf keys[HOT_KEYSPACES] = {{0}};
    struct bytes views[HOT_KEYSPACES];
    struct store_read read;
    row_key_append_meta(&keys[0], HOT_MAP_NAME);
    views[0] = buf_bytes(&keys[0]);
    bool is_ok = read_keys_blocking(es->shard, views, 1, &read, error);
    if (is_ok)
        restore_database_map(es->hot, &read);
    store_read_fini(&read);
    for (int i = 0; i < HOT_KEYSPACES; i++) {
        buf_clear(&keys[i]);
        row_key_append_keyspace(&keys[i], es->hot->databases[i]->id);
        views[i] = buf_bytes(&keys[i]);
    }
    if (is_ok) {
        is_ok = read_keys_blocking(es->shard, views, HOT_KEYSPACES, &read, error);
        if (is_ok)
            restore_key_counts(es->hot, &read);
        store_read_fini(&read);
    }
    for (int i = 0; i < HOT_KEYSPACES; i++)
        buf_free(&keys[i]);
    return is_ok && restore_records(es, error);
}

/* ---- creating and freeing an exec ---- */

static void update_libraries(void *exec)
{
    exec_update_libraries(exec);
}

static void open_records(struct exec *exec)
{
    exec->record_owner = record_owner_new(exec_records(exec));
    exec->stored_scripts =
        stored_scripts_new(exec->record_owner, exec_records(exec), exec->scripts);
    record_owner_set_handler(exec->record_owner, RECORD_LIBRARY,
                             (struct record_handler){.finish = update_libraries, .context = exec});
}

static bool shard_init(struct exec *exec, struct exec_shard *es, const struct exec_options *options,
                       uint32_t id, struct buf *error)
{
    ASSERT(options->shards[id] != NULL);
    *es = (struct exec_shard){.exec = exec, .shard = options->shards[id], .id = id};
    es->hot = hot_new(options->hash_seed);
    es->records = es->hot->records;
    es->watches = es->hot->signals.watches;
    es->waiters = es->hot->signals.waiters;
    hot_set_encoding_limits(es->hot, &options->limits.types);
    hot_set_policy(es->hot, &options->limits.policy);
    int end_slot =
        id + 1 < exec->shard_count ? router_first_slot(exec->shard_count, id + 1) : SLOT_COUNT;
    hot_set_shard(es->hot,
                  (struct hot_shard){.first_slot = router_first_slot(exec->shard_count, id),
                                     .last_slot = (uint16_t)(end_slot - 1),
                                     .applied_index = shard_applied_index(es->shard),
                                     .is_memory_only = options->is_memory_only});
    list_init(&es->queue);
    list_init(&es->loads);
    if (shard_has_lost_rows(es->shard) || restore_metadata(es, error))
        return true;
    /* Other members may still have the rows that this node cannot read. */
    if (!shard_start_without_rows(es->shard, buf_bytes(error)))
        return false;
    buf_clear(error);
    return true;
}

static void init_lists(struct exec *exec)
{
    list_init(&exec->ready);
    list_init(&exec->next_turn);
    list_init(&exec->finished);
    list_init(&exec->blocked);
    list_init(&exec->runs);
    list_init(&exec->evaluations);
    list_init(&exec->offloads);
    list_init(&exec->deferred);
}

bool exec_new(struct exec **out, const struct exec_options *options, struct buf *error)
{
    ASSERT(options->shard_count > 0 && options->shard_count <= EXEC_SHARDS_MAX);
    ASSERT(options->readers != NULL && options->freer != NULL && options->log != NULL);
    struct exec *exec = mem_zero(sizeof(*exec));
    exec->shard_count = options->shard_count;
    exec->shards = mem_zero(options->shard_count * sizeof(*exec->shards));
    exec->gates = mem_zero(options->shard_count * sizeof(*exec->gates));
    exec->table = options->table;
    exec->readers = options->readers;
    exec->freer = options->freer;
    exec->migrate_workers = options->migrate_workers;
    exec->log = options->log;
    exec->fibers = fiber_pool_new(FIBER_STACK_SIZE);
    exec->script_fibers = fiber_pool_new(SCRIPT_STACK_SIZE);
    exec->scripts = script_engine_new();
    exec->functions = functions_new();
    exec->measure_us = options->measure_us;
    exec->prng = prng_init(options->seed);
    exec->hash_seed = options->hash_seed;
    exec->expires_actively = true;
    exec->env = (struct call_env){.load_cold_key = exec_load_cold_key,
                                  .begin_long_work = exec_move_command_to_helper,
                                  .end_long_work = exec_return_command_to_loop,
                                  .notify = record_keyspace_event,
                                  .has_many_shards = options->shard_count > 1};
    init_lists(exec);
    exec_set_limits(exec, options->limits);
    *out = exec;
    for (uint32_t id = 0; id < options->shard_count; id++) {
        if (!shard_init(exec, &exec->shards[id], options, id, error))
            return false;
    }
    open_records(exec);
    return true;
}

static void shard_fini(struct exec_shard *es)
{
    if (es->hot == NULL)
        return; /* exec_new has failed before it reached this shard. */
    ASSERT(es->holder == NULL);
    exec_abandon_loads(es, NULL);
    exec_forget_large_entry(es);
    hash_index_fini(&es->loads_by_object);
    hash_index_fini(&es->blocked_tokens);
    hot_free(es->hot);
    exec_free_expiry_scan(es);
    exec_free_filter_scan(es);
    exec_free_eviction(es);
    exec_free_events(es);
    buf_free(&es->effects);
}

void exec_set_home(struct exec *exec, struct home *home)
{
    ASSERT(exec->home == NULL);
    exec->home = home;
    record_writer_set_home(record_owner_writer(exec->record_owner), home);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        home_handle_snapshot(home, id, exec->shards[id].hot->released);
}

void exec_free(struct exec *exec)
{
    if (exec == NULL)
        return;
    ASSERT(list_is_empty(&exec->runs) && exec->spanning == NULL);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        shard_fini(&exec->shards[id]);
    ASSERT(list_is_empty(&exec->deferred));
    exec_free_offloads(exec);
    fiber_pool_free(exec->fibers);
    fiber_pool_free(exec->script_fibers);
    functions_free(exec->functions);
    stored_scripts_free(exec->stored_scripts);
    record_owner_free(exec->record_owner);
    script_engine_free(exec->scripts);
    buf_free(&exec->row_read_now);
    mem_free(exec->deadlines);
    mem_free(exec->shards);
    mem_free(exec->gates);
    mem_free(exec);
}

/* ---- settings ---- */

void exec_set_limits(struct exec *exec, struct exec_limits limits)
{
    ASSERT(limits.entry_size_max > 0 && limits.string_size_max > 0);
    ASSERT(limits.databases > 0 && limits.databases <= HOT_DATABASES);
    exec->limits = limits;
    if (limits.long_work_min != 0 || exec->env.long_work_min == 0)
        exec->env.long_work_min = limits.long_work_min == 0 ? CALL_LONG_WORK : limits.long_work_min;
    exec->env.string_size_max = limits.string_size_max;
    exec->env.hll_sparse_max = limits.hll_sparse_max;
    exec->env.databases = limits.databases;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        exec_take_shard_back(&exec->shards[id]);
        if (exec->shards[id].hot == NULL)
            continue; /* exec_new has not created it yet. */
        hot_set_encoding_limits(exec->shards[id].hot, &limits.types);
        hot_set_policy(exec->shards[id].hot, &limits.policy);
    }
}

void exec_refuse_writes(struct exec *exec, const char *error, size_t deletes_max)
{
    ASSERT(error == NULL || error[0] != 0);
    exec->refusal = error;
    exec->deletes_left = deletes_max;
    exec->env.refuses_writes = error != NULL;
}

bool exec_has_admitted_deletes(struct exec *exec)
{
    bool took = exec->took_deletes;
    exec->took_deletes = false;
    return took;
}

void exec_set_callbacks(struct exec *exec, const struct exec_callbacks *callbacks)
{
    ASSERT(exec->callbacks.stopwatch == NULL && list_is_empty(&exec->runs));
    ASSERT(callbacks->stopwatch != NULL && callbacks->inner != NULL);
    exec->callbacks = *callbacks;
}

void exec_set_clock_confirmed(struct exec *exec, bool is_known)
{
    ASSERT(exec->env.context == NULL);
    exec->clock_unknown = !is_known;
}

void exec_keep_expired_keys(struct exec *exec, bool is_on)
{
    exec->env.keeps_expired = is_on;
}

void exec_set_active_expiry(struct exec *exec, bool is_on)
{
    exec->expires_actively = is_on;
}

/* Starts a heartbeat round, although no read needs it: heartbeats send the commit index to the
 * other nodes. */
void exec_announce_commit(struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[shard];
    if (!exec_leads(es))
        return;
    struct raft_read unused = shard_confirm_read(es->shard, exec->now.boot_us, false);
    (void)unused;
}

void exec_apply_records(struct exec *exec)
{
    /* Otherwise the followers would apply the change only after the next heartbeat. */
    if (record_owner_apply(exec->record_owner, shard_applied_index(exec->shards[0].shard)))
        exec_announce_commit(exec, 0);
}

struct record_owner *exec_record_owner(const struct exec *exec)
{
    return exec->record_owner;
}

struct stored_scripts *exec_stored_scripts(const struct exec *exec)
{
    return exec->stored_scripts;
}

const char *exec_get_write_refusal(const struct exec *exec)
{
    return exec->refusal;
}

struct records *exec_records(const struct exec *exec)
{
    ASSERT(exec->shards[0].records != NULL);
    return exec->shards[0].records;
}
