/* The part of freshness.h that node/ and server/ use. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct exec;

/* A replica finds out how new its rows are by *ReadIndex rounds* (freshness.h): this node asks the
 * leader for its commit index, once for all reads that wait, and then applies its log up to there.
 *
 * freshness_begin_round returns the time of this turn if a round must begin now, or 0. The caller
 * sends the time to the node `leader`, and passes the answer to freshness_end_round. A lost round
 * is repeated. */
uint64_t freshness_begin_round(struct exec *exec, uint32_t shard, uint64_t leader);
void freshness_end_round(struct exec *exec, uint32_t shard, uint64_t round_us, uint64_t commit,
                         uint64_t time_us);
/* At the leader: returns time_us for its answer. */
uint64_t freshness_log_time_us(struct exec *exec, uint32_t shard);
/* Makes the next round begin at once, because the leader can be reached again. */
void freshness_restart_rounds(struct exec *exec, uint32_t shard);

/* Returns a time, in microseconds since boot, before which all committed entries of the shard are
 * applied, as ReadIndex rounds have shown; 0: none is known. At a leader, it is the time at which a
 * quorum last confirmed that no other node had committed entries. */
uint64_t freshness_time_us(const struct exec *exec, uint32_t shard);

/* Requests ReadIndex rounds until freshness_time_us reaches time_us, which is not in the future.
 * Returns whether the request is new. */
bool freshness_request_time(struct exec *exec, uint32_t shard, uint64_t time_us);
