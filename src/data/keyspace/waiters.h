/* This table records which clients wait for a change of which keys (BLPOP and similar commands). It
 * exists only on the leader, has no rows, and costs nothing while no client waits.
 *
 * Waiters for the same part of a key (a list, or new entries for one consumer group) share a queue,
 * in the order of their arrival. A change of the key wakes only the first waiter: if it does not
 * find an element, the others would not find one either. When the first waiter leaves the queue,
 * with or without a result, the next one is woken. So a change costs O(1), however many clients
 * wait. A waiter that needs several elements may leave some that are enough for the next waiter. It
 * calls waiters_pass_on. */
#pragma once

#include "base/util/bytes.h"
#include "base/util/list.h"

struct waiters;

/* Embedded in the struct that waits. Call waiter_init before use. */
struct waiter {
    struct list places; /* one place for each key */
    bool is_remote;     /* The request is blocked in another shard, or on another node. */
};

/* What a waiter waits for. This struct does not own the bytes of `key` and `group`. */
struct awaited {
    int database;
    struct bytes key;
    uint8_t type;       /* enum object_type */
    bool is_shared;     /* false: the waiter has a queue of its own, and every change wakes it */
    struct bytes group; /* consumer group of a stream; otherwise empty */
    bool is_claim;      /* also waits for pending entries of the group */
};

/* hash_seed: must be secret, because clients choose the keys. */
struct waiters *waiters_new(uint64_t hash_seed);
void waiters_free(struct waiters *waiters); /* REQUIRES: no client waits. NULL is legal */

void waiter_init(struct waiter *waiter);
void waiter_init_remote(struct waiter *waiter);

/* Makes the waiter wait for one more key. Adding a key again changes nothing. O(1). REQUIRES: no
 * other waiter was added since the first key of this waiter was added. */
void waiters_add(struct waiters *waiters, struct waiter *waiter, const struct awaited *awaited);

/* Removes the waiter from all its queues. Wakes the next waiter in each queue in which this one was
 * the first. Legal if the waiter does not wait. */
void waiters_remove(struct waiters *waiters, struct waiter *waiter);

/* Wakes the next waiter in each queue of this one, which keeps its places. REQUIRES: the waiter was
 * woken. O(number of its keys). */
void waiters_pass_on(struct waiters *waiters, const struct waiter *waiter);

/* Returns whether the waiter is the first one in any of its queues. */
bool waiter_is_first(const struct waiter *waiter);

bool waiters_is_empty(const struct waiters *waiters);
bool waiters_await_key(const struct waiters *waiters, int database, struct bytes key);

/* Wakes the waiters of a changed key. */
void waiters_wake_key(struct waiters *waiters, int database, struct bytes key);
/* Wakes the waiters of all keys of a database, or of EVERY_DATABASE. O(number of keys with
 * waiters). */
void waiters_wake_database(struct waiters *waiters, int database);

/* Returns the next waiter that was woken, or NULL if there is none. The waiter stays in its queues.
 * *awaited receives the key and the type of data for which it waited. The caller need not run the
 * waiter if the key does not have such data. *awaited is valid until the waiter is removed. */
struct waiter *waiters_take_woken(struct waiters *waiters, struct awaited *awaited);
bool waiters_has_woken(const struct waiters *waiters);
