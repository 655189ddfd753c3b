/* Opening a shard. At a start, the log and LevelDB must fit together (L4). If LevelDB is behind the
 * log's flushed index, rows are lost, and a snapshot from another member replaces them. If the log
 * is behind LevelDB, this member has lost entries or votes that it had acknowledged. Then it must
 * not continue under its store id. */
#include "base/util/mem.h"
#include "base/util/steps.h"
#include "raft/group/internal.h"

enum {
    CLOCK_DRIFT_PPM = 1000,
    APPEND_ENTRIES_MAX = 256,
    INFLIGHT_MAX = 64,
    MARKS_START = 64,
};

/* ---- opening ---- */

/* Appends the text `why` and the numbers a and b to the errors that the store has already reported.
 * Returns false. */
static bool add_error(struct buf *error, uint32_t id, const char *why, uint64_t a, uint64_t b)
{
    if (error->size > 0)
        buf_append_string(error, "; ");
    buf_printf(error, "shard %u: %s: %llu, %llu", id, why, (unsigned long long)a,
               (unsigned long long)b);
    return false;
}

/* Returns the last index in the recovered log. */
static uint64_t last_index(const struct wal_group_state *group)
{
    return group->base.index + group->entry_count;
}

static uint64_t find_term(const struct wal_group_state *group, uint64_t index)
{
    ASSERT(index >= group->base.index && index <= last_index(group));
    if (index == group->base.index)
        return group->base.term;
    if (index == group->flushed.index)
        return group->flushed.term;
    return group->entries[index - group->base.index - 1]->term;
}

/* The result of comparing the log with LevelDB. */
enum fit {
    FIT_GOOD,
    /* The process ended after a snapshot was published and before the log was reset. */
    FIT_INSTALLED,
    /* The log is complete, but rows are lost; a snapshot from another member will replace them. */
    FIT_ROWS_LOST,
    FIT_REFUSED,
};

/* True if the log has the entry that LevelDB has applied last, with the same term. */
static bool log_has_applied_entry(const struct wal_group_state *group, struct store_meta applied)
{
    uint64_t index = applied.applied_index;
    return index >= group->base.index && index <= last_index(group) &&
           find_term(group, index) == applied.applied_term;
}

/* True if LevelDB is behind the logged flushed index or the log start. The log may not have the
 * entries between, so the rows cannot be completed from the log. */
static bool leveldb_is_behind(const struct wal_group_state *group, uint64_t index)
{
    return index < group->flushed.index || index < group->base.index;
}

void shard_append_repair_command(uint64_t node_id, struct buf *error)
{
    buf_printf(error,
               "; node %llu must not vote again with these files: it can rejoin without them, or "
               "be removed by RAFT REMOVE %llu (conf/guide/recovery.md)",
               (unsigned long long)node_id, (unsigned long long)node_id);
}

/* Refuses the start, because this member has lost votes or entries that it had acknowledged, and
 * must not continue under its store id. */
static enum fit refuse_lost_raft_state(const struct shard_options *options, const char *why,
                                       uint64_t a, uint64_t b, struct buf *error)
{
    (void)add_error(error, options->id, why, a, b);
    if (options->has_lost_promises != NULL)
        *options->has_lost_promises = true;
    if (options->has_others)
        shard_append_repair_command(options->node_id, error);
    return FIT_REFUSED;
}

/* Reports that rows are lost. The start continues if other members have the rows. */
static enum fit report_lost_rows(const struct shard_options *options, const char *why, uint64_t a,
                                 uint64_t b, struct buf *error)
{
    ASSERT(!options->wal_is_fresh); /* a new log has no mark that LevelDB could be behind */
    (void)add_error(error, options->id, why, a, b);
    return options->has_others ? FIT_ROWS_LOST : FIT_REFUSED;
}

/* Compares the applied index and term of LevelDB with the log. The most severe damage is checked
 * first. */
static enum fit compare_with_log(const struct shard_options *options, struct store_meta applied,
                                 struct buf *error)
{
    const struct wal_group_state *group = options->recovered;
    uint64_t index = applied.applied_index;
    if (options->wal_is_fresh && index > 0)
        return refuse_lost_raft_state(
            options,
            "the write-ahead log is missing, but LevelDB has rows: promises lost (votes "
            "or acknowledged writes); applied index, term",
            index, applied.applied_term, error);
    if (index > 0 && index == applied.installed_index && !leveldb_is_behind(group, index) &&
        !log_has_applied_entry(group, applied))
        return FIT_INSTALLED;
    if (index > last_index(group))
        return refuse_lost_raft_state(
            options,
            "the write-ahead log ends before LevelDB's applied index: promises lost (votes "
            "or acknowledged writes); last index, applied index",
            last_index(group), index, error);
    if (leveldb_is_behind(group, index))
        return report_lost_rows(
            options,
            "LevelDB is behind the snapshot mark of the write-ahead log: rows are lost; "
            "applied index, mark",
            index, group->flushed.index, error);
    if (find_term(group, index) != applied.applied_term)
        return refuse_lost_raft_state(
            options,
            "LevelDB and the write-ahead log disagree about the applied entry; "
            "index, term in LevelDB",
            index, applied.applied_term, error);
    return FIT_GOOD;
}

/* Returns the configurations in the log above the applied index, in order. The caller frees
 * them. */
static struct raft_membership *find_configurations(const struct shard *shard,
                                                   const struct wal_group_state *group,
                                                   uint64_t applied, size_t *count)
{
    struct raft_membership *changes =
        mem_alloc((group->entry_count + 1) * sizeof(struct raft_membership));
    *count = 0;
    for (size_t i = 0; i < group->entry_count; i++) {
        const struct entry *entry = group->entries[i];
        struct members members;
        if (entry->kind != ENTRY_MEMBERS || group->base.index + 1 + i <= applied)
            continue;
        bool is_good = members_decode(bytes_of(entry->payload, entry->size), &members);
        ASSERT(is_good); /* the members were checked before they were stored */
        changes[(*count)++] = shard_membership_of(shard, &members, group->base.index + 1 + i);
    }
    return changes;
}

/* Creates the Raft core from the recovered log. This node does not know which entries after the
 * applied index are committed. It learns this from the next leader. */
static struct raft *new_raft(const struct shard *shard, const struct shard_options *options,
                             const struct wal_group_state *group, struct store_meta applied,
                             const struct members *members, bool has_lost_rows)
{
    size_t change_count;
    struct raft_membership *changes =
        find_configurations(shard, group, applied.applied_index, &change_count);
    raft_term *terms = mem_alloc((group->entry_count + 1) * sizeof(*terms));
    for (size_t i = 0; i < group->entry_count; i++)
        terms[i] = group->entries[i]->term;
    struct raft_config config = {
        .id = options->node_id,
        .election_min_us = SHARD_ELECTION_MIN_US,
        .election_max_us = 2 * (uint64_t)SHARD_ELECTION_MIN_US,
        .heartbeat_us = SHARD_HEARTBEAT_US,
        .clock_drift_ppm = CLOCK_DRIFT_PPM,
        .append_entries_max = APPEND_ENTRIES_MAX,
        .inflight_max = INFLIGHT_MAX,
        .seed = options->seed,
    };
    struct raft_restored restored = {
        .hard = {.term = group->hard.term, .vote = group->hard.vote},
        .base_index = group->base.index,
        .base_term = group->base.term,
        .applied = applied.applied_index,
        .commit = group->flushed.index, /* It is above the applied index if rows are lost. */
        .terms = terms,
        .term_count = group->entry_count,
        .membership = shard_membership_of(shard, members, 0),
        .changes = changes,
        .change_count = change_count,
        .rows_lost = has_lost_rows,
        .memory_lost = options->has_lost_memory,
        .is_new = options->is_new,
    };
    struct raft *raft = raft_new(&config, &restored, options->boot_us);
    mem_free(terms);
    mem_free(changes);
    return raft;
}

/* The stamp at the log start is not stored. It is that of the rows, unless a ROWS entry was applied
 * after the log start. Then it is only known to be lower than the stamp of that entry. */
static void find_log_start_time(struct entry_log *log, const struct wal_group_state *group,
                                struct store_meta applied)
{
    for (size_t i = 0; log->base + i < applied.applied_index; i++) {
        const struct entry *entry = group->entries[i];
        if (entry->kind == ENTRY_ROWS && entry_stamp_us(entry) > 0) {
            log->base_us = entry_stamp_us(entry) - 1;
            return;
        }
    }
    if (applied.applied_index >= log->base)
        entry_log_set_base_stamp(log, applied.stamp_us);
}

static void load_entries(struct shard *shard, const struct wal_group_state *group,
                         struct store_meta applied)
{
    ASSERT(shard->log.ring == NULL);
    ASSERT(group->base.index <= group->flushed.index); /* wal_open has checked this */
    entry_log_init(&shard->log, group->base.index);
    find_log_start_time(&shard->log, group, applied);
    for (size_t i = 0; i < group->entry_count; i++)
        entry_log_append(&shard->log, entry_retain(group->entries[i]));
    shard->synced_index = last_index(group);
    shard->compaction.logged_flushed = group->flushed;
    shard->compaction.base = group->base;
    shard->compaction.compact_to = group->base.index;
}

/* Returns the log with which the shard starts. After FIT_INSTALLED all recovered entries precede
 * the snapshot, so the log is empty and begins after the snapshot. */
static struct wal_group_state make_starting_log(const struct shard_options *options, enum fit fit,
                                                struct store_meta applied)
{
    struct wal_group_state group = *options->recovered;
    if (fit == FIT_INSTALLED) {
        /* L3: the logged flushed index never decreases. */
        ASSERT(applied.applied_index >= group.flushed.index);
        group.base = group.flushed =
            (struct wal_position){applied.applied_index, applied.applied_term};
        group.entry_count = 0;
    }
    return group;
}

const char *shard_start_text(enum shard_start start)
{
    switch (start) {
    case SHARD_START_FRESH:
        return "fresh";
    case SHARD_START_SKIPPED:
        return "skipped";
    case SHARD_START_REPLAYED:
        return "replayed";
    case SHARD_START_INSTALLED:
        return "installed";
    case SHARD_START_REINSTALLED:
        return "reinstalled";
    case SHARD_START_ROWS_LOST:
        return "rows_lost";
    }
    UNREACHABLE();
}

/* Returns what INFO and the server log report about this start. */
static enum shard_start classify_start(const struct shard *shard,
                                       const struct shard_options *options, enum fit fit)
{
    if (fit == FIT_ROWS_LOST)
        return SHARD_START_ROWS_LOST;
    if (fit == FIT_INSTALLED)
        return SHARD_START_INSTALLED;
    if (options->wal_is_fresh)
        return SHARD_START_FRESH;
    return shard->recovery.replayed == 0 ? SHARD_START_SKIPPED : SHARD_START_REPLAYED;
}

/* Reads the members that were valid at the applied index. If the rows are lost, the members are
 * read from the FLUSHED record in the WAL, which has the same index or a later one. */
static bool read_members(const struct shard_options *options, enum fit fit,
                         struct store_meta applied, struct members *out)
{
    struct bytes bytes = applied.members;
    if (fit == FIT_ROWS_LOST)
        bytes = options->recovered->members.size > 0 ? buf_bytes(&options->recovered->members)
                                                     : options->store.members;
    return members_decode(bytes, out);
}

static bool start_shard(struct shard *shard, const struct shard_options *options, enum fit fit,
                        struct buf *error)
{
    ASSERT(fit != FIT_REFUSED);
    struct store_meta applied = store_applied(shard->fsm.store);
    struct wal_group_state group = make_starting_log(options, fit, applied);
    struct members members;
    if (!read_members(options, fit, applied, &members))
        return add_error(error, options->id, "the members cannot be read (applied index)",
                         applied.applied_index, 0);
    ASSERT(applied.applied_index <= last_index(&group)); /* compare_with_log has checked this */
    load_entries(shard, &group, applied);
    shard->recovery.replayed = last_index(&group) - applied.applied_index;
    shard->recovery.kind = classify_start(shard, options, fit);
    shard->has_lost_rows = fit == FIT_ROWS_LOST; /* shard_reload_members depends on it */
    if (shard->has_lost_rows)
        shard_set_start_reason(shard, buf_bytes(error));
    shard->raft = new_raft(shard, options, &group, applied, &members, fit == FIT_ROWS_LOST);
    ASSERT(raft_last_index(shard->raft) == entry_log_last(&shard->log));
    shard_set_first_members(shard, &members);
    shard_reload_members(shard);
    shard->pending = mem_zero(MARKS_START * sizeof(*shard->pending));
    shard->pending_mask = MARKS_START - 1;
    shard->stamp_us = applied.stamp_us;
    shard->stamp_at_us = options->boot_us;
    shard->recovery.began_us = options->boot_us;
    shard->recovery.applied = applied.applied_index;
    if (fit == FIT_INSTALLED) {
        DURABLE_STEP_VOID(reset_put,
                          wal_put_reset(shard->wal, shard->id, group.base, applied.members));
        shard_await_log_reset(shard);
    }
    return true;
}

void shard_set_start_reason(struct shard *shard, struct bytes why)
{
    ASSERT(shard->has_lost_rows);
    buf_clear(&shard->recovery.reason);
    buf_append(&shard->recovery.reason, why);
    buf_append_u8(&shard->recovery.reason, 0);
}

struct shard *shard_open_rows(const struct shard_options *options, struct buf *error)
{
    ASSERT(options->recovered != NULL && options->node_id != 0);
    struct shard *shard = mem_zero(sizeof(*shard));
    shard->id = options->id;
    shard->node_id = options->node_id;
    shard->store_id = options->store_id;
    shard->is_child = options->is_child;
    shard->wal = options->wal;
    shard->tail_max = options->tail_max;
    shard->compaction.archived_index = UINT64_MAX;
    shard->apply_backlog_max = options->apply_backlog_max;
    struct store_options store = options->store;
    store.takes_lost = options->has_others && !options->wal_is_fresh;
    shard->has_lost_rows = fsm_open(&shard->fsm, &store, error) != STORE_OK;
    return shard;
}

/* If LevelDB cannot be opened, the rows are lost: another member can replace them, but without
 * other members or without the log the start fails. */
static enum fit find_fit(const struct shard *shard, const struct shard_options *options,
                         struct buf *error)
{
    if (!shard->has_lost_rows)
        return compare_with_log(options, store_applied(shard->fsm.store), error);
    return shard->fsm.store != NULL ? FIT_ROWS_LOST : FIT_REFUSED;
}

bool shard_finish_open(struct shard **out, struct shard *shard, const struct shard_options *options,
                       struct buf *error)
{
    enum fit fit = find_fit(shard, options, error);
    bool is_open = fit != FIT_REFUSED && start_shard(shard, options, fit, error);
    *out = is_open ? shard : NULL;
    if (!is_open)
        shard_abandon_open(shard);
    return is_open;
}

void shard_abandon_open(struct shard *shard)
{
    if (shard->fsm.store != NULL)
        fsm_close(&shard->fsm);
    buf_free(&shard->recovery.reason);
    mem_free(shard);
}

bool shard_open(struct shard **out, const struct shard_options *options, struct buf *error)
{
    return shard_finish_open(out, shard_open_rows(options, error), options, error);
}

void shard_close(struct shard *shard)
{
    if (shard == NULL)
        return;
    fsm_close(&shard->fsm);
    entry_log_fini(&shard->log);
    entry_log_fini(&shard->replaced);
    raft_free(shard->raft);
    shard_free_announcement(shard);
    buf_free(&shard->first_members);
    mem_free(shard->pending);
    buf_free(&shard->recovery.reason);
    mem_free(shard);
}
