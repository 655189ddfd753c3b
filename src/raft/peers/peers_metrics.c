#include "raft/peers/peers_metrics.h"

#include "raft/peers/peers.h"

#define AT(member) METRIC_AT(struct peers_counters, member)
static const struct metric rows[] = {
    {"links_connections_refused", METRIC_COUNTER, UNIT_COUNT, AT(connections_refused),
     "Connections of other nodes that failed before they became links."},
    {"links_frames_refused", METRIC_COUNTER, UNIT_COUNT, AT(frames_refused),
     "Links closed because of an invalid frame."},
    {"links_messages_malformed", METRIC_COUNTER, UNIT_COUNT, AT(messages_malformed),
     "Malformed messages of other nodes that were ignored."},
    {"links_frames_in", METRIC_COUNTER, UNIT_COUNT, AT(frames_in),
     "Frames received from other nodes."},
    {"links_frames_out", METRIC_COUNTER, UNIT_COUNT, AT(frames_out), "Frames sent to other nodes."},
    {"links_pulses_sent", METRIC_COUNTER, UNIT_COUNT, AT(keepalives_sent),
     "Pulses sent while the event loop was busy."},
    {0},
};
#undef AT

static void collect(void *peers, struct metric_output *out)
{
    struct peers_counters counters = peers_counters(peers);
    metrics_put(out, &counters);
}

const struct metric_table peers_metrics = {
    .section = SECTION_RAFT, .rows = rows, .collect = collect};
