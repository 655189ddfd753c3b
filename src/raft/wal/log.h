/* The internals of struct wal, which open.c (opening) and wal.c (running) share.
 *
 * Two batches alternate: one collects while the WAL thread writes the other. */
#pragma once

#include "raft/wal/groups.h"
#include "raft/wal/writer.h"

struct wal_segment {
    uint64_t number;
    uint64_t size;
};

enum wal_task_kind {
    WAL_TASK_WRITE,   /* write a batch and sync it if necessary, or only sync */
    WAL_TASK_PREPARE, /* prepare the next segment */
    WAL_TASK_RETIRE,  /* delete the oldest segment, or keep it as a spare file */
    WAL_TASK_FORGET,  /* delete a spare file */
    WAL_TASK_SWITCH,  /* switch to the next segment, so that the current one can be deleted */
};

/* The job that the log gives to its worker. The log has only one job at a time. The worker owns it
 * from wal_submit until the loop receives it back. */
struct wal_task {
    struct job job;
    struct wal_writer *writer;
    struct journal *journal; /* WRITE: if not NULL, it is written instead of the batch */
    enum wal_task_kind kind;
    struct wal_batch *batch; /* WRITE: the batch; NULL: only a sync */
    bool sync;               /* WRITE: fdatasync afterwards */
    bool is_inline;          /* WRITE: runs on the event loop thread, which must not wait */
    /* WRITE: the segment for the batch; unchanged while the batch waits for disk space. */
    uint64_t segment;
    /* WRITE and SWITCH: if the task starts a new segment, this is the first batch of that
     * segment. */
    struct wal_batch opening;
    struct wal_segment retired;
    uint64_t retired_since; /* RETIRE: the last batch that must be synced before */
    enum wal_result result;
};

/* The job of early_sync.c, which runs beside the task. While is_running is set, its worker owns
 * `path` and `error`. */
struct wal_early_sync {
    struct job job;
    struct disk *disk;
    struct buf path;  /* of the segment, with its terminator */
    struct buf error; /* the same; empty: none */
    uint64_t bytes;   /* counters.bytes when the last sync of either kind began */
    bool is_running;
    bool has_failed;
};

enum wal_trouble {
    WAL_TROUBLE_NONE,
    WAL_TROUBLE_FULL,   /* the disk is full: the batch waits for wal_retry_batch */
    WAL_TROUBLE_FAILED, /* an I/O error: the log writes nothing more */
};

struct wal {
    char *dir;
    uint64_t store_id;
    enum wal_sync sync;
    uint32_t group_count; /* the groups that exist after the collecting batch */
    struct wal_groups groups;
    uint64_t listed_size; /* the sum of wal_listed_size over the submitted states of the groups */
    struct journal *journal; /* NULL: the log is not volatile */

    struct wal_batch batches[2];
    struct wal_batch *collecting;
    struct wal_batch *in_flight; /* handed to the worker or waiting for a retry; NULL: none */
    uint64_t batch_number;       /* number of the collecting batch */
    /* The ids of the groups that the collecting batch has changed, as uint32_t. */
    struct buf changed;
    struct buf written_groups; /* the groups that the batch in flight has changed */

    struct wal_task task;
    struct wal_writer writer; /* owned by the WAL thread while busy */
    bool busy;
    enum wal_trouble trouble;
    struct wal_early_sync early_sync;

    uint64_t written;  /* number of the last batch that was written */
    uint64_t synced;   /* number of the last batch that is durable */
    uint64_t promised; /* number of the last batch for which promises may be sent */
    bool sync_wanted;
    uint64_t now_us;
    uint64_t last_sync_us;

    struct buf segments; /* array of struct wal_segment, from the oldest to the current one */
    uint64_t needed;     /* the oldest segment with a live entry; UINT64_MAX: none */
    /* The last batch when `needed` changed (writer.number). Once it is synced, the older segments
     * can be deleted. */
    uint64_t needed_since;
    /* The oldest segment in which the log tail for slow followers may begin. */
    uint64_t oldest_tail_segment;
    uint32_t batches_before_maintenance; /* batches written since maintenance became due */
    /* Preparing a segment failed because the disk was full. The next attempt follows after the next
     * written batch. */
    bool prepare_refused;

    /* The highest number of segments, with the prepared one, in this period and in the one before
     * (update_spare_max). */
    size_t peak;
    size_t peak_before;
    uint64_t peak_since_us;
    bool disk_is_low;
    bool has_short_segments;

    /* The period in which the written bytes decide about is_idle: its beginning (0: there is none
     * yet), and counters.bytes at that time. */
    uint64_t period_us;
    uint64_t period_bytes;
    bool is_idle;

    uint64_t size_bytes;          /* as of the last completed task */
    uint64_t spares_size;         /* as of the last completed task */
    uint64_t room;                /* bytes that can be written without more disk space */
    struct wal_counters counters; /* as of the last completed task */
};

/* Fills `opening` with the first batch of a segment: the store's id and the submitted state of
 * every group that exists in this state. */
void wal_fill_opening_batch(const struct wal *wal, struct wal_batch *opening);

/* Returns the size of the records that an opening has for a group in this state. */
static inline uint64_t wal_listed_size(const struct wal_opening_state *facts)
{
    return facts->exists ? 3 * WAL_RECORD_SIZE + facts->members.size : 0;
}

/* Returns the size of the opening of the next segment. */
static inline uint64_t wal_opening_size(const struct wal *wal)
{
    return wal_round_up(WAL_HEADER_SIZE + WAL_RECORD_SIZE + wal->listed_size, WAL_ALIGN);
}

/* Updates the list of segments, the sizes and the counters from the writer's state. Call after each
 * task and while opening. */
void wal_update_segments(struct wal *wal);

static inline size_t wal_segment_count(const struct wal *wal)
{
    return wal->segments.size / sizeof(struct wal_segment);
}

static inline struct wal_segment *wal_segment_at(const struct wal *wal, size_t at)
{
    ASSERT(at < wal_segment_count(wal));
    return (struct wal_segment *)(void *)wal->segments.data + at;
}

/* Submits wal->task to the worker. Returns false if the worker accepts no job now. */
bool wal_submit_task(struct wal *wal, struct worker *worker);

/* ---- maintenance.c ---- */

/* Updates is_idle after now_us has changed. */
void wal_update_idleness(struct wal *wal);

/* True if the log should keep no more files than it needs. On a low disk it keeps them, because it
 * might not get their space again, and needs it for deletes. */
static inline bool wal_should_shrink(const struct wal *wal)
{
    return wal->is_idle && !wal->disk_is_low;
}

/* Updates oldest_tail_segment. */
void wal_update_oldest_tail_segment(struct wal *wal);

/* Returns how many of the oldest segments can be deleted. The current segment is never included. */
size_t wal_dead_segment_count(const struct wal *wal);

/* Submits the deletion of a file that is not needed. Returns false if there is none. */
bool wal_submit_removal(struct wal *wal, struct worker *worker);

/* Submits maintenance if it is due. If a batch or a sync waits (has_batch), maintenance is delayed,
 * but only for a limited number of batches. Returns false if nothing was submitted. */
bool wal_submit_maintenance(struct wal *wal, struct worker *worker, bool has_batch);
