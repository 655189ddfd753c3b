#include "node/limits.h"

#include "base/os/memory.h"
#include "data/containers/pack.h"

enum {
    /* If maxmemory is 0, objects may use this percentage of the machine's memory. */
    MEMORY_SHARE_PERCENT = 60,
    /* maxmemory does not include the following memory, so it has at most one of these parts of
     * maxmemory: the log entries for slow followers, and the unflushed rows. */
    LOG_TAIL_SHARE = 16,
    BACKLOG_SHARE = 8,
    /* LevelDB may merge twelve flushes at once, which needs their size as free space. So the
     * unflushed rows also have at most this part of the disk. */
    BACKLOG_DISK_SHARE = 96,
    /* Writes wait when the unflushed bytes exceed the flush size by this factor. */
    BACKLOG_FLUSHES = 3,
    BACKLOG_MIN = 64 << 20,
    /* Unflushed large values of new keys may have this part of the data, or this size. */
    GROWTH_SHARE = 32,
    GROWTH_MIN = 12 << 20,
    FLUSH_BYTES_MIN = 1 << 20, /* lowest flush-bytes of one shard, if there are many shards */
    FLUSH_ROWS_MIN = 1 << 14,  /* lowest flush-rows of one shard, if there are many shards */
};

/* ---- memory and disk ---- */

uint32_t limits_count_replicas(const struct limits *limits)
{
    return limits->replicas->shard_count - limits->remote_count;
}

/* Returns the part of a configured flush limit that applies to one shard. The limit is meant for
 * all shards together. With one shard, the part is the whole limit. With many shards, the parts add
 * up to at most four times the limit. */
static uint64_t flush_limit_of_shard(const struct limits *limits, uint64_t all, uint64_t min)
{
    uint64_t share = all * 4 / (limits_count_replicas(limits) + 3);
    return share > min ? share : min;
}

static uint64_t object_memory_max(const struct config *config)
{
    if (config->maxmemory != 0)
        return config->maxmemory;
    return memory_usable_bytes() / 100 * MEMORY_SHARE_PERCENT;
}

/* Returns the size of the old log entries that all shards keep for slow followers. */
static uint64_t log_tail_of(const struct limits *limits)
{
    uint64_t part = limits->memory_max / LOG_TAIL_SHARE;
    return limits->config->log_tail < part ? limits->config->log_tail : part;
}

static uint64_t max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* The limit is divided among the shards, so that a full row buffer of one shard does not delay the
 * writes of the others. But writes must not wait before a flush is due, because only a flush ends
 * their wait. With many shards, a flush may have more rows than the shard's part of the limit. */
static uint64_t backlog_max_of(const struct limits *limits)
{
    uint64_t flushes = limits->flush_bytes * BACKLOG_FLUSHES / limits_count_replicas(limits);
    uint64_t part = limits->memory_max / BACKLOG_SHARE / limits_count_replicas(limits);
    uint64_t disk_part = limits->disk_size / BACKLOG_DISK_SHARE / limits_count_replicas(limits);
    part = limits->disk_size != 0 && disk_part < part ? disk_part : part;
    uint64_t flush = limits->shard_flush_bytes, least = max(part, 2 * flush);
    return max(max(flushes, flush + flush / 2), least < BACKLOG_MIN ? least : BACKLOG_MIN);
}

/* A flush into memory has no fixed cost, so it takes the rows while they are in the processor's
 * cache. Once the loop looks up many rows, flushes of its own are cheaper than a lock that it
 * shares with another thread. */
struct fsm_flush_policy limits_for_flush(const struct limits *limits, uint64_t data_size)
{
    if (limits->config->memory_only && data_size > limits->memory_max / 4)
        return (struct fsm_flush_policy){
            .bytes_max = 16 << 10, .inline_bytes_max = 8 << 20, .age_ms = 100};
    if (limits->config->memory_only)
        return (struct fsm_flush_policy){.bytes_max = 512 << 10, .rows_max = 2048, .age_ms = 100};
    return (struct fsm_flush_policy){
        .bytes_max = limits->shard_flush_bytes,
        .rows_max = limits->shard_flush_rows,
        .growth_max = flush_limit_of_shard(limits, max(data_size / GROWTH_SHARE, GROWTH_MIN),
                                           FLUSH_BYTES_MIN),
        .age_ms = (uint64_t)limits->config->flush_age_ms,
    };
}

/* ---- the limits of the components ---- */

/* Returns the rules for eviction. */
static struct cache_policy policy_of(const struct config *config)
{
    static const struct cache_policy policies[] = {
        [CONFIG_POLICY_NOEVICTION] = {0},
        [CONFIG_POLICY_ALLKEYS_LRU] = {CACHE_ORDER_RECENCY, .is_evicting = true},
        [CONFIG_POLICY_ALLKEYS_LFU] = {CACHE_ORDER_FREQUENCY, .is_evicting = true},
        [CONFIG_POLICY_ALLKEYS_LHD] = {CACHE_ORDER_DENSITY, .is_evicting = true},
        [CONFIG_POLICY_ALLKEYS_RANDOM] = {CACHE_ORDER_RANDOM, .is_evicting = true},
        [CONFIG_POLICY_VOLATILE_LRU] = {CACHE_ORDER_RECENCY, .is_evicting = true,
                                        .only_expiring = true},
        [CONFIG_POLICY_VOLATILE_LFU] = {CACHE_ORDER_FREQUENCY, .is_evicting = true,
                                        .only_expiring = true},
        [CONFIG_POLICY_VOLATILE_RANDOM] = {CACHE_ORDER_RANDOM, .is_evicting = true,
                                           .only_expiring = true},
        [CONFIG_POLICY_ALLKEYS_LRM] = {CACHE_ORDER_RECENCY, .is_evicting = true,
                                       .ignores_reads = true},
        [CONFIG_POLICY_VOLATILE_LRM] = {CACHE_ORDER_RECENCY, .is_evicting = true,
                                        .only_expiring = true, .ignores_reads = true},
        [CONFIG_POLICY_VOLATILE_TTL] = {CACHE_ORDER_EXPIRY, .is_evicting = true,
                                        .only_expiring = true},
    };
    struct cache_policy policy = policies[config->maxmemory_policy];
    policy.samples = (uint32_t)config->maxmemory_samples;
    policy.log_factor = (uint32_t)config->lfu_log_factor;
    policy.decay_minutes = (uint32_t)config->lfu_decay_time;
    return policy;
}

static void set_data_limits(const struct config *config, struct exec_limits *limits)
{
    ASSERT(config->maxmemory_samples > 0);
    limits->policy = policy_of(config);
    limits->data_max = config->maxdata;
    limits->has_rows_in_memory = config->memory_only;
    if (config->memory_only && limits->data_max == 0)
        limits->data_max = config->maxmemory;
    if (!limits->policy.is_evicting || limits->data_max != 0)
        return;
    /* Without maxdata, a policy that evicts keys gives maxmemory the meaning that it has in Redis.
     * If maxmemory is 0, nothing is evicted. */
    limits->data_max = config->maxmemory;
    limits->evicts_from_memory = config->maxmemory != 0;
}

/* Returns the maximum size of a text in a packed value: the configured size, or a smaller one. The
 * smaller size ensures that a value with the configured number of elements, each with two texts,
 * has at most half of PACK_SIZE_MAX bytes. */
static int64_t packed_text_max(int64_t configured, int64_t entries)
{
    ASSERT(configured >= 0);
    int64_t bound = PACK_SIZE_MAX / 4 / (entries > 0 ? entries : 1);
    return configured < bound ? configured : bound;
}

/* Returns the size limits up to which values use the compact encoding. They affect only the memory,
 * not the replies of commands. */
static struct type_env type_limits_of(const struct config *config)
{
    return (struct type_env){
        .hash_max_listpack_entries = config->hash_max_listpack_entries,
        .hash_max_listpack_value =
            packed_text_max(config->hash_max_listpack_value, config->hash_max_listpack_entries),
        .list_max_listpack_size = config->list_max_listpack_size,
        .set_max_intset_entries = config->set_max_intset_entries,
        .set_max_listpack_entries = config->set_max_listpack_entries,
        .set_max_listpack_value =
            packed_text_max(config->set_max_listpack_value, config->set_max_listpack_entries),
        .zset_max_listpack_entries = config->zset_max_listpack_entries,
        .zset_max_listpack_value =
            packed_text_max(config->zset_max_listpack_value, config->zset_max_listpack_entries),
        .stream_node_max_bytes = config->stream_node_max_bytes,
        .stream_node_max_entries = config->stream_node_max_entries,
    };
}

#define SETTING_VALUE(type, field) .field = (type)config->field,

static struct call_limits call_limits_of(const struct config *config)
{
    return (struct call_limits){.string_size_max = config->proto_max_bulk_len,
                                .dumps_for_valkey = config->rdb_format == CONFIG_RDB_VALKEY,
                                .service_token_ttl_ms = (uint64_t)config->aws_once_ttl_s * 1000,
                                DATA_SETTINGS(SETTING_VALUE)};
}

/* Writes the letters of the event classes that are published. Without K or E there is no channel
 * for any event. */
static void write_event_letters(const struct config *config, char *events)
{
    ASSERT(events[0] == 0);
    static const char classes[] = "g$lshzxetdmnoc";
    if (!config_has_event_class(config, 'K') && !config_has_event_class(config, 'E'))
        return;
    _Static_assert(sizeof(classes) <= sizeof(((struct exec_limits *)0)->events),
                   "exec_limits.events holds all letters");
    for (const char *class = classes; *class != 0; class ++) {
        if (config_has_event_class(config, *class))
            *events++ = *class;
    }
    *events = 0;
}

struct exec_limits limits_for_exec(const struct limits *limits, uint64_t long_work_min)
{
    int64_t busy_ms = limits->config->busy_reply_threshold_ms;
    struct exec_limits result = {
        .entry_size_max = limits->config->entry_max,
        .commands = call_limits_of(limits->config),
        .long_work_min = long_work_min,
        .databases = (int)limits->config->databases,
        .memory_max = limits->memory_max,
        .keeps_warm = limits->config->warm_keys && !limits->config->memory_only,
        .paged_size_min = limits->config->paged_value_min,
        .page_rows_max = (uint32_t)limits->config->page_max_elements,
        .busy_threshold_us =
            (uint64_t)(busy_ms < INT64_MAX / 1000 ? busy_ms : INT64_MAX / 1000) * 1000,
        .token_ttl_ms = (uint64_t)limits->config->once_ttl_s * 1000,
        .tokens_max = (uint64_t)limits->config->once_max,
        .is_cluster = limits->config->cluster_enabled,
        .reads_need_quorum = !limits->config->read_lease,
        .accepts_partial_transactions = limits->config->accept_partial_transactions,
        .replicas_read_newest = limits->config->replica_read == CONFIG_REPLICA_READ_LINEARIZABLE,
        .replicas_min = limits->config->min_replicas_max_lag_s == 0
                            ? 0
                            : (int)limits->config->min_replicas_to_write,
        .replica_lag_max_s = (uint64_t)limits->config->min_replicas_max_lag_s,
        .replica_age_max_us = (uint64_t)limits->config->replica_staleness_max_ms * 1000,
        .backlog_max = limits->backlog_max,
        .outcome_wait_us = (uint64_t)limits->config->forward_timeout_ms * 1000,
        .types = type_limits_of(limits->config),
    };
    set_data_limits(limits->config, &result);
    write_event_letters(limits->config, result.events);
    return result;
}

/* Translates the directive appendfsync, because the log does not use the configuration. */
static enum wal_sync sync_mode_of(const struct config *config)
{
    if (config->memory_only)
        return WAL_SYNC_NO;
    switch ((enum config_appendfsync)config->appendfsync) {
    case CONFIG_FSYNC_ALWAYS:
        return WAL_SYNC_ALWAYS;
    case CONFIG_FSYNC_EVERYSEC:
        return WAL_SYNC_EVERYSEC;
    case CONFIG_FSYNC_NO:
        return WAL_SYNC_NO;
    }
    UNREACHABLE();
}

/* Returns the limits for snapshots and for the log that is kept for lagging members. maxmemory does
 * not include this log, so it is limited to a quarter of maxmemory. */
static struct snapshots_limits snapshots_limits_of(const struct limits *limits)
{
    const struct config *config = limits->config;
    uint64_t part = config->log_tail == 0 ? 0 : limits->memory_max / 4;
    return (struct snapshots_limits){
        .behind_max = config->install_log_max,
        .lag_max = part < config->install_log_max ? part : config->install_log_max,
        .row_max = config->entry_max};
}

/* Returns the limits for disk space. Unless they are configured, they depend on the size of the
 * disk. */
static struct health_limits health_limits_of(const struct limits *limits)
{
    return (struct health_limits){
        .disk_reserve = config_disk_reserve(limits->config, limits->disk_size, limits->memory_max),
        .segment_size = config_segment_size(limits->config, limits->disk_size),
        .wait_max_us = (uint64_t)limits->config->forward_timeout_ms * 1000,
        .election_timeout_us = limits->election_timeout_us,
    };
}

void limits_init(struct limits *limits, const struct config *config,
                 const struct replicas *replicas, uint64_t disk_size)
{
    *limits = (struct limits){.config = config, .replicas = replicas, .disk_size = disk_size};
    limits_update(limits);
}

/* Each value may depend on those before it. */
void limits_update(struct limits *limits)
{
    const struct config *config = limits->config;
    limits->memory_max = object_memory_max(config);
    limits->flush_bytes = config_flush_bytes(config, limits->disk_size, limits->memory_max);
    limits->shard_flush_bytes = flush_limit_of_shard(limits, limits->flush_bytes, FLUSH_BYTES_MIN);
    limits->shard_flush_rows =
        flush_limit_of_shard(limits, (uint64_t)config->flush_rows, FLUSH_ROWS_MIN);
    limits->backlog_max = backlog_max_of(limits);
    limits->backlog_excess_max = exec_least_request_budget(limits->memory_max) / 2;
    limits->log_tail = log_tail_of(limits);

    limits->sync = sync_mode_of(config);
    limits->election_timeout_us = (uint64_t)config->election_timeout_ms * 1000;
    limits->snapshots = snapshots_limits_of(limits);
    limits->health = health_limits_of(limits);
}

/* ---- metrics ---- */

#define AT(member) METRIC_AT(struct limits, member)
static const struct metric memory_rows[] = {
    {"hot_memory_budget", METRIC_GAUGE, UNIT_BYTES, AT(memory_max),
     "Memory that keys and values may use before they are paged out."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct limits, member)
static const struct metric disk_rows[] = {
    {"disk_reserve", METRIC_GAUGE, UNIT_BYTES, AT(health.disk_reserve),
     "Writes are refused when less disk space is free."},
    {"disk_size", METRIC_GAUGE, UNIT_BYTES, AT(disk_size),
     "Size of the disk of the data directory at the start; 0 if unknown."},
    {0},
};
#undef AT

void limits_add_metrics(struct limits *limits, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_MEMORY, .rows = memory_rows},
        {.section = SECTION_PERSISTENCE, .rows = disk_rows},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), limits);
}
