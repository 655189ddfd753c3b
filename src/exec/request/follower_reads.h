/* A *follower read* is a short read that a follower answers without READONLY. It waits for a
 * ReadIndex round, and uses the time of the leader, so its reply is one that the leader could have
 * given. One round serves all reads that wait.
 *
 * The leader still executes a read if that is as cheap (the read is alone, a key is cold, the
 * follower lags), or if the read has an effect there (a key has expired, a use decides about
 * eviction). */
#pragma once

#include "exec/replica/freshness.h"

/* FRESHNESS_LATE: the request must be forwarded. REQUIRES: another node leads the shard, and
 * request->read_run.count is not 0. */
enum freshness_verdict follower_reads_check(struct exec_shard *es, struct request *request);

/* Returns the log time at which such a read takes effect, in microseconds. */
uint64_t follower_reads_time_us(const struct exec_shard *es);
