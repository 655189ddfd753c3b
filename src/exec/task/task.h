/* A task executes one request on its own fiber, until the reply is complete.
 *
 *   task_new -> task_resume -> (suspended) -> task_resume -> ... -> request complete
 *
 * The other files of this folder are the ways in which a task is suspended, undone or aborted. */
#pragma once

#include "base/os/fiber.h"
#include "exec/state/state.h"
#include "exec/task/large_requests.h"
#include "exec/task/poison.h"

/* Finds the command that a transaction or script is executing now. Returns false if there is none.
 * For the report of a crash: any thread that executes the request may call this function. */
bool task_find_inner_command(const struct request *request, struct queued *inner);

/* Frees all suspended tasks when the process ends. Their requests get no reply. */
void tasks_abandon(struct exec *exec);

/* ---- for exec/ ---- */

enum { EXEC_REFUSAL_SIZE = 256 };

/* The state of a transaction or script that may have to be undone (undo.h). */
struct task_undo {
    bool has_savepoint;   /* All changes of the task can be undone. */
    bool is_killed;       /* SCRIPT KILL or FUNCTION KILL has ended a script of the task. */
    bool may_start_again; /* as a transaction over several shards, or as its next attempt */
    bool starts_again;    /* The task has failed, but its request is admitted again. */
    struct buf error;     /* why the task has failed; empty: it has not */
};

/* A request on its own fiber, which can be suspended in the middle (suspend.h). */
struct task {
    struct list link; /* tasks->all */
    struct exec *exec;
    struct request *request;
    struct fiber *fiber;
    void (*execute)(struct task *task);
    struct call call;
    struct task_suspicion suspicion;
    struct task_memory memory;
    /* request_runs_scripts, request_may_write and request_changes_catalog are O(queued commands).
     */
    bool has_scripts, may_write, changes_catalog;

    /* If this node loses the leadership of one of these shards, the task is aborted. */
    struct shard_set shards;
    /* The shard with the keys of the task. NULL: the task has no keys, or it uses all shards. */
    struct exec_shard *shard;
    /* The task has locked its shards: no other request runs on them until the task ends. */
    bool is_exclusive;
    bool is_replica; /* The task reads shards that another node leads (replica.c). */
    /* This node leads no shard, so KEYS and similar commands read the replicas. */
    bool covers_replicas;

    bool write_check_done; /* `refusal` has the final decision about writes of scripts. */
    bool only_deletes;     /* Scripts may delete in spite of `refusal`. */
    /* The error for writes of the scripts; "": the scripts may write. */
    char refusal[EXEC_REFUSAL_SIZE];
    struct evaluation *evaluation; /* the script that is running; NULL: none */
    /* The error for other requests, after a script has run for longer than busy-reply-threshold;
     * NULL: they wait. */
    const char *busy_error;
    struct task_undo undo;
    struct buf reports; /* reports.h */

    struct lend *lend;  /* The command has moved to a helper thread; NULL: it has not. */
    bool wants_helper;  /* The task was suspended to continue on a helper thread. */
    bool keeps_objects; /* The task is suspended, and its command still has pointers to objects. */
    bool has_published; /* The task has published messages, which are sent when it is committed. */
    bool awaits_shards; /* The task coordinates, and waits for a participant or for a leader. */
    bool has_decision;  /* The task coordinates, and the open entry has its decision. */
    bool keeps_entry_open;   /* Further tasks have the same decision, and end after this one. */
    bool has_earlier_writes; /* The applied rows have all writes from before the task began. */
    bool has_ended;          /* The main function has returned. */
    bool is_aborted;         /* The task changes nothing more, and its reply is discarded. */
    /* The task was aborted on a replica, and its request is redirected to the leader. */
    bool is_redirected;
    bool is_cancelled; /* The client has disconnected, so the request must end with this task. */
    struct exec_shard *lost; /* the reason of an abort: the shard whose leadership was lost */
    const char *lost_text;   /* the error that the client gets after an abort; NULL: a redirect */
    /* Position in the ring of unapplied changes where the changes of the task start. */
    uint64_t changes_from;
    uint32_t shard_count; /* when the task began; it uses no shard that is added later */
    /* For each of these shards, the newest entry that the reply depends on. Index 0: none. */
    struct exec_gate gates[];
};

/* The tasks of all shards. */
struct tasks {
    struct list all; /* the oldest first */
    struct fiber_pool *fibers;
    struct fiber_pool *script_fibers; /* fibers with a larger stack, for scripts */
    struct list offloads;             /* active offloads, including those of aborted tasks */
    struct poison_detector poison;
    struct large_requests large_requests, large_reads;
    uint64_t service_work; /* that service_expect_work has announced in this turn */
    bool wants_flush;      /* A task waits in task_wait_until_flushed. */
};

struct tasks *tasks_new(void);
void tasks_free(struct exec *exec); /* No task may exist, and the workers must be freed. */

/* Creates the task of an admitted request, and locks its shards. `shard` has the keys of the
 * request; NULL: the task uses all shards if uses_all_shards is true, and none otherwise. The
 * caller initializes task->call, and then calls task_resume, which calls `execute` on the fiber. */
struct task *task_new(struct exec *exec, struct request *request, struct exec_shard *shard,
                      bool uses_all_shards, void (*execute)(struct task *task));

/* Starts or continues a task, either because its wait has ended or because it was aborted. Returns
 * EXEC_DONE if the task has ended and was freed. */
enum exec_result task_resume(struct task *task);

/* Returns whether the task must not be resumed, because its shard is transferred. Its entry could
 * follow TIMEOUT_NOW, and the successor would then lose the election for its shorter log. */
bool task_awaits_transfer(const struct task *task);

/* Returns the task to which the call belongs, or NULL if the command runs without a fiber. */
static inline struct task *task_of(const struct call *c)
{
    return c->env->context;
}

/* Returns the transaction that the task coordinates, or NULL. Such a task holds no shard, and its
 * call has none. task->shard is its first shard. */
static inline struct txn *task_txn(const struct task *task)
{
    return task->request->wait.txn;
}

/* Makes the open entry of the first shard the gate and the effect of a coordinator's task. */
void task_note_decision(struct task *task);

/* Returns whether a suspended task still has pointers to objects of the shard. Meanwhile no object
 * may be paged out. */
static inline bool tasks_use_objects(const struct exec_shard *es)
{
    ASSERT(es->holder == NULL || es->holder->is_exclusive);
    return es->holder != NULL && es->holder->keeps_objects;
}

/* Returns whether a suspended task is reading the replica of the shard. */
static inline bool tasks_read_replica(const struct exec_shard *es)
{
    return es->holder != NULL && es->holder->is_replica && !es->holder->is_aborted;
}

/* Returns whether this node has gained a shard since the task began. */
static inline bool task_precedes_split(const struct task *task)
{
    return task->shard_count != task->exec->shard_count;
}

static inline bool task_has_failed(const struct task *task)
{
    return task->undo.error.size > 0;
}

/* ---- scripts ---- */

/* Returns the error for a write command of a script, or NULL if the script may write. The first
 * write of the task decides for all later ones. delete_size: the log bytes of a command that only
 * deletes, otherwise 0. After an error with only_deletes, the caller must make the task fail. */
const char *task_script_write_error(struct task *task, size_t delete_size);

/* From now on, other requests for the shard of the task get this error instead of waiting. */
void task_refuse_waiting_requests(struct task *task, const char *busy_error);

/* Records that a script of the task is killed. If the task is aborted before it ends, its request
 * gets this error, and is not executed again. */
void task_note_killed_script(struct task *task, const char *error);
