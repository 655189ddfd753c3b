/* Flushes rows to LevelDB. A flush passes through these states:
 *
 *     IDLE --(a flush is due)--> FROZEN --(the WAL has synced the entries)--> RUNNING --> IDLE
 *
 * Freezing separates the rows of the flush from the rows of later entries, which continue to
 * collect in the row buffer. A failed flush keeps its rows frozen in the store, and the next flush
 * writes the same rows again (L2). */
#include "fsm/fsm.h"

#include "base/util/mutants.h"

enum store_err fsm_open(struct fsm *fsm, const struct store_options *options, struct buf *error)
{
    *fsm = (struct fsm){0};
    return store_open(&fsm->store, options, error);
}

/* Closes the store. A frozen flush that has not been submitted is cancelled: its entries are in the
 * WAL, and the next start replays them. */
void fsm_close(struct fsm *fsm)
{
    ASSERT(!fsm_is_busy(fsm));
    if (fsm->flush_state == FSM_FLUSH_FROZEN)
        store_flush_cancel(fsm->store, &fsm->flush);
    store_flush_fini(&fsm->flush);
    store_free(fsm->store);
    fsm->store = NULL;
}

bool fsm_is_busy(const struct fsm *fsm)
{
    return fsm->flush_state == FSM_FLUSH_RUNNING || fsm->work != NULL || fsm->snapshot_jobs > 0 ||
           fsm->is_preparing || store_is_being_cloned(fsm->store);
}

bool fsm_is_flushed(const struct fsm *fsm)
{
    return store_flushed_index(fsm->store) == store_applied_index(fsm->store);
}

bool fsm_is_flushed_or_held(const struct fsm *fsm)
{
    return fsm_is_flushed(fsm) || store_has_flushed_split(fsm->store);
}

void fsm_apply(struct fsm *fsm, struct entry *entry, uint64_t now_ms)
{
    store_apply(fsm->store, entry);
    if (fsm->oldest_ms == 0)
        fsm->oldest_ms = now_ms;
}

/* The store prepares its jobs, and the state machine completes them. */
static void adopt_job(struct fsm *fsm, struct job *job, job_fn *done)
{
    job->owner = fsm;
    job->done = done;
}

static void end_preparation(struct job *job)
{
    struct fsm *fsm = job->owner;
    ASSERT(fsm->is_preparing);
    fsm->is_preparing = false;
    store_end_preparation(fsm->store, job);
}

bool fsm_prepare_entry(struct fsm *fsm, struct entry *entry, struct worker *worker)
{
    if (!store_may_apply(fsm->store, entry))
        return false;
    if (fsm->is_preparing || worker_is_full(worker))
        return !fsm->is_preparing;
    struct job *job = store_prepare_large_entry(fsm->store, entry);
    if (job == NULL)
        return true;
    adopt_job(fsm, job, end_preparation);
    fsm->is_preparing = worker_submit(worker, job);
    ASSERT(fsm->is_preparing);
    return false;
}

/* Returns whether a flush should start. If no entry was applied since the last flush, only two
 * things may remain to be written: the deletes of a sweep, and the rows of a failed flush.
 * store_flush_is_due reports both. */
static bool flush_is_due(const struct fsm *fsm, const struct fsm_flush_policy *policy,
                         uint64_t now_ms)
{
    if (store_flush_is_due(fsm->store, policy->bytes_max))
        return true;
    if (fsm_is_flushed(fsm))
        return false;
    if (policy->rows_max != 0 && store_buffered_rows(fsm->store) >= policy->rows_max)
        return true;
    if (policy->growth_max != 0 && store_buffered_growth(fsm->store) >= policy->growth_max)
        return true;
    return policy->is_wanted || (fsm->oldest_ms != 0 && now_ms - fsm->oldest_ms >= policy->age_ms);
}

static void end_flush(struct job *job)
{
    struct fsm *fsm = job->owner;
    ASSERT(fsm->flush_state == FSM_FLUSH_RUNNING);
    fsm->flush_state = FSM_FLUSH_IDLE;
    enum store_err err = store_flush_end(fsm->store, &fsm->flush);
    /* The rows of a failed flush still have to be written, so their age counts even if no further
     * entry is applied. Entries that were applied since the first attempt also still wait: a
     * repeated flush writes only the rows of the first attempt. */
    bool rows_remain = err != STORE_OK || (!fsm_is_flushed(fsm) && fsm->oldest_ms == 0);
    if (rows_remain)
        fsm->oldest_ms = fsm->frozen_ms;
    fsm->frozen_ms = 0;
    fsm->has_flush_error = err != STORE_OK;
    ASSERT(err != STORE_OK || store_flushed_index(fsm->store) == fsm->flush.applied_index);
}

static void freeze_rows_when_due(struct fsm *fsm, const struct fsm_flush_policy *policy,
                                 uint64_t now_ms)
{
    enum { ROW_COST = 1024 }; /* A row takes as long as copying so many bytes. */
    if (!flush_is_due(fsm, policy, now_ms))
        return;
    fsm->frozen_cost =
        store_buffered_bytes(fsm->store) + store_buffered_rows(fsm->store) * ROW_COST;
    if (!store_flush_begin(fsm->store, &fsm->flush))
        return;
    adopt_job(fsm, &fsm->flush.job, end_flush);
    fsm->flush_state = FSM_FLUSH_FROZEN;
    fsm->frozen_ms = fsm->oldest_ms;
    fsm->oldest_ms = 0;
}

/* Submits the frozen flush if the WAL of this node has synced its entries (L2). Without this
 * condition, a crash could leave rows in LevelDB whose entries are lost in the log. Another leader
 * could then replace these entries. */
static void submit_flush_when_synced(struct fsm *fsm, const struct fsm_flush_policy *policy,
                                     uint64_t wal_synced_index, struct worker *worker)
{
    ASSERT(fsm->flush_state == FSM_FLUSH_FROZEN); /* L2: at most one flush at a time */
    ASSERT(fsm->flush.applied_index <= store_applied_index(fsm->store));
    if (fsm->flush.applied_index > wal_synced_index && !NODE_MUTANT(flush_ahead_of_log))
        return;
    /* The one thread of the worker keeps flushes and the jobs that write apart. */
    if (fsm->work == NULL && fsm->frozen_cost < policy->inline_bytes_max) {
        fsm->flush_state = FSM_FLUSH_RUNNING;
        fsm->flush.job.run(&fsm->flush.job);
        end_flush(&fsm->flush.job);
    } else if (worker_submit(worker, &fsm->flush.job)) {
        fsm->flush_state = FSM_FLUSH_RUNNING;
    }
}

static void end_maintenance(struct job *job)
{
    struct fsm *fsm = job->owner;
    ASSERT(job == fsm->work);
    fsm->work = NULL;
    store_maintenance_end(fsm->store, job);
}

/* Submits a maintenance job if the store has one. Such a job opens LevelDB again after an error,
 * moves the rows of a large flush to tables, or reads the rows that a sweep will delete. */
static void submit_maintenance(struct fsm *fsm, const struct fsm_flush_policy *policy,
                               uint64_t now_ms, struct worker *worker)
{
    ASSERT(fsm->work == NULL); /* Otherwise fsm_is_busy would miss a running job. */
    fsm->work = store_maintenance_begin(fsm->store, now_ms);
    if (fsm->work == NULL)
        return;
    adopt_job(fsm, fsm->work, end_maintenance);
    if (policy->waiting_worker != NULL && store_maintenance_only_waits(fsm->store))
        worker = policy->waiting_worker;
    bool submitted = worker_submit(worker, fsm->work);
    ASSERT(submitted); /* the queue has room for two jobs of each shard */
}

/* Continues the flush and the maintenance of the store. The rows are frozen before the flush is
 * submitted. So if the WAL has already synced the entries, both happen in the same turn. */
bool fsm_submit_due_jobs(struct fsm *fsm, const struct fsm_flush_policy *policy, uint64_t now_ms,
                         uint64_t wal_synced_index, struct worker *worker)
{
    store_set_lacks_room(fsm->store, policy->lacks_room);
    store_set_deletes_lack_room(fsm->store, policy->deletes_lack_room);
    store_set_pace(fsm->store, policy->pace);
    store_postpone_freeing(fsm->store, policy->waiting_worker != NULL);
    if (policy->is_last)
        store_prepare_close(fsm->store);
    if (fsm->flush_state == FSM_FLUSH_IDLE)
        freeze_rows_when_due(fsm, policy, now_ms);
    if (fsm->flush_state == FSM_FLUSH_FROZEN)
        submit_flush_when_synced(fsm, policy, wal_synced_index, worker);
    if (fsm->work == NULL)
        submit_maintenance(fsm, policy, now_ms, worker);
    return fsm->flush_state == FSM_FLUSH_FROZEN;
}

static void end_export_read(struct job *job)
{
    struct fsm *fsm = job->owner;
    ASSERT(fsm->snapshot_jobs > 0);
    fsm->snapshot_jobs--;
    (void)store_export_finish_read(CONTAINER_OF(job, struct store_export, job));
}

bool fsm_submit_export_read(struct fsm *fsm, struct store_export *export, size_t bytes_max,
                            struct worker *readers)
{
    if (!store_export_prepare_read(export, bytes_max))
        return false;
    adopt_job(fsm, &export->job, end_export_read);
    if (!worker_submit(readers, &export->job)) {
        /* The job did not run: the export is at the same position as before. */
        (void)store_export_finish_read(export);
        return false;
    }
    fsm->snapshot_jobs++;
    return true;
}

static void end_import_job(struct job *job)
{
    struct fsm *fsm = job->owner;
    ASSERT(fsm->snapshot_jobs > 0);
    fsm->snapshot_jobs--;
    (void)store_import_end_job(fsm->store, CONTAINER_OF(job, struct store_import, job));
}

/* Submits the next job of an import. The import writes the next generation, while reads and flushes
 * continue to use the current one. */
void fsm_submit_import_job(struct fsm *fsm, struct store_import *import, struct worker *worker)
{
    ASSERT(import->is_busy);
    adopt_job(fsm, &import->job, end_import_job);
    bool submitted = worker_submit(worker, &import->job);
    ASSERT(submitted); /* the queue has room for three jobs of each shard */
    fsm->snapshot_jobs++;
}

/* Replaces the rows of the store by the imported rows. No row has to be flushed afterwards, because
 * the imported rows include all applied entries. */
bool fsm_import_adopt(struct fsm *fsm, struct store_import *import)
{
    if (!store_import_adopt(fsm->store, import))
        return false;
    ASSERT(fsm->flush_state == FSM_FLUSH_IDLE && fsm_is_flushed(fsm));
    fsm->oldest_ms = 0;
    return true;
}

struct bytes fsm_take_flush_error(struct fsm *fsm)
{
    if (!fsm->has_flush_error)
        return bytes_of(NULL, 0);
    fsm->has_flush_error = false;
    return buf_bytes(&fsm->flush.error);
}
