/* A *remote waiter* stands in the queues of the keys of one shard for a request that is blocked at
 * its coordinator, because its keys are in several shards. It is found by the age of the request,
 * so it keeps its place while the request makes further attempts.
 *
 *   ASLEEP --a key has data: WAKE--> WOKEN --a step arrives--> RETRYING --PREPARE--> removed
 *      ^                                                          |
 *      +------------------- the step blocks again ----------------+
 *
 * No wake-up is lost, because a waiter only falls asleep while its attempt locks the keys, and has
 * found no data in them.
 *
 * A woken waiter *reserves* its key with a lock until its step arrives, so that no later request
 * takes the data first. The reservation counts as older than all transactions. So a transaction
 * that has locks never waits for it, and nothing deadlocks. */
#pragma once

#include "commands/core/call.h"
#include "data/keyspace/waiters.h"
#include "exec/txn/message.h"

struct exec;
struct exec_shard;

/* The attempt whose step has blocked, and the node of its coordinator. */
struct remote_origin {
    uint64_t node;
    struct txn_id id;
    struct txn_age age;
};

/* Create and free exec.remote_waiters. REQUIRES for the second: all waiters are dropped. */
struct remote_waiters *remote_waiters_new(void);
void remote_waiters_free(struct exec *exec);

bool remote_waiters_exist(const struct exec_shard *es);

/* Adds a waiter for the keys of a command that has called call_block, or lets the waiter of this
 * age sleep again. REQUIRES: the participant of the attempt locks these keys. */
void remote_waiters_add(struct exec_shard *es, struct remote_origin origin, const struct call *c);

/* To be called directly before a step takes its locks. Ends the reservation of its request. */
void remote_waiters_note_step(struct exec_shard *es, struct txn_age age);

/* To be called when a participant is asked to vote or to commit. Unless it has blocked again, its
 * request no longer waits, and the next waiter is woken before any other request gets the keys. */
void remote_waiters_note_last_step(struct exec_shard *es, struct txn_age age);

/* To be called when a participant has ended. */
void remote_waiters_note_unlock(struct exec_shard *es, struct txn_age age);

/* Removes the waiter that this attempt has added, unless a later attempt has taken it over. */
void remote_waiters_end(struct exec_shard *es, struct txn_id id);

/* Removes the waiters of a coordinator whose link is lost. Node 0: all waiters. */
void remote_waiters_drop(struct exec_shard *es, uint64_t node);

/* For a result of waiters_take_woken that is_remote. If a transaction may change the key, the
 * wake-up is postponed (block_postpone_wake). */
void remote_waiter_wake(struct waiter *waiter, const struct awaited *awaited);

/* Removes the woken waiters whose step has not arrived in time, for instance during CLIENT PAUSE,
 * so that they delay nobody. Their requests lose only their places. */
void remote_waiters_drop_late(struct exec *exec);
