/* Admission decides whether a request runs now, waits in a queue, is redirected or is refused.
 *
 * No other file of exec/ makes this decision. Admission checks the leadership of the shard, leases
 * and quorum rounds (L9), suspended runs that have locked the shard, scripts that run for too long
 * (BUSY), refused writes, the backlog of unflushed rows, and the conditions for replica reads. For
 * a request that has waited, it also checks the permissions again. */
#pragma once

#include "exec/request/route.h"

enum verdict {
    ADMIT_RUN,      /* The request runs now on `shard`. NULL: on all shards of its route. */
    ADMIT_QUEUE,    /* The request waits in the queue of `shard` until that queue is woken. */
    ADMIT_REDIRECT, /* Another node must answer; request->result.redirect names the node. */
    /* The reply is the text in `error`. If `shard` is set, only the write is refused: the shard may
     * be read for the stored reply of ONCE. */
    ADMIT_REFUSE,
};

struct admission {
    enum verdict verdict;
    struct exec_shard *shard;
    const char *error;
    const char *error_prefix; /* "", or the start of Redis' error for a discarded transaction */
};

/* Decides what happens to the request. A request that waits for a quorum round is admitted again
 * later. Its request->wait keeps the number of the round, so no second round is started for it. */
struct admission exec_admit(struct exec *exec, struct request *request, struct route route);

/* Returns the error for a write command of a script, or NULL if the script may write. The first
 * write of the run decides for all later ones. */
const char *exec_get_script_write_error(struct run *run);

/* Returns whether commands for the whole database (KEYS, SCAN, DBSIZE, …) include this shard in
 * their result. */
bool exec_run_includes_shard(const struct run *run, const struct exec_shard *es);

/* Returns whether the run may read keys of this shard: the shard that its request belongs to, or
 * one that exec_run_includes_shard allows. */
bool exec_run_may_read_shard(const struct run *run, const struct exec_shard *es);

/* Returns whether commands and background jobs may change the shard now. This node must lead the
 * shard and serve requests, and no run may have locked the shard. */
bool exec_may_change_shard(const struct exec_shard *es);

/* Returns whether a request in the shard's queue may now be admitted. Called once per turn. */
bool exec_should_wake_queue(struct exec_shard *es);
