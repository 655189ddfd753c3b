/* Finds the requests that must not be repeated by another leader, because they have occupied
 * this node for too long (router/forward/notice.h). A request can occupy a node in three ways:
 *
 *   - A *step*, which is one call of dispatch_start_or_resume, blocks the event loop. Only another
 *     thread can notice this. It calls culprits_inspect_step.
 *   - A script runs in slices, and holds its shard.
 *   - A long command runs on a helper thread, to which its shard is lent.
 *
 * A culprit continues to run. Only a lost leadership makes a difference: the client then gets an
 * error. Time in which the process was frozen (SIGSTOP) does not count. */
#pragma once

#include <stdatomic.h>

#include "exec/state/request.h"
#include "router/forward/notice.h"

/* A request may use the event loop or a helper thread for this long. For scripts, the limit is
 * busy-reply-threshold. */
enum { EXEC_CULPRIT_US = 5000000 };

struct culprits {
    struct request *running; /* the request of the current step; NULL: none */
    uint64_t last_step;
    uint64_t counted_us; /* the time of runs is counted up to here, in microseconds since boot */
    bool is_stopping;
    void (*notify)(void *ctx, const struct exec_origin *origin, enum forward_notice notice);
    void *notify_ctx;
    /* The current step for the other thread. The event loop writes `step` last; 0: no step. */
    _Atomic uint64_t step, home, incarnation, number;
    _Atomic(const char *) command;
    _Atomic uint64_t overdue_step; /* written by the other thread */
};

/* The part of a run that belongs to this component. */
struct run_suspicion {
    uint64_t busy_us; /* time as a script or on a helper thread */
    bool awaits_log;  /* The run is suspended until entries are committed or flushed. */
    bool delays_stop; /* the run had begun when the node began to stop */
};

/* ---- for exec/ ---- */

/* Begins a step, and returns the request whose step is interrupted by it, or NULL. */
struct request *culprits_begin_step(struct culprits *culprits, struct request *request);
/* Ends the current step, and continues the step of `outer`. */
void culprits_end_step(struct culprits *culprits, struct request *outer);

/* Adds the time since the last turn to scripts and lent commands. To be called in each turn. */
void culprits_count_time(struct exec *exec);

/* Makes the request of a run a culprit, unless it is one already. For a script over several shards,
 * which may spend nearly all its time waiting for them. */
struct run;
void culprits_blame_task(struct run *run, uint64_t took_us);

/* ---- for node/ ---- */

/* Registers the function that sends a notice about a forwarded request to its home. */
void culprits_set_notice_sender(struct exec *exec,
                                void (*notify)(void *ctx, const struct exec_origin *origin,
                                               enum forward_notice notice),
                                void *ctx);

struct exec_step {
    uint64_t id; /* differs for each step; 0: the event loop executes no request */
    /* These fields are those of struct exec_origin. home 0: a client of this node. */
    uint64_t home, incarnation, number;
    const char *command; /* the name of the command */
};

/* Any thread may call these two functions. culprits_inspect_step returns the current step.
 * culprits_blame_step makes its request a culprit, unless the step has ended meanwhile. */
struct exec_step culprits_inspect_step(const struct exec *exec);
void culprits_blame_step(struct exec *exec, uint64_t id);

/* To be called once when the node begins to stop. A script that is running now may never end. So
 * the node keeps the leadership of its shard while culprits_delay_stop returns true: until the
 * script has ended or is a culprit, which takes at most EXEC_CULPRIT_US. The same holds for a lent
 * shard. */
void culprits_begin_stopping(struct exec *exec);
bool culprits_delay_stop(const struct exec *exec, uint32_t shard);

/* Returns whether a helper thread executes a culprit, so that this thread may never end. */
bool culprits_include_lent(const struct exec *exec);
