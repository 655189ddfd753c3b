/* The watermark of a shard is the time of the last ROWS entry that this node has applied. The times
 * of the entries of a shard increase strictly (L10), so every entry up to the watermark is applied,
 * and no other entry will ever get such a time. The state at a time T is known as soon as no
 * watermark is lower than T.
 *
 * The watermark of an idle shard does not move. So a reader requests a time, and the leader of each
 * shard that is behind proposes an empty entry, at most one in WATERMARKS_PAUSE_US. Without
 * requests, nothing is sent or written.
 *
 *   request  shard:le32 time_us:le64          the answer is empty
 *
 * Times are Unix times in microseconds. All functions run on the loop and do not block. */
#pragma once

#include "base/util/turn_time.h"
#include "raft/group/replicas.h"
#include "raft/group/shard.h"
#include "raft/rpc/rpc.h"

enum { WATERMARKS_PAUSE_US = 100 * 1000 };

struct exec;
struct watermarks;

/* ---- for readers; shard_watermark_us returns the watermark of one shard ---- */

uint64_t watermarks_lowest_us(const struct watermarks *marks);  /* O(shards) */
uint64_t watermarks_highest_us(const struct watermarks *marks); /* O(shards) */

/* The wall clock or the highest watermark, whichever is later. O(shards) */
uint64_t watermarks_present_us(const struct watermarks *marks);

/* Requests that all watermarks of this node reach time_us. One call is enough: the request is
 * repeated until they have, also to new leaders. A time in the future counts as the present. */
void watermarks_request(struct watermarks *marks, uint64_t time_us);

/* ---- for the node ---- */

struct watermarks_options { /* all pointers are borrowed */
    struct rpc *rpc;        /* NULL: the node has no links */
    const struct turn_time *now;
    const struct replicas *replicas;
    struct exec *exec;
};

struct watermarks *watermarks_new(const struct watermarks_options *options);
void watermarks_free(struct watermarks *marks); /* NULL is legal */

/* Sends the requests that are due, and proposes the empty entries. Call this in each turn, after
 * open_entry_propose_all. */
void watermarks_update(struct watermarks *marks);

/* Returns when watermarks_update has work, in microseconds since boot; UINT64_MAX: never. */
uint64_t watermarks_deadline_us(const struct watermarks *marks);
