/* Commands that wait until a key changes, such as BLPOP.
 *
 * If such a command finds no data, its request is blocked: it enters the queues of its keys. The
 * request runs again from its beginning when a change wakes it (data/keyspace/waiters.h), when
 * its timeout ends, or when another client sends CLIENT UNBLOCK. */
#pragma once

#include "base/util/hash_index.h"
#include "exec/state/request.h"

struct exec_shard;

/* Returns whether the request waits until a key changes, as BLPOP does. */
bool block_is_waiting(const struct request *request);
/* Returns whether the wait of a blocked request ends at a timeout, as with BLPOP key 10. */
bool block_has_deadline(const struct request *request);
/* Ends the wait of a blocked request (CLIENT UNBLOCK). The reply is the error, or the same as after
 * a timeout if error is NULL. dispatch_next_finished then returns the request. Returns false if
 * the request is not blocked. */
bool block_end_wait(struct exec *exec, struct request *request, const char *error);
/* Returns the number of blocked requests. */
uint64_t block_count_waiting(const struct exec *exec);

/* Returns when the next timeout of a blocked request ends, in microseconds since boot. UINT64_MAX:
 * there is none. */
uint64_t block_next_deadline_us(const struct exec *exec);

/* ---- for exec/ ---- */

/* The blocked requests of all shards. */
struct blocked_requests {
    struct list all;
    /* Length of `all`, plus the requests that a change has woken and that are running again. */
    uint64_t count;
    struct request **deadlines; /* binary heap of the requests with a timeout */
    size_t deadline_count, deadline_capacity;
};

/* The part of one shard. The queues of its keys are in the object cache. */
struct shard_blocking {
    /* The blocked requests with a token (ONCE). Repeated requests wait in the queue of the shard
     * until the first one is complete. */
    struct hash_index tokens;
    struct buf postponed; /* the keys of block_postpone_wake */
    uint64_t woken_count; /* requests with is_woken; they may wait for loads or locks */
    bool serves_woken;    /* between block_begin_serving_woken and block_end_serving_woken */
};

/* Blocks a request whose command has called call_block. If the request was blocked before, it keeps
 * its old positions in the queues and its old deadline. */
enum exec_result block_request(struct exec_shard *es, struct request *request,
                               const struct call *c);

/* Puts the waiter into the queues of the keys for which the blocked command waits. */
void block_join_keys(struct exec_shard *es, struct waiter *waiter, const struct call *c);

/* Returns whether a request that waits for the key might find data now. */
bool block_may_have_data(struct exec_shard *es, const struct awaited *awaited);

/* To be called before a request runs again that has waited for a key. If the leadership was lost
 * and won again in the meantime, the state that its command has stored may be wrong, and is
 * deleted. */
void block_check_state(const struct exec_shard *es, struct request *request);

/* Removes the request from the queues of its keys. To be called when the request is complete or
 * cancelled. */
void block_leave_keys(struct exec *exec, struct request *request);

/* Returns whether another request with the token of this one is blocked. */
bool block_has_token(const struct exec_shard *es, const struct request *request);

/* Makes all blocked requests of the shard ready, because it no longer executes them. */
void block_wake_all(struct exec_shard *es);

/* The woken requests of a shard run between these two calls. block_begin_serving_woken returns
 * false if they are running already, so the caller must not run any. */
MUST_USE bool block_begin_serving_woken(struct exec_shard *es);
void block_end_serving_woken(struct exec_shard *es);

/* For a result of waiters_take_woken that is not remote. Returns its request, which must run now,
 * or NULL if the change brought no data for it. */
struct request *block_take_woken(struct exec_shard *es, struct waiter *waiter,
                                 const struct awaited *awaited);

/* Keeps the wake-up of a key that a transaction may change until block_repeat_postponed_wakes,
 * which each release of locks calls. */
void block_postpone_wake(struct exec_shard *es, const struct awaited *awaited);
void block_repeat_postponed_wakes(struct exec_shard *es);

/* Wakes the blocked requests whose timeout has ended. */
void block_wake_timed_out(struct exec *exec);

/* Gives a request that has waited this error as its result. The caller ends the wait. */
void block_fail_request(struct request *request, const char *error);
