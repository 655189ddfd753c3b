/* Discards the unfinished objects of a shard (data/keyspace/cache_unfinished.h) that nobody will
 * finish.
 *
 * Whoever may still finish an object has a *claim* on it: a conversion, or a participant, also one
 * that only has its P row. When a claim ends, the leader waits until its entries are applied. If
 * the M row still exists then, it discards the object. A new leader does the same for all objects
 * without a claim. */
#pragma once

#include "base/util/id_list.h"

struct exec_shard;

struct shard_unfinished {
    struct id_list claimed;
    uint64_t term;           /* of the leadership to which the next fields belong; 0: none */
    struct id_list released; /* Their claims have ended. */
    struct id_list awaited;  /* The same, and no entry after awaited_index changes their M rows. */
    uint64_t awaited_index;
};

/* Returns the id of a new unfinished object, with a claim. REQUIRES: an entry is open, and the
 * object cache is not holding. */
uint64_t unfinished_begin(struct exec_shard *es);

/* These two functions may be called on any replica, also while the shard is lent. */
void unfinished_claim(struct exec_shard *es, uint64_t id);
void unfinished_release(struct exec_shard *es, uint64_t id);

/* Both require that the shard is not lent. */
void unfinished_continue(struct exec_shard *es);
bool unfinished_has_work(const struct exec_shard *es);

void unfinished_free(struct exec_shard *es);
