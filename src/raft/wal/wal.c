/* The running log: collects batches, passes them to the WAL thread, and records which batches are
 * durable.
 *
 * The loop appends to `collecting`. wal_submit closes that batch, makes it the batch in flight, and
 * continues with the other batch. end_task receives the result. It updates the numbers of the
 * written, synced and promised batches, and the list of segments with live entries. There is only
 * one job at a time, so batches reach the disk in order (FIFO), and `writer` needs no lock: it
 * belongs to the WAL thread while `busy` is set, else to the loop.
 *
 * The job is also used for maintenance of the files (maintenance.c). */
#include "raft/wal/wal.h"

#include "base/util/mem.h"
#include "raft/wal/journal.h"
#include "raft/wal/log.h"

enum { SYNC_EVERY_US = 1000 * 1000 };

void wal_free(struct wal *wal)
{
    if (wal == NULL)
        return;
    wal_groups_fini(&wal->groups);
    wal_batch_fini(&wal->batches[0]);
    wal_batch_fini(&wal->batches[1]);
    wal_batch_fini(&wal->task.opening);
    wal_writer_fini(&wal->writer);
    buf_free(&wal->early_sync.path);
    buf_free(&wal->early_sync.error);
    buf_free(&wal->changed);
    buf_free(&wal->written_groups);
    buf_free(&wal->segments);
    mem_free(wal->dir);
    mem_free(wal);
}

bool wal_make_volatile(struct wal *wal, struct journal *journal, struct wal_recovery *recovery,
                       struct buf *error)
{
    ASSERT(recovery->fresh && wal->journal == NULL);
    for (uint32_t id = 0; id < wal->group_count; id++) {
        struct wal_group_state *state = &recovery->groups[id];
        journal_recover(journal, id, state);
        wal_put_hard_state(wal, id, state->hard);
        wal_put_reset(wal, id, state->base, buf_bytes(&state->members));
        for (size_t i = 0; i < state->entry_count; i++)
            wal_append(wal, id, state->entries[i]);
        recovery->fresh &= state->hard.term == 0;
    }
    wal->journal = wal->task.journal = journal;
    journal_encode(journal);
    return journal_write(journal, error) == DISK_OK;
}

struct journal *wal_journal(const struct wal *wal)
{
    return wal->journal;
}

/* ---- collecting ---- */

static struct wal_group *group_of(const struct wal *wal, uint32_t id)
{
    struct wal_group *group = wal_groups_find(&wal->groups, id);
    ASSERT(group != NULL && group->collected.exists);
    return group;
}

/* Returns the collected state of a group, which the caller then changes. Lists the group as
 * changed, because close_batch copies only the state of listed groups. */
static struct wal_opening_state *get_state_to_change(struct wal *wal, uint32_t number)
{
    ASSERT(!wal->collecting->closed);
    struct wal_group *group = group_of(wal, number);
    if (!group->changed) {
        group->changed = true;
        buf_append(&wal->changed, bytes_of(&number, sizeof(number)));
    }
    return &group->collected;
}

void wal_add_group(struct wal *wal, uint32_t id)
{
    ASSERT(wal->journal == NULL); /* The journal has a fixed number of groups. */
    ASSERT(!wal_has_group(wal, id));
    wal_groups_insert(&wal->groups, id)->collected.exists = true;
    (void)get_state_to_change(wal, id);
    wal->group_count++;
    struct wal_record record = {.kind = WAL_RECORD_ADD, .group = id};
    wal_batch_add_record(wal->collecting, &record);
}

bool wal_has_group(const struct wal *wal, uint32_t id)
{
    const struct wal_group *group = wal_groups_find(&wal->groups, id);
    return group != NULL && group->collected.exists;
}

uint32_t wal_group_count(const struct wal *wal)
{
    return wal->group_count;
}

/* Adds an entry to the collecting batch. The kind of the record states whether it is a copy or
 * replaces entries. A later start could not determine this, because the segments with the earlier
 * entries may be deleted. */
void wal_append(struct wal *wal, uint32_t group, struct entry *entry)
{
    struct wal_group *at = group_of(wal, group);
    ASSERT(entry->term > 0);
    ASSERT(entry->index > at->collected.base.index && entry->index <= at->last + 1);
    bool copy = entry->index <= at->last && wal_terms_at(&at->terms, entry->index) == entry->term;
    wal_batch_add_entry(wal->collecting, group, entry, copy);
    if (copy)
        return;
    /* LevelDB has the rows up to the flushed index, so these entries were committed. */
    ASSERT(entry->index > at->collected.flushed.index);
    wal_terms_set(&at->terms, entry->index, entry->term);
    at->last = entry->index;
    if (wal->journal != NULL)
        journal_put_entry(wal->journal, group, entry);
}

void wal_sync_collecting_batch(struct wal *wal)
{
    ASSERT(!wal_batch_is_empty(wal->collecting));
    wal->collecting->must_sync = true;
}

/* Adds a record with the term and the vote. Raft relies on it to vote only once in a term, so it is
 * synced in every mode. */
void wal_put_hard_state(struct wal *wal, uint32_t group, struct wal_hard_state hard)
{
    struct wal_opening_state *facts = get_state_to_change(wal, group);
    ASSERT(hard.term >= facts->hard.term);
    facts->hard = hard;
    if (wal->journal != NULL)
        journal_put_hard_state(wal->journal, group, hard);
    struct wal_record record = {
        .kind = WAL_RECORD_HARD, .group = group, .index = hard.vote, .term = hard.term};
    wal_batch_add_record(wal->collecting, &record);
}

static void set_members(struct wal_opening_state *facts, struct bytes members)
{
    ASSERT(members.size <= WAL_MEMBERS_SIZE_MAX);
    buf_clear(&facts->members);
    buf_append(&facts->members, members);
}

static void add_position_record(struct wal *wal, enum wal_record_kind kind, uint32_t group,
                                struct wal_position position, struct bytes payload)
{
    struct wal_record record = {.kind = kind,
                                .group = group,
                                .index = position.index,
                                .term = position.term,
                                .payload = payload};
    wal_batch_add_record(wal->collecting, &record);
}

/* Adds a record with the flushed index. If the rows in the store are older than the flushed index
 * after a restart, rows were lost (L4). */
void wal_put_flushed_index(struct wal *wal, uint32_t group, struct wal_position position,
                           struct bytes members)
{
    struct wal_opening_state *facts = get_state_to_change(wal, group);
    ASSERT(position.index >= facts->flushed.index);
    ASSERT(position.index <= group_of(wal, group)->last);
    facts->flushed = position;
    set_members(facts, members);
    add_position_record(wal, WAL_RECORD_FLUSHED, group, position, members);
    if (wal->journal != NULL)
        journal_fold(wal->journal, group, position.index);
}

/* Adds a record with the new log start. The entries up to the log start are deleted later, together
 * with their segments. */
void wal_put_base(struct wal *wal, uint32_t group, struct wal_position position)
{
    struct wal_opening_state *facts = get_state_to_change(wal, group);
    ASSERT(position.index >= facts->base.index);
    /* L3: the log is compacted only up to durable rows. */
    ASSERT(position.index <= facts->flushed.index);
    facts->base = position;
    ASSERT(position.index <= group_of(wal, group)->last);
    wal_terms_compact(&group_of(wal, group)->terms, position.index);
    add_position_record(wal, WAL_RECORD_BASE, group, position, bytes_of(NULL, 0));
}

/* Adds a RESET record, which deletes all entries of the group. They are deleted because the log of
 * a lagging follower does not connect to the snapshot that it received. */
void wal_put_reset(struct wal *wal, uint32_t group, struct wal_position position,
                   struct bytes members)
{
    struct wal_opening_state *facts = get_state_to_change(wal, group);
    struct wal_group *at = group_of(wal, group);
    ASSERT(position.index >= facts->flushed.index);
    facts->base = position;
    facts->flushed = position;
    set_members(facts, members);
    wal_terms_clear(&at->terms);
    at->last = position.index;
    add_position_record(wal, WAL_RECORD_RESET, group, position, members);
    if (wal->journal != NULL)
        journal_reset(wal->journal, group, position.term, members);
}

uint64_t wal_collecting_batch(const struct wal *wal)
{
    return wal->batch_number;
}

size_t wal_collected_bytes(const struct wal *wal)
{
    return wal_batch_is_empty(wal->collecting) ? 0 : (size_t)wal_batch_size(wal->collecting);
}

uint64_t wal_last_index(const struct wal *wal, uint32_t group)
{
    return group_of(wal, group)->last;
}

/* ---- the first batch of a segment ---- */

static void append_opening_state(struct wal_batch *opening, uint32_t group,
                                 const struct wal_opening_state *facts)
{
    ASSERT(facts->base.index <= facts->flushed.index); /* L3: only flushed entries are compacted */
    struct wal_record hard = {.kind = WAL_RECORD_HARD,
                              .group = group,
                              .index = facts->hard.vote,
                              .term = facts->hard.term};
    struct wal_record flushed = {.kind = WAL_RECORD_FLUSHED,
                                 .group = group,
                                 .index = facts->flushed.index,
                                 .term = facts->flushed.term,
                                 .payload = buf_bytes(&facts->members)};
    struct wal_record base = {.kind = WAL_RECORD_BASE,
                              .group = group,
                              .index = facts->base.index,
                              .term = facts->base.term};
    wal_batch_add_record(opening, &hard);
    wal_batch_add_record(opening, &flushed);
    wal_batch_add_record(opening, &base);
}

/* Builds the opening, which is the first batch of a segment. It contains only the state after
 * earlier batches, never changes of the batch that follows it, because a crash may lose that batch.
 * Otherwise a new log start could survive without the RESET record that caused it. The next start
 * would then use entries of the replaced log. */
void wal_fill_opening_batch(const struct wal *wal, struct wal_batch *opening)
{
    ASSERT(wal->in_flight == NULL); /* `submitted` includes the changes of a batch in flight */
    wal_batch_clear(opening);
    uint32_t count = 0;
    for (uint32_t i = 0; i < wal->groups.count; i++)
        count += wal->groups.items[i].submitted.exists;
    struct wal_record store = {.kind = WAL_RECORD_STORE, .group = count, .index = wal->store_id};
    wal_batch_add_record(opening, &store);
    for (uint32_t id = 0; id < WAL_GROUPS_MAX; id++) {
        const struct wal_group *group = wal_groups_find(&wal->groups, id);
        if (group != NULL && group->submitted.exists)
            append_opening_state(opening, id, &group->submitted);
    }
    wal_batch_close(opening);
    ASSERT(wal_batch_size(opening) == wal_opening_size(wal));
}

/* ---- the WAL thread ---- */

static enum wal_result write_task_batch(struct wal_task *task)
{
    ASSERT(task->batch != NULL || task->sync);
    struct wal_writer *writer = task->writer;
    enum wal_result result = WAL_RESULT_OK;
    if (task->batch != NULL && writer->segment != task->segment)
        result = wal_writer_switch_segment(writer, &task->opening, wal_batch_size(task->batch));
    if (result == WAL_RESULT_OK && task->batch != NULL)
        result = wal_writer_append(writer, task->batch);
    if (result == WAL_RESULT_OK && task->sync)
        result = wal_writer_sync(writer);
    else if (result == WAL_RESULT_OK && !task->is_inline && wal_writer_must_write_back(writer))
        wal_writer_write_back(writer);
    return result;
}

static enum wal_result write_journal(struct wal_task *task)
{
    buf_clear(&task->writer->error);
    enum disk_err err = journal_write(task->journal, &task->writer->error);
    if (err == DISK_OK)
        return WAL_RESULT_OK;
    buf_append_u8(&task->writer->error, 0);
    return err == DISK_FULL ? WAL_RESULT_FULL : WAL_RESULT_FAILED;
}

/* Runs on the WAL thread. The loop does not touch `task` or `writer` until end_task. */
static void run_task(struct job *job)
{
    struct wal_task *task = CONTAINER_OF(job, struct wal_task, job);
    switch (task->kind) {
    case WAL_TASK_WRITE:
        task->result = task->journal != NULL ? write_journal(task) : write_task_batch(task);
        return;
    case WAL_TASK_PREPARE:
        task->result = wal_writer_prepare_segment(task->writer, 0);
        return;
    case WAL_TASK_RETIRE:
        task->result = wal_writer_remove_segment(task->writer, task->retired.number,
                                                 task->retired.size, task->retired_since);
        return;
    case WAL_TASK_FORGET:
        task->result = wal_writer_remove_spare(task->writer);
        return;
    case WAL_TASK_SWITCH:
        task->result = wal_writer_switch_segment(task->writer, &task->opening, 0);
        return;
    }
    UNREACHABLE();
}

/* ---- submitting ---- */

static void end_task(struct job *job);

static void init_job(struct wal *wal)
{
    ASSERT(!wal->busy);
    wal->task.job = (struct job){.run = run_task, .done = end_task};
    wal->task.writer = &wal->writer;
    wal->task.is_inline = false;
    wal->writer.makes_short_segments = wal->has_short_segments;
}

bool wal_submit_task(struct wal *wal, struct worker *worker)
{
    init_job(wal);
    wal->busy = worker_submit(worker, &wal->task.job);
    return wal->busy;
}

static void copy_opening_state(struct wal_opening_state *to, const struct wal_opening_state *from)
{
    ASSERT(from->base.index <= from->flushed.index);
    ASSERT(from->flushed.index >= to->flushed.index); /* L3: the flushed index never decreases */
    ASSERT(from->hard.term >= to->hard.term);
    struct buf members = to->members;
    *to = *from;
    to->members = members;
    set_members(to, buf_bytes(&from->members));
}

/* Returns the group with the id at this place of the list. */
static struct wal_group *listed_group_at(const struct wal *wal, const struct buf *ids, size_t at)
{
    ASSERT(at < ids->size / sizeof(uint32_t));
    uint32_t id;
    memcpy(&id, ids->data + at * sizeof(id), sizeof(id));
    struct wal_group *group = wal_groups_find(&wal->groups, id);
    ASSERT(group != NULL);
    return group;
}

static void submit_group_state(struct wal *wal, struct wal_group *group)
{
    wal->listed_size -= wal_listed_size(&group->submitted);
    wal->listed_size += wal_listed_size(&group->collected);
    copy_opening_state(&group->submitted, &group->collected);
    group->changed = false;
}

/* Makes the collecting batch the batch in flight. A batch that does not fit into the current
 * segment goes to the next one; the opening of that segment is made first, because it must not
 * contain the changes of this batch. */
static void close_batch(struct wal *wal)
{
    ASSERT(wal->in_flight == NULL && !wal_batch_is_empty(wal->collecting));
    ASSERT(wal->batch_number == wal->written + 1);
    struct wal_task *task = &wal->task;
    struct wal_batch *batch = wal->collecting;
    wal_batch_close(batch);
    if (wal->journal != NULL)
        journal_encode(wal->journal);
    bool fits =
        wal->journal != NULL || wal_batch_size(batch) <= wal->writer.size - wal->writer.offset;
    task->segment = fits ? wal->writer.segment : wal->writer.segment + 1;
    if (!fits)
        wal_fill_opening_batch(wal, &task->opening);
    struct buf numbers = wal->changed;
    for (size_t i = 0; i < numbers.size / sizeof(uint32_t); i++)
        submit_group_state(wal, listed_group_at(wal, &numbers, i));
    wal->changed = wal->written_groups;
    buf_clear(&wal->changed);
    wal->written_groups = numbers;
    wal->in_flight = batch;
    wal->collecting = batch == &wal->batches[0] ? &wal->batches[1] : &wal->batches[0];
    ASSERT(wal_batch_is_empty(wal->collecting));
    wal->batch_number++;
}

/* Returns whether the log must be synced after the batch (may be NULL) is written. */
static bool needs_sync(const struct wal *wal, const struct wal_batch *batch)
{
    return wal->sync == WAL_SYNC_ALWAYS || wal->sync_wanted || (batch != NULL && batch->must_sync);
}

static void prepare_write_task(struct wal *wal)
{
    ASSERT(!wal->busy && wal->trouble == WAL_TROUBLE_NONE);
    struct wal_task *task = &wal->task;
    task->kind = WAL_TASK_WRITE;
    task->batch = wal->in_flight;
    ASSERT(task->batch == NULL || task->batch->closed);
    task->sync = needs_sync(wal, task->batch);
}

/* The sync of the task satisfies all earlier requests for a sync. */
static void note_requested_sync(struct wal *wal)
{
    if (!wal->task.sync)
        return;
    wal->sync_wanted = false;
    wal->last_sync_us = wal->now_us;
}

/* Submits a batch, or only a sync if that is due. After a full disk, in_flight is the batch that
 * has to be written again. */
static bool submit_write(struct wal *wal, struct worker *worker)
{
    if (wal->in_flight == NULL && !wal_batch_is_empty(wal->collecting))
        close_batch(wal);
    prepare_write_task(wal);
    if (!wal_submit_task(wal, worker))
        return false;
    note_requested_sync(wal);
    return true;
}

/* Submits the next job, if there is one. Maintenance waits for a turn without a batch, but only for
 * a limited number of batches. */
bool wal_submit(struct wal *wal, struct worker *worker)
{
    ASSERT(wal->promised <= wal->written);
    if (wal->busy || wal->trouble == WAL_TROUBLE_FAILED)
        return false;
    if (wal->trouble == WAL_TROUBLE_FULL)
        return wal_submit_removal(wal, worker); /* This may free the space that the batch needs. */
    if (wal->synced == wal->written && wal->sync_wanted && wal->in_flight == NULL &&
        wal_batch_is_empty(wal->collecting))
        wal->sync_wanted = false;
    bool write = wal->in_flight != NULL || wal->sync_wanted || !wal_batch_is_empty(wal->collecting);
    return wal_submit_maintenance(wal, worker, write) || (write && submit_write(wal, worker));
}

/* ---- the result of a job ---- */

/* Updates which segments contain live entries of which group. */
static void update_live_entries(struct wal *wal, const struct wal_batch *batch)
{
    ASSERT(!wal->busy && batch->closed);
    uint64_t segment = wal->writer.segment;
    for (size_t i = 0; i < wal_batch_effect_count(batch); i++) {
        const struct wal_effect *effect = wal_batch_effect(batch, i);
        struct wal_group *group = wal_groups_find(&wal->groups, effect->group);
        ASSERT(group != NULL);
        struct wal_spans *spans = &group->spans;
        if (effect->kind == WAL_RECORD_RESET)
            wal_spans_clear(spans);
        else if (effect->kind == WAL_RECORD_COPY)
            wal_spans_add_copies(spans, segment, effect->first, effect->last);
        else
            wal_spans_add(spans, segment, effect->first, effect->last);
    }
    for (size_t i = 0; i < wal->written_groups.size / sizeof(uint32_t); i++) {
        struct wal_group *group = listed_group_at(wal, &wal->written_groups, i);
        wal_spans_compact(&group->spans, group->submitted.base.index);
    }
}

/* Finds the oldest segment that is still needed. Segments are deleted from the oldest on, so this
 * is the segment with the oldest live entry of any group. */
static void update_oldest_needed_segment(struct wal *wal)
{
    uint64_t needed = UINT64_MAX;
    for (uint32_t i = 0; i < wal->groups.count; i++) {
        uint64_t oldest = wal_spans_oldest_segment(&wal->groups.items[i].spans);
        needed = oldest < needed ? oldest : needed;
    }
    if (needed != wal->needed)
        wal->needed_since = wal->writer.number;
    wal->needed = needed;
}

/* Updates the list of segments, because the writer may have started a new one during the task. */
void wal_update_segments(struct wal *wal)
{
    ASSERT(!wal->busy);
    const struct wal_writer *writer = &wal->writer;
    size_t count = wal_segment_count(wal);
    ASSERT(count == 0 || wal_segment_at(wal, count - 1)->number <= writer->segment);
    if (count == 0 || wal_segment_at(wal, count - 1)->number != writer->segment) {
        struct wal_segment current = {writer->segment, writer->size};
        buf_append(&wal->segments, bytes_of(&current, sizeof(current)));
    }
    update_oldest_needed_segment(wal);
    wal->room = writer->size - writer->offset;
    if (writer->next_size > wal_opening_size(wal))
        wal->room += writer->next_size - wal_opening_size(wal);
    wal_update_oldest_tail_segment(wal);
    wal->spares_size = writer->spare_count * writer->segment_size;
    wal->size_bytes = writer->next_size + wal->spares_size;
    for (size_t i = 0; i < wal_segment_count(wal); i++)
        wal->size_bytes += wal_segment_at(wal, i)->size;
    wal->counters = writer->counters;
}

/* Updates which segments are needed. The batch counts only after it was written: if it were lost, a
 * segment that it makes unnecessary would still be needed. */
static void finish_written_batch(struct wal *wal)
{
    if (wal->task.batch != NULL) {
        ASSERT(wal->task.batch == wal->in_flight);
        ASSERT(wal->task.segment == wal->writer.segment);
        if (wal->journal == NULL)
            update_live_entries(wal, wal->in_flight);
        wal_batch_clear(wal->in_flight);
        wal->in_flight = NULL;
        wal->written++;
        ASSERT(wal->written + 1 == wal->batch_number);
        wal->prepare_refused = false;
    }
}

static void handle_completed_task(struct wal *wal)
{
    switch (wal->task.kind) {
    case WAL_TASK_WRITE:
        finish_written_batch(wal);
        return;
    case WAL_TASK_PREPARE:
    case WAL_TASK_SWITCH:
        return;
    case WAL_TASK_RETIRE:
        ASSERT(wal_segment_at(wal, 0)->number == wal->task.retired.number);
        buf_consume(&wal->segments, sizeof(struct wal_segment));
        /* The disk has room now, or there is a spare file, so a waiting batch is written again. */
        wal->trouble = WAL_TROUBLE_NONE;
        return;
    case WAL_TASK_FORGET:
        wal->trouble = WAL_TROUBLE_NONE;
        return;
    }
    UNREACHABLE();
}

/* Handles a task that failed because the disk is full. If the task was to prepare a segment, the
 * log continues, because the current segment still has room. A batch that was not written stays in
 * flight. */
static void handle_full_disk(struct wal *wal)
{
    if (wal->task.kind == WAL_TASK_PREPARE || wal->task.kind == WAL_TASK_SWITCH) {
        wal->prepare_refused = true;
        return;
    }
    /* Deleting a segment and syncing need no disk space, so only a batch can be refused. */
    ASSERT(wal->task.kind == WAL_TASK_WRITE && wal->in_flight != NULL);
    wal->trouble = WAL_TROUBLE_FULL;
    wal->sync_wanted = wal->sync_wanted || wal->task.sync; /* the requested sync has not happened */
}

/* Updates the number of the last batch for which promises may be sent. This number never decreases.
 * After a change to a stricter sync mode, acknowledgements that were sent remain valid. */
static void update_promised_batch(struct wal *wal)
{
    ASSERT(wal->synced <= wal->written && wal->written < wal->batch_number);
    uint64_t promised = wal->sync == WAL_SYNC_ALWAYS ? wal->synced : wal->written;
    wal->promised = promised > wal->promised ? promised : wal->promised;
}

/* Handles the result of a job. After an I/O error, nothing is counted as written or synced: what
 * the disk contains is unknown until the next start reads it. */
static void end_task(struct job *job)
{
    struct wal *wal = CONTAINER_OF(job, struct wal, task.job);
    ASSERT(wal->busy);
    wal->busy = false;
    switch (wal->early_sync.has_failed ? WAL_RESULT_FAILED : wal->task.result) {
    case WAL_RESULT_OK:
        handle_completed_task(wal);
        break;
    case WAL_RESULT_FULL:
        handle_full_disk(wal);
        break;
    case WAL_RESULT_FAILED:
        wal->trouble = WAL_TROUBLE_FAILED;
        return; /* the writer's state is not valid after a failure */
    }
    if (wal_writer_is_synced(&wal->writer)) {
        wal->synced = wal->written;
        wal->early_sync.bytes = wal->writer.counters.bytes;
    }
    update_promised_batch(wal);
    wal_update_segments(wal);
}

/* Returns whether the collecting batch is small and fits into the current segment. */
static bool is_small_write(const struct wal *wal)
{
    ASSERT(!wal->busy); /* While a job runs, the writer belongs to the WAL thread. */
    uint64_t size = wal_batch_size(wal->collecting);
    return size <= WAL_WRITE_INLINE_MAX && size <= wal->writer.size - wal->writer.offset;
}

static bool is_quick_write(const struct wal *wal, bool may_sync)
{
    if (wal->journal != NULL)
        return !journal_has_changes(wal->journal);
    return is_small_write(wal) && (may_sync || (!needs_sync(wal, wal->collecting) &&
                                                !wal_writer_must_write_back(&wal->writer)));
}

/* Runs the task of the WAL thread on the calling thread. That saves two thread switches for each
 * small batch. */
bool wal_write_inline(struct wal *wal, bool may_sync)
{
    if (wal->busy || wal->trouble != WAL_TROUBLE_NONE || wal->in_flight != NULL ||
        wal_batch_is_empty(wal->collecting) || !is_quick_write(wal, may_sync))
        return false;
    close_batch(wal);
    prepare_write_task(wal);
    /* The batch fits, so the loop never waits for a new segment. */
    ASSERT(wal->task.segment == wal->writer.segment);
    init_job(wal);
    wal->task.is_inline = true;
    note_requested_sync(wal);
    wal->busy = true;
    wal->task.job.run(&wal->task.job);
    end_task(&wal->task.job);
    ASSERT(!wal->busy);
    return wal->in_flight == NULL;
}

bool wal_is_busy(const struct wal *wal)
{
    return wal->busy;
}

uint64_t wal_written_batch(const struct wal *wal)
{
    ASSERT(wal->written < wal->batch_number);
    return wal->written;
}

uint64_t wal_synced_batch(const struct wal *wal)
{
    ASSERT(wal->synced <= wal->written);
    return wal->synced;
}

uint64_t wal_promised_batch(const struct wal *wal)
{
    ASSERT(wal->promised <= wal->written);
    return wal->promised;
}

/* ---- the sync mode ---- */

/* Changes the sync mode. If the new mode is WAL_SYNC_ALWAYS, also requests a sync, because
 * acknowledgements now have to wait for one. */
void wal_set_sync_mode(struct wal *wal, enum wal_sync sync)
{
    ASSERT(sync >= WAL_SYNC_ALWAYS && sync <= WAL_SYNC_NO);
    wal->sync = sync;
    if (sync == WAL_SYNC_ALWAYS)
        wal->sync_wanted = true;
    update_promised_batch(wal);
}

enum wal_sync wal_sync_mode(const struct wal *wal)
{
    return wal->sync;
}

void wal_request_sync(struct wal *wal)
{
    wal->sync_wanted = true;
}

void wal_request_due_sync(struct wal *wal, uint64_t now_us)
{
    wal->now_us = now_us;
    wal_update_idleness(wal);
    if (wal->sync == WAL_SYNC_EVERYSEC && wal->synced < wal->written &&
        now_us - wal->last_sync_us >= SYNC_EVERY_US)
        wal->sync_wanted = true;
}

/* ---- failures ---- */

bool wal_failed(const struct wal *wal, const char **text)
{
    if (wal->trouble != WAL_TROUBLE_FAILED)
        return false;
    const struct buf *error =
        wal->early_sync.has_failed ? &wal->early_sync.error : &wal->writer.error;
    ASSERT(error->size > 0);
    *text = (const char *)error->data;
    return true;
}

bool wal_is_full(const struct wal *wal)
{
    return wal->trouble == WAL_TROUBLE_FULL;
}

void wal_retry_batch(struct wal *wal)
{
    ASSERT(wal->trouble != WAL_TROUBLE_FULL || wal->in_flight != NULL);
    wal->prepare_refused = false;
    if (wal->trouble == WAL_TROUBLE_FULL)
        wal->trouble = WAL_TROUBLE_NONE;
}

/* ---- size and counters ---- */

uint64_t wal_written_bytes(const struct wal *wal)
{
    return wal->counters.bytes;
}

uint64_t wal_size_bytes(const struct wal *wal)
{
    return wal->size_bytes;
}

uint64_t wal_spares_size(const struct wal *wal)
{
    ASSERT(wal->spares_size <= wal->size_bytes);
    return wal->spares_size;
}

void wal_set_disk_is_low(struct wal *wal, bool is_low)
{
    wal->disk_is_low = is_low;
}

void wal_use_short_segments(struct wal *wal, bool are_short)
{
    wal->has_short_segments = are_short;
}

bool wal_is_idle(const struct wal *wal)
{
    return wal->is_idle;
}

uint64_t wal_room_bytes(const struct wal *wal)
{
    return wal->room;
}

uint64_t wal_pinned_bytes(const struct wal *wal, uint32_t group)
{
    ASSERT(wal_segment_count(wal) > 0);
    uint64_t oldest = wal_spans_oldest_segment(&group_of(wal, group)->spans);
    uint64_t bytes = 0;
    for (size_t i = 0; i < wal_segment_count(wal); i++)
        if (wal_segment_at(wal, i)->number >= oldest)
            bytes += wal_segment_at(wal, i)->size;
    return bytes;
}

/* Finds the entries that prevent the deletion of the oldest segment. The caller appends them again,
 * so a group that writes little cannot keep the whole log. */
bool wal_find_pinning_group(const struct wal *wal, uint32_t *group, uint64_t *first, uint64_t *last)
{
    ASSERT(wal_segment_count(wal) > 0);
    size_t current = wal_segment_count(wal) - 1;
    if (wal->needed >= wal_segment_at(wal, current)->number)
        return false;
    for (uint32_t i = 0; i < wal->groups.count; i++) {
        const struct wal_spans *spans = &wal->groups.items[i].spans;
        if (wal_spans_oldest_segment(spans) != wal->needed)
            continue;
        *group = wal->groups.items[i].id;
        *first = spans->items[0].first;
        *last = spans->items[0].last;
        return true;
    }
    return false;
}

/* Returns the last index of this group in the segments before oldest_tail_segment. Entries up to
 * this index would prevent the deletion of these segments. */
uint64_t wal_log_start_for_newest_segments(const struct wal *wal, uint32_t group)
{
    const struct wal_spans *spans = &group_of(wal, group)->spans;
    uint64_t base = 0;
    for (size_t i = 0; i < spans->count && spans->items[i].segment < wal->oldest_tail_segment; i++)
        base = spans->items[i].last > base ? spans->items[i].last : base;
    return base;
}

struct wal_counters wal_counters(const struct wal *wal)
{
    return wal->counters;
}
