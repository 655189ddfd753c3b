/* The structs that the files of exec/ share: an exec, its shards, and runs on fibers.
 *
 * Each file has its own header for its functions. The files form layers. A file calls only
 * functions of files that are listed above it:
 *
 *   entry, queue, leader    open log entries; lists of waiting requests; who leads a shard
 *   stored_scripts                   the scripts that all nodes have
 *   route, load             which shards a request needs; loading of cold keys
 *   effects                 results of forwarded requests in the log
 *   read                    reads of rows on the reader threads
 *   victim_search, evict    deleting keys when the data reach their limit
 *   memory                  removing objects from memory
 *   freshness               whether a replica is new enough for a read
 *   admit                   decides whether a request runs, waits, is redirected or refused
 *   suspend                 suspends a run; used by walk and offload
 *   undo                    undoes transactions and scripts that cannot run to their end
 *   lend                    long commands on helper threads; all files may call exec_is_lent and
 *                           exec_take_shard_back
 *   culprits                requests that occupy the node for too long
 *   large_entry             applying entries with very many keys in several turns
 *   gate, prepare           log entries that a reply waits for; preparing a request
 *   once                    replies that are stored for repeated requests (ONCE)
 *   transaction, run        EXEC and the commands inside it; runs on fibers
 *   block, dispatch         requests that wait until a key changes; executing a request
 *   leadership, replica     effects of a new leader, and of applied entries, on active runs */
#pragma once

#include "base/hash_index.h"
#include "base/log.h"
#include "base/prng.h"
#include "commands/call.h"
#include "exec/run/culprits.h"
#include "exec/exec.h"
#include "exec/executor.h"
#include "exec/run/fiber.h"
#include "exec/state/freshness.h"
#include "keyspace/hot.h"
#include "os/worker.h"
#include "shard/shard.h"

enum {
    EXEC_SHARDS_MAX = 1024, /* maximum of the directive `shards` */
    /* An open entry that reaches this size is closed before the end of the turn. */
    EXEC_ENTRY_CLOSE_SIZE = 1 << 20,
    /* Number of past terms that each shard remembers, to find out what happened to old entries. */
    EXEC_TERM_RUNS = 32,
    EXEC_ADDRESS_SIZE = 288,
    EXEC_REFUSAL_SIZE = 256,
};

/* The state of a request in exec:
 *
 *   NEW --> (complete)                           the usual case
 *   NEW --> QUEUED --> READY --> NEW             waits in the queue of a shard (admit.h)
 *   NEW --> LOADING --> READY --> NEW            waits until its keys are loaded
 *   NEW --> RUNNING --> READY --> RUNNING ...    its run is suspended (suspend.h)
 *   NEW --> BLOCKED --> NEW                      waits until a key changes (block.h) */
enum request_stage {
    STAGE_NEW = 0,
    STAGE_QUEUED,
    STAGE_LOADING,
    STAGE_RUNNING,
    STAGE_READY,
    STAGE_BLOCKED,
};

/* A set of shard ids. */
struct shard_set {
    uint64_t words[EXEC_SHARDS_MAX / 64];
};

static inline void shard_set_add(struct shard_set *set, uint32_t id)
{
    ASSERT(id < EXEC_SHARDS_MAX);
    set->words[id / 64] |= 1ULL << (id % 64);
}

static inline bool shard_set_has(const struct shard_set *set, uint32_t id)
{
    ASSERT(id < EXEC_SHARDS_MAX);
    return (set->words[id / 64] >> (id % 64) & 1) != 0;
}

/* A range of applied log entries with the same term. The range begins at the index `first`, and
 * ends where the next range in exec_shard.terms begins. */
struct term_run {
    uint64_t term;
    uint64_t first;
};

/* The K rows of a large log entry, which are processed in several turns (large_entry.h). */
struct large_entry {
    struct entry *entry; /* NULL: none */
    size_t at;           /* position of the next K row in the payload */
};

struct exec_shard {
    struct exec *exec;
    struct shard *shard;
    /* NULL while a helper thread uses the hot memory (lend.h). So each use by mistake is noticed.
     */
    struct hot *hot;
    /* Parts of the hot memory that only the event loop uses, even then. */
    struct records *records;
    struct watch_table *watches;
    struct waiters *waiters;
    uint32_t id;

    /* Leadership. */
    uint64_t lead_term; /* term in which this node leads the shard; 0: this node does not lead it */
    bool is_loss_noted; /* The leadership is lost, but the shard is still lent (leadership.c). */
    /* "host:port" of the other node that leads the shard; "": unknown */
    char leader[EXEC_ADDRESS_SIZE];
    /* When the leader was lost, in microseconds since boot; 0: a leader is known. */
    uint64_t leaderless_since_us;
    uint64_t lost_at_us; /* when this node last lost the leadership, in microseconds since boot */
    struct exec_stall stall;
    struct term_run terms[EXEC_TERM_RUNS]; /* terms of the last applied entries */
    int term_count;

    /* Requests. */
    struct list queue; /* requests that wait until the shard can run them */
    /* The run that has locked the shard, so that no other request runs on it; NULL: none. */
    struct run *holder;
    bool serves_woken; /* Requests that waited for a key are running now. */
    /* The blocked requests with a token (ONCE). Repeated requests wait in `queue` until the first
     * one is complete. */
    struct hash_index blocked_tokens;
    /* Committed entries are not applied yet, because a suspended run reads the replica. */
    bool has_deferred;
    struct large_entry large;
    bool is_lease_checked; /* has_lease is valid for this turn. */
    bool has_lease;        /* The leader's lease allows reads without a quorum round (L9). */
    uint64_t round_seen;   /* The queue was last woken after this quorum round. */
    struct freshness freshness;
    uint64_t now_us;  /* the time that the leader writes into log entries and uses for TTLs */
    uint64_t read_us; /* time for replica reads; never decreases */
    /* Active loads (struct load), and finished ones whose objects are still in use. */
    struct list loads;
    struct hash_index loads_by_object;
    /* Number of helper threads that may be reading values. No garbage is freed while it is not
     * 0. */
    uint32_t offload_count;
    /* A helper thread executes a long command of the holder, and only this thread may use the hot
     * memory. NULL: the event loop may use it. */
    struct lend *lent;
    struct job *held_jobs; /* finished reads that wait until the shard is returned */

    /* Rows of the open entry about the effects of forwarded requests (effects.h). */
    struct buf effects;
    /* A home waits for the commit of an entry up to this index (REPORT_WISH_COMMIT). */
    uint64_t announced_index;

    /* State of background reads; NULL until first used. */
    struct expiry_scan *expiry;
    struct filter_scan *filter;
    struct victim_search *victim_search;

    struct eviction *eviction; /* evict.h; NULL until the data have a limit */
    /* The data have reached their limit, and the policy permits no eviction. */
    bool is_full;

    /* The queue of keyspace events and messages, in log order. Each of them waits until its log
     * entry is applied (events.c). */
    struct buf events;
    size_t events_published; /* The events in this many bytes at the start are published already. */
    uint64_t newest_event_term, newest_event_index; /* log position of the last event */
};

/* A pass over all objects that moves some of them (defragment.c). */
struct defragmentation {
    bool is_active;
    uint32_t shard;
    int database;
    uint64_t cursor;
    uint64_t continued_us; /* time of the last step, in microseconds since boot */
    uint64_t objects_per_ms;
};
struct home;

struct exec {
    struct exec_shard *shards;
    uint32_t shard_count;
    const struct command_table *table;
    struct worker *readers;
    struct worker *freer;
    struct worker *migrate_workers;
    struct log *log;
    struct prng prng;
    uint64_t hash_seed; /* hash seed of the cluster */
    struct exec_limits limits;
    uint64_t reserved_memory;        /* see exec_reserve_memory */
    struct exec_callbacks callbacks; /* functions of server/; all zero: nothing is reported */
    struct home *home; /* receives the applied entries; NULL: there are no other nodes */
    /* exec_callbacks.changed is called for each changed key. A helper thread that encodes an entry
     * reads this field. If it changes meanwhile, both values are right: no client can have read a
     * key of the lent shard since then. */
    _Atomic bool tracks_changes;
    struct exec_counters counters;
    struct exec_delays delays;
    struct culprits culprits;
    /* A clock for the run time of scripts; NULL: scripts are never suspended. */
    uint64_t (*measure_us)(void);
    struct turn_time now;
    /* No quorum confirms now.wall_us, so leaders must not write it into log entries (L10). */
    bool clock_unknown;
    bool has_forwarding;       /* The server forwards requests for shards of other nodes. */
    uint64_t lost_leaderships; /* how often this node has lost the leadership of a shard */

    /* Requests that wait. */
    struct list ready;     /* requests that run or continue in this turn */
    struct list next_turn; /* suspended runs that continue in the next turn */
    struct list
        finished; /* completed requests that exec_next_finished_request still has to return */
    struct list blocked; /* requests that wait until a key changes */
    /* Length of `blocked`, plus the requests that a change has woken and that are running again. */
    uint64_t blocked_count;
    struct request **deadlines; /* binary heap of the blocked requests with a timeout */
    size_t deadline_count, deadline_capacity;

    /* Runs on fibers. */
    struct list runs;
    /* The transaction that has locked its own shard and reads others. NULL: none. At most one
     * exists, to avoid deadlocks. */
    struct run *spanning;
    struct fiber_pool *fibers;
    struct fiber_pool *script_fibers; /* fibers with a larger stack, for scripts */
    struct script_engine *scripts;
    struct functions *functions;           /* functions.h */
    struct stored_scripts *stored_scripts; /* stored_scripts.h */
    struct record_owner *record_owner;     /* owner.h */
    struct list evaluations;               /* running scripts, the oldest first */
    struct list offloads;                  /* active offloads, including those of aborted runs */
    /* Loads that wait until LevelDB is open, or until fewer reads are in progress. */
    struct list deferred;
    size_t reads_in_progress;
    /* Bytes that the event loop itself may still read from value files in this turn (load.c). */
    size_t read_now_left;
    struct buf row_read_now; /* the last row that it has read */
    bool has_read_now;       /* It has read a key of the current command. */
    bool is_memory_full; /* In the last turn, the objects needed more memory than they may use. */
    /* env.context is the current run; NULL while a command runs without a fiber */
    struct call_env env;
    struct exec_gate *gates; /* gates of the request that was completed last */

    /* The next turn starts at once, because a script was suspended to let other requests run. */
    bool wake_now;
    bool wants_flush; /* DEBUG RELOAD waits until all rows are in LevelDB. */
    bool expires_actively;
    struct defragmentation defragmentation;
    /* The error for all writes, for instance on a full disk; NULL: writes are accepted. */
    const char *refusal;
    size_t deletes_left; /* bytes of log that deletes may still use while writes are refused */
    bool took_deletes;   /* A deleting command was admitted although writes are refused. */
};

/* The state of a transaction or script that may have to be undone (undo.h). */
struct run_undo {
    bool has_savepoint; /* All changes of the run can be undone. */
    bool is_killed;     /* SCRIPT KILL or FUNCTION KILL has ended a script of the run. */
    struct buf error;   /* why the run has failed; empty: it has not */
};

/* A request on its own fiber, which can be suspended in the middle (suspend.h). */
struct run {
    struct list link; /* exec->runs */
    struct exec *exec;
    struct request *request;
    struct fiber *fiber;
    struct call call;
    struct run_suspicion suspicion;
    bool has_scripts; /* exec_request_runs_scripts, which is O(queued commands) */

    /* If this node loses the leadership of one of these shards, the run is aborted. */
    struct shard_set shards;
    /* The shard with the keys of the run. NULL: the run has no keys, or it uses all shards. */
    struct exec_shard *shard;
    /* The run has locked its shards: no other request runs on them until the run ends. */
    bool is_exclusive;
    bool is_replica; /* The run reads shards that another node leads (replica.c). */
    /* This node leads no shard, so KEYS and similar commands read the replicas. */
    bool covers_replicas;

    bool write_check_done; /* `refusal` has the final decision about writes of scripts. */
    /* The error for writes of the scripts; "": the scripts may write. */
    char refusal[EXEC_REFUSAL_SIZE];
    /* A script has run for longer than busy-reply-threshold, so other requests get BUSY. */
    bool is_late;
    struct run_undo undo;

    struct lend *lend;  /* The command has moved to a helper thread; NULL: it has not. */
    bool wants_helper;  /* The run was suspended to continue on a helper thread. */
    bool keeps_objects; /* The run is suspended, and its command still has pointers to objects. */
    bool has_published; /* The run has published messages, which are sent when it is committed. */
    bool has_ended;     /* The main function has returned. */
    bool is_aborted;    /* The run changes nothing more, and its reply is discarded. */
    /* The run was aborted on a replica, and its request is redirected to the leader. */
    bool is_redirected;
    struct exec_shard *lost; /* the reason of an abort: the shard whose leadership was lost */
    const char *lost_text;   /* the error that the client gets after an abort; NULL: a redirect */
    /* Position in the request's reply buffer where the reply of the run starts. */
    size_t reply_from;
    uint64_t changes_from; /* position in the ahead ring where the changes of the run start */
    /* For each shard, the newest entry that the reply depends on. Index 0: none. */
    struct exec_gate *gates;
};

static inline bool exec_leads(const struct exec_shard *es)
{
    return es->lead_term != 0 && shard_lead_term(es->shard) == es->lead_term;
}

/* Returns whether the leadership was lost, but exec_update_leadership has not processed this yet.
 * Until then, the hot memory has changes that another leader may have replaced. */
static inline bool exec_has_unprocessed_loss(const struct exec_shard *es)
{
    return es->lead_term != 0 && !exec_leads(es);
}

/* Returns the time that commands on the shard use, for instance for TTLs (L10). */
static inline uint64_t exec_read_time_us(const struct exec_shard *es)
{
    return exec_leads(es) ? es->now_us : es->read_us;
}

/* Returns the sum of the results of `measure` for all shards. */
static inline uint64_t exec_sum_of_shards(const struct exec *exec,
                                          uint64_t (*measure)(const struct exec_shard *es))
{
    uint64_t sum = 0;
    for (uint32_t id = 0; id < exec->shard_count; id++)
        sum += measure(&exec->shards[id]);
    return sum;
}

/* Returns whether a suspended run still has pointers to objects of the shard. Meanwhile no object
 * may be paged out. */
static inline bool exec_has_objects_in_use(const struct exec_shard *es)
{
    ASSERT(es->holder == NULL || es->holder->is_exclusive);
    return es->holder != NULL && es->holder->keeps_objects;
}

/* Returns whether a suspended run is reading the replica of the shard. */
static inline bool exec_has_replica_reader(const struct exec_shard *es)
{
    return es->holder != NULL && es->holder->is_replica && !es->holder->is_aborted;
}

/* Adds the time since the last call to the request's busy_us. Called whenever the loop stops
 * working on the request. */
static inline void exec_add_busy_time(struct exec *exec, struct request *request)
{
    if (exec->callbacks.stopwatch != NULL)
        request->result.busy_us += stopwatch_lap_us(exec->callbacks.stopwatch);
}

static inline bool exec_run_has_failed(const struct run *run)
{
    return run->undo.error.size > 0;
}

/* Returns the run to which the call belongs, or NULL if the command runs without a fiber. */
static inline struct run *run_of(const struct call *c)
{
    return c->env->context;
}
