/* Opens and closes the archive, and has its metrics. */
#include <errno.h>
#include <string.h>

#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "ops/archive/internal.h"
#include "ops/archive/remote.h"
#include "raft/rpc/sessions.h"

/* ---- opening ---- */

static uint64_t find_file_size(struct disk *disk, const char *path)
{
    struct disk_file *file;
    uint64_t size = 0;
    if (disk->ops->open_cached(disk, path, &file) != DISK_OK)
        return 0;
    if (file->ops->size(file, &size) != DISK_OK)
        size = 0;
    file->ops->close(file);
    return size;
}

/* A file of another cluster is left from before a recovery. The first job deletes it. A node may
 * learn only later of a shard whose replica it has deleted. */
static void add_found_file(struct archive *archive, const struct archive_file_id *id)
{
    if (id->cluster_id != archive->options.cluster_id || id->shard >= SHARD_SET_MAX) {
        archive_append_path(&archive->writer.write.obsolete, archive->dir, id);
        return;
    }
    struct buf path = {0};
    archive_append_path(&path, archive->dir, id);
    uint64_t size = find_file_size(archive->options.disk, (const char *)path.data);
    archive_files_append(&archive->shards[id->shard].files, (struct archive_file){*id, size});
    archive->found_count = id->shard >= archive->found_count ? id->shard + 1 : archive->found_count;
    buf_free(&path);
}

/* The sorted names of a shard are in the order of their first indexes. No file is read: the log
 * still has all entries that were not synced here (writer.c). */
static void list_files(struct archive *archive)
{
    struct disk *disk = archive->options.disk;
    struct buf names = {0};
    enum disk_err err = disk->ops->list_dir(disk, archive->dir, &names);
    if (err != DISK_OK && err != DISK_ABSENT)
        log_write(archive->options.log, LOG_LEVEL_WARNING,
                  "Archive: cannot list %s: %s. Readers get a gap at this node", archive->dir,
                  strerror(errno));
    for (const char *name = NULL; err == DISK_OK && (name = path_next_name(&names, name));) {
        struct archive_file_id id;
        if (archive_parse_name(name, &id))
            add_found_file(archive, &id);
    }
    buf_free(&names);
}

struct archive *archive_open(const struct archive_options *options)
{
    struct archive *archive = mem_zero(sizeof(*archive));
    archive->shards = stable_array_new(SHARD_SET_MAX, sizeof(*archive->shards));
    struct buf dir = {0};
    buf_printf(&dir, "%s/archive", options->dir);
    buf_append_u8(&dir, 0);
    archive->options = *options;
    archive->dir = (char *)dir.data;
    list_init(&archive->orphans);
    list_init(&archive->parked);
    archive->writer.write = (struct archive_write_job){.disk = options->disk, .dir = archive->dir};
    REPLICAS_FOR_EACH(options->replicas, id)
        archive_add_shard(archive, id);
    if (!options->is_memory_only)
        list_files(archive);
    archive->sessions = served_readers_open(archive);
    archive_open_demand(archive);
    return archive;
}

void archive_add_shard(struct archive *archive, uint32_t shard)
{
    archive->shards[shard].shard = replicas_get(archive->options.replicas, shard);
    if (archive->shards[0].is_on)
        archive_turn_on(&archive->shards[shard]); /* Otherwise its files would be deleted. */
}

void archive_close(struct archive *archive)
{
    if (archive == NULL)
        return;
    archive_free_parked_streams(archive, UINT64_MAX);
    rpc_sessions_free(archive->sessions);
    archive_free_orphaned_readers(archive);
    archive_release_entries(&archive->writer.write.entries, 0);
    buf_free(&archive->writer.write.entries);
    buf_free(&archive->writer.write.obsolete);
    for (uint32_t id = 0; id < archive->options.replicas->shard_count || id < archive->found_count;
         id++)
        archive_files_free(&archive->shards[id].files);
    mem_free(archive->dir);
    stable_array_free(archive->shards);
    mem_free(archive);
}

uint64_t archive_progress(const struct archive *archive)
{
    return archive->progress + rpc_sessions_progress(archive->sessions);
}

/* ---- metrics ---- */

struct values {
    const char *state;
    bool has_backup, has_stream;
    uint64_t files, size, oldest_us;
    struct archive_counters counters;
};

#define AT(member) METRIC_AT(struct values, member)
static const struct metric rows[] = {
    {"archive_state", METRIC_TEXT, UNIT_NONE, AT(state),
     "The state of the archive: off, on, or failing if the log is compacted without it."},
    {"archive_for_backup", METRIC_GAUGE, UNIT_FLAG, AT(has_backup),
     "A backup has used the archive within archive-keep."},
    {"archive_for_stream", METRIC_GAUGE, UNIT_FLAG, AT(has_stream),
     "CHANGES or PSYNC has used the archive within archive-keep."},
    {"archive_files", METRIC_GAUGE, UNIT_COUNT, AT(files), "Files of the archive."},
    {"archive_size", METRIC_GAUGE, UNIT_BYTES, AT(size), "Size of the files of the archive."},
    {"archive_oldest_position", METRIC_GAUGE, UNIT_MICROSECONDS, AT(oldest_us),
     "Unix time before which this node has no changes of some shard; 0 if the archive is off."},
    {"archive_bytes_written", METRIC_COUNTER, UNIT_BYTES, AT(counters.bytes_written),
     "Bytes written to the archive."},
    {"archive_errors", METRIC_COUNTER, UNIT_COUNT, AT(counters.errors),
     "Failed writes, deletions and reads of files of the archive."},
    {"archive_gaps", METRIC_COUNTER, UNIT_COUNT, AT(counters.gaps),
     "Times that the archive missed entries, because of a snapshot or a failing disk."},
    {"archive_files_dropped", METRIC_COUNTER, UNIT_COUNT, AT(counters.files_dropped),
     "Files deleted before archive-keep, because of archive-max-size or a full disk."},
    {0},
};
#undef AT

static void collect(void *context, struct metric_output *out)
{
    const struct archive *archive = context;
    struct values values = {.has_backup = archive_has_reader(archive, ARCHIVE_FOR_BACKUP),
                            .has_stream = archive_has_reader(archive, ARCHIVE_FOR_STREAM),
                            .counters = archive->counters};
    bool is_on = false, is_failing = false;
    REPLICAS_FOR_EACH(archive->options.replicas, id) {
        const struct archive_shard *as = &archive->shards[id];
        values.files += as->files.count;
        values.size += as->files.size;
        if (!as->is_on)
            continue;
        is_on = true;
        is_failing |= archive_is_failing(archive, as);
        uint64_t oldest_us = shard_log_start_time_us(as->shard);
        if (as->files.count > 0 && as->files.at[0].id.after_us < oldest_us)
            oldest_us = as->files.at[0].id.after_us;
        if (oldest_us > values.oldest_us)
            values.oldest_us = oldest_us;
    }
    values.state = is_failing ? "failing" : is_on ? "on" : "off";
    metrics_put(out, &values);
}

void archive_add_metrics(struct archive *archive, struct metrics *metrics)
{
    static const struct metric_table table = {
        .section = SECTION_PERSISTENCE, .rows = rows, .collect = collect};
    metrics_add(metrics, &table, archive);
}

void archive_continue(struct archive *archive, struct archive_space space)
{
    enum { PARKED_MAX_US = 10 * 1000 * 1000 };
    uint64_t now_us = archive->options.now->boot_us;
    archive_free_parked_streams(archive, now_us > PARKED_MAX_US ? now_us - PARKED_MAX_US : 0);
    archive_continue_writing(archive, space);
}
