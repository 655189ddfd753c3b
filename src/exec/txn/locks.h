/* The locks of one shard, in the memory of its leader. An *owner* is the participant of a
 * transaction, or a request for this shard alone, which only waits until nobody locks its keys.
 *
 * Readers share a lock. An owner takes all locks of one call at once, or none. It is delayed by
 * conflicting holders, and by older owners that wait for a conflicting lock, so nothing starves. A
 * transaction that has locks waits only for younger holders and for prepared ones, and dies at any
 * other conflict (wait-die). So nothing deadlocks.
 *
 * The costs are O(1) for each key, plus the number of owners that hold or await this key. */
#pragma once

#include "base/util/list.h"
#include "exec/txn/message.h"

struct locks;

/* The caller provides the memory, which must not move, and calls lock_owner_init. */
struct lock_owner {
    struct txn_age age;
    struct list held, awaited; /* struct lock_claim */
    struct list ready_link;    /* locks->ready */
    bool is_prepared;
};

enum lock_scope {
    LOCK_KEYS,        /* the given keys, which may be none */
    LOCK_WHOLE_SHARD, /* conflicts with every other owner */
    /* For KEYS, SCAN and DBSIZE: conflicts with the owners that have an exclusive lock. */
    LOCK_READ_SHARD,
};

struct lock_request {
    enum lock_scope scope;
    struct bytes keys; /* txn_lock_next; a key may occur twice, or be held already; copied */
    bool may_wait;     /* The owner has no lock in any shard, so it never dies. */
};

enum lock_verdict {
    LOCK_GRANTED,
    /* The owner waits. When locks_next_ready returns it, it must repeat the call or release all. */
    LOCK_WAITS,
    LOCK_DIES, /* The owner waits for nothing, and keeps its earlier locks. */
};

struct locks *locks_new(uint64_t hash_seed);
void locks_free(struct locks *locks); /* NULL is legal. REQUIRES: locks_are_idle. */

void lock_owner_init(struct lock_owner *owner, struct txn_age age);

/* Takes locks for a participant. Unless the result is LOCK_GRANTED, *conflict is the refused lock,
 * and points into request->keys; its key has the data NULL if the conflict is about the whole
 * shard. */
MUST_USE enum lock_verdict locks_acquire(struct locks *locks, struct lock_owner *owner,
                                         const struct lock_request *request,
                                         struct txn_lock *conflict);

/* For a request of one shard, which holds the shard itself while it runs: like locks_acquire with
 * may_wait, but takes nothing. Returns true if the request may run now. */
MUST_USE bool locks_pass(struct locks *locks, struct lock_owner *owner,
                         const struct lock_request *request);

/* From now on the owner needs no further lock in any shard, so everybody may wait for it. */
void locks_set_prepared(struct lock_owner *owner);

/* Releases all locks of the owner, and ends its wait. Legal if it has neither. */
void locks_release(struct locks *locks, struct lock_owner *owner);

/* Returns a waiting owner whose verdict may have changed, or NULL. It keeps its place. */
struct lock_owner *locks_next_ready(struct locks *locks);

/* Returns whether nobody holds or awaits a lock. */
bool locks_are_idle(const struct locks *locks);
/* Returns whether an owner other than `own` (may be NULL) holds a lock that conflicts with this
 * one. For background work, and for keys that a script has not declared. */
bool locks_conflict(const struct locks *locks, const struct lock_owner *own, struct txn_lock lock);
/* Returns whether a prepared owner holds the key in any mode, or the whole shard. */
bool locks_has_prepared_holder(const struct locks *locks, struct txn_lock lock);
/* Returns whether the waiter awaits a lock that conflicts with one of the holder. */
bool locks_is_delayed_by(const struct lock_owner *waiter, const struct lock_owner *holder);
/* Returns the owner that holds the whole shard, or NULL. */
const struct lock_owner *locks_whole_holder(const struct locks *locks);
/* Returns the number of key locks that are held. */
uint64_t locks_count(const struct locks *locks);

/* Appends the key locks that the owner holds, for txn_lock_next. */
void locks_append_held(const struct lock_owner *owner, struct buf *out);
