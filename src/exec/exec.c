/* Creates an exec with all its parts, and reads the state of its shards from LevelDB.
 * The phases of a turn are in turn.c. */

#include "exec/exec.h"

#include "base/codec/row_key.h"
#include "commands/lua/engine.h"
#include "data/keyspace/cache_unfinished.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/watch.h"
#include "exec/background/background.h"
#include "exec/background/own_request.h"
#include "exec/catalog/functions.h"
#include "exec/catalog/owner.h"
#include "exec/catalog/stored_scripts.h"
#include "exec/coordinator/coordinators.h"
#include "exec/coordinator/steps.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/participant/chains.h"
#include "exec/participant/change_times.h"
#include "exec/participant/participants.h"
#include "exec/participant/remote_waiters.h"
#include "exec/replica/freshness.h"
#include "exec/request/dispatch.h"
#include "exec/request/over_shards.h"
#include "exec/split/splitter.h"
#include "exec/state/events.h"
#include "exec/state/loan.h"
#include "exec/state/state.h"
#include "exec/task/faults.h"
#include "exec/task/lend.h"
#include "exec/task/service_reads.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"
#include "exec/txn/wire.h"
#include "exec/warm/warm.h"

static void record_keyspace_event(struct call *c, char event_class, const char *event,
                                  struct bytes key)
{
    ASSERT(event_class != 0);
    struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    if (exec->limits.events[0] == 0 || command_is_service(c->command))
        return;
    if (task_of(c) != NULL && task_txn(task_of(c)) != NULL) {
        txn_add_event(task_txn(task_of(c)), event_class,
                      (struct txn_event){(uint16_t)c->database, bytes_of_string(event), key});
        return;
    }
    struct exec_shard *es = &exec->shards[exec_shard_of_key(exec, key)];
    uint64_t index = events_record(es, c->database, event_class, event, key);
    /* The reply waits for the event, even if the command leaves no change, as SET with a past time.
     * Otherwise the next requests of the client could overtake the event. */
    if (c->shard.cache == es->cache && index > c->shard.gate)
        c->shard.gate = index;
}

static bool permits_key(const struct call *c, const struct command *action, struct bytes key,
                        uint32_t key_flags)
{
    if (c->session == NULL && task_of(c) != NULL && task_of(c)->request->step != NULL)
        return false; /* A participant does not know the user. */
    return exec_of_call(c)->sessions.permissions->permits_key(c->session, action, key, key_flags);
}

/* ---- reading databases, key counts and catalog from LevelDB ---- */

/* Reads rows on the loop thread, which is blocked meanwhile. Only allowed while the process
 * starts. */
static bool read_rows_blocking(struct shard *shard, struct store_read *read, struct buf *error)
{
    if (!shard_read_begin(shard, read))
        return false;
    read->job.run(&read->job);
    if (shard_read_end(shard, read) == STORE_OK)
        return true;
    buf_append(error, buf_bytes(&read->error));
    return false;
}

static bool read_kind_blocking(struct shard *shard, uint8_t kind, struct store_read *read,
                               struct buf *error)
{
    const uint8_t end = kind + 1;
    *read = (struct store_read){.from = bytes_of(&kind, 1),
                                .to = bytes_of(&end, 1),
                                .rows_max = SIZE_MAX,
                                .bytes_max = SIZE_MAX};
    bool is_ok = read_rows_blocking(shard, read, error);
    read->from = read->to = bytes_of(NULL, 0);
    return is_ok;
}

static void restore_keyspace_ids(struct object_cache *cache, const struct store_read *read)
{
    ASSERT(cache->is_replica && read->key_count == 1);
    struct bytes rest = buf_bytes(&read->rows);
    struct row row;
    if (rows_next(&rest, &row) == ROWS_OK && row.op != ROW_DELETE)
        cache_restore_keyspace_ids(cache, row.value);
}

/* Reads the N rows. They also show which databases are in use. */
static bool restore_key_counts(struct exec_shard *es, struct buf *error)
{
    struct store_read read;
    struct row row;
    struct row_key key;
    bool is_ok = read_kind_blocking(es->shard, ROW_KIND_KEYSPACE, &read, error);
    for (struct bytes rest = buf_bytes(&read.rows); is_ok && rows_next(&rest, &row) == ROWS_OK;) {
        if (row_key_decode(row.key, &key))
            cache_restore_key_counts(es->cache, key.ksid, row.value);
    }
    store_read_fini(&read);
    return is_ok;
}

/* Reads all catalog entries, or the M rows of all unfinished objects, with one read. They must fit
 * into memory anyway. */
static bool restore_range(struct exec_shard *es,
                          void (*append_key_range)(struct buf *from, struct buf *to),
                          struct buf *error)
{
    ASSERT(es->cache->released == shard_applied_index(es->shard));
    struct buf from = {0}, to = {0};
    struct store_read read = {.rows_max = SIZE_MAX, .bytes_max = SIZE_MAX};
    struct row row;
    append_key_range(&from, &to);
    read.from = buf_bytes(&from);
    read.to = buf_bytes(&to);
    bool is_ok = read_rows_blocking(es->shard, &read, error);
    struct bytes rest = buf_bytes(&read.rows);
    while (is_ok && rows_next(&rest, &row) == ROWS_OK) {
        if (!cache_apply_unfinished_row(es->cache, &row))
            (void)catalog_apply_row(es->cache->catalog, 0, &row);
    }
    store_read_fini(&read);
    buf_free(&from);
    buf_free(&to);
    return is_ok;
}

/* Reads the P, D or R rows, of which there are few. */
static bool restore_transactions(struct exec_shard *es, uint8_t kind, struct buf *error)
{
    struct store_read read = {0};
    bool is_ok = es->exec->shard_count == 1 || read_kind_blocking(es->shard, kind, &read, error);
    if (is_ok)
        participants_apply_rows(es->exec->participants, es, buf_bytes(&read.rows));
    store_read_fini(&read);
    return is_ok;
}

/* Reads the state of the databases from LevelDB. The M row maps databases to keyspace ids. The key
 * of each N row, which has the counts of a keyspace, contains such an id. */
static bool restore_metadata(struct exec_shard *es, struct buf *error)
{
    ASSERT(es->exec->now.boot_us == 0); /* Before the first turn, the loop may be blocked. */
    struct buf map = {0};
    row_key_append_meta(&map, CACHE_MAP_NAME);
    const struct bytes keys[] = {buf_bytes(&map)};
    struct store_read read = {.keys = keys, .key_count = COUNT_OF(keys)};
    bool is_ok = read_rows_blocking(es->shard, &read, error);
    if (is_ok)
        restore_keyspace_ids(es->cache, &read);
    store_read_fini(&read);
    buf_free(&map);
    return is_ok && restore_key_counts(es, error) &&
           restore_range(es, catalog_append_key_range, error) &&
           restore_range(es, unfinished_append_key_range, error) &&
           restore_transactions(es, ROW_KIND_PREPARED, error) &&
           restore_transactions(es, ROW_KIND_DECISION, error) &&
           restore_transactions(es, ROW_KIND_DEPENDENCY, error);
}

/* ---- creating and freeing an exec ---- */

/* The state of the other components begins as zero. */
static void add_shard_to_components(struct exec_shard *es)
{
    loader_add_shard(es);
    paging_add_shard(es);
    participants_add_shard(es->exec->participants, es->id);
}

static void create_components(struct exec *exec, const struct exec_options *options)
{
    struct catalog *catalog = exec_catalog(exec);
    exec->loader = loader_new();
    exec->freshness = freshness_new();
    exec->scripts = script_engine_new();
    exec->catalog_owner = catalog_owner_new(catalog);
    exec->stored_scripts = stored_scripts_new(exec->catalog_owner, catalog, exec->scripts);
    exec->functions = functions_new(exec->catalog_owner, catalog, exec->scripts);
    exec->paging = paging_new();
    exec->tasks = tasks_new();
    exec->background = background_new();
    exec->warm = warm_new(exec, &options->warm);
    exec->txn_wire = txn_wire_new(&exec->causal_us);
    exec->remote_waiters = remote_waiters_new();
    exec->chains = chains_new(exec);
    exec->splitter = splitter_new(exec);
    exec->coordinators = coordinators_new(exec, exec->txn_wire);
    struct participants_coordinators coordinators =
        coordinators_for_participants(exec->coordinators);
    coordinators.find_internal_command = over_shards_find_step_command;
    exec->participants = participants_new(exec, exec->txn_wire, coordinators);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        add_shard_to_components(&exec->shards[id]);
}

static bool restore_shard(struct exec_shard *es, struct buf *error)
{
    if (shard_has_lost_rows(es->shard) || restore_metadata(es, error))
        return true;
    /* Other members may still have the rows that this node cannot read. */
    if (!shard_start_without_rows(es->shard, buf_bytes(error)))
        return false;
    buf_clear(error);
    return true;
}

bool exec_new(struct exec **out, const struct exec_options *options, struct buf *error)
{
    struct call_env env = {.load_cold_key = task_load_cold_key,
                           .load_pages = faults_load_pages,
                           .report_damaged_pages = faults_report_damaged_pages,
                           .read_index = service_reads_read_index,
                           .begin_large_read = service_reads_begin_large_read,
                           .expect_service_work = service_reads_expect_work,
                           .load_keys = service_reads_load_keys,
                           .begin_long_work = lend_move_to_helper,
                           .end_long_work = lend_return_to_loop,
                           .notify = record_keyspace_event,
                           .may_use_further_key = over_shards_check_key,
                           .may_use_all_shards = over_shards_check_all_shards,
                           .take_change_time_us = change_times_take_us,
                           .advance_safe_time = change_times_advance_safe_time,
                           .permits_key = permits_key};
    struct exec *exec = exec_state_new(options, env);
    create_components(exec, options);
    *out = exec;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (!restore_shard(&exec->shards[id], error))
            return false;
    }
    return true;
}

/* If the shard has lost slots, its requests are admitted again, and its watches fail, because it
 * would not see the changes of these keys. */
static void update_slots(struct exec_shard *es)
{
    struct slot_range slots = slot_map_range(es->exec->slot_map, es->id);
    loan_take_back(es);
    if (slots.first == es->cache->first_slot && slots.last == es->cache->last_slot)
        return;
    exec_activate(es);
    cache_set_slots(es->cache, slots.first, slots.last);
    es->split_version = slot_map_last_split_version(es->exec->slot_map, es->id);
    watch_notify_all(es->watches);
    block_wake_all(es);
    schedule_wake_shard_queue(es);
}

void exec_add_shard(struct exec *exec, uint32_t shard)
{
    ASSERT(exec->env.context == NULL && shard == exec->shard_count);
    struct exec_shard *es = exec_state_add_shard(exec);
    ASSERT(shard_has_lost_rows(es->shard) || shard_applied_index(es->shard) == 0);
    add_shard_to_components(es);
    activity_begin_visit(es);
    for (uint32_t id = 0; id < shard; id++)
        update_slots(&exec->shards[id]);
    exec_set_limits(exec, exec->limits);
    coordinators_repeat_attempts(exec->coordinators);
}

void exec_connect_transactions(struct exec *exec, struct rpc *rpc)
{
    txn_wire_connect(exec->txn_wire, rpc);
}

void exec_send_transaction_messages(struct exec *exec)
{
    txn_wire_flush(exec->txn_wire);
}

void exec_save_warm_keys(struct exec *exec)
{
    warm_save(exec->warm);
}

static void cancel_own_requests(struct exec *exec)
{
    struct request *request;
    while ((request = own_request_take(exec)) != NULL) {
        bool has_no_task = dispatch_cancel(exec, request);
        ASSERT(has_no_task); /* The caller of exec_free has abandoned all tasks. */
    }
}

void exec_free(struct exec *exec)
{
    if (exec == NULL)
        return;
    cancel_own_requests(exec);
    participants_free(exec->participants);
    tasks_free(exec);
    warm_free(exec->warm);
    background_free(exec);
    paging_free(exec);
    functions_free(exec->functions);
    stored_scripts_free(exec->stored_scripts);
    catalog_owner_free(exec->catalog_owner);
    script_engine_free(exec->scripts);
    coordinators_free(exec->coordinators);
    txn_wire_free(exec->txn_wire);
    remote_waiters_free(exec);
    chains_free(exec->chains);
    splitter_free(exec->splitter);
    freshness_free(exec->freshness);
    loader_free(exec);
    change_writer_fini(&exec->logged_messages.waiting);
    exec_state_free(exec);
}

enum catalog_view exec_catalog_view(const struct call *c)
{
    const struct task *task = c->env == NULL ? NULL : task_of(c);
    return task != NULL && task->changes_catalog ? CATALOG_NEWEST : CATALOG_APPLIED;
}

void exec_apply_catalog(struct exec *exec)
{
    /* Otherwise the followers would apply the change only after the next heartbeat. */
    if (catalog_owner_apply(exec->catalog_owner, shard_applied_index(exec->shards[0].shard)))
        leader_announce_commit(exec, 0);
}

struct catalog_owner *exec_catalog_owner(const struct exec *exec)
{
    return exec->catalog_owner;
}

struct stored_scripts *exec_stored_scripts(const struct exec *exec)
{
    return exec->stored_scripts;
}

bool exec_has_partial_transactions(const struct exec *exec)
{
    return exec->shard_count > 1 && participants_count(exec->participants).lost > 0;
}
