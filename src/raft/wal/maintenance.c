/* Maintenance of the log's files: prepares the next segment, deletes dead segments, which have no
 * live entries, and decides how many files are kept for reuse. */
#include "raft/wal/log.h"

enum {
    /* maximum number of batches that are written before due maintenance */
    MAINTENANCE_DELAY_MAX = 32,
    DEAD_SEGMENTS_MAX = 6, /* with this many dead segments, one is deleted after each batch */
    PEAK_PERIOD_US = 60 * 1000 * 1000,
    /* The log is idle if it has received at most IDLE_SIZE_MAX bytes in IDLE_PERIOD_US. */
    IDLE_PERIOD_US = 10 * 1000 * 1000,
    IDLE_SIZE_MAX = 256 << 10,
};

/* Finds the newest segments that may contain the log tail for slow followers. A shrinking log still
 * has room for the short segment that a restart leaves. segment_size never changes, so the loop may
 * read it during a job. */
void wal_update_oldest_tail_segment(struct wal *wal)
{
    ASSERT(wal_segment_count(wal) > 0);
    uint64_t size_max = wal->writer.segment_size / 2 * (wal_should_shrink(wal) ? 3 : 4);
    size_t at = wal_segment_count(wal) - 1;
    uint64_t size = wal_segment_at(wal, at)->size;
    while (at > 0 && size + wal_segment_at(wal, at - 1)->size <= size_max)
        size += wal_segment_at(wal, --at)->size;
    wal->oldest_tail_segment = wal_segment_at(wal, at)->number;
}

void wal_update_idleness(struct wal *wal)
{
    uint64_t size_max = wal->writer.segment_size / 4;
    size_max = size_max < IDLE_SIZE_MAX ? size_max : IDLE_SIZE_MAX;
    bool is_busy = wal->period_us == 0 || wal->counters.bytes - wal->period_bytes > size_max;
    if (!is_busy && wal->now_us - wal->period_us < IDLE_PERIOD_US)
        return;
    wal->period_us = wal->now_us;
    wal->period_bytes = wal->counters.bytes;
    wal->is_idle = !is_busy;
    wal_update_oldest_tail_segment(wal);
}

/* Returns the number of segments that can be deleted. The current segment is never included,
 * because the next batch is written there. */
size_t wal_dead_segment_count(const struct wal *wal)
{
    size_t count = 0;
    while (count + 1 < wal_segment_count(wal) && wal_segment_at(wal, count)->number < wal->needed)
        count++;
    return count;
}

/* Submits the deletion of one segment. A batch therefore never waits for more than one deletion. */
static bool submit_segment_removal(struct wal *wal, struct worker *worker)
{
    ASSERT(!wal->busy && wal->trouble != WAL_TROUBLE_FAILED);
    if (wal_dead_segment_count(wal) == 0)
        return false;
    wal->task.kind = WAL_TASK_RETIRE;
    wal->task.retired = *wal_segment_at(wal, 0);
    wal->task.retired_since = wal->needed_since;
    ASSERT(wal->task.retired.number < wal->needed);
    return wal_submit_task(wal, worker);
}

/* Decides how many spare files the log keeps. Writing to a new file costs the kernel several times
 * as much processor time as overwriting one that is still in the page cache. So the log keeps as
 * many files as it has needed at some time in the last minute or two. Under constant load this is
 * the number of segments between two flushes, and no new file is created. An idle log keeps
 * none. */
static void update_spare_max(struct wal *wal)
{
    ASSERT(!wal->busy); /* while busy is set, the writer belongs to the WAL thread */
    size_t count = wal_segment_count(wal) + (wal->writer.next != NULL);
    if (wal->now_us - wal->peak_since_us >= PEAK_PERIOD_US) {
        wal->peak_since_us = wal->now_us;
        wal->peak_before = wal->peak;
        wal->peak = count;
    }
    wal->peak = count > wal->peak ? count : wal->peak;
    size_t peak = wal->peak > wal->peak_before ? wal->peak : wal->peak_before;
    size_t max = wal->disk_is_low ? 0 : peak - count + 1;
    max = max < WAL_SPARES_MIN ? WAL_SPARES_MIN : max;
    max = wal_should_shrink(wal) ? 0 : max;
    wal->writer.spare_max = max > WAL_SPARES_MAX ? WAL_SPARES_MAX : max;
}

static bool has_too_many_spares(const struct wal *wal)
{
    ASSERT(!wal->busy);
    return wal->writer.spare_count > wal->writer.spare_max;
}

static bool submit_spare_removal(struct wal *wal, struct worker *worker)
{
    if (!has_too_many_spares(wal))
        return false;
    wal->task.kind = WAL_TASK_FORGET;
    return wal_submit_task(wal, worker);
}

/* Returns whether the next segment should be prepared now. This is done when the current segment is
 * half full, so an idle node does not prepare one. */
static bool should_prepare_segment(const struct wal *wal)
{
    ASSERT(!wal->busy); /* while busy is set, the writer belongs to the WAL thread */
    ASSERT(wal->writer.offset <= wal->writer.size);
    const struct wal_writer *writer = &wal->writer;
    return writer->next == NULL && !wal->prepare_refused && writer->offset >= writer->size / 2;
}

/* Returns whether the log should switch to a new segment before the current one is full. It should
 * if the current segment was made for one large batch and has no live entries any more. Otherwise
 * this segment would keep its disk space, and the next start would have to read it. A shrinking
 * log also switches if the next segment is prepared, so that one file with enough room is left. */
static bool should_leave_segment(const struct wal *wal)
{
    ASSERT(!wal->busy); /* While a job runs, the writer belongs to the WAL thread. */
    const struct wal_writer *writer = &wal->writer;
    /* If the opening alone needs this size, the next segment would be as large. */
    bool is_oversized = writer->size > writer->segment_size && wal->needed > writer->segment &&
                        writer->size > wal_round_up(wal_opening_size(wal), WAL_PAGE);
    /* With many groups, the opening alone may fill half of a small segment. */
    bool has_two_files = wal_should_shrink(wal) && writer->next != NULL &&
                         writer->offset > 2 * wal_batch_size(&wal->task.opening);
    return (is_oversized || has_two_files) && wal->in_flight == NULL && !wal->prepare_refused;
}

static bool submit_segment_switch(struct wal *wal, struct worker *worker)
{
    if (!should_leave_segment(wal))
        return false;
    ASSERT(wal->in_flight == NULL);
    wal_fill_opening_batch(wal, &wal->task.opening);
    wal->task.kind = WAL_TASK_SWITCH;
    return wal_submit_task(wal, worker);
}

static bool submit_due_maintenance(struct wal *wal, struct worker *worker)
{
    ASSERT(!wal->busy && wal->trouble == WAL_TROUBLE_NONE);
    if (submit_segment_removal(wal, worker) || submit_segment_switch(wal, worker))
        return true;
    if (!should_prepare_segment(wal))
        return submit_spare_removal(wal, worker);
    wal->task.kind = WAL_TASK_PREPARE;
    return wal_submit_task(wal, worker);
}

/* Returns how many batches may be written before maintenance. Each batch creates at most one
 * segment, so deleting one segment after each batch stops the growth of the log. The limit
 * decreases from 32 batches to one while the number of dead segments grows. With a fixed limit,
 * batches of half a segment would create segments faster than they are deleted. */
static uint32_t maintenance_delay_max(const struct wal *wal)
{
    size_t dead = wal_dead_segment_count(wal);
    if (dead >= DEAD_SEGMENTS_MAX)
        return 1;
    return dead <= 1 ? MAINTENANCE_DELAY_MAX : (uint32_t)MAINTENANCE_DELAY_MAX >> (dead - 1);
}

bool wal_submit_removal(struct wal *wal, struct worker *worker)
{
    update_spare_max(wal);
    return submit_segment_removal(wal, worker) || submit_spare_removal(wal, worker);
}

bool wal_submit_maintenance(struct wal *wal, struct worker *worker, bool has_batch)
{
    update_spare_max(wal);
    if (wal_dead_segment_count(wal) == 0 && !should_prepare_segment(wal) &&
        !should_leave_segment(wal) && !has_too_many_spares(wal))
        return false;
    if (has_batch && wal->batches_before_maintenance++ < maintenance_delay_max(wal))
        return false;
    wal->batches_before_maintenance = 0;
    return submit_due_maintenance(wal, worker);
}
