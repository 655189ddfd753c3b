/* Turns the directory of a stopped member into a single node of a new cluster. Every entry of its
 * log is kept, also those that it does not know to be committed: another node may have acknowledged
 * them. The cluster id and the store id are new, so no node of the old cluster gets a link.
 * With the directories of further members, which stay as they are, each shard has its newest copy.
 *
 *   1. write the new identity to quoin.id.recovering       from here on, no server starts
 *   2. for each shard: install newer rows of another directory like a snapshot, and flush the
 *      entries to LevelDB; at a split entry, first clone the rows for a child that has none. Then
 *      write the new cluster id and members in one batch with the end of its prepared participants
 *      (txn_survey.h)
 *   3. delete the D rows, whose ids and positions mean nothing in the new cluster
 *   4. replace the log by an empty one that begins after the rows
 *   5. rename quoin.id.recovering to quoin.id
 *
 * After a crash at any point, a second run has the same result: a shard that has the new cluster id
 * needs no log, and step 3 begins only when all shards have it.
 *
 * All functions block. The caller holds the locks of the directories. After a failure, `error` has
 * one line. */
#pragma once

#include "base/codec/split_rows.h"
#include "fsm/leveldb/kv.h"
#include "ops/repair/txn_survey.h"
#include "raft/membership/identity.h"
#include "raft/wal/wal.h"

#define RECOVER_IDENTITY_FILE IDENTITY_FILE ".recovering"

struct recover_source {
    const char *dir;
    uint64_t store_id;
    bool has_read_log;
    struct wal_recovery *log; /* NULL: no entry can be read */
};

/* What the directories have of one shard. */
struct recover_shard {
    struct wal_position last; /* the last entry that is kept */
    uint64_t applied_index;   /* the entries after this index are only in the log */
    uint64_t stamp_us;        /* the time of the last write that is kept; 0: there is none */
    bool is_converted;        /* an interrupted run has given the rows the new cluster id */
    struct members members;   /* the newest member list */
    bool needs_clone;         /* It is the child of a split, and only its parent has its rows. */
    const struct recover_source *source; /* has the entries; NULL if is_missing */
    bool needs_copy;                     /* The source also has newer rows. */
    bool is_missing;                     /* No directory has its rows, so it begins empty. */
};

struct recover_plan {
    struct identity old;
    /* The identity after the recovery. An interrupted run has chosen it if is_resumed is true. */
    struct identity next;
    bool is_resumed;
    /* Why a part of the log cannot be read; empty if it is intact. The entries before the damage
     * are kept. */
    struct buf log_damage;
    struct slot_table table; /* old.shards, and the children of splits */
    struct recover_shard *shards;
    struct recover_source *sources; /* The first is the directory that is recovered. */
    size_t source_count;
    struct txn_survey *transactions;
};

struct recover_options {
    struct disk *disk;
    struct kv_env *kv; /* opens the databases of the shards */
    const char *dir;
    const char *const *other_dirs; /* of other members; they are only read */
    size_t other_count;
    struct kv_env *other_kv; /* opens their databases for recover_run, and changes no file */
    bool accepts_missing;    /* see recover_shard.is_missing; otherwise there is no plan */
    uint64_t node;           /* the number of the node in the new cluster; 0: the same as before */
    uint64_t seed;           /* a random number, from which the new ids are drawn */
    /* Optional. Called with the bytes of entries that are flushed, and their total. */
    void (*report_progress)(void *context, uint64_t done_size, uint64_t total_size);
    void *context;
};

/* Reads the directories, and writes only what opening the databases writes. Fails if all lack
 * the rows of a shard. Call recover_plan_free in both cases. Holds the logs in memory. */
MUST_USE bool recover_make_plan(const struct recover_options *options, struct recover_plan *plan,
                                struct buf *error);
void recover_plan_free(struct recover_plan *plan);

MUST_USE bool recover_run(const struct recover_options *options, const struct recover_plan *plan,
                          struct buf *error);

/* Fails if a run has begun and is not complete. No server may use the directory then. */
MUST_USE bool recover_check_is_finished(struct disk *disk, const char *dir, struct buf *error);
