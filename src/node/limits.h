/* Translates the configuration into the limits of the components, which do not read it themselves.
 * Limits that are not configured depend on the memory and the disk of the machine. */
#pragma once

#include "base/config/config.h"
#include "base/metrics/metrics.h"
#include "exec/state/settings.h"
#include "raft/health/health.h"
#include "raft/snapshot/snapshots.h"

/* All sizes are in bytes. */
struct limits {
    uint32_t remote_count; /* shards that get no part, because this node lacks them; not shard 0 */
    const struct config *config;
    const struct replicas *replicas;
    uint64_t disk_size; /* 0: unknown */

    uint64_t memory_max;                          /* of all objects */
    uint64_t flush_bytes;                         /* flush-bytes, for all shards together */
    uint64_t shard_flush_bytes, shard_flush_rows; /* a shard with so much unflushed data flushes */
    uint64_t backlog_max;        /* with more unflushed data, the writes of a shard wait */
    uint64_t backlog_excess_max; /* see struct replicas */
    uint64_t log_tail;           /* old log entries that all shards keep for slow followers */
    enum wal_sync sync;
    uint64_t election_timeout_us;
    struct snapshots_limits snapshots;
    struct health_limits health;
};

void limits_init(struct limits *limits, const struct config *config,
                 const struct replicas *replicas, uint64_t disk_size);
/* To be called after the configuration or the number of shards has changed. */
void limits_update(struct limits *limits);
uint32_t limits_count_replicas(const struct limits *limits); /* among which they are divided */

/* Returns the sizes and the age at which a shard flushes. data_size: bytes of all shards. */
struct fsm_flush_policy limits_for_flush(const struct limits *limits, uint64_t data_size);

/* long_work_min: see struct node_options. */
struct exec_limits limits_for_exec(const struct limits *limits, uint64_t long_work_min);

void limits_add_metrics(struct limits *limits, struct metrics *metrics);
