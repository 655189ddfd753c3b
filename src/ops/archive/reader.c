/* A reader takes each entry from the first of these places that has it: the entries that it has
 * loaded, the log in memory, or a file. The index of each entry follows that of the last one, so no
 * entry can be skipped. Only a reader by time jumps ahead, to a place before which all entries are
 * known to be older than its time. */
#include "ops/archive/reader.h"

#include "base/util/mem.h"
#include "base/util/version.h"
#include "ops/archive/internal.h"
#include "ops/archive/remote.h"
#include "raft/group/remote.h"

enum {
    LOAD_SIZE_MAX = 256 << 10,
    LOAD_SIZE_MIN = 16 << 10,
    LOAD_SIZE_SUM = 4 << 20, /* for the readers of all shards of a stream */
};

/* The fields from `id` on belong to the helper thread while is_loading. */
struct archive_reader {
    struct archive *archive;
    struct archive_shard *as;
    struct list orphan_link; /* on archive->orphans if the reader was freed while is_loading */
    bool is_loading, is_orphan;
    bool is_exhausted; /* the file `id` has no further record */
    bool has_gap;
    bool is_served;               /* for another node */
    bool has_only_keys;           /* see archive_reader_of_changed_keys */
    struct remote_reader *remote; /* NULL: the entries come from this node */
    uint64_t remote_passed;       /* the first value of remote_reader_passed */
    uint64_t remote_from;         /* the first position of `remote` */
    bool is_gap_certain;          /* The replica was readable at that position. */
    size_t loaded_size;           /* bytes of the payloads of the last load, until all are taken */
    size_t taken;                 /* the caller has moved past so many of the loaded entries */
    struct job job;
    struct archive_file_id id; /* the file that was read last; first_index 0: none */
    struct archive_place place;
    struct archive_range range; /* first_index is that of the next entry that is not loaded */
    struct buf entries;
    enum archive_read_result result;
    uint32_t format; /* of the file, if the result is ARCHIVE_READ_DAMAGED; 0: unknown */
};

static struct archive_reader *new_reader(struct archive *archive, uint32_t shard,
                                         struct archive_range range)
{
    ASSERT(shard < archive->options.replicas->shard_count);
    struct archive_reader *reader = mem_zero(sizeof(*reader));
    size_t share = LOAD_SIZE_SUM / archive->options.replicas->shard_count;
    reader->archive = archive;
    reader->as = &archive->shards[shard];
    reader->range = range;
    reader->range.size_max = share > LOAD_SIZE_MAX   ? LOAD_SIZE_MAX
                             : share < LOAD_SIZE_MIN ? LOAD_SIZE_MIN
                                                     : share;
    return reader;
}

struct archive_reader *archive_reader_after_index(struct archive *archive, uint32_t shard,
                                                  uint64_t after_index)
{
    uint64_t first = after_index == UINT64_MAX ? after_index : after_index + 1;
    return new_reader(archive, shard, (struct archive_range){.first_index = first});
}

struct archive_reader *archive_reader_after_time(struct archive *archive, uint32_t shard,
                                                 uint64_t after_us)
{
    return new_reader(
        archive, shard,
        (struct archive_range){.first_index = 1, .is_by_time = true, .after_us = after_us});
}

struct archive_reader *archive_reader_for_other_node(struct archive *archive, uint32_t shard,
                                                     bool is_by_time, uint64_t after,
                                                     uint64_t passed)
{
    struct archive_reader *reader = is_by_time ? archive_reader_after_time(archive, shard, after)
                                               : archive_reader_after_index(archive, shard, after);
    reader->is_served = true;
    if (is_by_time)
        reader->range.first_index = passed + 1;
    return reader;
}

uint64_t archive_reader_passed(const struct archive_reader *reader)
{
    bool is_known = reader->range.is_by_time && reader->has_gap && reader->entries.size == 0;
    return is_known ? reader->range.first_index - 1 : 0;
}

struct archive_reader *archive_reader_of_changed_keys(struct archive *archive, uint32_t shard,
                                                      uint64_t after_index)
{
    struct archive_reader *reader = archive_reader_after_index(archive, shard, after_index);
    reader->has_only_keys = true;
    reader->remote = remote_reader_new(archive, shard, REMOTE_CHANGED_KEYS, after_index, 0, false);
    return reader;
}

static void destroy_reader(struct archive_reader *reader)
{
    if (reader->is_orphan)
        list_remove(&reader->orphan_link);
    remote_reader_free(reader->remote);
    archive_release_entries(&reader->entries, reader->taken);
    buf_free(&reader->entries);
    mem_free(reader);
}

void archive_reader_free(struct archive_reader *reader)
{
    if (reader == NULL)
        return;
    if (!reader->is_loading) {
        destroy_reader(reader);
        return;
    }
    reader->is_orphan = true;
    list_push_back(&reader->archive->orphans, &reader->orphan_link);
}

void archive_free_orphaned_readers(struct archive *archive)
{
    while (!list_is_empty(&archive->orphans))
        destroy_reader(CONTAINER_OF(archive->orphans.next, struct archive_reader, orphan_link));
}

bool archive_reader_is_in_files(const struct archive_reader *reader)
{
    if (reader->remote != NULL)
        return remote_reader_loaded_size(reader->remote) > 0;
    return reader->is_loading ||
           (!reader->has_gap && (reader->entries.size > 0 ||
                                 reader->range.first_index <= shard_log_start(reader->as->shard)));
}

size_t archive_reader_loaded_size(const struct archive_reader *reader)
{
    return reader->remote != NULL ? remote_reader_loaded_size(reader->remote) : reader->loaded_size;
}

/* An announcement may be ahead of the entries that have arrived. */
uint64_t archive_reader_watermark_us(const struct archive_reader *reader)
{
    return reader->remote != NULL ? 0 : shard_watermark_us(reader->as->shard);
}

void archive_reader_forget_end(struct archive_reader *reader)
{
    if (reader->remote != NULL)
        remote_reader_forget_end(reader->remote);
}

/* ---- files ---- */

static void run_load(struct job *job)
{
    struct archive_reader *reader = CONTAINER_OF(job, struct archive_reader, job);
    struct disk *disk = reader->archive->options.disk;
    struct disk_file *file;
    struct buf path = {0};
    archive_append_path(&path, reader->archive->dir, &reader->id);
    enum disk_err err = disk->ops->open_cached(disk, (const char *)path.data, &file);
    buf_free(&path);
    if (err != DISK_OK) {
        reader->result = err == DISK_ABSENT ? ARCHIVE_READ_END : ARCHIVE_READ_FAILED;
        return;
    }
    reader->result =
        archive_read_file(file, &reader->id, &reader->range, &reader->place, &reader->entries);
    if (reader->result == ARCHIVE_READ_DAMAGED)
        reader->format = archive_read_format(file);
    file->ops->close(file);
}

static void append_problem(const struct archive_reader *reader, struct buf *out)
{
    bool is_invalid = reader->result == ARCHIVE_READ_DAMAGED;
    if (is_invalid && reader->format != 0 && reader->format != ARCHIVE_FORMAT) {
        buf_append_string(out, ": ");
        version_explain_other_format(out, reader->format, ARCHIVE_FORMAT);
    } else {
        buf_printf(out, " %s at offset %llu", is_invalid ? "is damaged" : "cannot be read",
                   (unsigned long long)reader->place.offset);
    }
}

static void report_bad_file(const struct archive_reader *reader)
{
    struct archive *archive = reader->archive;
    struct buf path = {0}, problem = {0};
    archive_append_path(&path, archive->dir, &reader->id);
    append_problem(reader, &problem);
    archive->counters.errors++;
    log_write_limited(archive->options.log, archive->options.now->boot_us, LOG_LEVEL_WARNING,
                      "Archive: %s%.*s. Readers that need entry %llu must use another node",
                      (const char *)path.data, (int)problem.size, (const char *)problem.data,
                      (unsigned long long)reader->place.index);
    buf_free(&path);
    buf_free(&problem);
}

static void end_load(struct job *job)
{
    struct archive_reader *reader = CONTAINER_OF(job, struct archive_reader, job);
    reader->is_loading = false;
    reader->archive->progress++;
    if (reader->result == ARCHIVE_READ_DAMAGED || reader->result == ARCHIVE_READ_FAILED)
        report_bad_file(reader);
    for (size_t i = 0; i < archive_entry_count(&reader->entries); i++)
        reader->loaded_size += archive_entry_at(&reader->entries, i)->size;
    reader->is_exhausted = reader->result != ARCHIVE_READ_OK;
    if (reader->place.index > reader->range.first_index)
        reader->range.first_index = reader->place.index;
    if (reader->is_orphan)
        destroy_reader(reader);
}

/* A file is read only up to the next file and up to the log start. The entries after that may not
 * have been synced. */
static enum archive_status begin_load(struct archive_reader *reader)
{
    const struct archive_files *files = &reader->as->files;
    const struct archive_file *file = archive_files_find_index(files, reader->range.first_index);
    bool is_same = file != NULL && file->id.first_index == reader->id.first_index;
    reader->has_gap = file == NULL || (is_same && reader->is_exhausted);
    if (reader->has_gap)
        return ARCHIVE_GAP;
    if (!is_same)
        reader->place = (struct archive_place){.index = file->id.first_index};
    reader->id = file->id;
    reader->is_exhausted = false;
    reader->range.last_index = shard_log_start(reader->as->shard);
    if (file + 1 < files->at + files->count && file[1].id.first_index <= reader->range.last_index)
        reader->range.last_index = file[1].id.first_index - 1;
    reader->job = (struct job){.run = run_load, .done = end_load};
    reader->is_loading = worker_submit(reader->archive->options.readers, &reader->job);
    /* If the queue is full, the caller tries again in the next turn. */
    reader->archive->progress += !reader->is_loading;
    return ARCHIVE_LOADING;
}

/* ---- by time ---- */

/* Returns the last index in (low, high] whose entry is a ROWS entry up to after_us, or `low`. */
static uint64_t find_last_old_entry(const struct shard *shard, uint64_t low, uint64_t high,
                                    uint64_t after_us)
{
    while (low < high) {
        uint64_t middle = high - (high - low) / 2, index = middle;
        while (index < high && shard_applied_entry(shard, index)->kind != ENTRY_ROWS)
            index++;
        const struct entry *entry = shard_applied_entry(shard, index);
        if (entry->kind == ENTRY_ROWS && entry_stamp_us(entry) <= after_us)
            low = index;
        else
            high = middle - 1;
    }
    return low;
}

static bool is_wanted_by_time(const struct archive_range *range, const struct entry *entry)
{
    return entry->kind == ENTRY_ROWS && entry_stamp_us(entry) > range->after_us;
}

/* Moves to the log in memory or to a later file, if all entries before it are too old. */
static void skip_old_files(struct archive_reader *reader)
{
    struct archive_range *range = &reader->range;
    if (shard_log_start_time_us(reader->as->shard) <= range->after_us) {
        range->first_index = shard_log_start(reader->as->shard) + 1;
        return;
    }
    const struct archive_file *file = archive_files_find_time(&reader->as->files, range->after_us);
    if (file != NULL && file->id.first_index > range->first_index)
        range->first_index = file->id.first_index;
}

static void skip_old_entries(struct archive_reader *reader)
{
    struct archive_range *range = &reader->range;
    const struct shard *shard = reader->as->shard;
    uint64_t start = shard_log_start(shard), applied = shard_applied_index(shard);
    if (range->first_index <= start)
        skip_old_files(reader);
    if (range->first_index <= start || range->first_index > applied ||
        is_wanted_by_time(range, shard_applied_entry(shard, range->first_index)))
        return;
    uint64_t index = find_last_old_entry(shard, range->first_index, applied, range->after_us) + 1;
    while (index <= applied && !is_wanted_by_time(range, shard_applied_entry(shard, index)))
        index++;
    range->first_index = index;
}

/* ---- reading ---- */

static bool has_loaded_entry(const struct archive_reader *reader)
{
    return reader->taken < archive_entry_count(&reader->entries);
}

/* The files outlive a replica that has moved to another node. */
static enum archive_status load_without_replica(struct archive_reader *reader)
{
    struct archive_range *range = &reader->range;
    const struct archive_file *file =
        range->is_by_time ? archive_files_find_time(&reader->as->files, range->after_us) : NULL;
    if (file != NULL && file->id.first_index > range->first_index)
        range->first_index = file->id.first_index;
    reader->has_gap = range->first_index > shard_log_start(reader->as->shard);
    return reader->has_gap ? ARCHIVE_GAP : begin_load(reader);
}

static enum archive_status peek_here(struct archive_reader *reader, struct entry **entry)
{
    const struct shard *shard = reader->as->shard;
    if (reader->is_loading)
        return ARCHIVE_LOADING;
    if (reader->has_gap)
        return ARCHIVE_GAP;
    if (has_loaded_entry(reader)) {
        *entry = archive_entry_at(&reader->entries, reader->taken);
        reader->has_gap = shard_has_lost_entry(shard, *entry);
        return reader->has_gap ? ARCHIVE_GAP : ARCHIVE_OK;
    }
    if (shard_has_lost_rows(shard))
        return shard_is_placed(shard) ? load_without_replica(reader) : ARCHIVE_END;
    if (reader->range.is_by_time)
        skip_old_entries(reader);
    if (reader->range.first_index <= shard_log_start(shard))
        return begin_load(reader);
    if (reader->range.first_index > shard_applied_index(shard))
        return ARCHIVE_END;
    *entry = shard_applied_entry(shard, reader->range.first_index);
    return ARCHIVE_OK;
}

static void move_to_other_nodes(struct archive_reader *reader, bool is_gap_certain)
{
    const struct archive_range *range = &reader->range;
    size_t unread = archive_entry_count(&reader->entries) - reader->taken;
    reader->remote_from = range->is_by_time ? range->after_us : range->first_index - unread - 1;
    reader->remote_passed = archive_reader_passed(reader);
    reader->is_gap_certain = is_gap_certain;
    reader->remote = remote_reader_new(reader->archive, shard_id(reader->as->shard),
                                       range->is_by_time ? REMOTE_BY_TIME : 0, reader->remote_from,
                                       reader->remote_passed, is_gap_certain);
    archive_release_entries(&reader->entries, reader->taken);
    buf_clear(&reader->entries);
    reader->taken = reader->loaded_size = 0;
}

static void move_to_this_node(struct archive_reader *reader)
{
    uint64_t position = remote_reader_position(reader->remote);
    reader->range.first_index =
        (reader->range.is_by_time ? remote_reader_passed(reader->remote) : position) + 1;
    reader->range.after_us = position;
    reader->id.first_index = 0;
    reader->has_gap = false;
    remote_reader_free(reader->remote);
    reader->remote = NULL;
}

/* This node is tried again if it may have what the others lack, or needs no further help. */
static bool should_try_this_node(const struct archive_reader *reader, enum archive_status status)
{
    bool has_moved = remote_reader_position(reader->remote) != reader->remote_from ||
                     remote_reader_passed(reader->remote) != reader->remote_passed;
    if (reader->has_only_keys || (status != ARCHIVE_GAP && status != ARCHIVE_END))
        return false;
    if (shard_is_readable(reader->as->shard))
        return has_moved || !reader->is_gap_certain;
    return has_moved && status == ARCHIVE_GAP;
}

enum archive_status archive_reader_peek(struct archive_reader *reader, struct entry **entry)
{
    const struct shard *shard = reader->as->shard;
    enum archive_status status;
    if (reader->remote != NULL) {
        status = remote_reader_peek(reader->remote, entry);
        if (!should_try_this_node(reader, status))
            return status;
        move_to_this_node(reader);
    }
    status = peek_here(reader, entry);
    if (reader->is_served || !shard_is_placed(shard) ||
        !(status == ARCHIVE_GAP || (status == ARCHIVE_END && shard_is_remote(shard))))
        return status;
    move_to_other_nodes(reader, shard_is_readable(shard));
    return remote_reader_peek(reader->remote, entry);
}

void archive_reader_advance(struct archive_reader *reader)
{
    if (reader->remote != NULL) {
        remote_reader_advance(reader->remote);
        return;
    }
    ASSERT(!reader->is_loading && !reader->has_gap);
    bool is_loaded = has_loaded_entry(reader);
    struct entry *entry = is_loaded
                              ? archive_entry_at(&reader->entries, reader->taken++)
                              : shard_applied_entry(reader->as->shard, reader->range.first_index++);
    if (reader->range.is_by_time)
        reader->range.after_us = entry_stamp_us(entry);
    if (!is_loaded)
        return;
    entry_release(entry);
    if (!has_loaded_entry(reader)) {
        buf_clear(&reader->entries);
        reader->taken = reader->loaded_size = 0;
    }
}
