/* The table of the replicas of this node: the shards that it has, by their ids. A node has one such
 * table, and its components borrow it. It has a struct shard for each shard of the cluster, even if
 * the rows are only on other nodes (remote.h). */
#pragma once

#include "raft/group/shard.h"
#include "raft/group/shard_set.h"

/* The owner sets shard_count, and all other fields to zero. */
struct replicas {
    /* Of the cluster, as far as this node has applied its splits; the ids are below this number. It
     * may grow in the middle of a turn (node/shards.c). */
    uint32_t shard_count;
    struct active_set *active_set; /* NULL: each turn visits all replicas (active_set.h) */
    /* Followers take no further large entries while the backlogs together exceed their limits by
     * more bytes than this (backlog.c). 0: no limit. The owner may change it at any time. */
    uint64_t backlog_excess_max;
    struct shard *by_id[SHARD_SET_MAX];
};

/* The table does not own the shard. The id shard_count raises this number. If there is an active
 * set, active_set_attach must be called next. REQUIRES: the table has no shard with this id. */
static inline void replicas_add(struct replicas *replicas, struct shard *shard)
{
    uint32_t id = shard_id(shard);
    ASSERT(id <= replicas->shard_count && id < SHARD_SET_MAX && replicas->by_id[id] == NULL);
    replicas->by_id[id] = shard;
    replicas->shard_count += id == replicas->shard_count;
}

/* Removes the replica with the highest id, and returns it. REQUIRES: there is no active set. */
static inline struct shard *replicas_remove_last(struct replicas *replicas)
{
    ASSERT(replicas->active_set == NULL && replicas->shard_count > 1);
    struct shard *shard = replicas->by_id[--replicas->shard_count];
    replicas->by_id[replicas->shard_count] = NULL;
    return shard;
}

/* Returns NULL if this node has no such replica. */
static inline struct shard *replicas_find(const struct replicas *replicas, uint32_t id)
{
    return id < replicas->shard_count ? replicas->by_id[id] : NULL;
}

/* REQUIRES: this node has the replica. */
static inline struct shard *replicas_get(const struct replicas *replicas, uint32_t id)
{
    struct shard *shard = replicas_find(replicas, id);
    ASSERT(shard != NULL);
    return shard;
}

/* Returns the lowest id of a replica from `id` on, or shard_count if there is none. */
static inline uint32_t replicas_next(const struct replicas *replicas, uint32_t id)
{
    while (id < replicas->shard_count && replicas->by_id[id] == NULL)
        id++;
    return id;
}

/* Visits the ids of the replicas in ascending order. */
#define REPLICAS_FOR_EACH(replicas, id)                                                            \
    for (uint32_t id = replicas_next(replicas, 0); id < (replicas)->shard_count;                   \
         id = replicas_next(replicas, id + 1))
