/* The section "persistence" of INFO, without the fields rdb_* (ops/export/saves.c). Monitoring
 * tools use the fields aof_* of Redis, which describe the write-ahead log here. */
#include "ops/admin/storage_metrics.h"

#include "exec/catalog/upstream_entries.h"
#include "fsm/store/store_metrics.h"

/* ---- the log ---- */

struct log_values {
    const char *sync_mode, *weakest_sync_mode, *write_status;
    bool is_loading, is_memory_only, is_durable, is_full, is_busy, refuses_writes;
    uint64_t size, base_size, collected, disk_free;
};

#define AT(member) METRIC_AT(struct log_values, member)
static const struct metric log_rows[] = {
    {"loading", METRIC_GAUGE, UNIT_FLAG, AT(is_loading),
     "Whether an import from Redis is incomplete."},
    {"memory_only", METRIC_GAUGE, UNIT_FLAG, AT(is_memory_only), "The directive memory-only."},
    {"aof_enabled", METRIC_GAUGE, UNIT_FLAG, AT(is_durable),
     "Whether the write-ahead log is on disk."},
    {"appendfsync", METRIC_TEXT, UNIT_NONE, AT(sync_mode), "When this node syncs its log."},
    {"weakest_appendfsync", METRIC_TEXT, UNIT_NONE, AT(weakest_sync_mode),
     "The weakest appendfsync of all voters."},
    {"aof_last_write_status", METRIC_TEXT, UNIT_NONE, AT(write_status),
     "Whether the disk has space for writes: ok or err."},
    {"aof_current_size", METRIC_GAUGE, UNIT_BYTES, AT(size),
     "The same as wal_size, under the name of Redis."},
    {"aof_base_size", METRIC_GAUGE, UNIT_BYTES, AT(base_size),
     "The size to which BGREWRITEAOF would shorten the log."},
    {"aof_buffer_length", METRIC_GAUGE, UNIT_BYTES, AT(collected),
     "Entries that wait to be written to the log."},
    {"aof_pending_bio_fsync", METRIC_GAUGE, UNIT_FLAG, AT(is_busy),
     "Whether the log is being written or synced."},
    {"wal_size", METRIC_GAUGE, UNIT_BYTES, AT(size), "Size of the files of the write-ahead log."},
    {"wal_is_full", METRIC_GAUGE, UNIT_FLAG, AT(is_full),
     "Whether the log has no space for a new segment."},
    {"disk_free", METRIC_GAUGE, UNIT_BYTES, AT(disk_free),
     "Free space on the disk of the data directory."},
    {"writes_refused", METRIC_GAUGE, UNIT_FLAG, AT(refuses_writes),
     "Whether writes are refused because this node lacks disk space."},
    {0},
};
#undef AT

static const char *sync_mode_name(enum wal_sync sync)
{
    switch (sync) {
    case WAL_SYNC_ALWAYS:
        return "always";
    case WAL_SYNC_EVERYSEC:
        return "everysec";
    case WAL_SYNC_NO:
        return "no";
    }
    UNREACHABLE();
}

/* Returns the sums of the row buffers of all shards, without oldest_ms. */
static struct shard_buffer sum_buffers(const struct cluster_state *cluster)
{
    struct shard_buffer sum = {0};
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        struct shard_buffer buffer = shard_buffer(cluster_shard(cluster, id));
        sum.bytes += buffer.bytes;
        sum.rows += buffer.rows;
        sum.key_rows += buffer.key_rows;
        sum.memory += buffer.memory;
    }
    return sum;
}

static void collect_log(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    bool is_memory_only = cluster->config->memory_only;
    bool refuses_writes = health_refusal_text(cluster->health) != NULL;
    uint64_t size = wal_size_bytes(cluster->wal), unflushed = sum_buffers(cluster).bytes;
    struct log_values values = {
        .sync_mode = sync_mode_name(wal_sync_mode(cluster->wal)),
        .weakest_sync_mode = sync_mode_name(membership_weakest_sync(cluster->membership)),
        .write_status = refuses_writes ? "err" : "ok",
        .is_loading = following_is_loading(cluster->exec),
        .is_memory_only = is_memory_only,
        .is_durable = !is_memory_only,
        .is_full = wal_is_full(cluster->wal),
        .is_busy = wal_is_busy(cluster->wal),
        .refuses_writes = refuses_writes,
        .size = is_memory_only ? 0 : size,
        .base_size = size > unflushed ? size - unflushed : 0,
        .collected = wal_collected_bytes(cluster->wal),
        .disk_free = health_disk_free(cluster->health),
    };
    metrics_put(out, &values);
}

/* ---- row buffers and LevelDB ---- */

#define AT(member) METRIC_AT(struct shard_buffer, member)
static const struct metric buffer_rows[] = {
    {"unflushed_changes", METRIC_GAUGE, UNIT_COUNT, AT(key_rows),
     "Changes of keys that are in the log, but not in LevelDB yet."},
    {"unflushed_bytes", METRIC_GAUGE, UNIT_BYTES, AT(bytes),
     "Size of the rows that are not in LevelDB yet."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct shard_buffer, member)
static const struct metric buffer_memory_rows[] = {
    {"row_buffer_memory", METRIC_GAUGE, UNIT_BYTES, AT(memory),
     "Memory of the rows that are not in LevelDB yet; not part of maxmemory."},
    {0},
};
#undef AT

static void collect_buffers(void *cluster, struct metric_output *out)
{
    struct shard_buffer sum = sum_buffers(cluster);
    if (sum.key_rows == 0 && sum.rows > 0)
        sum.key_rows = 1; /* FLUSHALL and ACL SETUSER, for instance, write no K row */
    metrics_put(out, &sum);
}

static void collect_stores(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    struct store_counters sum = {0};
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        struct store_counters counters = shard_store_counters(cluster_shard(cluster, id));
        metric_add_values(store_metric_rows, &sum, &counters);
    }
    metrics_put(out, &sum);
}

/* ---- sweeps ---- */

struct sweep_values {
    uint64_t pending;
};

static const struct metric sweep_rows[] = {
    {"sweeps_pending", METRIC_GAUGE, UNIT_COUNT, METRIC_AT(struct sweep_values, pending),
     "Shards in which rows of deleted values or databases may still wait for their removal."},
    {0},
};

static void collect_sweeps(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    struct sweep_values values = {0};
    REPLICAS_FOR_EACH(cluster->replicas, id)
        values.pending += shard_sweep_is_pending(cluster_shard(cluster, id));
    metrics_put(out, &values);
}

/* ---- requested flushes ---- */

struct rewrite_values {
    bool is_active;
};

static const struct metric rewrite_rows[] = {
    {"aof_rewrite_in_progress", METRIC_GAUGE, UNIT_FLAG,
     METRIC_AT(struct rewrite_values, is_active),
     "Whether BGREWRITEAOF or RAFT SNAPSHOT is in progress."},
    {0},
};

static void collect_rewrites(void *flusher, struct metric_output *out)
{
    metrics_put(out, &(struct rewrite_values){.is_active = flusher_is_active(flusher)});
}

void storage_add_metrics(struct cluster_state *cluster, struct flusher *flusher,
                         struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_PERSISTENCE, .rows = log_rows, .collect = collect_log},
        {.section = SECTION_PERSISTENCE, .rows = buffer_rows, .collect = collect_buffers},
        {.section = SECTION_MEMORY, .rows = buffer_memory_rows, .collect = collect_buffers},
        {.section = SECTION_PERSISTENCE, .rows = store_metric_rows, .collect = collect_stores},
        {.section = SECTION_PERSISTENCE, .rows = sweep_rows, .collect = collect_sweeps},
    };
    static const struct metric_table rewrites = {
        .section = SECTION_PERSISTENCE, .rows = rewrite_rows, .collect = collect_rewrites};
    metrics_add_all(metrics, tables, COUNT_OF(tables), cluster);
    metrics_add(metrics, &rewrites, flusher);
}
