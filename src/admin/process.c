/* The values of INFO that the server itself has. All fields of Redis 7.2 exist, with 0 for features
 * that Quoin does not have, because monitoring tools fail if a field is missing. */
#include "admin/process.h"

#include <stdio.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/number.h"
#include "os/service.h"
#include "script/engine.h"
#include "codec/redis_version.h"
#include "server/commands/connection_commands.h"
#include "server/metrics.h"
#include "admin/memory_report.h"
#include "server/request/refusal.h"
#include "server/commands/function_commands.h"
#include "server/state.h"

typedef unsigned long long ull; /* the type for %llu in printf */

static uint64_t uptime_s(const struct server *server)
{
    ASSERT(server->now.boot_us >= server->started_us);
    return (server->now.boot_us - server->started_us) / 1000000;
}

/* Appends a listener with the number that this kind of listener has in Redis. */
static void append_listener(struct buf *out, int number, const char *name,
                            const struct config_list *bind, int64_t port)
{
    if (port == 0)
        return;
    buf_printf(out, "listener%d:name=%s", number, name);
    for (size_t i = 0; i < bind->count; i++)
        buf_printf(out, ",bind=%s", bind->items[i]);
    buf_printf(out, ",port=%lld\r\n", (long long)port);
}

/* Appends a field for each kind of socket on which clients can connect. */
static void append_listeners(struct buf *out, const struct config *config)
{
    append_listener(out, 0, "tcp", &config->bind, config->port);
    if (config->unixsocket[0] != 0)
        buf_printf(out, "listener1:name=unix,bind=%s\r\n", config->unixsocket);
    append_listener(out, 2, "tls", &config->bind, config->tls_port);
}

static void append_process_fields(struct buf *out, const struct server *server)
{
    const struct config *config = server->config;
    char path[512];
    ssize_t size = readlink("/proc/self/exe", path, sizeof(path) - 1);
    path[size > 0 ? size : 0] = '\0';
    static const char *const managers[] = {
        [SERVICE_NONE] = "no", [SERVICE_SYSTEMD] = "systemd", [SERVICE_UPSTART] = "upstart"};
    enum service_manager manager = service_find_manager(config->supervised);
    buf_printf(out, "process_id:%ld\r\nprocess_supervised:%s\r\nrun_id:%s\r\ntcp_port:%lld\r\n",
               (long)getpid(), managers[manager], server->run_id,
               (long long)(config->port != 0 ? config->port : config->tls_port));
    buf_printf(out,
               "server_time_usec:%llu\r\nuptime_in_seconds:%llu\r\nuptime_in_days:%llu\r\n"
               "hz:%lld\r\nconfigured_hz:%lld\r\nlru_clock:%llu\r\n",
               (ull)server->now.wall_us, (ull)uptime_s(server), (ull)(uptime_s(server) / 86400),
               (long long)server->config->hz, (long long)server->config->hz,
               (ull)(server->now.wall_us / 1000000 & 0xffffff));
    buf_printf(out, "executable:%s\r\nconfig_file:%s\r\nio_threads_active:%d\r\n", path,
               config->path == NULL ? "" : config->path, server->connections.io != NULL);
    append_listeners(out, config);
}

static void append_server_fields(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    struct utsname system;
    bool is_known = uname(&system) == 0;
    buf_printf(out, "redis_version:%s\r\nquoin_version:%s\r\n", REDIS_VERSION,
               SERVER_QUOIN_VERSION);
    buf_printf(out,
               "redis_git_sha1:00000000\r\nredis_git_dirty:0\r\nredis_build_id:0\r\n"
               "redis_mode:%s\r\n",
               server->config->cluster_enabled ? "cluster" : "standalone");
    buf_printf(out, "os:%s %s %s\r\narch_bits:64\r\nmonotonic_clock:POSIX clock_gettime\r\n",
               is_known ? system.sysname : "?", is_known ? system.release : "?",
               is_known ? system.machine : "?");
    buf_printf(out,
               "multiplexing_api:epoll\r\natomicvar_api:c11-builtin\r\ngcc_version:%d.%d.%d\r\n",
               __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__);
    append_process_fields(out, server);
}

/* There are no RDB files and no AOF. These constants tell monitoring tools that no save
 * has failed, and whether the data is persistent. The node adds the state of the log and of
 * flushes. */
static void append_persistence_fields(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    bool is_durable = !server->config->memory_only;
    buf_printf(out, "loading:0\r\nasync_loading:0\r\ncurrent_cow_peak:0\r\ncurrent_cow_size:0\r\n"
                    "current_cow_size_age:0\r\ncurrent_fork_perc:0.00\r\n"
                    "current_save_keys_processed:0\r\ncurrent_save_keys_total:0\r\n"
                    "rdb_last_bgsave_time_sec:-1\r\nrdb_current_bgsave_time_sec:-1\r\n"
                    "rdb_last_cow_size:0\r\nrdb_last_load_keys_expired:0\r\n"
                    "rdb_last_load_keys_loaded:0\r\nmodule_fork_in_progress:0\r\n"
                    "module_fork_last_cow_size:0\r\n");
    buf_printf(out,
               "memory_only:%d\r\naof_enabled:%d\r\naof_rewrite_scheduled:0\r\n"
               "aof_last_rewrite_time_sec:-1\r\naof_current_rewrite_time_sec:-1\r\n"
               "aof_last_bgrewrite_status:ok\r\naof_rewrites:0\r\n"
               "aof_rewrites_consecutive_failures:0\r\naof_last_cow_size:0\r\n",
               !is_durable, is_durable);
}

/* Counters for features that Quoin does not have, such as replication streams, forks, eviction of
 * clients, and reply buffers of variable size. */
static const char absent_stats[] =
    "instantaneous_input_repl_kbps:0.00\r\ninstantaneous_output_repl_kbps:0.00\r\n"
    "sync_partial_ok:0\r\nsync_partial_err:0\r\nlatest_fork_usec:0\r\ntotal_forks:0\r\n"
    "evicted_clients:0\r\ntotal_eviction_exceeded_time:0\r\n"
    "current_eviction_exceeded_time:0\r\nmigrate_cached_sockets:0\r\n"
    "slave_expires_tracked_keys:0\r\nactive_defrag_hits:0\r\nactive_defrag_misses:0\r\n"
    "active_defrag_key_hits:0\r\nactive_defrag_key_misses:0\r\ntotal_active_defrag_time:0\r\n"
    "current_active_defrag_time:0\r\n"
    "dump_payload_sanitizations:0\r\nreply_buffer_shrinks:0\r\nreply_buffer_expands:0\r\n";

static void append_stats_fields(struct buf *out, void *ctx)
{
    struct server *server = ctx;
    const struct stats *stats = &server->stats;
    struct stats_rates rates = stats_rates(stats);
    server_collect_io_counters(server);
    buf_printf(out,
               "total_connections_received:%llu\r\ntotal_commands_processed:%llu\r\n"
               "instantaneous_ops_per_sec:%llu\r\ntotal_net_input_bytes:%llu\r\n"
               "total_net_output_bytes:%llu\r\ninstantaneous_input_kbps:%.2f\r\n"
               "instantaneous_output_kbps:%.2f\r\nrejected_connections:%llu\r\n",
               (ull)stats->connections, (ull)stats->commands, (ull)rates.commands,
               (ull)stats->bytes_in, (ull)stats->bytes_out, rates.kilobytes_in, rates.kilobytes_out,
               (ull)stats->rejected_connections);
    buf_printf(out,
               "total_reads_processed:%llu\r\ntotal_writes_processed:%llu\r\n"
               "eventloop_cycles:%llu\r\neventloop_duration_sum:%llu\r\n"
               "eventloop_duration_cmd_sum:%llu\r\neventloop_duration_max:%llu\r\n"
               "eventloop_cpu_max:%llu\r\ninstantaneous_eventloop_cycles_per_sec:%llu\r\n"
               "instantaneous_eventloop_duration_usec:%llu\r\n",
               (ull)stats->reads, (ull)stats->writes, (ull)stats->turns, (ull)stats->turns_us,
               (ull)stats->commands_us, (ull)stats->turn_us_max, (ull)stats->turn_cpu_us_max,
               (ull)rates.turns, (ull)rates.turn_us);
    buf_printf(out,
               "total_error_replies:%llu\r\nunexpected_error_replies:0\r\n"
               "acl_access_denied_auth:%llu\r\nprotocol_errors:%llu\r\nclient_query_buffer_limit_"
               "disconnections:%llu\r\n"
               "client_output_buffer_limit_disconnections:%llu\r\nclient_timeouts:%llu\r\n",
               (ull)stats->error_replies, (ull)stats->wrong_passwords, (ull)stats->protocol_errors,
               (ull)stats->query_limit_closes, (ull)stats->output_limit_closes,
               (ull)stats->timeout_closes);
    const size_t *topics = server->pubsub.topics.counts;
    buf_printf(out, "pubsub_channels:%zu\r\npubsub_patterns:%zu\r\npubsubshard_channels:%zu\r\n",
               topics[TOPIC_CHANNEL], topics[TOPIC_PATTERN], topics[TOPIC_SHARD_CHANNEL]);
    const struct users *users = &server->users;
    buf_printf(out,
               "acl_access_denied_cmd:%llu\r\nacl_access_denied_key:%llu\r\n"
               "acl_access_denied_channel:%llu\r\n",
               (ull)users->denied_commands, (ull)users->denied_keys, (ull)users->denied_channels);
    const struct tracking *tracking = &server->tracking;
    buf_printf(out,
               "tracking_total_keys:%llu\r\ntracking_total_items:%llu\r\n"
               "tracking_total_prefixes:%llu\r\n",
               (ull)tracking->keys.count, (ull)tracking->items, (ull)tracking->prefix_count);
    buf_printf(out, "io_threaded_reads_processed:%llu\r\nio_threaded_writes_processed:%llu\r\n",
               (ull)stats->threaded_reads, (ull)stats->threaded_writes);
    buf_append_string(out, absent_stats);
}

static double to_seconds(struct timeval time)
{
    return (double)time.tv_sec + (double)time.tv_usec / 1e6;
}

static void append_cpu_fields(struct buf *out, void *ctx)
{
    (void)ctx;
    struct rusage self = {0}, children = {0}, thread = {0};
    (void)getrusage(RUSAGE_SELF, &self);
    (void)getrusage(RUSAGE_CHILDREN, &children);
    (void)getrusage(RUSAGE_THREAD, &thread);
    buf_printf(out, "used_cpu_sys:%.6f\r\nused_cpu_user:%.6f\r\n", to_seconds(self.ru_stime),
               to_seconds(self.ru_utime));
    buf_printf(out, "used_cpu_sys_children:%.6f\r\nused_cpu_user_children:%.6f\r\n",
               to_seconds(children.ru_stime), to_seconds(children.ru_utime));
    buf_printf(out, "used_cpu_sys_main_thread:%.6f\r\nused_cpu_user_main_thread:%.6f\r\n",
               to_seconds(thread.ru_stime), to_seconds(thread.ru_utime));
}

static void append_command_stats(struct buf *out, const struct command_stats *entry)
{
    if (entry->calls == 0 && entry->rejected == 0)
        return;
    buf_append_string(out, "cmdstat_");
    refusal_append_command_name(entry->command, entry->container, out);
    buf_printf(out,
               ":calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,failed_calls=%llu\r\n",
               (ull)entry->calls, (ull)entry->usec,
               entry->calls == 0 ? 0 : (double)entry->usec / (double)entry->calls,
               (ull)entry->rejected, (ull)entry->failed);
}

static void append_commandstats_fields(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &server->stats.commands_used)
    append_command_stats(out, CONTAINER_OF(node, struct command_stats, link));
}

/* Appends the configured percentiles, such as ":p50=12.000,p99.9=40.000". */
static void append_percentiles(struct buf *out, const struct config_list *percentiles,
                               const struct latency *latency)
{
    for (size_t i = 0; i < percentiles->count; i++) {
        double percent = 0;
        bool is_number = number_parse_double(bytes_of_string(percentiles->items[i]), &percent);
        ASSERT(is_number); /* config/ has checked the list */
        buf_printf(out, "%cp%s=%llu.000", i == 0 ? ':' : ',', percentiles->items[i],
                   (ull)latency_percentile(latency, percent));
    }
    buf_append_string(out, "\r\n");
}

static void append_latencystats_fields(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &server->stats.commands_used)
    {
        const struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        if (entry->latency == NULL)
            continue;
        buf_append_string(out, "latency_percentiles_usec_");
        refusal_append_command_name(entry->command, entry->container, out);
        append_percentiles(out, &server->config->latency_percentiles, entry->latency);
    }
}

static void append_errorstats_fields(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    for (size_t i = 0; i < server->stats.error_count; i++) {
        const struct error_stats *error = &server->stats.errors[i];
        buf_printf(out, "errorstat_%s:count=%llu\r\n", error->code, (ull)error->count);
    }
}

static void append_cluster_fields(struct buf *out, void *ctx)
{
    const struct server *server = ctx;
    buf_printf(out, "cluster_enabled:%d\r\n", server->config->cluster_enabled ? 1 : 0);
}

void info_server_register(struct info *info, struct server *server)
{
    info_add_function(info, "server", append_server_fields, server);
    info_add_function(info, "clients", info_clients_append_section, server);
    info_add_function(info, "memory", info_memory_append_section, server);
    info_add_function(info, "persistence", append_persistence_fields, server);
    info_add_function(info, "stats", append_stats_fields, server);
    info_add_function(info, "replication", replication_append_info, server);
    info_add_function(info, "cpu", append_cpu_fields, server);
    info_add_function(info, "commandstats", append_commandstats_fields, server);
    info_add_function(info, "latencystats", append_latencystats_fields, server);
    info_add_function(info, "errorstats", append_errorstats_fields, server);
    info_add_function(info, "cluster", append_cluster_fields, server);
}
