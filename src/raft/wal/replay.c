/* Applies the records of the log, in their order, to the state of their groups (FORMAT.md,
 * "Grammar").
 *
 * Records come from a disk: every position is checked, and a record that no correct writer makes is
 * reported as damage (L11). Entries stay in the order of the log while records are replayed. Copies
 * can arrive after later indexes, so wal_replay_finish sorts the entries only if necessary. */
#include "raft/wal/replay.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/util/mem.h"

void wal_replay_init(struct wal_replay *replay, uint64_t store_id)
{
    *replay = (struct wal_replay){.store_id = store_id};
}

static void free_group_state(struct wal_group_state *state)
{
    for (size_t i = 0; i < state->entry_count; i++)
        entry_release(state->entries[i]);
    mem_free(state->entries);
    buf_free(&state->members);
}

void wal_replay_fini(struct wal_replay *replay)
{
    for (uint32_t i = 0; i < replay->group_end; i++) {
        free_group_state(&replay->groups[i].state);
        wal_spans_free(&replay->groups[i].spans);
    }
    mem_free(replay->groups);
    *replay = (struct wal_replay){0};
}

/* ---- groups ---- */

static bool has_group(const struct wal_replay *replay, uint32_t id)
{
    return id < replay->group_end && replay->groups[id].state.exists;
}

void wal_replay_add_group(struct wal_replay *replay, uint32_t id)
{
    ASSERT(id < WAL_GROUPS_MAX && !has_group(replay, id));
    if (id >= replay->group_end)
        replay->groups = mem_realloc(replay->groups, (id + 1) * sizeof(*replay->groups));
    while (replay->group_end <= id)
        replay->groups[replay->group_end++] = (struct wal_replay_group){0};
    replay->groups[id].state.exists = true;
    replay->groups[id].in_order = true;
    replay->group_count++;
}

/* ---- entries ---- */

static void append_entry(struct wal_replay_group *group, const struct wal_record *record)
{
    ASSERT(record->index > group->state.base.index);
    struct wal_group_state *state = &group->state;
    if (state->entry_count == group->capacity) {
        group->capacity = group->capacity == 0 ? 64 : group->capacity * 2;
        state->entries = mem_realloc(state->entries, group->capacity * sizeof(*state->entries));
    }
    uint8_t *payload = NULL;
    if (record->payload.size > 0) {
        payload = mem_alloc(record->payload.size);
        memcpy(payload, record->payload.data, record->payload.size);
    }
    struct entry *entry =
        entry_new((enum entry_kind)record->entry_kind, payload, record->payload.size);
    entry->index = record->index;
    entry->term = record->term;
    state->entries[state->entry_count++] = entry;
    group->in_order = group->in_order && record->index > group->top;
    group->top = record->index > group->top ? record->index : group->top;
}

/* Keeps only the entries with indexes from min to max, in their order. */
static void keep_entries_between(struct wal_replay_group *group, uint64_t min, uint64_t max)
{
    struct wal_group_state *state = &group->state;
    size_t kept = 0;
    group->top = 0;
    for (size_t i = 0; i < state->entry_count; i++) {
        struct entry *entry = state->entries[i];
        if (entry->index < min || entry->index > max) {
            entry_release(entry);
            continue;
        }
        state->entries[kept++] = entry;
        group->top = entry->index > group->top ? entry->index : group->top;
    }
    state->entry_count = kept;
}

/* Deletes the entries at and above `index`. In the most frequent cases there are none, or only the
 * newest ones, so the function does not walk the whole log. */
static void delete_entries_from(struct wal_replay_group *group, uint64_t index)
{
    ASSERT(index > 0);
    struct wal_group_state *state = &group->state;
    if (index > group->top)
        return;
    if (!group->in_order) {
        keep_entries_between(group, 0, index - 1);
        return;
    }
    while (state->entry_count > 0 && state->entries[state->entry_count - 1]->index >= index)
        entry_release(state->entries[--state->entry_count]);
    group->top = state->entry_count == 0 ? 0 : state->entries[state->entry_count - 1]->index;
    ASSERT(group->top < index);
}

/* Applies an ENTRY or COPY record. If the entry is not above the log start, only the spans are
 * updated, and the entry is not kept. */
static void replay_entry(struct wal_replay_group *group, uint64_t segment,
                         const struct wal_record *record)
{
    bool copy = record->kind == WAL_RECORD_COPY;
    if (!copy)
        delete_entries_from(group, record->index);
    if (copy)
        wal_spans_add_copies(&group->spans, segment, record->index, record->index);
    else
        wal_spans_add(&group->spans, segment, record->index, record->index);
    if (record->index > group->state.base.index)
        append_entry(group, record);
}

/* ---- the other records ---- */

static void set_members(struct wal_group_state *state, struct bytes members)
{
    buf_clear(&state->members);
    buf_append(&state->members, members);
}

/* Applies a log start. Every segment repeats it, so the entries are searched only if the log start
 * has moved. */
static void replay_base(struct wal_replay_group *group, struct wal_position base)
{
    /* replay_record has refused all other positions. */
    ASSERT(base.index >= group->state.base.index && base.index <= group->state.flushed.index);
    bool moves = base.index > group->state.base.index;
    group->state.base = base;
    if (!moves)
        return;
    keep_entries_between(group, base.index + 1, UINT64_MAX);
    wal_spans_compact(&group->spans, base.index);
}

/* Deletes all entries of the group, because they belong to a log that a received snapshot has
 * replaced. */
static void replay_reset(struct wal_replay_group *group, const struct wal_record *record)
{
    ASSERT(record->index >= group->state.flushed.index);
    struct wal_position position = {record->index, record->term};
    keep_entries_between(group, 1, 0);
    group->in_order = true;
    wal_spans_clear(&group->spans);
    group->state.base = position;
    group->state.flushed = position;
    set_members(&group->state, record->payload);
}

static enum wal_err refuse_record(struct buf *error, const struct wal_record *record,
                                  const char *what)
{
    buf_printf(error, "record of group %" PRIu32 " at index %" PRIu64 ": %s", record->group,
               record->index, what);
    return WAL_DAMAGED;
}

static enum wal_err replay_add(struct wal_replay *replay, const struct wal_record *record,
                               struct buf *error)
{
    if (record->group >= WAL_GROUPS_MAX)
        return refuse_record(error, record, "the id of the group is too high");
    if (has_group(replay, record->group))
        return refuse_record(error, record, "the group is added, but exists already");
    wal_replay_add_group(replay, record->group);
    return WAL_OK;
}

/* Applies one record. The positions of a group never decrease; a record that violates this is
 * damaged, because wal.c does not write such records. */
static enum wal_err replay_record(struct wal_replay *replay, uint64_t segment,
                                  const struct wal_record *record, struct buf *error)
{
    bool needs_group = record->kind != WAL_RECORD_ADD && record->kind != WAL_RECORD_STORE;
    if (needs_group && !has_group(replay, record->group))
        return refuse_record(error, record, "the group does not exist");
    struct wal_replay_group *group = needs_group ? &replay->groups[record->group] : NULL;
    switch (record->kind) {
    case WAL_RECORD_ENTRY:
    case WAL_RECORD_COPY:
        replay_entry(group, segment, record);
        return WAL_OK;
    case WAL_RECORD_HARD:
        if (record->term < group->state.hard.term)
            return refuse_record(error, record, "the term decreases");
        group->state.hard = (struct wal_hard_state){record->term, record->index};
        return WAL_OK;
    case WAL_RECORD_FLUSHED:
        if (record->index < group->state.flushed.index)
            return refuse_record(error, record, "the snapshot mark decreases");
        group->state.flushed = (struct wal_position){record->index, record->term};
        set_members(&group->state, record->payload);
        return WAL_OK;
    case WAL_RECORD_BASE:
        if (record->index < group->state.base.index || record->index > group->state.flushed.index)
            return refuse_record(error, record,
                                 "the log start decreases or is above the snapshot mark");
        replay_base(group, (struct wal_position){record->index, record->term});
        return WAL_OK;
    case WAL_RECORD_RESET:
        if (record->index < group->state.flushed.index)
            return refuse_record(error, record, "the reset is below the snapshot mark");
        replay_reset(group, record);
        return WAL_OK;
    case WAL_RECORD_STORE:
        return refuse_record(error, record, "the STORE record is not at the start of a segment");
    case WAL_RECORD_ADD:
        return replay_add(replay, record, error);
    }
    UNREACHABLE();
}

/* ---- batches ---- */

/* Checks the first record of a segment, which contains the store id. A log of another node is
 * therefore refused before anything is changed. Sets *count to the number of listed groups. */
static enum wal_err check_store_record(const struct wal_replay *replay, struct bytes *records,
                                       uint32_t *count, struct buf *error)
{
    struct wal_record record;
    if (wal_next_record(records, &record) != WAL_NEXT_RECORD || record.kind != WAL_RECORD_STORE) {
        buf_append_string(error, "the segment does not begin with a STORE record");
        return WAL_DAMAGED;
    }
    if (record.index != replay->store_id) {
        buf_printf(error, "the log belongs to store %016" PRIx64 ", but this is store %016" PRIx64,
                   record.index, replay->store_id);
        return WAL_FOREIGN;
    }
    *count = record.group;
    return WAL_OK;
}

/* Applies the three records of the next group in an opening, whose id must be at least *id_min. */
static enum wal_err replay_listed_group(struct wal_replay *replay, uint64_t segment,
                                        struct bytes *records, uint32_t *id_min, struct buf *error)
{
    static const enum wal_record_kind kinds[] = {WAL_RECORD_HARD, WAL_RECORD_FLUSHED,
                                                 WAL_RECORD_BASE};
    struct wal_record triple[COUNT_OF(kinds)];
    for (size_t i = 0; i < COUNT_OF(kinds); i++)
        if (wal_next_record(records, &triple[i]) != WAL_NEXT_RECORD || triple[i].kind != kinds[i] ||
            triple[i].group != triple[0].group) {
            buf_append_string(error, "the opening lacks a record of one of its groups");
            return WAL_DAMAGED;
        }
    if (triple[0].group < *id_min)
        return refuse_record(error, &triple[0], "the ids in the opening do not ascend");
    enum wal_err err = replay->has_opening ? WAL_OK : replay_add(replay, &triple[0], error);
    for (size_t i = 0; err == WAL_OK && i < COUNT_OF(kinds); i++)
        err = replay_record(replay, segment, &triple[i], error);
    *id_min = triple[0].group + 1;
    return err;
}

/* The oldest opening creates its groups, because the segments with their ADD records are deleted.
 * Each later opening must list exactly the groups that the records before it have left. */
static enum wal_err replay_opening(struct wal_replay *replay, uint64_t segment,
                                   struct bytes records, struct buf *error)
{
    uint32_t count = 0, id_min = 0;
    enum wal_err err = check_store_record(replay, &records, &count, error);
    for (uint32_t i = 0; err == WAL_OK && i < count; i++)
        err = replay_listed_group(replay, segment, &records, &id_min, error);
    if (err != WAL_OK)
        return err;
    struct wal_record record;
    if (wal_next_record(&records, &record) != WAL_NEXT_END) {
        buf_append_string(error, "the opening continues after its last group");
        return WAL_DAMAGED;
    }
    if (count != replay->group_count) {
        buf_printf(error, "the opening lists only %" PRIu32 " of the %" PRIu32 " groups", count,
                   replay->group_count);
        return WAL_DAMAGED;
    }
    replay->has_opening = true;
    return WAL_OK;
}

enum wal_err wal_replay_batch(struct wal_replay *replay, uint64_t segment, bool opens,
                              struct bytes records, struct buf *error)
{
    if (opens)
        return replay_opening(replay, segment, records, error);
    enum wal_err err = WAL_OK;
    while (err == WAL_OK) {
        struct wal_record record;
        switch (wal_next_record(&records, &record)) {
        case WAL_NEXT_RECORD:
            err = replay_record(replay, segment, &record, error);
            break;
        case WAL_NEXT_END:
            return WAL_OK;
        case WAL_NEXT_BAD:
            buf_append_string(error, "a record cannot be read");
            return WAL_DAMAGED;
        }
    }
    return err;
}

/* ---- the end ---- */

static int compare_by_index(const void *a, const void *b)
{
    const struct entry *left = *(struct entry *const *)a;
    const struct entry *right = *(struct entry *const *)b;
    return (left->index > right->index) - (left->index < right->index);
}

/* Deletes duplicates from the sorted entries. Returns false if two different entries have the same
 * index, because then the log is damaged. */
static bool remove_duplicates(struct wal_group_state *state, struct buf *error)
{
    size_t kept = 0;
    for (size_t i = 0; i < state->entry_count; i++) {
        struct entry *entry = state->entries[i];
        struct entry *last = kept == 0 ? NULL : state->entries[kept - 1];
        if (last == NULL || last->index != entry->index) {
            state->entries[kept++] = entry;
            continue;
        }
        bool equal =
            last->term == entry->term && last->kind == entry->kind &&
            bytes_equal(bytes_of(last->payload, last->size), bytes_of(entry->payload, entry->size));
        if (equal) {
            entry_release(entry);
            continue;
        }
        buf_printf(error, "two different entries at index %" PRIu64, entry->index);
        while (i < state->entry_count)
            state->entries[kept++] = state->entries[i++];
        state->entry_count = kept;
        return false;
    }
    state->entry_count = kept;
    return true;
}

/* Returns false if an entry is missing. Then a segment was deleted too early, or a record was lost,
 * and Raft cannot continue from this log. */
static bool check_entries_are_consecutive(const struct wal_group_state *state, struct buf *error)
{
    uint64_t expected = state->base.index + 1;
    for (size_t i = 0; i < state->entry_count; i++, expected++)
        if (state->entries[i]->index != expected) {
            buf_printf(error, "the entry at index %" PRIu64 " is missing", expected);
            return false;
        }
    return true;
}

/* Sorts the entries of each group and removes duplicates. COPY records can cause duplicates and a
 * wrong order. */
enum wal_err wal_replay_finish(struct wal_replay *replay, struct buf *error)
{
    for (uint32_t i = 0; i < replay->group_end; i++) {
        struct wal_replay_group *group = &replay->groups[i];
        struct wal_group_state *state = &group->state;
        if (!state->exists)
            continue;
        if (!group->in_order)
            qsort(state->entries, state->entry_count, sizeof(*state->entries), compare_by_index);
        if (!remove_duplicates(state, error) || !check_entries_are_consecutive(state, error)) {
            buf_printf(error, " (group %" PRIu32 ")", i);
            return WAL_DAMAGED;
        }
        ASSERT(state->entry_count == 0 ||
               state->entries[state->entry_count - 1]->index == group->top);
    }
    return WAL_OK;
}

struct wal_recovery *wal_replay_move_to_recovery(struct wal_replay *replay)
{
    struct wal_recovery *recovery = mem_zero(sizeof(*recovery));
    recovery->group_end = replay->group_end;
    if (replay->group_end > 0)
        recovery->groups = mem_zero(replay->group_end * sizeof(*recovery->groups));
    for (uint32_t i = 0; i < replay->group_end; i++) {
        recovery->groups[i] = replay->groups[i].state;
        replay->groups[i].state = (struct wal_group_state){0};
    }
    return recovery;
}

const struct wal_group_state *wal_recovery_group(const struct wal_recovery *recovery, uint32_t id)
{
    static const struct wal_group_state none = {0};
    return id < recovery->group_end ? &recovery->groups[id] : &none;
}

void wal_recovery_free(struct wal_recovery *recovery)
{
    if (recovery == NULL)
        return;
    for (uint32_t i = 0; i < recovery->group_end; i++)
        free_group_state(&recovery->groups[i]);
    mem_free(recovery->groups);
    mem_free(recovery);
}
