/* Reads a data directory, and finds out what a recovery keeps. */
#include <stdio.h>

#include "base/codec/cluster_id.h"
#include "base/codec/row_key.h"
#include "base/codec/split_rows.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "fsm/store/generation.h"
#include "ops/repair/files.h"
#include "ops/repair/quarantine.h"
#include "ops/repair/recover_internal.h"
#include "ops/repair/stored_rows.h"
#include "raft/wal/format.h"
#include "raft/wal/journal.h"
#include "raft/wal/scan.h"
#include "router/slots/slot_map.h"

/* ---- the identities ---- */

static void draw_next_identity(const struct recover_options *options, struct recover_plan *plan)
{
    struct prng prng = prng_init(options->seed);
    uint64_t store_id = prng_next(&prng) | 1;
    uint64_t node = options->node != 0 ? options->node : plan->old.node_id;
    plan->next = (struct identity){
        .version = plan->old.version,
        .store_id = store_id,
        .cluster_id = cluster_id_derive(plan->old.cluster_id, prng_next(&prng)),
        .seed = plan->old.seed, /* Row keys contain hashes with this seed. */
        .node_id = node,
        .shards = plan->old.shards,
        .slot_rules = plan->old.slot_rules,
        .has_log = 1,
        /* The node writes its address when it adds the next member. */
        .members = {.count = 1, .at = {{.node = node, .is_voter = true, .store_id = store_id}}},
    };
}

static bool read_identities(const struct recover_options *options, struct recover_plan *plan,
                            struct buf *error)
{
    enum identity_err err = identity_read(options->disk, options->dir, &plan->old, error);
    if (err == IDENTITY_ABSENT)
        buf_printf(error, "%s has no file " IDENTITY_FILE, options->dir);
    if (err != IDENTITY_OK || journal_report_presence(options->disk, options->dir, error))
        return false;
    if (plan->old.cluster_id == 0 || plan->old.shards == 0 ||
        plan->old.shards > SLOT_TABLE_SHARDS_MAX) {
        buf_printf(error, "%s has no data: the node has not joined a cluster", options->dir);
        return false;
    }
    err =
        identity_read_named(options->disk, options->dir, RECOVER_IDENTITY_FILE, &plan->next, error);
    plan->is_resumed = err == IDENTITY_OK;
    if (err == IDENTITY_ABSENT)
        draw_next_identity(options, plan);
    return err == IDENTITY_OK || err == IDENTITY_ABSENT;
}

/* ---- the log ---- */

/* A place in the log: the end of a batch. */
struct log_end {
    uint64_t segment, offset;
};

static enum wal_err scan_segment(struct disk *disk, struct wal_scan *scan, const char *name,
                                 struct log_end end, struct buf *error)
{
    uint64_t number;
    if (!wal_parse_segment_name(name, &number) || number > end.segment)
        return WAL_OK;
    struct buf content = {0};
    char *path = path_new(scan->dir, name);
    enum wal_err err = WAL_DISK;
    if (repair_check(disk_read_file(disk, path, &content), path, error)) {
        if (number == end.segment && content.size > end.offset)
            content.size = (size_t)end.offset;
        err = wal_scan_segment(scan, number, buf_bytes(&content), error);
    }
    mem_free(path);
    buf_free(&content);
    return err;
}

/* Reads the log up to *end into plan->log. Sets *end to the end of the last valid batch. */
static enum wal_err scan_log(struct disk *disk, const char *dir, struct recover_plan *plan,
                             struct log_end *end, struct buf *error)
{
    struct buf names = {0};
    struct wal_scan scan;
    enum disk_err listed = disk->ops->list_dir(disk, dir, &names);
    enum wal_err err =
        listed == DISK_ABSENT || repair_check(listed, dir, error) ? WAL_OK : WAL_DISK;
    wal_scan_init(&scan, dir, plan->old.store_id);
    for (const char *at = NULL; err == WAL_OK && (at = path_next_name(&names, at)) != NULL;)
        err = scan_segment(disk, &scan, at, *end, error);
    if (err == WAL_OK)
        err = wal_scan_finish(&scan, error);
    if (err == WAL_OK && scan.expected == 0) {
        buf_printf(error, "%s: the log is missing", dir);
        err = WAL_GONE;
    }
    if (err == WAL_OK)
        plan->log = wal_replay_move_to_recovery(&scan.replay);
    *end = (struct log_end){scan.segment, scan.end};
    wal_scan_fini(&scan);
    buf_free(&names);
    return err;
}

/* Reads the log, or its part before the first damage. Other errors end the recovery, because the
 * entries may be readable later, or by another version. */
static bool read_log(const struct recover_options *options, struct recover_plan *plan,
                     struct buf *error)
{
    char *dir = path_new(options->dir, "wal");
    struct buf ignored = {0};
    struct log_end end = {UINT64_MAX, UINT64_MAX};
    enum wal_err err = scan_log(options->disk, dir, plan, &end, &plan->log_damage);
    if (err == WAL_DAMAGED)
        err = scan_log(options->disk, dir, plan, &end, &ignored);
    bool is_ok = err == WAL_OK || err == WAL_DAMAGED || err == WAL_GONE;
    if (!is_ok)
        buf_append(error, buf_bytes(&plan->log_damage));
    buf_free(&ignored);
    mem_free(dir);
    return is_ok;
}

/* ---- the rows ---- */

char *recover_shard_dir(const char *dir, uint32_t shard)
{
    char name[32];
    (void)snprintf(name, sizeof(name), "shard-%04u", shard);
    return path_new(dir, name);
}

static bool read_meta(const struct recover_plan *plan, struct kv *kv, const char *path,
                      uint32_t shard, struct meta *meta, bool *is_converted, struct buf *error)
{
    struct meta_identity identity = {.identity = plan->old.cluster_id, .shard = shard};
    enum store_err err = meta_read(kv, path, &identity, meta, error);
    *is_converted = err == STORE_FOREIGN;
    if (*is_converted) {
        struct buf ignored = {0};
        identity.identity = plan->next.cluster_id;
        err = meta_read(kv, path, &identity, meta, &ignored);
        buf_free(&ignored);
    }
    return err == STORE_OK;
}

struct kv *recover_open_rows(const struct recover_options *options, const struct recover_plan *plan,
                             uint32_t shard, struct meta *meta, bool *is_converted,
                             struct buf *error)
{
    char *shard_dir = recover_shard_dir(options->dir, shard), name[GENERATION_NAME_SIZE];
    struct generation_dir dir = {.path = shard_dir, .disk = options->disk, .env = options->kv};
    struct buf path = {0};
    struct kv *kv = NULL;
    if (generation_find_current(&dir, name, error) == STORE_OK) {
        generation_append_path(&dir, name, &path);
        const char *text = (const char *)path.data;
        if (options->kv->ops->open(options->kv, text, &(struct kv_options){0}, &kv, error) !=
            KV_OK) {
            kv = NULL;
        } else if (!read_meta(plan, kv, text, shard, meta, is_converted, error)) {
            kv->ops->close(kv);
            kv = NULL;
        }
    }
    if (kv != NULL)
        buf_clear(error); /* drops notes, such as that about a torn tail */
    buf_free(&path);
    mem_free(shard_dir);
    return kv;
}

static bool refuse_shard(uint32_t id, const char *why, struct buf *error)
{
    buf_printf(error, "%sshard %u: %s; use the directory of another node, or a backup",
               error->size > 0 ? "; " : "", id, why);
    return false;
}

bool recover_list_rows(struct kv *kv, uint8_t kind, enum row_op op, struct buf *rows,
                       struct buf *error)
{
    const uint8_t next_kind = (uint8_t)(kind + 1);
    bool has_values = kind == ROW_KIND_DECISION && op != ROW_DELETE;
    struct stored_rows stored;
    struct bytes key, value;
    enum row_step step;
    stored_rows_init(&stored, kv);
    struct row_cursor *cursor = row_cursor_new(&stored.source);
    row_cursor_seek(cursor, bytes_of(&kind, 1), bytes_of(&next_kind, 1));
    while ((step = row_cursor_next(cursor, &key, &value)) == ROW_STEP_ROW &&
           key.size <= ROWS_KEY_MAX)
        rows_append(rows, op, key, has_values ? value : bytes_of(NULL, 0));
    if (step != ROW_STEP_END)
        buf_append_string(error, step == ROW_STEP_FAILED ? row_source_error(&stored.source)
                                                         : "the key of a row is too long");
    row_cursor_free(cursor);
    stored_rows_fini(&stored);
    return step == ROW_STEP_END;
}

/* ---- the rows and the log together ---- */

/* What only the making of a plan needs of a shard. */
struct finding {
    bool is_installed;
    struct slot_range slots; /* by its own rows and entries */
    struct buf transaction_rows;
    struct recover_shard clone; /* what its parent can give it; needs_clone is false: nothing */
};

struct planner {
    const struct recover_options *options;
    struct recover_plan *plan;
    struct buf *error;
    bool has_read_log;
    struct slot_table table; /* the newest one that was found */
    struct finding found[SLOT_TABLE_SHARDS_MAX];
};

static bool note_table(struct planner *planner, uint32_t id, struct bytes value)
{
    struct slot_table table;
    if (!slot_table_decode(value, &table) || id >= table.shard_count)
        return false;
    planner->found[id].slots = table.ranges[id];
    if (table.shard_count > planner->table.shard_count)
        planner->table = table;
    return true;
}

/* The rows can be cloned if the last entry of the shard so far is this split entry. */
static bool note_split(struct planner *planner, uint32_t id, struct bytes value)
{
    const struct recover_shard *parent = &planner->plan->shards[id];
    struct pending_split split;
    if (!pending_split_decode(value, &split) || split.child <= id ||
        split.child >= planner->table.shard_count)
        return false;
    if (split.index != parent->last.index || parent->is_converted)
        return true;
    struct finding *child = &planner->found[split.child];
    child->clone = *parent;
    child->clone.applied_index = split.index;
    child->clone.needs_clone = true;
    child->slots = planner->table.ranges[split.child];
    return true;
}

static bool read_rows_of_splits(struct planner *planner, uint32_t id, struct kv *kv,
                                bool *has_table)
{
    struct buf table = {0}, split = {0};
    bool has_split = false;
    bool is_ok =
        kv->ops->get(kv, NULL, SPLIT_SLOTS_KEY, &table, has_table, planner->error) == KV_OK &&
        kv->ops->get(kv, NULL, SPLIT_PENDING_KEY, &split, &has_split, planner->error) == KV_OK &&
        (!*has_table || note_table(planner, id, buf_bytes(&table))) &&
        (!has_split || note_split(planner, id, buf_bytes(&split)));
    buf_free(&table);
    buf_free(&split);
    return is_ok;
}

static bool read_rows(struct planner *planner, uint32_t id, struct kv *kv, const struct meta *meta)
{
    struct recover_shard *shard = &planner->plan->shards[id];
    struct buf *rows = &planner->found[id].transaction_rows;
    bool has_table = false;
    shard->last = (struct wal_position){meta->index, meta->term};
    shard->applied_index = meta->index;
    shard->stamp_us = meta->stamp_us;
    planner->found[id].is_installed = meta->installed == meta->index;
    if (!members_decode(buf_bytes(&meta->members), &shard->members) ||
        !read_rows_of_splits(planner, id, kv, &has_table))
        return false;
    return (planner->plan->old.shards == 1 && !has_table) ||
           (recover_list_rows(kv, ROW_KIND_DECISION, ROW_PUT, rows, planner->error) &&
            recover_list_rows(kv, ROW_KIND_PREPARED, ROW_PUT, rows, planner->error));
}

/* A child with a log has had rows of its own, so a clone would be too old. */
static bool take_clone(struct planner *planner, uint32_t id)
{
    struct recover_plan *plan = planner->plan;
    const struct recover_shard *clone = &planner->found[id].clone;
    const struct wal_group_state *group =
        plan->log == NULL ? NULL : wal_recovery_group(plan->log, id);
    if (!clone->needs_clone ||
        (group != NULL && group->base.index + group->entry_count > clone->last.index))
        return false;
    plan->shards[id] = *clone;
    planner->found[id].is_installed = true;
    buf_clear(planner->error);
    return true;
}

static bool read_position(struct planner *planner, uint32_t id)
{
    struct recover_plan *plan = planner->plan;
    struct meta meta = {0};
    struct kv *kv = recover_open_rows(planner->options, plan, id, &meta,
                                      &plan->shards[id].is_converted, planner->error);
    bool is_ok = kv == NULL ? take_clone(planner, id) : read_rows(planner, id, kv, &meta);
    if (kv != NULL)
        kv->ops->close(kv);
    meta_free(&meta);
    return is_ok || refuse_shard(id, "the rows cannot be read", planner->error);
}

static bool log_has(const struct wal_group_state *group, struct wal_position position)
{
    if (position.index <= group->base.index)
        return position.index == group->base.index && position.term == group->base.term;
    uint64_t at = position.index - group->base.index - 1;
    return at < group->entry_count && group->entries[at]->term == position.term;
}

static bool note_split_entry(struct planner *planner, uint32_t id, struct bytes rows)
{
    struct bytes table = {0}, split = {0};
    for (struct row row; rows_next(&rows, &row) == ROWS_OK;) {
        if (bytes_equal(row.key, SPLIT_SLOTS_KEY))
            table = row.value;
        else if (bytes_equal(row.key, SPLIT_PENDING_KEY))
            split = row.value;
    }
    return note_table(planner, id, table) && note_split(planner, id, split);
}

/* Applying cannot fail, so the entry is checked here (L11). */
static bool add_entry(struct planner *planner, uint32_t id, const struct entry *entry)
{
    struct recover_shard *shard = &planner->plan->shards[id];
    struct bytes payload = bytes_of(entry->payload, entry->size);
    if (entry->term < shard->last.term || !entry_is_valid(entry->kind, payload) ||
        (entry->kind == ENTRY_MEMBERS && !members_decode(payload, &shard->members)))
        return false;
    shard->last = (struct wal_position){entry->index, entry->term};
    if (entry->kind != ENTRY_ROWS)
        return true;
    shard->stamp_us = entry_stamp_us(entry);
    return !rows_are_split(entry_rows(entry)) || note_split_entry(planner, id, entry_rows(entry));
}

/* Adds the entries after the rows to the plan. */
static bool compare_with_log(struct planner *planner, uint32_t id)
{
    struct recover_plan *plan = planner->plan;
    const struct wal_group_state *group = wal_recovery_group(plan->log, id);
    const struct recover_shard *shard = &plan->shards[id];
    if (shard->last.index < group->flushed.index)
        return refuse_shard(id, "rows are lost, because LevelDB is behind the log", planner->error);
    if (!log_has(group, shard->last)) {
        /* After a snapshot, the rows are newer than the whole log. An interrupted run may have
         * flushed entries that were only in the page cache. */
        if (!planner->found[id].is_installed && !plan->is_resumed && plan->log_damage.size == 0)
            buf_printf(&plan->log_damage, "the log of shard %u does not reach its rows", id);
        return true;
    }
    while (shard->last.index < group->base.index + group->entry_count) {
        if (!add_entry(planner, id, recover_entry(plan, id, shard->last.index + 1)))
            return refuse_shard(id, "the log has an invalid entry", planner->error);
    }
    return true;
}

/* Also reads the entries that are flushed, because they may have deleted a D row. */
static void survey_log(struct recover_plan *plan, uint32_t id)
{
    const struct recover_shard *shard = &plan->shards[id];
    struct txn_unseen unseen = {shard->last.index, shard->stamp_us};
    if (plan->log != NULL && log_has(wal_recovery_group(plan->log, id), shard->last))
        unseen.index = wal_recovery_group(plan->log, id)->base.index;
    for (uint64_t index = shard->last.index; index > unseen.index; index--) {
        const struct entry *entry = recover_entry(plan, id, index);
        if (entry->kind != ENTRY_ROWS || entry->size < ENTRY_STAMP_SIZE)
            continue;
        unseen.time_us = entry_stamp_us(entry);
        txn_survey_add_rows(plan->transactions, id, entry_stamp_us(entry), entry_rows(entry));
    }
    if (unseen.index == 0)
        unseen.time_us = 0;
    txn_survey_set_shard(plan->transactions, id, unseen);
}

static bool plan_shard(struct planner *planner, uint32_t id)
{
    struct recover_plan *plan = planner->plan;
    if (!read_position(planner, id))
        return false;
    if (!plan->shards[id].is_converted && !planner->has_read_log) {
        planner->has_read_log = true;
        if (!read_log(planner->options, plan, planner->error))
            return false;
    }
    if (plan->log != NULL && !plan->shards[id].is_converted && !compare_with_log(planner, id))
        return false;
    return plan->shards[id].last.index > 0 ||
           refuse_shard(id, "this node has none of its data", planner->error);
}

/* A child has a higher id than its parent, so the table grows ahead of the loop. */
static bool plan_shards(struct planner *planner)
{
    struct recover_plan *plan = planner->plan;
    struct slot_table *table = &planner->table;
    table->shard_count = (uint32_t)plan->old.shards;
    for (uint32_t id = 0; id < table->shard_count; id++)
        planner->found[id].slots = table->ranges[id] =
            slot_map_initial_range(table->shard_count, id);
    for (uint32_t id = 0; id < table->shard_count; id++) {
        if (!plan_shard(planner, id))
            return false;
    }
    plan->shard_count = table->shard_count;
    plan->transactions = txn_survey_new(plan->shard_count);
    for (uint32_t id = 0; id < plan->shard_count; id++) {
        if (planner->found[id].slots.last != table->ranges[id].last) /* L14 */
            return refuse_shard(id, "this node has missed its last split", planner->error);
        txn_survey_add_rows(plan->transactions, id, 0,
                            buf_bytes(&planner->found[id].transaction_rows));
        survey_log(plan, id);
    }
    txn_survey_finish(plan->transactions);
    return true;
}

bool recover_make_plan(const struct recover_options *options, struct recover_plan *plan,
                       struct buf *error)
{
    *plan = (struct recover_plan){0};
    /* The next start would set the recovered files aside, and some may have been moved already. */
    if (!quarantine_check_is_finished(options->disk, options->dir, error) ||
        !read_identities(options, plan, error))
        return false;
    plan->shards = mem_zero(SLOT_TABLE_SHARDS_MAX * sizeof(*plan->shards));
    struct planner *planner = mem_zero(sizeof(*planner));
    planner->options = options;
    planner->plan = plan;
    planner->error = error;
    bool is_ok = plan_shards(planner);
    for (uint32_t id = 0; id < planner->table.shard_count; id++)
        buf_free(&planner->found[id].transaction_rows);
    mem_free(planner);
    return is_ok;
}

void recover_plan_free(struct recover_plan *plan)
{
    wal_recovery_free(plan->log);
    txn_survey_free(plan->transactions);
    mem_free(plan->shards);
    buf_free(&plan->log_damage);
}
