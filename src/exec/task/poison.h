/* Finds the *poison requests*, which must not be repeated by another leader, because they have
 * occupied this node for too long (router/forward/notice.h). A request can occupy a node in three
 * ways:
 *
 *   - A *step*, which is one call of dispatch_start_or_resume, blocks the event loop. Only another
 *     thread can notice this. It calls poison_inspect_step.
 *   - A script runs in slices, and holds its shard.
 *   - A long command runs on a helper thread, to which its shard is lent.
 *
 * A poison request continues to run. Only a lost leadership makes a difference: the client then
 * gets an error. Time in which the process was frozen (SIGSTOP) does not count. */
#pragma once

#include <stdatomic.h>

#include "exec/state/request.h"
#include "router/forward/notice.h"

/* A request may use the event loop or a helper thread for this long. For scripts, the limit is
 * busy-reply-threshold. */
enum { EXEC_POISON_US = 5000000 };

struct poison_detector {
    struct request *running; /* the request of the current step; NULL: none */
    uint64_t last_step;
    uint64_t counted_us; /* the time of tasks is counted up to here, in microseconds since boot */
    bool is_stopping;
    void (*notify)(void *ctx, const struct exec_origin *origin, enum forward_notice notice);
    void *notify_ctx;
    /* The current step for the other thread. The event loop writes `step` last; 0: no step. */
    _Atomic uint64_t step, origin, incarnation, number;
    _Atomic(const char *) command;
    _Atomic uint64_t overdue_step; /* written by the other thread */
};

/* The part of a task that belongs to this component. */
struct task_suspicion {
    uint64_t busy_us; /* time as a script or on a helper thread */
    bool awaits_log;  /* The task is suspended until entries are committed or flushed. */
    bool delays_stop; /* the task had begun when the node began to stop */
};

/* ---- for exec/ ---- */

/* Begins a step, and returns the request whose step is interrupted by it, or NULL. */
struct request *poison_begin_step(struct poison_detector *poison, struct request *request);
/* Ends the current step, and continues the step of `outer`. */
void poison_end_step(struct poison_detector *poison, struct request *outer);

/* Adds the time since the last turn to scripts and lent commands. To be called in each turn. */
void poison_count_time(struct exec *exec);

/* Makes the request of a task a poison request, unless it is one already. For a script over several
 * shards, which may spend nearly all its time waiting for them. */
struct task;
void poison_blame_task(struct task *task, uint64_t took_us);

/* ---- for node/ ---- */

/* Registers the function that sends a notice about a forwarded request to its origin node. */
void poison_set_notice_sender(struct exec *exec,
                              void (*notify)(void *ctx, const struct exec_origin *origin,
                                             enum forward_notice notice),
                              void *ctx);

struct exec_step {
    uint64_t id; /* differs for each step; 0: the event loop executes no request */
    /* From struct exec_origin. If `origin` is 0: a client of this node. */
    uint64_t origin, incarnation, number;
    const char *command; /* the name of the command */
};

/* Any thread may call these two functions. poison_inspect_step returns the current step.
 * poison_blame_step makes its request a poison request, unless the step has ended meanwhile. */
struct exec_step poison_inspect_step(const struct exec *exec);
void poison_blame_step(struct exec *exec, uint64_t id);

/* To be called once when the node begins to stop. A script that is running now may never end. So
 * the node keeps the leadership of its shard while poison_delay_stop returns true: until the
 * script has ended or is a poison request, which takes at most EXEC_POISON_US. The same holds for a
 * lent shard. */
void poison_begin_stopping(struct exec *exec);
bool poison_delay_stop(const struct exec *exec, uint32_t shard);

/* Returns whether a helper thread executes a poison request, so that this thread may never end. */
bool poison_include_lent(const struct exec *exec);
