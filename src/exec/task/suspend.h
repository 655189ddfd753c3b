/* Suspends a task in the middle of a command.
 *
 * Every such wait uses task_suspend. That function closes the open log entry before the wait and
 * opens a new one afterwards, if the task has changed nothing. It also discards cached look-ups of
 * the command, and reports whether the task may continue. A command that waits through the
 * functions below cannot omit one of these steps. */
#pragma once

#include "exec/task/task.h"

/* How a suspension ended. */
enum task_wake {
    TASK_WOKEN,  /* The wait is over, and the task continues. */
    TASK_FAILED, /* The task continues, but the rows that it waited for cannot be read. */
    /* The command must return at once and change nothing more. Its reply is discarded. */
    TASK_ABORTED,
};

/* Whether the command still has pointers to objects when its task continues. */
enum task_keeps {
    TASK_KEEPS_NOTHING, /* The command looks up its keys again. */
    /* The command keeps pointers to objects, so no object of the shard is paged out. If the
     * leadership is lost, the task ends before the objects are freed. */
    TASK_KEEPS_OBJECTS,
};

/* Suspends the task until schedule_ready is called for its request. */
MUST_USE enum task_wake task_suspend(struct task *task, enum task_keeps keeps);

/* Suspends the task until the next turn. Used to wait for something that wakes no task: a full
 * job queue, or a LevelDB that is being reopened. */
MUST_USE enum task_wake task_wait_for_next_turn(struct task *task, enum task_keeps keeps);

/* The same for a task that waits until entries are committed or flushed. This time does not count
 * as the task's own, so a slow disk or network makes no poison request of it (poison.h). */
MUST_USE enum task_wake task_wait_for_log(struct task *task);

/* Suspends a task of one shard until it may continue as a large request, if it is one
 * (large_requests.h). Returns whether it has waited. It may be aborted or killed afterwards. */
bool task_wait_if_large(struct task *task, enum task_keeps keeps);

/* The same for a command that needs about `size` bytes, and keeps its objects. Returns false if the
 * command is aborted; it may then start again. */
MUST_USE bool task_reserve_memory(struct task *task, uint64_t size);

/* For a coordinator. task_wait_for_other_shards is task_suspend for a time that does not count as
 * the task's own. task_wait_for_own_shard returns when the holder of the first shard has ended,
 * or else in the next turn. */
MUST_USE enum task_wake task_wait_for_other_shards(struct task *task);
MUST_USE enum task_wake task_wait_for_own_shard(struct task *task, bool awaits_holder);

/* Suspends the task until all loads that the request has joined are finished. */
MUST_USE enum task_wake task_wait_for_loads(struct task *task, enum task_keeps keeps);

/* Loads a cold key of the shard and waits for it. `object` is the key's object in memory, or
 * NULL. */
MUST_USE enum task_wake task_load_key_and_wait(struct task *task, struct exec_shard *es,
                                               struct keyspace *keyspace, uint64_t order,
                                               struct bytes key, struct object *object,
                                               bool needs_value);

/* Proposes the changes of earlier requests as an entry of their own, so that their replies need not
 * wait for the task. Has no effect if the task has changed data without a savepoint (undo.h). */
void task_separate_earlier_changes(struct task *task);

/* Returns whether the task, which has locked one shard, has changed data of this shard. */
bool task_has_changes(const struct task *task);

/* Proposes the open entry of the task's shard, and waits until all entries are applied that the
 * command has read, or until no majority stores them (exec_stall.is_commit). The task must not have
 * changed anything except for deleting expired keys. */
MUST_USE enum task_wake task_wait_until_committed(struct task *task);

/* Waits until all entries of the shards that the task holds are applied, and their rows are in
 * LevelDB. Their entries must be closed. */
MUST_USE enum task_wake task_wait_until_flushed(struct task *task);

/* Implements call_env.load_cold_key. */
bool task_load_cold_key(struct call *c, uint64_t order, struct bytes key, bool needs_value);

/* Aborts the task: it changes nothing more, and its reply is discarded. The reason is the shard
 * `lost`, which this node no longer leads or whose replica it can no longer read. */
void task_abort(struct task *task, struct exec_shard *lost);

/* Aborts a task that reads a replica, and redirects its request to the leader. task_abort would
 * restart the request on this node instead. */
void task_redirect(struct task *task);

/* If this replica read is aborted, its request does not start again on this node. */
void task_forbid_restart(struct task *task);

/* Records that the client has disconnected. The task continues. */
void task_note_cancelled(struct task *task);
