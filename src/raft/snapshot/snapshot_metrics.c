#include "raft/snapshot/snapshot_metrics.h"

#include "base/metrics/metrics.h"
#include "raft/snapshot/internal.h"

#define AT(member) METRIC_AT(struct snapshots_counts, member)
static const struct metric raft_rows[] = {
    {"snapshots_sending", METRIC_GAUGE, UNIT_COUNT, AT(sending),
     "Snapshots that this node is sending."},
    {"snapshots_receiving", METRIC_GAUGE, UNIT_COUNT, AT(receiving),
     "Snapshots that this node is receiving."},
    {"snapshots_sent", METRIC_COUNTER, UNIT_COUNT, AT(sent), "Snapshots that this node has sent."},
    {"snapshots_received", METRIC_COUNTER, UNIT_COUNT, AT(received),
     "Snapshots that this node has received."},
    {"snapshots_aborted", METRIC_COUNTER, UNIT_COUNT, AT(aborted),
     "Aborted snapshots. Many can mean that install-log-max is too low."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct snapshots_counts, member)
static const struct metric stats_rows[] = {
    {"sync_full", METRIC_COUNTER, UNIT_COUNT, AT(sent),
     "The same as snapshots_sent, under the name of Redis."},
    {0},
};
#undef AT

static void collect(void *snapshots, struct metric_output *out)
{
    struct snapshots_counts counts = snapshots_counts(snapshots);
    metrics_put(out, &counts);
}

struct snapshot_values {
    uint64_t to, sent_bytes, elapsed_ms;
};

#define AT(member) METRIC_AT(struct snapshot_values, member)
static const struct metric snapshot_rows[] = {
    {"to", METRIC_GAUGE, UNIT_NONE, AT(to), "The node to which this node sends the snapshot."},
    {"sent_bytes", METRIC_GAUGE, UNIT_BYTES, AT(sent_bytes),
     "Size of the rows that were read for the snapshot so far."},
    {"elapsed_ms", METRIC_GAUGE, UNIT_MILLISECONDS, AT(elapsed_ms),
     "Time since the snapshot was requested."},
    {0},
};
#undef AT

static void collect_snapshots(void *context, struct metric_output *out)
{
    const struct snapshots *snapshots = context;
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        const struct sending *sending = &snapshots->sending[i];
        if (sending->state == SENDING_NONE)
            continue;
        struct snapshot_values values = {
            .to = sending->node,
            .sent_bytes = sending->rows.bytes_sent,
            .elapsed_ms = (snapshots->now_us - sending->begun_us) / 1000,
        };
        metrics_put_object(out, metric_number(sending->shard).text, NULL, &values);
    }
}

void snapshots_add_metrics(struct snapshots *snapshots, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_RAFT, .rows = raft_rows, .collect = collect},
        {.section = SECTION_STATS, .rows = stats_rows, .collect = collect},
        {.section = SECTION_RAFT,
         .rows = snapshot_rows,
         .collect = collect_snapshots,
         .object = "snapshot",
         .labels = {{.name = "shard", .prefix = "snapshot"}}},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), snapshots);
}
