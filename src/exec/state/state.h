/* An exec and its shards, which every part of exec/ uses. Each embedded struct belongs to the file
 * with its header. */
#pragma once

#include "base/os/worker.h"
#include "base/util/histogram.h"
#include "base/util/log.h"
#include "base/util/prng.h"
#include "base/util/turn_time.h"
#include "data/keyspace/cache.h"
#include "exec/state/activity.h"
#include "exec/state/block.h"
#include "exec/state/bulk.h"
#include "exec/state/change_stream.h"
#include "exec/state/counters.h"
#include "exec/state/effects.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/large_entry.h"
#include "exec/state/leader.h"
#include "exec/state/locking.h"
#include "exec/state/logged_messages.h"
#include "exec/state/outbox.h"
#include "exec/state/remote_shard.h"
#include "exec/state/schedule.h"
#include "exec/state/sessions.h"
#include "exec/state/settings.h"
#include "exec/state/unfinished.h"
#include "raft/group/active_set.h"
#include "router/slots/slot_map.h"

enum { EXEC_SHARDS_MAX = SHARD_SET_MAX }; /* maximum of the directive `shards` */

struct exec_shard {
    struct exec *exec;
    struct shard *shard;
    uint32_t id;
    /* NULL while a helper thread uses the object cache (loan.h). So each use by mistake is
     * noticed. */
    struct object_cache *cache;
    struct loan *loan; /* NULL: the event loop may use the object cache */
    /* Parts of the object cache that only the event loop uses, even while it is lent. */
    struct catalog *catalog;
    struct watch_table *watches;
    struct waiters *waiters;

    uint64_t now_us;        /* the time that the leader writes into log entries and uses for TTLs */
    uint64_t read_us;       /* time for replica reads; never decreases */
    uint64_t refusal_index; /* while writes are refused: the last index when this began */
    uint32_t split_version; /* slot_map_last_split_version */

    /* The task that has locked the shard, so that no other request runs on it; NULL: none. */
    struct task *holder;
    bool was_held;          /* The shard had a holder at the end of the last turn (admit.c). */
    bool has_waiting_reads; /* The next turn starts at once when an entry is applied. */
    struct list queue;      /* requests that wait until the shard can run them (queue.h) */

    struct shard_activity activity;
    struct leadership leadership;
    struct exec_stall stall;
    struct term_history history;
    struct shard_blocking blocking;
    struct shard_locks locks;
    struct effects effects;
    struct event_queue events;
    struct large_entry large;
    struct bulk_writes bulk;
    struct shard_change_stream change_stream;
    struct shard_unfinished unfinished;
    struct remote_shard remote;
};

/* Writes are refused, for instance on a full disk (exec_refuse_writes). */
struct write_refusal {
    const char *error;   /* NULL: writes are accepted */
    size_t deletes_left; /* bytes of log that deletes may still use */
    bool took_deletes;   /* A deleting command was admitted nevertheless. */
};

struct exec_histograms {
    struct histogram commits; /* of the entries that this node has executed */
    struct histogram loads;   /* of cold keys for which requests have waited */
};

struct exec {
    const struct replicas *replicas;
    /* By id. This array, and those of the components, grow in place (base/util/stable_array.h). */
    struct exec_shard *shards;
    uint32_t shard_count;   /* a copy of replicas->shard_count, which each request reads often */
    bool has_applied_split; /* Rows of transactions may follow, although shard_count is still 1. */

    /* Set once. */
    const struct command_table *table;
    struct worker *readers, *freer;
    struct exec_migrate_options migrate;
    uint64_t ended_loans; /* exec/state/loan.h */
    struct log *log;
    uint64_t hash_seed; /* hash seed of the cluster */
    const struct slot_map *slot_map;
    bool has_forwarding; /* The server forwards requests for shards of other nodes. */
    /* A clock for the task time of scripts; NULL: scripts are never suspended. */
    uint64_t (*measure_us)(void);
    struct exec_sessions sessions;
    struct origin *origin; /* receives the applied entries; NULL: there are no other nodes */

    /* The components of the higher layers, each with its header. exec.c creates and frees them. */
    struct loader *loader;                 /* load/load.h */
    struct freshness *freshness;           /* replica/freshness.h; one for each shard */
    struct catalog_owner *catalog_owner;   /* catalog/owner.h */
    struct stored_scripts *stored_scripts; /* catalog/stored_scripts.h */
    struct functions *functions;           /* catalog/functions.h */
    struct paging *paging;                 /* paging/paging.h */
    struct tasks *tasks;                   /* task/run.h */
    struct background *background;         /* background/background.h */
    struct warm *warm;                     /* warm/warm.h */
    struct txn_wire *txn_wire;             /* txn/wire.h */
    struct participants *participants;     /* participant/participants.h */
    struct remote_waiters *remote_waiters; /* participant/remote_waiters.h */
    struct chains *chains;                 /* participant/chains.h */
    struct coordinators *coordinators;     /* coordinator/coordinators.h */
    struct splitter *splitter;             /* split/splitter.h */
    struct script_engine *scripts;

    /* Settings. */
    struct exec_limits limits;
    struct write_refusal refusal;
    struct change_stream_setting change_stream; /* the newest one of change_stream_set */
    struct logged_messages logged_messages;
    /* The outbox gets each changed key. A helper thread that encodes an entry
     * reads this field. If it changes meanwhile, both values are right: no client can have read a
     * key of the lent shard since then. */
    _Atomic bool tracks_changes;

    struct turn_time now;
    struct exec_activity activity;
    /* No quorum confirms now.wall_us, so leaders must not write it into log entries (L10). */
    bool clock_unknown;
    uint64_t causal_us; /* see exec_causal_time_us */
    struct prng prng;
    /* env.context is the current task; NULL while a command runs without a fiber */
    struct call_env env;

    struct outbox outbox;
    struct request_queues queues;
    struct blocked_requests blocked;
    struct locking locking;
    struct exec_gate *gates; /* gates of the request that was completed last (gate.h) */

    uint64_t lost_leaderships; /* how often this node has lost the leadership of a shard */
    struct exec_counters counters;
    const struct counted_keys *counted_keys; /* state/counters.h */
    struct exec_delays delays;
    struct exec_histograms histograms;
};

/* Creates an exec with empty object cache. Of `env`, only the functions are used. exec_state_free
 * does not free the components. */
struct exec *exec_state_new(const struct exec_options *options, struct call_env env);
void exec_state_free(struct exec *exec);

/* Adds the next shard of the replicas, with an empty object cache. exec_set_limits must follow. */
struct exec_shard *exec_state_add_shard(struct exec *exec);

/* Returns the shard of a key of a database that clients can select. */
static inline uint32_t exec_shard_of_key(const struct exec *exec, struct bytes key)
{
    return slot_map_shard_of_key(exec->slot_map, key);
}

static inline struct exec_shard *exec_shard_of_slot(const struct exec *exec, uint16_t slot)
{
    return &exec->shards[slot_map_shard_of_slot(exec->slot_map, slot)];
}

/* Makes the rest of this turn visit the shard, and gives it the time of the turn (activity.h). */
static inline void exec_activate(struct exec_shard *es)
{
    if (es->activity.turn != es->exec->activity.turn)
        activity_begin_visit(es);
}

/* Returns the first active shard from `id` on, with the time of the turn; NULL: there is none. */
static inline struct exec_shard *exec_next_active(struct exec *exec, uint32_t id)
{
    id = active_set_next(exec->replicas, id);
    if (id == exec->shard_count)
        return NULL;
    exec_activate(&exec->shards[id]);
    return &exec->shards[id];
}

#define EXEC_FOR_EACH_ACTIVE(exec, es)                                                             \
    for (struct exec_shard *es = exec_next_active(exec, 0); es != NULL;                            \
         es = exec_next_active(exec, es->id + 1))

static inline bool exec_leads(const struct exec_shard *es)
{
    return es->leadership.term != 0 && shard_lead_term(es->shard) == es->leadership.term;
}

/* Returns whether the leadership was lost, but leadership_update has not processed this yet.
 * Until then, the object cache has changes that another leader may have replaced. */
static inline bool exec_has_unprocessed_loss(const struct exec_shard *es)
{
    return es->leadership.term != 0 && !exec_leads(es);
}

/* Returns whether a helper thread uses the object cache of the shard now. */
static inline bool exec_is_lent(const struct exec_shard *es)
{
    return es->loan != NULL;
}

/* Returns whether any class of keyspace events is configured. */
static inline bool exec_publishes_events(const struct exec *exec)
{
    return exec->limits.events[0] != 0;
}

/* Returns the time for measurements in microseconds; 0 if there is no such clock. */
static inline uint64_t exec_measure_us(const struct exec *exec)
{
    return exec->measure_us == NULL ? 0 : exec->measure_us();
}

/* Returns the time that commands on the shard use, for instance for TTLs (L10). */
static inline uint64_t exec_read_time_us(struct exec_shard *es)
{
    exec_activate(es);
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

/* Adds the time since the last call to the request's busy_us. Called whenever the loop stops
 * working on the request. */
static inline void exec_add_busy_time(struct exec *exec, struct request *request)
{
    if (exec->sessions.stopwatch != NULL)
        request->result.busy_us += stopwatch_lap_us(exec->sessions.stopwatch);
}
