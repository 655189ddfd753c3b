/* An import replaces the rows of a shard by the rows of a received snapshot (L5). The received rows
 * are written to a new generation and become visible when they are complete. Until then, the old
 * generation serves reads.
 *
 *           begin          write*         finish             adopt          delete_old
 *     IDLE ------> OPEN ------------> ... ------> PUBLISHED ------> ADOPTED ------> IDLE
 *       ^           |                  |              |
 *       |  abandon  v                  v              |
 *       +------ (any of these, or FAILED) <-----------+
 *
 * The rows of the child of a split come from the store of the parent instead. store_import_clone
 * then replaces begin and write.
 *
 * Each step except adopt prepares a job for the store worker. When the job has ended, the caller
 * calls store_import_end_job. A store has one import at a time. All functions run on the event
 * loop.
 *
 * FORMAT.md lists the order in which the files become durable. The replacement of CURRENT is the
 * commit point: after an earlier crash, the next start uses the old generation, and after a later
 * crash, the new one. In both cases, store_open deletes the other generation. Without a crash, the
 * last step (store_import_delete_old) deletes the old generation, after the reset of the WAL is
 * durable.
 *
 * The store flushes nothing from the finish step until the import was adopted or abandoned. During
 * this time, CURRENT may name the new generation, so no logged flushed index may rise above its
 * index (L3). Once the new generation is published, the store also begins no reads, exports or
 * maintenance. So the jobs that use the old generation end, and the store can switch to the new
 * one.
 *
 * The receiver verifies the checksums of frames. The import verifies the structure: complete rows,
 * only puts, keys that ascend over the whole stream, and none of the store's own M rows. */
#pragma once

#include "fsm/store/store.h"

enum store_import_state {
    STORE_IMPORT_IDLE = 0,
    STORE_IMPORT_OPEN,      /* accepts store_import_write and store_import_finish */
    STORE_IMPORT_PUBLISHED, /* CURRENT names the new generation, durably */
    /* The store uses the new generation; the files of the old one still exist. */
    STORE_IMPORT_ADOPTED,
    STORE_IMPORT_FAILED, /* a job failed; the import can only be abandoned */
};

/* A zeroed struct is valid and idle. An import must not move unless it is idle, and must be ended
 * before its store is freed. */
struct store_import {
    struct job job; /* for the store worker */
    enum store_import_state state;
    bool is_busy; /* a job was prepared, and store_import_end_job was not called for it yet */

    /* The result of the last job. */
    enum store_err err;
    struct buf error;

    uint64_t rows_taken;  /* number of received rows */
    uint64_t bytes_taken; /* bytes of the received rows */

    /* After the job of store_import_clone: the M, N, P and R rows of the new generation, as puts in
     * key order, without the store's own M rows. They are freed when the import becomes idle. */
    struct buf meta_rows;

    /* Only the store uses this field. */
    struct store_import_target *target;
};

/* Creates the new generation, and first deletes the files of earlier attempts. REQUIRES: the import
 * is idle, and the store has no other import. */
void store_import_begin(struct store *store, struct store_import *import);

/* Returns whether the child of a split keeps the M row with this key. Any thread may call it. */
typedef bool (*store_keeps_fn)(struct bytes key);

/* Creates the new generation of `child` as a clone of the rows of `parent` at its split entry
 * (FORMAT.md, "Splits"). `keeps` decides about each M row except `M slots`, `M split` and the
 * store's own. The parent stays readable, and its database stays open until store_import_end_job.
 * The job must run on the one thread that also runs the jobs of the parent. Damage fails the job
 * only if a read of the range from the M rows to the S rows meets it, or if the parent could not be
 * opened again either. REQUIRES: as for store_import_begin; store_can_clone(parent); both stores
 * have the same kv_env. */
void store_import_clone(struct store *child, struct store_import *import, struct store *parent,
                        store_keeps_fn keeps);

/* Replaces all steps up to the adoption, for a replica that is deleted. The adoption leaves a store
 * without rows at the position `meta`, which is copied, and store_import_delete_old deletes all
 * generations. REQUIRES: as for store_import_begin; the store has applied no later entry. */
void store_import_nothing(struct store *store, struct store_import *import,
                          const struct store_meta *meta);
/* Returns false if the directory of the store is known to have no generation. */
bool store_has_files(const struct store *store);

/* Writes the next chunk of complete rows (base/codec/rows.h). `rows` must remain valid until
 * store_import_end_job. If a row is invalid, the import fails with STORE_DAMAGED. REQUIRES: the
 * state is OPEN, and the import is neither busy nor a clone. */
void store_import_write(struct store_import *import, struct bytes rows);

/* Makes all rows durable and publishes the new generation. Call this after the last chunk. meta is
 * the log position of the rows; it is copied. Returns false, without any change, if the store has
 * already applied that index and its rows are not lost, or if the rows are a clone at another
 * index. The caller must then abandon the import. REQUIRES: the state is OPEN, and the import is
 * not busy. */
MUST_USE bool store_import_finish(struct store *store, struct store_import *import,
                                  const struct store_meta *meta);

/* Closes and deletes the new generation. If CURRENT names it, or may name it, the old generation is
 * published again first. If publishing it fails, the state is FAILED and nothing is deleted: call
 * this function again later. Returns false, without any change, while a job is in progress: call
 * again after store_import_end_job. Also returns false for an idle import, for which nothing has to
 * be done. REQUIRES: the state is not ADOPTED. */
MUST_USE bool store_import_abandon(struct store *store, struct store_import *import);

/* Ends the current step after its job. If the job failed or never ran, the state is FAILED
 * afterwards. */
enum store_err store_import_end_job(struct store *store, struct store_import *import);

/* True if store_import_adopt would succeed now: the new generation is published, and no job uses
 * the old one. */
bool store_import_is_adoptable(const struct store *store, const struct store_import *import);

/* Switches the store to the new generation. Buffered rows are dropped. The applied and the flushed
 * index become the index that was given to store_import_finish. Idle exports are aborted. Returns
 * false, without any change, while the import is not adoptable: call it again in each turn. If
 * store_import_is_adoptable has returned true in this turn, the call succeeds. So the caller first
 * checks that, then lets the Raft core accept the snapshot (raft_note_snapshot_installed), and then
 * calls this function. REQUIRES: the store has not applied the imported index in the meantime, or
 * its rows are lost. */
MUST_USE bool store_import_adopt(struct store *store, struct store_import *import);

/* Closes and deletes the old generation. If deleting fails, the next start deletes it. REQUIRES:
 * the reset of the WAL is durable, the state is ADOPTED, and the import is not busy. */
void store_import_delete_old(struct store *store, struct store_import *import);

/* Closes the generations and frees the import, but changes no files: the next start decides which
 * generation is valid. Blocks. Use this only at the end of the process, and otherwise
 * store_import_abandon or store_import_delete_old. REQUIRES: the import is not busy. */
void store_import_fini(struct store_import *import);
