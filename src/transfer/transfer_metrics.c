#include "transfer/transfer_metrics.h"

#include "metrics/metrics.h"

#define AT(member) METRIC_AT(struct transfer_counts, member)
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

#define AT(member) METRIC_AT(struct transfer_counts, member)
static const struct metric stats_rows[] = {
    {"sync_full", METRIC_COUNTER, UNIT_COUNT, AT(sent),
     "The same as snapshots_sent, under the name of Redis."},
    {0},
};
#undef AT

static void collect(void *transfer, struct metric_output *out)
{
    struct transfer_counts counts = transfer_counts(transfer);
    metrics_put(out, &counts);
}

void transfer_add_metrics(struct transfer *transfer, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_RAFT, .rows = raft_rows, .collect = collect},
        {.section = SECTION_STATS, .rows = stats_rows, .collect = collect},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), transfer);
}
