/* With one shard, the requests that a change wakes are served before the next command of its
 * client. A request that is blocked over several shards needs a transaction for this, which may
 * wake further ones. A *chain* waits for all of that, and then lets the cause of the change
 * continue:
 *
 *   LPUSH a --held--> chain in shard A --WAKE--> BLMOVE a b --commit--> chain in shard B --WAKE-->
 * …
 *       ^-- released ------+   ^------ENDS_WAIT------+   ^-------SERVED-------+
 *
 * This is the termination detection of Dijkstra and Scholten (1980). exec/coordinator/waiters.c has
 * the part of the transactions. A chain locks nothing, so other clients may see its steps. */
#pragma once

#include "exec/state/request.h"
#include "exec/txn/message.h"

/* No cause waits longer, for instance if CLIENT PAUSE delays a woken request, or a message is lost.
 */
enum { CHAIN_WAIT_MAX_US = 2000000 };

struct chains *chains_new(struct exec *exec); /* for exec.chains */
void chains_free(struct chains *chains);      /* does not use the held requests */

/* These functions are called directly after a change that may have woken requests of the shard.
 * When those are served, the first releases a complete request (schedule_hold), and the second
 * sends SERVED to the coordinator of a transaction. */
enum exec_result chains_hold_request(struct exec_shard *es, struct request *request);
void chains_report_to(struct exec_shard *es, uint64_t node, struct txn_id id);

/* To be called when WAKE is sent to the blocked attempt, and when its wait ends. */
void chains_note_wake(struct exec_shard *es, struct txn_id id);
void chains_note_served(struct exec_shard *es, struct txn_id id);

/* To be called after the woken requests of the shards have run. O(1) without new chains. */
void chains_continue(struct chains *chains);

/* These functions end chains without waiting: all of a shard, and those whose limit is at
 * most this time since boot. */
void chains_end_all(struct exec_shard *es);
void chains_end_due(struct chains *chains, uint64_t until_us);
