/* Reads the logs of the directories of a recovery, and finds the one with the newest copy of a
 * shard. */
#include "base/os/path.h"
#include "base/util/mem.h"
#include "ops/repair/files.h"
#include "ops/repair/quarantine.h"
#include "ops/repair/recover_internal.h"
#include "raft/wal/format.h"
#include "raft/wal/scan.h"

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

/* Reads the log up to *end into source->log. Sets *end to the end of the last valid batch. */
static enum wal_err scan_log(struct disk *disk, const char *dir, struct recover_source *source,
                             struct log_end *end, struct buf *error)
{
    struct buf names = {0};
    struct wal_scan scan;
    enum disk_err listed = disk->ops->list_dir(disk, dir, &names);
    enum wal_err err =
        listed == DISK_ABSENT || repair_check(listed, dir, error) ? WAL_OK : WAL_DISK;
    wal_scan_init(&scan, dir, source->store_id);
    for (const char *at = NULL; err == WAL_OK && (at = path_next_name(&names, at)) != NULL;)
        err = scan_segment(disk, &scan, at, *end, error);
    if (err == WAL_OK)
        err = wal_scan_finish(&scan, error);
    if (err == WAL_OK && scan.expected == 0) {
        buf_printf(error, "%s: the log is missing", dir);
        err = WAL_GONE;
    }
    if (err == WAL_OK)
        source->log = wal_replay_move_to_recovery(&scan.replay);
    *end = (struct log_end){scan.segment, scan.end};
    wal_scan_fini(&scan);
    buf_free(&names);
    return err;
}

/* Reads the log, or its part before the first damage. Other errors end the recovery, because the
 * entries may be readable later, or by another version. */
static bool read_log(const struct recover_options *options, struct recover_plan *plan,
                     struct recover_source *source, struct buf *error)
{
    char *dir = path_new(source->dir, "wal");
    struct buf damage = {0}, ignored = {0};
    struct log_end end = {UINT64_MAX, UINT64_MAX};
    enum wal_err err = scan_log(options->disk, dir, source, &end, &damage);
    if (err == WAL_DAMAGED)
        err = scan_log(options->disk, dir, source, &end, &ignored);
    bool is_ok = err == WAL_OK || err == WAL_DAMAGED || err == WAL_GONE;
    if (is_ok && damage.size > 0 && plan->log_damage.size > 0)
        buf_append_string(&plan->log_damage, "; ");
    buf_append(is_ok ? &plan->log_damage : error, buf_bytes(&damage));
    source->has_read_log = true;
    buf_free(&damage);
    buf_free(&ignored);
    mem_free(dir);
    return is_ok;
}

const struct wal_group_state *recover_find_log(const struct recover_source *source, uint32_t shard,
                                               struct wal_position position)
{
    if (source->log == NULL)
        return NULL;
    const struct wal_group_state *group = wal_recovery_group(source->log, shard);
    if (position.index <= group->base.index)
        return position.index == group->base.index && position.term == group->base.term ? group
                                                                                        : NULL;
    uint64_t at = position.index - group->base.index - 1;
    return at < group->entry_count && group->entries[at]->term == position.term ? group : NULL;
}

/* ---- the directories ---- */

static bool open_other_source(const struct recover_options *options, struct recover_plan *plan,
                              struct recover_source *source, struct buf *error)
{
    struct identity identity;
    if (!quarantine_check_is_finished(options->disk, source->dir, error) ||
        !recover_check_is_finished(options->disk, source->dir, error) ||
        !recover_read_identity(options->disk, source->dir, &identity, error))
        return false;
    if (identity.cluster_id != plan->old.cluster_id) {
        buf_printf(error, "%s and %s belong to different clusters", options->dir, source->dir);
        return false;
    }
    source->store_id = identity.store_id;
    return read_log(options, plan, source, error);
}

bool recover_open_sources(const struct recover_options *options, struct recover_plan *plan,
                          struct buf *error)
{
    plan->source_count = 1 + options->other_count;
    plan->sources = mem_zero(plan->source_count * sizeof(*plan->sources));
    plan->sources[0] = (struct recover_source){.dir = options->dir, .store_id = plan->old.store_id};
    for (size_t i = 1; i < plan->source_count; i++) {
        plan->sources[i].dir = options->other_dirs[i - 1];
        if (!open_other_source(options, plan, &plan->sources[i], error))
            return false;
    }
    return true;
}

/* ---- the newest copy ---- */

struct copy {
    bool has_rows, is_converted;
    uint64_t applied_index;
    struct wal_position last; /* index 0: the copy cannot be used */
};

static struct copy read_rows_of_copy(const struct recover_options *options,
                                     const struct recover_plan *plan,
                                     const struct recover_source *source, uint32_t id)
{
    struct meta meta = {0};
    struct buf ignored = {0};
    struct copy copy = {0};
    struct kv *kv =
        recover_open_rows(options, plan, source->dir, id, &meta, &copy.is_converted, &ignored);
    if (kv != NULL) {
        copy.has_rows = true;
        copy.applied_index = meta.index;
        copy.last = (struct wal_position){meta.index, meta.term};
        kv->ops->close(kv);
    }
    meta_free(&meta);
    buf_free(&ignored);
    return copy;
}

static void add_log_to_copy(const struct recover_source *source, uint32_t id, struct copy *copy)
{
    const struct wal_group_state *group = recover_find_log(source, id, copy->last);
    if (source->log != NULL &&
        copy->last.index < wal_recovery_group(source->log, id)->flushed.index)
        copy->last = (struct wal_position){0};
    else if (group != NULL && group->entry_count > 0)
        copy->last = (struct wal_position){group->base.index + group->entry_count,
                                           group->entries[group->entry_count - 1]->term};
}

/* As in an election, the more up-to-date log has every committed entry that the other one has. */
static bool is_newer(struct wal_position one, struct wal_position other)
{
    return one.term != other.term ? one.term > other.term : one.index > other.index;
}

bool recover_choose_source(const struct recover_options *options, struct recover_plan *plan,
                           uint32_t id, struct buf *error)
{
    struct recover_shard *shard = &plan->shards[id];
    struct recover_source *own = &plan->sources[0];
    shard->source = own;
    struct copy best = read_rows_of_copy(options, plan, own, id), own_copy = best;
    if (best.is_converted)
        return true; /* The log may have been replaced already. */
    if (!own->has_read_log && !read_log(options, plan, own, error))
        return false;
    if (best.has_rows)
        add_log_to_copy(own, id, &best);
    for (size_t i = 1; i < plan->source_count; i++) {
        struct copy copy = read_rows_of_copy(options, plan, &plan->sources[i], id);
        if (copy.has_rows)
            add_log_to_copy(&plan->sources[i], id, &copy);
        if (!is_newer(copy.last, best.last))
            continue;
        best = copy;
        shard->source = &plan->sources[i];
        shard->needs_copy = !own_copy.has_rows || own_copy.applied_index < copy.applied_index;
    }
    return true;
}
