#include "raft/wal/wal_metrics.h"

#include "raft/wal/wal.h"

#define AT(member) METRIC_AT(struct wal_counters, member)
static const struct metric rows[] = {
    {"wal_batches", METRIC_COUNTER, UNIT_COUNT, AT(batches), "Batches written to the log."},
    {"wal_entries", METRIC_COUNTER, UNIT_COUNT, AT(entries), "Entries written to the log."},
    {"wal_bytes_written", METRIC_COUNTER, UNIT_BYTES, AT(bytes),
     "Bytes written to the log, without padding."},
    {"wal_syncs", METRIC_COUNTER, UNIT_COUNT, AT(syncs), "Syncs of the log."},
    {"wal_sync_us", METRIC_COUNTER, UNIT_MICROSECONDS, AT(sync_us),
     "Time spent in syncs of the log."},
    {"wal_sync_us_max", METRIC_GAUGE, UNIT_MICROSECONDS, AT(sync_us_max),
     "Duration of the longest sync of the log."},
    {"wal_segments_made", METRIC_COUNTER, UNIT_COUNT, AT(segments_made),
     "Segment files that the log has created."},
    {"wal_segments_reused", METRIC_COUNTER, UNIT_COUNT, AT(segments_reused),
     "Old segment files that the log has used again."},
    {"wal_segments_removed", METRIC_COUNTER, UNIT_COUNT, AT(segments_removed),
     "Segment files that the log has deleted."},
    {0},
};

static const struct metric histogram_rows[] = {
    {"wal_sync_duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS, AT(sync_durations),
     "Duration of the syncs of the log."},
    {0},
};
#undef AT

static void collect(void *wal, struct metric_output *out)
{
    struct wal_counters counters = wal_counters(wal);
    metrics_put(out, &counters);
}

const struct metric_table wal_metrics = {
    .section = SECTION_PERSISTENCE, .rows = rows, .collect = collect};
const struct metric_table wal_histograms = {
    .section = SECTION_SCRAPED, .rows = histogram_rows, .collect = collect};
