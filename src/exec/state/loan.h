/* Lends the hot memory of a shard to a helper thread. Until the thread returns it, es->hot is NULL.
 *
 * What the event loop would do with the hot memory waits meanwhile: committed entries of the shard
 * are not applied, loads are not finished, and a lost leadership is not processed. If the loop
 * cannot wait, for instance because CONFIG SET changes the limits, it blocks until the thread
 * returns the shard (exec_take_shard_back).
 *
 * Sizes and counts are needed at any time, for INFO and for the limits of all shards together. The
 * functions at the end of this header return them whether the shard is lent or not. */
#pragma once

#include "exec/state/state.h"
#include "data/keyspace/paged_values.h"

/* Submits the job of the request, whose run holds the shard, to the readers. The `done` function of
 * the job must call exec_end_loan. REQUIRES: the job queue has room. */
void exec_lend_shard(struct exec_shard *es, struct job *job, struct request *request);

/* Takes the hot memory back, completes the held jobs, and wakes the request. */
void exec_end_loan(struct exec_shard *es);

/* Blocks until the helper thread has returned the shard. Does nothing if the shard is not lent. */
void exec_take_shard_back(struct exec_shard *es);

/* Only takes the hot memory back. To be called when the process ends, after the helper threads. */
void exec_abandon_loan(struct exec_shard *es);

/* For a completed job whose result changes hot memory. If the shard is lent, keeps the job, returns
 * true, and calls `done` when the shard is returned. */
MUST_USE bool exec_hold_job_if_lent(struct exec_shard *es, struct job *job, job_fn *done);

/* ---- measuring a shard; while it is lent, the results are those of the moment before ---- */

struct shard_memory {
    uint64_t all;    /* hot_memory */
    uint64_t tokens; /* hot_token_memory */
};
struct shard_memory exec_memory_of_shard(const struct exec_shard *es);
uint64_t exec_data_size_of_shard(const struct exec_shard *es); /* hot_data_size */
uint64_t exec_garbage_count_of_shard(const struct exec_shard *es);
struct hot_filters exec_filters_of_shard(const struct exec_shard *es);
struct paged_totals exec_paged_totals_of_shard(const struct exec_shard *es);

/* The result has no average TTL. */
struct exec_database_counts exec_database_counts_of_shard(const struct exec_shard *es,
                                                          int database);

/* Returns the log index of the newest entry with changes that are not applied; 0: none. Unlike
 * hot_last_change_index, it includes changes of records. */
uint64_t exec_last_change_index(const struct exec_shard *es);
