/* Creates an exec and calls it in each phase of a turn (node/turn.c). Only node/ uses this header.
 * server/ uses exec/exec.h. */
#pragma once

#include "base/util/log.h"
#include "base/util/turn_time.h"
#include "commands/core/call.h"
#include "exec/exec.h"
#include "router/forward/home.h"
#include "data/keyspace/hot.h"
#include "base/os/worker.h"
#include "raft/group/shard.h"
#include "data/value/value.h"

struct disk;
struct rpc;

struct exec_limits {
    uint64_t entry_size_max; /* the directive entry-max */
    struct call_limits commands;
    int databases;       /* the directive databases */
    uint64_t memory_max; /* maximum bytes of keys and values in memory, for all shards together */
    /* Maximum bytes of all keys and values, in memory or not. 0: no limit. */
    uint64_t data_max;
    /* Keys are evicted when the objects exceed memory_max. Otherwise objects are paged out. */
    bool evicts_from_memory;
    struct hot_policy policy;
    bool keeps_warm;         /* the directive warm-keys; false in the memory-only mode */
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
    uint64_t token_ttl_ms;                         /* how long the tokens of ONCE are stored */
    uint64_t service_token_ttl_ms[KEYSPACE_COUNT]; /* the same for each service, by keyspace */
    uint64_t tokens_max;                           /* maximum number of tokens in a shard */
    bool is_cluster;        /* True with `cluster-enabled yes`: scripts with the flag no-cluster are
                               refused. */
    bool reads_need_quorum; /* True with `read-lease no`: each read waits for a heartbeat round. */
    /* True with `replica-read linearizable`: replicas show everything that was committed before the
     * request arrived. */
    bool replicas_read_newest;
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

struct exec_options {
    struct shard **shards; /* All pointers of this struct are borrowed. */
    uint32_t shard_count;
    /* The commands that scripts can call and that COMMAND shows. */
    const struct command_table *table;
    const struct slot_map *slot_map;
    uint64_t hash_seed; /* hash seed of the cluster, the same on all nodes */
    uint64_t seed;      /* seed of random choices */
    struct worker *readers;
    struct worker *freer;
    struct worker *migrate_workers; /* threads that connect to other servers (MIGRATE) */
    struct exec_warm_options warm;
    struct log *log;
    struct exec_limits limits;
    bool is_memory_only; /* the directive memory-only: no rows are written or read */
    /* A clock that may be read at any time, for time measurement. NULL in simulators. */
    uint64_t (*measure_us)(void);
};

/* Creates an exec. Reads the map of databases, their key counts and the records from LevelDB; the
 * call blocks, but reads only a few rows per shard. Returns false if rows cannot be read and no
 * other member has them; `error` has the reason. The caller must call exec_free even after a
 * failure. */
MUST_USE bool exec_new(struct exec **out, const struct exec_options *options, struct buf *error);
void exec_free(struct exec *exec); /* No job and no run may be active. NULL is legal. */

/* Frees all suspended runs when the process ends. Their requests get no reply. */
void exec_abandon_runs(struct exec *exec);

/* Requests the helper threads of offloads (exec/task/offload.h) to stop early. To be called when
 * the process is about to end. */
void exec_cancel_offloads(struct exec *exec);

/* Writes the list of the keys in memory for the next start. Blocks. REQUIRES: no job is active. */
void exec_save_warm_keys(struct exec *exec);

void exec_set_limits(struct exec *exec, struct exec_limits limits);

/* Begins a pass that moves objects, so that the allocator can return memory to the kernel. The pass
 * uses about a tenth of the loop's processor time, or almost half of it if it is urgent. Has no
 * effect while a pass is active. */
void exec_begin_defragmentation(struct exec *exec, bool is_urgent);
bool exec_is_defragmenting(const struct exec *exec);
/* Returns the bytes between small objects, which the allocator counts as used. Lent shards are left
 * out, because their objects cannot move. */
uint64_t exec_unused_pool_memory(const struct exec *exec);

/* Sets the home of forwarded requests (router/forward/home.h), to which exec passes all applied
 * entries. To be called once, before the first entry is applied. Borrows it. */
void exec_set_home(struct exec *exec, struct home *home);

/* Lets transactions over several shards reach other nodes (exec/txn/wire.h).
 * exec_connect_transactions is called at most once, and borrows `rpc`.
 * exec_send_transaction_messages is called in each turn before the links are flushed. */
void exec_connect_transactions(struct exec *exec, struct rpc *rpc);
void exec_send_transaction_messages(struct exec *exec);

/* Refuses writes with this error ("MISCONF …") until the function is called with NULL. Borrows the
 * error. Commands that only delete (RUN_MAKES_ROOM) are still admitted outside of MULTI, until they
 * have used deletes_max bytes of log. */
void exec_refuse_writes(struct exec *exec, const char *error, size_t deletes_max);

/* Ends the wait of requests for a shard whose writes make no progress. They get CLUSTERDOWN with
 * the reason, or INDETERMINATE if they are executed already. */
struct exec_stall {
    const char *reason; /* borrowed; NULL: writes make progress */
    /* True: no entry is committed. False: entries are committed, but the backlog does not
     * shrink. */
    bool is_commit;
    bool is_cut_off; /* No quorum confirms the leadership, so reads end, too. Implies is_commit. */
};
void exec_set_stall(struct exec *exec, uint32_t shard, struct exec_stall stall);

/* Returns whether a deleting command was admitted since the last call although writes are
 * refused. */
bool exec_has_admitted_deletes(struct exec *exec);

/* Processes gained and lost leaderships. After a loss, aborts runs and drops changes that were not
 * applied (L9). Called after the Raft cores have run, and before any other function of exec. */
void exec_update_leadership(struct exec *exec, struct turn_time now);

/* Returns whether the shard has an open entry. The open entry already uses the next log index, so
 * nothing else may be proposed. While a run is suspended, its entry stays open across turns. */
bool exec_has_open_entry(const struct exec *exec, uint32_t shard);

/* Sets whether a quorum confirms the clock of this node (L10). While it does not, no shard serves
 * requests. The initial value is true. */
void exec_set_clock_confirmed(struct exec *exec, bool is_known);

/* Sets *index to the newest log entry with changes that this node executed, including the open
 * entry, and returns true. If this node does not lead the shard, sets *index to 0 and returns
 * whether it has lost the leadership after since_us (microseconds since boot). */
MUST_USE bool exec_newest_executed_index(const struct exec *exec, uint32_t shard, uint64_t since_us,
                                         uint64_t *index);

/* Sets the address "host:port" of the other node that leads the shard. "" if no leader is known, or
 * if this node leads. Copies the text. */
void exec_set_leader(struct exec *exec, uint32_t shard, const char *address);

/* Sends the commit index of the shard to the other nodes now, if this node leads it. Otherwise they
 * receive the index with the next heartbeat. */
void exec_announce_commit(struct exec *exec, uint32_t shard);

/* Records that replicas have read the keys of a sample (router/forward/read_sample.h). Returns
 * false if the shard is busy, and the call should be repeated later. */
MUST_USE bool exec_use_sampled_keys(struct exec *exec, uint32_t shard, struct bytes sample);

/* Must be called after a snapshot has replaced the rows of the shard. `index` is the log index of
 * the snapshot, `rows` has its M and N rows. */
void exec_handle_installed_snapshot(struct exec *exec, uint32_t shard, uint64_t index,
                                    struct bytes rows);

/* A replica finds out how new its rows are by *ReadIndex rounds* (freshness.h): this node asks the
 * leader for its commit index, once for all reads that wait, and then applies its log up to there.
 *
 * exec_begin_read_index returns the time of this turn if a round must begin now, or 0. The caller
 * sends the time to the node `leader`, and passes the answer to exec_end_read_index. A lost round
 * is repeated. */
uint64_t exec_begin_read_index(struct exec *exec, uint32_t shard, uint64_t leader);
void exec_end_read_index(struct exec *exec, uint32_t shard, uint64_t round_us, uint64_t commit);

/* Returns a time, in microseconds since boot, before which all committed entries of the shard are
 * applied, as ReadIndex rounds have shown; 0: none is known. At a leader, it is the time at which a
 * quorum last confirmed that no other node had committed entries. */
uint64_t exec_replica_time_us(const struct exec *exec, uint32_t shard);

/* Requests ReadIndex rounds until exec_replica_time_us reaches time_us, which is not in the future.
 * Returns whether the request is new. */
bool exec_request_replica_time(struct exec *exec, uint32_t shard, uint64_t time_us);

/* The causal time is the newest log time of a committed entry, of any shard, that this node has
 * applied or that another node has reported. No new entry gets an earlier time. So a write is never
 * before a write of another shard whose reply its connection had received (L10). */
uint64_t exec_causal_time_us(const struct exec *exec);
void exec_advance_causal_time(struct exec *exec, uint64_t time_us);

/* Proposes an entry without rows, which only advances the time of the log. Returns false if this
 * node does not lead the shard, or cannot propose an entry now. */
MUST_USE bool exec_propose_time(struct exec *exec, uint32_t shard);

/* The phases of a turn. exec_begin_turn is called after input was read, and before exec_run. */
void exec_begin_turn(struct exec *exec, struct turn_time now);
/* Starts background reads and deferred loads, and writes the scripts that were added. */
void exec_start_background_work(struct exec *exec);
void exec_propose_entries(struct exec *exec); /* closes the open entries and proposes them */
void exec_apply_entries(struct exec *exec);   /* applies committed entries, which opens gates */
void exec_end_turn(struct exec *exec);        /* pages out objects and frees garbage */

/* Makes the shards without work quiet, after all phases of a turn. REQUIRES: they have an
 * agenda. */
void exec_deactivate_shards(struct exec *exec);
/* Asserts that a quiet shard has no work, and has not changed since it was last active. */
void exec_check_quiet(const struct exec *exec, uint32_t shard);

/* Returns whether the loop must start the next turn at once. */
bool exec_has_work(const struct exec *exec);
/* Returns whether everything is applied and no run or load is active. */
bool exec_is_idle(const struct exec *exec);

/* Returns when the next timeout of a blocked request ends, in microseconds since boot. UINT64_MAX:
 * there is none. */
uint64_t exec_next_deadline_us(const struct exec *exec);

/* Returns whether a suspended run continues in the next turn. The loop may then sleep only
 * briefly. */
bool exec_resumes_run_next_turn(const struct exec *exec);
/* Returns whether DEBUG RELOAD waits for a flush, which must start at once. */
bool exec_wants_flush(const struct exec *exec);

/* DEBUG SET-ACTIVE-EXPIRE: starts or stops the background deletion of expired keys. */
void exec_set_active_expiry(struct exec *exec, bool is_on);

/* Plain data: each part of exec increments its counters. */
struct exec_counters {
    uint64_t keyspace_hits, keyspace_misses, expired_keys;
    uint64_t expired_subkeys;               /* fields of hashes */
    uint64_t of_commands[COMMAND_COUNTERS]; /* see call_count */
    uint64_t loads, load_errors; /* cold keys that were loaded into memory, and failed attempts */
    uint64_t suspensions;        /* how often a run was suspended in the middle of a command */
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
struct exec_counters exec_counters(const struct exec *exec);

/* How long work of exec has delayed requests, in microseconds, for the latency monitor. Plain
 * data: the parts of exec that cause the delays add to it. */
struct exec_delays {
    uint64_t expiry_us;   /* the loop has deleted expired keys */
    uint64_t page_out_us; /* the loop has removed values from memory */
    uint64_t load_us;     /* the longest wait of a request for a value on disk */
};

/* Returns the delays since the last call. */
struct exec_delays exec_collect_new_delays(struct exec *exec);

/* Returns the memory and the state of the key filters, for all shards together. */
struct hot_filters exec_key_filter_state(const struct exec *exec);
/* Returns whether the shard needs a new Raft term, because half of the object ids of this term are
 * used. */
bool exec_needs_new_term(const struct exec *exec, uint32_t shard);
