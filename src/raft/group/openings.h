/* Opens the LevelDB databases of the shards on several threads. Each opening waits for several
 * syncs, so one after the other, many shards would take seconds. */
#pragma once

#include "raft/group/replicas.h"

struct shard_openings;

/* Begins to open the shards with these options, which are borrowed. With threads 0, each shard is
 * opened by shard_openings_next, on the caller's thread. `measure_us` may be NULL. */
struct shard_openings *shard_openings_begin(const struct shard_options *options, uint32_t count,
                                            int threads, uint64_t (*measure_us)(void));

/* Like shard_open, for the next shard in the order of the ids. *duration_us is the time that the
 * opening of its rows has taken. */
MUST_USE bool shard_openings_next(struct shard_openings *openings, struct shard **out,
                                  uint64_t *duration_us, struct buf *error);

/* Waits for the threads, and closes the shards that shard_openings_next has not returned. */
void shard_openings_end(struct shard_openings *openings);

/* Opens the tables of LevelDB, for all shards in rotation, until none is closed or duration_max_us
 * have passed. The first commands then need not open them. REQUIRES: no turn has run yet. */
void shard_open_tables(const struct replicas *replicas, uint64_t duration_max_us,
                       uint64_t (*measure_us)(void));
