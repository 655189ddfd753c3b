/* A run executes one request on its own fiber, until the reply is complete.
 *
 *   task_new -> task_resume -> (suspended) -> task_resume -> ... -> request complete
 *
 * The other files of this folder are the ways in which a run is suspended, undone or aborted. */
#pragma once

#include "exec/state/state.h"
#include "exec/task/culprits.h"
#include "exec/task/fiber.h"

/* Finds the command that a transaction or script is executing now. Returns false if there is none.
 * For the report of a crash: any thread that executes the request may call this function. */
bool task_find_inner_command(const struct request *request, struct queued *inner);

/* Frees all suspended runs when the process ends. Their requests get no reply. */
void tasks_abandon(struct exec *exec);

/* ---- for exec/ ---- */

enum { EXEC_REFUSAL_SIZE = 256 };

/* The state of a transaction or script that may have to be undone (undo.h). */
struct run_undo {
    bool has_savepoint;   /* All changes of the run can be undone. */
    bool is_killed;       /* SCRIPT KILL or FUNCTION KILL has ended a script of the run. */
    bool may_start_again; /* as a transaction over several shards, or as its next attempt */
    bool starts_again;    /* The run has failed, but its request is admitted again. */
    struct buf error;     /* why the run has failed; empty: it has not */
};

/* A request on its own fiber, which can be suspended in the middle (suspend.h). */
struct run {
    struct list link; /* runs->all */
    struct exec *exec;
    struct request *request;
    struct fiber *fiber;
    void (*execute)(struct run *run);
    struct call call;
    struct run_suspicion suspicion;
    bool has_scripts; /* request_runs_scripts, which is O(queued commands) */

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
    struct evaluation *evaluation; /* the script that is running; NULL: none */
    /* The error for other requests, after a script has run for longer than busy-reply-threshold;
     * NULL: they wait. */
    const char *busy_error;
    struct run_undo undo;
    struct buf reports; /* reports.h */

    struct lend *lend;  /* The command has moved to a helper thread; NULL: it has not. */
    bool wants_helper;  /* The run was suspended to continue on a helper thread. */
    bool keeps_objects; /* The run is suspended, and its command still has pointers to objects. */
    bool has_published; /* The run has published messages, which are sent when it is committed. */
    bool awaits_shards; /* The run coordinates, and waits for a part or for a leader. */
    bool has_decision;  /* The run coordinates, and the open entry has its decision. */
    bool has_ended;     /* The main function has returned. */
    bool is_aborted;    /* The run changes nothing more, and its reply is discarded. */
    /* The run was aborted on a replica, and its request is redirected to the leader. */
    bool is_redirected;
    bool is_cancelled; /* The client has disconnected, so the request must end with this run. */
    struct exec_shard *lost; /* the reason of an abort: the shard whose leadership was lost */
    const char *lost_text;   /* the error that the client gets after an abort; NULL: a redirect */
    uint64_t changes_from;   /* position in the ahead ring where the changes of the run start */
    /* For each shard, the newest entry that the reply depends on. Index 0: none. */
    struct exec_gate gates[];
};

/* The runs of all shards. */
struct runs {
    struct list all; /* the oldest first */
    struct fiber_pool *fibers;
    struct fiber_pool *script_fibers; /* fibers with a larger stack, for scripts */
    struct list offloads;             /* active offloads, including those of aborted runs */
    struct culprits culprits;
    bool wants_flush; /* A run waits in task_wait_until_flushed. */
};

struct runs *runs_new(void);
void tasks_free(struct exec *exec); /* No run may exist, and the workers must be freed. */

/* Creates the run of an admitted request, and locks its shards. `shard` has the keys of the
 * request; NULL: the run uses all shards if uses_all_shards is true, and none otherwise. The caller
 * initializes run->call, and then calls task_resume, which calls `execute` on the fiber. */
struct run *task_new(struct exec *exec, struct request *request, struct exec_shard *shard,
                     bool uses_all_shards, void (*execute)(struct run *run));

/* Starts or continues a run, either because its wait has ended or because it was aborted. Returns
 * EXEC_DONE if the run has ended and was freed. */
enum exec_result task_resume(struct run *run);

/* Returns the run to which the call belongs, or NULL if the command runs without a fiber. */
static inline struct run *run_of(const struct call *c)
{
    return c->env->context;
}

/* Returns the transaction that the run coordinates, or NULL. Such a run holds no shard, and its
 * call has none. run->shard is its first shard. */
static inline struct txn *task_txn(const struct run *run)
{
    return run->request->wait.txn;
}

/* Makes the open entry of the first shard the gate and the effect of a coordinator's run. */
void task_note_decision(struct run *run);

/* Returns whether a suspended run still has pointers to objects of the shard. Meanwhile no object
 * may be paged out. */
static inline bool tasks_use_objects(const struct exec_shard *es)
{
    ASSERT(es->holder == NULL || es->holder->is_exclusive);
    return es->holder != NULL && es->holder->keeps_objects;
}

/* Returns whether a suspended run is reading the replica of the shard. */
static inline bool tasks_read_replica(const struct exec_shard *es)
{
    return es->holder != NULL && es->holder->is_replica && !es->holder->is_aborted;
}

static inline bool task_has_failed(const struct run *run)
{
    return run->undo.error.size > 0;
}

/* ---- scripts ---- */

/* Returns the error for a write command of a script, or NULL if the script may write. The first
 * write of the run decides for all later ones. */
const char *task_script_write_error(struct run *run);

/* From now on, other requests for the shard of the run get this error instead of waiting. */
void task_refuse_waiting_requests(struct run *run, const char *busy_error);

/* Records that a script of the run is killed. If the run is aborted before it ends, its request
 * gets this error, and is not executed again. */
void task_note_killed_script(struct run *run, const char *error);
