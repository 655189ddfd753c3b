/* Executes long commands on a helper thread, so that the event loop continues meanwhile.
 *
 * A command that will take longer than a few milliseconds moves to a helper thread together with
 * its fiber (call_expect_work). Its run has locked the shard, and the event loop lends the hot
 * memory of the shard to the thread: until the thread returns it, es->hot is NULL.
 *
 *     event loop   ... run ... | other shards, PING, links, log ...          | run ends, reply
 *     thread                   | command changes hot memory, encodes rows    |
 *
 * What the event loop would do with the hot memory waits until the shard is returned: committed
 * entries of the shard are not applied, loads are not finished, and a lost leadership is not
 * processed. If it cannot wait, for instance because CONFIG SET changes the limits, the event loop
 * blocks until the thread returns the shard (exec_take_shard_back). */
#pragma once

#include "exec/internal.h"

/* Returns whether a helper thread uses the hot memory of the shard now. */
static inline bool exec_is_lent(const struct exec_shard *es)
{
    return es->lent != NULL;
}

/* Implements call_env.begin_long_work and call_env.end_long_work. */
enum call_thread exec_move_command_to_helper(struct call *c);
void exec_return_command_to_loop(struct call *c);

/* Closes and proposes the open entry of the run. If the entry is large, a helper thread encodes its
 * rows. Called on the fiber of the run, after its last change. Ends the savepoint of the run. */
void exec_close_entry_of_run(struct run *run);

/* Submits the job that continues the run on a helper thread. Called when the fiber of the run was
 * suspended with run->wants_helper. */
void exec_lend_shard(struct run *run);

/* Blocks until the helper thread has returned the shard. Does nothing if the shard is not lent. */
void exec_take_shard_back(struct exec_shard *es);

/* Takes the shard back without continuing the run. To be called when the process ends, after the
 * helper threads have ended. */
void exec_abandon_lend(struct exec_shard *es);

/* For a completed job whose result changes hot memory. If the shard is lent, keeps the job, returns
 * true, and calls `done` when the shard is returned. */
MUST_USE bool exec_hold_job_if_lent(struct exec_shard *es, struct job *job, job_fn *done);

/* Sizes of the hot memory for statistics, as of the moment when the shard was lent. */
struct lent_figures {
    struct exec_database_counts databases[HOT_DATABASES];
    uint64_t memory;
    uint64_t memory_after_evictions; /* exec/background/evict.h */
    uint64_t data;
    uint64_t garbage_count;
    uint64_t last_change_index;
    struct hot_filters filters;
};
const struct lent_figures *exec_lent_figures(const struct exec_shard *es);

/* Returns the log index of the newest entry with changes that are not applied; 0: none. Unlike
 * hot_last_change_index, it includes changes of records, and works while the shard is lent. */
uint64_t exec_last_change_index(const struct exec_shard *es);

/* Returns the counts of one shard, without the average TTL (counters.c). */
struct exec_database_counts exec_database_counts_of_shard(const struct exec_shard *es,
                                                          int database);
