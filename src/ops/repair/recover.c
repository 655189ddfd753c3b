/* Executes the plan of a recovery. recover.h lists the steps. */
#include "ops/repair/recover.h"

#include "base/codec/row_key.h"
#include "base/os/path.h"
#include "base/os/random.h"
#include "base/util/mem.h"
#include "base/util/steps.h"
#include "data/keyspace/catalog.h"
#include "fsm/store/import.h"
#include "ops/dataset/settle.h"
#include "ops/repair/files.h"
#include "ops/repair/recover_internal.h"
#include "ops/repair/stored_rows.h"
#include "raft/wal/create.h"

enum {
    FLUSH_SIZE = 32 << 20,
    COPY_SIZE = 4 << 20,
    SEGMENT_SIZE = 64 << 10, /* The server begins a segment of its own size. */
};

struct run {
    const struct recover_options *options;
    const struct recover_plan *plan;
    struct buf members; /* the only member of the new cluster, encoded */
    uint64_t done_size, total_size;
    struct buf *error;
};

/* ---- the rows ---- */

static bool flush_rows(struct run *run, struct store *store)
{
    struct store_flush flush = {0};
    bool is_begun = store_flush_begin(store, &flush);
    ASSERT(is_begun); /* The store is open, and no flush has failed. */
    flush.job.run(&flush.job);
    bool is_ok = store_flush_end(store, &flush) == STORE_OK;
    if (!is_ok)
        buf_append(run->error, buf_bytes(&flush.error));
    store_flush_fini(&flush);
    if (run->options->report_progress != NULL)
        run->options->report_progress(run->options->context, run->done_size, run->total_size);
    return is_ok;
}

/* Returns NULL on failure. Opening the store also makes durable what a killed process has left in
 * the page cache. */
static struct store *open_store(struct run *run, uint32_t id, bool may_lack_rows)
{
    const struct recover_plan *plan = run->plan;
    char *dir = recover_shard_dir(run->options->dir, id);
    struct store *store = NULL;
    struct store_options options = {
        .dir = dir,
        .disk = run->options->disk,
        .env = run->options->kv,
        .identity = plan->shards[id].is_converted ? plan->next.cluster_id : plan->old.cluster_id,
        .shard = id,
        .takes_lost = may_lack_rows,
        .members = buf_bytes(&run->members),
    };
    if (store_open(&store, &options, run->error) == STORE_OK || store != NULL)
        buf_clear(run->error);
    mem_free(dir);
    return store;
}

static bool run_import_job(struct run *run, struct store *store, struct store_import *import)
{
    import->job.run(&import->job);
    bool is_ok = store_import_end_job(store, import) == STORE_OK;
    if (!is_ok)
        buf_append(run->error, buf_bytes(&import->error));
    return is_ok;
}

static bool clone_rows(struct run *run, struct store *parent, uint32_t id)
{
    struct store *child = open_store(run, id, true);
    struct store_import import = {0};
    struct store_meta position = store_flushed(parent);
    if (child == NULL)
        return false;
    store_import_clone(child, &import, parent, catalog_child_keeps);
    bool is_ok = run_import_job(run, child, &import) &&
                 store_import_finish(child, &import, &position) &&
                 run_import_job(run, child, &import);
    store_import_fini(&import);
    store_free(child);
    return is_ok;
}

static bool import_rows(struct run *run, struct store *store, struct store_import *import,
                        struct buf *rows)
{
    store_import_write(import, buf_bytes(rows));
    bool is_ok = run_import_job(run, store, import);
    buf_clear(rows);
    return is_ok;
}

static bool import_database(struct run *run, struct store *store, struct store_import *import,
                            struct kv *kv)
{
    struct stored_rows stored;
    struct buf rows = {0};
    struct bytes key, value;
    enum row_step step;
    bool is_ok = true;
    stored_rows_init(&stored, kv);
    struct row_cursor *cursor = row_cursor_new(&stored.source);
    row_cursor_seek(cursor, bytes_of(NULL, 0), bytes_of(NULL, 0));
    while (is_ok && (step = row_cursor_next(cursor, &key, &value)) == ROW_STEP_ROW &&
           key.size <= ROWS_KEY_MAX) {
        if (!meta_is_reserved_key(key))
            rows_append(&rows, ROW_PUT, key, value);
        is_ok = rows.size < COPY_SIZE || import_rows(run, store, import, &rows);
    }
    if (is_ok && step != ROW_STEP_END)
        buf_append_string(run->error, step == ROW_STEP_FAILED ? row_source_error(&stored.source)
                                                              : "the key of a row is too long");
    is_ok = is_ok && step == ROW_STEP_END && import_rows(run, store, import, &rows);
    row_cursor_free(cursor);
    stored_rows_fini(&stored);
    buf_free(&rows);
    return is_ok;
}

/* With `kv` NULL, the shard gets no keys. */
static bool replace_rows(struct run *run, uint32_t id, struct kv *kv, struct store_meta position)
{
    struct store *store = open_store(run, id, true);
    if (store == NULL)
        return false;
    struct store_import import = {0};
    struct buf table = {0}, rows = {0};
    slot_table_append(&table, &run->plan->table);
    rows_append(&rows, ROW_PUT, SPLIT_SLOTS_KEY, buf_bytes(&table));
    store_import_begin(store, &import);
    bool is_ok = run_import_job(run, store, &import) &&
                 (kv == NULL ? import_rows(run, store, &import, &rows)
                             : import_database(run, store, &import, kv)) &&
                 store_import_finish(store, &import, &position) &&
                 run_import_job(run, store, &import);
    if (!is_ok && run->error->size == 0)
        buf_printf(run->error, "shard %u: the rows have changed since they were read", id);
    store_import_fini(&import);
    store_free(store);
    buf_free(&table);
    buf_free(&rows);
    return is_ok;
}

static bool fetch_rows(struct run *run, uint32_t id)
{
    const struct recover_shard *shard = &run->plan->shards[id];
    if (shard->is_missing)
        return replace_rows(run, id, NULL,
                            (struct store_meta){.applied_index = shard->last.index,
                                                .applied_term = shard->last.term,
                                                .members = buf_bytes(&run->members)});
    if (!shard->needs_copy)
        return true;
    struct recover_options reading = *run->options;
    struct meta meta = {0};
    bool is_converted;
    reading.kv = reading.other_kv;
    struct kv *kv = recover_open_rows(&reading, run->plan, shard->source->dir, id, &meta,
                                      &is_converted, run->error);
    bool is_ok = kv != NULL && replace_rows(run, id, kv, meta_to_store_meta(&meta));
    if (kv != NULL)
        kv->ops->close(kv);
    meta_free(&meta);
    return is_ok;
}

static bool complete_split(struct run *run, struct store *store)
{
    if (!store_holds_split(store))
        return true;
    uint32_t child = store_held_child(store);
    if (!store_has_flushed_split(store) && !flush_rows(run, store))
        return false;
    if (run->plan->shards[child].needs_clone && !clone_rows(run, store, child))
        return false;
    store_release_split(store);
    return true;
}

static bool apply_entries(struct run *run, uint32_t id, struct store *store)
{
    const struct recover_shard *shard = &run->plan->shards[id];
    if (store_applied_index(store) != shard->applied_index) {
        buf_printf(run->error, "shard %u: the rows have changed since they were read", id);
        return false;
    }
    for (uint64_t index = shard->applied_index + 1; index <= shard->last.index; index++) {
        struct entry *entry = recover_entry(run->plan, id, index);
        if (!complete_split(run, store))
            return false;
        store_apply(store, entry);
        run->done_size += entry->size;
        bool is_due = index == shard->last.index || store_buffered_bytes(store) >= FLUSH_SIZE;
        if (is_due && !flush_rows(run, store))
            return false;
    }
    return complete_split(run, store);
}

/* Flushes the entries of the plan. */
static bool complete_rows(struct run *run, uint32_t id)
{
    struct store *store = open_store(run, id, false);
    bool is_ok = store != NULL && apply_entries(run, id, store);
    store_free(store);
    return is_ok;
}

static const char *find_outcome(void *survey, struct txn_id id, bool *is_committed)
{
    *is_committed = txn_survey_is_committed(survey, id);
    return NULL;
}

static bool end_prepared_participants(struct run *run, struct kv *kv, struct buf *rows)
{
    struct settle_outcomes outcomes = {find_outcome, run->plan->transactions};
    struct stored_rows stored;
    stored_rows_init(&stored, kv);
    const char *error = run->plan->table.shard_count == 1
                            ? NULL
                            : settle_append_rows(&stored.source, outcomes, rows);
    if (error != NULL)
        buf_append_string(run->error, error);
    stored_rows_fini(&stored);
    return error == NULL;
}

static struct kv_batch *new_batch(struct kv *kv, struct bytes rows)
{
    struct kv_batch *batch = kv->ops->batch_new(kv);
    for (struct row row; rows_next(&rows, &row) == ROWS_OK;) {
        if (row.op == ROW_DELETE)
            kv->ops->batch_delete(batch, row.key);
        else
            kv->ops->batch_put(batch, row.key, row.value);
    }
    return batch;
}

/* Writes the new cluster id, the new member list and the ends of the participants, in one batch. */
static bool convert_rows(struct run *run, uint32_t id)
{
    struct meta meta = {0};
    bool is_converted;
    struct kv *kv = recover_open_rows(run->options, run->plan, run->options->dir, id, &meta,
                                      &is_converted, run->error);
    struct buf rows = {0};
    bool is_ok = kv != NULL && end_prepared_participants(run, kv, &rows);
    if (is_ok) {
        buf_clear(&meta.members);
        buf_append(&meta.members, buf_bytes(&run->members));
        struct kv_batch *batch = new_batch(kv, buf_bytes(&rows));
        meta_put_identity(kv, batch, &(struct meta_identity){run->plan->next.cluster_id, id});
        meta_put_position(kv, batch, &meta);
        is_ok = DURABLE_STEP(recover_converted, kv->ops->write(kv, batch, run->error)) == KV_OK;
        kv->ops->batch_free(batch);
    }
    if (kv != NULL)
        kv->ops->close(kv);
    buf_free(&rows);
    meta_free(&meta);
    return is_ok;
}

/* Also deletes the R rows, because the operator accepts the data as they are.
 * REQUIRES: no shard has a P row. A repeated run would otherwise miss its outcome. */
static bool delete_decisions(struct run *run, uint32_t id)
{
    struct meta meta = {0};
    struct buf rows = {0};
    bool is_converted;
    struct kv *kv = recover_open_rows(run->options, run->plan, run->options->dir, id, &meta,
                                      &is_converted, run->error);
    bool is_ok = kv != NULL &&
                 recover_list_rows(kv, ROW_KIND_DECISION, ROW_DELETE, &rows, run->error) &&
                 recover_list_rows(kv, ROW_KIND_DEPENDENCY, ROW_DELETE, &rows, run->error);
    if (is_ok && rows.size > 0) {
        struct kv_batch *batch = new_batch(kv, buf_bytes(&rows));
        is_ok = DURABLE_STEP(recover_converted, kv->ops->write(kv, batch, run->error)) == KV_OK;
        kv->ops->batch_free(batch);
    }
    if (kv != NULL)
        kv->ops->close(kv);
    buf_free(&rows);
    meta_free(&meta);
    return is_ok;
}

static bool convert_shards(struct run *run)
{
    const struct recover_plan *plan = run->plan;
    for (uint32_t id = 0; id < plan->table.shard_count; id++) {
        for (uint64_t at = plan->shards[id].applied_index; at < plan->shards[id].last.index; at++)
            run->total_size += recover_entry(plan, id, at + 1)->size;
    }
    for (uint32_t id = 0; id < plan->table.shard_count; id++) {
        if (!fetch_rows(run, id) || !complete_rows(run, id) || !convert_rows(run, id))
            return false;
    }
    for (uint32_t id = 0; id < plan->table.shard_count && plan->table.shard_count > 1; id++) {
        if (!delete_decisions(run, id))
            return false;
    }
    return true;
}

/* ---- the log ---- */

static bool delete_log(struct run *run, const char *dir)
{
    struct disk *disk = run->options->disk;
    struct buf names = {0};
    enum disk_err listed = disk->ops->list_dir(disk, dir, &names);
    if (listed == DISK_ABSENT)
        return true;
    bool is_ok = repair_check(listed, dir, run->error);
    for (const char *at = NULL; is_ok && (at = path_next_name(&names, at)) != NULL;) {
        if (strcmp(at, "lost+found") == 0)
            continue; /* The log may have a file system of its own. */
        char *path = path_new(dir, at);
        enum disk_err err = DURABLE_STEP(recover_log_deleted, disk->ops->remove(disk, path));
        is_ok = repair_check(err, path, run->error);
        mem_free(path);
    }
    buf_free(&names);
    return is_ok && repair_sync_dir(disk, dir, run->error);
}

static bool write_log(struct run *run, const char *dir)
{
    const struct recover_plan *plan = run->plan;
    struct wal_options options = {.dir = dir,
                                  .group_count = plan->table.shard_count,
                                  .segment_size = SEGMENT_SIZE,
                                  .store_id = plan->next.store_id};
    struct wal_start *starts = mem_alloc(options.group_count * sizeof(*starts));
    for (uint32_t id = 0; id < options.group_count; id++)
        starts[id] = (struct wal_start){plan->shards[id].last, buf_bytes(&run->members)};
    random_fill(&options.new_secret, sizeof(options.new_secret));
    bool is_ok = wal_create(run->options->disk, &options, starts, run->error);
    mem_free(starts);
    return is_ok;
}

/* ---- the run ---- */

bool recover_run(const struct recover_options *options, const struct recover_plan *plan,
                 struct buf *error)
{
    struct run run = {.options = options, .plan = plan, .error = error};
    struct disk *disk = options->disk;
    const char *dir = options->dir;
    char *log_dir = path_new(dir, "wal");
    members_append(&run.members, &plan->next.members);
    /* A second run writes the file again, because the first one may not have synced it. */
    enum identity_err err = DURABLE_STEP(
        recover_begun, identity_write_named(disk, dir, RECOVER_IDENTITY_FILE, &plan->next, error));
    bool is_ok = err == IDENTITY_OK && convert_shards(&run) && delete_log(&run, log_dir) &&
                 write_log(&run, log_dir) &&
                 repair_rename(disk, dir, RECOVER_IDENTITY_FILE, dir, IDENTITY_FILE, error) &&
                 repair_sync_dir(disk, dir, error);
    buf_free(&run.members);
    mem_free(log_dir);
    return is_ok;
}

bool recover_check_is_finished(struct disk *disk, const char *dir, struct buf *error)
{
    bool is_begun;
    if (!repair_find_name(disk, dir, RECOVER_IDENTITY_FILE, &is_begun, error))
        return false;
    if (is_begun)
        buf_printf(error, "%s: quoin-admin recover was interrupted; run it again", dir);
    return !is_begun;
}
