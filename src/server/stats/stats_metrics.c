#include "server/stats/stats_metrics.h"

#include "server/stats/stats.h"

#define AT(member) METRIC_AT(struct stats, member)
const struct metric stats_metric_rows[] = {
    {"total_connections_received", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_CONNECTIONS]),
     "Connections that clients have opened."},
    {"total_commands_processed", METRIC_COUNTER, UNIT_COUNT, AT(commands),
     "Commands of the clients of this node."},
    {"total_net_input_bytes", METRIC_COUNTER, UNIT_BYTES, AT(counters[STAT_BYTES_IN]),
     "Bytes received from clients."},
    {"total_net_output_bytes", METRIC_COUNTER, UNIT_BYTES, AT(counters[STAT_BYTES_OUT]),
     "Bytes sent to clients."},
    {"rejected_connections", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_REJECTED_CONNECTIONS]),
     "Connections refused because of a limit, such as maxclients."},
    {"total_reads_processed", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_READS]),
     "Reads from the sockets of clients."},
    {"total_writes_processed", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_WRITES]),
     "Writes to the sockets of clients."},
    {"io_threaded_reads_processed", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_THREADED_READS]),
     "Reads from sockets that I/O threads have made."},
    {"io_threaded_writes_processed", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_THREADED_WRITES]),
     "Writes to sockets that I/O threads have made."},
    {"eventloop_cycles", METRIC_COUNTER, UNIT_COUNT, AT(turns), "Turns of the event loop."},
    {"eventloop_duration_sum", METRIC_COUNTER, UNIT_MICROSECONDS, AT(turns_us),
     "Duration of all turns, without sleep."},
    {"eventloop_duration_cmd_sum", METRIC_COUNTER, UNIT_MICROSECONDS, AT(counters[STAT_REQUEST_US]),
     "Time spent on commands, also by helper threads and other nodes."},
    {"eventloop_duration_max", METRIC_GAUGE, UNIT_MICROSECONDS, AT(turn_us_max),
     "Duration of the longest turn."},
    {"eventloop_cpu_max", METRIC_GAUGE, UNIT_MICROSECONDS, AT(turn_cpu_us_max),
     "Largest processor time of a turn."},
    {"total_error_replies", METRIC_COUNTER, UNIT_COUNT, AT(error_replies),
     "Error replies sent to clients."},
    {"acl_access_denied_auth", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_WRONG_PASSWORDS]),
     "Logins that have failed."},
    {"protocol_errors", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_PROTOCOL_ERRORS]),
     "Clients closed because they violated the protocol."},
    {"client_query_buffer_limit_disconnections", METRIC_COUNTER, UNIT_COUNT,
     AT(counters[STAT_QUERY_LIMIT_CLOSES]), "Clients closed because of client-query-buffer-limit."},
    {"client_output_buffer_limit_disconnections", METRIC_COUNTER, UNIT_COUNT,
     AT(counters[STAT_OUTPUT_LIMIT_CLOSES]),
     "Clients closed because of client-output-buffer-limit."},
    {"evicted_clients", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_EVICTED_CLIENTS]),
     "Clients closed because of maxmemory-clients."},
    {"client_timeouts", METRIC_COUNTER, UNIT_COUNT, AT(counters[STAT_TIMEOUT_CLOSES]),
     "Clients closed because they were idle for too long."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct stats_rates, member)
const struct metric stats_rate_metric_rows[] = {
    {"instantaneous_ops_per_sec", METRIC_GAUGE, UNIT_PER_SECOND, AT(commands),
     "Recent rate of commands."},
    {"instantaneous_input_kbps", METRIC_GAUGE, UNIT_KIB_PER_SECOND, AT(kilobytes_in),
     "Recent rate of input from clients."},
    {"instantaneous_output_kbps", METRIC_GAUGE, UNIT_KIB_PER_SECOND, AT(kilobytes_out),
     "Recent rate of output to clients."},
    {"instantaneous_eventloop_cycles_per_sec", METRIC_GAUGE, UNIT_PER_SECOND, AT(turns),
     "Recent rate of turns."},
    {"instantaneous_eventloop_duration_usec", METRIC_GAUGE, UNIT_MICROSECONDS, AT(turn_us),
     "Average duration of recent turns."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct error_stats, member)
const struct metric stats_error_metric_rows[] = {
    {"count", METRIC_COUNTER, UNIT_COUNT, AT(count), "Error replies with this code."},
    {0},
};
#undef AT
