/* What the node and the server set in an exec. */
#pragma once

#include "base/util/turn_time.h"
#include "data/keyspace/use.h"
#include "data/value/keyspaces.h"
#include "exec/state/request.h"

struct origin;
struct replicas;
struct tls;

/* Returns whether there are several shards, and a request may use the keys of any of them (L13).
 * Otherwise such a request gets CROSSSLOT: with `cluster-enabled yes`. */
bool exec_has_transactions(const struct exec *exec);

/* Returns the memory above which objects are paged out. */
uint64_t exec_object_memory_max(const struct exec *exec);

/* CLIENT PAUSE: while is_on is true, expired keys are not deleted. Reads treat them as missing. */
void exec_keep_expired_keys(struct exec *exec, bool is_on);

/* Returns the catalog of the cluster (data/keyspace/catalog.h). */
struct catalog *exec_catalog(const struct exec *exec);

/* Returns the error with which this node refuses writes, for instance on a full disk, or NULL. */
const char *exec_get_write_refusal(const struct exec *exec);

/* Returns the exec that runs the command. REQUIRES: c->env is not NULL. */
struct exec *exec_of_call(const struct call *c);

enum { EXEC_REQUEST_MEMORY_MIN = 64 << 20 }; /* the budget of a request with a tiny maxmemory */

/* Returns the bytes that a request may use if the data fill all of maxmemory. */
static inline uint64_t exec_least_request_budget(uint64_t memory_max)
{
    return EXEC_REQUEST_MEMORY_MIN + memory_max / 8;
}

/* Computes env.limits.request_memory_max and env.is_room_scarce. To be called in each turn. */
void exec_update_env_for_data_size(struct exec *exec);
uint64_t exec_request_memory_max(const struct exec *exec); /* in bytes; 0: not computed yet */

/* Returns the bytes that the interpreter of a script may use, and also the reply of its command. */
size_t exec_script_memory_max(const struct exec *exec);

struct exec_limits {
    uint64_t entry_size_max; /* the directive entry-max */
    struct call_limits commands;
    int databases;       /* the directive databases */
    uint64_t memory_max; /* maximum bytes of keys and values in memory, for all shards together */
    /* Maximum bytes of all keys and values, in memory or not. 0: no limit. */
    uint64_t data_max;
    /* Keys are evicted when the objects exceed memory_max. Otherwise objects are paged out. */
    bool evicts_from_memory;
    bool has_rows_in_memory; /* The store has no disk, so the rows are a part of memory_max. Never
                                changes. */
    struct cache_policy policy;
    bool keeps_warm;         /* the directive warm-keys */
    uint64_t paged_size_min; /* the directive paged-value-min */
    uint32_t page_rows_max;  /* the directive page-max-elements; 0: the default */
    /* Commands with at least this much work run on a helper thread (commands/core/call.h). 0:
     * CALL_LONG_WORK, or the number of DEBUG LONG-WORK. Simulators set a low number. */
    uint64_t long_work_min;
    uint64_t backlog_max; /* When a shard has more unflushed bytes, its writes wait. */
    /* After a lost leadership, replies wait this long to find out whether their entry was committed
     * (forward-timeout). 0: five seconds. */
    uint64_t outcome_wait_us;
    /* When a script runs for longer, other requests for its shard get BUSY. 0: never. */
    uint64_t busy_threshold_us;
    uint64_t token_ttl_ms;  /* how long the tokens of ONCE are stored */
    uint64_t tokens_max;    /* maximum number of tokens in a shard */
    bool is_cluster;        /* True with `cluster-enabled yes`: scripts with the flag no-cluster are
                               refused. */
    bool reads_need_quorum; /* True with `read-lease no`: each read waits for a heartbeat round. */
    /* True with `replica-read linearizable`: replicas show everything that was committed before the
     * request arrived. */
    bool replicas_read_newest;
    bool accepts_partial_transactions; /* accept-partial-transactions */
    /* A replica whose rows may be older than this answers no reads (freshness.h). 0: the age of the
     * rows does not matter. */
    uint64_t replica_age_max_us;
    /* A leader refuses writes if fewer followers than replicas_min have answered within
     * replica_lag_max_s seconds. */
    int replicas_min;
    uint64_t replica_lag_max_s;
    struct type_env types; /* limits of the compact encodings; the hash seed is not used */
    /* Letters of the event classes that are published (notify-keyspace-events); "": none. */
    char events[16];
};

/* What exec/warm/ needs. All zero is legal if exec_limits.keeps_warm is never set. */
struct exec_warm_options {
    struct rpc *rpc; /* NULL: there are no other nodes */
    struct disk *disk;
    const char *dir;
    struct worker *worker; /* reads and writes a file in `dir`; has a low priority */
};

/* What MIGRATE needs. */
struct exec_migrate_options {
    struct worker *workers; /* threads that connect to other servers */
    /* NULL: connections are not encrypted. The function behaves like tls_new_for_dialling. */
    struct tls *(*new_tls)(const void *context, struct buf *error);
    const void *context;
};

struct exec_options {
    const struct replicas *replicas; /* All pointers of this struct are borrowed. */
    /* The commands that scripts can call and that COMMAND shows. */
    const struct command_table *table;
    const struct slot_map *slot_map;
    uint64_t hash_seed; /* hash seed of the cluster, the same on all nodes */
    uint64_t seed;      /* seed of random choices */
    struct worker *readers;
    struct worker *freer;
    struct exec_migrate_options migrate;
    struct exec_warm_options warm;
    struct log *log;
    struct exec_limits limits;
    /* A clock that may be read at any time, for time measurement. NULL in simulators. */
    uint64_t (*measure_us)(void);
};

void exec_set_limits(struct exec *exec, struct exec_limits limits);

/* Refuses writes with this error ("MISCONF …") until the function is called with NULL. Borrows the
 * error. Commands that only delete (RUN_MAKES_ROOM) are still admitted, until they
 * have used deletes_max bytes of log. */
void exec_refuse_writes(struct exec *exec, const char *error, size_t deletes_max);

/* Sets the bytes of changes that the disk has room for; 0: any. A larger request gets
 * CALL_NO_DISK_ROOM. To be called in each turn while writes are accepted. */
void exec_limit_changes(struct exec *exec, size_t size_max);
/* Returns whether the unflushed rows approach this limit. Expiry and eviction then wait. */
bool exec_disk_needs_flush(const struct exec *exec, uint32_t shard);

/* Returns whether a deleting command was admitted since the last call although writes are
 * refused. */
bool exec_has_admitted_deletes(struct exec *exec);

/* Sets whether a quorum confirms the clock of this node (L10). While it does not, no shard serves
 * requests. The initial value is true. */
void exec_set_clock_confirmed(struct exec *exec, bool is_known);

/* The causal time is the newest log time of a committed entry, of any shard, that this node has
 * applied or that another node has reported. No new entry gets an earlier time. So a write is never
 * before a write of another shard whose reply its connection had received (L10). */
uint64_t exec_causal_time_us(const struct exec *exec);
void exec_advance_causal_time(struct exec *exec, uint64_t time_us);

/* Sets the origin node of forwarded requests (router/forward/origin.h), to which exec passes all
 * applied entries. To be called once, before the first entry is applied. Borrows it. */
void exec_set_origin(struct exec *exec, struct origin *origin);

/* ---- for exec/ ---- */

struct exec_shard;

/* Sets the time of the turn, which never decreases. */
void exec_set_time(struct exec *exec, struct turn_time now);

/* While writes are refused: returns whether a command may use this many bytes of log for deletes,
 * and counts them. */
MUST_USE bool exec_take_room_for_deletes(struct exec *exec, size_t size);
/* Returns whether the disk is too full for a transaction whose steps have this cost together. */
bool exec_lacks_room_for_steps(const struct exec *exec, uint64_t cost);
/* Estimates the log bytes of a deleting command from its arguments. */
size_t exec_log_size_of_deletes(const struct bytes *argv, int argc);
/* Returns whether the log has room for expiry and eviction, which go on while writes are
 * refused. */
bool exec_accepts_deletes(const struct exec_shard *es);

/* Returns the maximum size of one reply. It has room for the largest value that can be loaded. */
size_t exec_reply_size_max(const struct exec *exec);
