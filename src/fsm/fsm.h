/* The state machine of one shard. Committed entries become rows in the row buffer, and a flush
 * writes the rows to LevelDB together with the applied index (L2). The state machine does not
 * interpret Redis commands, reads no clock and no limit, and cannot fail (L6).
 *
 *     apply -> (row buffer) -> freeze -> wait until the WAL has synced them -> write -> flushed
 *
 * Only one flush of a shard runs at a time. All functions run on the loop and do not block, except
 * fsm_open and fsm_close. */
#pragma once

#include "base/codec/entry.h"
#include "base/os/worker.h"
#include "fsm/store/export.h"
#include "fsm/store/import.h"
#include "fsm/store/store.h"

enum fsm_flush_state {
    FSM_FLUSH_IDLE,
    FSM_FLUSH_FROZEN,  /* the rows are frozen and wait until the WAL has synced their entries */
    FSM_FLUSH_RUNNING, /* the store worker writes the rows to LevelDB */
};

struct fsm {
    struct store *store;
    struct store_flush flush;
    enum fsm_flush_state flush_state;
    bool has_flush_error; /* see fsm_take_flush_error */
    struct job *work;     /* the maintenance job of the store in progress, or NULL */
    size_t snapshot_jobs; /* number of export and import jobs in progress */
    bool is_preparing;    /* a helper thread prepares the next entry (fsm_prepare_entry) */
    /* Time of the oldest applied entry that is not part of the flush; 0: none. */
    uint64_t oldest_ms;
    uint64_t frozen_ms; /* time of the oldest applied entry in the flush */
    size_t frozen_cost; /* bytes of the flush, plus a fixed number for each row */
};

/* Opens the shard's store. Blocks. If store_open fails, returns its error, and nothing stays
 * open. */
MUST_USE enum store_err fsm_open(struct fsm *fsm, const struct store_options *options,
                                 struct buf *error);
void fsm_close(struct fsm *fsm); /* blocks; REQUIRES: no job is in progress */

/* Applies the next committed entry. REQUIRES: its index is the applied index + 1, and
 * store_may_apply is true, as it is after fsm_prepare_entry has returned true. */
void fsm_apply(struct fsm *fsm, struct entry *entry, uint64_t now_ms);

/* Returns true if the next committed entry can be applied now. If the entry is large, submits a job
 * to the worker and returns false. If the queue of the worker is full, the entry is applied
 * without preparation. After a split entry, also returns false until fsm_submit_due_jobs has frozen
 * the rows (store_may_apply). */
MUST_USE bool fsm_prepare_entry(struct fsm *fsm, struct entry *entry, struct worker *worker);

struct fsm_flush_policy {
    size_t bytes_max; /* a flush starts when this many bytes are buffered */
    /* A flush also starts when this many rows are buffered, including replaced ones. 0: no
     * limit. */
    size_t rows_max;
    /* The same for store_buffered_growth. A late flush saves the writes of replaced rows, and
     * merges of small ones. For new large values, it only takes memory. */
    size_t growth_max;
    /* The loop itself writes a flush with a lower frozen_cost. Only for a database that never
     * blocks. */
    size_t inline_bytes_max;
    uint64_t age_ms; /* a flush also starts when the oldest entry is this old */
    bool is_wanted;  /* start a flush now if any row is buffered */
    bool lacks_room; /* start no flush: the disk has no room for it (store_disk_space_needed) */
    bool deletes_lack_room; /* see store_set_deletes_lack_room */
    enum store_pace pace;
    /* Not NULL while any shard of the node splits, whose clients wait for the store worker. Then no
     * job that frees disk space begins, and those that only wait for LevelDB run on this worker. */
    struct worker *waiting_worker;
    bool is_last; /* the process ends after this flush, so it frees no more disk space */
};

/* Starts a flush when the policy requires one, submits the flush once the WAL has synced its
 * entries, and submits maintenance of the store. Call once per turn. Returns true while a frozen
 * flush waits: the caller then requests a sync of the WAL. */
bool fsm_submit_due_jobs(struct fsm *fsm, const struct fsm_flush_policy *policy, uint64_t now_ms,
                         uint64_t wal_synced_index, struct worker *worker);

/* Submits the next chunk of an export to the reader worker. Returns false if the export was aborted
 * (export->err has the reason), or if the queue of the worker is full (export->err is STORE_OK):
 * try again in a later turn. */
MUST_USE bool fsm_submit_export_read(struct fsm *fsm, struct store_export *export, size_t bytes_max,
                                     struct worker *readers);

/* Submits the job that a store_import_ function has prepared to the store worker. */
void fsm_submit_import_job(struct fsm *fsm, struct store_import *import, struct worker *worker);

/* Replaces the rows of the store by those of the import (store_import_adopt). Returns false if this
 * is not possible yet: try again in a later turn. */
MUST_USE bool fsm_import_adopt(struct fsm *fsm, struct store_import *import);

/* Returns the error text of a flush that has failed since the last call, or empty bytes. The text
 * is valid until the next fsm_submit_due_jobs. Errors of exports and imports are in their own
 * structs. */
struct bytes fsm_take_flush_error(struct fsm *fsm);

bool fsm_is_busy(const struct fsm *fsm);    /* true while a job of this shard is in progress */
bool fsm_is_flushed(const struct fsm *fsm); /* true if every applied entry is in LevelDB */
/* True if no applied entry can be flushed any more: all are in LevelDB, or the others wait for the
 * release of a split. A stopping node waits for this, and must not release the split. */
bool fsm_is_flushed_or_held(const struct fsm *fsm);
