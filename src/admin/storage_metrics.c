/* The sections "memory", "persistence", "stats" and "keyspace" of INFO. */
#include "node/internal.h"

typedef unsigned long long ull;

/* The section "keyspace". The format is that of Redis, with the number of keys in memory added.
 * Databases without keys are omitted. */
static void append_keyspace_section(struct buf *out, void *context)
{
    const struct node *node = context;
    ASSERT(node->exec != NULL);
    for (int i = 0; i < HOT_DATABASES; i++) {
        struct exec_database_counts counts = exec_database_counts(node->exec, i);
        if (counts.keys > 0)
            buf_printf(out, "db%d:keys=%lld,expires=%lld,avg_ttl=%lld,in_memory=%lld\r\n", i,
                       (long long)counts.keys, (long long)counts.expiring, (long long)counts.ttl_ms,
                       (long long)counts.in_memory);
    }
}

/* The bytes that this node has exchanged with other nodes, and the snapshots that it has sent. */
static void append_replication_traffic(struct buf *out, const struct node *node)
{
    ASSERT(node->transfer != NULL);
    uint64_t received = 0, sent = 0;
    struct peers_status status;
    for (size_t i = 0; node->peers != NULL && i < peers_count(node->peers); i++) {
        if (!peers_status(node->peers, peers_node_at(node->peers, i), &status))
            continue;
        received += status.received_bytes;
        sent += status.sent_bytes;
    }
    buf_printf(out,
               "total_net_repl_input_bytes:%llu\r\ntotal_net_repl_output_bytes:%llu\r\n"
               "sync_full:%llu\r\n",
               (ull)received, (ull)sent, (ull)transfer_counts(node->transfer).sent);
}

/* The section "stats": the fields of Redis that apply to this server, and fields of its own. */
static void append_stats_section(struct buf *out, void *context)
{
    const struct node *node = context;
    ASSERT(node->exec != NULL);
    struct exec_counters counters = exec_counters(node->exec);
    buf_printf(
        out,
        "expired_subkeys:%llu\r\n"
        "expired_keys:%llu\r\nexpired_stale_perc:0.00\r\nexpired_time_cap_reached_count:%llu\r\n"
        "expire_cycle_cpu_milliseconds:%llu\r\nevicted_keys:%llu\r\nkeyspace_hits:%llu\r\n"
        "keyspace_misses:%llu\r\n"
        "keys_changed:%llu\r\ncold_loads:%llu\r\ncold_load_errors:%llu\r\n"
        "suspended_runs:%llu\r\npaged_out_objects:%llu\r\n",
        (ull)counters.expired_subkeys, (ull)counters.expired_keys, (ull)counters.expiry_cuts,
        (ull)(counters.expiry_us / 1000), (ull)counters.evicted_keys, (ull)counters.keyspace_hits,
        (ull)counters.keyspace_misses, (ull)counters.changes, (ull)counters.loads,
        (ull)counters.load_errors, (ull)counters.suspensions, (ull)counters.paged_out);
    append_replication_traffic(out, node);
}

/* The section "memory". Row buffers have a field of their own, because maxmemory does not include
 * them. */
static void append_memory_section(struct buf *out, void *context)
{
    const struct node *node = context;
    ASSERT(node->exec != NULL);
    struct exec_counters counters = exec_counters(node->exec);
    uint64_t buffers = 0;
    for (uint32_t id = 0; id < node->shard_count; id++)
        buffers += shard_buffer(node->shards[id]).memory;
    struct hot_filters filters = exec_key_filter_state(node->exec);
    buf_printf(
        out,
        "hot_memory:%llu\r\nhot_memory_budget:%llu\r\ndata_size:%llu\r\nmaxdata:%"
        "llu\r\nfilter_memory:%llu\r\n"
        "filter_keys:%llu\r\nfilters_incomplete:%d\r\nvalue_positions_memory:%llu\r\n"
        "row_buffer_memory:%llu\r\n"
        "lazyfree_pending_objects:%llu\r\nlazyfreed_objects:%llu\r\nactive_defrag_running:%d\r\n",
        (ull)exec_hot_memory(node->exec), (ull)node_object_memory_max(node),
        (ull)exec_data_size(node->exec), (ull)node->config->maxdata, (ull)filters.memory,
        (ull)filters.keys, filters.incomplete, (ull)node_positions_memory(node), (ull)buffers,
        (ull)counters.freeing, (ull)counters.freed, exec_is_defragmenting(node->exec));
}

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

/* Fields of the write-ahead log. The aof_ fields have the same meaning as in Redis, because
 * monitoring tools use them. */
static void append_wal_fields(struct buf *out, const struct node *node)
{
    ASSERT(node->wal != NULL);
    struct wal_counters wal = wal_counters(node->wal);
    uint64_t size = node->config->memory_only ? 0 : wal_size_bytes(node->wal);
    buf_printf(
        out,
        "appendfsync:%s\r\nweakest_appendfsync:%s\r\naof_last_write_status:%s\r\n"
        "aof_current_size:%llu\r\nwal_size:%llu\r\nwal_batches:%llu\r\n"
        "wal_entries:%llu\r\nwal_bytes_written:%llu\r\nwal_syncs:%llu\r\nwal_sync_us:%llu\r\n"
        "wal_sync_us_max:%llu\r\nwal_segments_made:%llu\r\nwal_segments_reused:%llu\r\n"
        "wal_segments_removed:%llu\r\nwal_is_full:%d\r\n",
        sync_mode_name(wal_sync_mode(node->wal)),
        sync_mode_name(membership_weakest_sync(node->membership)),
        health_refusal_text(node->health) != NULL ? "err" : "ok", (ull)size, (ull)size,
        (ull)wal.batches, (ull)wal.entries, (ull)wal.bytes, (ull)wal.syncs, (ull)wal.sync_us,
        (ull)wal.sync_us_max, (ull)wal.segments_made, (ull)wal.segments_reused,
        (ull)wal.segments_removed, wal_is_full(node->wal) ? 1 : 0);
}

/* Adds the counters of one shard, because INFO shows the sum over all shards. */
static void add_store_counters(struct store_counters *sum, struct store_counters more)
{
    sum->flushes += more.flushes;
    sum->flush_errors += more.flush_errors;
    sum->flushed_rows += more.flushed_rows;
    sum->flushed_bytes += more.flushed_bytes;
    sum->reads += more.reads;
    sum->read_errors += more.read_errors;
    sum->reopens += more.reopens;
    sum->swept_rows += more.swept_rows;
}

/* The fields with which Redis describes its last save. Here they describe the flushes: how many
 * changes of keys are not in LevelDB yet, and the time up to which all changes are in LevelDB. */
static void append_last_save_fields(struct buf *out, const struct node *node)
{
    ASSERT(node->shard_count > 0);
    uint64_t changes = 0;
    bool has_rows = false;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct shard_buffer buffer = shard_buffer(node->shards[id]);
        changes += buffer.key_rows;
        has_rows |= buffer.rows > 0;
    }
    if (changes == 0 && has_rows)
        changes = 1; /* FLUSHALL and ACL SETUSER, for instance, write no K row */
    buf_printf(out,
               "rdb_changes_since_last_save:%llu\r\nrdb_last_save_time:%llu\r\n"
               "rdb_bgsave_in_progress:%d\r\nrdb_last_bgsave_status:%s\r\n"
               "aof_rewrite_in_progress:%d\r\n",
               (ull)changes, (ull)node_saved_until_s(node), node_is_saving(node),
               node_saving_error(node) == NULL ? "ok" : "err", node_is_saving(node));
}

/* Fields of the append-only file of Redis, for which the log is the equivalent. The base size is
 * the size to which BGREWRITEAOF would shorten the log. */
static void append_aof_fields(struct buf *out, const struct node *node, uint64_t unflushed)
{
    ASSERT(node->wal != NULL);
    uint64_t size = wal_size_bytes(node->wal);
    buf_printf(out,
               "aof_base_size:%llu\r\naof_pending_rewrite:0\r\naof_buffer_length:%llu\r\n"
               "aof_pending_bio_fsync:%d\r\naof_delayed_fsync:0\r\n",
               (ull)(size > unflushed ? size - unflushed : 0), (ull)wal_collected_bytes(node->wal),
               wal_is_busy(node->wal));
}

/* The section "persistence". The counters are sums over all shards. The section "raft" has the
 * fields of each shard. */
static void append_persistence_section(struct buf *out, void *context)
{
    const struct node *node = context;
    ASSERT(node->health != NULL);
    append_last_save_fields(out, node);
    struct store_counters store = {0};
    uint64_t waiting = 0;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        add_store_counters(&store, shard_store_counters(node->shards[id]));
        waiting += shard_buffer(node->shards[id]).bytes;
    }
    append_wal_fields(out, node);
    append_aof_fields(out, node, waiting);
    buf_printf(
        out,
        "unflushed_bytes:%llu\r\nrdb_saves:%llu\r\nflushes:%llu\r\nflush_errors:%llu\r\nflushed_"
        "rows:%llu\r\n"
        "flushed_bytes:%llu\r\nstore_reads:%llu\r\nstore_read_errors:%llu\r\nstore_reopens:%llu\r\n"
        "swept_rows:%llu\r\ndisk_free:%llu\r\ndisk_reserve:%llu\r\nwrites_refused:%d\r\n",
        (ull)waiting, (ull)store.flushes, (ull)store.flushes, (ull)store.flush_errors,
        (ull)store.flushed_rows, (ull)store.flushed_bytes, (ull)store.reads, (ull)store.read_errors,
        (ull)store.reopens, (ull)store.swept_rows, (ull)health_disk_free(node->health),
        (ull)node_disk_reserve(node), health_refusal_text(node->health) != NULL);
}

void node_register_info(struct node *node)
{
    ASSERT(node->server != NULL);
    server_add_info_function(node->server, "memory", append_memory_section, node);
    server_add_info_function(node->server, "persistence", append_persistence_section, node);
    server_add_info_function(node->server, "stats", append_stats_section, node);
    server_add_info_function(node->server, "raft", node_append_raft_info, node);
    server_add_info_function(node->server, "keyspace", append_keyspace_section, node);
}
