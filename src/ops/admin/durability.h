/* Finds out for WAIT and WAITAOF whether the writes of a connection are applied, synced on this
 * node, and stored by other voters. */
#pragma once

#include "ops/cluster/cluster_state.h"

#define DURABLE_UNTOUCHED UINT64_MAX

/* Identifies all writes that were executed before a certain moment. */
struct durable_point {
    /* For each shard, the log index of its newest entry at that moment. 0: this node led the shard
     * earlier, but not at that moment. DURABLE_UNTOUCHED: the shard has no writes to wait for,
     * because the connection wrote nothing there, or because this node has not led the shard since
     * the connection was opened. The struct owns this array. */
    uint64_t *indexes;
    uint32_t shard_count; /* at that moment; shards that are added later are untouched */
    /* Number of the WAL batch with the last of these entries; 0: not known yet. */
    uint64_t log_batch;
};

struct durable_state {
    /* This node no longer leads one of the shards, so it receives no more acknowledgements for the
     * writes. */
    bool is_led_elsewhere;
    bool is_applied; /* the writes are applied; if not, the fields below are 0 */
    bool is_synced;  /* the writes are synced on this node */
    /* Number of other voters that have stored all these writes; whether they have also synced them
     * depends on their appendfsync. */
    uint32_t others;
};

/* Sets *out to the writes that were executed until now. since_us is the time when the connection
 * was opened, in microseconds since boot. Bit N of `written` is set if the connection has written
 * to a shard whose id modulo 64 is N. */
void durability_capture(const struct cluster_state *cluster, uint64_t since_us, uint64_t written,
                        struct durable_point *out);

/* Sets *out to the committed writes of one shard, which this node leads. For the origin node of a
 * client, which has the replies to all its writes, and asks one shard after the other. */
void durability_capture_shard(const struct cluster_state *cluster, uint32_t shard,
                              struct durable_point *out);

/* Returns where these writes are stored now. O(shards). */
struct durable_state durability_check(const struct cluster_state *cluster,
                                      struct durable_point *point);
