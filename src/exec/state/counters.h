/* What INFO shows of exec. A new counter needs a field in struct exec_counters, a statement that
 * increments it, and a row in exec/exec_metrics.c. */
#pragma once

#include "exec/state/request.h"

struct exec_shard;

/* Adds the lookups of a request that another node has executed for this node to the counters. */
void counters_add_lookups(struct exec *exec, uint64_t hits, uint64_t misses);

/* CONFIG RESETSTAT: sets struct exec_counters to zero. */
void counters_reset(struct exec *exec);

/* While a coordinator runs INFO, exec->counted_keys has an element for each database. They replace
 * the numbers of this node (exec/request/key_counts.h). */
struct counted_keys {
    uint64_t keys, expiring;
};

struct exec_database_counts {
    int64_t keys, expiring, in_memory;
    /* Average time to live of some sampled keys in memory; 0: no sampled key expires. */
    int64_t ttl_ms;
    uint64_t table_memory; /* bytes of the hash table of the objects in memory */
};
/* Returns the numbers of keys in a database. Clients of Redis Cluster add up the numbers of all
 * nodes, so with `cluster-enabled yes`, only the shards that this node leads are counted. In plain
 * mode, all shards are counted; the numbers of the others may be some milliseconds old.
 * O(shards). */
struct exec_database_counts counters_of_database(const struct exec *exec, int database);
int64_t counters_shard_average_ttl_ms(const struct exec_shard *es, int database); /* as ttl_ms */

/* Returns the first database with at least the number `from` that may have keys; DATABASE_MAX:
 * there is none. */
int counters_next_database(const struct exec *exec, int from);

/* Returns the bytes of all keys and values in memory. */
uint64_t counters_object_memory(const struct exec *exec);

/* Returns the bytes of all keys and values, in memory or not (cache_recorded_size). */
uint64_t counters_data_size(const struct exec *exec);
/* The same as of exec_begin_turn, in O(1). For the policies that each turn derives from it. */
uint64_t counters_data_size_before_turn(const struct exec *exec);
uint64_t counters_shard_data_size(const struct exec *exec, uint32_t shard);

/* Each part of exec increments its counters. */
struct exec_counters {
    uint64_t follower_reads;
    uint64_t keyspace_hits, keyspace_misses, expired_keys;
    uint64_t expired_subkeys;               /* fields of hashes */
    uint64_t of_commands[COMMAND_COUNTERS]; /* see call_count */
    uint64_t loads, load_errors; /* cold keys that were loaded into memory, and failed attempts */
    uint64_t suspensions;        /* how often a task was suspended in the middle of a command */
    uint64_t paged_out, evicted_keys;
    uint64_t page_faults, page_loads;      /* of paged values; one fault may load several pages */
    uint64_t index_builds, index_removals; /* values that have got or lost a page index */
    uint64_t changes;                      /* number of changed keys */
    uint64_t freed; /* big values and flushed objects that the helper thread has freed */
    /* Big values and flushed objects that the helper thread still has to free; CONFIG RESETSTAT
     * does not reset this number. */
    uint64_t freeing;
    /* Time that the loop has spent on active expiry, and number of its reads that stopped at their
     * size limit. */
    uint64_t expiry_us, expiry_cuts;
};
struct exec_counters counters_get(const struct exec *exec);

/* How long work of exec has delayed requests, in microseconds, for the latency monitor. The parts
 * of exec that cause the delays add to it. */
struct exec_delays {
    uint64_t expiry_us;   /* the loop has deleted expired keys */
    uint64_t page_out_us; /* the loop has removed values from memory */
    uint64_t load_us;     /* the longest wait of a request for a value on disk */
};

/* Returns the delays since the last call. */
struct exec_delays counters_take_delays(struct exec *exec);

/* Returns how often a helper thread has returned a shard after a long command; never reset. */
uint64_t counters_long_commands(const struct exec *exec);

/* Returns the memory and the state of the key filters, for all shards together. */
struct cache_filters counters_key_filters(const struct exec *exec);
/* Returns whether the shard needs a new Raft term, because half of the object ids of this term are
 * used. */
bool counters_need_new_term(const struct exec *exec, uint32_t shard);
