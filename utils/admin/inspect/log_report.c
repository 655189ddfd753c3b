/* Reads the write-ahead log: verifies the checksum of each batch, counts the records, and
 * determines the state of each group that results from them. */
#include "base/os/path.h"
#include "base/util/mem.h"
#include "report.h"
#include "raft/wal/scan.h"

static void count_record(struct log_report *log, const struct wal_record *record)
{
    if (record->group >= WAL_GROUPS_MAX)
        return;
    struct group_report *group = &log->groups[record->group];
    if ((size_t)record->kind >= RECORD_KINDS)
        return;
    group->records[record->kind]++;
    bool is_entry = record->kind == WAL_RECORD_ENTRY || record->kind == WAL_RECORD_COPY;
    if (is_entry && !entry_is_valid(record->entry_kind, record->payload))
        group->bad_entries++;
}

static void count_records(struct log_report *log, struct bytes records)
{
    struct wal_record record;
    while (wal_next_record(&records, &record) == WAL_NEXT_RECORD)
        count_record(log, &record);
}

static void count_batches(struct log_report *log, struct segment_report *report,
                          struct bytes content)
{
    struct wal_header header = {0};
    while (wal_check_batch(content, report->number, report->end, header.secret, &header) ==
           WAL_FOUND_BATCH) {
        count_records(log, wal_batch_records(content, report->end, &header));
        if (report->batches++ == 0)
            report->first = header.number;
        report->last = header.number;
        report->end += header.size;
    }
}

static const char *segment_path(const struct report *report, uint64_t number, struct buf *path)
{
    char name[WAL_NAME_SIZE];
    wal_segment_name(name, number);
    buf_clear(path);
    buf_printf(path, "%s/wal/%s", report->dir, name);
    buf_append_u8(path, 0);
    return (const char *)path->data;
}

static void read_segment(struct report *report, struct segment_report *segment,
                         struct wal_scan *scan, bool *may_scan)
{
    struct buf path = {0};
    struct buf content = {0};
    struct log_report *log = &report->log;
    segment_path(report, segment->number, &path);
    enum disk_err err = disk_read_file(report->disk, (const char *)path.data, &content);
    if (err != DISK_OK && log->error.size == 0)
        buf_printf(&log->error, "%s: %s", (const char *)path.data, disk_err_text(err));
    segment->size = content.size;
    count_batches(log, segment, buf_bytes(&content));
    *may_scan = *may_scan && err == DISK_OK &&
                wal_scan_segment(scan, segment->number, buf_bytes(&content), &log->error) == WAL_OK;
    buf_free(&content);
    buf_free(&path);
}

static void copy_group_states(struct log_report *log, const struct wal_replay *replay)
{
    for (uint32_t i = 0; i < replay->group_end; i++) {
        const struct wal_group_state *state = &replay->groups[i].state;
        struct group_report *group = &log->groups[i];
        group->exists = state->exists;
        group->hard = state->hard;
        group->base = state->base;
        group->flushed = state->flushed;
        group->members_size = state->members.size;
        group->entry_count = state->entry_count;
        for (size_t at = 0; at < state->entry_count; at++)
            group->entry_bytes += state->entries[at]->size;
    }
}

static void add_log_file(struct log_report *log, const char *name)
{
    uint64_t number;
    if (wal_parse_spare_name(name, &number))
        log->spare_count++;
    if (!wal_parse_segment_name(name, &number))
        return;
    log->segments = mem_realloc(log->segments, (log->segment_count + 1) * sizeof(*log->segments));
    log->segments[log->segment_count++] = (struct segment_report){.number = number};
}

static void list_segments(struct report *report, const char *dir)
{
    struct buf names = {0};
    report->log.exists = report->disk->ops->list_dir(report->disk, dir, &names) == DISK_OK;
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;)
        add_log_file(&report->log, name);
    buf_free(&names);
}

/* Scans all segments and fills the report about the log. Requires a valid quoin.id, because the
 * scan needs the store id. */
static void scan_segments(struct report *report, const char *dir)
{
    struct log_report *log = &report->log;
    struct wal_scan scan;
    bool may_scan = true;
    log->groups = mem_zero(WAL_GROUPS_MAX * sizeof(*log->groups));
    wal_scan_init(&scan, dir, report->identity.store_id);
    for (size_t i = 0; i < log->segment_count; i++)
        read_segment(report, &log->segments[i], &scan, &may_scan);
    if (may_scan && wal_scan_finish(&scan, &log->error) == WAL_OK) {
        log->torn_bytes = scan.torn_end - scan.end;
        copy_group_states(log, &scan.replay);
    }
    wal_scan_fini(&scan);
}

void report_fill_log(struct report *report)
{
    struct buf dir = {0};
    buf_printf(&dir, "%s/wal", report->dir);
    buf_append_u8(&dir, 0);
    list_segments(report, (const char *)dir.data);
    if (report->shard_count > 0)
        scan_segments(report, (const char *)dir.data);
    while (report->shard_count > 0 && report->shard_count < WAL_GROUPS_MAX &&
           report->log.groups[report->shard_count].exists)
        report->shard_count++;
    buf_free(&dir);
}
