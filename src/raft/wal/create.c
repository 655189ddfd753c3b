#include "raft/wal/create.h"

#include "base/util/steps.h"

static bool write_batch(struct wal *wal, const char *dir, struct buf *error)
{
    struct worker *worker = worker_new_manual(1);
    uint64_t batch = wal_collecting_batch(wal);
    const char *text = "no space left on device";
    while (wal_synced_batch(wal) < batch && wal_submit(wal, worker) &&
           worker_run_oldest_job(worker))
        (void)worker_complete_jobs(worker);
    worker_free(worker);
    if (!wal_failed(wal, &text) && wal_synced_batch(wal) >= batch)
        return true;
    buf_printf(error, "%s: cannot write the log: %s", dir, text);
    return false;
}

bool wal_create(struct disk *disk, const struct wal_options *options,
                const struct wal_start *starts, struct buf *error)
{
    struct buf note = {0};
    struct wal *wal = NULL;
    struct wal_recovery *recovery = NULL;
    bool is_ok = wal_open(&wal, disk, options, &recovery, &note, error) == WAL_OK;
    for (uint32_t id = 0; is_ok && id < options->group_count; id++) {
        struct wal_hard_state hard = {.term = starts[id].position.term};
        DURABLE_STEP_VOID(hard_state_put, wal_put_hard_state(wal, id, hard));
        DURABLE_STEP_VOID(reset_put,
                          wal_put_reset(wal, id, starts[id].position, starts[id].members));
    }
    is_ok = is_ok && write_batch(wal, options->dir, error);
    wal_recovery_free(recovery);
    wal_free(wal);
    buf_free(&note);
    return is_ok;
}
