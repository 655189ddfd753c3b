/* The metrics of the server: its clients, and what they have done. */
#include "server/metrics.h"

#include <stdlib.h>

#include "base/metrics/metrics.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "exec/state/block.h"
#include "server/request/requests.h"
#include "server/resp/connection.h"
#include "server/stats/stats_metrics.h"

/* ---- clients ---- */

struct client_sums {
    uint64_t connected, blocked, blocked_requests, tracking;
    int64_t clients_max;
    uint64_t input_max, output_max;
    uint64_t watching, subscribed;
    uint64_t with_timeout;
    uint64_t key_count, key_on_none_count; /* distinct elements of the two arrays below */
    struct buf keys;         /* hashes (uint64_t) of the keys for which clients wait */
    struct buf keys_on_none; /* hashes of those keys whose deletion also wakes a client */
};

static void add_awaited_keys(struct client_sums *sums, const struct request *request)
{
    int count = command_find_keys(request->command, request->argv, request->argc, NULL, 0);
    if (count <= 0)
        return;
    struct command_key *keys = mem_alloc((size_t)count * sizeof(*keys));
    (void)command_find_keys(request->command, request->argv, request->argc, keys, count);
    for (int i = 0; i < count; i++) {
        /* The client does not wait for a key that the command only writes, such as the destination
         * of BLMOVE. */
        if ((keys[i].flags & KEY_ACCESS) == 0)
            continue;
        uint64_t hash = hash_bytes(request->argv[keys[i].position], (uint64_t)request->database);
        buf_append(&sums->keys, bytes_of(&hash, sizeof(hash)));
        if (command_has_trait(request->command, TRAIT_WOKEN_BY_DELETION))
            buf_append(&sums->keys_on_none, bytes_of(&hash, sizeof(hash)));
    }
    mem_free(keys);
}

static int compare_hashes(const void *a, const void *b)
{
    uint64_t first, second;
    memcpy(&first, a, sizeof(first));
    memcpy(&second, b, sizeof(second));
    return (first > second) - (first < second);
}

/* Returns the number of distinct hashes. Sorts the hashes to count them. */
static uint64_t count_distinct_hashes(struct buf *hashes)
{
    size_t size = sizeof(uint64_t), count = hashes->size / size;
    uint64_t different = 0;
    if (count > 0)
        qsort(hashes->data, count, size, compare_hashes);
    for (size_t i = 0; i < count; i++)
        different +=
            i == 0 || memcmp(hashes->data + (i - 1) * size, hashes->data + i * size, size) != 0;
    return different;
}

/* Returns whether a blocking command that waits at another node has a timeout. The timeout follows
 * the option BLOCK, precedes the number of keys, or is the last argument. */
static bool has_timeout_argument(const struct request *request)
{
    const struct key_spec *keys = &request->command->key_specs[0];
    int at = keys->find == KEY_FIND_KEYNUM ? 1 : request->argc - 1;
    for (int i = 1; keys->begin == KEY_BEGIN_KEYWORD && i + 1 < request->argc; i++) {
        if (bytes_is_word(request->argv[i], "block")) {
            at = i + 1;
            break;
        }
    }
    double timeout;
    return number_parse_double(request->argv[at], &timeout) && timeout > 0;
}

static void add_client_to_sums(struct client_sums *sums, const struct session *session)
{
    uint64_t unsent = session_unsent_size(session);
    uint64_t input = session_describe_connection(session).input_used;
    if (input > sums->input_max)
        sums->input_max = input;
    if (unsent > sums->output_max)
        sums->output_max = unsent;
    sums->watching +=
        !list_is_empty(&session->watches.watches) || pipeline_watches_at_leader(session);
    sums->subscribed += session_is_subscribed(session);
    if (!session_is_blocked(session))
        return;
    const struct request *request = session->request;
    bool is_forwarded = pipeline_awaits_leader(session);
    bool is_in_exec = session->request_state == REQUEST_WAITING && block_is_waiting(request);
    sums->blocked++;
    if (is_forwarded)
        sums->with_timeout += has_timeout_argument(request);
    else if (session->request_state == REQUEST_WAITING)
        sums->with_timeout +=
            is_in_exec ? block_has_deadline(request) : session_has_deadline(session);
    if (is_forwarded || is_in_exec)
        add_awaited_keys(sums, request);
}

#define AT(member) METRIC_AT(struct client_sums, member)
static const struct metric client_rows[] = {
    {"connected_clients", METRIC_GAUGE, UNIT_COUNT, AT(connected), "Connections of clients."},
    {"maxclients", METRIC_GAUGE, UNIT_COUNT, AT(clients_max), "The directive maxclients."},
    {"client_recent_max_input_buffer", METRIC_GAUGE, UNIT_BYTES, AT(input_max),
     "Largest input buffer of a client."},
    {"client_recent_max_output_buffer", METRIC_GAUGE, UNIT_BYTES, AT(output_max),
     "Largest unsent output of a client."},
    {"blocked_clients", METRIC_GAUGE, UNIT_COUNT, AT(blocked),
     "Clients that wait in a blocking command, in WAIT, or for CLIENT PAUSE."},
    {"blocked_requests", METRIC_GAUGE, UNIT_COUNT, AT(blocked_requests),
     "Blocked requests that this node executes, also for clients of other nodes."},
    {"tracking_clients", METRIC_GAUGE, UNIT_COUNT, AT(tracking), "Clients with CLIENT TRACKING."},
    {"pubsub_clients", METRIC_GAUGE, UNIT_COUNT, AT(subscribed), "Clients with subscriptions."},
    {"watching_clients", METRIC_GAUGE, UNIT_COUNT, AT(watching), "Clients with watched keys."},
    {"clients_in_timeout_table", METRIC_GAUGE, UNIT_COUNT, AT(with_timeout),
     "Blocked clients whose command has a timeout."},
    {"total_blocking_keys", METRIC_GAUGE, UNIT_KEYS, AT(key_count),
     "Keys for which blocked clients wait."},
    {"total_blocking_keys_on_nokey", METRIC_GAUGE, UNIT_KEYS, AT(key_on_none_count),
     "Keys whose deletion wakes a blocked client."},
    {0},
};
#undef AT

/* Visits all clients, and sorts the keys for which they wait: O(n log n). Counters would be faster
 * here, but would cost time in every request. */
static void collect_clients(void *context, struct metric_output *out)
{
    const struct connections *connections = context;
    struct sessions *sessions = connections->sessions;
    struct client_sums sums = {.connected = sessions->count,
                               .tracking = connections->requests->tracking->clients,
                               .clients_max = sessions->config->maxclients};
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &sessions->all)
        add_client_to_sums(&sums, CONTAINER_OF(node, struct session, all_link));
    sums.blocked_requests =
        block_count_waiting(sessions->exec) + waits_count_blocked(&sessions->waits);
    sums.key_count = count_distinct_hashes(&sums.keys);
    sums.key_on_none_count = count_distinct_hashes(&sums.keys_on_none);
    metrics_put(out, &sums);
    buf_free(&sums.keys);
    buf_free(&sums.keys_on_none);
}

uint64_t server_metrics_clients_memory(const struct connections *connections)
{
    uint64_t memory = 0;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &connections->sessions->all)
        memory += session_memory(CONTAINER_OF(node, struct session, all_link));
    return memory;
}

struct clients_memory {
    uint64_t size;
};

#define AT(member) METRIC_AT(struct clients_memory, member)
static const struct metric clients_memory_rows[] = {
    {"mem_clients_normal", METRIC_GAUGE, UNIT_BYTES, AT(size),
     "Memory of all clients, with their buffers."},
    {0},
};
#undef AT

static void collect_clients_memory(void *context, struct metric_output *out)
{
    metrics_put(out, &(struct clients_memory){server_metrics_clients_memory(context)});
}

/* ---- counters ---- */

static void collect_stats(void *context, struct metric_output *out)
{
    struct connections *connections = context;
    connections_collect_io_counters(connections);
    metrics_put(out, connections->sessions->stats);
}

static void reset_stats(void *context)
{
    struct connections *connections = context;
    connections_collect_io_counters(connections); /* earlier reads and writes do not count */
    stats_reset(connections->sessions->stats);
}

static void collect_rates(void *stats, struct metric_output *out)
{
    struct stats_rates rates = stats_rates(stats);
    metrics_put(out, &rates);
}

#define AT(member) METRIC_AT(struct pubsub, member)
static const struct metric pubsub_rows[] = {
    {"pubsub_channels", METRIC_GAUGE, UNIT_COUNT, AT(topics.counts[TOPIC_CHANNEL]),
     "Channels with subscribers."},
    {"pubsub_patterns", METRIC_GAUGE, UNIT_COUNT, AT(topics.counts[TOPIC_PATTERN]),
     "Patterns with subscribers."},
    {"pubsubshard_channels", METRIC_GAUGE, UNIT_COUNT, AT(topics.counts[TOPIC_SHARD_CHANNEL]),
     "Shard channels with subscribers."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct users, member)
static const struct metric denial_rows[] = {
    {"acl_access_denied_cmd", METRIC_COUNTER, UNIT_COUNT, AT(denied_commands),
     "Commands refused because the user may not run them."},
    {"acl_access_denied_key", METRIC_COUNTER, UNIT_COUNT, AT(denied_keys),
     "Commands refused because the user may not use a key."},
    {"acl_access_denied_channel", METRIC_COUNTER, UNIT_COUNT, AT(denied_channels),
     "Commands refused because the user may not use a channel."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct tracking, member)
static const struct metric tracking_rows[] = {
    {"tracking_total_keys", METRIC_GAUGE, UNIT_KEYS, AT(keys.count),
     "Keys that CLIENT TRACKING watches."},
    {"tracking_total_items", METRIC_GAUGE, UNIT_COUNT, AT(items),
     "Pairs of a tracked key and a client that has read it."},
    {"tracking_total_prefixes", METRIC_GAUGE, UNIT_COUNT, AT(prefix_count),
     "Prefixes of clients with CLIENT TRACKING BCAST."},
    {0},
};
#undef AT

/* ---- commands and errors ---- */

struct command_values {
    struct command_stats stats;
    double usec_per_call;
};

#define AT(member) METRIC_AT(struct command_values, member)
static const struct metric command_rows[] = {
    {"calls", METRIC_COUNTER, UNIT_COUNT, AT(stats.calls), "Executions of the command."},
    {"usec", METRIC_COUNTER, UNIT_MICROSECONDS, AT(stats.usec), "Duration of all executions."},
    {"usec_per_call", METRIC_GAUGE, UNIT_MICROSECONDS, AT(usec_per_call),
     "Average duration of an execution."},
    {"rejected_calls", METRIC_COUNTER, UNIT_COUNT, AT(stats.rejected),
     "Requests refused before the execution."},
    {"failed_calls", METRIC_COUNTER, UNIT_COUNT, AT(stats.failed),
     "Executions that replied with an error."},
    {0},
};
#undef AT

/* Returns the name of the command, such as "config|get". `name` has the memory. */
static const char *name_command(const struct command_stats *entry, struct buf *name)
{
    buf_clear(name);
    command_append_name(entry->command, entry->container, name);
    buf_append_u8(name, 0);
    return (const char *)name->data;
}

static void collect_commands(void *context, struct metric_output *out)
{
    const struct stats *stats = context;
    struct buf name = {0};
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &stats->commands_used) {
        const struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        struct command_values values = {
            *entry, entry->calls == 0 ? 0 : (double)entry->usec / (double)entry->calls};
        if (entry->calls > 0 || entry->rejected > 0)
            metrics_put_object(out, name_command(entry, &name), NULL, &values);
    }
    buf_free(&name);
}

struct percentile {
    double us;
};

static const struct metric percentile_rows[] = {
    {"latency", METRIC_GAUGE, UNIT_MICROSECONDS, METRIC_ROUNDED_AT(struct percentile, us, 3),
     "Duration that this percentage of the executions has not exceeded."},
    {0},
};

static void collect_percentiles(void *context, struct metric_output *out)
{
    const struct connections *connections = context;
    struct sessions *sessions = connections->sessions;
    const struct config_list *percentiles = &sessions->config->latency_percentiles;
    struct buf name = {0};
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &sessions->stats->commands_used) {
        const struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        for (size_t i = 0; entry->latency != NULL && i < percentiles->count; i++) {
            double percent = 0;
            bool is_number = number_parse_double(bytes_of_string(percentiles->items[i]), &percent);
            ASSERT(is_number); /* base/config/ has checked the list */
            struct percentile value = {(double)latency_percentile(entry->latency, percent)};
            metrics_put_object(out, name_command(entry, &name), percentiles->items[i], &value);
        }
    }
    buf_free(&name);
}

struct command_durations {
    struct histogram all;
};

static const struct metric duration_rows[] = {
    {"duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS, METRIC_AT(struct command_durations, all),
     "Duration of the executions of the command, without the wait for their commit."},
    {0},
};

static void collect_durations(void *context, struct metric_output *out)
{
    const struct stats *stats = context;
    struct buf name = {0};
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &stats->commands_used) {
        const struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        if (entry->latency != NULL)
            metrics_put_object(out, name_command(entry, &name), NULL,
                               &(struct command_durations){latency_to_histogram(entry->latency)});
    }
    buf_free(&name);
}

static const struct metric turn_rows[] = {
    {"eventloop_turn_duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS,
     METRIC_AT(struct stats, turn_durations), "Duration of the turns, without sleep."},
    {0},
};

static void collect_errors(void *context, struct metric_output *out)
{
    const struct stats *stats = context;
    for (size_t i = 0; i < stats->error_count; i++)
        metrics_put_object(out, stats->errors[i].code, NULL, &stats->errors[i]);
}

/* ---- the tables ---- */

static const struct metric_table server_tables[] = {
    {.section = SECTION_CLIENTS, .rows = client_rows, .collect = collect_clients},
    {.section = SECTION_MEMORY, .rows = clients_memory_rows, .collect = collect_clients_memory},
    {.section = SECTION_STATS,
     .rows = stats_metric_rows,
     .collect = collect_stats,
     .reset = reset_stats},
    {.section = SECTION_LATENCYSTATS,
     .rows = percentile_rows,
     .collect = collect_percentiles,
     .object = "command",
     .labels = {{.name = "command", .prefix = "latency_percentiles_usec_"},
                {.name = "percentile", .prefix = "p", .names_field = true}}},
};

static const struct metric_table stats_tables[] = {
    {.section = SECTION_STATS, .rows = stats_rate_metric_rows, .collect = collect_rates},
    {.section = SECTION_COMMANDSTATS,
     .rows = command_rows,
     .collect = collect_commands,
     .object = "command",
     .labels = {{.name = "command", .prefix = "cmdstat_"}}},
    {.section = SECTION_ERRORSTATS,
     .rows = stats_error_metric_rows,
     .collect = collect_errors,
     .object = "error",
     .labels = {{.name = "code", .prefix = "errorstat_"}}},
    {.section = SECTION_SCRAPED,
     .rows = duration_rows,
     .collect = collect_durations,
     .object = "command",
     .labels = {{.name = "command"}}},
    {.section = SECTION_SCRAPED, .rows = turn_rows},
};

/* As in Redis, the section is empty unless HOTKEYS has results. */
static const struct metric hotkeys_rows[] = {
    {"hotkeys-tracking-active", METRIC_GAUGE, UNIT_FLAG, METRIC_AT(struct hot_keys, is_capturing),
     "Whether HOTKEYS records commands."},
    {"hotkeys-cmd-cpu-time", METRIC_FIXED, UNIT_NONE, METRIC_IS("0"),
     "The time that HOTKEYS needs is not measured separately."},
    {0},
};

static void collect_hotkeys(void *context, struct metric_output *out)
{
    const struct hot_keys *hot_keys = context;
    if (hot_keys->capture != NULL)
        metrics_put(out, hot_keys);
}

static const struct metric_table hotkeys_table = {
    .section = SECTION_HOTKEYS, .rows = hotkeys_rows, .collect = collect_hotkeys};

struct trust_values {
    const char *state;
};

static const struct metric trust_rows[] = {
    {"users_state", METRIC_TEXT, UNIT_NONE, METRIC_AT(struct trust_values, state),
     "Whether the ACL users are up to date: current, waiting (logins wait) or stale (they fail)."},
    {0},
};

static void collect_trust(void *context, struct metric_output *out)
{
    const struct stale_users *stale = context;
    struct trust_values values = {!stale->are_stale  ? "current"
                                  : stale->is_logged ? "stale"
                                                     : "waiting"};
    metrics_put(out, &values);
}

static const struct metric_table trust_table = {
    .section = SECTION_RAFT, .rows = trust_rows, .collect = collect_trust};

static const struct metric refusal_rows[] = {
    {"rival_node", METRIC_GAUGE, UNIT_NONE, METRIC_AT(struct requests, rival_node),
     "A node of a second cluster with the same data, for which clients are refused; 0: none."},
    {"partial_transactions", METRIC_GAUGE, UNIT_NONE,
     METRIC_AT(struct requests, has_partial_transactions),
     "Whether clients are refused because a shard has lost its part of a transaction."},
    {0},
};

static const struct metric_table refusal_table = {.section = SECTION_RAFT, .rows = refusal_rows};
static const struct metric_table pubsub_table = {.section = SECTION_STATS, .rows = pubsub_rows};
static const struct metric_table denial_table = {.section = SECTION_STATS, .rows = denial_rows};
static const struct metric_table tracking_table = {.section = SECTION_STATS, .rows = tracking_rows};

void server_metrics_add(struct metrics *metrics, struct connections *connections)
{
    struct sessions *sessions = connections->sessions;
    metrics_add_all(metrics, server_tables, COUNT_OF(server_tables), connections);
    metrics_add_all(metrics, stats_tables, COUNT_OF(stats_tables), sessions->stats);
    metrics_add(metrics, &pubsub_table, connections->requests->pubsub);
    metrics_add(metrics, &hotkeys_table, &connections->requests->hot_keys);
    metrics_add(metrics, &trust_table, &connections->requests->logins->stale_users);
    metrics_add(metrics, &refusal_table, connections->requests);
    metrics_add(metrics, &denial_table, &sessions->users);
    metrics_add(metrics, &tracking_table, connections->requests->tracking);
}
