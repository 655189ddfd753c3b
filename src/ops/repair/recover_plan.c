/* Reads the data directories, and finds out what a recovery keeps. */
#include <stdio.h>

#include "base/codec/cluster_id.h"
#include "base/codec/row_key.h"
#include "base/codec/split_rows.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "fsm/store/generation.h"
#include "ops/repair/quarantine.h"
#include "ops/repair/recover_internal.h"
#include "ops/repair/stored_rows.h"
#include "raft/wal/journal.h"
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

bool recover_read_identity(struct disk *disk, const char *dir, struct identity *out,
                           struct buf *error)
{
    enum identity_err err = identity_read(disk, dir, out, error);
    if (err == IDENTITY_ABSENT)
        buf_printf(error, "%s has no file " IDENTITY_FILE, dir);
    if (err != IDENTITY_OK || journal_report_presence(disk, dir, error))
        return false;
    if (out->cluster_id == 0 || out->shards == 0 || out->shards > SLOT_TABLE_SHARDS_MAX) {
        buf_printf(error, "%s has no data: the node has not joined a cluster", dir);
        return false;
    }
    return true;
}

static bool read_identities(const struct recover_options *options, struct recover_plan *plan,
                            struct buf *error)
{
    if (!recover_read_identity(options->disk, options->dir, &plan->old, error))
        return false;
    enum identity_err err =
        identity_read_named(options->disk, options->dir, RECOVER_IDENTITY_FILE, &plan->next, error);
    plan->is_resumed = err == IDENTITY_OK;
    if (err == IDENTITY_ABSENT)
        draw_next_identity(options, plan);
    return err == IDENTITY_OK || err == IDENTITY_ABSENT;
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
                             const char *data_dir, uint32_t shard, struct meta *meta,
                             bool *is_converted, struct buf *error)
{
    char *shard_dir = recover_shard_dir(data_dir, shard), name[GENERATION_NAME_SIZE];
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
    struct finding found[SLOT_TABLE_SHARDS_MAX];
};

static bool note_table(struct planner *planner, uint32_t id, struct bytes value)
{
    struct slot_table table;
    if (!slot_table_decode(value, &table) || id >= table.shard_count)
        return false;
    planner->found[id].slots = table.ranges[id];
    if (table.shard_count > planner->plan->table.shard_count)
        planner->plan->table = table;
    return true;
}

/* The rows can be cloned if the last entry of the shard so far is this split entry. */
static bool note_split(struct planner *planner, uint32_t id, struct bytes value)
{
    const struct recover_shard *parent = &planner->plan->shards[id];
    struct pending_split split;
    if (!pending_split_decode(value, &split) || split.child <= id ||
        split.child >= planner->plan->table.shard_count)
        return false;
    if (split.index != parent->last.index || parent->is_converted)
        return true;
    struct finding *child = &planner->found[split.child];
    child->clone = *parent;
    child->clone.applied_index = split.index;
    child->clone.needs_clone = true;
    child->clone.needs_copy = false;
    child->clone.source = &planner->plan->sources[0];
    child->slots = planner->plan->table.ranges[split.child];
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
    if (!clone->needs_clone)
        return false;
    for (size_t i = 0; i < plan->source_count; i++) {
        const struct wal_recovery *log = plan->sources[i].log;
        const struct wal_group_state *group = log == NULL ? NULL : wal_recovery_group(log, id);
        if (group != NULL && group->base.index + group->entry_count > clone->last.index)
            return false;
    }
    plan->shards[id] = *clone;
    planner->found[id].is_installed = true;
    buf_clear(planner->error);
    return true;
}

/* Every node has shard 0, and the other shards cannot be used without its catalog. */
static bool take_nothing(struct planner *planner, uint32_t id)
{
    struct slot_range slots = planner->plan->table.ranges[id];
    if (id == 0)
        return refuse_shard(id, "the rows cannot be read", planner->error);
    if (!planner->options->accepts_missing) {
        (void)refuse_shard(id, "the rows cannot be read", planner->error);
        buf_printf(planner->error,
                   "; --with adds directories, and --accept-missing gives up the slots %u-%u",
                   slots.first, slots.last);
        return false;
    }
    planner->plan->shards[id] =
        (struct recover_shard){.last = {1, 1}, .applied_index = 1, .is_missing = true};
    buf_clear(planner->error);
    return true;
}

static bool read_position(struct planner *planner, uint32_t id)
{
    struct recover_plan *plan = planner->plan;
    struct recover_shard *shard = &plan->shards[id];
    struct meta meta = {0};
    const char *dir = shard->needs_copy ? shard->source->dir : planner->options->dir;
    struct kv *kv = recover_open_rows(planner->options, plan, dir, id, &meta, &shard->is_converted,
                                      planner->error);
    bool is_ok = kv == NULL ? take_clone(planner, id) || take_nothing(planner, id)
                            : read_rows(planner, id, kv, &meta) ||
                                  refuse_shard(id, "the rows cannot be read", planner->error);
    if (kv != NULL)
        kv->ops->close(kv);
    meta_free(&meta);
    return is_ok;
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
    const struct recover_shard *shard = &plan->shards[id];
    const struct wal_group_state *group = wal_recovery_group(shard->source->log, id);
    if (shard->last.index < group->flushed.index)
        return refuse_shard(id, "rows are lost, because LevelDB is behind the log", planner->error);
    if (recover_find_log(shard->source, id, shard->last) == NULL) {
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

/* Also reads the entries that are flushed, because they may have deleted a D row. It uses all logs
 * that fit, so that a repeated run finds the same outcomes. */
static void survey_logs(struct recover_plan *plan, uint32_t id)
{
    const struct recover_shard *shard = &plan->shards[id];
    struct txn_unseen unseen = {shard->last.index, shard->stamp_us};
    for (size_t i = 0; i < plan->source_count && !shard->is_missing; i++) {
        const struct wal_group_state *group = recover_find_log(&plan->sources[i], id, shard->last);
        for (; group != NULL && unseen.index > group->base.index; unseen.index--) {
            const struct entry *entry = group->entries[unseen.index - group->base.index - 1];
            if (entry->kind != ENTRY_ROWS || entry->size < ENTRY_STAMP_SIZE)
                continue;
            unseen.time_us = entry_stamp_us(entry);
            txn_survey_add_rows(plan->transactions, id, unseen.time_us, entry_rows(entry));
        }
    }
    if (unseen.index == 0)
        unseen.time_us = 0;
    txn_survey_set_shard(plan->transactions, id,
                         shard->is_missing ? (struct txn_unseen){0, UINT64_MAX} : unseen);
}

static bool plan_shard(struct planner *planner, uint32_t id)
{
    const struct recover_shard *shard = &planner->plan->shards[id];
    if (!recover_choose_source(planner->options, planner->plan, id, planner->error) ||
        !read_position(planner, id))
        return false;
    if (shard->is_missing || shard->is_converted)
        return true;
    if (shard->source->log != NULL && !compare_with_log(planner, id))
        return false;
    return shard->last.index > 0 ||
           refuse_shard(id, "this node has none of its data", planner->error);
}

/* Otherwise the children of a missing shard would not be found. */
static void read_table_of_last_child(struct planner *planner, const char *dir)
{
    struct recover_plan *plan = planner->plan;
    struct buf value = {0}, ignored = {0};
    struct slot_table table;
    for (uint32_t id = SLOT_TABLE_SHARDS_MAX - 1; id >= plan->table.shard_count; id--) {
        struct meta meta = {0};
        bool is_converted, exists;
        struct kv *kv =
            recover_open_rows(planner->options, plan, dir, id, &meta, &is_converted, &ignored);
        if (kv != NULL &&
            kv->ops->get(kv, NULL, SPLIT_SLOTS_KEY, &value, &exists, &ignored) == KV_OK && exists &&
            slot_table_decode(buf_bytes(&value), &table) && table.shard_count > id)
            plan->table = table;
        if (kv != NULL)
            kv->ops->close(kv);
        meta_free(&meta);
        buf_clear(&ignored);
    }
    buf_free(&value);
    buf_free(&ignored);
}

/* A child has a higher id than its parent, so the table grows ahead of the loop. */
static bool plan_shards(struct planner *planner)
{
    struct recover_plan *plan = planner->plan;
    struct slot_table *table = &planner->plan->table;
    table->shard_count = (uint32_t)plan->old.shards;
    for (uint32_t id = 0; id < table->shard_count; id++)
        planner->found[id].slots = table->ranges[id] =
            slot_map_initial_range(table->shard_count, id);
    for (size_t i = 0; i < plan->source_count; i++)
        read_table_of_last_child(planner, plan->sources[i].dir);
    for (uint32_t id = 0; id < table->shard_count; id++) {
        if (!plan_shard(planner, id))
            return false;
    }
    plan->transactions = txn_survey_new(plan->table.shard_count);
    for (uint32_t id = 0; id < plan->table.shard_count; id++) {
        if (!plan->shards[id].is_missing &&
            planner->found[id].slots.last != table->ranges[id].last) /* L14 */
            return refuse_shard(id, "this node has missed its last split", planner->error);
        txn_survey_add_rows(plan->transactions, id, 0,
                            buf_bytes(&planner->found[id].transaction_rows));
        survey_logs(plan, id);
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
        !read_identities(options, plan, error) || !recover_open_sources(options, plan, error))
        return false;
    plan->shards = mem_zero(SLOT_TABLE_SHARDS_MAX * sizeof(*plan->shards));
    struct planner *planner = mem_zero(sizeof(*planner));
    planner->options = options;
    planner->plan = plan;
    planner->error = error;
    bool is_ok = plan_shards(planner);
    for (uint32_t id = 0; id < planner->plan->table.shard_count; id++)
        buf_free(&planner->found[id].transaction_rows);
    mem_free(planner);
    return is_ok;
}

void recover_plan_free(struct recover_plan *plan)
{
    for (size_t i = 0; i < plan->source_count; i++)
        wal_recovery_free(plan->sources[i].log);
    mem_free(plan->sources);
    txn_survey_free(plan->transactions);
    mem_free(plan->shards);
    buf_free(&plan->log_damage);
}
