/* A request, as server/ passes it to exec. It has three parts:
 *
 *   struct request          the caller writes it, and exec reads it
 *   struct request_result   exec writes it, and the caller reads it
 *   struct request_wait     only exec uses it, while the request waits */
#pragma once

#include "base/resp/resp_reply.h"
#include "base/util/list.h"
#include "commands/core/call.h"
#include "data/keyspace/waiters.h"

struct exec;
struct exec_shard;
struct lock_user;
struct session;
struct report_writer;
struct task;
struct txn;

/* Stands for all shards where a shard id is expected. */
#define SHARD_ALL UINT32_MAX

/* A log entry for which a reply waits. The reply may be sent once the entry is committed and
 * applied. */
struct exec_gate {
    uint32_t shard;
    uint64_t term;
    uint64_t index;
    bool is_read; /* The request changed nothing; the entry has changes of other requests. */
};

/* A queued command of a transaction. The caller fills it in and owns the memory. */
struct queued {
    const struct command *command;
    const struct bytes *argv;
    int argc;
};

/* The keys that a connection watches (WATCH). */
struct watch_set {
    struct list watches;
    bool is_dirty; /* A watched key has changed, so EXEC will fail. */
    uint64_t name; /* under which the participants of a transaction find the watches; 0: none */
};

/* Empties the set, and clears is_dirty. */
void watch_set_clear(struct watch_set *set);

/* State of a request that waits until a key changes (exec/state/block.h). */
struct request_block {
    struct waiter waiter;
    uint64_t timeout_us;  /* end of the wait, in microseconds since boot; UINT64_MAX: never */
    uint64_t deadline_us; /* when the command runs again at the latest; UINT64_MAX: never */
    size_t deadline_at;   /* position of the request in exec->blocked.deadlines */
    uint32_t shard;
    /* The request is in the queues of its keys. It may be running again at the same time. */
    bool is_waiting;
    bool is_timed_out;
    bool is_woken; /* A change has woken the request, which has not ended or blocked again yet. */
    /* The newest log entry that request->block_state depends on; index 0: all of them are applied,
     * or there is no new state. */
    struct exec_gate state_gate;
};

/* The state of a request in exec:
 *
 *   NEW --> (complete)                           the usual case
 *   NEW --> QUEUED --> READY --> NEW             waits in the queue of a shard (admit.h)
 *   NEW --> LOADING --> READY --> NEW            waits until its keys are loaded
 *   NEW --> RUNNING --> READY --> RUNNING ...    its task is suspended (suspend.h)
 *   NEW --> BLOCKED --> NEW                      waits until a key changes (block.h) */
enum request_stage {
    STAGE_NEW = 0,
    STAGE_QUEUED,
    STAGE_LOADING,
    STAGE_RUNNING,
    STAGE_READY,
    STAGE_BLOCKED,
};

/* The heartbeat round for which a read waits if the leader has no lease. All zero: none yet. */
struct read_round {
    uint64_t number, term;
};

/* The place of a request among the large requests (exec/task/large_requests.h). */
struct request_large {
    uint64_t ticket;   /* 0: the request is not known to be large */
    uint64_t since_us; /* when it got the ticket, or when it has begun; since boot */
    bool has_begun;
    bool is_read; /* It is in the queue of the large reads. */
};

/* The state that exec keeps for a request. The caller provides the memory and does not read it. */
struct request_wait {
    struct list link;  /* on one of exec's lists of requests */
    struct list loads; /* struct load_waiter: the loads that the request waits for or uses */
    size_t loads_left; /* number of loads that are not finished */
    struct task *task; /* the task, if the request runs on a fiber; else NULL */
    struct txn *txn;   /* NULL: the request has not begun as a transaction over several shards */
    /* Of a request with very many keys (exec/load/), or NULL. */
    struct batch_preload *batch_preload;
    struct request_block block;
    struct request_large large;
    enum request_stage stage;
    /* For commands on all shards: reads of the shards with smaller ids than this are confirmed. */
    uint32_t confirmed_shards;
    struct read_round read_round;
    struct lock_user
        *lock_user; /* its place among those that wait for locks (locking.h), or NULL */
    /* When a replica first checked the request, in microseconds since boot; 0: never. */
    uint64_t replica_since_us;
    uint32_t load_rounds;     /* how often the request has waited until cold keys were loaded */
    uint32_t sent_miss_count; /* for a command that starts again; see call_count_sent_misses */
    /* call.random of a command that starts again after a page fault; 0: none. With another number
     * it would choose other elements, which need other pages. */
    uint64_t kept_random;
    /* When the request first waited for the deletion of expired elements; 0: never. */
    int64_t expiry_since_ms;
    /* When the request first waited for evictions and for a conversion, in microseconds since boot;
     * 0: not since it was last blocked. */
    uint64_t eviction_since_us, conversion_since_us;
    bool is_conversion_late; /* Admission refuses the request. */
    bool has_load_failed;
    bool is_held;       /* The request is complete, but is not returned yet (schedule_hold). */
    bool loads_in_task; /* The loader has had no room for all its keys, so it needs a fiber. */
    /* The request was admitted as a replica read: another node leads its shard. */
    bool reads_replica;
    /* This replica cannot answer the request, so it is redirected to the leader. */
    bool needs_leader;
    bool needs_coordinator;   /* A task was undone, and starts again as a transaction. */
    bool is_reported_running; /* The origin node has received FORWARD_NOTICE_BEGUN, but no end. */
    size_t reply_from;        /* position in the reply buffer where the reply begins */
};

/* Why this node cannot answer a request. server/ sends the client the matching error of Redis
 * Cluster. */
enum exec_redirect_reason {
    EXEC_REDIRECT_NONE = 0,   /* This node has answered the request. */
    EXEC_REDIRECT_LEADER,     /* The node that leads the shard must answer. */
    EXEC_REDIRECT_CROSS_SLOT, /* The keys of the request belong to several shards. */
};

struct exec_redirect {
    enum exec_redirect_reason reason;
    uint16_t slot; /* slot of the requested key */
    /* SHARD_ALL: the command uses several shards, of which this node does not lead all. Only with
     * leader_enable_forwarding or can_be_forwarded. */
    uint32_t shard;
    /* "host:port" of the shard's leader, or "" if none is known. Borrowed from exec:
     * leader_set_address changes the text. NULL unless the reason is EXEC_REDIRECT_LEADER. */
    const char *leader;
};

/* Where a request comes from that another node has forwarded (router/forward/origin.h). */
struct exec_origin {
    uint64_t node, incarnation; /* the node that the client is connected to, and its process */
    uint64_t number;            /* number of the request at this node */
    /* The origin node sends a command for all shards to each of them. This is the shard that the
     * command must use then, or SHARD_ALL. */
    uint32_t only_shard;
    uint32_t shard;      /* to whose leader the origin node has sent the request */
    uint64_t watch_name; /* for WATCH with only_shard: the name of the client's watch_set */
    /* Rows that the log entry with the effect of the request must contain as well. */
    struct bytes earlier;
    /* The origin node needs to know when the request is being executed
     * (router/forward/notice.h). */
    bool is_suspect;
    bool must_not_wake;           /* REPORT_FLAG_WAITERS */
    struct report_writer *report; /* collects what the request does (router/forward/report.h) */
};

/* A key of a request, with its position in the order of K rows (data/keyspace/cache.h). */
struct exec_hashed_key {
    struct bytes key; /* data NULL: no key was hashed */
    uint64_t order;
};

/* Describes a request that is a step of a transaction (exec/participant/step.h). */
struct request_step {
    uint32_t shard;
    bool is_whole;          /* Its participant locks the whole shard. */
    bool writes, adds_data; /* A command of the transaction does this, in any shard. */
    uint64_t arrival_us;    /* since boot */
};

/* What a request has done. Valid when the request is complete. */
struct request_result {
    /* Log entries for which the reply waits; valid until the next dispatch_request or
     * dispatch_next_finished. */
    const struct exec_gate *gates;
    int gate_count;                /* 0: the reply may be sent at once */
    struct exec_gate own_gate;     /* memory for request_set_gate */
    struct exec_redirect redirect; /* reason EXEC_REDIRECT_NONE: this node has answered */
    int database;                  /* differs from request.database after a SELECT inside EXEC */
    bool has_failed;               /* the reply is an error */
    /* A command inside the script caused the error. The statistics of that command already include
     * the error. */
    bool is_error_counted;
    bool has_published; /* The transaction or script has published messages. */
    /* It may have caused keyspace events even if its reply has no gate: it has left no change to
     * wait for, or it was blocked. */
    bool has_ungated_events;
    /* The request has occupied this node for too long, so no other node may execute it. Also valid
     * while the request waits. Only request_clear_result resets this field. */
    bool is_poison;
    /* The transaction or script was ended and has had no effect (exec/task/undo.h). The caller must
     * not execute it again. */
    bool is_undone;
    /* The log entry with the effect of a forwarded request contains origin.earlier and the
     * reply. */
    bool is_recorded;
    uint64_t changes; /* number of changed keys */
    uint64_t busy_us; /* time that threads and other shards spent on the request, without waits */
    /* The events and messages of a task, until it ends (exec/state/events.h). If some remain when
     * the request is complete, they wait for no log entry: the caller calls events_publish_stored.
     */
    struct buf unpublished;
};

/* The caller fills it in, except for `result` and `wait`. */
struct request {
    const struct command *command;
    const struct bytes *argv;
    int argc;
    int database;
    struct session *session;
    bool keeps_access;          /* CLIENT NO-TOUCH is on */
    struct reply reply;         /* exec appends the reply here. */
    const struct queued *queue; /* the queued commands of an EXEC; NULL for other commands */
    int queue_count;
    /* The watched keys of an EXEC: if one of them has changed, EXEC fails; NULL: none. */
    struct watch_set *watches;
    bool accepts_stale; /* The client has sent READONLY, so a replica may answer reads. */
    /* The caller forwards this request even without leader_enable_forwarding. So a command for all
     * shards is not limited to those that this node leads. */
    bool can_be_forwarded;
    /* The client has left during a pause of this node, so a transaction must not commit. */
    bool is_dropped;
    /* Set by block_end_wait, and cleared by the caller. If the request is executed again, on this
     * node or on another one, it times out at once. */
    bool is_unblocked;
    bool has_cache;                   /* The client receives invalidations (CLIENT TRACKING). */
    const struct exec_origin *origin; /* NULL: the client is connected to this node */
    const struct request_step *step;  /* NULL: the request is not a step */
    /* How long the client has waited for this request at other leaders, in microseconds. The
     * timeout of a blocking command begins that much earlier. */
    uint64_t waited_us;
    /* When the client last received a reply of another node, in microseconds since boot; 0: never.
     * A replica may answer only if it has everything that was committed before. */
    uint64_t leader_reply_us;
    /* This request and those after it that may be follower reads of one shard
     * (exec/request/follower_reads.h). All had arrived at since_us, so they need only one round. */
    struct read_run {
        uint32_t count;
        uint64_t since_us;
    } read_run;
    struct exec_hashed_key hashed; /* the result of prefetch_table for a key in argv */
    /* ONCE: the token, an argument of the client (exec/request/once.h). command and argv are those
     * of the inner command. NULL: the request has no token. */
    const struct bytes *token;
    /* What a blocked command has stored for its next run (call_block): for XREAD, the id that `$`
     * meant. exec sets the state when the request is blocked. If the leadership is lost, the
     * request must be executed again with the same state. So the caller keeps the state, passes it
     * on, and frees it at last. When exec returns the request, the state depends only on committed
     * changes. Empty: none. EXEC never blocks: its state is that of watched_keys_list. */
    struct buf block_state;

    struct request_result result;
    struct request_wait wait;
};

/* Prepares the result for the next request. To be called when the caller has finished a request,
 * whether exec has executed it or not. Keeps `unpublished`. */
static inline void request_clear_result(struct request *request)
{
    struct request_result *result = &request->result;
    result->has_failed = result->is_error_counted = result->has_published = false;
    result->has_ungated_events = false;
    result->is_poison = result->is_undone = result->is_recorded = false;
    result->busy_us = 0;
}

/* Keeps the time of the first call in wait.replica_since_us. */
static inline void request_note_replica_check(struct request *request, uint64_t now_us)
{
    if (request->wait.replica_since_us == 0)
        request->wait.replica_since_us = now_us;
}

/* Makes the reply of a complete request wait for this gate only. */
static inline void request_set_gate(struct request *request, struct exec_gate gate)
{
    request->result.own_gate = gate;
    request->result.gates = &request->result.own_gate;
    request->result.gate_count = 1;
}

/* Returns the shard to which a command for all shards is limited, or SHARD_ALL. */
static inline uint32_t request_only_shard(const struct request *request)
{
    if (request->step != NULL)
        return request->step->shard;
    return request->origin == NULL ? SHARD_ALL : request->origin->only_shard;
}

enum exec_result {
    EXEC_DONE, /* The reply is complete, or request->result.redirect names another node. */
    /* The request is not complete. exec keeps it until dispatch_next_finished returns it or
     * dispatch_cancel drops it. */
    EXEC_WAITING,
};

/* Returns whether the request, or a command of its transaction, changes the catalog of the
 * cluster. */
bool request_changes_catalog(const struct request *request);

#define EXEC_BUSY_SCRIPT                                                                           \
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
#define EXEC_BUSY_FUNCTION                                                                         \
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."

/* The beginning of the error of an EXEC that has had no effect. The reason follows. */
#define EXEC_DISCARDED "EXECABORT Transaction discarded because of: "

/* ---- for exec/: kinds of requests. EXEC is classified by its queued commands. ---- */

/* Returns whether a command for all shards uses this one. */
static inline bool request_includes_shard(const struct request *request, uint32_t id)
{
    return request_only_shard(request) == SHARD_ALL || request_only_shard(request) == id;
}

/* Returns whether the command writes keys or the catalog. Scripts do not count. */
bool request_command_writes(const struct command *command);

/* Returns whether a command of the request is not RUN_LOCAL. */
bool request_uses_shards(const struct request *request);

/* Returns whether a command of the request writes. Scripts do not count. */
bool request_has_write_command(const struct request *request);

/* Like request_has_write_command, but only for commands with the flag "write" of Redis. ACL SETUSER
 * and the token of ONCE do not count. */
bool request_has_flagged_write(const struct request *request);

/* Returns whether a command or a script of the request may write. */
bool request_may_write(const struct request *request);

/* Returns whether a command of the request may need more memory. Scripts do not count. */
bool request_adds_data(const struct request *request);

/* These functions return whether a command of the request has RUN_MAKES_ROOM, and whether a command
 * or a script without this flag may write. */
bool request_has_deletes(const struct request *request);
bool request_may_do_more_than_delete(const struct request *request);

/* Returns whether a command of the request uses all keys, like KEYS. */
bool request_lists_keys(const struct request *request);

/* Returns whether a command of the request runs a script. Its fiber then needs a larger stack. */
bool request_runs_scripts(const struct request *request);
bool request_uses_services(const struct request *request);

/* ---- for exec/: the result and the wait state ---- */

/* Prepares a request that the caller has just passed to exec. */
static inline void request_begin(struct request *request)
{
    struct request_result *result = &request->result;
    request->wait = (struct request_wait){.reply_from = request->reply.out->size};
    list_init(&request->wait.link);
    list_init(&request->wait.loads);
    result->redirect.reason = EXEC_REDIRECT_NONE;
    result->database = request->database;
    result->has_failed = result->is_error_counted = result->has_published = false;
    result->has_ungated_events = false;
    result->is_undone = result->is_recorded = false;
    result->changes = result->busy_us = 0;
}

/* Copies the result of the command. */
static inline void request_note_call(struct request *request, const struct call *c)
{
    request->result.database = c->database;
    request->result.has_failed = c->has_failed;
    request->result.is_error_counted = c->is_error_counted;
    request->result.changes = c->changes;
}

static inline void request_redirect(struct request *request, struct exec_redirect to)
{
    request->result.redirect = to;
    request->result.has_failed = true;
}

/* Returns whether the state differs from the one that the origin node has last received. */
static inline bool request_update_reported_state(struct request *request, bool is_running)
{
    bool has_changed = request->wait.is_reported_running != is_running;
    request->wait.is_reported_running = is_running;
    return has_changed;
}

/* Returns whether the request waits for no other load. */
static inline bool request_end_wait_for_load(struct request *request)
{
    ASSERT(request->wait.loads_left > 0);
    return --request->wait.loads_left == 0;
}

/* Returns whether a load of the request has failed since the last call. */
static inline bool request_take_load_failure(struct request *request)
{
    bool has_failed = request->wait.has_load_failed;
    request->wait.has_load_failed = false;
    return has_failed;
}

static inline void request_set_txn(struct request *request, struct txn *txn)
{
    request->wait.txn = txn;
    request->wait.needs_coordinator = false; /* From now on, `txn` decides. */
}
