/* Reads a data directory, and finds out what a recovery keeps. */
#include <stdio.h>

#include "base/codec/cluster_id.h"
#include "base/codec/row_key.h"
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
    if (plan->old.cluster_id == 0 || plan->old.shards == 0 || plan->old.shards > WAL_GROUPS_MAX) {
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

static bool survey_rows(struct recover_plan *plan, uint32_t id, struct kv *kv, struct buf *error)
{
    struct buf rows = {0};
    bool is_ok =
        plan->old.shards == 1 || (recover_list_rows(kv, ROW_KIND_DECISION, ROW_PUT, &rows, error) &&
                                  recover_list_rows(kv, ROW_KIND_PREPARED, ROW_PUT, &rows, error));
    txn_survey_add_rows(plan->transactions, id, 0, buf_bytes(&rows));
    buf_free(&rows);
    return is_ok;
}

static bool read_position(const struct recover_options *options, struct recover_plan *plan,
                          uint32_t id, bool *is_installed, struct buf *error)
{
    struct recover_shard *shard = &plan->shards[id];
    struct meta meta = {0};
    struct kv *kv = recover_open_rows(options, plan, id, &meta, &shard->is_converted, error);
    bool is_ok = kv != NULL && members_decode(buf_bytes(&meta.members), &shard->members) &&
                 survey_rows(plan, id, kv, error);
    shard->last = (struct wal_position){meta.index, meta.term};
    shard->applied_index = meta.index;
    shard->stamp_us = meta.stamp_us;
    *is_installed = meta.installed == meta.index;
    if (kv != NULL)
        kv->ops->close(kv);
    meta_free(&meta);
    return is_ok || refuse_shard(id, "the rows cannot be read", error);
}

/* ---- the rows and the log together ---- */

static bool log_has(const struct wal_group_state *group, struct wal_position position)
{
    if (position.index <= group->base.index)
        return position.index == group->base.index && position.term == group->base.term;
    uint64_t at = position.index - group->base.index - 1;
    return at < group->entry_count && group->entries[at]->term == position.term;
}

/* Adds the entries after the rows to the plan. Applying cannot fail, so they are checked here
 * (L11). */
static bool add_entries(struct recover_plan *plan, uint32_t id, struct buf *error)
{
    const struct wal_group_state *group = wal_recovery_group(plan->log, id);
    struct recover_shard *shard = &plan->shards[id];
    while (shard->last.index < group->base.index + group->entry_count) {
        const struct entry *entry = recover_entry(plan, id, shard->last.index + 1);
        struct bytes payload = bytes_of(entry->payload, entry->size);
        if (entry->term < shard->last.term || !entry_is_valid(entry->kind, payload) ||
            (entry->kind == ENTRY_MEMBERS && !members_decode(payload, &shard->members)))
            return refuse_shard(id, "the log has an invalid entry", error);
        if (entry->kind == ENTRY_ROWS)
            shard->stamp_us = entry_stamp_us(entry);
        shard->last = (struct wal_position){entry->index, entry->term};
    }
    return true;
}

static bool compare_with_log(struct recover_plan *plan, uint32_t id, bool is_installed,
                             struct buf *error)
{
    const struct wal_group_state *group = wal_recovery_group(plan->log, id);
    struct wal_position applied = plan->shards[id].last;
    if (applied.index < group->flushed.index)
        return refuse_shard(id, "rows are lost, because LevelDB is behind the log", error);
    if (log_has(group, applied))
        return add_entries(plan, id, error);
    /* After a snapshot, the rows are newer than the whole log. An interrupted run may have flushed
     * entries that were only in the page cache. */
    if (!is_installed && !plan->is_resumed && plan->log_damage.size == 0)
        buf_printf(&plan->log_damage, "the log of shard %u does not reach its rows", id);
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

static bool plan_shards(const struct recover_options *options, struct recover_plan *plan,
                        bool *is_installed, struct buf *error)
{
    bool needs_log = false;
    for (uint32_t id = 0; id < plan->old.shards; id++) {
        if (!read_position(options, plan, id, &is_installed[id], error))
            return false;
        needs_log |= !plan->shards[id].is_converted;
    }
    if (needs_log && !read_log(options, plan, error))
        return false;
    for (uint32_t id = 0; id < plan->old.shards; id++) {
        if (plan->log != NULL && !plan->shards[id].is_converted &&
            !compare_with_log(plan, id, is_installed[id], error))
            return false;
        if (plan->shards[id].last.index == 0)
            return refuse_shard(id, "this node has none of its data", error);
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
    plan->shards = mem_zero(plan->old.shards * sizeof(*plan->shards));
    plan->transactions = txn_survey_new((uint32_t)plan->old.shards);
    bool *is_installed = mem_zero(plan->old.shards * sizeof(bool));
    bool is_ok = plan_shards(options, plan, is_installed, error);
    mem_free(is_installed);
    return is_ok;
}

void recover_plan_free(struct recover_plan *plan)
{
    wal_recovery_free(plan->log);
    txn_survey_free(plan->transactions);
    mem_free(plan->shards);
    buf_free(&plan->log_damage);
}
