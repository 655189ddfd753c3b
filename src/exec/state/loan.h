/* Lends the object cache of a shard to a helper thread. Until the thread returns it, es->cache is
 * NULL.
 *
 * What the event loop would do with the object cache waits meanwhile: committed entries of the
 * shard are not applied, loads are not finished, and a lost leadership is not processed. If the
 * loop cannot wait, for instance because CONFIG SET changes the limits, it blocks until the thread
 * returns the shard (loan_take_back).
 *
 * Sizes and counts are needed at any time, for INFO and for the limits of all shards together. The
 * functions at the end of this header return them whether the shard is lent or not. For a remote
 * shard, the sizes of the data and the numbers of keys are those of its leader. */
#pragma once

#include "data/keyspace/paged_values.h"
#include "exec/state/state.h"

/* Sets *index to the newest log entry with changes that this node executed, including the open
 * entry, and returns true. If this node does not lead the shard, sets *index to 0 and returns
 * whether it has lost the leadership after since_us (microseconds since boot). */
MUST_USE bool loan_newest_executed_index(const struct exec *exec, uint32_t shard, uint64_t since_us,
                                         uint64_t *index);

/* ---- for exec/ ---- */

/* Submits the job of the request, whose task holds the shard, to the readers. The `done` function
 * of the job must call loan_end. REQUIRES: the job queue has room. */
void loan_begin(struct exec_shard *es, struct job *job, struct request *request);

/* Takes the object cache back, completes the held jobs, and wakes the request. */
void loan_end(struct exec_shard *es);

/* Blocks until the helper thread has returned the shard. Does nothing if the shard is not lent. */
void loan_take_back(struct exec_shard *es);

/* For a completed job whose result changes the object cache. If the shard is lent, keeps the job,
 * returns true, and calls `done` when the shard is returned. */
MUST_USE bool loan_hold_job(struct exec_shard *es, struct job *job, job_fn *done);

/* ---- measuring a shard; while it is lent, the results are those of the moment before ---- */

struct shard_memory {
    uint64_t all;    /* cache_memory */
    uint64_t tokens; /* cache_token_memory */
};
struct shard_memory loan_shard_memory(const struct exec_shard *es);
uint64_t loan_shard_garbage_count(const struct exec_shard *es);
struct cache_filters loan_shard_filters(const struct exec_shard *es);
struct paged_totals loan_shard_paged_totals(const struct exec_shard *es);

/* Returns the first database in use with at least the number `from`; DATABASE_MAX: none. */
int loan_shard_next_database(const struct exec_shard *es, int from);

/* The result has no average TTL. */
struct exec_database_counts loan_shard_database_counts(const struct exec_shard *es, int database);

/* For the sums of all shards, in INFO and for maxdata. These functions use the summary of the
 * leader (remote_shard.h) if it is newer than the replica, so no read of a client may use them.
 * Numbers from before the last split of the shard are 0, because they include the keys of the
 * child. */
uint64_t loan_shard_data_size(const struct exec_shard *es);
struct cache_key_counts loan_shard_key_counts(const struct exec_shard *es);
int loan_shard_next_newest_database(const struct exec_shard *es, int from);
struct exec_database_counts loan_shard_newest_counts(const struct exec_shard *es, int database);

/* Returns the log index of the newest entry with changes that are not applied; 0: none. Unlike
 * cache_last_change_index, it includes changes of the catalog. */
uint64_t loan_last_change_index(const struct exec_shard *es);
